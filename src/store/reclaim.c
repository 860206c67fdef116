/* Deletes obsolete backlog files on a node that has fallen behind because its disk is full.
 *
 * Such a node can store neither log entries nor a snapshot, so it cannot learn from the log that
 * the cluster has emptied its segments. It therefore asks a peer that is ahead of it. If that peer
 * does not know a segment, a committed record has removed the segment, and invariant P6 in
 * queue/backlog/backlog.h allows its file to be deleted. The space then lets the node catch up. */
#include "base/minmax.h"
#include "store/internal.h"

/* The number of segments that are checked after each status poll. It must stay below the number
 * of frames that a peer queues for its store. */
#define QUERIES 16

void
reclaim_query(struct segment_store *k)
{
    if (k->view.peer_ahead == 0)
        return;
    struct stored_segment *s = segment_from(k, k->reclaim_from);
    for (int i = 0; i < QUERIES && s != NULL; i++) {
        if (s->listed.size_bytes > 0)
            fetch_probe(k, k->view.peer_ahead, &s->listed);
        s = segment_of(tree_next(&s->in_segments));
    }
    k->reclaim_from = s == NULL ? (struct segment_name){0, 0} : s->listed.name;
}

void
reclaim_gone(struct segment_store *k, const struct store_frame *gone)
{
    struct stored_segment *s = segment_find(k, gone->segment.name);
    /* A lagging peer does not know the segment either, so the reply counts only if the
     * peer has applied the record that created the segment. That is certain if the
     * peer's index is above this node's applied index (k->view.index), and the store
     * has learned of no segment changes since that index was reported. */
    if (s == NULL || s->listed.size_bytes == 0 || k->view.peer_ahead == 0 || k->is_view_outdated ||
        gone->index <= k->view.index)
        return;
    if (segment_is_needed(s))
        k->reclaimed_index = max_u64(k->reclaimed_index, gone->index);
    segment_remove(k, s);
}
