/* Defines the leader's structures. Besides src/broker, the admin commands, the diagnostics and a few
 * other parts of a node use them on the core thread.
 *
 *   struct broker ─┬─ clients by id ────── struct client
 *                  │                             │ consumer (subscribers only)
 *                  └─ state ─ queue ─ session ── struct consumer
 *                               │                │ ready_consumers
 *                               └─────────────── struct leader_queue
 *
 * struct leader_queue is the leader-only state of a queue, and struct consumer is the
 * leader-only state of a session. The leader pointer of the queue or session refers to
 * it. A consumer exists exactly while this node leads and the session exists. For the states of a
 * leader queue, see broker/lifecycle/queue_lifecycle.h.
 *
 * Invariants, which broker_check() verifies:
 *
 *   B1 A consumer either has a client or its session is saved, but not both.
 *   B2 lq->dispatch.ready_consumers contains exactly the consumers that can accept a message and
 *      are not selective. lq->saved contains exactly the saved consumers that are not awaited.
 *   B3 consumer->next_emit is NULL or an unacked message. No later message has been
 *      emitted to this connection. Every earlier message was emitted or skipped.
 *   B4 lq->delays.count counts the waiting messages that are marked as delayed. Once the scan
 *      for due messages has caught up, these have a ready_ms after cluster time.
 *   B5 The connection counters match the client lists.
 *   B6 The cursors of a selective consumer have passed no deliverable message that it accepts,
 *      unless the queue has reported that message as a change (broker/delivery/selective.h). */
#ifndef HF_BROKER_INTERNAL_H
#define HF_BROKER_INTERNAL_H

#include "broker/backlog/delay.h"
#include "broker/backlog/pager.h"
#include "broker/backlog/parked.h"
#include "broker/backlog/scan_window.h"
#include "broker/broker.h"
#include "broker/client/transaction.h"
#include "broker/consumer/client.h"
#include "broker/consumer/poller.h"
#include "broker/consumer/polls.h"
#include "broker/core/batch.h"
#include "broker/core/clock.h"
#include "broker/core/connection.h"
#include "broker/core/consumer_policy.h"
#include "broker/core/events.h"
#include "broker/core/failures.h"
#include "broker/core/leader_queue.h"
#include "broker/core/lifetime.h"
#include "broker/core/memory.h"
#include "broker/core/timer.h"
#include "broker/core/work.h"
#include "broker/delivery/cutoffs.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/selective.h"
#include "broker/delivery/selective_internal.h"
#include "broker/delivery/trim.h"
#include "broker/jobs/occurrence.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/policies.h"
#include "broker/lifecycle/purge.h"
#include "broker/lifecycle/queue_lifecycle.h"
#include "broker/operator/stats.h"
#include "broker/publish/rejections.h"
#include "broker/publish/trash/deleted_routes.h"
#include "broker/tenant/contention.h"
#include "broker/tenant/disk_space.h"
#include "broker/tenant/quota.h"
#include "broker/topic/archive_trim.h"
#include "broker/topic/backfill.h"
#include "broker/topic/fanout.h"
#include "broker/trash/trash_bounds.h"
#include "queue/message/dedup.h"
#include "queue/message/producer.h"
#include "queue/message/waiting.h"
#include "rpc/link_options.h"

struct attempts;
struct backlog_expiry;
struct browser;
struct client_share;
struct lifetime;
struct parked;
struct recovery;
struct router;
struct outage;
struct task_runner;
struct throttle;

/* Used in place of a batch number for output that need not wait for any commit. */
#define BATCH_NONE 0

/* Schedules wait while this many of their batches are uncommitted, because no client's window limits them. */
#define SCHEDULE_BATCHES_MAX 8

/* A consumer that uses short polls counts as present for this long after each request. */
#define POLLED_MS 60000

#define DAY_MS UINT64_C(86400000)

/* The value of message.sent_seq that marks a waiting message as delayed. */
#define MARK_DELAYED UINT64_MAX

