// libdtt for C++17: the functions of dtt.h with handles that free themselves, views, exceptions, and lambdas as
// callbacks.
//
// It is header-only. Link libdtt. dtt.h is the manual: every function here does the same as the C function of its name,
// on the same threads. A call that fails throws dtt::error with the status and the message. Functions for loops return
// normal cases as values instead: a time-out, no event, the end.

#ifndef DTT_HPP
#define DTT_HPP

// A compiler goes on after an #error, so the rest of the file is in the last branch.
#if __cplusplus < 201703L && !(defined(_MSVC_LANG) && _MSVC_LANG >= 201703L)
#error "dtt.hpp needs C++17 or newer: compile with -std=c++17 or /std:c++17, or include dtt.h instead"
#elif !defined(__cpp_exceptions) && !defined(_CPPUNWIND) && !(defined(_MSC_VER) && !defined(__clang__))
// Visual C++ compiles `throw` even without /EHsc.
#error "dtt.hpp needs exceptions: compile without -fno-exceptions, or include dtt.h instead"
#else

#include "dtt.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <chrono>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>
#if __cplusplus >= 202002L || (defined(_MSVC_LANG) && _MSVC_LANG >= 202002L)
#include <span>
#endif

// Qt defines the first of these macros, and <windows.h> the others. The end of this file restores them.
#pragma push_macro("forever")
#pragma push_macro("max")
#pragma push_macro("min")
#undef forever
#undef max
#undef min

namespace dtt {

// A view of bytes, like std::span<const std::uint8_t> of C++20.
class bytes_view {
public:
    constexpr bytes_view() noexcept = default;
    constexpr bytes_view(const std::uint8_t *data, std::size_t size) noexcept : data_(data), size_(size) {}
    bytes_view(std::string_view text) noexcept
        : data_(reinterpret_cast<const std::uint8_t *>(text.data())), size_(text.size()) {}
    bytes_view(const char *text) noexcept : bytes_view(std::string_view(text)) {}
    bytes_view(const std::string &text) noexcept : bytes_view(std::string_view(text)) {}
    bytes_view(const std::vector<std::uint8_t> &bytes) noexcept : data_(bytes.data()), size_(bytes.size()) {}
    template <std::size_t N>
    constexpr bytes_view(const std::array<std::uint8_t, N> &bytes) noexcept : data_(bytes.data()), size_(N) {}
#ifdef __cpp_lib_span
    // A span of std::byte, char or std::uint8_t.
    template <class T, std::size_t N, std::enable_if_t<sizeof(T) == 1, int> = 0>
    bytes_view(std::span<T, N> bytes) noexcept : data_(reinterpret_cast<const std::uint8_t *>(bytes.data())), size_(bytes.size()) {}
#endif

    constexpr const std::uint8_t *data() const noexcept { return data_; }
    constexpr std::size_t size() const noexcept { return size_; }
    constexpr bool empty() const noexcept { return size_ == 0; }
    constexpr const std::uint8_t *begin() const noexcept { return data_; }
    constexpr const std::uint8_t *end() const noexcept { return data_ + size_; }
    constexpr std::uint8_t operator[](std::size_t place) const { return data_[place]; }
    std::string_view text() const noexcept { return {reinterpret_cast<const char *>(data_), size_}; }
    std::vector<std::uint8_t> to_vector() const { return {begin(), end()}; }

private:
    const std::uint8_t *data_ = nullptr;
    std::size_t size_ = 0;
};

// A topic id or a node's id.
using id = std::array<std::uint8_t, DTT_ID_LEN>;
// A node's secret key. Its destructor does not wipe it from memory.
using secret_key = std::array<std::uint8_t, DTT_KEY_LEN>;
using milliseconds = std::chrono::milliseconds;
// A time-out that never comes.
inline constexpr milliseconds forever = milliseconds::max();
// The same for a Qt program, in which `forever` is a macro.
inline constexpr milliseconds no_timeout = forever;

// A duration as an argument. It takes whatever converts to milliseconds. One that is too long for them, such as seconds::max(), becomes
// `forever`, where the standard conversion would overflow.
class duration : public milliseconds {
public:
    constexpr duration() noexcept : milliseconds(0) {}
    template <class T, std::enable_if_t<std::is_convertible_v<const T &, milliseconds>, int> = 0>
    constexpr duration(const T &time) : milliseconds(saturated(time)) {}

private:
    static constexpr milliseconds saturated(milliseconds time) { return time; }
    template <class Rep, class Period>
    static constexpr milliseconds saturated(std::chrono::duration<Rep, Period> time) {
        const std::chrono::duration<double, std::milli> wide = time;
        if (wide >= forever / 2) return forever;
        if (wide <= milliseconds::min() / 2) return milliseconds::min();
        return time;
    }
};

// A call that failed.
class error : public std::runtime_error {
public:
    error(dtt_status_t status, const char *message, bool is_written = false, bool is_log_locked = false, const char *refusal = "")
        : std::runtime_error(message), status_(status), is_written_(is_written), is_log_locked_(is_log_locked), refusal_(refusal) {}
    dtt_status_t status() const noexcept { return status_; }
    const char *name() const noexcept { return dtt_status_name(status_); }
    // Whether topic::set or topic::erase has written although it has timed out: see dtt_error_is_written.
    bool is_written() const noexcept { return is_written_; }
    // Whether another process has the topic's log open, or another node runs on the `dir`: see dtt_error_is_log_locked.
    bool is_log_locked() const noexcept { return is_log_locked_; }
    // Why the call was refused, or an empty text: see dtt_error_refusal.
    std::string_view refusal() const noexcept { return refusal_.what(); }

private:
    dtt_status_t status_;
    bool is_written_;
    bool is_log_locked_;
    // Unlike a string, this is copied without throwing.
    std::runtime_error refusal_;
};

namespace detail {

template <auto Free>
struct freer {
    template <class T>
    void operator()(T *handle) const noexcept {
        Free(handle);
    }
};
template <class T, auto Free>
using handle = std::unique_ptr<T, freer<Free>>;

// A guard whose destructor waits for the callbacks that this thread has ended since the guard was made. Earlier callbacks, which the
// program has ended through dtt.h, must not hold up this thread.
//
// A setter needs the guard too, since a setter may end a rotation, or destroy a function whose captured objects have callbacks.
// A join or a sync can be the last holder of callbacks, since the program may destroy their topic during the call.
// Inside pending_call::attempt, the library leaves these callbacks to that object's destructor.
class waits_at_return {
public:
    waits_at_return() noexcept : mark_(dtt_callbacks_mark()) {}
    waits_at_return(const waits_at_return &) = delete;
    waits_at_return &operator=(const waits_at_return &) = delete;
    ~waits_at_return() {
        // The wait has a limit, since the caller may hold a lock that a running callback needs.
        constexpr std::uint64_t limit_ms = 10000;
        dtt_callbacks_wait_since(mark_, limit_ms, nullptr);
    }

private:
    std::uint64_t mark_;
};

// Frees a handle, and waits for the callbacks that end with it.
template <auto Free>
struct waiting_freer {
    template <class T>
    void operator()(T *handle) const noexcept {
        const waits_at_return waiting;
        Free(handle);
    }
};
template <class T, auto Free>
using waiting_handle = std::unique_ptr<T, waiting_freer<Free>>;

// Frees a topic. If the topic ends with that, this waits until a member has acknowledged its newest message and write.
struct topic_freer {
    // A topic may live wholly inside another destructor. Only an exception that began after the topic ends its wait.
    int exceptions = std::uncaught_exceptions();
    void operator()(dtt_topic_t *topic) const noexcept {
        const waits_at_return waiting;
        dtt_topic_destroy(topic, std::uncaught_exceptions() > exceptions);
    }
};

// Frees a queue. If it has a callback, this first waits for its end, so the objects that the function refers to may be
// destroyed right after. Inside a callback it does not wait, like dtt_events_close.
struct events_freer {
    bool is_calling = false;
    void operator()(dtt_events_t *queue) const noexcept {
        const waits_at_return waiting;
        while (is_calling && dtt_events_close(queue, nullptr) == DTT_TIMEOUT) {
        }
        dtt_events_free(queue);
    }
};

// Takes the message of a call: pass `err` where C needs a dtt_error_t **.
class report {
public:
    report() = default;
    report(const report &) = delete;
    report &operator=(const report &) = delete;
    ~report() { dtt_error_free(error_); }
    operator dtt_error_t **() noexcept { return &error_; }
    [[noreturn]] void raise(dtt_status_t status) const {
        throw error(status, dtt_error_message(error_), dtt_error_is_written(error_), dtt_error_is_log_locked(error_), dtt_error_refusal(error_));
    }

private:
    dtt_error_t *error_ = nullptr;
};

template <class F, class... A>
void call(F function, A... arguments) {
    report err;
    if (dtt_status_t status = function(arguments..., err); status != DTT_OK) err.raise(status);
}

// Makes a call that writes its result to the pointer before the error.
template <class T, class F, class... A>
T *make(F function, A... arguments) {
    T *out = nullptr;
    call(function, arguments..., &out);
    return out;
}

inline std::uint64_t ms(milliseconds time) {
    if (time == forever) return DTT_FOREVER;
    return time.count() < 0 ? 0 : static_cast<std::uint64_t>(time.count());
}

// A time that another member claims: any, also one that the clock's type cannot represent.
inline std::chrono::system_clock::time_point time_point(std::uint64_t unix_ms) {
    using clock = std::chrono::system_clock;
    const auto last = std::chrono::duration_cast<milliseconds>(clock::time_point::max().time_since_epoch());
    const auto shown = std::min(unix_ms, static_cast<std::uint64_t>(last.count()));
    return clock::time_point(milliseconds(static_cast<milliseconds::rep>(shown)));
}

// A time and a list as the text of an option.
inline std::string time(milliseconds span) { return std::to_string(span.count()) + "ms"; }
inline std::string list(const std::string &key, const std::vector<std::string> &entries) {
    std::string joined;
    for (const std::string &entry : entries) {
        const std::string shown = key + ": \"" + entry.substr(0, 100) + "\" is ";
        if (entry.empty()) throw error(DTT_INVALID_ARGUMENT, (shown + "an empty entry").c_str());
        if (entry.find(',') != std::string::npos)
            throw error(DTT_INVALID_ARGUMENT, (shown + "a list in one entry; split it at its commas").c_str());
        if (entry == "default" || entry == "none" || entry == "disabled")
            throw error(DTT_INVALID_ARGUMENT, (shown + "a word for the whole option, not an entry of a list").c_str());
        joined += (joined.empty() ? "" : ",") + entry;
    }
    return entries.empty() ? "none" : joined;
}

inline std::string text(char *from_c) {
    std::unique_ptr<char, freer<dtt_string_free>> owned(from_c);
    return owned.get();
}

// A text for C, where a zero byte would end it early.
inline const char *c_text(const char *argument, const std::string &given) {
    if (given.find('\0') != std::string::npos) throw error(DTT_INVALID_ARGUMENT, (std::string(argument) + ": it has a NUL character").c_str());
    return given.c_str();
}

inline id id_at(const std::uint8_t *bytes) {
    id out{};
    std::copy_n(bytes, out.size(), out.begin());
    return out;
}

inline const std::uint8_t *bytes_of(const std::vector<id> &ids) { return reinterpret_cast<const std::uint8_t *>(ids.data()); }

inline std::int32_t stores(std::optional<std::size_t> count) {
    return count ? static_cast<std::int32_t>(std::min<std::size_t>(*count, INT32_MAX)) : DTT_NO_STORES;
}

} // namespace detail

// The version of the library that runs.
inline std::string_view version() noexcept { return dtt_version(); }

inline id topic_id(bytes_view name) {
    id out{};
    detail::call(dtt_topic_id_of_name, name.data(), name.size(), out.data());
    return out;
}
inline secret_key generate_secret_key() {
    secret_key out{};
    detail::call(dtt_secret_key_generate, out.data());
    return out;
}
inline id id_of(const secret_key &key) {
    id out{};
    detail::call(dtt_secret_key_id, key.data(), key.size(), out.data());
    return out;
}
inline std::string hex(const id &of) { return detail::text(detail::make<char>(dtt_id_to_hex, of.data(), of.size())); }
// Reads an id from its 64 hexadecimal digits.
inline id id_from_hex(const std::string &text) {
    id out{};
    detail::call(dtt_id_from_hex, detail::c_text("text", text), out.data());
    return out;
}
// Throws INVALID_ARGUMENT if this cannot be a node's id.
inline void check_node_id(const id &of) { detail::call(dtt_node_id_check, of.data(), of.size()); }

// Makes calls that do not hold up their thread, for an event loop: see dtt_call_t. Its destructor ends a call that is pending.
class pending_call {
public:
    pending_call() : handle_(detail::make<dtt_call_t>(dtt_call_new)) {}
    // Runs a function that makes one call of this library, such as `[&] { return topic.members(); }`. If that call would have to wait, it
    // goes on in the background, and the result is nothing, or false for a function without a result. Then attempt the same call again
    // when fd() is readable. Another call throws BUSY meanwhile.
    template <class F>
    auto attempt(F function) {
        using result = std::invoke_result_t<F &>;
        using outcome = std::conditional_t<std::is_void_v<result>, bool, std::optional<result>>;
        const entered inside(handle_.get());
        try {
            if constexpr (std::is_void_v<result>) {
                function();
                return outcome(true);
            } else {
                return outcome(std::in_place, function());
            }
        } catch (const error &failed) {
            if (failed.status() != DTT_EMPTY) throw;
            return outcome();
        }
    }
#ifndef _WIN32
    int fd() const {
        int out = -1;
        detail::call(dtt_call_fd, handle_.get(), &out);
        return out;
    }
#endif
    // Calls the function when the call is worth attempting again: see dtt_call_set_callback. It must be quick, must not throw, and must
    // not call this library. The destructor waits up to 10 s for a running call, and destroys the function.
    template <class F>
    void on_ready(F function) {
        const detail::waits_at_return waiting;
        auto owned = std::make_unique<F>(std::move(function));
        detail::call(
            dtt_call_set_callback, handle_.get(), +[](void *userdata) noexcept { (*static_cast<F *>(userdata))(); },
            static_cast<void *>(owned.get()), +[](void *userdata) noexcept { delete static_cast<F *>(userdata); });
        owned.release();
    }
    dtt_call_t *get() const noexcept { return handle_.get(); }

private:
    struct entered {
        explicit entered(dtt_call_t *call) { detail::call(dtt_call_enter, call); }
        entered(const entered &) = delete;
        entered &operator=(const entered &) = delete;
        ~entered() { dtt_call_enter(nullptr, nullptr); }
    };
    detail::waiting_handle<dtt_call_t, dtt_call_free> handle_;
};

// Where the DHT has the records of a topic of protocol version 1 for one minute.
struct topic_slot {
    std::array<std::uint8_t, 32> public_key;
    std::array<std::uint8_t, 32> salt;
    std::array<std::uint8_t, DTT_TARGET_LEN> target;
};
inline topic_slot slot_of(const id &topic, std::uint64_t unix_minute) {
    topic_slot out{};
    detail::call(dtt_topic_slot, topic.data(), topic.size(), unix_minute, out.public_key.data(), out.salt.data(),
                 out.target.data());
    return out;
}

// A ticket for a version 2 topic: a text that begins with "dtt". It lets others in without the topic's name and secret,
// and is as secret as the secret. Its destructor does not wipe it from memory.
class ticket {
public:
    // Reads a ticket from a text. If it is not a ticket, this throws INVALID_ARGUMENT, which says what is wrong.
    explicit ticket(std::string text) : text_(std::move(text)) { detail::call(dtt_ticket_check, text_.c_str()); }
    // The ticket of a new topic, which nobody can guess. The name is for people to see, and may be empty.
    static ticket create(const std::string &name = {}) {
        return ticket(detail::text(detail::make<char>(dtt_ticket_create, name.c_str())));
    }
    // The ticket of a new managed topic: see dtt_ticket_managed.
    static ticket managed(const id &owner) {
        return ticket(detail::text(detail::make<char>(dtt_ticket_managed, owner.data(), owner.size())));
    }
    // The ticket of the topic that node::join joins by this name and secret.
    static ticket from_secret(std::string_view name, bytes_view secret) {
        const bytes_view of(name);
        return ticket(detail::text(
            detail::make<char>(dtt_ticket_from_secret, of.data(), of.size(), secret.data(), secret.size())));
    }
    // The ticket of the public topic with this name. It has no secret, so whoever knows or guesses the name can read and publish.
    static ticket public_topic(bytes_view name) {
        return ticket(detail::text(detail::make<char>(dtt_ticket_public_topic, name.data(), name.size())));
    }
    const std::string &text() const noexcept { return text_; }
    // The name for people to see, or an empty text. Whoever passes a ticket on can change it.
    std::string name() const { return detail::text(detail::make<char>(dtt_ticket_name, text_.c_str())); }
    // The owner, if the topic is managed.
    std::optional<id> owner() const {
        bool is_managed = false;
        id out{};
        detail::call(dtt_ticket_owner, text_.c_str(), &is_managed, out.data());
        return is_managed ? std::optional<id>(out) : std::nullopt;
    }
    // Whether it comes from topic::invite. Only the owner knows whether it can still be used.
    bool is_invitation() const {
        bool out = false;
        detail::call(dtt_ticket_is_invitation, text_.c_str(), &out);
        return out;
    }

private:
    std::string text_;
};

// What a member of a managed topic may do.
enum class access_role { reader = DTT_ROLE_READER, writer = DTT_ROLE_WRITER, admin = DTT_ROLE_ADMIN };

// Who may take part in a managed topic: see dtt_topic_access.
struct access_list {
    std::uint64_t version = 0;
    // The owner comes first.
    std::vector<std::pair<id, access_role>> members;
    std::vector<id> removed;
    bool has_conflict = false;
    // The names that admins have given to keys, removed ones included. Several keys may have the same name.
    std::map<id, std::string> names{};
};

// An invitation that can still be used: see dtt_topic_invitations.
struct open_invitation {
    // 16 hexadecimal digits for topic::cancel_invitation_by_handle. They are no secret, and admit nobody.
    std::string handle;
    // The role and the name that its guest gets. The name may be empty.
    access_role role;
    std::string name;
    // The admin that has made it.
    id issuer;
    milliseconds expires_in;

