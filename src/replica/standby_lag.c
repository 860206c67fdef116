/* Keeps, exchanges and evaluates the records of the standbys. */
#include "replica/standby_lag.h"

#include "base/minmax.h"
#include "replica/internal.h"

#define RECORD_BYTES 48
#define CHANGED_MS   50 /* The least interval between a standby's reports. */
#define EVERY_MS     1000
#define FRESH_MS     3000

static uint64_t
time_ms(const struct replica *r)
{
    uint64_t cluster_ms = cluster_clock_time_ms(&r->time, r->now_ms);
    return cluster_ms != 0 ? cluster_ms : r->time.wall.ms;
}

/* Returns the position of a standby's record, or the number of records if it has none. */
static uint32_t
find(const struct standby_records *all, uint64_t id)
{
    uint32_t i = 0;
    while (i < all->count && all->records[i].id != id)
        i++;
    return i;
}

struct standby_lag
standby_lag_of(const struct replica *r, uint64_t id)
{
    uint32_t at = find(&r->standbys, id);
    if (at == r->standbys.count)
        return (struct standby_lag){};
    const struct standby_record *s = &r->standbys.records[at];
    bool is_reachable = r->now_ms < s->fresh_until_ms;
    uint64_t from_ms = s->current_ms != 0 ? s->current_ms : s->since_ms;
    if (!is_reachable)
        from_ms = min_u64(from_ms, s->heard_ms != 0 ? s->heard_ms : s->since_ms);
    /* A standby itself relies on the leader's latest confirmation. */
    bool is_current = id != r->id
                          ? s->index >= r->last_applied
                          : s->current_ms > s->as_of_ms && time_ms(r) < s->current_ms + FRESH_MS;
    bool lacks_nothing = is_reachable && s->index != 0 && is_current;
    return (struct standby_lag){
        .is_reachable = is_reachable,
        .is_complete = s->index != 0,
        .index = s->index,
        .as_of_ms = s->as_of_ms,
        .has_lost_copy = s->as_of_ms == 0 && s->current_ms != 0,
        .lag_ms = lacks_nothing ? 0 : excess_u64(time_ms(r), from_ms),
    };
}

void
standby_lag_set_members(struct replica *r, const struct rlog_members *members)
{
    const struct standby_records old = r->standbys;
    r->standbys.count = 0;
    for (const struct rlog_member *m = members->members; m < members->members + members->count;
         m++) {
        uint32_t at = find(&old, m->id);
        if (!m->is_voter)
            r->standbys.records[r->standbys.count++] =
                at < old.count ? old.records[at] : (struct standby_record){.id = m->id};
    }
}

static void
put_record(struct bytes *out, const struct standby_record *s)
{
    const uint64_t fields[] = {s->id,         s->index,    s->as_of_ms,
                               s->current_ms, s->heard_ms, s->since_ms};
    for (size_t k = 0; k < sizeof fields / sizeof fields[0]; k++)
        bytes_put_u64(out, fields[k]);
}

void
standby_lag_put_outages(const struct replica *r, struct bytes *out)
{
    for (uint32_t i = 0; i < r->standbys.count; i++) {
        struct standby_record s = r->standbys.records[i];
        /* In an idle cluster, current_ms would otherwise change throughout the outage. */
        s.current_ms = min_u64(s.current_ms, s.heard_ms);
        if (s.id != r->id && r->now_ms >= s.fresh_until_ms)
            put_record(out, &s);
    }
}

static void
send_records(struct replica *r, uint64_t peer)
{
    struct bytes body = {};
    for (uint32_t i = 0; i < r->standbys.count; i++)
        put_record(&body, &r->standbys.records[i]);
    if (body.size > 0)
        replica_send(r, peer, STANDBY_FRAME, slice_of(body.data, body.size));
    bytes_fini(&body);
}

void
standby_lag_set_link(struct replica *r, uint64_t peer, bool is_up)
{
    uint32_t at = find(&r->standbys, peer);
    if (is_up) {
        send_records(r, peer);
    } else if (at < r->standbys.count) {
        r->standbys.records[at].has_reported = false;
        r->standbys.records[at].fresh_until_ms = 0;
    }
}

static void
set_copy(struct standby_record *s, uint64_t index, uint64_t as_of_ms)
{
    /* The name of a kept copy omits the milliseconds. An older copy than that has replaced the last one. */
    bool is_older = as_of_ms != 0 && as_of_ms + 1000 <= s->as_of_ms;
    s->current_ms = is_older ? as_of_ms : max_u64(s->current_ms, as_of_ms);
    s->index = index;
    s->as_of_ms = as_of_ms;
}

