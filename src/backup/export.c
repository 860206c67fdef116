/* Writes the import stream (queue/import.h) in this order: the header, the outcomes, the messages
 * or the archive, the deduplication ids, producers and schedules, and the references to other
 * queues and topics. The messages that a queue has yet to read from a topic precede that
 * subscription.
 *
 * Messages are written in delivery order by merging sorted sequences. The resident
 * (in-memory) messages are one sequence, and each backlog segment of paged-out messages is
 * another. For the merge, a tree stores only the sort key and the file offset of each
 * segment's next message.
 *
 * An export under another name is a copy, which must do nothing by itself. Its stream omits
 * everything that would connect it to another queue or topic, or delete it or its messages. */
#include "backup/export.h"

#include "backup/load.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "base/version.h"
#include "queue/backlog/backlog.h"
#include "queue/forward_fields.h"
#include "queue/import.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/message/dedup.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/metadata.h"
#include "queue/snapshot/digest.h"
#include "queue/task.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/routing_fields.h"
#include "queue/topic/subscription.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FLUSH_BYTES (256u << 10)

/* A copy has the standard values of these settings, with which they do nothing. */
static const enum setting_id ACTIVE_SETTINGS[] = {
    SETTING_DEAD_LETTER_QUEUE, SETTING_RETENTION_SECS,     SETTING_DLQ_RETENTION_SECS,
    SETTING_MESSAGE_TTL_MS,    SETTING_MAX_LENGTH,         SETTING_MAX_LENGTH_BYTES,
    SETTING_ON_OVERFLOW,       SETTING_DELETE_UNUSED_SECS,
};

/* A copy lacks these attributes. Those with "x-" are the declared forms of ACTIVE_SETTINGS. */
static const char *const ACTIVE_ATTRIBUTES[] = {
    METADATA_FORWARD_EXCHANGE,
    METADATA_FORWARD_KEY,
    METADATA_ALTERNATE,
    METADATA_ALTERNATE_TOPIC,
    METADATA_ROUTE_CREATOR,
    METADATA_AUTO_DELETE,
    METADATA_EXPIRES_MS,
    "x-message-ttl",
    "x-max-length",
    "x-max-length-bytes",
    "x-overflow",
    METADATA_POLICY_NAME,
    METADATA_OPERATOR_POLICY_NAME,
    METADATA_SKIPPED_POLICY,
    METADATA_KEEPS_POLICY,
    METADATA_EARLIER_TTL,
};

struct exporter {
    const struct backup_options *options;
    const struct loaded_backup *loaded;
    const struct state *state;
    /* queues[0] is the exported queue or topic. If it is a dedicated queue
     * (queue/topic/subscription.h), queues[1] is its dead-letter queue, NAME.dlq. Otherwise,
     * queues[1] is NULL. */
    const struct queue *queues[2];
    char names[2][STORED_NAME_BYTES + 1]; /* Their names in the stream. */
    struct bytes out;
    struct bytes scratch;    /* The message that was last read or encoded. */
    uint64_t scratch_offset; /* The file offset of that message, or 0. */
    int code;                /* The exit code of the first error. */
    uint64_t *counter; /* If this is not NULL, messages are counted here instead of written. */
};

/* The position of a message in the delivery order of one priority. */
struct merge_key {
    uint64_t ready_ms;
    uint64_t order;
};

struct resident {
    struct merge_key key; /* Must be first, because compare_keys() sorts these structs. */
    const struct message *message;
};

/* The next remaining message of a backlog segment. */
struct segment_cursor {
    struct tree_node in_cursors;
    struct merge_key key;
    const struct backlog_segment *segment;
    uint64_t offset; /* The message's offset in the backup file. */
    uint64_t end;    /* The offset at which the sorted sequence ends. */
};

/* --- Input and output --- */

static void
flush(struct exporter *e)
{
    if (e->code == EXIT_DONE && e->out.size > 0 &&
        (fwrite(e->out.data, e->out.size, 1, stdout) != 1 || fflush(stdout) != 0))
        e->code = backup_fail(e->options, EXIT_FAILED, "standard output: %s", strerror(errno));
    bytes_clear(&e->out);
}

static void
put_frame(struct exporter *e, const struct import_frame *frame)
{
    import_frame_put(&e->out, frame);
    if (e->out.size >= FLUSH_BYTES)
        flush(e);
}

/* Reports that a message cannot be read, and returns false. */
static bool
fail_read(struct exporter *e, uint64_t offset)
{
    if (e->code == EXIT_DONE)
        e->code = backup_fail(e->options, EXIT_FAILED, "%s: cannot read the message at offset %llu",
                              backup_name(e->options), (unsigned long long)offset);
    return false;
}