    explicit open_invitation(const dtt_invitation_t *of)
        : handle(dtt_invitation_handle(of)), role(static_cast<access_role>(dtt_invitation_role(of))), name(dtt_invitation_name(of)),
          issuer(detail::id_at(dtt_invitation_issuer(of))), expires_in(static_cast<milliseconds::rep>(dtt_invitation_expires_in_ms(of))) {}
};

// Which messages of a removed key stay valid: see dtt_kept_history_t.
enum class kept_history { reachable = DTT_HISTORY_REACHABLE, owner_only = DTT_HISTORY_OWNER_ONLY };

// What has become of a removed key's messages.
struct removal {
    // How many of its messages and values stay valid.
    std::uint64_t kept;
    // The keepers that did not answer. Messages that only they hold are void until topic::collect_history reaches them.
    std::vector<id> unanswered;
    // Whether the owner has yet to finish collecting.
    bool is_pending;

    explicit removal(const dtt_removal_t *of) : kept(dtt_removal_kept(of)), is_pending(dtt_removal_is_pending(of)) {
        while (const std::uint8_t *keeper = dtt_removal_unanswered(of, unanswered.size())) unanswered.push_back(detail::id_at(keeper));
    }
};

// A member of a topic.
struct member {
    dtt::id id{};
    // Its name for people. Several members may have the same.
    std::string nick;
    // What its program says of it.
    std::vector<std::uint8_t> status;
    // When it joined, by its own clock. Nothing if the member has not told it yet.
    std::optional<std::chrono::system_clock::time_point> since;

    explicit member(const dtt_member_t *of) : nick(dtt_member_nick(of)) {
        const std::uint8_t *bytes = dtt_member_id(of);
        std::copy(bytes, bytes + id.size(), id.begin());
        std::size_t size = 0;
        const std::uint8_t *data = dtt_member_status(of, &size);
        status.assign(data, data + size);
        if (std::uint64_t ms = dtt_member_since_ms(of); ms != 0) since = detail::time_point(ms);
    }
};

// An event in a callback: a view of a const dtt_event_t *. It is valid until the call ends.
class event_view {
public:
    explicit event_view(const dtt_event_t *event) noexcept : event_(event) {}
    dtt_event_kind_t kind() const noexcept { return dtt_event_kind(event_); }
    bool is_message() const noexcept { return kind() == DTT_EVENT_RECEIVED; }
    bytes_view data() const noexcept {
        std::size_t size = 0;
        const std::uint8_t *data = dtt_event_data(event_, &size);
        return {data, size};
    }
    // The event's node. All zero for events without a node. It is not the author of a message: see author().
    id peer() const noexcept { return id_at(dtt_event_peer(event_)).value_or(id{}); }
    // Who wrote the message, or the missing messages. Nothing for other events, and on topics of protocol version 1.
    std::optional<id> author() const noexcept { return id_at(dtt_event_author(event_)); }
    // The number of the message, or of the first missing one. The author counts from 0 on. 0 if there is no author.
    std::uint64_t number() const noexcept { return dtt_event_number(event_); }
    // The session in which the author sent the message, or the missing messages. Author, session and number together
    // identify the message everywhere and forever. 0 for other events, and if there is no author.
    std::uint64_t session() const noexcept { return dtt_event_session(event_); }
    // Whether the author has signed the message. If not, any member may have written it: see the option unsigned_messages.
    bool is_signed() const noexcept { return dtt_event_is_signed(event_); }
    // When the author sent the message, by its own clock. Nothing for other events, and if there is no author.
    std::optional<std::chrono::system_clock::time_point> sent_at() const noexcept {
        if (!is_message() || dtt_event_author(event_) == nullptr) return std::nullopt;
        return detail::time_point(dtt_event_sent_at_ms(event_));
    }
    // Whether the message was sent before this node joined.
    bool is_replayed() const noexcept { return dtt_event_is_replayed(event_); }
    // Whether a later message of its author has come before it.
    bool is_late() const noexcept { return dtt_event_is_late(event_); }
    // The message's place in the topic's log, which topic::subscribe_after goes on from. 0 if it does not come from there.
    std::uint64_t cursor() const noexcept { return dtt_event_cursor(event_); }
    // For DTT_EVENT_LAGGED, the exact number of missing events, or nothing if nobody knows it. For DTT_EVENT_MISSED,
    // the number of missing messages. 0 for other events.
    std::optional<std::uint64_t> missed() const noexcept {
        const std::uint64_t missed = dtt_event_missed(event_);
        if (missed == DTT_MISSED_UNKNOWN) return std::nullopt;
        return missed;
    }
    // The member that has come, changed or left. Nothing for other events.
    std::optional<dtt::member> member() const {
        const dtt_member_t *member = dtt_event_member(event_);
        if (member == nullptr) return std::nullopt;
        return dtt::member(member);
    }
    dtt_state_t state() const noexcept { return dtt_event_state(event_); }
    bool is_direct() const noexcept { return dtt_event_is_direct(event_); }
    // Whether the message was sent to its author's neighbors only.
    bool is_neighbors_only() const noexcept { return dtt_event_is_neighbors_only(event_); }
    const dtt_event_t *get() const noexcept { return event_; }

private:
    static std::optional<id> id_at(const std::uint8_t *bytes) noexcept {
        if (bytes == nullptr) return std::nullopt;
        id out{};
        std::copy(bytes, bytes + out.size(), out.begin());
        return out;
    }
    const dtt_event_t *event_;
};

// An event that belongs to the program.
class event {
public:
    explicit event(dtt_event_t *owned) noexcept : handle_(owned) {}
    // Copies the event of a callback, to keep it.
    explicit event(event_view lent) : handle_(detail::make<dtt_event_t>(dtt_event_clone, lent.get())) {}
    event_view view() const noexcept { return event_view(handle_.get()); }
    event_view operator*() const noexcept { return view(); }
    dtt_event_kind_t kind() const noexcept { return view().kind(); }
    bool is_message() const noexcept { return view().is_message(); }
    bytes_view data() const noexcept { return view().data(); }
    id peer() const noexcept { return view().peer(); }
    std::optional<id> author() const noexcept { return view().author(); }
    std::uint64_t number() const noexcept { return view().number(); }
    std::uint64_t session() const noexcept { return view().session(); }
    bool is_signed() const noexcept { return view().is_signed(); }
    std::optional<std::chrono::system_clock::time_point> sent_at() const noexcept { return view().sent_at(); }
    bool is_replayed() const noexcept { return view().is_replayed(); }
    bool is_late() const noexcept { return view().is_late(); }
    std::uint64_t cursor() const noexcept { return view().cursor(); }
    std::optional<std::uint64_t> missed() const noexcept { return view().missed(); }
    std::optional<dtt::member> member() const { return view().member(); }
    dtt_state_t state() const noexcept { return view().state(); }
    bool is_direct() const noexcept { return view().is_direct(); }
    bool is_neighbors_only() const noexcept { return view().is_neighbors_only(); }

private:
    detail::handle<dtt_event_t, dtt_event_free> handle_;
};

// Options of a node and of topics. There is a setter for each option, and set() and get() take its key and its value as
// text. docs/options.md has all options in one table. A node takes all of them. A topic takes its own, and has the
// node's values for those that are not set.
class config {
public:
    config() : handle_(detail::make<dtt_config_t>(dtt_config_new)) {}
    explicit config(dtt_config_t *owned) noexcept : handle_(owned) {}
    config &set(const std::string &key, const std::string &value) {
        detail::call(dtt_config_set, handle_.get(), key.c_str(), value.c_str());
        return *this;
    }
    // "key=value" with commas between them: see dtt_config_set_all.
    config &set_all(const std::string &text) {
        detail::call(dtt_config_set_all, handle_.get(), text.c_str());
        return *this;
    }
    std::string get(const std::string &key) const {
        return detail::text(detail::make<char>(dtt_config_get, handle_.get(), key.c_str()));
    }
    // Every option's key.
    static std::vector<std::string> keys() {
        std::vector<std::string> found;
        while (const char *key = dtt_config_key(found.size())) found.emplace_back(key);
        return found;
    }
    config &secret_key(const dtt::secret_key &key) {
        detail::call(dtt_config_set_secret_key, handle_.get(), key.data(), key.size());
        return *this;
    }
    config &use_testnet(const std::string &bootstrap) {
        detail::call(dtt_config_use_testnet, handle_.get(), bootstrap.c_str());
        return *this;
    }
    void validate() const { detail::call(dtt_config_validate, handle_.get()); }
    dtt_config_t *get() const noexcept { return handle_.get(); }

