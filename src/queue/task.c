/* Maintains the task list of a queue, selects the messages of a task, and encodes
 * tasks. */
#include "queue/task.h"

#include "base/mem.h"
#include "queue/index.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/origin.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/trash/bin_notes.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

/* The encoded text size of a redrive that has no text filter. */
#define NO_TEXT             UINT16_MAX
/* The flags that end the selection of a stored task. */
#define FLAG_FORBIDS_EXPIRY 1
#define FLAG_AS_OF          2
#define FLAG_INCLUDES_DLQ   4
#define FLAG_GOES_FIRST     8
#define FLAG_HAS_GAP        16
#define RESTORE_FLAGS       (FLAG_INCLUDES_DLQ | FLAG_GOES_FIRST | FLAG_HAS_GAP)

static uint32_t
count_tasks(const struct queue *q)
{
    return q->tasks == NULL ? 0 : q->tasks->count;
}

const struct queue_task *
task_by_age(const struct queue *q, uint32_t age)
{
    return age < count_tasks(q) ? &q->tasks->all[q->tasks->count - 1 - age] : NULL;
}

const struct queue_task *
task_by_id(const struct queue *q, const struct uuid *id)
{
    for (uint32_t i = 0; i < count_tasks(q); i++)
        if (uuid_compare(&q->tasks->all[i].id, id) == 0)
            return &q->tasks->all[i];
    return NULL;
}

const struct queue_task *
task_running(const struct queue *q, enum task_kind kind)
{
    for (uint32_t i = 0; i < count_tasks(q); i++)
        if (q->tasks->all[i].kind == kind && q->tasks->all[i].state == TASK_RUNNING)
            return &q->tasks->all[i];
    return NULL;
}

bool
queue_is_importing(const struct queue *q)
{
    return task_running(q, TASK_IMPORT) != NULL;
}

bool
queue_awaits_undo(const struct queue *q)
{
    const struct queue_task *task = task_running(q, TASK_RESTORE);
    return task != NULL && task->restore.goes_first;
}

uint64_t
task_next_order(const struct queue_task *task, const struct queue *to, uint32_t uncounted)
{
    return task != NULL && task->restore.goes_first && to->number == task->target
               ? 1 + task->moved + uncounted
               : to->next_order;
}

const struct queue *
task_source(const struct state *s, const struct queue *q, enum task_kind kind)
{
    const struct queue_task *restore = kind == TASK_RESTORE ? task_running(q, kind) : NULL;
    const struct queue *other = restore != NULL        ? state_queue(s, restore->restore.bin)
                                : kind == TASK_REDRIVE ? queue_dead_target(s, q)
                                                       : NULL;
    return other == NULL ? q : other;
}

const struct queue *
task_restore_bin(const struct state *s, const struct task_restore *restore, uint64_t number)
{
    for (const struct queue *bin = trash_bin_from(s, number);
         bin != NULL && bin->number <= restore->last_bin; bin = trash_bin_after(bin))
        if ((bin_source_hash(bin) == restore->source_hash ||
             (restore->includes_dlq && bin_is_of_dlq(bin, restore->source_hash))) &&
            (restore->orderer == 0 || restore->orderer == bin->bin->orderer))
            return bin;
    return NULL;
}

struct message *
task_message(const struct state *s,
             const struct queue *q,
             enum task_kind kind,
             const struct uuid *id)
{
    struct message *m = kind == TASK_RESTORE ? NULL : queue_message(q, id);
    return m != NULL && m->state == MESSAGE_DEAD ? m : queue_message(task_source(s, q, kind), id);
}

/* Returns the time of m that must precede task->before_ms, unless the task is a redrive. A move that
 * is limited to the messages of an earlier dry run skips those that have returned from a consumer
 * since then. Any other move has a before_ms after its start. */
static uint64_t
selection_ms(const struct queue_task *task, const struct message *m)
{
    bool is_by_arrival = task->kind == TASK_MOVE && task->before_ms > task->started_ms;
    return is_by_arrival ? msg_history_arrival_ms(m) : msg_history_changed_ms(m);
}

bool
promote_scope_includes(enum promote_scope scope, const struct message *m)
{
    return scope == PROMOTE_ANY || (scope == PROMOTE_RETRYING) == (message_own_deliveries(m) > 0);
}

