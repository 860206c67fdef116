/* Contains everything that is specific to the store for topic archives.
 *
 * The store extracts the topic messages from committed log entries, and learns the sizes
 * and checksums of its segments from periodic listings.
 *
 * If the disk is nearly full, the store deletes the oldest files of its largest topics, and
 * fetches them again when it has space. One full disk therefore neither stops that node's Raft
 * log nor shortens the cluster's archive. All nodes would choose the same files, so a node
 * deletes a file that a subscription needs only if its peers can keep theirs. */
#include "base/mem.h"
#include "base/minmax.h"
#include "queue/topic/topic.h"
#include "store/internal.h"
#include "store/listing.h"

#define CACHE_LINE_BYTES 64

/* --- Writing --- */

/* Returns true if the record's body is corrupt and the file already has bytes at the
 * record's location. A record from a damaged Raft log (queue/record/salvage.h) must not
 * overwrite the file's copy, which may be intact. */
static bool
would_corrupt(const struct stored_segment *s, const struct archived_record *record)
{
    struct slice bytes = record->encoded;
    struct record_publish publish;
    return record->location.offset + bytes.size <= s->file_bytes &&
           topic_read_message(&bytes, &publish) == ST_OK && !record_publish_is_intact(&publish);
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
        struct stored_segment *s =
            write_target(k, (struct segment_name){record.topic, record.location.segment});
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

/* A candidate for eviction. is_evicted_before() compares candidates by the fields after
 * `segment`, in the order in which they are declared. */
struct victim {
    struct stored_segment *segment;
    /* The segment's wanted_until_ms if the broker has recently read the segment, and
     * otherwise 0. Recently read segments are evicted after all others, starting with
     * the one that was read longest ago. */
    uint64_t wanted_until_ms;
    bool is_needed;       /* True if a subscription may still need the segment. */
    uint64_t topic_bytes; /* The size of all files of the segment's topic. */
};

static bool
is_evicted_before(const struct victim *a, const struct victim *b)
{
    if (a->wanted_until_ms != b->wanted_until_ms)
        return a->wanted_until_ms < b->wanted_until_ms;
    if (a->is_needed != b->is_needed)
        return b->is_needed;
    return a->topic_bytes > b->topic_bytes;
}

/* Returns the segment after s if it belongs to the same topic, otherwise NULL. */
static struct stored_segment *
next_of_topic(const struct stored_segment *s)
{
    struct stored_segment *next = segment_of(tree_next(&s->in_segments));
    return next != NULL && next->listed.name.queue == s->listed.name.queue ? next : NULL;
}

/* Updates `best` if the topic has a file that should be evicted before the current
 * candidate.
 *
 * Unless a majority of the voters has intact archives and enough space (EVICT_ANY), two
 * kinds of files are skipped:
 * - Files that a subscription may need. That includes all bytes that were written since
 *   the store last received the manifest, because a subscription may have been paused
 *   since.
 * - Files of small topics, which the leader does not trim either. After a failed write,
 *   no topic counts as small, because less space is free than was measured. */
static void
find_victim(const struct segment_store *k,
            const struct listed_topic *t,
            const struct stored_segment *failed,
            struct victim *best)
{
    struct stored_segment *first = segment_from(k, (struct segment_name){t->number, 0});
    struct victim v = {0};
    if (first == NULL || first->listed.name.queue != t->number)
        return;
    for (const struct stored_segment *s = first; s != NULL; s = next_of_topic(s))
        v.topic_bytes += s->file_bytes;
    bool is_small = failed == NULL && v.topic_bytes <= space_small_bytes(k);
    for (struct stored_segment *s = first; s != NULL; s = next_of_topic(s)) {
        v.segment = s;
        v.wanted_until_ms = k->now_ms < s->wanted_until_ms ? s->wanted_until_ms : 0;
        v.is_needed = s->listed.name.id + max_u64(s->end, s->file_bytes) > t->needed_from;
        if (s->file_bytes > 0 && s != failed &&
            (k->view.eviction == EVICT_ANY || (!v.is_needed && !is_small)) &&
            (best->segment == NULL || is_evicted_before(&v, best)))
            *best = v;
    }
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
archive_evict(struct segment_store *k, const struct stored_segment *failed)
{
    struct victim best = {0};
    for (size_t i = 0; i < k->topic_count && k->view.eviction != EVICT_NOTHING; i++)
        find_victim(k, &k->topics[i], failed, &best);
    struct stored_segment *oldest = best.segment;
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
             const struct store_listing *listing,
             struct segment_name from,
             struct segment_name before)
{
    struct stored_segment *s;
    while (!listing->is_all_pinned && (s = segment_from(k, from)) != NULL &&
           segment_name_compare(s->listed.name, before) < 0) {
        from = (struct segment_name){s->listed.name.queue, s->listed.name.id + 1};
        if (listed_segments_find(listing->pinned, listing->pinned_count, s->listed.name) == NULL)
            segment_remove(k, s);
    }
}

/* Deletes the segments that the manifest has dropped, and records new sizes and
 * checksums. */
static void
list(struct segment_store *k, const struct store_listing *listing)
{
    struct segment_name from = {0, 0};
    listed_topics_update(&k->topics, &k->topic_count, listing);
    for (size_t i = 0; i < listing->topic_count; i++) {
        const struct listed_topic *t = &listing->topics[i];
        if (listing->is_partial)
            from.queue = t->number;
        drop_between(k, listing, from, (struct segment_name){t->number, t->start});
        from.queue = t->number + 1;
    }
    if (!listing->is_partial)
        drop_between(k, listing, from, (struct segment_name){listing->next_queue, 0});
    for (size_t i = 0; i < listing->segment_count; i++) {
        const struct listed_segment *s = &listing->segments[i];
        /* A topic's newest segment is always verified, because a power failure may
         * have interrupted a write to it. */
        bool is_open = i + 1 == listing->segment_count || s[1].name.queue != s->name.queue;
        (void)segment_list(k, s, listing->is_from_startup && !is_open);
    }
}

/* Returns true if the requested byte range may be returned to the broker. Verifies the
 * segment first if necessary (invariant K1 in store.h). */
static bool
may_read(struct segment_store *k, struct stored_segment *s, const struct segment_read *read)
{
    if (read->is_suspect && s->state < SEGMENT_MISSING && s->verified_from <= read->offset)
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
message_size(struct segment_name name, uint32_t offset, struct slice bytes, bool needs_body)
{
    struct record_publish publish;
    struct slice rest = bytes;
    (void)needs_body;
    if (bytes.data[0] != RECORD_PUBLISH || topic_read_message(&rest, &publish) != ST_OK ||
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
    .sync_files_max = 1024,
    .retry_max_bytes = 32u << 20,
    .damaged_event = "archive.damaged",
    .fetched_event = "archive.fetched",
    .lost_event = "archive.lost",
    .lost_consequence = "no node has an intact copy, so replays stop at this segment; "
                        "run: holdfastctl archive status",
};