/* Reads the stored message or archived record at `offset` of the backup into e->scratch. Returns
 * false after an error. */
static bool
read_message(struct exporter *e, enum store_kind kind, uint64_t offset)
{
    FILE *file = e->loaded->file;
    uint8_t header[RECORD_HEADER_BYTES];
    if (offset == e->scratch_offset)
        return true;
    bool is_next = e->scratch_offset != 0 && offset == e->scratch_offset + e->scratch.size;
    e->scratch_offset = 0;
    if ((!is_next && fseeko(file, (off_t)offset, SEEK_SET) != 0) ||
        fread(header, sizeof header, 1, file) != 1)
        return fail_read(e, offset);
    size_t size =
        kind == STORE_BACKLOG ? get_u32(header) : (size_t)get_u32(header + 1) + sizeof header;
    if (size <= sizeof header || size > LIMIT_ENTRY_BYTES)
        return fail_read(e, offset);
    bytes_clear(&e->scratch);
    bytes_put(&e->scratch, header, sizeof header);
    size -= sizeof header;
    if (fread(bytes_extend(&e->scratch, size), size, 1, file) != 1)
        return fail_read(e, offset);
    e->scratch_offset = offset;
    return true;
}

/* Returns the name that the import stream uses for the queue with this number, or an empty
 * slice if the backup has no such queue. */
static struct slice
name_of(const struct exporter *e, uint64_t number)
{
    const struct queue *q = state_queue(e->state, number);
    return slice_from_text(q == NULL           ? ""
                           : q == e->queues[0] ? e->names[0]
                           : q == e->queues[1] ? e->names[1]
                                               : q->name);
}

static bool
is_copy(const struct exporter *e)
{
    return strcmp(e->names[0], e->queues[0]->name) != 0;
}

/* --- Messages --- */

static bool
is_selected(const struct exporter *e, const struct message_fields *fields)
{
    return fields->received_ms >= e->options->since_ms;
}

/* Writes or counts the frame of a message, unless the message is too old. */
static void
put_message(struct exporter *e,
            const struct import_frame *frame,
            const struct message_fields *fields)
{
    if (is_selected(e, fields) && e->counter != NULL)
        ++*e->counter;
    else if (is_selected(e, fields))
        put_frame(e, frame);
}

static struct merge_key
key_of(const struct queue *q, const struct message *m)
{
    bool is_ordered = q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED;
    return (struct merge_key){is_ordered ? 0 : m->ready_ms, m->order};
}

static int
compare_keys(const void *x, const void *y)
{
    const struct merge_key *a = x;
    const struct merge_key *b = y;
    int order = compare_u64(a->ready_ms, b->ready_ms);
    return order != 0 ? order : compare_u64(a->order, b->order);
}

static int
compare_residents(const void *x, const void *y)
{
    const struct resident *a = x;
    const struct resident *b = y;
    int order = compare_keys(&a->key, &b->key);
    return order != 0 ? order : uuid_compare(&a->message->id, &b->message->id);
}

static int
compare_cursors(const struct tree_node *x, const struct tree_node *y)
{
    const struct segment_cursor *a = CONTAINER_OF(x, struct segment_cursor, in_cursors);
    const struct segment_cursor *b = CONTAINER_OF(y, struct segment_cursor, in_cursors);
    int order = compare_keys(&a->key, &b->key);
    return order != 0 ? order : compare_u64(a->end, b->end);
}

/* Writes a message of e->queues[index], whose stored form is `encoded`.
 *
 * The original would forward a message whose own time to live ends, but a copy would delete it. A
 * copy therefore holds such a message as a dead letter, which does not expire. The copy's own name
 * makes the source unknown, because a return to the source would end the message's delay. */
static void
put_stored(struct exporter *e,
           uint8_t index,
           uint64_t segment,
           const struct message *m,
           struct slice encoded)
{
    struct import_frame frame = {.type = IMPORT_MESSAGE,
                                 .name = name_of(e, m->delivery.source_queue)};
    if (is_copy(e) && message_has_ttl(m) && queue_forwards(e->queues[index]))
        frame.name = slice_from_text(e->names[index]);
    frame.message.queue = index;
    frame.message.segment = segment;
    frame.message.stored.encoded = encoded;
    put_message(e, &frame, &m->fields);
}

/* Writes a resident (not paged-out) message. An in-flight message is written as a waiting
 * message at its former position, and a message with a corrupt body is written as a dead
 * letter. */
