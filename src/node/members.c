/* Updates the peer links from the newest member list in the log, whether or not it is
 * committed. Until the log has a member list, initial-cluster applies. */
#include "node/members.h"

#include "base/minmax.h"
#include "cluster/frame.h"
#include "queue/record/format_version.h"
#include "raft/bootstrap.h"
#include "raft/members.h"
#include "raft/rlog.h"
#include "replica/standby.h"

#include <stdio.h>

#define CHECK_INTERVAL_MS    200
#define COMMIT_INTERVAL_MS   5000
/* The watchdog's own time suits election timeouts up to this one. */
#define WATCHDOG_ELECTION_MS 1000

void
node_members(const struct node *n, struct rlog_members *ret_members)
{
    const struct rlog *r = replica_rlog(n->replica);
    const struct rlog_bootstrap_status *reported = rlog_bootstrap_status(r);
    if (rlog_newest_members(r, ret_members) == 0)
        *ret_members = reported != NULL ? reported->members : n->config->initial_cluster;
}

bool
node_is_joining(const struct node *n)
{
    struct rlog_members members;
    return disk_is_joining(n->disk) && rlog_newest_members(replica_rlog(n->replica), &members) == 0;
}

uint64_t
node_features(const struct node *n)
{
    return CLUSTER_FEATURE_FORMAT_VERSION(FORMAT_VERSION_CURRENT) |
           CLUSTER_FEATURE_BACKUP_ID(n->backup_id) | (n->is_split ? CLUSTER_FEATURE_SPLIT : 0) |
           (node_is_joining(n) ? CLUSTER_FEATURE_EMPTY : 0);
}

static void
log_members(const struct rlog_members *m)
{
    char text[RLOG_MEMBERS_MAX * 160] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < m->count && size < sizeof text; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "%s%llu=%s%s", i > 0 ? "," : "",
                                 (unsigned long long)m->members[i].id, m->members[i].address,
                                 m->members[i].is_voter ? "" : " (standby)");
    log_event(LOG_INFO, "cluster.members", "count=%u members=%s", (unsigned)m->count,
              log_quote(text));
}

/* Warns if the cluster has a member that initial-cluster does not list. If all listed nodes
 * lost their data, they would create a second cluster without asking that member (rule FOUND
 * in docs/internals/raft.md). */
static void
warn_if_unlisted(const struct node *n, const struct rlog_members *m)
{
    for (uint32_t i = 0; i < m->count && n->config->is_auto_init; i++)
        if (rlog_members_find(&n->config->initial_cluster, m->members[i].id) == NULL)
            log_event(LOG_WARN, "bootstrap.unlisted", "member=%llu detail=%s",
                      (unsigned long long)m->members[i].id,
                      log_quote("auto-init is safe only if initial-cluster lists every "
                                "member; add this member to it on all nodes"));
}

static void
follow_members(struct node *n)
{
    struct rlog_members members;
    uint64_t generation = rlog_members_generation(replica_rlog(n->replica));
    uint64_t committed = rlog_members_committed(replica_rlog(n->replica));
    if (generation == n->members_generation && committed == n->members_committed)
        return;
    node_members(n, &members);
    if (generation != n->members_generation)
        log_members(&members);
    warn_if_unlisted(n, &members);
    n->members_generation = generation;
    n->members_committed = committed;
    cluster_set_members_index(n->cluster, committed);
    cluster_set_members(n->cluster, &members);
}

/* Returns true if no peer is connected and more than half of the peers reject this node
 * as unknown. A removed node is disconnected without notification, so it has to infer
 * its removal in this way. */
static bool
is_rejected_by_peers(const struct node *n)
{
    struct rlog_members members;
    uint32_t others = 0;
    uint32_t refusals = 0;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        struct cluster_peer_info info;
        if (cluster_peer(n->cluster, members.members[i].id, &info) != ST_OK)
            continue; /* This node is not its own peer. */
        if (info.is_connected)
            return false;
        others++;
        refusals += info.refusal == FRAME_REFUSE_UNKNOWN;
    }
    return refusals > others / 2;
}

static void
watch_removal(struct node *n)
{
    bool is_removed =
        !node_is_joining(n) && !rlog_is_blank(replica_rlog(n->replica)) && is_rejected_by_peers(n);
    if (is_removed == n->is_removed || n->is_split)
        return;
    n->is_removed = is_removed;
    if (is_removed)
        log_event(LOG_ERROR, "cluster.removed", "detail=%s consequence=%s",
                  log_quote("the other nodes report that this node is not a member"),
                  log_quote("this node accepts no clients; stop it, or join the "
                            "cluster again with an empty data directory"));
    else
        log_event(LOG_INFO, "cluster.readmitted", "self=%llu",
                  (unsigned long long)n->config->node_id);
}

uint32_t
node_max_format_version(const struct node *n, uint64_t id)
{
    struct cluster_peer_info info;
    if (id == n->config->node_id)
        return FORMAT_VERSION_CURRENT;
    if (cluster_peer(n->cluster, id, &info) != ST_OK || info.version == 0)
        return 0;
    return cluster_feature_format_version(info.features);
}

uint32_t
node_common_format_version(const struct node *n)
{
    struct rlog_members members;
    uint64_t common = FORMAT_VERSION_CURRENT;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++)
        common = min_u64(common, node_max_format_version(n, members.members[i].id));
    return (uint32_t)max_u64(common, FORMAT_VERSION_FIRST);
}

/* Disconnecting the clients of a blocked node helps them only if the other nodes can take over.
 * Otherwise they would lose their temporary queues and pending requests for nothing. */
