/* Reads paged-out messages from backlog segments into scan windows, for broker/backlog/scan.h.
 *
 * A scan window is a cache of all paged-out messages that match a selection, which is
 * an id range or a short list of ids. The first request for a selection creates the
 * scan window and starts to fill it. The requester repeats its request until the scan
 * window is complete. A requester does not own the scan window, so it may give up at
 * any time. A scan window is freed when it is no longer requested.
 *
 * A scan window over an id range holds at most WINDOW_BYTES or LIMIT_BULK_MESSAGES
 * messages. The near end of the range is where the scan starts, and the far end is
 * where it stops. If more messages match, the scan window shortens its range at the far
 * end.
 *
 * In a selection with is_by_position, the position of a message (scan_position()) takes the
 * place of its id everywhere.
 *
 * Invariant W1: a complete scan window contains every paged-out message of its
 * selection. To keep this true, the pager reports each page-out. A scan window may also
 * contain messages that have left their segment, so its user must check the manifest.
 *
 * Private to src/broker. Leader only. */
#ifndef HF_BROKER_SCAN_WINDOW_H
#define HF_BROKER_SCAN_WINDOW_H

#include "broker/backlog/scan.h"
#include "queue/backlog/backlog.h"

#define WINDOW_BYTES (4u << 20)
#define WINDOW_SLOTS 8 /* The maximum number of scan windows in one enum scan_class. */
#define ZONE_MAPS    256

struct scan_window;
struct zone_map;

struct scans {
    struct scan_window *windows[SCAN_CLASSES][WINDOW_SLOTS];
    uint32_t window_count;
    /* For each class, the monotonic time in microseconds until which its scan windows
     * have used up their read rate. */
    uint64_t reads_us[SCAN_CLASSES];
    /* The monotonic time in microseconds until which searches for receipt handles have
     * used up their rate of examining manifest entries. */
    uint64_t walks_us;
    /* A cache of the id ranges within segments, indexed by segment id modulo
     * ZONE_MAPS. */
    struct zone_map *zone_maps[ZONE_MAPS];
};

struct scan_selection {
    enum scan_class class;
    uint64_t queue;  /* The number of the queue to search, or 0 for all queues. */
    uint64_t source; /* If not 0, this queue's own dead letters are selected too. */
    /* For SCAN_FOR_HANDLES, the number of the queue that received the request. */
    uint64_t requester;
    bool has_live; /* True if waiting messages are selected. */
    bool has_dead; /* True if dead letters are selected. */
    /* If set, the scan runs from `high` down to `low`, and otherwise from `low` up. */
    bool is_backward;
    bool is_by_position; /* See scan_range.is_by_position. */
    struct uuid low;     /* Both bounds are inclusive. */
    struct uuid high;
    /* If id_count is not 0, only these ids are selected, as in scan_ids(). */
    uint32_t id_count;
    struct uuid ids[SCAN_IDS_MAX];
    /* If `segment` is not 0, the only selected message has this number in that segment. */
    uint32_t number;
    uint64_t segment;
};

/* Returns the id of m, or its position if the selection is by position. */
static inline struct uuid
scan_id_of(const struct scan_selection *s, const struct message *m)
{
    return s->is_by_position ? scan_position(m->fields.priority, m->ready_ms, m->order) : m->id;
}

/* A stored message in a scan window. */
struct window_entry {
    /* The node in window_view.entries, which is ordered by id. */
    struct tree_node in_window;
    struct uuid id;
    uint64_t queue;
    uint32_t number; /* The message's number in its segment. */
    uint64_t segment;
    uint32_t size_bytes;
    bool is_literal; /* True only if description_is_literal() is. */
    uint8_t encoded[];
};

/* The contents of a complete scan window. They are valid until the next call of a
 * function in this header. */
struct window_view {
    /* NULL if no segment can contain a selected message. */
    const struct tree *entries;
    /* True if the scan window covers only the first part of the requested id range, in
     * the direction of the scan. `horizon` is then the last id that it covers. */
    bool is_partial;
    struct uuid horizon;
};

/* The exceptions to invariant W1 that a requester accepts. A zeroed struct has none. */
struct scan_narrowing {
    uint64_t min_ready_ms; /* Messages with an earlier ready time may be omitted. */
    /* If set, the search may end at the first selected message. It reads the key segments of
     * likely_key first, and those of other keys last. */
    bool needs_only_one;
    struct slice likely_key;
};

/* Stores in *ret_view a complete scan window that covers at least the first part of the
 * selection, in the direction of the scan. Returns ST_AGAIN while the scan window is
 * being filled, and has the other errors of scan_range(). */
enum status scan_window_request(struct broker *b,
                                const struct scan_selection *s,
                                struct scan_narrowing narrowing,
                                struct window_view *ret_view) MUST_USE;

/* Starts to fill a scan window for a later request, if that leaves slots for all other requesters. */
void scan_window_prepare(struct broker *b, const struct scan_selection *s);

/* Returns the first entry with an id of at least *id, or the last entry with an id of
 * at most *id if is_backward is true. Returns NULL if there is none. */
struct tree_node *
scan_window_seek(const struct tree *entries, const struct uuid *id, bool is_backward);

/* Continues to fill a scan window when its timer fires, or frees it if it is unused. */
void scan_window_step(struct broker *b, struct scan_window *w);

/* Adds the selected messages of a PAGE_OUT record to the scan windows. The pager must
 * call this just before backlog_page_out(). */
void scan_windows_before_page_out(struct broker *b,
                                  const struct queue *q,
                                  const struct record_page_out *page);

/* Frees all scan windows and cached id ranges when this node stops leading. */
void scan_windows_drop(struct broker *b);

#endif
