/* Determines the delivery order of a queue's waiting messages. A message is deliverable when its
 * ready time has passed, its message key permits it (queue/message/keys.h), and no paged-out
 * message precedes it (queue/backlog/backlog.h). waiting.c defines the order, and keys.c and
 * backlog.c must be kept consistent with it. All functions here return only resident messages. */
#ifndef HF_QUEUE_WAITING_H
#define HF_QUEUE_WAITING_H

#include "queue/state.h"

/* Initializes an empty tree of waiting messages. Only index.c calls this and the next
 * two functions. */
void waiting_init(struct tree *waiting);

/* Inserts a message into the queue's waiting tree. */
void waiting_add(struct queue *q, struct message *m);

/* Removes a message from the queue's waiting tree. */
void waiting_remove(struct queue *q, struct message *m);
/* Returns true if a waiting message has the same priority, ready time and order number
 * as m, which is not yet in the queue. These three must be unique together. */
bool waiting_is_taken(const struct queue *q, const struct message *m);

/* Returns the next message to deliver at now_ms, or NULL. See also keys_search_is_interrupted(). */
struct message *waiting_ready(const struct queue *q, uint64_t now_ms);
/* Works like waiting_ready(), but for a receive request whose reply contains several
 * messages. m is the last message added to that reply, or NULL. If key-mode is
 * `ordered`, the reply may also include the next message with the same key as m. */
struct message *
waiting_ready_in_batch(const struct queue *q, const struct message *m, uint64_t now_ms);
/* Iterates over all messages that are ready at now_ms, ignoring message keys and paged-out
 * messages. Returns the message that follows `after`, or the first message if after is NULL.
 * Returns NULL at the end. */
struct message *waiting_due(const struct queue *q, const struct message *after, uint64_t now_ms);
/* Returns true if key-limit allows the waiting message m to go back in flight out of
 * turn, as when a client extends a lease that has expired. */
bool waiting_may_be_unacked(const struct message *m);
/* Returns the earliest ready time after after_ms, or UINT64_MAX if there is none. */
uint64_t waiting_next_ms(const struct queue *q, uint64_t after_ms);

/* Returns the first waiting message, whether ready or delayed, or NULL. */
struct message *waiting_first(const struct queue *q);

/* Returns the waiting message after m, or NULL. */
struct message *waiting_next(const struct message *m);

/* Returns the first waiting message whose priority value is at least `priority`, or
 * NULL. */
struct message *waiting_first_of(const struct queue *q, uint8_t priority);

/* Returns the last waiting message that has this priority and a ready time up to until_ms,
 * or else the last message of an earlier priority. Returns NULL if there is none. */
struct message *waiting_last_until(const struct queue *q, uint8_t priority, uint64_t until_ms);

/* An iterator over the messages with after_ms < ready time <= until_ms. It can be
 * suspended and resumed even if the last visited message has been moved or removed. */
struct waiting_walk {
    uint64_t after_ms;
    uint64_t until_ms;
    struct waiting_position {
        struct message_fields fields;
        uint64_t ready_ms;
        uint64_t order;
    } last; /* The sort key of the last visited message. */
};

/* Returns a new iterator for the given range of ready times. */
struct waiting_walk waiting_walk(uint64_t after_ms, uint64_t until_ms);
/* Returns the first message in the iterator's time range that it has not visited yet,
 * or NULL. */
struct message *waiting_walk_resume(const struct queue *q, const struct waiting_walk *walk);
/* Records m, which must still be waiting, as the last visited message. Returns the next
 * message in the iterator's time range, or NULL. */
struct message *waiting_walk_next(struct waiting_walk *walk, const struct message *m);

/* Returns true if q orders its requeued messages like a quorum queue of RabbitMQ. */
static inline bool
waiting_has_quorum_order(const struct queue *q)
{
    return q->settings[SETTING_MAX_PRIORITY] == MAX_PRIORITY_QUORUM;
}

/* Returns true if q requeues failed messages at its back, because it has the quorum order and no
 * delivery limit that would end their retries. */
bool waiting_requeues_at_back(const struct queue *q);

/* --- Searches for messages other than the first (broker/delivery/selective.h) --- */

/* A position in the delivery order of one priority. */
struct waiting_place {
    uint64_t ready_ms;
    uint64_t order;
};

/* The positions from `from` up to but not including `to`. */
struct waiting_range {
    struct waiting_place from;
    struct waiting_place to;
};

#define WAITING_RANGE_EMPTY ((struct waiting_range){{0, 0}, {0, 0}})

/* Tells consumers that search a queue (broker/delivery/selective.h) which positions they must
 * examine again. The queue reports a position when a message there starts to wait, or becomes the
 * next message of its message key. The broker reads the reports, and then resets has_any,
 * `priorities` and `ranges`. The arrays are indexed by priority. */
struct waiting_changes {
    bool has_any; /* True if any message was reported. */
    /* Bit p is set if ranges[p] may contain a position. */
    uint32_t priorities;
    /* A range that contains all reported positions that precede `ends`. */
    struct waiting_range ranges[MESSAGE_PRIORITIES + 1];
    /* The furthest position that any consumer's search has reached. The broker sets it. */
    struct waiting_place ends[MESSAGE_PRIORITIES + 1];
};

static inline struct waiting_place
waiting_place_of(const struct message *m)
{
    return (struct waiting_place){m->ready_ms, m->order};
}

static inline bool
waiting_place_precedes(struct waiting_place a, struct waiting_place b)
{
    return a.ready_ms != b.ready_ms ? a.ready_ms < b.ready_ms : a.order < b.order;
}

static inline bool
waiting_range_is_empty(struct waiting_range range)
{
    return !waiting_place_precedes(range.from, range.to);
}

/* Makes *range the smallest range that also contains `more`. */
void waiting_range_extend(struct waiting_range *range, struct waiting_range more);

/* Adds the position of the waiting message m to `changes`. */
void waiting_report(struct waiting_changes *changes, const struct message *m);

/* Adds all positions to `changes`. */
void waiting_report_all(struct waiting_changes *changes);

/* Returns the first waiting message that has this priority and is not before `place`, or NULL. */
struct message *waiting_from(const struct queue *q, uint8_t priority, struct waiting_place place);

/* Returns true if the queue's key-mode allows the waiting message m to be delivered at now_ms, even
 * if m is not first in the queue. Only the next message of each message key qualifies, unless
 * keys_allow_overtaking(). */
bool waiting_key_allows(const struct message *m, uint64_t now_ms);

/* Changes message.awaits_withdrawn (queue/jobs/withdrawn.h) in a waiting message. No function here
 * selects a message for delivery while that is set. */
void waiting_set_awaits_withdrawn(struct message *m, bool awaits);

#endif
