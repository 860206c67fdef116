/* Parses the three forms of a publish: a JSON object, plain text and a binary frame
 * (holdfast-protocol(7), PUBLISHING). Also reads the publish fields of a login, an
 * addmsg command or a subscriber's "ack and publish" request.
 *
 * Publishing is the most frequent request, so it takes one pass over the fields and one
 * copy of the body. A JSON body is stored exactly as received, with its escapes. Plain
 * text and binary frames are converted to that form here. */
#include "base/minmax.h"
#include "base/text/text.h"
#include "encoding/json_attributes.h"
#include "protocol/websocket/fields.h"
#include "protocol/websocket/put.h"
#include "protocol/websocket/reserve.h"

#include <string.h>

/* The extra space that json_escape() reserves. */
#define ESCAPE_SLACK_BYTES 64

struct members {
    const struct json_member *body;
    const struct json_member *type;
    const struct json_member *delay;
    const struct json_member *durability;
    const struct json_member *key;
    const struct json_member *priority;
    const struct json_member *attributes;
    const struct json_member *ttl;
    const struct json_member *dedup;
    const struct json_member *deliver_at;
    const struct json_member *job;
    const struct json_member *replace;
    const struct json_member *kind;
    const struct json_member *path;
    const struct json_member *context;
    const struct json_member *seq;
    const struct json_member *ack;
};

#define MEMBER(text, field) {text, LITERAL_SIZE(text), offsetof(struct members, field)}

/* The lookup is linear, so frequent members come first. */
static const struct {
    const char *name;
    size_t name_size;
    size_t offset;
} member_names[] = {
    MEMBER("body", body),
    MEMBER("context", context),
    MEMBER("durability", durability),
    MEMBER("type", type),
    MEMBER("producerseq", seq),
    MEMBER("producerack", ack),
    MEMBER("publisherkey", key),
    MEMBER("attributes", attributes),
    MEMBER("delay", delay),
    MEMBER("priority", priority),
    MEMBER("ttl", ttl),
    MEMBER("dedupid", dedup),
    MEMBER("deliverat", deliver_at),
    MEMBER("jobid", job),
    MEMBER("replace", replace),
    MEMBER("kind", kind),
    MEMBER("topic", path),
};

static struct members
find_members(const struct json_object *o)
{
    struct members found = {0};
    for (size_t i = 0; i < o->count; i++) {
        const struct json_member *m = &o->members[i];
        for (size_t k = 0; k < sizeof member_names / sizeof member_names[0]; k++) {
            if (m->key.size == member_names[k].name_size &&
                memcmp(m->key.data, member_names[k].name, m->key.size) == 0) {
                *(const struct json_member **)(void *)((char *)&found + member_names[k].offset) = m;
                break;
            }
        }
    }
    return found;
}

bool
publish_has_field(struct slice name)
{
    for (size_t k = 0; k < sizeof member_names / sizeof member_names[0]; k++)
        if (slice_equal_text(name, member_names[k].name))
            return true;
    return false;
}

static bool
is_key_char(uint8_t c)
{
    return ascii_is_alnum(c) || (c != 0 && strchr("-_.:/+=", c) != NULL);
}

/* Returns true if a control character (U+0000 to U+001F, or U+007F to U+009F) starts at
 * `at`, which points into valid UTF-8. */
static bool
is_control_at(const uint8_t *at)
{
    return at[0] < ' ' || at[0] == 0x7f || (at[0] == 0xc2 && at[1] < 0xa0);
}

bool
publish_is_valid_key(struct slice key, bool is_extended)
{
    for (size_t i = 0; i < key.size; i++)
        if (is_extended ? is_control_at(key.data + i) : !is_key_char(key.data[i]))
            return false;
    return key.size > 0;
}

/* Validates a base64 body and removes any JSON escapes from it. Base64 needs no
 * escapes, but a client may still send them, for example "\/". Returns false if out of
 * memory. */
static bool
read_base64(struct request_parser *p, struct slice *body, uint16_t *code)
{
    if (body->size > 0 && memchr(body->data, '\\', body->size) != NULL) {
        bytes_clear(&p->scratch);
        if (!bytes_try_reserve(&p->scratch, body->size + ESCAPE_SLACK_BYTES))
            return false;
        if (json_unescape(*body, &p->scratch) != ST_OK)
            code_add(code, FAILURE_BODY);
        *body = slice_of(p->scratch.data, p->scratch.size);
    }
    if (!base64_is_valid(*body))
        code_add(code, FAILURE_BASE64);
    return true;
}

