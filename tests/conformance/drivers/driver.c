// The driver for C: see ../README.md. Each command blocks a thread. It needs only POSIX, so that `make test` runs on any Unix.

#include <dtt.h>

#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// A line of the input. It lasts as long as the process, since a call's callback may still run after the call is freed.
typedef struct {
    const char *id, *verb;
    char **words;
    size_t count;
    // What follows "ok".
    FILE *value;
    dtt_error_t *error;
    bool has_woken, is_canceled;
} command_t;

// A call of a handler, which waits for the command that says what to do.
typedef struct {
    _Atomic(command_t *) verdict;
} asked_t;

typedef enum { NODE, TOPIC, QUEUE, COMMAND, ASKED } kind_t;

typedef struct entry {
    struct entry *next;
    kind_t kind;
    const char *name;
    void *value;
} entry_t;

// The status of a command that was canceled. The library has none that is negative.
enum { CANCELED = -1 };

// Guards the entries, the number of running commands, and each command's flags.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static entry_t *entries;
static size_t running;
static dtt_testnet_t *testnet;

// Calls a function of the library, and returns its status if it fails.
#define TRY(function, ...)                                                                                              \
    do {                                                                                                                \
        const dtt_status_t status_ = function(__VA_ARGS__, &command->error);                                            \
        if (status_ != DTT_OK) return status_;                                                                          \
    } while (0)

static _Noreturn void fail(const char *what, const char *name) {
    fprintf(stderr, "driver: %s %s\n", what, name);
    _exit(2);
}

static void *allocate(size_t size) {
    void *memory = calloc(1, size + 1);
    if (!memory) fail("no memory", "is left");
    return memory;
}

static void put(kind_t kind, const char *name, void *value) {
    entry_t *entry = allocate(sizeof *entry);
    pthread_mutex_lock(&lock);
    *entry = (entry_t){entries, kind, strdup(name), value};
    entries = entry;
    pthread_mutex_unlock(&lock);
}

static void *get(kind_t kind, const char *name) {
    pthread_mutex_lock(&lock);
    const entry_t *entry = entries;
    while (entry && (entry->kind != kind || strcmp(entry->name, name) != 0)) entry = entry->next;
    pthread_mutex_unlock(&lock);
    if (!entry) fail("nothing is named", name);
    return entry->value;
}

static void write_hex(FILE *to, const uint8_t *data, size_t length) {
    for (size_t at = 0; at < length; at++) fprintf(to, "%02x", data[at]);
}

typedef struct {
    const uint8_t *data;
    size_t length;
} bytes_t;

// Decodes a hexadecimal word in place.
static bytes_t decode(char *word) {
    const size_t length = strlen(word) / 2;
    for (size_t at = 0; at < length; at++) word[at] = (char)strtol((char[]){word[2 * at], word[2 * at + 1], 0}, NULL, 16);
    return (bytes_t){(const uint8_t *)word, length};
}

static uint64_t number(const char *word) { return strtoull(word, NULL, 10); }

static const char *flag(bool value) { return value ? "true" : "false"; }

// A line of the output may be written in parts between these two.
static void begin_line(void) { flockfile(stdout); }
static void end_line(void) {
    putchar('\n');
    fflush(stdout);
    funlockfile(stdout);
}

__attribute__((format(printf, 1, 2))) static void say(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    begin_line();
    vprintf(format, arguments);
    end_line();
    va_end(arguments);
}

static void tell_member(const command_t *command, const char *change, const dtt_member_t *member) {
    size_t length = 0;
    const uint8_t *status = dtt_member_status(member, &length);
    const char *nick = dtt_member_nick(member);
    begin_line();
    printf("%s item %s ", command->id, change);
    write_hex(stdout, dtt_member_id(member), DTT_ID_LEN);
    printf(" %s %.*s %" PRIu64, nick ? nick : "", (int)length, length ? (const char *)status : "", dtt_member_since_ms(member));
    end_line();
}

static void tell_state(const command_t *command, const dtt_event_t *event) {
    const dtt_event_kind_t kind = dtt_event_kind(event);
    if (kind == DTT_EVENT_NEIGHBOR_UP || kind == DTT_EVENT_NEIGHBOR_DOWN) {
        begin_line();
        printf("%s item %s ", command->id, kind == DTT_EVENT_NEIGHBOR_UP ? "up" : "down");
        write_hex(stdout, dtt_event_peer(event), DTT_ID_LEN);
        end_line();
    }
    if (kind == DTT_EVENT_STATE_CHANGED) say("%s item state %s", command->id, flag(dtt_event_state(event) == DTT_STATE_JOINED));
    if (kind == DTT_EVENT_HISTORY_END) say("%s item history_end", command->id);
    if (kind == DTT_EVENT_KEY_IN_USE) say("%s item key_in_use", command->id);
}

// Reads until the queue ends. Without `waits`, it also stops when the queue is empty.
static dtt_status_t observe(command_t *command, dtt_events_t *queue, bool waits) {
    for (;;) {
        dtt_event_t *event = NULL;
        const dtt_status_t status =
            waits ? dtt_events_recv(queue, DTT_FOREVER, &event, &command->error) : dtt_events_try_recv(queue, &event, &command->error);
        if (status != DTT_OK) return status == (waits ? DTT_CLOSED : DTT_EMPTY) ? DTT_OK : status;
        tell_state(command, event);
        dtt_event_free(event);
    }
}

