/* The interface between the copy loop of `migrate from` and `migrate to`, and its two sides.
 *
 * For each queue that has messages, the loop calls the source's receive_cb, which adds some to a
 * batch. The target's send_cb stores the batch, and then the source's settle_cb acknowledges it. A
 * batch can have messages of several queues. Only one batch is filled at a time.
 *
 * A callback prints its error with ctl_fail(), and returns the exit code. CTL_UNREACHABLE from a
 * source makes the loop discard the batch and call reset_cb. Any other failure ends the command. */
#ifndef HF_CTL_COMMANDS_MIGRATE_SIDE_H
#define HF_CTL_COMMANDS_MIGRATE_SIDE_H

#include "ctl/transport/foreign_broker.h"
#include "encoding/moved_message.h"

#define MIGRATE_UNACKED_MAX 1000 /* The most messages that a source may have sent without an ack. */
#define MIGRATE_BATCH_MESSAGES (MIGRATE_UNACKED_MAX / 2) /* A batch is sent from this length on. */
#define MIGRATE_TURN_MESSAGES                                                                      \
    50000 /* The most messages of one queue before the others have a turn. */
#define MIGRATE_BATCH_BYTES (16u << 20) /* A batch takes no further message from this size on. */

/* Decides when the messages of a queue are copied. */
enum migrate_rule {
    RULE_COPY,
    RULE_CONSUMED,  /* Another consumer has the queue. It is copied afterwards. */
    RULE_DELAY,     /* The messages expire into other queues, and are copied from there. */
    RULE_EXCHANGE,  /* A delayed exchange, which has only a count. */
    RULE_TEMPORARY, /* An exclusive or auto-delete queue, which is never consumed. */
    RULE_STREAM,    /* It is never consumed. */
};

struct migrate_queue {
    char name[FOREIGN_TEXT_BYTES]; /* The name that clients use on both sides. */
    enum migrate_rule rule;
    bool is_named; /* True if --queue selects it. */
    /* Set by the source: */
    uint64_t ready;   /* The messages that it would deliver now. */
    uint64_t pending; /* The delayed messages, and those that other consumers have. */
    bool has_dead_letter_exchange;
    bool has_ttl;              /* True if an argument or a policy sets a time to live. */
    bool has_expiring_message; /* True if its first message had a time to live. */
    uint64_t dead;             /* For this cluster, the dead letters that no consumer receives. */
    void *source_data;         /* NULL or memory from mem_alloc(), which the loop frees. */
    /* Set by the target: */
    bool is_missing;
    bool has_target_consumer;
    uint64_t
        capacity; /* How many more messages fit. It is UINT64_MAX unless the target changes it. */
    void *target_data; /* Like source_data. */
    /* Set by the loop: */
    uint64_t moved;
    uint64_t redelivered;
    uint64_t note_ms; /* When its wait for the target must be reported, or 0. */
    uint64_t unsent;  /* The received messages that are parked, or whose wait a signal has ended. */
    struct migrate_batch *parked; /* NULL or the received messages that wait for space. */
    uint64_t
        refused; /* The messages that stay at the source, because the target cannot store them. */
};

struct migrate_queues {
    struct migrate_queue **items;
    size_t count;
};

enum item_outcome {
    ITEM_UNSENT,
    ITEM_STORED,  /* The target has stored the message durably. */
    ITEM_REFUSED, /* The target will never accept the message. */
    ITEM_PARKED,  /* The message has moved to its queue's `parked`, with which it is settled. */
};

struct migrate_item {
    struct migrate_queue *queue;
    size_t offset;   /* The position of the message in migrate_batch.data. */
    uint64_t tag;    /* The source's own number for the message. */
    uint64_t number; /* The loop's number for it, which is the same in each try to store it. */
    uint64_t body_bytes;
    bool is_redelivered;
    enum item_outcome outcome;
};

struct migrate_batch {
    struct migrate_item items[MIGRATE_UNACKED_MAX];
    size_t count;
    struct bytes data;   /* The encoded messages, in the order of `items`. */
    char waits_for[512]; /* Why send_cb has left messages unsent, as a phrase for the user. */
    struct migrate_queue *full; /* Set with waits_for if the cause affects only this queue. */
};

