/* Streams a backup file into the snapshot loader, and then checks the invariants of the
 * resulting state. */
#include "backup/load.h"

#include "backup/admin_key.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "queue/backlog/backlog.h"
#include "queue/jobs/schedule.h"
#include "queue/message/ledger.h"
#include "queue/record/early_layout.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/definition.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define READ_BYTES   (1u << 20)
#define STEP_OBJECTS 4096

int
backup_fail(const struct backup_options *o, int code, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)fprintf(stderr, "holdfastd: %s\n", text);
    if (o->is_json) {
        struct bytes out = {0};
        struct json_writer w;
        json_write_begin(&w, &out);
        json_object_begin(&w, NULL);
        json_put_string(&w, "error", text);
        json_put_u64(&w, "exit", (uint64_t)code);
        json_object_end(&w);
        (void)printf("%.*s\n", (int)out.size, (const char *)out.data);
        bytes_fini(&out);
    }
    return code;
}

/* --- reading --- */

static enum status
feed_cb(void *ctx, struct slice snapshot)
{
    enum status st = snapshot_loader_feed(ctx, snapshot);
    mem_load_step();
    return st;
}

/* Reads the file up to and including its end record. Prints any error and returns an
 * exit code. */
static int
read_file(const struct backup_options *o,
          FILE *file,
          struct backup_reader *r,
          const struct snapshot_loader *loader)
{
    uint8_t *buffer = mem_alloc(READ_BYTES);
    enum status st = ST_OK;
    size_t n = 1;
    for (uint64_t at = 0; st == ST_OK && n > 0; at += n) {
        const struct backup_info *info = backup_reader_info(r);
        uint64_t end = info == NULL ? BACKUP_HEADER_BYTES : backup_file_bytes(info->snapshot_bytes);
        n = fread(buffer, 1, end - at < READ_BYTES ? (size_t)(end - at) : READ_BYTES, file);
        st = backup_reader_feed(r, slice_of(buffer, n));
    }
    int error = errno;
    mem_free(buffer);
    if (ferror(file))
        return backup_fail(o, EXIT_FAILED, "%s: %s", backup_name(o), strerror(error));
    if (st == ST_OK)
        st = backup_reader_finish(r);
    if (st == ST_VERSION && backup_reader_info(r) != NULL)
        return backup_fail(o, EXIT_FAILED, "%s: %s", backup_name(o),
                           snapshot_loader_version_error(loader));
    if (st != ST_OK)
        return backup_fail(o, EXIT_FAILED, "%s: %s", backup_name(o), backup_reader_error(r));
    return EXIT_DONE;
}

/* A ledger contains only statistics, so a miscount must not make a backup unusable. */
static void
balance_ledgers(const struct backup_options *o, struct state *s)
{
    LIST_FOREACH (node, &s->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (ledger_is_balanced(q))
            continue;
        uint64_t known = ledger_sum(q->ledger.removed) + q->counts.durable;
        (void)fprintf(
            stderr,
            "holdfastd: %s: warning: the queue '%s' counts %llu message%s as entered, but "
            "%llu as held or removed: a restore corrects the first number\n",
            backup_name(o), q->name, (unsigned long long)q->ledger.entered,
            plural(q->ledger.entered), (unsigned long long)known);
        q->ledger.entered = known;
    }
}

static int
check_state(const struct backup_options *o, const struct loaded_backup *l)
{
    char fault[STATE_FAULT_BYTES];
    uint64_t digest = state_digest(l->state);
    balance_ledgers(o, l->state);
    early_layout_convert(l->state);
    bool is_valid = state_check(l->state, fault) && state_check_ranges(l->state, fault);
    const char *wrong = is_valid ? NULL : fault;
    if (wrong == NULL && l->state->applied > l->info.index)
        wrong = "the header's log index is lower than the state's applied index";
    if (wrong == NULL && l->counts.digest != digest)
        wrong = "the digest in the end record does not match the state";
    if (wrong == NULL && l->counts.queues != l->state->queue_count + l->state->trash.bins.count)
        wrong = "the queue count in the end record does not match the state";
    return wrong == NULL
               ? EXIT_DONE
               : backup_fail(o, EXIT_FAILED, "%s: the backup contains an invalid state: %s",
                             backup_name(o), wrong);
}

void
backup_drop_bin_segments(struct state *s)
{
    uint8_t id[sizeof(uint64_t)];
    BIN_FOREACH (bin, s)
        for (const struct backlog_segment *g; (g = backlog_after(bin, 0)) != NULL;) {
            put_u64(id, g->id);
            backlog_drop(s, bin, slice_of(id, sizeof id), REMOVED_LOST);
        }
}

