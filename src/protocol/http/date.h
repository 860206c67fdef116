/* Dates in requests and responses: RFC 9110 section 5.6.7, and the one of signatures.
 * Pure; all are UTC, in ms since 1970. */
#ifndef HF_PROTOCOL_HTTP_DATE_H
#define HF_PROTOCOL_HTTP_DATE_H

#include "base/bytes.h"

/* Appends "Sun, 06 Nov 1994 08:49:37 GMT". */
void http_date_format(uint64_t unix_ms, struct bytes *out);
/* That form alone; the day of the week is not compared. */
enum status http_date_parse(struct slice text, uint64_t *ret_unix_ms) MUST_USE;
/* "19941106T084937Z" */
enum status http_timestamp_parse(struct slice text, uint64_t *ret_unix_ms) MUST_USE;

#endif
