/* For valgrind with the installed suppressions: a correct program, or with an argument one that makes two mistakes. */
#include "test.h"
#include <sys/socket.h>

/* A closed node keeps its sockets until its connections have ended. */
static bool has_datagram_socket(void) {
    for (int descriptor = 3; descriptor < 256; descriptor++) {
        int type = 0;
        socklen_t size = sizeof type;
        if (getsockopt(descriptor, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_DGRAM) return true;
    }
    return false;
}

static void talk(void) {
    pair_t pair = new_pair_with("pair", "close_timeout=1min");
    dtt_events_t *events = subscribe(pair.topic[1]);
    say(pair.topic[0], "hello");
    hear(events, "hello");
    dtt_events_free(events);
    for (int i = 0; i < 2; i++) CLOSED(dtt_node_close(pair.node[i], &error));
    free_pair(&pair);

    /* Until the connections have ended, memcheck can take their send buffers for lost, and no rule can name those. */
    const double until = now_s() + 240;
    while (has_datagram_socket()) {
        CHECK(now_s() < until);
        pause_ms(50);
    }
}

/* Passes an undefined argument, and frees no handle. */
static void make_mistakes(void) {
    for (int i = 0; i < 10; i++) {
        dtt_join_options_t *options = NULL;
        OK(dtt_join_options_new(&options, &error));
    }
    volatile uint32_t *nodes = malloc(sizeof *nodes);
    CHECK(nodes != NULL);
    dtt_testnet_t *testnet = NULL;
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult) */
    (void)dtt_testnet_new(*nodes & 3U, &testnet, NULL);
    free((void *)nodes);
}

int main(int count, char **arguments) {
    (void)arguments;
    if (count > 1) {
        make_mistakes();
    } else {
        talk();
    }
    return 0;
}