static void
put_resident(struct exporter *e, uint8_t index, const struct message *original)
{
    struct message m = *original;
    m.consumer = NULL;
    m.delivery.is_blocked = false;
    if (m.state != MESSAGE_DEAD) {
        m.state = m.is_damaged ? MESSAGE_DEAD : MESSAGE_WAITING;
        m.dead_ms = m.is_damaged ? e->state->timestamp_ms : 0;
    }
    if (m.is_damaged)
        m.dead_reason = DEAD_DAMAGED;
    e->scratch_offset = 0;
    bytes_clear(&e->scratch);
    (void)stored_message_put(&e->scratch, &m, 0, 0, 0);
    put_stored(e, index, 0, &m, slice_of(e->scratch.data, e->scratch.size));
}

/* Reads and decodes the cursor's message. Returns false after an error. */
static bool
read_stored(struct exporter *e, const struct segment_cursor *c, struct stored_message *ret)
{
    return read_message(e, STORE_BACKLOG, c->offset) &&
           (stored_message_decode(slice_of(e->scratch.data, e->scratch.size), c->segment->id,
                                  ret) == ST_OK ||
            fail_read(e, c->offset));
}

/* Advances c to the next message of its segment that is still in the backlog, and
 * inserts c into `cursors` for the merge. The segment's file can also contain messages
 * that have left the backlog. Does not insert c if no message remains. */
static void
schedule(struct exporter *e, struct tree *cursors, struct segment_cursor *c)
{
    struct stored_message stored;
    for (; c->offset < c->end && read_stored(e, c, &stored); c->offset += stored.encoded.size) {
        if (!backlog_has_message(c->segment, stored.number))
            continue;
        c->key = key_of(state_queue(e->state, c->segment->queue), &stored.message);
        c->in_cursors = (struct tree_node){0};
        tree_insert(cursors, &c->in_cursors);
        return;
    }
}

/* Writes a message of the segment g. A released job must not take the id from its successor. */
static void
put_from_segment(struct exporter *e,
                 uint8_t index,
                 const struct backlog_segment *g,
                 const struct stored_message *stored)
{
    struct queue *q = state_queue(e->state, g->queue);
    if (!job_index_is_released(q, g->id, stored->number)) {
        put_stored(e, index, g->id, &stored->message, stored->encoded);
        return;
    }
    struct message *m = stored_message_load(q->state, q, stored);
    m->delivery.has_lost_job_id = true;
    put_resident(e, index, m);
    stored_message_unload(q->state, m);
}

/* Writes the paged-out messages that sort before `limit`, or all of them if it is NULL. */
static void
put_paged(struct exporter *e, uint8_t index, struct tree *cursors, const struct merge_key *limit)
{
    struct stored_message stored;
    while (cursors->count > 0 && e->code == EXIT_DONE) {
        struct segment_cursor *c =
            CONTAINER_OF(tree_first(cursors), struct segment_cursor, in_cursors);
        if ((limit != NULL && compare_keys(&c->key, limit) >= 0) || !read_stored(e, c, &stored))
            return;
        put_from_segment(e, index, c->segment, &stored);
        tree_remove(cursors, &c->in_cursors);
        c->offset += stored.encoded.size;
        schedule(e, cursors, c);
    }
}

/* Returns the queue's q->by_id.count resident messages in sorted order. The caller frees the
 * array. */
static struct resident *
sort_residents(const struct queue *q)
{
    const struct tree *trees[] = {&q->messages, &q->dead};
    struct resident *all = mem_calloc(q->by_id.count + 1, sizeof *all);
    size_t count = 0;
    for (int i = 0; i < 2; i++)
        for (struct tree_node *n = tree_first(trees[i]); n != NULL; n = tree_next(n)) {
            const struct message *m = CONTAINER_OF(n, struct message, in_ids);
            all[count++] = (struct resident){key_of(q, m), m};
        }
    qsort(all, count, sizeof *all, compare_residents);
    return all;
}

/* Returns the number of sorted sequences in a segment. A delay segment is sorted by ready time and
 * not in delivery order, so each of its messages is a sequence. */
static uint32_t
count_sequences(const struct queue *q, const struct backlog_segment *g)
{
    return backlog_is_delay_stream(q, &g->stream) ? g->left.messages : 1;
}

/* Starts a cursor for each sequence of the queue's segments. The caller frees the returned
 * array. */
