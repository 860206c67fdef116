/* Signs and sends the HTTP requests of the SQS client. Each request has a connection of its own, so
 * that a line can have several in progress. */
#ifndef HF_TESTS_MODEL_AWS_H
#define HF_TESTS_MODEL_AWS_H

#include "tests/model/clients/connection.h"

#define AWS_REGION  "us-east-1"
#define AWS_ACCOUNT "000000000000"

/* A zeroed struct is ready for a request, and so is one whose connection is closed. */
struct aws_call {
    struct connection connection;
    unsigned status;                           /* The HTTP status, or 0 without a reply. */
    struct bytes reply;                        /* The body, followed by a NUL. */
    void (*replied_cb)(struct aws_call *call); /* May be NULL. */
};

/* Loads the algorithms for signatures and for the WebSocket handshake. */
void aws_init(void);

/* Opens the call's connection and sends a request that is signed with the access key. The body is
 * JSON for the SQS action, or an SNS form if action is NULL. */
void aws_send(struct aws_call *call, const char *key, const char *action, struct slice body);

/* Works like aws_send() for an SMQ request that has the method GET. */
void smq_send(struct aws_call *call, const char *key, const char *path);

#endif
