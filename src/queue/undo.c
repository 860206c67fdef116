/* Journal: the notes in a ring that grows.
 *
 * Verbs add at the new end, a commit takes from the old end, a rollback from the new
 * end: so a ring. It holds what at most a few entries in flight have changed. What is
 * done with a note is in rollback.c; here is only where notes are kept.
 *
 * Base: applied and stamp_ms of the state before the oldest note. It is read when a
 * note comes into an empty ring, and moves on with each mark that is committed. */
#include "queue/undo.h"

#include "base/mem.h"
#include "queue/events.h"
#include "queue/index.h"
#include "queue/snapshot_write.h"
#include "queue/stats_history.h"
#include "queue/topic.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

#define RING_LEAST 256u

struct journal {
    struct note *ring;
    size_t capacity; /* a power of two, or 0 */
    size_t first;
    size_t count;
    uint64_t base_index;
    uint64_t base_stamp_ms;
};

struct journal *
journal_new(void)
{
    return mem_calloc(1, sizeof(struct journal));
}

void
journal_free(struct journal *j)
{
    if (j == NULL)
        return;
    assert(j->count == 0);
    mem_free(j->ring);
    mem_free(j);
}

bool
journal_is_empty(const struct journal *j)
{
    return j->count == 0;
}

static struct note *
at(const struct journal *j, size_t position)
{
    assert(position < j->count);
    return &j->ring[(j->first + position) & (j->capacity - 1)];
}

static void
grow(struct journal *j)
{
    size_t capacity = j->capacity == 0 ? RING_LEAST : j->capacity * 2;
    struct note *ring = mem_alloc(capacity * sizeof *ring);
    for (size_t i = 0; i < j->count; i++)
        ring[i] = *at(j, i);
    mem_free(j->ring);
    j->ring = ring;
    j->capacity = capacity;
    j->first = 0;
}

struct note *
journal_note(struct state *s, enum note_kind kind)
{
    struct journal *j = s->journal;
    if (j == NULL)
        return NULL;
    if (j->count == 0)
        journal_set_base(j, s->applied, s->stamp_ms);
    if (j->count == j->capacity)
        grow(j);
    j->count++;
    struct note *note = at(j, j->count - 1);
    memset(note, 0, sizeof *note);
    note->kind = kind;
    return note;
}

struct note *
journal_oldest(struct journal *j)
{
    return j->count == 0 ? NULL : at(j, 0);
}

struct note *
journal_newest(struct journal *j)
{
    return j->count == 0 ? NULL : at(j, j->count - 1);
}

void
journal_drop_oldest(struct journal *j)
{
    assert(j->count > 0);
    j->first = (j->first + 1) & (j->capacity - 1);
    j->count--;
}

void
journal_drop_newest(struct journal *j)
{
    assert(j->count > 0);
    j->count--;
}

size_t
journal_committed(const struct journal *j, uint64_t index)
{
    size_t committed = 0;
    for (size_t i = 0; i < j->count; i++) {
        const struct note *note = at(j, i);
        if (note->kind != NOTE_MARK)
            continue;
        if (note->mark.index > index)
            break;
        committed = i + 1;
    }
    return committed;
}

void
journal_base(const struct journal *j, uint64_t *ret_index, uint64_t *ret_stamp_ms)
{
    *ret_index = j->base_index;
    *ret_stamp_ms = j->base_stamp_ms;
}

void
journal_set_base(struct journal *j, uint64_t index, uint64_t stamp_ms)
{
    j->base_index = index;
    j->base_stamp_ms = stamp_ms;
}

void
journal_mark(struct state *s, uint64_t index, uint64_t stamp_ms)
{
    assert(s->journal != NULL);
    assert(index >= s->applied && stamp_ms >= s->stamp_ms);
    struct note *newest = journal_newest(s->journal);
    bool is_marked = newest != NULL && newest->kind == NOTE_MARK &&
                     newest->mark.index == index && newest->mark.stamp_ms == stamp_ms;
    if (is_marked)
        return;
    struct note *note = journal_note(s, NOTE_MARK);
    note->mark.index = index;
    note->mark.stamp_ms = stamp_ms;
    s->applied = index;
    s->stamp_ms = stamp_ms;
}

/* What becomes of the journal's notes: a commit forgets them and frees what is gone for
 * good, a rollback puts back what they say, newest first. */

/* The change stands. */
static void
forget(struct state *s, const struct note *note)
{
    switch (note->kind) {
    case NOTE_MARK:
        journal_set_base(s->journal, note->mark.index, note->mark.stamp_ms);
        break;
    case NOTE_MESSAGE:
        if (note->message.is_gone)
            message_free(s, note->message.message);
        break;
    case NOTE_SESSION_GONE:
        mem_free(note->session.session);
        break;
    case NOTE_QUEUE_GONE:
        queue_unpin(s, note->queue.queue);
        break;
    case NOTE_EVENT_GONE:
        mem_free(note->event);
        break;
    case NOTE_LOGIN:
        mem_free(note->login.old);
        break;
    case NOTE_ACCESS:
        mem_free_secret(note->access.old);
        break;
    case NOTE_TEXT:
        blob_put(note->text.old);
        break;
    case NOTE_DEDUP:
        if (!note->dedup.is_new)
            mem_free(note->dedup.dedup);
        break;
    case NOTE_RUNS:
        mem_free(note->runs.old);
        break;
    case NOTE_TOPIC:
        topic_forget(note);
        break;
    case NOTE_SUBSCRIPTION:
        mem_free(note->subscription.old);
        break;
    case NOTE_TRIM:
        history_free(note->history.cut);
        break;
    case NOTE_SESSION:
    case NOTE_SESSION_NEW:
    case NOTE_QUEUE_NEW:
    case NOTE_EVENT_NEW:
    case NOTE_NOTICED:
    case NOTE_SETTING:
    case NOTE_ROW:
    case NOTE_EPOCH:
    case NOTE_FORMAT_VERSION:
    case NOTE_TRAIL:
        break;
    }
}

