/* Creates tenants on demand and frees them with their last reference. Access keys, queues and
 * the broker's clients hold the references. */
#include "queue/tenant/tenant.h"

#include "base/mem.h"
#include "queue/tenant/access.h"

#include <assert.h>
#include <string.h>

static bool
has_id(const void *key, const struct map_node *node)
{
    return slice_equal(*(const struct slice *)key,
                       slice_from_text(CONTAINER_OF(node, struct tenant, in_by_id)->id));
}

static bool
has_account(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, struct tenant, in_by_id)->account == *(const uint64_t *)key;
}

/* The account is derived from the id, so one index finds a tenant by either. */
static uint64_t
hash_account(uint64_t account)
{
    return map_hash(&account, sizeof account);
}

static struct tenant *
tenant_new(struct state *s, struct slice id)
{
    struct tenant *t = mem_calloc(1, sizeof *t + id.size + 1);
    t->id = id.size == 0 ? "" : memcpy(t + 1, id.data, id.size);
    t->refs = 1;
    t->unlogged = &s->unlogged_tenants;
    list_init(&t->timers.timers);
    list_init(&t->searches.timers);
    t->accounts = &s->accounts;
    list_push_back(&s->tenants, &t->in_tenants);
    return t;
}

struct tenant *
tenant_find(const struct state *s, struct slice id)
{
    struct map_node *node =
        map_find(&s->tenants_by_id, hash_account(account_id_of_key(id)), &id, has_id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct tenant, in_by_id);
}

struct tenant *
tenant_of_account(const struct state *s, uint64_t account)
{
    struct map_node *node =
        map_find(&s->tenants_by_id, hash_account(account), &account, has_account);
    return node == NULL ? NULL : CONTAINER_OF(node, struct tenant, in_by_id);
}

struct tenant *
tenant_acquire(struct state *s, struct slice id)
{
    assert(id.size > 0 && id.size <= LIMIT_ACCESS_ID_BYTES);
    struct tenant *t = tenant_find(s, id);
    if (t != NULL)
        return tenant_get(t);
    t = tenant_new(s, id);
    t->account = account_id_of_key(id);
    map_insert(&s->tenants_by_id, &t->in_by_id, hash_account(t->account));
    return t;
}

struct tenant *
tenant_get(struct tenant *t)
{
    t->refs++;
    return t;
}

void
tenant_put(struct state *s, struct tenant *t)
{
    if (t == NULL || --t->refs > 0)
        return;
    list_remove(&t->in_tenants);
    if (list_is_linked(&t->in_publishing))
        list_remove(&t->in_publishing);
    if (t->queue == 0)
        map_remove(&s->tenants_by_id, &t->in_by_id);
    if (list_is_linked(&t->in_unlogged))
        list_remove(&t->in_unlogged);
    if (list_is_linked(&t->in_connected))
        list_remove(&t->in_connected);
    mem_free(t->rejections);
    mem_free(t);
}

const struct tenant_rejections *
tenant_rejections(const struct tenant *t)
{
    static const struct tenant_rejections none;
    return t->rejections != NULL ? t->rejections : &none;
}

struct tenant_rejections *
tenant_edit_rejections(struct tenant *t)
{
    if (t->rejections == NULL)
        t->rejections = mem_calloc(1, sizeof *t->rejections);
    return t->rejections;
}

struct tenant *
tenant_of_key(const struct state *s, uint32_t key, const struct queue *q)
{
    if (key == KEY_ANONYMOUS)
        return s->anonymous;
    const struct stored_access *stored = access_find_number(s, key);
    if (stored != NULL)
        return stored->tenant;
    return q == NULL ? NULL : q->tenant;
}

uint64_t
tenant_number(uint32_t key, const struct queue *q)
{
    if (key != KEY_NONE)
        return key;
    if (q->tenant->key != NULL)
        return q->tenant->key->fields.number;
    return TENANT_OF_QUEUE | q->number;
}

uint64_t
tenant_usage(const struct tenant *t, enum quota_id id)
{
    return id == QUOTA_STORED_BYTES ? account_stored_bytes(account_find(t->accounts, t->account))
                                    : t->usage[id];
}

void
tenants_init(struct state *s)
{
    list_init(&s->tenants);
    map_init(&s->tenants_by_id);
    list_init(&s->publishing_tenants);
    list_init(&s->unlogged_tenants);
    list_init(&s->connected_tenants);
    s->anonymous = tenant_acquire(s, slice_from_text(TENANT_ANONYMOUS_ID));
    s->trash.tenant = tenant_new(s, slice_from_text(""));
    s->trash.tenant->queue = BIN_FIRST_NUMBER;
}

void
tenants_fini(struct state *s)
{
    tenant_put(s, s->anonymous);
    tenant_put(s, s->trash.tenant);
    assert(list_is_empty(&s->tenants) && "a tenant is still referenced");
    map_fini(&s->tenants_by_id);
}

void
tenant_adopt(struct state *s, struct queue *q, struct slice owner)
{
    assert(q->tenant == NULL);
    q->tenant = owner.size > 0 ? tenant_acquire(s, owner) : tenant_new(s, owner);
    if (owner.size == 0) {
        q->tenant->queue = q->number;
        q->tenant->account = account_id_of_queue(q->number);
    }
    account_add(&s->accounts, q->tenant->account, ACCOUNT_QUEUES, QUEUE_COST_BYTES);
}
