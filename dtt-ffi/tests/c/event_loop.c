/* One thread with poll() does everything, a dtt_call_t serves one call at a time, and signals go to the program. */
#include "test.h"
#include <poll.h>
#include <signal.h>
#include <unistd.h>

static dtt_call_t *new_call(struct pollfd *ready) {
    dtt_call_t *call = NULL;
    OK(dtt_call_new(&call, &error));
    OK(dtt_call_fd(call, &ready->fd, &error));
    ready->events = POLLIN;
    return call;
}

static void wait_for_any(struct pollfd *ready, nfds_t count) { CHECK(poll(ready, count, JOIN_MS) > 0); }

static dtt_status_t set(dtt_topic_t *topic, const char *key, const char *text, dtt_error_t **error) {
    return dtt_topic_set(topic, key, bytes(text), strlen(text), DTT_NO_STORES, DTT_FOREVER, error);
}

static void a_pending_call_refuses_another_and_goes_on(void) {
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(4, &testnet, &error));
    dtt_node_t *node = spawn_on(testnet);
    dtt_topic_t *topic = join(node, "reuse"), *second_topic = join(node, "second");
    struct pollfd ready;
    dtt_call_t *call = new_call(&ready);

    /* Without a log, the write waits for a first member. */
    OK(dtt_call_enter(call, &error));
    CHECK(set(topic, "temperature", "20", NULL) == DTT_EMPTY);
    FAILS(DTT_BUSY, "call: it is pending", set(topic, "alarm", "20", &error));
    FAILS(DTT_BUSY, "call: it is pending", set(topic, "temperature", "21", &error));
    FAILS(DTT_BUSY, "call: it is pending", set(second_topic, "temperature", "20", &error));
    FAILS(DTT_BUSY, "call: it is pending", dtt_topic_delete(topic, "temperature", DTT_NO_STORES, 0, &error));
    FAILS(DTT_BUSY, "call: it is pending", dtt_topic_broadcast(topic, NULL, 0, &error));
    FAILS(DTT_BUSY, "call: it is pending", dtt_topic_close_async(topic, &error));
    CHECK(dtt_topic_set(topic, "temperature", bytes("20"), 2, DTT_NO_STORES, 0, NULL) == DTT_EMPTY);
    OK(dtt_call_enter(NULL, &error));

    dtt_node_t *other = spawn_on(testnet);
    dtt_topic_t *far = join(other, "reuse");
    dtt_status_t status;
    OK(dtt_call_enter(call, &error));
    while ((status = set(topic, "temperature", "20", NULL)) == DTT_EMPTY) wait_for_any(&ready, 1);
    CHECK(status == DTT_OK);
    dtt_values_t *values = NULL;
    OK(dtt_topic_local_values(topic, "#", &values, &error));
    CHECK(dtt_values_count(values) == 1 && strcmp(dtt_value_key(dtt_values_get(values, 0)), "temperature") == 0);
    /* Now it serves the next one. */
    while ((status = set(topic, "alarm", "on", NULL)) == DTT_EMPTY) wait_for_any(&ready, 1);
    CHECK(status == DTT_OK);
    OK(dtt_call_enter(NULL, &error));

    dtt_values_free(values);
    dtt_call_free(call);
    dtt_topic_free(second_topic);
    free_pair(&(pair_t){testnet, {node, other}, {topic, far}});
}

