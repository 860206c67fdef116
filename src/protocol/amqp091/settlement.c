/* Maps a channel's delivery tags to messages, and settles them.
 *
 * The tags are in a sorted array. A settlement leaves a gap, and the gaps are closed when the array
 * is full, so a delivery needs no allocation. The settlements that arrive together reach the broker
 * as client batches (rpc/client_batch.h), with or without `multiple`.
 *
 * A settlement that follows a pending publish of its channel travels in the chain instead. A worker
 * that publishes its output and then acks its input would otherwise lose both if the publish failed.
 * In a transaction, a settlement is deferred until the commit. */
#include "protocol/amqp091/consumer.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "rpc/client_batch.h"

#include <inttypes.h>

#define UNSETTLED_MIN  4
/* An array of more entries shrinks when it is less than an eighth full. */
#define UNSETTLED_KEPT 64

struct amqp091_unsettled {
    uint64_t tag;
    struct amqp091_link *link; /* NULL for a gap. */
    struct uuid id;
    uint32_t delivery_seq;
    bool is_deferred; /* True if a deferred settlement gives the delivery `outcome`. */
    uint8_t outcome;
};

/* --- Requests --- */

void
amqp091_link_flush(struct amqp091_link *link)
{
    struct request *r = link->settlements;
    if (r == NULL)
        return;
    link->settlements = NULL;
    list_remove(&link->in_settling);
    link->client.channel->pending_requests--;
    amqp091_client_send(&link->client, r, (size_t)r->batch->count * STREAM_REQUEST_BYTES);
}

void
amqp091_consumers_flush(struct amqp091 *a)
{
    LIST_FOREACH_SAFE (node, &a->settling)
        amqp091_link_flush(CONTAINER_OF(node, struct amqp091_link, in_settling));
}

void
amqp091_link_settle(struct amqp091_link *link, const struct uuid *id, enum outcome outcome)
{
    struct amqp091_channel *ch = link->client.channel;
    struct request *r = link->settlements;
    if (link->is_deleted)
        return;
    if (r == NULL || r->batch->outcome != outcome || r->batch->count == CLIENT_BATCH_ENTRIES) {
        amqp091_link_flush(link);
        r = client_batch_request_new(amqp091_client_id(&link->client), false, CLIENT_BATCH_ENTRIES);
        if (r == NULL) {
            ch->connection->stream->ending = ENDING_NO_MEMORY;
            return;
        }
        r->batch->count = 0;
        r->batch->is_unconfirmed = true;
        r->batch->outcome = outcome;
        link->settlements = r;
        list_push_back(&ch->connection->settling, &link->in_settling);
        ch->pending_requests++;
    }
    r->batch->entries[r->batch->count++].id = *id;
}

/* An ack may overtake other settlements, but their order can determine that of messages. */
static void
settle(struct amqp091_link *link, const struct uuid *id, enum outcome outcome)
{
    const struct amqp091_channel *ch = link->client.channel;
    if (link->has_ended)
        amqp091_link_refuse(link, outcome);
    else if (outcome == OUTCOME_ACK ? ch->chained_publishes > 0 : ch->chained > 0)
        amqp091_chain_settlement(&link->client, id, outcome);
    else
        amqp091_link_settle(link, id, outcome);
}

/* --- Delivery tags --- */

void
amqp091_link_set_revoked(struct amqp091_link *link, uint32_t count)
{
    size_t *accounted_bytes = &link->client.channel->connection->accounted_bytes;
    *accounted_bytes -= link->revoked * sizeof(struct amqp091_unsettled);
    link->revoked = (uint32_t)min_u64(count, link->unsettled);
    *accounted_bytes += link->revoked * sizeof(struct amqp091_unsettled);
}

/* Moves the tags to an array that is half full. Returns false if memory is exhausted. */
static bool
resize(struct amqp091_consumers *cs)
{
    uint32_t capacity = 2 * cs->count + UNSETTLED_MIN;
    struct amqp091_unsettled *array = mem_try_alloc(capacity * sizeof *array);
    if (array == NULL)
        return false;
    for (uint32_t from = cs->first, to = 0; from < cs->end; from++)
        if (cs->unsettled[from].link != NULL)
            array[to++] = cs->unsettled[from];
    mem_free(cs->unsettled);
    cs->unsettled = array;
    cs->first = 0;
    cs->end = cs->count;
    cs->capacity = capacity;
    return true;
}

bool
amqp091_unsettled_add(struct amqp091_link *link, const struct delivery *d)
{
    struct amqp091_consumers *cs = link->client.channel->consumers;
    if (cs->end == cs->capacity && !resize(cs))
        return false;
    cs->unsettled[cs->end++] = (struct amqp091_unsettled){
        .tag = cs->last_tag, .link = link, .id = d->id, .delivery_seq = d->rpc.seq};
    cs->count++;
    cs->prefetched += !link->is_for_gets;
    /* A delivery that was revoked while it waited has not been counted. */
    if (++link->unsettled > link->capacity + link->revoked)
        amqp091_link_set_revoked(link, link->revoked + 1);
    return true;
}

