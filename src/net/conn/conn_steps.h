/* Internal functions that the conn*.c files and their callers share. They run on the
 * thread of c->worker. Any of them may drop the connection, so check c->state for
 * CONN_DEAD afterwards. */
#ifndef HF_NET_CONN_STEPS_H
#define HF_NET_CONN_STEPS_H

#include "net/conn/conn.h"

/* The limit on a connection's unsent output until its queue, and thus the queue's
 * max-write-queue-bytes, is known. */
#define CONN_NO_QUEUE_BYTES (1u << 20)

/* --- conn_proxy.c --- */

/* Records the socket's peer, and whether it is a trusted proxy. */
void conn_set_peer(struct conn *c, const struct ip_address *peer);
/* Implements stream_ops.set_client(). */
void conn_set_client(struct conn *c, const struct ip_address *client);
/* Reads and applies the PROXY header. Returns false if it is incomplete or c was dropped. */
bool conn_read_proxy_header(struct conn *c);

/* --- conn_handshake.c --- */

/* Examines the first bytes, and then starts TLS, starts plaintext or rejects the
 * client. */
void conn_sniff(struct conn *c);

/* Continues the TLS handshake and opens the protocol when it completes. Does nothing if
 * this iteration has reached its handshake limit. */
void conn_handshake(struct conn *c);

/* Asks again for a handshake slot if the connection waits for one. Returns true if the caller must
 * drop the connection, because its client has stalled and another connection needs the slot. */
bool conn_check_handshake(struct conn *c) MUST_USE;

/* --- conn_read.c --- */

/* Reads and parses input until the socket is empty, the connection stalls or the limit
 * per iteration is reached. */
void conn_read(struct conn *c);

/* Passes the buffered input in c->rest to the protocol. */
void conn_parse_rest(struct conn *c);
/* Resumes a connection from the worker's ready list. Ends a stall if usage has fallen
 * enough, and then processes c->rest, OpenSSL's buffer and the socket. */
void conn_resume(struct conn *c);
/* Works like conn_resume() for a stalled connection, but ends the stall unconditionally. */
void conn_continue(struct conn *c);

/* Reads and discards input in CONN_FLUSH, in CONN_LINGER, and while conn.is_stopping is set. Resets
 * the connection if the input contains an unconfirmed publish. */
void conn_discard(struct conn *c);
/* Resets the socket of a stopping connection, which stays open for its pending requests. */
void conn_reset_socket(struct conn *c);

/* --- conn_skip.c --- */

/* Prepares conn_skip() for an open connection whose protocol can skip frames. Does nothing for other
 * connections, or if it has been called before. */
void conn_begin_skipping(struct conn *c);
/* Follows the next piece of decrypted input. Returns true if a frame of an unconfirmed publish begins
 * in it. Returns false if conn_begin_skipping() has not prepared the connection. */
bool conn_skip(struct conn *c, struct slice input);
/* Frees conn.skipper, which may be NULL. */
void conn_free_skipper(struct conn *c);

/* --- conn_turn.c --- */

/* If the connection's tenant is paused, schedules conn_continue() and returns true. The caller must
 * then stall the connection. */
bool conn_await_turn(struct conn *c);
/* Calls conn_parse() and charges its time to the tenant, which must not be paused. */
size_t conn_parse_in_turn(struct conn *c, uint8_t *data, size_t size);
/* Releases the paused tenants of a thread that has dropped all its connections. */
void conn_cancel_pauses(struct worker *w);

/* --- conn_protocol.c --- */

/* Returns the callbacks that a protocol can use. */
const struct stream_ops *conn_stream_ops(void);

/* Creates the protocol's state. Drops the connection and returns false if memory runs
 * out. */
bool conn_open_protocol(struct conn *c);
/* Passes input to the protocol and returns the number of bytes consumed. */
size_t conn_parse(struct conn *c, uint8_t *data, size_t size);
/* Passes an RPC message from the core to the protocol. Takes ownership of rpc. */
void conn_deliver(struct conn *c, struct rpc_msg *rpc);

/* Calls the protocol's tick function if stream.due_ms has arrived. */
void conn_tick(struct conn *c);
/* Calls a function of the protocol, such as ping(), and acts on its changes to the stream. */
void conn_call(struct conn *c, void (*function)(struct stream *s));
/* Lets the protocol write its close message, and enters CONN_FLUSH. The protocol must
 * be open. */
