/* Decides from a metrics snapshot whether the node can serve clients. */
#include "metrics/metrics.h"

#include <string.h>

const char *
metrics_not_ready(const struct metrics *m)
{
    const struct rlog_status *log = &m->replica.log;
    if (m->is_stopping)
        return "the node is stopping";
    if (m->waiting[0] != '\0')
        return m->waiting;
    if (m->membership != NULL && strcmp(m->membership, "joining") == 0)
        return "this node has not been added to the cluster yet: run holdfastctl "
               "cluster add";
    if (m->membership != NULL && strcmp(m->membership, "removed") == 0)
        return "this node was removed from the cluster";
    if (m->membership != NULL && strcmp(m->membership, "split") == 0)
        return "the other nodes have a different history: see TWO HISTORIES in holdfast-cluster(7)";
    if (m->membership != NULL && strcmp(m->membership, "standby") == 0)
        return "this node is a standby, which serves no clients";
    if (log->is_recovering)
        return "this node is recovering and must catch up with a leader";
    if (log->leader == 0)
        return "no leader is known";
    if (log->role == RLOG_LEADER && m->replica.is_fenced)
        return "this node is the leader but has not heard from a quorum recently";
    if (log->role == RLOG_LEADER && !m->replica.is_serving)
        return "this node is the leader but is not serving yet";
    if (log->role != RLOG_LEADER && m->replica.gateway.is_pending)
        return "the leader does not acknowledge this node's heartbeats: check the "
               "network between them in both directions";
    if (log->role != RLOG_LEADER && !m->accepts_clients)
        return "this node is behind on log entries or forwarded requests";
    if (m->awaits_definitions)
        return "this node is applying its definitions file";
    return NULL;
}
