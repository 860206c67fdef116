/* Topics and subscriptions: what operators decide about them. Replays and redrives are
 * runs (broker/task.h); settings, logins and deletion are those of any queue
 * (broker/broker.h).
 *
 * All are for a broker that leads, and give 0 or a failure (rpc/error.h), after
 * which nothing has changed. What they did rests on broker_barrier(). */
#ifndef HF_BROKER_TOPICS_H
#define HF_BROKER_TOPICS_H

#include "broker/broker.h"
#include "queue/subscription.h"
#include "queue/topic.h"

/* FAILURE_NAME, FAILURE_NAME_TAKEN, FAILURE_QUEUES, FAILURE_NO_DISK_SPACE. */
unsigned broker_create_topic(struct broker *b, const struct queue_spec *spec) MUST_USE;

struct subscription_spec {
    struct queue_spec queue; /* its dead-letter-queue does not count */
    struct slice topic;
    struct filter filter;
    /* It begins with what was accepted from that time on; 0: with the next message. */
    uint64_t from_ms;
};

/* Changes the settings of a new queue to those of a new subscription. */
void subscription_defaults(uint64_t *settings);
/* Makes NAME and NAME.dlq, which has the administrator's login of NAME and no other. The
 * failures of a topic, FAILURE_NO_TOPIC, FAILURE_TOPIC_FILTER, FAILURE_SUBSCRIPTIONS,
 * FAILURE_RANGE. */
unsigned broker_create_subscription(struct broker *b,
                                    const struct subscription_spec *spec) MUST_USE;
/* For all that it is given from now on. FAILURE_NO_SUBSCRIPTION, FAILURE_TOPIC_FILTER. */
unsigned broker_set_filter(struct broker *b,
                           const struct queue *q,
                           const struct filter *filter) MUST_USE;
/* A paused subscription gets no messages, and its runs are cancelled; what it has can
 * still be consumed. Resumed, it catches up. FAILURE_NO_SUBSCRIPTION. */
unsigned
broker_set_paused(struct broker *b, const struct queue *q, bool is_paused) MUST_USE;

#endif
