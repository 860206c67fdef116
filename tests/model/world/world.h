/* Runs the server under test in this process: a leader's broker, a follower's state, a gateway, the
 * protocols and the admin commands. Time is virtual, the log and the files are in memory, and there is
 * no Raft. A process plays one script, and its exit frees the world. */
#ifndef HF_TESTS_MODEL_WORLD_H
#define HF_TESTS_MODEL_WORLD_H

#include "tests/model/observation.h"

#define START_MS UINT64_C(1796083200000) /* 1 December 2026, at midnight in UTC. */

/* The secret of every access key. Clients without a key of their own use ROOT_KEY. */
#define KEY_SECRET "0123456789012345678901234567890123456789"
#define ROOT_KEY   "root"

/* Starts the cluster with the options of a `node` line. */
void world_start(const struct line *node);

/* Returns the cluster time, which is also the time of every clock. */
uint64_t world_now_ms(void);

/* Runs one iteration of the event loop after advancing the time by ms, which may be 0. Returns true if
 * anything was logged, read, sent or received, or is still waiting for that. */
bool world_tick(uint64_t ms);

/* Works like world_tick(), as if the leader had been suspended for ms. */
void world_leap(uint64_t ms);

/* Runs iterations when the broker asks for them, until is_done_cb returns true or end_ms is reached.
 * is_done_cb may be NULL. Returns true if it has returned true. Fails the run if the broker keeps
 * working without an effect on any message or client. */
bool world_run(uint64_t end_ms, bool (*is_done_cb)(void *ctx), void *ctx);

/* Commits every entry and passes all output to the clients, without advancing the time. */
void world_flush(void);

/* Runs a line of the cluster other than `node` and `wait`, or a line of the operator. */
void world_operate(const struct line *l, struct result *ret_result);

/* Checks the invariants of the broker and the state, compares the follower with the leader, the
 * observer's view with both, and each key's stored bytes with its quota. Fails the run otherwise. */
void world_check(void);

/* Checks only the invariants of the broker, which is much cheaper. */
void world_check_broker(void);

/* Checks that a snapshot loads, deletes every queue and topic without reporting observations, and
 * checks that all accounts are zero and no file remains. */
void world_finish(void);

/* --- For the clients --- */

/* Writes the messages of a publish line with `migrate write`, and returns how many of them are stored. */
unsigned world_write_moved(const struct line *l, struct result *ret_result);

/* These fail the run if a power failure could still undo what a client has just been told. The reply
 * to the close of an AMQP connection confirms all acks and rejections of that stream.number. */
void world_confirms_publish(unsigned serial);
void world_confirms_ack(const char *queue, uint64_t id);
void world_confirms_close(uint64_t connection);

/* --- For the connections (clients/connection.h) --- */

struct rpc_msg;
struct state;

/* Passes a request or a signal to the gateway, which takes ownership of it. */
void world_send(struct rpc_msg *rpc);

/* Returns the committed state, which is borrowed until the next iteration. */
struct state *world_committed_state(void);

/* Returns observation.id for the 16 bytes of a message id. */
uint64_t world_hash_id(const void *id);

#endif
