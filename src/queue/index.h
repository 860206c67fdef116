/* Inserts messages, sessions and queues into the indexes of the state, and removes
 * them.
 *
 * Only these functions change the lists, trees, maps and counters. They do not update
 * the undo log or a snapshot in progress, because the state operations, the rollback
 * and the snapshot loader all build on them. This header is internal to src/queue.
 * Other code uses queue/state.h. */
#ifndef HF_QUEUE_INDEX_H
#define HF_QUEUE_INDEX_H

#include "queue/message/leased.h"
#include "queue/state.h"

/* A message's position: its queue, state, delivery order and all other fields that a
 * state change modifies. Moving a message back to a saved position restores its earlier
 * state exactly. */
struct message_position {
    struct queue *queue;
    uint64_t order;
    uint64_t ready_ms;
    /* Holds the message's dead_ms if it is dead, its unacked_order if it is
     * unacknowledged, or its until_ms if it is leased. */
    uint64_t since;
    struct session *consumer;
    struct credential credential; /* Used only if the message is leased. */
    struct delivery_info delivery;
    uint32_t deliveries;
    enum message_state state;
    uint8_t dead_reason;
    uint8_t priority; /* The level, or 0 if the message keeps its level. */
    /* The next two fields describe the change for the ledger (queue/message/ledger.h). */
    uint8_t removal;   /* For MESSAGE_NONE or a bin, an enum removal_reason. */
    bool is_uncounted; /* True if the queue also holds the message in another form. */
    bool has_outcome;  /* True if the change adds an outcome (queue/message/outcomes.h). */
    uint8_t outcome_dead_reason; /* An enum dead_reason if the change dead-letters the message. */
};

/* The fields that can change during the life of a session. */
struct session_fields {
    struct uuid id;
    struct uuid prev_id;
    uint64_t saved_ms;
    struct credential credential;
    uint32_t capacity;
    bool has_prev;
    bool is_saved;
    bool has_received;
};

/* Allocates a zeroed message from the state's message pool. */
struct message *message_new(struct state *s) __attribute__((returns_nonnull));

/* Works like message_new(), but bypasses the pool, which never shrinks. Messages with job ids use
 * it, so that the job index can reuse their memory after it has displaced them. */
struct message *message_new_unpooled(void) __attribute__((returns_nonnull));

/* Returns a message to the pool and releases its body and history. The message must be
 * in MESSAGE_NONE. */
void message_free(struct state *s, struct message *m);

/* Frees all chunks of the pool. */
void message_pool_fini(struct message_pool *pool);

/* Returns a copy of the message's queue, state and other mutable fields. */
static inline struct message_position
message_position(const struct message *m)
{
    return (struct message_position){
        .queue = m->queue,
        .order = m->order,
        .ready_ms = m->ready_ms,
        /* Copying this field also copies dead_ms and until_ms, because the three share
         * a union. */
        .since = m->unacked_order,
        .consumer = m->state == MESSAGE_UNACKED ? m->consumer : NULL,
        .credential = m->credential,
        .delivery = m->delivery,
        .deliveries = m->deliveries,
        .state = m->state,
        .dead_reason = m->dead_reason,
        .priority = m->fields.priority,
    };
}

/* Returns the mutable fields that the message would have as a waiting message with this
 * order number and ready time. */
struct message_position
message_waiting_position(const struct message *m, uint64_t order, uint64_t ready_ms);
/* Makes q the queue of the position, and sets the level that q gives to a message with these fields. */
static inline void
position_enter(struct message_position *position, const struct message_fields *f, struct queue *q)
{
    position->queue = q;
    position->priority = message_fields_level(f, q->settings[SETTING_MAX_PRIORITY]);
}
/* Invalidates the receipt handle of the message's last lease, if it had a lease. */
static inline void
position_invalidate_handle(struct message_position *position)
{
    if (position->delivery.lease > 0)
        position->delivery.lease = lease_number_after(position->delivery.lease);
}
/* Converts a time to the form of delivery_info.postponed_secs. */
static inline uint32_t
clock_secs(const struct message_fields *f, uint64_t at_ms)
{
    return (uint32_t)clamp_u64((excess_u64(at_ms, f->received_ms) + 999) / 1000, 1, UINT32_MAX);
}
/* Sets the due time, from which the retention period and message-ttl-ms count, and restarts the time
 * to live. */
