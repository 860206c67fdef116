/* Tracks each client of this node: its pending requests, and the state that a new
 * leader needs to restore it after a failover. All requests pass through
 * gateway_handle(), and all output passes through gateway_deliver() or reply(). */
#include "gateway/internal.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/declaration.h"
#include "rpc/transaction.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* A settlement searches this many unacked deliveries at each end of gateway_client.sent. */
#define SEARCH_DEPTH     64
/* The other settlements are collected until they make up this fraction of the deliveries. */
#define REMOVALS_DIVISOR 8

#define UNCONFIRMED_ACKS_SINCE 2 /* The format version with a login's has_unconfirmed_acks. */
#define COMBINING_SINCE        3 /* The format version without a login's forbids_combining. */

static bool
has_conn(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, struct gateway_client, in_map)->conn == *(const uint64_t *)key;
}

struct gateway_client *
gateway_client_find(struct gateway *g, uint64_t conn)
{
    if (g->last_client != NULL && g->last_client->conn == conn)
        return g->last_client;
    struct map_node *node = map_find(&g->by_conn, map_hash_serial(conn), &conn, has_conn);
    if (node == NULL)
        return NULL;
    return g->last_client = CONTAINER_OF(node, struct gateway_client, in_map);
}

/* A registration is the last client of its connection, or the only one. */
struct gateway_client *
gateway_client_find_registration(struct gateway *g, uint64_t conn)
{
    uint64_t first = rpc_connection(conn);
    struct gateway_client *last = gateway_client_find(g, rpc_client_id(first, RPC_CLIENTS - 1));
    return last != NULL ? last : gateway_client_find(g, first);
}

static struct gateway_client *
client_new(struct gateway *g, uint64_t conn)
{
    struct gateway_client *client = mem_alloc(sizeof *client);
    *client = (struct gateway_client){.conn = conn, .phase = GATEWAY_CLIENT_API};
    list_init(&client->pending);
    map_insert(&g->by_conn, &client->in_map, map_hash_serial(conn));
    list_push_back(&g->clients, &client->in_clients);
    g->status.clients++;
    return client;
}

/* The leader can end a client in any phase, and more than once. */
static void
set_phase(struct gateway_client *client, enum gateway_client_phase to)
{
    enum gateway_client_phase from = client->phase;
    assert((from == GATEWAY_CLIENT_API && to == GATEWAY_CLIENT_LOGGING_IN) ||
           (from == GATEWAY_CLIENT_LOGGING_IN && to == GATEWAY_CLIENT_OPEN) ||
           to == GATEWAY_CLIENT_ENDED);
    client->phase = to;
}

static void
unlink_pending(struct gateway *g, struct rpc_msg *pending)
{
    list_remove(&pending->in_queue);
    g->last_body_request = NULL;
    g->status.pending_requests--;
}

void
gateway_client_free(struct gateway *g, struct gateway_client *client)
{
    LIST_FOREACH_SAFE (node, &client->pending) {
        unlink_pending(g, pending_of(node));
        rpc_free(pending_of(node));
    }
    map_remove(&g->by_conn, &client->in_map);
    list_remove(&client->in_clients);
    g->last_client = NULL;
    g->status.clients--;
    g->orphaned_bytes -= client->orphaned_bytes;
    mem_free(client->identity);
    blob_put(client->selector);
    mem_free(client->exclusions);
    mem_free(client->sent);
    bytes_fini(&client->removals);
    mem_free(client);
}

/* Closes the client's entire connection. This applies even if the client is only one of
 * several AMQP links on it, because the connection is waiting for replies that will
 * never arrive. */
static void
close_connection(struct gateway *g, uint64_t conn)
{
    struct rpc_msg *rpc = mem_alloc(sizeof *rpc);
    *rpc =
        (struct rpc_msg){.conn = rpc_connection(conn), .kind = RPC_CLOSE, .end_reason = END_LOST};
    mail_list_add(&g->out, &rpc->mail);
    g->status.closed_total++;
}

void
gateway_client_disconnect(struct gateway *g, struct gateway_client *client)
{
    if (!client->is_closed || !list_is_empty(&client->pending))
        close_connection(g, client->conn);
    gateway_client_free(g, client);
}

