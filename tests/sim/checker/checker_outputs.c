/* Checks outputs on their way from a broker to a client (outputs.h).
 *
 *   known-output  A client receives only outputs of the leader that its node follows. It
 *                 receives none twice, and none from an old leader epoch after one from
 *                 a newer epoch.
 *   same-reply    A reply equals the one that the leader decided, even if it is recovered
 *                 from the log.
 *   in-order      Pushes keep their order, and none is skipped within a leader epoch.
 *   logged-reply  Every logged reply and every presettled message is delivered.
 *   fresh-reads   A leader replies to an admin read only after it has committed an entry that
 *                 is newer than the request.
 *
 * All tracked outputs of a connection belong to the leader epoch conn->epoch. Older
 * outputs are discarded. */
#include "tests/sim/outputs.h"

#include "base/mem.h"
#include "gateway/internal.h"
#include "tests/sim/client/client.h"

#include <string.h>

struct tracked_output {
    struct list_node in_conn;
    /* The link in the list sim.unchecked, which has the unchecked outputs in the order in
     * which brokers produced them. */
    struct list_node in_unchecked;
    struct sim_conn *conn;
    enum rpc_kind kind;
    uint32_t number; /* The `seq` field of the RPC message. */
    /* A copy of the request that this output replies to, or NULL. */
    struct rpc_msg *request;
    uint64_t last_index; /* The end of the leader's log when the request arrived. */
    /* The encoded output, including message bodies. Empty until the broker has produced
     * the output. */
    struct bytes item;
    struct uuid id; /* The id of the delivered message. */
    /* The receipt handles of the received messages, or NULL. */
    struct api_receipt_handle *handles;
    uint32_t handle_count;
    /* The operations that this reply was checked against, or NULL if there are none. Only the
     * reply to a batch has more than one. */
    struct op *ops;
    uint32_t op_count;
    bool is_logged;
    bool is_checked;
    bool is_revoked;
};

static struct tracked_output *
tracked_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct tracked_output, in_conn);
}

/* Returns true for the kinds of output that a leader can store in the Raft log (as
 * logged replies), so that they survive a failover. */
static bool
is_numbered(const struct rpc_msg *p)
{
    return rpc_is_request(p->kind) ||
           (p->kind == RPC_DELIVERY && CONTAINER_OF(p, const struct delivery, rpc)->is_presettled);
}

static struct tracked_output *
tracked_new(struct sim_conn *c, const struct rpc_msg *p)
{
    struct tracked_output *w = mem_calloc(1, sizeof *w);
    w->conn = c;
    w->kind = p->kind;
    w->number = p->seq;
    if (p->kind == RPC_DELIVERY)
        w->id = CONTAINER_OF(p, const struct delivery, rpc)->id;
    list_push_back(is_numbered(p) ? &c->replies : &c->pushes, &w->in_conn);
    return w;
}

static void
tracked_free(struct tracked_output *w)
{
    list_remove(&w->in_conn);
    if (list_is_linked(&w->in_unchecked))
        list_remove(&w->in_unchecked);
    rpc_free(w->request);
    bytes_fini(&w->item);
    mem_free(w->handles);
    mem_free(w->ops);
    mem_free(w);
}

static struct tracked_output *
find_numbered(struct sim_conn *c, enum rpc_kind kind, uint32_t number)
{
    LIST_FOREACH (node, &c->replies)
        if (tracked_of(node)->kind == kind && tracked_of(node)->number == number)
            return tracked_of(node);
    return NULL;
}

static void
write_item(struct bytes *out, struct rpc_msg *rpc)
{
    struct codec codec = {.out = out};
    bytes_clear(out);
    encode_response(&codec, rpc);
    blob_put(codec.last_body);
}

static bool
is_same(const struct tracked_output *w, struct rpc_msg *rpc)
{
    struct bytes item = {0};
    write_item(&item, rpc);
    bool is_equal =
        slice_equal(slice_of(item.data, item.size), slice_of(w->item.data, w->item.size));
    bytes_fini(&item);
    return is_equal;
}

/* --- At a broker --- */

static struct sim_node *
node_of(struct sim *s, const struct broker *b)
{
    struct sim_node *n = &s->nodes[1];
    while (n->replica == NULL || replica_broker(n->replica) != b)
        n++; /* Bounded, because b belongs to one of the nodes. */
    return n;
}

/* Returns the connection that `rpc` belongs to. Returns NULL if the connection's node
 * now follows another leader and ignores the broker `b`. */
