/* Finds the rule that has removed a message. Every node derives it from the message's clocks, so
 * records need not name it. */
#include "queue/message/drops.h"

#include "base/reserved_name.h"
#include "queue/backlog/backlog.h"
#include "queue/message/earlier_ttl.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/topic/subscription.h"
#include "queue/undo_records.h"

#define RULE(rule) (1u << (rule))

static struct drops
merge(struct drops a, struct drops b)
{
    if (a.count == 0 || a.last_ms + DROPS_SERIES_MS <= b.first_ms)
        return b;
    if (b.count == 0 || b.last_ms + DROPS_SERIES_MS <= a.first_ms)
        return a;
    return (struct drops){a.count + b.count, min_u64(a.first_ms, b.first_ms),
                          max_u64(a.last_ms, b.last_ms), a.rules | b.rules};
}

bool
drops_are_expected(const struct queue *q)
{
    if (q->settings[SETTING_EXPECT_DROPS] != 0)
        return true;
    const struct queue *owner = queue_of_dlq(q->state, q);
    return owner != NULL && owner->settings[SETTING_EXPECT_DROPS] != 0;
}

struct drops
drops_current(const struct queue *q, uint64_t now_ms)
{
    const struct drops all = merge(q->drops, q->volatile_drops);
    return all.last_ms + DROPS_SERIES_MS > now_ms ? all : (struct drops){0};
}

void
drops_add(struct state *s, struct queue *q, struct drops more)
{
    if (more.count == 0)
        return;
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    UNDO_SAVE(s, q->drops);
    q->drops = merge(q->drops, more);
}

static void
count(struct state *s, struct queue *q, bool is_durable, unsigned rules, uint64_t messages)
{
    const uint64_t at_ms = is_durable ? s->outcomes.entry_ms : s->outcomes.clock_ms;
    const struct drops more = {messages, at_ms, at_ms, (uint8_t)rules};
    if (rules == 0)
        return;
    if (is_durable)
        drops_add(s, q, more);
    else
        q->volatile_drops = merge(q->volatile_drops, more);
}

/* Returns the rule whose limit is first, or 0 if that is the message's own time to live. */
static unsigned
first_rule(uint64_t own_end_ms, uint64_t ttl_end_ms, uint64_t retention_end_ms)
{
    if (own_end_ms <= min_u64(ttl_end_ms, retention_end_ms))
        return 0;
    return RULE(ttl_end_ms <= retention_end_ms ? DROP_MESSAGE_TTL : DROP_RETENTION);
}

static unsigned
expiry_rule(const struct queue *q, struct message_clocks clocks)
{
    return first_rule(queue_own_ttl_end_ms(q, clocks.ttl_end_ms),
                      queue_ttl_end_ms(q, clocks.entered_ms, clocks.waiting_ms),
                      queue_retention_end_ms(q, false, clocks.retained_ms));
}

/* In a queue that forwards, a time to live deletes no durable message. */
static unsigned
durable_expiry_rule(const struct queue *q, struct message_clocks clocks)
{
    return queue_forwards(q) ? RULE(DROP_RETENTION) : expiry_rule(q, clocks);
}

static unsigned
rules_of(const struct message *m, enum removal_reason reason)
{
    const struct queue *q = m->queue;
    if (reason == REMOVED_EXHAUSTED)
        return RULE(DROP_MAX_DELIVERIES);
    if (reason == REMOVED_OVERFLOWED)
        return RULE(DROP_MAX_LENGTH);
    /* The publisher of a delayed message has got a confirm instead of a return. */
    if (reason == REMOVED_UNROUTABLE && q->purpose == PURPOSE_HOLDING)
        return RULE(DROP_DEAD_ROUTE);
    /* The publisher of a message that was to be forwarded at its own expiry expects no deletion. */
    if (reason == REMOVED_UNROUTABLE) {
        bool has_ttl = queue_ttl_end_ms(q, message_entered_ms(m), message_waiting_since_ms(m)) <=
                       m->dead_ms + 1000;
        return RULE(DROP_DEAD_ROUTE) | (m->dead_reason == DEAD_MAX_LENGTH ? RULE(DROP_MAX_LENGTH)
                                        : has_ttl                         ? RULE(DROP_MESSAGE_TTL)
                                                                          : 0);
    }
    if (reason != REMOVED_EXPIRED && reason != REMOVED_EXPIRED_UNDELIVERED)
        return 0;
    if (m->state == MESSAGE_DEAD)
        return RULE(DROP_DLQ_RETENTION);
    return (m->fields.durability > 0 ? durable_expiry_rule : expiry_rule)(q, message_clocks(m));
}

void
drops_count_message(struct state *s, const struct message *m, enum removal_reason reason)
{
    count(s, m->queue, m->fields.durability > 0, rules_of(m, reason), 1);
}

void
drops_count_job(struct state *s, struct queue *q, struct message_clocks clocks)
{
    count(s, q, true, durable_expiry_rule(q, clocks), 1);
}

/* The manifest has only bounds. If any message of g may have reached its own time to live first, none
 * that has one counts. */
static void
count_expired_segment(struct state *s, struct queue *q, const struct backlog_segment *g)
{
    uint64_t ttl_end_ms = earlier_ttl_last_end_ms(q, g);
    uint64_t retention_end_ms = queue_retention_end_ms(q, false, g->max_retained_ms);
    bool may_be_own =
        first_rule(queue_own_ttl_end_ms(q, g->min_ttl_end_ms), ttl_end_ms, retention_end_ms) == 0;
    if (queue_forwards(q))
        count(s, q, true, RULE(DROP_RETENTION), g->left.messages);
    else
        count(s, q, true, first_rule(UINT64_MAX, ttl_end_ms, retention_end_ms),
              g->left.messages - (may_be_own ? g->left.with_ttl : 0));
}

void
drops_count_segment(struct state *s,
                    struct queue *q,
                    const struct backlog_segment *g,
                    enum removal_reason reason)
{
    if (reason == REMOVED_OVERFLOWED)
        count(s, q, true, RULE(DROP_MAX_LENGTH), g->left.messages);
    else if (reason == REMOVED_EXPIRED && g->stream.kind == BACKLOG_DEAD)
        count(s, q, true, RULE(DROP_DLQ_RETENTION), g->left.messages);
    else if (reason == REMOVED_EXPIRED)
        count_expired_segment(s, q, g);
}

/* --- Encoding --- */

void
drops_put(struct bytes *out, const struct drops *d)
{
    bytes_put_varint(out, d->count);
    if (d->count == 0)
        return;
    bytes_put_u64(out, d->first_ms);
    bytes_put_u64(out, d->last_ms);
    bytes_put_u8(out, d->rules);
}

void
drops_get(struct reader *r, struct drops *ret)
{
    *ret = (struct drops){.count = read_varint(r)};
    if (ret->count == 0)
        return;
    ret->first_ms = read_u64(r);
    ret->last_ms = read_u64(r);
    ret->rules = read_u8(r);
    r->bad |= ret->first_ms > ret->last_ms || ret->last_ms >= RECORD_TIME_LIMIT ||
              ret->rules == 0 || ret->rules >= RULE(DROP_RULES);
}
