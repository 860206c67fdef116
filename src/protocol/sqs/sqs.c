/* SQS: the door. Which protocol, who asks, may they, what do they want; and the frame
 * of each response.
 *
 * The actions are in queue.c, send.c, receive.c and move.c, on one set of parameters
 * (input.h) and one way to write an answer (output.h). Nothing is kept here between two
 * requests but what makes the next one cheaper (struct sqs_tools). */
#include "base/mem.h"
#include "protocol/http/exchange.h"
#include "protocol/http/header.h"
#include "protocol/http/xml.h"
#include "protocol/sqs/handle.h"
#include "protocol/sqs/internal.h"

#include <assert.h>
#include <string.h>

#define NAMESPACE "http://queue.amazonaws.com/doc/2012-11-05/"
#define JSON_TYPE "application/x-amz-json-1.0"
#define RIGHTS_ANY                                                                     \
    (ACCESS_PUBLISH | ACCESS_CONSUME | ACCESS_INSPECT | ACCESS_MANAGE | ACCESS_ADMIN)
/* More than this is not kept from one exchange to the next. */
#define KEPT_BYTES (256u << 10)

/* Where the name of the queue is that an action is about. */
enum queue_place {
    IN_URL,
    IN_NAME,
    IN_SOURCE,
    IN_TASK,
    IN_NOTHING,
};

static const struct {
    struct sqs_ask (*ask)(struct asking *a);
    struct sqs_error (*answer)(struct answering *b, struct call *call);
    enum queue_place place;
    uint8_t rights; /* one of these is needed */
    bool is_silent; /* XML has no ...Result element */
} actions[SQS_ACTION_COUNT] = {
    [SQS_CREATE_QUEUE] = {create_queue_ask, url_answer, IN_NAME, ACCESS_ADMIN, false},
    [SQS_GET_QUEUE_URL] = {get_url_ask, url_answer, IN_NAME, RIGHTS_ANY, false},
    [SQS_DELETE_QUEUE] = {delete_queue_ask, nothing_answer, IN_URL, ACCESS_ADMIN, true},
    [SQS_LIST_QUEUES] = {list_queues_ask, list_queues_answer, IN_NOTHING, 0, false},
    [SQS_GET_QUEUE_ATTRIBUTES] = {get_queue_ask, get_queue_answer, IN_URL, RIGHTS_ANY,
                                  false},
    [SQS_SET_QUEUE_ATTRIBUTES] = {set_queue_ask, nothing_answer, IN_URL,
                                  ACCESS_MANAGE | ACCESS_ADMIN, true},
    [SQS_PURGE_QUEUE] = {purge_ask, nothing_answer, IN_URL, ACCESS_MANAGE, true},
    [SQS_LIST_DEAD_LETTER_SOURCE_QUEUES] = {list_sources_ask, list_queues_answer,
                                            IN_URL, RIGHTS_ANY, false},
    [SQS_SEND_MESSAGE] = {send_ask, batch_answer, IN_URL, ACCESS_PUBLISH, false},
    [SQS_SEND_MESSAGE_BATCH] = {send_ask, batch_answer, IN_URL, ACCESS_PUBLISH, false},
    [SQS_RECEIVE_MESSAGE] = {receive_ask, receive_answer, IN_URL, ACCESS_CONSUME,
                             false},
    [SQS_DELETE_MESSAGE] = {handles_ask, batch_answer, IN_URL, ACCESS_CONSUME, true},
    [SQS_DELETE_MESSAGE_BATCH] = {handles_ask, batch_answer, IN_URL, ACCESS_CONSUME,
                                  false},
    [SQS_CHANGE_MESSAGE_VISIBILITY] = {handles_ask, batch_answer, IN_URL,
                                       ACCESS_CONSUME, true},
    [SQS_CHANGE_MESSAGE_VISIBILITY_BATCH] = {handles_ask, batch_answer, IN_URL,
                                             ACCESS_CONSUME, false},
    [SQS_START_MESSAGE_MOVE_TASK] = {move_start_ask, move_answer, IN_SOURCE,
                                     ACCESS_MANAGE, false},
    [SQS_LIST_MESSAGE_MOVE_TASKS] = {move_list_ask, move_answer, IN_SOURCE, RIGHTS_ANY,
                                     false},
    [SQS_CANCEL_MESSAGE_MOVE_TASK] = {move_cancel_ask, move_answer, IN_TASK,
                                      ACCESS_MANAGE, false},
};

