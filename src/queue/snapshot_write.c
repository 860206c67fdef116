/* Writes a snapshot incrementally.
 *
 * A cursor visits the queues that existed at snapshot_begin(). In each queue it visits
 * the messages, the dead letters and the deduplication ids, in id order. The cursor
 * stores the last id instead of a tree node, so the state may change freely between
 * steps. snapshot_touch() writes an object that is about to change before the cursor
 * reaches it.
 *
 * Each snapshot has a generation number. A message is marked with that number when it
 * is written, or if it is newer than the snapshot, and marked messages are skipped. No
 * message is therefore written twice, even if it becomes a dead letter after the cursor
 * has passed it. The queues in the snapshot are marked too, which distinguishes them
 * from a deleted queue that a rollback restores later.
 *
 * The manifest entries of backlog segments never change, so the snapshot takes a reference to
 * each of them at the start and writes them in its first steps.
 *
 * The output goes directly into blobs of LIMIT_SNAPSHOT_CHUNK bytes, so a frame may
 * span chunks. */
#include "queue/snapshot_write.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/access.h"
#include "queue/backlog_internal.h"
#include "queue/dedup.h"
#include "queue/digest.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/index.h"
#include "queue/message_history.h"
#include "queue/producer.h"
#include "queue/shared.h"
#include "queue/snapshot_format.h"
#include "queue/stats_history.h"
#include "queue/subscription.h"
#include "queue/task.h"
#include "queue/tenant.h"
#include "queue/topic.h"

#include <assert.h>
#include <string.h>

struct chunk {
    struct list_node in_ready;
    struct blob *blob;
};

enum walk {
    WALK_MESSAGES,
    WALK_DEAD,
    WALK_DEDUPS,
    WALK_END,
};

struct snapshot {
    struct state *state;
    uint64_t index;
    uint64_t frame_digest;
    uint64_t messages_digest;
    /* The queues in the snapshot, ordered by number. The snapshot holds a reference to
     * each. */
    struct queue **queues;
    uint32_t queue_count;
    uint32_t at_queue;
    /* The backlog segments that are not written yet. The snapshot holds a reference to
     * each. */
    struct backlog_segment **segments;
    size_t segment_count;
    /* Which tree of queues[at_queue] the cursor is in: the messages, the dead letters
     * or the deduplication ids. */
    enum walk at;
    bool has_last;    /* True if last_id is valid for the tree that the cursor is in. */
    bool is_complete; /* True once the trailer has been written. */
    struct uuid last_id;
    struct snapshot_counts counts;
    struct list ready; /* The chunks that are ready for snapshot_next(). */
    struct blob *filling;
    uint32_t filled;
    struct bytes scratch; /* The frame that is being built. */
};

static void
push_filling(struct snapshot *snapshot)
{
    struct chunk *chunk = mem_calloc(1, sizeof *chunk);
    chunk->blob = snapshot->filling;
    chunk->blob->size = snapshot->filled;
    list_push_back(&snapshot->ready, &chunk->in_ready);
    snapshot->filling = NULL;
    snapshot->filled = 0;
}

static void
write_bytes(struct snapshot *snapshot, const void *data, size_t size)
{
    const uint8_t *from = data;
    while (size > 0) {
        if (snapshot->filling == NULL)
            snapshot->filling = blob_new(LIMIT_SNAPSHOT_CHUNK);
        size_t room = LIMIT_SNAPSHOT_CHUNK - snapshot->filled;
        size_t part = size < room ? size : room;
        memcpy(snapshot->filling->data + snapshot->filled, from, part);
        snapshot->filled += (uint32_t)part;
        from += part;
        size -= part;
        if (snapshot->filled == LIMIT_SNAPSHOT_CHUNK)
            push_filling(snapshot);
    }
}

/* Writes one frame that consists of snapshot->scratch followed by the bytes in
 * `tail`. */
static void
write_frame(struct snapshot *snapshot, enum snapshot_frame type, struct slice tail)
{
    uint8_t header[SNAPSHOT_FRAME_HEADER_BYTES];
    header[0] = (uint8_t)type;
    put_u32(header + 1, (uint32_t)(snapshot->scratch.size + tail.size));
    write_bytes(snapshot, header, sizeof header);
    write_bytes(snapshot, snapshot->scratch.data, snapshot->scratch.size);
    write_bytes(snapshot, tail.data, tail.size);
    bytes_clear(&snapshot->scratch);
}

