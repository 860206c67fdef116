/* Implements the state operations that page messages out and in.
 *
 * Each operation has two phases. The first phase checks the record against the queue and
 * builds the segment's next manifest entry without changing the state. The second phase moves
 * the messages and installs that entry. The undo log keeps
 * references to old entries, which is why entries are replaced instead of modified. */
#include "queue/backlog/backlog.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/import.h"
#include "queue/jobs/job_index.h"
#include "queue/key_table.h"
#include "queue/message/drops.h"
#include "queue/message/keys.h"
#include "queue/message/ledger.h"
#include "queue/message/move.h"
#include "queue/message/outcomes.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_extremes.h"
#include "queue/topic/envelope.h"
#include "queue/trash/trash.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <assert.h>
#include <string.h>

/* The result of an operation's first phase. */
struct segment_update {
    struct backlog_segment *old; /* The current entry, or NULL for a new segment. */
    /* The entry that replaces `old`, or NULL if the segment is removed. The update owns
     * a reference to it. */
    struct backlog_segment *now;
    struct blob *appended; /* The bytes that a page-out appends, or NULL. Owned. */
    bool keeps_file;       /* True if a bin adopts the removed segment. */
};

static void
update_discard(struct segment_update *update)
{
    backlog_segment_put(update->now);
    blob_put(update->appended);
}

/* Returns a copy of a manifest entry. The copy is not in any tree, and its `gone`
 * bitmap is truncated or extended to gone_bytes bytes. */
static struct backlog_segment *
copy_segment(const struct backlog_segment *g, uint32_t gone_bytes)
{
    struct backlog_segment *copy = mem_calloc(1, sizeof *copy + gone_bytes);
    /* The bitmap can start in the padding at the end of the struct. */
    memcpy(copy, g, offsetof(struct backlog_segment, gone));
    memcpy(copy->gone, g->gone, gone_bytes < g->gone_bytes ? gone_bytes : g->gone_bytes);
    copy->in_segments = copy->in_streams = (struct tree_node){0};
    copy->in_plan = (struct heap_node){0};
    copy->refs = 1;
    copy->charges = charges_copy(g->charges);
    copy->key_table = g->key_table == NULL ? NULL : blob_get(g->key_table);
    copy->gone_bytes = gone_bytes;
    return copy;
}

/* Returns the memory that m counts for when it is resident, like message_cost_bytes().
 * Also works if the body of m is not loaded. */
static uint64_t
resident_cost_bytes(const struct message *m)
{
    return message_fields_blob_bytes(&m->fields) + m->history_bytes + MESSAGE_COST_BYTES;
}

/* Adds a message to a segment's counters if sign is 1. If sign is UINT32_MAX, the unsigned
 * arithmetic subtracts it. */
static void
count_message(struct backlog_counts *left,
              const struct message *m,
              size_t stored_bytes,
              uint32_t sign)
{
    left->messages += sign;
    left->with_ttl += sign * (m->fields.ttl_ms > 0);
    left->with_handle += sign * (m->delivery.lease > 0);
    left->delivered += sign * (m->state == MESSAGE_WAITING && message_own_deliveries(m) > 0);
    left->jobs += sign * message_owns_job_id(m);
    left->dead_for[m->dead_reason] += sign * (m->state == MESSAGE_DEAD);
    left->waiting_bytes += m->state == MESSAGE_DEAD ? 0 : sign * (uint32_t)message_length_bytes(m);
    left->stored_bytes += sign * (uint32_t)stored_bytes;
    left->memory_bytes += sign * (uint32_t)resident_cost_bytes(m);
}

struct backlog_counts
backlog_counts_of(const struct message *m, size_t stored_bytes)
{
    struct backlog_counts counts = {0};
    count_message(&counts, m, stored_bytes, 1);
    return counts;
}

/* --- Installing an entry --- */

static void
report(struct state *s, const struct backlog_change *change)
{
    if (s->backlog_cb != NULL)
        s->backlog_cb(s->backlog_ctx, change);
}

/* Finishes an update whose record has committed. If the update appends to the segment
 * or removes it, calls state.backlog_cb so that the node changes the file. Then
 * releases the appended bytes and the references to the old and new manifest
 * entries. */
