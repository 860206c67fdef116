/* Encodes and decodes the SMQ block, which holds the properties of a message that was sent
 * through the SMQ API.
 *
 * The block is stored after the message's body and key, as attributes of the kind
 * ATTRIBUTES_SMQ. It is a sequence of properties, each with these fields:
 *
 *   u8       an enum smq_type
 *   u32      size of the name, followed by the name
 *   u32      size of the value, followed by the value
 *
 * User properties precede system properties. A user property and a system property can have the
 * same name. Filters and other protocols then use only the user property. */
#ifndef HF_ENCODING_SMQ_BLOCK_H
#define HF_ENCODING_SMQ_BLOCK_H

#include "base/bytes.h"

enum smq_type {
    SMQ_TYPE_STRING,
    SMQ_TYPE_NUMBER,  /* The value is the number as text. */
    SMQ_TYPE_BOOLEAN, /* The value is "true" or "false". */
    SMQ_TYPE_BINARY,  /* The value is the raw bytes, without base64. */
    SMQ_TYPE_SYSTEM,  /* A system property, whose value is always a string. */
    SMQ_TYPE_COUNT
};

struct smq_property {
    enum smq_type type;
    struct slice name;
    struct slice value;
};

/* Appends one encoded property to out. */
void smq_block_put(const struct smq_property *property, struct bytes *out);

/* Parses the next property and advances rest. The slices in *ret are borrowed from rest. Returns
 * false at the end of the block or if the property is corrupt. */
bool smq_block_next(struct slice *rest, struct smq_property *ret);

#endif