struct leader_queue {
    struct queue *queue;
    struct list_node in_active; /* The node in leader_queues.active. Not linked if idle. */
    uint64_t lead_count;        /* state.lead_count when the queue was started. */
    uint64_t used_ms;           /* When the queue last had a client, request or message. */
    struct timer timers[EMBEDDED_TIMERS];
    /* The queue's other timers. queue_timer() allocates the array and each timer. */
    struct timer **lazy_timers;

    /* Each member belongs to the module whose header defines the member's type. */
    struct client_queue clients;
    struct dispatch_queue dispatch;
    struct roles_queue roles;
    struct polls_queue polls;
    struct delays_queue delays;
    struct trim_queue trim;
    struct forward_queue forward;
    struct failures_queue failures;
    struct expiry_queue expiry;
    struct authz_queue revocation;
    struct purge_queue purge;
    struct fanout_queue fanout;
    struct backfill_queue backfill;
    struct archive_trim_queue archive_trim;
    struct usage_queue usage;
    struct stats_queue stats;
    struct pager_queue pager;
    struct cutoffs cutoffs;
    struct admitted admitted;
    struct rejection rejection;

    /* These modules need only one member, or have a small one that shares a word with others. */
    /* The length of the current burst of each kind of notification (core/notifications.h). */
    struct {
        uint8_t dead, missed, expired;
    } bursts;
    /* True if a copy-mode message was published since this node became the leader. */
    bool has_copied;
    bool had_messages; /* True if the queue had messages when it became idle. */
    /* The size in MiB, rounded up, of the messages beyond a length limit that trimming has yet to
     * drop. Those that stay for a congested consumer do not count. */
    uint16_t surplus_mib;
    struct searches *searches; /* NULL until the queue has a selective consumer. */
    struct outage *outage;     /* See broker/delivery/outage.h. Usually NULL. */
    struct throttle *throttle; /* The token buckets (broker/delivery/throttle.h), or NULL. */
    /* The consumers whose disconnected sessions are saved for a resume, ordered by
     * expiry. */
    struct tree saved;
    /* The producers without a client, longest idle first (broker/core/producer.h). */
    struct list idle_producers;
    struct list pollers; /* The SQS and SMQ consumers, by number (broker/consumer/poller.h). */
    /* The receive requests that can be repeated (broker/consumer/receive_attempts.h), or NULL. */
    struct attempts *attempts;
    struct lifetime *lifetime; /* For a transient queue (broker/core/lifetime.h), or NULL. */
    /* The state of the search for expired paged-out messages (broker/delivery/backlog_expiry.h),
     * or NULL. */
    struct backlog_expiry *backlog_expiry;
    /* The last retry pass (parking.pass) in which a parked request with receipt handles
     * for this queue still had to wait. That pass skips the queue's other such
     * requests. */
    uint64_t handles_pass;
    /* The runner of each kind of task, or NULL if no task of that kind is running. */
    struct task_runner *task_runners[TASK_KINDS];
    /* During an import (broker/operator/import.h), the bytes of a frame that has not yet arrived
     * completely. */
    struct bytes import_pending;
};

/* Returns one of the queue's timers, and allocates it if necessary. It lives as long as lq. */
struct timer *queue_timer(struct leader_queue *lq, enum timer_kind kind);

/* Returns one of the queue's timers for reading, without allocating it. Never returns NULL. */
static inline const struct timer *
queue_timer_peek(const struct leader_queue *lq, enum timer_kind kind)
{
    static const struct timer unused;
    const struct timer *timer = kind < EMBEDDED_TIMERS    ? &lq->timers[kind]
                                : lq->lazy_timers == NULL ? NULL
                                                          : lq->lazy_timers[kind - EMBEDDED_TIMERS];
    return timer != NULL ? timer : &unused;
}

/* Stops one of the queue's timers if it is running. */
void queue_timer_cancel(struct broker *b, struct leader_queue *lq, enum timer_kind kind);

/* The cause of the end of an AMQP link. */
enum link_end {
    /* The link's node shut down, failed, or did not reattach the link after a failover. This is the
     * default, because a node that has failed reports nothing. */
    LINK_END_NODE_LOST,
    LINK_END_CLIENT_LOST, /* Any other end, such as a broken connection or an ack timeout. */
    LINK_END_DETACHED,    /* The link ended with signal.is_orderly. */
};

