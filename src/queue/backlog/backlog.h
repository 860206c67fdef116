/* Implements the replicated part of paging, which lets a queue keep its backlog on disk.
 *
 * A message is either resident (a struct message in memory) or paged out (a stored
 * message in a segment file, see queue/backlog/stored_message.h). The leader decides which
 * messages move (broker/backlog/pager.h), and three records carry its decisions:
 *
 *   PAGE_OUT      lists resident messages. Every node encodes them from its own state,
 *                 removes them, and appends the same bytes to the same segment file.
 *   PAGE_IN       contains stored messages. Every node makes them resident again, with
 *                 the id, order, delivery count and history that they had.
 *   SEGMENT_DROP  deletes everything that remains in some segments.
 *
 * The state contains only the manifest, which has one entry for each segment. A segment
 * leaves the manifest when its last message has left.
 *
 * The dispatch rule keeps the delivery order: a resident message is not delivered while
 * a segment's front (its first remaining message) sorts before it. A shared segment may
 * contain any message keys, and holds back all messages of its queue. A key segment
 * contains one message key, and holds back only the messages with that key. A
 * BACKLOG_WAITING segment holds nothing back until its front is due, and dead letters
 * never do. The rule needs only the manifest, so it is correct whatever the leader has
 * paged out or in.
 *
 * An `ordered` queue keeps delayed messages in delay segments, which have the kind
 * BACKLOG_WAITING and may contain any keys. Whether it is due or not, a delay segment holds
 * back exactly the messages that follow one of its own in the same key (queue/key_table.h).
 *
 * A statistics segment (BACKLOG_STATS) contains blocks of rows (queue/stats_history.h), each as
 * the body of a stored message whose times are those of the STATS_SEAL record. Its file is
 * written, repaired, backed up and deleted like the others. It is never paged in, and it is in
 * neither the queue's streams nor its counters. P4 does not apply to it, because every append is
 * synced and thus survives a power failure.
 *
 * Invariants:
 *
 *   P1 A message is resident or in one segment, and this is the same on every node. All
 *      other records except JOBS_DELETE concern only resident messages. A queue's
 *      counters include both kinds.
 *   P2 Applying a record never reads a file. A node without any segment file is still a
 *      correct follower.
 *   P3 The bytes of a segment follow from the replicated state, so they are equal on all
 *      nodes. A file receives only committed bytes.
 *   P4 Only the leader that created a segment appends to it, and only during the same
 *      leader epoch. A segment's id is random. A file therefore never contains a valid
 *      message that contradicts the manifest, even after the cluster has lost committed
 *      entries in a power failure. A segment id and an offset also identify one log entry,
 *      on which replica/catch_up.h relies.
 *   P5 A node never gives up its copy of a message. It finishes a snapshot only when all
 *      earlier appends are synced, and it never evicts a segment. A record that pages
 *      out a message of durability 2 is synced. For durability 1, snapshots wait for a later
 *      synced entry. A majority thus has a durable copy before any snapshot omits the message.
 *   P6 A file is deleted only after the record that emptied or dropped its segment is
 *      committed. That record is synced.
 *
 * All functions run on the core thread. */
#ifndef HF_QUEUE_BACKLOG_H
#define HF_QUEUE_BACKLOG_H

#include "base/container/heap.h"
#include "queue/backlog/stored_message.h"

#define BACKLOG_SAMPLES 8

/* Counters for the messages that remain in a segment. */
struct backlog_counts {
    uint32_t messages;
    uint32_t with_ttl; /* Messages that have their own time to live. */
    /* Messages that were once leased, so that a consumer may have a receipt handle. */
    uint32_t with_handle;
    /* Waiting messages that this queue has delivered before. They are retrying until they are
     * due. */
    uint32_t delivered;
    uint32_t jobs; /* Messages that own a job id (queue/jobs/job_index.h). */
    uint32_t dead_for[DEAD_REASONS];
    uint32_t waiting_bytes; /* See queue_counts.waiting_bytes. */
    uint32_t stored_bytes;  /* The size of the messages in the file. */
    /* The memory that the messages would use if they were paged in
     * (message_cost_bytes()). */
    uint32_t memory_bytes;
};

