/* Starts, kills and pauses simulated nodes, and runs their event loop iterations. */
#include "tests/sim/sim.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "raft/bootstrap.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/outputs.h"
#include "tests/sim/segments.h"
#include "tests/sim/standby.h"

#include <stdio.h>
#include <string.h>

uint64_t
sim_node_now_ms(const struct sim *s)
{
    return 1000 + s->now_us / 1000;
}

static uint64_t
wall_ms(const struct sim *s, const struct sim_node *n)
{
    return sim_true_ms(s) + (uint64_t)n->clock_skew_ms;
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct sim_node *n = ctx;
    if (!n->is_poisoned)
        sim_link_send(n->sim, n->id, peer, frame);
}

static void
begin_epoch(struct sim *s, struct sim_node *n)
{
    n->epoch = ++s->epoch_count;
    if (s->epoch_count >= s->epoch_capacity) {
        s->epoch_capacity = s->epoch_capacity == 0 ? 64 : s->epoch_capacity * 2;
        s->epochs = mem_realloc(s->epochs, s->epoch_capacity * sizeof *s->epochs);
    }
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    /* Epoch 0 is for connections that have not reached a leader. */
    s->epochs[0] = (struct sim_epoch){.term = 0};
    s->epochs[n->epoch] =
        (struct sim_epoch){.began_us = s->now_us,
                           .term = log.term,
                           .began_ms = broker_cluster_time_ms(replica_broker(n->replica))};
    s->counts.epochs++;
    uint64_t behind_us = 1000 * excess_u64(sim_true_ms(s), s->epochs[n->epoch].began_ms);
    s->late_time_us = clamp_u64(behind_us, s->late_time_us, LATE_FRAME_US);
    sim_log(s, "n%u cluster time is %lld ms behind", n->id,
            (long long)sim_true_ms(s) -
                (long long)broker_cluster_time_ms(replica_broker(n->replica)));
    sim_trigger(s, TRIGGER_SERVING, n->id, 0);
}

static void
end_epoch(struct sim *s, struct sim_node *n)
{
    if (n->epoch != 0)
        s->epochs[n->epoch].ended_us = s->now_us;
    n->epoch = 0;
}

uint64_t
sim_epoch_over_us(const struct sim *s, uint64_t epoch)
{
    uint64_t ended_us = s->epochs[epoch].ended_us;
    uint64_t next_us = s->epochs[epoch + 1].began_us;
    return ended_us != 0 && ended_us < next_us ? ended_us : next_us;
}

static void
route_cb(void *ctx, bool is_serving, uint64_t leader)
{
    struct sim_node *n = ctx;
    struct sim *s = n->sim;
    (void)leader;
    if (is_serving && !n->is_serving)
        begin_epoch(s, n);
    if (!is_serving && n->is_serving)
        end_epoch(s, n);
    n->is_serving = is_serving;
}

static void
fatal_cb(void *ctx, enum status reason, const char *what)
{
    struct sim_node *n = ctx;
    struct sim *s = n->sim;
    /* After several machine crashes, a node may have applied entries that were lost. */
    if (!n->is_failing && (s->options.mode == MODE_KILLS || s->machine_crashes == 0))
        sim_violation(s, "node %u: fatal: %s: %s", n->id, status_name(reason), what);
    sim_log(s, "n%u fatal: %s: %s", n->id, status_name(reason), what);
    s->counts.fatals++;
    n->fatal_count++;
    n->is_dying = true;
    sim_push(
        s, s->now_us,
        &(struct sim_event){.type = EVENT_DIE, .target = n->id, .incarnation = n->incarnation});
}

