/* A WebSocket client over TLS. It does not block but where it says so,
 * so that a benchmark can drive many. */
#ifndef HF_CLIENT_WSCLIENT_H
#define HF_CLIENT_WSCLIENT_H

#include "base/bytes.h"

#define WSCLIENT_TOO_LONG 1009 /* a close code */

struct wsclient;
struct ssl_st;

/* Of a connection that is open (connect.h); takes fd and ssl. rest: what came after
 * the answer to the upgrade. */
struct wsclient *wsclient_new(int fd, struct ssl_st *ssl, struct slice rest);
void wsclient_free(struct wsclient *c); /* closes; NULL is fine */
int wsclient_fd(const struct wsclient *c);
/* Queues one masked text or binary frame. */
void wsclient_send(struct wsclient *c, struct slice payload, bool is_text);
/* Writes what it can. ST_OK: all is written; ST_AGAIN: some waits; ST_CLOSED: what
 * came before the end can still be received. */
enum status wsclient_flush(struct wsclient *c) MUST_USE;
/* The next message; borrowed until the next call. ST_AGAIN: none yet; ST_CLOSED: the
 * server closed (close_code then, 1006 without one). Pings are answered inside. */
enum status wsclient_receive(struct wsclient *c, struct slice *ret_payload) MUST_USE;
void wsclient_ping(struct wsclient *c); /* queues one */
/* Whether any byte has come since this was asked last. */
bool wsclient_take_activity(struct wsclient *c);
uint16_t wsclient_close_code(const struct wsclient *c);
/* What a close code means, for people; and whether it blames what the client sent. */
const char *wsclient_close_text(uint16_t code);
bool wsclient_is_refusal(uint16_t code);
/* Flushes and waits for the next message until the timeout: ST_TIMEOUT. */
enum status wsclient_wait(struct wsclient *c,
                          uint64_t timeout_ms,
                          struct slice *ret_payload) MUST_USE;

#endif
