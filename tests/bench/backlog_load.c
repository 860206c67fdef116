/* Generates the load for backlog.mjs: one publisher and one verifying consumer in one thread.
 *
 *   backlog-load URL CA NAME=VALUE...
 *
 *   publisher, subscriber  The JSON of the two login requests.
 *   seen                   A file with one bit for each message number, which the consumer sets.
 *   size                   The size of a body, at least 32 bytes.
 *   first, publish         The first message number and the number of messages to publish.
 *   consume                The number of messages to consume. The program ends when it has.
 *   window                 The maximum number of unconfirmed publishes. The default is 1000.
 *   ahead                  The maximum of messages published minus messages consumed.
 *   rate                   The maximum number of publishes per second.
 *   keys                   If set, message n has the message key "k" followed by n % keys.
 *   reject                 If 1, the consumer dead-letters each message.
 *   lead, spread           If set, messages become due at random times in a period of `spread`
 *                          seconds that starts after `lead` seconds. Every hundredth message
 *                          has the longest possible delay instead.
 *
 * A body contains its number and the earliest time of its delivery. The program also ends on a
 * signal, and then prints its results as one JSON line. It exits with code 1 if a request is
 * rejected, a body is wrong, a message arrives twice, or nothing happens for two minutes. */
#include "base/limits.h"
#include "base/mem.h"
#include "ctl/cli/interrupt.h"
#include "tests/bench/load.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define HEADER_BYTES 32 /* The start of a body: two numbers of 16 digits each. */
#define SAMPLES_MAX  (1u << 20)
#define TENTHS       10

struct load {
    uint64_t size, first, publish, consume, window, ahead, rate, keys, reject, lead, spread;
    struct wsclient *publisher;
    struct wsclient *subscriber;
    uint8_t *seen;
    uint64_t seen_bytes;
    char *filler;
    struct bytes text;
    uint64_t random;

    uint64_t begin_us; /* All times are wall-clock times. */
    uint64_t now_us;
    uint64_t progress_us;
    uint64_t sent, confirmed, received, acked;
    uint64_t last_number;
    uint64_t descents; /* The messages that arrived after one with a higher number. */
    uint64_t early_ms, late_ms;
    uint64_t tenth_us[TENTHS]; /* When each tenth of the publishes was confirmed. */
    /* If the window is 1, the latency of each confirmation. */
    uint64_t sent_us;
    uint32_t samples[SAMPLES_MAX];
    uint32_t sample_count;
};

static void
send_text(struct load *l, struct wsclient *client)
{
    wsclient_send(client, slice_of(l->text.data, l->text.size), true);
    bytes_clear(&l->text);
}

/* --- Publishing --- */

static uint64_t
delay_secs(struct load *l, uint64_t number)
{
    if (l->spread == 0)
        return 0;
    if (number % 100 == 0)
        return LIMIT_DELAY_SECS;
    l->random = l->random * UINT64_C(6364136223846793005) + 1;
    uint64_t due_secs = l->lead + (l->random >> 33) % l->spread;
    return due_secs - MIN(due_secs, (l->now_us - l->begin_us) / 1000000);
}

static void
publish(struct load *l, uint64_t number)
{
    uint64_t delay = delay_secs(l, number);
    bytes_put_text(&l->text, "{\"body\":\"");
    load_put_number(&l->text, number);
    load_put_number(&l->text, l->now_us / 1000 + 1000 * delay);
    bytes_put(&l->text, l->filler, l->size - HEADER_BYTES);
    if (l->keys > 0) {
        bytes_put_text(&l->text, "\",\"publisherkey\":\"k");
        bytes_put_decimal(&l->text, number % l->keys);
    }
    bytes_put_text(&l->text, "\"");
    if (delay > 0) {
        bytes_put_text(&l->text, ",\"delay\":");
        bytes_put_decimal(&l->text, delay);
    }
    bytes_put_text(&l->text, "}");
    send_text(l, l->publisher);
    l->sent_us = l->now_us;
}

static void
fill_window(struct load *l)
{
    uint64_t due = MIN(l->publish, l->confirmed + l->window);
    if (l->ahead > 0)
        due = MIN(due, l->acked + l->ahead);
    if (l->rate > 0)
        due = MIN(due, (l->now_us - l->begin_us) * l->rate / 1000000);
    while (l->sent < due)
        publish(l, l->first + l->sent++);
}

static void
handle_confirm(struct load *l, struct slice frame)
{
    require(load_after(frame, "\"Success.\"") != NULL, "a publish was rejected", frame);
    l->tenth_us[l->confirmed++ * TENTHS / l->publish] = l->now_us - l->begin_us;
    if (l->window == 1 && l->sample_count < SAMPLES_MAX)
        l->samples[l->sample_count++] = (uint32_t)(l->now_us - l->sent_us);
}

/* --- Consuming --- */

static void
check_body(struct load *l, struct slice frame, const uint8_t *body)
{
    require(body + l->size < slice_end(frame) && body[l->size] == '"' &&
                memcmp(body + HEADER_BYTES, l->filler, l->size - HEADER_BYTES) == 0,
            "a body is wrong", frame);
    uint64_t number = load_get_number(body);
    uint64_t due_ms = load_get_number(body + LOAD_NUMBER_BYTES);
    uint64_t now_ms = l->now_us / 1000;
    uint8_t bit = (uint8_t)(1u << number % 8);
    require(number / 8 < l->seen_bytes, "a message was never published", frame);
    require((l->seen[number / 8] & bit) == 0, "a message arrived twice", frame);
    l->seen[number / 8] |= bit;
    l->descents += number < l->last_number;
    l->last_number = number;
    l->early_ms = MAX(l->early_ms, due_ms - MIN(due_ms, now_ms));
    l->late_ms = MAX(l->late_ms, now_ms - MIN(due_ms, now_ms));
}

