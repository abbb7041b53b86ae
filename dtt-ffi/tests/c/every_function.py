#!/usr/bin/env python3
"""Writes a C program that calls every function of dtt.h with one argument wrong at a time, and all others valid: NULL, what is no
handle, another type's handle, and an unaligned pointer. The status has to be exactly the documented one, and the message has to
begin with the argument's name.

usage: every_function.py dtt.h > every_function.c
"""
import re
import sys

text = re.sub(r"/\*.*?\*/", "", open(sys.argv[1]).read(), flags=re.S)
found = re.findall(r"((?:^//[^\n]*\n)+)(\w[\w ]*?[ \*]+)(dtt_\w+)\(([^;]*?)\);", text, flags=re.S | re.M)
declared = re.findall(r"^\w[\w ]*?[ \*]+(dtt_\w+)\([^;]*?\);", re.sub(r"//.*", "", text), flags=re.S | re.M)
assert [name for _, _, name, _ in found] == declared, "a function has no comment"

HANDLES = ["config", "join_options", "node", "topic", "events", "event", "members", "member", "request", "answer", "schedule", "testnet", "call", "value", "values", "watch", "error",
           "requests", "request_handler", "names", "invitations", "invitation", "removal", "uploads", "upload", "file"]
# Arguments that may be NULL, as the header says of them.
OPTIONAL = {
    "dtt_call_enter": {"call"},
    "dtt_call_set_callback": {"userdata", "destructor"},
    "dtt_node_spawn": {"config"},
    "dtt_node_join": {"options"},
    "dtt_node_join_id": {"options"},
    "dtt_node_join_ticket": {"options"},
    "dtt_ticket_create": {"name"},
    "dtt_topic_slot": {"public_key", "salt", "target"},
    "dtt_topic_join_peer": {"addresses"},
    "dtt_topic_request_any_with": {"nick"},
    "dtt_log_set_callback": {"callback", "userdata", "destructor"},
    "dtt_events_set_callback": {"userdata", "destructor"},
    "dtt_join_options_set_rotation": {"userdata", "destructor"},
    "dtt_topic_serve": {"userdata", "destructor"},
    "dtt_topic_on_request": {"userdata", "destructor"},
    "dtt_join_options_set_on_request": {"userdata", "destructor"},
}
# What functions without a status answer when their handle is wrong.
ANSWERS = {
    "dtt_error_refusal": "strcmp({}, \"\") == 0",
    "dtt_error_message": "strcmp({}, \"\") == 0",
    "dtt_events_is_named_reader": "!{}",
    "dtt_event_kind": "{} == DTT_EVENT_NONE",
    "dtt_event_data": "{} == NULL && size == 0",
    "dtt_event_peer": "{} == NULL",
    "dtt_event_missed": "{} == 0",
    "dtt_event_state": "{} == DTT_STATE_CLOSED",
    "dtt_event_is_direct": "!{}",
    "dtt_event_author": "{} == NULL",
    "dtt_event_number": "{} == 0",
    "dtt_event_session": "{} == 0",
    "dtt_event_is_signed": "!{}",
    "dtt_event_sent_at_ms": "{} == 0",
    "dtt_event_is_replayed": "!{}",
    "dtt_event_is_late": "!{}",
    "dtt_event_member": "{} == NULL",
    "dtt_event_cursor": "{} == 0",
    "dtt_members_count": "{} == 0",
    "dtt_members_get": "{} == NULL",
    "dtt_member_id": "{} == NULL",
    "dtt_member_nick": "strcmp({}, \"\") == 0",
    "dtt_member_status": "{} == NULL && size == 0",
    "dtt_member_since_ms": "{} == 0",
    "dtt_values_count": "{} == 0",
    "dtt_values_get": "{} == NULL",
    "dtt_value_key": "strcmp({}, \"\") == 0",
    "dtt_value_data": "{} == NULL && size == 0",
    "dtt_value_is_deleted": "!{}",
    "dtt_value_author": "{} == NULL",
    "dtt_value_sent_at_ms": "{} == 0",
    "dtt_answer_data": "{} == NULL && size == 0",
    "dtt_answer_member": "{} == NULL",
    "dtt_request_author": "{} == NULL",
    "dtt_request_data": "{} == NULL && size == 0",
    "dtt_request_is_open": "!{}",
    "dtt_node_is_closed": "{}",
    "dtt_node_is_paused": "!{}",
    "dtt_node_is_suspended": "!{}",
    "dtt_testnet_bootstrap": "{} == NULL",
    "dtt_topic_state": "{} == DTT_STATE_CLOSED",
    "dtt_topic_last_commit": "{} == 0",
    "dtt_topic_max_message_size": "{} == 0",
    "dtt_topic_protocol": "{} == 0",
    "dtt_error_is_log_locked": "!{}",
    "dtt_error_is_written": "!{}",
    "dtt_event_is_neighbors_only": "!{}",
    "dtt_value_is_replayed": "!{}",
    "dtt_names_count": "{} == 0",
    "dtt_names_id": "{} == NULL",
    "dtt_names_name": "{} == NULL",
    "dtt_invitations_count": "{} == 0",
    "dtt_invitations_get": "{} == NULL",
    "dtt_invitation_handle": "strcmp({}, \"\") == 0",
    "dtt_invitation_role": "{} == DTT_ROLE_REMOVED",
    "dtt_invitation_name": "strcmp({}, \"\") == 0",
    "dtt_invitation_issuer": "{} == NULL",
    "dtt_invitation_expires_in_ms": "{} == 0",
    "dtt_removal_kept": "{} == 0",
    "dtt_removal_is_pending": "!{}",
    "dtt_removal_unanswered": "{} == NULL",
    "dtt_uploads_count": "{} == 0",
    "dtt_uploads_get": "{} == NULL",
    "dtt_upload_author": "{} == NULL",
    "dtt_upload_session": "{} == 0",
    "dtt_upload_number": "{} == 0",
    "dtt_upload_note": "{} == NULL && size == 0",
    "dtt_upload_size": "{} == 0",
    "dtt_upload_published": "{} == 0",
    "dtt_upload_stored": "{} == 0",
    "dtt_file_note": "{} == NULL && size == 0",
    "dtt_file_size": "{} == 0",
    "dtt_file_saved": "{} == 0",
    "dtt_file_path": "{} == NULL",
}


