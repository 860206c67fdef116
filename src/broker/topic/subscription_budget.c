/* Computes a subscription's share of the budget from the memory that is still free, so that it
 * needs no state and does not depend on the number of subscriptions (decision 102). In this file,
 * "subscription" stands for the dedicated queue of a subscription.
 *
 * A subscription may grow while it is smaller than the free part of the budget. One stalled
 * subscription thus takes half of the budget, and n of them that grow together leave
 * 1/(n + 1) of it free. Each subscription counts a shared body in full, but the budget counts
 * it once.
 *
 * Stalled subscriptions can still use up the budget one after another, and they never give
 * memory back. A reserve beyond the budget keeps the subscriptions that have consumers working:
 *
 * - Such a subscription may grow to a small part of the free reserve, so that it does not fall
 *   behind its topic during a burst.
 * - If all waiting messages are delayed or blocked by their keys, it may grow while it is smaller
 *   than the free reserve, so that it finds later messages to deliver.
 * - Delayed and blocked messages can use up the reserve too. Such a subscription may therefore
 *   accept more if it has nothing to deliver, its waiting messages are smaller than a fixed part
 *   of the budget, and both its tenant and the node have memory to spare.
 *
 * These rules decide only when a subscription falls behind. The memory admission (broker/memory.h)
 * bounds their sum. */
#include "broker/topic/subscription_budget.h"

#include "base/minmax.h"
#include "broker/internal.h"
#include "queue/topic/subscription.h"

/* A low resident-bytes setting does not lower the budget below this size. A
 * subscription's counters, message lists and priorities ignore the messages that are
 * still in the archive, so a tiny budget would make them useless. */
#define BUDGET_MIN_BYTES   (32u << 20)
#define RESERVE_BUDGETS    4 /* The size of the reserve as a multiple of the budget. */
/* A subscription with consumers may grow to 1/BURST_DIVISOR of the free reserve. */
#define BURST_DIVISOR      32
/* A subscription without a reserve looks past 1/LOOK_AHEAD_DIVISOR of the budget. */
#define LOOK_AHEAD_DIVISOR 16
/* A consumer that uses short polls counts as present for this long after each request. */
#define POLLED_MS          60000

uint64_t
subscription_budget_total(uint64_t resident_bytes, uint64_t messages_max)
{
    if (resident_bytes == 0)
        return 0;
    return min_u64(max_u64(resident_bytes / 2, BUDGET_MIN_BYTES), messages_max / 4);
}

bool
subscription_has_consumers(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    const struct leader_queue *lq = leader_queue_read(q);
    return q->session_order.count > 0 || q->counts.in_flight > 0 || lq->poll_count > 0 ||
           b->clock.time_ms < lq->polled_ms + POLLED_MS;
}

/* Returns true if a consumer wants a message but none of the subscription's messages
 * can be delivered. A subscription without sessions has consumers that poll. */
static bool
is_starved(const struct broker *b, const struct queue *q)
{
    bool has_demand = leader_queue_has_demand(leader_queue_of(q)) || q->session_order.count == 0;
    return has_demand && waiting_ready(q, b->clock.time_ms) == NULL;
}

/* Returns a lower bound on the memory of the waiting messages. No counter has the exact amount,
 * because waiting_bytes omits attributes and memory_bytes includes the messages in flight. */
static uint64_t
waiting_memory_bytes(const struct queue *q)
{
    const struct queue_counts *counts = &q->counts;
    uint64_t in_flight_bytes =
        counts->in_flight * message_max_cost_bytes(LIMIT_MESSAGE_BYTES, true);
    return max_u64(counts->waiting_bytes + q->waiting.count * MESSAGE_COST_BYTES,
                   excess_u64(counts->memory_bytes, in_flight_bytes));
}

/* Returns how much further q may look ahead without the reserve. The tenant's share alone is no
 * bound, because a live copy is charged to its publisher, and because each queue without an owner
 * is a small tenant that may take the memory that publishes need. */
static uint64_t
look_ahead_left(const struct broker *b, const struct queue *q)
{
    uint64_t spare_bytes =
        min_u64(memory_available(b, MEMORY_SPARE, q->tenant->account, q),
                excess_u64(b->memory.budget_bytes / 4 * 3, memory_used_bytes(b)));
    return min_u64(spare_bytes, excess_u64(b->subscription_budget_bytes / LOOK_AHEAD_DIVISOR,
                                           waiting_memory_bytes(q)));
}

uint64_t
subscription_budget_left(const struct broker *b, const struct subscription *sub, unsigned quarters)
{
    const struct queue *q = sub->queue;
    uint64_t budget = b->subscription_budget_bytes;
    if (budget == 0 || sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] == 0)
        return UINT64_MAX;
    uint64_t used = b->state->dedicated_bytes;
    uint64_t own = q->counts.memory_bytes;
    uint64_t share = excess_u64(budget, used);
    /* This is the usual case for each publish, so it must be fast. */
    if (own < share / 8)
        return share / 4 * quarters - own;
    if (!subscription_has_consumers(b, sub))
        return excess_u64(share / 4 * quarters, own);

    uint64_t reserve = excess_u64(min_u64(RESERVE_BUDGETS * budget, b->memory.budget_bytes / 4),
                                  excess_u64(used, budget));
    share = max_u64(share, reserve / BURST_DIVISOR);
    uint64_t left = excess_u64(share / 4 * quarters, own);
    if (q->waiting.count == 0)
        return max_u64(left, budget / BURST_DIVISOR);
    if (left > 0 || !is_starved(b, q))
        return left;
    left = max_u64(excess_u64(reserve / 4 * quarters, own), look_ahead_left(b, q));
    return min_u64(left, budget / BURST_DIVISOR);
}

bool
subscription_budget_is_held_by_others(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    return b->is_leading && queue_has_archive_backlog(q) &&
           b->state->dedicated_bytes > 2 * q->counts.memory_bytes &&
           subscription_has_consumers(b, sub) && subscription_budget_left(b, sub, 3) == 0 &&
           is_starved(b, q);
}
