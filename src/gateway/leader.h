/* Hub: the leader's end of all gateways, its own too (gateway.h has the picture). It hands what
 * they ask to the broker, and each what the broker has for its clients. It waits in three
 * places, each time for a short while at most:
 *
 *  - When a reign begins, requests wait until the nodes that have elected it have attached
 *    their clients: so subscribers have their places before the first message comes.
 *  - Sessions that are worth nothing without their connection wait for the other nodes that may
 *    be alive, for LIMIT_FAILOVER_WAIT_MS at most.
 *  - Nobody is told of a change of queues, logins, settings or keys before the nodes that keep
 *    up have applied it, for their doors decide by it.
 *
 * A gateway is paused when its link goes down, or when it has echoed no heartbeat of the last
 * election timeout (channel.h). Its clients stay, but the broker gives them no new messages, and
 * the messages in RECEIVE replies that were not sent yet are released. The next echo resumes it.
 *
 * A gateway is given up, and its clients end as if their connections had, when its process is
 * gone, or it is silent: for LIMIT_FAILOVER_WAIT_MS, or for LIMIT_PROBE_MS after its link went down. A
 * client of a silent one that wants its session elsewhere ends after LIMIT_PROBE_MS.
 * Pure; core thread only. */
#ifndef HF_GATEWAY_LEADER_H
#define HF_GATEWAY_LEADER_H

#include "broker/broker.h"
#include "gateway/gateway.h"

struct leader_side;

struct gateway_leader_options {
    struct broker *broker; /* these two are borrowed */
    struct gateway *own;
    uint64_t election_ms;
    struct gateway_sender sender;
};

struct leader_side *gateway_leader_new(const struct gateway_leader_options *options);
void gateway_leader_free(
    struct leader_side *h); /* NULL is fine; no reign may be under way */

/* The broker has begun to lead, in that reign. log: as it is now, with the EPOCH applied. */
void gateway_leader_begin(struct leader_side *h,
                          uint64_t epoch,
                          const struct rlog_status *log,
                          uint64_t now_ms);
/* It is about to stop. All channels end without a word. */
void gateway_leader_end(struct leader_side *h);

/* At any time: what cluster.h's callbacks say. */
void gateway_leader_peer_up(struct leader_side *h, uint64_t peer);
void gateway_leader_peer_down(struct leader_side *h,
                              uint64_t peer,
                              bool was_refused,
                              uint64_t now_ms);
/* A HELLO, UP or USAGE. frame is borrowed. ST_INVALID. */
enum status gateway_leader_receive(struct leader_side *h,
                                   uint64_t peer,
                                   const struct gateway_header *header,
                                   struct blob *frame,
                                   uint64_t now_ms) MUST_USE;

/* --- In a reign. No event may reach the broker by the first three while it takes none --- */

/* The begin of a turn: who is given up, and which waits are over. */
void gateway_leader_tick(struct leader_side *h, uint64_t now_ms);
/* Hands one parcel of this node's own clients to the broker, or of another node's. False:
 * there is none. */
bool gateway_leader_forward_local(struct leader_side *h);
bool gateway_leader_forward_remote(struct leader_side *h);
bool gateway_leader_has_requests(const struct leader_side *h);
/* The end of a turn. What the broker lets out goes to its gateways; but what is no gateway's,
 * and commands that the node is to run first (admin/json_request.h), go to out. committed: the log
 * index that the broker knows; 0 while it is held. */
void gateway_leader_flush(struct leader_side *h,
                          uint64_t committed,
                          uint64_t now_ms,
                          struct mail_list *out);
/* The node's answer to such a command; takes it. At any time. */
void gateway_leader_deliver(struct leader_side *h, struct rpc_msg *rpc);
uint64_t gateway_leader_deadline(const struct leader_side *h);
/* A committed batch of which nobody may be told yet. */
bool gateway_leader_is_holding(const struct leader_side *h, uint64_t batch);
/* Of the gateway on that node; false: it has no channel. */
bool gateway_leader_origin(const struct leader_side *h,
                           uint64_t peer,
                           uint16_t *ret_origin,
                           uint64_t *ret_gateway) MUST_USE;

#endif
