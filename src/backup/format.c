/* Writes and parses backup files. The reader is a state machine that buffers one part
 * of the file at a time, validates it, and stops at the first error. */
#include "backup/format.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "raft/disk/format.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* The first bytes of a file that age(1) has encrypted, without and with --armor. */
#define AGE_MAGIC "age-encryption.org/"
#define AGE_ARMOR "-----BEGIN AGE "

#define HEADER_MAGIC       "HFBACKUP"
/* The file header stores the queue name in two parts: this many bytes before the
 * program version, and the rest after it. */
#define NAME_BEGIN         64
#define END_MAGIC          "HFBACKND"
#define MAGIC_BYTES        8
#define FILE_VERSION       2 /* Version 1 predates the first release. */
#define SNAPSHOT_BYTES_MAX (UINT64_C(1) << 50)

enum part {
    PART_HEADER,
    PART_CHUNK_HEADER,
    PART_CHUNK,
    PART_END,
    PART_NOTHING, /* After the end record. */
};

struct backup_reader {
    enum status (*snapshot_cb)(void *ctx, struct slice snapshot);
    void *ctx;
    enum status status; /* The first error, or ST_OK. */
    enum part part;
    uint64_t offset; /* The file offset of the current part. */
    uint64_t chunk;  /* The number of the current chunk. */
    uint64_t left;   /* The snapshot bytes that remain to be read. */
    uint32_t crc;    /* The checksum of the file so far. */
    uint32_t snapshot_crc;
    uint32_t chunk_bytes;
    uint8_t chunk_header[SNAPSHOT_CHUNK_HEADER];
    struct bytes pending; /* The buffered bytes of the current part. */
    struct backup_info info;
    struct backup_counts counts;
    char reason[BACKUP_REASON_BYTES];
};

/* --- writing --- */

uint64_t
backup_file_bytes(uint64_t snapshot_bytes)
{
    uint64_t chunks = (snapshot_bytes + SNAPSHOT_CHUNK_BYTES - 1) / SNAPSHOT_CHUNK_BYTES;
    return BACKUP_HEADER_BYTES + chunks * SNAPSHOT_CHUNK_HEADER + snapshot_bytes + BACKUP_END_BYTES;
}

static void
count_bytes(struct backup_writer *w, const struct bytes *out, size_t from)
{
    w->crc = crc32c(w->crc, out->data + from, out->size - from);
    w->size += out->size - from;
}

void
backup_put_header(struct backup_writer *w, const struct backup_info *info, struct bytes *out)
{
    size_t from = out->size;
    *w = (struct backup_writer){0};
    bytes_put(out, HEADER_MAGIC, MAGIC_BYTES);
    bytes_put_u32(out, FILE_VERSION);
    bytes_put_u32(out, SNAPSHOT_CHUNK_BYTES);
    bytes_put(out, info->cluster_id, sizeof info->cluster_id);
    bytes_put_u64(out, info->node_id);
    bytes_put_u64(out, info->index);
    bytes_put_u64(out, info->term);
    bytes_put_u64(out, info->applied_hash);
    bytes_put_u64(out, info->time_ms);
    bytes_put_u64(out, info->snapshot_bytes);
    bytes_put_u32(out, info->snapshot_crc);
    bytes_put_u32(out, info->has_archives);
    bytes_put(out, info->queue, NAME_BEGIN);
    bytes_put(out, info->version, sizeof info->version);
    bytes_put(out, info->queue + NAME_BEGIN, sizeof info->queue - NAME_BEGIN);
    size_t zeros = BACKUP_HEADER_BYTES - 4 - (out->size - from);
    memset(bytes_extend(out, zeros), 0, zeros);
    bytes_put_u32(out, crc32c(0, out->data + from, BACKUP_HEADER_BYTES - 4));
    count_bytes(w, out, from);
}

/* Remembers the last bytes of the snapshot, which contain the counts for the end
 * record. */
static void
keep_tail(struct backup_writer *w, struct slice snapshot)
{
    size_t size = sizeof w->tail;
    if (snapshot.size < size) {
        memmove(w->tail, w->tail + snapshot.size, size - snapshot.size);
        size = snapshot.size;
    }
    memcpy(w->tail + sizeof w->tail - size, slice_end(snapshot) - size, size);
}

