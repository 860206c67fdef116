/* Keeps the entries in a tree, so that a snapshot and the search for stale entries can resume from
 * a hash. */
#include "queue/jobs/job_index.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_extremes.h"
#include "queue/trash/trash.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <string.h>

#define READY_MASK    ((UINT64_C(1) << 56) - 1)
#define ATTEMPTS_MASK ((1u << 15) - 1)
#define BYTES_MASK    ((1u << 25) - 1)
#define NUMBER_MASK   ((1u << 19) - 1)
/* The number of entries that are freed together with their queue. */
#define DROP_ENTRIES  256

_Static_assert(sizeof(struct job_entry) + sizeof(size_t) <= JOB_COST_BYTES,
               "an entry uses more memory than is charged");
/* NOLINTNEXTLINE(misc-redundant-expression) */
_Static_assert(ACCOUNT_ID_MAX == (UINT64_C(1) << 49) - 1 && BACKLOG_PAGE_BYTES <= BYTES_MASK &&
                   (BACKLOG_SEGMENT_BYTES + BACKLOG_PAGE_BYTES) /
                           (STORED_HEADER_BYTES + SNAPSHOT_MESSAGE_HEADER_BYTES) <=
                       NUMBER_MASK,
               "an entry cannot describe every stored message");

/* --- Lookups --- */

static struct job_entry *
entry_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct job_entry, in_jobs);
}

static int
compare_hash(const void *hash, const struct tree_node *node)
{
    return memcmp(hash, CONTAINER_OF(node, struct job_entry, in_jobs)->hash, JOB_HASH_BYTES);
}

static int
compare_entries(const struct tree_node *a, const struct tree_node *b)
{
    return compare_hash(CONTAINER_OF(a, struct job_entry, in_jobs)->hash, b);
}

static struct job_entry *
lookup(const struct queue *q, const uint8_t *hash)
{
    return q->jobs == NULL ? NULL : entry_of(tree_find(&q->jobs->entries, hash, compare_hash));
}

bool
job_index_is_stale(const struct queue *q, const struct job_entry *job)
{
    if (job->segment == 0)
        return false;
    const struct backlog_segment *g = backlog_find(q, job->segment);
    return g == NULL || !backlog_has_message(g, job->number);
}

const struct job_entry *
job_index_find(const struct queue *q, const uint8_t *hash)
{
    const struct job_entry *job = lookup(q, hash);
    return job == NULL || job_index_is_stale(q, job) ? NULL : job;
}

/* Stores what the entry of a released job has instead of a hash. Segment ids are random. */
static void
put_place(uint8_t hash[JOB_HASH_BYTES], uint64_t segment, uint32_t number)
{
    static_assert(JOB_HASH_BYTES == sizeof segment + sizeof number);
    put_u64(hash, segment);
    put_u32(hash + sizeof segment, number);
}

bool
job_index_is_released(const struct queue *q, uint64_t segment, uint32_t number)
{
    uint8_t place[JOB_HASH_BYTES];
    put_place(place, segment, number);
    return lookup(q, place) != NULL;
}

bool
job_index_is_taken(const struct queue *to, const struct message *m)
{
    const struct job_entry *job =
        m->fields.job_size == 0 ? NULL : job_index_find(to, message_job_id(m).data);
    return job != NULL && (job->segment != 0 || uuid_compare(&job->id, &m->id) != 0);
}

/* An earlier job's outcome is no answer if an expired or dropped job still has an entry, or if a
 * replacement has left without an outcome. */
bool
job_index_find_outcome(const struct queue *q,
                       struct slice job_id,
                       struct message_outcome *ret_outcome)
{
    return lookup(q, job_id.data) == NULL && outcomes_find_job(q, job_id, ret_outcome) &&
           ret_outcome->removal != REMOVED_REPLACED;
}

struct job_entry *
job_index_after(const struct queue *q, const uint8_t *after)
{
    if (q->jobs == NULL)
        return NULL;
    return entry_of(after == NULL ? tree_first(&q->jobs->entries)
                                  : tree_lower(&q->jobs->entries, after, true, compare_hash));
}