static void
handle_delivery(struct load *l, struct slice frame)
{
    const uint8_t *body = load_after(frame, "\"body\":\"");
    if (body == NULL) {
        require(load_after(frame, "\"Success.\"") != NULL, "an ack was rejected", frame);
        l->acked++;
        return;
    }
    /* The logout requeues the messages beyond the requested number. */
    if (l->received == l->consume)
        return;
    l->received++;
    check_body(l, frame, body);
    bytes_put_text(&l->text, l->reject ? "{\"ack\":0,\"id\":\"" : "{\"ack\":1,\"id\":\"");
    bytes_put(&l->text, load_after(frame, "\"id\":\""), 36);
    bytes_put_text(&l->text, "\"}");
    send_text(l, l->subscriber);
}

/* --- Connections --- */

static void
receive(struct load *l, struct wsclient *client, void (*handle)(struct load *l, struct slice frame))
{
    struct slice frame;
    enum status status = ST_AGAIN;
    while (client != NULL && (status = wsclient_receive(client, &frame)) == ST_OK) {
        l->progress_us = l->now_us = load_wall_us();
        handle(l, frame);
    }
    require(status != ST_CLOSED, "the server closed a connection", slice_from_text(""));
}

static void
run(struct load *l)
{
    l->begin_us = l->progress_us = l->now_us = load_wall_us();
    while (l->confirmed < l->publish || l->acked < l->consume) {
        /* After the last ack or a signal, only the pending requests are completed. */
        if (interrupt_is_pending() || (l->consume > 0 && l->acked == l->consume)) {
            l->publish = l->sent;
            l->consume = l->received;
        }
        fill_window(l);
        struct pollfd fds[2] = {load_flush(l->publisher), load_flush(l->subscriber)};
        (void)poll(fds, 2, l->rate > 0 ? 1 : 10);
        receive(l, l->publisher, handle_confirm);
        receive(l, l->subscriber, handle_delivery);
        l->now_us = load_wall_us();
        require(l->now_us < l->progress_us + 1000 * (LOAD_STALL_MS + 1000 * l->lead),
                "the load has stalled", slice_from_text("no frame for two minutes"));
    }
}

/* --- Options and results --- */

static void
map_seen(struct load *l, const char *path)
{
    struct stat file = {0};
    int fd = open(path, O_RDWR | O_CLOEXEC);
    require(fd >= 0 && fstat(fd, &file) == 0, "cannot open", slice_from_text(path));
    l->seen_bytes = (uint64_t)file.st_size;
    l->seen = mmap(NULL, l->seen_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    require(l->seen != MAP_FAILED, "cannot map", slice_from_text(path));
    (void)close(fd);
}

static int
compare_samples(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

static void
print_results(struct load *l)
{
    qsort(l->samples, l->sample_count, sizeof *l->samples, compare_samples);
    printf("{\"us\":%" PRIu64 ",\"confirmed\":%" PRIu64 ",\"acked\":%" PRIu64
           ",\"descents\":%" PRIu64 ",\"earlyMs\":%" PRIu64 ",\"lateMs\":%" PRIu64
           ",\"p99Us\":%u,\"tenthUs\":[",
           l->now_us - l->begin_us, l->confirmed, l->acked, l->descents, l->early_ms, l->late_ms,
           l->samples[(uint64_t)l->sample_count * 99 / 100]);
    for (int i = 0; i < TENTHS; i++)
        printf("%" PRIu64 "%s", l->tenth_us[i], i + 1 < TENTHS ? "," : "]}\n");
}

int
main(int argc, char **argv)
{
    static struct load l;
    require(argc > 3, "usage", slice_from_text("see the first lines of backlog_load.c"));
    l.size = MAX(load_number_option(argv, "size", 0), HEADER_BYTES);
    l.first = load_number_option(argv, "first", 0);
    l.publish = load_number_option(argv, "publish", 0);
    l.consume = load_number_option(argv, "consume", 0);
    l.window = load_number_option(argv, "window", 1000);
    l.ahead = load_number_option(argv, "ahead", 0);
    l.rate = load_number_option(argv, "rate", 0);
    l.keys = load_number_option(argv, "keys", 0);
    l.reject = load_number_option(argv, "reject", 0);
    l.lead = load_number_option(argv, "lead", 0);
    l.spread = load_number_option(argv, "spread", 0);
    l.filler = mem_alloc(l.size);
    for (uint64_t i = 0; i < l.size; i++)
        l.filler[i] = (char)('a' + i % 26);
    (void)signal(SIGPIPE, SIG_IGN);
    interrupt_catch();
    if (l.publish > 0)
        l.publisher = load_log_in(argv[1], argv[2], load_option(argv, "publisher"));
    if (l.consume > 0) {
        map_seen(&l, load_option(argv, "seen"));
        l.subscriber = load_log_in(argv[1], argv[2], load_option(argv, "subscriber"));
    }
    run(&l);
    print_results(&l);
    if (l.subscriber != NULL)
        load_log_out(l.subscriber);
    wsclient_free(l.publisher);
    wsclient_free(l.subscriber);
    return 0;
}
