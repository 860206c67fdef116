/* Implements the map with chained buckets. The number of buckets is a power of two, and
 * the maximum load factor is 1.
 *
 * To grow, the map allocates an array of twice the size, which is cheap because the
 * system supplies zero pages. Each insert then moves MOVE_STEP old buckets. The next
 * doubling needs as many inserts as there are old buckets, so the move always finishes
 * first.
 *
 * A sparse map shrinks in the same way, with each removal moving old buckets. Every queue has its
 * own maps, so they would otherwise keep the sum of all the queues' peaks.
 *
 * Invariants: while `old` is set, a hash is in `old` if its old bucket index is at
 * least `moved`, and in `buckets` otherwise. A lookup therefore searches only one list.
 * All buckets below `any` are empty. */
#include "base/container/map.h"

#include "base/bytes.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

#define BUCKETS_FIRST      4
#define MOVE_STEP          4
/* A map with fewer nodes than 1/SPARSE_DIVISOR of its buckets keeps 1/SHRINK_DIVISOR of them. */
#define SPARSE_DIVISOR     16
#define SHRINK_DIVISOR     4
#define SHRINK_STEP        (2 * SPARSE_DIVISOR) /* The move ends before the map is sparse again. */
#define SHRINK_MIN_BUCKETS 256                  /* A smaller map keeps its buckets. */

/* The hash key. It is set before threads start and is read-only afterwards. Tests use
 * the initial value. */
static uint64_t seed[2] = {0x0706050403020100u, 0x0f0e0d0c0b0a0908u};

/* The state of SipHash-1-3 (Aumasson and Bernstein, 2012), which has one round per word
 * and three final rounds. */
struct sip {
    uint64_t v0;
    uint64_t v1;
    uint64_t v2;
    uint64_t v3;
};

static inline uint64_t
rotate(uint64_t x, unsigned bits)
{
    return x << bits | x >> (64 - bits);
}

static inline void
sip_round(struct sip *s)
{
    s->v0 += s->v1;
    s->v2 += s->v3;
    s->v1 = rotate(s->v1, 13) ^ s->v0;
    s->v3 = rotate(s->v3, 16) ^ s->v2;
    s->v0 = rotate(s->v0, 32);
    s->v2 += s->v1;
    s->v0 += s->v3;
    s->v1 = rotate(s->v1, 17) ^ s->v2;
    s->v3 = rotate(s->v3, 21) ^ s->v0;
    s->v2 = rotate(s->v2, 32);
}

static inline struct sip
sip_begin(void)
{
    return (struct sip){seed[0] ^ 0x736f6d6570736575u, seed[1] ^ 0x646f72616e646f6du,
                        seed[0] ^ 0x6c7967656e657261u, seed[1] ^ 0x7465646279746573u};
}

static inline void
sip_word(struct sip *s, uint64_t word)
{
    s->v3 ^= word;
    sip_round(s);
    s->v0 ^= word;
}

/* Finishes the hash. last contains the remaining input bytes, with the input size in
 * its top byte. */
static inline uint64_t
sip_end(struct sip *s, uint64_t last)
{
    sip_word(s, last);
    s->v2 ^= 0xff;
    sip_round(s);
    sip_round(s);
    sip_round(s);
    return s->v0 ^ s->v1 ^ s->v2 ^ s->v3;
}

void
map_seed(uint64_t k0, uint64_t k1)
{
    seed[0] = k0;
    seed[1] = k1;
}

uint64_t
map_hash(const void *data, size_t size)
{
    const uint8_t *p = data;
    struct sip s = sip_begin();
    if (size == 16) { /* A fast path for ids, the most common keys. */
        sip_word(&s, get_u64(p));
        sip_word(&s, get_u64(p + 8));
        return sip_end(&s, (uint64_t)16 << 56);
    }
    uint64_t last = (uint64_t)size << 56;
    for (; size >= 8; p += 8, size -= 8)
        sip_word(&s, get_u64(p));
    for (unsigned i = 0; i < size; i++)
        last |= (uint64_t)p[i] << (8 * i);
    return sip_end(&s, last);
}

uint64_t
map_hash_u64(uint64_t value)
{
    struct sip s = sip_begin();
    sip_word(&s, value);
    return sip_end(&s, (uint64_t)8 << 56);
}

uint64_t
map_hash_serial(uint64_t value)
{
    const uint64_t golden = UINT64_C(0x9e3779b97f4a7c15);
    value = (value ^ seed[0]) * golden;
    value = (value ^ value >> 32) * golden;
    return value ^ value >> 32;
}

