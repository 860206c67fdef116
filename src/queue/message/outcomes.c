/* Stores outcomes in chunks. Rows of a fixed size fill a chunk from its start, and their texts fill
 * it from its end. A row refers to a text by its distance from the end, so rows can share a text,
 * and a chunk is encoded by omitting the free space in its middle.
 *
 * A text is freed only with its chunk, so an erasure overwrites it. A chunk can be left without rows.
 *
 * A tombstone is a row whose message id is zero, and whose job id is a hash in hexadecimal. It hides
 * the older outcomes for that job id from outcomes_find_job(). All other readers skip it. */
#include "queue/message/outcomes.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "queue/message/ledger.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <assert.h>
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#define BUDGET_DIVISOR 32
#ifndef BUDGET_MIN_BYTES /* The model test lowers it. */
#define BUDGET_MIN_BYTES (256u << 10)
#endif
#define CHUNK_MIN_BYTES 192
#define CHUNK_MAX_BYTES 4096
#define MALLOC_BYTES    24 /* The allocator's overhead for each object. */
#define TEXT_SIZE_BYTES 2
/* A new text is compared with those of this many preceding rows. */
#define SHARING_ROWS    8
#define FLAG_VOLATILE   0x80u
#define FLAG_OTHER_ID 0x40u /* The row has a publisher's id, but is not the outcome of a job id. */
#define DEAD_REASON_MASK 0x3fu
#define TOMBSTONE_BYTES  ((size_t)2 * JOB_HASH_BYTES)

/* See choose_victim(). */
#define SMALL_SHARE_BYTES (256u << 10)
#define OLD_AGE_MS        (UINT64_C(7) * 24 * 3600 * 1000)
#define VICTIM_SAMPLES    8

/* The offsets of a row's fields, which follow the message id. */
enum {
    ROW_REMOVAL = UUID_SIZE,
    ROW_FLAGS = 17, /* The dead reason and the flags. The time follows in 48 bits. */
    ROW_DURATION = 24,
    ROW_ATTEMPTS = 28,
    ROW_TEXTS = 32,
    ROW_BYTES = ROW_TEXTS + 2 * OUTCOME_TEXTS,
};

_Static_assert(PUBLISHER_ID_BYTES <= LIMIT_REASON_BYTES, "an id must fit in a text");

struct outcome_chunk {
    struct outcome_chunk *older;
    struct outcome_chunk *newer;
    uint64_t serial;   /* Unique within the state, and above 0. */
    uint64_t since_ms; /* The queue's horizon when this chunk is its oldest. */
    uint32_t size_bytes;
    uint32_t row_bytes;
    uint32_t text_bytes;
    uint8_t data[];
};

/* The outcomes of a queue. It has at least one chunk. */
struct queue_outcomes {
    struct heap_node in_victims;
    struct queue *queue;
    struct outcome_chunk *oldest;
    struct outcome_chunk *newest;
    uint64_t chunk_bytes;
    /* What the snapshot in progress has yet to write: the chunks from `unwritten`, which may be
     * NULL, up to last_row_bytes of the chunk with the number last_serial. */
    const struct outcome_chunk *unwritten;
    uint64_t last_serial;
    uint32_t last_row_bytes;
};

#define QUEUE_OUTCOMES_COST_BYTES (sizeof(struct queue_outcomes) + MALLOC_BYTES)

/* --- Rows --- */

static uint64_t
row_at_ms(const uint8_t *row)
{
    return get_u64(row + ROW_REMOVAL) >> 16;
}

static uint16_t
row_text(const uint8_t *row, size_t which)
{
    return get_u16(row + ROW_TEXTS + 2 * which);
}

static struct slice
text_at(const struct outcome_chunk *c, uint16_t distance)
{
    const uint8_t *at = c->data + c->size_bytes - distance;
    return distance == 0 ? slice_of(NULL, 0) : slice_of(at + TEXT_SIZE_BYTES, get_u16(at));
}

static struct slice
row_job_id(const struct outcome_chunk *c, const uint8_t *row)
{
    return text_at(c,
                   row[ROW_FLAGS] & FLAG_OTHER_ID ? 0 : row_text(row, OUTCOME_TEXT_PUBLISHER_ID));
}

static void
read_row(const struct outcome_chunk *c, const uint8_t *row, struct message_outcome *o)
{
    memcpy(o->id.b, row, UUID_SIZE);
    o->removal = row[ROW_REMOVAL];
    o->dead_reason = row[ROW_FLAGS] & DEAD_REASON_MASK;
    o->is_volatile = (row[ROW_FLAGS] & FLAG_VOLATILE) != 0;
    o->at_ms = row_at_ms(row);
    o->duration_ms = get_u32(row + ROW_DURATION);
    o->attempts = get_u32(row + ROW_ATTEMPTS);
    for (size_t which = 0; which < OUTCOME_TEXTS; which++)
        o->texts[which] = text_at(c, row_text(row, which));
    o->has_job_id = row_job_id(c, row).size > 0;
}

