/* Collects this node's health values and drives the health monitor.
 *
 * Every node scans its queues, so a new leader already has their counts and depth history. */
#include "node/diagnostics.h"

#include "auth/auth.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "broker/core/internal.h"
#include "broker/core/supported_version.h"
#include "broker/core/work.h"
#include "metrics/process.h"
#include "node/bootstrap.h"
#include "node/certificates.h"
#include "node/members.h"
#include "node/parts.h"
#include "queue/message/dedup.h"
#include "replica/clock.h"
#include "replica/standby_lag.h"
#include "replica/storage.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HEALTH_POLL_SCANS 3     /* Peers are polled once per this many scans. */
#define HEALTH_VALID_MS   15000 /* A peer's reply expires after this time. */

_Static_assert(RLOG_MEMBERS_MAX <= LIMIT_PEERS,
               "the health monitor must have a slot for every member");
_Static_assert(CLUSTER_CLOCK_SKEW_MS == PROBLEM_SKEW_MS,
               "the log and the problems use the same threshold for clock skew");

/* --- Health --- */

/* The trash shrinks as the disk fills, so it counts as free space. */
static uint64_t
free_without_trash(const struct node *n, const struct disk_status *disk)
{
    return min_u64(disk->free_bytes + replica_state(n->replica)->trash.file_bytes,
                   disk->capacity_bytes);
}

static const char *const HEALTH_NAMES[HEALTH_COUNT] = {
    [HEALTH_DISK_BYTES] = "disk_bytes",
    [HEALTH_DISK_FREE_BYTES] = "disk_free_bytes",
    [HEALTH_DISK_LOSS_BYTES] = "disk_loss_bytes_per_minute",
    [HEALTH_DISK_FULL] = "disk_full",
    [HEALTH_DISK_SLOW] = "disk_slow",
    [HEALTH_SYNC_US] = "sync_us",
    [HEALTH_MEMORY_BYTES] = "memory_bytes",
    [HEALTH_MEMORY_PRESSURE] = "memory_pressure",
    [HEALTH_MEMORY_PERCENT] = "memory_percent",
    [HEALTH_CONNECTIONS] = "connections",
    [HEALTH_CLIENT_CERTIFICATE_MS] = "client_certificate_ms",
    [HEALTH_CLUSTER_CERTIFICATE_MS] = "cluster_certificate_ms",
    [HEALTH_CLIENT_CERTIFICATE_FROM_MS] = "client_certificate_from_ms",
    [HEALTH_CLUSTER_CERTIFICATE_FROM_MS] = "cluster_certificate_from_ms",
    [HEALTH_SEGMENTS_MISSING] = "segments_missing",
    [HEALTH_SEGMENTS_LOST] = "segments_lost",
    [HEALTH_BACKLOG_MISSING] = "backlog_segments_missing",
    [HEALTH_CLOCK_AHEAD_MS] = "clock_ahead_ms",
    [HEALTH_CLOCK_BEHIND_MS] = "clock_behind_ms",
    [HEALTH_QUOTA_CODE] = "quota_code",
    [HEALTH_QUOTA_TENANT] = "quota_tenant",
    [HEALTH_QUOTA_OTHERS] = "quota_others",
    [HEALTH_WAIT] = "wait",
    [HEALTH_WAIT_PEER] = "wait_peer",
    [HEALTH_DEFINITIONS_FAILED] = "definitions_failed",
    [HEALTH_FAILED_LOGINS] = "failed_logins",
    [HEALTH_FAILED_LOGIN_AGE_MS] = "failed_login_age_ms",
    [HEALTH_RESIDENT_BYTES] = "resident_bytes",
    [HEALTH_UPTIME_MS] = "uptime_ms",
    [HEALTH_CRASHES] = "crashes",
    [HEALTH_OPEN_FDS] = "open_fds",
    [HEALTH_MAX_FDS] = "max_fds",
    [HEALTH_CLIENTS] = "clients",
    [HEALTH_CHANNELS] = "channels",
    [HEALTH_PID] = "pid",
    [HEALTH_LACKS_INODES] = "lacks_inodes",
    [HEALTH_CLIENT_CERTIFICATE_REFUSED] = "client_certificate_refused",
    [HEALTH_CLUSTER_CERTIFICATE_REFUSED] = "cluster_certificate_refused",
    [HEALTH_LOSSES] = "losses",
    [HEALTH_LOSS_MS] = "loss_ms",
    [HEALTH_LOSS_IS_QUARANTINE] = "loss_is_quarantine",
    [HEALTH_COPY_OF] = "copy_of",
    [HEALTH_DOWN_PEER] = "down_peer",
    [HEALTH_DOWN_MS] = "down_ms",
};

