/* Strangers: an address is known here while it holds something, so the
 * map is no larger than what is held allows. */
#include "net/preauth.h"

#include "base/list.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct stranger {
    struct map_node node;
    uint64_t held_bytes;
    uint8_t source[LOGIN_SOURCE_BYTES];
};

void
strangers_init(struct strangers *s, uint64_t most_bytes)
{
    int result = pthread_mutex_init(&s->lock, NULL);
    assert(result == 0);
    map_init(&s->by_address);
    s->held_bytes = 0;
    s->most_bytes = most_bytes;
}

void
strangers_fini(struct strangers *s)
{
    assert(s->by_address.count == 0 && s->held_bytes == 0);
    map_fini(&s->by_address);
    (void)pthread_mutex_destroy(&s->lock);
}

static bool
matches(const void *key, const struct map_node *node)
{
    const struct stranger *x = CONTAINER_OF(node, const struct stranger, node);
    return memcmp(key, x->source, LOGIN_SOURCE_BYTES) == 0;
}

/* NULL: no memory. */
static struct stranger *
get(struct strangers *s, const uint8_t source[LOGIN_SOURCE_BYTES])
{
    uint64_t hash = map_hash(source, LOGIN_SOURCE_BYTES);
    struct map_node *node = map_find(&s->by_address, hash, source, matches);
    if (node != NULL)
        return CONTAINER_OF(node, struct stranger, node);
    struct stranger *x = mem_try_calloc(1, sizeof(*x));
    if (x == NULL)
        return NULL;
    memcpy(x->source, source, LOGIN_SOURCE_BYTES);
    map_insert(&s->by_address, &x->node, hash);
    return x;
}

static void
change(struct strangers *s, struct stranger *x, size_t from, size_t to)
{
    s->held_bytes += to - from;
    x->held_bytes += to - from;
    if (x->held_bytes > 0)
        return;
    map_remove(&s->by_address, &x->node);
    mem_free(x);
}

bool
strangers_hold(struct strangers *s,
               const uint8_t source[LOGIN_SOURCE_BYTES],
               size_t size,
               size_t *held)
{
    if (size <= STRANGERS_FREE_BYTES)
        size = 0;
    if (size == *held)
        return true;
    (void)pthread_mutex_lock(&s->lock);
    struct stranger *x = get(s, source);
    size_t more = size > *held ? size - *held : 0;
    bool has_room =
        more == 0 ||
        (x != NULL && x->held_bytes + s->held_bytes + 2 * more <= s->most_bytes);
    if (x != NULL)
        change(s, x, has_room ? *held : 0, has_room ? size : 0);
    (void)pthread_mutex_unlock(&s->lock);
    if (has_room)
        *held = size;
    return has_room;
}
