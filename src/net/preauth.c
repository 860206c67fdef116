/* Implements the per-address accounting. An address is in the map only while it has
 * counted memory, so the memory limit also bounds the map. */
#include "net/preauth.h"

#include "base/container/list.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct preauth_address {
    struct map_node node;
    uint64_t held_bytes;
    uint8_t source[LOGIN_SOURCE_BYTES];
};

void
preauth_init(struct preauth *s, uint64_t max_bytes)
{
    int result = pthread_mutex_init(&s->lock, NULL);
    assert(result == 0);
    map_init(&s->by_address);
    s->held_bytes = 0;
    s->max_bytes = max_bytes;
}

void
preauth_fini(struct preauth *s)
{
    assert(s->by_address.count == 0 && s->held_bytes == 0);
    map_fini(&s->by_address);
    (void)pthread_mutex_destroy(&s->lock);
}

static bool
matches(const void *key, const struct map_node *node)
{
    const struct preauth_address *x = CONTAINER_OF(node, const struct preauth_address, node);
    return memcmp(key, x->source, LOGIN_SOURCE_BYTES) == 0;
}

/* Finds or creates the entry for an address. Returns NULL if memory runs out. */
static struct preauth_address *
get(struct preauth *s, const uint8_t source[LOGIN_SOURCE_BYTES])
{
    uint64_t hash = map_hash(source, LOGIN_SOURCE_BYTES);
    struct map_node *node = map_find(&s->by_address, hash, source, matches);
    if (node != NULL)
        return CONTAINER_OF(node, struct preauth_address, node);
    struct preauth_address *x = mem_try_calloc(1, sizeof(*x));
    if (x == NULL)
        return NULL;
    memcpy(x->source, source, LOGIN_SOURCE_BYTES);
    map_insert(&s->by_address, &x->node, hash);
    return x;
}

static void
change(struct preauth *s, struct preauth_address *x, size_t from, size_t to)
{
    s->held_bytes += to - from;
    x->held_bytes += to - from;
    if (x->held_bytes > 0)
        return;
    map_remove(&s->by_address, &x->node);
    mem_free(x);
}

bool
preauth_charge(struct preauth *s,
               const uint8_t source[LOGIN_SOURCE_BYTES],
               size_t size,
               size_t *held)
{
    if (size <= PREAUTH_FREE_BYTES)
        size = 0;
    if (size == *held)
        return true;
    (void)pthread_mutex_lock(&s->lock);
    struct preauth_address *x = get(s, source);
    size_t more = size > *held ? size - *held : 0;
    bool has_capacity =
        more == 0 || (x != NULL && x->held_bytes + s->held_bytes + 2 * more <= s->max_bytes);
    if (x != NULL)
        change(s, x, has_capacity ? *held : 0, has_capacity ? size : 0);
    (void)pthread_mutex_unlock(&s->lock);
    if (has_capacity)
        *held = size;
    return has_capacity;
}
