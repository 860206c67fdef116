/* The state of a consumer, which two modules share. consumer.c runs on the connection's
 * thread and maintains the session. handlers.c runs the application's handlers on other
 * threads. They exchange messages through the set in unacked.h.
 *
 * A consumer has a fixed number of slots. A message occupies a slot from its arrival
 * until its handler has returned and the application has settled it. Cancelling the
 * message does not free the slot. The consumer asks the server for new messages only
 * for its free slots, so a consumer whose handlers all hang receives no messages.
 *
 * All functions require the client's lock. */
#ifndef HF_CLIENT_CONSUMER_H
#define HF_CLIENT_CONSUMER_H

#include "client/connection.h"
#include "client/delivery.h"

struct holdfast_consumer {
    struct connection connection;
    /* The options with defaults applied. batch_size is 1 without a batch handler. */
    struct holdfast_consume_options options;
    struct unacked_set unacked_set;
    struct holdfast_error error;

    /* The state of the handlers. */
    pthread_t *threads;
    size_t thread_count;
    pthread_cond_t work;    /* Idle handler threads wait for this condition. */
    struct list deliveries; /* The application's messages, oldest first. */
    size_t delivery_count;
    /* cancelled_calls counts the running handlers that have a cancelled message.
     * unused_batch_slots is the sum of batch_size minus the actual batch size over
     * those handlers. */
    size_t cancelled_calls;
    size_t unused_batch_slots;
    uint64_t started; /* The number of messages that have been passed to handlers. */
    uint64_t busy_ms; /* The time of the last activity or login. */
    /* The end of the grace period after holdfast_consumer_stop(), or CLIENT_NEVER. */
    uint64_t stop_by_ms;
    bool has_idled_out;
    /* Set when a message arrives while no slot is free. Cleared when a slot is free. */
    bool is_overfull;

    /* The state of the session. */
    char session[HOLDFAST_ID_SIZE]; /* The session id, or empty. */
    bool has_received;
    uint64_t refused_ms;       /* The time of the first rejected resume, or 0. */
    uint64_t ack_timeout_secs; /* The queue's setting at the last login, or 0. */

    /* The state of the current socket. */
    uint64_t capacity;        /* The capacity last sent to the server. */
    size_t capacity_requests; /* The capacity requests that wait for a reply. */
    /* If true, verdicts wait until the session's messages have been redelivered. */
    bool is_catching_up;
    /* The number of deliveries after which the server has resent all in-flight messages. */
    uint64_t resends_left;
    bool has_logged_out;
};

/* The callbacks that make a connection serve a consumer. */
extern const struct connection_role CONSUMER_ROLE;

/* Returns the number of messages that may be passed to handlers now. */
uint64_t consumer_startable(const struct holdfast_consumer *c);
/* Queues the ack or nack for the delivery d, unless the message was already settled or
 * cancelled. details may be NULL. The caller must call connection_wake() so that the
 * request is sent. */
void consumer_settle(struct holdfast_consumer *c,
                     struct client_delivery *d,
                     enum unacked_verdict verdict,
                     const struct nack_details *details);

/* Settles d if it is a withdrawn job that a handler has kept, and the option requeues_kept says that
 * the consumer does not wait for such messages. */
void consumer_release_kept(struct holdfast_consumer *c, struct client_delivery *d);

#endif