static void
commit(struct state *s, struct segment_update *update)
{
    const struct backlog_segment *g = update->now != NULL ? update->now : update->old;
    struct backlog_change change = {.queue = backlog_file_queue(g), .segment = g->id};
    if (update->appended != NULL) {
        change.bytes = update->appended;
        change.offset = g->size_bytes - update->appended->size;
        change.crc = g->crc;
        change.is_stats = backlog_is_stats(g);
    }
    if (update->appended != NULL || (update->now == NULL && !update->keeps_file))
        report(s, &change);
    backlog_segment_put(update->old);
    update_discard(update);
}

/* Installs an update in the manifest and takes ownership of its references. */
static void
install(struct state *s, struct queue *q, struct segment_update *update)
{
    if (s->snapshot != NULL && update->old != NULL)
        snapshot_touch_segment(s->snapshot, q, update->old);
    queue_request_scan(q);
    backlog_swap(s, q, update->old, update->now);
    if (update->now != NULL) {
        update->now->refs++;
        update->now->snapshot_generation = s->snapshot_generation;
    }
    struct undo_record *undo = undo_log_add(s, UNDO_BACKLOG);
    if (undo == NULL) {
        commit(s, update);
        return;
    }
    undo->backlog.queue = q;
    undo->backlog.old = update->old;
    undo->backlog.now = update->now;
    undo->backlog.appended = update->appended;
    undo->backlog.keeps_file = update->keeps_file;
}

static struct segment_update
update_of(const struct undo_record *undo)
{
    return (struct segment_update){undo->backlog.old, undo->backlog.now, undo->backlog.appended,
                                   undo->backlog.keeps_file};
}

void
backlog_commit_undo(struct state *s, const struct undo_record *undo)
{
    struct segment_update update = update_of(undo);
    commit(s, &update);
}

void
backlog_undo(struct state *s, const struct undo_record *undo)
{
    struct segment_update update = update_of(undo);
    backlog_swap(s, undo->backlog.queue, update.now, update.old);
    /* Release the manifest's reference to the new entry. update_discard() releases the
     * undo record's reference. */
    if (update.now != NULL)
        update.now->refs--;
    update_discard(&update);
}

void
backlog_report_deleted(struct state *s, const struct queue *q)
{
    for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
         g = backlog_file_after(q, g->id))
        report(s, &(struct backlog_change){.queue = backlog_file_queue(g), .segment = g->id});
}

/* --- Page-out --- */

bool
backlog_can_page_out(const struct message *m)
{
    bool is_idle =
        m->state == MESSAGE_WAITING || (m->state == MESSAGE_DEAD && m->dead_reason != DEAD_DAMAGED);
    return is_idle && m->fields.durability > 0 && m->body->size <= BACKLOG_MESSAGE_BYTES;
}

bool
backlog_sorts_after(const struct backlog_segment *g, const struct message *m)
{
    if (g->count == 0 || g->stream.kind == BACKLOG_DEAD)
        return true;
    if (g->stream.kind == BACKLOG_WAITING && m->ready_ms != g->last_ready_ms)
        return m->ready_ms > g->last_ready_ms;
    return m->order > g->last_order;
}

bool
backlog_can_append(const struct backlog_segment *g, const struct message *first)
{
    return g->size_bytes < BACKLOG_SEGMENT_BYTES && backlog_sorts_after(g, first);
}

/* Returns true if m, whose message key is `key`, may be stored in a segment of
 * `stream`. The key is passed separately so that m does not need a body. */
static bool
is_in_stream(const struct backlog_stream *stream, const struct message *m, struct slice key)
{
    if ((stream->kind == BACKLOG_DEAD) != (m->state == MESSAGE_DEAD))
        return false;
    if (stream->kind == BACKLOG_WAITING && stream->priority != m->fields.priority)
        return false;
    return stream->key_size == 0 || slice_equal(backlog_stream_key(stream), key);
}

/* Returns the resident message whose id is at this index of the record, or NULL. */
static struct message *
listed_message(const struct queue *q, const struct record_page_out *page, size_t index)
{
    struct uuid id;
    memcpy(id.b, page->ids.data + index * UUID_SIZE, UUID_SIZE);
    return queue_message(q, &id);
}

