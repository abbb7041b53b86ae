/* How much of the caller's stack each function needs. Some runtimes call C on little: koffi for Node.js on 128 KiB.
 *
 * usage: small_stack KIB     Fails if a function needs more than that. */
#define _GNU_SOURCE
#include "test.h"
#include <sys/mman.h>
#include <unistd.h>

/* Room to measure what needs too much. */
enum { STACK = 2 << 20, PAINT = 0xA7 };

static dtt_config_t *config;
static dtt_join_options_t *options;
static dtt_testnet_t *testnet;
static dtt_node_t *node, *other;
static dtt_topic_t *topic, *far, *by_name, *by_id, *managed;
static dtt_events_t *events, *called, *logged, *stored, *page, *changes;
static dtt_event_t *event, *copy;
static dtt_error_t *error;
static dtt_members_t *members, *holders;
static dtt_schedule_t *schedule;
static dtt_call_t *call;
static const dtt_member_t *member;
static dtt_answer_t *answer;
static dtt_value_t *value;
static dtt_values_t *table;
static dtt_watch_t *watch;
static dtt_requests_t *requests;
static dtt_request_handler_t *handler;
static dtt_names_t *names;
static dtt_invitations_t *invitations;
static const dtt_invitation_t *open_one;
static dtt_removal_t *removal;
static dtt_uploads_t *uploads;
static const dtt_upload_t *upload;
static dtt_event_t *piece;
static dtt_file_t *file;
static char folder[] = "/tmp/dtt-small-stack-files-XXXXXX";
static dtt_request_t *_Atomic asked;
static char *ticket, *text, *owned, *invitation;
static uint8_t id[DTT_ID_LEN], peer[DTT_ID_LEN], key[DTT_KEY_LEN], room[256];
static uint64_t values[DTT_TOPIC_STATS + DTT_NODE_STATS];
static size_t size;
static int number;
static uint8_t large[1 << 20];

static void rotate(void *u, const uint8_t *t, uint64_t minute, const uint8_t *secret, uint8_t *seed) {
    (void)u, (void)t, (void)minute;
    memcpy(seed, secret, 32);
}
static void on_event(void *u, const dtt_event_t *e) { (void)u, (void)e; }
static void on_line(void *u, int32_t level, const char *target, const char *line) { (void)u, (void)level, (void)target, (void)line; }


static dtt_status_t ask(const char *what) {
    uint8_t of[DTT_ID_LEN];
    dtt_node_id(other, of, NULL);
    return dtt_topic_request(topic, of, sizeof of, bytes(what), strlen(what), DTT_FOREVER, &answer, &error);
}

static void *asks_later(void *u) {
    if (ask("later") == DTT_OK) dtt_answer_free(answer);
    return u;
}

/* A request that waits for its answer. */
static int asks_beside(void) {
    pthread_t thread;
    asked = NULL;
    if (pthread_create(&thread, NULL, asks_later, NULL) != 0 || pthread_detach(thread) != 0) return 0;
    for (double until = now_s() + 60; asked == NULL; pause_ms(1))
        if (now_s() > until) return 0;
    return 1;
}

static void on_request(void *u, dtt_request_t *request) {
    size_t length = 0;
    const uint8_t *data = dtt_request_data(request, &length);
    (void)u;
    if (length == 5) {
        asked = request;
        return;
    }
    dtt_request_answer(request, data, length, NULL);
    dtt_request_free(request);
}

/* The first list may come before the other node has said something of itself. */
static int listed(void) {
    for (double until = now_s() + 240; now_s() < until; pause_ms(10)) {
        if (dtt_members_count(members) == 1 && dtt_member_since_ms(dtt_members_get(members, 0)) > 0) return 1;
        dtt_members_free(members);
        if (dtt_topic_members(topic, &members, &error) != DTT_OK) return 0;
    }
    return 0;
}

static int changed(void) {
    if (dtt_topic_set_status(far, bytes("busy"), 4, &error) != DTT_OK) return 0;
    for (int found = 0; !found;) {
        dtt_event_t *next = NULL;
        if (dtt_events_recv(events, 60000, &next, &error) != DTT_OK) return 0;
        found = dtt_event_member(next) != NULL;
        dtt_event_free(next);
    }
    return 1;
}

/* A member without a log confirms only once its program has read. */
static int far_reads(void) {
    dtt_events_t *queue = NULL;
    if (dtt_topic_subscribe(far, &queue, &error) != DTT_OK) return 0;
    dtt_events_free(queue);
    return 1;
}

static int destroyed_unacknowledged(void) {
    dtt_topic_t *alone = NULL;
    if (dtt_node_join(node, bytes("alone"), 5, bytes("secret"), 6, NULL, &alone, &error) != DTT_OK) return 0;
    if (dtt_topic_broadcast(alone, bytes("unheard"), 7, &error) != DTT_OK) return 0;
    dtt_topic_destroy(alone, true);
    return 1;
}

