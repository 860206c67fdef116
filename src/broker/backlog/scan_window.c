/* Fills scan windows from segment files.
 *
 * A new scan window lists the extents (byte ranges of segments) that may contain
 * selected ids, and sorts them by id in the direction of the scan. It then reads them
 * in that order. It skips an extent whose ids lie outside the range, which shrinks as
 * the scan window fills.
 *
 * The manifest has only one id range for each segment. While a scan window reads, it
 * therefore records the id range of every ZONE_BYTES of the file in a zone map. Later
 * scan windows read only the zones that they need. */
#include "broker/backlog/scan_window.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/core/internal.h"
#include "broker/tenant/admin_ops.h"
#include "protocol/content/description.h"
#include "queue/trash/trash.h"

#include <stdlib.h>
#include <string.h>

#define ZONE_BYTES        (256u << 10)
#define ZONES_MAX         ((BACKLOG_SEGMENT_BYTES + BACKLOG_PAGE_BYTES) / ZONE_BYTES + 1)
#define CHUNK_BYTES       (1u << 20)
/* A read counts as at least this many bytes towards the limits. */
#define READ_MIN_BYTES    4096
/* The searches of admit_walk() may examine this many queues and manifest entries per
 * microsecond. A search that examines at most SHORT_WALK_STEPS is exempt. */
#define WALK_STEPS_PER_US 4
#define SHORT_WALK_STEPS  256
/* A search for a list of ids fails if the matching messages exceed this many bytes.
 * That needs more than four of the largest messages, or many copies of a topic message. */
#define ID_WINDOW_BYTES   (4 * BACKLOG_PAGE_BYTES)
/* A range is never shortened within one id, so its scan fails if the copies of one exceed this. */
#define COPIES_MAX_BYTES  (16 * BACKLOG_PAGE_BYTES)
/* While the scan windows that exceed WINDOW_BYTES hold more than this together, only the largest
 * one may grow. It has space for one message of any size. */
#define OVERSIZED_BYTES   (6 * (uint64_t)WINDOW_BYTES)
/* How long a scan window survives without a request, before and after its first use. */
#define ABANDONED_MS      1000
#define CACHED_MS         10000
#define CHECK_MS          100

/* A parked request repeats its scan every millisecond. If a scan window for receipt
 * handles has had no request for this long, the queue's next request may replace it. */
#define REPLACEABLE_MS 10

static const unsigned SLOTS[SCAN_CLASSES] = {
    [SCAN_FOR_HANDLES] = 4, [SCAN_FOR_REQUEST] = WINDOW_SLOTS, [SCAN_FOR_TASK] = 4};

/* The combined read rate of all scan windows in each enum scan_class, in bytes per
 * microsecond. */
static const unsigned BYTES_PER_US[SCAN_CLASSES] = {
    [SCAN_FOR_HANDLES] = 32, [SCAN_FOR_REQUEST] = 256, [SCAN_FOR_TASK] = 128};

/* A byte range of a segment, and bounds on the ids of the messages in it. */
struct zone {
    uint32_t offset;
    uint32_t end;
    struct uuid min_id;
    struct uuid max_id;
};

/* The zones of one segment in file order. They cover all remaining messages before the
 * end of the last zone. */
struct zone_map {
    uint64_t queue;
    uint64_t segment;
    bool is_by_position; /* True if the zones have positions instead of ids. */
    uint32_t count;
    struct zone zones[ZONES_MAX];
    uint32_t last_numbers[ZONES_MAX]; /* The number of each zone's last message. */
};

struct extent {
    uint64_t queue;
    uint64_t segment;
    struct zone zone;
    unsigned rank; /* A forward scan reads the extents of a lower rank first. */
};

struct scan_window {
    struct scan_selection selection;
    /* See struct scan_narrowing. */
    uint64_t min_ready_ms;
    bool needs_only_one;
    uint64_t adoptions; /* The result of count_adoptions() when the window was created. */
    unsigned slot;
    /* The tenant that first requested this scan window, as returned by
     * admin_op_owner(), or 0 for the operator. */
    uint64_t owner;
    struct timer timer;
    /* ST_AGAIN while the scan window is being filled, ST_OK once it is complete, or the
     * error for its requester. */
    enum status status;
    /* True once the filled scan window has been returned to a caller. */
    bool is_used;
    bool is_shortened;     /* True if the far end of the range has moved. */
    uint64_t requested_ms; /* The monotonic time of the last request. */
    /* The monotonic time since which the scan window has waited for its turn to read,
     * or UINT64_MAX if it is not waiting. */
    uint64_t waiting_ms;
    struct tree entries;
    uint64_t entry_bytes;
    struct bytes extents; /* An array of struct extent. */
    size_t next_extent;
    /* True if the reader has started on the extent at index next_extent. */
    bool is_in_extent;
    struct backlog_reader reader;
    uint64_t read_bytes;
};

