/* Converts requests from the admin port (http_api.h) and from WebSocket control
 * connections (protocol/websocket/control.h) into admin commands. All functions except
 * http_dispatcher_post() run on the core thread.
 *
 * The dispatcher has its own mailbox, so operators can still diagnose a node that has
 * stopped accepting client requests. */
#ifndef HF_ADMIN_HTTP_DISPATCH_H
#define HF_ADMIN_HTTP_DISPATCH_H

#include "node/node.h"

/* Allocates a dispatcher. Never returns NULL. */
struct http_dispatcher *http_dispatcher_new(struct node *n) __attribute__((returns_nonnull));
/* Frees the dispatcher. The network threads must have ended and all commands must be
 * complete. Accepts NULL. */
void http_dispatcher_free(struct http_dispatcher *d);
/* Queues admin requests, and the RPC_CLOSED messages of connections that have sent one.
 * Takes ownership of the messages. http_dispatcher is a struct http_dispatcher, passed
 * as void * to match the protocol callback. Any thread may call it. */
void http_dispatcher_post(void *http_dispatcher, struct mail_list *rpcs);
/* Reads the mailbox, and starts at most four commands. Call it once per event loop iteration.
 * Returns true if it started a command, in which case the next iteration must not block. */
bool http_dispatcher_tick(struct http_dispatcher *d) MUST_USE;

#endif
