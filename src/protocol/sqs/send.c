/* Implements SendMessage and SendMessageBatch.
 *
 * A body is stored in JSON-escaped form. The body of a JSON request is therefore copied
 * only once, from the request into the blob that the queue stores. The body of a query
 * protocol request is escaped first if necessary. */
#include "base/text.h"
#include "protocol/sqs/attributes.h"
#include "protocol/sqs/internal.h"
#include "rpc/api_request.h"

#include <string.h>

#define DELAY_MAX 900
#define TRACE     "AWSTraceHeader"

struct sqs_error
sqs_check_id(const char *parameter, struct slice id)
{
    bool is_valid = id.size > 0 && id.size <= API_DEDUP_BYTES;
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
        return sqs_refuse(sqs_action_is_batch(a->in->action) ? FAULT_PARAMETER
                                                             : FAULT_MISSING,
                          "A message for a FIFO queue must have a MessageGroupId.");
    struct sqs_error error = sqs_check_id("MessageGroupId", e->group);
    return error.fault != FAULT_NONE ? error
                                     : sqs_check_id("MessageDeduplicationId", e->dedup);
}

/* Validates MessageSystemAttributes. Only AWSTraceHeader may be sent. */
static struct sqs_error
check_system(struct sqs_attributes *system)
{
    struct sqs_error error = attributes_check(system);
    if (error.fault != FAULT_NONE)
        return error;
    bool is_known =
        system->count == 0 ||
        (system->count == 1 && system->items[0].text.size <= SQS_TRACE_BYTES &&
         slice_equal(system->items[0].name, slice_from_text(TRACE)) &&
         slice_equal(system->items[0].type, slice_from_text("String")));
    return is_known ? sqs_no_error()
                    : sqs_refuse(FAULT_PARAMETER,
                                 "The only supported message system attribute is "
                                 "AWSTraceHeader, which must be a String.");
}

static size_t
counted_size(const struct sqs_entry *e)
{
    return e->body.size +
           attributes_counted_size(e->attributes.items, e->attributes.count);
}

static struct sqs_error
check_entry(const struct request_state *a, struct sqs_entry *e)
{
    if (e->body.size == 0)
        return sqs_missing("MessageBody");
    if (!is_message_text(e->body))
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

/* Returns the body in JSON-escaped form. */
static struct slice
wire_of(struct sqs_thread_context *thread_context, const struct sqs_entry *e)
{
    if (e->wire.data != NULL)
        return e->wire;
    if (json_plain_size(e->body) == e->body.size)
        return e->body;
    bytes_clear(&thread_context->scratch);
    json_escape(&thread_context->scratch, e->body);
    return slice_of(thread_context->scratch.data, thread_context->scratch.size);
}

/* Builds the message's SQS block in thread_context->block, and saves its MD5 digests
 * for the response. */
static void
build_block(struct request_state *a,
            const struct sqs_entry *e,
            struct saved_entry *saved)
{
    struct sqs_thread_context *thread_context = a->thread_context;
    struct bytes *hashed = &thread_context->scratch;
    struct sqs_block stored = {
        .body_md5 = saved->body_md5,
        .sender = slice_of(a->signer.key->id, a->signer.key->id_size),
        .dedup = e->dedup,
        .trace = a->trace,
        .count = e->attributes.count,
    };
    hash_md5(&thread_context->hasher, e->body, saved->body_md5);
    bytes_clear(hashed);
    if (e->system.count > 0) {
        attributes_put(e->system.items, e->system.count, hashed);
        hash_md5(&thread_context->hasher, slice_of(hashed->data, hashed->size),
                 saved->system_md5);
        saved->has_system = true;
        stored.trace = e->system.items[0].text;
        bytes_clear(hashed);
    }
    if (e->attributes.count > 0) {
        attributes_put(e->attributes.items, e->attributes.count, hashed);
        stored.attributes = slice_of(hashed->data, hashed->size);
        hash_md5(&thread_context->hasher, stored.attributes, saved->attributes_md5);
        saved->has_attributes = true;
    }
    bytes_clear(&thread_context->block);
    sqs_block_put(&stored, &thread_context->block);
}

/* Sets the deduplication id. A FIFO message without its own id uses the SHA-256 of its
 * body, which the queue accepts only if ContentBasedDeduplication is enabled. */
static void
set_dedup(struct request_state *a, struct sqs_entry *e, struct api_send *send)
{
    uint8_t digest[SHA256_BYTES];
    if (e->dedup.data == NULL && a->is_fifo) {
        hash_sha256(&a->thread_context->hasher, e->body, digest);
        hash_write_hex(slice_of(digest, sizeof(digest)), (uint8_t *)send->dedup);
        e->dedup = slice_of(send->dedup, 2 * sizeof(digest));
        send->is_body_dedup = true;
    } else if (e->dedup.size > 0) {
        memcpy(send->dedup, e->dedup.data, e->dedup.size);
    }
    send->dedup_size = (uint8_t)e->dedup.size;
}

/* Fills in *send from the batch entry `e`, which has passed validation. Returns false
 * if out of memory. */
static bool
fill_send(struct request_state *a,
          struct sqs_entry *e,
          struct saved_entry *saved,
          struct api_send *send)
{
    set_dedup(a, e, send);
    build_block(a, e, saved);
    const struct publish_parts parts = {
        .body = wire_of(a->thread_context, e),
        .key = e->group,
        .attributes =
            slice_of(a->thread_context->block.data, a->thread_context->block.size),
        .labels = {attributes_label(e->attributes.items, e->attributes.count, "kind"),
                   attributes_label(e->attributes.items, e->attributes.count, "topic")},
    };
    if (!publish_set_parts(&send->publish, &parts))
        return false;
    send->publish.fields.type = 1;
    send->attributes_size = (uint32_t)parts.attributes.size;
    send->attributes_kind = ATTRIBUTES_SQS;
    send->publish.counted_bytes = (uint32_t)counted_size(e);
    send->has_delay = e->delay.is_present && !a->is_fifo;
    send->publish.fields.delay_secs = send->has_delay ? (uint32_t)e->delay.value : 0;
    return true;
}

/* A FIFO batch is rejected as a whole if an entry is invalid. Otherwise the later messages of the
 * entry's group would overtake the corrected message. */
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
        if (is_valid ? !fill_send(a, e, &saved, &api_request->send[count++])
                     : is_atomic) {
            rpc_free(&api_request->rpc);
            return is_valid ? sqs_request_ok(NULL)
                            : (struct sqs_request_result){saved.error, NULL};
        }
        batch_save_entry(a, &saved, e);
    }
    return batch_request(a, api_request, count);
}
