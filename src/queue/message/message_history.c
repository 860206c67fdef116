/* Adds, undoes and encodes the history events and failure reason of a message. */
#include "queue/message/message_history.h"

#include "base/mem.h"
#include "base/text/mask.h"
#include "base/text/text.h"
#include "queue/message/handle_index.h"
#include "queue/message/origin.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

#define MIN_CAPACITY         2
/* The memory that is accounted to a history and to each of its events, including unused slots
 * and the overhead of the allocations. */
#define BASE_COST_BYTES      48u
#define EVENT_COST_BYTES     32u
/* The sizes of the fixed fields and of one event in an encoded history. */
#define ENCODED_HEADER_BYTES 5u
#define ENCODED_EVENT_BYTES  17u

_Static_assert(MESSAGE_HISTORY_MAX_BYTES ==
                   BASE_COST_BYTES + MSG_HISTORY_MAX * EVENT_COST_BYTES + LIMIT_REASON_BYTES,
               "the memory admission relies on the largest size of a history");

/* The most that the allocator adds to one allocation, for its header and for rounding. */
#define ALLOCATION_BYTES 24u

/* The budget counts MESSAGE_HISTORY_MAX_BYTES for each durable message, whatever its history. */
_Static_assert(sizeof(struct msg_history) + MSG_HISTORY_MAX * sizeof(struct msg_history_event) +
                       sizeof(struct blob) + LIMIT_REASON_BYTES + sizeof(struct handle_entry) +
                       3 * ALLOCATION_BYTES <=
                   MESSAGE_HISTORY_MAX_BYTES,
               "the memory for a history must also cover the message's entry in the handle index");

static const struct {
    const char *name;
    const char *reason;
} kinds[MSG_HISTORY_KIND_COUNT] = {
    [0] = {"", ""},
    [MSG_HISTORY_DELIVERED] = {"delivered", ""},
    [MSG_HISTORY_ENDED] = {"returned", "session-end"},
    [MSG_HISTORY_EXPIRED] = {"returned", "consumer-lost"},
    [MSG_HISTORY_CLOSED] = {"returned", "session-ended-by-operator"},
    [MSG_HISTORY_RELEASED] = {"returned", "released"},
    [MSG_HISTORY_NACKED] = {"dead", "nack"},
    [MSG_HISTORY_MOVED] = {"dead", "moved"},
    [MSG_HISTORY_DAMAGED] = {"dead", "damaged"},
    [MSG_HISTORY_REDRIVEN] = {"redriven", ""},
    [MSG_HISTORY_OVERDUE] = {"returned", "lease-over"},
    [MSG_HISTORY_EXHAUSTED] = {"dead", "attempts"},
    [MSG_HISTORY_DETACHED] = {"returned", "link-end"},
    [MSG_HISTORY_REVOKED] = {"returned", "credential-revoked"},
    [MSG_HISTORY_TIMED_OUT] = {"returned", "ack-timeout"},
    [MSG_HISTORY_BLOCKED] = {"returned", "blocked"},
    [MSG_HISTORY_ATTEMPT] = {"delivered", ""},
    [MSG_HISTORY_NODE_LOST] = {"returned", "node-lost"},
    [MSG_HISTORY_TRANSFERRED] = {"redriven", "moved"},
    [MSG_HISTORY_SNOOZED] = {"returned", "snoozed"},
    [MSG_HISTORY_PROMOTED] = {"promoted", ""},
    [MSG_HISTORY_TTL_ENDED] = {"dead", "expired"},
    [MSG_HISTORY_DROPPED] = {"dead", "maxlen"},
};

const char *
msg_history_name(uint8_t kind)
{
    assert(kind < MSG_HISTORY_KIND_COUNT);
    return kinds[kind].name;
}

const char *
msg_history_reason(uint8_t kind)
{
    assert(kind < MSG_HISTORY_KIND_COUNT);
    return kinds[kind].reason;
}

bool
msg_history_is_delivery(uint8_t kind)
{
    return kind == MSG_HISTORY_DELIVERED || kind == MSG_HISTORY_ATTEMPT;
}

bool
msg_history_is_return(uint8_t kind)
{
    return kind < MSG_HISTORY_KIND_COUNT && strcmp(kinds[kind].name, "returned") == 0;
}

