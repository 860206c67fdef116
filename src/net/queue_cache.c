/* Implements the queue cache as two maps under one mutex, with reference-counted
 * entries.
 *
 * Relaxed loads of the limits are sufficient. net_set_queue() returns before the core
 * sends the reply that confirms the change. That reply passes through a mailbox with
 * release and acquire ordering, so its receiver sees the new limit. Other threads see
 * it when the cache line arrives, which a stronger order would not accelerate. */
#include "net/queue_cache.h"

#include "base/container/list.h"
#include "base/mem.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define LOGIN_SECS_DEFAULT 10 /* The login timeout if there are no queues. */

void
queue_cache_init(struct queue_cache *d)
{
    int result = pthread_mutex_init(&d->lock, NULL);
    assert(result == 0);
    map_init(&d->by_name);
    map_init(&d->by_number);
    list_init(&d->busy);
    list_init(&d->quiet);
    atomic_init(&d->longest_login_secs, LOGIN_SECS_DEFAULT);
    memset(d->login_secs, 0, sizeof d->login_secs);
}

void
queue_cache_fini(struct queue_cache *d)
{
    struct map_node *node;
    while ((node = map_any(&d->by_number)) != NULL) {
        map_remove(&d->by_number, node);
        queue_cache_put(CONTAINER_OF(node, struct cached_queue, in_by_number));
    }
    map_fini(&d->by_name);
    map_fini(&d->by_number);
    (void)pthread_mutex_destroy(&d->lock);
}

static bool
name_matches(const void *key, const struct map_node *node)
{
    const struct slice *name = key;
    const struct cached_queue *q = CONTAINER_OF(node, const struct cached_queue, in_by_name);
    return slice_equal_text(*name, q->name);
}

static bool
number_matches(const void *key, const struct map_node *node)
{
    const uint64_t *number = key;
    return CONTAINER_OF(node, const struct cached_queue, in_by_number)->number == *number;
}

static struct cached_queue *
by_number(const struct queue_cache *d, uint64_t number)
{
    struct map_node *node = map_find(&d->by_number, map_hash_u64(number), &number, number_matches);
    return node == NULL ? NULL : CONTAINER_OF(node, struct cached_queue, in_by_number);
}

/* Adds or removes one queue's login timeout and recomputes the longest timeout. */
static void
count_login(struct queue_cache *d, uint32_t secs, bool is_more)
{
    uint32_t longest = LOGIN_SECS_MAX;
    uint32_t *count = &d->login_secs[secs < LOGIN_SECS_MAX ? secs : LOGIN_SECS_MAX];
    *count = is_more ? *count + 1 : *count - 1;
    if (*count > 1)
        return;
    while (longest > 0 && d->login_secs[longest] == 0)
        longest--;
    atomic_store(&d->longest_login_secs, longest == 0 ? LOGIN_SECS_DEFAULT : longest);
}

static struct cached_queue *
add(struct queue_cache *d, const struct net_queue *queue)
{
    size_t name_size = strnlen(queue->name, STORED_NAME_BYTES);
    struct cached_queue *q = mem_calloc(1, sizeof(*q) + name_size + 1);
    atomic_init(&q->refs, 1);
    q->number = queue->number;
    q->cache = d;
    list_push_back(&d->quiet, &q->in_cache);
    memcpy(q->name, queue->name, name_size);
    memcpy(q->owner, queue->owner, sizeof(q->owner) - 1);
    map_insert(&d->by_number, &q->in_by_number, map_hash_u64(q->number));
    map_insert(&d->by_name, &q->in_by_name, map_hash(q->name, strlen(q->name)));
    return q;
}

bool
queue_cache_set(struct queue_cache *d, const struct net_queue *queue)
{
    (void)pthread_mutex_lock(&d->lock);
    struct cached_queue *q = by_number(d, queue->number);
    uint32_t old_longest = limit_load(&d->longest_login_secs);
    bool is_new = q == NULL;
    if (is_new)
        q = add(d, queue);
    atomic_store(&q->max_message_bytes, queue->max_message_bytes);
    atomic_store(&q->max_write_queue_bytes, queue->max_write_queue_bytes);
    atomic_store(&q->max_connections, queue->max_connections);
    uint32_t old_login = atomic_exchange(&q->login_timeout_secs, queue->login_timeout_secs);
    uint32_t old_message = atomic_exchange(&q->message_timeout_secs, queue->message_timeout_secs);
    if (!is_new)
        count_login(d, old_login, false);
    count_login(d, queue->login_timeout_secs, true);
    bool is_changed = limit_load(&d->longest_login_secs) != old_longest ||
                      (!is_new && (old_login != queue->login_timeout_secs ||
                                   old_message != queue->message_timeout_secs));
    (void)pthread_mutex_unlock(&d->lock);
    return is_changed;
}