void
gateway_client_abandon(struct gateway *g, struct gateway_client *client)
{
    if (!client->is_closed) {
        client->is_node_loss = true;
        gateway_client_put_closed(g, client);
    }
    gateway_client_disconnect(g, client);
}

/* --- Requests --- */

void
gateway_client_forward(struct gateway *g, struct gateway_client *client, struct rpc_msg *pending)
{
    if (pending->kind != RPC_API_REQUEST)
        CONTAINER_OF(pending, struct request, rpc)->oldest_pending_delta =
            pending->seq - pending_of(client->pending.head.next)->seq;
    channel_put(&g->channel, rpc_copy(pending));
}

static const struct blob *
body_of(const struct rpc_msg *pending, uint16_t part)
{
    const struct request *r = (const struct request *)(const void *)pending;
    const struct api_request *api_request = (const struct api_request *)(const void *)pending;
    if (pending->kind == RPC_API_REQUEST)
        return api_request->send != NULL && part < api_request->entries
                   ? api_request->send[part].publish.body
                   : NULL;
    if (pending->kind == RPC_TRANSACTION)
        return part < r->transaction->send_count ? r->transaction->sends[part].publish.body : NULL;
    if (pending->kind == RPC_BATCH)
        return r->batch->publishes != NULL && part < r->batch->count
                   ? r->batch->publishes[part].body
                   : NULL;
    if (pending->kind == RPC_LOGIN)
        return r->login->publish.body;
    if (pending->kind == RPC_ADMIN)
        return r->admin->publish.body;
    return pending->kind == RPC_PUBLISH ? r->publish.body : NULL;
}

static size_t
memory_of_batch(const struct client_batch *batch)
{
    size_t size_bytes = 2 * (sizeof(struct request) + client_batch_bytes(batch));
    for (uint32_t i = 0; batch->publishes != NULL && i < batch->count; i++)
        if (batch->publishes[i].body != NULL)
            size_bytes += batch->publishes[i].body->size;
    return size_bytes;
}

/* Estimates the memory of a pending request, including its copy in the channel and its
 * reply on the leader. */
static size_t
memory_of(const struct rpc_msg *pending)
{
    if (pending->kind == RPC_BATCH)
        return memory_of_batch(CONTAINER_OF(pending, const struct request, rpc)->batch);
    if (pending->kind == RPC_TRANSACTION)
        return 2 * (sizeof(struct request) +
                    CONTAINER_OF(pending, const struct request, rpc)->transaction->size_bytes);
    size_t size_bytes =
        2 * (pending->kind == RPC_PUBLISH ? sizeof(struct request) : sizeof(struct api_request));
    if (pending->kind != RPC_API_REQUEST)
        size_bytes += CONTAINER_OF(pending, const struct request, rpc)->expected_bytes;
    else
        size_bytes += 2 * CONTAINER_OF(pending, const struct api_request, rpc)->changes.size;
    uint8_t parts = pending->kind == RPC_API_REQUEST ? API_ENTRIES : 1;
    for (uint8_t part = 0; part < parts && body_of(pending, part) != NULL; part++)
        size_bytes += body_of(pending, part)->size;
    return size_bytes;
}

/* Adds the memory of a closed client's pending requests to orphaned_bytes. The network
 * threads no longer count that memory, and the requests may remain pending for a long
 * time. */
static void
count_orphaned(struct gateway *g, struct gateway_client *client)
{
    LIST_FOREACH (node, &client->pending)
        client->orphaned_bytes += memory_of(pending_of(node));
    g->orphaned_bytes += client->orphaned_bytes;
}

static void
record_signal(struct gateway_client *client, const struct signal *signal)
{
    client->reattach_state.frames_sent = signal->frames_sent;
    client->reattach_state.bytes_sent = signal->bytes_sent;
    client->reattach_state.is_unresponsive = signal->is_unresponsive;
    client->is_closed = signal->rpc.kind == RPC_CLOSED;
    client->is_timed_out = signal->is_timed_out;
    client->is_orderly = signal->is_orderly;
    client->is_node_loss = signal->is_node_loss;
}

/* Returns true for a login like those of the client libraries, which resume their producer or
 * session after a lost connection. */
static bool
can_move(const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_LOGIN)
        return false;
    const struct login_fields *login = CONTAINER_OF(rpc, const struct request, rpc)->login;
    return login->has_batches && (login->has_producer || login->role == ROLE_SUBSCRIBER);
}

