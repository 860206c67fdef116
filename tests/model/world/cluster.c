/* Runs the event loop of the world, in place of src/server and src/replica.
 *
 * An iteration ticks the broker, and then moves requests, entries, reads and output until nothing
 * more can move at this time. An entry commits, and a read ends, `latency` milliseconds after it
 * began. The follower applies each entry at its commit, and the observer reports the entry's changes
 * before the output that depends on them is sent. */
#include "base/log.h"
#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/tenant/disk_space.h"
#include "queue/jobs/job_index.h"
#include "queue/message/outcomes.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "store/listing.h"
#include "tests/model/world/internal.h"
#include "tests/model/world/limits.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ROOT_RULES "*:publish,consume,inspect,monitor,manage,admin"

#define INSTANT_ITERATIONS 8    /* Time advances after this many iterations in one millisecond. */
#define ROUNDS_MAX         16   /* The rounds of one iteration. */
#define FUTILE_MAX         2000 /* The entries and passes that may occur without progress. */
#define SCANS_MAX          4    /* The scans that may each read every file in addition. */
#define SPINS_MAX          10000
#define EXPANDED_BYTES     (UINT64_C(1) << 36)
#define SNAPSHOT_OBJECTS   2 /* The step of a snapshot in each iteration that is not idle. */

struct frame {
    uint64_t to;
    struct blob *bytes;
};

struct pending_read {
    struct segment_read request;
    uint64_t due_ms;
};

struct world *world;
struct world_limits world_limits;

static struct broker_options options;
static uint64_t now_ms = START_MS;
static uint64_t latency_ms, work_divisor, disk_bytes;
static uint32_t format_version;
static bool is_ample;
static bool has_input;      /* True if the gateway may have a request that the leader lacks. */
static bool has_output;     /* True if the last iteration was not idle. */
static unsigned futile;     /* The entries and the passes over files since the last progress. */
static uint64_t skip_reads; /* The largest result of reads_to_skip() since then. */

uint64_t
world_now_ms(void)
{
    return now_ms;
}

uint64_t
cluster_next_ms(void)
{
    return ++now_ms;
}

void
cluster_note_progress(void)
{
    futile = 0;
    skip_reads = 0;
}

struct state *
world_committed_state(void)
{
    return world->follower;
}

void
cluster_expand(void)
{
    if (options.messages_bytes != 0)
        world->broker->memory.budget_bytes = EXPANDED_BYTES;
    if (disk_bytes != 0)
        disk_bytes = EXPANDED_BYTES;
}

uint32_t
cluster_format_version(void)
{
    return format_version;
}

bool
cluster_upgrade(void)
{
    uint64_t batch;
    format_version = FORMAT_VERSION_CURRENT;
    enum status st = broker_raise_format_version(world->broker, format_version, &batch);
    cluster_commit();
    return st == ST_OK;
}

bool
cluster_may_lack_memory(void)
{
    return options.messages_bytes != 0 && !is_ample;
}

/* --- The log and the files --- */

/* Returns true if the record is periodic work, which may go on for ever. */
static bool
is_periodic(enum record_type type)
{
    return type == RECORD_STATS_ROW || type == RECORD_USAGE_ROW || type == RECORD_STATS_SEAL ||
           type == RECORD_HISTORY_TRIM || type == RECORD_SCHEDULE_PROGRESS;
}

static void
commit_first(void)
{
    const struct entry e = *ITEMS(struct entry, &world->log);
    struct entry_reader reader;
    struct record record;
    bool is_futile = true;
    remove_front(&world->log, sizeof e);
    state_apply(world->follower, e.index, blob_slice(e.bytes));
    enum status st = entry_open(&reader, blob_slice(e.bytes));
    while (st == ST_OK && (st = entry_next(&reader, &record)) == ST_OK) {
        if (verbosity >= 2)
            printf("      entry %llu: %s, queue %llu\n", (unsigned long long)e.index,
                   record_type_name(record.type), (unsigned long long)record.queue);
        files_archive(&record);
        coverage_count_record(&record);
        durability_note_record(&record, e.is_sync);
        is_futile = is_futile && !is_periodic(record.type);
    }
    quotas_note_entry(blob_slice(e.bytes));
    futile += is_futile;
    broker_committed(world->broker, e.index);
    blob_put(e.bytes);
    observer_report();
    if (e.is_sync)
        durability_note_sync();
}

