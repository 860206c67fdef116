/* Implements the backlog commands.
 *
 * "backlog status" reads no files. "backlog drop" asks the broker to recover the readable messages
 * of a corrupt segment (broker/backlog/segment_recovery.h), and backlog_drop_tick() waits until
 * that recovery ends. A node runs only one "backlog drop" at a time. */
#include "queue/backlog/backlog.h"
#include "admin/args.h"
#include "admin/commands/storage/store_status.h"
#include "admin/commands/table.h"
#include "base/text/plural.h"
#include "broker/backlog/pager_status.h"
#include "broker/backlog/segment_recovery.h"
#include "broker/core/audit.h"
#include "broker/core/work.h"
#include "diagnostics/ranking.h"
#include "diagnostics/report.h"
#include "replica/storage.h"

#include <inttypes.h>

#define UNREADABLE_MAX 32

/* Returns the manifest entry for a file name, or NULL if there is none. */
static const struct backlog_segment *
find_segment(const struct state *s, struct segment_name name)
{
    return backlog_find_file(s, name.queue, name.id);
}

/* Returns true if the store lists the segment as lost, which means that it has asked every
 * member and found no intact copy. */
static bool
is_listed_as_lost(const struct store_status *status, struct segment_name name)
{
    for (size_t i = 0; i < status->report.lost && i < STORE_LOST_NAMES; i++)
        if (segment_name_compare(status->lost[i], name) == 0)
            return true;
    return false;
}

/* --- status --- */

static void
put_queue(struct bytes *text, struct json_writer *w, const struct queue *q)
{
    json_object_begin(w, NULL);
    json_put_string(w, "queue", q->name);
    json_put_u64(w, "number", q->number);
    report_storage(w, q);
    json_object_end(w);
    bytes_printf(text,
                 "queue %s (number %" PRIu64 "): %" PRIu64 " message%s on disk, %" PRIu64
                 " bytes in %" PRIu64 " segment%s, %" PRIu64 " bytes resident\n",
                 q->name, q->number, q->counts.paged, plural(q->counts.paged),
                 q->counts.segment_bytes, (uint64_t)q->segments.count, plural(q->segments.count),
                 queue_resident_bytes(q));
}

/* Writes the queues with the largest backlogs on disk, and the totals of all queues. */
static void
put_queues(struct command *command, struct json_writer *w, const struct state *s)
{
    struct ranking ranking = {.max = RANKING_MAX};
    uint64_t budget_bytes = broker_resident_budget(command_broker(command));
    uint64_t resident_bytes = s->messages_bytes + s->shared_bytes;
    SUBSET_FOREACH (q, s, SUBSET_BACKLOGS)
        ranking_offer(&ranking, (struct ranked){.score = q->counts.segment_bytes, .item = q});
    /* The charge includes the visits of put_all_unreadable(). */
    work_charge(command_broker(command), 2 * WORK_VISIT_STEPS * ranking.offered);
    json_array_begin(w, "queues");
    for (uint32_t i = 0; i < ranking.count; i++)
        put_queue(&command->text, w, ranking.top[i].item);
    json_array_end(w);
    json_put_u64(w, "queue_count", ranking.offered);
    json_put_u64(w, "disk_bytes", s->backlog_bytes - s->trash.file_bytes);
    json_put_u64(w, "segments", backlog_live_segments(s));
    json_put_u64(w, "trash_bytes", s->trash.file_bytes);
    json_put_u64(w, "resident_bytes", resident_bytes);
    json_put_u64(w, "budget_bytes", budget_bytes);
    json_put_u64(w, "statistics_bytes", s->stats_bytes);
    if (s->trash.segments > 0)
        bytes_printf(&command->text, "trash: %" PRIu64 " bytes in %" PRIu64 " segment%s\n",
                     s->trash.file_bytes, s->trash.segments, plural(s->trash.segments));
    if (s->stats_segments > 0)
        bytes_printf(&command->text, "statistics: %" PRIu64 " bytes in %" PRIu64 " segment%s\n",
                     s->stats_bytes, s->stats_segments, plural(s->stats_segments));
    bytes_printf(&command->text,
                 "total: %" PRIu64 " bytes on disk in %" PRIu64 " queue%s, %" PRIu64
                 " bytes resident, ",
                 s->backlog_bytes - s->trash.file_bytes, ranking.offered, plural(ranking.offered),
                 resident_bytes);
    if (budget_bytes == 0)
        bytes_put_text(&command->text, "paging is off (resident-bytes = 0)\n");
    else
        bytes_printf(&command->text, "budget %" PRIu64 "\n", budget_bytes);
}

