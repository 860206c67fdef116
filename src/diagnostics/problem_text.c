/* Builds the problem texts of the cluster and its nodes, with one function for each kind of
 * problem. The texts of queues are in problem_text_queue.c. */
#include "diagnostics/problem_text.h"

#include "base/text/calendar.h"
#include "base/text/plural.h"
#include "broker/tenant/quota.h"
#include "diagnostics/forecast.h"
#include "diagnostics/phrase.h"
#include "diagnostics/problem_text_queue.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static uint32_t
majority(const struct cluster_sample *c)
{
    return c->voters / 2 + 1;
}

/* Returns true if the observing node has formed a second cluster. */
static bool
is_split(const struct cluster_sample *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i].id == c->node && c->nodes[i].role != NULL)
            return strcmp(c->nodes[i].role, "split") == 0;
    return false;
}

static const char CHOOSE_HISTORY[] =
    "Choose the history to keep, which is usually not a newly created one with few entries. If "
    "clients have used the unwanted history, back it up. Then stop each node of the unwanted "
    "history, mount the right volume or move its data directory away, and start it. See TWO "
    "HISTORIES in holdfast-cluster(7).";

static void
put_history(struct bytes *out, const struct history_sample *h)
{
    bytes_printf(out, "node %" PRIu64 " at %s has history %s up to entry %" PRIu64, h->node,
                 h->address, history_id_text(h->id).text, h->last_index);
}

static void
other_history(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    const char *cause = "Nodes have started without their volumes and created a new cluster, or "
                        "a node has an old disk.";
    bytes_put_text(&s->text, "The nodes have the data of different clusters: ");
    put_history(&s->text, &c->history);
    for (uint32_t i = 0; i < c->other_history_count; i++) {
        const struct history_sample *other = &c->other_histories[i];
        bytes_put_text(&s->text, i == 0 ? ", but " : ", and ");
        put_history(&s->text, other);
        if (other->id.founding == c->history.id.founding)
            cause = "One side has run 'cluster recover', which replaces the other.";
    }
    bytes_put_u8(&s->text, '.');
    bytes_printf(&s->cause, "%s The two sides exchange no data.", cause);
    bytes_put_text(&s->next, CHOOSE_HISTORY);
}

static void
node_copy(struct problem_text *s, const struct problem_subject *of)
{
    bytes_printf(&s->text, "A copy of the node connects from %s, and is refused.",
                 of->node->copy_address);
    bytes_put_text(&s->cause, "Its machine or its volume was cloned.");
    bytes_put_text(&s->next, "Stop the copy. To create a second cluster with the same data, "
                             "restore a backup (docs/operations/backup.md).");
}

static const char *explain_wait(uint64_t wait, uint64_t peer, struct bytes *out);

/* Returns the health values of the observing node if it waits for other members before it takes
 * part in elections. Otherwise returns NULL. */
static const uint64_t *
waiting_health(const struct cluster_sample *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const uint64_t *h = c->nodes[i].health;
        if (c->nodes[i].id == c->node && h[HEALTH_WAIT] != NODE_WAIT_NONE &&
            h[HEALTH_WAIT] != NODE_WAIT_DATA)
            return h;
    }
    return NULL;
}

/* Returns true if the connected voters are a quorum only with those that still wait for data. */
static bool
needs_empty_voters(const struct cluster_sample *c)
{
    uint32_t empty = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        empty += c->nodes[i].is_voter && c->nodes[i].health[HEALTH_WAIT] != NODE_WAIT_NONE;
    return c->voters_connected >= majority(c) && c->voters_connected < majority(c) + empty;
}

/* Completes the text of no-leader and returns true if the observing node is a standby. */
static bool
advise_standby(struct problem_text *s, const struct cluster_sample *c)
{
    const struct node_sample *n = c->nodes;
    while (n < c->nodes + c->node_count && n->id != c->node)
        n++;
    if (n == c->nodes + c->node_count || !n->is_standby)
        return false;
    bytes_printf(&s->cause, "It is a standby, and can reach %u of %s.", c->voters_connected,
                 phrase_counted(c->voters, "voting node").text);
    bytes_put_text(&s->next, "Check the voters and the link to their site. If that site is "
                             "lost, run 'holdfastctl cluster recover' on this node.");
    return true;
}