static uint64_t
latest_sync_us(struct diagnostics *r, const struct histogram *syncs)
{
    uint64_t count = histogram_count(syncs) - histogram_count(&r->syncs);
    if (count > 0) {
        r->sync_us = (syncs->sum_us - r->syncs.sum_us) / count;
        r->syncs = *syncs;
    }
    return r->sync_us;
}

static void
collect_process(struct node *n, uint64_t health[HEALTH_COUNT])
{
    struct net_connection_counts counts = net_count_connections(n->net);
    health[HEALTH_CONNECTIONS] = counts.all;
    health[HEALTH_CLIENTS] = counts.clients;
    health[HEALTH_CHANNELS] = counts.channels;
    health[HEALTH_RESIDENT_BYTES] = memory_use_now().resident_bytes;
    health[HEALTH_UPTIME_MS] = sample_age_ms(n->started_ms, node_wall_ms());
    health[HEALTH_CRASHES] =
        health[HEALTH_UPTIME_MS] < DISK_CRASH_SERIES_MS ? disk_count_crashes(n->disk) : 0;
    health[HEALTH_OPEN_FDS] = process_reported_fds();
    health[HEALTH_MAX_FDS] = process_max_fds();
    health[HEALTH_PID] = (uint64_t)getpid();
}

/* Copies the characters that fit, and replaces each unsafe one with a question mark. */
static void
copy_printable(char *out, size_t out_bytes, struct slice text)
{
    size_t used = 0;
    for (size_t at = 0, size; at < text.size; at += size) {
        bool is_safe = printable_next(slice_of(text.data + at, text.size - at), &size);
        if (used + size >= out_bytes)
            break;
        if (is_safe)
            memcpy(out + used, text.data + at, size);
        else
            memset(out + used, '?', size);
        used += size;
    }
    out[used] = '\0';
}

static void
collect_losses(struct node *n, uint64_t health[HEALTH_COUNT], struct loss_sample *loss)
{
    char path[PATH_MAX] = "";
    disk_refresh_losses(n->disk);
    const struct disk_losses *l = disk_losses(n->disk);
    health[HEALTH_LOSSES] = l->count;
    health[HEALTH_LOSS_MS] = 1000 * (uint64_t)l->at_secs;
    health[HEALTH_LOSS_IS_QUARANTINE] = l->is_quarantine;
    if (l->name[0] != '\0')
        (void)snprintf(path, sizeof path, "%s/%s", n->config->data_dir, l->name);
    copy_printable(loss->path, sizeof loss->path, slice_from_text(path));
    copy_printable(loss->reason, sizeof loss->reason, slice_from_text(l->reason));
}

/* Returns a copy of a member that this node refuses, or NULL. If the leader is that member, it learns
 * of the copy only from the health of its peers. */
static const struct cluster_refused *
find_copy(const struct node *n)
{
    const struct cluster_refused *s;
    const struct cluster_refused *found = NULL;
    for (uint32_t i = 0; (s = cluster_refused(n->cluster, i)) != NULL; i++)
        if (s->is_copy && (found == NULL || s->node == n->known_leader))
            found = s;
    return found;
}

/* Returns for how long a member has been unreachable, or 0. */
static uint64_t
down_ms(const struct diagnostics *r, uint64_t node, uint64_t now_ms)
{
    for (const struct down_peer *p = r->down; p < r->down + r->down_count; p++)
        if (p->node == node)
            return p->down_ms + sample_age_ms(r->down_at_ms, now_ms);
    return 0;
}

