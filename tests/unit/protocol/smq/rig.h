/* Rig: a connection to the SMQ door, with the test in the core's place. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SMQ_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_SMQ_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/protocol/smq/suites.h"

/* The access key id1 with secret1 may do everything; reader may inspect all and consume
 * from mine*, with a second secret, secret2, for the next second. */
#define RIG_DATE "Thu, 17 Dec 2026 12:25:43 GMT"
#define RIG_MS   1797510343000

struct rig {
    struct http_context site;
    struct http_conn *conn;
    struct http_io io;
    struct bytes out;
    struct mail_list to_core;
    struct access_keys *keys;
    /* For what rig_ask() signs; they begin with those of id1. */
    const char *key;
    const char *secret;
    bool is_swept; /* allocations fail, and those of travels_up() must not count */
};

void rig_init(struct rig *r);
void rig_fini(struct rig *r);
/* Bytes as they are. */
void rig_send(struct rig *r, const char *request);
/* A signed request. headers: more of them, each with its CR LF. NULL: the door answered
 * by itself. */
struct api_request *
rig_ask(struct rig *r, const char *first, const char *headers, const char *body);
struct api_request *rig_take_call(struct rig *r);
/* The core's reply; takes the call. */
void rig_reply(struct rig *r, struct api_request *api_request);
/* The last response: its status, and its body without the first line and namespace. */
unsigned rig_status(struct rig *r);
const char *rig_body(struct rig *r);
const char *rig_header(struct rig *r);
/* "STATUS Code" of the error that a request is answered with at once. */
const char *
rig_error(struct rig *r, const char *first, const char *headers, const char *body);
/* What a call asks for, in one line. */
const char *rig_describe(const struct api_request *api_request);

#endif
