/* Snapshots on the simulated disk. A snapshot is durable when it is finished. An
 * installed snapshot replaces the entire log in one step. */
#include "tests/sim/disk.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/segments.h"

#include <assert.h>
#include <string.h>

static void
snapshot_clear(struct sim_snapshot *snapshot)
{
    bytes_fini(&snapshot->data);
    memset(snapshot, 0, sizeof *snapshot);
}

void
sim_snapshot_begin(void *ctx, const struct rlog_snapshot_meta *meta)
{
    struct sim_disk *d = ctx;
    snapshot_clear(&d->local);
    d->local.meta = *meta;
    d->is_local_finished = false;
    d->local_generation++;
}

void
sim_snapshot_write(void *ctx, struct blob *chunk)
{
    struct sim_disk *d = ctx;
    bytes_put_slice(&d->local.data, blob_slice(chunk));
    blob_put(chunk);
}

static void
push_snapshot(struct sim_disk *d,
              enum rlog_snapshot_event event,
              uint64_t generation,
              uint64_t bytes,
              uint64_t at)
{
    struct sim_snapshot_event *e = mem_calloc(1, sizeof *e);
    e->event = event;
    e->generation = generation;
    e->bytes = bytes;
    sim_disk_push(d, EVENT_SNAPSHOT, at, (uint64_t)event, e);
}

static void
seal(struct sim_snapshot *snapshot)
{
    snapshot->meta.size_bytes = snapshot->data.size;
    snapshot->meta.crc = crc32c(0, snapshot->data.data, snapshot->data.size);
}

/* On a full disk, a snapshot uses up all of the space that the node had reserved. */
static bool
has_space_for_snapshot(struct sim_disk *d)
{
    if (d->sim->now_us >= d->full_until_us)
        return true;
    bool has_reserve = d->reserve_left > 0;
    d->reserve_left = 0;
    return has_reserve;
}

void
sim_snapshot_finish(void *ctx)
{
    struct sim_disk *d = ctx;
    bool has_capacity = has_space_for_snapshot(d);
    uint64_t at = d->sim->now_us > d->stall_until_us ? d->sim->now_us : d->stall_until_us;
    if (at < d->slow_until_us)
        at += d->slow_ms * 1000; /* A snapshot is fsynced too. */
    /* The oracle must know the entries that the node has applied in this iteration. */
    struct sim_node *n = &d->sim->nodes[d->node];
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    oracle_applied(d->sim->oracle, d->sim, n, &log);
    seal(&d->local);
    d->is_local_finished = has_capacity;
    segments_check(d->sim);
    push_snapshot(d, has_capacity ? RLOG_SNAPSHOT_STORED : RLOG_SNAPSHOT_FAILED,
                  d->local_generation, 0, at + sim_range(d->sim, 1000, 80000));
}

void
sim_snapshot_cancel(void *ctx)
{
    struct sim_disk *d = ctx;
    snapshot_clear(&d->local);
    d->is_local_finished = false;
    d->local_generation++;
}

uint64_t
sim_snapshot_backlog(void *ctx)
{
    (void)ctx;
    return 0;
}

void
sim_incoming_begin(void *ctx, const struct rlog_snapshot_meta *meta)
{
    struct sim_disk *d = ctx;
    snapshot_clear(&d->incoming);
    d->incoming.meta = *meta;
    d->incoming_generation++;
}

void
sim_incoming_write(void *ctx, struct blob *blob, uint32_t offset, uint32_t size)
{
    struct sim_disk *d = ctx;
    bytes_put(&d->incoming.data, blob->data + offset, size);
    push_snapshot(d, RLOG_SNAPSHOT_CHUNK, d->incoming_generation, d->incoming.data.size,
                  d->sim->now_us + sim_range(d->sim, 100, 3000));
}

void
sim_incoming_finish(void *ctx)
{
    struct sim_disk *d = ctx;
    struct rlog_snapshot_meta wanted = d->incoming.meta;
    seal(&d->incoming);
    bool is_valid = wanted.size_bytes == d->incoming.meta.size_bytes &&
                    wanted.crc == d->incoming.meta.crc && has_space_for_snapshot(d);
    push_snapshot(d, is_valid ? RLOG_SNAPSHOT_COMPLETE : RLOG_SNAPSHOT_REFUSED,
                  d->incoming_generation, 0, d->sim->now_us + sim_range(d->sim, 1000, 20000));
}

void
sim_incoming_cancel(void *ctx)
{
    struct sim_disk *d = ctx;
    snapshot_clear(&d->incoming);
    d->incoming_generation++;
}

void
sim_incoming_install(void *ctx)
{
    struct sim_disk *d = ctx;
    struct sim_node *n = &d->sim->nodes[d->node];
    segments_check(d->sim); /* Records the copies that the install must preserve. */
    d->is_installing = true;
    if (n->is_giving_up)
        segments_forget(d->sim, n);
    n->is_giving_up = false;
    segments_check(d->sim);
    push_snapshot(d, RLOG_SNAPSHOT_INSTALLED, d->incoming_generation, 0,
                  sim_disk_done_at(d, 1000, 30000));
    sim_trigger(d->sim, TRIGGER_INSTALLING, d->node, 0);
}