int
backup_load(const struct backup_options *o, struct loaded_backup *ret_loaded)
{
    struct loaded_backup l = {.file = strcmp(o->file, "-") == 0 ? stdin : fopen(o->file, "rbe")};
    if (l.file == NULL)
        return backup_fail(o, errno == ENOENT ? EXIT_NOT_FOUND : EXIT_FAILED, "%s: %s",
                           backup_name(o), strerror(errno));
    mem_limit_retention(UINT64_MAX);
    mem_load_begin();
    struct snapshot_loader *loader = snapshot_loader_new();
    struct backup_reader *r = backup_reader_new(feed_cb, loader);
    int code = read_file(o, l.file, r, loader);
    if (code == EXIT_DONE) {
        l.info = *backup_reader_info(r);
        l.counts = *backup_reader_counts(r);
        l.file_bytes = backup_file_bytes(l.info.snapshot_bytes);
        if (snapshot_loader_finish(loader, &l.state) != ST_OK)
            code = backup_fail(o, EXIT_FAILED, "%s: the snapshot in the backup is incomplete",
                               backup_name(o));
    } else {
        snapshot_loader_free(loader);
    }
    mem_load_end();
    backup_reader_free(r);
    if (code == EXIT_DONE)
        code = check_state(o, &l);
    if (code == EXIT_DONE) {
        backup_drop_bin_segments(l.state);
        code = backup_read_segments(o, &l);
    }
    /* If o->to is set, the caller copies some queues to a new backup file. The original
     * backup may then lack the segments of the queues that are not copied. */
    if (code == EXIT_DONE && o->to == NULL)
        code = backup_check_segments(o, &l);
    if (code == EXIT_DONE)
        *ret_loaded = l;
    else
        backup_unload(&l);
    return code;
}

void
backup_unload(struct loaded_backup *l)
{
    state_free(l->state);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        bytes_fini(&l->segment_offsets[kind]);
    (void)fclose(l->file);
}

bool
backup_includes(const struct state *s, const struct queue *q, const struct queue *kept)
{
    if (q == kept ||
        (kept->fence.phase != FENCE_NONE && uuid_compare(&q->fence.move, &kept->fence.move) == 0))
        return true;
    return q->topic != NULL ? subscription_find(q, slice_from_text(kept->name)) != NULL
                            : queue_of_dlq(s, q) == kept;
}

/* Deletes the topic's subscriptions whose queues do not exist. */
static void
drop_unused_subscriptions(struct state *s, const struct topic *t)
{
    for (struct subscription *next, *sub = topic_subscription_next(t, NULL); sub != NULL;
         sub = next) {
        next = topic_subscription_next(t, sub);
        if (subscription_receiver(sub) == NULL)
            subscription_delete(s, sub);
    }
}

void
backup_disown_schedules(struct state *s, const struct queue *q)
{
    const struct schedule *x;
    for (uint64_t number = 0; (x = schedule_after(q, number)) != NULL;) {
        const struct stored_access *key = access_find(s, x->fields.owner);
        struct record record = {
            .type = RECORD_SCHEDULE_SET, .queue = q->number, .schedule = x->fields};
        number = x->number;
        record.schedule.owner.size = 0;
        if (key != NULL && key->fields.quotas.is_exempt &&
            !access_has_expired(&key->fields, s->timestamp_ms))
            state_apply_record(s, &record, s->timestamp_ms);
    }
}

void
backup_drop_deleted_passwords(struct state *s)
{
    definitions_drop_passwords(s);
}

int
backup_keep_queue(const struct backup_options *o, struct loaded_backup *l)
{
    struct state *s = l->state;
    if (o->queue == NULL)
        return EXIT_DONE;
    const struct queue *kept = state_queue_or_topic(s, slice_from_text(o->queue));
    if (kept == NULL)
        return backup_fail(o, EXIT_NOT_FOUND, "%s: the backup has no queue '%s'", backup_name(o),
                           o->queue);
    /* Delete the newest queue first, so that a dedicated queue is deleted before its
     * dead-letter queue. */
    for (struct list_node *node = s->queues.head.prev; node != &s->queues.head;) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        node = node->prev;
        struct record record = {.type = RECORD_QUEUE_DELETE, .queue = q->number};
        if (!backup_includes(s, q, kept))
            state_apply_record(s, &record, s->timestamp_ms);
    }
    for (const struct queue *bin; (bin = trash_bin_from(s, 0)) != NULL;)
        state_apply_record(s, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = bin->number},
                           s->timestamp_ms);
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic != NULL)
            drop_unused_subscriptions(s, q->topic);
        backup_disown_schedules(s, q);
        queue_disown_logins(state_queue(s, q->number));
    }
    const struct tree_node *key;
    while ((key = tree_first(&s->access)) != NULL) {
        struct record record = {.type = RECORD_ACCESS_DELETE};
        record.access = CONTAINER_OF(key, const struct stored_access, in_access)->fields;
        state_apply_record(s, &record, s->timestamp_ms);
    }
    access_drop_revoked(s);
    s->backup = (struct backup_status){0};
    memset(l->info.queue, 0, sizeof l->info.queue);
    (void)snprintf(l->info.queue, sizeof l->info.queue, "%s", kept->name);
    return EXIT_DONE;
}

