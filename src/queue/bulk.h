/* Sweeps: one record about many messages.
 *
 * The record says which by a rule: all between two ids that are in a place and, of dead
 * ones, died for a reason, before a time, with a publisher key. So it stays small, and
 * every node finds the same ones, since it stands where the leader stood. How many it
 * has to find is in the record too: a node that finds others stops. Messages of
 * durability 0 are not swept by records: the leader takes them out by itself. */
#ifndef HF_QUEUE_BULK_H
#define HF_QUEUE_BULK_H

#include "queue/state.h"

#define BULK_STATE_WAITING   (1u << MESSAGE_WAITING)
#define BULK_STATE_IN_FLIGHT (1u << MESSAGE_UNACKED) /* leased ones too */
#define BULK_STATE_DEAD      (1u << MESSAGE_DEAD)

struct bulk_iterator {
    const struct record_bulk *fields;
    struct tree_node *next;
};

/* fields are borrowed until the end. Those before first are not looked at. */
void bulk_begin(struct bulk_iterator *bulk,
                const struct queue *q,
                const struct record_bulk *fields);
/* The next message up to last that fits, by id, or NULL; whatever its durability. The
 * caller may move or remove it. */
struct message *bulk_next(struct bulk_iterator *bulk);
bool bulk_matches(const struct record_bulk *fields, const struct message *m);

/* Applies the record: dead letters go back among the waiting ones, in the order of
 * their ids. Those that are damaged stay. */
void queue_redrive_some(struct state *s,
                        struct queue *q,
                        const struct record_bulk *fields,
                        uint64_t now_ms);
void queue_purge(struct state *s, struct queue *q, const struct record_bulk *fields);

#endif