/* Writes one unreadable segment. Returns false if the segment has just been removed, or is in the
 * trash, from which the leader drops it. */
static bool
put_unreadable(struct command *command,
               struct json_writer *w,
               struct segment_name name,
               bool is_lost)
{
    const struct state *s = command_state(command);
    const struct backlog_segment *g = find_segment(s, name);
    char file[SEGMENT_FILE_BYTES];
    if (g == NULL || g->queue >= BIN_FIRST_NUMBER)
        return false;
    const char *queue = state_queue(s, g->queue)->name;
    segment_name_format(name, file);
    json_object_begin(w, NULL);
    json_put_string(w, "queue", queue);
    json_put_string(w, "file", file);
    json_put_u64(w, "messages", backlog_message_count(g));
    json_put_bool(w, "lost", is_lost);
    json_object_end(w);
    if (backlog_is_stats(g))
        bytes_printf(&command->text, "lost: %s, with statistics of queue %s\n", file, queue);
    else
        bytes_printf(&command->text, "%s: %s, with %u message%s of queue %s\n",
                     is_lost ? "lost" : "unreadable", file, backlog_message_count(g),
                     plural(backlog_message_count(g)), queue);
    return true;
}

/* Writes the JSON array "unreadable" and returns its length. The array lists the
 * segments of which no member has an intact copy, and then any other segments that the
 * leader has failed to read. */
static unsigned
put_all_unreadable(struct command *command,
                   struct json_writer *w,
                   const struct store_status *status)
{
    struct replica *r = command->node->replica;
    unsigned count = 0;
    json_array_begin(w, "unreadable");
    for (size_t i = 0; i < status->report.lost && i < STORE_LOST_NAMES; i++)
        count += put_unreadable(command, w, status->lost[i], true);
    SUBSET_FOREACH (q, replica_state(r), SUBSET_BACKLOGS) {
        const struct segment_name name = {q->number, broker_queue_paging(q).first_unreadable};
        if (count < UNREADABLE_MAX && name.id != 0 && !is_listed_as_lost(status, name))
            count += put_unreadable(command, w, name, false);
    }
    json_array_end(w);
    return count;
}

void
handle_backlog_status(struct command *command)
{
    struct replica *r = command->node->replica;
    const struct store_status *status = storage_status(r, STORE_BACKLOG);
    struct bytes *text = &command->text;
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "node", command->node->config->node_id);
    put_queues(command, &w, replica_state(r));
    store_status_put_nodes(command, &w, STORE_BACKLOG, backlog_file_count(replica_state(r)) > 0);
    unsigned unreadable = put_all_unreadable(command, &w, status);
    json_put_bool(&w, "failing", status->is_failing);
    json_object_end(&w);
    if (status->is_failing)
        bytes_printf(text,
                     "Node %" PRIu64
                     " failed to write its backlog files. See backlog.failed in its log.\n",
                     command->node->config->node_id);
    if (unreadable > 0)
        bytes_put_text(text, "Start any node that is down, or copy an intact version "
                             "of each file into the "
                             "backlog directory of a node. Otherwise recover the "
                             "readable messages and delete "
                             "the rest with: holdfastctl backlog drop FILE\n");
    text->size--; /* Remove the final newline. */
    command_done(command);
}

/* --- drop --- */

static void
describe_drop(struct command *command, const struct queue *q, uint64_t recovered, uint64_t dropped)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_u64(&w, "messages", recovered + dropped);
    json_put_bool(&w, "dry_run", command->options.is_dry_run);
    if (command->options.is_dry_run) {
        bytes_printf(&command->text,
                     "the segment has %" PRIu64
                     " message%s of queue %s, and any that cannot be read would be deleted",
                     dropped, plural(dropped), q->name);
    } else {
        json_put_u64(&w, "recovered", recovered);
        json_put_u64(&w, "dropped", dropped);
        bytes_printf(&command->text,
                     "recovered %" PRIu64 " message%s of queue %s and deleted %" PRIu64, recovered,
                     plural(recovered), q->name, dropped);
    }
    json_object_end(&w);
}

