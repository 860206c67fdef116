/* Verifies a backup, and extracts a backup that has only one queue or no secrets. */
#include "backup/verify.h"

#include "backup/load.h"
#include "backup/segment_format.h"
#include "base/crc32c.h"
#include "base/file.h"
#include "queue/backlog/backlog.h"
#include "queue/tenant/access.h"
#include "queue/topic/topic.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static void
print_text(const struct backup_options *o, const struct loaded_backup *l)
{
    char cluster[33];
    char when[32] = "";
    struct tm tm;
    time_t seconds = (time_t)(l->info.time_ms / 1000);
    const struct backup_totals t = backup_count(l->state);
    backup_hex(l->info.cluster_id, sizeof l->info.cluster_id, cluster);
    if (gmtime_r(&seconds, &tm) != NULL)
        (void)strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    (void)printf("%s: OK, %llu bytes\ntaken %s at entry %llu, by node %llu (holdfastd "
                 "%s)\ncluster %s\nqueues: %u; messages: %llu (in flight: %llu, dead: "
                 "%llu); saved sessions: %llu\n",
                 backup_name(o), (unsigned long long)l->file_bytes, when,
                 (unsigned long long)l->info.index, (unsigned long long)l->info.node_id,
                 l->info.version, cluster, l->state->queue_count, (unsigned long long)t.messages,
                 (unsigned long long)t.in_flight, (unsigned long long)t.dead,
                 (unsigned long long)t.saved_sessions);
    if (backlog_file_count(l->state) > 0)
        (void)printf("backlog segments: %llu (%llu bytes)\n",
                     (unsigned long long)backlog_file_count(l->state),
                     (unsigned long long)backlog_file_bytes(l->state));
    LIST_FOREACH (node, &l->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic != NULL) {
            (void)printf("topic %-24s %10llu of %llu archive bytes included\n",
                         name_plain_text(q->name), (unsigned long long)backup_archive_bytes(l, q),
                         (unsigned long long)topic_archive_bytes(q->topic));
            continue;
        }
        (void)printf("queue %-24s %10llu messages %8llu in flight %8llu dead\n", q->name,
                     (unsigned long long)q->counts.messages,
                     (unsigned long long)q->counts.in_flight, (unsigned long long)q->counts.dead);
    }
}

int
backup_check(const struct backup_options *options)
{
    struct loaded_backup l = {0};
    int code = backup_load(options, &l);
    if (code != EXIT_DONE)
        return code;
    if (options->is_json)
        backup_print_json(options, &l, NULL);
    else
        print_text(options, &l);
    backup_unload(&l);
    return EXIT_DONE;
}

/* --- extraction --- */

struct extractor {
    const struct backup_options *options;
    struct backup_writer writer;
    struct bytes out;
    uint32_t archive_segments;
    int fd;
};

/* Computes the snapshot's size and checksum in a first pass, because the file header
 * contains them. */
static int
measure(void *ctx, struct slice chunk)
{
    struct backup_info *info = ctx;
    info->snapshot_bytes += chunk.size;
    info->snapshot_crc = crc32c(info->snapshot_crc, chunk.data, chunk.size);
    return 0;
}

static int
write_out(struct extractor *c)
{
    if (!file_write_all(c->fd, slice_of(c->out.data, c->out.size)))
        return backup_fail(c->options, EXIT_FAILED, "%s: %s", c->options->to, strerror(errno));
    bytes_clear(&c->out);
    return 0;
}

static int
put_chunk(void *ctx, struct slice chunk)
{
    struct extractor *c = ctx;
    backup_put_chunk(&c->writer, chunk, &c->out);
    return write_out(c);
}

static int
put_segment(void *ctx, const struct listed_segment *s, struct slice bytes)
{
    struct extractor *c = ctx;
    backup_segment_header_put(bytes_extend(&c->out, BACKUP_SEGMENT_HEADER_BYTES), s);
    bytes_put_slice(&c->out, bytes);
    return write_out(c);
}

static int
write_section(struct extractor *c,
              const struct loaded_backup *l,
              enum store_kind kind,
              uint32_t count)
{
    backup_section_header_put(bytes_extend(&c->out, BACKUP_SECTION_HEADER_BYTES), kind, count);
    int code = write_out(c);
    return code == 0 ? backup_each_segment(c->options, l, kind, put_segment, c) : code;
}

static int
write_extract(struct extractor *c, const struct loaded_backup *l)
{
    struct state *s = l->state;
    backup_put_header(&c->writer, &l->info, &c->out);
    int code = write_out(c);
    if (code == 0)
        code = backup_each_chunk(s, put_chunk, c);
    if (code == 0) {
        backup_put_end(&c->writer, &c->out);
        code = write_out(c);
    }
    if (code == 0 && backlog_file_count(s) > 0)
        code = write_section(c, l, STORE_BACKLOG, (uint32_t)backlog_file_count(s));
    if (code == 0 && (c->archive_segments > 0 || l->info.has_archives))
        code = write_section(c, l, STORE_ARCHIVE, c->archive_segments);
    if (code == 0 && fsync(c->fd) != 0)
        code = backup_fail(c->options, EXIT_FAILED, "%s: %s", c->options->to, strerror(errno));
    return code;
}

int
backup_write(const struct backup_options *o, struct loaded_backup *l)
{
    struct extractor c = {.options = o, .archive_segments = backup_trim_archives(l)};
    l->info.snapshot_bytes = 0;
    l->info.snapshot_crc = 0;
    (void)backup_each_chunk(l->state, measure, &l->info);
    c.fd = open(o->to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (c.fd < 0)
        return backup_fail(o, errno == EEXIST ? EXIT_EXISTS : EXIT_FAILED, "%s: %s", o->to,
                           strerror(errno));
    int code = write_extract(&c, l);
    (void)close(c.fd);
    if (code != EXIT_DONE)
        (void)unlink(o->to);
    bytes_fini(&c.out);
    return code;
}

/* Removes the secret of every access key. The ids and permissions remain, so rotating a
 * key makes it usable again. The digests of revoked secrets would let a reader test guesses. They
 * go last, because removing a secret adds one. */
static void
drop_secrets(struct state *s)
{
    struct tree_node *next = tree_first(&s->access);
    while (next != NULL) {
        const struct stored_access *key = CONTAINER_OF(next, const struct stored_access, in_access);
        struct record record = {.type = RECORD_ACCESS_SET};
        record.access.id = key->fields.id;
        record.access.rules = key->fields.rules;
        record.access.quotas = key->fields.quotas;
        record.access.created_ms = key->fields.created_ms;
        record.access.used_ms = key->fields.used_ms;
        record.access.expires_ms = key->fields.expires_ms;
        record.access.definition = key->fields.definition;
        next = tree_next(next);
        state_apply_record(s, &record, s->timestamp_ms);
    }
    access_drop_revoked(s);
    backup_drop_deleted_passwords(s);
}

int
backup_extract(const struct backup_options *options)
{
    struct loaded_backup l = {0};
    int code = backup_load(options, &l);
    if (code != EXIT_DONE)
        return code;
    code = backup_keep_queue(options, &l);
    if (code == EXIT_DONE)
        code = backup_check_segments(options, &l);
    if (code == EXIT_DONE && options->has_no_secrets)
        drop_secrets(l.state);
    if (code == EXIT_DONE)
        code = backup_write(options, &l);
    backup_unload(&l);
    return code;
}
