/* Assigns messages to consumers and sends them to their connections.
 *
 * The first ready message goes to the first consumer with capacity. That consumer then moves behind
 * the others if its policy or the dispatch setting asks for round-robin. A consumer that cannot
 * accept every message instead searches for one when it is its turn (broker/delivery/selective.h).
 * The number of assignments per iteration is limited, and the remainder waits for the next
 * iteration. An assigned message is sent (emitted) while the connection's unsent bytes are below
 * half of its write queue limit. An empty write queue accepts one message of any size. */
#ifndef HF_BROKER_DISPATCH_H
#define HF_BROKER_DISPATCH_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct consumer;

/* The reason for which a connected consumer temporarily gets no new messages. */
enum restriction {
    RESTRICTION_NONE,
    /* A message that is suspected of crashing consumers is assigned to this consumer.
     * It is not sent until the consumer has settled its other messages
     * (broker/delivery/isolation.h). */
    RESTRICTION_DRAINING,
    /* The consumer's only message is suspected of crashing consumers. */
    RESTRICTION_SOLO,
    RESTRICTION_SUSPENDED, /* The consumer has stalled (broker/delivery/ack_timeout.h). */
    RESTRICTION_MEMORY,    /* See dispatch_must_leave_memory(). A settlement ends it. */
    /* A presettled consumer waits for deliveries to be sent. This does not end its drain. */
    RESTRICTION_UNSENT,
};

/* The state of one queue's dispatch. */
struct dispatch_queue {
    /* The consumers that can accept a message, in the order in which they are served:
     * stalled consumers last, then by consumer.round_robin_seq, and then by session number. */
    struct tree ready_consumers;
    struct list draining; /* AMQP links with a drain in progress. */
    /* The consumers that have prefetch left, but whose connections have yet to send earlier
     * deliveries. They are sorted by consumer.congested_ms. */
    struct list congested;
    /* The counter for round-robin dispatch. To move a consumer behind the others, the
     * broker increments the counter and copies it to consumer.round_robin_seq. */
    uint64_t round_robin_seq;
    /* The start time of the current isolation round, or 0. Rounds limit how much of the
     * time the queue spends on isolating messages that may crash consumers
     * (broker/delivery/isolation.h). */
    uint64_t isolation_round_ms;
    struct list_node in_dirty; /* The node in broker.dirty. */
    /* The number of selective consumers that can accept a message (broker/delivery/selective.h).
     * They are not in ready_consumers. */
    uint32_t ready_selective;
    /* If set, the next message goes to a long poll, if there is one, and not to a
     * consumer. */
    bool prefers_polls;
    bool is_held;       /* True from memory_note_held() until the next delivery. */
    uint16_t held_secs; /* The low bits of the time of the last memory_note_held(). */
};

/* Assigns ready messages to consumers and long polls, and schedules another call if
 * the current turn (broker/core/work.h) ends first. */
void dispatch(struct broker *b, struct leader_queue *lq);
/* Dispatches dirty queues until the current turn ends. A request calls this, so that its deliveries
 * share its commit. */
void dispatch_dirty(struct broker *b);
/* Leaves the dispatch of all dirty queues to their timers, which run in turn by tenant. */
void dispatch_schedule_dirty(struct broker *b);
/* Returns true if dispatch() will be called for the queue without any further event. */
bool dispatch_is_scheduled(const struct broker *b, const struct leader_queue *lq);
/* Sends the consumer's assigned messages as far as its write queue allows, and adds it
 * to or removes it from the queue's ready_consumers. Call it after a change to its
 * capacity, unacked messages, unsent bytes or connection. */
void consumer_update(struct broker *b, struct consumer *consumer);
/* Moves the consumer behind the other consumers in the order in which they are served. The
 * caller must call consumer_update(). */
void consumer_move_back(struct consumer *consumer);
/* Sets the number of the consumer's stalls (broker/delivery/ack_timeout.h). The caller must call
 * consumer_update(). */
