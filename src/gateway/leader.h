/* Hub: the leader's end of all gateways, its own too (gateway.h has the picture). It hands what
 * they ask to the broker, and each what the broker has for its clients. It waits in three
 * places, each time for a short while at most:
 *
 *  - When a reign begins, requests wait until the nodes that have elected it have attached
 *    their clients: so subscribers have their places before the first message comes.
 *  - Sessions that are worth nothing without their connection wait for the other nodes that may
 *    be alive, for LIMIT_STAY_MS at most.
 *  - Nobody is told of a change of queues, logins, settings or keys before the nodes that keep
 *    up have applied it, for their doors decide by it.
 *
 * A gateway is paused when its link goes down, or when it has echoed no heartbeat of the last
 * election timeout (channel.h). Its clients stay, but the broker gives them no new messages, and
 * the messages in RECEIVE replies that were not sent yet are released. The next echo resumes it.
 *
 * A gateway is given up, and its clients end as if their connections had, when its process is
 * gone, or it is silent: for LIMIT_STAY_MS, or for LIMIT_PROBE_MS after its link went down. A
 * client of a silent one that wants its session elsewhere ends after LIMIT_PROBE_MS.
 * Pure; core thread only. */
#ifndef HF_GATEWAY_LEADER_H
#define HF_GATEWAY_LEADER_H

#include "broker/broker.h"
#include "gateway/gateway.h"

struct hub;

struct hub_options {
    struct broker *broker; /* these two are borrowed */
    struct gateway *own;
    uint64_t election_ms;
    struct gateway_sender sender;
};

struct hub *hub_new(const struct hub_options *options);
void hub_free(struct hub *h); /* NULL is fine; no reign may be under way */

/* The broker has begun to lead, in that reign. log: as it is now, with the EPOCH applied. */
void hub_begin(struct hub *h,
               uint64_t reign,
               const struct rlog_status *log,
               uint64_t now_ms);
/* It is about to stop. All channels end without a word. */
void hub_end(struct hub *h);

/* At any time: what cluster.h's callbacks say. */
void hub_peer_up(struct hub *h, uint64_t peer);
void hub_peer_down(struct hub *h, uint64_t peer, bool was_refused, uint64_t now_ms);
/* A HELLO, UP or USAGE. frame is borrowed. ST_INVALID. */
enum status hub_receive(struct hub *h,
                        uint64_t peer,
                        const struct gateway_head *head,
                        struct blob *frame,
                        uint64_t now_ms) MUST_USE;

/* --- In a reign. No event may reach the broker by the first three while it takes none --- */

/* The begin of a turn: who is given up, and which waits are over. */
void hub_turn(struct hub *h, uint64_t now_ms);
/* Hands one parcel of this node's own clients to the broker, or of another node's. False:
 * there is none. */
bool hub_take_own(struct hub *h);
bool hub_take_other(struct hub *h);
bool hub_has_requests(const struct hub *h);
/* The end of a turn. What the broker lets out goes to its gateways; but what is no gateway's,
 * and commands that the node is to run first (admin/json_request.h), go to out. committed: the log
 * index that the broker knows; 0 while it is held. */
void
hub_flush(struct hub *h, uint64_t committed, uint64_t now_ms, struct mail_chain *out);
/* The node's answer to such a command; takes it. At any time. */
void hub_give(struct hub *h, struct parcel *parcel);
uint64_t hub_deadline(const struct hub *h);
/* A committed batch of which nobody may be told yet. */
bool hub_holds(const struct hub *h, uint64_t batch);
/* Of the gateway on that node; false: it has no channel. */
bool hub_origin(const struct hub *h,
                uint64_t peer,
                uint16_t *ret_origin,
                uint64_t *ret_gateway) MUST_USE;

#endif
