/* Assigns messages to consumers and emits them, which means that their deliveries are
 * queued for the connection. An assigned message joins the consumer's unacked list, in
 * which consumer->next_emit is the first message that is not emitted yet. A consumer
 * gets no new assignment until all of its messages are emitted. */
#include "broker/delivery/dispatch.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/core/outbox.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/browser.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/isolation.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/settle.h"
#include "broker/delivery/throttle.h"
#include "broker/tenant/disk_space.h"
#include "queue/backlog/backlog.h"
#include "queue/message/keys.h"
#include "queue/message/message_history.h"
#include "queue/message/origin.h"
#include "queue/message/waiting.h"
#include "queue/topic/subscription.h"

#include <assert.h>

/* How long the drain of a passive link waits for a page-in that makes no progress. */
#define DRAIN_WAIT_MS           10000
#define MEMORY_RECHECK_MS       250
/* The unsent bytes of a tenant's only presettled consumer while the cluster is contended. */
#define PRESETTLED_WINDOW_BYTES (UINT64_C(192) << 10)

struct delivery *
delivery_new(const struct client *c, struct blob *body, const struct message_fields *fields)
{
    struct delivery *d = mem_alloc(sizeof *d);
    *d = (struct delivery){
        .rpc.conn = c->id,
        .rpc.origin = c->origin,
        .rpc.kind = RPC_DELIVERY,
        .body = blob_get(body),
        .fields = *fields,
        .charge_bytes = body->size + DELIVERY_EXTRA_BYTES,
    };
    return d;
}

void
client_deliver(struct broker *b, struct client *c, struct delivery *d, uint64_t required_batch)
{
    c->delivered++;
    c->charged += d->charge_bytes;
    outbox_post(b, c, &d->rpc, required_batch);
}

static uint64_t
unsent_bytes(const struct client *c)
{
    return c->charged > c->sent ? c->charged - c->sent : 0;
}

static inline bool
may_emit(const struct consumer *consumer)
{
    const struct client *c = consumer->client;
    uint64_t unsent = unsent_bytes(c);
    uint64_t link_max = consumer->has_large_window ? LIMIT_PENDING_BYTES : LIMIT_LINK_UNSENT_BYTES;
    uint64_t max =
        c->policy->is_link ? link_max : c->lq->queue->settings[SETTING_MAX_WRITE_QUEUE_BYTES] / 2;
    return c->phase == CLIENT_OPEN && (unsent == 0 || unsent < max);
}

/* Returns true if a redelivery of m should include the delivery count, a field that the
 * base protocol (holdfast-protocol(7)) does not have. The count is included only if m
 * or its queue uses a feature beyond that protocol, such as leases or max-deliveries.
 * It is omitted if m was requeued only because its consumer's session ended. */
static bool
counts_deliveries(const struct message *m)
{
    if (m->was_retried || m->delivery.lease > 0 || m->delivery.source_queue != 0 ||
        queue_delivery_limit(m->queue) > 0)
        return true;
    for (unsigned i = 0; m->history != NULL && i < m->history->count; i++) {
        uint8_t kind = m->history->events[i].kind;
        if (kind == MSG_HISTORY_RELEASED || kind == MSG_HISTORY_DETACHED ||
            kind == MSG_HISTORY_TIMED_OUT)
            return true;
    }
    return false;
}

