/* Counts the running admin jobs (broker/tenant/admin_jobs.h), for each tenant and for the
 * whole node. */
#include "broker/tenant/admin_jobs.h"

#include "base/container/map.h"
#include "base/minmax.h"
#include "broker/internal.h"
#include "broker/tenant/quota.h"

#include <assert.h>
#include <string.h>

/* Returns t, or NULL if t counts as the operator because it has the admin permission on
 * "*" and no limit on admin jobs. */
static struct tenant *
unless_operator(struct tenant *t)
{
    bool is_operator = t != NULL && t->quotas.is_exempt &&
                       quota_limit(&t->quotas, QUOTA_ADMIN_JOBS) == QUOTA_UNLIMITED;
    return is_operator ? NULL : t;
}

struct tenant *
admin_job_tenant(const struct broker *b, const struct queue *q)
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
admin_job_task_tenant(const struct broker *b, const struct queue *q, struct credential credential)
{
    if (credential_pack(credential) == 0)
        return NULL;
    struct tenant *t = tenant_of_key(b->state, credential.key, q);
    return credential.key != KEY_NONE ? unless_operator(t) : t;
}

uint64_t
admin_job_owner(const struct tenant *t)
{
    if (t == NULL)
        return 0;
    return t->id[0] == '\0' ? t->queue : map_hash(t->id, strlen(t->id)) | UINT64_C(1) << 63;
}

unsigned
admin_job_admit(const struct broker *b, struct tenant *t)
{
    return quota_admit(t, QUOTA_ADMIN_JOBS, 1, excess_u64(ADMIN_JOBS_SHARED, b->admin_jobs));
}

void
admin_job_begin(struct broker *b, struct admin_job *job, struct tenant *t)
{
    assert(job->owner == 0);
    if (t == NULL)
        return;
    job->owner = admin_job_owner(t);
    job->queue = t->queue;
    memcpy(job->id, t->id, strlen(t->id) + 1);
    t->usage[QUOTA_ADMIN_JOBS]++;
    b->admin_jobs++;
}

/* Returns the job's tenant, or NULL if it no longer exists. */
static struct tenant *
find_tenant(const struct state *s, const struct admin_job *job)
{
    if (job->id[0] != '\0')
        return tenant_find(s, slice_from_text(job->id));
    const struct queue *q = state_queue(s, job->queue);
    return q != NULL ? q->tenant : NULL;
}

void
admin_job_end(struct broker *b, struct admin_job *job)
{
    if (job->owner == 0)
        return;
    struct tenant *t = find_tenant(b->state, job);
    /* The tenant's job count can already be 0 if the tenant was freed and created again
     * while the job ran. */
    if (t != NULL && t->usage[QUOTA_ADMIN_JOBS] > 0)
        t->usage[QUOTA_ADMIN_JOBS]--;
    assert(b->admin_jobs > 0);
    b->admin_jobs--;
    *job = (struct admin_job){0};
}