static void
begin_login(const struct gateway *g, struct gateway_client *client, struct request *r)
{
    set_phase(client, GATEWAY_CLIENT_LOGGING_IN);
    client->can_move = can_move(&r->rpc);
    /* A leader of version 1 would reply to the logout without waiting for the fsync of the acks. */
    r->login->has_unconfirmed_acks &= format_has(g->state->format_version, UNCONFIRMED_ACKS_SINCE);
    /* An earlier leader counts all entries of a batch towards max-length, even with a consumer. */
    r->login->forbids_combining = !format_has(g->state->format_version, COMBINING_SINCE);
}

void
gateway_handle(struct gateway *g, struct rpc_msg *rpc)
{
    /* A request from api_new_release() only requeues leased messages that never
     * reached their client. It gets no reply, so the gateway forwards it without
     * tracking it. */
    if (api_is_release(rpc)) {
        channel_put(&g->channel, rpc);
        return;
    }
    struct gateway_client *client = gateway_client_find(g, rpc->conn);
    bool is_first = client == NULL && (rpc->kind == RPC_LOGIN || rpc->kind == RPC_API_REQUEST ||
                                       transaction_needs_no_login(rpc));
    /* The id of an AMQP link was reused before the leader confirmed the earlier link's
     * end. */
    bool is_reused = client != NULL && client->is_closed && rpc->kind == RPC_LOGIN;
    if ((is_first && (g->is_unavailable || (g->is_isolated && can_move(rpc)))) || is_reused)
        close_connection(g, rpc->conn);
    else if (is_first)
        client = client_new(g, rpc->conn);
    /* The gateway has already dropped this client, but the network thread does not know
     * that yet. */
    if (client == NULL || client->is_closed) {
        rpc_free(rpc);
        return;
    }
    if (!rpc_is_request(rpc->kind)) {
        record_signal(client, CONTAINER_OF(rpc, struct signal, rpc));
        if (client->is_closed)
            count_orphaned(g, client);
        channel_put(&g->channel, rpc);
        return;
    }
    if (rpc->kind == RPC_LOGIN && client->phase == GATEWAY_CLIENT_API)
        begin_login(g, client, CONTAINER_OF(rpc, struct request, rpc));
    if (rpc->kind == RPC_API_REQUEST)
        CONTAINER_OF(rpc, struct api_request, rpc)->poll_started_ms = g->now_ms;
    rpc->seq = ++g->last_number;
    list_push_back(&client->pending, &rpc->in_queue);
    g->status.pending_requests++;
    gateway_client_forward(g, client, rpc);
}

void
gateway_client_put_closed(struct gateway *g, const struct gateway_client *client)
{
    struct signal *signal = mem_alloc(sizeof *signal);
    *signal = (struct signal){{.conn = client->conn, .kind = RPC_CLOSED},
                              client->reattach_state.frames_sent,
                              client->reattach_state.bytes_sent,
                              client->is_timed_out,
                              client->is_orderly,
                              client->is_node_loss,
                              false,
                              CUTOFF_NONE};
    channel_put(&g->channel, &signal->rpc);
}

struct rpc_msg *
gateway_client_find_request(struct gateway_client *client, uint32_t number)
{
    LIST_FOREACH (node, &client->pending) {
        int32_t ahead = (int32_t)(pending_of(node)->seq - number);
        if (ahead >= 0)
            return ahead == 0 ? pending_of(node) : NULL;
    }
    return NULL;
}

/* A log entry usually contains a client's publishes in sequence. Before searching all
 * pending requests, this function therefore tries the request that its previous call
 * found, and the next request. */
struct slice
gateway_body(struct gateway *g, uint64_t conn, uint32_t number, uint16_t part)
{
    struct gateway_client *client = gateway_client_find(g, conn);
    struct rpc_msg *pending = NULL;
    if (client == NULL)
        return slice_of(NULL, 0);
    if (g->last_body_request != NULL && pending_of(g->last_body_request)->conn == conn)
        pending = pending_of(g->last_body_request);
    if (pending != NULL && pending->seq != number &&
        pending->in_queue.next != &client->pending.head)
        pending = pending_of(pending->in_queue.next);
    if (pending == NULL || pending->seq != number)
        pending = gateway_client_find_request(client, number);
    const struct blob *body = pending == NULL ? NULL : body_of(pending, part);
    g->last_body_request = pending == NULL ? NULL : &pending->in_queue;
    return body == NULL ? slice_of(NULL, 0) : blob_slice(body);
}

