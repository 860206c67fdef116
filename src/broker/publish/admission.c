/* Checks a message from the cheapest rule to the most expensive. The disk is checked before the
 * memory, because a full disk also fills the memory. */
#include "broker/publish/admission.h"

#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/delivery/trim.h"
#include "broker/publish/duplicates.h"
#include "broker/publish/unroutable.h"
#include "broker/tenant/storage_quota.h"
#include "broker/topic/fanout.h"
#include "broker/topic/route.h"
#include "queue/jobs/job_index.h"
#include "queue/message/dedup.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/topic/topic.h"

/* Publishes wait while trimming has more than this to drop. It exceeds a segment, which trimming
 * can delete only as a whole. */
#define SURPLUS_MAX_MIB (2 * BACKLOG_SEGMENT_BYTES >> 20)

/* Returns true if the waiting messages must not keep others out of the queue's second half: a
 * selective consumer has refused them all, or none is deliverable and publishes wait behind a lag. */
static bool
lacks_deliverable(const struct broker *b, const struct leader_queue *lq)
{
    return selective_is_starved(lq) ||
           (!list_is_empty(&lq->backfill.catch_ups) && page_in_is_exhausted(b, lq) &&
            waiting_ready(lq->queue, b->clock.time_ms) == NULL);
}

/* Returns how many quarters of max-messages and max-messages-memory the operation may fill. The
 * queues of a retry loop can all be full of dead letters that wait for each other. A queue with
 * such dead letters therefore accepts forwarded messages up to twice its limits. */
static unsigned
allowed_quarters(const struct queue *q, enum admission_mode mode, const struct addition *added)
{
    unsigned quarters = added->quarters != 0 ? added->quarters : 4;
    bool is_forwarded = mode == ADMIT_FORWARD || mode == ADMIT_PROGRESS;
    return is_forwarded && q->counts.dead > 0 && queue_forwards(q) ? 2 * quarters : quarters;
}

/* Returns true if max-length and max-length-bytes can reject the operation. A drop-head queue makes
 * space for a publish, but an operator's work must not displace other messages. */
static bool
length_can_reject(const struct queue *q, enum admission_mode mode)
{
    return trim_has_length_limit(q) && (mode == ADMIT_OPERATOR || !queue_drops_head(q));
}

/* Returns the length that an operator's work leaves free in a drop-head queue with consumers, so
 * that concurrent publishes displace nothing. It normally equals the length after the operation, so
 * the work fills half of the queue. A single message leaves nothing free, because it could
 * otherwise never enter a small queue. */
static struct queue_length
publishers_reserve(const struct broker *b,
                   const struct leader_queue *lq,
                   struct queue_length added,
                   struct queue_length after)
{
    const struct queue_length none = {0, 0};
    if (!queue_drops_head(lq->queue) || !leader_queue_has_consumers(b, lq))
        return none;
    struct queue_length reserve = lacks_deliverable(b, lq) ? added : after;
    return reserve.messages > 1 ? reserve : none;
}

/* Returns the length to which max-length and max-length-bytes apply after the operation. The
 * delayed messages of a drop-head queue count, because they can become due together. */
static struct queue_length
length_after(const struct broker *b, const struct leader_queue *lq, const struct addition *added)
{
    const struct queue_length own = {added->size.waiting, added->size.waiting_bytes};
    const struct queue_length unstored = {own.messages + lq->admitted.messages,
                                          own.bytes + lq->admitted.body_bytes};
    bool counts_delayed = queue_drops_head(lq->queue) && !added->ignores_delayed;
    struct queue_length after = trim_length_with(b, lq, unstored, counts_delayed);
    struct queue_length reserve = publishers_reserve(b, lq, own, after);
    return (struct queue_length){after.messages + reserve.messages, after.bytes + reserve.bytes};
}

enum failure
admission_check_limits(const struct broker *b,
                       const struct leader_queue *lq,
                       enum admission_mode mode,
                       const struct addition *added)
{
    const struct queue *q = lq->queue;
    if (mode == ADMIT_OPERATOR && trim_check_keeps(q->settings, q) != FAILURE_NONE)
        return FAILURE_TARGET_EXPIRES;
    /* A size stays 0 if the operation adds nothing to it, so that its limit does not apply. */
    struct queue_size size = {0};
    if (added->size.messages > 0)
        size.messages = q->counts.messages + lq->admitted.messages + added->size.messages;
    if (added->size.memory_bytes > 0)
        size.memory_bytes = queue_memory_bytes(q) + lq->clients.presettled_bytes +
                            lq->admitted.memory_bytes + added->size.memory_bytes -
                            added->freed_bytes;
    if (added->size.waiting > 0 && length_can_reject(q, mode)) {
        struct queue_length length = length_after(b, lq, added);
        size.waiting = length.messages;
        size.waiting_bytes = length.bytes;
    }
    enum setting_id limit = queue_exceeded_limit(q, size, allowed_quarters(q, mode, added));
    return limit == SETTING_COUNT                 ? FAILURE_NONE
           : limit == SETTING_MAX_MESSAGES        ? FAILURE_QUEUE_FULL
           : limit == SETTING_MAX_MESSAGES_MEMORY ? FAILURE_QUEUE_MEMORY
                                                  : FAILURE_LENGTH_LIMIT;
}