/* Reads the body in its stored form, and adds its decoded size to *counted_bytes.
 * Returns false if out of memory. */
static bool
read_body(struct request_parser *p,
          const struct json_member *m,
          uint8_t type,
          struct slice *ret_body,
          size_t *counted_bytes,
          uint16_t *code)
{
    size_t size;
    if (m == NULL) {
        code_add(code, FAILURE_NO_BODY);
        return true;
    }
    if (m->type != JSON_STRING || json_unescaped_size(m->value, &size) != ST_OK) {
        code_add(code, FAILURE_BODY);
        return true;
    }
    *ret_body = m->value;
    if (type == BODY_BINARY && !read_base64(p, ret_body, code))
        return false;
    *counted_bytes += type == BODY_BINARY ? base64_decoded_size(*ret_body) : size;
    return true;
}

static bool
field_byte(const struct json_member *m, uint8_t min, uint8_t max, uint8_t *ret_value)
{
    uint32_t value;
    if (!field_integer(m, min, max, &value))
        return false;
    *ret_value = (uint8_t)value;
    return true;
}

/* Reads the fields that are allowed only for the queue type "distribute". */
static void
read_options(const struct members *m,
             const struct request_source *source,
             struct message_fields *f,
             uint16_t *code)
{
    enum queue_type type = source->type;
    uint32_t max_delay_secs = source->is_extended ? LIMIT_EXTENDED_DELAY_SECS : LIMIT_DELAY_SECS;
    if (type == QUEUE_COPY) {
        if (m->delay != NULL)
            code_add(code, FAILURE_COPY_DELAY);
        if (m->durability != NULL)
            code_add(code, FAILURE_COPY_DURABILITY);
        if (m->key != NULL)
            code_add(code, FAILURE_COPY_KEY);
        if (m->priority != NULL)
            code_add(code, FAILURE_COPY_PRIORITY);
    } else {
        if (m->delay != NULL && !field_integer(m->delay, 0, max_delay_secs, &f->delay_secs))
            code_add(code, FAILURE_DELAY);
        if (m->durability != NULL &&
            !field_byte(m->durability, 0, PUBLISH_DURABILITY_MAX, &f->durability))
            code_add(code, FAILURE_DURABILITY);
        if (m->priority != NULL && !field_byte(m->priority, 1, MESSAGE_PRIORITIES, &f->priority))
            code_add(code, FAILURE_PRIORITY);
    }
    if (m->ttl != NULL &&
        (type == QUEUE_COPY || !field_integer(m->ttl, 1, PUBLISH_TTL_MAX_SECS, &f->ttl_ms)))
        code_add(code, FAILURE_TTL);
    f->ttl_ms *= 1000;
}

/* Reads producerseq and producerack, of which at least one is present. The broker checks
 * that the connection has a producer. */
static void
read_sequence(const struct members *m, struct publish_fields *f, uint16_t *code)
{
    if (!field_u64(m->seq, &f->producer.seq) ||
        (m->ack != NULL && !field_u64(m->ack, &f->producer.forgotten)) ||
        !producer_sequence_is_valid(&f->producer, &f->fields))
        code_add(code, FAILURE_SEQUENCE);
}

struct slice
publish_read_attributes(struct slice text, size_t *counted_bytes, uint16_t *code)
{
    size_t size;
    bool is_valid = json_attributes_measure(text, &size);
    *counted_bytes += size;
    if (!is_valid)
        code_add(code, FAILURE_ATTRIBUTES);
    return is_valid && size > 0 ? text : slice_of(NULL, 0);
}

bool
publish_store(struct publish_fields *publish, const struct publish_parts *parts)
{
    bool keeps_dedup = parts->dedup.size > 0 && parts->job.size == 0;
    if (keeps_dedup || parts->attributes.size > 0)
        publish->fields.attributes_kind = ATTRIBUTES_JSON;
    if (!keeps_dedup)
        return publish_set_parts(publish, parts);
    struct bytes attributes = {0};
    struct publish_parts stored = *parts;
    json_attributes_put(&attributes, &(struct json_attributes){parts->attributes, parts->dedup});
    stored.attributes = slice_of(attributes.data, attributes.size);
    bool has_memory = publish_set_parts(publish, &stored);
    bytes_fini(&attributes);
    return has_memory;
}

