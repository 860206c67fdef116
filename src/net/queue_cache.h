/* Maps queue names to queue ids and connection limits for the network threads.
 *
 * The core thread updates the cache. A network thread looks up a name before a login
 * and retains a reference to the entry. The limits are atomics in that entry, so a
 * change applies to open connections without a message. */
#ifndef HF_NET_QUEUE_CACHE_H
#define HF_NET_QUEUE_CACHE_H

#include "base/bytes.h"
#include "base/container/list.h"
#include "base/container/map.h"
#include "net/net.h"

#include <pthread.h>
#include <stdatomic.h>

struct cached_queue {
    struct map_node in_by_name;
    struct map_node in_by_number;
    struct list_node in_cache; /* The node in `quiet` or `busy`. Not linked after the removal. */
    struct queue_cache *cache;
    _Atomic uint32_t refs;
    uint64_t number;
    char owner[LIMIT_ACCESS_ID_BYTES + 1]; /* See net_queue.owner. */
    _Atomic uint32_t max_message_bytes;
    _Atomic uint32_t login_timeout_secs;
    _Atomic uint32_t max_write_queue_bytes;
    _Atomic uint32_t message_timeout_secs;
    _Atomic uint32_t max_connections; /* 0 means no limit. */
    _Atomic uint32_t connections;     /* The authenticated connections on all threads. */
    /* The socket bytes of the queue's connections since they were last reported. */
    _Atomic uint64_t received_bytes;
    _Atomic uint64_t sent_bytes;
    _Atomic bool is_busy;
    char name[];
};

#define LOGIN_SECS_MAX 300 /* A larger no-reply-timeout-secs counts as this value. */

struct queue_cache {
    pthread_mutex_t lock; /* Protects the maps and lists. */
    struct list busy;     /* The queues with unreported traffic. */
    struct list quiet;    /* The other queues. */
    struct map by_name;
    struct map by_number;
    /* The longest login timeout of any queue. It applies until a connection's queue is
     * known. */
    _Atomic uint32_t longest_login_secs;
    /* For each login timeout in seconds, the number of queues that have that
     * timeout. */
    uint32_t login_secs[LOGIN_SECS_MAX + 1];
};

/* Initializes an empty cache. */
void queue_cache_init(struct queue_cache *d);

/* Frees the cache. Outstanding references remain valid. */
void queue_cache_fini(struct queue_cache *d);
/* Adds a queue or updates its limits. Returns true if a timeout has changed, in which
 * case the connections must recompute their deadlines. Core thread only. */
bool queue_cache_set(struct queue_cache *d, const struct net_queue *queue);

/* Removes a queue if it is cached. Outstanding references remain valid. Core thread
 * only. */
void queue_cache_remove(struct queue_cache *d, uint64_t number);
/* Returns a new reference to the queue or topic with this stored name. If there is none, returns
 * the topic with this plain name, or NULL. Any thread. */
struct cached_queue *queue_cache_find(struct queue_cache *d, struct slice name);

/* Stores the stored name of the queue or topic with this id, or an empty string. Any thread. */
void
queue_cache_get_name(struct queue_cache *d, uint64_t number, char ret_name[STORED_NAME_BYTES + 1]);

void queue_cache_put(struct cached_queue *q); /* Releases a reference. Accepts NULL. */

/* Adds socket bytes to a queue's traffic. Any thread. */
void queue_cache_add_traffic(struct cached_queue *q, uint64_t sent, uint64_t received);
/* Implements net_report_traffic(). */
void queue_cache_report_traffic(struct queue_cache *d, net_traffic_cb *report_cb, void *ctx);
/* Implements net_list_queues(). */
void queue_cache_list(struct queue_cache *d, struct bytes *numbers);

/* Reads a limit with relaxed memory order. */
static inline uint32_t
limit_load(const _Atomic uint32_t *limit)
{
    return atomic_load_explicit(limit, memory_order_relaxed);
}

#endif
