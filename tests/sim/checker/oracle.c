/* The oracle checks the nodes' frames and logs against the rules of Raft. It sees every
 * frame when it is sent, and every disk. The rule names in parentheses refer to
 * docs/internals/raft.md.
 *
 *   one-leader    Only one node sends entries and snapshots in a term.
 *   term-durable  No frame has a later term than its sender's disk (R1).
 *   one-vote      A vote is on disk before it is sent, and a node votes once per term.
 *   ack-durable   An acknowledged entry is written, or fsynced if it requires that
 *                 (R2, R3, R4), and it equals the leader's entry (G1).
 *   one-history   All nodes always apply the same entry at an index.
 *   members       A node uses the last membership in its log, or else in its snapshot.
 *   completeness  A new leader has every entry that was committed in earlier terms. */
#include "base/mem.h"
#include "gateway/frame.h"
#include "raft/members.h"
#include "raft/wire.h"
#include "replica/clock.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/outputs.h"
#include "tests/sim/segments.h"

#include <string.h>

struct committed {
    uint64_t term; /* The entry's term, or 0 if unknown. */
    uint64_t in;   /* The term in which the entry was committed, or a later one. */
    uint32_t crc;
};

struct oracle {
    uint32_t *leaders; /* The leader of each term, or 0 if there is none yet. */
    uint64_t leader_capacity;
    uint64_t vote_term[SIM_NODES_MAX + 1];
    uint64_t vote_for[SIM_NODES_MAX + 1];
    struct committed *entries; /* Indexed by log index. */
    uint64_t entry_capacity;
    uint64_t last;               /* The highest index that any node has applied. */
    uint64_t safe;               /* A quorum has fsynced the entries up to this index. */
    struct rlog_members members; /* The last committed membership. */
    uint64_t members_index;
};

struct oracle *
oracle_new(void)
{
    return mem_calloc(1, sizeof(struct oracle));
}

void
oracle_free(struct oracle *o)
{
    mem_free(o->leaders);
    mem_free(o->entries);
    mem_free(o);
}

uint64_t
oracle_entries(const struct oracle *o)
{
    return o->last;
}

bool
oracle_is_committed(const struct oracle *o, struct log_position position)
{
    return position.index > 0 && position.index <= o->last &&
           o->entries[position.index].term == position.term;
}

bool
oracle_is_synced(const struct oracle *o, struct log_position position)
{
    return position.index <= o->safe && oracle_is_committed(o, position);
}

uint64_t
oracle_committed_members(const struct oracle *o, struct rlog_members *ret_members)
{
    *ret_members = o->members;
    return o->members_index;
}

void
oracle_forget(struct oracle *o, const struct sim_node *n)
{
    o->vote_term[n->id] = o->vote_for[n->id] = 0;
}

/* Grows the array until it contains index, and zeroes the new elements. */
static void *
grow(void *array, uint64_t *capacity, uint64_t index, size_t size)
{
    uint64_t old = *capacity;
    if (index < old)
        return array;
    uint64_t now = old == 0 ? 1024 : old * 2;
    while (now <= index)
        now *= 2;
    uint8_t *grown = mem_realloc(array, now * size);
    memset(grown + old * size, 0, (now - old) * size);
    *capacity = now;
    return grown;
}

/* --- Frames --- */

static void
check_leads(struct oracle *o, struct sim *s, const struct sim_node *n, uint64_t term)
{
    o->leaders = grow(o->leaders, &o->leader_capacity, term, sizeof *o->leaders);
    if (o->leaders[term] == 0)
        o->leaders[term] = n->id;
    else if (o->leaders[term] != n->id)
        sim_violation(s, "one-leader: nodes %u and %u both lead in term %llu", o->leaders[term],
                      n->id, (unsigned long long)term);
}

static void
check_term(struct sim *s, const struct sim_node *n, uint64_t term, const char *what)
{
    uint64_t durable;
    uint64_t vote;
    sim_disk_get_term(n->disk, &durable, &vote);
    if (term > durable)
        sim_violation(s, "term-durable: node %u sends %s of term %llu, but its disk has term %llu",
                      n->id, what, (unsigned long long)term, (unsigned long long)durable);
}