struct delivery *
delivery_of(const struct client *c, const struct message *m)
{
    struct delivery *d = delivery_new(c, m->body, &m->fields);
    /* The first condition spares an ordinary message the call. */
    d->is_returned = m->delivery.renewed_secs != 0 && origin_is_returned(m);
    d->id = m->id;
    d->has_id = true;
    if (!c->policy->is_basic || (m->deliveries > 1 && counts_deliveries(m)))
        d->deliveries = m->deliveries;
    /* m->history is allocated when m first returns to the queue, so it shows that an
     * earlier consumer has received m. With CLOSE_RELEASES, that consumer may have
     * seen m although the delivery did not count. */
    if (m->history != NULL && c->policy->is_link) {
        d->was_acquired = c->policy->on_close == CLOSE_RELEASES ||
                          message_own_deliveries(m) > (m->state == MESSAGE_UNACKED);
        d->shows_count =
            d->was_acquired && m->queue->settings[SETTING_MAX_DELIVERIES] != MAX_DELIVERIES_AUTO;
    }
    if (m->delivery.source_queue == 0)
        return d;
    struct dead_delivery *dead = mem_realloc(d, sizeof *dead);
    dead->delivery.has_dead_letter = true;
    dead->dead_letter = message_dead_letter_info(m);
    return &dead->delivery;
}

/* Queues the delivery of m for the consumer's connection. A durable message is sent
 * once its ASSIGN record is committed. A durability-0 message has no such record, and
 * waits only for the commit of b->volatile_batch. */
static void
emit(struct broker *b, struct consumer *consumer, struct message *m)
{
    struct client *c = consumer->client;
    client_deliver(b, c, delivery_of(c, m),
                   m->fields.durability > 0 ? consumer->assign_batch : b->volatile_batch);
    m->sent_seq = c->delivered;
    m->is_unseen = false;
}

static struct message *
next_in_flight(const struct consumer *consumer, const struct message *m)
{
    struct list_node *next = m->in_unacked.next;
    if (next == &consumer->session->unacked.head)
        return NULL;
    return CONTAINER_OF(next, struct message, in_unacked);
}

static void
emit_all(struct broker *b, struct consumer *consumer)
{
    while (consumer->next_emit != NULL && may_emit(consumer) &&
           consumer->restriction != RESTRICTION_DRAINING) {
        struct message *m = consumer->next_emit;
        consumer->next_emit = next_in_flight(consumer, m);
        if (consumer->is_replay || !m->was_sent)
            emit(b, consumer, m);
    }
    if (consumer->next_emit == NULL)
        consumer->is_replay = false;
}

/* Returns how many more messages the capacity and the credit of a connected consumer allow. */
static uint64_t
free_credit(const struct consumer *consumer)
{
    const struct session *x = consumer->session;
    const struct credit_fields *credit = &consumer->credit;
    uint64_t used = x->unacked_count + consumer->withdrawn_count;
    uint64_t count = excess_u64(consumer->stalls > 0 ? min_u64(x->capacity, 1) : x->capacity, used);
    if (!consumer->policy->is_link)
        return count;
    if (credit->window != 0)
        count = min_u64(count, excess_u64(credit->window, used));
    return min_u64(count, excess_u64(credit->limit, consumer->client->delivered));
}

/* Returns true if a connected consumer may get another message, regardless of its unsent bytes. */
static bool
wants_more(const struct consumer *consumer)
{
    return (consumer->restriction == RESTRICTION_NONE ||
            consumer->restriction == RESTRICTION_UNSENT) &&
           !consumer->is_inactive && free_credit(consumer) > 0;
}

uint64_t
dispatch_demand(const struct broker *b, const struct leader_queue *lq, uint64_t max)
{
    const struct queue *q = lq->queue;
    /* A selective consumer may have to examine more messages than its credit allows. */
    uint64_t count = selective_is_starved(lq) ? max : polls_demand(lq, max);
    for (const struct tree_node *n = tree_first(&lq->dispatch.ready_consumers);
         n != NULL && count < max; n = tree_next(n)) {
        count += free_credit(CONTAINER_OF(n, struct consumer, in_ready));
        work_charge(b, WORK_VISIT_STEPS);
    }
    /* A receive request that waits for a full reply leaves deliverable messages in the queue. */
    const struct backlog_segment *g = backlog_first_shared(q, b->clock.time_ms);
    const struct message *m = waiting_ready(q, b->clock.time_ms);
    for (unsigned i = 0; i < API_ENTRIES && count > 1 && m != NULL && !backlog_precedes(g, m);
         i++) {
        m = waiting_due(q, m, b->clock.time_ms);
        count--;
    }
    return clamp_u64(count, 1, max);
}

