/* Connection: what the files of a connection, and those that give it work, call of each
 * other. All on the thread of c->worker. Any of these may drop the connection: look at
 * c->state (CONN_DEAD) before going on. */
#ifndef HF_NET_CONN_STEPS_H
#define HF_NET_CONN_STEPS_H

#include "net/conn.h"

#define CONN_NO_QUEUE_BYTES (1u << 20) /* unsent, while its queue is not known */
#define CONN_NO_QUEUE_SECS  30         /* for a message, the same */

/* --- conn_handshake.c --- */

void conn_sniff(struct conn *c);
void conn_handshake(struct conn *c);

/* --- conn_read.c --- */

void conn_read(struct conn *c);
void conn_parse_rest(struct conn *c); /* what was read, and not yet taken */
/* For those of the worker's ready list: ends a stall if enough has drained, then what
 * was read but not taken, what TLS holds, and the socket. */
void conn_resume(struct conn *c);
void conn_discard(struct conn *c); /* FLUSH, LINGER */

/* --- conn_protocol.c --- */

const struct stream_ops *conn_calls(void); /* what a protocol may ask of it */
bool conn_open_protocol(struct conn *c);   /* false: dropped, no memory */
/* Returns how many bytes the protocol took. */
size_t conn_parse(struct conn *c, uint8_t *data, size_t size);
/* A parcel of the core's; takes it. */
void conn_deliver(struct conn *c, struct rpc_msg *rpc);
void conn_tick(struct conn *c); /* if the protocol is due */
/* Last words, then FLUSH. The protocol must be open. */
void conn_send_close(struct conn *c, enum close_reason reason);
/* Asks for a sign of life, and the end if nothing comes from the client within
 * LIMIT_PROBE_MS. */
void conn_probe(struct conn *c);
/* All that have new output, or whose protocol is due. */
void conn_flush_all(struct worker *w);

/* --- conn_input_limit.c --- */

void conn_wait_list_init(struct worker *w);
/* Whether c may go on with a message that is long and not whole. */
bool conn_reserve_input(struct conn *c);
/* Puts c, which is stalled, at the end of the line. */
void conn_join_wait_list(struct conn *c);
/* At the end of a turn: the first ones go on if there is room. */
void conn_wake_wait_list(struct worker *w);

/* --- conn_copy.c --- */

/* Whether a long message may be converted for c now. If not, c stands in line. */
bool conn_may_copy(struct conn *c);
/* For share.copy_timer, until it gives NULL: who may now. has_time: this turn has. */
struct conn *conn_next_copier(struct worker *w, bool has_time);

/* --- conn_write.c --- */

/* Something is new in the output, since start: sends it at once or at the end of the
 * turn, and drops who reads too slowly. */
void conn_after_append(struct conn *c, uint64_t start);
/* Hands what there is to TLS; goes on to LINGER when FLUSH is done. */
void conn_flush(struct conn *c);

/* --- conn_preauth.c --- */

/* Whether there is room for what c holds before its login. */
bool conn_may_hold(struct conn *c);
/* A login waits for its answer; takes its message away when there is no room for it. */
void conn_check_login(struct conn *c, struct request *r);

/* --- conn_output_limit.c --- */

/* Counts again what c holds for a client that does not read. */
void conn_update_output_bytes(struct conn *c);
/* Drops those that hold most, until all hold no more than max_bytes. */
void conn_evict(struct worker *w, uint64_t max_bytes);
/* Reads too slowly; reason for the log, quoted. */
void conn_drop_slow(struct conn *c, const char *reason);

/* --- conn_reserve.c --- */

/* Adds c to the wait list if it has a large request and its socket accepts output. */
void conn_request_reservation(struct conn *c);
/* Sends the waiting requests whose replies fit in the output budget to the core. */
void conn_grant_reservations(struct worker *w);
/* Releases the reservation of c, if it has one. Frees a request that still waits. */
void conn_end_reservation(struct conn *c);

/* --- conn_state.c --- */

void conn_set_state(struct conn *c, enum conn_state state);
/* It got on. Without memory it goes on counting as one that did not. */
void conn_advance(struct conn *c, enum admission_phase phase);
/* Counts the requests without an answer in the worker's share. */
void conn_account_pending(struct conn *c);
/* What it reserved for a long message is free again. */
void conn_release_input(struct conn *c);
/* Counts what a stranger holds (net/preauth.h). False: there is no room. */
bool conn_hold(struct conn *c, size_t size);
/* FLUSH: what is in the output, then end of stream; nothing more is taken. */
void conn_finish(struct conn *c, enum ending ending);
/* DEAD at once; cause: for the log. */
void conn_drop(struct conn *c, const char *cause);
/* Tells the core that nothing more will be sent; once. */
void conn_report_closed(struct conn *c);
void conn_want_read(struct conn *c, bool wants);
void conn_want_write(struct conn *c, bool wants);
void conn_mark_ready(struct conn *c);
void conn_mark_dirty(struct conn *c);
void conn_mark_drained(struct conn *c); /* its backlog can go on */
/* Sets the timer for the nearest deadline, unless it goes off before that. */
void conn_set_deadline(struct conn *c);
enum conn_due conn_next_due(const struct conn *c, uint64_t now_ms);
/* More than its share is unanswered, unsent, or to be sent: not to be read from. Else
 * the stream tells the protocol how much more there may be. */
bool conn_is_over_limit(struct conn *c);
/* Enough of it has gone to read again. */
bool conn_is_drained(const struct conn *c);
/* Counts bytes on the socket for the node and the queue: */
void conn_count_bytes(struct conn *c, uint64_t read, uint64_t written);
/* those that TLS read and wrote since the last call. */
void conn_account(struct conn *c);

/* Data from this connection still counts. */
static inline bool
conn_is_reading(const struct conn *c)
{
    return (c->state == CONN_PREAUTH || c->state == CONN_OPEN) &&
           !c->stream.is_input_closed;
}

static inline size_t
conn_unsent_bytes(const struct conn *c)
{
    return output_unsent_bytes(&c->stream.out);
}

/* As the broker reckons them, which gives a client no more than its limit allows. */
static inline size_t
conn_charged_bytes(const struct conn *c)
{
    size_t unsent = conn_unsent_bytes(c);
    return unsent > c->grown_bytes ? unsent - c->grown_bytes : 0;
}

/* With what waits to become output. */
static inline size_t
conn_pending_output_bytes(const struct conn *c)
{
    return conn_charged_bytes(c) + c->backlog.output_bytes;
}

/* The socket has a whole record to take before it needs more. */
static inline bool
conn_is_congested(const struct conn *c)
{
    return c->is_blocked && (c->stream.out.borrowed.blob != NULL ||
                             conn_unsent_bytes(c) >= OUTPUT_RECORD_BYTES);
}

static inline size_t
conn_max_unsent_bytes(const struct conn *c)
{
    return c->queue == NULL ? CONN_NO_QUEUE_BYTES
                            : limit_load(&c->queue->max_write_queue_bytes);
}

#endif
