/* Maintains the table of accounts, and the table of charges that each segment has. The modules
 * that create and remove stored objects update the counters. */
#include "queue/tenant/account.h"

#include "base/mem.h"
#include "queue/backlog/backlog.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/dedup.h"
#include "queue/message/producer.h"
#include "queue/snapshot/digest.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <string.h>

/* The account ids of access keys are odd and those of queues are even, so the two kinds
 * never collide. */
/* Every publish record contains an account id, and this size needs 6 bytes there. */
#define KEY_ACCOUNT_MASK ((UINT64_C(1) << 42) - 1)

uint64_t
account_id_of_key(struct slice key_id)
{
    uint64_t hash = digest_mix_bytes(DIGEST_SEED, key_id);
    return ((hash ^ hash >> 22) & KEY_ACCOUNT_MASK) | 1;
}

/* --- Accounts --- */

void
accounts_init(struct accounts *all)
{
    *all = (struct accounts){.cache = {NULL}};
    map_init(&all->by_id);
    list_init(&all->all);
}

static void
account_free(struct accounts *all, struct account *a)
{
    map_remove(&all->by_id, &a->in_by_id);
    list_remove(&a->in_all);
    mem_free(a);
}

void
accounts_fini(struct accounts *all)
{
    LIST_FOREACH_SAFE (node, &all->all)
        account_free(all, CONTAINER_OF(node, struct account, in_all));
    map_fini(&all->by_id);
}

static bool
has_id(const void *id, const struct map_node *node)
{
    return CONTAINER_OF(node, struct account, in_by_id)->id == *(const uint64_t *)id;
}

static struct account *
look_up(const struct accounts *all, uint64_t id)
{
    struct map_node *node = map_find(&all->by_id, map_hash_u64(id), &id, has_id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct account, in_by_id);
}

static bool
is_empty(const struct account *a)
{
    static const uint64_t zeros[ACCOUNT_COUNTERS];
    return memcmp(a->bytes, zeros, sizeof zeros) == 0;
}

struct account *
account_load(struct accounts *all, uint64_t id)
{
    struct account **slot = &all->cache[account_cache_slot(id)];
    if (*slot != NULL && is_empty(*slot))
        account_free(all, *slot);
    struct account *a = look_up(all, id);
    if (a == NULL) {
        a = mem_calloc(1, sizeof *a);
        a->id = id;
        map_insert(&all->by_id, &a->in_by_id, map_hash_u64(id));
        list_push_back(&all->all, &a->in_all);
    }
    *slot = a;
    return a;
}

const struct account *
account_find(const struct accounts *all, uint64_t id)
{
    static const struct account empty;
    const struct account *a = all->cache[account_cache_slot(id)];
    if (a == NULL || a->id != id)
        a = look_up(all, id);
    return a != NULL ? a : &empty;
}

/* --- Charges --- */

static uint32_t
row_count(const struct charges *table)
{
    return table == NULL ? 0 : table->count;
}

static size_t
table_size(uint32_t count)
{
    return sizeof(struct charges) + count * sizeof(struct charge);
}

