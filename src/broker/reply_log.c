/* Receipts, and the origins that they are gathered by. */
#include "broker/reply_log.h"

#include "broker/internal.h"
#include "rpc/api_request.h"
#include "rpc/encoding.h"

#include <assert.h>
#include <string.h>

#define KEPT_SPARE_BYTES                                                               \
    256 /* a client's buffer that is larger is freed when it is empty */

/* A client's deferred replies are logged as soon as they reach this size, because a later
 * request would add all of them to its own entry. One group logs those of at most two clients:
 * the one that sent the request, and the consumer of a presettled delivery. */
#define DEFERRED_MAX_BYTES (BATCH_REPLIES_MAX_BYTES / 8 * 3)

/* --- Origins --- */

static struct origin *
find_origin(struct broker *b, uint16_t number)
{
    for (size_t i = 0; i < BROKER_ORIGINS; i++)
        if (b->origins[i].number == number)
            return &b->origins[i];
    return NULL;
}

/* NULL: its parcels get no receipts. */
static struct origin *
origin_of(struct broker *b, const struct parcel *parcel)
{
    return parcel->origin != 0 ? find_origin(b, parcel->origin) : NULL;
}

uint16_t
broker_open_origin(struct broker *b, uint64_t gateway)
{
    struct origin *o = find_origin(b, 0);
    assert(b->is_leading && o != NULL);
    do /* bound: BROKER_ORIGINS */
        b->last_origin++;
    while (b->last_origin == 0 || find_origin(b, b->last_origin) != NULL);
    *o = (struct origin){b->last_origin, gateway, .last_conn = ITEM_NO_CLIENT};
    return o->number;
}

bool
origin_is_paused(struct broker *b, uint16_t origin)
{
    const struct origin *o = origin == 0 ? NULL : find_origin(b, origin);
    return o != NULL && o->is_paused;
}

void
origin_set_paused(struct broker *b, uint16_t origin, bool is_paused)
{
    find_origin(b, origin)->is_paused = is_paused;
}

static void
add_record(struct broker *b, uint64_t gateway, const struct bytes *items)
{
    struct record record;
    record.type = RECORD_RECEIPTS;
    record.queue = 0;
    record.receipts = (struct record_receipts){gateway, {items->data, items->size}};
    entry_add(&b->batches.bytes, &record);
}

static void
write_origin(struct broker *b, struct origin *o)
{
    if (o->receipts.size == 0)
        return;
    add_record(b, o->gateway, &o->receipts);
    b->batches.receipt_bytes -= o->receipts.size;
    bytes_clear(&o->receipts);
    o->last_conn = ITEM_NO_CLIENT;
}

void
receipts_write(struct broker *b)
{
    for (size_t i = 0; b->batches.receipt_bytes > 0; i++)
        write_origin(b, &b->origins[i]);
}

static void
free_origin(struct origin *o)
{
    bytes_fini(&o->receipts);
    o->number = 0;
}

/* Its receipts are written all the same: the gateway may learn of the next leader before it
 * learns of this. */
void
receipts_close_origin(struct broker *b, uint16_t origin)
{
    struct origin *o = find_origin(b, origin);
    write_origin(b, o);
    free_origin(o);
}

void
receipts_drop(struct broker *b)
{
    for (size_t i = 0; i < BROKER_ORIGINS; i++)
        free_origin(&b->origins[i]);
    b->batches.receipt_bytes = 0;
}

/* --- A request --- */

struct deciding
receipts_begin(struct broker *b, const struct parcel *parcel, bool needs_now)
{
    struct deciding outer = b->batches.deciding;
    if (parcel->origin != 0)
        b->batches.deciding = (struct deciding){parcel, needs_now, outer.is_tied};
    return outer;
}

void
receipts_end(struct broker *b, struct deciding outer)
{
    b->batches.deciding = outer;
}

static void
put_receipt(struct bytes *out, struct parcel *parcel)
{
    struct codec c = {.out = out, .names_bodies = true, .is_for_log = true};
    item_put_down(&c, parcel);
}

static void
forget_kept(struct client *c)
{
    c->kept_from = 0;
    if (c->kept.capacity > KEPT_SPARE_BYTES)
        bytes_fini(&c->kept);
    bytes_clear(&c->kept);
}

