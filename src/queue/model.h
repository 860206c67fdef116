/* Defines the structs for messages, sessions and queues.
 *
 * Only the operations in src/queue modify the replicated fields. The broker reads these
 * structs and maintains the fields that are marked as leader only. queue/state.h lists
 * the invariants. */
#ifndef HF_QUEUE_MODEL_H
#define HF_QUEUE_MODEL_H

#include "base/blob.h"
#include "base/container/list.h"
#include "base/container/map.h"
#include "base/container/tree.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "queue/record/record.h"
#include "queue/subset.h"

struct bin;
struct dedup;
struct job_index;
struct stats_history;
struct message_key_group;
struct key_plan;
struct keys;
struct task_list;
struct tenant;
struct topic;
struct msg_history;
struct waiting_changes;
struct withdrawn_set;

enum message_state {
    MESSAGE_NONE, /* Not yet published, or removed. */
    MESSAGE_WAITING,
    MESSAGE_UNACKED,
    MESSAGE_DEAD,
    /* In flight until a deadline. The consumer need not stay connected. */
    MESSAGE_LEASED,
};

/* The delivery details of a message, in addition to its delivery count. */
struct delivery_info {
    uint64_t first_ms; /* The time of the first delivery, or 0 if there was none. */
    /* The number of the message's last lease, or 0. The message id and this number form
     * the receipt handle with which an SQS or SMQ consumer identifies the delivery. */
    uint32_t lease;
    /* The due time that has replaced the end of the publish delay, in seconds (rounded up) after
     * the message was accepted, or 0. See message_due_ms(). */
    uint32_t postponed_secs;
    /* The number of the queue that dead-lettered the message, or 0. */
    uint64_t source_queue;
    /* The message's delivery count at the time when it was dead-lettered out of
     * source_queue. */
    uint32_t deliveries_before;
    /* The time of the last dead-lettering into a queue, redrive, move or replay, in the same
     * form as postponed_secs, or 0. */
    uint32_t renewed_secs;
    /* The number of failed deliveries that count towards max-deliveries=auto, up to
     * LIMIT_RETRIES. It restarts at 0 in a dead-letter queue and after a redrive. */
    uint16_t retries;
    uint16_t renewed_rounding_ms
        : 10; /* What the rounding has added to renewed_secs, up to 1000. */
    /* True if the message is leased, and an earlier message with the same ordered key has
     * failed during this lease. If the lease ends without a delete, the delivery does not
     * count (queue/message/requeue.c). In a waiting message, true if its last lease was not counted
     * because it seemed to have reached no client. */
    bool is_blocked : 1;
    /* The number of deliveries that were lost with their consumer (broker/delivery/isolation.h), up
     * to UINT8_MAX. A loss is shared if the consumer had other messages too. Both counts restart at
     * 0 when a consumer returns the message, in a dead-letter queue and after a redrive. */
    uint8_t shared_losses;
    uint8_t solo_losses;
    /* The number of deliveries that ended with RETURN_EXCUSED. They do not count towards
     * max-deliveries. The number restarts at 0 in a dead-letter queue and after a redrive. */
    uint8_t excused;
    /* True if another message owned this message's job id when it arrived. That happens only
     * after an operator has skipped log records (queue/record/record_skip.h). */
    bool has_lost_job_id;
};

