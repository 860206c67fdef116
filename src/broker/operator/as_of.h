/* Fixes the messages that a dry run counts, so that a later command acts on no others.
 *
 * The dry run takes a struct as_of, waits until as_of_has_passed(), and counts with it. The client
 * gets it as a text and sends that back with the real command, which selects only the messages that
 * as_of_includes(). The leader stores nothing in between.
 *
 * Most fields mean nothing to another leader, so a failover makes an as_of outdated. A task that has
 * already started keeps its selection (struct task_as_of).
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_AS_OF_H
#define HF_BROKER_AS_OF_H

#include "queue/state.h"

/* The lags of further subscriptions are neither counted nor purged. */
#define AS_OF_LAGS_MAX 32

struct broker;
struct scan_range;
struct subscription;

struct as_of {
    uint64_t queue; /* The queue's number. */
    /* A digest of the leadership, and of what decides where the queue's messages are: its
     * dead-letter queue, its subscriptions and its import. */
    uint64_t setup;
    uint64_t before_ms; /* Every later change of a message has at least this timestamp. */
    /* The queue's next_order. It identifies the later copies from an archive, whose times are old. */
    uint64_t order;
    uint64_t batch;   /* The open batch. An append in an earlier batch has no later message. */
    uint64_t entered; /* How many messages have ever entered the queue and its NAME.dlq. */
    uint64_t delayed; /* The result of senders_count_delayed(). Only a deletion sets it. */
    struct uuid last; /* If a maximum has ended the count, the last id that it covers. Else zero. */
    uint32_t lag_count;
    struct as_of_lag {
        uint64_t topic; /* The topic's number. */
        uint64_t end;   /* The sequence number of the topic's next message. */
    } lags[AS_OF_LAGS_MAX];
};

/* Describes the present state of q. */
void as_of_take(const struct broker *b, const struct queue *q, struct as_of *ret_as_of);

/* Returns true once no change can get a timestamp before as_of->before_ms any more. That takes a
 * millisecond and the end of the open batch. */
bool as_of_has_passed(const struct broker *b, const struct as_of *as_of);

/* Returns true if this leader has taken as_of from q, and the setup of q is still the same. */
bool as_of_is_current(const struct broker *b, const struct queue *q, const struct as_of *as_of);

/* Returns true if m was in its present queue and state when as_of was taken, or if as_of is NULL.
 * With includes_lag, a message that was then in the lag of its queue counts too. */
bool as_of_includes(const struct as_of *as_of, const struct message *m, bool includes_lag);

/* Returns the last id that an operation on the range must visit. as_of may be NULL. */
struct uuid as_of_last_id(const struct as_of *as_of, const struct scan_range *range);

/* Returns how much of the subscription's present lag it already had when as_of was taken, or all
 * of that lag if as_of is NULL. */
uint64_t as_of_lag(const struct as_of *as_of, const struct subscription *sub);

/* Returns true if deleting q could now affect a message that has arrived after as_of was taken. */
bool as_of_has_arrivals(const struct state *s, const struct queue *q, const struct as_of *as_of);

/* Appends the text form, which is base64. */
void as_of_format(const struct as_of *as_of, struct bytes *out);

/* Parses the output of as_of_format(). Returns false if the text is malformed. */
bool as_of_parse(struct slice text, struct as_of *ret_as_of) MUST_USE;

#endif
