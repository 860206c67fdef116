/* Implements the parts of the archives that run on the core thread. */
#include "replica/archiving.h"

#include "base/mem.h"
#include "broker/tenant/disk_space.h"
#include "replica/internal.h"
#include "store/listing.h"

#define ENTRY_BYTES 128 /* The memory overhead of an entry. */

void
archiving_close(struct replica *r)
{
    store_job_free(r->archiving.listing);
    mem_free(r->archiving.reported);
}

/* --- Entries --- */

void
archiving_applied(struct replica *r, const struct rlog_entry *entry)
{
    struct storage *s = &r->stores[STORE_ARCHIVE];
    if (!storage_activate(s, r->state->has_had_topic) || !r->state->has_had_topic ||
        entry->type != RLOG_COMMAND)
        return;
    if (r->archiving.relies_on_peers && r->phase == PHASE_FOLLOWING &&
        s->waiting_bytes >= STORAGE_BUSY_BYTES)
        return;
    struct store_job *job = storage_write_job(s, r->now_ms);
    job->write.entries[job->write.count++] =
        (struct store_entry){blob_get(entry->blob), rlog_payload(entry)};
    job->write.size_bytes += entry->size + ENTRY_BYTES;
    storage_limit_writes(r, s);
}

bool
archiving_is_safe(const struct replica *r)
{
    return storage_is_synced(&r->stores[STORE_ARCHIVE]) || r->archiving.relies_on_peers;
}

/* --- The manifest --- */

static void
post_listing(struct replica *r)
{
    struct archiving *a = &r->archiving;
    const struct store_listing *l = &a->listing->listing;
    listed_topics_update(&a->reported, &a->reported_count, l);
    a->is_reported_current = true;
    a->reported_next_queue = l->next_queue;
    a->has_reported_pins = l->is_all_pinned || l->pinned_count > 0;
    storage_post(&r->stores[STORE_ARCHIVE], a->listing);
    a->listing = NULL;
}

static void
drop_listing(struct archiving *a)
{
    store_job_free(a->listing);
    a->listing = NULL;
}

/* Only a complete listing removes the files that were pinned. */
static bool
may_be_partial(const struct replica *r)
{
    const struct archiving *a = &r->archiving;
    return a->is_reported_current && !r->state->has_untracked_topics && !a->has_reported_pins;
}

static void
begin_listing(struct replica *r, bool is_from_install)
{
    struct archiving *a = &r->archiving;
    a->listing = store_job_new(STORE_JOB_LIST);
    struct store_listing *l = &a->listing->listing;
    if (a->short_since_ms != 0) /* The store needs needed_from before it evicts files. */
        archive_changes_add_needed(r->state, a->reported, a->reported_count);
    bool has_changed =
        may_be_partial(r)
            ? archive_listing_make_partial(r->state, a->reported, a->reported_count, l)
            : archive_listing_make(r->state, a->reported, is_from_install ? 0 : a->reported_count,
                                   l);
    archive_changes_clear(r->state);
    a->is_reported_current = false;
    a->listing->listing.is_from_install = is_from_install;
    a->listing->listing.is_from_startup = !r->restore.is_open;
    /* Pinned files must not use the space for which the leader would trim the archives. */
    const struct store_report *report = &r->stores[STORE_ARCHIVE].status.report;
    archive_pins_list(r, a->short_since_ms != 0 || report->free_bytes < 2 * report->margin_bytes,
                      &a->listing->listing);
    /* Send the store no new copy of the manifest if nothing has changed. next_queue is
     * compared too, because a topic may have been created and deleted again since the
     * last copy. */
    if (!is_from_install && !has_changed && !a->has_reported_pins &&
        (l->is_partial || a->reported_next_queue == r->state->next_queue)) {
        a->is_reported_current = true;
        drop_listing(a);
    } else if (r->phase == PHASE_LEADING) {
        a->lead_count = r->lead_count;
        a->batch = broker_barrier(r->broker);
    } else {
        post_listing(r);
    }
}

static void
continue_listing(struct replica *r)
{
    struct archiving *a = &r->archiving;
    enum status st = replica_batch_status(r, a->lead_count, a->batch);
    if (st == ST_OK)
        post_listing(r);
    else if (st != ST_AGAIN)
        drop_listing(a);
}

