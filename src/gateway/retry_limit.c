/* Limits the retries of a request, so that a request that crashes or stalls a leader cannot do the
 * same to every later leader.
 *
 * The log says whether a leader epoch has ended in a planned transfer, so even a node that was
 * suspended at that time knows it. After any other end, each pending request gets a score:
 *
 * - A request that was never sent to that leader gets none.
 * - A request that was sent but not acknowledged gets SCORE_UNACKNOWLEDGED, because the leader may
 *   have failed while it handled the request.
 * - An acknowledged request gets SCORE_ACKNOWLEDGED. The leader survived its first step, but may
 *   have failed in a later one. A long poll only waits after its first step, so it gets no score.
 *
 * If a request has reached SCORE_LIMIT and the log has no reply to it, its client is disconnected.
 * An error reply could be false, because a request of durability 0 takes effect without the log. It
 * would also let the client's later requests overtake the failed one. */
#include "gateway/internal.h"

#include "queue/tenant/access.h"
#include "rpc/api_request.h"

#include <inttypes.h>
#include <stdio.h>

#define SCORE_ACKNOWLEDGED   1u
#define SCORE_UNACKNOWLEDGED 2u
#define SCORE_LIMIT          4u
#define LOGGED_CLIENTS_MAX   16 /* For each failover. */

/* Counts the requests of each client that are still in the channel. */
static void
count_in_channel(struct gateway *g)
{
    uint64_t position = g->channel.acked;
    LIST_FOREACH (node, &g->channel.rpcs) {
        struct rpc_msg *rpc = pending_of(node);
        struct gateway_client *client = gateway_client_find(g, rpc->conn);
        bool was_sent = position++ < g->channel.sent_max;
        if (client == NULL || !rpc_is_request(rpc->kind) || api_is_release(rpc))
            continue;
        client->unacknowledged += was_sent;
        client->unsent += !was_sent;
    }
}

static const struct api_request *
api_request_of(const struct rpc_msg *rpc)
{
    return rpc->kind == RPC_API_REQUEST ? CONTAINER_OF(rpc, const struct api_request, rpc) : NULL;
}

static bool
is_poll(const struct rpc_msg *rpc)
{
    const struct api_request *r = api_request_of(rpc);
    return r != NULL && (r->operation == API_RECEIVE || r->operation == API_PEEK);
}

static void
score_client(struct gateway_client *client)
{
    const struct list_node *head = &client->pending.head;
    uint32_t newer = 0;
    for (struct list_node *node = head->prev; node != head; node = node->prev, newer++) {
        struct rpc_msg *rpc = pending_of(node);
        if (newer < client->unsent)
            continue;
        if (newer < client->unsent + client->unacknowledged)
            rpc->failure_score += SCORE_UNACKNOWLEDGED;
        else if (!is_poll(rpc))
            rpc->failure_score += SCORE_ACKNOWLEDGED;
    }
    client->unsent = client->unacknowledged = 0;
}

void
gateway_score_requests(struct gateway *g)
{
    if (g->state->failover_epoch <= g->epoch)
        return;
    count_in_channel(g);
    LIST_FOREACH (node, &g->clients)
        score_client(gateway_client_of(node));
}

/* Returns the client's oldest request that must not be retried, or NULL. */
static const struct rpc_msg *
find_exhausted(const struct gateway_client *client)
{
    LIST_FOREACH (node, &client->pending)
        if (pending_of(node)->failure_score >= SCORE_LIMIT)
            return pending_of(node);
    return NULL;
}

static void
log_abandoned(const struct gateway *g,
              const struct gateway_client *client,
              const struct rpc_msg *rpc)
{
    const struct api_request *r = api_request_of(rpc);
    const struct queue *q = r != NULL
                                ? state_queue_or_topic(g->state, slice_of(r->queue, r->queue_size))
                                : state_queue(g->state, client->reattach_state.login_token.queue);
    const struct stored_access *key =
        access_find_number(g->state, r != NULL ? r->key : client->reattach_state.login_token.key);
    struct slice key_id = key == NULL ? slice_from_text("") : key->fields.id;
    char fields[STORED_NAME_BYTES + LIMIT_ACCESS_ID_BYTES + 160];
    (void)snprintf(fields, sizeof fields,
                   "conn=%" PRIu64 " kind=%u queue=\"%s\" key=\"%.*s\" "
                   "cause=\"several leaders failed while they had this request\"",
                   rpc_connection(client->conn), (unsigned)rpc->kind, q == NULL ? "" : q->name,
                   (int)key_id.size, (const char *)key_id.data);
    g->options.sender.event_cb(g->options.sender.ctx, "client.retry_limit", fields);
}

void
gateway_abandon_requests(struct gateway *g)
{
    unsigned count = 0;
    LIST_FOREACH_SAFE (node, &g->clients) {
        struct gateway_client *client = gateway_client_of(node);
        const struct rpc_msg *rpc = find_exhausted(client);
        if (rpc == NULL)
            continue;
        if (count++ < LOGGED_CLIENTS_MAX)
            log_abandoned(g, client, rpc);
        gateway_client_disconnect(g, client);
    }
}
