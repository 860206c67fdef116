/* Remote: the commands of holdfastctl for those who are not on a node. A request is the
 * command line as a JSON object,
 *
 *   {"cmd":"subscription set","name":"cms","kinds":"a,b","settings":{"lease-secs":90}}
 *
 * and runs as the same struct command, with a caller. Over wss only commands that ask for their
 * caller's rights (COMMAND_BY_PERMISSION) can be reached. Core thread only. */
#ifndef HF_ADMIN_JSON_REQUEST_H
#define HF_ADMIN_JSON_REQUEST_H

#include "admin/socket.h"

/* Makes the words of a new command out of a request, which is UTF-8. False: the command
 * has failed and is gone. */
bool json_request_read(struct command *command, struct slice request) MUST_USE;
/* The same for the admin port, which has every command: name is what "cmd" would be. */
bool json_request_read_fields(struct command *command,
                              const char *name,
                              struct slice fields) MUST_USE;
/* Of a command that is done: 0, or its failure. FAILURE_UNKNOWN: it may have happened. */
unsigned json_request_code(const struct command *command);

typedef void json_request_send_cb(struct node *n, struct rpc_msg *rpc);

/* Takes a parcel that leaves the broker, if it is an administrator's command that is still
 * to be run. send_cb takes what its client gets, at once or later. */
bool json_request_take(struct node *n,
                       struct rpc_msg *rpc,
                       json_request_send_cb *send_cb) MUST_USE;

#endif
