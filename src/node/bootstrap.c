/* Reports the progress of a node that started without data or from a backup. */
#include "node/bootstrap.h"

#include "base/log.h"
#include "diagnostics/problem_text.h"
#include "node/members.h"
#include "raft/bootstrap.h"
#include "raft/wire.h"
#include "replica/storage.h"

#include <stdio.h>

#define LOG_INTERVAL_MS 10000
/* The delay before a node without data first logs why it is not ready. Its peers can need
 * this long to connect. */
#define FIRST_LOG_MS    1500

/* Returns true if this process has received a hello from the member, and then sets *ret_info. */
static bool
has_answered(const struct node *n, uint64_t id, struct cluster_peer_info *ret_info)
{
    return n->cluster != NULL && cluster_peer(n->cluster, id, ret_info) == ST_OK &&
           ret_info->version != 0;
}

/* Returns true if the member was restored from a backup, and this node was not. */
static bool
lacks_backup_of(const struct node *n, uint64_t id)
{
    struct cluster_peer_info info;
    return n->backup_id == 0 && has_answered(n, id, &info) &&
           cluster_feature_backup_id(info.features) != 0;
}

/* Returns a member because of which this node grants no vote, or 0. After a restore, it waits for
 * every member's hello. Otherwise it does so for two election timeouts, and never votes if a member
 * was restored. */
static uint64_t
awaited_member(const struct node *n)
{
    struct rlog_members members;
    struct cluster_peer_info info;
    if (!rlog_is_new(replica_rlog(n->replica), n->restored_index))
        return 0;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        uint64_t id = members.members[i].id;
        bool is_silent = id != n->config->node_id && !has_answered(n, id, &info);
        if (is_silent ? node_now_ms() < n->bootstrap.await_until_ms : lacks_backup_of(n, id))
            return id;
    }
    return 0;
}

bool
node_ignores_frame(const struct node *n, uint64_t peer, uint8_t kind)
{
    struct cluster_peer_info info;
    if (history_id_is_set(replica_history_id(n->replica)))
        return false;
    /* A peer without the backup was accepted because it had no history id. It may belong to a
     * cluster that was not restored, so it can only ask about this node's history. */
    if (n->backup_id != 0 && has_answered(n, peer, &info) &&
        cluster_feature_backup_id(info.features) != n->backup_id)
        return kind != RLOG_FRAME_HISTORY;
    /* A node that may not vote must not win an election either, because its own vote would count. */
    return (kind == RLOG_FRAME_VOTE || kind == RLOG_FRAME_VOTE_RESULT) && awaited_member(n) != 0;
}

void
node_begin_bootstrap(struct node *n)
{
    bool is_blank = rlog_is_blank(replica_rlog(n->replica));
    bool is_rejoining = disk_is_rejoining(n->disk) && !disk_is_joining(n->disk);
    bool is_restored = n->restored_index != 0;
    struct bootstrap *b = &n->bootstrap;
    *b = (struct bootstrap){
        .was_blank = is_blank,
        .log_at_ms = node_now_ms() + FIRST_LOG_MS,
        .await_until_ms = is_restored ? UINT64_MAX : node_now_ms() + 2 * n->config->election_ms,
    };
    b->is_awaiting = awaited_member(n) != 0;
    b->is_incomplete =
        is_blank || (n->config->is_auto_init && is_rejoining) || (is_restored && b->is_awaiting);
    if (is_blank)
        log_event(LOG_INFO, "bootstrap.started", "data_dir=%s detail=%s",
                  log_quote(n->config->data_dir),
                  log_quote("this node has no data and asks the other members whether "
                            "the cluster exists"));
}

enum node_wait
node_bootstrap_wait(const struct node *n, uint64_t *ret_peer)
{
    static const enum node_wait waits[] = {
        [RLOG_BOOTSTRAP_DONE] = NODE_WAIT_DATA,
        [RLOG_BOOTSTRAP_SILENT] = NODE_WAIT_ANSWER,
        [RLOG_BOOTSTRAP_MISMATCH] = NODE_WAIT_MISMATCH,
        [RLOG_BOOTSTRAP_UNLISTED] = NODE_WAIT_UNLISTED,
        [RLOG_BOOTSTRAP_NO_QUORUM] = NODE_WAIT_QUORUM,
        [RLOG_BOOTSTRAP_MISSING] = NODE_WAIT_MISSING,
        [RLOG_BOOTSTRAP_TWO_HISTORIES] = NODE_WAIT_HISTORIES,
        [RLOG_BOOTSTRAP_LISTENING] = NODE_WAIT_FOUNDING,
        [RLOG_BOOTSTRAP_FOUND] = NODE_WAIT_FOUNDING,
    };
    const struct rlog_bootstrap_status *s = rlog_bootstrap_status(replica_rlog(n->replica));
    *ret_peer = s == NULL ? awaited_member(n) : s->peer;
    if (!n->bootstrap.is_incomplete)
        return NODE_WAIT_NONE;
    if (s != NULL)
        return waits[s->state];
    if (*ret_peer == 0)
        return NODE_WAIT_DATA;
    return lacks_backup_of(n, *ret_peer) ? NODE_WAIT_RESTORE : NODE_WAIT_ANSWER;
}

