/* Decodes UTF-8 one character at a time and escapes the unsafe characters. All of them are
 * below U+10000, so four hexadecimal digits are enough. */
#include "base/text/printable.h"

#include "base/text/text.h"

#define NOT_UTF8 UINT32_MAX

/* Returns the first code point of text, or NOT_UTF8, and stores the number of its bytes. */
static uint32_t
decode(struct slice text, size_t *ret_size_bytes)
{
    uint8_t first = text.data[0];
    size_t size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    *ret_size_bytes = 1;
    if (first < 0x80)
        return first;
    if (size > text.size || !utf8_is_valid(slice_of(text.data, size)))
        return NOT_UTF8;
    uint32_t c = first & (0x7fu >> size);
    for (size_t i = 1; i < size; i++)
        c = c << 6 | (text.data[i] & 0x3fu);
    *ret_size_bytes = size;
    return c;
}

static bool
is_safe(uint32_t c)
{
    bool is_control = c < 0x20 || (c >= 0x7f && c <= 0x9f);
    bool is_separator = c == 0x2028 || c == 0x2029;
    bool is_bidirectional = c == 0x061c || c == 0x200e || c == 0x200f ||
                            (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
    return c != NOT_UTF8 && !is_control && !is_separator && !is_bidirectional;
}

bool
printable_next(struct slice text, size_t *ret_size_bytes)
{
    return is_safe(decode(text, ret_size_bytes));
}

/* A carriage return counts as part of a line end only before a line feed. Elsewhere, it would
 * let the following text overwrite the line. */
static bool
starts_with_layout(struct slice text)
{
    return text.data[0] == '\n' || text.data[0] == '\t' || slice_begins_with(text, "\r\n");
}

static void
put_escaped(struct bytes *out, struct slice text, bool keeps_layout)
{
    while (text.size > 0) {
        size_t size;
        uint32_t c = decode(text, &size);
        if (is_safe(c) || (keeps_layout && starts_with_layout(text)))
            bytes_put(out, text.data, size);
        else if (c == NOT_UTF8)
            bytes_printf(out, "\\x%02x", text.data[0]);
        else
            bytes_printf(out, "\\u%04x", c);
        text = slice_of(text.data + size, text.size - size);
    }
}

void
printable_put(struct bytes *out, struct slice text)
{
    put_escaped(out, text, true);
}

void
printable_put_inline(struct bytes *out, struct slice text)
{
    put_escaped(out, text, false);
}
