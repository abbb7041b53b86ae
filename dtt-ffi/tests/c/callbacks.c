/* Callbacks: they close, free and send, none is called after a close, and the destructor comes once and last. */
#include "test.h"

enum act { ONLY_COUNT, CLOSE_NODE, CLOSE_TOPIC, CLOSE_EVENTS, FREE_ALL, SEND, BE_SLOW };

typedef struct {
    enum act act;
    pair_t *pair;
    dtt_events_t *events;
    atomic_int calls, inside, destroyed, messages;
} listener_t;

static void on_event(void *userdata, const dtt_event_t *event) {
    listener_t *this = userdata;
    CHECK(atomic_fetch_add(&this->inside, 1) == 0);
    CHECK(atomic_load(&this->destroyed) == 0);
    atomic_fetch_add(&this->calls, 1);
    if (dtt_event_kind(event) == DTT_EVENT_RECEIVED) {
        atomic_fetch_add(&this->messages, 1);
        switch (this->act) {
        case ONLY_COUNT: break;
        case CLOSE_NODE: CLOSED(dtt_node_close(this->pair->node[1], &error)); break;
        case CLOSE_TOPIC: CLOSED(dtt_topic_close(this->pair->topic[1], &error)); break;
        case CLOSE_EVENTS: CLOSED(dtt_events_close(this->events, &error)); break;
        case FREE_ALL:
            dtt_events_free(this->events);
            dtt_topic_free(this->pair->topic[1]);
            dtt_node_free(this->pair->node[1]);
            break;
        case SEND: {
            char text[32];
            int n = atomic_load(&this->messages);
            snprintf(text, sizeof text, "answer %d", n);
            if (n < 10) say(this->pair->topic[1], text);
            break;
        }
        case BE_SLOW: pause_ms(300); break;
        }
    }
    CHECK(atomic_fetch_sub(&this->inside, 1) == 1);
}

static void on_end(void *userdata) {
    listener_t *this = userdata;
    CHECK(atomic_load(&this->inside) == 0);
    CHECK(atomic_fetch_add(&this->destroyed, 1) == 0);
}

static void listen(listener_t *this, enum act act, pair_t *pair) {
    memset(this, 0, sizeof *this);
    this->act = act;
    this->pair = pair;
    this->events = subscribe(pair->topic[1]);
    OK(dtt_events_set_callback(this->events, on_event, this, on_end, &error));
}

static void inside_a_callback(enum act act) {
    pair_t pair = new_pair("pair");
    listener_t listener;
    listen(&listener, act, &pair);
    say(pair.topic[0], "do it");
    wait_for(&listener.destroyed, 1);
    CHECK(atomic_load(&listener.messages) == 1);
    if (act == FREE_ALL) {
        CLOSED(dtt_node_close(pair.node[0], &error));
        dtt_topic_free(pair.topic[0]);
        dtt_node_free(pair.node[0]);
        dtt_testnet_free(pair.testnet);
        return;
    }
    dtt_event_t *event = NULL;
    /* It waits until the destructor, which was seen to run, has returned. */
    CLOSED(dtt_events_close(listener.events, &error));
    FAILS(DTT_CLOSED, "closed", dtt_events_recv(listener.events, 1000, &event, &error));
    dtt_events_free(listener.events);
    free_pair(&pair);
    CHECK(atomic_load(&listener.destroyed) == 1);
}

static void sends_inside_a_callback(void) {
    pair_t pair = new_pair("pair");
    listener_t there;
    listen(&there, SEND, &pair);
    dtt_events_t *events = subscribe(pair.topic[0]);
    say(pair.topic[0], "begin");
    hear(events, "answer 1");
    say(pair.topic[0], "more");
    hear(events, "answer 2");
    dtt_events_free(events);
    dtt_events_free(there.events);
    wait_for(&there.destroyed, 1);
    free_pair(&pair);
}

/* After close has returned, nothing is called: what was queued was called for, and the destructor has run. No option raises the limit
 * of closing a queue. If the machine is too slow for it, the rest is not called for. */
