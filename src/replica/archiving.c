/* Posts jobs to the archive store and processes their results. */
#include "replica/archiving.h"

#include "base/mem.h"
#include "broker/archive.h"
#include "replica/internal.h"
#include "store/frame.h"
#include "store/listing.h"

#include <stdio.h>
#include <string.h>

/* A write job is sent to the archive store when it has WRITE_ENTRIES entries or
 * WRITE_BYTES bytes, or is WRITE_MS old. */
#define WRITE_ENTRIES 1024
#define WRITE_BYTES   (1u << 20)
#define WRITE_MS      100
#define ENTRY_BYTES   128 /* The memory overhead of an entry. */
#define POLL_MS       500
#define REPORT_MS     3000
/* The archive store counts as stalled if it has not responded or has failed to write
 * for this long. The value exceeds REPORT_MS, the lifetime of an archive report, so the
 * peers have stopped relying on this node's archives by then. */
#define STALLED_MS    5000
/* The maximum number of peer frames that can wait for the archive store. Further frames
 * are dropped, and the peers retry them. */
#define FRAMES        32

static void
post_write(struct archiving *a)
{
    struct store_job *job = a->write;
    if (job == NULL)
        return;
    a->write = NULL;
    job->write.entries =
        mem_realloc(job->write.entries, job->write.count * sizeof *job->write.entries);
    a->waiting_bytes += job->write.size_bytes;
    a->worker.post(a->worker.ctx, job);
}

/* Posts a job to the store, after first posting the pending write job so that the order
 * is kept. */
static void
post(struct archiving *a, struct store_job *job)
{
    post_write(a);
    a->worker.post(a->worker.ctx, job);
}

void
archiving_close(struct replica *r)
{
    post_write(&r->archiving);
    store_job_free(r->archiving.listing);
    mem_free(r->archiving.reported);
}

/* --- Results --- */

static void
send_frame(struct replica *r, uint64_t peer, const struct blob *body)
{
    const struct rlog_frame frame = {.kind = STORE_FRAME, .header = blob_slice(body)};
    r->callbacks.send_cb(r->callbacks.ctx, peer, &frame);
}

static void
on_poll_done(struct replica *r, const struct store_job *job)
{
    const struct store_frame frame = {.type = STORE_FRAME_REPORT,
                                      .report = job->poll.status.report};
    struct blob *body = store_frame_encode(&frame);
    r->archiving.polled = job->seq;
    r->archiving.status = job->poll.status;
    if (!job->poll.status.is_failing)
        r->archiving.awaited_ms = 0;
    for (uint32_t i = 0; i < job->poll.view.peer_count; i++)
        send_frame(r, job->poll.view.peers[i], body);
    blob_put(body);
}

static void
on_job_done(struct replica *r, struct store_job *job)
{
    struct archiving *a = &r->archiving;
    switch (job->kind) {
    case STORE_JOB_WRITE:
        a->waiting_bytes -= job->write.size_bytes;
        break;
    case STORE_JOB_SYNC:
        a->synced = job->seq;
        break;
    case STORE_JOB_READ:
        broker_segment_was_read(r->broker, job->read.id, job->bytes);
        job->bytes = NULL;
        break;
    case STORE_JOB_STATUS:
        on_poll_done(r, job);
        break;
    case STORE_JOB_RECEIVE:
        a->waiting_frames--;
        break;
    case STORE_JOB_SEND:
        send_frame(r, job->peer, job->bytes);
        break;
    case STORE_JOB_LIST:
    case STORE_JOB_SUSPECT:
        break;
    }
}

static void
collect_jobs(struct replica *r, bool is_waiting)
{
    struct mail *first = r->archiving.worker.take(r->archiving.worker.ctx, is_waiting);
    for (struct mail *mail = first; mail != NULL; mail = mail->next)
        on_job_done(r, CONTAINER_OF(mail, struct store_job, mail));
    store_jobs_free(first);
}

/* --- Entries --- */

static bool
activate(struct replica *r)
{
    struct archiving *a = &r->archiving;
    if (r->state->has_had_topic || a->worker.has_files)
        a->is_active = a->worker.post != NULL;
    return a->is_active;
}

