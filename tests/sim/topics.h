/* The simulated clients of topics, and their checks.
 *
 * One publisher sends to the topic "news" and retries each message until it is
 * confirmed, so message n has the sequence number n. Its key is n % 3, and its kind is
 * "odd" or "even". Each subscription has one consumer. A second topic, "noise", has
 * durability 1 and a small archive. Only the comparisons of states and archives check
 * that topic. */
#ifndef HF_SIM_TOPICS_H
#define HF_SIM_TOPICS_H

#include "rpc/api_request.h"
#include "tests/sim/sim.h"

#define NEWS_MESSAGES 400
#define NEWS_KEYS     3

struct sim_client;

enum news_role {
    NEWS_SMALL, /* A subscription that is often full and sometimes paused. */
    NEWS_ODD,   /* A subscription with a filter and one replay. */
    /* A subscription that is created later and starts at the first message. Its
     * messages are dead-lettered and redriven. */
    NEWS_LATE,
    NEWS_SUBSCRIPTIONS,
    /* The publisher, which also acts as the operator. */
    NEWS_PUBLISHER = NEWS_SUBSCRIPTIONS,
};

/* A consumer's progress through the new or the replayed messages of one key. */
struct news_stream {
    uint64_t last; /* The sequence number of the last message received, or 0. */
    bool may_be_deleted;
    bool is_deleted;
};

struct topic_client {
    enum news_role role;
    uint64_t conn; /* The connection with a pending request, or 0. */
    uint64_t asked_us;
    struct api_receipt_handle handle;
    /* The progress record (stream) whose last message was received with the receipt
     * handle in `handle`, or NULL. */
    struct news_stream *held;
};

struct news {
    uint64_t confirmed;
    /* The time from which each subscription starts, or 0 if the archive was complete when the
     * subscription was created. */
    uint64_t start_ms[NEWS_SUBSCRIPTIONS];
    /* The start of the time range to replay, or 0 until it is chosen. */
    uint64_t from_ms;
    uint64_t before_ms;
    struct news_stream streams[NEWS_SUBSCRIPTIONS][2][NEWS_KEYS];
    struct {
        struct uuid id;
        /* The message's timestamp, or 0 until a consumer receives it. */
        uint64_t received_ms;
        /* True if the consumer of NEWS_LATE has sent a delete for the message. */
        bool may_be_deleted;
    } messages[NEWS_MESSAGES + 1];
};

/* client_topics.c */
const char *news_name(enum news_role role);

/* Returns the queue that this role uses, or NULL if it does not exist. */
const struct queue *news_queue(const struct state *state, enum news_role role);
void topics_wake(struct sim *s, struct sim_client *c);

/* Handles a reply that has reached a topic client. */
void topics_got(struct sim *s, struct sim_client *c, const struct api_request *api_request);

/* checker_topics.c */
/* Checks a message that a consumer has received. Returns the struct news_stream that
 * tracks the consumer's progress for the message's key. */
struct news_stream *topics_seen(struct sim *s, enum news_role role, const struct api_message *m);
/* Checks a message that the leader is about to deliver. */
void topics_check_delivery(struct sim *s, const struct message *m);

/* Checks that the archive has what the subscriptions need, and that each message of NEWS_LATE is
 * in exactly one queue. */
void topics_check_state(struct sim *s, const struct sim_node *n);

/* Checks that all subscriptions are drained without gaps. */
void topics_finish(struct sim *s, const struct state *state);

#endif
