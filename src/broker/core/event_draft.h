/* Builds one event for broker/core/audit.c or broker/core/notifications.c. The caller begins a
 * draft, writes the details with the draft's JSON writer, and finishes it. */
#ifndef HF_BROKER_EVENT_DRAFT_H
#define HF_BROKER_EVENT_DRAFT_H

#include "base/json/json.h"
#include "queue/state.h"

struct broker;
struct subscription;

/* The member of the details that has the old values of what an event changes. It comes last. */
#define EVENT_PREVIOUS "previous"

/* An event under construction. */
struct event_draft {
    struct record_event fields;
    struct bytes details;
    struct json_writer w;
};

/* Starts building an event about q, which may be NULL.
 *
 * If q is NAME.dlq, the dead-letter queue of the dedicated queue NAME, an audit event
 * is recorded for NAME instead. Clients that may inspect NAME can then see the event.
 * If the event's queue has exactly one subscription, the event also names that
 * subscription's topic. */
void event_begin(const struct broker *b,
                 struct event_draft *d,
                 enum event_action action,
                 const struct queue *q);
/* Starts an event about `count` messages of a bin. The event names the bin's source. */
void event_begin_for_bin(const struct broker *b,
                         struct event_draft *d,
                         enum event_action action,
                         const struct queue *bin,
                         uint64_t count);

/* Names the topic of sub in the event. Does nothing if sub is NULL. */
void event_set_topic(struct event_draft *d, const struct subscription *sub);
/* Adds a number to the details, unless it is 0. */
void event_put_unless_zero(struct event_draft *d, const char *name, uint64_t value);

/* Adds the event to the open batch, which must have is_sync set, and frees the details. Omits the
 * routine events of short-lived queues, and actions that the cluster's format version lacks. */
void event_finish(struct broker *b, struct event_draft *d);

#endif
