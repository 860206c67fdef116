/* Manages consumer sessions.
 *
 * The records that end or save a session have no time field, and use the timestamp of
 * their batch. They are therefore added after batch_begin_now(), which makes that
 * timestamp current. With an older timestamp, requeued messages could overtake earlier
 * publishes, and a saved session would expire too early. */
#include "broker/delivery/session.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/core/timer.h"
#include "broker/delivery/isolation.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/trim.h"
#include "broker/tenant/authz.h"
#include "queue/message/keys.h"
#include "queue/message/message_history.h"
#include "queue/metadata_fields.h"
#include "queue/snapshot/digest.h"

#include <assert.h>

/* A lost session with more messages than this requeues them in several turns. */
#define END_MESSAGES 16384

_Static_assert(IDENTITY_NAME_BYTES <= CONSUMER_NAME_BYTES, "a session must fit its name");

static struct consumer *
consumer_new(struct leader_queue *lq, struct session *x)
{
    assert(x->leader == NULL && x->queue == lq->queue);
    struct consumer *consumer = mem_calloc(1, sizeof *consumer);
    consumer->session = x;
    consumer->lq = lq;
    consumer->restriction_end =
        (struct timer){.kind = TIMER_RESTRICTION, .owner = consumer, .tenant = lq->queue->tenant};
    x->leader = consumer;
    roles_add(consumer);
    return consumer;
}

void
consumer_new_saved(struct leader_queue *lq, struct session *x)
{
    /* A new leader's EPOCH record marks every remaining session as saved. */
    assert(x->is_saved);
    struct consumer *consumer = consumer_new(lq, x);
    consumer->policy =
        consumer_policy_of(x->is_link ? CONSUMER_AMQP_RESTRICTED : CONSUMER_WEBSOCKET_BASE);
    consumer->expires_at_once = x->is_link || (x->unacked_count == 0 && !x->has_received);
    tree_insert(&lq->saved, &consumer->in_saved);
}

/* The configured value may exceed the hard limit of a session. */
uint64_t
session_max_capacity(const struct queue *q)
{
    uint64_t max = setting_effective(q->settings, SETTING_MAX_SUBSCRIBER_CAPACITY);
    return max < LIMIT_CAPACITY ? max : LIMIT_CAPACITY;
}

/* Any other consumer's capacity is reduced instead. Lowering max-subscriber-capacity would otherwise
 * end each client library's consumer at its next login. */
bool
session_allows_capacity(const struct client *c, uint32_t capacity)
{
    return !c->policy->is_basic || (capacity > 0 && capacity <= session_max_capacity(c->lq->queue));
}

uint32_t
session_limit_capacity(const struct client *c, uint32_t capacity)
{
    uint32_t max = (uint32_t)session_max_capacity(c->lq->queue);
    return capacity < max ? capacity : max;
}

void
session_begin(struct broker *b, struct client *c, struct slice name, uint32_t capacity)
{
    struct leader_queue *lq = c->lq;
    struct record_session fields = {
        .session = lq->queue->next_session,
        .id = clock_session_id(&b->clock),
        .capacity = capacity,
        .credential = client_credential(c),
        .name = name,
    };
    batch_apply_session(b, lq, c->is_link ? RECORD_LINK_OPEN : RECORD_SESSION_OPEN, fields);
    struct consumer *consumer =
        consumer_new(lq, queue_session_by_number(lq->queue, fields.session));
    consumer->client = c;
    consumer->policy = c->policy;
    consumer->assign_batch = batch_open_number(b);
    c->consumer = consumer;
    if (!(c->link_options & LINK_IS_PASSIVE))
        lifetime_note_consumer(b, lq);
}

void
session_set_identity(const struct broker *b,
                     struct client *c,
                     const struct client_identity *identity)
{
    c->consumer->identity = *identity;
    IDENTITY_SET(c->consumer->identity.access_key, authz_key_id(b, c));
}

const struct client_identity *
session_identity(const struct session *x)
{
    static const struct client_identity unknown;
    return consumer_of(x) != NULL ? &consumer_of(x)->identity : &unknown;
}

uint64_t
session_deadline_ms(const struct session *x)
{
    if (x->is_link || queue_is_frozen(x->queue) ||
        (consumer_of(x) != NULL && consumer_of(x)->expires_at_once))
        return x->saved_ms;
    return x->saved_ms + 1000 * x->queue->settings[SETTING_SAVED_SESSION_TIMEOUT_SECS];
}