/* Writes a message. Of the copies of a topic message, only the first is written with
 * its fields and blob. */
static void
write_complete_or_copy(struct snapshot *snapshot, const struct message *m)
{
    struct shared_body *share = share_of(m);
    if (share != NULL &&
        share->snapshot_generation == snapshot->state->snapshot_generation) {
        struct message bare = *m;
        bare.fields = message_fields_default();
        bare.fields.delay_secs = m->fields.delay_secs;
        queue_number_put(&snapshot->scratch, share->snapshot_queue);
        bytes_put(&snapshot->scratch, share->snapshot_id.b, UUID_SIZE);
        bytes_put_u8(&snapshot->scratch, (uint8_t)m->fields.form);
        snapshot_message_put(&snapshot->scratch, &bare);
        write_frame(snapshot, SNAPSHOT_COPY, slice_of(NULL, 0));
        return;
    }
    if (share != NULL) {
        share->snapshot_generation = snapshot->state->snapshot_generation;
        share->snapshot_queue = m->queue->number;
        share->snapshot_id = m->id;
    }
    snapshot_message_put(&snapshot->scratch, m);
    write_frame(snapshot, SNAPSHOT_MESSAGE,
                slice_of(m->body->data, m->fields.body_size + m->fields.key_size));
}

static void
write_message(struct snapshot *snapshot, struct message *m)
{
    struct bytes *b = &snapshot->scratch;
    write_complete_or_copy(snapshot, m);
    if (m->history != NULL) {
        msg_history_encode(b, m->history);
        write_frame(snapshot, SNAPSHOT_MSG_HISTORY, slice_of(NULL, 0));
    }
    if (message_was_delivered(m)) {
        snapshot_delivery_put(b, m);
        write_frame(snapshot, SNAPSHOT_DELIVERY, slice_of(NULL, 0));
    }
    snapshot->messages_digest += digest_message(m);
    snapshot->counts.messages++;
    m->snapshot_generation = snapshot->state->snapshot_generation;
}

static void
write_session(struct snapshot *snapshot, const struct session *x)
{
    struct bytes *b = &snapshot->scratch;
    queue_number_put(b, x->queue->number);
    bytes_put_u64(b, x->number);
    bytes_put(b, x->id.b, UUID_SIZE);
    bytes_put(b, x->prev_id.b, UUID_SIZE);
    bytes_put_u8(b, (uint8_t)(x->has_prev | x->is_saved << 1 | x->has_received << 2 |
                              x->is_link << 3));
    bytes_put_u32(b, x->capacity);
    bytes_put_u64(b, x->saved_ms);
    bytes_put_u64(b, x->next_unacked);
    bytes_put_u64(b, credential_pack(x->credential));
    write_frame(snapshot, SNAPSHOT_SESSION, slice_of(NULL, 0));
    snapshot->counts.sessions++;
}

static void
write_history(struct snapshot *snapshot, const struct queue *q, bool is_usage)
{
    const struct stats_history *history = is_usage ? q->usage : q->stats;
    if (history->row_count == 0 && history->first_day == 0)
        return;
    queue_number_put(&snapshot->scratch, q->number);
    bytes_put_u8(&snapshot->scratch, is_usage);
    stats_history_encode(history, &snapshot->scratch);
    write_frame(snapshot, SNAPSHOT_HISTORY, slice_of(NULL, 0));
    snapshot->counts.blocks++;
}

static void
write_previous_logins(struct snapshot *snapshot, const struct queue *q)
{
    for (int i = 0; i < ROLE_COUNT; i++) {
        if (q->previous_logins[i].until_ms == 0)
            continue;
        bytes_put_u8(&snapshot->scratch, (uint8_t)i);
        bytes_put_u64(&snapshot->scratch, q->previous_logins[i].until_ms);
        login_secret_encode(&snapshot->scratch, &q->previous_logins[i].login);
        write_frame(snapshot, SNAPSHOT_PREVIOUS_LOGIN, slice_of(NULL, 0));
    }
}

