/* Directory: from a queue's name to its number and the limits that its connections
 * obey.
 *
 * The core thread changes it; network threads look a name up before a login, and then
 * hold a reference. Limits are atomics inside what is referred to, so a change acts on
 * open connections with no message to anybody: a store that has returned is what the
 * next load sees. */
#ifndef HF_NET_QUEUE_CACHE_H
#define HF_NET_QUEUE_CACHE_H

#include "base/bytes.h"
#include "base/map.h"
#include "net/net.h"

#include <pthread.h>
#include <stdatomic.h>

struct cached_queue {
    struct map_node in_by_name;
    struct map_node in_by_number;
    _Atomic uint32_t refs;
    uint32_t number;
    char name[LIMIT_QUEUE_NAME_BYTES + 1];
    _Atomic uint32_t max_message_bytes;
    _Atomic uint32_t login_timeout_secs;
    _Atomic uint32_t max_write_queue_bytes;
    _Atomic uint32_t message_timeout_secs;
    _Atomic uint32_t max_connections; /* 0 = no limit */
    _Atomic uint32_t connections;     /* logged in, on all threads */
    /* Of all its connections so far, on the sockets. */
    _Atomic uint64_t received_bytes;
    _Atomic uint64_t sent_bytes;
};

#define LOGIN_SECS_MAX 300 /* of no-reply-timeout-secs; more counts as this */

struct queue_cache {
    pthread_mutex_t lock; /* the two maps */
    struct map by_name;
    struct map by_number;
    _Atomic uint32_t longest_login_secs; /* of all queues; before the queue is known */
    uint32_t login_secs[LOGIN_SECS_MAX + 1]; /* how many queues have which time */
};

void queue_cache_init(struct queue_cache *d);
void queue_cache_fini(struct queue_cache *d); /* references that are out stay good */
/* Core thread. True when a time limit became shorter or longer, so that deadlines that
 * are set already must be looked at again. */
bool queue_cache_set(struct queue_cache *d, const struct net_queue *queue);
void queue_cache_remove(struct queue_cache *d, uint32_t number);
/* Any thread. A reference, or NULL. */
struct cached_queue *queue_cache_find(struct queue_cache *d, struct slice name);
struct cached_queue *queue_cache_find_number(struct queue_cache *d, uint32_t number);
void queue_cache_put(struct cached_queue *q); /* NULL is fine */

static inline uint32_t
limit_load(const _Atomic uint32_t *limit)
{
    return atomic_load_explicit(limit, memory_order_relaxed);
}

#endif