uint8_t
msg_history_kind_of_reason(enum dead_reason reason)
{
    static const uint8_t of[DEAD_REASONS] = {
        [DEAD_NACK] = MSG_HISTORY_NACKED,       [DEAD_MOVED] = MSG_HISTORY_MOVED,
        [DEAD_DAMAGED] = MSG_HISTORY_DAMAGED,   [DEAD_ATTEMPTS] = MSG_HISTORY_EXHAUSTED,
        [DEAD_EXPIRED] = MSG_HISTORY_TTL_ENDED, [DEAD_MAX_LENGTH] = MSG_HISTORY_DROPPED,
    };
    assert((unsigned)reason < DEAD_REASONS);
    return of[reason];
}

uint64_t
msg_history_delivered_ms(const struct message *m)
{
    if (m->history == NULL)
        return m->deliveries == 1 ? m->delivery.first_ms : 0;
    const struct msg_history_event *newest = &m->history->events[m->history->count - 1];
    return msg_history_is_delivery(newest->kind) ? newest->at_ms : 0;
}

uint64_t
msg_history_arrival_ms(const struct message *m)
{
    uint64_t at_ms = m->fields.received_ms;
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++) {
        const struct msg_history_event *event = &m->history->events[i];
        if (!msg_history_is_delivery(event->kind) && !msg_history_is_return(event->kind) &&
            event->kind != MSG_HISTORY_PROMOTED)
            at_ms = event->at_ms;
    }
    return at_ms < m->ready_ms ? at_ms : m->ready_ms;
}

uint64_t
msg_history_changed_ms(const struct message *m)
{
    uint64_t at_ms = m->state == MESSAGE_DEAD ? m->dead_ms : message_entered_ms(m);
    return m->history == NULL ? at_ms
                              : max_u64(at_ms, m->history->events[m->history->count - 1].at_ms);
}

bool
msg_history_has(const struct message *m, enum msg_history_kind kind)
{
    for (uint8_t i = 0; m->history != NULL && i < m->history->count; i++)
        if (m->history->events[i].kind == kind)
            return true;
    return false;
}

bool
msg_history_may_be_redriven(const struct message *m)
{
    return m->history != NULL &&
           (m->history->dropped > 0 || msg_history_has(m, MSG_HISTORY_REDRIVEN) ||
            msg_history_has(m, MSG_HISTORY_TRANSFERRED));
}

static size_t
msg_history_size(uint8_t capacity)
{
    return sizeof(struct msg_history) + capacity * sizeof(struct msg_history_event);
}

static uint32_t
cost_bytes(uint8_t count, size_t text_bytes)
{
    return BASE_COST_BYTES + count * EVENT_COST_BYTES + (uint32_t)text_bytes;
}

uint32_t
msg_history_encoded_cost(struct slice encoded)
{
    if (encoded.size == 0)
        return 0;
    uint8_t count = encoded.data[ENCODED_HEADER_BYTES - 1];
    return cost_bytes(count, encoded.size - ENCODED_HEADER_BYTES - count * ENCODED_EVENT_BYTES);
}

void
msg_history_recount(struct message *m)
{
    index_set_history_bytes(
        m, m->history == NULL ? 0 : cost_bytes(m->history->count, msg_history_text(m).size));
}

/* Allocates or grows the history to hold one more event, up to MSG_HISTORY_MAX. */
static struct msg_history *
reserve_event(struct message *m)
{
    struct msg_history *t = m->history;
    if (t == NULL) {
        t = mem_calloc(1, msg_history_size(MIN_CAPACITY));
        t->capacity = MIN_CAPACITY;
    } else if (t->count == t->capacity && t->count < MSG_HISTORY_MAX) {
        uint8_t capacity = (uint8_t)(t->capacity * 2);
        struct msg_history *more = mem_calloc(1, msg_history_size(capacity));
        memcpy(more, t, msg_history_size(t->count));
        more->capacity = capacity;
        mem_free(t);
        t = more;
    }
    m->history = t;
    return t;
}

static bool
is_dead_topic_message(const struct message *m)
{
    return m->delivery.source_queue != 0 && m->fields.envelope_size > 0;
}

