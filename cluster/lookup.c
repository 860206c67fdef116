/* Resolves host names with at most one outstanding libuv request. */
#include "cluster/lookup.h"

#include "base/mem.h"

#include <string.h>

struct lookup {
    uv_getaddrinfo_t request;
    uv_loop_t *loop;
    struct refcount *refcount;
    lookup_cb *cb;
    void *ctx;
    struct address asked;  /* The address of the running request. */
    struct address wanted; /* The most recently requested address. */
    bool is_running;       /* True while libuv is using the field `request`. */
    bool is_freed;
};

struct lookup *
lookup_new(uv_loop_t *loop, struct refcount *refcount, lookup_cb *cb, void *ctx)
{
    struct lookup *l = mem_calloc(1, sizeof *l);
    l->request.data = l;
    l->loop = loop;
    l->refcount = refcount;
    l->cb = cb;
    l->ctx = ctx;
    return l;
}

static bool
is_same(const struct address *a, const struct address *b)
{
    return strcmp(a->host, b->host) == 0 && strcmp(a->port, b->port) == 0;
}

static void
deliver(const struct lookup *l, int error, const struct addrinfo *found)
{
    struct lookup_result result = {0};
    for (const struct addrinfo *a = found; a != NULL && result.count < LOOKUP_ADDRS_MAX;
         a = a->ai_next)
        memcpy(&result.addrs[result.count++], a->ai_addr, a->ai_addrlen);
    result.error = error == 0 ? NULL : uv_strerror(error);
    l->cb(l->ctx, &result);
}

static void
on_found(uv_getaddrinfo_t *request, int error, struct addrinfo *found)
{
    struct lookup *l = request->data;
    struct refcount *refcount = l->refcount;

    l->is_running = false;
    if (l->is_freed)
        mem_free(l);
    else if (is_same(&l->asked, &l->wanted))
        deliver(l, error, found);
    else if (lookup_start(l, &l->wanted) != ST_OK)
        deliver(l, UV_EAI_FAIL, NULL);
    uv_freeaddrinfo(found);
    refcount_put(refcount);
}

enum status
lookup_start(struct lookup *l, const struct address *address)
{
    struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    if (address != &l->wanted)
        l->wanted = *address;
    if (l->is_running)
        return ST_OK;
    l->asked = l->wanted;
    if (uv_getaddrinfo(l->loop, &l->request, on_found, l->asked.host, l->asked.port, &hints) != 0)
        return ST_IO;
    l->is_running = true;
    refcount_get(l->refcount);
    return ST_OK;
}

void
lookup_free(struct lookup *l)
{
    if (l == NULL)
        return;
    l->is_freed = true;
    if (l->is_running)
        /* libuv calls on_found() even after a cancellation. */
        (void)uv_cancel((uv_req_t *)&l->request);
    else
        mem_free(l);
}