struct message {
    struct map_node in_by_id;
    struct tree_node in_ids; /* The node in q->messages or q->dead. */
    union {
        struct tree_node in_waiting;     /* For MESSAGE_WAITING. */
        struct {                         /* For MESSAGE_UNACKED. */
            struct list_node in_unacked; /* The node in session->unacked. */
            /* Leader only. The time from which the delivery's ack timeout runs. */
            uint64_t delivered_ms;
        };
        struct tree_node in_leased; /* For MESSAGE_LEASED. */
    };
    struct uuid id;
    struct message_fields fields;
    uint64_t order;
    uint64_t ready_ms;
    union {
        uint64_t dead_ms; /* For MESSAGE_DEAD, the time of dead-lettering. */
        /* For MESSAGE_UNACKED, the number by which session->unacked is sorted. It
         * increases with each delivery of a durable message. A durability-0 message
         * gets the same number as the next durable message. */
        uint64_t unacked_order;
        uint64_t until_ms; /* For MESSAGE_LEASED, the end of the lease. */
    };
    struct queue *queue;
    union {
        /* For MESSAGE_UNACKED, the session to which the message is delivered. */
        struct session *consumer;
        /* For MESSAGE_LEASED, the credential that last began or extended the lease. */
        struct credential credential;
    };
    /* Leader only. Every change of state resets these fields to 0. */
    union {
        /* The sequence number of this delivery among all deliveries on the consumer's
         * connection, or 0 if the message has not been sent on that connection. */
        uint64_t sent_seq;
        /* For MESSAGE_LEASED, the number of the consumer that has the lease
         * (broker/consumer/poller.h), or 0 if it is unknown. */
        uint64_t poller;
    };
    /* The body, message key, attributes, job id and envelope, in that order. */
    struct blob *body;
    /* The message's requeues, dead-letterings and other events
     * (queue/message/message_history.h), or NULL if it has none. */
    struct msg_history *history;
    /* The group of messages that have the same message key (queue/message/keys.h), or NULL. */
    struct message_key_group *key;
    uint32_t deliveries; /* The number of times that the message was delivered. */
    /* The memory that is accounted to `history`, including its failure reason. */
    uint32_t history_bytes;
    struct delivery_info delivery;
    /* The generation number of the last snapshot that has written this message or must
     * skip it. */
    uint32_t snapshot_generation;
    enum message_state state : 8;
    uint8_t dead_reason;
    /* True if the body is corrupt, so that the message must not be delivered. A node can
     * find that out when it replays its log, after later records were written. The outcome
     * of applying a record must therefore never depend on this field. */
    bool is_damaged : 1;
    /* Leader only. True if the message is known to have been written completely to the
     * connection of its current consumer. */
    bool was_sent : 1;
    /* Leader only. True if neither this leader nor an earlier one has sent any part of
     * the message to its current consumer. */
    bool is_unseen : 1;
    /* Leader only. True if a consumer has returned the message for a retry. */
    bool was_retried : 1;
    /* Leader only. True if a transaction could not settle the current delivery because one of its
     * targets was full or unavailable. */
    bool awaits_target : 1;
    /* Leader only. True if the message was paged in for consumers and has been waiting
     * since then. */
    bool is_read_ahead : 1;
    bool is_unpooled : 1;        /* True if the message is an allocation of its own. */
    bool is_in_handle_index : 1; /* See queue/message/handle_index.h. */
    bool awaits_withdrawn : 1;   /* See queue/jobs/withdrawn.h. */
};

struct session {
    struct map_node in_by_session; /* The node in q->by_session, keyed by `id`. */
    /* The node in q->by_prev, keyed by prev_id. Linked only if has_prev is set. */
    struct map_node in_by_prev;
    struct tree_node in_session_order; /* The node in q->session_order. */
    struct list unacked;               /* The unacknowledged messages in delivery order. */
    struct queue *queue;
    struct uuid id;
    /* The id that the session had before it was last resumed. Each resume assigns a new
     * id. */
    struct uuid prev_id;
    /* The session's number in its queue. Sessions with lower numbers are offered
     * messages first. */
    uint64_t number;
    /* If is_saved is set, the time at which the session lost its connection and its
     * resume timeout began. */
    uint64_t saved_ms;
    /* The unacked_order value for the next durable message that is delivered to this
     * session. */
    uint64_t next_unacked;
    struct credential credential; /* The credential that last opened or resumed it. */
    uint32_t capacity;
    uint32_t unacked_count;
    uint32_t snapshot_generation; /* See message.snapshot_generation. */
    bool has_prev;
    bool is_saved;
    /* True for an AMQP link, which ends with its connection and cannot be resumed. */
    bool is_link;
    bool has_received; /* True if the session has received at least one message. */
    /* The broker's leader-only state for this session's consumer. NULL on followers. */
    void *leader;
    /* Where the queue's outcomes last stored the name (queue/message/outcomes.c), or 0. */
    uint64_t name_chunk;
    uint16_t name_distance;
    uint8_t name_size;
    uint8_t name[CONSUMER_NAME_BYTES];
    bool may_be_unsorted; /* True if index_sort_unacked() must visit `unacked`. */
};

