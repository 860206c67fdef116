/* Implements backfills. A backfill copies messages from a topic's archive into a
 * subscription, either to replay past messages or to let a subscription that has fallen
 * behind its topic catch up. Leader only. */
#ifndef HF_BROKER_BACKFILL_H
#define HF_BROKER_BACKFILL_H

#include "broker/core/reads.h"
#include "broker/publish/admission.h"
#include "queue/state.h"
#include "queue/topic/subscription.h"

/* A replay pauses while the subscription has this many ready messages, or
 * REPLAY_WAITING_BYTES of messages. */
#define REPLAY_WAITING_MESSAGES 10000
#define REPLAY_WAITING_BYTES    (8u << 20)

struct broker;
struct catch_up;
struct leader_queue;

/* The state of one backfill, which copies archived messages into a subscription. Its
 * owner (a replay's task runner or a struct catch_up) embeds it and sets
 * lq, topic and timer. */
struct backfill {
    struct leader_queue *lq; /* The subscription's queue. */
    uint64_t topic;          /* The queue number of the subscription's topic. */
    struct timer *timer;     /* The owner's timer, which runs the next step. */
    struct read read;
    /* The node in the list broker.backfills. The backfill is in that list while `read`
     * is in progress or holds data. */
    struct list_node in_backfills;
    /* The encoded messages that were published to the topic while the read was pending.
     * In the archive, they directly follow the range that is being read. */
    struct bytes tail;
    /* The batch that contains the previous step's record. The next step waits for its
     * commit. */
    uint64_t batch;
    uint64_t progress_ms; /* When the backfill last advanced in the archive. */
    uint64_t failing_ms;  /* The monotonic time since which reads have failed, or 0. */
    /* If the last read ended inside a message, the full size of that message. Otherwise
     * 0. */
    uint32_t need_bytes;
    /* The memory that the next message needs, if it was not admitted. Otherwise 0. */
    uint64_t refused_bytes;
    /* The length of the next message if it did not fit into the queue, or else 0. The archive is not
     * read again until it fits. */
    uint32_t next_bytes;
    bool lacks_memory; /* True if the last step was not admitted. */
    bool is_ahead;     /* True if a replay waited for the catch-up at the last step. */
    bool is_rewound;   /* True if a catch-up is replaying messages (broker/lifecycle/rewind.h). */
    bool is_restore;   /* True for backfill_restore(). */
    bool is_suspect;
    bool is_full; /* True if the subscription was full at the last step. */
    /* The id of the next message to copy if the subscription still contains a message
     * with the same id. The backfill waits until that message has left. */
    struct uuid awaited;
};

struct backfill_result {
    bool is_done;
    unsigned failure;  /* The error code if the replay failed, or 0. */
    uint32_t count;    /* The number of messages in this step. */
    uint64_t pause_ms; /* The delay before the next step. */
};

/* The state of one queue's subscriptions. */
struct backfill_queue {
    /* The state of the queue's subscriptions that are catching up. */
    struct list catch_ups;
    /* For a subscription, a cached pointer to its dead-letter queue NAME.dlq, or NULL.
     * The pointer is valid while dlq_version equals state.queue_cache_version. */
    const struct queue *dlq;
    uint64_t dlq_version;
};

/* Runs one step of a replay, which copies at most max messages. The caller must set the
 * timer for the next step. */
struct backfill_result
backfill_replay(struct broker *b, struct backfill *f, const struct queue_task *task, uint32_t max);

/* Works like backfill_replay() for the messages from task->cursor up to end_sequence, of which the first
 * must be in the archive. The queue must have a subscription to task->topic. The result is done only if
 * it has failed. */
struct backfill_result backfill_restore(struct broker *b,
                                        struct backfill *f,
                                        const struct queue_task *task,
                                        uint64_t end_sequence,
                                        uint32_t max);

/* Releases the backfill's archive read and its data, if it has one. The backfill
 * remains usable. */
void backfill_fini(struct broker *b, struct backfill *f);
/* If the backfill has made no progress for at least a second, returns a static text
 * that names what it waits for. Returns NULL otherwise, or if the cause is unknown. */
const char *backfill_waits_for(const struct broker *b, const struct backfill *f);
/* Runs one catch-up step of a subscription when its TIMER_CATCH_UP fires. Frees catch_up if the
 * subscription no longer needs it. */
