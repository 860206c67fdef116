/* Declares the state operations, which are the functions that change the messages and
 * sessions of the replicated state. Include queue/state.h instead of this header.
 *
 * state_apply() calls these operations for each record of a log entry. On the leader,
 * the broker calls them directly and encodes the record separately, which avoids
 * looking up the message or session a second time.
 *
 * Before it changes an object, an operation lets a snapshot in progress write the old
 * version, and adds undo records if there is an undo log. now_ms is always the
 * timestamp of the log entry. */
#ifndef HF_QUEUE_OPS_H
#define HF_QUEUE_OPS_H

#include "queue/model.h"

struct state;

/* Creates a waiting message and returns it. Takes ownership of the reference `body`,
 * which must hold the body, key, attributes and envelope with the sizes in
 * publish->fields. Does not read publish->key, publish->body or publish->attributes. */
struct message *queue_publish(struct state *s,
                              struct queue *q,
                              const struct record_publish *publish,
                              struct blob *body);
/* Works like queue_publish() for a message that is replayed from an archive. The
 * message is ready no earlier than now_ms, and its retention and time to live
 * restart. */
struct message *queue_replay(struct state *s,
                             struct queue *q,
                             const struct record_publish *publish,
                             struct blob *body,
                             uint64_t now_ms);
/* Delivers a waiting message to a session, as its newest unacknowledged message.
 *
 * If the message is durable, also sets the session's has_received flag. The delivery of
 * a durability-0 message is not replicated, so the leader must set that flag with
 * session_received() and log a separate record for it. */
void message_assign(struct state *s, struct message *m, struct session *to, uint64_t now_ms);
/* Leases a waiting message. No other consumer receives it until the lease ends or the
 * message is returned. */
void message_lease(struct state *s,
                   struct message *m,
                   const struct record_lease *lease,
                   uint64_t now_ms);
/* Changes the end of a lease, and possibly its number. If the message is already
 * waiting again, reinstates the lease without counting a delivery. */
void message_extend(struct state *s, struct message *m, const struct record_lease *lease);
/* Changes the ready time of a waiting message, which keeps its order number. */
void message_reschedule(struct state *s, struct message *m, uint64_t ready_ms);
/* Requeues an unacknowledged message or a dead letter. It is ready at now_ms, and
 * `order` is its new number in the delivery order. */
void message_release(struct state *s, struct message *m, uint64_t order, uint64_t now_ms);
/* Moves a dead letter or a waiting message to the queue `to`, where it waits like a new
 * message. Resets its delivery and retry counts and restarts its expiry. If `to` is another queue
 * that already has a message with this id (a topic copy or a replay), removes m
 * instead. A delayed message keeps its ready time, and its expiry restarts at that time,
 * unless it returns to the queue that dead-lettered it. */
void message_redrive(
    struct state *s, struct message *m, struct queue *to, uint64_t order, uint64_t now_ms);
/* Removes a message in any state, and counts it in its queue's ledger (queue/message/ledger.h). The
 * reason decides whether it enters the trash. The caller must not access m afterwards. */
void message_remove(struct state *s, struct message *m, enum removal_reason reason);
/* Makes a waiting message ready at now_ms, with this order number. */
void message_promote(struct state *s, struct message *m, uint64_t order, uint64_t now_ms);
/* Stores a consumer's failure reason with a message that has a history. If that failure has
 * dead-lettered the message, also stores the reason with the outcome. */
void message_set_reason(struct state *s, struct message *m, struct slice text);
/* Makes a durable message a dead letter in its own queue. */
void message_to_dlq(struct state *s, struct message *m, enum dead_reason reason, uint64_t now_ms);

/* --- Failed deliveries (queue/message/requeue.c) --- */

/* Says whether a message is to blame for a delivery that ended without an ack. This
 * decides whether the message can be dead-lettered. */
enum blame {
    BLAME_FAILURE, /* The message has failed, so it is dead-lettered at its limit. */
    /* The consumer was lost while it had only this message, which may have crashed it.
     * The message is dead-lettered at its limit. */
    BLAME_SOLO_LOSS,
    /* The consumer was lost while it had several messages. Any of them may be the
     * cause, so this message is always requeued. */
    BLAME_SHARED_LOSS,
    BLAME_NONE, /* The consumer has left on purpose, so the message is always requeued. */
};

