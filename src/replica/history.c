/* Chooses and adopts the history id (rules CHOOSE, ANNOUNCE, GATE_NEW, PROPOSED, UNRELATED and EARLY in
 * docs/internals/raft.md).
 *
 * A leader without an id proposes one in its EPOCH record. A node stores the first proposal that it
 * applies, or else the id of the first peer with which it is about to exchange frames. */
#include "queue/record/record.h"
#include "raft/bootstrap.h"
#include "raft/rlog_disk.h"
#include "replica/internal.h"

/* Returns the founding bits that an entry proposes, or 0. */
static uint64_t
proposal_of(const struct rlog_entry *entry)
{
    struct entry_reader reader;
    struct record record;
    if (entry->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(entry)) != ST_OK)
        return 0;
    while (entry_next(&reader, &record) == ST_OK)
        if (record.type == RECORD_EPOCH)
            return record.history;
    return 0;
}

struct history_id
replica_history_id(const struct replica *r)
{
    return rlog_history_id(r->rlog);
}

uint64_t
history_proposal(const struct replica *r)
{
    return history_id_is_set(replica_history_id(r)) ? 0 : r->history_random | 1;
}

bool
history_apply(struct replica *r, const struct rlog_entry *entry)
{
    struct history_id id = replica_history_id(r);
    if (history_id_is_set(id))
        return true;
    id.founding = proposal_of(entry);
    return !history_id_is_set(id) || rlog_set_history_id(r->rlog, id, false);
}

/* Returns false if a record cannot be decoded. Sets *is_early if one has the early layout. */
static bool
is_decodable(const struct rlog_entry *entry, bool *is_early)
{
    struct entry_reader reader = {0};
    struct record record;
    enum status st = entry_open(&reader, rlog_payload(entry));
    while (st == ST_OK)
        st = entry_next(&reader, &record);
    *is_early |= reader.is_early;
    return st == ST_NOTFOUND;
}

enum status
replica_adopt_early_data(struct replica *r, uint64_t founding, uint64_t restored_index)
{
    struct history_id id = replica_history_id(r); /* `cluster recover` may have set its branch. */
    struct rlog_status log;
    struct rlog_entry entry;
    if (history_id_is_set(id))
        return ST_OK;
    rlog_get_status(r->rlog, &log);
    /* A snapshot without queues is the same in both layouts. */
    bool is_early =
        log.snapshot_index > restored_index && (r->state->is_early || r->state->queue_count == 0);
    for (uint64_t i = log.applied_index + 1; i <= log.last_index; i++) {
        if (!rlog_read_unapplied(r->rlog, i, &entry))
            return ST_IO;
        bool is_valid = entry.type != RLOG_COMMAND || is_decodable(&entry, &is_early);
        blob_put(entry.blob);
        if (!is_valid)
            return ST_VERSION;
    }
    id.founding = founding | 1;
    return !is_early || rlog_set_history_id(r->rlog, id, false) ? ST_OK : ST_IO;
}

/* Returns true if the log has the proposal from which `id` came. Only a leader without an id can
 * have sent it to this node, so this disk is as old as the history. */
static bool
has_proposal(struct replica *r, const struct rlog_status *log, struct history_id id)
{
    struct rlog_entry entry;
    for (uint64_t i = log->applied_index + 1; i <= log->last_index; i++) {
        if (!rlog_read_unapplied(r->rlog, i, &entry))
            return false;
        uint64_t founding = proposal_of(&entry);
        blob_put(entry.blob);
        if (entry.type == RLOG_COMMAND)
            return founding == id.founding && id.branch == 0;
    }
    return false;
}

bool
replica_meet_peer(struct replica *r, struct history_id id)
{
    struct rlog_status log;
    if (r->must_reopen)
        return false;
    if (!history_id_is_set(id) || history_id_is_set(replica_history_id(r)) ||
        rlog_is_blank(r->rlog))
        return true;
    rlog_get_status(r->rlog, &log);
    bool is_empty = log.is_rejoining && log.last_index == 0;
    return rlog_set_history_id(r->rlog, id, !is_empty && !has_proposal(r, &log, id));
}

void
history_ignore_unrelated_log(struct rlog_disk *disk, bool is_rejoining)
{
    struct rlog_found *found = &disk->found;
    if (!is_rejoining || !history_id_is_set(found->history) || found->snapshot.index != 0)
        return;
    uint64_t i = 0;
    while (i < found->count && found->entries[i].type != RLOG_COMMAND)
        i++;
    if (i < found->count) {
        struct rlog_entry first;
        if (disk->ops->read(disk->ctx, found->first_index + i, &first) != ST_OK)
            return;
        uint64_t founding = proposal_of(&first);
        blob_put(first.blob);
        if (founding == 0 || founding == found->history.founding)
            return;
    }
    found->count = 0;
}

void
history_stored_cb(void *ctx, bool must_reopen)
{
    struct replica *r = ctx;
    r->must_reopen = must_reopen;
    replica_log(r, "cluster.history", "id=%s", history_id_text(replica_history_id(r)).text);
    if (r->callbacks.history_cb != NULL)
        r->callbacks.history_cb(r->callbacks.ctx, must_reopen);
}
