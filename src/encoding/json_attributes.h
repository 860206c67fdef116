/* Validates attributes of the kind ATTRIBUTES_JSON. Any thread. */
#ifndef HF_ENCODING_JSON_ATTRIBUTES_H
#define HF_ENCODING_JSON_ATTRIBUTES_H

#include "base/bytes.h"

/* Returns true if the text, which must be UTF-8, is a JSON object of strings with non-empty names.
 * Stores the size that counts towards max-message-bytes, which is 0 for an empty object. */
bool json_attributes_measure(struct slice text, size_t *ret_bytes);

#endif
