/* Handles batch actions, in which each entry succeeds or fails independently. A
 * single-message action is a batch of one entry, whose result becomes the result of the
 * request. */
#include "protocol/sqs/internal.h"
#include "rpc/api_request.h"

#include <stdio.h>
#include <string.h>

#define ENTRY_NAME_BYTES 64

struct sqs_error
batch_check(const struct sqs_input *in)
{
    if (!sqs_action_is_batch(in->action))
        return sqs_no_error();
    if (in->has_more_entries)
        return sqs_refuse(FAULT_BATCH_COUNT, NULL);
    if (in->entry_count == 0)
        return sqs_refusef(FAULT_EMPTY_BATCH, "The batch must have at least one %sRequestEntry.",
                           sqs_action_name(in->action));
    for (unsigned i = 0; i < in->entry_count; i++) {
        struct slice id = in->entries[i]->id;
        if (!sqs_is_identifier(id))
            return sqs_refusef(FAULT_BATCH_ID, "The Id '%.*s' is invalid. %s", SQS_SHOWN(id),
                               fault_info(FAULT_BATCH_ID)->text);
        for (unsigned j = 0; j < i; j++)
            if (slice_equal(id, in->entries[j]->id))
                return sqs_refusef(FAULT_BATCH_IDS, "Two entries of the batch have the Id '%.*s'.",
                                   SQS_SHOWN(id));
    }
    return sqs_no_error();
}

void
batch_save_entry(struct request_state *a, struct saved_entry *saved, const struct sqs_entry *e)
{
    if (sqs_action_is_batch(a->in->action)) {
        saved->id_size = (uint8_t)e->id.size;
        memcpy(saved->id, e->id.data, e->id.size);
    }
    if (saved->error.text != NULL)
        saved->text_size = (uint16_t)(strlen(saved->error.text) + 1);
    if (a->more.size == 0)
        bytes_reserve(&a->more, a->in->entry_count * sizeof *saved);
    bytes_put(&a->more, saved, sizeof *saved);
    bytes_put(&a->more, saved->error.text, saved->text_size);
}

/* Reads an entry that batch_save_entry() has saved. Its error text is borrowed from r. */
static void
read_saved_entry(struct reader *r, struct saved_entry *ret_saved)
{
    read_copy(r, ret_saved, sizeof *ret_saved);
    if (ret_saved->text_size > 0)
        ret_saved->error.text = (const char *)read_slice(r, ret_saved->text_size).data;
}

struct sqs_request_result
batch_request(struct request_state *a, struct api_request *api_request, uint8_t count)
{
    struct saved_entry saved;
    api_request->entries = count;
    if (count > 0 || sqs_action_is_batch(a->in->action))
        return sqs_request_ok(api_request);
    memcpy(&saved, a->more.data, sizeof(saved));
    if (saved.error.fault == FAULT_HANDLE)
        return sqs_request_ok(api_request);
    rpc_free(&api_request->rpc);
    return (struct sqs_request_result){saved.error, NULL};
}

static bool
is_send(const struct response_state *b)
{
    return b->saved.action == SQS_SEND_MESSAGE || b->saved.action == SQS_SEND_MESSAGE_BATCH;
}

static bool
is_delete(const struct response_state *b)
{
    return b->saved.action == SQS_DELETE_MESSAGE || b->saved.action == SQS_DELETE_MESSAGE_BATCH;
}

/* Returns the SQS error for the result of one batch entry. Deleting a message
 * that no longer exists counts as success. Deleting with an expired receipt handle is
 * an error, because the message stays in the queue. */
static struct sqs_error
error_of_result(const struct response_state *b, const struct api_result *result)
{
    uint16_t code = result->code;
    if (code == FAILURE_BODY_SIZE)
        return sqs_refusef(FAULT_PARAMETER,
                           "The message must not exceed %u bytes, which is the queue's "
                           "MaximumMessageSize.",
                           result->max_bytes);
    if (is_delete(b) && code == FAILURE_GONE)
        return sqs_no_error();
    if (is_delete(b) && code == FAILURE_NO_LEASE)
        return sqs_refuse(FAULT_PARAMETER,
                          "The message was not deleted, because the receipt handle has "
                          "expired. Use the ReceiptHandle of the latest receive, and delete the "
                          "message or extend its visibility before the timeout.");
    return fault_of_code(code);
}