static struct segment_cursor *
start_cursors(struct exporter *e, const struct queue *q, struct tree *cursors)
{
    const struct backlog_segment *g;
    size_t count = 0;
    for (g = backlog_after(q, 0); g != NULL; g = backlog_after(q, g->id))
        count += count_sequences(q, g);
    struct segment_cursor *all = mem_calloc(count + 1, sizeof *all);
    struct segment_cursor *c = all;
    for (g = backlog_after(q, 0); g != NULL; g = backlog_after(q, g->id)) {
        uint64_t start = backup_segment_offset(e->loaded, STORE_BACKLOG,
                                               (struct segment_name){q->number, g->id});
        uint64_t offset = start + g->front.offset;
        for (uint32_t left = count_sequences(q, g); left > 0; left--, c++) {
            *c = (struct segment_cursor){
                .segment = g, .offset = offset, .end = start + g->size_bytes};
            schedule(e, cursors, c);
            if (left > 1)
                offset = c->end = c->offset + e->scratch.size;
        }
    }
    return all;
}

/* Writes all messages of e->queues[index] by merging its resident messages with its backlog
 * segments. Segments that contain dead letters are not sorted. That is harmless, because
 * dead letters have no delivery order and do not affect the order of the other messages. */
static void
put_messages(struct exporter *e, uint8_t index)
{
    const struct queue *q = e->queues[index];
    struct resident *residents = sort_residents(q);
    struct tree cursors;
    tree_init(&cursors, compare_cursors);
    struct segment_cursor *all = start_cursors(e, q, &cursors);
    for (size_t i = 0; i < q->by_id.count && e->code == EXIT_DONE; i++) {
        put_paged(e, index, &cursors, &residents[i].key);
        put_resident(e, index, residents[i].message);
    }
    put_paged(e, index, &cursors, NULL);
    mem_free(all);
    mem_free(residents);
}

/* --- Archives --- */

static uint64_t
archive_offset(const struct exporter *e,
               const struct queue *topic,
               const struct archive_segment *segment)
{
    return backup_segment_offset(e->loaded, STORE_ARCHIVE,
                                 (struct segment_name){topic->number, segment->start.position});
}

static void
put_position(struct exporter *e, uint64_t sequence, uint64_t last_ms, uint64_t since_ms)
{
    put_frame(
        e, &(struct import_frame){.type = IMPORT_POSITION,
                                  .position = {sequence, last_ms, min_u64(since_ms, last_ms + 1)}});
}

static bool
read_archived(struct exporter *e, uint64_t offset, struct record_publish *ret_publish)
{
    if (e->code != EXIT_DONE || !read_message(e, STORE_ARCHIVE, offset))
        return false;
    struct slice bytes = slice_of(e->scratch.data, e->scratch.size);
    return topic_read_message(&bytes, ret_publish) == ST_OK || fail_read(e, offset);
}

/* Returns how many messages at the start of a segment are too old, and advances *offset past them.
 * Sets *first_ms to the time of the next message. */
static uint32_t
skip_old(struct exporter *e, const struct archive_segment *g, uint64_t *offset, uint64_t *first_ms)
{
    struct record_publish publish;
    uint32_t count = 0;
    *first_ms = g->first_ms;
    if (g->last_ms < e->options->since_ms)
        return g->count;
    while (*first_ms < e->options->since_ms && count < g->count &&
           read_archived(e, *offset, &publish)) {
        *first_ms = publish.fields.received_ms;
        if (!is_selected(e, &publish.fields)) {
            *offset += e->scratch.size;
            count++;
        }
    }
    return count;
}

/* Writes the topic's archive unless is_dry is true, and returns the number of its messages. An
 * IMPORT_POSITION frame precedes each segment and gives the segment's first sequence number, because
 * the numbers can have gaps between segments. */
static uint64_t
put_archive(struct exporter *e, bool is_dry)
{
    const struct queue *q = e->queues[0];
    const struct topic *t = q->topic;
    uint32_t first = backup_first_archive_segment(e->loaded, q);
    uint64_t since_ms = max_u64(max_u64(t->since_ms, e->options->since_ms),
                                first == 0 ? 0 : t->segments[first - 1].last_ms + 1);
    uint64_t count = 0;
    for (uint32_t i = first; i < t->count && e->code == EXIT_DONE; i++) {
        const struct archive_segment *segment = &t->segments[i];
        uint64_t offset = archive_offset(e, q, segment);
        uint64_t first_ms = 0;
        uint32_t n = skip_old(e, segment, &offset, &first_ms);
        count += segment->count - n;
        if (is_dry || n == segment->count)
            continue;
        put_position(e, segment->start.sequence + n, first_ms, since_ms);
        for (; n < segment->count && read_message(e, STORE_ARCHIVE, offset); n++) {
            struct import_frame frame = {.type = IMPORT_ARCHIVED};
            frame.archived.encoded = slice_of(e->scratch.data, e->scratch.size);
            put_frame(e, &frame);
            offset += e->scratch.size;
        }
    }
    if (!is_dry)
        put_position(e, t->end.sequence, backup_restored_last_ms(q), since_ms);
    return count;
}

