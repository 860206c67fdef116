/* A fixture with one HTTP server connection and a fake HTTP handler, without a
 * socket. */
#ifndef HF_TESTS_UNIT_PROTOCOL_HTTP_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_HTTP_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/protocol/http/suites.h"

struct rig {
    struct http_context context;
    struct http_conn *conn;
    struct http_io io;
    struct bytes input; /* Input that the connection has not consumed. */
    struct bytes out;
    struct mail_list to_core;
};

/* The fake HTTP handler. A path that starts with /call creates an API request, and the
 * response contains the request body and the core's code. The handler does not accept
 * paths that start with /none. Any other request gets the immediate response "METHOD
 * target body". An error response has the body "no STATUS". With /call/change and
 * /call/subscribe, the body goes into the API request instead of the response. */
extern const struct http_handler rig_handler;

/* Opens the connection. */
void rig_init(struct rig *r);

/* Closes the connection and asserts that no request memory remains accounted. */
void rig_fini(struct rig *r);

/* Passes bytes from the client to the connection. */
void rig_send(struct rig *r, struct slice data);

/* Passes a string from the client to the connection. */
void rig_send_text(struct rig *r, const char *text);

/* Returns the output since the previous call without its Date headers, as text that is
 * valid until the next call. */
const char *rig_written(struct rig *r);

/* Removes and returns the next API request to the core, or NULL if there is none. */
struct api_request *rig_pop_request(struct rig *r);

/* Replies to an API request with this code and takes ownership of the request. */
void rig_reply(struct rig *r, struct api_request *api_request, uint16_t code);

/* Advances the simulated clock by ms and runs the connection's tick. */
void rig_wait(struct rig *r, uint64_t ms);

#endif