/* Every function, in an order in which each can do its work. A call is true if it did. */
#define EACH(CALL)                                                                                                     \
    CALL(dtt_abi_version, dtt_abi_version() == DTT_ABI_VERSION)                                                                \
    CALL(dtt_version, dtt_version() != NULL)                                                                           \
    CALL(dtt_version_number, dtt_version_number() != 1)                                                                 \
    CALL(dtt_unix_minute, dtt_unix_minute() > 0)                                                                       \
    CALL(dtt_status_name, dtt_status_name(1) != NULL)                                                                  \
    CALL(dtt_debug_panic, dtt_debug_panic(&error) == DTT_PANIC)                                                        \
    CALL(dtt_error_status, dtt_error_status(error) == DTT_PANIC)                                                       \
    CALL(dtt_error_message, *dtt_error_message(error) != 0)                                                            \
    CALL(dtt_error_is_written, !dtt_error_is_written(error))                                                            \
    CALL(dtt_error_is_log_locked, !dtt_error_is_log_locked(error))                                                      \
    CALL(dtt_error_refusal, *dtt_error_refusal(error) == 0)                                                            \
    CALL(dtt_error_free, (dtt_error_free(error), error = NULL, 1))                                                     \
    CALL(dtt_callbacks_wait, !dtt_callbacks_wait(DTT_FOREVER, &error))                                                 \
    CALL(dtt_callbacks_mark, dtt_callbacks_mark() != dtt_callbacks_mark())                                             \
    CALL(dtt_callbacks_wait_since, !dtt_callbacks_wait_since(0, DTT_FOREVER, &error))                                  \
    CALL(dtt_log_set_callback, !dtt_log_set_callback(DTT_LOG_TRACE, on_line, NULL, NULL, &error))                      \
    CALL(dtt_config_new, !dtt_config_new(&config, &error))                                                             \
    CALL(dtt_config_key, dtt_config_key(0) != NULL)                                                                    \
    CALL(dtt_config_about, dtt_config_about("event_capacity", DTT_ABOUT_DOC) != NULL)                                  \
    CALL(dtt_config_set, !dtt_config_set(config, "event_capacity", "1000", &error))                                    \
    CALL(dtt_config_set_all, !dtt_config_set_all(config, "event_capacity=1000,dht.get_timeout=3s", &error))            \
    CALL(dtt_config_get, !dtt_config_get(config, "event_capacity", &text, &error))                                     \
    CALL(dtt_string_free, (dtt_string_free(text), 1))                                                                  \
    CALL(dtt_secret_key_generate, !dtt_secret_key_generate(key, &error))                                               \
    CALL(dtt_secret_key_id, !dtt_secret_key_id(key, sizeof key, id, &error))                                           \
    CALL(dtt_config_set_secret_key, !dtt_config_set_secret_key(config, key, sizeof key, &error))                       \
    CALL(dtt_testnet_new, !dtt_testnet_new(4, &testnet, &error))                                                       \
    CALL(dtt_testnet_bootstrap, dtt_testnet_bootstrap(testnet) != NULL)                                                \
    CALL(dtt_config_use_testnet, !dtt_config_use_testnet(config, dtt_testnet_bootstrap(testnet), &error))              \
    CALL(dtt_config_validate, !dtt_config_validate(config, &error))                                                    \
    CALL(dtt_node_spawn, !dtt_node_spawn(config, &node, &error))                                                       \
    CALL(dtt_config_free, (dtt_config_free(config), 1))                                                                \
    CALL(dtt_testnet_config, !dtt_testnet_config(testnet, &config, &error))                                            \
    CALL(dtt_node_join, !dtt_node_join(node, bytes("stack"), 5, bytes("secret"), 6, NULL, &topic, &error))             \
    CALL(dtt_topic_ticket, !dtt_topic_ticket(topic, true, &ticket, &error))                                            \
    CALL(dtt_ticket_check, !dtt_ticket_check(ticket, &error))                                                          \
    CALL(dtt_ticket_name, !dtt_ticket_name(ticket, &text, &error))                                                     \
    CALL(dtt_ticket_create, !dtt_ticket_create("new", &text, &error))                                                  \
    CALL(dtt_ticket_from_secret, !dtt_ticket_from_secret(bytes("stack"), 5, bytes("secret"), 6, &text, &error))        \
    CALL(dtt_ticket_public_topic, !dtt_ticket_public_topic(bytes("stack"), 5, &text, &error))                          \
    CALL(second_node, (other = spawn_on(testnet)) != NULL)                                                             \
    CALL(dtt_node_join_ticket, !dtt_node_join_ticket(other, ticket, NULL, &far, &error))                               \
    CALL(a_reader, far_reads())                                                                                        \
    CALL(dtt_topic_wait_joined, !dtt_topic_wait_joined(topic, JOIN_MS, &error))                                        \
    CALL(dtt_topic_subscribe, !dtt_topic_subscribe(topic, &events, &error))                                            \
    CALL(dtt_events_fd, !dtt_events_fd(events, &number, &error))                                                       \
    CALL(dtt_events_recv, !dtt_events_recv(events, 10000, &event, &error))                                             \
    CALL(dtt_events_try_recv, dtt_events_try_recv(events, &copy, &error) != DTT_BUSY)                                  \
    CALL(dtt_event_clone, !dtt_event_clone(event, &copy, &error))                                                      \
    CALL(dtt_event_kind, dtt_event_kind(event) != DTT_EVENT_NONE)                                                      \
    CALL(dtt_event_data, dtt_event_data(event, &size) == NULL)                                                         \
    CALL(dtt_event_peer, (dtt_event_peer(event), 1))                                                                   \
    CALL(dtt_event_author, (dtt_event_author(event), 1))                                                               \
    CALL(dtt_event_state, (dtt_event_state(event), 1))                                                                 \
    CALL(dtt_event_missed, dtt_event_missed(event) == 0)                                                               \
    CALL(dtt_event_number, dtt_event_number(event) == 0)                                                               \
    CALL(dtt_event_session, dtt_event_session(event) == 0)                                                             \
    CALL(dtt_event_sent_at_ms, dtt_event_sent_at_ms(event) == 0)                                                       \
    CALL(dtt_event_is_direct, !dtt_event_is_direct(event))                                                             \
    CALL(dtt_event_is_neighbors_only, !dtt_event_is_neighbors_only(event))                                              \
    CALL(dtt_event_is_signed, !dtt_event_is_signed(event))                                                             \
    CALL(dtt_event_is_replayed, !dtt_event_is_replayed(event))                                                         \
    CALL(dtt_event_is_late, !dtt_event_is_late(event))                                                                 \
    CALL(dtt_event_cursor, dtt_event_cursor(event) == 0)                                                               \
    CALL(dtt_event_free, (dtt_event_free(event), dtt_event_free(copy), 1))                                             \
    CALL(dtt_topic_broadcast, !dtt_topic_broadcast(topic, bytes("hello"), 5, &error))                                  \
    CALL(dtt_topic_broadcast_of_1_MiB, !dtt_topic_broadcast(topic, large, sizeof large, &error))                       \
    CALL(dtt_topic_broadcast_neighbors, !dtt_topic_broadcast_neighbors(topic, bytes("hello"), 5, &error))              \
    CALL(dtt_topic_max_message_size, dtt_topic_max_message_size(topic) > 0)                                            \
    CALL(dtt_topic_state, dtt_topic_state(topic) != DTT_STATE_CLOSED)                                                  \
    CALL(dtt_topic_protocol, dtt_topic_protocol(topic) == 2)                                                           \
    CALL(dtt_topic_id, !dtt_topic_id(topic, id, &error))                                                               \
    CALL(dtt_topic_id_of_name, !dtt_topic_id_of_name(bytes("stack"), 5, id, &error))                                   \
    CALL(dtt_topic_slot, !dtt_topic_slot(id, sizeof id, dtt_unix_minute(), room, room + 64, room + 128, &error))       \
    CALL(dtt_id_to_hex, !dtt_id_to_hex(id, sizeof id, &text, &error))                                                   \
    CALL(dtt_id_from_hex, !dtt_id_from_hex(text, room, &error) && !memcmp(room, id, sizeof id))                         \
    CALL(dtt_rotation_default, !dtt_rotation_default(id, sizeof id, 1, id, sizeof id, room, &error))                    \
    CALL(dtt_topic_neighbors, !dtt_topic_neighbors(topic, room, 1, &size, &error))                                     \
    CALL(dtt_topic_set_nick, !dtt_topic_set_nick(far, "Ada", &error))                                                  \
    CALL(dtt_topic_set_status, !dtt_topic_set_status(far, bytes("idle"), 4, &error))                                   \
    CALL(dtt_topic_members, !dtt_topic_members(topic, &members, &error))                                               \
    CALL(dtt_topic_member_changes, !dtt_topic_member_changes(topic, &changes, &error))                                 \
    CALL(dtt_events_free_of_members, (dtt_events_free(changes), 1))                                                    \
    CALL(a_member, listed())                                                                                           \
    CALL(dtt_members_count, dtt_members_count(members) == 1)                                                           \
    CALL(dtt_members_get, (member = dtt_members_get(members, 0)) != NULL)                                              \
    CALL(dtt_member_id, dtt_member_id(member) != NULL)                                                                 \
    CALL(dtt_member_nick, dtt_member_nick(member) != NULL)                                                             \
    CALL(dtt_member_status, dtt_member_status(member, &size) != NULL)                                                  \
    CALL(dtt_member_since_ms, dtt_member_since_ms(member) > 0)                                                         \
    CALL(dtt_members_free, (dtt_members_free(members), 1))                                                             \
    CALL(dtt_event_member, changed())                                                                                  \
    CALL(dtt_topic_on_request, !dtt_topic_on_request(far, on_request, NULL, NULL, &error))                             \
    CALL(dtt_topic_request, !ask("now"))                                                                               \
    CALL(dtt_answer_data, dtt_answer_data(answer, &size) != NULL)                                                      \
    CALL(dtt_answer_free, (dtt_answer_free(answer), 1))                                                                \
    CALL(dtt_topic_request_any, !dtt_topic_request_any(topic, bytes("now"), 3, DTT_FOREVER, &answer, &error))          \
    CALL(dtt_answer_member, dtt_answer_member(answer) != NULL)                                                         \
    CALL(dtt_answer_free_again, (dtt_answer_free(answer), 1))                                                          \
    CALL(dtt_topic_request_any_with, !dtt_topic_request_any_with(topic, bytes("now"), 3, DTT_FOREVER, NULL, DTT_FOREVER, &answer, &error)) \
    CALL(dtt_answer_free_once_more, (dtt_answer_free(answer), 1))                                                       \
    CALL(an_asker, asks_beside())                                                                                      \
    CALL(dtt_request_author, dtt_request_author(asked) != NULL)                                                        \
    CALL(dtt_request_data, dtt_request_data(asked, &size) != NULL)                                                     \
    CALL(dtt_request_is_open, dtt_request_is_open(asked))                                                              \
    CALL(dtt_request_answer, !dtt_request_answer(asked, large, sizeof large, &error))                                  \
    CALL(dtt_request_free, (dtt_request_free(asked), 1))                                                               \
    CALL(another_asker, asks_beside())                                                                                 \
    CALL(dtt_request_refuse, !dtt_request_refuse(asked, "no", &error))                                                 \
    CALL(dtt_request_refuse_as_busy, dtt_request_refuse_as_busy(asked, NULL) == DTT_CLOSED)                            \
    CALL(dtt_request_free_again, (dtt_request_free(asked), 1))                                                         \
    CALL(dtt_topic_serve, !dtt_topic_serve(topic, on_request, NULL, NULL, &handler, &error))                           \
    CALL(dtt_request_handler_free, (dtt_request_handler_free(handler), 1))                                             \
    CALL(dtt_topic_requests, !dtt_topic_requests(topic, &requests, &error))                                             \
    CALL(dtt_requests_next, dtt_requests_next(requests, 1, &(dtt_request_t *){NULL}, NULL) == DTT_TIMEOUT)              \
    CALL(dtt_requests_free, (dtt_requests_free(requests), 1))                                                           \
    CALL(dtt_topic_stats, !dtt_topic_stats(topic, values, DTT_TOPIC_STATS, &error))                                    \
    CALL(dtt_topic_dht_health, !dtt_topic_dht_health(topic, values, DTT_NODE_STATS, &error))                           \
    CALL(dtt_call_new, !dtt_call_new(&call, &error))                                                                   \
    CALL(dtt_call_fd, !dtt_call_fd(call, &number, &error))                                                             \
    CALL(dtt_call_set_callback, !dtt_call_set_callback(call, free, NULL, NULL, &error))                                \
    CALL(dtt_call_enter, without_waiting())                                                                            \
    CALL(dtt_call_free, (dtt_call_free(call), 1))                                                                      \
    CALL(dtt_node_id, !dtt_node_id(other, peer, &error))                                                               \
    CALL(dtt_node_id_check, !dtt_node_id_check(peer, sizeof peer, &error))                                             \
    CALL(dtt_topic_set, !dtt_topic_set(topic, "key", large, 1 << 16, 0, DTT_FOREVER, &error))                          \
    CALL(dtt_topic_values, !dtt_topic_values(topic, "#", DTT_FOREVER, &table, &error))                                 \
    CALL(dtt_values_count, dtt_values_count(table) == 1)                                                               \
    CALL(dtt_values_get, dtt_values_get(table, 0) != NULL)                                                             \
    CALL(dtt_values_free, (dtt_values_free(table), 1))                                                                 \
    CALL(dtt_topic_local_values, !dtt_topic_local_values(topic, "#", &table, &error))                                  \
    CALL(dtt_topic_get, !dtt_topic_get(topic, "key", &value, &error) && value)                                         \
    CALL(dtt_value_key, strcmp(dtt_value_key(value), "key") == 0)                                                      \
    CALL(dtt_value_data, dtt_value_data(value, &size) && size == 1 << 16)                                              \
    CALL(dtt_value_is_deleted, !dtt_value_is_deleted(value))                                                           \
    CALL(dtt_value_author, dtt_value_author(value) != NULL)                                                            \
    CALL(dtt_value_sent_at_ms, dtt_value_sent_at_ms(value) > 0)                                                        \
    CALL(dtt_value_free, (dtt_value_free(value), 1))                                                                   \
    CALL(dtt_topic_watch, !dtt_topic_watch(topic, "#", &watch, &error))                                                \
    CALL(dtt_topic_delete, !dtt_topic_delete(topic, "key", DTT_NO_STORES, DTT_FOREVER, &error))                        \
    CALL(dtt_watch_next, !dtt_watch_next(watch, DTT_FOREVER, &value, &error) && dtt_value_is_deleted(value))           \
    CALL(dtt_value_is_replayed, !dtt_value_is_replayed(value))                                                          \
    CALL(dtt_watch_close, !dtt_watch_close(watch, &error))                                                             \
    CALL(dtt_watch_free, (dtt_watch_free(watch), dtt_value_free(value), dtt_values_free(table), 1))                    \
    CALL(dtt_node_addresses, !dtt_node_addresses(other, &text, &error))                                                \
    CALL(dtt_topic_join_peers, !dtt_topic_join_peers(topic, peer, 1, &error))                                          \
    CALL(dtt_topic_join_peer, !dtt_topic_join_peer(topic, peer, sizeof peer, text, &error))                            \
    CALL(dtt_node_stats, !dtt_node_stats(node, values, DTT_NODE_STATS, &error))                                        \
    CALL(dtt_node_network_changed, !dtt_node_network_changed(node, &error))                                            \
    CALL(dtt_node_path, !dtt_node_path(node, peer, sizeof peer, &(int){0}, values, &error))                            \
    CALL(dtt_node_pause, !dtt_node_pause(node, &error))                                                                \
    CALL(dtt_node_is_paused, dtt_node_is_paused(node))                                                                 \
    CALL(dtt_node_suspend, !dtt_node_suspend(node, &error))                                                            \
    CALL(dtt_node_is_suspended, dtt_node_is_suspended(node))                                                           \
    CALL(dtt_node_resume, !dtt_node_resume(node, &error))                                                              \
    CALL(dtt_node_sync_report, !dtt_node_sync_report(node, 0, &text, &(bool){false}, &error))                          \
    CALL(dtt_node_sync, dtt_node_sync(node, 0, NULL) != DTT_CLOSED)                                                    \
    CALL(dtt_join_options_new, !dtt_join_options_new(&options, &error))                                                \
    CALL(dtt_join_options_set_config, !dtt_join_options_set_config(options, topic_config(), &error))                   \
    CALL(dtt_join_options_set_rotation, !dtt_join_options_set_rotation(options, rotate, NULL, NULL, &error))           \
    CALL(dtt_join_options_set_nick, !dtt_join_options_set_nick(options, "nick", &error))                               \
    CALL(dtt_join_options_set_status, !dtt_join_options_set_status(options, bytes("s"), 1, &error))                    \
    CALL(dtt_join_options_set_on_request, !dtt_join_options_set_on_request(options, on_request, NULL, NULL, &error))   \
    CALL(dtt_node_join_with_options, !dtt_node_join(node, bytes("name"), 4, bytes("secret"), 6, options, &by_name, &error)) \
    CALL(dtt_ticket_managed, !dtt_node_id(node, room, &error) && !dtt_ticket_managed(room, DTT_ID_LEN, &owned, &error)) \
    CALL(a_managed_topic, !dtt_node_join_ticket(node, owned, options, &managed, &error))                               \
    CALL(dtt_topic_invite, !dtt_topic_invite(managed, DTT_ROLE_READER, 60000, &invitation, &error))                    \
    CALL(dtt_ticket_owner, !dtt_ticket_owner(invitation, &(bool){false}, room, &error))                                 \
    CALL(dtt_ticket_is_invitation, !dtt_ticket_is_invitation(invitation, &(bool){false}, &error))                       \
    CALL(dtt_topic_cancel_invitation, !dtt_topic_cancel_invitation(managed, invitation, &error))                       \
    CALL(dtt_topic_grant, !dtt_node_id(other, room, &error) && !dtt_topic_grant(managed, room, 1, DTT_ROLE_WRITER, &error)) \
    CALL(dtt_topic_remove, !dtt_topic_remove(managed, room, DTT_ID_LEN, &error))                                       \
    CALL(dtt_topic_remove_stolen, !dtt_topic_remove_stolen(managed, room, DTT_ID_LEN, &error))                         \
    CALL(dtt_topic_access, !dtt_topic_access(managed, room, large, 1, &size, values, &number, &error) && size == 2)    \
    CALL(dtt_topic_wait_access, dtt_topic_wait_access(managed, 2, 1, NULL) == DTT_TIMEOUT)                             \
    CALL(dtt_topic_invite_named, !dtt_topic_invite_named(managed, DTT_ROLE_WRITER, 3600000, "Ada", &invitation, &error)) \
    CALL(dtt_topic_invitations, !dtt_topic_invitations(managed, &invitations, &error))                                  \
    CALL(dtt_invitations_count, dtt_invitations_count(invitations) == 1)                                                \
    CALL(dtt_invitations_get, (open_one = dtt_invitations_get(invitations, 0)) != NULL)                                 \
    CALL(dtt_invitation_handle, strlen(dtt_invitation_handle(open_one)) == 16)                                          \
    CALL(dtt_invitation_role, dtt_invitation_role(open_one) == DTT_ROLE_WRITER)                                         \
    CALL(dtt_invitation_name, !strcmp(dtt_invitation_name(open_one), "Ada"))                                            \
    CALL(dtt_invitation_issuer, dtt_invitation_issuer(open_one) != NULL)                                                \
    CALL(dtt_invitation_expires_in_ms, dtt_invitation_expires_in_ms(open_one) > 0)                                      \
    CALL(dtt_topic_cancel_invitation_by_handle, !dtt_topic_cancel_invitation_by_handle(managed, dtt_invitation_handle(open_one), &error)) \
    CALL(dtt_invitations_free, (dtt_invitations_free(invitations), 1))                                                  \
    CALL(another_key, !dtt_secret_key_generate(key, &error) && !dtt_secret_key_id(key, sizeof key, room, &error))       \
    CALL(dtt_topic_grant_named, !dtt_topic_grant_named(managed, room, 1, DTT_ROLE_WRITER, "Bo", &error))                \
    CALL(dtt_topic_names, !dtt_topic_names(managed, &names, &error))                                                    \
    CALL(dtt_names_count, dtt_names_count(names) == 1)                                                                  \
    CALL(dtt_names_id, !memcmp(dtt_names_id(names, 0), room, DTT_ID_LEN))                                               \
    CALL(dtt_names_name, !strcmp(dtt_names_name(names, 0), "Bo"))                                                       \
    CALL(dtt_names_free, (dtt_names_free(names), 1))                                                                    \
    CALL(dtt_topic_remove_with, !dtt_topic_remove_with(managed, room, DTT_ID_LEN, DTT_HISTORY_OWNER_ONLY, DTT_FOREVER, &removal, &error)) \
    CALL(dtt_removal_kept, dtt_removal_kept(removal) == 0)                                                              \
    CALL(dtt_removal_is_pending, !dtt_removal_is_pending(removal))                                                      \
    CALL(dtt_removal_free, (dtt_removal_free(removal), 1))                                                              \
    CALL(dtt_topic_collect_history, !dtt_topic_collect_history(managed, room, DTT_ID_LEN, peer, 1, &removal, &error))   \
    CALL(dtt_removal_unanswered, dtt_removal_unanswered(removal, 0) != NULL)                                            \
    CALL(dtt_topic_subscribe_after, !dtt_topic_subscribe_after(by_name, 0, &logged, &error))                           \
    CALL(an_earlier_message, !dtt_topic_post(by_name, bytes("first"), 5, room, values, values + 1, &error))            \
    CALL(a_post_without_waiting, posted_without_waiting())                                                             \
    CALL(dtt_topic_post, !dtt_topic_post(by_name, bytes("hello"), 5, room, values, values + 1, &error))                \
    CALL(dtt_topic_confirm,                                                                                            \
         dtt_topic_confirm(by_name, room, DTT_ID_LEN, values[0], values[1], 8, 1, NULL) == DTT_TIMEOUT)                \
    CALL(dtt_topic_holders, !dtt_topic_holders(by_name, id, sizeof id, values[0], values[1], &holders, &error))        \
    CALL(dtt_topic_commit, !dtt_topic_commit(by_name, 0, &error))                                                      \
    CALL(dtt_topic_last_commit, dtt_topic_last_commit(by_name) == 0)                                                   \
    CALL(dtt_topic_flush, !dtt_topic_flush(by_name, &error))                                                           \
    CALL(dtt_topic_backup, backed_up())                                                                                \
    CALL(dtt_topic_send_file, sent_a_file())                                                                           \
    CALL(dtt_topic_unconfirmed, !dtt_topic_unconfirmed(by_name, 100, &uploads, &error))                                \
    CALL(dtt_uploads_count, (size = dtt_uploads_count(uploads)) > 0)                                                   \
    CALL(dtt_uploads_get, (upload = dtt_uploads_get(uploads, size - 1)) != NULL)                                       \
    CALL(dtt_upload_author, dtt_upload_author(upload) != NULL)                                                         \
    CALL(dtt_upload_session, dtt_upload_session(upload) > 0)                                                           \
    CALL(dtt_upload_number, dtt_upload_number(upload) > 0)                                                             \
    CALL(dtt_upload_note, dtt_upload_note(upload, &size) != NULL && size == 4)                                         \
    CALL(dtt_upload_size, dtt_upload_size(upload) == 5)                                                                \
    CALL(dtt_upload_published, dtt_upload_published(upload) == 5)                                                      \
    CALL(dtt_upload_stored, dtt_upload_stored(upload) == 0)                                                            \
    CALL(dtt_uploads_free, (dtt_uploads_free(uploads), 1))                                                             \
    CALL(a_piece, found_the_piece())                                                                                   \
    CALL(dtt_topic_save_piece, mkdtemp(folder) && !dtt_topic_save_piece(by_name, piece, folder, &file, &error))        \
    CALL(dtt_file_note, dtt_file_note(file, &size) != NULL && size == 4)                                               \
    CALL(dtt_file_size, dtt_file_size(file) == 5)                                                                      \
    CALL(dtt_file_saved, dtt_file_saved(file) == 5)                                                                    \
    CALL(dtt_file_path, dtt_file_path(file) != NULL)                                                                   \
    CALL(dtt_file_free, (dtt_file_free(file), 1))                                                                      \
    CALL(dtt_topic_save_piece_of, saved_again())                                                                       \
    CALL(no_files, removed_the_folder())                                                                               \
    CALL(dtt_topic_cursor_before, !dtt_topic_cursor_before(by_name, 1, values, &error))                                \
    CALL(dtt_topic_stored_after, !dtt_topic_stored_after(by_name, 0, &stored, &error))                                 \
    CALL(dtt_topic_stored_before, !dtt_topic_stored_before(by_name, DTT_LAST_PAGE, 1, &page, &error))                  \
    CALL(dtt_events_free_of_a_log, (dtt_events_free(stored), dtt_events_free(page), 1))                                \
    CALL(dtt_schedule_new, !dtt_schedule_new(&schedule, &error))                                                       \
    CALL(dtt_schedule_change, !dtt_schedule_change(schedule, 1, bytes("s"), 1, values, &error))                        \
    CALL(dtt_join_options_set_schedule, !dtt_join_options_set_schedule(options, schedule, &error))                     \
    CALL(dtt_schedule_free, (dtt_schedule_free(schedule), dtt_members_free(holders), dtt_events_free(logged), 1))      \
    CALL(dtt_join_options_set_access_dir, !dtt_join_options_set_access_dir(options, "lists", &error))                   \
    CALL(dtt_join_options_set_access_source, !dtt_join_options_set_access_source(options, peer, sizeof peer, &error))   \
    CALL(other_options, (dtt_join_options_free(options), !dtt_join_options_new(&options, &error)))                     \
    CALL(dtt_join_options_set_timeout_ms, !dtt_join_options_set_timeout_ms(options, 1, &error))                        \
    CALL(dtt_node_join_id, dtt_node_join_id(node, id, sizeof id, bytes("s"), 1, options, &by_id, &error) == DTT_TIMEOUT) \
    CALL(dtt_join_options_free, (dtt_join_options_free(options), 1))                                                   \
    CALL(dtt_events_set_callback, subscribed() && !dtt_events_set_callback(called, on_event, NULL, NULL, &error))      \
    CALL(dtt_events_fail_callback, dtt_events_fail_callback("none runs", &error) == DTT_INVALID_ARGUMENT)              \
    CALL(dtt_log_failure, !dtt_log_failure("a failure for the test", &error))                                          \
    CALL(dtt_events_is_named_reader, !dtt_events_is_named_reader(events))                                              \
    CALL(dtt_events_close, closed(dtt_events_close(called, &error)))                                                   \
    CALL(dtt_events_free, (dtt_events_free(called), dtt_events_free(events), 1))                                       \
    CALL(dtt_topic_delete_log, !dtt_topic_delete_log(by_name, &error))                                                 \
    CALL(dtt_topic_destroy, destroyed_unacknowledged())                                                                \
    CALL(dtt_topic_end_close_wait, !dtt_topic_end_close_wait(topic, &error))                                           \
    CALL(dtt_node_end_close_wait, !dtt_node_end_close_wait(node, &error))                                              \
    CALL(dtt_topic_close, closed(dtt_topic_close(topic, &error)))                                                      \
    CALL(dtt_topic_close_async, closed(dtt_topic_close_async(topic, &error)))                                           \
    CALL(dtt_topic_free, (dtt_topic_free(topic), dtt_topic_free(by_name), 1))                                          \
    CALL(dtt_node_close, closed(dtt_node_close(node, &error)))                                                         \
    CALL(dtt_node_close_async, closed(dtt_node_close_async(node, &error)))                                              \
    CALL(dtt_node_is_closed, dtt_node_is_closed(node))                                                                 \
    CALL(dtt_node_free, (dtt_node_free(node), 1))                                                                      \
    CALL(dtt_topic_free_of_an_open_node, (dtt_topic_free(far), dtt_node_free(other), 1))                               \
    CALL(dtt_testnet_free, (dtt_testnet_free(testnet), 1))

