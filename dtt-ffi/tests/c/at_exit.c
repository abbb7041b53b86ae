/* Handles that live as long as the program: closed and freed while it exits, when the thread-locals of its thread are gone.
 * tools/test/c sees to it that nothing is written. */
#include "test.h"
#include <stdatomic.h>

static pair_t pair;
static dtt_events_t *read_events, *called_events;
static atomic_int ended;

static void on_event(void *userdata, const dtt_event_t *event) {
    (void)userdata;
    (void)event;
}

static void on_end(void *userdata) {
    (void)userdata;
    atomic_store(&ended, 1);
}

static void free_all(void) {
    CLOSED(dtt_events_close(read_events, &error));
    dtt_events_free(read_events);
    /* The callback ends only if the queue is really freed. */
    dtt_events_free(called_events);
    for (double until = now_s() + 60; !atomic_load(&ended);) {
        CHECK(now_s() < until);
        nanosleep(&(struct timespec){0, 1000000}, NULL);
    }
    /* One node is closed before it is freed, and the other one is not. */
    CLOSED(dtt_topic_close(pair.topic[0], &error));
    CLOSED(dtt_node_close(pair.node[0], &error));
    /* What needs the thread-locals says so. */
    FAILS(DTT_SYSTEM, "ending", dtt_node_pause(pair.node[1], &error));
    for (int i = 0; i < 2; i++) {
        dtt_topic_free(pair.topic[i]);
        dtt_node_free(pair.node[i]);
    }
    dtt_testnet_free(pair.testnet);
}

int main(void) {
    CHECK(atexit(free_all) == 0);
    pair = new_pair("exit");
    read_events = subscribe(pair.topic[1]);
    called_events = subscribe(pair.topic[1]);
    OK(dtt_events_set_callback(called_events, on_event, NULL, on_end, &error));
    say(pair.topic[0], "the last words");
    hear(read_events, "the last words");
    return 0;
}
