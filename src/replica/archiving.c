/* Implements the parts of the archives that run on the core thread. */
#include "replica/archiving.h"

#include "base/mem.h"
#include "broker/archive.h"
#include "replica/internal.h"
#include "store/listing.h"

#include <stdio.h>
#include <string.h>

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
    mem_free(a->reported);
    a->reported = mem_alloc(l->topic_count * sizeof *a->reported);
    a->reported_count = l->topic_count;
    a->reported_next_queue = l->next_queue;
    memcpy(a->reported, l->topics, l->topic_count * sizeof *a->reported);
    storage_post(&r->stores[STORE_ARCHIVE], a->listing);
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
    begin_listing(r, r->restore.is_open);
}

/* --- Peers --- */

/* Returns true if the peers alone form a majority of the voters that has reported
 * intact archives for at least STORAGE_STALLED_MS. If the fault that stalled this node's store
 * also affected those peers, their reports would show it within that time. */
static bool
is_majority_complete(const struct replica *r)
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
                    r->now_ms >= peer->intact_ms + STORAGE_STALLED_MS;
    }
    return complete > voters / 2;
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
        const struct store_report *report =
            storage_report(r, STORE_ARCHIVE, members.members[i].id);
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

uint64_t
archiving_trimmed_bytes(const struct replica *r)
{
    return r->archiving.trimmed_bytes;
}

/* --- Event loop iterations --- */

void
archiving_begin_iteration(struct replica *r)
{
    struct storage *s = &r->stores[STORE_ARCHIVE];
    storage_begin_iteration(r, s);
    r->archiving.relies_on_peers = s->is_stalled && is_majority_complete(r);
    if (r->archiving.listing != NULL)
        continue_listing(r);
}

void
archiving_watch(struct replica *r)
{
    if (!storage_take_poll(r, &r->stores[STORE_ARCHIVE]))
        return;
    if (r->phase == PHASE_LEADING)
        trim_to_capacity(r);
    if (r->archiving.listing == NULL)
        begin_listing(r, false);
    (void)storage_poll(r, STORE_ARCHIVE);
}