bool
consumer_is_ready(const struct consumer *consumer)
{
    return consumer->client != NULL && !consumer->client->is_paused &&
           !consumer->client->is_unresponsive && consumer->next_emit == NULL &&
           consumer->restriction != RESTRICTION_UNSENT && wants_more(consumer) &&
           may_emit(consumer);
}

enum consumer_limit
consumer_limit_of(const struct session *x)
{
    const struct consumer *consumer = x == NULL ? NULL : consumer_of(x);
    if (consumer == NULL || consumer->client == NULL)
        return CONSUMER_UNLIMITED;
    if (consumer->restriction == RESTRICTION_MEMORY)
        return CONSUMER_AT_MEMORY;
    if (!consumer->policy->is_link || consumer->is_inactive || consumer_is_passive(consumer) ||
        consumer->client->delivered >= consumer->credit.limit ||
        (consumer->credit.window != 0 && x->unacked_count >= consumer->credit.window))
        return CONSUMER_UNLIMITED;
    return x->unacked_count >= x->capacity ? CONSUMER_AT_COUNT : CONSUMER_UNLIMITED;
}

void
client_report_drained(struct broker *b, struct client *c, uint64_t drain, enum failure code)
{
    struct drained *drained = mem_alloc(sizeof *drained);
    *drained = (struct drained){{.conn = c->id, .kind = RPC_DRAINED}, drain, (uint16_t)code, 0};
    /* A browser reads the queue, and a passive link reports its length. Any other drain promises
     * nothing about the messages that it has not delivered. */
    bool is_read = c->link_options & (LINK_IS_BROWSER | LINK_IS_PASSIVE);
    if (c->link_options & LINK_IS_PASSIVE)
        drained->ready_count = delays_count_ready(b, c->lq) + queue_lag(b->state, c->lq->queue);
    outbox_post(b, c, &drained->rpc, is_read ? batch_required_for_read(b) : BATCH_NONE);
}

/* Completes an AMQP drain and discards the remaining credit. */
static void
end_drain(struct broker *b, struct consumer *consumer, enum failure code)
{
    client_report_drained(b, consumer->client, consumer->credit.drain, code);
    consumer->credit = (struct credit_fields){0};
    list_remove(&consumer->in_draining);
}

static void
set_congested(const struct broker *b, struct consumer *consumer, bool is_congested)
{
    if (is_congested) {
        consumer->congested_ms = b->clock.mono_ms;
        list_push_back(&consumer->lq->dispatch.congested, &consumer->in_congested);
    } else {
        list_remove(&consumer->in_congested);
    }
}

void
consumer_update(struct broker *b, struct consumer *consumer)
{
    if (consumer->restriction == RESTRICTION_DRAINING || consumer->restriction == RESTRICTION_SOLO)
        isolation_update(b, consumer);
    if (consumer->client != NULL)
        emit_all(b, consumer);
    if (list_is_linked(&consumer->in_draining) && !wants_more(consumer))
        end_drain(b, consumer, 0);
    bool has_capacity = consumer_is_ready(consumer);
    bool is_congested = !has_capacity && consumer->client != NULL &&
                        !consumer->client->is_unresponsive && wants_more(consumer);
    if (is_congested != list_is_linked(&consumer->in_congested))
        set_congested(b, consumer, is_congested);
    if (consumer->selective != NULL) {
        selective_update(b, consumer, has_capacity);
        return;
    }
    if (has_capacity == tree_is_linked(&consumer->in_ready))
        return;
    if (has_capacity)
        tree_insert(&consumer->lq->dispatch.ready_consumers, &consumer->in_ready);
    else
        tree_remove(&consumer->lq->dispatch.ready_consumers, &consumer->in_ready);
}

