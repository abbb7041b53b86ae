/* Closing and freeing: every waiter is woken, events stay in their queue, and nothing is left behind, in any order. */
#include "test.h"

typedef struct {
    dtt_events_t *events;
    dtt_topic_t *topic;
    atomic_int waiting, woken;
} waiter_t;

static void *wait_for_end(void *argument) {
    waiter_t *this = argument;
    for (;;) {
        dtt_event_t *event = NULL;
        atomic_fetch_add(&this->waiting, 1);
        int status = (int)dtt_events_recv(this->events, DTT_FOREVER, &event, NULL);
        if (status == DTT_CLOSED) break;
        CHECK(status == DTT_OK);
        dtt_event_free(event);
    }
    atomic_fetch_add(&this->woken, 1);
    return NULL;
}

static void *wait_for_joined(void *argument) {
    waiter_t *this = argument;
    atomic_fetch_add(&this->waiting, 1);
    FAILS(DTT_CLOSED, "closed", dtt_topic_wait_joined(this->topic, DTT_FOREVER, &error));
    atomic_fetch_add(&this->woken, 1);
    return NULL;
}

/* Every waiter is woken with CLOSED. */
static void close_wakes(int what) {
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(4, &testnet, &error));
    dtt_node_t *node = spawn_on(testnet);
    waiter_t waiter = {.topic = join(node, "pair")};
    waiter.events = subscribe(waiter.topic);
    pthread_t threads[4];
    int count = what == 0 ? 3 : 4;
    for (int i = 0; i < count; i++)
        CHECK(pthread_create(&threads[i], NULL, i == 3 ? wait_for_joined : wait_for_end, &waiter) == 0);
    wait_for(&waiter.waiting, count);
    pause_ms(50);
    double start = now_s();
    if (what == 0) CLOSED(dtt_events_close(waiter.events, &error));
    if (what == 1) CLOSED(dtt_topic_close(waiter.topic, &error));
    if (what == 2) CLOSED(dtt_node_close(node, &error));
    CHECK(now_s() - start < CLOSE_S);
    wait_for(&waiter.woken, count);
    for (int i = 0; i < count; i++) CHECK(pthread_join(threads[i], NULL) == 0);
    dtt_events_free(waiter.events);
    dtt_topic_free(waiter.topic);
    dtt_node_free(node);
    dtt_testnet_free(testnet);
}

/* What was queued when the queue, the topic or the node was closed is still there. */
static void the_queued_is_kept(int what) {
    /* A node's close returns DTT_OK at its limit too, so a slow machine must not reach that. */
    pair_t pair = new_pair_with("pair", "close_timeout=1min");
    dtt_events_t *events = subscribe(pair.topic[1]), *probe = subscribe(pair.topic[1]);
    say(pair.topic[0], "one");
    say(pair.topic[0], "two");
    hear(probe, "one");
    hear(probe, "two");
    if (what == 0) CLOSED(dtt_events_close(events, &error));
    if (what == 1) CLOSED(dtt_topic_close(pair.topic[1], &error));
    if (what == 2) CLOSED(dtt_node_close(pair.node[1], &error));
    hear(events, "one");
    hear(events, "two");
    dtt_event_t *event = NULL;
    int status;
    while ((status = (int)dtt_events_try_recv(events, &event, NULL)) == DTT_OK) dtt_event_free(event);
    CHECK(status == DTT_CLOSED);
    if (what > 0) {
        FAILS(DTT_CLOSED, "closed", dtt_topic_broadcast(pair.topic[1], bytes("x"), 1, &error));
        CHECK(dtt_topic_state(pair.topic[1]) == DTT_STATE_CLOSED);
    }
    if (what == 2) {
        dtt_topic_t *topic = NULL;
        FAILS(DTT_CLOSED, "node", dtt_node_join(pair.node[1], NULL, 0, NULL, 0, NULL, &topic, &error));
        CHECK(topic == NULL && dtt_node_is_closed(pair.node[1]));
    }
    dtt_events_free(probe);
    dtt_events_free(events);
    free_pair(&pair);
}

static void on_event(void *userdata, const dtt_event_t *event) {
    (void)userdata;
    (void)event;
}

static void on_end(void *userdata) { atomic_store((atomic_int *)userdata, 1); }

/* Frees in every order of node, topic, queue with a callback, queue without, and testnet. */
static void free_in_every_order(void) {
    dtt_testnet_t *shared = NULL;
    OK(dtt_testnet_new(2, &shared, &error));
    int order[4] = {0, 1, 2, 3}, done = 0;
    for (int a = 0; a < 256; a++) {
        int used = 0;
        for (int i = 0, rest = a; i < 4; i++, rest /= 4) {
            order[i] = rest % 4;
            used |= 1 << order[i];
        }
        if (used != 15) continue;
        dtt_node_t *node = spawn_on(shared);
        dtt_topic_t *topic = join(node, "pair");
        dtt_events_t *read = subscribe(topic), *called = subscribe(topic);
        atomic_int ended = 0;
        OK(dtt_events_set_callback(called, on_event, &ended, on_end, &error));
        for (int i = 0; i < 4; i++) {
            if (order[i] == 0) dtt_node_free(node);
            if (order[i] == 1) dtt_topic_free(topic);
            if (order[i] == 2) dtt_events_free(read);
            if (order[i] == 3) dtt_events_free(called);
        }
        wait_for(&ended, 1);
        done++;
    }
    CHECK(done == 24);
    dtt_testnet_free(shared);
}