struct job_entry *
job_index_next(const struct job_entry *job)
{
    return entry_of(tree_next(&job->in_jobs));
}

uint64_t
job_index_count_stale(const struct queue *q)
{
    if (q->bin != NULL)
        return 0;
    uint64_t count = q->jobs == NULL ? 0 : q->jobs->paged_count;
    SEGMENT_FOREACH (g, q)
        count -= g->left.jobs;
    return count;
}

static struct job_lifetime
lifetime_of(const struct job_entry *job)
{
    return job->has_lifetime
               ? job->lifetime[0]
               : (struct job_lifetime){
                     {uuid7_ms(&job->id), job->ready_ms, CLOCK_STOPPED, uuid7_ms(&job->id)}, 0, 0};
}

bool
job_index_is_expired(const struct queue *q, const struct job_entry *job, uint64_t now_ms)
{
    struct message_clocks clocks =
        job->segment != 0 ? lifetime_of(job).clocks : message_clocks(queue_message(q, &job->id));
    if (queue_forwards(q))
        clocks.waiting_ms = clocks.ttl_end_ms = CLOCK_STOPPED;
    return queue_deadline_ms(q, false, clocks) <= now_ms;
}

uint64_t
job_index_cost_bytes(const struct job_entry *job)
{
    return JOB_COST_BYTES + (job->has_lifetime ? sizeof job->lifetime[0] : 0);
}

/* --- Changes --- */

/* Returns a copy of *fields on the heap. Ignores `lifetime` unless fields->has_lifetime is set. */
static struct job_entry *
entry_new(const struct job_entry *fields, const struct job_lifetime *lifetime)
{
    struct job_entry *job = mem_alloc(sizeof *job + (fields->has_lifetime ? sizeof *lifetime : 0));
    *job = *fields;
    if (fields->has_lifetime)
        job->lifetime[0] = *lifetime;
    return job;
}

/* Adds an entry to the counters if sign is 1, and subtracts it if sign is UINT64_MAX. */
static void
count_entry(struct state *s, struct job_index *index, const struct job_entry *job, uint64_t sign)
{
    if (job->segment == 0)
        return;
    index->paged_count += sign;
    s->jobs_bytes += sign * job_index_cost_bytes(job);
    account_add(&s->accounts, job->account, ACCOUNT_DEDUPS, sign * job_index_cost_bytes(job));
}

/* Removes `old` and inserts `now`. Either may be NULL. */
static void
swap(struct state *s, struct queue *q, struct job_entry *old, struct job_entry *now)
{
    if (q->jobs == NULL) {
        q->jobs = mem_calloc(1, sizeof *q->jobs);
        tree_init(&q->jobs->entries, compare_entries);
    }
    if (old != NULL) {
        tree_remove(&q->jobs->entries, &old->in_jobs);
        count_entry(s, q->jobs, old, UINT64_MAX);
    }
    if (now != NULL) {
        tree_insert(&q->jobs->entries, &now->in_jobs);
        count_entry(s, q->jobs, now, 1);
    }
    if (q->jobs->entries.count == 0) {
        mem_free(q->jobs);
        q->jobs = NULL;
    }
}

/* Replaces the entry for a hash and takes ownership of `now`, which is NULL to delete it. */
static void
set_entry(struct state *s, struct queue *q, const uint8_t *hash, struct job_entry *now)
{
    struct job_entry *old = lookup(q, hash);
    s->work_steps += WORK_DECISION_STEPS;
    job_index_free_step(s, 1); /* Nothing else frees them while a log is replayed. */
    if (now != NULL) {
        memcpy(now->hash, hash, JOB_HASH_BYTES);
        now->snapshot_generation = s->snapshot_generation;
    }
    if (s->snapshot != NULL && old != NULL)
        snapshot_touch_job(s->snapshot, q, old);
    swap(s, q, old, now);
    struct undo_record *undo = undo_log_add(s, UNDO_JOB);
    if (undo == NULL) {
        mem_free(old);
        return;
    }
    undo->job.queue = q;
    undo->job.old = old;
    undo->job.now = now;
}

void
job_index_undo(struct state *s, const struct undo_record *undo)
{
    swap(s, undo->job.queue, undo->job.now, undo->job.old);
    mem_free(undo->job.now);
}

