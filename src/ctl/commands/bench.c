/* Implements bench, which runs publishers and acknowledging consumers in one thread
 * with poll(). Each publisher has a window of unconfirmed messages. The benchmark ends
 * after --count messages or --seconds, and prints the rates and the latencies from
 * publish to confirmation and to delivery. A body begins with the time of its publish,
 * because a delivery can arrive before the confirmation that has the message's id. */
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/text/plural.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/login.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CLOSE_NONE     1006 /* The close code of a connection that ended without one. */
/* Sixteen buckets per doubling give a precision of about 6%. */
#define HISTOGRAM_BITS 4
#define HISTOGRAM_SIZE (64 << HISTOGRAM_BITS)
#define BODY_START     "\"body\":\""
#define HEAD_BYTES     220 /* The body of a delivery begins within this many bytes. */
/* The decimal digits of the time in a body, in microseconds of the monotonic clock. */
#define STAMP_BYTES    16

struct latencies {
    uint64_t histogram[HISTOGRAM_SIZE];
    uint64_t count;
    uint64_t max_us;
};

struct worker {
    struct wsclient *client;
    bool is_publisher;
    bool is_broken;
    uint64_t in_flight;
    /* The oldest entry in sent_us, a ring of send times. Replies arrive in order. */
    uint64_t oldest;
    uint64_t *sent_us;
};

/* The first columns of a getlivestats reply, in order. */
enum live {
    LIVE_MESSAGES,
    LIVE_PUBLISHERS,
    LIVE_SUBSCRIBERS,
    LIVE_SAVED,
    LIVE_COUNTERS,
};

struct bench {
    const struct options *options;
    struct worker *workers;
    struct pollfd *fds;
    size_t count;
    struct bytes publish; /* The encoded request that every publish reuses. */
    uint8_t *stamp;       /* The start of its body, or NULL if that is too short for the time. */
    uint64_t limit;       /* The number of messages to publish. */
    uint64_t published;
    uint64_t confirmed;
    uint64_t refused;
    uint64_t received;
    uint64_t acked;
    uint64_t begin_us;
    uint64_t last_confirm_us;
    uint64_t last_ack_us;
    uint64_t stop_us;
    struct latencies confirms;
    struct latencies deliveries;
};

static size_t
bucket_of(uint64_t us)
{
    if (us < (1u << HISTOGRAM_BITS))
        return us;
    unsigned top = 63 - (unsigned)__builtin_clzll(us);
    uint64_t step = us >> (top - HISTOGRAM_BITS) & ((1u << HISTOGRAM_BITS) - 1);
    return ((top - HISTOGRAM_BITS + 1) << HISTOGRAM_BITS) + step;
}

static uint64_t
bucket_top(size_t bucket)
{
    if (bucket < (1u << HISTOGRAM_BITS))
        return bucket;
    unsigned shift = (unsigned)(bucket >> HISTOGRAM_BITS) - 1;
    uint64_t base = (1u << HISTOGRAM_BITS) + (bucket & ((1u << HISTOGRAM_BITS) - 1));
    return ((base + 1) << shift) - 1;
}

static void
add_latency(struct latencies *l, uint64_t us)
{
    l->histogram[bucket_of(us)]++;
    l->count++;
    l->max_us = max_u64(l->max_us, us);
}

static uint64_t
percentile(const struct latencies *l, double share)
{
    uint64_t wanted = (uint64_t)((double)l->count * share);
    uint64_t seen = 0;
    for (size_t i = 0; i < HISTOGRAM_SIZE; i++) {
        seen += l->histogram[i];
        if (seen > wanted)
            return min_u64(bucket_top(i), l->max_us);
    }
    return l->max_us;
}

static void
fill_window(struct bench *b, struct worker *w, uint64_t now)
{
    uint64_t window = b->options->window;
    for (uint64_t i = STAMP_BYTES, rest = now; b->stamp != NULL && i > 0; rest /= 10)
        b->stamp[--i] = (uint8_t)('0' + rest % 10);
    while (w->in_flight < window && b->published < b->limit && now < b->stop_us) {
        wsclient_send(w->client, slice_of(b->publish.data, b->publish.size), true);
        w->sent_us[(w->oldest + w->in_flight) % window] = now;
        w->in_flight++;
        b->published++;
    }
}

