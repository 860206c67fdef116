/* Defines the syntax of a label. A topic message has two labels: its kind, such as "article", and
 * its subject, such as "news/sport". */
#ifndef HF_ENCODING_LABEL_H
#define HF_ENCODING_LABEL_H

#include "base/bytes.h"

/* Returns true if the label has at most max_bytes of printable ASCII without space,
 * comma, double quote or backslash. Such a label needs no JSON escaping and can be part
 * of a comma-separated list. */
static inline bool
label_is_valid(struct slice label, size_t max_bytes)
{
    for (size_t i = 0; i < label.size; i++) {
        uint8_t c = label.data[i];
        if (c <= ' ' || c > '~' || c == ',' || c == '"' || c == '\\')
            return false;
    }
    return label.size <= max_bytes;
}

#endif