/* Returns the index of the first row whose account id is at least `account`. */
static uint32_t
search(const struct charges *table, uint64_t account)
{
    uint32_t low = 0;
    uint32_t high = row_count(table);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (table->rows[middle].account < account)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void
charges_add(struct charges **table, uint64_t account, uint32_t bytes)
{
    struct charges *t = *table;
    uint32_t count = row_count(t);
    uint32_t at = search(t, account);
    if (at == count || t->rows[at].account != account) {
        t = *table = mem_realloc(t, table_size(count + 1));
        memmove(&t->rows[at + 1], &t->rows[at], (count - at) * sizeof *t->rows);
        t->rows[at] = (struct charge){account, 0};
        t->count = count + 1;
    }
    t->rows[at].bytes += bytes;
    if (t->rows[at].bytes > 0)
        return;
    t->count--;
    memmove(&t->rows[at], &t->rows[at + 1], (t->count - at) * sizeof *t->rows);
    if (t->count == 0) {
        mem_free(t);
        *table = NULL;
    }
}

struct charges *
charges_copy(const struct charges *table)
{
    size_t size = table_size(row_count(table));
    return table == NULL ? NULL : memcpy(mem_alloc(size), table, size);
}

uint64_t
charges_largest(const struct charges *table)
{
    struct charge largest = {0, 0};
    for (uint32_t i = 0; i < row_count(table); i++)
        if (table->rows[i].bytes > largest.bytes)
            largest = table->rows[i];
    return largest.account;
}

void
charges_apply(struct accounts *all,
              const struct charges *table,
              enum account_counter counter,
              uint64_t sign)
{
    for (uint32_t i = 0; i < row_count(table); i++)
        account_add(all, table->rows[i].account, counter, sign * table->rows[i].bytes);
}

void
charges_encode(struct bytes *out, const struct charges *table)
{
    bytes_put_u32(out, row_count(table));
    for (uint32_t i = 0; i < row_count(table); i++) {
        bytes_put_u64(out, table->rows[i].account);
        bytes_put_u32(out, table->rows[i].bytes);
    }
}

struct charges *
charges_decode(struct reader *r, uint32_t total_bytes)
{
    struct charges *table = NULL;
    uint64_t min_account = 0;
    uint64_t sum = 0;
    for (uint32_t left = read_u32(r); left > 0 && !r->bad; left--) {
        uint64_t account = read_u64(r);
        uint32_t bytes = read_u32(r);
        if (account < min_account || account > ACCOUNT_ID_MAX || bytes == 0)
            r->bad = true;
        else
            charges_add(&table, account, bytes);
        min_account = account + 1;
        sum += bytes;
    }
    if (!r->bad && sum == total_bytes)
        return table;
    r->bad = true;
    mem_free(table);
    return NULL;
}

/* --- Verification --- */

static void
recount_messages(struct accounts *all, const struct tree *ids)
{
    for (struct tree_node *n = tree_first(ids); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        uint64_t id = message_account(m->queue, m);
        account_add(all, id, ACCOUNT_MESSAGES, message_cost_bytes(m) - message_shared_bytes(m));
        account_add(all, id, ACCOUNT_HEADROOM, message_headroom_bytes(m));
        account_add(all, id, ACCOUNT_COPIES, message_shared_bytes(m));
        if (m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED)
            account_add(all, id, ACCOUNT_IN_FLIGHT, m->body->size);
    }
}

static void
recount_jobs(struct accounts *all, const struct job_index *index)
{
    for (struct tree_node *n = tree_first(&index->entries); n != NULL; n = tree_next(n)) {
        const struct job_entry *job = CONTAINER_OF(n, struct job_entry, in_jobs);
        if (job->segment != 0)
            account_add(all, job->account, ACCOUNT_DEDUPS, job_index_cost_bytes(job));
    }
}

static void
recount_queue(struct accounts *all, const struct queue *q)
{
    recount_messages(all, &q->messages);
    recount_messages(all, &q->dead);
    account_add(all, q->tenant->account, ACCOUNT_QUEUES, q->bin == NULL ? QUEUE_COST_BYTES : 0);
    for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
         g = backlog_file_after(q, g->id))
        account_add(all, q->tenant->account, ACCOUNT_SEGMENTS, backlog_cost_bytes(g));
    account_add(all, q->tenant->account, ACCOUNT_SESSIONS,
                q->counts.saved_sessions * SESSION_COST_BYTES);
    if (q->metadata != NULL)
        account_add(all, q->tenant->account, ACCOUNT_METADATA, q->metadata->size);
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number))
        account_add(all, schedule_account(x), ACCOUNT_METADATA, schedule_cost_bytes(&x->fields));
    for (struct tree_node *n = tree_first(&q->dedup_order); n != NULL; n = tree_next(n))
        account_add(all, CONTAINER_OF(n, struct dedup, in_order)->account, ACCOUNT_DEDUPS,
                    DEDUP_COST_BYTES);
    if (q->jobs != NULL)
        recount_jobs(all, q->jobs);
    for (const struct withdrawn_job *job = withdrawn_first(q, 0); job != NULL;
         job = withdrawn_next(job))
        account_add(all, q->tenant->account, ACCOUNT_DEDUPS, withdrawn_cost_bytes(job));
    for (const struct producer *p = NULL; (p = producer_next(q, p)) != NULL;) {
        account_add(all, p->account, ACCOUNT_PRODUCERS, PRODUCER_COST_BYTES);
        account_add(all, p->account, ACCOUNT_WINDOWS,
                    (uint64_t)producer_window_size(p) * PRODUCER_PUBLISH_COST_BYTES);
    }
    for (struct tree_node *n = tree_first(&q->segments); n != NULL; n = tree_next(n))
        charges_apply(all, CONTAINER_OF(n, struct backlog_segment, in_segments)->charges,
                      ACCOUNT_BACKLOG, 1);
    if (q->topic == NULL)
        return;
    account_add(all, q->tenant->account, ACCOUNT_SEGMENTS,
                (uint64_t)(q->topic->count - q->topic->first) * ARCHIVE_SEGMENT_COST_BYTES);
    for (uint32_t i = q->topic->first; i < q->topic->count; i++)
        charges_apply(all, q->topic->segments[i].charges, ACCOUNT_ARCHIVE, 1);
    for (const struct subscription *sub = NULL;
         (sub = topic_subscription_next(q->topic, sub)) != NULL;)
        account_add(all, sub->fields.account, ACCOUNT_SUBSCRIPTIONS, sub->fields.cost_bytes);
}

