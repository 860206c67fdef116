/* Defines how the broker treats each kind of consumer that has a session.
 *
 * A login selects one constant policy, and the client's gateway reports that choice to each later
 * leader. The code that dispatches, settles and requeues messages reads the policy and never tests
 * the protocol. SQS and SMQ consumers have leases instead of sessions (broker/delivery/lease.h).
 * docs/guides/dead-letters.md shows the policies to users. */
#ifndef HF_BROKER_CONSUMER_POLICY_H
#define HF_BROKER_CONSUMER_POLICY_H

#include "rpc/reattach.h"

/* What happens to the unsettled messages of a consumer that closes without an error. */
enum close_effect {
    CLOSE_REQUEUES,     /* The deliveries count, but none of them has failed. */
    CLOSE_FAILS_OLDEST, /* The deliveries count, and the oldest one may have failed. */
    CLOSE_RELEASES,     /* The deliveries do not count. */
    /* The deliveries count, and the messages return to their old positions. The same applies if
     * the consumer is lost, so its messages are never isolated. */
    CLOSE_RESTORES,
};

struct consumer_policy {
    /* Each delivery needs credit, and the consumer shares its connection's output buffer. */
    bool uses_credit;
    /* The consumer is served round-robin, whatever the queue's dispatch setting is. */
    bool takes_turns;
    /* The consumer is served round-robin if the queue has dispatch=auto. */
    bool prefers_turns;
    /* The consumer may request a capacity of 0, or one above max-subscriber-capacity, which is
     * reduced. Lowering that setting would otherwise end each consumer at its next login. */
    bool allows_any_capacity;
    /* The consumer's prefetch must leave memory for publishes. Its client would otherwise block in a
     * publish, and never send the acks that free the memory. */
    bool leaves_memory;
    /* Every delivery includes the delivery count. */
    bool shows_delivery_count;
    /* A delivery shows whether an earlier consumer has received the message. */
    bool shows_acquired;
    /* Only an earlier delivery that counts makes a message acquired. */
    bool acquires_if_counted;

    /* A retry is delayed even if the queue has no retry-delay-secs. */
    bool has_default_backoff;
    /* The number of retries that precede that default back-off. */
    uint8_t immediate_retries;
    /* A retry that the consumer asks for counts towards max-deliveries=auto. */
    bool counts_retries;
    /* An ack timeout counts towards max-deliveries=auto. */
    bool counts_timeouts;
    /* A failed message keeps its position unless it is delayed. */
    bool failed_keeps_position;
    /* A message that was never sent keeps its position when the session ends. */
    bool unseen_keeps_position;

    /* METADATA_DROPS_REJECTED does not apply to the consumer's rejections. */
    bool reject_never_discards;
    /* The consumer may reject a message of durability 0, which deletes it. */
    bool may_reject_volatile;
    enum close_effect on_close;
    /* Lost deliveries count even if the queue has no max-deliveries
     * (broker/delivery/isolation.h). */
    bool always_counts_losses;
    /* A suspect is isolated only after it has used up max-deliveries. */
    bool isolates_late;
    /* The first isolation period of a suspect. */
    uint32_t isolation_ms;
    /* The number of periods in each round during which isolations may start. */
    uint8_t isolation_periods;
    /* The consumer never waits indefinitely for a batch to fill. */
    bool settles_partial_batches;
};

/* Returns the static policy for a kind of consumer. */
const struct consumer_policy *consumer_policy_of(enum consumer_kind kind);

#endif
