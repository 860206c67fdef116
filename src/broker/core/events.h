/* Reads pages of the audit log and of notifications, and pushes notifications to
 * subscribed admin clients. holdfast-audit(7) describes the JSON.
 *
 * A viewer that may inspect a queue sees that queue's events. A viewer that may inspect
 * only a subscription's topic sees the starts and ends of the subscription's tasks,
 * without the actor. Events about access keys and the cluster require the admin
 * permission on all names. */
#ifndef HF_BROKER_EVENTS_H
#define HF_BROKER_EVENTS_H

#include "base/json/json.h"
#include "rpc/access.h"
#include "rpc/rpc.h"

/* The maximum number of clients that may subscribe to notifications. It is limited
 * because each notification is encoded separately for each of them. */
#define EVENTS_LISTENERS       256
/* The limit on subscribed clients per queue, so that one queue cannot use up
 * EVENTS_LISTENERS. */
#define EVENTS_QUEUE_LISTENERS 16

struct broker;
struct client;
struct stored_event;

/* Identifies who reads events, which determines the events that are visible. A zeroed
 * viewer sees nothing. */
struct viewer {
    bool is_operator; /* If set, the viewer is an operator and sees all events. */
    uint64_t queue;   /* The id of the queue that the viewer administers. */
    /* If not NULL, this access key's permissions apply instead of `queue`. */
    const struct access_key *key;
};

/* Writes one page of the events that match `query` and that `viewer` may see, as the
 * JSON members "events", "last" and "more". Returns the value of "more", which is
 * true if another page follows. That page starts after the event number "last". A
 * page may be empty even if more pages follow. "after_ms", "last_ms" and "evicted" are
 * described in holdfast-protocol(7).
 *
 * Leader only. Send the result only after the batch from broker_barrier() is
 * committed. */
bool broker_read_events(const struct broker *b,
                        const struct event_query *query,
                        const struct viewer *viewer,
                        struct json_writer *w);

enum latest_events { LATEST_AUDIT, LATEST_LEADER_CHANGES };

/* Writes up to count events as array elements, newest first. The scan is bounded,
 * so older events that the viewer may see can be missing. */
void broker_read_latest(const struct broker *b,
                        enum latest_events which,
                        uint32_t count,
                        const struct viewer *viewer,
                        struct json_writer *w);

/* Counts of the events that this node added as the leader, for metrics. */
struct event_totals {
    uint64_t added[EVENT_ACTION_COUNT];
    uint64_t dropped; /* Old events evicted to make space. */
};

/* Returns the event counters, which the broker owns. */
const struct event_totals *broker_event_totals(const struct broker *b);

/* --- Private to src/broker --- */

/* Handles ADMIN_AUDIT and ADMIN_NOTIFICATIONS. Fills in the reply and returns 0, or
 * returns FAILURE_LISTENERS if too many clients are subscribed. */
enum failure events_reply(struct broker *b, struct client *c, struct request *r) MUST_USE;
/* Returns true if the limits allow this client to subscribe to notifications. */
bool events_may_listen(const struct broker *b, const struct client *c);
/* Renews a client's subscription to notifications after a failover, and pushes the
 * notifications numbered above last_event. */
void events_listen_again(struct broker *b, struct client *c, uint64_t last_event);
/* Pushes a new event of the open batch to the subscribed clients, if it is a
 * notification. */
void events_push(struct broker *b, const struct stored_event *e);

#endif