def valid(function, kind, name):
    """A valid argument of this type."""
    handle = re.fullmatch(r"(?:const )?dtt_(\w+)_t \*", kind)
    if handle and handle[1] in HANDLES:
        return handle[1]
    made = re.fullmatch(r"dtt_(\w+)_t \*\*", kind)
    if name == "error":
        return "&failed"
    if made:
        return f"&(dtt_{made[1]}_t *){{NULL}}"
    if name == "count" and kind == "size_t":
        return {"dtt_topic_stats": "DTT_TOPIC_STATS", "dtt_node_stats": "DTT_NODE_STATS", "dtt_topic_dht_health": "DTT_NODE_STATS"}.get(function, "1")
    if name == "ticket":
        return name
    if function.startswith("dtt_config_") and kind == "const char *":
        return {"key": '"event_capacity"', "value": '"1"', "text": '"event_capacity=1"'}.get(name, '"127.0.0.1:1"')
    if name.endswith("_len") or name in ("length", "capacity") and kind == "size_t":
        return "1" if name == "capacity" else "32"
    return {
        "const uint8_t *": "id", "uint8_t *": "room", "uint64_t *": "numbers", "size_t *": "&size", "int *": "&number", "bool *": "&(bool){false}",
        "dtt_request_callback_t": "on_request", "dtt_call_callback_t": "free",
        "char **": "&(char *){NULL}", "void **": "&(void *){NULL}", "char *": "NULL", "const char *": '"127.0.0.1:1"', "dtt_rotation_t": "rotate", "dtt_event_callback_t": "on_event",
        "dtt_log_callback_t": "NULL", "dtt_destructor_t": "NULL", "void *": "NULL", "bool": "true", "size_t": "2", "uint64_t": "1",
        "uint16_t": "1", "int32_t": "0",
    }[kind]  # fmt: skip


