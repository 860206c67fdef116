/* Builds the canonical request of AWS Signature Version 4, except for its last line,
 * which is the hash of the body. */
#ifndef HF_PROTOCOL_SQS_CANONICAL_H
#define HF_PROTOCOL_SQS_CANONICAL_H

#include "protocol/http/exchange.h"
#include "protocol/sqs/fault.h"

/* The query parameter that holds the signature. It is excluded from the signed text. */
#define CANONICAL_SIGNATURE "X-Amz-Signature"
/* The maximum number of query parameters in a signed request. The query is part of the
 * HTTP header section, which is at most 8 KiB. */
#define CANONICAL_ITEMS     512

/* Appends the canonical request to out. signed_headers is the client's list, such as
 * "host;x-amz-date". Returns FAULT_SIGNATURE if a listed header is missing, if host or
 * a present x-amz-target is not listed, or if the query has too many parameters. */
struct sqs_error
canonical_put(const struct http_request *r, struct slice signed_headers, struct bytes *out);

#endif
