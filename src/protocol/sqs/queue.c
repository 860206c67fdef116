/* Implements the SQS actions that create, read, change, purge, delete and list
 * queues. */
#include "protocol/sqs/internal.h"
#include "protocol/sqs/queue_attributes.h"
#include "rpc/api_request.h"

#include <string.h>

#define FIFO_ENDING  ".fifo"
/* A NextToken is this prefix and the last name of the previous page. */
#define TOKEN_PREFIX "after."

static bool
is_new_name(struct slice name)
{
    size_t ending = name_is_fifo(name) ? sizeof(FIFO_ENDING) - 1 : 0;
    return name.size <= SQS_NAME_BYTES &&
           sqs_is_identifier(slice_of(name.data, name.size - ending));
}

static struct sqs_request_result
request_with_attributes(struct request_state *a, enum api_operation operation)
{
    struct api_request *api_request = api_request_new(operation, a->x->conn, a->queue, 0);
    if (api_request == NULL)
        return sqs_request_ok(NULL);
    struct sqs_error error = queue_attributes_read(a, api_request);
    if (error.fault == FAULT_NONE && operation == API_QUEUE_CREATE)
        error = tags_read(a->in, api_request);
    return sqs_request_unless(error, api_request);
}

struct sqs_request_result
create_queue_request(struct request_state *a)
{
    if (!is_new_name(a->queue))
        return sqs_request_refuse(
            FAULT_PARAMETER,
            "QueueName must be 1 to 80 letters, digits, hyphens and underscores. The "
            "name of a FIFO queue must end in .fifo.");
    return request_with_attributes(a, API_QUEUE_CREATE);
}

struct sqs_request_result
set_queue_request(struct request_state *a)
{
    if (a->in->attribute_count == 0)
        return (struct sqs_request_result){sqs_missing("Attributes"), NULL};
    return request_with_attributes(a, API_QUEUE_SET);
}

struct sqs_request_result
get_queue_request(struct request_state *a)
{
    struct sqs_error error = queue_attributes_want(&a->in->names, &a->wanted);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    struct api_request *api_request = api_request_new(API_QUEUE_GET, a->x->conn, a->queue, 0);
    if (api_request != NULL)
        api_request->wants_metadata = queue_attributes_need_metadata(a->wanted);
    return sqs_request_ok(api_request);
}

struct sqs_request_result
plain_request(struct request_state *a)
{
    enum api_operation operation = a->in->action == SQS_DELETE_QUEUE  ? API_QUEUE_DELETE
                                   : a->in->action == SQS_PURGE_QUEUE ? API_PURGE
                                                                      : API_QUEUE_GET;
    return sqs_request_ok(api_request_new(operation, a->x->conn, a->queue, 0));
}

struct sqs_request_result
list_queues_request(struct request_state *a)
{
    const struct sqs_input *in = a->in;
    enum api_operation operation =
        in->action == SQS_LIST_QUEUES ? API_QUEUE_LIST : API_QUEUE_SOURCES;
    struct slice after = in->next;
    struct sqs_error error = sqs_check_range("MaxResults", in->max_results, 1, API_LIST_COUNT);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    if (in->prefix.size > API_NAME_BYTES)
        return sqs_request_refuse(FAULT_PARAMETER,
                                  "QueueNamePrefix is longer than any queue name.");
    bool has_token = slice_skip_prefix(&after, TOKEN_PREFIX);
    if (has_token != (after.size > 0) || after.size > API_NAME_BYTES)
        return sqs_request_refuse(FAULT_PARAMETER,
                                  "NextToken is not a token from an earlier response.");
    struct api_request *api_request = api_request_new(operation, a->x->conn, a->queue, 0);
    struct access_key *viewer = api_request == NULL ? NULL : access_key_viewer(a->signer.key);
    if (viewer == NULL) {
        rpc_free(api_request == NULL ? NULL : &api_request->rpc);
        return sqs_request_ok(NULL);
    }
    api_request->viewer = viewer;
    api_request->count = API_LIST_COUNT;
    /* The response has a NextToken only if MaxResults was given. */
    a->wanted = in->max_results.is_present;
    if (in->max_results.is_present)
        api_request->count = (uint32_t)in->max_results.value;
    api_request->prefix_size = (uint8_t)in->prefix.size;
    api_request->after_size = (uint8_t)after.size;
    if (in->prefix.size > 0)
        memcpy(api_request->prefix, in->prefix.data, in->prefix.size);
    if (after.size > 0)
        memcpy(api_request->after, after.data, after.size);
    return sqs_request_ok(api_request);
}

struct sqs_error
nothing_respond(struct response_state *b, struct api_request *api_request)
{
    (void)b;
    if (api_request->operation == API_QUEUE_SET && api_request->code == FAILURE_IN_USE)
        return sqs_refuse(FAULT_UNSUPPORTED,
                          "The RedrivePolicy cannot be changed, because the queue has a "
                          "dead-letter exchange or belongs to a subscription.");
    return fault_of_code(api_request->code);
}

static struct slice
url_of(struct response_state *b, struct slice queue)
{
    struct bytes *text = &b->thread_context->scratch;
    bytes_clear(text);
    sqs_put_url(b, queue, text);
    return slice_of(text->data, text->size);
}

struct sqs_error
url_respond(struct response_state *b, struct api_request *api_request)
{
    if (api_request->code == FAILURE_QUEUE_DIFFERS)
        return queue_attributes_conflict(api_request);
    struct sqs_error error = fault_of_code(api_request->code);
    if (error.fault == FAULT_NONE)
        output_text(&b->out, "QueueUrl", url_of(b, b->queue));
    return error;
}

struct sqs_error
get_queue_respond(struct response_state *b, struct api_request *api_request)
{
    struct sqs_error error = fault_of_code(api_request->code);
    if (error.fault == FAULT_NONE)
        queue_attributes_put(b, api_request);
    return error;
}

struct sqs_error
list_queues_respond(struct response_state *b, struct api_request *api_request)
{
    struct reader r = reader_of(slice_of(api_request->names.data, api_request->names.size));
    struct slice name = {NULL, 0};
    struct sqs_error error = fault_of_code(api_request->code);
    bool lists_sources = api_request->operation == API_QUEUE_SOURCES;
    /* ListQueues omits an empty list, but the list of ListDeadLetterSourceQueues is required. */
    if (error.fault != FAULT_NONE || (reader_left(&r) == 0 && !lists_sources))
        return error;
    output_list_begin(&b->out, lists_sources ? "queueUrls" : "QueueUrls");
    while (reader_left(&r) > 0) {
        name = read_slice(&r, read_u8(&r));
        output_item_text(&b->out, "QueueUrl", url_of(b, name));
    }
    output_list_end(&b->out);
    if (!api_request->has_more || b->saved.wanted == 0)
        return error;
    struct bytes *token = &b->thread_context->scratch;
    bytes_clear(token);
    bytes_put_text(token, TOKEN_PREFIX);
    bytes_put_slice(token, name);
    output_text(&b->out, "NextToken", slice_of(token->data, token->size));
    return error;
}
