// A member of dtt for the rows of rates.py, where Python's share of the processor would halve the higher rates.
// It answers each line of JSON with one, as members.py does. It exits with a complaint if a call fails or a message is wrong.
// It also has to run with earlier builds of libdtt, so it uses only the functions of 0.1.11.
//
// usage: rate_member OPTIONS [TICKET]      its first line has its own ticket
#include <dtt.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { PATIENCE_MS = 30000, MOST_PENDING = 32 };

#define CHECK(call) check((call), #call)

// A broadcast that may be pending. It has its own message, because the repeated call needs the same arguments.
typedef struct {
    dtt_call_t *call;
    uint8_t *message;
    int descriptor;
    bool is_pending;
} slot_t;

static dtt_error_t *error;
static dtt_topic_t *topic;
static dtt_events_t *events;
// Each message begins with its number.
static uint64_t next_to_send, next_to_receive;

static _Noreturn void fail(const char *what, const char *why) {
    fprintf(stderr, "rate_member: %s: %s\n", what, why);
    _Exit(1);
}

static void check(dtt_status_t status, const char *call) {
    if (status != DTT_OK) {
        fail(call, dtt_error_message(error));
    }
}

// The members of a row are on one machine, so they share this clock.
static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static uint8_t *new_message(size_t size) {
    if (size < sizeof next_to_send) {
        fail("send", "a message has no room for its number");
    }
    uint8_t *message = calloc(1, size);
    if (!message) {
        fail("send", "out of memory");
    }
    return message;
}

static void number_message(uint8_t *message) {
    memcpy(message, &next_to_send, sizeof next_to_send);
    next_to_send++;
}

static void send_one_at_a_time(size_t size, size_t count) {
    uint8_t *message = new_message(size);
    for (size_t sent = 0; sent < count; sent++) {
        number_message(message);
        CHECK(dtt_topic_broadcast(topic, message, size, &error));
    }
    free(message);
}

// Begins the slot's broadcast, or looks whether the pending one has returned.
static void try_broadcast(slot_t *slot, size_t size) {
    CHECK(dtt_call_enter(slot->call, &error));
    dtt_status_t status = dtt_topic_broadcast(topic, slot->message, size, &error);
    slot->is_pending = status == DTT_EMPTY;
    if (!slot->is_pending) {
        check(status, "dtt_topic_broadcast");
    }
}

// Calls return in groups, so looking before waiting saves most calls of poll. A callback would cost a switch to another thread.
static void finish_broadcast(slot_t *slot, size_t size) {
    if (slot->is_pending) {
        try_broadcast(slot, size);
    }
    while (slot->is_pending) {
        struct pollfd readiness = {.fd = slot->descriptor, .events = POLLIN};
        int ready = poll(&readiness, 1, PATIENCE_MS);
        if (ready != 1) {
            fail("poll", ready == 0 ? "a broadcast does not return" : strerror(errno));
        }
        try_broadcast(slot, size);
    }
}

// Begins the next broadcast as soon as the oldest pending one has returned.
static void send_with_pending_calls(size_t size, size_t count, size_t pending) {
    if (pending > MOST_PENDING) {
        fail("send", "too many pending calls");
    }
    slot_t slots[MOST_PENDING] = {0};
    for (size_t index = 0; index < pending; index++) {
        slot_t *slot = &slots[index];
        CHECK(dtt_call_new(&slot->call, &error));
        CHECK(dtt_call_fd(slot->call, &slot->descriptor, &error));
        slot->message = new_message(size);
    }

    for (size_t sent = 0; sent < count; sent++) {
        slot_t *slot = &slots[sent % pending];
        finish_broadcast(slot, size);
        number_message(slot->message);
        try_broadcast(slot, size);
    }

    for (size_t index = 0; index < pending; index++) {
        slot_t *slot = &slots[index];
        finish_broadcast(slot, size);
        dtt_call_free(slot->call);
        free(slot->message);
    }
}

static void check_message(const dtt_event_t *event, size_t size) {
    size_t length;
    uint64_t number;
    const uint8_t *message = dtt_event_data(event, &length);
    if (length != size || length < sizeof number) {
        fail("receive", "a message has the wrong size");
    }
    memcpy(&number, message, sizeof number);
    if (number != next_to_receive) {
        fail("receive", "a message is missing, or came twice or out of order");
    }
    next_to_receive++;
}

static void receive(size_t size, size_t count) {
    uint64_t end = next_to_receive + count;
    while (next_to_receive < end) {
        dtt_event_t *event;
        CHECK(dtt_events_recv(events, PATIENCE_MS, &event, &error));
        if (dtt_event_kind(event) == DTT_EVENT_RECEIVED) {
            check_message(event, size);
        }
        dtt_event_free(event);
    }
}

// The whole number that follows a key in a command.
static size_t argument(const char *command, const char *key) {
    const char *found = strstr(command, key);
    if (!found) {
        fail(key, "the command lacks it");
    }
    return strtoul(found + strlen(key) + strlen("\": "), NULL, 10);
}

static void obey(const char *command) {
    if (strstr(command, "\"send\"")) {
        size_t size = argument(command, "size");
        size_t count = argument(command, "count");
        size_t pending = argument(command, "pending");
        if (pending > 1) {
            send_with_pending_calls(size, count, pending);
        } else {
            send_one_at_a_time(size, count);
        }
    } else if (strstr(command, "\"receive\"")) {
        receive(argument(command, "size"), argument(command, "count"));
    } else if (strstr(command, "\"subscribe\"")) {
        CHECK(dtt_topic_subscribe(topic, &events, &error));
    } else if (strstr(command, "\"follow_log\"")) {
        CHECK(dtt_topic_subscribe_after(topic, 0, &events, &error));
    } else if (strstr(command, "\"wait_joined\"")) {
        CHECK(dtt_topic_wait_joined(topic, PATIENCE_MS, &error));
    } else if (strstr(command, "\"flush\"")) {
        CHECK(dtt_topic_flush(topic, &error));
    } else {
        fail("unknown command", command);
    }
}

// Without a ticket, it makes a new topic.
static void join(const char *options, const char *ticket) {
    dtt_config_t *config;
    dtt_node_t *node;
    char *created = NULL;
    CHECK(dtt_config_new(&config, &error));
    CHECK(dtt_config_set_all(config, options, &error));
    CHECK(dtt_node_spawn(config, &node, &error));
    if (!ticket) {
        CHECK(dtt_ticket_create(NULL, &created, &error));
    }
    CHECK(dtt_node_join_ticket(node, ticket ? ticket : created, NULL, &topic, &error));
    dtt_string_free(created);
    dtt_config_free(config);
}

int main(int count, char **arguments) {
    if (count < 2) {
        fail("usage", "rate_member OPTIONS [TICKET]");
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    join(arguments[1], arguments[2]);

    char *ticket;
    CHECK(dtt_topic_ticket(topic, true, &ticket, &error));
    printf("\"%s\"\n", ticket);
    dtt_string_free(ticket);

    char command[256];
    while (fgets(command, sizeof command, stdin)) {
        int64_t began = now_ns();
        obey(command);
        printf("{\"began\": %" PRId64 ", \"ended\": %" PRId64 "}\n", began, now_ns());
    }
    return 0;
}
