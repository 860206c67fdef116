/* Handles API requests for move tasks. A move task transfers the waiting messages of a
 * dead-letter queue to their source queues or to another queue. */
#include "broker/stateless/api.h"

#include "base/mem.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/operator/task.h"

static enum failure
start(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct task_spec spec = {
        .kind = TASK_MOVE,
        .credential = api_credential(request),
        .rate = request->rate,
        .target = slice_of(request->target, request->target_size),
    };
    if (!queue_is_dead_target(b->state, q))
        return FAILURE_NO_SOURCE;
    expiry_catch_up(b, leader_queue_use(q));
    enum failure code = broker_start_task(b, q, &spec);
    if (code == FAILURE_NONE)
        request->tasks[request->task_count++] = *task_by_age(q, 0);
    return code;
}

static enum failure
cancel(struct broker *b, const struct queue *q, struct api_request *request)
{
    if (task_by_id(q, &request->task) == task_running(q, TASK_RESTORE))
        return FAILURE_NO_TASK; /* The trash is invisible to clients. */
    enum failure code = broker_cancel_task(b, q, &request->task);
    if (code == FAILURE_NONE)
        request->tasks[request->task_count++] = *task_by_id(q, &request->task);
    return code;
}

static void
list(const struct queue *q, struct api_request *request)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++)
        if (task->kind == TASK_MOVE && request->task_count < request->count)
            request->tasks[request->task_count++] = *task;
}

void
api_move(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    enum failure code = FAILURE_NONE;
    request->tasks = mem_try_calloc(TASKS_RETAINED, sizeof *request->tasks);
    if (request->tasks == NULL)
        code = FAILURE_NO_MEMORY;
    else if (request->operation == API_MOVE_START)
        code = start(b, lq->queue, request);
    else if (request->operation == API_MOVE_CANCEL)
        code = cancel(b, lq->queue, request);
    else
        list(lq->queue, request);
    api_finish(b, request, code, batch_barrier(b));
}
