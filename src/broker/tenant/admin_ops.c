/* Counts the running admin operations (broker/tenant/admin_ops.h), for each tenant and for the
 * whole node. */
#include "broker/tenant/admin_ops.h"

#include "base/container/map.h"
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "broker/tenant/quota.h"

#include <assert.h>
#include <string.h>

/* Returns t, or NULL if t counts as the operator because it has the admin permission on
 * "*" and no limit on admin operations. */
static struct tenant *
unless_operator(struct tenant *t)
{
    bool is_operator = t != NULL && t->quotas.is_exempt &&
                       quota_limit(&t->quotas, QUOTA_ADMIN_OPS) == QUOTA_UNLIMITED;
    return is_operator ? NULL : t;
}

struct tenant *
admin_op_tenant(const struct broker *b, const struct queue *q)
{
    struct tenant *t = NULL;
    if (b->actor.kind == ACTOR_USER)
        return NULL;
    if (b->actor.kind == ACTOR_KEY)
        t = tenant_find(b->state, slice_of(b->actor.name, b->actor.name_size));
    if (t != NULL)
        return unless_operator(t);
    return q != NULL ? q->tenant : NULL;
}

struct tenant *
admin_op_task_tenant(const struct broker *b, struct credential credential)
{
    return unless_operator(tenant_of_key(b->state, credential.key, NULL));
}

uint64_t
admin_op_owner(const struct tenant *t)
{
    if (t == NULL)
        return 0;
    return t->id[0] == '\0' ? t->queue : map_hash(t->id, strlen(t->id)) | UINT64_C(1) << 63;
}

enum failure
admin_op_admit(const struct broker *b, struct tenant *t)
{
    return quota_admit(t, QUOTA_ADMIN_OPS, 1, excess_u64(ADMIN_OPS_SHARED, b->admin_ops));
}

void
admin_op_begin(struct broker *b, struct admin_op *op, struct tenant *t)
{
    assert(op->owner == 0);
    if (t == NULL)
        return;
    op->owner = admin_op_owner(t);
    op->queue = t->queue;
    memcpy(op->id, t->id, strlen(t->id) + 1);
    t->usage[QUOTA_ADMIN_OPS]++;
    b->admin_ops++;
}

/* Returns the operation's tenant, or NULL if it no longer exists. */
static struct tenant *
find_tenant(const struct state *s, const struct admin_op *op)
{
    if (op->id[0] != '\0')
        return tenant_find(s, slice_from_text(op->id));
    const struct queue *q = state_queue(s, op->queue);
    return q != NULL ? q->tenant : NULL;
}

void
admin_op_end(struct broker *b, struct admin_op *op)
{
    if (op->owner == 0)
        return;
    struct tenant *t = find_tenant(b->state, op);
    /* The tenant's operation count can already be 0 if the tenant was freed and created again
     * while the operation ran. */
    if (t != NULL && t->usage[QUOTA_ADMIN_OPS] > 0)
        t->usage[QUOTA_ADMIN_OPS]--;
    assert(b->admin_ops > 0);
    b->admin_ops--;
    *op = (struct admin_op){0};
}