static void
no_leader(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text,
                 "Node %" PRIu64 " has no leader, so it cannot accept or deliver messages.",
                 c->node);
    if (is_split(c) || c->other_history_count > 0) {
        bytes_put_text(&s->cause, "It has a different history than other nodes.");
        bytes_put_text(&s->next, "Follow TWO HISTORIES in holdfast-cluster(7).");
        if (is_split(c))
            bytes_put_text(&s->next, " To keep this node's history, stop the nodes of the other "
                                     "one, and delete split-DATE in this node's data directory.");
        return;
    }
    if (c->is_removed) {
        bytes_put_text(&s->cause, "It was removed from the cluster, which continues without it.");
        bytes_put_text(
            &s->next,
            "Stop this node, and use the other nodes. To add it again, move its data "
            "directory away. In a cluster from 'setup create', also move /etc/holdfast "
            "away, and run 'holdfastctl setup invite HOST' where you created the cluster. "
            "Otherwise follow ADDING A NODE in holdfast-cluster(7).");
        return;
    }
    const uint64_t *h = waiting_health(c);
    if (h != NULL) {
        bytes_put_text(&s->next, explain_wait(h[HEALTH_WAIT], h[HEALTH_WAIT_PEER], &s->cause));
        return;
    }
    if (advise_standby(s, c))
        return;
    bytes_printf(&s->cause, "It can reach %u of %s, including itself. A quorum is %u.",
                 c->voters_connected, phrase_counted(c->voters, "voting node").text, majority(c));
    if (needs_empty_voters(c)) {
        bytes_put_text(
            &s->cause,
            " Too many of them started without data or from a backup, and are not ready.");
        bytes_put_text(&s->next, "Check that the data volumes are mounted, and follow the advice "
                                 "for each node that is not ready or unreachable.");
        return;
    }
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i].fault.kind == LINK_FAULT_VERSION) {
            bytes_put_text(&s->next, "Install the same version of Holdfast on all nodes.");
            return;
        }
    bytes_put_text(
        &s->next, c->voters_connected < majority(c)
                      ? "Start the nodes that are down, or repair the network between them. If the "
                        "log says 'the cluster ids differ' after a restore, start only the "
                        "restored nodes, and stop those of the old cluster. If a majority is "
                        "permanently lost, follow 'Recovering from quorum loss' in "
                        "holdfast-cluster(7)."
                      : "An election takes a few seconds. If this persists, check the "
                        "nodes' logs.");
}

static void
time_skew(struct problem_text *s, const struct problem_subject *of)
{
    int64_t skew_ms = of->cluster->time_skew_ms;
    bytes_printf(&s->text, "Cluster time is %s %s the clocks of a majority of the nodes.",
                 phrase_duration((uint64_t)llabs(skew_ms)).text,
                 skew_ms > 0 ? "ahead of" : "behind");
    if (skew_ms < 0 && of->cluster->time_offset_ms != 0) {
        bytes_put_text(&s->cause, "The cluster started with a slow clock. Cluster time stays "
                                  "behind, so that no delay or retention period ends early.");
        bytes_put_text(&s->next,
                       "If they may end that much earlier, run 'holdfastctl cluster step-time'.");
        return;
    }
    if (skew_ms > 0)
        bytes_printf(&s->cause,
                     "Cluster time cannot move backwards, so it runs at half speed for about "
                     "%s. Delays and visibility timeouts take twice as long until then.",
                     phrase_duration(2 * (uint64_t)skew_ms).text);
    else
        bytes_put_text(&s->cause, "The clocks have moved forward. Cluster time will step "
                                  "forward to them within seconds.");
    bytes_put_text(&s->next, "Check that time synchronisation works on every node.");
}

static void
two_voters(struct problem_text *s, const struct problem_subject *of)
{
    (void)of;
    bytes_put_text(&s->text, "The cluster has two voters, so it stops if either of them fails.");
    bytes_put_text(&s->cause, "A quorum of two voters is both of them.");
    bytes_put_text(&s->next,
                   "Add a third voter ('Add a node' in docs/operations/upgrade.md), or finish an "
                   "interrupted 'holdfastctl cluster replace' by running it again.");
}

static void
logins_failing(struct problem_text *s, const struct problem_subject *of)
{
    const struct node_sample *latest = NULL;
    for (uint32_t i = 0; i < of->cluster->node_count; i++) {
        const struct node_sample *n = &of->cluster->nodes[i];
        if (n->health[HEALTH_FAILED_LOGINS] > 0 &&
            (latest == NULL ||
             n->health[HEALTH_FAILED_LOGIN_AGE_MS] < latest->health[HEALTH_FAILED_LOGIN_AGE_MS]))
            latest = n;
    }
    uint64_t count = problems_count_failed_logins(of->cluster);
    bytes_printf(&s->text, "%s %s failed", phrase_counted(count, "login").text,
                 count == 1 ? "has" : "have");
    if (latest != NULL)
        bytes_printf(&s->text, ", the latest %s ago on node %" PRIu64,
                     phrase_duration(latest->health[HEALTH_FAILED_LOGIN_AGE_MS]).text, latest->id);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "A client's key or password was rotated, was deleted or has expired, "
                              "or somebody is guessing credentials.");
    bytes_put_text(&s->next, "Find the client's address in that node's log event "
                             "auth.failed, and give the client its current secret.");
}