void
sessions_schedule(struct broker *b, struct leader_queue *lq)
{
    struct tree_node *first = tree_first(&lq->saved);
    if (first == NULL) {
        queue_timer_cancel(b, lq, TIMER_SAVED);
        return;
    }
    const struct session *x = CONTAINER_OF(first, struct consumer, in_saved)->session;
    timer_set(b, queue_timer(lq, TIMER_SAVED), session_deadline_ms(x));
}

/* Returns the session that this id may resume, or NULL.
 *
 * Each resume gives the session a new id. The previous id is accepted only if that
 * resume happened under an earlier leader, because the reply with the new id may
 * have been lost in the failover. */
static struct session *
find_by_id(const struct leader_queue *lq, const struct uuid *id)
{
    struct session *x = queue_session(lq->queue, id);
    if (x == NULL || (uuid_compare(&x->id, id) != 0 && consumer_of(x)->is_resumed_here))
        return NULL;
    return x;
}

struct consumer *
session_find_saved(struct broker *b, struct leader_queue *lq, const struct uuid *id)
{
    struct session *x = find_by_id(lq, id);
    if (x == NULL || !x->is_saved || session_deadline_ms(x) <= b->clock.time_ms)
        return NULL;
    return consumer_of(x);
}

/* A client that knows an accepted session id is the same subscriber. It has probably
 * reconnected because its old connection failed in a way that the server has not
 * detected. */
void
session_probe(struct broker *b, struct leader_queue *lq, const struct uuid *id)
{
    const struct session *x = find_by_id(lq, id);
    if (x != NULL && !x->is_saved)
        outbox_probe(b, consumer_of(x)->client);
}

void
session_continue(struct broker *b,
                 struct client *c,
                 struct consumer *consumer,
                 struct slice name,
                 uint32_t capacity,
                 bool is_replay)
{
    struct session *x = consumer->session;
    assert(consumer->client == NULL && x->is_saved);
    tree_remove(&consumer->lq->saved, &consumer->in_saved);
    sessions_schedule(b, consumer->lq);
    struct record_session fields = {
        .session = x->number,
        .id = clock_session_id(&b->clock),
        .capacity = capacity,
        .credential = client_credential(c),
        .name = name,
    };
    batch_apply_session(b, consumer->lq, RECORD_SESSION_RESUME, fields);
    consumer->assign_batch = batch_open_number(b);
    consumer->is_resumed_here = true;
    consumer->is_replay = is_replay;
    consumer->client = c;
    consumer->policy = c->policy;
    c->consumer = consumer;
    struct list_node *first = list_first(&x->unacked);
    consumer->next_emit = first == NULL ? NULL : CONTAINER_OF(first, struct message, in_unacked);
    LIST_FOREACH (node, &x->unacked)
        CONTAINER_OF(node, struct message, in_unacked)->sent_seq = 0;
    isolation_restore(b, consumer);
}

void
session_reattach(struct broker *b, struct client *c, struct consumer *consumer)
{
    struct record_session fields = {.session = consumer->session->number};
    assert(consumer->client == NULL);
    if (tree_is_linked(&consumer->in_saved))
        tree_remove(&consumer->lq->saved, &consumer->in_saved);
    sessions_schedule(b, consumer->lq);
    batch_apply_session(b, consumer->lq, RECORD_SESSION_REATTACH, fields);
    consumer->assign_batch = batch_open_number(b);
    consumer->expires_at_once = consumer->is_awaited = false;
    consumer->client = c;
    consumer->policy = c->policy;
    c->consumer = consumer;
}

void
sessions_await(struct broker *b, struct leader_queue *lq, bool is_awaiting)
{
    for (struct tree_node *n = tree_first(&lq->queue->session_order); n != NULL; n = tree_next(n)) {
        struct consumer *consumer = consumer_of(CONTAINER_OF(n, struct session, in_session_order));
        if (!consumer->expires_at_once || consumer->is_awaited == is_awaiting)
            continue;
        consumer->is_awaited = is_awaiting;
        if (is_awaiting)
            tree_remove(&lq->saved, &consumer->in_saved);
        else
            tree_insert(&lq->saved, &consumer->in_saved);
    }
    sessions_schedule(b, lq);
}

/* Removes the consumer from the ready and draining sets, and detaches it from its
 * client. */