/* --- Everything else --- */

static void
put_producers(struct exporter *e, uint8_t index)
{
    const struct queue *q = e->queues[index];
    struct slice name = slice_from_text(index == 0 ? "" : e->names[index]);
    for (const struct dedup *d = dedup_next(q, NULL); d != NULL; d = dedup_next(q, &d->id))
        put_frame(e, &(struct import_frame){.type = IMPORT_PUBLISHED,
                                            .name = name,
                                            .published = {.id = d->id,
                                                          .received_ms = d->received_ms,
                                                          .dedup = slice_of(d->bytes, d->size)}});
    for (const struct producer *p = NULL; (p = producer_next(q, p)) != NULL;) {
        put_frame(e,
                  &(struct import_frame){.type = IMPORT_PRODUCER,
                                         .name = name,
                                         .producer = {p->id, p->fields.generation,
                                                      p->fields.used_ms, p->fields.forgotten, 0}});
        for (uint32_t i = 0; i < producer_window_size(p); i++)
            put_frame(e,
                      &(struct import_frame){.type = IMPORT_PUBLISHED,
                                             .name = name,
                                             .published = {.id = producer_window_at(p, i)->id,
                                                           .received_ms = p->fields.used_ms,
                                                           .producer = p->number,
                                                           .seq = producer_window_at(p, i)->seq}});
    }
}

/* The schedules of a copy are paused, so that no job runs twice. */
static void
put_schedules(struct exporter *e)
{
    const struct queue *q = e->queues[0];
    backup_disown_schedules(e->loaded->state, q);
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number)) {
        struct import_frame frame = {.type = IMPORT_SCHEDULE, .schedule = x->fields};
        frame.schedule.progress.is_paused |= is_copy(e);
        put_frame(e, &frame);
    }
}

/* Returns a frame that describes the subscription's topic, and the next message of the subscription
 * or, if it is not NULL, of `replay`. */
static struct import_frame
frame_of(const struct exporter *e,
         enum import_frame_type type,
         const struct subscription *sub,
         const struct queue_task *replay)
{
    const struct topic *t = sub->topic->topic;
    struct import_frame frame = {
        .type = type,
        .name = name_of(e, sub->topic->number),
        .topic = {import_origin_ms(sub->topic), sub->topic->created_ms, t->end.sequence, t->last_ms,
                  max_u64(e->state->timestamp_ms, t->last_ms + 1)},
        .sequence =
            replay != NULL ? replay->cursor.sequence : t->end.sequence - subscription_lag(sub),
    };
    frame.missed = t->end.sequence - frame.sequence;
    for (uint32_t i = t->count; i > 0 && frame.missed > 0; i--) {
        const struct archive_segment *g = &t->segments[i - 1];
        frame.missed -= min_u64(g->count, excess_u64(g->start.sequence + g->count, frame.sequence));
    }
    return frame;
}

/* Writes an IMPORT_UNREAD frame. A copy has no subscription, so it gets an ordinary message. */
static void
put_unread_frame(struct exporter *e, struct import_frame *frame, struct slice encoded)
{
    frame->message.stored.encoded = encoded;
    if (!is_copy(e))
        put_frame(e, frame);
    else if (stored_message_decode(encoded, 0, &frame->message.stored) == ST_OK)
        put_stored(e, 0, 0, &frame->message.stored.message, encoded);
    else
        (void)fail_read(e, e->scratch_offset);
}

/* Writes the archived messages that the subscription, or `replay` if it is not NULL, has yet to
 * read, and returns their number. If is_dry is true, only counts them. A replay omits the messages
 * that the subscription will deliver anyway. */
