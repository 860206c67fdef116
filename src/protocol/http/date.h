/* Formats and parses HTTP dates (RFC 9110 section 5.6.7) and the timestamps of request
 * signatures. All times are UTC, in milliseconds since 1970. */
#ifndef HF_PROTOCOL_HTTP_DATE_H
#define HF_PROTOCOL_HTTP_DATE_H

#include "base/bytes.h"

/* Appends a date in the form "Sun, 06 Nov 1994 08:49:37 GMT". */
void http_date_format(uint64_t unix_ms, struct bytes *out);
/* Parses the form that http_date_format() writes. The day of the week is not verified.
 * Returns ST_INVALID for any other form, a nonexistent date or a year before 1970. */
enum status http_date_parse(struct slice text, uint64_t *ret_unix_ms) MUST_USE;
/* Appends a timestamp in the form "19941106T084937Z". */
void http_timestamp_format(uint64_t unix_ms, struct bytes *out);
/* Parses a timestamp in the form "19941106T084937Z". Returns ST_INVALID for any other
 * form, a nonexistent date or a year before 1970. */
enum status http_timestamp_parse(struct slice text, uint64_t *ret_unix_ms) MUST_USE;

#endif
