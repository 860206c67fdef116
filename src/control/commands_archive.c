/* Commands: the noun archive, as far as it reads no file: status, and drop. */
#include "broker/archive.h"
#include "control/archive_task.h"
#include "control/commands_args.h"
#include "control/commands_table.h"
#include "queue/topic.h"
#include "replica/archiving.h"

#include <inttypes.h>

static void
put_topic(struct bytes *text, struct json_writer *w, const struct queue *q)
{
    const struct topic *t = q->topic;
    char since[COMMAND_TIME_BYTES];
    uint64_t messages = 0;
    for (uint32_t i = t->first; i < t->count; i++)
        messages += t->segments[i].count;
    command_time(t->since_ms, since);
    json_object_begin(w, NULL);
    json_put_string(w, "topic", q->name);
    json_put_u64(w, "number", q->number);
    json_put_u64(w, "messages", messages);
    json_put_u64(w, "bytes", topic_archive_bytes(t));
    json_put_u64(w, "segments", t->count - t->first);
    json_put_u64(w, "since_ms", t->since_ms);
    json_object_end(w);
    bytes_printf(text,
                 "topic %s (number %u): %" PRIu64 " messages since %s, %" PRIu64
                 " bytes in %u segments\n",
                 q->name, q->number, messages, since, topic_archive_bytes(t),
                 t->count - t->first);
}

static void
put_node(struct bytes *text,
         struct json_writer *w,
         uint64_t id,
         const struct archive_report *report)
{
    json_object_begin(w, NULL);
    json_put_u64(w, "node", id);
    json_put_bool(w, "heard", report != NULL);
    bytes_printf(text, "node %" PRIu64 ": ", id);
    if (report == NULL) {
        bytes_put_text(text, "not heard from\n");
    } else {
        json_put_u64(w, "file_bytes", report->file_bytes);
        json_put_u64(w, "room_bytes", report->room_bytes);
        json_put_u64(w, "suspect", report->suspect);
        json_put_u64(w, "missing", report->missing);
        json_put_u64(w, "lost", report->lost);
        bytes_printf(text,
                     "%" PRIu64 " bytes, room for %" PRIu64
                     "; segments suspect: %" PRIu64 ", missing: %" PRIu64
                     ", lost: %" PRIu64 "\n",
                     report->file_bytes, report->room_bytes, report->suspect,
                     report->missing, report->lost);
    }
    json_object_end(w);
}

static void
put_lost(struct command *command, struct json_writer *w, struct segment_name name)
{
    const struct queue *q =
        state_queue(replica_state(command->node->replica), name.topic);
    const struct archive_segment *s =
        q == NULL ? NULL : topic_segment_at(q->topic, name.position);
    char file[SEGMENT_FILE_BYTES];
    char first[COMMAND_TIME_BYTES];
    char last[COMMAND_TIME_BYTES];
    if (s == NULL)
        return; /* it has just been dropped */
    segment_name_format(name, file);
    command_time(s->first_ms, first);
    command_time(s->last_ms, last);
    json_object_begin(w, NULL);
    json_put_string(w, "topic", q->name);
    json_put_string(w, "file", file);
    json_put_u64(w, "messages", s->count);
    json_put_u64(w, "first_ms", s->first_ms);
    json_put_u64(w, "last_ms", s->last_ms);
    json_object_end(w);
    bytes_printf(&command->text, "lost: %s, %u messages of topic %s from %s to %s\n",
                 file, s->count, q->name, first, last);
}

static void
status_cb(void *ctx, struct command *command, const struct archive_listing *listing)
{
    struct replica *r = command->node->replica;
    const struct archive_status *status = archiving_status(r);
    struct bytes *text = &command->text;
    struct rlog_members members = {.count = 0};
    struct json_writer w;
    (void)ctx;
    (void)listing;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "topics");
    for (const struct queue *q =
             state_queue_from(replica_state(r), slice_from_text(""), false);
         q != NULL; q = state_queue_next(q))
        if (q->topic != NULL)
            put_topic(text, &w, q);
    json_array_end(&w);
    if (text->size == 0)
        bytes_put_text(text, "there are no topics\n");
    else
        rlog_get_members(replica_rlog(r), &members);
    json_array_begin(&w, "nodes");
    for (uint32_t i = 0; i < members.count; i++)
        put_node(text, &w, members.members[i].id,
                 archiving_report(r, members.members[i].id));
    json_array_end(&w);
    json_array_begin(&w, "lost");
    for (size_t i = 0; i < status->report.lost && i < ARCHIVE_LOST_NAMES; i++)
        put_lost(command, &w, status->lost[i]);
    json_array_end(&w);
    json_put_bool(&w, "failing", status->is_failing);
    json_object_end(&w);
    if (status->is_failing)
        bytes_put_text(
            text,
            "This node could not write to its archives: see archive.failed in its log. "
            "Remove the cause, and restart it if this line stays.\n");
    if (status->report.lost > 0)
        bytes_printf(
            text,
            "Put a good copy of each lost file into %s/archive, or give it up with all "
            "of its topic that is older: holdfastctl archive drop FILE\n",
            command->node->config->data_dir);
    text->size--; /* the last line has no end */
    command_done(command);
}

static void
run_status(struct command *command)
{
    archive_task_begin(command, &(struct archive_scope){.topic = 0},
                       &(struct archive_task_callbacks){.answer_cb = status_cb});
}

static void
drop(struct command *command,
     const struct queue *q,
     const struct archive_segment *last,
     bool is_dry)
{
    const struct topic *t = q->topic;
    char until[COMMAND_TIME_BYTES];
    struct json_writer w;
    uint32_t count = 0;
    uint64_t messages = 0;
    for (const struct archive_segment *s = &t->segments[t->first]; s <= last;
         s++, count++)
        messages += s->count;
    command_time(last->last_ms, until);
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "topic", q->name);
    json_put_u64(&w, "segments", count);
    json_put_u64(&w, "messages", messages);
    json_put_u64(&w, "last_ms", last->last_ms);
    json_put_bool(&w, "dry_run", is_dry);
    json_object_end(&w);
    bytes_printf(&command->text,
                 "%s %u segments of topic %s: %" PRIu64 " messages, accepted until %s",
                 is_dry ? "would drop" : "dropped", count, q->name, messages, until);
    if (!is_dry)
        broker_drop_segments(replica_broker(command->node->replica), q->number, count);
    command_answer(command);
}

static void
run_drop(struct command *command)
{
    struct command_args args;
    struct segment_name name;
    if (!command_read_args(command, COMMAND_DRY, &args))
        return;
    if (args.word == NULL || !segment_name_parse(args.word, &name)) {
        command_fail(
            command, EXIT_USAGE,
            "the name of a segment's file is wanted, as 'archive status' shows it");
        return;
    }
    const struct queue *q =
        state_queue(replica_state(command->node->replica), name.topic);
    const struct archive_segment *s = q == NULL || q->topic == NULL
                                          ? NULL
                                          : topic_segment_at(q->topic, name.position);
    if (s == NULL || s->start.position != name.position)
        command_fail(command, EXIT_NOT_FOUND, "no topic has a segment %s", args.word);
    else
        drop(command, q, s, args.is_dry);
}

const struct command_info COMMANDS_ARCHIVE[] = {
    {"archive", "status", COMMAND_HERE, 0, 0, run_status, "archive status"},
    {"archive", "drop", COMMAND_AT_LEADER, 1, 2, run_drop,
     "archive drop FILE [--dry-run]"},
    {.noun = NULL},
};