static void
watch_peers(struct node *n, uint64_t now_ms)
{
    struct diagnostics *r = &n->diagnostics;
    struct down_peer down[LIMIT_PEERS] = {0};
    uint32_t count = 0;
    struct rlog_members members;
    struct cluster_peer_info link;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        uint64_t id = members.members[i].id;
        if (id != n->config->node_id && members.members[i].is_voter &&
            cluster_peer(n->cluster, id, &link) == ST_OK &&
            (!link.is_connected || link.is_relayed || link.is_silent))
            down[count++] = (struct down_peer){id, down_ms(r, id, now_ms)};
    }
    memcpy(r->down, down, sizeof down);
    r->down_count = count;
    r->down_at_ms = now_ms;
}

static void
collect_longest_down(const struct diagnostics *r, uint64_t health[HEALTH_COUNT])
{
    health[HEALTH_DOWN_PEER] = health[HEALTH_DOWN_MS] = 0;
    for (const struct down_peer *p = r->down; p < r->down + r->down_count; p++) {
        if (p->down_ms < health[HEALTH_DOWN_MS])
            continue;
        health[HEALTH_DOWN_PEER] = p->node;
        health[HEALTH_DOWN_MS] = p->down_ms;
    }
}

/* A node that has just started learns from a peer since when a third one has been down. */
static void
adopt_longest_down(struct diagnostics *r, const uint64_t health[HEALTH_COUNT])
{
    for (struct down_peer *p = r->down; p < r->down + r->down_count; p++)
        if (p->node == health[HEALTH_DOWN_PEER] &&
            health[HEALTH_DOWN_MS] > p->down_ms + PROBLEM_DOWN_JITTER_MS)
            p->down_ms = health[HEALTH_DOWN_MS];
}

static void
collect_health(struct node *n, uint64_t health[HEALTH_COUNT])
{
    const struct state *s = replica_state(n->replica);
    const struct rlog *rlog = replica_rlog(n->replica);
    const struct store_report *archive = &storage_status(n->replica, STORE_ARCHIVE)->report;
    uint64_t admitted_bytes = account_admitted_bytes(&s->accounts.sum);
    struct validity client = net_certificate_validity(n->net);
    struct validity cluster = cluster_certificate_validity(n->cluster);
    struct disk_status disk;
    disk_get_status(n->disk, &disk);
    bool is_known = disk.free_bytes <= disk.capacity_bytes;
    health[HEALTH_DISK_BYTES] = is_known ? disk.capacity_bytes : 0;
    health[HEALTH_DISK_FREE_BYTES] = is_known ? free_without_trash(n, &disk) : 0;
    health[HEALTH_DISK_LOSS_BYTES] = is_known ? n->diagnostics.forecast.loss_bytes : 0;
    health[HEALTH_DISK_FULL] = rlog_is_full(rlog);
    health[HEALTH_LACKS_INODES] = disk.lacks_inodes;
    health[HEALTH_DISK_SLOW] = rlog_slow_ms(rlog) != 0;
    health[HEALTH_SYNC_US] = latest_sync_us(&n->diagnostics, &disk.syncs);
    health[HEALTH_MEMORY_BYTES] = n->memory.limit_bytes;
    health[HEALTH_MEMORY_PRESSURE] = n->has_memory_pressure;
    health[HEALTH_MEMORY_PERCENT] =
        n->memory.messages_bytes == 0 ? 0 : 100 * admitted_bytes / n->memory.messages_bytes;
    collect_process(n, health);
    health[HEALTH_CLIENT_CERTIFICATE_MS] = 1000 * client.ends_secs;
    health[HEALTH_CLUSTER_CERTIFICATE_MS] = 1000 * cluster.ends_secs;
    health[HEALTH_CLIENT_CERTIFICATE_FROM_MS] = 1000 * client.begins_secs;
    health[HEALTH_CLUSTER_CERTIFICATE_FROM_MS] = 1000 * cluster.begins_secs;
    health[HEALTH_CLIENT_CERTIFICATE_REFUSED] = n->is_tls_cert_refused;
    health[HEALTH_CLUSTER_CERTIFICATE_REFUSED] = n->is_cluster_cert_refused;
    health[HEALTH_SEGMENTS_MISSING] = archive->missing;
    health[HEALTH_SEGMENTS_LOST] = archive->lost;
    health[HEALTH_BACKLOG_MISSING] = storage_missing_from_queues(n->replica);
    /* Measure this node's clock against the majority of the clocks and not against
     * cluster time, which can itself be skewed. */
    struct replica_status status;
    replica_get_status(n->replica, &status);
    int64_t skew_ms = status.node_skew_ms + status.cluster_skew_ms;
    health[HEALTH_CLOCK_AHEAD_MS] = skew_ms > 0 ? (uint64_t)skew_ms : 0;
    health[HEALTH_CLOCK_BEHIND_MS] = skew_ms < 0 ? (uint64_t)-skew_ms : 0;
    const struct quota_report *report = &n->quota_report;
    bool is_recent = report->at_ms != 0 && node_now_ms() < report->at_ms + QUOTA_RECENT_MS;
    health[HEALTH_QUOTA_CODE] = is_recent ? failure_of_quota(report->quota) : 0;
    health[HEALTH_QUOTA_TENANT] = report->tenant;
    health[HEALTH_QUOTA_OTHERS] = report->others;
    health[HEALTH_WAIT] = node_bootstrap_wait(n, &health[HEALTH_WAIT_PEER]);
    health[HEALTH_COPY_OF] = find_copy(n) != NULL ? find_copy(n)->node : 0;
    collect_longest_down(&n->diagnostics, health);
    health[HEALTH_DEFINITIONS_FAILED] = n->definitions.has_failed;
    health[HEALTH_FAILED_LOGINS] = n->diagnostics.failed_logins.series;
    health[HEALTH_FAILED_LOGIN_AGE_MS] =
        health[HEALTH_FAILED_LOGINS] > 0
            ? sample_age_ms(n->diagnostics.failed_logins.latest_ms, node_now_ms())
            : 0;
}

