/* Handles the outcomes that a consumer sends for its deliveries (sections 2.7.6 and
 * 3.4).
 *
 * If a client sends an outcome without settling, the server settles the delivery once
 * the outcome is durable. The client can thus confirm that a message will not be
 * redelivered. Any other outcome is confirmed only by the reply to a detach, end or close. */
#include "protocol/amqp/internal.h"

#include "base/minmax.h"
#include "protocol/amqp/delay.h"
#include "protocol/amqp/transaction.h"

#include <string.h>

/* Identifies a delivery whose settlement the client wants confirmed. The struct is sent
 * to the broker as the context of the settle request, and comes back with the reply. */
struct awaited {
    uint32_t id;
    uint8_t outcome;
};

/* The outcome "modified" with delivery-failed set. */
#define ENCODED_FAILED "\x00\x53\x27\xc0\x02\x01\x41"

static bool
is_outcome(const struct amqp_value *state)
{
    return state->descriptor >= AMQP_ACCEPTED && state->descriptor <= AMQP_MODIFIED;
}

struct amqp_value
amqp_default_outcome(const struct amqp_terminus *source)
{
    struct slice encoded = slice_of(ENCODED_FAILED, sizeof ENCODED_FAILED - 1);
    struct amqp_value failed;
    if (is_outcome(&source->default_outcome) && source->default_outcome.type == AMQP_LIST)
        return source->default_outcome;
    (void)!amqp_read(&encoded, &failed); /* The constant is a valid value. */
    return failed;
}

/* Returns the error in a rejected outcome as a failure reason, which the caller owns.
 * Returns NULL if there is no error or no memory. */
static struct blob *
reason_of(const struct amqp_link *link, const struct amqp_value *rejected)
{
    struct amqp_fields f = amqp_fields_of(rejected);
    struct amqp_value error = amqp_next_of(&f, AMQP_LIST);
    f = amqp_fields_of(&error);
    struct slice condition = amqp_next_of(&f, AMQP_SYMBOL).data;
    struct slice description = amqp_next_of(&f, AMQP_STRING).data;
    if (condition.size == 0 || description.size == 0 || !(link->options & LINK_STANDARD_OUTCOMES))
        return reason_new(description.size > 0 ? description : condition);
    struct bytes text = {0};
    bytes_put_slice(&text, condition);
    bytes_put_text(&text, ": ");
    bytes_put_slice(&text, description);
    struct blob *reason = reason_new(slice_of(text.data, text.size));
    bytes_fini(&text);
    return reason;
}

/* Returns true if a delivery state forbids another delivery of the message on this link. */
static bool
is_undeliverable_here(const struct amqp_link *link, const struct amqp_value *state)
{
    if (state->descriptor != AMQP_MODIFIED || !(link->options & LINK_STANDARD_OUTCOMES))
        return false;
    struct amqp_fields f = amqp_fields_of(state);
    amqp_skip(&f, 1); /* delivery-failed */
    return amqp_next_bool(&f);
}

/* An unknown state requeues the message, so that the message is not lost. */
enum outcome
amqp_outcome_of(const struct amqp_link *link, const struct amqp_value *state)
{
    bool is_null = state->descriptor == AMQP_UNDESCRIBED && state->type == AMQP_NULL;
    if (is_null)
        return link->default_outcome;
    if (state->descriptor == AMQP_ACCEPTED)
        return OUTCOME_ACK;
    if (state->descriptor == AMQP_REJECTED)
        return OUTCOME_REJECT;
    if (!(link->options & LINK_STANDARD_OUTCOMES))
        return OUTCOME_RELEASE;
    if (state->descriptor == AMQP_RECEIVED)
        return link->default_outcome;
    if (state->descriptor == AMQP_RELEASED)
        return OUTCOME_UNSEEN;
    struct amqp_fields f = amqp_fields_of(state);
    bool is_failed = state->descriptor != AMQP_MODIFIED || amqp_next_bool(&f);
    return is_failed ? OUTCOME_FAILED : OUTCOME_UNSEEN;
}

/* When the messages of a disposition are delivered again. */
struct redelivery {
    uint64_t delay_ms;       /* 0 if the queue decides. */
    struct amqp_error error; /* Ends the link instead, if it has a condition. */
};

