/* Adds notifications, which are the events that tell operators about something that nobody has
 * requested, such as new dead letters or a change of the leader. The end of a task and the trim of
 * an archive are also audit events, so broker/core/audit.h adds those. */
#ifndef HF_BROKER_NOTIFICATIONS_H
#define HF_BROKER_NOTIFICATIONS_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* Adds the notification that this node has replaced the node `previous` as the leader, after it
 * has known none for leaderless_ms. */
void broker_notify_leader(
    struct broker *b, uint64_t previous, uint64_t term, const char *reason, uint64_t leaderless_ms);

/* The functions below are private to src/broker. */

/* Sets the queue's notification timer if there is something to report to operators: new
 * dead letters, messages that expired undelivered, or topic messages that a subscription
 * missed because they left the archive first.
 * The first notification is due immediately, and the next ones follow within seconds. If the
 * queue keeps failing, they are aggregated into one per notification-interval-secs. */
void notifications_schedule(struct broker *b, struct leader_queue *lq);
/* Adds the notifications that are due when TIMER_NOTIFICATION fires. */
void notifications_send(struct broker *b, struct leader_queue *lq);

/* Adds the notification msg.expired if q, which the cluster is about to delete, has dropped messages
 * because their dead-letter route led nowhere. The open batch must have is_sync set. */
void notify_unroutable(struct broker *b, const struct queue *q);

/* Adds the notification msg.unroutable about the first message of a series, as an action of the
 * cluster. The open batch must have is_sync set. */
void notify_unroutable_bin(struct broker *b, const struct queue *bin);

/* Adds the notification queue.ended if bins have unreported messages of ended queues, and the last
 * such notification is at least an hour old. */
void notify_ended_queues(struct broker *b);

#endif
