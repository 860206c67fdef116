/* Posts jobs to the segment stores and processes their results. */
#include "replica/storage.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "replica/internal.h"
#include "store/frame.h"
#include "store/listing.h"

/* A write job is sent to the store when it has WRITE_ITEMS entries or changes, has
 * WRITE_BYTES bytes, or is WRITE_MS old. */
#define WRITE_ITEMS 1024
#define WRITE_BYTES (1u << 20)
#define WRITE_MS    100
#define POLL_MS     500
#define REPORT_MS   3000
/* A leader that lacks backlog segments transfers its leadership only after this time,
 * which is long enough to repair a single file. */
#define MISSING_MS  2000
/* The maximum number and total size of the peer frames that can wait for a store. Further frames
 * are dropped, and the peers retry them. */
#define FRAMES      (2 * STORE_PREFETCH_REQUESTS)
#define FRAME_BYTES (32 * STORE_CHUNK_BYTES)

_Static_assert(REPORT_MS < STORAGE_STALLED_MS, "a stalled store's report must have expired");

bool
storage_activate(struct storage *s, bool is_needed)
{
    if (is_needed || s->worker.has_files)
        s->is_active = s->worker.post != NULL;
    return s->is_active;
}

/* Resizes the array of a write job to `count` entries or changes. */
static void
resize_write(struct store_job *job, size_t count)
{
    if (job->kind == STORE_JOB_WRITE)
        job->write.entries = mem_realloc(job->write.entries, count * sizeof *job->write.entries);
    else
        job->write.changes = mem_realloc(job->write.changes, count * sizeof *job->write.changes);
}

static void
post_write(struct storage *s)
{
    struct store_job *job = s->write;
    if (job == NULL)
        return;
    s->write = NULL;
    resize_write(job, job->write.count);
    s->waiting_bytes += job->write.size_bytes;
    s->worker.post(s->worker.ctx, job);
}

void
storage_post(struct storage *s, struct store_job *job)
{
    post_write(s);
    s->worker.post(s->worker.ctx, job);
}

void
storage_close(struct storage *s)
{
    post_write(s);
}

/* --- Results --- */

static void
send_frame(struct replica *r, const struct storage *s, uint64_t peer, const struct blob *body)
{
    replica_send(r, peer, s->kind == STORE_ARCHIVE ? ARCHIVE_FRAME : BACKLOG_FRAME,
                 blob_slice(body));
}

/* Returns true if the store has failed to write. Returns false if the store also
 * reports a full disk, because a full disk is handled separately. */
static bool
is_failing(const struct storage *s)
{
    return s->status.is_failing && !s->status.is_full;
}

static void
on_poll_done(struct replica *r, struct storage *s, const struct store_job *job)
{
    const struct store_frame frame = {.type = STORE_FRAME_REPORT,
                                      .report = job->poll.status.report};
    struct blob *body = store_frame_encode(&frame);
    s->polled = job->seq;
    s->status = job->poll.status;
    if (s->kind != STORE_BACKLOG || storage_missing_from_queues(r) == 0)
        s->missing_since_ms = 0;
    else if (s->missing_since_ms == 0)
        s->missing_since_ms = r->now_ms;
    if (!is_failing(s))
        s->awaited_ms = 0;
    for (uint32_t i = 0; i < job->poll.view.peer_count; i++)
        send_frame(r, s, job->poll.view.peers[i], body);
    blob_put(body);
}

