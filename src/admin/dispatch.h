/* Errands: commands that are not answered in the turn they come in: they wait for a
 * batch, for the node that leads, or until leadership was handed over. Each is answered
 * by its deadline. Part of control (socket.h). */
#ifndef HF_ADMIN_DISPATCH_H
#define HF_ADMIN_DISPATCH_H

#include "admin/socket.h"

struct dispatcher {
    struct node *node;
    struct list deferred;  /* not yet begun: leadership begins, or is handed over */
    struct list waiting;   /* for a batch, or for the broker's reply */
    struct list forwarded; /* another node runs them */
    uint64_t next_id;
};

void dispatcher_init(struct dispatcher *e, struct node *n);
/* Runs it here or on the leader, wherever its table says. */
void dispatcher_run(struct dispatcher *e, struct command *command);
/* The same with the words of a line {"argv":[...]}. */
void dispatcher_begin(struct dispatcher *e, struct command *command, struct slice line);
/* See control_frame(). */
enum status dispatcher_frame(struct dispatcher *e,
                             uint64_t peer,
                             uint8_t kind,
                             struct slice body) MUST_USE;
/* See control_handle_rpc(). */
void dispatcher_handle_reply(struct dispatcher *e, const struct request *r);
void dispatcher_tick(struct dispatcher *e, uint64_t now_ms);
/* All of them fail: the node is stopping. */
void dispatcher_end(struct dispatcher *e);

struct dispatcher *control_dispatcher(struct control *c); /* socket.c */

#endif