/* --- What the actions share (internal.h) --- */

struct sqs_ask
sqs_ask_call(struct call *call)
{
    return (struct sqs_ask){{call == NULL ? FAULT_UNAVAILABLE : FAULT_NONE, NULL},
                            call};
}

struct sqs_ask
sqs_ask_refuse(enum sqs_fault fault, const char *text)
{
    return (struct sqs_ask){sqs_refuse(fault, text), NULL};
}

struct slice
sqs_arn_queue(struct slice arn)
{
    const uint8_t *last = arn.size == 0 ? NULL : memrchr(arn.data, ':', arn.size);
    return last == NULL ? arn : slice_of(last + 1, (size_t)(slice_end(arn) - last) - 1);
}

bool
sqs_is_fifo(struct slice queue)
{
    return queue.size >= 5 && memcmp(slice_end(queue) - 5, ".fifo", 5) == 0;
}

bool
sqs_is_in_range(struct sqs_number n, int64_t least, int64_t most)
{
    return !n.is_there || (n.value >= least && n.value <= most);
}

void
sqs_put_url(const struct answering *b, struct slice queue, struct bytes *out)
{
    bytes_put_text(out, b->notes.is_tls ? "https://" : "http://");
    bytes_put_slice(out, b->host);
    bytes_put_text(out, "/" SQS_ACCOUNT "/");
    bytes_put_slice(out, queue);
}

void
sqs_put_arn(const struct answering *b, struct slice queue, struct bytes *out)
{
    bytes_put_text(out, SQS_ARN);
    bytes_put(out, b->notes.region, b->notes.region_size);
    bytes_put_text(out, ":" SQS_ACCOUNT ":");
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

/* --- The frame of a response --- */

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
    bytes_put_text(h, is_xml ? "Content-Type: text/xml\r\n"
                             : "Content-Type: " JSON_TYPE "\r\n");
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
        bytes_printf(&x->response.headers, "x-amzn-query-error: %s;%s\r\n", info->code,
                     type);
        bytes_printf(o.out, "{\"__type\":\"com.amazonaws.sqs#%s\"", info->name);
        o.need_comma = true;
        output_text(&o, "message", text);
        bytes_put_u8(o.out, '}');
        return;
    }
    bytes_put_text(o.out, "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"" NAMESPACE
                          "\"><Error>");
    output_string(&o, "Type", type);
    output_string(&o, "Code", info->code);
    output_text(&o, "Message", text);
    bytes_put_text(o.out, "<Detail/></Error>");
    output_text(&o, "RequestId", slice_of(id, sizeof(id)));
    bytes_put_text(o.out, "</ErrorResponse>");
}

static void
begin_response(struct answering *b)
{
    const char *name = sqs_action_name(b->notes.action);
    if (!b->out.is_xml) {
        bytes_put_u8(b->out.out, '{');
        return;
    }
    bytes_printf(b->out.out,
                 "<?xml version=\"1.0\"?>\n<%sResponse xmlns=\"" NAMESPACE "\">", name);
    if (!actions[b->notes.action].is_silent)
        bytes_printf(b->out.out, "<%sResult>", name);
}

static void
end_response(struct answering *b)
{
    char id[UUID_TEXT_SIZE];
    const char *name = sqs_action_name(b->notes.action);
    format_request_id(b->x, id);
    put_headers(b->x, b->out.is_xml, id);
    b->x->response.status = 200;
    if (!b->out.is_xml) {
        bytes_put_u8(b->out.out, '}');
        return;
    }
    if (!actions[b->notes.action].is_silent)
        bytes_printf(b->out.out, "</%sResult>", name);
    bytes_put_text(b->out.out, "<ResponseMetadata>");
    output_text(&b->out, "RequestId", slice_of(id, sizeof(id)));
    bytes_printf(b->out.out, "</ResponseMetadata></%sResponse>", name);
}