/* The data that copies of a topic message share (ACCOUNT_SHARED) stays charged while
 * any copy exists, even one in the undo log. It cannot be recounted for each account
 * from the queues, so only its sum over all accounts is checked. */
const char *
accounts_find_fault(const struct state *s)
{
    if (s->deleted_queues > 0)
        return NULL;
    struct accounts difference;
    uint64_t shared_bytes = 0;
    uint64_t backlog_bytes = 0;
    uint64_t archive_bytes = 0;
    const char *fault = NULL;
    accounts_init(&difference);
    for (const struct job_index *x = s->dropped_jobs; x != NULL; x = x->next_dropped)
        recount_jobs(&difference, x);
    QUEUE_AND_BIN_FOREACH (q, s) {
        recount_queue(&difference, q);
        archive_bytes -= q->topic == NULL ? 0 : topic_archive_bytes(q->topic);
    }
    LIST_FOREACH (node, &s->accounts.all) {
        const struct account *a = CONTAINER_OF(node, struct account, in_all);
        struct account *left = account_load(&difference, a->id);
        shared_bytes += a->bytes[ACCOUNT_SHARED];
        backlog_bytes += a->bytes[ACCOUNT_BACKLOG];
        archive_bytes += a->bytes[ACCOUNT_ARCHIVE];
        left->bytes[ACCOUNT_SHARED] = a->bytes[ACCOUNT_SHARED];
        if (memcmp(left->bytes, a->bytes, ACCOUNT_REPLICATED_COUNTERS * sizeof *a->bytes) != 0)
            fault = "an account does not match the objects that are charged to it";
        memset(left->bytes, 0, sizeof left->bytes);
    }
    LIST_FOREACH (node, &difference.all)
        if (!is_empty(CONTAINER_OF(node, struct account, in_all)))
            fault = "an object is charged to an account that does not exist";
    if (shared_bytes != s->shared_bytes || backlog_bytes != s->backlog_bytes || archive_bytes != 0)
        fault = "the accounts do not add up to the shared data, backlogs and archives";
    accounts_fini(&difference);
    return fault;
}
