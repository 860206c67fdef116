/* Copies messages from a topic's archive into a subscription, either for a replay or
 * because the subscription is behind. Leader only. */
#ifndef HF_BROKER_BACKFILL_H
#define HF_BROKER_BACKFILL_H

#include "broker/archive.h"
#include "broker/timer.h"
#include "queue/state.h"

/* A replay pauses while the subscription has a backlog of this size. */
#define REPLAY_WAITING_MESSAGES 10000
#define REPLAY_WAITING_BYTES    (8u << 20)

struct leader_queue;

/* The state of one backfill. The owner embeds it and sets lq and timer. */
struct backfill {
    struct leader_queue *lq; /* The subscription. */
    struct timer *timer;     /* The owner's timer, which runs the next step. */
    struct backfill_read_slot *reading;
    uint64_t batch;       /* The batch of the last step. */
    uint64_t progress_ms; /* The time of the last progress. */
    uint64_t failing_ms;  /* The time since which reads have failed, or 0. */
    uint32_t need_bytes;  /* The size of a partly read next message, or 0. */
    bool is_suspect;
    bool is_full;        /* The subscription was full at the last step. */
    struct uuid awaited; /* The next message, if the subscription still contains it. */
};

/* One of the broker's ARCHIVE_READS read slots. */
struct backfill_read_slot {
    struct backfill *backfill; /* NULL if the slot is free. */
    struct archive_read read;
    uint64_t batch; /* The data is in a file only after this batch commits. */
    bool is_taken;
    bool is_replied;
    struct blob *bytes; /* The data that was read. */
    struct bytes tail;  /* The messages published directly after that data meanwhile. */
};

struct backfill_result {
    bool is_done;
    unsigned failure;  /* The error code if the replay failed, or 0. */
    uint32_t count;    /* The number of messages in this step. */
    uint64_t pause_ms; /* The delay before the next step. */
};

/* Runs one step of a replay, which copies at most max messages. The caller must set the
 * timer for the next step. */
struct backfill_result backfill_replay(struct broker *b,
                                       struct backfill *f,
                                       const struct queue_task *task,
                                       uint32_t max);

/* Releases the backfill's read slot and data, if it has any. The backfill remains
 * usable. */
void backfill_fini(struct backfill *f);
/* Returns a static description of why the backfill has been stalled for a second, or
 * NULL. */
const char *backfill_waits_for(const struct broker *b, const struct backfill *f);
/* Runs one catch-up step for a subscription when TIMER_CATCH_UP fires. */
void backfill_catch_up(struct broker *b, struct leader_queue *lq);
/* Appends a newly published message to the pending reads that end at the end of the
 * topic's archive. */
void backfills_on_publish(struct broker *b,
                          const struct queue *topic,
                          const struct record_publish *publish);

/* Returns true if a replay or a new subscription may start at from_ms. */
bool
topic_reaches_back(const struct broker *b, const struct queue *topic, uint64_t from_ms);
/* Returns true if the subscription can accept one more message of any size. */
bool subscription_has_capacity(const struct broker *b, const struct queue *q);
/* Applies a SUBSCRIPTION_SET record, adds it to the open batch and schedules a catch-up
 * step. */
void subscription_apply(struct broker *b,
                        const struct queue *q,
                        const struct subscription_fields *fields,
                        bool is_sync);
/* Updates counters and schedules a dispatch after a message has entered a subscription.
 * ctx is the broker. */
void subscription_enqueued_cb(void *ctx, struct message *m);

#endif