static void
backup_overdue(struct problem_text *s, const struct problem_subject *of)
{
    const struct backup_status *b = &of->cluster->backup;
    if (b->last_ms == 0)
        bytes_put_text(&s->text, "No backup has succeeded yet.");
    else
        bytes_printf(&s->text, "The last good backup is %s old.",
                     phrase_duration(sample_age_ms(b->last_ms, of->now_ms)).text);
    bytes_printf(&s->cause, "One is expected within %s, so the backup job fails or does not run.",
                 phrase_duration(b->max_age_ms).text);
    bytes_put_text(&s->next,
                   "Read the job's log with 'journalctl -u holdfast-backup'. If you have stopped "
                   "backups on purpose, run 'holdfastctl backup expect off'.");
}

static void
format_version(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text,
                 "The cluster uses format version %u, although all members have supported version "
                 "%u for %s.",
                 c->format_version, c->supported_version,
                 phrase_duration(sample_age_ms(c->supported_ms, of->now_ms)).text);
    bytes_put_text(&s->cause, "The last step of an upgrade is missing, so the features of the "
                              "newer version are off.");
    bytes_printf(&s->next,
                 "If you no longer need to downgrade, create a backup and run 'holdfastctl cluster "
                 "format-version %u'.",
                 c->supported_version);
}

/* Appends why the observing node has no link to the node, and what the operator should do. */
static void
explain_link(struct problem_text *s, const struct problem_subject *of)
{
    static const struct {
        const char *cause;
        const char *next;
    } faults[LINK_FAULT_KINDS] = {
        [LINK_FAULT_NAME] = {"the name does not resolve",
                             "Check that the node runs, because a stopped container or pod has no "
                             "name. Otherwise repair DNS or /etc/hosts."},
        [LINK_FAULT_REFUSED] =
            {"nothing listens there",
             "Start the node. If it runs, check its cluster-listen and its firewall."},
        [LINK_FAULT_NETWORK] =
            {"it does not answer",
             "Check the node's machine, its address, the network and the firewalls."},
        [LINK_FAULT_TLS] =
            {"a certificate is rejected, or TLS fails",
             "Check both nodes' clocks, cluster-cert and cluster-ca, and that the address "
             "does not lead to another cluster. 'holdfastctl setup renew' replaces expired "
             "certificates."},
        [LINK_FAULT_OTHER_NODE] =
            {"another node or cluster answers there",
             "Give the node its address back, or correct DNS. If the cluster has a leader, "
             "'holdfastctl cluster add ID HOST:PORT' can record a new address instead. All members "
             "need the same cluster-token."},
        [LINK_FAULT_VERSION] = {"it runs an incompatible version",
                                "Install the same version of Holdfast on all nodes, and follow the "
                                "upgrade steps in its changelog. The nodes keep their data."},
        [LINK_FAULT_HELLO] = {"the nodes reject each other",
                              "Remove that cause. The event cluster.refused in the nodes' logs has "
                              "the details."},
    };
    const struct node_sample *n = of->node;
    uint64_t self = of->cluster->node;
    if (n->fault.kind != LINK_FAULT_NONE) {
        bytes_printf(&s->cause, "Node %" PRIu64 " cannot connect to %s, because %s (%s).", self,
                     n->address, faults[n->fault.kind].cause, n->fault.text);
        bytes_put_text(&s->next, faults[n->fault.kind].next);
    } else {
        bytes_printf(&s->cause,
                     n->is_silent ? "Node %" PRIu64
                                    " receives nothing from it. It hangs, the network "
                                    "drops packets, or the address of either node has changed."
                                  : "It has no direct link with node %" PRIu64
                                    ", whose attempts have not failed yet.",
                     self);
        bytes_put_text(
            &s->next,
            "Check both machines and their addresses, and run 'holdfastctl problems' on the "
            "unreachable node.");
    }
    if (n->is_relayed)
        bytes_put_text(&s->cause, " Another member relays its traffic.");
}

static void
node_down(struct problem_text *s, const struct problem_subject *of)
{
    const struct cluster_sample *c = of->cluster;
    bytes_printf(&s->text, "The node is unreachable, which leaves %u of %s.", c->voters_connected,
                 phrase_counted(c->voters, "voting node").text);
    explain_link(s, of);
    /* In these cases, the advice of no_leader() applies instead. */
    if (waiting_health(c) != NULL || c->voters_connected < majority(c) ||
        (!c->is_serving && needs_empty_voters(c)))
        return;
    if (c->voters_connected == majority(c))
        bytes_put_text(&s->cause, " The cluster will lose its quorum if another voter fails.");
    bytes_put_text(&s->next, " If it is permanently lost, replace it.");
}

