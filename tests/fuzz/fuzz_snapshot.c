/* Fuzzes queue/snapshot/snapshot_read, the snapshot loader.
 *
 *   0  u8   bit 0: fix the checksums of bodies. Bit 1: append a valid trailer.
 *           Other bits: the chunk size minus 1.
 *   1  ...  the snapshot
 *
 * The result must not depend on how the input is split. A loaded state must satisfy the
 * invariants of queue/state.h, have its rows in time order, and survive a round trip.
 * It must also survive a new leader epoch and the deletion of every queue. Memory use
 * is bounded by a multiple of the input size.
 *
 * The same input goes to snapshot_scan.c, which must find the segments of a valid snapshot
 * and must also be independent of how the input is split. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/message/ledger.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/snapshot/snapshot_scan.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_history.h"
#include "queue/trash/trash.h"
#include "tests/fuzz/support/valid_state.h"

#include <string.h>

#define BODY_CRC_AT  72
#define KEY_SIZE_AT  76
#define MEMORY_TIMES 64u
#define MEMORY_PLUS  (64u << 10)

bool fuzz_has_accepted;

uint64_t __real_digest_join(uint64_t frame, uint64_t messages);
uint64_t __wrap_digest_join(uint64_t frame, uint64_t messages);

/* If true, the loader computes the digest 0, which matches the appended trailer. */
static bool is_digest_given;

uint64_t
__wrap_digest_join(uint64_t frame, uint64_t messages)
{
    return is_digest_given ? 0 : __real_digest_join(frame, messages);
}

static void
fix_message(uint8_t *fields, size_t size)
{
    size_t key_size = get_u32(fields + KEY_SIZE_AT);
    if (key_size > size - SNAPSHOT_MESSAGE_HEADER_BYTES)
        return;
    put_u32(fields + BODY_CRC_AT, crc32c(0, fields + SNAPSHOT_MESSAGE_HEADER_BYTES,
                                         size - SNAPSHOT_MESSAGE_HEADER_BYTES - key_size));
}

static void
put_trailer(struct bytes *snapshot, const struct snapshot_counts *counts)
{
    bytes_put_u8(snapshot, SNAPSHOT_TRAILER);
    bytes_put_u32(snapshot, 5 * 8);
    bytes_put_u64(snapshot, counts->queues);
    bytes_put_u64(snapshot, counts->sessions);
    bytes_put_u64(snapshot, counts->blocks);
    bytes_put_u64(snapshot, counts->messages);
    bytes_put_u64(snapshot, 0);
}

/* Makes the given snapshot more likely to load. If with_bodies is true, it corrects the
 * checksums of message bodies. If with_trailer is true, it drops any bytes after the
 * last complete frame and appends a valid trailer. */
static void
fix_snapshot(struct bytes *snapshot, bool with_bodies, bool with_trailer)
{
    struct snapshot_counts counts = {0};
    size_t at = SNAPSHOT_HEADER_BYTES;
    while (at + SNAPSHOT_FRAME_HEADER_BYTES <= snapshot->size) {
        size_t fields = at + SNAPSHOT_FRAME_HEADER_BYTES;
        size_t size = get_u32(snapshot->data + at + 1);
        if (size > snapshot->size - fields)
            break;
        uint8_t type = snapshot->data[at];
        counts.queues += type == SNAPSHOT_QUEUE;
        counts.sessions += type == SNAPSHOT_SESSION;
        counts.blocks += type == SNAPSHOT_HISTORY || type == SNAPSHOT_OUTCOMES;
        counts.messages += type == SNAPSHOT_MESSAGE || type == SNAPSHOT_COPY;
        if (with_bodies && type == SNAPSHOT_MESSAGE && size >= SNAPSHOT_MESSAGE_HEADER_BYTES)
            fix_message(snapshot->data + fields, size);
        at = fields + size;
    }
    if (with_trailer && at <= snapshot->size) {
        snapshot->size = at;
        put_trailer(snapshot, &counts);
    }
}

static enum status
load(struct slice snapshot, size_t chunk_size, struct state **ret_state)
{
    size_t before = allocated_bytes();
    struct snapshot_loader *loader = snapshot_loader_new();
    enum status fed = ST_OK;
    for (size_t at = 0; at < snapshot.size && fed == ST_OK; at += chunk_size) {
        size_t left = snapshot.size - at;
        size_t count = left < chunk_size ? left : chunk_size;
        uint8_t *chunk = mem_alloc(count); /* Exact size, for AddressSanitizer. */
        memcpy(chunk, snapshot.data + at, count);
        fed = snapshot_loader_feed(loader, slice_of(chunk, count));
        if (fed != ST_OK)
            require(snapshot_loader_feed(loader, slice_of(chunk, count)) == fed);
        mem_free(chunk);
    }
    require(allocated_bytes() <= before + MEMORY_TIMES * snapshot.size + MEMORY_PLUS);
    enum status status = snapshot_loader_finish(loader, ret_state);
    require(fed == ST_OK || status == fed);
    require(status == ST_OK || status == ST_CORRUPT || status == ST_VERSION);
    require((status == ST_OK) == (*ret_state != NULL));
    return status;
}

/* A summary of a set of segments that does not depend on their order. */
struct segment_sum {
    uint64_t count;
    uint64_t hash;
};

