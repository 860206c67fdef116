/* Tracks the failed deliveries of a queue for the health monitor. The series of failures since the
 * last ack shows that consumers process nothing. The share of failures among the recent deliveries
 * shows that they process too little.
 *
 * The data is not replicated. A new leader starts without failures. Core thread only. */
#ifndef HF_BROKER_FAILURES_H
#define HF_BROKER_FAILURES_H

#include "queue/state.h"

/* The failures of a queue count as an outage when consumers have failed this many times and
 * on this many different messages. Rejections do not count, because they are deliberate. */
#define FAILURES_OUTAGE       3
/* The share of failures is high from this percentage, if there are FAILURES_MANY failures of
 * FAILURES_OUTAGE different messages. */
#define FAILURES_HIGH_PERCENT 25
#define FAILURES_MANY         10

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

/* The results of the deliveries in a period. */
struct failure_share {
    uint32_t failed; /* The loss of a consumer counts once. */
    uint32_t acked;
    uint8_t messages;   /* The different messages that have failed, up to FAILURES_MANY. */
    bool has_other_key; /* True if a failed message had no key, or not that of the one before. */
};

struct failures {
    struct failure_share previous;
    struct failure_share current;
    struct uuid current_ids[FAILURES_MANY];
    uint64_t current_ms; /* The start of the current period. */
    uint64_t high_ms;    /* Since when the share has been high, or 0 if it is not. */
    uint64_t acks;       /* The acks since the latest failure. */
    uint64_t given_up;   /* The queue's rejected and exhausted messages before the first failure. */
    /* The time of the latest failure, or the end of the longest back-off if that is later. */
    uint64_t due_ms;
    /* The fields from here to `ids` describe the series of failures since the last ack. */
    uint64_t deliveries;
    /* The number of times that a consumer has failed. The loss of a consumer counts once,
     * however many messages it had. */
    uint64_t events;
    uint64_t since_ms; /* The time of the first failure. */
    /* The time at which the failures reached the threshold FAILURES_OUTAGE, or 0 if
     * they have not. */
    uint64_t outage_ms;
    /* The number of different messages that have failed, up to FAILURES_OUTAGE. `ids`
     * contains their ids. */
    uint32_t messages;
    struct uuid ids[FAILURES_OUTAGE];
    bool has_other_key; /* True unless all these messages have the same key. */
    /* The next four fields describe the latest failure. */
    uint64_t key_hash; /* That of the message key. */
    enum delivery_failure cause;
    uint64_t session;  /* The consumer's session number, or 0 for a lease. */
    struct blob *text; /* The consumer's failure reason, or NULL. */
};

/* The recent outcomes of one queue's deliveries. */
struct failures_queue {
    struct failures *recent; /* NULL unless a delivery has failed recently. */
    uint64_t acked_ms;       /* The time of the last ack or leader change, or 0. */
    /* A decaying count of the acks up to acked_ms (broker/core/failures.c). */
    uint32_t recent_acks;
    uint32_t unlogged; /* The failed deliveries since the last leader_queue_replicate_ledger(). */
};

/* Returns the static name of a cause, as used in metric labels. */
const char *delivery_failure_name(enum delivery_failure cause);

/* Counts the end of a delivery if it is a failure. m must still be in flight. `kind` is the
 * enum msg_history_kind that says how the delivery ends. */
void failures_add(const struct message *m, uint8_t kind, uint64_t now_ms);

/* Keeps the queue's series of failures from ending while the requeued message m waits
 * for its retry, but at most for the larger of retry-delay-max-secs and retry-delay-secs. */
void failures_message_waits(const struct message *m, uint64_t now_ms);

/* Stores a new reference to the consumer's reason for the latest failure. */
void failures_set_text(struct leader_queue *lq, struct blob *text);

/* Counts an ack, which ends the series of failures, and sets lq->failures.acked_ms. The message
 * must still be in the queue. */
void failures_add_ack(struct leader_queue *lq, uint64_t now_ms);

/* Returns the results of the current and the previous period together. */
struct failure_share failures_share(const struct failures *f);

/* Returns the percentage of failures, rounded down, or 0 if there were none. */
uint32_t failure_share_percent(struct failure_share share);

/* Forgets all failures. */
void failures_clear(struct leader_queue *lq);

/* Returns the queue's failures, borrowed until the next call into the broker.
 * Returns NULL if there are none, if they are too old to matter, or on a follower. */
const struct failures *failures_current(const struct queue *q, uint64_t now_ms);

/* Returns true if one of the messages in f->ids is resident and still waiting or in flight. */
bool failures_have_message(const struct queue *q, const struct failures *f);

/* Returns the largest number of resident messages that share an ordered key with one of the
 * messages in f->ids, and that therefore wait for it. */
uint64_t failures_count_blocked(const struct queue *q, const struct failures *f);

/* Returns true if failures of a single message key would leave the queue's other work unaffected.
 * That is false if the queue has never had another key, and FAILURES_MANY messages are pending. */
bool failures_spare_other_keys(const struct queue *q);

/* Returns true if the queue has no record of recent failures. */
bool failures_queue_is_idle(const struct leader_queue *lq);

#endif
