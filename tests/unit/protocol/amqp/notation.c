/* Encodes and prints the AMQP notation. Recursion is safe because the values in tests
 * are shallow. */
#include "tests/unit/protocol/amqp/notation.h"

#include "protocol/amqp/encode.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME(name, code, symbol) [code] = #name,
static const char *const names[256] = {AMQP_DESCRIPTORS(NAME)};

static uint32_t encode_all(const char **at, struct bytes *out);

static void
encode_descriptor(const char **at, struct bytes *out)
{
    struct slice name = slice_of(*at, **at == '_' ? 0 : strspn(*at, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"));
    for (uint8_t code = 0; code < AMQP_UNKNOWN; code++)
        if (names[code] != NULL && slice_equal(name, slice_from_text(names[code])))
            amqp_put_descriptor(out, code);
    *at += name.size;
}

static void
encode_quoted(char first, const char **at, struct bytes *out)
{
    const char *end = strchr(*at, first == '<' ? '>' : first == '[' ? ']' : first);
    assert(end != NULL);
    size_t size = first == '*' ? strtoul(*at, NULL, 10) : (size_t)(end - *at);
    if (first == '[') {
        for (; *at < end; *at += 2)
            (void)sscanf(*at, "%2hhx", bytes_extend(out, 1));
    } else {
        bytes_put_u8(out, first == '\'' ? 0xb1 : first == '#' ? 0xb3 : 0xb0);
        bytes_put_u32be(out, (uint32_t)size);
        if (first == '*')
            memset(bytes_extend(out, size), 'x', size);
        else
            bytes_put(out, *at, size);
    }
    *at = end + 1;
}

static void
encode_one(const char **at, struct bytes *out)
{
    encode_descriptor(at, out);
    if (**at == ' ') {
        ++*at;
        encode_descriptor(at, out);
    }
    char first = *(*at)++;
    if (first == '(' || first == '{') {
        size_t begin = amqp_begin_map(out);
        out->data[begin - 1] = first == '(' ? 0xd0 : 0xd1;
        amqp_end(out, begin, encode_all(at, out));
    } else if (first == '_') {
        amqp_put_nulls(out, 1);
    } else if (first == 'y' || first == 'n') {
        amqp_put_bool(out, first == 'y');
        *at += first == 'y' ? 2 : 1;
    } else if (first >= '0' && first <= '9') {
        uint64_t number = strtoull(*at - 1, NULL, 10);
        *at += strspn(*at, "0123456789");
        if (number > UINT32_MAX)
            amqp_put_ulong(out, number);
        else
            amqp_put_uint(out, (uint32_t)number);
    } else {
        encode_quoted(first, at, out);
    }
}

static uint32_t
encode_all(const char **at, struct bytes *out)
{
    uint32_t count = 0;
    for (; *at += strspn(*at, " "), strchr(")};", **at) == NULL; count++)
        encode_one(at, out);
    *at += **at != '\0';
    return count;
}

const char *
notation_encode(const char *text, struct bytes *out)
{
    encode_all(&text, out);
    return text;
}

static void
print_one(const struct amqp_value *v, struct bytes *out)
{
    int size = (int)v->data.size;
    if (v->descriptor == AMQP_ERROR) {
        struct amqp_fields f = amqp_fields_of(v);
        bytes_put_slice(out, amqp_next(&f).data);
        return;
    }
    if (names[v->descriptor] != NULL)
        bytes_put_text(out, names[v->descriptor]);
    if (v->type == AMQP_LIST || v->type == AMQP_MAP) {
        bytes_put_u8(out, v->type == AMQP_LIST ? '(' : '{');
        notation_print(v->data, out);
        bytes_put_u8(out, v->type == AMQP_LIST ? ')' : '}');
    } else if (v->type == AMQP_NULL || v->type == AMQP_BOOLEAN) {
        bytes_put_text(out, v->type == AMQP_NULL ? "_" : v->number != 0 ? "yes" : "no");
    } else if (v->type == AMQP_UNSIGNED || v->type == AMQP_SIGNED) {
        bytes_printf(out, "%" PRId64, (int64_t)v->number);
    } else if (v->type == AMQP_STRING || v->type == AMQP_SYMBOL) {
        bytes_printf(out, v->type == AMQP_STRING ? "'%.*s'" : "#%.*s#", size, v->data.data);
    } else if (v->type == AMQP_BINARY && size < 16) {
        bytes_printf(out, "<%.*s>", size, v->data.data);
    } else {
        bytes_printf(out, "*%d*", size);
    }
}

void
notation_print(struct slice values, struct bytes *out)
{
    struct amqp_value v;
    while (amqp_read(&values, &v)) {
        print_one(&v, out);
        if (values.size > 0)
            bytes_put_u8(out, ' ');
    }
    if (values.size > 0)
        bytes_put_text(out, "..."); /* The frame contains only part of a message. */
}