struct consumer {
    struct session *session;
    struct leader_queue *lq;
    /* The connected client, or NULL while the session is saved for a resume. */
    struct client *client;
    /* The policy of the session's last client under this leader. Until there is one, it is the most
     * basic policy of the session's protocol. */
    const struct consumer_policy *policy;
    struct tree_node in_ready;
    struct tree_node in_saved;
    struct list_node in_congested;
    /* The monotonic time at which the congestion began, or the connection last sent something. */
    uint64_t congested_ms;
    /* The identity of the current or last client. It is empty if no client has connected to
     * the session under this leader. */
    struct client_identity identity;
    /* The next unacked message to send to the connection, or NULL. */
    struct message *next_emit;
    /* Deliveries of durable messages wait for this batch, which has the session's last
     * ASSIGN record. */
    uint64_t assign_batch;
    /* If set, messages that were sent before the session's resume are sent again. */
    bool is_replay;
    /* True if the session was resumed under this leader. A resume gives the session a
     * new id, and the old id is then no longer accepted. */
    bool is_resumed_here;
    /* True if this leader has taken a message from the session. The client may not know that. */
    bool has_lost_message;
    /* True if the saved session cannot be resumed, so it ends as soon as possible. */
    bool expires_at_once;
    bool is_revoked; /* True if the session ends because its credential was revoked. */
    bool is_ending;  /* True once the end of the session has requeued a part of its messages. */
    /* True while the session is retained for its gateway to reattach it
     * (broker_await_gateways()). It is then not in lq->saved. */
    bool is_awaited;
    bool is_inactive; /* See broker/delivery/roles.h. */
    /* How often the consumer has stalled since it last responded
     * (broker/delivery/ack_timeout.h). */
    uint8_t stalls;
    /* While it is connected, the withdrawn jobs that use its capacity
     * (broker/delivery/withdrawn_jobs.h). */
    uint32_t withdrawn_count;
    enum restriction restriction;
    struct timer restriction_end; /* Runs exactly while the consumer is restricted. */
    uint64_t settled_ms;          /* When the consumer last sent an ack or nack, or 0. */
    uint64_t timed_out_ms;        /* When one of its messages last timed out, or 0. */
    uint64_t round_robin_seq;     /* See dispatch_queue.round_robin_seq. */
    /* These fields are zero except for AMQP links (broker/client/link.h). */
    bool is_presettled;
    bool has_large_window; /* Selects the limit on unsent bytes. See client_progress(). */
    /* The options (enum link_option) of the AMQP link that was last attached to this
     * session. 0 if no link has attached since this node became the leader. */
    uint16_t link_options;
    enum link_end link_end;
    struct credit_fields credit;
    struct list_node in_draining;
    uint64_t drain_ms;           /* The monotonic time at which the drain began. */
    struct selective *selective; /* NULL unless the link is selective. */
};

/* The phase of a client, which exists from its login request on. */
enum client_phase {
    CLIENT_VERIFYING, /* The password is being checked. */
    CLIENT_OPEN,      /* Logged in. The login reply may still be waiting for a commit. */
    CLIENT_ENDING,    /* The last reply is posted, and RPC_CLOSED is expected. */
};

/* A client moves from VERIFYING to OPEN when its login succeeds, and to ENDING with a
 * reply that closes it. RPC_CLOSED frees it in any phase. */