void
handle_backlog_drop(struct command *command)
{
    struct node *n = command->node;
    struct segment_name name;
    if (!segment_name_parse(command->args[0], &name)) {
        command_fail(command, EXIT_USAGE,
                     "a segment file name is required, as shown by 'backlog status'");
        return;
    }
    const struct backlog_segment *g = find_segment(replica_state(n->replica), name);
    if (g == NULL || g->queue >= BIN_FIRST_NUMBER) { /* The leader drops a bin's lost segments. */
        command_fail(command, EXIT_NOT_FOUND, "no queue has a segment %s", command->args[0]);
    } else if (command->options.is_dry_run) {
        describe_drop(command, state_queue(replica_state(n->replica), g->queue), 0,
                      backlog_message_count(g));
        if (backlog_is_stats(g))
            bytes_put_text(&command->text, "\nall statistics in the segment would be "
                                           "deleted, even if they can be read");
        command_reply(command);
    } else if (n->backlog_drop != NULL) {
        command_refuse(command, FAILURE_NOT_NOW,
                       "another 'backlog drop' is running: try again when it has ended");
    } else {
        n->backlog_drop = command;
        broker_recovery_start(replica_broker(n->replica), g->queue, name.id);
    }
}

/* Ends the recovery without deleting anything, and fails its command. */
static void
cancel(struct node *n, enum control_exit exit, const char *reason)
{
    struct command *command = n->backlog_drop;
    n->backlog_drop = NULL;
    broker_recovery_cancel(replica_broker(n->replica));
    command_fail(command, exit, "no message was deleted, because %s", reason);
}

/* Returns true if no member can supply the part of the segment that this node lacks. */
static bool
is_lost(const struct node *n, struct segment_name name)
{
    const struct store_status *status = storage_status(n->replica, STORE_BACKLOG);
    return is_listed_as_lost(status, name) ||
           (status->report.lost > STORE_LOST_NAMES &&
            status->report.missing + status->report.suspect == 0);
}

void
backlog_drop_tick(struct node *n, uint64_t now_ms)
{
    struct command *command = n->backlog_drop;
    if (command == NULL)
        return;
    struct broker *b = replica_broker(n->replica);
    const struct recovery_progress *p = broker_recovery_progress(b);
    if (p == NULL || replica_is_transferring(n->replica)) {
        cancel(n, EXIT_NO_LEADER, "the leader has changed: run the command again");
        return;
    }
    const struct queue *q = state_queue(replica_state(n->replica), p->queue);
    bool is_unavailable = p->stage == RECOVERY_UNAVAILABLE;
    if (q == NULL) {
        cancel(n, EXIT_NOT_FOUND, "the queue no longer exists");
    } else if (is_unavailable && !is_lost(n, (struct segment_name){p->queue, p->segment})) {
        cancel(n, EXIT_REFUSED,
               "another node may have an intact copy: start the members that are down, or "
               "remove them with 'cluster remove ID --force'. Then wait until 'backlog "
               "status' shows the segment as lost");
    } else if (p->stage != RECOVERY_READING) {
        uint64_t recovered = p->recovered;
        n->backlog_drop = NULL;
        broker_set_actor(b, &command->actor);
        describe_drop(command, q, recovered, broker_recovery_finish(b));
        broker_set_actor(b, NULL);
        command->deadline_ms = now_ms + CONTROL_DEADLINE_MS;
        command_wait_batch(command, broker_barrier(b));
    } else if (now_ms >= command->deadline_ms) {
        cancel(n, EXIT_REFUSED,
               "the leader had too little time or memory to read the segment: run the "
               "command again to continue");
    }
}

void
backlog_drop_stop(struct node *n)
{
    if (n->backlog_drop != NULL)
        cancel(n, EXIT_NO_LEADER, "the node is stopping");
}
