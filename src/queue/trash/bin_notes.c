/* Most bins have no notes, so they are allocated at their first use. */
#include "queue/trash/bin_notes.h"

#include "base/mem.h"
#include "queue/message/ledger.h"
#include "queue/message/outcomes.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bins.h"
#include "queue/undo_records.h"

#include <string.h>

const struct bin_notes *
bin_notes(const struct queue *bin)
{
    static const struct bin_notes none = {};
    return bin->bin->notes != NULL ? bin->bin->notes : &none;
}

static struct bin_notes *
change_notes(struct state *s, struct queue *bin)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, bin);
    if (bin->bin->notes == NULL)
        bin->bin->notes = mem_calloc(1, sizeof *bin->bin->notes);
    return bin->bin->notes;
}

static void
close_bin(struct state *s, struct queue *bin)
{
    struct bin_notes *notes = change_notes(s, bin);
    UNDO_SAVE(s, notes->is_closed);
    notes->is_closed = true;
}

static void
count_missed(struct state *s, struct queue *bin, uint64_t count)
{
    ledger_add(s, bin, &(struct ledger){.entered = count, .removed[REMOVED_LOST] = count});
}

/* --- Lags --- */

bool
bin_can_keep_lag(const struct subscription *sub)
{
    return trash_keeps_notes(sub->topic->state) && !topic_is_exchange(sub->topic) &&
           sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] > 0;
}

uint64_t
bin_lag_size(const struct state *s, const struct bin_lag *lag)
{
    const struct queue *topic = state_queue(s, lag->topic);
    return topic == NULL || topic->topic == NULL
               ? 0
               : excess_u64(min_u64(lag->end, topic->topic->end.sequence), lag->cursor.sequence);
}

uint64_t
bin_lag_count(const struct queue *bin)
{
    const struct bin_notes *notes = bin_notes(bin);
    uint64_t count = 0;
    for (uint32_t i = 0; i < notes->lag_count; i++)
        count += bin_lag_size(bin->state, notes->lags[i]);
    return count;
}

uint64_t
bin_trimmed_count(const struct queue *bin)
{
    const struct bin_notes *notes = bin_notes(bin);
    uint64_t count = 0;
    for (uint32_t i = 0; i < notes->lag_count; i++) {
        const struct bin_lag *lag = notes->lags[i];
        const uint64_t size = bin_lag_size(bin->state, lag), first = lag->cursor.sequence;
        if (size > 0)
            count += min_u64(
                size,
                topic_seek_sequence(state_queue(bin->state, lag->topic)->topic, first).sequence -
                    first);
    }
    return count;
}

uint64_t
bin_restorable_count(const struct queue *bin)
{
    return bin->counts.messages + bin_lag_count(bin) - bin_trimmed_count(bin);
}

uint64_t
bin_taken_lag_count(const struct queue *bin)
{
    const struct bin_notes *notes = bin_notes(bin);
    uint64_t count = 0;
    for (uint32_t i = 0; i < notes->lag_count; i++) {
        const struct bin_lag *lag = notes->lags[i];
        count += min_u64(bin_lag_size(bin->state, lag),
                         excess_u64(lag->taken_end, lag->cursor.sequence));
    }
    return count;
}

static struct bin_lag *
find_next_lag(const struct queue *bin, const struct queue *q)
{
    const struct bin_notes *notes = bin_notes(bin);
    for (uint32_t i = 0; i < notes->lag_count && strcmp(q->name, bin->bin->source_name) == 0; i++) {
        struct bin_lag *lag = notes->lags[i];
        if (bin_lag_size(bin->state, lag) > 0 &&
            subscription_find(state_queue(bin->state, lag->topic), slice_from_text(q->name)) !=
                NULL)
            return lag;
    }
    return NULL;
}

const struct bin_lag *
bin_next_lag(const struct queue *bin, const struct queue *q)
{
    return find_next_lag(bin, q);
}

static struct bin_lag *
append_lag(struct bin_notes *notes)
{
    if (notes->lag_count == notes->allocated_count) {
        notes->lags = mem_realloc(notes->lags, ++notes->allocated_count * sizeof(struct bin_lag *));
        notes->lags[notes->lag_count] = mem_alloc(sizeof(struct bin_lag));
    }
    return notes->lags[notes->lag_count++];
}

static struct cursor
next_unread(const struct subscription *sub)
{
    return sub->fields.position.is_behind ? sub->fields.position.cursor : sub->topic->topic->end;
}

