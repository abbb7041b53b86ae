// The driver for C++: see ../README.md. Each command blocks a thread.

#include <dtt.hpp>

#include <atomic>
#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <iostream>
#include <map>
#include <mutex>
#include <sstream>
#include <thread>

namespace {

using namespace std::chrono_literals;
using words_t = std::vector<std::string>;

// Values by their names, for any thread.
template <class T>
class named {
public:
    T &put(const std::string &name, T value) {
        const std::lock_guard<std::mutex> held(lock_);
        return values_.emplace(name, std::move(value)).first->second;
    }
    T &operator[](const std::string &name) {
        const std::lock_guard<std::mutex> held(lock_);
        return values_.at(name);
    }

private:
    std::mutex lock_;
    std::map<std::string, T> values_;
};

struct canceled {};

// Wakes a command when it is canceled, or when its call can go on.
class wakeup {
public:
    void ring(bool cancels) {
        const std::lock_guard<std::mutex> held(lock_);
        (cancels ? is_canceled_ : has_rung_) = true;
        changed_.notify_all();
    }
    void wait() {
        std::unique_lock<std::mutex> held(lock_);
        changed_.wait(held, [&] { return has_rung_ || is_canceled_; });
        has_rung_ = false;
        if (is_canceled_) throw canceled{};
    }
    void check() {
        const std::lock_guard<std::mutex> held(lock_);
        if (is_canceled_) throw canceled{};
    }

private:
    std::mutex lock_;
    std::condition_variable changed_;
    bool has_rung_ = false, is_canceled_ = false;
};

std::mutex output;

template <class First, class... Rest>
void say(const First &first, const Rest &...rest) {
    std::ostringstream line;
    ((line << first) << ... << (" " + (std::ostringstream() << rest).str())) << '\n';
    const std::lock_guard<std::mutex> held(output);
    // An exit flushes std::cout without a lock.
    const std::string text = line.str();
    std::fwrite(text.data(), 1, text.size(), stdout);
    std::fflush(stdout);
}

std::string hex(dtt::bytes_view data) {
    std::string text;
    for (const std::uint8_t byte : data) text.append({"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]});
    return text;
}

std::string flag(bool value) { return value ? "true" : "false"; }

auto unix_ms(std::chrono::system_clock::time_point time) { return std::chrono::duration_cast<dtt::milliseconds>(time.time_since_epoch()).count(); }

std::string bytes(const std::string &text) {
    std::string data;
    for (std::size_t at = 0; at < text.size(); at += 2) data += static_cast<char>(std::stoi(text.substr(at, 2), nullptr, 16));
    return data;
}

void tell(const std::string &id, const dtt::event &event) {
    if (event.is_message()) {
        say(id, "item message", hex(*event.author()), event.number(), event.cursor(), hex(event.data()), event.session(),
            unix_ms(*event.sent_at()), hex(event.peer()), flag(event.is_signed()), flag(event.is_replayed()), flag(event.is_late()),
            flag(event.is_direct()), flag(event.is_neighbors_only()));
    }
    if (event.kind() == DTT_EVENT_LAGGED) say(id, "item lagged", event.missed().value_or(0));
    if (event.kind() == DTT_EVENT_MISSED) say(id, "item missed", *event.missed(), hex(*event.author()), event.number(), event.session());
}

void tell_state(const std::string &id, const dtt::event &event) {
    if (event.kind() == DTT_EVENT_NEIGHBOR_UP) say(id, "item up", hex(event.peer()));
    if (event.kind() == DTT_EVENT_NEIGHBOR_DOWN) say(id, "item down", hex(event.peer()));
    if (event.kind() == DTT_EVENT_STATE_CHANGED) say(id, "item state", flag(event.state() == DTT_STATE_JOINED));
    if (event.kind() == DTT_EVENT_HISTORY_END) say(id, "item history_end");
    if (event.kind() == DTT_EVENT_KEY_IN_USE) say(id, "item key_in_use");
}

void tell(const std::string &id, const char *kind, const dtt::member &member) {
    say(id, "item", kind, hex(member.id), member.nick, dtt::bytes_view(member.status).text(), member.since ? unix_ms(*member.since) : 0);
}

void tell(const std::string &id, const dtt::value &value) {
    const std::string content = value.content ? hex(*value.content) : "deleted";
    say(id, "item", hex(value.key), content, hex(value.author), unix_ms(value.sent_at), flag(value.replayed));
}

std::string report(const dtt::removal &removal) {
    std::string text = std::to_string(removal.kept) + "," + flag(removal.is_pending);
    for (const dtt::id &keeper : removal.unanswered) text += "," + hex(keeper);
    return text;
}

std::string about(const dtt::topic &topic) {
    std::ostringstream text;
    text << hex(topic.id()) << ',' << topic.protocol() << ',' << topic.max_message_size() << ',' << flag(topic.state() == DTT_STATE_JOINED);
    text << ',' << topic.stats()[DTT_STAT_SENT] << ',' << topic.dht_health()[DTT_STAT_DHT_LOOKUPS];
    for (const dtt::id &neighbor : topic.neighbors()) text << ',' << hex(neighbor);
    return text.str();
}

std::string change_mode(const dtt::node &node, const std::string &change) {
    if (change == "network") node.network_changed();
    if (change == "pause") node.pause();
    if (change == "suspend") node.suspend();
    if (change == "resume") node.resume();
    return flag(node.is_paused()) + "," + flag(node.is_suspended()) + "," + std::to_string(node.stats()[DTT_STAT_NODE_TOPICS]);
}

// Sends a request through a pending_call, whose destructor ends it.
template <class F>
std::string cancelable(wakeup &woken, F send) {
    dtt::pending_call call;
    call.on_ready([&woken] { woken.ring(false); });
    for (;; woken.wait()) {
        if (const auto response = call.attempt(send)) return *response;
    }
}

std::string request(const dtt::topic &topic, const words_t &words, wakeup &woken) {
    dtt::id member{};
    bytes(words[1]).copy(reinterpret_cast<char *>(member.data()), member.size());
    const std::string content = bytes(words[2]);
    return cancelable(woken, [&] { return hex(topic.request(member, content, dtt::milliseconds(std::stol(words[3])))); });
}

std::string request_any(const dtt::topic &topic, const words_t &words, wakeup &woken) {
    const std::string content = bytes(words[1]);
    return cancelable(woken, [&] {
        const dtt::member_response response = topic.request_any(content, dtt::milliseconds(std::stol(words[2])));
        return hex(response.member) + "," + hex(response.content);
    });
}

struct handler_failed : std::runtime_error {
    handler_failed() : std::runtime_error("the scenario has asked for that") {}
};

void consume(const std::string &id, const dtt::topic &topic, const words_t &words, wakeup &woken) {
    const auto handle = [&, failing = bytes(words[2])](dtt::event_view event) {
        if (!event.is_message()) return;
        const bool fails = event.data().text() == failing;
        if (!fails && event.cursor() != 0) topic.commit(event.cursor());
        tell(id, dtt::event(event));
        if (fails) throw handler_failed();
    };

    dtt::events events = topic.subscribe();
    if (words[1] == "callback") {
        // The function is destroyed when the subscription has ended.
        std::shared_ptr<wakeup> tells_end(&woken, [](wakeup *ended) { ended->ring(false); });
        events.on_event([handle, tells_end = std::move(tells_end)](dtt::event_view event) { handle(event); });
        woken.wait();
        return;
    }
    try {
        while (const auto event = events.next()) handle(event->view());
    } catch (const handler_failed &) {
        return;
    }
}

class driver {
public:
    void run(const std::string &id, const std::string &verb, const words_t &words, wakeup &woken) {
        try {
            say(id, "ok", execute(id, verb, words, woken));
        } catch (const canceled &) {
            say(id, "canceled");
        } catch (const dtt::error &error) {
            say(id, "error", static_cast<int>(error.status()), flag(error.is_written()), flag(error.is_log_locked()), error.refusal(), error.what());
        }
    }

private:
    auto handler(const std::string &kind) {
        return [this, is_cancelable = kind == "cancelable"](const dtt::request &asked) {
            const std::string call = std::to_string(++calls_);
            auto verdict = verdicts_.put(call, {}).get_future();
            say(0, "asked", call, hex(asked.author()), hex(asked.data()));
            while (is_cancelable && verdict.wait_for(100ms) == std::future_status::timeout) {
                if (asked.is_open()) continue;
                say(0, "canceled", call);
                throw std::runtime_error("canceled");
            }
            verdict.wait();
            say(0, "resumed", call);
            return verdict.get();
        };
    }

    std::string execute(const std::string &id, const std::string &verb, const words_t &words, wakeup &woken) {
        if (verb == "create") return dtt::ticket::create().text();
        const std::string &name = words[0];
        if (verb == "node") return hex(nodes_.put(name, dtt::node(testnet_.config().set_all(words[1]))).id());
        const auto key = [&](std::size_t word) { return dtt::id_from_hex(words[word]); };
        const auto time = [&](std::size_t word) { return dtt::milliseconds(std::stoll(words[word])); };
        const auto role = [&] { return static_cast<dtt::access_role>(std::stoi(words[1])); };
        if (verb == "keyed") {
            const dtt::secret_key secret = words[2].empty() ? dtt::generate_secret_key() : key(2);
            return hex(nodes_.put(name, dtt::node(dtt::config().use_testnet(testnet_.bootstrap()).set_all(words[1]).secret_key(secret))).id());
        }
        if (verb == "inspect") {
            const dtt::ticket ticket(name);
            return ticket.name() + "," + (ticket.owner() ? hex(*ticket.owner()) : "") + "," + flag(ticket.is_invitation());
        }
        if (verb == "invite_named") return topics_[name].invite_named(role(), words[3], time(2)).text();
        if (verb == "remove_with") return report(topics_[name].remove_with(key(1), static_cast<dtt::kept_history>(std::stoi(words[2])), time(3)));
        if (verb == "collect") return report(words[2].empty() ? topics_[name].collect_history(key(1)) : topics_[name].collect_history(key(1), {key(2)}));
        if (verb == "any_with") {
            dtt::request_any_options options{words[3]};
            if (!words[4].empty()) options.wait = time(4);
            const dtt::member_response response = topics_[name].request_any(bytes(words[1]), time(2), options);
            return hex(response.member) + "," + hex(response.content);
        }
        if (verb == "join_with") {
            const dtt::schedule schedule;
            const auto begins = schedule.change(std::chrono::system_clock::time_point(time(5)), words[6]);
            dtt::join_options options;
            options.config(dtt::config().delivery_max_payload(std::stoul(words[3]))).rotate(schedule);
            if (!words[4].empty()) options.timeout(time(4));
            topics_.put(name, nodes_[words[1]].join(dtt::ticket(words[2]), options));
            return std::to_string(unix_ms(begins));
        }
        if (verb == "derive") return dtt::ticket::from_secret(name, words[1]).text();
        if (verb == "public") return dtt::ticket::public_topic(name).text();
        if (verb == "is_closed") return flag(nodes_[name].is_closed());
        if (verb == "testnet") return "impossible";
        if (verb == "cursor") return std::to_string(topics_[name].cursor_before(std::stoull(words[1])));
        if (verb == "about") return about(topics_[name]);
        if (verb == "mode") return change_mode(nodes_[name], words[1]);
        if (verb == "sync") return flag(nodes_[name].sync(time(1)));
        if (verb == "sync_report") {
            const dtt::sync_report report = nodes_[name].sync_report(time(1));
            return report.outcome + "," + flag(report.keeper_answered);
        }
        if (verb == "managed") return dtt::ticket::managed(key(0)).text();
        if (verb == "invite") return topics_[name].invite(role(), std::chrono::milliseconds(std::stoll(words[2]))).text();
        if (verb == "access") {
            const dtt::access_list list =
                words[1].empty() ? topics_[name].access() : topics_[name].access_after(std::stoull(words[1]));
            std::string text = std::to_string(list.version) + "," + hex(list.members[0].first) + "," + flag(list.has_conflict);
            for (const auto &entry : list.members) text += "," + hex(entry.first) + "=" + std::to_string(static_cast<int>(entry.second));
            for (const auto &removed : list.removed) text += "," + hex(removed);
            return text;
        }
        if (verb == "ticket") return topics_[name].ticket(true).text();
        if (verb == "request") return request(topics_[name], words, woken);
        if (verb == "any") return request_any(topics_[name], words, woken);
        if (verb == "path") {
            const auto path = nodes_[name].path(key(1));
            return path ? (path->relayed ? "true," : "false,") + std::to_string(path->round_trip.count() / 1000) : "none";
        }
        if (verb == "stop") {
            nodes_[name].close();
        } else if (verb == "close") {
            topics_[name].close();
        } else if (verb == "join") {
            dtt::join_options options;
            if (!words[3].empty()) options.nick(words[3]);
            if (!words[4].empty()) options.status(words[4]);
            if (!words[5].empty()) options.on_request(handler(words[5]));
            topics_.put(name, nodes_[words[1]].join(dtt::ticket(words[2]), options));
        } else if (verb == "joined") {
            topics_[name].joined();
        } else if (verb == "revoke") {
            topics_[name].cancel_invitation(dtt::ticket(words[1]));
        } else if (verb == "grant") {
            topics_[name].grant({key(2), key(3)}, role());
        } else if (verb == "grant_named") {
            topics_[name].grant_named({key(2)}, role(), words[3]);
        } else if (verb == "names") {
            const dtt::access_list list = topics_[name].access();
            for (const auto &entry : list.names) say(id, "item", hex(entry.first), entry.second);
        } else if (verb == "invitations") {
            for (const dtt::open_invitation &it : topics_[name].invitations()) {
                say(id, "item", it.handle, static_cast<int>(it.role), it.name, hex(it.issuer), it.expires_in.count());
            }
        } else if (verb == "revoke_handle") {
            topics_[name].cancel_invitation_by_handle(words[1]);
        } else if (verb == "join_access") {
            dtt::join_options options;
            if (!words[3].empty()) options.access_dir(words[3]);
            if (!words[4].empty()) options.access_source(key(4));
            topics_.put(name, nodes_[words[1]].join(dtt::ticket(words[2]), options));
        } else if (verb == "join_name") {
            topics_.put(name, nodes_[words[1]].join(words[2], words[3]));
        } else if (verb == "join_id") {
            topics_.put(name, nodes_[words[1]].join_id(key(2), words[3]));
        } else if (verb == "create_topic") {
            const dtt::node &node = nodes_[words[1]];
            topics_.put(name, node.join(dtt::ticket::managed(node.id())));
        } else if (verb == "dial") {
            // Only join_peer takes addresses, which join_peers then knows.
            const dtt::node &peer = nodes_[words[1]];
            topics_[name].join_peer(peer.id(), peer.addresses());
            topics_[name].join_peers({peer.id()});
        } else if (verb == "observe") {
            while (const auto event = queues_[name].next()) tell_state(id, *event);
        } else if (verb == "drain") {
            while (const auto event = queues_[name].try_recv()) tell_state(id, *event);
        } else if (verb == "unsubscribe") {
            queues_[name].close();
        } else if (verb == "first") {
            dtt::value_watch watch = topics_[name].watch(bytes(words[1]));
            if (const auto value = watch.recv(0ms)) tell(id, *value);
            watch.close();
            while (watch.next()) continue;
        } else if (verb == "serve") {
            dtt::request_queue requests = topics_[name].requests();
            if (const auto asked = requests.next()) asked->answer(asked->data());
        } else if (verb == "to_neighbors") {
            topics_[name].broadcast_neighbors(bytes(words[1]));
        } else if (verb == "holders") {
            const dtt::message_id sent = topics_[name].post(bytes(words[1]));
            topics_[name].confirm(sent, 0, dtt::forever);
            for (const dtt::member &member : topics_[name].holders(sent)) tell(id, "joined", member);
        } else if (verb == "flush") {
            topics_[name].flush();
        } else if (verb == "delete_log") {
            topics_[name].delete_log();
        } else if (verb == "stolen") {
            topics_[name].remove_stolen(key(1));
        } else if (verb == "set" || verb == "delete") {
            std::optional<std::size_t> stores;
            if (!words[2].empty()) stores = std::stoul(words[2]);
            const dtt::milliseconds limit(std::stoll(words[3]));
            if (verb == "delete") topics_[name].erase(bytes(words[1]), stores, limit);
            for (std::size_t at = 4; at < words.size(); at++) topics_[name].set(bytes(words[1]), bytes(words[at]), stores, limit);
        } else if (verb == "get") {
            if (const auto value = topics_[name].get(bytes(words[1]))) tell(id, *value);
        } else if (verb == "values") {
            const dtt::topic &topic = topics_[name];
            const std::string filter = bytes(words[1]);
            const auto table = words[2].empty() ? topic.local_values(filter) : topic.values(filter, dtt::milliseconds(std::stoll(words[2])));
            for (const auto &entry : table) tell(id, entry.second);
        } else if (verb == "follow") {
            dtt::value_watch watch = topics_[name].watch(bytes(words[1]));
            while (const auto value = watch.next()) tell(id, *value);
        } else if (verb == "commit") {
            topics_[name].commit(std::stoull(words[1]));
        } else if (verb == "unconfirmed") {
            for (const dtt::upload &it : topics_[name].unconfirmed(std::stoul(words[1]))) {
                say(id, "item", hex(it.id.author), it.id.session, it.id.number, hex(it.note), it.size, it.published, it.stored);
            }
        } else if (verb == "send_file") {
            topics_[name].send_file(words[1], bytes(words[2]));
        } else if (verb == "save") {
            save(id, queues_[name], topics_[words[1]], words[2], std::stoi(words[3]));
        } else if (verb == "backup") {
            topics_[name].backup(words[1]);
        } else if (verb == "remove") {
            topics_[name].remove(key(1));
        } else if (verb == "describe") {
            topics_[name].set_nick(words[1]);
            topics_[name].set_status(words[2]);
        } else if (verb == "handle") {
            topics_[name].on_request(handler(words[1]));
        } else if (verb == "members") {
            for (const dtt::member &member : topics_[name].members()) tell(id, "joined", member);
        } else if (verb == "watch") {
            dtt::events changes = topics_[name].member_changes();
            while (const auto event = changes.next()) {
                const char *kind = event->kind() == DTT_EVENT_MEMBER_LEFT ? "left" : "changed";
                tell(id, event->kind() == DTT_EVENT_MEMBER_JOINED ? "joined" : kind, event->view().member().value());
            }
        } else if (verb == "broadcast") {
            for (std::size_t at = 1; at < words.size(); at++) topics_[name].broadcast(bytes(words[at]));
        } else if (verb == "confirm") {
            const dtt::message_id sent = topics_[name].post(bytes(words[1]));
            topics_[name].confirm(sent, words[2].empty() ? 1 : std::stoul(words[2]), std::chrono::milliseconds(std::stoll(words[3])));
        } else if (verb == "subscribe") {
            const dtt::topic &topic = topics_[words[1]];
            queues_.put(name, words[2].empty() ? topic.subscribe() : topic.subscribe_after(std::stoull(words[2])));
        } else if (verb == "stored") {
            queues_.put(name, topics_[words[1]].stored_after(std::stoull(words[2])));
        } else if (verb == "read") {
            read(id, queues_[name], std::stoi(words[1]), woken);
        } else if (verb == "consume") {
            consume(id, topics_[name], words, woken);
        } else if (verb == "page") {
            const std::uint64_t cursor = words[1].empty() ? DTT_LAST_PAGE : std::stoull(words[1]);
            for (const dtt::event &entry : topics_[name].stored_before(cursor, std::stoull(words[2]))) tell(id, entry);
        } else if (verb == "answer") {
            verdicts_[name].set_value(bytes(words[1]));
        } else if (verb == "busy") {
            verdicts_[name].set_exception(std::make_exception_ptr(dtt::handler_busy()));
        } else if (verb == "refuse") {
            verdicts_[name].set_exception(std::make_exception_ptr(dtt::error(DTT_REFUSED, words[1].c_str())));
        } else if (verb == "fail") {
            verdicts_[name].set_exception(std::make_exception_ptr(std::runtime_error(words[1])));
        } else {
            throw std::invalid_argument("unknown command " + verb);
        }
        return "";
    }

    // A wait for events is ended by its timeout.
    static void save(const std::string &id, dtt::events &queue, const dtt::topic &topic, const std::string &folder, int left) {
        while (left > 0) {
            const dtt::event event = *queue.recv();
            if (const auto file = topic.save_piece(event, folder)) {
                say(id, "item piece", hex(file->note), file->size, file->saved, file->path.value_or(""));
            } else if (event.is_message()) {
                say(id, "item none");
            }
            if (event.is_message()) left--;
        }
    }

    static void read(const std::string &id, dtt::events &queue, int left, wakeup &woken) {
        try {
            for (; left > 0; woken.check()) {
                const auto event = queue.recv(10ms);
                if (event) tell(id, *event);
                if (event && event->is_message()) left--;
            }
        } catch (const dtt::error &error) {
            if (error.status() != DTT_CLOSED) throw;
        }
    }

    dtt::testnet testnet_{2};
    named<dtt::node> nodes_;
    named<dtt::topic> topics_;
    named<dtt::events> queues_;
    named<std::promise<std::string>> verdicts_;
    std::atomic<unsigned> calls_{0};
};

struct session {
    // A call's callback may still run after the call is freed, so these outlive the nodes.
    std::map<std::string, wakeup> wakeups;
    driver commands;
    std::vector<std::future<void>> running;
};

std::atomic<int> caught_signal{0};

// Returns if main should return.
void end_process(const std::string &id, const std::string &how) {
    std::signal(SIGTERM, [](int number) { caught_signal = number; });
    say(id, "ok");
    if (how == "exit") std::exit(0);
    while (how == "signal" && !caught_signal) std::this_thread::sleep_for(1ms);
}

} // namespace

int main() {
    std::ios::sync_with_stdio(false);
    std::cin.tie(nullptr);
    auto state = std::make_unique<session>();
    auto &commands = state->commands;
    auto &running = state->running;
    for (std::string line; std::getline(std::cin, line);) {
        words_t words;
        std::istringstream parts(line + ' ');
        for (std::string word; std::getline(parts, word, ' ');) words.push_back(word);
        if (words[1] == "end") {
            end_process(words[0], words[2]);
            // The other threads go on using it.
            static_cast<void>(state.release());
            return 0;
        }
        wakeup &woken = state->wakeups[words[0]];
        if (words[1] == "cancel") {
            woken.ring(true);
            continue;
        }
        const auto has_ended = [](const std::future<void> &one) { return one.wait_for(0s) == std::future_status::ready; };
        running.erase(std::remove_if(running.begin(), running.end(), has_ended), running.end());
        running.push_back(std::async(std::launch::async, [&commands, &woken, words]() noexcept {
            commands.run(words[0], words[1], words_t(words.begin() + 2, words.end()), woken);
        }));
    }
}
