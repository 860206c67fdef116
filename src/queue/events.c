/* Stores events in one tree ordered by number, and groups those with the same actor and
 * action into a series. The series are derived from the events and are not stored in
 * snapshots. A series exists only while it has at least one event. */
#include "queue/events.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

/* Every node must evict the same events. Changing these constants or the limits in
 * events.h therefore requires a new format version. */
/* The fixed overhead that is added to each event's size when it is counted towards
 * EVENTS_CAPACITY_BYTES. */
#define OVERHEAD_BYTES 192
#define AGED_AT_ONCE   64
/* A jump ends far enough below 2^53 for JSON readers to represent all later numbers. */
#define JUMP_MAX_MS    UINT64_C(8000000000000)

struct series {
    struct tree_node in_by_actor;
    struct tree_node in_by_size;
    struct list events; /* The events of this series, oldest first. */
    uint64_t size_bytes;
};

struct events {
    struct tree all;
    struct tree by_actor; /* All series, ordered by actor and action. */
    struct tree by_size[ACTOR_KINDS];
    uint64_t size_bytes[ACTOR_KINDS];
    uint64_t digest; /* The sum of the digests of all events. */
};

static const struct {
    const char *name;
    unsigned lists;
} ACTIONS[] = {
#define X(constant, since, name, lists) {name, lists},
    EVENT_ACTIONS(X)
#undef X
};

const char *
events_action_name(enum event_action action)
{
    return ACTIONS[action].name;
}

bool
events_action_is_in(enum event_action action, enum events_list list)
{
    return (ACTIONS[action].lists & list) != 0;
}

/* Format versions without EVENT_CLUSTER_RECOVER have only the removals of the other members. */
bool
events_is_jump(const struct record_event *fields)
{
    return (fields->action == EVENT_CLUSTER_RESTORE || fields->action == EVENT_CLUSTER_RECOVER ||
            fields->action == EVENT_MEMBER_REMOVE) &&
           slice_begins_with(fields->details, EVENTS_JUMP_DETAIL);
}

/* Returns the lowest number for an event for which events_is_jump() is true. */
static uint64_t
jump_target(struct slice details)
{
    uint64_t clock_ms = 0;
    for (size_t i = strlen(EVENTS_JUMP_DETAIL);
         i < details.size && details.data[i] >= '0' && details.data[i] <= '9'; i++)
        clock_ms = min_u64(clock_ms * 10 + (uint64_t)(details.data[i] - '0'), JUMP_MAX_MS);
    return clock_ms * 1000;
}

/* --- Comparison functions --- */

static struct stored_event *
event_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_event, in_all);
}

static struct stored_event *
oldest_of(const struct series *series)
{
    return CONTAINER_OF(series->events.head.next, struct stored_event, in_series);
}

static int
compare_number_key(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)key, event_of(node)->number);
}

static int
compare_numbers(const struct tree_node *a, const struct tree_node *b)
{
    return compare_number_key(&event_of(a)->number, b);
}

static const struct record_event *
key_of(const struct tree_node *node)
{
    return &oldest_of(CONTAINER_OF(node, struct series, in_by_actor))->fields;
}

static int
compare_actor_key(const void *key, const struct tree_node *node)
{
    const struct record_event *a = key;
    const struct record_event *b = key_of(node);
    if (a->actor_kind != b->actor_kind)
        return a->actor_kind - b->actor_kind;
    /* The person is ignored, because many invented names would evict the events of other keys. */
    return a->action != b->action ? a->action - b->action : slice_compare(a->actor, b->actor);
}

static int
compare_actors(const struct tree_node *a, const struct tree_node *b)
{
    return compare_actor_key(key_of(a), b);
}

/* Sorts the largest series first. Among series of equal size, the series with the
 * oldest event comes first. */
static int
compare_sizes(const struct tree_node *a, const struct tree_node *b)
{
    const struct series *x = CONTAINER_OF(a, struct series, in_by_size);
    const struct series *y = CONTAINER_OF(b, struct series, in_by_size);
    if (x->size_bytes != y->size_bytes)
        return compare_u64(y->size_bytes, x->size_bytes);
    return compare_u64(oldest_of(x)->number, oldest_of(y)->number);
}

/* --- Insertion and removal --- */