    // Made from the table of options by `make options`: begin
    // Which relay servers the node uses where it finds no direct path: iroh's public ones (`default`), none
    // (`disabled`), or a list of URLs.
    config &relays(const std::string &value) { return set("relays", value); }
    // The UDP addresses that the node binds, as `0.0.0.0:4433` or `[::]:0`: at most one of IPv4 and one of IPv6.
    // Port 0 takes a free port. By default it binds all interfaces.
    config &bind_addresses(const std::vector<std::string> &value) { return set("bind_addresses", detail::list("bind_addresses", value)); }
    // A directory in which the node caches DHT nodes and each topic's recent neighbors, to reconnect after a restart
    // without a DHT lookup. The files reveal neither topics nor peers. Each node needs its own directory. By default
    // it is `state` in `dir`. Without either option, nothing is saved.
    config &state_dir(const std::string &value) { return set("state_dir", value); }
    // A PEM file of CA certificates that the node trusts for relays, in addition to Mozilla's. By default it is the
    // file in `SSL_CERT_FILE`, if that is set.
    config &ca_file(const std::string &value) { return set("ca_file", value); }
    // The HTTP proxy through which the node reaches relays, as `http://proxy.example:3128`, or `disabled`. By
    // default `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` decide.
    config &proxy(const std::string &value) { return set("proxy", value); }
    // The node's folder, created if missing. It has the node's key and its `state_dir`, unless the program gives
    // those, and a relative `log.path` lies in it. One node at a time runs on a folder. The option turns no log on.
    // By default, the node has no folder.
    config &dir(const std::string &value) { return set("dir", value); }
    // Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
    // `default`, it does unless `relays` is a list of URLs. One of default, disabled, always.
    config &address_lookups(const std::string &value) { return set("address_lookups", value); }
    // Whether the node requests a port mapping by UPnP, PCP or NAT-PMP, if the library was built with that feature.
    // Default: true.
    config &port_mapping(bool value) { return set("port_mapping", value ? "true" : "false"); }
    // The maximum size of a gossip message in bytes, including framing. All members of a topic must use the same
    // value. Default: 4KiB. Limits: 512 to 1MiB.
    config &max_message_size(std::size_t value) { return set("max_message_size", std::to_string(value)); }
    // The timeout for closing a node or a topic, during which peers are notified and fetch the last large payloads.
    // Closing a log takes as long as the disk needs. If the program gives this option, it also replaces the 30 s for
    // which a topic without a log waits for an acknowledgment. Default: 2s.
    config &close_timeout(duration value) { return set("close_timeout", detail::time(value)); }
    // Whether the node discovers members on the local network, and announces itself there (mDNS). Members recognize
    // each other's topics. Anyone else on the network learns the node's id, addresses and number of topics, but not
    // which topics. Default: false.
    config &lan(bool value) { return set("lan", value ? "true" : "false"); }
    // The UDP port that the router forwards to this node, which needs a fixed port in `bind_addresses`. The node
    // announces it with the IPv4 address that DHT nodes see. By default there is none. Limits: 1 to 65535.
    config &forwarded_port(std::uint16_t value) { return set("forwarded_port", std::to_string(value)); }
    // Whether this node uses BBR congestion control instead of Cubic. It is several times faster under random packet
    // loss, as on wireless links. The QUIC library marks it as experimental. Default: false.
    config &bbr(bool value) { return set("bbr", value ? "true" : "false"); }
    // Whether the node is a light member, for phones: it has at most 3 neighbors per topic instead of 5, and less
    // idle traffic. All members of a swarm may be light, but messages then take more hops. Default: false.
    config &light(bool value) { return set("light", value ? "true" : "false"); }
    // The most neighbors per topic. If every member of a group sets at least 6, and has room for all others, each
    // message takes one hop. Each neighbor adds to the traffic of an idle member. A `light` member has 3 neighbors.
    // Default: 5. Limits: 3 to 32.
    config &neighbors(std::uint32_t value) { return set("neighbors", std::to_string(value)); }
    // Whether a settled direct connection stays on its path until either end gets a new address. Otherwise hole
    // punching is repeated each minute, which multiplies the idle traffic with IPv6. Both ends need the option.
    // Default: true.
    config &pin_paths(bool value) { return set("pin_paths", value ? "true" : "false"); }
    // The version of the protocol. All members of a topic must use the same one. Default: v2. One of v1, v2.
    config &protocol(const std::string &value) { return set("protocol", value); }
    // Whether to publish and accept unsigned messages. This is for high message rates among trusted members: any
    // member can then impersonate any other. All members should use the same value. It has no effect in version 1,
    // which has no signatures. Default: false.
    config &unsigned_messages(bool value) { return set("unsigned_messages", value ? "true" : "false"); }
    // How many peers are dialed in sequence, `bootstrap.per_peer_join_settle_time` apart, before waiting for
    // confirmation. Default: 4. Limits: 1 to 4294967295.
    config &max_join_peer_count(std::uint32_t value) { return set("max_join_peer_count", std::to_string(value)); }
    // Which of its addresses a node advertises in its encrypted DHT records. Default: auto. One of auto, all,
    // relay_only, off.
    config &address_hints(const std::string &value) { return set("address_hints", value); }
    // The capacity of each subscriber's event queue. An event may hold up to `delivery.max_payload` bytes. A full
    // queue drops its oldest event, and reports how many were dropped. Default: 1024. Limits: 1 to 4294967295.
    config &event_capacity(std::uint32_t value) { return set("event_capacity", std::to_string(value)); }
    // The DHT's bootstrap nodes, each as `host:port` with a name or an IP address. By default they are mainline's
    // public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs `server_mode`.
    // Start that node first: nodes started earlier may need 15 minutes to find it.
    config &dht_bootstrap(const std::vector<std::string> &value) { return set("dht.bootstrap", detail::list("dht.bootstrap", value)); }
    // How many times a failed DHT store is retried. Default: 3.
    config &dht_retries(std::uint32_t value) { return set("dht.retries", std::to_string(value)); }
    // The minimum delay before a store is retried. Default: 5s.
    config &dht_base_retry_interval(duration value) { return set("dht.base_retry_interval", detail::time(value)); }
    // The maximum jitter added to the delay before a store is retried. Default: 10s.
    config &dht_max_retry_jitter(duration value) { return set("dht.max_retry_jitter", detail::time(value)); }
    // The timeout of a DHT store. Default: 10s. Limits: 1ms to 365d.
    config &dht_put_timeout(duration value) { return set("dht.put_timeout", detail::time(value)); }
    // The timeout of a DHT lookup. Records that arrive before it are used. Default: 10s. Limits: 1ms to 365d.
    config &dht_get_timeout(duration value) { return set("dht.get_timeout", detail::time(value)); }
    // The timeout of a query to one DHT node. Others are queried meanwhile, so an unresponsive node causes little
    // delay. Default: 1s. Limits: 1ms to 365d.
    config &dht_request_timeout(duration value) { return set("dht.request_timeout", detail::time(value)); }
    // The UDP port of the DHT client; 0 takes any free port. By default the client takes any free port, and a server
    // takes 6881 if that port is free.
    config &dht_port(std::uint16_t value) { return set("dht.port", std::to_string(value)); }
    // The IPv4 address that the DHT client binds. Setting it disables IPv6. By default it binds all interfaces.
    config &dht_bind_address(const std::string &value) { return set("dht.bind_address", value); }
    // Whether this process also runs a DHT server. If so, the server takes the configured port, and the client
    // another one. Default: false.
    config &dht_server_mode(bool value) { return set("dht.server_mode", value ? "true" : "false"); }
    // A joining node publishes no record in a DHT slot that already has this many, unless its dials to their nodes
    // failed. 0 stops publishing. Protocol version 2 ignores any other value. Default: 5.
    config &bootstrap_max_bootstrap_records(std::uint32_t value) { return set("bootstrap.max_bootstrap_records", std::to_string(value)); }
    // Scales the backoff between lookups that find no record. The first delay is an eighth of this, so that nodes
    // that start together meet soon. Each later one is four times longer, up to `max_retry_interval`. Default:
    // 1500ms. Limits: 1ms to 365d.
    config &bootstrap_no_peers_retry_interval(duration value) { return set("bootstrap.no_peers_retry_interval", detail::time(value)); }
    // The delay between dials of successive peers. It is halved after `max_join_peer_count` peers. Default: 100ms.
    config &bootstrap_per_peer_join_settle_time(duration value) { return set("bootstrap.per_peer_join_settle_time", detail::time(value)); }
    // How long to wait for a neighbor after the last dial of a lookup. Default: 500ms.
    config &bootstrap_join_confirmation_wait_time(duration value) { return set("bootstrap.join_confirmation_wait_time", detail::time(value)); }
    // The maximum delay after a lookup that found records but no reachable peer. It doubles up to 5 s, or
    // `max_retry_interval` if that is less. Default: 2s. Limits: 1ms to 365d.
    config &bootstrap_discovery_poll_interval(duration value) { return set("bootstrap.discovery_poll_interval", detail::time(value)); }
    // The maximum delay between lookups of a topic without neighbors. Others can still find it by its record.
    // Default: 1min. Limits: 1ms to 365d.
    config &bootstrap_max_retry_interval(duration value) { return set("bootstrap.max_retry_interval", detail::time(value)); }
    // How long the first record may wait for the node's first address or its relay. Most DHT nodes do not replace a
    // record within its minute, even one without an address. Default: 1s.
    config &bootstrap_address_wait(duration value) { return set("bootstrap.address_wait", detail::time(value)); }
    // Whether a node publishes a record as soon as it joins. Default: true.
    config &bootstrap_publish_record_on_startup(bool value) { return set("bootstrap.publish_record_on_startup", value ? "true" : "false"); }
    // Whether the first lookup starts one minute further back. Protocol version 2 ignores it. Default: false.
    config &bootstrap_check_older_records_first_on_startup(bool value) { return set("bootstrap.check_older_records_first_on_startup", value ? "true" : "false"); }
    // Whether a joined topic publishes its record. If not, newcomers depend on the records of others. Default: true.
    config &publisher_enabled(bool value) { return set("publisher.enabled", value ? "true" : "false"); }
    // The delay from joining to the first periodic record. A record that newcomers need at once is not delayed.
    // Default: 10s.
    config &publisher_initial_delay(duration value) { return set("publisher.initial_delay", detail::time(value)); }
    // The interval between records. Up to 60 s, this node and its neighbors take turns, one per minute. Above 60 s,
    // this node publishes at this interval regardless of others. Default: 10s. Limits: 1ms to 365d.
    config &publisher_base_interval(duration value) { return set("publisher.base_interval", detail::time(value)); }
    // The maximum jitter added to a `base_interval` above 60 s. Default: 50s.
    config &publisher_max_jitter(duration value) { return set("publisher.max_jitter", detail::time(value)); }
    // Whether a topic with few neighbors looks for more. Default: true.
    config &bubble_merge_enabled(bool value) { return set("bubble_merge.enabled", value ? "true" : "false"); }
    // The delay from joining to the first check. Default: 30s.
    config &bubble_merge_initial_interval(duration value) { return set("bubble_merge.initial_interval", detail::time(value)); }
    // The minimum interval between checks. Later checks reuse the publisher's DHT lookups. Default: 1min. Limits:
    // 1ms to 365d.
    config &bubble_merge_base_interval(duration value) { return set("bubble_merge.base_interval", detail::time(value)); }
    // The maximum jitter added to the interval if the publisher is disabled. Default: 2min.
    config &bubble_merge_max_jitter(duration value) { return set("bubble_merge.max_jitter", detail::time(value)); }
    // A topic with this many neighbors does not look for more. Default: 4.
    config &bubble_merge_min_neighbors(std::uint32_t value) { return set("bubble_merge.min_neighbors", std::to_string(value)); }
    // How many peers are joined at once. Default: 2. Limits: 1 to 4294967295.
    config &bubble_merge_max_join_peers(std::uint32_t value) { return set("bubble_merge.max_join_peers", std::to_string(value)); }
    // Whether a topic detects partitions by comparing its messages with the hashes in DHT records. Default: true.
    config &message_overlap_merge_enabled(bool value) { return set("message_overlap_merge.enabled", value ? "true" : "false"); }
    // The delay from joining to the first comparison. Default: 30s.
    config &message_overlap_merge_initial_interval(duration value) { return set("message_overlap_merge.initial_interval", detail::time(value)); }
    // The minimum interval between comparisons. Later ones reuse the publisher's DHT lookups. Default: 1min. Limits:
    // 1ms to 365d.
    config &message_overlap_merge_base_interval(duration value) { return set("message_overlap_merge.base_interval", detail::time(value)); }
    // The maximum jitter added to the interval if the publisher is disabled. Default: 2min.
    config &message_overlap_merge_max_jitter(duration value) { return set("message_overlap_merge.max_jitter", detail::time(value)); }
    // How many peers are joined at once. Default: 2. Limits: 1 to 4294967295.
    config &message_overlap_merge_max_join_peers(std::uint32_t value) { return set("message_overlap_merge.max_join_peers", std::to_string(value)); }
    // The ids of up to 8 keepers on which the program depends. `HistoryEnd`, `sync` and `values` then wait until one
    // of these keepers has answered, and `sync` until one has stored this node's messages and values. Give such a
    // keeper a lasting key. Default: none.
    config &delivery_keepers(const std::vector<std::string> &value) { return set("delivery.keepers", detail::list("delivery.keepers", value)); }
    // Whether each session's messages are delivered in the order of publication. If not, they are delivered on
    // arrival. Default: true.
    config &delivery_in_order(bool value) { return set("delivery.in_order", value ? "true" : "false"); }
    // How long the node tries to recover a missing message before it reports it as missed. With `in_order`, that
    // author's later messages wait meanwhile. Default: 5s.
    config &delivery_gap_wait(duration value) { return set("delivery.gap_wait", detail::time(value)); }
    // The size in bytes of the retransmission cache, which holds recent messages for members that missed them. 0
    // disables it. Default: 1MiB. Limits: 0 to 256MiB.
    config &delivery_log_size(std::size_t value) { return set("delivery.log_size", std::to_string(value)); }
    // How long messages stay in the retransmission cache. Each session's last one stays longer if it fits, so that
    // returning members detect gaps. Default: 10min.
    config &delivery_log_age(duration value) { return set("delivery.log_age", detail::time(value)); }
    // The largest payload that this node publishes or fetches. Payloads too large for a gossip message are fetched
    // from other members. 0 disables such payloads. Default: 1MiB. Limits: 0 to 64MiB.
    config &delivery_max_payload(std::size_t value) { return set("delivery.max_payload", std::to_string(value)); }
    // How many messages from before its join a node receives, if other members still have them. Default: 0.
    config &delivery_history(std::uint32_t value) { return set("delivery.history", std::to_string(value)); }
    // A joining node also receives messages up to this age. Default: 0s.
    config &delivery_history_age(duration value) { return set("delivery.history_age", detail::time(value)); }
    // Without a history, a joining node still receives messages up to this age, marked as replayed. So programs that
    // start together do not miss each other's first messages. Default: 3s.
    config &delivery_recent(duration value) { return set("delivery.recent", detail::time(value)); }
    // Whether this member is a leaf, such as a sensor or a short-lived job. Without a log or a history, a leaf gets
    // no messages of others until it subscribes. A leaf confirms no messages, and is no keeper even if it has a log.
    // Default: false.
    config &delivery_publish_only(bool value) { return set("delivery.publish_only", value ? "true" : "false"); }
    // What this node does when a neighbor is further behind than it can retain messages for: `wait` for it, or
    // `skip` them, which the neighbor reports as missed. Default: wait. One of wait, skip.
    config &delivery_slow_members(const std::string &value) { return set("delivery.slow_members", value); }
    // Whether small messages that wait together share one signature, which makes bursts several times faster. No
    // message waits for another one. Turn it off for members of 0.1.12 on weak links, to whom such a message is up
    // to 161 bytes larger. Default: true.
    config &delivery_batch_signatures(bool value) { return set("delivery.batch_signatures", value ? "true" : "false"); }
    // Whether closing a topic without a log waits until another member has acknowledged the newest message and
    // write, and fails otherwise. Turn it off where a loss does not matter, as in a chat room with nobody in it.
    // Default: true. Since 0.2.0.
    config &delivery_confirm_on_close(bool value) { return set("delivery.confirm_on_close", value ? "true" : "false"); }
    // The log's file, created if missing. Topics of one process can share a file. Without the secret, it reveals
    // neither messages nor authors. A relative path lies in the node's `dir`, if the node has one. By default, the
    // topic has no log.
    config &log_path(const std::string &value) { return set("log.path", value); }
    // The name of a reader whose position the log saves: 1 to 64 ASCII letters, digits, `-`, `_` and `.`.
    // Subscribers then read the log after the cursor of that reader's last `commit`, including this node's own
    // messages. It needs a log. By default, there is no reader, so the word `default` is no name. Limits: 1 to 64.
    config &log_reader(const std::string &value) { return set("log.reader", value); }
    // The retention time, counted from when a message was stored. Downtime counts once the node has reached another
    // member. Default: 90d. Limits: 1s to 36500d.
    config &log_keep(duration value) { return set("log.keep", detail::time(value)); }
    // The size limit of this topic's log, in bytes. Beyond it, the log deletes the messages that it has stored
    // first, except those of authors with few messages. Unless this limit is given, the log also keeps its own
    // node's unconfirmed messages. Default: 256MiB. Limits: 1B to 4095MiB.
    config &log_size(std::size_t value) { return set("log.size", std::to_string(value)); }
    // How long a join waits for another process that has the log open, such as the worker that this one replaces. A
    // node that starts waits as long for its `dir`. Default: 0s.
    config &log_lock_wait(duration value) { return set("log.lock_wait", detail::time(value)); }
    // Whether a leaf's log takes no messages of others until the program reads messages. A sensor then stores its
    // own readings without downloading the topic's history. It needs `delivery.publish_only`, and has no effect
    // without a log. Default: false.
    config &log_outbox(bool value) { return set("log.outbox", value ? "true" : "false"); }
    // The timeout of a call that adds peers. Default: 5s. Limits: 1ms to 365d.
    config &timeouts_join_peer_timeout(duration value) { return set("timeouts.join_peer_timeout", detail::time(value)); }
    // The timeout of a broadcast to all members. Default: 5s. Limits: 1ms to 365d.
    config &timeouts_broadcast_timeout(duration value) { return set("timeouts.broadcast_timeout", detail::time(value)); }
    // The timeout of a broadcast to the neighbors. Default: 5s. Limits: 1ms to 365d.
    config &timeouts_broadcast_neighbors_timeout(duration value) { return set("timeouts.broadcast_neighbors_timeout", detail::time(value)); }
    // Up to 16 filters, such as `settings/pump-7`. A leaf then gets only the values that match one, and the keys
    // that it writes. A filter in this list has no comma, and no space at either end. It needs
    // `delivery.publish_only`. Default: none.
    config &values_keys(const std::vector<std::string> &value) { return set("values.keys", detail::list("values.keys", value)); }
    // The size limit of the topic's table of values, in bytes. Each key counts with its content and 256 bytes more,
    // also after it was deleted. A call that would grow the table beyond the limit fails. Values of other members
    // are accepted up to twice the limit. All members should use the same value. Default: 16MiB. Limits: 1KiB to
    // 1024MiB.
    config &values_size(std::size_t value) { return set("values.size", std::to_string(value)); }
    // Made from the table of options by `make options`: end

private:
    detail::handle<dtt_config_t, dtt_config_free> handle_;
};

// An embedded DHT on loopback, for tests and demos without a network.
class testnet {
public:
    explicit testnet(std::size_t nodes = 0) : handle_(detail::make<dtt_testnet_t>(dtt_testnet_new, nodes)) {}
    std::string bootstrap() const {
        const char *list = dtt_testnet_bootstrap(handle_.get());
        if (list == nullptr) throw error(DTT_NULL, "testnet: it is NULL; was it moved from?");
        return list;
    }
    // The options of a node that uses it and never reaches beyond this machine.
    dtt::config config() const {
        return dtt::config(detail::make<dtt_config_t>(dtt_testnet_config, handle_.get()));
    }

private:
    detail::handle<dtt_testnet_t, dtt_testnet_free> handle_;
};

// Derives the 32-byte seed of a topic's records for one minute; see dtt_rotation_t. It must not throw. Functions cannot
// be compared. So to join an open topic with a rotation again, pass the same join_options.
using rotation = std::function<std::array<std::uint8_t, 32>(const id &topic, std::uint64_t minute,
                                                            const std::array<std::uint8_t, 32> &secret_hash)>;

// A rotation that changes the secret of a topic at a certain time: see dtt_schedule_change.
class schedule {
public:
    schedule() : handle_(detail::make<dtt_schedule_t>(dtt_schedule_new)) {}
    // Returns from when on the secret counts.
    std::chrono::system_clock::time_point change(std::chrono::system_clock::time_point from, bytes_view secret) const {
        const auto since = std::chrono::duration_cast<milliseconds>(from.time_since_epoch()).count();
        std::uint64_t begins = 0;
        detail::call(dtt_schedule_change, handle_.get(), since < 0 ? 0 : static_cast<std::uint64_t>(since), secret.data(), secret.size(),
                     &begins);
        return detail::time_point(begins);
    }
    dtt_schedule_t *get() const noexcept { return handle_.get(); }

private:
    detail::handle<dtt_schedule_t, dtt_schedule_free> handle_;
};

// The result of topic::request_any.
struct member_response {
    id member;
    std::vector<std::uint8_t> content;
};

// The options of topic::request_any: see dtt_topic_request_any_with.
struct request_any_options {
    // Only members with this nick are asked.
    std::optional<std::string> nick{};
    // Limits the search for a member separately.
    std::optional<duration> wait{};
};

// A handler throws this to answer DTT_MEMBER_BUSY, which promises that it has not acted. One that has taken its request by value calls
// request::refuse_as_busy instead.
class handler_busy : public std::runtime_error {
public:
    handler_busy() : std::runtime_error("the handler is busy") {}
};

// A request of another member. It can be moved, kept, and answered later on any thread. If it is destroyed without an answer, the
// member gets REFUSED.
class request {
public:
    explicit request(dtt_request_t *owned) noexcept : handle_(owned) {}
    // The member that asks, as its connection proves.
    id author() const {
        const std::uint8_t *bytes = dtt_request_author(handle_.get());
        id out{};
        if (bytes != nullptr) std::copy(bytes, bytes + out.size(), out.begin());
        return out;
    }
    bytes_view data() const noexcept {
        std::size_t size = 0;
        const std::uint8_t *data = dtt_request_data(handle_.get(), &size);
        return {data, size};
    }
    // Whether an answer still goes somewhere.
    bool is_open() const noexcept { return dtt_request_is_open(handle_.get()); }
    // Throws CLOSED if the request was answered before, or if the member no longer waits.
    void answer(bytes_view data) const { detail::call(dtt_request_answer, handle_.get(), data.data(), data.size()); }
    void refuse(const std::string &why) const { detail::call(dtt_request_refuse, handle_.get(), why.c_str()); }
    // Promises that nothing was done, so topic::request_any tries another member.
    void refuse_as_busy() const { detail::call(dtt_request_refuse_as_busy, handle_.get()); }
    dtt_request_t *get() const noexcept { return handle_.get(); }

private:
    detail::handle<dtt_request_t, dtt_request_free> handle_;
};

// The requests of other members, for a program that takes them on its own threads: see dtt_topic_requests.
class request_queue {
public:
    explicit request_queue(dtt_requests_t *owned) noexcept : handle_(owned) {}
    // Waits for the next request. Returns none at the end of the queue: `while (auto request = requests.next())`.
    std::optional<request> next() { return take(forever, DTT_CLOSED); }
    // The next request, or none if the time is over. Throws CLOSED at the end of the queue.
    std::optional<request> recv(duration limit) { return take(limit, DTT_TIMEOUT); }
    dtt_requests_t *get() const noexcept { return handle_.get(); }

private:
    std::optional<request> take(duration limit, dtt_status_t none) {
        detail::report err;
        dtt_request_t *out = nullptr;
        const dtt_status_t status = dtt_requests_next(handle_.get(), detail::ms(limit), &out, err);
        if (status == DTT_OK) return request(out);
        if (status == none) return std::nullopt;
        err.raise(status);
    }
    detail::handle<dtt_requests_t, dtt_requests_free> handle_;
};

// The function that topic::serve has given to a topic. It answers requests for as long as this object lives. This object does not keep the
// topic open.
//
// The destructor, or an assignment, ends the handler and leaves the topic open. It waits up to 10 s until the function's calls have
// returned and the function is destroyed. Inside a callback it does not wait.
class [[nodiscard]] request_handler {
public:
    // Has no function. Assign this to end a handler early.
    request_handler() noexcept = default;
    explicit request_handler(dtt_request_handler_t *owned) noexcept : handle_(owned) {}
    dtt_request_handler_t *get() const noexcept { return handle_.get(); }

private:
    detail::waiting_handle<dtt_request_handler_t, dtt_request_handler_free> handle_;
};

namespace detail {

// Ends a request whose handler has thrown. The text may hold a password or a path, so only this node's log gets it. The request has
// gone if the handler took it by value.
inline void fail(const request &asked, const char *text) noexcept {
    try {
        dtt_log_failure((std::string("a request handler failed: ") + text).c_str(), nullptr);
    } catch (const std::bad_alloc &) {
        dtt_log_failure(text, nullptr);
    }
    if (asked.get() != nullptr) dtt_request_refuse(asked.get(), "the handler has failed", nullptr);
}

// Sends what a handler has returned. The member learns why an answer is too large. If it no longer waits, nobody needs to know.
inline void respond(const request &asked, bytes_view answer) {
    try {
        asked.answer(answer);
    } catch (const error &failed) {
        dtt_request_refuse(asked.get(), failed.what(), nullptr);
    }
}

// Gives a handler of requests to a topic, or to the options of a join. `out` is for a setter that has a result.
template <class S, class T, class F, class... Out>
void set_handler(S setter, T *target, F function, Out... out) {
    const waits_at_return waiting;
    auto owned = std::make_unique<F>(std::move(function));
    detail::call(
        setter, target,
        +[](void *userdata, dtt_request_t *asked) noexcept {
            dtt::request request(asked);
            F &answers = *static_cast<F *>(userdata);
            try {
                if constexpr (std::is_void_v<std::invoke_result_t<F &, dtt::request>>) {
                    answers(std::move(request));
                } else {
                    const auto answer = answers(std::as_const(request));
                    respond(request, answer);
                }
            } catch (const handler_busy &) {
                if (request.get() != nullptr) dtt_request_refuse_as_busy(request.get(), nullptr);
            } catch (const error &failed) {
                // Only a REFUSED of the library has a reason. Its text was meant for this node.
                const bool is_deliberate = failed.status() == DTT_REFUSED && failed.refusal().empty();
                if (is_deliberate && request.get() != nullptr) {
                    dtt_request_refuse(request.get(), failed.what(), nullptr);
                } else {
                    fail(request, failed.what());
                }
            } catch (const std::exception &failed) {
                fail(request, failed.what());
            } catch (...) {
                fail(request, "it has thrown something that is no std::exception");
            }
        },
        static_cast<void *>(owned.get()), +[](void *userdata) noexcept { delete static_cast<F *>(userdata); }, out...);
    owned.release();
}

} // namespace detail

// How a topic is joined.
class join_options {
public:
    join_options() : handle_(detail::make<dtt_join_options_t>(dtt_join_options_new)) {}
    join_options &timeout(duration limit) {
        detail::call(dtt_join_options_set_timeout_ms, handle_.get(), detail::ms(limit));
        return *this;
    }
    join_options &config(const dtt::config &config) {
        detail::call(dtt_join_options_set_config, handle_.get(), config.get());
        return *this;
    }
    join_options &rotate(const schedule &changes) {
        const detail::waits_at_return waiting;
        detail::call(dtt_join_options_set_schedule, handle_.get(), changes.get());
        return *this;
    }
    join_options &rotate(rotation derive) {
        const detail::waits_at_return waiting;
        auto owned = std::make_unique<rotation>(std::move(derive));
        detail::call(
            dtt_join_options_set_rotation, handle_.get(),
            +[](void *userdata, const std::uint8_t *topic, std::uint64_t minute, const std::uint8_t *secret,
                std::uint8_t *seed) noexcept {
                std::array<std::uint8_t, 32> id_bytes, secret_bytes;
                std::copy(topic, topic + 32, id_bytes.begin());
                std::copy(secret, secret + 32, secret_bytes.begin());
                auto derived = (*static_cast<rotation *>(userdata))(id_bytes, minute, secret_bytes);
                std::copy(derived.begin(), derived.end(), seed);
            },
            static_cast<void *>(owned.get()),
            +[](void *userdata) noexcept { delete static_cast<rotation *>(userdata); });
        owned.release();
        return *this;
    }
    // See topic::set_nick, topic::set_status and topic::on_request.
    join_options &nick(const std::string &value) {
        detail::call(dtt_join_options_set_nick, handle_.get(), value.c_str());
        return *this;
    }
    join_options &status(bytes_view value) {
        detail::call(dtt_join_options_set_status, handle_.get(), value.data(), value.size());
        return *this;
    }
    template <class F>
    join_options &on_request(F function) {
        detail::set_handler(dtt_join_options_set_on_request, handle_.get(), std::move(function));
        return *this;
    }
    // One more folder for the access list of a managed topic: see dtt_join_options_set_access_dir.
    join_options &access_dir(const std::string &path) {
        detail::call(dtt_join_options_set_access_dir, handle_.get(), detail::c_text("path", path));
        return *this;
    }
    // The member that may supply a lost access list: see dtt_join_options_set_access_source.
    join_options &access_source(const id &member) {
        detail::call(dtt_join_options_set_access_source, handle_.get(), member.data(), member.size());
        return *this;
    }
    dtt_join_options_t *get() const noexcept { return handle_.get(); }

private:
    detail::waiting_handle<dtt_join_options_t, dtt_join_options_free> handle_;
};

// A queue of events, read by recv, try_recv, fd, or a callback. The object's destructor frees it. If the queue has a
// callback, the destructor and an assignment close the queue first. They wait without a limit until the running call
// has returned, so do not hold a lock that the callback takes. The callback still gets the events that it can take
// within 2 s. Inside a callback they do not wait, so the objects that the function refers to have to outlive it.
class events {
public:
    explicit events(dtt_events_t *owned) noexcept : handle_(owned) {}