static void
handle_confirm(struct bench *b, struct worker *w, struct slice frame, uint64_t now)
{
    static const char valid[] = "\"status\":\"Success.\"";
    if (memmem(frame.data, frame.size, valid, sizeof valid - 1) != NULL)
        b->confirmed++;
    else
        b->refused++;
    if (w->in_flight == 0)
        return;
    add_latency(&b->confirms, now - w->sent_us[w->oldest]);
    w->oldest = (w->oldest + 1) % b->options->window;
    w->in_flight--;
    b->last_confirm_us = now;
}

/* Records the latency of a frame that delivers a message of this run. */
static void
time_delivery(struct bench *b, struct slice frame, uint64_t now)
{
    uint64_t sent_us;
    const uint8_t *at =
        memmem(frame.data, min_u64(frame.size, HEAD_BYTES), BODY_START, strlen(BODY_START));
    if (at == NULL)
        return;
    struct slice body = slice_after(frame, (size_t)(at - frame.data) + strlen(BODY_START));
    if (body.size >= STAMP_BYTES &&
        decimal_parse(slice_of(body.data, STAMP_BYTES), now, &sent_us) && sent_us >= b->begin_us)
        add_latency(&b->deliveries, now - sent_us);
}

/* Handles a consumer's frame. A frame that starts with an id and has a body is a
 * delivery. Any other frame confirms an ack. */
static void
handle_delivery(struct bench *b, struct worker *w, struct slice frame, uint64_t now)
{
    char ack[64];
    time_delivery(b, frame, now);
    if (frame.size > 60 && memcmp(frame.data, "{\"id\":\"", 7) == 0 &&
        memmem(frame.data, min_u64(frame.size, HEAD_BYTES), "\"body\":", 7) != NULL) {
        int size =
            snprintf(ack, sizeof ack, "{\"id\":\"%.36s\",\"ack\":1}", (const char *)frame.data + 7);
        wsclient_send(w->client, slice_of(ack, (size_t)size), true);
        b->received++;
        return;
    }
    b->acked++;
    b->last_ack_us = now;
}

static void
serve(struct bench *b, struct worker *w)
{
    struct slice frame;
    enum status st;
    uint64_t now = now_monotonic_us();
    while ((st = wsclient_receive(w->client, &frame)) == ST_OK) {
        if (w->is_publisher)
            handle_confirm(b, w, frame, now);
        else
            handle_delivery(b, w, frame, now);
    }
    if (st == ST_CLOSED)
        w->is_broken = true;
    if (w->is_publisher && !w->is_broken)
        fill_window(b, w, now);
}

static bool
is_finished(const struct bench *b, uint64_t now)
{
    bool is_published = b->published >= b->limit || now >= b->stop_us;
    bool is_confirmed = b->confirmed + b->refused >= b->published;
    bool is_consumed =
        b->options->subscribers == 0 || b->options->is_copy || b->acked >= b->confirmed;
    for (size_t i = 0; i < b->count; i++)
        if (b->workers[i].is_broken)
            return true;
    return (is_published && is_confirmed && is_consumed) ||
           now > b->stop_us + b->options->timeout_secs * 1000000;
}

static void
run(struct bench *b)
{
    b->begin_us = now_monotonic_us();
    b->stop_us = b->begin_us + b->options->seconds * 1000000;
    for (size_t i = 0; i < b->count; i++)
        if (b->workers[i].is_publisher)
            fill_window(b, &b->workers[i], b->begin_us);
    while (!is_finished(b, now_monotonic_us())) { /* Bounded by --seconds plus --timeout. */
        for (size_t i = 0; i < b->count; i++) {
            enum status st = wsclient_flush(b->workers[i].client);
            b->fds[i] = (struct pollfd){
                .fd = wsclient_fd(b->workers[i].client),
                .events = (short)(st == ST_AGAIN ? POLLIN | POLLOUT : POLLIN),
            };
            if (st == ST_CLOSED)
                b->workers[i].is_broken = true;
        }
        (void)poll(b->fds, b->count, 100);
        for (size_t i = 0; i < b->count; i++)
            if (b->fds[i].revents != 0)
                serve(b, &b->workers[i]);
    }
}

