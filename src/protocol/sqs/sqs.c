/* Implements the HTTP handler for the Amazon SQS API. It selects the JSON or query
 * protocol, authenticates and authorizes the request, dispatches the action, and writes
 * the envelope of the response.
 *
 * The actions are in queue.c, send.c, receive.c and move.c. They share one
 * representation of parameters (input.h) and one response writer (output.h). The only
 * state between requests is the caches and buffers in struct sqs_thread_context. */
#include "base/mem.h"
#include "base/text/text.h"
#include "protocol/http/exchange.h"
#include "protocol/http/xml.h"
#include "protocol/sqs/handle.h"
#include "protocol/sqs/internal.h"

#include <assert.h>
#include <string.h>

#define NAMESPACE     "http://queue.amazonaws.com/doc/2012-11-05/"
#define JSON_TYPE     "application/x-amz-json-1.0"
/* The initial capacities of a response's headers and body, which suffice for SendMessage. */
#define HEADERS_BYTES 112
#define BODY_BYTES    120

/* The parameter that names an action's queue. */
enum queue_parameter {
    IN_URL,
    IN_NAME,
    IN_SOURCE,
    IN_TASK,
    IN_NOTHING,
};

static const struct {
    struct sqs_request_result (*request)(struct request_state *a);
    struct sqs_error (*respond)(struct response_state *b, struct api_request *api_request);
    enum queue_parameter parameter;
    uint8_t permissions; /* Any one of these permissions is sufficient. */
    bool omits_result;   /* True if the XML response has no ...Result element. */
} actions[SQS_ACTION_COUNT] = {
    [SQS_CREATE_QUEUE] = {create_queue_request, url_respond, IN_NAME, ACCESS_ADMIN, false},
    [SQS_GET_QUEUE_URL] = {plain_request, url_respond, IN_NAME, ACCESS_ANY, false},
    [SQS_DELETE_QUEUE] = {plain_request, nothing_respond, IN_URL, ACCESS_ADMIN, true},
    [SQS_LIST_QUEUES] = {list_queues_request, list_queues_respond, IN_NOTHING, 0, false},
    [SQS_GET_QUEUE_ATTRIBUTES] = {get_queue_request, get_queue_respond, IN_URL, ACCESS_ANY, false},
    [SQS_SET_QUEUE_ATTRIBUTES] = {set_queue_request, nothing_respond, IN_URL,
                                  ACCESS_MANAGE | ACCESS_ADMIN, true},
    [SQS_PURGE_QUEUE] = {plain_request, nothing_respond, IN_URL, ACCESS_MANAGE, true},
    [SQS_LIST_DEAD_LETTER_SOURCE_QUEUES] = {list_queues_request, list_queues_respond, IN_URL,
                                            ACCESS_ANY, false},
    [SQS_TAG_QUEUE] = {change_tags_request, nothing_respond, IN_URL, ACCESS_TO_SET, true},
    [SQS_UNTAG_QUEUE] = {change_tags_request, nothing_respond, IN_URL, ACCESS_TO_SET, true},
    [SQS_LIST_QUEUE_TAGS] = {list_tags_request, list_tags_respond, IN_URL, ACCESS_ANY, false},
    [SQS_ADD_PERMISSION] = {permission_request, permission_respond, IN_URL, ACCESS_TO_SET, true},
    [SQS_REMOVE_PERMISSION] = {permission_request, permission_respond, IN_URL, ACCESS_TO_SET, true},
    [SQS_SEND_MESSAGE] = {send_request, batch_respond, IN_URL, ACCESS_PUBLISH, false},
    [SQS_SEND_MESSAGE_BATCH] = {send_request, batch_respond, IN_URL, ACCESS_PUBLISH, false},
    [SQS_RECEIVE_MESSAGE] = {receive_request, receive_respond, IN_URL, ACCESS_CONSUME, false},
    [SQS_DELETE_MESSAGE] = {handles_request, batch_respond, IN_URL, ACCESS_CONSUME, true},
    [SQS_DELETE_MESSAGE_BATCH] = {handles_request, batch_respond, IN_URL, ACCESS_CONSUME, false},
    [SQS_CHANGE_MESSAGE_VISIBILITY] = {handles_request, batch_respond, IN_URL, ACCESS_CONSUME,
                                       true},
    [SQS_CHANGE_MESSAGE_VISIBILITY_BATCH] = {handles_request, batch_respond, IN_URL, ACCESS_CONSUME,
                                             false},
    [SQS_START_MESSAGE_MOVE_TASK] = {move_start_request, move_respond, IN_SOURCE, ACCESS_MANAGE,
                                     false},
    [SQS_LIST_MESSAGE_MOVE_TASKS] = {move_list_request, move_respond, IN_SOURCE, ACCESS_ANY, false},
    [SQS_CANCEL_MESSAGE_MOVE_TASK] = {move_cancel_request, move_respond, IN_TASK, ACCESS_MANAGE,
                                      false},
};

