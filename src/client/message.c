/* Encodes publish requests. Fields that the application did not set are omitted, so
 * that the queue's defaults apply. */
#include "client/message.h"

#include "base/text/text.h"
#include "client/client.h"

#include <string.h>
#include <sys/param.h>

#define MESSAGE_MAX_BYTES  (1u << 20) /* The highest value of max-message-bytes. */
#define LABEL_MAX_BYTES    1024       /* This exceeds the server's limit for every label. */
#define ENTRY_HEADER_BYTES 6          /* The flags and the size of the body. */

/* The flags of an entry in a publish batch. Each flag except ENTRY_BINARY means that
 * the entry contains an optional field. These fields are encoded in the order of their
 * flags. */
enum entry_flag {
    ENTRY_BINARY = 0x001,
    ENTRY_SEQUENCE = 0x002,
    ENTRY_DURABILITY = 0x004,
    ENTRY_PRIORITY = 0x008,
    ENTRY_DELAY = 0x010,
    ENTRY_TTL = 0x020,
    ENTRY_KEY = 0x040,
    ENTRY_DEDUP_ID = 0x080,
    ENTRY_KIND = 0x100,
    ENTRY_SUBJECT = 0x200,
    ENTRY_ATTRIBUTES = 0x400,
    ENTRY_DELIVER_AT = 0x800,
    ENTRY_JOB_ID = 0x1000,
    ENTRY_REPLACE = 0x2000, /* This flag has no field either. */
};

struct slice
message_body(const struct holdfast_publication *m)
{
    const char *text = m->text != NULL ? m->text : m->json;
    return text != NULL ? slice_from_text(text) : slice_of(m->body, m->size);
}

static bool
is_text(const char *text)
{
    return text != NULL && utf8_is_valid(slice_from_text(text));
}

/* Returns an error message if m cannot be sent, or NULL. Invalid UTF-8 must be caught
 * here, because the server would close the connection. */
static const char *
find_fault(const struct holdfast_publication *m)
{
    const char *labels[] = {m->key,     m->dedupid,     m->job_id,    m->kind,
                            m->subject, m->traceparent, m->tracestate};
    if ((m->text != NULL) + (m->json != NULL) + (m->body != NULL) > 1 ||
        (m->body == NULL && m->size > 0))
        return "set only one of text, json and body, and set size only with body";
    if (!m->is_binary && !utf8_is_valid(message_body(m)))
        return "the body is not UTF-8 text: set is_binary";
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++)
        if (labels[i] != NULL && !is_text(labels[i]))
            return "key, dedupid, job_id, kind, subject and the trace context must be UTF-8 "
                   "text";
    for (size_t i = 0; i < m->attribute_count; i++)
        if (!is_text(m->attributes[i].name) || !is_text(m->attributes[i].value))
            return "the name and the value of an attribute must be UTF-8 text";
    return NULL;
}

static void
put_number(struct json_writer *w, const char *key, uint32_t value)
{
    if (value != 0)
        json_put_u64(w, key, value);
}

/* Writes a field in which 0 selects the default and HOLDFAST_ZERO means 0. */
static void
put_number_or_zero(struct json_writer *w, const char *key, int value)
{
    if (value != 0)
        json_put_i64(w, key, value == HOLDFAST_ZERO ? 0 : value);
}

static void
put_string(struct json_writer *w, const char *key, const char *value)
{
    if (value != NULL)
        json_put_string(w, key, value);
}

void
message_put_body(struct json_writer *w, struct slice body, bool is_binary)
{
    struct bytes encoded = {0};
    if (is_binary)
        json_put_u64(w, "type", MESSAGE_TYPE_BINARY);
    if (is_binary && body.size > 0) {
        base64_encode(body, bytes_extend(&encoded, base64_encoded_size(body.size)));
        body = slice_of(encoded.data, encoded.size);
    }
    json_put_text(w, "body", body);
    bytes_fini(&encoded);
}

static bool
has_attributes(const struct holdfast_publication *m)
{
    return m->attribute_count > 0 || m->traceparent != NULL || m->tracestate != NULL ||
           m->json != NULL;
}

/* Writes the attributes as an object. If the library and the application set the same
 * attribute, the library's value is used. */
static void
put_attributes(struct json_writer *w, const char *key, const struct holdfast_publication *m)
{
    const struct holdfast_attribute own[] = {
        {MESSAGE_TRACEPARENT, m->traceparent},
        {MESSAGE_TRACESTATE, m->tracestate},
        {MESSAGE_CONTENT_TYPE, m->json != NULL ? MESSAGE_JSON : NULL},
    };
    const size_t own_count = sizeof own / sizeof own[0];
    json_object_begin(w, key);
    for (size_t i = 0; i < m->attribute_count; i++) {
        const struct holdfast_attribute *a = &m->attributes[i];
        bool is_replaced = false;
        for (size_t j = 0; j < own_count; j++)
            is_replaced |= own[j].value != NULL && strcmp(own[j].name, a->name) == 0;
        if (!is_replaced)
            json_put_string(w, a->name, a->value);
    }
    for (size_t j = 0; j < own_count; j++)
        put_string(w, own[j].name, own[j].value);
    json_object_end(w);
}

