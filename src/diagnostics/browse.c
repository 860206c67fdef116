/* Searches and formats messages. A body is decoded before it is searched or truncated,
 * so the result does not depend on the protocol that published it. */
#include "diagnostics/browse.h"

#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "broker/backlog/scan.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/match.h"
#include "diagnostics/waits.h"
#include "encoding/amqp091_death.h"
#include "protocol/content/description.h"
#include "queue/backlog/backlog.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/origin.h"
#include "queue/message/outcomes.h"
#include "queue/topic/envelope.h"

#include <string.h>

/* These limits keep a reply within LIMIT_CONTROL_LINE_BYTES, even if JSON escaping
 * expands every byte to six. */
#define PREVIEW_BYTES    200
#define BODY_BYTES       (64u << 10)
#define ATTRIBUTES_BYTES (32u << 10)

static const char *const STATE_NAMES[BROWSE_STATES] = {"waiting", "delayed", "retrying",
                                                       "in_flight", "dead"};

struct decoded {
    const struct message *m;
    char id[UUID_TEXT_SIZE + 1];
    struct description description;
};

static void
decoded_init(struct decoded *o, const struct broker *b, const struct message *m)
{
    *o = (struct decoded){.m = m};
    uuid_format(&m->id, o->id);
    match_describe(b, m, &o->description);
}

enum browse_state
browse_find_state(const char *name)
{
    enum browse_state state = 0;
    while (state < BROWSE_STATES && strcmp(name, STATE_NAMES[state]) != 0)
        state++;
    return state;
}

static enum browse_state
state_of(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    if (m->queue != q || m->state == MESSAGE_DEAD)
        return BROWSE_DEAD;
    if (m->state != MESSAGE_WAITING)
        return BROWSE_IN_FLIGHT;
    if (m->ready_ms <= now_ms)
        return BROWSE_WAITING;
    return message_own_deliveries(m) > 0 ? BROWSE_RETRYING : BROWSE_DELAYED;
}

static void
put_base64(struct json_writer *w, const char *key, struct slice data)
{
    struct bytes text = {0};
    if (data.size > 0)
        base64_encode(data, bytes_extend(&text, base64_encoded_size(data.size)));
    json_put_text(w, key, slice_of(text.data, text.size));
    bytes_fini(&text);
}

static void
put_body(struct json_writer *w, const struct description *d, size_t max_bytes)
{
    bool is_truncated = d->body.size > max_bytes;
    struct slice prefix = slice_of(d->body.data, is_truncated ? max_bytes : d->body.size);
    if (d->is_text)
        json_put_text(w, "body", utf8_prefix(prefix, max_bytes));
    else
        put_base64(w, "body", prefix);
    json_put_string(w, "encoding", d->is_text ? "text" : "base64");
    json_put_u64(w, "body_bytes", d->body.size);
    json_put_bool(w, "body_truncated", is_truncated);
}

