/* Keeper: leaving room for the log.
 *
 * The archives may use the disk but for a margin. Each node reports how much that is, and
 * the leader drops from the catalogue what no majority can keep. A node that has used a
 * quarter of its margin all the same removes its own oldest files, and fetches them again
 * when it has room. So one full disk costs neither that node its log nor the cluster its
 * archive. */
#include "archive/internal.h"

#define MARGIN_BYTES (UINT64_C(1) << 30)
#define MARGIN_PART  3 /* of a small file system; raft/disk/reserve.c needs a quarter */
#define LOOK_MS      100

static uint64_t
margin_bytes(const struct archive_store *k)
{
    uint64_t part = k->space.total_bytes / MARGIN_PART;
    return part < MARGIN_BYTES ? part : MARGIN_BYTES;
}

void
space_refresh(struct archive_store *k)
{
    if (k->now_ms < k->space_at_ms)
        return;
    k->space_at_ms = k->now_ms + LOOK_MS;
    /* Some file systems count a file's room as free only when its removal is durable. */
    if (k->has_removed)
        (void)k->files.sync_names(k->files.ctx);
    k->has_removed = false;
    k->space = k->files.space(k->files.ctx);
}

/* To grow it needs an eighth of the margin more than to stay: else a file would come and go
 * with every snapshot. */
bool
space_is_available(const struct archive_store *k, uint64_t size_bytes)
{
    uint64_t min = margin_bytes(k) / 8 * (size_bytes > 0 ? 7 : 6);
    return k->space.total_bytes == 0 || k->space.free_bytes >= min + size_bytes;
}

uint64_t
space_for_archives(const struct archive_store *k)
{
    uint64_t all = k->space.free_bytes + k->status.report.file_bytes;
    if (k->space.total_bytes == 0)
        return UINT64_MAX;
    return all > margin_bytes(k) ? all - margin_bytes(k) : 0;
}

/* What the broker reads goes last, in the order of its reads. */
static uint64_t
worth(const struct archive_store *k, const struct stored_segment *s)
{
    return k->now_ms < s->wanted_until_ms ? s->wanted_until_ms | UINT64_C(1) << 63
                                          : s->listed.last_ms;
}

/* An eighth of the margin is lent to what the broker reads: else a leader without room would
 * remove each piece as it is fetched, and no subscription would catch up. */
static bool
may_stay(const struct archive_store *k, const struct stored_segment *s)
{
    return k->now_ms < s->wanted_until_ms &&
           k->status.report.file_bytes <= margin_bytes(k) / 8;
}

uint64_t
space_evict(struct archive_store *k, const struct stored_segment *spared)
{
    struct stored_segment *oldest = NULL;
    for (struct tree_node *n = tree_first(&k->segments); n != NULL; n = tree_next(n)) {
        struct stored_segment *s = segment_of(n);
        if (s->file_bytes > 0 && s != spared &&
            (oldest == NULL || worth(k, s) < worth(k, oldest)))
            oldest = s;
    }
    if (oldest == NULL || may_stay(k, oldest))
        return 0;
    uint64_t size = oldest->file_bytes;
    segment_truncate(k, oldest, 0);
    if (oldest->file_bytes > 0)
        return 0;
    k->status.evicted_total++;
    segment_event(k, oldest, "archive.evicted",
                  "the disk is nearly full; it is fetched again when there is room");
    if (oldest->end > 0) {
        segment_mark_suspect(k, oldest, oldest->end);
        fetch_later(k, oldest);
    }
    return size;
}

uint64_t
space_step(struct archive_store *k)
{
    space_refresh(k);
    if (space_is_available(k, 0) || k->status.report.file_bytes == 0 ||
        space_evict(k, NULL) == 0)
        return STORE_NEVER;
    return k->now_ms;
}
