/* Wrappers between the gateway and the broker. They report outputs to the checker
 * (outputs.h) and implement the mutants of transparent failover. mutant_wrap.c explains
 * the wrapping. */
#include "broker/consumer/receive_attempts.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/session.h"
#include "gateway/internal.h"
#include "queue/admin.h"
#include "rpc/api_request.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/links.h"
#include "tests/sim/outputs.h"
#include "tests/sim/transactions.h"

WRAPPED(broker_handle);
WRAPPED(broker_reattach);
WRAPPED(broker_take_rpcs);
WRAPPED(broker_await_gateways);
WRAPPED(reply_log_add);
WRAPPED(reply_log_add_presettled);
WRAPPED(reply_log_write);
WRAPPED(reply_log_close_origin);
WRAPPED(session_reattach);
WRAPPED(outbox_probe);
WRAPPED(gateway_failover);
WRAPPED(gateway_receive);
WRAPPED(channel_receive);
WRAPPED(gateway_abandon_requests);
WRAPPED(gateway_score_requests);
WRAPPED(outbox_close_sender);

/* Implements FAULT_POISON for a publish that the broker b receives. */
static void
apply_poison(struct sim *s, const struct broker *b, const struct rpc_msg *rpc)
{
    struct sim_poison *p = &s->poison;
    struct sim_node *n = &s->nodes[b->state->epoch_leader];
    if (s->is_healed || n->is_dying)
        return;
    if (p->is_armed && sim_conn_find(s, rpc->conn)->node != n->id)
        *p = (struct sim_poison){.conn = rpc->conn, .seq = rpc->seq};
    if (p->conn != rpc->conn || p->seq != rpc->seq)
        return;
    /* The leader can fail before the log has its abort of a transfer. */
    if (!s->epochs[n->epoch].has_transfer && ++p->victims > 2)
        sim_violation(s, "retry-limit: one request kills a third leader");
    sim_log(s, "n%u receives the poison request", n->id);
    n->is_dying = n->is_poisoned = true;
    sim_push(
        s, s->now_us,
        &(struct sim_event){.type = EVENT_DIE, .target = n->id, .incarnation = n->incarnation});
}

void
__wrap_gateway_score_requests(struct gateway *g)
{
    if (mutant_breaks(BROKEN_TRANSFER_SCORED))
        g->state->failover_epoch = g->state->epoch_floor_ms;
    __real_gateway_score_requests(g);
}

void
__wrap_outbox_close_sender(struct broker *b,
                           const struct rpc_msg *from,
                           enum end_reason reason,
                           uint64_t required_batch)
{
    bool is_lost_link = reason == END_LOST && rpc_client(from->conn) > 0;
    if (is_lost_link && mutant_breaks(BROKEN_LOST_AS_DELETED))
        reason = END_DELETED;
    if (!is_lost_link || !mutant_breaks(BROKEN_LOST_IN_SILENCE))
        __real_outbox_close_sender(b, from, reason, required_batch);
}

/* Lets the gateway close only the connections with a request that has seen a leader fail before. */
void
__wrap_gateway_abandon_requests(struct gateway *g)
{
    struct sim *s = checker_world();
    struct sim_node *n = &s->nodes[g->options.node];
    bool has_failed = failover_may_have_failed(s, n, g->epoch);
    LIST_FOREACH (node, &g->clients)
        sim_conn_find(s, rpc_connection(gateway_client_of(node)->conn))->may_be_abandoned = false;
    LIST_FOREACH (node, &g->clients) {
        const struct gateway_client *client = gateway_client_of(node);
        struct list_node *first = list_first(&client->pending);
        if (has_failed && first != NULL && pending_of(first)->seq <= n->retried_seq)
            sim_conn_find(s, rpc_connection(client->conn))->may_be_abandoned = true;
    }
    if (has_failed)
        n->retried_seq = g->last_number;
    if (!mutant_breaks(BROKEN_RETRY_LIMIT))
        __real_gateway_abandon_requests(g);
}

void
__wrap_broker_handle(struct broker *b, struct rpc_msg *rpc)
{
    /* The broker handles a parked request repeatedly. */
    if (!api_is_release(rpc) && b->parking.current == NULL)
        outputs_on_request(checker_world(), b, rpc);
    if (rpc->kind == RPC_PUBLISH || rpc->kind == RPC_BATCH)
        apply_poison(checker_world(), b, rpc);
    if (rpc->kind == RPC_TRANSACTION)
        ledger_mutate(b, CONTAINER_OF(rpc, struct request, rpc));
    __real_broker_handle(b, rpc);
}

void
__wrap_broker_reattach(struct broker *b, struct reattach *attach)
{
    struct sim_conn *c = sim_conn_find(checker_world(), attach->rpc.conn);
    outputs_on_request(checker_world(), b, &attach->rpc);
    c->attached_epoch = c->epoch;
    checker_world()->counts.attached++;
    if (mutant_breaks(BROKEN_RESEND))
        attach->sent_count = 0;
    if (mutant_breaks(BROKEN_EXTENDED) && !attach->state.is_link)
        attach->state.consumer_kind = CONSUMER_WEBSOCKET_BASE;
    const struct queue *q = state_queue(b->state, attach->state.login_token.queue);
    if (q != NULL && mutant_breaks(BROKEN_MISSED))
        leader_queue_use(q)->has_copied = false;
    windows_mutate(&attach->state);
    __real_broker_reattach(b, attach);
}

void
__wrap_broker_take_rpcs(struct broker *b, struct mail_list *out)
{
    struct mail_list mails = {0};
    __real_broker_take_rpcs(b, &mails);
    outputs_sent(checker_world(), b, &mails);
    rpc_list_move(out, &mails);
}

