/* Converts the broker's deliveries to transfers (sections 2.5.6, 2.6.7 and 2.6.14).
 *
 * A delivery waits at its link as an RPC message that shares the body with the queue.
 * It is encoded as frames at the end of an event loop iteration, as far as the link
 * credit, the session window and the output space allow. The broker also tracks the
 * credit, but the client may revoke credit while deliveries are in transit to this
 * thread. Such deliveries are requeued with OUTCOME_UNSEEN. */
#include "protocol/amqp/internal.h"

#include "base/mem.h"
#include "protocol/amqp/message.h"

/* The maximum size of a transfer frame without its payload. */
#define TRANSFER_HEADER_BYTES (56 + AMQP_HEADER_BYTES)

static struct delivery *
first_waiting(const struct amqp_link *link)
{
    struct list_node *node = list_first(&link->waiting);
    return node == NULL ? NULL : CONTAINER_OF(node, struct delivery, rpc.in_queue);
}

/* Arranges for the delivery to be reported to the broker as sent once the current
 * output has been written to the socket. */
static void
count_as_sent(struct amqp *a, struct amqp_link *link, const struct delivery *d)
{
    if (output_begin_delivery(&a->stream->out) == NULL)
        a->stream->ending = ENDING_NO_MEMORY;
    else
        output_end_delivery(&a->stream->out, link->login, d->charge_bytes);
    link->sent_end = output_end(&a->stream->out);
}

/* Discards a delivery that waits at the link, and counts it as sent.
 *
 * The broker learns of sent deliveries when the socket has accepted the output up to a
 * marked position (struct output_mark). If the unsent output already has a mark for
 * this link, the report for that mark also covers this delivery, so no mark is added.
 * Otherwise a client that does not read could accumulate marks without limit. */
static void
skip_delivery(struct amqp *a, struct amqp_link *link, struct delivery *d)
{
    amqp_link_unqueue(link, d);
    if (output_is_sent(&a->stream->out, link->sent_end))
        count_as_sent(a, link, d);
    else
        output_count(link->login, d->charge_bytes);
    rpc_free(&d->rpc);
    amqp_mark_due(a, link->session);
}

/* --- Credit --- */

static void
requeue_waiting(struct amqp *a, struct amqp_link *link)
{
    struct delivery *d;
    while ((d = first_waiting(link)) != NULL) {
        struct request *r = amqp_link_request(a, link, RPC_SETTLE, slice_of(NULL, 0), 0);
        if (r == NULL)
            return;
        r->settle = (struct settle_fields){.id = d->id,
                                           .has_id = true,
                                           .is_unconfirmed = true,
                                           .outcome = OUTCOME_UNSEEN,
                                           .delivery_seq = d->rpc.seq};
        skip_delivery(a, link, d);
    }
}

static void
end_drain(struct amqp *a, struct amqp_link *link)
{
    link->delivery_count += link->credit;
    link->credit = 0;
    amqp_send_flow(a, link->session, link);
    link->is_draining = link->is_drained = false;
}

/* Updates the link after its credit or its waiting deliveries have changed. Without
 * credit, the waiting deliveries are requeued. Presettled deliveries are no longer in
 * the queue, so they stay here until there is credit. */
static void
update(struct amqp *a, struct amqp_link *link)
{
    struct amqp_session *session = link->session;
    if (link->is_leaving)
        return;
    if (link->credit == 0 && !link->is_presettled)
        requeue_waiting(a, link);
    if (link->credit > 0 && !list_is_empty(&link->waiting)) {
        if (!list_is_linked(&link->in_ready))
            list_push_back(&session->ready, &link->in_ready);
        amqp_mark_due(a, session);
        return;
    }
    if (list_is_linked(&link->in_ready))
        list_remove(&link->in_ready);
    if (link->is_drained && session->sending.link != link)
        end_drain(a, link);
}

