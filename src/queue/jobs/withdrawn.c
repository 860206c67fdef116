/* Keeps each entry in three trees, and updates the key index and the successor when it changes. */
#include "queue/jobs/withdrawn.h"

#include "base/mem.h"
#include "queue/jobs/job_index.h"
#include "queue/message/keys.h"
#include "queue/message/waiting.h"
#include "queue/record/record_codec.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <string.h>

#define JOB_OF(node, member) CONTAINER_OF(node, struct withdrawn_job, member)

/* --- Lookups --- */

static int
find_by_session(const void *fields, const struct tree_node *node)
{
    const struct withdrawn_fields *a = fields;
    const struct withdrawn_fields *b = &JOB_OF(node, in_sessions)->fields;
    return a->session != b->session ? compare_u64(a->session, b->session)
                                    : uuid_compare(&a->id, &b->id);
}

static int
find_by_hash(const void *hash, const struct tree_node *node)
{
    return memcmp(hash, JOB_OF(node, in_hashes)->fields.hash, JOB_HASH_BYTES);
}

static int
find_by_key(const void *key, const struct tree_node *node)
{
    const struct slice *a = key;
    const struct slice *b = &JOB_OF(node, in_keys)->fields.key;
    return a->size != b->size ? compare_u64(a->size, b->size) : memcmp(a->data, b->data, a->size);
}

static int
compare_sessions(const struct tree_node *a, const struct tree_node *b)
{
    return find_by_session(&JOB_OF(a, in_sessions)->fields, b);
}

static int
compare_hashes(const struct tree_node *a, const struct tree_node *b)
{
    const struct withdrawn_fields *fields = &JOB_OF(a, in_hashes)->fields;
    int order = find_by_hash(fields->hash, b);
    return order != 0 ? order : find_by_session(fields, &JOB_OF(b, in_hashes)->in_sessions);
}

static int
compare_keys(const struct tree_node *a, const struct tree_node *b)
{
    const struct withdrawn_fields *fields = &JOB_OF(a, in_keys)->fields;
    int order = find_by_key(&fields->key, b);
    return order != 0 ? order : find_by_session(fields, &JOB_OF(b, in_keys)->in_sessions);
}

static struct withdrawn_job *
job_of(const struct tree_node *in_sessions)
{
    return in_sessions == NULL ? NULL : JOB_OF(in_sessions, in_sessions);
}

static struct withdrawn_job *
lookup(const struct queue *q, uint64_t session, const struct uuid *id)
{
    const struct withdrawn_fields wanted = {.session = session, .id = *id};
    return q->withdrawn == NULL
               ? NULL
               : job_of(tree_find(&q->withdrawn->by_session, &wanted, find_by_session));
}

const struct withdrawn_job *
withdrawn_find(const struct queue *q, uint64_t session, const struct uuid *id)
{
    return lookup(q, session, id);
}

const struct withdrawn_job *
withdrawn_find_job(const struct queue *q, const uint8_t *hash)
{
    const struct tree_node *node =
        q->withdrawn == NULL ? NULL : tree_find(&q->withdrawn->by_hash, hash, find_by_hash);
    return node == NULL ? NULL : JOB_OF(node, in_hashes);
}

const struct withdrawn_job *
withdrawn_first(const struct queue *q, uint64_t session)
{
    const struct withdrawn_fields wanted = {.session = session};
    return q->withdrawn == NULL
               ? NULL
               : job_of(tree_lower(&q->withdrawn->by_session, &wanted, false, find_by_session));
}

const struct withdrawn_job *
withdrawn_next(const struct withdrawn_job *job)
{
    return job_of(tree_next(&job->in_sessions));
}

const struct withdrawn_job *
withdrawn_find_key(const struct queue *q, struct slice key)
{
    const struct tree_node *node =
        q->withdrawn == NULL ? NULL : tree_find(&q->withdrawn->by_key, &key, find_by_key);
    return node == NULL ? NULL : JOB_OF(node, in_keys);
}

