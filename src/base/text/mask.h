/* Masks the ids and numbers in a failure reason, so that failures with the same cause have
 * the same text. For example, "order 4711 not found" becomes "order # not found".
 *
 * These parts of a text become one "#":
 *
 * - A UUID or an email address.
 * - A word that contains a digit, unless it ends in "Error" or "Exception". A word consists
 *   of ASCII letters, digits and underscores.
 * - A word of at least eight hexadecimal digits.
 * - Several such parts with one punctuation mark between them, as in an IP address or a date.
 *
 * A leading status such as "HTTP 500" is kept if a colon or nothing follows, because it names the cause.
 *
 * A masked text is never longer than the original, and masking it again changes nothing. */
#ifndef HF_BASE_MASK_H
#define HF_BASE_MASK_H

#include "base/bytes.h"
#include "base/limits.h"

/* Writes the masked form of text to buffer and returns it. text must have at most
 * LIMIT_REASON_BYTES. Any thread. */
struct slice mask_text(struct slice text, uint8_t buffer[LIMIT_REASON_BYTES]);

/* Returns true if `pattern` equals text or its masked form. Any thread. */
bool mask_matches(struct slice pattern, struct slice text);

#endif