/* The same thread asks and answers, and closing waits for the answer. So any call that blocked would never end. */
static void one_thread_asks_answers_and_closes(void) {
    pair_t pair = new_pair_with("loop", "close_timeout=20min");
    dtt_topic_t *client = pair.topic[0], *server = pair.topic[1];
    uint8_t member[DTT_ID_LEN];
    dtt_requests_t *requests = NULL;
    dtt_request_t *request = NULL;
    dtt_answer_t *answer = NULL;
    OK(dtt_node_id(pair.node[1], member, &error));
    OK(dtt_topic_requests(server, &requests, &error));
    FAILS(DTT_TIMEOUT, "no request came within 1 ms", dtt_requests_next(requests, 1, &request, &error));

    struct pollfd ready[3];
    dtt_call_t *taking = new_call(&ready[0]), *asking = new_call(&ready[1]), *closing = new_call(&ready[2]);
    OK(dtt_call_enter(asking, &error));
    CHECK(dtt_topic_request(client, member, sizeof member, bytes("ping"), 4, DTT_FOREVER, &answer, NULL) == DTT_EMPTY);
    dtt_status_t status;
    OK(dtt_call_enter(taking, &error));
    while ((status = dtt_requests_next(requests, DTT_FOREVER, &request, NULL)) == DTT_EMPTY) wait_for_any(&ready[0], 1);
    size_t length = 0;
    CHECK(status == DTT_OK && memcmp(dtt_request_data(request, &length), "ping", 4) == 0 && length == 4);

    OK(dtt_call_enter(closing, &error));
    CHECK(dtt_topic_close_async(server, NULL) == DTT_EMPTY);
    OK(dtt_request_answer(request, bytes("pong"), 4, &error));
    dtt_request_free(request);
    while ((status = dtt_topic_close_async(server, NULL)) == DTT_EMPTY) wait_for_any(&ready[2], 1);
    CHECK(status == DTT_OK && dtt_topic_state(server) == DTT_STATE_CLOSED);

    OK(dtt_call_enter(asking, &error));
    while ((status = dtt_topic_request(client, member, sizeof member, bytes("ping"), 4, DTT_FOREVER, &answer, NULL)) == DTT_EMPTY) {
        wait_for_any(&ready[1], 1);
    }
    CHECK(status == DTT_OK && memcmp(dtt_answer_data(answer, NULL), "pong", 4) == 0);
    OK(dtt_call_enter(taking, &error));
    while ((status = dtt_requests_next(requests, DTT_FOREVER, &request, NULL)) == DTT_EMPTY) wait_for_any(&ready[0], 1);
    CHECK(status == DTT_CLOSED);

    OK(dtt_call_enter(closing, &error));
    while ((status = dtt_node_close_async(pair.node[1], NULL)) == DTT_EMPTY) wait_for_any(&ready[2], 1);
    CHECK(status == DTT_OK && dtt_node_is_closed(pair.node[1]));
    /* Closing goes on without its call. */
    status = dtt_node_close_async(pair.node[0], NULL);
    CHECK(status == DTT_EMPTY || status == DTT_OK);
    OK(dtt_call_enter(NULL, &error));
    dtt_call_free(closing);
    for (double until = now_s() + 240; !dtt_node_is_closed(pair.node[0]); pause_ms(1)) CHECK(now_s() < until);

    dtt_answer_free(answer);
    dtt_requests_free(requests);
    dtt_call_free(taking);
    dtt_call_free(asking);
    free_pair(&pair);
}

/* If any thread of the library or of its testnet takes one of the signals, the process ends. */
static void signals_reach_a_program_that_blocks_them_after_the_start(void) {
    pair_t pair = new_pair("signals");
    const int wanted[] = {SIGTERM, SIGHUP, SIGINT, SIGUSR1};
    for (size_t at = 0; at < sizeof wanted / sizeof *wanted; at++) {
        sigset_t set, before;
        int taken = 0;
        sigemptyset(&set);
        sigaddset(&set, wanted[at]);
        CHECK(pthread_sigmask(SIG_BLOCK, &set, &before) == 0);
        CHECK(!sigismember(&before, SIGTERM));
        CHECK(kill(getpid(), wanted[at]) == 0);
        CHECK(sigwait(&set, &taken) == 0 && taken == wanted[at]);
        CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    }
    free_pair(&pair);
}

/* All calls have to wait, since the node is suspended. Only the last write is ever repeated. */
static void pending_calls_go_on_in_the_order_of_their_beginning(void) {
    enum { CALLS = 40 };
    pair_t pair = new_pair_with("order", "timeouts.broadcast_timeout=20min");
    dtt_topic_t *handles[] = {pair.topic[0], join(pair.node[0], "order")};
    dtt_events_t *events = subscribe(pair.topic[1]);
    dtt_call_t *broadcasts[CALLS], *writes[CALLS];
    struct pollfd ready;
    char text[16];
    OK(dtt_node_suspend(pair.node[0], &error));
    for (int i = 0; i < CALLS; i++) {
        snprintf(text, sizeof text, "%d", i);
        broadcasts[i] = new_call(&ready);
        OK(dtt_call_enter(broadcasts[i], &error));
        CHECK(dtt_topic_broadcast(handles[i % 2], bytes(text), strlen(text), NULL) == DTT_EMPTY);
        writes[i] = new_call(&ready);
        OK(dtt_call_enter(writes[i], &error));
        /* No keeper ever confirms those with a store. */
        const int32_t stores = i % 2 ? DTT_NO_STORES : 1;
        CHECK(dtt_topic_set(handles[i % 2], "key", bytes(text), strlen(text), stores, DTT_FOREVER, NULL) == DTT_EMPTY);
    }
    OK(dtt_call_enter(NULL, &error));
    OK(dtt_node_resume(pair.node[0], &error));

    dtt_status_t status;
    OK(dtt_call_enter(writes[CALLS - 1], &error));
    while ((status = set(handles[1], "key", text, NULL)) == DTT_EMPTY) wait_for_any(&ready, 1);
    CHECK(status == DTT_OK && poll(&ready, 1, 0) == 0);
    /* Freeing a pending call leaves it. */
    OK(dtt_call_enter(writes[0], &error));
    for (int i = 0; i < CALLS; i++) dtt_call_free(writes[i]);
    say(handles[0], "last");

    dtt_value_t *value = NULL;
    size_t length = 0;
    OK(dtt_topic_get(handles[0], "key", &value, &error));
    const uint8_t *content = dtt_value_data(value, &length);
    CHECK(length == strlen(text) && memcmp(content, text, length) == 0);
    for (int i = 0; i < CALLS; i++) {
        snprintf(text, sizeof text, "%d", i);
        hear(events, text);
        dtt_call_free(broadcasts[i]);
    }
    hear(events, "last");
    dtt_value_free(value);
    dtt_events_free(events);
    dtt_topic_free(handles[1]);
    free_pair(&pair);
}