static void
put_fields(struct json_writer *w,
           const struct queue *q,
           const struct decoded *o,
           enum browse_state state)
{
    const struct message *m = o->m;
    json_put_string(w, "id", o->id);
    json_put_string(w, "queue", q->name);
    json_put_string(w, "state", STATE_NAMES[state]);
    json_put_u64(w, "received_ms", m->fields.received_ms);
    json_put_u64(w, "deliveries", m->queue == q ? m->deliveries : m->delivery.deliveries_before);
    json_put_u64(w, "durability", m->fields.durability);
    json_put_u64(w, "priority", m->fields.priority);
    if (o->description.name.size > 0)
        json_put_text(w, "name", o->description.name);
    if (m->fields.key_size > 0)
        json_put_text(w, "key", utf8_prefix(message_key(m), LIMIT_KEY_BYTES));
    if (m->fields.job_size > 0)
        json_put_text(w, "job", utf8_prefix(job_id_text(message_job_id(m)), JOB_ID_BYTES));
    uint8_t buffer[PUBLISHER_ID_BYTES];
    const struct slice publisher_id = outcome_publisher_id(m, buffer);
    if (m->fields.job_size == 0 && publisher_id.size > 0)
        json_put_text(w, "publisher_id", publisher_id);
    if (q->bin != NULL && o->description.routing_key.size > 0)
        json_put_text(w, "routing_key", o->description.routing_key);
    if (state != BROWSE_DEAD && m->delivery.retries > 0)
        json_put_u64(w, "retries", m->delivery.retries);
    if (state == BROWSE_DELAYED || state == BROWSE_RETRYING)
        json_put_u64(w, "ready_ms", m->ready_ms);
    if (state == BROWSE_IN_FLIGHT && m->state == MESSAGE_UNACKED)
        json_put_u64(w, "session", m->consumer->number);
    if (m->state == MESSAGE_LEASED)
        json_put_u64(w, "lease_until_ms", m->until_ms);
    if (withdrawn_predecessor(m) != NULL)
        waits_put_predecessor(w, m->queue, withdrawn_predecessor(m));
    struct slice origin = origin_of(m).name;
    if (origin.size > 0)
        json_put_text(w, "origin", utf8_prefix(origin, origin.size));
    if (state == BROWSE_DEAD || m->delivery.source_queue != 0 || origin.size > 0) {
        uint64_t dead_ms = 0;
        json_put_string(w, "reason",
                        msg_history_dead_reason_name(msg_history_dead_reason(m, &dead_ms)));
        json_put_u64(w, "dead_ms", dead_ms);
    }
    if (msg_history_text(m).size > 0)
        json_put_text(w, "text", msg_history_text(m));
}

/* --- A page --- */

static bool
passes_filter(const struct broker *b, const struct bulk *filter, const struct message *m)
{
    if (filter == NULL)
        return true;
    const struct record_bulk rule = {.states = UINT8_MAX,
                                     .reasons = filter->reasons,
                                     .before_ms = filter->before_ms,
                                     .key = filter->key};
    if (filter->operation == BULK_REDRIVE_FORWARDED && !origin_matches(m, filter->origin))
        return false;
    return bulk_matches(&rule, m) && msg_history_has_text(m, filter->text) &&
           match_message(b, &filter->match, m);
}

/* Appends a message's id, name, delivery count and failure reason as a line of text. */
static void
print_message(struct bytes *out, const struct decoded *o)
{
    struct slice text = msg_history_text(o->m);
    bytes_printf(out, "%s%s", o->id, o->description.name.size > 0 ? "  " : "");
    printable_put_inline(out, o->description.name);
    bytes_printf(out, "  deliveries %u%s", o->m->deliveries, text.size > 0 ? "  " : "");
    printable_put_inline(out, text);
    bytes_put_u8(out, '\n');
}

/* Writes the message and returns true if it passes the search's filter. */
static bool
put_if_matching(struct json_writer *w,
                const struct broker *b,
                const struct search *search,
                const struct message *m)
{
    struct decoded o;
    if (!passes_filter(b, search->filter, m))
        return false;
    decoded_init(&o, b, m);
    json_object_begin(w, NULL);
    put_fields(w, search->queue, &o, search->state);
    put_body(w, &o.description, PREVIEW_BYTES);
    json_object_end(w);
    if (search->text != NULL)
        print_message(search->text, &o);
    description_fini(&o.description);
    return true;
}

static uint64_t
total_of(const struct state *s, const struct broker *b, const struct search *search)
{
    struct queue_sample f = {0};
    if (search->queue->bin != NULL)
        return search->queue->counts.messages;
    sample_read_queue(&f, s, b, search->queue, broker_cluster_time_ms(b));
    const uint64_t totals[BROWSE_STATES] = {f.waiting, f.delayed, f.retrying, f.in_flight, f.dead};
    return totals[search->state];
}

