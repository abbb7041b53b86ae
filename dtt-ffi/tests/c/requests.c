/* Requests of one member to another one, and the list of members. */
#include "test.h"
#include <poll.h>

static atomic_int asked, ended, running;

static int is(const dtt_request_t *request, const char *text) {
    size_t length = 0;
    const uint8_t *data = dtt_request_data(request, &length);
    return length == strlen(text) && memcmp(data, text, length) == 0;
}

static dtt_status_t ask(dtt_topic_t *topic, const dtt_node_t *member, const char *text, uint64_t ms, dtt_answer_t **out, dtt_error_t **error) {
    uint8_t id[DTT_ID_LEN];
    if (dtt_node_id(member, id, NULL) != DTT_OK) FAIL("the node has no id");
    return dtt_topic_request(topic, id, sizeof id, bytes(text), strlen(text), ms, out, error);
}

/* The member answers with this. */
static void answers(dtt_topic_t *topic, const dtt_node_t *member, const char *text, const char *expected) {
    dtt_answer_t *answer = NULL;
    OK(ask(topic, member, text, DTT_FOREVER, &answer, &error));
    size_t length = 0;
    const uint8_t *data = dtt_answer_data(answer, &length);
    if (length != strlen(expected) || memcmp(data, expected, length) != 0) FAIL("%s: %.*s", text, (int)length, (const char *)data);
    dtt_answer_free(answer);
}

static void *answer_later(void *request) {
    pause_ms(20);
    OK(dtt_request_answer(request, bytes("later"), 5, &error));
    FAILS(DTT_CLOSED, "the request is closed", dtt_request_answer(request, bytes("again"), 5, &error));
    dtt_request_free(request);
    return NULL;
}

static dtt_request_t *_Atomic kept;

/* What is asked says what is to be done. */
static void on_request(void *topic, dtt_request_t *request) {
    size_t length = 0;
    const uint8_t *data = dtt_request_data(request, &length);
    atomic_fetch_add(&asked, 1);
    CHECK(dtt_request_author(request) != NULL);
    if (is(request, "later")) {
        pthread_t thread;
        CHECK(pthread_create(&thread, NULL, answer_later, request) == 0 && pthread_detach(thread) == 0);
        return;
    }
    if (is(request, "keep")) {
        atomic_store(&kept, request);
        return;
    }
    if (is(request, "slow")) {
        atomic_fetch_add(&running, 1);
        pause_ms(300);
        atomic_fetch_sub(&running, 1);
    }
    if (is(request, "refuse")) OK(dtt_request_refuse(request, "it is late", &error));
    /* Inside a callback, this does not wait for callbacks. */
    if (is(request, "close")) CLOSED(dtt_topic_close(topic, &error));
    if (!is(request, "close") && !is(request, "drop") && !is(request, "refuse")) {
        /* The member may have given up. */
        dtt_request_answer(request, data, length, NULL);
        CHECK(!dtt_request_is_open(request));
    }
    dtt_request_free(request);
}

static void on_end(void *userdata) {
    CHECK(userdata != NULL);
    atomic_fetch_add(&ended, 1);
}

