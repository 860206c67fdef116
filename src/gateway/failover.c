/* Recovery: what a gateway does with its clients when a new reign has begun.
 *
 * Mostly an answer comes by the channel, and its receipt is never read. So receipts are kept as
 * they are applied, and forgotten when the hub says that it has spoken up to their entry. */
#include "gateway/internal.h"

#include "base/mem.h"
#include "rpc/api_request.h"

#include <stdio.h>
#include <string.h>

/* One record. */
struct receipt {
    struct list_node in_receipts;
    uint64_t index;
    struct parcel
        *taken; /* its one item, a delivery, read while the message was there */
    size_t size_bytes;
    uint8_t items[];
};

static void
keep(struct gateway *g, uint64_t index, const struct record_receipts *record)
{
    if (record->gateway != g->options.id || index <= g->spoken ||
        g->status.clients == 0)
        return;
    struct receipt *r = mem_alloc(sizeof *r + record->items.size);
    *r = (struct receipt){.index = index, .size_bytes = record->items.size};
    memcpy(r->items, record->items.data, record->items.size);
    list_push_back(&g->receipts, &r->in_receipts);
    struct item_reader reader = item_reader_of(record->items);
    struct item item;
    if (!item_next(&reader, &item) || item.kind != PARCEL_DELIVERY)
        return;
    g->reader.is_for_log = true;
    if (guest_read_news(g, guest_find(g, item.conn), &item, &r->taken) != ST_OK)
        r->taken = NULL;
    g->reader.is_for_log = false;
}

void
receipts_keep_cb(void *ctx, const struct record_receipts *receipts)
{
    struct gateway *g = ctx;
    keep(g, g->state->applied + 1, receipts);
}

void
gateway_read_entry(struct gateway *g, uint64_t index, struct slice entry)
{
    struct entry_reader reader;
    struct record_receipts receipts;
    if (g->status.clients == 0 || entry_open(&reader, entry) != ST_OK)
        return;
    while (entry_next_receipts(&reader, &receipts))
        keep(g, index, &receipts);
}

/* Deliveries and their receipts are in the same order. */
void
gateway_keep_unsaid(struct gateway *g, struct delivery *d)
{
    LIST_FOREACH (node, &g->receipts) {
        struct receipt *r = CONTAINER_OF(node, struct receipt, in_receipts);
        struct item_reader reader = item_reader_of(slice_of(r->items, r->size_bytes));
        struct item item;
        if (!d->is_taken || d->fields.durability == 0)
            break; /* it has none */
        if (r->taken == NULL && item_next(&reader, &item) &&
            item.kind == PARCEL_DELIVERY && item.conn == d->parcel.conn) {
            r->taken = &d->parcel;
            return;
        }
    }
    parcel_free(&d->parcel);
}

void
receipts_forget(struct gateway *g, uint64_t index)
{
    LIST_FOREACH_SAFE (node, &g->receipts) {
        struct receipt *r = CONTAINER_OF(node, struct receipt, in_receipts);
        if (r->index > index)
            return;
        list_remove(node);
        parcel_free(r->taken);
        mem_free(r);
    }
}

void
gateway_spoken(struct gateway *g, uint64_t index)
{
    if (index <= g->spoken)
        return;
    g->spoken = index;
    receipts_forget(g, index);
}

/* --- The answers that the log has --- */

/* False: the message is gone, and its client may not have it. */
static bool
give_taken(struct gateway *g, const struct guest *guest, struct receipt *r)
{
    if (r->taken == NULL)
        return false;
    if ((int32_t)(r->taken->number - (uint32_t)guest->standing.delivered) > 0) {
        gateway_give(g, r->taken);
        r->taken = NULL;
    }
    return true;
}

/* False: one before it has no answer, and asking that one again would change their order. */
static bool
give_answer(struct gateway *g, struct guest *guest, const struct item *item)
{
    struct parcel *asked = guest_find_asked(guest, item_number(item));
    if (asked == NULL)
        return true; /* the channel has brought it */
    g->status.recovered_total++;
    return &asked->in_queue == list_first(&guest->asked) &&
           guest_take_item(g, guest, item, true) == ST_OK;
}

