/* Parses the syntax of HTTP header lines. request.c and
 * src/protocol/websocket/handshake.c interpret them. */
#include "protocol/http/header.h"

#include "base/text/split.h"
#include "base/text/text.h"

#include <string.h>

#define METHOD_MAX      32
#define HOST_NAME_BYTES 255

bool
header_is_token_char(uint8_t c)
{
    return ascii_is_alnum(c) || c == '-' || (c != 0 && strchr("!#$%&'*+.^_`|~", c) != NULL);
}

bool
header_token_equal(struct slice word, const char *lower_case)
{
    for (size_t i = 0; i < word.size; i++) { /* Usually the first character differs. */
        uint8_t c = ascii_to_lower(word.data[i]);
        if (c != (uint8_t)lower_case[i] || c == 0)
            return false;
    }
    return lower_case[word.size] == '\0';
}

static bool
is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

struct slice
header_trim(struct slice s)
{
    while (s.size > 0 && is_blank(s.data[0]))
        s = slice_after(s, 1);
    while (s.size > 0 && is_blank(s.data[s.size - 1]))
        s.size--;
    return s;
}

struct slice
header_next_line(struct slice *text)
{
    const uint8_t *end = memchr(text->data, '\n', text->size);
    struct slice line = slice_of(text->data, (size_t)(end - text->data) - 1);
    *text = slice_of(end + 1, text->size - line.size - 2);
    return line;
}

/* Returns true if s contains no control characters other than tabs. json_plain_size()
 * skips ordinary characters quickly. */
static bool
is_field_value(struct slice s)
{
    if (s.size > 0 && memchr(s.data, 0x7f, s.size) != NULL)
        return false;
    for (size_t at = 0;; at++) {
        at += json_plain_size(slice_after(s, at));
        if (at == s.size)
            return true;
        if (s.data[at] < 0x20 && s.data[at] != '\t')
            return false;
    }
}

bool
header_split_line(struct slice line, struct slice *ret_name, struct slice *ret_value)
{
    size_t size = 0;
    while (size < line.size && header_is_token_char(line.data[size]))
        size++;
    if (size == 0 || size == line.size || line.data[size] != ':')
        /* This also rejects a folded line, which begins with whitespace. */
        return false;
    struct slice value = header_trim(slice_after(line, size + 1));
    if (!is_field_value(value))
        return false;
    *ret_name = slice_of(line.data, size);
    *ret_value = value;
    return true;
}

bool
header_list_has(struct slice list, const char *word)
{
    while (list.size > 0)
        if (header_token_equal(header_trim(split_next(&list, ',')), word))
            return true;
    return false;
}

static bool
is_host_char(uint8_t c)
{
    return ascii_is_alnum(c) || (c != 0 && strchr("-._~%!$&'()*+,;=", c) != NULL);
}

static bool
is_port(struct slice s)
{
    uint64_t port;
    return s.size == 0 || (s.size <= 5 && decimal_parse(s, UINT64_MAX, &port));
}

bool
header_split_host(struct slice value, struct slice *ret_name)
{
    size_t size = 0;
    if (value.size > 0 && value.data[0] == '[') {
        const uint8_t *close = memchr(value.data, ']', value.size);
        if (close == NULL)
            return false;
        size = (size_t)(close - value.data) + 1;
        for (size_t i = 1; i + 1 < size; i++)
            if (value.data[i] != ':' && !is_host_char(value.data[i]))
                return false;
    } else {
        while (size < value.size && is_host_char(value.data[size]))
            size++;
    }
    if (size == 0 || size > HOST_NAME_BYTES)
        return false;
    if (size < value.size && (value.data[size] != ':' || !is_port(slice_after(value, size + 1))))
        return false;
    *ret_name = slice_of(value.data, size);
    return true;
}

bool
header_is_invalid(struct slice data)
{
    return header_is_invalid_after(data, 0);
}

bool
header_is_invalid_after(struct slice data, size_t valid_bytes)
{
    size_t method = 0;
    while (method < data.size && header_is_token_char(data.data[method]))
        method++;
    if (method > METHOD_MAX || (method < data.size && (method == 0 || data.data[method] != ' ')))
        return true;
    if (data.size == 0)
        return false;
    const uint8_t *at = data.data + valid_bytes;
    const uint8_t *end = slice_end(data);
    while ((at = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        if (at == data.data || at[-1] != '\r')
            return true;
        at++;
    }
    return memchr(data.data + valid_bytes, 0, data.size - valid_bytes) != NULL;
}
