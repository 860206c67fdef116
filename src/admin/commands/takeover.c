/* Implements the server's side of `cluster recover` on a running standby.
 *
 * Without an argument, the command replies with the plan and its question. With the log index of
 * that plan, it stops the event loop. server/main.c then rewrites the membership and opens the node
 * again. */
#include "admin/args.h"
#include "admin/commands/table.h"
#include "backup/recovery_plan.h"
#include "base/minmax.h"
#include "node/members.h"
#include "raft/rlog.h"
#include "replica/standby.h"

#include <inttypes.h>
#include <string.h>

/* Returns the id of a voter that has a link to this node, or 0. */
static uint64_t
find_connected_voter(const struct node *n)
{
    struct rlog_members members;
    struct cluster_peer_info peer;
    node_members(n, &members);
    for (uint32_t i = 0; i < members.count; i++)
        if (members.members[i].is_voter &&
            cluster_peer(n->cluster, members.members[i].id, &peer) == ST_OK && peer.is_connected)
            return members.members[i].id;
    return 0;
}

/* Sends an error reply and returns false unless this node may take over. */
static bool
check_node(struct command *command, const struct rlog_status *log)
{
    const struct node *n = command->node;
    const char *membership = node_membership(n);
    uint64_t voter = find_connected_voter(n);
    if (strcmp(membership, "standby") != 0)
        command_fail(command, EXIT_REFUSED,
                     "node %" PRIu64 " is not a standby, but '%s': to recover from it, stop it and "
                     "use --config FILE",
                     n->config->node_id, membership);
    else if (voter != 0)
        command_fail(command, EXIT_REFUSED,
                     "node %" PRIu64 " is a voter and is connected, so this standby would form a "
                     "second cluster: stop the remaining voters first. To switch sites without "
                     "loss, see docs/operations/standby.md",
                     voter);
    else if (disk_is_rejoining(n->disk))
        command_fail(command, EXIT_REFUSED,
                     "cannot recover from this standby, because it is still waiting for its data");
    else if (log->applied_index < log->snapshot_index || n->stop_until_ms != 0)
        command_fail(command, EXIT_NO_LEADER,
                     "this standby is loading a snapshot or stopping: try again");
    else
        return true;
    return false;
}

/* Returns the point of the entry `index`, or that of the state if that is later. */
static struct recovery_point
point_at(const struct command *command, const struct rlog_status *log, uint64_t index)
{
    struct recovery_point point = recovery_point_of(command_state(command));
    struct rlog_entry entry = {.type = RLOG_CHANGE};
    point.index = max_u64(point.index, index);
    for (uint64_t i = index; i > log->applied_index && entry.type != RLOG_COMMAND; i--) {
        if (!rlog_read_unapplied(replica_rlog(command->node->replica), i, &entry))
            break; /* The node stops. */
        if (entry.type == RLOG_COMMAND)
            recovery_point_advance(&point, rlog_payload(&entry));
        blob_put(entry.blob);
    }
    return point;
}

/* The recovery commits the entries that are not applied yet, so the point is the end of the log.
 * They may be those of a deposed leader, and later than messages that its successor has confirmed.
 * Only an entry that is known to be committed proves that nothing before its time is missing. */
static struct recovery_point
find_point(const struct command *command, const struct rlog_status *log)
{
    uint64_t commit =
        clamp_u64(disk_rlog(command->node->disk)->found.commit, log->commit_index, log->last_index);
    struct recovery_point point = point_at(command, log, log->last_index);
    point.complete_ms = point_at(command, log, commit).time_ms;
    return point;
}

void
handle_cluster_takeover(struct command *command)
{
    struct node *n = command->node;
    struct rlog_status log;
    struct data_files files;
    rlog_get_status(replica_rlog(n->replica), &log);
    if (!check_node(command, &log))
        return;
    if (command->arg_count > 0 && command_integer(command->args[0]) != log.last_index) {
        command_fail(command, EXIT_REFUSED,
                     "this standby has received further changes, so nothing was done: run the "
                     "command again");
        return;
    }
    struct recovery_plan plan = {.point = find_point(command, &log)};
    if (plan.point.time_ms == 0) {
        command_fail(command, EXIT_REFUSED, "this standby has not received any data yet");
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", n->config->node_id);
    data_files_init(&files, n->config->data_dir);
    /* After a restart without a leader, the state lists files that its log has deleted since. */
    bool is_known_complete = n->startup.is_replaying && standby_own_copy(n->replica).is_complete;
    recovery_plan_describe(&plan, &files, is_known_complete ? nullptr : command_state(command),
                           "standby", &command->text);
    data_files_fini(&files);
    recovery_plan_put_json(&plan, &w);
    json_put_bool(&w, "recovered", command->arg_count > 0);
    json_object_end(&w);
    if (command->arg_count > 0) {
        n->bootstrap.restart = NODE_RESTART_RECOVER;
        n->bootstrap.recovery = plan.point;
        n->bootstrap.recovered_by = command->actor;
        uv_stop(&n->loop);
    }
    command_done(command);
}