static void reasons(const pair_t *pair) {
    dtt_topic_t *one = pair->topic[0], *two = pair->topic[1];
    dtt_answer_t *none = NULL;
    uint8_t id[DTT_ID_LEN];
    FAILS(DTT_UNSUPPORTED, "takes no requests", ask(one, pair->node[1], "too early", DTT_FOREVER, &none, &error));
    OK(dtt_topic_on_request(two, on_request, two, on_end, &error));
    answers(one, pair->node[1], "hello", "hello");
    answers(one, pair->node[1], "", "");
    answers(one, pair->node[1], "later", "later");
    FAILS(DTT_REFUSED, "refuses the request: it is late", ask(one, pair->node[1], "refuse", DTT_FOREVER, &none, &error));
    FAILS(DTT_REFUSED, "gave no answer", ask(one, pair->node[1], "drop", DTT_FOREVER, &none, &error));
    FAILS(DTT_TIMEOUT, "request did not finish within 50 ms", ask(one, pair->node[1], "keep", 50, &none, &error));
    /* The request may come only now. */
    for (double until = now_s() + 60; atomic_load(&kept) == NULL && now_s() < until;) pause_ms(1);
    dtt_request_t *late = atomic_load(&kept);
    for (double until = now_s() + 60; dtt_request_is_open(late); pause_ms(1)) CHECK(now_s() < until);
    FAILS(DTT_CLOSED, "the request is closed", dtt_request_answer(late, bytes("now"), 3, &error));
    dtt_request_free(late);
    FAILS(DTT_INVALID_ARGUMENT, "member: it is this node itself", ask(one, pair->node[0], "me", DTT_FOREVER, &none, &error));
    OK(dtt_node_id(pair->node[1], id, &error));
    const size_t most = dtt_topic_max_message_size(one);
    FAILS(DTT_TOO_LARGE, "the limit is", dtt_topic_request(one, id, sizeof id, id, most + 1, 1, &none, &error));
    CHECK(none == NULL);

    uint8_t *large = calloc(1, most);
    dtt_answer_t *answer = NULL;
    large[most - 1] = 7;
    OK(dtt_topic_request(one, id, sizeof id, large, most, DTT_FOREVER, &answer, &error));
    size_t length = 0;
    CHECK(memcmp(dtt_answer_data(answer, &length), large, most) == 0 && length == most);
    dtt_answer_free(answer);
    free(large);
}

/* A thread that has entered a call does not wait. The call ends with its handle. */
static void without_waiting(const pair_t *pair) {
    dtt_call_t *call = NULL;
    dtt_answer_t *answer = NULL;
    dtt_error_t *none = NULL;
    struct pollfd bell = {.events = POLLIN};
    OK(dtt_call_new(&call, &error));
    OK(dtt_call_fd(call, &bell.fd, &error));
    for (dtt_status_t status = DTT_EMPTY; status != DTT_OK;) {
        OK(dtt_call_enter(call, &error));
        status = ask(pair->topic[0], pair->node[1], "later", DTT_FOREVER, &answer, &none);
        OK(dtt_call_enter(NULL, &error));
        CHECK((status == DTT_OK || status == DTT_EMPTY) && none == NULL);
        if (status == DTT_EMPTY) CHECK(poll(&bell, 1, 60000) == 1);
    }
    dtt_answer_free(answer);
    atomic_store(&kept, NULL);
    OK(dtt_call_enter(call, &error));
    CHECK(ask(pair->topic[0], pair->node[1], "keep", DTT_FOREVER, &answer, &none) == DTT_EMPTY && none == NULL);
    OK(dtt_call_enter(NULL, &error));
    for (double until = now_s() + 60; atomic_load(&kept) == NULL; pause_ms(1)) CHECK(now_s() < until);
    CHECK(dtt_request_is_open(atomic_load(&kept)));
    dtt_call_free(call);
    for (double until = now_s() + 60; dtt_request_is_open(atomic_load(&kept)); pause_ms(1)) CHECK(now_s() < until);
    dtt_request_free(atomic_load(&kept));
}

static void count_wake(void *counts) { atomic_fetch_add((atomic_int *)counts, 1); }
static void count_end(void *counts) { atomic_fetch_add((atomic_int *)counts + 1, 1); }

/* A callback takes the place of the descriptor, for one call after another. */
static void woken_by_a_callback(const pair_t *pair) {
    dtt_call_t *call = NULL;
    atomic_int counts[2] = {0, 0};
    OK(dtt_call_new(&call, &error));
    OK(dtt_call_set_callback(call, count_wake, counts, count_end, &error));
    for (int answers = 0; answers < 3;) {
        dtt_answer_t *answer = NULL;
        int wakes = atomic_load(&counts[0]);
        OK(dtt_call_enter(call, &error));
        dtt_status_t status = ask(pair->topic[0], pair->node[1], "later", DTT_FOREVER, &answer, NULL);
        OK(dtt_call_enter(NULL, &error));
        CHECK(status == DTT_OK || status == DTT_EMPTY);
        if (status == DTT_EMPTY) wait_for(&counts[0], wakes + 1);
        answers += status == DTT_OK;
        dtt_answer_free(answer);
    }
    CHECK(atomic_load(&counts[1]) == 0);
    dtt_call_free(call);
    wait_for(&counts[1], 1);
}

