/* Events: the lines of the audit log, and the notices, as every node keeps them.
 *
 * An EVENT record adds one, with the next number. It stands in the entry of what it tells
 * of, so both are committed or neither, and a number means the same on every node.
 *
 * Each kind of actor has EVENTS_CAPACITY_BYTES. There the events of one actor and one action
 * are a series, and when room is needed the largest series loses its oldest event. So who
 * repeats an action without end pushes out only their own events of that action.
 *
 * Events older than EVENTS_KEEP_MS are shown to nobody, and go when new ones come. */
#ifndef HF_QUEUE_EVENTS_H
#define HF_QUEUE_EVENTS_H

#include "queue/state.h"

#define EVENTS_CAPACITY_BYTES (4u << 20)
#define EVENTS_KEEP_MS        (UINT64_C(5) * 366 * 86400 * 1000)

struct stored_event {
    struct tree_node in_all;
    struct list_node in_series;
    struct series *series;
    uint64_t number;
    uint64_t ordinal;           /* how many its series had before it */
    struct record_event fields; /* borrows from bytes */
    uint32_t size_bytes;
    uint8_t bytes[]; /* as in its frame of an image */
};

const char *events_action_name(enum event_action action);
bool events_action_is_in(enum event_action action, enum events_list list);

/* Look-ups; NULL when there is none. Borrowed until the next events_add(). */
const struct stored_event *events_after(const struct state *s, uint64_t number);
const struct stored_event *events_newest(const struct state *s);
const struct stored_event *events_next(const struct stored_event *e);
const struct stored_event *events_prev(const struct stored_event *e);
/* Of the oldest event that a series still has: how many it has lost. Else 0. */
uint64_t events_dropped_before(const struct stored_event *e);

/* --- Verbs --- */

/* Gives how many older ones had to make room for it. A notice of dead letters or of missed
 * messages also settles its queue's struct notified. */
uint32_t events_add(struct state *s, const struct record_event *fields);
/* A message of q has become a dead letter, here or in another queue. */
void events_count_dead_letter(struct state *s, struct queue *q);

/* --- For src/queue alone; the bytes are in man/holdfast-files.5. A decoder sets the
 * reader bad, and borrows. --- */

struct undo_record;
struct events *events_new(void);
void events_free(struct events *events);
void events_undo(struct state *s, const struct undo_record *undo);
void events_encode(struct bytes *out, const struct record_event *fields);
void events_decode(struct reader *r, struct record_event *ret_fields);
enum status snapshot_event_get(struct state *s, struct reader *r) MUST_USE;
/* False: it is all zero, and needs no frame. */
bool snapshot_notified_put(struct bytes *out, const struct notified *notified);
/* Of the queue that was read last, which may be NULL. */
enum status snapshot_notified_get(struct queue *q, struct reader *r) MUST_USE;
uint64_t digest_events(uint64_t h, const struct state *s);

#endif
