/* Identifies and escapes the characters with which a client's text could control a terminal
 * or disguise the text around it. Any thread may call these functions. */
#ifndef HF_BASE_PRINTABLE_H
#define HF_BASE_PRINTABLE_H

#include "base/bytes.h"

/* Stores the size in bytes of the first character of `text`, which must not be empty, and
 * returns true if that character is safe to display.
 *
 * The unsafe characters are the C0 and C1 controls, DEL, the line and paragraph separators, and
 * the controls for bidirectional text. A byte that does not start valid UTF-8 is unsafe and has
 * the size 1. */
bool printable_next(struct slice text, size_t *ret_size_bytes);

/* Appends `text` to out, and replaces each unsafe character with \uXXXX and each invalid byte
 * with \xXX. Line ends and tabs are kept. If `text` is JSON, the result is JSON with the same
 * meaning. */
void printable_put(struct bytes *out, struct slice text);

/* Works like printable_put(), but also escapes line ends and tabs. Use it for a client's text
 * within a line, so that the client cannot add lines of its own. */
void printable_put_inline(struct bytes *out, struct slice text);

#endif
