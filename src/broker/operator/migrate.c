/* Admits each message like an operator's work, and charges it to the tenant of its queue. */
#include "broker/operator/migrate.h"

#include "broker/core/internal.h"
#include "broker/core/producer.h"
#include "broker/publish/admission.h"
#include "broker/publish/publish.h"
#include "queue/message/producer.h"

/* Returns the id of the tool's producer. Its time is before 2005, so that its number differs from
 * those that the leader assigns. */
static struct uuid
producer_id_of(struct uuid mover)
{
    mover.b[0] = 0;
    return mover;
}

enum failure
migrate_store(struct broker *b, const struct queue *q, struct migrate_write *write)
{
    const struct uuid id = producer_id_of(write->mover);
    const struct producer *known = producer_find(q, uuid7_sequence(&id));
    struct publish_fields *publish = &write->publish;
    if (known != NULL && write->seq <= producer_last_seq(known))
        return FAILURE_NONE;
    struct leader_queue *lq = leader_queue_use(q);
    lq->used_ms = b->clock.time_ms;
    publish->fields.durability = 2;
    publish->producer = (struct producer_sequence){uuid7_sequence(&id), write->seq, write->seq - 1};
    const struct admission how = {.tenant = q->tenant, .mode = ADMIT_OPERATOR};
    enum failure code = admission_check(b, lq, publish, &how).code;
    if (code == FAILURE_NONE)
        code = producer_use_without_client(b, lq, &id);
    if (code != FAILURE_NONE)
        return code;
    const struct queue *source = write->dead_source;
    publish_moved(b, lq, publish, source != NULL && source != q ? source->number : 0);
    return FAILURE_NONE;
}

void
migrate_dispatch(struct broker *b, const struct queue *q)
{
    publish_dispatch(b, leader_queue_use(q));
}

bool
migrate_is_refusal(enum failure code)
{
    return code == FAILURE_BODY_SIZE || code == FAILURE_MESSAGE_MEMORY ||
           code == FAILURE_MESSAGE_DISK || code == FAILURE_REQUEST_SIZE ||
           code == FAILURE_TARGET_EXPIRES || code == FAILURE_INTERNAL;
}

/* Returns true unless the limits of the queue make `count` messages of body_bytes wait. */
static bool
has_space(const struct broker *b, const struct queue *q, uint64_t count, uint64_t body_bytes)
{
    const struct addition added = {
        .size = {.messages = count,
                 .memory_bytes = count * (body_bytes + MESSAGE_COST_BYTES),
                 .waiting = count,
                 .waiting_bytes = count * body_bytes}};
    enum failure code = admission_check_limits(b, leader_queue_read(q), ADMIT_OPERATOR, &added);
    return code == FAILURE_NONE || migrate_is_refusal(code);
}

/* The next messages are assumed to have the average size of those in the queue. */
uint64_t
migrate_capacity(const struct broker *b, const struct queue *q)
{
    const uint64_t cost_bytes = q->counts.memory_bytes / max_u64(q->counts.messages, 1);
    const uint64_t body_bytes = excess_u64(cost_bytes, MESSAGE_COST_BYTES);
    uint64_t count = has_space(b, q, 1, 1);
    for (uint64_t step = MIGRATE_CAPACITY_MAX / 2; count > 0 && step > 0; step /= 2)
        count += has_space(b, q, count + step, body_bytes) ? step : 0;
    return count;
}

bool
migrate_has_consumer(const struct broker *b, const struct queue *q)
{
    return leader_queue_has_consumers(b, leader_queue_read(q));
}
