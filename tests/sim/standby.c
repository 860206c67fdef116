/* The standby is behind a link with a delay and a low rate. That link fails for long enough to cause
 * snapshots, also during a catch-up, and the standby is killed and loses power.
 *
 * The checks read its disk as a rescue would: they load the snapshot, apply the whole log to it and to a
 * copy of the files, and compare those files with the manifests. */
#include "tests/sim/standby.h"

#include "base/crc32c.h"
#include "base/minmax.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/topic/topic.h"
#include "replica/standby.h"
#include "replica/standby_lag.h"
#include "store/listing.h"
#include "tests/sim/disk.h"
#include "tests/sim/segments.h"
#include "tests/unit/store/memfiles.h"

#define STEP_US  40000  /* The maximum duration of a step. */
#define CHECK_US 400000 /* The interval at which a complete state is read. */

/* --- Reading the disk --- */

static void
put_bytes(struct memfiles *m, struct segment_name name, uint32_t offset, struct slice bytes)
{
    const struct store_files files = memfiles_table(m);
    (void)files.write(files.ctx, name, offset, bytes);
}

static void
change_cb(void *ctx, const struct backlog_change *c)
{
    if (c->bytes != NULL)
        put_bytes(ctx, (struct segment_name){c->queue, c->segment}, c->offset,
                  blob_slice(c->bytes));
}

static struct state *
load_snapshot(struct sim *s, const struct sim_disk *d)
{
    struct state *state = NULL;
    if (d->snapshot_count == 0)
        return state_new();
    const struct bytes *data = &d->snapshots[0].data;
    struct snapshot_loader *loader = snapshot_loader_new();
    if (snapshot_loader_feed(loader, slice_of(data->data, data->size)) != ST_OK ||
        snapshot_loader_finish(loader, &state) != ST_OK)
        sim_violation(s, "standby-readable: the snapshot does not load");
    state_skip(state, d->snapshots[0].meta.index);
    return state;
}

static void
apply_log(const struct sim_disk *d, struct state *state, struct memfiles files[STORE_KINDS])
{
    struct entry_reader reader;
    struct archived_record record;
    state->backlog_cb = change_cb;
    state->backlog_ctx = &files[STORE_BACKLOG];
    for (uint64_t index = sim_disk_snapshot(d) + 1; index <= sim_disk_last(d); index++) {
        const struct rlog_entry *entry = sim_disk_entry(d, index);
        if (entry->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(entry)) != ST_OK) {
            state_skip(state, index);
            continue;
        }
        state_apply(state, index, rlog_payload(entry));
        while (entry_next_archived(&reader, &record))
            put_bytes(&files[STORE_ARCHIVE],
                      (struct segment_name){record.topic, record.location.segment},
                      record.location.offset, record.encoded);
    }
    state->backlog_cb = NULL;
}

static void
check_files(struct sim *s, const struct state *state, struct memfiles *files)
{
    struct store_listing l;
    if (files->kind == STORE_ARCHIVE)
        (void)archive_listing_make(state, NULL, 0, &l);
    else
        backlog_listing_make(state, &l);
    for (const struct listed_segment *g = l.segments; g < l.segments + l.segment_count; g++) {
        const struct bytes *b = memfiles_bytes(files, g->name);
        if (!g->is_stats && !g->is_binned &&
            (b->size < g->size_bytes || crc32c(0, b->data, g->size_bytes) != g->crc))
            sim_violation(s, "standby-readable: a complete copy lacks the %s file %llu-%llu",
                          store_kind_name(files->kind), (unsigned long long)g->name.queue,
                          (unsigned long long)g->name.id);
    }
    store_listing_fini(&l);
}

static void
check_readable(struct sim *s, const struct sim_node *n, uint64_t as_of_ms)
{
    struct memfiles files[STORE_KINDS] = {};
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        files[kind].kind = kind;
        for (const struct memfile *f = sim_store_files(n, kind); f != NULL; f = f->next)
            if (f->bytes.size > 0)
                put_bytes(&files[kind], f->name, 0, slice_of(f->bytes.data, f->bytes.size));
    }
    struct state *state = load_snapshot(s, n->disk);
    apply_log(n->disk, state, files);
    if (state->timestamp_ms < as_of_ms)
        sim_violation(s, "standby-readable: a complete copy ends before its time");
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        check_files(s, state, &files[kind]);
        memfiles_clear(&files[kind]);
    }
    state_free(state);
}

void
sim_standby_check(struct sim *s, struct sim_node *n)
{
    struct sim_standby *y = &s->standby;
    if (n->id != y->id)
        return;
    const struct standby_copy copy = standby_own_copy(n->replica);
    /* The log of a restarted standby may end with entries that are never committed. */
    uint64_t applied_ms = replica_state(n->replica)->timestamp_ms;
    if (copy.as_of_ms < y->promised_ms)
        sim_violation(s, "standby-keeps: the standby has lost its last complete copy");
    const struct rlog_entry *applied =
        sim_disk_entry(n->disk, rlog_applied(replica_rlog(n->replica)));
    if (copy.is_complete && applied != NULL && applied->index > sim_disk_snapshot(n->disk) &&
        !sim_disk_has_synced(n->disk, (struct log_position){applied->index, applied->term}))
        sim_violation(s, "standby-synced: a power failure could undo a complete state");
    if (copy.is_complete)
        y->promised_ms = max_u64(y->promised_ms, applied_ms);
    if (!copy.is_complete) {
        y->check_at_us = 0;
    } else if (s->now_us >= y->check_at_us) {
        y->check_at_us = s->now_us + CHECK_US;
        check_readable(s, n, y->promised_ms);
    }
}

