/* A text notation for AMQP values, which makes a test read like a protocol trace.
 *
 *   _ yes no 12     null, true, false, an unsigned integer
 *   'a' #a# <a>     a string, a symbol, a binary
 *   *1000*          a binary of 1000 bytes
 *   [54ff]          one encoded value as raw hexadecimal bytes
 *   (a b) {k v}     a list, a map
 *   FLOW(..)        a described value, named as in AMQP_DESCRIPTORS
 *   DATA<a>         a described value that is not a list
 *   VALUE DECLARE() a described value inside another one */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_NOTATION_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_NOTATION_H

#include "base/bytes.h"

/* Encodes the values up to the next semicolon or the end of text, appends them to out,
 * and returns the remaining text. */
const char *notation_encode(const char *text, struct bytes *out);

/* Appends the notation of the encoded values to out, showing only the condition of an
 * error. */
void notation_print(struct slice values, struct bytes *out);

#endif
