/* Splits a text at a separator. */
#ifndef HF_BASE_TEXT_SPLIT_H
#define HF_BASE_TEXT_SPLIT_H

#include "base/bytes.h"

#include <string.h>

/* Returns the bytes before the first separator, or all if there is none. Removes them and the
 * separator from *text. */
static inline struct slice
split_next(struct slice *text, uint8_t separator)
{
    const uint8_t *end = text->size == 0 ? NULL : memchr(text->data, separator, text->size);
    size_t size = end == NULL ? text->size : (size_t)(end - text->data);
    struct slice chunk = slice_of(text->data, size);
    *text = end == NULL ? slice_of(slice_end(*text), 0) : slice_of(end + 1, text->size - size - 1);
    return chunk;
}

#endif