static void
widen(uint64_t *min, uint64_t *max, uint64_t value)
{
    *min = value < *min ? value : *min;
    *max = value > *max ? value : *max;
}

/* Updates the entry for a message that was just encoded at the end of the segment. */
static void
describe_appended(struct backlog_segment *g, const struct message *m, size_t stored_bytes)
{
    if (g->count == 0) {
        g->front = (struct backlog_front){0, 0, m->ready_ms, m->order, m->id};
        g->min_id = g->max_id = m->id;
        g->min_retained_ms = g->min_ttl_end_ms = UINT64_MAX;
        g->ids_ascend = true;
    } else if (uuid_compare(&m->id, &g->max_id) > 0) {
        g->max_id = m->id;
    } else {
        g->ids_ascend = false;
        if (uuid_compare(&m->id, &g->min_id) < 0)
            g->min_id = m->id;
    }
    widen(&g->min_retained_ms, &g->max_retained_ms, message_retained_since_ms(m));
    widen(&g->min_ttl_end_ms, &g->max_ttl_end_ms, message_own_ttl_end_ms(m));
    g->has_wait_ttl = g->has_wait_ttl || m->fields.ttl_kind != TTL_TOTAL;
    /* The messages of a BACKLOG_ORDERED segment can become ready in any order. */
    g->last_ready_ms = max_u64(g->last_ready_ms, m->ready_ms);
    g->last_order = m->order;
    g->size_bytes += (uint32_t)stored_bytes;
    charges_add(&g->charges, message_account(m->queue, m), (uint32_t)stored_bytes);
    g->count++;
    count_message(&g->left, m, stored_bytes, 1);
}

/* Adds a sample for the segment's last message. If there is no space for it, first removes the
 * sample whose neighbours are closest to each other, which keeps the samples evenly spread. */
static void
add_sample(struct backlog_segment *g)
{
    uint32_t number = g->count - 1;
    if (g->sample_count == BACKLOG_SAMPLES) {
        unsigned densest = 0;
        uint32_t min_gap = UINT32_MAX;
        for (unsigned i = 0; i < BACKLOG_SAMPLES; i++) {
            uint32_t before = i == 0 ? 0 : g->samples[i - 1].number;
            uint32_t after = i + 1 == BACKLOG_SAMPLES ? number : g->samples[i + 1].number;
            if (after - before < min_gap) {
                min_gap = after - before;
                densest = i;
            }
        }
        g->sample_count--;
        memmove(&g->samples[densest], &g->samples[densest + 1],
                (g->sample_count - densest) * sizeof g->samples[0]);
    }
    g->samples[g->sample_count++] = (struct backlog_sample){number, g->last_ready_ms};
}

/* Encodes a message at the end of update->appended and adds it to the new entry. */
static void
append_message(struct segment_update *update, struct bytes *scratch, const struct message *m)
{
    struct backlog_segment *g = update->now;
    bytes_clear(scratch);
    size_t body_at = stored_message_put(scratch, m, g->id, g->size_bytes, g->count);
    size_t done = 0;
    if (m->is_damaged) {
        /* The body was corrupt when this node replayed its log (queue/record/salvage.h). Use
         * the body's original CRC, so that the segment's checksum still matches the
         * PAGE_OUT record. */
        g->crc = crc32c_join(crc32c(g->crc, scratch->data, body_at), m->fields.body_crc,
                             m->fields.body_size);
        done = body_at + m->fields.body_size;
    }
    g->crc = crc32c(g->crc, scratch->data + done, scratch->size - done);
    memcpy(update->appended->data + update->appended->size, scratch->data, scratch->size);
    update->appended->size += (uint32_t)scratch->size;
    describe_appended(g, m, scratch->size);
}

/* Checks the segment and the messages of a PAGE_OUT record, except for their order. Stores an
 * upper bound on their stored size in ret_bytes. Returns a static description of a mismatch, or
 * NULL. */
