/* Contains everything that is specific to the store for the backlogs of queues.
 *
 * The state machine passes the store every committed append and removal, and each append
 * includes the segment's new checksum. The store therefore needs a listing only when the
 * state is loaded from a snapshot.
 *
 * A backlog file may be the node's only copy of its messages, so the store never evicts a
 * file or abandons a write (invariant P5 in queue/backlog/backlog.h). */
#include "queue/backlog/backlog.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "store/internal.h"

#include <stdlib.h>

/* --- Writing --- */

static void
append(struct segment_store *k, struct stored_segment *s, const struct backlog_change *c)
{
    uint32_t crc_before = s->listed.crc;
    s->listed.size_bytes = c->offset + c->bytes->size;
    s->listed.crc = c->crc;
    segment_set_stats(k, s, c->is_stats);
    /* Restart the wait before the segment is declared lost. A peer that lacks the
     * newest bytes of a growing segment may only be lagging. */
    s->refused_ms = 0;
    /* A damaged Raft log (queue/record/salvage.h) can produce a corrupt body when it is replayed.
     * That body must not overwrite an intact copy in the file. */
    if (s->listed.size_bytes <= s->file_bytes &&
        crc32c(crc_before, c->bytes->data, c->bytes->size) != c->crc && check_file(k, &s->listed)) {
        s->end = s->listed.size_bytes;
        write_sync_soon(k, s);
        return;
    }
    write_gather(k, s, c->offset, blob_slice(c->bytes));
}

void
backlog_write(struct segment_store *k, const struct backlog_change *changes, size_t count)
{
    for (const struct backlog_change *c = changes; c < changes + count; c++) {
        const struct segment_name name = {c->queue, c->segment};
        struct stored_segment *s;
        if (c->bytes != NULL)
            append(k, write_target(k, name), c);
        else if ((s = segment_find(k, name)) != NULL)
            segment_remove(k, s);
    }
    write_flush(k);
}

/* --- Rules --- */

static int
needed_last_cb(const void *a, const void *b)
{
    uint64_t a_ms = (*(struct stored_segment *const *)a)->listed.needed_ms;
    uint64_t b_ms = (*(struct stored_segment *const *)b)->listed.needed_ms;
    return (a_ms < b_ms) - (a_ms > b_ms);
}

/* Records the sizes and checksums of all segments. Those that must be verified or fetched
 * are queued in the order in which consumers will need them. */
static void
list(struct segment_store *k, const struct store_listing *listing)
{
    struct stored_segment **queued = mem_alloc(listing->segment_count * sizeof *queued);
    size_t count = 0;
    for (size_t i = 0; i < listing->segment_count; i++) {
        struct stored_segment *s = segment_list(k, &listing->segments[i], listing->is_from_startup);
        if (s->state != SEGMENT_INTACT)
            queued[count++] = s;
    }
    qsort(queued, count, sizeof *queued, needed_last_cb);
    for (size_t i = 0; i < count; i++)
        segment_enter(k, queued[i], queued[i]->state);
    mem_free(queued);
}

/* An ordinary read needs no verification, because the broker checks each stored message.
 * If the broker has found corrupt data, it gets no more until the file is intact or no node
 * can repair it. */
static bool
may_read(struct segment_store *k, struct stored_segment *s, const struct segment_read *read)
{
    if (s->state == SEGMENT_LOST)
        return true;
    if (!read->is_suspect)
        return read->offset + read->size_bytes <= s->file_bytes || s->state != SEGMENT_MISSING;
    return s->state != SEGMENT_MISSING && check_segment(k, s, &s->listed);
}

static uint32_t
message_size(struct segment_name name, uint32_t offset, struct slice bytes, bool needs_body)
{
    struct stored_message stored;
    /* Compare the offset field first, because that rejects almost every wrong position
     * without computing a checksum. */
    if (bytes.size < STORED_HEADER_BYTES || get_u32(bytes.data + 4) != offset ||
        stored_message_next(&bytes, name.id, &stored) != ST_OK ||
        (needs_body && !stored_message_is_intact(&stored)))
        return 0;
    return (uint32_t)stored.encoded.size;
}

const struct store_rules BACKLOG_RULES = {
    .list = list,
    .may_read = may_read,
    .message_size = message_size,
    .pads_lost = true,
    .fetch_sixteenths = 4,
    .sync_files_max = 64,
    .retry_max_bytes = 64u << 20,
    .damaged_event = "backlog.damaged",
    .fetched_event = "backlog.fetched",
    .lost_event = "backlog.lost",
    .lost_consequence = "no node has an intact copy, so messages in this segment may be lost; "
                        "run: holdfastctl backlog status",
};
