/* Creates and changes topics and subscriptions. Replays and redrives are tasks
 * (broker/task.h). Settings, credentials and deletion work as for any queue
 * (broker/broker.h).
 *
 * The broker functions here are for the leader only. They return 0, or an error code
 * (rpc/error.h) without changing anything. A reply must wait for broker_barrier(). */
#ifndef HF_BROKER_TOPICS_H
#define HF_BROKER_TOPICS_H

#include "broker/broker.h"
#include "queue/subscription.h"
#include "queue/topic.h"

/* Creates a topic. spec->name is its plain or stored name. Fails with FAILURE_NAME, FAILURE_NAME_TAKEN, FAILURE_QUEUES,
 * FAILURE_QUOTA_QUEUES or
 * FAILURE_NO_DISK_SPACE. */
unsigned broker_create_topic(struct broker *b, const struct queue_spec *spec) MUST_USE;

struct subscription_spec {
    struct queue_spec queue; /* Its dead-letter-queue setting is ignored. */
    struct slice topic;
    struct filter filter;
    /* The subscription starts with the messages accepted from this time on, or with the
     * next message if this is 0. */
    uint64_t from_ms;
};

/* Overwrites queue defaults with the defaults for a subscription. */
void subscription_defaults(uint64_t *settings);
/* Creates the subscription NAME and the queue NAME.dlq, which gets only NAME's admin
 * credentials. Fails with the errors of broker_create_topic(), or with
 * FAILURE_NO_TOPIC, FAILURE_TOPIC_FILTER, FAILURE_SUBSCRIPTIONS or FAILURE_RANGE. */
unsigned broker_create_subscription(struct broker *b,
                                    const struct subscription_spec *spec) MUST_USE;
/* Sets the filter for all messages that enter the subscription from now on. Fails with
 * FAILURE_NO_SUBSCRIPTION or FAILURE_TOPIC_FILTER. */
unsigned broker_set_filter(struct broker *b,
                           const struct queue *q,
                           const struct filter *filter) MUST_USE;
/* Pauses or resumes a subscription. Pausing stops new messages and cancels its tasks,
 * but existing messages can still be consumed. A resumed subscription catches up from
 * the archive. Fails with FAILURE_NO_SUBSCRIPTION. */
unsigned
broker_set_paused(struct broker *b, const struct queue *q, bool is_paused) MUST_USE;

#endif