/* Returns the index of the first entry whose tag is at least `tag`, or cs->end. */
static uint32_t
lower_bound(const struct amqp091_consumers *cs, uint64_t tag)
{
    uint32_t low = cs->first;
    for (uint32_t high = cs->end; low < high && cs->unsettled[low].tag < tag;) {
        uint32_t middle = low + (high - low) / 2;
        if (cs->unsettled[middle].tag < tag)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool
is_open(const struct amqp091_unsettled *u)
{
    return u->link != NULL && !u->is_deferred;
}

/* Turns the entry into a gap, which may free its link. The caller must call tidy(). */
static void
forget(struct amqp091_consumers *cs, struct amqp091_unsettled *u)
{
    struct amqp091_link *link = u->link;
    u->link = NULL;
    cs->count--;
    cs->prefetched -= !link->is_for_gets;
    if (--link->unsettled < link->revoked)
        amqp091_link_set_revoked(link, link->unsettled);
    if (link->phase == AMQP091_LINK_RETIRED)
        amqp091_link_update(link);
}

static void
tidy(struct amqp091_channel *ch)
{
    struct amqp091_consumers *cs = ch->consumers;
    if (cs->count == 0)
        cs->first = cs->end = 0;
    while (cs->first < cs->end && cs->unsettled[cs->first].link == NULL)
        cs->first++;
    if (cs->capacity > UNSETTLED_KEPT && cs->count < cs->capacity / 8)
        (void)resize(cs);
    amqp091_release_held(ch);
}

/* Settles the open entries with indexes from `from` to `to` - 1, or defers their settlement. */
static void
settle_range(
    struct amqp091_channel *ch, uint32_t from, uint32_t to, enum outcome outcome, bool defers)
{
    struct amqp091_consumers *cs = ch->consumers;
    for (uint32_t i = from; i < to; i++) {
        struct amqp091_unsettled *u = &cs->unsettled[i];
        if (is_open(u) && defers) {
            u->is_deferred = true;
            u->outcome = (uint8_t)outcome;
            bytes_put(&cs->deferred, &u->tag, sizeof u->tag);
        } else if (is_open(u)) {
            settle(u->link, &u->id, outcome);
            forget(cs, u);
        }
    }
    tidy(ch);
}

/* Works like settle_range() for all tags up to `tag`. It skips what an earlier call has deferred, so
 * that the cost of a transaction is linear. */
static void
settle_up_to(struct amqp091_channel *ch, uint64_t tag, enum outcome outcome, bool defers)
{
    struct amqp091_consumers *cs = ch->consumers;
    settle_range(ch, lower_bound(cs, cs->handled_tag + 1), lower_bound(cs, tag + 1), outcome,
                 defers);
    cs->handled_tag = max_u64(cs->handled_tag, tag);
}

void
amqp091_on_settle(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct amqp091_consumers *cs = ch->consumers;
    enum outcome outcome = m->id == AMQP091_BASIC_ACK ? OUTCOME_ACK
                           : m->requeue               ? OUTCOME_FAILED
                                                      : OUTCOME_REJECT;
    bool defers = ch->is_transacted;
    if (m->multiple && m->delivery_tag == 0) {
        if (cs != NULL)
            settle_up_to(ch, cs->last_tag, outcome, defers);
        return;
    }
    uint32_t at = cs == NULL ? 0 : lower_bound(cs, m->delivery_tag);
    if (cs == NULL || at == cs->end || cs->unsettled[at].tag != m->delivery_tag ||
        !is_open(&cs->unsettled[at]))
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "unknown delivery tag %" PRIu64,
                     m->delivery_tag);
    else if (m->multiple)
        settle_up_to(ch, m->delivery_tag, outcome, defers);
    else
        settle_range(ch, at, at + 1, outcome, defers);
}

void
amqp091_on_recover(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    if (!m->requeue) {
        amqp091_fail(ch, AMQP091_NOT_IMPLEMENTED, "requeue=false");
        return;
    }
    if (ch->consumers != NULL)
        settle_up_to(ch, ch->consumers->last_tag, OUTCOME_FAILED, false);
    if (m->id == AMQP091_BASIC_RECOVER)
        amqp091_send_ok(ch, m, AMQP091_BASIC_RECOVER_OK);
}

/* --- Transactions --- */

/* Returns the delivery of the deferred settlement with this index, or NULL after the last one. */
static struct amqp091_unsettled *
deferred_at(const struct amqp091_consumers *cs, size_t index)
{
    const uint64_t *tags = (const void *)cs->deferred.data;
    return index < cs->deferred.size / sizeof *tags ? &cs->unsettled[lower_bound(cs, tags[index])]
                                                    : NULL;
}

unsigned
amqp091_consumers_prepare(struct amqp091_channel *ch, struct transaction *t)
{
    const struct amqp091_consumers *cs = ch->consumers;
    const struct amqp091_unsettled *u;
    unsigned code = 0;
    for (size_t i = 0; code == 0 && (u = deferred_at(cs, i)) != NULL; i++) {
        /* The broker has forgotten such a link, and with it whether it has lost a delivery. */
        if (u->link->is_deleted && !u->link->has_lost_delivery)
            continue;
        const struct settle_fields fields = {.id = u->id,
                                             .has_id = true,
                                             .may_be_deleted = true,
                                             .outcome = (enum outcome)u->outcome,
                                             .delivery_seq = u->delivery_seq};
        code =
            transaction_add_settlement(t, rpc_client(amqp091_client_id(&u->link->client)), &fields);
    }
    return code;
}

void
amqp091_consumers_conclude(struct amqp091_channel *ch, bool is_committed)
{
    struct amqp091_consumers *cs = ch->consumers;
    struct amqp091_unsettled *u;
    for (size_t i = 0; (u = deferred_at(cs, i)) != NULL; i++) {
        u->is_deferred = false;
        if (is_committed)
            forget(cs, u);
    }
    bytes_fini(&cs->deferred);
    cs->handled_tag = 0;
    tidy(ch);
}