static void
elected(struct sim *s, struct sim_node *n)
{
    s->counts.elections++;
    oracle_elected(s->oracle, s, n);
    sim_trigger(s, TRIGGER_ELECTED, n->id, 0);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    struct sim_node *n = ctx;
    struct sim *s = n->sim;
    sim_log(s, "n%u %s %s", n->id, event, fields);
    failover_on_event(s, n, event, fields);
    if (strcmp(event, "leader.elected") == 0)
        elected(s, n);
    if (strcmp(event, "snapshot.encoded") == 0)
        s->counts.snapshots++;
    if (strcmp(event, "snapshot.held") == 0 || strcmp(event, "snapshot.incomplete") == 0)
        n->is_giving_up = strcmp(event, "snapshot.incomplete") == 0;
    if (strcmp(event, "leader.transfer") == 0)
        s->slow_link.is_checked = false;
    if (strcmp(event, "leader.fenced") == 0)
        s->counts.fencings++;
    /* Counts only snapshots from a leader. While the node loads its own snapshot at
     * startup, n->replica is still NULL. */
    if (strcmp(event, "snapshot.restored") == 0 && n->replica != NULL) {
        s->counts.installs++;
        s->late_time_us = LATE_FRAME_US;
        checker_digest(s->checker, s, n);
    }
}

static void
random_cb(void *ctx, void *out, size_t size)
{
    struct sim_node *n = ctx;
    uint8_t *at = out;
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)sim_random(n->sim);
}

static uint64_t
grace_ms(const struct sim *s)
{
    /* Some runs use a short recovery grace period, so that a crashed node votes before
     * it has caught up. The data loss that MODE_CHAOS permits then really happens. */
    return s->options.mode == MODE_CHAOS ? s->grace_ms : 0;
}

static void
open_replica(struct sim *s, struct sim_node *n)
{
    const struct replica_options options = {
        .rlog =
            {
                .id = n->id,
                .election_ms = SIM_ELECTION_MS,
                .heartbeat_ms = SIM_ELECTION_MS / 5,
                .sync_ms = 50,
                .grace_ms = grace_ms(s),
                .seed = sim_random(s),
                .is_crashed = n->is_crashed && !(n->is_empty && mutant_breaks(BROKEN_REJOIN)),
                .is_rejoining = (n->is_empty || n->is_joining) && !mutant_breaks(BROKEN_REJOIN),
                .initial_members = &s->initial_members,
            },
        .broker =
            {
                .seed = sim_random(s),
                .random_cb = random_cb,
                .random_ctx = n,
                .resident_bytes = s->resident_bytes,
                .segment_bytes = s->segment_bytes,
            },
        .stores = {sim_archive_open(n, STORE_ARCHIVE), sim_archive_open(n, STORE_BACKLOG)},
        .copy_worker = sim_copy_worker_open(n),
        /* With paging, snapshots stay small, so a run would otherwise take very many. */
        .snapshot_bytes = s->resident_bytes == 0 ? 30000
                          : s->is_busy           ? 200000
                                                 : 40000,
    };
    const struct replica_callbacks callbacks = {
        .send_cb = send_cb,
        .route_cb = route_cb,
        .fatal_cb = fatal_cb,
        .event_cb = event_cb,
        .ctx = n,
    };
    struct rlog_disk *disk = sim_disk_open(n->disk);
    enum status st =
        replica_open(&options, disk, &callbacks, sim_node_now_ms(s), wall_ms(s, n), &n->replica);
    if (st != ST_OK)
        sim_violation(s, "node %u does not start: %s", n->id, status_name(st));
}

void
sim_node_start(struct sim *s, struct sim_node *n)
{
    n->incarnation++;
    n->started_us = n->last_iteration_us = s->now_us;
    n->members_index = n->seen_applied = 0;
    n->seen_peers = n->unnoticed_losses = 0;
    if (s->now_us > 0)
        s->late_time_us = LATE_FRAME_US;
    n->is_alive = true;
    n->is_dying = n->is_founding = n->is_poisoned = false;
    n->retried_seq = 0;
    n->is_serving = false;
    n->epoch_leader = 0;
    n->iteration_at_us = UINT64_MAX;
    n->paused_until_us = n->backlog_us = 0;
    memset(n->is_linked, 0, sizeof n->is_linked);
    memset(n->sees, 0, sizeof n->sees);
    sim_log(s, "n%u start%s", n->id, n->is_crashed ? " after a machine crash" : "");
    open_replica(s, n);
    n->seen_applied = sim_disk_snapshot(n->disk);
    sim_links_update(s);
    sim_node_wake(s, n);
    sim_trigger(s, TRIGGER_START, n->id, 0);
}