/* Remembers the messages from the subscription's position up to `end`, or counts them as missed. */
static void
take_lag(struct state *s, const struct subscription *sub, enum trash_cause cause, uint64_t end)
{
    const struct subscription_position *position = &sub->fields.position;
    /* The start time of a rewind does not apply to the messages that were never delivered. */
    bool has_start = position->is_behind &&
                     (position->rewind.origin.sequence == 0 || position_is_replaying(position));
    const struct bin_lag lag = {sub->topic->number, next_unread(sub), end,
                                min_u64(end, sub->topic->topic->end.sequence),
                                has_start ? position->from_ms : 0};
    if (bin_lag_size(s, &lag) == 0 && (end != BIN_LAG_OPEN || !bin_can_keep_lag(sub)))
        return;
    struct queue *bin =
        trash_accepts(sub->queue, cause) ? bins_open_for(s, sub->queue, cause, false) : NULL;
    if (bin == NULL)
        return;
    struct bin_notes *notes = change_notes(s, bin);
    if (!bin_can_keep_lag(sub) || notes->lag_count == BIN_LAGS_MAX) {
        count_missed(s, bin, bin_lag_size(s, &lag));
        return;
    }
    UNDO_SAVE(s, notes->lag_count);
    *append_lag(notes) = lag;
    s->trash.may_have_open_lags |= end == BIN_LAG_OPEN;
}

void
bin_take_lags(struct state *s, const struct queue *q, enum trash_cause cause)
{
    const struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    for (; trash_keeps_notes(s) && sub != NULL; sub = subscription_next_of(sub)) {
        const struct subscription_fields *f = &sub->fields;
        /* A paused subscription that remains keeps its own lag. */
        if (sub->queue == NULL || (f->options.outlives_queue && f->position.is_paused))
            continue;
        bool has_fallback = f->options.outlives_queue && f->options.fallback.size > 0;
        take_lag(s, sub, cause, has_fallback ? sub->topic->topic->end.sequence : BIN_LAG_OPEN);
    }
}

static void
end_lags_of_bin(struct state *s, struct queue *bin, struct slice queue)
{
    for (uint32_t i = 0; i < bin_notes(bin)->lag_count; i++) {
        struct bin_lag *lag = bin_notes(bin)->lags[i];
        const struct subscription *sub = subscription_find(state_queue(s, lag->topic), queue);
        if (lag->end != BIN_LAG_OPEN || sub == NULL || sub->queue == NULL)
            continue;
        (void)change_notes(s, bin);
        UNDO_SAVE(s, lag->end);
        lag->end = next_unread(sub).sequence;
    }
}

void
bin_end_lags(struct state *s, struct slice queue)
{
    if (!s->trash.may_have_open_lags)
        return;
    const struct subscription *sub = subscription_first_of(s, queue);
    while (sub != NULL && topic_is_exchange(sub->topic))
        sub = subscription_next_of(sub);
    if (sub == NULL)
        return;
    SOURCE_BIN_FOREACH (bin, s, queue)
        end_lags_of_bin(s, bin, queue);
}

static uint64_t
advance(struct state *s, struct queue *bin, struct bin_lag *lag, struct cursor cursor)
{
    uint64_t before = bin_lag_size(s, lag);
    close_bin(s, bin);
    UNDO_SAVE(s, lag->cursor);
    lag->cursor = cursor;
    return excess_u64(before, bin_lag_size(s, lag));
}

uint64_t
bin_advance_lag(struct state *s, struct queue *bin, const struct queue *q, struct cursor cursor)
{
    struct bin_lag *lag = find_next_lag(bin, q);
    return lag == NULL ? 0 : advance(s, bin, lag, cursor);
}

/* Counts the messages of the lags that have left their archives as missed. */
static void
skip_trimmed(struct state *s, struct queue *bin)
{
    for (uint32_t i = 0; i < bin_notes(bin)->lag_count; i++) {
        struct bin_lag *lag = bin_notes(bin)->lags[i];
        if (bin_lag_size(s, lag) == 0)
            continue;
        const struct topic *t = state_queue(s, lag->topic)->topic;
        const struct cursor next = topic_seek_sequence(t, lag->cursor.sequence);
        count_missed(s, bin, advance(s, bin, lag, next));
    }
}

/* --- Records --- */

