/* Runs: the list that a queue keeps, which messages a run is about, and its bytes. */
#include "queue/task.h"

#include "base/mem.h"
#include "queue/bulk.h"
#include "queue/digest.h"
#include "queue/message_history.h"
#include "queue/record_check.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

static uint32_t
count_runs(const struct queue *q)
{
    return q->runs == NULL ? 0 : q->runs->count;
}

const struct queue_run *
run_by_age(const struct queue *q, uint32_t age)
{
    return age < count_runs(q) ? &q->runs->all[q->runs->count - 1 - age] : NULL;
}

const struct queue_run *
run_by_id(const struct queue *q, const struct uuid *id)
{
    for (uint32_t i = 0; i < count_runs(q); i++)
        if (uuid_compare(&q->runs->all[i].id, id) == 0)
            return &q->runs->all[i];
    return NULL;
}

const struct queue_run *
run_running(const struct queue *q, enum run_kind kind)
{
    for (uint32_t i = 0; i < count_runs(q); i++)
        if (q->runs->all[i].kind == kind && q->runs->all[i].state == RUN_RUNNING)
            return &q->runs->all[i];
    return NULL;
}

const struct queue *
run_source(const struct state *s, const struct queue *q, enum run_kind kind)
{
    const struct queue *dlq =
        kind == RUN_REDRIVE && q->subscription != NULL ? queue_dead_target(s, q) : NULL;
    return dlq == NULL ? q : dlq;
}

bool
run_takes(const struct queue_run *run, const struct message *m)
{
    struct record_sweep rule = {
        .places = run->kind == RUN_REDRIVE ? SWEEP_DEAD | SWEEP_WAITING : SWEEP_WAITING,
        .is_redrive = true,
        .key = slice_of(run->key, run->key_size),
    };
    uint64_t since_ms = m->ready_ms;
    if (run->kind == RUN_REDRIVE &&
        (run->reasons >> trail_death(m, &since_ms) & 1) == 0 && run->reasons != 0)
        return false;
    return m->fields.durability > 0 && since_ms < run->before_ms &&
           sweep_fits(&rule, m);
}

const char *
run_kind_name(enum run_kind kind)
{
    static const char *const names[] = {
        [RUN_REDRIVE] = "redrive",
        [RUN_MOVE] = "move",
        [RUN_REPLAY] = "replay",
        [RUN_DRY_REPLAY] = "dry-replay",
    };
    return names[kind];
}

const char *
run_state_name(enum run_state state)
{
    static const char *const names[] = {
        [RUN_RUNNING] = "running",
        [RUN_FINISHED] = "finished",
        [RUN_CANCELLED] = "cancelled",
        [RUN_FAILED] = "failed",
    };
    return names[state];
}

struct queue *
run_destination(const struct state *s,
                const struct queue_run *run,
                const struct message *m)
{
    if (m->place == PLACE_DEAD)
        return m->queue;
    return state_queue(s, run->target != 0 ? run->target : m->given.origin);
}

/* --- Verbs --- */

void
run_set(struct state *s, struct queue *q, const struct queue_run *run)
{
    const struct queue_run *old = run_by_id(q, &run->id);
    assert(q->subscription != NULL || !run_is_replay(run->kind));
    assert((run->state != RUN_RUNNING || run_running(q, run->kind) == old) &&
           "the entry does not fit: a second run of its kind");
    uint32_t count = count_runs(q);
    bool needs_room = old == NULL && count == RUNS_KEPT;
    struct runs *runs = mem_alloc(sizeof *runs + (count + 1) * sizeof *run);
    runs->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct queue_run *kept = &q->runs->all[i];
        if (needs_room && kept->state != RUN_RUNNING)
            needs_room = false;
        else
            runs->all[runs->count++] = kept == old ? *run : *kept;
    }
    if (old == NULL)
        runs->all[runs->count++] = *run;
    struct note *note = journal_note(s, NOTE_RUNS);
    if (note != NULL) {
        note->runs.queue = q;
        note->runs.old = q->runs;
    } else {
        mem_free(q->runs);
    }
    q->runs = runs;
}

void
run_count(struct state *s, struct queue *q, const struct queue_run *run, uint32_t moved)
{
    struct queue_run next = *run;
    next.moved += moved;
    if (next.total < next.moved) /* some came in the millisecond of its start */
        next.total = next.moved;
    run_set(s, q, &next);
}

