/* Generates the load for throughput.mjs: four publishers and four consumers in one
 * thread. Each publisher has up to 256 unconfirmed publishes, and each consumer
 * acknowledges every message. Publisher i and consumer i connect to node i % 3.
 *
 *   throughput-load CA URL URL URL NAME=VALUE...
 *
 *   publisher, subscriber  The JSON of the two login requests.
 *   batch                  If 1, the clients use batches. The logins must enable them.
 *   size                   The size of a body, from 16 to 65,536 bytes.
 *   durability             The durability of each publish.
 *   warm-ms, ms            The durations of the warm-up and of the measurement.
 *   pids                   The process ids of the servers, separated by commas.
 *
 * After the measurement, the program consumes the remaining messages and prints its
 * results as one JSON line. It exits with code 1 if a request is rejected, a body is
 * wrong, or the delivered messages are not the published ones. */
#include "tests/bench/load.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#define NODES           3
#define PUBLISHERS      4
#define CLIENTS         8 /* The publishers, followed by the consumers. */
#define WINDOW          256
/* Publishers pause while this many messages are unacknowledged, so that the measured
 * rate is one that the consumers can sustain. */
#define AHEAD_MAX       100000
#define BATCH_MAX_BYTES (256u << 10)

struct client {
    struct wsclient *ws;
    uint64_t unconfirmed;
};

struct load {
    uint64_t size, durability;
    bool is_batched;
    const char *pids;
    struct client clients[CLIENTS];
    struct bytes filler; /* The part of each body that follows its number. */
    struct bytes frame;
    uint64_t sent, confirmed, acked;
    uint64_t delivered_sum; /* The sum of the numbers in the delivered bodies. */
};

/* The counters at the start or at the end of the measurement. */
struct sample {
    uint64_t wall_us, acked, server_us, own_us, idle_ticks, all_ticks;
};

static void
send_frame(struct load *l, struct client *c)
{
    wsclient_send(c->ws, slice_of(l->frame.data, l->frame.size), !l->is_batched);
    bytes_clear(&l->frame);
}

static void
put_body(struct load *l)
{
    load_put_number(&l->frame, l->sent++);
    bytes_put(&l->frame, l->filler.data, l->filler.size);
}

static void
check_body(struct load *l, struct slice body)
{
    require(body.size == l->size &&
                memcmp(body.data + LOAD_NUMBER_BYTES, l->filler.data, l->filler.size) == 0,
            "a body is wrong", body);
    l->delivered_sum += load_get_number(body.data);
}

/* --- The base protocol --- */

static void
publish_json(struct load *l, struct client *c)
{
    bytes_put_text(&l->frame, "{\"body\":\"");
    put_body(l);
    bytes_put_text(&l->frame, "\",\"durability\":");
    bytes_put_decimal(&l->frame, l->durability);
    bytes_put_text(&l->frame, ",\"context\":");
    bytes_put_decimal(&l->frame, l->sent);
    bytes_put_text(&l->frame, "}");
    send_frame(l, c);
    c->unconfirmed++;
}

static void
handle_json(struct load *l, struct client *c, struct slice frame)
{
    bool is_publisher = c < l->clients + PUBLISHERS;
    const uint8_t *body = is_publisher ? NULL : load_after(frame, "\"body\":\"");
    if (body == NULL) {
        require(load_after(frame, "\"Success.\"") != NULL, "a request was rejected", frame);
        c->unconfirmed -= is_publisher;
        l->confirmed += is_publisher;
        l->acked += !is_publisher;
        return;
    }
    const uint8_t *id = load_after(frame, "\"id\":\"");
    require(id != NULL && body + l->size < slice_end(frame) && body[l->size] == '"',
            "a delivery is malformed", frame);
    check_body(l, slice_of(body, l->size));
    bytes_put_text(&l->frame, "{\"ack\":1,\"id\":\"");
    bytes_put(&l->frame, id, 36);
    bytes_put_text(&l->frame, "\"}");
    send_frame(l, c);
}

/* --- Batches --- */

static void
publish_batch(struct load *l, struct client *c)
{
    bytes_put_u8(&l->frame, LOAD_PUBLISHES);
    bytes_put_u16(&l->frame, 0);
    bytes_put_u64(&l->frame, 0);
    uint64_t fitting = (BATCH_MAX_BYTES - l->frame.size) / (LOAD_PUBLISH_BYTES + l->size);
    uint64_t count = MIN(WINDOW - c->unconfirmed, fitting);
    put_u16(l->frame.data + 1, (uint16_t)count);
    for (uint64_t i = 0; i < count; i++) {
        bytes_put_u16(&l->frame, LOAD_HAS_DURABILITY);
        bytes_put_u32(&l->frame, (uint32_t)l->size);
        bytes_put_u8(&l->frame, (uint8_t)l->durability);
        put_body(l);
    }
    send_frame(l, c);
    c->unconfirmed += count;
}

static void
ack_deliveries(struct load *l, struct client *c, struct reader *r, uint16_t count)
{
    bytes_put_u8(&l->frame, LOAD_ACKS);
    bytes_put_u16(&l->frame, count);
    for (uint16_t i = 0; i < count; i++)
        check_body(l, load_ack_delivery(r, &l->frame));
    send_frame(l, c);
}