static void
consumer_leave(struct broker *b, struct consumer *consumer)
{
    consumer_unrestrict(b, consumer);
    if (tree_is_linked(&consumer->in_ready))
        tree_remove(&consumer->lq->dispatch.ready_consumers, &consumer->in_ready);
    if (consumer->selective != NULL)
        selective_update(b, consumer, false);
    if (list_is_linked(&consumer->in_draining))
        list_remove(&consumer->in_draining);
    if (list_is_linked(&consumer->in_congested))
        list_remove(&consumer->in_congested);
    consumer->next_emit = NULL;
    consumer->is_replay = false;
    consumer->stalls = 0;
    if (consumer->client != NULL)
        consumer->client->consumer = NULL;
    consumer->client = NULL;
}

static bool
holds_volatile(const struct session *x)
{
    LIST_FOREACH (node, &x->unacked) {
        if (CONTAINER_OF(node, struct message, in_unacked)->fields.durability == 0)
            return true;
    }
    return false;
}

/* The end of a session causes at most one RETURN record for each unacked message. If an operator
 * ends the largest session, that takes the place of three loops. Its work ends the turn, so no
 * further loop follows in its group. */
BATCH_ASSERT_BOUNDED(LIMIT_LINK_CAPACITY / 3, 0);

/* Requeues the messages that were never sent, without counting their deliveries. */
static void
return_all_unseen(struct broker *b, const struct session *x)
{
    bool keeps_position = consumer_of(x)->policy->is_link;
    if (!keeps_position && !isolation_applies_to(consumer_of(x)))
        return;
    uint64_t order = x->queue->next_order + x->unacked_count;
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (m->is_unseen && keeps_position)
            requeue_in_place(b, m);
        else if (m->is_unseen)
            requeue_unseen(b, m, order++);
    }
}

/* Requeues or dead-letters the messages that a lost consumer may have received. */
static void
return_all_lost(struct broker *b, const struct session *x, uint8_t kind)
{
    uint32_t count = 0;
    LIST_FOREACH (node, &x->unacked)
        count += !CONTAINER_OF(node, struct message, in_unacked)->is_unseen;
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (!m->is_unseen)
            (void)isolation_requeue_lost(b, m, count == 1, kind);
    }
}

/* Requeues the oldest message of a lost session so that it becomes ready just after the others,
 * because it may have crashed a worker that runs one job at a time
 * (decision "the oldest message returns last"). A later order number would not suffice, because a
 * message of an ordered queue keeps its own. There, the messages that were published before the
 * oldest one are postponed too, or they would return to the front.
 *
 * With a fixed rule, several bad messages could take turns at the head of the queue forever. Half of
 * the sessions that may be part of such a cycle therefore keep their order. */
static void
return_oldest_last(struct broker *b, const struct session *x, uint8_t kind)
{
    struct message *oldest = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked);
    uint64_t delay_ms = 0;
    bool may_be_cycle = delays_count_ready(b, consumer_of(x)->lq) > 0;
    LIST_FOREACH (node, &x->unacked) {
        const struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        /* The result stays within the jitter of the oldest message's own retry delay. */
        uint32_t nth = (uint32_t)min_u64(message_attempts(m), message_attempts(oldest));
        delay_ms = max_u64(delay_ms, message_backoff_ms(m, 0, nth));
        may_be_cycle = may_be_cycle && message_attempts(m) > 1;
    }
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (keys_keep_order(x->queue) && m->order < oldest->order)
            requeue_lost(b, m, message_backoff_ms(m, 0, message_attempts(m)) + 1, kind);
    }
    if (!may_be_cycle || digest_mix(DIGEST_SEED, x->number) % 2 != 0)
        requeue_lost(b, oldest, delay_ms + 1, kind);
}

/* Requeues the messages that a client had received when it ended a link whose policy is
 * CLOSE_FAILS_OLDEST. Most of them were only prefetched, so their deliveries count, but not as
 * failures or as losses (broker/delivery/isolation.h).
 *
 * The oldest message is treated differently, because an application that fails on a
 * message often closes its link too. If the link has settled no message, the oldest
 * message counts as failed. Otherwise the application may have stopped before it began
 * that message. In that case, an oldest message that has reached max-deliveries returns
 * to its old position. The next link then receives it first, which shows whether it
 * really fails. */
