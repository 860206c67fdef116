/* Keeps each producer's in-flight window in a ring buffer that grows and shrinks by
 * powers of two.
 *
 * Forgetting a publish only advances the start of the in-flight window. On the leader,
 * the ring retains the forgotten publishes until that change commits, so an undo record
 * needs no copy of them. */
#include "queue/message/producer.h"

#include "base/mem.h"
#include "queue/record/record_check.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#define RING_MIN 2u

static struct producer *
producer_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct producer, in_producers);
}

static int
compare_number(const void *key, const struct tree_node *node)
{
    const struct producer *p = CONTAINER_OF(node, struct producer, in_producers);
    return compare_u64(*(const uint64_t *)key, p->number);
}

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    return compare_number(&CONTAINER_OF(a, struct producer, in_producers)->number, b);
}

static uint64_t
window_bytes(const struct producer_fields *f)
{
    return (uint64_t)(f->end - f->first) * PRODUCER_PUBLISH_COST_BYTES;
}

static void
producer_free(struct producer *p)
{
    mem_free(p->ring);
    mem_free(p);
}

void
producers_init(struct queue *q)
{
    tree_init(&q->producers, compare_nodes);
}

void
producers_fini(struct queue *q)
{
    struct producer *p;
    while ((p = producer_next(q, NULL)) != NULL) {
        tree_remove(&q->producers, &p->in_producers);
        account_add(q->accounts, p->account, ACCOUNT_PRODUCERS, -(uint64_t)PRODUCER_COST_BYTES);
        account_add(q->accounts, p->account, ACCOUNT_WINDOWS, -window_bytes(&p->fields));
        producer_free(p);
    }
}

/* --- Lookups --- */

struct producer *
producer_find(const struct queue *q, uint64_t number)
{
    return producer_of(tree_find(&q->producers, &number, compare_number));
}

struct producer *
producer_after(const struct queue *q, uint64_t number)
{
    return producer_of(tree_lower(&q->producers, &number, true, compare_number));
}

struct producer *
producer_next(const struct queue *q, const struct producer *p)
{
    return producer_of(p == NULL ? tree_first(&q->producers) : tree_next(&p->in_producers));
}

uint64_t
producer_last_seq(const struct producer *p)
{
    uint32_t size = producer_window_size(p);
    return size == 0 ? p->fields.forgotten : producer_window_at(p, size - 1)->seq;
}