static struct series *
find_series(const struct events *events, const struct record_event *fields)
{
    struct tree_node *node = tree_find(&events->by_actor, fields, compare_actor_key);
    return node == NULL ? NULL : CONTAINER_OF(node, struct series, in_by_actor);
}

static uint64_t
cost_bytes(const struct stored_event *e)
{
    return e->size_bytes + OVERHEAD_BYTES;
}

static bool
has_capacity(const struct events *events, const struct stored_event *e)
{
    return events->size_bytes[e->fields.actor_kind] + cost_bytes(e) <= EVENTS_CAPACITY_BYTES;
}

static uint64_t
digest_event(const struct stored_event *e)
{
    return digest_mix_bytes(DIGEST_SEED, slice_of(e->bytes, e->size_bytes));
}

/* Inserts an event, which must be newer or older than all other events of its
 * series. */
static void
insert_event(struct events *events, struct stored_event *e)
{
    struct tree *by_size = &events->by_size[e->fields.actor_kind];
    struct series *series = find_series(events, &e->fields);
    if (series == NULL) {
        series = mem_calloc(1, sizeof *series);
        list_init(&series->events);
        list_push_back(&series->events, &e->in_series);
        tree_insert(&events->by_actor, &series->in_by_actor);
    } else {
        tree_remove(by_size, &series->in_by_size);
        if (e->number < oldest_of(series)->number)
            list_push_front(&series->events, &e->in_series);
        else
            list_push_back(&series->events, &e->in_series);
    }
    e->series = series;
    series->size_bytes += cost_bytes(e);
    tree_insert(by_size, &series->in_by_size);
    tree_insert(&events->all, &e->in_all);
    events->size_bytes[e->fields.actor_kind] += cost_bytes(e);
    events->digest += digest_event(e);
}

static void
remove_event(struct events *events, struct stored_event *e)
{
    struct tree *by_size = &events->by_size[e->fields.actor_kind];
    struct series *series = e->series;
    events->digest -= digest_event(e);
    events->size_bytes[e->fields.actor_kind] -= cost_bytes(e);
    tree_remove(&events->all, &e->in_all);
    tree_remove(by_size, &series->in_by_size);
    list_remove(&e->in_series);
    series->size_bytes -= cost_bytes(e);
    if (series->size_bytes > 0) {
        tree_insert(by_size, &series->in_by_size);
        return;
    }
    tree_remove(&events->by_actor, &series->in_by_actor);
    mem_free(series);
}

/* Allocates an event from a copy of its encoding. Returns NULL if the encoding is
 * invalid. */
static struct stored_event *
stored_new(struct slice frame)
{
    struct stored_event *e = mem_calloc(1, sizeof *e + frame.size);
    e->size_bytes = (uint32_t)frame.size;
    if (frame.size > 0)
        memcpy(e->bytes, frame.data, frame.size);
    struct reader r = reader_of(slice_of(e->bytes, frame.size));
    e->number = read_u64(&r);
    e->ordinal = read_u64(&r);
    events_decode(&r, &e->fields);
    if (reader_done(&r))
        return e;
    mem_free(e);
    return NULL;
}

struct events *
events_new(void)
{
    struct events *events = mem_calloc(1, sizeof *events);
    tree_init(&events->all, compare_numbers);
    tree_init(&events->by_actor, compare_actors);
    for (int kind = 0; kind < ACTOR_KINDS; kind++)
        tree_init(&events->by_size[kind], compare_sizes);
    return events;
}

void
events_free(struct events *events)
{
    struct stored_event *e;
    while ((e = event_of(tree_first(&events->all))) != NULL) {
        remove_event(events, e);
        mem_free(e);
    }
    mem_free(events);
}

/* --- Lookups --- */

const struct stored_event *
events_after(const struct state *s, uint64_t number)
{
    return event_of(tree_lower(&s->events->all, &number, true, compare_number_key));
}

const struct stored_event *
events_newest(const struct state *s)
{
    return event_of(tree_last(&s->events->all));
}

const struct stored_event *
events_next(const struct stored_event *e)
{
    return event_of(tree_next(&e->in_all));
}

const struct stored_event *
events_prev(const struct stored_event *e)
{
    return event_of(tree_prev(&e->in_all));
}

