/* Checks that the disks keep the paged-out messages, and injects corruption into backlog
 * files.
 *
 * The oracle checks that a majority has each committed entry in its log or snapshot.
 * That covers resident messages. A paged-out message is in no snapshot, so a node has a
 * copy of it only in these cases:
 *
 * - Its file of the segment has the message's bytes, and they are synced.
 * - Its log has the synced PAGE_OUT entry, which no snapshot has replaced. The node then
 *   writes the bytes again after a crash.
 *
 * The copy is needed from the time at which a majority has synced the PAGE_OUT entry,
 * until a majority has synced the entry that takes the message out of the segment.
 *
 *   majority-copy   A majority has a copy of each paged-out message. A node that is new,
 *                   or that has lost data in an injected fault, counts until it has
 *                   fetched the segment. So does a node that was still fetching it when a
 *                   disconnected voter was demoted, provided that a member has the message.
 *   keeps-copy      A node never gives up its copy (invariant P5).
 *   last-copy       A node is not removed with the only copy (tests/sim/client/operator.c).
 *   synced-removal  An entry that empties or drops a segment is synced (invariant P6).
 *   synced-append   An entry that pages out a message of durability 2, or seals
 *                   statistics, is synced.
 *   synced-cover    A snapshot covers a PAGE_OUT entry only if a majority has synced it.
 *   same-bytes      A PAGE_IN record contains the bytes that were paged out. */
#include "broker/backlog/parked.h"
#include "queue/jobs/job_index.h"
#include "replica/storage.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/segments.h"
#include "tests/unit/store/memfiles.h"

#include <inttypes.h>
#include <string.h>

static struct model_segment *
needed_segment(struct list_node *node)
{
    return CONTAINER_OF(node, struct model_segment, in_needed);
}

static uint8_t
bit_of(const struct sim_node *n)
{
    return (uint8_t)(1u << n->id);
}

/* --- Committed records --- */

static bool
is_in_segment(const struct sim *s, const struct model_message *m)
{
    return oracle_is_committed(s->oracle, m->out) && !oracle_is_committed(s->oracle, m->left);
}

static bool
has_messages(const struct sim *s, const struct model_segment *g)
{
    for (uint32_t i = 0; i < g->count; i++)
        if (is_in_segment(s, &g->messages[i]))
            return true;
    return false;
}

static void
record_page_out(struct sim *s,
                const struct record_page_out *page,
                struct log_position at,
                bool is_sync)
{
    struct model_segment *g = segment_model_find(s, page->segment);
    g->committed_bytes = page->offset + page->size_bytes;
    for (struct model_message *m = g->messages; m < g->messages + g->count; m++) {
        if (m->offset < page->offset || m->offset >= g->committed_bytes)
            continue;
        m->out = at;
        if (m->message.fields.durability == 2 && !is_sync)
            sim_violation(s, "synced-append: entry %" PRIu64 " is not synced", at.index);
    }
    if (!list_is_linked(&g->in_needed))
        list_push_back(&s->segments->needed, &g->in_needed);
    s->counts.paged_out += page->ids.size / UUID_SIZE;
    s->counts.segments += page->offset == 0;
    s->counts.key_segments += page->offset == 0 && page->stream.key_size > 0;
}

/* Returns true if the record empties its segment. */
static bool
record_page_in(struct sim *s, const struct record_page_in *page, struct log_position at)
{
    struct model_segment *g = segment_model_find(s, page->segment);
    struct slice rest = page->messages;
    struct stored_message stored;
    while (stored_message_next(&rest, g->id, &stored) == ST_OK) {
        struct model_message *m = &g->messages[stored.number];
        if (!slice_equal(stored.encoded, slice_of(g->bytes.data + m->offset, m->size_bytes)))
            sim_violation(
                s, "same-bytes: message %u of segment %" PRIu64 " is paged in with other bytes",
                stored.number, g->id);
        m->left = at;
        s->counts.paged_in++;
    }
    return !has_messages(s, g);
}

/* The messages of a segment that a bin adopts stay in their file, which the nodes must keep. */
static void
record_drop(struct sim *s, struct model_segment *g, bool is_final, struct log_position at)
{
    uint64_t bin = has_messages(s, g) ? bins_adopter(s, g, is_final, at.term) : 0;
    if (bin != 0) {
        g->owner = bin;
        s->counts.segments_adopted++;
        return;
    }
    for (uint32_t i = 0; i < g->count; i++)
        if (is_in_segment(s, &g->messages[i]))
            g->messages[i].left = at;
    s->counts.segments_dropped++;
}