/* --- Unacked deliveries --- */

static int
compare_sent(const void *a, const void *b)
{
    const struct sent_message *x = a;
    const struct sent_message *y = b;
    int order = uuid_compare(&x->id, &y->id);
    return order != 0 ? order : compare_u64(x->number, y->number);
}

/* Returns true if one of the sorted removals applies to m, and marks that one as used. The calls
 * must be in the order of the deliveries. */
static bool
take_removal(struct sent_message *removals, size_t count, const struct sent_message *m)
{
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (compare_sent(&removals[middle], m) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == count || uuid_compare(&removals[low].id, &m->id) != 0)
        return false;
    removals[low].number = 0;
    return true;
}

/* Applies and clears client->removals in one pass over the deliveries. */
static void
apply_removals(struct gateway_client *client)
{
    struct sent_message *removals = (void *)client->removals.data;
    size_t count = client->removals.size / sizeof *removals;
    uint32_t kept = 0;
    if (count == 0)
        return;
    qsort(removals, count, sizeof *removals, compare_sent);
    for (uint32_t i = client->sent_from; i < client->sent_end; i++)
        if (!take_removal(removals, count, &client->sent[i]))
            client->sent[kept++] = client->sent[i];
    client->sent_from = 0;
    client->sent_end = kept;
    bytes_fini(&client->removals);
}

static void
add_sent(struct gateway_client *client, const struct uuid *id)
{
    uint32_t count = client->sent_end - client->sent_from;
    /* No session can have this many unacked messages, so the oldest entry is stale. */
    if (count == REATTACH_SENT_MAX) {
        client->sent_from++;
        count--;
    }
    if (client->sent_end == client->sent_capacity && count >= client->sent_capacity / 2) {
        client->sent_capacity = 2 * client->sent_capacity + 2;
        client->sent = mem_realloc(client->sent, client->sent_capacity * sizeof *client->sent);
    } else if (client->sent_end == client->sent_capacity) {
        memmove(client->sent, client->sent + client->sent_from, count * sizeof *client->sent);
        client->sent_from = 0;
        client->sent_end = count;
    }
    client->sent[client->sent_end++] = (struct sent_message){*id, client->reattach_state.delivered};
}

/* Searches from both ends, because a consumer may keep thousands of old deliveries while it settles
 * new ones. Returns false if the id may be further inside. */
static bool
remove_near_end(struct gateway_client *client, const struct uuid *id)
{
    struct sent_message *first = client->sent + client->sent_from;
    uint32_t count = client->sent_end - client->sent_from;
    for (uint32_t i = 0; 2 * i < count; i++) {
        struct sent_message *late = &first[count - 1 - i];
        if (i == SEARCH_DEPTH)
            return false;
        if (memcmp(&first[i].id, id, sizeof *id) == 0) {
            memmove(first + 1, first, i * sizeof *first);
            client->sent_from++;
            break;
        }
        if (memcmp(&late->id, id, sizeof *id) == 0) {
            memmove(late, late + 1, i * sizeof *first);
            client->sent_end--;
            break;
        }
    }
    return true;
}

/* The client chooses the order of its settlements, so none may cost a pass over all deliveries. */
static void
remove_sent(struct gateway_client *client, const struct uuid *id)
{
    if (client->removals.size == 0 && remove_near_end(client, id))
        return;
    const struct sent_message removal = {*id, client->reattach_state.delivered};
    bytes_put(&client->removals, &removal, sizeof removal);
    if (client->removals.size / sizeof removal >=
        (client->sent_end - client->sent_from) / REMOVALS_DIVISOR)
        apply_removals(client);
}

/* Removes the successfully acknowledged messages of an ack batch from client->sent, the
 * list of the client's unacked deliveries. */
static void
remove_acked(struct gateway_client *client, const struct client_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++)
        if (batch->entries[i].code == 0)
            remove_sent(client, &batch->entries[i].id);
}

