/* Derives the pager's thresholds from the budget, and notes which queues have consumers.
 *
 * The pager reads the queue's counters when it needs them, so a delivery does no work for it. */
#include "broker/backlog/pager.h"

#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "queue/message/capacity.h"
#include "queue/message/earlier_ttl.h"
#include "queue/message/keys.h"
#include "queue/message/waiting.h"

#include <assert.h>

#define DEFAULT_BUDGET_BYTES (64u << 20)
#define LOOK_AHEAD_BYTES     (256u << 20)
#define COMPACT_AFTER_MS     600000
/* A queue counts as having consumers for this long after the pager last saw a connected
 * consumer, a waiting receive request or a delivery. */
#define ACTIVE_MS            10000

void
pager_init(struct broker *b, const struct broker_options *options)
{
    struct pager *p = &b->pager;
    uint64_t budget = min_u64(options->resident_bytes, b->memory.budget_bytes / 2);
    /* Page-in continues if page-out is off, and then uses the default thresholds. */
    uint64_t scale = budget == 0 ? DEFAULT_BUDGET_BYTES : budget;
    uint32_t segment_bytes =
        options->segment_bytes == 0 ? BACKLOG_SEGMENT_BYTES : options->segment_bytes;
    assert(segment_bytes <= BACKLOG_SEGMENT_BYTES);
    p->limits = (struct pager_limits){
        .budget_bytes = budget,
        .segment_bytes = segment_bytes,
        .min_bytes = (uint32_t)clamp_u64(scale / 8, 1, 16u << 10),
        .min_messages = (uint32_t)clamp_u64(scale >> 16, 1, 16),
        .key_bytes = (uint32_t)clamp_u64(scale / 2, 1, 64u << 10),
        .append_bytes = (uint32_t)clamp_u64(scale / 4, 1, 1u << 20),
        .look_ahead_bytes = min_u64(LOOK_AHEAD_BYTES, b->memory.budget_bytes / 4),
        .compact_after_ms = (uint32_t)max_u64(
            (uint64_t)COMPACT_AFTER_MS * segment_bytes / BACKLOG_SEGMENT_BYTES, 2000),
    };
    pager_forget_queues(b);
}

void
pager_forget_queues(struct broker *b)
{
    struct pager *p = &b->pager;
    p->pageable_bytes = 0;
    list_init(&p->queues);
    list_init(&p->idle);
    list_init(&p->deep);
    for (unsigned i = 0; i < PAGER_RANKS; i++)
        list_init(&p->ranks[i]);
}

void
pager_queue_init(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct pager_queue *pq = &lq->pager;
    list_init(&pq->polls);
    list_push_back(&b->pager.queues, &pq->in_queues);
    b->pager.queue_count++;
    pq->delivered = q->totals.delivered;
    /* A bin can adopt a segment whose last append is not yet committed. */
    uint64_t append_batch = q->bin != NULL ? batch_required_for_read(b) : 0;
    SEGMENT_FOREACH (g, q)
        g->leader = (struct backlog_leader_fields){.append_batch = append_batch,
                                                   .used_ms = b->clock.time_ms};
    if (q->segments.count > 0)
        compaction_schedule(b, lq);
}

void
pager_queue_fini(struct broker *b, struct leader_queue *lq)
{
    struct pager_queue *pq = &lq->pager;
    assert(list_is_empty(&pq->polls));
    page_in_stop(b, lq);
    compaction_stop(b, lq);
    if (b->pager.selection.lq == lq)
        selection_fini(&b->pager.selection);
    list_remove(&pq->in_queues);
    b->pager.queue_count--;
    b->pager.pageable_bytes -= pq->pageable_bytes;
    if (list_is_linked(&pq->in_rank))
        list_remove(&pq->in_rank);
    if (list_is_linked(&pq->in_deep))
        list_remove(&pq->in_deep);
}

uint64_t
pager_min_bytes(const struct broker *b, const struct queue *q)
{
    uint64_t bytes = b->pager.limits.min_bytes;
    return memory_is_short(b) ? min_u64(bytes, q->segments.count * SEGMENT_COST_BYTES) : bytes;
}

/* --- Consumers --- */

uint64_t
pager_average_bytes(const struct queue *q)
{
    return q->counts.messages == 0 ? MESSAGE_COST_BYTES
                                   : q->counts.memory_bytes / q->counts.messages;
}

struct window
pager_window_of(const struct broker *b, const struct queue *q, uint64_t bytes)
{
    const struct pager_limits *limits = &b->pager.limits;
    uint64_t max_bytes = min_u64(PAGER_WINDOW_MAX_BYTES, b->memory.budget_bytes / 32);
    uint64_t min_bytes = max_u64(
        limits->min_bytes, min_u64(limits->min_messages * pager_average_bytes(q), max_bytes / 4));
    uint64_t low_bytes = max_u64(min_u64(bytes, max_bytes), min_bytes);
    return (struct window){low_bytes, low_bytes + max_u64(low_bytes / 8, (min_bytes + 1) / 2)};
}

