// Destructors, exceptions and canceled calls lose no message in silence, and hold up no program that has to end.
//
// No test measures a time. A wait that should have ended lasts for an hour, and meets the runner's timeout.
#include "callback_probe.hpp"

#include <poll.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <sstream>

namespace {

constexpr std::string_view loss = "no other member has acknowledged";

// A folder that lasts as long as this object.
class temporary_folder {
public:
    temporary_folder() { std::filesystem::create_directory(path_); }
    temporary_folder(const temporary_folder &) = delete;
    temporary_folder &operator=(const temporary_folder &) = delete;
    ~temporary_folder() { std::filesystem::remove_all(path_); }
    std::string file(const char *name) const { return (path_ / name).string(); }

private:
    const std::filesystem::path path_ = std::filesystem::temp_directory_path() / ("dtt-losses-" + std::to_string(getpid()));
};

// Runs a function, and returns what the process writes to standard error meanwhile.
template <class F>
std::string stderr_of(F function) {
    const temporary_folder folder;
    const int before = dup(STDERR_FILENO);
    check(before >= 0, "standard error is saved");
    check(std::freopen(folder.file("stderr").c_str(), "w", stderr) != nullptr, "standard error is redirected");
    function();
    std::fflush(stderr);
    dup2(before, STDERR_FILENO);
    close(before);

    std::ostringstream text;
    text << std::ifstream(folder.file("stderr")).rdbuf();
    return text.str();
}

bool has(const std::string &text, std::string_view part) { return text.find(part) != std::string::npos; }

std::string next_message(dtt::events &events) {
    while (const auto event = events.next()) {
        if (event->is_message()) return std::string(event->data().text());
    }
    return "the end";
}

dtt::node patient_node(const dtt::testnet &testnet) { return dtt::node(testnet.config().close_timeout(1h)); }

// If the destructor did not wait, the next join would end the topic before it had met the reader.
void a_destructor_delivers(const dtt::testnet &testnet) {
    const dtt::node readers_node(testnet.config());
    const dtt::topic reader = readers_node.join(dtt::ticket::create());
    dtt::events events = reader.subscribe();
    const dtt::node node = patient_node(testnet);
    const std::vector<std::string> jobs{"first", "second", "third"};

    for (const std::string &job : jobs) node.join(reader.ticket(true)).broadcast(job);
    for (const std::string &job : jobs) check(next_message(events) == job, "each job's message has arrived");
}

void a_destructor_warns_of_a_loss(const dtt::testnet &testnet) {
    const dtt::node node(testnet.config().close_timeout(500ms));
    const auto job = [&] { node.join(dtt::ticket::create()).broadcast("unheard"); };
    check(has(stderr_of(job), loss), "without a log function, standard error has the warning");

    std::atomic<bool> has_warned{false};
    dtt::set_log(DTT_LOG_WARN, [&](dtt_log_level_t, std::string_view, std::string_view message) {
        if (has(std::string(message), loss)) has_warned = true;
    });
    check(stderr_of(job).empty(), "with a log function, standard error has nothing");
    while (!has_warned) std::this_thread::sleep_for(1ms);
    dtt::set_log(DTT_LOG_OFF, {});
}

void a_destructor_leaves_the_topic_to_another_object(const dtt::testnet &testnet) {
    const dtt::node node = patient_node(testnet);
    const dtt::ticket ticket = dtt::ticket::create();
    const dtt::topic kept = node.join(ticket);
    node.join(ticket).broadcast("unheard");
    check(kept.state() != DTT_STATE_CLOSED, "the topic is open");
    kept.end_close_wait();
}

void an_exception_ends_the_wait_of_a_destructor(const dtt::testnet &testnet) {
    std::string caught;
    const std::string written = stderr_of([&] {
        try {
            const dtt::node node = patient_node(testnet);
            const dtt::topic topic = node.join(dtt::ticket::create());
            topic.broadcast("unheard");
            throw std::runtime_error("the job has failed");
        } catch (const std::runtime_error &failed) {
            caught = failed.what();
        }
    });
    check(caught == "the job has failed", "the exception is not masked");
    check(has(written, loss), "the loss is told all the same");
}

void another_thread_ends_the_wait_of_close(const dtt::testnet &testnet) {
    dtt::node node = patient_node(testnet);
    const dtt::topic topic = node.join(dtt::ticket::create());
    topic.broadcast("unheard");
    auto closing = std::async(std::launch::async, [&] { node.close(); });
    while (!node.is_closed()) std::this_thread::sleep_for(1ms);

    node.end_close_wait();
    std::string reported;
    try {
        closing.get();
    } catch (const dtt::error &failed) {
        reported = failed.what();
    }
    check(has(reported, loss), "close reports the loss");
}

void canceling_close_async_ends_its_wait(const dtt::testnet &testnet) {
    const dtt::node node = patient_node(testnet);
    dtt::topic topic = node.join(dtt::ticket::create());
    topic.broadcast("unheard");
    dtt::events events = topic.subscribe();
    {
        dtt::pending_call call;
        check(!call.attempt([&] { topic.close_async(); }), "closing waits");
    }
    check(next_message(events) == "the end", "the topic closes");
}

void a_canceled_close_async_warns_of_its_loss(const dtt::testnet &testnet) {
    const dtt::node node = patient_node(testnet);
    dtt::topic topic = node.join(dtt::ticket::create());
    topic.broadcast("unheard");

    // The warning comes from another thread, so this test waits until standard error has some text.
    const std::string written = stderr_of([&] {
        {
            dtt::pending_call call;
            check(!call.attempt([&] { topic.close_async(); }), "closing waits");
        }
        while (lseek(STDERR_FILENO, 0, SEEK_CUR) == 0) std::this_thread::sleep_for(1ms);
    });
    check(has(written, loss), "standard error has the warning");
}

void the_exit_warns_of_a_loss(const dtt::testnet &testnet, const std::string &program) {
    const std::string command = program + " " + testnet.bootstrap();
    int status = -1;
    // NOLINTNEXTLINE(bugprone-command-processor): the command is this program.
    const std::string written = stderr_of([&] { status = std::system(command.c_str()); });
    check(status == 0 && has(written, loss), "a process that exits with an open topic tells of its loss");
}

[[noreturn]] void exit_with_an_open_topic(const char *bootstrap) {
    const dtt::node node(dtt::config().use_testnet(bootstrap).close_timeout(500ms));
    const dtt::topic topic = node.join(dtt::ticket::create());
    topic.broadcast("unheard");
    std::exit(0);
}

void a_queue_ends_while_its_callback_commits_on_a_suspended_node(const dtt::testnet &testnet) {
    const temporary_folder folder;
    dtt::node node(testnet.config().log_path(folder.file("log")).log_reader("printer"));
    const dtt::topic topic = node.join(dtt::ticket::create());
    topic.broadcast("first");
    topic.broadcast("second");
    {
        std::promise<void> is_handling;
        std::promise<void> is_suspended;
        dtt::events events = topic.subscribe();
        events.on_event([&](dtt::event_view event) {
            if (!event.is_message()) return;
            is_handling.set_value();
            is_suspended.get_future().wait();
            topic.commit(event.cursor());
        });
        is_handling.get_future().wait();
        node.suspend();
        is_suspended.set_value();
    }

    node.resume();
    dtt::events again = topic.subscribe();
    check(next_message(again) == "first", "the message whose commit has failed comes again");
    node.close();
}

void pending_commits_are_saved_in_the_order_of_their_calls(const dtt::testnet &testnet) {
    constexpr std::size_t commits = 100;
    const temporary_folder folder;
    dtt::node node(testnet.config().log_path(folder.file("log")).log_reader("printer"));
    const dtt::topic topic = node.join(dtt::ticket::create());
    for (std::size_t number = 0; number <= commits; number++) topic.broadcast(std::to_string(number));
    const std::vector<dtt::event> stored = topic.stored_before(DTT_LAST_PAGE, commits + 1);

    node.suspend();
    std::vector<dtt::pending_call> calls(commits);
    const auto attempt = [&](std::size_t at) { return calls[at].attempt([&] { topic.commit(stored[at].cursor()); }); };
    for (std::size_t at = 0; at < commits; at++) check(!attempt(at), "a commit waits while the node is suspended");
    node.resume();
    for (std::size_t at = 0; at < commits; at++) {
        pollfd ready{calls[at].fd(), POLLIN, 0};
        while (!attempt(at)) poll(&ready, 1, -1);
    }

    dtt::events events = topic.subscribe();
    check(next_message(events) == std::to_string(commits), "the reader begins after the last call's cursor");
    node.close();
}

void the_exception_of_a_callback_is_told(const dtt::testnet &testnet) {
    const dtt::node node(testnet.config());
    const dtt::topic topic = node.join(dtt::ticket::create());
    const std::string written = stderr_of([&] {
        std::atomic<bool> was_called{false};
        // The queue begins with the topic's state.
        dtt::events events = topic.subscribe();
        events.on_event([&](dtt::event_view) {
            was_called = true;
            throw std::runtime_error("the database is down \xff");
        });
        while (!was_called) std::this_thread::sleep_for(1ms);
    });
    check(has(written, "the database is down"), "standard error has the exception's text");
}

} // namespace

int main(int argc, char **argv) {
    if (argc == 2) exit_with_an_open_topic(argv[1]);

    const dtt::testnet testnet(2);
    a_destructor_delivers(testnet);
    a_destructor_warns_of_a_loss(testnet);
    a_destructor_leaves_the_topic_to_another_object(testnet);
    an_exception_ends_the_wait_of_a_destructor(testnet);
    another_thread_ends_the_wait_of_close(testnet);
    canceling_close_async_ends_its_wait(testnet);
    a_canceled_close_async_warns_of_its_loss(testnet);
    the_exit_warns_of_a_loss(testnet, argv[0]);
    a_queue_ends_while_its_callback_commits_on_a_suspended_node(testnet);
    pending_commits_are_saved_in_the_order_of_their_calls(testnet);
    the_exception_of_a_callback_is_told(testnet);
}
