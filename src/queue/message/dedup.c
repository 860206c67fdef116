/* Indexes deduplication ids by value for lookup, and by message id for expiry. */
#include "queue/message/dedup.h"

#include "base/mem.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

/* How long a queue may keep using its previous dedup-scope after that setting changes. */
#define SCOPE_CHANGE_MS 60000
/* The first byte of the id that dedup_scoped_id() derives from a deduplication id and a message
 * key. UTF-8 text never contains this byte. */
#define SCOPED_MARK     0xff

static struct dedup *
in_order(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct dedup, in_order);
}

static int
compare_id(const void *key, const struct tree_node *node)
{
    return uuid_compare(key, &CONTAINER_OF(node, struct dedup, in_order)->id);
}

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    return compare_id(&CONTAINER_OF(a, struct dedup, in_order)->id, b);
}

static bool
has_bytes(const void *key, const struct map_node *node)
{
    const struct dedup *d = CONTAINER_OF(node, struct dedup, in_dedups);
    return slice_equal(*(const struct slice *)key, slice_of(d->bytes, d->size));
}

void
dedups_init(struct queue *q)
{
    map_init(&q->dedups);
    tree_init(&q->dedup_order, compare_nodes);
}

void
dedups_fini(struct queue *q)
{
    struct map_node *node;
    while ((node = map_any(&q->dedups)) != NULL) {
        struct dedup *d = CONTAINER_OF(node, struct dedup, in_dedups);
        map_remove(&q->dedups, node);
        account_add(q->accounts, d->account, ACCOUNT_DEDUPS, -(uint64_t)DEDUP_COST_BYTES);
        mem_free(d);
    }
    map_fini(&q->dedups);
}

/* --- Lookups --- */

const struct dedup *
dedup_lookup(const struct queue *q, struct slice id)
{
    struct map_node *node = map_find(&q->dedups, map_hash(id.data, id.size), &id, has_bytes);
    return node == NULL ? NULL : CONTAINER_OF(node, struct dedup, in_dedups);
}

static bool
is_over(const struct queue *q, const struct dedup *d, uint64_t now_ms)
{
    return d->received_ms + 1000 * q->settings[SETTING_DEDUP_WINDOW_SECS] <= now_ms;
}

const struct dedup *
dedup_find(const struct queue *q, struct slice id, uint64_t now_ms)
{
    const struct dedup *d = dedup_lookup(q, id);
    return d == NULL || is_over(q, d, now_ms) ? NULL : d;
}

static bool
is_scope_key(const struct queue *q, uint64_t now_ms)
{
    const struct dedup *last = now_ms < q->changed_ms + SCOPE_CHANGE_MS ? dedup_last(q) : NULL;
    if (last == NULL || is_over(q, last, now_ms))
        return q->settings[SETTING_DEDUP_SCOPE] == DEDUP_SCOPE_KEY;
    return last->size == DEDUP_SCOPED_BYTES && last->bytes[0] == SCOPED_MARK;
}

struct slice
dedup_scoped_id(const struct queue *q,
                struct slice id,
                struct slice key,
                uint64_t now_ms,
                uint8_t buffer[DEDUP_SCOPED_BYTES])
{
    if (id.size == 0 || !is_scope_key(q, now_ms))
        return id;
    /* The hash need not resist attacks, because a publisher can already suppress any message by
     * using its id. */
    buffer[0] = SCOPED_MARK;
    put_u64(buffer + 1, digest_mix_bytes(digest_mix_bytes(DIGEST_SEED, key), id));
    put_u64(buffer + 9, digest_mix_bytes(digest_mix_bytes(DIGEST_FACTOR, id), key));
    return slice_of(buffer, DEDUP_SCOPED_BYTES);
}

uint32_t
dedups_count_expired(const struct queue *q, uint64_t now_ms, uint32_t max)
{
    uint32_t count = 0;
    const struct tree_node *node = tree_first(&q->dedup_order);
    for (; node != NULL && count < max; node = tree_next(node), count++)
        if (!is_over(q, in_order(node), now_ms))
            break;
    return count;
}

uint32_t
dedups_until(const struct queue *q, const struct uuid *id, uint32_t max)
{
    uint32_t count = 0;
    const struct tree_node *node = tree_first(&q->dedup_order);
    for (; node != NULL && count < max; node = tree_next(node), count++)
        if (uuid_compare(&in_order(node)->id, id) > 0)
            break;
    return count;
}

const struct dedup *
dedup_last(const struct queue *q)
{
    return in_order(tree_last(&q->dedup_order));
}

struct dedup *
dedup_next(const struct queue *q, const struct uuid *after)
{
    return in_order(after == NULL ? tree_first(&q->dedup_order)
                                  : tree_lower(&q->dedup_order, after, true, compare_id));
}