void conn_send_close(struct conn *c, enum close_reason reason);
/* Sends a liveness probe if the protocol has one. The connection is dropped if no data
 * arrives within LIMIT_PROBE_MS. */
void conn_probe(struct conn *c);
/* For each connection that has new output (worker.dirty), runs the protocol's tick() if
 * it is due and then writes the output. */
void conn_flush_all(struct worker *w);

/* --- conn_input_limit.c --- */

/* Reserves request budget if c is receiving a long message, and releases the
 * reservation otherwise. Returns false if c must wait for budget. */
bool conn_reserve_input(struct conn *c);
/* Calls protocol.check_space() and returns true if c's large message needs that before more of it is
 * read. Call it after a successful conn_reserve_input(). The connection may then be busy or closing. */
bool conn_check_space(struct conn *c);
/* Adds c, which has paused reading, to the end of the list of connections that wait for
 * request memory. */
void conn_join_wait_list(struct conn *c);
/* Returns false if the connection must wait before more of its input is parsed, because
 * that input can expand (stream.input_expands) and the request budget is exhausted. */
bool conn_may_expand_input(struct conn *c);
/* Resumes the first connections in the wait list while the budget allows. Called at the
 * end of an iteration. */
void conn_wake_wait_list(struct worker *w);

/* --- conn_flow.c --- */

/* A connection stalls when it holds requests of this cost, and sends as much in one turn. */
#define CONN_TURN_BYTES (64u << 10)

/* Moves each message in tick.to_core to worker.admitted, or makes it wait in its connection. */
void conn_admit_requests(struct worker *w);
/* Works like conn_admit_requests(), and then admits the waiting requests that fit their windows.
 * Called at the end of an iteration. */
void conn_serve_flows(struct worker *w);
/* Reports a reply to its flow. rpc is borrowed and must satisfy rpc_is_request(). */
void conn_count_flow_reply(struct worker *w, struct rpc_msg *rpc);
/* Infers from an API reply whether the next receive will return at once, and therefore counts in
 * its flow. It will if the queue has a backlog, or if a prompt, empty reply shows a wait of 0. */
void conn_predict_next_receive(struct conn *c, const struct rpc_msg *rpc);
/* Admits all waiting messages of a connection that is closing. */
void conn_leave_flow(struct conn *c);

/* --- conn_copy.c --- */

/* Returns true if there is memory for c to convert a long message from another protocol
 * now. Otherwise adds c to the wait list budget.copies and returns false. */
bool conn_may_copy(struct conn *c);

/* Returns the most pending output in bytes that one tenant has on this thread. O(tenants). */
uint64_t conn_largest_tenant_output(const struct thread_budget *s);
/* Returns the next waiting connection that may convert a message, or NULL. The callback
 * of budget.copy_timer calls this until it returns NULL. Pass has_time as false if this
 * event loop iteration has already converted as many bytes as it may. */
struct conn *conn_next_copier(struct worker *w, bool has_time);

/* --- conn_write.c --- */

/* Handles the output that was appended from position `start` onwards. Sends it now or
 * at the end of the iteration. Drops the connection if its output exceeds
 * max-write-queue-bytes. */
void conn_after_append(struct conn *c, uint64_t start);
/* Writes as much output as the socket accepts. Moves from CONN_FLUSH to CONN_LINGER
 * when all output is sent. */
void conn_flush(struct conn *c);
/* Returns true if the node has discarded input of a client with stream.may_ignore_replies. */
bool conn_is_losing_writes(const struct conn *c);
/* Resets a connection if its output has left, and otherwise schedules another try. The connection is
 * in CONN_LINGER, or in CONN_FLUSH if conn_is_losing_writes() is true. */
void conn_try_reset(struct conn *c);
/* Sends an RPC_PROGRESS for the login, unless memory is exhausted. */
void conn_report_progress(struct conn *c, struct login *login);

/* --- conn_preauth.c --- */

/* Accounts for the buffered input of an unauthenticated connection. Returns false if it
 * exceeds the limit. */
bool conn_check_preauth(struct conn *c);
/* Counts the message that a login request carries against the memory limit for
 * unauthenticated connections. If the limit is exceeded, discards the message's body
 * and sets r->code to FAILURE_NO_MEMORY. */
void conn_check_login(struct conn *c, struct request *r);

/* --- conn_tenant.c --- */

