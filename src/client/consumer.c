/* Maintains a consumer's session (holdfast-protocol(7), "Sessions") on the connection's
 * thread. That thread receives messages, sends verdicts (acks and nacks), adjusts the
 * capacity (the limit of in-flight messages) and cancels handlers. It never waits for a
 * handler.
 *
 * A consumer finishes in these steps:
 *
 * 1. It lowers its capacity to 0, and returns the messages that no handler has started.
 * 2. It waits for the running handlers, and for the application to settle the
 *    messages for which a handler returned HOLDFAST_KEEP.
 * 3. If it was stopped and the grace period ends first, it cancels the remaining
 *    messages and requeues them.
 * 4. It sends the logout immediately after the last verdict. */
#include "client/consumer.h"

#include "base/now.h"
#include "base/text/text.h"
#include "rpc/error.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* The session is abandoned if resuming is rejected for this long. */
#define RESUME_MS            5000
#define SEND_INTERVAL_MAX_MS 5000

static struct holdfast_consumer *
consumer_of(struct connection *l)
{
    return CONTAINER_OF(l, struct holdfast_consumer, connection);
}

static bool
is_copy(const struct holdfast_consumer *c)
{
    return c->connection.client->options.is_copy;
}

/* Returns the time by which the handlers must finish, or CLIENT_NEVER if neither the
 * consumer nor its client has been stopped. */
static uint64_t
stop_by_ms(const struct holdfast_consumer *c)
{
    uint64_t grace_by_ms = c->connection.client->grace_by_ms;
    return MIN(c->stop_by_ms, grace_by_ms);
}

/* Returns the number of messages that the option max_messages still allows. */
static uint64_t
messages_left(const struct holdfast_consumer *c)
{
    return c->options.max_messages != 0 ? c->options.max_messages - c->started : UINT32_MAX;
}

static bool
is_finishing(const struct holdfast_consumer *c)
{
    return stop_by_ms(c) != CLIENT_NEVER || c->has_idled_out || messages_left(c) == 0;
}

/* Returns true unless d was cancelled. A withdrawn job stays active until its verdict. */
static bool
is_active(const struct client_delivery *d)
{
    return d->cancellation == HOLDFAST_NOT_CANCELLED || d->unacked != NULL;
}

/* Returns true if the consumer must wait for the application before it logs out. */
static bool
awaits_application(const struct holdfast_consumer *c)
{
    LIST_FOREACH (node, &c->deliveries) {
        const struct client_delivery *d = delivery_of_node(node);
        if (is_active(d) && (d->call != NULL || !c->options.requeues_kept))
            return true;
    }
    return false;
}

static bool
has_work(const struct holdfast_consumer *c)
{
    const size_t *count = c->unacked_set.count;
    return count[UNACKED_WAITING] + count[UNACKED_SETTLED] > 0 || awaits_application(c);
}

static bool
is_all_confirmed(const struct holdfast_consumer *c)
{
    return !has_work(c) && c->unacked_set.count[UNACKED_SENT] == 0;
}

/* --- Slots --- */

/* Returns how many more messages the consumer can accept, in addition to those that the
 * application has. A cancelled handler may hang and block its thread, so it counts as
 * batch_size messages. If all handlers are cancelled, the prefetch slots are omitted,
 * because no thread may become free to process them. */
static uint64_t
free_slots(const struct holdfast_consumer *c)
{
    const struct holdfast_consume_options *o = &c->options;
    uint64_t slots = (uint64_t)o->concurrency * o->batch_size;
    uint64_t occupied = c->delivery_count + c->unused_batch_slots;
    if (c->cancelled_calls < o->concurrency)
        slots += o->prefetch;
    return MIN(slots - MIN(slots, occupied), messages_left(c));
}

uint64_t
consumer_startable(const struct holdfast_consumer *c)
{
    /* In copy mode (broadcast without storage), messages cannot be requeued. A
     * finishing consumer therefore still handles those that have arrived. */
    if (is_finishing(c) && !is_copy(c))
        return 0;
    /* Once the server has confirmed a hold, it sends nothing until the hold ends. */
    return c->unacked_set.holds > 0 ? 0 : free_slots(c);
}

/* Returns the limit of in-flight messages to request from the server. The messages that
 * the application has not settled are still in flight, so they are added to the free
 * slots. */
static uint64_t
wanted_capacity(const struct holdfast_consumer *c)
{
    if (is_finishing(c) || c->is_overfull)
        return 0;
    return free_slots(c) + c->unacked_set.count[UNACKED_HANDLING];
}