void
message_put(struct json_writer *w, const struct holdfast_publication *m)
{
    message_put_body(w, message_body(m), m->is_binary);
    put_number_or_zero(w, "durability", m->durability);
    put_number_or_zero(w, "delay", m->delay_secs);
    put_number(w, "ttl", m->ttl_secs);
    put_number(w, "priority", m->priority);
    put_string(w, "publisherkey", m->key);
    if (m->dedupid != NULL && m->dedupid[0] != '\0')
        json_put_string(w, "dedupid", m->dedupid);
    if (m->deliver_at_ms != 0)
        json_put_u64(w, "deliverat", m->deliver_at_ms);
    put_string(w, "jobid", m->job_id);
    if (m->replaces_job)
        json_put_bool(w, "replace", true);
    put_string(w, "kind", m->kind);
    put_string(w, "topic", m->subject);
    if (has_attributes(m))
        put_attributes(w, "attributes", m);
}

static int
check(const struct holdfast_publication *m, struct holdfast_error *error)
{
    if (CLIENT_CHECK_RESERVED(holdfast_publication, m, error) != 0)
        return HOLDFAST_INVALID;
    const char *fault = find_fault(m);
    if (fault != NULL)
        return client_fail(error, HOLDFAST_INVALID, "%s", fault);
    size_t size = message_body(m).size;
    for (size_t i = 0; i < m->attribute_count; i++)
        size += strlen(m->attributes[i].name) + strlen(m->attributes[i].value);
    if (size > MESSAGE_MAX_BYTES)
        return client_fail(error, HOLDFAST_TOO_LARGE,
                           "the message has %zu bytes, but no queue accepts more than %u", size,
                           MESSAGE_MAX_BYTES);
    return 0;
}

int
message_make_request(const struct holdfast_publication *m,
                     struct bytes *out,
                     struct holdfast_error *error)
{
    struct json_writer w;
    int code = check(m, error);
    if (code != 0)
        return code;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    message_put(&w, m);
    json_object_end(&w);
    return 0;
}

void
message_add_destination(struct bytes *request, const char *to)
{
    struct json_writer w = {.out = request, .need_comma = true};
    request->size--; /* Remove the closing brace. */
    json_put_string(&w, "to", to);
    json_object_end(&w);
}

/* --- Entries of a publish batch --- */

static void
set_flag(struct bytes *entry, enum entry_flag flag)
{
    put_u16(entry->data, (uint16_t)(get_u16(entry->data) | flag));
}

/* Appends an optional numeric field of `size` bytes and sets its flag. If `value` is 0,
 * omits the field, so that the server uses its default. A value that does not fit is
 * sent as the largest encodable number, which the server rejects with that field's
 * failure code. */
static void
put_entry_number(struct bytes *entry, enum entry_flag flag, size_t size, int64_t value)
{
    uint8_t encoded[4];
    int64_t max = size == 1 ? UINT8_MAX : UINT32_MAX;
    if (value == 0)
        return;
    if (value == HOLDFAST_ZERO)
        value = 0;
    put_u32(encoded, (uint32_t)(value < 0 ? max : MIN(value, max)));
    set_flag(entry, flag);
    bytes_put(entry, encoded, size);
}

/* Appends a string, unless it is NULL. A very long string is truncated, and the server
 * still rejects it with the failure code of the field. */
static void
put_entry_label(struct bytes *entry, enum entry_flag flag, const char *text)
{
    if (text == NULL)
        return;
    size_t size = strnlen(text, LABEL_MAX_BYTES);
    set_flag(entry, flag);
    bytes_put_u16(entry, (uint16_t)size);
    bytes_put(entry, text, size);
}

static void
put_entry_attributes(struct bytes *entry, const struct holdfast_publication *m)
{
    struct bytes text = {0};
    struct json_writer w;
    json_write_begin(&w, &text);
    put_attributes(&w, NULL, m);
    set_flag(entry, ENTRY_ATTRIBUTES);
    bytes_put_block(entry, slice_of(text.data, text.size));
    bytes_fini(&text);
}

int
message_make_entry(const struct holdfast_publication *m,
                   struct bytes *out,
                   struct holdfast_error *error)
{
    int code = check(m, error);
    if (code != 0)
        return code;
    struct slice body = message_body(m);
    bytes_reserve(out, ENTRY_HEADER_BYTES + sizeof(uint64_t) + body.size);
    bytes_put_u16(out, m->is_binary ? ENTRY_BINARY : 0);
    bytes_put_u32(out, (uint32_t)body.size);
    if (m->durability != HOLDFAST_ZERO) {
        set_flag(out, ENTRY_SEQUENCE);
        bytes_put_u64(out, 0);
    }
    put_entry_number(out, ENTRY_DURABILITY, 1, m->durability);
    put_entry_number(out, ENTRY_PRIORITY, 1, m->priority);
    put_entry_number(out, ENTRY_DELAY, 4, m->delay_secs);
    put_entry_number(out, ENTRY_TTL, 4, m->ttl_secs);
    put_entry_label(out, ENTRY_KEY, m->key);
    if (m->dedupid != NULL && m->dedupid[0] != '\0')
        put_entry_label(out, ENTRY_DEDUP_ID, m->dedupid);
    put_entry_label(out, ENTRY_KIND, m->kind);
    put_entry_label(out, ENTRY_SUBJECT, m->subject);
    if (has_attributes(m))
        put_entry_attributes(out, m);
    if (m->deliver_at_ms != 0) {
        set_flag(out, ENTRY_DELIVER_AT);
        bytes_put_u64(out, m->deliver_at_ms);
    }
    put_entry_label(out, ENTRY_JOB_ID, m->job_id);
    if (m->replaces_job)
        set_flag(out, ENTRY_REPLACE);
    bytes_put_slice(out, body);
    return 0;
}

void
message_set_sequence(struct bytes *entry, uint64_t seq)
{
    put_u64(entry->data + ENTRY_HEADER_BYTES, seq);
}
