/* Implements the framing of batches. Decoding never reads past the end of a batch. */
#include "client/batch.h"

#include "base/uuid.h"
#include "client/client.h"
#include "client/message.h"

#include <assert.h>

/* The next codes are the values of enum holdfast_job_result, in order. */
#define CONFIRM_DUPLICATE 1
#define CONFIRM_STARTED   6 /* The replaced job was in flight. */

static_assert(HOLDFAST_ID_SIZE > UUID_TEXT_SIZE, "an id and its NUL must fit");

void
client_batch_begin(struct bytes *out, enum client_batch_kind kind)
{
    bytes_put_u8(out, (uint8_t)kind);
    bytes_put_u16(out, 0);
}

void
client_batch_set_count(struct bytes *batch, size_t count)
{
    assert(count <= CLIENT_BATCH_MAX_ENTRIES);
    put_u16(batch->data + 1, (uint16_t)count);
}

void
client_batch_put_ack(struct bytes *batch, const char *id)
{
    struct uuid parsed = {{0}};
    enum status st = uuid_parse(slice_from_text(id), &parsed);
    assert(st == ST_OK);
    (void)st;
    bytes_put(batch, parsed.b, sizeof parsed.b);
}

bool
client_batch_parse(struct slice payload, struct client_batch *ret_batch)
{
    ret_batch->entries = reader_of(payload);
    ret_batch->kind = read_u8(&ret_batch->entries);
    ret_batch->count = read_u16(&ret_batch->entries);
    return ret_batch->count > 0;
}

static void
read_id(struct reader *r, char out[HOLDFAST_ID_SIZE])
{
    struct uuid id;
    read_copy(r, id.b, sizeof id.b);
    uuid_format(&id, out);
    out[UUID_TEXT_SIZE] = '\0';
}

bool
client_batch_read_confirm(struct reader *r,
                          struct holdfast_publish_result *ret_result,
                          struct holdfast_error *ret_error)
{
    ret_error->code = read_u16(r);
    ret_result->is_duplicate = ret_error->code == CONFIRM_DUPLICATE;
    ret_result->had_started = ret_error->code == CONFIRM_STARTED;
    if (ret_result->had_started)
        ret_error->code = CONFIRM_DUPLICATE + HOLDFAST_JOB_REPLACED;
    if (ret_error->code <= CONFIRM_DUPLICATE + HOLDFAST_JOB_IN_FLIGHT) {
        ret_result->job = ret_error->code == 0
                              ? HOLDFAST_JOB_NONE
                              : (enum holdfast_job_result)(ret_error->code - CONFIRM_DUPLICATE);
        ret_error->code = 0;
        read_id(r, ret_result->id);
        return !r->bad;
    }
    struct slice reason = read_slice(r, read_u16(r));
    (void)client_fail(ret_error, ret_error->code, "%.*s", (int)reason.size,
                      reason.size > 0 ? (const char *)reason.data : "");
    return !r->bad;
}

bool
client_batch_read_delivery(struct reader *r, struct client_batch_delivery *ret_entry)
{
    const uint8_t *begin = r->at;
    size_t left = reader_left(r);
    read_id(r, ret_entry->id);
    ret_entry->received_ms = read_u64(r);
    ret_entry->deliveries = read_u32(r);
    ret_entry->is_binary = read_u8(r) == MESSAGE_TYPE_BINARY;
    size_t key_size = read_u8(r);
    size_t other_size = read_u32(r);
    size_t body_size = read_u32(r);
    ret_entry->key = read_slice(r, key_size);
    ret_entry->other_fields = read_slice(r, other_size);
    ret_entry->body = read_slice(r, body_size);
    ret_entry->entry = slice_of(begin, left - reader_left(r));
    return !r->bad;
}
