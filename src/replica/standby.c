/* Follows the stores' reports and the held snapshots, and selects the next step of the copy. */
#include "replica/standby.h"

#include "base/minmax.h"
#include "replica/internal.h"

#define RETRY_MS 5000
/* The kept copy yields to the new one after this long a shortage. An installation frees the space of
 * the old log, which the stores and the log notice within that time. */
#define SHORT_MS 3000

bool
standby_is_self(const struct replica *r)
{
    for (uint32_t i = 0; i < r->time.voter_count; i++)
        if (r->time.voters[i] == r->id)
            return false;
    return r->time.voter_count > 0 && r->phase == PHASE_FOLLOWING;
}

/* Returns the time of the last entry in the data directory that is known to be there. */
static uint64_t
current_ms(const struct replica *r)
{
    return max_u64(r->standby.opened_ms, r->state->timestamp_ms);
}

struct standby_copy
standby_own_copy(const struct replica *r)
{
    const struct standby *s = &r->standby;
    bool is_complete = s->is_complete && s->is_marked;
    return (struct standby_copy){
        .is_complete = is_complete,
        .as_of_ms = is_complete ? current_ms(r) : s->kept_ms,
        .kept_ms = s->kept_ms,
    };
}

/* Returns the time of the last unapplied entry that has one, or 0. */
static uint64_t
last_entry_ms(struct replica *r)
{
    struct entry_reader reader = {};
    struct rlog_entry entry;
    for (uint64_t index = r->opened_index; index > r->last_applied && reader.timestamp_ms == 0 &&
                                           rlog_read_unapplied(r->rlog, index, &entry);
         index--) {
        if (entry.type == RLOG_COMMAND && entry_open(&reader, rlog_payload(&entry)) != ST_OK)
            reader.timestamp_ms = 0;
        blob_put(entry.blob);
    }
    return reader.timestamp_ms;
}

void
standby_open(struct replica *r, const struct copy_worker *copy_worker)
{
    struct standby *s = &r->standby;
    *s = (struct standby){.copy_worker = *copy_worker,
                          .is_marked = copy_worker->is_marked,
                          .kept_ms = copy_worker->kept_ms,
                          .polls = {1, 1}};
    if (s->is_marked)
        s->opened_ms = last_entry_ms(r);
    /* A quarantine leaves the mark, but no log. */
    s->is_complete = s->is_marked && current_ms(r) != 0;
}

static void
become_incomplete(struct replica *r)
{
    struct standby *s = &r->standby;
    s->is_complete = s->is_syncing = false;
    s->opened_ms = 0;
}

void
standby_restored(struct replica *r)
{
    become_incomplete(r);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        r->standby.polls[kind] = r->stores[kind].polls + 1;
}

/* --- Steps of the copy --- */

static void
begin(struct replica *r, enum copy_step step, uint64_t as_of_ms)
{
    struct standby *s = &r->standby;
    if (s->running != COPY_STEP_NONE || r->now_ms < s->retry_ms)
        return;
    s->running = step;
    s->running_ms = as_of_ms;
    s->copy_worker.begin(s->copy_worker.ctx, step, as_of_ms);
}

static void
collect_step(struct replica *r)
{
    struct standby *s = &r->standby;
    enum copy_step step = s->running;
    enum status st = step == COPY_STEP_NONE ? ST_AGAIN : s->copy_worker.poll(s->copy_worker.ctx);
    if (st == ST_AGAIN)
        return;
    s->running = COPY_STEP_NONE;
    s->lacks_space_to_keep = step == COPY_STEP_KEEP && st == ST_FULL;
    if (step == COPY_STEP_MARK && st == ST_FULL && s->is_complete && s->kept_ms != 0) {
        begin(r, COPY_STEP_DELETE, s->kept_ms);
    } else if (st != ST_OK) {
        s->retry_ms = s->lacks_space_to_keep ? 0 : r->now_ms + RETRY_MS;
    } else if (step == COPY_STEP_MARK || step == COPY_STEP_UNMARK) {
        s->is_marked = step == COPY_STEP_MARK;
    } else {
        s->kept_ms = step == COPY_STEP_KEEP ? s->running_ms : 0;
        replica_log(r, step == COPY_STEP_KEEP ? "standby.copy_kept" : "standby.copy_deleted",
                    "as_of_ms=%llu", (unsigned long long)s->running_ms);
    }
}

static void
log_no_space(struct replica *r)
{
    replica_log(r, "standby.no_space",
                "consequence=\"the disk cannot hold two copies, so this standby has no "
                "complete copy until it has caught up\"");
}

/* --- Snapshots from the leader --- */

bool
standby_must_prepare(const struct replica *r)
{
    const struct standby *s = &r->standby;
    return standby_is_self(r) || s->is_marked || s->running != COPY_STEP_NONE;
}