/* Remembers a message that an AMQP consumer has returned with undeliverable-here, so that the
 * gateway can tell a new leader not to deliver it to that consumer. Call this after the leader has
 * confirmed the settlement. */
static void
record_exclusion(struct gateway_client *client, const struct settle_fields *settle)
{
    if (!settle->is_undeliverable_here)
        return;
    if (client->exclusions == NULL)
        client->exclusions = mem_calloc(1, sizeof *client->exclusions);
    struct recent_exclusions *e = client->exclusions;
    if (e->count == REATTACH_EXCLUSIONS_MAX)
        memmove(e->ids, e->ids + 1, --e->count * sizeof *e->ids);
    e->ids[e->count++] = settle->id;
}

/* Removes the deliveries that a committed transaction of the connection `conn` has settled. */
static void
remove_settled(struct gateway *g, uint64_t conn, const struct transaction *t)
{
    for (uint32_t i = 0; i < t->settlement_count; i++) {
        const struct transaction_settlement *s = &t->settlements[i];
        struct gateway_client *consumer =
            gateway_client_find(g, rpc_client_id(rpc_connection(conn), s->client));
        if (s->code != 0 || consumer == NULL || consumer->sent == NULL)
            continue;
        remove_sent(consumer, &s->settle.id);
        record_exclusion(consumer, &s->settle);
    }
}

void
gateway_client_put_reattach(struct gateway *g, struct gateway_client *client)
{
    apply_removals(client);
    uint32_t count = client->sent_end - client->sent_from;
    struct reattach *a = mem_calloc(1, sizeof *a + count * sizeof *a->sent);
    a->rpc = (struct rpc_msg){.conn = client->conn, .kind = RPC_REATTACH};
    a->state = client->reattach_state;
    if (client->identity != NULL)
        a->identity = *client->identity;
    if (client->selector != NULL)
        a->selector = blob_get(client->selector);
    if (client->exclusions != NULL)
        a->exclusions = *client->exclusions;
    a->sent_count = count;
    if (count > 0)
        memcpy(a->sent, client->sent + client->sent_from, count * sizeof *a->sent);
    channel_put(&g->channel, &a->rpc);
}

/* --- Replies and pushes --- */

static void
record_login(struct gateway_client *client,
             const struct login_fields *login,
             const struct request *replied)
{
    struct reattach_state *s = &client->reattach_state;
    set_phase(client, replied->reply.code == 0 ? GATEWAY_CLIENT_OPEN : GATEWAY_CLIENT_ENDED);
    s->login_token = replied->login->login_token;
    s->role = login->role;
    s->type = login->type;
    s->is_link = login->link.name_size > 0;
    s->is_presettled = login->link.is_presettled;
    s->link_options |= login->link.options;
    s->consumer_kind = consumer_kind_of(login);
    s->session = replied->reply.id;
    if (s->role == ROLE_SUBSCRIBER && client->identity == NULL)
        client->identity = mem_copy(&login->identity, sizeof login->identity);
    if (login->link.selector != NULL && client->selector == NULL)
        client->selector = blob_get(login->link.selector);
}

static void
record_admin(struct reattach_state *s, const struct admin_fields *admin, const struct reply *reply)
{
    if (!admin->has_subscribe)
        return;
    if (admin->command == ADMIN_GETLIVESTATS && reply->code == 0)
        s->push_secs = admin->subscribe_secs;
    if (admin->command == ADMIN_NOTIFICATIONS &&
        (reply->code == 0 || reply->code == FAILURE_LISTENERS)) {
        s->is_listening = reply->code == 0 && reply->number > 0;
        s->last_event = s->is_listening ? reply->number - 1 : 0;
    }
}

/* Records that the connection of the client `conn` has created a queue that ends with it. */
static void
record_ownership(struct gateway *g, uint64_t conn)
{
    struct gateway_client *owner = gateway_client_find_registration(g, conn);
    if (owner != NULL)
        owner->reattach_state.link_options |= LINK_CREATES_NODE;
}

