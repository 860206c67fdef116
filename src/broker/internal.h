/* Inside: the broker's own structures. For src/broker alone.
 *
 *   struct broker ─┬─ clients by id ── struct client ─┐ seat (a subscriber's)
 *                  │                                  │
 *                  └─ state ─ queue ── struct part    │
 *                                        │ room       │
 *                       session ──────── struct consumer ─┘
 *
 * A part is what the leader knows of a queue beside its state, a seat what it knows of
 * a session. Both hang at the leader pointers of the state's objects and exist exactly
 * as long as this node leads and the object is there.
 *
 * Invariants (broker_check()):
 *  B1 A seat has a connection or its session is saved, never both, never neither.
 *  B2 part->room has exactly the seats that have room, part->saved the saved ones that are not awaited.
 *  B3 seat->next_emit is NULL or a held message; none after it was handed to this
 *     connection yet, every one before it was, or was skipped.
 *  B4 part->delayed counts the waiting messages that are marked as delayed: those with
 *     ready_ms after the cluster time, once the ripening has caught up.
 *  B5 The counts of connections equal a count by walking. */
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
#define BATCH_NONE       0 /* an effect that rests on nothing */
/* How much of one kind one turn does before the others have theirs. */
#define TICK_ASSIGNS_MAX 4096 /* and one more for each event */
#define TICK_DUE_MAX     4096 /* delayed messages passed over, a queue */
#define TICK_RELEASES_MAX                                                              \
    4096 /* messages given back by sessions that end, in all queues */
#define TICK_EXPIRED_MAX 2048 /* messages that expire one by one */
#define TICK_LEASES_MAX  1024 /* leases that end, in all queues */
#define TICK_TRIMS_MAX   256  /* segments of archives */
#define TICK_NOTIFICATIONS_MAX                                                         \
    64                    /* queues that tell of dead letters or missed messages */
#define TICK_ROWS_MAX 256 /* of statistics */

#define DAY_MS UINT64_C(86400000)

#define MARK_DELAYED UINT64_MAX /* sent_seq of a message whose delay has not ended */

struct leader_queue {
    struct queue *queue;
    struct list clients;          /* of this queue, in any phase */
    struct list copy_subscribers; /* logged in */
    struct tree ready_consumers;  /* seats that have room, by (turn, number) */
    struct list draining;         /* seats of links that wait for the end of a drain */
    uint64_t round_robin_seq;     /* the last turn that a link was given */
    uint64_t used_ms;             /* when it last had a client, a call or a message */
    struct tree saved;            /* seats, by when their time is up */
    struct list polls;            /* in the order in which they came */
    struct list paused_polls;     /* polls whose origin is paused, in the same order */
    uint64_t poll_count;          /* in both lists */
    bool prefers_polls;           /* before those that have room */
    bool has_copied;              /* a message was published to its copy subscribers */
    struct purge *purge;          /* or NULL */
    uint64_t purged_ms;           /* when the last one began; 0: none */
    struct uuid dead_seen;        /* expiry has looked at dead letters up to here */
    struct uuid ttl_seen;         /* and at the others' own times to live */
    struct uuid browsed;          /* the last message that API_BROWSES showed */
    struct list_node in_dirty;    /* linked: there may be something to dispatch */
    struct timer timers[LEADER_QUEUE_TIMERS];
    struct task_runner *task_runners[TASK_KINDS]; /* or NULL */
    struct backfill backfill; /* of a subscription that catches up */
    uint64_t logged_in[QUEUE_TYPE_COUNT][ROLE_COUNT];
    uint64_t tasks;            /* the sum of these */
    uint64_t presettled_bytes; /* of its clients */
    uint64_t delayed;
    bool is_scanning_due; /* ripe has not passed over all whose delay has ended */
    struct waiting_walk due;
    uint64_t net_sent; /* since the last usage row */
    uint64_t net_received;
    uint64_t written;
    uint64_t trim_bytes;     /* of its archive, until audit_space_trims() */
    uint64_t trimmed_day[2]; /* stats, usage: the day of the last trim */
};

