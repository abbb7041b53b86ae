/* A forked child gets an error, not a hang, and frees what it likes. The parent goes on. */
#include "test.h"
#include <pthread.h>
#include <stdatomic.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FORKS = 100 };

static void ended_well(pid_t child) {
    int status = -1;
    CHECK(child > 0 && waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) FAIL("the child was ended by signal %d", WTERMSIG(status));
    CHECK(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

/* A daemon checks its options and its ticket, and then detaches. */
static void after_checks(void) {
    dtt_config_t *config = NULL;
    char *ticket = NULL;
    uint8_t own_key[DTT_KEY_LEN], childs_key[DTT_KEY_LEN];
    int keys[2];
    OK(dtt_config_new(&config, &error));
    OK(dtt_config_use_testnet(config, "127.0.0.1:1", &error));
    OK(dtt_ticket_create("daemon", &ticket, &error));
    OK(dtt_ticket_check(ticket, &error));
    OK(dtt_secret_key_generate(own_key, &error));
    CHECK(pipe(keys) == 0);
    pid_t child = fork();
    OK(dtt_secret_key_generate(own_key, &error));
    if (child == 0) {
        alarm(240);
        dtt_node_t *node = NULL;
        dtt_topic_t *topic = NULL;
        OK(dtt_node_spawn(config, &node, &error));
        OK(dtt_node_join_ticket(node, ticket, NULL, &topic, &error));
        CHECK(write(keys[1], own_key, DTT_KEY_LEN) == DTT_KEY_LEN);
        _exit(0);
    }
    ended_well(child);
    CHECK(read(keys[0], childs_key, DTT_KEY_LEN) == DTT_KEY_LEN && memcmp(own_key, childs_key, DTT_KEY_LEN) != 0);
    dtt_string_free(ticket);
    dtt_config_free(config);
}

/* The port of a UDP socket, or 0. */
static int udp_port(int fd) {
    int type = 0;
    struct sockaddr_in6 address;
    if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof type}) != 0 || type != SOCK_DGRAM) return 0;
    CHECK(getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof address}) == 0);
    return address.sin6_family == AF_INET || address.sin6_family == AF_INET6 ? ntohs(address.sin6_port) : 0;
}

/* The sockets of the nodes, of the DHT's clients and server, and of the testnet are gone in a child. The program's own one stays. */
static void without_ports(pair_t *pair) {
    enum { DESCRIPTORS = 256 };
    dtt_node_t *server = spawn_with(pair->testnet, "dht.server_mode=true");
    dtt_topic_t *topic = join(server, "fork");
    OK(dtt_topic_wait_joined(topic, JOIN_MS, &error));
    const int own = socket(AF_INET, SOCK_DGRAM, 0);
    const struct sockaddr_in loopback = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    CHECK(bind(own, (const struct sockaddr *)&loopback, sizeof loopback) == 0);
    pid_t child = fork();
    if (child == 0) {
        for (int fd = 0; fd < DESCRIPTORS; fd++) {
            /* A connected socket is one that only looks up a route, for a moment. */
            struct sockaddr_in6 peer;
            if (getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0) continue;
            CHECK((udp_port(fd) != 0) == (fd == own));
        }
        _exit(0);
    }
    ended_well(child);
    close(own);
    CLOSED(dtt_node_close(server, &error));
    dtt_topic_free(topic);
    dtt_node_free(server);
}

/* Every call of a child that was forked from a process with open handles. */
static void with_handles(pair_t *pair) {
    dtt_events_t *events = subscribe(pair->topic[1]);
    CHECK(!dtt_node_is_closed(pair->node[0]));
    CHECK(dtt_topic_state(pair->topic[0]) == DTT_STATE_JOINED && dtt_topic_max_message_size(pair->topic[0]) == 1048576);
    pid_t child = fork();
    if (child == 0) {
        alarm(20);
        dtt_event_t *event = NULL;
        dtt_node_t *node = NULL;
        dtt_topic_t *topic = NULL;
        FAILS(DTT_FORKED, "forked", dtt_node_spawn(NULL, &node, &error));
        FAILS(DTT_FORKED, "forked", dtt_node_join(pair->node[0], NULL, 0, NULL, 0, NULL, &topic, &error));
        FAILS(DTT_FORKED, "forked", dtt_topic_broadcast(pair->topic[0], bytes("x"), 1, &error));
        FAILS(DTT_FORKED, "forked", dtt_events_recv(events, DTT_FOREVER, &event, &error));
        FAILS(DTT_FORKED, "forked", dtt_events_try_recv(events, &event, &error));
        FAILS(DTT_FORKED, "forked", dtt_events_close(events, &error));
        FAILS(DTT_FORKED, "forked", dtt_topic_close(pair->topic[0], &error));
        FAILS(DTT_FORKED, "forked", dtt_topic_wait_joined(pair->topic[0], DTT_FOREVER, &error));
        FAILS(DTT_FORKED, "forked", dtt_node_close(pair->node[0], &error));
        CHECK(dtt_node_is_closed(pair->node[0]));
        CHECK(dtt_topic_state(pair->topic[0]) == DTT_STATE_CLOSED && dtt_topic_max_message_size(pair->topic[0]) == 0);
        dtt_events_free(events);
        dtt_topic_free(pair->topic[0]);
        dtt_node_free(pair->node[0]);
        dtt_testnet_free(pair->testnet);
        _exit(0);
    }
    ended_well(child);
    say(pair->topic[0], "the parent goes on");
    hear(events, "the parent goes on");
    dtt_events_free(events);
}

static atomic_int over;

static void *look(void *argument) {
    const pair_t *pair = argument;
    while (!atomic_load(&over)) {
        (void)dtt_node_is_closed(pair->node[0]);
        (void)dtt_topic_state(pair->topic[0]);
    }
    return NULL;
}

/* Forked while other threads hold the engine's locks, a child does not wait for them. */
static void amid_calls(pair_t *pair) {
    pthread_t threads[4];
    for (int i = 0; i < 4; i++) CHECK(pthread_create(&threads[i], NULL, look, pair) == 0);
    for (int i = 0; i < FORKS; i++) {
        pid_t child = fork();
        if (child == 0) {
            alarm(20);
            _exit(dtt_node_is_closed(pair->node[0]) && dtt_topic_state(pair->topic[0]) == DTT_STATE_CLOSED ? 0 : 1);
        }
        ended_well(child);
    }
    atomic_store(&over, 1);
    for (int i = 0; i < 4; i++) CHECK(pthread_join(threads[i], NULL) == 0);
}

int main(void) {
    after_checks();
    pair_t pair = new_pair("fork");
    with_handles(&pair);
    amid_calls(&pair);
    without_ports(&pair);
    free_pair(&pair);
    return 0;
}