static void tell_event(const command_t *command, const dtt_event_t *event) {
    size_t length = 0;
    const uint8_t *data = dtt_event_data(event, &length);
    switch (dtt_event_kind(event)) {
    case DTT_EVENT_RECEIVED:
        begin_line();
        printf("%s item message ", command->id);
        write_hex(stdout, dtt_event_author(event), DTT_ID_LEN);
        printf(" %" PRIu64 " %" PRIu64 " ", dtt_event_number(event), dtt_event_cursor(event));
        write_hex(stdout, data, length);
        printf(" %" PRIu64 " %" PRIu64 " ", dtt_event_session(event), dtt_event_sent_at_ms(event));
        write_hex(stdout, dtt_event_peer(event), DTT_ID_LEN);
        printf(" %s %s %s", flag(dtt_event_is_signed(event)), flag(dtt_event_is_replayed(event)), flag(dtt_event_is_late(event)));
        printf(" %s %s", flag(dtt_event_is_direct(event)), flag(dtt_event_is_neighbors_only(event)));
        end_line();
        break;
    case DTT_EVENT_LAGGED: say("%s item lagged %" PRIu64, command->id, dtt_event_missed(event)); break;
    case DTT_EVENT_MISSED:
        begin_line();
        printf("%s item missed %" PRIu64 " ", command->id, dtt_event_missed(event));
        write_hex(stdout, dtt_event_author(event), DTT_ID_LEN);
        printf(" %" PRIu64 " %" PRIu64, dtt_event_number(event), dtt_event_session(event));
        end_line();
        break;
    case DTT_EVENT_MEMBER_JOINED: tell_member(command, "joined", dtt_event_member(event)); break;
    case DTT_EVENT_MEMBER_CHANGED: tell_member(command, "changed", dtt_event_member(event)); break;
    case DTT_EVENT_MEMBER_LEFT: tell_member(command, "left", dtt_event_member(event)); break;
    default: break;
    }
}