/* Removes the consumer from the ready consumers, so that the values by which they are sorted can
 * change. The caller must call consumer_update(). */
static void
unlink_ready(struct consumer *consumer)
{
    if (tree_is_linked(&consumer->in_ready))
        tree_remove(&consumer->lq->dispatch.ready_consumers, &consumer->in_ready);
}

void
consumer_set_stalls(struct consumer *consumer, uint8_t stalls)
{
    unlink_ready(consumer);
    consumer->stalls = stalls;
}

void
consumer_unrestrict(struct broker *b, struct consumer *consumer)
{
    /* A message that is suspected of crashing consumers may have been waiting, unsent,
     * for this consumer to settle its other messages (broker/delivery/isolation.h). Such a
     * message can be sent now, so its ack timeout starts now. */
    if (consumer->restriction == RESTRICTION_DRAINING && consumer->next_emit != NULL)
        ack_timeout_start(b, consumer->lq, consumer->next_emit);
    consumer->restriction = RESTRICTION_NONE;
    timer_cancel(b, &consumer->restriction_end);
}

void
consumer_restrict(struct broker *b,
                  struct consumer *consumer,
                  enum restriction restriction,
                  uint64_t until_ms)
{
    consumer_unrestrict(b, consumer);
    consumer->restriction = restriction;
    timer_set(b, &consumer->restriction_end, until_ms);
}

void
consumer_restriction_expired(struct broker *b, struct consumer *consumer)
{
    consumer_unrestrict(b, consumer);
    consumer_update(b, consumer);
    dispatch(b, consumer->lq);
}

void
consumer_move_back(struct consumer *consumer)
{
    unlink_ready(consumer);
    consumer->round_robin_seq = ++consumer->lq->dispatch.round_robin_seq;
}

void
dispatch_pause(struct broker *b, struct leader_queue *lq)
{
    work_charge(b, WORK_VISIT_STEPS * lq->queue->session_order.count);
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL; n = tree_next(n)) {
        struct consumer *consumer = consumer_of(CONTAINER_OF(n, struct session, in_session_order));
        isolation_cancel(b, consumer);
        consumer_update(b, consumer);
    }
}

/* Returns true if the consumer is served round-robin even without dispatch=round-robin. */
static bool
takes_turns(const struct consumer *consumer)
{
    return consumer->policy->is_link ||
           (!consumer->policy->is_basic &&
            consumer->lq->queue->settings[SETTING_DISPATCH] == DISPATCH_AUTO);
}

void
dispatch_settings_changed(struct broker *b, struct leader_queue *lq)
{
    roles_update_all(b, lq);
    if (lq->queue->settings[SETTING_DISPATCH] == DISPATCH_ROUND_ROBIN)
        return;
    work_charge(b, WORK_VISIT_STEPS * lq->queue->session_order.count);
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL; n = tree_next(n)) {
        struct consumer *consumer = consumer_of(CONTAINER_OF(n, struct session, in_session_order));
        if (takes_turns(consumer) || consumer->round_robin_seq == 0)
            continue;
        unlink_ready(consumer);
        consumer->round_robin_seq = 0;
        consumer_update(b, consumer);
    }
}

void
consumer_message_leaves(struct consumer *consumer, struct message *m)
{
    assert(m->consumer == consumer->session);
    if (consumer->next_emit == m)
        consumer->next_emit = next_in_flight(consumer, m);
}

