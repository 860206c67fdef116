/* Parses log fields in one pass. A key ends at '='. A bare value ends at the next
 * space. A quoted value uses JSON escapes, so it is copied unchanged. log_quote() is here
 * because it produces such values. */
#include "base/log_fields.h"

#include "base/log.h"
#include "base/text/text.h"

#include <stdio.h>
#include <string.h>

/* The maximum digits of a log value that is written as a JSON number. Every JSON parser
 * represents this many digits exactly. */
#define NUMBER_DIGITS_MAX 15
#define REPLACEMENT       "\\ufffd"
#define ELLIPSIS          "..."
#define QUOTES            8
#define QUOTE_BYTES       512

struct field {
    struct slice key;
    struct slice value;
    bool is_quoted;
    bool is_truncated; /* True if the end of the value is missing. */
};

static bool
is_space(uint8_t c)
{
    return c <= ' ' || c == 0x7f;
}

static void
put(struct log_line *l, const void *text, size_t size)
{
    if (size > l->capacity - l->size) {
        l->is_truncated = true;
        return;
    }
    memcpy(l->text + l->size, text, size);
    l->size += size;
}

static void
put_text(struct log_line *l, const char *text)
{
    put(l, text, strlen(text));
}

/* Returns the size of the escape sequence at the start of s, or 0 if there is none. */
static size_t
escape_size(struct slice s)
{
    if (s.size < 2 || s.data[0] != '\\')
        return 0;
    if (s.data[1] != 'u')
        return strchr("\"\\/bfnrt", s.data[1]) != NULL && s.data[1] != '\0' ? 2 : 0;
    if (s.size < 6)
        return 0;
    for (size_t i = 2; i < 6; i++)
        if (ascii_hex_value(s.data[i]) < 0)
            return 0;
    return 6;
}

static size_t
utf8_size(struct slice s)
{
    for (size_t size = 2; size <= 4 && size <= s.size; size++)
        if (utf8_is_valid(slice_of(s.data, size)))
            return size;
    return 0;
}

/* Appends the first character of s, escaped for a quoted value. Returns its size in
 * s. */
static size_t
put_character(struct log_line *l, struct slice s, bool is_escaped)
{
    char escape[8];
    uint8_t c = s.data[0];
    size_t size = is_escaped ? escape_size(s) : 0;
    if (size == 0 && c >= 0x80)
        size = utf8_size(s);
    if (size == 0 && c >= 0x20 && c < 0x7f && c != '"' && c != '\\')
        size = 1;
    if (size > 0) {
        put(l, s.data, size);
        return size;
    }
    if (c >= 0x80)
        (void)snprintf(escape, sizeof escape, REPLACEMENT);
    else if (c == '"' || c == '\\')
        (void)snprintf(escape, sizeof escape, "\\%c", c);
    else
        (void)snprintf(escape, sizeof escape, "\\u%04x", c);
    put_text(l, escape);
    return 1;
}

static void
put_quoted(struct log_line *l, struct slice s, bool is_escaped, bool is_truncated)
{
    put_text(l, "\"");
    while (s.size > 0) {
        size_t size = put_character(l, s, is_escaped);
        s = slice_after(s, size);
    }
    put_text(l, is_truncated ? ELLIPSIS "\"" : "\"");
}

/* Returns true if logfmt allows s without quotes. */
static bool
is_word(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (is_space(s.data[i]) || s.data[i] >= 0x80 || strchr("\"\\=", s.data[i]))
            return false;
    return s.size > 0;
}

static bool
is_number(struct slice s)
{
    size_t digits = s.size - (s.size > 0 && s.data[0] == '-');
    return digits > 0 && digits <= NUMBER_DIGITS_MAX && json_number_size(s) == s.size;
}