void
sim_node_kill(struct sim *s, struct sim_node *n, bool is_machine)
{
    sim_log(s, "n%u %s", n->id, is_machine ? "MACHINE CRASH" : "kill");
    s->fault_us = s->now_us;
    n->is_alive = false;
    n->is_serving = n->is_failing = false;
    end_epoch(s, n);
    if (is_machine)
        n->is_crashed = true;
    sim_conns_hang_up(s, n);
    struct list_node *node;
    while ((node = list_pop_front(&n->rpcs)) != NULL)
        rpc_free(CONTAINER_OF(node, struct rpc_msg, in_queue));
    sim_copy_worker_stop(n);
    replica_close(n->replica);
    n->replica = NULL;
    sim_disk_stop(n->disk, is_machine);
    sim_archive_stop(s, n, is_machine);
    sim_links_update(s);
}

void
sim_node_quarantine(struct sim *s, struct sim_node *n)
{
    sim_log(s, "n%u data is quarantined", n->id);
    sim_disk_wipe(n->disk, false);
    segments_forget(s, n);
    n->is_crashed = n->is_empty = true;
    n->fatal_count = 0;
    s->counts.rejoins++;
    for (uint32_t i = 1; i <= s->node_count; i++)
        s->nodes[i].unnoticed_losses |= (uint32_t)s->nodes[i].sees[n->id] << n->id;
}

static bool
another_is_empty(const struct sim *s, const struct sim_node *n)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (i != n->id && s->nodes[i].is_empty)
            return true;
    return false;
}

/* Restarts a blank node with the data directory of a new cluster, as the server does. */
static void
found_cluster(struct sim *s, struct sim_node *n)
{
    sim_log(s, "n%u creates a new cluster", n->id);
    sim_node_kill(s, n, false);
    sim_disk_format(n->disk, &s->initial_members);
    n->is_crashed = n->is_empty = false;
    sim_push(
        s, s->now_us + sim_range(s, 1000, 50000),
        &(struct sim_event){.type = EVENT_RESTART, .target = n->id, .incarnation = n->incarnation});
}

/* Handles a node's fatal error as an operator would.
 *
 * The first two errors only cause a restart. After the third, the node's data is
 * quarantined, except for the term and the vote, unless another node has already lost
 * its data or the other nodes are no quorum.
 *
 * If the error was a failed fsync, the node loses all data that was not fsynced. */
void
sim_node_die(struct sim *s, struct sim_node *n)
{
    if (n->is_founding) {
        found_cluster(s, n);
        return;
    }
    bool is_failing = n->is_failing;
    bool is_worthless =
        !is_failing && n->fatal_count > 2 && !another_is_empty(s, n) && sim_can_spare(s, n);
    uint64_t down_us = n->restart_us != 0 ? n->restart_us : sim_range(s, 20000, 500000);
    n->restart_us = 0;
    sim_node_kill(s, n, is_failing);
    s->machine_crashes += is_failing;
    if (is_worthless)
        sim_node_quarantine(s, n);
    sim_push(
        s, s->now_us + down_us,
        &(struct sim_event){.type = EVENT_RESTART, .target = n->id, .incarnation = n->incarnation});
}

static void
schedule_iteration(struct sim *s, struct sim_node *n, uint64_t at_us)
{
    if (n->iteration_at_us <= at_us)
        return;
    n->iteration_at_us = at_us;
    sim_push(s, at_us,
             &(struct sim_event){.type = EVENT_ITERATION,
                                 .target = n->id,
                                 .incarnation = n->incarnation,
                                 .number = ++n->iteration_number});
}

void
sim_node_wake(struct sim *s, struct sim_node *n)
{
    schedule_iteration(s, n, s->now_us + sim_range(s, 5, 60));
}

struct queue *
sim_queue(struct sim_node *n)
{
    return state_queue_by_name(replica_state(n->replica), slice_from_text("demo"));
}

struct sim_node *
sim_leader(struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (s->nodes[i].is_alive && s->nodes[i].is_serving && !s->nodes[i].is_dying &&
            s->now_us >= s->nodes[i].paused_until_us)
            return &s->nodes[i];
    return NULL;
}