struct client {
    struct map_node in_clients;
    struct list_node in_leader_queue;
    /* Links the client into the list broker.verify until its password check starts
     * (broker_take_verify()). */
    struct list_node in_verify;
    struct list_node in_copy;
    struct list_node in_listeners;
    uint64_t id;
    uint16_t origin;
    bool has_lost_delivery; /* See reattach_state.has_lost_delivery. */
    /* The offset in buffered_replies of the first reply that the client's gateway may
     * not have received yet. The bytes before it are obsolete. */
    uint32_t buffered_from;
    struct bytes buffered_replies; /* Replies that are not logged yet (broker/core/reply_log.h). */
    struct leader_queue *lq;
    /* The number of the client's access key, KEY_ANONYMOUS, or KEY_NONE for a queue password. */
    uint32_t key;
    uint32_t generation; /* See struct credential. */
    /* A reference to the tenant that the client is charged to. It is the queue's tenant unless
     * the client uses an access key or is anonymous. */
    struct tenant *tenant;
    /* The count of the tenant's clients on this queue (broker/tenant/client_share.h), or NULL. */
    struct client_share *share;
    const struct consumer_policy *policy;
    /* The consumer of a subscriber in distribute mode, otherwise NULL. */
    struct consumer *consumer;
    struct browser
        *browser; /* Set instead of `consumer` for a browser (broker/delivery/browser.h). */
    struct producer *producer; /* The producer of a publisher, or NULL. */
    /* The login request during CLIENT_VERIFYING, otherwise NULL. */
    struct request *login;
    /* The request that waits for a scan (broker/backlog/parked.h), or NULL. */
    struct parked *parked;
    /* True if the client's last bulk redrive or purge has more steps. It continues after the id
     * bulk_seen, and ends at bulk_last. */
    bool has_more_bulk;
    struct uuid bulk_seen;
    struct uuid bulk_last;
    /* The batch that the client's latest output waits for. It never decreases, which
     * keeps output in order. */
    uint64_t last_required_batch;
    uint64_t delivered; /* The number of deliveries so far. */
    /* The total size of all deliveries to this client (delivery.charge_bytes). */
    uint64_t charged;
    /* How many of the bytes counted in `charged` the network thread has passed to
     * TLS. */
    uint64_t sent;
    uint64_t frames_sent;
    /* The unsent bytes of the client's presettled (at-most-once) deliveries. Their
     * messages have already left the queue, but still use memory. */
    uint64_t presettled_bytes;
    struct timer push;
    uint64_t push_ms;
    enum client_phase phase;
    enum queue_type type;
    enum login_role role;
    uint16_t link_options; /* A mask of enum link_option. */
    bool is_link;
    bool is_timed_out; /* See signal.is_timed_out. */
    bool is_paused;    /* True while deliveries to the client's gateway are paused. */
    /* True while the client, which is a consumer, misses its heartbeats. */
    bool is_unresponsive;
};

struct broker {
    struct state *state;
    struct clock clock;
    struct batches batches;
    /* Output that no longer waits for a commit. broker_take_rpcs() returns it unless
     * output is paused. */
    struct mail_list out;
    struct map clients;
    /* Caches the result of the last client_find(). May be NULL. */
    struct client *last_client;
    struct connections connections;
    struct map polls;
    struct pollers pollers;
    struct access_keys *keys;   /* The parsed access keys (broker/tenant/authz.h), or NULL. */
    struct timer secret_expiry; /* Runs until keys->expires_ms. */
    struct parking parking;
    struct contention contention;
    struct scans scans;
    uint32_t admin_ops; /* The sum over all tenants (broker/tenant/admin_ops.h). */
    /* Limits the rate at which the segments of large queues are read to find expired
     * messages (broker/delivery/backlog_expiry.h). Earlier reads have used up the rate until
     * this cluster time. */
    uint64_t backlog_expiry_ms;
    struct origin origins[BROKER_ORIGINS];
    /* The last origin number given to a gateway. It is not reset when leadership
     * changes. */
    uint16_t last_origin;
    struct list verify; /* Clients whose password check has not started. */
    struct list dirty;  /* The leader queues that dispatch_soon() has marked. */
    struct scheduler scheduler;
    struct leader_queues queues;
    struct policy_pass policies;
    struct work_budget work;
    struct list listeners; /* Clients that are subscribed to notifications. */
    /* The actor to which audit events are currently attributed (broker/core/audit.h). */
    struct actor actor;
    struct event_totals event_totals;
    uint64_t committed_index;
    /* Replies and deliveries for durability-0 messages wait for this batch to
     * commit. */
    uint64_t volatile_batch;
    uint64_t config_version;
    uint64_t refusals[FAILURE_END - FAILURE_FIRST];
    struct rejections rejections;
    struct oversized oversized[REJECTION_ROWS];
    /* The monotonic time at which the publish rates of the tenants were last measured. */
    uint64_t rates_measured_ms;
    struct recovery *recovery; /* The running segment recovery, or NULL. */
    uint8_t has_ipv4;
    bool is_leading;
    bool is_output_paused;
    bool is_awaiting_gateways; /* See broker_await_gateways(). */
    /* If set, timers, tasks and subscription catch-up are suspended (broker_set_quiet()). */
    bool is_quiet;
    /* True if the disks have no space for the log to grow (broker_set_disk_space()). */
    bool is_full;
    struct memory_admission memory;
    uint64_t queue_settings[SETTING_COUNT];
    uint64_t node_memory_bytes; /* For setting_max_tasks(). */
    uint64_t links;
    /* The unsent bytes of presettled (at-most-once) deliveries to all clients. They
     * count towards the memory budget. */
    uint64_t presettled_bytes;
    uint64_t stats_discarded; /* See broker_stats_discarded(). */
    struct transaction_totals transactions;
    struct router *router; /* See broker/topic/route.h. */
    struct selective_totals selective;
    struct pager pager;
    struct disk_budget disk;
    struct trash_bounds trash_bounds;
    struct deleted_routes deleted_routes;
    struct reads reads;
    struct zone_cache zones;
    uint64_t started_ms; /* For this field and the next, see schedules_configure(). */
    uint64_t election_ms;
    uint64_t
        schedule_batches[SCHEDULE_BATCHES_MAX]; /* The last batches of schedules, oldest first. */
    struct list backfills;                      /* The backfills that have a read. */

