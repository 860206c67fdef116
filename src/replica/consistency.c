/* Detects diverging logs by comparing the peers' applied hashes, the running checksums
 * of their applied entries, with this node's own (rule CHAIN in
 * docs/internals/raft.md). */
#include "replica/consistency.h"

#include "raft/members.h"
#include "raft/rlog.h"

#define CONSISTENCY_VERSION 1u
#define INDEX_LIMIT         (UINT64_C(1) << 62)

static uint32_t
find(const struct consistency *a, uint64_t peer)
{
    uint32_t i = 0;
    while (i < a->count && a->peers[i].id != peer)
        i++;
    return i;
}

void
consistency_up(struct consistency *a, uint64_t peer)
{
    uint32_t i = find(a, peer);
    if (i == RLOG_MEMBERS_MAX)
        return;
    if (i == a->count)
        a->count++;
    a->peers[i] = (struct consistency_peer){.id = peer};
}

void
consistency_down(struct consistency *a, uint64_t peer)
{
    uint32_t i = find(a, peer);
    if (i < a->count)
        a->peers[i] = a->peers[--a->count];
}

enum status
consistency_receive(struct consistency *a, uint64_t peer, struct slice body)
{
    struct reader r = reader_of(body);
    /* The version byte and the seven zero bytes after it are read as one number. */
    uint64_t version = read_u64(&r);
    uint64_t index = read_u64(&r);
    uint64_t applied_hash = read_u64(&r);
    uint64_t majority_index = read_u64(&r);
    if (!reader_done(&r) || version != CONSISTENCY_VERSION || index >= INDEX_LIMIT ||
        majority_index > index)
        return ST_INVALID;
    uint32_t i = find(a, peer);
    if (i == a->count)
        return ST_OK;
    struct consistency_peer *p = &a->peers[i];
    p->majority_index = majority_index;
    /* Do not replace a report whose index this node has not applied yet. A node that
     * keeps lagging would never reach the newest report, and so would never compare
     * any. */
    if (p->index == 0) {
        p->index = index;
        p->applied_hash = applied_hash;
    }
    return ST_OK;
}

void
consistency_put(const struct consistency *a,
                const struct rlog *log,
                uint64_t peer,
                uint8_t out[CONSISTENCY_FRAME_BYTES])
{
    struct rlog_members members;
    struct rlog_status s;
    uint64_t applied_hash = 0;
    uint64_t index = rlog_applied(log);
    if (index == 1 || !rlog_applied_hash_at(log, index, &applied_hash))
        index = 0;
    rlog_get_status(log, &s);
    (void)rlog_newest_members(log, &members);
    bool may_outvote = index != 0 && !s.is_rejoining && rlog_members_find(&members, peer) != NULL;
    put_u64(out, CONSISTENCY_VERSION);
    put_u64(out + 8, index);
    put_u64(out + 16, applied_hash);
    put_u64(out + 24, may_outvote ? consistency_majority_index(a, log) : 0);
}

static void
compare(struct consistency *a, struct consistency_peer *p, const struct rlog *log, uint64_t now_ms)
{
    uint64_t applied_hash;
    uint64_t index = p->index;
    if (index == 0 || index > rlog_applied(log))
        return;
    p->index = 0;
    if (!rlog_applied_hash_at(log, index, &applied_hash))
        /* This node no longer has its own hash for that index, so wait for the peer's
         * next report. */
        return;
    if (applied_hash == p->applied_hash) {
        /* The hashes match, so forget any earlier mismatch. One of the two nodes may
         * have replaced its data since then. */
        p->differs_index = 0;
        if (index > p->same_index)
            p->same_index = index;
    } else if (p->differs_index == 0) {
        p->differs_index = index;
        p->differs_at_ms = now_ms;
        p->is_unlogged = true;
        a->mismatches_total++;
    }
}

void
consistency_compare(struct consistency *a, const struct rlog *log, uint64_t now_ms)
{
    for (uint32_t i = 0; i < a->count; i++)
        compare(a, &a->peers[i], log, now_ms);
}

bool
consistency_take_mismatch(struct consistency *a, struct consistency_peer *ret_peer)
{
    uint32_t i = 0;
    while (i < a->count && !a->peers[i].is_unlogged)
        i++;
    if (i == a->count)
        return false;
    a->peers[i].is_unlogged = false;
    *ret_peer = a->peers[i];
    return true;
}

/* Returns the index up to which a voter is known to have the same hash as this node. */
static uint64_t
same_as(const struct consistency *a, const struct rlog *log, uint64_t voter, uint64_t self)
{
    if (voter == self)
        return rlog_applied(log);
    uint32_t i = find(a, voter);
    return i < a->count ? a->peers[i].same_index : 0;
}

uint64_t
consistency_majority_index(const struct consistency *a, const struct rlog *log)
{
    struct rlog_members members;
    struct rlog_status s;
    uint64_t indexes[RLOG_MEMBERS_MAX];
    uint32_t count = 0;
    rlog_get_status(log, &s);
    (void)rlog_newest_members(log, &members);
    for (uint32_t i = 0; i < members.count; i++)
        if (members.members[i].is_voter)
            indexes[count++] = same_as(a, log, members.members[i].id, s.id);
    return rlog_majority_value(indexes, count);
}

enum consistency_verdict
consistency_verdict(const struct consistency *a, const struct rlog *log, uint64_t now_ms)
{
    struct rlog_members members;
    struct rlog_status s;
    bool is_unclear = false;
    uint32_t differing = 0;
    for (uint32_t i = 0; i < a->count; i++)
        differing += a->peers[i].differs_index != 0;
    if (differing == 0)
        return CONSISTENCY_CONTINUES;
    rlog_get_status(log, &s);
    (void)rlog_newest_members(log, &members);
    uint64_t ours = consistency_majority_index(a, log);
    for (uint32_t i = 0; i < a->count; i++) {
        const struct consistency_peer *p = &a->peers[i];
        const struct rlog_member *member = rlog_members_find(&members, p->id);
        /* Only voters count. A non-member may belong to a cluster that has diverged
         * from this one. */
        if (p->differs_index == 0 || member == NULL || !member->is_voter)
            continue;
        if (p->majority_index >= p->differs_index)
            return CONSISTENCY_OUTVOTED;
        if (p->id == s.leader && ours < p->differs_index &&
            now_ms - p->differs_at_ms >= CONSISTENCY_UNCLEAR_MS)
            is_unclear = true;
    }
    return is_unclear ? CONSISTENCY_UNCLEAR : CONSISTENCY_CONTINUES;
}