static bool
is_tombstone(const uint8_t *row)
{
    return get_u64(row) == 0 && get_u64(row + sizeof(uint64_t)) == 0;
}

static struct slice
tombstone_text(const uint8_t *hash, char buffer[TOMBSTONE_BYTES])
{
    for (size_t i = 0; i < TOMBSTONE_BYTES; i++)
        buffer[i] = "0123456789abcdef"[i % 2 == 0 ? hash[i / 2] >> 4 : hash[i / 2] & 15];
    return slice_of(buffer, TOMBSTONE_BYTES);
}

static inline bool
has_space(const struct outcome_chunk *c, size_t size_bytes)
{
    return c->row_bytes + c->text_bytes + size_bytes <= c->size_bytes;
}

/* Stores a text that is not empty, and returns its distance from the chunk's end. */
static inline uint16_t
put_new_text(struct outcome_chunk *c, struct slice text)
{
    c->text_bytes += TEXT_SIZE_BYTES + (uint32_t)text.size;
    uint8_t *at = c->data + c->size_bytes - c->text_bytes;
    put_u16(at, (uint16_t)text.size);
    memcpy(at + TEXT_SIZE_BYTES, text.data, text.size);
    return (uint16_t)c->text_bytes;
}

/* Works like put_new_text(), but shares the text of a recent row, and returns 0 for an empty text. */
static uint16_t
put_text(struct outcome_chunk *c, size_t which, struct slice text)
{
    if (text.size == 0)
        return 0;
    /* outcomes_amend() passes the texts of the row that it replaces. */
    uintptr_t from_end = (uintptr_t)(c->data + c->size_bytes) - (uintptr_t)text.data;
    if (from_end <= c->text_bytes && text.size <= from_end)
        return (uint16_t)(from_end + TEXT_SIZE_BYTES);
    for (size_t back = 1; back <= SHARING_ROWS && back * ROW_BYTES <= c->row_bytes; back++) {
        uint16_t distance = row_text(c->data + c->row_bytes - back * ROW_BYTES, which);
        if (slice_equal(text_at(c, distance), text))
            return distance;
    }
    return put_new_text(c, text);
}

static inline const uint8_t *
next_row(struct outcome_walk *walk)
{
    const struct queue *q = walk->queue;
    while (walk->chunk == NULL || walk->left == 0) {
        if (q->outcomes == NULL || walk->chunk == q->outcomes->oldest)
            return NULL;
        walk->chunk = walk->chunk == NULL ? q->outcomes->newest : walk->chunk->older;
        walk->left = walk->chunk->row_bytes;
        *q->work_steps += WORK_VISIT_STEPS;
    }
    *q->work_steps += 1;
    walk->left -= ROW_BYTES;
    return walk->chunk->data + walk->left;
}

/* --- Chunks and the budget --- */

static uint64_t
chunk_cost_bytes(const struct outcome_chunk *c)
{
    return sizeof *c + c->size_bytes + MALLOC_BYTES;
}

static uint64_t
chunk_end_ms(const struct outcome_chunk *c)
{
    return c->row_bytes == 0 ? c->since_ms : row_at_ms(c->data + c->row_bytes - ROW_BYTES);
}

/* Limits a time to the present, because an imported chunk can contain any time. */
static uint64_t
not_in_future_ms(const struct state *s, uint64_t time_ms)
{
    return min_u64(time_ms,
                   max_u64(s->timestamp_ms, max_u64(s->outcomes.entry_ms, s->outcomes.clock_ms)));
}

/* Sorts the queues by the size of their full chunks, and those without any by age. */
static void
update_victims(struct state *s, struct queue_outcomes *all)
{
    const uint64_t middle = UINT32_MAX;
    uint64_t full_bytes = all->chunk_bytes - chunk_cost_bytes(all->newest);
    uint64_t end_ms = all->newest->row_bytes == 0 ? UINT64_MAX : chunk_end_ms(all->newest);
    heap_remove(&s->outcomes.victims, &all->in_victims);
    heap_insert(&s->outcomes.victims, &all->in_victims,
                full_bytes > 0 ? middle - full_bytes : middle + not_in_future_ms(s, end_ms));
}

/* A negated size_bytes releases the memory. */
static void
charge(const struct queue *q, uint64_t size_bytes)
{
    q->state->outcomes.used_bytes += size_bytes;
    q->tenant->outcome_bytes += (uint32_t)size_bytes;
}

