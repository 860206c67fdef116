/* The holdfastctl commands that are built on the admin requests of the base protocol.
 * They run over a WebSocket admin login or through a node's control socket, and get the
 * same replies either way. */
#ifndef HF_CTL_COMMANDS_ADMIN_H
#define HF_CTL_COMMANDS_ADMIN_H

#include "base/json/json.h"
#include "base/limits.h"
#include "client/wsclient.h"
#include "ctl/cli/handlers.h"
#include "ctl/transport/socket.h"

/* A connection for admin requests, with its latest reply. */
struct admin {
    const struct options *options;
    /* The WebSocket connection, or NULL if each request uses a new control
     * connection. */
    struct wsclient *client;
    /* The members of the next request other than "cmd". Each one begins with a comma. */
    struct bytes members;
    struct json_writer w;        /* Appends to `members`. */
    struct control_reply answer; /* The latest reply from the control socket. */
    struct slice reply;          /* The raw reply, valid until the next request. */
    struct json_object fields;
    bool is_for_events; /* True to request the events of all queues from a node. */
};

/* Initializes a without a connection. Call admin_end() afterwards. */
void admin_init(struct admin *a, const struct options *o);
/* Initializes a, and logs in as the administrator if the command uses WebSocket. On
 * failure, prints an error and returns the exit code. */
enum ctl_exit admin_begin(struct admin *a, const struct options *o) MUST_USE;

/* Closes the connection and frees the reply. Call it even if admin_begin() failed. */
void admin_end(struct admin *a);
/* Sends the request `cmd` with a->members, clears those, and stores the reply in `a`. Returns CTL_DONE if the
 * reply reports success. On failure, prints an error and returns the exit code, which
 * is CTL_NOT_FOUND if the requested message does not exist.
 *
 * If the reply is FAILURE_NEEDS_TASK, the operation must run as a background task. The
 * function then prints nothing, sets state->request_cb and returns CTL_REFUSED. That
 * makes run.c send the command again over WebSocket, in the form that the control
 * socket uses. */
enum ctl_exit admin_send_request(struct admin *a, const char *cmd) MUST_USE;
/* Sends a request like admin_send_request(), but returns CTL_DONE for an error reply
 * too. The caller must check the reply's code. */
enum ctl_exit admin_exchange(struct admin *a, const char *cmd) MUST_USE;
/* Implements control_request() over a new WebSocket connection, for a command with a
 * noun and a verb. */
enum ctl_exit admin_request_remote(const struct options *o,
                                   const char *const *argv,
                                   struct control_reply *ret_reply) MUST_USE;

/* Returns CTL_DONE if id is NULL or a valid message id. Otherwise prints an error and
 * returns CTL_USAGE. */
enum ctl_exit admin_check_id(const struct options *o, const char *id) MUST_USE;

/* Returns the static name of a body type, such as "text" for "1". Returns `number` itself if the
 * type is unknown. */
struct slice admin_type_name(struct slice number);

/* Sends a request about the message `id` with admin_exchange(). */
enum ctl_exit admin_exchange_about(struct admin *a, const char *cmd, const char *id) MUST_USE;

/* A reply's report of dead letters that the request could not reach. */
struct left_behind {
    char queue[LIMIT_QUEUE_NAME_BYTES + 1]; /* Empty if the report names no queue. */
    char note[1024];                        /* Empty if there is no report. */
};

/* Copies that report from the last reply. */
void admin_read_left(const struct admin *a, struct left_behind *ret_left);
/* Prints that report as a note and adds it to the open object of w, unless it is empty. */
void
admin_report_left(const struct options *o, const struct left_behind *left, struct json_writer *w);

#endif
