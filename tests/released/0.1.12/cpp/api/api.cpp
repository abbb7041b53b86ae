// What dtt.hpp adds to dtt.h: handles that free themselves, exceptions, values, lambdas.
#include <dtt.hpp>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <thread>

#define CHECK(condition)                                                                                               \
    do {                                                                                                               \
        if (!(condition)) {                                                                                            \
            std::fprintf(stderr, "%s:%d: not so: %s\n", __FILE__, __LINE__, #condition);                               \
            std::abort();                                                                                              \
        }                                                                                                              \
    } while (0)

using namespace std::chrono_literals;

#include "setters.hpp"

template <class F>
static dtt_status_t thrown(F call, const char *text) {
    try {
        call();
    } catch (const dtt::error &error) {
        CHECK(std::string(error.what()).find(text) != std::string::npos);
        CHECK(std::string(error.name()) == dtt_status_name(error.status()));
        return error.status();
    }
    return DTT_OK;
}

/* As CLOSED in test.h: a machine that is too slow for the limit of closing closes once more. */
template <class F>
static void closed(F close) {
    auto until = std::chrono::steady_clock::now() + 60s;
    for (dtt_status_t status = DTT_TIMEOUT; status != DTT_OK;) {
        CHECK(std::chrono::steady_clock::now() < until);
        status = thrown(close, "");
        CHECK(status == DTT_OK || status == DTT_TIMEOUT);
    }
}

/* As be_patient in test.h. */
static dtt::config config_of(const dtt::testnet &testnet) {
    dtt::config config = testnet.config();
    if (std::getenv("DTT_TEST_SLOW") != nullptr) config.dht_request_timeout(10s).dht_get_timeout(60s).dht_put_timeout(60s);
    return config;
}

static void hear(dtt::events &events, std::string_view text) {
    for (;;) {
        auto event = events.recv(60s);
        CHECK(event);
        if (event->is_message() && event->data().text() == text) return;
    }
}

static void errors() {
    CHECK(thrown([] { dtt::testnet(1); }, "nodes: 1") == DTT_INVALID_ARGUMENT);
    dtt::config config;
    every_setter(config);
    CHECK(dtt::config::keys().size() > 30);
    CHECK(thrown([&] { config.set("relay", "disabled"); }, "did you mean relays?") == DTT_UNKNOWN_OPTION);
    CHECK(thrown([&] { config.event_capacity(0); }, "event_capacity: 0 is given, 1 to") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.dht_get_timeout(-1s); }, "dht.get_timeout: ") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.dht_get_timeout(dtt::forever); }, "dht.get_timeout: ") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.dht_bootstrap({"a:1,b:2"}); }, "dht.bootstrap: \"a:1,b:2\" is a list in one entry") ==
          DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.dht_bootstrap({"default"}); }, "dht.bootstrap: \"default\" is a word") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.bind_addresses({""}); }, "bind_addresses: \"\" is an empty entry") == DTT_INVALID_ARGUMENT);
    CHECK(config.dht_get_timeout(2500ms).dht_put_timeout(1min).get("dht.get_timeout") == "2500ms");
    config = dtt::config();
    config.dht_bootstrap({});
    CHECK(thrown([&] { config.validate(); }, "dht.bootstrap: the list is empty") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { dtt::node{config}; }, "dht.bootstrap") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([&] { config.set_all("dht.retries=5,event_capacity=x"); }, "event_capacity") == DTT_INVALID_ARGUMENT);
    CHECK(config.set_all("dht.retries=5,dht.bootstrap=a:1,b:2").get("dht.bootstrap") == "a:1,b:2");
    CHECK(thrown([&] { dtt::join_options().config(dtt::config().port_mapping(false)); }, "port_mapping: ") ==
          DTT_INVALID_ARGUMENT);
    CHECK(dtt::hex(dtt::topic_id("")).substr(0, 8) == "cf83e135");
    CHECK(dtt::version() == DTT_VERSION);
    dtt::id no_key{};
    no_key[0] = 2;
    CHECK(thrown([&] { dtt::check_node_id(no_key); }, "") == DTT_INVALID_ARGUMENT);
    dtt::check_node_id(dtt::id_of(dtt::generate_secret_key()));
    auto slot = dtt::slot_of(dtt::topic_id("a"), 1), next = dtt::slot_of(dtt::topic_id("a"), 2);
    CHECK(slot.target == dtt::slot_of(dtt::topic_id("a"), 1).target && slot.target != next.target);
    CHECK(slot.salt != next.salt && slot.public_key != decltype(slot.public_key){});
    dtt::testnet testnet(2);
    dtt::testnet moved = std::move(testnet);
    CHECK(!moved.bootstrap().empty());
    CHECK(thrown([&] { (void)testnet.bootstrap(); }, "moved") == DTT_NULL);
    CHECK(thrown([&] { (void)testnet.config(); }, "testnet") == DTT_NULL);
}

