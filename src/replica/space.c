/* Tells the broker how much disk space a majority of the voters has, based on the reports of
 * their segment stores. The broker divides that space (broker/disk_space.h). */
#include "base/minmax.h"
#include "broker/disk_space.h"
#include "replica/internal.h"
#include "store/listing.h"

#define UPDATE_MS      250
/* Reported sizes are capped at this value, so that arithmetic on them cannot overflow. */
#define SIZE_MAX_BYTES (UINT64_C(1) << 56)

/* If there are no archives, queues must leave only this many sixteenths of the margin
 * free for the Raft log. The value is just above the limit at which the backlog store
 * reports a full disk (store/space.c). */
#define QUEUES_ONLY_SIXTEENTHS 9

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
 * system may just be unmounted. */
static struct disk_space
space_of_node(const struct replica *r,
              enum store_kind kind,
              uint64_t node,
              uint64_t manifest_bytes)
{
    const struct store_report *report = storage_report(r, kind, node);
    if (report == NULL || report->margin_bytes == 0 ||
        (node == r->id && r->stores[kind].is_stalled))
        return UNLIMITED;
    int64_t lacking_bytes = capped(manifest_bytes) - capped(report->file_bytes);
    if (lacking_bytes > 0 && report->missing > 0 &&
        report->free_bytes >= report->margin_bytes + ARCHIVE_SEGMENT_BYTES)
        lacking_bytes = 0;
    return (struct disk_space){capped(report->free_bytes) - lacking_bytes,
                               (uint64_t)capped(report->margin_bytes)};
}

static int64_t
above_margin(struct disk_space space)
{
    return space.free_bytes - (int64_t)space.margin_bytes;
}

/* Returns the most space that a majority of the voters has. */
static struct disk_space
space_of_majority(const struct replica *r,
                  enum store_kind kind,
                  uint64_t manifest_bytes)
{
    struct rlog_members members;
    struct disk_space spaces[RLOG_MEMBERS_MAX] = {UNLIMITED}; /* In descending order. */
    uint32_t count = 0;
    rlog_get_members(r->rlog, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        if (!members.members[i].is_voter)
            continue;
        struct disk_space space =
            space_of_node(r, kind, members.members[i].id, manifest_bytes);
        uint32_t at = count++;
        for (; at > 0 && above_margin(spaces[at - 1]) < above_margin(space); at--)
            spaces[at] = spaces[at - 1];
        spaces[at] = space;
    }
    return spaces[count / 2];
}

void
replica_watch_space(struct replica *r)
{
    if (r->now_ms < r->space_at_ms && r->space_lead_count == r->lead_count)
        return;
    r->space_lead_count = r->lead_count;
    r->space_at_ms = r->now_ms + UPDATE_MS;
    bool has_archives = r->stores[STORE_ARCHIVE].is_active;
    if (has_archives)
        broker_set_free_space(
            r->broker, STORE_ARCHIVE,
            space_of_majority(r, STORE_ARCHIVE, archive_manifest_bytes(r->state)));
    /* Queues can use up the disk space that archives need, even before any message is
     * paged out. Only the backlog store measures the free space for queues, so activate
     * it if there are archives. */
    if (!storage_activate(&r->stores[STORE_BACKLOG], has_archives))
        return;
    struct disk_space space =
        space_of_majority(r, STORE_BACKLOG, r->state->backlog_bytes);
    if (!has_archives)
        space.margin_bytes = space.margin_bytes / 16 * QUEUES_ONLY_SIXTEENTHS;
    broker_set_free_space(r->broker, STORE_BACKLOG, space);
}
