/* Model: what a queue is made of: messages, sessions, and the queue around them.
 *
 * Open to src/queue, whose verbs alone write, and to the leader's broker, which has its
 * own parts here (sent_seq, was_sent, is_unseen, leader). queue/state.h has the rules. */
#ifndef HF_QUEUE_MODEL_H
#define HF_QUEUE_MODEL_H

#include "base/blob.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/map.h"
#include "base/tree.h"
#include "queue/record.h"

struct dedup;
struct stats_history;
struct message_key_group;
struct keys;
struct task_list;
struct subscription;
struct topic;
struct msg_history;

enum message_state {
    MESSAGE_NONE, /* not in the queue: not yet published, or gone */
    MESSAGE_WAITING,
    MESSAGE_UNACKED,
    MESSAGE_DEAD,
    MESSAGE_LEASED, /* held until a time, by somebody who need not be connected */
};

/* What else is known of a message's deliveries. */
struct delivery_info {
    uint64_t first_ms; /* when it was given first; 0: never */
    uint32_t lease; /* number of its last lease, 0: none; with the id it is a handle */
    uint32_t source_queue; /* number of the queue whose dead letter it was; 0: none */
    uint32_t deliveries_before; /* those of that queue */
    /* From its acceptance to its last redrive, its replay, or its death in a subscription,
     * rounded up. */
    uint32_t renewed_secs;
};

struct message {
    struct map_node in_by_id;
    struct tree_node in_ids; /* q->messages or q->dead */
    union {
        struct tree_node in_waiting; /* MESSAGE_WAITING */
        struct list_node in_unacked; /* MESSAGE_UNACKED: session->held */
        struct tree_node in_leased;  /* MESSAGE_LEASED */
    };
    struct uuid id;
    struct message_fields fields;
    uint64_t order;
    uint64_t ready_ms;
    union {
        uint64_t dead_ms; /* MESSAGE_DEAD: when */
        /* MESSAGE_UNACKED: ascending in session->held; one of durability 0 uses none up */
        uint64_t unacked_order;
        uint64_t until_ms; /* MESSAGE_LEASED: when it comes back */
    };
    struct queue *queue;
    struct session *consumer; /* MESSAGE_UNACKED */
    uint64_t sent_seq;        /* leader: delivery number on its connection, 0: none */
    struct blob *body;        /* the body, the key, the attributes, the envelope */
    struct msg_history
        *history; /* what became of it (queue/message_history.h), or NULL */
    struct message_key_group
        *key;            /* while it is in the index of queue/keys.h; else NULL */
    uint32_t deliveries; /* times given to somebody */
    struct delivery_info delivery;
    uint32_t snapshot_generation; /* the last image that has it already */
    enum message_state state : 8;
    uint8_t dead_reason;
    bool is_damaged : 1; /* its body is not what was published: for nobody */
    bool was_sent : 1;   /* leader: its whole frame was handed to TLS for this holder */
    bool is_unseen : 1;  /* leader: nothing of it was, by nobody who led */
    bool was_retried : 1; /* leader: its holder gave it back */
};

struct session {
    struct map_node in_by_session; /* under id */
    struct map_node in_by_prev;    /* under prev_id, when has_prev and not forgotten */
    struct tree_node in_session_order; /* q->line, by number */
    struct list unacked;               /* messages, in the order given */
    struct queue *queue;
    struct uuid id;
    struct uuid prev_id;   /* the id that the last resume replaced */
    uint64_t number;       /* place in the line */
    uint64_t saved_ms;     /* is_saved: since when */
    uint64_t next_unacked; /* unacked_order of the next durable message */
    uint32_t capacity;
    uint32_t unacked_count;
    bool has_prev;
    bool is_saved;
    bool is_link;           /* it ends with its connection, and is never resumed */
    bool has_received;      /* it was given a message once */
    bool is_prev_forgotten; /* leader: prev_id is not accepted (not replicated) */
    void *leader;           /* the broker's part, NULL on followers */
};

struct queue_counts {
    uint64_t messages;  /* all, with the dead ones */
    uint64_t in_flight; /* by sessions that are connected or saved, and leased ones */
    uint64_t leased;
    uint64_t dead;
    uint64_t dead_for[DEAD_REASONS]; /* by dead_reason */
    uint64_t durable;                /* durability 1 and 2, dead ones too */
    uint64_t with_ttl;               /* that have a time to live of their own */
    uint64_t memory_bytes;           /* body + key + 256 each */
    uint64_t shared_bytes;           /* of those, in shared blobs (queue/shared.h) */
    uint64_t saved_sessions;
};

