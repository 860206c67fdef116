/* Inquiry: a command that came to the admin port, on its way to the core of the same node
 * and back with the answer. The broker never sees one. */
#ifndef HF_RPC_ADMIN_REQUEST_H
#define HF_RPC_ADMIN_REQUEST_H

#include "rpc/rpc.h"

#define ADMIN_REQUEST_NAME_BYTES 48

enum admin_request_form {
    ADMIN_REQUEST_FIELDS, /* name, and text as in admin/json_request.h; the answer is JSON */
    ADMIN_REQUEST_WATCH, /* the same, again and again until the connection ends */
    /* text is a line of the control socket, and the answer what that would send: in
     * pieces, for each of which the inquiry comes to the core again. */
    ADMIN_REQUEST_LINE,
};

struct admin_request {
    struct rpc_msg rpc;
    enum admin_request_form form;
    struct access_login login;
    char name[ADMIN_REQUEST_NAME_BYTES]; /* "queue list" */
    struct bytes text;
    /* The core fills in: */
    unsigned status; /* of HTTP; 0: not answered */
    bool has_more;
    struct bytes reply;
    /* The door's own: */
    unsigned login_tries;
    bool has_begun;     /* the head of the response is out */
    const char *stream; /* which one is watched; static */
};

#endif
