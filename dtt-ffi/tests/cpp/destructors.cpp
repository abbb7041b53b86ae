// No callback runs, or is destroyed, after the destructor that ends it has returned. This is a program, and also the plugin of unload.c.
#include "callback_probe.hpp"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <future>
#include <mutex>
#include <random>
#include <thread>

namespace {

// `hold` returns another object that keeps the topic open.
template <class F>
void a_handler_ends_with_the_last_holder(const members &net, F hold) {
    probe handler;
    auto topic = net.join();
    const dtt::ticket ticket = topic->ticket(true);
    topic->on_request(handler.callback());
    std::optional holder = hold(*topic);
    topic.reset();
    check(!handler.is_destroyed, "the handler stays while the topic is open");

    auto asking = net.ask(ticket);
    handler.wait_for_call();
    holder.reset();
    check(handler.is_destroyed, "a running handler is destroyed with the last holder");
    check(asking.get(), "its last answer arrives");
}

void closed_queues_keep_no_handler(const members &net) {
    probe handler;
    auto topic = net.join(dtt::join_options().on_request(handler.callback()));
    dtt::events events = topic->subscribe();
    dtt::value_watch watch = topic->watch();
    events.close();
    watch.close();
    *topic = net.service.join(dtt::ticket::create());
    check(handler.is_destroyed, "an assignment destroys the idle handler of a join");
}

// `open` returns a queue or a watch.
template <class F>
void another_thread_closes_the_last_holder(const members &net, F open) {
    probe handler;
    auto topic = net.join();
    topic->on_request(handler.callback());
    auto holder = open(*topic);
    topic.reset();

    std::thread([&] { holder.close(); }).join();
    check(handler.is_destroyed, "closing the last holder destroys the handler");
}

void a_rotation_ends_with_its_topic(const members &net) {
    probe rotation;
    dtt::join_options options;
    options.rotate(rotation.callback());
    {
        const dtt::topic topic = net.service.join(dtt::ticket::create(), options);
        const dtt::topic other = net.client.join(topic.ticket(true), options);
        options = {};
        other.joined();
        topic.broadcast("last");
    }
    check(rotation.is_destroyed, "the rotation is destroyed");
}

void a_rotation_ends_with_a_pending_call_that_outlives_the_topic(const members &net) {
    probe rotation;
    {
        dtt::pending_call call;
        const dtt::topic topic = net.service.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()));
        check(!call.attempt([&] { return topic.wait_joined(60s); }), "the call is pending");
    }
    check(rotation.is_destroyed, "the rotation is destroyed with the call");
}

void a_rotation_ends_with_a_pending_sync_that_outlives_the_topic(const members &net) {
    probe rotation;
    const dtt::node node(net.testnet.config());
    {
        dtt::pending_call call;
        const auto sync = [&] { return node.sync(2min); };
        {
            const dtt::topic topic = node.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()));
            node.pause();
            check(!call.attempt(sync), "the sync is pending");
            // The sync finds its topics on another thread, and makes the node active.
            while (node.is_paused()) std::this_thread::sleep_for(1ms);
        }
        check(!call.attempt(sync), "the sync is still pending");
        net.join().reset();
        check(!rotation.is_destroyed, "the rotation stays while the sync needs it");
    }
    check(rotation.is_destroyed, "the rotation is destroyed with the sync");
}

void a_rotation_ends_with_a_sync_on_another_thread(const members &net) {
    probe rotation;
    const dtt::node node(net.testnet.config());
    auto topic = std::make_unique<dtt::topic>(node.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback())));
    const dtt::ticket ticket = topic->ticket(true);
    node.pause();
    std::thread syncing([&] {
        check(node.sync(2min), "the sync completes");
        check(rotation.is_destroyed, "the rotation is destroyed when the sync returns");
    });
    while (node.is_paused()) std::this_thread::sleep_for(1ms);
    topic.reset();
    check(!rotation.is_destroyed, "the rotation stays while the other thread syncs");

    const auto same_rotation = [](const auto &...) { return dtt::id{}; };
    const dtt::topic other_member = net.client.join(ticket, dtt::join_options().rotate(same_rotation));
    syncing.join();
}