static void
set_heard(struct replica *r, struct standby_record *s)
{
    s->heard_ms = time_ms(r);
    s->fresh_until_ms = r->now_ms + FRESH_MS;
}

static void
merge(struct replica *r, struct standby_record *s, const struct standby_record *other, bool is_own)
{
    if (is_own) {
        s->has_reported = true;
        set_copy(s, other->index, other->as_of_ms);
        set_heard(r, s);
    } else if (s->id != r->id && r->now_ms >= s->fresh_until_ms && other->heard_ms > s->heard_ms) {
        set_copy(s, other->index, other->as_of_ms);
        s->heard_ms = other->heard_ms;
    }
    if (s->as_of_ms == 0 || (other->as_of_ms != 0 && other->as_of_ms < s->as_of_ms + 1000))
        s->current_ms = max_u64(s->current_ms, other->current_ms);
    /* A standby that was removed and added again may not have noticed it. */
    if (!is_own && other->since_ms != 0 && (s->since_ms == 0 || other->since_ms < s->since_ms))
        s->since_ms = other->since_ms;
}

enum status
standby_lag_receive(struct replica *r, uint64_t peer, struct slice body)
{
    struct reader in = reader_of(body);
    if (body.size % RECORD_BYTES != 0 || body.size / RECORD_BYTES > RLOG_MEMBERS_MAX)
        return ST_INVALID;
    while (!reader_done(&in)) {
        struct standby_record other = {.id = read_u64(&in)};
        other.index = read_u64(&in);
        other.as_of_ms = read_u64(&in);
        other.current_ms = read_u64(&in);
        other.heard_ms = read_u64(&in);
        other.since_ms = read_u64(&in);
        uint32_t at = find(&r->standbys, other.id);
        if (at < r->standbys.count)
            merge(r, &r->standbys.records[at], &other, other.id == peer);
    }
    return ST_OK;
}

static bool
reports_missing(const struct replica *r, enum store_kind kind, uint64_t id)
{
    const struct store_report *report = storage_report(r, kind, id);
    return report != NULL && report->missing + report->lost > 0;
}

/* Derives the record of a standby that sends none from its replies and its stores' reports. */
static void
infer(struct replica *r, struct standby_record *s)
{
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    const struct rlog_peer_status *p = log.peers;
    while (p < log.peers + log.peer_count && p->id != s->id)
        p++;
    if (p == log.peers + log.peer_count || !p->is_connected || p->last_heard_ms == 0 ||
        r->now_ms >= p->last_heard_ms + EVERY_MS)
        return;
    set_heard(r, s);
    if (reports_missing(r, STORE_ARCHIVE, s->id) || reports_missing(r, STORE_BACKLOG, s->id)) {
        s->index = 0;
    } else if (p->match_index >= s->probe_index) {
        if (s->probe_index != 0)
            set_copy(s, p->match_index, s->probe_ms);
        s->probe_index = r->last_applied;
        s->probe_ms = r->state->timestamp_ms;
    }
}

/* Updates this node's own record. Returns true if its copy has changed. */
static bool
update_own(struct replica *r, struct standby_record *s)
{
    struct standby_copy copy = standby_own_copy(r);
    /* A restarted standby is complete before it has applied anything. */
    uint64_t index = copy.is_complete ? max_u64(r->last_applied, 1) : 0;
    bool has_changed = s->index != index || s->as_of_ms != copy.as_of_ms;
    set_copy(s, index, copy.as_of_ms);
    if (replica_has_connected_leader(r))
        set_heard(r, s);
    return has_changed;
}

void
standby_lag_tick(struct replica *r)
{
    struct standby_records *all = &r->standbys;
    bool may_send = r->now_ms >= all->sent_ms + CHANGED_MS;
    bool is_due = r->now_ms >= all->sent_ms + EVERY_MS;
    for (struct standby_record *s = all->records; s < all->records + all->count; s++) {
        if (s->since_ms == 0)
            s->since_ms = time_ms(r);
        if (s->id == r->id && may_send)
            is_due = update_own(r, s) || is_due;
        if (r->phase != PHASE_LEADING || r->is_fenced)
            continue;
        if (!s->has_reported)
            infer(r, s);
        if (s->index >= r->last_applied)
            s->current_ms = time_ms(r);
    }
    if (!is_due)
        return;
    all->sent_ms = r->now_ms;
    for (uint32_t i = 0; i < r->time.count; i++)
        send_records(r, r->time.peers[i].id);
}