// When a queue with a callback has gone, or was assigned to, none of its calls runs, and none comes.
static void a_queue_outlives_its_calls() {
    dtt::testnet testnet(2);
    dtt::node node(config_of(testnet));
    dtt::topic topic = node.join_id(dtt::topic_id("scope"), "secret");
    CHECK(topic.id() == dtt::topic_id("scope"));
    topic.join_peers({});
    CHECK(topic.dht_health().size() == DTT_NODE_STATS);
    for (bool is_assigned : {false, true}) {
        std::atomic<bool> inside{false}, gone{false}, late{false};
        {
            dtt::events events = topic.subscribe();
            events.on_event([&](dtt::event_view) {
                inside = true;
                std::this_thread::sleep_for(200ms);
                if (gone) late = true;
            });
            while (!inside) std::this_thread::yield();
            if (is_assigned) {
                events = topic.subscribe();
                gone = true;
                std::this_thread::sleep_for(300ms);
                CHECK(events.recv(10s));
            }
        }
        gone = true;
        std::this_thread::sleep_for(300ms);
        CHECK(!late);
    }
}

// A ticket lets others in. Who comes later hears what was said before, and by whom.
static void tickets() {
    CHECK(thrown([] { dtt::ticket("my secret"); }, "ticket: it does not begin with \"dtt\"") == DTT_INVALID_ARGUMENT);
    CHECK(thrown([] { dtt::ticket::create("a\nb"); }, "name: ") == DTT_INVALID_ARGUMENT);
    const dtt::ticket ticket = dtt::ticket::create("Book club");
    const dtt::ticket received(ticket.text());
    CHECK(received.name() == "Book club" && dtt::ticket::create().name().empty());
    dtt::testnet testnet;
    dtt::node alice(config_of(testnet)), bob(config_of(testnet));
    dtt::topic hers = alice.join(ticket);
    CHECK(hers.ticket().text() == ticket.text() && hers.ticket(true).text().size() > ticket.text().size());
    const std::string large(1 << 20, 'x');
    hers.broadcast("early");
    hers.broadcast(large);
    dtt::topic his = bob.join(received, dtt::join_options().config(dtt::config().delivery_history(10)));
    dtt::events events = his.subscribe();
    for (std::uint64_t number = 0; number < 2;) {
        auto event = events.recv(400s);
        CHECK(event);
        if (!event->is_message()) continue;
        const dtt::event_view message = event->view();
        CHECK(message.data().text() == (number == 0 ? "early" : large));
        CHECK(event->author() == alice.id() && message.number() == number++ && message.is_replayed());
        CHECK(message.is_signed() && message.session() > 0);
        const auto age = std::chrono::system_clock::now() - message.sent_at().value();
        CHECK(age > -2s && age < 10min);
    }

    dtt::topic old = alice.join_id(dtt::topic_id("old"), "secret"), other = bob.join_id(dtt::topic_id("old"), "secret");
    CHECK(old.protocol() == 1 && thrown([&] { (void)old.ticket(); }, "protocol: v1") == DTT_INVALID_ARGUMENT);
    CHECK(old.wait_joined(400s) && other.wait_joined(400s));
    events = other.subscribe();
    old.broadcast("old");
    for (bool heard = false; !heard;) {
        auto event = events.recv(60s);
        CHECK(event && !event->author() && !event->view().sent_at());
        heard = event->is_message();
    }
    dtt::topic by_name = alice.join(dtt::ticket::from_secret("name", "secret"));
    CHECK(by_name.id() == bob.join("name", "secret").id());
}