checks, tested = [], set()
for comment, result, function, parameters in found:
    kinds = [re.fullmatch(r"(.*?)(\w+)", " ".join(p.split())).groups() for p in parameters.split(",")]
    kinds = [(kind.strip(), name) for kind, name in kinds]
    if parameters.strip() == "void":
        continue
    arguments = [valid(function, kind, name) for kind, name in kinds]

    def with_wrong(place, value):
        return f"{function}({', '.join(arguments[:place] + [value] + arguments[place + 1 :])})"

    for place, (kind, name) in enumerate(kinds):
        is_handle = re.fullmatch(r"(?:const )?dtt_\w+_t \*", kind)
        is_pointer = "*" in kind or kind in ("dtt_rotation_t", "dtt_event_callback_t", "dtt_request_callback_t", "dtt_call_callback_t")
        if not is_pointer or kind == "dtt_error_t **":
            continue
        if result.strip() == "dtt_status_t":
            own_error = int(kinds[-1] == ("dtt_error_t **", "error"))
            if name in OPTIONAL.get(function, ()):
                spoken = comment if "NULL" in comment else ""
                # dtt_node_join_id and dtt_node_join_ticket refer to it.
                assert spoken or "dtt_node_join" in comment, (function, name, "the header does not say that it may be NULL")
            else:
                checks.append(f'    REFUSED(DTT_NULL, "{name}", {own_error}, {with_wrong(place, "NULL")});')
                tested.add((function, name))
            if is_handle:
                for wrong in ("nonsense", "unaligned", "another_type(%s)" % arguments[place]):
                    call = with_wrong(place, f"(void *){wrong}")
                    checks.append(f'    REFUSED(DTT_BAD_HANDLE, "{name}", {own_error}, {call});')
                tested.add((function, name))
        elif is_handle:
            for wrong in ("NULL", "nonsense", "unaligned", "another_type(%s)" % arguments[place]):
                call = with_wrong(place, wrong if wrong == "NULL" else f"(void *){wrong}")
                if result.strip() == "void":
                    checks.append(f"    {call};")
                else:
                    checks.append(f"    size = 7;\n    CHECK({ANSWERS[function].format(call)});")
            tested.add((function, name))
        elif function == "dtt_string_free":
            checks.append("    dtt_string_free(NULL);")
            tested.add((function, name))

untested = {name for _, _, name, p in found if p.strip() != "void"} - {function for function, _ in tested}
assert untested == {"dtt_callbacks_wait", "dtt_callbacks_wait_since", "dtt_log_set_callback", "dtt_debug_panic", "dtt_status_name", "dtt_config_key", "dtt_config_about"}, untested
assert len(tested) > 100, len(tested)

