/* SMQ: the door for clients of Alibaba's SMQ, which was MNS (holdfast-smq(7)).
 *
 * A request is checked from the outside in: signature, path, rights, query, XML, queue,
 * arguments. The queue is the core's to know; so a wrong argument becomes a question
 * whether the queue is there, and is told only if it is. */
#include "protocol/smq/internal.h"

#include "base/mem.h"
#include "protocol/http/header.h"
#include "protocol/smq/signature.h"

#include <string.h>

#define KEPT_BYTES (256u << 10)
#define ANY_RIGHT                                                                      \
    (ACCESS_PUBLISH | ACCESS_CONSUME | ACCESS_INSPECT | ACCESS_MANAGE | ACCESS_ADMIN)

static const struct {
    struct call *(*ask)(struct smq_ask *a);
    void (*answer)(struct smq_answer *a, struct call *call);
    uint8_t rights; /* one of them is enough */
} operations[SMQ_OP_COUNT] = {
    [SMQ_OP_SEND] = {smq_send_ask, smq_send_answer, ACCESS_PUBLISH},
    [SMQ_OP_RECEIVE] = {smq_receive_ask, smq_receive_answer, ACCESS_CONSUME},
    [SMQ_OP_PEEK] = {smq_receive_ask, smq_receive_answer,
                     ACCESS_CONSUME | ACCESS_INSPECT},
    [SMQ_OP_DELETE] = {smq_delete_ask, smq_delete_answer, ACCESS_CONSUME},
    [SMQ_OP_CHANGE] = {smq_change_ask, smq_change_answer, ACCESS_CONSUME},
    [SMQ_OP_QUEUE_CREATE] = {smq_queue_create_ask, smq_queue_create_answer,
                             ACCESS_ADMIN},
    [SMQ_OP_QUEUE_SET] = {smq_queue_create_ask, smq_queue_set_answer,
                          ACCESS_MANAGE | ACCESS_ADMIN},
    [SMQ_OP_QUEUE_GET] = {smq_queue_get_ask, smq_queue_get_answer, ANY_RIGHT},
    [SMQ_OP_QUEUE_DELETE] = {smq_queue_get_ask, smq_queue_delete_answer, ACCESS_ADMIN},
    [SMQ_OP_QUEUE_LIST] = {smq_queue_list_ask, smq_queue_list_answer, 0},
};

/* --- Which operation --- */

/* A path can be any door's; x-amz-target is SQS's alone. */
static bool
is_for(const struct http_request *r)
{
    bool is_queues = slice_begins_with(r->path, "/queues/") ||
                     slice_equal(r->path, slice_from_text("/queues"));
    return (is_queues && http_header(r, "x-amz-target").data == NULL) ||
           slice_begins_with(http_header(r, "authorization"), "MNS ") ||
           http_header(r, "x-mns-version").data != NULL;
}

/* "/queues", "/queues/NAME" or "/queues/NAME/messages". */
static bool
split_path(struct slice path, struct slice *ret_queue, bool *ret_is_messages)
{
    *ret_queue = slice_of(path.data, 0);
    *ret_is_messages = false;
    if (slice_equal(path, slice_from_text("/queues")) ||
        slice_equal(path, slice_from_text("/queues/")))
        return true;
    if (!slice_begins_with(path, "/queues/"))
        return false;
    path = slice_of(path.data + 8, path.size - 8);
    const uint8_t *slash = memchr(path.data, '/', path.size);
    *ret_queue =
        slice_of(path.data, slash == NULL ? path.size : (size_t)(slash - path.data));
    *ret_is_messages = slash != NULL;
    return slash == NULL || slice_equal(slice_of(slash, path.size - ret_queue->size),
                                        slice_from_text("/messages"));
}

/* SMQ_OP_COUNT: there is none. */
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
        if (slice_equal(r->method, slice_from_text(table[i].method)))
            return is_messages ? table[i].of_messages
                   : has_queue ? table[i].of_queue
                               : table[i].of_list;
    return SMQ_OP_COUNT;
}

static bool
is_name_char(uint8_t c, bool is_new)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           c == '-' || (!is_new && (c == '_' || c == '.'));
}

/* Queues that were made elsewhere can be used by any name that they may have. */
static enum smq_code
read_queue(struct smq_ask *a, struct slice encoded)
{
    struct bytes *text = &a->tools->text;
    bool is_new = a->operation == SMQ_OP_QUEUE_CREATE;
    bytes_clear(text);
    if (http_decode(encoded, false, text) != ST_OK)
        return SMQ_QUEUE_NAME;
    if (text->size == 0 || text->size > CALL_NAME_BYTES)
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
    return head_is_same_word(value, "true");
}

/* What the query makes of an operation. */
static enum smq_code
read_query(struct smq_ask *a)
{
    const struct slice query = a->x->request->query;
    enum smq_code code = smq_query_read(query, &a->tools->query, &a->query);
    if (a->operation == SMQ_OP_QUEUE_CREATE && is_true(a->query.metaoverride))
        a->operation = SMQ_OP_QUEUE_SET;
    if (a->operation == SMQ_OP_RECEIVE && is_true(a->query.peekonly))
        a->operation = SMQ_OP_PEEK;
    return code;
}