/* A large message is not to stay in memory because it once came by. */
static void
tidy(struct bytes *b)
{
    if (b->capacity > KEPT_BYTES)
        bytes_fini(b);
}

/* queue: as the notes do not have it. */
static void
answer_for(struct http_exchange *x, struct slice queue, struct call *call)
{
    struct answering b = {.x = x, .tools = x->tools, .queue = queue};
    struct reader r = reader_of(slice_of(x->notes.data, x->notes.size));
    read_copy(&r, &b.notes, sizeof(b.notes));
    b.host = read_slice(&r, b.notes.host_size);
    b.more = read_slice(&r, reader_left(&r));
    assert(!r.bad);
    b.is_fifo = sqs_is_fifo(queue);
    b.out = (struct sqs_output){.out = &x->response.body, .is_xml = b.notes.is_xml};
    begin_response(&b);
    struct sqs_error error = actions[b.notes.action].answer(&b, call);
    if (error.fault == FAULT_NONE)
        end_response(&b);
    else
        refuse(x, b.notes.is_xml, error);
    tidy(&b.tools->scratch);
    tidy(&b.tools->text);
    tidy(&b.tools->block);
    tidy(&b.tools->converted);
}

static void
answer(struct http_exchange *x, struct call *call)
{
    answer_for(x, slice_of(call->queue, call->queue_size), call);
}

/* --- Asking --- */

static bool
has_header(const struct http_request *r, const char *name)
{
    for (size_t i = 0; i < r->header_count; i++)
        if (head_is_same_word(r->headers[i].name, name))
            return true;
    return false;
}

/* Whatever is not another door's, which is asked before this one: there is no mark that
 * all its clients put on their requests. */
static bool
is_for(const struct http_request *r)
{
    (void)r;
    return true;
}

static struct slice
find_queue(const struct sqs_input *in)
{
    struct slice queue = {NULL, 0};
    struct uuid id;
    switch (actions[in->action].place) {
    case IN_URL:
        return in->queue;
    case IN_NAME:
        return in->queue_name;
    case IN_SOURCE:
        return sqs_arn_queue(in->source);
    case IN_TASK:
        return task_parse(in->task, &id, &queue) == ST_OK ? queue : slice_of(NULL, 0);
    case IN_NOTHING:
        break;
    }
    return queue;
}

/* Is there a queue to ask about, and may this key ask? */
static struct sqs_error
check_queue(struct asking *a)
{
    enum queue_place place = actions[a->in->action].place;
    a->queue = find_queue(a->in);
    a->is_fifo = sqs_is_fifo(a->queue);
    if (place == IN_NOTHING)
        return sqs_fine();
    if (a->queue.size == 0)
        return place == IN_TASK
                   ? sqs_refuse(FAULT_PARAMETER, "This is no TaskHandle.")
                   : sqs_refuse(FAULT_MISSING, "The request does not name a queue.");
    if (a->queue.size > CALL_NAME_BYTES)
        return sqs_refuse(a->in->action == SQS_CREATE_QUEUE ? FAULT_PARAMETER
                          : place == IN_SOURCE              ? FAULT_NO_RESOURCE
                                                            : FAULT_NO_QUEUE,
                          NULL);
    if (!access_judge(a->signer.key, a->queue, actions[a->in->action].rights,
                      &a->verdict))
        return sqs_refuse(FAULT_DENIED, NULL);
    return sqs_fine();
}

