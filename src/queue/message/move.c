/* Changes a message's state or queue in four steps:
 *
 * 1. If a snapshot in progress has not yet written the message, it writes the old
 *    version.
 * 2. The undo log saves the message's old state, queue and other mutable fields.
 * 3. The ledgers (queue/message/ledger.h), the outcomes and the indexes are updated.
 * 4. A removed message is freed, unless a rollback may still restore it.
 *
 * Durability-0 messages skip steps 1 and 2, because they are not replicated. */
#include "queue/message/move.h"

#include "queue/jobs/job_index.h"
#include "queue/message/outcomes.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_extremes.h"
#include "queue/undo_records.h"

uint64_t
message_consumer(const struct message *m)
{
    return m->state == MESSAGE_UNACKED ? m->consumer->number : 0;
}

static inline struct ledger *
ledger_of(struct queue *q, const struct message *m)
{
    return m->fields.durability > 0 ? &q->ledger : &q->volatile_ledger;
}

/* Counts a message that enters a queue, leaves one, or both. `undo` may be NULL. */
static inline void
count(struct state *s,
      const struct message *m,
      const struct message_position *to,
      struct undo_record *undo)
{
    if (s->snapshot != NULL && m->fields.durability > 0) {
        snapshot_touch_queue(s->snapshot, m->queue);
        snapshot_touch_queue(s->snapshot, to->queue);
    }
    uint8_t removal = to->state == MESSAGE_NONE || to->queue->bin != NULL
                          ? outcome_ledger_reason(to->removal)
                          : REMOVED_MOVED;
    if (m->state != MESSAGE_NONE)
        ledger_of(m->queue, m)->removed[removal]++;
    if (to->state != MESSAGE_NONE)
        ledger_of(to->queue, m)->entered++;
    if (undo != NULL) {
        undo->message.is_counted = true;
        undo->message.removal = removal;
    }
}

static inline void
note_extremes(struct state *s, const struct message *m, const struct message_position *to)
{
    bool is_moving = to->state != MESSAGE_NONE && to->queue != m->queue;
    if (is_moving || to->state == MESSAGE_NONE || to->state == MESSAGE_DEAD ||
        m->state == MESSAGE_DEAD)
        stats_extremes_note(s, m->queue);
    if (is_moving && m->state != MESSAGE_DEAD)
        stats_extremes_note_move(s, m->queue, to->queue);
}

/* `undo` may be NULL. */
static inline void
add_outcome(struct state *s,
            const struct message *m,
            const struct message_position *to,
            struct undo_record *undo)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, m->queue);
    if (undo != NULL)
        undo->message.has_outcome = true;
    outcomes_add(s, m, to->removal, to->outcome_dead_reason);
}

void
message_uncount(const struct undo_record *undo)
{
    if (undo->message.old.state != MESSAGE_NONE)
        undo->message.old.queue->ledger.removed[undo->message.removal]--;
    if (!undo->message.is_gone)
        undo->message.message->queue->ledger.entered--;
}

void
message_move(struct state *s,
             struct message *m,
             const struct message_position *to,
             const struct msg_history_event *event)
{
    struct message_position with_job;
    if (m->fields.job_size > 0) {
        with_job = *to;
        with_job.delivery.has_lost_job_id = job_index_move(s, m, to);
        to = &with_job;
    }
    if (m->state != MESSAGE_NONE && !to->is_uncounted)
        note_extremes(s, m, to);
    if (s->snapshot != NULL)
        snapshot_touch(s->snapshot, m);
    if (event != NULL)
        msg_history_add(s, m, event);
    struct undo_record *undo = m->fields.durability > 0 ? undo_log_add(s, UNDO_MESSAGE) : NULL;
    if (undo != NULL) {
        undo->message.message = m;
        undo->message.old = message_position(m);
        undo->message.is_gone = to->state == MESSAGE_NONE;
    }
    if ((m->state == MESSAGE_NONE || to->state == MESSAGE_NONE || to->queue != m->queue) &&
        !to->is_uncounted)
        count(s, m, to, undo);
    if (to->has_outcome)
        add_outcome(s, m, to, undo);
    index_move_message(m, to);
    if (to->state == MESSAGE_NONE && undo == NULL)
        message_free(s, m);
}