/* All that comes before the XML. */
static enum smq_code
understand(struct smq_ask *a)
{
    const struct http_request *r = a->x->request;
    struct slice queue;
    bool is_messages;
    enum smq_code code =
        smq_signature_check(a->x, &a->tools->hasher, &a->tools->text, &a->key);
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
        !access_judge(a->key, a->queue, operations[a->operation].rights, &a->verdict))
        code = SMQ_DENIED;
    return code;
}

/* --- There and back --- */

static void
notes_init(struct http_exchange *x, struct smq_notes *notes)
{
    struct slice host =
        x->request == NULL ? slice_of(NULL, 0) : http_header(x->request, "host");
    *notes = (struct smq_notes){
        .random = x->random,
        .host_size = (uint8_t)(host.size > UINT8_MAX ? 0 : host.size),
        .is_tls = x->request != NULL && x->request->is_tls,
    };
    bytes_clear(&x->notes);
    bytes_put(&x->notes, notes, sizeof *notes);
    bytes_put(&x->notes, host.data, notes->host_size);
}

static struct smq_answer
answer_of(struct http_exchange *x)
{
    struct smq_answer a = {.x = x, .tools = x->tools};
    struct slice notes = slice_of(x->notes.data, x->notes.size);
    memcpy(&a.notes, notes.data, sizeof a.notes);
    a.host = slice_of(notes.data + sizeof a.notes, a.notes.host_size);
    a.kept =
        slice_of(slice_end(a.host), notes.size - sizeof a.notes - a.notes.host_size);
    return a;
}

/* The argument's fault waits for what the core says of the queue. */
static struct call *
ask_for_queue(struct smq_ask *a, struct smq_notes *notes)
{
    notes->fault = (uint8_t)a->fault.code;
    a->x->notes.size = sizeof *notes + notes->host_size;
    bytes_put_text(&a->x->notes, smq_fault_text(&a->fault));
    return call_new(CALL_QUEUE_GET, a->x->conn, a->queue, 0);
}

static struct call *
make_call(struct smq_ask *a, struct smq_notes *notes)
{
    a->fault.code = a->tools->is_good ? understand(a) : SMQ_INTERNAL;
    if (a->fault.code != SMQ_NONE)
        return NULL;
    struct call *call = operations[a->operation].ask(a);
    call_set_actor(call, a->key, VIA_SMQ);
    notes->operation = (uint8_t)a->operation;
    notes->is_batch = a->is_batch;
    if (call == NULL && a->fault.code != SMQ_NONE && a->fault.code != SMQ_XML &&
        a->queue.size > 0 && a->operation != SMQ_OP_QUEUE_CREATE)
        call = ask_for_queue(a, notes);
    if (call == NULL && a->fault.code == SMQ_NONE)
        a->fault.code = SMQ_INTERNAL; /* no memory */
    if (call != NULL)
        call->verdict = a->verdict;
    return call;
}

/* Room for a long message is not kept. */
static void
tidy(struct smq_tools *tools)
{
    if (tools->text.capacity > KEPT_BYTES)
        bytes_fini(&tools->text);
}

static struct call *
ask(struct http_exchange *x)
{
    struct smq_notes notes;
    struct smq_ask a = {.x = x, .tools = x->tools};
    notes_init(x, &notes);
    struct call *call = make_call(&a, &notes);
    memcpy(x->notes.data, &notes, sizeof notes);
    tidy(x->tools);
    if (call != NULL)
        return call;
    struct smq_answer answer = answer_of(x);
    smq_reply_fault(&answer, &a.fault);
    return NULL;
}

static void
answer(struct http_exchange *x, struct call *call)
{
    struct smq_answer a = answer_of(x);
    struct smq_fault fault = smq_fault_of(call->code);
    if (a.notes.fault != 0 && fault.code == SMQ_NONE) {
        size_t size = a.kept.size < sizeof fault.text ? a.kept.size : 0;
        fault.code = (enum smq_code)a.notes.fault;
        memcpy(fault.text, a.kept.data, size);
    }
    bool is_done =
        fault.code == SMQ_NO_QUEUE && a.notes.operation == SMQ_OP_QUEUE_DELETE;
    if (fault.code == SMQ_NONE || is_done)
        operations[a.notes.operation].answer(&a, call);
    else
        smq_reply_fault(&a, &fault);
    tidy(x->tools);
}

static void
refuse(struct http_exchange *x)
{
    unsigned status = x->response.status;
    struct smq_notes notes;
    if (x->notes.size < sizeof notes)
        notes_init(x, &notes);
    struct smq_answer a = answer_of(x);
    struct smq_fault fault = {.code = status >= 500 ? SMQ_INTERNAL : SMQ_REQUEST};
    smq_reply_fault(&a, &fault);
    x->response.status = status;
}

static void *
tools_new(void)
{
    struct smq_tools *tools = mem_calloc(1, sizeof *tools);
    tools->is_good = hasher_init(&tools->hasher);
    return tools;
}

static void
tools_free(void *context)
{
    struct smq_tools *tools = context;
    hasher_fini(&tools->hasher);
    bytes_fini(&tools->text);
    bytes_fini(&tools->query);
    mem_free(tools);
}

const struct http_door http_door_smq = {
    .name = "smq",
    .tools_new = tools_new,
    .tools_free = tools_free,
    .is_for = is_for,
    .ask = ask,
    .answer = answer,
    .refuse = refuse,
};