static uint64_t
put_unread(struct exporter *e,
           struct subscription *sub,
           const struct queue_task *replay,
           bool is_dry)
{
    const struct topic *t = sub->topic->topic;
    struct import_frame frame = frame_of(e, IMPORT_UNREAD, sub, replay);
    uint64_t end = t->end.sequence - (replay != NULL ? subscription_lag(sub) : 0);
    uint64_t count = 0;
    uint64_t steps = 0;
    struct bytes stored = {0};
    struct record_publish publish;
    frame.missed = 0;
    for (uint32_t i = 0; i < t->count && frame.sequence < end; i++) {
        const struct archive_segment *g = &t->segments[i];
        uint64_t offset = archive_offset(e, sub->topic, g);
        uint64_t before = min_u64(end, g->start.sequence + g->count);
        frame.missed += excess_u64(g->start.sequence, frame.sequence);
        frame.sequence = max_u64(frame.sequence, g->start.sequence);
        for (uint64_t at = g->start.sequence;
             frame.sequence < before && read_archived(e, offset, &publish); at++) {
            offset += e->scratch.size;
            if (at < frame.sequence)
                continue;
            bool is_wanted = is_selected(e, &publish.fields) &&
                             (replay == NULL || publish.fields.received_ms < replay->before_ms) &&
                             subscription_wants(sub, replay, &publish, &steps);
            if (is_wanted && !is_dry) {
                frame.unread =
                    replay != NULL ? UNREAD_REPLAY
                    : position_ends_before(&sub->fields.position, publish.fields.received_ms)
                        ? UNREAD_HELD
                        : UNREAD_LAG;
                bytes_clear(&stored);
                subscription_put_copy(&stored, sub, &publish, replay != NULL,
                                      e->state->timestamp_ms);
                put_unread_frame(e, &frame, slice_of(stored.data, stored.size));
            }
            count += is_wanted;
            frame.sequence++;
        }
    }
    bytes_fini(&stored);
    return count;
}

static void
put_binding(struct exporter *e, const struct subscription *sub)
{
    struct import_frame frame = frame_of(e, IMPORT_BINDING, sub, NULL);
    frame.binding = sub->fields;
    if (!is_copy(e))
        put_frame(e, &frame);
    else if (frame.missed > 0)
        (void)fprintf(stderr,
                      "holdfastd: the backup lacks %llu unread message%s of the topic '%s'\n",
                      (unsigned long long)frame.missed, plural(frame.missed),
                      name_plain_text(sub->topic->name));
}

/* Writes the exported queue's subscriptions and its replay, each after its unread messages. Returns
 * the number of those messages. If is_dry is true, only counts them. */
static uint64_t
put_readers(struct exporter *e, bool is_dry)
{
    const struct queue *q = e->queues[0];
    const struct queue_task *replay = task_running(q, TASK_REPLAY);
    struct subscription *sub = subscription_first_of(e->state, slice_from_text(q->name));
    uint64_t count = 0;
    for (; sub != NULL && q->topic == NULL; sub = subscription_next_of(sub)) {
        count += put_unread(e, sub, NULL, is_dry);
        if (!is_dry)
            put_binding(e, sub);
    }
    if (replay == NULL || (sub = subscription_of_task(e->state, q, replay)) == NULL)
        return count;
    count += put_unread(e, sub, replay, is_dry);
    struct import_frame frame = frame_of(e, IMPORT_REPLAY, sub, replay);
    frame.replay = *replay;
    if (!is_dry && !is_copy(e))
        put_frame(e, &frame);
    return count;
}

/* Writes the subscriptions of the exported queue or topic, and the names of the queues
 * that send their dead letters to it. A copy gets only the unread messages. */
static void
put_references(struct exporter *e)
{
    const struct queue *q = e->queues[0];
    bool has_subscriptions = q->topic != NULL && !is_copy(e);
    const struct subscription *sub = NULL;
    while (has_subscriptions && (sub = topic_subscription_next(q->topic, sub)) != NULL)
        put_binding(e, sub);
    sub = subscription_first_of(e->state, slice_from_text(q->name));
    for (; has_subscriptions && sub != NULL; sub = subscription_next_of(sub))
        put_binding(e, sub);
    (void)put_readers(e, false);
    LIST_FOREACH (node, &e->state->queues) {
        const struct queue *source = CONTAINER_OF(node, struct queue, in_state);
        if (queue_dead_target(e->state, source) == q && !is_copy(e))
            put_frame(e, &(struct import_frame){.type = IMPORT_DEAD_SOURCE,
                                                .name = slice_from_text(source->name)});
    }
}

/* Writes the outcomes of the exported queue unless is_dry is true. Returns the digest of the state
 * combined with them, because states with equal digests can have different outcomes. */
static uint64_t
put_outcomes(struct exporter *e, bool is_dry)
{
    struct outcome_walk walk = {.queue = e->queues[0]};
    struct bytes chunk = {0};
    uint64_t digest = e->loaded->counts.digest;
    for (; outcomes_export_next(&walk, &chunk); bytes_clear(&chunk)) {
        struct import_frame frame = {.type = IMPORT_OUTCOMES,
                                     .outcomes = slice_of(chunk.data, chunk.size)};
        digest = digest_mix_bytes(digest, frame.outcomes);
        if (!is_dry)
            put_frame(e, &frame);
    }
    bytes_fini(&chunk);
    return digest;
}