static struct sim_conn *
conn_at(struct sim *s, const struct broker *b, const struct rpc_msg *rpc)
{
    struct sim_conn *c = sim_conn_find(s, rpc->conn);
    const struct sim_node *n = node_of(s, b);
    if (c == NULL || s->nodes[c->node].epoch_leader != n->id ||
        s->nodes[c->node].epoch_floor_ms != replica_state(n->replica)->epoch_floor_ms)
        return NULL;
    if (c->epoch != n->epoch) {
        c->epoch = n->epoch;
        c->epoch_us = s->now_us;
        c->learned_us = 0;
    }
    c->leader = n->id;
    return c;
}

void
outputs_on_request(struct sim *s, const struct broker *b, const struct rpc_msg *rpc)
{
    struct sim_conn *c = conn_at(s, b, rpc);
    checker_on_request(s->checker, s, rpc, c == NULL);
    if (c != NULL && rpc->kind == RPC_CLOSED)
        sim_conn_learned(s, c);
    if (c == NULL || !sim_conn_is_open(c) || !rpc_is_request(rpc->kind))
        return;
    if (find_numbered(c, rpc->kind, rpc->seq) != NULL)
        sim_violation(s, "known-output: a leader receives the same request of client %u twice",
                      c->client);
    /* The request's context field is not forwarded to the leader, so the checker needs
     * the copy of the request that the client's gateway keeps. */
    struct gateway_client *client = gateway_client_find(s->nodes[c->node].gateway, c->number);
    struct rpc_msg *kept = client == NULL ? NULL : gateway_client_find_request(client, rpc->seq);
    if (kept == NULL)
        sim_violation(s,
                      "known-output: a leader receives a request that is not pending "
                      "for client %u",
                      c->client);
    struct rlog_status log;
    rlog_get_status(replica_rlog(s->nodes[c->leader].replica), &log);
    struct tracked_output *w = tracked_new(c, rpc);
    w->request = rpc_copy(kept);
    w->last_index = log.last_index;
}

/* Records an output. Returns NULL if no client will receive it. */
static struct tracked_output *
decide(struct sim *s, const struct broker *b, struct rpc_msg *rpc)
{
    struct sim_conn *c = conn_at(s, b, rpc);
    if (c == NULL || !sim_conn_is_open(c) || rpc->kind == RPC_CLOSED)
        return NULL;
    struct tracked_output *w = is_numbered(rpc) ? find_numbered(c, rpc->kind, rpc->seq) : NULL;
    if (w == NULL && rpc_is_request(rpc->kind))
        sim_violation(s, "order: client %u receives a duplicate or unrequested reply", c->client);
    if (w == NULL)
        w = tracked_new(c, rpc);
    const struct api_request *api_request = (const struct api_request *)(const void *)rpc;
    if (rpc->kind == RPC_API_REQUEST && api_request->message_count > 0) {
        w->handle_count = api_request->message_count;
        w->handles = mem_realloc(w->handles, w->handle_count * sizeof *w->handles);
        for (uint32_t i = 0; i < w->handle_count; i++)
            w->handles[i] = api_request->messages[i].handle;
    }
    if (w->item.size == 0)
        write_item(&w->item, rpc);
    return w;
}

void
outputs_decided(struct sim *s, const struct broker *b, struct rpc_msg *rpc)
{
    struct tracked_output *w = decide(s, b, rpc);
    if (w != NULL)
        list_push_back(&s->unchecked, &w->in_unchecked);
}

/* Checks an output. Outputs after an RPC_CLOSE reach no client and are ignored. */
static void
check_output(struct sim *s, struct tracked_output *w, const struct rpc_msg *rpc)
{
    struct sim_conn *c = w->conn;
    struct sim_client *client = &s->clients[c->client];
    w->is_checked = true;
    if (list_is_linked(&w->in_unchecked))
        list_remove(&w->in_unchecked);
    if (!sim_conn_is_open(c) || c->closed_epoch == c->epoch)
        return;
    if (rpc->kind == RPC_CLOSE) {
        failover_closed_by_leader(s, c, rpc->end_reason);
        c->closed_epoch = c->epoch;
    }
    checker_emitted(s->checker, s, c, rpc);
    if (rpc->kind > RPC_REFUSED || client->kind == CLIENT_ROUTED || client_is_of_ledger(client) ||
        client->kind == CLIENT_LINK)
        return;
    const struct request *r = CONTAINER_OF(rpc, const struct request, rpc);
    w->op_count = batches_count(r);
    w->ops = mem_realloc(w->ops, w->op_count * sizeof *w->ops);
    for (uint32_t i = 0; i < w->op_count; i++)
        w->ops[i] = *client_op(client, get_u64(r->context) + i);
}

