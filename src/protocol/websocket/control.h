/* Implements the control connection (holdfast-protocol(7), CONTROL CONNECTION), on which
 * a client with an access key declares queues, topics and subscriptions. Private to this
 * directory. All functions run on the connection's network thread. */
#ifndef HF_PROTOCOL_WEBSOCKET_CONTROL_H
#define HF_PROTOCOL_WEBSOCKET_CONTROL_H

#include "protocol/websocket/frame.h"
#include "protocol/websocket/websocket.h"

/* The URL path after its first slash. No queue can have this name. */
#define CONTROL_PATH          "$control"
#define CONTROL_MESSAGE_BYTES (16u << 10)

struct control_conn;

/* Allocates the state of a control connection. Returns NULL if out of memory. */
struct control_conn *control_conn_new(void) MUST_USE;
/* Frees the control connection's state and wipes the access key's secret. c may be
 * NULL. */
void control_conn_free(struct control_conn *c);

/* Handles the client's first message, which must be a login. */
void control_conn_log_in(struct stream *s, const struct ws_event *e);
/* Handles a message that follows the login. Input pauses until the reply is written. */
void control_conn_request(struct stream *s, const struct ws_event *e);
/* Handles the result of a command, which is an RPC_ADMIN_REQUEST message. Takes ownership
 * of rpc. */
void control_conn_deliver(struct stream *s, struct rpc_msg *rpc);
/* Retries a login or a command, or closes an idle connection. Sets s->due_ms. */
void control_conn_tick(struct stream *s);
/* Closes a logged-in control connection if its access key or secret is no longer valid. */
void control_conn_check_access(struct stream *s);

#endif