static void
put_key(struct log_line *l, struct slice key)
{
    static const char *const taken[] = {"ts", "level", "node", "event"};
    if (key.size == 0)
        put_text(l, "_");
    for (size_t i = 0; i < key.size; i++) {
        char c = (char)key.data[i];
        bool is_valid = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                        (c >= '0' && c <= '9') || c == '_' || c == '.' || c == '-';
        put(l, is_valid ? &c : "_", 1);
    }
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++)
        if (slice_equal(key, slice_from_text(taken[i])))
            put_text(l, "_");
}

/* Appends a field completely, or omits it if it does not fit. */
static void
put_field(struct log_line *l, const struct field *f)
{
    size_t before = l->size;
    bool was_truncated = l->is_truncated;
    bool is_plain = !f->is_quoted && !f->is_truncated;
    l->is_truncated = false;
    put_text(l, l->format == LOG_JSON ? ",\"" : " ");
    put_key(l, f->key);
    put_text(l, l->format == LOG_JSON ? "\":" : "=");
    if (is_plain && (l->format == LOG_JSON ? is_number(f->value) : is_word(f->value)))
        put(l, f->value.data, f->value.size);
    else
        put_quoted(l, f->value, f->is_quoted, f->is_truncated);
    if (l->is_truncated)
        l->size = before;
    l->is_truncated = l->is_truncated || was_truncated;
}

/* Consumes a quoted value and its closing quote, and returns the value. */
static struct slice
parse_quoted(struct slice *rest, bool *ret_is_truncated)
{
    size_t i = 0;
    while (i < rest->size && rest->data[i] != '"') {
        size_t size = escape_size(slice_after(*rest, i));
        i += size > 0 ? size : 1;
    }
    struct slice value = slice_of(rest->data, i);
    *ret_is_truncated = i == rest->size;
    i += i < rest->size;
    *rest = slice_after(*rest, i);
    return value;
}

static struct slice
parse_until(struct slice *rest, bool (*is_end)(uint8_t c))
{
    size_t i = 0;
    while (i < rest->size && !is_end(rest->data[i]))
        i++;
    struct slice taken = slice_of(rest->data, i);
    *rest = slice_after(*rest, i);
    return taken;
}

static bool
ends_key(uint8_t c)
{
    return is_space(c) || c == '=';
}

void
log_fields_put(struct log_line *l, struct slice raw, bool is_truncated)
{
    while (raw.size > 0) {
        struct field f = {.key = {NULL, 0}};
        if (is_space(raw.data[0])) {
            raw = slice_after(raw, 1);
            continue;
        }
        f.key = parse_until(&raw, ends_key);
        if (raw.size > 0 && raw.data[0] == '=') {
            raw = slice_after(raw, 1);
            f.is_quoted = raw.size > 0 && raw.data[0] == '"';
            if (f.is_quoted) {
                raw = slice_after(raw, 1);
                f.value = parse_quoted(&raw, &f.is_truncated);
            } else {
                f.value = parse_until(&raw, is_space);
            }
        }
        f.is_truncated = f.is_truncated || (is_truncated && raw.size == 0);
        put_field(l, &f);
    }
    l->is_truncated = l->is_truncated || is_truncated;
}

void
log_field_put(struct log_line *l, const char *key, const char *text)
{
    struct field f = {.key = slice_from_text(key), .value = slice_from_text(text)};
    put_field(l, &f);
}

const char *
log_quote(const char *text)
{
    static _Thread_local char buffers[QUOTES][QUOTE_BYTES];
    static _Thread_local unsigned next_buffer;
    char *out = buffers[next_buffer++ % QUOTES];
    struct slice s = slice_of(text, strnlen(text, 2 * QUOTE_BYTES));
    if (s.size < QUOTE_BYTES && is_word(s))
        return memcpy(out, text, s.size + 1);
    struct log_line l = {.text = out, .capacity = QUOTE_BYTES - sizeof(ELLIPSIS "\"")};
    put_text(&l, "\"");
    while (s.size > 0 && !l.is_truncated)
        s = slice_after(s, put_character(&l, s, false));
    (void)snprintf(out + l.size, QUOTE_BYTES - l.size, "%s\"", l.is_truncated ? ELLIPSIS : "");
    return out;
}
