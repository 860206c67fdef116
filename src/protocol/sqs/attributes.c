/* Validates message attributes and encodes them for storage.
 *
 * Attributes are stored in the encoding that their MD5 is computed from, so hashing
 * them needs no conversion. */
#include "protocol/sqs/attributes.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/http/xml.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define NAME_BYTES    256
#define TYPE_BYTES    256
/* The precision of a Number, and the range of its magnitude as powers of ten. */
#define NUMBER_DIGITS 38
#define EXPONENT_MIN  (-128)
#define EXPONENT_MAX  126

struct sqs_error
sqs_trace_header(const struct http_request *r, struct slice *ret_trace)
{
    *ret_trace = http_header(r, "x-amzn-trace-id");
    if (ret_trace->size == 0 || (ret_trace->size <= SQS_TRACE_BYTES && xml_is_text(*ret_trace)))
        return sqs_no_error();
    return sqs_refuse(FAULT_PARAMETER,
                      "The header X-Amzn-Trace-Id must be text of at most 4096 bytes.");
}

/* Amazon documents only ASCII names, but accepts letters such as U+00F8. This function therefore
 * accepts all characters from U+00C0 on. In UTF-8, those from U+0080 to U+00BF start with 0xc2. */
static bool
has_name_characters(struct slice name)
{
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        if (!(ascii_is_alnum(c) || c == '_' || c == '-' || c == '.' || (c >= 0x80 && c != 0xc2)))
            return false;
    }
    return xml_is_text(name);
}

static bool
has_prefix_in_any_case(struct slice name, const char *prefix)
{
    size_t size = strlen(prefix);
    return name.size >= size && strncasecmp((const char *)name.data, prefix, size) == 0;
}

/* Returns true if type is the given base type, with or without a suffix, such as
 * "Number" or "Number.float". */
static bool
is_type(struct slice type, const char *base)
{
    return slice_equal_text(split_next(&type, '.'), base);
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

/* Returns true if a number is within the precision and range of a Number. `mantissa` consists of
 * digits with at most one period, and whole_digits of them come before the period. */
static bool
is_representable(struct slice mantissa, size_t whole_digits, int64_t exponent)
{
    int64_t first = -1; /* The index of the first digit that is not 0. */
    int64_t last = -1;
    int64_t index = 0;
    uint8_t leading = 0;
    for (size_t i = 0; i < mantissa.size; i++) {
        uint8_t c = mantissa.data[i];
        if (c > '0' && first < 0) {
            first = index;
            leading = c;
        }
        last = c > '0' ? index : last;
        index += c != '.';
    }
    int64_t power = (int64_t)whole_digits - first - 1 + exponent;
    return first < 0 ||
           (last - first < NUMBER_DIGITS && power >= EXPONENT_MIN &&
            (power < EXPONENT_MAX || (power == EXPONENT_MAX && first == last && leading == '1')));
}

/* Returns true for a decimal number such as -42.5, 007, .5 or 1e-9 that a Number can hold. */
static bool
is_number(struct slice s)
{
    size_t begin = skip_sign(s, 0);
    size_t whole_digits = count_digits(s, begin);
    size_t digits = whole_digits;
    size_t at = begin + digits;
    int64_t exponent = 0;
    if (at < s.size && s.data[at] == '.') {
        size_t more = count_digits(s, at + 1);
        digits += more;
        at += more + 1;
    }
    if (digits == 0)
        return false;
    struct slice mantissa = slice_of(s.data + begin, at - begin);
    if (at < s.size && (s.data[at] | 0x20) == 'e') {
        int64_t sign = at + 1 < s.size && s.data[at + 1] == '-' ? -1 : 1;
        at = skip_sign(s, at + 1);
        digits = count_digits(s, at);
        for (size_t end = at + digits; at < end; at++)
            if (exponent < INT32_MAX)
                exponent = 10 * exponent + (s.data[at] - '0');
        exponent *= sign;
    }
    return digits > 0 && at == s.size && is_representable(mantissa, whole_digits, exponent);
}

enum attribute_problem
attribute_find_problem(const struct sqs_attribute *a)
{
    struct slice name = a->name;
    bool has_bytes = is_type(a->type, "Binary");
    bool has_number = is_type(a->type, "Number");
    if (name.size == 0 || name.size > NAME_BYTES)
        return ATTRIBUTE_NAME_SIZE;
    if (!has_name_characters(name))
        return ATTRIBUTE_NAME_CHARACTER;
    if (name.data[0] == '.' || name.data[name.size - 1] == '.' ||
        memmem(name.data, name.size, "..", 2) != NULL)
        return ATTRIBUTE_NAME_PERIOD;
    if (a->type.size == 0)
        return ATTRIBUTE_TYPE_MISSING;
    if ((!has_bytes && !has_number && !is_type(a->type, "String")) || a->type.size > TYPE_BYTES ||
        !xml_is_text(a->type))
        return ATTRIBUTE_TYPE_INVALID;
    if (a->has_list)
        return ATTRIBUTE_VALUE_LIST;
    if ((has_bytes ? a->base64 : a->text).size == 0)
        return ATTRIBUTE_VALUE_MISSING;
    if (a->base64.size > 0 && a->text.size > 0)
        return ATTRIBUTE_VALUE_BOTH;
    if (has_bytes ? !base64_is_valid(a->base64) : !xml_is_text(a->text))
        return ATTRIBUTE_VALUE_INVALID;
    if (has_number && !is_number(a->text))
        return ATTRIBUTE_VALUE_NUMBER;
    if (has_prefix_in_any_case(name, "AWS.") || has_prefix_in_any_case(name, "Amazon."))
        return ATTRIBUTE_NAME_RESERVED;
    return ATTRIBUTE_VALID;
}

/* Uses insertion sort, because there are few attributes and they are usually sorted
 * already. */
const struct sqs_attribute *
attributes_sort(struct sqs_attribute *items, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        struct sqs_attribute item = items[i];
        size_t at = i;
        for (; at > 0 && slice_compare(items[at - 1].name, item.name) > 0; at--)
            items[at] = items[at - 1];
        items[at] = item;
    }
    for (size_t i = 1; i < count; i++)
        if (slice_equal(items[i - 1].name, items[i].name))
            return &items[i];
    return NULL;
}