int
backup_each_chunk(struct state *s, int (*put)(void *ctx, struct slice chunk), void *ctx)
{
    struct snapshot *snapshot = snapshot_begin(s);
    int code = 0;
    while (code == 0 && !snapshot_is_done(snapshot)) {
        struct blob *chunk;
        snapshot_step(snapshot, STEP_OBJECTS);
        while ((chunk = snapshot_next(snapshot)) != NULL) {
            if (code == 0)
                code = put(ctx, blob_slice(chunk));
            blob_put(chunk);
        }
    }
    snapshot_end(snapshot);
    return code;
}

/* --- summary --- */

struct backup_totals
backup_count(const struct state *s)
{
    struct backup_totals t = {0};
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        t.messages += q->counts.messages;
        t.in_flight += q->counts.in_flight;
        t.dead += q->counts.dead;
        t.saved_sessions += q->counts.saved_sessions;
    }
    return t;
}

void
backup_hex(const uint8_t *bytes, size_t size, char *out)
{
    for (size_t i = 0; i < size; i++)
        (void)snprintf(out + 2 * i, 3, "%02x", bytes[i]);
}

static void
put_queues(struct json_writer *w, const struct loaded_backup *l)
{
    json_array_begin(w, "queues");
    LIST_FOREACH (node, &l->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        json_object_begin(w, NULL);
        json_put_string(w, "queue", q->name);
        json_put_u64(w, "messages", q->counts.messages);
        json_put_u64(w, "in_flight", q->counts.in_flight);
        json_put_u64(w, "dead_letter", q->counts.dead);
        json_put_u64(w, "saved_sessions", q->counts.saved_sessions);
        if (q->topic != NULL)
            json_put_u64(w, "archive_bytes", backup_archive_bytes(l, q));
        json_object_end(w);
    }
    json_array_end(w);
}

void
backup_print_json(const struct backup_options *o, const struct loaded_backup *l, const char *origin)
{
    char cluster[33];
    struct bytes out = {0};
    struct json_writer w;
    const struct backup_totals t = backup_count(l->state);
    backup_hex(l->info.cluster_id, sizeof l->info.cluster_id, cluster);
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    json_put_string(&w, "file", backup_name(o));
    json_put_u64(&w, "size_bytes", l->file_bytes);
    json_put_string(&w, "cluster", cluster);
    json_put_u64(&w, "node", l->info.node_id);
    json_put_u64(&w, "index", l->info.index);
    json_put_u64(&w, "term", l->info.term);
    json_put_u64(&w, "time_ms", l->info.time_ms);
    json_put_u64(&w, "format_version", l->state->format_version);
    json_put_string(&w, "version", l->info.version);
    json_put_bool(&w, "all_queues", l->info.queue[0] == '\0');
    json_put_u64(&w, "messages", t.messages);
    json_put_u64(&w, "in_flight", t.in_flight);
    json_put_u64(&w, "dead_letter", t.dead);
    json_put_u64(&w, "saved_sessions", t.saved_sessions);
    json_put_u64(&w, "backlog_segments", backlog_file_count(l->state));
    json_put_u64(&w, "backlog_bytes", backlog_file_bytes(l->state));
    /* The setup commands pass a key. They need no list of queues, which can be very long. */
    if (o->admin_key != NULL) {
        json_put_bool(&w, "accepts_admin_key", backup_accepts_admin_key(l->state, o->admin_key));
        json_put_bool(&w, "has_room_for_key", backup_has_room_for_key(l->state));
        json_put_u64(&w, "snapshot_crc", l->info.snapshot_crc);
    } else {
        put_queues(&w, l);
    }
    if (origin != NULL)
        json_put_string(&w, "origin", origin);
    json_object_end(&w);
    (void)printf("%.*s\n", (int)out.size, (const char *)out.data);
    bytes_fini(&out);
}