static void
record_reply(struct gateway *g,
             struct gateway_client *client,
             struct request *pending,
             const struct request *replied)
{
    const struct reply *reply = &replied->reply;
    enum rpc_kind kind = pending->rpc.kind;
    if (kind == RPC_SETTLE && client->sent != NULL && reply->code == 0) {
        remove_sent(client, &pending->settle.id);
        record_exclusion(client, &pending->settle);
    } else if (kind == RPC_BATCH && client->sent != NULL && reply->code == 0) {
        remove_acked(client, replied->batch);
    } else if (kind == RPC_CAPACITY && client->reattach_state.is_link && reply->code == 0) {
        client->reattach_state.credit = pending->credit;
        if (pending->credit.cancels)
            client->reattach_state.link_options |= LINK_IS_PASSIVE;
    } else if (kind == RPC_TRANSACTION && reply->code == 0) {
        remove_settled(g, client->conn, replied->transaction);
    } else if (kind == RPC_ADMIN) {
        record_admin(&client->reattach_state, pending->admin, reply);
    } else if (kind == RPC_LOGIN && client->phase == GATEWAY_CLIENT_LOGGING_IN) {
        const struct node_fields *node = &pending->login->node;
        record_login(client, pending->login, replied);
        if (reply->code == 0 && node->request == NODE_TEMPORARY &&
            node->lifetime != LIFETIME_ON_CLOSE)
            record_ownership(g, client->conn);
        explicit_bzero(pending->login->password, sizeof pending->login->password);
    }
    if (reply->after != AFTER_NOTHING)
        set_phase(client, GATEWAY_CLIENT_ENDED);
}

/* Completes the request `pending` and passes its reply to the network thread. `replied`
 * is the RPC message that contains the reply. It is `pending` itself if the reply was
 * decoded into it, or a copy if this node's own broker handled the request. */
static void
reply(struct gateway *g,
      struct gateway_client *client,
      struct rpc_msg *pending,
      struct rpc_msg *replied)
{
    if (pending->kind != RPC_API_REQUEST)
        record_reply(g, client, (struct request *)(void *)pending,
                     (struct request *)(void *)replied);
    else if (CONTAINER_OF(replied, struct api_request, rpc)->is_new &&
             declaration_is_exclusive(CONTAINER_OF(pending, struct api_request, rpc)))
        record_ownership(g, client->conn);
    unlink_pending(g, pending);
    if (pending != replied)
        rpc_free(pending);
    mail_list_add(&g->out, &replied->mail);
    if (client->phase == GATEWAY_CLIENT_API && !client->is_closed &&
        list_is_empty(&client->pending))
        gateway_client_free(g, client);
}

static void
record_push(struct gateway_client *client, const struct rpc_msg *rpc)
{
    struct reattach_state *s = &client->reattach_state;
    const void *complete = rpc;
    if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = complete;
        s->delivered++;
        s->charged_bytes += d->charge_bytes;
        if (d->is_browsed)
            s->browsed = d->position;
        else if (d->has_id && !d->is_presettled)
            add_sent(client, &d->id);
    } else if (rpc->kind == RPC_REVOCATION && client->sent != NULL) {
        const struct revocation *revocation = complete;
        remove_sent(client, &revocation->id);
        s->has_lost_delivery |= revocation->cause != REVOKED_DELETED;
    } else if (rpc->kind == RPC_DRAINED) {
        s->credit = (struct credit_fields){0};
    } else if (rpc->kind == RPC_PUSH && ((const struct push *)complete)->event.size > 0) {
        s->last_event = ((const struct push *)complete)->event_number;
    } else if (rpc->kind == RPC_CLOSE) {
        set_phase(client, GATEWAY_CLIENT_ENDED);
    }
}

void
gateway_deliver(struct gateway *g, struct rpc_msg *rpc)
{
    struct gateway_client *client = gateway_client_find(g, rpc->conn);
    if (client != NULL && rpc_is_request(rpc->kind)) {
        struct rpc_msg *pending = gateway_client_find_request(client, rpc->seq);
        if (pending != NULL && pending->kind == rpc->kind) {
            reply(g, client, pending, rpc);
            return;
        }
        if (pending != NULL) /* The leader has replied to a substitute (undecodable.c). */
            gateway_client_fail(g, client, pending,
                                CONTAINER_OF(rpc, struct request, rpc)->reply.code);
    } else if (client != NULL && rpc->kind == RPC_CLOSED) {
        if (client->is_closed || client->phase == GATEWAY_CLIENT_ENDED)
            gateway_client_free(g, client);
        else
            gateway_client_disconnect(g, client);
    } else if (client != NULL) {
        record_push(client, rpc);
        mail_list_add(&g->out, &rpc->mail);
        return;
    }
    rpc_free(rpc);
}

