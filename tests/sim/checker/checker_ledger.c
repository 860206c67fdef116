/* Checks the ledgers (queue/message/ledger.h) after every iteration of every node. The state digest
 * shows that the nodes agree on the reasons.
 *
 *   ledger    Each message that has entered a queue is still in it, or is counted as removed.
 *   outcomes  At the end, the nodes agree on the outcomes of durable messages since their horizons. */
#include "base/minmax.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/move.h"
#include "queue/message/outcomes.h"
#include "queue/snapshot/digest.h"
#include "queue/trash/trash.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/sim.h"

void
sim_check_ledgers(struct sim *s, const struct sim_node *n)
{
    QUEUE_AND_BIN_FOREACH (q, replica_state(n->replica)) {
        if (!ledger_is_balanced(q))
            sim_violation(s, "ledger: the queue %s is not balanced on n%u", q->name, n->id);
        if (q->counts.messages != q->counts.durable &&
            !broker_is_leading(replica_broker(n->replica)))
            sim_violation(s, "ledger: the follower n%u has a message of durability 0", n->id);
    }
}

static uint64_t
digest_outcomes(const struct queue *q, uint64_t after_ms)
{
    struct outcome_walk walk = {.queue = q};
    struct message_outcome o;
    uint64_t h = DIGEST_SEED;
    while (outcomes_next(&walk, &o)) {
        if (o.is_volatile || o.at_ms <= after_ms)
            continue;
        h = digest_mix(digest_mix(digest_mix_id(h, &o.id), o.at_ms), o.duration_ms);
        h = digest_mix(digest_mix(digest_mix(h, o.attempts), o.removal), o.dead_reason);
        h = digest_mix(h, o.has_job_id);
        for (enum outcome_text which = 0; which < OUTCOME_TEXTS; which++)
            h = digest_mix_bytes(h, o.texts[which]);
    }
    return h;
}

void
sim_check_outcomes(struct sim *s, const struct sim_node *leader, const struct sim_node *n)
{
    /* Each node erases when its next snapshot begins. */
    outcomes_erase_noted(replica_state(leader->replica));
    outcomes_erase_noted(replica_state(n->replica));
    LIST_FOREACH (node, &replica_state(leader->replica)->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        const struct queue *copy = state_queue(replica_state(n->replica), q->number);
        if (copy == NULL)
            continue;
        uint64_t after_ms = max_u64(outcomes_horizon_ms(q), outcomes_horizon_ms(copy));
        if (digest_outcomes(q, after_ms) != digest_outcomes(copy, after_ms))
            sim_violation(s, "outcomes: n%u and the leader disagree on the queue %s", n->id,
                          q->name);
    }
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(ledger_add);
WRAPPED(drops_get);
WRAPPED(message_uncount);
WRAPPED(outcomes_undo_add);

void
__wrap_ledger_add(struct state *s, struct queue *q, const struct ledger *change)
{
    if (change->entered > 0 || !mutant_breaks(BROKEN_LEDGER_ADD))
        __real_ledger_add(s, q, change);
}

void
__wrap_drops_get(struct reader *r, struct drops *ret)
{
    __real_drops_get(r, ret);
    if (mutant_breaks(BROKEN_DROPS_SNAPSHOT))
        *ret = (struct drops){0};
}

void
__wrap_message_uncount(const struct undo_record *undo)
{
    if (!mutant_breaks(BROKEN_LEDGER_UNDO))
        __real_message_uncount(undo);
}

void
__wrap_outcomes_undo_add(struct queue *q)
{
    if (!mutant_breaks(BROKEN_OUTCOME_UNDO))
        __real_outcomes_undo_add(q);
}
