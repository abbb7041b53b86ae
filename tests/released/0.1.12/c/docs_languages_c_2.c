#include <dtt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static _Thread_local dtt_error_t *error;

/* Returns whether a call has succeeded. Any failure but the expected one ends the program. */
static bool check(dtt_status_t status, dtt_status_t expected) {
    if (status == DTT_OK) return true;
    if (status != expected) fprintf(stderr, "%s\n", dtt_error_message(error));
    dtt_error_free(error);
    if (status != expected) _Exit(1);
    return false;
}

static void on_event(void *topic, const dtt_event_t *event) {      /* on a thread of the library */
    size_t length;
    const char *note = (const char *)dtt_event_data(event, &length);
    if (dtt_event_kind(event) == DTT_EVENT_RECEIVED) printf("note: %.*s\n", (int)length, note);
    if (dtt_event_kind(event) == DTT_EVENT_MISSED || dtt_event_kind(event) == DTT_EVENT_LAGGED) puts("some notes may be missing");
    /* Only after the note is handled. If the node is closing, the note comes again in the next run. */
    if (dtt_event_cursor(event) != 0) check(dtt_topic_commit(topic, dtt_event_cursor(event), &error), DTT_CLOSED);
}

static void publish(dtt_topic_t *topic, const char *note) {
    uint8_t author[DTT_ID_LEN];
    uint64_t session, number;
    check(dtt_topic_post(topic, (const uint8_t *)note, strlen(note), author, &session, &number, &error), DTT_OK);
    const bool is_stored = check(dtt_topic_confirm(topic, author, DTT_ID_LEN, session, number, 1, 30000, &error), DTT_TIMEOUT);
    printf("%s: %s\n", is_stored ? "confirmed" : "not confirmed yet", note);
}

int main(int argc, char **argv) {
    const char *secret = getenv("SECRET"), *bootstrap = getenv("DTT_BOOTSTRAP");
    if (argc != 2 || secret == NULL) {
        fputs("usage: SECRET=... notes FOLDER\n", stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, BUFSIZ);                          /* a kill must not lose a line that was committed */

    dtt_config_t *config;
    dtt_node_t *node;
    dtt_topic_t *topic;
    dtt_events_t *events;
    check(dtt_config_new(&config, &error), DTT_OK);
    if (bootstrap != NULL) check(dtt_config_use_testnet(config, bootstrap, &error), DTT_OK);
    check(dtt_config_set(config, "dir", argv[1], &error), DTT_OK);
    check(dtt_config_set_all(config, "log.path=notes.log,log.reader=notes", &error), DTT_OK);
    check(dtt_node_spawn(config, &node, &error), DTT_OK);
    check(dtt_node_join(node, (const uint8_t *)"notes", 5, (const uint8_t *)secret, strlen(secret), NULL, &topic, &error), DTT_OK);
    check(dtt_topic_subscribe(topic, &events, &error), DTT_OK);
    puts("ready");
    check(dtt_events_set_callback(events, on_event, topic, NULL, &error), DTT_OK);

    for (char note[4096]; scanf(" %4095[^\n]", note) == 1;) publish(topic, note);
    check(dtt_node_close(node, &error), DTT_OK);
    dtt_events_free(events);
    dtt_topic_free(topic);
    dtt_node_free(node);
    dtt_config_free(config);
}
