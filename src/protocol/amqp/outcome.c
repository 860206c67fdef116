/* Handles the outcomes that a consumer sends for its deliveries (sections 2.7.6 and
 * 3.4).
 *
 * If a client sends an outcome without settling, the server settles the delivery once
 * the outcome is committed. The client can thus confirm that a message will not be
 * redelivered. */
#include "protocol/amqp/internal.h"

#include <string.h>

/* Identifies a delivery whose settlement the client wants confirmed. The struct is sent
 * to the broker as the context of the settle request, and comes back with the reply. */
struct awaited {
    uint32_t id;
    uint8_t outcome;
};

/* Returns the description of the error in a rejected outcome, or its condition if there
 * is no description. */
static struct blob *
reason_of(const struct amqp_value *rejected)
{
    struct amqp_fields f = amqp_fields_of(rejected);
    struct amqp_value error = amqp_next_of(&f, AMQP_LIST);
    f = amqp_fields_of(&error);
    struct slice condition = amqp_next_of(&f, AMQP_SYMBOL).data;
    struct slice description = amqp_next_of(&f, AMQP_STRING).data;
    return reason_new(description.size > 0 ? description : condition);
}

/* Maps a delivery state to an outcome. An unknown state requeues the message, so that
 * the message is not lost. */
static enum outcome
outcome_of(const struct amqp_value *state)
{
    if (state->descriptor == AMQP_ACCEPTED ||
        (state->descriptor == AMQP_UNDESCRIBED && state->type == AMQP_NULL))
        return OUTCOME_ACK;
    return state->descriptor == AMQP_REJECTED ? OUTCOME_REJECT : OUTCOME_RELEASE;
}

/* Settles the unsettled deliveries from range[0] to range[1], which are keys of
 * session->unsettled. A range can cover millions of deliveries, so the function stops
 * at LIMIT_PENDING_REQUESTS and continues when the frame is parsed again. */
static void
settle_range(struct amqp *a,
             const struct amqp_session *session,
             const uint64_t range[2],
             const struct amqp_value *state,
             bool is_settled)
{
    enum outcome outcome = outcome_of(state);
    struct blob *reason = outcome == OUTCOME_REJECT ? reason_of(state) : NULL;
    bool is_known =
        state->descriptor >= AMQP_ACCEPTED && state->descriptor <= AMQP_MODIFIED;
    uint64_t end = a->settling_end != 0 ? a->settling_end : session->next_delivery;
    struct amqp_entry *entry;
    a->settling_end = 0;
    while ((entry = amqp_index_from(&session->unsettled, range[0])) != NULL &&
           entry->number <= range[1] && entry->number < end) {
        if (a->stream->pending_requests >= LIMIT_PENDING_REQUESTS) {
            a->settling_end = end;
            break;
        }
        struct amqp_unsettled *u =
            CONTAINER_OF(entry, struct amqp_unsettled, in_session);
        struct awaited awaited = {(uint32_t)entry->number,
                                  is_known ? state->descriptor : AMQP_RELEASED};
        struct slice context = slice_of(&awaited, is_settled ? 0 : sizeof awaited);
        struct request *r = amqp_link_request(a, u->link, RPC_SETTLE, context, 0);
        if (r == NULL)
            break;
        r->settle = (struct settle_fields){
            .id = u->message,
            .has_id = true,
            .outcome = outcome,
            .reason = reason == NULL ? NULL : blob_get(reason),
            .delivery_seq = u->delivery_seq,
        };
        amqp_account_sending(a, u->link, &u->message);
        amqp_unsettled_free(u);
    }
    blob_put(reason);
}

void
amqp_on_disposition(struct amqp *a, struct amqp_session *session, struct amqp_fields *f)
{
    bool is_receiver = amqp_next_bool(f);
    uint32_t first = amqp_need_uint(f);
    uint32_t last = amqp_next_uint(f, first);
    bool is_settled = amqp_next_bool(f);
    struct amqp_value state = amqp_next(f);
    if (!amqp_check_fields(a, f) || !is_receiver)
        /* Ignore a disposition that the client sends as a producer, because the server
         * settles a producer's deliveries without waiting for the client. */
        return;
    if (!is_settled && (state.type == AMQP_NULL || state.descriptor == AMQP_RECEIVED))
        return; /* The client has no outcome yet. */
    /* Delivery ids wrap around, so the id in `first` refers to the most recent delivery
     * that had this id. */
    uint32_t age = (uint32_t)session->next_delivery - first;
    bool is_backwards = last < first && last - first > INT32_MAX;
    if (age > session->next_delivery || is_backwards)
        return;
    uint64_t from = session->next_delivery - age;
    const uint64_t range[2] = {from, from + (last - first)};
    settle_range(a, session, range, &state, is_settled);
}

/* If the broker rejected the settle request, the delivery had already ended. It is then
 * settled without an outcome. */
void
amqp_settle_replied(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    struct awaited awaited;
    if (r->context_size == 0)
        return;
    memcpy(&awaited, r->context, sizeof awaited);
    amqp_settle(a, link, awaited.id, r->reply.code == 0 ? awaited.outcome : 0);
}