static void
handle_batch(struct load *l, struct client *c, struct slice frame)
{
    struct reader r = reader_of(frame);
    uint8_t kind = read_u8(&r);
    uint16_t count = read_u16(&r);
    if (kind == LOAD_DELIVERIES) {
        ack_deliveries(l, c, &r, count);
    } else {
        load_check_results(&r, kind, count);
        c->unconfirmed -= kind == LOAD_CONFIRMS ? count : 0;
        *(kind == LOAD_CONFIRMS ? &l->confirmed : &l->acked) += count;
    }
    require(reader_done(&r), "a batch is malformed", frame);
}

/* --- Measuring --- */

/* Sends what is due, waits for the servers, and handles their frames. */
static void
iterate(struct load *l, bool is_publishing)
{
    struct pollfd fds[CLIENTS];
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &l->clients[i];
        while (is_publishing && i < PUBLISHERS && c->unconfirmed < WINDOW &&
               l->sent < l->acked + AHEAD_MAX)
            (l->is_batched ? publish_batch : publish_json)(l, c);
        fds[i] = load_flush(c->ws);
    }
    require(poll(fds, CLIENTS, LOAD_STALL_MS) != 0, "the load has stalled",
            slice_from_text("no frame for two minutes"));
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &l->clients[i];
        struct slice frame;
        enum status status = ST_AGAIN;
        while (fds[i].revents != 0 && (status = wsclient_receive(c->ws, &frame)) == ST_OK)
            (l->is_batched ? handle_batch : handle_json)(l, c, frame);
        require(status != ST_CLOSED, "the server closed a connection",
                slice_from_text(wsclient_close_text(wsclient_close_code(c->ws))));
    }
}

/* Returns the CPU time of a process in microseconds. The id 0 means this process. */
static uint64_t
cpu_us(pid_t pid)
{
    clockid_t clock;
    struct timespec t = {0};
    require(clock_getcpuclockid(pid, &clock) == 0 && clock_gettime(clock, &t) == 0,
            "cannot read the CPU time", slice_from_text("a server has exited"));
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static struct sample
take_sample(const struct load *l)
{
    struct sample s = {.wall_us = load_wall_us(), .acked = l->acked, .own_us = cpu_us(0)};
    char *end;
    for (const char *at = l->pids; *at != '\0'; at = end + (*end != '\0'))
        s.server_us += cpu_us((pid_t)strtol(at, &end, 10));
    /* The first line has the machine's time in eight states. The fourth state is idle,
     * and the fifth is idle while waiting for a disk. */
    char line[256] = "";
    FILE *file = fopen("/proc/stat", "r");
    require(file != NULL && fgets(line, sizeof line, file) != NULL, "cannot read",
            slice_from_text("/proc/stat"));
    (void)fclose(file);
    end = line + strlen("cpu");
    for (int i = 0; i < 8; i++) {
        uint64_t ticks = strtoull(end, &end, 10);
        s.all_ticks += ticks;
        s.idle_ticks += i == 3 || i == 4 ? ticks : 0;
    }
    return s;
}

/* Publishes for the given time, and returns the counters at its end. */
static struct sample
run_for(struct load *l, uint64_t duration_ms)
{
    uint64_t end_us = load_wall_us() + 1000 * duration_ms;
    while (load_wall_us() < end_us)
        iterate(l, true);
    return take_sample(l);
}

int
main(int argc, char **argv)
{
    static struct load l;
    const char *logins[] = {load_option(argv, "publisher"), load_option(argv, "subscriber")};
    l.size = load_number_option(argv, "size", 1024);
    l.durability = load_number_option(argv, "durability", 1);
    l.is_batched = load_number_option(argv, "batch", 0) == 1;
    l.pids = load_option(argv, "pids");
    require(argc > 2 + NODES && logins[0] != NULL && logins[1] != NULL && l.pids != NULL &&
                l.size >= LOAD_NUMBER_BYTES && l.size <= 65536,
            "usage", slice_from_text("see the first lines of throughput_load.c"));
    for (uint64_t i = LOAD_NUMBER_BYTES; i < l.size; i++)
        bytes_put_u8(&l.filler, (uint8_t)('a' + i % 26));
    (void)signal(SIGPIPE, SIG_IGN);
    for (int i = 0; i < CLIENTS; i++)
        l.clients[i].ws =
            load_log_in(argv[2 + i % PUBLISHERS % NODES], argv[1], logins[i / PUBLISHERS]);

    struct sample from = run_for(&l, load_number_option(argv, "warm-ms", 1000));
    struct sample to = run_for(&l, load_number_option(argv, "ms", 5000));
    while (l.confirmed < l.sent || l.acked < l.sent)
        iterate(&l, false);
    require(l.acked == l.sent && l.delivered_sum == l.sent * (l.sent - 1) / 2,
            "the deliveries differ from the publishes",
            slice_from_text("a message was lost or duplicated"));
    printf("{\"us\":%" PRIu64 ",\"messages\":%" PRIu64 ",\"serverUs\":%" PRIu64
           ",\"ownUs\":%" PRIu64 ",\"idleTicks\":%" PRIu64 ",\"allTicks\":%" PRIu64 "}\n",
           to.wall_us - from.wall_us, to.acked - from.acked, to.server_us - from.server_us,
           to.own_us - from.own_us, to.idle_ticks - from.idle_ticks, to.all_ticks - from.all_ticks);
    for (int i = 0; i < CLIENTS; i++) {
        if (i >= PUBLISHERS)
            load_log_out(l.clients[i].ws);
        wsclient_free(l.clients[i].ws);
    }
    return 0;
}
