/* Verifies logins and delays the replies to those that fail. Such a reply is delayed
 * for at most THROTTLE_MAX_MS, and a connection has only one login. The rate of new
 * connections therefore bounds the number of delayed replies. */
#include "auth/auth.h"

#include "auth/throttle.h"
#include "base/container/heap.h"
#include "base/container/map.h"
#include "base/mem.h"
#include "base/minmax.h"

#include <assert.h>
#include <string.h>

struct pending_failure {
    struct heap_node node;
    uint64_t conn;
};

struct auth {
    struct throttle sources;
    struct throttle names;
    struct heap failures; /* Ordered by the time at which the reply is due. */
    uint64_t failure_count;
};

struct auth *
auth_new(void)
{
    struct auth *a = mem_calloc(1, sizeof *a);
    heap_init(&a->failures);
    return a;
}

void
auth_free(struct auth *a)
{
    uint64_t conn;
    if (a == NULL)
        return;
    while (auth_pop_failure(a, UINT64_MAX, &conn))
        continue;
    heap_fini(&a->failures);
    mem_free(a);
}

static uint64_t
name_key(const struct verify *v)
{
    uint8_t text[sizeof v->queue + LIMIT_USERNAME_BYTES];
    assert(v->username.size <= LIMIT_USERNAME_BYTES);
    put_u64(text, v->queue);
    if (v->username.size > 0)
        memcpy(text + sizeof v->queue, v->username.data, v->username.size);
    return map_hash(text, sizeof v->queue + v->username.size);
}

static void
add_failure(struct auth *a, const struct verify *v, uint64_t now_ms)
{
    uint64_t source_ms =
        throttle_failed(&a->sources, map_hash(v->source, LOGIN_SOURCE_BYTES), now_ms);
    uint64_t name_ms = throttle_failed(&a->names, name_key(v), now_ms);
    struct pending_failure *failure = mem_calloc(1, sizeof *failure);
    failure->conn = v->conn;
    a->failure_count++;
    heap_insert(&a->failures, &failure->node, now_ms + max_u64(source_ms, name_ms));
}

enum status
auth_check(struct auth *a, const struct verify *v, uint64_t now_ms)
{
    enum status st = auth_compare(&v->secret, v->username, v->password);
    if (st == ST_DENIED && v->previous != NULL)
        st = auth_compare(v->previous, v->username, v->password);
    if (st == ST_DENIED)
        add_failure(a, v, now_ms);
    return st;
}

bool
auth_pop_failure(struct auth *a, uint64_t now_ms, uint64_t *ret_conn)
{
    struct heap_node *first = heap_first(&a->failures);
    if (first == NULL || first->at > now_ms)
        return false;
    struct pending_failure *failure = CONTAINER_OF(first, struct pending_failure, node);
    heap_remove(&a->failures, first);
    *ret_conn = failure->conn;
    mem_free(failure);
    return true;
}

uint64_t
auth_deadline(const struct auth *a)
{
    const struct heap_node *first = heap_first(&a->failures);
    return first == NULL ? UINT64_MAX : first->at;
}

uint64_t
auth_failure_count(const struct auth *a)
{
    return a->failure_count;
}