    // The next event, or none if the time is over. Throws CLOSED at the end of the queue.
    std::optional<event> recv(duration limit = forever) {
        detail::report err;
        dtt_event_t *out = nullptr;
        dtt_status_t status = dtt_events_recv(handle_.get(), detail::ms(limit), &out, err);
        return result(status, DTT_TIMEOUT, out, err);
    }
    // The next event, if there is one now. Throws CLOSED at the end of the queue.
    std::optional<event> try_recv() {
        detail::report err;
        dtt_event_t *out = nullptr;
        dtt_status_t status = dtt_events_try_recv(handle_.get(), &out, err);
        return result(status, DTT_EMPTY, out, err);
    }
    // Waits for the next event. Returns none at the end of the queue: `while (auto event = events.next())`.
    std::optional<event> next() {
        detail::report err;
        dtt_event_t *out = nullptr;
        dtt_status_t status = dtt_events_recv(handle_.get(), DTT_FOREVER, &out, err);
        return result(status, DTT_CLOSED, out, err);
    }
#ifdef _WIN32
    // A HANDLE, for WaitForMultipleObjects.
    void *handle() const {
        void *out = nullptr;
        detail::call(dtt_events_handle, handle_.get(), &out);
        return out;
    }
#else
    int fd() const {
        int out = -1;
        detail::call(dtt_events_fd, handle_.get(), &out);
        return out;
    }
#endif
    // Calls the function for each event, one at a time, on a thread of the library. The function is destroyed after the
    // last call. An exception is logged. With `log.reader`, it also ends the calls: see dtt_events_fail_callback.
    template <class F>
    void on_event(F function) {
        auto owned = std::make_unique<F>(std::move(function));
        detail::call(
            dtt_events_set_callback, handle_.get(),
            +[](void *userdata, const dtt_event_t *event) noexcept {
                try {
                    (*static_cast<F *>(userdata))(event_view(event));
                } catch (const std::exception &failed) {
                    dtt_events_fail_callback(failed.what(), nullptr);
                } catch (...) {
                    dtt_events_fail_callback("it has thrown something that is no std::exception", nullptr);
                }
            },
            static_cast<void *>(owned.get()), +[](void *userdata) noexcept { delete static_cast<F *>(userdata); });
        owned.release();
        handle_.get_deleter().is_calling = true;
    }
    void close() {
        const detail::waits_at_return waiting;
        detail::call(dtt_events_close, handle_.get());
    }
    dtt_events_t *get() const noexcept { return handle_.get(); }

private:
    static std::optional<event> result(dtt_status_t status, dtt_status_t none, dtt_event_t *out, detail::report &err) {
        if (status == DTT_OK) return event(out);
        if (status == none) return std::nullopt;
        err.raise(status);
    }
    std::unique_ptr<dtt_events_t, detail::events_freer> handle_;
};

// Which message it is, everywhere and for good. An event of a message has the same parts.
struct message_id {
    id author;
    std::uint64_t session;
    std::uint64_t number;
};

// A message or a file of this node that no keeper has stored yet: see dtt_topic_unconfirmed.
struct upload {
    // The id of the message, or of the file's first piece.
    message_id id;
    // The file's note, or the message's first 256 bytes.
    std::vector<std::uint8_t> note;
    // The size in bytes, how many of those this node has published, and how many a keeper has acknowledged.
    std::uint64_t size;
    std::uint64_t published;
    std::uint64_t stored;

