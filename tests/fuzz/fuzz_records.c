/* Fuzz target of queue/record_decode, queue/salvage and queue/apply: entries of the
 * log.
 *
 *   0  u8   bit 0: checksums of publish records are put right; bit 1: of bodies too
 *   1  ...  an entry
 *
 * Besides not crashing: what is decoded encodes to the same bytes, and of a whole entry
 * with one byte changed the salvage says whether that was in a body. Then the decoded
 * records are bent to fit (records_fit.h) and applied, a NOOP ending each entry, to a
 * leader and to a follower: both keep the invariants of queue/state.h and stay equal, a
 * rollback is as if nothing had been, what is passed on makes no difference to what is
 * replicated, and an image of the end loads as that. */
#include "base/crc32c.h"
#include "base/mem.h"
#include "queue/record_skip.h"
#include "queue/salvage.h"
#include "queue/snapshot_write.h"
#include "queue/undo.h"
#include "tests/fuzz/good.h"
#include "tests/fuzz/records_fit.h"

#include <string.h>

#define RECORD_HEADER        5  /* type, size */
#define PUBLISH_HEADER_BYTES 56 /* later fields, key and body are after it */
#define STEP_MS              7
#define RECORDS_MAX          256

struct run {
    struct fit leader; /* has the journal */
    struct fit follower;
    struct undo_log *undo_log;
    struct bytes entry;
    uint64_t index;
    uint64_t timestamp_ms;
    uint64_t digest; /* of both, before the entry */
    bool is_heir;    /* the entry has an EPOCH of the follower's own */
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
    put_u32(fields + 52, crc32c(crc, fields + PUBLISH_HEADER_BYTES,
                                size - PUBLISH_HEADER_BYTES - body_size));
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
lies_within(struct slice lq, struct slice complete)
{
    return lq.size == 0 ||
           (lq.data >= complete.data && lq.data + lq.size <= slice_end(complete));
}

/* Decodes it all; when it is an entry, the same bytes come out again. True when it is
 * one, and all bodies are whole. */
static bool
check_decoding(struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    struct bytes again = {0};
    bool has_create = false;
    bool can_encode =
        !entry_has_skipped(entry); /* A skipped record decodes as a NOOP. */
    enum status status = entry_open(&reader, entry);
    if (status == ST_OK)
        entry_begin(&again, reader.timestamp_ms);
    if (status == ST_OK && reader.is_sync)
        entry_set_sync(&again);
    while (status == ST_OK && (status = entry_next(&reader, &record)) == ST_OK) {
        if (record.type == RECORD_PUBLISH) {
            const struct record_publish *p = &record.publish;
            require(lies_within(p->key, entry) && lies_within(p->body, entry));
            can_encode = can_encode && record_publish_is_intact(p);
        }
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

/* Whether the byte is one of a publish record's body. */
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

/* Damages one byte of a whole entry. */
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
begin_entry(struct run *task)
{
    task->timestamp_ms += STEP_MS;
    task->index += 2;
    bytes_clear(&task->entry);
    entry_begin(&task->entry, task->timestamp_ms);
}

static void
check_state(const struct state *s, uint64_t digest)
{
    require_valid(s);
    require(state_digest(s) == digest);
}

static bool
has_volatile(const struct state *s)
{
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->counts.messages != q->counts.durable)
            return true;
    }
    return false;
}

/* What was passed on is for the next EPOCH, when that is the follower's own, and for
 * nobody else. */
static void
check_volatile(struct run *task)
{
    struct state *s = task->follower.state;
    require(task->is_heir || s->has_transferred || !has_volatile(s));
    if (!s->has_transferred)
        state_drop_volatile(s); /* as a leader that loses its leadership */
    check_state(s, task->digest);
    task->is_heir = false;
}

/* The leader has done what is in the entry. It takes it back, and then does it again as
 * the follower does, from the bytes. */
static void
end_entry(struct run *task)
{
    struct state *leader = task->leader.state;
    struct slice entry = slice_of(task->entry.data, task->entry.size);
    uint64_t applied = leader->applied;
    undo_log_mark(leader, task->index, task->timestamp_ms);
    uint64_t digest = state_digest(leader);
    check_state(leader, digest);
    undo_log_rollback(leader);
    check_state(leader, task->digest);
    require(leader->applied == applied);
    state_apply(leader, task->index, entry);
    check_state(leader, digest);
    undo_log_commit(leader, task->index);
    require(undo_log_is_empty(task->undo_log));
    state_apply(task->follower.state, task->index, entry);
    check_state(task->follower.state, digest);
    task->digest = digest;
    check_volatile(task);
}

static bool
is_volatile(const struct state *s, const struct uuid *id)
{
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        const struct message *m = queue_message(q, id);
        if (m != NULL && m->fields.durability == 0)
            return true;
    }
    return false;
}

/* A leader passes on what only it has: a PUBLISH of durability 0, and its ASSIGN. */
static bool
is_passed_on(const struct run *task, const struct record *record)
{
    struct record_message bent = record->message;
    if (record->type == RECORD_PUBLISH)
        return record->publish.fields.durability == 0;
    if (record->type != RECORD_ASSIGN || !task->follower.state->has_transferred)
        return false;
    fit_bend_id(&bent.id);
    return is_volatile(task->follower.state, &bent.id);
}

/* In an entry of its own: the leader that wrote it has it already. */
static void
pass_on(struct run *task, struct record *record)
{
    struct state *leader = task->leader.state;
    end_entry(task);
    begin_entry(task);
    if (fit_record(&task->follower, record))
        entry_add(&task->entry, record);
    struct slice entry = slice_of(task->entry.data, task->entry.size);
    state_apply(task->follower.state, task->index, entry);
    undo_log_mark(leader, task->index, task->timestamp_ms);
    undo_log_commit(leader, task->index);
    task->digest = state_digest(leader);
    check_state(task->follower.state, task->digest);
    begin_entry(task);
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
apply_record(struct run *task, struct record *record)
{
    if (record->type == RECORD_NOOP) {
        end_entry(task);
        begin_entry(task);
    } else if (is_passed_on(task, record)) {
        pass_on(task, record);
    } else if (fit_record(&task->leader, record)) {
        entry_add(&task->entry, record);
        state_apply_record(task->leader.state, record, task->timestamp_ms);
        if (record->type == RECORD_EPOCH && record->leader % 2 == 1) {
            state_inherit(task->follower.state);
            task->is_heir = true;
        }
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
    struct run task = {.timestamp_ms = reader.timestamp_ms};
    task.leader.state = state_new();
    task.follower.state = state_new();
    task.undo_log = undo_log_new();
    task.leader.state->undo_log = task.undo_log;
    task.digest = state_digest(task.follower.state);
    begin_entry(&task);
    for (int i = 0; i < RECORDS_MAX && entry_next(&reader, &record) == ST_OK; i++)
        apply_record(&task, &record);
    end_entry(&task);
    check_snapshot(task.follower.state, task.digest);
    state_free(task.leader.state);
    state_free(task.follower.state);
    undo_log_free(task.undo_log);
    bytes_fini(&task.entry);
    bytes_fini(&task.leader.published);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    size_t before = allocated_bytes();
    uint8_t *copy = mem_alloc(size - 1); /* exact, for the address sanitizer */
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
