/* Keeps the segment files of backlogs and archives in memory. All nodes share them, and they contain
 * only what the follower has applied. */
#include "base/minmax.h"
#include "broker/backlog/backlog_reader.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/topic.h"
#include "tests/model/world/internal.h"
#include "tests/model/world/limits.h"

#define PERIOD_MS 60000

static struct segment_file *
find(enum store_kind store, uint64_t queue, uint64_t segment)
{
    EACH (struct segment_file, f, &world->files)
        if (f->segment == segment && f->queue == queue && f->store == store)
            return f;
    return NULL;
}

struct segment_file *
files_get(enum store_kind store, uint64_t queue, uint64_t segment)
{
    struct segment_file *f = find(store, queue, segment);
    if (f != NULL)
        return f;
    const struct segment_file empty = {.store = store, .queue = queue, .segment = segment};
    APPEND(&world->files, &empty);
    return find(store, queue, segment);
}

/* Moves the last file into the place of f. */
static void
remove_file(struct segment_file *f)
{
    bytes_fini(&f->bytes);
    bytes_fini(&f->listed);
    world->files.size -= sizeof *f;
    *f = ITEMS(struct segment_file, &world->files)[LENGTH(struct segment_file, &world->files)];
}

static void
append(struct segment_file *f, uint32_t offset, struct slice bytes)
{
    if (offset != f->bytes.size)
        fail_run("Invariant", "a write does not continue its segment file");
    bytes_put_slice(&f->bytes, bytes);
}

void
files_change_cb(void *ctx, const struct backlog_change *change)
{
    (void)ctx;
    struct segment_file *f = files_get(STORE_BACKLOG, change->queue, change->segment);
    if (change->bytes != NULL)
        append(f, change->offset, blob_slice(change->bytes));
    else
        remove_file(f);
}

/* Deletes the files that precede the topic's manifest, or all of them if the topic is gone. */
static void
trim_archive(uint64_t topic)
{
    const struct queue *q = state_queue(world->follower, topic);
    for (size_t i = LENGTH(struct segment_file, &world->files); i-- > 0;) {
        struct segment_file *f = &ITEMS(struct segment_file, &world->files)[i];
        if (f->store == STORE_ARCHIVE && f->queue == topic &&
            (q == NULL || topic_segment_at(q->topic, f->segment) == NULL))
            remove_file(f);
    }
}

void
files_archive(const struct record *record)
{
    const struct archive_location *at = &record->publish.location;
    const struct queue *q = state_queue(world->follower, record->queue);
    if (record->type == RECORD_TOPIC_TRIM || record->type == RECORD_QUEUE_DELETE)
        trim_archive(record->queue);
    /* A later record of the same entry may have trimmed the segment already. */
    if (record->type == RECORD_PUBLISH && at->is_archived && q != NULL &&
        topic_segment_at(q->topic, at->segment) != NULL)
        append(files_get(STORE_ARCHIVE, record->queue, at->segment), at->offset,
               record->publish.encoded);
}

bool
files_continues_pass(const struct segment_read *read)
{
    struct segment_file *f = find(read->store, read->queue, read->segment);
    if (f == NULL)
        return false;
    bool is_further = read->offset > f->read_offset;
    f->read_offset = read->offset;
    return is_further;
}

bool
files_count_periodic_read(const struct segment_read *read)
{
    struct segment_file *f = find(read->store, read->queue, read->segment);
    const struct queue *q = state_queue(world->leader, read->queue);
    unsigned dead = 0;
    if (f == NULL || f->store != STORE_BACKLOG || q == NULL || !queue_forwards(q))
        return false;
    EACH (struct listed, m, &f->listed)
        dead += m->state == LISTED_DEAD;
    if (world_now_ms() >= f->periodic_ms + PERIOD_MS) {
        f->periodic_ms = world_now_ms();
        f->read_count = 0;
    }
    return dead > 0 && f->read_count++ < dead + q->counts.paged_dead / world_limits.bulk;
}

struct blob *
files_read(const struct segment_read *read)
{
    const struct segment_file *f = find(read->store, read->queue, read->segment);
    if (f == NULL || (size_t)read->offset + read->size_bytes > f->bytes.size)
        return NULL;
    return blob_copy(slice_of(f->bytes.data + read->offset, read->size_bytes));
}

/* --- The size of reads --- */

WRAP(backlog_reader_seek);
WRAP(backlog_reader_read_ahead);

void
__wrap_backlog_reader_seek(struct broker *b,
                           struct backlog_reader *reader,
                           const struct backlog_segment *g,
                           uint32_t offset,
                           uint32_t chunk_bytes)
{
    __real_backlog_reader_seek(b, reader, g, offset,
                               (uint32_t)min_u64(chunk_bytes, world_limits.read));
}

void
__wrap_backlog_reader_read_ahead(struct broker *b,
                                 struct backlog_reader *reader,
                                 const struct backlog_segment *g,
                                 uint32_t chunk_bytes)
{
    __real_backlog_reader_read_ahead(b, reader, g,
                                     (uint32_t)min_u64(chunk_bytes, world_limits.read));
}