uint64_t
withdrawn_count_key(const struct queue *q, struct slice key, uint64_t max)
{
    uint64_t count = 0;
    if (q->withdrawn == NULL || key.size == 0)
        return 0;
    const struct tree_node *node = tree_lower(&q->withdrawn->by_key, &key, false, find_by_key);
    for (; count < max && node != NULL && find_by_key(&key, node) == 0; node = tree_next(node))
        count++;
    return count;
}

const struct withdrawn_job *
withdrawn_predecessor(const struct message *m)
{
    return m->state == MESSAGE_WAITING && message_owns_job_id(m)
               ? withdrawn_find_job(m->queue, message_job_id(m).data)
               : NULL;
}

/* --- Changes --- */

static struct withdrawn_job *
job_new(const struct withdrawn_fields *fields)
{
    struct withdrawn_job *job = mem_calloc(1, sizeof *job + fields->key.size);
    job->fields = *fields;
    job->fields.key.data = job->key;
    if (fields->key.size > 0)
        memcpy(job->key, fields->key.data, fields->key.size);
    return job;
}

uint64_t
withdrawn_cost_bytes(const struct withdrawn_job *job)
{
    static_assert(sizeof *job <= WITHDRAWN_COST_BYTES);
    return WITHDRAWN_COST_BYTES + job->fields.key.size;
}

/* Charges an entry if sign is 1, and refunds it if sign is UINT64_MAX. An entry is smaller than the
 * message whose place it takes, so it needs no admission. */
static void
charge(struct queue *q, const struct withdrawn_job *job, uint64_t sign)
{
    uint64_t bytes = sign * withdrawn_cost_bytes(job);
    q->state->jobs_bytes += bytes;
    account_add(q->accounts, q->tenant->account, ACCOUNT_DEDUPS, bytes);
}

static void
link_job(struct queue *q, struct withdrawn_job *job)
{
    if (q->withdrawn == NULL) {
        q->withdrawn = mem_calloc(1, sizeof *q->withdrawn);
        tree_init(&q->withdrawn->by_session, compare_sessions);
        tree_init(&q->withdrawn->by_hash, compare_hashes);
        tree_init(&q->withdrawn->by_key, compare_keys);
    }
    tree_insert(&q->withdrawn->by_session, &job->in_sessions);
    tree_insert(&q->withdrawn->by_hash, &job->in_hashes);
    tree_insert(&q->withdrawn->by_key, &job->in_keys);
    charge(q, job, 1);
}

static void
unlink_job(struct queue *q, struct withdrawn_job *job)
{
    tree_remove(&q->withdrawn->by_session, &job->in_sessions);
    tree_remove(&q->withdrawn->by_hash, &job->in_hashes);
    tree_remove(&q->withdrawn->by_key, &job->in_keys);
    charge(q, job, UINT64_MAX);
    if (q->withdrawn->by_session.count == 0) {
        mem_free(q->withdrawn);
        q->withdrawn = NULL;
    }
}

/* Updates the key and the successor of an entry that was linked (sign 1) or unlinked (UINT64_MAX). */
static void
update_waiting(struct queue *q, const struct withdrawn_job *job, uint64_t sign)
{
    const struct job_entry *owner = job_index_find(q, job->fields.hash);
    struct message *m = owner == NULL || owner->segment != 0 ? NULL : queue_message(q, &owner->id);
    keys_count_withdrawn(q, job->fields.key, sign);
    if (m != NULL && m->awaits_withdrawn != (withdrawn_predecessor(m) != NULL))
        waiting_set_awaits_withdrawn(m, !m->awaits_withdrawn);
}

/* Removes `old` and inserts `now`. Either may be NULL. */
static void
swap(struct queue *q, struct withdrawn_job *old, struct withdrawn_job *now)
{
    if (old != NULL) {
        unlink_job(q, old);
        update_waiting(q, old, UINT64_MAX);
    }
    if (now != NULL) {
        link_job(q, now);
        update_waiting(q, now, 1);
    }
}

static void
change(struct state *s, struct queue *q, struct withdrawn_job *old, struct withdrawn_job *now)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    s->work_steps += WORK_DECISION_STEPS;
    swap(q, old, now);
    struct undo_record *undo = undo_log_add(s, UNDO_WITHDRAWN);
    if (undo == NULL) {
        mem_free(old);
        return;
    }
    undo->withdrawn.queue = q;
    undo->withdrawn.old = old;
    undo->withdrawn.now = now;
}

