/* Repeats the checks of broker/tenant/authz.h for the clients, sessions, leases and tasks of a
 * queue. */
#include "broker/lifecycle/authz_enforce.h"

#include "base/mem.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/core/timer.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/session.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/api_authorize.h"
#include "broker/lifecycle/purge.h"
#include "broker/operator/task.h"
#include "broker/tenant/authz.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"

/* After a change of keys, the schedules and leases of this many active queues are checked
 * ahead of the pass over all queues. */
#define AHEAD_OF_PASS_MAX 1024

/* Closes the queue's logged-in clients whose credential no longer permits their role,
 * and returns their number. A client whose password is still being verified is checked
 * when the verification ends. */
static uint32_t
enforce_clients(struct broker *b, struct leader_queue *lq)
{
    uint32_t count = 0;
    LIST_FOREACH_SAFE (node, &lq->clients.all) {
        struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        if (c->phase == CLIENT_OPEN &&
            !authz_allow_link(b, client_credential(c), lq->queue->name, c->role, c->link_options)) {
            client_revoke(b, c);
            count++;
        }
    }
    return count;
}

static void
enforce_tasks(struct broker *b, const struct queue *q)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++) {
        const struct queue_task *task = task_running(q, kind);
        if (task != NULL && !authz_allow_task(b, q, task))
            (void)!broker_cancel_task(b, q, &task->id);
    }
}

static void
enforce_sessions(struct broker *b, const struct queue *q)
{
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (!authz_allow_role(b, x->credential, q->name, ROLE_SUBSCRIBER))
            session_revoke(b, consumer_of(x));
    }
}

/* The loop looks up the next lease again after each requeue, because a requeue can also
 * change the other leased messages that have the same message key. */
void
authz_enforce_leases(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    uint64_t permitted = 0; /* The last credential that has passed the check. */
    struct message *m = leased_from(q, lq->revocation.until_ms, lq->revocation.order);
    while (m != NULL) {
        lq->revocation.until_ms = m->until_ms;
        lq->revocation.order = m->order;
        if (!work_may_continue(b)) {
            timer_set(b, queue_timer(lq, TIMER_RECHECK), b->clock.time_ms);
            return;
        }
        work_charge(b, WORK_VISIT_STEPS);
        if (credential_pack(m->credential) == permitted ||
            authz_allow_role(b, m->credential, q->name, ROLE_SUBSCRIBER)) {
            permitted = credential_pack(m->credential);
            m = leased_next(m);
        } else {
            work_charge(b, WORK_DECISION_STEPS);
            (void)requeue_interrupted(b, m, MSG_HISTORY_REVOKED);
            m = leased_from(q, lq->revocation.until_ms, lq->revocation.order);
        }
    }
}

void
authz_enforce_stored(struct broker *b, struct leader_queue *lq)
{
    lq->revocation.until_ms = lq->revocation.order = 0;
    schedules_recheck(b, lq);
    authz_enforce_leases(b, lq);
}

/* Rejects each long poll of the queue whose credential no longer permits it to
 * receive. */
static void
polls_enforce(struct broker *b, struct leader_queue *lq)
{
    struct list *lists[] = {&lq->polls.waiting, &lq->polls.paused, &lq->pager.polls};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        LIST_FOREACH_SAFE (node, lists[i]) {
            struct poll *poll = CONTAINER_OF(node, struct poll, in_leader_queue);
            enum failure code = api_authorize(b, lq->queue, poll->request);
            if (code != FAILURE_NONE)
                api_refuse(b, poll_take(b, poll), code);
        }
    }
}

/* Requeued messages are dispatched in a later turn, so no revoked client gets them. */
static uint32_t
enforce_users(struct broker *b, struct leader_queue *lq)
{
    work_charge(b, WORK_VISIT_STEPS * (1 + lq->clients.open_count + lq->polls.count));
    polls_enforce(b, lq);
    purge_enforce(b, lq);
    uint32_t count = enforce_clients(b, lq);
    enforce_sessions(b, lq->queue);
    enforce_tasks(b, lq->queue);
    return count;
}

uint32_t
authz_enforce(struct broker *b, struct leader_queue *lq)
{
    uint32_t count = enforce_users(b, lq);
    authz_enforce_stored(b, lq);
    return count;
}

void
authz_keys_changed(struct broker *b)
{
    authz_drop_keys(b);
    (void)authz_keys(b); /* A key must expire even if only schedules use it. */
    uint32_t count = 0;
    ACTIVE_FOREACH (lq, b) {
        (void)enforce_users(b, lq);
        if (count++ < AHEAD_OF_PASS_MAX)
            authz_enforce_stored(b, lq);
    }
    leader_queues_begin_pass(b);
}

void
authz_key_added(struct broker *b)
{
    bool is_expiry_due = b->keys == NULL || b->keys->expires_ms <= b->clock.time_ms;
    uint32_t count = is_expiry_due ? 0 : b->keys->count;
    authz_drop_keys(b);
    /* The new copy can also lack another key or secret, which has just expired. */
    if (is_expiry_due || authz_keys(b)->count <= count)
        authz_keys_changed(b);
    else
        leader_queues_begin_pass(b);
}
