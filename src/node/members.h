/* Tracks this node's membership (voter, standby, joining or removed), and updates the
 * peer links when the members change. Core thread only. */
#ifndef HF_NODE_MEMBERS_H
#define HF_NODE_MEMBERS_H

#include "node/node.h"

/* Returns the newest member list in the log, even if it is uncommitted. If the log has no
 * member list, returns the list that the peers have reported to a blank node
 * (raft/bootstrap.h), or else initial-cluster. */
void node_members(const struct node *n, struct rlog_members *ret_members);
/* Handles a peer with another history, as cluster_callbacks.other_history_cb. The node becomes split
 * if the peer proves that this node's history is the wrong one. */
void node_on_other_history(struct node *n, const struct cluster_refused *peer, bool is_dialled);
/* Handles the history id that the node has stored, as replica_callbacks.history_cb. */
void node_on_history_id(struct node *n, bool must_reopen);
/* Calls replica_meet_peer() with the history id in the peer's hello. */
bool node_meet_peer(struct node *n, uint64_t peer) MUST_USE;
/* Returns true if the data directory was created by `cluster join` and the node has not
 * yet received a member list. */
bool node_is_joining(const struct node *n);
/* Returns the feature bits for this node's hello frame. */
uint64_t node_features(const struct node *n);
/* Updates the peer links to match the members, and detects whether this node was
 * removed from the cluster. A removed node logs an error and accepts no clients. Call
 * it in every iteration. */
void node_watch_members(struct node *n, uint64_t now_ms);
/* Returns the highest format version that every member is known to support. A member
 * that has not connected since this node started counts as FORMAT_VERSION_FIRST. */
uint32_t node_common_format_version(const struct node *n);
/* Returns the highest format version that a member supports, or 0 if the member has not
 * connected since this node started. */
uint32_t node_max_format_version(const struct node *n, uint64_t id);
/* Returns this node's membership as a static string: "voter", "standby", "joining" (it
 * has no data yet), "removed" or "split" (see node.is_split). */
const char *node_membership(const struct node *n);

#endif