static const char *
check_page_out(const struct queue *q, const struct record_page_out *page, size_t *ret_bytes)
{
    const struct backlog_segment *g = backlog_find(q, page->segment);
    if (!backlog_stream_fits(q, &page->stream))
        return "the queue cannot have a segment of this stream";
    if (page->offset != (g == NULL ? 0 : g->size_bytes) ||
        (g != NULL && (g->origin != 0 || !backlog_is_same_stream(&g->stream, &page->stream))))
        return "the record does not continue its segment";
    *ret_bytes = 0;
    for (size_t i = 0; i < page->ids.size / UUID_SIZE; i++) {
        const struct message *m = listed_message(q, page, i);
        if (m == NULL)
            return "the record refers to an unknown message";
        if (!backlog_can_page_out(m) || !is_in_stream(&page->stream, m, message_key(m)))
            return "the record pages out a message that does not belong in its segment";
        *ret_bytes += stored_message_size(m);
    }
    return *ret_bytes > BACKLOG_PAGE_BYTES ? "the record pages out too many bytes" : NULL;
}

/* Adds the record's messages to the key table of g. Call it before they are appended. */
static void
extend_key_table(const struct queue *q,
                 const struct record_page_out *page,
                 struct backlog_segment *g)
{
    struct bytes rows = {0};
    struct blob *old = g->key_table;
    for (uint32_t i = 0; i < page->ids.size / UUID_SIZE; i++)
        key_table_put_row(&rows, listed_message(q, page, i), g->count + i);
    g->key_table = key_table_merge(old, &rows);
    *q->work_steps += g->key_table->size / (4 * WORK_STEP_BYTES);
    blob_put(old);
    bytes_fini(&rows);
}

/* Runs the first phase of a page-out. Returns a static description of a mismatch, or NULL. The
 * caller must install or discard *update in either case. */
static const char *
prepare_page_out(const struct queue *q,
                 const struct record_page_out *page,
                 struct segment_update *update)
{
    const struct backlog_segment empty = {
        .queue = q->number, .id = page->segment, .stream = page->stream};
    size_t max_bytes = 0;
    const char *fault = check_page_out(q, page, &max_bytes);
    if (fault != NULL)
        return fault;
    update->old = backlog_find(q, page->segment);
    const struct backlog_segment *base = update->old != NULL ? update->old : &empty;
    update->now = copy_segment(base, base->gone_bytes);
    update->appended = blob_new(max_bytes);
    update->appended->size = 0;
    if (backlog_is_delay_stream(q, &page->stream))
        extend_key_table(q, page, update->now);

    struct bytes scratch = {0};
    size_t count = page->ids.size / UUID_SIZE;
    size_t sample_every = (count + BACKLOG_SAMPLES - 1) / BACKLOG_SAMPLES;
    for (size_t i = 0; i < count; i++) {
        const struct message *m = listed_message(q, page, i);
        if (!backlog_sorts_after(update->now, m)) {
            fault = "the record pages messages out in the wrong order";
            break;
        }
        append_message(update, &scratch, m);
        if ((i + 1) % sample_every == 0)
            add_sample(update->now);
    }
    bytes_fini(&scratch);
    return fault;
}

static const char *
compare_page_out(const struct record_page_out *page, const struct segment_update *update)
{
    return update->appended->size == page->size_bytes && update->now->crc == page->crc
               ? NULL
               : "the paged-out messages differ from those of the leader";
}

static void
finish_page_out(struct state *s,
                struct queue *q,
                const struct record_page_out *page,
                struct segment_update *update)
{
    const uint8_t *stored = update->appended->data;
    uint32_t first = update->old == NULL ? 0 : update->old->count;
    for (uint32_t i = 0; i < page->ids.size / UUID_SIZE; i++, stored += get_u32(stored)) {
        struct message *m = listed_message(q, page, i);
        assert(m != NULL && "the record lists a message twice");
        if (message_owns_job_id(m) && q->bin == NULL)
            job_index_page_out(s, m, page->segment, first + i, get_u32(stored));
        message_unload(s, m);
    }
    install(s, q, update);
}

struct backlog_segment *
backlog_page_out(struct state *s, struct queue *q, struct record_page_out *page)
{
    struct segment_update update = {};
    const char *fault = prepare_page_out(q, page, &update);
    assert(fault == NULL && "the leader chose messages that cannot be paged out");
    page->size_bytes = update.appended->size;
    page->crc = update.now->crc;
    finish_page_out(s, q, page, &update);
    return backlog_find(q, page->segment);
}

