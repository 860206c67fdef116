/* The JSON lexer for strings, numbers, true, false and null. It is private to json.c
 * and json_walk.c. The parse functions validate a token without copying it, and return
 * false if it is malformed. */
#ifndef HF_BASE_JSON_LEXER_H
#define HF_BASE_JSON_LEXER_H

#include "base/json/json.h"
#include "base/text/text.h"

#include <string.h>

struct json_lexer {
    const uint8_t *at;
    const uint8_t *end;
};

struct json_value {
    struct slice raw;
    enum json_type type;
    bool has_escape;  /* True for a string that contains an escape. */
    bool is_too_deep; /* True for a nested value that exceeds JSON_DEPTH_MAX. */
};

/* Skips white space. */
static inline void
json_skip_space(struct json_lexer *l)
{
    while (l->at < l->end && (*l->at == ' ' || *l->at == '\t' || *l->at == '\n' || *l->at == '\r'))
        l->at++;
}

/* Consumes c and returns true if it is the next byte. */
static inline bool
json_accept(struct json_lexer *l, uint8_t c)
{
    if (l->at == l->end || *l->at != c)
        return false;
    l->at++;
    return true;
}

/* Parses four hexadecimal digits. */
static inline bool
json_parse_hex4(struct json_lexer *l)
{
    for (int i = 0; i < 4; i++)
        if (l->at == l->end || ascii_hex_value(*l->at++) < 0)
            return false;
    return true;
}

/* Parses an escape whose backslash has been consumed. */
static inline bool
json_parse_escape(struct json_lexer *l)
{
    if (l->at == l->end)
        return false;
    uint8_t c = *l->at++;
    return c == 'u' ? json_parse_hex4(l) : c != '\0' && strchr("\"\\/bfnrt", c) != NULL;
}

/* Parses a string whose opening quote has been consumed. */
static inline bool
json_parse_string(struct json_lexer *l, struct json_value *ret)
{
    const uint8_t *begin = l->at;
    bool has_escape = false;
    for (;;) {
        l->at += json_plain_size(slice_of(l->at, (size_t)(l->end - l->at)));
        if (json_accept(l, '"'))
            break;
        if (!json_accept(l, '\\') || !json_parse_escape(l))
            /* A bad escape, a control character or the end of the text. */
            return false;
        has_escape = true;
    }
    ret->raw = slice_of(begin, (size_t)(l->at - 1 - begin));
    ret->type = JSON_STRING;
    ret->has_escape = has_escape;
    return true;
}

/* Parses a number. */
static inline bool
json_parse_number(struct json_lexer *l, struct json_value *ret)
{
    size_t size = json_number_size(slice_of(l->at, (size_t)(l->end - l->at)));
    ret->raw = slice_of(l->at, size);
    ret->type = JSON_NUMBER;
    l->at += size;
    return size != 0;
}

/* Parses the literal word as a value of the given type. */
static inline bool
json_parse_keyword(struct json_lexer *l,
                   const char *word,
                   enum json_type type,
                   struct json_value *ret)
{
    size_t size = strlen(word);
    if ((size_t)(l->end - l->at) < size || memcmp(l->at, word, size) != 0)
        return false;
    ret->raw = slice_of(l->at, size);
    ret->type = type;
    l->at += size;
    return true;
}

/* Parses any value except an object or an array. */
static inline bool
json_parse_scalar(struct json_lexer *l, struct json_value *ret)
{
    if (l->at == l->end)
        return false;
    switch (*l->at) {
    case '"':
        l->at++;
        return json_parse_string(l, ret);
    case 't':
        return json_parse_keyword(l, "true", JSON_TRUE, ret);
    case 'f':
        return json_parse_keyword(l, "false", JSON_FALSE, ret);
    case 'n':
        return json_parse_keyword(l, "null", JSON_NULL, ret);
    default:
        return json_parse_number(l, ret);
    }
}

#endif