static void
report_latencies(const struct latencies *l,
                 const char *event,
                 struct bytes *json,
                 struct bytes *text)
{
    unsigned long long p[4] = {percentile(l, 0.5), percentile(l, 0.9), percentile(l, 0.99),
                               l->max_us};
    bytes_printf(json, ",\"%s_us\":{\"p50\":%llu,\"p90\":%llu,\"p99\":%llu,\"max\":%llu}", event,
                 p[0], p[1], p[2], p[3]);
    bytes_printf(text, "\npublish to %s: p50 %llu us, p90 %llu us, p99 %llu us, max %llu us", event,
                 p[0], p[1], p[2], p[3]);
}

static void
report(const struct bench *b)
{
    double confirm_s = (double)(b->last_confirm_us - b->begin_us) / 1e6;
    double ack_s = (double)(b->last_ack_us - b->begin_us) / 1e6;
    double confirm_rate = confirm_s > 0 ? (double)b->confirmed / confirm_s : 0;
    double ack_rate = b->last_ack_us > b->begin_us && ack_s > 0 ? (double)b->acked / ack_s : 0;
    struct bytes json = {0};
    struct bytes text = {0};
    bytes_printf(&json,
                 "{\"confirmed\":%llu,\"refused\":%llu,\"received\":%llu,"
                 "\"acked\":%llu,\"confirm_per_s\":%.0f,\"acked_per_s\":%.0f",
                 (unsigned long long)b->confirmed, (unsigned long long)b->refused,
                 (unsigned long long)b->received, (unsigned long long)b->acked, confirm_rate,
                 ack_rate);
    bytes_printf(&text, "confirmed %llu (%.0f/s), refused %llu, acknowledged %llu (%.0f/s)",
                 (unsigned long long)b->confirmed, confirm_rate, (unsigned long long)b->refused,
                 (unsigned long long)b->acked, ack_rate);
    report_latencies(&b->confirms, "confirm", &json, &text);
    if (b->deliveries.count > 0)
        report_latencies(&b->deliveries, "delivery", &json, &text);
    bytes_put_u8(&json, '}');
    ctl_reply(b->options, slice_of(json.data, json.size), slice_of(text.data, text.size));
    bytes_fini(&json);
    bytes_fini(&text);
}

static void
make_publish(struct bench *b)
{
    struct json_writer w;
    struct bytes body = {0};
    for (uint64_t i = 0; i < b->options->size_bytes; i++)
        bytes_put_u8(&body, (uint8_t)('a' + i % 26));
    json_write_begin(&w, &b->publish);
    json_object_begin(&w, NULL);
    json_put_text(&w, "body", slice_of(body.data, body.size));
    if (!b->options->is_copy)
        json_put_u64(&w, "durability", b->options->durability);
    json_object_end(&w);
    if (body.size >= STAMP_BYTES)
        b->stamp = b->publish.data + strlen("{" BODY_START);
    bytes_fini(&body);
}

static enum ctl_exit
connect_all(struct bench *b)
{
    const struct options *o = b->options;
    char extra[48] = "";
    if (!o->is_copy)
        (void)snprintf(extra, sizeof extra, ",\"capacity\":%llu", (unsigned long long)o->capacity);
    uint64_t total = o->publishers + o->subscribers;
    b->workers = mem_calloc(total + 1, sizeof *b->workers);
    b->fds = mem_calloc(total + 1, sizeof *b->fds);
    for (uint64_t i = 0; i < total; i++) {
        struct worker *w = &b->workers[i];
        w->is_publisher = i >= o->subscribers;
        enum ctl_exit code = login_connect(o, w->is_publisher ? "publisher" : "subscriber",
                                           w->is_publisher ? "" : extra, &w->client);
        if (code != CTL_DONE)
            return code;
        w->sent_us = mem_calloc(o->window, sizeof *w->sent_us);
        b->count++;
    }
    return CTL_DONE;
}

