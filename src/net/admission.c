/* Implements admission control. Each combination of address and phase has a struct
 * admission_source, which lists its connections in order of arrival. A heap orders the
 * sources by connection count. A source exists only while it has connections.
 *
 * The handshake slots of an address have a source of their own, with the phase SLOTS_PHASE. It
 * counts the slots that the address holds, and lists the connections that wait for one.
 *
 * An evicted connection usually belongs to another thread. Its entry is moved to that
 * thread's eviction list and stays valid, because only the owner frees it. Until the
 * owner closes the socket, the descriptor limit is exceeded. Up to OVER_MAX such extra
 * descriptors are allowed.
 *
 * This module only bounds the resources of unauthenticated connections. It does not
 * limit rates or ban addresses. */
#include "net/admission.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>

/* A key consists of the source address and one byte for the handshake phase. This is
 * the offset of that byte. */
#define PHASE_AT  LOGIN_SOURCE_BYTES
#define KEY_BYTES (LOGIN_SOURCE_BYTES + 1)
#define OVER_MAX  32
#define OVER_MS   5

#define SLOTS_PHASE   ADMISSION_PHASES
#define RESERVE_RATIO 8  /* See grant_handshakes(). */
#define TIME_BITS     44 /* The bits of a monotonic time in ms. */

struct admission_source {
    struct map_node in_map;
    struct heap_node in_heap;
    struct list entries; /* Oldest first. */
    uint64_t count;
    uint8_t key[KEY_BYTES];
};

struct admission_entry {
    struct list_node node;           /* In the source's entries or in an eviction list. */
    struct admission_source *source; /* NULL after eviction. */
    /* NULL until the connection requests a slot. It has the slot unless in_waiters is linked. */
    struct admission_source *slots;
    struct list_node in_waiters;
    unsigned thread;
    uint64_t since_ms;
    uint8_t key[KEY_BYTES];
    /* Only the connection's network thread accesses the following fields. */
    /* True if the connection was evicted, which can happen before admission_own() has
     * set the callback. */
    bool is_gone;
    admission_evict_cb *evict_cb;
    void *ctx;
};

void
admission_init(struct admission *a, const struct admission_options *options)
{
    int result = pthread_mutex_init(&a->lock, NULL);
    assert(result == 0);
    map_init(&a->by_key);
    heap_init(&a->by_count);
    a->evictions = mem_calloc(options->threads, sizeof(*a->evictions));
    for (unsigned i = 0; i < options->threads; i++)
        list_init(&a->evictions[i]);
    heap_init(&a->by_slots);
    a->reserved_handshakes = options->max_handshakes / RESERVE_RATIO;
    a->free_handshakes = options->max_handshakes;
    a->notify_cb = options->notify_cb;
    a->ctx = options->ctx;
    atomic_init(&a->count, 0);
    atomic_init(&a->sockets, 0);
    atomic_init(&a->evicted_total, 0);
    a->max_count = LIMIT_PENDING_LOGINS;
    a->max_sockets = options->max_sockets;
    a->max_per_address = LIMIT_PENDING_PER_ADDRESS;
}

void
admission_fini(struct admission *a)
{
    assert(a->by_key.count == 0);
    map_fini(&a->by_key);
    heap_fini(&a->by_count);
    heap_fini(&a->by_slots);
    mem_free(a->evictions);
    (void)pthread_mutex_destroy(&a->lock);
}

static void
make_key(const struct ip_address *from, uint8_t phase, uint8_t out[KEY_BYTES])
{
    memset(out, 0, KEY_BYTES);
    out[0] = from->version;
    memcpy(out + 1, from->bytes, 8);
    out[PHASE_AT] = phase;
}

/* --- Functions that require the lock --- */

static bool
matches(const void *key, const struct map_node *node)
{
    const struct admission_source *h = CONTAINER_OF(node, const struct admission_source, in_map);
    return memcmp(key, h->key, KEY_BYTES) == 0;
}

/* Finds or creates the source for key. Returns NULL if memory runs out. The caller must
 * add an entry to a new source. */
static struct admission_source *
get_source(struct admission *a, const uint8_t key[KEY_BYTES])
{
    uint64_t hash = map_hash(key, KEY_BYTES);
    struct map_node *node = map_find(&a->by_key, hash, key, matches);
    if (node != NULL)
        return CONTAINER_OF(node, struct admission_source, in_map);
    struct admission_source *h = mem_try_calloc(1, sizeof(*h));
    if (h == NULL)
        return NULL;
    list_init(&h->entries);
    memcpy(h->key, key, KEY_BYTES);
    map_insert(&a->by_key, &h->in_map, hash);
    return h;
}

/* Returns the heap key of a source. The source with the most connections comes first,
 * and ties go to the earlier phase. */
static uint64_t
rank(const struct admission_source *h)
{
    return UINT64_MAX - (h->count * ADMISSION_PHASES + ADMISSION_PHASES - 1 - h->key[PHASE_AT]);
}

