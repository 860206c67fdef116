/* Takes, checks and encodes the point in time of a dry run. */
#include "broker/operator/as_of.h"

#include "base/minmax.h"
#include "base/text/text.h"
#include "broker/backlog/scan.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "queue/message/message_history.h"
#include "queue/senders.h"
#include "queue/snapshot/digest.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"

/* Visits the subscriptions that deliver to q. */
#define SUBSCRIPTION_FOREACH(sub, s, q)                                                            \
    for (const struct subscription *sub = subscription_first_of(s, slice_from_text((q)->name));    \
         sub != NULL; sub = subscription_next_of(sub))

static uint64_t
digest_setup(const struct broker *b, const struct queue *q)
{
    const struct state *s = b->state;
    const struct queue *dlq = queue_dead_target(s, q);
    uint64_t h = digest_mix(digest_mix(b->queues.lead_ms, s->epoch_leader), s->epoch_floor_ms);
    h = digest_mix(digest_mix(h, dlq == NULL ? 0 : dlq->number), queue_is_importing(q));
    SUBSCRIPTION_FOREACH(sub, s, q)
    {
        const struct subscription_position *position = &sub->fields.position;
        if (topic_is_exchange(sub->topic))
            continue;
        h = digest_mix(digest_mix_id(h, &sub->fields.id), position->is_paused);
        h = digest_mix(digest_mix(h, position->from_ms), position->rewind.origin.sequence);
    }
    return h;
}

static uint64_t
count_entered(const struct state *s, const struct queue *q)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    return q->ledger.entered + q->volatile_ledger.entered +
           (dlq == NULL ? 0 : dlq->ledger.entered + dlq->volatile_ledger.entered);
}

void
as_of_take(const struct broker *b, const struct queue *q, struct as_of *ret_as_of)
{
    *ret_as_of = (struct as_of){
        .queue = q->number,
        .setup = digest_setup(b, q),
        .before_ms = b->clock.time_ms + 1,
        .order = q->next_order,
        .batch = batch_open_number(b),
        .entered = count_entered(b->state, q),
    };
    SUBSCRIPTION_FOREACH(sub, b->state, q)
    if (subscription_lag(sub) > 0 && ret_as_of->lag_count < AS_OF_LAGS_MAX)
        ret_as_of->lags[ret_as_of->lag_count++] =
            (struct as_of_lag){sub->topic->number, sub->topic->topic->end.sequence};
}

bool
as_of_has_passed(const struct broker *b, const struct as_of *as_of)
{
    const struct batches *s = &b->batches;
    uint64_t next_ms = s->bytes.size > 0 ? batch_slot(s, s->open)->timestamp_ms : b->clock.time_ms;
    return next_ms >= as_of->before_ms;
}

bool
as_of_is_current(const struct broker *b, const struct queue *q, const struct as_of *as_of)
{
    return as_of->queue == q->number && as_of->setup == digest_setup(b, q) &&
           as_of->before_ms <= b->clock.time_ms + 1;
}

bool
as_of_includes(const struct as_of *as_of, const struct message *m, bool includes_lag)
{
    if (as_of == NULL)
        return true;
    if (msg_history_changed_ms(m) >= as_of->before_ms)
        return false;
    if (m->state == MESSAGE_DEAD || m->queue->number != as_of->queue)
        return true;
    /* A durability-0 message has no history, and can return without a new order number. While it
     * waits, dead_ms has the time of its last return (message_requeue()). */
    if (m->fields.durability == 0 && m->state == MESSAGE_WAITING && m->dead_ms >= as_of->before_ms)
        return false;
    return m->order < as_of->order ||
           (includes_lag && m->fields.durability > 0 && as_of->lag_count < AS_OF_LAGS_MAX);
}

struct uuid
as_of_last_id(const struct as_of *as_of, const struct scan_range *range)
{
    return as_of != NULL && !uuid_is_zero(&as_of->last) ? as_of->last : scan_last_id(range);
}

uint64_t
as_of_lag(const struct as_of *as_of, const struct subscription *sub)
{
    uint64_t lag = subscription_lag(sub);
    if (as_of == NULL)
        return lag;
    for (uint32_t i = 0; i < as_of->lag_count; i++)
        if (as_of->lags[i].topic == sub->topic->number)
            return min_u64(lag,
                           excess_u64(as_of->lags[i].end, sub->fields.position.cursor.sequence));
    return 0;
}

bool
as_of_has_arrivals(const struct state *s, const struct queue *q, const struct as_of *as_of)
{
    if (q->topic == NULL) {
        SUBSCRIPTION_FOREACH(sub, s, q)
        if (as_of_lag(as_of, sub) < subscription_lag(sub))
            return true;
        if (count_entered(s, q) != as_of->entered)
            return true;
    }
    return senders_count_delayed(s, q) > as_of->delayed;
}

#define NUMBERS(X) X(queue) X(setup) X(before_ms) X(order) X(batch) X(entered) X(delayed)

void
as_of_format(const struct as_of *as_of, struct bytes *out)
{
    struct bytes raw = {0};
#define X(field) bytes_put_varint(&raw, as_of->field);
    NUMBERS(X)
#undef X
    bytes_put(&raw, as_of->last.b, UUID_SIZE);
    for (uint32_t i = 0; i < as_of->lag_count; i++) {
        bytes_put_varint(&raw, as_of->lags[i].topic);
        bytes_put_varint(&raw, as_of->lags[i].end);
    }
    base64_put(out, slice_of(raw.data, raw.size));
    bytes_fini(&raw);
}

bool
as_of_parse(struct slice text, struct as_of *ret_as_of)
{
    struct bytes raw = {0};
    bool is_valid = base64_decode(text, &raw) == ST_OK && raw.size > 0;
    struct reader r = reader_of(slice_of(raw.data, raw.size));
    *ret_as_of = (struct as_of){0};
#define X(field) ret_as_of->field = read_varint(&r);
    NUMBERS(X)
#undef X
    read_copy(&r, ret_as_of->last.b, UUID_SIZE);
    while (!r.bad && reader_left(&r) > 0 && ret_as_of->lag_count < AS_OF_LAGS_MAX) {
        struct as_of_lag *lag = &ret_as_of->lags[ret_as_of->lag_count++];
        lag->topic = read_varint(&r);
        lag->end = read_varint(&r);
    }
    is_valid = is_valid && reader_done(&r) && ret_as_of->before_ms > 0;
    bytes_fini(&raw);
    return is_valid;
}