void catch_up_step(struct broker *b, struct catch_up *catch_up);
/* Starts the catch-up of each subscription of the queue that is behind its topic. */
void catch_ups_queue_init(struct broker *b, struct leader_queue *lq);
/* Runs the queue's catch-ups now, and ends their stalls as backfill_waits_for() sees them. */
void catch_ups_hurry(struct broker *b, struct leader_queue *lq);
/* Returns true if a catch-up of the queue is not stalled, and may still bring a delayed message
 * that the queue's promotion selects. */
bool catch_ups_feed_promotion(const struct broker *b, const struct leader_queue *lq);
/* Returns the lag of those subscriptions of q that may have such a message, even if paused. */
uint64_t catch_ups_lag_to_promote(const struct broker *b, const struct queue *q);
/* Frees the catch-up state of all subscriptions of the queue. */
void catch_ups_queue_fini(struct broker *b, struct leader_queue *lq);
/* Frees the catch-up state of the subscription, if it has any. */
void catch_up_drop(struct broker *b, const struct subscription *sub);
/* Appends a newly published message to each pending archive read whose range ends where
 * that message begins. A subscription can then catch up completely, although the
 * archive file does not contain the message yet. */
void backfills_on_publish(struct broker *b,
                          const struct queue *topic,
                          const struct record_publish *publish);

/* Returns true if the topic's archive reaches back far enough for a replay or a new
 * subscription to start at from_ms, and from_ms is not in the future. */
bool topic_reaches_back(const struct broker *b, const struct queue *topic, uint64_t from_ms);
/* Returns the timestamp at which such a replay or subscription starts. It is earlier than from_ms,
 * a wall clock time, if cluster time has had an offset. That correction stops at the start of the
 * archive. */
uint64_t topic_start_ms(const struct broker *b, const struct queue *topic, uint64_t from_ms);
/* Returns true if the subscription has a dedicated queue and its topic has an archive. Such a
 * subscription leaves a large backlog in the archive, which stores each message once for all
 * subscriptions (decision "subscription lag"). */
static inline bool
subscription_prefers_archive(const struct subscription *sub)
{
    return sub->queue != NULL && queue_is_topic_controlled(sub->queue) &&
           sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] > 0;
}

/* Returns how many bytes the copies in one queue that prefers the archive may have, if they are
 * charged to t. The queues of a topic together get half of what remains of t's max-stored-bytes and
 * of the disk, so that the archive can still grow. */
uint64_t subscription_share_bytes(const struct broker *b,
                                  const struct subscription *sub,
                                  const struct tenant *t);
/* Returns an estimate of the size of the waiting messages of q, including paged-out ones. */
uint64_t subscription_backlog_bytes(const struct queue *q);
/* Returns 0 if the subscription's queue, which must exist, can accept one more message with this
 * message_length_bytes(). Otherwise returns an error code that names the limit. */
enum failure subscription_admit(const struct broker *b,
                                const struct subscription *sub,
                                enum admission_mode mode,
                                uint64_t length_bytes);
/* Returns true if q is a dedicated queue whose dead-letter queue has used up its share of the disk
 * (broker/tenant/disk_space.h). Only the leader knows that, so dead letters still move there, and
 * the dedicated queue must stop accepting messages to bound their growth. */
bool subscription_has_full_dlq(const struct broker *b, const struct queue *q);
/* Returns true if the subscription's queue, which must exist, is less than three quarters full. If
 * a fuller one caught up, it would fall behind again immediately. If a consumer has nothing to
 * receive, any space below the queue's limits suffices. */
bool subscription_may_catch_up(const struct broker *b, const struct subscription *sub);
/* Returns true if the subscription's queue, which must exist, holds so few messages that its
 * consumers would soon have to wait. */
bool subscription_is_short(const struct broker *b, const struct subscription *sub);
/* Applies a SUBSCRIPTION_SEEK record, adds it to the open batch and calls catch_up_update(). */
void subscription_move(struct broker *b,
                       const struct subscription *sub,
                       const struct subscription_position *position,
                       bool is_sync);
/* Schedules a catch-up step if the subscription is behind its topic, is not paused and has a
 * queue. Otherwise frees its catch-up state. */
void catch_up_update(struct broker *b, const struct subscription *sub);
/* Makes a subscription that is behind and not paused skip the first `count` messages of its lag,
 * which do not count as missed. If that is all, it receives new messages directly again. */
void subscription_skip_lag(struct broker *b, const struct subscription *sub, uint64_t count);
/* Updates counters and schedules a dispatch after a message has entered a subscription's queue.
 * ctx is the broker. */
void subscription_enqueued_cb(void *ctx, struct message *m);

/* Returns true if no subscription of the queue is catching up. */
bool catch_ups_queue_is_idle(const struct leader_queue *lq);

#endif
