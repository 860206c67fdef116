/* Resolves a host name to socket addresses in the libuv thread pool, one request at a
 * time.
 *
 * Requests are not queued. If a lookup is started while another is running, the running
 * request serves both when the address is the same. Otherwise its result is discarded
 * and the new address is resolved. Core thread only. */
#ifndef HF_CLUSTER_LOOKUP_H
#define HF_CLUSTER_LOOKUP_H

#include "cluster/address.h"
#include "cluster/refcount.h"

#include <uv.h>

#define LOOKUP_ADDRS_MAX 4

struct lookup;

struct lookup_result {
    struct sockaddr_storage addrs[LOOKUP_ADDRS_MAX];
    uint32_t count;
    const char *error; /* The static error message, or NULL on success. */
};

/* Receives the result of a lookup, which is borrowed. */
typedef void lookup_cb(void *ctx, const struct lookup_result *result);

/* Creates a resolver that passes its results to cb. The caller frees it with
 * lookup_free(). */
struct lookup *lookup_new(uv_loop_t *loop, struct refcount *refcount, lookup_cb *cb, void *ctx)
    __attribute__((returns_nonnull));
/* Starts to resolve address. The callback runs later from the event loop. Returns ST_IO
 * if the request cannot be started. */
enum status lookup_start(struct lookup *l, const struct address *address) MUST_USE;
/* Cancels a running request and frees l when libuv has released it. No callback
 * follows. l may be NULL. */
void lookup_free(struct lookup *l);

#endif