/* --- Helpers for the actions (internal.h) --- */

struct sqs_request_result
sqs_request_ok(struct api_request *api_request)
{
    return (struct sqs_request_result){{api_request == NULL ? FAULT_UNAVAILABLE : FAULT_NONE, NULL},
                                       api_request};
}

struct sqs_request_result
sqs_request_refuse(enum sqs_fault fault, const char *text)
{
    return (struct sqs_request_result){sqs_refuse(fault, text), NULL};
}

struct sqs_request_result
sqs_request_unless(struct sqs_error error, struct api_request *api_request)
{
    if (error.fault == FAULT_NONE)
        return sqs_request_ok(api_request);
    rpc_free(&api_request->rpc);
    return (struct sqs_request_result){error, NULL};
}

bool
sqs_is_word(struct slice text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (!ascii_is_alnum(c) && c != '_' && c != '-')
            return false;
    }
    return text.size > 0;
}

bool
sqs_is_identifier(struct slice text)
{
    return text.size <= SQS_NAME_BYTES && sqs_is_word(text);
}

struct slice
sqs_arn_queue(struct slice arn)
{
    const uint8_t *last = arn.size == 0 ? NULL : memrchr(arn.data, ':', arn.size);
    return last == NULL ? arn : slice_of(last + 1, (size_t)(slice_end(arn) - last) - 1);
}

struct sqs_error
sqs_check_range(const char *parameter, struct sqs_number n, int64_t min, int64_t max)
{
    if (!n.is_present || (n.value >= min && n.value <= max))
        return sqs_no_error();
    if (n.value == SQS_NO_NUMBER)
        return sqs_refusef(FAULT_PARAMETER, "%s must be an integer from %lld to %lld.", parameter,
                           (long long)min, (long long)max);
    return sqs_refusef(FAULT_PARAMETER, "%s must be %lld to %lld, but it is %lld.", parameter,
                       (long long)min, (long long)max, (long long)n.value);
}

void
sqs_put_url(const struct response_state *b, struct slice queue, struct bytes *out)
{
    bytes_put_text(out, b->saved.is_tls ? "https://" : "http://");
    bytes_put_slice(out, b->host);
    bytes_put_text(out, "/" AWS_ACCOUNT "/");
    bytes_put_slice(out, queue);
}

void
sqs_put_arn(const struct response_state *b, struct slice queue, struct bytes *out)
{
    bytes_put_text(out, SQS_ARN);
    bytes_put(out, b->saved.region, b->saved.region_size);
    bytes_put_text(out, ":" AWS_ACCOUNT ":");
    bytes_put_slice(out, queue);
}

void
sqs_put_sequence(struct sqs_output *o, const char *item, uint64_t sequence)
{
    uint8_t digits[20];
    for (size_t i = sizeof(digits); i > 0; sequence /= 10)
        digits[--i] = (uint8_t)('0' + sequence % 10);
    if (item == NULL)
        output_text(o, "SequenceNumber", slice_of(digits, sizeof(digits)));
    else
        output_pair(o, item, "SequenceNumber", slice_of(digits, sizeof(digits)));
}