/* The times to live of a segment's first remaining message, which the leader has read. */
struct backlog_head {
    uint32_t number;     /* The other fields are valid while the segment has this message. */
    uint64_t waiting_ms; /* Its message_waiting_since_ms(), or 0 if no message was read. */
    uint64_t entered_ms; /* Its message_entered_ms(). */
    uint64_t ttl_end_ms; /* Its message_own_ttl_end_ms(), capped by retention when forwarding. */
};

/* The leader's own notes about a segment. They are not replicated, but they survive changes
 * of the segment's manifest entry. Only the broker uses them, and it must clear them when it
 * starts to lead. */
struct backlog_leader_fields {
    /* True if this leader created the segment in its current leader epoch and may append
     * to it (invariant P4). */
    bool is_open;
    /* True if the last attempt to read the segment's first remaining messages failed
     * permanently. */
    bool is_unreadable;
    bool is_trimmed; /* True if broker/delivery/trim.h waits for its first messages. */
    struct backlog_head head;
    /* For a segment of a single message key: the bytes of that key's messages that the
     * leader tries to keep in memory ahead of the consumers (broker/backlog/page_in.c). */
    uint32_t window_bytes;
    /* The memory that the first remaining message needs, if the last page-in for consumers was not
     * allowed that much. Otherwise 0. */
    uint32_t refused_bytes;
    /* The size that the segment had when the leader last searched it for expired
     * messages, or 0. That search computed min_retained_ms and min_ttl_end_ms below.
     * While the size is unchanged, the leader uses them instead of the less exact
     * values in struct backlog_segment. */
    uint32_t checked_bytes;
    uint64_t min_retained_ms;
    uint64_t min_ttl_end_ms;
    uint64_t append_batch; /* The batch that contains the last append. */
    /* When the leader last paged messages out to this segment or in from it. Compaction
     * waits until the segment has been unused for some time. */
    uint64_t used_ms;
};

/* A segment's entry in the manifest.
 *
 * An operation replaces the entry with a new object, so a pointer to it is valid only until
 * the next paging operation on its queue. Keep the id to find it again. */
struct backlog_segment {
    struct tree_node in_segments; /* The node in q->segments or q->stats_segments. */
    struct tree_node in_streams;  /* The node in q->streams. */
    struct heap_node in_plan;     /* The node in a wait list (queue/backlog/key_plan.h). */
    /* The reference count. The manifest and the undo log can each hold a reference. */
    uint32_t refs;
    uint32_t snapshot_generation; /* See message.snapshot_generation. */
    struct backlog_leader_fields leader;
    uint64_t queue; /* The queue number. */
    /* If a bin (queue/trash/trash.h) has adopted the segment, the number of the queue that has written
     * it. Otherwise 0. */
    uint64_t origin;
    uint64_t id;
    struct backlog_stream stream;
    uint8_t plan_wait; /* The enum key_wait of the list that contains in_plan. */
    /* The next three fields describe the whole file, including messages that have left. */
    uint32_t size_bytes;
    uint32_t crc;
    uint32_t count;
    /* The bytes that each account has in the file (queue/tenant/account.h). The entry owns the
     * table. */
    struct charges *charges;
    /* A reference to the key table if this is a delay segment, and otherwise NULL. */
    struct blob *key_table;
    struct backlog_front front;
    uint64_t last_ready_ms; /* The latest ready time of a message in the file. */
    uint64_t last_order;    /* The order number of the last message. */
    struct backlog_counts left;
    /* The following minima and maxima are bounds for the remaining messages. They are
     * not updated when messages leave, so they can be wider than necessary. The
     * exception is min_id, which advances with front.id if ids_ascend is set. */
    struct uuid min_id;
    struct uuid max_id;
    bool ids_ascend;   /* True if the file is also sorted by message id. */
    bool has_wait_ttl; /* True if a message in the file has a ttl_kind other than TTL_TOTAL. */
    /* When the retention periods started. For a dead letter, that is the time of
     * dead-lettering. */
    uint64_t min_retained_ms;
    uint64_t max_retained_ms;
    /* The earliest and latest time at which a message's time to live ends. A message
     * without a time to live counts as UINT64_MAX. */
    uint64_t min_ttl_end_ms;
    uint64_t max_ttl_end_ms;
    /* The ready times of some messages in file order, for backlog_count_delayed(). */
    uint8_t sample_count;
    struct backlog_sample {
        uint32_t number;
        uint64_t ready_ms;
    } samples[BACKLOG_SAMPLES];
    /* A bitmap, indexed by message number, of the messages after the front that have
     * left the segment. Its size is 0 if there are none. */
    uint32_t gone_bytes;
    uint8_t gone[];
};