static void
assign(struct broker *b, struct leader_queue *lq, struct message *m, struct consumer *consumer)
{
    struct session *x = consumer->session;
    delay_message_leaves(lq, m);
    if (m->fields.durability > 0) {
        uint64_t timestamp_ms = batch_begin(b, false);
        message_assign(b->state, m, x, timestamp_ms);
        struct record_message fields = {.id = m->id, .session = x->number};
        batch_add_message(b, lq, RECORD_ASSIGN, &fields);
        consumer->assign_batch = batch_open_number(b);
    } else {
        message_assign(b->state, m, x, b->clock.time_ms);
        if (!x->has_received)
            batch_apply_session(b, lq, RECORD_SESSION_RECEIVED,
                                (struct record_session){.session = x->number});
    }
    m->is_unseen = true;
    m->awaits_target = false;
    ack_timeout_start(b, lq, m);
    lq->queue->totals.delivered++;
    lq->queue->totals.redelivered += m->deliveries > 1;
    /* A consumer is ready only when it has no unsent messages. */
    assert(consumer->next_emit == NULL);
    consumer->next_emit = m;
    consumer_update(b, consumer);
}

/* Delivers m at most once, by removing it from the queue in the same step. The delivery
 * is sent only when no later leader can deliver the message again. */
static void
deliver_presettled(struct broker *b,
                   struct leader_queue *lq,
                   struct message *m,
                   struct consumer *consumer)
{
    struct delivery *d = delivery_of(consumer->client, m);
    lq->queue->totals.delivered++;
    lq->queue->totals.redelivered += d->deliveries++ > 0;
    broker_record_consumer(b, lq->queue, consumer->client->tenant->account);
    d->is_presettled = true;
    d->rpc.seq = (uint32_t)(consumer->client->delivered + 1);
    delay_message_leaves(lq, m);
    struct current_request outer = reply_log_begin(b, &d->rpc, false);
    if (m->fields.durability > 0)
        reply_log_add_presettled(b, consumer->client, d);
    client_deliver(b, consumer->client, d, settle_message(b, lq, m));
    reply_log_end(b, outer);
    client_set_presettled_bytes(b, consumer->client, unsent_bytes(consumer->client));
    consumer_update(b, consumer);
}

/* Delivers m to the consumer whose turn it is. If m is suspected of crashing consumers, a less busy
 * consumer may get it instead. */
static void
deliver_to(struct broker *b, struct consumer *consumer, struct message *m)
{
    struct leader_queue *lq = consumer->lq;
    lq->dispatch.prefers_polls = true;
    lq->dispatch.is_held = false;
    throttle_count_delivery(b, lq, m);
    if (m->delivery.shared_losses > 0 || m->delivery.solo_losses > 0)
        consumer = isolation_select(b, consumer, m);
    if (lq->queue->settings[SETTING_DISPATCH] == DISPATCH_ROUND_ROBIN ||
        (takes_turns(consumer) &&
         lq->dispatch.ready_consumers.count + lq->dispatch.ready_selective > 1))
        consumer_move_back(consumer);
    if (consumer->is_presettled)
        deliver_presettled(b, lq, m, consumer);
    else
        assign(b, lq, m, consumer);
}

/* Returns the consumer that gets the first message of the queue, or NULL if a long poll gets it.
 * The two kinds alternate. */
static struct consumer *
first_consumer(const struct leader_queue *lq)
{
    struct tree_node *first = tree_first(&lq->dispatch.ready_consumers);
    if (first == NULL || (lq->dispatch.prefers_polls && !list_is_empty(&lq->polls.waiting)))
        return NULL;
    return CONTAINER_OF(first, struct consumer, in_ready);
}

/* Estimates the size of the messages in flight of a queue that has a resident message. */
static uint64_t
in_flight_bytes(const struct queue *q)
{
    return memory_queue_used_bytes(q) / (q->counts.messages - q->counts.paged) *
           q->counts.in_flight;
}

/* Holding m back saves memory only if m can be paged out instead. */
static bool
would_take_reserve(const struct broker *b, const struct message *m)
{
    return memory_is_at_reserve(b, m->fields.account, m->queue) &&
           in_flight_bytes(m->queue) + m->body->size > PREFETCH_MIN_BYTES &&
           b->pager.limits.budget_bytes > 0 && backlog_can_page_out(m) &&
           disk_space_allows_page_out(b);
}

