/* Trails: adding a step and taking it back, and the texts of reasons. */
#include "queue/message_history.h"

#include "base/mem.h"
#include "base/text.h"
#include "queue/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

#define LEAST_CAPACITY 2

static const struct {
    const char *name;
    const char *reason;
} kinds[TRAIL_KIND_COUNT] = {
    [0] = {"", ""},
    [TRAIL_HELD] = {"held", ""},
    [TRAIL_ENDED] = {"returned", "session-end"},
    [TRAIL_EXPIRED] = {"returned", "timeout"},
    [TRAIL_CLOSED] = {"returned", "session-ended-by-operator"},
    [TRAIL_RELEASED] = {"returned", "released"},
    [TRAIL_NACKED] = {"dead", "nack"},
    [TRAIL_MOVED] = {"dead", "moved"},
    [TRAIL_DAMAGED] = {"dead", "damaged"},
    [TRAIL_REDRIVEN] = {"redriven", ""},
    [TRAIL_OVERDUE] = {"returned", "lease-over"},
    [TRAIL_EXHAUSTED] = {"dead", "attempts"},
    [TRAIL_DETACHED] = {"returned", "link-end"},
};

const char *
trail_name(uint8_t kind)
{
    assert(kind < TRAIL_KIND_COUNT);
    return kinds[kind].name;
}

const char *
trail_reason(uint8_t kind)
{
    assert(kind < TRAIL_KIND_COUNT);
    return kinds[kind].reason;
}

uint8_t
trail_of_death(enum dead_reason reason)
{
    static const uint8_t of[DEAD_REASONS] = {
        [DEAD_NACK] = TRAIL_NACKED,
        [DEAD_MOVED] = TRAIL_MOVED,
        [DEAD_DAMAGED] = TRAIL_DAMAGED,
        [DEAD_ATTEMPTS] = TRAIL_EXHAUSTED,
    };
    assert((unsigned)reason < DEAD_REASONS);
    return of[reason];
}

static size_t
trail_size(uint8_t capacity)
{
    return sizeof(struct trail) + capacity * sizeof(struct trail_event);
}

/* Room for one more event; TRAIL_MOST at most. */
static struct trail *
make_room(struct message *m)
{
    struct trail *t = m->trail;
    if (t == NULL) {
        t = mem_calloc(1, trail_size(LEAST_CAPACITY));
        t->capacity = LEAST_CAPACITY;
    } else if (t->count == t->capacity && t->count < TRAIL_MOST) {
        uint8_t capacity = (uint8_t)(t->capacity * 2);
        struct trail *more = mem_calloc(1, trail_size(capacity));
        memcpy(more, t, trail_size(t->count));
        more->capacity = capacity;
        mem_free(t);
        t = more;
    }
    m->trail = t;
    return t;
}

static bool
is_reading_of_dead(const struct message *m, uint8_t kind)
{
    return m->given.origin != 0 && m->fields.envelope_size > 0 &&
           (kind == TRAIL_HELD || strcmp(trail_name(kind), "returned") == 0);
}

void
trail_add(struct state *s, struct message *m, const struct trail_event *event)
{
    if (m->fields.durability == 0)
        return;
    assert(event->kind > 0 && event->kind < TRAIL_KIND_COUNT);
    if (m->trail != NULL && is_reading_of_dead(m, event->kind))
        return;
    struct trail *t = make_room(m);
    struct note *note = journal_note(s, NOTE_TRAIL);
    if (note != NULL)
        note->trail.message = m;
    if (t->count == TRAIL_MOST) {
        if (note != NULL) {
            note->trail.lost = t->events[TRAIL_FIRST];
            note->trail.has_lost = true;
        }
        memmove(&t->events[TRAIL_FIRST], &t->events[TRAIL_FIRST + 1],
                (TRAIL_MOST - TRAIL_FIRST - 1) * sizeof t->events[0]);
        t->count--;
        t->dropped++;
    }
    t->events[t->count++] = *event;
}

void
trail_undo(struct message *m, const struct trail_event *lost)
{
    struct trail *t = m->trail;
    assert(t != NULL && t->count > 0);
    t->count--;
    if (lost != NULL) {
        memmove(&t->events[TRAIL_FIRST + 1], &t->events[TRAIL_FIRST],
                (TRAIL_MOST - TRAIL_FIRST - 1) * sizeof t->events[0]);
        t->events[TRAIL_FIRST] = *lost;
        t->count++;
        t->dropped--;
    }
    if (t->count == 0) {
        mem_free(t);
        m->trail = NULL;
    }
}