struct consumer {
    struct session *session;
    struct leader_queue *lq;
    struct client *client; /* NULL: saved */
    struct tree_node in_ready;
    struct tree_node in_saved;
    struct message *next_emit; /* the next to hand to the connection, NULL = none */
    uint64_t assign_batch;     /* the batch of the last ASSIGN */
    bool is_replay;            /* those that were sent go again */
    bool is_resumed_here;      /* the id before is not accepted in this term */
    bool has_no_time; /* saved, and not to be resumed: it ends as soon as it can */
    bool is_awaited;  /* but not yet (broker_await_gateways()): it is in no tree */
    /* Of a link (broker/link.h); else 0. */
    bool is_presettled;
    uint64_t round_robin_seq;
    struct credit_fields credit;
    struct list_node in_draining;
};

/* A client is a connection, from its LOGIN on. */
enum client_phase {
    CLIENT_VERIFYING, /* the password is being checked */
    CLIENT_OPEN,      /* logged in; the reply may still be on its way */
    CLIENT_ENDING,    /* its last reply is made; CLOSED will come */
};

/* VERIFYING ──good──► OPEN ──a reply that ends it──► ENDING; any ──CLOSED──► (none) */
struct client {
    struct map_node in_clients;
    struct list_node in_leader_queue;
    struct list_node in_verify; /* linked: broker_take_verify() has not given it */
    struct list_node in_copy;
    struct list_node in_listeners;
    uint64_t id;
    uint16_t origin;
    uint32_t buffered_from; /* in kept: what is before it is no longer needed */
    struct bytes
        buffered_replies; /* answers that have no receipt (broker/reply_log.h) */
    struct leader_queue *lq;
    struct consumer *consumer;    /* a distribute subscriber's */
    struct request *login;        /* VERIFYING */
    uint64_t last_required_batch; /* effects leave in the order made: tags never fall */
    uint64_t delivered;           /* deliveries made so far */
    uint64_t charged;             /* their bytes */
    uint64_t sent;                /* of these, handed to TLS */
    uint64_t frames_sent;
    uint64_t
        presettled_bytes; /* of messages that have left their queue and are not sent */
    struct timer push;
    uint64_t push_ms;
    struct login_fields *key_login; /* of one with an access key (broker/authz.h) */
    enum client_phase phase;
    enum queue_type type;
    enum login_role role;
    bool is_link;
    bool is_paused; /* a copy of its origin's flag */
};

struct broker {
    struct state *state;
    struct clock clock;
    struct batches batches;
    struct mail_list out; /* may leave unless held */
    struct map clients;
    struct client *last_client; /* the last one looked up, or NULL */
    struct map polls;
    struct origin origins[BROKER_ORIGINS];
    uint16_t last_origin; /* goes on over terms */
    struct list verify;   /* connections whose password nobody checks yet */
    struct list dirty;    /* parts */
    struct heap timers;
    struct list listeners; /* clients that notices are pushed to */
    struct actor actor;    /* broker/audit.h */
    struct event_totals event_totals;
    uint64_t committed_index;
    uint64_t volatile_batch; /* what messages of durability 0 rest on: mostly nothing */
    uint64_t config_version;
    uint64_t refusals[FAILURE_END - FAILURE_FIRST];
    uint32_t assigns_left; /* of this turn */
    uint32_t expired;      /* in this turn */
    uint8_t has_ipv4;
    bool is_leading;
    bool is_output_paused;
    bool is_quiet;            /* broker_set_quiet() */
    bool is_full;             /* broker_set_disk_space() */
    bool has_memory_pressure; /* broker_set_memory() */
    uint64_t messages_max;    /* bytes, of all queues */
    uint64_t queue_settings[SETTING_COUNT];
    uint32_t rows;          /* of statistics that were due this turn */
    uint32_t notifications; /* the same */
    uint32_t leases_ended;  /* this turn */
    uint64_t released;      /* this turn: messages of sessions that ended */
    uint64_t links;
    uint64_t presettled_bytes; /* of all parts */
    struct backfill_read readings[ARCHIVE_READS];
    uint64_t reads; /* the id of the last one */
};

/* By all queues. */
static inline uint64_t
broker_stored_bytes(const struct broker *b)
{
    return state_stored_bytes(b->state) + b->presettled_bytes;
}

/* Somebody would take a message. */
static inline bool
leader_queue_has_demand(const struct leader_queue *lq)
{
    return lq->ready_consumers.count > 0 || !list_is_empty(&lq->polls);
}

static inline struct leader_queue *
leader_queue_of(const struct queue *q)
{
    return q->leader;
}

static inline struct consumer *
consumer_of(const struct session *x)
{
    return x->leader;
}

#endif