void
diagnostics_write_health(struct node *n, struct bytes *out)
{
    uint64_t health[HEALTH_COUNT];
    struct loss_sample loss;
    struct json_writer w;
    collect_health(n, health);
    collect_losses(n, health, &loss);
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    for (enum health i = 0; i < HEALTH_COUNT; i++)
        json_put_u64(&w, HEALTH_NAMES[i], health[i]);
    json_put_string(&w, "loss_path", loss.path);
    json_put_string(&w, "loss_reason", loss.reason);
    if (health[HEALTH_COPY_OF] != 0)
        json_put_string(&w, "copy_address", find_copy(n)->address);
    json_object_end(&w);
}

/* Returns the slot with the node's health values. If there is none, returns the oldest
 * slot for reuse. */
static struct reported_health *
find_reported(struct diagnostics *r, uint64_t node)
{
    struct reported_health *oldest = r->reported;
    for (struct reported_health *reported = r->reported; reported < r->reported + LIMIT_PEERS;
         reported++) {
        if (reported->node == node)
            return reported;
        if (reported->at_ms < oldest->at_ms)
            oldest = reported;
    }
    return oldest;
}

static void
read_text(const struct json_object *o, const char *key, char *out, size_t out_bytes)
{
    const struct json_member *m = json_find(o, key);
    struct bytes plain = {0};
    if (m != NULL && m->type == JSON_STRING)
        copy_printable(out, out_bytes, json_unescape_loosely(m->value, &plain));
    bytes_fini(&plain);
}

