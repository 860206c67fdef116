/* Writes committed bytes to segment files and makes them durable. The consecutive bytes of
 * one job for one segment form a single write. */
#include "base/mem.h"
#include "base/minmax.h"
#include "store/internal.h"

#include <string.h>

#define RETRY_MS            1000
#define GATHERED_KEEP_BYTES (2u << 20)
#define FETCHED_BATCH_FILES 128
#define FETCHED_FEW_FILES   8

/* The consecutive bytes that one job writes to a segment. */
struct gather {
    struct gather *next;
    struct stored_segment *segment; /* NULL if the segment was removed. */
    uint32_t offset;
    uint32_t size_bytes;
    /* The bytes to write. The slices point into the job's data. */
    struct slice *parts;
    size_t count;
    size_t capacity;
};

/* A failed write that will be retried. The cause may be temporary, such as a lack of
 * file descriptors. Fetching the bytes from a peer is not enough, because the same
 * write may have failed on all nodes. */
struct retry {
    struct list_node in_retries;
    struct segment_name name;
    uint32_t offset;
    size_t size_bytes;
    uint8_t data[];
};

void
write_drop_retries(struct segment_store *k)
{
    LIST_FOREACH_SAFE (node, &k->retries)
        mem_free(CONTAINER_OF(node, struct retry, in_retries));
    list_init(&k->retries);
    k->retry_bytes = 0;
}

void
write_abandon_failed(struct segment_store *k)
{
    write_drop_retries(k);
    for (struct tree_node *n = tree_first(&k->segments); n != NULL && k->failed_write_count > 0;
         n = tree_next(n)) {
        segment_of(n)->retries = 0;
        write_set_failed(k, segment_of(n), false);
    }
}

void
write_fini(struct segment_store *k)
{
    write_drop_retries(k);
    store_job_free(k->sync);
    bytes_fini(&k->gathered);
}

void
write_sync_soon(struct segment_store *k, struct stored_segment *s)
{
    if (list_is_linked(&s->in_sync))
        list_remove(&s->in_sync);
    list_push_back(&k->syncing, &s->in_sync);
}

void
write_set_failed(struct segment_store *k, struct stored_segment *s, bool is_owed)
{
    k->failed_write_count = k->failed_write_count - s->has_failed_write + is_owed;
    s->has_failed_write = is_owed;
    s->is_beyond_retry = s->is_beyond_retry && is_owed;
}

/* Returns how many leading bytes of `bytes` the segment's file already contains at
 * `offset`, so that they are not written again (invariant K3 in store.h). The contents
 * must be compared, because a power failure can leave arbitrary data within the file's
 * size. */
static uint32_t
count_present(struct segment_store *k,
              const struct stored_segment *s,
              uint32_t offset,
              struct slice bytes)
{
    uint64_t max = min_u64(excess_u64(s->file_bytes, offset), bytes.size);
    uint32_t done = 0;
    while (done < max) {
        uint32_t size = (uint32_t)min_u64(max - done, sizeof k->buffer);
        if (k->files.read(k->files.ctx, s->listed.name, offset + done, size, k->buffer) != ST_OK ||
            memcmp(k->buffer, bytes.data + done, size) != 0)
            break;
        done += size;
    }
    return done;
}

enum status
write_bytes(struct segment_store *k,
            struct stored_segment *s,
            uint32_t offset,
            struct slice bytes,
            uint64_t *total_bytes)
{
    uint32_t present = count_present(k, s, offset, bytes);
    struct slice rest = slice_of(bytes.data + present, bytes.size - present);
    /* Existing bytes also need an fsync, because a killed process may have left them
     * unsynced. */
    if (!list_is_linked(&s->in_sync))
        list_push_back(&k->unsynced, &s->in_sync);
    if (rest.size == 0)
        return ST_OK;
    if (offset + present < k->verification.offset)
        /* This write changes bytes that the background verification has already read,
         * so cancel the verification. */
        check_stop(k, s);
    if (s->state >= SEGMENT_MISSING || offset > s->file_bytes)
        k->files.set_incomplete(k->files.ctx, s->listed.name, true);
    enum status st = k->files.write(k->files.ctx, s->listed.name, offset + present, rest);
    segment_measure(k, s);
    if (st == ST_OK)
        *total_bytes += rest.size;
    return st;
}

/* Records a failed write or fsync of a segment. Returns false if the bytes are abandoned.
 *
 * An archive store abandons the bytes if the disk is full and its peers have them, because
 * waiting would prevent the snapshot that trims the Raft log. In all other cases, the Raft log is
 * retained. The node can then write the bytes at its next start if neither a retry nor a
 * fetch from a peer succeeds. */
