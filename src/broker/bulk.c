/* Redrives or purges one or many messages with one log record.
 *
 * A first pass finds the matching messages. A second pass changes them, iterating
 * exactly as followers do when they apply the record. The leader does not simply apply
 * the record, because it must also update its count of delayed messages and its
 * consumer state for each message.
 *
 * The record cannot express two conditions: a request may select messages by the
 * failure reason that a consumer gave, and a redrive skips messages with a corrupt
 * body. Each consecutive range of matching messages then gets its own record, and all
 * of these records are in one log entry. */
#include "broker/operate.h"

#include "broker/admin.h"
#include "broker/audit.h"
#include "broker/broker.h"
#include "broker/dead_letters.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/leader_queue.h"
#include "queue/bulk.h"
#include "queue/message_history.h"
#include "queue/record_check.h"

#include <assert.h>
#include <string.h>

/* The result of find_matches(), which searches for the messages to redrive or purge. */
struct found {
    /* The fields of the log record, which select the messages by id range and
     * filters. Their `count` includes only durable messages, because followers have
     * no others. */
    struct record_bulk fields;
    /* The filter on the consumer's failure reason, as in struct bulk. */
    const struct slice *text;
    bool is_sync;
};

static const struct message *
message_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct message, in_ids);
}

/* Returns true if m meets the conditions that only the leader checks. Corruption is one
 * of them, because a body can become corrupt between the time when a record is logged
 * and the time when a node applies it after a restart. */
static bool
leader_selects(const struct found *found, const struct message *m)
{
    return !(found->fields.is_redrive && m->is_damaged) &&
           msg_history_has_text(m, found->text);
}

static void
add_match(const struct message *m, struct found *found, struct bulk_result *result)
{
    if (result->count++ == 0)
        found->fields.first = m->id;
    found->fields.last = m->id;
    found->fields.count += m->fields.durability > 0;
    found->is_sync = found->is_sync || m->fields.durability == 2;
}

/* Finds the matching messages, and fills in found->fields except for its `order`
 * field. */
static void
find_matches(const struct queue *q,
             const struct bulk *bulk,
             struct found *found,
             struct bulk_result *result)
{
    const struct tree *ids = bulk->states == BULK_STATE_DEAD ? &q->dead : &q->messages;
    const struct uuid *start = bulk->has_after ? &bulk->after : bulk->first;
    struct tree_node *node = start != NULL
                                 ? message_ids_lower(ids, start, bulk->has_after)
                                 : tree_first(ids);
    uint32_t max = bulk->max == 0 ? UINT32_MAX : bulk->max;
    uint32_t seen = 0;
    found->fields = (struct record_bulk){.states = bulk->states,
                                         .reasons = bulk->reasons,
                                         .is_redrive = bulk->is_redrive,
                                         .before_ms = bulk->before_ms,
                                         .key = bulk->key};
    if (bulk->has_last)
        result->last = bulk->last;
    else if (ids->count > 0)
        result->last = message_of(tree_last(ids))->id;
    for (; node != NULL; node = tree_next(node)) {
        const struct message *m = message_of(node);
        if (uuid_compare(&m->id, &result->last) > 0)
            return;
        if (seen++ == LIMIT_BULK_MESSAGES || result->count == max) {
            result->has_more = true;
            return;
        }
        result->seen = m->id;
        if (bulk_matches(&found->fields, m) && leader_selects(found, m))
            add_match(m, found, result);
    }
}

/* Removes one message. If it is in flight, notifies the consumer that received it. */
static void
purge_one(struct broker *b, struct leader_queue *lq, struct message *m)
{
    struct consumer *consumer =
        m->state == MESSAGE_UNACKED ? consumer_of(m->consumer) : NULL;
    bool is_durable = m->fields.durability > 0;
    struct client *c = admin_find_receiver(m);
    struct uuid id = m->id;
    delay_message_leaves(lq, m);
    if (consumer != NULL)
        consumer_message_leaves(consumer, m);
    message_remove(b->state, m);
    if (c != NULL)
        admin_notify(b, c, &id, false, is_durable ? batch_open_number(b) : BATCH_NONE);
}

static void
update_consumers(struct broker *b, struct leader_queue *lq)
{
    struct tree_node *next = tree_first(&lq->queue->session_order);
    while (next != NULL) { /* bound: the queue's sessions */
        struct session *x = CONTAINER_OF(next, struct session, in_session_order);
        next = tree_next(next);
        consumer_update(b, consumer_of(x));
    }
}

static void
move_all(struct broker *b,
         struct leader_queue *lq,
         const struct record_bulk *fields,
         uint64_t timestamp_ms)
{
    struct bulk_iterator bulk;
    struct message *m;
    uint64_t order = fields->order;
    bulk_begin(&bulk, lq->queue, fields);
    while ((m = bulk_next(&bulk)) != NULL) { /* bound: LIMIT_BULK_MESSAGES */
        if (fields->is_redrive) {
            message_release(b->state, m, order++, timestamp_ms);
            delay_message_waits(b, lq, m);
        } else {
            purge_one(b, lq, m);
        }
    }
    assert(!fields->is_redrive || order - fields->order == fields->count);
}

