/* Fuzzes the decoding, salvaging and applying of log entries in queue/record.
 *
 *   0  u8   bit 0: fix the checksums of publish records. Bit 1: also those of bodies.
 *   1  ...  an entry
 *
 * A decoded entry must encode to the same bytes. If one byte of a valid entry is
 * changed, the salvage code must report whether that byte was in a body.
 *
 * The decoded records are then made valid (records_fit.h) and applied to a leader and a
 * follower, with a NOOP ending each entry. Both states must satisfy the invariants of
 * queue/state.h and stay equal. A rollback must restore the previous state, and a
 * snapshot must reproduce the final state. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/record/record_skip.h"
#include "queue/record/salvage.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo.h"
#include "tests/fuzz/support/records_fit.h"
#include "tests/fuzz/support/valid_state.h"

#include <string.h>

#define RECORD_HEADER        5 /* The size of a record's type and size fields. */
/* A publish record's fixed part, without its optional fields, key and body. */
#define PUBLISH_HEADER_BYTES 56
#define STEP_MS              7
#define RECORDS_MAX          256

bool fuzz_has_accepted;

struct replicas {
    struct fit leader; /* The leader's state, which uses the undo log. */
    struct fit follower;
    struct undo_log *undo_log;
    struct bytes entry;
    uint64_t index;
    uint64_t timestamp_ms;
    uint64_t digest; /* The digest of both states before the entry. */
};

static void
fix_publish(uint8_t *fields, size_t size, bool with_body)
{
    size_t body_size = get_u32(fields + 44);
    if (size - PUBLISH_HEADER_BYTES < body_size)
        return;
    if (with_body)
        put_u32(fields + 48, crc32c(0, fields + size - body_size, body_size));
    uint32_t crc = crc32c(0, fields, 52);
    put_u32(fields + 52,
            crc32c(crc, fields + PUBLISH_HEADER_BYTES, size - PUBLISH_HEADER_BYTES - body_size));
}

static void
fix_entry(uint8_t *entry, size_t size, bool with_bodies)
{
    size_t at = ENTRY_HEADER_BYTES;
    while (at + RECORD_HEADER <= size) {
        size_t fields = at + RECORD_HEADER;
        size_t left = size - fields;
        size_t count = get_u32(entry + at + 1);
        if (count > left)
            break;
        if (entry[at] == RECORD_PUBLISH && count >= PUBLISH_HEADER_BYTES)
            fix_publish(entry + fields, count, with_bodies);
        at = fields + count;
    }
}

static bool
lies_within(struct slice inner, struct slice complete)
{
    return inner.size == 0 ||
           (inner.data >= complete.data && inner.data + inner.size <= slice_end(complete));
}

/* Decodes the entry and checks that it encodes to the same bytes. Returns true if the
 * entry is valid and all its bodies are intact. */
static bool
check_decoding(struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    struct bytes again = {0};
    bool has_create = false;
    bool can_encode = !entry_has_skipped(entry); /* A skipped record decodes as a NOOP. */
    enum status status = entry_open(&reader, entry);
    if (status == ST_OK)
        entry_begin(&again, entry.data[1], reader.timestamp_ms); /* The same format version. */
    if (status == ST_OK && reader.is_sync)
        entry_set_sync(&again);
    while (status == ST_OK && (status = entry_next(&reader, &record)) == ST_OK) {
        if (record.type == RECORD_PUBLISH) {
            const struct record_publish *p = &record.publish;
            require(lies_within(p->key, entry) && lies_within(p->body, entry));
            can_encode = can_encode && record_publish_is_intact(p);
        }
        can_encode = can_encode && !reader.is_early; /* Nothing writes that layout. */
        if (can_encode)
            entry_add(&again, &record);
        has_create = has_create || record.type == RECORD_QUEUE_CREATE;
    }
    require(status == ST_NOTFOUND || status == ST_CORRUPT || status == ST_VERSION);
    /* The input may omit settings of a new queue, but the encoder writes all of them. */
    bool has_added_settings = has_create && again.size > entry.size;
    if (status == ST_NOTFOUND && can_encode && !has_added_settings)
        require(slice_equal(slice_of(again.data, again.size), entry));
    bytes_fini(&again);
    return status == ST_NOTFOUND && can_encode;
}

/* Returns true if the byte is in the body of a publish record. */
static bool
is_in_body(struct slice entry, size_t at)
{
    struct entry_reader reader;
    struct record record;
    require(entry_open(&reader, entry) == ST_OK);
    while (entry_next(&reader, &record) == ST_OK) {
        const uint8_t *body = record.publish.body.data;
        if (record.type == RECORD_PUBLISH && entry.data + at >= body &&
            entry.data + at < body + record.publish.body.size)
            return true;
    }
    return false;
}