static void
possible_loss(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    const struct loss_sample *loss = &of->node->loss;
    bool is_quarantine = h[HEALTH_LOSS_IS_QUARANTINE] != 0;
    /* Only a vote after the grace period has this reason. Every other event can lose fsynced changes. */
    bool is_vote = !is_quarantine && strstr(loss->reason, "recovery-grace-secs") != NULL;
    bytes_put_text(&s->text,
                   is_vote
                       ? "Messages of durability 2 are safe, unless a machine was rolled back to a "
                         "snapshot. Those of durability 1 from just before a crash may be missing, "
                         "and acknowledged ones may return."
                       : "Confirmed messages may be missing from the whole cluster, and "
                         "acknowledged ones may return.");
    if (h[HEALTH_LOSSES] > 1)
        bytes_printf(&s->text, " This is the latest of %" PRIu64 " such events on the node%s.",
                     h[HEALTH_LOSSES],
                     is_vote ? ", and the others may concern any durability" : "");
    bytes_printf(&s->cause, "%s: %s.",
                 is_quarantine ? "The node has put its log in quarantine" : "The reason is",
                 loss->reason);
    if (is_vote && h[HEALTH_LOSSES] == 1)
        bytes_put_text(&s->next,
                       "If all messages have durability 2 and no machine was rolled back, "
                       "just end the problem. Otherwise, compare");
    else
        bytes_put_text(&s->next, "Compare");
    bytes_put_text(&s->next,
                   " the publishers' records with the finished work, and publish again what "
                   "is missing. ");
    if (is_quarantine)
        bytes_printf(&s->next,
                     "The old files are in %s and may be the only copy. 'holdfastctl data backup "
                     "DIR FILE' on "
                     "that directory rescues their messages (docs/operations/standby.md). To end "
                     "the problem, move it out of the "
                     "data directory when the node has caught up.",
                     loss->path);
    else if (loss->path[0] != '\0')
        bytes_printf(
            &s->next,
            "Only a node that was absent can have the old files, so keep a copy of its data "
            "directory. The problem ends when you delete the file %s.",
            loss->path);
    else
        bytes_put_text(&s->next, "The node could not write a record of this event, so the problem "
                                 "ends when it restarts.");
}

/* Appends why a node without data waits, and returns the advice to the operator. */
static const char *
explain_wait(uint64_t wait, uint64_t peer, struct bytes *out)
{
    switch (wait) {
    case NODE_WAIT_DATA:
        bytes_put_text(out, "The node is fetching the log, the backlogs and the archives "
                            "from the other members.");
        return "Do not stop another node until this node is ready. If the cluster "
               "stays "
               "without a leader, too few voters may have data. In that case, see "
               "STARTING WITHOUT DATA in holdfast-cluster(7).";
    case NODE_WAIT_ANSWER:
        bytes_printf(out,
                     "The node needs an answer from every member, and node %" PRIu64
                     " has not answered.",
                     peer);
        return "Start that member, or look for peer.unreachable in the waiting node's "
               "log. If that member is a standby, 'holdfastctl cluster remove ID' on the leader "
               "ends the wait. If it is gone for good, see STARTING WITHOUT DATA in "
               "holdfast-cluster(7). After a restore, you can stop the nodes and start again on "
               "one host with "
               "'holdfastctl setup restore FILE HOST' (docs/operations/backup.md).";
    case NODE_WAIT_RESTORE:
        bytes_printf(out,
                     "Node %" PRIu64 " was restored from a backup, and the waiting node was not.",
                     peer);
        return "Stop the waiting node, move its data directory away, and restore it from the same "
               "file.";
    case NODE_WAIT_HISTORIES:
        bytes_printf(out,
                     "Node %" PRIu64 " and another node have the data of different clusters. "
                     "'holdfastctl problems' on that node compares them.",
                     peer);
        return CHOOSE_HISTORY;
    case NODE_WAIT_MISMATCH:
        bytes_printf(out, "Node %" PRIu64 " has a different initial-cluster.", peer);
        return "Give all nodes the same value and restart them.";
    case NODE_WAIT_UNLISTED:
        bytes_put_text(out, "The node is not in initial-cluster, and no cluster exists "
                            "yet.");
        return "Correct node-id or initial-cluster.";
    case NODE_WAIT_QUORUM:
        bytes_put_text(out, "The cluster exists, but the voters that still have data are "
                            "not a quorum, so confirmed messages may be lost.");
        return "If a waiting node's data volume is not mounted, mount it and restart that node. "
               "Otherwise stop the nodes that have data, and use 'holdfastctl cluster recover "
               "--config /etc/holdfast/holdfast.conf' as described under RECOVERING FROM QUORUM "
               "LOSS in holdfast-cluster(7). Then run 'holdfastctl cluster add ID HOST:PORT' "
               "for each waiting node.";
    case NODE_WAIT_MISSING:
        bytes_put_text(out, "No member has data, but the node has been part of a cluster, because "
                            "its one-time-admin-key-file is gone.");
        return "Mount the data volume and restart the node, or restore a backup. To create an "
               "empty cluster instead, remove that setting from holdfast.conf, restart the "
               "node, and create an access key.";
    default:
        bytes_put_text(out, "No member has data, so the node is about to create a new "
                            "cluster.");
        return "This takes a few seconds.";
    }
}

