/* Sends requests to SQS and SNS, or to a server with the same API. libcurl signs them.
 *
 * The caller creates a call, adds its parameters and starts it. All started calls run concurrently, but
 * only inside aws_call_wait(). A call is repeated after throttling, an error of the server or a broken
 * connection. No error text contains the credentials. Only the given endpoint is used, whatever a queue URL names. */
#ifndef HF_CTL_TRANSPORT_AWS_H
#define HF_CTL_TRANSPORT_AWS_H

#include "base/json/json_tree.h"
#include "ctl/transport/foreign_broker.h"

#define AWS_ERROR_BYTES 768

enum aws_service { AWS_SQS, AWS_SNS };

struct aws;
struct aws_transfer;

struct aws_call {
    struct json_writer w; /* For SQS, writes the members of the request. */
    bool is_tried_once;   /* If it is set, the call is not repeated. */
    bool wants_text;      /* If it is set, a successful call has `text` instead of `result`. */

    bool is_done;
    enum ctl_exit exit;
    const struct json_node *result; /* After CTL_DONE, the response. For SNS, its ...Result. */
    struct slice text;              /* The response, which is valid UTF-8. */
    char code[64];                  /* The name of the server's error, or empty. */
    char error[AWS_ERROR_BYTES];    /* Names the action, the cause and the remedy. */

    struct aws_transfer *transfer; /* Private. */
};

/* Creates a client for a broker of the kind FOREIGN_SQS, which it copies. Opens no connection. */
struct aws *aws_new(const struct foreign_broker *broker) MUST_USE;

/* Frees a client whose calls have all ended. */
void aws_free(struct aws *aws);

/* Returns true if the endpoint is Amazon's. Any other one serves SQS and SNS at the same URL. */
bool aws_is_amazon(const struct aws *aws);

/* Returns a call that has not started. `action` is a static text. */
struct aws_call *aws_call_new(struct aws *aws, enum aws_service service, const char *action);

/* Frees a call that has not started or has ended. Accepts NULL. */
void aws_call_free(struct aws_call *call);

/* Adds a parameter with a text, for either service. */
void aws_call_put(struct aws_call *call, const char *name, const char *value);

/* Starts a call. */
void aws_call_start(struct aws_call *call);

/* Runs all calls until this one, which has started, has ended. Returns true if it has succeeded. */
bool aws_call_wait(struct aws_call *call);

/* Prints the error of a call that has failed, and returns its exit code. */
enum ctl_exit aws_call_fail(const struct options *o, const struct aws_call *call);

#endif
