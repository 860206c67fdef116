/* Encodes and decodes Raft frames. All integers are little-endian, and unused bytes
 * must be zero. Terms, indexes and sizes of 2^62 or more are rejected, so that adding
 * two of them cannot overflow. */
#include "raft/wire.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "raft/members.h"

#include <assert.h>
#include <string.h>

#define FLAG_PRE_VOTE   1u
#define FLAG_DISRUPT    2u
#define FLAG_GRANTED    2u
#define FLAG_RECOVERING 1u
#define FLAG_REPLY      2u

/* The message versions that version 0.22.1 of the Raft library sends. */
#define VERSION_VOTE          2
#define VERSION_VOTE_RESULT   2
#define VERSION_APPEND        0
#define VERSION_APPEND_RESULT 2
#define VERSION_TIMEOUT_NOW   0
#define VERSION_POSITION      1
#define VERSION_PROBE         1
#define VERSION_HISTORY       1
#define VERSION_SNAPSHOT      1

static void
put_zeros(struct bytes *out, size_t count)
{
    memset(bytes_extend(out, count), 0, count);
}

static void
read_zeros(struct reader *r, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (read_u8(r) != 0)
            r->bad = true;
}

/* Reads a term, index or size, and rejects values that could overflow. */
static uint64_t
read_number(struct reader *r)
{
    uint64_t v = read_u64(r);
    if (v >= RLOG_WIRE_INDEX_MAX)
        r->bad = true;
    return v;
}

static void
read_version(struct reader *r, uint8_t version)
{
    if (read_u8(r) != version)
        r->bad = true;
}

static uint8_t
read_flags(struct reader *r, uint8_t known)
{
    uint8_t flags = read_u8(r);
    if ((flags & ~known) != 0)
        r->bad = true;
    return flags;
}

void
rlog_wire_put_append(struct bytes *out,
                     const struct raft_append_entries *m,
                     uint64_t timestamp_ms,
                     const struct rlog_entry *entries,
                     uint32_t count)
{
    assert(count <= RLOG_WIRE_ENTRIES_MAX);
    bytes_put_u8(out, VERSION_APPEND);
    put_zeros(out, 3);
    bytes_put_u32(out, count);
    bytes_put_u64(out, m->term);
    bytes_put_u64(out, m->prev_log_index);
    bytes_put_u64(out, m->prev_log_term);
    bytes_put_u64(out, m->leader_commit);
    bytes_put_u64(out, timestamp_ms);
    for (uint32_t i = 0; i < count; i++) {
        bytes_put_u64(out, entries[i].term);
        bytes_put_u32(out, entries[i].size);
        bytes_put_u32(out, entries[i].crc);
        bytes_put_u8(out, (uint8_t)entries[i].type);
        bytes_put_u8(out, entries[i].is_sync ? 1 : 0);
        put_zeros(out, 6);
    }
}

static void
read_entry(struct reader *r, struct rlog_entry *e, uint64_t index)
{
    memset(e, 0, sizeof *e);
    e->index = index;
    e->term = read_number(r);
    e->size = read_u32(r);
    e->crc = read_u32(r);
    uint8_t type = read_u8(r);
    uint8_t is_sync = read_u8(r);
    read_zeros(r, 6);
    if (type < RLOG_COMMAND || type > RLOG_CHANGE || is_sync > 1 || e->size > LIMIT_ENTRY_BYTES)
        r->bad = true;
    else
        e->type = (enum rlog_type)type;
    e->is_sync = is_sync == 1;
    /* A barrier is empty, and barriers and configuration changes always require an
     * fsync. */
    if (e->type == RLOG_BARRIER && (e->size != 0 || !e->is_sync))
        r->bad = true;
    if (e->type == RLOG_CHANGE && !e->is_sync)
        r->bad = true;
}

/* Reads and verifies the payload of e, which is next in the frame. */
static enum status
read_payload(struct reader *r, struct blob *frame, struct rlog_entry *e)
{
    struct slice payload = read_slice(r, e->size);
    if (r->bad || crc32c(0, payload.data, payload.size) != e->crc)
        return ST_INVALID;
    struct rlog_members members;
    if (e->type == RLOG_CHANGE && rlog_members_decode(payload, &members) != ST_OK)
        return ST_INVALID;
    if (e->size > 0) {
        e->blob = frame;
        e->offset = (uint32_t)(payload.data - frame->data);
    }
    return ST_OK;
}

