/* Validates message attributes and encodes them for storage.
 *
 * Attributes are stored in the encoding that their MD5 is computed from, so hashing
 * them needs no conversion. */
#include "protocol/sqs/attributes.h"

#include "base/text.h"
#include "protocol/http/xml.h"

#include <stdlib.h>
#include <string.h>

#define NAME_BYTES 256
#define TYPE_BYTES 256

bool
is_message_text(struct slice text)
{
    return utf8_is_valid(text) && xml_can_carry(text);
}

static bool
is_name(struct slice name)
{
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
              (c >= '0' && c <= '9') || c == '_' || c == '-' || c == '.'))
            return false;
    }
    return name.size > 0 && name.size <= NAME_BYTES;
}

/* Returns true if type is the given base type, with or without a suffix, such as
 * "Number" or "Number.float". */
static bool
is_type(struct slice type, const char *base)
{
    size_t size = strlen(base);
    return type.size >= size && memcmp(type.data, base, size) == 0 &&
           (type.size == size || type.data[size] == '.');
}

static size_t
count_digits(struct slice s, size_t at)
{
    size_t end = at;
    while (end < s.size && s.data[end] >= '0' && s.data[end] <= '9')
        end++;
    return end - at;
}

static size_t
skip_sign(struct slice s, size_t at)
{
    return at < s.size && (s.data[at] == '-' || s.data[at] == '+') ? at + 1 : at;
}

/* Returns true for a decimal number such as -42.5, 007, .5 or 1e-9. */
static bool
is_number(struct slice s)
{
    size_t at = skip_sign(s, 0);
    size_t digits = count_digits(s, at);
    at += digits;
    if (at < s.size && s.data[at] == '.') {
        size_t more = count_digits(s, at + 1);
        digits += more;
        at += more + 1;
    }
    if (digits == 0)
        return false;
    if (at < s.size && (s.data[at] | 0x20) == 'e') {
        at = skip_sign(s, at + 1);
        digits = count_digits(s, at);
        at += digits;
    }
    return digits > 0 && at == s.size;
}

static const char *
find_error(const struct sqs_attribute *a)
{
    bool is_binary = is_type(a->type, "Binary");
    bool is_counted = is_type(a->type, "Number");
    if (!is_name(a->name))
        return "A message attribute name must be 1 to 256 letters, digits, "
               "underscores, hyphens and periods.";
    if ((!is_binary && !is_counted && !is_type(a->type, "String")) ||
        a->type.size > TYPE_BYTES || !is_message_text(a->type))
        return "The DataType of a message attribute must be String, Number or Binary, "
               "optionally followed by a period and a label.";
    if (is_binary ? a->base64.size == 0 || !base64_is_valid(a->base64)
                  : a->text.size == 0 || !is_message_text(a->text))
        return "A message attribute must have a non-empty value that matches its "
               "DataType.";
    if (is_counted && !is_number(a->text))
        return "A message attribute of type Number must have a numeric value.";
    return NULL;
}

/* Uses insertion sort, because there are few attributes and they are usually sorted
 * already. */
static void
sort_by_name(struct sqs_attribute *items, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        struct sqs_attribute item = items[i];
        size_t at = i;
        for (; at > 0 && slice_compare(items[at - 1].name, item.name) > 0; at--)
            items[at] = items[at - 1];
        items[at] = item;
    }
}

struct sqs_error
attributes_check(struct sqs_attributes *set)
{
    if (set->has_more)
        return sqs_refuse(FAULT_PARAMETER, "A message can have at most 10 attributes.");
    for (size_t i = 0; i < set->count; i++) {
        const char *error = find_error(&set->items[i]);
        if (error != NULL)
            return sqs_refuse(FAULT_PARAMETER, error);
    }
    sort_by_name(set->items, set->count);
    for (size_t i = 1; i < set->count; i++)
        if (slice_equal(set->items[i - 1].name, set->items[i].name))
            return sqs_refuse(FAULT_PARAMETER,
                              "Two message attributes have the same name.");
    return sqs_no_error();
}

static bool
is_binary(const struct sqs_attribute *a)
{
    return is_type(a->type, "Binary");
}

/* Returns the decoded size of base64 text. The result is approximate if the text is
 * invalid. */
static size_t
decoded_size(struct slice base64)
{
    if (base64.size < 4)
        return 0;
    size_t size = base64.size / 4 * 3;
    size -= base64.data[base64.size - 1] == '=' ? 1 : 0;
    return size - (base64.data[base64.size - 2] == '=' ? 1 : 0);
}

size_t
attributes_counted_size(const struct sqs_attributes *set)
{
    size_t size = 0;
    for (size_t i = 0; i < set->count; i++) {
        const struct sqs_attribute *a = &set->items[i];
        size += a->name.size + a->type.size +
                (is_binary(a) ? decoded_size(a->base64) : a->text.size);
    }
    return size;
}

struct slice
attributes_label(const struct sqs_attributes *set, const char *name)
{
    for (size_t i = 0; i < set->count; i++)
        if (slice_equal(set->items[i].name, slice_from_text(name)))
            return is_binary(&set->items[i]) ? LABEL_BAD : set->items[i].text;
    return slice_of(NULL, 0);
}

static void
put_sized(struct bytes *out, struct slice s)
{
    bytes_put_u32be(out, (uint32_t)s.size);
    bytes_put_slice(out, s);
}

void
attributes_put(const struct sqs_attributes *set, struct bytes *out)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct sqs_attribute *a = &set->items[i];
        put_sized(out, a->name);
        put_sized(out, a->type);
        bytes_put_u8(out, is_binary(a) ? SQS_BLOCK_BINARY : SQS_BLOCK_TEXT);
        if (!is_binary(a)) {
            put_sized(out, a->text);
            continue;
        }
        bytes_put_u32be(out, (uint32_t)decoded_size(a->base64));
        /* attributes_check() has validated the text. */
        (void)!base64_decode(a->base64, out);
    }
}

void
attributes_put_converted(const struct content *content, struct bytes *out)
{
    for (size_t i = 0; i < content->attribute_count; i++) {
        const struct attribute *a = &content->attributes[i];
        bool is_text = a->type != ATTRIBUTE_BINARY && xml_can_carry(a->value);
        const char *type = a->type == ATTRIBUTE_NUMBER ? "Number" : "String";
        if (!xml_can_carry(a->name))
            continue;
        put_sized(out, a->name);
        put_sized(out, slice_from_text(is_text ? type : "Binary"));
        bytes_put_u8(out, is_text ? SQS_BLOCK_TEXT : SQS_BLOCK_BINARY);
        put_sized(out, a->value);
    }
}
