/* Derives an outage of a queue's HTTP endpoint from its snoozes, for the problem "endpoint-down".
 *
 * `holdfastctl forward` snoozes each message that its endpoint cannot accept, with a reason that
 * begins with OUTAGE_REASON_PREFIX. Other snoozes are ordinary, because a job may wait for anything.
 * An outage is a series of such snoozes without an ack or a rejection.
 *
 * The data is not replicated, so a new leader starts without an outage. Core thread only. */
#ifndef HF_BROKER_OUTAGE_H
#define HF_BROKER_OUTAGE_H

#include "queue/state.h"

#define OUTAGE_REASON_PREFIX "HTTP "
/* An outage is a problem when its snoozes span this time. */
#define OUTAGE_LONG_MS       (UINT64_C(5) * 60 * 1000)

struct leader_queue;
struct settle_fields;

/* The times are cluster time. */
struct outage {
    uint64_t first_ms;
    uint64_t last_ms;
    uint64_t end_ms;     /* The outage ends then, unless another snooze arrives. */
    struct blob *reason; /* That of the last snooze. */
};

/* Begins, continues or ends the queue's outage for a consumer's settlement. */
void outage_add(struct leader_queue *lq, const struct settle_fields *settle, uint64_t now_ms);

/* Returns the queue's outage if it has lasted for OUTAGE_LONG_MS, and otherwise NULL. The result is
 * borrowed until the next call into the broker. */
const struct outage *outage_if_long(const struct queue *q, uint64_t now_ms);

/* Forgets the queue's outage, if it has one. */
void outage_clear(struct leader_queue *lq);

#endif
