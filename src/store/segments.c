/* Tracks the segments that a store knows about. It learns of them from
 * existing files, from log entries and from copies of the manifest (listings). */
#include "base/mem.h"
#include "store/internal.h"

#include <stdio.h>

static int
key_cb(const void *key, const struct tree_node *node)
{
    return segment_name_compare(*(const struct segment_name *)key, segment_of(node)->listed.name);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return key_cb(&segment_of(a)->listed.name, b);
}

static void
found_cb(void *ctx, struct segment_name name)
{
    segment_measure(ctx, segment_get(ctx, name));
}

void
segments_init(struct segment_store *k)
{
    tree_init(&k->segments, compare_cb);
    k->files.list(k->files.ctx, found_cb, k);
}

struct stored_segment *
segment_from(const struct segment_store *k, struct segment_name name)
{
    return segment_of(tree_lower(&k->segments, &name, false, key_cb));
}

struct stored_segment *
segment_find(const struct segment_store *k, struct segment_name name)
{
    return segment_of(tree_find(&k->segments, &name, key_cb));
}

struct stored_segment *
segment_get(struct segment_store *k, struct segment_name name)
{
    struct stored_segment *s = segment_find(k, name);
    if (s != NULL)
        return s;
    s = mem_calloc(1, sizeof *s);
    s->listed.name = name;
    tree_insert(&k->segments, &s->in_segments);
    k->counts[SEGMENT_INTACT]++;
    return s;
}

void
segment_set_stats(struct segment_store *k, struct stored_segment *s, bool is_stats)
{
    k->stats_count -= s->listed.is_stats;
    k->stats_count += is_stats;
    s->listed.is_stats = is_stats;
}

void
segment_free(struct segment_store *k, struct stored_segment *s)
{
    segment_set_stats(k, s, false);
    segment_enter(k, s, SEGMENT_INTACT);
    k->counts[SEGMENT_INTACT]--;
    k->status.report.file_bytes -= s->file_bytes;
    if (list_is_linked(&s->in_sync))
        list_remove(&s->in_sync);
    tree_remove(&k->segments, &s->in_segments);
    mem_free(s);
}

void
segment_remove(struct segment_store *k, struct stored_segment *s)
{
    write_discard(s);
    segment_truncate(k, s, 0);
    segment_free(k, s);
}

void
segment_enter(struct segment_store *k, struct stored_segment *s, enum segment_state state)
{
    check_stop(k, s);
    k->counts[s->state]--;
    k->counts[state]++;
    s->state = state;
    if (list_is_linked(&s->in_work))
        list_remove(&s->in_work);
    if (state != SEGMENT_INTACT) {
        list_push_front(state == SEGMENT_SUSPECT ? &k->suspects : &k->to_fetch, &s->in_work);
        return;
    }
    s->refused_ms = s->merge_pause_ms = 0;
    s->has_had_turn = false;
    write_set_failed(k, s, false);
    fetch_stop(k, s);
}

void
segment_mark_suspect(struct segment_store *k, struct stored_segment *s, uint32_t size_bytes)
{
    check_stop(k, s);
    if (s->verified_from < size_bytes)
        s->verified_from = size_bytes;
    if (s->state == SEGMENT_INTACT)
        segment_enter(k, s, s->file_bytes < size_bytes ? SEGMENT_MISSING : SEGMENT_SUSPECT);
}

static void
measure(struct segment_store *k, struct stored_segment *s)
{
    k->status.report.file_bytes -= s->file_bytes;
    uint64_t free_bytes = k->space.free_bytes + s->file_bytes;
    s->file_bytes = k->files.size(k->files.ctx, s->listed.name);
    k->status.report.file_bytes += s->file_bytes;
    k->space.free_bytes = free_bytes > s->file_bytes ? free_bytes - s->file_bytes : 0;
}

void
segment_measure(struct segment_store *k, struct stored_segment *s)
{
    uint64_t before_bytes = s->file_bytes;
    measure(k, s);
    if (s->file_bytes < before_bytes)
        k->needs_size_check = true;
}

void
segment_truncate(struct segment_store *k, struct stored_segment *s, uint32_t size_bytes)
{
    if (k->files.truncate(k->files.ctx, s->listed.name, size_bytes) == ST_OK)
        k->has_removed = true;
    measure(k, s);
}

void
segment_event(struct segment_store *k,
              const struct stored_segment *s,
              const char *event,
              const char *consequence)
{
    char file[SEGMENT_FILE_BYTES];
    char fields[256];
    segment_name_format(s->listed.name, file);
    (void)snprintf(fields, sizeof fields, "file=%s bytes=%u consequence=\"%s\"", file, s->end,
                   consequence);
    k->callbacks.event_cb(k->callbacks.ctx, event, fields);
}

struct stored_segment *
segment_list(struct segment_store *k, const struct listed_segment *listed, bool is_trusted)
{
    struct stored_segment *s = segment_get(k, listed->name);
    segment_set_stats(k, s, listed->is_stats);
    s->listed = *listed;
    if (listed->size_bytes <= s->end)
        return s;
    /* The store has received no log entries for these bytes of the segment. A snapshot
     * has replaced those entries, so they will never arrive. */
    s->end = s->verified_from = listed->size_bytes;
    if (!is_trusted || s->file_bytes < s->end || k->files.is_incomplete(k->files.ctx, listed->name))
        segment_mark_suspect(k, s, s->end);
    return s;
}

/* Resets each segment that differs from the given complete copy of the manifest, so
 * that it is treated like an unverified file that was found at startup (invariant K4 in
 * store.h). */
static void
reset_changed(struct segment_store *k, const struct store_listing *listing)
{
    size_t at = 0;
    for (struct stored_segment *s = segment_of(tree_first(&k->segments)); s != NULL;
         s = segment_of(tree_next(&s->in_segments))) {
        while (at < listing->segment_count &&
               segment_name_compare(listing->segments[at].name, s->listed.name) < 0)
            at++;
        const struct listed_segment *l =
            at < listing->segment_count ? &listing->segments[at] : NULL;
        if (l != NULL && segment_name_compare(l->name, s->listed.name) == 0 &&
            l->size_bytes == s->end && l->size_bytes == s->listed.size_bytes &&
            l->crc == s->listed.crc)
            continue;
        segment_enter(k, s, SEGMENT_INTACT);
        s->end = s->verified_from = s->listed.size_bytes = s->listed.crc = 0;
    }
}

void
segments_list(struct segment_store *k, const struct store_listing *listing)
{
    if (listing->is_from_install) {
        write_drop_retries(k);
        reset_changed(k, listing);
    }
    k->rules->list(k, listing);
    if (listing->is_from_install && k->view.is_current)
        segments_prune(k);
}

/* A file can contain bytes that belong neither to the manifest nor to an entry in the
 * Raft log. They come from log entries that the cluster has lost in a power failure, a
 * repair or a recovery, so they are removed. */
void
segments_prune(struct segment_store *k)
{
    struct stored_segment *next = segment_of(tree_first(&k->segments));
    while (next != NULL) {
        struct stored_segment *s = next;
        next = segment_of(tree_next(&s->in_segments));
        if (s->end == 0 || s->file_bytes > s->end)
            segment_truncate(k, s, s->end);
        if (s->end == 0)
            segment_free(k, s);
    }
}
