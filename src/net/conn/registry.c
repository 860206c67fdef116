/* Implements the registry as a tree in order of authentication, so that a page of the list can
 * continue after a connection that has closed. */
#include "net/conn/registry.h"

#include "base/mem.h"
#include "net/conn/conn.h"
#include "rpc/shown_address.h"

#include <string.h>

static const struct net_connection *
info_of(const struct tree_node *node)
{
    return &CONTAINER_OF(node, const struct registry_entry, in_registry)->info;
}

static int
compare_id_cb(const void *key, const struct tree_node *node)
{
    uint64_t id = *(const uint64_t *)key;
    return (id > info_of(node)->id) - (id < info_of(node)->id);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return compare_id_cb(&info_of(a)->id, b);
}

void
registry_init(struct registry *r)
{
    int result = pthread_mutex_init(&r->lock, NULL);
    assert(result == 0);
    tree_init(&r->by_id, compare_cb);
    r->last_id = 0;
    r->counts = (struct net_connection_counts){0};
}

void
registry_fini(struct registry *r)
{
    assert(r->by_id.count == 0);
    (void)pthread_mutex_destroy(&r->lock);
}

void
registry_put(struct conn *c, uint32_t key, uint64_t queue)
{
    struct registry *r = &c->worker->shared->registry;
    struct net_connection *info = &c->entry.info;
    if (info->id != 0 && info->key == key && info->queue == queue &&
        strcmp(info->address, c->stream.peer_address) == 0)
        return;
    (void)pthread_mutex_lock(&r->lock);
    if (info->id == 0) {
        info->id = ++r->last_id;
        tree_insert(&r->by_id, &c->entry.in_registry);
        r->counts.all++;
        r->counts.clients += !c->listener->is_admin;
    }
    info->listener = c->listener->name;
    info->accepted_ms = c->accepted_ms;
    info->queue = queue;
    info->key = key;
    info->is_plaintext = c->stream.is_plaintext;
    memcpy(info->address, c->stream.peer_address, sizeof info->address);
    (void)pthread_mutex_unlock(&r->lock);
}

void
registry_describe(struct conn *c, const struct connection_details *details)
{
    struct registry *r = &c->worker->shared->registry;
    struct connection_details *copy = c->entry.info.details;
    if (c->entry.info.id == 0 || (copy == NULL && (copy = mem_try_calloc(1, sizeof *copy)) == NULL))
        return;
    (void)pthread_mutex_lock(&r->lock);
    r->counts.channels += (uint64_t)details->channels - copy->channels;
    *copy = *details;
    c->entry.info.details = copy;
    (void)pthread_mutex_unlock(&r->lock);
}

void
registry_remove(struct conn *c)
{
    struct registry *r = &c->worker->shared->registry;
    if (c->entry.info.id == 0)
        return;
    (void)pthread_mutex_lock(&r->lock);
    tree_remove(&r->by_id, &c->entry.in_registry);
    r->counts.all--;
    r->counts.clients -= !c->listener->is_admin;
    if (c->entry.info.details != NULL)
        r->counts.channels -= c->entry.info.details->channels;
    c->entry.info.id = 0;
    (void)pthread_mutex_unlock(&r->lock);
    mem_free(c->entry.info.details);
    c->entry.info.details = NULL;
}

bool
registry_next(struct registry *r, uint64_t after, struct net_connection *ret_connection)
{
    (void)pthread_mutex_lock(&r->lock);
    const struct tree_node *node = tree_lower(&r->by_id, &after, true, compare_id_cb);
    if (node != NULL)
        *ret_connection = *info_of(node);
    if (node != NULL && ret_connection->details != NULL) {
        r->copied = *ret_connection->details;
        ret_connection->details = &r->copied;
    }
    (void)pthread_mutex_unlock(&r->lock);
    return node != NULL;
}

/* The listener and the number of a connection never change, so another thread may read them. */
uint64_t
registry_find_clients(struct registry *r,
                      struct slice address,
                      void (*found_cb)(void *ctx, uint64_t number),
                      void *ctx)
{
    uint64_t count = 0;
    (void)pthread_mutex_lock(&r->lock);
    for (struct tree_node *node = tree_first(&r->by_id); node != NULL; node = tree_next(node)) {
        const struct conn *c = CONTAINER_OF(node, struct conn, entry.in_registry);
        if (!slice_equal(shown_address(c->entry.info.address), address) || c->listener->is_admin)
            continue;
        found_cb(ctx, c->stream.number);
        count++;
    }
    (void)pthread_mutex_unlock(&r->lock);
    return count;
}

struct net_connection_counts
registry_count(struct registry *r)
{
    (void)pthread_mutex_lock(&r->lock);
    struct net_connection_counts counts = r->counts;
    (void)pthread_mutex_unlock(&r->lock);
    return counts;
}