/* Returns true if the complete state is kept, or must be given up. */
static bool
keep(struct replica *r)
{
    struct standby *s = &r->standby;
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    if (s->kept_ms != 0) /* standby_watch() deletes an older copy. */
        return s->kept_index == log.last_index;
    /* Entries that wait for disk space get it only from the installation. */
    if (s->lacks_space_to_keep || (log.is_full && log.stored_index < log.last_index)) {
        if (replica_has_connected_leader(r))
            log_no_space(r);
        return replica_has_connected_leader(r);
    }
    if (log.stored_index == log.last_index) {
        snapshotter_cancel(&r->snapshotter, r->rlog);
        s->kept_index = log.last_index;
        begin(r, COPY_STEP_KEEP, current_ms(r));
    }
    return false;
}

bool
standby_prepare_install(struct replica *r)
{
    struct standby *s = &r->standby;
    if (s->running != COPY_STEP_NONE || (s->is_complete && !keep(r)))
        return false;
    become_incomplete(r);
    s->min_index = r->last_applied + 1;
    return !s->is_marked;
}

/* --- Completeness --- */

/* Returns true if a store has reported a missing file, and the log has been replayed. */
static bool
has_lost_file(const struct replica *r)
{
    for (const struct storage *s = r->stores; s < r->stores + STORE_KINDS; s++)
        if (s->status.is_current && s->status.is_missing_needed)
            return true;
    return false;
}

/* A file that no node has counts only if there is a kept copy, which may have its messages. */
static bool
has_all_files(const struct replica *r)
{
    for (const struct storage *s = r->stores; s < r->stores + STORE_KINDS; s++)
        if (s->is_active && (s->polled < r->standby.polls[s->kind] || s->status.is_missing_needed ||
                             s->status.is_verifying_needed ||
                             (s->status.is_lost_needed && r->standby.kept_ms != 0)))
            return false;
    return true;
}

/* Returns true if this node has applied as much as some peer had. The first entries of a log are a
 * complete copy too, but a new standby would report them as being as late as the cluster is old. */
static bool
has_reached_peer(const struct replica *r)
{
    for (uint32_t i = 0; i < r->consistency.count; i++)
        if (r->consistency.peers[i].same_index != 0)
            return true;
    return false;
}

static void
try_complete(struct replica *r)
{
    struct standby *s = &r->standby;
    if (rlog_is_holding(r->rlog) || r->last_applied < s->min_index ||
        r->snapshotter.loader != NULL || r->state->timestamp_ms == 0 || !has_all_files(r) ||
        !(r->restore.total > 0 || s->kept_ms != 0 || has_reached_peer(r))) {
        s->is_syncing = false;
        return;
    }
    for (enum store_kind kind = 0; kind < STORE_KINDS && !s->is_syncing; kind++)
        storage_sync(&r->stores[kind]);
    s->is_syncing = true;
    s->is_complete = storage_is_synced(&r->stores[STORE_ARCHIVE]) &&
                     storage_is_synced(&r->stores[STORE_BACKLOG]);
    if (s->is_complete)
        replica_event(r, "standby.complete", r->last_applied);
}

/* Returns true if the kept copy has long used space that the catch-up needs. */
static bool
must_yield_space(struct replica *r)
{
    struct standby *s = &r->standby;
    bool is_short = rlog_is_full(r->rlog) || r->stores[STORE_ARCHIVE].status.lacks_space_to_fetch ||
                    r->stores[STORE_BACKLOG].status.lacks_space_to_fetch;
    if (!is_short || !standby_is_self(r) || !replica_has_connected_leader(r))
        s->short_ms = 0;
    else if (s->short_ms == 0)
        s->short_ms = r->now_ms;
    return s->short_ms != 0 && r->now_ms >= s->short_ms + SHORT_MS;
}

static void
delete_if_due(struct replica *r)
{
    struct standby *s = &r->standby;
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    if (s->is_complete ? log.last_index == s->kept_index : !must_yield_space(r))
        return;
    if (!s->is_complete)
        log_no_space(r);
    s->short_ms = 0;
    begin(r, COPY_STEP_DELETE, s->kept_ms);
}

void
standby_watch(struct replica *r)
{
    struct standby *s = &r->standby;
    if (s->copy_worker.begin == NULL)
        return;
    collect_step(r);
    if (!standby_is_self(r) || (s->is_complete && has_lost_file(r)))
        become_incomplete(r);
    else if (!s->is_complete)
        try_complete(r);
    if (!rlog_is_holding(r->rlog))
        s->lacks_space_to_keep = false;
    if (s->is_marked != s->is_complete)
        begin(r, s->is_complete ? COPY_STEP_MARK : COPY_STEP_UNMARK, 0);
    else if (s->kept_ms != 0 && s->running == COPY_STEP_NONE && r->now_ms >= s->retry_ms)
        delete_if_due(r);
}
