/* Logs changes in the disk's free space and latency, and possible losses. src/replica/disk.c decides
 * how the node reacts to them. */
#include "node/parts.h"
#include "raft/rlog.h"
#include "replica/snapshot.h"

#include <inttypes.h>

static void
log_space_change(struct node *n, bool is_full)
{
    struct disk_status s;
    if (is_full == n->was_disk_full)
        return;
    n->was_disk_full = is_full;
    disk_get_status(n->disk, &s);
    log_event(is_full ? LOG_WARN : LOG_INFO, is_full ? "disk.full" : "disk.space_recovered",
              "free_bytes=%" PRIu64 " reserve_bytes=%" PRIu64 " log_bytes=%" PRIu64
              " consequence=%s",
              s.free_bytes, s.reserve_bytes, s.log_bytes,
              log_quote(!is_full ? "the disk has space for the log and the backlog again"
                        : s.lacks_inodes
                            ? "the file system has run out of inodes; "
                              "publishing stops while no quorum can create files"
                            : "the log is using its reserved space, or the backlog cannot grow; "
                              "publishing stops while no quorum has free disk space"));
}

static void
log_latency_change(struct node *n, uint64_t slow_ms)
{
    bool is_slow = slow_ms != 0;
    if (is_slow == n->was_disk_slow)
        return;
    n->was_disk_slow = is_slow;
    if (is_slow)
        log_event(LOG_WARN, "disk.slow", "busy_ms=%" PRIu64 " consequence=%s", slow_ms,
                  log_quote("leadership moves to another node if its disk is faster"));
    else
        log_event(LOG_INFO, "disk.latency_recovered", "");
}

static void
log_loss(struct node *n)
{
    const struct disk_losses *l = disk_losses(n->disk);
    if (l->count > n->logged_losses)
        log_event(LOG_ERROR, "data.possible_loss", "file=%s events=%u detail=%s consequence=%s",
                  log_quote(l->name[0] != '\0' ? l->name : "none"), l->count, log_quote(l->reason),
                  log_quote("confirmed messages may be missing; see 'holdfastctl problems'"));
    n->logged_losses = l->count;
}

void
node_watch_disk(struct node *n)
{
    const struct rlog *rlog = replica_rlog(n->replica);
    log_loss(n);
    log_space_change(n, rlog_is_full(rlog));
    log_latency_change(n, rlog_slow_ms(rlog));
}

/* The snapshot threshold is capped by the size of the file system. Otherwise the log
 * could fill a small file system before the first snapshot. */
uint64_t
node_snapshot_bytes(const struct node *n)
{
    struct disk_status s;
    disk_get_status(n->disk, &s);
    return snapshotter_min_bytes(n->config->snapshot_min_bytes, s.capacity_bytes);
}