void
backlog_apply_page_out(struct state *s, struct queue *q, const struct record_page_out *page)
{
    struct segment_update update = {};
    const char *fault = prepare_page_out(q, page, &update);
    assert(fault == NULL && "the PAGE_OUT record does not match the queue");
    assert(compare_page_out(page, &update) == NULL &&
           "the paged-out messages differ from those of the leader");
    finish_page_out(s, q, page, &update);
}

/* --- Statistics --- */

/* Returns true if a STATS_SEAL record may append to g, which is NULL for a new segment. */
static bool
accepts_stats(const struct backlog_segment *g)
{
    return g == NULL || (backlog_is_stats(g) && g->size_bytes < BACKLOG_SEGMENT_BYTES);
}

void
backlog_append_stats(
    struct state *s, struct queue *q, uint64_t id, struct blob *block, uint64_t now_ms)
{
    const struct backlog_segment empty = {
        .queue = q->number, .id = id, .stream.kind = BACKLOG_STATS};
    struct message m = {.queue = q,
                        .state = MESSAGE_WAITING,
                        .fields = message_fields_default(),
                        .ready_ms = now_ms,
                        .body = block};
    m.fields.type = BODY_BINARY;
    m.fields.received_ms = now_ms;
    m.fields.body_size = block->size;
    m.fields.body_crc = crc32c(0, block->data, block->size);

    struct segment_update update = {.old = backlog_find(q, id)};
    struct bytes scratch = {0};
    assert(accepts_stats(update.old) && "the STATS_SEAL record does not match its segment");
    update.now = copy_segment(update.old != NULL ? update.old : &empty, 0);
    update.appended = blob_new(stored_message_size(&m));
    update.appended->size = 0;
    append_message(&update, &scratch, &m);
    s->work_steps += block->size / WORK_STEP_BYTES;
    install(s, q, &update);
    bytes_fini(&scratch);
    blob_put(block);
}

/* --- Page-in --- */

/* Returns how many messages remain in the segment with a number below `end`. */
static uint32_t
count_remaining_before(const struct backlog_segment *g, uint32_t end)
{
    uint32_t count = 0;
    for (uint32_t number = g->front.number; number < end; number++)
        count += backlog_has_message(g, number);
    return count;
}

/* Removes the record's messages from the new entry's counters, and marks those that lie
 * after the new front in its `gone` bitmap. Returns a static description of a mismatch,
 * or NULL. */
static const char *
remove_paged_in(const struct record_page_in *page, struct segment_update *update)
{
    struct backlog_segment *g = update->now;
    struct stored_message stored;
    struct slice rest = page->messages;
    uint32_t before_front = 0;
    while (stored_message_next(&rest, page->segment, &stored) == ST_OK) {
        if (!backlog_has_message(update->old, stored.number) ||
            !is_in_stream(&g->stream, &stored.message, stored.key))
            return "the record pages in a message that is not in its segment";
        count_message(&g->left, &stored.message, stored.encoded.size, UINT32_MAX);
        if (stored.number < page->front.number)
            before_front++;
        else
            g->gone[stored.number / 8] |= (uint8_t)(1u << stored.number % 8);
    }
    return before_front == count_remaining_before(update->old, page->front.number)
               ? NULL
               : "the record moves a segment's front past a remaining message";
}

/* Runs the first phase of a page-in. Returns a static description of a mismatch, or NULL. The
 * caller must install or discard *update in either case. */
static const char *
prepare_page_in(const struct queue *q,
                const struct record_page_in *page,
                struct segment_update *update)
{
    struct backlog_segment *old = backlog_find(q, page->segment);
    if (old == NULL || backlog_is_stats(old))
        return "the record refers to an unknown segment";
    if (page->front.number < old->front.number || page->front.number > old->count)
        return "the record moves a segment's front out of its range";
    update->old = old;
    update->now = copy_segment(old, (old->count + 7) / 8);
    const char *fault = remove_paged_in(page, update);
    if (fault != NULL)
        return fault;

