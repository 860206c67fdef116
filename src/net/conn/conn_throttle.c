/* Slows down a client whose publishes exceed a rate quota (broker/tenant/publish_rate.h).
 *
 * A rejection costs the core thread and the peer links almost as much as a publish, so a client
 * that ignores the errors must not be able to send requests at full speed. Two rules apply:
 *
 * 1. After a rejection, the connection is not read for at least PAUSE_MIN_MS. The pauses for all
 *    rejections of a tenant on this thread add up, so further connections do not increase the
 *    tenant's rate of rejections until the pause reaches PAUSE_MAX_MS.
 * 2. A rejection also reduces the connection's window, which limits the bytes of its pending
 *    requests. Every other reply enlarges the window by a fraction of its request's size. The
 *    rejections after a pause are therefore a fraction of the successful requests.
 *
 * A publish that has overdrawn a quota instead of being rejected has the same effects. Its pause
 * lasts until the overdraft is repaid, up to PAUSE_MAX_MS.
 *
 * If a tenant has a rate quota, its connections start with the reduced window, so that a client
 * gains nothing by reconnecting. Output is never delayed. */
#include "net/conn/conn_steps.h"

#include "base/minmax.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"

#define PAUSE_MIN_MS       50
/* A token bucket holds the tokens of one second, so a longer pause would keep the tenant below its
 * quota. */
#define PAUSE_MAX_MS       1000
/* Each rejected request lengthens the time for which the node stops reading from the
 * tenant's connection. It adds a fixed time (PAUSE_EACH_MS) and a time in proportion to
 * its size (its bytes divided by PAUSE_BYTES_PER_MS). */
#define PAUSE_EACH_MS      2
#define PAUSE_BYTES_PER_MS 4096
#define WINDOW_MIN_BYTES   4096
/* The window grows by a factor of 1 + 1 / GROWTH_DIVISOR in each round trip. With faster growth,
 * a flooder alternates between large bursts and long pauses, and the bursts delay other tenants. */
#define GROWTH_DIVISOR     8

/* Returns how many publishes of a completed request were rejected because of a rate
 * quota. */
static uint32_t
count_rate_errors(const struct request *r)
{
    if (r->rpc.kind == RPC_TRANSACTION && r->reply.code == 0)
        return failure_is_rate(transaction_failure(r->transaction));
    if (r->rpc.kind != RPC_BATCH)
        return failure_is_rate(r->reply.code);
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->batch->count; i++)
        count += failure_is_rate(client_batch_code(r, i));
    return count;
}

static void
pause_input(struct conn *c, uint64_t rejections, size_t request_bytes, uint64_t wait_ms)
{
    struct budget_tenant *t = c->tenant;
    uint64_t now_ms = worker_now_ms(c->worker);
    uint64_t added_ms = rejections * PAUSE_EACH_MS + request_bytes / PAUSE_BYTES_PER_MS;
    t->throttled_until_ms =
        min_u64(max_u64(t->throttled_until_ms, now_ms) + added_ms, now_ms + PAUSE_MAX_MS);
    c->throttled_until_ms = max_u64(t->throttled_until_ms,
                                    now_ms + min_u64(max_u64(wait_ms, PAUSE_MIN_MS), PAUSE_MAX_MS));
    conn_reduce_window(c);
    conn_set_deadline(c);
}

void
conn_reduce_window(struct conn *c)
{
    c->window_bytes = WINDOW_MIN_BYTES;
    c->stream.has_rate_limit = true;
}

void
conn_throttle_on_reply(struct conn *c, const struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_API_REQUEST) {
        /* An HTTP connection has one pending request at most, so its window has no effect. */
        const struct api_request *request = CONTAINER_OF(rpc, const struct api_request, rpc);
        if (failure_is_rate(request->code))
            pause_input(c, 1, api_request_sent_bytes(request), 0);
        return;
    }
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    uint32_t rejections = count_rate_errors(r);
    if (rejections > 0)
        pause_input(c, rejections, r->charged_bytes, 0);
    else if (request_rate_wait_ms(r) > 0)
        pause_input(c, 0, 0, request_rate_wait_ms(r));
    else
        c->window_bytes =
            min_u64(c->window_bytes + r->charged_bytes / GROWTH_DIVISOR, LIMIT_PENDING_BYTES);
}

void
conn_end_throttle(struct conn *c)
{
    c->throttled_until_ms = 0;
    (void)conn_is_over_limit(c); /* Restores the limits that the protocol sees. */
    conn_mark_ready(c);
}