/* Closing may take longer than its limit on a busy machine. */
static int closed(dtt_status_t status) { return status == DTT_OK || status == DTT_TIMEOUT; }

static int without_waiting(void) {
    static dtt_node_t *begun;
    dtt_call_enter(call, &error);
    dtt_status_t status = dtt_node_spawn(config, &begun, &error);
    return dtt_call_enter(NULL, &error) == DTT_OK && (status == DTT_EMPTY || status == DTT_OK);
}

static int posted_without_waiting(void) {
    static dtt_call_t *posting;
    dtt_status_t status = DTT_EMPTY;
    if (dtt_call_new(&posting, &error) != DTT_OK || dtt_call_enter(posting, &error) != DTT_OK) return 0;
    while (status == DTT_EMPTY) status = dtt_topic_post(by_name, bytes("early"), 5, room, values, values + 1, &error);
    dtt_call_free(posting);
    return status == DTT_OK;
}

static int subscribed(void) { return dtt_topic_subscribe(topic, &called, &error) == DTT_OK; }

static int backed_up(void) {
    static char path[] = "/tmp/dtt-small-stack-backup-XXXXXX";
    close(mkstemp(path));
    return dtt_topic_backup(by_name, path, &error) == DTT_OK && unlink(path) == 0;
}

static int sent_a_file(void) {
    static char path[] = "/tmp/dtt-small-stack-file-XXXXXX";
    const int descriptor = mkstemp(path);
    if (write(descriptor, "video", 5) != 5 || close(descriptor) != 0) return 0;
    return dtt_topic_send_file(by_name, path, bytes("note"), 4, DTT_FOREVER, &error) == DTT_OK && unlink(path) == 0;
}

