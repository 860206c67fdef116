/* Implements the backup commands, which stream a snapshot of this node to holdfastctl.
 *
 * 1. BACKUP_REQUESTING: The leader returns a log index that covers all confirmed
 * changes, and verifies that it is still the leader. 2. BACKUP_APPLYING: This node
 * waits until it has applied that index. 3. BACKUP_SNAPSHOTTING: This node takes a
 * snapshot, unless its newest one includes the index. 4. The node opens the snapshot
 * file and streams it in the format of backup/format.h. The open file stays readable
 * even if it is deleted.
 *
 * A backup therefore costs one snapshot, and a slow reader costs only the disk space of
 * that file. Only one backup at a time can be in steps 1 to 3. */
#include "admin/commands/table.h"
#include "admin/stream.h"
#include "backup/format.h"
#include "base/json.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/version.h"
#include "raft/disk/snapshot_read.h"

#include <stdio.h>
#include <string.h>

#define APPLY_MS       30000
#define SNAPSHOT_MS    60000 /* The timeout if a snapshot makes no progress. */
#define PROGRESS_MS    500
#define CHUNK_CHUNKS   4
/* The verb of the command "backup state". It works like "backup stream", but marks the
 * backup as one to which the output of "backup archive" will be appended. */
#define BEFORE_ARCHIVE "state"

enum backup_stage {
    BACKUP_REQUESTING,
    BACKUP_APPLYING,
    BACKUP_SNAPSHOTTING,
};

struct backup {
    struct node *node;
    struct command *command;
    enum backup_stage stage;
    uint64_t index;       /* The backup must include this log entry. */
    uint64_t time_ms;     /* The time of the request. */
    uint64_t deadline_ms; /* The deadline of the current stage. */
    uint64_t reported_ms; /* The time of the last progress report. */
    /* The count of failed snapshots before this backup requested one. */
    uint64_t failed;
    uint64_t bytes; /* The snapshot's size at the last check. */
};

/* --- the stream --- */

struct backup_source {
    struct disk_snapshot_reader *snapshot_reader;
    struct backup_writer writer;
    struct backup_info info;
    bool has_header;
    bool has_end;
};

static enum status
fill_cb(void *ctx, struct bytes *out)
{
    struct backup_source *s = ctx;
    struct slice chunk;
    if (s->has_end)
        return ST_OK;
    if (!s->has_header)
        backup_put_header(&s->writer, &s->info, out);
    s->has_header = true;
    for (int i = 0; i < CHUNK_CHUNKS; i++) {
        enum status st = disk_snapshot_reader_next(s->snapshot_reader, &chunk);
        if (st != ST_OK)
            return st;
        if (chunk.size == 0) {
            backup_put_end(&s->writer, out);
            s->has_end = true;
            return ST_OK;
        }
        backup_put_chunk(&s->writer, chunk, out);
    }
    return ST_OK;
}

static void
free_cb(void *ctx)
{
    struct backup_source *s = ctx;
    disk_snapshot_reader_close(s->snapshot_reader);
    mem_free(s);
}

static struct control_stream *
stream_of(const struct backup *b, struct disk_snapshot_reader *snapshot_reader)
{
    const struct rlog_snapshot_meta *meta = disk_snapshot_reader_meta(snapshot_reader);
    struct backup_source *s = mem_calloc(1, sizeof *s);
    s->snapshot_reader = snapshot_reader;
    s->info = (struct backup_info){
        .node_id = b->node->config->node_id,
        .index = meta->index,
        .term = meta->term,
        .applied_hash = meta->applied_hash,
        .time_ms = b->time_ms,
        .snapshot_bytes = meta->size_bytes,
        .snapshot_crc = meta->crc,
        .has_archives = strcmp(b->command->argv[1], BEFORE_ARCHIVE) == 0,
    };
    config_cluster_id(b->node->config, s->info.cluster_id);
    (void)snprintf(s->info.version, sizeof s->info.version, "%s", version_text());
    const struct control_stream_source source = {
        .total_bytes = backup_file_bytes(meta->size_bytes),
        .fill_cb = fill_cb,
        .free_cb = free_cb,
        .ctx = s,
    };
    return control_stream_new(&b->node->loop, &source);
}

/* --- the stages --- */

/* Frees the backup and returns its command, which the caller must complete. */
static struct command *
end(struct backup *b)
{
    struct command *command = b->command;
    b->node->backup = NULL;
    mem_free(b);
    return command;
}

static void
begin_stream(struct backup *b, uint64_t index)
{
    struct disk_snapshot_reader *snapshot_reader = NULL;
    struct json_writer w;
    enum status st =
        disk_snapshot_reader_open(b->node->config->data_dir, index, &snapshot_reader);
    if (st != ST_OK) {
        command_fail(end(b), EXIT_FAILED, "cannot open the snapshot at entry %llu: %s",
                     (unsigned long long)index, status_name(st));
        return;
    }
    const struct rlog_snapshot_meta *meta = disk_snapshot_reader_meta(snapshot_reader);
    b->command->stream = stream_of(b, snapshot_reader);
    log_event(LOG_INFO, "backup.begun", "index=%llu bytes=%llu",
              (unsigned long long)meta->index, (unsigned long long)meta->size_bytes);
    json_write_begin(&w, &b->command->json);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", b->node->config->node_id);
    json_put_u64(&w, "index", meta->index);
    json_put_u64(&w, "term", meta->term);
    json_put_u64(&w, "time_ms", b->time_ms);
    json_object_end(&w);
    command_done(end(b));
}

