/* Checks the leader's choice of the next message (order, key-order, key-limit, fair, not-late) when
 * it assigns, leases or drops (max-length) a message. The rules are deliberately duplicated here, so that a change in
 * the broker cannot go unnoticed. */
#include "tests/sim/checker/checker.h"

#include "broker/backlog/page_records.h"
#include "broker/core/internal.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/withdraw.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/capacity.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"
#include "tests/sim/backlog.h"
#include "tests/sim/client/client.h"
#include "tests/sim/links.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/outputs.h"
#include "tests/sim/pull.h"
#include "tests/sim/segments.h"
#include "tests/sim/topics.h"

#include <string.h>

/* The order is not checked in larger queues, because the scan would be too slow. */
#define SCAN_MAX 500

static struct sim *world; /* A process runs one simulation. */

void
checker_watch_order(struct sim *s)
{
    world = s;
}

struct sim *
checker_world(void)
{
    return world;
}

bool
order_precedes(const struct queue *q, const struct message *a, const struct message *b)
{
    if (q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED)
        return a->order < b->order;
    if (a->fields.priority != b->fields.priority)
        return a->fields.priority < b->fields.priority;
    if (a->ready_ms != b->ready_ms)
        return a->ready_ms < b->ready_ms;
    return a->order < b->order;
}

static void
check_order(const struct message *m, uint64_t now_ms)
{
    struct message_walk walk = walk_begin(m->queue, WALK_LIVE);
    /* A segment is sorted, so only its first message must be checked. */
    for (const struct message *other; (other = walk_next(&walk)) != NULL;
         walk_skip_segment(&walk)) {
        if (other->state == MESSAGE_WAITING && other->ready_ms <= now_ms &&
            !other->awaits_withdrawn && order_precedes(m->queue, other, m) &&
            !selective_may_overtake(world, m, other))
            sim_violation(world,
                          "order: the message with order %llu is delivered before the "
                          "waiting message with order %llu",
                          (unsigned long long)m->order, (unsigned long long)other->order);
    }
}

WRAPPED(message_assign);

void
__wrap_message_assign(struct state *s, struct message *m, struct session *to, uint64_t now_ms)
{
    if (s->undo_log != NULL && m->queue->counts.messages - m->queue->counts.dead <= SCAN_MAX)
        check_order(m, now_ms);
    if (s->undo_log != NULL) {
        selective_check_assignment(world, m, to);
        windows_check_assignment(world, to);
    }
    if (m->fields.ttl_ms != 0 && now_ms >= m->fields.received_ms + LINKS_TTL_MS)
        sim_violation(world, "not-late: a message is delivered after its time to live");
    if (consumer_of(to) != NULL && consumer_of(to)->client != NULL) {
        unresponsive_check_delivery(world, s, consumer_of(to)->client->origin);
        dispatch_note_assignment(world, s, consumer_of(to));
    }
    dispatch_check_delivery(world, m);
    __real_message_assign(s, m, to, now_ms);
}

static uint32_t
count_leased(const struct message *of_key)
{
    uint32_t count = (uint32_t)withdrawn_count_key(of_key->queue, message_key(of_key), UINT32_MAX);
    if (of_key->fields.key_size == 0)
        return 0; /* A message without a key counts as having a unique key. */
    for (struct message *m = leased_first(of_key->queue); m != NULL; m = leased_next(m))
        count += slice_equal(message_key(m), message_key(of_key));
    return count;
}

/* Checks a delivery against the other messages with the same key. In `ordered` mode, the
 * earlier ones must be in the same reply, so their leases end at the same time. */
static void
check_key_order(const struct message *m, const struct record_lease *lease, uint64_t now_ms)
{
    const struct queue *q = m->queue;
    uint64_t mode = q->settings[SETTING_KEY_MODE];
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    for (const struct message *other; (other = walk_next(&walk)) != NULL;) {
        bool is_waiting = other->state == MESSAGE_WAITING;
        bool is_ahead = mode == KEY_MODE_ORDERED
                            ? is_waiting || other->until_ms != lease->until_ms
                            : is_waiting && other->ready_ms <= now_ms && !other->awaits_withdrawn;
        if (is_ahead && order_precedes(q, other, m) &&
            slice_equal(message_key(other), message_key(m)))
            sim_violation(world,
                          "key-order: the message of %s with order %llu is delivered before "
                          "the one with order %llu",
                          q->name, (unsigned long long)m->order, (unsigned long long)other->order);
    }
    if (key_mode_is_fair(mode) &&
        count_leased(m) >= setting_effective(q->settings, SETTING_KEY_LIMIT))
        sim_violation(world, "key-limit: a key of %s exceeds its limit", q->name);
}

/* Returns true if the dispatch rule may hold m back. The order between keys is then
 * approximate. The broker's clock can be somewhat ahead of now_ms. */
