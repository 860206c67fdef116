/* Encodes and decodes the properties of an AMQP 0-9-1 message, and the block that stores them.
 *
 * The block is stored after the message's body and key, as attributes of the kind
 * ATTRIBUTES_AMQP091. It has these fields, in order:
 *
 *   u8        1 + trail_count if the broker has forwarded the message as a dead letter, otherwise 0.
 *             128 is added if the message has further routing keys.
 *   u8        size of the exchange's name as the client knows it, followed by the name
 *   u8        size of the routing key, followed by the key
 *   u8, u8    only if forwarded: `reason`, and the size of `origin`, followed by that name.
 *             128 is added to `reason` if the next field is present.
 *   u8        the size of `publisher_id`, followed by that id
 *   u32, u32  only with further routing keys: the sizes of `cc` and `bcc`, each followed by its keys
 *   the rest  the property flags and the properties, as in a content header frame
 *
 * Slices are borrowed from the input. Any thread. */
#ifndef HF_ENCODING_AMQP091_BLOCK_H
#define HF_ENCODING_AMQP091_BLOCK_H

#include "encoding/amqp091_table.h"

/* The end of the year 9999. Later timestamps are not converted between protocols, because some
 * clients fail to decode them. */
#define AMQP091_TIMESTAMP_MAX_SECS UINT64_C(253402300799)

/* The properties in their order on the wire. Those without a comment are short strings. */
enum amqp091_property {
    AMQP091_PROPERTY_CONTENT_TYPE,
    AMQP091_PROPERTY_CONTENT_ENCODING,
    AMQP091_PROPERTY_HEADERS,       /* A table. */
    AMQP091_PROPERTY_DELIVERY_MODE, /* One byte. */
    AMQP091_PROPERTY_PRIORITY,      /* One byte. */
    AMQP091_PROPERTY_CORRELATION_ID,
    AMQP091_PROPERTY_REPLY_TO,
    AMQP091_PROPERTY_EXPIRATION,
    AMQP091_PROPERTY_MESSAGE_ID,
    AMQP091_PROPERTY_TIMESTAMP, /* Seconds since 1970, as 8 big-endian bytes. */
    AMQP091_PROPERTY_TYPE,
    AMQP091_PROPERTY_USER_ID,
    AMQP091_PROPERTY_APP_ID,
    AMQP091_PROPERTY_CLUSTER_ID,
    AMQP091_PROPERTY_COUNT
};

struct amqp091_properties {
    /* The bytes of each property, without a size. `data` is NULL if the property is absent. */
    struct slice values[AMQP091_PROPERTY_COUNT];
};

struct amqp091_block {
    struct slice exchange;    /* At most AMQP091_SHORT_BYTES. */
    struct slice routing_key; /* At most AMQP091_SHORT_BYTES. */
    struct slice properties;  /* Encoded. */
    /* The further routing keys from the headers CC and BCC, as sequences of short strings. The
     * properties never have the header BCC, so no consumer can see those keys. */
    struct slice cc, bcc;
    /* True if the broker wrote the header x-death. A publisher cannot set this flag. */
    bool is_forwarded;
    /* How many tables at the start of x-death are the trail (protocol/content/forwarding.h). */
    uint8_t trail_count;
    /* With is_forwarded, the stored name of the queue that has forwarded the message, and the enum
     * dead_reason for which it did (queue/message/origin.h). */
    struct slice origin;
    uint8_t reason;
    /* With is_forwarded, the id of an original that another protocol has published, or empty
     * (encoding/publisher_id.h). */
    struct slice publisher_id;
};

/* Splits encoded properties in constant time, without inspecting the headers. Returns false, with
 * all properties absent, if they are malformed. */
bool amqp091_properties_read(struct slice encoded, struct amqp091_properties *ret);
/* Returns the delivery mode, the priority or the timestamp, or 0 if it is absent. */
uint64_t amqp091_property_number(const struct amqp091_properties *p, enum amqp091_property id);
/* Returns true if the message was published with delivery mode 2. */
static inline bool
amqp091_is_persistent(const struct amqp091_properties *p)
{
    return amqp091_property_number(p, AMQP091_PROPERTY_DELIVERY_MODE) == 2;
}

/* Returns the timestamp in milliseconds, or fallback_ms if it is absent or out of range. */
uint64_t amqp091_created_ms(const struct amqp091_properties *p, uint64_t fallback_ms);
/* Appends encoded properties. To edit a message, read its properties, replace or zero some values,
 * and call this function. The entries of the short table new_headers are added to the headers, and
 * replace those with the same names. No argument may point into out. */
void amqp091_properties_put(struct bytes *out,
                            const struct amqp091_properties *p,
                            struct slice new_headers);

/* Splits a stored block. A truncated block reads as one without names and properties. */
struct amqp091_block amqp091_block_read(struct slice stored);
/* Returns the properties of a stored block. */
struct amqp091_properties amqp091_block_properties(struct slice stored);
/* Returns the headers of a stored block as a table, which may be empty. */
struct slice amqp091_block_headers(struct slice stored);
/* Returns the size of the encoded block. */
size_t amqp091_block_size(const struct amqp091_block *block);
/* Encodes a block into out, which needs amqp091_block_size() bytes. */
void amqp091_block_write(uint8_t *out, const struct amqp091_block *block);
/* Appends an encoded block. If block->properties is empty, amqp091_properties_put() must follow. */
void amqp091_block_put(struct bytes *out, const struct amqp091_block *block);

/* Returns true if the message has more than one routing key. */
static inline bool
amqp091_block_has_copies(const struct amqp091_block *block)
{
    return block->cc.size + block->bcc.size > 0;
}

/* Replaces block->routing_key with the next key of `cc` or `bcc`, and removes it there. Returns
 * false if none is left. */
bool amqp091_block_next_key(struct amqp091_block *block);

/* A cursor over what filters and other protocols treat as the attributes of a message: its headers,
 * and then each property that has an attribute name, unless it is empty or a header has that name. */
struct amqp091_attributes {
    struct amqp091_properties properties; /* The part that has not been visited. */
};

/* Returns the name of the attribute that stands for a property, or NULL if there is none. */
const char *amqp091_attribute_name(enum amqp091_property id);
/* Returns a cursor at the first attribute of a stored block. */
struct amqp091_attributes amqp091_attributes_of(struct slice stored);
/* Reads the next attribute. Returns false at the end. A property has an empty ret->encoded. */
bool amqp091_attributes_next(struct amqp091_attributes *cursor, struct amqp091_field *ret);

#endif
