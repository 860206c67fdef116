/* Held: the messages of one consumer, from their arrival until the queue has confirmed
 * the verdict on them. It tells a message that is sent again after a resume from a new
 * delivery of it. Pure: no clock, lock or socket.
 *
 *     WAITING ──► HANDLING ──► JUDGED ──sent──► SENT ──answered──► forgotten
 *                    │           ▲                │
 *                   KEPT         └─── connection lost */
#ifndef HF_CLIENT_UNACKED_H
#define HF_CLIENT_UNACKED_H

#include "base/limits.h"
#include "base/list.h"
#include "base/tree.h"
#include "client/fields.h"
#include "client/holdfast.h"

enum unacked_state {
    UNACKED_WAITING,
    UNACKED_HANDLING,
    UNACKED_KEPT,
    UNACKED_SETTLED,
    UNACKED_SENT,
    UNACKED_STATES
};

struct unacked {
    struct list_node in_state;
    struct tree_node by_id; /* not linked if there is no id, as in a copy queue */
    enum unacked_state state;
    char id[HOLDFAST_ID_SIZE];
    char *json; /* the frame */
    uint64_t deliveries;
    enum holdfast_verdict verdict;
    char reason[LIMIT_REASON_BYTES + 1];
    struct unacked *again; /* it came once more while SENT; or NULL */
};

struct unacked_set {
    struct list in[UNACKED_STATES]; /* each in the order of getting there */
    size_t count[UNACKED_STATES];
    struct tree by_id;
};

void unacked_set_init(struct unacked_set *h);
void unacked_set_fini(struct unacked_set *h);
/* A message has come. It is WAITING afterwards, unless it is known already. */
void unacked_set_add(struct unacked_set *h, const struct fields *frame);
/* The oldest in that state, or NULL. */
struct unacked *unacked_set_first(const struct unacked_set *h,
                                  enum unacked_state state);
void
unacked_set_move(struct unacked_set *h, struct unacked *x, enum unacked_state state);
void unacked_set_forget(struct unacked_set *h, struct unacked *x);
void unacked_set_forget_all(struct unacked_set *h, enum unacked_state state);
/* An administrator has taken it away: no handler is to begin with it. */
void unacked_set_withdraw(struct unacked_set *h, const char *id);
/* The answer about the oldest that is SENT has come. */
void unacked_set_take_reply(struct unacked_set *h, int code);
/* The connection is lost: all that is SENT is JUDGED again, ahead of the others. */
void unacked_set_requeue_sent(struct unacked_set *h);

#endif
