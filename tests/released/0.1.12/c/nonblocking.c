/* One epoll loop serves a publisher and a receiver on a testnet. A dtt_call_t keeps the broadcast from blocking the loop.
 *
 * usage: nonblocking
 */
#include <dtt.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>

static dtt_error_t *error;

static void check(dtt_status_t status) {
    if (status == DTT_OK) return;
    fprintf(stderr, "%s\n", dtt_error_message(error));
    exit(1);
}

static void watch(int loop, int fd) {
    struct epoll_event entry = {.events = EPOLLIN, .data.fd = fd};
    if (epoll_ctl(loop, EPOLL_CTL_ADD, fd, &entry) == 0) return;
    perror("epoll_ctl");
    exit(1);
}

/* Begins or continues the broadcast. Returns true while it is pending. */
static bool try_broadcast(dtt_call_t *call, dtt_topic_t *topic) {
    check(dtt_call_enter(call, &error));
    dtt_status_t status = dtt_topic_broadcast(topic, (const uint8_t *)"hello", 5, &error);
    check(dtt_call_enter(NULL, &error));
    if (status != DTT_EMPTY) check(status);
    return status == DTT_EMPTY;
}

/* Reads all waiting events. Returns true if one of them has this kind. */
static bool drain(dtt_events_t *events, dtt_event_kind_t kind) {
    bool found = false;
    dtt_event_t *event;
    dtt_status_t status;
    while ((status = dtt_events_try_recv(events, &event, &error)) == DTT_OK) {
        if (dtt_event_kind(event) == kind) found = true;
        dtt_event_free(event);
    }
    if (status != DTT_EMPTY) check(status);
    return found;
}

int main(void) {
    dtt_testnet_t *testnet;
    dtt_config_t *config;
    dtt_node_t *node[2];
    dtt_topic_t *topic[2];
    dtt_events_t *events[2];
    dtt_call_t *call;
    int loop = epoll_create1(EPOLL_CLOEXEC), fd;

    check(dtt_testnet_new(0, &testnet, &error));
    check(dtt_testnet_config(testnet, &config, &error));
    for (int i = 0; i < 2; i++) {
        check(dtt_node_spawn(config, &node[i], &error));
        check(dtt_node_join(node[i], (const uint8_t *)"my-topic", 8, (const uint8_t *)"our secret", 10, NULL, &topic[i], &error));
        check(dtt_topic_subscribe(topic[i], &events[i], &error));
        check(dtt_events_fd(events[i], &fd, &error));
        watch(loop, fd);
    }
    dtt_config_free(config);
    check(dtt_call_new(&call, &error));
    check(dtt_call_fd(call, &fd, &error));
    watch(loop, fd);

    for (bool heard = false, pending = false; !heard;) {
        struct epoll_event ready;
        if (epoll_wait(loop, &ready, 1, -1) != 1) continue;         /* a signal has interrupted the wait */
        if (drain(events[0], DTT_EVENT_NEIGHBOR_UP)) pending = true;
        if (pending) pending = try_broadcast(call, topic[0]);
        heard = drain(events[1], DTT_EVENT_RECEIVED);
    }
    puts("heard hello");
    dtt_call_free(call);
    for (int i = 0; i < 2; i++) {
        dtt_events_free(events[i]);
        check(dtt_node_close(node[i], &error));
        dtt_topic_free(topic[i]);
        dtt_node_free(node[i]);
    }
    dtt_testnet_free(testnet);
}
