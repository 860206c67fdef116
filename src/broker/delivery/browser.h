/* Serves browsers. A browser is an AMQP link with the distribution mode "copy", which receives
 * copies of a queue's ready messages. Leader only, core thread only.
 *
 * A browser is a subscriber without a session. It changes no replicated state and pages nothing in.
 * Its progress is one position in the queue (scan_position() in broker/backlog/scan.h), and it
 * examines the messages after that position in rounds. A round scans one priority after another, up
 * to the messages that were ready when the round began. A drain is complete when a round that began
 * after the drain request has ended. A browser that still has credit starts a new round
 * periodically, so publishing a message costs nothing extra.
 *
 * Each delivery carries the position of its message. The client's gateway reports the latest
 * position to a new leader, so a browser continues after a failover without gaps or repeats. */
#ifndef HF_BROKER_BROWSER_H
#define HF_BROKER_BROWSER_H

#include "rpc/rpc.h"

struct broker;
struct client;

/* Makes the logged-in link c a browser that starts after *position. The zero position precedes all
 * messages. `selector` is the borrowed text of a JMS selector, or NULL. */
void browser_begin(struct broker *b,
                   struct client *c,
                   const struct blob *selector,
                   const struct uuid *position);

/* Sets the browser's credit and drain request, and calls browser_step(). */
void browser_set_credit(struct broker *b, struct client *c, struct credit_fields credit);

/* Does a bounded amount of the browser's work, and sets its timer if work remains. Call it when
 * that timer fires, and when the client has sent deliveries to its connection. */
void browser_step(struct broker *b, struct client *c);

/* Frees the browser of a client. Does nothing if c is not a browser. */
void browser_end(struct broker *b, struct client *c);

#endif