static struct outcome_chunk *
add_chunk(struct queue *q, size_t size_bytes, uint64_t since_ms)
{
    struct state *s = q->state;
    if (q->outcomes == NULL) {
        q->outcomes = mem_calloc(1, sizeof *q->outcomes);
        q->outcomes->queue = q;
        charge(q, QUEUE_OUTCOMES_COST_BYTES);
    }
    struct queue_outcomes *all = q->outcomes;
    struct outcome_chunk *c = mem_alloc(sizeof *c + size_bytes);
    *c = (struct outcome_chunk){.older = all->newest,
                                .serial = ++s->outcomes.last_serial,
                                .since_ms = since_ms,
                                .size_bytes = (uint32_t)size_bytes};
    *(c->older == NULL ? &all->oldest : &c->older->newer) = c;
    all->newest = c;
    all->chunk_bytes += chunk_cost_bytes(c);
    charge(q, chunk_cost_bytes(c));
    update_victims(s, all);
    return c;
}

static void
free_chunk(struct queue *q, struct outcome_chunk *c)
{
    struct state *s = q->state;
    struct queue_outcomes *all = q->outcomes;
    *(c == all->oldest ? &all->oldest : &c->older->newer) = c->newer;
    *(c == all->newest ? &all->newest : &c->newer->older) = c->older;
    all->chunk_bytes -= chunk_cost_bytes(c);
    charge(q, -chunk_cost_bytes(c));
    mem_free(c);
    if (all->oldest != NULL) {
        update_victims(s, all);
        return;
    }
    heap_remove(&s->outcomes.victims, &all->in_victims);
    charge(q, -(uint64_t)QUEUE_OUTCOMES_COST_BYTES);
    mem_free(all);
    q->outcomes = NULL;
}

void
outcomes_free(struct queue *q)
{
    while (q->outcomes != NULL)
        free_chunk(q, q->outcomes->oldest);
}

static void
evict(struct state *s, struct queue *q)
{
    const struct queue_outcomes *all = q->outcomes;
    if (s->snapshot != NULL && !q->is_deleted)
        snapshot_touch_queue(s->snapshot, q);
    if (s->snapshot != NULL && q->snapshot_generation == s->snapshot_generation &&
        all->unwritten == all->oldest)
        (void)snapshot_write_outcomes(s->snapshot, q);
    if (all->oldest == all->newest)
        s->outcomes.horizon_ms =
            max_u64(s->outcomes.horizon_ms, not_in_future_ms(s, chunk_end_ms(all->oldest)));
    free_chunk(q, all->oldest);
}

/* Returns the queue that has the most, unless so many queues have outcomes that its share is small.
 * A queue with an old chunk is then preferred, and next a queue of a tenant that has more than half
 * of the budget. Such queues matter only if they are numerous, so a few samples find one. */
static struct queue *
choose_victim(const struct state *s)
{
    const struct node_outcomes *node = &s->outcomes;
    const struct queue_outcomes *victim =
        CONTAINER_OF(heap_first(&node->victims), struct queue_outcomes, in_victims);
    if (victim->chunk_bytes > SMALL_SHARE_BYTES)
        return victim->queue;
    uint64_t old_ms = excess_u64(not_in_future_ms(s, UINT64_MAX), OLD_AGE_MS);
    uint64_t hash = digest_mix(node->last_serial, node->used_bytes);
    for (uint64_t i = 0; i < VICTIM_SAMPLES; i++) {
        struct heap_node *at = node->victims.nodes[digest_mix(hash, i) % node->victims.count];
        const struct queue_outcomes *sample = CONTAINER_OF(at, struct queue_outcomes, in_victims);
        const struct tenant *t = sample->queue->tenant;
        if (chunk_end_ms(sample->oldest) < old_ms)
            return sample->queue;
        if (t->outcome_bytes > node->used_bytes / 2 &&
            (t != victim->queue->tenant || at->at < victim->in_victims.at))
            victim = sample;
    }
    return victim->queue;
}

static void
enforce_budget(struct state *s)
{
    while (s->outcomes.used_bytes > s->outcomes.budget_bytes)
        evict(s, choose_victim(s));
}

static void
enforce_limits(struct queue *q)
{
    while (q->outcomes != NULL && q->outcomes->chunk_bytes > OUTCOMES_QUEUE_MAX_BYTES)
        evict(q->state, q);
    enforce_budget(q->state);
}

