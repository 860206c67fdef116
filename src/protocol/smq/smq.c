/* Implements the HTTP handler for Alibaba Cloud SMQ, formerly MNS. See holdfast-smq(7).
 *
 * A request is checked in this order: signature, path, query, permissions, XML,
 * existence of the queue, arguments. Only the core thread knows whether the queue
 * exists. A request with an invalid argument is therefore replaced by a queue lookup,
 * and the argument error is reported only if the queue exists. */
#include "protocol/smq/internal.h"

#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "protocol/http/header.h"
#include "protocol/smq/signature.h"

#include <string.h>

static const struct {
    struct api_request *(*request)(struct smq_request_state *a);
    void (*respond)(struct smq_response_state *a, struct api_request *api_request);
    uint8_t permissions; /* Any one of these permissions is sufficient. */
} operations[SMQ_OP_COUNT] = {
    [SMQ_OP_SEND] = {smq_send_request, smq_send_respond, ACCESS_PUBLISH},
    [SMQ_OP_RECEIVE] = {smq_receive_request, smq_receive_respond, ACCESS_CONSUME},
    [SMQ_OP_PEEK] = {smq_receive_request, smq_receive_respond, ACCESS_CONSUME | ACCESS_INSPECT},
    [SMQ_OP_DELETE] = {smq_delete_request, smq_delete_respond, ACCESS_CONSUME},
    [SMQ_OP_CHANGE] = {smq_change_request, smq_change_respond, ACCESS_CONSUME},
    [SMQ_OP_QUEUE_CREATE] = {smq_queue_create_request, smq_queue_create_respond, ACCESS_ADMIN},
    [SMQ_OP_QUEUE_SET] = {smq_queue_create_request, smq_nothing_respond,
                          ACCESS_MANAGE | ACCESS_ADMIN},
    [SMQ_OP_QUEUE_GET] = {smq_queue_get_request, smq_queue_get_respond, ACCESS_ANY},
    [SMQ_OP_QUEUE_DELETE] = {smq_queue_get_request, smq_nothing_respond, ACCESS_ADMIN},
    [SMQ_OP_QUEUE_LIST] = {smq_queue_list_request, smq_queue_list_respond, 0},
};

/* --- Routing --- */

/* Returns true for an SMQ request. An SQS request can have the same path, but only SQS
 * uses x-amz-target. */
static bool
is_for(const struct http_request *r)
{
    bool is_queues = slice_begins_with(r->path, "/queues/") || slice_equal_text(r->path, "/queues");
    return (is_queues && http_header(r, "x-amz-target").data == NULL) ||
           slice_begins_with(http_header(r, "authorization"), "MNS") ||
           http_header(r, "x-mns-version").data != NULL;
}

/* Parses "/queues", "/queues/NAME" or "/queues/NAME/messages". Returns false for any
 * other path. */
static bool
split_path(struct slice path, struct slice *ret_queue, bool *ret_is_messages)
{
    if (!slice_skip_prefix(&path, "/queues") || (path.size > 0 && !slice_skip_prefix(&path, "/")))
        return false;
    size_t size = path.size;
    *ret_queue = split_next(&path, '/');
    *ret_is_messages = ret_queue->size < size;
    return !*ret_is_messages || slice_equal_text(path, "messages");
}

/* Returns the operation for the method and path, or SMQ_OP_COUNT if there is none. */
static enum smq_operation
operation_of(const struct http_request *r, bool has_queue, bool is_messages)
{
    static const struct {
        const char *method;
        enum smq_operation of_list;
        enum smq_operation of_queue;
        enum smq_operation of_messages;
    } table[] = {
        {"GET", SMQ_OP_QUEUE_LIST, SMQ_OP_QUEUE_GET, SMQ_OP_RECEIVE},
        {"PUT", SMQ_OP_COUNT, SMQ_OP_QUEUE_CREATE, SMQ_OP_CHANGE},
        {"POST", SMQ_OP_COUNT, SMQ_OP_COUNT, SMQ_OP_SEND},
        {"DELETE", SMQ_OP_COUNT, SMQ_OP_QUEUE_DELETE, SMQ_OP_DELETE},
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++)
        if (slice_equal_text(r->method, table[i].method))
            return is_messages ? table[i].of_messages
                   : has_queue ? table[i].of_queue
                               : table[i].of_list;
    return SMQ_OP_COUNT;
}

