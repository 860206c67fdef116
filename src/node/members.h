/* Node: what it is to the cluster: voter, stand-by, new, removed; keeps the links in
 * step with the members. Core thread. */
#ifndef HF_NODE_MEMBERS_H
#define HF_NODE_MEMBERS_H

#include "node/node.h"

/* Whom to dial, in the beginning and later; 0 entries known: initial-cluster. */
void node_members(const struct node *n, struct rlog_members *ret_members);
/* A peer has said who it is. If it has more than data init made and this node has not,
 * this may be a voter that lost its disk: it gets all before it votes again. */
void node_on_peer_hello(struct node *n, uint64_t peer);
/* Logins that were verified here, to the other nodes: once a turn what
 * is new, and all of them to one that came up. */
void node_send_new_logins(struct node *n);
void node_send_logins(struct node *n, uint64_t peer);
/* It was made to join, and has nothing yet: it knows no members. */
bool node_is_joining(const struct node *n);
/* What the hello says. */
uint64_t node_features(const struct node *n);
/* Once a turn: the links follow the members; a node that was removed is told so in the
 * log and takes no clients. */
void node_watch_members(struct node *n, uint64_t now_ms);
/* Returns the highest format version that every member is known to support. A member
 * that has not connected since this node started counts as FORMAT_VERSION_FIRST. */
uint32_t node_common_format_version(const struct node *n);
/* Returns the highest format version that a member supports, or 0 if the member has not
 * connected since this node started. */
uint32_t node_max_format_version(const struct node *n, uint64_t id);
/* "voter", "stand-by", "joining" (it has nothing yet), "removed" (the others say so).
 */
const char *node_membership(const struct node *n);

#endif