static uint64_t topics_of(dtt_node_t *node) {
    uint64_t stats[DTT_NODE_STATS];
    OK(dtt_node_stats(node, stats, DTT_NODE_STATS, &error));
    return stats[DTT_STAT_NODE_TOPICS];
}

/* The number that the system gives an eventfd for good; -1 if this is none, as when it was closed and another file has its place. */
static int eventfd_id(int fd) {
    char path[64], line[128];
    snprintf(path, sizeof path, "/proc/self/fdinfo/%d", fd);
    FILE *file = fopen(path, "r");
    int id = -1;
    while (file != NULL && fgets(line, sizeof line, file) != NULL)
        if (sscanf(line, "eventfd-id: %d", &id) == 1) break;
    if (file != NULL) fclose(file);
    return id;
}

/* A closed queue keeps nothing open, and a freed one keeps no descriptor: nothing need happen on its topic first. */
static void nothing_is_left_behind(void) {
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(2, &testnet, &error));
    dtt_node_t *node = spawn_on(testnet);
    dtt_topic_t *topic = join(node, "pair");
    dtt_events_t *events = subscribe(topic), *called = subscribe(topic);
    atomic_int ended = 0;
    OK(dtt_events_set_callback(called, on_event, &ended, on_end, &error));
    dtt_events_t *read = subscribe(topic);
    int fd = -1;
    OK(dtt_events_fd(read, &fd, &error));
    dtt_event_t *event = NULL;
    while (dtt_events_try_recv(read, &event, NULL) == DTT_OK) dtt_event_free(event);
    FAILS(DTT_BUSY, "descriptor", dtt_events_set_callback(read, on_event, &ended, NULL, &error));
    int id = eventfd_id(fd);
    CHECK(id >= 0);
    dtt_events_free(read);
    CHECK(eventfd_id(fd) != id);
    dtt_topic_free(topic);
    CHECK(topics_of(node) == 1);
    CLOSED(dtt_events_close(events, &error));
    FAILS(DTT_CLOSED, "closed", dtt_events_set_callback(events, on_event, &ended, NULL, &error));
    CLOSED(dtt_events_close(called, &error));
    for (double until = now_s() + 60; topics_of(node) > 0; pause_ms(5)) CHECK(now_s() < until);
    dtt_events_free(events);
    dtt_events_free(called);
    dtt_node_free(node);
    dtt_testnet_free(testnet);
}

static void refuse_request(void *userdata, dtt_request_t *request) {
    (void)userdata;
    dtt_request_free(request);
}

/* C's row of the table in docs/concepts/topics.md. The handler's destructor tells when the topic has closed. */
static void a_topic_and_a_queue_keep_open_and_a_handler_does_not(void) {
    pair_t pair = new_pair_with("pair", "close_timeout=2s");
    atomic_int ended = 0;
    OK(dtt_topic_on_request(pair.topic[1], refuse_request, &ended, on_end, &error));
    dtt_node_free(pair.node[1]);
    dtt_events_t *events = subscribe(pair.topic[1]);
    dtt_topic_free(pair.topic[1]);
    say(pair.topic[0], "still open");
    hear(events, "still open");
    CHECK(atomic_load(&ended) == 0);
    dtt_events_free(events);
    wait_for(&ended, 1);
    dtt_topic_free(pair.topic[0]);
    dtt_node_free(pair.node[0]);
    dtt_testnet_free(pair.testnet);
}

static dtt_join_options_t *rotated;
static atomic_int rotations_ended;

static void rotate(void *userdata, const uint8_t *topic, uint64_t minute, const uint8_t *secret, uint8_t *seed) {
    (void)userdata;
    CHECK(dtt_rotation_default(topic, 32, minute, secret, 32, seed, NULL) == DTT_OK);
}

static void on_rotation_end(void *userdata) {
    (void)userdata;
    OK(dtt_join_options_set_timeout_ms(rotated, 5, &error));
    atomic_fetch_add(&rotations_ended, 1);
}

/* A destructor may use what its userdata was given to. */
static void destructors_hold_no_lock(void) {
    OK(dtt_join_options_new(&rotated, &error));
    OK(dtt_join_options_set_rotation(rotated, rotate, NULL, on_rotation_end, &error));
    OK(dtt_join_options_set_rotation(rotated, rotate, NULL, NULL, &error));
    CHECK(atomic_load(&rotations_ended) == 1);
    dtt_join_options_free(rotated);
}

int main(void) {
    destructors_hold_no_lock();
    nothing_is_left_behind();
    a_topic_and_a_queue_keep_open_and_a_handler_does_not();
    for (int what = 0; what < 3; what++) {
        close_wakes(what);
        the_queued_is_kept(what);
    }
    free_in_every_order();
    return 0;
}