static void none_after_close(int what) {
    pair_t pair = new_pair_with("pair", "close_timeout=30s");
    listener_t listener;
    listen(&listener, BE_SLOW, &pair);
    dtt_events_t *probe = subscribe(pair.topic[1]);
    for (int i = 0; i < 3; i++) {
        char text[32];
        snprintf(text, sizeof text, "message %d", i);
        say(pair.topic[0], text);
        hear(probe, text);
    }
    wait_for(&listener.messages, 1);
    double start = now_s();
    int status = what == 0   ? (int)dtt_events_close(listener.events, NULL)
                 : what == 1 ? (int)dtt_topic_close(pair.topic[1], NULL)
                             : (int)dtt_node_close(pair.node[1], NULL);
    CHECK(now_s() - start < CLOSE_S);
    CHECK(status == DTT_OK || (status == DTT_TIMEOUT && what == 0 && !has_deadlines()));
    CLOSED(dtt_events_close(listener.events, &error));
    CHECK(atomic_load(&listener.inside) == 0);
    CHECK(atomic_load(&listener.destroyed) == 1);
    CHECK(status == DTT_TIMEOUT || atomic_load(&listener.messages) == 3);
    dtt_events_free(probe);
    dtt_events_free(listener.events);
    free_pair(&pair);
    CHECK(atomic_load(&listener.destroyed) == 1);
}

enum { RECEIVING, QUEUED, CLOSING, SENT_LATE };

typedef struct {
    dtt_events_t *events;
    atomic_int messages, late, destroyed, step;
} heard_t;

/* The first message closes the queue when another one is in it. Messages that were sent late begin with an "l". */
static void on_heard(void *userdata, const dtt_event_t *event) {
    heard_t *this = userdata;
    size_t length = 0;
    const uint8_t *data = dtt_event_data(event, &length);
    if (dtt_event_kind(event) != DTT_EVENT_RECEIVED) return;
    CHECK(atomic_load(&this->destroyed) == 0 && length > 0);
    if (data[0] == 'l') atomic_fetch_add(&this->late, 1);
    if (atomic_fetch_add(&this->messages, 1) > 0) return;
    wait_for(&this->step, QUEUED);
    /* Inside a callback, it does not wait. */
    OK(dtt_events_close(this->events, &error));
    atomic_store(&this->step, CLOSING);
    wait_for(&this->step, SENT_LATE);
}

static void on_heard_end(void *userdata) { atomic_fetch_add(&((heard_t *)userdata)->destroyed, 1); }

static void say_late(pair_t *pair, dtt_events_t *probe, const char *when) {
    char text[32];
    for (int i = 0; i < 10; i++) {
        snprintf(text, sizeof text, "late, %s: %d", when, i);
        say(pair->topic[0], text);
    }
    /* They have come: another queue has the last one of them. */
    hear(probe, text);
}

/* A callback closes its own queue. What is sent after that is not called for. What was queued before is. */
static void none_sent_late(void) {
    pair_t pair = new_pair("pair");
    dtt_events_t *events = subscribe(pair.topic[1]), *probe = subscribe(pair.topic[1]);
    heard_t heard = {events, 0, 0, 0, RECEIVING};
    OK(dtt_events_set_callback(events, on_heard, &heard, on_heard_end, &error));
    say(pair.topic[0], "one");
    wait_for(&heard.messages, 1);
    say(pair.topic[0], "two");
    hear(probe, "two");
    atomic_store(&heard.step, QUEUED);
    wait_for(&heard.step, CLOSING);
    say_late(&pair, probe, "during");
    atomic_store(&heard.step, SENT_LATE);
    CLOSED(dtt_events_close(events, &error));
    CHECK(atomic_load(&heard.destroyed) == 1 && atomic_load(&heard.messages) == 2);
    say_late(&pair, probe, "after");
    CHECK(atomic_load(&heard.late) == 0 && atomic_load(&heard.messages) == 2);
    dtt_events_free(events);
    dtt_events_free(probe);
    free_pair(&pair);
}

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t opened = PTHREAD_COND_INITIALIZER;