void
job_index_free_step(struct state *s, uint64_t count)
{
    for (; count > 0 && s->dropped_jobs != NULL; count--) {
        struct job_index *index = s->dropped_jobs;
        struct job_entry *job = entry_of(tree_first(&index->entries));
        tree_remove(&index->entries, &job->in_jobs);
        count_entry(s, index, job, UINT64_MAX);
        mem_free(job);
        if (index->entries.count == 0) {
            s->dropped_jobs = index->next_dropped;
            mem_free(index);
        }
    }
}

void
job_index_drop(struct state *s, struct queue *q)
{
    if (q->jobs == NULL)
        return;
    q->jobs->next_dropped = s->dropped_jobs;
    s->dropped_jobs = q->jobs;
    q->jobs = NULL;
    job_index_free_step(s, DROP_ENTRIES);
}

bool
job_index_move(struct state *s, const struct message *m, const struct message_position *to)
{
    const uint8_t *hash = message_job_id(m).data;
    bool was_live = m->state != MESSAGE_NONE && m->state != MESSAGE_DEAD;
    bool is_live = to->state != MESSAGE_NONE && to->state != MESSAGE_DEAD;
    bool is_paging_out = to->is_uncounted && to->state == MESSAGE_NONE;
    if (is_paging_out || (was_live && is_live && to->queue == m->queue))
        return to->delivery.has_lost_job_id;
    if (message_owns_job_id(m) && m->queue->bin == NULL)
        set_entry(s, m->queue, hash, NULL);
    if (!is_live || to->delivery.source_queue != 0 || to->queue->bin != NULL)
        return to->delivery.has_lost_job_id;
    /* A message that has lost its id must not take it when it arrives ahead of the owner. */
    if (to->delivery.has_lost_job_id || job_index_find(to->queue, hash) != NULL)
        return true;
    set_entry(s, to->queue, hash,
              mem_copy(&(struct job_entry){.id = m->id}, sizeof(struct job_entry)));
    return false;
}

void
job_index_page_out(struct state *s,
                   const struct message *m,
                   uint64_t segment,
                   uint32_t number,
                   uint32_t stored_bytes)
{
    const struct backlog_counts counts = backlog_counts_of(m, stored_bytes);
    const struct job_lifetime lifetime = {message_clocks(m), m->fields.ttl_ms, m->history_bytes};
    const struct job_entry job = {
        .id = m->id,
        .segment = segment,
        .account = m->fields.account & ACCOUNT_ID_MAX,
        .attempts = min_u64(message_own_deliveries(m), ATTEMPTS_MASK) & ATTEMPTS_MASK,
        .ready_ms = m->ready_ms & READY_MASK,
        .has_lifetime = lifetime.ttl_ms != 0 || m->history_bytes != 0 ||
                        lifetime.clocks.retained_ms != uuid7_ms(&m->id) ||
                        lifetime.clocks.entered_ms != uuid7_ms(&m->id),
        .has_handle = counts.with_handle != 0,
        .was_delivered = counts.delivered != 0,
        .stored_bytes = counts.stored_bytes & BYTES_MASK,
        .memory_bytes = counts.memory_bytes & BYTES_MASK,
        .number = number & NUMBER_MASK,
    };
    set_entry(s, m->queue, message_job_id(m).data, entry_new(&job, &lifetime));
}

/* --- Deletions --- */

struct deletion {
    struct slice hash;
    uint8_t removal;
    struct slice text;
};

void
job_deletion_put(struct bytes *out, struct slice job, enum removal_reason removal)
{
    bytes_put(out, job.data, JOB_HASH_BYTES);
    bytes_put_u8(out, (uint8_t)removal);
    bytes_put_u8(out, (uint8_t)job_id_text(job).size);
    bytes_put_slice(out, job_id_text(job));
}

static struct deletion
read_deletion(struct reader *r)
{
    struct deletion d = {.hash = read_slice(r, JOB_HASH_BYTES)};
    d.removal = read_u8(r);
    d.text = read_slice(r, read_u8(r));
    return d;
}

