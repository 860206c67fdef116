/* Publishes messages. publish_one() names the steps in their order. The reply for a durable
 * message waits for the commit of its record.
 *
 * A durability-0 message has no record, but its id must still be lower than the ids of
 * any later leader. A new leader's ids start LIMIT_ID_AHEAD_MS after the last committed
 * timestamp, so clients must not see an id with a later time. If the log is idle, the
 * broker therefore commits a NOOP record to advance that timestamp. It normally does so
 * early enough that no reply has to wait for the NOOP. */
#include "broker/publish/publish.h"

#include "broker/backlog/delay.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/core/producer.h"
#include "broker/delivery/dispatch.h"
#include "broker/publish/admission.h"
#include "broker/publish/content_dedup.h"
#include "broker/publish/copy.h"
#include "broker/publish/duplicates.h"
#include "broker/publish/pending.h"
#include "broker/publish/unroutable.h"
#include "broker/tenant/publish_rate.h"
#include "broker/topic/fanout.h"
#include "broker/topic/route.h"
#include "queue/jobs/job_index.h"
#include "queue/message/dedup.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/metadata.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#include <assert.h>

#define ID_MARGIN_MS   200
#define CLOCK_AFTER_MS (LIMIT_ID_AHEAD_MS / 2)

/* These bits in the last byte of a job's message id are set if the job has replaced another, and if
 * that one was in flight. A producer remembers only the id, from which a retry must get the same
 * outcome. */
#define ID_REPLACED 1
#define ID_STARTED  2

static bool
is_dropped(enum publish_outcome outcome)
{
    return outcome == PUBLISH_DUPLICATE || outcome == PUBLISH_JOB_KEPT ||
           outcome == PUBLISH_JOB_IN_FLIGHT;
}

static void
apply_default_durability(const struct queue *q, struct publish_fields *publish)
{
    struct message_fields *f = &publish->fields;
    f->durability = (uint8_t)q->settings[SETTING_DEFAULT_DURABILITY];
    if (f->durability > 0)
        return;
    /* Topic messages are always logged, and so are job ids and deduplication ids. */
    if (q->topic != NULL || f->job_size > 0 || publish->dedup_size > 0 ||
        q->settings[SETTING_CONTENT_DEDUP] != 0)
        f->durability = 1;
    else
        publish->producer.seq = 0; /* A new leader could not detect a retry. */
}

void
publish_apply_defaults(struct broker *b, const struct queue *q, struct publish_fields *publish)
{
    if (publish->deliver_at_ms != 0) {
        uint64_t delay_ms = excess_u64(publish->deliver_at_ms, b->clock.time_ms);
        publish->fields.delay_secs = (uint32_t)min_u64(delay_ms / 1000, LIMIT_SCHEDULE_SECS);
        publish->fields.delay_rest_ms = (uint16_t)(delay_ms % 1000);
    } else if (publish->uses_default_delay) {
        publish->fields.delay_secs = (uint32_t)q->settings[SETTING_DELAY_SECS];
    }
    /* The copies are logged, so their queues must be checked for disk space. */
    if (topic_is_exchange(q) && publish->fields.durability == 0)
        publish->fields.durability = 1;
    if (publish->uses_default_durability)
        apply_default_durability(q, publish);
    if (q->settings[SETTING_CONTENT_DEDUP] != 0)
        content_dedup_set_id(b, publish);
}

/* Checks a message that is not a duplicate. See publish_check(). */
static enum failure
admit(const struct broker *b, const struct client *c, const struct publish_fields *publish)
{
    enum failure code =
        publish_rate_admit(b, c->tenant, 1, publish->body->size, publish->may_overdraw);
    if (code != FAILURE_NONE)
        return code;
    if (c->type != QUEUE_COPY)
        return admission_check(b, c->lq, publish, &(struct admission){.tenant = c->tenant}).code;
    code = admission_check_size(b, c->lq->queue, publish);
    return code == FAILURE_NONE && b->memory.has_pressure ? FAILURE_NO_MEMORY : code;
}

