/* Declares the private types and functions of the SNS API. All functions run on a network
 * thread. */
#ifndef HF_PROTOCOL_SNS_INTERNAL_H
#define HF_PROTOCOL_SNS_INTERNAL_H

#include "protocol/sns/params.h"
#include "protocol/sqs/output.h"
#include "protocol/sqs/signature.h"

#define SNS_NAMESPACE "http://sns.amazonaws.com/doc/2010-03-31/"
#define STS_NAMESPACE "https://sts.amazonaws.com/doc/2011-06-15/"

/* Expands to the two arguments that "%.*s" needs to print a text from a request. A long
 * text is shortened, so that an error message stays small. */
#define QUOTED(text)                                                                   \
    sns_quoted_size(text), (text).size == 0 ? "" : (const char *)(text).data

enum sns_fault {
    SNS_INVALID_ACTION,
    SNS_UNSUPPORTED,
    SNS_MALFORMED,
    SNS_UNAVAILABLE,
    SNS_FAULT_COUNT
};

struct sns_thread_context {
    struct hasher hasher;
    struct signature_checker signatures;
    struct params params;
};

/* The state of an exchange while its request is parsed or its response is written. */
struct sns_exchange {
    struct http_exchange *x;
    struct sns_thread_context *thread_context;
    const char *xmlns; /* The XML namespace of the response. */
    struct sqs_output out;
    /* The remaining fields are set only while the request is parsed. */
    const struct params *params;
    struct signer signer;
};

/* --- response.c --- */

/* Returns the number of bytes of `text` that an error message shows. */
int sns_quoted_size(struct slice text);

/* Replaces the response with an error. Always returns false, so that a function which
 * validates parameters can return the result. */
bool sns_fail(struct sns_exchange *e, enum sns_fault fault, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Replaces the response with an error of signature_check(). */
void sns_fail_signature(struct sns_exchange *e, struct sqs_error error);

/* Writes the error for a request to an AWS service that Holdfast does not implement. The
 * error is JSON or XML, depending on the request. */
void sns_fail_service(struct sns_exchange *e, struct slice service);

/* Begins a successful response. has_result is true if the action's response has a
 * ...Result element. */
void sns_begin_response(struct sns_exchange *e, const char *action, bool has_result);

/* Ends the response that sns_begin_response() has begun with the same arguments. */
void sns_end_response(struct sns_exchange *e, const char *action, bool has_result);

#endif