uint32_t
job_deletions_count(struct slice deletions)
{
    uint32_t count = 0;
    for (struct reader r = reader_of(deletions); reader_left(&r) > 0; count++) {
        struct deletion d = read_deletion(&r);
        if (r.bad || d.removal >= OUTCOME_REMOVALS ||
            (d.text.size > 0 && !msg_history_is_text(d.text)))
            return 0;
    }
    return count;
}

static uint8_t
removal_of(const struct queue *q, const struct job_entry *job, uint8_t requested, uint64_t now_ms)
{
    if (!job_index_is_expired(q, job, now_ms))
        return requested;
    return job->was_delivered ? REMOVED_EXPIRED : REMOVED_EXPIRED_UNDELIVERED;
}

static void
release(struct state *s, struct queue *q, const struct job_entry *job, const uint8_t *hash)
{
    uint8_t place[JOB_HASH_BYTES];
    struct job_entry *released = entry_new(job, job->lifetime);
    released->in_jobs = (struct tree_node){0};
    put_place(place, job->segment, job->number);
    set_entry(s, q, hash, NULL);
    set_entry(s, q, place, released);
}

void
job_index_delete(struct state *s, struct queue *q, struct slice deletions, uint64_t now_ms)
{
    for (struct reader r = reader_of(deletions); reader_left(&r) > 0;) {
        const struct deletion d = read_deletion(&r);
        const struct job_entry *job = lookup(q, d.hash.data);
        if (job == NULL || job->segment == 0)
            continue;
        if (d.removal == REMOVED_EXPIRED && trash_is_enabled(s)) {
            release(s, q, job, d.hash.data);
            continue;
        }
        const struct backlog_counts counts = {
            .messages = 1,
            .with_ttl = lifetime_of(job).ttl_ms != 0,
            .with_handle = job->has_handle,
            .delivered = job->was_delivered,
            .jobs = 1,
            .waiting_bytes =
                (uint32_t)job->memory_bytes - MESSAGE_COST_BYTES - lifetime_of(job).history_bytes,
            .stored_bytes = job->stored_bytes,
            .memory_bytes = job->memory_bytes,
        };
        if (!job_index_is_stale(q, job)) {
            struct ledger change = {0};
            uint8_t removal = removal_of(q, job, d.removal, now_ms);
            change.removed[outcome_ledger_reason(removal)] = 1;
            stats_extremes_note(s, q);
            ledger_add(s, q, &change);
            if (job_index_is_expired(q, job, now_ms))
                drops_count_job(s, q, lifetime_of(job).clocks);
            outcomes_add_paged(q, &job->id, removal, job->attempts, d.text);
            backlog_delete_message(s, q, job->segment, job->number, &counts);
        } else {
            outcomes_hide_job(q, job->hash);
        }
        set_entry(s, q, d.hash.data, NULL);
    }
}

void
job_index_hide_stale(struct queue *q)
{
    q->state->outcomes.entry_ms = q->state->timestamp_ms;
    for (struct job_entry *job = job_index_after(q, NULL); job != NULL; job = job_index_next(job))
        if (job_index_is_stale(q, job))
            outcomes_hide_job(q, job->hash);
}

/* --- Check, digest and snapshot --- */

const char *
job_index_find_fault(const struct queue *q)
{
    uint64_t resident = 0;
    uint64_t stale = 0;
    for (struct job_entry *job = job_index_after(q, NULL); job != NULL; job = job_index_next(job)) {
        resident += job->segment == 0;
        stale += job_index_is_stale(q, job);
    }
    for (struct tree_node *n = tree_first(&q->messages); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (!message_owns_job_id(m) || q->bin != NULL)
            continue;
        const struct job_entry *job = lookup(q, message_job_id(m).data);
        if (job == NULL || job->segment != 0 || uuid_compare(&job->id, &m->id) != 0)
            return "a message cannot be found by its job id";
        resident--;
    }
    return resident == 0 && stale == job_index_count_stale(q)
               ? NULL
               : "the index of job ids does not match the messages and segments";
}

static uint64_t
pack_account(const struct job_entry *job)
{
    return (uint64_t)job->attempts << 49 | (uint64_t)job->account;
}

