/* Decides whether a blank node, which has neither a log nor a term, creates a cluster or
 * rejoins one (rules FOUND and BLANK in docs/internals/raft.md).
 *
 * A node's history is its term, last entry, history id and member list. Once per heartbeat interval, a
 * blank node sends its own history, which has the term 0, to each connected peer. A peer
 * that is not blank replies with its history. The blank node keeps the newest history of
 * each peer. It keeps the histories only in memory, because the rules need answers that were
 * sent after this process started. */
#include "raft/bootstrap.h"

#include "base/mem.h"
#include "raft/internal.h"

struct rlog_bootstrap {
    struct rlog_bootstrap_status status;
    struct rlog_members initial; /* The initial members, sorted by id. */
    uint64_t listen_until_ms;    /* The node creates no cluster before this time. */
    uint64_t ask_at_ms;
    /* answers[i] comes from the peer in the slot rlog.peers[i]. */
    struct answer {
        uint64_t peer; /* 0 if no answer has arrived. */
        struct rlog_history history;
    } answers[RLOG_PEERS_MAX];
};

const struct rlog_bootstrap_status *
rlog_bootstrap_status(const struct rlog *r)
{
    return r->bootstrap == NULL ? NULL : &r->bootstrap->status;
}

bool
rlog_is_blank(const struct rlog *r)
{
    return r->bootstrap != NULL && r->bootstrap->status.state != RLOG_BOOTSTRAP_DONE;
}

static const struct rlog_history *
history_of(const struct rlog_bootstrap *b, uint64_t peer)
{
    for (int i = 0; i < RLOG_PEERS_MAX; i++)
        if (b->answers[i].peer == peer)
            return &b->answers[i].history;
    return NULL;
}

/* Returns true if a node's term and last log index prove that a cluster has already
 * run. Term 1 and entry 1 are no proof, because a node creates both by itself, before
 * it votes or hears from a leader. */
static bool
has_run(const struct rlog_history *h)
{
    return h->term > 1 || h->last_index > 1;
}

/* Returns the id of another member that has not answered, or 0 if all have. */
static uint64_t
find_silent(const struct rlog *r, const struct rlog_members *members)
{
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t id = members->members[i].id;
        if (id != r->options.id && history_of(r->bootstrap, id) == NULL)
            return id;
    }
    return 0;
}

/* Decides whether this node may create a new cluster (rule FOUND in docs/internals/raft.md).
 * Call it only if no peer has reported that a cluster has run. */
static enum rlog_bootstrap_state
decide_founding(const struct rlog *r, uint64_t *ret_peer)
{
    const struct rlog_bootstrap *b = r->bootstrap;
    for (uint32_t i = 0; i < b->initial.count; i++) {
        const struct rlog_history *h = history_of(b, b->initial.members[i].id);
        if (h != NULL && !rlog_members_equal(&h->members, &b->initial)) {
            *ret_peer = b->initial.members[i].id;
            return RLOG_BOOTSTRAP_MISMATCH;
        }
    }
    *ret_peer = find_silent(r, &b->initial);
    if (*ret_peer != 0)
        return RLOG_BOOTSTRAP_SILENT;
    if (rlog_members_find(&b->initial, r->options.id) == NULL)
        return RLOG_BOOTSTRAP_UNLISTED;
    if (r->options.was_member)
        return RLOG_BOOTSTRAP_MISSING;
    return r->now_ms < b->listen_until_ms ? RLOG_BOOTSTRAP_LISTENING : RLOG_BOOTSTRAP_FOUND;
}

/* Decides whether this node may rejoin an existing cluster (rule BLANK in
 * docs/internals/raft.md). `members` is the member list of the peer with the most recent
 * log. */
static enum rlog_bootstrap_state
decide_rejoining(const struct rlog *r, const struct rlog_members *members, uint64_t *ret_peer)
{
    uint32_t intact = 0;
    *ret_peer = find_silent(r, members);
    if (*ret_peer != 0)
        return RLOG_BOOTSTRAP_SILENT;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct rlog_history *h = history_of(r->bootstrap, members->members[i].id);
        intact += members->members[i].is_voter && h != NULL && h->term != 0;
    }
    return intact > rlog_members_voters(members) / 2 ? RLOG_BOOTSTRAP_DONE
                                                     : RLOG_BOOTSTRAP_NO_QUORUM;
}

/* Stores the cluster's term, after which the node is no longer blank. The node also stores a
 * vote for itself, because it may have voted in that term before it lost its disk.
 *
 * The Raft library has no event for this change, so this function sets the library's fields
 * directly. That is safe because the library has handled no message yet, so none of its
 * other state depends on the term. */
static void
adopt_term(struct rlog *r, uint64_t term)
{
    enum status st = r->disk->ops->write_term(r->disk->ctx, term, r->options.id);
    if (st != ST_OK) {
        rlog_fatal(r, st, "the cluster's term could not be written");
        return;
    }
    r->raft.current_term = term;
    r->raft.voted_for = r->options.id;
}

static bool
is_more_recent(const struct rlog_history *a, const struct rlog_history *b)
{
    return rlog_compare_logs(a->last_term, a->last_index, b->last_term, b->last_index) > 0;
}

/* Stores the history id of the answers in ret_id. Returns a peer that has answered with another
 * one, or 0. */
