// The member of breadth.py that uses C. orders.py describes what it does.
#include <dtt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DIGITS = 16, PAGE = 50, LONGEST_LINE = 8192, LONGEST_KEY = 256 };

#define CHECK(call) check((call), #call)

typedef struct {
    // The numbers of the contents are those from `first` up to, but not including, `end`.
    size_t first;
    size_t end;
    size_t size;
    const char *text;
    // All contents share this buffer, since they differ only in their digits.
    uint8_t *buffer;
} order_t;

static dtt_error_t *error;
static dtt_node_t *node;
static dtt_topic_t *topic;
static dtt_events_t *events;

static _Noreturn void fail(const char *what, const char *why) {
    fprintf(stderr, "member.c: %s: %s\n", what, why);
    _Exit(1);
}

static void check(dtt_status_t status, const char *call) {
    if (status != DTT_OK) {
        fail(call, dtt_error_message(error));
    }
}

static void *allocate(size_t size) {
    void *memory = calloc(1, size);
    if (!memory) {
        fail("calloc", "out of memory");
    }
    return memory;
}

// Prints the result of an order, and frees it.
static void give(char *result) {
    fputs(result, stdout);
    dtt_string_free(result);
}

static const uint8_t *content(const order_t *order, size_t number) {
    for (size_t place = DIGITS; place > 0; place--) {
        order->buffer[place - 1] = '0' + number % 10;
        number /= 10;
    }
    return order->buffer;
}

// The result is valid until the next call.
static const char *key(const order_t *order, size_t number) {
    static char text[LONGEST_KEY];
    snprintf(text, sizeof text, "%s/%zu", order->text, number);
    return text;
}

static const char *filter(const order_t *order) {
    static char text[LONGEST_KEY];
    snprintf(text, sizeof text, "%s/#", order->text);
    return text;
}

static void check_content(const order_t *order, size_t number, const uint8_t *data, size_t length) {
    if (!data || length != order->size || memcmp(data, content(order, number), length) != 0) {
        fail("check", "a content is missing or wrong");
    }
}

static void check_value(const order_t *order, size_t number, const dtt_value_t *value) {
    size_t length = 0;
    const uint8_t *data = dtt_value_data(value, &length);
    check_content(order, number, data, length);
}

// Checks a value, which may come in any order, but only once.
static void tick_off(const order_t *order, bool *seen, const dtt_value_t *value) {
    const char *digits = dtt_value_key(value) + strlen(order->text) + 1;
    size_t number = strtoul(digits, NULL, 10);
    if (number < order->first || number >= order->end || seen[number]) {
        fail("check", "a key is unknown, or came twice");
    }
    seen[number] = true;
    check_value(order, number, value);
}

// Returns NULL at the end of the queue.
static dtt_event_t *next_message(dtt_events_t *queue) {
    for (;;) {
        dtt_event_t *event;
        dtt_status_t status = dtt_events_recv(queue, DTT_FOREVER, &event, NULL);
        if (status == DTT_CLOSED) {
            return NULL;
        }
        if (status != DTT_OK) {
            fail("dtt_events_recv", dtt_status_name(status));
        }
        dtt_event_kind_t kind = dtt_event_kind(event);
        if (kind == DTT_EVENT_RECEIVED) {
            return event;
        }
        if (kind == DTT_EVENT_LAGGED || kind == DTT_EVENT_MISSED) {
            fail("receive", "messages were lost");
        }
        dtt_event_free(event);
    }
}

// Returns the message's cursor.
static uint64_t expect(const order_t *order, size_t number, dtt_events_t *queue) {
    dtt_event_t *message = next_message(queue);
    size_t length = 0;
    const uint8_t *data = dtt_event_data(message, &length);
    check_content(order, number, data, length);
    uint64_t cursor = dtt_event_cursor(message);
    dtt_event_free(message);
    return cursor;
}

// Expects exactly the contents before `end`, and frees the queue.
static void expect_run(const order_t *order, size_t end, dtt_events_t *queue) {
    for (size_t number = order->first; number < end; number++) {
        expect(order, number, queue);
    }
    if (next_message(queue)) {
        fail("check", "the log has too many messages");
    }
    dtt_events_free(queue);
}

static void broadcast(const order_t *order, size_t number) {
    CHECK(dtt_topic_broadcast(topic, content(order, number), order->size, &error));
}

