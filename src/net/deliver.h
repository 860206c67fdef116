/* Deliver: what the core sends, to the connections of a thread. */
#ifndef HF_NET_DELIVER_H
#define HF_NET_DELIVER_H

#include "net/worker.h"

void deliver_init(struct worker *w);
/* Takes parcels linked by mail.next, in order. Those for connections that are gone, or
 * have said their last word, go to deliver_discard(). */
void deliver_rpcs(struct worker *w, struct mail *mail);
/* Those of the worker's drained list go on with what waited for their sockets; until it
 * is enough. */
void deliver_backlogs(struct worker *w);
/* So much was written in this turn that the others are to have theirs. */
bool deliver_is_over_budget(const struct worker *w);
/* Frees a parcel from the core whose connection ended before any of it was written. If the
 * parcel is a reply with leased messages, asks the core to release them. Takes ownership of
 * parcel. Only on the thread of w. */
void deliver_discard(struct worker *w, struct rpc_msg *rpc);

#endif