static bool
is_reading_of_dead(const struct message *m, uint8_t kind)
{
    return is_dead_topic_message(m) &&
           (msg_history_is_delivery(kind) || msg_history_is_return(kind));
}

/* A snooze stores its reason only while the message has no counted delivery. */
bool
msg_history_has_snooze_text(const struct message *m)
{
    if (m->history == NULL || m->history->text == NULL || m->deliveries > 0)
        return false;
    uint8_t count = m->history->count;
    while (count > 1 && m->history->events[count - 1].kind == MSG_HISTORY_PROMOTED)
        count--;
    return m->history->events[count - 1].kind == MSG_HISTORY_SNOOZED;
}

void
msg_history_add(struct state *s, struct message *m, const struct msg_history_event *event)
{
    if (m->fields.durability == 0)
        return;
    /* A promotion between two deliveries would keep the second from replacing the first. It cannot
     * replace a snooze either, because that event identifies the text as a snooze's reason. */
    if (event->kind == MSG_HISTORY_PROMOTED && is_dead_topic_message(m))
        return;
    assert(event->kind > 0 && event->kind < MSG_HISTORY_KIND_COUNT);
    if (event->kind != MSG_HISTORY_PROMOTED && msg_history_has_snooze_text(m))
        msg_history_set_text(s, m, slice_of(NULL, 0));
    struct msg_history *t = reserve_event(m);
    struct undo_record *undo = undo_log_add(s, UNDO_MSG_HISTORY);
    if (undo != NULL)
        undo->msg_history.message = m;
    if (t->count > 0 && is_reading_of_dead(m, event->kind) &&
        is_reading_of_dead(m, t->events[t->count - 1].kind)) {
        t->count--;
        if (undo != NULL) {
            undo->msg_history.lost = t->events[t->count];
            undo->msg_history.is_replaced = true;
        }
    } else if (t->count == MSG_HISTORY_MAX) {
        if (undo != NULL)
            undo->msg_history.lost = t->events[MSG_HISTORY_FIRST];
        memmove(&t->events[MSG_HISTORY_FIRST], &t->events[MSG_HISTORY_FIRST + 1],
                (MSG_HISTORY_MAX - MSG_HISTORY_FIRST - 1) * sizeof t->events[0]);
        t->count--;
        t->dropped++;
    }
    t->events[t->count++] = *event;
    msg_history_recount(m);
}

void
msg_history_undo(struct message *m, const struct msg_history_event *lost, bool is_replaced)
{
    struct msg_history *t = m->history;
    assert(t != NULL && t->count > 0);
    t->count--;
    if (is_replaced) {
        t->events[t->count++] = *lost;
    } else if (lost->kind != 0) {
        memmove(&t->events[MSG_HISTORY_FIRST + 1], &t->events[MSG_HISTORY_FIRST],
                (MSG_HISTORY_MAX - MSG_HISTORY_FIRST - 1) * sizeof t->events[0]);
        t->events[MSG_HISTORY_FIRST] = *lost;
        t->count++;
        t->dropped--;
    }
    if (t->count == 0) {
        mem_free(t);
        m->history = NULL;
    }
    msg_history_recount(m);
}

uint8_t
msg_history_dead_reason(const struct message *m, uint64_t *ret_ms)
{
    const struct dead_origin origin = origin_of(m);
    if (origin.name.size > 0) {
        *ret_ms = m->fields.received_ms;
        return origin.reason;
    }
    *ret_ms = m->state == MESSAGE_DEAD ? m->dead_ms : m->ready_ms;
    if (m->state == MESSAGE_DEAD || m->history == NULL)
        return m->dead_reason;
    for (unsigned i = m->history->count; i-- > 0;) {
        for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++) {
            if (m->history->events[i].kind != msg_history_kind_of_reason(reason))
                continue;
            *ret_ms = m->history->events[i].at_ms;
            return (uint8_t)reason;
        }
    }
    if (m->history->dropped > 0)
        *ret_ms = m->history->events[MSG_HISTORY_FIRST].at_ms;
    return 0;
}

const char *
msg_history_dead_reason_name(uint8_t reason)
{
    return reason == 0 ? "unknown" : msg_history_reason(msg_history_kind_of_reason(reason));
}