static void
write_topic(struct snapshot *snapshot, const struct topic *t)
{
    snapshot_topic_put(&snapshot->scratch, t);
    write_frame(snapshot, SNAPSHOT_TOPIC, slice_of(NULL, 0));
    for (uint32_t i = t->first; i < t->count; i++) {
        snapshot_segment_put(&snapshot->scratch, &t->segments[i]);
        write_frame(snapshot, SNAPSHOT_SEGMENT, slice_of(NULL, 0));
    }
    for (uint32_t i = 0; i < t->subscription_count; i++) {
        snapshot_subscription_put(&snapshot->scratch, t->subscriptions[i]);
        write_frame(snapshot, SNAPSHOT_SUBSCRIPTION, slice_of(NULL, 0));
    }
}

static void
write_queue(struct snapshot *snapshot, const struct queue *q)
{
    struct bytes *b = &snapshot->scratch;
    size_t name_size = strlen(q->name);
    queue_number_put(b, q->number);
    bytes_put_u8(b, (uint8_t)q->tier);
    bytes_put_varint(b, name_size);
    bytes_put(b, q->name, name_size);
    bytes_put_u64(b, q->created_ms);
    bytes_put_u64(b, q->next_order);
    bytes_put_u64(b, q->next_session);
    bytes_put_u64(b, q->changed_ms);
    settings_put(b, q->settings);
    for (int i = 0; i < ROLE_COUNT; i++)
        login_secret_encode(b, &q->logins[i]);
    if (q->is_paused || q->tenant->queue == 0)
        bytes_put_u8(b, q->is_paused);
    bytes_put_text(b, q->tenant->id);
    write_frame(snapshot, SNAPSHOT_QUEUE, slice_of(NULL, 0));
    snapshot->counts.queues++;
    if (q->topic != NULL)
        write_topic(snapshot, q->topic);
    if (q->is_dedicated)
        write_frame(snapshot, SNAPSHOT_DEDICATED, slice_of(NULL, 0));
    if (q->daily_tasks.day != 0) {
        task_daily_encode(b, &q->daily_tasks);
        write_frame(snapshot, SNAPSHOT_DAILY_TASKS, slice_of(NULL, 0));
    }
    if (q->metadata != NULL)
        write_frame(snapshot, SNAPSHOT_METADATA, blob_slice(q->metadata));
    if (q->fence.phase != FENCE_NONE) {
        fence_encode(b, &q->fence);
        write_frame(snapshot, SNAPSHOT_FENCE, slice_of(NULL, 0));
    }
    write_previous_logins(snapshot, q);
    if (snapshot_notified_put(b, &q->notified))
        write_frame(snapshot, SNAPSHOT_NOTIFIED, slice_of(NULL, 0));
    for (uint32_t i = 0; q->tasks != NULL && i < q->tasks->count; i++) {
        task_encode(b, &q->tasks->all[i]);
        write_frame(snapshot, SNAPSHOT_TASK, slice_of(NULL, 0));
    }
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL;
         n = tree_next(n))
        write_session(snapshot, CONTAINER_OF(n, struct session, in_session_order));
    for (const struct producer *p = NULL; (p = producer_next(q, p)) != NULL;) {
        snapshot_producer_put(b, p);
        write_frame(snapshot, SNAPSHOT_PRODUCER, slice_of(NULL, 0));
    }
    write_history(snapshot, q, false);
    write_history(snapshot, q, true);
}