void
__wrap_broker_await_gateways(struct broker *b, bool is_awaiting)
{
    if (!mutant_breaks(BROKEN_AWAIT))
        __real_broker_await_gateways(b, is_awaiting);
}

/* The request whose reply repeats earlier leases. That reply takes no message away from other
 * consumers, so it may go to an unresponsive node. */
static const struct api_request *repetition;

WRAPPED(attempts_extend);

void
__wrap_attempts_extend(struct leader_queue *lq,
                       const struct api_request *request,
                       uint64_t until_ms)
{
    repetition = request;
    __real_attempts_extend(lq, request, until_ms);
}

void
__wrap_reply_log_add(struct broker *b, struct client *c, struct rpc_msg *reply)
{
    const struct api_request *api_request = (const struct api_request *)(void *)reply;
    if (reply->kind == RPC_API_REQUEST && api_request->message_count > 0 &&
        api_request != repetition)
        unresponsive_check_delivery(checker_world(), b->state, reply->origin);
    repetition = NULL;
    outputs_decided(checker_world(), b, reply);
    if (c != NULL && mutant_breaks(BROKEN_KEPT))
        c->buffered_replies.size = c->buffered_from = 0;
    if (reply->kind == RPC_TRANSACTION && mutant_breaks(BROKEN_OUTCOME))
        batch_untie(b);
    __real_reply_log_add(b, c, reply);
}

void
__wrap_reply_log_add_presettled(struct broker *b, struct client *c, struct delivery *d)
{
    unresponsive_check_delivery(checker_world(), b->state, c->origin);
    outputs_decided(checker_world(), b, &d->rpc);
    if (!mutant_breaks(BROKEN_TAKEN))
        __real_reply_log_add_presettled(b, c, d);
}

/* Implements the mutant BROKEN_APART. In every second batch, it postpones storing the
 * batch's replies in the log until the next batch, so that a change can commit without
 * its reply. */
void
__wrap_reply_log_write(struct broker *b)
{
    if (!mutant_breaks(BROKEN_APART) || b->batches.open % 2 == 0)
        __real_reply_log_write(b);
}

void
__wrap_reply_log_close_origin(struct broker *b, uint16_t origin)
{
    if (mutant_breaks(BROKEN_APART) && b->batches.logged_reply_bytes > 0)
        batch_begin(b, false); /* Opens a batch for the deferred replies. */
    __real_reply_log_close_origin(b, origin);
}

void
__wrap_session_reattach(struct broker *b, struct client *c, struct consumer *consumer)
{
    __real_session_reattach(b, c, consumer);
    LIST_FOREACH (node, &consumer->session->unacked)
        if (mutant_breaks(BROKEN_UNSENT) && !c->is_link)
            CONTAINER_OF(node, struct message, in_unacked)->was_sent = true;
}

void
__wrap_outbox_probe(struct broker *b, struct client *c)
{
    sim_conn_find(checker_world(), c->id)->probed_us = checker_world()->now_us;
    __real_outbox_probe(b, c);
}

/* Delivers the outputs of the previous leader epoch immediately instead of at the end
 * of the iteration, so that the checker cannot attribute them to the next epoch. */
void
__wrap_gateway_failover(struct gateway *g)
{
    struct sim *s = checker_world();
    struct sim_node *n = &s->nodes[g->options.node];
    uint64_t recovered = g->status.recovered_total;
    if (n->replica != NULL)
        outputs_check_logged(s, n, g->epoch);
    if (mutant_breaks(BROKEN_BLIND))
        g->missed_replies_index = 0;
    __real_gateway_failover(g);
    s->counts.recovered += g->status.recovered_total - recovered;
    s->counts.retried += g->status.pending_requests;
    n->is_recovering = true;
    sim_conns_deliver(s, n, &g->out);
    n->is_recovering = n->has_skipped_entries = false;
    for (uint64_t i = 0; i < s->conn_count; i++)
        if (s->conns[i]->node == n->id)
            outputs_end_epoch(s, s->conns[i]);
    n->gateway = g;
    n->epoch_floor_ms = g->epoch;
    n->epoch_leader = g->leader;
}

enum status
__wrap_gateway_receive(struct gateway *g,
                       uint64_t peer,
                       const struct gateway_header *header,
                       struct blob *frame,
                       uint64_t now_ms)
{
    struct encoded_reader reader = encoded_reader_of(header->payload);
    struct encoded_msg item;
    bool is_taken = mutant_breaks(BROKEN_FRAME_EPOCH) && header->type == GATEWAY_DOWN &&
                    header->epoch < g->epoch && header->payload.size == header->total_bytes;
    while (is_taken && encoded_next(&reader, &item))
        is_taken =
            gateway_client_deliver(g, gateway_client_find(g, item.conn), &item, false) == ST_OK;
    return __real_gateway_receive(g, peer, header, frame, now_ms);
}

/* BROKEN_FRAME processes the messages of a duplicate frame again. */
enum status
__wrap_channel_receive(struct channel *ch,
                       const struct gateway_header *header,
                       struct blob *frame,
                       uint64_t now_ms)
{
    struct gateway_header taken = *header;
    checker_world()->counts.parts += header->offset > 0;
    if (mutant_breaks(BROKEN_FRAME) && header->first + header->count == ch->received)
        taken.first = ch->received;
    if (mutant_breaks(header->type == GATEWAY_UP ? BROKEN_ECHO_UP : BROKEN_ECHO_DOWN))
        taken.echo_ms = now_ms;
    return __real_channel_receive(ch, &taken, frame, now_ms);
}

WRAPPED(state_set_backup_status);

void
__wrap_state_set_backup_status(struct state *s, struct backup_status status)
{
    if (!mutant_breaks(BROKEN_BACKUP_STATUS) || s->leader != NULL)
        __real_state_set_backup_status(s, status);
}