/* Checks the shares of the disk for a durable message of cost_bytes. */
static enum failure
check_disk(const struct broker *b,
           const struct leader_queue *lq,
           struct tenant *tenant,
           uint64_t cost_bytes)
{
    const struct queue *q = lq->queue;
    if (disk_space_has_shares(b, q)) {
        enum failure code =
            storage_quota_check_disk(b, tenant, q, b->memory.pending.stored_bytes + cost_bytes);
        if (code != FAILURE_NONE)
            return code;
        /* On a small disk, one message can exceed the share of an empty queue. */
        if (!disk_space_allows(b, q, lq->admitted.disk_bytes + cost_bytes) &&
            (lq->admitted.disk_bytes > 0 || !disk_space_takes_results(b, q, 0)))
            return FAILURE_NO_DISK_SPACE;
    }
    return b->is_full ? FAILURE_NO_DISK_SPACE : FAILURE_NONE;
}

static struct admission_result
result_of(enum failure code)
{
    return (struct admission_result){code == FAILURE_NONE ? SEND_STORED : SEND_FAILED, code};
}

struct admission_result
admission_check_queue(const struct broker *b,
                      const struct leader_queue *lq,
                      const struct publish_fields *publish,
                      const struct admission *how)
{
    const struct queue *q = lq->queue;
    if (how->excludes_cb != NULL && q->topic == NULL && how->excludes_cb(how->ctx, q))
        return (struct admission_result){SEND_UNROUTABLE, 0};
    const struct replaced_job replaced = publish->replaces_job
                                             ? duplicates_replaced_job(b, q, publish)
                                             : (struct replaced_job){0, 0};
    uint64_t cost_bytes = admission_body_bytes(publish) + MESSAGE_COST_BYTES;
    struct addition added = {.freed_bytes = replaced.memory_bytes};
    if (replaced.memory_bytes == 0)
        addition_add(&added, cost_bytes, admission_length_bytes(publish));
    else
        added.size.memory_bytes = cost_bytes;
    enum failure code = admission_check_limits(b, lq, how->mode, &added);
    if (code != FAILURE_NONE && how->allows_partial && !topic_is_exchange(q))
        return (struct admission_result){SEND_OVERFLOWED, route_overflow_code(q, code)};
    if (code != FAILURE_NONE || how->mode == ADMIT_PROGRESS)
        return result_of(code);
    if (publish->fields.durability > 0 || q->topic != NULL)
        code = check_disk(b, lq, how->tenant, cost_bytes);
    uint64_t bytes = memory_queue_used_bytes(q) - replaced.resident_bytes +
                     lq->clients.presettled_bytes + lq->admitted.memory_bytes + cost_bytes;
    if (code == FAILURE_NONE &&
        (bytes > memory_queue_max_bytes(b, q) || lq->surplus_mib > SURPLUS_MAX_MIB))
        code = FAILURE_QUEUE_MEMORY;
    return result_of(code);
}

enum failure
admission_check_memory(const struct broker *b,
                       const struct admission *how,
                       struct memory_charge charge)
{
    return how->mode == ADMIT_PROGRESS ? FAILURE_NONE : memory_admit(b, how->tenant, charge);
}

/* Returns true if the message's fields are valid. The protocols have already rejected
 * invalid messages with their own errors. The broker checks again, because a message
 * that a protocol let through by mistake would fail an assertion in the replicated
 * state. */
static bool
has_valid_fields(const struct publish_fields *publish)
{
    const struct message_fields *f = &publish->fields;
    return message_fields_are_valid(f) && (publish->dedup_size == 0 || f->durability > 0) &&
           (publish->producer.seq == 0 || producer_sequence_is_valid(&publish->producer, f)) &&
           publish->body->size >= (uint64_t)f->key_size + f->attributes_size + f->job_size;
}

/* Returns an error code if q would reject the message even if it were empty, or else 0. */
static enum failure
check_message(const struct broker *b, const struct queue *q, const struct publish_fields *publish)
{
    struct late_delay late;
    enum failure code = admission_check_size(b, q, publish);
    if (code != FAILURE_NONE)
        return code;
    if (publish->deliver_at_ms != 0 &&
        admission_check_time(b, publish->deliver_at_ms, &late) != FAILURE_NONE)
        return FAILURE_TIME_RANGE;
    if (!admission_fits_entry(q, 1, publish->body->size))
        return FAILURE_REQUEST_SIZE;
    if (!has_valid_fields(publish))
        return FAILURE_INTERNAL;
    if (q->topic != NULL && publish->has_bad_labels)
        return FAILURE_LABELS;
    if (q->topic != NULL && publish->fields.job_size > 0)
        return FAILURE_JOB_ID;
    return publish->allows_late_delay ? FAILURE_NONE
                                      : admission_check_delay(q, &publish->fields, &late);
}