/* --- Response envelope --- */

static void
format_request_id(const struct http_exchange *x, char out[UUID_TEXT_SIZE])
{
    struct uuid id = uuid7_make(x->now_ms, (uint16_t)(x->random >> 52), x->random);
    uuid_format(&id, out);
}

static void
put_headers(struct http_exchange *x, bool is_xml, const char *id)
{
    struct bytes *h = &x->response.headers;
    bytes_reserve(h, HEADERS_BYTES);
    bytes_put_text(h, is_xml ? "Content-Type: text/xml\r\n" : "Content-Type: " JSON_TYPE "\r\n");
    bytes_put_text(h, "x-amzn-RequestId: ");
    bytes_put(h, id, UUID_TEXT_SIZE);
    bytes_put_text(h, "\r\n");
}

static void
refuse(struct http_exchange *x, bool is_xml, struct sqs_error error)
{
    char id[UUID_TEXT_SIZE];
    const struct fault_info *info = fault_info(error.fault);
    const char *type = info->status < 500 ? "Sender" : "Receiver";
    struct slice text = slice_from_text(error.text == NULL ? info->text : error.text);
    struct sqs_output o = {.out = &x->response.body, .is_xml = is_xml};
    format_request_id(x, id);
    bytes_clear(&x->response.body);
    bytes_clear(&x->response.headers);
    put_headers(x, is_xml, id);
    x->response.status = info->status;
    if (!is_xml) {
        bytes_printf(&x->response.headers, "x-amzn-query-error: %s;%s\r\n", info->code, type);
        bytes_printf(o.out, "{\"__type\":\"com.amazonaws.sqs#%s\"", info->name);
        o.need_comma = true;
        output_text(&o, "message", text);
        bytes_put_u8(o.out, '}');
        return;
    }
    if (error.fault == FAULT_NO_ACTION) {
        bytes_printf(o.out, "<%s/>", info->code); /* Amazon sends no ErrorResponse here. */
        return;
    }
    bytes_put_text(o.out,
                   "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"" NAMESPACE "\"><Error>");
    output_string(&o, "Type", type);
    output_string(&o, "Code", info->code);
    output_text(&o, "Message", text);
    bytes_put_text(o.out, "<Detail/></Error>");
    output_text(&o, "RequestId", slice_of(id, sizeof(id)));
    bytes_put_text(o.out, "</ErrorResponse>");
}

static void
begin_response(struct response_state *b)
{
    const char *name = sqs_action_name(b->saved.action);
    bytes_reserve(b->out.out, BODY_BYTES);
    if (!b->out.is_xml) {
        bytes_put_u8(b->out.out, '{');
        return;
    }
    bytes_printf(b->out.out, "<?xml version=\"1.0\"?>\n<%sResponse xmlns=\"" NAMESPACE "\">", name);
    if (!actions[b->saved.action].omits_result)
        bytes_printf(b->out.out, "<%sResult>", name);
    b->result_begin = b->out.out->size;
}

static void
end_response(struct response_state *b)
{
    char id[UUID_TEXT_SIZE];
    const char *name = sqs_action_name(b->saved.action);
    format_request_id(b->x, id);
    put_headers(b->x, b->out.is_xml, id);
    b->x->response.status = 200;
    if (!b->out.is_xml) {
        bytes_put_u8(b->out.out, '}');
        return;
    }
    bool has_result = !actions[b->saved.action].omits_result;
    if (has_result && b->out.out->size > b->result_begin) {
        bytes_printf(b->out.out, "</%sResult>", name);
    } else if (has_result) {
        b->out.out->size--; /* Turn the start tag into an empty-element tag, as Amazon writes it. */
        bytes_put_text(b->out.out, "/>");
    }
    bytes_put_text(b->out.out, "<ResponseMetadata>");
    output_text(&b->out, "RequestId", slice_of(id, sizeof(id)));
    bytes_printf(b->out.out, "</ResponseMetadata></%sResponse>", name);
}

