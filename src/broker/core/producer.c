/* Keeps the idle producers of each queue in a list, in the order in which they became
 * idle. Expiry and eviction both take them from the front.
 *
 * The idle time is not replicated. A new leader starts it again, so the time in which
 * the cluster was unavailable does not count. */
#include "broker/core/producer.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/core/upcalls.h"
#include "queue/message/producer.h"

#include <stdlib.h>
#include <sys/param.h>

#define EXPIRY_EVERY_MAX_MS   20000
#define EXPIRY_RECORDS_MAX    1024 /* The records that one expiry step may add. */
#define EVICTIONS_MAX         16   /* The producers that one login may evict. */
/* When the producers' in-flight windows (queue/message/producer.h) use too much memory, only a
 * producer that has been idle this long is evicted, so that its client has time to
 * reconnect. */
#define EVICT_WINDOW_AFTER_MS 30000
/* In-flight windows (queue/message/producer.h) have a common memory limit. To enforce it, the
 * broker evicts idle producers only from tenants that use at least
 * 1/SMALL_WINDOWS_DIVISOR of that limit. */
#define SMALL_WINDOWS_DIVISOR 64

static struct producer *
first_idle(const struct leader_queue *lq)
{
    return list_is_empty(&lq->idle_producers)
               ? NULL
               : CONTAINER_OF(list_first(&lq->idle_producers), struct producer, in_idle);
}

static void
make_idle(struct leader_queue *lq, struct producer *p, uint64_t idle_ms)
{
    p->client = NULL;
    p->idle_ms = idle_ms;
    list_push_back(&lq->idle_producers, &p->in_idle);
}

static void
attach(struct client *c, struct producer *p)
{
    if (list_is_linked(&p->in_idle))
        list_remove(&p->in_idle);
    p->client = c;
    c->producer = p;
}

/* --- Records --- */

static struct producer *
set(struct broker *b, struct leader_queue *lq, const struct record_producer *fields, bool is_sync)
{
    batch_apply(b, lq, is_sync,
                &(struct record){
                    .type = RECORD_PRODUCER_SET, .queue = lq->queue->number, .producer = *fields});
    return producer_find(lq->queue, uuid7_sequence(&fields->id));
}

static void
delete_first_idle(struct broker *b, struct leader_queue *lq)
{
    struct producer *p = first_idle(lq);
    list_remove(&p->in_idle);
    batch_apply(b, lq, false,
                &(struct record){.type = RECORD_PRODUCER_DELETE,
                                 .queue = lq->queue->number,
                                 .producer.id = p->id});
}

/* --- Expiry --- */

static uint64_t
retention_ms(const struct leader_queue *lq)
{
    return 1000 * lq->queue->settings[SETTING_DEDUP_WINDOW_SECS];
}

static void
schedule_expiry(struct broker *b, struct leader_queue *lq)
{
    if (lq->queue->producers.count > 0)
        timer_set(b, queue_timer(lq, TIMER_PRODUCERS),
                  b->clock.time_ms + MIN(retention_ms(lq) / 4, EXPIRY_EVERY_MAX_MS));
}