/* Returns the name of the client that last opened or resumed the session. It may be empty. */
static inline struct slice
session_name(const struct session *x)
{
    return slice_of(x->name, x->name_size);
}

/* A queue's counters. They include the messages that are paged out (queue/backlog/backlog.h). */
struct queue_counts {
    uint64_t messages; /* All messages, including dead letters. */
    /* Messages that are leased or unacknowledged, including those of disconnected
     * (saved) sessions. */
    uint64_t in_flight;
    uint64_t leased;
    uint64_t dead;
    /* The number of dead letters for each enum dead_reason. */
    uint64_t dead_for[DEAD_REASONS];
    uint64_t durable;  /* Messages with durability 1 or 2, including dead letters. */
    uint64_t with_ttl; /* Messages that have their own time to live. */
    /* The memory use of all messages, as message_cost_bytes() counts it. */
    uint64_t memory_bytes;
    uint64_t volatile_bytes; /* The portion of memory_bytes that has durability 0. */
    /* The portion of memory_bytes that is resident topic message data, which the
     * subscriptions of a topic share (queue/topic/shared.h). */
    uint64_t shared_bytes;
    uint64_t paged;      /* Messages that are paged out, including dead letters. */
    uint64_t paged_dead; /* Dead letters that are paged out. */
    /* The portion of memory_bytes that paged-out messages would use if they were
     * resident. This memory is counted but not allocated. */
    uint64_t paged_bytes;
    uint64_t segment_bytes; /* The total size of the queue's segment files. */
    uint64_t saved_sessions;
    uint64_t waiting_bytes; /* The message_length_bytes() of the waiting messages. */
    /* The number of waiting messages that have durability 0, and their part of waiting_bytes. */
    uint64_t volatile_waiting;
    uint64_t volatile_waiting_bytes;
};

/* The reasons for which a publish is rejected (broker/publish/rejections.h). */
enum rejection_reason {
    REJECTED_MAX_MESSAGES,
    REJECTED_QUEUE_MEMORY,
    REJECTED_NODE_MEMORY,
    REJECTED_DISK_FULL,
    REJECTED_QUOTA,
    REJECTED_TOO_LARGE,
    REJECTED_INVALID,
    REJECTION_REASONS
};

/* A queue's counters for metrics. They count what this node did while it was the
 * leader, including changes that were rolled back because they did not commit. */
struct queue_totals {
    uint64_t received;
    uint64_t received_bytes; /* The size of the received bodies. */
    /* Publishes in copy mode, which broadcasts a message to the connected consumers
     * without storing it. */
    uint64_t copy_received;
    uint64_t copy_delivered;
    uint64_t delivered;   /* Deliveries to consumers. */
    uint64_t redelivered; /* Deliveries other than a message's first. */
    uint64_t acked;
    uint64_t handler_ms; /* The sum of the times from delivery to ack. */
    uint64_t nacked;
    uint64_t requeued; /* Messages requeued because a session or lease ended. */
    /* Deliveries that ended with a nack, an expired lease, a timeout or the loss of the
     * consumer. */
    uint64_t failed;
    uint64_t redriven;
    uint64_t replayed;
    uint64_t tasks_failed;
    uint64_t unroutable; /* Messages of a routing topic for which there was no queue. */
    uint64_t rejected[REJECTION_REASONS]; /* Messages whose publish was rejected. */
    uint64_t dead_for[DEAD_REASONS];
    uint64_t paged_out; /* Messages moved from memory to segment files. */
    uint64_t paged_in;  /* Messages moved from segment files to memory. */
};

/* Tracks what the notifications about a queue (queue/events.h) have already reported.
 * It is replicated so that a new leader neither omits nor repeats a notification. */
struct notified {
    uint64_t dead_ms;    /* The time of the last notification about dead letters. */
    uint64_t dead_since; /* The number of new dead letters since dead_ms. */
    /* The time of the last notification about missed messages. A subscription of the queue misses a
     * message if the topic's archive is trimmed before the subscription has read that message. */
    uint64_t missed_ms;
    uint64_t missed_since; /* The number of such messages since missed_ms. */
    /* The time of the last notification about messages that expired undelivered, and the ledger's
     * count of them at that time. */
    uint64_t expired_ms;
    uint64_t expired_total;
};