void
outcomes_set_budget(struct state *s, uint64_t messages_bytes)
{
    uint64_t share_bytes = messages_bytes == 0 ? UINT64_MAX : messages_bytes / BUDGET_DIVISOR;
    s->outcomes.budget_bytes = clamp_u64(share_bytes, BUDGET_MIN_BYTES, OUTCOMES_NODE_MAX_BYTES);
    enforce_budget(s);
}

uint64_t
outcomes_horizon_ms(const struct queue *q)
{
    return q->outcomes != NULL ? q->outcomes->oldest->since_ms
                               : max_u64(q->created_ms, q->state->outcomes.horizon_ms);
}

/* --- Adding --- */

/* Appends a row with the first ROW_TEXTS bytes of `fields`, and returns it. The caller must then
 * call enforce_limits(). */
static const uint8_t *
append(struct queue *q, const uint8_t *fields, const struct slice texts[OUTCOME_TEXTS])
{
    const struct queue_outcomes *all = q->outcomes;
    size_t size_bytes = ROW_BYTES;
    for (size_t which = 0; which < OUTCOME_TEXTS; which++) {
        assert(texts[which].size <= LIMIT_REASON_BYTES);
        size_bytes += TEXT_SIZE_BYTES + texts[which].size;
    }
    size_t min_bytes = max_u64(size_bytes, CHUNK_MIN_BYTES);
    struct outcome_chunk *c =
        all == NULL ? add_chunk(q, min_bytes, outcomes_horizon_ms(q)) : all->newest;
    if (!has_space(c, size_bytes))
        c = add_chunk(q, clamp_u64(q->outcomes->chunk_bytes / 4, min_bytes, CHUNK_MAX_BYTES),
                      chunk_end_ms(c));
    uint8_t *row = c->data + c->row_bytes;
    memmove(row, fields, ROW_TEXTS);
    for (size_t which = 0; which < OUTCOME_TEXTS; which++)
        put_u16(row + ROW_TEXTS + 2 * which, put_text(c, which, texts[which]));
    c->row_bytes += ROW_BYTES;
    return row;
}

/* Returns the time of the message's last delivery, or 0 if it is unknown. */
static inline uint64_t
last_delivery_ms(const struct message *m)
{
    for (uint8_t i = m->history == NULL ? 0 : m->history->count; i > 0; i--)
        if (msg_history_is_delivery(m->history->events[i - 1].kind))
            return m->history->events[i - 1].at_ms;
    return m->deliveries == 1 ? m->delivery.first_ms : 0;
}

/* Writes the first ROW_TEXTS bytes of a row, and adds an ack's duration to the queue's totals. */
static inline __attribute__((always_inline)) void
measure(const struct state *s,
        const struct message *m,
        uint8_t removal,
        uint8_t dead_reason,
        uint8_t *row)
{
    bool is_volatile = m->fields.durability == 0;
    uint64_t at_ms = is_volatile ? s->outcomes.clock_ms : s->outcomes.entry_ms;
    uint64_t flags = dead_reason | (is_volatile ? FLAG_VOLATILE : 0);
    bool ends_delivery =
        m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED || removal == REMOVED_ACKED;
    uint64_t delivered_ms = ends_delivery ? last_delivery_ms(m) : 0;
    uint64_t attempts = message_own_deliveries(m);
    uint64_t duration_ms = OUTCOMES_NO_DURATION;
    if (delivered_ms != 0) {
        duration_ms = min_u64(excess_u64(at_ms, delivered_ms), OUTCOMES_NO_DURATION - 1);
        if (removal == REMOVED_ACKED && s->leader != NULL)
            m->queue->totals.handler_ms += duration_ms;
    }
    memcpy(row, m->id.b, UUID_SIZE);
    /* GCC would compile put_u64() of this value to eight stores. */
    uint64_t packed = htole64(at_ms << 16 | flags << 8 | removal);
    memcpy(row + ROW_REMOVAL, &packed, sizeof packed);
    put_u64(row + ROW_DURATION, attempts << 32 | duration_ms);
}

static struct slice
last_error_of(const struct message *m)
{
    return m->history == NULL || msg_history_has_snooze_text(m) ? slice_of(NULL, 0)
                                                                : msg_history_text(m);
}

/* An imported or corrupt message can have a job id that is not text. */
struct slice
outcome_publisher_id(const struct message *m, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    const struct message_fields *f = &m->fields;
    if (f->job_size > 0)
        return publisher_id_text(job_id_text(message_job_id(m)), buffer);
    const uint8_t *key = m->body->data + f->body_size;
    const struct publisher_id_source source = {
        .body = slice_of(m->body->data, m->is_damaged ? 0 : f->body_size),
        .attributes = slice_of(key + f->key_size, f->attributes_size),
        .key = slice_of(key, f->key_size),
        .body_type = f->type,
        .attributes_kind = f->attributes_kind,
    };
    return publisher_id_choose(&source, buffer);
}