static void
create_queue(struct sim *s, struct sim_node *n)
{
    struct queue_spec spec = {.name = slice_from_text("demo")};
    if (s->has_queue || !n->is_serving)
        return;
    if (sim_queue(n) != NULL) {
        if (replica_batch_status(n->replica, s->queue_lead, s->queue_batch) == ST_OK ||
            replica_lead_count(n->replica) != s->queue_lead || s->queue_node != n->id)
            s->has_queue = true;
        return;
    }
    settings_defaults(TIER_STANDARD, spec.settings);
    spec.settings[SETTING_SAVED_SESSION_TIMEOUT_SECS] = SIM_SAVED_SECS;
    /* The checker expects a dead letter only after a client's request. */
    spec.settings[SETTING_MAX_DELIVERIES] = SETTING_NO_LIMIT;
    spec.settings[SETTING_DISPATCH] = s->options.world % 5 == 3   ? DISPATCH_ROUND_ROBIN
                                      : s->options.world % 5 == 4 ? DISPATCH_AUTO
                                                                  : DISPATCH_FIRST_AVAILABLE;
    if (s->is_paced)
        spec.settings[SETTING_MAX_WRITE_QUEUE_BYTES] = 64 << 10;
    for (int i = 0; i < ROLE_COUNT; i++) {
        spec.logins[i].username_size = 1;
        spec.logins[i].username[0] = 'x';
    }
    struct broker *b = replica_broker(n->replica);
    s->queue_node = n->id;
    s->queue_lead = replica_lead_count(n->replica);
    if (broker_create_queue(b, &spec, &s->queue_batch) != ST_OK)
        sim_violation(s, "cannot create the queue");
}

static void
reply_passwords(struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    struct verify v;
    if (replica_is_transferring(n->replica))
        return;
    while (broker_take_verify(b, &v))
        broker_verified(b, v.conn, true);
}

static void
send_outputs(struct sim *s, struct sim_node *n)
{
    struct mail_list mails = {0};
    replica_take_rpcs(n->replica, sim_node_now_ms(s), &mails);
    sim_conns_deliver(s, n, &mails);
    n->is_reported_gone = false;
    unresponsive_check_ready(s, n);
    if (!replica_accepts_clients(n->replica))
        return;
    n->accepted_us = s->now_us;
    if (!n->is_serving || !replica_broker(n->replica)->is_output_paused)
        n->unfenced_us = s->now_us;
}

/* Passes the received requests to the replica while it accepts them. */
static void
take_requests(struct sim *s, struct sim_node *n)
{
    struct list_node *node;
    while (replica_accepts_requests(n->replica) && !n->is_dying &&
           (node = list_pop_front(&n->rpcs)) != NULL)
        replica_handle(n->replica, CONTAINER_OF(node, struct rpc_msg, in_queue));
    reply_passwords(n);
    sim_add_stats(s, n);
}

/* Detects the end of recovery, and reports applied entries to the oracle. */
static void
watch(struct sim *s, struct sim_node *n)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    if (!log.is_recovering && (n->is_crashed || n->is_empty || n->is_joining)) {
        sim_log(s, "n%u has recovered", n->id);
        segments_check(s); /* Records the segments that the node may lack. */
        n->is_crashed = n->is_empty = n->is_joining = false;
        s->counts.recoveries++;
        sim_trigger(s, TRIGGER_RECOVERED, n->id, 0);
    }
    oracle_applied(s->oracle, s, n, &log);
    failover_watch_transfer(s, n, &log);
}

/* In one of eleven runs, an operator repeats "cluster digest" for a quarter of the time. All nodes
 * are asked at once, so that checker_snapshot.c can compare dry runs at the same index. */
static void
request_digest(struct sim *s, struct sim_node *n)
{
    struct replica_digest digest;
    if (s->options.world % 11 == 5 && sim_node_now_ms(s) % 400 < 100)
        (void)replica_poll_digest(n->replica, replica_state(n->replica)->applied, &digest);
}

static void
after_iteration(struct sim *s, struct sim_node *n)
{
    n->iterations++;
    sim_check_memory(s, n);
    sim_check_ledgers(s, n);
    sim_standby_check(s, n);
    if (n->iterations % 256 == 0)
        checker_node(s->checker, s, n);
    watch(s, n);
    request_digest(s, n);
    if (s->now_us > n->started_us + 3000000)
        n->fatal_count = 0;
    uint64_t at = sim_archive_work(s, n);
    if (replica_deadline(n->replica) < at)
        at = replica_deadline(n->replica);
    uint64_t now = sim_node_now_ms(s);
    uint64_t delay_us = at > now ? (at - now) * 1000 : 200;
    if (delay_us > 1000000)
        delay_us = 1000000;
    schedule_iteration(s, n, s->now_us + delay_us);
}