static void
set_count(struct admission *a, struct admission_source *h, uint64_t count)
{
    heap_remove(&a->by_count, &h->in_heap);
    h->count = count;
    if (count > 0) {
        heap_insert(&a->by_count, &h->in_heap, rank(h));
        return;
    }
    map_remove(&a->by_key, &h->in_map);
    mem_free(h);
}

static void
unlink_entry(struct admission *a, struct admission_entry *e)
{
    list_remove(&e->node);
    if (e->source != NULL)
        set_count(a, e->source, e->source->count - 1);
    e->source = NULL;
}

static void
evict_oldest(struct admission *a, struct admission_source *h)
{
    struct admission_entry *e = CONTAINER_OF(list_first(&h->entries), struct admission_entry, node);
    bool is_first = list_is_empty(&a->evictions[e->thread]);
    unlink_entry(a, e);
    list_push_back(&a->evictions[e->thread], &e->node);
    atomic_fetch_add(&a->evicted_total, 1);
    if (is_first)
        a->notify_cb(a->ctx, e->thread);
}

/* Evicts a connection if a limit is exceeded. Returns false if that is necessary but no
 * connection can be evicted. */
static bool
evict_if_full(struct admission *a)
{
    if (atomic_load(&a->sockets) <= a->max_sockets && atomic_load(&a->count) <= a->max_count)
        return true;
    struct heap_node *max = heap_first(&a->by_count);
    if (max != NULL)
        evict_oldest(a, CONTAINER_OF(max, struct admission_source, in_heap));
    return max != NULL;
}

static bool
put_in(struct admission *a, struct admission_entry *e, const uint8_t key[KEY_BYTES])
{
    struct admission_source *h = get_source(a, key);
    if (h == NULL)
        return false;
    if (e->source != NULL)
        unlink_entry(a, e);
    memcpy(e->key, key, KEY_BYTES);
    e->source = h;
    list_push_back(&h->entries, &e->node);
    set_count(a, h, h->count + 1);
    if (h->count > a->max_per_address)
        evict_oldest(a, h);
    return true;
}

/* Updates the position of an address in by_slots, or frees its source if that is unused. */
static void
rank_slots(struct admission *a, struct admission_source *h)
{
    struct list_node *oldest = list_first(&h->entries);
    heap_remove(&a->by_slots, &h->in_heap);
    if (oldest != NULL)
        heap_insert(&a->by_slots, &h->in_heap,
                    (h->count << TIME_BITS) +
                        CONTAINER_OF(oldest, struct admission_entry, in_waiters)->since_ms);
    else if (h->count == 0)
        set_count(a, h, 0);
}

/* Returns the waiting address that holds the fewest slots, or NULL. */
static struct admission_source *
first_waiting(const struct admission *a)
{
    struct heap_node *first = heap_first(&a->by_slots);
    return first == NULL ? NULL : CONTAINER_OF(first, struct admission_source, in_heap);
}

/* An address gets a reserved slot only while it holds a small fraction of the number that are
 * free. It therefore takes many addresses to use up the reserve. */
static void
grant_handshakes(struct admission *a)
{
    struct admission_source *h;
    while ((h = first_waiting(a)) != NULL &&
           a->free_handshakes > min_u64(a->reserved_handshakes, h->count * RESERVE_RATIO)) {
        list_remove(list_first(&h->entries));
        h->count++;
        a->free_handshakes--;
        rank_slots(a, h);
    }
}

static void
release_slot(struct admission *a, struct admission_entry *e)
{
    if (e->slots == NULL)
        return;
    if (list_is_linked(&e->in_waiters)) {
        list_remove(&e->in_waiters);
    } else {
        e->slots->count--;
        a->free_handshakes++;
    }
    rank_slots(a, e->slots);
    grant_handshakes(a);
}

/* --- Public functions --- */

struct admission_entry *
admission_enter(struct admission *a,
                const struct ip_address *from,
                unsigned thread,
                uint64_t now_ms)
{
    uint8_t key[KEY_BYTES];
    make_key(from, ADMISSION_SILENT, key);
    atomic_fetch_add(&a->sockets, 1);
    struct admission_entry *e = mem_try_calloc(1, sizeof(*e));
    if (e == NULL)
        return NULL;
    e->thread = thread;
    e->since_ms = now_ms;
    atomic_fetch_add(&a->count, 1);
    (void)pthread_mutex_lock(&a->lock);
    bool is_in = evict_if_full(a) && put_in(a, e, key);
    (void)pthread_mutex_unlock(&a->lock);
    if (is_in)
        return e;
    atomic_fetch_sub(&a->count, 1);
    mem_free(e);
    return NULL;
}

bool
admission_own(struct admission_entry *entry, admission_evict_cb *evict_cb, void *ctx)
{
    entry->evict_cb = evict_cb;
    entry->ctx = ctx;
    return !entry->is_gone;
}