/* Blocks until let_go. */
static void on_event_that_blocks(void *userdata, const dtt_event_t *event) {
    (void)event;
    atomic_int *state = userdata;
    atomic_fetch_add(&state[0], 1);
    pthread_mutex_lock(&gate);
    while (atomic_load(&state[1]) == 0) pthread_cond_wait(&opened, &gate);
    pthread_mutex_unlock(&gate);
}

static void let_go(atomic_int (*states)[3], int count) {
    pthread_mutex_lock(&gate);
    for (int i = 0; i < count; i++) atomic_store(&states[i][1], 1);
    pthread_cond_broadcast(&opened);
    pthread_mutex_unlock(&gate);
}

static void on_end_set(void *userdata) { atomic_store((atomic_int *)userdata + 2, 1); }

/* A callback that does not return holds up nobody longer than 2 s. */
static void close_is_bounded(void) {
    pair_t pair = new_pair("pair");
    dtt_events_t *events = subscribe(pair.topic[1]);
    atomic_int state[3] = {0, 0, 0};
    OK(dtt_events_set_callback(events, on_event_that_blocks, state, on_end_set, &error));
    wait_for(&state[0], 1);
    double start = now_s();
    FAILS(DTT_TIMEOUT, "callback", dtt_node_close(pair.node[1], &error));
    double took = now_s() - start;
    printf("close beside a callback that blocks: %.3f s\n", took);
    CHECK(took < (has_deadlines() ? 2 : CLOSE_S));
    let_go(&state, 1);
    wait_for(&state[2], 1);
    CHECK(atomic_load(&state[0]) == 1);
    dtt_events_free(events);
    free_pair(&pair);
}

/* A close that has no time left does not blame a callback that is idle. */
static void idle_callbacks_are_not_blamed(void) {
    dtt_config_t *config = NULL;
    dtt_node_t *node = NULL;
    dtt_error_t *late = NULL;
    atomic_int state[3] = {0, 1, 0};
    OK(dtt_config_new(&config, &error));
    OK(dtt_config_use_testnet(config, "127.0.0.1:1", &error));
    OK(dtt_config_set(config, "close_timeout", "0s", &error));
    OK(dtt_node_spawn(config, &node, &error));
    dtt_topic_t *topic = join(node, "idle");
    dtt_events_t *events = subscribe(topic);
    dtt_event_t *first = NULL;
    /* No further event comes to a node that is alone, so the callback is never called. */
    OK(dtt_events_recv(events, DTT_FOREVER, &first, &error));
    OK(dtt_events_set_callback(events, on_event_that_blocks, state, on_end_set, &error));
    dtt_status_t status = dtt_node_close(node, &late);
    CHECK(status == DTT_OK ? atomic_load(&state[2]) == 1 : strstr(dtt_error_message(late), "no callback is running") != NULL);
    wait_for(&state[2], 1);
    dtt_error_free(late);
    dtt_event_free(first);
    dtt_events_free(events);
    dtt_topic_free(topic);
    dtt_node_free(node);
    dtt_config_free(config);
}

/* Closing a topic waits for its own callbacks only: another one's goes on, even if that topic is closed and being slow. */
static void topics_do_not_wait_for_each_other(void) {
    pair_t pair = new_pair("pair");
    dtt_topic_t *other = join(pair.node[1], "other");
    listener_t listener;
    listen(&listener, BE_SLOW, &pair);
    dtt_events_t *probe = subscribe(pair.topic[1]);
    for (int i = 0; i < 8; i++) {
        char text[32];
        snprintf(text, sizeof text, "message %d", i);
        say(pair.topic[0], text);
        hear(probe, text);
    }
    dtt_error_t *slow = NULL;
    atomic_int blocked[3] = {0, 0, 0};
    dtt_events_t *blocks = subscribe(pair.topic[1]);
    OK(dtt_events_set_callback(blocks, on_event_that_blocks, blocked, on_end_set, &error));
    wait_for(&blocked[0], 1);
    CHECK(dtt_topic_close(pair.topic[1], &slow) == DTT_TIMEOUT);
    dtt_error_free(slow);
    double start = now_s();
    CLOSED(dtt_topic_close(other, &error));
    CHECK(now_s() - start < CLOSE_S);
    CHECK(atomic_load(&blocked[2]) == 0);
    let_go(&blocked, 1);
    wait_for(&blocked[2], 1);
    wait_for(&listener.destroyed, 1);
    dtt_events_free(blocks);
    dtt_events_free(probe);
    dtt_events_free(listener.events);
    dtt_topic_free(other);
    free_pair(&pair);
}