void
backup_put_chunk(struct backup_writer *w, struct slice snapshot, struct bytes *out)
{
    size_t from = out->size;
    assert(snapshot.size > 0 && snapshot.size <= SNAPSHOT_CHUNK_BYTES);
    snapshot_chunk_put(bytes_extend(out, SNAPSHOT_CHUNK_HEADER), w->chunk, snapshot.data,
                       (uint32_t)snapshot.size);
    bytes_put_slice(out, snapshot);
    keep_tail(w, snapshot);
    w->chunk++;
    count_bytes(w, out, from);
}

void
backup_put_end(struct backup_writer *w, struct bytes *out)
{
    size_t from = out->size;
    bytes_put(out, END_MAGIC, MAGIC_BYTES);
    bytes_put_u64(out, w->size + BACKUP_END_BYTES);
    bytes_put(out, w->tail, sizeof w->tail);
    bytes_put_u32(out, w->crc);
    bytes_put_u32(out, crc32c(0, out->data + from, BACKUP_END_BYTES - 4));
    count_bytes(w, out, from);
}

/* --- reading --- */

struct backup_reader *
backup_reader_new(enum status (*snapshot_cb)(void *ctx, struct slice snapshot), void *ctx)
{
    struct backup_reader *r = mem_calloc(1, sizeof *r);
    r->snapshot_cb = snapshot_cb;
    r->ctx = ctx;
    return r;
}

void
backup_reader_free(struct backup_reader *r)
{
    if (r == NULL)
        return;
    bytes_fini(&r->pending);
    mem_free(r);
}

static enum status
fail(struct backup_reader *r, enum status st, const char *what)
{
    (void)snprintf(r->reason, sizeof r->reason, "at offset %llu: %s", (unsigned long long)r->offset,
                   what);
    r->status = st;
    return st;
}

static bool
is_zero(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (s.data[i] != 0)
            return false;
    return true;
}

static bool
is_text(const char *field, size_t size)
{
    size_t length = strnlen(field, size);
    return length < size && is_zero(slice_of(field + length, size - length));
}

static enum status
parse_header(struct backup_reader *r, struct slice s)
{
    struct reader in = reader_of(s);
    struct backup_info *i = &r->info;
    if (memcmp(s.data, AGE_MAGIC, strlen(AGE_MAGIC)) == 0 ||
        memcmp(s.data, AGE_ARMOR, strlen(AGE_ARMOR)) == 0)
        return fail(r, ST_CORRUPT,
                    "the file is encrypted: decrypt it with 'age -d -i IDENTITY FILE'");
    if (memcmp(s.data, HEADER_MAGIC, MAGIC_BYTES) != 0)
        return fail(r, ST_CORRUPT, "the file is not a Holdfast backup");
    if (get_u32(s.data + BACKUP_HEADER_BYTES - 4) != crc32c(0, s.data, BACKUP_HEADER_BYTES - 4))
        return fail(r, ST_CORRUPT, "the file header is corrupt");
    (void)read_slice(&in, MAGIC_BYTES);
    uint32_t version = read_u32(&in);
    if (version < FILE_VERSION)
        return fail(r, ST_VERSION,
                    "written by a pre-release version of Holdfast, whose backups this "
                    "version cannot read");
    if (version > FILE_VERSION || read_u32(&in) != SNAPSHOT_CHUNK_BYTES)
        return fail(r, ST_VERSION, "written by a newer version");
    read_copy(&in, i->cluster_id, sizeof i->cluster_id);
    i->node_id = read_u64(&in);
    i->index = read_u64(&in);
    i->term = read_u64(&in);
    i->applied_hash = read_u64(&in);
    i->time_ms = read_u64(&in);
    i->snapshot_bytes = read_u64(&in);
    i->snapshot_crc = read_u32(&in);
    uint32_t archives = read_u32(&in);
    i->has_archives = archives == 1;
    read_copy(&in, i->queue, NAME_BEGIN);
    read_copy(&in, i->version, sizeof i->version);
    read_copy(&in, i->queue + NAME_BEGIN, sizeof i->queue - NAME_BEGIN);
    struct slice rest = read_slice(&in, reader_left(&in) - 4);
    if (archives > 1 || !is_zero(rest) || !is_text(i->queue, sizeof i->queue) ||
        !is_text(i->version, sizeof i->version) || i->index == 0 || i->term == 0 ||
        i->index >= UINT64_C(1) << 62 || i->term >= UINT64_C(1) << 62 ||
        i->snapshot_bytes < sizeof r->counts || i->snapshot_bytes > SNAPSHOT_BYTES_MAX)
        return fail(r, ST_CORRUPT, "the file header contains invalid values");
    r->left = i->snapshot_bytes;
    r->part = PART_CHUNK_HEADER;
    return ST_OK;
}

