/* Maintains the task list of a queue, selects the messages of a task, and encodes
 * tasks. */
#include "queue/task.h"

#include "base/mem.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/record/record_check.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

/* The encoded text size of a redrive that has no text filter. */
#define NO_TEXT UINT16_MAX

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

const struct queue *
task_source(const struct state *s, const struct queue *q, enum task_kind kind)
{
    const struct queue *dlq = kind == TASK_REDRIVE ? queue_dead_target(s, q) : NULL;
    return dlq == NULL ? q : dlq;
}

struct message *
task_message(const struct state *s,
             const struct queue *q,
             enum task_kind kind,
             const struct uuid *id)
{
    struct message *m = queue_message(q, id);
    return m != NULL && m->state == MESSAGE_DEAD ? m : queue_message(task_source(s, q, kind), id);
}

bool
task_selects(const struct queue_task *task, const struct message *m)
{
    struct record_bulk rule = {
        .states = BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT |
                  (task->kind == TASK_REDRIVE ? BULK_STATE_DEAD : 0),
        .key = slice_of(task->key, task->key_size),
    };
    const struct slice text = slice_of(task->text, task->text_size);
    uint64_t since_ms = task->kind == TASK_MOVE ? msg_history_arrival_ms(m) : 0;
    if (task->kind == TASK_REDRIVE &&
        (task->reasons >> msg_history_dead_reason(m, &since_ms) & 1) == 0 && task->reasons != 0)
        return false;
    return since_ms < task->before_ms && bulk_matches(&rule, m) &&
           (!task->has_text || msg_history_has_text(m, &text));
}

bool
task_matches(const struct queue_task *task, const struct message *m)
{
    return (m->state == MESSAGE_WAITING || m->state == MESSAGE_DEAD) && m->fields.durability > 0 &&
           !m->is_damaged && task_selects(task, m);
}

const char *
task_kind_name(enum task_kind kind)
{
    static const char *const names[] = {
        [TASK_REDRIVE] = "redrive",       [TASK_MOVE] = "move",     [TASK_REPLAY] = "replay",
        [TASK_DRY_REPLAY] = "dry-replay", [TASK_IMPORT] = "import",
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
    if (m->state == MESSAGE_DEAD)
        return m->queue;
    return state_queue(s, task->target != 0 ? task->target : m->delivery.source_queue);
}

/* --- State operations --- */

void
task_set(struct state *s, struct queue *q, const struct queue_task *task)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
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
    const struct queue_task *task = task_by_id(q, &step->id);
    assert(task != NULL && task->state == TASK_RUNNING &&
           "the record refers to a task that is not running");
    struct reader moves = reader_of(step->moves);
    uint32_t moved = 0;
    uint32_t merged = 0;
    for (; reader_left(&moves) > 0; moved++) {
        struct uuid id;
        read_copy(&moves, id.b, UUID_SIZE);
        struct message *m = task_message(s, q, task->kind, &id);
        struct queue *to = m == NULL ? NULL : task_destination(s, task, m);
        assert(to != NULL && "the task step refers to an unknown message or queue");
        merged += to != m->queue && !queue_id_is_free(to, &id);
        message_redrive(s, m, to, read_u64(&moves), now_ms);
    }
    task_count(s, q, task, moved, merged);
}

void
task_set_daily(struct state *s, struct queue *q, const struct daily_tasks *counts)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    struct undo_record *undo = undo_log_add(s, UNDO_DAILY_TASKS);
    if (undo != NULL) {
        undo->daily_tasks.queue = q;
        undo->daily_tasks.old = q->daily_tasks;
    }
    q->daily_tasks = *counts;
}

/* --- Encoding --- */

void
task_daily_encode(struct bytes *out, const struct daily_tasks *counts)
{
    bytes_put_u32(out, counts->day);
    bytes_put_u32(out, counts->replays);
    bytes_put_u32(out, counts->redrives);
}

void
task_daily_decode(struct reader *r, struct daily_tasks *ret_counts)
{
    ret_counts->day = read_u32(r);
    ret_counts->replays = read_u32(r);
    ret_counts->redrives = read_u32(r);
    if (ret_counts->day == 0)
        r->bad = true;
}

static void
put_import(struct bytes *out, const struct task_import *import)
{
    bytes_put_u64(out, import->origin_ms);
    bytes_put_u64(out, import->last_ms);
    bytes_put_u64(out, import->skipped_from);
    bytes_put_u64(out, import->missed);
    bytes_put_u8(out, import->is_move);
}

