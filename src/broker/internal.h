/* Defines the structures that are private to src/broker.
 *
 *   struct broker ─┬─ clients by id ────── struct client
 *                  │                             │ consumer (subscribers only)
 *                  └─ state ─ queue ─ session ── struct consumer
 *                               │                │ ready_consumers
 *                               └─────────────── struct leader_queue
 *
 * struct leader_queue is the leader-only state of a queue, and struct consumer is the
 * leader-only state of a session. The leader pointer of the queue or session refers to
 * it. Each exists exactly while this node leads and the queue or session exists.
 *
 * Invariants, which broker_check() verifies:
 *
 *   B1 A consumer either has a client or its session is saved, but not both.
 *   B2 lq->ready_consumers contains exactly the consumers that can accept a message.
 *      lq->saved contains exactly the saved consumers that are not awaited.
 *   B3 consumer->next_emit is NULL or an unacked message. No later message has been
 *      emitted to this connection. Every earlier message was emitted or skipped.
 *   B4 lq->delayed counts the waiting messages that are marked as delayed. Once the scan
 *      for due messages has caught up, these have a ready_ms after cluster time.
 *   B5 The connection counters match the client lists. */
#ifndef HF_BROKER_INTERNAL_H
#define HF_BROKER_INTERNAL_H

#include "broker/backfill.h"
#include "broker/batch.h"
#include "broker/broker.h"
#include "broker/clock.h"
#include "broker/events.h"
#include "broker/timer.h"
#include "queue/dedup.h"
#include "queue/waiting.h"

#define QUEUE_TYPE_COUNT 2
#define BATCH_NONE       0 /* The output waits for no batch. */
/* Limits on the work of each kind in one event loop iteration. */
#define TICK_ASSIGNS_MAX 4096 /* Assignments. Each event adds one. */
#define TICK_DUE_MAX     4096 /* Delayed messages that become due, per queue. */
#define TICK_RELEASES_MAX                                                              \
    4096                      /* Messages requeued by ending sessions, in all queues. */
#define TICK_EXPIRED_MAX 2048 /* Messages that expire individually. */
#define TICK_LEASES_MAX  1024 /* Expired leases, in all queues. */
#define TICK_TRIMS_MAX   256  /* Trimmed archive segments. */
#define TICK_NOTIFICATIONS_MAX                                                         \
    64                    /* Queues that report dead letters or missed messages. */
#define TICK_ROWS_MAX 256 /* Statistics and usage rows. */

#define DAY_MS UINT64_C(86400000)

#define MARK_DELAYED UINT64_MAX /* The sent_seq of a delayed message. */

struct leader_queue {
    struct queue *queue;
    struct list clients;          /* All clients of this queue, in any phase. */
    struct list copy_subscribers; /* Logged-in copy subscribers. */
    struct tree ready_consumers;  /* Ordered by (round_robin_seq, session number). */
    struct list draining;         /* AMQP links with a drain in progress. */
    uint64_t round_robin_seq;     /* The last value assigned to a link. */
    uint64_t used_ms;             /* When it last had a client, request or message. */
    struct tree saved;            /* Saved consumers, ordered by deadline. */
    struct list polls;            /* Long polls, in order of arrival. */
    struct list paused_polls;     /* Polls whose origin is paused, in the same order. */
    uint64_t poll_count;          /* The total of both lists. */
    bool prefers_polls;           /* The next message goes to a poll if there is one. */
    bool has_copied;              /* A copy-mode message was published in this epoch. */
    struct purge *purge;          /* The purge in progress, or NULL. */
    uint64_t purged_ms;           /* When the last purge began, or 0. */
    struct uuid dead_seen;        /* The position of the dead-letter expiry scan. */
    struct uuid ttl_seen;         /* The position of the TTL expiry scan. */
    struct uuid browsed;          /* The last message that API_BROWSES returned. */
    struct list_node in_dirty;    /* Linked while a dispatch is scheduled. */
    struct timer timers[LEADER_QUEUE_TIMERS];
    struct task_runner *task_runners[TASK_KINDS]; /* NULL if none is running. */
    struct backfill backfill; /* The catch-up state of a subscription. */
    uint64_t logged_in[QUEUE_TYPE_COUNT][ROLE_COUNT];
    uint64_t tasks;            /* The sum of logged_in. */
    uint64_t presettled_bytes; /* The total of its clients. */
    uint64_t delayed;
    bool is_scanning_due; /* The scan for due messages is unfinished. */
    struct waiting_walk due;
    uint64_t net_sent; /* Byte counts since the last usage row. */
    uint64_t net_received;
    uint64_t written;
    uint64_t trim_bytes;     /* Trimmed archive bytes not yet audited. */
    uint64_t trimmed_day[2]; /* The days of the last stats and usage trims. */
};