/* Submits all batches, and commits the entries that are due at until_ms. Returns true if there was
 * any of either. */
static bool
run_log(uint64_t until_ms)
{
    struct batch batch;
    bool has_worked = false;
    for (; broker_take_batch(world->broker, UINT64_MAX, &batch); has_worked = true) {
        const struct entry e = {batch.entry, ++world->last_index, now_ms + latency_ms,
                                batch.is_sync};
        APPEND(&world->log, &e);
        broker_submitted(world->broker, batch.number, e.index);
    }
    if (observer_needs_commit())
        until_ms = NEVER;
    for (; world->log.size > 0 && ITEMS(struct entry, &world->log)->due_ms <= until_ms;
         has_worked = true)
        commit_first();
    observer_report();
    return has_worked;
}

void
cluster_commit(void)
{
    (void)run_log(NEVER);
}

void
cluster_drop_log(void)
{
    EACH (struct entry, e, &world->log)
        blob_put(e->bytes);
    bytes_clear(&world->log);
}

/* Returns the reads that a running redrive may need to skip the messages that others have put into
 * this dead-letter queue. A segment "is read once for each window that overlaps it"
 * (docs/internals/decisions/state.md), and `bulk` limits the messages of a window. */
static uint64_t
reads_to_skip(uint64_t queue)
{
    const struct state *s = world->leader;
    const struct queue *dlq = state_queue(s, queue), *q = NULL;
    while (dlq != NULL && (q = senders_next_dead_source(s, dlq, q)) != NULL)
        if (task_running(q, TASK_REDRIVE) != NULL)
            return dlq->counts.messages / world_limits.bulk * dlq->segments.count;
    return 0;
}

static bool
run_reads(void)
{
    struct pending_read r = {.due_ms = now_ms + latency_ms};
    bool has_read = false;
    while (broker_take_segment_read(world->broker, &r.request))
        APPEND(&world->reads, &r);
    while (world->reads.size > 0 && ITEMS(struct pending_read, &world->reads)->due_ms <= now_ms) {
        r = *ITEMS(struct pending_read, &world->reads);
        remove_front(&world->reads, sizeof r);
        if (verbosity >= 2)
            printf("      read of %u bytes, queue %llu\n", r.request.size_bytes,
                   (unsigned long long)r.request.queue);
        futile += !files_continues_pass(&r.request) && !files_count_periodic_read(&r.request);
        skip_reads = max_u64(skip_reads, reads_to_skip(r.request.queue));
        broker_segment_was_read(world->broker, r.request.id, files_read(&r.request));
        has_read = true;
    }
    return has_read;
}

/* --- The gateway --- */

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    const struct frame copy = {peer, blob_copy(frame->header)};
    APPEND(&((struct world *)ctx)->frames, &copy);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    (void)ctx;
    if (verbosity >= 2)
        printf("      %s %s\n", event, fields);
}

static struct gateway *
new_gateway(uint64_t node)
{
    static uint64_t last_id;
    const struct gateway_options o = {++last_id, node, ELECTION_MS, {send_cb, event_cb, world}};
    return gateway_new(&o, world->follower);
}