static void
check_vote(struct oracle *o,
           struct sim *s,
           const struct sim_node *n,
           uint64_t to,
           const struct raft_request_vote_result *m)
{
    uint64_t durable;
    uint64_t vote;
    if (m->pre_vote)
        return;
    check_term(s, n, m->term, "a vote");
    if (!m->vote_granted)
        return;
    sim_disk_get_term(n->disk, &durable, &vote);
    if (durable == m->term && vote != to)
        sim_violation(s, "one-vote: node %u votes for %llu, but its disk has a vote for %llu",
                      n->id, (unsigned long long)to, (unsigned long long)vote);
    if (m->term < o->vote_term[n->id] ||
        (m->term == o->vote_term[n->id] && to != o->vote_for[n->id]))
        sim_violation(s, "one-vote: node %u votes for %llu in term %llu, after %llu in %llu", n->id,
                      (unsigned long long)to, (unsigned long long)m->term,
                      (unsigned long long)o->vote_for[n->id],
                      (unsigned long long)o->vote_term[n->id]);
    o->vote_term[n->id] = m->term;
    o->vote_for[n->id] = to;
    sim_trigger(s, TRIGGER_VOTE, n->id, (uint32_t)to);
}

static void
check_result(const struct oracle *o,
             struct sim *s,
             const struct sim_node *n,
             uint64_t to,
             const struct raft_append_entries_result *m)
{
    check_term(s, n, m->term, "a reply");
    if (m->rejected != 0 || m->last_log_index == 0)
        return;
    unsigned long long index = m->last_log_index;
    if (!sim_disk_claim(n->disk, m->last_log_index))
        sim_violation(s, "ack-durable: node %u acknowledges entry %llu before it is stored", n->id,
                      index);
    const struct sim_node *leader = &s->nodes[to];
    const struct rlog_entry *mine = sim_disk_entry(n->disk, m->last_log_index);
    const struct rlog_entry *its = sim_disk_entry(leader->disk, m->last_log_index);
    bool is_leader = m->term < o->leader_capacity && o->leaders[m->term] == to;
    uint64_t term;
    uint64_t vote;
    sim_disk_get_term(leader->disk, &term, &vote);
    if (is_leader && term == m->term && mine != NULL && its != NULL && mine->term != its->term)
        sim_violation(s, "ack-durable: node %u has a different entry at %llu than its leader %llu",
                      n->id, index, (unsigned long long)to);
}

/* Reads only the term of an AppendEntries (raft/wire.c). Decoding the entire frame
 * would cost more than the rest of the simulator. */
static uint64_t
term_of_append(struct slice header)
{
    struct reader r = reader_of(header);
    (void)read_u64(&r);
    return read_u64(&r);
}

static void
check_small(struct oracle *o,
            struct sim *s,
            const struct sim_node *n,
            uint64_t to,
            const struct rlog_frame *frame)
{
    struct raft_request_vote vote;
    struct raft_request_vote_result vote_result;
    struct raft_append_entries_result result;
    struct rlog_snapshot_meta meta;
    uint64_t number;
    if (frame->kind == RLOG_FRAME_VOTE) {
        if (rlog_wire_get_vote(frame->header, &vote) == ST_OK && !vote.pre_vote)
            check_term(s, n, vote.term, "a request for votes");
    } else if (frame->kind == RLOG_FRAME_VOTE_RESULT) {
        if (rlog_wire_get_vote_result(frame->header, &vote_result) == ST_OK)
            check_vote(o, s, n, to, &vote_result);
    } else if (frame->kind == RLOG_FRAME_APPEND_RESULT) {
        if (rlog_wire_get_append_result(frame->header, &result, &number, &(uint8_t){0}) == ST_OK)
            check_result(o, s, n, to, &result);
    } else if (frame->kind == RLOG_FRAME_SNAPSHOT_OFFER) {
        if (rlog_wire_get_offer(frame->header, &number, &meta) == ST_OK)
            check_leads(o, s, n, number);
    }
}

