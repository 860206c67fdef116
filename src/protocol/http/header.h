/* Head: the grammar of an HTTP request's head, read strictly (RFC 9112). Pure.
 *
 * Bare LF, folded lines, blanks before a colon, NUL and other controls are refused,
 * because a proxy in front of us may read a loose text in another way than we do. */
#ifndef HF_PROTOCOL_HTTP_HEADER_H
#define HF_PROTOCOL_HTTP_HEADER_H

#include "base/bytes.h"

/* A token's characters (RFC 9110 section 5.6.2). */
bool header_is_token_char(uint8_t c);
/* ASCII letters of any case are the same. */
bool header_token_equal(struct slice word, const char *lower_case);
/* Without the blanks around it. */
struct slice header_trim(struct slice s);
/* Takes the next line, without its CR LF; text ends with one, and is not hopeless. */
struct slice header_next_line(struct slice *text);
/* "Name: value" of a line; false: it is none. */
bool
header_split_line(struct slice line, struct slice *ret_name, struct slice *ret_value);
/* Is word (in lower case) one of the items of a comma-separated list? */
bool header_list_has(struct slice list, const char *word);
/* Host's value = name [ ":" port ] or "[" IPv6 "]" [ ":" port ]; the name goes out. */
bool header_split_host(struct slice value, struct slice *ret_name);
/* Can data not be the begin of any HTTP request? A method, then a blank; no NUL, and LF
 * only after CR. */
bool header_is_invalid(struct slice data);

#endif
