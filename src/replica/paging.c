/* Implements the parts of the backlog store that run on the core thread. */
#include "replica/paging.h"

#include "broker/backlog/pager_status.h"
#include "queue/backlog/backlog.h"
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

/* Returns true if the store's last status shows a segment file that may need repair. */
static bool
lacks_segments(const struct storage *s)
{
    const struct store_report *report = &s->status.report;
    return report->suspect + report->missing + report->lost > 0;
}

/* Returns the log index after which the files of removed segments must be kept for
 * lagging members (backlog_pins.h), or UINT64_MAX if none must be kept. The result is
 * the index of this node's newest snapshot, if another member may need that snapshot or
 * the one in progress to catch up.
 *
 * A node keeps no such files if its disk is full. It also keeps none while a segment
 * file is missing or unverified, because its store would try to repair a segment that
 * was already removed. */
static uint64_t
retain_after(const struct replica *r)
{
    struct rlog_status log;
    if (r->rlog == NULL || rlog_is_full(r->rlog) || lacks_segments(&r->stores[STORE_BACKLOG]))
        return UINT64_MAX;
    rlog_get_status(r->rlog, &log);
    for (uint32_t i = 0; i < log.peer_count; i++) {
        uint64_t applied = consistency_applied_index(&r->consistency, log.peers[i].id);
        if (applied < log.snapshot_index || applied < r->snapshotter.index)
            return log.snapshot_index;
    }
    return UINT64_MAX;
}

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct replica *r = ctx;
    const struct postponed_deletion deletion = {
        {change->queue, change->segment}, r->last_applied, r->now_ms};
    if (change->bytes != NULL || !backlog_pins_postpone(&r->pins, &deletion, retain_after(r)))
        post_change(r, change);
}

/* Registers the callback that passes committed segment changes to the backlog store,
 * and activates the store if it is needed. Returns true if the store is active. */
static bool
connect_state(struct replica *r)
{
    r->state->backlog_cb = change_cb;
    r->state->backlog_ctx = r;
    return storage_activate(&r->stores[STORE_BACKLOG], backlog_file_count(r->state) > 0);
}

void
paging_open(struct replica *r)
{
    list_init(&r->pins.pins);
    list_init(&r->pins.archive_pins);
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

/* Deletes the files of removed segments that no longer have to be kept. If a file has
 * been kept for PAGING_RETAIN_MS because the newest snapshot lists it, requests a new
 * snapshot so that the file can be deleted. */
static void
delete_postponed(struct replica *r)
{
    uint64_t index = retain_after(r);
    backlog_pins_collect(&r->pins, index, rlog_is_full(r->rlog), remove_cb, r);
    const struct postponed_deletion *first = backlog_pins_first_retained(&r->pins, index);
    if (first != NULL && r->now_ms >= first->since_ms + PAGING_RETAIN_MS)
        replica_request_snapshot(r, first->index);
}

void
paging_begin_iteration(struct replica *r)
{
    struct storage *s = &r->stores[STORE_BACKLOG];
    bool lacked_segments = lacks_segments(s);
    storage_begin_iteration(r, s);
    if (lacked_segments && !lacks_segments(s))
        broker_segments_repaired(r->broker);
    broker_set_store_busy(r->broker, s->waiting_bytes >= STORAGE_BUSY_BYTES / 4);
    rlog_report_full(r->rlog, s->status.is_full);
    if (storage_take_poll(r, s)) {
        delete_postponed(r);
        (void)storage_poll(r, STORE_BACKLOG);
    }
    catch_up_watch(r);
}
