/* Encodes and loads snapshots in bounded steps. */
#include "replica/snapshot.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/work.h"
#include "queue/snapshot/digest.h"
#include "store/store.h"

#include <assert.h>
#include <stdio.h>

#define SNAPSHOT_STEP_OBJECTS  (WORK_SNAPSHOT_STEPS / SNAPSHOT_OBJECT_STEPS)
#define SNAPSHOT_BACKLOG_BYTES (4u << 20)
#define SNAPSHOT_BYTES         (64u << 20)

/* The log may grow to LOG_MULTIPLE times the snapshot's size. Above LONG_LOG_BYTES, the multiple
 * falls to LONG_LOG_MULTIPLE, because a restart replays the log. */
#define LOG_MULTIPLE       8
#define LONG_LOG_BYTES     (512u << 20)
#define LONG_LOG_MULTIPLE  5
/* A queue is small in a snapshot, but takes as long to write as this many bytes of messages. */
#define QUEUE_WRITE_BYTES  2048
/* A long log may be as large as 1/FREE_DIVISOR of the free space above the stores' margin. */
#define FREE_DIVISOR       4
/* It may have one entry for each ENTRY_BUDGET_BYTES of the memory budget. The index of an entry
 * needs at most a sixteenth of that. LOG_ENTRIES_MAX limits the time to replay small entries. */
#define ENTRY_BUDGET_BYTES 2048
#define LOG_ENTRIES_MAX    1000000
/* A voter is absent after this much silence, which is several keepalive intervals. If the leader
 * fails when it returns, nothing commits until it has received the log that it has missed. */
#define ABSENT_MS          10000
/* The log counts as longer by a random part, which is below 1/JITTER_DIVISOR. */
#define JITTER_DIVISOR     8
#define JITTER_STEPS       128

uint64_t
snapshotter_min_bytes(uint64_t configured_bytes, uint64_t capacity_bytes)
{
    uint64_t bytes = configured_bytes != 0 ? configured_bytes : SNAPSHOT_BYTES;
    return capacity_bytes != 0 ? min_u64(bytes, capacity_bytes / 8) : bytes;
}

void
snapshotter_init(struct snapshotter *m, uint64_t min_bytes, uint64_t budget_bytes, uint64_t seed)
{
    uint64_t entries = budget_bytes != 0 ? budget_bytes / ENTRY_BUDGET_BYTES : LOG_ENTRIES_MAX;
    *m = (struct snapshotter){.min_bytes = snapshotter_min_bytes(min_bytes, 0),
                              .max_entries = min_u64(entries, LOG_ENTRIES_MAX),
                              .budget_entries = entries,
                              .seed = seed};
}

static uint64_t
long_log_max_bytes(uint64_t free_bytes)
{
    return excess_u64(free_bytes, STORE_MARGIN_BYTES) / FREE_DIVISOR;
}

static uint64_t
short_log_bytes(const struct snapshotter *m)
{
    return max_u64(m->bytes, m->min_bytes);
}

uint64_t
snapshotter_due_bytes(const struct snapshotter *m,
                      uint64_t state_bytes,
                      uint64_t queue_count,
                      uint64_t entries,
                      uint64_t free_bytes)
{
    uint64_t min_bytes = short_log_bytes(m);
    if (m->min_bytes < SNAPSHOT_BYTES || entries >= m->max_entries)
        return min_bytes;
    /* If the state has shrunk, the next snapshot is cheaper than the last one. */
    uint64_t size_bytes = max_u64(min_u64(m->bytes, state_bytes), queue_count * QUEUE_WRITE_BYTES);
    uint64_t wanted_bytes =
        clamp_u64(LONG_LOG_BYTES, LONG_LOG_MULTIPLE * size_bytes, LOG_MULTIPLE * size_bytes);
    return max_u64(min_bytes, min_u64(wanted_bytes, long_log_max_bytes(free_bytes)));
}

/* Returns a length of the log plus the jitter, which changes with each snapshot. */
static uint64_t
add_jitter(const struct snapshotter *m, uint64_t length)
{
    uint64_t steps = digest_mix(m->seed, m->index) % JITTER_STEPS;
    return length + length * steps / JITTER_STEPS / JITTER_DIVISOR;
}

bool
snapshotter_is_due(const struct snapshotter *m, const struct rlog *rlog, const struct state *state)
{
    if (m->snapshot != NULL || rlog_snapshot_is_running(rlog))
        return false;
    if (m->is_wanted || rlog_missed_bytes(rlog, ABSENT_MS) >= short_log_bytes(m))
        return true;
    uint64_t state_bytes =
        account_admitted_bytes(&state->accounts.sum) + state->outcomes.used_bytes;
    return add_jitter(m, rlog_log_bytes(rlog)) >=
           snapshotter_due_bytes(m, state_bytes, state->queue_count,
                                 add_jitter(m, rlog_log_entries(rlog)), rlog_free_bytes(rlog));
}