/* Pauses reading from the socket while the consumer cannot accept another message. This
 * is the only flow control in copy mode, which has no acks. */
static void
limit_copy_input(struct holdfast_consumer *c)
{
    struct connection *l = &c->connection;
    bool was_full = l->is_full;
    if (messages_left(c) == 0)
        unacked_set_forget_all(&c->unacked_set, UNACKED_WAITING);
    l->is_full = c->unacked_set.count[UNACKED_WAITING] >= MAX(free_slots(c), 1);
    if (was_full && !l->is_full)
        /* poll() cannot detect input that is already buffered in user space. */
        connection_wake(l);
}

/* Requeues the messages that have arrived but have no free slot, newest first.
 *
 * The server delivers too many messages if a request to lower the capacity is still in
 * transit. It also does so if, during an outage, it removed a message that a handler
 * still has. In that case the server considers the slot free, and would redeliver a
 * requeued message immediately. The consumer therefore requests a capacity of 0 until
 * it has a free slot. */
static void
return_excess(struct holdfast_consumer *c)
{
    struct unacked_set *set = &c->unacked_set;
    uint64_t startable = consumer_startable(c);
    if (set->count[UNACKED_WAITING] != startable)
        c->is_overfull = set->count[UNACKED_WAITING] > startable;
    while (set->count[UNACKED_WAITING] > startable) {
        struct unacked *x = unacked_set_last(set, UNACKED_WAITING);
        x->verdict = VERDICT_UNSEEN;
        unacked_set_move(set, x, UNACKED_SETTLED);
    }
}

/* --- Settling and cancelling --- */

/* Unlinks d from its entry in the set of unacked messages, and returns that entry.
 * Returns NULL if the message was already settled or cancelled. */
static struct unacked *
detach(struct client_delivery *d)
{
    struct unacked *x = d->unacked;
    d->unacked = NULL;
    if (x != NULL)
        x->delivery = NULL;
    return x;
}

void
consumer_settle(struct holdfast_consumer *c,
                struct client_delivery *d,
                enum unacked_verdict verdict,
                const struct nack_details *details)
{
    struct unacked *x = detach(d);
    if (x == NULL)
        return;
    x->verdict = verdict;
    if (details != NULL)
        x->details = *details;
    x->is_holding = verdict == VERDICT_RETRY && x->details.holds_queue;
    c->unacked_set.holds += x->is_holding;
    if (is_copy(c))
        unacked_set_forget(&c->unacked_set, x);
    else
        unacked_set_move(&c->unacked_set, x, UNACKED_SETTLED);
}

void
consumer_release_kept(struct holdfast_consumer *c, struct client_delivery *d)
{
    if (c->options.requeues_kept && d->call == NULL && d->cancellation != HOLDFAST_NOT_CANCELLED)
        consumer_settle(c, d, VERDICT_REQUEUE, NULL);
}

/* Signals the handler to stop. */
static void
signal_handler(struct holdfast_consumer *c,
               struct client_delivery *d,
               enum holdfast_cancellation cause)
{
    if (d->cancellation != HOLDFAST_NOT_CANCELLED)
        return;
    d->cancellation = cause;
    if (d->call != NULL && !d->call->is_cancelled) {
        d->call->is_cancelled = true;
        c->cancelled_calls++;
        c->unused_batch_slots += c->options.batch_size - d->call->count;
    }
    (void)pthread_cond_broadcast(&c->connection.client->cancelled);
}

/* Signals the handler to stop. If the message is still unsettled, the consumer forgets
 * it without sending a verdict. */
static void
cancel(struct holdfast_consumer *c, struct client_delivery *d, enum holdfast_cancellation cause)
{
    struct unacked *x = detach(d);
    if (x != NULL)
        unacked_set_forget(&c->unacked_set, x);
    signal_handler(c, d, cause);
}

static void
cancel_all(struct holdfast_consumer *c, enum holdfast_cancellation cause)
{
    unacked_set_forget_all(&c->unacked_set, UNACKED_WAITING);
    LIST_FOREACH (node, &c->deliveries)
        cancel(c, delivery_of_node(node), cause);
}

/* Cancels all messages that were passed to handlers, and requeues those that are not
 * settled yet. Returns the number of requeued messages. */
