/* Opens and closes the components of a node, and implements their callbacks. The event
 * loop is in loop.c. */
#include "server/server.h"

#include "admin/commands/table.h"
#include "admin/http_dispatch.h"
#include "admin/socket.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/text/zone.h"
#include "cluster/pulse.h"
#include "metrics/process.h"
#include "node/bootstrap.h"
#include "node/http_endpoints.h"
#include "node/members.h"
#include "node/parts.h"
#include "queue/record/salvage.h"
#include "raft/members.h"
#include "raft/offline/init.h"
#include "raft/rlog.h"
#include "replica/consistency.h"
#include "replica/standby_lag.h"
#include "server/listeners.h"
#include "store/disk/thread.h"
#include "store/frame.h"

#include <errno.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- component callbacks --- */

static void
wake_core(void *ctx)
{
    struct node *n = ctx;
    (void)uv_async_send(&n->wakeup);
}

static void
wakeup_cb(uv_async_t *wakeup)
{
    struct node *n = wakeup->data;
    if (n->replica == NULL)
        return;
    disk_deliver(n->disk, replica_rlog(n->replica), node_now_ms());
}

static bool
supports_frame(const struct node *n, uint64_t peer, uint8_t kind)
{
    struct cluster_peer_info info;
    return kind != STANDBY_FRAME ||
           (cluster_peer(n->cluster, peer, &info) == ST_OK &&
            cluster_feature_format_version(info.features) >= STANDBY_FRAME_VERSION);
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct node *n = ctx;
    if (n->cluster != NULL && supports_frame(n, peer, frame->kind))
        cluster_send(n->cluster, peer, frame);
}

static void
route_cb(void *ctx, bool is_serving, uint64_t leader)
{
    struct node *n = ctx;
    /* Unused, because update_serving() gets this information from the replica. */
    (void)is_serving;
    n->known_leader = leader;
}

/* If the Raft log is corrupt or conflicts with the cluster's log, stores the error and
 * the member list in n->log_failure for rejoin_try(). Returns false for any other kind
 * of failure. */
static bool
record_log_failure(struct node *n, enum status reason, const char *what)
{
    struct log_failure *t = n->log_failure;
    const struct disk_error *damage = disk_damage(n->disk);
    if (reason == ST_CORRUPT && damage->text[0] != '\0')
        t->error = *damage;
    else if (reason == ST_CONFLICT)
        (void)snprintf(t->error.text, sizeof t->error.text, "%s", what);
    else
        return false;
    t->status = reason;
    if (n->replica != NULL)
        rlog_get_members(replica_rlog(n->replica), &t->error.members);
    else
        t->error.members = damage->members;
    return true;
}

static void
fatal_cb(void *ctx, enum status reason, const char *what)
{
    struct node *n = ctx;
    n->is_failed = true;
    uv_stop(&n->loop);
    if (record_log_failure(n, reason, what))
        return;
    log_event(LOG_ERROR, "node.fatal", "status=%s detail=%s consequence=exiting",
              log_quote(status_name(reason)), log_quote(what));
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    (void)ctx;
    if (strcmp(event, "archive.trimmed") == 0)
        log_limited(LOG_WARN, event, "%s", fields);
    else if (strcmp(event, "clock.skewed") == 0 || strcmp(event, "clock.slowed") == 0 ||
             strcmp(event, "clock.stepped") == 0 || strcmp(event, "snapshot.incomplete") == 0 ||
             strcmp(event, "standby.no_space") == 0)
        log_event(LOG_WARN, event, "%s", fields);
    else
        log_event(strcmp(event, "state.hash_mismatch") == 0 ? LOG_ERROR : LOG_INFO, event, "%s",
                  fields);
}

static void
random_cb(void *ctx, void *out, size_t size)
{
    (void)ctx;
    if (RAND_bytes(out, (int)size) != 1)
        abort(); /* Ids would be predictable without randomness. */
}

static enum status
read_zone_cb(const char *name, struct bytes *out)
{
    const char *dir = getenv("TZDIR");
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s",
                   dir != NULL && dir[0] != '\0' ? dir : "/usr/share/zoneinfo", name);
    return file_read(path, ZONE_FILE_MAX_BYTES, out);
}

static enum status
frame_cb(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct node *n = ctx;
    if (n->is_failed || n->cluster == NULL)
        return ST_CLOSED;
    if (!node_meet_peer(n, peer))
        return ST_OK;
    if (kind == CONTROL_REQUEST || kind == CONTROL_REPLY)
        return control_frame(n->control, peer, kind, blob_slice(body));
    if (node_ignores_frame(n, peer, kind))
        return ST_OK;
    return replica_receive(n->replica, peer, kind, body, node_now_ms());
}

