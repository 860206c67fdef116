/* Fuzzes protocol/content/description, which parses stored messages for searches and lists.
 *
 * The first byte selects the encodings of the body and of the attributes. The second byte is the
 * size of the attributes, which follow it. The rest is the body. Every text of the description must
 * be UTF-8, and a filter must find every attribute. */
#include "base/limits.h"
#include "base/text/text.h"
#include "protocol/content/description.h"
#include "tests/fuzz/fuzz.h"

static void
check_description(const struct description *d)
{
    require(!d->is_text || utf8_is_valid(d->body));
    require(d->name.size <= LIMIT_MESSAGE_NAME_BYTES && utf8_is_valid(d->name));
    for (size_t i = 0; i < d->name.size; i++)
        require(d->name.data[i] >= ' ' && d->name.data[i] != ',');
    for (size_t i = 0; i < d->attribute_count; i++) {
        const struct attribute *a = &d->attributes[i];
        require(a->name.size > 0 && utf8_is_valid(a->name));
        require(a->type == ATTRIBUTE_BINARY || utf8_is_valid(a->value));
        require(description_has(d, a->name, a->value));
        require(a->value.size == 0 || description_contains(d, a->value));
    }
}

static void
check_literal(const struct description *d, struct slice stored)
{
    require(d->body.size == 0 || slice_contains(stored, description_literal_part(d->body)));
    for (size_t i = 0; i < d->attribute_count; i++)
        require(d->attributes[i].value.size == 0 ||
                slice_contains(stored, description_literal_part(d->attributes[i].value)));
}

static void
check_publisher_id(const struct blob *blob, const struct message_fields *f)
{
    uint8_t buffer[PUBLISHER_ID_BYTES];
    uint8_t other[PUBLISHER_ID_BYTES];
    struct publisher_id_source source = {
        .body = slice_of(blob->data, f->body_size),
        .attributes = slice_of(blob->data + f->body_size, f->attributes_size),
        .body_type = f->type,
        .attributes_kind =
            f->attributes_kind == ATTRIBUTES_NONE ? ATTRIBUTES_JSON : f->attributes_kind,
    };
    const struct slice id = publisher_id_choose(&source, buffer);
    require(id.size <= PUBLISHER_ID_BYTES && utf8_is_valid(id));
    require(slice_equal(publisher_id_text(id, other), id));
    require(utf8_is_valid(description_task_id(source.body, buffer)));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum body_type types[] = {BODY_RAW_TEXT, BODY_RAW_BINARY, BODY_AMQP};
    static const enum attributes_kind kinds[] = {ATTRIBUTES_NONE, ATTRIBUTES_AMQP091,
                                                 ATTRIBUTES_SQS, ATTRIBUTES_SMQ};
    struct reader in = reader_of(slice_of(data, size));
    struct message_fields fields = message_fields_default();
    struct bytes stored = {0};
    struct description d;
    uint8_t mode = read_u8(&in);
    struct slice attributes = read_slice(&in, read_u8(&in));
    if (in.bad || reader_left(&in) == 0)
        return 0;
    fields.type = (uint8_t)types[mode / 4 % 3];
    fields.attributes_kind = (uint8_t)kinds[mode % 4];
    fields.body_size = (uint32_t)reader_left(&in);
    fields.attributes_size = (uint32_t)attributes.size;
    bytes_put_slice(&stored, read_slice(&in, fields.body_size));
    bytes_put_slice(&stored, attributes);
    struct blob *blob = blob_copy(slice_of(stored.data, stored.size));
    description_init(&d, &(struct uuid){{0}}, blob, &fields);
    check_description(&d);
    if (description_is_literal(slice_of(blob->data, fields.body_size), attributes, &fields))
        check_literal(&d, blob_slice(blob));
    description_fini(&d);
    check_publisher_id(blob, &fields);
    blob_put(blob);
    bytes_fini(&stored);
    return 0;
}