/* --- Selections --- */

static bool
is_between(const struct uuid *id, const struct uuid *min, const struct uuid *max)
{
    return uuid_compare(id, min) >= 0 && uuid_compare(id, max) <= 0;
}

/* Returns true if a message between *min and *max can have this id, or have had it before a
 * page-in. */
static bool
may_match_between(const struct uuid *id, const struct uuid *min, const struct uuid *max)
{
    if (uuid_compare(min, max) == 0)
        return scan_ids_match(id, min);
    const struct uuid low = scan_copy_bound(min, false);
    const struct uuid high = scan_copy_bound(max, true);
    return is_between(id, &low, &high);
}

/* Returns true if the selection includes an id between *min and *max. */
static bool
selects_ids(const struct scan_selection *s, const struct uuid *min, const struct uuid *max)
{
    for (uint32_t i = 0; i < s->id_count; i++)
        if (s->class == SCAN_FOR_HANDLES ? may_match_between(&s->ids[i], min, max)
                                         : is_between(&s->ids[i], min, max))
            return true;
    return s->id_count == 0 && uuid_compare(min, &s->high) <= 0 && uuid_compare(max, &s->low) >= 0;
}

static bool
selects_stream(const struct scan_selection *s, uint64_t queue, const struct backlog_stream *stream)
{
    if (queue == s->source)
        return stream->kind == BACKLOG_DEAD;
    return (s->queue == 0 || s->queue == queue) &&
           (stream->kind == BACKLOG_DEAD ? s->has_dead : s->has_live);
}

/* Returns true if a receipt handle of the requester may refer to a message in g. A machine crash
 * can undo a lease that a client has received. In the requester, the count of leased messages is
 * therefore reliable only if all messages in g were published in the current leader epoch. In
 * another queue, a handle matches only a message that has a lease number. */
static bool
may_have_handle(const struct state *state, uint64_t requester, const struct backlog_segment *g)
{
    /* The time in an id exceeds the timestamp of its log entry by less than this. */
    const uint64_t ahead_ms = 2 * LIMIT_ID_AHEAD_MS;
    return g->left.with_handle > 0 ||
           (g->queue == requester && uuid7_ms(&g->min_id) < state->epoch_floor_ms + ahead_ms);
}

/* Returns one zone (a byte range with bounds on its ids) that covers all messages that
 * remain in the segment. */
static struct zone
zone_of(const struct scan_selection *s, const struct backlog_segment *g)
{
    struct zone zone = {g->front.offset, g->size_bytes, g->min_id, g->max_id};
    if (s->is_by_position && g->stream.kind == BACKLOG_WAITING) {
        zone.min_id = scan_position(g->stream.priority, g->front.ready_ms, g->front.order);
        zone.max_id = scan_position(g->stream.priority, g->last_ready_ms, g->last_order);
    } else if (s->is_by_position) {
        zone.min_id = scan_position(0, 0, 0);
        zone.max_id = scan_position(UINT8_MAX, 0, 0);
    }
    return zone;
}

/* Returns true if the segment's file is sorted in the order of the selection. */
static bool
is_sorted(const struct scan_selection *s, const struct backlog_segment *g)
{
    return s->is_by_position ? g->stream.kind == BACKLOG_WAITING : g->ids_ascend;
}

static bool
selects_segment(const struct state *state,
                const struct scan_selection *s,
                const struct backlog_segment *g)
{
    const struct zone zone = zone_of(s, g);
    return selects_stream(s, g->queue, &g->stream) &&
           (s->class != SCAN_FOR_HANDLES || may_have_handle(state, s->requester, g)) &&
           selects_ids(s, &zone.min_id, &zone.max_id);
}

/* Only a segment that is sorted by ready time has a bound on that time in the manifest. */
static bool
is_all_ready_before(const struct backlog_segment *g, uint64_t time_ms)
{
    return g->stream.kind == BACKLOG_WAITING && g->last_ready_ms < time_ms;
}

/* Returns the selected segment that follows g, or the first one if g is NULL. Returns
 * NULL at the end. */