enum failure
publish_check(const struct broker *b, const struct client *c, const struct publish_fields *publish)
{
    assert(publish->body != NULL);
    struct uuid id;
    if (c->type != QUEUE_COPY && is_dropped(duplicates_outcome(b, c->lq->queue, publish, &id)))
        return FAILURE_NONE; /* A duplicate needs no capacity. */
    return admit(b, c, publish);
}

static struct slice
add_record(struct broker *b, struct leader_queue *lq, const struct record_publish *publish)
{
    struct record record;
    record.type = RECORD_PUBLISH;
    record.queue = lq->queue->number;
    record.publish = *publish;
    return batch_add(b, lq, &record);
}

/* Returns the batch that must commit before clients may see the id of a durability-0
 * message. */
static uint64_t
required_batch_for_id(struct broker *b, const struct uuid *id)
{
    uint64_t committed_ms = b->batches.committed_ms;
    if (uuid7_ms(id) > committed_ms + LIMIT_ID_AHEAD_MS - ID_MARGIN_MS)
        b->volatile_batch = batch_barrier(b);
    else if (b->clock.time_ms > committed_ms + CLOCK_AFTER_MS && batch_is_idle(b))
        batch_barrier(b);
    return b->volatile_batch;
}

static inline struct uuid
add_message(struct broker *b,
            struct leader_queue *lq,
            const struct tenant *tenant,
            struct publish_fields *publish,
            uint64_t dead_source,
            uint64_t *ret_required_batch)
{
    struct queue *q = lq->queue;
    struct blob *body = publish->body;
    const struct message_fields *f = &publish->fields;
    uint32_t body_size = body->size - f->key_size - f->attributes_size - f->job_size;
    if (topic_is_exchange(q) && route_latest(b)->count == 0)
        q->totals.unroutable += unroutable_route(b, q, tenant, publish);
    /* As in RabbitMQ, a quorum queue syncs every message. fanout_publish() does so for topics. */
    if (f->durability == 1 && declaration_is_quorum(metadata_slice(q->metadata)))
        publish->fields.durability = 2;
    struct record_publish record = {
        .id = clock_message_id(&b->clock),
        .order = q->next_order,
        .fields = publish->fields,
    };
    record.fields.received_ms = b->clock.time_ms;
    record.fields.account = tenant->account;
    record_publish_set_body(&record, slice_of(body->data + body_size, f->key_size),
                            slice_of(body->data, body_size));
    record_publish_set_attributes(
        &record, f->attributes_kind,
        slice_of(body->data + body_size + f->key_size, f->attributes_size));
    record.dead_source = dead_source;
    if (f->job_size > 0) {
        record.job = publish_job_id(publish);
        record.fields.job_size = f->job_size;
        record.id.b[UUID_SIZE - 1] &= (uint8_t)~(ID_REPLACED | ID_STARTED);
        record.id.b[UUID_SIZE - 1] |= publish->replaces_started_job ? ID_STARTED : 0;
        record.id.b[UUID_SIZE - 1] |= publish->replaces_job ? ID_REPLACED : 0;
    }
    uint8_t scoped[DEDUP_SCOPED_BYTES];
    if (publish->dedup_size > 0)
        record.dedup =
            dedup_scoped_id(q, publish_dedup(publish), record.key, b->clock.time_ms, scoped);
    if (publish->producer.seq != 0)
        record.producer = publish->producer;
    if (!publish->is_released) {
        q->totals.received++;
        q->totals.received_bytes += body_size;
    }
    if (q->topic != NULL) {
        struct labels labels = publish_labels(publish);
        publish->body = NULL;
        fanout_publish(b, lq, tenant, publish, body, &record, &labels);
        blob_put(body);
        *ret_required_batch = batch_open_number(b);
        return record.id;
    }
    publish->body = NULL;
    struct message *m;
    if (f->durability > 0) {
        batch_begin(b, f->durability == 2);
        m = queue_publish(b->state, q, &record, body);
        reply_log_add_body_ref(b, publish, add_record(b, lq, &record), body_size);
        *ret_required_batch = batch_open_number(b);
    } else {
        m = queue_publish(b->state, q, &record, body);
        *ret_required_batch = required_batch_for_id(b, &record.id);
    }
    delay_message_waits(b, lq, m);
    return record.id;
}