    explicit upload(const dtt_upload_t *of)
        : id{detail::id_at(dtt_upload_author(of)), dtt_upload_session(of), dtt_upload_number(of)}, size(dtt_upload_size(of)),
          published(dtt_upload_published(of)), stored(dtt_upload_stored(of)) {
        std::size_t length = 0;
        const std::uint8_t *data = dtt_upload_note(of, &length);
        note.assign(data, data + length);
    }
};

// How far a received file has come: see dtt_topic_save_piece.
struct saved_file {
    // What the sender has said of the file. Any member can say anything, so never use it as a path unchecked.
    std::vector<std::uint8_t> note;
    // The size in bytes, and how many of those are in the folder.
    std::uint64_t size;
    std::uint64_t saved;
    // Where the file is, once the piece has made it whole and it is verified.
    std::optional<std::string> path;

    explicit saved_file(const dtt_file_t *of) : size(dtt_file_size(of)), saved(dtt_file_saved(of)) {
        std::size_t length = 0;
        const std::uint8_t *data = dtt_file_note(of, &length);
        note.assign(data, data + length);
        if (const char *whole = dtt_file_path(of)) path = whole;
    }
};

// The value of one key in a topic's table.
struct value {
    std::string key;
    // Nothing if the key was deleted. Only a watch gives such a value.
    std::optional<std::vector<std::uint8_t>> content;
    // The member that wrote it, as its signature proves.
    id author{};
    // When it was written, by its author's clock, which may be wrong.
    std::chrono::system_clock::time_point sent_at;
    // Whether a watch gives it as a present value, and not as a change: see dtt_value_is_replayed.
    bool replayed;