void
archiving_applied(struct replica *r, const struct rlog_entry *entry)
{
    struct archiving *a = &r->archiving;
    if (!activate(r) || !r->state->has_had_topic || entry->type != RLOG_COMMAND)
        return;
    if (a->relies_on_peers && r->phase == PHASE_FOLLOWING &&
        a->waiting_bytes >= ARCHIVING_BUSY_BYTES)
        return;
    if (a->write == NULL) {
        a->write = store_job_new(STORE_JOB_WRITE);
        a->write->write.entries = mem_alloc(WRITE_ENTRIES * sizeof(struct store_entry));
        a->write_at_ms = r->now_ms + WRITE_MS;
    }
    struct store_job *job = a->write;
    job->write.entries[job->write.count++] =
        (struct store_entry){blob_get(entry->blob), rlog_payload(entry)};
    job->write.size_bytes += entry->size + ENTRY_BYTES;
    if (job->write.count == WRITE_ENTRIES || job->write.size_bytes >= WRITE_BYTES)
        post_write(a);
    while (a->waiting_bytes > ARCHIVING_MAX_BYTES)
        collect_jobs(r, true);
}

void
archiving_sync(struct replica *r)
{
    struct archiving *a = &r->archiving;
    if (!a->is_active)
        return;
    struct store_job *job = store_job_new(STORE_JOB_SYNC);
    job->seq = ++a->syncs;
    post(a, job);
}

bool
archiving_is_safe(const struct replica *r)
{
    return r->archiving.synced == r->archiving.syncs || r->archiving.relies_on_peers;
}

/* --- The manifest --- */

static void
post_listing(struct archiving *a)
{
    const struct store_listing *l = &a->listing->listing;
    mem_free(a->reported);
    a->reported = mem_alloc(l->topic_count * sizeof *a->reported);
    a->reported_count = l->topic_count;
    a->reported_next_queue = l->next_queue;
    memcpy(a->reported, l->topics, l->topic_count * sizeof *a->reported);
    post(a, a->listing);
    a->listing = NULL;
}

static void
drop_listing(struct archiving *a)
{
    store_job_free(a->listing);
    a->listing = NULL;
}

static void
begin_listing(struct replica *r, bool is_from_install)
{
    struct archiving *a = &r->archiving;
    a->listing = store_job_new(STORE_JOB_LIST);
    bool has_changed = archive_listing_make(r->state, a->reported,
                                            is_from_install ? 0 : a->reported_count,
                                            &a->listing->listing);
    a->listing->listing.is_from_install = is_from_install;
    a->listing->listing.is_from_startup = !r->restore.is_open;
    /* Send the store no new copy of the manifest if nothing has changed. next_queue is
     * compared too, because a topic may have been created and deleted again since the
     * last copy. */
    if (!is_from_install && !has_changed &&
        a->reported_next_queue == r->state->next_queue) {
        drop_listing(a);
    } else if (r->phase == PHASE_LEADING) {
        a->lead_count = r->lead_count;
        a->batch = broker_barrier(r->broker);
    } else {
        post_listing(a);
    }
}

static void
continue_listing(struct replica *r)
{
    struct archiving *a = &r->archiving;
    enum status st = replica_batch_status(r, a->lead_count, a->batch);
    if (st == ST_OK)
        post_listing(a);
    else if (st != ST_AGAIN)
        drop_listing(a);
}

void
archiving_restored(struct replica *r)
{
    if (!activate(r))
        return;
    drop_listing(&r->archiving);
    begin_listing(r, r->restore.is_open);
}

/* --- Peers --- */

static void
record_report(struct replica *r, uint64_t peer, const struct store_report *report)
{
    struct archiving_peer *peers = r->archiving.peers;
    /* Use the peer's existing slot, or else the slot with the oldest report. */
    struct archiving_peer *slot = &peers[0];
    for (size_t i = 1; i < RLOG_MEMBERS_MAX && slot->id != peer; i++)
        if (peers[i].id == peer || peers[i].until_ms < slot->until_ms)
            slot = &peers[i];
    uint64_t intact_ms = slot->intact_ms;
    if (report->suspect > 0 || report->missing > 0 || report->lost > 0)
        intact_ms = 0;
    else if (intact_ms == 0 || slot->id != peer || r->now_ms >= slot->until_ms)
        intact_ms = r->now_ms;
    *slot = (struct archiving_peer){peer, r->now_ms + REPORT_MS, intact_ms, *report};
}