void
pager_note_consumers(const struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct pager_queue *pq = &lq->pager;
    if (q->session_order.count > q->counts.saved_sessions || lq->polls.count > 0 ||
        pq->is_trimming || q->totals.delivered != pq->delivered)
        pq->active_until_ms = b->clock.time_ms + ACTIVE_MS;
    pq->delivered = q->totals.delivered;
}

bool
pager_has_consumers(const struct broker *b, const struct leader_queue *lq)
{
    return b->clock.time_ms < lq->pager.active_until_ms;
}

bool
pager_is_starved(const struct broker *b, const struct leader_queue *lq)
{
    return !list_is_empty(&lq->pager.polls) || selective_is_starved(lq) ||
           (leader_queue_has_demand(lq) && waiting_ready(lq->queue, b->clock.time_ms) == NULL);
}

bool
pager_is_below(const struct broker *b,
               const struct queue *q,
               enum look_ahead_level level,
               uint64_t added_bytes)
{
    const struct backlog_segment *g = backlog_after(q, 0);
    uint64_t account = g == NULL ? q->tenant->account : charges_largest(g->charges);
    uint64_t used_bytes = memory_queue_used_bytes(q);
    uint64_t max_bytes = min_u64(b->memory.budget_bytes / 4,
                                 used_bytes + memory_available(b, MEMORY_SPARE, account, q));
    return (queue_resident_bytes(q) + added_bytes) * LOOK_AHEAD_LIMIT <
               b->pager.limits.look_ahead_bytes * level &&
           (used_bytes + added_bytes) * LOOK_AHEAD_LIMIT < max_bytes * level;
}

bool
pager_may_look_ahead(const struct broker *b, const struct queue *q)
{
    return pager_is_below(b, q, LOOK_AHEAD_LIMIT, 0);
}

uint64_t
pager_ready_until_ms(const struct broker *b, const struct queue *q)
{
    bool ignores_delay = keys_keep_order(q) && !queue_has_ttl(q);
    return b->clock.time_ms + (ignores_delay ? 1000 * q->settings[SETTING_DELAY_SECS] : 0);
}

/* --- The operator's view --- */

struct queue_paging
broker_queue_paging(const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    struct queue_paging paging = {.is_at_look_ahead_limit = false};
    if (lq == NULL)
        return paging;
    /* active_until_ms serves as a clock here, because it is renewed twice a second. */
    paging.is_at_look_ahead_limit =
        lq->pager.page_in != NULL &&
        lq->pager.active_until_ms < lq->pager.look_ahead_until_ms + ACTIVE_MS;
    for (struct tree_node *n = tree_first(&q->segments); n != NULL && lq->pager.has_had_unreadable;
         n = tree_next(n)) {
        const struct backlog_segment *g = CONTAINER_OF(n, struct backlog_segment, in_segments);
        if (!g->leader.is_unreadable)
            continue;
        if (paging.unreadable_segments++ == 0)
            paging.first_unreadable = g->id;
        paging.unreadable_messages += g->left.messages;
    }
    return paging;
}

void
pager_after_repair(struct broker *b)
{
    LIST_FOREACH (node, &b->pager.queues) {
        struct leader_queue *lq = CONTAINER_OF(node, struct leader_queue, pager.in_queues);
        for (struct tree_node *n = tree_first(&lq->queue->segments);
             n != NULL && lq->pager.has_had_unreadable; n = tree_next(n))
            CONTAINER_OF(n, struct backlog_segment, in_segments)->leader.is_unreadable = false;
        lq->pager.has_had_unreadable = false;
    }
}

uint64_t
broker_resident_budget(const struct broker *b)
{
    return b->pager.limits.budget_bytes;
}

uint64_t
broker_page_in_wait_ms(const struct broker *b)
{
    return b->pager.wait_ms;
}

void
broker_sync_appends(struct broker *b)
{
    batch_begin(b, true);
    batch_add(b, NULL, &(struct record){.type = RECORD_NOOP});
    (void)batch_barrier(b);
}

uint64_t
pager_front_end_ms(const struct queue *q, const struct backlog_segment *g)
{
    const struct backlog_head *head = &g->leader.head;
    bool is_known = head->waiting_ms != 0 && backlog_has_message(g, head->number);
    uint64_t at_ms = is_known ? queue_ttl_end_ms(q, head->entered_ms, head->waiting_ms)
                              : earlier_ttl_front_end_ms(q, g);
    bool forwards = queue_forwards(q);
    if (forwards) /* See head_end_ms() in broker/delivery/trim.c. */
        at_ms = min_u64(at_ms, queue_retention_end_ms(
                                   q, false, is_known ? head->waiting_ms : g->min_retained_ms));
    /* The periodic search deletes other expired messages more cheaply. */
    if ((forwards && is_known) || (g->left.with_ttl > 0 && (g->has_wait_ttl || forwards)))
        at_ms = min_u64(at_ms,
                        queue_own_ttl_end_ms(q, is_known ? head->ttl_end_ms : g->min_ttl_end_ms));
    return at_ms;
}

bool
pager_queue_is_idle(const struct broker *b, const struct leader_queue *lq)
{
    return lq->pager.page_in == NULL && lq->pager.compaction == NULL &&
           b->pager.selection.lq != lq && !lq->pager.has_had_unreadable;
}