static bool
pass_frames(void)
{
    bool has_any = world->frames.size > 0;
    while (world->frames.size > 0) {
        const struct frame f = *ITEMS(struct frame, &world->frames);
        struct gateway_header h;
        remove_front(&world->frames, sizeof f);
        enum status st = gateway_frame_read(blob_slice(f.bytes), &h);
        if (st == ST_OK && f.to == LEADER_NODE)
            st =
                gateway_leader_receive(world->gateway_leader, CLIENT_NODE, &h, f.bytes, GATEWAY_MS);
        else if (st == ST_OK)
            st = gateway_receive(world->gateway, LEADER_NODE, &h, f.bytes, GATEWAY_MS);
        if (st != ST_OK)
            fail_run("Invariant", "a frame between the gateway and the leader is invalid");
        blob_put(f.bytes);
    }
    return has_any;
}

void
world_send(struct rpc_msg *rpc)
{
    has_input = true;
    gateway_handle(world->gateway, rpc);
}

/* Passes the gateway's output to the clients, and its requests to the leader. */
static bool
run_gateway(void)
{
    struct mail_list out = {0};
    has_input = false;
    gateway_tick(world->gateway, (struct gateway_view){.leader = LEADER_NODE}, GATEWAY_MS);
    gateway_flush(world->gateway, GATEWAY_MS, &out);
    for (struct mail *m = out.first, *next; m != NULL; m = next) {
        next = m->next;
        m->next = NULL;
        cluster_note_progress();
        coverage_count_reply(CONTAINER_OF(m, struct rpc_msg, mail));
        connections_deliver(CONTAINER_OF(m, struct rpc_msg, mail));
    }
    return pass_frames() || out.first != NULL;
}

/* Every password is correct, because the clients log in with access keys. */
static void
run_requests(void)
{
    struct verify verify;
    while (work_may_start(world->broker, WORK_REQUESTS) &&
           gateway_leader_forward_remote(world->gateway_leader))
        cluster_note_progress();
    gateway_leader_tick(world->gateway_leader, GATEWAY_MS);
    while (broker_take_verify(world->broker, &verify))
        broker_verified(world->broker, verify.conn, true);
}

static bool
run_output(void)
{
    struct mail_list out = {0};
    gateway_leader_flush(world->gateway_leader, world->follower->applied, GATEWAY_MS, &out);
    for (struct mail *m = out.first, *next; m != NULL; m = next) {
        next = m->next;
        m->next = NULL;
        node_handle(CONTAINER_OF(m, struct rpc_msg, mail));
    }
    return pass_frames() || out.first != NULL;
}

void
cluster_crash_gateway(void)
{
    clients_drop_all();
    gateway_free(world->gateway);
    EACH (struct frame, f, &world->frames)
        blob_put(f->bytes);
    bytes_clear(&world->frames);
    world->gateway = new_gateway(CLIENT_NODE);
    gateway_set_delivered_index(world->gateway, world->follower->applied);
    gateway_leader_peer_down(world->gateway_leader, CLIENT_NODE, true, GATEWAY_MS);
    gateway_leader_tick(world->gateway_leader, GATEWAY_MS);
    gateway_leader_peer_up(world->gateway_leader, CLIENT_NODE);
    world_flush();
}

/* --- Iterations --- */

/* Moves everything one step further. Returns true if anything has moved. */
static bool
run_round(uint64_t commit_ms)
{
    bool has_moved = connections_tick();
    has_moved |= run_gateway();
    run_requests();
    has_moved |= run_log(commit_ms);
    has_moved |= run_output();
    return has_moved || has_input || gateway_leader_has_requests(world->gateway_leader);
}

/* Returns true if anything has moved. Output that has reached the gateway also reaches its client,
 * because the model may judge the line after any iteration. */
static bool
run_rounds(uint64_t commit_ms)
{
    unsigned rounds = 0;
    while (run_round(commit_ms) && ++rounds < ROUNDS_MAX)
        ;
    if (rounds == ROUNDS_MAX)
        (void)run_gateway();
    return rounds > 0;
}

void
cluster_exchange(void)
{
    do
        work_begin_iteration(world->broker);
    while (run_rounds(now_ms));
}

