/* Streams the archive section of a backup. The node does not verify the files. Each
 * segment header contains the checksum from the manifest, and holdfastctl verifies
 * every backup. */
#include "admin/args.h"
#include "admin/commands/archive_scan.h"
#include "admin/commands/table.h"
#include "admin/stream.h"
#include "backup/archive_format.h"
#include "base/mem.h"
#include "queue/subscription.h"
#include "queue/topic.h"
#include "replica/storage.h"
#include "store/disk/dir.h"

#include <string.h>

struct source {
    struct store_files files;
    struct node *node;
    bool has_header;
    /* True if the segment at the end of the last chunk could not be read. */
    bool is_unread;
    size_t at;
    size_t count;
    struct listed_segment segments[];
};

static enum status
fill_cb(void *ctx, struct bytes *out)
{
    struct source *source = ctx;
    if (!source->has_header)
        backup_archive_header_put(bytes_extend(out, BACKUP_ARCHIVE_HEADER_BYTES),
                                  (uint32_t)source->count);
    source->has_header = true;
    if (source->at == source->count)
        return ST_OK;
    struct listed_segment s = source->segments[source->at];
    uint8_t *header = bytes_extend(out, BACKUP_SEGMENT_HEADER_BYTES + s.size_bytes);
    uint8_t *data = header + BACKUP_SEGMENT_HEADER_BYTES;
    source->is_unread =
        source->files.read(source->files.ctx, s.name, 0, s.size_bytes, data) != ST_OK;
    if (source->is_unread)
        memset(data, 0, s.size_bytes);
    backup_segment_header_put(header, &s);
    source->at++;
    return ST_OK;
}

/* Corrects the last chunk of the stream if its archive segment could not be read. It
 * runs on the core thread, where the manifest (the list of archive segments) is
 * available. If the segment has been dropped from the archive, its header is marked
 * with topic 0, so that readers skip it. Otherwise the zeros that replaced its data
 * make the backup fail verification. */
static void
amend_cb(void *ctx, struct bytes *chunk)
{
    struct source *source = ctx;
    struct replica *r = source->node->replica; /* NULL if the node is stopping. */
    if (!source->is_unread || r == NULL)
        return;
    source->is_unread = false;
    struct listed_segment s = source->segments[source->at - 1];
    const struct queue *q = state_queue(replica_state(r), s.name.queue);
    if (q != NULL && topic_segment_at(q->topic, s.name.id) != NULL) {
        storage_mark_suspect(r, STORE_ARCHIVE, s.name);
        return;
    }
    s.name.queue = 0;
    backup_segment_header_put(
        chunk->data + chunk->size - s.size_bytes - BACKUP_SEGMENT_HEADER_BYTES, &s);
}

static void
reply_cb(void *ctx, struct command *command, const struct store_listing *listing)
{
    struct node *n = command->node;
    const struct store_report *report =
        &storage_status(n->replica, STORE_ARCHIVE)->report;
    size_t count = listing->segment_count;
    (void)ctx;
    if (count > 0 && report->missing + report->lost > 0) {
        command_fail(command, EXIT_REFUSED,
                     "this node is missing %llu archive segments: see 'archive status'",
                     (unsigned long long)(report->missing + report->lost));
        return;
    }
    struct source *source =
        mem_calloc(1, sizeof *source + count * sizeof source->segments[0]);
    struct control_stream_source stream = {BACKUP_ARCHIVE_HEADER_BYTES, fill_cb,
                                           mem_free, source, amend_cb};
    source->node = n;
    source->files = store_dir(n->config->data_dir, STORE_ARCHIVE);
    source->count = count;
    for (size_t i = 0; i < count; i++) {
        source->segments[i] = listing->segments[i];
        stream.total_bytes +=
            BACKUP_SEGMENT_HEADER_BYTES + listing->segments[i].size_bytes;
    }
    command->stream = control_stream_new(&n->loop, &stream);
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", n->config->node_id);
    json_object_end(&w);
    command_done(command);
}

void
handle_backup_archive(struct command *command)
{
    struct archive_scope scope = {.topic = 0};
    if (command->options.queue != NULL) {
        const struct queue *q =
            command_find(command, KIND_QUEUE, command->options.queue);
        if (q == NULL)
            return;
        scope.topic =
            q->subscription != NULL ? q->subscription->fields.topic : q->number;
    }
    archive_scan_begin(command, &scope,
                       &(struct archive_scan_callbacks){.reply_cb = reply_cb});
}