enum status
rlog_wire_get_append(struct blob *frame,
                     struct raft_append_entries *m,
                     uint64_t *ret_timestamp_ms,
                     struct rlog_entry *entries)
{
    struct reader r = reader_of(blob_slice(frame));
    memset(m, 0, sizeof *m);
    read_version(&r, VERSION_APPEND);
    read_zeros(&r, 3);
    uint32_t count = read_u32(&r);
    m->version = VERSION_APPEND;
    m->term = read_number(&r);
    m->prev_log_index = read_number(&r);
    m->prev_log_term = read_number(&r);
    m->leader_commit = read_number(&r);
    uint64_t timestamp_ms = read_u64(&r);
    if (r.bad || count > RLOG_WIRE_ENTRIES_MAX || m->term == 0 ||
        (m->prev_log_index == 0) != (m->prev_log_term == 0) || m->prev_log_term > m->term)
        return ST_INVALID;
    uint64_t term = m->prev_log_term == 0 ? 1 : m->prev_log_term;
    for (uint32_t i = 0; i < count; i++) {
        read_entry(&r, &entries[i], m->prev_log_index + 1 + i);
        if (r.bad || entries[i].term < term || entries[i].term > m->term)
            return ST_INVALID;
        term = entries[i].term;
    }
    for (uint32_t i = 0; i < count; i++)
        if (read_payload(&r, frame, &entries[i]) != ST_OK)
            return ST_INVALID;
    if (!reader_done(&r))
        return ST_INVALID;
    m->n_entries = count;
    *ret_timestamp_ms = timestamp_ms;
    return ST_OK;
}

void
rlog_wire_put_append_result(struct bytes *out,
                            const struct raft_append_entries_result *m,
                            uint64_t timestamp_ms,
                            uint8_t flags)
{
    bytes_put_u8(out, m->version);
    bytes_put_u8(out, flags);
    bytes_put_u16(out, m->features);
    bytes_put_u16(out, m->capacity);
    put_zeros(out, 2);
    bytes_put_u64(out, m->term);
    bytes_put_u64(out, m->rejected);
    bytes_put_u64(out, m->last_log_index);
    bytes_put_u64(out, timestamp_ms);
}

enum status
rlog_wire_get_append_result(struct slice body,
                            struct raft_append_entries_result *m,
                            uint64_t *ret_timestamp_ms,
                            uint8_t *ret_flags)
{
    struct reader r = reader_of(body);
    memset(m, 0, sizeof *m);
    read_version(&r, VERSION_APPEND_RESULT);
    m->version = VERSION_APPEND_RESULT;
    uint8_t flags =
        read_flags(&r, RLOG_WIRE_FULL | RLOG_WIRE_SLOW | RLOG_WIRE_BUSY | RLOG_WIRE_RECOVERING);
    m->features = read_u16(&r);
    m->capacity = read_u16(&r);
    read_zeros(&r, 2);
    m->term = read_number(&r);
    m->rejected = read_number(&r);
    m->last_log_index = read_number(&r);
    uint64_t timestamp_ms = read_u64(&r);
    if (!reader_done(&r) || m->term == 0 || (m->rejected > 0 && m->last_log_index >= m->rejected))
        return ST_INVALID;
    *ret_timestamp_ms = timestamp_ms;
    *ret_flags = flags;
    return ST_OK;
}

void
rlog_wire_put_vote(struct bytes *out, const struct raft_request_vote *m)
{
    bytes_put_u8(out, m->version);
    bytes_put_u8(
        out, (uint8_t)((m->pre_vote ? FLAG_PRE_VOTE : 0) | (m->disrupt_leader ? FLAG_DISRUPT : 0)));
    put_zeros(out, 6);
    bytes_put_u64(out, m->term);
    bytes_put_u64(out, m->candidate_id);
    bytes_put_u64(out, m->last_log_index);
    bytes_put_u64(out, m->last_log_term);
}

enum status
rlog_wire_get_vote(struct slice body, struct raft_request_vote *m)
{
    struct reader r = reader_of(body);
    memset(m, 0, sizeof *m);
    read_version(&r, VERSION_VOTE);
    m->version = VERSION_VOTE;
    uint8_t flags = read_flags(&r, FLAG_PRE_VOTE | FLAG_DISRUPT);
    read_zeros(&r, 6);
    m->pre_vote = (flags & FLAG_PRE_VOTE) != 0;
    m->disrupt_leader = (flags & FLAG_DISRUPT) != 0;
    m->term = read_number(&r);
    m->candidate_id = read_u64(&r);
    m->last_log_index = read_number(&r);
    m->last_log_term = read_number(&r);
    if (!reader_done(&r) || m->term == 0 || m->candidate_id == 0 ||
        (m->last_log_index == 0) != (m->last_log_term == 0) || m->last_log_term > m->term)
        return ST_INVALID;
    return ST_OK;
}

