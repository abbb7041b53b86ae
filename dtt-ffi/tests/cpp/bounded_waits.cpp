// A destructor waits only for a running callback, never inside a callback, and never beyond its limit.
//
// No test measures a time. A wait that reaches its limit leaves its callback undestroyed, and a deadlock meets the runner's timeout.
//
// usage: bounded_waits [TEXT]     runs the tests with this text in their names
#include "callback_probe.hpp"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <mutex>
#include <random>

namespace {

// With this limit, a topic with an open request goes on closing for much longer than a destructor waits.
constexpr auto slow_close = 10min;

// Gives the same seeds as the callback of a probe.
dtt::join_options same_rotation() {
    dtt::join_options options;
    options.rotate([](const auto &...) { return dtt::id{}; });
    return options;
}

void wait_until_destroyed(const probe &callback) {
    while (!callback.is_destroyed) std::this_thread::sleep_for(1ms);
}

template <class T>
T arrived(std::optional<T> found) {
    if (!found) throw std::runtime_error("nothing has arrived");
    return std::move(*found);
}

std::future<std::string> ask(const dtt::topic &topic) {
    return std::async(std::launch::async, [&topic] {
        try {
            return std::string(dtt::bytes_view(topic.request_any("question", 2min).content).text());
        } catch (const dtt::error &error) {
            return std::string(error.name());
        }
    });
}

void an_expired_wait_does_not_call_the_log() {
    const members net;
    probe handler;
    std::mutex mutex;
    std::promise<void> has_warned;
    dtt::set_log(DTT_LOG_WARN, [&](dtt_log_level_t, std::string_view target, std::string_view) {
        if (target != "dtt::callback") return;
        const std::lock_guard needed(mutex);
        has_warned.set_value();
    });
    auto topic = net.join();
    topic->on_request([&, callback = handler.callback()](const dtt::request &) {
        callback();
        const std::lock_guard needed(mutex);
    });

    std::unique_lock held(mutex);
    const auto asking = net.ask(topic->ticket(true));
    handler.wait_for_call();
    topic.reset();
    held.unlock();

    has_warned.get_future().wait();
    asking.wait();
    wait_until_destroyed(handler);
    dtt::set_log(DTT_LOG_OFF, {});
}

void set_log_returns_under_the_lock_of_both_functions() {
    const members net;
    probe replaced;
    std::mutex mutex;
    std::unique_lock held(mutex);
    dtt::set_log(DTT_LOG_INFO, [&, callback = replaced.callback()](const auto &...) {
        callback();
        const std::lock_guard needed(mutex);
    });
    const auto starting = std::async(std::launch::async, [&] { dtt::node(net.testnet.config()).close(); });
    replaced.wait_for_call();

    dtt::set_log(DTT_LOG_WARN, [&](const auto &...) { const std::lock_guard needed(mutex); });
    held.unlock();

    starting.wait();
    wait_until_destroyed(replaced);
    dtt::set_log(DTT_LOG_OFF, {});
}

void a_kept_request_keeps_no_rotation(bool closes_first) {
    const members net;
    probe rotation;
    const dtt::node node(net.testnet.config().close_timeout(closes_first ? dtt::milliseconds(2s) : slow_close));
    std::optional topic = node.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()));
    dtt::topic asking = net.client.join(topic->ticket(true), same_rotation());
    dtt::request_queue requests = topic->requests();
    auto answer = ask(asking);
    const dtt::request kept = arrived(requests.next());

    if (closes_first) {
        // On a busy machine, closing may time out and go on in the background.
        dtt_topic_close(topic->get(), nullptr);
    }
    topic.reset();
    check(rotation.is_destroyed, "the rotation is destroyed beside a kept request");

    if (closes_first) {
        dtt_topic_close(asking.get(), nullptr);
    } else {
        kept.answer("late");
        check(answer.get() == "late", "the closing topic still delivers its answer");
    }
}

// The path of this program, which runs itself as a neighbor.
const char *program;

[[noreturn]] void be_a_neighbor(const char *bootstrap, const char *ticket) {
    const dtt::node node(dtt::config().use_testnet(bootstrap));
    const dtt::topic topic = node.join(dtt::ticket(ticket), same_rotation());
    topic.joined(2min);
    // The test kills this process much earlier, unless the test itself has failed.
    std::this_thread::sleep_for(2min);
    std::abort();
}

void an_unreachable_neighbor_keeps_no_rotation() {
    const members net;
    probe rotation;
    auto topic = net.join(dtt::join_options().rotate(rotation.callback()));
    const std::string bootstrap = net.testnet.bootstrap();
    const std::string ticket = topic->ticket(true).text();
    const char *arguments[] = {program, "--neighbor", bootstrap.c_str(), ticket.c_str(), nullptr};
    pid_t neighbor = 0;
    check(posix_spawn(&neighbor, program, nullptr, nullptr, const_cast<char **>(arguments), environ) == 0, "the neighbor starts");
    topic->joined(2min);

    kill(neighbor, SIGKILL);
    waitpid(neighbor, nullptr, 0);
    topic->broadcast("to nobody");
    topic.reset();
    check(rotation.is_destroyed, "the rotation is destroyed beside an unreachable neighbor");
}