struct queue {
    struct list_node in_state;
    struct map_node in_by_name;
    struct map_node in_by_number;
    struct tree_node in_names;
    struct tree_node in_dead_sources;
    uint64_t number; /* The queue id, which is above 0 and never reused. */
    /* The reference count. The state, the undo log and a snapshot in progress can each
     * hold a reference. */
    uint32_t pins;
    enum queue_tier tier;
    /* A reference to the queue's owner, or to a tenant of its own if it has no owner
     * (queue/tenant/tenant.h). It is never NULL and never changes. */
    struct tenant *tenant;
    uint64_t created_ms;
    uint64_t changed_ms; /* The time of the last settings change. */
    /* The result of earlier_ttl_until_ms() for the metadata (queue/message/earlier_ttl.h). */
    uint64_t earlier_ttl_until_ms;
    /* SETTING_COUNT values (queue/shared_settings.h). A change replaces the pointer. */
    const uint64_t *settings;
    /* True while an operator has paused delivery. This is independent of a subscription's
     * own pause, which stops it from receiving the messages of its topic. */
    bool is_paused;
    /* True if the queue was removed from the state but is still referenced (`pins`). */
    bool is_deleted;
    struct queue_fence fence; /* The state of a move to another cluster (queue/fence.h). */
    uint32_t forward_hash;    /* The key of in_forwarders. */
    /* The tags and stored attributes (queue/metadata_fields.h), or NULL if there are none. */
    struct blob *metadata;
    struct blob *logins; /* The encoded credentials of all roles. See queue_login(). */
    struct previous_login *previous_logins; /* May be NULL. See queue_previous_login(). */
    struct map by_session;                  /* Sessions by id. */
    struct map by_prev;                     /* Sessions by previous id. */
    /* The following indexes of messages contain only resident messages. */
    struct map by_id;
    struct tree messages; /* Waiting and in-flight messages by id. */
    struct tree dead;     /* Dead letters by id. */
    struct tree waiting;  /* Waiting messages in delivery order (queue/message/waiting.h). */
    /* Leader only. Collects the positions at which messages become deliverable, for consumers that
     * search the queue (queue/message/waiting.h). May be NULL. */
    struct waiting_changes *waiting_changes;
    /* The withdrawn jobs that may still be running (queue/jobs/withdrawn.h), or NULL. */
    struct withdrawn_set *withdrawn;
    /* Leased messages by the end of their lease (queue/message/leased.h). */
    struct tree leased;
    struct keys *keys; /* The index of message keys (queue/message/keys.h). May be NULL. */
    /* The wait lists of the key streams (queue/backlog/key_plan.h), or NULL if there are none. */
    struct key_plan *key_plan;
    /* The manifest of the segments that contain the queue's paged-out messages
     * (queue/backlog/backlog.h). `segments` is ordered by id, and `streams` by stream and then
     * by each segment's first remaining message. */
    struct tree segments;
    struct tree streams;
    struct tree stats_segments; /* The statistics segments by id, which is oldest first. */
    uint64_t stats_bytes;       /* The total size of their files. */
    struct tree session_order;  /* Sessions by number. */
    struct map dedups; /* The deduplication ids of recent publishes (queue/message/dedup.h). */
    struct tree dedup_order;
    struct job_index *jobs;   /* The job ids (queue/jobs/job_index.h), or NULL. */
    struct tree producers;    /* The producers by number (queue/message/producer.h). */
    uint64_t producers_bytes; /* The memory that is accounted to the producers. */
    /* The running and recent redrives, moves and replays (queue/task.h). May be
     * NULL. */
    struct task_list *tasks;
    struct tree_node in_task_queues;
    /* The schedules (queue/jobs/schedule.h), or NULL if there are none. */
    struct schedule_set *schedules;
    struct topic *topic; /* NULL unless this is a topic. */
    struct bin *bin;     /* NULL unless this is a bin of the trash (queue/trash/trash.h). */
    /* The number of subscriptions that deliver to this queue (queue/topic/subscription.h). */
    uint32_t subscription_count;
    /* True if this is a dedicated queue, which was created together with a subscription and
     * its own dead-letter queue NAME.dlq (queue/topic/subscription.h). It never changes. Only code
     * that stores or validates the flag reads it. Other code calls queue_owns_dlq() or
     * queue_is_topic_controlled(). */
    bool is_dedicated;
    /* True if the queue ends soon after its last use (broker/lifecycle/temporary.h). The value
     * follows from the name and the metadata. */
    bool is_transient;
    bool stops_ttl;  /* True if the metadata has METADATA_STOPS_TTL. */
    uint8_t purpose; /* An enum queue_purpose (base/reserved_name.h). */
    struct daily_tasks daily_tasks;
    /* The generation number of the last snapshot that has written the queue's own
     * fields or must skip the queue. */
    uint32_t snapshot_generation;
    /* The next value for message.order, which breaks ties in the delivery order. It
     * exceeds every value that this queue has used. */
    uint64_t next_order;
    uint64_t next_session;
    /* The highest id of a message that has moved from this queue to another, for
     * queue_may_have_moved(). Not replicated. */
    struct uuid max_moved_id;
    /* The number of the queue to which all those messages have moved, UINT64_MAX if there are
     * several, or 0 if there is none. Not replicated. */
    uint64_t moved_to;
    struct queue_counts counts;
    struct ledger ledger;          /* See queue/message/ledger.h. */
    struct ledger volatile_ledger; /* For durability 0. Not replicated. */
    struct drops drops;            /* See queue/message/drops.h. */
    struct drops volatile_drops;   /* For durability 0. Not replicated. */
    struct notified notified;
    struct accounts *accounts;  /* Points to state->accounts. */
    uint64_t *work_steps;       /* Points to state->work_steps. */
    struct queue_totals totals; /* The counters for metrics. Leader only. */
    struct stats_history *stats;
    struct stats_history *usage;
    uint64_t failed_deliveries;          /* The sum of the LEDGER_ADD records. */
    uint64_t stats_totals[STATS_COUNTS]; /* The totals of the last STATS_ROW record. */
    struct stats_extremes extremes;      /* See queue/stats_extremes.h. */
    uint64_t lag_noted_ms;               /* When the lag last counted for them. Not replicated. */
    struct queue_outcomes *outcomes;     /* See queue/message/outcomes.h. May be NULL. */
    struct list_node in_unscanned;       /* The node in state->unscanned or state->scanning. */
    struct list *unscanned; /* Points to state->unscanned. NULL while the queue is deleted. */
    struct state *state;
    struct tree_node in_numbers;
    struct tree_node in_forwarders; /* Linked unless forward_hash is 0 (queue/senders.h). */
    struct list_node in_subsets[SUBSETS];
    /* The broker's state for this queue (broker/core/internal.h), or NULL. After the node's
     * leadership it may remain until state.free_leader_cb frees it with the queue. */
    void *leader;
    /* The stored name, which starts with TOPIC_NAME_PREFIX for a topic (base/topic_name.h). */
    char name[];
};