static const char *const problem_texts[] = {
    [ATTRIBUTE_NAME_SIZE] = "Its name must have 1 to 256 bytes.",
    [ATTRIBUTE_NAME_CHARACTER] =
        "Its name may contain only letters, digits, underscores, hyphens and periods.",
    [ATTRIBUTE_NAME_PERIOD] =
        "Its name must not start or end with a period, or have two periods in a row.",
    [ATTRIBUTE_TYPE_MISSING] = "It has no DataType.",
    [ATTRIBUTE_TYPE_INVALID] =
        "Its DataType must be String, Number or Binary, optionally followed by a "
        "period and a label, in at most 256 bytes.",
    [ATTRIBUTE_VALUE_LIST] = "StringListValues and BinaryListValues are not supported.",
    [ATTRIBUTE_VALUE_MISSING] = "It must have a non-empty value that matches its DataType.",
    [ATTRIBUTE_VALUE_BOTH] = "It must not have both a StringValue and a BinaryValue.",
    [ATTRIBUTE_VALUE_INVALID] = "A StringValue may contain the same characters as a "
                                "message body, and a BinaryValue must be base64.",
    [ATTRIBUTE_VALUE_NUMBER] =
        "A Number must be a decimal number with at most 38 significant digits, and 0 "
        "or of a magnitude from 1e-128 to 1e126.",
    [ATTRIBUTE_NAME_RESERVED] = "Names that start with 'AWS.' or 'Amazon.' are reserved.",
};

const char *
attribute_problem_text(enum attribute_problem problem)
{
    return problem_texts[problem];
}

struct sqs_error
attributes_check(struct sqs_attributes *set)
{
    if (set->has_more)
        return sqs_refuse(FAULT_PARAMETER, "A message can have at most 10 MessageAttributes.");
    for (size_t i = 0; i < set->count; i++) {
        enum attribute_problem problem = attribute_find_problem(&set->items[i]);
        if (problem != ATTRIBUTE_VALID)
            return sqs_refusef(problem == ATTRIBUTE_VALUE_LIST ? FAULT_UNSUPPORTED
                                                               : FAULT_PARAMETER,
                               "The message attribute '%.*s' is invalid. %s",
                               SQS_SHOWN(set->items[i].name), problem_texts[problem]);
    }
    const struct sqs_attribute *repeated = attributes_sort(set->items, set->count);
    if (repeated != NULL)
        return sqs_refusef(FAULT_PARAMETER, "The message attribute '%.*s' occurs twice.",
                           SQS_SHOWN(repeated->name));
    return sqs_no_error();
}

static bool
is_binary(const struct sqs_attribute *a)
{
    return is_type(a->type, "Binary");
}

size_t
attributes_counted_size(const struct sqs_attribute *items, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        const struct sqs_attribute *a = &items[i];
        size += a->name.size + a->type.size +
                (is_binary(a) ? base64_decoded_size(a->base64) : a->text.size);
    }
    return size;
}

struct slice
attributes_label(const struct sqs_attribute *items, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (slice_equal_text(items[i].name, name))
            return is_binary(&items[i]) ? LABEL_BAD : items[i].text;
    return slice_of(NULL, 0);
}

static void
put_sized(struct bytes *out, struct slice s)
{
    bytes_put_u32be(out, (uint32_t)s.size);
    bytes_put_slice(out, s);
}

void
attributes_put(const struct sqs_attribute *items, size_t count, struct bytes *out)
{
    for (size_t i = 0; i < count; i++) {
        const struct sqs_attribute *a = &items[i];
        put_sized(out, a->name);
        put_sized(out, a->type);
        bytes_put_u8(out, is_binary(a) ? SQS_BLOCK_BINARY : SQS_BLOCK_TEXT);
        if (!is_binary(a)) {
            put_sized(out, a->text);
            continue;
        }
        bytes_put_u32be(out, (uint32_t)base64_decoded_size(a->base64));
        /* The caller has validated the text. */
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