typedef struct {
    const pair_t *pair;
    int from;
} asker_t;

/* One member that asks all the time. */
static void *asks(void *asker) {
    const asker_t *this = asker;
    char text[16];
    for (int n = 0; n < 200; n++) {
        snprintf(text, sizeof text, "%d", n);
        answers(this->pair->topic[this->from], this->pair->node[1 - this->from], text, text);
    }
    return NULL;
}

static void both_ways_at_once(const pair_t *pair) {
    enum { THREADS = 6 };
    pthread_t thread[THREADS];
    asker_t asker[2] = {{pair, 0}, {pair, 1}};
    OK(dtt_topic_on_request(pair->topic[0], on_request, pair->topic[0], on_end, &error));
    for (int i = 0; i < THREADS; i++) CHECK(pthread_create(&thread[i], NULL, asks, &asker[i % 2]) == 0);
    for (int i = 0; i < THREADS; i++) pthread_join(thread[i], NULL);
    /* Another callback replaces the first one, whose destructor runs. */
    CHECK(atomic_load(&ended) == 0);
    OK(dtt_topic_on_request(pair->topic[0], on_request, pair->topic[0], on_end, &error));
    wait_for(&ended, 1);
}

/* The next event of this kind about this member. */
static void told(dtt_events_t *events, dtt_event_kind_t kind, const char *nick, const char *status) {
    for (int found = 0; !found;) {
        dtt_event_t *event = NULL;
        OK(dtt_events_recv(events, 60000, &event, &error));
        const dtt_member_t *member = dtt_event_member(event);
        size_t length = 0;
        const uint8_t *data = dtt_member_status(member, &length);
        found = dtt_event_kind(event) == kind && strcmp(dtt_member_nick(member), nick) == 0 && length == strlen(status) &&
                memcmp(data, status, length) == 0;
        if (found) CHECK(memcmp(dtt_event_peer(event), dtt_member_id(member), DTT_ID_LEN) == 0);
        dtt_event_free(event);
    }
}

static void members(const pair_t *pair) {
    dtt_topic_t *one = pair->topic[0], *two = pair->topic[1];
    char long_nick[66] = "";
    memset(long_nick, 'x', 65);
    FAILS(DTT_INVALID_ARGUMENT, "nick: 65 bytes, at most 64 are allowed", dtt_topic_set_nick(one, long_nick, &error));
    OK(dtt_topic_set_nick(two, "Bob", &error));
    OK(dtt_topic_set_status(two, bytes("idle"), 4, &error));
    dtt_members_t *list = NULL;
    for (double until = now_s() + 240;; dtt_members_free(list), pause_ms(10)) {
        OK(dtt_topic_members(one, &list, &error));
        if (dtt_members_count(list) == 1 && strcmp(dtt_member_nick(dtt_members_get(list, 0)), "Bob") == 0) break;
        CHECK(now_s() < until);
    }
    const dtt_member_t *bob = dtt_members_get(list, 0);
    uint8_t id[DTT_ID_LEN];
    OK(dtt_node_id(pair->node[1], id, &error));
    CHECK(memcmp(dtt_member_id(bob), id, DTT_ID_LEN) == 0 && dtt_members_get(list, 1) == NULL);
    double age = (double)time(NULL) - (double)dtt_member_since_ms(bob) / 1000;
    CHECK(age > -2 && age < 600);
    dtt_members_free(list);

    dtt_events_t *events = subscribe(one);
    OK(dtt_topic_set_status(two, bytes("away"), 4, &error));
    told(events, DTT_EVENT_MEMBER_CHANGED, "Bob", "away");
    dtt_node_t *node = spawn_on(pair->testnet);
    dtt_topic_t *three = join(node, "requests");
    OK(dtt_topic_set_nick(three, "Cyd", &error));
    told(events, DTT_EVENT_MEMBER_JOINED, "Cyd", "");
    CLOSED(dtt_node_close(node, &error));
    told(events, DTT_EVENT_MEMBER_LEFT, "Cyd", "");
    dtt_topic_free(three);
    dtt_node_free(node);
    dtt_events_free(events);
}

