/* Encodes and decodes the paging records and the manifest entries of snapshots. The decoders'
 * input comes from disks and peers, so they never assert on it. */
#include "queue/backlog/backlog_internal.h"

#include "base/mem.h"
#include "queue/index.h"
#include "queue/key_table.h"
#include "queue/snapshot/digest.h"

#include <string.h>

#define SEGMENT_MAX_BYTES (BACKLOG_SEGMENT_BYTES + BACKLOG_PAGE_BYTES)
/* A ready time is a timestamp plus a delay. */
#define READY_LIMIT       (2 * RECORD_TIME_LIMIT)

/* --- Fields that records and snapshots share --- */

static void
put_stream(struct bytes *out, const struct backlog_stream *stream)
{
    bytes_put_u8(out, stream->kind);
    bytes_put_u8(out, stream->priority);
    bytes_put_u8(out, stream->key_size);
    bytes_put_slice(out, backlog_stream_key(stream));
}

static void
get_stream(struct reader *r, struct backlog_stream *stream)
{
    *stream = (struct backlog_stream){.kind = read_u8(r)};
    stream->priority = read_u8(r);
    stream->key_size = read_u8(r);
    if (stream->key_size > sizeof stream->key)
        r->bad = true;
    else
        read_copy(r, stream->key, stream->key_size);
}

static bool
stream_is_valid(const struct backlog_stream *stream)
{
    if (stream->kind >= BACKLOG_KINDS || stream->key_size > sizeof stream->key)
        return false;
    if (stream->kind == BACKLOG_WAITING)
        return stream->priority >= 1 && stream->priority <= MESSAGE_PRIORITIES;
    return stream->priority == 0 && (stream->key_size == 0 || (stream->kind != BACKLOG_DEAD &&
                                                               stream->kind != BACKLOG_STATS));
}

static void
put_front(struct bytes *out, const struct backlog_front *front)
{
    bytes_put_u32(out, front->offset);
    bytes_put_u32(out, front->number);
    bytes_put_u64(out, front->ready_ms);
    bytes_put_u64(out, front->order);
    bytes_put(out, front->id.b, UUID_SIZE);
}

static void
get_front(struct reader *r, struct backlog_front *front)
{
    front->offset = read_u32(r);
    front->number = read_u32(r);
    front->ready_ms = read_u64(r);
    front->order = read_u64(r);
    read_copy(r, front->id.b, UUID_SIZE);
}

static bool
front_is_valid(const struct backlog_front *front)
{
    return front->offset <= SEGMENT_MAX_BYTES && front->number <= front->offset &&
           front->ready_ms < READY_LIMIT && front->order <= RECORD_NUMBER_LIMIT;
}

/* --- Records --- */

void
record_page_out_put(struct bytes *out, const struct record_page_out *page)
{
    bytes_put_u64(out, page->segment);
    bytes_put_u32(out, page->offset);
    bytes_put_u32(out, page->size_bytes);
    bytes_put_u32(out, page->crc);
    put_stream(out, &page->stream);
    bytes_put_slice(out, page->ids);
}

void
record_page_out_get(struct reader *r, struct record_page_out *ret_page)
{
    ret_page->segment = read_u64(r);
    ret_page->offset = read_u32(r);
    ret_page->size_bytes = read_u32(r);
    ret_page->crc = read_u32(r);
    get_stream(r, &ret_page->stream);
    ret_page->ids = read_slice(r, reader_left(r));
}

bool
record_page_out_is_valid(const struct record_page_out *page)
{
    return page->segment != 0 && page->offset < BACKLOG_SEGMENT_BYTES &&
           page->size_bytes <= BACKLOG_PAGE_BYTES && stream_is_valid(&page->stream) &&
           page->stream.kind != BACKLOG_STATS && page->ids.size > 0 &&
           page->ids.size % UUID_SIZE == 0 && page->ids.size <= BACKLOG_PAGE_MESSAGES * UUID_SIZE;
}

void
record_page_in_put(struct bytes *out, const struct record_page_in *page)
{
    bytes_put_u64(out, page->segment);
    put_front(out, &page->front);
    bytes_put_slice(out, page->messages);
}

void
record_page_in_get(struct reader *r, struct record_page_in *ret_page)
{
    ret_page->segment = read_u64(r);
    get_front(r, &ret_page->front);
    ret_page->messages = read_slice(r, reader_left(r));
}

