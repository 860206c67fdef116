/* Defines how the broker treats each kind of consumer that has a session.
 *
 * A login selects one constant policy, and the client's gateway reports that choice to each later
 * leader. The code that dispatches, settles and requeues messages reads the policy and never tests
 * the protocol. SQS and SMQ consumers have leases instead of sessions (broker/delivery/lease.h).
 * holdfast-retries(7) shows the policies to users.
 *
 * A field exists only if a specification or a real client needs the difference. */
#ifndef HF_BROKER_CONSUMER_POLICY_H
#define HF_BROKER_CONSUMER_POLICY_H

#include "rpc/reattach.h"

/* What happens to the unsettled messages of a consumer that closes without an error. */
enum close_effect {
    CLOSE_REQUEUES,     /* The deliveries count, but none of them has failed. */
    CLOSE_FAILS_OLDEST, /* The deliveries count, and the oldest one may have failed. */
    CLOSE_RELEASES,     /* The deliveries do not count. */
    /* The messages return to their old positions, and at least the oldest one has failed. The same
     * applies if the consumer is lost. */
    CLOSE_RESTORES,
};

/* When the deliveries that are lost with a consumer count, and lead to the isolation of their
 * messages (broker/delivery/isolation.h). */
enum isolation_rule {
    ISOLATE_NEVER,
    ISOLATE_ALWAYS,
    ISOLATE_WITH_LIMIT, /* Only if max-deliveries is a number. */
    /* Like ISOLATE_WITH_LIMIT, but a message is isolated only after it has used up that number,
     * because the clients expect every delivery within the limit to be immediate. */
    ISOLATE_BEYOND_LIMIT,
};

struct consumer_policy {
    /* The consumer has none of the extensions of the base protocol. It sees a delivery count only if
     * the queue uses an extension, dispatch=auto fills it before the next consumer, and its
     * capacity must be from 1 to max-subscriber-capacity. If it is lost without isolation, its
     * oldest message returns last. */
    bool is_basic;
    /* The consumer is a link. Each delivery needs credit, and shares the connection's output buffer.
     * It always takes turns, because the selectors and groups of other links need a turn too. It
     * may reject a message of durability 0, and its unsent messages keep their positions. */
    bool is_link;
    /* An ack timeout ends the consumer, because its client cannot learn that one delivery has ended. */
    bool ends_at_timeout;
    /* The consumer's retries have a default back-off. They and its ack timeouts count towards
     * max-deliveries=auto. */
    bool counts_retries;
    /* A failed message keeps its position unless it is delayed. A default back-off starts only at
     * the second retry, so that a single rollback preserves the order. */
    bool failed_keeps_position;
    /* METADATA_DROPS_REJECTED does not apply to the consumer's rejections. */
    bool reject_never_discards;
    /* The consumer never waits indefinitely for a batch to fill. */
    bool settles_partial_batches;
    enum close_effect on_close;
    enum isolation_rule isolation;
};

/* Returns the static policy for a kind of consumer. */
const struct consumer_policy *consumer_policy_of(enum consumer_kind kind);

#endif