bool
dispatch_must_leave_memory(const struct broker *b, const struct message *m)
{
    uint64_t bytes = in_flight_bytes(m->queue);
    return would_take_reserve(b, m) ||
           (bytes > PREFETCH_MIN_BYTES &&
            bytes / 2 > memory_available(b, MEMORY_STORE, m->fields.account, m->queue));
}

static void
hold(struct broker *b, struct consumer *consumer, enum restriction restriction, bool is_idle)
{
    work_charge(b, WORK_VISIT_STEPS);
    if (is_idle)
        memory_note_held(b, consumer->lq->queue);
    consumer_restrict(b, consumer, restriction, b->clock.time_ms + MEMORY_RECHECK_MS);
    consumer_update(b, consumer);
}

/* Restricts the consumer and returns true if messages must be settled before it gets m, which may
 * be NULL. */
static bool
pace_prefetch(struct broker *b, struct consumer *consumer, const struct message *m)
{
    bool is_idle = consumer->session->unacked_count == 0;
    if (m == NULL || !(is_idle ? would_take_reserve(b, m) : dispatch_must_leave_memory(b, m)))
        return false;
    hold(b, consumer, RESTRICTION_MEMORY, is_idle);
    return true;
}

/* Restricts a presettled consumer and returns true if its next delivery must wait
 * (decision "unsent deliveries"). The window shrinks as the tenant's unsent bytes grow, but always
 * admits one message. m may be NULL. */
static bool
pace_presettled(struct broker *b, struct consumer *consumer, const struct message *m)
{
    const struct client *c = consumer->client;
    uint64_t tenant_bytes =
        account_find(&b->state->accounts, c->tenant->account)->bytes[ACCOUNT_UNSENT];
    if (tenant_bytes == 0)
        return false;
    /* A selective consumer may get another message than m. */
    uint64_t size_bytes = m == NULL || consumer->selective != NULL
                              ? min_u64(memory_message_max_bytes(b), LIMIT_MESSAGE_BYTES)
                              : m->body->size;
    bool is_full = broker_is_contended(b) && unsent_bytes(c) * tenant_bytes >=
                                                 PRESETTLED_WINDOW_BYTES * PRESETTLED_WINDOW_BYTES;
    if (!is_full && memory_allows_unsent(b, c->tenant, size_bytes))
        return false;
    hold(b, consumer, RESTRICTION_UNSENT, unsent_bytes(c) == 0 && m != NULL);
    return true;
}

/* Returns true if the consumer has been restricted instead of getting m, which may be NULL. */
static bool
pace(struct broker *b, struct consumer *consumer, const struct message *m)
{
    return consumer->is_presettled ? pace_presettled(b, consumer, m)
                                   : pace_prefetch(b, consumer, m);
}

/* Offers m, the first message of the queue, to a consumer or a long poll. */
static void
deliver_first(struct broker *b, struct leader_queue *lq, struct message *m)
{
    struct consumer *consumer = first_consumer(lq);
    if (consumer == NULL) {
        lq->dispatch.prefers_polls = false;
        polls_serve(b, lq);
    } else if (m->fields.key_size > 0 && selective_needs_group(consumer, m)) {
        /* Another link may own the message group of m. From now on, this link must
         * search for messages that it may receive (broker/delivery/selective.h). */
        selective_begin(consumer);
        consumer_update(b, consumer);
    } else if (!pace(b, consumer, m)) {
        deliver_to(b, consumer, m);
    }
}

/* Returns true if it is the turn of `searcher`, a consumer that accepts only some
 * messages (broker/delivery/selective.h). Returns false if a consumer or long poll that accepts
 * any message must be served first. */
static bool
goes_first(const struct consumer *searcher)
{
    const struct consumer *other = first_consumer(searcher->lq);
    if (other == NULL)
        return !searcher->lq->dispatch.prefers_polls;
    return other->stalls > 0 || searcher->round_robin_seq < other->round_robin_seq;
}

/* Delivers messages while consumers can accept them. Returns false if it has stopped
 * because the turn has ended, or because the open batch is full. */
