/* Batch: entries, each with a fate of its own. A single call is a batch of one whose
 * fate is the answer's. */
#include "protocol/sqs/internal.h"
#include "rpc/api_request.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define ENTRY_NAME_BYTES 64

static bool
is_id(struct slice id)
{
    for (size_t i = 0; i < id.size; i++) {
        uint8_t c = id.data[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
              (c >= '0' && c <= '9') || c == '_' || c == '-'))
            return false;
    }
    return id.size > 0 && id.size <= SQS_ID_BYTES;
}

struct sqs_error
batch_check(const struct sqs_input *in)
{
    if (!sqs_action_is_batch(in->action))
        return sqs_fine();
    if (in->has_more_entries)
        return sqs_refuse(FAULT_BATCH_COUNT, NULL);
    if (in->entry_count == 0)
        return sqs_refuse(FAULT_EMPTY_BATCH, NULL);
    for (unsigned i = 0; i < in->entry_count; i++) {
        if (!is_id(in->entries[i]->id))
            return sqs_refuse(FAULT_BATCH_ID, NULL);
        for (unsigned j = 0; j < i; j++)
            if (slice_equal(in->entries[i]->id, in->entries[j]->id))
                return sqs_refuse(FAULT_BATCH_IDS, NULL);
    }
    return sqs_fine();
}

void
batch_note(struct asking *a, struct entry_note *note, const struct sqs_entry *e)
{
    if (sqs_action_is_batch(a->in->action)) {
        note->id_size = (uint8_t)e->id.size;
        memcpy(note->id, e->id.data, e->id.size);
    }
    bytes_put(&a->more, note, sizeof *note);
}

struct sqs_ask
batch_ask(struct asking *a, struct call *call, uint8_t count)
{
    struct entry_note note;
    call->entries = count;
    if (count > 0)
        return sqs_ask_call(call);
    parcel_free(&call->parcel);
    if (sqs_action_is_batch(a->in->action))
        return (struct sqs_ask){sqs_fine(), NULL};
    memcpy(&note, a->more.data, sizeof(note));
    return (struct sqs_ask){note.error, NULL};
}

static bool
is_send(const struct answering *b)
{
    return b->notes.action == SQS_SEND_MESSAGE ||
           b->notes.action == SQS_SEND_MESSAGE_BATCH;
}

static bool
is_delete(const struct answering *b)
{
    return b->notes.action == SQS_DELETE_MESSAGE ||
           b->notes.action == SQS_DELETE_MESSAGE_BATCH;
}

/* Returns the error for one entry's result. Deleting a message that no longer exists
 * succeeds, but a delete that leaves the message in place must fail. */
static struct sqs_error
error_of_result(const struct answering *b, uint16_t code)
{
    if (is_delete(b) && code == FAILURE_GONE)
        return sqs_fine();
    if (is_delete(b) && code == FAILURE_NO_LEASE)
        return sqs_refuse(
            FAULT_PARAMETER,
            "The message was not deleted, because the ReceiptHandle has "
            "expired. Use the handle of the latest receive, and delete the "
            "message or extend its visibility before the timeout.");
    return fault_of_code(code);
}

static void
put_sent(struct answering *b,
         const struct entry_note *note,
         const struct call *call,
         size_t at)
{
    char id[UUID_TEXT_SIZE];
    uuid_format(&call->results[at].id, id);
    output_text(&b->out, "MessageId", slice_of(id, sizeof(id)));
    output_hex(&b->out, "MD5OfMessageBody", slice_of(note->body_md5, MD5_BYTES));
    if (note->has_attributes)
        output_hex(&b->out, "MD5OfMessageAttributes",
                   slice_of(note->attributes_md5, MD5_BYTES));
    if (note->has_system)
        output_hex(&b->out, "MD5OfMessageSystemAttributes",
                   slice_of(note->system_md5, MD5_BYTES));
    if (b->is_fifo && call->results[at].sequence != 0)
        sqs_put_sequence(&b->out, NULL, call->results[at].sequence);
}

static void
put_failed(struct answering *b, struct sqs_error error)
{
    const struct fault_info *info = fault_info(error.fault);
    output_string(&b->out, "Code", info->code);
    output_string(&b->out, "Message", error.text == NULL ? info->text : error.text);
    output_bool(&b->out, "SenderFault", info->status < 500);
}

/* The entries that went well, or the others. A list without any is left out. */
static void
put_list(struct answering *b, const struct call *call, bool is_good)
{
    char item[ENTRY_NAME_BYTES] = "BatchResultErrorEntry";
    struct entry_note note;
    size_t at = 0; /* in the call */
    size_t count = 0;
    if (is_good)
        snprintf(item, sizeof(item), "%sResultEntry", sqs_action_name(b->notes.action));
    for (size_t i = 0; i < b->more.size / sizeof(note); i++) {
        memcpy(&note, b->more.data + i * sizeof(note), sizeof(note));
        struct sqs_error error = note.error;
        size_t mine = at;
        if (error.fault == FAULT_NONE)
            error = error_of_result(b, call->results[at++].code);
        if ((error.fault == FAULT_NONE) != is_good)
            continue;
        if (count++ == 0)
            output_list_begin(&b->out, is_good ? "Successful" : "Failed");
        output_item_begin(&b->out, item);
        output_text(&b->out, "Id", slice_of(note.id, note.id_size));
        if (!is_good)
            put_failed(b, error);
        else if (is_send(b))
            put_sent(b, &note, call, mine);
        output_item_end(&b->out, item);
    }
    if (count > 0)
        output_list_end(&b->out);
}

struct sqs_error
batch_answer(struct answering *b, struct call *call)
{
    struct entry_note note;
    if (call != NULL && call->code != 0)
        return fault_of_code(call->code);
    if (sqs_action_is_batch(b->notes.action)) {
        put_list(b, call, true);
        put_list(b, call, false);
        return sqs_fine();
    }
    assert(call != NULL && b->more.size == sizeof(note));
    struct sqs_error error = error_of_result(b, call->results[0].code);
    if (error.fault != FAULT_NONE || !is_send(b))
        return error;
    memcpy(&note, b->more.data, sizeof(note));
    put_sent(b, &note, call, 0);
    return sqs_fine();
}