/* Returns true if id names an access key, which may have expired. */
bool conn_is_key_id(const struct conn *c, struct slice id);
/* Stores the id of the access key with which c has authenticated, or an empty string. */
void conn_get_key_id(const struct conn *c, char ret_id[LIMIT_ACCESS_ID_BYTES + 1]);
/* Implements stream_ops.admit(). */
bool conn_admit(struct conn *c, uint64_t tenant);
/* Checks max-connections before the login r is sent to the leader. If the connection is
 * still unauthenticated and the expected tenant is at that quota, sets r->code to
 * FAILURE_QUOTA_CONNECTIONS. */
void conn_check_login_quota(struct conn *c, struct request *r);
/* Counts a connection against its tenant's max-connections when the leader has accepted
 * its login r. If the tenant is at that quota, changes the reply so that it closes the
 * connection. */
void conn_admit_login(struct conn *c, struct request *r);

/* --- conn_output_limit.c --- */

/* Updates the connection's share of the thread's output budget. */
void conn_update_output_bytes(struct conn *c);
/* Drops the largest connections of the tenants with the most pending output until the thread's
 * total is at most max_bytes. */
void conn_evict(struct worker *w, uint64_t max_bytes);
/* Drops a connection whose output exceeds its limit. */
void conn_drop_overflowing(struct conn *c);

/* --- conn_cutoff.c --- */

/* Implements stream_ops.cut_off(). */
void conn_report_cutoff(struct conn *c,
                        const struct login *login,
                        enum cutoff cutoff,
                        const char *detail);
/* Counts and logs why the node is about to end c, and stores the reason for the broker. detail is a
 * sentence for the log, or NULL. Does nothing for CUTOFF_NONE, or if c is already closing. */
void conn_record_cutoff(struct conn *c, enum cutoff cutoff, const char *detail);
/* Counts and logs the input that c has discarded. Call it once, before the socket is closed. */
void conn_report_discarded(struct conn *c);

/* --- conn_reserve.c --- */

/* Adds c to its tenant's reply_waiters if it has a request that expects a large reply and its
 * socket accepts output. */
void conn_request_reservation(struct conn *c);
/* Sends the waiting requests whose replies fit in the output budget to the core. */
void conn_grant_reservations(struct worker *w);
/* Releases the reservation of c, if it has one. Frees a request that still waits. */
void conn_end_reservation(struct conn *c);

/* --- conn_silence.c --- */

/* Checks the client's silence when silence_check_ms is reached. Reports an unresponsive client, and
 * drops the connection at the consumer timeout. Returns true if the caller must send a ping. */
bool conn_check_silence(struct conn *c);
/* Starts to measure the client's silence from now. The client then counts as responsive. */
void conn_watch_silence(struct conn *c);
/* Records that input is arriving on a connection with stream.wants_heartbeats. */
void conn_schedule_heartbeat(struct conn *c);
/* Returns true if a heartbeat must be sent now that heartbeat_ms is reached, and updates that
 * time. */
bool conn_take_heartbeat(struct conn *c);

/* --- conn_throttle.c --- */

/* Pauses reading if the reply reports an exceeded rate quota, and adjusts the connection's window.
 * rpc is borrowed and must satisfy rpc_is_request(). */
void conn_throttle_on_reply(struct conn *c, const struct rpc_msg *rpc);
/* Sets the connection's window to its minimum. */
void conn_reduce_window(struct conn *c);
/* Ends the pause when throttled_until_ms is reached. */
void conn_end_throttle(struct conn *c);

/* --- conn_state.c --- */

/* Changes the state and asserts that the transition is allowed. Entering CONN_OPEN
 * releases the limits for unauthenticated connections. */
void conn_set_state(struct conn *c, enum conn_state state);
/* Frees conn.rest after conn_finish(). `unparsed` is the input that the protocol has not consumed. */
void conn_discard_rest(struct conn *c, struct slice unparsed);
/* Sets conn.resets. */
void conn_set_reset(struct conn *c, bool resets);
/* Ends the limits for unauthenticated connections. Further calls do nothing. */
void conn_leave_admission(struct conn *c);
/* Stops counting the connection against its tenant's max-connections, if it was
 * counted. */
void conn_release_tenant_slot(struct conn *c);
/* Removes c from the list of connections that wait for request memory, if it is in that list. */
void conn_leave_wait_list(struct conn *c);
/* Updates the thread budget with the connection's pending request bytes. */
void conn_account_pending(struct conn *c);
/* Releases the reservation for a long message or the charge for a large one, if c has either. */
void conn_release_input(struct conn *c);
/* Sets the memory that an unauthenticated connection uses (net/preauth.h). Returns
 * false if size exceeds the limit. */