void
node_describe_bootstrap(const struct node *n, char *out, size_t size)
{
    struct bytes text = {0};
    uint64_t peer;
    enum node_wait wait = node_bootstrap_wait(n, &peer);
    out[0] = '\0';
    if (wait == NODE_WAIT_NONE)
        return;
    problem_text_wait(wait, peer, &text);
    (void)snprintf(out, size, "%.*s", (int)text.size, (const char *)text.data);
    bytes_fini(&text);
}

/* Returns true if the node has caught up with the log, and has copied every archive and
 * backlog segment that it can get from other nodes. */
static bool
has_all_data(struct node *n)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    if (log.is_recovering || log.applied_index < log.commit_index)
        return false;
    if (n->bootstrap.caught_up_index == 0)
        n->bootstrap.caught_up_index = log.applied_index;
    return storage_is_complete(n->replica, n->bootstrap.caught_up_index);
}

/* Logs why the node is not ready. The event is repeated every LOG_INTERVAL_MS, and
 * whenever the kind of reason changes. */
static void
log_waiting(struct node *n, uint64_t now_ms)
{
    struct bootstrap *b = &n->bootstrap;
    char reason[METRICS_WAITING_BYTES];
    uint64_t peer;
    enum node_wait wait = node_bootstrap_wait(n, &peer);
    bool is_new = b->logged_wait != NODE_WAIT_NONE && wait != b->logged_wait;
    if (wait == NODE_WAIT_FOUNDING || (now_ms < b->log_at_ms && !is_new))
        return;
    b->logged_wait = wait;
    b->log_at_ms = now_ms + LOG_INTERVAL_MS;
    node_describe_bootstrap(n, reason, sizeof reason);
    bool needs_operator = wait != NODE_WAIT_DATA && wait != NODE_WAIT_ANSWER;
    log_event(needs_operator ? LOG_ERROR : LOG_WARN, "bootstrap.waiting", "reason=%s",
              log_quote(reason));
}

/* The votes of an election at startup may have been dropped while this node waited for a member.
 * Reporting the peers again repeats that election without an election timeout. */
static void
end_awaiting(struct node *n, uint64_t now_ms)
{
    struct rlog_members members;
    struct cluster_peer_info info;
    struct rlog *r = replica_rlog(n->replica);
    n->bootstrap.is_awaiting = false;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count && rlog_is_new(r, n->restored_index); i++)
        if (cluster_peer(n->cluster, members.members[i].id, &info) == ST_OK && info.is_connected)
            rlog_peer_up(r, info.id, now_ms);
}

void
node_watch_bootstrap(struct node *n, uint64_t now_ms)
{
    struct bootstrap *b = &n->bootstrap;
    const struct rlog *r = replica_rlog(n->replica);
    const struct rlog_bootstrap_status *s = rlog_bootstrap_status(r);
    uint64_t awaited = awaited_member(n);
    if (b->is_awaiting && awaited == 0)
        end_awaiting(n, now_ms);
    if (awaited != 0 && lacks_backup_of(n, awaited))
        b->is_awaiting = b->is_incomplete = true;
    if (!b->is_incomplete || n->stop_until_ms != 0)
        return;
    if (s != NULL && s->state == RLOG_BOOTSTRAP_FOUND) {
        b->restart = NODE_RESTART_FOUND;
        uv_stop(&n->loop);
        return;
    }
    if (b->was_blank && !rlog_is_blank(r)) {
        b->was_blank = false;
        log_event(LOG_WARN, "bootstrap.rejoining", "detail=%s consequence=%s",
                  log_quote("the cluster exists, and all other members have answered"),
                  log_quote("this node does not vote until it has caught up"));
    }
    if (b->is_awaiting || !has_all_data(n)) {
        log_waiting(n, now_ms);
        return;
    }
    b->is_incomplete = false;
    log_event(LOG_INFO, "bootstrap.complete", "index=%llu", (unsigned long long)b->caught_up_index);
}