/* Makes the health monitor (diagnostics/monitor.h) visit the queue in its next scan. Without this
 * call, the monitor can take a minute to notice a change. */
static inline void
queue_request_scan(struct queue *q)
{
    if (!list_is_linked(&q->in_unscanned) && q->unscanned != NULL)
        list_push_back(q->unscanned, &q->in_unscanned);
}

/* Returns true if an import (broker/operator/import.h) has created the queue and has not yet
 * finished. */
bool queue_is_importing(const struct queue *q);

/* Returns true while the restore that has created the ordered queue q must finish before q delivers.
 * Its messages get the order numbers below UNDO_ORDERS (queue/task.h), and so precede newer ones. */
bool queue_awaits_undo(const struct queue *q);

/* Returns the body, borrowed from the message. */
struct slice message_body(const struct message *m);

/* Returns the message key, borrowed from the message. It may be empty. */
struct slice message_key(const struct message *m);

/* Returns the encoded attributes, borrowed from the message. They may be empty. */
struct slice message_attributes(const struct message *m);

/* Returns the stored form of the job id, borrowed from the message. It may be empty. */
struct slice message_job_id(const struct message *m);

/* Returns the encoded envelope, borrowed from the message. It is empty unless this is a
 * topic message. */
struct slice message_envelope(const struct message *m);
/* The fixed overhead that each message counts towards memory limits, in addition to the
 * size of its contents and its history. */
