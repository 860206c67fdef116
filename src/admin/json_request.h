/* Converts JSON requests from remote clients into admin commands. A request is a
 * holdfastctl command line in the form of a JSON object:
 *
 *   {"cmd":"subscription set","name":"cms","kinds":"a,b","settings":{"lease-secs":90}}
 *
 * It runs as an ordinary struct command with a caller. WebSocket clients can run only
 * the commands whose definition has allows_websocket, or allows_control on a control
 * connection. Core thread only. */
#ifndef HF_ADMIN_JSON_REQUEST_H
#define HF_ADMIN_JSON_REQUEST_H

#include "admin/socket.h"

/* Fills in the arguments of a new command from a WebSocket request, which must be valid
 * UTF-8. On failure, sends an error reply, frees the command and returns false. */
bool json_request_read(struct command *command, struct slice request) MUST_USE;
/* Fills in the arguments of a new command from the body of an admin port request. name
 * is "NOUN VERB", and may be any command except a backup. On failure, sends an error
 * reply, frees the command and returns false. */
bool
json_request_read_fields(struct command *command, const char *name, struct slice fields) MUST_USE;
/* Returns the error code of a completed command, or 0 on success. FAILURE_UNKNOWN means
 * that the command may or may not have taken effect. */
unsigned json_request_code(const struct command *command);

typedef void json_request_send_cb(struct node *n, struct rpc_msg *rpc);

/* Intercepts an RPC message from the broker if it contains an admin command that has
 * not run yet. In that case, takes ownership of it, runs the command and returns true.
 * send_cb receives ownership of the message for the client, either immediately or
 * later. */
bool
json_request_intercept(struct node *n, struct rpc_msg *rpc, json_request_send_cb *send_cb) MUST_USE;

#endif