static void
get_import(struct reader *r, struct task_import *import)
{
    import->origin_ms = read_u64(r);
    import->last_ms = read_u64(r);
    import->skipped_from = read_u64(r);
    import->missed = read_u64(r);
    uint8_t is_move = read_u8(r);
    import->is_move = is_move != 0;
    r->bad |= is_move > 1;
}

void
task_encode(struct bytes *out, const struct queue_task *task)
{
    bytes_put(out, task->id.b, UUID_SIZE);
    bytes_put_u8(out, (uint8_t)task->kind);
    bytes_put_u8(out, (uint8_t)task->state);
    bytes_put_u16(out, task->failure);
    bytes_put_u32(out, task->rate);
    bytes_put_u64(out, task->started_ms);
    bytes_put_u64(out, task->ended_ms);
    bytes_put_u64(out, task->moved);
    bytes_put_u64(out, task->total);
    bytes_put_u64(out, task->before_ms);
    queue_number_put(out, task->target);
    bytes_put_u8(out, task->reasons);
    bytes_put_u8(out, task->key_size);
    bytes_put_u8(out, (uint8_t)strlen(task->target_name));
    bytes_put(out, task->key, task->key_size);
    bytes_put_text(out, task->target_name);
    bytes_put_u64(out, credential_pack(task->credential));
    if (task_has_cursor(task->kind)) {
        bytes_put_u64(out, task->from_ms);
        cursor_encode(out, task->cursor);
        queue_number_put(out, task->topic);
    } else {
        bytes_put_u64(out, task->merged);
        for (unsigned i = 0; i < REMAINING_KINDS; i++)
            bytes_put_u64(out, task->remaining[i]);
    }
    if (task->kind == TASK_IMPORT)
        put_import(out, &task->import);
    if (task->kind == TASK_REDRIVE) {
        bytes_put_u32(out, task->max);
        bytes_put_u16(out, task->has_text ? task->text_size : NO_TEXT);
        bytes_put(out, task->text, task->text_size);
    }
}

void
task_decode(struct reader *r, struct queue_task *ret_task)
{
    struct queue_task task = {.failure = 0};
    read_copy(r, task.id.b, UUID_SIZE);
    task.kind = (enum task_kind)read_u8(r);
    task.state = (enum task_state)read_u8(r);
    task.failure = read_u16(r);
    task.rate = read_u32(r);
    task.started_ms = read_u64(r);
    task.ended_ms = read_u64(r);
    task.moved = read_u64(r);
    task.total = read_u64(r);
    task.before_ms = read_u64(r);
    task.target = queue_number_read(r);
    task.reasons = read_u8(r);
    task.key_size = read_u8(r);
    uint8_t name_size = read_u8(r);
    bool sizes_fit = task.key_size <= sizeof task.key && name_size < sizeof task.target_name;
    if (sizes_fit) {
        read_copy(r, task.key, task.key_size);
        read_copy(r, task.target_name, name_size);
    }
    task.credential = credential_unpack(read_u64(r));
    if (task_has_cursor(task.kind)) {
        task.from_ms = read_u64(r);
        task.cursor = cursor_decode(r);
        task.topic = queue_number_read(r);
    } else {
        task.merged = read_u64(r);
        for (unsigned i = 0; i < REMAINING_KINDS; i++)
            task.remaining[i] = read_u64(r);
    }
    if (task.kind == TASK_IMPORT)
        get_import(r, &task.import);
    if (task.kind == TASK_REDRIVE) {
        task.max = read_u32(r);
        uint16_t text_size = read_u16(r);
        task.has_text = text_size != NO_TEXT;
        task.text_size = task.has_text ? text_size : 0;
        sizes_fit = sizes_fit && task.text_size <= sizeof task.text;
        if (sizes_fit)
            read_copy(r, task.text, task.text_size);
    }
    if (!sizes_fit || strlen(task.target_name) != name_size || !record_task_is_valid(&task))
        r->bad = true;
    *ret_task = task;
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
    struct bytes all = {0};
    if (q->tasks == NULL && q->daily_tasks.day == 0)
        return h;
    task_daily_encode(&all, &q->daily_tasks);
    for (uint32_t i = 0; i < count_tasks(q); i++)
        task_encode(&all, &q->tasks->all[i]);
    return digest_mix_and_free(h, &all);
}