static void
on_job_done(struct replica *r, struct storage *s, struct store_job *job)
{
    switch (job->kind) {
    case STORE_JOB_WRITE:
    case STORE_JOB_CHANGE:
        s->waiting_bytes -= job->write.size_bytes;
        /* A disk can fill faster than the store is polled. */
        s->status.is_full = s->status.is_full || job->write.is_full;
        break;
    case STORE_JOB_SYNC:
        s->synced = job->seq;
        break;
    case STORE_JOB_READ:
        broker_segment_was_read(r->broker, job->read.id, job->bytes);
        job->bytes = NULL;
        break;
    case STORE_JOB_STATUS:
        on_poll_done(r, s, job);
        break;
    case STORE_JOB_RECEIVE:
        s->waiting_frames--;
        s->waiting_frame_bytes -= job->bytes->size;
        break;
    case STORE_JOB_SEND:
        send_frame(r, s, job->peer, job->bytes);
        break;
    case STORE_JOB_LIST:
    case STORE_JOB_SUSPECT:
        break;
    }
}

static void
collect_jobs(struct replica *r, struct storage *s, bool is_waiting)
{
    struct mail *first = s->worker.take(s->worker.ctx, is_waiting);
    for (struct mail *mail = first; mail != NULL; mail = mail->next)
        on_job_done(r, s, CONTAINER_OF(mail, struct store_job, mail));
    store_jobs_free(first);
}

/* --- Writes --- */

struct store_job *
storage_write_job(struct storage *s, uint64_t now_ms)
{
    if (s->write != NULL && s->write->write.count == WRITE_ITEMS)
        post_write(s);
    if (s->write == NULL) {
        s->write = store_job_new(s->kind == STORE_ARCHIVE ? STORE_JOB_WRITE : STORE_JOB_CHANGE);
        resize_write(s->write, WRITE_ITEMS);
        s->write_at_ms = now_ms + WRITE_MS;
    }
    return s->write;
}

void
storage_limit_writes(struct replica *r, struct storage *s)
{
    if (s->write != NULL && s->write->write.size_bytes >= WRITE_BYTES)
        post_write(s);
    while (s->waiting_bytes > STORAGE_MAX_BYTES)
        collect_jobs(r, s, true);
}

void
storage_sync(struct storage *s)
{
    if (!s->is_active)
        return;
    struct store_job *job = store_job_new(STORE_JOB_SYNC);
    job->seq = ++s->syncs;
    storage_post(s, job);
}

bool
storage_is_synced(const struct storage *s)
{
    return s->synced == s->syncs;
}

/* --- Peers --- */

static void
record_report(struct replica *r,
              struct storage *s,
              uint64_t peer,
              const struct store_report *report)
{
    struct storage_peer *peers = s->peers;
    /* Use the peer's existing slot, or else the slot with the oldest report. */
    struct storage_peer *slot = &peers[0];
    for (size_t i = 1; i < RLOG_MEMBERS_MAX && slot->id != peer; i++)
        if (peers[i].id == peer || peers[i].until_ms < slot->until_ms)
            slot = &peers[i];
    uint64_t intact_ms = slot->intact_ms;
    if (report->suspect > 0 || report->missing > 0 || report->lost > 0)
        intact_ms = 0;
    else if (intact_ms == 0 || slot->id != peer || r->now_ms >= slot->until_ms)
        intact_ms = r->now_ms;
    *slot = (struct storage_peer){peer, r->now_ms + REPORT_MS, intact_ms, *report};
}

const struct storage_peer *
storage_find_peer(const struct replica *r, enum store_kind kind, uint64_t node)
{
    const struct storage_peer *peers = r->stores[kind].peers;
    for (size_t i = 0; i < RLOG_MEMBERS_MAX; i++)
        if (peers[i].id == node && r->now_ms < peers[i].until_ms)
            return &peers[i];
    return NULL;
}

enum status
storage_receive(struct replica *r, enum store_kind kind, uint64_t peer, struct blob *body)
{
    struct storage *s = &r->stores[kind];
    struct store_frame frame;
    if (store_frame_decode(blob_slice(body), &frame) != ST_OK)
        return ST_INVALID;
    if (frame.type == STORE_FRAME_REPORT) {
        record_report(r, s, peer, &frame.report);
    } else if (storage_activate(s, kind == STORE_BACKLOG) && s->waiting_frames < FRAMES &&
               s->waiting_frame_bytes < FRAME_BYTES) {
        /* A node without any backlog replies too, because the peer may be waiting to learn that
         * no node has a segment. */
        struct store_job *job = store_job_new(STORE_JOB_RECEIVE);
        job->peer = peer;
        job->bytes = blob_get(body);
        s->waiting_frames++;
        s->waiting_frame_bytes += body->size;
        storage_post(s, job);
    }
    return ST_OK;
}