void
problem_text_wait(enum node_wait wait, uint64_t peer, struct bytes *out)
{
    const char *advice = explain_wait(wait, peer, out);
    bytes_printf(out, " %s", advice);
}

static void
node_empty(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_put_text(&s->text,
                   "The node started without data or from a backup, and is not ready yet.");
    bytes_put_text(&s->next, explain_wait(h[HEALTH_WAIT], h[HEALTH_WAIT_PEER], &s->cause));
}

static void
node_behind(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The node is at least %s behind the leader.",
                 phrase_duration(of->node->lag_ms).text);
    bytes_put_text(&s->cause, h[HEALTH_DISK_FULL] != 0 ? "Its disk is full."
                              : h[HEALTH_DISK_SLOW] != 0
                                  ? "Its disk is slow."
                                  : "It is catching up, or its machine or network is slow.");
    bytes_put_text(&s->next, "Do not stop another node until this node has caught up. "
                             "If it does not catch up, run 'holdfastctl problems' on that node.");
}

static void
standby_behind(struct problem_text *s, const struct problem_subject *of)
{
    const struct standby_lag *lag = &of->node->standby;
    const uint64_t *h = of->node->health;
    if (lag->has_lost_copy)
        bytes_put_text(&s->text, "The standby no longer has a complete copy.");
    else if (lag->as_of_ms == 0)
        bytes_printf(&s->text, "The standby has reported no complete copy for %s.",
                     phrase_duration(lag->lag_ms).text);
    else
        bytes_printf(&s->text, "The standby is %s behind.", phrase_duration(lag->lag_ms).text);
    if (lag->as_of_ms != 0) {
        bytes_put_text(&s->text, " Its newest complete copy is as of ");
        calendar_put(&s->text, lag->as_of_ms);
        bytes_put_u8(&s->text, '.');
    }
    if (!of->node->is_connected) {
        explain_link(s, of);
        bytes_printf(&s->next,
                     " If it is permanently lost, run 'holdfastctl cluster remove %" PRIu64 "'.",
                     of->node->id);
    } else if (!of->cluster->is_serving) {
        bytes_put_text(&s->cause, "It can catch up only with a leader.");
        bytes_put_text(&s->next, "Follow the advice of the problem no-leader.");
    } else if (h[HEALTH_DISK_FULL] != 0 || lag->has_lost_copy) {
        bytes_put_text(&s->cause, h[HEALTH_DISK_FULL] != 0
                                      ? "Its disk is full."
                                      : "Its disk could not hold two copies during a catch-up, or "
                                        "it has lost files.");
        bytes_put_text(&s->next, "Make sure that its disk can hold twice the data of a voter. The "
                                 "standby then catches up by itself.");
    } else {
        bytes_put_text(&s->cause, lag->is_complete ? "Its disk or its link is too slow."
                                                   : "It is fetching the log or files.");
        bytes_put_text(&s->next, "If the lag keeps growing, check its disk and the link's rate. "
                                 "'holdfastctl backlog status' and 'holdfastctl archive status' "
                                 "count the files that it lacks.");
    }
}

static void
no_inodes(struct problem_text *s, const uint64_t *h)
{
    bytes_printf(&s->text, "The file system has run out of inodes, with %s free.",
                 phrase_size(h[HEALTH_DISK_FREE_BYTES]).text);
    bytes_put_text(&s->cause, "Each file needs an inode. Publishing stops if no quorum can "
                              "create files.");
    bytes_put_text(&s->next,
                   "'df -i DATA-DIR' shows the mount point. Find other programs' small files there "
                   "with 'du --inodes -x' and delete them, or enlarge the file system.");
}

static void
disk_full(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    if (h[HEALTH_LACKS_INODES] != 0) {
        no_inodes(s, h);
        return;
    }
    bytes_put_text(&s->text, "The disk is full");
    if (h[HEALTH_DISK_BYTES] != 0)
        bytes_printf(&s->text, ": %s free", phrase_size(h[HEALTH_DISK_FREE_BYTES]).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "The log is using its reserved space. Publishing stops "
                              "if no quorum has free disk space.");
    bytes_put_text(&s->next, "Free some space on that disk, or enlarge it.");
}

