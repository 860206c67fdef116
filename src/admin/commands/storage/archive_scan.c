/* The state machine of an archive scan. In each event loop iteration, a scan advances
 * through as many stages as it can. */
#include "admin/commands/storage/archive_scan.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/process/crash_log.h"
#include "queue/topic/topic.h"
#include "replica/storage.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <stdio.h>

/* The maximum numbers of libuv pool threads that read archives for all tenants
 * together, and for the operator. The pool has four threads, so one remains for backups
 * and name resolution. */
#define TENANT_READS   2
#define OPERATOR_READS 1
#define PROGRESS_MS    500

enum task_stage {
    TASK_LISTING,
    TASK_COMMITTING,
    TASK_WRITING,
    TASK_QUEUED, /* The scan waits for its turn to read the next segment. */
    TASK_READING,
};

struct archive_scan {
    struct archive_scan *next;
    struct node *node;
    struct command *command; /* NULL if the node is stopping. */
    struct archive_scope scope;
    struct archive_scan_callbacks callbacks;
    enum task_stage stage;
    /* The caller's tenant (admin_op_owner()), or 0 for the operator. */
    uint64_t owner;
    uint64_t lead_count;
    /* In TASK_COMMITTING, the batch whose commit the scan waits for. In TASK_WRITING,
     * the number of the storage_poll() whose completion it waits for. */
    uint64_t awaited;
    struct store_listing listing;
    size_t at; /* The index of the segment being read. */
    uint64_t done_bytes;
    uint64_t total_bytes;
    uint64_t reported_ms;
    uv_work_t work;
    struct bytes buffer;
    enum segment_finding finding;
};

static void
unlink_scan(struct archive_scan *t)
{
    struct archive_scan **at = &t->node->archive_tasks;
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
}

static void
append_scan(struct archive_scan *t)
{
    struct archive_scan **at = &t->node->archive_tasks;
    while (*at != NULL)
        at = &(*at)->next;
    t->next = NULL;
    *at = t;
}

/* Frees the scan and returns its command, which the caller must complete. */
static struct command *
end(struct archive_scan *t)
{
    struct command *command = t->command;
    unlink_scan(t);
    if (t->callbacks.free_cb != NULL)
        t->callbacks.free_cb(t->callbacks.ctx);
    store_listing_fini(&t->listing);
    bytes_fini(&t->buffer);
    mem_free(t);
    return command;
}

static void
reply(struct archive_scan *t)
{
    t->callbacks.reply_cb(t->callbacks.ctx, t->command);
    (void)end(t);
}

static const struct archive_segment *
in_manifest(const struct archive_scan *t, struct segment_name name)
{
    const struct queue *q = state_queue(replica_state(t->node->replica), name.queue);
    return q == NULL ? NULL : topic_segment_at(q->topic, name.id);
}

/* --- reading --- */

static void
work_cb(uv_work_t *work)
{
    struct archive_scan *t = work->data;
    const struct store_files files = store_dir(t->node->config->data_dir, STORE_ARCHIVE);
    const struct listed_segment *s = &t->listing.segments[t->at];
    crash_log_prepare_thread();
    uint8_t *data = t->buffer.data;
    enum status st = files.read(files.ctx, s->name, 0, s->size_bytes, data);
    t->finding = st == ST_NOTFOUND ? FOUND_MISSING : FOUND_DAMAGED;
    if (st != ST_OK || crc32c(0, data, s->size_bytes) != s->crc)
        return;
    t->finding = FOUND_INTACT;
    t->callbacks.read_cb(t->callbacks.ctx, slice_of(data, s->size_bytes));
}

static void read_next(struct archive_scan *t);

static void
worked_cb(uv_work_t *work, int cancelled)
{
    struct archive_scan *t = work->data;
    const struct listed_segment *s = &t->listing.segments[t->at++];
    (void)cancelled; /* The work is never cancelled. */
    bytes_fini(&t->buffer);
    if (t->command == NULL) {
        (void)end(t);
        return;
    }
    if (t->finding != FOUND_INTACT && in_manifest(t, s->name) == NULL)
        t->finding = FOUND_DROPPED;
    else if (t->finding != FOUND_INTACT)
        storage_mark_suspect(t->node->replica, STORE_ARCHIVE, s->name);
    t->done_bytes += s->size_bytes;
    /* Move to the end of the list, so that the scans take turns. */
    unlink_scan(t);
    append_scan(t);
    bool is_last = t->at == t->listing.segment_count || s[1].name.queue != s->name.queue;
    if (t->callbacks.found_cb(t->callbacks.ctx, s, t->finding, is_last) &&
        !command_is_abandoned(t->command))
        read_next(t);
    else
        reply(t);
}

static void
read_next(struct archive_scan *t)
{
    if (t->callbacks.read_cb == NULL || t->at == t->listing.segment_count)
        reply(t);
    else
        t->stage = TASK_QUEUED;
}

/* Returns true if a pool thread is available for the scan t. A tenant gets only one
 * thread, however many scans it has. */