const struct store_report *
storage_report(const struct replica *r, enum store_kind kind, uint64_t node)
{
    const struct storage *s = &r->stores[kind];
    if (node == r->id)
        return s->polled > 0 ? &s->status.report : NULL;
    const struct storage_peer *peer = storage_find_peer(r, kind, node);
    return peer == NULL ? NULL : &peer->report;
}

/* Returns true if `node` may lack a segment that another node has. That includes a peer
 * that is too far behind to catch up from this node's log. Such a peer needs a
 * snapshot, which may list segments that the peer's report does not cover. */
static bool
may_lack(const struct replica *r,
         enum store_kind kind,
         const struct rlog_status *log,
         uint64_t node)
{
    const struct store_report *report = storage_report(r, kind, node);
    return report == NULL || report->missing > 0 || report->suspect > 0 ||
           (node != r->id && report->index + 1 < log->first_index);
}

/* Returns false if the node has all segments. */
static bool
add_lack(const struct replica *r,
         const struct rlog_status *log,
         uint64_t node,
         struct storage_lack *lack)
{
    const struct store_report *report = storage_report(r, lack->kind, node);
    if (!may_lack(r, lack->kind, log, node))
        return false;
    if (lack->node == 0)
        lack->node = node;
    lack->segments += report == NULL ? 0 : report->missing + report->suspect;
    return true;
}

static bool
has_segments(const struct replica *r, enum store_kind kind)
{
    return kind == STORE_ARCHIVE ? archive_manifest_bytes(r->state) > 0
                                 : backlog_file_count(r->state) > 0;
}

bool
storage_is_complete(const struct replica *r, uint64_t index)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        const struct store_report *report = storage_report(r, kind, r->id);
        if (has_segments(r, kind) &&
            (report == NULL || report->index < index || report->missing > 0 || report->suspect > 0))
            return false;
    }
    return true;
}

struct storage_lack
storage_find_lack(const struct replica *r, enum store_kind kind, uint64_t except)
{
    struct storage_lack lack = {.kind = kind};
    struct rlog_status log;
    if (!has_segments(r, kind) || !r->stores[kind].is_active)
        return lack;
    rlog_get_status(r->rlog, &log);
    bool needs_one_copy = false, has_full_copy = false;
    for (uint32_t i = 0; i < log.peer_count; i++) {
        if (log.peers[i].id == except)
            needs_one_copy = !log.peers[i].is_connected || !log.peers[i].is_voter;
        else if (log.peers[i].is_connected && log.peers[i].is_voter)
            has_full_copy |= !add_lack(r, &log, log.peers[i].id, &lack);
    }
    if (r->id != except)
        has_full_copy |= !add_lack(r, &log, r->id, &lack);
    return needs_one_copy && has_full_copy ? (struct storage_lack){.kind = kind} : lack;
}

struct storage_lack
storage_find_standby_lack(const struct replica *r, uint64_t node)
{
    struct rlog_status log;
    struct rlog_members members;
    uint64_t index = rlog_newest_members(r->rlog, &members);
    rlog_get_status(r->rlog, &log);
    static const enum store_kind kinds[] = {STORE_BACKLOG, STORE_ARCHIVE};
    for (const enum store_kind *kind = kinds; kind < kinds + STORE_KINDS; kind++) {
        struct storage_lack lack = {.kind = *kind};
        if (!has_segments(r, *kind) || !r->stores[*kind].is_active)
            continue;
        if (add_lack(r, &log, node, &lack) || storage_report(r, *kind, node)->index < index)
            return (struct storage_lack){*kind, node, lack.segments};
    }
    return (struct storage_lack){};
}