/* Returns the peer's slot, or NULL if it has no recent report. */
static const struct archiving_peer *
find_peer(const struct replica *r, uint64_t node)
{
    const struct archiving_peer *peers = r->archiving.peers;
    for (size_t i = 0; i < RLOG_MEMBERS_MAX; i++)
        if (peers[i].id == node && r->now_ms < peers[i].until_ms)
            return &peers[i];
    return NULL;
}

/* Returns true if the peers alone form a majority of the voters that has reported
 * intact archives for at least STALLED_MS. If the fault that stalled this node's store
 * also affected those peers, their reports would show it within that time. */
static bool
is_majority_complete(const struct replica *r)
{
    struct rlog_members members;
    uint32_t voters = 0;
    uint32_t complete = 0;
    rlog_get_members(r->rlog, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct archiving_peer *peer = find_peer(r, members.members[i].id);
        if (!members.members[i].is_voter)
            continue;
        voters++;
        complete += peer != NULL && peer->intact_ms != 0 &&
                    r->now_ms >= peer->intact_ms + STALLED_MS;
    }
    return complete > voters / 2;
}

enum status
archiving_receive(struct replica *r, uint64_t peer, struct blob *body)
{
    struct archiving *a = &r->archiving;
    struct store_frame frame;
    if (store_frame_decode(blob_slice(body), &frame) != ST_OK)
        return ST_INVALID;
    if (frame.type == STORE_FRAME_REPORT) {
        record_report(r, peer, &frame.report);
    } else if (a->is_active && a->waiting_frames < FRAMES) {
        struct store_job *job = store_job_new(STORE_JOB_RECEIVE);
        job->peer = peer;
        job->bytes = blob_get(body);
        a->waiting_frames++;
        post(a, job);
    }
    return ST_OK;
}

const struct store_report *
archiving_report(const struct replica *r, uint64_t node)
{
    const struct archiving *a = &r->archiving;
    if (node == r->id)
        return a->polled > 0 ? &a->status.report : NULL;
    const struct archiving_peer *peer = find_peer(r, node);
    return peer == NULL ? NULL : &peer->report;
}

static bool
may_lack(const struct replica *r, uint64_t node)
{
    const struct store_report *report = archiving_report(r, node);
    return report == NULL || report->missing > 0 || report->suspect > 0;
}

bool
archiving_needs(const struct replica *r, uint64_t node)
{
    struct rlog_status log;
    if (!r->archiving.is_active || archive_manifest_bytes(r->state) == 0)
        return false;
    rlog_get_status(r->rlog, &log);
    for (uint32_t i = 0; i < log.peer_count; i++)
        if (log.peers[i].id != node && log.peers[i].is_connected &&
            may_lack(r, log.peers[i].id))
            return true;
    return node != r->id && may_lack(r, r->id);
}

/* Returns the largest archive size that a majority of the voters can store.
 *
 * A node limits the result only if it has recently reported that it has no space for
 * another segment. All other nodes count as unlimited. This is deliberately cautious,
 * because trimming is irreversible, and a node can appear too small just because its
 * archive file system is temporarily unmounted. */
static uint64_t
majority_capacity(const struct replica *r)
{
    struct rlog_members members;
    /* The voters' archive capacities in bytes, in descending order. */
    uint64_t capacities[RLOG_MEMBERS_MAX] = {UINT64_MAX};
    uint32_t count = 0;
    rlog_get_members(r->rlog, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct store_report *report = archiving_report(r, members.members[i].id);
        bool is_full = report != NULL && report->capacity_bytes <
                                             report->file_bytes + ARCHIVE_SEGMENT_BYTES;
        uint64_t capacity = is_full ? report->capacity_bytes : UINT64_MAX;
        if (!members.members[i].is_voter)
            continue;
        uint32_t at = count++;
        for (; at > 0 && capacities[at - 1] < capacity; at--)
            capacities[at] = capacities[at - 1];
        capacities[at] = capacity;
    }
    return capacities[count / 2];
}

/* Drops the oldest archive segments until the archives fit on the disks of a majority
 * of the voters. A node's reported capacity does not change when it deletes a file, so
 * an outdated report cannot cause a second trim. */