static const char *
kind_name(uint8_t kind)
{
    static const char *const names[] = {"?",           "append",       "append-result", "vote",
                                        "vote-result", "timeout-now",  "position",      "offer",
                                        "chunk",       "snapshot-ack", "history"};
    if (kind == CLUSTER_CLOCK_FRAME)
        return "time";
    if (kind == GATEWAY_FRAME || kind == GATEWAY_BODY_REF_FRAME)
        return kind == GATEWAY_FRAME ? "gateway" : "body-ref";
    return kind < sizeof names / sizeof names[0] ? names[kind] : names[0];
}

/* Logs the content of election and clock frames. */
static void
log_small(struct sim *s, const struct rlog_frame *frame)
{
    struct raft_request_vote v;
    struct raft_request_vote_result a;
    struct rlog_position p;
    if (frame->kind == RLOG_FRAME_VOTE && rlog_wire_get_vote(frame->header, &v) == ST_OK)
        sim_log(s, "  %svote: term %llu, log ends at %llu of term %llu", v.pre_vote ? "pre-" : "",
                (unsigned long long)v.term, (unsigned long long)v.last_log_index,
                (unsigned long long)v.last_log_term);
    else if (frame->kind == RLOG_FRAME_VOTE_RESULT &&
             rlog_wire_get_vote_result(frame->header, &a) == ST_OK)
        sim_log(s, "  %s, term %llu", a.vote_granted ? "granted" : "refused",
                (unsigned long long)a.term);
    else if (frame->kind == RLOG_FRAME_POSITION &&
             rlog_wire_get_position(frame->header, &p) == ST_OK)
        sim_log(s, "  log ends at %llu of term %llu%s", (unsigned long long)p.last_index,
                (unsigned long long)p.last_term, p.is_recovering ? ", recovering" : "");
    else if (frame->kind == CLUSTER_CLOCK_FRAME)
        sim_log(s, "  cluster time %llu of term %llu%s",
                (unsigned long long)get_u64(frame->header.data + 16),
                (unsigned long long)get_u64(frame->header.data + 24),
                frame->header.data[1] != 0 ? ", leads" : "");
}

/* Extracts the header of the inner frame from a frame with body references
 * (gateway/body_ref.h). The header never contains a reference. */
static struct rlog_frame
without_body_refs(struct slice header)
{
    struct reader r = reader_of(header);
    (void)read_varint(&r);
    uint8_t kind = (uint8_t)read_varint(&r);
    (void)read_varint(&r);
    for (uint64_t i = 5 * read_varint(&r); i > 0; i--)
        (void)read_varint(&r);
    return (struct rlog_frame){.kind = kind, .header = read_slice(&r, reader_left(&r))};
}

void
oracle_sent(struct oracle *o,
            struct sim *s,
            const struct sim_node *n,
            uint64_t to,
            const struct rlog_frame *frame)
{
    if (s->options.detail == DETAIL_FRAMES) {
        sim_log(s, "n%u -> n%llu: %s, %zu bytes, %u entries", n->id, (unsigned long long)to,
                kind_name(frame->kind), frame->header.size, frame->count);
        log_small(s, frame);
    }
    struct rlog_frame complete;
    if (frame->kind == GATEWAY_BODY_REF_FRAME) {
        complete = without_body_refs(frame->header);
        frame = &complete;
        s->counts.body_refs++;
    }
    if (frame->kind != RLOG_FRAME_APPEND) {
        check_small(o, s, n, to, frame);
        return;
    }
    uint64_t term = term_of_append(frame->header);
    check_leads(o, s, n, term);
    check_term(s, n, term, "entries");
}

/* --- Applied entries --- */