static void
report_progress(struct backup *b, uint64_t now_ms)
{
    struct bytes json = {0};
    struct json_writer w;
    struct command *command = b->command;
    if (command->progress_cb == NULL || now_ms - b->reported_ms < PROGRESS_MS)
        return;
    b->reported_ms = now_ms;
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "stage",
                    b->stage == BACKUP_SNAPSHOTTING ? "snapshot" : "waiting");
    json_put_u64(&w, "bytes", b->bytes);
    json_object_end(&w);
    (void)command->progress_cb(command->done_ctx, slice_of(json.data, json.size));
    bytes_fini(&json);
}

static void
continue_applying(struct backup *b, const struct replica_status *s, uint64_t now_ms)
{
    if (s->log.applied_index >= b->index) {
        b->stage = BACKUP_SNAPSHOTTING;
        b->failed = s->snapshots_failed;
        b->deadline_ms = now_ms + SNAPSHOT_MS;
        replica_request_snapshot(b->node->replica, b->index);
    } else if (now_ms >= b->deadline_ms) {
        command_fail(end(b), EXIT_NO_LEADER,
                     "this node has not caught up: the backup needs entry %llu, but "
                     "the node has applied only %llu",
                     (unsigned long long)b->index,
                     (unsigned long long)s->log.applied_index);
    }
}

static void
continue_snapshotting(struct backup *b, const struct replica_status *s, uint64_t now_ms)
{
    if (s->snapshot_bytes != b->bytes)
        b->deadline_ms = now_ms + SNAPSHOT_MS;
    b->bytes = s->snapshot_bytes;
    if (s->log.snapshot_index >= b->index)
        begin_stream(b, s->log.snapshot_index);
    else if (s->snapshots_failed != b->failed)
        command_fail(
            end(b), EXIT_FAILED,
            "cannot take a snapshot: this node does not have enough disk space");
    else if (now_ms >= b->deadline_ms)
        command_fail(end(b), EXIT_FAILED,
                     "cannot take a snapshot: no progress for %d s",
                     SNAPSHOT_MS / 1000);
}

void
backup_tick(struct node *n, uint64_t now_ms)
{
    struct replica_status status;
    struct backup *b = n->backup;
    if (b == NULL)
        return;
    report_progress(b, now_ms);
    replica_get_status(n->replica, &status);
    switch (b->stage) {
    case BACKUP_REQUESTING: /* The request to the leader has its own deadline. */
        break;
    case BACKUP_APPLYING:
        continue_applying(b, &status, now_ms);
        break;
    case BACKUP_SNAPSHOTTING:
        continue_snapshotting(b, &status, now_ms);
        break;
    }
}

void
backup_stop(struct node *n)
{
    if (n->backup != NULL && n->backup->stage != BACKUP_REQUESTING)
        command_fail(end(n->backup), EXIT_FAILED, "the node is stopping");
}

static enum status
read_index(const struct command *reply, uint64_t *ret_index)
{
    struct json_object *o = mem_calloc(1, sizeof *o);
    enum status st = ST_INVALID;
    int64_t index = 0;
    json_object_init(o);
    if (json_parse(o, slice_of(reply->json.data, reply->json.size)) == JSON_IS_OBJECT) {
        const struct json_member *m = json_find(o, "index");
        if (m != NULL && json_integer(m->value, &index) == ST_OK && index > 0)
            st = ST_OK;
    }
    json_object_fini(o);
    mem_free(o);
    *ret_index = (uint64_t)index;
    return st;
}

static void
position_reply_cb(void *ctx, struct command *reply)
{
    struct backup *b = ctx;
    if (reply->exit != EXIT_DONE) {
        command_fail(end(b), reply->exit, "%.*s", (int)reply->text.size,
                     (const char *)reply->text.data);
    } else if (read_index(reply, &b->index) != ST_OK) {
        command_fail(end(b), EXIT_FAILED, "cannot parse the leader's reply");
    } else {
        b->stage = BACKUP_APPLYING;
        b->deadline_ms = node_now_ms() + APPLY_MS;
    }
}

void
handle_backup_stream(struct command *command)
{
    struct node *n = command->node;
    if (n->backup != NULL) {
        command_fail(command, EXIT_EXISTS,
                     "a backup is already in progress on this node: try again later or "
                     "on another node");
        return;
    }
    struct backup *b = mem_calloc(1, sizeof *b);
    b->node = n;
    b->command = command;
    b->time_ms = node_wall_ms();
    n->backup = b;
    control_request_leader(n, "{\"argv\":[\"backup\",\"position\"]}", position_reply_cb,
                           b);
}

/* Replies with a log index that covers all changes confirmed so far. The reply waits
 * for a barrier, which is a batch that commits only if this node is still the
 * leader. */
void
handle_backup_position(struct command *command)
{
    struct node *n = command->node;
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "index", replica_state(n->replica)->applied);
    json_object_end(&w);
    command_wait_batch(command, broker_barrier(replica_broker(n->replica)));
}
