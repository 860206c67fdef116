/* Reads the parameters of a request in the AWS query protocol, which SQS, SNS and STS
 * use. Parameters have flat names such as "Tags.member.2.Key". Both the query string and
 * the body are read, because some clients send all parameters in the query string. */
#ifndef HF_PROTOCOL_SQS_FORM_H
#define HF_PROTOCOL_SQS_FORM_H

#include "protocol/http/exchange.h"

#define FORM_ITEMS 2048 /* The maximum number of parameters in a request. */

struct form {
    struct slice query; /* The unread part of the query string. */
    struct slice body;  /* The unread part of the body. */
    struct bytes *buffer;
    unsigned count;
    /* A static text for the client if form_next() has stopped at an error, or NULL. */
    const char *error;
};

/* Returns a reader for the request's parameters. Decoded texts are appended to `buffer`.
 * The caller must have reserved more space in it than the query string and the body
 * have together, so that earlier texts do not move. */
struct form form_of(const struct http_request *r, struct bytes *buffer);

/* Stores the next parameter's decoded name and value, which are valid UTF-8 and are
 * borrowed from the request or the buffer. Returns false at the end, or after setting
 * form->error. */
bool form_next(struct form *form, struct slice *ret_name, struct slice *ret_value);

/* Decodes *text, and appends the result to `buffer` only if the text contains an escape.
 * Returns false if the text is malformed or is not UTF-8. */
bool form_decode(struct bytes *buffer, struct slice *text);

#endif