// The rotation passes from a join to a sync, and from that sync to a second one.
void a_rotation_ends_with_the_last_of_several_calls(const members &net) {
    probe rotation;
    const dtt::node node(net.testnet.config());
    std::optional<dtt::pending_call> joining(std::in_place), first(std::in_place), second(std::in_place);
    const auto join = [&] { return node.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()).timeout(2min)); };
    const auto sync = [&] { return node.sync(2min); };
    check(!joining->attempt(join), "the join is pending");
    while (node.stats()[DTT_STAT_NODE_TOPICS] == 0) std::this_thread::sleep_for(1ms);

    node.pause();
    check(!first->attempt(sync), "the first sync is pending");
    while (node.is_paused()) std::this_thread::sleep_for(1ms);
    joining.reset();
    check(!second->attempt(sync), "the second sync is pending");
    first.reset();
    second.reset();
    check(rotation.is_destroyed, "the rotation is destroyed with the last sync");
}

// An event loop joins an open topic again, and destroys its old object before it has taken the result.
void a_pending_join_keeps_the_handler(const members &net, bool waits_until_ready) {
    probe handler, ready;
    auto old = net.join();
    const dtt::ticket ticket = old->ticket(true);
    old->on_request(handler.callback());

    const auto join = [&] { return net.service.join(ticket); };
    dtt::pending_call call;
    call.on_ready(ready.callback());
    std::optional<dtt::topic> fresh = call.attempt(join);
    if (!fresh && waits_until_ready) ready.wait_for_call();
    old.reset();
    check(!handler.is_destroyed, "the handler stays while a join holds its topic");

    check(net.ask(ticket).get(), "the handler answers");
    while (!fresh) fresh = call.attempt(join);
    fresh->broadcast("still open");
    fresh.reset();
    check(handler.is_destroyed, "the handler ends with the new object");
}

bool has_nick(const dtt::topic &topic, const std::string &nick) {
    const std::vector<dtt::member> others = topic.members();
    return std::any_of(others.begin(), others.end(), [&](const dtt::member &other) { return other.nick == nick; });
}

void a_pending_invitation_keeps_the_handler(const members &net) {
    const auto folder = std::filesystem::temp_directory_path() / ("dtt-destructors-" + std::to_string(std::random_device()()));
    std::filesystem::create_directory(folder);
    const auto member = [&](const char *name) {
        return dtt::node(net.testnet.config().secret_key(dtt::generate_secret_key()).log_path((folder / name).string()));
    };
    probe handler;
    dtt::node owner = member("owner");
    dtt::node guest = member("guest");
    dtt::node witness = member("witness");
    const dtt::topic managed = owner.join(dtt::ticket::managed(owner.id()));
    const auto admit = [&](const dtt::node &node) {
        return node.join(managed.invite(dtt::access_role::writer), dtt::join_options().timeout(2min));
    };
    const dtt::topic witnessed = admit(witness);
    auto old = std::make_unique<dtt::topic>(admit(guest));
    old->on_request(handler.callback());

    const dtt::ticket promotion = managed.invite(dtt::access_role::admin);
    owner.suspend();
    const auto join = [&] { return guest.join(promotion, dtt::join_options().nick("promoted")); };
    dtt::pending_call call;
    std::optional<dtt::topic> fresh = call.attempt(join);
    // The join finds the open topic on another thread, and sets the nick before it asks the owner.
    while (!has_nick(witnessed, "promoted")) std::this_thread::sleep_for(10ms);
    old.reset();
    check(!handler.is_destroyed, "the handler stays while a join waits for the owner");

    owner.resume();
    witnessed.request_any("question", 2min);
    while (!fresh) fresh = call.attempt(join);
    fresh.reset();
    check(handler.is_destroyed, "the handler ends with the admitted object");

    guest.close();
    witness.close();
    owner.close();
    std::filesystem::remove_all(folder);
}

// The join has opened the topic, and a second join adds a handler while the first one waits for a neighbor.
template <class... Place>
void a_handler_ends_with_a_join_that_is_given_up(const members &net, const Place &...place) {
    probe handler;
    const dtt::node node(net.testnet.config());
    {
        dtt::pending_call call;
        check(!call.attempt([&] { return node.join(place..., dtt::join_options().timeout(2min)); }), "the join is pending");
        while (node.stats()[DTT_STAT_NODE_TOPICS] == 0) std::this_thread::sleep_for(1ms);

        node.join(place...).on_request(handler.callback());
        check(!handler.is_destroyed, "the handler stays while the first join holds its topic");
    }
    check(handler.is_destroyed, "the handler is destroyed with the call");
}