void
archiving_restored(struct replica *r)
{
    if (!storage_activate(&r->stores[STORE_ARCHIVE], r->state->has_had_topic))
        return;
    drop_listing(&r->archiving);
    r->archiving.is_reported_current = false;
    begin_listing(r, r->restore.is_open);
}

/* --- Peers --- */

/* Returns true if the reporting node has less free disk space than it should keep for
 * the Raft log (store/space.c). */
static bool
is_short(const struct store_report *report)
{
    return report->free_bytes < report->margin_bytes;
}

/* Returns true if a majority of the voters, without this node, has reported intact
 * archives for at least STORAGE_STALLED_MS. A fault that affects both this node's store
 * and those peers would appear in their reports within that time. If needs_space is
 * set, peers that are short of disk space do not count. */
static bool
is_majority_complete(const struct replica *r, bool needs_space)
{
    struct rlog_members members;
    uint32_t voters = 0;
    uint32_t complete = 0;
    rlog_get_members(r->rlog, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct storage_peer *peer =
            storage_find_peer(r, STORE_ARCHIVE, members.members[i].id);
        if (!members.members[i].is_voter)
            continue;
        voters++;
        complete += peer != NULL && peer->intact_ms != 0 &&
                    r->now_ms >= peer->intact_ms + STORAGE_STALLED_MS &&
                    !(needs_space && is_short(&peer->report));
    }
    return complete > voters / 2;
}

/* Nothing is evicted until this node has been short of disk space for
 * STORAGE_STALLED_MS. If a majority is short of space, that delay gives the leader time
 * to trim the archives. It also ensures that the peers' valid reports were made after
 * this node's shortage began. Nodes whose disks fill at the same time therefore never
 * rely on each other's copies. */
enum store_eviction
archiving_eviction(const struct replica *r)
{
    uint64_t since_ms = r->archiving.short_since_ms;
    if (since_ms == 0 || r->now_ms < since_ms + STORAGE_STALLED_MS)
        return EVICT_NOTHING;
    return is_majority_complete(r, true) ? EVICT_ANY : EVICT_UNNEEDED;
}

/* --- Trimming --- */

static void
log_trims(struct replica *r)
{
    uint64_t dropped = broker_trimmed_bytes(r->broker) - r->archiving.logged_trimmed_bytes;
    if (dropped == 0)
        return;
    r->archiving.logged_trimmed_bytes += dropped;
    replica_log(r, "archive.trimmed",
                "bytes=%llu consequence=\"the oldest messages of the largest topics "
                "cannot be replayed\"",
                (unsigned long long)dropped);
}

/* --- Event loop iterations --- */

void
archiving_begin_iteration(struct replica *r)
{
    struct storage *s = &r->stores[STORE_ARCHIVE];
    storage_begin_iteration(r, s);
    /* A standby falls behind instead, because it must outlast its peers. */
    r->archiving.relies_on_peers =
        s->is_stalled && !standby_is_self(r) && is_majority_complete(r, false);
    if (r->archiving.listing != NULL)
        continue_listing(r);
}

void
archiving_watch(struct replica *r)
{
    struct archiving *a = &r->archiving;
    struct storage *s = &r->stores[STORE_ARCHIVE];
    bool is_poll_due = storage_take_poll(r, s);
    /* The store deletes the files of trimmed segments only when it receives a new
     * manifest. Send one early after a trim, because fast publishers could fill a small
     * disk before the next periodic update. */
    bool has_trimmed =
        broker_trimmed_bytes(r->broker) >= a->listed_trimmed_bytes + ARCHIVE_SEGMENT_BYTES;
    if (a->listing == NULL && (is_poll_due || has_trimmed) && replica_accepts_commands(r)) {
        a->listed_trimmed_bytes = broker_trimmed_bytes(r->broker);
        begin_listing(r, false);
    }
    if (!is_poll_due)
        return;
    log_trims(r);
    /* Failed writes also count as a shortage, because a file system quota makes writes
     * fail although the disk has free space. */
    if (!is_short(&s->status.report) && !s->status.is_failing)
        a->short_since_ms = 0;
    else if (a->short_since_ms == 0)
        a->short_since_ms = r->now_ms;
    (void)storage_poll(r, STORE_ARCHIVE);
}