static void
disk_filling(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t free_bytes = of->node->health[HEALTH_DISK_FREE_BYTES];
    uint64_t loss_bytes = of->node->health[HEALTH_DISK_LOSS_BYTES];
    bytes_printf(&s->text, "The disk will be full in about %s: %s free, shrinking by %s per hour.",
                 phrase_duration(forecast_full_in_ms(free_bytes, loss_bytes)).text,
                 phrase_size(free_bytes).text, phrase_size(60 * loss_bytes).text);
    if (of->growing[0].name == NULL) {
        bytes_put_text(&s->cause, "No queue or topic has grown on disk in the last minute.");
        bytes_put_text(&s->next, "Look for other programs that write to the disk, or enlarge it.");
        return;
    }
    bytes_put_text(&s->cause, "The fastest growth per hour is in ");
    for (size_t i = 0; i < PROBLEM_GROWING_QUEUES && of->growing[i].name != NULL; i++)
        bytes_printf(&s->cause, "%s%s (%s)", i > 0 ? ", " : "", of->growing[i].name,
                     phrase_size(60 * of->growing[i].bytes_per_minute).text);
    bytes_put_u8(&s->cause, '.');
    bytes_put_text(&s->next,
                   of->growing[1].name == NULL
                       ? "Fix the problems of that queue, purge or limit it, or enlarge the disk."
                       : "Fix the problems of those queues, purge or limit them, or enlarge the "
                         "disk.");
}

static void
disk_low(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    if (h[HEALTH_LACKS_INODES] != 0) {
        no_inodes(s, h);
        return;
    }
    bytes_printf(&s->text, "Only %s of the disk's %s are free.",
                 phrase_size(h[HEALTH_DISK_FREE_BYTES]).text,
                 phrase_size(h[HEALTH_DISK_BYTES]).text);
    bytes_put_text(&s->cause, "Backlogs, archives, the log and snapshots share this "
                              "space with all other files on the disk.");
    bytes_put_text(&s->next,
                   "Free some space, enlarge the disk, empty the longest queues including "
                   "their dead letters, or keep "
                   "archives for fewer days.");
}

static void
disk_slow(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t sync_ms = of->node->health[HEALTH_SYNC_US] / 1000;
    bytes_put_text(&s->text, "The disk is slow");
    if (sync_ms > 0)
        bytes_printf(&s->text, ": recent fsyncs took %s ms on average",
                     phrase_number(sync_ms).text);
    bytes_put_u8(&s->text, '.');
    bytes_put_text(&s->cause, "A read, write or fsync stalled recently. A leader with a slow disk "
                              "transfers leadership to a node with a faster disk.");
    bytes_put_text(&s->next, "Check for other programs that use the disk, and for device errors.");
}

static void
quota_exceeded(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    enum quota_id id = (enum quota_id)(h[HEALTH_QUOTA_CODE] - FAILURE_QUOTA_FIRST);
    const char *quota = quota_info(id)->name;
    const struct tenant *t = quota_find_tenant(of->state, h[HEALTH_QUOTA_TENANT]);
    uint64_t limit = t == NULL ? QUOTA_AUTO : quota_limit(&t->quotas, id);
    if (t != NULL && t->key != NULL) {
        bytes_printf(&s->text, "The access key %s has exceeded %s in the last minute.", t->id,
                     quota);
        bytes_printf(&s->next,
                     "Check the application with 'holdfastctl key show %s'. If it "
                     "needs more, run 'holdfastctl key set %s %s=N'.",
                     t->id, t->id, quota);
    } else {
        bytes_printf(&s->text, "Clients without an access key have exceeded %s in the last minute.",
                     quota);
        bytes_put_text(&s->next,
                       "Find the tenant in the node's log event quota.exceeded. To raise its "
                       "quota, give the application an access key.");
    }
    if (limit == QUOTA_AUTO)
        bytes_put_text(&s->cause, "The quota is automatic, and allows nine tenths of "
                                  "what the other tenants have left.");
    else
        bytes_printf(&s->cause, "The quota is now %s.", quota_format(limit).text);
    if (h[HEALTH_QUOTA_OTHERS] > 0)
        bytes_printf(&s->cause, " The node has also logged rejections for %s.",
                     phrase_counted(h[HEALTH_QUOTA_OTHERS], "other quota").text);
}

static void
clock_skew(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The clock is %s %s the rest of the cluster.",
                 phrase_duration(h[HEALTH_CLOCK_AHEAD_MS] + h[HEALTH_CLOCK_BEHIND_MS]).text,
                 h[HEALTH_CLOCK_AHEAD_MS] != 0 ? "ahead of" : "behind");
    bytes_put_text(&s->cause, "Cluster time ignores a minority of the clocks, but this node checks "
                              "request signatures and certificates with its own clock.");
    bytes_put_text(&s->next, "Compare the nodes' clocks with the true time, and repair time "
                             "synchronisation where they differ.");
}