/* A committed change of a segment, which the node must apply to its file
 * (state.backlog_cb). */
struct backlog_change {
    uint64_t queue;
    uint64_t segment;
    /* The bytes to write at `offset`, or NULL if the file must be deleted. The reference is
     * borrowed for the duration of the callback. */
    struct blob *bytes;
    uint32_t offset;
    uint32_t crc;  /* The CRC-32C of the file up to the end of `bytes`. */
    bool is_stats; /* True if `bytes` are appended to a statistics segment. */
};

/* --- Lookups (backlog.c) --- */

/* Returns the segment at a node of q->segments or q->stats_segments, or NULL if `node` is NULL. */
static inline struct backlog_segment *
backlog_segment_at(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct backlog_segment, in_segments);
}

/* Visits the queue's segments of messages in id order. The body must not change the manifest. */
#define SEGMENT_FOREACH(g, q)                                                                      \
    for (struct backlog_segment *g = backlog_segment_at(tree_first(&(q)->segments)); g != NULL;    \
         g = backlog_segment_at(tree_next(&g->in_segments)))

/* Returns the queue's segment with this id, which may be a statistics segment, or NULL. */
struct backlog_segment *backlog_find(const struct queue *q, uint64_t id);

/* Returns the queue number in the name of the segment's file and in its stored messages. */
static inline uint64_t
backlog_file_queue(const struct backlog_segment *g)
{
    return g->origin != 0 ? g->origin : g->queue;
}

/* Returns the segment whose file has this name, or NULL. O(bins) unless the queue still has it. */
struct backlog_segment *backlog_find_file(const struct state *s, uint64_t queue, uint64_t id);

/* Returns the number of segments with messages outside the trash. */
static inline uint64_t
backlog_live_segments(const struct state *s)
{
    return s->backlog_segments - s->trash.segments;
}

/* Returns the queue's segment of messages with the lowest id above `after`, or NULL. Pass 0 to get
 * the first one. An iteration by id can continue across paging operations. */
struct backlog_segment *backlog_after(const struct queue *q, uint64_t after);

/* Works like backlog_after() for the statistics segments. */
struct backlog_segment *backlog_stats_after(const struct queue *q, uint64_t after);

/* Returns the queue's newest statistics segment, or NULL. */
struct backlog_segment *backlog_stats_last(const struct queue *q);

/* Works like backlog_after() for the segments of both messages and statistics. */
struct backlog_segment *backlog_file_after(const struct queue *q, uint64_t after);

/* Returns the number of files in the backlog store, for both messages and statistics. */
static inline uint64_t
backlog_file_count(const struct state *s)
{
    return s->backlog_segments + s->stats_segments;
}

/* Returns the total size of the files that backlog_file_count() counts. */
static inline uint64_t
backlog_file_bytes(const struct state *s)
{
    return s->backlog_bytes + s->stats_bytes;
}

/* Returns true for a statistics segment. */
static inline bool
backlog_is_stats(const struct backlog_segment *g)
{
    return g->stream.kind == BACKLOG_STATS;
}

/* Returns how many of its queue's messages are in the segment. */
static inline uint32_t
backlog_message_count(const struct backlog_segment *g)
{
    return backlog_is_stats(g) ? 0 : g->left.messages;
}

/* Returns the first segment of `stream` (a group of messages that may share a segment).
 * If that stream has no segment or `strictly` is true, returns the first segment of a
 * later stream, or NULL if there is none.
 *
 * Streams are ordered by kind, then by message key with the empty key first, and then
 * by priority. The segments of one stream are ordered by their first remaining
 * messages. */
struct backlog_segment *
backlog_from_stream(const struct queue *q, const struct backlog_stream *stream, bool strictly);

/* Returns the segment that follows g in the order of backlog_from_stream(), or NULL.
 * The result may belong to a later stream. */
struct backlog_segment *backlog_next_in_order(const struct backlog_segment *g);

/* Returns the segment before g in the order of backlog_from_stream(), or NULL if g is the
 * first of its stream. */
