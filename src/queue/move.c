/* Move: a message changes its place, in this order:
 *
 *   1. a running image that has not seen the message yet takes its old form;
 *   2. the journal notes the old spot (durable messages only);
 *   3. the message moves;
 *   4. one that is gone is freed, unless the journal may still bring it back.
 *
 * Messages of durability 0 skip 1 and 2: no other node knows them. */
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
