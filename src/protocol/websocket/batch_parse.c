/* Parses a client's batch of publishes or acks.
 *
 * Each body is copied once, into the blob that the queue will store, and is not examined. The other
 * fields are validated like those of a JSON publish (request_publish.c). An invalid value fails
 * only its entry. An error in the layout fails the whole batch, so no request is returned before
 * the end of the input has been reached. */
#include "protocol/websocket/batch.h"

#include "base/minmax.h"
#include "base/text/text.h"
#include "protocol/websocket/fields.h"

#define KNOWN_FLAGS (2 * WS_BATCH_REPLACE - 1)

/* The state of reading one publish. */
struct entry_parser {
    struct reader *in;
    unsigned flags;
    struct publish_fields *publish;
    struct publish_parts parts;
    size_t counted_bytes; /* See publish_fields.counted_bytes. */
    uint16_t code;
};

/* Returns `value`, and fails the entry with `code` if the value is not between min and max. */
static uint32_t
check_range(struct entry_parser *e, uint32_t value, uint32_t min, uint32_t max, uint16_t code)
{
    if (value < min || value > max)
        code_add(&e->code, code);
    return value;
}

static void
read_numbers(struct entry_parser *e)
{
    struct message_fields *f = &e->publish->fields;
    if (e->flags & WS_BATCH_SEQ)
        e->publish->producer.seq = read_u64(e->in);
    if (e->flags & WS_BATCH_DURABILITY)
        f->durability =
            (uint8_t)check_range(e, read_u8(e->in), 0, PUBLISH_DURABILITY_MAX, FAILURE_DURABILITY);
    if (e->flags & WS_BATCH_PRIORITY)
        f->priority =
            (uint8_t)check_range(e, read_u8(e->in), 1, MESSAGE_PRIORITIES, FAILURE_PRIORITY);
    if (e->flags & WS_BATCH_DELAY)
        f->delay_secs =
            check_range(e, read_u32(e->in), 0, LIMIT_EXTENDED_DELAY_SECS, FAILURE_DELAY);
    if (e->flags & WS_BATCH_TTL)
        f->ttl_ms = 1000 * check_range(e, read_u32(e->in), 1, PUBLISH_TTL_MAX_SECS, FAILURE_TTL);
}

static struct slice
read_text(struct reader *in)
{
    return read_slice(in, read_u16(in));
}

static bool
is_text_within(struct slice text, size_t max_bytes)
{
    return text.size > 0 && text.size <= max_bytes && utf8_is_valid(text);
}

static void
read_attributes(struct entry_parser *e)
{
    struct slice text = read_slice(e->in, read_u32(e->in));
    /* The server stores this text and later embeds it in the JSON of deliveries, so the
     * text must be exactly one JSON object. */
    if (is_text_within(text, SIZE_MAX) && text.data[0] == '{' && text.data[text.size - 1] == '}')
        e->parts.attributes = publish_read_attributes(text, &e->counted_bytes, &e->code);
    else
        code_add(&e->code, FAILURE_ATTRIBUTES);
}

/* Reads the optional text fields of an entry. The kind and the subject are validated
 * later, by publish_set_parts(), because invalid ones are an error only for a topic. */
static void
read_texts(struct entry_parser *e)
{
    struct publish_parts *parts = &e->parts;
    if (e->flags & WS_BATCH_KEY) {
        parts->key = read_text(e->in);
        if (!is_text_within(parts->key, LIMIT_KEY_BYTES) || !publish_is_valid_key(parts->key, true))
            code_add(&e->code, FAILURE_KEY);
    }
    if (e->flags & WS_BATCH_DEDUP) {
        parts->dedup = read_text(e->in);
        if (!is_text_within(parts->dedup, DEDUP_BYTES) || e->publish->fields.durability == 0)
            code_add(&e->code, FAILURE_DEDUP);
    }
    if (e->flags & WS_BATCH_KIND)
        parts->labels.kind = read_text(e->in);
    if (e->flags & WS_BATCH_SUBJECT)
        parts->labels.subject = read_text(e->in);
    if (e->flags & WS_BATCH_ATTRIBUTES)
        read_attributes(e);
}

