// A plugin of unload.c that uses no inline variable. With GCC's default flags, the header must not add one that keeps it loaded.
#include <dtt.hpp>

extern "C" void run_plugin() {
    const dtt::testnet testnet(2);
    const dtt::node node(testnet.config());
    dtt::pending_call call;
    const dtt::ticket ticket = dtt::ticket::create();
    call.attempt([&] { return node.join(ticket); });
}