/* A voter need not have the archives that its disk is too small for. */
static struct storage_lack
find_promotion_lack(const struct replica *r, uint64_t node)
{
    struct storage_lack lack = storage_find_standby_lack(r, node);
    const struct store_report *report = storage_report(r, STORE_ARCHIVE, node);
    bool is_short =
        report != NULL && report->free_bytes < report->margin_bytes + ARCHIVE_SEGMENT_BYTES;
    return lack.kind == STORE_ARCHIVE && is_short ? (struct storage_lack){} : lack;
}

struct storage_lack
storage_find_change_lack(const struct replica *r, const struct rlog_change *change)
{
    bool is_voter = rlog_is_voter(r->rlog, change->id);
    if (change->target == RLOG_TARGET_VOTER)
        return is_voter ? storage_find_lack(r, STORE_BACKLOG, 0)
                        : find_promotion_lack(r, change->id);
    if (change->target == RLOG_TARGET_STANDBY && !is_voter)
        return storage_find_standby_lack(r, change->id);
    struct storage_lack lack = storage_find_lack(r, STORE_BACKLOG, change->id);
    return lack.node != 0 ? lack : storage_find_lack(r, STORE_ARCHIVE, change->id);
}

uint64_t
storage_better_leader(const struct replica *r)
{
    const struct storage *s = &r->stores[STORE_BACKLOG];
    struct rlog_status log;
    if (s->missing_since_ms == 0 || r->now_ms < s->missing_since_ms + MISSING_MS)
        return 0;
    rlog_get_status(r->rlog, &log);
    for (const struct rlog_peer_status *p = log.peers; p < log.peers + log.peer_count; p++)
        if (p->is_voter && p->is_connected && !p->is_full && !p->is_slow && !p->is_recovering &&
            p->match_index >= log.commit_index && !may_lack(r, STORE_BACKLOG, &log, p->id))
            return p->id;
    return 0;
}

uint64_t
storage_healthier_leader(const struct replica *r)
{
    struct rlog_status log;
    uint64_t target = rlog_better_leader(r->rlog, 0);
    if (target == 0 || !r->stores[STORE_BACKLOG].is_active)
        return target;
    rlog_get_status(r->rlog, &log);
    if (!may_lack(r, STORE_BACKLOG, &log, target))
        return target;
    for (const struct rlog_peer_status *p = log.peers; p < log.peers + log.peer_count; p++)
        if (!may_lack(r, STORE_BACKLOG, &log, p->id) && rlog_better_leader(r->rlog, p->id) != 0)
            return p->id;
    return target;
}

/* --- Event loop iterations --- */

static bool
has_replayed(const struct replica *r, const struct rlog_status *log)
{
    /* The node must have applied an entry of the current term. Having loaded a snapshot
     * from that term also counts, because in an idle cluster no entry may follow the
     * snapshot for a long time. */
    bool has_term = r->has_own_term || (log->leader != 0 && r->restore.term == log->term &&
                                        log->applied_index == log->last_index);
    return has_term && !log->is_recovering && r->snapshotter.loader == NULL &&
           (log->applied_index >= r->opened_index || log->applied_index == log->last_index);
}

/* Returns the connected peer whose backlog store has reported the highest log index, or 0 if no
 * peer is ahead of this node. */
static uint64_t
find_peer_ahead(const struct replica *r, const struct store_view *view)
{
    uint64_t index = r->last_applied;
    uint64_t peer = 0;
    for (uint32_t i = 0; i < view->peer_count; i++) {
        const struct store_report *report = storage_report(r, STORE_BACKLOG, view->peers[i]);
        if (report != NULL && report->index > index) {
            index = report->index;
            peer = view->peers[i];
        }
    }
    return peer;
}