static bool
record_failure(struct segment_store *k, struct stored_segment *s, enum status reason)
{
    segment_mark_suspect(k, s, s->end);
    if (reason == ST_FULL && k->view.eviction == EVICT_ANY)
        return false;
    write_set_failed(k, s, true);
    return true;
}

static void
retry_later(struct segment_store *k, struct stored_segment *s, uint32_t offset, struct slice bytes)
{
    size_t size = sizeof(struct retry) + bytes.size;
    if (k->retry_bytes + size > k->rules->retry_max_bytes) {
        s->is_beyond_retry = true;
        return;
    }
    struct retry *retry = mem_alloc(size);
    *retry = (struct retry){.name = s->listed.name, .offset = offset, .size_bytes = bytes.size};
    memcpy(retry->data, bytes.data, bytes.size);
    list_push_back(&k->retries, &retry->in_retries);
    k->retry_bytes += size;
    s->retries++;
}

uint64_t
write_retry_step(struct segment_store *k)
{
    if (list_is_empty(&k->retries))
        return STORE_NEVER;
    if (k->now_ms < k->retry_at_ms)
        return k->retry_at_ms;
    struct list_node *node = list_pop_front(&k->retries);
    struct retry *retry = CONTAINER_OF(node, struct retry, in_retries);
    struct stored_segment *s = segment_find(k, retry->name);
    if (s != NULL && s->has_failed_write &&
        write_bytes(k, s, retry->offset, slice_of(retry->data, retry->size_bytes),
                    &k->status.written_bytes_total) != ST_OK) {
        list_push_back(&k->retries, node);
        k->retry_at_ms = k->now_ms + RETRY_MS;
        return k->retry_at_ms;
    }
    /* Clear has_failed_write as soon as the last retry has succeeded. A verification of
     * the whole file might never succeed, because another part of the segment may be
     * corrupt beyond repair. */
    if (s != NULL && s->retries > 0 && --s->retries == 0 && s->has_failed_write &&
        !s->is_beyond_retry) {
        write_set_failed(k, s, false);
        write_sync_soon(k, s);
    }
    k->retry_bytes -= sizeof *retry + retry->size_bytes;
    mem_free(retry);
    return k->now_ms;
}

static void
append(struct segment_store *k, struct stored_segment *s, uint32_t offset, struct slice bytes)
{
    segment_measure(k, s);
    if (offset > s->end || offset > s->file_bytes)
        segment_mark_suspect(k, s, offset);
    if (s->end < offset + bytes.size)
        s->end = offset + (uint32_t)bytes.size;
    enum status st = write_bytes(k, s, offset, bytes, &k->status.written_bytes_total);
    for (uint64_t freed = 0; st == ST_FULL && k->rules->may_evict && freed < 2 * bytes.size;) {
        uint64_t size = archive_evict(k, s);
        if (size == 0)
            break;
        freed += size;
        st = write_bytes(k, s, offset, bytes, &k->status.written_bytes_total);
    }
    if (st != ST_OK && record_failure(k, s, st))
        retry_later(k, s, offset, bytes);
}

static void
flush(struct segment_store *k, struct gather *g)
{
    bytes_clear(&k->gathered);
    uint8_t *space = bytes_extend(&k->gathered, STORE_PAGE_BYTES + g->size_bytes);
    uint8_t *begin = space + (g->offset - (uintptr_t)space) % STORE_PAGE_BYTES;
    uint8_t *end = begin;
    for (size_t i = 0; i < g->count; i++)
        end = mempcpy(end, g->parts[i].data, g->parts[i].size);
    append(k, g->segment, g->offset, slice_of(begin, g->size_bytes));
    g->count = g->size_bytes = 0;
    if (k->gathered.capacity > GATHERED_KEEP_BYTES)
        bytes_fini(&k->gathered);
}

void
write_gather(struct segment_store *k, struct stored_segment *s, uint32_t offset, struct slice bytes)
{
    struct gather *g = s->gather;
    if (g->count > 0 && offset != g->offset + g->size_bytes)
        flush(k, g);
    if (g->count == 0)
        g->offset = offset;
    g->size_bytes += (uint32_t)bytes.size;
    if (g->count > 0 && slice_end(g->parts[g->count - 1]) == bytes.data) {
        g->parts[g->count - 1].size += bytes.size;
        return;
    }
    if (g->count == g->capacity) {
        g->capacity = 2 * g->capacity + 8;
        g->parts = mem_realloc(g->parts, g->capacity * sizeof *g->parts);
    }
    g->parts[g->count++] = bytes;
}

