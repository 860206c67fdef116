/* Handles SEND requests. Each message is published with the queue's default
 * settings. */
#include "broker/stateless/api.h"

#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/publish/admission.h"
#include "broker/publish/duplicates.h"
#include "broker/publish/publish.h"
#include "broker/tenant/publish_rate.h"
#include "queue/message/dedup.h"
#include "queue/tenant/tenant.h"

/* Validates one message, regardless of the queue's capacity. Returns 0 or an error
 * code. */
static enum failure
check(const struct queue *q, const struct api_send *send)
{
    if (send->is_body_dedup && q->settings[SETTING_CONTENT_DEDUP] == 0)
        return FAILURE_NO_DEDUP;
    return send->publish.counted_bytes > api_setting_value(q, SETTING_MAX_MESSAGE_BYTES)
               ? FAILURE_BODY_SIZE
               : FAILURE_NONE;
}

/* Charges the request's messages, except duplicates, to the rate quotas of its tenant. Returns
 * false after it has rejected the request.
 *
 * A batch is admitted or rejected as a whole. Its messages therefore stay in order, and the client
 * gets an error that SDKs retry automatically. */
static bool
admit_rate(struct broker *b, struct queue *q, struct tenant *tenant, struct api_request *request)
{
    unsigned messages = 0;
    uint64_t size_bytes = 0;
    for (unsigned i = 0; i < request->entries; i++) {
        if (duplicates_find_original(b, q, &request->send[i].publish) != NULL)
            continue;
        messages++;
        size_bytes += request->send[i].publish.body->size;
    }
    enum failure code =
        messages == 0 ? 0 : publish_rate_admit(b, tenant, messages, size_bytes, false);
    if (code == FAILURE_NONE)
        return true;
    rejections_add(b, q, tenant, code, messages);
    /* api_refuse() would append a log entry for each rejection. */
    b->refusals[code - FAILURE_FIRST]++;
    request->code = (uint16_t)code;
    api_reply(b, request, batch_required_for_read(b));
    return false;
}

/* Publishes message i and returns the batch that the reply must wait for. A duplicate
 * gets the result of the original message, even if the queue is now full. */
static uint64_t
send_one(struct broker *b, struct leader_queue *lq, struct api_request *request, unsigned i)
{
    struct api_send *send = &request->send[i];
    uint64_t delay_ms = (uint64_t)1000 * send->publish.fields.delay_secs;
    const struct dedup *first = duplicates_find_original(b, lq->queue, &send->publish);
    uint64_t required_batch = BATCH_NONE;
    if (first != NULL) {
        request->results[i].id = first->id;
        request->results[i].until_ms = first->received_ms + delay_ms;
        required_batch = batch_barrier(b);
    } else {
        struct tenant *tenant = tenant_of_key(b->state, request->key, lq->queue);
        enum failure code =
            admission_check(b, lq, &send->publish, &(struct admission){.tenant = tenant}).code;
        request->results[i].code = (uint16_t)code;
        if (code != FAILURE_NONE)
            return BATCH_NONE;
        request->results[i].id = publish_message(b, lq, tenant, &send->publish, &required_batch);
        request->results[i].until_ms = b->clock.time_ms + delay_ms;
    }
    if (lq->queue->topic == NULL)
        request->results[i].sequence = uuid7_sequence(&request->results[i].id);
    return required_batch;
}

void
api_send(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    const struct queue *q = lq->queue;
    struct tenant *tenant = tenant_of_key(b->state, request->key, q);
    uint64_t required_batch = BATCH_NONE;
    bool is_atomic = (request->flags & API_IS_ATOMIC) != 0;
    uint64_t size_bytes = 0;
    for (unsigned i = 0; i < request->entries; i++)
        publish_apply_defaults(b, q, &request->send[i].publish);
    if (!admit_rate(b, lq->queue, tenant, request))
        return;
    for (unsigned i = 0; i < request->entries; i++) {
        enum failure code = check(q, &request->send[i]);
        size_bytes += code == FAILURE_NONE ? request->send[i].publish.body->size : 0;
        request->results[i].code = (uint16_t)code;
        if (code == FAILURE_BODY_SIZE)
            request->results[i].max_bytes =
                (uint32_t)api_setting_value(q, SETTING_MAX_MESSAGE_BYTES);
        if (code != FAILURE_NONE && is_atomic) {
            rejections_add(b, lq->queue, tenant, code, request->entries);
            api_refuse(b, request, code);
            return;
        }
    }
    if (!admission_fits_entry(q, request->entries, size_bytes)) {
        rejections_add(b, lq->queue, tenant, FAILURE_REQUEST_SIZE, request->entries);
        api_refuse(b, request, FAILURE_REQUEST_SIZE);
        return;
    }
    for (unsigned i = 0; i < request->entries; i++) {
        /* If an ordered queue was too full for a message, a smaller one must not overtake it. */
        if (i > 0 && is_atomic && q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED)
            request->results[i].code = request->results[i - 1].code;
        if (request->results[i].code == FAILURE_NONE)
            required_batch = max_u64(required_batch, send_one(b, lq, request, i));
        if (request->results[i].code != FAILURE_NONE)
            rejections_add(b, lq->queue, tenant, request->results[i].code, 1);
    }
    api_reply(b, request,
              required_batch == BATCH_NONE ? batch_required_for_read(b) : required_batch);
    publish_dispatch(b, lq);
}
