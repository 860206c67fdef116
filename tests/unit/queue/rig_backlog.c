/* Pages random messages out and in, and keeps the segment files in memory. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/backlog/backlog.h"
#include "queue/message/keys.h"
#include "queue/snapshot/digest.h"
#include "rig.h"

#include <check.h>
#include <stdlib.h>

#define PAGE_MAX 12

struct rig_file {
    struct rig_file *next;
    uint64_t segment;
    struct bytes bytes;
};

static struct rig_file **
find_file(struct rig *rig, uint64_t segment)
{
    struct rig_file **at = &rig->files;
    while (*at != NULL && (*at)->segment != segment)
        at = &(*at)->next;
    return at;
}

static void
remove_file(struct rig_file **at)
{
    struct rig_file *file = *at;
    *at = file->next;
    bytes_fini(&file->bytes);
    mem_free(file);
}

static void
hash_change_cb(void *ctx, const struct backlog_change *change)
{
    uint64_t *hash = ctx;
    *hash = digest_mix(digest_mix(*hash, change->queue), change->segment);
    *hash = digest_mix(*hash, (uint64_t)change->offset << 32 | change->crc);
    if (change->bytes != NULL)
        *hash = digest_mix_bytes(*hash, blob_slice(change->bytes));
}

static void
store_change_cb(void *ctx, const struct backlog_change *change)
{
    struct rig *rig = ctx;
    struct rig_file **at = find_file(rig, change->segment);
    hash_change_cb(&rig->leader_changes, change);
    if (change->bytes == NULL) {
        ck_assert_ptr_nonnull(*at);
        remove_file(at);
        return;
    }
    if (*at == NULL) {
        *at = mem_calloc(1, sizeof **at);
        (*at)->segment = change->segment;
    }
    struct bytes *bytes = &(*at)->bytes;
    ck_assert_uint_eq(bytes->size, change->offset);
    bytes_put_slice(bytes, blob_slice(change->bytes));
    ck_assert_uint_eq(crc32c(0, bytes->data, bytes->size), change->crc);
}

void
rig_watch_files(struct rig *rig)
{
    rig->a->backlog_cb = store_change_cb;
    rig->a->backlog_ctx = rig;
    rig->b->backlog_cb = hash_change_cb;
    rig->b->backlog_ctx = &rig->follower_changes;
}

void
rig_free_files(struct rig *rig)
{
    while (rig->files != NULL)
        remove_file(&rig->files);
}

struct slice
rig_file(struct rig *rig, uint64_t segment)
{
    const struct rig_file *file = *find_file(rig, segment);
    return file == NULL ? slice_of(NULL, 0) : slice_of(file->bytes.data, file->bytes.size);
}

static int
compare_stream_order(const void *x, const void *y)
{
    const struct message *a = *(struct message *const *)x;
    const struct message *b = *(struct message *const *)y;
    if (!keys_keep_order(a->queue) && a->ready_ms != b->ready_ms)
        return a->ready_ms < b->ready_ms ? -1 : 1;
    return (a->order > b->order) - (a->order < b->order);
}

const struct backlog_segment *
rig_page_out(struct rig *rig, struct message **messages, size_t count, bool is_keyed)
{
    struct queue *q = messages[0]->queue;
    struct bytes ids = {0};
    struct record record = {.type = RECORD_PAGE_OUT, .queue = q->number};
    struct record_page_out *page = &record.page_out;
    qsort(messages, count, sizeof messages[0], compare_stream_order);
    for (size_t i = 0; i < count; i++)
        bytes_put(&ids, messages[i]->id.b, UUID_SIZE);
    page->ids = slice_of(ids.data, ids.size);
    page->stream = backlog_stream_of(messages[0], is_keyed);
    page->segment = 1 + rig_random(rig, UINT64_MAX);
    for (const struct backlog_segment *g = backlog_from_stream(q, &page->stream, false);
         g != NULL && backlog_is_same_stream(&g->stream, &page->stream);
         g = backlog_next_in_order(g)) {
        if (backlog_can_append(g, messages[0])) {
            page->segment = g->id;
            page->offset = g->size_bytes;
        }
    }
    const struct backlog_segment *g = backlog_page_out(rig->a, q, page);
    rig_log(rig, &record);
    bytes_fini(&ids);
    return g;
}

void
rig_page_out_random(struct rig *rig, struct queue *q)
{
    struct message *messages[PAGE_MAX];
    struct backlog_stream stream = {0};
    size_t count = 0;
    bool is_keyed = rig_random(rig, 2) == 0;
    const struct tree *ids = rig_random(rig, 4) == 0 ? &q->dead : &q->messages;
    for (struct tree_node *n = tree_last(ids); n != NULL && count < PAGE_MAX; n = tree_prev(n)) {
        struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (!backlog_can_page_out(m) || rig_random(rig, 3) == 0)
            continue;
        if (count == 0) {
            stream = backlog_stream_of(m, is_keyed);
            is_keyed = stream.key_size > 0;
        }
        struct backlog_stream own = backlog_stream_of(m, is_keyed);
        if (backlog_is_same_stream(&stream, &own))
            messages[count++] = m;
    }
    if (count > 0)
        rig_page_out(rig, messages, count, is_keyed);
}

void
rig_page_in(struct rig *rig, const struct backlog_segment *g, uint32_t max, uint64_t one_in)
{
    struct record record = {.type = RECORD_PAGE_IN, .queue = g->queue};
    struct page_in_builder builder;
    struct stored_message stored;
    struct slice rest = rig_file(rig, g->id);
    /* Sometimes the read ends with the last wanted message, so that the front is not exact. */
    bool reads_ahead = rig_random(rig, 2) == 0;
    page_in_begin(&builder, g, UINT64_MAX);
    while ((builder.count < max || reads_ahead) &&
           stored_message_next(&rest, g->id, &stored) == ST_OK) {
        bool is_wanted = builder.count < max && rig_random(rig, one_in) == 0;
        ck_assert(page_in_add(&builder, g, &stored, is_wanted));
    }
    record.page_in = builder.page;
    if (page_in_has_effect(&builder, g))
        rig_apply(rig, &record);
    bytes_fini(&builder.messages);
}

const struct backlog_segment *
rig_pick_segment(struct rig *rig, const struct queue *q)
{
    const struct backlog_segment *g = backlog_after(q, rig_random(rig, UINT64_MAX));
    return g != NULL ? g : backlog_after(q, 0);
}

void
rig_drop_segment(struct rig *rig, const struct backlog_segment *g)
{
    uint8_t id[sizeof g->id];
    struct record record = {.type = RECORD_SEGMENT_DROP, .queue = g->queue};
    put_u64(id, g->id);
    record.segments = slice_of(id, sizeof id);
    rig_apply(rig, &record);
}