static void
write_header(struct snapshot *snapshot, const struct state *s)
{
    struct bytes *b = &snapshot->scratch;
    bytes_put(b, SNAPSHOT_MAGIC, SNAPSHOT_MAGIC_BYTES);
    bytes_put_u16(b, (uint16_t)s->format_version);
    bytes_put_u16(b, (uint16_t)(s->next_queue >> 32));
    bytes_put_u32(b, (uint32_t)s->next_queue);
    bytes_put_u64(b, s->applied);
    bytes_put_u64(b, s->timestamp_ms);
    bytes_put_u64(b, s->epoch_leader);
    bytes_put_u64(b, s->epoch_floor_ms);
    assert(b->size == SNAPSHOT_HEADER_BYTES);
    write_bytes(snapshot, b->data, b->size);
    bytes_clear(b);
    if (s->next_key != KEY_FIRST) {
        bytes_put_u32(b, s->next_key);
        write_frame(snapshot, SNAPSHOT_NEXT_KEY, slice_of(NULL, 0));
    }
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        const struct record_access *key =
            &CONTAINER_OF(n, struct stored_access, in_access)->fields;
        access_encode(b, key);
        bytes_put_u32(b, key->number);
        write_frame(snapshot, SNAPSHOT_ACCESS, slice_of(NULL, 0));
    }
    for (const struct stored_event *e = events_after(s, 0); e != NULL;
         e = events_next(e))
        write_frame(snapshot, SNAPSHOT_EVENT, slice_of(e->bytes, e->size_bytes));
}

static void
write_trailer(struct snapshot *snapshot)
{
    struct bytes *b = &snapshot->scratch;
    bytes_put_u64(b, snapshot->counts.queues);
    bytes_put_u64(b, snapshot->counts.sessions);
    bytes_put_u64(b, snapshot->counts.blocks);
    bytes_put_u64(b, snapshot->counts.messages);
    bytes_put_u64(b, digest_join(snapshot->frame_digest, snapshot->messages_digest));
    write_frame(snapshot, SNAPSHOT_TRAILER, slice_of(NULL, 0));
    if (snapshot->filled > 0)
        push_filling(snapshot);
    snapshot->is_complete = true;
}

static void
hold_segments(struct snapshot *snapshot, const struct queue *q)
{
    for (struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
         g = backlog_file_after(q, g->id)) {
        g->refs++;
        snapshot->segments[snapshot->segment_count++] = g;
    }
}

struct snapshot *
snapshot_begin(struct state *s)
{
    assert(s->snapshot == NULL && "a snapshot is already in progress");
    struct snapshot *snapshot = mem_calloc(1, sizeof *snapshot);
    snapshot->state = s;
    snapshot->index = s->applied;
    snapshot->frame_digest = digest_frame(s);
    snapshot->queues = mem_calloc(s->queue_count, sizeof(struct queue *));
    snapshot->segments =
        mem_calloc(backlog_file_count(s), sizeof(struct backlog_segment *));
    list_init(&snapshot->ready);
    s->snapshot = snapshot;
    s->snapshot_generation++;
    write_header(snapshot, s);
    LIST_FOREACH (node, &s->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        snapshot->queues[snapshot->queue_count++] = q;
        q->pins++;
        q->snapshot_generation = s->snapshot_generation;
        write_queue(snapshot, q);
        hold_segments(snapshot, q);
    }
    return snapshot;
}

void
snapshot_touch(struct snapshot *snapshot, struct message *m)
{
    uint32_t generation = snapshot->state->snapshot_generation;
    if (m->fields.durability == 0 || m->state == MESSAGE_NONE ||
        m->snapshot_generation == generation)
        return;
    /* A rollback can restore a deleted queue after the snapshot began, so the snapshot
     * does not include that queue. Mark its messages as written, so that they stay out
     * of the snapshot even if they move to an included queue. */
    if (m->queue->snapshot_generation != generation)
        m->snapshot_generation = generation;
    else
        write_message(snapshot, m);
}

void
snapshot_touch_dedup(struct snapshot *snapshot, struct queue *q, struct dedup *d)
{
    uint32_t generation = snapshot->state->snapshot_generation;
    if (d->snapshot_generation == generation || q->snapshot_generation != generation)
        return;
    snapshot_dedup_put(&snapshot->scratch, q, d);
    write_frame(snapshot, SNAPSHOT_DEDUP, slice_of(NULL, 0));
    snapshot->messages_digest += digest_dedup(q, d);
    d->snapshot_generation = generation;
}

/* Returns the next message node after the cursor, or NULL at the end of the tree. */
static struct tree_node *
find_next(const struct snapshot *snapshot)
{
    const struct queue *q = snapshot->queues[snapshot->at_queue];
    const struct tree *ids = snapshot->at == WALK_DEAD ? &q->dead : &q->messages;
    if (!snapshot->has_last)
        return tree_first(ids);
    return message_ids_lower(ids, &snapshot->last_id, true);
}

