/* Move: tasks that take the messages of a dead letter queue back to where they came
 * from, or to another queue. */
#include "protocol/sqs/handle.h"
#include "protocol/sqs/internal.h"
#include "rpc/api_request.h"

#include <string.h>

#define RATE_MOST 500

struct sqs_ask
move_start_ask(struct asking *a)
{
    const struct sqs_input *in = a->in;
    struct slice target = sqs_arn_queue(in->destination);
    if (!sqs_is_in_range(in->rate, 1, RATE_MOST))
        return sqs_ask_refuse(FAULT_PARAMETER,
                              "MaxNumberOfMessagesPerSecond is 1 to 500.");
    if (target.size > CALL_NAME_BYTES ||
        (in->destination.data != NULL && target.size == 0))
        return sqs_ask_refuse(FAULT_NO_RESOURCE, NULL);
    if (target.size > 0 &&
        (access_rights(a->signer.key, target) & (ACCESS_PUBLISH | ACCESS_MANAGE)) == 0)
        return sqs_ask_refuse(FAULT_DENIED, NULL);
    if (target.size > 0 &&
        (sqs_is_fifo(target) != a->is_fifo || slice_equal(target, a->queue)))
        return sqs_ask_refuse(
            FAULT_PARAMETER,
            "The destination is another queue, and FIFO if and only if the source is.");
    struct call *call = call_new(CALL_MOVE_START, a->x->conn, a->queue, 0);
    if (call == NULL)
        return sqs_ask_call(NULL);
    call->rate = in->rate.is_there ? (uint32_t)in->rate.value : 0;
    call->target_size = (uint8_t)target.size;
    if (target.size > 0)
        memcpy(call->target, target.data, target.size);
    return sqs_ask_call(call);
}

struct sqs_ask
move_list_ask(struct asking *a)
{
    struct sqs_number most = a->in->max_results;
    if (!sqs_is_in_range(most, 1, CALL_RUNS))
        return sqs_ask_refuse(FAULT_PARAMETER, "MaxResults is 1 to 10.");
    struct call *call = call_new(CALL_MOVE_LIST, a->x->conn, a->queue, 0);
    if (call != NULL)
        call->count = most.is_there ? (uint32_t)most.value : 1;
    return sqs_ask_call(call);
}

struct sqs_ask
move_cancel_ask(struct asking *a)
{
    struct uuid id;
    struct slice queue;
    if (task_parse(a->in->task, &id, &queue) != ST_OK)
        return sqs_ask_refuse(FAULT_PARAMETER, "This is no TaskHandle.");
    struct call *call = call_new(CALL_MOVE_CANCEL, a->x->conn, a->queue, 0);
    if (call != NULL)
        call->run = id;
    return sqs_ask_call(call);
}

static void
put_arn(struct answering *b, const char *name, const char *queue)
{
    struct bytes *text = &b->tools->scratch;
    bytes_clear(text);
    sqs_put_arn(b, slice_from_text(queue), text);
    output_text(&b->out, name, slice_of(text->data, text->size));
}

static void
put_handle(struct answering *b, const char *source, const struct queue_run *run)
{
    struct bytes *text = &b->tools->scratch;
    bytes_clear(text);
    task_format(&run->id, source, text);
    output_text(&b->out, "TaskHandle", slice_of(text->data, text->size));
}

static const char *
state_name(enum run_state state)
{
    static const char *const names[] = {
        [RUN_RUNNING] = "RUNNING",
        [RUN_FINISHED] = "COMPLETED",
        [RUN_CANCELLED] = "CANCELLED",
        [RUN_FAILED] = "FAILED",
    };
    return names[state];
}

/* The service's own names, where it has one. */
static const char *
failure_reason(uint16_t failure)
{
    if (failure == FAILURE_NO_TARGET)
        return fault_info(FAULT_NO_QUEUE)->code;
    return failure == FAILURE_NO_ORIGIN ? "CouldNotDetermineMessageSource"
                                        : failure_text(failure);
}

static void
put_run(struct answering *b, const char *source, const struct queue_run *run)
{
    struct sqs_output *o = &b->out;
    output_item_begin(o, "Result");
    if (run->state == RUN_RUNNING)
        put_handle(b, source, run);
    output_string(o, "Status", state_name(run->state));
    put_arn(b, "SourceArn", source);
    if (run->target_name[0] != '\0')
        put_arn(b, "DestinationArn", run->target_name);
    if (run->rate > 0)
        output_number(o, "MaxNumberOfMessagesPerSecond", run->rate);
    output_number(o, "ApproximateNumberOfMessagesMoved", run->moved);
    output_number(o, "ApproximateNumberOfMessagesToMove", run->total);
    if (run->state == RUN_FAILED)
        output_string(o, "FailureReason", failure_reason(run->failure));
    output_number(o, "StartedTimestamp", run->started_ms);
    output_item_end(o, "Result");
}

/* A queue that is not there is a resource here. */
static struct sqs_error
error_of(uint16_t code)
{
    if (code == FAILURE_NO_QUEUE || code == FAILURE_NO_TARGET)
        return sqs_refuse(FAULT_NO_RESOURCE, NULL);
    return fault_of_code(code);
}

struct sqs_error
move_answer(struct answering *b, struct call *call)
{
    struct sqs_error error = error_of(call->code);
    if (error.fault != FAULT_NONE || call->run_count == 0)
        return error;
    char source[CALL_NAME_BYTES + 1] = "";
    memcpy(source, call->queue, call->queue_size);
    if (call->verb == CALL_MOVE_START) {
        put_handle(b, source, &call->runs[0]);
    } else if (call->verb == CALL_MOVE_CANCEL) {
        output_number(&b->out, "ApproximateNumberOfMessagesMoved", call->runs[0].moved);
    } else {
        output_list_begin(&b->out, "Results");
        for (uint32_t i = 0; i < call->run_count; i++)
            put_run(b, source, &call->runs[i]);
        output_list_end(&b->out);
    }
    return error;
}
