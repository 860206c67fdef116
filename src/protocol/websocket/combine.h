/* Combines the single publishes or acks that one read brings into RPC_BATCH requests
 * (rpc/client_batch.h), and takes their results apart again.
 *
 * The gateway, the peer link and the log then handle one request instead of many. Nothing waits for
 * more input, and the client gets the same replies in the same order.
 *
 * The context of a combined batch holds the contexts of its entries, each after one byte with its
 * size. A client's own batch has no context. */
#ifndef HF_PROTOCOL_WEBSOCKET_COMBINE_H
#define HF_PROTOCOL_WEBSOCKET_COMBINE_H

#include "rpc/client_batch.h"

/* The most that the entries of a combined batch are charged together. The flows of src/net admit
 * whole requests, so a larger batch would lengthen the wait of other queues. */
#define COMBINED_MAX_BYTES (32u << 10)

/* Moves the linked requests from `first` on to `out`, and combines neighbours where possible. They
 * must belong to one client of a queue of the type "distribute". A combined batch has the sum of
 * their charged_bytes, and no expected_bytes. If memory is exhausted, the requests remain single. */
void ws_combine(struct mail *first, struct mail_list *out);

static inline bool
ws_is_combined(const struct request *r)
{
    return r->rpc.kind == RPC_BATCH && r->context_size > 0;
}

/* Calls cb for each entry of a combined batch that has its reply. `single` has the kind, context and
 * reply of the original request, and is valid during the call. */
void ws_split_reply(const struct request *combined,
                    void (*cb)(void *ctx, const struct request *single),
                    void *ctx);

#endif