static void do_create(const order_t *order) {
    char *ticket;
    CHECK(dtt_ticket_create(NULL, &ticket, &error));
    give(ticket);
}

static void do_open(const order_t *order) {
    dtt_config_t *config;
    CHECK(dtt_config_new(&config, &error));
    CHECK(dtt_config_set_all(config, order->text, &error));
    CHECK(dtt_node_spawn(config, &node, &error));
    dtt_config_free(config);

    uint8_t id[DTT_ID_LEN];
    char *hex;
    CHECK(dtt_node_id(node, id, &error));
    CHECK(dtt_id_to_hex(id, sizeof id, &hex, &error));
    give(hex);
}

static void do_join(const order_t *order) {
    char *ticket;
    CHECK(dtt_node_join_ticket(node, order->text, NULL, &topic, &error));
    CHECK(dtt_topic_ticket(topic, true, &ticket, &error));
    give(ticket);
}

static void do_joined(const order_t *order) {
    CHECK(dtt_topic_wait_joined(topic, DTT_FOREVER, &error));
}

static void do_subscribe(const order_t *order) {
    CHECK(dtt_topic_subscribe(topic, &events, &error));
}

static void do_flush(const order_t *order) {
    CHECK(dtt_topic_flush(topic, &error));
}

static void do_close(const order_t *order) {
    CHECK(dtt_node_close(node, &error));
    dtt_events_free(events);
    events = NULL;
    dtt_topic_free(topic);
    dtt_node_free(node);
}

static void do_send(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        broadcast(order, number);
    }
}

static void do_receive(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        expect(order, number, events);
    }
}

static void do_ping(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        broadcast(order, number);
        expect(order, number, events);
    }
}

static void do_pong(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        expect(order, number, events);
        broadcast(order, number);
    }
}

static void do_confirm(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        uint8_t author[DTT_ID_LEN];
        uint64_t session;
        uint64_t posted;
        CHECK(dtt_topic_post(topic, content(order, number), order->size, author, &session, &posted, &error));
        CHECK(dtt_topic_confirm(topic, author, sizeof author, session, posted, 1, DTT_FOREVER, &error));
    }
}

static void do_consume(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        uint64_t cursor = expect(order, number, events);
        CHECK(dtt_topic_commit(topic, cursor, &error));
    }
}

static void do_read_stored(const order_t *order) {
    dtt_events_t *stored;
    CHECK(dtt_topic_stored_after(topic, 0, &stored, &error));
    expect_run(order, order->end, stored);
}

static void do_read_page(const order_t *order) {
    for (size_t turn = order->first; turn < order->end; turn++) {
        dtt_events_t *page;
        CHECK(dtt_topic_stored_before(topic, DTT_LAST_PAGE, PAGE, &page, &error));
        expect_run(order, order->first + PAGE, page);
    }
}

static void do_backup(const order_t *order) {
    CHECK(dtt_topic_backup(topic, order->text, &error));
}

static void do_set(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        CHECK(dtt_topic_set(topic, key(order, number), content(order, number), order->size, DTT_NO_STORES, DTT_FOREVER, &error));
    }
}

static void do_get(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        dtt_value_t *value;
        CHECK(dtt_topic_get(topic, key(order, number), &value, &error));
        check_value(order, number, value);
        dtt_value_free(value);
    }
}

static dtt_values_t *catch_up(const char *wanted, size_t count) {
    dtt_values_t *values;
    CHECK(dtt_topic_values(topic, wanted, DTT_FOREVER, &values, &error));
    if (dtt_values_count(values) != count) {
        fail(wanted, "the number of values is wrong");
    }
    return values;
}

static void do_find(const order_t *order) {
    for (size_t number = order->first; number < order->end; number++) {
        dtt_values_t *values = catch_up(key(order, number), 1);
        check_value(order, number, dtt_values_get(values, 0));
        dtt_values_free(values);
    }
}

static void do_list(const order_t *order) {
    size_t count = order->end - order->first;
    bool *seen = allocate(order->end);
    dtt_values_t *values = catch_up(filter(order), count);
    for (size_t index = 0; index < count; index++) {
        tick_off(order, seen, dtt_values_get(values, index));
    }
    dtt_values_free(values);
    free(seen);
}

