/* Tells the broker how much disk space a majority of the voters has, based on the reports of
 * their segment stores. The broker divides that space (broker/tenant/disk_space.h). */
#include "base/minmax.h"
#include "broker/tenant/disk_space.h"
#include "queue/backlog/backlog.h"
#include "replica/internal.h"
#include "store/listing.h"
#include "store/store.h"

#define UPDATE_MS      250
/* Reported sizes are capped at this value, so that arithmetic on them cannot overflow. */
#define SIZE_MAX_BYTES (UINT64_C(1) << 56)

/* The space for queues is also updated whenever the Raft log has grown by this much. */
#define UPDATE_LOG_BYTES  (256u << 10)
/* The largest size of a Raft log segment (DISK_SEGMENT_BYTES in raft/disk/disk.h). */
#define LOG_SEGMENT_BYTES (16u << 20)

static const struct disk_space UNLIMITED = {.free_bytes = INT64_MAX};

static int64_t
capped(uint64_t size_bytes)
{
    return (int64_t)min_u64(size_bytes, SIZE_MAX_BYTES);
}

/* Returns the free space that a node would have if its segment files had the total size
 * manifest_bytes, which is the size that the manifest lists. The result does not change
 * when the node deletes a trimmed file, so an outdated report cannot cause a second
 * trim.
 *
 * Trimming is irreversible, so the estimate is optimistic in two cases. A node without
 * a recent report counts as having unlimited space. The size of missing files is
 * subtracted only if the node has no space left to fetch them, because its archive file
 * system may just be unmounted.
 *
 * For queues, the growth of the Raft log since the report counts as used. The log retains up to
 * 256 MiB after a snapshot, so during a flood of large messages it grows as fast as the backlog. */
static struct disk_space
space_of_node(const struct replica *r, enum store_kind kind, uint64_t node, uint64_t manifest_bytes)
{
    const struct store_report *report = storage_report(r, kind, node);
    if (report == NULL || report->margin_bytes == 0 ||
        (node == r->id && r->stores[kind].is_stalled))
        return UNLIMITED;
    int64_t lacking_bytes = capped(manifest_bytes) - capped(report->file_bytes);
    if (lacking_bytes > 0 && report->missing > 0 &&
        report->free_bytes >= report->margin_bytes + ARCHIVE_SEGMENT_BYTES)
        lacking_bytes = 0;
    if (kind == STORE_BACKLOG)
        lacking_bytes += capped(rlog_bytes_after(r->rlog, report->index));
    return (struct disk_space){.free_bytes = capped(report->free_bytes) - lacking_bytes,
                               .margin_bytes = (uint64_t)capped(report->margin_bytes)};
}

static int64_t
above_margin(struct disk_space space)
{
    return space.free_bytes - (int64_t)space.margin_bytes;
}

/* Returns the most space that a majority of the voters has, and the space of the fullest voter. */
static struct disk_space
space_of_majority(const struct replica *r, enum store_kind kind, uint64_t manifest_bytes)
{
    struct rlog_members members;
    struct disk_space spaces[RLOG_MEMBERS_MAX] = {UNLIMITED}; /* In descending order. */
    struct disk_space fullest = UNLIMITED;
    uint32_t count = 0;
    rlog_get_members(r->rlog, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        if (!members.members[i].is_voter)
            continue;
        struct disk_space space = space_of_node(r, kind, members.members[i].id, manifest_bytes);
        if (above_margin(space) < above_margin(fullest))
            fullest = space;
        uint32_t at = count++;
        for (; at > 0 && above_margin(spaces[at - 1]) < above_margin(space); at--)
            spaces[at] = spaces[at - 1];
        spaces[at] = space;
    }
    spaces[count / 2].fullest_free_bytes = fullest.free_bytes;
    spaces[count / 2].fullest_margin_bytes = fullest.margin_bytes;
    spaces[count / 2].needs_all = count <= 2;
    return spaces[count / 2];
}

/* Returns the part of the margin that queues leave free in a cluster without archives. The backlog
 * store reports a full disk below half of the margin (store/space.c), and all publishes then fail.
 * The log allocates a whole segment at a time, so at least one segment must fit above that limit.
 * On a small disk, a segment has at most 1/8 of the disk, which is 3/8 of the margin. */
static uint64_t
queues_only_margin_bytes(uint64_t margin_bytes)
{
    uint64_t segment_bytes = min_u64(LOG_SEGMENT_BYTES, margin_bytes / 8 * 3);
    return margin_bytes / 2 + max_u64(margin_bytes / 16, segment_bytes);
}

static void
update_backlog_space(struct replica *r)
{
    bool has_archives = r->stores[STORE_ARCHIVE].is_active;
    r->space_index = r->last_applied;
    /* Queues can use up the disk space that archives need, even before any message is
     * paged out. Only the backlog store measures the free space for queues, so activate
     * it if there are archives. */
    if (!storage_activate(&r->stores[STORE_BACKLOG], has_archives)) {
        broker_set_log_space(r->broker, capped(rlog_free_bytes(r->rlog)), STORE_MARGIN_BYTES);
        return;
    }
    struct disk_space space = space_of_majority(r, STORE_BACKLOG, backlog_file_bytes(r->state));
    if (!has_archives) {
        space.margin_bytes = queues_only_margin_bytes(space.margin_bytes);
        space.fullest_margin_bytes = queues_only_margin_bytes(space.fullest_margin_bytes);
    }
    broker_set_free_space(r->broker, STORE_BACKLOG, space);
}

void
replica_watch_space(struct replica *r)
{
    if (r->now_ms < r->space_at_ms && r->space_lead_count == r->lead_count) {
        if (r->stores[STORE_BACKLOG].is_active &&
            rlog_bytes_after(r->rlog, r->space_index) >= UPDATE_LOG_BYTES)
            update_backlog_space(r);
        return;
    }
    r->space_lead_count = r->lead_count;
    r->space_at_ms = r->now_ms + UPDATE_MS;
    if (r->stores[STORE_ARCHIVE].is_active)
        broker_set_free_space(
            r->broker, STORE_ARCHIVE,
            space_of_majority(r, STORE_ARCHIVE, archive_manifest_bytes(r->state)));
    update_backlog_space(r);
}
