/* Desk: where the inquiries of the admin port (http_api.h) become commands. Core thread, but for
 * http_dispatcher_post().
 *
 * It has a mailbox of its own: when a node cannot take its clients' requests, those who want
 * to know why do not wait for them. */
#ifndef HF_ADMIN_HTTP_DISPATCH_H
#define HF_ADMIN_HTTP_DISPATCH_H

#include "node/node.h"

struct http_dispatcher *http_dispatcher_new(struct node *n)
    __attribute__((returns_nonnull));
/* When the network threads have ended, and every command is done. NULL is fine. */
void http_dispatcher_free(struct http_dispatcher *d);
/* Any thread. Takes inquiries, and the RPC_CLOSED of connections that have sent one. desk:
 * a struct http_dispatcher, as a callback of protocols wants it. */
void http_dispatcher_post(void *http_dispatcher, struct mail_list *rpcs);
/* Once a turn; begins at most one command. True: it did, and the next turn must not wait. */
bool http_dispatcher_tick(struct http_dispatcher *d) MUST_USE;

#endif