static struct sim_snapshot *
find_snapshot(struct sim_disk *d, uint64_t index)
{
    for (uint32_t i = 0; i < d->snapshot_count; i++)
        if (d->snapshots[i].meta.index == index)
            return &d->snapshots[i];
    return NULL;
}

/* Deletes the snapshots that are neither current nor in use. */
static void
drop_old(struct sim_disk *d)
{
    uint32_t count = d->snapshot_count > 0;
    for (uint32_t i = 1; i < d->snapshot_count; i++) {
        if (d->snapshots[i].holds > 0)
            d->snapshots[count++] = d->snapshots[i];
        else
            snapshot_clear(&d->snapshots[i]);
    }
    d->snapshot_count = count;
}

static void
make_current(struct sim_disk *d, struct sim_snapshot *snapshot)
{
    drop_old(d);
    assert(d->snapshot_count < SIM_SNAPSHOTS);
    memmove(&d->snapshots[1], &d->snapshots[0], d->snapshot_count * sizeof d->snapshots[0]);
    d->snapshots[0] = *snapshot;
    d->snapshot_count++;
    memset(snapshot, 0, sizeof *snapshot);
    drop_old(d);
}

enum status
sim_snapshot_read(void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk)
{
    const struct sim_snapshot *snapshot = find_snapshot(ctx, index);
    if (snapshot == NULL)
        return ST_NOTFOUND;
    size_t left = offset < snapshot->data.size ? snapshot->data.size - offset : 0;
    *ret_chunk = blob_copy(slice_of(snapshot->data.data + offset, left < max ? left : max));
    return ST_OK;
}

void
sim_snapshot_hold(void *ctx, uint64_t index)
{
    struct sim_snapshot *snapshot = find_snapshot(ctx, index);
    assert(snapshot != NULL);
    snapshot->holds++;
}

void
sim_snapshot_release(void *ctx, uint64_t index)
{
    struct sim_snapshot *snapshot = find_snapshot(ctx, index);
    assert(snapshot != NULL && snapshot->holds > 0);
    snapshot->holds--;
    drop_old(ctx);
}

void
sim_snapshot_event(struct sim_disk *d,
                   const struct sim_snapshot_event *e,
                   struct rlog *rlog,
                   uint64_t now_ms)
{
    struct sim *s = d->sim;
    bool is_local = e->event == RLOG_SNAPSHOT_STORED || e->event == RLOG_SNAPSHOT_FAILED;
    if (e->generation != (is_local ? d->local_generation : d->incoming_generation))
        return; /* The snapshot was cancelled. */
    struct rlog_snapshot_meta meta = is_local ? d->local.meta : d->incoming.meta;
    s->counts.snapshots_refused +=
        e->event == RLOG_SNAPSHOT_FAILED || e->event == RLOG_SNAPSHOT_REFUSED;
    if (e->event == RLOG_SNAPSHOT_STORED)
        make_current(d, &d->local);
    if (is_local) {
        snapshot_clear(&d->local);
        d->is_local_finished = false;
    }
    if (e->event == RLOG_SNAPSHOT_INSTALLED) {
        d->is_installing = false;
        make_current(d, &d->incoming);
        sim_disk_discard(d, meta.index + 1);
    }
    rlog_on_snapshot(rlog, e->event, &meta, e->bytes, now_ms);
    if (e->event == RLOG_SNAPSHOT_STORED)
        sim_trigger(s, TRIGGER_STORED, d->node, 0);
    if (e->event == RLOG_SNAPSHOT_INSTALLED)
        sim_trigger(s, TRIGGER_INSTALLED, d->node, 0);
}

/* Decides randomly whether a finished snapshot survives a crash. After an interrupted
 * install, the old log may survive too. The next start must then discard that log (rule
 * R9 in docs/internals/raft.md). */
static void
end_pending(struct sim_disk *d)
{
    bool is_newer = d->is_local_finished &&
                    (d->snapshot_count == 0 || d->local.meta.index > d->snapshots[0].meta.index);
    if (is_newer && sim_chance(d->sim, 500))
        make_current(d, &d->local);
    if (!d->is_installing || sim_chance(d->sim, 400))
        return;
    uint64_t first = d->incoming.meta.index + 1;
    make_current(d, &d->incoming);
    if (sim_chance(d->sim, 400))
        sim_disk_discard(d, first);
}

void
sim_snapshots_stop(struct sim_disk *d)
{
    for (uint32_t i = 0; i < d->snapshot_count; i++)
        d->snapshots[i].holds = 0;
    end_pending(d);
    d->is_local_finished = d->is_installing = false;
    snapshot_clear(&d->local);
    snapshot_clear(&d->incoming);
    d->local_generation++;
    d->incoming_generation++;
    drop_old(d);
}

void
sim_snapshots_drop(struct sim_disk *d)
{
    sim_snapshots_stop(d);
    for (uint32_t i = 0; i < d->snapshot_count; i++)
        snapshot_clear(&d->snapshots[i]);
    d->snapshot_count = 0;
}
