/* Contains the table of consumer policies. */
#include "broker/delivery/consumer_policy.h"

#include <assert.h>

/* clang-format off */
static const struct consumer_policy policies[CONSUMER_KIND_COUNT] = {
    [CONSUMER_WEBSOCKET_BASE] = {
        .has_default_backoff = true,
        .counts_retries = true,
        .on_close = CLOSE_REQUEUES,
        .isolation_ms = 5000,
        .isolation_periods = 6,
    },
    [CONSUMER_WEBSOCKET_EXTENDED] = {
        .allows_any_capacity = true,
        .prefers_turns = true,
        .shows_delivery_count = true,
        .has_default_backoff = true,
        .counts_retries = true,
        .counts_timeouts = true,
        .on_close = CLOSE_RELEASES,
        .isolation_ms = 5000,
        .isolation_periods = 6,
        .settles_partial_batches = true,
        .always_counts_losses = true,
    },
    [CONSUMER_AMQP_RESTRICTED] = {
        .uses_credit = true,
        .takes_turns = true,
        .shows_delivery_count = true,
        .unseen_keeps_position = true,
        .may_reject_volatile = true,
        .on_close = CLOSE_FAILS_OLDEST,
        /* The clients expect every delivery within the limit to be immediate. */
        .isolates_late = true,
        .isolation_ms = 2000,
        .isolation_periods = 1,
    },
    [CONSUMER_AMQP_PLAIN] = {
        .uses_credit = true,
        .takes_turns = true,
        .shows_delivery_count = true,
        .shows_acquired = true,
        .has_default_backoff = true,
        .immediate_retries = 1, /* A single rollback preserves the order. */
        .counts_retries = true,
        .failed_keeps_position = true,
        .unseen_keeps_position = true,
        .reject_never_discards = true,
        .may_reject_volatile = true,
        .on_close = CLOSE_RELEASES,
        /* The consumer may wait for a whole batch before it settles anything. */
        .isolation_ms = 2000,
        .isolation_periods = 1,
        .always_counts_losses = true,
    },
    [CONSUMER_AMQP_091] = {
        .uses_credit = true,
        .takes_turns = true,
        .shows_delivery_count = true,
        .shows_acquired = true,
        .acquires_if_counted = true,
        .leaves_memory = true,
        .failed_keeps_position = true,
        .unseen_keeps_position = true,
        .may_reject_volatile = true,
        .on_close = CLOSE_RESTORES,
    },
};
/* clang-format on */

const struct consumer_policy *
consumer_policy_of(enum consumer_kind kind)
{
    assert((unsigned)kind < CONSUMER_KIND_COUNT);
    return &policies[kind];
}
