/* Encodes and decodes the paging records and the manifest entries of snapshots. The decoders'
 * input comes from disks and peers, so they never assert on it. */
#include "queue/backlog/backlog_internal.h"

#include "base/mem.h"
#include "queue/index.h"
#include "queue/key_table.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/trash/trash.h"

#include <string.h>

#define SEGMENT_MAX_BYTES (BACKLOG_SEGMENT_BYTES + BACKLOG_PAGE_BYTES)
/* A ready time is a timestamp plus a delay. */
#define READY_LIMIT       (2 * RECORD_TIME_LIMIT)

/* --- Fields that records and snapshots share --- */

static CODEC_INLINE void
code_stream(struct record_codec c, struct backlog_stream *stream)
{
    if (c.is_decoding)
        *stream = (struct backlog_stream){.key_size = 0};
    CODE_U8(c, stream->kind);
    CODE_U8(c, stream->priority);
    CODE_U8(c, stream->key_size);
    if (code_require(c, stream->key_size <= sizeof stream->key))
        code_raw(c, stream->key, stream->key_size);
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

static CODEC_INLINE void
code_front(struct record_codec c, struct backlog_front *front)
{
    CODE_U32(c, front->offset);
    CODE_U32(c, front->number);
    CODE_U64(c, front->ready_ms);
    CODE_U64(c, front->order);
    code_uuid(c, &front->id);
}

static bool
front_is_valid(const struct backlog_front *front)
{
    return front->offset <= SEGMENT_MAX_BYTES && front->number <= front->offset &&
           front->ready_ms < READY_LIMIT && front->order <= RECORD_NUMBER_LIMIT;
}

/* --- Records --- */

void
record_page_out_code(struct record_codec c, struct record_page_out *page)
{
    CODE_U64(c, page->segment);
    CODE_U32(c, page->offset);
    CODE_U32(c, page->size_bytes);
    CODE_U32(c, page->crc);
    code_stream(c, &page->stream);
    code_rest(c, &page->ids);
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
record_page_in_code(struct record_codec c, struct record_page_in *page)
{
    CODE_U64(c, page->segment);
    code_front(c, &page->front);
    code_rest(c, &page->messages);
}

bool
record_page_in_is_valid(uint64_t queue, const struct record_page_in *page)
{
    struct stored_message stored;
    uint64_t min_number = 0;
    uint32_t count = 0;
    for (struct slice rest = page->messages; rest.size > 0; count++) {
        if (stored_message_next(&rest, page->segment, &stored) != ST_OK ||
            (stored.queue != queue && queue < BIN_FIRST_NUMBER) || stored.number < min_number)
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

/* Codes the part of a SNAPSHOT_BACKLOG frame that precedes the charges. */
static CODEC_INLINE void
code_segment(struct record_codec c, struct backlog_segment *g)
{
    CODE_QUEUE_NUMBER(c, g->queue);
    if (g->queue >= BIN_FIRST_NUMBER)
        CODE_QUEUE_NUMBER(c, g->origin);
    CODE_U64(c, g->id);
    CODE_U32(c, g->size_bytes);
    CODE_U32(c, g->crc);
    CODE_U32(c, g->count);
    code_front(c, &g->front);
    CODE_U64(c, g->last_ready_ms);
    CODE_U64(c, g->last_order);
    CODE_U32(c, g->left.messages);
    CODE_U32(c, g->left.with_ttl);
    CODE_U32(c, g->left.with_handle);
    CODE_U32(c, g->left.delivered);
    CODE_U32(c, g->left.jobs);
    for (int reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        CODE_U32(c, g->left.dead_for[reason]);
    CODE_U32(c, g->left.stored_bytes);
    CODE_U32(c, g->left.memory_bytes);
    CODE_U32(c, g->left.waiting_bytes);
    code_uuid(c, &g->min_id);
    code_uuid(c, &g->max_id);
    uint8_t flags = (uint8_t)(g->ids_ascend | g->has_wait_ttl << 1);
    CODE_U8(c, flags);
    if (c.is_decoding) {
        g->ids_ascend = (flags & 1) != 0;
        g->has_wait_ttl = (flags & 2) != 0;
    }
    CODE_U64(c, g->min_retained_ms);
    CODE_U64(c, g->max_retained_ms);
    CODE_U64(c, g->min_ttl_end_ms);
    CODE_U64(c, g->max_ttl_end_ms);
    code_stream(c, &g->stream);
    CODE_U8(c, g->sample_count);
    if (!code_require(c, flags <= 3 && g->sample_count <= BACKLOG_SAMPLES))
        return;
    for (uint8_t i = 0; i < g->sample_count; i++) {
        CODE_U32(c, g->samples[i].number);
        CODE_U64(c, g->samples[i].ready_ms);
    }
}

void
snapshot_backlog_put(struct bytes *out, const struct backlog_segment *g)
{
    code_segment(ENCODER(out), (struct backlog_segment *)g);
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
    *ret_segment = (struct backlog_segment){.refs = 1};
    code_segment(DECODER(r), ret_segment);
    return !r->bad && ret_segment->size_bytes > 0 && ret_segment->size_bytes <= SEGMENT_MAX_BYTES;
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
    if (q == NULL || backlog_find(q, fields.id) != NULL ||
        (q->bin != NULL &&
         (backlog_is_stats(&fields) || (fields.origin != 0 && fields.origin != q->bin->source))))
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