/* Copies a label (a message's kind or subject) to `buffer`. Returns LABEL_BAD for an
 * invalid label instead of failing the request, because labels are checked only if the
 * message is published to a topic. */
static struct slice
copy_label(struct request_parser *p, const struct json_member *m, uint8_t *buffer, size_t max)
{
    struct slice label = field_copy(p, m, buffer, max);
    bool is_empty = m->type == JSON_STRING && m->value.size == 0;
    return label.size > 0 || is_empty ? label : LABEL_BAD;
}

/* Returns the fields of a publish that specifies no options. */
static struct publish_fields
default_fields(const struct request_source *source)
{
    bool uses_defaults = source->is_extended && source->type == QUEUE_DISTRIBUTE;
    return (struct publish_fields){.fields = message_fields_default(),
                                   .uses_default_durability = uses_defaults,
                                   .uses_default_delay = uses_defaults};
}

/* In extended mode, records the decoded size of the message, which the broker compares
 * with max-message-bytes. A message that exceeds the limit of the protocol
 * fails here, so that it is neither copied nor forwarded to the leader. */
static void
set_counted_bytes(const struct request_source *source,
                  struct publish_fields *f,
                  size_t counted_bytes,
                  uint16_t *code)
{
    if (!source->is_extended)
        return;
    if (counted_bytes > LIMIT_TEXT_MESSAGE_BYTES)
        code_add(code, FAILURE_BODY_SIZE);
    f->counted_bytes = (uint32_t)counted_bytes;
}

/* Reads jobid and replace. Returns the stored form of the id in `buffer`, or an empty slice. */
static struct slice
read_job(struct request_parser *p,
         const struct members *m,
         const struct request_source *source,
         struct publish_fields *f,
         uint8_t buffer[JOB_STORED_BYTES],
         uint16_t *code)
{
    struct slice text;
    struct slice job = slice_of(NULL, 0);
    if (source->type == QUEUE_DISTRIBUTE && source->role != ROLE_SUBSCRIBER &&
        f->fields.durability > 0 && field_text(p, m->job, JOB_ID_BYTES, &text))
        job = job_id_store(text, buffer);
    if ((m->replace != NULL && !field_bool(m->replace, &f->replaces_job)) ||
        (job.size == 0 && (m->job != NULL || f->replaces_job)))
        code_add(code, FAILURE_JOB_ID);
    return job;
}

static bool
read_fields(struct request_parser *p,
            const struct members *m,
            const struct request_source *source,
            struct publish_fields *out,
            uint16_t *code)
{
    enum queue_type type = source->type;
    struct publish_fields f = default_fields(source);
    struct publish_parts parts = {0};
    size_t counted_bytes = 0;
    /* The texts are copied, because they may be in p->scratch, which the body also uses. */
    uint8_t key[LIMIT_KEY_BYTES];
    uint8_t dedup[DEDUP_BYTES];
    uint8_t job[JOB_STORED_BYTES];
    uint8_t kind[LIMIT_KIND_BYTES];
    uint8_t path[LIMIT_PATH_BYTES];
    if (m->type != NULL && !field_byte(m->type, BODY_TEXT, BODY_BINARY, &f.fields.type))
        code_add(code, FAILURE_TYPE);
    read_options(m, source, &f.fields, code);
    f.uses_default_durability &= m->durability == NULL;
    f.uses_default_delay &= m->delay == NULL;
    if (m->key != NULL && type == QUEUE_DISTRIBUTE) {
        parts.key = field_copy(p, m->key, key, sizeof key);
        if (!publish_is_valid_key(parts.key, source->is_extended))
            code_add(code, FAILURE_KEY);
    }
    if (m->dedup != NULL) {
        parts.dedup = field_copy(p, m->dedup, dedup, sizeof dedup);
        if (parts.dedup.size == 0 || type == QUEUE_COPY || f.fields.durability == 0)
            code_add(code, FAILURE_DEDUP);
    }
    if (m->deliver_at != NULL && (!field_u64(m->deliver_at, &f.deliver_at_ms) ||
                                  f.deliver_at_ms == 0 || m->delay != NULL || type == QUEUE_COPY))
        code_add(code, FAILURE_DELIVER_AT);
    if (m->job != NULL || m->replace != NULL)
        parts.job = read_job(p, m, source, &f, job, code);
    if (m->seq != NULL || m->ack != NULL)
        read_sequence(m, &f, code);
    if (m->kind != NULL)
        parts.labels.kind = copy_label(p, m->kind, kind, sizeof kind);
    if (m->path != NULL)
        parts.labels.subject = copy_label(p, m->path, path, sizeof path);
    if (m->attributes != NULL && m->attributes->type != JSON_OBJECT)
        code_add(code, FAILURE_ATTRIBUTES);
    else if (m->attributes != NULL)
        parts.attributes = publish_read_attributes(m->attributes->value, &counted_bytes, code);
    if (!read_body(p, m->body, f.fields.type, &parts.body, &counted_bytes, code))
        return false;
    set_counted_bytes(source, &f, counted_bytes, code);
    if (*code == 0 && !publish_store(&f, &parts))
        return false;
    *out = f;
    return true;
}

