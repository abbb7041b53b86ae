/* For valgrind with the installed suppressions: a correct program, or with an argument one that makes two mistakes. */
#include "descriptors.h"
#include "test.h"

static void talk(void) {
    /* A first node starts the library's threads, whose descriptors stay. That node has no connection. */
    dtt_testnet_t *testnet = NULL;
    OK(dtt_testnet_new(2, &testnet, &error));
    dtt_node_t *first = spawn_on(testnet);
    const int before = descriptors();

    pair_t pair = new_pair_with("pair", "close_timeout=1min");
    dtt_events_t *events = subscribe(pair.topic[1]);
    say(pair.topic[0], "hello");
    hear(events, "hello");
    dtt_events_free(events);
    for (int i = 0; i < 2; i++) CLOSED(dtt_node_close(pair.node[i], &error));
    free_pair(&pair);

    /* Connections end in the background. Until then, memcheck can take their send buffers for lost, and no rule can name those. */
    for (double until = now_s() + 240; descriptors() > before; pause_ms(50)) CHECK(now_s() < until);
    CLOSED(dtt_node_close(first, &error));
    dtt_node_free(first);
    dtt_testnet_free(testnet);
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
