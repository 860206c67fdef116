/* Between gateway, hub and broker, made as mutant_wrap.c is: here the checker sees words on
 * their way (words.h), and here are the mutants of clients that stay. */
#include "broker/internal.h"
#include "broker/session.h"
#include "checker.h"
#include "gateway/internal.h"
#include "rpc/api_request.h"
#include "words.h"

WRAPPED(broker_handle);
WRAPPED(broker_attach);
WRAPPED(broker_take_parcels);
WRAPPED(broker_await_gateways);
WRAPPED(receipts_note);
WRAPPED(receipts_note_taken);
WRAPPED(receipts_write);
WRAPPED(receipts_write_kept);
WRAPPED(receipts_close_origin);
WRAPPED(session_attach);
WRAPPED(gateway_recover);
WRAPPED(gateway_receive);
WRAPPED(channel_receive);

void
__wrap_broker_handle(struct broker *b, struct parcel *parcel)
{
    if (!call_is_release(parcel))
        words_asked(checker_world(), b, parcel);
    __real_broker_handle(b, parcel);
}

void
__wrap_broker_attach(struct broker *b, struct attach *attach)
{
    struct sim_conn *c = sim_conn_find(checker_world(), attach->parcel.conn);
    words_asked(checker_world(), b, &attach->parcel);
    c->attached_reign = c->reign;
    checker_world()->counts.attached++;
    if (mutant_breaks(BROKEN_RESEND))
        attach->sent_count = 0;
    const struct queue *q = state_queue(b->state, attach->standing.ticket.queue);
    if (q != NULL && mutant_breaks(BROKEN_MISSED))
        part_of(q)->has_copied = false;
    __real_broker_attach(b, attach);
}

void
__wrap_broker_take_parcels(struct broker *b, struct mail_chain *out)
{
    struct mail_chain chain = {0};
    __real_broker_take_parcels(b, &chain);
    words_let_out(checker_world(), b, &chain);
    parcel_chain_move(out, &chain);
}

void
__wrap_broker_await_gateways(struct broker *b, bool is_awaiting)
{
    if (!mutant_breaks(BROKEN_AWAIT))
        __real_broker_await_gateways(b, is_awaiting);
}

void
__wrap_receipts_note(struct broker *b, struct client *c, struct parcel *answer)
{
    const struct call *call = (const struct call *)(void *)answer;
    if (answer->kind == PARCEL_CALL && call->message_count > 0)
        unresponsive_check_delivery(checker_world(), b->state, answer->origin);
    words_decided(checker_world(), b, answer);
    if (c != NULL && mutant_breaks(BROKEN_KEPT))
        c->kept.size = c->kept_from = 0;
    __real_receipts_note(b, c, answer);
}

void
__wrap_receipts_note_taken(struct broker *b, struct client *c, struct delivery *d)
{
    unresponsive_check_delivery(checker_world(), b->state, c->origin);
    words_decided(checker_world(), b, &d->parcel);
    if (!mutant_breaks(BROKEN_TAKEN))
        __real_receipts_note_taken(b, c, d);
}

/* Those of every other batch wait for the next. */
void
__wrap_receipts_write(struct broker *b)
{
    if (!mutant_breaks(BROKEN_APART) || b->batches.open % 2 == 0)
        __real_receipts_write(b);
}

void
__wrap_receipts_write_kept(struct broker *b)
{
    if (!mutant_breaks(BROKEN_PASSED))
        __real_receipts_write_kept(b);
}

void
__wrap_receipts_close_origin(struct broker *b, uint16_t origin)
{
    if (mutant_breaks(BROKEN_APART) && b->batches.receipt_bytes > 0)
        batch_begin(b, false); /* for those that wait */
    __real_receipts_close_origin(b, origin);
}

void
__wrap_session_attach(struct broker *b, struct client *c, struct seat *seat)
{
    __real_session_attach(b, c, seat);
    LIST_FOREACH (node, &seat->session->held)
        if (mutant_breaks(BROKEN_UNSENT) && !c->is_link)
            CONTAINER_OF(node, struct message, in_held)->was_sent = true;
}

/* What the gateway has of the reign before leaves at once, and not at the end of the turn:
 * so it cannot be taken for a word of the next. */
void
__wrap_gateway_recover(struct gateway *g)
{
    struct sim *s = checker_world();
    struct sim_node *n = &s->nodes[g->options.node];
    uint64_t recovered = g->status.recovered_total;
    if (n->replica != NULL)
        words_judge_logged(s, n, g->reign);
    if (mutant_breaks(BROKEN_BLIND))
        g->blind_index = 0;
    __real_gateway_recover(g);
    s->counts.recovered += g->status.recovered_total - recovered;
    s->counts.asked_again += g->status.unanswered;
    n->is_recovering = true;
    sim_conns_deliver(s, n, &g->out);
    n->is_recovering = n->is_blind = false;
    for (uint64_t i = 0; i < s->conn_count; i++)
        if (s->conns[i]->node == n->id)
            words_end_reign(s, s->conns[i]);
    n->gateway = g;
    n->epoch_floor_ms = g->reign;
    n->epoch_leader = g->leader;
}

enum status
__wrap_gateway_receive(struct gateway *g,
                       uint64_t peer,
                       const struct gateway_head *head,
                       struct blob *frame,
                       uint64_t now_ms)
{
    struct item_reader reader = item_reader_of(head->payload);
    struct item item;
    bool is_taken = mutant_breaks(BROKEN_REIGN) && head->type == GATEWAY_DOWN &&
                    head->reign < g->reign && head->payload.size == head->total_bytes;
    while (is_taken && item_next(&reader, &item))
        is_taken = guest_take_item(g, guest_find(g, item.conn), &item, false) == ST_OK;
    return __real_gateway_receive(g, peer, head, frame, now_ms);
}

/* Of a frame that comes twice, the items are read a second time. */
enum status
__wrap_channel_receive(struct channel *ch,
                       const struct gateway_head *head,
                       struct blob *frame,
                       uint64_t now_ms)
{
    struct gateway_head taken = *head;
    checker_world()->counts.parts += head->offset > 0;
    if (mutant_breaks(BROKEN_FRAME) && head->first + head->count == ch->received)
        taken.first = ch->received;
    if (mutant_breaks(head->type == GATEWAY_UP ? BROKEN_ECHO_UP : BROKEN_ECHO_DOWN))
        taken.echo_ms = now_ms;
    return __real_channel_receive(ch, &taken, frame, now_ms);
}
