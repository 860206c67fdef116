/* A fixture with the topic "news", its subscription "demo" and an archive. */
#ifndef HF_TESTS_BROKER_NEWS_H
#define HF_TESTS_BROKER_NEWS_H

#include "broker/lifecycle/topics.h"
#include "broker/operator/task.h"
#include "tests/unit/broker/support/api_helpers.h"

#define HOUR_MS UINT64_C(3600000)

/* The two parts of a FILTER_LABELS filter. If both are empty, there is no filter. */
struct filter {
    char kinds[LIMIT_KINDS_BYTES + 1];
    char prefix[LIMIT_PATH_BYTES + 1];
};

struct news {
    struct world w;
    uint64_t read_bytes; /* The bytes read from the archive so far. */
    /* The number of archive reads that asked for the file to be verified after a
     * corrupt read. */
    unsigned suspects;
    uint32_t delay_secs; /* The delay of the next publishes. */
    bool is_lost;        /* If true, all archive reads fail. */
};

/* Starts a leader that has the topic and the subscription. */
void news_begin(struct news *n);

/* Returns the leader's queue with this name, or NULL. */
struct queue *news_queue(struct news *n, const char *name);

/* Changes one setting of a queue without committing it. */
void news_set(struct news *n, const char *name, enum setting_id id, uint64_t value);

/* Creates the topic "news" and returns the result code. */
unsigned news_create_topic(struct news *n);

/* Works like news_create_topic() for a topic with this name. */
unsigned news_create_named_topic(struct news *n, const char *name);

/* Creates a subscription of "news" and returns the result code. */
unsigned news_subscribe(struct news *n, const char *name, struct filter filter, uint64_t from_ms);

/* Returns the leader's only subscription of the queue with this name. */
struct subscription *news_subscription(struct news *n, const char *name);

/* Changes the filter of "demo" and returns the result code. */
unsigned news_set_filter(struct news *n, struct filter filter);

/* Publishes one message without committing it, and returns the result code. */
unsigned news_publish(struct news *n, const char *kind, const char *path, size_t body_bytes);

/* Works like news_publish() for the topic or queue with this name. */
unsigned news_publish_to(
    struct news *n, const char *name, const char *kind, const char *path, size_t body_bytes);

/* Publishes count messages with the same message key, advances time by 1 ms and commits
 * them. */
void news_publish_many(struct news *n, int count);

/* Advances time in ticks of 100 ms. Each tick commits all batches and serves the
 * archive reads. */
void news_advance(struct news *n, int ticks);

/* Receives and deletes all messages of "demo". Returns their sequence numbers in a
 * static string such as "1 2 r1", where r marks a replayed message. */
const char *news_consume(struct news *n);

/* Starts and commits a task on "demo", and returns the result code. */
unsigned news_start(struct news *n, struct task_spec spec);

/* Checks that the state survives a snapshot round trip, and returns the snapshot's size
 * in bytes. */
size_t news_check_snapshot(struct news *n);

#endif
