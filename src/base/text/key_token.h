/* The syntax of the ids and secrets of access keys. */
#ifndef HF_BASE_TEXT_KEY_TOKEN_H
#define HF_BASE_TEXT_KEY_TOKEN_H

#include "base/limits.h"
#include "base/text/printable.h"
#include "base/text/text.h"

/* The rules as parts of error messages. */
#define KEY_SECRET_RULE "1 to 64 bytes of printable UTF-8, without a space at either end"
#define KEY_ID_RULE                                                                                \
    "1 to 64 characters from A-Z, a-z, 0-9, '-' and '_', or after the first also '.' and '@'"
#define KEY_PAIR_RULE                                                                              \
    "expected ID:SECRET, where ID has " KEY_ID_RULE ", and SECRET has " KEY_SECRET_RULE

/* Returns true if the text follows KEY_ID_RULE. A path or URL would lose the ids "." and "..". */
static inline bool
key_id_is_valid(struct slice text)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        if (!ascii_is_alnum(c) && c != '-' && c != '_' && (i == 0 || (c != '.' && c != '@')))
            return false;
    }
    return text.size > 0 && text.size <= LIMIT_ACCESS_ID_BYTES;
}

/* Returns true if the text follows KEY_SECRET_RULE. HTTP headers and configuration files would drop a
 * space at either end. */
static inline bool
key_secret_is_valid(struct slice text)
{
    if (text.size == 0 || text.size > LIMIT_ACCESS_SECRET_BYTES)
        return false;
    for (size_t at = 0, size; at < text.size; at += size)
        if (!printable_next(slice_of(text.data + at, text.size - at), &size))
            return false;
    return text.data[0] != ' ' && text.data[text.size - 1] != ' ';
}

#endif