void
world_flush(void)
{
    do
        work_begin_iteration(world->broker);
    while (run_rounds(NEVER));
}

/* Reports the free space once in a second, as the replica does. A new leader gets it at once. */
static void
report_disk_space(void)
{
    static uint64_t due_ms, epoch_ms;
    const struct state *s = world->leader;
    if (disk_bytes == 0 || (now_ms < due_ms && epoch_ms == s->epoch_floor_ms))
        return;
    due_ms = now_ms + 1000;
    epoch_ms = s->epoch_floor_ms;
    uint64_t used_bytes = archive_manifest_bytes(s) + backlog_file_bytes(s);
    int64_t free_bytes = (int64_t)disk_bytes - (int64_t)used_bytes;
    const struct disk_space space = {free_bytes, disk_bytes / 8, free_bytes, disk_bytes / 8, false};
    broker_set_free_space(world->broker, STORE_ARCHIVE, space);
    broker_set_free_space(world->broker, STORE_BACKLOG, space);
}

bool
world_tick(uint64_t ms)
{
    if (ms > 0 && (has_input || connections_deadline_ms() <= now_ms))
        (void)run_rounds(now_ms);
    now_ms += ms;
    work_begin_iteration(world->broker);
    report_disk_space();
    broker_tick(world->broker, now_ms, now_ms);
    has_output = run_rounds(now_ms);
    has_output |= run_reads();
    bool has_commands = node_tick();
    job_index_free_step(world->leader, UINT64_MAX);
    job_index_free_step(world->follower, UINT64_MAX);
    subscriptions_free_step(world->leader, UINT64_MAX);
    subscriptions_free_step(world->follower, UINT64_MAX);
    if (has_output)
        leader_step_snapshot(SNAPSHOT_OBJECTS);
    if (futile > FUTILE_MAX + SCANS_MAX * LENGTH(struct segment_file, &world->files) + skip_reads)
        fail_run("Bounded", "the broker keeps logging or reading without an effect");
    return has_output || has_commands || world->log.size + world->reads.size > 0 ||
           !broker_is_settled(world->broker);
}

void
world_leap(uint64_t ms)
{
    cluster_note_progress(); /* The broker abandons its unfinished scans, and begins them again. */
    /* A snapshot keeps the memory of a deleted queue, and a real one also advances while idle. */
    if (world->has_deleted_queue)
        leader_step_snapshot(UINT32_MAX);
    (void)world_tick(ms);
}

static uint64_t
next_deadline_ms(void)
{
    if (has_output || has_input || !broker_is_settled(world->broker))
        return now_ms;
    uint64_t at_ms = min_u64(broker_deadline(world->broker), connections_deadline_ms());
    if (world->log.size > 0)
        at_ms = min_u64(at_ms, ITEMS(struct entry, &world->log)->due_ms);
    if (world->reads.size > 0)
        at_ms = min_u64(at_ms, ITEMS(struct pending_read, &world->reads)->due_ms);
    return max_u64(at_ms, now_ms);
}

bool
world_run(uint64_t end_ms, bool (*is_done_cb)(void *ctx), void *ctx)
{
    unsigned instant = 0, spins = 0;
    for (uint64_t ms = 0;;) {
        if (is_done_cb != NULL && is_done_cb(ctx))
            return true;
        bool is_busy = world_tick(ms);
        if (is_done_cb != NULL && is_done_cb(ctx))
            return true;
        uint64_t at_ms = min_u64(next_deadline_ms(), is_busy ? now_ms + 1 : NEVER);
        instant = ms == 0 ? instant + 1 : 0;
        if (at_ms == now_ms && (instant >= INSTANT_ITERATIONS || !is_busy))
            at_ms++;
        if (at_ms > now_ms && now_ms >= end_ms)
            return false;
        spins = !is_busy && at_ms <= now_ms + 1 ? spins + 1 : 0;
        if (spins > SPINS_MAX)
            fail_run("Bounded", "the broker wakes every millisecond without an effect");
        ms = excess_u64(min_u64(at_ms, end_ms), now_ms);
    }
}

