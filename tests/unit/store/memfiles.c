#include "tests/unit/store/memfiles.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "store/listing.h"

#include <string.h>

static struct memfile *
file_of(struct memfiles *m, struct segment_name name)
{
    struct memfile *f = m->first;
    while (f != NULL && segment_name_compare(f->name, name) != 0)
        f = f->next;
    if (f != NULL)
        return f;
    f = mem_alloc(sizeof *f);
    *f = (struct memfile){.next = m->first, .name = name};
    m->first = f;
    return f;
}

struct bytes *
memfiles_bytes(struct memfiles *m, struct segment_name name)
{
    return &file_of(m, name)->bytes;
}

static uint64_t
used_bytes(const struct memfiles *m)
{
    uint64_t used = 0;
    for (const struct memfile *f = m->first; f != NULL; f = f->next)
        used += f->bytes.size;
    return used;
}

static void
grow(struct bytes *b, size_t size)
{
    size_t more = size > b->size ? size - b->size : 0;
    if (more > 0)
        memset(bytes_extend(b, more), 0, more);
}

static void
copy(struct bytes *to, const struct bytes *from)
{
    bytes_clear(to);
    bytes_put(to, from->data, from->size);
}

static void
list_files(struct store_location ctx,
           void (*found_cb)(void *ctx, struct segment_name name),
           void *found_ctx)
{
    for (struct memfile *f = ((struct memfiles *)ctx.base)->first; f != NULL; f = f->next)
        if (f->bytes.size > 0)
            found_cb(found_ctx, f->name);
}

static uint64_t
size_of(struct store_location ctx, struct segment_name name)
{
    return memfiles_bytes(ctx.base, name)->size;
}

static bool
is_incomplete(struct store_location ctx, struct segment_name name)
{
    const struct memfile *f = file_of(ctx.base, name);
    return f->is_incomplete && f->bytes.size > 0;
}

static void
set_incomplete(struct store_location ctx, struct segment_name name, bool is_set)
{
    file_of(ctx.base, name)->is_incomplete = is_set;
}

static struct store_space
disk_space(struct store_location ctx)
{
    const struct memfiles *m = ctx.base;
    uint64_t used = m->other_bytes + used_bytes(m);
    return (struct store_space){m->total_bytes, m->total_bytes > used ? m->total_bytes - used : 0};
}

static enum status
read_file(struct store_location ctx,
          struct segment_name name,
          uint32_t offset,
          uint32_t size_bytes,
          uint8_t *out)
{
    struct memfiles *m = ctx.base;
    const struct bytes *b = memfiles_bytes(m, name);
    if ((size_t)offset + size_bytes > b->size)
        return ST_NOTFOUND;
    memcpy(out, b->data + offset, size_bytes);
    m->read_bytes += size_bytes;
    return ST_OK;
}

static enum status
write_file(struct store_location ctx, struct segment_name name, uint32_t offset, struct slice bytes)
{
    struct memfiles *m = ctx.base;
    struct bytes *b = memfiles_bytes(m, name);
    if (m->fails_writes)
        return ST_IO;
    if (m->total_bytes != 0 && offset + bytes.size > b->size + disk_space(ctx).free_bytes)
        return ST_FULL;
    grow(b, offset + bytes.size);
    memcpy(b->data + offset, bytes.data, bytes.size);
    m->writes++;
    m->written_bytes += bytes.size;
    return ST_OK;
}

static enum status
truncate_file(struct store_location ctx, struct segment_name name, uint32_t size_bytes)
{
    struct memfile *f = file_of(ctx.base, name);
    grow(&f->bytes, size_bytes);
    f->bytes.size = size_bytes;
    f->is_name_synced = f->is_name_synced && size_bytes > 0;
    f->is_incomplete = f->is_incomplete && size_bytes > 0;
    return ST_OK;
}

static enum status
sync_file(struct store_location ctx, struct segment_name name)
{
    struct memfiles *m = ctx.base;
    struct memfile *f = file_of(m, name);
    if (f->bytes.size == 0)
        return ST_NOTFOUND;
    m->failed_syncs += m->fails_syncs;
    if (m->fails_syncs)
        return ST_IO;
    copy(&f->synced, &f->bytes);
    m->file_syncs++;
    return ST_OK;
}

static enum status
sync_all(struct store_location ctx)
{
    struct memfiles *m = ctx.base;
    m->failed_syncs += m->fails_syncs;
    if (m->fails_syncs)
        return ST_IO;
    for (struct memfile *f = m->first; f != NULL; f = f->next)
        copy(&f->synced, &f->bytes);
    return ST_OK;
}

static void
remove_file(struct memfile **at)
{
    struct memfile *f = *at;
    *at = f->next;
    bytes_fini(&f->bytes);
    bytes_fini(&f->synced);
    mem_free(f);
}

static enum status
sync_names(struct store_location ctx)
{
    for (struct memfile **at = &((struct memfiles *)ctx.base)->first; *at != NULL;) {
        (*at)->is_name_synced = true;
        if ((*at)->bytes.size == 0)
            remove_file(at);
        else
            at = &(*at)->next;
    }
    return ST_OK;
}

struct store_files
memfiles_table(struct memfiles *m)
{
    return (struct store_files){
        .list = list_files,
        .size = size_of,
        .is_incomplete = is_incomplete,
        .set_incomplete = set_incomplete,
        .read = read_file,
        .write = write_file,
        .truncate = truncate_file,
        .sync = sync_file,
        .sync_all = sync_all,
        .sync_names = sync_names,
        .space = disk_space,
        .ctx = {.base = m, .kind = m->kind},
    };
}

void
memfiles_clear(struct memfiles *m)
{
    while (m->first != NULL)
        remove_file(&m->first);
}

void
memfiles_power_cut(struct memfiles *m, uint64_t seed)
{
    enum { UNCHANGED, AS_SYNCED, ZERO_TAIL, TORN, NAME_LOST, OUTCOMES };
    for (struct memfile *f = m->first; f != NULL; f = f->next) {
        seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        uint64_t outcome = (seed >> 32) % OUTCOMES;
        size_t size = f->bytes.size;
        if (outcome == TORN && size > f->synced.size)
            f->bytes.size -= (seed >> 40) % (size - f->synced.size);
        else if (outcome != UNCHANGED)
            copy(&f->bytes, &f->synced);
        if (outcome == ZERO_TAIL)
            grow(&f->bytes, size);
        if (outcome == NAME_LOST && !f->is_name_synced)
            f->bytes.size = 0;
        copy(&f->synced, &f->bytes);
    }
    (void)sync_names(memfiles_table(m).ctx);
}

const char *
memfiles_difference(struct memfiles *m, const struct state *s)
{
    struct store_listing l;
    const char *difference = NULL;
    uint64_t listed_bytes = 0;
    if (m->kind == STORE_ARCHIVE)
        (void)archive_listing_make(s, NULL, 0, &l);
    else
        backlog_listing_make(s, &l);
    for (size_t i = 0; i < l.segment_count && difference == NULL; i++) {
        const struct bytes *b = memfiles_bytes(m, l.segments[i].name);
        listed_bytes += l.segments[i].size_bytes;
        if (b->size != l.segments[i].size_bytes)
            difference = b->size == 0 ? "a file is missing" : "a file has the wrong size";
        else if (crc32c(0, b->data, b->size) != l.segments[i].crc)
            difference = "a file has the wrong checksum";
    }
    if (difference == NULL && used_bytes(m) != listed_bytes)
        difference = "a file is left over";
    store_listing_fini(&l);
    return difference;
}