/* Returns the flag for a row with a publisher's id. A message that has given up its job id must not
 * supersede the outcome of a later owner. */
static inline uint8_t
id_flag_of(const struct message *m)
{
    bool is_owner =
        m->fields.job_size > 0 && m->state != MESSAGE_DEAD && !m->delivery.has_lost_job_id;
    return is_owner ? 0 : FLAG_OTHER_ID;
}

static __attribute__((noinline)) void
add_with_texts(struct state *s,
               const struct message *m,
               uint8_t removal,
               uint8_t dead_reason,
               struct slice publisher_id)
{
    struct queue *q = m->queue;
    struct session *x = m->state == MESSAGE_UNACKED ? m->consumer : NULL;
    const struct slice texts[OUTCOME_TEXTS] = {
        [OUTCOME_TEXT_CONSUMER] = x == NULL ? slice_of(NULL, 0) : session_name(x),
        [OUTCOME_TEXT_ERROR] = last_error_of(m),
        [OUTCOME_TEXT_PUBLISHER_ID] = publisher_id,
    };
    uint8_t fields[ROW_TEXTS];
    measure(s, m, removal, dead_reason, fields);
    if (publisher_id.size > 0)
        fields[ROW_FLAGS] |= id_flag_of(m);
    const uint8_t *row = append(q, fields, texts);
    if (x != NULL) {
        x->name_chunk = q->outcomes->newest->serial;
        x->name_distance = row_text(row, OUTCOME_TEXT_CONSUMER);
    }
    enforce_limits(q);
}

/* Most outcomes have no error, and a consumer's name that an earlier ack has stored. */
void
outcomes_add(struct state *s, const struct message *m, uint8_t removal, uint8_t dead_reason)
{
    const struct queue_outcomes *all = m->queue->outcomes;
    uint8_t buffer[PUBLISHER_ID_BYTES];
    bool is_bare = m->body->size == m->fields.body_size && m->fields.type != BODY_AMQP;
    const struct slice id = is_bare ? slice_of(NULL, 0) : outcome_publisher_id(m, buffer);
    if (all == NULL || removal != REMOVED_ACKED || m->state != MESSAGE_UNACKED ||
        m->history != NULL || m->consumer->name_chunk != all->newest->serial ||
        !has_space(all->newest, ROW_BYTES + TEXT_SIZE_BYTES + id.size)) {
        add_with_texts(s, m, removal, dead_reason, id);
        return;
    }
    struct outcome_chunk *c = all->newest;
    uint8_t *row = c->data + c->row_bytes;
    uint16_t name_distance = m->consumer->name_distance;
    c->row_bytes += ROW_BYTES;
    measure(s, m, REMOVED_ACKED, 0, row);
    memset(row + ROW_TEXTS, 0, ROW_BYTES - ROW_TEXTS);
    put_u16(row + ROW_TEXTS, name_distance);
    if (id.size > 0) {
        row[ROW_FLAGS] |= id_flag_of(m);
        put_u16(row + ROW_TEXTS + 2 * (size_t)OUTCOME_TEXT_PUBLISHER_ID, put_new_text(c, id));
    }
}

void
outcomes_add_paged(struct queue *q,
                   const struct uuid *id,
                   enum removal_reason removal,
                   uint32_t attempts,
                   struct slice job_id)
{
    uint8_t fields[ROW_TEXTS] = {0};
    memcpy(fields, id->b, UUID_SIZE);
    put_u64(fields + ROW_REMOVAL, q->state->outcomes.entry_ms << 16 | removal);
    put_u32(fields + ROW_DURATION, OUTCOMES_NO_DURATION);
    put_u32(fields + ROW_ATTEMPTS, attempts);
    (void)append(q, fields, (struct slice[OUTCOME_TEXTS]){[OUTCOME_TEXT_PUBLISHER_ID] = job_id});
    struct undo_record *undo = undo_log_add(q->state, UNDO_PAGED_OUTCOME);
    if (undo != NULL)
        undo->outcomes.queue = q;
    enforce_limits(q);
}

void
outcomes_hide_job(struct queue *q, const uint8_t *hash)
{
    char buffer[TOMBSTONE_BYTES];
    if (q->outcomes == NULL)
        return;
    if (q->state->snapshot != NULL)
        snapshot_touch_queue(q->state->snapshot, q);
    outcomes_add_paged(q, &(struct uuid){{0}}, REMOVED_DELETED, 0, tombstone_text(hash, buffer));
}