/* --- The start --- */

void
cluster_create(void)
{
    struct world *w = mem_calloc(1, sizeof *w);
    const struct gateway_sender sender = {send_cb, event_cb, w};
    world = w;
    w->leader = state_new();
    w->follower = state_new();
    options.seed++;
    w->broker = broker_new(w->leader, &options);
    outcomes_set_budget(w->follower, options.messages_bytes);
    schedules_configure(w->broker, now_ms, ELECTION_MS);
    /* Requests keep their turn, because a batch that exceeds it fails in part. */
    for (enum work_class class = 0; class < WORK_CLASSES; class ++) {
        struct work_limits *limits = &w->broker->work.limits[class];
        uint64_t divisor = class == WORK_REQUESTS ? 1 : work_divisor;
        *limits = (struct work_limits){max_u64(limits->class_steps / work_divisor, 1),
                                       max_u64(limits->turn_steps / divisor, 1)};
    }
    w->own_gateway = new_gateway(LEADER_NODE);
    w->gateway = new_gateway(CLIENT_NODE);
    w->gateway_leader = gateway_leader_new(
        &(struct gateway_leader_options){w->broker, w->own_gateway, ELECTION_MS, sender});
    gateway_leader_peer_up(w->gateway_leader, CLIENT_NODE);
    leader_begin();
}

/* Every time zone is one hour ahead of UTC. The TZif file has no transitions. */
static enum status
read_zone_cb(const char *name, struct bytes *out)
{
    static const uint8_t block[54] = {'T',      'Z',       'i', 'f',        '2', [39] = 1,
                                      [43] = 4, [46] = 14, 16,  [50] = 'C', 'E', 'T'};
    (void)name;
    bytes_put(out, block, sizeof block);
    bytes_put(out, block, sizeof block);
    bytes_put_text(out, "\nCET-1\n");
    return ST_OK;
}

void
world_start(const struct line *node)
{
    struct result result;
    log_init(STDOUT_FILENO, 0, verbosity >= 2 ? LOG_INFO : LOG_ERROR);
    options = (struct broker_options){
        .messages_bytes = line_number(node, "memory", 0),
        .resident_bytes = line_number(node, "resident", 0),
        .segment_bytes = (uint32_t)line_number(node, "segment", 0),
        .read_zone_cb = read_zone_cb,
    };
    format_version = (uint32_t)line_number(node, "version", FORMAT_VERSION_CURRENT);
    latency_ms = line_number(node, "latency", 0);
    disk_bytes = line_number(node, "disk", 0);
    is_ample = line_has(node, "ample");
    work_divisor = max_u64(line_number(node, "work", 1), 1);
    world_limits = (struct world_limits){
        .bulk = (uint16_t)line_number(node, "bulk", 10000),
        .task_step = (uint16_t)line_number(node, "task-step", 1000),
        .listed = (uint16_t)line_number(node, "listed", 4096),
        .archive_segment = (uint32_t)line_number(node, "archive-segment", 16u << 20),
        .budget_min = (uint32_t)line_number(node, "budget-min", 256u << 10),
        .prefetch_min = (uint32_t)line_number(node, "prefetch-min", 1u << 20),
        .short_bytes = (uint32_t)line_number(node, "short", 1u << 20),
        .stats = (uint32_t)line_number(node, "stats", QUEUE_STATS_BYTES),
        .read = (uint32_t)line_number(node, "read", 1u << 20),
        .backlogs = (uint32_t)line_number(node, "backlogs", 32u << 20),
    };
    cluster_create();
    (void)node_command(
        NULL, (const char *[]){"key", "create", ROOT_KEY, "--allow", ROOT_RULES, NULL}, &result);
    if (result.status != RESULT_DONE)
        fail_run("Script", "the root key cannot be created: %s", result.text);
}