static uint64_t
pack_time(const struct job_entry *job)
{
    return (uint64_t)job->ready_ms << 3 | (uint64_t)job->was_delivered << 2 |
           (uint64_t)job->has_handle << 1 | (uint64_t)job->has_lifetime;
}

static uint64_t
pack_sizes(const struct job_entry *job)
{
    return (uint64_t)job->memory_bytes << 32 | (uint64_t)job->stored_bytes;
}

uint64_t
digest_job(const struct queue *q, const struct job_entry *job)
{
    uint64_t h = digest_mix_id(digest_mix(DIGEST_SEED, q->number), &job->id);
    h = digest_mix(digest_mix(h, job->segment), pack_account(job));
    h = digest_mix(digest_mix(digest_mix(h, pack_time(job)), pack_sizes(job)), job->number);
    const struct message_clocks clocks = lifetime_of(job).clocks;
    h = digest_mix(digest_mix(h, clocks.waiting_ms), clocks.ttl_end_ms);
    h = digest_mix(h, clocks.entered_ms);
    h = digest_mix(digest_mix(h, clocks.retained_ms),
                   (uint64_t)lifetime_of(job).history_bytes << 32 | lifetime_of(job).ttl_ms);
    return digest_mix_bytes(h, slice_of(job->hash, JOB_HASH_BYTES));
}

void
snapshot_job_put(struct bytes *out, const struct queue *q, const struct job_entry *job)
{
    queue_number_put(out, q->number);
    bytes_put(out, job->hash, JOB_HASH_BYTES);
    bytes_put(out, job->id.b, UUID_SIZE);
    bytes_put_u64(out, job->segment);
    bytes_put_u64(out, pack_account(job));
    bytes_put_u64(out, pack_time(job));
    bytes_put_u64(out, pack_sizes(job));
    bytes_put_u32(out, job->number);
    if (job->has_lifetime) {
        bytes_put_u64(out, job->lifetime[0].clocks.retained_ms);
        bytes_put_u64(out, job->lifetime[0].clocks.waiting_ms);
        bytes_put_u64(out, job->lifetime[0].clocks.ttl_end_ms);
        bytes_put_u64(out, job->lifetime[0].clocks.entered_ms);
        bytes_put_u32(out, job->lifetime[0].ttl_ms);
        bytes_put_u32(out, job->lifetime[0].history_bytes);
    }
}

enum status
snapshot_job_get(struct state *s, struct reader *r, uint64_t *digest)
{
    struct job_entry job = {.segment = 0};
    struct queue *q = state_queue(s, queue_number_read(r));
    read_copy(r, job.hash, JOB_HASH_BYTES);
    read_copy(r, job.id.b, UUID_SIZE);
    job.segment = read_u64(r);
    uint64_t account = read_u64(r);
    uint64_t time = read_u64(r);
    job.stored_bytes = read_u32(r) & BYTES_MASK;
    job.memory_bytes = read_u32(r) & BYTES_MASK;
    job.number = read_u32(r) & NUMBER_MASK;
    uint64_t ready_ms = time >> 3;
    uint64_t attempts = account >> 49;
    job.account = account & ACCOUNT_ID_MAX;
    job.attempts = attempts & ATTEMPTS_MASK;
    job.ready_ms = ready_ms & READY_MASK;
    job.was_delivered = (time & 4) != 0;
    job.has_handle = (time & 2) != 0;
    job.has_lifetime = (time & 1) != 0;
    struct job_lifetime lifetime = {.ttl_ms = 0};
    if (job.has_lifetime) {
        lifetime.clocks.retained_ms = read_u64(r);
        lifetime.clocks.waiting_ms = read_u64(r);
        lifetime.clocks.ttl_end_ms = read_u64(r);
        lifetime.clocks.entered_ms = read_u64(r);
        lifetime.ttl_ms = read_u32(r);
        lifetime.history_bytes = read_u32(r);
    }
    if (!reader_done(r) || q == NULL || lookup(q, job.hash) != NULL)
        return ST_CORRUPT;
    struct job_entry *loaded = entry_new(&job, &lifetime);
    swap(s, q, NULL, loaded);
    *digest += digest_job(q, loaded);
    return ST_OK;
}