void a_handler_ends_with_a_failed_join_on_another_thread(const members &net) {
    probe handler;
    auto topic = net.join();
    const dtt::ticket ticket = topic->ticket();
    topic->on_request(handler.callback());
    // The destructor of the options would wait too, so they outlive the thread.
    dtt::join_options options;
    options.timeout(2s);
    std::thread joining([&] {
        try {
            net.service.join(ticket, options);
            check(false, "the join finds no neighbor");
        } catch (const dtt::error &failed) {
            check(failed.status() == DTT_TIMEOUT, "the join times out");
        }
    });

    // The result is the same in either order. The pause makes it likely that the join is the last holder.
    std::this_thread::sleep_for(500ms);
    topic.reset();
    joining.join();
    check(handler.is_destroyed, "the handler is destroyed when the join has thrown");
}

// The handler can return only after the attempts have ended.
void a_failed_attempt_leaves_the_wait_to_its_destructor(const members &net) {
    probe handler;
    std::promise<void> may_return;
    auto topic = net.join();
    const dtt::ticket ticket = topic->ticket(true);
    topic->on_request([callback = handler.callback(), allowed = may_return.get_future().share()](const dtt::request &) {
        const dtt::id answer = callback();
        allowed.wait();
        return answer;
    });
    auto asked = net.ask(ticket); // NOLINT(clang-analyzer-deadcode.DeadStores): the last line reads it.
    handler.wait_for_call();

    // The topic is open without a rotation, so this join fails.
    const auto rotation = [](const auto &...) { return dtt::id{}; };
    const auto join = [&] { return net.service.join(ticket, dtt::join_options().rotate(rotation)); };
    std::optional<dtt::pending_call> call(std::in_place);
    const auto is_pending = [&] {
        try {
            check(!call->attempt(join), "the join does not succeed");
            return true;
        } catch (const dtt::error &failed) {
            check(failed.status() == DTT_INVALID_ARGUMENT, "the join fails because of its rotation");
            return false;
        }
    };

    // A join may fail at its first attempt, but only a pending one can become the handler's last holder.
    while (!is_pending()) std::this_thread::sleep_for(1ms);
    topic.reset();
    while (is_pending()) std::this_thread::sleep_for(1ms);

    // The destructor of an unrelated topic must not wait for the handler either.
    net.join().reset();
    may_return.set_value();
    std::thread([&] { call.reset(); }).join();
    check(handler.is_destroyed, "the handler is destroyed with the failed call, on whichever thread");
    asked.wait();
}

// Returns the status of the function's error, or DTT_OK.
template <class F>
dtt_status_t status_of(F function) {
    try {
        function();
        return DTT_OK;
    } catch (const dtt::error &error) {
        return error.status();
    }
}

// The handler can return only after all of the C++ calls.
void nothing_waits_for_a_topic_that_c_has_freed(const members &net) {
    probe handler;
    std::promise<void> may_return;
    auto topic = net.join();
    const dtt::ticket ticket = topic->ticket(true);
    topic->on_request([callback = handler.callback(), allowed = may_return.get_future().share()](const dtt::request &) {
        const dtt::id answer = callback();
        allowed.wait();
        return answer;
    });
    auto asked = net.ask(ticket);
    handler.wait_for_call();

    dtt_topic_t *last_handle = nullptr;
    check(dtt_node_join_ticket(net.service.get(), ticket.text().c_str(), nullptr, &last_handle, nullptr) == DTT_OK, "C joins the topic");
    topic.reset();
    // A sync fails if it still finds the topic that is closing.
    const auto has_returned = [](dtt_status_t status) { return status == DTT_OK || status == DTT_CLOSED; };
    const auto free_and_sync = [&] {
        dtt_topic_free(last_handle);
        return net.service.sync(1s);
    };
    check(has_returned(status_of([&] { dtt::pending_call().attempt(free_and_sync); })), "the attempt returns");

    // The temporary options and the temporary call have destructors that wait.
    dtt::pending_call().attempt([&] { return net.service.join(dtt::ticket::create(), dtt::join_options()); });
    check(has_returned(status_of([&] { net.service.sync(1ms); })), "the sync returns");

    probe rotation;
    net.join(dtt::join_options().rotate(rotation.callback())).reset();
    check(rotation.is_destroyed, "a destructor still waits for its own callback");

    may_return.set_value();
    check(dtt_callbacks_wait(DTT_FOREVER, nullptr) == DTT_OK, "C waits for the handler");
    check(handler.is_destroyed, "the C++ calls have left the handler to that wait");
    asked.wait();
}