bool
publish_read(struct request_parser *p,
             const struct request_source *source,
             struct publish_fields *out,
             uint16_t *code)
{
    struct members m = find_members(&p->object);
    /* This function reads a publish that is part of a login, an addmsg command or a
     * subscriber's request. Such a publish must not have a sequence number, because
     * only a logged-in publisher may use one. */
    if (m.seq != NULL)
        code_add(code, FAILURE_SEQUENCE);
    return read_fields(p, &m, source, out, code);
}

static struct request *
publish_request(const struct request_source *source,
                struct slice context,
                const struct publish_fields *fields,
                uint16_t code)
{
    struct request *r = request_new(RPC_PUBLISH, source->conn, context);
    if (r == NULL) {
        blob_put(fields->body);
        return NULL;
    }
    r->publish = *fields;
    r->code = code;
    return r;
}

static struct request *
parse_binary(const struct request_source *source, struct slice payload)
{
    struct publish_fields f = default_fields(source);
    uint16_t code = 0;
    set_counted_bytes(source, &f, payload.size, &code);
    if (code != 0)
        return publish_request(source, slice_of(NULL, 0), &f, code);
    f.fields.type = BODY_BINARY;
    f.body = blob_try_new(base64_encoded_size(payload.size));
    if (f.body == NULL)
        return NULL;
    base64_encode(payload, f.body->data);
    return publish_request(source, slice_of(NULL, 0), &f, 0);
}

static struct request *
parse_plain(struct request_parser *p, const struct request_source *source, struct slice text)
{
    struct publish_fields f = default_fields(source);
    uint16_t code = 0;
    set_counted_bytes(source, &f, text.size, &code);
    if (code != 0)
        return publish_request(source, slice_of(NULL, 0), &f, code);
    if (json_plain_size(text) < text.size) {
        bytes_clear(&p->scratch);
        if (!bytes_try_reserve(&p->scratch, json_escaped_size(text) + ESCAPE_SLACK_BYTES))
            return NULL;
        json_escape(&p->scratch, text);
        text = slice_of(p->scratch.data, p->scratch.size);
    }
    if (!publish_set_parts(&f, &(struct publish_parts){.body = text}))
        return NULL;
    return publish_request(source, slice_of(NULL, 0), &f, 0);
}

static struct request *
parse_object(struct request_parser *p, const struct request_source *source)
{
    struct members m = find_members(&p->object);
    struct publish_fields f = {0};
    uint16_t code = 0;
    struct slice context = field_context(m.context, &code);
    if (!read_fields(p, &m, source, &f, &code))
        return NULL;
    return publish_request(source, context, &f, code);
}

struct request *
request_parse_publish(struct request_parser *p,
                      const struct request_source *source,
                      bool is_text,
                      struct slice payload)
{
    if (!is_text)
        return parse_binary(source, payload);
    switch (json_parse(&p->object, payload)) {
    case JSON_IS_OBJECT:
        return parse_object(p, source);
    case JSON_IS_OTHER:
    case JSON_NOT_JSON:
        return parse_plain(p, source, payload);
    case JSON_DUPLICATE:
    case JSON_TOO_DEEP:
        break;
    }
    return request_refused(source->conn, slice_of(NULL, 0), FAILURE_JSON, false);
}
