// What the tests of callbacks' lifetimes have in common.
#ifndef DTT_TESTS_CALLBACK_PROBE_HPP
#define DTT_TESTS_CALLBACK_PROBE_HPP

#include <dtt.hpp>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <thread>

using namespace std::chrono_literals;

inline void check(bool holds, const char *what) {
    if (holds) return;
    std::fprintf(stderr, "not so: %s\n", what);
    std::abort();
}

// Follows one callback. Its calls and its destruction are slow, so a destructor that does not wait returns first.
class probe {
public:
    auto callback() {
        const std::shared_ptr<probe> captured(this, [](probe *self) {
            std::this_thread::sleep_for(100ms);
            self->is_destroyed = true;
        });
        return [captured](const auto &...) {
            captured->was_called = true;
            std::this_thread::sleep_for(100ms);
            return dtt::id{};
        };
    }
    void wait_for_call() const {
        while (!was_called) std::this_thread::sleep_for(1ms);
    }

    std::atomic<bool> was_called{false}, is_destroyed{false};
};

struct members {
    dtt::testnet testnet{2};
    // The service often ends its topics alone.
    dtt::node service{testnet.config().close_timeout(8s).delivery_confirm_on_close(false)}, client{testnet.config()};

    std::unique_ptr<dtt::topic> join(const dtt::join_options &options = {}) const {
        return std::make_unique<dtt::topic>(service.join(dtt::ticket::create(), options));
    }

    // Whether a request gets its answer.
    std::future<bool> ask(const dtt::ticket &ticket) const {
        return std::async(std::launch::async, [topic = client.join(ticket)] {
            try {
                topic.request_any("question", 2min);
                return true;
            } catch (const dtt::error &) {
                return false;
            }
        });
    }
};

#endif