static bool
is_name_char(uint8_t c, bool is_new)
{
    return ascii_is_alnum(c) || c == '-' ||
           (!is_new && (name_allows_byte(c) || c == VIRTUAL_HOST_SEPARATOR));
}

/* Decodes and validates the queue name. A new name must follow SMQ's rules. Other
 * operations also accept _, . and ~ so that they can address queues that were created
 * through other interfaces. */
static enum smq_code
read_queue(struct smq_request_state *a, struct slice encoded)
{
    struct bytes *text = &a->thread_context->text;
    bool is_new = a->operation == SMQ_OP_QUEUE_CREATE;
    bytes_clear(text);
    if (http_decode(encoded, false, text) != ST_OK)
        return SMQ_QUEUE_NAME;
    if (text->size == 0 || text->size > API_NAME_BYTES)
        return SMQ_QUEUE_LENGTH;
    for (size_t i = 0; i < text->size; i++)
        if (!is_name_char(text->data[i], is_new))
            return SMQ_QUEUE_NAME;
    if (is_new && text->data[0] == '-')
        return SMQ_QUEUE_NAME;
    memcpy(a->queue_name, text->data, text->size);
    a->queue = slice_of(a->queue_name, text->size);
    return SMQ_NONE;
}

static bool
is_true(struct slice value)
{
    return header_token_equal(value, "true");
}

/* Parses the query. The parameters metaoverride and peekonly select a different
 * operation. */
static enum smq_code
read_query(struct smq_request_state *a)
{
    const struct slice query = a->x->request->query;
    enum smq_code code = smq_query_read(query, &a->thread_context->query, &a->query);
    if (a->operation == SMQ_OP_QUEUE_CREATE && is_true(a->query.metaoverride))
        a->operation = SMQ_OP_QUEUE_SET;
    if (a->operation == SMQ_OP_RECEIVE && is_true(a->query.peekonly))
        a->operation = SMQ_OP_PEEK;
    return code;
}

/* Performs all checks that precede the XML: signature, path, query, queue name and
 * permissions. */
static enum smq_code
authorize(struct smq_request_state *a)
{
    const struct http_request *r = a->x->request;
    struct slice queue;
    bool is_messages;
    enum smq_code code =
        smq_signature_check(a->x, &a->thread_context->hasher, &a->thread_context->text, &a->key);
    if (code != SMQ_NONE)
        return code;
    if (!split_path(r->path, &queue, &is_messages))
        return SMQ_URL;
    bool has_queue = queue.size > 0 || is_messages;
    a->operation = operation_of(r, has_queue, is_messages);
    if (a->operation == SMQ_OP_COUNT)
        return SMQ_URL;
    code = read_query(a);
    if (code == SMQ_NONE && has_queue)
        code = read_queue(a, queue);
    if (code == SMQ_NONE && has_queue &&
        !access_check(a->key, a->queue, operations[a->operation].permissions, &a->verdict))
        code = SMQ_DENIED;
    return code;
}

/* --- Requests and responses --- */

static void
saved_init(struct http_exchange *x, struct smq_saved *saved)
{
    struct slice host = x->request == NULL ? slice_of(NULL, 0) : http_header(x->request, "host");
    *saved = (struct smq_saved){
        .random = x->random,
        .host_size = (uint8_t)(host.size > UINT8_MAX ? 0 : host.size),
        .is_tls = x->request != NULL && x->request->is_tls,
    };
    bytes_clear(&x->saved_state);
    bytes_put(&x->saved_state, saved, sizeof *saved);
    bytes_put(&x->saved_state, host.data, saved->host_size);
}

static struct smq_response_state
response_state_of(struct http_exchange *x)
{
    struct smq_response_state a = {.x = x, .thread_context = x->state};
    struct slice saved = slice_of(x->saved_state.data, x->saved_state.size);
    memcpy(&a.saved, saved.data, sizeof a.saved);
    a.host = slice_of(saved.data + sizeof a.saved, a.saved.host_size);
    a.stored = slice_of(slice_end(a.host), saved.size - sizeof a.saved - a.saved.host_size);
    return a;
}