static size_t
requeue_all(struct holdfast_consumer *c)
{
    size_t count = c->unacked_set.count[UNACKED_HANDLING];
    LIST_FOREACH (node, &c->deliveries)
        consumer_settle(c, delivery_of_node(node), VERDICT_REQUEUE, NULL);
    cancel_all(c, HOLDFAST_CANCEL_SHUTDOWN);
    return count;
}

/* Returns the oldest delivery that is active, or NULL. All deliveries have the
 * same timeout, so the oldest one expires first. */
static struct client_delivery *
oldest_active(const struct holdfast_consumer *c)
{
    LIST_FOREACH (node, &c->deliveries)
        if (is_active(delivery_of_node(node)))
            return delivery_of_node(node);
    return NULL;
}

/* Cancels and retries the messages whose handler timeout has expired. Returns the next
 * deadline. */
static uint64_t
expire_handlers(struct holdfast_consumer *c, uint64_t now_ms)
{
    struct client_delivery *d;
    /* Each iteration cancels one delivery. The search restarts at the head of the list,
     * because the list can change while connection_log() releases the lock. */
    while ((d = oldest_active(c)) != NULL && now_ms >= d->deadline_ms) {
        struct nack_details details = {.has_delay = false};
        bool is_unsettled = d->unacked != NULL && d->cancellation == HOLDFAST_NOT_CANCELLED;
        (void)snprintf(details.reason, sizeof details.reason,
                       "Timeout: the handler did not finish within %g s",
                       (double)c->options.timeout_ms / 1000);
        consumer_settle(c, d, VERDICT_RETRY, &details);
        cancel(c, d, HOLDFAST_CANCEL_TIMEOUT);
        if (is_unsettled)
            connection_log(&c->connection, HOLDFAST_ERROR, "message %s will be retried: %s", d->id,
                           details.reason);
    }
    return d != NULL ? d->deadline_ms : CLIENT_NEVER;
}

/* Ends the connection's thread and the handler threads. */
static void
end_consumer(struct holdfast_consumer *c, enum holdfast_cancellation cause)
{
    cancel_all(c, cause);
    c->connection.is_over = true;
    (void)pthread_cond_broadcast(&c->work);
}

/* --- The session --- */

static void
put_login_cb(struct connection *l, struct json_writer *w)
{
    struct holdfast_consumer *c = consumer_of(l);
    if (is_copy(c))
        return;
    c->capacity = wanted_capacity(c);
    json_put_u64(w, "capacity", c->capacity);
    json_put_bool(w, "unconfirmedacks", true);
    json_put_bool(w, "settleswithdrawn", true);
    if (c->session[0] != '\0') {
        json_put_string(w, "sessionid", c->session);
        json_put_bool(w, "replay", true);
    }
}

/* Sends the desired capacity, which is the limit of in-flight messages. The request has
 * a "context" member, which the server echoes. That distinguishes its reply from the
 * replies to acks and other verdicts. */
static void
send_capacity(struct holdfast_consumer *c)
{
    char text[64];
    c->capacity = wanted_capacity(c);
    c->capacity_requests++;
    (void)snprintf(text, sizeof text, "{\"capacity\":%llu,\"context\":\"capacity\"}",
                   (unsigned long long)c->capacity);
    connection_request(&c->connection, slice_from_text(text));
}

static void
send_logout(struct holdfast_consumer *c)
{
    c->has_logged_out = true;
    connection_request(&c->connection, slice_from_text("{\"logout\":true,\"context\":\"logout\"}"));
}

/* Handles a rejected resume. The rejection is temporary if the server still considers
 * the old connection open. It is permanent if the session has expired, or if the reply
 * to an earlier resume was lost along with the new session id. A session that never
 * received a message was probably not saved, so it is abandoned immediately. */
static void
handle_rejected_resume(struct holdfast_consumer *c)
{
    struct holdfast_error reason;
    uint64_t now = now_monotonic_ms();
    if (c->refused_ms == 0)
        c->refused_ms = now;
    if (c->has_received && now < c->refused_ms + RESUME_MS)
        return;
    c->session[0] = '\0';
    if (!c->has_received)
        return;
    c->has_received = false;
    cancel_all(c, HOLDFAST_CANCEL_SESSION_LOST);
    unacked_set_forget_all(&c->unacked_set, UNACKED_SETTLED);
    (void)client_fail(&reason, FAILURE_SESSION,
                      "the session cannot be resumed: its in-flight messages will be "
                      "redelivered, possibly to other consumers");
    connection_notify(&c->connection, HOLDFAST_SESSION_LOST, &reason);
}