static int found_the_piece(void) {
    dtt_events_t *last = NULL;
    if (dtt_topic_stored_before(by_name, DTT_LAST_PAGE, 1, &last, &error) != DTT_OK) return 0;
    const dtt_status_t status = dtt_events_recv(last, DTT_FOREVER, &piece, &error);
    dtt_events_free(last);
    return status == DTT_OK;
}

static int saved_again(void) {
    const uint8_t *content = dtt_event_data(piece, &size);
    return !dtt_topic_save_piece_of(by_name, dtt_event_author(piece), DTT_ID_LEN, true, content, size, folder, &file, &error);
}

static int removed_the_folder(void) {
    static char partial[sizeof folder + sizeof "/.dtt-partial"];
    strcat(strcpy(partial, folder), "/.dtt-partial");
    const int is_removed = unlink(dtt_file_path(file)) == 0 && rmdir(partial) == 0 && rmdir(folder) == 0;
    dtt_file_free(file);
    dtt_event_free(piece);
    return is_removed;
}

static const dtt_config_t *topic_config(void) {
    static dtt_config_t *of_topic;
    static char path[] = "/tmp/dtt-small-stack-XXXXXX";
    /* An empty file becomes a log. Nobody needs its name once it is open. */
    if (of_topic == NULL) close(mkstemp(path));
    if (dtt_config_new(&of_topic, &error) != DTT_OK || dtt_config_set(of_topic, "log.reader", "reader", &error) != DTT_OK) return NULL;
    return dtt_config_set(of_topic, "log.path", path, &error) == DTT_OK ? of_topic : NULL;
}