struct admission_result
admission_check(const struct broker *b,
                const struct leader_queue *lq,
                const struct publish_fields *publish,
                const struct admission *how)
{
    const struct queue *q = lq->queue;
    enum failure code = check_message(b, q, publish);
    struct admission_result r =
        code != FAILURE_NONE ? result_of(code) : admission_check_queue(b, lq, publish, how);
    if (r.result != SEND_STORED)
        return r;
    if (q->topic == NULL)
        return result_of(admission_check_memory(b, how, admission_charge(publish)));
    return fanout_check(b, lq, publish, how);
}

/* The maximum that one message adds to an entry besides its body, key and attributes: the other
 * fields of its PUBLISH record, and a TOPIC_TRIM record or the deletion of a replaced job. */
#define MESSAGE_OVERHEAD_BYTES (3 * BATCH_RECORD_FIXED_BYTES + DEDUP_BYTES + ENVELOPE_BYTES)
/* The start of the year 2000. An earlier delivery time is probably in seconds by mistake. */
#define DELIVER_AT_MIN_MS      UINT64_C(946684800000)

_Static_assert(BATCH_GROUP_MAX_BYTES == 35u << 19,
               "the text of FAILURE_REQUEST_SIZE and the man pages specify 17.5 MiB");

bool
admission_fits_entry(const struct queue *q, unsigned count, uint64_t total_bytes)
{
    total_bytes += (uint64_t)count * MESSAGE_OVERHEAD_BYTES;
    if (q->topic != NULL)
        total_bytes += fanout_max_bytes(q, count) + count * unroutable_topic_max_bytes(q);
    return total_bytes <= BATCH_GROUP_MAX_BYTES;
}

enum failure
admission_check_size(const struct broker *b,
                     const struct queue *q,
                     const struct publish_fields *publish)
{
    if (publish->counted_bytes > setting_effective(q->settings, SETTING_MAX_MESSAGE_BYTES))
        return FAILURE_BODY_SIZE;
    if (publish->counted_bytes > memory_message_max_bytes(b))
        return FAILURE_MESSAGE_MEMORY;
    return publish->counted_bytes > disk_space_message_max_bytes(b) ? FAILURE_MESSAGE_DISK
                                                                    : FAILURE_NONE;
}

enum failure
admission_check_lifetime(uint64_t delay_ms,
                         uint64_t retention_secs,
                         uint32_t ttl_ms,
                         struct late_delay *ret_late)
{
    *ret_late = (struct late_delay){delay_ms, 1000 * retention_secs};
    if (retention_secs != 0 && delay_ms >= ret_late->lifetime_ms)
        return FAILURE_DELAY_RETENTION;
    ret_late->lifetime_ms = ttl_ms;
    return ttl_ms != 0 && delay_ms >= ttl_ms ? FAILURE_DELAY_TTL : FAILURE_NONE;
}

enum failure
admission_check_time(const struct broker *b, uint64_t at_ms, struct late_delay *ret_late)
{
    *ret_late = (struct late_delay){.delay_ms = at_ms};
    return at_ms < DELIVER_AT_MIN_MS ||
                   at_ms > b->clock.time_ms + UINT64_C(1000) * LIMIT_SCHEDULE_SECS
               ? FAILURE_TIME_RANGE
               : FAILURE_NONE;
}

enum failure
admission_check_delay(const struct queue *q,
                      const struct message_fields *f,
                      struct late_delay *ret_late)
{
    return admission_check_lifetime(message_fields_ready_ms(f) - f->received_ms,
                                    q->topic != NULL ? 0 : q->settings[SETTING_RETENTION_SECS],
                                    f->ttl_kind == TTL_TOTAL ? f->ttl_ms : 0, ret_late);
}

void
admission_explain(const struct broker *b,
                  const struct leader_queue *lq,
                  const struct publish_fields *publish,
                  enum failure code,
                  struct late_delay *ret_late)
{
    if (code == FAILURE_TIME_RANGE)
        (void)admission_check_time(b, publish->deliver_at_ms, ret_late);
    else if (failure_is_late_delay(code))
        (void)admission_check_delay(lq->queue, &publish->fields, ret_late);
}

uint64_t
admission_length_bytes(const struct publish_fields *publish)
{
    const struct message_fields *f = &publish->fields;
    return publish->body->size - (f->job_size > 0 ? 0 : f->key_size + f->attributes_size);
}

struct memory_charge
admission_charge(const struct publish_fields *publish)
{
    uint64_t dedup_bytes = (publish->dedup_size > 0 ? DEDUP_COST_BYTES : 0u) +
                           (publish->fields.job_size > 0 ? JOB_COST_BYTES : 0u);
    uint64_t bytes = admission_body_bytes(publish) + dedup_bytes +
                     (publish->producer.seq != 0 ? PRODUCER_PUBLISH_COST_BYTES : 0);
    return (struct memory_charge){
        .resident_bytes = message_max_cost_bytes(bytes, publish->fields.durability > 0),
        .stored_bytes = admission_body_bytes(publish) + dedup_bytes + MESSAGE_COST_BYTES,
        .dedup_bytes = dedup_bytes,
    };
}
