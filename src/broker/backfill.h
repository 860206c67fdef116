/* Feeders: the leader's work of bringing messages from an archive into a subscription, for
 * a replay or because the subscription is behind. */
#ifndef HF_BROKER_BACKFILL_H
#define HF_BROKER_BACKFILL_H

#include "broker/archive.h"
#include "broker/timer.h"
#include "queue/state.h"

/* A replay waits while the subscription has so much. */
#define REPLAY_WAITING_MESSAGES 10000
#define REPLAY_WAITING_BYTES    (8u << 20)

struct leader_queue;

/* Its owner embeds it, and sets the first two. */
struct backfill {
    struct leader_queue *lq; /* of the subscription */
    struct timer *timer;     /* the owner's: the next step */
    struct backfill_read *reading;
    uint64_t batch;       /* of its last step */
    uint64_t progress_ms; /* when it got on last */
    uint64_t failing_ms;  /* since when its reads fail; 0: they do not */
    uint32_t need_bytes;  /* the next message is longer than a read; or 0 */
    bool is_suspect;
    bool is_full;        /* when it looked last */
    struct uuid awaited; /* the next message is still in the subscription */
};

/* One of the broker's ARCHIVE_READS. */
struct backfill_read {
    struct backfill *backfill; /* NULL: free */
    struct archive_read read;
    uint64_t batch; /* must be committed before its bytes are in a file */
    bool is_taken;
    bool is_replied;
    struct blob *bytes; /* the answer */
    struct bytes tail;  /* what was published right after them since */
};

struct feed_result {
    bool is_done;
    unsigned failure;  /* of one that is done, or 0 */
    uint32_t count;    /* of messages */
    uint64_t pause_ms; /* before the next step */
};

/* One step of a replay, of at most so many messages. The caller sets the timer. */
struct feed_result backfill_replay(struct broker *b,
                                   struct backfill *f,
                                   const struct queue_task *task,
                                   uint32_t max);
void backfill_fini(struct backfill *f);
/* As broker_task_waits_for(). */
const char *backfill_waits_for(const struct broker *b, const struct backfill *f);
/* The part's TIMER_CATCH_UP has fired. */
void backfill_catch_up(struct broker *b, struct leader_queue *lq);
/* A message was published to that topic. */
void backfills_on_publish(struct broker *b,
                          const struct queue *topic,
                          const struct record_publish *publish);

/* Whether a replay or a new subscription may begin at that time. */
bool
topic_reaches_back(const struct broker *b, const struct queue *topic, uint64_t from_ms);
/* For one more message, of any size. */
bool subscription_has_capacity(const struct broker *b, const struct queue *q);
/* Applies and adds a SUBSCRIPTION_SET. */
void subscription_decide(struct broker *b,
                         const struct queue *q,
                         const struct subscription_fields *fields,
                         bool is_sync);
/* A message has come into a subscription. ctx: the broker. */
void subscription_waits_cb(void *ctx, struct message *m);

#endif
