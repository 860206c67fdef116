/* Defines tenants, which are the units whose usage the quotas limit (queue/tenant/quota_fields.h).
 *
 * A tenant is one of the following:
 * - An access key id. The tenant includes the queues that were created with that id, and the
 *   clients that use the passwords of those queues. It outlives the key while such queues
 *   exist, so a key that is created again with the same id inherits their usage.
 * - All anonymous AMQP clients, and the queues that they have created.
 * - One queue without an owner, and the clients that use its passwords.
 * - The bins of the trash, which use account 0.
 *
 * Only the owner ids of queues and the quotas of keys are replicated. Every node derives its
 * tenants from them. Core thread only. */
#ifndef HF_QUEUE_TENANT_H
#define HF_QUEUE_TENANT_H

#include "base/container/heap.h"
#include "queue/state.h"

/* The id of the anonymous tenant. No access key id contains parentheses. */
#define TENANT_ANONYMOUS_ID "(anonymous)"

struct stored_access;

/* The leader's state for one rate quota of a tenant (broker/tenant/publish_rate.h). */
struct tenant_rate {
    uint64_t limit; /* The quota when the bucket was last refilled. */
    /* The thousandths of a token that the bucket lacks to be full. */
    uint64_t spent;
    uint64_t refilled_ms; /* The monotonic time of the last refill. */
    /* The messages or bytes that were admitted since the rate was last measured. */
    uint64_t recent;
};

/* The due timers of one tenant that wait for their turn on the leader (broker/core/timer.h). */
struct run_queue {
    struct list timers;
    struct heap_node node;
    /* Grows with the work that the timers have done. The run queue with the lowest value is next.
     * For searches it is a token bucket (broker/tenant/filter_pace.h). */
    uint64_t served;
};

struct tenant_rejections {
    /* The requests that this node has rejected because of each quota (broker/tenant/quota.h). */
    uint64_t rejected[QUOTA_COUNT];
    /* The values of `rejected` when the node last logged them. */
    uint64_t logged[QUOTA_COUNT];
    /* The monotonic time at which the node last logged rejections for each quota, or 0. */
    uint64_t logged_ms[QUOTA_COUNT];
};

/* The latest large message that a shortage has rejected (broker/publish/space_check.h). */
struct rejected_large {
    uint64_t until_ms; /* The monotonic time until which its retry is expected. */
    uint64_t queue;
    uint32_t size_bytes;
    uint16_t code; /* An enum failure. */
};

struct tenant {
    struct list_node in_tenants; /* The node in state->tenants. */
    struct map_node in_by_id;    /* Not linked if the id is empty. */
    uint32_t refs;
    uint32_t outcome_bytes; /* The memory of its queues' outcomes (queue/message/outcomes.h). */
    /* The access key's id, or TENANT_ANONYMOUS_ID. Empty for a queue without an owner. */
    const char *id;
    uint64_t queue; /* If the id is empty, the number of the queue. Otherwise 0. */
    uint64_t
        account; /* The id of the account that counts its stored bytes (queue/tenant/account.h). */
    const struct accounts *accounts; /* Points to state->accounts. */
    /* The access key with this id, or NULL if there is none. */
    const struct stored_access *key;
    struct quotas quotas; /* A copy of the key's quotas. All automatic without a key. */
    /* How much of each quota the tenant uses, as far as this node knows. Each element
     * is maintained by the module that enforces that quota. Read the values with
     * tenant_usage(), because the stored bytes are counted in the tenant's account and
     * not here. */
    uint64_t usage[QUOTA_COUNT];
    uint64_t change_pace; /* Leader only. See broker/tenant/change_rate.h. */
    /* Leader only. The limit of the stored bytes while the tenant is beyond its share of the disk, and
     * otherwise 0 (broker/tenant/storage_quota.h). It is valid while state.epoch_floor_ms is unchanged. */
    uint64_t overdraft_max_bytes;
    uint64_t overdraft_epoch_ms;
    struct rejected_large rejected_large; /* Leader only. */
    struct tenant_rate message_rate;
    struct tenant_rate byte_rate;
    struct list_node in_publishing; /* The node in state->publishing_tenants. */
    /* Leader only. Token buckets (broker/tenant/filter_pace.h) that limit the time spent on
     * evaluating filters for this tenant. There is one for publishes and one for reading archived
     * messages. */
    uint64_t publish_filter_pace_ns;
    uint64_t archive_filter_pace_ns;
    struct run_queue timers;
    struct run_queue searches;            /* The timers of selectors and browsers. */
    struct tenant_rejections *rejections; /* NULL until the first rejection. */
    struct list *unlogged;                /* Points to state->unlogged_tenants. */
    struct list_node in_unlogged;
    struct list_node in_connected; /* The node in state->connected_tenants. */
    uint64_t metrics_serial;       /* The last collection of metrics that has visited the tenant. */
};

/* Returns the tenant's rejection counters for reading. Never returns NULL. */
const struct tenant_rejections *tenant_rejections(const struct tenant *t);

/* Returns the tenant's rejection counters for writing, and allocates them if necessary. */
struct tenant_rejections *tenant_edit_rejections(struct tenant *t);

/* Returns a reference to the tenant with this id, and creates the tenant if necessary. The id
 * has 1 to LIMIT_ACCESS_ID_BYTES bytes. */
struct tenant *tenant_acquire(struct state *s, struct slice id) __attribute__((returns_nonnull));

/* Returns the tenant with this id without adding a reference, or NULL. */
struct tenant *tenant_find(const struct state *s, struct slice id);

/* Works like tenant_find() for the tenant's account. Does not find that of a queue without an owner. */
struct tenant *tenant_of_account(const struct state *s, uint64_t account);

/* Adds a reference and returns t. The reference must be released before the replicated
 * state (struct state) is freed. */
struct tenant *tenant_get(struct tenant *t);

/* Releases a reference, and frees the tenant if that was the last one. t may be NULL. */
void tenant_put(struct state *s, struct tenant *t);

/* Returns the tenant that is charged for a request with this key number on the queue q, without
 * adding a reference. For KEY_NONE or a deleted key, that is the queue's tenant, or NULL if q is
 * NULL. Takes constant time. */
struct tenant *tenant_of_key(const struct state *s, uint32_t key, const struct queue *q);

/* Returns the tenant number (see login_token.tenant) of a client of the queue q. `key`
 * is the number of the client's access key, KEY_ANONYMOUS or KEY_NONE. Other nodes and
 * threads identify the tenant by the returned number. */
uint64_t tenant_number(uint32_t key, const struct queue *q);

/* Returns how much of a resource the tenant uses, as far as this node knows. */
uint64_t tenant_usage(const struct tenant *t, enum quota_id id);

/* --- Internal to src/queue --- */

/* Initializes the tenants in s, and creates the anonymous tenant. */
void tenants_init(struct state *s);

/* Frees the tenants in s, after its queues and access keys have been freed. */
void tenants_fini(struct state *s);

/* Sets the tenant of a new queue, and charges the queue to it. `owner` is a tenant id, or is empty
 * if the queue has no owner. */
void tenant_adopt(struct state *s, struct queue *q, struct slice owner);

#endif
