/* Tracks this node's membership (voter, standby, joining or removed), and updates the
 * peer links when the members change. Core thread only. */
#ifndef HF_NODE_MEMBERS_H
#define HF_NODE_MEMBERS_H

#include "node/node.h"

/* Returns the newest member list in the log, even if it is uncommitted. If the log has no
 * member list, returns the list that the peers have reported to a blank node
 * (raft/bootstrap.h), or else initial-cluster. */
void node_members(const struct node *n, struct rlog_members *ret_members);
/* Handles the hello of a peer.
 *
 * If this node's data directory is freshly initialized but the peer's is not, this
 * node may be a voter that lost its disk. The node is then marked as empty and does
 * not vote until it has caught up. The node stops with a failure if that mark cannot
 * be written. */
void node_on_peer_hello(struct node *n, uint64_t peer);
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
 * has no data yet), "removed" or "split" (it has formed a second cluster). */
const char *node_membership(const struct node *n);

#endif