/* Returns true if the job has left a segment. An expired job only gives up its id. */
static bool
record_job_deleted(struct sim *s, uint64_t queue, const uint8_t *hash, struct log_position at)
{
    bool is_release = hash[JOB_HASH_BYTES] == REMOVED_EXPIRED;
    LIST_FOREACH (node, &s->segments->needed) {
        struct model_segment *g = needed_segment(node);
        for (struct model_message *m = g->messages; m < g->messages + g->count; m++) {
            if (g->owner != queue || !message_owns_job_id(&m->message) || !is_in_segment(s, m) ||
                oracle_is_committed(s->oracle, m->released) ||
                memcmp(message_job_id(&m->message).data, hash, JOB_HASH_BYTES) != 0)
                continue;
            *(is_release ? &m->released : &m->left) = at;
            return !is_release;
        }
    }
    return false;
}

/* Returns true if the record removes a segment or a paged-out job. */
static bool
record_change(struct sim *s, const struct record *record, struct log_position at, bool is_sync)
{
    if (record->type == RECORD_PAGE_OUT)
        record_page_out(s, &record->page_out, at, is_sync);
    if (record->type == RECORD_STATS_SEAL && record->stats_segment != 0 && !is_sync)
        sim_violation(s, "synced-append: entry %" PRIu64 " is not synced", at.index);
    if (record->type == RECORD_PAGE_IN)
        return record_page_in(s, &record->page_in, at);
    if (record->type == RECORD_JOBS_DELETE) /* A record with several hashes deletes no message. */
        return record_job_deleted(s, record->queue, record->jobs.data, at);
    if (record->type == RECORD_SEGMENT_DROP)
        for (size_t i = 0; i < record->segments.size; i += sizeof(uint64_t))
            record_drop(s, segment_model_find(s, get_u64(record->segments.data + i)),
                        record->segments_removal == REMOVED_DELETED ||
                            record->segments_removal == REMOVED_LOST,
                        at);
    if (record->type == RECORD_QUEUE_DELETE)
        LIST_FOREACH (node, &s->segments->needed)
            if (needed_segment(node)->owner == record->queue)
                record_drop(s, needed_segment(node), record->trash_cause == TRASH_FINAL, at);
    return record->type == RECORD_SEGMENT_DROP || record->type == RECORD_QUEUE_DELETE;
}

void
segments_committed(struct sim *s, const struct rlog_entry *entry)
{
    const struct log_position at = {entry->index, entry->term};
    struct entry_reader reader;
    struct record record;
    if (entry->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(entry)) != ST_OK)
        return;
    while (entry_next(&reader, &record) == ST_OK)
        if (record_change(s, &record, at, entry->is_sync) && !entry->is_sync)
            sim_violation(s,
                          "synced-removal: entry %" PRIu64 " removes a segment but needs no fsync",
                          entry->index);
}

/* --- Copies --- */

/* Sets model_segment.files for all needed segments. */
static void
find_files(struct sim *s)
{
    LIST_FOREACH (node, &s->segments->needed)
        memset(needed_segment(node)->files, 0, sizeof needed_segment(node)->files);
    for (uint32_t i = 1; i <= s->node_count; i++)
        for (struct memfile *f = sim_backlog_files(&s->nodes[i]); f != NULL; f = f->next) {
            struct model_segment *g = segment_model_find(s, f->name.id);
            if (g != NULL)
                g->files[i] = f;
        }
}

static bool
has_range(const struct bytes *file,
          const struct model_segment *g,
          uint32_t offset,
          uint32_t size_bytes)
{
    return file->size >= offset + size_bytes &&
           memcmp(file->data + offset, g->bytes.data + offset, size_bytes) == 0;
}

/* Returns true if the node's file has the correct bytes in this range, and keeps them in
 * a machine crash. */
static bool
file_has(const struct model_segment *g,
         const struct sim_node *n,
         uint32_t offset,
         uint32_t size_bytes)
{
    const struct memfile *f = g->files[n->id];
    return f != NULL && f->is_name_synced && has_range(&f->synced, g, offset, size_bytes) &&
           has_range(&f->bytes, g, offset, size_bytes);
}