struct backlog_segment *backlog_previous_in_stream(const struct backlog_segment *g);

/* Among the segments of `stream` whose first remaining message sorts before m, returns
 * the last one, or NULL if there is none. m must be a waiting message that belongs to
 * `stream`. */
struct backlog_segment *backlog_last_before(const struct queue *q,
                                            const struct backlog_stream *stream,
                                            const struct message *m);

/* Returns the message key of a stream, borrowed from it. */
static inline struct slice
backlog_stream_key(const struct backlog_stream *stream)
{
    return slice_of(stream->key, stream->key_size);
}

/* Returns true if the queue's segments of this stream are delay segments. */
bool backlog_is_delay_stream(const struct queue *q, const struct backlog_stream *stream);

/* Returns the size of the segment's key table, or 0 if g is NULL or has none. */
static inline uint32_t
backlog_key_table_bytes(const struct backlog_segment *g)
{
    return g == NULL || g->key_table == NULL ? 0 : g->key_table->size;
}

/* Returns the memory that is charged for a manifest entry, or 0 if g is NULL. */
uint64_t backlog_cost_bytes(const struct backlog_segment *g);

/* Returns true if both streams have the same kind, priority and message key. */
bool backlog_is_same_stream(const struct backlog_stream *a, const struct backlog_stream *b);

/* Returns the stream of m, which determines the segments that m can be paged out to. m
 * is a waiting message or a dead letter. If is_keyed is true, those segments contain
 * only m's message key. Otherwise they may contain any keys. */
struct backlog_stream backlog_stream_of(const struct message *m, bool is_keyed);

/* Returns true if the message with this number has not left the segment. */
bool backlog_has_message(const struct backlog_segment *g, uint32_t number);

/* Returns true if id is within the segment's range of message ids. */
bool backlog_may_have_id(const struct backlog_segment *g, const struct uuid *id);

/* Returns how many paged-out messages are not yet due at now_ms. The result is interpolated
 * for a segment in which only some messages are due. O(segments of the queue). */
uint64_t backlog_count_delayed(const struct queue *q, uint64_t now_ms);

/* Returns how many of the messages that backlog_count_delayed() counts are waiting for a retry.
 * The result is an estimate under the same condition. O(segments of the queue). */
uint64_t backlog_count_retrying(const struct queue *q, uint64_t now_ms);

/* Returns the earliest ready time of the queue's waiting messages, whether resident or
 * paged out, or UINT64_MAX if there are none. O(segments of the queue). */
uint64_t backlog_first_ready_ms(const struct queue *q);

/* Returns when the queue's oldest message was accepted, or UINT64_MAX if there is none.
 * Ignores dead letters. The result can be too early for a segment that is not sorted by
 * id. O(segments of the queue). */
uint64_t backlog_first_received_ms(const struct queue *q);
/* Returns false if no waiting message with this id is paged out. A result of true can be a false
 * positive. O(segments of the queue). */
bool backlog_may_contain(const struct queue *q, const struct uuid *id);

/* --- The dispatch rule (backlog.c) --- */

/* Returns the segment that must be paged in first to deliver waiting messages at
 * now_ms, or NULL if no segment blocks a delivery at that time. Considers only the
 * segments that are dedicated to the message key `key`. If `key` is empty, considers
 * only the shared segments, which may contain any keys. Ignores delay segments. */
struct backlog_segment *backlog_first_due(const struct queue *q, struct slice key, uint64_t now_ms);

/* Works like backlog_first_due() for the shared segments. A resident message that sorts after the
 * front of the result must not be delivered yet. */
static inline const struct backlog_segment *
backlog_first_shared(const struct queue *q, uint64_t now_ms)
{
    return q->counts.paged == 0 ? NULL : backlog_first_due(q, slice_of(NULL, 0), now_ms);
}

/* Returns the most urgent delay segment whose front is due at now_ms, or NULL. */
struct backlog_segment *backlog_first_due_delay(const struct queue *q, uint64_t now_ms);

/* Returns a delay segment that contains a message with this key and a lower order number, or NULL.
 * Takes one binary search for each delay segment of the queue. */
const struct backlog_segment *
backlog_delay_before(const struct queue *q, struct slice key, uint64_t order);

/* Returns true if the segment's first remaining message (g->front) sorts before the
 * waiting message m. Returns false if g is NULL. */