const struct stored_event *
events_newest_in_series(const struct state *s, const struct record_event *fields)
{
    const struct series *series = find_series(s->events, fields);
    return series == NULL ? NULL
                          : CONTAINER_OF(series->events.head.prev, struct stored_event, in_series);
}

const struct stored_event *
events_prev_in_series(const struct stored_event *e)
{
    return e == oldest_of(e->series)
               ? NULL
               : CONTAINER_OF(e->in_series.prev, struct stored_event, in_series);
}

uint64_t
events_dropped_before(const struct stored_event *e)
{
    return e == oldest_of(e->series) ? e->ordinal : 0;
}

/* --- State operations --- */

/* The newest event is evicted only when a newer event is added, so numbers are never
 * reused. */
static uint64_t
next_number(const struct state *s, const struct record_event *fields)
{
    uint64_t next = s->events->all.count == 0 ? 1 : events_newest(s)->number + 1;
    return events_is_jump(fields) ? max_u64(next, jump_target(fields->details)) : next;
}

static uint64_t
next_ordinal(const struct stored_event *newest)
{
    return newest == NULL ? 0 : newest->ordinal + 1;
}

static void
drop(struct state *s, struct stored_event *e)
{
    if (s->snapshot != NULL)
        snapshot_touch_event(s->snapshot, e);
    struct undo_record *undo = undo_log_add(s, UNDO_EVENT_GONE);
    remove_event(s->events, e);
    if (undo != NULL)
        undo->event = e;
    else
        mem_free(e);
}

static uint32_t
evict_for(struct state *s, const struct stored_event *e)
{
    const struct tree *by_size = &s->events->by_size[e->fields.actor_kind];
    uint32_t dropped = 0;
    for (int i = 0; i < AGED_AT_ONCE; i++) {
        struct stored_event *oldest = event_of(tree_first(&s->events->all));
        if (oldest == NULL || oldest->fields.at_ms + EVENTS_KEEP_MS > e->fields.at_ms)
            break;
        drop(s, oldest);
    }
    for (; !has_capacity(s->events, e);
         /* Each eviction frees at least OVERHEAD_BYTES, which bounds this loop. */
         dropped++)
        drop(s, oldest_of(CONTAINER_OF(tree_first(by_size), struct series, in_by_size)));
    return dropped;
}

/* Saves q->notified in the undo log and returns it for modification. */
static struct notified *
touch_notified(struct state *s, struct queue *q)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    UNDO_SAVE(s, q->notified);
    return &q->notified;
}

void
events_settle_expired(struct state *s, struct queue *q, uint64_t at_ms)
{
    struct notified *notified = touch_notified(s, q);
    notified->expired_ms = at_ms;
    notified->expired_total = q->ledger.removed[REMOVED_EXPIRED_UNDELIVERED];
}

static void
settle_notified(struct state *s, const struct record_event *fields)
{
    struct queue *q = state_queue(s, fields->queue);
    if (q != NULL && fields->action == EVENT_DEAD_LETTERS) {
        struct notified *notified = touch_notified(s, q);
        notified->dead_ms = fields->at_ms;
        notified->dead_since = 0;
    } else if (q != NULL && fields->action == EVENT_MISSED) {
        struct notified *notified = touch_notified(s, q);
        notified->missed_ms = fields->at_ms;
        notified->missed_since = 0;
    } else if (q != NULL && fields->action == EVENT_EXPIRED) {
        events_settle_expired(s, q, fields->at_ms);
    }
}

uint32_t
events_add(struct state *s, const struct record_event *fields)
{
    struct bytes frame = {0};
    bytes_put_u64(&frame, next_number(s, fields));
    bytes_put_u64(&frame, next_ordinal(events_newest_in_series(s, fields)));
    events_encode(&frame, fields);
    struct stored_event *e = stored_new(slice_of(frame.data, frame.size));
    assert(e != NULL && "the leader created an event that cannot be decoded");
    bytes_fini(&frame);
    e->snapshot_generation = s->snapshot_generation;
    uint32_t dropped = evict_for(s, e);
    insert_event(s->events, e);
    struct undo_record *undo = undo_log_add(s, UNDO_EVENT_NEW);
    if (undo != NULL)
        undo->event = e;
    settle_notified(s, &e->fields);
    return dropped;
}