static uint64_t
find_other_history(const struct rlog_bootstrap *b, struct history_id *ret_id)
{
    *ret_id = (struct history_id){0};
    for (const struct answer *a = b->answers; a < b->answers + RLOG_PEERS_MAX; a++) {
        if (history_id_conflicts(*ret_id, a->history.id))
            return a->peer;
        if (history_id_is_set(a->history.id))
            *ret_id = a->history.id;
    }
    return 0;
}

static void
decide(struct rlog *r)
{
    struct rlog_bootstrap *b = r->bootstrap;
    struct rlog_bootstrap_status *s = &b->status;
    const struct rlog_history *best = NULL;
    struct history_id id;
    uint64_t term = 0;
    if (s->state == RLOG_BOOTSTRAP_FOUND)
        return; /* The caller may already be creating the cluster. */
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        const struct rlog_history *h = &b->answers[i].history;
        if (!has_run(h))
            continue;
        term = h->term > term ? h->term : term;
        if (h->last_index != 0 && (best == NULL || is_more_recent(h, best)))
            best = h;
    }
    s->members = best != NULL ? best->members : b->initial;
    if (term == 0) {
        s->state = decide_founding(r, &s->peer);
        return;
    }
    s->peer = find_other_history(b, &id);
    s->state =
        s->peer != 0 ? RLOG_BOOTSTRAP_TWO_HISTORIES : decide_rejoining(r, &s->members, &s->peer);
    if (s->state == RLOG_BOOTSTRAP_DONE && best == NULL)
        s->state = RLOG_BOOTSTRAP_NO_QUORUM; /* No peer has a log. */
    if (s->state == RLOG_BOOTSTRAP_DONE)
        adopt_term(r, term);
    if (s->state == RLOG_BOOTSTRAP_DONE && history_id_is_set(id))
        (void)rlog_set_history_id(r, id, false);
}

void
rlog_bootstrap_begin(struct rlog *r)
{
    struct rlog_bootstrap *b = mem_calloc(1, sizeof *b);
    b->initial = *r->options.initial_members;
    rlog_members_sort(&b->initial);
    b->listen_until_ms = r->now_ms + 2 * r->options.election_ms;
    r->bootstrap = b;
    decide(r);
}

static void
send_history(struct rlog *r, uint64_t peer)
{
    struct rlog_history h = {
        .term = raft_current_term(&r->raft),
        .last_term = rlog_last_term(r),
        .last_index = r->log.last,
        .id = r->history,
    };
    if (rlog_is_blank(r))
        h.members = r->bootstrap->initial;
    else
        (void)rlog_newest_members(r, &h.members);
    bytes_clear(&r->header);
    rlog_wire_put_history(&r->header, &h);
    rlog_send_frame(r, peer, RLOG_FRAME_HISTORY, NULL, 0);
}

void
rlog_tick_bootstrap(struct rlog *r)
{
    if (!rlog_is_blank(r) || r->now_ms < r->bootstrap->ask_at_ms)
        return;
    r->bootstrap->ask_at_ms = r->now_ms + r->options.heartbeat_ms;
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        if (r->peers[i].is_connected)
            send_history(r, r->peers[i].id);
        else if (r->bootstrap->status.state == RLOG_BOOTSTRAP_TWO_HISTORIES)
            /* The operator may have stopped this peer to choose the other history. */
            r->bootstrap->answers[i] = (struct answer){0};
    }
    decide(r);
}

/* Stores a peer's answer, which is its term, last entry and member list.
 *
 * When an answer first proves that a cluster has run, this function discards the
 * earlier answers of peers that had no data. Those peers may have created the cluster
 * since they answered, and their outdated answers would make this node report that a
 * quorum has lost its data. A peer that still has no data answers again at the next
 * heartbeat.
 *
 * An answer from a history that `cluster recover` has replaced does not count. */
static void
store_answer(struct rlog *r, uint64_t peer, const struct rlog_history *h)
{
    struct answer *answers = r->bootstrap->answers;
    bool is_first_run = has_run(h);
    for (int i = 0; i < RLOG_PEERS_MAX; i++)
        is_first_run = is_first_run && !has_run(&answers[i].history);
    for (int i = 0; i < RLOG_PEERS_MAX && is_first_run; i++)
        if (answers[i].history.term == 0)
            answers[i] = (struct answer){0};
    answers[rlog_peer(r, peer) - r->peers] = (struct answer){peer, *h};
    for (int i = 0; i < RLOG_PEERS_MAX; i++)
        for (int j = 0; j < RLOG_PEERS_MAX; j++)
            if (history_id_replaces(answers[j].history.id, answers[i].history.id))
                answers[i] = (struct answer){0};
}

enum status
rlog_receive_history(struct rlog *r, uint64_t peer, struct slice body)
{
    struct rlog_history h;
    if (rlog_wire_get_history(body, &h) != ST_OK || h.term > RLOG_TERM_AHEAD_MAX)
        return ST_INVALID;
    if (rlog_is_blank(r)) {
        store_answer(r, peer, &h);
        decide(r);
    } else if (h.term == 0 && !r->is_installing) {
        /* A peer with neither a log nor a term has asked for this node's term, last entry
         * and member list. This node does not reply while it installs a snapshot, because
         * its last entry and its member list may then belong to different logs. The peer
         * will ask again. */
        send_history(r, peer);
    }
    return ST_OK;
}