static bool
may_wait_for_segment(const struct message *m, uint64_t now_ms)
{
    const struct queue *q = m->queue;
    return backlog_precedes(backlog_first_due(q, slice_of(NULL, 0), now_ms + 1000), m) ||
           backlog_precedes(backlog_first_due(q, message_key(m), now_ms + 1000), m);
}

static void
check_fair(const struct message *m, uint64_t now_ms)
{
    const struct message *other = waiting_first(m->queue);
    for (; other != NULL; other = waiting_next(other))
        if (other->ready_ms <= now_ms && other->fields.priority == m->fields.priority &&
            !other->awaits_withdrawn && count_leased(other) < count_leased(m) &&
            !may_wait_for_segment(other, now_ms) &&
            !keys_is_blocked(m->queue, message_key(other), other->order, now_ms))
            sim_violation(world,
                          "fair: a key with %u in-flight messages is served before a key with %u",
                          count_leased(m), count_leased(other));
}

static struct deep_message *
deep_message_of(const struct message *m)
{
    return &world->deep->messages[get_u32(m->body->data)];
}

/* Retention and the time to live start when the message is accepted, or at most a second after its
 * last redrive. A promotion or rescheduling restarts only the retention. If a full history has
 * dropped such an event, the first event after the gap bounds its time. */
static void
check_retention(const struct message *m, uint64_t now_ms)
{
    bool is_deep = strcmp(m->queue->name, DEEP_QUEUE) == 0;
    if (strcmp(m->queue->name, MOVE_QUEUE) == 0)
        return; /* This queue has no retention. */
    uint64_t keep_ms =
        1000 * (is_deep ? world->deep->retention_secs : pull_world(world).retention_secs);
    if (is_deep && world->deep->ttl_ms != 0 && now_ms >= m->ready_ms + world->deep->ttl_ms)
        sim_violation(world, "not-late: a message is delivered after message-ttl-ms");
    uint64_t since_ms = m->fields.received_ms, ttl_since_ms = since_ms;
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++) {
        const struct msg_history_event *e = &m->history->events[i];
        bool follows_gap = i == MSG_HISTORY_FIRST && m->history->dropped > 0;
        if (e->kind == MSG_HISTORY_REDRIVEN || (follows_gap && m->delivery.renewed_secs > 0))
            since_ms = ttl_since_ms = e->at_ms + 1000;
        if (e->kind == MSG_HISTORY_PROMOTED || (follows_gap && m->delivery.postponed_secs > 0))
            since_ms = e->at_ms + 1000;
    }
    if (is_deep && deep_message_of(m)->rescheduled_ms != 0)
        since_ms = max_u64(since_ms, deep_message_of(m)->rescheduled_ms + 1000);
    if (m->fields.ttl_ms != 0 && now_ms > ttl_since_ms + m->fields.ttl_ms)
        sim_violation(world, "not-late: a message is delivered after its time to live");
    if (keep_ms != 0 && now_ms > since_ms + keep_ms)
        sim_violation(world, "not-late: a message is delivered %llu ms after its retention ended",
                      (unsigned long long)(now_ms - since_ms - keep_ms));
}

WRAPPED(message_lease);

void
order_check_limit(const struct state *s, const struct message *m)
{
    if (strcmp(m->queue->name, DEEP_QUEUE) != 0 || message_attempts(m) < DEEP_DELIVERIES)
        return;
    const struct queue *dlq = queue_dead_target(s, m->queue);
    if (dlq == NULL || !queue_is_full_for(dlq, message_max_cost_bytes(m->body->size, true),
                                          message_length_bytes(m), false))
        sim_violation(world, "max-deliveries: delivery %u without a full dead-letter queue",
                      m->deliveries + 1);
}

void
__wrap_message_lease(struct state *s,
                     struct message *m,
                     const struct record_lease *lease,
                     uint64_t now_ms)
{
    uint64_t mode = m->queue->settings[SETTING_KEY_MODE];
    if (s->undo_log != NULL && m->fields.job_size == 0)
        order_check_limit(s, m);
    if (s->undo_log != NULL && mode == KEY_MODE_NONE)
        check_order(m, now_ms);
    if (s->undo_log != NULL && mode != KEY_MODE_NONE && m->fields.key_size > 0)
        check_key_order(m, lease, now_ms);
    if (s->undo_log != NULL && key_mode_is_fair(mode))
        check_fair(m, now_ms);
    if (!m->queue->is_dedicated)
        check_retention(m, now_ms);
    else if (s->undo_log != NULL)
        topics_check_delivery(world, m);
    dispatch_check_delivery(world, m);
    if (strcmp(m->queue->name, DEEP_QUEUE) == 0 && s->undo_log != NULL)
        deep_check_overlap(world, m);
    if (strcmp(m->queue->name, DEEP_QUEUE) == 0 && deep_message_of(m)->first_ready_ms == 0)
        deep_message_of(m)->first_ready_ms = m->ready_ms;
    __real_message_lease(s, m, lease, now_ms);
}

