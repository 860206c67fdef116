/* Limits the disk usage of the archives, so that space remains for the Raft log.
 *
 * The archives may use the entire disk except for a safety margin. Each node reports
 * how much it can store, and the leader drops the oldest segments until a majority of
 * the nodes can store the rest.
 *
 * If a node nevertheless uses up a quarter of its margin, it deletes its own oldest
 * archive files and fetches them again when it has space. One full disk therefore
 * neither stops that node's Raft log nor shortens the cluster's archive. */
#include "store/internal.h"

#define MARGIN_BYTES   (UINT64_C(1) << 30)
/* On a small file system, archives leave a third of its size free instead of
 * MARGIN_BYTES. That covers the quarter that raft/disk/reserve.c needs. */
#define MARGIN_DIVISOR 3
#define REFRESH_MS     100

static uint64_t
margin_bytes(const struct segment_store *k)
{
    uint64_t part = k->space.total_bytes / MARGIN_DIVISOR;
    return part < MARGIN_BYTES ? part : MARGIN_BYTES;
}

void
space_refresh(struct segment_store *k)
{
    if (k->now_ms < k->space_at_ms)
        return;
    k->space_at_ms = k->now_ms + REFRESH_MS;
    /* Some file systems count a file's space as free only after its deletion is
     * durable. */
    if (k->has_removed)
        (void)k->files.sync_names(k->files.ctx);
    k->has_removed = false;
    k->space = k->files.space(k->files.ctx);
}

/* The margin is the disk space that archives should leave free. Files are evicted when
 * less than 6/8 of it is free, but archives may grow only while 7/8 of it is free.
 * Without the gap between these thresholds, every snapshot would cause a file to be
 * evicted and fetched again. */
bool
space_is_available(const struct segment_store *k, uint64_t size_bytes)
{
    uint64_t min = margin_bytes(k) / 8 * (size_bytes > 0 ? 7 : 6);
    return k->space.total_bytes == 0 || k->space.free_bytes >= min + size_bytes;
}

uint64_t
space_for_archives(const struct segment_store *k)
{
    uint64_t all = k->space.free_bytes + k->status.report.file_bytes;
    if (k->space.total_bytes == 0)
        return UINT64_MAX;
    return all > margin_bytes(k) ? all - margin_bytes(k) : 0;
}

/* Returns a segment's rank for eviction. The segment with the lowest rank is evicted
 * first, which is normally the oldest. Segments that the broker has recently read are
 * evicted last, least recently read first. */
static uint64_t
retention_priority(const struct segment_store *k, const struct stored_segment *s)
{
    return k->now_ms < s->wanted_until_ms ? s->wanted_until_ms | UINT64_C(1) << 63
                                          : s->listed.last_ms;
}

/* Returns true if the segment must not be evicted, because the broker is reading it and
 * all archive files together use at most an eighth of the disk's safety margin.
 * Otherwise a leader with a full disk would evict each chunk as it is fetched, and no
 * subscription could catch up. */
static bool
is_exempt_from_eviction(const struct segment_store *k, const struct stored_segment *s)
{
    return k->now_ms < s->wanted_until_ms &&
           k->status.report.file_bytes <= margin_bytes(k) / 8;
}

uint64_t
space_evict(struct segment_store *k, const struct stored_segment *spared)
{
    struct stored_segment *oldest = NULL;
    for (struct tree_node *n = tree_first(&k->segments); n != NULL; n = tree_next(n)) {
        struct stored_segment *s = segment_of(n);
        if (s->file_bytes > 0 && s != spared &&
            (oldest == NULL ||
             retention_priority(k, s) < retention_priority(k, oldest)))
            oldest = s;
    }
    if (oldest == NULL || is_exempt_from_eviction(k, oldest))
        return 0;
    uint64_t size = oldest->file_bytes;
    segment_truncate(k, oldest, 0);
    if (oldest->file_bytes > 0)
        return 0;
    k->status.evicted_total++;
    segment_event(k, oldest, "archive.evicted",
                  "the disk is nearly full; the segment will be fetched again when "
                  "space is available");
    if (oldest->end > 0) {
        segment_mark_suspect(k, oldest, oldest->end);
        fetch_later(k, oldest);
    }
    return size;
}

uint64_t
space_step(struct segment_store *k)
{
    space_refresh(k);
    if (space_is_available(k, 0) || k->status.report.file_bytes == 0 ||
        space_evict(k, NULL) == 0)
        return STORE_NEVER;
    return k->now_ms;
}