typedef struct {
    const char *name;
    void *(*call)(void *);
} call_t;

#define DEFINE(name, call) static void *call_##name(void *u) { (void)u; return (call) ? large : NULL; }
EACH(DEFINE)
static void *nothing(void *u) { return u; }
#define LIST(name, call) {#name, call_##name},
static const call_t CALLS[] = {EACH(LIST)};

/* The bytes of a fresh stack that a thread wrote to. */
static size_t used_by(const call_t *call, uint8_t *stack) {
    pthread_attr_t attributes;
    pthread_t thread;
    void *worked = NULL;
    memset(stack, PAINT, STACK);
    CHECK(pthread_attr_init(&attributes) == 0 && pthread_attr_setstack(&attributes, stack, STACK) == 0);
    CHECK(pthread_create(&thread, &attributes, call->call, large) == 0 && pthread_join(thread, &worked) == 0);
    pthread_attr_destroy(&attributes);
    if (worked == NULL) FAIL("%s: %s", call->name, dtt_error_message(error));
    size_t left = 0;
    while (left < STACK && stack[left] == PAINT) left++;
    return STACK - left;
}

int main(int count, char **arguments) {
    CHECK(count == 2);
    const size_t most = (size_t)atoi(arguments[1]) << 10;
    uint8_t *stack = mmap(NULL, STACK, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(stack != MAP_FAILED);
    /* The thread itself, with the thread-locals of all libraries, stands on the stack. */
    const size_t own = used_by(&(call_t){"nothing", nothing}, stack);
    const char *greatest = NULL;
    size_t need = 0, too_many = 0;
    for (size_t i = 0; i < sizeof CALLS / sizeof *CALLS; i++) {
        size_t used = used_by(&CALLS[i], stack) - own;
        if (used > most) printf("%s needs %zu KiB of the caller's stack\n", CALLS[i].name, (used + 1023) >> 10), too_many++;
        if (used > need) need = used, greatest = CALLS[i].name;
    }
    printf("at most %zu KiB of the caller's stack are needed, by %s; %zu are allowed\n", (need + 1023) >> 10, greatest, most >> 10);
    return too_many > 0;
}