static const struct backlog_segment *
next_segment(const struct state *state,
             const struct scan_selection *s,
             uint64_t min_ready_ms,
             const struct backlog_segment *g)
{
    const struct queue *q;
    if (s->segment != 0)
        return g != NULL ? NULL : backlog_find(state_queue(state, s->queue), s->segment);
    if (g != NULL || s->queue != 0)
        q = state_queue(state, g != NULL ? g->queue : s->queue);
    else
        q = subset_next(state, SUBSET_BACKLOGS, NULL);
    while (q != NULL) { /* bound: the queues with segments */
        struct tree_node *n = g != NULL ? tree_next(&g->in_segments) : tree_first(&q->segments);
        for (; n != NULL; n = tree_next(n)) {
            g = CONTAINER_OF(n, struct backlog_segment, in_segments);
            if (selects_segment(state, s, g) && !is_all_ready_before(g, min_ready_ms))
                return g;
        }
        g = NULL;
        if (s->queue == 0)
            q = subset_next(state, SUBSET_BACKLOGS, q);
        else
            q = s->source != 0 && q->number == s->queue ? state_queue(state, s->source) : NULL;
    }
    return NULL;
}

/* A window lacks the segments that a bin adopts later, so it is valid only while this number stays
 * the same. */
static uint64_t
count_adoptions(const struct state *state, const struct scan_selection *s)
{
    const struct queue *q = state_queue(state, s->queue);
    return q != NULL && q->bin != NULL ? q->bin->adoptions : 0;
}

/* Returns true if the scan window can serve a request for the selection s. */
static bool
serves(const struct scan_window *w, const struct scan_selection *s)
{
    const struct scan_selection *own = &w->selection;
    if (own->queue != s->queue || own->source != s->source || own->has_live != s->has_live ||
        own->has_dead != s->has_dead || own->is_backward != s->is_backward ||
        own->is_by_position != s->is_by_position || own->id_count != s->id_count ||
        own->segment != s->segment || own->number != s->number || own->requester != s->requester)
        return false;
    if (s->id_count > 0)
        return memcmp(own->ids, s->ids, s->id_count * sizeof s->ids[0]) == 0;
    return is_between(s->is_backward ? &s->high : &s->low, &own->low, &own->high) &&
           (w->is_shortened ||
            is_between(s->is_backward ? &s->low : &s->high, &own->low, &own->high));
}

/* --- Zone maps --- */

static struct zone_map *
find_zone_map(const struct broker *b,
              const struct scan_selection *s,
              const struct backlog_segment *g)
{
    struct zone_map *map = b->scans.zone_maps[g->id % ZONE_MAPS];
    return map != NULL && map->segment == g->id && map->queue == g->queue &&
                   map->is_by_position == s->is_by_position
               ? map
               : NULL;
}

/* Returns the file offset in the segment g at which the part that its zone map does not
 * cover begins. `map` may be NULL. */
static uint32_t
unmapped_offset(const struct zone_map *map, const struct backlog_segment *g)
{
    uint32_t end = map == NULL ? 0 : map->zones[map->count - 1].end;
    return end > g->front.offset ? end : g->front.offset;
}

/* Adds a message to the segment's zone map if it directly follows the part of the file
 * that the map covers. */
static void
map_message(struct broker *b,
            const struct scan_selection *s,
            const struct backlog_segment *g,
            const struct stored_message *stored)
{
    const struct uuid id = scan_id_of(s, &stored->message);
    struct zone_map *map = find_zone_map(b, s, g);
    if (stored->offset != unmapped_offset(map, g))
        return;
    if (map == NULL) {
        struct zone_map **slot = &b->scans.zone_maps[g->id % ZONE_MAPS];
        if (*slot == NULL)
            *slot = mem_alloc(sizeof **slot);
        map = *slot;
        map->queue = g->queue;
        map->segment = g->id;
        map->is_by_position = s->is_by_position;
        map->count = 0;
    }
    struct zone *zone = map->count == 0 ? NULL : &map->zones[map->count - 1];
    if (zone == NULL || (zone->end - zone->offset >= ZONE_BYTES && map->count < ZONES_MAX)) {
        zone = &map->zones[map->count++];
        *zone = (struct zone){stored->offset, stored->offset, id, id};
    }
    zone->end = stored->offset + (uint32_t)stored->encoded.size;
    map->last_numbers[map->count - 1] = stored->number;
    if (uuid_compare(&id, &zone->min_id) < 0)
        zone->min_id = id;
    if (uuid_compare(&id, &zone->max_id) > 0)
        zone->max_id = id;
}

/* --- Entries --- */

static struct window_entry *
entry_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct window_entry, in_window);
}

static int
compare_id_cb(const void *key, const struct tree_node *node)
{
    return uuid_compare(key, &entry_of(node)->id);
}