/* Returns a queue setting from the reply to a login, or 0 if it is absent. */
static uint64_t
read_setting(const struct fields *reply, const char *name)
{
    struct fields settings;
    const struct slice *raw = fields_find(reply, "settings", JSON_OBJECT);
    return raw != NULL && fields_parse(&settings, *raw)
               ? MIN(fields_number(&settings, name), UINT32_MAX)
               : 0;
}

/* Returns the longest time for which the consumer may send nothing. */
static uint64_t
send_interval_ms(const struct fields *reply)
{
    uint64_t secs = read_setting(reply, "consumer-timeout-secs");
    return secs != 0 ? MIN(secs * 1000 / 3, SEND_INTERVAL_MAX_MS) : SEND_INTERVAL_MAX_MS;
}

/* Revokes the unsettled messages that the server took back while there was no connection to report
 * that on. The server must have resent all others. */
static void
revoke_not_resent(struct holdfast_consumer *c)
{
    size_t count = 0;
    for (enum unacked_state state = UNACKED_WAITING; state <= UNACKED_HANDLING; state++) {
        LIST_FOREACH_SAFE (node, &c->unacked_set.in[state]) {
            struct unacked *x = CONTAINER_OF(node, struct unacked, in_state);
            if (!x->awaits_resend)
                continue;
            count += state == UNACKED_HANDLING;
            if (state == UNACKED_HANDLING)
                cancel(c, x->delivery, HOLDFAST_CANCEL_REVOKED);
            else
                unacked_set_forget(&c->unacked_set, x);
        }
    }
    if (count > 0)
        connection_log(&c->connection, HOLDFAST_WARNING,
                       "%zu %s cancelled: the delivery ended while the consumer was reconnecting",
                       count, count == 1 ? "message was" : "messages were");
}

static void
await_resends(struct holdfast_consumer *c, const struct fields *reply)
{
    c->resends_left = fields_number(reply, "resent");
    if (fields_find(reply, "resent", JSON_NUMBER) == NULL)
        return; /* The session is new, or the leader has revoked none of its messages. */
    for (enum unacked_state state = UNACKED_WAITING; state <= UNACKED_HANDLING; state++)
        LIST_FOREACH (node, &c->unacked_set.in[state])
            CONTAINER_OF(node, struct unacked, in_state)->awaits_resend = true;
    if (c->resends_left == 0)
        revoke_not_resent(c);
}

static void
handle_login_cb(struct connection *l, const struct fields *reply)
{
    struct holdfast_consumer *c = consumer_of(l);
    uint64_t code = fields_number(reply, "code");
    if (code == FAILURE_SESSION)
        handle_rejected_resume(c);
    if (code != 0)
        return;
    (void)fields_copy(reply, "sessionid", c->session, sizeof c->session);
    l->send_interval_ms = send_interval_ms(reply);
    c->ack_timeout_secs = read_setting(reply, "ack-timeout-secs");
    c->refused_ms = 0;
    c->busy_ms = now_monotonic_ms();
    c->is_catching_up = !is_copy(c) && c->has_received;
    if (c->is_catching_up)
        /* The reply to this request arrives after the redelivered messages, and so
         * marks their end. */
        send_capacity(c);
    await_resends(c, reply);
}

static void
lost_cb(struct connection *l, uint16_t close_code)
{
    struct holdfast_consumer *c = consumer_of(l);
    (void)close_code;
    unacked_set_requeue_sent(&c->unacked_set);
    c->capacity_requests = 0;
    c->has_logged_out = false;
}

static void
fail_cb(struct connection *l, const struct holdfast_error *reason)
{
    struct holdfast_consumer *c = consumer_of(l);
    c->error = *reason;
    end_consumer(c, HOLDFAST_CANCEL_SESSION_LOST);
}

/* Requeues the remaining messages after the grace period. Ends the consumer if the
 * server has not confirmed all verdicts by give_up_ms. */