    explicit value(const dtt_value_t *of)
        : key(dtt_value_key(of)), sent_at(detail::time_point(dtt_value_sent_at_ms(of))), replayed(dtt_value_is_replayed(of)) {
        std::copy_n(dtt_value_author(of), author.size(), author.begin());
        std::size_t size = 0;
        const std::uint8_t *data = dtt_value_data(of, &size);
        if (!dtt_value_is_deleted(of)) content.emplace(data, data + size);
    }
};

// The present values that match a filter, and then their changes: see dtt_topic_watch.
class value_watch {
public:
    explicit value_watch(dtt_watch_t *owned) noexcept : handle_(owned) {}
    // Waits for the next value. Returns none at the end of the watch: `while (auto value = watch.next())`.
    std::optional<value> next() { return take(forever, DTT_CLOSED); }
    // The next value, or none if the time is over. Throws CLOSED at the end of the watch.
    std::optional<value> recv(duration limit) { return take(limit, DTT_TIMEOUT); }
    void close() {
        const detail::waits_at_return waiting;
        detail::call(dtt_watch_close, handle_.get());
    }
    dtt_watch_t *get() const noexcept { return handle_.get(); }

private:
    std::optional<value> take(duration limit, dtt_status_t none) {
        detail::report err;
        dtt_value_t *out = nullptr;
        const dtt_status_t status = dtt_watch_next(handle_.get(), detail::ms(limit), &out, err);
        const detail::handle<dtt_value_t, dtt_value_free> owned(out);
        if (status == DTT_OK) return value(out);
        if (status == none) return std::nullopt;
        err.raise(status);
    }
    detail::waiting_handle<dtt_watch_t, dtt_watch_free> handle_;
};

// A topic that has been joined.
//
// It ends with the last of its topic objects, open queues and open watches. That object's destructor, or an assignment to it, waits up
// to 10 s until the topic's handlers and its rotation have returned and are destroyed. Inside a callback it does not wait.
// If the last object is a queue or a watch, its close() waits in the same way.
//
// If the last object is a topic without a log, its destructor also waits like close() for an acknowledgment of the newest message and
// write, unless an exception is on its way. It logs a warning where close() would throw: see dtt_topic_destroy.
class topic {
public:
    explicit topic(dtt_topic_t *owned) noexcept : handle_(owned) {}

    // Creates a subscriber with its own event queue.
    //
    // It returns at once. Read the events with events::next or events::on_event. When the topic closes, the queue ends
    // after the events in it.
    //
    // With a log, the topic's first subscriber resumes where the last run has stopped. See dtt_topic_subscribe for the details.
    events subscribe() const { return events(detail::make<dtt_events_t>(dtt_topic_subscribe, handle_.get())); }

    // Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
    //
    // It returns at once. Pass the cursor of the last message that the program has handled, or 0 for the whole log.
    //
    // Save the cursor after handling each message. A program that ends in between gets that message again. To stop at
    // the end of the log, use topic::stored_after. See dtt_topic_subscribe_after for the details.
    //
    // Throws dtt::error with:
    // - DTT_INVALID_ARGUMENT: the topic has no log (`log.path`).
    events subscribe_after(std::uint64_t cursor) const {
        return events(detail::make<dtt_events_t>(dtt_topic_subscribe_after, handle_.get(), cursor));
    }

    // What the log has now after a cursor, and then the queue ends: see dtt_topic_stored_after.
    events stored_after(std::uint64_t cursor = 0) const {
        return events(detail::make<dtt_events_t>(dtt_topic_stored_after, handle_.get(), cursor));
    }
    // The log's last entries before a cursor or DTT_LAST_PAGE, the oldest first: see dtt_topic_stored_before.
    std::vector<event> stored_before(std::uint64_t cursor = DTT_LAST_PAGE, std::uint64_t count = 100) const {
        events entries = stored_before_queue(cursor, count);
        std::vector<event> page;
        while (auto entry = entries.next()) page.push_back(std::move(*entry));
        return page;
    }
    // The same page as a queue, which an event loop reads without waiting for the disk.
    events stored_before_queue(std::uint64_t cursor = DTT_LAST_PAGE, std::uint64_t count = 100) const {
        return events(detail::make<dtt_events_t>(dtt_topic_stored_before, handle_.get(), cursor, count));
    }
    // Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
    //
    // It returns when the position is on disk. Call it with a message's cursor after handling that message, unless that
    // cursor is 0. Each later `subscribe` begins after the position, also after a crash or a loss of power.
    //
    // It throws for the statuses of dtt_topic_commit, such as DTT_CLOSED in a callback that runs while its topic closes.
    void commit(std::uint64_t cursor) const { detail::call(dtt_topic_commit, handle_.get(), cursor); }
    // Waits until all that is in the topic's log survives a loss of power.
    void flush() const { detail::call(dtt_topic_flush, handle_.get()); }
    // Writes a consistent copy of the log's file while the topic runs: see dtt_topic_backup.
    void backup(const std::string &path) const {
        if (path.find('\0') != std::string::npos) throw error(DTT_INVALID_ARGUMENT, "path: it has a zero byte");
        detail::call(dtt_topic_backup, handle_.get(), path.c_str());
    }
    // Closes the topic, and deletes its messages and its values from the log's file: see dtt_topic_delete_log.
    void delete_log() { detail::call(dtt_topic_delete_log, handle_.get()); }
    // The cursor that precedes the last `count` messages of the topic's log.
    std::uint64_t cursor_before(std::uint64_t count) const {
        std::uint64_t cursor = 0;
        detail::call(dtt_topic_cursor_before, handle_.get(), count, &cursor);
        return cursor;
    }

    // Publishes a file as a run of messages, with a note of up to 1,024 bytes. Readers pass those messages to save_piece.
    //
    // It returns once the whole file is flushed to this node's log, which works offline. After a kill or a timeout, call it again with
    // the same file and note, and it continues. It throws for the statuses of dtt_topic_send_file, such as DTT_SYSTEM if `log.size` is
    // too small for the file.
    void send_file(const std::string &path, bytes_view note = {}, duration limit = forever) const {
        detail::call(dtt_topic_send_file, handle_.get(), detail::c_text("path", path), note.data(), note.size(), detail::ms(limit));
    }
    // This node's messages and files that no keeper has stored yet, the oldest first: see dtt_topic_unconfirmed.
    std::vector<upload> unconfirmed(std::size_t limit = 100) const {
        const detail::handle<dtt_uploads_t, dtt_uploads_free> all(detail::make<dtt_uploads_t>(dtt_topic_unconfirmed, handle_.get(), limit));
        std::vector<upload> found;
        while (const dtt_upload_t *one = dtt_uploads_get(all.get(), found.size())) found.emplace_back(one);
        return found;
    }
    // Saves a received piece of a file in a folder. Returns nothing if the event is no piece: see dtt_topic_save_piece.
    std::optional<saved_file> save_piece(event_view piece, const std::string &folder) const {
        const detail::handle<dtt_file_t, dtt_file_free> file(
            detail::make<dtt_file_t>(dtt_topic_save_piece, handle_.get(), piece.get(), detail::c_text("folder", folder)));
        if (!file) return std::nullopt;
        return saved_file(file.get());
    }
    std::optional<saved_file> save_piece(const event &piece, const std::string &folder) const { return save_piece(piece.view(), folder); }

    // Like broadcast, and returns the message's id.
    message_id post(bytes_view data) const {
        message_id out{};
        detail::call(dtt_topic_post, handle_.get(), data.data(), data.size(), out.author.data(), &out.session, &out.number);
        return out;
    }

    // Publishes a message to all other members.
    //
    // It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
    // keep up. To learn that the message has arrived, publish it with topic::post instead, and call topic::confirm.
    //
    // It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
    // holds it. See dtt_topic_broadcast for the details.
    //
    // Throws dtt::error with:
    // - DTT_TOO_LARGE: the content exceeds topic::max_message_size.
    // - DTT_TIMEOUT: the message was not queued within `timeouts.broadcast_timeout` (5 s). The neighbors or the disk
    //   are too slow, or the node is suspended.
    // - DTT_REFUSED: the topic is managed, and this node may not write.
    // - DTT_SYSTEM: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
    // - DTT_CLOSED: the topic is closed.
    void broadcast(bytes_view data) const {
        detail::call(dtt_topic_broadcast, handle_.get(), data.data(), data.size());
    }

    void broadcast_neighbors(bytes_view data) const {
        detail::call(dtt_topic_broadcast_neighbors, handle_.get(), data.data(), data.size());
    }
    void join_peer(const id &peer, const std::string &addresses = {}) const {
        detail::call(dtt_topic_join_peer, handle_.get(), peer.data(), peer.size(), addresses.c_str());
    }
    void join_peers(const std::vector<dtt::id> &peers) const {
        const std::uint8_t *first = peers.empty() ? nullptr : peers.data()->data();
        detail::call(dtt_topic_join_peers, handle_.get(), first, peers.size());
    }
    // Waits for a neighbor. Returns whether one came within the time.
    bool wait_joined(duration limit = forever) const {
        detail::report err;
        dtt_status_t status = dtt_topic_wait_joined(handle_.get(), detail::ms(limit), err);
        if (status != DTT_OK && status != DTT_TIMEOUT) err.raise(status);
        return status == DTT_OK;
    }
    // Waits for a neighbor. After the limit, it throws TIMEOUT, which says how far joining came.
    void joined(duration limit = forever) const { detail::call(dtt_topic_wait_joined, handle_.get(), detail::ms(limit)); }
    std::vector<dtt::id> neighbors() const {
        std::vector<dtt::id> found(16);
        for (;;) {
            std::size_t count = 0;
            detail::call(dtt_topic_neighbors, handle_.get(), found.data()->data(), found.size(), &count);
            bool all = count <= found.size();
            found.resize(count);
            if (all) return found;
        }
    }

    // Sends a request to one member, and waits for its response. Nobody else can read either.
    //
    // The member answers with a handler (topic::serve), and need not be a neighbor. If any member with a handler
    // will do, use topic::request_any.
    //
    // A request is sent at most once. After DTT_TIMEOUT, DTT_LOST or DTT_CLOSED, the handler may have acted. After
    // DTT_NOT_A_MEMBER, DTT_UNSUPPORTED or DTT_MEMBER_BUSY, it has not. See dtt_topic_request for the details.
    //
    // Throws dtt::error with:
    // - DTT_REFUSED: the handler has refused or failed, or the request or response exceeds the member's limit.
    // - DTT_NOT_A_MEMBER: the member has left, or cannot be reached.
    // - DTT_UNSUPPORTED: the member has no handler, or is closing the topic.
    // - DTT_MEMBER_BUSY: the handler has declined, or too many requests are open.
    // - DTT_LOST: the connection or the member's topic closed before the response.
    // - DTT_TIMEOUT: no response came within `limit`.
    // - DTT_TOO_LARGE: the request, or the response of a member with a higher limit, exceeds topic::max_message_size.
    // - DTT_INVALID_ARGUMENT: the id is invalid, or is this node's own.
    // - DTT_CLOSED: the topic is closed, or closes meanwhile.
    std::vector<std::uint8_t> request(const dtt::id &member, bytes_view data, duration limit = std::chrono::seconds(30)) const {
        const detail::handle<dtt_answer_t, dtt_answer_free> answer(detail::make<dtt_answer_t>(
            dtt_topic_request, handle_.get(), member.data(), member.size(), data.data(), data.size(), detail::ms(limit)));
        std::size_t size = 0;
        const std::uint8_t *bytes = dtt_answer_data(answer.get(), &size);
        return {bytes, bytes + size};
    }

