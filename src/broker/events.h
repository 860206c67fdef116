/* Events, as they are read: pages of the audit log and of the notices, and pushes to the
 * administrators who listen. holdfast-audit(7) has the JSON.
 *
 * Who may inspect a queue sees its events. Who may inspect only a subscription's topic
 * sees the starts and ends of its runs, without the actor. Events of access keys and of
 * the cluster are for who has the right admin on all names. */
#ifndef HF_BROKER_EVENTS_H
#define HF_BROKER_EVENTS_H

#include "base/json.h"
#include "rpc/access.h"
#include "rpc/rpc.h"

#define EVENTS_LISTENERS       256 /* a notice is offered to each */
#define EVENTS_QUEUE_LISTENERS 16  /* so that one login cannot take all places */

struct broker;
struct client;
struct stored_event;

/* All zero: sees nothing. */
struct viewer {
    bool is_operator;             /* sees all */
    uint32_t queue;               /* it is the administrator of this one */
    const struct access_key *key; /* or has these rights */
};

/* Writes the members "events", "last" and "more", and gives the last of these: the next
 * page is after "last". A page may be empty and not the last one. For a broker that leads;
 * it may be told when broker_barrier() is committed. */
bool broker_read_events(const struct broker *b,
                        const struct event_query *query,
                        const struct viewer *viewer,
                        struct json_writer *w);

/* Writes the newest lines of the audit log as elements of an array, the newest first. There
 * may be fewer than count where the viewer's lie far back. */
void broker_read_latest_audit(const struct broker *b,
                              uint32_t count,
                              const struct viewer *viewer,
                              struct json_writer *w);

/* What this node decided as the leader, for its metrics. */
struct event_totals {
    uint64_t added[EVENT_ACTION_COUNT];
    uint64_t dropped; /* for want of room */
};
const struct event_totals *broker_event_totals(const struct broker *b);

/* --- For src/broker --- */

/* ADMIN_AUDIT and ADMIN_NOTIFICATIONS: fills in the reply, or gives a failure. */
unsigned events_reply(struct broker *b, struct client *c, struct request *r) MUST_USE;
/* There is room for one more listener. */
bool events_may_listen(const struct broker *b, const struct client *c);
/* It listened under the leader before, and has those up to that one. */
void events_listen_again(struct broker *b, struct client *c, uint64_t last_event);
/* A new event of the open batch. */
void events_push(struct broker *b, const struct stored_event *e);

#endif