/* Returns true if the node has a copy of m that it must keep. is_complete says whether its
 * file has the whole segment.
 *
 * A node can fetch a segment before it has stored the PAGE_OUT entry or a later snapshot. No
 * commit relies on such a copy, and the node may delete it if it does not install that
 * snapshot. */
static bool
has_copy(const struct model_segment *g,
         const struct model_message *m,
         const struct sim_node *n,
         bool is_complete)
{
    bool is_owed = (m->holders & bit_of(n)) != 0 || sim_disk_snapshot(n->disk) >= m->out.index;
    if (is_owed && is_complete)
        return true;
    bool is_in_log = sim_disk_has_synced(n->disk, m->out);
    if (is_in_log && sim_disk_next_snapshot(n->disk).index < m->out.index)
        return true;
    return (is_owed || is_in_log) && file_has(g, n, m->offset, m->size_bytes);
}

/* Returns true if the node no longer needs a copy of m, because it has durably stored
 * the entry that takes m out of the segment. */
static bool
has_taken_out(const struct sim *s, const struct model_message *m, const struct sim_node *n)
{
    return oracle_is_committed(s->oracle, m->left) &&
           (sim_disk_next_snapshot(n->disk).index >= m->left.index ||
            sim_disk_has_synced(n->disk, m->left));
}

static bool
is_needed(const struct sim *s, const struct model_message *m)
{
    return oracle_is_synced(s->oracle, m->out) && !oracle_is_synced(s->oracle, m->left);
}

/* Returns true if a majority may have synced the segment's latest append only after the
 * node lost it in a machine crash. */
static bool
may_have_lost_append(const struct sim *s, const struct model_segment *g, const struct sim_node *n)
{
    for (uint32_t i = 0; n->is_crashed && i < g->count; i++)
        if (!oracle_is_synced(s->oracle, g->messages[i].out))
            return true;
    return false;
}

/* Updates the node's bits in the segment. If is_injected is true, a fault has just
 * destroyed data, and the loss of a copy is no violation. Neither is the loss of a copy in the
 * log while the file has unnoticed corruption. */
static void
update_node(struct sim *s, struct model_segment *g, const struct sim_node *n, bool is_injected)
{
    uint8_t bit = bit_of(n);
    bool is_complete = file_has(g, n, 0, g->committed_bytes);
    /* A snapshot of an earlier term has other entries, which a crashed majority has lost. */
    struct log_position snapshot = sim_disk_next_snapshot(n->disk);
    bool holds_all = true;
    for (uint32_t i = 0; i < g->count; i++) {
        struct model_message *m = &g->messages[i];
        if (is_in_segment(s, m) && !oracle_is_synced(s->oracle, m->out) && n->is_member &&
            snapshot.index >= m->out.index && snapshot.term >= m->out.term)
            sim_violation(s, "synced-cover: the snapshot of node %u covers entry %" PRIu64, n->id,
                          m->out.index);
        if (!is_needed(s, m))
            continue;
        if (n->is_member && has_copy(g, m, n, is_complete))
            m->holders |= bit;
        else if (is_injected || (g->corrupted & bit) != 0 || !n->is_member ||
                 has_taken_out(s, m, n))
            m->holders &= (uint8_t)~bit;
        else if ((m->holders & bit) != 0)
            sim_violation(s,
                          "keeps-copy: node %u no longer has message %u of segment "
                          "%" PRIu64 ", which entry %" PRIu64 " paged out",
                          n->id, i, g->id, m->out.index);
        if ((m->holders & bit) == 0 && !has_taken_out(s, m, n) && snapshot.index >= m->out.index)
            g->missed |= bit;
        holds_all = holds_all && (m->holders & bit) != 0;
    }
    if (is_injected || n->is_empty || n->is_joining || may_have_lost_append(s, g, n))
        g->excused |= bit;
    if ((is_complete && holds_all) || !n->is_member) {
        g->excused &= (uint8_t)~bit;
        g->corrupted &= (uint8_t)~bit;
        g->unawaited &= (uint8_t)~bit;
    }
    g->was_excused = g->was_excused || g->excused != 0;
}

/* Returns true if m has durability 1 and the node has written its PAGE_OUT entry. That
 * durability does not promise an fsync. */