uint64_t
storage_poll(struct replica *r, enum store_kind kind)
{
    struct storage *s = &r->stores[kind];
    struct rlog_status log;
    if (!s->is_active)
        return 0;
    struct store_job *job = store_job_new(STORE_JOB_STATUS);
    struct store_view *view = &job->poll.view;
    rlog_get_status(r->rlog, &log);
    /* The store fetches missing segments starting from the end of this list. It therefore asks the
     * followers first, then the busy leader, and last the standbys, which may be far away. */
    for (int round = 0; round < 3; round++)
        for (const struct rlog_peer_status *p = log.peers; p < log.peers + log.peer_count; p++)
            if (p->is_connected && round == (!p->is_voter ? 0 : p->id == log.leader ? 1 : 2))
                view->peers[view->peer_count++] = p->id;
    view->has_all_peers = view->peer_count == log.peer_count;
    view->is_current = s->is_current = s->is_current || has_replayed(r, &log);
    view->index = r->last_applied;
    view->is_standby = standby_is_self(r);
    if (kind == STORE_BACKLOG && log.is_full)
        view->peer_ahead = find_peer_ahead(r, view);
    if (kind == STORE_ARCHIVE)
        view->eviction = archiving_eviction(r);
    job->seq = ++s->polls;
    storage_post(s, job);
    return s->polls;
}

void
storage_begin_iteration(struct replica *r, struct storage *s)
{
    collect_jobs(r, s, false);
    if (s->awaited_ms == 0 && (s->polled < s->polls || is_failing(s)))
        s->awaited_ms = r->now_ms;
    s->is_stalled = s->awaited_ms != 0 && r->now_ms >= s->awaited_ms + STORAGE_STALLED_MS;
    if (s->is_stalled)
        rlog_report_slow(r->rlog, r->now_ms - s->awaited_ms);
    if (s->write != NULL && r->now_ms >= s->write_at_ms)
        post_write(s);
}

bool
storage_take_poll(struct replica *r, struct storage *s)
{
    if (r->now_ms < s->poll_at_ms || s->polled < s->polls || replica_is_transferring(r))
        return false;
    s->poll_at_ms = r->now_ms + POLL_MS;
    return true;
}

void
storage_end_iteration(struct replica *r)
{
    struct segment_read read;
    /* The broker has at most SEGMENT_READS reads waiting, which bounds this loop. */
    while (broker_take_segment_read(r->broker, &read)) {
        if (!r->stores[read.store].is_active) {
            broker_segment_was_read(r->broker, read.id, NULL);
            continue;
        }
        struct store_job *job = store_job_new(STORE_JOB_READ);
        job->read = read;
        storage_post(&r->stores[read.store], job);
    }
}

/* --- Inspection --- */

const struct store_status *
storage_status(const struct replica *r, enum store_kind kind)
{
    return &r->stores[kind].status;
}

uint64_t
storage_missing_from_queues(const struct replica *r)
{
    const struct store_status *status = storage_status(r, STORE_BACKLOG);
    uint64_t named = 0;
    for (size_t i = 0; i < status->report.missing && i < STORE_LOST_NAMES; i++) {
        const struct backlog_segment *g =
            backlog_find_file(r->state, status->missing[i].queue, status->missing[i].id);
        named += g != NULL && g->queue < BIN_FIRST_NUMBER;
    }
    /* The store fetches the files of the trash last. */
    return max_u64(named, excess_u64(status->report.missing, r->state->trash.segments));
}

bool
storage_has_polled(const struct replica *r, enum store_kind kind, uint64_t number)
{
    return r->stores[kind].polled >= number;
}

void
storage_mark_suspect(struct replica *r, enum store_kind kind, struct segment_name name)
{
    if (!r->stores[kind].is_active)
        return;
    struct store_job *job = store_job_new(STORE_JOB_SUSPECT);
    job->suspect = name;
    storage_post(&r->stores[kind], job);
}