static void
iterate(struct sim *s, struct sim_node *n)
{
    n->iteration_at_us = UINT64_MAX;
    replica_tick(n->replica, sim_node_now_ms(s), wall_ms(s, n));
    if (n->is_dying)
        return;
    sim_check_clock(s, n);
    sim_check_snapshot_wait(s, n);
    create_queue(s, n);
    take_requests(s, n);
    replica_end_iteration(n->replica, sim_node_now_ms(s));
    if (n->is_dying)
        return;
    send_outputs(s, n);
    n->last_iteration_us = s->now_us;
    after_iteration(s, n);
    const struct rlog_bootstrap_status *b = rlog_bootstrap_status(replica_rlog(n->replica));
    if (b != NULL && b->state == RLOG_BOOTSTRAP_FOUND) {
        n->is_dying = n->is_founding = true;
        sim_push(
            s, s->now_us,
            &(struct sim_event){.type = EVENT_DIE, .target = n->id, .incarnation = n->incarnation});
    }
}

/* Frames from a crashed process still arrive until the receiver notices the crash. */
static void
take_frame(struct sim *s, struct sim_node *n, const struct sim_frame *f)
{
    const struct sim_node *from = &s->nodes[f->from];
    bool is_dead = !from->is_alive || from->incarnation != f->from_incarnation;
    if (sim_is_cut(s, f->from, n->id) || (is_dead && !n->sees[f->from]))
        return;
    if (f->body == NULL) {
        rlog_report_data(replica_rlog(n->replica), f->from, true, sim_node_now_ms(s));
        return;
    }
    if (f->is_duplicate && f->kind != GATEWAY_FRAME && f->from == n->epoch_leader &&
        sim_leader(s) == NULL)
        s->fault_us = s->now_us; /* The duplicate can make a failed leader seem alive. */
    if (f->kind == GATEWAY_FRAME)
        unresponsive_record_frame(s, f->from, n->id);
    if (replica_receive(n->replica, f->from, f->kind, f->body, sim_node_now_ms(s)) != ST_OK)
        sim_violation(s, "node %u refuses a frame of kind %u of node %u", n->id, f->kind, f->from);
}

static void
take_link(struct sim *s, struct sim_node *n, uint64_t number)
{
    uint64_t peer = number & 0xffffffff;
    n->sees[peer] = (number >> 32 & 1) != 0;
    n->seen_peers |= (uint32_t)n->sees[peer] << peer;
    if (!n->sees[peer])
        n->unnoticed_losses &= ~(1u << peer);
    if (n->sees[peer])
        replica_peer_up(n->replica, peer, sim_node_now_ms(s));
    else
        replica_peer_down(n->replica, peer, (number >> 33 & 1) != 0, sim_node_now_ms(s));
}

static void
take_request(struct sim *s, struct sim_node *n, struct sim_event *e)
{
    struct rpc_msg *rpc = e->object;
    if (!sim_conns_admit(s, n, rpc))
        return;
    list_push_back(&n->rpcs, &rpc->in_queue);
    e->object = NULL;
}

void
sim_node_event(struct sim *s, struct sim_node *n, struct sim_event *e)
{
    if (e->type == EVENT_ITERATION) {
        if (e->number == n->iteration_number)
            iterate(s, n);
        return;
    }
    if (e->type == EVENT_FRAME)
        take_frame(s, n, e->object);
    else if (e->type == EVENT_SEND)
        sim_link_event(s, e);
    else if (e->type == EVENT_LINK)
        take_link(s, n, e->number);
    else if (e->type == EVENT_REQUEST)
        take_request(s, n, e);
    else
        sim_disk_event(n->disk, e, replica_rlog(n->replica), sim_node_now_ms(s));
    if (n->is_dying)
        return;
    if (n->is_crashed || n->is_empty || n->is_joining)
        watch(s, n);
    sim_node_wake(s, n);
}
