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

enum held_state {
    HELD_WAITING,
    HELD_HANDLING,
    HELD_KEPT,
    HELD_JUDGED,
    HELD_SENT,
    HELD_STATES
};

struct held {
    struct list_node in_state;
    struct tree_node by_id; /* not linked if there is no id, as in a copy queue */
    enum held_state state;
    char id[HOLDFAST_ID_SIZE];
    char *json; /* the frame */
    uint64_t deliveries;
    enum holdfast_verdict verdict;
    char reason[LIMIT_REASON_BYTES + 1];
    struct held *again; /* it came once more while SENT; or NULL */
};

struct holding {
    struct list in[HELD_STATES]; /* each in the order of getting there */
    size_t count[HELD_STATES];
    struct tree by_id;
};

void holding_init(struct holding *h);
void holding_fini(struct holding *h);
/* A message has come. It is WAITING afterwards, unless it is known already. */
void holding_add(struct holding *h, const struct fields *frame);
/* The oldest in that state, or NULL. */
struct held *holding_first(const struct holding *h, enum held_state state);
void holding_move(struct holding *h, struct held *x, enum held_state state);
void holding_forget(struct holding *h, struct held *x);
void holding_forget_all(struct holding *h, enum held_state state);
/* An administrator has taken it away: no handler is to begin with it. */
void holding_withdraw(struct holding *h, const char *id);
/* The answer about the oldest that is SENT has come. */
void holding_take_answer(struct holding *h, int code);
/* The connection is lost: all that is SENT is JUDGED again, ahead of the others. */
void holding_take_back(struct holding *h);

#endif
