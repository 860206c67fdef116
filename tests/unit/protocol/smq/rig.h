/* A fixture with one connection to the SMQ handler, without a socket. The test acts as
 * the core.
 *
 * The access key "id1" has the secret "secret1" and all permissions. The key "reader"
 * may inspect all queues and consume from mine*. Its secret is "other", and its
 * previous secret "secret2" is valid for one more second. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SMQ_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_SMQ_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/protocol/smq/suites.h"

/* The fixture's initial wall-clock time. */
#define RIG_DATE "Thu, 17 Dec 2026 12:25:43 GMT"
#define RIG_MS   1797510343000

struct rig {
    struct http_context context;
    struct http_conn *conn;
    struct http_io io;
    struct bytes out;
    struct mail_list to_core;
    struct access_keys *keys;
    /* The access key id and secret with which rig_request() signs. Initially those of
     * "id1". */
    const char *key;
    const char *secret;
    /* Set this if the test injects allocation failures. The fixture then does not
     * check that each request survives encoding and decoding, because that check
     * allocates. */
    bool injects_failures;
};

/* Opens the connection and creates the access keys. */
void rig_init(struct rig *r);

/* Closes the connection and frees the fixture. */
void rig_fini(struct rig *r);

/* Sends a raw request without signing it. */
void rig_send(struct rig *r, const char *request);

/* Signs and sends a request, and returns the resulting API request, or NULL if the
 * handler responded directly. first is the method and target. Each additional header in
 * headers ends with CRLF. */
struct api_request *
rig_request(struct rig *r, const char *first, const char *headers, const char *body);

/* Removes and returns the pending API request, or NULL if there is none. */
struct api_request *rig_pop_request(struct rig *r);

/* Passes the core's reply to the handler and takes ownership of the request. */
void rig_reply(struct rig *r, struct api_request *api_request);

/* Returns the status of the latest response. */
unsigned rig_status(struct rig *r);

/* Returns the body of the latest response without the XML declaration and namespace. */
const char *rig_body(struct rig *r);

/* Returns the latest response, starting with its header. */
const char *rig_header(struct rig *r);

/* Sends a request that must fail and returns its error as "STATUS Code". */
const char *rig_error(struct rig *r, const char *first, const char *headers, const char *body);

/* Returns a one-line description of an API request. */
const char *rig_describe(const struct api_request *api_request);

#endif