struct uuid
publish_message(struct broker *b,
                struct leader_queue *lq,
                const struct tenant *tenant,
                struct publish_fields *publish,
                uint64_t *ret_required_batch)
{
    return add_message(b, lq, tenant, publish, 0, ret_required_batch);
}

void
publish_moved(struct broker *b,
              struct leader_queue *lq,
              struct publish_fields *publish,
              uint64_t dead_source)
{
    uint64_t required_batch;
    (void)add_message(b, lq, lq->queue->tenant, publish, dead_source, &required_batch);
}

void
publish_dispatch(struct broker *b, struct leader_queue *lq)
{
    if (lq->queue->topic != NULL)
        dispatch_dirty(b);
    else
        dispatch(b, lq);
}

/* Returns the result of a publish that repeats the stored message `id`. */
static struct publish_result
duplicate_of(struct broker *b, const struct uuid *id, enum publish_outcome outcome)
{
    return (struct publish_result){
        .outcome = (uint8_t)outcome, .id = *id, .required_batch = batch_barrier(b)};
}

static struct publish_result
reject(struct broker *b,
       const struct client *c,
       const struct publish_fields *publish,
       enum failure code)
{
    rejections_add_publish(b, c->lq->queue, c->tenant, publish, code);
    return (struct publish_result){.code = code, .required_batch = batch_required_for_read(b)};
}

/* Stores a job, and deletes the replaced or expired owner of its id in the same log entry. */
static void
store_job(struct broker *b,
          struct client *c,
          struct publish_fields *publish,
          struct publish_result *result)
{
    /* The body is in a network thread's arena, where the job index could not reuse its memory. */
    struct blob *body =
        blob_copy(slice_of(publish->body->data, publish->body->size + publish->dedup_size));
    body->size = publish->body->size; /* See publish_dedup(). */
    blob_put(publish->body);
    publish->body = body;
    struct slice job_id = publish_job_id(publish);
    bool has_owner = job_index_find(c->lq->queue, job_id.data) != NULL;
    publish->replaces_job = duplicates_is_replacement(result->outcome);
    publish->replaces_started_job = result->outcome == PUBLISH_JOB_REPLACED_STARTED;
    if (has_owner) {
        batch_pin(b);
        pending_job_delete(b, c->lq, job_id, REMOVED_REPLACED);
    }
    result->id = publish_message(b, c->lq, c->tenant, publish, &result->required_batch);
    if (has_owner)
        batch_unpin(b);
}

/* Stores an admitted message. `outcome` is its duplicates_outcome(), which must not drop it. */
static struct publish_result
store(struct broker *b,
      struct client *c,
      struct publish_fields *publish,
      enum publish_outcome outcome)
{
    struct publish_result result = {.is_stored = true, .outcome = (uint8_t)outcome};
    if (outcome != PUBLISH_STORED)
        store_job(b, c, publish, &result);
    else
        result.id = publish_message(b, c->lq, c->tenant, publish, &result.required_batch);
    return result;
}

static void
reply_and_dispatch(struct broker *b,
                   struct client *c,
                   struct request *r,
                   struct publish_result result)
{
    r->reply.number = result.outcome;
    if (result.code != FAILURE_NONE)
        reply_refuse(b, c, r, result.code, result.required_batch);
    else
        reply_id(b, c, r, &result.id, result.required_batch);
    if (result.is_stored)
        publish_dispatch(b, c->lq);
}

void
publish_accept(struct broker *b,
               struct client *c,
               struct request *r,
               struct publish_fields *publish)
{
    if (c->type == QUEUE_COPY) {
        r->reply.number = copy_publish(b, c->lq, publish);
        reply_ok(b, c, r, REPLY_SUBSCRIBERS, BATCH_NONE);
        return;
    }
    struct uuid id;
    enum publish_outcome outcome = duplicates_outcome(b, c->lq->queue, publish, &id);
    reply_and_dispatch(b, c, r,
                       is_dropped(outcome) ? duplicate_of(b, &id, outcome)
                                           : store(b, c, publish, outcome));
}