static bool
has_written_copy(const struct model_message *m, const struct sim_node *n)
{
    const struct rlog_entry *e = sim_disk_entry(n->disk, m->out.index);
    return m->message.fields.durability == 1 && e != NULL && e->term == m->out.term;
}

static void
check_majority(struct sim *s, const struct model_segment *g, uint32_t number)
{
    const struct model_message *m = &g->messages[number];
    const uint8_t counted = m->holders | g->excused | (m->holders != 0 ? g->unawaited : 0);
    uint32_t members = 0;
    uint32_t copies = 0;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        members += n->is_member;
        copies += n->is_member &&
                  ((counted & bit_of(n)) != 0 || has_taken_out(s, m, n) || has_written_copy(m, n));
    }
    /* The node that is being added or removed may not be a voter. */
    if (!sim_operator_is_idle(s))
        members--;
    if (copies <= members / 2)
        sim_violation(s,
                      "majority-copy: %u of %u nodes have message %u of segment %" PRIu64
                      ", which entry %" PRIu64 " paged out",
                      copies, members, number, g->id, m->out.index);
}

/* Returns true if no node will need the segment's file again, unless a leader appends to
 * it. */
static bool
is_finished(const struct sim *s, const struct model_segment *g)
{
    for (uint32_t i = 0; i < g->count; i++)
        if (oracle_is_committed(s->oracle, g->messages[i].out) &&
            !oracle_is_synced(s->oracle, g->messages[i].left))
            return false;
    return true;
}

void
segments_check(struct sim *s)
{
    find_files(s);
    LIST_FOREACH_SAFE (node, &s->segments->needed) {
        struct model_segment *g = needed_segment(node);
        if (is_finished(s, g)) {
            list_remove(node);
            continue;
        }
        for (uint32_t i = 1; i <= s->node_count; i++)
            update_node(s, g, &s->nodes[i], false);
        for (uint32_t i = 0; i < g->count; i++)
            if (is_needed(s, &g->messages[i]))
                check_majority(s, g, i);
    }
}

/* --- Faults --- */

void
segments_forget(struct sim *s, const struct sim_node *n)
{
    find_files(s);
    LIST_FOREACH (node, &s->segments->needed)
        update_node(s, needed_segment(node), n, true);
}

bool
segments_give_up(struct sim *s, const struct sim_node *n)
{
    uint8_t others = 0;
    segments_check(s);
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (s->nodes[i].is_member && i != n->id)
            others |= bit_of(&s->nodes[i]);
    LIST_FOREACH (node, &s->segments->needed) {
        const struct model_segment *g = needed_segment(node);
        for (const struct model_message *m = g->messages; m < g->messages + g->count; m++)
            if (is_needed(s, m) && (m->holders & others) == 0)
                return false;
    }
    LIST_FOREACH (node, &s->segments->needed) {
        struct model_segment *g = needed_segment(node);
        for (const struct model_message *m = g->messages; m < g->messages + g->count; m++)
            if (is_needed(s, m))
                g->excused |= others & (uint8_t)~m->holders;
    }
    return true;
}

void
segments_skip_fetches(struct sim *s)
{
    LIST_FOREACH (node, &s->segments->needed)
        needed_segment(node)->unawaited |= needed_segment(node)->missed;
}

bool
segments_may_lose(struct sim *s, const struct sim_node *n)
{
    segments_check(s);
    LIST_FOREACH (node, &s->segments->needed)
        if ((needed_segment(node)->excused & ~bit_of(n)) != 0)
            return false;
    return true;
}

bool
segments_are_corrupt(struct sim *s)
{
    segments_check(s);
    LIST_FOREACH (node, &s->segments->needed)
        if (needed_segment(node)->corrupted != 0)
            return true;
    return false;
}

/* Returns true if the files of these nodes together contain the whole segment. */
static bool
can_rebuild(const struct sim *s, const struct model_segment *g, uint32_t nodes)
{
    for (const struct model_message *m = g->messages; m < g->messages + g->count; m++) {
        bool is_found = m->offset >= g->committed_bytes;
        for (uint32_t i = 1; i <= s->node_count && !is_found; i++)
            is_found = (nodes & bit_of(&s->nodes[i])) != 0 && g->files[i] != NULL &&
                       has_range(&g->files[i]->bytes, g, m->offset, m->size_bytes);
        if (!is_found)
            return false;
    }
    return true;
}

