/* Effects: whatever leaves the broker goes through effect_post(). */
#include "broker/outbox.h"

#include "base/mem.h"
#include "broker/internal.h"

#include <assert.h>

void
effect_post(struct broker *b, struct client *c, struct parcel *parcel, uint64_t tag)
{
    assert(tag <= b->batches.open);
    if (c != NULL) {
        assert(parcel->conn == c->id);
        parcel->origin = c->origin;
        if (tag < c->last_tag)
            tag = c->last_tag;
        c->last_tag = tag;
    }
    if (parcel->origin != 0 && parcel_is_asked(parcel->kind))
        receipts_note(b, c, parcel);
    struct mail_chain *chain = &b->out;
    if (tag >= b->batches.first)
        chain = &batch_flight(&b->batches, tag)->effects;
    mail_chain_add(chain, &parcel->mail);
}

static void
post_bare(struct broker *b, struct client *c, enum parcel_kind kind, uint64_t tag)
{
    struct parcel *parcel = mem_calloc(1, sizeof *parcel);
    parcel->conn = c->id;
    parcel->kind = kind;
    effect_post(b, c, parcel, tag);
}

void
effect_probe(struct broker *b, struct client *c)
{
    post_bare(b, c, PARCEL_PROBE, TAG_NONE);
}

void
effect_close(struct broker *b, struct client *c, uint64_t tag)
{
    post_bare(b, c, PARCEL_CLOSE, tag);
}

void
effect_close_unknown(struct broker *b, const struct parcel *from, uint64_t tag)
{
    struct parcel *parcel = mem_alloc(sizeof *parcel);
    *parcel = (struct parcel){
        .conn = from->conn, .kind = PARCEL_CLOSE, .origin = from->origin};
    effect_post(b, NULL, parcel, tag);
}

void
reply_ok(struct broker *b,
         struct client *c,
         struct request *r,
         enum reply_shape shape,
         uint64_t tag)
{
    assert(r->reply.code == 0);
    r->reply.shape = shape;
    effect_post(b, c, &r->parcel, tag);
}

void
reply_id(struct broker *b,
         struct client *c,
         struct request *r,
         const struct uuid *id,
         uint64_t tag)
{
    r->reply.id = *id;
    reply_ok(b, c, r, REPLY_ID, tag);
}

void
reply_refuse(
    struct broker *b, struct client *c, struct request *r, unsigned code, uint64_t tag)
{
    assert(code >= FAILURE_FIRST && code < FAILURE_END);
    b->refusals[code - FAILURE_FIRST]++;
    r->reply.code = (uint16_t)code;
    if (r->ends) {
        r->reply.after = AFTER_CLOSE;
        if (c != NULL)
            c->phase = CLIENT_ENDING;
    }
    effect_post(b, c, &r->parcel, tag);
}

void
broker_hold(struct broker *b, bool is_held)
{
    b->is_held = is_held;
}

void
broker_take_parcels(struct broker *b, struct mail_chain *out)
{
    if (!b->is_held)
        parcel_chain_move(out, &b->out);
}

void
broker_take_unsaid(struct broker *b, struct mail_chain *out)
{
    parcel_chain_move(out, &b->out);
}