static void
memory(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    if (h[HEALTH_MEMORY_PRESSURE] != 0)
        bytes_printf(&s->text, "The node is using nearly all of its %s of memory.",
                     phrase_size(h[HEALTH_MEMORY_BYTES]).text);
    else
        bytes_printf(&s->text, "%" PRIu64 "%% of the memory for messages is in use.",
                     h[HEALTH_MEMORY_PERCENT]);
    bytes_put_text(&s->cause, "In-flight messages, messages with durability 0, deduplication ids "
                              "and the manifests of archives cannot be paged out to disk. If the "
                              "leader runs out of memory, it rejects new messages.");
    bytes_put_text(
        &s->next,
        "Find the queues with the most resident bytes in 'holdfastctl queue list' "
        "and empty them. Otherwise check resident-bytes and archive-days, or add memory.");
}

static void
refused_certificate(struct problem_text *s, const uint64_t *h)
{
    bytes_printf(&s->text,
                 "The node has refused to reload %s, and keeps what it had loaded before.",
                 h[HEALTH_CLUSTER_CERTIFICATE_REFUSED] == 0  ? "tls-cert"
                 : h[HEALTH_CLIENT_CERTIFICATE_REFUSED] == 0 ? "cluster-cert"
                                                             : "tls-cert and cluster-cert");
    bytes_put_text(&s->cause, "A new certificate, key or CA file is unusable, so the node may also "
                              "fail at its next start.");
    bytes_put_text(&s->next, "Read the reason in the node's log event certificate.refused. Correct "
                             "the files, and send SIGHUP to the node.");
}

static void
certificate(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t wall_ms = sample_wall_ms(of->cluster, of->now_ms);
    enum health which = problems_first_certificate(of->node, wall_ms);
    bool is_client = which == HEALTH_CLIENT_CERTIFICATE_MS;
    uint64_t end_ms = of->node->health[which];
    bool is_refused = problems_has_refused_certificate(of->node);
    if (is_refused)
        refused_certificate(s, of->node->health);
    if (is_refused && !problems_certificate_expires(of->node, wall_ms))
        return;
    bytes_printf(&s->text, "%sThe certificate in %s ", is_refused ? " " : "",
                 is_client ? "tls-cert" : "cluster-cert");
    if (end_ms > wall_ms)
        bytes_printf(&s->text, "expires in %s.", phrase_duration(end_ms - wall_ms).text);
    else
        bytes_printf(&s->text, "expired %s ago.", phrase_duration(wall_ms - end_ms).text);
    if (is_refused)
        return;
    bytes_printf(&s->cause, "%s cannot connect to a node whose certificate has expired.",
                 is_client ? "Clients" : "Other nodes");
    bytes_put_text(&s->next,
                   "Run 'holdfastctl setup renew' where you created the cluster. If you "
                   "manage the certificate yourself, replace it and send SIGHUP to the node.");
}

static void
key_expiry(struct problem_text *s, const struct problem_subject *of)
{
    const struct record_access *key;
    uint64_t wall_ms = sample_wall_ms(of->cluster, of->now_ms);
    uint32_t count = problems_count_expiring_keys(of->state, wall_ms, &key);
    if (key == NULL)
        bytes_put_text(&s->text, "An access key has just been extended or deleted.");
    else if (key->expires_ms > wall_ms)
        bytes_printf(&s->text, "The access key '%.*s' expires in %s.", (int)key->id.size,
                     (const char *)key->id.data, phrase_duration(key->expires_ms - wall_ms).text);
    else
        bytes_printf(&s->text, "The access key '%.*s' expired %s ago.", (int)key->id.size,
                     (const char *)key->id.data, phrase_duration(wall_ms - key->expires_ms).text);
    if (count > 1)
        bytes_printf(&s->text, " In total, %u keys have just expired or will soon.", count);
    bytes_put_text(&s->cause,
                   "The clients of an expired key are rejected, and its schedules stop.");
    const struct slice id = key != NULL ? key->id : slice_from_text("KEY");
    bytes_printf(&s->next,
                 "See 'holdfastctl key list'. Extend the key with 'holdfastctl key set %.*s "
                 "--expires 90d', or delete it.",
                 (int)id.size, (const char *)id.data);
}