static enum status
parse_chunk_header(struct backup_reader *r, struct slice s)
{
    memcpy(r->chunk_header, s.data, sizeof r->chunk_header);
    r->chunk_bytes = get_u32(s.data);
    if (r->chunk_bytes != min_u64(r->left, SNAPSHOT_CHUNK_BYTES))
        return fail(r, ST_CORRUPT, "corrupt chunk: its size is wrong");
    r->part = PART_CHUNK;
    return ST_OK;
}

static enum status
parse_chunk(struct backup_reader *r, struct slice s)
{
    if (!snapshot_chunk_check(r->chunk_header, r->chunk, s.data, r->chunk_bytes))
        return fail(r, ST_CORRUPT, "corrupt chunk: checksum mismatch");
    r->snapshot_crc = crc32c(r->snapshot_crc, s.data, s.size);
    enum status st = r->snapshot_cb(r->ctx, s);
    if (st != ST_OK)
        return fail(r, st,
                    "the snapshot in this chunk is intact, but cannot be loaded: if another "
                    "version of Holdfast wrote it, use that version");
    r->chunk++;
    r->left -= s.size;
    r->part = r->left > 0 ? PART_CHUNK_HEADER : PART_END;
    return ST_OK;
}

static enum status
parse_end(struct backup_reader *r, struct slice s)
{
    struct reader in = reader_of(s);
    struct backup_counts *c = &r->counts;
    if (memcmp(s.data, END_MAGIC, MAGIC_BYTES) != 0 ||
        get_u32(s.data + BACKUP_END_BYTES - 4) != crc32c(0, s.data, BACKUP_END_BYTES - 4))
        return fail(r, ST_CORRUPT, "the end record is corrupt");
    (void)read_slice(&in, MAGIC_BYTES);
    uint64_t size = read_u64(&in);
    c->queues = read_u64(&in);
    c->sessions = read_u64(&in);
    c->history = read_u64(&in);
    c->messages = read_u64(&in);
    c->digest = read_u64(&in);
    if (size != r->offset + BACKUP_END_BYTES || read_u32(&in) != r->crc ||
        r->snapshot_crc != r->info.snapshot_crc)
        return fail(r, ST_CORRUPT, "the end record does not match the file's size or checksum");
    r->part = PART_NOTHING;
    return ST_OK;
}

static const struct {
    size_t size_bytes; /* 0 for a chunk, whose header gives its size. */
    enum status (*parse)(struct backup_reader *r, struct slice s);
} PARTS[PART_NOTHING] = {
    [PART_HEADER] = {BACKUP_HEADER_BYTES, parse_header},
    [PART_CHUNK_HEADER] = {SNAPSHOT_CHUNK_HEADER, parse_chunk_header},
    [PART_CHUNK] = {0, parse_chunk},
    [PART_END] = {BACKUP_END_BYTES, parse_end},
};

/* Stores any error in r->status. */
static void
parse_part(struct backup_reader *r, struct slice s)
{
    (void)PARTS[r->part].parse(r, s);
    r->crc = crc32c(r->crc, s.data, s.size);
    r->offset += s.size;
}

enum status
backup_reader_feed(struct backup_reader *r, struct slice chunk)
{
    while (r->status == ST_OK && chunk.size > 0) {
        if (r->part == PART_NOTHING)
            return fail(r, ST_CORRUPT, "unexpected data follows the end record");
        size_t size = r->part == PART_CHUNK ? r->chunk_bytes : PARTS[r->part].size_bytes;
        size_t part = min_u64(chunk.size, size - r->pending.size);
        if (r->pending.size == 0 && part == size) {
            parse_part(r, slice_of(chunk.data, size));
        } else {
            bytes_put(&r->pending, chunk.data, part);
            if (r->pending.size == size) {
                parse_part(r, slice_of(r->pending.data, size));
                bytes_clear(&r->pending);
            }
        }
        chunk = slice_after(chunk, part);
    }
    return r->status;
}

enum status
backup_reader_finish(struct backup_reader *r)
{
    if (r->status != ST_OK || r->part == PART_NOTHING)
        return r->status;
    r->offset += r->pending.size;
    return fail(r, ST_CORRUPT, "unexpected end of file: the backup is incomplete");
}

const struct backup_info *
backup_reader_info(const struct backup_reader *r)
{
    return r->part == PART_HEADER ? NULL : &r->info;
}

const struct backup_counts *
backup_reader_counts(const struct backup_reader *r)
{
    return &r->counts;
}

const char *
backup_reader_error(const struct backup_reader *r)
{
    return r->reason;
}