static void
return_all_detached(struct broker *b, const struct consumer *consumer)
{
    uint64_t max = queue_delivery_limit(consumer->lq->queue);
    bool is_oldest = true;
    LIST_FOREACH_SAFE (node, &consumer->session->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (m->is_unseen)
            continue;
        if (is_oldest && consumer->settled_ms == 0)
            (void)requeue_failed(b, m, RETURN_RELEASED, MSG_HISTORY_DETACHED);
        else if (is_oldest && max > 0 && message_attempts(m) >= max)
            (void)requeue_interrupted(b, m, MSG_HISTORY_DETACHED);
        else
            (void)requeue_failed(b, m, RETURN_INTERRUPTED, MSG_HISTORY_DETACHED);
        is_oldest = false;
    }
}

/* Marks all messages of a session as unseen, so that their deliveries do not count. A consumer
 * with CLOSE_RELEASES reports the messages that it has started before it closes. The remaining
 * messages were only prefetched. */
static void
mark_all_unseen(const struct session *x)
{
    LIST_FOREACH (node, &x->unacked)
        CONTAINER_OF(node, struct message, in_unacked)->is_unseen = true;
}

/* Requeues the messages that a consumer may have received at their old positions. These messages did
 * not cause the end of the session, so their deliveries count neither as failures nor as consumer
 * crashes. They use up no attempt either. `kind` is the event to add to each
 * message's history (enum msg_history_kind). This function and the next stop when the session has
 * only `kept` messages. */
static void
return_all_interrupted(struct broker *b, const struct session *x, uint8_t kind, uint32_t kept)
{
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (x->unacked_count <= kept)
            break;
        if (!m->is_unseen)
            (void)requeue_at_position(b, m, RETURN_EXCUSED, kind);
    }
}

/* Requeues the messages that a consumer with CLOSE_RESTORES may have received. Only the oldest one
 * uses an attempt, because the others may only have been prefetched. In a declared queue, all do, as
 * its clients expect. */
static void
return_all_restored(struct broker *b, const struct session *x, uint8_t kind, uint32_t kept)
{
    enum return_cause cause =
        queue_delivery_limit(x->queue) > 0 ? RETURN_RELEASED : RETURN_INTERRUPTED;
    bool is_declared = metadata_has(metadata_slice(x->queue->metadata), METADATA_IS_DECLARED);
    if (!is_declared && consumer_of(x)->is_ending)
        cause = RETURN_EXCUSED;
    LIST_FOREACH_SAFE (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (x->unacked_count <= kept)
            break;
        if (m->is_unseen)
            continue;
        (void)requeue_at_position(b, m, cause, kind);
        if (!is_declared)
            cause = RETURN_EXCUSED;
    }
}

enum session_ending {
    ENDING_LOGOUT,
    /* The client has disappeared, or has ended its AMQP link. */
    ENDING_LOST,
    ENDING_BY_OPERATOR,
};

static uint8_t
history_kind_of(const struct session *x)
{
    return x->is_link ? MSG_HISTORY_DETACHED : MSG_HISTORY_EXPIRED;
}

/* Applies the rules for the messages that an ending consumer may have received. Any message
 * that stays in the session is requeued when the session ends. A rule may leave `kept` messages for
 * a later call. */
static void
return_all_sent(struct broker *b,
                const struct consumer *consumer,
                enum session_ending ending,
                uint32_t kept)
{
    const struct session *x = consumer->session;
    enum close_effect on_close = consumer->policy->on_close;
    bool has_detached = consumer->link_end == LINK_END_DETACHED;
    /* session_close() restarts the wait, which could already be over at the old position. */
    if (ending == ENDING_BY_OPERATOR && (on_close != CLOSE_RESTORES || queue_has_ttl(x->queue)))
        return;
    if (consumer->is_revoked)
        return_all_interrupted(b, x, MSG_HISTORY_REVOKED, kept);
    else if (queue_is_frozen(x->queue) || ending == ENDING_BY_OPERATOR)
        return_all_interrupted(b, x, MSG_HISTORY_CLOSED, kept);
    else if (on_close == CLOSE_RELEASES && (x->is_link ? has_detached : ending == ENDING_LOGOUT))
        mark_all_unseen(x);
    else if (has_detached && on_close == CLOSE_FAILS_OLDEST)
        return_all_detached(b, consumer);
    else if (x->is_link && ending == ENDING_LOST && consumer->link_end == LINK_END_NODE_LOST)
        return_all_interrupted(b, x, MSG_HISTORY_NODE_LOST, kept);
    else if (on_close == CLOSE_RESTORES)
        return_all_restored(b, x, history_kind_of(x), kept);
    else if (ending != ENDING_LOGOUT && isolation_applies_to(consumer))
        return_all_lost(b, x, history_kind_of(x));
    else if (ending == ENDING_LOST && consumer->policy->is_basic && x->unacked_count > 1)
        return_oldest_last(b, x, history_kind_of(x));
}