bool backlog_precedes(const struct backlog_segment *g, const struct message *m);

/* --- State operations (backlog_ops.c) --- */

/* Returns true if the format allows m to be paged out. It must be a durable waiting message
 * or dead letter that is not larger than BACKLOG_MESSAGE_BYTES. */
bool backlog_can_page_out(const struct message *m);

/* Returns true if m sorts after the last message in the segment's file. m must belong
 * to g->stream. Dead letters have no order, so the result is always true for them. */
bool backlog_sorts_after(const struct backlog_segment *g, const struct message *m);

/* Returns true if a PAGE_OUT record whose first message is `first` may append to the
 * segment. That requires that the segment has space and that `first` does not sort
 * before the segment's last message. `first` must belong to g->stream. The caller must
 * also check that this leader created the segment in its current epoch (invariant P4). */
bool backlog_can_append(const struct backlog_segment *g, const struct message *first);

/* Moves the resident messages that page->ids lists to a segment, and creates the segment if
 * page->offset is 0. The messages must belong to page->stream and be in its order. Their
 * total stored_message_size() must not exceed BACKLOG_PAGE_BYTES.
 *
 * This is the leader's form of the operation. It fills in page->size_bytes and page->crc, so
 * that *page can then be logged. Returns the segment's new manifest entry. */
struct backlog_segment *
backlog_page_out(struct state *s, struct queue *q, struct record_page_out *page);

/* Makes the stored messages of a PAGE_IN record resident, and calls resident_cb for each of
 * them. resident_cb may be NULL, and it must not change the state.
 *
 * A message whose body is corrupt gets is_damaged.
 *
 * The queue can already have a resident copy of a topic message with the same id. If the two copies
 * are dead letters of different queues, the stored copy gets a new id, so that a redrive can return
 * one copy to each queue. It also gets a new id if a task has moved either copy here from another
 * queue, or if it is waiting and the resident copy is dead. Otherwise the message was read from the
 * archive a second time, and the stored copy is discarded. */
void backlog_page_in(struct state *s,
                     struct queue *q,
                     const struct record_page_in *page,
                     void (*resident_cb)(void *ctx, struct message *m),
                     void *ctx);

/* Removes segments with all their remaining messages. The reason decides whether they enter the
 * trash. `ids` is the content of a SEGMENT_DROP record: 1 to BACKLOG_PAGE_MESSAGES different segment
 * ids of 8 bytes each. */
void backlog_drop(struct state *s, struct queue *q, struct slice ids, enum removal_reason reason);

/* --- Building a PAGE_IN record on the leader (backlog_ops.c) --- */

struct page_in_builder {
    struct record_page_in page; /* The record so far. It borrows from `messages`. */
    struct bytes messages;
    uint32_t count;        /* The number of messages that the record takes. */
    uint64_t memory_bytes; /* The memory that those messages will use. */
    /* The admitted memory (broker/core/memory.h) that remains for further messages. */
    uint64_t allowed_bytes;
    /* The memory that the last wanted message needs if it exceeded allowed_bytes, or else 0. */
    uint64_t refused_bytes;
};

/* Starts an empty PAGE_IN record for the segment g. Add messages with page_in_add(). The sum of
 * their message_max_cost_bytes() may not exceed allowed_bytes, which the caller gets from the
 * memory admission. The caller frees builder->messages. */
void page_in_begin(struct page_in_builder *builder,
                   const struct backlog_segment *g,
                   uint64_t allowed_bytes);

/* Passes a stored message that was read from the segment to the builder. Messages must
 * be passed in file order, starting anywhere. If is_wanted is true and the message has
 * not left the segment, it is added to the record. The record's front (the position of
 * the first message that will remain in the segment) advances as far as possible.
 *
 * If the message after the last wanted one was read, pass it too, so that the new front
 * has its exact sort key. Returns false if the message is wanted but the record is
 * full or the allowed memory is used up. The message then stays in the segment. */
bool page_in_add(struct page_in_builder *builder,
                 const struct backlog_segment *g,
                 const struct stored_message *stored,
                 bool is_wanted);

/* Returns true if applying the record would change the segment. If builder->count equals
 * g->left.messages, the record empties the segment and must be synced (invariant P6). */
bool page_in_has_effect(const struct page_in_builder *builder, const struct backlog_segment *g);

#endif