static void
respond(struct http_exchange *x, struct api_request *api_request)
{
    struct slice queue = slice_of(api_request->queue, api_request->queue_size);
    struct response_state b = {.x = x, .thread_context = x->state, .queue = queue};
    struct reader r = reader_of(slice_of(x->saved_state.data, x->saved_state.size));
    read_copy(&r, &b.saved, sizeof(b.saved));
    b.host = read_slice(&r, b.saved.host_size);
    b.more = read_slice(&r, reader_left(&r));
    assert(!r.bad);
    b.is_fifo = name_is_fifo(queue);
    b.out = (struct sqs_output){.out = &x->response.body, .is_xml = b.saved.is_xml};
    begin_response(&b);
    struct sqs_error error = actions[b.saved.action].respond(&b, api_request);
    if (error.fault == FAULT_NONE)
        end_response(&b);
    else
        refuse(x, b.saved.is_xml, error);
    http_trim_buffer(&b.thread_context->scratch);
    http_trim_buffer(&b.thread_context->text);
    http_trim_buffer(&b.thread_context->block);
    http_trim_buffer(&b.thread_context->converted);
}

/* --- Requests --- */

/* Accepts every request, because SQS clients have no common identifying header. This
 * handler must therefore be the last in the list. */
static bool
is_for(const struct http_request *r)
{
    (void)r;
    return true;
}

static struct slice
find_queue(struct request_state *a)
{
    const struct sqs_input *in = a->in;
    switch (actions[in->action].parameter) {
    case IN_URL:
        return in->queue;
    case IN_NAME:
        return in->queue_name;
    case IN_SOURCE:
        return sqs_arn_queue(in->source);
    case IN_TASK:
        return task_parse(in->task, &a->task) == ST_OK ? slice_of(a->task.queue, a->task.queue_size)
                                                       : slice_of(NULL, 0);
    case IN_NOTHING:
        break;
    }
    return slice_of(NULL, 0);
}

/* Checks that the request names a queue and that the access key permits the action on
 * that queue. */
static struct sqs_error
check_queue(struct request_state *a)
{
    enum queue_parameter parameter = actions[a->in->action].parameter;
    a->queue = find_queue(a);
    a->is_fifo = name_is_fifo(a->queue);
    if (parameter == IN_NOTHING)
        return sqs_no_error();
    if (a->in->action == SQS_CREATE_QUEUE && a->queue.data != NULL &&
        (a->queue.size == 0 || a->queue.size > API_NAME_BYTES))
        return sqs_refuse(FAULT_PARAMETER, "QueueName must have 1 to 80 characters.");
    if (a->queue.size == 0)
        return parameter == IN_TASK ? sqs_refuse(FAULT_PARAMETER, "The TaskHandle is not valid.")
                                    : sqs_missing(parameter == IN_URL    ? "QueueUrl"
                                                  : parameter == IN_NAME ? "QueueName"
                                                                         : "SourceArn");
    if (a->queue.size > API_NAME_BYTES)
        return sqs_refuse(parameter == IN_SOURCE ? FAULT_NO_RESOURCE : FAULT_NO_QUEUE, NULL);
    if (!access_check(a->signer.key, a->queue, actions[a->in->action].permissions, &a->verdict))
        return sqs_refuse(FAULT_DENIED, NULL);
    return sqs_no_error();
}

