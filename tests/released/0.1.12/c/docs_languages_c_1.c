#include <dtt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static dtt_error_t *error;

static void check(dtt_status_t status) {
    if (status == DTT_OK) return;
    fprintf(stderr, "%s\n", dtt_error_message(error));
    exit(1);
}

int main(void) {
    const char *secret = getenv("SECRET");
    if (secret == NULL) {
        fputs("set SECRET\n", stderr);
        return 2;
    }

    dtt_node_t *node;
    dtt_topic_t *topic;
    dtt_events_t *events;
    check(dtt_node_spawn(NULL, &node, &error));
    check(dtt_node_join(node, (const uint8_t *)"my-topic", 8, (const uint8_t *)secret, strlen(secret), NULL, &topic, &error));
    check(dtt_topic_subscribe(topic, &events, &error));
    check(dtt_topic_wait_joined(topic, DTT_FOREVER, &error));       /* waits for the first neighbor */
    check(dtt_topic_broadcast(topic, (const uint8_t *)"hello from C", 12, &error));
    for (int heard = 0; !heard;) {                                  /* until the first message */
        dtt_event_t *event;
        size_t length;
        check(dtt_events_recv(events, DTT_FOREVER, &event, &error));
        const uint8_t *data = dtt_event_data(event, &length);
        heard = dtt_event_kind(event) == DTT_EVENT_RECEIVED;
        if (heard) printf("%.*s\n", (int)length, (const char *)data);
        dtt_event_free(event);
    }
    check(dtt_node_close(node, &error));
    dtt_events_free(events);
    dtt_topic_free(topic);
    dtt_node_free(node);
}
