/* Moves the appends in this node's log to its backlog files before a snapshot replaces the log. */
#include "replica/catch_up.h"

#include "base/minmax.h"
#include "broker/core/work.h"
#include "queue/record/record.h"
#include "replica/internal.h"
#include "store/listing.h"

#define READ_STEPS 512 /* The cost of reading an entry from disk, apart from its bytes. */

static void
found_cb(void *ctx, const struct backlog_segment *g)
{
    struct catch_up *c = ctx;
    struct listed_segment listed = backlog_listed(g);
    /* Statistics must not delay the node's return to the quorum. The store fetches them after the
     * installation. */
    if (backlog_is_stats(g))
        return;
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

bool
catch_up_hold_cb(void *ctx, uint64_t index)
{
    struct replica *r = ctx;
    struct catch_up *c = &r->catch_up;
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    c->step = CATCH_UP_IDLE;
    /* The appends that the node's own snapshot covers are already synced. */
    bool has_appends = c->offered.size > 0 && log.last_index != log.snapshot_index;
    if (!(has_appends || standby_must_prepare(r)) ||
        !storage_activate(&r->stores[STORE_BACKLOG], true)) {
        catch_up_close(r);
        return false;
    }
    listed_segments_sort((void *)c->offered.data, c->offered.size / sizeof(struct listed_segment));
    c->step = CATCH_UP_SEARCHING;
    c->index = index;
    c->needed_index = has_appends ? min_u64(log.last_index, index) : r->last_applied;
    replica_event(r, "snapshot.held", index);
    return true;
}

/* Returns true if the entry appends bytes to a segment, and the held snapshot lists those bytes. */
static bool
has_listed_append(const struct catch_up *c, const struct rlog_entry *entry)
{
    struct entry_reader reader;
    struct record record;
    if (entry->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(entry)) != ST_OK)
        return false;
    while (entry_next(&reader, &record) == ST_OK) {
        if (record.type != RECORD_PAGE_OUT)
            continue;
        const struct listed_segment *listed =
            listed_segments_find((const void *)c->offered.data, c->offered.size / sizeof *listed,
                                 (struct segment_name){record.queue, record.page_out.segment});
        if (listed != NULL && record.page_out.offset < listed->size_bytes)
            return true;
    }
    return false;
}

/* Lowers catch_up.needed_index for one turn. Returns true when it has reached an entry that is
 * applied or has a listed append. */
static bool
search_some(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    for (; c->needed_index > r->last_applied; c->needed_index--) {
        struct rlog_entry entry;
        if (!work_may_continue(r->broker) || !rlog_read_unapplied(r->rlog, c->needed_index, &entry))
            return false;
        work_charge(r->broker, READ_STEPS + entry.size / WORK_STEP_BYTES);
        bool is_found = has_listed_append(c, &entry);
        blob_put(entry.blob);
        if (is_found)
            break;
    }
    return true;
}

static void
search(struct replica *r)
{
    work_start(r->broker, WORK_STORAGE, "snapshot");
    bool is_done = search_some(r);
    work_stop(r->broker);
    if (!is_done)
        return;
    catch_up_close(r);
    r->catch_up.step = CATCH_UP_APPLYING;
    rlog_commit_held(r->rlog, r->catch_up.needed_index, r->now_ms);
}

static void
begin_sync(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    c->step = CATCH_UP_SYNCING;
    c->checked_ms = r->now_ms;
    storage_sync(&r->stores[STORE_BACKLOG]);
}

/* Returns true if the sync has lasted for the grace period. Time without a leader does
 * not count, because the cluster would gain nothing from an installation then. */
static bool
has_stalled(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    uint64_t elapsed_ms = r->now_ms > c->checked_ms ? r->now_ms - c->checked_ms : 0;
    c->checked_ms = r->now_ms;
    /* A longer interval means that this process was suspended. */
    if (elapsed_ms < r->election_ms && replica_has_connected_leader(r))
        c->stalled_ms += elapsed_ms;
    return c->grace_ms != 0 && c->stalled_ms >= c->grace_ms;
}

static void
log_incomplete(struct replica *r)
{
    replica_log(r, "snapshot.incomplete",
                "index=%llu consequence=\"this node gives up its copy of some "
                "paged-out messages; run: holdfastctl backlog status\"",
                (unsigned long long)r->catch_up.index);
}

static void
watch_sync(struct replica *r)
{
    bool is_synced = storage_is_synced(&r->stores[STORE_BACKLOG]);
    if (!is_synced && !has_stalled(r))
        return;
    if (!is_synced)
        log_incomplete(r);
    r->catch_up.step = CATCH_UP_KEEPING;
    r->catch_up.stalled_ms = 0;
}

void
catch_up_watch(struct replica *r)
{
    struct catch_up *c = &r->catch_up;
    /* The sync can also complete after the node has discarded the snapshot. */
    if (storage_is_synced(&r->stores[STORE_BACKLOG]))
        c->stalled_ms = 0;
    if (c->step == CATCH_UP_IDLE || !rlog_is_holding(r->rlog)) {
        c->step = CATCH_UP_IDLE;
        return;
    }
    /* A deposed leader steps down first, because it would take a commit as proof that it leads. */
    if (c->step == CATCH_UP_SEARCHING && r->role != RLOG_LEADER)
        search(r);
    if (c->step == CATCH_UP_APPLYING && r->last_applied >= c->needed_index)
        begin_sync(r);
    else if (c->step == CATCH_UP_SYNCING)
        watch_sync(r);
    if (c->step == CATCH_UP_KEEPING && standby_prepare_install(r)) {
        c->step = CATCH_UP_IDLE;
        rlog_install_held(r->rlog, r->now_ms);
    }
}
