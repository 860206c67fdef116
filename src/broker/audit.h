/* Audit: the leader says what it decides, and for whom, in events (queue/events.h).
 * broker/events.h has who reads them.
 *
 * Nobody passes an actor from function to function: the broker has a current one, which
 * is set where a request comes in. */
#ifndef HF_BROKER_AUDIT_H
#define HF_BROKER_AUDIT_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* Copies it. What is decided from now on is this actor's, until the next call of this or
 * of broker_tick(). NULL: the cluster's. broker_handle() does it for its parcels. */
void broker_set_actor(struct broker *b, const struct actor *actor);

/* --- For src/broker. Each adds an event to the open batch, which the caller has begun as
 * one that is synced: an event that was read must never be lost. --- */

/* Of a record that changes or deletes something, before it is applied; most have none. */
void audit_record(struct broker *b, const struct record *record);
void audit_format_version(struct broker *b);
/* A new queue, topic or subscription. */
void audit_creation(struct broker *b, const struct queue *q);
/* EVENT_FILTER, EVENT_PAUSE or EVENT_RESUME, once it is applied. */
void
audit_subscription(struct broker *b, const struct queue *q, enum event_action action);
/* A purge or redrive of so many messages. is_by_text: they were chosen by a consumer's
 * text, which is not for every reader of the log. */
void audit_bulk(struct broker *b,
                const struct queue *q,
                const struct record_bulk *bulk,
                bool is_by_text,
                uint32_t count);
/* A start or an end. A run that ends by itself ends in the name of who started it. */
void audit_task(struct broker *b,
                const struct queue *q,
                const struct queue_task *task,
                bool is_by_text);
/* Archives have made room on the disks: an event for each part with shed_bytes. */
void audit_space_trims(struct broker *b);
/* EVENT_TRIMMED or EVENT_DROP of one topic, once it is applied. */
void audit_trim(struct broker *b,
                const struct queue *q,
                enum event_action action,
                uint64_t size_bytes);

/* Dead letters and missed messages: the first notice at once, then one in notification-interval-secs for
 * all that came meanwhile. Sets the part's timer if there is something to tell. */
void notifications_schedule(struct broker *b, struct leader_queue *lq);
/* TIMER_NOTIFICATION. */
void notifications_send(struct broker *b, struct leader_queue *lq);

#endif
