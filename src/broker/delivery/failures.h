/* Tracks the deliveries of a queue that have failed since its last ack, so that the health
 * monitor can report consumers that no longer process anything.
 *
 * The data is not replicated. A new leader starts without failures. Core thread only. */
#ifndef HF_BROKER_FAILURES_H
#define HF_BROKER_FAILURES_H

#include "queue/state.h"

/* The failures of a queue count as an outage when consumers have failed this many times and
 * on this many different messages. */
#define FAILURES_OUTAGE 3

struct leader_queue;

enum delivery_failure {
    DELIVERY_NO_FAILURE,
    DELIVERY_REJECTED,
    DELIVERY_RETRIED, /* The consumer asked for a retry or released the message. */
    DELIVERY_LEASE_EXPIRED,
    DELIVERY_CONSUMER_LOST,
    DELIVERY_ACK_TIMEOUT,
    DELIVERY_FAILURE_COUNT
};

/* A series of failed deliveries without an ack between them. All fields are zero if there is
 * no such series. */
struct failures {
    uint64_t deliveries;
    /* The number of times that a consumer has failed. The loss of a consumer counts once,
     * however many messages it had. */
    uint64_t events;
    uint64_t since_ms; /* The time of the first failure. */
    /* The time of the latest failure, or the end of the longest back-off if that is later. */
    uint64_t due_ms;
    /* The time at which the failures reached the threshold FAILURES_OUTAGE, or 0 if
     * they have not. */
    uint64_t outage_ms;
    /* The number of different messages that have failed, up to FAILURES_OUTAGE. `ids`
     * contains their ids. */
    uint32_t messages;
    struct uuid ids[FAILURES_OUTAGE];
    /* The next three fields describe the latest failure. */
    enum delivery_failure cause;
    uint64_t session;  /* The consumer's session number, or 0 for a lease. */
    struct blob *text; /* The consumer's failure reason, or NULL. */
};

/* Returns the static name of a cause, as used in metric labels. */
const char *delivery_failure_name(enum delivery_failure cause);

/* Counts the end of a delivery if it is a failure. m must still be in flight. `kind` is the
 * enum msg_history_kind that says how the delivery ends. */
void failures_add(const struct message *m, uint8_t kind, uint64_t now_ms);

/* Keeps the queue's series of failures from ending while the requeued message m waits
 * for its retry. At most retry-delay-max-secs of that wait are taken into account. */
void failures_message_waits(const struct message *m, uint64_t now_ms);

/* Stores a new reference to the consumer's reason for the latest failure. */
void failures_set_text(struct leader_queue *lq, struct blob *text);

/* Ends the series of failures, for example because a message was acknowledged. */
void failures_clear(struct leader_queue *lq);

/* Returns the queue's series of failures, borrowed until the next call into the broker.
 * Returns NULL if there is none, if it is too old to matter, or on a follower. */
const struct failures *failures_current(const struct queue *q, uint64_t now_ms);

/* Returns true if one of the messages in f->ids is resident and still waiting or in flight. */
bool failures_have_message(const struct queue *q, const struct failures *f);

/* Returns the largest number of resident messages that share an ordered key with one of the
 * messages in f->ids, and that therefore wait for it. */
uint64_t failures_count_blocked(const struct queue *q, const struct failures *f);

#endif