void
diagnostics_read_health(struct node *n, uint64_t peer, struct slice json)
{
    struct reported_health *reported = find_reported(&n->diagnostics, peer);
    struct json_object o;
    json_object_init(&o);
    bool is_valid = utf8_is_valid(json) && json_parse(&o, json) == JSON_IS_OBJECT;
    *reported = (struct reported_health){.node = peer, .at_ms = node_now_ms()};
    for (enum health i = 0; is_valid && i < HEALTH_COUNT; i++) {
        const struct json_member *m = json_find(&o, HEALTH_NAMES[i]);
        int64_t value = 0;
        if (m != NULL && json_plain_integer(m->value, &value) == ST_OK && value > 0)
            reported->health[i] = (uint64_t)value;
    }
    if (is_valid) {
        adopt_longest_down(&n->diagnostics, reported->health);
        read_text(&o, "loss_path", reported->loss.path, sizeof reported->loss.path);
        read_text(&o, "loss_reason", reported->loss.reason, sizeof reported->loss.reason);
        read_text(&o, "copy_address", reported->copy_address, sizeof reported->copy_address);
    }
    json_object_fini(&o);
}

/* --- The cluster --- */

/* Returns a follower's lag in ms, which is how long the leader's log has been ahead of
 * the follower's match_index. The resolution is the interval between two scans. */
static uint64_t
lag_ms(const struct diagnostics *r, uint64_t match_index, uint64_t now_ms)
{
    uint64_t since_ms = now_ms;
    for (uint64_t ago = 1; ago <= r->count && ago <= DIAGNOSTICS_SAMPLES; ago++) {
        size_t i = (r->count - ago) % DIAGNOSTICS_SAMPLES;
        if (r->log_ends[i].last_index <= match_index)
            break;
        since_ms = r->log_ends[i].at_ms;
    }
    return sample_age_ms(since_ms, now_ms);
}

static void
sample_peer(struct node *n,
            const struct replica_status *status,
            uint64_t now_ms,
            struct cluster_sample *c,
            struct node_sample *f)
{
    struct diagnostics *r = &n->diagnostics;
    struct cluster_peer_info link;
    const struct rlog_status *log = &status->log;
    const struct reported_health *reported = find_reported(r, f->id);
    const struct rlog_peer_status *p = log->peers;
    while (p < log->peers + log->peer_count && p->id != f->id)
        p++;
    f->is_connected = p < log->peers + log->peer_count && p->is_connected;
    /* While this node's log is empty, the Raft status lists no peers, so check the peer link
     * directly. A relayed peer counts as unreachable, because it is lost if its relay fails. */
    if (cluster_peer(n->cluster, f->id, &link) == ST_OK) {
        if (log->last_index == 0 || link.is_relayed || link.is_silent)
            f->is_connected = link.is_connected && !link.is_relayed && !link.is_silent;
        f->fault = link.fault;
        f->is_relayed = link.is_relayed;
        f->is_silent = link.is_silent;
    }
    f->role = f->is_connected ? "unknown" : "unreachable";
    f->down_ms = f->is_connected ? 0 : down_ms(r, f->id, now_ms);
    if (f->is_connected && reported->node == f->id && now_ms < reported->at_ms + HEALTH_VALID_MS) {
        memcpy(f->health, reported->health, sizeof f->health);
        f->loss = reported->loss;
    }
    if (!f->is_connected || !status->is_serving)
        return;
    f->role = f->is_voter ? "follower" : "standby";
    c->voters_recovering += f->is_voter && p->is_recovering;
    f->lag_entries = rlog_peer_lag(log, p);
    f->lag_ms = lag_ms(r, p->match_index, now_ms);
    f->health[HEALTH_DISK_FULL] = p->is_full;
    f->health[HEALTH_DISK_SLOW] = p->is_slow;
}

/* Adds the processes that this node refuses to a sample that has the members. */
static void
sample_refused(struct node *n, struct cluster_sample *c)
{
    const struct cluster_refused *s;
    for (uint32_t i = 0; (s = cluster_refused(n->cluster, i)) != NULL; i++) {
        for (struct node_sample *f = c->nodes; f < c->nodes + c->node_count; f++) {
            if (f->id == s->node && s->is_copy)
                (void)snprintf(f->copy_address, sizeof f->copy_address, "%.63s", s->address);
            else if (f->id == s->node && strcmp(f->address, s->address) == 0)
                f->has_other_history = true;
        }
        if (s->is_copy)
            continue;
        struct history_sample *h = &c->other_histories[c->other_history_count++];
        *h =
            (struct history_sample){.node = s->node, .id = s->history, .last_index = s->last_index};
        memcpy(h->address, s->address, sizeof h->address);
    }
    for (const struct node_sample *peer = c->nodes; peer < c->nodes + c->node_count; peer++)
        for (struct node_sample *f = c->nodes; f < c->nodes + c->node_count; f++)
            if (peer->id != c->node && peer->health[HEALTH_COPY_OF] == f->id)
                memcpy(f->copy_address, find_reported(&n->diagnostics, peer->id)->copy_address,
                       sizeof f->copy_address);
}