// Members ask each other, and know each other's name.
static void requests_and_members() {
    dtt::testnet testnet;
    dtt::node alice(config_of(testnet)), bob(config_of(testnet));
    const dtt::ticket ticket = dtt::ticket::create();
    dtt::topic hers = alice.join(ticket), his = bob.join(ticket);
    CHECK(hers.wait_joined(400s) && his.wait_joined(400s));

    auto alive = std::make_shared<std::atomic<int>>(0);
    his.on_request([alive](const dtt::request &request) {
        ++*alive;
        // Upgrade step: "To refuse with a text, raise the error `REFUSED` yourself"
        if (request.data().text() == "throw") throw dtt::error(DTT_REFUSED, "too late");
        if (request.data().text() == "throw a number") throw 7;
        return std::string(request.data().text()) + "!";
    });
    hers.on_request([&](dtt::request request) {
        CHECK(request.author() == bob.id() && request.is_open());
        if (request.data().text() == "throw") throw std::runtime_error("it has the request");
        std::thread([request = std::move(request)] { request.answer(std::vector<std::uint8_t>{1, 2, 3}); }).detach();
    });
    CHECK(dtt::bytes_view(hers.request(bob.id(), "hello", 400s)).text() == "hello!");
    CHECK(his.request(alice.id(), "", 400s) == (std::vector<std::uint8_t>{1, 2, 3}));
    CHECK(thrown([&] { hers.request(bob.id(), "throw", dtt::forever); }, "refuses the request: too late") == DTT_REFUSED);
    CHECK(thrown([&] { hers.request(bob.id(), "throw a number"); }, "the handler has failed") == DTT_REFUSED);
    CHECK(thrown([&] { his.request(alice.id(), "throw"); }, "gave no answer") == DTT_REFUSED);
    CHECK(thrown([&] { his.request(bob.id(), ""); }, "member: ") == DTT_INVALID_ARGUMENT);
    CHECK(*alive == 3);

    his.set_nick("Bob");
    his.set_status("idle");
    CHECK(thrown([&] { his.set_status(std::string(1025, 'x')); }, "at most 1024") == DTT_INVALID_ARGUMENT);
    std::vector<dtt::member> members;
    while (members.size() != 1 || members[0].nick != "Bob") members = hers.members();
    CHECK(members[0].id == bob.id() && dtt::bytes_view(members[0].status).text() == "idle");
    const auto age = std::chrono::system_clock::now() - members[0].since.value();
    CHECK(age > -2s && age < 10min);
    dtt::events events = hers.subscribe();
    closed([&] { bob.close(); });
    CHECK(alive.use_count() == 1);
    for (std::optional<dtt::member> member; !member || member->nick != "Bob";) {
        auto event = events.recv(60s);
        CHECK(event);
        member = event->view().member();
        CHECK(member.has_value() == (event->kind() >= DTT_EVENT_MEMBER_JOINED));
    }
    // Before what its callback refers to.
    closed([&] { alice.close(); });
}