bool
task_selects(const struct queue_task *task, const struct message *m)
{
    struct record_bulk rule = {
        .states = BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT |
                  (task->kind == TASK_REDRIVE || task->kind == TASK_RESTORE ? BULK_STATE_DEAD : 0),
        .key = slice_of(task->key, task->key_size),
    };
    const struct slice text = slice_of(task->text, task->text_size);
    uint64_t since_ms = selection_ms(task, m);
    if (task_returns_forwarded(task) &&
        !origin_matches(m,
                        slice_from_text(task->target == m->queue->number ? "" : task->target_name)))
        return false;
    if (!promote_scope_includes(task->scope, m))
        return false;
    if (task->kind == TASK_REDRIVE &&
        (task->reasons >> msg_history_dead_reason(m, &since_ms) & 1) == 0 && task->reasons != 0)
        return false;
    return since_ms < task->before_ms && bulk_matches(&rule, m) &&
           (!task->has_text || msg_history_has_text(m, &text));
}

bool
task_matches(const struct queue_task *task, const struct message *m)
{
    return (m->state == MESSAGE_WAITING || m->state == MESSAGE_DEAD) &&
           (m->fields.durability > 0 || task->kind == TASK_PROMOTE) && !m->is_damaged &&
           task_selects(task, m);
}

const char *
task_kind_name(enum task_kind kind)
{
    static const char *const names[] = {
        [TASK_REDRIVE] = "redrive",       [TASK_MOVE] = "move",     [TASK_REPLAY] = "replay",
        [TASK_DRY_REPLAY] = "dry-replay", [TASK_IMPORT] = "import", [TASK_PROMOTE] = "promote",
        [TASK_RESTORE] = "restore",
    };
    return names[kind];
}

const char *
task_state_name(enum task_state state)
{
    static const char *const names[] = {
        [TASK_RUNNING] = "running",
        [TASK_FINISHED] = "finished",
        [TASK_CANCELLED] = "cancelled",
        [TASK_FAILED] = "failed",
    };
    return names[state];
}

struct queue *
task_destination(const struct state *s, const struct queue_task *task, const struct message *m)
{
    if (task->kind == TASK_RESTORE) {
        struct queue *to = state_queue(s, task->target);
        return to != NULL && task->restore.includes_dlq && m->queue->bin != NULL &&
                       bin_is_of_dlq(m->queue, task->restore.source_hash)
                   ? queue_dead_target(s, to)
                   : to;
    }
    if (m->state == MESSAGE_DEAD || task->kind == TASK_PROMOTE)
        return m->queue;
    if (task_returns_forwarded(task))
        return origin_queue(m);
    return task->target != 0 ? state_queue(s, task->target)
                             : origin_source_queue(s, m->delivery.source_queue);
}

/* --- State operations --- */

void
task_set(struct state *s, struct queue *q, const struct queue_task *task)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    queue_request_scan(q);
    /* A follower has not counted the messages of durability 0. If it becomes the leader, it must not
     * give a later message an order number that the task selects. */
    if (q->next_order < task->as_of.order)
        q->next_order = task->as_of.order;
    if (task->restore.goes_first)
        q->next_order = max_u64(q->next_order, UNDO_ORDERS);
    const struct queue_task *old = task_by_id(q, &task->id);
    assert((task->state != TASK_RUNNING || task_running(q, task->kind) == old) &&
           "the record starts a second task of the same kind");
    uint32_t count = count_tasks(q);
    bool needs_eviction = old == NULL && count == TASKS_RETAINED;
    struct task_list *tasks = mem_alloc(sizeof *tasks + (count + 1) * sizeof *task);
    tasks->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct queue_task *stored = &q->tasks->all[i];
        /* The import that created a topic has its origin (import_origin_ms()). */
        bool is_kept = i == 0 && stored->kind == TASK_IMPORT;
        if (needs_eviction && stored->state != TASK_RUNNING && !is_kept)
            needs_eviction = false;
        else
            tasks->all[tasks->count++] = stored == old ? *task : *stored;
    }
    if (old == NULL)
        tasks->all[tasks->count++] = *task;
    struct undo_record *undo = undo_log_add(s, UNDO_TASKS);
    if (undo != NULL) {
        undo->tasks.queue = q;
        undo->tasks.old = q->tasks;
    } else {
        mem_free(q->tasks);
    }
    q->tasks = tasks;
    index_update_tasks(s, q);
}

void
task_count(struct state *s,
           struct queue *q,
           const struct queue_task *task,
           uint32_t moved,
           uint32_t merged)
{
    struct queue_task next = *task;
    next.moved += moved;
    next.merged += merged;
    /* The initial total can be too low, because more messages can arrive in the
     * millisecond in which the task started. */
    if (next.total < next.moved)
        next.total = next.moved;
    task_set(s, q, &next);
}

