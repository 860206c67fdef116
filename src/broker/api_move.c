/* Calls about moves: the runs that take what waits in a queue of dead letters back to
 * where it died, or to another queue. */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "broker/task.h"

static unsigned
start(struct broker *b, const struct queue *q, struct call *call)
{
    struct run_spec spec = {
        .kind = RUN_MOVE,
        .rate = call->rate,
        .target = slice_of(call->target, call->target_size),
    };
    if (!queue_is_dead_target(b->state, q))
        return FAILURE_NO_SOURCE;
    call_catch_up(b, part_of(q));
    unsigned code = broker_start_run(b, q, &spec);
    if (code == 0)
        call->runs[call->run_count++] = *run_by_age(q, 0);
    return code;
}

static unsigned
cancel(struct broker *b, const struct queue *q, struct call *call)
{
    unsigned code = broker_cancel_run(b, q, &call->run);
    if (code == 0)
        call->runs[call->run_count++] = *run_by_id(q, &call->run);
    return code;
}

static void
list(const struct queue *q, struct call *call)
{
    const struct queue_run *run;
    for (uint32_t age = 0; (run = run_by_age(q, age)) != NULL; age++)
        if (run->kind == RUN_MOVE && call->run_count < call->count)
            call->runs[call->run_count++] = *run;
}

void
call_move(struct broker *b, struct part *part, struct call *call)
{
    unsigned code = 0;
    call->runs = mem_try_calloc(RUNS_KEPT, sizeof *call->runs);
    if (call->runs == NULL)
        code = FAILURE_NO_MEMORY;
    else if (call->verb == CALL_MOVE_START)
        code = start(b, part->queue, call);
    else if (call->verb == CALL_MOVE_CANCEL)
        code = cancel(b, part->queue, call);
    else
        list(part->queue, call);
    if (code != 0)
        call_refuse(b, call, code);
    else
        call_answer(b, call, batch_barrier(b));
}
