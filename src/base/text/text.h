/* Validates and converts ASCII, decimal numbers, UTF-8, base64 and JSON strings.
 *
 * yajl accepts overlong forms and surrogates and truncates at NUL, so client input is
 * validated here first. All functions are deterministic and thread-safe. */
#ifndef HF_BASE_TEXT_H
#define HF_BASE_TEXT_H

#include "base/bytes.h"

/* Returns true if c is a decimal digit. Unlike <ctype.h>, these functions ignore the locale. */
static inline bool
ascii_is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

/* Converts A to Z to lower case, and returns any other byte unchanged. */
static inline uint8_t
ascii_to_lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* Returns true if c is an ASCII letter or a decimal digit. */
static inline bool
ascii_is_alnum(uint8_t c)
{
    return ascii_is_digit(c) || (ascii_to_lower(c) >= 'a' && ascii_to_lower(c) <= 'z');
}

/* Returns the value of a hexadecimal digit in either case, or -1 for any other byte. */
static inline int
ascii_hex_value(uint8_t c)
{
    if (ascii_is_digit(c))
        return c - '0';
    c = ascii_to_lower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Parses s as a decimal number from 0 to max. Leading zeros are accepted. Returns false, and leaves
 * ret_number unchanged, if s is empty, has any byte that is not a digit, or exceeds max. */
bool decimal_parse(struct slice s, uint64_t max, uint64_t *ret_number) MUST_USE;

/* Returns true if s is strict UTF-8 (RFC 3629), without overlong forms, surrogates or
 * code points above U+10FFFF. */
bool utf8_is_valid(struct slice s);
/* Validates UTF-8 incrementally, for a message in several frames. Start with *state =
 * 0. Returns false as soon as the input cannot become valid. The complete input is
 * valid if *state is 0 at the end. */
bool utf8_check(uint32_t *state, struct slice s);
/* Returns the longest prefix of s that is valid UTF-8 and has at most max_bytes. */
struct slice utf8_prefix(struct slice s, size_t max_bytes);

/* Returns true if s is padded base64 (RFC 4648 section 4) without white space.
 * Non-canonical trailing bits and the empty text are accepted. */
bool base64_is_valid(struct slice s);

/* Returns the size of the padded base64 encoding of size_bytes bytes. */
size_t base64_encoded_size(size_t size_bytes);
/* Encodes s into out, which must have space for base64_encoded_size(s.size) bytes. */
void base64_encode(struct slice s, uint8_t *out);
/* Appends the encoding of s, which must not point into out. */
void base64_put(struct bytes *out, struct slice s);
/* Returns the number of bytes that s encodes. The result is approximate if s is not base64. */
size_t base64_decoded_size(struct slice s);

/* Decodes s and appends the result to out. Returns ST_INVALID if s is not base64. */
enum status base64_decode(struct slice s, struct bytes *out) MUST_USE;

/* Appends s as the content of a JSON string, without the quotes. s must be valid UTF-8.
 * Only quotes, backslashes and control characters are escaped. */
void json_escape(struct bytes *out, struct slice s);
/* Returns the length of the longest prefix of s that needs no JSON escaping. */
size_t json_plain_size(struct slice s);
/* Returns the size of the JSON number at the start of s, or 0 if there is none. */
size_t json_number_size(struct slice s);

/* Returns the number of bytes that json_escape() would append. */
size_t json_escaped_size(struct slice s);
/* Unescapes s and appends the result to out. s must be the content of a well-formed
 * JSON string. Returns ST_INVALID for a lone surrogate escape, such as an unpaired
 * \ud800. */
enum status json_unescape(struct slice s, struct bytes *out) MUST_USE;
/* Unescapes like json_unescape(), but converts a lone surrogate to three bytes that are
 * not valid UTF-8. The result is suitable for comparing keys but not for display. Returns the
 * appended bytes, which are valid until out grows. */
struct slice json_unescape_loosely(struct slice s, struct bytes *out);
/* Computes the size that json_unescape() would append. Returns ST_INVALID for a lone
 * surrogate escape. */
enum status json_unescaped_size(struct slice s, size_t *ret_size_bytes) MUST_USE;

#endif