/* Removes the newest row and returns it, or returns NULL if there is none. */
static const uint8_t *
pop(const struct queue *q)
{
    struct outcome_chunk *c = q->outcomes == NULL ? NULL : q->outcomes->newest;
    while (c != NULL && c->row_bytes == 0)
        c = c->older;
    if (c == NULL)
        return NULL;
    c->row_bytes -= ROW_BYTES;
    return c->data + c->row_bytes;
}

/* Frees the chunks that a rollback has emptied, which every later pop() would have to skip. Keeps
 * the oldest chunk for its horizon, and the chunks that a snapshot has selected. */
static void
free_emptied(struct queue *q)
{
    const struct queue_outcomes *all;
    while ((all = q->outcomes) != NULL && all->newest != all->oldest &&
           all->newest->row_bytes == 0 && all->newest->serial > all->last_serial)
        free_chunk(q, all->newest);
}

void
outcomes_undo_add(struct queue *q)
{
    const uint8_t *row = pop(q);
    while (row != NULL && (row[ROW_FLAGS] & FLAG_VOLATILE) != 0)
        row = pop(q);
    free_emptied(q);
}

bool
outcomes_amend(struct queue *q, const struct uuid *id, enum outcome_text which, struct slice text)
{
    struct message_outcome o;
    struct outcome_walk walk = {.queue = q};
    const uint8_t *newest = next_row(&walk);
    if (newest == NULL || is_tombstone(newest))
        return false;
    read_row(walk.chunk, newest, &o);
    if (uuid_compare(&o.id, id) != 0 || (!o.is_volatile && o.at_ms != q->state->outcomes.entry_ms))
        return false;
    const uint8_t *row = pop(q);
    assert(row != NULL);
    o.texts[which] = text;
    (void)append(q, row, o.texts);
    enforce_limits(q);
    return true;
}

/* --- Erasure --- */

#define ERASURES_MAX 65536

/* Selects the rows that have this message id or hash of a job id, and are not newer than until_ms. */
struct erasure {
    struct uuid key;
    uint64_t until_ms;
};

static int
compare_erasures_cb(const void *a, const void *b)
{
    const struct erasure *x = a, *y = b;
    int order = uuid_compare(&x->key, &y->key);
    return order != 0 ? order : compare_u64(x->until_ms, y->until_ms);
}

static int
compare_row_cb(const void *row, const void *erasure)
{
    const struct erasure *x = row, *y = erasure;
    int order = uuid_compare(&x->key, &y->key);
    return order != 0 ? order : x->until_ms > y->until_ms;
}

static void
sort_erasures(struct bytes *list)
{
    qsort(list->data, list->size / sizeof(struct erasure), sizeof(struct erasure),
          compare_erasures_cb);
}

/* Overwrites the texts to which no row refers. They stay valid, because a session may refer to one. */
static void
overwrite_unused_texts(struct outcome_chunk *c)
{
    bool is_used[CHUNK_MAX_BYTES + 1] = {}; /* For each byte, by its distance from the end. */
    for (const uint8_t *row = c->data; row < c->data + c->row_bytes; row += ROW_BYTES)
        for (size_t which = 0; which < OUTCOME_TEXTS; which++) {
            uint16_t distance = row_text(row, which);
            size_t size = distance == 0 ? 0 : TEXT_SIZE_BYTES + text_at(c, distance).size;
            memset(is_used + distance + 1 - size, true, size);
        }
    for (size_t distance = c->text_bytes; distance > TEXT_SIZE_BYTES;) {
        size_t size = text_at(c, (uint16_t)distance).size;
        for (distance -= TEXT_SIZE_BYTES; size > 0 && distance > 0; size--, distance--)
            if (!is_used[distance])
                c->data[c->size_bytes - distance] = '-';
    }
}

static struct erasure
job_erasure_of(const struct outcome_chunk *c, const uint8_t *row)
{
    struct erasure e = {.until_ms = row_at_ms(row)};
    put_u64(e.key.b, digest_mix_bytes(DIGEST_SEED, row_job_id(c, row)));
    return e;
}

/* Erases the rows that the sorted list selects by message id, and appends their job ids to `jobs`. If
 * `jobs` is NULL, the list selects by job id. */