void
map_init(struct map *m)
{
    *m = (struct map){0};
}

void
map_fini(struct map *m)
{
    mem_free(m->buckets);
    mem_free(m->old);
    map_init(m);
}

/* Returns the bucket for hash. */
static inline struct map_node **
bucket_of(const struct map *m, uint64_t hash)
{
    if (m->old != NULL && (hash & m->old_mask) >= m->moved)
        return &m->old[hash & m->old_mask];
    return &m->buckets[hash & m->mask];
}

static inline void
push(struct map_node **list, struct map_node *node)
{
    node->next = *list;
    *list = node;
}

static void
start_resize(struct map *m, struct map_node **buckets, size_t size)
{
    m->old = m->buckets;
    m->old_mask = m->mask;
    m->moved = 0;
    m->buckets = buckets;
    assert(size <= UINT32_MAX);
    m->mask = (uint32_t)(size - 1);
    m->any = 0;
}

static void
start_growing(struct map *m)
{
    size_t size = m->buckets == NULL ? BUCKETS_FIRST : ((size_t)m->mask + 1) * 2;
    start_resize(m, mem_calloc(size, sizeof(struct map_node *)), size);
}

static void
move_buckets(struct map *m, int count)
{
    for (int i = 0; i < count; i++) {
        struct map_node *node = m->old[m->moved];
        m->old[m->moved++] = NULL;
        while (node != NULL) {
            struct map_node *next = node->next;
            uint32_t index = (uint32_t)node->hash & m->mask;
            push(&m->buckets[index], node);
            m->any = index < m->any ? index : m->any;
            node = next;
        }
        if (m->moved > m->old_mask) {
            mem_free(m->old);
            m->old = NULL;
            break;
        }
    }
}

static void
finish_resize(struct map *m)
{
    while (m->old != NULL)
        move_buckets(m, MOVE_STEP);
}

static void
start_shrinking(struct map *m)
{
    size_t size = (m->mask + 1) / SHRINK_DIVISOR;
    struct map_node **buckets = mem_try_calloc(size, sizeof(struct map_node *));
    if (buckets != NULL)
        start_resize(m, buckets, size);
}

void
map_insert(struct map *m, struct map_node *node, uint64_t hash)
{
    if (m->old != NULL)
        move_buckets(m, MOVE_STEP);
    else if (m->buckets == NULL || m->count > m->mask)
        start_growing(m);
    node->hash = hash;
    struct map_node **list = bucket_of(m, hash);
    push(list, node);
    if ((hash & m->mask) < m->any)
        m->any = (uint32_t)hash & m->mask;
    m->count++;
}

void
map_reserve(struct map *m, size_t count)
{
    size_t size = BUCKETS_FIRST;
    while (size < count)
        size *= 2;
    if (m->buckets != NULL && size <= m->mask + 1)
        return;
    finish_resize(m);
    start_resize(m, mem_calloc(size, sizeof(struct map_node *)), size);
    finish_resize(m);
}

void
map_prefetch(const struct map *m, uint64_t hash)
{
    if (m->buckets != NULL)
        __builtin_prefetch(bucket_of(m, hash));
}

void
map_unlink(struct map *m, struct map_node *node)
{
    assert(m->count > 0);
    struct map_node **link = bucket_of(m, node->hash);
    while (*link != node) {
        assert(*link != NULL); /* The node must be in this map. */
        link = &(*link)->next;
    }
    *link = node->next;
    node->next = NULL;
    m->count--;
}

void
map_remove(struct map *m, struct map_node *node)
{
    map_unlink(m, node);
    if (m->old != NULL)
        move_buckets(m, SHRINK_STEP);
    else if (m->mask + 1 >= SHRINK_MIN_BUCKETS && m->count < m->mask / SPARSE_DIVISOR)
        start_shrinking(m);
}

struct map_node *
map_find(const struct map *m, uint64_t hash, const void *key, map_match_cb *cb)
{
    if (m->count == 0)
        return NULL;
    for (struct map_node *n = *bucket_of(m, hash); n != NULL; n = n->next)
        if (n->hash == hash && cb(key, n))
            return n;
    return NULL;
}

struct map_node *
map_any(struct map *m)
{
    if (m->count == 0)
        return NULL;
    for (; m->any <= m->mask; m->any++)
        if (m->buckets[m->any] != NULL)
            return m->buckets[m->any];
    /* All remaining nodes are in the old array. Finish the move now, so that later
     * calls do not have to search that array. */
    assert(m->old != NULL);
    finish_resize(m);
    while (m->buckets[m->any] == NULL)
        m->any++;
    return m->buckets[m->any];
}
