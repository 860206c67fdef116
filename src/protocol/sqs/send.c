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

#define DELAY_MAX   900
#define TRACE       "AWSTraceHeader"
#define TRACE_BYTES 4096

/* Returns true for a valid group id or deduplication id, which has 1 to 128 characters
 * from ! to ~. */
static bool
is_id(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (s.data[i] <= ' ' || s.data[i] > '~')
            return false;
    return s.size > 0 && s.size <= API_DEDUP_BYTES;
}

static struct sqs_error
check_ids(const struct request_state *a, const struct sqs_entry *e)
{
    bool is_batch = sqs_action_is_batch(a->in->action);
    if (a->is_fifo && e->group.size == 0)
        return sqs_refuse(is_batch ? FAULT_PARAMETER : FAULT_MISSING,
                          "A message for a FIFO queue must have a MessageGroupId.");
    if (e->group.data != NULL && !is_id(e->group))
        return sqs_refuse(
            FAULT_PARAMETER,
            "MessageGroupId must be 1 to 128 printable ASCII characters.");
    if (e->dedup.data != NULL && !is_id(e->dedup))
        return sqs_refuse(
            FAULT_PARAMETER,
            "MessageDeduplicationId must be 1 to 128 printable ASCII characters.");
    return sqs_no_error();
}

/* Validates MessageSystemAttributes. Only AWSTraceHeader may be sent. */
static struct sqs_error
check_system(struct sqs_attributes *system)
{
    struct sqs_error error = attributes_check(system);
    if (error.fault != FAULT_NONE)
        return error;
    bool is_known = system->count == 0 ||
                    (system->count == 1 && system->items[0].text.size <= TRACE_BYTES &&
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
    return e->body.size + attributes_counted_size(&e->attributes);
}

static struct sqs_error
check_entry(const struct request_state *a, struct sqs_entry *e)
{
    if (e->body.size == 0)
        return sqs_refuse(FAULT_MISSING, "The MessageBody is missing or empty.");
    if (!is_message_text(e->body))
        return sqs_refuse(FAULT_CONTENTS, NULL);
    struct sqs_error error = attributes_check(&e->attributes);
    if (error.fault == FAULT_NONE)
        error = check_system(&e->system);
    if (error.fault == FAULT_NONE)
        error = check_ids(a, e);
    if (error.fault != FAULT_NONE)
        return error;
    if (!sqs_is_in_range(e->delay, 0, DELAY_MAX))
        return sqs_refuse(FAULT_PARAMETER, "DelaySeconds must be 0 to 900.");
    if (a->is_fifo && e->delay.is_present && e->delay.value != 0)
        return sqs_refuse(FAULT_PARAMETER, "A FIFO queue does not support DelaySeconds "
                                           "per message. Set it on the queue.");
    if (counted_size(e) > SQS_MESSAGE_BYTES)
        return sqs_refuse(FAULT_PARAMETER, "A message must not exceed 1048576 bytes.");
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
    for (unsigned i = 0; i < a->in->entry_count; i++) {
        const struct sqs_entry *e = a->in->entries[i];
        size += counted_size(e);
        if (a->is_fifo && e->group.size == 0)
            return check_ids(a, e);
    }
    return size > SQS_MESSAGE_BYTES ? sqs_refuse(FAULT_BATCH_SIZE, NULL)
                                    : sqs_no_error();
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
        .count = e->attributes.count,
    };
    hash_md5(&thread_context->hasher, e->body, saved->body_md5);
    bytes_clear(hashed);
    if (e->system.count > 0) {
        attributes_put(&e->system, hashed);
        hash_md5(&thread_context->hasher, slice_of(hashed->data, hashed->size),
                 saved->system_md5);
        saved->has_system = true;
        stored.trace = e->system.items[0].text;
        bytes_clear(hashed);
    }
    if (e->attributes.count > 0) {
        attributes_put(&e->attributes, hashed);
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
        .labels = {attributes_label(&e->attributes, "kind"),
                   attributes_label(&e->attributes, "topic")},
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

struct sqs_request_result
send_request(struct request_state *a)
{
    struct sqs_error error = check_batch(a);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    struct api_request *api_request =
        api_request_new(API_SEND, a->x->conn, a->queue, a->in->entry_count);
    uint8_t count = 0;
    for (unsigned i = 0; api_request != NULL && i < a->in->entry_count; i++) {
        struct sqs_entry *e = a->in->entries[i];
        struct saved_entry saved = {.error = check_entry(a, e)};
        if (saved.error.fault == FAULT_NONE &&
            !fill_send(a, e, &saved, &api_request->send[count++])) {
            rpc_free(&api_request->rpc);
            return sqs_request_ok(NULL);
        }
        batch_save_entry(a, &saved, e);
    }
    return api_request == NULL ? sqs_request_ok(NULL)
                               : batch_request(a, api_request, count);
}