static void
trim_to_capacity(struct replica *r)
{
    char fields[160];
    uint64_t capacity = majority_capacity(r);
    uint64_t all = archive_manifest_bytes(r->state);
    uint64_t dropped =
        all > capacity ? broker_trim_archives(r->broker, all - capacity) : 0;
    if (dropped == 0)
        return;
    r->archiving.trimmed_bytes += dropped;
    (void)snprintf(fields, sizeof fields,
                   "bytes=%llu capacity_bytes=%llu consequence=\"the oldest messages "
                   "cannot be replayed\"",
                   (unsigned long long)dropped, (unsigned long long)capacity);
    r->callbacks.event_cb(r->callbacks.ctx, "archive.trimmed", fields);
}

/* --- Event loop iterations --- */

static bool
has_replayed(const struct replica *r, const struct rlog_status *log)
{
    /* The node must have applied an entry of the current term. Having loaded a snapshot
     * from that term also counts, because in an idle cluster no entry may follow the
     * snapshot for a long time. */
    bool has_term =
        r->has_own_term || (log->leader != 0 && r->restore.term == log->term &&
                            log->applied_index == log->last_index);
    return has_term && !log->is_recovering &&
           (log->applied_index >= r->opened_index ||
            log->applied_index == log->last_index);
}

uint64_t
archiving_poll(struct replica *r)
{
    struct archiving *a = &r->archiving;
    struct rlog_status log;
    if (!a->is_active)
        return 0;
    struct store_job *job = store_job_new(STORE_JOB_STATUS);
    struct store_view *view = &job->poll.view;
    rlog_get_status(r->rlog, &log);
    /* List the connected peers with the leader first. The store fetches missing
     * segments starting from the end of this list, so it asks the busy leader last. */
    for (int round = 0; round < 2; round++)
        for (uint32_t i = 0; i < log.peer_count; i++)
            if (log.peers[i].is_connected &&
                (log.peers[i].id == log.leader) == (round == 0))
                view->peers[view->peer_count++] = log.peers[i].id;
    view->has_all_peers = view->peer_count == log.peer_count;
    view->is_current = a->is_current = a->is_current || has_replayed(r, &log);
    job->seq = ++a->polls;
    post(a, job);
    return a->polls;
}

static void
watch_store(struct replica *r)
{
    struct archiving *a = &r->archiving;
    if (a->awaited_ms == 0 && (a->polled < a->polls || a->status.is_failing))
        a->awaited_ms = r->now_ms;
    bool is_stalled = a->awaited_ms != 0 && r->now_ms >= a->awaited_ms + STALLED_MS;
    if (is_stalled)
        rlog_report_slow(r->rlog, r->now_ms - a->awaited_ms);
    a->relies_on_peers = is_stalled && is_majority_complete(r);
}

void
archiving_begin_iteration(struct replica *r)
{
    struct archiving *a = &r->archiving;
    collect_jobs(r, false);
    watch_store(r);
    if (a->listing != NULL)
        continue_listing(r);
    if (a->write != NULL && r->now_ms >= a->write_at_ms)
        post_write(a);
}

void
archiving_watch(struct replica *r)
{
    struct archiving *a = &r->archiving;
    if (r->now_ms < a->poll_at_ms || a->polled < a->polls || replica_is_transferring(r))
        return;
    a->poll_at_ms = r->now_ms + POLL_MS;
    if (r->phase == PHASE_LEADING)
        trim_to_capacity(r);
    if (a->listing == NULL)
        begin_listing(r, false);
    (void)archiving_poll(r);
}

void
archiving_end_iteration(struct replica *r)
{
    struct segment_read read;
    /* The broker has at most SEGMENT_READS reads waiting, which bounds this loop. */
    while (broker_take_segment_read(r->broker, &read)) {
        struct store_job *job = store_job_new(STORE_JOB_READ);
        job->read = read;
        post(&r->archiving, job);
    }
}

/* --- Inspection --- */

const struct store_status *
archiving_status(const struct replica *r)
{
    return &r->archiving.status;
}

uint64_t
archiving_trimmed_bytes(const struct replica *r)
{
    return r->archiving.trimmed_bytes;
}

bool
archiving_has_polled(const struct replica *r, uint64_t number)
{
    return r->archiving.polled >= number;
}

void
archiving_mark_suspect(struct replica *r, struct segment_name name)
{
    if (!r->archiving.is_active)
        return;
    struct store_job *job = store_job_new(STORE_JOB_SUSPECT);
    job->suspect = name;
    post(&r->archiving, job);
}