static void
write_saved(struct request_state *a, bool is_xml)
{
    const struct http_request *r = a->x->request;
    struct slice host = http_header(r, "host");
    struct sqs_saved saved;
    memset(&saved, 0, sizeof(saved));
    saved.action = a->in->action;
    saved.is_xml = is_xml;
    saved.is_tls = r->is_tls;
    saved.wanted = a->wanted;
    saved.region_size = (uint8_t)a->signer.region.size;
    /* The host's length fits in 16 bits, because the HTTP header section is at most 8
     * KiB. */
    saved.host_size = (uint16_t)host.size;
    memcpy(saved.region, a->signer.region.data, a->signer.region.size);
    bytes_clear(&a->x->saved_state);
    bytes_reserve(&a->x->saved_state, sizeof(saved) + saved.host_size + a->more.size);
    bytes_put(&a->x->saved_state, &saved, sizeof(saved));
    bytes_put(&a->x->saved_state, host.data, saved.host_size);
    bytes_put(&a->x->saved_state, a->more.data, a->more.size);
}

static struct sqs_request_result
request_action(struct request_state *a, bool is_xml)
{
    struct sqs_error error =
        signature_check(&a->thread_context->signatures, a->x, "sqs", &a->signer);
    if (error.fault == FAULT_NONE)
        a->x->credential = a->signer.credential;
    if (error.fault == FAULT_NONE)
        error =
            is_xml ? input_read_form(a->in, a->x->request) : input_read_json(a->in, a->x->request);
    if (error.fault == FAULT_NONE)
        error = check_queue(a);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    return actions[a->in->action].request(a);
}

static struct api_request *
request(struct http_exchange *x)
{
    struct sqs_thread_context *thread_context = x->state;
    bool is_xml = !http_has_header(x->request, "x-amz-target");
    if (thread_context == NULL) {
        refuse(x, is_xml, sqs_refuse(FAULT_UNAVAILABLE, NULL));
        return NULL;
    }
    struct request_state a = {
        .x = x, .thread_context = thread_context, .in = &thread_context->input};
    struct sqs_request_result result = request_action(&a, is_xml);
    if (result.error.fault != FAULT_NONE) {
        refuse(x, is_xml, result.error);
    } else {
        write_saved(&a, is_xml);
        result.api_request->verdict = a.verdict;
    }
    api_request_set_actor(result.api_request, a.signer.key, VIA_SQS);
    bytes_fini(&a.more);
    return result.api_request;
}

static bool
has_xml_saved(const struct http_exchange *x)
{
    struct sqs_saved saved;
    if (x->saved_state.size < sizeof(saved))
        return false;
    memcpy(&saved, x->saved_state.data, sizeof(saved));
    return saved.is_xml;
}

/* Writes the SQS error for a request that the HTTP server rejected. This also covers a
 * request that the core thread did not reply to, whose outcome is unknown. */
static void
refuse_early(struct http_exchange *x)
{
    bool is_xml =
        x->request != NULL ? !http_has_header(x->request, "x-amz-target") : has_xml_saved(x);
    bool is_server_error = x->response.status >= 500;
    unsigned status = x->response.status;
    refuse(x, is_xml,
           is_server_error ? sqs_refuse(FAULT_UNAVAILABLE, NULL)
                           : sqs_refuse(FAULT_PARAMETER, "The request is malformed or too long."));
    x->response.status = status;
}

static void
thread_context_free(void *context)
{
    struct sqs_thread_context *thread_context = context;
    if (thread_context == NULL)
        return;
    signature_checker_fini(&thread_context->signatures);
    hasher_fini(&thread_context->hasher);
    input_fini(&thread_context->input);
    bytes_fini(&thread_context->scratch);
    bytes_fini(&thread_context->text);
    bytes_fini(&thread_context->block);
    bytes_fini(&thread_context->converted);
    mem_free(thread_context);
}

static void *
thread_context_new(void)
{
    struct sqs_thread_context *thread_context = mem_calloc(1, sizeof *thread_context);
    signature_checker_init(&thread_context->signatures, &thread_context->hasher);
    if (hasher_init(&thread_context->hasher))
        return thread_context;
    thread_context_free(thread_context);
    return NULL;
}

const struct http_handler http_handler_sqs = {
    .serves_aws = true,
    .state_new = thread_context_new,
    .state_free = thread_context_free,
    .is_for = is_for,
    .build_request = request,
    .build_response = respond,
    .refuse = refuse_early,
};