static enum ctl_exit
read_counters(const struct options *o, uint64_t counters[LIVE_COUNTERS])
{
    struct wsclient *c = NULL;
    struct json_object fields;
    struct slice reply;
    enum ctl_exit code = login_connect(o, "admin", "", &c);
    if (code != CTL_DONE)
        return code;
    json_object_init(&fields);
    wsclient_send(c, slice_from_text("{\"cmd\":\"getlivestats\"}"), true);
    enum status st = wsclient_wait(c, o->timeout_secs * 1000, &reply);
    if (st != ST_OK)
        code = ctl_fail_reply(o, st, wsclient_close_code(c), "no reply to getlivestats");
    else if (!reply_parse(reply, &fields))
        code = ctl_fail(o, CTL_FAILED, "cannot parse the reply");
    else if (reply_code(&fields) != 0)
        code = ctl_fail_refused(o, &fields);
    struct slice csv = code == CTL_DONE ? reply_text(&fields, "csv") : slice_of(NULL, 0);
    for (size_t i = 0; i < LIVE_COUNTERS; i++)
        if (!decimal_parse(split_next(&csv, ','), UINT64_MAX, &counters[i]))
            counters[i] = 0;
    json_object_fini(&fields);
    wsclient_free(c);
    return code;
}

/* Requires confirmation if the queue is in use, because the benchmark would consume its
 * messages and deliver test messages to its consumers. */
static enum ctl_exit
check_queue(const struct options *o)
{
    uint64_t n[LIVE_COUNTERS];
    char question[160];
    if (o->is_sure || o->is_copy)
        return CTL_DONE;
    enum ctl_exit code = read_counters(o, n);
    if (code == CTL_USAGE || code == CTL_DENIED)
        return ctl_fail(o, code,
                        "cannot check whether the queue is in use without the admin "
                        "login: use --yes to skip the check");
    if (code != CTL_DONE)
        return code;
    uint64_t others = n[LIVE_SUBSCRIBERS] + n[LIVE_SAVED];
    bool would_consume = o->subscribers > 0 && n[LIVE_MESSAGES] > 0;
    bool would_deliver = o->publishers > 0 && others > 0;
    if (!would_consume && !would_deliver)
        return CTL_DONE;
    (void)snprintf(question, sizeof question,
                   "The queue is in use: messages %llu, consumers %llu. Consume the "
                   "messages, and publish to the consumers?",
                   (unsigned long long)n[LIVE_MESSAGES], (unsigned long long)others);
    return ctl_confirm(o, question) ? CTL_DONE : CTL_USAGE;
}

enum ctl_exit
ctl_bench(const struct options *o, char **argv)
{
    if (o->is_copy && (o->given[OPTION_DURABILITY] || o->given[OPTION_CAPACITY]))
        return ctl_fail(o, CTL_USAGE, "--%s cannot be combined with --copy",
                        o->given[OPTION_DURABILITY] ? "durability" : "capacity");
    struct bench *b = mem_calloc(1, sizeof *b);
    bool is_broken = false;
    uint16_t close_code = CLOSE_NONE;
    bool is_left = false; /* True if a logout got no reply. That session ends when it times out. */
    (void)argv;
    b->options = o;
    b->limit = o->count == 0 ? UINT64_MAX : o->count;
    make_publish(b);
    enum ctl_exit code = check_queue(o);
    if (code == CTL_DONE)
        code = connect_all(b);
    if (code == CTL_DONE) {
        run(b);
        report(b);
    }
    for (size_t i = 0; i < b->count; i++) {
        struct worker *w = &b->workers[i];
        is_broken |= w->is_broken;
        if (w->is_broken && close_code == CLOSE_NONE)
            close_code = wsclient_close_code(w->client);
        if (!w->is_publisher && !w->is_broken) {
            struct slice frame;
            wsclient_send(w->client, slice_from_text("{\"logout\":true}"), true);
            is_left |= wsclient_wait(w->client, 500, &frame) != ST_OK;
        }
        wsclient_free(w->client);
        mem_free(w->sent_us);
    }
    if (code == CTL_DONE && is_left)
        (void)fprintf(stderr, "holdfastctl: a logout request got no reply\n");
    if (code == CTL_DONE && is_broken)
        code = ctl_fail_reply(o, ST_CLOSED, close_code,
                              "the outcome of unconfirmed publishes is unknown");
    if (code == CTL_DONE && b->refused > 0)
        code = ctl_fail(o, CTL_REFUSED, "the queue rejected %llu message%s",
                        (unsigned long long)b->refused, plural(b->refused));
    bytes_fini(&b->publish);
    mem_free(b->workers);
    mem_free(b->fds);
    mem_free(b);
    return code;
}
