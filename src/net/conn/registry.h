/* Lists the authenticated connections of all network threads, for "client list".
 *
 * Each connection contains its entry. The entry is a copy of what the list shows, so the core thread
 * never reads the rest of a connection and never waits for a network thread's event loop. Only the
 * connection's thread changes an entry, and it holds the lock while it does. */
#ifndef HF_NET_REGISTRY_H
#define HF_NET_REGISTRY_H

#include "base/container/tree.h"
#include "net/net.h"

#include <pthread.h>

struct conn;

struct registry_entry {
    struct tree_node in_registry;
    struct net_connection info; /* Its id is 0 while the entry is not in the registry. */
};

struct registry {
    pthread_mutex_t lock; /* Protects all fields and entries. */
    struct tree by_id;
    uint64_t last_id;
    struct net_connection_counts counts;
    struct connection_details copied; /* The details that registry_next() has last returned. */
};

/* Initializes an empty registry. */
void registry_init(struct registry *r);

/* Frees a registry, which must be empty. */
void registry_fini(struct registry *r);

/* Adds a connection that has authenticated, or updates its entry. Takes no lock if nothing has
 * changed. See struct net_connection for `key` and `queue`. */
void registry_put(struct conn *c, uint32_t key, uint64_t queue);

/* Stores a copy of the details of a listed connection, unless memory is exhausted. */
void registry_describe(struct conn *c, const struct connection_details *details);

/* Removes the connection if it is listed. */
void registry_remove(struct conn *c);

/* Implements net_next_connection(). */
bool registry_next(struct registry *r, uint64_t after, struct net_connection *ret_connection);

/* Passes the number of each connection outside the admin port with this shown_address() to
 * found_cb, which runs under the lock. Returns how many there are. */
uint64_t registry_find_clients(struct registry *r,
                               struct slice address,
                               void (*found_cb)(void *ctx, uint64_t number),
                               void *ctx);

/* Implements net_count_connections(). */
struct net_connection_counts registry_count(struct registry *r);

#endif