/* Checks the sequence number of a publish. Returns true if the caller must continue
 * with the publish as usual. Otherwise stores the result of the publish in *ret_result.
 *
 * A client may retry a publish that was never stored. If a later publish of the same
 * producer has been stored meanwhile, the retry is rejected. Storing the retry would
 * break the order of the producer's messages. */
static bool
admit_sequence(struct broker *b,
               struct client *c,
               struct publish_fields *publish,
               struct publish_result *ret_result)
{
    struct uuid id;
    if (c->producer == NULL) {
        *ret_result = reject(b, c, publish, FAILURE_SEQUENCE);
        return false;
    }
    enum producer_outcome outcome = producer_outcome(c->producer, publish->producer.seq, &id);
    if (outcome == PRODUCER_STORED) {
        uint8_t marks = id.b[UUID_SIZE - 1];
        enum publish_outcome of_job =
            (marks & ID_REPLACED) != 0
                ? duplicates_replacement_outcome(b, (marks & ID_STARTED) != 0)
                : PUBLISH_JOB_CREATED;
        *ret_result = duplicate_of(b, &id, publish->fields.job_size > 0 ? of_job : PUBLISH_STORED);
        return false;
    }
    if (outcome == PRODUCER_NEW || is_dropped(duplicates_outcome(b, c->lq->queue, publish, &id))) {
        producer_complete_sequence(b, c, &publish->producer);
        return true;
    }
    enum failure code = FAILURE_OUTCOME_FORGOTTEN;
    if (outcome == PRODUCER_OVERTAKEN && (code = publish_check(b, c, publish)) == FAILURE_NONE)
        code = FAILURE_OVERTAKEN;
    *ret_result = reject(b, c, publish, code);
    return false;
}

struct publish_result
publish_one(struct broker *b, struct client *c, struct publish_fields *publish)
{
    struct publish_result result;
    struct uuid original;

    /* 1. The queue's settings fill in what the publisher has left open. */
    publish_apply_defaults(b, c->lq->queue, publish);
    /* 2. A producer's retry gets the result of its first attempt. */
    if (publish->producer.seq != 0 && !admit_sequence(b, c, publish, &result))
        return result;
    /* 3. A duplicate is confirmed with the original's id, and needs no capacity. */
    enum publish_outcome outcome = duplicates_outcome(b, c->lq->queue, publish, &original);
    if (is_dropped(outcome))
        return duplicate_of(b, &original, outcome);
    /* 4. The rate quotas, the queue's limits, the disk and the memory must have space. */
    enum failure code = admit(b, c, publish);
    if (code != FAILURE_NONE)
        return reject(b, c, publish, code);
    /* 5. The message enters its queues, and its record joins the open batch. This cannot fail. */
    return store(b, c, publish, outcome);
}

/* Copy mode stores nothing, so it has neither producers nor duplicates. */
static void
handle_copy(struct broker *b, struct client *c, struct request *r)
{
    publish_apply_defaults(b, c->lq->queue, &r->publish);
    enum failure code = r->publish.producer.seq != 0 ? FAILURE_SEQUENCE : admit(b, c, &r->publish);
    if (code != FAILURE_NONE)
        reply_and_dispatch(b, c, r, reject(b, c, &r->publish, code));
    else
        publish_accept(b, c, r, &r->publish);
}

/* A publisher with may_overdraw waits for no id. Its reply has the time for which it must pause. */
static void
reply_with_pause(struct broker *b, struct client *c, struct request *r, uint64_t required_batch)
{
    r->reply.number = publish_rate_wait_ms(b, c->tenant);
    reply_ok(b, c, r, REPLY_STATUS, required_batch);
    publish_dispatch(b, c->lq);
}

void
publish_handle(struct broker *b, struct client *c, struct request *r)
{
    if (c->type == QUEUE_COPY) {
        handle_copy(b, c, r);
        return;
    }
    struct publish_result result = publish_one(b, c, &r->publish);
    if (result.code != FAILURE_NONE)
        admission_explain(b, c->lq, &r->publish, result.code, &r->reply.late);
    if (result.code == FAILURE_NONE && r->publish.may_overdraw)
        reply_with_pause(b, c, r, result.required_batch);
    else
        reply_and_dispatch(b, c, r, result);
}