#define MESSAGE_COST_BYTES 256

static inline uint64_t
message_cost_bytes(const struct message *m)
{
    return (uint64_t)m->body->size + m->history_bytes + MESSAGE_COST_BYTES;
}

/* Returns the account (queue/tenant/account.h) that is charged for m while it is in q. */
static inline uint64_t
message_account(const struct queue *q, const struct message *m)
{
    return q->bin == NULL ? m->fields.account : 0;
}

/* Returns the size that counts towards max-length-bytes. A job counts with all its contents,
 * because the index entry by which it is deleted from a segment has no body size. */
static inline uint64_t
message_length_bytes(const struct message *m)
{
    return m->fields.job_size == 0 ? m->fields.body_size : message_fields_blob_bytes(&m->fields);
}

/* The most memory that the history of a message can use (queue/message/message_history.h). */
#define MESSAGE_HISTORY_MAX_BYTES 816

/* Returns by how many bytes the history of a resident message can still grow. */
static inline uint64_t
message_headroom_bytes(const struct message *m)
{
    return m->fields.durability == 0 ? 0 : MESSAGE_HISTORY_MAX_BYTES - m->history_bytes;
}

/* Returns the most memory that a resident message with a blob of blob_bytes can ever use. */
static inline uint64_t
message_max_cost_bytes(uint64_t blob_bytes, bool is_durable)
{
    return blob_bytes + MESSAGE_COST_BYTES + (is_durable ? MESSAGE_HISTORY_MAX_BYTES : 0);
}

/* Returns how many of the message's bytes are shared with its copies in other
 * subscriptions (queue/topic/shared.h). Returns 0 unless it is a topic message. */
static inline uint64_t
message_shared_bytes(const struct message *m)
{
    return m->fields.envelope_size == 0 ? 0 : m->body->size;
}

/* Returns true if neither clients nor the leader's timers may change the queue's messages
 * (broker/operator/fence.h), because the queue is moving or is being imported. */
static inline bool
queue_is_frozen(const struct queue *q)
{
    return q->fence.phase >= FENCE_CLOSED || (q->tasks != NULL && queue_is_importing(q));
}

/* Returns false if an operator has paused the queue, if it is moving to another cluster, or if its
 * messages are still returning. */
static inline bool
queue_delivers(const struct queue *q)
{
    return !q->is_paused && q->fence.phase == FENCE_NONE &&
           (q->tasks == NULL || !queue_awaits_undo(q));
}

/* Returns the memory that the queue's resident messages use. */
static inline uint64_t
queue_resident_bytes(const struct queue *q)
{
    return q->counts.memory_bytes - q->counts.paged_bytes;
}

/* Returns the number of deliveries from the message's current queue, which excludes the
 * deliveries from a dead letter's source queue. */
static inline uint32_t
message_own_deliveries(const struct message *m)
{
    return m->deliveries - m->delivery.deliveries_before;
}

/* Returns the number of the message's deliveries that count towards max-deliveries. */
static inline uint32_t
message_attempts(const struct message *m)
{
    uint32_t own = message_own_deliveries(m);
    return own > m->delivery.excused ? own - m->delivery.excused : 0;
}

/* Returns the maximum number of unacknowledged messages that a consumer session may request.
 * is_link is true for the session of an AMQP link. */
static inline uint32_t
session_capacity_limit(bool is_link)
{
    return is_link ? LIMIT_LINK_CAPACITY : LIMIT_CAPACITY;
}

/* Returns the number of deliveries that q allows a message in every protocol, or 0 if it has no
 * such limit. It has none if max-deliveries is MAX_DELIVERIES_AUTO or unlimited. With
 * exhaust-on=delivery, it also has none while its dead-letter queue does not exist, because SQS
 * then removes the whole RedrivePolicy. */
