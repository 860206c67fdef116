/* Places: putting messages, sessions and queues where they belong, and nothing else.
 *
 * Lists, trees, maps and counters change here only. No journal and no image: the verbs,
 * the rollback and the image loader all stand on this, each with its own reasons. For
 * src/queue alone; others use queue/state.h. */
#ifndef HF_QUEUE_INDEX_H
#define HF_QUEUE_INDEX_H

#include "queue/state.h"

/* All that a move changes. Reading the spot of a message and placing it there again
 * gives the same state. */
struct message_position {
    struct queue *queue;
    uint64_t order;
    uint64_t ready_ms;
    uint64_t since; /* dead_ms, unacked_order or until_ms, by place */
    struct session *consumer;
    struct delivery_info given;
    uint32_t deliveries;
    enum message_state state;
    uint8_t dead_reason;
};

/* What the verbs change in a session that stays. */
struct session_fields {
    struct uuid id;
    struct uuid prev_id;
    uint64_t saved_ms;
    uint32_t capacity;
    bool has_prev;
    bool is_saved;
    bool has_received;
};

/* Pool. A new message is zeroed; to free it, it must be in MESSAGE_NONE (its body is
 * put). */
struct message *message_new(struct state *s) __attribute__((returns_nonnull));
void message_free(struct state *s, struct message *m);
void message_pool_fini(struct message_pool *pool);

struct message_position message_position(const struct message *m);
/* Where it is when it waits (again). */
struct message_position
message_waits_at(const struct message *m, uint64_t order, uint64_t ready_ms);
/* The handle of its last lease is void from here on. */
static inline void
position_void_handle(struct message_position *position)
{
    position->given.lease += position->given.lease > 0;
}
/* Retention and its time to live count from now. */
static inline void
position_renew(struct message_position *position,
               const struct message_fields *f,
               uint64_t now_ms)
{
    if (now_ms > f->received_ms)
        position->given.renewed_secs =
            (uint32_t)((now_ms - f->received_ms + 999) / 1000);
}
/* From its place to another one, or to and from MESSAGE_NONE. A held message goes where
 * its unacked_order belongs, which is the back unless something is taken back. */
void index_move_message(struct message *m, const struct message_position *to);

/* The last message that x holds up to that position; the list's head when there is
 * none. */
struct list_node *unacked_last_until(const struct session *x, uint64_t unacked_order);

struct session_fields session_fields(const struct session *x);
/* A session that is in no queue yet or no longer. */
void index_add_session(struct session *x);
/* It must hold nothing. */
void index_remove_session(struct session *x);
/* Changes the fields of a placed session. When its ids change, the previous one
 * counts as not forgotten. */
void session_set_fields(struct session *x, const struct session_fields *fields);
/* The previous id is accepted (again), or not. */
void session_link_prev(struct session *x);
void session_unlink_prev(struct session *x);

/* A new queue with no pins, in no state. */
struct queue *queue_new(uint32_t number) __attribute__((returns_nonnull));
/* The order of state->names. */
int queue_compare_names(const struct tree_node *a, const struct tree_node *b);
/* Into the state (a pin) and out of it (which gives the pin to the caller). */
void index_add_queue(struct state *s, struct queue *q);
void index_remove_queue(struct state *s, struct queue *q);
/* Among those of its topic. */
void index_add_subscription(struct subscription *sub);
/* Also of what follows from it. */
void index_set_setting(struct queue *q, enum setting_id id, uint64_t value);
/* Takes a pin back; the last one frees the queue and everything in it. */
void queue_unpin(struct state *s, struct queue *q);

#endif