/* A member whose version is unknown changes nothing, so that a restart does not begin a new week. */
static void
sample_versions(struct node *n, struct cluster_sample *c)
{
    const struct state *s = replica_state(n->replica);
    c->format_version = s->format_version;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_max_format_version(n, c->nodes[i].id) == 0)
            return;
    const uint32_t common = node_common_format_version(n);
    if (c->is_serving && replica_accepts_commands(n->replica))
        broker_note_supported_version(replica_broker(n->replica), common);
    const struct supported_version supported = supported_version_of(s);
    c->supported_version = (uint32_t)min_u64(supported.version, common);
    c->supported_ms = supported.since_ms;
}

static void
scan_cluster(struct node *n, const struct replica_status *status, uint64_t now_ms)
{
    struct rlog_members members;
    node_members(n, &members);
    struct cluster_sample c = {
        .node = n->config->node_id,
        .is_serving = status->is_serving && !n->is_split,
        /* A node that is still catching up can have an old member list without itself. */
        .is_removed = strcmp(node_membership(n), "removed") == 0 &&
                      (n->is_removed || !status->log.is_rejoining) && !status->is_serving,
        .has_disk_space = status->log.has_capacity,
        .time_skew_ms = status->cluster_skew_ms,
        .time_offset_ms = replica_state(n->replica)->time_offset.ms,
        .backup = replica_state(n->replica)->backup,
        .node_count = members.count,
        .history = {.node = n->config->node_id,
                    .id = replica_history_id(n->replica),
                    .last_index = status->log.last_index},
    };
    for (uint32_t i = 0; i < members.count; i++) {
        struct node_sample *f = &c.nodes[i];
        f->id = members.members[i].id;
        f->is_voter = members.members[i].is_voter;
        f->is_standby = !f->is_voter;
        f->standby = standby_lag_of(n->replica, f->id);
        memcpy(f->address, members.members[i].address, sizeof f->address);
        if (f->id == c.node) {
            memcpy(c.history.address, f->address, sizeof c.history.address);
            f->is_connected = true;
            f->role = n->is_split                         ? "split"
                      : status->is_serving                ? "leader"
                      : status->log.role == RLOG_FOLLOWER ? "follower"
                                                          : "candidate";
            collect_health(n, f->health);
            collect_losses(n, f->health, &f->loss);
        } else {
            sample_peer(n, status, now_ms, &c, f);
        }
        c.voters += f->is_voter;
        c.voters_connected += f->is_voter && f->is_connected;
    }
    sample_refused(n, &c);
    sample_versions(n, &c);
    const struct record_access *nearest;
    c.expiring_keys = problems_count_expiring_keys(
        replica_state(n->replica), sample_wall_ms(&c, diagnostics_time_ms(n)), &nearest);
    monitor_cluster(&n->diagnostics.monitor, &c, diagnostics_time_ms(n));
}

/* --- Scans --- */

void
diagnostics_init(struct diagnostics *r)
{
    *r = (struct diagnostics){.leadership = 0};
    monitor_init(&r->monitor);
}

void
diagnostics_fini(struct diagnostics *r)
{
    monitor_clear(&r->monitor);
}

uint64_t
diagnostics_time_ms(const struct node *n)
{
    const struct broker *b = replica_broker(n->replica);
    return broker_is_leading(b) ? broker_cluster_time_ms(b) : node_wall_ms();
}