struct stored_segment *
write_target(struct segment_store *k, struct segment_name name)
{
    struct stored_segment *s = k->gathers == NULL ? NULL : k->gathers->segment;
    if (s == NULL || segment_name_compare(s->listed.name, name) != 0)
        s = segment_get(k, name);
    if (s->gather == NULL) {
        s->gather = mem_alloc(sizeof *s->gather);
        *s->gather = (struct gather){.next = k->gathers, .segment = s};
        k->gathers = s->gather;
    }
    return s;
}

void
write_discard(struct stored_segment *s)
{
    if (s->gather == NULL)
        return;
    s->gather->count = 0;
    s->gather->segment = NULL;
    s->gather = NULL;
}

void
write_flush(struct segment_store *k)
{
    while (k->gathers != NULL) {
        struct gather *g = k->gathers;
        k->gathers = g->next;
        if (g->count > 0)
            flush(k, g);
        if (g->segment != NULL)
            g->segment->gather = NULL;
        mem_free(g->parts);
        mem_free(g);
    }
}

void
write_begin_sync(struct segment_store *k, struct store_job *job)
{
    size_t count = 0;
    store_job_free(k->sync);
    k->sync = job;
    LIST_FOREACH_SAFE (node, &k->unsynced) {
        write_sync_soon(k, CONTAINER_OF(node, struct stored_segment, in_sync));
        count++;
    }
    k->is_syncing_all = k->is_syncing_all || count > k->rules->sync_files_max;
}

static void
on_synced(struct segment_store *k, const struct stored_segment *s)
{
    if (s->state == SEGMENT_INTACT)
        k->files.set_incomplete(k->files.ctx, s->listed.name, false);
}

/* Fsyncs all files at once. If that fails, the files stay in the `syncing` list, and their
 * individual fsyncs show which of them are affected. */
static void
sync_all(struct segment_store *k)
{
    k->is_syncing_all = false;
    if (k->files.sync_all(k->files.ctx) != ST_OK)
        return;
    LIST_FOREACH_SAFE (node, &k->syncing) {
        list_remove(node);
        on_synced(k, CONTAINER_OF(node, struct stored_segment, in_sync));
    }
}

/* Returns true if a standby should fetch more files before it syncs them together. An fsync for each
 * small file would leave most of its link unused. */
static bool
postpone_fetched(struct segment_store *k)
{
    size_t count = 0;
    if (!k->view.is_standby || k->sync != NULL)
        return false;
    LIST_FOREACH (node, &k->syncing)
        if (++count == FETCHED_BATCH_FILES)
            break;
    if (count < FETCHED_BATCH_FILES && !list_is_empty(&k->prefetches))
        return true;
    if (count > FETCHED_FEW_FILES && k->failed_write_count == 0)
        k->is_syncing_all = k->owes_name_sync = true;
    return false;
}

/* Each step fsyncs only one file, so that reads and writes continue in between. */
uint64_t
write_sync_step(struct segment_store *k)
{
    if (postpone_fetched(k))
        return STORE_NEVER;
    if (k->is_syncing_all)
        sync_all(k);
    struct list_node *node = list_pop_front(&k->syncing);
    if (node != NULL) {
        struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_sync);
        enum status st = s->file_bytes == 0 ? ST_OK : k->files.sync(k->files.ctx, s->listed.name);
        if (st == ST_OK) {
            on_synced(k, s);
        } else if (st == ST_NOTFOUND) {
            /* A deleted file is damage, whichever operation notices it first. As a
             * failed write, it would block every snapshot if no peer has a copy. */
            segment_mark_suspect(k, s, s->end);
        } else {
            if (record_failure(k, s, st))
                s->is_beyond_retry = true;
            fetch_later(k, s); /* Do not retry a failing disk immediately. */
        }
        k->owes_name_sync |= k->sync == NULL;
    }
    /* Fsync the directory now instead of at the next snapshot, so that the fetched files survive a
     * crash. A membership change relies on that once this store reports no missing segments. The last
     * of those may be dropped instead of fetched. If the fsync fails, the next sync job repeats it. */
    if (k->owes_name_sync && k->sync == NULL && list_is_empty(&k->syncing) &&
        k->counts[SEGMENT_MISSING] == 0) {
        k->owes_name_sync = false;
        (void)k->files.sync_names(k->files.ctx);
    }
    if (node != NULL)
        return k->now_ms;
    if (k->sync == NULL)
        return STORE_NEVER;
    bool is_durable = k->failed_write_count == 0 && k->files.sync_names(k->files.ctx) == ST_OK;
    if (!is_durable && !(k->view.eviction == EVICT_ANY && space_needs_eviction(k)))
        return k->now_ms + RETRY_MS;
    k->callbacks.return_cb(k->callbacks.ctx, k->sync);
    k->sync = NULL;
    return STORE_NEVER;
}
