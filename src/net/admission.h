/* Limits the number of client connections, and evicts unauthenticated connections to
 * admit new ones.
 *
 * A connection is tracked from accept until it logs in or closes. At the limit, a new
 * connection evicts the oldest connection of the source address (for IPv6, the /64)
 * that has the most unauthenticated connections. A flood therefore evicts only its own
 * connections. The connections of an address are counted separately for each handshake
 * phase (enum admission_phase), so stalled connections do not evict a client at the
 * same address that makes progress.
 *
 * A connection has ADMISSION_GRACE_MS to log in before it is evicted, and new
 * connections wait in the listen backlog until then. Otherwise, clients that reconnect
 * immediately could prevent every login.
 *
 * A TLS handshake needs three times the memory of an idle connection, and an incomplete TLS record
 * needs almost as much. From the handshake until the login, at most max_handshakes
 * connections have a handshake slot, and the others wait (conn/conn_handshake.c). The address that
 * holds the fewest slots is served first, and its connections in order of request. Some slots are
 * reserved for addresses that hold few, so a flood does not make other addresses wait. A reconnect
 * storm looks like a flood, so a slot is taken only from a client that has neither completed its
 * handshake nor transferred 16 KiB within ADMISSION_HANDSHAKE_GRACE_MS.
 *
 * A struct admission is a pool of max_sockets descriptors. A node has one pool for all clients
 * and a small one that is reserved for the admin port. A new connection evicts only connections
 * of its own pool. The descriptors for the log, peers and the control socket are in neither pool.
 *
 * The functions are thread-safe, except for those that are reserved for the owner. The
 * owner is the network thread to which the connection was assigned. */
#ifndef HF_NET_ADMISSION_H
#define HF_NET_ADMISSION_H

#include "base/container/heap.h"
#include "base/container/list.h"
#include "base/container/map.h"
#include "base/text/ip.h"
#include "rpc/rpc.h"

#include <pthread.h>
#include <stdatomic.h>

#define ADMISSION_GRACE_MS           100
/* How long the TLS handshake, and then the login, may wait for the client before the connection
 * must yield its slot. Each takes up to three round trips. */
#define ADMISSION_HANDSHAKE_GRACE_MS 1500

/* Signals that the given thread must call admission_run_evictions(). */
typedef void admission_notify_cb(void *ctx, unsigned thread);
/* Closes an evicted connection immediately. */
typedef void admission_evict_cb(void *ctx);

enum admission_phase {
    ADMISSION_SILENT,
    ADMISSION_RECEIVED, /* The client has begun a TLS handshake, or waits for a slot. */
    /* The server has answered the TLS handshake, or has accepted plaintext. */
    ADMISSION_VALIDATED,
    ADMISSION_AWAITING_LOGIN, /* The next step is the login. */
    ADMISSION_PHASES
};

struct admission {
    pthread_mutex_t lock; /* Protects the containers, their contents and free_handshakes. */
    struct map by_key;
    /* The source addresses, ordered so that the one with the most unauthenticated
     * connections is first. */
    struct heap by_count;
    /* For each network thread, the evicted connections that it must close. */
    struct list *evictions;
    struct heap by_slots;     /* The addresses that wait for a slot, in the order of service. */
    uint64_t free_handshakes; /* The number of free handshake slots. */
    uint64_t reserved_handshakes;
    admission_notify_cb *notify_cb;
    void *ctx;
    _Atomic uint64_t count; /* The number of connections that have not logged in yet. */
    /* The descriptors of all clients, including authenticated clients. */
    _Atomic uint64_t sockets;
    _Atomic uint64_t evicted_total;
    uint64_t max_count;
    uint64_t max_sockets;
    uint32_t max_per_address;
};

struct admission_options {
    unsigned threads;
    uint64_t max_sockets;
    uint64_t max_handshakes;
    admission_notify_cb *notify_cb; /* Called on any thread, with the lock held. */
    void *ctx;
};

struct admission_entry;

/* Initializes admission control with no connections. */
void admission_init(struct admission *a, const struct admission_options *options);

/* Frees the resources of `a`. admission_leave() must have been called for every
 * entry. */
void admission_fini(struct admission *a);

/* Counts the socket of a new connection that is assigned to `thread`, and evicts
 * another connection if necessary. Pass the returned entry to admission_leave() exactly
 * once. Returns NULL if memory runs out, or if the limit is reached and all connections
 * are authenticated. The socket is counted in either case. */
struct admission_entry *admission_enter(struct admission *a,
                                        const struct ip_address *from,
                                        unsigned thread,
                                        uint64_t now_ms);
/* Sets the callback that admission_run_evictions() calls to evict the connection.
 * Returns false if the connection has already been evicted. The caller must then close
 * it, because evict_cb is not called. Only the connection's network thread may call
 * this function. */
bool admission_own(struct admission_entry *entry, admission_evict_cb *evict_cb, void *ctx);
/* Moves a connection to a later handshake phase. Does nothing if memory runs out.
 * Only the connection's network thread may call this function. */
void
admission_advance(struct admission *a, struct admission_entry *entry, enum admission_phase phase);
/* Requests a handshake slot, and returns true if the connection has one. Otherwise the caller
 * must ask again later, and the connection keeps its position among the waiting ones. It keeps
 * the slot until admission_leave().
 * Only the connection's network thread may call this function. */
bool admission_begin_handshake(struct admission *a, struct admission_entry *entry) MUST_USE;
/* Returns true if a connection waits whose address holds no more slots than the address of entry.
 * entry must have a slot. */
bool admission_is_slot_wanted(struct admission *a, const struct admission_entry *entry);
/* Counts a connection for the client that its proxy has reported. Does nothing if memory runs out.
 * Only the connection's network thread may call this function. */
void admission_set_source(struct admission *a,
                          struct admission_entry *entry,
                          const struct ip_address *from);
/* Copies the source address key of entry, for other per-address limits. entry must not
 * be NULL. */
void admission_copy_key(const struct admission_entry *entry, uint8_t out[LOGIN_SOURCE_BYTES]);
/* Stops tracking a connection that has logged in or closed, and frees its entry.
 * Accepts a NULL entry. Only the connection's network thread may call this function. */
void admission_leave(struct admission *a, struct admission_entry *entry);
/* Calls evict_cb for each evicted connection of `thread`. Must run on that thread. */
void admission_run_evictions(struct admission *a, unsigned thread);

/* Moves the count of an authenticated connection's descriptor from the pool `from` to
 * the pool `to`. If `to` is full, evicts one of its unauthenticated connections. */
void admission_move_socket(struct admission *from, struct admission *to);
/* Returns true if a new connection needs no eviction. */
bool admission_has_capacity(const struct admission *a);

/* Closes a socket that admission_enter() counted. */
void admission_close(struct admission *a, int fd);
/* Returns how many ms to wait before accepting another connection, or 0. The wait gives
 * evicted connections time to close, and gives the connection that would be evicted
 * next its ADMISSION_GRACE_MS to log in. */
uint64_t admission_wait_ms(struct admission *a, uint64_t now_ms);

#endif
