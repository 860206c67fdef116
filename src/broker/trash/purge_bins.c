/* Adds the BIN_NOTE records of purges. */
#include "broker/trash/purge_bins.h"

#include "broker/core/internal.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"

/* The open batch can have an earlier timestamp than the clock, so no bin is missed. */
static const struct queue *
find_open(const struct broker *b, const struct queue *q, bool is_dead)
{
    return q != NULL && trash_keeps_notes(b->state)
               ? trash_purge_bin(q, is_dead, b->state->timestamp_ms)
               : NULL;
}

static void
close_bin(struct broker *b, const struct queue *bin)
{
    if (bin != NULL)
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_NOTE,
                                     .queue = bin->number,
                                     .bin_note.kind = BIN_NOTE_CLOSE});
}

void
purge_bins_close(struct broker *b, const struct queue *q)
{
    close_bin(b, find_open(b, q, false));
    close_bin(b, find_open(b, q, true));
    close_bin(b, find_open(b, queue_dead_target(b->state, q), false));
}

void
purge_bins_close_after_lag(struct broker *b, const struct queue *q)
{
    const struct queue *bin = find_open(b, q, false);
    if (bin != NULL && bin_notes(bin)->lag_count > 0)
        close_bin(b, bin);
}

void
purge_bins_keep_lag(struct broker *b, const struct subscription *sub, uint64_t count)
{
    if (count == 0 || !trash_keeps_notes(b->state))
        return;
    const struct record_bin_note note = {BIN_NOTE_LAG, sub->topic->number,
                                         .end = sub->fields.position.cursor.sequence + count};
    batch_apply(
        b, NULL, true,
        &(struct record){.type = RECORD_BIN_NOTE, .queue = sub->queue->number, .bin_note = note});
}
