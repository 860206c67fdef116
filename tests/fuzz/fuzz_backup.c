/* Fuzzes backup/format, the reader of backup files.
 *
 *   0  u8   bit 0: fix the checksums. Other bits: the chunk size minus 1.
 *   1  ...  the file
 *
 * The result must not depend on how the input is split, and an error must name an
 * offset. An accepted file must yield the number of bytes in its header, and the writer
 * must reproduce it. Memory use is bounded by the input size plus the chunk buffers. */
#include "backup/format.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/disk/format.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define MEMORY_PLUS (64u << 10)

bool fuzz_has_accepted;

static enum status
take_cb(void *ctx, struct slice snapshot)
{
    struct bytes *out = ctx;
    bytes_put_slice(out, snapshot);
    return ST_OK;
}

/* Recomputes the checksums of the header, the chunks and the trailer. */
static void
fix(struct bytes *file)
{
    uint64_t chunk = 0;
    size_t at = BACKUP_HEADER_BYTES;
    if (file->size < BACKUP_HEADER_BYTES)
        return;
    uint64_t left = get_u64(file->data + 72);
    uint32_t snapshot_crc = 0;
    while (left > 0 && at + SNAPSHOT_CHUNK_HEADER < file->size) {
        size_t size = left < SNAPSHOT_CHUNK_BYTES ? (size_t)left : SNAPSHOT_CHUNK_BYTES;
        uint8_t *data = file->data + at + SNAPSHOT_CHUNK_HEADER;
        if (size > file->size - at - SNAPSHOT_CHUNK_HEADER)
            break;
        snapshot_chunk_put(file->data + at, chunk++, data, (uint32_t)size);
        snapshot_crc = crc32c(snapshot_crc, data, size);
        at += SNAPSHOT_CHUNK_HEADER + size;
        left -= size;
    }
    put_u32(file->data + 80, snapshot_crc);
    put_u32(file->data + BACKUP_HEADER_BYTES - 4, crc32c(0, file->data, BACKUP_HEADER_BYTES - 4));
    if (file->size - at < BACKUP_END_BYTES)
        return;
    put_u32(file->data + at + 56, crc32c(0, file->data, at));
    put_u32(file->data + at + 60, crc32c(0, file->data + at, 60));
}

static enum status
read_file(struct slice file, size_t chunk, struct bytes *snapshot, struct backup_info *info)
{
    size_t before = allocated_bytes();
    struct backup_reader *r = backup_reader_new(take_cb, snapshot);
    enum status fed = ST_OK;
    for (size_t at = 0; at < file.size && fed == ST_OK; at += chunk) {
        size_t left = file.size - at;
        fed = backup_reader_feed(r, slice_of(file.data + at, left < chunk ? left : chunk));
    }
    require(allocated_bytes() <= before + 4 * file.size + 2 * LIMIT_SNAPSHOT_CHUNK + MEMORY_PLUS);
    enum status st = backup_reader_finish(r);
    require(fed == ST_OK || st == fed);
    require(st == ST_OK || st == ST_CORRUPT || st == ST_VERSION);
    require((st == ST_OK) == (backup_reader_error(r)[0] == '\0'));
    require(st == ST_OK || strncmp(backup_reader_error(r), "at offset ", 10) == 0);
    if (backup_reader_info(r) != NULL)
        *info = *backup_reader_info(r);
    backup_reader_free(r);
    return st;
}

/* Checks that the writer reproduces the file, except for the trailer with its
 * counts. */
static void
check_again(struct slice file, const struct bytes *snapshot, const struct backup_info *info)
{
    struct backup_writer w;
    struct bytes again = {0};
    require(snapshot->size == info->snapshot_bytes);
    fuzz_has_accepted = true;
    backup_put_header(&w, info, &again);
    for (size_t at = 0; at < snapshot->size; at += LIMIT_SNAPSHOT_CHUNK) {
        size_t left = snapshot->size - at;
        backup_put_chunk(&w,
                         slice_of(snapshot->data + at,
                                  left < LIMIT_SNAPSHOT_CHUNK ? left : LIMIT_SNAPSHOT_CHUNK),
                         &again);
    }
    require(slice_equal(slice_of(again.data, again.size), slice_of(file.data, again.size)));
    backup_put_end(&w, &again);
    require(again.size == file.size && again.size == backup_file_bytes(snapshot->size));
    bytes_fini(&again);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    struct bytes copy = {0};
    struct bytes complete = {0};
    struct bytes cut = {0};
    struct backup_info info = {0};
    bytes_put(&copy, data + 1, size - 1);
    if ((data[0] & 1) != 0)
        fix(&copy);
    struct slice file = slice_of(copy.data, copy.size);
    enum status st = read_file(file, copy.size + 1, &complete, &info);
    require(read_file(file, (size_t)(data[0] >> 1) + 1, &cut, &info) == st);
    require(slice_equal(slice_of(complete.data, complete.size), slice_of(cut.data, cut.size)));
    if (st == ST_OK)
        check_again(file, &complete, &info);
    bytes_fini(&copy);
    bytes_fini(&complete);
    bytes_fini(&cut);
    return 0;
}
