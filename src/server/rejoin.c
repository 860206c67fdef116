/* Decides whether a node with a failed log can rejoin. One log event reports the
 * damage, the quarantine directory and the consequence. */
#include "server/rejoin.h"

#include "base/log.h"
#include "raft/members.h"

#include <stdio.h>
#include <string.h>

#define AFTER_CONFLICT                                                                             \
    "The cluster has continued without those changes, as it does if other machines are rolled "    \
    "back to a snapshot. A rollback loses everything since the machines' snapshot"
#define AFTER_CORRUPTION                                                                           \
    "The other members normally have everything that this log had, but the disk may be faulty"

static void
log_outcome(const struct log_failure *t, const char *quarantine, const char *consequence)
{
    const struct disk_error *e = &t->error;
    bool is_conflict = t->status == ST_CONFLICT;
    if (is_conflict || e->file[0] == 0)
        log_event(LOG_ERROR, is_conflict ? "raft.conflict" : "disk.damaged",
                  "detail=%s quarantine_dir=%s consequence=%s", log_quote(e->text),
                  log_quote(quarantine), log_quote(consequence));
    else
        log_event(LOG_ERROR, "disk.damaged",
                  "file=%s offset=%llu detail=%s quarantine_dir=%s consequence=%s",
                  log_quote(e->file), (unsigned long long)e->offset, log_quote(e->text),
                  log_quote(quarantine), log_quote(consequence));
}

/* Logs why the node must exit. Either the other members cannot replace its data, or it
 * has lost its term and vote, which no other node knows. */
static void
log_cannot_rejoin(const struct config *c, const struct log_failure *t, bool has_quorum)
{
    char consequence[400];
    if (t->status == ST_CONFLICT)
        (void)snprintf(consequence, sizeof consequence,
                       "exiting; the other members do not form a quorum");
    else if (t->error.is_final && has_quorum)
        (void)snprintf(consequence, sizeof consequence,
                       "exiting; the term and vote are lost and cannot be reconstructed; restore "
                       "one of the two meta files, or run: holdfastctl data check %s",
                       c->data_dir);
    else
        (void)snprintf(consequence, sizeof consequence,
                       "exiting; run: holdfastctl data check %s, then: holdfastctl "
                       "data repair %s --config %s",
                       c->data_dir, c->data_dir, c->file);
    log_outcome(t, "none", consequence);
}

enum status
rejoin_try(const struct config *c, const struct log_failure *failure)
{
    const struct rlog_members *members = &failure->error.members;
    char name[DISK_QUARANTINE_NAME_BYTES];
    char reason[sizeof failure->error.text + sizeof AFTER_CONFLICT + sizeof AFTER_CORRUPTION];
    struct disk_error error;
    struct disk_options options = {.dir = c->data_dir, .node_id = c->node_id};
    if (members->count == 0)
        members = &c->initial_cluster;
    bool is_possible = rlog_members_can_spare(members, c->node_id);
    if (!is_possible || failure->error.is_final) {
        log_cannot_rejoin(c, failure, is_possible);
        return ST_DENIED;
    }
    config_cluster_id(c, options.cluster_id);
    (void)snprintf(reason, sizeof reason, "%s. %s", failure->error.text,
                   failure->status == ST_CONFLICT ? AFTER_CONFLICT : AFTER_CORRUPTION);
    enum status st = disk_quarantine(&options, reason, name, &error);
    if (st == ST_OK) {
        log_outcome(failure, name,
                    "rejoining: the node will fetch all data from the other members");
        return ST_OK;
    }
    log_outcome(failure, "none", "exiting");
    log_event(LOG_ERROR, "disk.quarantine_failed", "status=%s detail=%s consequence=exiting",
              log_quote(status_name(st)), log_quote(error.text));
    return st;
}