static uint64_t
watchdog_delay_ms(const struct node *n)
{
    struct rlog_members members;
    node_members(n, &members);
    if (!rlog_members_can_spare(&members, n->config->node_id))
        return UINT64_MAX;
    return excess_u64(n->config->election_ms, WATCHDOG_ELECTION_MS);
}

/* The node does not exit, because each restart would accept clients for a moment. `peer` is 0 if the
 * split is from an earlier run. */
static void
become_split(struct node *n, uint64_t peer, const char *detail)
{
    n->is_split = n->is_removed = true;
    net_drain(n->net, 0);
    n->has_split_file = peer == 0 || disk_record_split(n->disk, detail);
    log_event(LOG_ERROR, "cluster.split", "peer=%llu detail=%s consequence=%s",
              (unsigned long long)peer, log_quote(detail),
              log_quote("this node accepts no clients; see TWO HISTORIES in holdfast-cluster(7)"));
}

/* Opens the node again when an operator has deleted split-DATE. */
static void
watch_split_file(struct node *n)
{
    if (!n->has_split_file || disk_find_split(n->disk) != ST_NOTFOUND)
        return;
    n->bootstrap.restart = NODE_RESTART_UNSPLIT;
    uv_stop(&n->loop);
}

/* After a crash, a standby that has lost its site has no leader from which to learn the commit index.
 * A failover needs it for the time from which messages are rescued. */
static void
record_standby_commit(struct node *n, uint64_t now_ms)
{
    struct rlog_status log;
    if (now_ms < n->commit_at_ms || !standby_own_copy(n->replica).is_complete)
        return;
    n->commit_at_ms = now_ms + COMMIT_INTERVAL_MS;
    rlog_get_status(replica_rlog(n->replica), &log);
    disk_record_commit(n->disk, min_u64(log.commit_index, log.synced_index));
}

void
node_watch_members(struct node *n, uint64_t now_ms)
{
    /* The first iteration precedes all clients and peers. */
    if (n->members_at_ms == 0 && disk_find_split(n->disk) == ST_OK)
        become_split(n, 0, "the data directory has a file split-DATE");
    follow_members(n);
    cluster_announce(n->cluster, node_features(n), n->watch.last_index);
    if (now_ms < n->members_at_ms)
        return;
    n->members_at_ms = now_ms + CHECK_INTERVAL_MS;
    if (n->bootstrap.is_incomplete) {
        /* While this node's log is empty, it learns the member list from its peers.
         * Connect to the members in that list. */
        struct rlog_members members;
        node_members(n, &members);
        cluster_set_members(n->cluster, &members);
    }
    watch_removal(n);
    watch_split_file(n);
    record_standby_commit(n, now_ms);
    net_set_watchdog_delay(n->net, watchdog_delay_ms(n));
}

const char *
node_membership(const struct node *n)
{
    struct rlog_members members;
    node_members(n, &members);
    const struct rlog_member *self = rlog_members_find(&members, n->config->node_id);
    if (node_is_joining(n) || rlog_is_blank(replica_rlog(n->replica)))
        return "joining";
    if (n->is_split)
        return "split";
    if (self == NULL || n->is_removed)
        return "removed";
    return self->is_voter ? "voter" : "standby";
}

/* No membership change commits without the only voter. If a peer knows a newer one, this node has
 * therefore lost it, and has since written other entries with the same terms and indexes.
 * `cluster recover` abandons the other members on purpose, so a non-member counts only if this
 * node still has its initial members. */
static bool
is_split_from(const struct node *n, const struct cluster_refused *peer)
{
    struct rlog_members members;
    struct rlog_status log;
    uint64_t index = rlog_newest_members(replica_rlog(n->replica), &members);
    rlog_get_status(replica_rlog(n->replica), &log);
    return log.role == RLOG_LEADER && rlog_members_is_sole_voter(&members, n->config->node_id) &&
           peer->members_index > index &&
           (index == 1 || rlog_members_find(&members, peer->node) != NULL);
}

void
node_on_other_history(struct node *n, const struct cluster_refused *peer, bool is_dialled)
{
    struct history_id own = replica_history_id(n->replica);
    struct rlog_members members;
    if (n->is_split || history_id_replaces(own, peer->history))
        return;
    node_members(n, &members);
    /* Only the process at a member's address counts, so that a recovered copy stops nobody. */
    if (is_dialled && rlog_members_find(&members, peer->node) != NULL &&
        history_id_replaces(peer->history, own))
        become_split(n, peer->node, "'cluster recover' has replaced this node's cluster");
    else if (is_split_from(n, peer))
        become_split(n, peer->node,
                     "this node has served alone, but the peer has a newer membership");
}

void
node_on_history_id(struct node *n, bool must_reopen)
{
    if (n->cluster != NULL)
        cluster_set_history(n->cluster, replica_history_id(n->replica));
    if (!must_reopen)
        return;
    log_event(LOG_WARN, "node.empty_data_dir", "detail=%s consequence=%s",
              log_quote("this node's data directory is newly initialized, but the "
                        "cluster already has data"),
              log_quote("this node does not vote until it has caught up"));
    n->bootstrap.restart = NODE_RESTART_REJOIN;
    uv_stop(&n->loop);
}

bool
node_meet_peer(struct node *n, uint64_t peer)
{
    struct cluster_peer_info info;
    if (n->bootstrap.restart != NODE_RESTART_NONE)
        return false;
    return history_id_is_set(replica_history_id(n->replica)) ||
           (cluster_peer(n->cluster, peer, &info) == ST_OK &&
            replica_meet_peer(n->replica, info.history));
}