static void do_watch(const order_t *order) {
    bool *seen = allocate(order->end);
    dtt_watch_t *watch;
    CHECK(dtt_topic_watch(topic, filter(order), &watch, &error));
    for (size_t turn = order->first; turn < order->end; turn++) {
        dtt_value_t *value;
        CHECK(dtt_watch_next(watch, DTT_FOREVER, &value, &error));
        tick_off(order, seen, value);
        dtt_value_free(value);
    }
    dtt_watch_free(watch);
    free(seen);
}

// If the answer fails, the requester complains.
static void echo(void *unused, dtt_request_t *request) {
    size_t length;
    const uint8_t *data = dtt_request_data(request, &length);
    dtt_request_answer(request, data, length, NULL);
    dtt_request_free(request);
}

static void do_serve(const order_t *order) {
    CHECK(dtt_topic_on_request(topic, echo, NULL, NULL, &error));
}

static void do_request(const order_t *order) {
    uint8_t member[DTT_ID_LEN];
    CHECK(dtt_id_from_hex(order->text, member, &error));
    for (size_t number = order->first; number < order->end; number++) {
        dtt_answer_t *answer;
        CHECK(dtt_topic_request(topic, member, sizeof member, content(order, number), order->size, DTT_FOREVER, &answer, &error));
        size_t length;
        const uint8_t *data = dtt_answer_data(answer, &length);
        check_content(order, number, data, length);
        dtt_answer_free(answer);
    }
}

static void do_members(const order_t *order) {
    uint8_t expected[DTT_ID_LEN];
    CHECK(dtt_id_from_hex(order->text, expected, &error));
    for (size_t turn = order->first; turn < order->end; turn++) {
        dtt_members_t *members;
        CHECK(dtt_topic_members(topic, &members, &error));
        if (dtt_members_count(members) != 1) {
            fail("members", "the list does not have one member");
        }
        const dtt_member_t *member = dtt_members_get(members, 0);
        if (memcmp(dtt_member_id(member), expected, sizeof expected) != 0) {
            fail("members", "the list has a wrong member");
        }
        dtt_members_free(members);
    }
}

static void do_send_file(const order_t *order) {
    CHECK(dtt_topic_send_file(topic, order->text, NULL, 0, DTT_FOREVER, &error));
}

static void do_save_file(const order_t *order) {
    for (bool is_whole = false; !is_whole;) {
        dtt_event_t *piece = next_message(events);
        dtt_file_t *file;
        CHECK(dtt_topic_save_piece(topic, piece, order->text, &file, &error));
        const char *path = dtt_file_path(file);
        is_whole = path != NULL;
        if (is_whole) {
            fputs(path, stdout);
        }
        dtt_file_free(file);
        dtt_event_free(piece);
    }
}

#define ORDER(name) {#name, do_##name}

static const struct {
    const char *name;
    void (*run)(const order_t *);
} ORDERS[] = {
    ORDER(create), ORDER(open), ORDER(join), ORDER(joined), ORDER(subscribe), ORDER(flush), ORDER(close),
    ORDER(send), ORDER(receive), ORDER(ping), ORDER(pong), ORDER(confirm), ORDER(consume),
    ORDER(read_stored), ORDER(read_page), ORDER(backup),
    ORDER(set), ORDER(get), ORDER(find), ORDER(list), ORDER(watch),
    ORDER(serve), ORDER(request), ORDER(members), ORDER(send_file), ORDER(save_file),
};

static void obey(const char *name, const order_t *order) {
    for (size_t index = 0; index < sizeof ORDERS / sizeof ORDERS[0]; index++) {
        if (strcmp(name, ORDERS[index].name) == 0) {
            ORDERS[index].run(order);
            return;
        }
    }
    fail(name, "the order is unknown");
}

// Takes the next word from a line.
static const char *word(char **rest) {
    const char *found = strsep(rest, " ");
    if (!*rest) {
        fail(found, "the order has too few words");
    }
    return found;
}

int main(void) {
    char line[LONGEST_LINE];
    while (fgets(line, sizeof line, stdin)) {
        line[strcspn(line, "\n")] = '\0';
        char *rest = line;
        const char *name = word(&rest);
        order_t order;
        order.first = strtoul(word(&rest), NULL, 10);
        order.end = order.first + strtoul(word(&rest), NULL, 10);
        order.size = strtoul(word(&rest), NULL, 10);
        order.text = rest;
        order.buffer = allocate(DIGITS + order.size);
        memset(order.buffer, '.', order.size);

        obey(name, &order);
        free(order.buffer);
        putchar('\n');
        fflush(stdout);
    }
    return 0;
}