/* Advances the cursor to the next tree, or to the next queue after the last tree. */
static void
next_tree(struct snapshot *snapshot)
{
    snapshot->has_last = false;
    if (++snapshot->at < WALK_END)
        return;
    snapshot->at = WALK_MESSAGES;
    snapshot->at_queue++;
}

/* Visits at most `objects` messages and returns how much of that budget is left.
 * step_dedups() does the same for deduplication ids. */
static uint32_t
step_messages(struct snapshot *snapshot, uint32_t objects)
{
    struct tree_node *next = find_next(snapshot);
    if (next == NULL)
        next_tree(snapshot);
    while (next != NULL && objects > 0) {
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        uint32_t weight = 1 + m->body->size / SNAPSHOT_OBJECT_BYTES;
        objects -= weight < objects ? weight : objects;
        next = tree_next(next);
        snapshot->last_id = m->id;
        snapshot->has_last = true;
        snapshot_touch(snapshot, m);
    }
    return objects;
}

static uint32_t
step_dedups(struct snapshot *snapshot, uint32_t objects)
{
    struct queue *q = snapshot->queues[snapshot->at_queue];
    struct dedup *d = dedup_next(q, snapshot->has_last ? &snapshot->last_id : NULL);
    if (d == NULL)
        next_tree(snapshot);
    for (; d != NULL && objects > 0; objects--) {
        snapshot->last_id = d->id;
        snapshot->has_last = true;
        snapshot_touch_dedup(snapshot, q, d);
        d = dedup_next(q, &snapshot->last_id);
    }
    return objects;
}

static uint32_t
step_segments(struct snapshot *snapshot, uint32_t objects)
{
    while (snapshot->segment_count > 0 && objects > 0) {
        struct backlog_segment *g = snapshot->segments[--snapshot->segment_count];
        uint32_t weight = 1 + g->gone_bytes / SNAPSHOT_OBJECT_BYTES;
        objects -= weight < objects ? weight : objects;
        snapshot_backlog_put(&snapshot->scratch, g);
        write_frame(snapshot, SNAPSHOT_BACKLOG, slice_of(NULL, 0));
        snapshot->messages_digest += digest_backlog_segment(g);
        backlog_segment_put(g);
    }
    return objects;
}

void
snapshot_step(struct snapshot *snapshot, uint32_t objects)
{
    objects = step_segments(snapshot, objects);
    while (objects > 0 && snapshot->at_queue < snapshot->queue_count)
        objects = snapshot->at == WALK_DEDUPS ? step_dedups(snapshot, objects)
                                              : step_messages(snapshot, objects);
    if (snapshot->at_queue == snapshot->queue_count && !snapshot->is_complete)
        write_trailer(snapshot);
}

uint64_t
snapshot_index(const struct snapshot *snapshot)
{
    return snapshot->index;
}

struct blob *
snapshot_next(struct snapshot *snapshot)
{
    struct list_node *node = list_pop_front(&snapshot->ready);
    if (node == NULL)
        return NULL;
    struct chunk *chunk = CONTAINER_OF(node, struct chunk, in_ready);
    struct blob *blob = chunk->blob;
    mem_free(chunk);
    return blob;
}

bool
snapshot_is_done(const struct snapshot *snapshot)
{
    return snapshot->is_complete && list_is_empty(&snapshot->ready);
}

void
snapshot_end(struct snapshot *snapshot)
{
    if (snapshot == NULL)
        return;
    struct blob *blob;
    while ((blob = snapshot_next(snapshot)) != NULL)
        blob_put(blob);
    blob_put(snapshot->filling);
    snapshot->state->snapshot = NULL;
    for (uint32_t i = 0; i < snapshot->queue_count; i++)
        queue_unpin(snapshot->state, snapshot->queues[i]);
    mem_free(snapshot->queues);
    while (snapshot->segment_count > 0)
        backlog_segment_put(snapshot->segments[--snapshot->segment_count]);
    mem_free(snapshot->segments);
    bytes_fini(&snapshot->scratch);
    mem_free(snapshot);
}