static void
write_notes(struct asking *a, bool is_xml)
{
    const struct http_request *r = a->x->request;
    struct slice host = http_header(r, "host");
    struct sqs_notes notes;
    memset(&notes, 0, sizeof(notes));
    notes.action = a->in->action;
    notes.is_xml = is_xml;
    notes.is_tls = r->is_tls;
    notes.wanted = a->wanted;
    notes.region_size = (uint8_t)a->signer.region.size;
    notes.host_size = (uint16_t)host.size; /* a head has 8 KiB */
    memcpy(notes.region, a->signer.region.data, a->signer.region.size);
    bytes_clear(&a->x->notes);
    bytes_reserve(&a->x->notes, sizeof(notes) + notes.host_size + a->more.size);
    bytes_put(&a->x->notes, &notes, sizeof(notes));
    bytes_put(&a->x->notes, host.data, notes.host_size);
    bytes_put(&a->x->notes, a->more.data, a->more.size);
}

static struct sqs_ask
ask_action(struct asking *a, bool is_xml)
{
    struct sqs_error error = signature_check(&a->tools->signatures, a->x, &a->signer);
    if (error.fault == FAULT_NONE)
        error = is_xml ? input_read_form(a->in, a->x->request)
                       : input_read_json(a->in, a->x->request);
    if (error.fault == FAULT_NONE)
        error = check_queue(a);
    if (error.fault != FAULT_NONE)
        return (struct sqs_ask){error, NULL};
    return actions[a->in->action].ask(a);
}

static struct call *
ask(struct http_exchange *x)
{
    struct sqs_tools *tools = x->tools;
    bool is_xml = !has_header(x->request, "x-amz-target");
    if (tools == NULL) {
        refuse(x, is_xml, sqs_refuse(FAULT_UNAVAILABLE, NULL));
        return NULL;
    }
    struct asking a = {.x = x, .tools = tools, .in = &tools->input};
    struct sqs_ask asked = ask_action(&a, is_xml);
    if (asked.error.fault != FAULT_NONE) {
        refuse(x, is_xml, asked.error);
    } else {
        write_notes(&a, is_xml);
        if (asked.call == NULL)
            answer_for(x, a.queue, NULL);
        else
            asked.call->verdict = a.verdict;
    }
    call_set_actor(asked.call, a.signer.key, VIA_SQS);
    bytes_fini(&a.more);
    return asked.call;
}

static bool
has_xml_notes(const struct http_exchange *x)
{
    struct sqs_notes notes;
    if (x->notes.size < sizeof(notes))
        return false;
    memcpy(&notes, x->notes.data, sizeof(notes));
    return notes.is_xml;
}

/* What the server refused before it was a request that we could look at; or the core
 * went away, and then nobody knows whether it was done. */
static void
refuse_early(struct http_exchange *x)
{
    bool is_xml =
        x->request != NULL ? !has_header(x->request, "x-amz-target") : has_xml_notes(x);
    bool is_ours = x->response.status >= 500;
    unsigned status = x->response.status;
    refuse(x, is_xml,
           is_ours
               ? sqs_refuse(FAULT_UNAVAILABLE, NULL)
               : sqs_refuse(FAULT_PARAMETER, "The request is malformed or too long."));
    x->response.status = status;
}

static void
tools_free(void *context)
{
    struct sqs_tools *tools = context;
    if (tools == NULL)
        return;
    signature_checker_fini(&tools->signatures);
    hasher_fini(&tools->hasher);
    input_fini(&tools->input);
    bytes_fini(&tools->scratch);
    bytes_fini(&tools->text);
    bytes_fini(&tools->block);
    bytes_fini(&tools->converted);
    mem_free(tools);
}

static void *
tools_new(void)
{
    struct sqs_tools *tools = mem_calloc(1, sizeof *tools);
    signature_checker_init(&tools->signatures, &tools->hasher);
    if (hasher_init(&tools->hasher))
        return tools;
    tools_free(tools);
    return NULL;
}

const struct http_door http_door_sqs = {
    .name = "sqs",
    .tools_new = tools_new,
    .tools_free = tools_free,
    .is_for = is_for,
    .ask = ask,
    .answer = answer,
    .refuse = refuse_early,
};
