/* A network with delay, loss and a rate between namespaces. It ends with its standard input.
 * usage: link DELAY_MS LOSS MBIT NAMESPACE...     The Nth namespace gets the device `wire`, and the packets to x.x.x.N. */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS = 64, SLOTS = 8192, MTU = 1500 };
static const double QUEUE = 0.1; /* seconds of packets that may wait for a host's uplink */

struct packet { double due; ssize_t size; unsigned char data[MTU]; };
static struct uplink { struct packet ring[SLOTS]; unsigned first, end; double free_at; } uplinks[HOSTS + 1];

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec + t.tv_nsec / 1e9;
}

static int open_wire(const char *namespace) {
    struct ifreq device = {.ifr_name = "wire", .ifr_flags = IFF_TUN | IFF_NO_PI};
    if (chdir("/run/netns") || setns(open(namespace, O_RDONLY), CLONE_NEWNET)) err(1, "%s", namespace);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (ioctl(fd, TUNSETIFF, &device)) err(1, "tun");
    return fd;
}

int main(int argc, char **argv) {
    int hosts = argc - 4;
    if (hosts < 2 || hosts > HOSTS) errx(2, "usage: link DELAY_MS LOSS MBIT NAMESPACE...");
    double delay = atof(argv[1]) / 1e3, loss = atof(argv[2]), rate = atof(argv[3]) * 1e6 / 8;
    struct pollfd fds[HOSTS + 1] = {{.fd = 0, .events = POLLIN}};
    for (int i = 1; i <= hosts; i++) fds[i] = (struct pollfd){.fd = open_wire(argv[3 + i]), .events = POLLIN};
    srand48(getpid());
    fclose(stdout); /* ready */
    while (!fds[0].revents) {
        double wait = 0.9;
        for (int i = 1; i <= hosts; i++) {
            struct uplink *up = &uplinks[i];
            double t = now();
            while (fds[i].revents) {
                struct packet *p = &up->ring[up->end % SLOTS];
                if ((p->size = read(fds[i].fd, p->data, MTU)) < 20) break;
                if (p->data[0] >> 4 != 4 || p->data[19] < 1 || p->data[19] > hosts) continue;
                if (drand48() < loss || up->free_at > t + QUEUE || up->end - up->first == SLOTS - 1) continue;
                up->free_at = (up->free_at > t ? up->free_at : t) + p->size / rate;
                p->due = up->free_at + delay;
                up->end++;
            }
            for (; up->first != up->end; up->first++) {
                struct packet *p = &up->ring[up->first % SLOTS];
                if (p->due > t) {
                    if (p->due - t < wait) wait = p->due - t;
                    break;
                }
                if (write(fds[p->data[19]].fd, p->data, p->size) < 0) warn("write");
            }
        }
        ppoll(fds, hosts + 1, &(struct timespec){.tv_nsec = (wait > 3e-4 ? wait : 3e-4) * 1e9}, NULL);
    }
}