void
task_step(struct state *s, struct queue *q, const struct record_task_step *step, uint64_t now_ms)
{
    /* The promotion of a single message has no stored task. */
    static const struct queue_task single = {.kind = TASK_PROMOTE, .state = TASK_RUNNING};
    const struct queue_task *task = task_by_id(q, &step->id);
    if (task == NULL && uuid_is_zero(&step->id))
        task = &single;
    assert(task != NULL && task->state == TASK_RUNNING &&
           "the record refers to a task that is not running");
    struct reader moves = reader_of(step->moves);
    uint32_t moved = 0;
    uint32_t merged = 0;
    for (; reader_left(&moves) > 0; moved++) {
        struct uuid id;
        read_copy(&moves, id.b, UUID_SIZE);
        struct message *m = task_message(s, q, task_scan_kind(task), &id);
        struct queue *to = m == NULL ? NULL : task_destination(s, task, m);
        assert(to != NULL && "the task step refers to an unknown message or queue");
        merged += to != m->queue && !queue_id_is_free(to, &id);
        if (task->kind == TASK_PROMOTE)
            message_promote(s, m, read_u64(&moves), now_ms);
        else
            message_redrive(s, m, to, read_u64(&moves), now_ms);
    }
    if (task != &single)
        task_count(s, q, task, moved, merged);
}

void
task_feed(struct state *s, struct queue *q, const struct record_feed *feed)
{
    const struct queue_task *running = task_by_id(q, &feed->task);
    assert(running != NULL && running->state == TASK_RUNNING &&
           (task_is_replay(running->kind) || running->kind == TASK_RESTORE) &&
           "the record refers to a replay or restore that is not running");
    struct queue_task task = *running;
    struct queue *bin = task.kind == TASK_RESTORE ? state_queue(s, task.restore.bin) : NULL;
    if (bin != NULL) {
        /* The total has counted the messages that do not pass the subscription's filter. */
        uint64_t skipped = excess_u64(bin_advance_lag(s, bin, q, feed->cursor), feed->count);
        task.total -= task.max == 0 ? min_u64(skipped, task.total) : 0;
    } else if (task.kind != TASK_RESTORE) {
        task.cursor = feed->cursor;
    }
    task_count(s, q, &task, feed->count, 0);
}

void
task_set_daily(struct state *s, struct queue *q, const struct daily_tasks *counts)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    queue_request_scan(q);
    UNDO_SAVE(s, q->daily_tasks);
    q->daily_tasks = *counts;
}

/* --- Encoding --- */

static void
code_daily(struct record_codec c, struct daily_tasks *counts)
{
    CODE_U32(c, counts->day);
    CODE_U32(c, counts->replays);
    CODE_U32(c, counts->redrives);
}

void
task_daily_encode(struct bytes *out, const struct daily_tasks *counts)
{
    code_daily(ENCODER(out), (struct daily_tasks *)counts);
}

void
task_daily_decode(struct reader *r, struct daily_tasks *ret_counts)
{
    code_daily(DECODER(r), ret_counts);
    if (ret_counts->day == 0)
        r->bad = true;
}

static void
code_import(struct record_codec c, struct task_import *import)
{
    CODE_U64(c, import->origin_ms);
    CODE_U64(c, import->last_ms);
    CODE_U64(c, import->skipped_from);
    CODE_U64(c, import->missed);
    code_bool(c, &import->is_move);
}

static void
code_condition(struct record_codec c, uint8_t text[LIMIT_MATCH_BYTES], uint16_t *size)
{
    CODE_U16(c, *size);
    if (code_require(c, *size <= LIMIT_MATCH_BYTES))
        code_raw(c, text, *size);
}

static void
code_selection(struct record_codec c, struct queue_task *task)
{
    CODE_U32(c, task->max);
    uint16_t text_size = task->has_text ? task->text_size : NO_TEXT;
    CODE_U16(c, text_size);
    if (c.is_decoding && text_size != NO_TEXT) {
        task->has_text = true;
        task->text_size = text_size;
    }
    if (code_require(c, task->text_size <= sizeof task->text))
        code_raw(c, task->text, task->text_size);
    code_condition(c, task->match.text, &task->match.text_size);
    code_condition(c, task->match.attribute, &task->match.attribute_size);
    uint8_t flags = (task->forbids_expiry ? FLAG_FORBIDS_EXPIRY : 0) |
                    (task->as_of.before_ms != 0 ? FLAG_AS_OF : 0) |
                    (task->restore.includes_dlq ? FLAG_INCLUDES_DLQ : 0) |
                    (task->restore.goes_first ? FLAG_GOES_FIRST : 0) |
                    (task->restore.has_gap ? FLAG_HAS_GAP : 0);
    CODE_U8(c, flags);
    code_require(c, flags <= (FLAG_FORBIDS_EXPIRY | FLAG_AS_OF | RESTORE_FLAGS));
    if ((flags & RESTORE_FLAGS) != 0 && code_require_version(c, TRASH_DEFINITIONS_SINCE) &&
        c.is_decoding) {
        task->restore.includes_dlq = (flags & FLAG_INCLUDES_DLQ) != 0;
        task->restore.goes_first = (flags & FLAG_GOES_FIRST) != 0;
        task->restore.has_gap = (flags & FLAG_HAS_GAP) != 0;
    }
    if (c.is_decoding)
        task->forbids_expiry = (flags & FLAG_FORBIDS_EXPIRY) != 0;
    if ((flags & FLAG_AS_OF) != 0 && code_require_version(c, TASK_AS_OF_SINCE)) {
        CODE_U64(c, task->as_of.before_ms);
        CODE_U64(c, task->as_of.order);
        code_uuid(c, &task->as_of.last);
        code_require(c, task->as_of.before_ms != 0);
    }
}

