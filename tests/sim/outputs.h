/* Tracks outputs on their way from a broker to a client. An output is a reply or a
 * push, which is a message that the server sends without a request, such as a delivery.
 *
 * checker_emitted() checks an output when it becomes a promise that the cluster must
 * keep. That happens when the broker sends it, or when its copy in the log (a logged
 * reply) is found after a failover. The output is tracked until it leaves the client's
 * node, which may be seconds later or never. */
#ifndef HF_SIM_OUTPUTS_H
#define HF_SIM_OUTPUTS_H

#include "tests/sim/conn.h"

/* checker_outputs.c */

/* Records that an RPC message from a client's node is about to reach the broker `b`. */
void outputs_on_request(struct sim *s, const struct broker *b, const struct rpc_msg *rpc);
/* Records that a broker has produced a reply or a presettled delivery, which it may not
 * have sent yet. */
void outputs_decided(struct sim *s, const struct broker *b, struct rpc_msg *rpc);

/* Checks the outputs that a broker sends. */
void outputs_sent(struct sim *s, const struct broker *b, const struct mail_list *out);
/* Records which replies a log entry stores (its logged replies). Call it when the first
 * node applies the entry. */
void outputs_logged(struct sim *s, const struct rlog_entry *entry);
/* Checks the replies that leaders of earlier epochs stored in the log, when the node is
 * about to switch to a new leader epoch. floor_ms is the time in that epoch's EPOCH
 * record. */
void outputs_check_logged(struct sim *s, struct sim_node *n, uint64_t floor_ms);
/* Checks an RPC message when it leaves the node of a connected client. */
void outputs_passed(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc);
/* Discards the connection's remaining outputs when its node follows a new leader
 * epoch. */
void outputs_end_epoch(struct sim *s, struct sim_conn *c);

/* Frees all tracked outputs of a connection. */
void outputs_forget(struct sim_conn *c);
/* Records that the leases in this SQS or SMQ reply are about to be released, so the
 * client may get the reply without its messages. */
void outputs_revoked(struct sim *s, const struct rpc_msg *reply);

/* checker_unresponsive.c */

/* Records that a gateway frame has arrived. */
void unresponsive_record_frame(const struct sim *s, uint32_t from, uint32_t to);
/* Checks that the leader does not send a new delivery to an unresponsive node. `state`
 * is the leader's state, and `origin` is the number of the receiving node's gateway. */
void unresponsive_check_delivery(struct sim *s, const struct state *state, uint16_t origin);
/* Checks the node's readiness at the end of an iteration of its loop. */
void unresponsive_check_ready(struct sim *s, const struct sim_node *n);

/* checker_failover.c */

/* Returns true if machine crashes may have undone committed entries that were not
 * fsynced. */
bool commits_may_be_undone(const struct sim *s);
/* Inspects an event that a node has logged, and records the events that allow the node
 * to close client connections, such as the loss of its gateway. */
void failover_on_event(struct sim *s, struct sim_node *n, const char *event, const char *fields);
/* Records the progress of a planned transfer after an iteration of the node. */
void
failover_watch_transfer(struct sim *s, const struct sim_node *n, const struct rlog_status *log);
/* Returns false if all leader epochs from that of the node's gateway up to the one that begins at
 * floor_ms have certainly ended in planned transfers. */
bool failover_may_have_failed(const struct sim *s, const struct sim_node *n, uint64_t floor_ms);
/* Checks that a broker had a documented reason to close a connection. */
void failover_closed_by_leader(struct sim *s, const struct sim_conn *c, enum end_reason reason);

/* Checks that a node had a documented reason to close a connection. */
void failover_closed_by_node(struct sim *s, const struct sim_conn *c);
/* Records that an RPC message has left the client's node for the client. If it is a
 * delivery, also checks that the connection does not already have the message in
 * flight. */
void failover_passed(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc);

/* Records a delivery that was lost in a failover. */
void failover_lost(struct sim *s, struct sim_conn *c, const struct uuid *id);
/* Checks that a delivery that was lost in a failover has been resent before the reply
 * to a request that the client sent at sent_us. */
void failover_check_resent(struct sim *s, const struct sim_conn *c, uint64_t sent_us);

#endif
