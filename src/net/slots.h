/* Counts the authenticated connections of each tenant on this node, and enforces the quota
 * max-connections.
 *
 * A tenant is identified by its number (login_token.tenant). A connection occupies one slot from
 * its authentication until its socket is closed. All functions are thread-safe. */
#ifndef HF_NET_SLOTS_H
#define HF_NET_SLOTS_H

#include "base/container/list.h"
#include "base/container/map.h"
#include "net/net.h"

#include <pthread.h>

struct slots {
    pthread_mutex_t lock; /* Protects all fields. */
    struct map by_tenant;
    struct list tenants;
    uint64_t used;
    uint64_t capacity;
};

/* Initializes a table with `capacity` free slots. */
void slots_init(struct slots *s, uint64_t capacity);

/* Frees the table. All slots must have been released. */
void slots_fini(struct slots *s);

/* Returns true if the tenant could take a slot now. `limit` is a result of quota_limit(). */
bool slots_has_capacity(struct slots *s, uint64_t tenant, uint64_t limit);

/* Takes a slot for the tenant. `limit` is its max-connections, as returned by
 * quota_limit(). If `previous` is not NULL, it names another tenant whose slot the
 * connection occupies, and that slot is released on success. Returns false without a
 * change if the limit is reached or no slot is free. */
bool
slots_take(struct slots *s, uint64_t tenant, uint64_t limit, const uint64_t *previous) MUST_USE;

/* Releases one of the tenant's slots. */
void slots_release(struct slots *s, uint64_t tenant);

/* Notes that a connection now uses the access key with the number `key`. *current is the
 * connection's previous key, and is updated. Numbers below KEY_FIRST stand for no key. This differs from
 * a slot, which a queue's owner also needs for the clients that use the queue's passwords. */
void slots_use_key(struct slots *s, uint32_t *current, uint32_t key);

/* Counts a connection or request of the tenant that was rejected for lack of a slot. */
void slots_count_rejection(struct slots *s, uint64_t tenant);

/* Implements net_report_tenants(). The lock is held while report_cb runs. */
void slots_report(struct slots *s, net_tenant_cb *report_cb, void *ctx);

#endif
