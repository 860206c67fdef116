/* Implements the cluster commands that report this node's view of the cluster,
 * transfer leadership or step cluster time. */
#include "admin/args.h"
#include "admin/commands/table.h"
#include "base/json/json.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/calendar.h"
#include "base/text/plural.h"
#include "base/version.h"
#include "broker/core/audit.h"
#include "node/members.h"
#include "queue/ops.h"
#include "raft/members.h"
#include "replica/standby.h"
#include "store/disk/complete_dir.h"

#include <stdio.h>
#include <string.h>

/* "cluster digest" fails after this time without progress. */
#define DIGEST_STALL_MS 8000

static void
put_peers(struct json_writer *w, const struct rlog_status *s)
{
    json_array_begin(w, "peers");
    for (uint32_t i = 0; i < s->peer_count; i++) {
        const struct rlog_peer_status *p = &s->peers[i];
        json_object_begin(w, NULL);
        json_put_u64(w, "id", p->id);
        json_put_bool(w, "voter", p->is_voter);
        json_put_bool(w, "connected", p->is_connected);
        json_put_u64(w, "match_index", s->role == RLOG_LEADER ? p->match_index : 0);
        json_put_u64(w, "lag", rlog_peer_lag(s, p));
        json_put_bool(w, "disk_full", p->is_full);
        json_put_bool(w, "disk_slow", p->is_slow);
        json_object_end(w);
    }
    json_array_end(w);
}

static void
put_disk(struct json_writer *w, struct node *n, const struct rlog_status *s)
{
    struct disk_status d;
    disk_get_status(n->disk, &d);
    json_put_bool(w, "disk_full", s->is_full);
    json_put_bool(w, "disk_slow", s->is_slow);
    json_put_u64(w, "disk_free_bytes", d.free_bytes);
    json_put_u64(w, "reserve_bytes", d.reserve_bytes);
    json_put_bool(w, "has_disk_space", s->has_capacity);
}

/* Writes the fields of a standby's copies, and the end of its line of text. */
static void
put_copy(struct json_writer *w, const struct node *n, struct bytes *text)
{
    const struct standby_copy copy = standby_own_copy(n->replica);
    char name[COMPLETE_DIR_NAME_BYTES];
    json_put_bool(w, "complete", copy.is_complete);
    if (copy.as_of_ms != 0)
        json_put_u64(w, "complete_as_of_ms", copy.as_of_ms);
    bytes_put_text(text,
                   copy.is_complete ? ", standby, complete as of " : ", standby, not complete");
    if (copy.is_complete)
        calendar_put(text, copy.as_of_ms);
    if (copy.kept_ms == 0)
        return;
    complete_dir_name(copy.kept_ms, name);
    json_put_string(w, "kept_copy", name);
    bytes_printf(text, ", keeps %s", name);
}

void
handle_cluster_status(struct command *command)
{
    struct node *n = command->node;
    struct replica_status s;
    replica_get_status(n->replica, &s);
    bool is_ready = !n->is_split && !n->bootstrap.is_incomplete && !n->definitions.is_pending &&
                    (s.is_serving || (s.log.role != RLOG_LEADER && n->accepts_clients));
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", n->config->node_id);
    json_put_string(&w, "role", rlog_role_name(s.log.role));
    json_put_string(&w, "member", node_membership(n));
    json_put_string(&w, "history", history_id_text(replica_history_id(n->replica)).text);
    json_put_u64(&w, "leader", s.log.leader);
    json_put_u64(&w, "term", s.log.term);
    json_put_u64(&w, "first_index", s.log.first_index);
    json_put_u64(&w, "last_index", s.log.last_index);
    json_put_u64(&w, "commit_index", s.log.commit_index);
    json_put_u64(&w, "applied_index", s.log.applied_index);
    json_put_u64(&w, "snapshot_index", s.log.snapshot_index);
    char hash[17];
    (void)snprintf(hash, sizeof hash, "%016llx", (unsigned long long)s.log.applied_hash);
    json_put_string(&w, "applied_hash", hash);
    json_put_bool(&w, "serving", s.is_serving);
    json_put_u64(&w, "queues", command_state(command)->queue_count);
    json_put_bool(&w, "ready", is_ready);
    json_put_bool(&w, "recovering", s.log.is_recovering);
    json_put_bool(&w, "rejoining", s.log.is_rejoining);
    json_put_u64(&w, "format_version", broker_format_version(replica_broker(n->replica)));
    put_disk(&w, n, &s.log);
    json_put_string(&w, "version", version_text());
    json_put_u64(&w, "started_ms", n->started_ms);
    put_peers(&w, &s.log);
    bytes_printf(&command->text, "node %llu: %s, term %llu, leader ",
                 (unsigned long long)n->config->node_id, rlog_role_name(s.log.role),
                 (unsigned long long)s.log.term);
    if (s.log.leader != 0)
        bytes_printf(&command->text, "%llu", (unsigned long long)s.log.leader);
    else
        bytes_put_text(&command->text, "none");
    bytes_printf(&command->text, ", commit %llu, applied %llu%s%s%s%s",
                 (unsigned long long)s.log.commit_index, (unsigned long long)s.log.applied_index,
                 n->is_split          ? ", SPLIT: the other nodes have a different history"
                 : n->is_removed      ? ", REMOVED: the other nodes reject this node"
                 : s.log.is_rejoining ? ", rejoining: does not vote until it has recovered all data"
                 : s.log.is_recovering ? ", recovering"
                                       : "",
                 s.is_fenced ? ", fenced" : "", s.log.is_full ? ", disk full" : "",
                 s.log.is_slow ? ", disk slow" : "");
    if (rlog_is_standby(replica_rlog(n->replica)))
        put_copy(&w, n, &command->text);
    json_object_end(&w);
    command_done(command);
}