struct consumer {
    struct session *session;
    struct leader_queue *lq;
    struct client *client; /* NULL if the session is saved. */
    struct tree_node in_ready;
    struct tree_node in_saved;
    struct message *next_emit; /* The next message to emit, or NULL. */
    uint64_t assign_batch;     /* The batch of the last ASSIGN record. */
    bool is_replay;            /* Messages that were already sent are sent again. */
    bool is_resumed_here;      /* The previous session id is invalid in this epoch. */
    bool expires_at_once; /* Saved but not resumable, so it ends as soon as possible. */
    bool is_awaited;      /* Kept for broker_await_gateways(), and in no tree. */
    /* These fields are zero except for AMQP links (broker/link.h). */
    bool is_presettled;
    uint64_t round_robin_seq;
    struct credit_fields credit;
    struct list_node in_draining;
};

/* The phase of a client, which exists from its login request on. */
enum client_phase {
    CLIENT_VERIFYING, /* The password is being checked. */
    CLIENT_OPEN,      /* Logged in. The reply may still be pending. */
    CLIENT_ENDING,    /* The last reply is posted, and RPC_CLOSED is expected. */
};

/* A client moves from VERIFYING to OPEN when its login succeeds, and to ENDING with a
 * reply that closes it. RPC_CLOSED frees it in any phase. */
struct client {
    struct map_node in_clients;
    struct list_node in_leader_queue;
    struct list_node in_verify; /* Linked until broker_take_verify() returns it. */
    struct list_node in_copy;
    struct list_node in_listeners;
    uint64_t id;
    uint16_t origin;
    /* The offset of the first needed byte in buffered_replies. */
    uint32_t buffered_from;
    struct bytes
        buffered_replies; /* Replies that are not logged yet (broker/reply_log.h). */
    struct leader_queue *lq;
    struct consumer *consumer;    /* Set for a distribute subscriber. */
    struct request *login;        /* Set during CLIENT_VERIFYING. */
    uint64_t last_required_batch; /* Never decreases, which keeps output in order. */
    uint64_t delivered;           /* The number of deliveries so far. */
    uint64_t charged;             /* The total bytes of those deliveries. */
    uint64_t sent;                /* The charged bytes that were passed to TLS. */
    uint64_t frames_sent;
    uint64_t
        presettled_bytes; /* Unsent bytes of messages already removed from the queue. */
    struct timer push;
    uint64_t push_ms;
    /* Set after an access key login (broker/authz.h). */
    struct login_fields *key_login;
    enum client_phase phase;
    enum queue_type type;
    enum login_role role;
    bool is_link;
    bool is_paused; /* A copy of its origin's flag. */
};

struct broker {
    struct state *state;
    struct clock clock;
    struct batches batches;
    struct mail_list out; /* Released output, sent unless output is paused. */
    struct map clients;
    struct client *last_client; /* The result of the last lookup, or NULL. */
    struct map polls;
    struct origin origins[BROKER_ORIGINS];
    uint16_t last_origin; /* Not reset between leader epochs. */
    struct list verify;   /* Clients whose password check has not started. */
    struct list dirty;    /* Leader queues with a scheduled dispatch. */
    struct heap timers;
    struct list listeners; /* Clients that are subscribed to notifications. */
    struct actor actor;    /* The current actor (broker/audit.h). */
    struct event_totals event_totals;
    uint64_t committed_index;
    uint64_t volatile_batch; /* The batch that durability-0 output waits for. */
    uint64_t config_version;
    uint64_t refusals[FAILURE_END - FAILURE_FIRST];
    uint32_t assigns_left; /* Assignments remaining in this iteration. */
    uint32_t expired;      /* Messages expired in this iteration. */
    uint8_t has_ipv4;
    bool is_leading;
    bool is_output_paused;
    bool is_quiet;            /* See broker_set_quiet(). */
    bool is_full;             /* See broker_set_disk_space(). */
    bool has_memory_pressure; /* See broker_set_memory(). */
    uint64_t messages_max;    /* The limit in bytes for all queues together. */
    uint64_t queue_settings[SETTING_COUNT];
    uint32_t rows;          /* Statistics rows due in this iteration. */
    uint32_t notifications; /* Notifications due in this iteration. */
    uint32_t leases_ended;  /* Leases expired in this iteration. */
    uint64_t released;      /* Sessions ended in this iteration, plus their messages. */
    uint64_t links;
    uint64_t presettled_bytes; /* The total of all queues. */
    struct backfill_read_slot read_slots[ARCHIVE_READS];
    uint64_t reads; /* The id of the last archive read. */
};

/* Returns the message memory of all queues, including unsent presettled deliveries. */
static inline uint64_t
broker_stored_bytes(const struct broker *b)
{
    return state_stored_bytes(b->state) + b->presettled_bytes;
}

/* Returns true if a consumer or long poll can accept a message. */
static inline bool
leader_queue_has_demand(const struct leader_queue *lq)
{
    return lq->ready_consumers.count > 0 || !list_is_empty(&lq->polls);
}

/* Returns the leader state of a queue, or NULL on a follower. */
static inline struct leader_queue *
leader_queue_of(const struct queue *q)
{
    return q->leader;
}

/* Returns the leader state of a session, or NULL on a follower. */
static inline struct consumer *
consumer_of(const struct session *x)
{
    return x->leader;
}

#endif