static void
node_crashing(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bytes_printf(&s->text, "The node has crashed %s, and has now been running for %s.",
                 phrase_counted(h[HEALTH_CRASHES], "time").text,
                 phrase_duration(h[HEALTH_UPTIME_MS]).text);
    bytes_put_text(&s->cause, "Its process fails or is killed, or its machine loses power.");
    bytes_put_text(&s->next,
                   "Read its log before each start with 'journalctl -u holdfast', and look for "
                   "node.fatal or a kill for lack of memory. This report ends after an hour "
                   "without a crash. A clean restart also clears it, but does not fix the cause.");
}

static void
definitions_failed(struct problem_text *s, const struct problem_subject *of)
{
    (void)of;
    bytes_put_text(&s->text, "The node could not apply its definitions file at startup.");
    bytes_put_text(&s->cause, "Some or all of the changes in the file are missing.");
    bytes_put_text(&s->next,
                   "Read the node's standard error, remove the cause and restart the node.");
}

static void
archive(struct problem_text *s, const struct problem_subject *of)
{
    const uint64_t *h = of->node->health;
    bool is_lost = h[HEALTH_SEGMENTS_LOST] > 0;
    bytes_printf(&s->text, "%s %s.",
                 phrase_counted(h[is_lost ? HEALTH_SEGMENTS_LOST : HEALTH_SEGMENTS_MISSING],
                                "archive segment")
                     .text,
                 is_lost ? "lost" : "missing");
    bytes_put_text(&s->cause,
                   is_lost
                       ? "No node has an intact copy, so the affected messages cannot be replayed."
                       : "The node fetches missing segments from its peers if it has enough disk "
                         "space.");
    bytes_put_text(&s->next, "See 'holdfastctl archive status'.");
}

static void
backlog_missing(struct problem_text *s, const struct problem_subject *of)
{
    uint64_t count = of->node->health[HEALTH_BACKLOG_MISSING];
    bytes_printf(&s->text, "%s missing.", phrase_counted(count, "backlog segment").text);
    bytes_printf(&s->cause,
                 "The affected messages have one copy fewer until the node has "
                 "fetched the segment%s from its peers, which needs free disk space.",
                 plural(count));
    bytes_put_text(&s->next,
                   "Do not remove another node's data until 'holdfastctl backlog status' shows "
                   "no missing segments.");
}

void
problem_text_init(struct problem_text *s, enum problem_kind kind, const struct problem_subject *of)
{
    static void (*const writers[PROBLEM_KIND_COUNT])(struct problem_text *,
                                                     const struct problem_subject *) = {
        [PROBLEM_NO_LEADER] = no_leader,
        [PROBLEM_TIME_SKEW] = time_skew,
        [PROBLEM_BACKUP] = backup_overdue,
        [PROBLEM_FORMAT_VERSION] = format_version,
        [PROBLEM_TWO_VOTERS] = two_voters,
        [PROBLEM_LOGINS] = logins_failing,
        [PROBLEM_NODE_DOWN] = node_down,
        [PROBLEM_POSSIBLE_LOSS] = possible_loss,
        [PROBLEM_NODE_EMPTY] = node_empty,
        [PROBLEM_OTHER_HISTORY] = other_history,
        [PROBLEM_NODE_COPY] = node_copy,
        [PROBLEM_NODE_BEHIND] = node_behind,
        [PROBLEM_STANDBY_BEHIND] = standby_behind,
        [PROBLEM_DISK_FULL] = disk_full,
        [PROBLEM_DISK_FILLING] = disk_filling,
        [PROBLEM_DISK_LOW] = disk_low,
        [PROBLEM_DISK_SLOW] = disk_slow,
        [PROBLEM_CLOCK_SKEW] = clock_skew,
        [PROBLEM_MEMORY] = memory,
        [PROBLEM_QUOTA] = quota_exceeded,
        [PROBLEM_CERTIFICATE] = certificate,
        [PROBLEM_KEY_EXPIRY] = key_expiry,
        [PROBLEM_DEFINITIONS] = definitions_failed,
        [PROBLEM_ARCHIVE] = archive,
        [PROBLEM_BACKLOG_MISSING] = backlog_missing,
        [PROBLEM_NODE_CRASHING] = node_crashing,
    };
    *s = (struct problem_text){.text = {0}};
    if (writers[kind] != NULL)
        writers[kind](s, of);
    else
        problem_text_queue(s, kind, of);
}

void
problem_text_fini(struct problem_text *s)
{
    bytes_fini(&s->text);
    bytes_fini(&s->cause);
    bytes_fini(&s->next);
}

void
problem_text_print(const struct problem_text *s, uint64_t age_ms, struct bytes *out)
{
    bytes_printf(out, ", for %s\n       %.*s\n       %.*s\n       %.*s",
                 phrase_duration(age_ms).text, (int)s->text.size, (const char *)s->text.data,
                 (int)s->cause.size, (const char *)s->cause.data, (int)s->next.size,
                 (const char *)s->next.data);
}