/* Returns true if a fault has destroyed a copy of the segment, and a serving leader has yet to fetch it. */
static bool
is_missing_after_loss(const struct sim *s, const struct model_segment *g)
{
    for (uint32_t i = 1; g->excused != 0 && i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (n->is_alive && n->is_serving && !can_rebuild(s, g, bit_of(n)))
            return true;
    }
    return false;
}

void
segments_note_degraded(struct sim *s, uint32_t sources)
{
    find_files(s);
    LIST_FOREACH (node, &s->segments->needed) {
        const struct model_segment *g = needed_segment(node);
        if ((g->corrupted != 0 || is_missing_after_loss(s, g)) && !can_rebuild(s, g, sources))
            s->segments->unavailable_us = s->now_us;
    }
}

bool
segments_were_unavailable(const struct sim *s, unsigned code, uint64_t sent_us)
{
    const uint64_t reply_late_us = 3000000;
    /* The time limit of a search also passes while its leader is suspended or its disk hangs,
     * and while the disks of other members hang so that a page-out cannot commit. */
    if (code == FAILURE_BACKLOG_SEARCH)
        return s->outage_end_us > sent_us && s->now_us >= sent_us + UINT64_C(1000) * PARKED_MAX_MS;
    return code == FAILURE_BACKLOG_READ && s->segments->unavailable_us != 0 &&
           s->now_us < s->segments->unavailable_us + reply_late_us;
}

/* Returns true if another member than n has all messages that overlap this range. A
 * repair copies entire messages. */
static bool
is_repairable(const struct sim *s,
              const struct model_segment *g,
              const struct sim_node *n,
              uint32_t from,
              uint32_t to)
{
    for (uint32_t i = 0; i < g->count; i++) {
        const struct model_message *m = &g->messages[i];
        bool has_other = m->offset >= to || m->offset + m->size_bytes <= from;
        for (uint32_t j = 1; j <= s->node_count && !has_other; j++)
            has_other = j != n->id && s->nodes[j].is_member &&
                        file_has(g, &s->nodes[j], m->offset, m->size_bytes);
        if (!has_other)
            return false;
    }
    return true;
}

static void
corrupt_bytes(struct bytes *file, enum corruption how, uint32_t at)
{
    if (at >= file->size)
        return;
    if (how == CORRUPT_BIT)
        file->data[at] ^= (uint8_t)(1u << at % 8);
    else
        file->size = at;
}

static bool
corrupt_file(struct sim *s, struct model_segment *g, const struct sim_node *n, enum corruption how)
{
    struct memfile *f = g->files[n->id];
    if (f == NULL || f->bytes.size == 0)
        return false;
    uint32_t size = (uint32_t)f->bytes.size;
    uint32_t at = how == CORRUPT_MISSING ? 0 : (uint32_t)sim_range(s, 0, size - 1);
    if (!is_repairable(s, g, n, at, how == CORRUPT_BIT ? at + 1 : size))
        return false;
    sim_log(s, "n%u segment %" PRIu64 " is corrupt at %u", n->id, g->id, at);
    corrupt_bytes(&f->bytes, how, at);
    corrupt_bytes(&f->synced, how, at);
    update_node(s, g, n, true);
    g->corrupted |= bit_of(n);
    s->counts.segments_corrupted++;
    return true;
}

bool
segments_corrupt(struct sim *s, struct sim_node *n, enum corruption how)
{
    bool has_changed = false;
    segments_check(s);
    LIST_FOREACH (node, &s->segments->needed)
        if (sim_chance(s, 400) && corrupt_file(s, needed_segment(node), n, how))
            has_changed = true;
    return has_changed;
}

void
segments_scrub(struct sim *s)
{
    segments_check(s);
    LIST_FOREACH (node, &s->segments->needed) {
        const struct model_segment *g = needed_segment(node);
        for (uint32_t i = 1; i <= s->node_count; i++) {
            struct sim_node *n = &s->nodes[i];
            if (n->is_alive && !n->is_dying && (g->corrupted & bit_of(n)) != 0)
                storage_mark_suspect(n->replica, STORE_BACKLOG,
                                     (struct segment_name){g->queue, g->id});
        }
    }
}
