/* Implements the parts of the backlog store that run on the core thread. */
#include "replica/paging.h"

#include "broker/paging.h"
#include "queue/backlog.h"
#include "replica/internal.h"
#include "store/listing.h"

#define CHANGE_BYTES 64 /* The memory overhead of a change. */

static void
post_change(struct replica *r, const struct backlog_change *change)
{
    struct storage *s = &r->stores[STORE_BACKLOG];
    if (!storage_activate(s, true))
        return;
    struct store_job *job = storage_write_job(s, r->now_ms);
    job->write.changes[job->write.count++] = *change;
    job->write.size_bytes += CHANGE_BYTES;
    if (change->bytes != NULL)
        job->write.size_bytes += blob_get(change->bytes)->size;
}

static void
remove_cb(void *ctx, struct segment_name name)
{
    post_change(ctx, &(struct backlog_change){.queue = name.queue, .segment = name.id});
}

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct replica *r = ctx;
    const struct segment_name name = {change->queue, change->segment};
    if (change->bytes != NULL || !backlog_pins_postpone(&r->pins, name))
        post_change(r, change);
}

/* Registers the callback that passes committed segment changes to the backlog store,
 * and activates the store if it is needed. Returns true if the store is active. */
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
    list_init(&r->pins.pins);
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

/* Returns true if the store's last status shows a segment file that may need repair. */
static bool
lacks_segments(const struct storage *s)
{
    const struct store_report *report = &s->status.report;
    return report->suspect + report->missing + report->lost > 0;
}

void
paging_begin_iteration(struct replica *r)
{
    struct storage *s = &r->stores[STORE_BACKLOG];
    bool lacked_segments = lacks_segments(s);
    storage_begin_iteration(r, s);
    if (lacked_segments && !lacks_segments(s))
        broker_segments_repaired(r->broker);
    rlog_report_full(r->rlog, s->status.is_full);
    if (storage_take_poll(r, s)) {
        backlog_pins_collect(&r->pins, rlog_is_full(r->rlog), remove_cb, r);
        (void)storage_poll(r, STORE_BACKLOG);
    }
    catch_up_watch(r);
}
