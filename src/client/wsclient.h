/* A WebSocket client over TLS. Only wsclient_wait() blocks, so one thread can drive
 * many clients. */
#ifndef HF_CLIENT_WSCLIENT_H
#define HF_CLIENT_WSCLIENT_H

#include "base/bytes.h"

#define WSCLIENT_TOO_LONG 1009 /* The close code for an oversized message. */

struct wsclient;
struct ssl_st;

/* Creates a client for an upgraded connection (connect.h). Takes ownership of fd and
 * ssl. rest is the data that followed the upgrade response, and is copied. */
struct wsclient *wsclient_new(int fd, struct ssl_st *ssl, struct slice rest);

/* Closes the connection and frees the client. Accepts NULL. */
void wsclient_free(struct wsclient *c);

/* Returns the socket, for polling. */
int wsclient_fd(const struct wsclient *c);
/* Queues one masked text or binary frame. */
void wsclient_send(struct wsclient *c, struct slice payload, bool is_text);
/* Writes as much queued output as possible. Returns ST_OK if all was written, ST_AGAIN
 * if some remains, or ST_CLOSED. Messages that arrived before the close can still be
 * received. */
enum status wsclient_flush(struct wsclient *c) MUST_USE;
/* Returns the next message in ret_payload, which is valid until the next call. Queues a
 * pong for each ping. Returns ST_AGAIN if no message is available, or ST_CLOSED if the
 * connection has ended. */
enum status wsclient_receive(struct wsclient *c, struct slice *ret_payload) MUST_USE;
/* Returns true if the message from the last wsclient_receive() was binary. */
bool wsclient_is_binary(const struct wsclient *c);
void wsclient_ping(struct wsclient *c); /* Queues a ping. */
/* Returns true if any data has arrived since the previous call. */
bool wsclient_take_activity(struct wsclient *c);

/* Returns the server's close code, or 1006 if no close frame was received. */
uint16_t wsclient_close_code(const struct wsclient *c);
/* Returns a static description of a close code. */
const char *wsclient_close_text(uint16_t code);

/* Returns true if the close code means that the server rejected the client's data. */
bool wsclient_is_refusal(uint16_t code);
/* Flushes the output and blocks until the next message arrives. Returns ST_TIMEOUT
 * after timeout_ms, or ST_CLOSED. */
enum status
wsclient_wait(struct wsclient *c, uint64_t timeout_ms, struct slice *ret_payload) MUST_USE;

#endif