static void
add_segment_cb(void *ctx, const struct backlog_segment *g)
{
    struct segment_sum *sum = ctx;
    const uint64_t fields[] = {g->queue, g->id, g->size_bytes, g->crc};
    sum->count++;
    sum->hash += crc32c(0, (const uint8_t *)fields, sizeof fields);
}

static struct segment_sum
scan(struct slice snapshot, size_t chunk_size)
{
    struct snapshot_scanner scanner = {0};
    struct segment_sum sum = {0};
    for (size_t at = 0; at < snapshot.size; at += chunk_size) {
        size_t left = snapshot.size - at;
        size_t count = left < chunk_size ? left : chunk_size;
        uint8_t *chunk = mem_alloc(count); /* Exact size, for AddressSanitizer. */
        memcpy(chunk, snapshot.data + at, count);
        snapshot_scanner_feed(&scanner, slice_of(chunk, count), add_segment_cb, &sum);
        mem_free(chunk);
    }
    snapshot_scanner_fini(&scanner);
    return sum;
}

/* `loaded` is the snapshot's state, or NULL if the snapshot is invalid. */
static void
check_scanner(struct slice snapshot, size_t chunk_size, const struct state *loaded)
{
    struct segment_sum whole = scan(snapshot, snapshot.size);
    struct segment_sum cut = scan(snapshot, chunk_size);
    struct segment_sum expected = {0};
    require(whole.count == cut.count && whole.hash == cut.hash);
    if (loaded == NULL)
        return;
    LIST_FOREACH (node, &loaded->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
             g = backlog_file_after(q, g->id))
            add_segment_cb(&expected, g);
    }
    require(whole.count == expected.count && whole.hash == expected.hash);
}

static void
take_snapshot(struct state *s, struct bytes *out)
{
    struct snapshot *snapshot = snapshot_begin(s);
    struct blob *chunk;
    bytes_clear(out);
    snapshot_step(snapshot, UINT32_MAX);
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        bytes_put_slice(out, blob_slice(chunk));
        blob_put(chunk);
    }
    require(snapshot_is_done(snapshot));
    snapshot_end(snapshot);
}

static void
check_history(const struct stats_history *h)
{
    struct stats_history *copy = stats_history_tail(h, UINT32_MAX);
    require(slice_equal(stats_history_rows(h), stats_history_rows(copy)));
    stats_history_free(copy);
}

/* Checks that a loaded state cannot crash the node later, by applying an EPOCH record
 * and deleting every queue. */
static void
check_life(struct state *s)
{
    struct record record = {.type = RECORD_EPOCH, .leader = 1};
    state_apply_record(s, &record, s->timestamp_ms);
    require_valid(s);
    record = (struct record){.type = RECORD_QUEUE_DELETE, .trash_cause = TRASH_DELETED};
    while (!list_is_empty(&s->queues)) {
        record.queue = CONTAINER_OF(s->queues.head.prev, struct queue, in_state)->number;
        state_apply_record(s, &record, s->timestamp_ms);
    }
    require_valid(s);
    require(s->queue_count == 0);
}

/* The loader accepts a ledger that does not balance, because a miscount must not keep a node from
 * starting. The digest detects a corrupt counter, but this fuzzer bypasses the digest. */
static void
balance_ledgers(struct state *s)
{
    QUEUE_AND_BIN_FOREACH (q, s)
        q->ledger.entered = ledger_sum(q->ledger.removed) + q->counts.durable;
}

static void
check_state(struct state *s)
{
    struct bytes first = {0};
    struct bytes second = {0};
    struct state *again = NULL;
    uint64_t digest = state_digest(s);
    require_valid(s);
    LIST_FOREACH (node, &s->queues) {
        check_history(CONTAINER_OF(node, struct queue, in_state)->stats);
        check_history(CONTAINER_OF(node, struct queue, in_state)->usage);
        fuzz_has_accepted |= CONTAINER_OF(node, struct queue, in_state)->counts.messages > 0;
    }
    take_snapshot(s, &first);
    struct slice bytes = slice_of(first.data, first.size);
    require(load(bytes, first.size, &again) == ST_OK);
    require_valid(again);
    require(state_digest(again) == digest);
    require(again->applied == s->applied);
    take_snapshot(again, &second);
    require(slice_equal(bytes, slice_of(second.data, second.size)));
    state_free(again);
    bytes_fini(&first);
    bytes_fini(&second);
    check_life(s);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    struct bytes snapshot = {0};
    struct state *complete = NULL;
    struct state *cut = NULL;
    bytes_put(&snapshot, data + 1, size - 1);
    is_digest_given = (data[0] & 2) != 0;
    fix_snapshot(&snapshot, (data[0] & 1) != 0, is_digest_given);
    struct slice bytes = slice_of(snapshot.data, snapshot.size);
    enum status status = load(bytes, snapshot.size, &complete);
    require(load(bytes, (size_t)(data[0] >> 2) + 1, &cut) == status);
    is_digest_given = false;
    check_scanner(bytes, (size_t)(data[0] >> 2) + 1, complete);
    if (status == ST_OK) {
        require(state_digest(complete) == state_digest(cut));
        balance_ledgers(complete);
        check_state(complete);
    }
    state_free(complete);
    state_free(cut);
    bytes_fini(&snapshot);
    return 0;
}
