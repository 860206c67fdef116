/* Stores audit events and notifications in the replicated state.
 *
 * An EVENT record adds one event with the next number. The record is in the same log
 * entry as the change that it describes, so both commit atomically. Event numbers are
 * identical on all nodes. They jump after a restore or a recovery (history_events.h).
 *
 * Each kind of actor has a budget of EVENTS_CAPACITY_BYTES. The events with the same
 * actor and action form a series. When the budget is exhausted, the largest series
 * loses its oldest event. An actor that repeats an action endlessly therefore evicts
 * only its own events of that action.
 *
 * Events older than EVENTS_KEEP_MS are hidden from queries, and are deleted as new
 * events arrive. */
#ifndef HF_QUEUE_EVENTS_H
#define HF_QUEUE_EVENTS_H

#include "queue/state.h"

#define EVENTS_CAPACITY_BYTES (4u << 20)
#define EVENTS_KEEP_MS        (UINT64_C(5) * 366 * 86400 * 1000)

/* Begins the details of an event that makes the numbers jump. The wall clock follows, because cluster
 * time can be ahead of it, and is then the same after each restore of one backup. */
#define EVENTS_JUMP_DETAIL "\"clock_ms\":"

struct stored_event {
    struct tree_node in_all;
    struct list_node in_series;
    struct series *series;
    uint64_t number;
    /* The number of earlier events with the same actor and action, including evicted
     * events. */
    uint64_t ordinal;
    struct record_event fields;   /* The slices point into bytes[]. */
    uint32_t snapshot_generation; /* See message.snapshot_generation. */
    uint32_t size_bytes;
    uint8_t bytes[]; /* The encoded event, exactly as a snapshot stores it. */
};

/* Returns the static name of an action, such as "queue.create". */
const char *events_action_name(enum event_action action);

/* Returns true if events with this action appear in the given list (the audit log or
 * the notifications). */
bool events_action_is_in(enum event_action action, enum events_list list);

/* Returns true if the event records a restore or a recovery. Its number is then at least the wall clock in
 * microseconds, which exceeds every number that the lost history can have used. */
bool events_is_jump(const struct record_event *fields);

/* Returns the first event numbered above `number`, or NULL. The events that this and
 * the next five functions return are valid until the next events_add(). */
const struct stored_event *events_after(const struct state *s, uint64_t number);

/* Returns the newest event, or NULL if there is none. */
const struct stored_event *events_newest(const struct state *s);

/* Returns the next newer event, or NULL. */
const struct stored_event *events_next(const struct stored_event *e);

/* Returns the next older event, or NULL. */
const struct stored_event *events_prev(const struct stored_event *e);
/* Returns the newest event with the actor and action of `fields`, or NULL. */
const struct stored_event *events_newest_in_series(const struct state *s,
                                                   const struct record_event *fields);
/* Returns the next older event with the actor and action of e, or NULL. */
const struct stored_event *events_prev_in_series(const struct stored_event *e);
/* If e is the oldest remaining event with its actor and action, returns how many
 * earlier such events were evicted. Otherwise returns 0. */
uint64_t events_dropped_before(const struct stored_event *e);

/* --- State operations --- */

/* Adds a copy of an event, and returns the number of older events that were evicted to
 * stay within EVENTS_CAPACITY_BYTES. If the event is a notification about dead letters
 * or about messages that a subscription missed, also records in the queue's `notified`
 * field that they have been reported. */
uint32_t events_add(struct state *s, const struct record_event *fields);
/* Counts a new dead letter of q, so that the next notification about dead letters
 * reports it. The message counts whether it stays in q or moves to another queue. */
void events_count_dead_letter(struct state *s, struct queue *q);
/* Records that a subscription of q has lost `count` messages. The next notification about q reports
 * them to operators. */
void events_count_missed(struct state *s, struct queue *q, uint64_t count);

/* --- Internal to src/queue. man/holdfast-files.5 defines the encodings --- */

struct undo_record;

/* Records that all undelivered messages of q that have expired so far were reported at at_ms. */
void events_settle_expired(struct state *s, struct queue *q, uint64_t at_ms);

/* Allocates an empty event store. */
struct events *events_new(void);

/* Frees an event store and its events. */
void events_free(struct events *events);

/* Rolls back an UNDO_EVENT_NEW or UNDO_EVENT_GONE record. */
void events_undo(struct state *s, const struct undo_record *undo);

/* Appends the encoded fields of an event. */
void events_encode(struct bytes *out, const struct record_event *fields);

/* Decodes an event. ret_fields borrows from the input. Sets r->bad if the input is
 * malformed. */
void events_decode(struct reader *r, struct record_event *ret_fields);

/* Loads an event from a snapshot frame. Returns ST_CORRUPT if the event is malformed,
 * out of order or over the budget. */
enum status snapshot_event_get(struct state *s, struct reader *r) MUST_USE;
/* Appends the contents of a SNAPSHOT_NOTIFIED frame. Returns false and appends nothing
 * if all fields are zero. */
bool snapshot_notified_put(struct bytes *out, const struct notified *notified);
/* Loads a SNAPSHOT_NOTIFIED frame into q, the most recently loaded queue. Returns
 * ST_CORRUPT if q is NULL or the frame is invalid or repeated. */
enum status snapshot_notified_get(struct queue *q, struct reader *r) MUST_USE;

/* Mixes all events into the digest h, in constant time. */
uint64_t digest_events(uint64_t h, const struct state *s);

#endif