static void remembers() {
    dtt::testnet testnet;
    const std::string path = (std::filesystem::temp_directory_path() / "dtt-api-").string() + std::to_string(std::chrono::steady_clock::now().time_since_epoch().count()) + ".log";
    dtt::node alice(config_of(testnet)), bob(config_of(testnet));
    dtt::schedule schedule;
    const auto past = schedule.change(std::chrono::system_clock::now() - std::chrono::hours(24), "new secret");
    CHECK(past < std::chrono::system_clock::now());
    dtt::join_options options;
    options.config(dtt::config().log_path(path)).rotate(schedule);
    std::uint64_t cursor = 0;
    dtt::message_id second{};
    {
        dtt::topic hers = alice.join("remembers", "secret", options);
        const dtt::message_id first = hers.post("one");
        second = hers.post("two");
        CHECK(first.author == alice.id() && first.number == 0 && second.number == 1 && first.session == second.session);
        dtt::events events = hers.subscribe_after(0);
        hear(events, "one");
        dtt::topic his = bob.join("remembers", "secret", dtt::join_options().rotate(schedule));
        CHECK(hers.wait_joined(400s) && his.wait_joined(400s));
        CHECK(thrown([&] { his.subscribe_after(0); }, "log.path: ") == DTT_INVALID_ARGUMENT);
        CHECK(hers.holders({alice.id(), first.session, 99}).empty());
        closed([&] { hers.close(); });
    }
    dtt::topic hers = alice.join("remembers", "secret", options);
    dtt::events events = hers.subscribe_after(0);
    while (cursor == 0) {
        const auto event = events.next();
        CHECK(event);
        if (event->is_message()) cursor = event->view().cursor();
    }
    dtt::events rest = hers.subscribe_after(cursor);
    hear(rest, "two");
    closed([&] { alice.close(); });
    std::remove(path.c_str());
}

static void a_trimmed_log() {
    dtt::testnet testnet;
    const std::string path = (std::filesystem::temp_directory_path() / "dtt-trimmed-").string() + std::to_string(std::chrono::steady_clock::now().time_since_epoch().count()) + ".log";
    dtt::node node(config_of(testnet));
    dtt::join_options options;
    options.config(dtt::config().log_path(path).log_size(20000));
    dtt::topic topic = node.join("trimmed", "secret", options);
    dtt::message_id last{};
    for (int count = 0; count < 40; count++) last = topic.post(std::string(1000, 'x'));
    topic.flush();
    CHECK(topic.stats()[DTT_STAT_STORED_BYTES] > 0 && topic.stats()[DTT_STAT_STORE_FAILING] == 0);
    closed([&] { topic.close(); });

    topic = node.join("trimmed", "secret", options);
    std::uint64_t next = 0, missed = 0;
    dtt::events all = topic.stored_after();
    while (const auto event = all.next()) {
        const dtt::event_view entry = event->view();
        CHECK(entry.session() == last.session && entry.number() == next && !entry.is_late());
        next += entry.is_message() ? 1 : *entry.missed();
        missed += *entry.missed();
    }
    CHECK(next == 40 && missed > 0 && missed < 36);
    for (std::uint64_t cursor = DTT_LAST_PAGE, before = 0; cursor != before;) {
        before = cursor;
        const std::vector<dtt::event> page = topic.stored_before(cursor, 4);
        for (auto entry = page.rbegin(); entry != page.rend() && entry->is_message(); ++entry) {
            CHECK(entry->view().number() == --next);
            cursor = entry->view().cursor();
        }
    }
    CHECK(next == missed);
    topic.delete_log();
    CHECK(topic.state() == DTT_STATE_CLOSED);
    CHECK(!node.join("trimmed", "secret", options).stored_after().next());
    CHECK(thrown([&] { node.join("no log", "secret").flush(); }, "log.path: ") == DTT_INVALID_ARGUMENT);
    closed([&] { node.close(); });
    std::remove(path.c_str());
}

static void suspends() {
    dtt::testnet testnet(2);
    dtt::node node(config_of(testnet));
    node.suspend();
    CHECK(node.sync(60s) && node.is_suspended());
    dtt::topic alone = node.join_id(dtt::topic_id("alone"), "secret");
    CHECK(!node.sync(10ms));
    node.resume();
    CHECK(!node.is_suspended());
    closed([&] { node.close(); });
    CHECK(thrown([&] { node.sync(1s); }, "closed") == DTT_CLOSED);
}

