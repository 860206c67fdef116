/* A publisher and a checking consumer that are cheap enough for millions of messages.
 *
 *   stories publish URLS CA LOGIN SIZE FIRST END RATE
 *   stories consume URLS CA LOGIN SIZE FIRST
 *
 * Key, labels and body of a message follow from its number. A topic has one publisher at
 * a time, so number n has the sequence number n + 1, and a consumer needs to keep only
 * the last message of each key to see a gap, a swap or a duplicate.
 *
 * LOGIN is the members of a login without braces. FIRST is the first number that is
 * published, or that comes without a replay. With a RATE, messages have dedupids and
 * outlast a failover; 0 is as fast as it goes. A line of JSON tells the counts five times
 * a second. A signal ends it; so does a fault, with exit code 1. */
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

#define KEYS        1000
#define WINDOW      1000
#define TELL_MS     200
#define WAIT_MS     10
#define PATIENCE_MS 120000

struct last {
    uint64_t sequence; /* 0: none yet */
    uint64_t deliveries;
};

struct stories {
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
    /* Index 0: confirmed, or received as published; 1: received by a replay. */
    uint64_t count[2];
    uint32_t id_sum[2];
    struct last last[2][KEYS];
};

static void
require(bool is_so, const char *fault, struct slice detail)
{
    if (is_so)
        return;
    (void)fprintf(stderr, "%s: %.*s\n", fault, (int)detail.size,
                  (const char *)detail.data);
    exit(1);
}

static struct slice
text_of(const struct stories *s)
{
    return slice_of(s->text.data, s->text.size);
}

static void
send_text(struct stories *s)
{
    wsclient_send(s->client, text_of(s), true);
    bytes_clear(&s->text);
}

/* --- Connecting --- */

/* more: further members. False: there is no connection. */
static bool
try_login(struct stories *s, const char *more)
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
    return wsclient_wait(s->client, PATIENCE_MS, &reply) == ST_OK &&
           reply_parse(reply, &s->frame);
}

/* False: refused. */
static bool
log_in(struct stories *s, const char *more)
{
    uint64_t until_ms = now_monotonic_ms() + PATIENCE_MS;
    while (!try_login(s, more)) {
        require(now_monotonic_ms() < until_ms, "no connection",
                slice_from_text(s->where.urls));
        (void)poll(NULL, 0, WAIT_MS);
    }
    return reply_code(&s->frame) == 0;
}

/* A lost session is resumed only to be ended: then what it held comes again at once, and
 * with a higher count, by which it is told from a duplicate. */
static void
connect_anew(struct stories *s)
{
    char more[64];
    struct slice ignored;
    (void)snprintf(more, sizeof more, ",\"sessionid\":\"%s\"", s->session);
    if (s->session[0] != '\0' && log_in(s, more)) {
        wsclient_send(s->client, slice_from_text("{\"logout\":true}"), true);
        while (wsclient_wait(s->client, PATIENCE_MS, &ignored) == ST_OK)
            continue;
    }
    bool is_in = log_in(s, "");
    require(is_in, "login refused", reply_text(&s->frame, "reason"));
    (void)reply_copy_text(&s->frame, "sessionid", s->session, sizeof s->session);
    s->sent = s->count[0];
}

/* --- Messages --- */

static void
put_body(struct stories *s, uint64_t number)
{
    size_t end = s->text.size + s->size_bytes;
    bytes_put_decimal(&s->text, number);
    size_t rest = end - s->text.size;
    memset(bytes_extend(&s->text, rest), 'a' + (int)(number % 26), rest);
}

static void
publish(struct stories *s, uint64_t number)
{
    bytes_put_text(&s->text, "{\"body\":\"");
    put_body(s, number);
    bytes_put_text(&s->text, "\",\"publisherkey\":\"");
    bytes_put_decimal(&s->text, number % KEYS);
    if (s->rate > 0)
        bytes_printf(&s->text, "\",\"dedupid\":\"%" PRIu64, number);
    bytes_put_text(&s->text,
                   number % 100 == 0 ? "\",\"kind\":\"video" : "\",\"kind\":\"text");
    bytes_put_text(&s->text, number % 100 == 1 ? "\",\"topic\":\"sport\"}"
                                               : "\",\"topic\":\"world\"}");
    send_text(s);
}

/* The sum does not depend on the order, but on which number has which id. */
static void
count(struct stories *s, bool is_replayed, uint64_t number)
{
    s->count[is_replayed]++;
    struct slice id = reply_text(&s->frame, "id");
    s->id_sum[is_replayed] += crc32c((uint32_t)number, id.data, id.size);
}