static void
end_dry_run(struct snapshotter *m)
{
    snapshot_end(m->dry_run);
    m->dry_run = NULL;
}

bool
snapshotter_begin(struct snapshotter *m, struct rlog *rlog, struct state *state)
{
    assert(m->snapshot == NULL);
    m->is_wanted = false;
    if (rlog_snapshot_begin(rlog, &m->index) != ST_OK)
        return false;
    assert(state->applied == m->index);
    end_dry_run(m);
    m->is_dry_run_wanted = false;
    m->snapshot = snapshot_begin(state);
    m->bytes = 0;
    return true;
}

void
snapshotter_begin_dry_run(struct snapshotter *m, struct state *state)
{
    assert(m->dry_run == NULL);
    m->is_dry_run_wanted = false;
    m->dry_run = snapshot_begin(state);
}

/* Encodes one step of a snapshot that is not done. Discards the output if rlog is NULL. */
static void
encode(struct snapshotter *m, struct snapshot *snapshot, struct rlog *rlog)
{
    struct blob *chunk = NULL;
    snapshot_step(snapshot, SNAPSHOT_STEP_OBJECTS);
    m->steps_total++;
    /* One snapshot_step() produces a limited number of chunks, which bounds this
     * loop. */
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        if (rlog == NULL) {
            blob_put(chunk);
        } else {
            m->bytes += chunk->size;
            rlog_snapshot_write(rlog, chunk);
        }
    }
    if (!snapshot_is_done(snapshot))
        return;
    m->has_digest = true;
    m->digest = snapshot_digest(snapshot);
    m->digest_index = snapshot_index(snapshot);
}

bool
snapshotter_step(struct snapshotter *m, struct rlog *rlog, bool may_finish)
{
    if (m->dry_run != NULL) {
        encode(m, m->dry_run, NULL);
        if (snapshot_is_done(m->dry_run))
            end_dry_run(m);
    }
    if (m->snapshot == NULL || rlog_snapshot_backlog_bytes(rlog) > SNAPSHOT_BACKLOG_BYTES)
        return false;
    if (!snapshot_is_done(m->snapshot))
        encode(m, m->snapshot, rlog);
    if (!snapshot_is_done(m->snapshot) || !may_finish)
        return false;
    snapshot_end(m->snapshot);
    m->snapshot = NULL;
    rlog_limit_retention(rlog, long_log_max_bytes(rlog_free_bytes(rlog)), m->budget_entries);
    rlog_snapshot_finish(rlog);
    m->snapshots_total++;
    return true;
}

void
snapshotter_cancel(struct snapshotter *m, struct rlog *rlog)
{
    end_dry_run(m);
    if (m->snapshot == NULL)
        return;
    snapshot_end(m->snapshot);
    m->snapshot = NULL;
    rlog_snapshot_cancel(rlog);
}

void
snapshotter_begin_load(struct snapshotter *m, struct rlog *rlog, uint64_t index)
{
    snapshotter_cancel_load(m);
    mem_load_begin();
    m->loader = snapshot_loader_new();
    m->load_index = index;
    m->load_offset = 0;
    snapshot_loader_expect(m->loader, rlog_snapshot_bytes(rlog));
}

void
snapshotter_cancel_load(struct snapshotter *m)
{
    if (m->loader == NULL)
        return;
    snapshot_loader_free(m->loader);
    m->loader = NULL;
    mem_load_end();
}

static enum status
finish_load(struct snapshotter *m, struct state **ret_state)
{
    struct state *fresh = NULL;
    enum status st = snapshot_loader_finish(m->loader, &fresh);
    m->loader = NULL;
    mem_load_end();
    if (st != ST_OK)
        return st;
    if (fresh->applied > m->load_index) {
        state_free(fresh);
        return ST_CORRUPT;
    }
    /* Record the size of the loaded snapshot. The next snapshot is not due until the
     * log has grown by at least as much. */
    m->bytes = m->load_offset;
    *ret_state = fresh;
    return ST_OK;
}

enum status
snapshotter_load_step(struct snapshotter *m, struct rlog *rlog, struct state **ret_state)
{
    struct blob *chunk = NULL;
    assert(m->loader != NULL);
    enum status st = rlog_snapshot_read(rlog, m->load_offset, LIMIT_SNAPSHOT_CHUNK, &chunk);
    if (st == ST_OK && chunk->size == 0) {
        blob_put(chunk);
        return finish_load(m, ret_state);
    }
    if (st == ST_OK) {
        m->load_offset += chunk->size;
        st = snapshot_loader_feed(m->loader, blob_slice(chunk));
        blob_put(chunk);
        mem_load_step();
    }
    if (st == ST_OK)
        return ST_AGAIN;
    if (st == ST_VERSION)
        (void)snprintf(m->needs, sizeof m->needs, "%s", snapshot_loader_version_error(m->loader));
    snapshotter_cancel_load(m);
    return st;
}