print('#include "test.h"')
print("enum { FUNCTIONS = %d, CHECKS = %d };" % (len({function for function, _ in tested}), len(checks)))
print(
    r"""
/* A call with one wrong argument: this status, and a message that begins with the argument's name. */
#define REFUSED(status, argument, says_why, call)                                                                      \
    do {                                                                                                               \
        dtt_error_t *failed = NULL;                                                                                    \
        int status_ = (int)(call);                                                                                     \
        const char *why = dtt_error_message(failed);                                                                   \
        if (status_ != status) FAIL("%s: %s instead of %s: %s", #call, dtt_status_name(status_), #status, why);        \
        if (says_why && strncmp(why, argument ": ", sizeof argument + 1) != 0)                                         \
            FAIL("%s: \"%s\" does not begin with \"%s\"", #call, why, argument);                                       \
        dtt_error_free(failed);                                                                                        \
    } while (0)

/* What begins with no tag of the library's, and is large enough to look at. */
static uint64_t nonsense[64] = {0x5A5A5A5A5A5A5A5A};
static char *unaligned = (char *)nonsense + 1;

static dtt_config_t *config;
static dtt_join_options_t *join_options;
static dtt_testnet_t *testnet;
static dtt_node_t *node;
static dtt_topic_t *topic;
static dtt_events_t *events;
static dtt_event_t *event;
static dtt_members_t *members;
static const dtt_member_t *member;
static dtt_request_t *_Atomic request;
static dtt_answer_t *answer;
static dtt_schedule_t *schedule;
static dtt_call_t *call;
static dtt_value_t *value;
static dtt_values_t *values;
static dtt_requests_t *requests;
static dtt_watch_t *watch;
/* Their functions take no other pointer, so they are only ever replaced by a wrong one. */
static dtt_names_t *names;
static dtt_invitations_t *invitations;
static dtt_invitation_t *invitation;
static dtt_removal_t *removal;
static dtt_uploads_t *uploads;
static dtt_upload_t *upload;
static dtt_file_t *file;
static dtt_request_handler_t *request_handler;
static dtt_error_t *error;
static char *ticket;

static void *another_type(const void *handle) { return handle == (const void *)config ? (void *)join_options : (void *)config; }

static void rotate(void *u, const uint8_t *t, uint64_t m, const uint8_t *h, uint8_t *s) {
    (void)u, (void)t, (void)m, (void)h, (void)s;
}
static void on_event(void *u, const dtt_event_t *e) { (void)u, (void)e; }
/* Answers empty requests, and keeps the first other one. On a slow machine there are several, since the asker asks again. */
static void on_request(void *u, dtt_request_t *r) {
    size_t length = 0;
    dtt_request_t *none = NULL;
    (void)u;
    dtt_request_data(r, &length);
    if (length > 0 && atomic_compare_exchange_strong(&request, &none, r)) return;
    if (length == 0) dtt_request_answer(r, NULL, 0, NULL);
    dtt_request_free(r);
}
"""
)
print("static void all(const uint8_t *id, uint8_t *room, uint64_t *numbers) {")
print("    size_t size = 0;\n    int number = 0;")
print(*checks, sep="\n")
print("    (void)size, (void)number;\n}")
print(
    r"""
int main(void) {
    uint8_t id[DTT_ID_LEN], room[64];
    uint64_t numbers[DTT_NODE_STATS + DTT_TOPIC_STATS];
    CHECK(dtt_debug_panic(&error) == DTT_PANIC);
    OK(dtt_config_new(&config, &error));
    OK(dtt_join_options_new(&join_options, &error));
    OK(dtt_schedule_new(&schedule, &error));
    OK(dtt_call_new(&call, &error));
    OK(dtt_testnet_new(2, &testnet, &error));
    node = spawn_on(testnet);
    topic = join(node, "every function");
    events = subscribe(topic);
    OK(dtt_events_recv(events, 10000, &event, &error));
    OK(dtt_node_id(node, id, &error));
    OK(dtt_ticket_create(NULL, &ticket, &error));
    dtt_node_t *other = spawn_on(testnet);
    dtt_topic_t *far = join(other, "every function");
    uint8_t there[DTT_ID_LEN];
    OK(dtt_topic_wait_joined(topic, JOIN_MS, &error));
    OK(dtt_node_id(other, there, &error));
    OK(dtt_topic_on_request(far, on_request, NULL, NULL, &error));
    OK(dtt_topic_request(topic, there, sizeof there, NULL, 0, DTT_FOREVER, &answer, &error));
    for (double until = now_s() + 240; request == NULL;) {
        CHECK(now_s() < until);
        dtt_status_t status = dtt_topic_request(topic, there, sizeof there, there, 1, 500, &(dtt_answer_t *){NULL}, NULL);
        /* The handler may get an earlier request late, and then it keeps that one. */
        CHECK(status == DTT_TIMEOUT || (status == DTT_REFUSED && request != NULL));
    }
    for (double until = now_s() + 240; (member = dtt_members_get(members, 0)) == NULL;) {
        CHECK(now_s() < until);
        dtt_members_free(members);
        OK(dtt_topic_members(topic, &members, &error));
    }
    OK(dtt_topic_set(topic, "key", NULL, 0, DTT_NO_STORES, DTT_FOREVER, &error));
    OK(dtt_topic_local_values(topic, "#", &values, &error));
    OK(dtt_topic_watch(topic, "#", &watch, &error));
    OK(dtt_watch_next(watch, 0, &value, &error));
    CHECK(dtt_topic_set(topic, "key", id, SIZE_MAX, DTT_NO_STORES, 0, NULL) == DTT_TOO_LARGE);
    CHECK(dtt_topic_delete(topic, "key", -2, 0, NULL) == DTT_INVALID_ARGUMENT);
    OK(dtt_topic_requests(topic, &requests, &error));
    all(id, room, numbers);
    /* All of it has done nothing. */
    CHECK(dtt_error_status(error) == DTT_PANIC);
    CHECK(dtt_event_kind(event) == DTT_EVENT_STATE_CHANGED && !dtt_node_is_closed(node));
    CHECK(dtt_topic_state(topic) != DTT_STATE_CLOSED && dtt_testnet_bootstrap(testnet) != NULL);
    OK(dtt_config_validate(config, &error));
    printf("%d calls with a wrong argument, %d functions\n", CHECKS, FUNCTIONS);
    CHECK(dtt_watch_next(watch, 0, &value, NULL) == DTT_TIMEOUT);
    OK(dtt_watch_close(watch, &error));
    CHECK(dtt_watch_next(watch, DTT_FOREVER, &value, NULL) == DTT_CLOSED);
    dtt_requests_free(requests);
    dtt_watch_free(watch);
    dtt_values_free(values);
    dtt_value_free(value);
    dtt_answer_free(answer);
    dtt_request_free(request);
    dtt_members_free(members);
    CLOSED(dtt_node_close(other, &error));
    dtt_topic_free(far);
    dtt_node_free(other);
    dtt_event_free(event);
    dtt_events_free(events);
    OK(dtt_node_close(node, &error));
    dtt_topic_free(topic);
    dtt_node_free(node);
    dtt_testnet_free(testnet);
    dtt_schedule_free(schedule);
    dtt_call_free(call);
    dtt_join_options_free(join_options);
    dtt_config_free(config);
    dtt_error_free(error);
    dtt_string_free(ticket);
    return 0;
}"""
)