/* Decodes the output as its gateway would, and checks the result. */
static void
check_encoded(struct sim *s, struct tracked_output *w)
{
    static struct codec_words texts;
    struct codec codec = {.words = &texts};
    struct encoded_reader reader = {reader_of(slice_of(w->item.data, w->item.size)),
                                    w->conn->number};
    struct encoded_msg item;
    if (!encoded_next(&reader, &item) ||
        (w->request != NULL ? decode_reply(&codec, &item, w->request)
                            : decode_push(&codec, &item, &w->request)) != ST_OK)
        sim_violation(s, "same-reply: an encoded reply cannot be decoded");
    blob_put(codec.last_body);
    check_output(s, w, w->request);
}

/* Fencing hides a missing barrier from clients in almost every run, so this checks the log. */
static void
check_read_barrier(struct sim *s, const struct tracked_output *w, const struct request *r)
{
    enum admin_command command = r->admin->command;
    bool is_read = command == ADMIN_GETMSG || command == ADMIN_GETMSGS ||
                   command == ADMIN_GETDLQMSG || command == ADMIN_GETDLQMSGS ||
                   command == ADMIN_GETCFG || command == ADMIN_GETLIVESTATS;
    struct rlog_status log;
    rlog_get_status(replica_rlog(s->nodes[w->conn->leader].replica), &log);
    if (is_read && r->reply.code == 0 && log.commit_index <= w->last_index)
        sim_violation(s, "fresh-reads: a read of client %u does not wait for a commit",
                      w->conn->client);
}

void
outputs_sent(struct sim *s, const struct broker *b, const struct mail_list *out)
{
    if (out->first != NULL)
        checker_fencing(s, node_of(s, b));
    for (struct mail *mail = out->first; mail != NULL; mail = mail->next) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        struct tracked_output *w = decide(s, b, rpc);
        if (w != NULL && rpc->kind == RPC_ADMIN)
            check_read_barrier(s, w, CONTAINER_OF(rpc, struct request, rpc));
        if (w == NULL || w->is_checked)
            continue;
        if (w->request != NULL && w->conn->node != w->conn->leader)
            check_encoded(s, w);
        else
            check_output(s, w, rpc);
    }
}

/* --- In the log --- */

static void
record_logged_reply(struct sim *s, const struct encoded_msg *item, uint64_t term)
{
    struct sim_conn *c = sim_conn_find(s, item->conn);
    struct tracked_output *w = NULL;
    if (s->epochs[c->epoch].term != term)
        return;
    if (item->kind != RPC_DELIVERY)
        w = find_numbered(c, item->kind, encoded_seq(item));
    LIST_FOREACH (node, &c->replies) /* Presettled deliveries are logged in order. */
        if (w == NULL && item->kind == RPC_DELIVERY && tracked_of(node)->kind == item->kind &&
            !tracked_of(node)->is_logged &&
            memmem(item->fields.data, item->fields.size, &tracked_of(node)->id, UUID_SIZE))
            w = tracked_of(node);
    if (w != NULL && sim_conn_is_open(c))
        w->is_logged = true;
}

void
outputs_logged(struct sim *s, const struct rlog_entry *entry)
{
    struct entry_reader reader;
    struct record_logged_replies logged_replies;
    struct encoded_msg item;
    if (entry->type != RLOG_COMMAND || entry_open(&reader, rlog_payload(entry)) != ST_OK)
        return;
    while (entry_next_logged_replies(&reader, &logged_replies)) {
        struct encoded_reader items = encoded_reader_of(logged_replies.items);
        while (encoded_next(&items, &item))
            record_logged_reply(s, &item, entry->term);
    }
}

void
outputs_check_logged(struct sim *s, struct sim_node *n, uint64_t floor_ms)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    oracle_applied(s->oracle, s, n, &log);
    LIST_FOREACH_SAFE (node, &s->unchecked) {
        struct tracked_output *w = CONTAINER_OF(node, struct tracked_output, in_unchecked);
        if (w->conn->node != n->id && s->nodes[w->conn->node].epoch_floor_ms >= floor_ms)
            continue;
        if (!w->is_logged)
            continue;
        /* Check the output against this node's state, which has every entry that the
         * output depends on. */
        w->conn->leader = n->id;
        w->conn->is_from_log = true;
        check_encoded(s, w);
        w->conn->is_from_log = false;
    }
}