    // Asks any other member that has a handler and is not busy: see dtt_topic_request_any.
    member_response request_any(bytes_view data, duration limit = std::chrono::seconds(30), const request_any_options &options = {}) const {
        const char *nick = options.nick ? detail::c_text("nick", *options.nick) : nullptr;
        const std::uint64_t wait = options.wait ? detail::ms(*options.wait) : DTT_WAIT_WITHIN_TIMEOUT;
        const detail::handle<dtt_answer_t, dtt_answer_free> answer(
            detail::make<dtt_answer_t>(dtt_topic_request_any_with, handle_.get(), data.data(), data.size(), detail::ms(limit), nick, wait));
        std::size_t size = 0;
        const std::uint8_t *bytes = dtt_answer_data(answer.get(), &size);
        member_response response{{}, {bytes, bytes + size}};
        std::copy_n(dtt_answer_member(answer.get()), response.member.size(), response.member.begin());
        return response;
    }
    // Calls the function for each request of another member, until the result is destroyed: see dtt_topic_serve.
    //
    // The function takes a const dtt::request & and returns the answer, as text or bytes. Or it takes a dtt::request by value and returns
    // nothing: then it may keep the request and answer later. Several calls run at once, on the library's threads.
    //
    // To refuse with a text, the first kind throws dtt::error(DTT_REFUSED, text), and the second calls request::refuse. Any other exception
    // gives the member REFUSED too, but its text goes only to this node's log, or to standard error.
    template <class F>
    request_handler serve(F function) const {
        dtt_request_handler_t *out = nullptr;
        detail::set_handler(dtt_topic_serve, handle_.get(), std::move(function), &out);
        return request_handler(out);
    }
    // Like serve, for a function that answers until the topic ends or gets another handler. Any other topic object, queue or watch keeps
    // the function in use, so the function must not refer to an object that those can outlive. The destructor that ends the topic waits
    // up to 10 s until the function is destroyed: see the comment on this class.
    template <class F>
    void on_request(F function) const {
        detail::set_handler(dtt_topic_on_request, handle_.get(), std::move(function));
    }
    // Takes the requests of other members from now on, in place of a function.
    request_queue requests() const { return request_queue(detail::make<dtt_requests_t>(dtt_topic_requests, handle_.get())); }
    // The other members, neighbors or not. The first call takes 2 s at most. From then on, events say who comes, changes and goes.
    std::vector<dtt::member> members() const {
        return list(detail::make<dtt_members_t>(dtt_topic_members, handle_.get()));
    }
    // Who comes, changes and goes, beginning with those who are there: see dtt_topic_member_changes.
    events member_changes() const { return events(detail::make<dtt_events_t>(dtt_topic_member_changes, handle_.get())); }

    // Waits until other members have a message that this node has published. topic::post gives its id.
    //
    // The argument `stores` counts keepers, which are other members with a log. The call returns once that many are
    // connected and have stored the message. If the topic may have no keeper, pass 0: the call then waits for one
    // keeper or, if no responding keeper would accept the message, for a member without a log to deliver it. By default,
    // such a member gets no message from more than 3 s before its join.
    // Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
    //
    // To wait for all of this node's new messages, use node::sync_report. See dtt_topic_confirm for the details.
    //
    // Throws dtt::error with:
    // - DTT_TIMEOUT: too few confirmations came within `limit`. The message may still arrive, and the call can be
    //   repeated. The error names each keeper that has declined the message, and why.
    // - DTT_INVALID_ARGUMENT: `stores` exceeds 8, or this node has not published the message.
    // - DTT_CLOSED: the topic is closed.
    void confirm(const message_id &message, std::size_t stores = 1, duration limit = std::chrono::seconds(30)) const {
        detail::call(dtt_topic_confirm, handle_.get(), message.author.data(), message.author.size(), message.session, message.number,
                     stores, detail::ms(limit));
    }

    // Sets a key's retained value, which replaces the earlier one on every member.
    //
    // It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
    // and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
    // with another member. With `stores`, the call also waits for keepers, as topic::confirm does. Members read the
    // value with topic::watch or topic::values. See dtt_topic_set for the details.
    //
    // Throws dtt::error with:
    // - DTT_INVALID_ARGUMENT: the key is invalid, or `stores` exceeds 8.
    // - DTT_TOO_LARGE: the content exceeds 64 KiB.
    // - DTT_TIMEOUT: `limit` has passed. error::is_written says whether the write has happened.
    // - DTT_REFUSED: the table would exceed `values.size`, or the topic is managed and this node may not write.
    // - DTT_SYSTEM: the log cannot be written, as on a full disk.
    // - DTT_CLOSED: the topic is closed.
    void set(const std::string &key, bytes_view data, std::optional<std::size_t> stores = std::nullopt,
             duration limit = std::chrono::seconds(30)) const {
        detail::call(dtt_topic_set, handle_.get(), detail::c_text("key", key), data.data(), data.size(), detail::stores(stores), detail::ms(limit));
    }

    // Deletes a key's value on every member: see dtt_topic_delete.
    void erase(const std::string &key, std::optional<std::size_t> stores = std::nullopt, duration limit = std::chrono::seconds(30)) const {
        detail::call(dtt_topic_delete, handle_.get(), detail::c_text("key", key), detail::stores(stores), detail::ms(limit));
    }
    // The value that this node has for a key now. It asks no other member.
    std::optional<value> get(const std::string &key) const {
        const detail::handle<dtt_value_t, dtt_value_free> found(detail::make<dtt_value_t>(dtt_topic_get, handle_.get(), detail::c_text("key", key)));
        if (!found) return std::nullopt;
        return value(found.get());
    }
    // Catches up, and returns the values whose keys match a filter: see dtt_topic_values.
    std::map<std::string, value> values(const std::string &filter = "#", duration limit = std::chrono::seconds(30)) const {
        return table(detail::make<dtt_values_t>(dtt_topic_values, handle_.get(), detail::c_text("filter", filter), detail::ms(limit)));
    }
    // The same with what this node has now, which works offline.
    std::map<std::string, value> local_values(const std::string &filter = "#") const {
        return table(detail::make<dtt_values_t>(dtt_topic_local_values, handle_.get(), detail::c_text("filter", filter)));
    }

    // Follows the retained values whose keys match a filter.
    //
    // In a filter, `+` matches one level of a key, and a final `#` zero or more.
    //
    // The call returns at once. value_watch::next yields the values that this node has now, and then each change, this
    // node's own too, until the topic closes.
    //
    // A slow reader skips intermediate values of a key, and always gets the latest. To wait until the node has the
    // other members' values, use topic::values. See dtt_topic_watch for the details.
    //
    // Throws dtt::error with:
    // - DTT_INVALID_ARGUMENT: the filter is invalid, or `values.keys` excludes every key that it could match.
    // - DTT_REFUSED: this node was removed from the managed topic.
    // - DTT_CLOSED: the topic is closed.
    value_watch watch(const std::string &filter = "#") const {
        return value_watch(detail::make<dtt_watch_t>(dtt_topic_watch, handle_.get(), detail::c_text("filter", filter)));
    }

    // Creates an invitation: a ticket that admits one key to a managed topic, with a role.
    //
    // It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
    // topic's secret. The guest passes it to node::join while the owner is online. topic::cancel_invitation revokes an
    // unused invitation. See dtt_topic_invite for the details.
    //
    // Throws dtt::error with:
    // - DTT_INVALID_ARGUMENT: the topic is not managed, the role is invalid, or `expires` is not between 1 s and 365
    //   days.
    // - DTT_REFUSED: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
    //   open.
    // - DTT_NOT_A_MEMBER: the owner cannot be reached.
    // - DTT_LOST: the owner's answer did not arrive. Repeating the call is safe.
    // - DTT_SYSTEM: the owner's disk is full.
    // - DTT_CLOSED: the topic is closed.
    dtt::ticket invite(access_role role, duration expires = std::chrono::hours(24)) const {
        return dtt::ticket(detail::text(detail::make<char>(dtt_topic_invite, handle_.get(), static_cast<std::int32_t>(role), detail::ms(expires))));
    }

    // The same, and the guest gets a name of at most 64 bytes.
    dtt::ticket invite_named(access_role role, const std::string &name, duration expires = std::chrono::hours(24)) const {
        return dtt::ticket(detail::text(detail::make<char>(dtt_topic_invite_named, handle_.get(), static_cast<std::int32_t>(role),
                                                           detail::ms(expires), detail::c_text("name", name))));
    }
    // Asks the owner for the invitations that can still be used, the oldest first.
    std::vector<open_invitation> invitations() const {
        const detail::handle<dtt_invitations_t, dtt_invitations_free> all(detail::make<dtt_invitations_t>(dtt_topic_invitations, handle_.get()));
        std::vector<open_invitation> found;
        while (const dtt_invitation_t *one = dtt_invitations_get(all.get(), found.size())) found.emplace_back(one);
        return found;
    }
    void cancel_invitation_by_handle(const std::string &handle) const {
        detail::call(dtt_topic_cancel_invitation_by_handle, handle_.get(), detail::c_text("handle", handle));
    }
    void cancel_invitation(const dtt::ticket &invitation) const {
        detail::call(dtt_topic_cancel_invitation, handle_.get(), invitation.text().c_str());
    }
    // Admits up to 256 keys, or raises their role.
    void grant(const std::vector<dtt::id> &keys, access_role role) const {
        detail::call(dtt_topic_grant, handle_.get(), detail::bytes_of(keys), keys.size(), static_cast<std::int32_t>(role));
    }
    // The same, and each key gets a name. An empty name deletes the present one.
    void grant_named(const std::vector<dtt::id> &keys, access_role role, const std::string &name) const {
        detail::call(dtt_topic_grant_named, handle_.get(), detail::bytes_of(keys), keys.size(), static_cast<std::int32_t>(role),
                     detail::c_text("name", name));
    }
    // Removes a key for good.
    void remove(const dtt::id &key) const { detail::call(dtt_topic_remove, handle_.get(), key.data(), key.size()); }
    // Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid.
    void remove_stolen(const dtt::id &key) const { detail::call(dtt_topic_remove_stolen, handle_.get(), key.data(), key.size()); }
    // Removes another key, and waits up to the limit until the owner has collected its messages: see dtt_topic_remove_with.
    removal remove_with(const dtt::id &key, kept_history history = kept_history::reachable, duration limit = std::chrono::seconds(30)) const {
        const detail::handle<dtt_removal_t, dtt_removal_free> report(detail::make<dtt_removal_t>(
            dtt_topic_remove_with, handle_.get(), key.data(), key.size(), static_cast<std::int32_t>(history), detail::ms(limit)));
        return removal(report.get());
    }
    // Has the owner collect a removed key's messages again, from up to 8 keepers: see dtt_topic_collect_history.
    removal collect_history(const dtt::id &key, const std::vector<dtt::id> &keepers = {}) const {
        const detail::handle<dtt_removal_t, dtt_removal_free> report(detail::make<dtt_removal_t>(
            dtt_topic_collect_history, handle_.get(), key.data(), key.size(), detail::bytes_of(keepers), keepers.size()));
        return removal(report.get());
    }
    // Throws REFUSED once this node was removed.
    access_list access() const {
        access_list found;
        std::vector<dtt::id> ids;
        std::vector<std::uint8_t> roles;
        std::size_t count = 1;
        int has_conflict = 0;
        while (count > ids.size()) {
            ids.resize(count);
            roles.resize(count);
            detail::call(dtt_topic_access, handle_.get(), reinterpret_cast<std::uint8_t *>(ids.data()), roles.data(), ids.size(), &count,
                         &found.version, &has_conflict);
        }
        for (std::size_t at = 0; at < count; at++) {
            if (roles[at] == DTT_ROLE_REMOVED) {
                found.removed.push_back(ids[at]);
            } else {
                found.members.emplace_back(ids[at], static_cast<access_role>(roles[at]));
            }
        }
        found.has_conflict = has_conflict != 0;
        const detail::handle<dtt_names_t, dtt_names_free> names(detail::make<dtt_names_t>(dtt_topic_names, handle_.get()));
        for (std::size_t at = 0; at < dtt_names_count(names.get()); at++) {
            found.names.emplace(detail::id_at(dtt_names_id(names.get(), at)), dtt_names_name(names.get(), at));
        }
        return found;
    }
    // Waits for a list with a higher version.
    access_list access_after(std::uint64_t known, duration limit = forever) const {
        detail::call(dtt_topic_wait_access, handle_.get(), known, detail::ms(limit));
        return access();
    }
    // The members that have a message: see dtt_topic_holders.
    std::vector<dtt::member> holders(const message_id &message) const {
        const dtt::id &author = message.author;
        return list(detail::make<dtt_members_t>(dtt_topic_holders, handle_.get(), author.data(), author.size(), message.session,
                                                message.number));
    }
    // This node's name on the topic, at most 64 bytes, and what it says of itself, at most 1,024 bytes.
    void set_nick(const std::string &nick) const { detail::call(dtt_topic_set_nick, handle_.get(), nick.c_str()); }
    void set_status(bytes_view status) const { detail::call(dtt_topic_set_status, handle_.get(), status.data(), status.size()); }
    dtt_state_t state() const noexcept { return dtt_topic_state(handle_.get()); }
    std::size_t max_message_size() const noexcept { return dtt_topic_max_message_size(handle_.get()); }
    // The version of the protocol: 2 by default, or 1.
    std::uint32_t protocol() const noexcept { return dtt_topic_protocol(handle_.get()); }
    // A ticket for this version 2 topic, which lets others in. With addresses, it also names nodes that a newcomer dials
    // at once.
    dtt::ticket ticket(bool addresses = false) const {
        return dtt::ticket(detail::text(detail::make<char>(dtt_topic_ticket, handle_.get(), addresses)));
    }
    // Indexed by dtt_topic_stat_t.
    std::array<std::uint64_t, DTT_TOPIC_STATS> stats() const {
        std::array<std::uint64_t, DTT_TOPIC_STATS> out{};
        detail::call(dtt_topic_stats, handle_.get(), out.data(), out.size());
        return out;
    }
    // The statistics of the topic's DHT client, indexed by dtt_node_stat_t.
    std::array<std::uint64_t, DTT_NODE_STATS> dht_health() const {
        std::array<std::uint64_t, DTT_NODE_STATS> out{};
        detail::call(dtt_topic_dht_health, handle_.get(), out.data(), out.size());
        return out;
    }
    dtt::id id() const {
        dtt::id out{};
        detail::call(dtt_topic_id, handle_.get(), out.data());
        return out;
    }

