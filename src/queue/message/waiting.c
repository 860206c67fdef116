/* Maintains the tree of waiting messages, which is sorted by:
 *
 * 1. Priority.
 * 2. Ready time.
 * 3. Order, which reflects when the message was published or requeued.
 *
 * Within each priority, ready messages therefore precede delayed messages. Finding a
 * ready message takes one lookup per priority in use, and at most MESSAGE_PRIORITIES
 * lookups. */
#include "queue/message/waiting.h"

#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "queue/index.h"
#include "queue/message/keys.h"
#include "queue/work_steps.h"

static struct message *
message_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct message, in_waiting);
}

static int
compare_nodes(const struct tree_node *x, const struct tree_node *y)
{
    const struct message *a = CONTAINER_OF(x, struct message, in_waiting);
    const struct message *b = CONTAINER_OF(y, struct message, in_waiting);
    int c = compare_u64(a->fields.priority, b->fields.priority);
    if (c == 0)
        c = compare_u64(a->ready_ms, b->ready_ms);
    return c != 0 ? c : compare_u64(a->order, b->order);
}

/* Compares a search key with a tree node. The search key is a struct message that need
 * not be in the tree. */
static int
compare_with_key(const void *key, const struct tree_node *node)
{
    return compare_nodes(&((const struct message *)key)->in_waiting, node);
}

/* Returns the first waiting message that sorts after the message `key`. */
static struct message *
first_past(const struct queue *q, const struct message *key)
{
    return message_of(tree_lower(&q->waiting, key, true, compare_with_key));
}

/* Returns the first message of this priority with a ready time after after_ms, or else
 * the first message of the next priority in use. */
static struct message *
first_after(const struct queue *q, uint8_t priority, uint64_t after_ms)
{
    struct message key = {.fields.priority = priority, .ready_ms = after_ms, .order = UINT64_MAX};
    return first_past(q, &key);
}

void
waiting_init(struct tree *waiting)
{
    tree_init(waiting, compare_nodes);
}

void
waiting_add(struct queue *q, struct message *m)
{
    m->in_waiting = (struct tree_node){0};
    if (q->waiting_changes != NULL)
        waiting_report(q->waiting_changes, m);
    tree_insert(&q->waiting, &m->in_waiting);
}

void
waiting_remove(struct queue *q, struct message *m)
{
    tree_remove(&q->waiting, &m->in_waiting);
}

void
waiting_set_awaits_withdrawn(struct message *m, bool awaits)
{
    const struct message_position same = message_position(m);
    if (m->key != NULL)
        keys_leave(m->queue, m, &same);
    m->awaits_withdrawn = awaits;
    if (m->key != NULL)
        keys_enter(m->queue, m);
    if (m->queue->waiting_changes != NULL)
        waiting_report(m->queue->waiting_changes, m);
}

/* A snapshot stores most messages in delivery order. While a snapshot is loaded, a
 * comparison with the tree's last node is therefore usually enough. */
bool
waiting_is_taken(const struct queue *q, const struct message *m)
{
    const struct tree_node *last = tree_last(&q->waiting);
    return last != NULL && compare_with_key(m, last) <= 0 &&
           tree_find(&q->waiting, m, compare_with_key) != NULL;
}

struct message *
waiting_due(const struct queue *q, const struct message *after, uint64_t now_ms)
{
    struct message *m = after == NULL ? waiting_first(q) : waiting_next(after);
    while (m != NULL && m->ready_ms > now_ms)
        m = first_after(q, m->fields.priority, UINT64_MAX);
    return m;
}

bool
waiting_requeues_at_back(const struct queue *q)
{
    return waiting_has_quorum_order(q) && queue_delivery_limit(q) == 0;
}

struct message *
waiting_ready(const struct queue *q, uint64_t now_ms)
{
    if (q->waiting.count == 0)
        return NULL;
    if (keys_are_active(q))
        return keys_ready(q, now_ms);
    struct message *m = waiting_due(q, NULL, now_ms);
    for (; m != NULL && m->awaits_withdrawn; m = waiting_due(q, m, now_ms))
        *q->work_steps += 1;
    if (m == NULL || (q->counts.paged > 0 &&
                      backlog_precedes(backlog_first_due(q, slice_of(NULL, 0), now_ms), m)))
        return NULL;
    return m;
}

struct message *
waiting_ready_in_batch(const struct queue *q, const struct message *m, uint64_t now_ms)
{
    struct message *beside =
        m != NULL && keys_are_active(q) ? keys_ready_in_batch(q, m, now_ms) : NULL;
    return beside != NULL ? beside : waiting_ready(q, now_ms);
}

