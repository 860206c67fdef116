/* Implements the fair queue of login attempts.
 *
 * A source exists while it has queued attempts. It is in either the calm or the noisy
 * list, as determined by its latest attempt or failure. An attempt with several
 * connections counts once for the round-robin order, but each connection counts towards
 * the limit. */
#include "auth/attempts.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct source {
    struct map_node node;
    struct list_node in_rotation;
    struct list_node in_newcomers;
    struct list waiting;
    size_t conn_count;
    bool is_noisy;
    uint8_t key[LOGIN_SOURCE_BYTES];
};

struct attempt *
attempt_new(const struct verify *v, const struct login_attempt_key *attempt_key)
{
    struct attempt *t = mem_calloc(1, sizeof *t);
    assert(v->username.size <= sizeof t->username);
    assert(v->password.size <= sizeof t->password);
    t->attempt_key = *attempt_key;
    memcpy(t->source, v->source, LOGIN_SOURCE_BYTES);
    t->secret = *v->secret;
    t->username_size = (uint8_t)v->username.size;
    t->password_size = (uint8_t)v->password.size;
    if (v->username.size > 0)
        memcpy(t->username, v->username.data, v->username.size);
    if (v->password.size > 0)
        memcpy(t->password, v->password.data, v->password.size);
    attempt_add(t, v->conn);
    return t;
}

void
attempt_add(struct attempt *t, uint64_t conn)
{
    if (t->conn_count == t->conn_capacity) {
        size_t capacity = t->conn_capacity == 0 ? 2 : t->conn_capacity * 2;
        t->conns = mem_realloc(t->conns, capacity * sizeof *t->conns);
        t->conn_capacity = capacity;
    }
    t->conns[t->conn_count++] = conn;
}

void
attempt_free(struct attempt *t)
{
    if (t == NULL)
        return;
    mem_free(t->conns);
    mem_free_secret(t);
}

void
attempts_init(struct attempts *a, size_t max)
{
    map_init(&a->sources);
    list_init(&a->calm);
    list_init(&a->noisy);
    list_init(&a->newcomers);
    a->is_newest = false;
    a->count = 0;
    a->max = max;
}

void
attempts_fini(struct attempts *a)
{
    struct attempt *t;
    for (int is_noisy = 0; is_noisy < 2; is_noisy++)
        while ((t = attempts_pop(a, is_noisy != 0)) != NULL)
            attempt_free(t);
    assert(a->count == 0 && a->sources.count == 0);
    map_fini(&a->sources);
}

static bool
matches(const void *key, const struct map_node *node)
{
    const struct source *s = CONTAINER_OF(node, const struct source, node);
    return memcmp(key, s->key, LOGIN_SOURCE_BYTES) == 0;
}

static struct source *
find_source(const struct attempts *a, const uint8_t key[LOGIN_SOURCE_BYTES])
{
    struct map_node *node =
        map_find(&a->sources, map_hash(key, LOGIN_SOURCE_BYTES), key, matches);
    return node == NULL ? NULL : CONTAINER_OF(node, struct source, node);
}

struct attempt *
attempts_find(struct attempts *a,
              const uint8_t source[LOGIN_SOURCE_BYTES],
              const struct login_attempt_key *attempt_key)
{
    struct source *s = find_source(a, source);
    if (s == NULL)
        return NULL;
    LIST_FOREACH (node, &s->waiting) {
        struct attempt *t = CONTAINER_OF(node, struct attempt, link);
        if (login_attempt_key_equal(&t->attempt_key, attempt_key))
            return t;
    }
    return NULL;
}

void
attempts_join(struct attempts *a, struct attempt *t, uint64_t conn)
{
    struct source *s = find_source(a, t->source);
    assert(s != NULL);
    attempt_add(t, conn);
    s->conn_count++;
    a->count++;
}

static void
leave_newcomers(struct source *s)
{
    if (list_is_linked(&s->in_newcomers))
        list_remove(&s->in_newcomers);
}

static void
add_to_rotation(struct attempts *a, struct source *s, bool is_noisy)
{
    s->is_noisy = is_noisy;
    list_push_back(is_noisy ? &a->noisy : &a->calm, &s->in_rotation);
}

static void
move_to(struct attempts *a, struct source *s, bool is_noisy)
{
    if (s->is_noisy == is_noisy)
        return;
    leave_newcomers(s);
    list_remove(&s->in_rotation);
    add_to_rotation(a, s, is_noisy);
}

void
attempts_mark_noisy(struct attempts *a, const uint8_t source[LOGIN_SOURCE_BYTES])
{
    struct source *s = find_source(a, source);
    if (s != NULL)
        move_to(a, s, true);
}

void
attempts_put(struct attempts *a, struct attempt *t, bool is_noisy)
{
    struct source *s = find_source(a, t->source);
    if (s == NULL) {
        s = mem_calloc(1, sizeof *s);
        memcpy(s->key, t->source, LOGIN_SOURCE_BYTES);
        list_init(&s->waiting);
        map_insert(&a->sources, &s->node, map_hash(s->key, LOGIN_SOURCE_BYTES));
        add_to_rotation(a, s, is_noisy);
        if (!is_noisy)
            list_push_back(&a->newcomers, &s->in_newcomers);
    }
    move_to(a, s, is_noisy);
    list_push_back(&s->waiting, &t->link);
    s->conn_count += t->conn_count;
    a->count += t->conn_count;
}

/* Removes an attempt from its source, and frees the source if it has no more
 * attempts. */
static void
leave(struct attempts *a, struct source *s, struct attempt *t)
{
    list_remove(&t->link);
    s->conn_count -= t->conn_count;
    a->count -= t->conn_count;
    if (!list_is_empty(&s->waiting))
        return;
    list_remove(&s->in_rotation);
    leave_newcomers(s);
    map_remove(&a->sources, &s->node);
    mem_free(s);
}

/* Returns the next source to serve, or NULL. */
static struct source *
next_source(struct attempts *a, bool is_noisy)
{
    struct list_node *node = list_first(is_noisy ? &a->noisy : &a->calm);
    if (!is_noisy)
        a->is_newest = !a->is_newest;
    if (!is_noisy && a->is_newest && !list_is_empty(&a->newcomers))
        return CONTAINER_OF(a->newcomers.head.prev, struct source, in_newcomers);
    return node == NULL ? NULL : CONTAINER_OF(node, struct source, in_rotation);
}

struct attempt *
attempts_pop(struct attempts *a, bool is_noisy)
{
    struct source *s = next_source(a, is_noisy);
    if (s == NULL)
        return NULL;
    leave_newcomers(s);
    struct attempt *t = CONTAINER_OF(list_first(&s->waiting), struct attempt, link);
    list_remove(&s->in_rotation);
    add_to_rotation(a, s, is_noisy); /* Move the source to the back. */
    leave(a, s, t);
    return t;
}

static struct source *
largest_in(const struct list *sources)
{
    struct source *largest = NULL;
    LIST_FOREACH (node, sources) {
        struct source *s = CONTAINER_OF(node, struct source, in_rotation);
        if (largest == NULL || s->conn_count > largest->conn_count)
            largest = s;
    }
    return largest;
}

struct attempt *
attempts_evict(struct attempts *a)
{
    if (a->count <= a->max)
        return NULL;
    struct source *s = largest_in(&a->noisy);
    if (s == NULL)
        s = largest_in(&a->calm);
    assert(s != NULL);
    struct attempt *t = CONTAINER_OF(s->waiting.head.prev, struct attempt, link);
    leave(a, s, t);
    return t;
}