static bool
deliver_all(struct broker *b, struct leader_queue *lq)
{
    while (leader_queue_has_demand(lq) && throttle_allows(lq)) {
        /* The search can use up every turn, so its result is still delivered. */
        bool has_turn = work_may_continue(b);
        struct message *m =
            leader_queue_accepts_any(lq) ? waiting_ready(lq->queue, b->clock.time_ms) : NULL;
        struct consumer *searcher = lq->dispatch.ready_selective > 0 ? selective_next(b, lq) : NULL;
        if (m == NULL && searcher == NULL)
            return !keys_search_is_interrupted(lq->queue) || !leader_queue_accepts_any(lq);
        if (!has_turn || batch_is_overdue(b))
            return false;
        if (searcher != NULL && m != NULL && !goes_first(searcher))
            searcher = NULL;
        if (searcher != NULL && pace(b, searcher, waiting_first(lq->queue)))
            continue;
        if (searcher != NULL && (m = selective_search(b, searcher)) == NULL)
            continue;
        work_charge(b, WORK_DECISION_STEPS);
        if (expiry_is_undeliverable(m, b->clock.time_ms))
            expiry_remove_undeliverable(b, lq, m);
        else if (searcher != NULL)
            deliver_to(b, searcher, m);
        else
            deliver_first(b, lq, m);
    }
    return true;
}

static bool
has_nothing_to_deliver(const struct broker *b, const struct leader_queue *lq)
{
    return !queue_delivers(lq->queue) || !throttle_allows(lq) ||
           (waiting_ready(lq->queue, b->clock.time_ms) == NULL && !page_in_is_expected(b, lq));
}

/* Returns true if the queue could deliver a message that is paged out. A passive link must not
 * conclude that such a queue is empty, even if the pager has stopped reading. */
static bool
has_paged_out_message(const struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if (!queue_delivers(q) || !throttle_allows(lq))
        return false;
    /* The messages on disk may be waiting for a message key that is in flight. */
    if (keys_are_active(q))
        return page_in_is_expected(b, lq);
    return backlog_first_due(q, slice_of(NULL, 0), b->clock.time_ms) != NULL;
}

/* Completes the drain request of each AMQP link for which the queue has no more
 * messages. */
static void
end_drains(struct broker *b, struct leader_queue *lq)
{
    bool is_empty = has_nothing_to_deliver(b, lq);
    if (!is_empty && (!selective_is_starved(lq) || page_in_is_expected(b, lq)))
        return;
    LIST_FOREACH_SAFE (node, &lq->dispatch.draining) {
        struct consumer *consumer = CONTAINER_OF(node, struct consumer, in_draining);
        work_charge(b, WORK_VISIT_STEPS);
        if (!is_empty && (consumer->selective == NULL || !selective_is_idle(consumer)))
            continue;
        bool is_early = consumer_is_passive(consumer) && has_paged_out_message(b, lq);
        if (is_early && b->clock.mono_ms < consumer->drain_ms + DRAIN_WAIT_MS)
            continue;
        throttle_note_demand(b, lq);
        end_drain(b, consumer, is_early ? FAILURE_PAGE_IN : 0);
        consumer_update(b, consumer);
    }
}

void
dispatch(struct broker *b, struct leader_queue *lq)
{
    if (expiry_is_due(b, lq)) {
        expiry_hurry(b, lq);
        return;
    }
    /* The keys take turns only once their index is complete, so that must not wait for deliveries. */
    bool is_indexing = keys_are_active(lq->queue) && !keys_index_earlier(lq->queue);
    bool is_complete = deliver_all(b, lq);
    if (lq->queue->counts.paged > 0)
        page_in_on_demand(b, lq);
    if (list_is_linked(&lq->dispatch.in_dirty))
        list_remove(&lq->dispatch.in_dirty);
    if (queue_has_ttl(lq->queue) || trim_has_length_limit(lq->queue))
        trim_after_dispatch(b, lq, is_complete);
    if (!is_complete || is_indexing)
        timer_set_due(b, &lq->timers[TIMER_DISPATCH]);
    if (is_complete && !list_is_empty(&lq->dispatch.draining))
        end_drains(b, lq);
}

