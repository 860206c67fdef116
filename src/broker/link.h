/* Links: clients that name their queue, many of them on one connection (AMQP).
 *
 * A link that publishes is a publisher like any other. One that consumes has a session,
 * with these differences:
 *
 *   - It is given messages while it has credit, and settling gives it none back.
 *   - Links take turns, after the sessions that have room.
 *   - It is never resumed. When it detaches, its connection ends, or it is not attached
 *     to the next leader, all that it holds goes back.
 *   - One that is taking holds nothing: a message is gone before it leaves. Until it is
 *     sent it counts in the memory of its queue all the same. */
#ifndef HF_BROKER_LINK_H
#define HF_BROKER_LINK_H

#include "rpc/rpc.h"

struct broker;
struct client;

/* Each takes the request and answers it. */
void link_attach(struct broker *b, struct request *login);
void link_credit(struct broker *b, struct client *c, struct request *r);
/* A consumer has ended, and c->frames_sent is final. The caller dispatches. */
void link_detach(struct broker *b, struct client *c);

#endif
