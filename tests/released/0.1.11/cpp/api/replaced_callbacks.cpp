// A setter that replaces a callback waits for the callbacks that it ends, and for no others.
#include "callback_probe.hpp"

namespace {

template <class Replacement>
void a_rotation_ends_when_its_last_options_replace_it(const members &net, const Replacement &replacement) {
    probe rotation;
    dtt::join_options options;
    options.rotate(rotation.callback());
    auto topic = net.join(options);
    rotation.wait_for_call();
    topic.reset();

    options.rotate(replacement);
    check(rotation.is_destroyed, "the replaced rotation is destroyed");
}

// `set` gives its argument to a setter.
template <class Set>
void a_rotation_ends_with_a_replaced_function_that_holds_its_topic(const members &net, Set set) {
    probe rotation;
    std::shared_ptr<dtt::topic> topic = net.join(dtt::join_options().rotate(rotation.callback()));
    rotation.wait_for_call();
    set([held = std::move(topic)](const auto &...) { return dtt::id{}; });

    set([](const auto &...) { return dtt::id{}; });
    check(rotation.is_destroyed, "the rotation of a replaced function's topic is destroyed");
}

void setters_wait_for_what_they_end(const members &net) {
    a_rotation_ends_when_its_last_options_replace_it(net, [](const auto &...) { return dtt::id{}; });
    a_rotation_ends_when_its_last_options_replace_it(net, dtt::schedule());

    dtt::pending_call call;
    dtt::join_options options;
    a_rotation_ends_with_a_replaced_function_that_holds_its_topic(net, [&](auto function) { call.on_ready(std::move(function)); });
    a_rotation_ends_with_a_replaced_function_that_holds_its_topic(net, [&](auto function) {
        options.on_request([owned = std::move(function)](const dtt::request &) { return owned(); });
    });
    a_rotation_ends_with_a_replaced_function_that_holds_its_topic(net, [&](auto function) { options.rotate(std::move(function)); });
}

// The callback can return only after it has been replaced, as if the caller held its lock.
// `set` gives a function to the setter of `owner`, and `provoke` makes the library call that function.
template <class Owner, class Set, class Provoke>
void a_running_callback_that_is_replaced_ends_with_its_owner(std::unique_ptr<Owner> owner, Set set, Provoke provoke) {
    probe replaced;
    std::promise<void> may_return;
    set(*owner, [callback = replaced.callback(), allowed = may_return.get_future().share()] {
        const dtt::id answer = callback();
        allowed.wait();
        return answer;
    });
    provoke(*owner);
    replaced.wait_for_call();

    set(*owner, [] { return dtt::id{}; });
    may_return.set_value();
    owner.reset();
    check(replaced.is_destroyed, "the replaced callback is destroyed with its owner");
}

void setters_do_not_wait_for_a_running_callback(const members &net) {
    const auto lonely = net.join();
    a_running_callback_that_is_replaced_ends_with_its_owner(
        std::make_unique<dtt::pending_call>(), [](dtt::pending_call &call, auto function) { call.on_ready(std::move(function)); },
        [&](dtt::pending_call &call) {
            while (call.attempt([&] { return lonely->wait_joined(200ms); })) {
            }
        });

    std::future<bool> asked;
    a_running_callback_that_is_replaced_ends_with_its_owner(
        net.join(),
        [](const dtt::topic &topic, auto function) {
            topic.on_request([owned = std::move(function)](const dtt::request &) { return owned(); });
        },
        [&](const dtt::topic &topic) { asked = net.ask(topic.ticket(true)); });
}

} // namespace

int main() {
    dtt::set_log(DTT_LOG_WARN, [](dtt_log_level_t, std::string_view target, std::string_view) {
        check(target != "dtt::callback", "no setter waits until its limit");
    });

    const members net;
    setters_wait_for_what_they_end(net);
    setters_do_not_wait_for_a_running_callback(net);
}
