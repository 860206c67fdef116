/* Changes, checks and encodes ledgers. The counters are unsigned, so the equation also holds if
 * they wrap around. */
#include "queue/message/ledger.h"

#include "queue/events.h"
#include "queue/message/drops.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <string.h>

const char *
removal_reason_name(enum removal_reason reason)
{
    static const char *const names[REMOVAL_REASONS] = {
        [REMOVED_DELETED] = "deleted",
        [REMOVED_EXPIRED] = "expired",
        [REMOVED_EXPIRED_UNDELIVERED] = "expired_undelivered",
        [REMOVED_DISCARDED] = "discarded",
        [REMOVED_EXHAUSTED] = "exhausted",
        [REMOVED_OVERFLOWED] = "overflowed",
        [REMOVED_UNROUTABLE] = "unroutable",
        [REMOVED_MERGED] = "merged",
        [REMOVED_LOST] = "lost",
        [REMOVED_ACKED] = "acked",
        [REMOVED_MOVED] = "moved",
    };
    return names[reason];
}

uint64_t
ledger_sum(const uint64_t removed[REMOVAL_REASONS])
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < REMOVAL_REASONS; i++)
        sum += removed[i];
    return sum;
}

bool
ledger_is_balanced(const struct queue *q)
{
    return q->ledger.entered == ledger_sum(q->ledger.removed) + q->counts.durable &&
           q->volatile_ledger.entered ==
               ledger_sum(q->volatile_ledger.removed) + q->counts.messages - q->counts.durable;
}

struct record_ledger
ledger_take_volatile(struct queue *q)
{
    struct record_ledger fields = {.drops = q->volatile_drops};
    q->volatile_drops = (struct drops){0};
    memcpy(fields.removed, q->volatile_ledger.removed, sizeof fields.removed);
    memset(q->volatile_ledger.removed, 0, sizeof fields.removed);
    q->volatile_ledger.entered -= ledger_sum(fields.removed);
    return fields;
}

void
ledger_add(struct state *s, struct queue *q, const struct ledger *change)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    UNDO_SAVE(s, q->ledger);
    q->ledger.entered += change->entered;
    for (unsigned i = 0; i < REMOVAL_REASONS; i++)
        q->ledger.removed[i] += change->removed[i];
}

void
ledger_apply(struct state *s, struct queue *q, const struct record_ledger *fields)
{
    struct ledger change = {.entered = ledger_sum(fields->removed)};
    memcpy(change.removed, fields->removed, sizeof change.removed);
    ledger_add(s, q, &change);
    drops_add(s, q, fields->drops);
    UNDO_SAVE(s, q->failed_deliveries);
    q->failed_deliveries += fields->failed;
    if (fields->lost_consumers > q->extremes.lost_consumers) {
        UNDO_SAVE(s, q->extremes.lost_consumers);
        q->extremes.lost_consumers = fields->lost_consumers;
    }
    if (!fields->is_imported)
        return;
    events_settle_expired(s, q, 0);
    /* The next statistics row must not count the queue's life on another cluster. */
    UNDO_SAVE(s, q->stats_totals);
    q->stats_totals[STATS_PUBLISHED] += change.entered;
    q->stats_totals[STATS_FINISHED] += change.removed[REMOVED_ACKED];
}

void
ledger_removed_put(struct bytes *out, const uint64_t removed[REMOVAL_REASONS])
{
    for (unsigned i = 0; i < REMOVAL_REASONS; i++)
        bytes_put_varint(out, removed[i]);
}

void
ledger_removed_get(struct reader *r, uint64_t ret_removed[REMOVAL_REASONS])
{
    for (unsigned i = 0; i < REMOVAL_REASONS; i++)
        ret_removed[i] = read_varint(r);
}