uint64_t queue_delivery_limit(const struct queue *q);

/* Returns true if the queue has its own dead-letter queue NAME.dlq. All messages in that queue
 * count as this queue's dead letters. */
static inline bool
queue_owns_dlq(const struct queue *q)
{
    return q->is_dedicated;
}

/* Returns true if the queue is managed as a subscription. Users see it as one, the administrators
 * of its topic control it, and it is never deleted for being unused. */
static inline bool
queue_is_topic_controlled(const struct queue *q)
{
    return q->is_dedicated;
}

/* Returns true if max-deliveries applies when the message would next be delivered, and not when its
 * last lease ends. A message with a job id is exempt from exhaust-on=delivery. A publish with that
 * id is dropped while the message waits, so the message must be delivered again. */
static inline bool
message_exhausts_on_delivery(const struct message *m)
{
    return m->queue->settings[SETTING_EXHAUST_ON] == EXHAUST_ON_DELIVERY && m->fields.job_size == 0;
}

/* Returns true if the message has reached max-deliveries and message_exhausts_on_delivery(). The
 * leader must then dead-letter or discard the message instead of delivering it. */
static inline bool
message_is_exhausted(const struct message *m)
{
    if (!message_exhausts_on_delivery(m))
        return false;
    uint64_t limit = queue_delivery_limit(m->queue);
    return limit > 0 && message_attempts(m) >= limit;
}

/* --- Clocks. MESSAGE CLOCKS in holdfastctl(8) has the table that these functions implement. --- */

#define CLOCK_STOPPED UINT64_MAX

/* The times that determine when a message expires, or bounds on them for a set of messages. The
 * first three can be CLOCK_STOPPED. */
struct message_clocks {
    uint64_t retained_ms; /* The start of the retention period. */
    uint64_t waiting_ms;  /* The start of the wait that message-ttl-ms limits. */
    uint64_t ttl_end_ms;  /* The end of the message's own time to live. */
    uint64_t entered_ms;  /* Its entry into the queue, for queue_ttl_ms(). */
};

/* Returns end_ms, the end of a message's own time to live, or CLOCK_STOPPED if q ignores it. */
static inline uint64_t
queue_own_ttl_end_ms(const struct queue *q, uint64_t end_ms)
{
    return q->stops_ttl ? CLOCK_STOPPED : end_ms;
}

/* Implements queue_ttl_ms() for a message that entered q by q->earlier_ttl_until_ms. */
uint64_t earlier_ttl_ms(const struct queue *q, uint64_t entered_ms);

/* Returns the message-ttl-ms of a message that entered q at entered_ms. It differs from the setting
 * if a policy has changed that since (queue/message/earlier_ttl.h). */
static inline uint64_t
queue_ttl_ms(const struct queue *q, uint64_t entered_ms)
{
    return entered_ms > q->earlier_ttl_until_ms ? q->settings[SETTING_MESSAGE_TTL_MS]
                                                : earlier_ttl_ms(q, entered_ms);
}

/* Returns the first time at which a message of q with these clocks has expired, or UINT64_MAX.
 * is_dead is true for a dead letter that is still in q. */
static inline uint64_t
queue_deadline_ms(const struct queue *q, bool is_dead, struct message_clocks clocks)
{
    uint64_t keep_secs = q->settings[is_dead ? SETTING_DLQ_RETENTION_SECS : SETTING_RETENTION_SECS];
    uint64_t wait_ms =
        clocks.waiting_ms == CLOCK_STOPPED ? SETTING_NO_LIMIT : queue_ttl_ms(q, clocks.entered_ms);
    uint64_t end_ms = queue_own_ttl_end_ms(q, clocks.ttl_end_ms);
    if (keep_secs != 0 && clocks.retained_ms != CLOCK_STOPPED)
        end_ms = min_u64(end_ms, clocks.retained_ms + 1000 * keep_secs + 1);
    if (wait_ms != SETTING_NO_LIMIT)
        end_ms = min_u64(end_ms, clocks.waiting_ms + wait_ms);
    return end_ms;
}

