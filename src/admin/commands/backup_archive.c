/* Streams the archive section of a backup. The node sends a corrupt archive file as it is. Each
 * segment header contains the checksum from the manifest, and holdfastctl verifies
 * every backup.
 *
 * A backup that includes only overflows must not depend on the archives of other topics. It starts
 * even if the node lacks segments, and is aborted if it needs one of them. */
#include "admin/args.h"
#include "admin/commands/archive_scan.h"
#include "admin/commands/backup_section.h"
#include "admin/commands/table.h"
#include "admin/stream.h"
#include "backup/segment_format.h"
#include "base/mem.h"
#include "queue/topic.h"
#include "replica/storage.h"
#include "store/disk/dir.h"

#include <string.h>

struct source {
    struct node *node;
    struct backup_section section;
    bool is_overflow_only;
};

static bool
is_overflow_only(const struct command *command)
{
    return strcmp(command->argv[1], "overflow") == 0;
}

static enum status
fill_cb(void *ctx, struct bytes *out)
{
    struct source *source = ctx;
    backup_section_fill(&source->section, out);
    return ST_OK;
}

static void
free_cb(void *ctx)
{
    struct source *source = ctx;
    bytes_fini(&source->section.segments);
    mem_free(source);
}

/* Handles a missing or corrupt archive file in the chunk that was just filled. This
 * function runs on the core thread, where the manifest (the list of archive segments)
 * is available. If the manifest no longer lists the segment, the function sets the
 * topic number in the segment's header to 0, so that readers skip the segment.
 * Otherwise the backup is aborted or will fail verification. */
static const char *
amend_cb(void *ctx, struct bytes *chunk)
{
    struct source *source = ctx;
    struct replica *r = source->node->replica; /* NULL if the node is stopping. */
    size_t count;
    if (!source->section.is_damaged || r == NULL)
        return NULL;
    struct listed_segment s =
        backup_section_segments(&source->section, &count)[source->section.at - 1];
    const struct queue *q = state_queue(replica_state(r), s.name.queue);
    if (q != NULL && topic_segment_at(q->topic, s.name.id) != NULL) {
        storage_mark_suspect(r, STORE_ARCHIVE, s.name);
        return source->is_overflow_only
                   ? "the backup was aborted, because a topic's overflow is missing or "
                     "corrupt on this node: see 'archive status'"
                   : NULL;
    }
    s.name.queue = 0;
    backup_segment_header_put(
        chunk->data + chunk->size - s.size_bytes - BACKUP_SEGMENT_HEADER_BYTES, &s);
    return NULL;
}

static void
reply_cb(void *ctx, struct command *command, const struct store_listing *listing)
{
    struct node *n = command->node;
    const struct store_report *report =
        &storage_status(n->replica, STORE_ARCHIVE)->report;
    size_t count = listing->segment_count;
    (void)ctx;
    if (count > 0 && !is_overflow_only(command) && report->missing + report->lost > 0) {
        command_fail(command, EXIT_REFUSED,
                     "this node is missing %llu archive segments: see 'archive status'",
                     (unsigned long long)(report->missing + report->lost));
        return;
    }
    struct source *source = mem_calloc(1, sizeof *source);
    source->node = n;
    source->is_overflow_only = is_overflow_only(command);
    source->section.kind = STORE_ARCHIVE;
    source->section.files = store_dir(n->config->data_dir, STORE_ARCHIVE);
    bytes_put(&source->section.segments, listing->segments,
              count * sizeof *listing->segments);
    const struct control_stream_source stream = {backup_section_bytes(&source->section),
                                                 fill_cb, free_cb, source, amend_cb};
    command->stream = control_stream_new(&n->loop, &stream);
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", n->config->node_id);
    json_object_end(&w);
    command_done(command);
}

/* Starts the download after the leader has recorded it in the audit log. */
static void
announced_cb(void *ctx, struct command *reply)
{
    struct command *command = ctx;
    struct archive_scope scope = {.is_overflow_only = is_overflow_only(command)};
    if (reply->exit != EXIT_DONE) {
        command_fail(command, reply->exit, "%.*s", (int)reply->text.size,
                     (const char *)reply->text.data);
        return;
    }
    command->deadline_ms = node_now_ms() + CONTROL_DEADLINE_MS;
    if (command->options.queue != NULL) {
        const struct queue *q =
            command_find(command, KIND_QUEUE, command->options.queue);
        if (q == NULL)
            return;
        if (q->topic != NULL)
            scope.topic = q->number;
        else
            scope.subscriber = q->number;
    }
    archive_scan_begin(command, &scope,
                       &(struct archive_scan_callbacks){.reply_cb = reply_cb});
}

void
handle_backup_archive(struct command *command)
{
    backup_announce(command, "archive", announced_cb, command);
}