/* A page that is being written. */
struct page {
    struct json_writer *w;
    const struct broker *b;
    const struct search *search;
    uint64_t now_ms;
    /* An upper bound on the number of messages that are in the requested state and that
     * the search has not visited yet. */
    uint64_t unseen;
    uint64_t read_bytes;
    uint32_t scanned;
    uint32_t found;
};

static enum scan_action
put_message_cb(void *ctx, struct message *m)
{
    struct page *page = ctx;
    const struct search *search = page->search;
    if (page->unseen == 0 || page->found == search->count || page->scanned == SEARCH_SCANNED_MAX ||
        page->read_bytes >= SEARCH_BYTES_MAX)
        return SCAN_STOP;
    page->scanned++;
    /* A bin shows its messages in every state. */
    if (search->queue->bin != NULL || state_of(search->queue, m, page->now_ms) == search->state) {
        page->unseen--;
        page->read_bytes += match_cost_bytes(m);
        page->found += put_if_matching(page->w, page->b, search, m);
    }
    return SCAN_CONTINUE;
}

/* Returns true if the counts of q's waiting, delayed and retrying messages are only
 * estimates. That is the case if a backlog segment on disk has both delayed and ready
 * messages. */
static bool
has_estimated_totals(const struct queue *q, uint64_t now_ms)
{
    for (struct tree_node *n = tree_first(&q->segments); n != NULL; n = tree_next(n)) {
        const struct backlog_segment *g = CONTAINER_OF(n, struct backlog_segment, in_segments);
        if (g->stream.kind != BACKLOG_DEAD && g->front.ready_ms <= now_ms &&
            g->last_ready_ms > now_ms)
            return true;
    }
    return false;
}

/* Reports the dead letters that a search does not cover. */
static void
put_uncovered(struct json_writer *w,
              const struct state *s,
              const struct search *search,
              uint64_t found)
{
    const struct queue *dlq = dead_letters_shared_queue(s, search->queue);
    if (dlq == NULL || search->may_read_shared) {
        if (!dead_letters_report_left(s, search->queue, w, "; ", search->text))
            dead_letters_report_others(s, search->queue, found, w, "; ", search->text);
        return;
    }
    json_put_string(w, "left_in", dlq->name);
    if (search->text != NULL)
        bytes_printf(search->text, "; searching '%s' too requires the inspect permission on it",
                     dlq->name);
}

enum status
browse_put_page(struct json_writer *w,
                const struct state *s,
                struct broker *b,
                const struct search *search)
{
    const struct queue *q = search->queue;
    struct page page = {w, b, search, broker_cluster_time_ms(b), total_of(s, b, search), 0, 0, 0};
    struct scan_range range = scan_range_of(s, q, search->state == BROWSE_DEAD);
    struct scan_progress progress;
    json_put_string(w, "queue", q->name);
    json_put_string(w, "state", STATE_NAMES[search->state]);
    if (search->state == BROWSE_DEAD && search->may_read_shared && q->bin == NULL) {
        range = scan_range_of_all_dead(s, q);
        page.unseen = queue_dead_letters(s, q); /* This includes those of other sources. */
    }
    uint64_t total = page.unseen;
    if (search->state <= BROWSE_RETRYING && has_estimated_totals(q, page.now_ms))
        page.unseen = UINT64_MAX;
    range.after = search->after;
    range.is_resident_only = search->state == BROWSE_IN_FLIGHT || page.unseen == 0;
    json_array_begin(w, "messages");
    enum status status = scan_range(b, &range, put_message_cb, &page, &progress);
    json_array_end(w);
    if (range.source != NULL)
        total = search->after == NULL && progress.is_end ? page.scanned : total - progress.skipped;
    json_put_u64(w, "total", total);
    json_put_u64(w, "scanned", page.scanned);
    char next[UUID_TEXT_SIZE + 1] = "";
    if (page.unseen > 0 && !progress.is_end) {
        uuid_format(&progress.seen, next);
        json_put_string(w, "next", next);
    }
    if (search->text != NULL)
        bytes_printf(search->text, "listed %u of the %llu message%s in the state %s%s%s",
                     page.found, (unsigned long long)total, plural(total),
                     STATE_NAMES[search->state], next[0] != '\0' ? "; continue with --after " : "",
                     next);
    if (search->state == BROWSE_DEAD)
        put_uncovered(w, s, search, total);
    return status;
}

