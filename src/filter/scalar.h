/* Parses and compares the numbers, IP addresses and texts in filters and messages. It
 * is private to src/filter. Each function takes time proportional to its input. */
#ifndef HF_FILTER_SCALAR_H
#define HF_FILTER_SCALAR_H

#include "base/bytes.h"

/* The maximum size of an IP address as text. */
#define SCALAR_ADDRESS_TEXT_BYTES 45

/* An IP address in network byte order. */
struct scalar_address {
    uint8_t size; /* 4 for IPv4, 16 for IPv6, or 0 if the text was not an address. */
    uint8_t bytes[16];
};

/* Parses a decimal number with an optional sign, fraction and exponent. Returns false
 * if text is not such a number.
 *
 * Digits after the fifth decimal place are dropped, as in SNS. All notations of a
 * number give the same result. Integers are exact up to 2^53, and a magnitude above
 * 1e30 is reduced to 1e30. */
bool scalar_parse_number(struct slice text, double *ret_number) MUST_USE;
/* Parses a number like scalar_parse_number(), but to the nearest double. Also returns false
 * if text has more than 127 bytes. */
bool scalar_parse_double(struct slice text, double *ret_number) MUST_USE;
/* Parses an IPv4 or IPv6 address. Returns an address of size 0 if text is invalid. */
struct scalar_address scalar_parse_address(struct slice text);
/* Returns true if two UTF-8 texts differ only in the case of ASCII, Latin-1, Latin
 * Extended-A, basic Greek or basic Cyrillic letters. */
bool scalar_equal_any_case(struct slice a, struct slice b);

#endif