static void raise_flag(bool *flag) {
    pthread_mutex_lock(&lock);
    *flag = true;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

static void wake(void *command) { raise_flag(&((command_t *)command)->has_woken); }

// Whether the command was canceled. With `waits`, it first waits for that, or until its call can go on.
static bool is_canceled(command_t *command, bool waits) {
    pthread_mutex_lock(&lock);
    while (waits && !command->has_woken && !command->is_canceled) pthread_cond_wait(&changed, &lock);
    command->has_woken = false;
    const bool result = command->is_canceled;
    pthread_mutex_unlock(&lock);
    return result;
}

static void forget_error(command_t *command) {
    dtt_error_free(command->error);
    command->error = NULL;
}

// Reads so many messages, or until the queue ends. A wait for events is ended by its timeout.
static dtt_status_t read_events(command_t *command, dtt_events_t *queue, uint64_t messages) {
    while (messages > 0) {
        if (is_canceled(command, false)) return CANCELED;
        dtt_event_t *event = NULL;
        forget_error(command);
        const dtt_status_t status = dtt_events_recv(queue, 10, &event, &command->error);
        if (status == DTT_TIMEOUT) continue;
        if (status != DTT_OK) return status == DTT_CLOSED ? DTT_OK : status;
        tell_event(command, event);
        if (dtt_event_kind(event) == DTT_EVENT_RECEIVED) messages--;
        dtt_event_free(event);
    }
    return DTT_OK;
}

static dtt_status_t read_to_end(command_t *command, dtt_events_t *queue) {
    const dtt_status_t status = read_events(command, queue, UINT64_MAX);
    dtt_events_free(queue);
    return status;
}

typedef struct {
    command_t *command;
    dtt_topic_t *topic;
    bytes_t failing;
} consumer_t;

// The handler of `consume`. Returns false if it fails.
static bool handle_event(const consumer_t *consumer, const dtt_event_t *event) {
    if (dtt_event_kind(event) != DTT_EVENT_RECEIVED) return true;
    size_t length = 0;
    const uint8_t *data = dtt_event_data(event, &length);
    const bool fails = length == consumer->failing.length && memcmp(data, consumer->failing.data, length) == 0;
    const uint64_t cursor = dtt_event_cursor(event);
    if (!fails && cursor != 0 && dtt_topic_commit(consumer->topic, cursor, NULL) != DTT_OK) return false;
    tell_event(consumer->command, event);
    return !fails;
}

static void on_event(void *consumer, const dtt_event_t *event) {
    if (!handle_event(consumer, event)) dtt_events_fail_callback("the scenario has asked for that", NULL);
}

static void on_last_event(void *consumer) { wake(((consumer_t *)consumer)->command); }

static dtt_status_t consume(command_t *command, dtt_topic_t *topic) {
    consumer_t consumer = {command, topic, decode(command->words[2])};
    dtt_events_t *queue = NULL;
    TRY(dtt_topic_subscribe, topic, &queue);
    if (strcmp(command->words[1], "callback") == 0) {
        TRY(dtt_events_set_callback, queue, on_event, &consumer, on_last_event);
        is_canceled(command, true);
    } else {
        dtt_event_t *event = NULL;
        for (bool goes_on = true; goes_on && dtt_events_recv(queue, DTT_FOREVER, &event, NULL) == DTT_OK;) {
            goes_on = handle_event(&consumer, event);
            dtt_event_free(event);
        }
    }
    dtt_events_free(queue);
    return DTT_OK;
}

// `kind` is the word "plain" or "cancelable".
static void handle(void *kind, dtt_request_t *request) {
    static atomic_uint calls;
    char call[16];
    snprintf(call, sizeof call, "%u", ++calls);
    asked_t *asked = allocate(sizeof *asked);
    put(ASKED, call, asked);
    size_t length = 0;
    const uint8_t *data = dtt_request_data(request, &length);
    begin_line();
    printf("0 asked %s ", call);
    write_hex(stdout, dtt_request_author(request), DTT_ID_LEN);
    putchar(' ');
    write_hex(stdout, data, length);
    end_line();

    const bool is_cancelable = strcmp(kind, "cancelable") == 0;
    while (!asked->verdict && (!is_cancelable || dtt_request_is_open(request))) usleep(20000);
    const command_t *verdict = asked->verdict;
    say("0 %s %s", verdict ? "resumed" : "canceled", call);
    dtt_error_t *error = NULL;
    if (verdict && strcmp(verdict->verb, "answer") == 0) {
        const bytes_t content = decode(verdict->words[1]);
        if (dtt_request_answer(request, content.data, content.length, &error) != DTT_OK) {
            dtt_request_refuse(request, dtt_error_message(error), NULL);
        }
    } else if (verdict && strcmp(verdict->verb, "busy") == 0) {
        dtt_request_refuse_as_busy(request, NULL);
    } else if (verdict && strcmp(verdict->verb, "fail") == 0) {
        dtt_log_failure(verdict->words[1], NULL);
    } else if (verdict) {
        dtt_request_refuse(request, verdict->words[1], NULL);
    }
    dtt_error_free(error);
    dtt_request_free(request);
}

// Writes a response as the command's value, and frees it.
static void write_answer(command_t *command, dtt_answer_t *answer, bool names_member) {
    if (names_member) {
        write_hex(command->value, dtt_answer_member(answer), DTT_ID_LEN);
        fputc(',', command->value);
    }
    size_t length = 0;
    const uint8_t *data = dtt_answer_data(answer, &length);
    write_hex(command->value, data, length);
    dtt_answer_free(answer);
}

// Sends a request through a dtt_call_t, which ends it when it is freed. Without a member, any member gets it.
static dtt_status_t request(command_t *command, dtt_topic_t *topic, const uint8_t *member, bytes_t content, uint64_t timeout) {
    dtt_call_t *call = NULL;
    TRY(dtt_call_new, &call);
    TRY(dtt_call_set_callback, call, wake, command, NULL);
    TRY(dtt_call_enter, call);
    dtt_answer_t *answer = NULL;
    dtt_status_t status;
    do {
        forget_error(command);
        status = member ? dtt_topic_request(topic, member, DTT_ID_LEN, content.data, content.length, timeout, &answer, &command->error)
                        : dtt_topic_request_any(topic, content.data, content.length, timeout, &answer, &command->error);
        if (status == DTT_EMPTY && is_canceled(command, true)) status = CANCELED;
    } while (status == DTT_EMPTY);
    dtt_call_enter(NULL, NULL);
    dtt_call_free(call);
    if (status != DTT_OK) return status;
    write_answer(command, answer, !member);
    return DTT_OK;
}

static dtt_status_t start_node(command_t *command, dtt_config_t *config, bool has_key) {
    uint8_t key[DTT_KEY_LEN], id[DTT_ID_LEN];
    dtt_node_t *node = NULL;
    if (has_key) TRY(dtt_config_use_testnet, config, dtt_testnet_bootstrap(testnet));
    TRY(dtt_config_set_all, config, command->words[1]);
    if (has_key) {
        if (*command->words[2]) memcpy(key, decode(command->words[2]).data, sizeof key);
        else TRY(dtt_secret_key_generate, key);
        TRY(dtt_config_set_secret_key, config, key, sizeof key);
    }
    TRY(dtt_node_spawn, config, &node);
    put(NODE, command->words[0], node);
    TRY(dtt_node_id, node, id);
    write_hex(command->value, id, sizeof id);
    return DTT_OK;
}

// The options of `join_with`. They keep what they need of the config and the schedule.
static dtt_status_t set_join_options(command_t *command, dtt_join_options_t *options) {
    char **words = command->words;
    dtt_config_t *config = NULL;
    TRY(dtt_config_new, &config);
    TRY(dtt_config_set, config, "delivery.max_payload", words[3]);
    TRY(dtt_join_options_set_config, options, config);
    dtt_config_free(config);
    if (*words[4]) TRY(dtt_join_options_set_timeout_ms, options, number(words[4]));
    dtt_schedule_t *schedule = NULL;
    uint64_t begins = 0;
    TRY(dtt_schedule_new, &schedule);
    TRY(dtt_schedule_change, schedule, number(words[5]), (const uint8_t *)words[6], strlen(words[6]), &begins);
    TRY(dtt_join_options_set_schedule, options, schedule);
    dtt_schedule_free(schedule);
    fprintf(command->value, "%" PRIu64, begins);
    return DTT_OK;
}

static dtt_status_t join(command_t *command, dtt_join_options_t *options) {
    char **words = command->words;
    dtt_topic_t *topic = NULL;
    if (strcmp(command->verb, "join_with") == 0) {
        const dtt_status_t status = set_join_options(command, options);
        if (status != DTT_OK) return status;
    } else if (strcmp(command->verb, "join_access") == 0) {
        if (*words[3]) TRY(dtt_join_options_set_access_dir, options, words[3]);
        if (*words[4]) TRY(dtt_join_options_set_access_source, options, decode(words[4]).data, DTT_ID_LEN);
    } else {
        if (*words[3]) TRY(dtt_join_options_set_nick, options, words[3]);
        if (*words[4]) TRY(dtt_join_options_set_status, options, (const uint8_t *)words[4], strlen(words[4]));
        if (*words[5]) TRY(dtt_join_options_set_on_request, options, handle, words[5], NULL);
    }
    TRY(dtt_node_join_ticket, get(NODE, words[1]), words[2], options, &topic);
    put(TOPIC, words[0], topic);
    return DTT_OK;
}

static dtt_status_t list_access(command_t *command, dtt_topic_t *topic) {
    enum { MOST = 64 };
    uint8_t ids[MOST][DTT_ID_LEN], roles[MOST];
    size_t count = 0;
    uint64_t version = 0;
    int has_conflict = 0;
    if (*command->words[1]) TRY(dtt_topic_wait_access, topic, number(command->words[1]), DTT_FOREVER);
    TRY(dtt_topic_access, topic, (uint8_t *)ids, roles, MOST, &count, &version, &has_conflict);
    if (count > MOST) fail("too many keys in", command->words[0]);
    fprintf(command->value, "%" PRIu64 ",", version);
    write_hex(command->value, ids[0], DTT_ID_LEN);
    fprintf(command->value, ",%s", flag(has_conflict));
    for (size_t at = 0; at < count; at++) {
        fputc(',', command->value);
        write_hex(command->value, ids[at], DTT_ID_LEN);
        if (roles[at] != DTT_ROLE_REMOVED) fprintf(command->value, "=%d", roles[at]);
    }
    return DTT_OK;
}

static void tell_value(const command_t *command, const dtt_value_t *value) {
    size_t length = 0;
    const uint8_t *data = dtt_value_data(value, &length);
    begin_line();
    printf("%s item ", command->id);
    write_hex(stdout, (const uint8_t *)dtt_value_key(value), strlen(dtt_value_key(value)));
    fputs(dtt_value_is_deleted(value) ? " deleted" : " ", stdout);
    write_hex(stdout, data, length);
    putchar(' ');
    write_hex(stdout, dtt_value_author(value), DTT_ID_LEN);
    printf(" %" PRIu64 " %s", dtt_value_sent_at_ms(value), flag(dtt_value_is_replayed(value)));
    end_line();
}

static bool is(const command_t *command, const char *verb) { return strcmp(command->verb, verb) == 0; }

// The commands whose second word is a key or a filter.
static dtt_status_t execute_on_values(command_t *command, dtt_topic_t *topic) {
    char **words = command->words, *key = words[1];
    const size_t length = decode(key).length;
    key[length] = '\0';
    dtt_value_t *value = NULL;
    if (strlen(key) < length) {
        fputs("impossible", command->value);
    } else if (is(command, "set") || is(command, "delete")) {
        const int32_t stores = *words[2] ? atoi(words[2]) : DTT_NO_STORES;
        if (is(command, "delete")) TRY(dtt_topic_delete, topic, key, stores, number(words[3]));
        for (size_t at = 4; at < command->count; at++) {
            const bytes_t content = decode(words[at]);
            TRY(dtt_topic_set, topic, key, content.data, content.length, stores, number(words[3]));
        }
    } else if (is(command, "get")) {
        TRY(dtt_topic_get, topic, key, &value);
        if (value) tell_value(command, value);
        dtt_value_free(value);
    } else if (is(command, "values")) {
        dtt_values_t *values = NULL;
        if (*words[2]) TRY(dtt_topic_values, topic, key, number(words[2]), &values);
        else TRY(dtt_topic_local_values, topic, key, &values);
        for (size_t at = 0; at < dtt_values_count(values); at++) tell_value(command, dtt_values_get(values, at));
        dtt_values_free(values);
    } else {
        dtt_watch_t *watch = NULL;
        TRY(dtt_topic_watch, topic, key, &watch);
        if (is(command, "first")) {
            TRY(dtt_watch_next, watch, 0, &value);
            tell_value(command, value);
            dtt_value_free(value);
            TRY(dtt_watch_close, watch);
        }
        // The short limit shows that a timeout loses no value.
        for (dtt_status_t status; (status = dtt_watch_next(watch, 10, &value, NULL)) == DTT_OK || status == DTT_TIMEOUT;) {
            if (status == DTT_TIMEOUT) continue;
            tell_value(command, value);
            dtt_value_free(value);
        }
        dtt_watch_free(watch);
    }
    return DTT_OK;
}

static dtt_status_t list_names(command_t *command, dtt_topic_t *topic) {
    dtt_names_t *names = NULL;
    TRY(dtt_topic_names, topic, &names);
    for (size_t at = 0; at < dtt_names_count(names); at++) {
        begin_line();
        printf("%s item ", command->id);
        write_hex(stdout, dtt_names_id(names, at), DTT_ID_LEN);
        printf(" %s", dtt_names_name(names, at));
        end_line();
    }
    dtt_names_free(names);
    return DTT_OK;
}

static dtt_status_t list_invitations(command_t *command, dtt_topic_t *topic) {
    dtt_invitations_t *invitations = NULL;
    TRY(dtt_topic_invitations, topic, &invitations);
    for (size_t at = 0; at < dtt_invitations_count(invitations); at++) {
        const dtt_invitation_t *it = dtt_invitations_get(invitations, at);
        begin_line();
        printf("%s item %s %d %s ", command->id, dtt_invitation_handle(it), (int)dtt_invitation_role(it), dtt_invitation_name(it));
        write_hex(stdout, dtt_invitation_issuer(it), DTT_ID_LEN);
        printf(" %" PRIu64, dtt_invitation_expires_in_ms(it));
        end_line();
    }
    dtt_invitations_free(invitations);
    return DTT_OK;
}

// The commands `remove_with` and `collect`.
static dtt_status_t report_removal(command_t *command, dtt_topic_t *topic) {
    char **words = command->words;
    uint8_t key[DTT_ID_LEN];
    dtt_removal_t *removal = NULL;
    TRY(dtt_id_from_hex, words[1], key);
    if (is(command, "collect")) {
        const bytes_t keepers = decode(words[2]);
        TRY(dtt_topic_collect_history, topic, key, sizeof key, keepers.data, keepers.length / DTT_ID_LEN, &removal);
    } else {
        TRY(dtt_topic_remove_with, topic, key, sizeof key, atoi(words[2]), number(words[3]), &removal);
    }
    fprintf(command->value, "%" PRIu64 ",%s", dtt_removal_kept(removal), flag(dtt_removal_is_pending(removal)));
    for (size_t at = 0; dtt_removal_unanswered(removal, at); at++) {
        fputc(',', command->value);
        write_hex(command->value, dtt_removal_unanswered(removal, at), DTT_ID_LEN);
    }
    dtt_removal_free(removal);
    return DTT_OK;
}

static dtt_status_t list_holders(command_t *command, dtt_topic_t *topic) {
    const bytes_t content = decode(command->words[1]);
    uint8_t author[DTT_ID_LEN];
    uint64_t session = 0, sent = 0;
    dtt_members_t *members = NULL;
    TRY(dtt_topic_post, topic, content.data, content.length, author, &session, &sent);
    TRY(dtt_topic_confirm, topic, author, sizeof author, session, sent, 0, DTT_FOREVER);
    TRY(dtt_topic_holders, topic, author, sizeof author, session, sent, &members);
    for (size_t at = 0; at < dtt_members_count(members); at++) tell_member(command, "joined", dtt_members_get(members, at));
    dtt_members_free(members);
    return DTT_OK;
}

static dtt_status_t list_unconfirmed(command_t *command, dtt_topic_t *topic) {
    dtt_uploads_t *uploads = NULL;
    TRY(dtt_topic_unconfirmed, topic, (size_t)number(command->words[1]), &uploads);
    for (size_t at = 0; at < dtt_uploads_count(uploads); at++) {
        const dtt_upload_t *it = dtt_uploads_get(uploads, at);
        size_t length = 0;
        const uint8_t *note = dtt_upload_note(it, &length);
        begin_line();
        printf("%s item ", command->id);
        write_hex(stdout, dtt_upload_author(it), DTT_ID_LEN);
        printf(" %" PRIu64 " %" PRIu64 " ", dtt_upload_session(it), dtt_upload_number(it));
        write_hex(stdout, note, length);
        printf(" %" PRIu64 " %" PRIu64 " %" PRIu64, dtt_upload_size(it), dtt_upload_published(it), dtt_upload_stored(it));
        end_line();
    }
    dtt_uploads_free(uploads);
    return DTT_OK;
}

static void tell_file(const command_t *command, const dtt_file_t *file) {
    size_t length = 0;
    const uint8_t *note = dtt_file_note(file, &length);
    const char *path = dtt_file_path(file);
    begin_line();
    printf("%s item piece ", command->id);
    write_hex(stdout, note, length);
    printf(" %" PRIu64 " %" PRIu64 " %s", dtt_file_size(file), dtt_file_saved(file), path ? path : "");
    end_line();
}

static dtt_status_t save_pieces(command_t *command, dtt_events_t *queue, dtt_topic_t *topic) {
    for (uint64_t left = number(command->words[3]); left > 0;) {
        dtt_event_t *event = NULL;
        dtt_file_t *file = NULL;
        TRY(dtt_events_recv, queue, DTT_FOREVER, &event);
        const bool is_message = dtt_event_kind(event) == DTT_EVENT_RECEIVED;
        const dtt_status_t status = dtt_topic_save_piece(topic, event, command->words[2], &file, &command->error);
        dtt_event_free(event);
        if (status != DTT_OK) return status;

        if (file) tell_file(command, file);
        else if (is_message) say("%s item none", command->id);
        dtt_file_free(file);
        left -= is_message;
    }
    return DTT_OK;
}

static dtt_status_t describe_topic(command_t *command, dtt_topic_t *topic) {
    enum { MOST = 32 };
    uint8_t id[DTT_ID_LEN], neighbors[MOST][DTT_ID_LEN];
    uint64_t stats[DTT_TOPIC_STATS], dht[DTT_NODE_STATS];
    size_t count = 0;
    TRY(dtt_topic_id, topic, id);
    TRY(dtt_topic_stats, topic, stats, DTT_TOPIC_STATS);
    TRY(dtt_topic_dht_health, topic, dht, DTT_NODE_STATS);
    TRY(dtt_topic_neighbors, topic, (uint8_t *)neighbors, MOST, &count);
    write_hex(command->value, id, sizeof id);
    fprintf(command->value, ",%" PRIu32 ",%zu", dtt_topic_protocol(topic), dtt_topic_max_message_size(topic));
    fprintf(command->value, ",%s", flag(dtt_topic_state(topic) == DTT_STATE_JOINED));
    fprintf(command->value, ",%" PRIu64 ",%" PRIu64, stats[DTT_STAT_SENT], dht[DTT_STAT_DHT_LOOKUPS]);
    for (size_t at = 0; at < count && at < MOST; at++) {
        fputc(',', command->value);
        write_hex(command->value, neighbors[at], DTT_ID_LEN);
    }
    return DTT_OK;
}

static dtt_status_t create_topic(command_t *command, dtt_node_t *node) {
    uint8_t id[DTT_ID_LEN];
    char *ticket = NULL;
    dtt_topic_t *topic = NULL;
    TRY(dtt_node_id, node, id);
    TRY(dtt_ticket_managed, id, sizeof id, &ticket);
    const dtt_status_t status = dtt_node_join_ticket(node, ticket, NULL, &topic, &command->error);
    dtt_string_free(ticket);
    if (status == DTT_OK) put(TOPIC, command->words[0], topic);
    return status;
}

// Only dtt_topic_join_peer takes addresses, which dtt_topic_join_peers then knows.
static dtt_status_t dial(command_t *command, dtt_topic_t *topic, dtt_node_t *peer) {
    uint8_t id[DTT_ID_LEN];
    char *addresses = NULL;
    TRY(dtt_node_id, peer, id);
    TRY(dtt_node_addresses, peer, &addresses);
    TRY(dtt_topic_join_peer, topic, id, sizeof id, addresses);
    dtt_string_free(addresses);
    return dtt_topic_join_peers(topic, id, 1, &command->error);
}

static dtt_status_t serve(command_t *command, dtt_topic_t *topic) {
    dtt_requests_t *requests = NULL;
    dtt_request_t *asked = NULL;
    size_t length = 0;
    TRY(dtt_topic_requests, topic, &requests);
    TRY(dtt_requests_next, requests, DTT_FOREVER, &asked);
    const uint8_t *data = dtt_request_data(asked, &length);
    TRY(dtt_request_answer, asked, data, length);
    dtt_request_free(asked);
    dtt_requests_free(requests);
    return DTT_OK;
}

static dtt_status_t change_mode(command_t *command, dtt_node_t *node, const char *change) {
    uint64_t stats[DTT_NODE_STATS];
    if (strcmp(change, "network") == 0) TRY(dtt_node_network_changed, node);
    if (strcmp(change, "pause") == 0) TRY(dtt_node_pause, node);
    if (strcmp(change, "suspend") == 0) TRY(dtt_node_suspend, node);
    if (strcmp(change, "resume") == 0) TRY(dtt_node_resume, node);
    TRY(dtt_node_stats, node, stats, DTT_NODE_STATS);
    fprintf(command->value, "%s,%s,%" PRIu64, flag(dtt_node_is_paused(node)), flag(dtt_node_is_suspended(node)), stats[DTT_STAT_NODE_TOPICS]);
    return DTT_OK;
}

// The commands whose first word names a topic. `text` becomes the value.
static dtt_status_t execute_on(command_t *command, dtt_topic_t *topic, char **text) {
    char **words = command->words;
    dtt_events_t *queue = NULL;
    if (is(command, "close")) {
        TRY(dtt_topic_close, topic);
    } else if (is(command, "joined")) {
        TRY(dtt_topic_wait_joined, topic, DTT_FOREVER);
    } else if (is(command, "ticket")) {
        TRY(dtt_topic_ticket, topic, true, text);
    } else if (is(command, "describe")) {
        TRY(dtt_topic_set_nick, topic, words[1]);
        TRY(dtt_topic_set_status, topic, (const uint8_t *)words[2], strlen(words[2]));
    } else if (is(command, "handle")) {
        TRY(dtt_topic_on_request, topic, handle, words[1], NULL);
    } else if (is(command, "members")) {
        dtt_members_t *members = NULL;
        TRY(dtt_topic_members, topic, &members);
        for (size_t at = 0; at < dtt_members_count(members); at++) tell_member(command, "joined", dtt_members_get(members, at));
        dtt_members_free(members);
    } else if (is(command, "watch")) {
        TRY(dtt_topic_member_changes, topic, &queue);
        return read_to_end(command, queue);
    } else if (is(command, "consume")) {
        return consume(command, topic);
    } else if (is(command, "page")) {
        TRY(dtt_topic_stored_before, topic, *words[1] ? number(words[1]) : DTT_LAST_PAGE, number(words[2]), &queue);
        return read_to_end(command, queue);
    } else if (is(command, "broadcast")) {
        for (size_t at = 1; at < command->count; at++) {
            const bytes_t content = decode(words[at]);
            TRY(dtt_topic_broadcast, topic, content.data, content.length);
        }
    } else if (is(command, "confirm")) {
        const bytes_t content = decode(words[1]);
        uint8_t author[DTT_ID_LEN];
        uint64_t session = 0, sent = 0;
        TRY(dtt_topic_post, topic, content.data, content.length, author, &session, &sent);
        TRY(dtt_topic_confirm, topic, author, sizeof author, session, sent, *words[2] ? (size_t)number(words[2]) : 1, number(words[3]));
    } else if (is(command, "request")) {
        return request(command, topic, decode(words[1]).data, decode(words[2]), number(words[3]));
    } else if (is(command, "any")) {
        return request(command, topic, NULL, decode(words[1]), number(words[2]));
    } else if (is(command, "invite")) {
        TRY(dtt_topic_invite, topic, atoi(words[1]), number(words[2]), text);
    } else if (is(command, "revoke")) {
        TRY(dtt_topic_cancel_invitation, topic, words[1]);
    } else if (is(command, "grant")) {
        uint8_t ids[2][DTT_ID_LEN];
        for (size_t at = 0; at < 2; at++) memcpy(ids[at], decode(words[2 + at]).data, DTT_ID_LEN);
        TRY(dtt_topic_grant, topic, (const uint8_t *)ids, 2, atoi(words[1]));
    } else if (is(command, "invite_named")) {
        TRY(dtt_topic_invite_named, topic, atoi(words[1]), number(words[2]), words[3], text);
    } else if (is(command, "grant_named")) {
        TRY(dtt_topic_grant_named, topic, decode(words[2]).data, 1, atoi(words[1]), words[3]);
    } else if (is(command, "names")) {
        return list_names(command, topic);
    } else if (is(command, "invitations")) {
        return list_invitations(command, topic);
    } else if (is(command, "revoke_handle")) {
        TRY(dtt_topic_cancel_invitation_by_handle, topic, words[1]);
    } else if (is(command, "remove_with") || is(command, "collect")) {
        return report_removal(command, topic);
    } else if (is(command, "any_with")) {
        const bytes_t content = decode(words[1]);
        const uint64_t wait = *words[4] ? number(words[4]) : DTT_WAIT_WITHIN_TIMEOUT;
        dtt_answer_t *answer = NULL;
        TRY(dtt_topic_request_any_with, topic, content.data, content.length, number(words[2]), words[3], wait, &answer);
        write_answer(command, answer, true);
    } else if (is(command, "to_neighbors")) {
        const bytes_t content = decode(words[1]);
        TRY(dtt_topic_broadcast_neighbors, topic, content.data, content.length);
    } else if (is(command, "holders")) {
        return list_holders(command, topic);
    } else if (is(command, "flush")) {
        TRY(dtt_topic_flush, topic);
    } else if (is(command, "delete_log")) {
        TRY(dtt_topic_delete_log, topic);
    } else if (is(command, "cursor")) {
        uint64_t cursor = 0;
        TRY(dtt_topic_cursor_before, topic, number(words[1]), &cursor);
        fprintf(command->value, "%" PRIu64, cursor);
    } else if (is(command, "about")) {
        return describe_topic(command, topic);
    } else if (is(command, "stolen")) {
        TRY(dtt_topic_remove_stolen, topic, decode(words[1]).data, DTT_ID_LEN);
    } else if (is(command, "dial")) {
        return dial(command, topic, get(NODE, words[1]));
    } else if (is(command, "serve")) {
        return serve(command, topic);
    } else if (is(command, "set") || is(command, "delete") || is(command, "get") || is(command, "values") || is(command, "follow") ||
               is(command, "first")) {
        return execute_on_values(command, topic);
    } else if (is(command, "commit")) {
        TRY(dtt_topic_commit, topic, number(words[1]));
    } else if (is(command, "unconfirmed")) {
        return list_unconfirmed(command, topic);
    } else if (is(command, "send_file")) {
        const bytes_t note = decode(words[2]);
        TRY(dtt_topic_send_file, topic, words[1], note.data, note.length, DTT_FOREVER);
    } else if (is(command, "backup")) {
        TRY(dtt_topic_backup, topic, words[1]);
    } else if (is(command, "remove")) {
        TRY(dtt_topic_remove, topic, decode(words[1]).data, DTT_ID_LEN);
    } else if (is(command, "access")) {
        return list_access(command, topic);
    } else {
        fail("unknown command", command->verb);
    }
    return DTT_OK;
}

static dtt_status_t execute(command_t *command, char **text) {
    char **words = command->words;
    dtt_status_t status = DTT_OK;
    if (is(command, "create")) {
        TRY(dtt_ticket_create, NULL, text);
    } else if (is(command, "inspect")) {
        bool is_managed = false, is_invitation = false;
        uint8_t owner[DTT_ID_LEN];
        char *name = NULL;
        TRY(dtt_ticket_owner, words[0], &is_managed, owner);
        TRY(dtt_ticket_is_invitation, words[0], &is_invitation);
        TRY(dtt_ticket_name, words[0], &name);
        fprintf(command->value, "%s,", name);
        write_hex(command->value, owner, is_managed ? sizeof owner : 0);
        fprintf(command->value, ",%s", flag(is_invitation));
        dtt_string_free(name);
    } else if (is(command, "managed")) {
        TRY(dtt_ticket_managed, decode(words[0]).data, DTT_ID_LEN, text);
    } else if (is(command, "node") || is(command, "keyed")) {
        dtt_config_t *config = NULL;
        if (is(command, "keyed")) TRY(dtt_config_new, &config);
        else TRY(dtt_testnet_config, testnet, &config);
        status = start_node(command, config, is(command, "keyed"));
        dtt_config_free(config);
    } else if (is(command, "stop")) {
        TRY(dtt_node_close, get(NODE, words[0]));
    } else if (is(command, "path")) {
        int kind = DTT_PATH_NONE;
        uint64_t round_trip = 0;
        TRY(dtt_node_path, get(NODE, words[0]), decode(words[1]).data, DTT_ID_LEN, &kind, &round_trip);
        if (kind == DTT_PATH_NONE) fputs("none", command->value);
        else fprintf(command->value, "%s,%" PRIu64, kind == DTT_PATH_RELAYED ? "true" : "false", round_trip / 1000);
    } else if (is(command, "mode")) {
        status = change_mode(command, get(NODE, words[0]), words[1]);
    } else if (is(command, "sync")) {
        status = dtt_node_sync(get(NODE, words[0]), number(words[1]), &command->error);
        fputs(flag(status == DTT_OK), command->value);
        if (status == DTT_TIMEOUT) status = DTT_OK;
    } else if (is(command, "sync_report")) {
        char *outcome = NULL;
        bool keeper_answered = false;
        TRY(dtt_node_sync_report, get(NODE, words[0]), number(words[1]), &outcome, &keeper_answered);
        fprintf(command->value, "%s,%s", outcome, flag(keeper_answered));
        dtt_string_free(outcome);
    } else if (is(command, "join_name")) {
        const uint8_t *name = (const uint8_t *)words[2], *secret = (const uint8_t *)words[3];
        dtt_topic_t *topic = NULL;
        TRY(dtt_node_join, get(NODE, words[1]), name, strlen(words[2]), secret, strlen(words[3]), NULL, &topic);
        put(TOPIC, words[0], topic);
    } else if (is(command, "join_id")) {
        dtt_topic_t *topic = NULL;
        TRY(dtt_node_join_id, get(NODE, words[1]), decode(words[2]).data, DTT_ID_LEN, (const uint8_t *)words[3], strlen(words[3]), NULL, &topic);
        put(TOPIC, words[0], topic);
    } else if (is(command, "create_topic")) {
        status = create_topic(command, get(NODE, words[1]));
    } else if (is(command, "derive")) {
        TRY(dtt_ticket_from_secret, (const uint8_t *)words[0], strlen(words[0]), (const uint8_t *)words[1], strlen(words[1]), text);
    } else if (is(command, "public")) {
        TRY(dtt_ticket_public_topic, (const uint8_t *)words[0], strlen(words[0]), text);
    } else if (is(command, "is_closed")) {
        fputs(flag(dtt_node_is_closed(get(NODE, words[0]))), command->value);
    } else if (is(command, "testnet")) {
        fputs("impossible", command->value);
    } else if (is(command, "observe") || is(command, "drain")) {
        status = observe(command, get(QUEUE, words[0]), is(command, "observe"));
    } else if (is(command, "unsubscribe")) {
        TRY(dtt_events_close, get(QUEUE, words[0]));
    } else if (is(command, "join") || is(command, "join_access") || is(command, "join_with")) {
        dtt_join_options_t *options = NULL;
        TRY(dtt_join_options_new, &options);
        status = join(command, options);
        dtt_join_options_free(options);
    } else if (is(command, "subscribe") || is(command, "stored")) {
        dtt_topic_t *topic = get(TOPIC, words[1]);
        dtt_events_t *queue = NULL;
        if (is(command, "stored")) TRY(dtt_topic_stored_after, topic, number(words[2]), &queue);
        else if (*words[2]) TRY(dtt_topic_subscribe_after, topic, number(words[2]), &queue);
        else TRY(dtt_topic_subscribe, topic, &queue);
        put(QUEUE, words[0], queue);
    } else if (is(command, "save")) {
        status = save_pieces(command, get(QUEUE, words[0]), get(TOPIC, words[1]));
    } else if (is(command, "read")) {
        status = read_events(command, get(QUEUE, words[0]), number(words[1]));
    } else if (is(command, "answer") || is(command, "refuse") || is(command, "fail") || is(command, "busy")) {
        ((asked_t *)get(ASKED, words[0]))->verdict = command;
    } else {
        status = execute_on(command, get(TOPIC, words[0]), text);
    }
    return status;
}

static void *run(void *given) {
    command_t *command = given;
    char *value = NULL, *text = NULL;
    size_t length = 0;
    command->value = open_memstream(&value, &length);
    const dtt_status_t status = execute(command, &text);
    fclose(command->value);
    if (status == DTT_OK) {
        say("%s ok %s", command->id, text ? text : value);
    } else if (status == CANCELED) {
        say("%s canceled", command->id);
    } else {
        const dtt_error_t *error = command->error;
        say("%s error %d %s %s %s %s", command->id, (int)status, flag(dtt_error_is_written(error)), flag(dtt_error_is_log_locked(error)),
            dtt_error_refusal(error), dtt_error_message(error));
    }
    free(value);
    dtt_string_free(text);
    forget_error(command);
    pthread_mutex_lock(&lock);
    running--;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
    return NULL;
}

static command_t *parse(char *line) {
    line[strcspn(line, "\n")] = '\0';
    size_t spaces = 0;
    for (const char *at = line; *at; at++) spaces += *at == ' ';
    command_t *command = allocate(sizeof *command);
    command->words = allocate(spaces * sizeof *command->words);
    command->id = strsep(&line, " ");
    command->verb = strsep(&line, " ");
    while (line) command->words[command->count++] = strsep(&line, " ");
    return command;
}

static atomic_int caught_signal;

static void on_signal(int number) { caught_signal = number; }

// Returns if main should return.
static void end_process(const command_t *command) {
    signal(SIGTERM, on_signal);
    say("%s ok", command->id);
    if (strcmp(command->words[0], "exit") == 0) exit(0);
    while (strcmp(command->words[0], "signal") == 0 && !caught_signal) usleep(1000);
}

int main(void) {
    if (dtt_testnet_new(2, &testnet, NULL) != DTT_OK) fail("no", "testnet");
    char *line = NULL;
    for (size_t capacity = 0; getline(&line, &capacity, stdin) > 0;) {
        command_t *command = parse(strdup(line));
        if (is(command, "cancel")) {
            raise_flag(&((command_t *)get(COMMAND, command->id))->is_canceled);
            continue;
        }
        if (is(command, "end")) {
            end_process(command);
            return 0;
        }
        put(COMMAND, command->id, command);
        pthread_mutex_lock(&lock);
        running++;
        pthread_mutex_unlock(&lock);
        pthread_t thread;
        if (pthread_create(&thread, NULL, run, command) != 0) fail("no thread for", command->id);
        pthread_detach(thread);
    }
    pthread_mutex_lock(&lock);
    while (running > 0) pthread_cond_wait(&changed, &lock);
    const entry_t *newest = entries;
    pthread_mutex_unlock(&lock);
    for (const entry_t *entry = newest; entry; entry = entry->next) {
        if (entry->kind == QUEUE) dtt_events_free(entry->value);
        if (entry->kind == TOPIC) dtt_topic_free(entry->value);
        if (entry->kind == NODE) dtt_node_free(entry->value);
    }
    dtt_testnet_free(testnet);
    return 0;
}