/* Begins a sample of the depth history. It is not valid if this node cannot reach the leader or is
 * catching up, because it would show messages that are long gone. */
static void
begin_depths(struct node *n)
{
    struct replica_status status;
    replica_get_status(n->replica, &status);
    depths_begin(&n->diagnostics.monitor.depths,
                 (uint64_t)((int64_t)node_wall_ms() - status.node_skew_ms),
                 replica_accepts_clients(n->replica) && !status.log.is_recovering &&
                     !status.log.is_rejoining);
}

static void
scan_queues(struct node *n)
{
    struct broker *b = replica_broker(n->replica);
    if (!n->diagnostics.monitor.is_scanning)
        begin_depths(n);
    work_start(b, WORK_MONITOR, "health-monitor");
    monitor_queues(&n->diagnostics.monitor, replica_state(n->replica), b, diagnostics_time_ms(n));
    work_stop(b);
}

static void
follow_leadership(struct node *n)
{
    struct diagnostics *r = &n->diagnostics;
    uint64_t leadership =
        broker_is_leading(replica_broker(n->replica)) ? replica_lead_count(n->replica) : 0;
    if (leadership == r->leadership)
        return;
    monitor_restart(&r->monitor);
    r->leadership = leadership;
    r->count = r->due_ms = 0;
}

static void
measure_disk(struct node *n, uint64_t now_ms)
{
    struct disk_status disk;
    disk_get_status(n->disk, &disk);
    if (disk.free_bytes <= disk.capacity_bytes) /* Otherwise the free space is unknown. */
        forecast_add(&n->diagnostics.forecast, now_ms, free_without_trash(n, &disk),
                     disk.log_bytes);
}

static void
count_failed_logins(struct node *n, uint64_t now_ms)
{
    struct diagnostics *r = &n->diagnostics;
    struct net_counts counts;
    uint64_t total = auth_failure_count(n->auth);
    net_get_counts(n->net, &counts);
    for (enum auth_protocol protocol = 0; protocol < AUTH_PROTOCOLS; protocol++)
        total += counts.auth_failures_total[protocol];
    if (now_ms >= r->failed_logins.latest_ms + PROBLEM_LOGINS_MS)
        r->failed_logins.series = 0;
    if (total > r->failed_logins.total)
        r->failed_logins.latest_ms = now_ms;
    r->failed_logins.series += total - r->failed_logins.total;
    r->failed_logins.total = total;
}

bool
diagnostics_is_scanning(const struct diagnostics *r)
{
    return r->monitor.is_scanning;
}

bool
node_diagnostics_tick(struct node *n, uint64_t now_ms)
{
    struct diagnostics *r = &n->diagnostics;
    struct replica_status status;
    follow_leadership(n);
    if (now_ms >= r->due_ms || r->monitor.is_scanning)
        scan_queues(n);
    if (now_ms < r->due_ms)
        return false;
    r->due_ms = now_ms + MONITOR_SCAN_MS;
    measure_disk(n, now_ms);
    count_failed_logins(n, now_ms);
    watch_peers(n, now_ms);
    replica_get_status(n->replica, &status);
    if (r->leadership == 0 && status.log.leader != 0 && !n->is_removed) {
        monitor_clear_cluster(&r->monitor);
        return false;
    }
    scan_cluster(n, &status, now_ms);
    r->log_ends[r->count % DIAGNOSTICS_SAMPLES].at_ms = now_ms;
    r->log_ends[r->count % DIAGNOSTICS_SAMPLES].last_index = status.log.last_index;
    return r->count++ % HEALTH_POLL_SCANS == 0;
}

const struct monitor *
diagnostics_monitor(struct node *n)
{
    struct diagnostics *r = &n->diagnostics;
    struct replica_status status;
    follow_leadership(n);
    replica_get_status(n->replica, &status);
    scan_cluster(n, &status, node_now_ms());
    if (r->monitor.at_ms == 0 && !r->monitor.is_scanning) {
        scan_queues(n);
        work_start(replica_broker(n->replica), WORK_COMMANDS, "admin-command");
    }
    return &r->monitor;
}
