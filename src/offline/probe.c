/* Listens for the members of a cluster before this node becomes the only member of one.
 *
 * A node whose initial-cluster lists only itself has no peer to ask, and it elects itself as soon
 * as it starts. If it has lost its disk, the later members still dial it, so listening for longer
 * than their reconnect delay finds every member that runs and can reach it
 * (decision "empty nodes"). */
#include "offline/probe.h"

#include "base/log.h"
#include "cluster/cluster.h"

#include <stdio.h>

#define LISTEN_MS 1500 /* A peer redials after at most 1125 ms. */

struct probe {
    uv_loop_t loop;
    uv_timer_t timer;
    uint64_t peer; /* The member that has connected, or 0. */
};

/* Without members, the links accept only a peer that knows a committed membership. */
static void
hello_cb(void *ctx, uint64_t peer)
{
    struct probe *p = ctx;
    p->peer = peer;
    uv_stop(&p->loop);
}

static enum status
frame_cb(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    (void)ctx, (void)peer, (void)kind, (void)body;
    return ST_OK;
}

static void
up_cb(void *ctx, uint64_t peer)
{
    (void)ctx, (void)peer;
}

static void
down_cb(void *ctx, uint64_t peer, bool was_refused)
{
    (void)ctx, (void)peer, (void)was_refused;
}

static void
timeout_cb(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

static void
listen_for_peer(struct probe *p, const struct config *c)
{
    struct cluster *cluster = NULL;
    /* CLUSTER_FEATURE_EMPTY keeps the peer from counting this process as its voter. */
    struct cluster_options options = {
        .id = c->node_id,
        .listen_address = c->cluster_listen,
        .ca_file = c->cluster_ca,
        .cert_file = c->cluster_cert,
        .key_file = c->cluster_key,
        .features = CLUSTER_FEATURE_EMPTY,
    };
    const struct cluster_callbacks callbacks = {
        .frame_cb = frame_cb, .hello_cb = hello_cb, .up_cb = up_cb, .down_cb = down_cb, .ctx = p};
    config_cluster_id(c, options.cluster_id);
    if (cluster_open(&p->loop, &options, &callbacks, &cluster) != ST_OK)
        return;
    uv_update_time(&p->loop);
    (void)uv_timer_init(&p->loop, &p->timer);
    (void)uv_timer_start(&p->timer, timeout_cb, LISTEN_MS, 0);
    (void)uv_run(&p->loop, UV_RUN_DEFAULT);
    uv_close((uv_handle_t *)&p->timer, NULL);
    cluster_close(cluster, NULL, NULL);
}

uint64_t
probe_find_member(const struct config *c)
{
    struct probe p = {0};
    if (uv_loop_init(&p.loop) != 0)
        return 0;
    /* The server reports an unusable port or certificate when it starts. */
    int log_fd = log_descriptor();
    log_init(-1, 0, LOG_INFO);
    listen_for_peer(&p, c);
    (void)uv_run(&p.loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&p.loop);
    log_init(log_fd, 0, LOG_INFO);
    return p.peer;
}

enum status
probe_cluster(const struct config *c, struct disk_error *ret_error)
{
    uint64_t peer = c->initial_cluster.count == 1 ? probe_find_member(c) : 0;
    if (peer == 0)
        return ST_OK;
    (void)snprintf(ret_error->text, sizeof ret_error->text,
                   "node %llu is running in a cluster with this cluster-token, so this node would "
                   "form a second cluster. See 'Lost disk' in holdfast-cluster(7), or choose "
                   "another token for a new cluster",
                   (unsigned long long)peer);
    return ST_EXISTS;
}