bool
record_page_in_is_valid(uint64_t queue, const struct record_page_in *page)
{
    struct stored_message stored;
    uint64_t min_number = 0;
    uint32_t count = 0;
    for (struct slice rest = page->messages; rest.size > 0; count++) {
        if (stored_message_next(&rest, page->segment, &stored) != ST_OK || stored.queue != queue ||
            stored.number < min_number)
            return false;
        min_number = (uint64_t)stored.number + 1;
    }
    return page->segment != 0 && front_is_valid(&page->front) && count <= BACKLOG_PAGE_MESSAGES &&
           page->messages.size <= BACKLOG_PAGE_BYTES;
}

/* --- Manifest entries --- */

static bool
counts_are_valid(const struct backlog_segment *g)
{
    const struct backlog_counts *left = &g->left;
    uint64_t dead = 0;
    uint32_t remaining = g->count - g->front.number;
    for (int reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        dead += left->dead_for[reason];
    for (uint32_t number = g->front.number; number < g->count && number / 8 < g->gone_bytes;
         number++)
        remaining -= !backlog_has_message(g, number);
    return left->messages > 0 && left->messages == remaining && left->with_ttl <= left->messages &&
           left->with_handle <= left->messages && left->delivered <= left->messages &&
           left->jobs <= left->messages && left->waiting_bytes <= left->stored_bytes &&
           left->dead_for[0] == 0 &&
           dead == (g->stream.kind == BACKLOG_DEAD ? left->messages : 0) &&
           left->stored_bytes <= g->size_bytes - g->front.offset &&
           /* The factor is 2 because a message's history can be twice as large in
            * memory as in the file. */
           left->memory_bytes <=
               2 * (uint64_t)left->stored_bytes + (uint64_t)left->messages * MESSAGE_COST_BYTES;
}

static bool
samples_are_valid(const struct backlog_segment *g)
{
    uint32_t min_number = 0;
    for (uint8_t i = 0; i < g->sample_count; i++) {
        const struct backlog_sample *sample = &g->samples[i];
        if (sample->number < min_number || sample->number >= g->count ||
            sample->ready_ms >= READY_LIMIT)
            return false;
        min_number = sample->number + 1;
    }
    return true;
}

bool
backlog_segment_is_valid(const struct backlog_segment *g)
{
    return g->id != 0 && stream_is_valid(&g->stream) && front_is_valid(&g->front) &&
           g->size_bytes <= SEGMENT_MAX_BYTES && g->front.offset < g->size_bytes &&
           g->count <= g->size_bytes / STORED_HEADER_BYTES && g->front.number < g->count &&
           g->gone_bytes <= (g->count + 7) / 8 && g->last_ready_ms < READY_LIMIT &&
           g->last_order < RECORD_NUMBER_LIMIT && g->max_retained_ms < READY_LIMIT &&
           g->min_retained_ms <= g->max_retained_ms && g->min_ttl_end_ms <= g->max_ttl_end_ms &&
           uuid_compare(&g->min_id, &g->max_id) <= 0 && g->sample_count <= BACKLOG_SAMPLES &&
           samples_are_valid(g) && counts_are_valid(g);
}

void
snapshot_backlog_put(struct bytes *out, const struct backlog_segment *g)
{
    queue_number_put(out, g->queue);
    bytes_put_u64(out, g->id);
    bytes_put_u32(out, g->size_bytes);
    bytes_put_u32(out, g->crc);
    bytes_put_u32(out, g->count);
    put_front(out, &g->front);
    bytes_put_u64(out, g->last_ready_ms);
    bytes_put_u64(out, g->last_order);
    bytes_put_u32(out, g->left.messages);
    bytes_put_u32(out, g->left.with_ttl);
    bytes_put_u32(out, g->left.with_handle);
    bytes_put_u32(out, g->left.delivered);
    bytes_put_u32(out, g->left.jobs);
    for (int reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        bytes_put_u32(out, g->left.dead_for[reason]);
    bytes_put_u32(out, g->left.stored_bytes);
    bytes_put_u32(out, g->left.memory_bytes);
    bytes_put_u32(out, g->left.waiting_bytes);
    bytes_put(out, g->min_id.b, UUID_SIZE);
    bytes_put(out, g->max_id.b, UUID_SIZE);
    bytes_put_u8(out, (uint8_t)(g->ids_ascend | g->has_wait_ttl << 1));
    bytes_put_u64(out, g->min_retained_ms);
    bytes_put_u64(out, g->max_retained_ms);
    bytes_put_u64(out, g->min_ttl_end_ms);
    bytes_put_u64(out, g->max_ttl_end_ms);
    put_stream(out, &g->stream);
    bytes_put_u8(out, g->sample_count);
    for (uint8_t i = 0; i < g->sample_count; i++) {
        bytes_put_u32(out, g->samples[i].number);
        bytes_put_u64(out, g->samples[i].ready_ms);
    }
    charges_encode(out, g->charges);
    if (g->key_table != NULL) {
        bytes_put_u32(out, g->key_table->size);
        bytes_put_slice(out, blob_slice(g->key_table));
    }
    bytes_put(out, g->gone, g->gone_bytes);
}

bool
snapshot_backlog_get_fields(struct reader *r, struct backlog_segment *ret_segment)
{
    struct backlog_segment *g = ret_segment;
    *g = (struct backlog_segment){.refs = 1};
    g->queue = queue_number_read(r);
    g->id = read_u64(r);
    g->size_bytes = read_u32(r);
    g->crc = read_u32(r);
    g->count = read_u32(r);
    get_front(r, &g->front);
    g->last_ready_ms = read_u64(r);
    g->last_order = read_u64(r);
    g->left.messages = read_u32(r);
    g->left.with_ttl = read_u32(r);
    g->left.with_handle = read_u32(r);
    g->left.delivered = read_u32(r);
    g->left.jobs = read_u32(r);
    for (int reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        g->left.dead_for[reason] = read_u32(r);
    g->left.stored_bytes = read_u32(r);
    g->left.memory_bytes = read_u32(r);
    g->left.waiting_bytes = read_u32(r);
    read_copy(r, g->min_id.b, UUID_SIZE);
    read_copy(r, g->max_id.b, UUID_SIZE);
    uint8_t flags = read_u8(r);
    g->ids_ascend = (flags & 1) != 0;
    g->has_wait_ttl = (flags & 2) != 0;
    g->min_retained_ms = read_u64(r);
    g->max_retained_ms = read_u64(r);
    g->min_ttl_end_ms = read_u64(r);
    g->max_ttl_end_ms = read_u64(r);
    get_stream(r, &g->stream);
    g->sample_count = read_u8(r);
    if (flags > 3 || g->sample_count > BACKLOG_SAMPLES)
        r->bad = true;
    for (uint8_t i = 0; i < g->sample_count && !r->bad; i++) {
        g->samples[i].number = read_u32(r);
        g->samples[i].ready_ms = read_u64(r);
    }
    return !r->bad && g->size_bytes > 0 && g->size_bytes <= SEGMENT_MAX_BYTES;
}

static enum status
get_key_table(struct reader *r, struct backlog_segment *g)
{
    struct slice table = read_slice(r, read_u32(r));
    if (r->bad || !key_table_is_valid(table, g->count))
        return ST_CORRUPT;
    g->key_table = blob_try_new(table.size);
    if (g->key_table == NULL)
        return ST_NOMEM;
    if (table.size > 0)
        memcpy(g->key_table->data, table.data, table.size);
    return ST_OK;
}

enum status
snapshot_backlog_get(struct state *s, struct reader *r, uint64_t *digest)
{
    struct backlog_segment fields;
    if (!snapshot_backlog_get_fields(r, &fields))
        return ST_CORRUPT;
    struct queue *q = state_queue(s, fields.queue);
    if (q == NULL || backlog_find(q, fields.id) != NULL)
        return ST_CORRUPT;
    fields.charges = charges_decode(r, fields.size_bytes);
    if (r->bad)
        return ST_CORRUPT;
    enum status st = backlog_is_delay_stream(q, &fields.stream) ? get_key_table(r, &fields) : ST_OK;
    fields.gone_bytes = (uint32_t)reader_left(r);
    struct backlog_segment *g =
        st != ST_OK ? NULL : mem_try_calloc(1, sizeof *g + fields.gone_bytes);
    if (g == NULL) {
        mem_free(fields.charges);
        blob_put(fields.key_table);
        return st != ST_OK ? st : ST_NOMEM;
    }
    memcpy(g, &fields, sizeof fields);
    read_copy(r, g->gone, g->gone_bytes);
    if (!backlog_segment_is_valid(g) ||
        !(backlog_is_stats(g) || backlog_stream_fits(q, &g->stream)) ||
        g->last_order >= q->next_order) {
        backlog_segment_put(g);
        return ST_CORRUPT;
    }
    backlog_swap(s, q, NULL, g);
    raise_max_id(&s->max_untracked_id, &g->max_id);
    *digest += digest_backlog_segment(g);
    return ST_OK;
}

uint64_t
digest_backlog_segment(const struct backlog_segment *g)
{
    struct bytes encoded = {0};
    snapshot_backlog_put(&encoded, g);
    return digest_mix_and_free(DIGEST_SEED, &encoded);
}
