/* Determines which backlog segments this node needs before it may install a snapshot
 * from the leader, and waits until the backlog store has fetched and synced them. */
#include "replica/catch_up.h"

#include "queue/record/record.h"
#include "replica/internal.h"
#include "store/listing.h"

#include <stdio.h>

/* The time in a message id exceeds the timestamp of the entry that published the message by less
 * than this. */
#define ID_AHEAD_MS (2 * LIMIT_ID_AHEAD_MS)

static void
found_cb(void *ctx, const struct backlog_segment *g)
{
    struct catch_up *c = ctx;
    struct listed_segment listed = backlog_listed(g);
    /* Statistics must not delay the node's return to the quorum. The store fetches them after the
     * installation. */
    if (backlog_is_stats(g))
        return;
    listed.last_ms = uuid7_ms(&g->min_id);
    bytes_put(&c->offered, &listed, sizeof listed);
}

void
catch_up_close(struct replica *r)
{
    snapshot_scanner_fini(&r->catch_up.scanner);
    bytes_fini(&r->catch_up.offered);
}

void
catch_up_incoming_cb(void *ctx, uint64_t offset, struct slice bytes)
{
    struct replica *r = ctx;
    if (offset == 0)
        catch_up_close(r);
    snapshot_scanner_feed(&r->catch_up.scanner, bytes, found_cb, &r->catch_up);
}

/* Returns the cluster time of the last log entry that this node may have acknowledged
 * to a leader. The node must fetch the segments with messages up to that time before it
 * installs a snapshot.
 *
 * Returns 0 if no segment is needed. That includes a node that has stored no entry
 * since it last installed a snapshot, because it waited for the segments then. A busy
 * leader therefore cannot make the node wait for one snapshot after another. */
static uint64_t
acknowledged_ms(struct replica *r)
{
    struct rlog_status log;
    struct rlog_entry entry;
    struct entry_reader reader;
    rlog_get_status(r->rlog, &log);
    if (log.last_index == r->catch_up.installed_index)
        return 0;
    if (!rlog_last_command(r->rlog, &entry))
        return r->state->timestamp_ms;
    uint64_t time_ms = entry_open(&reader, rlog_payload(&entry)) == ST_OK ? reader.timestamp_ms
                                                                          : RECORD_TIME_LIMIT;
    blob_put(entry.blob);
    return time_ms;
}

/* Returns true if this node's own manifest lists the segment with the same size and
 * checksum. The backlog store then has the segment or knows that it is missing. Returns
 * false on a leader, because a leader's manifest includes uncommitted changes. */
static bool
is_known(const struct replica *r, const struct listed_segment *listed)
{
    const struct queue *q = state_queue(r->state, listed->name.queue);
    const struct backlog_segment *g = q == NULL ? NULL : backlog_find(q, listed->name.id);
    return r->phase != PHASE_LEADING && g != NULL && g->size_bytes == listed->size_bytes &&
           g->crc == listed->crc;
}

/* Returns a job that lists the snapshot's segments that this node needs before the
 * installation, and stores their total size in ret_bytes. Empties catch_up.offered. */
static struct store_job *
select_required(struct replica *r, uint64_t time_ms, uint64_t *ret_bytes)
{
    struct catch_up *c = &r->catch_up;
    struct store_job *job = store_job_new(STORE_JOB_REQUIRE);
    struct listed_segment *segments = (void *)c->offered.data;
    size_t count = 0;
    *ret_bytes = 0;
    for (size_t i = 0; i < c->offered.size / sizeof *segments; i++)
        if (segments[i].last_ms <= time_ms + ID_AHEAD_MS && !is_known(r, &segments[i])) {
            *ret_bytes += segments[i].size_bytes;
            segments[count++] = segments[i];
        }
    job->listing = (struct store_listing){.segments = segments, .segment_count = count};
    c->offered = (struct bytes){0};
    return job;
}

static void
post_required(struct replica *r, struct store_job *job, uint64_t index)
{
    job->seq = ++r->catch_up.jobs;
    job->listing.index = r->catch_up.index = index;
    storage_post(&r->stores[STORE_BACKLOG], job);
}

