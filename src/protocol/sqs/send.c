/* Implements SendMessage and SendMessageBatch. */
#include "protocol/http/xml.h"
#include "protocol/sqs/internal.h"
#include "protocol/sqs/outgoing.h"
#include "rpc/api_request.h"

#define DELAY_MAX 900
#define TRACE     "AWSTraceHeader"

struct sqs_error
sqs_check_id(const char *parameter, struct slice id)
{
    bool is_valid = id.size > 0 && id.size <= DEDUP_BYTES;
    for (size_t i = 0; is_valid && i < id.size; i++)
        is_valid = id.data[i] > ' ' && id.data[i] <= '~';
    if (is_valid || id.data == NULL)
        return sqs_no_error();
    return sqs_refusef(FAULT_PARAMETER,
                       "%s must be 1 to 128 ASCII letters, digits and punctuation "
                       "characters, but it is '%.*s'.",
                       parameter, SQS_SHOWN(id));
}

static struct sqs_error
check_ids(const struct request_state *a, const struct sqs_entry *e)
{
    if (a->is_fifo && e->group.data == NULL)
        return sqs_refuse(sqs_action_is_batch(a->in->action) ? FAULT_PARAMETER : FAULT_MISSING,
                          "A message for a FIFO queue must have a MessageGroupId.");
    struct sqs_error error = sqs_check_id("MessageGroupId", e->group);
    return error.fault != FAULT_NONE ? error : sqs_check_id("MessageDeduplicationId", e->dedup);
}

/* Validates MessageSystemAttributes. Only AWSTraceHeader may be sent. */
static struct sqs_error
check_system(struct sqs_attributes *system)
{
    struct sqs_error error = attributes_check(system);
    if (error.fault != FAULT_NONE)
        return error;
    bool is_known = system->count == 0 ||
                    (system->count == 1 && system->items[0].text.size <= SQS_TRACE_BYTES &&
                     slice_equal_text(system->items[0].name, TRACE) &&
                     slice_equal_text(system->items[0].type, "String"));
    return is_known ? sqs_no_error()
                    : sqs_refuse(FAULT_PARAMETER, "The only supported message system attribute is "
                                                  "AWSTraceHeader, which must be a String.");
}

static size_t
counted_size(const struct sqs_entry *e)
{
    return e->body.size + attributes_counted_size(e->attributes.items, e->attributes.count);
}

static struct sqs_error
check_entry(const struct request_state *a, struct sqs_entry *e)
{
    if (e->body.size == 0)
        return sqs_missing("MessageBody");
    if (!xml_is_text(e->body))
        return sqs_refuse(FAULT_CONTENTS, NULL);
    struct sqs_error error = attributes_check(&e->attributes);
    if (error.fault == FAULT_NONE)
        error = check_system(&e->system);
    if (error.fault == FAULT_NONE)
        error = check_ids(a, e);
    if (error.fault == FAULT_NONE)
        error = sqs_check_range("DelaySeconds", e->delay, 0, DELAY_MAX);
    if (error.fault != FAULT_NONE)
        return error;
    if (a->is_fifo && e->delay.is_present && e->delay.value != 0)
        return sqs_refuse(FAULT_PARAMETER, "A FIFO queue does not support DelaySeconds "
                                           "per message. Set it on the queue.");
    if (counted_size(e) > SQS_MESSAGE_BYTES)
        return sqs_refusef(FAULT_PARAMETER,
                           "The MessageBody and MessageAttributes must not exceed %u "
                           "bytes, but they have %zu.",
                           SQS_MESSAGE_BYTES, counted_size(e));
    return sqs_no_error();
}

/* Checks for errors that reject the entire batch. */
static struct sqs_error
check_batch(const struct request_state *a)
{
    size_t size = 0;
    struct sqs_error error = batch_check(a->in);
    if (error.fault != FAULT_NONE || !sqs_action_is_batch(a->in->action))
        return error;
    for (unsigned i = 0; i < a->in->entry_count; i++)
        size += counted_size(a->in->entries[i]);
    if (size <= SQS_MESSAGE_BYTES)
        return sqs_no_error();
    return sqs_refusef(
        FAULT_BATCH_SIZE,
        "The messages of a batch must not exceed %u bytes in total, but they have %zu.",
        SQS_MESSAGE_BYTES, size);
}

/* Fills in *send from the batch entry `e`, which has passed validation. Returns false
 * if out of memory. */
static bool
fill_send(struct request_state *a,
          struct sqs_entry *e,
          struct saved_entry *saved,
          struct api_send *send)
{
    struct sqs_thread_context *thread_context = a->thread_context;
    struct bytes *scratch = &thread_context->scratch;
    const struct outgoing_tools tools = {&thread_context->hasher, scratch, &thread_context->block};
    const struct sqs_attributes *attributes = &e->attributes;
    saved->has_attributes = attributes->count > 0;
    saved->has_system = e->system.count > 0;
    if (saved->has_system) {
        bytes_clear(scratch);
        attributes_put(e->system.items, e->system.count, scratch);
        hash_md5(tools.hasher, slice_of(scratch->data, scratch->size), saved->system_md5);
    }
    const struct outgoing m = {
        .body = e->body,
        .wire = e->wire,
        .group = e->group,
        .is_fifo = a->is_fifo,
        .attributes = attributes->items,
        .block = {.sender = slice_of(a->signer.key->id, a->signer.key->id_size),
                  .dedup = e->dedup,
                  .trace = saved->has_system ? e->system.items[0].text : a->trace,
                  .count = attributes->count},
        .labels = {attributes_label(attributes->items, attributes->count, "kind"),
                   attributes_label(attributes->items, attributes->count, "topic")},
    };
    if (!outgoing_fill(&m, &tools, send, saved->body_md5, saved->attributes_md5))
        return false;
    send->publish.counted_bytes = (uint32_t)counted_size(e);
    if (e->delay.is_present && !a->is_fifo) {
        send->publish.uses_default_delay = false;
        send->publish.fields.delay_secs = (uint32_t)e->delay.value;
    }
    return true;
}

/* Builds the API request for SendMessage or SendMessageBatch. One invalid entry rejects
 * a whole FIFO batch. Otherwise the later messages of the entry's message group would
 * be stored before the client could correct and resend that entry. */
struct sqs_request_result
send_request(struct request_state *a)
{
    struct sqs_error error = check_batch(a);
    if (error.fault == FAULT_NONE)
        error = sqs_trace_header(a->x->request, &a->trace);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    struct api_request *api_request =
        api_request_new(API_SEND, a->x->conn, a->queue, a->in->entry_count);
    if (api_request == NULL)
        return sqs_request_ok(NULL);
    bool is_atomic = a->is_fifo && sqs_action_is_batch(a->in->action);
    uint8_t count = 0;
    api_request->flags = is_atomic ? API_IS_ATOMIC : 0;
    for (unsigned i = 0; i < a->in->entry_count; i++) {
        struct sqs_entry *e = a->in->entries[i];
        struct saved_entry saved = {.error = check_entry(a, e)};
        bool is_valid = saved.error.fault == FAULT_NONE;
        if (is_valid ? !fill_send(a, e, &saved, &api_request->send[count++]) : is_atomic) {
            rpc_free(&api_request->rpc);
            return is_valid ? sqs_request_ok(NULL) : (struct sqs_request_result){saved.error, NULL};
        }
        batch_save_entry(a, &saved, e);
    }
    return batch_request(a, api_request, count);
}
