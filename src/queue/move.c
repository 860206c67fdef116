/* Changes a message's state or queue in four steps:
 *
 * 1. If a snapshot in progress has not yet written the message, it writes the old
 *    version.
 * 2. The undo log saves the message's old state, queue and other mutable fields.
 * 3. The indexes are updated.
 * 4. A removed message is freed, unless a rollback may still restore it.
 *
 * Durability-0 messages skip steps 1 and 2, because they are not replicated. */
#include "queue/move.h"

#include "queue/snapshot_write.h"
#include "queue/undo_records.h"

uint64_t
message_consumer(const struct message *m)
{
    return m->state == MESSAGE_UNACKED ? m->consumer->number : 0;
}

void
message_move(struct state *s,
             struct message *m,
             const struct message_position *to,
             const struct msg_history_event *event)
{
    if (s->snapshot != NULL)
        snapshot_touch(s->snapshot, m);
    if (event != NULL)
        msg_history_add(s, m, event);
    struct undo_record *undo =
        m->fields.durability > 0 ? undo_log_add(s, UNDO_MESSAGE) : NULL;
    if (undo != NULL) {
        undo->message.message = m;
        undo->message.old = message_position(m);
        undo->message.is_gone = to->state == MESSAGE_NONE;
    }
    index_move_message(m, to);
    if (to->state == MESSAGE_NONE && undo == NULL)
        message_free(s, m);
}