/* More callbacks block than any pool has threads; nodes still start and meet. */
static void blocked_callbacks_block_nothing_else(void) {
    enum { BLOCKED = 600 };
    static dtt_events_t *queues[BLOCKED];
    static atomic_int states[BLOCKED][3];
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(4, &testnet, &error));
    dtt_node_t *node = spawn_on(testnet);
    dtt_topic_t *topic = join(node, "pair");
    for (int i = 0; i < BLOCKED; i++) {
        queues[i] = subscribe(topic);
        OK(dtt_events_set_callback(queues[i], on_event_that_blocks, states[i], on_end_set, &error));
    }
    for (int i = 0; i < BLOCKED; i++) wait_for(&states[i][0], 1);
    pair_t pair = new_pair("pair");
    free_pair(&pair);
    let_go(states, BLOCKED);
    /* A slow machine needs longer than close waits until so many have returned; the destructors come all the same. */
    dtt_error_t *late = NULL;
    dtt_status_t closed = dtt_node_close(node, &late);
    CHECK(closed == DTT_OK || closed == DTT_TIMEOUT);
    dtt_error_free(late);
    for (int i = 0; i < BLOCKED; i++) {
        wait_for(&states[i][2], 1);
        dtt_events_free(queues[i]);
    }
    dtt_topic_free(topic);
    dtt_node_free(node);
    dtt_testnet_free(testnet);
}

static dtt_topic_t *raced;
static atomic_int raced_closed, called_after;

static void on_raced(void *userdata, const dtt_event_t *event) {
    (void)userdata;
    (void)event;
    if (atomic_load(&raced_closed)) atomic_fetch_add(&called_after, 1);
}

static void *close_raced(void *unused) {
    CLOSED(dtt_topic_close(raced, &error));
    atomic_store(&raced_closed, 1);
    return unused;
}

/* A callback that is set while the topic closes is refused, or waited for. */
static void set_while_closing(void) {
    enum { ROUNDS = 30, QUEUES = 32 };
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(2, &testnet, &error));
    dtt_node_t *node = spawn_on(testnet);
    for (int round = 0; round < ROUNDS; round++) {
        dtt_events_t *queues[QUEUES];
        raced = join(node, "pair");
        atomic_store(&raced_closed, 0);
        for (int i = 0; i < QUEUES; i++) queues[i] = subscribe(raced);
        pthread_t closer;
        CHECK(pthread_create(&closer, NULL, close_raced, NULL) == 0);
        for (int i = 0; i < QUEUES; i++) {
            int status = (int)dtt_events_set_callback(queues[i], on_raced, NULL, NULL, NULL);
            CHECK(status == DTT_OK || status == DTT_CLOSED);
        }
        CHECK(pthread_join(closer, NULL) == 0);
        pause_ms(5);
        for (int i = 0; i < QUEUES; i++) dtt_events_free(queues[i]);
        dtt_topic_free(raced);
    }
    CHECK(atomic_load(&called_after) == 0);
    dtt_node_free(node);
    dtt_testnet_free(testnet);
}

int main(void) {
    topics_do_not_wait_for_each_other();
    set_while_closing();
    blocked_callbacks_block_nothing_else();
    none_sent_late();
    for (enum act act = CLOSE_NODE; act <= FREE_ALL; act++) inside_a_callback(act);
    sends_inside_a_callback();
    for (int what = 0; what < 3; what++) none_after_close(what);
    close_is_bounded();
    idle_callbacks_are_not_blamed();
    return 0;
}