/* Saves an argument error and returns a queue lookup, whose reply determines whether
 * that error is reported. */
static struct api_request *
request_for_queue(struct smq_request_state *a, struct smq_saved *saved)
{
    saved->fault = (uint8_t)a->fault.code;
    a->x->saved_state.size = sizeof *saved + saved->host_size;
    bytes_put_text(&a->x->saved_state, smq_fault_text(&a->fault));
    return api_request_new(API_QUEUE_GET, a->x->conn, a->queue, 0);
}

static struct api_request *
build_api_request(struct smq_request_state *a, struct smq_saved *saved)
{
    a->fault.code = a->thread_context->is_valid ? authorize(a) : SMQ_INTERNAL;
    if (a->fault.code != SMQ_NONE)
        return NULL;
    struct api_request *api_request = operations[a->operation].request(a);
    saved->operation = (uint8_t)a->operation;
    saved->is_batch = a->is_batch;
    if (api_request == NULL && a->fault.code != SMQ_NONE && a->fault.code != SMQ_XML &&
        a->queue.size > 0 && a->operation != SMQ_OP_QUEUE_CREATE)
        api_request = request_for_queue(a, saved);
    if (api_request == NULL && a->fault.code == SMQ_NONE)
        a->fault.code = SMQ_INTERNAL; /* Out of memory. */
    if (api_request != NULL)
        api_request->verdict = a->verdict;
    api_request_set_actor(api_request, a->key, VIA_SMQ);
    return api_request;
}

/* Frees each scratch buffer that a large message has enlarged. */
static void
trim_scratch(struct smq_thread_context *thread_context)
{
    http_trim_buffer(&thread_context->text);
    http_trim_buffer(&thread_context->block);
}

static struct api_request *
request(struct http_exchange *x)
{
    struct smq_saved saved;
    struct smq_request_state a = {.x = x, .thread_context = x->state};
    saved_init(x, &saved);
    struct api_request *api_request = build_api_request(&a, &saved);
    memcpy(x->saved_state.data, &saved, sizeof saved);
    trim_scratch(x->state);
    if (api_request != NULL)
        return api_request;
    struct smq_response_state response = response_state_of(x);
    smq_reply_fault(&response, &a.fault);
    return NULL;
}

static void
respond(struct http_exchange *x, struct api_request *api_request)
{
    struct smq_response_state a = response_state_of(x);
    struct smq_fault fault = smq_fault_of(api_request->code);
    if (a.saved.fault != 0 && fault.code == SMQ_NONE) {
        size_t size = a.stored.size < sizeof fault.text ? a.stored.size : 0;
        fault.code = (enum smq_code)a.saved.fault;
        memcpy(fault.text, a.stored.data, size);
    }
    bool is_done = fault.code == SMQ_NO_QUEUE && a.saved.operation == SMQ_OP_QUEUE_DELETE;
    if (fault.code == SMQ_NONE || is_done)
        operations[a.saved.operation].respond(&a, api_request);
    else
        smq_reply_fault(&a, &fault);
    trim_scratch(x->state);
}

static void
refuse(struct http_exchange *x)
{
    unsigned status = x->response.status;
    struct smq_saved saved;
    if (x->saved_state.size < sizeof saved)
        saved_init(x, &saved);
    struct smq_response_state a = response_state_of(x);
    struct smq_fault fault = {.code = status >= 500 ? SMQ_INTERNAL : SMQ_REQUEST};
    smq_reply_fault(&a, &fault);
    x->response.status = status;
}

static void *
thread_context_new(void)
{
    struct smq_thread_context *thread_context = mem_calloc(1, sizeof *thread_context);
    thread_context->is_valid = hasher_init(&thread_context->hasher);
    return thread_context;
}

static void
thread_context_free(void *context)
{
    struct smq_thread_context *thread_context = context;
    hasher_fini(&thread_context->hasher);
    bytes_fini(&thread_context->text);
    bytes_fini(&thread_context->block);
    bytes_fini(&thread_context->query);
    mem_free(thread_context);
}

const struct http_handler http_handler_smq = {
    .state_new = thread_context_new,
    .state_free = thread_context_free,
    .is_for = is_for,
    .build_request = request,
    .build_response = respond,
    .refuse = refuse,
};
