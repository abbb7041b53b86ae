// An object ends its own handler, and waits for it, while other objects keep the topic open.
#include "callback_probe.hpp"

#include <optional>

namespace {

// The answer, or the name of the error.
std::string ask(const dtt::topic &topic, const dtt::node &member) {
    try {
        return std::string(dtt::bytes_view(topic.request(member.id(), "question", 2min)).text());
    } catch (const dtt::error &error) {
        return error.name();
    }
}

auto answering(const char *text) {
    return [text](const dtt::request &) { return text; };
}

// `hold` returns another object that keeps the topic open.
template <class F>
void a_handler_ends_with_its_object(const members &net, F hold) {
    probe function;
    auto topic = net.join();
    const dtt::ticket ticket = topic->ticket(true);
    const dtt::topic asking = net.client.join(ticket);
    const auto holder = hold(*topic);
    std::optional handler = topic->serve(function.callback());
    topic.reset();

    auto asked = net.ask(ticket);
    function.wait_for_call();
    handler.reset();
    check(function.is_destroyed, "a running handler is destroyed with its object");
    check(asked.get(), "its last answer arrives");
    check(ask(asking, net.service) == dtt_status_name(DTT_UNSUPPORTED), "the open topic has no handler");
}

void an_old_object_leaves_the_new_handler_alone(const members &net) {
    const auto topic = net.join();
    const dtt::topic asking = net.client.join(topic->ticket(true));
    asking.joined(2min);
    dtt::request_handler handler = topic->serve(answering("first"));
    check(ask(asking, net.service) == "first", "the handler answers");

    handler = topic->serve(answering("second"));
    check(ask(asking, net.service) == "second", "an assignment ends only the earlier handler");

    topic->on_request(answering("third"));
    handler = {};
    check(ask(asking, net.service) == "third", "an object does not end the function of on_request");
}

// A refusal would tell the caller that a handler has seen the request.
void a_handler_that_is_replaced_refuses_nothing(const members &net) {
    const auto topic = net.join();
    const dtt::topic asking = net.client.join(topic->ticket(true));
    asking.joined(2min);
    dtt::request_handler handler = topic->serve(answering("answer"));

    std::atomic<int> asked{0};
    const auto keep_asking = [&] {
        while (asked++ < 1000) {
            const std::string result = ask(asking, net.service);
            check(result == "answer" || result == dtt_status_name(DTT_MEMBER_BUSY), result.c_str());
        }
    };
    std::thread callers[] = {std::thread(keep_asking), std::thread(keep_asking), std::thread(keep_asking)};
    while (asked < 1000) {
        handler = topic->serve(answering("answer"));
        std::this_thread::sleep_for(1ms);
    }
    for (std::thread &caller : callers) caller.join();
}

void an_object_does_not_keep_its_topic_open(const members &net) {
    probe function;
    auto topic = net.join();
    const dtt::request_handler handler = topic->serve(function.callback());
    auto asked = net.ask(topic->ticket(true));
    function.wait_for_call();
    topic.reset();
    check(function.is_destroyed, "the handler ends with its topic");
    asked.wait();
}

void a_handler_destroys_its_own_object(const members &net) {
    probe function;
    const auto topic = net.join();
    std::optional<dtt::request_handler> handler;
    handler = topic->serve([&, callback = function.callback()](const dtt::request &) {
        handler.reset();
        return callback();
    });
    check(net.ask(topic->ticket(true)).get(), "the handler answers after it has ended itself");
    while (!function.is_destroyed) std::this_thread::sleep_for(1ms);
}

void a_closed_topic_takes_no_handler(const members &net) {
    probe function;
    const auto topic = net.join();
    topic->close();
    try {
        const dtt::request_handler handler = topic->serve(function.callback());
        check(false, "the call fails");
    } catch (const dtt::error &error) {
        check(error.status() == DTT_CLOSED, "the topic is closed");
    }
    check(function.is_destroyed, "the refused function is destroyed");
}

} // namespace

int main() {
    dtt::set_log(DTT_LOG_WARN, [](dtt_log_level_t, std::string_view target, std::string_view) {
        check(target != "dtt::callback", "no destructor waits until its limit");
    });

    const members net;
    a_handler_ends_with_its_object(net, [&](const dtt::topic &topic) { return net.service.join(topic.ticket()); });
    a_handler_ends_with_its_object(net, [](const dtt::topic &topic) { return topic.watch(); });
    an_old_object_leaves_the_new_handler_alone(net);
    a_handler_that_is_replaced_refuses_nothing(net);
    an_object_does_not_keep_its_topic_open(net);
    a_handler_destroys_its_own_object(net);
    a_closed_topic_takes_no_handler(net);
}