/* --- Encoded replies and pushes --- */

struct codec_message
gateway_find_message_cb(void *ctx, const struct uuid *id)
{
    const struct gateway *g = ctx;
    const struct message *m = g->queue == NULL ? NULL : queue_message(g->queue, id);
    if (m == NULL || m->is_damaged)
        return (struct codec_message){NULL, NULL};
    return (struct codec_message){m->body, &m->fields};
}

/* Returns the client's queue, or NULL. An AMQP link that is still logging in has its
 * queue looked up by name, because the log may contain a delivery for the link before
 * the gateway has seen its login reply. */
static const struct queue *
queue_of(const struct gateway *g, const struct gateway_client *client)
{
    struct list_node *first = list_first(&client->pending);
    if (client->phase != GATEWAY_CLIENT_LOGGING_IN || first == NULL ||
        pending_of(first)->kind != RPC_LOGIN)
        return state_queue(g->state, client->reattach_state.login_token.queue);
    const struct link_fields *link =
        &CONTAINER_OF(pending_of(first), struct request, rpc)->login->link;
    return state_queue_by_name(g->state, slice_of(link->name, link->name_size));
}

enum status
gateway_client_decode_push(struct gateway *g,
                           const struct gateway_client *client,
                           const struct encoded_msg *item,
                           struct rpc_msg **ret_rpc)
{
    g->queue = client != NULL && item->kind == RPC_DELIVERY ? queue_of(g, client) : NULL;
    return decode_push(&g->reader, item, ret_rpc);
}

/* Removes the messages whose leases have ended from a RECEIVE reply that was recovered
 * from the log after a failover. The old leader may have requeued them because it could
 * not send this reply, and another consumer may have them now. */
static void
drop_ended_leases(const struct queue *q, struct api_request *api_request)
{
    uint32_t count = 0;
    if (api_request->operation != API_RECEIVE)
        return;
    for (uint32_t i = 0; i < api_request->message_count; i++) {
        const struct api_receipt_handle *handle = &api_request->messages[i].handle;
        const struct message *m = q == NULL ? NULL : queue_message(q, &handle->id);
        bool is_leased =
            m != NULL && m->state == MESSAGE_LEASED && m->delivery.lease == handle->lease;
        if (is_leased || handle->lease == 0) /* A browsed message has no lease. */
            api_request->messages[count++] = api_request->messages[i];
        else
            blob_put(api_request->messages[i].body);
    }
    api_request->message_count = count;
}

enum status
gateway_client_deliver(struct gateway *g,
                       struct gateway_client *client,
                       const struct encoded_msg *item,
                       bool is_final)
{
    if (!rpc_is_request(item->kind)) {
        struct rpc_msg *rpc = NULL;
        enum status st = gateway_client_decode_push(g, client, item, &rpc);
        if (st == ST_OK)
            gateway_deliver(g, rpc);
        return st;
    }
    struct rpc_msg *pending =
        client == NULL ? NULL : gateway_client_find_request(client, encoded_seq(item));
    if (pending == NULL)
        return ST_OK;
    if (item->kind == RPC_REFUSED && pending->kind != RPC_REFUSED) {
        struct request refusal = {.rpc.kind = RPC_REFUSED};
        if (decode_reply(&g->reader, item, &refusal.rpc) != ST_OK || refusal.reply.code == 0)
            return ST_INVALID;
        gateway_client_fail(g, client, pending, refusal.reply.code);
        return ST_OK;
    }
    struct api_request *api_request = (struct api_request *)(void *)pending;
    if (pending->kind == RPC_API_REQUEST)
        g->queue =
            state_queue_by_name(g->state, slice_of(api_request->queue, api_request->queue_size));
    else
        g->queue = NULL;
    enum status st = decode_reply(&g->reader, item, pending);
    if (st == ST_INVALID || (st == ST_AGAIN && !is_final)) {
        rpc_clear_reply(pending); /* The request may be retried on the next leader. */
        return st;
    }
    if (is_final && pending->kind == RPC_API_REQUEST)
        drop_ended_leases(g->queue, api_request);
    reply(g, client, pending, pending);
    return ST_OK;
}
