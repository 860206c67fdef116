/* Writes a snapshot incrementally.
 *
 * Each snapshot has a generation number. An object is marked with that number when it
 * is written, or if it is newer than the snapshot, and marked objects are skipped. No
 * message is therefore written twice, even if it becomes a dead letter after the cursor
 * has passed it.
 *
 * The steps visit the events and then the queues. When a queue's own fields are written, by a step
 * or because the queue is about to change, the queue becomes pending. The snapshot holds a
 * reference to it until a cursor has visited all its objects, so the queue may be deleted
 * meanwhile. The cursor stores a key instead of a tree node, so the state may change freely between
 * steps.
 *
 * The output goes directly into blobs of LIMIT_SNAPSHOT_CHUNK bytes, so a frame may
 * span chunks. */
#include "queue/snapshot/snapshot_write.h"

#include "base/limits.h"
#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/index.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/dedup.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/policy.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/stats_extremes.h"
#include "queue/stats_history.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/shared.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"
#include "queue/undo.h"

#include <assert.h>
#include <string.h>

struct chunk {
    struct list_node in_ready;
    struct blob *blob;
};

enum walk {
    WALK_SESSIONS,
    WALK_PRODUCERS,
    WALK_SCHEDULES,
    WALK_SUBSCRIPTIONS,
    WALK_OUTCOMES,
    WALK_SEGMENTS,
    WALK_MESSAGES,
    WALK_DEAD,
    WALK_DEDUPS,
    WALK_JOBS,
    WALK_END,
};

