/* Implements the message move task actions. A task moves the messages of a dead-letter
 * queue back to their source queues, or to another queue. */
#include "protocol/sqs/handle.h"
#include "protocol/sqs/internal.h"
#include "rpc/api_request.h"

#include <string.h>

#define RATE_MAX       500
#define NO_DESTINATION "The queue in DestinationArn does not exist."

struct sqs_request_result
move_start_request(struct request_state *a)
{
    const struct sqs_input *in = a->in;
    struct slice target = sqs_arn_queue(in->destination);
    struct sqs_error error = sqs_check_range("MaxNumberOfMessagesPerSecond", in->rate, 1, RATE_MAX);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    if (target.size > API_NAME_BYTES || (in->destination.data != NULL && target.size == 0))
        return sqs_request_refuse(FAULT_NO_RESOURCE, NO_DESTINATION);
    if (target.size > 0 && (access_permissions(a->signer.key, target) & ACCESS_PUBLISH) == 0)
        return sqs_request_refuse(FAULT_DENIED, NULL);
    if (target.size > 0 && (name_is_fifo(target) != a->is_fifo || slice_equal(target, a->queue)))
        return sqs_request_refuse(FAULT_PARAMETER,
                                  "DestinationArn must be a different queue of the "
                                  "same type (FIFO or standard) as the source.");
    struct api_request *api_request = api_request_new(API_MOVE_START, a->x->conn, a->queue, 0);
    if (api_request == NULL)
        return sqs_request_ok(NULL);
    api_request->rate = in->rate.is_present ? (uint32_t)in->rate.value : 0;
    api_request->target_size = (uint8_t)target.size;
    if (target.size > 0)
        memcpy(api_request->target, target.data, target.size);
    return sqs_request_ok(api_request);
}

struct sqs_request_result
move_list_request(struct request_state *a)
{
    struct sqs_number max = a->in->max_results;
    struct sqs_error error = sqs_check_range("MaxResults", max, 1, API_TASKS);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    struct api_request *api_request = api_request_new(API_MOVE_LIST, a->x->conn, a->queue, 0);
    if (api_request != NULL)
        api_request->count = max.is_present ? (uint32_t)max.value : 1;
    return sqs_request_ok(api_request);
}

struct sqs_request_result
move_cancel_request(struct request_state *a)
{
    struct api_request *api_request = api_request_new(API_MOVE_CANCEL, a->x->conn, a->queue, 0);
    if (api_request != NULL)
        api_request->task = a->task.id;
    return sqs_request_ok(api_request);
}

static void
put_arn(struct response_state *b, const char *name, const char *queue)
{
    struct bytes *text = &b->thread_context->scratch;
    bytes_clear(text);
    sqs_put_arn(b, slice_from_text(queue), text);
    output_text(&b->out, name, slice_of(text->data, text->size));
}

static void
put_handle(struct response_state *b, const char *source, const struct queue_task *task)
{
    struct bytes *text = &b->thread_context->scratch;
    bytes_clear(text);
    struct bytes *arn = &b->thread_context->text;
    bytes_clear(arn);
    sqs_put_arn(b, slice_from_text(source), arn);
    task_format(&task->id, slice_of(arn->data, arn->size), text);
    output_text(&b->out, "TaskHandle", slice_of(text->data, text->size));
}

static const char *
state_name(enum task_state state)
{
    static const char *const names[] = {
        [TASK_RUNNING] = "RUNNING",
        [TASK_FINISHED] = "COMPLETED",
        [TASK_CANCELLED] = "CANCELLED",
        [TASK_FAILED] = "FAILED",
    };
    return names[state];
}

/* Returns the FailureReason of a task, using Amazon's name for the failure if there is
 * one. */
static const char *
failure_reason(uint16_t failure)
{
    if (failure == FAILURE_NO_TARGET)
        return fault_info(FAULT_NO_QUEUE)->code;
    return failure == FAILURE_NO_SOURCE_QUEUE ? "CouldNotDetermineMessageSource"
                                              : failure_text(failure);
}

static void
put_task(struct response_state *b, const char *source, const struct queue_task *task)
{
    struct sqs_output *o = &b->out;
    output_item_begin(o, "Result");
    if (task->state == TASK_RUNNING)
        put_handle(b, source, task);
    output_string(o, "Status", state_name(task->state));
    put_arn(b, "SourceArn", source);
    if (task->target_name[0] != '\0')
        put_arn(b, "DestinationArn", task->target_name);
    if (task->rate > 0)
        output_number(o, "MaxNumberOfMessagesPerSecond", task->rate);
    output_number(o, "ApproximateNumberOfMessagesMoved", task->moved);
    output_number(o, "ApproximateNumberOfMessagesToMove", task->total);
    if (task->state == TASK_FAILED)
        output_string(o, "FailureReason", failure_reason(task->failure));
    output_number(o, "StartedTimestamp", task->started_ms);
    output_item_end(o, "Result");
}

/* Maps a failure code. These actions report a missing queue as
 * ResourceNotFoundException. */
static struct sqs_error
error_of(uint16_t code)
{
    if (code == FAILURE_NO_QUEUE)
        return sqs_refuse(FAULT_NO_RESOURCE,
                          "The queue in SourceArn or TaskHandle does not exist.");
    if (code == FAILURE_NO_TARGET)
        return sqs_refuse(FAULT_NO_RESOURCE, NO_DESTINATION);
    return fault_of_code(code);
}

struct sqs_error
move_respond(struct response_state *b, struct api_request *api_request)
{
    struct sqs_error error = error_of(api_request->code);
    if (error.fault != FAULT_NONE || api_request->task_count == 0)
        return error;
    char source[API_NAME_BYTES + 1] = "";
    memcpy(source, api_request->queue, api_request->queue_size);
    if (api_request->operation == API_MOVE_START) {
        put_handle(b, source, &api_request->tasks[0]);
    } else if (api_request->operation == API_MOVE_CANCEL) {
        output_number(&b->out, "ApproximateNumberOfMessagesMoved", api_request->tasks[0].moved);
    } else {
        output_list_begin(&b->out, "Results");
        for (uint32_t i = 0; i < api_request->task_count; i++)
            put_task(b, source, &api_request->tasks[i]);
        output_list_end(&b->out);
    }
    return error;
}