static void
report_unroutable(struct state *s, struct queue *bin, struct slice key)
{
    struct bin_notes *notes = change_notes(s, bin);
    UNDO_SAVE(s, notes->unroutable_ms);
    UNDO_SAVE(s, notes->series_ms);
    UNDO_SAVE(s, notes->key_size);
    for (size_t at = 0; at < key.size; at += UNDO_VALUE_BYTES)
        undo_log_save(s, notes->key + at, min_u64(key.size - at, UNDO_VALUE_BYTES));
    if (notes->unroutable_ms == 0 ||
        s->outcomes.entry_ms >= notes->unroutable_ms + UNROUTABLE_SERIES_MS)
        notes->series_ms = s->outcomes.entry_ms;
    notes->unroutable_ms = s->outcomes.entry_ms;
    notes->key_size = (uint8_t)key.size;
    if (key.size > 0)
        memcpy(notes->key, key.data, key.size);
}

static const struct subscription *
subscription_of_note(const struct queue *q, const struct record_bin_note *note)
{
    const struct queue *topic = state_queue(q->state, note->topic);
    return topic == NULL || topic->topic == NULL || q->topic != NULL
               ? NULL
               : subscription_find(topic, slice_from_text(q->name));
}

bool
bin_note_fits(const struct queue *q, const struct record_bin_note *note)
{
    if (note->kind != BIN_NOTE_LAG)
        return q->bin != NULL;
    const struct subscription *sub = subscription_of_note(q, note);
    return sub != NULL && sub->queue == q;
}

void
bin_note_apply(struct state *s, struct queue *q, const struct record_bin_note *note)
{
    switch ((enum bin_note_kind)note->kind) {
    case BIN_NOTE_CLOSE:
        close_bin(s, q);
        break;
    case BIN_NOTE_LAG:
        take_lag(s, subscription_of_note(q, note), TRASH_PURGED, note->end);
        break;
    case BIN_NOTE_TRIMMED:
        skip_trimmed(s, q);
        break;
    case BIN_NOTE_SEQUEL:
        bins_create_sequel(s, q);
        break;
    case BIN_NOTE_UNROUTABLE:
        report_unroutable(s, q, note->key);
        break;
    case BIN_NOTE_KINDS:
        unreachable();
    }
}

/* --- Snapshots --- */

static CODEC_INLINE void
code_lag(struct record_codec c, struct bin_lag *lag)
{
    CODE_QUEUE_NUMBER(c, lag->topic);
    code_cursor(c, &lag->cursor);
    CODE_U64(c, lag->end);
    CODE_U64(c, lag->taken_end);
    CODE_U64(c, lag->from_ms);
}

bool
bin_notes_are_set(const struct bin_notes *notes)
{
    return notes != NULL && (notes->is_closed || notes->unroutable_ms != 0 || notes->lag_count > 0);
}

void
bin_notes_put(struct bytes *out, struct bin_notes *const *notes)
{
    const struct bin_notes *n = *notes != NULL ? *notes : &(struct bin_notes){};
    bytes_put_u8(out, n->is_closed);
    bytes_put_varint(out, n->unroutable_ms);
    bytes_put_varint(out, n->series_ms);
    bytes_put_u8(out, n->key_size);
    bytes_put(out, n->key, n->key_size);
    bytes_put_u8(out, (uint8_t)n->lag_count);
    for (uint32_t i = 0; i < n->lag_count; i++)
        code_lag(ENCODER(out), n->lags[i]);
}

void
bin_notes_get(struct reader *r, struct bin_notes **ret_notes)
{
    struct bin_notes *n = mem_calloc(1, sizeof *n);
    code_bool(DECODER(r), &n->is_closed);
    n->unroutable_ms = read_varint(r);
    n->series_ms = read_varint(r);
    n->key_size = read_u8(r);
    read_copy(r, n->key, n->key_size);
    uint8_t count = read_u8(r);
    r->bad |= count > BIN_LAGS_MAX || n->unroutable_ms >= RECORD_TIME_LIMIT ||
              n->series_ms > n->unroutable_ms || (n->unroutable_ms == 0 && n->key_size > 0);
    while (!r->bad && n->lag_count < count) {
        struct bin_lag *lag = append_lag(n);
        code_lag(DECODER(r), lag);
        r->bad |= lag->topic >= BIN_FIRST_NUMBER || lag->from_ms >= RECORD_TIME_LIMIT;
    }
    *ret_notes = bin_notes_are_set(n) ? n : NULL;
    if (*ret_notes == NULL)
        bin_notes_free(n);
}

void
bin_notes_free(struct bin_notes *notes)
{
    if (notes == NULL)
        return;
    for (uint32_t i = 0; i < notes->allocated_count; i++)
        mem_free(notes->lags[i]);
    mem_free(notes->lags);
    mem_free(notes);
}