void a_rotation_ends_with_a_join_that_is_given_up(const members &net) {
    probe rotation;
    {
        dtt::pending_call call;
        const auto join = [&] { return net.service.join("name", "secret", dtt::join_options().rotate(rotation.callback()).timeout(2min)); };
        check(!call.attempt(join), "the join is pending");
        rotation.wait_for_call();
        check(!rotation.is_destroyed, "the rotation stays although its options are destroyed");
    }
    check(rotation.is_destroyed, "the rotation is destroyed with the join");
}

void a_pending_read_of_a_watch_keeps_no_rotation(const members &net) {
    probe rotation;
    {
        dtt::pending_call call;
        const dtt::topic topic = net.service.join(dtt::ticket::create(), dtt::join_options().rotate(rotation.callback()));
        dtt::value_watch watch = topic.watch();
        check(!call.attempt([&] { return watch.next(); }), "the read is pending");
    }
    check(rotation.is_destroyed, "the rotation is destroyed although a read was pending");
}

void a_busy_call_keeps_no_handler(const members &net) {
    probe handler;
    dtt::pending_call call;
    auto topic = net.join(dtt::join_options().on_request(handler.callback()));
    check(!call.attempt([&] { return net.service.sync(60s); }), "the node's call is pending");

    const dtt_status_t status = status_of([&] { call.attempt([&] { return topic->wait_joined(60s); }); });
    check(status == DTT_BUSY, "the topic's call is refused");
    topic.reset();
    check(handler.is_destroyed, "the handler is destroyed although the node's call is pending");
}

void a_handler_calls_its_topic_during_the_destructor(const members &net) {
    std::promise<void> has_begun;
    dtt_status_t status = DTT_OK;
    std::future<bool> asking;
    {
        const dtt::topic topic = net.service.join(dtt::ticket::create());
        topic.on_request([&](const dtt::request &) {
            has_begun.set_value();
            while (status == DTT_OK) {
                std::this_thread::sleep_for(10ms);
                status = status_of([&] { topic.broadcast("served"); });
            }
        });
        asking = net.ask(topic.ticket(true));
        has_begun.get_future().wait();
    }
    check(status == DTT_CLOSED, "the handler finds its topic closed, and not freed");
}

void a_ready_callback_ends_with_its_call(const members &net) {
    probe ready;
    const dtt::topic topic = net.service.join(dtt::ticket::create());
    {
        dtt::pending_call call;
        call.on_ready(ready.callback());
        while (call.attempt([&] { return topic.wait_joined(200ms); })) {
        }
        ready.wait_for_call();
    }
    check(ready.is_destroyed, "the callback of a pending call is destroyed");
}

void a_log_function_ends_when_it_is_replaced(const members &net) {
    probe log;
    dtt::set_log(DTT_LOG_DEBUG, log.callback());
    const auto starting = std::async(std::launch::async, [&] { dtt::node(net.testnet.config()).close(); });
    log.wait_for_call();
    dtt::set_log(DTT_LOG_OFF, {});
    check(log.is_destroyed, "the log function is destroyed");
    starting.wait();
}

void a_handler_destroys_its_own_topic(const members &net) {
    auto topic = net.join();
    std::promise<void> has_returned;
    topic->on_request([&](const dtt::request &) {
        topic.reset();
        has_returned.set_value();
    });
    const auto asking = net.ask(topic->ticket(true));
    has_returned.get_future().wait();
    asking.wait();
}

