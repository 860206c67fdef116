/* Applies the entries of a client batch. The reply waits for the latest commit that any entry
 * needs. */
#include "broker/client/client_batch.h"

#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/settle.h"
#include "broker/delivery/trim.h"
#include "broker/publish/publish.h"

BATCH_ASSERT_BOUNDED(CLIENT_BATCH_ENTRIES, 0);

static void
set_result(struct broker *b, struct client_batch_entry *entry, enum failure code)
{
    entry->code = (uint16_t)code;
    if (code != FAILURE_NONE)
        b->refusals[code - FAILURE_FIRST]++;
}

/* Returns true if the records of all publishes fit in one log entry. The protocol's limits on a
 * batch guarantee that, but the broker does not rely on them. */
static bool
fits_entry(const struct queue *q, const struct client_batch *batch)
{
    uint64_t size_bytes = 0;
    for (uint32_t i = 0; i < batch->count; i++)
        if (batch->publishes[i].body != NULL)
            size_bytes += batch->publishes[i].body->size;
    return admission_fits_entry(q, batch->count, size_bytes);
}

/* Returns true if a dispatch can make space for a publish that the queue would otherwise reject. A
 * consumer takes a message out of the length, and one that sends no acks also out of the queue. */
static bool
needs_dispatch(const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    return (trim_has_length_limit(q) && !queue_drops_head(q)) ||
           q->counts.messages + lq->admitted.messages >= q->settings[SETTING_MAX_MESSAGES];
}

static void
handle_publishes(struct broker *b, struct client *c, struct request *r)
{
    struct client_batch *batch = r->batch;
    bool fits = fits_entry(c->lq->queue, batch);
    bool is_stored = false;
    uint64_t required_batch = BATCH_NONE;
    for (uint32_t i = 0; i < batch->count; i++) {
        struct client_batch_entry *entry = &batch->entries[i];
        if (is_stored && needs_dispatch(c->lq))
            publish_dispatch(b, c->lq);
        struct publish_result result = {.code = fits ? entry->parser_code : FAILURE_REQUEST_SIZE};
        if (result.code == FAILURE_NONE)
            result = publish_one(b, c, &batch->publishes[i]);
        else
            rejections_add(b, c->lq->queue, c->tenant, result.code, 1);
        is_stored = result.is_stored;
        entry->id = result.id;
        entry->outcome = result.outcome;
        if (result.code != FAILURE_NONE)
            admission_explain(b, c->lq, &batch->publishes[i], result.code, &entry->late);
        set_result(b, entry, result.code);
        required_batch = max_u64(required_batch, result.required_batch);
    }
    reply_ok(b, c, r, REPLY_STATUS, required_batch);
    publish_dispatch(b, c->lq);
}

static void
handle_acks(struct broker *b, struct client *c, struct request *r)
{
    uint64_t required_batch = BATCH_NONE;
    bool is_ack = r->batch->outcome == OUTCOME_ACK;
    settle_record_response(b, c);
    for (uint32_t i = 0; i < r->batch->count; i++) {
        struct client_batch_entry *entry = &r->batch->entries[i];
        const struct settle_fields ack = {.id = entry->id,
                                          .has_id = true,
                                          .is_unconfirmed = r->batch->is_unconfirmed,
                                          .outcome = r->batch->outcome};
        struct message *m = settle_find_delivery(c, &ack);
        set_result(b, entry, m == NULL ? settle_absent(b, c, &entry->id) : FAILURE_NONE);
        required_batch = max_u64(required_batch, m == NULL ? batch_required_for_read(b)
                                                           : settle_apply(b, c, m, &ack));
    }
    reply_ok(b, c, r, REPLY_STATUS, required_batch);
    consumer_update(b, c->consumer);
    if (!is_ack)
        forward_now(b, c->lq);
    dispatch(b, c->lq);
}

void
client_batch_handle(struct broker *b, struct client *c, struct request *r)
{
    work_charge(b, r->batch->count * WORK_DECISION_STEPS);
    if (r->batch->publishes != NULL)
        handle_publishes(b, c, r);
    else
        handle_acks(b, c, r);
}