void
rlog_wire_put_vote_result(struct bytes *out, const struct raft_request_vote_result *m)
{
    bytes_put_u8(out, m->version);
    bytes_put_u8(
        out, (uint8_t)((m->pre_vote ? FLAG_PRE_VOTE : 0) | (m->vote_granted ? FLAG_GRANTED : 0)));
    bytes_put_u16(out, m->features);
    bytes_put_u16(out, m->capacity);
    put_zeros(out, 2);
    bytes_put_u64(out, m->term);
}

enum status
rlog_wire_get_vote_result(struct slice body, struct raft_request_vote_result *m)
{
    struct reader r = reader_of(body);
    memset(m, 0, sizeof *m);
    read_version(&r, VERSION_VOTE_RESULT);
    m->version = VERSION_VOTE_RESULT;
    uint8_t flags = read_flags(&r, FLAG_PRE_VOTE | FLAG_GRANTED);
    m->features = read_u16(&r);
    m->capacity = read_u16(&r);
    read_zeros(&r, 2);
    m->term = read_number(&r);
    m->pre_vote = (flags & FLAG_PRE_VOTE) != 0;
    m->vote_granted = (flags & FLAG_GRANTED) != 0;
    if (!reader_done(&r) || m->term == 0)
        return ST_INVALID;
    return ST_OK;
}

void
rlog_wire_put_timeout_now(struct bytes *out, const struct raft_timeout_now *m)
{
    bytes_put_u8(out, m->version);
    put_zeros(out, 7);
    bytes_put_u64(out, m->term);
    bytes_put_u64(out, m->last_log_index);
    bytes_put_u64(out, m->last_log_term);
}

enum status
rlog_wire_get_timeout_now(struct slice body, struct raft_timeout_now *m)
{
    struct reader r = reader_of(body);
    memset(m, 0, sizeof *m);
    read_version(&r, VERSION_TIMEOUT_NOW);
    read_zeros(&r, 7);
    m->term = read_number(&r);
    m->last_log_index = read_number(&r);
    m->last_log_term = read_number(&r);
    if (!reader_done(&r) || m->term == 0 || m->last_log_term > m->term)
        return ST_INVALID;
    return ST_OK;
}

void
rlog_wire_put_probe(struct bytes *out, const struct rlog_probe *m)
{
    bytes_put_u8(out, VERSION_PROBE);
    bytes_put_u8(out, m->is_reply ? FLAG_REPLY : 0);
    put_zeros(out, 6);
    bytes_put_u64(out, m->term);
    bytes_put_u64(out, m->timestamp_ms);
    bytes_put_u64(out, m->heard_ms);
    bytes_put_u64(out, m->margin_ms);
}

enum status
rlog_wire_get_probe(struct slice body, struct rlog_probe *m)
{
    struct reader r = reader_of(body);
    read_version(&r, VERSION_PROBE);
    m->is_reply = read_flags(&r, FLAG_REPLY) != 0;
    read_zeros(&r, 6);
    m->term = read_number(&r);
    m->timestamp_ms = read_u64(&r);
    m->heard_ms = read_u64(&r);
    m->margin_ms = read_number(&r);
    return reader_done(&r) && m->term != 0 ? ST_OK : ST_INVALID;
}

void
rlog_wire_put_position(struct bytes *out, const struct rlog_position *p)
{
    bytes_put_u8(out, VERSION_POSITION);
    bytes_put_u8(
        out, (uint8_t)((p->is_recovering ? FLAG_RECOVERING : 0) | (p->is_reply ? FLAG_REPLY : 0)));
    put_zeros(out, 6);
    bytes_put_u64(out, p->last_term);
    bytes_put_u64(out, p->last_index);
}

enum status
rlog_wire_get_position(struct slice body, struct rlog_position *p)
{
    struct reader r = reader_of(body);
    memset(p, 0, sizeof *p);
    read_version(&r, VERSION_POSITION);
    uint8_t flags = read_flags(&r, FLAG_RECOVERING | FLAG_REPLY);
    read_zeros(&r, 6);
    p->is_recovering = (flags & FLAG_RECOVERING) != 0;
    p->is_reply = (flags & FLAG_REPLY) != 0;
    p->last_term = read_number(&r);
    p->last_index = read_number(&r);
    return reader_done(&r) ? ST_OK : ST_INVALID;
}

void
rlog_wire_put_history(struct bytes *out, const struct rlog_history *h)
{
    bytes_put_u8(out, VERSION_HISTORY);
    put_zeros(out, 7);
    bytes_put_u64(out, h->term);
    bytes_put_u64(out, h->last_term);
    bytes_put_u64(out, h->last_index);
    history_id_put(out, h->id);
    if (h->members.count > 0)
        rlog_members_encode(&h->members, out);
}

