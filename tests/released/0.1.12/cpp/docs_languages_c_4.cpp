#include <dtt.hpp>

#include <cstdlib>

inline dtt::config notes_config(const std::string &folder) {
    dtt::config config;
    if (const char *bootstrap = std::getenv("DTT_BOOTSTRAP")) config.use_testnet(bootstrap);
    config.dir(folder).log_path("notes.log").log_reader("notes");
    return config;
}

#include <iostream>

void print(const std::string &line) { std::cout << line + "\n" << std::flush; }

void publish(const dtt::topic &topic, const std::string &note) {
    const dtt::message_id id = topic.post(note);        // the note is in this node's log
    try {
        topic.confirm(id);                              // and now on another member's disk
        print("confirmed: " + note);
    } catch (const dtt::error &error) {
        if (error.status() != DTT_TIMEOUT) throw;
        print("not confirmed yet: " + note);
    }
}

int main(int argc, char **argv) try {
    const char *secret = std::getenv("SECRET");
    if (argc != 2 || secret == nullptr) throw std::runtime_error("usage: SECRET=... notes FOLDER");

    dtt::node node(notes_config(argv[1]));
    dtt::topic topic = node.join("notes", secret);
    print("this is " + dtt::hex(node.id()));
    {
        dtt::events events = topic.subscribe();         // its destructor ends the callback before the node closes
        events.on_event([&](dtt::event_view event) {    // on a thread of the library; an exception ends the program
            if (event.is_message()) print("note: " + std::string(event.data().text()));
            if (event.kind() == DTT_EVENT_MISSED || event.kind() == DTT_EVENT_LAGGED) print("some notes may be missing");
            if (event.cursor() != 0) topic.commit(event.cursor());      // only after the note is handled
        });
        for (std::string note; std::getline(std::cin, note);) publish(topic, note);
    }
    node.close();
} catch (const std::exception &error) {
    std::cerr << error.what() << std::endl;
    return 1;
}
