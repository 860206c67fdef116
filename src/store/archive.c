/* Contains everything that is specific to the store for topic archives.
 *
 * The store extracts the topic messages from committed log entries, and learns the sizes
 * and checksums of its segments from periodic listings.
 *
 * If the disk is nearly full, the store deletes its own oldest files and fetches them again
 * when it has space. One full disk therefore neither stops that node's Raft log nor
 * shortens the cluster's archive. */
#include "queue/topic.h"
#include "store/internal.h"

#define CACHE_LINE_BYTES 64

/* --- Writing --- */

/* Returns true if the record's body is corrupt and the file already has bytes at the
 * record's location. A record from a damaged Raft log (queue/salvage.h) must not
 * overwrite the file's copy, which may be intact. */
static bool
would_corrupt(const struct stored_segment *s, const struct archived_record *record)
{
    struct slice bytes = record->encoded;
    struct record_publish publish;
    return record->location.offset + bytes.size <= s->file_bytes &&
           topic_read_message(&bytes, &publish) == ST_OK &&
           !record_publish_is_intact(&publish);
}

static void
gather_entry(struct segment_store *k, struct slice entry)
{
    struct entry_reader reader;
    struct archived_record record;
    if (entry_open(&reader, entry) != ST_OK)
        return;
    /* Prefetch the log entry into the CPU cache. Another thread wrote it some time ago,
     * and the CPU cannot read ahead by itself, because each record's address depends on
     * the size of the previous record. */
    for (size_t at = 0; at < entry.size; at += CACHE_LINE_BYTES)
        __builtin_prefetch(entry.data + at);
    while (entry_next_archived(&reader, &record)) {
        struct stored_segment *s = write_target(
            k, (struct segment_name){record.topic, record.location.segment});
        s->listed.last_ms = reader.timestamp_ms;
        if (!would_corrupt(s, &record))
            write_gather(k, s, record.location.offset, record.encoded);
    }
}

void
archive_write(struct segment_store *k, const struct store_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++)
        gather_entry(k, entries[i].payload);
    write_flush(k);
}

/* --- Eviction --- */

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
           k->status.report.file_bytes <= space_margin_bytes(k) / 8;
}

uint64_t
archive_evict(struct segment_store *k, const struct stored_segment *spared)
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

/* --- Rules --- */

static void
drop_between(struct segment_store *k,
             struct segment_name from,
             struct segment_name before)
{
    struct stored_segment *s;
    while ((s = segment_from(k, from)) != NULL &&
           segment_name_compare(s->listed.name, before) < 0)
        segment_remove(k, s);
}

/* Deletes the segments that the manifest has dropped, and records new sizes and
 * checksums. */
static void
list(struct segment_store *k, const struct store_listing *listing)
{
    struct segment_name from = {0, 0};
    for (size_t i = 0; i < listing->topic_count; i++) {
        const struct listed_topic *t = &listing->topics[i];
        drop_between(k, from, (struct segment_name){t->number, t->start});
        from.queue = t->number + 1;
    }
    drop_between(k, from, (struct segment_name){listing->next_queue, 0});
    for (size_t i = 0; i < listing->segment_count; i++) {
        const struct listed_segment *s = &listing->segments[i];
        /* A topic's newest segment is always verified, because its file may have a gap
         * if the node exited while it was fetching the segment. */
        bool is_open =
            i + 1 == listing->segment_count || s[1].name.queue != s->name.queue;
        (void)segment_list(k, s, listing->is_from_startup && !is_open);
    }
}

/* Returns true if the requested byte range may be returned to the broker. Verifies the
 * segment first if necessary (invariant K1 in store.h). */
static bool
may_read(struct segment_store *k,
         struct stored_segment *s,
         const struct segment_read *read)
{
    if (read->is_suspect && s->state < SEGMENT_MISSING &&
        s->verified_from <= read->offset)
        segment_mark_suspect(k, s, read->offset + read->size_bytes);
    if (read->offset >= s->verified_from && !read->is_suspect)
        return true;
    if (s->state < SEGMENT_MISSING)
        return check_segment(k, s, &s->listed);
    return s->state == SEGMENT_LOST && !read->is_suspect;
}

/* A topic message is valid only if its body is intact, because a replay cannot use it
 * otherwise. */
static uint32_t
message_size(struct segment_name name,
             uint32_t offset,
             struct slice bytes,
             bool needs_body)
{
    struct record_publish publish;
    struct slice rest = bytes;
    (void)needs_body;
    if (bytes.data[0] != RECORD_PUBLISH ||
        topic_read_message(&rest, &publish) != ST_OK ||
        publish.location.segment != name.id || publish.location.offset != offset ||
        !record_publish_is_intact(&publish))
        return 0;
    return (uint32_t)(bytes.size - rest.size);
}

const struct store_rules ARCHIVE_RULES = {
    .list = list,
    .may_read = may_read,
    .message_size = message_size,
    .may_evict = true,
    .fetch_sixteenths = 14,
    .sync_files_max = SIZE_MAX,
    .retry_max_bytes = 32u << 20,
    .damaged_event = "archive.damaged",
    .fetched_event = "archive.fetched",
    .lost_event = "archive.lost",
    .lost_consequence = "no node has an intact copy, so replays stop at this segment; "
                        "run: holdfastctl archive status",
};