bool
waiting_may_be_unacked(const struct message *m)
{
    return !m->awaits_withdrawn && (!keys_are_active(m->queue) || keys_have_capacity(m));
}

uint64_t
waiting_next_ms(const struct queue *q, uint64_t after_ms)
{
    uint64_t next_ms = UINT64_MAX;
    const struct message *m = waiting_first(q);
    while (m != NULL) {
        uint8_t priority = m->fields.priority;
        if (m->ready_ms <= after_ms)
            m = first_after(q, priority, after_ms);
        if (m == NULL || m->fields.priority != priority)
            continue;
        next_ms = m->ready_ms < next_ms ? m->ready_ms : next_ms;
        m = first_after(q, priority, UINT64_MAX);
    }
    return next_ms;
}

struct message *
waiting_first(const struct queue *q)
{
    return message_of(tree_first(&q->waiting));
}

struct message *
waiting_next(const struct message *m)
{
    return message_of(tree_next(&m->in_waiting));
}

struct message *
waiting_first_of(const struct queue *q, uint8_t priority)
{
    return first_after(q, (uint8_t)(priority - 1), UINT64_MAX);
}

struct message *
waiting_last_until(const struct queue *q, uint8_t priority, uint64_t until_ms)
{
    const struct message *next = first_after(q, priority, until_ms);
    return message_of(next == NULL ? tree_last(&q->waiting) : tree_prev(&next->in_waiting));
}

struct waiting_walk
waiting_walk(uint64_t after_ms, uint64_t until_ms)
{
    return (struct waiting_walk){.after_ms = after_ms, .until_ms = until_ms};
}

/* Returns the first message from m on whose ready time is in the iterator's range, or
 * NULL. */
static struct message *
within(const struct queue *q, const struct waiting_walk *walk, struct message *m)
{
    while (m != NULL && (m->ready_ms <= walk->after_ms || m->ready_ms > walk->until_ms)) {
        bool is_early = m->ready_ms <= walk->after_ms;
        m = first_after(q, m->fields.priority, is_early ? walk->after_ms : UINT64_MAX);
    }
    return m;
}

struct message *
waiting_walk_resume(const struct queue *q, const struct waiting_walk *walk)
{
    struct message key = {
        .fields = walk->last.fields, .ready_ms = walk->last.ready_ms, .order = walk->last.order};
    return within(q, walk, first_past(q, &key));
}

struct message *
waiting_walk_next(struct waiting_walk *walk, const struct message *m)
{
    walk->last = (struct waiting_position){m->fields, m->ready_ms, m->order};
    return within(m->queue, walk, waiting_next(m));
}

void
waiting_range_extend(struct waiting_range *range, struct waiting_range more)
{
    if (waiting_range_is_empty(more))
        return;
    if (waiting_range_is_empty(*range))
        *range = more;
    if (waiting_place_precedes(more.from, range->from))
        range->from = more.from;
    if (waiting_place_precedes(range->to, more.to))
        range->to = more.to;
}

void
waiting_report(struct waiting_changes *changes, const struct message *m)
{
    uint8_t priority = m->fields.priority;
    struct waiting_range range = {waiting_place_of(m), {m->ready_ms, m->order + 1}};
    changes->has_any = true;
    if (!waiting_place_precedes(range.from, changes->ends[priority]))
        return;
    changes->priorities |= 1u << priority;
    waiting_range_extend(&changes->ranges[priority], range);
}

void
waiting_report_all(struct waiting_changes *changes)
{
    changes->has_any = true;
    for (unsigned priority = 0; priority <= MESSAGE_PRIORITIES; priority++) {
        changes->ranges[priority] = (struct waiting_range){.to = changes->ends[priority]};
        if (!waiting_range_is_empty(changes->ranges[priority]))
            changes->priorities |= 1u << priority;
    }
}

struct message *
waiting_from(const struct queue *q, uint8_t priority, struct waiting_place place)
{
    const struct message key = {
        .fields.priority = priority, .ready_ms = place.ready_ms, .order = place.order};
    const struct tree_node *last = tree_last(&q->waiting);
    /* Avoid the tree lookup in the common case that `place` is after the last waiting message. */
    if (last == NULL || compare_with_key(&key, last) > 0)
        return NULL;
    struct message *m = message_of(tree_lower(&q->waiting, &key, false, compare_with_key));
    return m->fields.priority == priority ? m : NULL;
}

bool
waiting_key_allows(const struct message *m, uint64_t now_ms)
{
    return !m->awaits_withdrawn &&
           (m->fields.key_size == 0 || !keys_are_used(m->queue) || keys_is_next(m, now_ms));
}
