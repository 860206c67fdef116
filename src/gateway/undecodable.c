/* Confines the effect of an RPC message that its receiver cannot decode, or that the cluster's
 * format version does not allow, to the client to which it belongs.
 *
 * The leader gives the broker a substitute for such a message, which keeps the order of the client's
 * output:
 *
 * - A request becomes an RPC_REFUSED with the same sequence number. When the gateway receives its
 *   reply, it fails the original request with the same error.
 * - Any other message becomes an RPC_CLOSED. When the broker sends that back, the gateway
 *   disconnects the client.
 *
 * If the gateway cannot decode a reply or a push, it disconnects the client. An error would be false
 * if the request has taken effect. */
#include "gateway/internal.h"

#include "base/mem.h"
#include "gateway/leader_internal.h"
#include "rpc/api_request.h"

#include <inttypes.h>
#include <stdio.h>

static void
log_undecodable(const struct gateway_sender *sender, uint64_t peer, const struct encoded_msg *item)
{
    char fields[120];
    (void)snprintf(fields, sizeof fields,
                   "peer=%" PRIu64 " conn=%" PRIu64 " kind=%u format_version=%u", peer,
                   rpc_connection(item->conn), (unsigned)item->kind, (unsigned)item->version);
    sender->event_cb(sender->ctx, "client.undecodable", fields);
}

/* --- On the leader --- */

static struct rpc_msg *
refusal_new(uint64_t conn, uint32_t seq, unsigned code)
{
    struct request *r = mem_calloc(1, sizeof *r);
    r->rpc = (struct rpc_msg){.conn = conn, .kind = RPC_REFUSED, .seq = seq};
    r->code = (uint16_t)code;
    r->is_substitute = true;
    r->oldest_pending_delta = UINT32_MAX; /* The gateway may lack any earlier reply. */
    return &r->rpc;
}

struct rpc_msg *
gateway_leader_decode(const struct gateway_leader *h, uint64_t peer, const struct encoded_msg *item)
{
    /* Only a request can be above the cluster's version, even if its kind is unknown here. */
    if (item->version > broker_format_version(h->options.broker))
        return refusal_new(item->conn, encoded_seq(item), FAILURE_FORMAT_VERSION);
    struct rpc_msg *rpc = decode_request(item);
    if (rpc != NULL)
        return rpc;
    log_undecodable(&h->options.sender, peer, item);
    if (rpc_is_request(item->kind) && item->fields.size >= sizeof rpc->seq)
        return refusal_new(item->conn, encoded_seq(item), FAILURE_INTERNAL);
    const struct signal closed = {{.conn = item->conn, .kind = RPC_CLOSED}, .is_node_loss = true};
    return mem_copy(&closed, sizeof closed);
}

struct rpc_msg *
gateway_leader_check_version(const struct gateway_leader *h, struct rpc_msg *rpc)
{
    uint32_t version = broker_format_version(h->options.broker);
    if (version >= FORMAT_VERSION_CURRENT || !request_exceeds_version(rpc, version))
        return rpc;
    struct rpc_msg *refusal = refusal_new(rpc->conn, rpc->seq, FAILURE_FORMAT_VERSION);
    rpc_free(rpc);
    return refusal;
}

/* --- On the client's node --- */

void
gateway_client_fail(struct gateway *g,
                    struct gateway_client *client,
                    const struct rpc_msg *pending,
                    unsigned code)
{
    enum rpc_kind kind = pending->kind;
    /* AMQP cannot report that a settlement, a grant of credit or a detach has failed. */
    if (client->reattach_state.is_link && kind != RPC_PUBLISH && kind != RPC_TRANSACTION) {
        gateway_client_abandon(g, client);
        return;
    }
    struct rpc_msg *failed = rpc_copy(pending);
    if (kind == RPC_API_REQUEST) {
        CONTAINER_OF(failed, struct api_request, rpc)->code = (uint16_t)code;
    } else {
        struct request *r = CONTAINER_OF(failed, struct request, rpc);
        bool ends = r->ends || (kind == RPC_LOGIN && r->login->link.name_size == 0);
        r->reply = (struct reply){(uint16_t)code, .after = ends ? AFTER_CLOSE : AFTER_NOTHING};
    }
    gateway_deliver(g, failed);
}

void
gateway_skip_undecodable(struct gateway *g, const struct encoded_msg *item)
{
    struct gateway_client *client = gateway_client_find(g, item->conn);
    log_undecodable(&g->options.sender, g->leader, item);
    /* The next delivery may refer to the body of this one, and must not get an earlier body. */
    blob_put(g->reader.last_body);
    g->reader.last_body = NULL;
    if (client != NULL)
        gateway_client_abandon(g, client);
}