uint8_t
trail_death(const struct message *m, uint64_t *ret_ms)
{
    *ret_ms = m->place == PLACE_DEAD ? m->dead_ms : m->ready_ms;
    if (m->place == PLACE_DEAD || m->trail == NULL)
        return m->dead_reason;
    for (unsigned i = m->trail->count; i-- > 0;) {
        for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++) {
            if (m->trail->events[i].kind != trail_of_death(reason))
                continue;
            *ret_ms = m->trail->events[i].at_ms;
            return (uint8_t)reason;
        }
    }
    return 0;
}

const char *
trail_death_name(uint8_t reason)
{
    return reason == 0 ? "unknown" : trail_reason(trail_of_death(reason));
}

struct slice
trail_text(const struct message *m)
{
    bool has_text = m->trail != NULL && m->trail->text != NULL;
    return has_text ? blob_slice(m->trail->text) : slice_of(NULL, 0);
}

bool
trail_has_text(const struct message *m, const struct slice *text)
{
    return text == NULL || slice_equal(trail_text(m), *text);
}

struct blob *
trail_get_text(const struct message *m)
{
    return m->trail == NULL || m->trail->text == NULL ? NULL : blob_get(m->trail->text);
}

bool
trail_is_text(struct slice text)
{
    return text.size > 0 && text.size <= LIMIT_REASON_BYTES && utf8_is_valid(text);
}

/* Takes the reference, and gives that of the text before. */
static struct blob *
swap_text(struct state *s, struct message *m, struct blob *text)
{
    assert(m->trail != NULL && "a reason for a message that never failed");
    if (s->image != NULL)
        image_touch(s->image, m);
    struct blob *old = m->trail->text;
    m->trail->text = text;
    return old;
}

void
trail_set_text(struct state *s, struct message *m, struct slice text)
{
    struct blob *old = swap_text(s, m, blob_copy(text));
    struct note *note = journal_note(s, NOTE_TEXT);
    if (note == NULL) {
        blob_put(old);
        return;
    }
    note->text.message = m;
    note->text.old = old;
}

void
trail_undo_text(struct state *s, struct message *m, struct blob *old)
{
    blob_put(swap_text(s, m, old));
}

void
trail_encode(struct bytes *out, const struct trail *trail)
{
    bytes_put_u32(out, trail->dropped);
    bytes_put_u8(out, trail->count);
    for (uint8_t i = 0; i < trail->count; i++) {
        bytes_put_u64(out, trail->events[i].at_ms);
        bytes_put_u64(out, trail->events[i].session);
        bytes_put_u8(out, trail->events[i].kind);
    }
    if (trail->text != NULL)
        bytes_put_slice(out, blob_slice(trail->text));
}

enum status
trail_decode(struct reader *r, struct message *m)
{
    uint32_t dropped = read_u32(r);
    uint8_t count = read_u8(r);
    uint8_t capacity = LEAST_CAPACITY;
    if (r->bad || count == 0 || count > TRAIL_MOST ||
        (dropped > 0 && count < TRAIL_MOST))
        return ST_CORRUPT;
    while (capacity < count)
        capacity = (uint8_t)(capacity * 2);
    struct trail *t = mem_try_calloc(1, trail_size(capacity));
    if (t == NULL)
        return ST_NOMEM;
    t->capacity = capacity;
    t->dropped = dropped;
    t->count = count;
    bool is_good = true;
    for (uint8_t i = 0; is_good && i < t->count; i++) {
        struct trail_event *e = &t->events[i];
        e->at_ms = read_u64(r);
        e->session = read_u64(r);
        e->kind = read_u8(r);
        is_good = !r->bad && e->at_ms < RECORD_TIME_LIMIT &&
                  e->session < RECORD_NUMBER_LIMIT && e->kind > 0 &&
                  e->kind < TRAIL_KIND_COUNT;
    }
    struct slice text = read_slice(r, reader_left(r));
    if (!is_good || (text.size > 0 && !trail_is_text(text))) {
        mem_free(t);
        return ST_CORRUPT;
    }
    t->text = text.size > 0 ? blob_copy(text) : NULL;
    m->trail = t;
    return ST_OK;
}
