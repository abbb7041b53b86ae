#include <dtt.hpp>

#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace fs = std::filesystem;

// Replaces a file in one step, so that a crash leaves no half of it. Against a loss of power, also call fsync before renaming.
inline void save(const fs::path &path, dtt::bytes_view content) {
    const fs::path draft = fs::path(path) += ".new";
    std::ofstream file(draft, std::ios::binary);
    file << content.text();
    file.close();
    if (!file) throw std::runtime_error("cannot write " + draft.string());
    fs::rename(draft, path);
}

inline dtt::secret_key load_key(const fs::path &path) {
    if (!fs::exists(path)) save(path, dtt::generate_secret_key());
    dtt::secret_key key;
    std::ifstream file(path, std::ios::binary);
    if (!file.read(reinterpret_cast<char *>(key.data()), key.size())) throw std::runtime_error("cannot read " + path.string());
    return key;
}

inline dtt::config notes_config(const fs::path &folder) {
    if (fs::create_directories(folder)) fs::permissions(folder, fs::perms::owner_all);
    dtt::config config;
    if (const char *bootstrap = std::getenv("DTT_BOOTSTRAP")) config.use_testnet(bootstrap);
    config.secret_key(load_key(folder / "key"));
    config.state_dir((folder / "state").string());      // finds the last neighbors quickly after a restart
    config.log_path((folder / "notes.log").string());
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
    const fs::path folder = argv[1];

    dtt::node node(notes_config(folder));
    dtt::topic topic = node.join("notes", secret);
    print("this is " + dtt::hex(node.id()));

    std::uint64_t cursor = 0;                           // without the file, read the whole log
    std::ifstream(folder / "cursor") >> cursor;
    dtt::events events = topic.subscribe_after(cursor);
    events.on_event([&](dtt::event_view event) {        // on a thread of the library; an exception ends the program
        if (event.is_message()) {
            print("note: " + std::string(event.data().text()));
            save(folder / "cursor", std::to_string(event.cursor()));    // only after the note is handled
        } else if (event.kind() == DTT_EVENT_MISSED || event.kind() == DTT_EVENT_LAGGED) {
            print("some notes may be missing");
        }
    });

    for (std::string note; std::getline(std::cin, note);) publish(topic, note);
    node.close();
} catch (const std::exception &error) {
    std::cerr << error.what() << std::endl;
    return 1;
}
