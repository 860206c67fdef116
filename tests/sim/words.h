/* Words: what brokers say to clients, on its way to them.
 *
 * A word is judged (checker_emitted) when it becomes a fact: when a broker lets it out, or,
 * if its leader is lost before that, when the next reign finds its receipt in the log. It is
 * remembered until it leaves its client's node, which may be seconds later or never. */
#ifndef HF_SIM_WORDS_H
#define HF_SIM_WORDS_H

#include "conn.h"

/* checker_words.c */

/* A parcel is about to reach a broker: a request, a call, a signal or an attach. */
void words_asked(struct sim *s, const struct broker *b, const struct rpc_msg *rpc);
/* An answer is decided, or a delivery that takes its message. */
void words_decided(struct sim *s, const struct broker *b, struct rpc_msg *rpc);
void words_let_out(struct sim *s, const struct broker *b, const struct mail_list *out);
/* An entry is applied for the first time. */
void words_logged(struct sim *s, const struct rlog_entry *entry);
/* That node is about to follow that EPOCH: what the log has from before it is a fact. */
void words_judge_logged(struct sim *s, struct sim_node *n, uint64_t floor_ms);
/* A parcel leaves the node of a client that listens. */
void words_passed(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc);
/* Its node has followed another EPOCH: what has not passed by now never will. */
void words_end_epoch(struct sim *s, struct sim_conn *c);
void words_forget(struct sim_conn *c);
/* The messages of this reply are about to be released, so the client may get an empty reply. */
void words_revoked(struct sim *s, const struct rpc_msg *reply);

/* checker_unresponsive.c */

/* Records that a gateway frame has arrived. */
void unresponsive_record_frame(const struct sim *s, uint32_t from, uint32_t to);
/* Checks a new delivery to that origin, by the leader that owns state. */
void
unresponsive_check_delivery(struct sim *s, const struct state *state, uint16_t origin);
/* Checks the node's readiness at the end of an iteration of its loop. */
void unresponsive_check_ready(struct sim *s, const struct sim_node *n);

/* checker_stay.c */

/* Machine crashes may have undone what was committed, and only written. */
bool stay_may_be_undone(const struct sim *s);
/* A node writes a line into its log. */
void
stay_event(struct sim *s, struct sim_node *n, const char *event, const char *fields);
/* A client that listens is closed by a broker, or by its own node. */
void stay_closed_by_leader(struct sim *s, const struct sim_conn *c);
void stay_closed_by_node(struct sim *s, const struct sim_conn *c);
/* A word has passed, or (that message's delivery) is lost with its reign. */
void stay_passed(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc);
void stay_lost(struct sim *s, struct sim_conn *c, const struct uuid *id);
/* The reply to a request that was sent then is let out. */
void stay_check_owed(struct sim *s, const struct sim_conn *c, uint64_t sent_us);

#endif