    struct {
        uint64_t max_ms;
        uint64_t confirmed_ms;
    } schedule_offset; /* See schedules_set_offset(). */
};

/* Returns the message memory of all queues, including unsent presettled deliveries. */
static inline uint64_t
broker_stored_bytes(const struct broker *b)
{
    return state_stored_bytes(b->state) + b->presettled_bytes;
}

/* Returns true if a consumer or long poll would accept whichever message is first. */
static inline bool
leader_queue_accepts_any(const struct leader_queue *lq)
{
    return lq->dispatch.ready_consumers.count > 0 || !list_is_empty(&lq->polls.waiting);
}

/* Returns true if a consumer or long poll can accept a message, and the queue is not
 * paused. */
static inline bool
leader_queue_has_demand(const struct leader_queue *lq)
{
    return (leader_queue_accepts_any(lq) || lq->dispatch.ready_selective > 0) &&
           queue_delivers(lq->queue);
}

/* Returns true if the queue has a long poll, or has recently had a receive request. */
static inline bool
leader_queue_is_polled(const struct broker *b, const struct leader_queue *lq)
{
    return lq->polls.count > 0 || b->clock.time_ms < lq->polls.polled_ms + POLLED_MS;
}

/* Returns true if the queue has consumers, even if they cannot accept a message now. */
static inline bool
leader_queue_has_consumers(const struct broker *b, const struct leader_queue *lq)
{
    return lq->queue->session_order.count > 0 || lq->queue->counts.in_flight > 0 ||
           leader_queue_is_polled(b, lq);
}

/* Returns the leader state of a queue, and first starts the queue or makes it active if necessary.
 * Returns NULL on a follower. leader_queue_peek() has no such effect. */
static inline struct leader_queue *
leader_queue_use(const struct queue *q)
{
    struct leader_queue *lq = q->leader;
    return lq != NULL && list_is_linked(&lq->in_active) ? lq : leader_queue_activate(q);
}

/* Applies a record with state_apply_record(), and adds it to the open batch. The other parameters
 * are those of batch_begin() and batch_add(). */
static inline void
batch_apply(struct broker *b, struct leader_queue *lq, bool is_sync, const struct record *record)
{
    state_apply_record(b->state, record, batch_begin(b, is_sync));
    batch_add(b, lq, record);
}

/* Returns the credential with which the client logged in. */
static inline struct credential
client_credential(const struct client *c)
{
    return (struct credential){c->key, c->generation};
}

static inline bool
consumer_is_passive(const struct consumer *consumer)
{
    return consumer->link_options & LINK_IS_PASSIVE;
}

/* Returns the leader state of a session, or NULL on a follower. */
static inline struct consumer *
consumer_of(const struct session *x)
{
    return x->leader;
}

#endif
