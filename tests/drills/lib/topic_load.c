/* A publisher and a verifying consumer that are fast enough for millions of messages.
 *
 *   topic-load publish URLS CA LOGIN SIZE FIRST END RATE
 *   topic-load consume URLS CA LOGIN SIZE FIRST
 *
 * A message's key, labels and body are derived from its number. A topic has one
 * publisher at a time, so message n has the sequence number n + 1. A consumer therefore
 * needs only the last message of each key to detect a gap, a reordering or a duplicate.
 *
 * LOGIN is the JSON of a login request without the braces. FIRST is the first number to
 * publish, or the first that arrives without a replay. RATE 0 publishes at full speed.
 * With any other RATE, messages have deduplication ids and survive a failover. The
 * program prints its counts as a JSON line five times per second. It exits on a signal,
 * or with code 1 if a check fails. */
#include "base/crc32c.h"
#include "base/now.h"
#include "base/uuid.h"
#include "client/connect.h"
#include "client/wsclient.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/interrupt.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define KEYS       1000
#define WINDOW     1000
#define REPORT_MS  200
#define WAIT_MS    10
#define TIMEOUT_MS 120000

struct last {
    uint64_t sequence; /* The sequence number of the key's last message, or 0. */
    uint64_t deliveries;
};

struct topic_load {
    struct connect_options where;
    const char *login;
    bool is_publisher;
    uint64_t size_bytes;
    uint64_t first;
    uint64_t end;
    uint64_t rate;

    struct wsclient *client;
    char session[UUID_TEXT_SIZE + 1];
    struct bytes text;
    struct json_object frame;
    uint64_t sent;
    uint64_t again;
    /* Index 0 counts confirmed or newly received messages, and index 1 counts replayed
     * ones. */
    uint64_t count[2];
    uint32_t id_sum[2];
    struct last last[2][KEYS];
};

static void
require(bool is_so, const char *fault, struct slice detail)
{
    if (is_so)
        return;
    (void)fprintf(stderr, "%s: %.*s\n", fault, (int)detail.size, (const char *)detail.data);
    exit(1);
}

static struct slice
text_of(const struct topic_load *s)
{
    return slice_of(s->text.data, s->text.size);
}

static void
send_text(struct topic_load *s)
{
    wsclient_send(s->client, text_of(s), true);
    bytes_clear(&s->text);
}

/* --- Connecting --- */

/* Reconnects and sends a login request. `more` contains additional JSON members for
 * that request. Returns false if the connection fails. */
static bool
try_login(struct topic_load *s, const char *more)
{
    struct slice reply;
    wsclient_free(s->client);
    s->client = NULL;
    enum status status = connect_any(&s->where, &s->text, &s->client);
    bytes_clear(&s->text);
    if (status != ST_OK)
        return false;
    bytes_printf(&s->text, "{%s%s}", s->login, more);
    send_text(s);
    return wsclient_wait(s->client, TIMEOUT_MS, &reply) == ST_OK && reply_parse(reply, &s->frame);
}

/* Returns false if the login is rejected. */
static bool
log_in(struct topic_load *s, const char *more)
{
    uint64_t until_ms = now_monotonic_ms() + TIMEOUT_MS;
    while (!try_login(s, more)) {
        require(now_monotonic_ms() < until_ms, "no connection", slice_from_text(s->where.urls));
        (void)poll(NULL, 0, WAIT_MS);
    }
    return reply_code(&s->frame) == 0;
}

/* Resumes the old session only to end it. Its in-flight messages are then
 * redelivered immediately with a higher delivery count, which distinguishes them
 * from duplicates. */
static void
reconnect(struct topic_load *s)
{
    char more[64];
    struct slice ignored;
    (void)snprintf(more, sizeof more, ",\"sessionid\":\"%s\"", s->session);
    if (s->session[0] != '\0' && log_in(s, more)) {
        wsclient_send(s->client, slice_from_text("{\"logout\":true}"), true);
        while (wsclient_wait(s->client, TIMEOUT_MS, &ignored) == ST_OK)
            continue;
    }
    bool is_in = log_in(s, "");
    require(is_in, "login refused", reply_text(&s->frame, "reason"));
    (void)reply_copy_text(&s->frame, "sessionid", s->session, sizeof s->session);
    s->sent = s->count[0];
}

/* --- Messages --- */

static void
put_body(struct topic_load *s, uint64_t number)
{
    size_t end = s->text.size + s->size_bytes;
    bytes_put_decimal(&s->text, number);
    size_t rest = end - s->text.size;
    memset(bytes_extend(&s->text, rest), 'a' + (int)(number % 26), rest);
}

static void
publish(struct topic_load *s, uint64_t number)
{
    bytes_put_text(&s->text, "{\"body\":\"");
    put_body(s, number);
    bytes_put_text(&s->text, "\",\"publisherkey\":\"");
    bytes_put_decimal(&s->text, number % KEYS);
    if (s->rate > 0)
        bytes_printf(&s->text, "\",\"dedupid\":\"%" PRIu64, number);
    bytes_put_text(&s->text, number % 100 == 0 ? "\",\"kind\":\"video" : "\",\"kind\":\"text");
    bytes_put_text(&s->text,
                   number % 100 == 1 ? "\",\"topic\":\"sport\"}" : "\",\"topic\":\"world\"}");
    send_text(s);
}

