/* Implements the parts of the backlog store that run on the core thread. */
#include "replica/paging.h"

#include "broker/backlog/pager_status.h"
#include "broker/trash/trash_bounds.h"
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

static void
change_cb(void *ctx, const struct backlog_change *change)
{
    struct replica *r = ctx;
    const struct segment_name name = {change->queue, change->segment};
    if (change->bytes != NULL)
        r->paging.append_index = r->last_applied;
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
    r->paging = (struct paging){0};
    if (!connect_state(r))
        return;
    struct store_job *job = store_job_new(STORE_JOB_LIST);
    backlog_listing_make(r->state, &job->listing);
    job->listing.is_from_install = r->restore.is_open;
    job->listing.is_from_startup = !r->restore.is_open;
    storage_post(&r->stores[STORE_BACKLOG], job);
}

static bool
is_any_disk_full(const struct replica *r)
{
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    for (uint32_t i = 0; i < log.peer_count; i++)
        if (log.peers[i].is_voter && log.peers[i].is_connected && log.peers[i].is_full)
            return true;
    return log.is_full;
}

/* Makes a majority sync the committed appends, so that snapshots can finish. A barrier delays the
 * entries after it, so the leader adds only one for each poll of the store, unless a node needs a
 * snapshot to free disk space. */
static void
sync_appends(struct replica *r, bool is_polling)
{
    struct paging *p = &r->paging;
    if (p->append_index <= p->synced_index || r->phase != PHASE_LEADING ||
        !replica_accepts_commands(r))
        return;
    if (is_polling || (p->barrier_index < p->append_index && is_any_disk_full(r))) {
        p->barrier_index = p->append_index;
        broker_sync_appends(r->broker);
    }
}

/* Nobody needs to decide about a lost segment of the trash, so it never becomes a problem. */
static void
drop_lost_trash(struct replica *r, const struct store_status *status)
{
    if (r->phase != PHASE_LEADING || !replica_accepts_commands(r))
        return;
    for (size_t i = 0; i < status->report.lost && i < STORE_LOST_NAMES; i++) {
        const struct backlog_segment *g =
            backlog_find_file(r->state, status->lost[i].queue, status->lost[i].id);
        if (g != NULL && g->queue >= BIN_FIRST_NUMBER)
            trash_drop_lost_segment(r->broker, state_queue(r->state, g->queue), g->id);
    }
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
    bool is_polling = storage_take_poll(r, s);
    sync_appends(r, is_polling);
    if (is_polling) {
        drop_lost_trash(r, &s->status);
        backlog_pins_collect(&r->pins, rlog_is_full(r->rlog), remove_cb, r);
        (void)storage_poll(r, STORE_BACKLOG);
    }
    catch_up_watch(r);
}