struct slice
msg_history_text(const struct message *m)
{
    bool has_text = m->history != NULL && m->history->text != NULL;
    return has_text ? blob_slice(m->history->text) : slice_of(NULL, 0);
}

bool
msg_history_has_text(const struct message *m, const struct slice *text)
{
    return text == NULL || mask_matches(*text, msg_history_text(m));
}

struct blob *
msg_history_get_text(const struct message *m)
{
    return m->history == NULL || m->history->text == NULL ? NULL : blob_get(m->history->text);
}

bool
msg_history_is_text(struct slice text)
{
    return text.size > 0 && text.size <= LIMIT_REASON_BYTES && utf8_is_valid(text);
}

/* Replaces the failure reason. Takes ownership of text and returns the reference to the
 * old reason. */
static struct blob *
swap_text(struct state *s, struct message *m, struct blob *text)
{
    assert(m->history != NULL && "a failure reason requires a message history");
    if (s->snapshot != NULL)
        snapshot_touch(s->snapshot, m);
    struct blob *old = m->history->text;
    m->history->text = text;
    msg_history_recount(m);
    return old;
}

void
msg_history_set_text(struct state *s, struct message *m, struct slice text)
{
    struct blob *old = swap_text(s, m, text.size > 0 ? blob_copy(text) : NULL);
    struct undo_record *undo = undo_log_add(s, UNDO_TEXT);
    if (undo == NULL) {
        blob_put(old);
        return;
    }
    undo->text.message = m;
    undo->text.old = old;
}

void
msg_history_undo_text(struct state *s, struct message *m, struct blob *old)
{
    blob_put(swap_text(s, m, old));
}

void
msg_history_encode(struct bytes *out, const struct msg_history *msg_history)
{
    bytes_put_u32(out, msg_history->dropped);
    bytes_put_u8(out, msg_history->count);
    for (uint8_t i = 0; i < msg_history->count; i++) {
        bytes_put_u64(out, msg_history->events[i].at_ms);
        bytes_put_u64(out, msg_history->events[i].session);
        bytes_put_u8(out, msg_history->events[i].kind);
    }
    if (msg_history->text != NULL)
        bytes_put_slice(out, blob_slice(msg_history->text));
}

static struct msg_history_event
read_event(struct reader *r)
{
    struct msg_history_event event = {.at_ms = read_u64(r)};
    event.session = read_u64(r);
    event.kind = read_u8(r);
    return event;
}

bool
msg_history_is_valid(struct slice encoded)
{
    struct reader r = reader_of(encoded);
    uint32_t dropped = read_u32(&r);
    uint8_t count = read_u8(&r);
    if (r.bad || count == 0 || count > MSG_HISTORY_MAX || (dropped > 0 && count < MSG_HISTORY_MAX))
        return false;
    for (uint8_t i = 0; i < count; i++) {
        struct msg_history_event e = read_event(&r);
        /* An attempt stores a hash in place of the session number, so any value is valid. */
        if (r.bad || e.at_ms >= RECORD_TIME_LIMIT ||
            (e.session >= RECORD_NUMBER_LIMIT && e.kind != MSG_HISTORY_ATTEMPT) || e.kind == 0 ||
            e.kind >= MSG_HISTORY_KIND_COUNT)
            return false;
    }
    struct slice text = read_slice(&r, reader_left(&r));
    return text.size == 0 || msg_history_is_text(text);
}

enum status
msg_history_decode(struct reader *r, struct message *m)
{
    if (r->bad || !msg_history_is_valid(slice_of(r->at, reader_left(r))))
        return ST_CORRUPT;
    uint32_t dropped = read_u32(r);
    uint8_t count = read_u8(r);
    uint8_t capacity = MIN_CAPACITY;
    while (capacity < count)
        capacity = (uint8_t)(capacity * 2);
    struct msg_history *t = mem_try_calloc(1, msg_history_size(capacity));
    if (t == NULL)
        return ST_NOMEM;
    t->capacity = capacity;
    t->dropped = dropped;
    t->count = count;
    for (uint8_t i = 0; i < count; i++)
        t->events[i] = read_event(r);
    struct slice text = read_slice(r, reader_left(r));
    t->text = text.size > 0 ? blob_copy(text) : NULL;
    m->history = t;
    return ST_OK;
}
