/* A node on a testnet greets another one. One thread waits for the events of both with WaitForMultipleObjects. */
#include <dtt.h>
#include <stdio.h>
#include <windows.h>

static int failed(const char *what, dtt_error_t *error) {
    fprintf(stderr, "%s: %s\n", what, dtt_error_message(error));
    dtt_error_free(error);
    return 1;
}

int main(void) {
    dtt_error_t *error = NULL;
    dtt_testnet_t *testnet = NULL;
    dtt_config_t *config = NULL;
    dtt_node_t *node[2] = {NULL, NULL};
    dtt_topic_t *topic[2] = {NULL, NULL};
    dtt_events_t *events[2] = {NULL, NULL};
    const uint8_t *name = (const uint8_t *)"my-topic", *secret = (const uint8_t *)"our secret";
    HANDLE ready[2] = {NULL, NULL};
    int heard = 0;

    if (dtt_testnet_new(0, &testnet, &error) != DTT_OK) return failed("testnet", error);
    if (dtt_testnet_config(testnet, &config, &error) != DTT_OK) return failed("config", error);
    for (int i = 0; i < 2; i++) {
        if (dtt_node_spawn(config, &node[i], &error) != DTT_OK) return failed("node", error);
        if (dtt_node_join(node[i], name, 8, secret, 10, NULL, &topic[i], &error) != DTT_OK) return failed("join", error);
        if (dtt_topic_subscribe(topic[i], &events[i], &error) != DTT_OK) return failed("subscribe", error);
        if (dtt_events_handle(events[i], &ready[i], &error) != DTT_OK) return failed("handle", error);
    }
    dtt_config_free(config);

    while (!heard) {
        DWORD who = WaitForMultipleObjects(2, ready, FALSE, INFINITE) - WAIT_OBJECT_0;
        dtt_event_t *event = NULL;
        dtt_status_t status;
        while ((status = dtt_events_try_recv(events[who], &event, &error)) == DTT_OK) {
            size_t length = 0;
            const uint8_t *data = dtt_event_data(event, &length);
            dtt_event_kind_t kind = dtt_event_kind(event);
            if (kind == DTT_EVENT_RECEIVED) {
                printf("%u heard %.*s\n", (unsigned)who, (int)length, (const char *)data);
                heard = 1;
            }
            dtt_event_free(event);
            if (who == 0 && kind == DTT_EVENT_NEIGHBOR_UP && dtt_topic_broadcast(topic[who], (const uint8_t *)"hello", 5, &error) != DTT_OK)
                return failed("broadcast", error);
        }
        if (status != DTT_EMPTY) return failed("try_recv", error);
    }
    for (int i = 0; i < 2; i++) {
        dtt_events_free(events[i]);
        if (dtt_node_close(node[i], &error) != DTT_OK) return failed("close", error);
        dtt_topic_free(topic[i]);
        dtt_node_free(node[i]);
    }
    dtt_testnet_free(testnet);
    return 0;
}