static inline void
position_renew(struct message_position *position, const struct message_fields *f, uint64_t due_ms)
{
    struct delivery_info *d = &position->delivery;
    d->renewed_secs = d->postponed_secs = clock_secs(f, due_ms);
    uint64_t rounded_ms = f->received_ms + (uint64_t)1000 * d->renewed_secs;
    d->renewed_rounding_ms = min_u64(excess_u64(rounded_ms, due_ms), 1000) & 0x3ff;
}
/* Works like position_renew(), but a time to live continues, or starts no later than due_ms. */
static inline void
position_postpone(struct message_position *position,
                  const struct message_fields *f,
                  uint64_t due_ms)
{
    position->delivery.postponed_secs = clock_secs(f, due_ms);
    if (position->delivery.postponed_secs < position->delivery.renewed_secs)
        position_renew(position, f, due_ms);
}
/* Works like position_renew() for a message that enters a queue at now_ms and is due at due_ms. As
 * after a publish, a time to live of the kind TTL_TOTAL runs during the delay. */
static inline void
position_renew_delayed(struct message_position *position,
                       const struct message_fields *f,
                       uint64_t now_ms,
                       uint64_t due_ms)
{
    position_renew(position, f, now_ms);
    position_postpone(position, f, due_ms);
}
/* Sets *max to id if id is higher. */
static inline void
raise_max_id(struct uuid *max, const struct uuid *id)
{
    if (uuid_compare(id, max) > 0)
        *max = *id;
}
/* Sets a message's queue, state and other mutable fields to those in `to`, and updates
 * all indexes. The old state is MESSAGE_NONE for a new message, and the new state is
 * MESSAGE_NONE for a removal.
 *
 * An unacknowledged message is added at the end of its session's list. A rollback and the snapshot
 * loader add messages in any order, so they end with index_sort_unacked(). */
void index_move_message(struct message *m, const struct message_position *to);

/* Sets m->history_bytes and updates the counters. The message must be in a queue. */
void index_set_history_bytes(struct message *m, uint32_t bytes);

/* Sorts the list of each session by unacked_order. Returns false if two messages of a session have
 * the same value. The state must have no durability-0 messages. */
bool index_sort_unacked(struct state *s);

/* Returns a copy of the session's mutable fields. */
struct session_fields session_fields(const struct session *x);
/* Inserts a session into the indexes of x->queue. The session must not be in them
 * already. */
void index_add_session(struct session *x);
/* Removes a session from its queue's indexes without freeing it. The session must have
 * no unacknowledged messages. */
void index_remove_session(struct session *x);
/* Changes the fields of a session that is in its queue's indexes. */
void session_set_fields(struct session *x, const struct session_fields *fields);
/* Sets the name of a session, which has at most CONSUMER_NAME_BYTES. */
void session_set_name(struct session *x, struct slice name);

/* Allocates a queue that has no references (pins) and does not belong to a state. */
struct queue *queue_new(uint64_t number, struct slice name) __attribute__((returns_nonnull));
/* Compares two queues for state->dead_sources. */
int queue_compare_dead_targets(const struct tree_node *a, const struct tree_node *b);
/* Compares two queues for state->task_queues. */
int queue_compare_task_queues(const struct tree_node *a, const struct tree_node *b);
/* Updates s->task_queues after q was added or removed, or its tasks were replaced. */
void index_update_tasks(struct state *s, struct queue *q);
/* Compares two queues by name, for state->names. */
int queue_compare_names(const struct tree_node *a, const struct tree_node *b);
/* Compares two queues for state->numbers. */
int queue_compare_numbers(const struct tree_node *a, const struct tree_node *b);
/* Adds a queue to the state, which takes a reference (pin) to it. */
void index_add_queue(struct state *s, struct queue *q);

/* Removes a queue from the state and passes the state's reference (pin) to the caller.
 * A topic must have no subscriptions. */
void index_remove_queue(struct state *s, struct queue *q);
/* Changes a setting and updates the indexes that depend on it. */
void index_set_setting(struct state *s, struct queue *q, enum setting_id id, uint64_t value);
/* Releases a reference to a queue. Releasing the last one frees the queue and its
 * contents. */
void queue_unpin(struct state *s, struct queue *q);

#endif
