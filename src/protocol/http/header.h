/* Parses the header section of an HTTP request strictly (RFC 9112).
 *
 * Bare LFs, folded lines, whitespace before a colon, NULs and other control characters
 * are rejected, because a proxy in front of the server might interpret such input
 * differently. */
#ifndef HF_PROTOCOL_HTTP_HEADER_H
#define HF_PROTOCOL_HTTP_HEADER_H

#include "base/bytes.h"

/* Returns true if c may occur in a token (RFC 9110 section 5.6.2). */
bool header_is_token_char(uint8_t c);
/* Returns true if word equals lower_case, ignoring the case of ASCII letters in
 * word. */
bool header_token_equal(struct slice word, const char *lower_case);
/* Returns s without leading and trailing spaces and tabs. */
struct slice header_trim(struct slice s);
/* Consumes the next line and returns it without its CR LF. text must end with CR LF,
 * and header_is_invalid() must be false for it. */
struct slice header_next_line(struct slice *text);
/* Splits a "Name: value" line and trims the value. Returns false if the line is
 * malformed. */
bool header_split_line(struct slice line, struct slice *ret_name, struct slice *ret_value);
/* Returns true if the comma-separated list contains word in any case. word must be in
 * lower case. */
bool header_list_has(struct slice list, const char *word);
/* Extracts the name from a Host value of the form name[:port] or [IPv6][:port]. An IPv6
 * address includes its brackets. Returns false if the value is malformed. */
bool header_split_host(struct slice value, struct slice *ret_name);
/* Returns true if data cannot be the beginning of an HTTP header section. A valid
 * section starts with a method and a space, contains no NUL, and has an LF only after a
 * CR. */
bool header_is_invalid(struct slice data);
/* Works like header_is_invalid() if the first valid_bytes of data have passed that check. */
bool header_is_invalid_after(struct slice data, size_t valid_bytes);

#endif