static bool
may_read(const struct archive_scan *t)
{
    unsigned reading = 0;
    for (const struct archive_scan *other = t->node->archive_tasks; other != NULL;
         other = other->next) {
        if (other->stage != TASK_READING || (other->owner == 0) != (t->owner == 0))
            continue;
        if (t->owner != 0 && other->owner == t->owner)
            return false;
        reading++;
    }
    return reading < (t->owner == 0 ? OPERATOR_READS : TENANT_READS);
}

static void
begin_read(struct archive_scan *t)
{
    t->stage = TASK_READING;
    t->work.data = t;
    bytes_reserve(&t->buffer, t->listing.segments[t->at].size_bytes);
    (void)uv_queue_work(&t->node->loop, &t->work, work_cb, worked_cb);
}

static void
report_progress(struct archive_scan *t, uint64_t now_ms)
{
    char json[80];
    if (t->command->progress_cb == NULL || now_ms < t->reported_ms + PROGRESS_MS)
        return;
    t->reported_ms = now_ms;
    (void)snprintf(json, sizeof json, "{\"bytes\":%llu,\"total_bytes\":%llu}",
                   (unsigned long long)t->done_bytes, (unsigned long long)t->total_bytes);
    (void)t->command->progress_cb(t->command->done_ctx, slice_from_text(json));
}

/* --- stages before reading --- */

static bool
is_in_scope(const struct archive_scan *t, const struct listed_segment *s)
{
    const struct archive_scope *scope = &t->scope;
    return s->last_ms >= scope->from_ms &&
           (scope->before_ms == 0 || in_manifest(t, s->name)->first_ms < scope->before_ms);
}

static void
list(struct archive_scan *t)
{
    struct replica *r = t->node->replica;
    struct store_listing *l = &t->listing;
    size_t count = 0;
    store_listing_fini(l);
    *l = (struct store_listing){0};
    if (t->scope.topic != 0)
        archive_listing_make_topic(replica_state(r), t->scope.topic, l);
    else if (t->callbacks.read_cb != NULL)
        (void)archive_listing_make(replica_state(r), NULL, 0, l);
    t->total_bytes = 0;
    for (size_t i = 0; i < l->segment_count; i++)
        if (is_in_scope(t, &l->segments[i])) {
            t->total_bytes += l->segments[i].size_bytes;
            l->segments[count++] = l->segments[i];
        }
    l->segment_count = count;
    t->lead_count = replica_lead_count(r);
    /* broker_barrier() returns 0 on a follower, which then waits for no commit. */
    t->awaited = broker_barrier(replica_broker(r));
    t->stage = TASK_COMMITTING;
}

static void
await_commit(struct archive_scan *t)
{
    struct replica *r = t->node->replica;
    enum status st = t->awaited == 0 ? ST_OK : replica_batch_status(r, t->lead_count, t->awaited);
    if (st == ST_OK) {
        t->awaited = storage_poll(r, STORE_ARCHIVE);
        t->stage = TASK_WRITING;
    } else if (st != ST_AGAIN) {
        t->stage = TASK_LISTING;
    }
}

static void
advance(struct archive_scan *t, uint64_t now_ms)
{
    struct replica *r = t->node->replica;
    if (t->stage == TASK_LISTING && replica_accepts_commands(r))
        list(t);
    if (t->stage == TASK_COMMITTING)
        await_commit(t);
    if (t->stage >= TASK_QUEUED)
        report_progress(t, now_ms);
    else if (t->stage == TASK_WRITING && storage_has_polled(r, STORE_ARCHIVE, t->awaited))
        read_next(t);
    else if (t->stage == TASK_WRITING && now_ms >= t->command->deadline_ms)
        command_fail(end(t), EXIT_FAILED, "this node's archive disk has not responded for %d s",
                     CONTROL_DEADLINE_MS / 1000);
    else if (now_ms >= t->command->deadline_ms)
        command_fail(end(t), EXIT_NO_LEADER,
                     "this node is the leader but cannot commit: try another node");
}

void
archive_scan_begin(struct command *command,
                   const struct archive_scope *scope,
                   const struct archive_scan_callbacks *callbacks)
{
    if (!command_begin_op(command)) {
        if (callbacks->free_cb != NULL)
            callbacks->free_cb(callbacks->ctx);
        return;
    }
    struct archive_scan *t = mem_alloc(sizeof *t);
    *t = (struct archive_scan){.node = command->node,
                               .command = command,
                               .scope = *scope,
                               .callbacks = *callbacks,
                               .owner = command->charge.owner};
    append_scan(t);
    advance(t, node_now_ms());
}

void
archive_scans_tick(struct node *n, uint64_t now_ms)
{
    for (struct archive_scan *t = n->archive_tasks, *next; t != NULL; t = next) {
        next = t->next;
        advance(t, now_ms);
    }
    for (struct archive_scan *t = n->archive_tasks; t != NULL; t = t->next)
        if (t->stage == TASK_QUEUED && may_read(t))
            begin_read(t);
}

void
archive_scans_stop(struct node *n)
{
    for (struct archive_scan *t = n->archive_tasks, *next; t != NULL; t = next) {
        next = t->next;
        command_fail(t->command, EXIT_NO_LEADER, "the node is stopping");
        t->command = NULL;
        if (t->stage != TASK_READING)
            (void)end(t);
    }
}