static void
end_grace_period(struct holdfast_consumer *c, uint64_t now_ms, uint64_t give_up_ms)
{
    struct connection *l = &c->connection;
    size_t count = requeue_all(c);
    if (count > 0 && !is_copy(c))
        connection_log(l, HOLDFAST_WARNING,
                       "the grace period has ended, so %zu unfinished %s requeued", count,
                       count == 1 ? "message is" : "messages are");
    if (now_ms < give_up_ms)
        return;
    /* Only the reply to the logout confirms that the acks have reached the disks. */
    if ((!is_all_confirmed(c) || c->has_logged_out) && c->error.code == 0) {
        l->client->has_left_undone = true;
        (void)client_fail(&c->error, HOLDFAST_TIMEOUT,
                          "the close timeout expired: messages without a confirmed ack "
                          "will be redelivered");
    }
    if (l->is_logged_in && !c->has_logged_out && !is_copy(c))
        send_logout(c);
    end_consumer(c, HOLDFAST_CANCEL_SHUTDOWN);
}

/* Enforces idle_timeout_ms, and returns the time of the next check. */
static uint64_t
check_idle(struct holdfast_consumer *c, uint64_t now_ms)
{
    uint64_t idle_at_ms = c->busy_ms + c->options.idle_timeout_ms;
    if (c->options.idle_timeout_ms == 0 || !c->connection.is_logged_in || !is_all_confirmed(c))
        return CLIENT_NEVER;
    c->has_idled_out |= now_ms >= idle_at_ms;
    return c->has_idled_out ? CLIENT_NEVER : idle_at_ms;
}

static uint64_t
tick_cb(struct connection *l, uint64_t now_ms)
{
    struct holdfast_consumer *c = consumer_of(l);
    if (l->is_over)
        return CLIENT_NEVER;
    uint64_t handler_ms = expire_handlers(c, now_ms);
    uint64_t idle_ms = check_idle(c, now_ms);
    uint64_t stop_ms = stop_by_ms(c);
    if (is_copy(c))
        limit_copy_input(c);
    else
        return_excess(c);
    if (now_ms >= stop_ms) {
        stop_ms += l->client->options.close_timeout_ms;
        end_grace_period(c, now_ms, stop_ms);
    }
    if (is_finishing(c) && !has_work(c))
        /* Unsettled messages remain here only if the option requeues_kept is set. */
        (void)requeue_all(c);
    /* Do not reconnect only to log out. */
    if (is_finishing(c) && is_all_confirmed(c) && (l->ws == NULL || is_copy(c)))
        end_consumer(c, HOLDFAST_CANCEL_SHUTDOWN);
    return MIN(MIN(handler_ms, idle_ms), stop_ms);
}

/* --- Messages and verdicts --- */

static bool
is_plain_ack(const struct unacked *x)
{
    return x != NULL && x->verdict == VERDICT_ACK && x->atomic_ack == NULL;
}

/* Sends one batch of acks for messages that the application has settled
 * (UNACKED_SETTLED), starting with x, the oldest of them. The batch ends when it is
 * full, or before a message that needs a nack or an atomic ack. */
static void
send_acks(struct holdfast_consumer *c, struct unacked *x)
{
    struct bytes batch = {0};
    client_batch_begin(&batch, CLIENT_BATCH_ACKS);
    for (size_t count = 1; x != NULL; count++) {
        client_batch_put_ack(&batch, x->id);
        client_batch_set_count(&batch, count);
        unacked_set_move(&c->unacked_set, x, UNACKED_SENT);
        struct unacked *next = unacked_set_first(&c->unacked_set, UNACKED_SETTLED);
        x->ends_request = !is_plain_ack(next) || count == CLIENT_BATCH_MAX_ENTRIES;
        x = x->ends_request ? NULL : next;
    }
    connection_request_batch(&c->connection, &batch);
    bytes_fini(&batch);
}

static void
send_nack(struct holdfast_consumer *c, struct unacked *x)
{
    struct bytes text = {0};
    struct json_writer w;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    json_put_string(&w, "id", x->id);
    json_put_u64(&w, "ack", 0);
    if (x->verdict == VERDICT_RETRY && x->details.has_delay)
        json_put_u64(&w, x->details.is_snooze ? "snooze" : "retry", x->details.delay_secs);
    else if (x->verdict == VERDICT_RETRY)
        json_put_bool(&w, "retry", true);
    else if (x->verdict == VERDICT_REQUEUE)
        json_put_bool(&w, "requeue", true);
    else if (x->verdict == VERDICT_UNSEEN)
        json_put_bool(&w, "unseen", true);
    if (x->is_holding)
        json_put_bool(&w, "hold", true);
    if (x->details.reason[0] != '\0')
        json_put_string(&w, "reason", x->details.reason);
    json_object_end(&w);
    connection_request(&c->connection, slice_of(text.data, text.size));
    bytes_fini(&text);
    x->ends_request = true;
    unacked_set_move(&c->unacked_set, x, UNACKED_SENT);
}