void a_topic_hands_over_its_last_message_without_its_rotation() {
    const members net;
    probe rotation;
    const dtt::node node(net.testnet.config().close_timeout(slow_close));
    std::optional topic = node.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()));
    const dtt::topic reader = net.client.join(topic->ticket(true), same_rotation());
    dtt::events events = reader.subscribe();
    topic->joined(2min);
    reader.joined(2min);

    const std::string large(500000, 'x');
    topic->broadcast(large);
    topic.reset();
    check(rotation.is_destroyed, "the rotation is destroyed during the handover");

    dtt::event event = arrived(events.recv(2min));
    while (!event.is_message()) event = arrived(events.recv(2min));
    check(event.data().text() == large, "the message is whole");
}

void constant_rotation(void *, const std::uint8_t *, std::uint64_t, const std::uint8_t *, std::uint8_t *seed) {
    std::fill_n(seed, DTT_ID_LEN, 0);
}

// In C, the same callback in other options is the same rotation. So a topic can outlive all holders of the options that have opened it.
void an_open_topic_keeps_the_rotation_of_a_canceled_join() {
    const members net;
    static std::atomic<bool> is_released{false};
    const auto options_with = [](dtt_destructor_t destructor) {
        dtt::join_options options;
        check(dtt_join_options_set_rotation(options.get(), constant_rotation, nullptr, destructor, nullptr) == DTT_OK, "the rotation is set");
        return options;
    };

    const dtt::ticket ticket = dtt::ticket::create();
    dtt_call_t *call = nullptr;
    check(dtt_call_new(&call, nullptr) == DTT_OK, "the call is made");
    {
        dtt::join_options first = options_with([](void *) { is_released = true; });
        first.timeout(2min);
        dtt_topic_t *unused = nullptr;
        dtt_call_enter(call, nullptr);
        check(dtt_node_join_ticket(net.service.get(), ticket.text().c_str(), first.get(), &unused, nullptr) == DTT_EMPTY, "the join is pending");
        dtt_call_enter(nullptr, nullptr);
    }
    while (net.service.stats()[DTT_STAT_NODE_TOPICS] == 0) std::this_thread::sleep_for(1ms);

    const dtt::topic topic = net.service.join(ticket, options_with(nullptr));
    dtt_call_free(call);
    dtt_callbacks_wait(200, nullptr);
    const dtt::topic other = net.client.join(topic.ticket(true), same_rotation());
    other.joined(2min);
    check(!is_released, "the rotation stays while its topic is open");
}

// Makes a callback that runs `destroy` once, when `may_destroy` is set. A destructor that waited there would end with a warning.
struct destroying_callback {
    std::atomic<bool> may_destroy{false}, has_returned{false};
    std::atomic<int> expired_waits{0};
    probe life;

    template <class F>
    auto make(F destroy) {
        return [this, destroy, captured = life.callback()](const auto &...) {
            if (may_destroy.exchange(false)) {
                destroy();
                has_returned = true;
            }
            return dtt::id{};
        };
    }

    void count_warnings() {
        dtt::set_log(DTT_LOG_WARN, [this](dtt_log_level_t, std::string_view target, std::string_view) {
            if (target == "dtt::callback") expired_waits++;
        });
    }

    // The slow destructor of `life` gives a warning the time to arrive.
    void check_that_nothing_waited() {
        wait_until_destroyed(life);
        dtt::set_log(DTT_LOG_OFF, {});
        check(has_returned && expired_waits == 0, "a destructor inside a callback does not wait");
    }
};

void no_destructor_waits_inside_on_ready() {
    const members net;
    const auto topic = net.join();
    destroying_callback ready;
    ready.count_warnings();
    std::optional<dtt::pending_call> call(std::in_place);
    std::mutex attempting;
    call->on_ready(ready.make([&] {
        const std::lock_guard needed(attempting);
        call.reset();
    }));
    {
        const std::lock_guard held(attempting);
        ready.may_destroy = true;
        while (call->attempt([&] { return topic->wait_joined(200ms); })) {
        }
    }
    ready.check_that_nothing_waited();
}

void no_destructor_waits_inside_a_rotation() {
    const members net;
    destroying_callback rotation;
    rotation.count_warnings();
    std::unique_ptr<dtt::topic> topic;
    // A paused node looks nothing up, so the rotation's first calls for the DHT come after the join has returned.
    net.service.pause();
    topic = net.join(dtt::join_options().rotate(rotation.make([&] { topic.reset(); })));
    rotation.may_destroy = true;
    net.service.resume();
    rotation.check_that_nothing_waited();
}

