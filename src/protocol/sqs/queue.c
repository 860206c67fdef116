/* Queue: the actions that are about queues, and not about messages. */
#include "protocol/sqs/internal.h"
#include "protocol/sqs/queue_attributes.h"
#include "rpc/api_request.h"

#include <string.h>

#define FIFO_ENDING ".fifo"

static bool
is_new_name(struct slice name)
{
    if (name.size == 0 || name.size > SQS_NAME_BYTES)
        return false;
    if (sqs_is_fifo(name))
        name.size -= sizeof(FIFO_ENDING) - 1;
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
              (c >= '0' && c <= '9') || c == '_' || c == '-'))
            return false;
    }
    return name.size > 0;
}

/* A call that has nothing but a queue. */
static struct sqs_ask
ask_plain(const struct asking *a, enum call_verb verb)
{
    return sqs_ask_call(call_new(verb, a->x->conn, a->queue, 0));
}

static struct sqs_ask
ask_with_attributes(struct asking *a, enum call_verb verb)
{
    struct call *call = call_new(verb, a->x->conn, a->queue, 0);
    if (call == NULL)
        return sqs_ask_call(NULL);
    struct sqs_error error = queue_attributes_read(a, verb == CALL_QUEUE_CREATE, call);
    if (error.fault == FAULT_NONE)
        return sqs_ask_call(call);
    parcel_free(&call->parcel);
    return (struct sqs_ask){error, NULL};
}

struct sqs_ask
create_queue_ask(struct asking *a)
{
    if (!is_new_name(a->queue))
        return sqs_ask_refuse(
            FAULT_PARAMETER, "A QueueName is 1 to 80 letters, digits, - and _; that of "
                             "a FIFO queue ends in .fifo.");
    return ask_with_attributes(a, CALL_QUEUE_CREATE);
}

struct sqs_ask
set_queue_ask(struct asking *a)
{
    if (a->in->attribute_count == 0)
        return sqs_ask_refuse(FAULT_MISSING, "The Attributes are missing.");
    return ask_with_attributes(a, CALL_QUEUE_SET);
}

struct sqs_ask
get_queue_ask(struct asking *a)
{
    struct sqs_error error = queue_attributes_want(&a->in->names, &a->wanted);
    if (error.fault != FAULT_NONE)
        return (struct sqs_ask){error, NULL};
    return ask_plain(a, CALL_QUEUE_GET);
}

struct sqs_ask
get_url_ask(struct asking *a)
{
    return ask_plain(a, CALL_QUEUE_GET);
}

struct sqs_ask
delete_queue_ask(struct asking *a)
{
    return ask_plain(a, CALL_QUEUE_DELETE);
}

struct sqs_ask
purge_ask(struct asking *a)
{
    return ask_plain(a, CALL_PURGE);
}

/* Pages of names: the token is the last name of the page before. */
static struct sqs_ask
ask_names(struct asking *a, enum call_verb verb)
{
    const struct sqs_input *in = a->in;
    if (!sqs_is_in_range(in->max_results, 1, CALL_LIST_COUNT))
        return sqs_ask_refuse(FAULT_PARAMETER, "MaxResults is 1 to 1000.");
    if (in->prefix.size > CALL_NAME_BYTES || in->next.size > CALL_NAME_BYTES)
        return sqs_ask_refuse(FAULT_PARAMETER, "This is longer than any queue's name.");
    struct call *call = call_new(verb, a->x->conn, a->queue, 0);
    struct access_key *viewer = call == NULL ? NULL : access_key_viewer(a->signer.key);
    if (viewer == NULL) {
        parcel_free(call == NULL ? NULL : &call->parcel);
        return sqs_ask_call(NULL);
    }
    call->viewer = viewer;
    call->count = CALL_LIST_COUNT;
    a->wanted = in->max_results.is_there; /* only then is there a token */
    if (in->max_results.is_there)
        call->count = (uint32_t)in->max_results.value;
    call->prefix_size = (uint8_t)in->prefix.size;
    call->after_size = (uint8_t)in->next.size;
    if (in->prefix.size > 0)
        memcpy(call->prefix, in->prefix.data, in->prefix.size);
    if (in->next.size > 0)
        memcpy(call->after, in->next.data, in->next.size);
    return sqs_ask_call(call);
}

struct sqs_ask
list_queues_ask(struct asking *a)
{
    return ask_names(a, CALL_QUEUE_LIST);
}

struct sqs_ask
list_sources_ask(struct asking *a)
{
    return ask_names(a, CALL_QUEUE_SOURCES);
}

struct sqs_error
nothing_answer(struct answering *b, struct call *call)
{
    (void)b;
    return fault_of_code(call->code);
}

static struct slice
url_of(struct answering *b, struct slice queue)
{
    struct bytes *text = &b->tools->scratch;
    bytes_clear(text);
    sqs_put_url(b, queue, text);
    return slice_of(text->data, text->size);
}

struct sqs_error
url_answer(struct answering *b, struct call *call)
{
    struct sqs_error error = fault_of_code(call->code);
    if (error.fault == FAULT_NONE)
        output_text(&b->out, "QueueUrl", url_of(b, b->queue));
    return error;
}

struct sqs_error
get_queue_answer(struct answering *b, struct call *call)
{
    struct sqs_error error = fault_of_code(call->code);
    if (error.fault == FAULT_NONE)
        queue_attributes_put(b, call->info);
    return error;
}

struct sqs_error
list_queues_answer(struct answering *b, struct call *call)
{
    struct reader r = reader_of(slice_of(call->names.data, call->names.size));
    struct slice name = {NULL, 0};
    struct sqs_error error = fault_of_code(call->code);
    if (error.fault != FAULT_NONE || reader_left(&r) == 0)
        return error;
    output_list_begin(&b->out,
                      call->verb == CALL_QUEUE_LIST ? "QueueUrls" : "queueUrls");
    while (reader_left(&r) > 0) {
        name = read_slice(&r, read_u8(&r));
        output_item_text(&b->out, "QueueUrl", url_of(b, name));
    }
    output_list_end(&b->out);
    if (call->has_more && b->notes.wanted != 0)
        output_text(&b->out, "NextToken", name);
    return error;
}
