/* The syntax of the ids and secrets of access keys. */
#ifndef HF_BASE_TEXT_KEY_TOKEN_H
#define HF_BASE_TEXT_KEY_TOKEN_H

#include "base/text/text.h"

/* Returns true if the text has 1 to max_bytes characters from A-Z, a-z, 0-9, '-' and '_'. */
static inline bool
key_token_is_valid(struct slice text, size_t max_bytes)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = ascii_to_lower(text.data[i]);
        if ((c < 'a' || c > 'z') && !ascii_is_digit(c) && c != '-' && c != '_')
            return false;
    }
    return text.size > 0 && text.size <= max_bytes;
}

#endif