enum status
rlog_wire_get_history(struct slice body, struct rlog_history *h)
{
    struct reader r = reader_of(body);
    memset(h, 0, sizeof *h);
    read_version(&r, VERSION_HISTORY);
    read_zeros(&r, 7);
    h->term = read_number(&r);
    h->last_term = read_number(&r);
    h->last_index = read_number(&r);
    h->id = history_id_read(&r);
    if (r.bad || h->last_term > h->term || (h->last_term == 0) != (h->last_index == 0))
        return ST_INVALID;
    if (reader_left(&r) == 0)
        return h->last_index == 0 ? ST_OK : ST_INVALID;
    return rlog_members_decode(read_slice(&r, reader_left(&r)), &h->members);
}

/* ---- Snapshots. Snapshot files use the same metadata encoding. ---- */

void
rlog_meta_put(struct bytes *out, const struct rlog_snapshot_meta *meta)
{
    struct bytes members = {0};
    rlog_members_encode(&meta->members, &members);
    bytes_put_u64(out, meta->index);
    bytes_put_u64(out, meta->term);
    bytes_put_u64(out, meta->applied_hash);
    bytes_put_u64(out, meta->members_index);
    bytes_put_u64(out, meta->size_bytes);
    bytes_put_u32(out, meta->crc);
    bytes_put_block(out, slice_of(members.data, members.size));
    bytes_fini(&members);
}

enum status
rlog_meta_get(struct reader *r, struct rlog_snapshot_meta *meta)
{
    memset(meta, 0, sizeof *meta);
    meta->index = read_number(r);
    meta->term = read_number(r);
    meta->applied_hash = read_u64(r);
    meta->members_index = read_number(r);
    meta->size_bytes = read_number(r);
    meta->crc = read_u32(r);
    struct slice members = read_block(r, RLOG_META_BYTES_MAX);
    if (r->bad || meta->index == 0 || meta->term == 0 || meta->members_index == 0 ||
        meta->members_index > meta->index)
        return ST_INVALID;
    return rlog_members_decode(members, &meta->members);
}

void
rlog_wire_put_offer(struct bytes *out, uint64_t term, const struct rlog_snapshot_meta *meta)
{
    bytes_put_u64(out, VERSION_SNAPSHOT);
    bytes_put_u64(out, term);
    rlog_meta_put(out, meta);
}

enum status
rlog_wire_get_offer(struct slice body, uint64_t *ret_term, struct rlog_snapshot_meta *meta)
{
    struct reader r = reader_of(body);
    uint64_t version = read_u64(&r);
    uint64_t term = read_number(&r);
    if (r.bad || version != VERSION_SNAPSHOT || term == 0)
        return ST_INVALID;
    struct rlog_snapshot_meta m;
    if (rlog_meta_get(&r, &m) != ST_OK || !reader_done(&r) || m.term > term)
        return ST_INVALID;
    *meta = m;
    *ret_term = term;
    return ST_OK;
}

void
rlog_wire_put_chunk(struct bytes *out, const struct rlog_chunk *c)
{
    bytes_put_u64(out, c->term);
    bytes_put_u64(out, c->index);
    bytes_put_u64(out, c->snapshot_term);
    bytes_put_u64(out, c->offset);
    bytes_put_u32(out, c->size);
    bytes_put_u32(out, c->crc);
}

enum status
rlog_wire_get_chunk(struct slice body, struct rlog_chunk *c)
{
    struct reader r = reader_of(body);
    memset(c, 0, sizeof *c);
    c->term = read_number(&r);
    c->index = read_number(&r);
    c->snapshot_term = read_number(&r);
    c->offset = read_number(&r);
    c->size = read_u32(&r);
    c->crc = read_u32(&r);
    if (r.bad || c->term == 0 || c->index == 0 || c->size == 0 || c->size > LIMIT_SNAPSHOT_CHUNK)
        return ST_INVALID;
    struct slice data = read_slice(&r, c->size);
    if (!reader_done(&r) || crc32c(0, data.data, data.size) != c->crc)
        return ST_INVALID;
    c->at = (uint32_t)(data.data - body.data);
    return ST_OK;
}

void
rlog_wire_put_snapshot_ack(struct bytes *out, const struct rlog_snapshot_ack *a)
{
    bytes_put_u64(out, a->index);
    bytes_put_u64(out, a->snapshot_term);
    bytes_put_u64(out, a->next);
    bytes_put_u64(out, (uint64_t)a->reply);
}

enum status
rlog_wire_get_snapshot_ack(struct slice body, struct rlog_snapshot_ack *a)
{
    struct reader r = reader_of(body);
    memset(a, 0, sizeof *a);
    a->index = read_number(&r);
    a->snapshot_term = read_number(&r);
    a->next = read_number(&r);
    uint64_t reply = read_u64(&r);
    if (!reader_done(&r) || reply > RLOG_SNAPSHOT_DONE)
        return ST_INVALID;
    a->reply = (enum rlog_snapshot_reply)reply;
    return ST_OK;
}
