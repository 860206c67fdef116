/* Replaces the state with a snapshot.
 *
 * At startup the snapshot is loaded in one call. Later it is loaded a few chunks per
 * iteration, with a pause in between. Meanwhile the node responds to its peers and
 * the old state remains in use. The old state is then also freed in steps. */
#include "replica/internal.h"

#include "base/mem.h"
#include "queue/jobs/job_index.h"
#include "queue/topic/subscription.h"

#include <assert.h>

/* The pause between steps, which leaves CPU time for other processes. */
#define PAUSE_MS     2
/* The chunks of one step. The pauses then limit a load to 512 MiB per second. */
#define STEP_CHUNKS  4
/* The number of objects of the replaced state that are freed in one step. */
#define FREE_OBJECTS 1000
/* An allocation of this size makes glibc merge the small blocks that have been freed. */
#define MERGE_BYTES  4096

static void
install_state(struct replica *r, struct state *fresh)
{
    uint64_t index = r->snapshotter.load_index;
    snapshotter_cancel(&r->snapshotter, r->rlog);
    struct state *old = r->state;
    r->state = fresh;
    state_skip(fresh, index);
    fresh->queue_cache_version = old->queue_cache_version + 1;
    fresh->access_version += old->access_version + 1;
    broker_set_state(r->broker, fresh);
    gateway_set_state(r->gateway, fresh);
    state_free(r->restore.old);
    r->restore.old = old;
    r->last_applied = index;
    r->restore.total += r->restore.is_open;
    archiving_restored(r);
    paging_restored(r);
    standby_restored(r);
    replica_event(r, "snapshot.restored", index);
}

static void
report_load(struct replica *r, const char *stage, uint64_t done_bytes, uint64_t all_bytes)
{
    struct replica_load load = {stage, done_bytes,
                                all_bytes > done_bytes ? all_bytes - done_bytes : 0};
    if (r->callbacks.load_cb != NULL)
        r->callbacks.load_cb(r->callbacks.ctx, &load);
}

void
replica_report_replay(struct replica *r, uint64_t entry_bytes)
{
    report_load(r, "replay", r->restore.replayed_bytes, r->restore.replay_bytes);
    r->restore.replayed_bytes += entry_bytes;
}

static enum status
load_some(struct replica *r)
{
    struct state *fresh = NULL;
    report_load(r, r->restore.is_open ? "install" : "snapshot", r->snapshotter.load_offset,
                rlog_snapshot_bytes(r->rlog) + rlog_log_bytes(r->rlog));
    enum status st = snapshotter_load_step(&r->snapshotter, r->rlog, &fresh);
    if (st == ST_OK)
        install_state(r, fresh);
    else if (st == ST_VERSION)
        r->callbacks.fatal_cb(r->callbacks.ctx, st, r->snapshotter.needs);
    return st;
}

enum status
replica_restore_cb(void *ctx, uint64_t index, uint64_t term)
{
    struct replica *r = ctx;
    enum status st = ST_AGAIN;
    r->restore.term = term;
    assert(r->phase == PHASE_FOLLOWING);
    snapshotter_begin_load(&r->snapshotter, r->rlog, index);
    if (r->restore.is_open) {
        replica_event(r, "snapshot.restoring", index);
        return ST_AGAIN;
    }
    /* Each step loads one chunk, so the snapshot's size bounds this loop. */
    while (st == ST_AGAIN) {
        if (r->callbacks.progress_cb != NULL)
            r->callbacks.progress_cb(r->callbacks.ctx, r->snapshotter.load_offset,
                                     rlog_snapshot_bytes(r->rlog));
        st = load_some(r);
    }
    return st;
}

static void
free_dropped_subscriptions(struct state *s)
{
    if (s->dropped_subscriptions == NULL)
        return;
    subscriptions_free_step(s, (uint64_t)FREE_OBJECTS * SUBSCRIPTION_COST_BYTES);
    /* An idle node would otherwise merge the blocks of all steps in one iteration. Without
     * volatile, link-time optimization may remove the allocation. */
    void *volatile block = mem_alloc(MERGE_BYTES);
    mem_free(block);
}

void
replica_continue_restoring(struct replica *r)
{
    if (r->now_ms < r->restore.next_ms)
        return;
    if (r->snapshotter.loader != NULL) {
        enum status st = ST_AGAIN;
        for (int i = 0; i < STEP_CHUNKS && st == ST_AGAIN; i++)
            st = load_some(r);
        if (st != ST_AGAIN)
            rlog_restored(r->rlog, st, r->now_ms);
    } else if (r->restore.old != NULL && state_free_step(r->restore.old, FREE_OBJECTS)) {
        r->restore.old = NULL;
    }
    r->restore.next_ms = r->now_ms + PAUSE_MS;
    job_index_free_step(r->state, FREE_OBJECTS);
    free_dropped_subscriptions(r->state);
}

uint64_t
replica_restore_deadline(const struct replica *r)
{
    bool is_busy = r->snapshotter.loader != NULL || r->restore.old != NULL ||
                   r->state->dropped_jobs != NULL || r->state->dropped_subscriptions != NULL;
    return is_busy ? r->restore.next_ms : UINT64_MAX;
}