/* --- Index maintenance --- */

/* Allocates an entry with a copy of the deduplication id `dedup`. `id` is the id of its message. */
static struct dedup *
dedup_new(struct slice dedup, const struct uuid *id, uint64_t received_ms)
{
    assert(dedup.size > 0 && dedup.size <= DEDUP_BYTES);
    struct dedup *d = mem_calloc(1, sizeof *d + dedup.size);
    d->id = *id;
    d->received_ms = received_ms;
    d->size = (uint8_t)dedup.size;
    memcpy(d->bytes, dedup.data, dedup.size);
    return d;
}

void
dedup_insert(struct state *s, struct queue *q, struct dedup *d)
{
    map_insert(&q->dedups, &d->in_dedups, map_hash(d->bytes, d->size));
    tree_insert(&q->dedup_order, &d->in_order);
    s->dedups++;
    account_add(&s->accounts, d->account, ACCOUNT_DEDUPS, DEDUP_COST_BYTES);
}

void
dedup_remove(struct state *s, struct queue *q, struct dedup *d)
{
    map_remove(&q->dedups, &d->in_dedups);
    tree_remove(&q->dedup_order, &d->in_order);
    s->dedups--;
    account_add(&s->accounts, d->account, ACCOUNT_DEDUPS, -(uint64_t)DEDUP_COST_BYTES);
}

/* --- State operations --- */

static void
undo_change(struct state *s, struct queue *q, struct dedup *d, bool is_new)
{
    struct undo_record *undo = undo_log_add(s, UNDO_DEDUP);
    if (undo != NULL) {
        undo->dedup.queue = q;
        undo->dedup.dedup = d;
        undo->dedup.is_new = is_new;
    } else if (!is_new) {
        mem_free(d);
    }
}

static void
forget(struct state *s, struct queue *q, struct dedup *d)
{
    if (s->snapshot != NULL)
        snapshot_touch_dedup(s->snapshot, q, d);
    dedup_remove(s, q, d);
    undo_change(s, q, d, false);
}

void
dedup_add(struct state *s, struct queue *q, const struct record_publish *publish)
{
    assert(publish->fields.durability > 0 &&
           "a durability-0 message cannot have a deduplication id");
    const struct dedup *old = dedup_lookup(q, publish->dedup);
    if (old != NULL)
        forget(s, q, (struct dedup *)old);
    else if (q->dedups.count >= DEDUPS_MAX)
        forget(s, q, dedup_next(q, NULL));
    struct dedup *d = dedup_new(publish->dedup, &publish->id, publish->fields.received_ms);
    d->account = publish->fields.account;
    /* Excludes the id from a snapshot in progress. */
    d->snapshot_generation = s->snapshot_generation;
    dedup_insert(s, q, d);
    undo_change(s, q, d, true);
}

void
dedups_forget(struct state *s, struct queue *q, uint32_t count)
{
    assert(count <= q->dedups.count && "the record removes more deduplication ids than exist");
    for (; count > 0; count--)
        forget(s, q, dedup_next(q, NULL));
}

/* --- Digest and snapshot --- */

uint64_t
digest_dedup(const struct queue *q, const struct dedup *d)
{
    uint64_t h = digest_mix_id(digest_mix(DIGEST_SEED, q->number), &d->id);
    h = digest_mix(digest_mix(h, d->received_ms), d->account);
    return digest_mix_bytes(h, slice_of(d->bytes, d->size));
}

void
snapshot_dedup_put(struct bytes *out, const struct queue *q, const struct dedup *d)
{
    queue_number_put(out, q->number);
    bytes_put(out, d->id.b, UUID_SIZE);
    bytes_put_u64(out, d->received_ms);
    bytes_put_u64(out, d->account);
    bytes_put(out, d->bytes, d->size);
}

enum status
snapshot_dedup_get(struct state *s, struct reader *r, uint64_t *digest)
{
    struct uuid id;
    struct queue *q = state_queue(s, queue_number_read(r));
    read_copy(r, id.b, UUID_SIZE);
    uint64_t received_ms = read_u64(r);
    uint64_t account = read_u64(r);
    struct slice bytes = read_slice(r, reader_left(r));
    if (r->bad || q == NULL || received_ms >= RECORD_TIME_LIMIT || account > ACCOUNT_ID_MAX ||
        bytes.size == 0 || bytes.size > DEDUP_BYTES || q->dedups.count >= DEDUPS_MAX ||
        dedup_lookup(q, bytes) != NULL || tree_find(&q->dedup_order, &id, compare_id) != NULL)
        return ST_CORRUPT;
    struct dedup *d = dedup_new(bytes, &id, received_ms);
    d->account = account;
    dedup_insert(s, q, d);
    *digest += digest_dedup(q, d);
    return ST_OK;
}