bool conn_charge_preauth(struct conn *c, size_t size);
/* Closes the protocol and enters CONN_FLUSH, which sends the remaining output and then
 * the end of stream. */
void conn_finish(struct conn *c, enum ending ending);
/* Closes the socket immediately and enters CONN_DEAD. cause is logged at the debug level. Does
 * nothing if c is already dead. */
void conn_drop(struct conn *c, const char *cause);
/* Calls conn_record_cutoff() and drops the connection. */
void conn_cut_off(struct conn *c, enum cutoff cutoff, const char *detail);
/* Sends RPC_CLOSED to the core for each login of c. Further calls do nothing. */
void conn_report_closed(struct conn *c);

/* Enables or disables read events. Drops the connection on failure. */
void conn_want_read(struct conn *c, bool wants);

/* Enables or disables write events. Drops the connection on failure. */
void conn_want_write(struct conn *c, bool wants);

/* Schedules conn_resume() for the end of the iteration. */
void conn_mark_ready(struct conn *c);

/* Schedules conn_flush() for the end of the iteration. */
void conn_mark_dirty(struct conn *c);

/* Schedules the delivery of the connection's backlog, which holds the RPC messages that
 * have not been encoded yet (net/budget.h). */
void conn_mark_drained(struct conn *c);
/* Sets the timer to the earliest deadline, unless the timer already expires sooner or c is dead. */
void conn_set_deadline(struct conn *c);

/* Returns the deadline that has expired at now_ms, or CONN_DUE_NOTHING. */
enum conn_due conn_next_due(const struct conn *c, uint64_t now_ms);
/* Returns true if c must stall because of its pending requests or its pending and
 * expected output. Also updates the stream's limits, which the protocol checks while
 * parsing. */
bool conn_is_over_limit(struct conn *c);
/* Returns true if the connection's pending requests and output have fallen far enough
 * for it to resume reading. */
bool conn_is_drained(const struct conn *c);
/* Adds socket bytes to the traffic counters of the connection, the thread and the
 * queue. */
void conn_count_bytes(struct conn *c, uint64_t read, uint64_t written);
/* Counts the socket bytes that OpenSSL has read and written since the last call. */
void conn_account(struct conn *c);

/* Returns true if the protocol still accepts input. */
static inline bool
conn_is_reading(const struct conn *c)
{
    return (c->state == CONN_PREAUTH || c->state == CONN_OPEN) && !c->stream.is_input_closed;
}

/* Returns the size of the encoded output that has not been sent. */
static inline size_t
conn_unsent_bytes(const struct conn *c)
{
    return output_unsent_bytes(&c->stream.out);
}

/* Returns the unsent bytes that count against the connection's output limit. A single message may
 * exceed that limit, so the result excludes a borrowed body and the latest delivery. */
static inline size_t
conn_charged_bytes(const struct conn *c)
{
    size_t buffered = conn_unsent_bytes(c) - c->stream.out.borrowed.unsent_bytes;
    return buffered > c->delivery_bytes ? buffered - c->delivery_bytes : 0;
}

/* Returns the estimated size of the backlog without its largest delivery. The broker sends a
 * message of any size while the client is below its limit. */
static inline size_t
conn_backlog_bytes(const struct conn *c)
{
    return c->backlog.output_bytes - c->backlog.largest_bytes;
}

/* Returns the sum of conn_charged_bytes() and conn_backlog_bytes(). */
static inline size_t
conn_pending_output_bytes(const struct conn *c)
{
    return conn_charged_bytes(c) + conn_backlog_bytes(c);
}

/* Returns true if the socket accepts no more output and at least one full TLS record is
 * waiting. */
static inline bool
conn_is_congested(const struct conn *c)
{
    return c->is_blocked &&
           (output_has_borrowed(&c->stream.out) || conn_unsent_bytes(c) >= OUTPUT_RECORD_BYTES);
}

/* Returns the connection's output limit (max-write-queue-bytes). */
static inline size_t
conn_max_unsent_bytes(const struct conn *c)
{
    if (c->queue != NULL)
        return limit_load(&c->queue->max_write_queue_bytes);
    size_t max = c->stream.protocol->max_unsent_bytes;
    return max != 0 ? max : CONN_NO_QUEUE_BYTES;
}

#endif