/* --- One message --- */

const char *
browse_put_preview(struct json_writer *w,
                   const struct broker *b,
                   const struct queue *q,
                   const struct message *m)
{
    const enum browse_state state = state_of(q, m, broker_cluster_time_ms(b));
    struct decoded o;
    decoded_init(&o, b, m);
    put_fields(w, q, &o, state);
    put_body(w, &o.description, PREVIEW_BYTES);
    description_fini(&o.description);
    return STATE_NAMES[state];
}

bool
browse_is_named(const struct broker *b, const struct message *m, struct slice text)
{
    uint8_t buffer[PUBLISHER_ID_BYTES];
    const struct slice name =
        m->fields.job_size > 0 ? job_id_text(message_job_id(m)) : outcome_publisher_id(m, buffer);
    struct description d;
    if (name.size > 0)
        return slice_equal(name, text);
    match_describe(b, m, &d);
    const bool is_body = slice_equal(d.body, text);
    description_fini(&d);
    return is_body;
}

static void
put_attributes(struct json_writer *w, const struct description *d)
{
    struct bytes name = {0};
    size_t remaining_bytes = ATTRIBUTES_BYTES;
    bool is_truncated = false;
    json_object_begin(w, "attributes");
    for (size_t i = 0; i < d->attribute_count - d->label_count; i++) {
        const struct attribute *a = &d->attributes[i];
        if (description_is_hidden(d, i))
            continue;
        if (a->name.size + a->value.size > remaining_bytes ||
            memchr(a->name.data, 0, a->name.size) != NULL) {
            is_truncated = true;
            continue;
        }
        remaining_bytes -= a->name.size + a->value.size;
        bytes_clear(&name);
        bytes_put_slice(&name, a->name);
        bytes_put_u8(&name, 0);
        if (a->type == ATTRIBUTE_BINARY)
            put_base64(w, (const char *)name.data, a->value);
        else
            json_put_text(w, (const char *)name.data, a->value);
    }
    json_object_end(w);
    if (is_truncated)
        json_put_bool(w, "attributes_truncated", true);
    bytes_fini(&name);
}

static void
put_history(struct json_writer *w, const struct history_report *history_report)
{
    json_array_begin(w, "events");
    for (uint32_t i = 0; i < history_report->count; i++)
        message_history_write_event(w, &history_report->events[i]);
    json_array_end(w);
    json_put_u64(w, "dropped", history_report->dropped);
}

void
browse_put_message(struct json_writer *w,
                   const struct broker *b,
                   const struct queue *q,
                   const struct message *m,
                   uint64_t now_ms)
{
    struct envelope envelope = envelope_of(m->body, &m->fields);
    struct history_report history_report;
    struct decoded o;
    decoded_init(&o, b, m);
    put_fields(w, q, &o, state_of(q, m, now_ms));
    put_body(w, &o.description, BODY_BYTES);
    put_attributes(w, &o.description);
    description_fini(&o.description);
    if (m->fields.attributes_kind == ATTRIBUTES_AMQP091) {
        struct amqp091_block block = amqp091_block_read(message_attributes(m));
        if (origin_is_returned(m))
            amqp091_restore_address(&block);
        json_put_text(w, "exchange", utf8_prefix(block.exchange, AMQP091_SHORT_BYTES));
        json_put_text(w, "routing_key", utf8_prefix(block.routing_key, AMQP091_SHORT_BYTES));
    }
    if (envelope.sequence != 0) {
        json_put_u64(w, "sequence", envelope.sequence);
        json_put_text(w, "kind", envelope.labels.kind);
        json_put_text(w, "path", envelope.labels.subject);
    }
    message_history_report(q, m, now_ms, &history_report);
    put_history(w, &history_report);
}