static pthread_t main_thread;

/* Counts a call on a thread of the library. The main thread has blocked SIGWINCH only while it registered the function. */
static void check_mask(void *calls) {
    if (pthread_equal(pthread_self(), main_thread)) return;
    sigset_t mask;
    CHECK(pthread_sigmask(SIG_BLOCK, NULL, &mask) == 0);
    const int blocked[] = {SIGWINCH, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGCHLD, SIGUSR1, SIGUSR2};
    for (size_t at = 0; at < sizeof blocked / sizeof *blocked; at++) CHECK(sigismember(&mask, blocked[at]));
    CHECK(!sigismember(&mask, SIGALRM) && !sigismember(&mask, SIGXCPU) && !sigismember(&mask, SIGPIPE));
    atomic_fetch_add((atomic_int *)calls, 1);
}

static void on_event(void *calls, const dtt_event_t *event) {
    (void)event;
    check_mask(calls);
}

static void on_request(void *calls, dtt_request_t *request) {
    check_mask(calls);
    dtt_request_free(request);
}

static void on_line(void *calls, int32_t level, const char *target, const char *message) {
    (void)level, (void)target, (void)message;
    check_mask(calls);
}

static void rotate(void *calls, const uint8_t *topic, uint64_t minute, const uint8_t *secret, uint8_t *seed) {
    (void)topic, (void)minute;
    check_mask(calls);
    memcpy(seed, secret, 32);
}

static void every_callback_has_the_mask_of_the_thread_that_registered_it(void) {
    enum { EVENT, REQUEST, LINE, ROTATION, WAKE, KINDS };
    static atomic_int calls[KINDS];
    pair_t pair = new_pair("masks");
    dtt_events_t *events = subscribe(pair.topic[1]);
    dtt_join_options_t *options = NULL;
    struct pollfd ready;
    dtt_call_t *call = new_call(&ready);
    OK(dtt_join_options_new(&options, &error));

    sigset_t own, before;
    main_thread = pthread_self();
    sigemptyset(&own);
    sigaddset(&own, SIGWINCH);
    CHECK(pthread_sigmask(SIG_SETMASK, &own, &before) == 0);
    OK(dtt_events_set_callback(events, on_event, &calls[EVENT], check_mask, &error));
    OK(dtt_topic_on_request(pair.topic[1], on_request, &calls[REQUEST], check_mask, &error));
    OK(dtt_log_set_callback(DTT_LOG_DEBUG, on_line, &calls[LINE], check_mask, &error));
    OK(dtt_join_options_set_rotation(options, rotate, &calls[ROTATION], check_mask, &error));
    OK(dtt_call_set_callback(call, check_mask, &calls[WAKE], check_mask, &error));
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);

    dtt_topic_t *rotated = NULL;
    dtt_answer_t *answer = NULL;
    OK(dtt_node_join(pair.node[0], bytes("rotated"), 7, bytes("secret"), 6, options, &rotated, &error));
    dtt_join_options_free(options);
    FAILS(DTT_REFUSED, "no answer", dtt_topic_request_any(pair.topic[0], NULL, 0, DTT_FOREVER, &answer, &error));
    OK(dtt_call_enter(call, &error));
    CHECK(dtt_topic_wait_joined(rotated, DTT_FOREVER, NULL) == DTT_EMPTY);
    wait_for(&calls[ROTATION], 1);
    CLOSED(dtt_topic_close(rotated, &error));
    for (int kind = 0; kind < KINDS; kind++) wait_for(&calls[kind], 1);

    OK(dtt_log_set_callback(DTT_LOG_OFF, NULL, NULL, NULL, &error));
    dtt_call_free(call);
    dtt_topic_free(rotated);
    dtt_events_free(events);
    free_pair(&pair);
}

int main(void) {
    pending_calls_go_on_in_the_order_of_their_beginning();
    every_callback_has_the_mask_of_the_thread_that_registered_it();
    a_pending_call_refuses_another_and_goes_on();
    one_thread_asks_answers_and_closes();
    signals_reach_a_program_that_blocks_them_after_the_start();
    return 0;
}