static void
data_cb(void *ctx, uint64_t peer, bool is_partial)
{
    struct node *n = ctx;
    if (!n->is_failed && n->cluster != NULL)
        rlog_report_data(replica_rlog(n->replica), peer, is_partial, node_now_ms());
}

static void
history_cb(void *ctx, bool must_reopen)
{
    node_on_history_id(ctx, must_reopen);
}

static void
other_history_cb(void *ctx, const struct cluster_refused *refused, bool is_dialled)
{
    struct node *n = ctx;
    if (!n->is_failed && n->cluster != NULL)
        node_on_other_history(n, refused, is_dialled);
}

static void
up_cb(void *ctx, uint64_t peer)
{
    struct node *n = ctx;
    if (n->is_failed || n->cluster == NULL || !node_meet_peer(n, peer))
        return;
    replica_peer_up(n->replica, peer, node_now_ms());
}

static void
down_cb(void *ctx, uint64_t peer, bool was_refused)
{
    struct node *n = ctx;
    if (n->is_failed || n->cluster == NULL)
        return;
    replica_peer_down(n->replica, peer, was_refused, node_now_ms());
}

/* --- startup and shutdown --- */

static enum status
open_loop(struct node *n)
{
    static const int signals[3] = {SIGTERM, SIGINT, SIGHUP};
    if (uv_loop_init(&n->loop) != 0)
        return ST_NOMEM;
    n->loop.data = n;
    (void)uv_loop_configure(&n->loop, UV_METRICS_IDLE_TIME);
    (void)uv_prepare_init(&n->loop, &n->prepare);
    (void)uv_timer_init(&n->loop, &n->timer);
    n->prepare.data = n->timer.data = n->wakeup.data = n;
    if (uv_async_init(&n->loop, &n->wakeup, wakeup_cb) != 0)
        return ST_NOMEM;
    n->wakeup.data = n;
    for (size_t i = 0; i < 3; i++) {
        (void)uv_signal_init(&n->loop, &n->signals[i]);
        n->signals[i].data = n;
        (void)uv_signal_start(&n->signals[i], node_signal_cb, signals[i]);
    }
    return ST_OK;
}

static enum status
open_disk(struct node *n)
{
    const struct config *c = n->config;
    char boot_id[DISK_BOOT_ID_MAX + 1];
    struct disk_error error;
    struct disk_options options = {
        .dir = c->data_dir,
        .node_id = c->node_id,
        .boot_id = boot_id,
        .wall_ms = node_wall_ms(),
        .wakeup = wake_core,
        .wakeup_ctx = n,
        .salvage_cb = entry_has_damaged_bodies,
        .progress_cb = node_scan_progress_cb,
        .progress_ctx = n,
    };
    if (config_boot_id(c->boot_id_file, boot_id, sizeof boot_id) != ST_OK) {
        log_event(LOG_ERROR, "boot_id.unreadable", "file=%s detail=%s", log_quote(c->boot_id_file),
                  log_quote(strerror(errno)));
        return ST_IO;
    }
    config_cluster_id(c, options.cluster_id);
    enum status st = disk_open(&options, &n->disk, &error);
    if (st == ST_NOTFOUND && c->is_auto_init) {
        st = disk_init_blank(c->data_dir, c->node_id, options.cluster_id, &error);
        if (st == ST_OK)
            st = disk_open(&options, &n->disk, &error);
    }
    if (st == ST_OK)
        node_read_backup_id(n);
    if (st == ST_CORRUPT)
        *n->log_failure = (struct log_failure){.status = st, .error = error};
    else if (st != ST_OK)
        log_event(LOG_ERROR, "disk.refused", "status=%s detail=%s", log_quote(status_name(st)),
                  log_quote(error.text));
    return st;
}

/* Returns 1 if a WebSocket listener has an IPv4 address, which is any address without
 * brackets. */
static uint8_t
has_ipv4(const struct config *c)
{
    for (size_t i = 0; i < c->listen[LISTENER_WEBSOCKET].count; i++)
        if (c->listen[LISTENER_WEBSOCKET].addresses[i][0] != '[')
            return 1;
    return 0;
}