    struct backlog_segment *g = update->now;
    g->front = page->front;
    if (g->ids_ascend && uuid_compare(&g->front.id, &g->min_id) > 0)
        g->min_id = g->front.id;
    if (g->left.messages > 0 && g->left.messages < g->count - g->front.number)
        return backlog_segment_is_valid(g) ? NULL : "the segment's counters are wrong";
    /* No message after the front has left, so the entry needs no bitmap. */
    update->now = g->left.messages == 0 ? NULL : copy_segment(g, 0);
    backlog_segment_put(g);
    return update->now == NULL || backlog_segment_is_valid(update->now)
               ? NULL
               : "the segment's counters are wrong";
}

static struct message *
make_resident(struct state *s, struct queue *q, const struct stored_message *stored)
{
    struct message *m = stored_message_load(s, q, stored);
    struct message_position position = message_position(m);
    position.is_uncounted = true;
    m->state = MESSAGE_NONE;
    /* A snapshot in progress already includes this message, so it must skip the new
     * resident copy. */
    m->snapshot_generation = s->snapshot_generation;
    s->has_damaged = s->has_damaged || m->is_damaged;
    message_move(s, m, &position, NULL);
    return m;
}

/* Returns true if a task has moved one of two copies here from another queue. The task could not
 * see the paged-out copy, and has reported that its message arrived. */
static bool
is_either_transferred(struct state *s,
                      const struct message *resident,
                      const struct stored_message *stored)
{
    struct message *copy = stored_message_load(s, resident->queue, stored);
    bool is_transferred = msg_history_has(copy, MSG_HISTORY_TRANSFERRED) ||
                          msg_history_has(resident, MSG_HISTORY_TRANSFERRED);
    stored_message_unload(s, copy);
    return is_transferred;
}

/* Gives a stored message an unused id if a different resident message of q has its id. Returns
 * false if the same message is already resident, in which case the caller must discard the stored
 * one. */
static bool
claim_id(struct state *s, const struct queue *q, struct stored_message *entry)
{
    struct message *stored = &entry->message;
    const struct message *resident = queue_message(q, &stored->id);
    /* Two messages with the same id and source queue are duplicates. However,
     * IMPORT_MISSING_QUEUE means that the source queue is unknown, so two messages with
     * that value may come from different queues. A dead letter is not delivered, so it cannot take
     * the place of a waiting copy. */
    if (resident != NULL && (resident->state != MESSAGE_DEAD || stored->state == MESSAGE_DEAD) &&
        stored->delivery.source_queue != IMPORT_MISSING_QUEUE &&
        resident->delivery.source_queue == stored->delivery.source_queue &&
        !is_either_transferred(s, resident, entry))
        return false;
    if (resident != NULL)
        raise_max_id(&s->max_untracked_id, &stored->id);
    uint8_t *random_bits = stored->id.b + SUBSCRIPTION_MASK_AT;
    /* Try the next few ids first, and then advance by a step that differs for each message
     * (double hashing). With a fixed step, the work for messages with the same id would be
     * quadratic. The step is an odd number, so the loop never tries an id twice with it. */
    const uint32_t consecutive_max = 16;
    uint32_t step = (uint32_t)(stored->order * UINT64_C(0x9e3779b97f4a7c15) >> 32) | 1;
    for (uint32_t i = 0; queue_message(q, &stored->id) != NULL; i++)
        put_u32(random_bits, get_u32(random_bits) + (i < consecutive_max ? 1 : step));
    return true;
}

struct message *
backlog_make_resident(struct state *s, struct queue *q, struct stored_message *stored)
{
    if (claim_id(s, q, stored))
        return make_resident(s, q, stored);
    ledger_add(s, q, &(struct ledger){.removed[REMOVED_MERGED] = 1});
    return NULL;
}

