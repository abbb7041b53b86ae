// A process that exits has handed over its last write and closed its log, whether or not it has freed its handles. A callback is not
// called for that, since the program's objects are gone by then, and no thread of the program is woken.
#include <dtt.hpp>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <poll.h>
#include <thread>
#include <unistd.h>

static void check(bool holds, const std::string &what) {
    if (holds) return;
    std::fprintf(stderr, "not so: %s\n", what.c_str());
    std::abort();
}

static void ignore(void *, const dtt_event_t *) {}

static void must_not_end(void *) { check(false, "no destructor is called at exit"); }

static dtt_topic_t *still_open;

__attribute__((destructor)) static void finalizer() {
    check(!still_open || dtt_topic_state(still_open) != DTT_STATE_CLOSED, "the program's finalizers come first");
}

// An exception in one of them aborts the process.
static void detach_readers(dtt::topic &topic) {
    std::thread([events = topic.subscribe()]() mutable {
        for (;;) events.recv();
    }).detach();
    std::thread([watch = topic.watch("never")]() mutable {
        dtt::pending_call call;
        pollfd ready{call.fd(), POLLIN, 0};
        call.attempt([&] { return watch.recv(dtt::forever); });
        poll(&ready, 1, -1);
        check(false, "no descriptor becomes readable at exit");
    }).detach();
}

static void job(const char *bootstrap, const std::string &log, const std::string &ending) {
    dtt::config config;
    config.use_testnet(bootstrap);
    // A busy machine must not fail the test.
    config.set("close_timeout", "2min").set("log.path", log);
    dtt::node node(config);
    dtt::topic topic = node.join("exit", "secret");
    topic.joined();
    topic.set(ending, "last");
    if (ending == "destructors") return;
    detach_readers(topic);
    if (ending == "readers") return;
    still_open = topic.get();
    dtt_events_t *events = nullptr;
    check(dtt_topic_subscribe(topic.get(), &events, nullptr) == DTT_OK, "it subscribes");
    check(dtt_events_set_callback(events, ignore, nullptr, must_not_end, nullptr) == DTT_OK, "it has a callback");
    std::exit(0);
}

int main(int argc, char **argv) {
    if (argc == 4) {
        job(argv[1], argv[2], argv[3]);
        return 0;
    }
    namespace fs = std::filesystem;
    const fs::path folder = fs::temp_directory_path() / ("dtt-exit-" + std::to_string(getpid()));
    dtt::testnet net(4);
    dtt::node member(net.config());
    dtt::topic topic = member.join("exit", "secret");
    check(topic.local_values("#").empty(), "the member reads values, and so acknowledges writes");
    for (const std::string ending : {"destructors", "readers", "exit"}) {
        fs::create_directory(folder);
        const std::string command = std::string(argv[0]) + " " + net.bootstrap() + " " + (folder / "log").string() + " " + ending;
        check(std::system(command.c_str()) == 0, ending + ": the job ends well");
        check(topic.local_values(ending).size() == 1, ending + ": the write has arrived");
        check(fs::remove_all(folder) == 2, ending + ": the log has no side files");
    }
}