WRAPPED(expiry_drop);

void
__wrap_expiry_drop(struct broker *b, struct leader_queue *lq, struct message *m)
{
    const struct queue *q = lq->queue;
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    uint64_t ready = 0;
    if (mutant_breaks(BROKEN_DROP_HEAD))
        m = waiting_last_until(q, m->fields.priority, b->clock.time_ms);
    for (const struct message *other; (other = walk_next(&walk)) != NULL;)
        ready += other->state == MESSAGE_WAITING && other->ready_ms <= b->clock.time_ms;
    if (ready <= q->settings[SETTING_MAX_LENGTH])
        sim_violation(world, "max-length: %s drops a message within its limit", q->name);
    if (q->settings[SETTING_KEY_MODE] != KEY_MODE_ORDERED)
        check_order(m, b->clock.time_ms);
    if ((!list_is_empty(&lq->polls.waiting) || !list_is_empty(&lq->pager.polls)) &&
        !memory_is_short(b) && throttle_allows(lq) && m == waiting_ready(q, b->clock.time_ms))
        sim_violation(world, "consumer-first: %s drops a message while a consumer waits", q->name);
    if (strcmp(q->name, DEEP_QUEUE) == 0)
        deep_message_of(m)->may_be_gone = true;
    __real_expiry_drop(b, lq, m);
}

/* Exempts a message that is being deleted from no-loss, if its message-ttl-ms may have ended. */
static void
excuse_if_expired(const struct broker *b, const struct queue *q, const struct message *m)
{
    if (strcmp(q->name, DEEP_QUEUE) != 0 || world->deep->ttl_ms == 0)
        return;
    uint64_t since_ms = min_u64(message_fields_ready_ms(&m->fields), m->ready_ms);
    /* The wait of a promoted message has begun before the end of its delay. */
    if (deep_message_of(m)->first_ready_ms != 0)
        since_ms = min_u64(since_ms, deep_message_of(m)->first_ready_ms);
    if (m->state == MESSAGE_WAITING && b->clock.time_ms >= since_ms + world->deep->ttl_ms)
        deep_message_of(m)->may_be_gone = true;
}

WRAPPED(withdraw_message);

uint64_t
__wrap_withdraw_message(struct broker *b,
                        struct leader_queue *lq,
                        struct message *m,
                        enum removal_reason removal)
{
    excuse_if_expired(b, lq->queue, m);
    return __real_withdraw_message(b, lq, m, removal);
}

/* Checks the deletion of a whole segment at a length limit. */
static void
check_dropped_segment(const struct queue *q, uint64_t id, uint64_t now_ms)
{
    const struct backlog_segment *g = backlog_find(q, id);
    const struct message last = {.fields.priority = g->stream.priority,
                                 .ready_ms = g->last_ready_ms,
                                 .order = g->last_order};
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    uint64_t kept = 0;
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        bool is_ready = m->state == MESSAGE_WAITING && m->ready_ms <= now_ms;
        bool is_dropped = walk.model != NULL && walk.segment == g;
        if (is_dropped ? !is_ready : is_ready && !keys_keep_order(q) && order_precedes(q, m, &last))
            sim_violation(world, "max-length: %s drops a segment that is not its head", q->name);
        if (is_dropped)
            deep_message_of(m)->may_be_gone = true;
        kept += is_ready && !is_dropped;
    }
    if (kept < q->settings[SETTING_MAX_LENGTH])
        sim_violation(world, "max-length: %s drops a segment within its limit", q->name);
}

WRAPPED(pager_drop_segments);

uint64_t
__wrap_pager_drop_segments(struct broker *b,
                           struct leader_queue *lq,
                           const uint64_t *ids,
                           uint32_t count,
                           enum removal_reason reason)
{
    for (uint32_t i = 0; i < count && strcmp(lq->queue->name, DEEP_QUEUE) == 0; i++) {
        if (reason == REMOVED_OVERFLOWED)
            check_dropped_segment(lq->queue, ids[i], b->clock.time_ms);
        struct message_walk walk = walk_begin(lq->queue, WALK_LIVE);
        for (const struct message *m; (m = walk_next(&walk)) != NULL;)
            if (walk.model != NULL && walk.segment->id == ids[i])
                excuse_if_expired(b, lq->queue, m);
    }
    return __real_pager_drop_segments(b, lq, ids, count, reason);
}

WRAPPED(trim_spares);

bool
__wrap_trim_spares(const struct message *m, uint64_t now_ms)
{
    return (mutant_breaks(BROKEN_QUEUE_TTL) &&
            m->queue->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT) ||
           __real_trim_spares(m, now_ms);
}
