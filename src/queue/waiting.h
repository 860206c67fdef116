/* Determines the delivery order of a queue's waiting messages. A message is deliverable
 * when its ready time has passed, its message key permits it (queue/keys.h), and no paged-out
 * message precedes it (queue/backlog.h). waiting.c defines the order, and keys.c and backlog.c
 * must be kept consistent with it. All functions here return only resident messages. */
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

/* Returns the next message to deliver at now_ms, or NULL. */
struct message *waiting_ready(const struct queue *q, uint64_t now_ms);
/* Works like waiting_ready(), but for a receive request whose reply contains several
 * messages. m is the last message added to that reply, or NULL. If key-mode is
 * `ordered`, the reply may also include the next message with the same key as m. */
struct message *
waiting_ready_in_batch(const struct queue *q, const struct message *m, uint64_t now_ms);
/* Iterates over all messages that are ready at now_ms, ignoring message keys and paged-out messages. Returns
 * the message that follows `after`, or the first message if after is NULL. Returns NULL
 * at the end. */
struct message *
waiting_due(const struct queue *q, const struct message *after, uint64_t now_ms);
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
struct message *
waiting_last_until(const struct queue *q, uint8_t priority, uint64_t until_ms);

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
struct message *waiting_walk_resume(const struct queue *q,
                                    const struct waiting_walk *walk);
/* Records m, which must still be waiting, as the last visited message. Returns the next
 * message in the iterator's time range, or NULL. */
struct message *waiting_walk_next(struct waiting_walk *walk, const struct message *m);

#endif