enum producer_outcome
producer_outcome(const struct producer *p, uint64_t seq, struct uuid *ret_id)
{
    if (seq > producer_last_seq(p))
        return PRODUCER_NEW;
    if (seq <= p->fields.forgotten)
        return PRODUCER_FORGOTTEN;
    uint32_t low = 0;
    uint32_t high = producer_window_size(p) - 1;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (producer_window_at(p, middle)->seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    if (producer_window_at(p, low)->seq != seq)
        return PRODUCER_OVERTAKEN;
    *ret_id = producer_window_at(p, low)->id;
    return PRODUCER_STORED;
}

/* --- The ring buffer --- */

static void
resize(struct producer *p, uint32_t capacity)
{
    struct producer_publish *ring = mem_alloc(capacity * sizeof *ring);
    for (uint32_t at = p->retained; at != p->fields.end; at++)
        ring[at & (capacity - 1)] = p->ring[at & (p->capacity - 1)];
    mem_free(p->ring);
    p->ring = ring;
    p->capacity = capacity;
}

/* Releases the slots before the ring position `first`. Then halves the ring's capacity
 * while at most a quarter is in use, down to RING_MIN slots. */
static void
release_before(struct producer *p, uint32_t first)
{
    uint32_t capacity = p->capacity;
    p->retained = first;
    while (capacity > RING_MIN && p->fields.end - first <= capacity / 4)
        capacity /= 2;
    if (capacity < p->capacity)
        resize(p, capacity);
}

static void
append(struct producer *p, const struct producer_publish *publish)
{
    if (p->fields.end - p->retained == p->capacity)
        resize(p, p->capacity == 0 ? RING_MIN : 2 * p->capacity);
    p->ring[p->fields.end++ & (p->capacity - 1)] = *publish;
}

static void
forget_through(struct producer *p, uint64_t seq)
{
    if (seq > p->fields.forgotten)
        p->fields.forgotten = seq;
    while (producer_window_size(p) > 0 && producer_window_at(p, 0)->seq <= seq)
        p->fields.first++;
}

/* --- Memory accounting --- */

/* Adds `bytes` to three counts of the memory that producers use: the total for all
 * queues, the total for q, and the total for p's tenant. The arithmetic is unsigned, so
 * a negated value subtracts. */
static void
add_cost(struct state *s,
         struct queue *q,
         const struct producer *p,
         enum account_counter counter,
         uint64_t bytes)
{
    q->producers_bytes += bytes;
    s->producers_bytes += bytes;
    account_add(&s->accounts, p->account, counter, bytes);
}

/* Updates the counters after the producer's fields have changed from *old. */
static void
recount_window(struct state *s,
               struct queue *q,
               const struct producer *p,
               const struct producer_fields *old)
{
    add_cost(s, q, p, ACCOUNT_WINDOWS, window_bytes(&p->fields) - window_bytes(old));
}

static void
insert(struct state *s, struct queue *q, struct producer *p)
{
    tree_insert(&q->producers, &p->in_producers);
    subset_add(q, SUBSET_PRODUCERS);
    add_cost(s, q, p, ACCOUNT_PRODUCERS, PRODUCER_COST_BYTES);
    add_cost(s, q, p, ACCOUNT_WINDOWS, window_bytes(&p->fields));
    s->producers++;
}

static void
unlink_producer(struct state *s, struct queue *q, struct producer *p)
{
    tree_remove(&q->producers, &p->in_producers);
    add_cost(s, q, p, ACCOUNT_PRODUCERS, -(uint64_t)PRODUCER_COST_BYTES);
    add_cost(s, q, p, ACCOUNT_WINDOWS, -window_bytes(&p->fields));
    s->producers--;
}

static struct producer *
producer_new(const struct record_producer *fields)
{
    struct producer *p = mem_calloc(1, sizeof *p);
    p->number = uuid7_sequence(&fields->id);
    p->id = fields->id;
    p->account = fields->account;
    return p;
}

/* --- State operations --- */

static void
commit_change(struct producer *p, enum producer_change change, uint32_t first)
{
    if (change == PRODUCER_DELETED)
        producer_free(p);
    else
        release_before(p, first);
}

/* Adds the undo record for a change that has just been made. Without an undo log, the
 * change is committed immediately. */
static void
record_change(struct state *s,
              struct queue *q,
              struct producer *p,
              enum producer_change change,
              const struct producer_fields *old)
{
    struct undo_record *undo = undo_log_add(s, UNDO_PRODUCER);
    if (undo == NULL) {
        commit_change(p, change, p->fields.first);
        return;
    }
    undo->producer.queue = q;
    undo->producer.producer = p;
    undo->producer.old = *old;
    undo->producer.first = p->fields.first;
    undo->producer.change = change;
}

struct producer *
producer_set(struct state *s, struct queue *q, const struct record_producer *fields)
{
    struct producer *p = producer_find(q, uuid7_sequence(&fields->id));
    enum producer_change change = p == NULL ? PRODUCER_CREATED : PRODUCER_UPDATED;
    if (p == NULL) {
        p = producer_new(fields);
        p->snapshot_generation = s->snapshot_generation;
        insert(s, q, p);
    }
    if (s->snapshot != NULL)
        snapshot_touch_producer(s->snapshot, q, p);
    struct producer_fields old = p->fields;
    p->fields.generation = fields->generation;
    p->fields.used_ms = fields->used_ms;
    forget_through(p, fields->forgotten);
    recount_window(s, q, p, &old);
    record_change(s, q, p, change, &old);
    return p;
}

void
producer_delete(struct state *s, struct queue *q, const struct uuid *id)
{
    struct producer *p = producer_find(q, uuid7_sequence(id));
    if (p == NULL)
        return;
    if (s->snapshot != NULL)
        snapshot_touch_producer(s->snapshot, q, p);
    unlink_producer(s, q, p);
    record_change(s, q, p, PRODUCER_DELETED, &p->fields);
}

void
producer_add_publish(struct state *s, struct queue *q, const struct record_publish *publish)
{
    const struct producer_sequence *sequence = &publish->producer;
    struct producer *p = producer_find(q, sequence->producer);
    if (p == NULL || sequence->seq <= producer_last_seq(p))
        return;
    if (s->snapshot != NULL)
        snapshot_touch_producer(s->snapshot, q, p);
    struct producer_fields old = p->fields;
    p->fields.used_ms = publish->fields.received_ms;
    forget_through(p, sequence->forgotten);
    if (producer_window_size(p) == LIMIT_PRODUCER_WINDOW)
        forget_through(p, producer_window_at(p, 0)->seq);
    append(p, &(struct producer_publish){sequence->seq, publish->id});
    recount_window(s, q, p, &old);
    record_change(s, q, p, PRODUCER_UPDATED, &old);
}

void
producer_undo(struct state *s, const struct undo_record *undo)
{
    struct queue *q = undo->producer.queue;
    struct producer *p = undo->producer.producer;
    if (undo->producer.change == PRODUCER_DELETED) {
        insert(s, q, p);
    } else if (undo->producer.change == PRODUCER_CREATED) {
        unlink_producer(s, q, p);
        producer_free(p);
    } else {
        struct producer_fields undone = p->fields;
        p->fields = undo->producer.old;
        recount_window(s, q, p, &undone);
    }
}

void
producer_commit_undo(const struct undo_record *undo)
{
    commit_change(undo->producer.producer, undo->producer.change, undo->producer.first);
}

/* --- Digest, check and snapshot --- */

uint64_t
digest_producer(const struct queue *q, const struct producer *p)
{
    uint64_t h = digest_mix(DIGEST_SEED, q->number);
    h = digest_mix(digest_mix_id(h, &p->id), p->fields.generation);
    h = digest_mix(digest_mix(h, p->fields.used_ms), p->fields.forgotten);
    h = digest_mix(digest_mix(h, p->account), producer_window_size(p));
    for (uint32_t i = 0; i < producer_window_size(p); i++) {
        const struct producer_publish *publish = producer_window_at(p, i);
        h = digest_mix_id(digest_mix(h, publish->seq), &publish->id);
    }
    return h;
}

const char *
producers_find_fault(const struct queue *q)
{
    uint64_t bytes = 0;
    for (const struct producer *p = NULL; (p = producer_next(q, p)) != NULL;) {
        uint32_t size = producer_window_size(p);
        uint32_t used = p->fields.end - p->retained;
        if (size > LIMIT_PRODUCER_WINDOW || size > used || used > p->capacity)
            return "a producer's window is too large or lies outside its ring buffer";
        uint64_t last = p->fields.forgotten;
        for (uint32_t i = 0; i < size; i++) {
            if (producer_window_at(p, i)->seq <= last)
                return "the sequence numbers of a producer do not increase";
            last = producer_window_at(p, i)->seq;
        }
        bytes += PRODUCER_COST_BYTES + window_bytes(&p->fields);
    }
    return bytes == q->producers_bytes ? NULL : "the memory counter of the producers is wrong";
}

void
snapshot_producer_put(struct bytes *out, const struct producer *p)
{
    const struct producer_fields *f = &p->fields;
    record_producer_put(
        out, &(struct record_producer){p->id, f->generation, f->used_ms, f->forgotten, p->account});
    for (uint32_t i = 0; i < producer_window_size(p); i++) {
        bytes_put_u64(out, producer_window_at(p, i)->seq);
        bytes_put(out, producer_window_at(p, i)->id.b, UUID_SIZE);
    }
}

enum status
snapshot_producer_get(struct state *s, struct queue *q, struct reader *r, uint64_t *digest)
{
    struct record_producer fields;
    record_producer_get(r, &fields);
    if (r->bad || q == NULL || !record_producer_is_valid(&fields) ||
        producer_find(q, uuid7_sequence(&fields.id)) != NULL)
        return ST_CORRUPT;
    struct producer *p = producer_new(&fields);
    p->fields = (struct producer_fields){
        .generation = fields.generation, .used_ms = fields.used_ms, .forgotten = fields.forgotten};
    while (reader_left(r) > 0) {
        struct producer_publish publish = {.seq = read_u64(r)};
        read_copy(r, publish.id.b, UUID_SIZE);
        if (r->bad || publish.seq <= producer_last_seq(p) || publish.seq > LIMIT_PRODUCER_SEQ ||
            producer_window_size(p) == LIMIT_PRODUCER_WINDOW) {
            producer_free(p);
            return ST_CORRUPT;
        }
        append(p, &publish);
    }
    insert(s, q, p);
    *digest += digest_producer(q, p);
    return ST_OK;
}
