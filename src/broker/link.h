/* Handles AMQP links. Each link is a client that names its queue, and one connection
 * can have many links.
 *
 * A publishing link behaves like any other publisher. A consuming link has a
 * session, with these differences:
 *
 * - It receives messages while it has credit. Settling a message does not restore
 *   credit.
 * - Links are served round-robin, after the WebSocket sessions that have capacity.
 * - Its session cannot be resumed. Its unacked messages are requeued when it
 *   detaches, its connection ends, or it is not reattached to the next leader.
 * - A presettled link has no unacked messages, because each message is removed
 *   before it is sent. The message still counts towards the queue's memory until it
 *   is sent. */
#ifndef HF_BROKER_LINK_H
#define HF_BROKER_LINK_H

#include "rpc/rpc.h"

struct broker;
struct client;

/* Attaches a link, and creates its queue if that is allowed and necessary. Takes
 * ownership of login and replies to it. */
void link_attach(struct broker *b, struct request *login);

/* Sets the link's credit and drain request, and dispatches. Takes ownership of r and
 * replies to it. */
void link_credit(struct broker *b, struct client *c, struct request *r);
/* Ends the session of a consuming AMQP link and requeues its unacked messages.
 * c->frames_sent must be the final number of deliveries that were sent to the link,
 * because the deliveries beyond that number are treated as never sent. The caller must
 * call dispatch(). */
void link_detach(struct broker *b, struct client *c);

#endif
