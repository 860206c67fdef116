/* Metrics text: the families of topics, subscriptions and events. Pure, as metrics_text.c. */
#include "node/metrics.h"

#include "queue/events.h"
#include "wire/prometheus.h"

#include <stddef.h>

struct family {
    const char *name;
    enum prom_type type;
    size_t offset; /* of a uint64_t in struct metrics_queue */
    const char *help;
};

#define FIELD(field) offsetof(struct metrics_queue, field)

static const struct family OF_TOPICS[] = {
    {"holdfast_topic_published_total", PROM_COUNTER, FIELD(totals.received),
     "Messages published to the topic."},
    {"holdfast_topic_subscriptions", PROM_GAUGE, FIELD(topic.subscriptions),
     "Subscriptions of the topic."},
    {"holdfast_topic_archive_bytes", PROM_GAUGE, FIELD(topic.archive_bytes),
     "Size of the topic's archive, on each node."},
    {"holdfast_topic_archive_oldest_timestamp_seconds", PROM_GAUGE,
     FIELD(topic.oldest_secs),
     "UNIX time at which the oldest message of the archive was accepted; 0 without "
     "one."},
    {.name = NULL},
};

static const struct family OF_SUBSCRIPTIONS[] = {
    {"holdfast_subscription_lag_messages", PROM_GAUGE, FIELD(subscription.lag),
     "Messages of the topic, wanted or not, that a full or paused subscription has yet "
     "to come to."},
    {"holdfast_subscription_paused", PROM_GAUGE, FIELD(subscription.paused),
     "1 while the subscription is paused."},
    {"holdfast_subscription_missed_messages", PROM_GAUGE, FIELD(subscription.missed),
     "Messages of the topic, wanted or not, that had left the archive when the "
     "subscription came to them."},
    {"holdfast_subscription_dead_letters", PROM_GAUGE, FIELD(subscription.dead),
     "Dead letters that the subscription has."},
    {"holdfast_subscription_replayed_total", PROM_COUNTER, FIELD(totals.replayed),
     "Messages that replays have brought."},
    {.name = NULL},
};

static void
put_family(struct prom *p,
           const struct metrics *m,
           const struct family *family,
           enum metrics_kind kind)
{
    prom_family(p, family->name, family->type, family->help);
    if (family->type == PROM_GAUGE && m->replica.log.role != RLOG_LEADER)
        return;
    for (uint32_t i = 0; i < m->queue_count; i++) {
        const struct metrics_queue *q = &m->queues[i];
        if (q->kind != kind)
            continue;
        prom_begin(p);
        if (kind == METRICS_SUBSCRIPTION)
            prom_label(p, "subscription", q->name);
        prom_label(p, "topic", kind == METRICS_TOPIC ? q->name : q->subscription.topic);
        prom_u64(p,
                 *(const uint64_t *)(const void *)((const char *)q + family->offset));
    }
}

static void
put_events(struct prom *p, const struct event_totals *totals)
{
    prom_family(p, "holdfast_notices_total", PROM_COUNTER,
                "Notices given by this node as the leader, by action.");
    for (enum event_action action = 0; action < EVENT_ACTION_COUNT; action++) {
        if (!events_action_is_in(action, EVENTS_NOTICES))
            continue;
        prom_begin(p);
        prom_label(p, "action", events_action_name(action));
        prom_u64(p, totals->added[action]);
    }
    prom_single(p, "holdfast_events_dropped_total", PROM_COUNTER,
                "Lines of the audit log and notices that made room for newer ones "
                "while this node led.",
                totals->dropped);
}

void
metrics_put_topics(struct prom *p, const struct metrics *m)
{
    for (const struct family *family = OF_TOPICS; family->name != NULL; family++)
        put_family(p, m, family, METRICS_TOPIC);
    for (const struct family *family = OF_SUBSCRIPTIONS; family->name != NULL; family++)
        put_family(p, m, family, METRICS_SUBSCRIPTION);
    put_events(p, &m->events);
}
