/* Notation: AMQP values as text, so that a test reads like a trace.
 *
 *   _ yes no 12     null, booleans, an unsigned number
 *   'a' #a# <a>     a string, a symbol, a binary
 *   *1000*          a binary of so many bytes
 *   [54ff]          bytes as they are, in hex: one value
 *   (a b) {k v}     a list, a map
 *   FLOW(..)        described, by a name of AMQP_DESCRIPTORS: DATA<a> too */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_NOTATION_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_NOTATION_H

#include "base/bytes.h"

/* Appends the values up to a semicolon or the end; gives what follows that. */
const char *notation_encode(const char *text, struct bytes *out);
/* Appends the text of the values, with an error as its condition alone. */
void notation_print(struct slice values, struct bytes *out);

#endif