static pair_t *asking;
static char *in_vain[] = {"keep", "slow"};

static void *asks_in_vain(void *what) {
    const pair_t *this = asking;
    dtt_answer_t *none = NULL;
    dtt_error_t *error = NULL;
    dtt_status_t status = ask(this->topic[0], this->node[1], what, DTT_FOREVER, &none, &error);
    /* On a busy machine, the slow answer comes before the end. */
    int answered = status == DTT_OK && what == in_vain[1];
    if (!answered && status != DTT_LOST && status != DTT_REFUSED && status != DTT_NOT_A_MEMBER)
        FAIL("%s: %s", dtt_status_name((int)status), dtt_error_message(error));
    dtt_answer_free(none);
    dtt_error_free(error);
    return NULL;
}

/* A callback closes its own topic, and a member goes while another one waits for its answers. */
static void ends(pair_t *pair) {
    dtt_answer_t *none = NULL;
    dtt_error_t *error = NULL;
    int before = atomic_load(&ended);
    dtt_status_t status = ask(pair->topic[0], pair->node[1], "close", DTT_FOREVER, &none, &error);
    if (status != DTT_REFUSED && status != DTT_LOST) FAIL("%s: %s", dtt_status_name((int)status), dtt_error_message(error));
    dtt_error_free(error);
    wait_for(&ended, before + 1);
    FAILS(DTT_NOT_A_MEMBER, "no member", ask(pair->topic[0], pair->node[1], "gone", DTT_FOREVER, &none, &error));
    FAILS(DTT_CLOSED, "the topic is closed", dtt_topic_on_request(pair->topic[1], on_request, pair, on_end, &error));

    dtt_topic_free(pair->topic[1]);
    pair->topic[1] = join(pair->node[1], "requests");
    OK(dtt_topic_on_request(pair->topic[1], on_request, pair, on_end, &error));
    OK(dtt_topic_wait_joined(pair->topic[1], JOIN_MS, &error));
    pthread_t thread[2];
    atomic_store(&kept, NULL);
    asking = pair;
    for (int i = 0; i < 2; i++) CHECK(pthread_create(&thread[i], NULL, asks_in_vain, in_vain[i]) == 0);
    for (double until = now_s() + 60; atomic_load(&kept) == NULL; pause_ms(1)) CHECK(now_s() < until);
    wait_for(&running, 1);
    /* No callback runs after this. */
    CLOSED(dtt_node_close(pair->node[1], &error));
    CHECK(atomic_load(&running) == 0);
    for (int i = 0; i < 2; i++) pthread_join(thread[i], NULL);
    CHECK(atomic_load(&ended) == before + 2);
    dtt_request_free(atomic_load(&kept));
}

/* The handler of join options is released once, by the last of them and their topics. */
static void shared_by_options(const pair_t *pair) {
    atomic_int counts[2] = {0, 0};
    dtt_join_options_t *options = NULL;
    dtt_topic_t *topic[2] = {NULL, NULL};
    OK(dtt_join_options_new(&options, &error));
    OK(dtt_join_options_set_on_request(options, on_request, counts, count_end, &error));
    for (int i = 0; i < 2; i++) OK(dtt_node_join(pair->node[0], bytes(i ? "b" : "a"), 1, bytes("s"), 1, options, &topic[i], &error));
    dtt_join_options_free(options);
    for (int i = 0; i < 2; i++) {
        CHECK(atomic_load(&counts[1]) == 0);
        CLOSED(dtt_topic_close(topic[i], &error));
        dtt_topic_free(topic[i]);
    }
    wait_for(&counts[1], 1);
}

int main(void) {
    pair_t pair = new_pair("requests");
    reasons(&pair);
    without_waiting(&pair);
    woken_by_a_callback(&pair);
    both_ways_at_once(&pair);
    members(&pair);
    shared_by_options(&pair);
    ends(&pair);
    free_pair(&pair);
    CHECK(atomic_load(&ended) == 4);
    return 0;
}