void
dispatch_dirty(struct broker *b)
{
    struct list_node *node;
    while (work_may_continue(b) && (node = list_pop_front(&b->dirty)) != NULL)
        dispatch(b, CONTAINER_OF(node, struct leader_queue, dispatch.in_dirty));
}

void
dispatch_schedule_dirty(struct broker *b)
{
    struct list_node *node;
    while ((node = list_pop_front(&b->dirty)) != NULL)
        timer_set_due(
            b, &CONTAINER_OF(node, struct leader_queue, dispatch.in_dirty)->timers[TIMER_DISPATCH]);
}

bool
dispatch_is_scheduled(const struct broker *b, const struct leader_queue *lq)
{
    const struct timer *expiry = &lq->timers[TIMER_EXPIRY];
    return list_is_linked(&lq->dispatch.in_dirty) || timer_is_set(&lq->timers[TIMER_DISPATCH]) ||
           timer_is_due(b, queue_timer_peek(lq, TIMER_DELAY)) || !throttle_allows(lq) ||
           (timer_is_set(expiry) && expiry->node.at <= b->clock.time_ms + 1);
}

void
client_progress(struct broker *b, struct client *c, const struct signal *signal)
{
    bool has_read = signal->bytes_sent > c->sent;
    if (has_read)
        c->sent = signal->bytes_sent;
    if (signal->frames_sent > c->frames_sent)
        c->frames_sent = signal->frames_sent;
    if (c->browser != NULL)
        browser_step(b, c);
    if (c->consumer == NULL)
        return;
    if (has_read && list_is_linked(&c->consumer->in_congested))
        list_remove(&c->consumer->in_congested); /* consumer_update() renews congested_ms. */
    client_set_unresponsive(c, signal->is_unresponsive);
    /* Unsent bytes include the deliveries that wait for a commit. A link that reads therefore needs
     * the window of a publisher to keep up with one (decision "unsent deliveries"). The first bytes
     * prove nothing, because the socket buffers accept them. */
    if (has_read && c->sent >= LIMIT_LINK_UNSENT_BYTES)
        c->consumer->has_large_window = !c->consumer->is_presettled && !broker_is_contended(b);
    if (c->consumer->is_presettled)
        client_set_presettled_bytes(b, c, unsent_bytes(c));
    if (c->consumer->restriction == RESTRICTION_UNSENT)
        consumer_unrestrict(b, c->consumer);
    consumer_update(b, c->consumer);
    dispatch(b, c->lq);
}

static int
compare_ready(const struct tree_node *a, const struct tree_node *b)
{
    const struct consumer *x = CONTAINER_OF(a, struct consumer, in_ready);
    const struct consumer *y = CONTAINER_OF(b, struct consumer, in_ready);
    if ((x->stalls > 0) != (y->stalls > 0))
        return x->stalls > 0 ? 1 : -1;
    if (x->round_robin_seq != y->round_robin_seq)
        return x->round_robin_seq < y->round_robin_seq ? -1 : 1;
    return (x->session->number > y->session->number) - (x->session->number < y->session->number);
}

void
dispatch_queue_init(struct leader_queue *lq)
{
    tree_init(&lq->dispatch.ready_consumers, compare_ready);
    list_init(&lq->dispatch.draining);
    list_init(&lq->dispatch.congested);
}

void
dispatch_queue_fini(struct leader_queue *lq)
{
    if (list_is_linked(&lq->dispatch.in_dirty))
        list_remove(&lq->dispatch.in_dirty);
}

bool
dispatch_queue_is_idle(const struct leader_queue *lq)
{
    return !list_is_linked(&lq->dispatch.in_dirty);
}
