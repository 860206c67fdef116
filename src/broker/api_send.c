/* Sending: messages of a call, each as a publish with what the queue's settings add. */
#include "broker/api.h"

#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/publish.h"
#include "queue/dedup.h"

/* What the call left to the queue. */
static void
complete(const struct queue *q, struct call_send *send)
{
    struct message_fields *f = &send->publish.fields;
    f->durability = (uint8_t)q->settings[SETTING_DEFAULT_DURABILITY];
    f->priority =
        send->priority != 0 ? send->priority : message_fields_default().priority;
    if (!send->has_delay)
        f->delay_secs = (uint32_t)q->settings[SETTING_DELAY_SECS];
    f->attributes_size = send->attributes_size;
    f->attributes_kind = send->attributes_size > 0 ? send->attributes_kind : 0;
    if (f->durability == 0 && q->topic == NULL)
        send->dedup_size = 0; /* the next leader would not know it */
}

/* 0, or what is wrong with the message by itself. */
static unsigned
check(const struct queue *q, const struct call_send *send)
{
    bool is_long = send->counted_bytes > q->settings[SETTING_MAX_MESSAGE_BYTES];
    if (send->is_body_dedup && q->settings[SETTING_CONTENT_DEDUP] == 0)
        return FAILURE_NO_DEDUP;
    return is_long ? FAILURE_BODY_SIZE : 0;
}

/* Takes the message, or finds that it was taken before: then the answer is what it was
 * then, also when there is no room now. Gives what the answer rests on. */
static uint64_t
take(struct broker *b, struct part *part, struct call *call, unsigned i)
{
    struct call_send *send = &call->send[i];
    struct slice id = slice_of(send->dedup, send->dedup_size);
    uint64_t delay_ms = (uint64_t)1000 * send->publish.fields.delay_secs;
    const struct dedup *first =
        id.size == 0 ? NULL : dedup_find(part->queue, id, b->clock.time_ms);
    uint64_t tag = TAG_NONE;
    if (first != NULL) {
        call->results[i].id = first->id;
        call->results[i].until_ms = first->received_ms + delay_ms;
        tag = batch_barrier(b);
    } else {
        unsigned code = publish_check(b, part, QUEUE_DISTRIBUTE, &send->publish);
        call->results[i].code = (uint16_t)code;
        if (code != 0)
            return TAG_NONE;
        call->results[i].id = publish_message(b, part, &send->publish, id, &tag);
        call->results[i].until_ms = b->clock.time_ms + delay_ms;
    }
    if (part->queue->topic == NULL)
        call->results[i].sequence = uuid7_sequence(&call->results[i].id);
    return tag;
}

void
call_send(struct broker *b, struct part *part, struct call *call)
{
    const struct queue *q = part->queue;
    uint64_t tag = TAG_NONE;
    bool is_whole = (call->flags & CALL_IS_WHOLE) != 0;
    uint64_t size_bytes = 0;
    for (unsigned i = 0; i < call->entries; i++) {
        unsigned code = check(q, &call->send[i]);
        size_bytes += code == 0 ? call->send[i].publish.body->size : 0;
        call->results[i].code = (uint16_t)code;
        if (code != 0 && is_whole) {
            call_refuse(b, call, code);
            return;
        }
    }
    if (!publish_fits_entry(q, call->entries, size_bytes)) {
        call_refuse(b, call, FAILURE_REQUEST_SIZE);
        return;
    }
    for (unsigned i = 0; i < call->entries; i++) {
        if (call->results[i].code != 0)
            continue;
        complete(q, &call->send[i]);
        uint64_t rests_on = take(b, part, call, i);
        tag = rests_on > tag ? rests_on : tag;
    }
    call_answer(b, call, tag == TAG_NONE ? batch_read_tag(b) : tag);
    publish_dispatch(b, part);
}