/* Corrupts one byte of a valid entry and checks the salvage result. */
static void
check_salvage(uint8_t *entry, size_t size, size_t at)
{
    struct slice s = slice_of(entry, size);
    uint32_t crc = crc32c(0, entry, size);
    bool is_body = is_in_body(s, at);
    require(!entry_has_damaged_bodies(s, crc));
    entry[at] ^= 0x20;
    require(entry_has_damaged_bodies(s, crc) == is_body);
    require(!entry_has_damaged_bodies(s, crc ^ 1));
    entry[at] ^= 0x20;
}

static void
begin_entry(struct replicas *pair)
{
    pair->timestamp_ms += STEP_MS;
    pair->index += 2;
    bytes_clear(&pair->entry);
    entry_begin(&pair->entry, FORMAT_VERSION_CURRENT, pair->timestamp_ms);
}

static void
check_state(const struct state *s, uint64_t digest)
{
    require_valid(s);
    require(state_digest(s) == digest);
}

/* Rolls back the leader's changes of this entry, and then applies the encoded entry to
 * the leader and the follower. */
static void
end_entry(struct replicas *pair)
{
    struct state *leader = pair->leader.state;
    struct slice entry = slice_of(pair->entry.data, pair->entry.size);
    uint64_t applied = leader->applied;
    undo_log_mark(leader, pair->index, pair->timestamp_ms);
    uint64_t digest = state_digest(leader);
    check_state(leader, digest);
    undo_log_rollback(leader);
    check_state(leader, pair->digest);
    require(leader->applied == applied);
    state_apply(leader, pair->index, entry);
    check_state(leader, digest);
    undo_log_commit(leader, pair->index);
    require(undo_log_is_empty(pair->undo_log));
    state_apply(pair->follower.state, pair->index, entry);
    check_state(pair->follower.state, digest);
    pair->digest = digest;
}

static void
check_snapshot(struct state *s, uint64_t digest)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *loaded = NULL;
    struct snapshot *snapshot = snapshot_begin(s);
    struct blob *chunk;
    snapshot_step(snapshot, UINT32_MAX);
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        require(snapshot_loader_feed(loader, blob_slice(chunk)) == ST_OK);
        blob_put(chunk);
    }
    require(snapshot_is_done(snapshot));
    snapshot_end(snapshot);
    require(snapshot_loader_finish(loader, &loaded) == ST_OK);
    check_state(loaded, digest);
    state_free(loaded);
}

static void
apply_record(struct replicas *pair, struct record *record)
{
    if (record->type == RECORD_NOOP) {
        end_entry(pair);
        begin_entry(pair);
    } else if (fit_record(&pair->leader, record)) {
        entry_add(&pair->entry, record);
        state_apply_record(pair->leader.state, record, pair->timestamp_ms);
        fuzz_has_accepted |= record->type == RECORD_ACK; /* This needs a delivered message. */
    }
}

static void
check_applying(struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    if (entry_open(&reader, entry) != ST_OK ||
        reader.timestamp_ms + STEP_MS * (3 * RECORDS_MAX) >= RECORD_TIME_LIMIT)
        return;
    struct replicas pair = {.timestamp_ms = reader.timestamp_ms};
    pair.leader.state = state_new();
    pair.follower.state = state_new();
    pair.undo_log = undo_log_new();
    pair.leader.state->undo_log = pair.undo_log;
    pair.digest = state_digest(pair.follower.state);
    begin_entry(&pair);
    for (int i = 0; i < RECORDS_MAX && entry_next(&reader, &record) == ST_OK; i++)
        apply_record(&pair, &record);
    end_entry(&pair);
    check_snapshot(pair.follower.state, pair.digest);
    state_free(pair.leader.state);
    state_free(pair.follower.state);
    undo_log_free(pair.undo_log);
    bytes_fini(&pair.entry);
    bytes_fini(&pair.leader.published);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    size_t before = allocated_bytes();
    uint8_t *copy = mem_alloc(size - 1); /* Exact size, for AddressSanitizer. */
    memcpy(copy, data + 1, size - 1);
    if ((data[0] & 1) != 0)
        fix_entry(copy, size - 1, (data[0] & 2) != 0);
    if (check_decoding(slice_of(copy, size - 1))) {
        check_salvage(copy, size - 1, data[size - 1] % (size - 1));
        check_salvage(copy, size - 1, size - 2);
    }
    check_applying(slice_of(copy, size - 1));
    mem_free(copy);
    require(allocated_bytes() <= before);
    return 0;
}