void
sim_standby_finish(struct sim *s)
{
    const struct sim_node *leader = sim_leader(s);
    if (s->standby.id == 0 || leader == NULL)
        return;
    const struct standby_lag lag = standby_lag_of(leader->replica, s->standby.id);
    if (!lag.is_complete || lag.lag_ms > 1000 || s->nodes[s->standby.id].copy_worker.kept_ms != 0)
        sim_violation(s, "standby-final: the standby has not caught up, and lags by %llu ms",
                      (unsigned long long)lag.lag_ms);
}

/* --- Steps of the copy --- */

static void
complete_step(struct sim_node *n)
{
    struct sim_copy_worker *k = &n->copy_worker;
    if (k->step == COPY_STEP_MARK || k->step == COPY_STEP_UNMARK)
        k->is_marked = k->step == COPY_STEP_MARK;
    else if (k->step != COPY_STEP_NONE)
        k->kept_ms = k->step == COPY_STEP_KEEP ? k->as_of_ms : 0;
    if (k->step == COPY_STEP_KEEP && n->id == n->sim->standby.id) {
        n->sim->counts.copies_kept++;
        check_readable(n->sim, n, n->sim->standby.promised_ms);
    }
    k->step = COPY_STEP_NONE;
}

static void
begin(void *ctx, enum copy_step step, uint64_t as_of_ms)
{
    struct sim_node *n = ctx;
    n->copy_worker.step = step;
    n->copy_worker.as_of_ms = as_of_ms;
    n->copy_worker.done_us = n->sim->now_us + sim_range(n->sim, 0, STEP_US);
}

static enum status
poll_step(void *ctx)
{
    struct sim_node *n = ctx;
    if (n->sim->now_us < n->copy_worker.done_us)
        return ST_AGAIN;
    complete_step(n);
    return ST_OK;
}

struct copy_worker
sim_copy_worker_open(struct sim_node *n)
{
    if (n->id == n->sim->standby.id)
        n->sim->standby.check_at_us = 0;
    return (struct copy_worker){begin, poll_step, n, n->copy_worker.is_marked,
                                n->copy_worker.kept_ms};
}

void
sim_copy_worker_stop(struct sim_node *n)
{
    if (n->copy_worker.step != COPY_STEP_NONE && sim_chance(n->sim, 500))
        complete_step(n);
    n->copy_worker.step = COPY_STEP_NONE;
}

/* --- The site --- */

void
sim_standby_plan(struct sim *s, const struct plan *plan)
{
    const struct sim_options *o = &s->options;
    if (o->world % 3 != 1 || o->mode != MODE_KILLS || o->has_members || o->nodes == SIM_NODES_MAX)
        return;
    /* A voter without data waits for the standby (rule BLANK in docs/internals/raft.md). */
    for (const struct fault *f = plan->faults; f < plan->faults + plan->count; f++)
        if (f->kind == FAULT_WIPE && f->value == WIPE_VOLUME)
            return;
    s->standby = (struct sim_standby){.id = ++s->node_count,
                                      .delay_us = sim_range(s, 5000, 40000),
                                      .bytes_per_ms = sim_range(s, 500, 3000)};
    sim_push(s, 1000000, &(struct sim_event){.type = EVENT_STANDBY});
}

void
sim_standby_event(struct sim *s)
{
    struct sim_node *n = &s->nodes[s->standby.id];
    uint64_t length_us = sim_range(s, 20000, 2000000);
    if (s->is_healed)
        return;
    if (sim_chance(s, 500)) {
        s->standby.cut_until_us = s->now_us + length_us;
    } else if (n->is_alive && !n->is_dying) {
        sim_node_kill(s, n, sim_chance(s, 500));
        sim_push(s, s->now_us + length_us,
                 &(struct sim_event){
                     .type = EVENT_RESTART, .target = n->id, .incarnation = n->incarnation});
    }
    sim_push(s, s->now_us + length_us + sim_range(s, 50000, 2000000),
             &(struct sim_event){.type = EVENT_STANDBY});
}

bool
sim_standby_is_cut(const struct sim *s, uint32_t from, uint32_t to)
{
    return s->now_us < s->standby.cut_until_us && (from == s->standby.id || to == s->standby.id);
}

uint64_t
sim_standby_delay_us(struct sim *s, uint32_t from, uint64_t to, size_t size_bytes)
{
    struct sim_standby *y = &s->standby;
    if (from != y->id && to != y->id)
        return 0;
    uint64_t *free_us = &y->free_us[to == y->id];
    *free_us = max_u64(*free_us, s->now_us) + 1000 * size_bytes / y->bytes_per_ms;
    return *free_us - s->now_us + y->delay_us;
}
