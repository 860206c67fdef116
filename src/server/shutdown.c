/* Shuts a node down gracefully. The node continues its normal work in every phase.
 *
 *   Phase         Condition            Ends when
 *   running       stop_until_ms == 0   node_stop() is called
 *   transferring  stop_until_ms != 0   this node is not the leader, or on timeout
 *   draining      drain_until_ms != 0  no clients remain, or on timeout
 *
 * The event loop stops after the draining phase. */
#include "server/server.h"

#define TRANSFER_TIMEOUT_MS 3000 /* The maximum wait for a leadership transfer. */
/* The wait after drain-secs for the clients that can lose nothing if the node exits. */
#define DRAIN_EXTRA_MS      1000

/* The maximum number of terms in which a stopping node tries to transfer its leadership.
 * Without this limit, two stopping nodes would pass the leadership back and forth until
 * the timeout. Retries within one term do not count. */
#define TRANSFER_TERMS_MAX 2

void
node_stop(struct node *n)
{
    if (n->stop_until_ms != 0)
        return;
    log_event(LOG_INFO, "node.stopping", "");
    notify_stopping(&n->notify);
    n->stop_until_ms = node_now_ms() + TRANSFER_TIMEOUT_MS;
}

/* Starts draining clients. If this node is still the leader, its clients have no other
 * leader to move to, so they are closed without delay. */
static void
begin_draining(struct node *n, bool is_leading, uint64_t now_ms)
{
    uint64_t drain_ms = is_leading ? 0 : n->config->drain_secs * 1000;
    struct net_counts counts;
    net_get_counts(n->net, &counts);
    log_event(LOG_INFO, "node.draining", "clients=%llu drain_ms=%llu",
              (unsigned long long)counts.open_clients, (unsigned long long)drain_ms);
    net_drain(n->net, drain_ms);
    n->drain_until_ms = now_ms + drain_ms;
}

static bool
is_drained(const struct node *n, uint64_t now_ms)
{
    struct net_counts counts;
    net_get_counts(n->net, &counts);
    uint64_t extra_ms = counts.finishing_clients > 0 ? NET_DRAIN_EXTRA_MS : DRAIN_EXTRA_MS;
    return counts.open_clients == 0 || now_ms >= n->drain_until_ms + extra_ms;
}

static bool
has_other_voter(const struct rlog_status *log)
{
    for (uint32_t i = 0; i < log->peer_count; i++)
        if (log->peers[i].is_voter)
            return true;
    return false;
}

void
node_shutdown_step(struct node *n, uint64_t now_ms)
{
    struct replica_status s;
    if (n->stop_until_ms == 0)
        return;
    replica_get_status(n->replica, &s);
    bool is_leading = s.log.role == RLOG_LEADER;
    if (is_leading && s.log.term != n->stop_last_term) {
        n->stop_last_term = s.log.term;
        n->stop_term_count++;
    }
    bool may_transfer = is_leading && has_other_voter(&s.log) && now_ms < n->stop_until_ms &&
                        n->stop_term_count <= TRANSFER_TERMS_MAX;
    if (may_transfer && !s.log.is_transferring && !replica_is_transferring(n->replica)) {
        enum status st = replica_transfer_for(n->replica, LEADER_SHUTDOWN, 0, now_ms);
        (void)st; /* The next iteration retries a failed transfer. */
    }
    if (n->drain_until_ms != 0) {
        if (is_drained(n, now_ms))
            uv_stop(&n->loop);
    } else if (!may_transfer) {
        begin_draining(n, is_leading, now_ms);
    }
}