static void
put_sent(struct response_state *b,
         const struct saved_entry *saved,
         const struct api_request *api_request,
         size_t at)
{
    char id[UUID_TEXT_SIZE];
    uuid_format(&api_request->results[at].id, id);
    output_text(&b->out, "MessageId", slice_of(id, sizeof(id)));
    output_hex(&b->out, "MD5OfMessageBody", slice_of(saved->body_md5, MD5_BYTES));
    if (saved->has_attributes)
        output_hex(&b->out, "MD5OfMessageAttributes", slice_of(saved->attributes_md5, MD5_BYTES));
    if (saved->has_system)
        output_hex(&b->out, "MD5OfMessageSystemAttributes", slice_of(saved->system_md5, MD5_BYTES));
    if (b->is_fifo && api_request->results[at].sequence != 0)
        sqs_put_sequence(&b->out, NULL, api_request->results[at].sequence);
}

static void
put_failed(struct response_state *b, struct sqs_error error)
{
    const struct fault_info *info = fault_info(error.fault);
    output_string(&b->out, "Code", info->code);
    output_string(&b->out, "Message", error.text == NULL ? info->text : error.text);
    output_bool(&b->out, "SenderFault", info->status < 500);
}

/* Writes the list of successful entries if is_valid is true, and otherwise the list of
 * failed entries. An empty list is omitted. */
static void
put_list(struct response_state *b, const struct api_request *api_request, bool is_valid)
{
    char item[ENTRY_NAME_BYTES] = "BatchResultErrorEntry";
    struct saved_entry saved;
    size_t at = 0; /* The index in api_request->results. */
    size_t count = 0;
    if (is_valid && b->out.is_xml) /* The items of a JSON array have no name. */
        snprintf(item, sizeof(item), "%sResultEntry", sqs_action_name(b->saved.action));
    for (struct reader r = reader_of(b->more); reader_left(&r) > 0;) {
        read_saved_entry(&r, &saved);
        struct sqs_error error = saved.error;
        size_t mine = at;
        if (error.fault == FAULT_NONE)
            error = error_of_result(b, &api_request->results[at++]);
        if ((error.fault == FAULT_NONE) != is_valid)
            continue;
        if (count++ == 0)
            output_list_begin(&b->out, is_valid ? "Successful" : "Failed");
        output_item_begin(&b->out, item);
        output_text(&b->out, "Id", slice_of(saved.id, saved.id_size));
        if (!is_valid)
            put_failed(b, error);
        else if (is_send(b))
            put_sent(b, &saved, api_request, mine);
        output_item_end(&b->out, item);
    }
    if (count > 0)
        output_list_end(&b->out);
}

struct sqs_error
batch_respond(struct response_state *b, struct api_request *api_request)
{
    struct saved_entry saved;
    if (api_request->code != 0) {
        /* If a FIFO batch was rejected because of one entry, report that entry's error,
         * which is more specific. */
        for (unsigned i = 0; is_send(b) && i < api_request->entries; i++)
            if (api_request->results[i].code == api_request->code)
                return error_of_result(b, &api_request->results[i]);
        return fault_of_code(api_request->code);
    }
    if (sqs_action_is_batch(b->saved.action)) {
        put_list(b, api_request, true);
        put_list(b, api_request, false);
        return sqs_no_error();
    }
    struct reader r = reader_of(b->more);
    read_saved_entry(&r, &saved);
    if (saved.error.fault != FAULT_NONE)
        return saved.error;
    struct sqs_error error = error_of_result(b, &api_request->results[0]);
    if (error.fault != FAULT_NONE || !is_send(b))
        return error;
    put_sent(b, &saved, api_request, 0);
    return sqs_no_error();
}