static int
compare_use(const void *a, const void *b)
{
    const struct producer *x = *(struct producer *const *)a;
    const struct producer *y = *(struct producer *const *)b;
    if (x->fields.used_ms != y->fields.used_ms)
        return x->fields.used_ms < y->fields.used_ms ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* A producer's idle time starts only after LIMIT_FAILOVER_WAIT_MS, which gives the
 * gateways time to reattach their clients. The least recently used producers go to the
 * front of the idle list, because their clients are the least likely to retry a
 * publish. */
void
producers_begin(struct broker *b, struct leader_queue *lq)
{
    size_t count = 0;
    list_init(&lq->idle_producers);
    if (lq->queue->producers.count == 0)
        return;
    struct producer **all = mem_calloc(lq->queue->producers.count, sizeof(struct producer *));
    for (struct producer *p = NULL; (p = producer_next(lq->queue, p)) != NULL;)
        all[count++] = p;
    qsort(all, count, sizeof(struct producer *), compare_use);
    for (size_t i = 0; i < count; i++) {
        /* in_idle may still point into a list from an earlier leader epoch. */
        all[i]->in_idle = (struct list_node){0};
        make_idle(lq, all[i], b->clock.time_ms + LIMIT_FAILOVER_WAIT_MS);
    }
    mem_free(all);
    schedule_expiry(b, lq);
}

void
producers_expire(struct broker *b, struct leader_queue *lq)
{
    uint32_t left = EXPIRY_RECORDS_MAX;
    uint64_t now_ms = b->clock.time_ms;
    struct producer *p;
    for (; left > 0 && (p = first_idle(lq)) != NULL && p->idle_ms + retention_ms(lq) <= now_ms;
         left--)
        delete_first_idle(b, lq);
    for (p = NULL; left > 0 && (p = producer_next(lq->queue, p)) != NULL;) {
        const struct producer_fields *f = &p->fields;
        if (p->client == NULL || producer_window_size(p) == 0 ||
            f->used_ms + retention_ms(lq) > now_ms)
            continue;
        set(b, lq,
            &(struct record_producer){p->id, f->generation, f->used_ms, producer_last_seq(p),
                                      p->account},
            false);
        left--;
    }
    if (left == 0)
        timer_set(b, queue_timer(lq, TIMER_PRODUCERS), now_ms);
    else
        schedule_expiry(b, lq);
}

/* --- Limits --- */

static uint64_t
windows_bytes(const struct state *s)
{
    return s->producers_bytes - s->producers * PRODUCER_COST_BYTES;
}

static uint64_t
windows_max_bytes(const struct broker *b)
{
    return memory_pool_bytes(b, ACCOUNT_WINDOWS);
}

/* The search of find_largest(). */
struct producer_eviction {
    enum account_counter counter;
    uint64_t min_bytes;
    uint64_t idle_ms;
    const struct queue *largest;
};

static void
examine_queue(const struct broker *b, struct producer_eviction *e, const struct queue *q)
{
    work_charge(b, WORK_VISIT_STEPS);
    const struct producer *p = first_idle(leader_queue_read(q));
    if (p == NULL || p->idle_ms > e->idle_ms)
        return;
    uint64_t bytes = account_find(&b->state->accounts, p->account)->bytes[e->counter];
    if (bytes > e->min_bytes ||
        (bytes == e->min_bytes &&
         (e->largest == NULL || q->producers_bytes > e->largest->producers_bytes))) {
        e->largest = q;
        e->min_bytes = bytes;
    }
}

/* Selects the queue from which to evict a producer, or returns NULL if it finds none.
 *
 * The candidate of each queue is its longest idle producer. The candidate whose tenant
 * uses the most bytes of the resource that `counter` names is selected. In a tie, the
 * queue whose producers use the most memory is selected. A candidate is skipped if it
 * became idle after idle_ms, or if its tenant has less than min_bytes.
 *
 * Any publisher can cause this search, so it examines only the client's queue and 4,096 others.
 * If they have no candidate, the next search continues after them. */
static struct leader_queue *
find_largest(const struct broker *b,
             const struct client *c,
             enum account_counter counter,
             uint64_t min_bytes,
             uint64_t idle_ms)
{
    struct producer_eviction e = {counter, min_bytes, idle_ms, NULL};
    uint64_t left = max_u64(1, b->work.limits[WORK_REQUESTS].turn_steps / WORK_DECISION_STEPS);
    struct queue *q = subset_next(b->state, SUBSET_PRODUCERS, NULL);
    for (; q != NULL && left > 0; q = subset_next(b->state, SUBSET_PRODUCERS, q), left--)
        examine_queue(b, &e, q);
    if (q != NULL && e.largest == NULL)
        subset_rotate(q, SUBSET_PRODUCERS);
    if (q != NULL)
        examine_queue(b, &e, c->lq->queue);
    return e.largest == NULL ? NULL : leader_queue_use(e.largest);
}

static bool
has_share(const struct broker *b, const struct client *c)
{
    return memory_pool_allows(b, ACCOUNT_PRODUCERS, c->tenant->account, PRODUCER_COST_BYTES);
}

/* Selects the queue from which to evict an idle producer when the client's tenant may
 * have no more producers. Considers only the tenants that have at least as many
 * producers as the client's tenant. Returns NULL if there is no such queue. */
static struct leader_queue *
find_at_least_as_large(const struct broker *b, const struct client *c)
{
    const struct account *own = account_find(&b->state->accounts, c->tenant->account);
    return find_largest(b, c, ACCOUNT_PRODUCERS, own->bytes[ACCOUNT_PRODUCERS], UINT64_MAX);
}

/* Returns the queue from which an idle producer must be evicted before the client gets
 * a new producer, or NULL. One reason to evict is that in-flight windows
 * (queue/message/producer.h) use more than half of their memory limit. The other half is kept
 * for the windows of connected producers. */
static struct leader_queue *
find_queue_to_evict_from(const struct broker *b, const struct client *c)
{
    struct leader_queue *lq = c->lq;
    const struct queue *q = lq->queue;
    uint64_t now_ms = b->clock.time_ms;
    if (q->producers.count >=
            setting_max_tasks(q->settings, b->node_memory_bytes) + PRODUCERS_EXTRA_MAX &&
        first_idle(lq) != NULL)
        return lq;
    if (!has_share(b, c))
        return find_at_least_as_large(b, c);
    if (windows_bytes(b->state) > windows_max_bytes(b) / 2)
        return find_largest(b, c, ACCOUNT_WINDOWS, windows_max_bytes(b) / SMALL_WINDOWS_DIVISOR,
                            now_ms - MIN(now_ms, EVICT_WINDOW_AFTER_MS));
    return NULL;
}

void
producer_complete_sequence(const struct broker *b,
                           const struct client *c,
                           struct producer_sequence *sequence)
{
    const struct producer *p = c->producer;
    sequence->producer = p->number;
    if (producer_window_size(p) >= PRODUCER_WINDOW_MIN &&
        !memory_pool_allows(b, ACCOUNT_WINDOWS, c->tenant->account, PRODUCER_PUBLISH_COST_BYTES))
        sequence->forgotten = MAX(sequence->forgotten, producer_window_at(p, 0)->seq);
}

enum failure
producer_use_without_client(struct broker *b, struct leader_queue *lq, const struct uuid *id)
{
    const uint64_t account = lq->queue->tenant->account;
    struct producer *p = producer_find(lq->queue, uuid7_sequence(id));
    if (p == NULL && !memory_pool_allows(b, ACCOUNT_PRODUCERS, account, PRODUCER_COST_BYTES))
        return FAILURE_NO_MEMORY;
    if (p == NULL) {
        p = set(b, lq, &(struct record_producer){*id, 1, b->clock.time_ms, .account = account},
                true);
        if (lq->queue->producers.count == 1)
            schedule_expiry(b, lq);
    }
    if (list_is_linked(&p->in_idle))
        list_remove(&p->in_idle);
    if (p->client == NULL)
        make_idle(lq, p, b->clock.time_ms);
    return FAILURE_NONE;
}

/* --- Clients --- */

/* Returns the producer that the login resumes, or NULL. The number in an id is
 * predictable, so the random bits must match too. */
static struct producer *
find_requested(const struct client *c, const struct login_fields *login)
{
    struct producer *p = producer_find(c->lq->queue, uuid7_sequence(&login->producer_id));
    return p != NULL && uuid_compare(&p->id, &login->producer_id) == 0 ? p : NULL;
}

enum failure
producer_check_login(const struct broker *b,
                     const struct client *c,
                     const struct login_fields *login)
{
    return !has_share(b, c) && find_requested(c, login) == NULL &&
                   find_at_least_as_large(b, c) == NULL
               ? FAILURE_NO_MEMORY
               : FAILURE_NONE;
}

/* Evicts idle producers if a limit requires it, and returns an id for a new producer. */
static struct uuid
prepare_new(struct broker *b, const struct client *c)
{
    struct leader_queue *from;
    for (int i = 0; i < EVICTIONS_MAX && (from = find_queue_to_evict_from(b, c)) != NULL; i++)
        delete_first_idle(b, from);
    struct uuid id;
    do /* Message ids increase, so only a restored backup can cause a repetition. */
        id = clock_message_id(&b->clock);
    while (producer_find(c->lq->queue, uuid7_sequence(&id)) != NULL);
    return id;
}

/* The record is synced. If a power failure could undo it, a client would lose the ability
 * to retry, and two connections could get the same generation. */
void
producer_log_in(struct broker *b, struct client *c, struct request *r)
{
    struct leader_queue *lq = c->lq;
    struct producer *p = find_requested(c, r->login);
    struct record_producer fields = {
        .id = p != NULL ? p->id : prepare_new(b, c),
        .generation = p != NULL ? p->fields.generation + 1 : 1,
        .used_ms = b->clock.time_ms,
        .account = c->tenant->account,
    };
    p = set(b, lq, &fields, true);
    struct client *previous = p->client;
    if (previous != NULL) {
        previous->producer = NULL;
        if (previous->phase == CLIENT_OPEN)
            outbox_close(b, previous, END_TAKEN_OVER, batch_open_number(b));
        previous->phase = CLIENT_ENDING;
    }
    attach(c, p);
    if (fields.generation == 1 && lq->queue->producers.count == 1)
        schedule_expiry(b, lq);
    r->login->login_token.producer = p->number;
    r->login->login_token.producer_generation = fields.generation;
    r->reply.id = p->id;
    reply_ok(b, c, r, REPLY_PRODUCER, batch_open_number(b));
}

bool
producer_reattach(struct client *c, const struct login_token *token)
{
    struct producer *p = producer_find(c->lq->queue, token->producer);
    if (p == NULL || p->client != NULL || p->fields.generation != token->producer_generation)
        return false;
    attach(c, p);
    return true;
}

void
producer_detach(struct broker *b, struct client *c)
{
    make_idle(c->lq, c->producer, b->clock.time_ms);
    c->producer = NULL;
}
