/* Rig: a connection of the pull API with a made-up door behind it. */
#ifndef HF_TESTS_UNIT_PROTOCOL_HTTP_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_HTTP_RIG_H

#include "protocol/http/server.h"

#include "tests/unit/protocol/http/suites.h"

struct rig {
    struct http_context site;
    struct http_conn *conn;
    struct http_io io;
    struct bytes input; /* what the connection left */
    struct bytes out;
    struct mail_list to_core;
};

/* The door: /call... makes a call, and answers with the request's body and the call's
 * code; all else is answered at once with "METHOD target body". Its errors are
 * "no STATUS". /none... is nobody's. */
extern const struct http_handler rig_protocol;

void rig_init(struct rig *r);
void rig_fini(struct rig *r);
void rig_send(struct rig *r, struct slice data);
void rig_send_text(struct rig *r, const char *text);
/* What was written since the last time, without the Date headers. Good until the next
 * call. */
const char *rig_written(struct rig *r);
/* The next call that went to the core; NULL: none. */
struct api_request *rig_take_call(struct rig *r);
void rig_reply(struct rig *r, struct api_request *api_request, uint16_t code);
/* Time goes on. */
void rig_wait(struct rig *r, uint64_t ms);

#endif