static void
erase_rows(const struct queue *q, const struct bytes *list, struct bytes *jobs)
{
    for (struct outcome_chunk *c = q->outcomes->oldest; c != NULL; c = c->newer) {
        bool is_changed = false;
        for (uint8_t *row = c->data; row < c->data + c->row_bytes; row += ROW_BYTES) {
            struct erasure e = {.until_ms = row_at_ms(row)};
            memcpy(e.key.b, row, UUID_SIZE);
            if (jobs == NULL)
                e = job_erasure_of(c, row);
            if (is_tombstone(row) ||
                bsearch(&e, list->data, list->size / sizeof e, sizeof e, compare_row_cb) == NULL)
                continue;
            if (jobs != NULL && row_job_id(c, row).size > 0) {
                e = job_erasure_of(c, row);
                bytes_put(jobs, &e, sizeof e);
            }
            put_u16(row + ROW_TEXTS + 2 * (size_t)OUTCOME_TEXT_ERROR, 0);
            put_u16(row + ROW_TEXTS + 2 * (size_t)OUTCOME_TEXT_PUBLISHER_ID, 0);
            is_changed = true;
        }
        if (!is_changed)
            continue;
        overwrite_unused_texts(c);
        /* outcomes_amend() can move a row to a new chunk, and leave its texts behind. */
        for (struct outcome_chunk *o = c->older; o != NULL; o = o->row_bytes == 0 ? o->older : NULL)
            overwrite_unused_texts(o);
    }
}

void
outcomes_erase_noted(struct state *s)
{
    if (s->outcomes.erasures.size == 0)
        return;
    sort_erasures(&s->outcomes.erasures);
    for (size_t i = 0; i < s->outcomes.victims.count; i++) {
        const struct queue *q =
            CONTAINER_OF(s->outcomes.victims.nodes[i], struct queue_outcomes, in_victims)->queue;
        struct bytes jobs = {};
        erase_rows(q, &s->outcomes.erasures, &jobs);
        if (jobs.size == 0)
            continue;
        /* An earlier job with the same id would otherwise appear to be the last one. */
        sort_erasures(&jobs);
        erase_rows(q, &jobs, NULL);
        bytes_fini(&jobs);
    }
    bytes_fini(&s->outcomes.erasures);
}

void
outcomes_note_erasure(struct state *s, const struct message *m)
{
    const struct erasure e = {m->id, m->fields.durability == 0 ? s->outcomes.clock_ms
                                                               : s->outcomes.entry_ms};
    if (s->outcomes.erasures.size == ERASURES_MAX * sizeof e)
        outcomes_erase_noted(s);
    bytes_put(&s->outcomes.erasures, &e, sizeof e);
}

/* --- Reading --- */

bool
outcomes_next(struct outcome_walk *walk, struct message_outcome *ret_outcome)
{
    const uint8_t *row = next_row(walk);
    while (row != NULL && is_tombstone(row))
        row = next_row(walk);
    if (row == NULL)
        return false;
    *walk->queue->work_steps += OUTCOME_TEXTS;
    read_row(walk->chunk, row, ret_outcome);
    return true;
}

bool
outcomes_next_match(struct outcome_walk *walk,
                    const struct outcome_query *query,
                    struct message_outcome *ret_outcome)
{
    const uint8_t *row;
    while ((row = next_row(walk)) != NULL) {
        const struct slice id = text_at(walk->chunk, row_text(row, OUTCOME_TEXT_PUBLISHER_ID));
        *walk->queue->work_steps += 2;
        if ((slice_equal(id, query->publisher_id) ||
             (query->id != NULL && memcmp(row, query->id->b, UUID_SIZE) == 0)) &&
            !is_tombstone(row)) {
            read_row(walk->chunk, row, ret_outcome);
            return true;
        }
    }
    return false;
}

bool
outcomes_find(const struct queue *q, const struct uuid *id, struct message_outcome *ret_outcome)
{
    struct outcome_walk walk = {.queue = q};
    const uint8_t *row = next_row(&walk);
    while (row != NULL && memcmp(row, id->b, UUID_SIZE) != 0)
        row = next_row(&walk);
    if (row == NULL || is_tombstone(row))
        return false;
    read_row(walk.chunk, row, ret_outcome);
    return true;
}

bool
outcomes_find_job(const struct queue *q, struct slice job_id, struct message_outcome *ret_outcome)
{
    char buffer[TOMBSTONE_BYTES];
    const struct slice hash = tombstone_text(job_id.data, buffer);
    struct outcome_walk walk = {.queue = q};
    const uint8_t *row = next_row(&walk);
    while (row != NULL && !slice_equal(row_job_id(walk.chunk, row),
                                       is_tombstone(row) ? hash : job_id_text(job_id))) {
        *q->work_steps += 1;
        row = next_row(&walk);
    }
    if (row == NULL || is_tombstone(row))
        return false;
    read_row(walk.chunk, row, ret_outcome);
    /* The removal of a dead letter adds a row that does not own the job id. */
    const struct uuid id = ret_outcome->id;
    return ret_outcome->dead_reason == 0 || outcomes_find(q, &id, ret_outcome);
}