/* Completes the atomic ack (struct atomic_ack) that includes the message x. x must be
 * the first message in its state's list. `error` is NULL if the request succeeded. A
 * rejected request leaves its messages in flight, so the library retries them as if
 * their handler had failed. */
static void
end_atomic_ack(struct holdfast_consumer *c, struct unacked *x, const struct holdfast_error *error)
{
    struct nack_details details = {.has_delay = false};
    char id[HOLDFAST_ID_SIZE];
    memcpy(id, x->id, sizeof id);
    if (error != NULL) {
        struct slice reason = utf8_prefix(slice_from_text(error->reason), 200);
        (void)snprintf(details.reason, sizeof details.reason,
                       "ack and publish failed with code %d: %.*s", error->code, (int)reason.size,
                       (const char *)reason.data);
    }
    unacked_set_end_atomic_ack(&c->unacked_set, x, error != NULL ? &details : NULL);
    /* FAILURE_DELIVERY_ENDED is not worth logging. It means that the server has revoked
     * a message, or that the library has resent a request that had already
     * succeeded. */
    if (error != NULL && error->code != FAILURE_DELIVERY_ENDED)
        connection_log(&c->connection, HOLDFAST_ERROR, "message %s will be retried: %s", id,
                       details.reason);
}

/* Sends the atomic ack (struct atomic_ack) that includes x, the oldest message in the
 * state UNACKED_SETTLED. It is safe to resend the request after the session is resumed.
 * If the request has already taken effect, its messages are no longer in flight, so the
 * server publishes nothing. */
static void
send_atomic_ack(struct holdfast_consumer *c, struct unacked *x)
{
    struct unacked_set *set = &c->unacked_set;
    const struct atomic_ack *ack = x->atomic_ack;
    if (ack->request.size > LIMIT_EXTENDED_FRAME_BYTES) {
        struct holdfast_error error;
        (void)client_fail(&error, FAILURE_TRANSACTION_SIZE,
                          "the request has %zu bytes, but the limit is %u", ack->request.size,
                          LIMIT_EXTENDED_FRAME_BYTES);
        end_atomic_ack(c, x, &error);
        return;
    }
    connection_request(&c->connection, slice_of(ack->request.data, ack->request.size));
    for (size_t i = 0; i < ack->references; i++)
        unacked_set_move(set, unacked_set_first(set, UNACKED_SETTLED), UNACKED_SENT);
}

/* Returns true if a pending reply can require another verdict. A failed rejection is replaced by
 * an ack, and a failed atomic ack by a retry. */
static bool
may_settle_again(const struct holdfast_consumer *c)
{
    LIST_FOREACH (node, &c->unacked_set.in[UNACKED_SENT]) {
        const struct unacked *x = CONTAINER_OF(node, struct unacked, in_state);
        if (x->verdict == VERDICT_REJECT || x->atomic_ack != NULL)
            return true;
    }
    return false;
}

static void
feed_cb(struct connection *l)
{
    struct holdfast_consumer *c = consumer_of(l);
    if (is_copy(c) || c->is_catching_up || c->has_logged_out)
        return;
    /* Send the capacity first. Otherwise the server could respond to an ack or nack
     * with a new message for which the consumer has no free slot. */
    if (c->capacity != wanted_capacity(c))
        send_capacity(c);
    while (c->unacked_set.count[UNACKED_SETTLED] > 0) {
        struct unacked *x = unacked_set_first(&c->unacked_set, UNACKED_SETTLED);
        if (x->atomic_ack != NULL)
            send_atomic_ack(c, x);
        else if (x->verdict == VERDICT_ACK)
            send_acks(c, x);
        else
            send_nack(c, x);
    }
    /* Messages can arrive until the server has confirmed the capacity of 0. They are
     * returned as unseen first, because a logout would increase the delivery counts of
     * all in-flight messages. */
    if (is_finishing(c) && c->capacity == 0 && c->capacity_requests == 0 &&
        c->unacked_set.count[UNACKED_HANDLING] == 0 && !has_work(c) && !may_settle_again(c))
        send_logout(c);
}

