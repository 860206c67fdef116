/* Converts incoming transfers to publishes, and the broker's replies to outcomes
 * (sections 2.6.12 to 2.6.14). A message is accepted when it is committed.
 *
 * A single-frame message is copied only once, from the frame into the blob that the
 * queue stores. */
#include "protocol/amqp/internal.h"

#include "protocol/amqp/message.h"

#include <string.h>

void
amqp_grant_credit(struct amqp *a, struct amqp_link *link)
{
    if (link->credit + link->pending_requests > LIMIT_AMQP_CREDIT / 2 ||
        link->attach != NULL || amqp_link_has_failed(link))
        return;
    link->credit = LIMIT_AMQP_CREDIT - link->pending_requests;
    amqp_send_flow(a, link->session, link);
}

static void
reject(struct amqp *a,
       struct amqp_link *link,
       const struct amqp_transfer *transfer,
       struct amqp_error error)
{
    if (!transfer->is_settled)
        amqp_send_rejected(a, link, transfer->id, error);
}

/* Rejects the current delivery and fails the link. */
static void
reject_and_detach(struct amqp *a, struct amqp_link *link, struct amqp_error error)
{
    reject(a, link, &link->transfer, error);
    amqp_link_fail(a, link, error);
}

static void
publish(struct amqp *a, struct amqp_link *link, struct slice message)
{
    const struct amqp_transfer *transfer = &link->transfer;
    struct amqp_sections sections;
    struct publish_fields fields = {.body = NULL};
    /* The client resumes a delivery from an earlier link without resending the message.
     * The server keeps no state from earlier links, so it reports the outcome
     * "released". */
    if (transfer->is_resumed && message.size == 0) {
        if (!transfer->is_settled)
            amqp_settle(a, link, transfer->id, AMQP_RELEASED);
        return;
    }
    if (!amqp_sections_read(message, &sections)) {
        reject(a, link, transfer,
               AMQP_ERROR_OF("decode-error",
                             "The transfer payload is not a valid AMQP message."));
        return;
    }
    if (sections.body.descriptor == AMQP_SEQUENCE &&
        !(link->options & LINK_STANDARD_MESSAGES)) {
        reject_and_detach(a, link,
                          AMQP_ERROR_OF("not-implemented",
                                        "The body must be Data or an AmqpValue. "
                                        "AmqpSequence is not supported."));
        return;
    }
    struct amqp_error error =
        amqp_message_publish(&a->context->options, message, &sections, link->is_topic,
                             link->options, &fields);
    if (error.condition != NULL) {
        reject(a, link, transfer, error);
        return;
    }
    struct request *r = amqp_link_request(
        a, link, RPC_PUBLISH, slice_of(transfer, sizeof *transfer), message.size);
    if (r != NULL)
        r->publish = fields;
    else
        blob_put(fields.body);
}

void
amqp_publish_replied(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    struct amqp_transfer transfer;
    memcpy(&transfer, r->context, sizeof transfer);
    if (r->reply.code != 0)
        reject(a, link, &transfer, amqp_error_of(r->reply.code));
    else if (!transfer.is_settled)
        amqp_settle(a, link, transfer.id, AMQP_ACCEPTED);
    amqp_grant_credit(a, link);
}

static void
receive_payload(struct amqp *a,
                struct amqp_link *link,
                struct slice part,
                bool has_more)
{
    if (link->parts.size + part.size > link->max_message_bytes) {
        reject_and_detach(
            a, link,
            AMQP_ERROR_OF("link:message-size-exceeded",
                          "The message is longer than the queue's max-message-bytes."));
        return;
    }
    if (!link->is_in_transfer && !has_more) {
        publish(a, link, part);
        return;
    }
    if (a->parts_bytes + part.size > LIMIT_AMQP_PARTS_BYTES) {
        reject_and_detach(
            a, link,
            AMQP_ERROR_OF(
                "resource-limit-exceeded",
                "The incomplete messages on this connection exceed the size limit."));
        return;
    }
    if (!link->is_in_transfer && a->partial == NULL)
        a->partial = link;
    link->is_in_transfer = true;
    bytes_put_slice(&link->parts, part);
    a->parts_bytes += part.size;
    if (has_more)
        return;
    publish(a, link, slice_of(link->parts.data, link->parts.size));
    amqp_link_forget_parts(a, link);
}

void
amqp_on_transfer(struct amqp *a,
                 struct amqp_link *link,
                 struct amqp_fields *f,
                 struct slice payload)
{
    uint32_t id =
        link->is_in_transfer ? amqp_next_uint(f, link->transfer.id) : amqp_need_uint(f);
    amqp_skip(f, 1); /* delivery-tag */
    uint32_t format = amqp_next_uint(f, 0);
    bool is_settled = amqp_next_bool(f);
    bool has_more = amqp_next_bool(f);
    amqp_skip(f, 1); /* rcv-settle-mode */
    bool is_transactional = amqp_next(f).descriptor == AMQP_TRANSACTIONAL_STATE;
    bool is_resumed = amqp_next_bool(f);
    bool is_aborted = amqp_next_bool(f);
    if (!amqp_check_fields(a, f))
        return;
    if (!link->is_in_transfer) {
        if (link->credit == 0) {
            amqp_link_fail(a, link,
                           AMQP_ERROR_OF("link:transfer-limit-exceeded",
                                         "A transfer was sent without link credit."));
            return;
        }
        link->credit--;
        link->delivery_count++;
        link->transfer = (struct amqp_transfer){.id = id, .is_resumed = is_resumed};
    }
    link->transfer.is_settled = link->transfer.is_settled || is_settled;
    if (id != link->transfer.id)
        reject_and_detach(
            a, link,
            AMQP_ERROR_OF(
                "invalid-field",
                "A delivery began before the previous delivery was complete."));
    else if (is_aborted)
        amqp_link_forget_parts(a, link);
    else if (format != 0 || is_transactional)
        reject_and_detach(
            a, link,
            AMQP_ERROR_OF(
                "not-implemented",
                "Transactions and message formats other than 0 are not supported."));
    else
        receive_payload(a, link, payload, has_more);
    /* Rejected and aborted deliveries get no broker reply that would renew the
     * credit. */
    amqp_grant_credit(a, link);
}