/* --- The header --- */

/* Removes the active settings and attributes from the copy of q. out->metadata then borrows from
 * `map`. */
static void
deactivate(const struct queue *q, struct import_queue *out, struct bytes *map)
{
    /* Without its target, `auto` could delete the failed messages that q would have passed on. */
    bool loses_target =
        queue_forwards(q) || (q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 && !queue_owns_dlq(q));
    if (loses_target && q->settings[SETTING_ON_REJECT] == POLICY_AUTO)
        out->create.settings[SETTING_ON_REJECT] = POLICY_DEAD_LETTER;
    if (loses_target && q->settings[SETTING_ON_EXHAUSTED] == POLICY_AUTO)
        out->create.settings[SETTING_ON_EXHAUSTED] = POLICY_DEAD_LETTER;
    for (size_t i = 0; i < sizeof ACTIVE_SETTINGS / sizeof ACTIVE_SETTINGS[0]; i++)
        out->create.settings[ACTIVE_SETTINGS[i]] =
            setting_default(TIER_STANDARD, ACTIVE_SETTINGS[i]);
    out->dead_letter_queue = slice_from_text("");
    bytes_put_slice(map, out->metadata);
    for (size_t i = 0; i < sizeof ACTIVE_ATTRIBUTES / sizeof ACTIVE_ATTRIBUTES[0]; i++) {
        char declared[METADATA_NAME_BYTES];
        (void)snprintf(declared, sizeof declared, METADATA_DECLARED_PREFIX "%s",
                       ACTIVE_ATTRIBUTES[i]);
        struct metadata_entry entry = {METADATA_ATTRIBUTE, .name = slice_from_text(declared)};
        metadata_edit(map, &entry, true);
        entry.name = slice_from_text(ACTIVE_ATTRIBUTES[i]);
        metadata_edit(map, &entry, true);
    }
    if (metadata_has(out->metadata, METADATA_IS_DECLARED))
        metadata_edit(map,
                      &(struct metadata_entry){METADATA_ATTRIBUTE,
                                               slice_from_text(METADATA_IS_COPY),
                                               slice_from_text("true")},
                      false);
    out->metadata = slice_of(map->data, map->size);
}

static void
describe(struct exporter *e, uint8_t index, struct import_queue *out)
{
    const struct queue *q = e->queues[index];
    out->create.name = slice_from_text(e->names[index]);
    out->create.owner = slice_from_text(q->tenant->id);
    out->create.tier = q->tier;
    memcpy(out->create.settings, q->settings, sizeof out->create.settings);
    queue_disown_logins(state_queue(e->loaded->state, q->number));
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        out->create.logins[role] = queue_login(q, role);
        out->previous_logins[role] = *queue_previous_login(q, role);
    }
    out->dead_letter_queue = name_of(e, q->settings[SETTING_DEAD_LETTER_QUEUE]);
    out->metadata = metadata_slice(q->metadata);
    out->is_paused = q->is_paused;
    memcpy(out->removed, q->ledger.removed, sizeof out->removed);
    if (q->topic != NULL)
        out->messages = put_archive(e, true);
    if (e->options->since_ms == 0) {
        out->messages += q->counts.messages;
        return;
    }
    e->counter = &out->messages;
    put_messages(e, index);
    e->counter = NULL;
}

/* Writes the header frame. The target cluster resumes an interrupted import only if
 * header.source is unchanged. That field includes this program's version, because
 * another version may convert the same backup to different frames. */
static void
put_header(struct exporter *e)
{
    const struct loaded_backup *l = e->loaded;
    struct import_header header = {.format_version = e->state->format_version,
                                   .time_ms = e->state->timestamp_ms,
                                   .time_offset_ms = e->state->time_offset.ms,
                                   .count = e->queues[1] != NULL ? 2 : 1};
    struct bytes source = {0};
    bytes_put(&source, l->info.cluster_id, sizeof l->info.cluster_id);
    bytes_put_u64(&source, put_outcomes(e, true));
    bytes_put_u64(&source, l->file_bytes);
    queue_number_put(&source, e->queues[0]->number);
    if (e->options->since_ms != 0)
        bytes_put_u64(&source, e->options->since_ms);
    bytes_put_text(&source, version_text());
    header.source = slice_of(source.data, source.size);
    struct bytes maps[2] = {{0}};
    for (uint8_t i = 0; i < header.count; i++) {
        describe(e, i, &header.queues[i]);
        if (is_copy(e))
            deactivate(e->queues[i], &header.queues[i], &maps[i]);
    }
    if (e->queues[0]->topic != NULL) {
        header.origin_ms = import_origin_ms(e->queues[0]);
        header.past_offset = import_past_offset_of(e->state, e->queues[0]);
    }
    header.queues[0].messages += put_readers(e, true);
    import_header_put(&e->out, &header);
    flush(e);
    bytes_fini(&source);
    bytes_fini(&maps[0]);
    bytes_fini(&maps[1]);
}

