/* Implements the table of connection slots. A tenant has an entry while it has connections or
 * unreported rejections or uses. Only authenticated clients create entries, so the number of access keys
 * and queues bounds the table. */
#include "net/slots.h"

#include "base/mem.h"

#include <assert.h>

struct tenant_slots {
    struct map_node in_map;
    struct list_node in_tenants;
    uint64_t tenant;
    uint64_t used;
    uint64_t rejected;  /* The rejections since the last slots_report(). */
    uint64_t key_users; /* The connections that use the tenant's access key. */
    bool is_key_used;   /* True if key_users has been above 0 since the last slots_report(). */
};

void
slots_init(struct slots *s, uint64_t capacity)
{
    int result = pthread_mutex_init(&s->lock, NULL);
    assert(result == 0);
    map_init(&s->by_tenant);
    list_init(&s->tenants);
    s->used = 0;
    s->capacity = capacity;
}

/* --- Functions that require the lock --- */

static bool
matches(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, const struct tenant_slots, in_map)->tenant == *(const uint64_t *)key;
}

static struct tenant_slots *
find(const struct slots *s, uint64_t tenant)
{
    struct map_node *node = map_find(&s->by_tenant, map_hash_u64(tenant), &tenant, matches);
    return node == NULL ? NULL : CONTAINER_OF(node, struct tenant_slots, in_map);
}

static struct tenant_slots *
find_or_add(struct slots *s, uint64_t tenant)
{
    struct tenant_slots *t = find(s, tenant);
    if (t != NULL)
        return t;
    t = mem_calloc(1, sizeof(*t));
    t->tenant = tenant;
    map_insert(&s->by_tenant, &t->in_map, map_hash_u64(tenant));
    list_push_back(&s->tenants, &t->in_tenants);
    return t;
}

static void
free_if_unused(struct slots *s, struct tenant_slots *t)
{
    if (t->used > 0 || t->rejected > 0 || t->is_key_used)
        return;
    map_remove(&s->by_tenant, &t->in_map);
    list_remove(&t->in_tenants);
    mem_free(t);
}

static bool
allows(const struct slots *s, uint64_t tenant, uint64_t limit, uint64_t available)
{
    const struct tenant_slots *t = find(s, tenant);
    return available > 0 && quota_allows(limit, t == NULL ? 0 : t->used, 1, available);
}

static void
release(struct slots *s, uint64_t tenant)
{
    struct tenant_slots *t = find(s, tenant);
    assert(t != NULL && t->used > 0);
    t->used--;
    s->used--;
    free_if_unused(s, t);
}

/* --- Public functions --- */

bool
slots_has_capacity(struct slots *s, uint64_t tenant, uint64_t limit)
{
    (void)pthread_mutex_lock(&s->lock);
    bool is_allowed = allows(s, tenant, limit, s->capacity - s->used);
    (void)pthread_mutex_unlock(&s->lock);
    return is_allowed;
}

bool
slots_take(struct slots *s, uint64_t tenant, uint64_t limit, const uint64_t *previous)
{
    (void)pthread_mutex_lock(&s->lock);
    bool is_allowed = allows(s, tenant, limit, s->capacity - s->used + (previous != NULL));
    if (is_allowed) {
        if (previous != NULL)
            release(s, *previous);
        find_or_add(s, tenant)->used++;
        s->used++;
    }
    (void)pthread_mutex_unlock(&s->lock);
    return is_allowed;
}

void
slots_release(struct slots *s, uint64_t tenant)
{
    (void)pthread_mutex_lock(&s->lock);
    release(s, tenant);
    (void)pthread_mutex_unlock(&s->lock);
}

void
slots_use_key(struct slots *s, uint32_t *current, uint32_t key)
{
    if (*current == key)
        return;
    (void)pthread_mutex_lock(&s->lock);
    if (*current >= KEY_FIRST)
        find_or_add(s, *current)->key_users--;
    if (key >= KEY_FIRST) {
        struct tenant_slots *t = find_or_add(s, key);
        t->key_users++;
        t->is_key_used = true;
    }
    (void)pthread_mutex_unlock(&s->lock);
    *current = key;
}

void
slots_count_rejection(struct slots *s, uint64_t tenant)
{
    (void)pthread_mutex_lock(&s->lock);
    find_or_add(s, tenant)->rejected++;
    (void)pthread_mutex_unlock(&s->lock);
}

void
slots_report(struct slots *s, net_tenant_cb *report_cb, void *ctx)
{
    (void)pthread_mutex_lock(&s->lock);
    LIST_FOREACH_SAFE (node, &s->tenants) {
        struct tenant_slots *t = CONTAINER_OF(node, struct tenant_slots, in_tenants);
        report_cb(ctx, t->tenant, t->used, t->rejected, t->is_key_used);
        t->is_key_used = t->key_users > 0;
        t->rejected = 0;
        free_if_unused(s, t);
    }
    (void)pthread_mutex_unlock(&s->lock);
}

void
slots_fini(struct slots *s)
{
    assert(s->used == 0);
    LIST_FOREACH_SAFE (node, &s->tenants) {
        struct tenant_slots *t = CONTAINER_OF(node, struct tenant_slots, in_tenants);
        t->rejected = 0;
        t->is_key_used = false;
        free_if_unused(s, t);
    }
    map_fini(&s->by_tenant);
    (void)pthread_mutex_destroy(&s->lock);
}
