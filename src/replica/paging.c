/* Implements the parts of the backlog store that run on the core thread. */
#include "replica/paging.h"

#include "queue/backlog.h"
#include "replica/internal.h"
#include "store/listing.h"

#define CHANGE_BYTES 64 /* The memory overhead of a change. */

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct replica *r = ctx;
    struct storage *s = &r->stores[STORE_BACKLOG];
    if (!storage_activate(s, true))
        return;
    struct store_job *job = storage_write_job(s, r->now_ms);
    job->write.changes[job->write.count++] = *change;
    job->write.size_bytes += CHANGE_BYTES;
    if (change->bytes != NULL)
        job->write.size_bytes += blob_get(change->bytes)->size;
}

/* Directs the state's changes to the store. Returns true if the store is active. */
static bool
connect_state(struct replica *r)
{
    r->state->backlog_cb = change_cb;
    r->state->backlog_ctx = r;
    return storage_activate(&r->stores[STORE_BACKLOG], r->state->backlog_segments > 0);
}

void
paging_open(struct replica *r)
{
    (void)connect_state(r);
}

void
paging_restored(struct replica *r)
{
    if (!connect_state(r))
        return;
    struct store_job *job = store_job_new(STORE_JOB_LIST);
    backlog_listing_make(r->state, &job->listing);
    job->listing.is_from_install = r->restore.is_open;
    job->listing.is_from_startup = !r->restore.is_open;
    storage_post(&r->stores[STORE_BACKLOG], job);
}

void
paging_begin_iteration(struct replica *r)
{
    struct storage *s = &r->stores[STORE_BACKLOG];
    storage_begin_iteration(r, s);
    if (storage_take_poll(r, s))
        (void)storage_poll(r, STORE_BACKLOG);
    rlog_report_full(r->rlog, s->status.is_full);
}