void
handle_cluster_leader(struct command *command)
{
    struct replica_status s;
    replica_get_status(command->node->replica, &s);
    if (s.log.leader == 0) {
        command_fail(command, EXIT_NO_LEADER, "no leader is currently known");
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "leader", s.log.leader);
    json_put_u64(&w, "term", s.log.term);
    json_object_end(&w);
    bytes_printf(&command->text, "%llu", (unsigned long long)s.log.leader);
    command_done(command);
}

struct digest_context {
    uint64_t min_index;
    uint64_t progress;
    uint64_t progress_ms; /* The time at which `progress` last changed. */
};

static void
wait_for_digest(struct command *command, struct digest_context *context, uint64_t progress)
{
    uint64_t now_ms = node_now_ms();
    if (progress != context->progress) {
        context->progress = progress;
        context->progress_ms = now_ms;
    }
    command_extend(command);
    if (command_is_abandoned(command))
        command_fail(command, EXIT_FAILED, "the client has disconnected");
    else if (now_ms >= context->progress_ms + DIGEST_STALL_MS)
        command_fail(command, EXIT_FAILED,
                     "cannot compute the digest: the node has waited %d s for its disk or for a "
                     "quorum",
                     DIGEST_STALL_MS / 1000);
    else
        command_yield(command);
}

/* Replies with a digest of the entire state, which includes at least the entries that were applied
 * when the command began. */
void
handle_cluster_digest(struct command *command)
{
    struct replica *replica = command->node->replica;
    struct digest_context *context = command->context;
    struct replica_digest digest;
    char text[17];
    if (context == NULL) {
        struct replica_status s;
        replica_get_status(replica, &s);
        command->context = context = mem_calloc(1, sizeof *context);
        context->min_index = min_u64(s.log.applied_index, replica_state(replica)->applied);
        context->progress_ms = node_now_ms();
    }
    if (!replica_poll_digest(replica, context->min_index, &digest)) {
        wait_for_digest(command, context, digest.progress);
        return;
    }
    (void)snprintf(text, sizeof text, "%016llx", (unsigned long long)digest.value);
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", command->node->config->node_id);
    json_put_u64(&w, "applied_index", digest.index);
    json_put_string(&w, "digest", text);
    json_object_end(&w);
    bytes_printf(&command->text, "%s at entry %llu", text, (unsigned long long)digest.index);
    command_done(command);
}

void
handle_cluster_step_time(struct command *command)
{
    struct broker *broker = command_broker(command);
    uint64_t step_ms = replica_step_time(command->node->replica);
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "step_ms", step_ms);
    json_object_end(&w);
    if (step_ms == 0) {
        bytes_put_text(&command->text, "cluster time is not behind a majority of the clocks");
        command_reply_query(command);
        return;
    }
    bytes_printf(&command->text, "cluster time stepped forward by %.1f s", (double)step_ms / 1000);
    command_wait_batch(command, broker_audit_step_time(broker, step_ms));
}

void
handle_cluster_step_down(struct command *command)
{
    struct node *n = command->node;
    uint64_t to = command_integer(command->options.to);
    struct rlog_members members;
    node_members(n, &members);
    if (to != 0 && rlog_members_find(&members, to) == NULL) {
        command_fail(command, EXIT_NOT_FOUND, "node %llu is not a member", (unsigned long long)to);
        return;
    }
    enum status st = replica_transfer(n->replica, to, node_now_ms());
    if (st != ST_OK) {
        command_fail(command, st == ST_NOTLEADER ? EXIT_NO_LEADER : EXIT_REFUSED,
                     "cannot transfer leadership: %s",
                     st == ST_AGAIN      ? "a transfer is already in progress"
                     : st != ST_NOTFOUND ? status_name(st)
                     : to != 0 ? "the target is not a voter, is not connected, or is too far behind"
                               : "no other voter is connected and caught up");
        return;
    }
    /* The transfer begins only after this event has been submitted. */
    if (broker_is_leading(command_broker(command)))
        (void)broker_audit_node(
            command_broker(command),
            &(struct node_event){.action = EVENT_STEP_DOWN, .node = n->config->node_id});
    log_event(LOG_INFO, "leader.step_down", "to=%llu cause=operator", (unsigned long long)to);
    uint64_t dropped = state_count_volatile(replica_state(n->replica));
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "volatile_messages", dropped);
    json_object_end(&w);
    bytes_put_text(&command->text, "leadership transfer started");
    if (dropped > 0)
        bytes_printf(&command->text, ": it loses %llu message%s of durability 0",
                     (unsigned long long)dropped, plural(dropped));
    command_done(command);
}