static enum status
adopt_early_data(struct node *n)
{
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    config_cluster_id(n->config, cluster_id);
    return replica_adopt_early_data(n->replica, get_u64(cluster_id), n->restored_index);
}

static void
log_refusal(enum status st)
{
    const char *detail = st != ST_CORRUPT && st != ST_VERSION
                             ? "the snapshot and the log cannot be opened"
                             : "the files are intact, but this version of Holdfast cannot read "
                               "their contents: if another version wrote them, run that version";
    log_event(LOG_ERROR, "raft.refused", "status=%s detail=%s", log_quote(status_name(st)),
              log_quote(detail));
}

static enum status
open_replica(struct node *n)
{
    const struct config *c = n->config;
    uint64_t seed = 0;
    uint64_t history_random = 0;
    random_cb(NULL, &seed, sizeof seed);
    random_cb(NULL, &history_random, sizeof history_random);
    struct disk_status disk;
    disk_get_status(n->disk, &disk);
    const struct replica_options options = {
        .rlog =
            {
                .id = c->node_id,
                .election_ms = c->election_ms,
                .heartbeat_ms = c->heartbeat_ms,
                .sync_ms = 50,
                .grace_ms = c->recovery_grace_secs * 1000,
                .seed = seed,
                .is_crashed = disk_is_crashed(n->disk),
                .is_rejoining = disk_is_rejoining(n->disk),
                .initial_members = &c->initial_cluster,
                /* The file exists from the installation until the cluster has an access key. */
                .was_member = c->one_time_key_file != NULL && c->initial_admin_key == NULL,
            },
        .broker =
            {
                .seed = seed,
                .messages_bytes = n->memory.messages_bytes,
                .disk_bytes = disk.capacity_bytes,
                .resident_bytes = c->resident_bytes,
                .has_ipv4 = has_ipv4(c),
                .random_cb = random_cb,
                .read_zone_cb = read_zone_cb,
            },
        .stores = {[STORE_ARCHIVE] = store_thread_worker(n->stores[STORE_ARCHIVE]),
                   [STORE_BACKLOG] = store_thread_worker(n->stores[STORE_BACKLOG])},
        .copy_worker = node_copy_worker_open(&n->copy_worker, &n->loop, c->data_dir),
        .snapshot_bytes = node_snapshot_bytes(n),
        .history_random = history_random,
    };
    const struct replica_callbacks callbacks = {
        .send_cb = send_cb,
        .route_cb = route_cb,
        .fatal_cb = fatal_cb,
        .history_cb = history_cb,
        .event_cb = event_cb,
        .progress_cb = node_load_progress_cb,
        .load_cb = node_check_load_cb,
        .ctx = n,
    };
    enum status st = replica_open(&options, disk_rlog(n->disk), &callbacks, node_now_ms(),
                                  node_wall_ms(), &n->replica);
    if (st == ST_OK)
        st = adopt_early_data(n);
    if (st != ST_OK && !record_log_failure(n, st, ""))
        log_refusal(st);
    if (st != ST_OK)
        return st;
    uint64_t settings[SETTING_COUNT];
    node_queue_settings(n, TIER_STANDARD, settings);
    broker_set_queue_settings(replica_broker(n->replica), settings);
    broker_set_node_memory(replica_broker(n->replica), n->memory.limit_bytes);
    node_begin_replay(n);
    node_begin_bootstrap(n);
    return ST_OK;
}

static enum status
open_cluster(struct node *n)
{
    const struct config *c = n->config;
    struct cluster_options options = {
        .id = c->node_id,
        .listen_address = c->cluster_listen,
        .ca_file = c->cluster_ca,
        .cert_file = c->cluster_cert,
        .key_file = c->cluster_key,
        .features = node_features(n),
        .history = replica_history_id(n->replica),
    };
    const struct cluster_callbacks callbacks = {
        .frame_cb = frame_cb,
        .data_cb = data_cb,
        .other_history_cb = other_history_cb,
        .up_cb = up_cb,
        .down_cb = down_cb,
        .ctx = n,
    };
    config_cluster_id(c, options.cluster_id);
    node_members(n, &options.members);
    n->members_generation = rlog_members_generation(replica_rlog(n->replica));
    const struct rlog_member *self = rlog_members_find(&options.members, c->node_id);
    options.cluster_address = self != NULL ? self->address : c->cluster_listen;
    enum status st = cluster_open(&n->loop, &options, &callbacks, &n->cluster);
    return st == ST_OK ? pulse_start(cluster_pulse(n->cluster)) : st;
}