void
queue_cache_remove(struct queue_cache *d, uint64_t number)
{
    (void)pthread_mutex_lock(&d->lock);
    struct cached_queue *q = by_number(d, number);
    if (q != NULL) {
        map_remove(&d->by_number, &q->in_by_number);
        map_remove(&d->by_name, &q->in_by_name);
        list_remove(&q->in_cache);
        count_login(d, limit_load(&q->login_timeout_secs), false);
    }
    (void)pthread_mutex_unlock(&d->lock);
    queue_cache_put(q);
}

static struct map_node *
by_name(const struct queue_cache *d, struct slice name)
{
    return map_find(&d->by_name, map_hash(name.data, name.size), &name, name_matches);
}

struct cached_queue *
queue_cache_find(struct queue_cache *d, struct slice name)
{
    char topic[STORED_NAME_BYTES + 1];
    (void)pthread_mutex_lock(&d->lock);
    struct map_node *node = by_name(d, name);
    if (node == NULL)
        node = by_name(d, name_of_topic(name, topic));
    struct cached_queue *q =
        node == NULL ? NULL : CONTAINER_OF(node, struct cached_queue, in_by_name);
    if (q != NULL)
        atomic_fetch_add_explicit(&q->refs, 1, memory_order_relaxed);
    (void)pthread_mutex_unlock(&d->lock);
    return q;
}

/* No bytes stay unreported, because this function adds them before it reads is_busy, and the
 * report clears is_busy before it takes them. */
void
queue_cache_add_traffic(struct cached_queue *q, uint64_t sent, uint64_t received)
{
    atomic_fetch_add(&q->sent_bytes, sent);
    atomic_fetch_add(&q->received_bytes, received);
    if (atomic_load(&q->is_busy))
        return;
    (void)pthread_mutex_lock(&q->cache->lock);
    atomic_store(&q->is_busy, true);
    if (list_is_linked(&q->in_cache)) {
        list_remove(&q->in_cache);
        list_push_back(&q->cache->busy, &q->in_cache);
    }
    (void)pthread_mutex_unlock(&q->cache->lock);
}

void
queue_cache_report_traffic(struct queue_cache *d, net_traffic_cb *report_cb, void *ctx)
{
    struct list_node *node;
    (void)pthread_mutex_lock(&d->lock);
    while ((node = list_pop_front(&d->busy)) != NULL) {
        struct cached_queue *q = CONTAINER_OF(node, struct cached_queue, in_cache);
        list_push_back(&d->quiet, node);
        atomic_store(&q->is_busy, false);
        report_cb(ctx, q->number, atomic_exchange(&q->sent_bytes, 0),
                  atomic_exchange(&q->received_bytes, 0));
    }
    (void)pthread_mutex_unlock(&d->lock);
}

void
queue_cache_list(struct queue_cache *d, struct bytes *numbers)
{
    (void)pthread_mutex_lock(&d->lock);
    LIST_FOREACH (node, &d->busy)
        bytes_put_u64(numbers, CONTAINER_OF(node, struct cached_queue, in_cache)->number);
    LIST_FOREACH (node, &d->quiet)
        bytes_put_u64(numbers, CONTAINER_OF(node, struct cached_queue, in_cache)->number);
    (void)pthread_mutex_unlock(&d->lock);
}

void
queue_cache_get_name(struct queue_cache *d, uint64_t number, char ret_name[STORED_NAME_BYTES + 1])
{
    (void)pthread_mutex_lock(&d->lock);
    const struct cached_queue *q = by_number(d, number);
    (void)snprintf(ret_name, STORED_NAME_BYTES + 1, "%s", q == NULL ? "" : q->name);
    (void)pthread_mutex_unlock(&d->lock);
}

void
queue_cache_put(struct cached_queue *q)
{
    if (q != NULL && atomic_fetch_sub_explicit(&q->refs, 1, memory_order_acq_rel) == 1)
        mem_free(q);
}