void
amqp_set_credit(struct amqp *a, struct amqp_link *link, uint32_t credit, bool is_drain)
{
    struct credit_fields now = {.limit = link->handled + credit,
                                .drain = is_drain ? ++a->last_drain : 0};
    link->credit = credit;
    link->is_draining = is_drain;
    link->is_drained = false;
    if (now.limit != link->reported.limit || now.drain != link->reported.drain) {
        struct request *r = amqp_link_request(a, link, RPC_CAPACITY, slice_of(NULL, 0), 0);
        if (r != NULL)
            r->credit = link->reported = now;
    }
    update(a, link);
}

/* --- From the broker --- */

void
amqp_deliver(struct amqp *a, struct amqp_link *link, struct delivery *d)
{
    d->rpc.seq = ++link->last_delivery_seq;
    list_push_back(&link->waiting, &d->rpc.in_queue);
    update(a, link);
}

void
amqp_drained(struct amqp *a, struct amqp_link *link, const struct drained *drained)
{
    if (drained->code != 0) {
        amqp_link_fail(a, link, amqp_error_of(drained->code));
        return;
    }
    /* The link counts as drained only if the broker's report is for the latest drain
     * request. A later flow frame from the client may have replaced the request. */
    link->is_drained = drained->drain == link->reported.drain;
    update(a, link);
}

/* Returns true if the server must tell the client, with a disposition, that the broker
 * has revoked the delivery u.
 *
 * On a session that uses transactions, the server stays silent until the client has
 * sent its own outcome, which makes the commit fail. If the server settled the delivery
 * first, Qpid JMS would send no outcome. It would then commit the results of a message
 * that another consumer also processes. */
static bool
must_report_revocation(const struct amqp_unsettled *u)
{
    if (list_is_linked(&u->in_transaction))
        return !u->is_settled;
    return !u->link->session->is_transacted || !(u->link->options & LINK_TRANSACTIONS);
}

/* Forgets the delivery of a message that the broker has revoked. The link thereby never
 * stores more deliveries than the broker allows it to have in flight. */
void
amqp_revoke(struct amqp *a, struct amqp_link *link, const struct uuid *message)
{
    amqp_account_sending(a, link, message);
    LIST_FOREACH (node, &link->unsettled) {
        struct amqp_unsettled *u = CONTAINER_OF(node, struct amqp_unsettled, in_link);
        if (uuid_compare(&u->message, message) != 0)
            continue;
        if (must_report_revocation(u))
            amqp_settle(a, link, (uint32_t)u->in_session.number, 0);
        amqp_unsettled_drop(u);
        return;
    }
    LIST_FOREACH (node, &link->waiting) {
        struct delivery *d = CONTAINER_OF(node, struct delivery, rpc.in_queue);
        if (uuid_compare(&d->id, message) != 0)
            continue;
        skip_delivery(a, link, d);
        /* The skipped delivery used none of the client's credit, although the broker
         * counted it. Send the broker the corrected credit. */
        amqp_set_credit(a, link, link->credit, link->is_draining);
        return;
    }
}

/* --- To the client --- */

/* Moves up to max_bytes from the start of *rest to out, and returns their number. */
static size_t
move_bytes(struct bytes *out, struct slice *rest, size_t max_bytes)
{
    size_t size = rest->size < max_bytes ? rest->size : max_bytes;
    bytes_put(out, rest->data, size);
    *rest = slice_after(*rest, size);
    return size;
}

/* Sends the next frame of the session's current delivery. header is the message header
 * for the first frame, and NULL for later frames. */
