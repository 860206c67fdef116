/* Desk: where the inquiries of the admin port (http_api.h) become commands. Core thread, but for
 * desk_put().
 *
 * It has a mailbox of its own: when a node cannot take its clients' requests, those who want
 * to know why do not wait for them. */
#ifndef HF_ADMIN_HTTP_DISPATCH_H
#define HF_ADMIN_HTTP_DISPATCH_H

#include "node/node.h"

struct desk *desk_new(struct node *n) __attribute__((returns_nonnull));
/* When the network threads have ended, and every command is done. NULL is fine. */
void desk_free(struct desk *d);
/* Any thread. Takes inquiries, and the PARCEL_CLOSED of connections that have sent one. desk:
 * a struct desk, as a callback of protocols wants it. */
void desk_put(void *desk, struct mail_chain *parcels);
/* Once a turn; begins at most one command. True: it did, and the next turn must not wait. */
bool desk_turn(struct desk *d) MUST_USE;

#endif