/* Reads the delivery time, and the job id into `buffer`. */
static void
read_job(struct entry_parser *e, uint8_t buffer[JOB_STORED_BYTES])
{
    struct publish_fields *publish = e->publish;
    if (e->flags & WS_BATCH_DELIVER_AT) {
        publish->deliver_at_ms = read_u64(e->in);
        if (publish->deliver_at_ms == 0 || (e->flags & WS_BATCH_DELAY))
            code_add(&e->code, FAILURE_DELIVER_AT);
    }
    if (e->flags & WS_BATCH_JOB)
        e->parts.job = job_id_store(read_text(e->in), buffer);
    publish->replaces_job = (e->flags & WS_BATCH_REPLACE) != 0;
    if ((e->flags & (WS_BATCH_JOB | WS_BATCH_REPLACE)) &&
        (e->parts.job.size == 0 || publish->fields.durability == 0))
        code_add(&e->code, FAILURE_JOB_ID);
}

/* Reads publish i of the batch. `forgotten` is the sequence number up to which the
 * client will not retry any publish. It comes from the field "producerack" in the batch
 * header. Returns false if memory is exhausted. */
static bool
read_publish(struct reader *in, uint64_t forgotten, struct client_batch *batch, uint32_t i)
{
    struct publish_fields *publish = &batch->publishes[i];
    struct entry_parser e = {.in = in, .flags = read_u16(in), .publish = publish};
    uint32_t body_bytes = read_u32(in);
    uint8_t job[JOB_STORED_BYTES];
    in->bad |= e.flags > KNOWN_FLAGS;
    publish->fields = message_fields_default();
    publish->fields.type = e.flags & WS_BATCH_BINARY ? BODY_RAW_BINARY : BODY_RAW_TEXT;
    publish->uses_default_durability = !(e.flags & WS_BATCH_DURABILITY);
    publish->uses_default_delay = !(e.flags & WS_BATCH_DELAY);
    read_numbers(&e);
    read_texts(&e);
    if (e.flags >= WS_BATCH_DELIVER_AT)
        read_job(&e, job);
    e.parts.body = read_slice(in, body_bytes);
    if (e.flags & WS_BATCH_SEQ) {
        publish->producer.forgotten = forgotten;
        if (!producer_sequence_is_valid(&publish->producer, &publish->fields))
            code_add(&e.code, FAILURE_SEQUENCE);
    }
    e.counted_bytes += e.parts.body.size;
    if (e.counted_bytes > LIMIT_TEXT_MESSAGE_BYTES)
        code_add(&e.code, FAILURE_BODY_SIZE);
    publish->counted_bytes = (uint32_t)e.counted_bytes;
    batch->entries[i].parser_code = e.code;
    return e.code != 0 || in->bad || publish_store(publish, &e.parts);
}

/* Reads `count` entries into new requests, and appends those to `requests`. Returns false if memory
 * is exhausted. */
static bool
read_entries(const struct request_source *source,
             struct reader *in,
             uint32_t count,
             struct mail_list *requests)
{
    bool has_publishes = source->role == ROLE_PUBLISHER;
    uint64_t forgotten = has_publishes ? read_u64(in) : 0;
    while (count > 0 && !in->bad) {
        struct request *r = client_batch_request_new(
            source->conn, has_publishes, (uint32_t)min_u64(count, CLIENT_BATCH_ENTRIES));
        if (r == NULL)
            return false;
        mail_list_add(requests, &r->rpc.mail);
        count -= r->batch->count;
        r->batch->has_more = count > 0;
        r->batch->is_unconfirmed = source->has_unconfirmed_acks;
        for (uint32_t i = 0; i < r->batch->count; i++) {
            if (!has_publishes)
                read_copy(in, r->batch->entries[i].id.b, UUID_SIZE);
            else if (!read_publish(in, forgotten, r->batch, i))
                return false;
        }
    }
    return true;
}

bool
ws_batch_parse(const struct request_source *source,
               struct slice payload,
               struct mail_list *ret_requests)
{
    struct reader in = reader_of(payload);
    uint8_t kind = read_u8(&in);
    uint32_t count = read_u16(&in);
    in.bad |= kind != (source->role == ROLE_PUBLISHER ? WS_BATCH_PUBLISHES : WS_BATCH_ACKS) ||
              count == 0 || count > WS_BATCH_ENTRIES_MAX ||
              (count > 1 && payload.size > WS_BATCH_MAX_BYTES);
    *ret_requests = (struct mail_list){NULL, NULL};
    bool has_memory = read_entries(source, &in, count, ret_requests);
    if (has_memory && reader_done(&in))
        return true;
    rpc_list_free(ret_requests);
    struct request *refused =
        has_memory ? request_refused(source->conn, slice_of(NULL, 0), FAILURE_JSON, true) : NULL;
    if (refused == NULL)
        return false;
    refused->reply.number = 1; /* Selects the reason for a batch (reason.c). */
    mail_list_add(ret_requests, &refused->rpc.mail);
    return true;
}