static void
give_receipts(struct gateway *g)
{
    LIST_FOREACH (node, &g->receipts) {
        struct receipt *r = CONTAINER_OF(node, struct receipt, in_receipts);
        struct item_reader reader = item_reader_of(slice_of(r->items, r->size_bytes));
        struct item item;
        while (item_next(&reader, &item)) {
            struct guest *guest = guest_find(g, item.conn);
            if (guest != NULL &&
                !(item.kind == PARCEL_DELIVERY ? give_taken(g, guest, r)
                                               : give_answer(g, guest, &item)))
                guest_cut(g, guest);
        }
    }
    receipts_forget(g, UINT64_MAX);
}

/* --- Who stays --- */

/* It runs in many steps outside the broker, and no receipt says how far it came. */
static bool
waits_for_command(struct guest *guest)
{
    LIST_FOREACH (node, &guest->asked)
        if (asked_of(node)->kind == PARCEL_ADMIN &&
            request_is_remote(CONTAINER_OF(asked_of(node), struct request, parcel)))
            return true;
    return false;
}

static void
cut_unknown(struct gateway *g)
{
    bool is_blind = g->blind_index > g->spoken;
    LIST_FOREACH_SAFE (node, &g->guests) {
        struct guest *guest = guest_of(node);
        bool may_miss = !list_is_empty(&guest->asked) || guest->standing.is_taking;
        if ((is_blind && may_miss) || waits_for_command(guest))
            guest_cut(g, guest);
    }
    g->blind_index = 0;
}

/* One that has gone meanwhile ends among the attaches: its client may be back elsewhere. */
static void
attach_all(struct gateway *g)
{
    LIST_FOREACH (node, &g->guests) {
        const struct guest *guest = guest_of(node);
        if (guest->phase == GUEST_OPEN)
            guest_put_attach(g, guest);
        if (guest->is_closed && list_is_empty(&guest->asked))
            guest_put_closed(g, guest);
        g->status.attached_total += guest->phase == GUEST_OPEN;
    }
    g->attaches = g->channel.put;
}

/* Its client gives up a little after the time that it has asked for. */
static void
shorten_wait(const struct gateway *g, struct call *call)
{
    const struct queue *q =
        state_queue_by_name(g->state, slice_of(call->queue, call->queue_size));
    uint64_t waited_secs = (g->now_ms - call->asked_ms) / 1000;
    if (q == NULL || (call->verb != CALL_RECEIVE && call->verb != CALL_PEEK))
        return;
    uint64_t secs = call->has_wait ? call->wait_secs : q->settings[SETTING_WAIT_SECS];
    call->has_wait = true;
    call->wait_secs = (uint32_t)(secs > waited_secs ? secs - waited_secs : 0);
    call->asked_ms += 1000 * waited_secs;
}

static void
ask_all_again(struct gateway *g)
{
    LIST_FOREACH (in_guests, &g->guests) {
        struct guest *guest = guest_of(in_guests);
        LIST_FOREACH (node, &guest->asked) {
            if (asked_of(node)->kind == PARCEL_CALL)
                shorten_wait(g, CONTAINER_OF(asked_of(node), struct call, parcel));
            guest_ask(g, guest, asked_of(node));
        }
        if (guest->is_closed && !list_is_empty(&guest->asked))
            guest_put_closed(g, guest);
    }
    g->status.repeated_total += g->status.unanswered;
}

void
gateway_recover(struct gateway *g)
{
    const struct gateway_status before = g->status;
    char fields[200];
    cut_unknown(g);
    give_receipts(g);
    attach_all(g);
    ask_all_again(g);
    if (before.clients == 0)
        return;
    (void)snprintf(
        fields, sizeof fields,
        "leader=%llu attached=%llu from_log=%llu retried=%llu closed=%llu",
        (unsigned long long)g->leader,
        (unsigned long long)(g->status.attached_total - before.attached_total),
        (unsigned long long)(g->status.recovered_total - before.recovered_total),
        (unsigned long long)g->status.unanswered,
        (unsigned long long)(g->status.closed_total - before.closed_total));
    g->options.sender.event_cb(g->options.sender.ctx, "clients.reattached", fields);
}