/* Stops the consumer if `error` is an unexpected result of a request. */
static void
check_result(struct holdfast_consumer *c, const struct holdfast_error *error)
{
    /* FAILURE_NO_MESSAGE is not an error here. It means that an earlier ack or other
     * verdict for the message succeeded, or that the message was removed. */
    if (error->code == 0 || error->code == FAILURE_NO_MESSAGE || error->code == FAILURE_NACK)
        return;
    c->error = *error;
    c->stop_by_ms = MIN(c->stop_by_ms, now_monotonic_ms());
    connection_log(&c->connection, HOLDFAST_ERROR,
                   "the subscriber stops, because a request failed: %s", error->reason);
}

/* Applies the server's result `code` to the oldest message whose ack or nack is
 * awaiting a reply (UNACKED_SENT). Such a message must exist. One request can settle
 * several messages. Returns true if this message was the last one in its request. */
static bool
finish_oldest(struct holdfast_consumer *c, int code)
{
    bool ends_request = unacked_set_first(&c->unacked_set, UNACKED_SENT)->ends_request;
    unacked_set_handle_reply(&c->unacked_set, code);
    return ends_request;
}

static bool
handle_reply(struct holdfast_consumer *c, const struct fields *reply)
{
    struct holdfast_error error = {.code = 0};
    const struct slice *context = fields_find(reply, "context", JSON_STRING);
    int code = connection_read_refusal(reply, &error);
    if (context != NULL && slice_equal(*context, slice_from_text("logout"))) {
        end_consumer(c, HOLDFAST_CANCEL_SHUTDOWN);
        return true;
    }
    struct unacked *oldest = unacked_set_first(&c->unacked_set, UNACKED_SENT);
    if (context == NULL && oldest != NULL && oldest->atomic_ack != NULL) {
        c->busy_ms = now_monotonic_ms();
        end_atomic_ack(c, oldest, code != 0 ? &error : NULL);
        return true;
    }
    size_t expected = context != NULL ? c->capacity_requests : c->unacked_set.count[UNACKED_SENT];
    if (expected == 0 || connection_is_retryable(code))
        return false;
    if (context != NULL) {
        c->capacity_requests--;
        c->is_catching_up = false;
    } else {
        if (oldest->is_holding)
            return_excess(c); /* These messages were sent before the hold began. */
        if (code == 0 && oldest->is_holding && fields_find(reply, "held", JSON_TRUE) == NULL)
            connection_log(&c->connection, HOLDFAST_ERROR,
                           "message %s was snoozed, but its queue was not held: upgrade all nodes, "
                           "and raise the format version",
                           oldest->id);
        while (!finish_oldest(c, code))
            ; /* The failure of a whole batch applies to each of its acks. */
        c->busy_ms = now_monotonic_ms();
    }
    check_result(c, &error);
    return true;
}

static bool
handle_ack_results(struct holdfast_consumer *c, struct client_batch *batch)
{
    if (!is_plain_ack(unacked_set_first(&c->unacked_set, UNACKED_SENT)))
        return false;
    c->busy_ms = now_monotonic_ms();
    for (size_t left = batch->count; left > 0; left--) {
        struct holdfast_error error;
        int code = read_u16(&batch->entries);
        if (batch->entries.bad || connection_is_retryable(code))
            return false;
        bool ends_request = finish_oldest(c, code);
        if (code != 0) {
            (void)client_fail(&error, code, "the server rejected an ack");
            check_result(c, &error);
        }
        if (ends_request)
            return left == 1;
    }
    return false; /* The reply has fewer entries than the request. */
}

static bool
handle_deliveries(struct holdfast_consumer *c, struct client_batch *batch)
{
    uint64_t now = now_monotonic_ms();
    c->has_received = true;
    for (size_t left = batch->count; left > 0; left--) {
        struct client_batch_delivery d;
        if (!client_batch_read_delivery(&batch->entries, &d))
            return false;
        unacked_set_add(&c->unacked_set, d.id, d.deliveries, d.entry, now);
        if (c->resends_left > 0 && --c->resends_left == 0)
            revoke_not_resent(c);
    }
    return c->unacked_set.count[UNACKED_WAITING] <= 2 * LIMIT_CAPACITY;
}

/* Handles a delivery that arrives as a JSON frame. The server sends such frames only in
 * copy mode (broadcast without storage), and otherwise sends batches. */
static bool
handle_copy(struct holdfast_consumer *c, const struct fields *frame)
{
    if (!is_copy(c))
        return false;
    c->has_received = true;
    if (is_finishing(c))
        return true;
    unacked_set_add(&c->unacked_set, "", 1, frame->text, now_monotonic_ms());
    limit_copy_input(c);
    return c->unacked_set.count[UNACKED_WAITING] <= 2 * LIMIT_CAPACITY;
}