void
run_step(struct state *s,
         struct queue *q,
         const struct record_run_step *step,
         uint64_t now_ms)
{
    const struct queue_run *run = run_by_id(q, &step->id);
    assert(run != NULL && run->state == RUN_RUNNING &&
           "the entry does not fit: no such run is running");
    struct reader moves = reader_of(step->moves);
    uint32_t moved = 0;
    for (; reader_left(&moves) > 0; moved++) {
        struct uuid id;
        read_copy(&moves, id.b, UUID_SIZE);
        struct message *m = queue_message(run_source(s, q, run->kind), &id);
        struct queue *to = m == NULL ? NULL : run_destination(s, run, m);
        assert(to != NULL && "the entry does not fit: no such message or queue");
        message_redrive(s, m, to, read_u64(&moves), now_ms);
    }
    run_count(s, q, run, moved);
}

/* --- Bytes --- */

void
run_encode(struct bytes *out, const struct queue_run *run)
{
    bytes_put(out, run->id.b, UUID_SIZE);
    bytes_put_u8(out, (uint8_t)run->kind);
    bytes_put_u8(out, (uint8_t)run->state);
    bytes_put_u16(out, run->failure);
    bytes_put_u32(out, run->rate);
    bytes_put_u64(out, run->started_ms);
    bytes_put_u64(out, run->ended_ms);
    bytes_put_u64(out, run->moved);
    bytes_put_u64(out, run->total);
    bytes_put_u64(out, run->before_ms);
    bytes_put_u32(out, run->target);
    bytes_put_u8(out, run->reasons);
    bytes_put_u8(out, run->key_size);
    bytes_put_u8(out, (uint8_t)strlen(run->target_name));
    bytes_put(out, run->key, run->key_size);
    bytes_put_text(out, run->target_name);
    if (run_is_replay(run->kind)) {
        bytes_put_u64(out, run->from_ms);
        cursor_encode(out, run->cursor);
    }
}

void
run_decode(struct reader *r, struct queue_run *ret_run)
{
    struct queue_run run = {.failure = 0};
    read_copy(r, run.id.b, UUID_SIZE);
    run.kind = (enum run_kind)read_u8(r);
    run.state = (enum run_state)read_u8(r);
    run.failure = read_u16(r);
    run.rate = read_u32(r);
    run.started_ms = read_u64(r);
    run.ended_ms = read_u64(r);
    run.moved = read_u64(r);
    run.total = read_u64(r);
    run.before_ms = read_u64(r);
    run.target = read_u32(r);
    run.reasons = read_u8(r);
    run.key_size = read_u8(r);
    uint8_t name_size = read_u8(r);
    bool sizes_fit =
        run.key_size <= sizeof run.key && name_size < sizeof run.target_name;
    if (sizes_fit) {
        read_copy(r, run.key, run.key_size);
        read_copy(r, run.target_name, name_size);
    }
    if (run_is_replay(run.kind)) {
        run.from_ms = read_u64(r);
        run.cursor = cursor_decode(r);
    }
    if (!sizes_fit || strlen(run.target_name) != name_size ||
        !record_task_is_valid(&run))
        r->bad = true;
    *ret_run = run;
}

void
run_move_encode(struct bytes *moves, const struct uuid *id, uint64_t order)
{
    assert(moves->size < RUN_STEP_MESSAGES * RUN_MOVE_BYTES);
    bytes_put(moves, id->b, UUID_SIZE);
    bytes_put_u64(moves, order);
}

enum status
image_run_get(struct state *s, struct queue *q, struct reader *r)
{
    struct queue_run run;
    run_decode(r, &run);
    if (!reader_done(r) || q == NULL ||
        (run_is_replay(run.kind) && q->subscription == NULL) ||
        count_runs(q) == RUNS_KEPT || run_by_id(q, &run.id) != NULL ||
        (run.state == RUN_RUNNING && run_running(q, run.kind) != NULL))
        return ST_CORRUPT;
    run_set(s, q, &run);
    return ST_OK;
}

uint64_t
digest_runs(uint64_t h, const struct queue *q)
{
    struct bytes all = {0};
    if (q->runs == NULL)
        return h;
    for (uint32_t i = 0; i < q->runs->count; i++)
        run_encode(&all, &q->runs->all[i]);
    return digest_mix_taken(h, &all);
}