/* An implementation embeds this struct as its first member. */
struct migrate_source {
    /* Adds the broker's queues with migrate_queues_get(). With --follow, it is called repeatedly. */
    enum ctl_exit (*list_cb)(struct migrate_source *s, struct migrate_queues *queues);
    /* Updates `ready`, `pending` and `rule` of each queue, and receives nothing. The counts omit the
     * messages that this source holds. */
    enum ctl_exit (*count_cb)(struct migrate_source *s, struct migrate_queues *queues);
    /* Corrects a `ready` of 0 that the broker has only assumed, or fails. It follows only the last
     * count, because it is slow. May be NULL. */
    enum ctl_exit (*verify_cb)(struct migrate_source *s, struct migrate_queues *queues);
    /* Adds about `wanted` messages of q to the batch, but never more than the batch takes. It
     * waits only briefly. Sets *ret_has_more if the source has sent or may have further ones, and is
     * then called again for q. If `wanted` is 0, it adds only messages that are already on their way. */
    enum ctl_exit (*receive_cb)(struct migrate_source *s,
                                struct migrate_queue *q,
                                uint64_t wanted,
                                struct migrate_batch *batch,
                                bool *ret_has_more);
    /* Acknowledges the items with ITEM_STORED. Hides those with ITEM_REFUSED from receive_cb until
     * close_cb. Returns those with ITEM_UNSENT to their queues, at the latest in close_cb. Those with
     * ITEM_PARKED stay hidden until a later call settles them. */
    enum ctl_exit (*settle_cb)(struct migrate_source *s, const struct migrate_batch *batch);
    /* Keeps the connection alive and the batch hidden. It is called repeatedly while the loop waits. */
    enum ctl_exit (*keep_alive_cb)(struct migrate_source *s, const struct migrate_batch *batch);
    /* Forgets all unacknowledged messages, and connects again. */
    enum ctl_exit (*reset_cb)(struct migrate_source *s);
    /* Appends one line for each other client that is connected. May be NULL. */
    void (*put_clients_cb)(struct migrate_source *s, struct bytes *out);
    /* Returns all unacknowledged messages to their queues, and frees s. */
    void (*close_cb)(struct migrate_source *s);
    /* If false, receive_cb is also called for more than `ready` messages, and for empty queues. */
    bool has_exact_counts;
};

/* An implementation embeds this struct as its first member. */
struct migrate_target {
    /* Updates `is_missing`, `has_target_consumer` and `capacity` of each queue. Returns
     * CTL_NO_LEADER silently if the target is unavailable, with the cause in o->state->silenced. */
    enum ctl_exit (*check_cb)(struct migrate_target *t, struct migrate_queues *queues);
    /* Tries once to store the items with ITEM_UNSENT in their order, and sets their outcomes. Prints a
     * note for each refusal. If the target is full or unavailable, it leaves items unsent, sets
     * batch->waits_for and returns CTL_DONE. The loop then calls it again. */
    enum ctl_exit (*send_cb)(struct migrate_target *t, struct migrate_batch *batch);
    void (*close_cb)(struct migrate_target *t); /* Frees t. */
};

/* Returns the queue with this name, which is added if it is new. */
struct migrate_queue *migrate_queues_get(struct migrate_queues *queues, const char *name);
/* Returns the queues for which keeps_cb is true. They are borrowed, so free only the array `items`. */
struct migrate_queues migrate_queues_select(const struct migrate_queues *queues,
                                            bool (*keeps_cb)(const struct migrate_queue *q));
/* Returns true if a time to live would make q a delay queue. */
bool migrate_queue_may_delay(const struct migrate_queue *q);
/* Frees the queues. */
void migrate_queues_fini(struct migrate_queues *queues);

/* Returns true if the batch takes no further message. */
bool migrate_batch_is_full(const struct migrate_batch *batch);
/* Copies a message into a batch that has fewer than MIGRATE_UNACKED_MAX. The caller sets the item's
 * `tag` and `is_redelivered`. */
struct migrate_item *migrate_batch_add(struct migrate_batch *batch,
                                       struct migrate_queue *q,
                                       const struct moved_message *m);
/* Returns the message of item i, which borrows from the batch. */
struct moved_message migrate_batch_message(const struct migrate_batch *batch, size_t i);
/* Returns the same message in its encoding. */
struct slice migrate_batch_encoded(const struct migrate_batch *batch, size_t i);
/* Sets ITEM_REFUSED, also for the later items of a FIFO group, and prints a note that names the
 * message and the reason. */
void migrate_batch_refuse(const struct options *o,
                          struct migrate_batch *batch,
                          size_t i,
                          const char *reason);
/* Moves all items of `from` to the end of the batch, which must have space for them. */
void migrate_batch_take(struct migrate_batch *batch, struct migrate_batch *from);
/* Removes all items. */
void migrate_batch_clear(struct migrate_batch *batch);

#endif