struct snapshot {
    struct state *state;
    uint64_t index;
    uint64_t frame_digest;
    uint64_t objects_digest;
    /* The work of the current step, which is its output plus SNAPSHOT_OBJECT_BYTES for each
     * visit. */
    uint64_t work_bytes;
    uint64_t max_work_bytes;
    uint64_t last_event;  /* The number of the last event that a step has visited. */
    uint64_t max_event;   /* The events with higher numbers are newer than the snapshot. */
    uint64_t end_queue;   /* The queues from this number on are newer than the snapshot. */
    uint64_t end_bin;     /* The same for the bins. */
    uint64_t next_queue;  /* The queues with lower numbers are marked. */
    uint64_t queue_count; /* The number of queues and bins when the snapshot began. */
    struct bytes pending; /* A stack of pointers to the pending queues. */
    struct queue *queue;  /* The pending queue that the cursor has taken from the stack, or NULL. */
    enum walk at;         /* The kind of object that the cursor is visiting. */
    /* The key of the last object of that kind. Each kind uses one of the next three fields. */
    uint64_t last_number;
    struct uuid last_id;
    struct bytes last_name;
    /* The highest id when the cursor reached the current kind. Objects with higher ids are marked.
     * They are not visited, because publishers can add them faster than the cursor advances. */
    struct uuid max_id;
    bool has_last;        /* False before the first object of each kind. */
    bool has_uncommitted; /* True if the snapshot began on a state with uncommitted changes. */
    bool is_complete;     /* True once the trailer has been written. */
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

/* Counts work both for the current step and for the work budget. */
static void
charge(struct snapshot *snapshot, uint64_t size_bytes)
{
    snapshot->work_bytes += size_bytes;
    snapshot->state->work_steps += size_bytes / WORK_STEP_BYTES;
}

static void
write_bytes(struct snapshot *snapshot, const void *data, size_t size)
{
    const uint8_t *from = data;
    charge(snapshot, size);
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
    assert(!snapshot->scratch.exceeds_version);
    header[0] = (uint8_t)type;
    put_u32(header + 1, (uint32_t)(snapshot->scratch.size + tail.size));
    write_bytes(snapshot, header, sizeof header);
    write_bytes(snapshot, snapshot->scratch.data, snapshot->scratch.size);
    write_bytes(snapshot, tail.data, tail.size);
    bytes_clear(&snapshot->scratch);
}

/* Writes a message. Of the copies of a topic message, only the first is written with
 * its blob and the fields that describe the blob. Any other field may differ between copies. */
static void
write_complete_or_copy(struct snapshot *snapshot, const struct message *m)
{
    struct shared_body *share = share_of(m);
    if (share != NULL && share->snapshot_generation == snapshot->state->snapshot_generation) {
        struct message bare = *m;
        const struct message_fields none = {.body_size = 0};
        snapshot_set_blob_fields(&bare.fields, &none);
        bare.fields.form = FORM_NATIVE;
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
    snapshot->objects_digest += digest_message(m);
    snapshot->counts.messages++;
}

static void
write_session(struct snapshot *snapshot, const struct session *x)
{
    struct bytes *b = &snapshot->scratch;
    queue_number_put(b, x->queue->number);
    bytes_put_u64(b, x->number);
    bytes_put(b, x->id.b, UUID_SIZE);
    bytes_put(b, x->prev_id.b, UUID_SIZE);
    bytes_put_u8(
        b, (uint8_t)(x->has_prev | x->is_saved << 1 | x->has_received << 2 | x->is_link << 3));
    bytes_put_u32(b, x->capacity);
    bytes_put_u64(b, x->saved_ms);
    bytes_put_u64(b, x->next_unacked);
    bytes_put_u64(b, credential_pack(x->credential));
    write_frame(snapshot, SNAPSHOT_SESSION, session_name(x));
    snapshot->counts.sessions++;
}

static void
write_history(struct snapshot *snapshot, const struct queue *q, bool is_usage)
{
    const struct stats_history *history = is_usage ? q->usage : q->stats;
    if (history->row_count == 0 && history->first_day == 0)
        return;
    queue_number_put(&snapshot->scratch, q->number);
    bytes_put_u8(&snapshot->scratch, is_usage                                 ? SNAPSHOT_USAGE
                                     : history->columns == STATS_WIDE_COLUMNS ? SNAPSHOT_WIDE_STATS
                                                                              : SNAPSHOT_STATS);
    stats_history_encode(history, &snapshot->scratch);
    write_frame(snapshot, SNAPSHOT_HISTORY, slice_of(NULL, 0));
    snapshot->counts.blocks++;
}

static void
write_previous_logins(struct snapshot *snapshot, const struct queue *q)
{
    for (enum login_role i = 0; i < ROLE_COUNT; i++) {
        const struct previous_login *previous = queue_previous_login(q, i);
        if (previous->until_ms == 0)
            continue;
        bytes_put_u8(&snapshot->scratch, (uint8_t)i);
        bytes_put_u64(&snapshot->scratch, previous->until_ms);
        login_secret_encode(&snapshot->scratch, &previous->login);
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
    settings_put(b, q->tier, q->settings);
    bytes_put_slice(b, blob_slice(q->logins));
    bytes_put_varint(b, q->ledger.entered);
    ledger_removed_put(b, q->ledger.removed);
    drops_put(b, &q->drops);
    if (!q->state->is_early) {
        bytes_put_varint(b, q->failed_deliveries);
        for (enum stats_count i = 0; i < STATS_COUNTS; i++)
            bytes_put_varint(b, q->stats_totals[i]);
    }
    if (q->is_paused || q->tenant->queue == 0)
        bytes_put_u8(b, q->is_paused);
    bytes_put_text(b, q->tenant->id);
    write_frame(snapshot, SNAPSHOT_QUEUE, slice_of(NULL, 0));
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
    for (const struct withdrawn_job *job = withdrawn_first(q, 0); job != NULL;
         job = withdrawn_next(job)) {
        withdrawn_encode(b, &job->fields);
        write_frame(snapshot, SNAPSHOT_WITHDRAWN, slice_of(NULL, 0));
    }
    write_history(snapshot, q, false);
    write_history(snapshot, q, true);
    if (snapshot_extremes_put(b, q))
        write_frame(snapshot, SNAPSHOT_EXTREMES, slice_of(NULL, 0));
}

static void
write_header(struct snapshot *snapshot, const struct state *s)
{
    struct bytes *b = &snapshot->scratch;
    b->version = (uint8_t)s->format_version;
    bytes_put(b, SNAPSHOT_MAGIC, SNAPSHOT_MAGIC_BYTES);
    bytes_put_u16(b, b->version);
    bytes_put_u16(b, (uint16_t)(s->next_queue >> 32));
    bytes_put_u32(b, (uint32_t)s->next_queue);
    bytes_put_u64(b, s->applied);
    bytes_put_u64(b, s->timestamp_ms);
    bytes_put_u64(b, s->epoch_leader);
    bytes_put_u64(b, s->epoch_floor_ms);
    assert(b->size == SNAPSHOT_HEADER_BYTES);
    write_bytes(snapshot, b->data, b->size);
    bytes_clear(b);
    if ((s->time_offset.ms | s->time_offset.stepped_ms | s->time_offset.stepped_to_ms) != 0) {
        bytes_put_u64(b, s->time_offset.ms);
        bytes_put_u64(b, s->time_offset.stepped_ms);
        bytes_put_u64(b, s->time_offset.stepped_to_ms);
        write_frame(snapshot, SNAPSHOT_TIME_OFFSET, slice_of(NULL, 0));
    }
    if ((s->backup.last_ms | s->backup.max_age_ms | s->backup.expected_ms) != 0) {
        bytes_put_u64(b, s->backup.last_ms);
        bytes_put_u64(b, s->backup.max_age_ms);
        bytes_put_u64(b, s->backup.expected_ms);
        write_frame(snapshot, SNAPSHOT_BACKUP, slice_of(NULL, 0));
    }
    if (s->outcomes.horizon_ms != 0) {
        bytes_put_u64(b, s->outcomes.horizon_ms);
        write_frame(snapshot, SNAPSHOT_HORIZON, slice_of(NULL, 0));
    }
    if (s->revoked.size > 0) {
        bytes_put_u32(b, s->revoked_oldest);
        bytes_put_slice(b, slice_of(s->revoked.data, s->revoked.size));
        write_frame(snapshot, SNAPSHOT_REVOKED, slice_of(NULL, 0));
    }
    if (s->trash.next_number != BIN_FIRST_NUMBER) {
        queue_number_put(b, s->trash.next_number);
        write_frame(snapshot, SNAPSHOT_NEXT_BIN, slice_of(NULL, 0));
    }
    if (digest_trash_status(s) != 0) {
        trash_status_put(b, &s->trash.status);
        write_frame(snapshot, SNAPSHOT_TRASH_STATUS, slice_of(NULL, 0));
    }
    if (s->next_key != KEY_FIRST) {
        bytes_put_u32(b, s->next_key);
        write_frame(snapshot, SNAPSHOT_NEXT_KEY, slice_of(NULL, 0));
    }
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        const struct record_access *key = &CONTAINER_OF(n, struct stored_access, in_access)->fields;
        access_encode(b, key);
        bytes_put_u32(b, key->number);
        write_frame(snapshot, SNAPSHOT_ACCESS, slice_of(NULL, 0));
    }
    for (const struct stored_policy *p = NULL; (p = policy_next(s, p)) != NULL;) {
        policy_encode(b, &p->fields);
        write_frame(snapshot, SNAPSHOT_POLICY, slice_of(NULL, 0));
    }
}

static void
write_trailer(struct snapshot *snapshot)
{
    struct bytes *b = &snapshot->scratch;
    /* The loader would notice a missing queue only after the log has been trimmed. */
    assert(snapshot->counts.queues == snapshot->queue_count);
    bytes_put_u64(b, snapshot->counts.queues);
    bytes_put_u64(b, snapshot->counts.sessions);
    bytes_put_u64(b, snapshot->counts.blocks);
    bytes_put_u64(b, snapshot->counts.messages);
    bytes_put_u64(b, snapshot_digest(snapshot));
    write_frame(snapshot, SNAPSHOT_TRAILER, slice_of(NULL, 0));
    if (snapshot->filled > 0)
        push_filling(snapshot);
    snapshot->is_complete = true;
    snapshot->state->snapshot = NULL;
}

struct snapshot *
snapshot_begin(struct state *s)
{
    assert(s->snapshot == NULL && "a snapshot is already in progress");
    struct snapshot *snapshot = mem_calloc(1, sizeof *snapshot);
    const struct stored_event *newest = events_newest(s);
    snapshot->state = s;
    snapshot->index = s->applied;
    snapshot->frame_digest = digest_frame(s);
    snapshot->max_event = newest == NULL ? 0 : newest->number;
    snapshot->end_queue = s->next_queue;
    snapshot->end_bin = s->trash.next_number;
    snapshot->queue_count = s->queue_count + s->trash.bins.count;
    snapshot->has_uncommitted = s->undo_log != NULL && !undo_log_is_empty(s->undo_log);
    list_init(&snapshot->ready);
    outcomes_erase_noted(s);
    s->snapshot = snapshot;
    s->snapshot_generation++;
    write_header(snapshot, s);
    return snapshot;
}

/* --- Objects --- */

/* Marks an object. Returns true if the caller must write it. */
static bool
mark(const struct snapshot *snapshot, uint32_t *generation)
{
    if (*generation == snapshot->state->snapshot_generation)
        return false;
    *generation = snapshot->state->snapshot_generation;
    return true;
}

void
snapshot_touch_queue(struct snapshot *snapshot, struct queue *q)
{
    if (!mark(snapshot, &q->snapshot_generation))
        return;
    if (q->bin == NULL) {
        write_queue(snapshot, q);
    } else {
        snapshot_bin_put(&snapshot->scratch, q);
        write_frame(snapshot, SNAPSHOT_BIN, slice_of(NULL, 0));
    }
    snapshot->counts.queues++;
    outcomes_snapshot_begin(q);
    snapshot->objects_digest += digest_queue(q);
    q->pins++;
    bytes_put(&snapshot->pending, &q, sizeof(struct queue *));
}

void
snapshot_touch_session(struct snapshot *snapshot, struct session *x)
{
    if (!mark(snapshot, &x->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, x->queue);
    write_session(snapshot, x);
    snapshot->objects_digest += digest_session(x);
}

void
snapshot_touch_producer(struct snapshot *snapshot, struct queue *q, struct producer *p)
{
    if (!mark(snapshot, &p->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, q);
    queue_number_put(&snapshot->scratch, q->number);
    snapshot_producer_put(&snapshot->scratch, p);
    write_frame(snapshot, SNAPSHOT_PRODUCER, slice_of(NULL, 0));
    snapshot->objects_digest += digest_producer(q, p);
}

void
snapshot_touch_schedule(struct snapshot *snapshot, struct schedule *x)
{
    if (!mark(snapshot, &x->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, x->queue);
    snapshot_schedule_put(&snapshot->scratch, x);
    write_frame(snapshot, SNAPSHOT_SCHEDULE, slice_of(NULL, 0));
    snapshot->objects_digest += digest_schedule(x);
}

void
snapshot_touch_subscription(struct snapshot *snapshot, struct subscription *sub)
{
    if (!mark(snapshot, &sub->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, sub->topic);
    snapshot_subscription_put(&snapshot->scratch, sub);
    write_frame(snapshot, SNAPSHOT_SUBSCRIPTION, slice_of(NULL, 0));
    snapshot->objects_digest += digest_subscription(sub);
}

void
snapshot_touch_segment(struct snapshot *snapshot, struct queue *q, struct backlog_segment *g)
{
    if (!mark(snapshot, &g->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, q);
    snapshot_backlog_put(&snapshot->scratch, g);
    write_frame(snapshot, SNAPSHOT_BACKLOG, slice_of(NULL, 0));
    snapshot->objects_digest += digest_backlog_segment(g);
}

void
snapshot_touch_dedup(struct snapshot *snapshot, struct queue *q, struct dedup *d)
{
    if (!mark(snapshot, &d->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, q);
    snapshot_dedup_put(&snapshot->scratch, q, d);
    write_frame(snapshot, SNAPSHOT_DEDUP, slice_of(NULL, 0));
    snapshot->objects_digest += digest_dedup(q, d);
}

void
snapshot_touch_job(struct snapshot *snapshot, struct queue *q, struct job_entry *job)
{
    if (!mark(snapshot, &job->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, q);
    snapshot_job_put(&snapshot->scratch, q, job);
    write_frame(snapshot, SNAPSHOT_JOB, slice_of(NULL, 0));
    snapshot->objects_digest += digest_job(q, job);
}

void
snapshot_touch_event(struct snapshot *snapshot, struct stored_event *e)
{
    if (mark(snapshot, &e->snapshot_generation))
        write_frame(snapshot, SNAPSHOT_EVENT, slice_of(e->bytes, e->size_bytes));
}

void
snapshot_touch(struct snapshot *snapshot, struct message *m)
{
    if (m->fields.durability == 0 || m->state == MESSAGE_NONE ||
        !mark(snapshot, &m->snapshot_generation))
        return;
    snapshot_touch_queue(snapshot, m->queue);
    if (m->state == MESSAGE_UNACKED)
        snapshot_touch_session(snapshot, m->consumer);
    write_message(snapshot, m);
}

bool
snapshot_write_outcomes(struct snapshot *snapshot, struct queue *q)
{
    queue_number_put(&snapshot->scratch, q->number);
    bool has_chunk = outcomes_snapshot_next(q, &snapshot->scratch);
    if (has_chunk)
        write_frame(snapshot, SNAPSHOT_OUTCOMES, slice_of(NULL, 0));
    bytes_clear(&snapshot->scratch);
    snapshot->counts.blocks += has_chunk;
    return has_chunk;
}

void
snapshot_before_rollback(struct snapshot *snapshot)
{
    while (snapshot->has_uncommitted && !snapshot->is_complete)
        (void)snapshot_step(snapshot, UINT32_MAX);
}

/* --- The cursor. Each visit function returns false if q has no further object of its kind --- */

static bool
visit_session(struct snapshot *snapshot, struct queue *q)
{
    struct tree_node *node = tree_lower(&q->session_order, &snapshot->last_number,
                                        snapshot->has_last, session_compare_number);
    if (node == NULL)
        return false;
    struct session *x = CONTAINER_OF(node, struct session, in_session_order);
    snapshot->last_number = x->number;
    snapshot_touch_session(snapshot, x);
    return true;
}

static bool
visit_producer(struct snapshot *snapshot, struct queue *q)
{
    struct producer *p =
        snapshot->has_last ? producer_after(q, snapshot->last_number) : producer_next(q, NULL);
    if (p == NULL)
        return false;
    snapshot->last_number = p->number;
    snapshot_touch_producer(snapshot, q, p);
    return true;
}

static bool
visit_schedule(struct snapshot *snapshot, struct queue *q)
{
    struct schedule *x = schedule_after(q, snapshot->last_number);
    if (x == NULL)
        return false;
    snapshot->last_number = x->number;
    snapshot_touch_schedule(snapshot, x);
    return true;
}

static bool
visit_subscription(struct snapshot *snapshot, struct queue *q)
{
    struct bytes *name = &snapshot->last_name;
    if (q->topic == NULL)
        return false;
    struct subscription *sub =
        snapshot->has_last
            ? topic_subscription_from(q->topic, slice_of(name->data, name->size), true)
            : topic_subscription_next(q->topic, NULL);
    if (sub == NULL)
        return false;
    bytes_clear(name);
    bytes_put_slice(name, sub->fields.queue);
    snapshot_touch_subscription(snapshot, sub);
    return true;
}

static bool
visit_segment(struct snapshot *snapshot, struct queue *q)
{
    struct backlog_segment *g = backlog_file_after(q, snapshot->last_number);
    if (g == NULL)
        return false;
    snapshot->last_number = g->id;
    snapshot_touch_segment(snapshot, q, g);
    return true;
}

/* Visits as many messages as the step allows, which saves a search for each of them. */
static bool
visit_messages(struct snapshot *snapshot, struct queue *q)
{
    const struct tree *ids = snapshot->at == WALK_DEAD ? &q->dead : &q->messages;
    struct tree_node *node =
        snapshot->has_last ? message_ids_lower(ids, &snapshot->last_id, true) : tree_first(ids);
    if (node == NULL)
        return false;
    if (!snapshot->has_last)
        snapshot->max_id = CONTAINER_OF(tree_last(ids), struct message, in_ids)->id;
    for (;; charge(snapshot, SNAPSHOT_OBJECT_BYTES)) {
        struct message *m = CONTAINER_OF(node, struct message, in_ids);
        if (uuid_compare(&m->id, &snapshot->max_id) > 0)
            return false;
        snapshot->last_id = m->id;
        snapshot_touch(snapshot, m);
        node = tree_next(node);
        if (node == NULL ||
            snapshot->work_bytes + SNAPSHOT_OBJECT_BYTES >= snapshot->max_work_bytes)
            return true;
    }
}

static bool
visit_dedup(struct snapshot *snapshot, struct queue *q)
{
    struct dedup *d = dedup_next(q, snapshot->has_last ? &snapshot->last_id : NULL);
    if (d == NULL)
        return false;
    if (!snapshot->has_last)
        snapshot->max_id = CONTAINER_OF(tree_last(&q->dedup_order), struct dedup, in_order)->id;
    if (uuid_compare(&d->id, &snapshot->max_id) > 0)
        return false;
    snapshot->last_id = d->id;
    snapshot_touch_dedup(snapshot, q, d);
    return true;
}

static bool
visit_job(struct snapshot *snapshot, struct queue *q)
{
    struct bytes *hash = &snapshot->last_name;
    struct job_entry *job = job_index_after(q, snapshot->has_last ? hash->data : NULL);
    if (job == NULL)
        return false;
    bytes_clear(hash);
    bytes_put(hash, job->hash, JOB_HASH_BYTES);
    snapshot_touch_job(snapshot, q, job);
    return true;
}

/* Returns the queue that the cursor is in, or NULL if no queue is pending. */
static struct queue *
current_queue(struct snapshot *snapshot)
{
    struct bytes *pending = &snapshot->pending;
    if (snapshot->queue == NULL && pending->size > 0) {
        pending->size -= sizeof(struct queue *);
        memcpy(&snapshot->queue, pending->data + pending->size, sizeof(struct queue *));
        snapshot->at = WALK_SESSIONS;
    }
    return snapshot->queue;
}

static void
release_queue(struct snapshot *snapshot)
{
    queue_unpin(snapshot->state, snapshot->queue);
    snapshot->queue = NULL;
}

/* Visits the next object of the current queue, or releases the queue if there is none. */
static void
step_queue(struct snapshot *snapshot)
{
    static bool (*const visits[WALK_END])(struct snapshot *, struct queue *) = {
        [WALK_SESSIONS] = visit_session,   [WALK_PRODUCERS] = visit_producer,
        [WALK_SCHEDULES] = visit_schedule, [WALK_SUBSCRIPTIONS] = visit_subscription,
        [WALK_SEGMENTS] = visit_segment,   [WALK_MESSAGES] = visit_messages,
        [WALK_DEAD] = visit_messages,      [WALK_DEDUPS] = visit_dedup,
        [WALK_JOBS] = visit_job,           [WALK_OUTCOMES] = snapshot_write_outcomes,
    };
    for (; snapshot->at < WALK_END; snapshot->at++) {
        snapshot->has_last = visits[snapshot->at](snapshot, snapshot->queue);
        if (snapshot->has_last)
            return;
        snapshot->last_number = 0;
    }
    release_queue(snapshot);
}

/* Visits the own fields of the next queue or bin. Returns false if there is none. */
static bool
visit_queue(struct snapshot *snapshot)
{
    struct queue *q = state_queue_resume(snapshot->state, snapshot->next_queue);
    if (q == NULL || q->number >= snapshot->end_queue)
        q = trash_bin_from(snapshot->state, snapshot->next_queue);
    if (q == NULL || q->number >= snapshot->end_bin)
        return false;
    snapshot->next_queue = q->number + 1;
    snapshot_touch_queue(snapshot, q);
    return true;
}

static void
step_events(struct snapshot *snapshot)
{
    const struct stored_event *e = events_after(snapshot->state, snapshot->last_event);
    snapshot->last_event = e == NULL ? snapshot->max_event : e->number;
    if (e != NULL)
        snapshot_touch_event(snapshot, (struct stored_event *)(uintptr_t)e);
}

uint32_t
snapshot_step(struct snapshot *snapshot, uint32_t objects)
{
    snapshot->work_bytes = 0;
    snapshot->max_work_bytes = (uint64_t)objects * SNAPSHOT_OBJECT_BYTES;
    while (!snapshot->is_complete && snapshot->work_bytes < snapshot->max_work_bytes) {
        if (snapshot->last_event < snapshot->max_event)
            step_events(snapshot);
        else if (current_queue(snapshot) != NULL)
            step_queue(snapshot);
        else if (!visit_queue(snapshot))
            write_trailer(snapshot);
        charge(snapshot, SNAPSHOT_OBJECT_BYTES);
    }
    return (uint32_t)min_u64(snapshot->work_bytes / SNAPSHOT_OBJECT_BYTES, UINT32_MAX);
}

uint64_t
snapshot_index(const struct snapshot *snapshot)
{
    return snapshot->index;
}

uint64_t
snapshot_digest(const struct snapshot *snapshot)
{
    return digest_join(snapshot->frame_digest, snapshot->objects_digest);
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
    if (!snapshot->is_complete)
        snapshot->state->snapshot = NULL;
    while (current_queue(snapshot) != NULL)
        release_queue(snapshot);
    bytes_fini(&snapshot->pending);
    bytes_fini(&snapshot->last_name);
    bytes_fini(&snapshot->scratch);
    mem_free(snapshot);
}