static void
code_task(struct record_codec c, struct queue_task *task)
{
    code_uuid(c, &task->id);
    CODE_U8(c, task->kind);
    CODE_U8(c, task->state);
    CODE_U16(c, task->failure);
    CODE_U32(c, task->rate);
    CODE_U64(c, task->started_ms);
    CODE_U64(c, task->ended_ms);
    CODE_U64(c, task->moved);
    CODE_U64(c, task->total);
    CODE_U64(c, task->before_ms);
    CODE_QUEUE_NUMBER(c, task->target);
    CODE_U8(c, task->reasons);
    CODE_U8(c, task->key_size);
    size_t name_size = strlen(task->target_name);
    CODE_U8(c, name_size);
    if (!code_require(c,
                      task->key_size <= sizeof task->key && name_size < sizeof task->target_name))
        return;
    code_raw(c, task->key, task->key_size);
    code_raw(c, task->target_name, name_size);
    code_require(c, strlen(task->target_name) == name_size);
    code_credential(c, &task->credential);
    if (task_has_cursor(task->kind)) {
        CODE_U64(c, task->from_ms);
        code_cursor(c, &task->cursor);
        CODE_QUEUE_NUMBER(c, task->topic);
    } else {
        CODE_U64(c, task->merged);
        for (unsigned i = 0; i < REMAINING_KINDS; i++)
            CODE_U64(c, task->remaining[i]);
    }
    if (task->kind == TASK_IMPORT) {
        code_import(c, &task->import);
        CODE_U64(c, task->remaining[REMAINING_ARCHIVED]);
        if (task->before_ms != 0)
            CODE_U64(c, task->import.past_offset_ms);
    }
    if (task->kind == TASK_PROMOTE)
        CODE_U8(c, task->scope);
    if (task->kind == TASK_RESTORE && code_require_version(c, TRASH_SINCE)) {
        CODE_QUEUE_NUMBER(c, task->restore.bin);
        CODE_QUEUE_NUMBER(c, task->restore.last_bin);
        CODE_U64(c, task->restore.source_hash);
        CODE_SINCE(c, TRASH_STATUS_SINCE, CODE_U32, task->restore.orderer);
    }
    if (!task_has_cursor(task->kind))
        code_selection(c, task);
}

void
task_encode(struct bytes *out, const struct queue_task *task)
{
    code_task(ENCODER(out), (struct queue_task *)task);
}

void
task_decode(struct reader *r, struct queue_task *ret_task)
{
    memset(ret_task, 0, sizeof *ret_task);
    code_task(DECODER(r), ret_task);
    r->bad = r->bad || !record_task_is_valid(ret_task);
}

void
task_move_encode(struct bytes *moves, const struct uuid *id, uint64_t order)
{
    assert(moves->size < TASK_STEP_MESSAGES * TASK_MOVE_BYTES);
    bytes_put(moves, id->b, UUID_SIZE);
    bytes_put_u64(moves, order);
}

enum status
snapshot_task_get(struct state *s, struct queue *q, struct reader *r)
{
    struct queue_task task;
    task_decode(r, &task);
    if (!reader_done(r) || q == NULL || count_tasks(q) == TASKS_RETAINED ||
        task_by_id(q, &task.id) != NULL ||
        (task.state == TASK_RUNNING && task_running(q, task.kind) != NULL))
        return ST_CORRUPT;
    task_set(s, q, &task);
    return ST_OK;
}

uint64_t
digest_tasks(uint64_t h, const struct queue *q)
{
    /* A later field is mixed in only if it is used (F4 in queue/record/format_version.h). */
    struct bytes all = {.version = TRASH_SINCE};
    if (q->tasks == NULL && q->daily_tasks.day == 0)
        return h;
    task_daily_encode(&all, &q->daily_tasks);
    for (uint32_t i = 0; i < count_tasks(q); i++)
        task_encode(&all, &q->tasks->all[i]);
    return digest_mix_and_free(h, &all);
}