static void a_pair() {
    std::atomic<int> lines{0};
    dtt::set_log(DTT_LOG_DEBUG, [&](dtt_log_level_t, std::string_view target, std::string_view) {
        lines += !target.empty();
    });
    dtt::testnet testnet;
    auto key = dtt::generate_secret_key();
    dtt::node alice(config_of(testnet).secret_key(key)), bob(config_of(testnet));
    CHECK(alice.id() == dtt::id_of(key));
    auto alike = [](const dtt::id &topic, std::uint64_t minute, const std::array<std::uint8_t, 32> &secret) {
        auto seed = topic;
        seed[0] = static_cast<std::uint8_t>(minute);
        seed[1] = secret[1];
        return seed;
    };
    dtt::topic hers = alice.join("c++", "secret", dtt::join_options().rotate(alike));
    dtt::topic his = bob.join("c++", "secret", dtt::join_options().rotate(alike));
    CHECK(hers.wait_joined(400s) && his.wait_joined(400s));
    CHECK(hers.neighbors() == std::vector<dtt::id>{bob.id()});
    CHECK(hers.id() == his.id() && hers.id() != dtt::topic_id("c++") && hers.protocol() == 2 && hers.state() == DTT_STATE_JOINED);

    // In this order they get each event: what has been read is queued for the other one.
    dtt::events called = his.subscribe(), read = his.subscribe();
    auto alive = std::make_shared<std::atomic<int>>(0);
    called.on_event([alive](dtt::event_view event) { *alive += event.is_message(); });
    hers.broadcast("hello");
    hear(read, "hello");
    hers.broadcast_neighbors(std::vector<std::uint8_t>{'n', 'e', 'a', 'r'});
    hear(read, "near");
#ifdef _WIN32
    CHECK(read.handle() != nullptr);
#else
    CHECK(read.fd() >= 0);
#endif
    while (read.try_recv()) {
    }
    CHECK(!read.recv(1ms));
    CHECK(thrown([&] { hers.broadcast(std::string((1 << 20) + 1, 'x')); }, "the limit is 1048576") == DTT_TOO_LARGE);
    CHECK(thrown([&] { called.try_recv(); }, "callback") == DTT_BUSY);
    closed([&] { called.close(); });
    CHECK(*alive == 2 && alive.use_count() == 1);
    CHECK(hers.stats()[DTT_STAT_SENT] >= 2 && alice.stats()[DTT_STAT_NODE_TOPICS] == 1);

    std::thread waiter([&] { CHECK(!read.next()); });
    std::this_thread::sleep_for(20ms);
    closed([&] { bob.close(); });
    waiter.join();
    CHECK(bob.is_closed());
    CHECK(thrown([&] { read.try_recv(); }, "closed") == DTT_CLOSED);
    CHECK(thrown([&] { his.wait_joined(1s); }, "closed") == DTT_CLOSED);
    CHECK(lines > 0);
    dtt::set_log(DTT_LOG_OFF, nullptr);

    // Moved, and gone without a word.
    dtt::node moved = std::move(alice);
    dtt::topic topic = std::move(hers);
    dtt::event kept = [&] {
        dtt::events own = topic.subscribe();
        return *own.recv(1s);
    }();
    CHECK(dtt::event(*kept).kind() == DTT_EVENT_STATE_CHANGED);
}

static void spans_and_huge_durations() {
    static_assert(dtt::duration(std::chrono::seconds::max()) == dtt::forever);
    static_assert(dtt::duration(std::chrono::duration<std::uint64_t, std::milli>::max()) == dtt::forever);
    static_assert(dtt::duration(std::chrono::seconds::min()) < 0ms);
    static_assert(dtt::duration(2min) == 120000ms);
    dtt::node node(dtt::config().use_testnet("127.0.0.1:1"));
    dtt::topic topic = node.join(dtt::ticket::create());
    auto watch = topic.watch("#");
    dtt::pending_call call;
    for (int attempt = 0; attempt < 2; attempt++) {
        CHECK(!call.attempt([&] { return watch.recv(std::chrono::seconds::max()); }));
        std::this_thread::sleep_for(20ms);
    }
#if __cplusplus >= 202002L
    std::uint8_t letters[] = {'a', 'b', 'c'};
    topic.broadcast(std::span(letters));
    CHECK(dtt::topic_id(std::as_bytes(std::span(letters).subspan(1))) == dtt::topic_id("bc"));
#endif
}

int main() {
    spans_and_huge_durations();
    errors();
    a_queue_outlives_its_calls();
    tickets();
    requests_and_members();
    remembers();
    a_trimmed_log();
    suspends();
    a_pair();
}