void
backlog_page_in(struct state *s,
                struct queue *q,
                const struct record_page_in *page,
                void (*resident_cb)(void *ctx, struct message *m),
                void *ctx)
{
    struct segment_update update = {};
    struct stored_message stored;
    struct slice rest = page->messages;
    const char *fault = prepare_page_in(q, page, &update);
    assert(fault == NULL && "the PAGE_IN record does not match its segment");
    install(s, q, &update);
    while (stored_message_next(&rest, page->segment, &stored) == ST_OK) {
        if (stored.job.size > 0 && job_index_is_released(q, page->segment, stored.number))
            stored.message.delivery.has_lost_job_id = true;
        struct message *m = backlog_make_resident(s, q, &stored);
        if (m == NULL) /* The discarded copy may have held its key back. */
            keys_segment_changed(q, stored.key);
        else if (resident_cb != NULL)
            resident_cb(ctx, m);
    }
}

/* --- Deleting one message --- */

/* Flips a message's bit in the `gone` bitmap and sets the counters. The entry changes in place,
 * because the undo log would otherwise hold a copy of the bitmap for each deletion. */
static void
flip_gone(struct state *s,
          struct queue *q,
          struct backlog_segment *g,
          uint32_t number,
          const struct backlog_counts *left)
{
    backlog_swap(s, q, g, NULL);
    g->gone[number / 8] ^= (uint8_t)(1u << number % 8);
    g->left = *left;
    backlog_swap(s, q, NULL, g);
}

void
backlog_delete_message(struct state *s,
                       struct queue *q,
                       uint64_t segment,
                       uint32_t number,
                       const struct backlog_counts *counts)
{
    struct backlog_segment *g = backlog_find(q, segment);
    struct backlog_counts left = g->left;
    if (--left.messages == 0) {
        install(s, q, &(struct segment_update){.old = g});
        return;
    }
    if (number / 8 >= g->gone_bytes) {
        install(s, q,
                &(struct segment_update){.old = g, .now = copy_segment(g, (g->count + 7) / 8)});
        g = backlog_find(q, segment);
    }
    if (s->snapshot != NULL)
        snapshot_touch_segment(s->snapshot, q, g);
    struct undo_record *undo = undo_log_add(s, UNDO_PAGED_GONE);
    if (undo != NULL) {
        undo->paged_gone.queue = q;
        undo->paged_gone.segment = g;
        undo->paged_gone.number = number;
        undo->paged_gone.old_left = g->left;
    }
    left.with_ttl -= counts->with_ttl;
    left.with_handle -= counts->with_handle;
    left.delivered -= counts->delivered;
    left.jobs -= counts->jobs;
    left.waiting_bytes -= counts->waiting_bytes;
    left.stored_bytes -= counts->stored_bytes;
    left.memory_bytes -= counts->memory_bytes;
    flip_gone(s, q, g, number, &left);
}

void
backlog_undo_delete(struct state *s, const struct undo_record *undo)
{
    flip_gone(s, undo->paged_gone.queue, undo->paged_gone.segment, undo->paged_gone.number,
              &undo->paged_gone.old_left);
}

/* --- Dropping segments --- */

/* Counts the remaining messages of g as message_remove() would count each of them. */
static void
count_dropped(struct ledger *change, const struct backlog_segment *g, enum removal_reason reason)
{
    if (backlog_is_stats(g))
        return;
    uint32_t undelivered = reason == REMOVED_EXPIRED && g->stream.kind != BACKLOG_DEAD
                               ? g->left.messages - g->left.delivered
                               : 0;
    change->removed[REMOVED_EXPIRED_UNDELIVERED] += undelivered;
    change->removed[outcome_ledger_reason((uint8_t)reason)] += g->left.messages - undelivered;
}

/* Adds a copy of the entry g to a bin. A bin delivers nothing, so the copy needs no key table. */
static void
adopt(struct state *s, struct queue *bin, const struct backlog_segment *g, uint64_t next_order)
{
    struct backlog_segment *copy = copy_segment(g, g->gone_bytes);
    copy->queue = bin->number;
    copy->origin = g->queue;
    copy->leader = (struct backlog_leader_fields){.append_batch = g->leader.append_batch,
                                                  .used_ms = s->outcomes.entry_ms};
    blob_put(copy->key_table);
    mem_free(copy->charges);
    copy->key_table = NULL;
    copy->charges = NULL;
    charges_add(&copy->charges, 0, copy->size_bytes);
    ledger_add(s, bin, &(struct ledger){.entered = g->left.messages});
    bin->next_order = max_u64(bin->next_order, next_order);
    bin->bin->adoptions++;
    install(s, bin, &(struct segment_update){.now = copy});
}

