/* Measures the cost of filter policies and of fan-out in the leader's broker.
 *
 *   bench-filters
 *
 * The program prints three tables, and exits with status 1 if it misses a target:
 *
 * 1. The log bytes of one publish to 10 queues. The log must contain the body once.
 * 2. The CPU time of one publish to 1,000 subscriptions whose filters do not match. It
 *    must be at most 50 microseconds more than without subscriptions.
 * 3. The CPU time of one hostile publish to 2,000 subscriptions.
 *
 * The times cover the leader's handling of the request. They include neither the
 * follower nor sockets or disks. */
#include "base/text/text.h"
#include "broker/topic/topics.h"
#include "encoding/sqs_block.h"
#include "filter/predicate.h"
#include "rpc/api_request.h"
#include "tests/unit/broker/support/world.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PUBLISHES 1000
#define ROUNDS    5
#define TARGET_US 50

/* Texts in this file use an apostrophe for a double quote, and "#" for a counter. */
struct scenario {
    const char *name;
    enum filter_language language;
    const char *filter; /* The counter is the number of the subscription. */
    /* The body consists of head, repetitions of piece, and tail. */
    const char *head, *piece, *tail;
};

#define ORDER                                                                                      \
    "{'order':{'shop':'north','total':12.5,'items':['a','b']},", "'key#':'value #',", "'z':0}"

static const struct scenario ordinary[] = {
    {"kind and prefix", FILTER_LABELS, "kind# news/", ORDER},
    {"attribute: exact", FILTER_SNS_ATTRIBUTES, "{'tenant':['tenant-#']}", ORDER},
    {"attribute: three values", FILTER_SNS_ATTRIBUTES,
     "{'tenant':['a-#','b-#',{'prefix':'tenant-#/'}]}", ORDER},
    {"attribute: missing", FILTER_SNS_ATTRIBUTES, "{'key#':[{'exists':true}]}", ORDER},
    {"attribute: second key", FILTER_SNS_ATTRIBUTES, "{'event':['created'],'tenant':['tenant-#']}",
     ORDER},
    {"body: nested key", FILTER_SNS_BODY, "{'order':{'shop':['shop-#']}}", ORDER},
    {"body: numeric range", FILTER_SNS_BODY, "{'order':{'total':[{'numeric':['>',1#0,'<',1e9]}]}}",
     ORDER},
    {"body: array", FILTER_SNS_BODY, "{'order':{'items':['item-#']}}", ORDER},
};

static const struct scenario hostile[] = {
    {"long array", FILTER_SNS_BODY, "{'a':[1#]}", "{'a':[", "0,", "0]}"},
    {"array of addresses", FILTER_SNS_BODY, "{'a':[{'cidr':'::/128'}]}", "{'a':[",
     "'1:2:3:4:5:6:7:8',", "0]}"},
    {"wildcard", FILTER_SNS_BODY, "{'a':[{'wildcard':'*xx#*'}]}", "{'a':'", "x", "'}"},
    {"many keys", FILTER_SNS_BODY, "{'a':[#]}", "{", "'#':0,", "'z':0}"},
    {"large exponents", FILTER_SNS_BODY, "{'b':[#]}", "{'a':[", "1e99,", "0]}"},
};

static void
put_text(struct bytes *out, const char *text, unsigned counter)
{
    for (; *text != '\0'; text++) {
        if (*text == '#')
            bytes_put_decimal(out, counter);
        else
            bytes_put_u8(out, (uint8_t)(*text == '\'' ? '"' : *text));
    }
}

/* Returns a body of at most size_bytes, escaped as the broker stores it. */
static struct bytes
make_body(const struct scenario *s, size_t size_bytes)
{
    struct bytes text = {0}, escaped = {0};
    put_text(&text, s->head, 0);
    for (unsigned i = 0; text.size + 40 < size_bytes; i++)
        put_text(&text, s->piece, i);
    put_text(&text, s->tail, 0);
    json_escape(&escaped, slice_of(text.data, text.size));
    bytes_fini(&text);
    return escaped;
}

static void
put_sized(struct bytes *out, const char *text)
{
    bytes_put_u32be(out, (uint32_t)strlen(text));
    bytes_put_text(out, text);
}

/* Returns the stored form of three SNS message attributes. */
static struct bytes
make_attributes(void)
{
    static const uint8_t md5[16];
    static const char *const pairs[][2] = {
        {"event", "created"}, {"region", "eu-west"}, {"tenant", "tenant-xyz"}};
    struct bytes list = {0}, block = {0};
    for (size_t i = 0; i < 3; i++) {
        put_sized(&list, pairs[i][0]);
        put_sized(&list, "String");
        bytes_put_u8(&list, SQS_BLOCK_TEXT);
        put_sized(&list, pairs[i][1]);
    }
    struct sqs_block fields = {
        .body_md5 = md5, .count = 3, .attributes = slice_of(list.data, list.size)};
    sqs_block_put(&fields, &block);
    bytes_fini(&list);
    return block;
}

