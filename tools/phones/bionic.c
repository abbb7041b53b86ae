/* Lets a library for 64-bit Android run on glibc, by LD_PRELOAD. It has the functions in which Android's libc differs, and
 * refuses what Android 11 refuses an app. The library's other imports go to glibc unchanged. Each refusal adds a line to the file that
 * ANDROID_CALLS names.
 *
 * BIONIC gives a function a symbol version that glibc does not know. So only the library, whose imports have no versions, reaches it. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <netdb.h>
#include <netinet/udp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BIONIC(type, name, ...) __attribute__((symver(#name "@LIBC"))) type bionic_##name(__VA_ARGS__)

BIONIC(int *, __errno, void) { return &errno; }

BIONIC(int, __system_property_get, const char *name, char *value) {
    value[0] = 0;
    return 0;
}

BIONIC(void, android_set_abort_message, const char *message) { fprintf(stderr, "%s\n", message); }

/* glibc's returns the text. */
BIONIC(int, strerror_r, int number, char *buffer, size_t size) {
    return (size_t)snprintf(buffer, size, "%s", strerror(number)) < size ? 0 : ERANGE;
}

/* glibc's oldest version, which an import without a version gets, may not allocate the result. */
BIONIC(char *, realpath, const char *path, char *resolved) { return realpath(path, resolved); }

BIONIC(long, sysconf, int name) {
    switch (name) {
    case 0x27:
    case 0x28: return sysconf(_SC_PAGESIZE);
    case 0x60: return sysconf(_SC_NPROCESSORS_CONF);
    case 0x61: return sysconf(_SC_NPROCESSORS_ONLN);
    }
    fprintf(stderr, "bionic.c does not know sysconf(%d)\n", name);
    abort();
}

/* The fields of the result are in another order, and the tests need no names. 8 is Android's EAI_NONAME. */
BIONIC(int, getaddrinfo, const char *host, const char *service, const void *hints, void *result) { return 8; }

/* Android's attributes are smaller than glibc's, so they only hold the stack's size. */
BIONIC(int, pthread_attr_init, size_t *stack) {
    *stack = 1 << 20;
    return 0;
}

BIONIC(int, pthread_attr_setstacksize, size_t *stack, size_t size) {
    *stack = size;
    return 0;
}

BIONIC(int, pthread_attr_destroy, size_t *stack) { return 0; }

BIONIC(int, pthread_create, pthread_t *thread, const size_t *stack, void *(*run)(void *), void *argument) {
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    if (stack != NULL) pthread_attr_setstacksize(&attributes, *stack);
    int error = pthread_create(thread, &attributes, run, argument);
    pthread_attr_destroy(&attributes);
    return error;
}

typedef struct {
    int flags;
    void (*handler)(int);
    unsigned long blocked;
    void (*restorer)(void);
} bionic_action;

BIONIC(int, sigaction, int signal, const bionic_action *wanted, bionic_action *previous) {
    struct sigaction action;
    if (sigaction(signal, NULL, &action) != 0) return -1;
    if (previous != NULL) *previous = (bionic_action){action.sa_flags, action.sa_handler, action.sa_mask.__val[0], NULL};
    if (wanted == NULL) return 0;
    action = (struct sigaction){.sa_flags = wanted->flags, .sa_handler = wanted->handler, .sa_mask = {{wanted->blocked}}};
    return sigaction(signal, &action, NULL);
}

/* glibc has this one only in a static library. */
int pthread_atfork(void (*prepare)(void), void (*parent)(void), void (*child)(void)) {
    extern int __register_atfork(void (*)(void), void (*)(void), void (*)(void), void *);
    return __register_atfork(prepare, parent, child, NULL);
}

static int refuse(const char *call, int error) {
    const char *path = getenv("ANDROID_CALLS");
    int file = path == NULL ? -1 : open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file >= 0) {
        dprintf(file, "%s\n", call);
        close(file);
    }
    errno = error;
    return -1;
}

BIONIC(int, bind, int socket, const struct sockaddr *address, socklen_t length) {
    return address->sa_family == AF_NETLINK ? refuse("bind", EACCES) : bind(socket, address, length);
}

BIONIC(ssize_t, sendto, int socket, const void *data, size_t size, int flags, const struct sockaddr *address, socklen_t length) {
    struct sockaddr own = {0};
    getsockname(socket, &own, &(socklen_t){sizeof own});
    if (own.sa_family == AF_NETLINK && ((const struct nlmsghdr *)data)->nlmsg_type == RTM_GETLINK) return refuse("RTM_GETLINK", EACCES);
    return sendto(socket, data, size, flags, address, length);
}

BIONIC(ssize_t, send, int socket, const void *data, size_t size, int flags) { return bionic_sendto(socket, data, size, flags, NULL, 0); }

/* The kernels of many phones offer UDP segmentation offload, and then fail each send that uses it. */
BIONIC(ssize_t, sendmsg, int socket, struct msghdr *message, int flags) {
    for (struct cmsghdr *control = CMSG_FIRSTHDR(message); control != NULL; control = CMSG_NXTHDR(message, control)) {
        if (control->cmsg_level == SOL_UDP && control->cmsg_type == UDP_SEGMENT) return refuse("UDP_SEGMENT", EIO);
    }
    return sendmsg(socket, message, flags);
}

/* netwatch runs `ip`, which would read the routes without these refusals. */
BIONIC(int, execvp, const char *program, char *const arguments[]) { return refuse(program, EACCES); }

BIONIC(int, open, const char *path, int flags, mode_t mode) {
    return strstr(path, "/proc/net/") == path || strstr(path, "/sys/class/net/") == path ? refuse(path, EACCES) : open(path, flags, mode);
}
