/* Defines the RPC message for a command that arrives on the admin port or on a WebSocket
 * control connection. The message goes to the core thread of the same node and returns
 * with the reply. It never reaches the broker. */
#ifndef HF_RPC_ADMIN_REQUEST_H
#define HF_RPC_ADMIN_REQUEST_H

#include "rpc/rpc.h"

#define ADMIN_REQUEST_NAME_BYTES 48

enum admin_request_form {
    /* `name` is the command, and `text` has its fields as in admin/json_request.h. The
     * reply is JSON. */
    ADMIN_REQUEST_FIELDS,
    /* Like ADMIN_REQUEST_FIELDS, but repeated until the connection ends. */
    ADMIN_REQUEST_WATCH,
    /* `text` is a command line of the control socket, and the reply has that socket's
     * format. The request returns to the core thread for each chunk of the reply. */
    ADMIN_REQUEST_LINE,
    /* `text` is a request of a control connection, which names the command in its field
     * "cmd". The reply is JSON if `code` is 0, and an error text otherwise. */
    ADMIN_REQUEST_CONTROL,
    /* `text` is a command line of the control socket that writes a part of a response of RabbitMQ's
     * management API. The reply is JSON. */
    ADMIN_REQUEST_MANAGEMENT,
};

/* The identity of a person behind an authenticating proxy (admin/sign_in.h). */
struct sign_in {
    bool is_used; /* If false, the request is not from the proxy and all fields are zero. */
    struct access_login proxy;
    char person[LIMIT_USERNAME_BYTES + 1];
    /* Bit i of these masks stands for entry i of sign-in-groups. */
    uint64_t groups; /* The entries that apply to the person. */
    uint64_t wanted; /* The entries with the key that the request selects. */
    uint64_t began_ms;
    const char *error; /* A static text if the headers are unacceptable, otherwise NULL. */
};

struct admin_request {
    struct rpc_msg rpc;
    enum admin_request_form form;
    struct access_login login;
    char name[ADMIN_REQUEST_NAME_BYTES]; /* The command, such as "queue list". */
    struct bytes text;
    struct actor_address address; /* For the audit log. */
    struct sign_in sign_in;
    /* Set by the core thread: */
    unsigned status; /* The HTTP status, or 0 if there is no reply yet. */
    uint16_t code;   /* For ADMIN_REQUEST_CONTROL, an error from rpc/error.h or 0. */
    bool has_more;
    struct bytes reply;
    /* Private to the HTTP handler: */
    unsigned login_tries;
    bool has_begun;     /* True once the HTTP response header has been sent. */
    bool offers_basic;  /* True if status 401 may ask the client for Basic authentication. */
    const char *stream; /* The static name of the watched stream. */
};

#endif