static void
change_key(struct admission *a, struct admission_entry *entry, const uint8_t key[KEY_BYTES])
{
    (void)pthread_mutex_lock(&a->lock);
    /* An entry without a source is being evicted, and its key no longer changes. */
    if (entry->source != NULL && memcmp(key, entry->key, KEY_BYTES) != 0)
        (void)put_in(a, entry, key);
    (void)pthread_mutex_unlock(&a->lock);
}

void
admission_advance(struct admission *a, struct admission_entry *entry, enum admission_phase phase)
{
    uint8_t key[KEY_BYTES];
    /* Only the connection's own thread changes entry->key, so that thread can read it
     * without the lock. */
    memcpy(key, entry->key, KEY_BYTES);
    key[PHASE_AT] = (uint8_t)phase;
    change_key(a, entry, key);
}

bool
admission_begin_handshake(struct admission *a, struct admission_entry *entry)
{
    uint8_t key[KEY_BYTES];
    memcpy(key, entry->key, KEY_BYTES);
    key[PHASE_AT] = SLOTS_PHASE;
    (void)pthread_mutex_lock(&a->lock);
    if (entry->slots == NULL && (entry->slots = get_source(a, key)) != NULL) {
        list_push_back(&entry->slots->entries, &entry->in_waiters);
        rank_slots(a, entry->slots);
        grant_handshakes(a);
    }
    bool has_slot = entry->slots != NULL && !list_is_linked(&entry->in_waiters);
    (void)pthread_mutex_unlock(&a->lock);
    return has_slot;
}

bool
admission_is_slot_wanted(struct admission *a, const struct admission_entry *entry)
{
    (void)pthread_mutex_lock(&a->lock);
    const struct admission_source *h = first_waiting(a);
    bool is_wanted = h != NULL && h->count <= entry->slots->count;
    (void)pthread_mutex_unlock(&a->lock);
    return is_wanted;
}

void
admission_set_source(struct admission *a,
                     struct admission_entry *entry,
                     const struct ip_address *from)
{
    uint8_t key[KEY_BYTES];
    make_key(from, entry->key[PHASE_AT], key);
    change_key(a, entry, key);
}

void
admission_copy_key(const struct admission_entry *entry, uint8_t out[LOGIN_SOURCE_BYTES])
{
    memcpy(out, entry->key, LOGIN_SOURCE_BYTES);
}

void
admission_leave(struct admission *a, struct admission_entry *entry)
{
    if (entry == NULL)
        return;
    (void)pthread_mutex_lock(&a->lock);
    if (list_is_linked(&entry->node))
        unlink_entry(a, entry);
    release_slot(a, entry);
    (void)pthread_mutex_unlock(&a->lock);
    atomic_fetch_sub(&a->count, 1);
    mem_free(entry);
}

static struct admission_entry *
pop_evicted(struct admission *a, unsigned thread)
{
    (void)pthread_mutex_lock(&a->lock);
    struct list_node *node = list_pop_front(&a->evictions[thread]);
    (void)pthread_mutex_unlock(&a->lock);
    return node == NULL ? NULL : CONTAINER_OF(node, struct admission_entry, node);
}

void
admission_run_evictions(struct admission *a, unsigned thread)
{
    struct admission_entry *e;
    /* The loop ends, because it runs at most once for each accepted connection. */
    while ((e = pop_evicted(a, thread)) != NULL) {
        e->is_gone = true;
        if (e->evict_cb != NULL)
            e->evict_cb(e->ctx);
    }
}

void
admission_move_socket(struct admission *from, struct admission *to)
{
    atomic_fetch_sub(&from->sockets, 1);
    atomic_fetch_add(&to->sockets, 1);
    (void)pthread_mutex_lock(&to->lock);
    (void)evict_if_full(to);
    (void)pthread_mutex_unlock(&to->lock);
}

bool
admission_has_capacity(const struct admission *a)
{
    return atomic_load(&a->sockets) < a->max_sockets && atomic_load(&a->count) < a->max_count;
}

void
admission_close(struct admission *a, int fd)
{
    (void)close(fd);
    atomic_fetch_sub(&a->sockets, 1);
}

/* Returns the remaining grace period of the next connection to evict. Requires the
 * lock. */
static uint64_t
grace_left_ms(const struct admission *a, uint64_t now_ms)
{
    struct heap_node *max = heap_first(&a->by_count);
    if (max == NULL)
        return 0;
    const struct admission_source *h = CONTAINER_OF(max, struct admission_source, in_heap);
    const struct admission_entry *e =
        CONTAINER_OF(list_first(&h->entries), struct admission_entry, node);
    uint64_t end_ms = e->since_ms + ADMISSION_GRACE_MS;
    return end_ms > now_ms ? end_ms - now_ms : 0;
}

uint64_t
admission_wait_ms(struct admission *a, uint64_t now_ms)
{
    if (atomic_load(&a->sockets) > a->max_sockets + OVER_MAX)
        return OVER_MS;
    if (admission_has_capacity(a))
        return 0;
    (void)pthread_mutex_lock(&a->lock);
    uint64_t ms = grace_left_ms(a, now_ms);
    (void)pthread_mutex_unlock(&a->lock);
    return ms;
}