// The handler can return only after the log function has freed the handler's topic.
void no_destructor_waits_inside_the_log() {
    const members net;
    probe handler;
    std::promise<void> may_return;
    auto topic = net.join();
    topic->on_request([callback = handler.callback(), allowed = may_return.get_future().share()](const dtt::request &) {
        const dtt::id answer = callback();
        allowed.wait();
        return answer;
    });
    auto asked = net.ask(topic->ticket(true));
    handler.wait_for_call();

    // A C++ destructor would hide the status of its wait, so the last handle is one of C.
    dtt_topic_t *last_handle = nullptr;
    check(dtt_node_join_ticket(net.service.get(), topic->ticket().text().c_str(), nullptr, &last_handle, nullptr) == DTT_OK, "C joins the topic");
    topic.reset();

    std::atomic<bool> is_first{true};
    std::promise<dtt_status_t> waited;
    dtt::set_log(DTT_LOG_INFO, [&](const auto &...) {
        if (!is_first.exchange(false)) return;
        dtt_topic_free(last_handle);
        waited.set_value(dtt_callbacks_wait(100, nullptr));
    });
    dtt::node(net.testnet.config()).close();
    check(waited.get_future().get() == DTT_OK, "a wait inside the log function returns at once");

    may_return.set_value();
    asked.wait();
    wait_until_destroyed(handler);
    dtt::set_log(DTT_LOG_OFF, {});
}

// The handler returns only after a second node has taken the port and the log.
void a_freed_node_releases_its_port_and_log_beside_a_running_handler() {
    const members net;
    const auto folder = std::filesystem::temp_directory_path() / ("dtt-bounded-waits-" + std::to_string(std::random_device()()));
    std::filesystem::create_directory(folder);
    dtt::config config = net.testnet.config();
    config.bind_addresses({"127.0.0.1:0"}).log_path((folder / "log").string()).log_lock_wait(2min);

    probe handler;
    std::promise<void> may_return;
    auto node = std::make_unique<dtt::node>(config);
    config.bind_addresses({node->addresses()});
    std::optional topic = node->join(dtt::ticket::create());
    const dtt::ticket ticket = topic->ticket(true);
    topic->on_request([callback = handler.callback(), allowed = may_return.get_future().share()](const dtt::request &) {
        const dtt::id answer = callback();
        allowed.wait();
        return answer;
    });
    const auto asked = net.ask(ticket);
    handler.wait_for_call();

    // The last handle is freed as a C program does it, without a wait.
    dtt_topic_t *last_handle = nullptr;
    check(dtt_node_join_ticket(node->get(), ticket.text().c_str(), nullptr, &last_handle, nullptr) == DTT_OK, "C joins the topic");
    topic.reset();
    dtt_topic_free(last_handle);
    node.reset();

    dtt_node_t *next = nullptr;
    for (int attempts = 0; dtt_node_spawn(config.get(), &next, nullptr) != DTT_OK; attempts++) {
        check(attempts < 300, "the port becomes free");
        std::this_thread::sleep_for(100ms);
    }
    dtt_topic_t *reopened = nullptr;
    check(dtt_node_join_ticket(next, ticket.text().c_str(), nullptr, &reopened, nullptr) == DTT_OK, "the log becomes free");
    check(!handler.is_destroyed, "the handler has run all along");

    may_return.set_value();
    check(dtt_callbacks_wait(DTT_FOREVER, nullptr) == DTT_OK, "the handler ends");
    asked.wait();
    dtt_node_close(next, nullptr);
    dtt_topic_free(reopened);
    dtt_node_free(next);
    std::filesystem::remove_all(folder);
}

} // namespace

int main(int count, char **arguments) {
    program = arguments[0];
    if (count == 4 && arguments[1] == std::string_view("--neighbor")) be_a_neighbor(arguments[2], arguments[3]);

    const std::pair<std::string, void (*)()> tests[] = {
        {"expired wait", an_expired_wait_does_not_call_the_log},
        {"set_log", set_log_returns_under_the_lock_of_both_functions},
        {"kept request", [] { a_kept_request_keeps_no_rotation(false); }},
        {"request after close", [] { a_kept_request_keeps_no_rotation(true); }},
        {"unreachable neighbor", an_unreachable_neighbor_keeps_no_rotation},
        {"handover", a_topic_hands_over_its_last_message_without_its_rotation},
        {"canceled join", an_open_topic_keeps_the_rotation_of_a_canceled_join},
        {"inside on_ready", no_destructor_waits_inside_on_ready},
        {"inside a rotation", no_destructor_waits_inside_a_rotation},
        {"inside the log", no_destructor_waits_inside_the_log},
        {"port and log", a_freed_node_releases_its_port_and_log_beside_a_running_handler},
    };

    bool has_run = false;
    for (const auto &[name, test] : tests) {
        if (count > 1 && name.find(arguments[1]) == std::string::npos) continue;
        std::fprintf(stderr, "%s\n", name.c_str());
        test();
        has_run = true;
    }
    check(has_run, "a test has this name");
}
