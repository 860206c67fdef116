/* Errands: commands that are not answered in the turn they come in: they wait for a
 * batch, for the node that leads, or until leadership was handed over. Each is answered
 * by its deadline. Part of control (socket.h). */
#ifndef HF_ADMIN_DISPATCH_H
#define HF_ADMIN_DISPATCH_H

#include "admin/socket.h"

struct errands {
    struct node *node;
    struct list held;      /* not yet begun: leadership begins, or is handed over */
    struct list waiting;   /* for a batch, or for the broker's reply */
    struct list forwarded; /* another node runs them */
    uint64_t next_id;
};

void errands_init(struct errands *e, struct node *n);
/* Runs it here or on the leader, wherever its table says. */
void errands_run(struct errands *e, struct command *command);
/* The same with the words of a line {"argv":[...]}. */
void errands_begin(struct errands *e, struct command *command, struct slice line);
/* See control_frame(). */
enum status errands_frame(struct errands *e,
                          uint64_t peer,
                          uint8_t kind,
                          struct slice body) MUST_USE;
/* See control_take_parcel(). */
void errands_take_reply(struct errands *e, const struct request *r);
void errands_turn(struct errands *e, uint64_t now_ms);
/* All of them fail: the node is stopping. */
void errands_end(struct errands *e);

struct errands *control_errands(struct control *c); /* socket.c */

#endif