void
backlog_discard(struct state *s, struct queue *q, struct backlog_segment *g, enum trash_cause cause)
{
    struct queue *bin = trash_bin_for_segment(s, q, g, cause);
    if (bin != NULL)
        adopt(s, bin, g, q->next_order);
    install(s, q, &(struct segment_update){.old = g, .keeps_file = bin != NULL});
}

void
backlog_drop(struct state *s, struct queue *q, struct slice ids, enum removal_reason reason)
{
    struct ledger change = {0};
    stats_extremes_note(s, q);
    for (size_t at = 0; at < ids.size; at += sizeof(uint64_t)) {
        struct backlog_segment *g = backlog_find(q, get_u64(ids.data + at));
        assert(g != NULL && "the record drops an unknown segment");
        count_dropped(&change, g, reason);
        if (!backlog_is_stats(g))
            drops_count_segment(s, q, g, reason);
        backlog_discard(s, q, g, trash_cause_of(reason));
    }
    ledger_add(s, q, &change);
}

const char *
backlog_mismatch(const struct queue *q, const struct record *record)
{
    struct segment_update update = {};
    const char *fault = NULL;
    if (record->type == RECORD_PAGE_OUT) {
        fault = prepare_page_out(q, &record->page_out, &update);
        if (fault == NULL)
            fault = compare_page_out(&record->page_out, &update);
    } else if (record->type == RECORD_PAGE_IN) {
        fault = prepare_page_in(q, &record->page_in, &update);
    } else if (record->type == RECORD_STATS_SEAL) {
        if (!accepts_stats(backlog_find(q, record->stats_segment)))
            fault = "the record does not continue its segment";
    } else {
        for (size_t at = 0; at < record->segments.size; at += sizeof(uint64_t))
            if (backlog_find(q, get_u64(record->segments.data + at)) == NULL)
                fault = "the record refers to an unknown segment";
    }
    update_discard(&update);
    return fault;
}

/* --- Building a PAGE_IN record --- */

void
page_in_begin(struct page_in_builder *builder,
              const struct backlog_segment *g,
              uint64_t allowed_bytes)
{
    *builder = (struct page_in_builder){.page = {.segment = g->id, .front = g->front},
                                        .allowed_bytes = allowed_bytes};
}

bool
page_in_add(struct page_in_builder *builder,
            const struct backlog_segment *g,
            const struct stored_message *stored,
            bool is_wanted)
{
    const struct message *m = &stored->message;
    struct backlog_front *front = &builder->page.front;
    bool is_there = backlog_has_message(g, stored->number);
    bool fits = builder->count < BACKLOG_PAGE_MESSAGES &&
                builder->messages.size + stored->encoded.size <= BACKLOG_PAGE_BYTES;
    uint64_t max_bytes = message_max_cost_bytes(message_fields_blob_bytes(&m->fields), true);
    bool is_taken = is_there && is_wanted && fits;
    if (is_taken && max_bytes > builder->allowed_bytes) {
        builder->refused_bytes = max_bytes;
        is_taken = false;
    }
    if (is_taken) {
        builder->allowed_bytes -= max_bytes;
        bytes_put_slice(&builder->messages, stored->encoded);
        builder->page.messages = slice_of(builder->messages.data, builder->messages.size);
        builder->count++;
        builder->memory_bytes += resident_cost_bytes(m);
    }
    if (stored->number == front->number) {
        *front =
            (struct backlog_front){stored->offset, stored->number, m->ready_ms, m->order, m->id};
        if (is_taken || !is_there) {
            front->offset += (uint32_t)stored->encoded.size;
            front->number++;
            front->order++;
        }
    }
    return is_taken || !is_there || !is_wanted;
}

bool
page_in_has_effect(const struct page_in_builder *builder, const struct backlog_segment *g)
{
    const struct backlog_front *front = &builder->page.front;
    return builder->count > 0 || front->number != g->front.number ||
           front->ready_ms != g->front.ready_ms || front->order != g->front.order;
}