/* Ends a session and requeues its unacked messages, using the timestamp of the open
 * batch as the current time.
 *
 * Durability-0 messages are normally delivered without waiting for a commit. Those that
 * are requeued here wait until the session's end is committed. The reason is that their
 * delivery to the ending session may itself still wait for a commit, and no other
 * consumer may ack a message before that delivery is sent. */
static void
consumer_end(struct broker *b, struct consumer *consumer, enum session_ending ending)
{
    struct session *x = consumer->session;
    struct leader_queue *lq = consumer->lq;
    assert(!tree_is_linked(&consumer->in_ready) && !tree_is_linked(&consumer->in_saved));
    bool has_volatile = holds_volatile(x);
    work_charge(b, WORK_DECISION_STEPS * (1 + x->unacked_count));
    return_all_sent(b, consumer, ending, 0);
    uint64_t timestamp_ms = batch_begin_now(b, false);
    struct requeue how = requeue_begin(b, lq->queue, (struct queue_length){0, 0}, timestamp_ms);
    return_all_unseen(b, x);
    lq->queue->totals.requeued += x->unacked_count;
    const struct record record = {.type = ending == ENDING_BY_OPERATOR ? RECORD_SESSION_CLOSE
                                                                       : RECORD_SESSION_END,
                                  .queue = lq->queue->number,
                                  .session = {.session = x->number, .order = how.order}};
    if (has_volatile)
        b->volatile_batch = batch_open_number(b);
    if (lq->queue->withdrawn != NULL) {
        selective_wake(lq);
        dispatch_soon(b, lq);
    }
    selective_end(b, consumer);
    roles_remove(b, consumer);
    x->leader = NULL;
    mem_free(consumer);
    if (ending == ENDING_BY_OPERATOR)
        session_close(b->state, x, &how);
    else
        session_end(b->state, x, &how);
    batch_add(b, lq, &record);
}

/* Returns true if the session is too large to end in one turn. The other policies have a lower
 * capacity, and their rules need all messages at once. */
static bool
ends_in_parts(const struct consumer *consumer)
{
    return consumer->session->unacked_count > END_MESSAGES &&
           (consumer->policy->on_close == CLOSE_RESTORES ||
            (consumer->session->is_link && consumer->link_end == LINK_END_NODE_LOST));
}

/* Requeues the oldest messages of a lost session. Returns false if it has found none to requeue. */
static bool
return_part(struct broker *b, struct consumer *consumer)
{
    const struct session *x = consumer->session;
    uint32_t count = x->unacked_count;
    if (holds_volatile(x)) /* See consumer_end(). */
        b->volatile_batch = batch_barrier(b);
    return_all_sent(b, consumer, ENDING_LOST, count - END_MESSAGES);
    consumer->is_ending = true;
    work_charge(b, WORK_DECISION_STEPS * (count - x->unacked_count));
    return x->unacked_count < count;
}

void
session_finish(struct broker *b, struct consumer *consumer)
{
    struct leader_queue *lq = consumer->lq;
    if (tree_is_linked(&consumer->in_saved))
        tree_remove(&lq->saved, &consumer->in_saved);
    /* Only the audit event needs an fsync. */
    batch_begin_now(b,
                    format_has(b->state->format_version, event_action_since(EVENT_CONSUMER_END)));
    audit_record(b, &(struct record){.type = RECORD_SESSION_CLOSE,
                                     .queue = lq->queue->number,
                                     .session.session = consumer->session->number});
    consumer_leave(b, consumer);
    consumer_end(b, consumer, ENDING_BY_OPERATOR);
    sessions_schedule(b, lq);
}

void
session_logout(struct broker *b, struct client *c)
{
    struct consumer *consumer = c->consumer;
    consumer_leave(b, consumer);
    consumer_end(b, consumer, ENDING_LOGOUT);
}

/* Marks the messages that were completely sent to the subscriber. */
static void
mark_sent(const struct session *x, uint64_t frames_sent)
{
    LIST_FOREACH (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (m->sent_seq != 0 && m->sent_seq <= frames_sent)
            m->was_sent = true;
    }
}

/* Saves the session of a consumer that has lost its client. If expires_at_once is true,
 * the session cannot be resumed, and sessions_expire() ends it as soon as possible. */