    // Closes the topic with all its objects, and tells the neighbors.
    //
    // Without a log, it first waits until another member has acknowledged the newest message and write. That wait ends 30 s after
    // their call, or later while bytes move. See dtt_topic_close for the details.
    //
    // Throws dtt::error with:
    // - DTT_TIMEOUT: no member has acknowledged the newest message or write, or the neighbors or the callbacks have taken too long.
    // - DTT_SYSTEM: the disk has refused the rest of the log.
    void close() { detail::call(dtt_topic_close, handle_.get()); }
    // Ends or prevents the wait for that acknowledgment, from any thread: see dtt_topic_end_close_wait.
    void end_close_wait() const { detail::call(dtt_topic_end_close_wait, handle_.get()); }
    // close() for pending_call::attempt.
    void close_async() { detail::call(dtt_topic_close_async, handle_.get()); }
    dtt_topic_t *get() const noexcept { return handle_.get(); }

private:
    static std::vector<dtt::member> list(dtt_members_t *owned) {
        const detail::handle<dtt_members_t, dtt_members_free> members(owned);
        std::vector<dtt::member> found;
        while (const dtt_member_t *member = dtt_members_get(members.get(), found.size())) found.emplace_back(member);
        return found;
    }
    static std::map<std::string, value> table(dtt_values_t *owned) {
        const detail::handle<dtt_values_t, dtt_values_free> all(owned);
        std::map<std::string, value> found;
        while (const dtt_value_t *one = dtt_values_get(all.get(), found.size())) found.emplace(dtt_value_key(one), value(one));
        return found;
    }
    std::unique_ptr<dtt_topic_t, detail::topic_freer> handle_;
};

// How a node reaches a peer.
struct peer_path {
    // Whether the packets go through a relay or another member, and not directly.
    bool relayed = false;
    std::chrono::microseconds round_trip{};
};

// The result of node::sync_report.
struct sync_report {
    // Why the call ended: "complete", "timed_out", "interrupted", "topic_closed", "keeper_lost", "table_full",
    // "values_unconfirmed", "log_failed" or "messages_lost". Later versions may have more names.
    std::string outcome;
    // Whether, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its messages.
    bool keeper_answered = false;
};

// A node. When the object and the node's topics are destroyed, the node closes in the background. close() waits for
// that.
class node {
public:
    node() : handle_(detail::make<dtt_node_t>(dtt_node_spawn, static_cast<const dtt_config_t *>(nullptr))) {}
    explicit node(const config &options) : handle_(detail::make<dtt_node_t>(dtt_node_spawn, options.get())) {}

    // Joins a topic by its name and a secret that its members share.
    //
    // It returns once the topic is open, and the node looks for other members in the background. With a timeout in the
    // options, it also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's
    // first member. Next, call topic::subscribe to receive, topic::broadcast to publish, or topic::joined to wait for a
    // neighbor. See dtt_node_join for the details.
    //
    // Throws dtt::error with:
    // - DTT_INVALID_ARGUMENT: an option is invalid, the topic is open with another rotation, or the log cannot be
    //   opened, as when another process has it (error::is_log_locked).
    // - DTT_TIMEOUT: no neighbor came within the timeout.
    // - DTT_SYSTEM: no thread can be started, or the stored access list of a managed topic is unusable.
    // - DTT_CLOSED: the node is closed.
    topic join(bytes_view name, bytes_view secret) const { return open(name, secret, nullptr); }
    topic join(bytes_view name, bytes_view secret, const join_options &options) const {
        return open(name, secret, options.get());
    }
    topic join(const ticket &by) const { return open_ticket(by, nullptr); }
    topic join(const ticket &by, const join_options &options) const { return open_ticket(by, options.get()); }
    // Joins a topic of protocol version 1 by its id.
    topic join_id(const dtt::id &of, bytes_view secret) const { return open_id(of, secret, nullptr); }
    topic join_id(const dtt::id &of, bytes_view secret, const join_options &options) const {
        return open_id(of, secret, options.get());
    }
    dtt::id id() const {
        dtt::id out{};
        detail::call(dtt_node_id, handle_.get(), out.data());
        return out;
    }
    std::string addresses() const { return detail::text(detail::make<char>(dtt_node_addresses, handle_.get())); }
    // Indexed by dtt_node_stat_t.
    std::array<std::uint64_t, DTT_NODE_STATS> stats() const {
        std::array<std::uint64_t, DTT_NODE_STATS> out{};
        detail::call(dtt_node_stats, handle_.get(), out.data(), out.size());
        return out;
    }
    /// How the node reaches a peer now, such as a neighbor. Nothing if it has no connection to it.
    std::optional<peer_path> path(const dtt::id &peer) const {
        int kind = DTT_PATH_NONE;
        std::uint64_t round_trip = 0;
        detail::call(dtt_node_path, handle_.get(), peer.data(), peer.size(), &kind, &round_trip);
        if (kind == DTT_PATH_NONE) return std::nullopt;
        return peer_path{kind == DTT_PATH_RELAYED, std::chrono::microseconds(static_cast<std::int64_t>(round_trip))};
    }
    void network_changed() const { detail::call(dtt_node_network_changed, handle_.get()); }
    /// Pauses the node until resume(): its topics look nothing up, publish nothing and dial nobody by themselves. See
    /// dtt_node_pause.
    void pause() const { detail::call(dtt_node_pause, handle_.get()); }
    /// Until resume(), the node has no socket, sets no timer and locks no file. See dtt_node_suspend.
    void suspend() const { detail::call(dtt_node_suspend, handle_.get()); }
    /// Sends what is pending and fetches what is missing. Returns false only if calling again can help, as after `limit`.
    /// Otherwise it throws dtt::error, such as DTT_LOST for a message that may be lost. See dtt_node_sync.
    bool sync(duration limit) const {
        const detail::waits_at_return waiting;
        detail::report err;
        dtt_status_t status = dtt_node_sync(handle_.get(), detail::ms(limit), err);
        if (status != DTT_OK && status != DTT_TIMEOUT) err.raise(status);
        return status == DTT_OK;
    }

    // Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
    //
    // It returns with the outcome "complete" once the node has caught up with the responding members, and its new
    // messages and values are confirmed. Otherwise it ends after `limit`, or earlier if it cannot finish. A topic
    // without another member is never complete.
    //
    // Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
    // "messages_lost", and the next can be complete without those messages. See dtt_node_sync_report for the details.
    //
    // Throws dtt::error with:
    // - DTT_CLOSED: the node is closed. An incomplete outcome is no error.
    dtt::sync_report sync_report(duration limit) const {
        const detail::waits_at_return waiting;
        char *outcome = nullptr;
        bool keeper_answered = false;
        detail::call(dtt_node_sync_report, handle_.get(), detail::ms(limit), &outcome, &keeper_answered);
        return {detail::text(outcome), keeper_answered};
    }

    void resume() const { detail::call(dtt_node_resume, handle_.get()); }
    bool is_paused() const noexcept { return dtt_node_is_paused(handle_.get()); }
    bool is_suspended() const noexcept { return dtt_node_is_suspended(handle_.get()); }
    bool is_closed() const noexcept { return dtt_node_is_closed(handle_.get()); }
    // Closes the node, and each topic as topic::close does: see dtt_node_close.
    void close() { detail::call(dtt_node_close, handle_.get()); }
    // topic::end_close_wait for each topic.
    void end_close_wait() const { detail::call(dtt_node_end_close_wait, handle_.get()); }
    // close() for pending_call::attempt.
    void close_async() { detail::call(dtt_node_close_async, handle_.get()); }
    dtt_node_t *get() const noexcept { return handle_.get(); }

private:
    topic open(bytes_view name, bytes_view secret, const dtt_join_options_t *options) const {
        const detail::waits_at_return waiting;
        return topic(detail::make<dtt_topic_t>(dtt_node_join, handle_.get(), name.data(), name.size(), secret.data(),
                                               secret.size(), options));
    }
    topic open_ticket(const ticket &by, const dtt_join_options_t *options) const {
        const detail::waits_at_return waiting;
        return topic(detail::make<dtt_topic_t>(dtt_node_join_ticket, handle_.get(), by.text().c_str(), options));
    }
    topic open_id(const dtt::id &of, bytes_view secret, const dtt_join_options_t *options) const {
        const detail::waits_at_return waiting;
        return topic(detail::make<dtt_topic_t>(dtt_node_join_id, handle_.get(), of.data(), of.size(), secret.data(),
                                               secret.size(), options));
    }
    detail::handle<dtt_node_t, dtt_node_free> handle_;
};

// Calls a function for each log line up to `level`: see dtt_log_set_callback. An empty function ends the log. The
// function must not throw. set_log waits up to 10 s until the earlier function has returned and is destroyed.
using log_function = std::function<void(dtt_log_level_t level, std::string_view target, std::string_view message)>;
inline void set_log(dtt_log_level_t level, log_function function) {
    const detail::waits_at_return waiting;
    if (!function) {
        detail::call(dtt_log_set_callback, static_cast<std::int32_t>(DTT_LOG_OFF), dtt_log_callback_t{},
                     static_cast<void *>(nullptr), dtt_destructor_t{});
        return;
    }
    auto owned = std::make_unique<log_function>(std::move(function));
    detail::call(
        dtt_log_set_callback, static_cast<std::int32_t>(level),
        +[](void *userdata, std::int32_t of, const char *target, const char *message) noexcept {
            (*static_cast<log_function *>(userdata))(static_cast<dtt_log_level_t>(of), target, message);
        },
        static_cast<void *>(owned.get()), +[](void *userdata) noexcept { delete static_cast<log_function *>(userdata); });
    owned.release();
}

} // namespace dtt

#pragma pop_macro("forever")
#pragma pop_macro("max")
#pragma pop_macro("min")

#endif // C++17 with exceptions
#endif
