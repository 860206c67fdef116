/* Routes admin commands to the node that must run them, and tracks pending commands. A
 * command may wait for a batch to commit, for the leader's reply, or for a leadership
 * change to finish. Each command gets a reply by its deadline. The dispatcher belongs
 * to struct control (socket.h). Core thread only. */
#ifndef HF_ADMIN_DISPATCH_H
#define HF_ADMIN_DISPATCH_H

#include "admin/socket.h"
#include "admin/upload.h"

struct dispatcher {
    struct node *node;
    /* Commands that cannot start until a leadership change ends. */
    struct list deferred;
    struct list over_budget; /* Commands that wait for the work budget, in order of arrival. */
    struct list waiting;     /* Commands that wait for a batch or a broker reply. */
    struct list scanning;    /* Commands whose scan must be repeated. */
    struct list forwarded;   /* Commands that another node is running. */
    uint64_t next_id;
    struct uploads uploads;
};

/* Initializes a dispatcher with no pending commands. */
void dispatcher_init(struct dispatcher *e, struct node *n);
/* Runs the command locally or forwards it to the leader, according to its routing.
 * Takes ownership of the command. */
void dispatcher_run(struct dispatcher *e, struct command *command);
/* Parses a {"argv":[...]} line into the command and calls dispatcher_run(). Fails the
 * command if the line is malformed. */
void dispatcher_begin(struct dispatcher *e, struct command *command, struct slice line);
/* Handles a forwarded command or its reply from a peer. Returns ST_INVALID if the frame
 * is malformed. */
enum status
dispatcher_frame(struct dispatcher *e, uint64_t peer, uint8_t kind, struct slice body) MUST_USE;
/* Completes the command that is waiting for this broker reply, if there is one. Does
 * not take ownership of r. */
void dispatcher_handle_reply(struct dispatcher *e, const struct request *r);
/* Works like dispatcher_handle_reply() for the reply to command_call_broker(). */
void dispatcher_handle_api_reply(struct dispatcher *e, const struct api_request *r);

/* Advances pending commands and fails those that are past their deadline. Call it once
 * per event loop iteration. Returns true if the next iteration must not block, because commands are
 * waiting for the work budget, or have waited and now have records or replies to send. */
bool dispatcher_tick(struct dispatcher *e, uint64_t now_ms);
/* Fails all pending commands because the node is stopping. */
void dispatcher_end(struct dispatcher *e);

/* Returns the dispatcher of c. Defined in socket.c. */
struct dispatcher *control_dispatcher(struct control *c);

#endif