struct requeue {
    uint64_t now_ms;
    /* The earliest time of redelivery, or 0 to use the queue's retry delay. */
    uint64_t ready_ms;
    /* The order number (message.order) that the next requeued message gets. It is
     * incremented for each message that uses it. */
    uint64_t order;
    /* The order number for the next message that moves to the dead-letter queue.
     * Incremented on use. */
    uint64_t dead_order;
    /* The event to add to the history of each requeued message, as an enum
     * msg_history_kind. */
    uint8_t kind;
    /* If set, the message was never sent or is snoozed, so the delivery does not count. */
    bool is_unseen;
    bool is_retry;       /* If set, the failure counts towards max-deliveries=auto. */
    bool is_excused;     /* If set, the delivery does not count towards max-deliveries. */
    bool restarts_wait;  /* If set, a message with a wait limit gets a new due time. */
    bool never_discards; /* If set, METADATA_DROPS_REJECTED does not apply. */
    enum blame blame;
    /* Leader only, may be NULL. Called for each message that becomes waiting, possibly
     * in another queue. */
    void (*waits_cb)(void *ctx, struct message *m);
    /* Leader only, may be NULL. Called for each message just before it becomes a dead letter. */
    void (*dead_letter_cb)(void *ctx, const struct message *m, enum dead_reason reason);
    /* Leader only, may be NULL. Called with `kind` for each message whose delivery counts,
     * while the message is still in flight. */
    void (*counts_cb)(void *ctx, const struct message *m, uint8_t kind);
    void *ctx;
};

/* Requeues an in-flight message, or calls message_dead_letter() if it has reached
 * max-deliveries. The delivery does not count if the message was blocked behind
 * an earlier message with the same ordered key. */
void message_requeue(struct state *s, struct message *m, struct requeue *how);
/* Applies a RETURN record with message_requeue(). The caller sets how->now_ms and the
 * callbacks, and this function takes the other parameters from the record. */
void message_return(struct state *s,
                    struct message *m,
                    const struct record_return *back,
                    struct requeue *how);
/* Returns the delay before a message's nth delayed retry, counted from 1. It starts at
 * retry-delay-secs, or at default_secs if that is 0, and doubles with each retry up to
 * retry-delay-max-secs, or retry-delay-secs if that is larger. The result includes the jitter. */
uint64_t message_backoff_ms(const struct message *m, uint64_t default_secs, uint32_t nth);
/* Applies the queue's dead-letter policy. The message becomes a dead letter in its own
 * queue, moves to the dead-letter queue, or is removed. With the reason DEAD_DAMAGED, it is
 * neither moved nor discarded by the policy, so that no consumer receives it. */
void message_dead_letter(struct state *s,
                         struct message *m,
                         enum dead_reason reason,
                         struct requeue *how);
/* Requeues the count durable messages whose leases end first. All these leases must
 * have expired at how->now_ms. */
void queue_end_leases(struct state *s, struct queue *q, uint32_t count, struct requeue *how);

/* --- Sessions --- */

/* Creates a connected session and returns it. Its id must be unused, and its number
 * must be at least q->next_session. */
struct session *
session_open(struct state *s, struct queue *q, const struct record_session *fields, bool is_link);
/* Reconnects a saved session with a new id, capacity and credential. The old id becomes prev_id. */
void session_resume(struct state *s, struct session *x, const struct record_session *resume);
/* Reconnects a saved session without changing its id. */
void session_connect(struct state *s, struct session *x);

/* Sets the maximum number of unacknowledged messages, 1 to LIMIT_CAPACITY. */
void session_set_capacity(struct state *s, struct session *x, uint32_t capacity);

/* Marks a session as saved (disconnected but resumable), and starts or restarts its
 * timeout at now_ms. */
void session_save(struct state *s, struct session *x, uint64_t now_ms);
/* Requeues the session's unacknowledged messages and deletes the session. It dead-letters
 * none of them, because the leader logs a RETURN record first for each message that may be to
 * blame. Durable messages get their new order numbers first, in delivery order, so that all nodes
 * assign the same numbers. Durability-0 messages, which only the leader has, get the
 * following numbers. */
void session_end(struct state *s, struct session *x, struct requeue *how);
/* Works like session_end(), but the message histories record that an operator ended the
 * session. */
void session_close(struct state *s, struct session *x, struct requeue *how);

/* Records that the session has received a message. */
void session_received(struct state *s, struct session *x);

/* Removes the durability-0 messages of all queues without a log record or undo record,
 * and updates the counts of their sessions. The caller must update the broker's own
 * state. */
void state_drop_volatile(struct state *s);

/* Returns the number of durability-0 messages in all queues. */
uint64_t state_count_volatile(const struct state *s);

/* Works like state_drop_volatile() for one queue. */
void queue_drop_volatile(struct state *s, struct queue *q);

#endif