/* Starts a leader with the topic "news" and `count` queues that are bound to it. */
static void
make_topic(struct world *w, const struct scenario *s, unsigned count)
{
    struct queue_spec spec;
    world_init(w, 1);
    world_lead(w);
    world_spec(&spec, "news");
    unsigned code = broker_create_topic(w->b, &spec);
    for (unsigned i = 0; code == 0 && i < count; i++) {
        char name[16];
        struct bytes filter = {0};
        (void)snprintf(name, sizeof name, "q%u", i);
        world_spec(&spec, name);
        world_create(w, &spec);
        put_text(&filter, s->filter, i);
        struct subscription_options options = {
            .form = i % 2 == 0 ? FORM_SNS : FORM_RAW,
            .language = (uint8_t)s->language,
            .filter = slice_of(filter.data, filter.size),
        };
        code = broker_bind(w->b, state_topic_by_name(w->state, slice_from_text("news")),
                           slice_from_text(name), &options, 0);
        bytes_fini(&filter);
    }
    assert(code == 0);
    world_commit(w);
}

static double
cpu_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

/* Publishes one message without committing it, and returns the CPU time in
 * microseconds. */
static double
publish(struct world *w, const struct bytes *body)
{
    struct bytes attributes = make_attributes();
    struct api_request *request = api_request_new(API_SEND, 1, slice_from_text("topics/news"), 1);
    assert(request != NULL);
    struct publish_parts parts = {
        .body = slice_of(body->data, body->size),
        .attributes = slice_of(attributes.data, attributes.size),
    };
    request->send[0].publish.fields.type = BODY_TEXT;
    request->send[0].publish.fields.attributes_kind = ATTRIBUTES_SQS;
    if (!publish_set_parts(&request->send[0].publish, &parts))
        abort();
    bytes_fini(&attributes);
    double begin_us = cpu_us();
    broker_handle(w->b, &request->rpc);
    return cpu_us() - begin_us;
}

static uint64_t
accepted(const struct world *w)
{
    return state_topic_by_name(w->other, slice_from_text("news"))->topic->end.sequence - 1;
}

static uint64_t
copies(const struct world *w, const char *queue)
{
    return state_queue_by_name(w->other, slice_from_text(queue))->counts.messages;
}

static bool
measure_log(struct world *w)
{
    static const struct scenario all = {"", FILTER_SNS_ATTRIBUTES, "{'event':['created']}", ORDER};
    struct bytes body = make_body(&all, 10000);
    size_t log_bytes = 0;
    bool is_sync;
    make_topic(w, &all, 10);
    (void)publish(w, &body);
    for (const struct world_entry *e; (e = world_submit(w, &is_sync)) != NULL;)
        log_bytes += e->blob->size;
    world_commit(w);
    (void)world_drain(w);
    assert(copies(w, "q0") == 1 && copies(w, "q9") == 1);
    printf("A publish of %zu bytes to 10 queues adds %zu bytes to the log.\n", body.size,
           log_bytes);
    bool is_once = log_bytes < body.size + 1000;
    world_fini(w);
    bytes_fini(&body);
    return is_once;
}

/* Returns the average time of a publish in the fastest round. */
static double
measure_ordinary(struct world *w, const struct scenario *s, unsigned subscriptions)
{
    struct bytes body = make_body(s, 1024);
    double best_us = 0;
    make_topic(w, s, subscriptions);
    for (unsigned round = 0; round < ROUNDS; round++) {
        double sum_us = 0;
        for (unsigned i = 0; i < PUBLISHES; i++) {
            sum_us += publish(w, &body);
            world_commit(w);
            (void)world_drain(w);
        }
        if (round == 0 || sum_us < best_us)
            best_us = sum_us;
    }
    assert(accepted(w) == ROUNDS * PUBLISHES && (subscriptions == 0 || copies(w, "q0") == 0));
    world_fini(w);
    bytes_fini(&body);
    return best_us / PUBLISHES;
}

static void
measure_hostile(struct world *w, const struct scenario *s)
{
    struct bytes body = make_body(s, LIMIT_MESSAGE_BYTES - 1000);
    make_topic(w, s, LIMIT_SUBSCRIPTIONS);
    double us = publish(w, &body);
    world_commit(w);
    (void)world_drain(w);
    printf("%-26s%10.1f  %s\n", s->name, us / 1000, accepted(w) > 0 ? "accepted" : "rejected");
    world_fini(w);
    bytes_fini(&body);
}

int
main(void)
{
    static struct world w;
    bool is_met = measure_log(&w);
    double base_us = measure_ordinary(&w, &ordinary[0], 0);
    printf("\n%-26s%10s%10s\n", "1,000 filters, 1 KiB", "us", "added us");
    for (size_t i = 0; i < sizeof ordinary / sizeof *ordinary; i++) {
        double us = measure_ordinary(&w, &ordinary[i], 1000);
        printf("%-26s%10.1f%10.1f\n", ordinary[i].name, us, us - base_us);
        is_met = is_met && us - base_us <= TARGET_US;
    }
    printf("\n%-26s%10s\n", "2,000 filters, 1 MiB", "ms");
    for (size_t i = 0; i < sizeof hostile / sizeof *hostile; i++)
        measure_hostile(&w, &hostile[i]);
    printf("\n%s\n", is_met ? "All targets are met." : "A target is missed.");
    return is_met ? 0 : 1;
}