/* Reads the message annotations of a modified outcome. */
static struct redelivery
redelivery_of(const struct amqp *a, const struct amqp_value *state)
{
    const struct amqp_options *options = &a->context->options;
    struct redelivery r = {0};
    if (state->descriptor != AMQP_MODIFIED)
        return r;
    struct amqp_fields f = amqp_fields_of(state);
    amqp_skip(&f, 2); /* delivery-failed, undeliverable-here */
    const struct amqp_value annotations = amqp_next(&f);
    const struct amqp_value time = amqp_find(&annotations, AMQP_DELIVERY_TIME_NAME);
    if (amqp_find(&annotations, "x-opt-deferral-token").type != AMQP_NULL)
        r.error = AMQP_NO_DEFERRAL_ERROR;
    else if (time.type != AMQP_NULL &&
             !amqp_delay_read(&time, options->wall_ms_cb(options->context),
                              LIMIT_EXTENDED_DELAY_SECS - 1, &r.delay_ms))
        r.error = AMQP_ERROR_OF(
            "invalid-field",
            "The " AMQP_DELIVERY_TIME_NAME
            " of an outcome must be an integer in milliseconds, less than 365 days from now.");
    return r;
}

/* Ends the link of u and returns true if it cannot obey the outcome. That frees u. */
static bool
refuses(struct amqp *a, const struct amqp_unsettled *u, const struct redelivery *redelivery)
{
    if (redelivery->error.condition == NULL || !(u->link->options & LINK_STANDARD_OUTCOMES))
        return false;
    amqp_link_fail(a, u->link, redelivery->error);
    return true;
}

/* Returns the request that gives the delivery u the outcome in `state`. The result has its own
 * reference to `reason`, which may be NULL. */
static struct settle_fields
settle_of(const struct amqp_unsettled *u,
          const struct amqp_value *state,
          struct blob *reason,
          uint64_t delay_ms)
{
    enum outcome outcome = amqp_outcome_of(u->link, state);
    bool is_delayed = delay_ms > 0 && (u->link->options & LINK_STANDARD_OUTCOMES);
    return (struct settle_fields){
        .has_retry = is_delayed,
        .retry_ms = is_delayed ? delay_ms : 0,
        .id = u->message,
        .has_id = true,
        .is_undeliverable_here = is_undeliverable_here(u->link, state),
        .outcome = is_delayed && outcome == OUTCOME_UNSEEN ? OUTCOME_SNOOZE : outcome,
        .reason = reason == NULL ? NULL : blob_get(reason),
        .delivery_seq = u->delivery_seq,
    };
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
    /* All deliveries in the range share one failure reason, which is built only once.
     * Its format depends on the options of a link, and the link of the first delivery
     * decides. */
    bool needs_reason = state->descriptor == AMQP_REJECTED;
    struct blob *reason = NULL;
    const struct redelivery redelivery = redelivery_of(a, state);
    uint64_t end = a->settling_end != 0 ? a->settling_end : session->next_delivery;
    struct amqp_entry *entry;
    a->settling_end = 0;
    while ((entry = amqp_index_from(&session->unsettled, range[0])) != NULL &&
           entry->number <= range[1] && entry->number < end) {
        if (a->stream->pending_requests >= LIMIT_PENDING_REQUESTS) {
            a->settling_end = end;
            break;
        }
        struct amqp_unsettled *u = CONTAINER_OF(entry, struct amqp_unsettled, in_session);
        if (refuses(a, u, &redelivery))
            continue;
        struct awaited awaited = {(uint32_t)entry->number,
                                  is_outcome(state) ? state->descriptor : AMQP_RELEASED};
        if (needs_reason)
            reason = reason_of(u->link, state);
        needs_reason = false;
        struct slice context = slice_of(&awaited, is_settled ? 0 : sizeof awaited);
        struct request *r = amqp_link_request(a, u->link, RPC_SETTLE, context, 0);
        if (r == NULL)
            break;
        r->settle = settle_of(u, state, reason, redelivery.delay_ms);
        r->settle.is_unconfirmed = is_settled;
        u->link->needs_barrier |= is_settled;
        amqp_account_sending(a, u->link, &u->message);
        amqp_unsettled_free(u);
    }
    blob_put(reason);
}

/* --- Outcomes in transactions --- */

/* Returns the outcome in a transactional-state, or a null if there is none. */
static struct amqp_value
outcome_in(const struct amqp_value *state)
{
    struct amqp_fields f = amqp_fields_of(state);
    amqp_skip(&f, 1); /* txn-id */
    return amqp_next(&f);
}

/* Notes that the client has settled the deliveries in the range that are already in a transaction.
 * Their outcomes do not change. Returns the number of these deliveries. */