/* Handles the notice that a job was replaced or cancelled, which the server can repeat. The job
 * counts as running until its verdict, so it is released at once unless a handler has it. */
static void
handle_withdrawal(struct holdfast_consumer *c, const char *id)
{
    struct unacked *x = unacked_set_find(&c->unacked_set, id);
    if (x == NULL) {
        unacked_set_add_unseen(&c->unacked_set, id);
        return;
    }
    bool is_new =
        x->state == UNACKED_HANDLING && x->delivery->cancellation == HOLDFAST_NOT_CANCELLED;
    unacked_forget_again(x);
    if (x->state == UNACKED_WAITING) {
        x->verdict = VERDICT_UNSEEN;
        unacked_set_move(&c->unacked_set, x, UNACKED_SETTLED);
    } else if (is_new) {
        signal_handler(c, x->delivery, HOLDFAST_CANCEL_REVOKED);
        consumer_release_kept(c, x->delivery);
    }
    bool is_resend = x->awaits_resend;
    x->awaits_resend = false;
    if (is_resend && c->resends_left > 0 && --c->resends_left == 0)
        revoke_not_resent(c);
    if (is_new)
        connection_log(&c->connection, HOLDFAST_WARNING,
                       "message %s was cancelled: its job was replaced or cancelled", id);
}

/* Handles a revocation, with which the server takes back an in-flight message, and
 * ignores any other frame. If an ack or nack for the message is already queued, it is
 * still sent, and the resulting error is ignored. */
static void
handle_revocation(struct holdfast_consumer *c, const struct fields *frame)
{
    char id[HOLDFAST_ID_SIZE];
    bool is_timeout = fields_find(frame, "timedout", JSON_TRUE) != NULL;
    bool is_removed = fields_find(frame, "deleted", JSON_TRUE) != NULL ||
                      fields_find(frame, "movedtodlq", JSON_TRUE) != NULL;
    if ((!is_timeout && !is_removed) || !fields_copy(frame, "id", id, sizeof id))
        return;
    struct unacked *x = unacked_set_find(&c->unacked_set, id);
    if (fields_find(frame, "withdrawn", JSON_TRUE) != NULL) {
        handle_withdrawal(c, id);
    } else if (x != NULL && x->state == UNACKED_WAITING) {
        unacked_set_forget(&c->unacked_set, x);
    } else if (x != NULL && x->state == UNACKED_HANDLING) {
        cancel(c, x->delivery, HOLDFAST_CANCEL_REVOKED);
        connection_log(&c->connection, HOLDFAST_WARNING, "message %s was cancelled: %s", id,
                       is_timeout ? "the queue's ack-timeout-secs has expired"
                                  : "it was deleted or dead-lettered");
    }
}

static bool
handle_frame_cb(struct connection *l, const struct fields *frame)
{
    struct holdfast_consumer *c = consumer_of(l);
    bool is_valid = true;
    if (fields_find(frame, "status", JSON_STRING) != NULL)
        is_valid = handle_reply(c, frame);
    else if (fields_find(frame, "body", JSON_STRING) != NULL)
        is_valid = handle_copy(c, frame);
    else
        handle_revocation(c, frame);
    if (c->unacked_set.count[UNACKED_WAITING] > 0)
        (void)pthread_cond_signal(&c->work);
    return is_valid;
}

static bool
handle_batch_cb(struct connection *l, struct client_batch *batch)
{
    struct holdfast_consumer *c = consumer_of(l);
    bool is_valid = false;
    if (batch->kind == CLIENT_BATCH_DELIVERIES)
        is_valid = handle_deliveries(c, batch);
    else if (batch->kind == CLIENT_BATCH_ACK_RESULTS)
        is_valid = handle_ack_results(c, batch);
    if (c->unacked_set.count[UNACKED_WAITING] > 0)
        (void)pthread_cond_signal(&c->work);
    return is_valid;
}

const struct connection_role CONSUMER_ROLE = {
    .name = "subscriber",
    .handles_stop = true,
    .tick_cb = tick_cb,
    .put_login_cb = put_login_cb,
    .handle_login_cb = handle_login_cb,
    .feed_cb = feed_cb,
    .handle_frame_cb = handle_frame_cb,
    .handle_batch_cb = handle_batch_cb,
    .lost_cb = lost_cb,
    .fail_cb = fail_cb,
};
