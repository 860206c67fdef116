/* Checks the ledgers (queue/message/ledger.h) after every iteration of every node. The state digest
 * shows that the nodes agree on the reasons.
 *
 *   ledger  Each message that has entered a queue is still in it, or is counted as removed. */
#include "queue/message/ledger.h"
#include "queue/message/move.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/sim.h"

void
sim_check_ledgers(struct sim *s, const struct sim_node *n)
{
    LIST_FOREACH (node, &replica_state(n->replica)->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (!ledger_is_balanced(q))
            sim_violation(s, "ledger: the queue %s is not balanced on n%u", q->name, n->id);
    }
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(ledger_add);
WRAPPED(message_uncount);

void
__wrap_ledger_add(struct state *s, struct queue *q, const struct ledger *change)
{
    if (change->entered > 0 || !mutant_breaks(BROKEN_LEDGER_ADD))
        __real_ledger_add(s, q, change);
}

void
__wrap_message_uncount(const struct undo_record *undo)
{
    if (!mutant_breaks(BROKEN_LEDGER_UNDO))
        __real_message_uncount(undo);
}
