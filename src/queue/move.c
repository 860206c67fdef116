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
message_holder(const struct message *m)
{
    return m->place == PLACE_HELD ? m->holder->number : 0;
}

void
message_move(struct state *s,
             struct message *m,
             const struct message_spot *to,
             const struct trail_event *event)
{
    if (s->image != NULL)
        image_touch(s->image, m);
    if (event != NULL)
        trail_add(s, m, event);
    struct note *note = m->fields.durability > 0 ? journal_note(s, NOTE_MESSAGE) : NULL;
    if (note != NULL) {
        note->message.message = m;
        note->message.old = message_spot(m);
        note->message.is_gone = to->place == PLACE_NONE;
    }
    place_message(m, to);
    if (to->place == PLACE_NONE && note == NULL)
        message_free(s, m);
}
