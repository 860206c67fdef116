/* Computes the overrides that the stored policies give to a declared queue or exchange.
 *
 * The rules are those of RabbitMQ. An object gets the matching policy with the highest priority, and
 * a queue also the best operator policy. Each key of the two is combined, and then combined with the
 * object's own argument. Core thread only. */
#ifndef HF_BROKER_POLICY_MATCH_H
#define HF_BROKER_POLICY_MATCH_H

#include "queue/policy.h"

/* A change that is not stored yet. Either member may be NULL. */
struct policy_change {
    const struct stored_policy *old;
    const struct stored_policy *now;
};

struct policy_subject {
    struct slice stored_name;
    struct slice map; /* The metadata, with or without the overrides of earlier policies. */
    bool has_dead_letter_queue;
};

/* Returns true if the object's metadata must change, and stores the new map in the empty buffer
 * ret_map. The caller frees that buffer in either case. Charges the work to s. */
bool policy_match(struct state *s,
                  struct policy_subject subject,
                  struct policy_change change,
                  struct bytes *ret_map);

/* Returns false if the pattern of p, which may be NULL, certainly does not match q. */
bool policy_may_match(const struct stored_policy *p, const struct queue *q);

/* Returns true if p can apply to q, which must be in its host, unless another policy precedes it. */
bool policy_selects(const struct stored_policy *p, const struct queue *q);

#endif