static void
consume(struct stories *s, struct slice frame)
{
    uint64_t number = reply_u64(&s->frame, "sequence_number") - 1;
    uint64_t deliveries = reply_u64(&s->frame, "deliveries");
    bool is_replayed = reply_bool(&s->frame, "replayed");
    struct last *last = &s->last[is_replayed][number % KEYS];
    put_body(s, number);
    require(slice_equal(text_of(s), reply_text(&s->frame, "body")), "another body",
            frame);
    bytes_clear(&s->text);
    if (number + 1 == last->sequence) {
        require(deliveries > last->deliveries, "a duplicate", frame);
        s->again++;
    } else {
        uint64_t first = is_replayed ? 0 : s->first;
        require(last->sequence == 0 ? number - first < KEYS
                                    : number + 1 == last->sequence + KEYS,
                "not the next of its key", frame);
        count(s, is_replayed, number);
    }
    *last = (struct last){number + 1, deliveries};
    bytes_put_text(&s->text, "{\"ack\":1,\"id\":\"");
    bytes_put_slice(&s->text, reply_text(&s->frame, "id"));
    bytes_put_text(&s->text, "\"}");
    send_text(s);
}

/* Writes, waits and reads once. False: the connection has ended. */
static bool
exchange(struct stories *s)
{
    struct slice frame;
    enum status status = wsclient_flush(s->client);
    struct pollfd fd = {wsclient_fd(s->client),
                        status == ST_AGAIN ? POLLIN | POLLOUT : POLLIN, 0};
    (void)poll(&fd, 1, WAIT_MS);
    while (status != ST_CLOSED &&
           (status = wsclient_receive(s->client, &frame)) == ST_OK) {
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

/* Also ends a client whose drill has died. */
static void
tell(const struct stories *s)
{
    printf("{\"count\":%" PRIu64 ",\"ids\":%u,\"replayed\":%" PRIu64
           ",\"replayedIds\":%u,\"again\":%" PRIu64 "}\n",
           s->count[0], s->id_sum[0], s->count[1], s->id_sum[1], s->again);
    require(fflush(stdout) == 0, "nobody reads", slice_from_text("standard output"));
}

static void
run(struct stories *s)
{
    connect_anew(s);
    uint64_t begin_ms = now_monotonic_ms();
    uint64_t reported_ms = 0;
    uint64_t due = 0; /* messages that are to be confirmed by now */
    while (s->count[0] < due || (!interrupt_came() && s->first + due < s->end)) {
        uint64_t paced = s->rate == 0
                             ? UINT64_MAX
                             : (now_monotonic_ms() - begin_ms) * s->rate / 1000;
        if (s->is_publisher && !interrupt_came())
            due = MIN(MIN(paced, s->count[0] + WINDOW), s->end - s->first);
        while (s->sent < due)
            publish(s, s->first + s->sent++);
        if (!exchange(s)) {
            require(!s->is_publisher || s->rate > 0, "connection lost without dedupids",
                    slice_from_text(s->where.urls));
            connect_anew(s);
        }
        if (now_monotonic_ms() - reported_ms >= TELL_MS) {
            reported_ms = now_monotonic_ms();
            tell(s);
        }
    }
    tell(s);
}

int
main(int argc, char **argv)
{
    static struct stories s;
    s.is_publisher = argc == 9 && strcmp(argv[1], "publish") == 0;
    require(s.is_publisher || (argc == 7 && strcmp(argv[1], "consume") == 0), "usage",
            slice_from_text("see the first lines of stories.c"));
    s.where = (struct connect_options){
        .urls = argv[2], .ca = argv[3], .timeout_ms = PATIENCE_MS};
    s.login = argv[4];
    s.size_bytes = strtoull(argv[5], NULL, 10);
    s.first = strtoull(argv[6], NULL, 10);
    s.end = s.is_publisher ? strtoull(argv[7], NULL, 10) : UINT64_MAX;
    s.rate = s.is_publisher ? strtoull(argv[8], NULL, 10) : 0;
    require(s.size_bytes > 20, "a body has no room for its number",
            slice_from_text(argv[5]));
    (void)signal(SIGPIPE, SIG_IGN);
    interrupt_catch();
    json_object_init(&s.frame);
    run(&s);
    wsclient_free(s.client);
    return 0;
}