/* --- At the client's node --- */

void
outputs_revoked(struct sim *s, const struct rpc_msg *reply)
{
    struct tracked_output *w =
        find_numbered(sim_conn_find(s, reply->conn), reply->kind, reply->seq);
    if (w != NULL)
        w->is_revoked = true;
}

/* A reply omits a message that the leader has revoked. A reply from the log also omits a message
 * that is deleted or whose lease has ended. */
static bool
lacks_gone_message(struct sim *s, const struct tracked_output *w, const struct rpc_msg *rpc)
{
    const struct api_request *api_request = (const struct api_request *)(const void *)rpc;
    const struct sim_node *n = &s->nodes[w->conn->node];
    if (rpc->kind != RPC_API_REQUEST || api_request->operation != API_RECEIVE ||
        api_request->code != 0)
        return false;
    if (!n->is_recovering)
        return w->is_revoked && api_request->message_count == 0;
    const struct queue *q = state_queue_by_name(
        replica_state(n->replica), slice_of(api_request->queue, api_request->queue_size));
    uint32_t kept = 0;
    for (uint32_t i = 0; i < w->handle_count; i++) {
        const struct api_receipt_handle *handle = &w->handles[i];
        const struct message *m = q == NULL ? NULL : queue_message(q, &handle->id);
        if (kept < api_request->message_count &&
            memcmp(&api_request->messages[kept].handle, handle, sizeof *handle) == 0)
            kept++;
        else if (m != NULL && m->state == MESSAGE_LEASED && m->delivery.lease == handle->lease)
            return false;
    }
    return kept == api_request->message_count && kept < w->handle_count;
}

void
outputs_passed(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc)
{
    struct list_node *first = list_first(&c->pushes);
    struct tracked_output *w = first == NULL ? NULL : tracked_of(first);
    if (is_numbered(rpc))
        w = find_numbered(c, rpc->kind, rpc->seq);
    if (rpc->kind == RPC_CLOSE) {
        if (w == NULL || w->kind != RPC_CLOSE)
            failover_closed_by_node(s, c);
        return;
    }
    if (w == NULL || !w->is_checked)
        sim_violation(s,
                      "known-output: client %u receives an output that its leader did "
                      "not send (kind %u)",
                      c->client, rpc->kind);
    if (!is_same(w, rpc) && !lacks_gone_message(s, w, rpc))
        sim_violation(s,
                      "%s: client %u receives an output that differs from the leader's (kind %u)",
                      is_numbered(rpc) ? "same-reply" : "in-order", c->client, rpc->kind);
    s->counts.batches_recovered += w->kind == RPC_BATCH && s->nodes[c->node].is_recovering;
    tracked_free(w);
    c->heard_epoch = c->epoch;
    failover_passed(s, c, rpc);
    if (rpc->kind == RPC_API_REQUEST)
        pull_passed(s, CONTAINER_OF(rpc, struct api_request, rpc));
}

void
outputs_end_epoch(struct sim *s, struct sim_conn *c)
{
    LIST_FOREACH (node, &c->replies) {
        const struct tracked_output *w = tracked_of(node);
        bool is_owed =
            w->kind == RPC_DELIVERY ? w->is_checked : w->is_logged && !commits_may_be_undone(s);
        if (is_owed && sim_conn_is_open(c))
            sim_violation(s, "logged-reply: client %u stays connected but does not receive %s",
                          c->client,
                          w->kind == RPC_DELIVERY ? "a presettled message" : "a logged reply");
        for (uint32_t i = 0; i < w->op_count; i++)
            checker_on_retry(s, c, &w->ops[i]);
        s->counts.batches_retried += w->kind == RPC_BATCH;
    }
    LIST_FOREACH (node, &c->pushes)
        if (tracked_of(node)->kind == RPC_DELIVERY && sim_conn_is_open(c))
            failover_lost(s, c, &tracked_of(node)->id);
    outputs_forget(c);
}

void
outputs_forget(struct sim_conn *c)
{
    LIST_FOREACH_SAFE (node, &c->replies)
        tracked_free(tracked_of(node));
    LIST_FOREACH_SAFE (node, &c->pushes)
        tracked_free(tracked_of(node));
}