static void
init_bulk_record(const struct queue *q,
                 const struct record_bulk *fields,
                 struct record *record)
{
    record->type = fields->is_redrive ? RECORD_REDRIVE : RECORD_PURGE;
    record->queue = q->number;
    record->bulk = *fields;
    if (fields->is_redrive)
        record->bulk.order = q->next_order;
}

/* Returns false if the redrive or purge would produce a log record that followers could
 * not decode. An operation that affects no durable message produces no record. */
static bool
bulk_decodes(const struct queue *q, const struct record_bulk *fields)
{
    struct record record;
    init_bulk_record(q, fields, &record);
    return fields->count == 0 || record_decodes(&record);
}

static void
decide_bulk(struct broker *b,
            struct leader_queue *lq,
            const struct record_bulk *fields,
            uint64_t timestamp_ms)
{
    struct record record;
    init_bulk_record(lq->queue, fields, &record);
    move_all(b, lq, &record.bulk, timestamp_ms);
    if (fields->count > 0)
        batch_add(b, lq, &record);
}

/* Each consecutive range of messages that leader_selects() accepts needs its own
 * record. The worst case is that every second message matches. */
BATCH_ASSERT_BOUNDED(LIMIT_BULK_MESSAGES / 2, LIMIT_KEY_BYTES);

static void
decide_stretches(struct broker *b,
                 struct leader_queue *lq,
                 const struct found *found,
                 uint64_t timestamp_ms)
{
    struct bulk_iterator bulk;
    bulk_begin(&bulk, lq->queue, &found->fields);
    const struct message *m = bulk_next(&bulk);
    while (m != NULL) { /* bound: LIMIT_BULK_MESSAGES */
        struct record_bulk stretch = found->fields;
        stretch.first = m->id;
        stretch.count = 0;
        for (; m != NULL && leader_selects(found, m); m = bulk_next(&bulk)) {
            stretch.last = m->id;
            stretch.count += m->fields.durability > 0;
        }
        decide_bulk(b, lq, &stretch, timestamp_ms);
        while (m != NULL && !leader_selects(found, m))
            m = bulk_next(&bulk);
    }
}

static void
decide(struct broker *b,
       struct leader_queue *lq,
       const struct found *found,
       bool is_audited)
{
    uint64_t timestamp_ms = b->clock.time_ms;
    if (found->fields.count > 0 || is_audited)
        timestamp_ms = batch_begin_now(b, found->is_sync || is_audited);
    if (found->text == NULL && !found->fields.is_redrive)
        decide_bulk(b, lq, &found->fields, timestamp_ms);
    else
        decide_stretches(b, lq, found, timestamp_ms);
}

enum status
bulk_execute(struct broker *b,
             struct leader_queue *lq,
             const struct bulk *bulk,
             bool is_dry,
             struct bulk_result *ret_result)
{
    struct found found = {.text = bulk->text};
    struct bulk_result result = {.count = 0};
    assert(!bulk->is_redrive || bulk->states == BULK_STATE_DEAD);
    if (bulk->is_redrive && b->is_full && !is_dry)
        return ST_FULL;
    /* A subscription's dead letters are in NAME.dlq, so operate on that queue.
     * Automatic expiry is the exception, because NAME.dlq has its own retention. */
    const struct queue *dlq = dead_letters_queue(b->state, lq->queue);
    struct bulk there = *bulk;
    if (dlq != NULL && bulk->states == BULK_STATE_DEAD && !bulk->is_expiry &&
        (is_dry || !bulk->is_redrive)) {
        there.states = bulk->is_redrive ? BULK_STATE_WAITING
                                        : BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT;
        bulk = &there;
        lq = leader_queue_of(dlq);
    }
    struct queue_totals *totals = &lq->queue->totals;
    find_matches(lq->queue, bulk, &found, &result);
    if (!is_dry && !bulk_decodes(lq->queue, &found.fields))
        return ST_CORRUPT;
    if (!is_dry && result.count > 0) {
        bool is_audited = !bulk->is_expiry;
        decide(b, lq, &found, is_audited);
        if (is_audited)
            audit_bulk(b, lq->queue, &found.fields, found.text != NULL, result.count);
        if (bulk->is_redrive)
            totals->redriven += result.count;
        else
            totals->deleted += result.count;
        if ((bulk->states & BULK_STATE_IN_FLIGHT) != 0)
            update_consumers(b, lq);
    }
    result.batch = batch_barrier(b);
    dispatch(b, lq);
    *ret_result = result;
    return ST_OK;
}

enum status
broker_bulk(struct broker *b,
            struct slice name,
            const struct bulk *bulk,
            bool is_dry,
            struct bulk_result *ret_result)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    return st == ST_OK ? bulk_execute(b, leader_queue_of(q), bulk, is_dry, ret_result)
                       : st;
}

enum status
broker_redrive(struct broker *b,
               struct slice name,
               const struct uuid *id,
               uint64_t *ret_batch)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    if (st != ST_OK)
        return st;
    const struct message *m = queue_message(q, id);
    if (m == NULL || m->state != MESSAGE_DEAD)
        return ST_NOTFOUND;
    if (m->is_damaged)
        return ST_CORRUPT;
    struct bulk bulk = {
        .is_redrive = true, .states = BULK_STATE_DEAD, .first = id, .max = 1};
    struct bulk_result result;
    st = bulk_execute(b, leader_queue_of(q), &bulk, false, &result);
    if (st == ST_OK)
        *ret_batch = result.batch;
    return st;
}
