/* News, for tests: a world with the topic "news", its subscription "demo", and an archive. */
#ifndef HF_TESTS_BROKER_NEWS_H
#define HF_TESTS_BROKER_NEWS_H

#include "broker/task.h"
#include "broker/topics.h"
#include "tests/unit/broker/calls.h"

#define HOUR_MS UINT64_C(3600000)

struct news {
    struct world w;
    uint64_t read_bytes; /* of the archive, so far */
    unsigned suspects;   /* reads that said so */
    bool is_lost;        /* reads find nothing */
};

void news_begin(struct news *n);
struct queue *news_queue(struct news *n, const char *name);
void news_set(struct news *n, const char *name, enum setting_id id, uint64_t value);
unsigned news_create_topic(struct news *n);
unsigned news_subscribe(struct news *n,
                        const char *name,
                        struct filter filter,
                        uint64_t from_ms);
/* Not committed. Gives the code. */
unsigned
news_publish(struct news *n, const char *kind, const char *path, size_t body_bytes);
/* So many of one key, committed; then a millisecond passes. */
void news_publish_many(struct news *n, int count);
/* Turns of 100 ms, each with its commits and reads. */
void news_pass(struct news *n, int turns);
/* Takes and deletes what comes from "demo" until nothing does: "1 2 r1", with the sequence
 * numbers, and r for replayed ones. Static. */
const char *news_consume(struct news *n);
unsigned news_start(struct news *n, struct task_spec spec);
/* The state is the same behind an image; gives its size. */
size_t news_check_snapshot(struct news *n);

#endif