bool
catch_up_hold_cb(void *ctx, uint64_t index)
{
    struct replica *r = ctx;
    struct catch_up *c = &r->catch_up;
    char fields[96];
    uint64_t bytes;
    uint64_t time_ms = c->offered.size == 0 ? 0 : acknowledged_ms(r);
    c->step = CATCH_UP_IDLE;
    if (time_ms == 0 || !storage_activate(&r->stores[STORE_BACKLOG], true)) {
        catch_up_close(r);
        return false;
    }
    struct store_job *job = select_required(r, time_ms, &bytes);
    (void)snprintf(fields, sizeof fields, "index=%llu segments=%zu bytes=%llu",
                   (unsigned long long)index, job->listing.segment_count,
                   (unsigned long long)bytes);
    r->callbacks.event_cb(r->callbacks.ctx, "snapshot.held", fields);
    /* The store needs the current list of peers before it starts to fetch. */
    c->first_poll = storage_poll(r, STORE_BACKLOG) + 1;
    post_required(r, job, index);
    c->step = CATCH_UP_FETCHING;
    c->lacking = c->progress_bytes = c->stalled_ms = 0;
    c->checked_ms = r->now_ms;
    return true;
}

void
catch_up_on_required(struct replica *r, const struct store_job *job)
{
    struct catch_up *c = &r->catch_up;
    if (c->step != CATCH_UP_FETCHING || job->seq != c->jobs)
        return;
    c->step = CATCH_UP_SYNCING;
    c->lacking = job->listing.segment_count;
    c->stalled_ms = 0;
    storage_sync(&r->stores[STORE_BACKLOG]);
}

static bool
has_connected_leader(const struct replica *r)
{
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    for (uint32_t i = 0; i < log.peer_count; i++)
        if (log.peers[i].id == log.leader)
            return log.peers[i].is_connected;
    return false;
}

/* Returns true if the wait has made no progress for the grace period. Time without a leader does
 * not count, because the cluster would gain nothing from an installation then. */
static bool
has_stalled(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    const struct storage *s = &r->stores[STORE_BACKLOG];
    uint64_t elapsed_ms = r->now_ms > c->checked_ms ? r->now_ms - c->checked_ms : 0;
    c->checked_ms = r->now_ms;
    if (s->polled >= c->first_poll && s->status.required_bytes > c->progress_bytes) {
        c->progress_bytes = s->status.required_bytes;
        c->stalled_ms = 0;
    } else if (elapsed_ms < r->election_ms && has_connected_leader(r)) {
        /* A longer interval means that this process was suspended. */
        c->stalled_ms += elapsed_ms;
    }
    return c->grace_ms != 0 && c->stalled_ms >= c->grace_ms;
}

static void
log_incomplete(struct replica *r, const char *reason)
{
    char fields[200];
    (void)snprintf(fields, sizeof fields,
                   "index=%llu reason=%s consequence=\"this node gives up its copy of some "
                   "paged-out messages; run: holdfastctl backlog status\"",
                   (unsigned long long)r->catch_up.index, reason);
    r->callbacks.event_cb(r->callbacks.ctx, "snapshot.incomplete", fields);
}

void
catch_up_watch(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    if (c->index == 0)
        return;
    if (c->step == CATCH_UP_IDLE || !rlog_is_holding(r->rlog)) {
        c->step = CATCH_UP_IDLE;
        /* Once the snapshot's index is applied, the node's own manifest protects the
         * fetched files from deletion. An empty job tells the store to stop keeping
         * unlisted files. */
        if (r->last_applied >= c->index)
            post_required(r, store_job_new(STORE_JOB_REQUIRE), 0);
        return;
    }
    bool is_ready = c->step == CATCH_UP_SYNCING && storage_is_synced(&r->stores[STORE_BACKLOG]);
    if (!is_ready && !has_stalled(r))
        return;
    if (!is_ready || c->lacking > 0)
        log_incomplete(r, is_ready ? "segments_lost" : "no_progress");
    c->step = CATCH_UP_IDLE;
    rlog_install_held(r->rlog, r->now_ms);
}
