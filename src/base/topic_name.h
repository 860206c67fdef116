/* Converts between the plain name of a topic and its stored name.
 *
 * Queues and topics share one index of names. A topic called NAME is stored as
 * "topics/NAME". A queue name cannot contain a slash, so a queue and a topic can have
 * the same plain name without a conflict. */
#ifndef HF_BASE_TOPIC_NAME_H
#define HF_BASE_TOPIC_NAME_H

#include "base/bytes.h"

#include <string.h>

#define TOPIC_NAME_PREFIX       "topics/"
#define TOPIC_NAME_PREFIX_BYTES (sizeof TOPIC_NAME_PREFIX - 1)
/* The maximum size of a topic's plain name. */
#define TOPIC_NAME_BYTES        256
/* The maximum size of the stored name of a queue or topic. The value exceeds 255, so a uint8_t
 * cannot hold the size of a stored name. */
#define STORED_NAME_BYTES       (TOPIC_NAME_PREFIX_BYTES + TOPIC_NAME_BYTES)

/* Returns true if a virtual host, or a name within a host, may contain this byte. */
static inline bool
name_allows_byte(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
}

/* Returns true if the name starts with TOPIC_NAME_PREFIX. */
static inline bool
name_is_topic(struct slice name)
{
    return name.size >= TOPIC_NAME_PREFIX_BYTES &&
           memcmp(name.data, TOPIC_NAME_PREFIX, TOPIC_NAME_PREFIX_BYTES) == 0;
}

/* Returns true if the name ends in ".fifo", which marks a FIFO queue in SQS and a FIFO topic
 * in SNS. */
static inline bool
name_is_fifo(struct slice name)
{
    return name.size >= 5 && memcmp(slice_end(name) - 5, ".fifo", 5) == 0;
}

/* Returns the name without TOPIC_NAME_PREFIX. A name without that prefix is returned
 * unchanged. The result borrows from `name`. */
static inline struct slice
name_plain(struct slice name)
{
    return name_is_topic(name)
               ? slice_of(name.data + TOPIC_NAME_PREFIX_BYTES, name.size - TOPIC_NAME_PREFIX_BYTES)
               : name;
}

/* Works like name_plain() for a name that ends with a NUL byte. */
static inline const char *
name_plain_text(const char *name)
{
    return (const char *)name_plain(slice_from_text(name)).data;
}

/* Writes the stored name of a topic to `out`, followed by a NUL byte, and returns the
 * stored name. `name` may already have the prefix. It must not overlap `out`. Returns an
 * empty name, which no queue or topic has, if the plain name exceeds TOPIC_NAME_BYTES. */
static inline struct slice
name_of_topic(struct slice name, char out[STORED_NAME_BYTES + 1])
{
    struct slice plain = name_plain(name);
    size_t size = 0;
    if (plain.size <= TOPIC_NAME_BYTES) {
        size = TOPIC_NAME_PREFIX_BYTES + plain.size;
        memcpy(out, TOPIC_NAME_PREFIX, TOPIC_NAME_PREFIX_BYTES);
        if (plain.size > 0)
            memcpy(out + TOPIC_NAME_PREFIX_BYTES, plain.data, plain.size);
    }
    out[size] = '\0';
    return slice_of(out, size);
}

#endif