static void
record_applied(struct oracle *o,
               struct sim *s,
               const struct sim_node *n,
               uint64_t term,
               const struct rlog_entry *e)
{
    o->entries = grow(o->entries, &o->entry_capacity, e->index, sizeof *o->entries);
    struct committed *known = &o->entries[e->index];
    bool is_same = known->term == e->term && known->crc == e->crc;
    if (known->term != 0 && !is_same) {
        bool is_final =
            s->options.mode == MODE_KILLS || s->machine_crashes == 0 || e->index <= o->safe;
        /* A deposed leader that was paused can apply an entry that a follower
         * acknowledged as written and then lost in a machine crash. The next leader
         * corrects that. */
        bool is_late = term < known->in && !e->is_sync && e->type == RLOG_COMMAND;
        if (is_late && s->options.mode != MODE_KILLS && s->machine_crashes > 0)
            return;
        if (is_final)
            sim_violation(s,
                          "one-history: node %u applies at %llu an entry of term %llu, "
                          "another was committed in term %llu",
                          n->id, (unsigned long long)e->index, (unsigned long long)e->term,
                          (unsigned long long)known->term);
        /* A machine crash has undone the entry that was committed at this index, which
         * was not fsynced, and all later entries. */
        for (uint64_t i = e->index; i <= o->last; i++)
            o->entries[i].term = 0;
        known->term = 0;
        o->last = e->index;
    }
    if (e->index > o->last)
        o->last = e->index;
    if (known->term == 0) {
        *known = (struct committed){e->term, term, e->crc};
        outputs_logged(s, e);
        segments_committed(s, e);
    }
    if ((e->is_sync || e->type != RLOG_COMMAND) && e->index > o->safe)
        o->safe = e->index;
    if (e->type == RLOG_CHANGE && e->index > o->members_index &&
        rlog_members_decode(rlog_payload(e), &o->members) == ST_OK)
        o->members_index = e->index;
    if (e->type == RLOG_CHANGE && e->index > 1)
        sim_trigger(s, TRIGGER_CHANGED, n->id, 0);
}

void
oracle_applied(struct oracle *o, struct sim *s, struct sim_node *n, const struct rlog_status *log)
{
    while (n->seen_applied < log->applied_index) {
        const struct rlog_entry *e = sim_disk_entry(n->disk, ++n->seen_applied);
        if (e != NULL)
            record_applied(o, s, n, log->term, e);
    }
}

/* --- Membership --- */

void
oracle_members(struct sim *s, const struct sim_node *n)
{
    const struct rlog *log = replica_rlog(n->replica);
    struct rlog_members used;
    struct rlog_members logged;
    if (rlog_applied(log) < sim_disk_snapshot(n->disk))
        return; /* A received snapshot is still being loaded. */
    uint64_t used_index = rlog_newest_members(log, &used);
    uint64_t logged_index = sim_disk_members(n->disk, &logged);
    if (used_index == 0 && logged_index == 1 && (n->is_empty || n->is_joining))
        return; /* The node ignores the entries from before the history id (rule UNRELATED). */
    if (used_index != logged_index || !rlog_members_equal(&used, &logged))
        sim_violation(s,
                      "members: node %u uses the %u members of entry %llu, but its log "
                      "has %u at %llu",
                      n->id, used.count, (unsigned long long)used_index, logged.count,
                      (unsigned long long)logged_index);
}

/* --- Elections --- */

void
oracle_elected(const struct oracle *o, struct sim *s, const struct sim_node *n)
{
    bool is_final = s->options.mode == MODE_KILLS || s->machine_crashes == 0;
    uint64_t index = is_final ? o->last : o->safe;
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    while (index > 0 && (o->entries[index].term == 0 || o->entries[index].in >= log.term))
        index--;
    if (index == 0 || index <= sim_disk_snapshot(n->disk))
        return;
    const struct rlog_entry *e = sim_disk_entry(n->disk, index);
    if (e == NULL || e->term != o->entries[index].term)
        sim_violation(s,
                      "completeness: node %u is elected without the committed entry "
                      "%llu of term %llu (its log ends at %llu)",
                      n->id, (unsigned long long)index, (unsigned long long)o->entries[index].term,
                      (unsigned long long)sim_disk_last(n->disk));
}