/* What this node decided as the leader, also what was taken back: for its metrics. */
struct queue_totals {
    uint64_t received;
    uint64_t received_bytes; /* bodies */
    uint64_t copy_received;  /* in copy mode, which keeps nothing */
    uint64_t copy_delivered;
    uint64_t delivered;   /* given to a session */
    uint64_t redelivered; /* of these, not for the first time */
    uint64_t acked;
    uint64_t nacked;
    uint64_t requeued; /* given back by sessions and leases that ended */
    uint64_t redriven;
    uint64_t replayed;
    uint64_t tasks_failed;
    uint64_t deleted; /* by administrators, purges and expiry */
    uint64_t dead_for[DEAD_REASONS];
};

/* What notices have told of a queue (queue/events.h). Replicated, so that a new leader
 * neither forgets one nor repeats it. */
struct notified {
    uint64_t dead_ms;    /* the last one about dead letters */
    uint64_t dead_since; /* how many have died since */
    uint64_t missed_ms;  /* the last one about what a subscription has missed */
    uint64_t missed;     /* how many it had missed by then */
};

struct queue {
    struct list_node in_state;
    struct map_node in_by_name;
    struct map_node in_by_number;
    struct tree_node in_names;
    uint32_t number; /* > 0, never used again */
    uint32_t pins;   /* the state, the journal, an image: the last one frees it */
    enum queue_tier tier;
    char name[LIMIT_QUEUE_NAME_BYTES + 1];
    uint64_t created_ms;
    uint64_t changed_ms; /* when its settings last changed */
    uint64_t settings[SETTING_COUNT];
    struct login_secret logins[ROLE_COUNT];
    struct previous_login previous_logins[ROLE_COUNT];
    struct map by_id;
    struct map by_session;     /* sessions by id */
    struct map by_prev;        /* and by the id before */
    struct tree messages;      /* waiting and held, by id */
    struct tree dead;          /* by id */
    struct tree waiting;       /* queue/waiting.h */
    struct tree leased;        /* queue/leased.h */
    struct keys *keys;         /* queue/keys.h, or NULL */
    struct tree session_order; /* sessions by number */
    struct map dedups;         /* queue/dedup.h */
    struct tree dedup_order;
    struct task_list *tasks;           /* queue/task.h, or NULL */
    struct topic *topic;               /* queue/topic.h; NULL: it is none */
    struct subscription *subscription; /* queue/subscription.h; the same */
    uint64_t next_order;               /* above every order ever used here */
    uint64_t next_session;
    struct queue_counts counts;
    struct notified notified;
    uint64_t *all_bytes;        /* state->messages_bytes */
    struct queue_totals totals; /* leader's */
    struct stats_history *stats;
    struct stats_history *usage;
    uint32_t snapshot_generation; /* the last image that it is in */
    bool is_deleted;              /* only in the journal still */
    uint64_t changed;             /* state->queue_cache_version when it was */
    void *leader;                 /* the broker's part, NULL on followers */
};

struct slice message_body(const struct message *m);
struct slice message_key(const struct message *m);
struct slice message_attributes(const struct message *m);
struct slice message_envelope(const struct message *m);
/* Its publish as a record; borrows the body. */
struct record_publish message_publish(const struct message *m);
#define MESSAGE_COST_BYTES 256 /* beside its blob */

static inline uint64_t
message_cost_bytes(const struct message *m)
{
    return (uint64_t)m->body->size + MESSAGE_COST_BYTES;
}

/* What of that is in a shared blob. */
static inline uint64_t
message_shared_bytes(const struct message *m)
{
    return m->fields.envelope_size == 0 ? 0 : m->body->size;
}

/* Its queue's retention or its own time to live is over; a redrive renews both. The time
 * to live of a dead letter does not count, wherever it is. */
static inline bool
message_is_expired(const struct message *m, uint64_t now_ms)
{
    uint64_t since_ms =
        m->fields.received_ms + (uint64_t)1000 * m->delivery.renewed_secs;
    uint64_t keep_ms = 1000 * m->queue->settings[SETTING_RETENTION_SECS];
    bool has_ttl = m->fields.ttl_ms != 0 && m->delivery.source_queue == 0;
    return ((keep_ms != 0 && since_ms + keep_ms < now_ms) ||
            (has_ttl && since_ms + m->fields.ttl_ms <= now_ms)) &&
           m->state != MESSAGE_DEAD;
}

#endif