/* Works like queue_deadline_ms() for a retention period alone. */
static inline uint64_t
queue_retention_end_ms(const struct queue *q, bool is_dead, uint64_t since_ms)
{
    return queue_deadline_ms(q, is_dead,
                             (struct message_clocks){since_ms, CLOCK_STOPPED, CLOCK_STOPPED, 0});
}

/* Works like queue_deadline_ms() for message-ttl-ms alone. */
static inline uint64_t
queue_ttl_end_ms(const struct queue *q, uint64_t entered_ms, uint64_t since_ms)
{
    return queue_deadline_ms(
        q, false, (struct message_clocks){CLOCK_STOPPED, since_ms, CLOCK_STOPPED, entered_ms});
}

/* Returns the message's due time. Unlike ready_ms, it does not change at a retry. */
static inline uint64_t
message_due_ms(const struct message *m)
{
    return m->delivery.postponed_secs == 0
               ? message_fields_ready_ms(&m->fields)
               : m->fields.received_ms + (uint64_t)1000 * m->delivery.postponed_secs;
}

/* Returns the start of a time to live of the kind TTL_TOTAL. */
static inline uint64_t
message_renewed_ms(const struct message *m)
{
    return m->fields.received_ms + (uint64_t)1000 * m->delivery.renewed_secs;
}

/* Returns the start of the retention period. That is the due time, except after a direct publish,
 * because SQS and SMQ count from the send. */
static inline uint64_t
message_retained_since_ms(const struct message *m)
{
    if (m->state == MESSAGE_DEAD)
        return m->dead_ms;
    return m->fields.envelope_size == 0 && m->delivery.postponed_secs == 0 ? m->fields.received_ms
                                                                           : message_due_ms(m);
}

/* Returns the start of a waiting message's wait, which is never after its ready time. */
static inline uint64_t
message_waiting_since_ms(const struct message *m)
{
    return min_u64(max_u64(message_due_ms(m), message_renewed_ms(m)), m->ready_ms);
}

/* Returns when the message was accepted, or else last dead-lettered into a queue, redriven or moved. */
static inline uint64_t
message_entered_ms(const struct message *m)
{
    return m->delivery.renewed_secs == 0
               ? m->fields.received_ms
               : min_u64(message_renewed_ms(m) - m->delivery.renewed_rounding_ms, m->ready_ms);
}

/* Returns true if the message has a time to live and is not in a dead-letter queue. */
static inline bool
message_has_ttl(const struct message *m)
{
    return m->fields.ttl_ms != 0 && m->delivery.source_queue == 0;
}

/* Returns when the message's own time to live ends in its current state, or CLOCK_STOPPED. */
static inline uint64_t
message_own_ttl_end_ms(const struct message *m)
{
    if (!message_has_ttl(m) || m->state == MESSAGE_DEAD)
        return CLOCK_STOPPED;
    if (m->fields.ttl_kind == TTL_TOTAL)
        return message_renewed_ms(m) + m->fields.ttl_ms;
    return m->state == MESSAGE_WAITING
               ? message_waiting_since_ms(m) + message_fields_ttl_ms(&m->fields)
               : CLOCK_STOPPED;
}

static inline struct message_clocks
message_clocks(const struct message *m)
{
    return (struct message_clocks){
        .retained_ms = message_retained_since_ms(m),
        .waiting_ms = m->state == MESSAGE_WAITING ? message_waiting_since_ms(m) : CLOCK_STOPPED,
        .ttl_end_ms = message_own_ttl_end_ms(m),
        .entered_ms = message_entered_ms(m),
    };
}

/* Returns when the message's own time to live or message-ttl-ms ends, or UINT64_MAX. */
static inline uint64_t
message_ttl_end_ms(const struct message *m)
{
    struct message_clocks clocks = message_clocks(m);
    clocks.retained_ms = CLOCK_STOPPED;
    return queue_deadline_ms(m->queue, false, clocks);
}

/* Returns true if the retention period or a time to live has ended. Returns false for
 * MESSAGE_DEAD, which can be redriven until it is deleted. */
static inline bool
message_is_expired(const struct message *m, uint64_t now_ms)
{
    return m->state != MESSAGE_DEAD &&
           queue_deadline_ms(m->queue, false, message_clocks(m)) <= now_ms;
}

#endif