void
events_count_dead_letter(struct state *s, struct queue *q)
{
    touch_notified(s, q)->dead_since++;
}

void
events_count_missed(struct state *s, struct queue *q, uint64_t count)
{
    touch_notified(s, q)->missed_since += count;
}

void
events_undo(struct state *s, const struct undo_record *undo)
{
    if (undo->kind == UNDO_EVENT_GONE) {
        insert_event(s->events, undo->event);
    } else {
        remove_event(s->events, undo->event);
        mem_free(undo->event);
    }
}

/* --- Encoding --- */

/* An event is kept in this encoding, whose size decides when it is evicted. A later format version
 * therefore adds to the details instead of adding a field. */
static void
code_event(struct record_codec c, struct record_event *fields)
{
    CODE_U64(c, fields->at_ms);
    CODE_QUEUE_NUMBER(c, fields->queue);
    CODE_QUEUE_NUMBER(c, fields->topic);
    CODE_U8(c, fields->action);
    CODE_U8(c, fields->actor_kind);
    CODE_U8(c, fields->via);
    CODE_SLICE(c, fields->actor, CODE_U32);
    CODE_SLICE(c, fields->person, CODE_U32);
    CODE_SLICE(c, fields->address, CODE_U32);
    CODE_SLICE(c, fields->name, CODE_U32);
    CODE_SLICE(c, fields->topic_name, CODE_U32);
    CODE_SLICE(c, fields->details, CODE_U32);
}

void
events_encode(struct bytes *out, const struct record_event *fields)
{
    code_event(ENCODER(out), (struct record_event *)fields);
}

void
events_decode(struct reader *r, struct record_event *ret_fields)
{
    code_event(DECODER(r), ret_fields);
    if (!record_event_is_valid(ret_fields))
        r->bad = true;
}

/* Returns true if a loaded event has an unused number and is the newest of its series. A snapshot
 * writes an event early if it is evicted, but that event is always the oldest of its series. */
static bool
continues_series(const struct state *s, const struct stored_event *e)
{
    const struct series *series = find_series(s->events, &e->fields);
    return e->number > 0 && tree_find(&s->events->all, &e->number, compare_number_key) == NULL &&
           (series == NULL ||
            CONTAINER_OF(series->events.head.prev, struct stored_event, in_series)->number <
                e->number);
}

enum status
snapshot_event_get(struct state *s, struct reader *r)
{
    struct stored_event *e = stored_new(read_slice(r, reader_left(r)));
    if (e == NULL || !continues_series(s, e) || e->number >= RECORD_NUMBER_LIMIT ||
        !has_capacity(s->events, e)) {
        mem_free(e);
        return ST_CORRUPT;
    }
    insert_event(s->events, e);
    return ST_OK;
}

static bool
is_zero(const struct notified *n)
{
    return (n->dead_ms | n->dead_since | n->missed_ms | n->missed_since | n->expired_ms |
            n->expired_total) == 0;
}

bool
snapshot_notified_put(struct bytes *out, const struct notified *notified)
{
    if (is_zero(notified))
        return false;
    bytes_put_u64(out, notified->dead_ms);
    bytes_put_u64(out, notified->dead_since);
    bytes_put_u64(out, notified->missed_ms);
    bytes_put_u64(out, notified->missed_since);
    bytes_put_u64(out, notified->expired_ms);
    bytes_put_u64(out, notified->expired_total);
    return true;
}

enum status
snapshot_notified_get(struct queue *q, struct reader *r)
{
    if (q == NULL || !is_zero(&q->notified))
        return ST_CORRUPT;
    q->notified.dead_ms = read_u64(r);
    q->notified.dead_since = read_u64(r);
    q->notified.missed_ms = read_u64(r);
    q->notified.missed_since = read_u64(r);
    q->notified.expired_ms = read_u64(r);
    q->notified.expired_total = read_u64(r);
    bool are_times =
        (q->notified.dead_ms | q->notified.missed_ms | q->notified.expired_ms) < RECORD_TIME_LIMIT;
    return reader_done(r) && are_times ? ST_OK : ST_CORRUPT;
}

uint64_t
digest_events(uint64_t h, const struct state *s)
{
    return digest_mix(h, s->events->digest);
}