static uint64_t
max_sockets(const struct node *n)
{
    uint64_t descriptors = process_client_descriptors(n->memory.network_threads);
    return descriptors < n->memory.connections ? descriptors : n->memory.connections;
}

static enum status
open_net(struct node *n)
{
    const struct config *c = n->config;
    const struct net_options options = {
        .cert_file = c->tls_cert,
        .key_file = c->tls_key,
        .client_ca_file = c->amqp_client_ca,
        .cluster_token = c->cluster_token,
        .threads = n->memory.network_threads,
        .max_sockets = max_sockets(n),
        .memory = n->memory.net,
        .core_box = &n->box,
        .wakeup_cb = wake_core,
        .wakeup_ctx = n,
    };
    return listeners_open(n, options);
}

enum status
node_open(struct config *config, struct log_failure *failure, struct node **ret_node)
{
    struct node *n = mem_calloc(1, sizeof *n);
    struct process_status process;
    process_read(&process);
    n->started_ms = process.start_ms;
    n->config = config;
    n->log_failure = failure;
    node_init_memory(n);
    mailbox_init(&n->box);
    keyring_init(&n->keyring);
    n->http_dispatcher = http_dispatcher_new(n);
    diagnostics_init(&n->diagnostics);
    notify_open(&n->notify);
    enum status st = open_loop(n);
    enum status endpoints_status = st;
    /* If the metrics listener fails to open, startup continues and returns that error
     * at the end, so that other startup errors are also logged. */
    if (st == ST_OK)
        endpoints_status = endpoints_open(n, &n->endpoints);
    n->auth = auth_new();
    if (st == ST_OK)
        st = open_disk(n);
    for (enum store_kind kind = 0; kind < STORE_KINDS && st == ST_OK; kind++)
        st = store_thread_open(config->data_dir, kind, wake_core, n, &n->stores[kind]);
    if (st == ST_OK)
        st = open_replica(n);
    if (st == ST_OK)
        st = open_cluster(n);
    if (st == ST_OK)
        st = open_net(n);
    n->command_handlers = &COMMAND_HANDLERS;
    if (st == ST_OK)
        st = control_open(n, &n->control);
    if (st == ST_OK)
        st = endpoints_status;
    if (st != ST_OK) {
        node_close(n);
        return st;
    }
    endpoints_started(n->endpoints);
    *ret_node = n;
    return ST_OK;
}

static void
close_handle_cb(uv_handle_t *handle, void *ctx)
{
    (void)ctx;
    if (!uv_is_closing(handle))
        uv_close(handle, NULL);
}

void
node_close(struct node *n)
{
    if (n == NULL)
        return;
    /* Stop the metrics thread first, because it can wake the event loop. */
    endpoints_close(n->endpoints);
    n->endpoints = NULL;
    if (n->net != NULL)
        net_close(n->net);
    n->net = NULL; /* Commands that end after this point cannot reply to clients. */
    if (n->control != NULL)
        control_close(n->control);
    struct cluster *cluster = n->cluster;
    n->cluster = NULL; /* Makes the remaining cluster callbacks return early. */
    if (cluster != NULL)
        cluster_close(cluster, NULL, NULL);
    (void)uv_prepare_stop(&n->prepare);
    (void)uv_run(&n->loop, UV_RUN_NOWAIT);
    if (n->replica != NULL) {
        struct rlog_status log;
        rlog_get_status(replica_rlog(n->replica), &log);
        disk_set_commit(n->disk, log.commit_index);
    }
    replica_close(n->replica);
    n->replica = NULL;
    /* Close the copy worker and the stores before the disk, while the data directory is still locked. */
    node_copy_worker_close(&n->copy_worker);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        store_thread_close(n->stores[kind]);
    if (disk_close(n->disk, !n->is_failed) != ST_OK)
        log_event(LOG_ERROR, "disk.close_failed", "consequence=%s",
                  log_quote("the next start will be treated as a restart after a crash"));
    auth_free(n->auth);
    uv_walk(&n->loop, close_handle_cb, NULL);
    (void)uv_run(&n->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&n->loop);
    rpc_list_free(&(struct mail_list){.first = n->mail});
    rpc_list_free(&(struct mail_list){.first = mailbox_take(&n->box)});
    http_dispatcher_free(n->http_dispatcher);
    notify_close(&n->notify);
    keyring_fini(&n->keyring);
    diagnostics_fini(&n->diagnostics);
    bytes_fini(&n->changed_queues);
    mem_free(n);
}