static void
send_transfer(struct amqp *a, struct amqp_session *session, const struct amqp_header *header)
{
    struct amqp_sending *sending = &session->sending;
    struct amqp_link *link = sending->link;
    size_t max_payload = a->max_frame_bytes - TRANSFER_HEADER_BYTES;
    bool has_more = sending->rest.size + sending->tail.data.size > max_payload;
    struct amqp_frame f = amqp_frame_begin(a, session, AMQP_TRANSFER);
    amqp_put_uint(f.out, (uint32_t)link->in_session.number);
    amqp_put_uint(f.out, (uint32_t)(session->next_delivery - 1));
    /* delivery-tag */
    amqp_put_binary(f.out, slice_of(sending->delivery->id.b, UUID_SIZE));
    amqp_put_uint(f.out, 0); /* message-format */
    /* The field `settled`. The delivery may have been settled since its first frame, and false would
     * then be an error. */
    if (header != NULL || link->is_presettled)
        amqp_put_bool(f.out, link->is_presettled);
    else
        amqp_put_nulls(f.out, 1);
    amqp_put_bool(f.out, has_more);
    amqp_frame_end(&f, 6);
    if (header != NULL)
        amqp_put_header(f.out, header, sending->delivery);
    size_t size = move_bytes(f.out, &sending->rest, max_payload);
    if (sending->tail.blob != NULL)
        (void)move_bytes(f.out, &sending->tail.data, max_payload - size);
    amqp_frame_extend(&f);
    session->next_outgoing++;
    session->remote_window--;
    if (has_more)
        return;
    count_as_sent(a, link, sending->delivery);
    amqp_sending_fini(a, sending);
    update(a, link);
}

/* Records the next delivery as unsettled. Returns false if out of memory. */
static bool
await_outcome(struct amqp_link *link, const struct delivery *d)
{
    struct amqp_unsettled *u = mem_try_alloc(sizeof *u);
    if (u == NULL)
        return false;
    *u = (struct amqp_unsettled){.in_session.number = link->session->next_delivery,
                                 .link = link,
                                 .message = d->id,
                                 .delivery_seq = d->rpc.seq};
    tree_insert(&link->session->unsettled, &u->in_session.node);
    list_push_back(&link->unsettled, &u->in_link);
    return true;
}

static void
begin_delivery(struct amqp *a, struct amqp_link *link)
{
    struct amqp_session *session = link->session;
    struct delivery *d = first_waiting(link);
    struct amqp_header header;
    struct output_body tail = {0};
    bool is_copied = amqp_message_needs_copy(d);
    if ((!link->is_presettled && !await_outcome(link, d)) ||
        (is_copied && !amqp_message_convert(d, &tail))) {
        a->stream->ending = ENDING_NO_MEMORY;
        return;
    }
    struct slice rest = amqp_message_split(d, &header);
    if (link->max_message_bytes != 0 &&
        AMQP_HEADER_BYTES + rest.size + tail.data.size > link->max_message_bytes) {
        /* The message is too large for this client. Count it as delivered, because it
         * would otherwise stay at the front of the queue and hold up the messages
         * behind it. */
        blob_put(tail.blob);
        skip_delivery(a, link, d);
        amqp_link_fail(
            a, link,
            AMQP_ERROR_OF("link:message-size-exceeded",
                          "The next message is longer than the receiver's max-message-size."));
        return;
    }
    amqp_link_unqueue(link, d);
    session->sending = (struct amqp_sending){link, d, rest, tail, is_copied ? d->body->size : 0};
    a->accounted_bytes += session->sending.accounted_bytes;
    session->next_delivery++;
    link->delivery_count++;
    link->credit--;
    send_transfer(a, session, &header);
}

/* Returns true if there is enough memory to convert the session's next delivery. The
 * session must have a ready consumer. */
static bool
has_memory(struct amqp *a, const struct amqp_session *session)
{
    const struct delivery *d =
        first_waiting(CONTAINER_OF(list_first(&session->ready), struct amqp_link, in_ready));
    if (!amqp_message_needs_copy(d) || d->body->size < STREAM_LONG_BYTES)
        return true;
    amqp_account(a);
    return a->stream->ops->may_copy(a->stream);
}

bool
amqp_send(struct amqp *a, struct amqp_session *session)
{
    while (session->remote_window > 0 && a->stream->ending == ENDING_NONE &&
           (session->sending.link != NULL || !list_is_empty(&session->ready))) {
        if (amqp_is_output_full(a))
            return false;
        if (session->sending.link != NULL)
            send_transfer(a, session, NULL);
        else if (!has_memory(a, session))
            return false;
        else
            begin_delivery(
                a, CONTAINER_OF(list_pop_front(&session->ready), struct amqp_link, in_ready));
    }
    return true;
}