const char *
outcome_name(const struct message_outcome *outcome)
{
    if (outcome->removal >= REMOVAL_REASONS)
        return outcome->removal == REMOVED_CANCELLED ? "cancelled" : "replaced";
    return outcome->dead_reason != 0 ? "dead" : removal_reason_name(outcome->removal);
}

/* --- Encoding --- */

struct encoded_chunk {
    uint64_t since_ms;
    struct slice rows;
    struct slice texts;
    uint32_t crc;
};

static void
encode(const struct outcome_chunk *c, uint64_t row_bytes, struct bytes *out)
{
    size_t start = out->size;
    bytes_put_u64(out, c->since_ms);
    bytes_put_block(out, slice_of(c->data, row_bytes));
    bytes_put_block(out, slice_of(c->data + c->size_bytes - c->text_bytes, c->text_bytes));
    bytes_put_u32(out, crc32c(0, out->data + start, out->size - start));
}

static bool
decode(struct slice encoded, struct encoded_chunk *ret_chunk)
{
    struct reader r = reader_of(encoded);
    ret_chunk->since_ms = read_u64(&r);
    ret_chunk->rows = read_block(&r, CHUNK_MAX_BYTES);
    ret_chunk->texts = read_block(&r, CHUNK_MAX_BYTES - ret_chunk->rows.size);
    ret_chunk->crc = read_u32(&r);
    return reader_done(&r);
}

static bool
row_is_valid(const uint8_t *row, struct slice texts)
{
    for (size_t which = 0; which < OUTCOME_TEXTS; which++) {
        uint16_t distance = row_text(row, which);
        if (distance > texts.size)
            return false;
        struct reader r = reader_of(slice_after(texts, texts.size - distance));
        if (distance > 0 && !msg_history_is_text(read_slice(&r, read_u16(&r))))
            return false;
    }
    return row[ROW_REMOVAL] < OUTCOME_REMOVALS &&
           (row[ROW_FLAGS] & DEAD_REASON_MASK) < DEAD_REASONS;
}

bool
outcomes_are_valid(struct slice encoded)
{
    struct encoded_chunk in;
    if (!decode(encoded, &in) || in.since_ms >= RECORD_TIME_LIMIT ||
        in.rows.size % ROW_BYTES != 0 ||
        in.crc != crc32c(0, encoded.data, encoded.size - sizeof in.crc))
        return false;
    for (size_t at = 0; at < in.rows.size; at += ROW_BYTES)
        if (!row_is_valid(in.rows.data + at, in.texts))
            return false;
    return true;
}

void
outcomes_import(struct queue *q, struct slice encoded)
{
    struct encoded_chunk in;
    (void)decode(encoded, &in);
    struct outcome_chunk *c = add_chunk(q, in.rows.size + in.texts.size, in.since_ms);
    c->row_bytes = (uint32_t)in.rows.size;
    c->text_bytes = (uint32_t)in.texts.size;
    memcpy(c->data, in.rows.data, in.rows.size);
    memcpy(c->data + c->row_bytes, in.texts.data, in.texts.size);
    update_victims(q->state, q->outcomes);
    struct undo_record *undo = undo_log_add(q->state, UNDO_OUTCOMES);
    if (undo != NULL) {
        undo->outcomes.queue = q;
        undo->outcomes.count = c->row_bytes / ROW_BYTES;
    }
    enforce_limits(q);
}

void
outcomes_undo_import(struct queue *q, uint32_t count)
{
    for (; count > 0; count--)
        (void)pop(q);
    free_emptied(q);
}

bool
outcomes_export_next(struct outcome_walk *walk, struct bytes *out)
{
    const struct queue_outcomes *all = walk->queue->outcomes;
    if (all == NULL || walk->chunk == all->newest)
        return false;
    walk->chunk = walk->chunk == NULL ? all->oldest : walk->chunk->newer;
    encode(walk->chunk, walk->chunk->row_bytes, out);
    return true;
}

void
outcomes_snapshot_begin(struct queue *q)
{
    struct queue_outcomes *all = q->outcomes;
    if (all == NULL)
        return;
    all->unwritten = all->oldest;
    all->last_serial = all->newest->serial;
    all->last_row_bytes = all->newest->row_bytes;
}

bool
outcomes_snapshot_next(struct queue *q, struct bytes *out)
{
    struct queue_outcomes *all = q->outcomes;
    if (all == NULL || all->unwritten == NULL)
        return false;
    const struct outcome_chunk *c = all->unwritten;
    bool is_last = c->serial == all->last_serial;
    all->unwritten = is_last ? NULL : c->newer;
    encode(c, is_last ? min_u64(all->last_row_bytes, c->row_bytes) : c->row_bytes, out);
    return true;
}
