/* Checks the invariants of broker/core/work.h, and makes the work budget scarce so that they can fail.
 *
 * In half of the runs, every limit is divided by 256 or 2,048. A turn then handles a few messages
 * or only one, so timers fire late and every loop has to resume. All other checks apply as usual.
 *
 *   work-class  No timer or request starts after its class has spent its part (W1).
 *   work-turn   No turn exceeds its limit by more than one operation (W2). */
#include "broker/core/internal.h"
#include "broker/lifecycle/expiry_step.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/sim.h"

#include <string.h>

/* The largest operations that the simulated clients cause in any turn, and in a turn that only
 * delivers messages. */
#define OPERATION_STEPS 1000000
#define DELIVERY_STEPS  16000

WRAPPED(work_init);
WRAPPED(work_start);
WRAPPED(work_stop);

void
__wrap_work_init(struct work_budget *w)
{
    static const unsigned divisors[] = {1, 1, 256, 2048};
    unsigned divisor = divisors[map_hash_u64(checker_world()->options.world) % 4];
    __real_work_init(w);
    for (unsigned i = 0; i < WORK_CLASSES; i++) {
        w->limits[i].class_steps /= divisor;
        w->limits[i].turn_steps /= divisor;
    }
}

static void
check_turn(const struct broker *b)
{
    const struct work_turn *turn = &b->work.turn;
    uint64_t limit = b->work.limits[turn->class].turn_steps;
    bool only_delivers = turn->class == WORK_SEARCHES || strcmp(turn->name, "dispatch") == 0 ||
                         strcmp(turn->name, "delays") == 0 ||
                         strcmp(turn->name, "lease-expiry") == 0;
    if (work_turn_steps(b) > limit + (only_delivers ? DELIVERY_STEPS : OPERATION_STEPS))
        sim_violation(checker_world(), "work-turn: %s has taken %llu steps, but its limit is %llu",
                      turn->name, (unsigned long long)work_turn_steps(b),
                      (unsigned long long)limit);
}

void
__wrap_work_start(struct broker *b, enum work_class class, const char *name)
{
    check_turn(b);
    __real_work_start(b, class, name);
    if (class <= WORK_REQUESTS && b->work.spent_steps[class] >= b->work.limits[class].class_steps)
        sim_violation(checker_world(), "work-class: %s starts after its class has spent %llu steps",
                      name, (unsigned long long)b->work.spent_steps[class]);
}

void
__wrap_work_stop(struct broker *b)
{
    check_turn(b);
    __real_work_stop(b);
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(work_may_start);
WRAPPED(work_may_continue);

bool
__wrap_work_may_start(const struct broker *b, enum work_class class)
{
    return (class == WORK_TIMERS && mutant_breaks(BROKEN_WORK_TIMERS)) ||
           (class == WORK_REQUESTS && mutant_breaks(BROKEN_WORK_REQUESTS)) ||
           __real_work_may_start(b, class);
}

bool
__wrap_work_may_continue(const struct broker *b)
{
    return (b->work.turn.class == WORK_TIMERS && mutant_breaks(BROKEN_WORK_TURN)) ||
           __real_work_may_continue(b);
}

WRAPPED(expiry_suspend);

void
__wrap_expiry_suspend(struct broker *b, struct leader_queue *lq)
{
    __real_expiry_suspend(b, lq);
    if (mutant_breaks(BROKEN_IDLE_EXPIRY))
        timer_cancel(b, &lq->timers[TIMER_EXPIRY]);
}