static void
consumer_save(struct broker *b, struct consumer *consumer, bool expires_at_once)
{
    batch_begin_now(b, false);
    struct record_session fields = {.session = consumer->session->number};
    batch_apply_session(b, consumer->lq, RECORD_SESSION_SAVE, fields);
    consumer->expires_at_once = expires_at_once;
    tree_insert(&consumer->lq->saved, &consumer->in_saved);
    sessions_schedule(b, consumer->lq);
}

/* A broken connection sends one request for each of its links, and the requests of other clients wait
 * behind them. Its client expects no reply, so the timers can do most of that work. */
static bool
yields_to_requests(const struct broker *b, const struct consumer *consumer)
{
    return consumer->link_end == LINK_END_CLIENT_LOST &&
           b->work.spent_steps[WORK_REQUESTS] >= b->work.limits[WORK_REQUESTS].class_steps / 2;
}

void
session_end_link(struct broker *b, struct client *c)
{
    struct consumer *consumer = c->consumer;
    consumer_leave(b, consumer);
    bool has_turn = (work_may_continue(b) && !yields_to_requests(b, consumer)) ||
                    consumer->session->unacked_count == 0;
    if (has_turn && !(ends_in_parts(consumer) && return_part(b, consumer)))
        consumer_end(b, consumer, ENDING_LOST);
    else
        consumer_save(b, consumer, true);
}

void
session_drop(struct broker *b, struct client *c)
{
    struct consumer *consumer = c->consumer;
    struct session *x = consumer->session;
    const struct queue *q = x->queue;
    mark_sent(x, c->frames_sent);
    consumer_leave(b, consumer);
    bool has_capacity =
        q->counts.saved_sessions < setting_max_tasks(q->settings, b->node_memory_bytes) &&
        memory_pool_allows(b, ACCOUNT_SESSIONS, q->tenant->account, SESSION_COST_BYTES);
    if (x->unacked_count + consumer->withdrawn_count == 0 && !(x->has_received && has_capacity))
        consumer_end(b, consumer, ENDING_LOST);
    else
        consumer_save(b, consumer, c->is_timed_out);
}

void
session_revoke(struct broker *b, struct consumer *consumer)
{
    consumer->is_revoked = true;
    if (consumer->client != NULL) {
        consumer_leave(b, consumer);
        consumer_save(b, consumer, true);
    } else if (!consumer->expires_at_once) {
        tree_remove(&consumer->lq->saved, &consumer->in_saved);
        consumer->expires_at_once = true;
        tree_insert(&consumer->lq->saved, &consumer->in_saved);
        sessions_schedule(b, consumer->lq);
    }
}

void
sessions_expire(struct broker *b, struct leader_queue *lq)
{
    struct tree_node *first;
    while (work_may_continue(b) && (first = tree_first(&lq->saved)) != NULL) {
        struct consumer *consumer = CONTAINER_OF(first, struct consumer, in_saved);
        if (session_deadline_ms(consumer->session) > b->clock.time_ms)
            break;
        if (ends_in_parts(consumer) && return_part(b, consumer))
            continue;
        tree_remove(&lq->saved, first);
        consumer_end(b, consumer, ENDING_LOST);
    }
    sessions_schedule(b, lq);
}

static int
compare_saved(const struct tree_node *a, const struct tree_node *b)
{
    const struct session *x = CONTAINER_OF(a, struct consumer, in_saved)->session;
    const struct session *y = CONTAINER_OF(b, struct consumer, in_saved)->session;
    if (consumer_of(x)->expires_at_once != consumer_of(y)->expires_at_once)
        return consumer_of(x)->expires_at_once ? -1 : 1;
    if (x->saved_ms != y->saved_ms)
        return x->saved_ms < y->saved_ms ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Clears the record of which unacked messages were sent. It dates from this node's
 * earlier leadership and is no longer valid. */
static void
clear_in_flight_marks(struct session *x)
{
    LIST_FOREACH (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        m->sent_seq = 0;
        m->was_sent = m->is_unseen = false;
    }
}

void
sessions_queue_init(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    tree_init(&lq->saved, compare_saved);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        clear_in_flight_marks(x);
        consumer_new_saved(lq, x);
        if (x->is_link)
            selective_restore_groups(b, consumer_of(x));
    }
}

void
sessions_queue_fini(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (consumer_of(x) != NULL) {
            timer_cancel(b, &consumer_of(x)->restriction_end);
            selective_end(b, consumer_of(x));
        }
        mem_free(x->leader);
        x->leader = NULL;
    }
}