/* The gateway has the answers to all before the oldest request that it still waits for. */
static void
trim_kept(struct client *c, const struct request *r)
{
    struct slice kept = {c->kept.data + c->kept_from, c->kept.size - c->kept_from};
    struct item_reader reader = {reader_of(kept), c->id};
    struct item item;
    while (item_next(&reader, &item) && r->parcel.number - item_number(&item) > r->back)
        c->kept_from = (uint32_t)(c->kept.size - reader_left(&reader.in));
    if (c->kept_from <= c->kept.size / 2)
        return;
    c->kept.size -= c->kept_from;
    memmove(c->kept.data, c->kept.data + c->kept_from, c->kept.size);
    c->kept_from = 0;
}

static bool
is_long(const struct request *r)
{
    return r->reply.row_count > 0 || r->reply.story != NULL ||
           r->reply.shape == REPLY_MEMBERS || request_is_remote(r);
}

/* Into the open batch: what is kept of that client, then the answer. Either may be NULL. */
static void
add_receipts(struct broker *b,
             struct origin *o,
             struct client *c,
             struct parcel *answer)
{
    size_t before = o->receipts.size;
    item_put_client(&o->receipts, &o->last_conn, c != NULL ? c->id : answer->conn);
    if (c != NULL && c->kept.size > 0) {
        bytes_put(&o->receipts, c->kept.data + c->kept_from,
                  c->kept.size - c->kept_from);
        forget_kept(c);
    }
    if (answer != NULL)
        put_receipt(&o->receipts, answer);
    b->batches.receipt_bytes += o->receipts.size - before;
}

static void
defer_reply(struct broker *b, struct origin *o, struct client *c, struct parcel *reply)
{
    put_receipt(&c->kept, reply);
    if (c->kept.size - c->kept_from < DEFERRED_MAX_BYTES)
        return;
    batch_begin(b, false);
    add_receipts(b, o, c, NULL);
}

void
receipts_note(struct broker *b, struct client *c, struct parcel *answer)
{
    struct deciding *deciding = &b->batches.deciding;
    struct origin *o = origin_of(b, answer);
    const struct request *r = (const struct request *)(void *)answer;
    bool has_records = deciding->parcel == answer && deciding->is_tied;
    if (deciding->parcel == answer)
        *deciding = (struct deciding){.parcel = NULL};
    if (o == NULL)
        return;
    if (c != NULL && c->kept.size > 0)
        trim_kept(c, r);
    if (has_records)
        add_receipts(b, o, c, answer);
    else if (c != NULL && !is_long(r))
        defer_reply(b, o, c, answer);
}

void
receipts_note_taken(struct broker *b, struct client *c, struct delivery *d)
{
    struct origin *o = origin_of(b, &d->parcel);
    uint64_t last_conn = ITEM_NO_CLIENT;
    struct bytes items = {0};
    if (o == NULL)
        return;
    batch_begin(b, d->fields.durability == 2);
    b->batches.deciding.is_tied = true;
    if (c->kept.size > 0)
        add_receipts(b, o, c, NULL);
    write_origin(b, o); /* the answer to its login may be among them */
    item_put_client(&items, &last_conn, d->parcel.conn);
    put_receipt(&items, &d->parcel);
    add_record(b, o->gateway, &items);
    bytes_fini(&items);
}

void
receipts_note_body(struct broker *b,
                   const struct publish_fields *publish,
                   struct slice record,
                   uint32_t body_bytes)
{
    struct batches *s = &b->batches;
    const struct parcel *parcel = s->deciding.parcel;
    if (parcel == NULL || body_bytes < LIMIT_LOAN_BYTES)
        return;
    struct loan loan = {
        .conn = parcel->conn,
        .number = parcel->number,
        .origin = parcel->origin,
        .offset = (uint32_t)(slice_end(record) - s->bytes.data) - body_bytes,
        .size_bytes = body_bytes,
    };
    if (parcel->kind == PARCEL_CALL)
        loan.part = (uint8_t)(CONTAINER_OF(publish, const struct call_send, publish) -
                              CONTAINER_OF(parcel, const struct call, parcel)->send);
    bytes_put(&batch_flight(s, s->open)->loans, &loan, sizeof loan);
}

void
receipts_write_kept(struct broker *b)
{
    LIST_FOREACH (in_state, &b->state->queues) {
        struct part *part = part_of(CONTAINER_OF(in_state, struct queue, in_state));
        LIST_FOREACH (node, &part->clients) {
            struct client *c = CONTAINER_OF(node, struct client, in_part);
            if (c->kept.size == 0)
                continue;
            batch_begin(b, false);
            add_receipts(b, find_origin(b, c->origin), c, NULL);
        }
    }
}