static int
compare_entries_cb(const struct tree_node *a, const struct tree_node *b)
{
    const struct window_entry *x = entry_of(a);
    const struct window_entry *y = entry_of(b);
    int order = uuid_compare(&x->id, &y->id);
    if (order != 0)
        return order;
    if (x->queue != y->queue)
        return x->queue < y->queue ? -1 : 1;
    if (x->segment != y->segment)
        return x->segment < y->segment ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Several entries can have the same id, so this function cannot use tree_find(). */
struct tree_node *
scan_window_seek(const struct tree *entries, const struct uuid *id, bool is_backward)
{
    struct tree_node *node = tree_lower(entries, id, is_backward, compare_id_cb);
    if (!is_backward)
        return node;
    return node == NULL ? tree_last(entries) : tree_prev(node);
}

static void
remove_entry(struct scan_window *w, struct tree_node *node)
{
    w->entry_bytes -= entry_of(node)->size_bytes;
    tree_remove(&w->entries, node);
    mem_free(entry_of(node));
}

/* Shortens the range until the scan window is within its limits or has only one id. */
static void
shorten(struct scan_window *w)
{
    struct scan_selection *s = &w->selection;
    struct tree *entries = &w->entries;
    while ((w->entry_bytes > WINDOW_BYTES || entries->count > LIMIT_BULK_MESSAGES) &&
           compare_id_cb(&entry_of(entries->first)->id, entries->last) != 0) {
        struct tree_node **far = s->is_backward ? &entries->first : &entries->last;
        struct uuid *bound = s->is_backward ? &s->low : &s->high;
        *bound = entry_of(*far)->id;
        while (compare_id_cb(bound, *far) == 0)
            remove_entry(w, *far);
        (void)scan_step_id(bound, !s->is_backward);
        w->is_shortened = true;
    }
}

/* Adds a copy of a selected message to the scan window, unless min_ready_ms omits it. */
static void
add_entry(struct scan_window *w,
          uint64_t segment,
          const struct stored_message *stored,
          bool is_literal)
{
    if (stored->message.ready_ms < w->min_ready_ms)
        return;
    struct window_entry *entry = mem_alloc(sizeof *entry + stored->encoded.size);
    *entry = (struct window_entry){.id = scan_id_of(&w->selection, &stored->message),
                                   .queue = stored->queue,
                                   .number = stored->number,
                                   .segment = segment,
                                   .size_bytes = (uint32_t)stored->encoded.size,
                                   .is_literal = is_literal};
    memcpy(entry->encoded, stored->encoded.data, stored->encoded.size);
    tree_insert(&w->entries, &entry->in_window);
    w->entry_bytes += entry->size_bytes;
    if (w->selection.id_count == 0)
        shorten(w);
    if (w->entry_bytes > (w->selection.id_count == 0 ? COPIES_MAX_BYTES : ID_WINDOW_BYTES))
        w->status = ST_TIMEOUT;
}

/* --- Creating and freeing scan windows --- */

static void
add_extent(struct scan_window *w, const struct backlog_segment *g, struct zone zone, unsigned rank)
{
    struct extent extent = {g->queue, g->id, zone, rank};
    if (zone.end > g->front.offset && zone.end > zone.offset &&
        selects_ids(&w->selection, &zone.min_id, &zone.max_id))
        bytes_put(&w->extents, &extent, sizeof extent);
}

static unsigned
rank_of(const struct backlog_segment *g, struct scan_narrowing narrowing)
{
    if (!narrowing.needs_only_one ||
        slice_equal(backlog_stream_key(&g->stream), narrowing.likely_key))
        return 0;
    return g->stream.key_size == 0 ? 1 : 2;
}

static void
add_extents(const struct broker *b,
            struct scan_window *w,
            const struct backlog_segment *g,
            unsigned rank)
{
    const struct zone_map *map = find_zone_map(b, &w->selection, g);
    struct zone rest = zone_of(&w->selection, g);
    rest.offset = unmapped_offset(map, g);
    for (uint32_t i = 0; map != NULL && i < map->count; i++) {
        if (map->last_numbers[i] < w->selection.number)
            continue;
        add_extent(w, g, map->zones[i], rank);
        if (w->selection.segment != 0)
            return;
    }
    if (map != NULL && is_sorted(&w->selection, g))
        rest.min_id = map->zones[map->count - 1].max_id;
    add_extent(w, g, rest, rank);
}

/* Orders extents with equal ids, so that the order does not depend on the C library. */
static int
compare_positions(const struct extent *x, const struct extent *y)
{
    if (x->segment != y->segment)
        return x->segment < y->segment ? -1 : 1;
    return (x->zone.offset > y->zone.offset) - (x->zone.offset < y->zone.offset);
}

static int
compare_forward_cb(const void *a, const void *b)
{
    const struct extent *x = a;
    const struct extent *y = b;
    if (x->rank != y->rank)
        return x->rank < y->rank ? -1 : 1;
    int order = uuid_compare(&x->zone.min_id, &y->zone.min_id);
    return order != 0 ? order : compare_positions(x, y);
}

static int
compare_backward_cb(const void *a, const void *b)
{
    const struct extent *x = a;
    const struct extent *y = b;
    int order = uuid_compare(&y->zone.max_id, &x->zone.max_id);
    return order != 0 ? order : compare_positions(x, y);
}

static struct scan_window *
window_new(struct broker *b,
           const struct scan_selection *s,
           struct scan_narrowing narrowing,
           unsigned slot)
{
    struct scan_window *w = mem_calloc(1, sizeof *w);
    w->selection = *s;
    w->min_ready_ms = narrowing.min_ready_ms;
    w->needs_only_one = narrowing.needs_only_one;
    w->adoptions = count_adoptions(b->state, s);
    w->slot = slot;
    w->status = ST_AGAIN;
    w->waiting_ms = UINT64_MAX;
    w->timer = (struct timer){.kind = TIMER_SCAN, .owner = w};
    tree_init(&w->entries, compare_entries_cb);
    backlog_reader_init(&w->reader, s->class == SCAN_FOR_TASK ? READ_BACKGROUND : READ_SCAN,
                        &w->timer);
    const struct backlog_segment *g = NULL;
    while ((g = next_segment(b->state, s, narrowing.min_ready_ms, g)) != NULL)
        add_extents(b, w, g, rank_of(g, narrowing));
    if (w->extents.size > 0)
        qsort(w->extents.data, w->extents.size / sizeof(struct extent), sizeof(struct extent),
              s->is_backward ? compare_backward_cb : compare_forward_cb);
    b->scans.windows[s->class][slot] = w;
    b->scans.window_count++;
    return w;
}

static void
window_free(struct broker *b, struct scan_window *w)
{
    if (w == NULL)
        return;
    backlog_reader_release(b, &w->reader);
    timer_cancel(b, &w->timer);
    while (w->entries.count > 0)
        remove_entry(w, tree_first(&w->entries));
    bytes_fini(&w->extents);
    b->scans.windows[w->selection.class][w->slot] = NULL;
    b->scans.window_count--;
    mem_free(w);
}

void
scan_windows_drop(struct broker *b)
{
    for (unsigned class = 0; class < SCAN_CLASSES; class ++)
        for (unsigned slot = 0; slot < WINDOW_SLOTS; slot++)
            window_free(b, b->scans.windows[class][slot]);
    for (unsigned i = 0; i < ZONE_MAPS; i++)
        mem_free(b->scans.zone_maps[i]);
    b->scans = (struct scans){.window_count = 0};
}

/* --- Filling scan windows --- */

/* Adds a message that was read to the zone map and, if it is selected, to the scan
 * window. Returns true if the rest of the extent cannot contain a selected message. */
static bool
handle_message(struct broker *b,
               struct scan_window *w,
               const struct backlog_segment *g,
               const struct stored_message *stored)
{
    const struct uuid id = scan_id_of(&w->selection, &stored->message);
    w->read_bytes += stored->encoded.size;
    map_message(b, &w->selection, g, stored);
    if (backlog_has_message(g, stored->number) && selects_ids(&w->selection, &id, &id))
        add_entry(
            w, g->id, stored,
            description_is_literal(stored->body, stored->attributes, &stored->message.fields));
    if (w->selection.segment != 0)
        return stored->number >= w->selection.number;
    return is_sorted(&w->selection, g) && uuid_compare(&id, &w->selection.high) >= 0;
}

/* Processes the available bytes of an extent. Returns true if it is finished. */
static bool
read_extent(struct broker *b, struct scan_window *w, const struct extent *extent)
{
    const struct zone *zone = &extent->zone;
    const struct queue *q = state_queue(b->state, extent->queue);
    const struct backlog_segment *g = q == NULL ? NULL : backlog_find(q, extent->segment);
    if (g == NULL || g->front.offset >= zone->end || (w->needs_only_one && w->entries.count > 0) ||
        !selects_ids(&w->selection, &zone->min_id, &zone->max_id))
        return true;
    if (!w->is_in_extent) {
        uint32_t offset = zone->offset > g->front.offset ? zone->offset : g->front.offset;
        uint32_t max_bytes = w->selection.id_count > 0 ? ZONE_BYTES : CHUNK_BYTES;
        uint32_t bytes = zone->end - offset;
        /* A zone is a little larger than ZONE_BYTES, but should need only one read. */
        backlog_reader_seek(b, &w->reader, g, offset,
                            bytes < max_bytes + ZONE_BYTES ? bytes : max_bytes);
        w->is_in_extent = true;
        w->read_bytes += READ_MIN_BYTES;
    }
    while (w->reader.offset < zone->end) { /* bound: the messages of one chunk */
        struct stored_message stored;
        enum reader_result result = backlog_reader_next(b, &w->reader, g, &stored);
        if (result == READER_UNREADABLE)
            w->status = ST_IO;
        if (w->status != ST_AGAIN || result == READER_WAIT)
            return false;
        if (result == READER_END || handle_message(b, w, g, &stored))
            break;
    }
    return true;
}

static void
fill(struct broker *b, struct scan_window *w)
{
    const struct extent *extents = (const void *)w->extents.data;
    size_t count = w->extents.size / sizeof *extents;
    while (w->next_extent < count && read_extent(b, w, &extents[w->next_extent])) {
        w->next_extent++;
        w->is_in_extent = false;
    }
    if (w->status == ST_AGAIN && w->next_extent == count)
        w->status = ST_OK;
    if (w->status == ST_AGAIN && w->selection.class != SCAN_FOR_TASK &&
        w->read_bytes > SCAN_MAX_BYTES)
        w->status = ST_TIMEOUT;
    if (w->status != ST_AGAIN) {
        backlog_reader_release(b, &w->reader);
        bytes_fini(&w->extents);
    }
}

/* Returns true if a rate limit allows no more work in this millisecond. Work is charged
 * as time, and until_us is the monotonic time up to which earlier work has been
 * charged. The clock does not advance during an event loop iteration, so the work of
 * one iteration is limited too. */
static bool
is_used_up(const struct broker *b, uint64_t until_us)
{
    return until_us >= 1000 * (b->clock.mono_ms + 1);
}

static void
use_rate(const struct broker *b, uint64_t *until_us, uint64_t cost_us)
{
    *until_us = max_u64(*until_us, 1000 * b->clock.mono_ms) + cost_us;
}

/* Returns true if no other scan window of the class has waited longer for its turn to
 * read. */
static bool
is_first_in_line(const struct broker *b, const struct scan_window *w)
{
    for (unsigned slot = 0; slot < WINDOW_SLOTS; slot++) {
        const struct scan_window *other = b->scans.windows[w->selection.class][slot];
        if (other != NULL && other->status == ST_AGAIN && other->waiting_ms < w->waiting_ms)
            return false;
    }
    return true;
}

/* Fills a scan window within the read rate of its class. The scan windows of a class
 * take turns. */
static void
fill_in_turn(struct broker *b, struct scan_window *w)
{
    uint64_t *until_us = &b->scans.reads_us[w->selection.class];
    uint64_t before = w->read_bytes;
    if (is_used_up(b, *until_us) || !is_first_in_line(b, w)) {
        w->waiting_ms = min_u64(w->waiting_ms, b->clock.mono_ms);
        timer_set(b, &w->timer, b->clock.time_ms + excess_u64(*until_us / 1000, b->clock.mono_ms));
        return;
    }
    w->waiting_ms = UINT64_MAX;
    fill(b, w);
    use_rate(b, until_us, (w->read_bytes - before) / BYTES_PER_US[w->selection.class]);
}

/* A scan window exceeds WINDOW_BYTES if it is for a list of ids or has a single large message. */
static bool
is_oversized(const struct scan_window *w)
{
    return w != NULL && w->entry_bytes > WINDOW_BYTES;
}

/* Frees the oversized scan windows that are only caches and do not fit in OVERSIZED_BYTES. Returns
 * true if w must stop reading until a larger scan window has been used. */
static bool
must_wait_for_memory(struct broker *b, const struct scan_window *w)
{
    uint64_t bytes = 0;
    bool has_larger = false;
    for (unsigned i = 0; i < SCAN_CLASSES * WINDOW_SLOTS; i++) {
        const struct scan_window *other = b->scans.windows[i / WINDOW_SLOTS][i % WINDOW_SLOTS];
        if (!is_oversized(other) || other->is_used)
            continue;
        bytes += other->entry_bytes;
        has_larger |= other->entry_bytes > w->entry_bytes;
    }
    bool must_wait = has_larger && (is_oversized(w) || bytes > OVERSIZED_BYTES);
    for (unsigned i = 0; i < SCAN_CLASSES * WINDOW_SLOTS; i++) {
        struct scan_window *other = b->scans.windows[i / WINDOW_SLOTS][i % WINDOW_SLOTS];
        if (!is_oversized(other) || !other->is_used)
            continue;
        if (bytes + other->entry_bytes > OVERSIZED_BYTES)
            window_free(b, other);
        else
            bytes += other->entry_bytes;
    }
    return must_wait;
}

void
scan_window_step(struct broker *b, struct scan_window *w)
{
    uint64_t cached_ms = is_oversized(w) && w->selection.id_count > 0 ? 0 : CACHED_MS;
    if (b->clock.mono_ms - w->requested_ms >= (w->is_used ? cached_ms : ABANDONED_MS)) {
        window_free(b, w);
        return;
    }
    timer_set(b, &w->timer, b->clock.time_ms + CHECK_MS);
    if (w->status != ST_AGAIN)
        return;
    if (must_wait_for_memory(b, w)) {
        /* Give up w's read slot and its place in the read order, so that the larger
         * scan window that w waits for can finish. */
        backlog_reader_release(b, &w->reader);
        w->waiting_ms = UINT64_MAX;
        return;
    }
    fill_in_turn(b, w);
}

/* --- Requests --- */

/* Returns true if the tenant `owner` may occupy another of the slots for scan windows
 * of this class (purpose). A slot counts as occupied until its scan window has been
 * returned to a caller. One tenant may occupy half of the slots, and all tenants
 * together must leave one for the operator, who has no receipt handles. take_slot() reuses the
 * slot that a queue has for SCAN_FOR_HANDLES. */
static bool
may_take_slot(const struct broker *b, const struct scan_selection *s, uint64_t owner)
{
    enum scan_class class = s->class;
    unsigned all = 0;
    unsigned own = 0;
    if (owner == 0)
        return true;
    for (unsigned slot = 0; slot < SLOTS[class]; slot++) {
        const struct scan_window *w = b->scans.windows[class][slot];
        if (w == NULL || w->is_used || w->owner == 0)
            continue;
        all += class != SCAN_FOR_HANDLES;
        own += w->owner == owner && (s->requester == 0 || w->selection.requester != s->requester);
    }
    return own < SLOTS[class] / 2 && all < SLOTS[class] - 1;
}

/* Returns a slot for a new scan window, after freeing the least recently used scan
 * window if necessary. Returns WINDOW_SLOTS if the request must wait. A queue gets only
 * one slot of SCAN_FOR_HANDLES, so that its clients cannot delay those of all other
 * queues. */
static unsigned
take_slot(struct broker *b, const struct scan_selection *s)
{
    struct scan_window **windows = b->scans.windows[s->class];
    unsigned best = WINDOW_SLOTS;
    uint64_t best_ms = UINT64_MAX;
    for (unsigned slot = 0; slot < SLOTS[s->class]; slot++) {
        const struct scan_window *w = windows[slot];
        if (w != NULL && s->requester != 0 && w->selection.requester == s->requester) {
            bool is_needed = !w->is_used && b->clock.mono_ms - w->requested_ms < REPLACEABLE_MS;
            best = is_needed ? WINDOW_SLOTS : slot;
            break;
        }
        uint64_t used_ms = w == NULL ? 0 : w->is_used ? w->requested_ms : UINT64_MAX;
        if (used_ms < best_ms) {
            best = slot;
            best_ms = used_ms;
        }
    }
    if (best < WINDOW_SLOTS)
        window_free(b, windows[best]);
    return best;
}

static struct scan_window *
find_window(const struct broker *b, const struct scan_selection *s, struct scan_narrowing narrowing)
{
    for (unsigned slot = 0; slot < WINDOW_SLOTS; slot++) {
        struct scan_window *w = b->scans.windows[s->class][slot];
        if (w != NULL && w->min_ready_ms <= narrowing.min_ready_ms &&
            w->needs_only_one == narrowing.needs_only_one && serves(w, s) &&
            w->adoptions == count_adoptions(b->state, s))
            return w;
    }
    return NULL;
}

/* Returns true if a search may examine the list of segments (the manifest) now, and
 * charges that work to a rate limit. Only searches for receipt handles and searches of all queues
 * are limited. With those, any tenant can have the manifest entries of all queues examined. */
static bool
admit_walk(struct broker *b, const struct scan_selection *s)
{
    uint64_t steps = s->queue == 0 ? b->state->backlog_segments
                                   : state_queue(b->state, s->queue)->segments.count;
    if ((s->class == SCAN_FOR_HANDLES || s->queue == 0) && steps > SHORT_WALK_STEPS) {
        if (is_used_up(b, b->scans.walks_us))
            return false;
        use_rate(b, &b->scans.walks_us, steps / WALK_STEPS_PER_US);
    }
    work_charge(b, WORK_VISIT_STEPS * steps);
    return true;
}

enum status
scan_window_request(struct broker *b,
                    const struct scan_selection *s,
                    struct scan_narrowing narrowing,
                    struct window_view *ret_view)
{
    struct scan_window *w = find_window(b, s, narrowing);
    *ret_view = (struct window_view){.entries = NULL};
    if (w == NULL) {
        if (!admit_walk(b, s))
            return ST_AGAIN;
        if (b->state->backlog_segments == 0 ||
            next_segment(b->state, s, narrowing.min_ready_ms, NULL) == NULL)
            return ST_OK;
        const struct queue *q = state_queue(b->state, s->requester != 0 ? s->requester : s->queue);
        uint64_t owner = admin_op_owner(admin_op_tenant(b, q));
        unsigned slot = may_take_slot(b, s, owner) ? take_slot(b, s) : WINDOW_SLOTS;
        if (slot == WINDOW_SLOTS)
            return ST_AGAIN;
        w = window_new(b, s, narrowing, slot);
        w->owner = owner;
        w->requested_ms = b->clock.mono_ms;
        scan_window_step(b, w);
    }
    if (w->status == ST_AGAIN && parked_is_repair_overdue(b, &w->reader))
        w->status = ST_IO;
    enum status status = w->status;
    w->requested_ms = b->clock.mono_ms;
    if (status != ST_OK) {
        if (status != ST_AGAIN)
            window_free(b, w);
        return status;
    }
    const struct scan_selection *own = &w->selection;
    w->is_used = true;
    ret_view->entries = &w->entries;
    ret_view->horizon = s->is_backward ? own->low : own->high;
    ret_view->is_partial = !is_between(s->is_backward ? &s->low : &s->high, &own->low, &own->high);
    return ST_OK;
}

void
scan_window_prepare(struct broker *b, const struct scan_selection *s)
{
    struct window_view view;
    unsigned occupied = 0;
    for (unsigned slot = 0; slot < SLOTS[s->class]; slot++) {
        const struct scan_window *w = b->scans.windows[s->class][slot];
        occupied += w != NULL && !w->is_used;
    }
    /* The tenant keeps one of the slots that may_take_slot() grants it. */
    if (occupied + 1 < SLOTS[s->class] / 2 && find_window(b, s, (struct scan_narrowing){}) == NULL)
        (void)!scan_window_request(b, s, (struct scan_narrowing){}, &view);
}

/* --- Page-out --- */

static const struct uuid *
listed_id(const struct record_page_out *page, size_t i)
{
    return (const struct uuid *)(page->ids.data + i * UUID_SIZE);
}

static bool
selects_page(const struct scan_window *w, const struct queue *q, const struct record_page_out *page)
{
    const struct scan_selection *s = &w->selection;
    if (!selects_stream(s, q->number, &page->stream))
        return false;
    for (size_t i = 0; i < page->ids.size / UUID_SIZE; i++) {
        struct uuid id = s->is_by_position ? scan_id_of(s, queue_message(q, listed_id(page, i)))
                                           : *listed_id(page, i);
        if (selects_ids(s, &id, &id) &&
            queue_message(q, listed_id(page, i))->ready_ms >= w->min_ready_ms)
            return true;
    }
    return false;
}

/* Encodes the page's messages as the segment will store them, and adds the selected
 * ones to the scan window. Reading them from the file instead would have to wait for
 * their commit, and the scan window might never catch up with further page-outs. */
static void
add_page(struct scan_window *w, const struct queue *q, const struct record_page_out *page)
{
    const struct backlog_segment *g = backlog_find(q, page->segment);
    uint32_t number = g == NULL ? 0 : g->count;
    uint32_t offset = page->offset;
    struct bytes encoded = {0};
    for (size_t i = 0; i < page->ids.size / UUID_SIZE; i++) {
        const struct message *m = queue_message(q, listed_id(page, i));
        bytes_clear(&encoded);
        (void)stored_message_put(&encoded, m, page->segment, offset, number);
        const struct stored_message stored = {
            .encoded = slice_of(encoded.data, encoded.size),
            .queue = q->number,
            .number = number++,
            .message = *m,
        };
        const struct uuid id = scan_id_of(&w->selection, m);
        offset += (uint32_t)encoded.size;
        if (selects_ids(&w->selection, &id, &id))
            add_entry(w, page->segment, &stored, false);
    }
    bytes_fini(&encoded);
}

void
scan_windows_before_page_out(struct broker *b,
                             const struct queue *q,
                             const struct record_page_out *page)
{
    for (unsigned i = 0; b->scans.window_count > 0 && i < SCAN_CLASSES * WINDOW_SLOTS; i++) {
        struct scan_window *w = b->scans.windows[i / WINDOW_SLOTS][i % WINDOW_SLOTS];
        if (w == NULL || (w->status != ST_OK && w->status != ST_AGAIN) || !selects_page(w, q, page))
            continue;
        /* A scan window that was already returned to its caller is only a cache, so
         * free it instead of updating it. */
        if (w->is_used)
            window_free(b, w);
        else
            add_page(w, q, page);
    }
}