void
withdrawn_set(struct state *s, struct queue *q, const struct withdrawn_fields *fields)
{
    if (fields->session == 0 || queue_session_by_number(q, fields->session) != NULL)
        change(s, q, lookup(q, fields->session, &fields->id), job_new(fields));
}

void
withdrawn_end(struct state *s, struct queue *q, uint64_t session, const struct uuid *id)
{
    struct withdrawn_job *job = lookup(q, session, id);
    if (job != NULL)
        change(s, q, job, NULL);
}

void
withdrawn_end_session(struct state *s, const struct session *x)
{
    const struct withdrawn_job *job;
    while ((job = withdrawn_first(x->queue, x->number)) != NULL && job->fields.session == x->number)
        withdrawn_end(s, x->queue, x->number, &job->fields.id);
}

void
withdrawn_undo(const struct undo_record *undo)
{
    swap(undo->withdrawn.queue, undo->withdrawn.now, undo->withdrawn.old);
    mem_free(undo->withdrawn.now);
}

void
withdrawn_fini(struct queue *q)
{
    while (q->withdrawn != NULL) {
        struct withdrawn_job *job = job_of(tree_first(&q->withdrawn->by_session));
        unlink_job(q, job);
        mem_free(job);
    }
}

/* --- Check, encoding and digest --- */

const char *
withdrawn_find_fault(const struct queue *q)
{
    for (struct tree_node *n = tree_first(&q->messages); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (m->awaits_withdrawn != (withdrawn_predecessor(m) != NULL))
            return "a message's wait for a withdrawn job is wrong";
    }
    for (const struct withdrawn_job *job = withdrawn_first(q, 1); job != NULL;
         job = withdrawn_next(job))
        if (queue_session_by_number(q, job->fields.session) == NULL)
            return "a withdrawn job has outlived its session";
    return NULL;
}

static CODEC_INLINE void
code_withdrawn(struct record_codec c, struct withdrawn_fields *f)
{
    CODE_U64(c, f->session);
    code_uuid(c, &f->id);
    code_raw(c, f->hash, JOB_HASH_BYTES);
    CODE_U32(c, f->lease);
    CODE_U64(c, f->delivered_ms);
    CODE_U64(c, f->until_ms);
    code_rest(c, &f->key);
}

void
withdrawn_encode(struct bytes *out, const struct withdrawn_fields *fields)
{
    struct withdrawn_fields copy = *fields;
    code_withdrawn(ENCODER(out), &copy);
}

void
withdrawn_decode(struct reader *r, struct withdrawn_fields *ret_fields)
{
    code_withdrawn(DECODER(r), ret_fields);
}

bool
withdrawn_is_valid(const struct withdrawn_fields *f)
{
    return f->session < RECORD_NUMBER_LIMIT && f->delivered_ms < RECORD_TIME_LIMIT &&
           f->until_ms < RECORD_TIME_LIMIT && f->key.size <= LIMIT_KEY_BYTES &&
           (f->session != 0 || f->until_ms != 0);
}

uint64_t
digest_withdrawn(uint64_t h, const struct queue *q)
{
    for (const struct withdrawn_job *job = withdrawn_first(q, 0); job != NULL;
         job = withdrawn_next(job)) {
        struct bytes encoded = {0};
        withdrawn_encode(&encoded, &job->fields);
        h = digest_mix_and_free(h, &encoded);
    }
    return h;
}

enum status
snapshot_withdrawn_get(struct queue *q, struct reader *r)
{
    struct withdrawn_fields fields = {.session = 0};
    withdrawn_decode(r, &fields);
    if (q == NULL || q->bin != NULL || !format_has(r->version, WITHDRAWN_SINCE) ||
        !reader_done(r) || !withdrawn_is_valid(&fields) ||
        lookup(q, fields.session, &fields.id) != NULL)
        return ST_CORRUPT;
    swap(q, NULL, job_new(&fields));
    return ST_OK;
}
