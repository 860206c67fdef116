/* A fixture that connects one HTTP connection to the SQS handler and the fake core,
 * without a socket. A returned string is valid until the next call. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SQS_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_SQS_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/helpers.h"
#include "tests/unit/protocol/sqs/core.h"

#define RIG_TIMESTAMP "20261217T122500Z" /* The initial wall-clock time. */

struct rig {
    struct http_context context;
    struct http_conn *conn;
    struct http_io io;
    struct bytes out;
    struct mail_list to_core;
    struct core core;
    struct access_keys *keys;
    /* The credentials and region with which requests are signed. */
    const char *id;
    const char *secret;
    const char *region;
    struct api_request *waiting; /* A long poll that is waiting for messages. */
    struct bytes text;           /* The buffer for returned strings. */
    /* Set this if the test injects allocation failures. The fixture then does not
     * check that each request survives encoding and decoding, because that check
     * allocates. */
    bool injects_failures;
};

/* Initializes the fixture with two access keys. "id1" (secret1) has all permissions.
 * "few" (secret2) may publish to jobs and inspect j*. */
void rig_init(struct rig *r);

/* Closes the connection and frees the fixture. */
void rig_fini(struct rig *r);

/* Advances the simulated clocks by ms. */
void rig_wait(struct rig *r, uint64_t ms);

/* Sends a complete raw request and returns the response without its Date header, or ""
 * if the request is waiting. */
const char *rig_send(struct rig *r, struct slice request);

/* Signs and sends a JSON request, and returns the status, a space and the body without
 * its request id. */
const char *rig_json(struct rig *r, const char *action, const char *body);

/* Signs and sends a form-encoded request, and returns the same format as rig_json(). */
const char *rig_form(struct rig *r, const char *form);

/* Returns a signed POST request, which the caller frees. headers contains "name:
 * value\r\n" lines in canonical order, and all are signed. The function adds Host and
 * X-Amz-Date. */
struct bytes
rig_sign(const struct rig *r, const char *path, const char *headers, struct slice body);

/* Returns the part of text between from and to, and fails the test if either is
 * missing. */
const char *rig_between(struct rig *r, const char *text, const char *from, const char *to);

extern const char recorded_sdk_js_send[];
extern const char recorded_sdk_js_receive[];
extern const char recorded_boto_json_send[];
extern const char recorded_boto_form_batch[];
extern const char recorded_aws_get_url[];
extern const char recorded_celery_receive[];
extern const char recorded_celery_delete[];
extern const char recorded_signed_url[];

Suite *suite_messages(void);
Suite *suite_other_protocols(void);
Suite *suite_queues(void);
Suite *suite_requests(void);
Suite *suite_signature(void);

#endif
