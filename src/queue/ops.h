/* Verbs: the changes a message and a session can go through.
 *
 * apply() uses them for records; the broker calls them itself (with the object in hand,
 * no second look-up) and encodes the record beside. Each is journalled when there is a
 * journal and tells a running image first. now_ms is the stamp. Include queue/state.h.
 */
#ifndef HF_QUEUE_OPS_H
#define HF_QUEUE_OPS_H

#include "queue/model.h"

struct state;

/* Makes a message and puts it among the waiting ones. body: what struct message
 * keeps, as long as the fields say; the reference is taken. publish->key, body and
 * attributes are not read. */
struct message *queue_publish(struct state *s,
                              struct queue *q,
                              const struct record_publish *publish,
                              struct blob *body);
/* The same for one that comes again from an archive: it waits and expires like one that
 * is redriven now. */
struct message *queue_replay(struct state *s,
                             struct queue *q,
                             const struct record_publish *publish,
                             struct blob *body,
                             uint64_t now_ms);
/* To the back of what the session holds. A durable one also makes it has_received; for
 * one of durability 0 the leader calls session_received() with its record. */
void
message_assign(struct state *s, struct message *m, struct session *to, uint64_t now_ms);
/* From a waiting one on: nobody else gets it until then, unless it is given back. */
void message_lease(struct state *s,
                   struct message *m,
                   const struct record_lease *lease,
                   uint64_t now_ms);
/* The lease ends at another time, or (one that waits again) goes on; it may get a new
 * number. */
void
message_extend(struct state *s, struct message *m, const struct record_lease *lease);
/* A held or a dead one: back among the waiting ones with a new order and ready time. */
void
message_release(struct state *s, struct message *m, uint64_t order, uint64_t now_ms);
/* A dead letter, of its own queue or one that waits in another: it waits in the queue
 * `to` like a new one. Its delivery count and the time until it expires
 * both start again. When `to` has a copy of the
 * message already (of a topic, or replayed), that one stands for both and m is gone. */
void message_redrive(struct state *s,
                     struct message *m,
                     struct queue *to,
                     uint64_t order,
                     uint64_t now_ms);
/* Ack, delete, DLQ delete: gone. */
void message_remove(struct state *s, struct message *m);
/* A damaged one is dead as that, whatever the reason. */
void message_to_dlq(struct state *s,
                    struct message *m,
                    enum dead_reason reason,
                    uint64_t now_ms);

/* --- Messages that somebody had and did not finish (queue/requeue.c) --- */

struct requeue {
    uint64_t now_ms;
    uint64_t
        ready_ms;   /* when it may be given again; 0: after the queue's retry delay */
    uint64_t order; /* of the next one that waits in its queue; grows */
    uint64_t dead_order; /* of the next one that goes to queue_dead_target(); grows */
    uint8_t kind;        /* enum msg_history_kind */
    uint32_t exhausted;  /* counts those that were given too often */
    bool is_unseen;      /* it was sent to nobody, and does not count as given */
    /* Leader: is told of each that waits now, perhaps in another queue; or NULL. */
    void (*waits_cb)(void *ctx, struct message *m);
    /* The same of the queue of each that becomes a dead letter. */
    void (*dead_letter_cb)(void *ctx, const struct queue *q);
    void *ctx;
};

/* A held or leased one: waits again, or dies because it was given too often. */
void message_requeue(struct state *s, struct message *m, struct requeue *how);
/* By the queue's settings a dead letter, here or in another queue, or gone. */
void message_dead_letter(struct state *s,
                         struct message *m,
                         enum dead_reason reason,
                         struct requeue *how);
/* The count durable ones whose leases end first, all of which are over. */
void
queue_end_leases(struct state *s, struct queue *q, uint32_t count, struct requeue *how);

/* --- Sessions --- */

struct session *session_open(struct state *s,
                             struct queue *q,
                             const struct record_session *fields,
                             bool is_link);
/* Saved no longer; the old id becomes prev_id. */
void session_resume(struct state *s,
                    struct session *x,
                    const struct uuid *id,
                    uint32_t capacity);
/* Saved no longer, with the same id. */
void session_connect(struct state *s, struct session *x);
void session_forget_prev(struct session *x); /* leader's own, not replicated: after a
                                                resume under the same leader the old id
                                                is no longer accepted by the broker */
void session_set_capacity(struct state *s, struct session *x, uint32_t capacity);
void session_save(struct state *s, struct session *x, uint64_t now_ms);
/* What it holds comes back, and the session is gone. Durable messages get their orders
 * first, in the order held, as on every node; those of durability 0, which only the
 * leader knows, get the ones after these. */
void session_end(struct state *s, struct session *x, struct requeue *how);
/* The same, decided by an operator. */
void session_close(struct state *s, struct session *x, struct requeue *how);
void session_received(struct state *s, struct session *x);

/* Leader: takes out all messages of durability 0 (no record, no journal). Their
 * sessions' counts follow. Broker parts (leader pointers) are the caller's. */
void state_drop_volatile(struct state *s);
void queue_drop_volatile(struct state *s, struct queue *q);

#endif