static uint64_t
settle_enlisted(const struct amqp_session *session, const uint64_t range[2])
{
    struct amqp_entry *entry;
    uint64_t count = 0;
    for (; (entry = amqp_index_from(&session->enlisted, range[0])) != NULL &&
           entry->number <= range[1];
         count++)
        amqp_unsettled_mark_settled(CONTAINER_OF(entry, struct amqp_unsettled, in_session));
    return count;
}

/* Adds the unsettled deliveries in the range to the transaction that `state` names, and returns
 * their number. If the transaction is unknown, detaches the links of the deliveries.
 *
 * A delivery is left for settle_range() to requeue in two cases. The first is that its
 * link does not support transactions. The second is that its transaction was rolled
 * back, and the client now settles it with a state that still names that
 * transaction. */
static uint64_t
enlist_range(struct amqp *a,
             struct amqp_session *session,
             const uint64_t range[2],
             const struct amqp_value *state,
             bool is_settled)
{
    struct amqp_transaction *t = amqp_transaction_find(a, amqp_transaction_id_of(state));
    const struct amqp_value outcome = outcome_in(state);
    const struct redelivery redelivery = redelivery_of(a, &outcome);
    bool needs_reason = outcome.descriptor == AMQP_REJECTED;
    struct blob *reason = NULL;
    struct amqp_entry *entry;
    uint64_t count = 0;
    for (uint64_t next = range[0];
         (entry = amqp_index_from(&session->unsettled, next)) != NULL && entry->number <= range[1];
         count++) {
        struct amqp_unsettled *u = CONTAINER_OF(entry, struct amqp_unsettled, in_session);
        next = entry->number + 1;
        if (!(u->link->options & LINK_TRANSACTIONS)) {
            amqp_transaction_fail(a, t, AMQP_NO_TRANSACTIONS_ERROR);
        } else if (refuses(a, u, &redelivery)) {
            amqp_transaction_fail(a, t, redelivery.error);
        } else if (t != NULL) {
            if (needs_reason)
                reason = reason_of(u->link, &outcome);
            needs_reason = false;
            struct settle_fields settle = settle_of(u, &outcome, reason, redelivery.delay_ms);
            u->outcome = is_outcome(&outcome) ? outcome.descriptor : AMQP_RELEASED;
            amqp_transaction_settle(a, t, u, &settle);
            session->is_transacted = true;
        } else if (u->outcome == 0 || !is_settled) {
            amqp_link_fail(a, u->link, AMQP_UNKNOWN_TRANSACTION_ERROR);
        }
    }
    blob_put(reason);
    return count;
}

/* Handles a disposition with a transactional-state. The transaction fails if the range includes a
 * delivery that has already ended, because the message may have gone to another consumer. */
static void
on_transactional(struct amqp *a,
                 struct amqp_session *session,
                 const uint64_t range[2],
                 const struct amqp_value *state,
                 bool is_settled)
{
    uint64_t found = is_settled ? settle_enlisted(session, range) : 0;
    found += enlist_range(a, session, range, state, is_settled);
    uint64_t end = min_u64(range[1] + 1, session->next_delivery);
    if (found < end - range[0] && range[0] < session->dropped_end && end > session->dropped_first)
        amqp_transaction_fail(a, amqp_transaction_find(a, amqp_transaction_id_of(state)),
                              amqp_error_of(FAILURE_DELIVERY_ENDED));
}

/* --- Dispositions and replies --- */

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
    bool is_transactional = state.descriptor == AMQP_TRANSACTIONAL_STATE;
    const struct amqp_value outcome = is_transactional ? outcome_in(&state) : state;
    if (!is_settled && (outcome.type == AMQP_NULL || outcome.descriptor == AMQP_RECEIVED))
        return; /* The client has no outcome yet. */
    /* Delivery ids wrap around, so the id in `first` refers to the most recent delivery
     * that had this id. */
    uint32_t age = (uint32_t)session->next_delivery - first;
    bool is_backwards = last < first && last - first > INT32_MAX;
    if (age > session->next_delivery || is_backwards)
        return;
    uint64_t from = session->next_delivery - age;
    const uint64_t range[2] = {from, from + (last - first)};
    if (a->settling_end == 0 && is_transactional)
        on_transactional(a, session, range, &state, is_settled);
    if (a->settling_end == 0 && is_settled)
        (void)settle_enlisted(session, range);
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