void consumer_set_stalls(struct consumer *consumer, uint8_t stalls);
/* Stops new assignments to a connected consumer until the cluster time until_ms, and replaces
 * any earlier restriction. The caller must call consumer_update(). */
void consumer_restrict(struct broker *b,
                       struct consumer *consumer,
                       enum restriction restriction,
                       uint64_t until_ms);
/* Ends the consumer's restriction, if it has one. The caller must call consumer_update(). */
void consumer_unrestrict(struct broker *b, struct consumer *consumer);
/* Ends a restriction whose time is over, and dispatches the consumer's queue. */
void consumer_restriction_expired(struct broker *b, struct consumer *consumer);
/* Returns to the ready queue each unsent message that is suspected of crashing
 * consumers and waits for its consumer to settle other messages (broker/delivery/isolation.h).
 * Call it when the queue is paused, so that those messages are not sent. */
void dispatch_pause(struct broker *b, struct leader_queue *lq);
/* Restores the login order of the WebSocket consumers that are no longer served round-robin.
 * Call it after the queue's settings have changed. */
void dispatch_settings_changed(struct broker *b, struct leader_queue *lq);
/* Returns how many paged-out messages the waiting consumers and receive requests of a starved
 * queue can take now, from 1 to max. */
uint64_t dispatch_demand(const struct broker *b, const struct leader_queue *lq, uint64_t max);
/* Returns true if the waiting message m must wait for memory_is_at_reserve(), or if its queue has
 * twice as much in flight as its publisher may still store. In the second case, m may still go to a
 * consumer that has nothing in flight. */
bool dispatch_must_leave_memory(const struct broker *b, const struct message *m);
/* Returns true if the consumer can accept a message now. */
bool consumer_is_ready(const struct consumer *consumer);
/* The limits of the server that can keep messages from a consumer whose client would accept more. */
enum consumer_limit { CONSUMER_UNLIMITED, CONSUMER_AT_COUNT, CONSUMER_AT_MEMORY };

/* Returns the limit that the session is at. x may be NULL. */
enum consumer_limit consumer_limit_of(const struct session *x);
/* If m is the next message to be sent to the consumer (consumer->next_emit), makes the
 * following unacked message the next one. Call it before m leaves the consumer's
 * unacked list. */
void consumer_message_leaves(struct consumer *consumer, struct message *m);
/* Handles an RPC_PROGRESS signal, in which a network thread reports how many deliveries
 * and bytes it has sent to the client. Delivers more messages if that has freed space
 * in the write queue. `signal` is borrowed. */
void client_progress(struct broker *b, struct client *c, const struct signal *signal);
/* Posts a delivery and adds its size to the connection's unsent bytes. Takes ownership
 * of d. */
void
client_deliver(struct broker *b, struct client *c, struct delivery *d, uint64_t required_batch);
/* Creates a delivery for c, without a message id. The delivery gets its own reference
 * to `body`, which must also contain the message key and attributes that `fields`
 * describes. */
struct delivery *
delivery_new(const struct client *c, struct blob *body, const struct message_fields *fields);

/* Returns a new delivery of m to the client, which the caller must pass to client_deliver(). */
struct delivery *delivery_of(const struct client *c, const struct message *m);

/* Sends RPC_DRAINED to an AMQP link after its earlier deliveries. See struct drained for the
 * arguments. */
void client_report_drained(struct broker *b, struct client *c, uint64_t drain, enum failure code);

/* Initializes the lists of a queue that is starting. */
void dispatch_queue_init(struct leader_queue *lq);

/* Cancels dispatch_soon() for a queue whose leader state is being freed. */
void dispatch_queue_fini(struct leader_queue *lq);

/* Returns true if no dispatch_soon() is pending for the queue. */
bool dispatch_queue_is_idle(const struct leader_queue *lq);

#endif
