/* Fills in the fields that all events have, and adds an event to the log and the state. */
#include "broker/core/event_draft.h"

#include "broker/core/events.h"
#include "broker/core/internal.h"
#include "queue/events.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <string.h>

void
event_set_topic(struct event_draft *d, const struct subscription *sub)
{
    if (sub == NULL)
        return;
    d->fields.topic = sub->topic->number;
    d->fields.topic_name = slice_from_text(sub->topic->name);
}

void
event_begin(const struct broker *b,
            struct event_draft *d,
            enum event_action action,
            const struct queue *q)
{
    *d = (struct event_draft){.fields.at_ms = b->clock.time_ms};
    d->fields.action = (uint8_t)action;
    d->fields.actor_kind = b->actor.kind;
    d->fields.via = b->actor.via;
    d->fields.actor = slice_of(b->actor.name, b->actor.name_size);
    d->fields.person = slice_from_text(b->actor.person);
    d->fields.address = slice_of(b->actor.address.text, b->actor.address.size);
    json_write_begin(&d->w, &d->details);
    if (q == NULL)
        return;
    const struct queue *owner = queue_of_dlq(b->state, q);
    if (owner != NULL && events_action_is_in(action, EVENTS_AUDIT)) {
        json_put_string(&d->w, "queue", q->name);
        q = owner;
    }
    d->fields.queue = q->number;
    d->fields.name = slice_from_text(q->name);
    event_set_topic(d, queue_only_subscription(b->state, q));
}

/* Returns true if the end of q removes messages that somebody may miss. */
static bool
has_lasting_messages(const struct queue *q)
{
    return q->counts.durable > 0 && !queue_is_disposable(q) &&
           !slice_begins_with(virtual_host_split(slice_from_text(q->name)).name, "amq.gen");
}

/* Returns true if the event reports the routine creation or deletion of a short-lived
 * queue or topic, which exists only while its clients are connected. Such events are so
 * frequent that they would displace all others from the audit log. */
static bool
is_routine(const struct broker *b, const struct record_event *event)
{
    const struct queue *q = state_queue_by_name(b->state, event->name);
    enum event_action action = event->action;
    return (action == EVENT_QUEUE_CREATE || action == EVENT_QUEUE_DELETE ||
            action == EVENT_TOPIC_CREATE || action == EVENT_TOPIC_DELETE ||
            action == EVENT_SUBSCRIPTION_CREATE) &&
           (event->via == VIA_AMQP || event->actor_kind == ACTOR_CLUSTER) && q != NULL &&
           q->is_transient && q->schedules == NULL &&
           !(action == EVENT_QUEUE_DELETE && has_lasting_messages(q));
}

/* Drops the previous values if the details are too large with them. The marker cannot occur within a
 * JSON string, where quotes are escaped. */
static void
shorten(struct bytes *details)
{
    static const char marker[] = ",\"" EVENT_PREVIOUS "\":{";
    const uint8_t *at = details->size > EVENT_DETAILS_BYTES
                            ? memmem(details->data, details->size, marker, strlen(marker))
                            : NULL;
    if (at != NULL)
        details->size = (size_t)(at - details->data);
}

void
event_finish(struct broker *b, struct event_draft *d)
{
    struct record record;
    shorten(&d->details);
    /* A cluster records a new action from the moment at which all its nodes know that action. */
    if (is_routine(b, &d->fields) ||
        !format_has(b->state->format_version, event_action_since(d->fields.action))) {
        bytes_fini(&d->details);
        return;
    }
    record.type = RECORD_EVENT;
    record.queue = 0;
    record.event = d->fields;
    /* Replace details that are too large. They would make the record invalid, and it is
     * too late to reject the change that the event describes. */
    record.event.details = d->details.size <= EVENT_DETAILS_BYTES
                               ? slice_of(d->details.data, d->details.size)
                               : slice_from_text("\"truncated\":true");
    assert(batch_slot(&b->batches, batch_open_number(b))->is_sync);
    /* Encode the record before events_add(), which may evict an old event that the
     * record's fields point into. */
    batch_add(b, NULL, &record);
    work_charge(b, 8 * WORK_DECISION_STEPS); /* The cost of formatting the event. */
    b->event_totals.dropped += events_add(b->state, &record.event);
    b->event_totals.added[d->fields.action]++;
    events_push(b, events_newest(b->state));
    bytes_fini(&d->details);
}

void
event_put_unless_zero(struct event_draft *d, const char *name, uint64_t value)
{
    if (value != 0)
        json_put_u64(&d->w, name, value);
}

void
event_begin_for_bin(const struct broker *b,
                    struct event_draft *d,
                    enum event_action action,
                    const struct queue *bin,
                    uint64_t count)
{
    event_begin(b, d, action, NULL);
    d->fields.queue = bin->bin->source;
    d->fields.name = slice_from_text(bin->bin->source_name);
    json_put_u64(&d->w, "count", count);
    json_put_string(&d->w, "bin", bin->name);
}