static void
undo_message(struct state *s, struct message *m, const struct message_spot *old)
{
    if (s->image != NULL)
        image_touch(s->image, m);
    if (m->place == PLACE_NONE)
        m->image_mark = s->image_mark; /* gone when the image began, or in it already */
    if (m->place == PLACE_HELD)
        m->holder->next_held = m->held_order;
    place_message(m, old);
    if (old->place == PLACE_NONE)
        message_free(s, m);
}

static void
undo_session_new(struct session *x, uint64_t old_next)
{
    unplace_session(x);
    x->queue->next_session = old_next;
    mem_free(x);
}

static void
undo_queue_new(struct state *s, struct queue *q, uint32_t old_next)
{
    unplace_queue(s, q);
    s->next_queue = old_next;
    queue_unpin(s, q);
}

static void
undo_queue_gone(struct state *s, struct queue *q)
{
    place_queue(s, q);
    queue_unpin(s, q); /* the journal's */
}

static void
undo_dedup(struct state *s, struct queue *q, struct dedup *d, bool is_new)
{
    if (!is_new) {
        d->image_mark = s->image_mark; /* as in undo_message() */
        dedup_place(s, q, d);
        return;
    }
    if (s->image != NULL)
        image_touch_dedup(s->image, q, d);
    dedup_unplace(s, q, d);
    mem_free(d);
}

static void
undo(struct state *s, const struct note *note)
{
    switch (note->kind) {
    case NOTE_MARK:
        break;
    case NOTE_MESSAGE:
        undo_message(s, note->message.message, &note->message.old);
        break;
    case NOTE_SESSION:
        session_set_fields(note->session.session, &note->session.old);
        break;
    case NOTE_SESSION_NEW:
        undo_session_new(note->session_new.session, note->session_new.old_next);
        break;
    case NOTE_SESSION_GONE:
        place_session(note->session.session);
        break;
    case NOTE_QUEUE_NEW:
        undo_queue_new(s, note->queue.queue, note->queue.old_next);
        break;
    case NOTE_QUEUE_GONE:
        undo_queue_gone(s, note->queue.queue);
        break;
    case NOTE_EVENT_NEW:
    case NOTE_EVENT_GONE:
    case NOTE_NOTICED:
        events_undo(s, note);
        break;
    case NOTE_LOGIN:
        note->login.queue->logins[note->login.role] = note->login.old[0].login;
        note->login.queue->kept_logins[note->login.role] = note->login.old[1];
        mem_free(note->login.old);
        s->directory_version++;
        break;
    case NOTE_SETTING:
        place_setting(note->setting.queue, note->setting.id, note->setting.old);
        note->setting.queue->changed_ms = note->setting.old_changed_ms;
        note->setting.queue->changed = ++s->directory_version;
        break;
    case NOTE_ROW:
        history_remove_last(note->history.history);
        break;
    case NOTE_TRIM:
        history_uncut(note->history.history, note->history.cut);
        break;
    case NOTE_EPOCH:
        s->epoch_leader = note->epoch.old_leader;
        s->epoch_floor_ms = note->epoch.old_floor_ms;
        break;
    case NOTE_ACCESS:
        access_replace(s, note->access.now, note->access.old);
        mem_free_secret(note->access.now);
        break;
    case NOTE_DEDUP:
        undo_dedup(s, note->dedup.queue, note->dedup.dedup, note->dedup.is_new);
        break;
    case NOTE_RUNS:
        mem_free(note->runs.queue->runs);
        note->runs.queue->runs = note->runs.old;
        break;
    case NOTE_TOPIC:
        topic_undo(note);
        break;
    case NOTE_SUBSCRIPTION:
        *note->subscription.fields = *note->subscription.old;
        mem_free(note->subscription.old);
        break;
    case NOTE_FORMAT_VERSION:
        s->format_version = note->format_version.old;
        break;
    case NOTE_TEXT:
        trail_undo_text(s, note->text.message, note->text.old);
        break;
    case NOTE_TRAIL:
        if (s->image != NULL)
            image_touch(s->image, note->trail.message);
        trail_undo(note->trail.message,
                   note->trail.has_lost ? &note->trail.lost : NULL);
        break;
    }
}

void
journal_commit(struct state *s, uint64_t index)
{
    assert(s->journal != NULL);
    for (size_t left = journal_committed(s->journal, index); left > 0; left--) {
        forget(s, journal_oldest(s->journal));
        journal_drop_oldest(s->journal);
    }
}

static bool
has_volatile(const struct state *s)
{
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->counts.messages != q->counts.durable)
            return true;
    }
    return false;
}

void
journal_rollback(struct state *s)
{
    struct journal *j = s->journal;
    assert(j != NULL);
    assert(!has_volatile(s) && "messages of durability 0 are dropped first");
    if (journal_is_empty(j))
        return;
    struct note *newest;
    while ((newest = journal_newest(j)) != NULL) {
        struct note note = *newest;
        journal_drop_newest(j);
        undo(s, &note);
    }
    journal_base(j, &s->applied, &s->stamp_ms);
}
