/* Loaded in place of this system's libdtt, which it links: adds the function that only Android's has, and counts calls. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>

typedef struct {
    uint64_t capacity, length;
    uint8_t *data;
} buffer;

static _Atomic int contexts, changes;

int observed_contexts(void) { return contexts; }
int observed_changes(void) { return changes; }

void dtt_android_context(void *env, void *context) { contexts += env && context; }

uint64_t uniffi_dtt_fn_method_rawnode_network_changed(uint64_t node, buffer cancel) {
    uint64_t (*real)(uint64_t, buffer) = dlsym(RTLD_NEXT, __func__);
    changes++;
    return real(node, cancel);
}
