/* A TCP relay that adds SLOW_RTT_US microseconds to each round trip between nodes.
 *
 * ../slow.c redirects the nodes' connections to it, and it connects to the original port. Each
 * direction of a connection has a thread, which holds back what it reads for half of that time. */
#define _GNU_SOURCE 1
#include "../slow.h"

#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define CHUNKS      256
#define CHUNK_BYTES 65536
#define US_PER_SEC  1000000

struct chunk {
    long due_us;
    ssize_t size; /* A size of 0 or less marks the end of the stream. */
    char data[CHUNK_BYTES];
};

/* One direction of a connection. Its thread owns the struct and both descriptors. */
struct direction {
    int from;
    int to;
    struct chunk ring[CHUNKS];
};

static long
now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * US_PER_SEC + now.tv_nsec / 1000;
}

static void *
copy_with_delay(void *argument)
{
    struct direction *direction = argument;
    long delay_us = slow_setting("SLOW_RTT_US") / 2;
    for (size_t sent = 0, received = 0;;) {
        struct chunk *out = &direction->ring[sent % CHUNKS];
        struct chunk *in = &direction->ring[received % CHUNKS];
        long wait_us = sent == received ? US_PER_SEC : out->due_us - now_us();
        struct timespec timeout = {wait_us / US_PER_SEC, wait_us % US_PER_SEC * 1000};
        struct pollfd input = {.fd = direction->from, .events = POLLIN};
        nfds_t inputs = received - sent < CHUNKS; /* With a full ring, ppoll() only sleeps. */
        if (wait_us <= 0) {
            if (out->size <= 0 ||
                send(direction->to, out->data, (size_t)out->size, MSG_NOSIGNAL) < 0)
                break;
            sent++;
        } else if (ppoll(&input, inputs, &timeout, NULL) > 0) {
            in->size = read(direction->from, in->data, sizeof in->data);
            in->due_us = now_us() + delay_us;
            received++;
        }
    }
    shutdown(direction->to, SHUT_RDWR);
    close(direction->from);
    close(direction->to);
    free(direction);
    return NULL;
}

static void
start_thread(void *(*function)(void *), void *argument)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, function, argument) != 0)
        errx(1, "cannot start a thread");
    pthread_detach(thread);
}

static void
start_direction(int from, int to)
{
    struct direction *direction = malloc(sizeof *direction);
    if (direction == NULL)
        err(1, "cannot allocate the buffers of a connection");
    setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    direction->from = dup(from);
    direction->to = dup(to);
    start_thread(copy_with_delay, direction);
}

/* Accepts the connections for one node. The argument is that node's port. */
static void *
relay_port(void *argument)
{
    uint16_t port = (uint16_t)(intptr_t)argument;
    struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons(port + SLOW_RELAY_OFFSET),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, &address, sizeof address) != 0 || listen(listener, SOMAXCONN) != 0)
        err(1, "cannot listen on port %d", port + SLOW_RELAY_OFFSET);
    address.sin_port = htons(port);
    for (;;) {
        int client = accept(listener, NULL, NULL);
        int server = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(server, &address, sizeof address) == 0) {
            start_direction(client, server);
            start_direction(server, client);
        }
        close(client);
        close(server);
    }
}

int
main(void)
{
    prctl(PR_SET_TIMERSLACK, 1); /* The default slack would add 50 microseconds to each delay. */
    for (intptr_t i = 0; i < SLOW_PORTS; i++)
        start_thread(relay_port, (void *)(slow_setting("SLOW_PORT") + i));
    return pause();
}