/* Selects q, and its dead-letter queue if q owns it. `name` is q's plain name in the stream. */
static void
set_queues(struct exporter *e, const struct queue *q, const char *name)
{
    e->queues[0] = q;
    e->queues[1] = queue_owns_dlq(q) ? queue_dead_target(e->state, q) : NULL;
    (void)snprintf(e->names[0], sizeof e->names[0], "%s%s",
                   q->topic != NULL ? TOPIC_NAME_PREFIX : "", name);
    (void)snprintf(e->names[1], sizeof e->names[1], "%s" SUBSCRIPTION_DLQ_SUFFIX, name);
    job_index_hide_stale(state_queue(e->state, q->number));
}

/* Finds the queues to export and determines their new names. Returns an exit code. */
static int
select_queues(struct exporter *e)
{
    const struct backup_options *o = e->options;
    const struct queue *q = state_queue_or_topic(e->state, slice_from_text(o->queue));
    if (q == NULL)
        return backup_fail(o, EXIT_NOT_FOUND,
                           "%s: the backup has no %s '%s': 'holdfastctl backup verify' "
                           "lists its contents",
                           backup_name(o),
                           name_is_topic(slice_from_text(o->queue)) ? "topic" : "queue",
                           name_plain_text(o->queue));
    if (queue_is_importing(q))
        return backup_fail(o, EXIT_FAILED,
                           "%s: '%s' was still being imported when the backup was "
                           "created: use another backup",
                           backup_name(o), o->queue);
    const char *name = name_plain_text(o->new_name != NULL ? o->new_name : q->name);
    size_t max = q->topic != NULL    ? TOPIC_NAME_BYTES
                 : queue_owns_dlq(q) ? LIMIT_QUEUE_NAME_BYTES - strlen(SUBSCRIPTION_DLQ_SUFFIX)
                                     : LIMIT_QUEUE_NAME_BYTES;
    if (strlen(name) > max)
        return backup_fail(o, EXIT_USAGE, "--as: the name can have at most %zu characters", max);
    if (q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 && queue_dead_target(e->state, q) == NULL)
        (void)fprintf(stderr,
                      "holdfastd: the backup does not contain the dead-letter queue of "
                      "'%s', so the restored queue has none: see 'holdfastctl queue set'\n",
                      q->name);
    set_queues(e, q, name);
    return EXIT_DONE;
}

static void
put_stream(struct exporter *e)
{
    put_header(e);
    (void)put_outcomes(e, false);
    if (e->queues[0]->topic != NULL)
        (void)put_archive(e, false);
    for (uint8_t i = 0; i < 2 && e->queues[i] != NULL; i++) {
        put_messages(e, i);
        put_producers(e, i);
    }
    put_schedules(e);
    put_references(e);
    flush(e);
}

/* Writes the name, a NUL and the header frame of each queue that has its own stream. */
static void
put_all_headers(struct exporter *e)
{
    LIST_FOREACH (node, &e->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic != NULL || queue_of_dlq(e->state, q) != NULL || e->code != EXIT_DONE)
            continue;
        set_queues(e, q, name_plain_text(q->name));
        bytes_put(&e->out, q->name, strlen(q->name) + 1);
        put_header(e);
    }
}

int
backup_export(const struct backup_options *options)
{
    struct loaded_backup l = {0};
    int code = backup_load(options, &l);
    if (code != EXIT_DONE)
        return code;
    /* A queue's tombstones must not evict the outcomes of another queue, whose header would then
     * differ from that of its own stream. There is at most one for each job id in the backup. */
    l.state->outcomes.budget_bytes = UINT64_MAX;
    struct exporter e = {.options = options, .loaded = &l, .state = l.state};
    e.code = backup_check_seekable(options, &l);
    if (e.code == EXIT_DONE && options->queue == NULL)
        put_all_headers(&e);
    else if (e.code == EXIT_DONE && (e.code = select_queues(&e)) == EXIT_DONE)
        put_stream(&e);
    bytes_fini(&e.out);
    bytes_fini(&e.scratch);
    backup_unload(&l);
    return e.code;
}