void a_handler_owns_its_topic(const members &net) {
    probe handler;
    dtt::node node(net.testnet.config());
    auto topic = std::make_shared<dtt::topic>(node.join(dtt::ticket::create()));
    // The members of a pair are destroyed in reverse order.
    topic->on_request([owned = std::pair(handler.callback(), topic)](const dtt::request &) { return ""; });
    dtt::pending_call call;
    topic.reset();

    // Closing releases the handler, whose destructor then destroys the topic's last object.
    call.attempt([&] { node.close_async(); });
    while (!handler.is_destroyed) std::this_thread::sleep_for(1ms);
}

// Programs of 0.1.10 could do this.
void the_caller_holds_a_lock_of_the_handler(const members &net) {
    probe handler;
    std::mutex mutex;
    std::unique_lock held(mutex);
    auto topic = net.join();
    topic->on_request([&, callback = handler.callback()](const dtt::request &) {
        callback();
        const std::lock_guard needed(mutex);
    });
    const auto asking = net.ask(topic->ticket(true));
    handler.wait_for_call();
    topic.reset();
    held.unlock();
    asking.wait();
    while (!handler.is_destroyed) std::this_thread::sleep_for(1ms);
}

std::atomic<int> expired_waits{0};

// Its destructor runs at exit, when the main thread has lost its thread-local variables.
struct global_service {
    probe handler;
    std::unique_ptr<dtt::topic> topic;

    ~global_service() {
        if (!topic) return;
        topic.reset();
        check(handler.is_destroyed, "a global object's handler is destroyed");
    }
} global;

} // namespace

extern "C" void run_plugin() {
    const members net;
    closed_queues_keep_no_handler(net);
}

int main() {
    const members net;
    a_log_function_ends_when_it_is_replaced(net);
    dtt::set_log(DTT_LOG_WARN, [](dtt_log_level_t, std::string_view target, std::string_view) {
        if (target == "dtt::callback") expired_waits++;
    });

    a_handler_ends_with_the_last_holder(net, [&](const dtt::topic &topic) { return net.service.join(topic.ticket()); });
    a_handler_ends_with_the_last_holder(net, [](const dtt::topic &topic) { return topic.subscribe(); });
    a_handler_ends_with_the_last_holder(net, [](const dtt::topic &topic) { return topic.member_changes(); });
    a_handler_ends_with_the_last_holder(net, [](const dtt::topic &topic) { return topic.watch(); });
    closed_queues_keep_no_handler(net);
    another_thread_closes_the_last_holder(net, [](const dtt::topic &topic) { return topic.subscribe(); });
    another_thread_closes_the_last_holder(net, [](const dtt::topic &topic) { return topic.watch(); });
    a_rotation_ends_with_its_topic(net);
    a_rotation_ends_with_a_pending_call_that_outlives_the_topic(net);
    a_rotation_ends_with_a_pending_sync_that_outlives_the_topic(net);
    a_rotation_ends_with_a_sync_on_another_thread(net);
    a_rotation_ends_with_the_last_of_several_calls(net);
    a_pending_join_keeps_the_handler(net, true);
    a_pending_join_keeps_the_handler(net, false);
    a_pending_invitation_keeps_the_handler(net);
    a_handler_ends_with_a_join_that_is_given_up(net, dtt::ticket::create());
    a_handler_ends_with_a_join_that_is_given_up(net, "name", "secret");
    a_handler_ends_with_a_failed_join_on_another_thread(net);
    a_failed_attempt_leaves_the_wait_to_its_destructor(net);
    nothing_waits_for_a_topic_that_c_has_freed(net);
    a_rotation_ends_with_a_join_that_is_given_up(net);
    a_pending_read_of_a_watch_keeps_no_rotation(net);
    a_busy_call_keeps_no_handler(net);
    a_handler_calls_its_topic_during_the_destructor(net);
    a_ready_callback_ends_with_its_call(net);
    a_handler_destroys_its_own_topic(net);
    a_handler_owns_its_topic(net);
    check(expired_waits == 0, "no destructor has waited until its limit");

    the_caller_holds_a_lock_of_the_handler(net);
    // Another thread logs the warning.
    while (expired_waits == 0) std::this_thread::sleep_for(1ms);
    check(expired_waits == 1, "a wait that ends at its limit is logged once");

    global.topic = net.join(dtt::join_options().on_request(global.handler.callback()));
}