/* Counts a message and adds its id to a checksum. The checksum does not depend on the
 * order of the messages, but it changes if a message number gets a different id. */
static void
count(struct topic_load *s, bool is_replayed, uint64_t number)
{
    s->count[is_replayed]++;
    struct slice id = reply_text(&s->frame, "id");
    s->id_sum[is_replayed] += crc32c((uint32_t)number, id.data, id.size);
}

static void
consume(struct topic_load *s, struct slice frame)
{
    uint64_t number = reply_u64(&s->frame, "sequence_number") - 1;
    uint64_t deliveries = reply_u64(&s->frame, "deliveries");
    bool is_replayed = reply_bool(&s->frame, "replayed");
    struct last *last = &s->last[is_replayed][number % KEYS];
    put_body(s, number);
    require(slice_equal(text_of(s), reply_text(&s->frame, "body")), "another body", frame);
    bytes_clear(&s->text);
    if (number + 1 == last->sequence) {
        require(deliveries > last->deliveries, "a duplicate", frame);
        s->again++;
    } else {
        uint64_t first = is_replayed ? 0 : s->first;
        require(last->sequence == 0 ? number - first < KEYS : number + 1 == last->sequence + KEYS,
                "not the next of its key", frame);
        count(s, is_replayed, number);
    }
    *last = (struct last){number + 1, deliveries};
    bytes_put_text(&s->text, "{\"ack\":1,\"id\":\"");
    bytes_put_slice(&s->text, reply_text(&s->frame, "id"));
    bytes_put_text(&s->text, "\"}");
    send_text(s);
}

/* Writes, polls and reads once. Returns false if the connection has closed. */
static bool
exchange(struct topic_load *s)
{
    struct slice frame;
    enum status status = wsclient_flush(s->client);
    struct pollfd fd = {wsclient_fd(s->client), status == ST_AGAIN ? POLLIN | POLLOUT : POLLIN, 0};
    (void)poll(&fd, 1, WAIT_MS);
    while (status != ST_CLOSED && (status = wsclient_receive(s->client, &frame)) == ST_OK) {
        require(reply_parse(frame, &s->frame), "no JSON", frame);
        if (json_find(&s->frame, "body") != NULL)
            consume(s, frame);
        else
            require(reply_code(&s->frame) == 0, "refused", frame);
        if (s->is_publisher)
            count(s, false, s->first + s->count[0]);
    }
    return status != ST_CLOSED;
}

/* Prints the message counts as a JSON line. If the drill that reads them has exited,
 * the write fails, which ends this program. */
static void
print_counts(const struct topic_load *s)
{
    printf("{\"count\":%" PRIu64 ",\"ids\":%u,\"replayed\":%" PRIu64
           ",\"replayedIds\":%u,\"again\":%" PRIu64 "}\n",
           s->count[0], s->id_sum[0], s->count[1], s->id_sum[1], s->again);
    require(fflush(stdout) == 0, "nobody reads", slice_from_text("standard output"));
}

static void
run(struct topic_load *s)
{
    reconnect(s);
    uint64_t begin_ms = now_monotonic_ms();
    /* A consumer receives at most one message per key in each round trip. On a slow cluster, a
     * paced publisher must stay below that, or the queue never shrinks and a replay stays paused. */
    uint64_t window = s->rate == 0 ? WINDOW : KEYS / 2;
    uint64_t reported_ms = 0;
    uint64_t due = 0; /* The number of messages that should be sent by now. */
    while (s->count[0] < due || (!interrupt_is_pending() && s->first + due < s->end)) {
        uint64_t paced =
            s->rate == 0 ? UINT64_MAX : (now_monotonic_ms() - begin_ms) * s->rate / 1000;
        if (s->is_publisher && !interrupt_is_pending())
            due = MIN(MIN(paced, s->count[0] + window), s->end - s->first);
        while (s->sent < due)
            publish(s, s->first + s->sent++);
        if (!exchange(s)) {
            require(!s->is_publisher || s->rate > 0, "connection lost without dedupids",
                    slice_from_text(s->where.urls));
            reconnect(s);
        }
        if (now_monotonic_ms() - reported_ms >= REPORT_MS) {
            reported_ms = now_monotonic_ms();
            print_counts(s);
        }
    }
    print_counts(s);
}

int
main(int argc, char **argv)
{
    static struct topic_load s;
    s.is_publisher = argc == 9 && strcmp(argv[1], "publish") == 0;
    require(s.is_publisher || (argc == 7 && strcmp(argv[1], "consume") == 0), "usage",
            slice_from_text("see the first lines of topic_load.c"));
    s.where = (struct connect_options){.urls = argv[2], .ca = argv[3], .timeout_ms = TIMEOUT_MS};
    s.login = argv[4];
    s.size_bytes = strtoull(argv[5], NULL, 10);
    s.first = strtoull(argv[6], NULL, 10);
    s.end = s.is_publisher ? strtoull(argv[7], NULL, 10) : UINT64_MAX;
    s.rate = s.is_publisher ? strtoull(argv[8], NULL, 10) : 0;
    require(s.size_bytes > 20, "SIZE must be above 20", slice_from_text(argv[5]));
    (void)signal(SIGPIPE, SIG_IGN);
    interrupt_catch();
    json_object_init(&s.frame);
    run(&s);
    wsclient_free(s.client);
    return 0;
}
