/* Walks from a queue's dead-letter exchange to its destinations. */
#include "broker/delivery/forwarded.h"

#include "broker/tenant/authz.h"
#include "filter/binding_index.h"
#include "queue/forward_fields.h"
#include "queue/message/ledger.h"
#include "queue/message/origin.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/work_steps.h"
#include "rpc/access.h"

#define BINDINGS_MAX 10000 /* One search follows at most this many bindings. */

/* The topics and queues to which a dead-letter exchange can lead, in the order of discovery. */
struct reach {
    const struct state *state;
    bool has_key;
    struct filter_view view; /* With has_key, a message that has the dead-letter routing key. */
    uint32_t bindings;
    struct forwarded_destinations *found;
};

/* q may be NULL. */
static void
add_reached(struct reach *r, const struct queue *q)
{
    struct forwarded_destinations *found = r->found;
    if (q == NULL || (q->topic == NULL && q->counts.messages == q->counts.dead))
        return;
    q->state->work_steps += WORK_VISIT_STEPS;
    for (uint32_t i = 0; i < found->count; i++)
        if (found->all[i] == q)
            return;
    if (found->count < FORWARDED_REACH_MAX)
        found->all[found->count++] = q;
    else
        found->is_partial = true;
}

static bool
follow_cb(void *ctx, const struct slice *owner)
{
    struct reach *r = ctx;
    const struct subscription *sub = subscription_of_owner(owner);
    sub->topic->state->work_steps += WORK_VISIT_STEPS;
    add_reached(r, subscription_receiver(sub));
    return ++r->bindings < BINDINGS_MAX;
}

static void
follow_bindings(struct reach *r, const struct queue *q)
{
    const struct topic *t = q->topic;
    const struct subscription *sub = NULL;
    if (r->has_key && (t->routing.type == ROUTING_DIRECT || t->routing.type == ROUTING_PATTERN))
        binding_index_search(t->bindings, &r->view, follow_cb, r);
    else
        while (r->bindings < BINDINGS_MAX && (sub = topic_subscription_next(t, sub)) != NULL)
            (void)follow_cb(r, &sub->fields.queue);
    if (t->routing.alternate.size > 0)
        add_reached(r, state_queue_by_name(r->state, t->routing.alternate));
}

/* Without a dead-letter routing key, the default exchange leads to the queues that the routing keys
 * of q's messages name. Those are the queues that q's bindings match. */
static void
add_by_key(struct reach *r, const struct queue *q)
{
    const struct queue *to = state_queue_resume(r->state, 0);
    for (; q->subscription_count > 0 && to != NULL && r->bindings < BINDINGS_MAX;
         to = state_queue_resume(r->state, to->number + 1)) {
        bool is_candidate = to->topic == NULL && to->counts.messages > 0;
        r->bindings += is_candidate ? q->subscription_count : 1;
        q->state->work_steps += WORK_VISIT_STEPS;
        if (is_candidate && senders_may_forward_by_key(r->state, q, to))
            add_reached(r, to);
    }
}

static void
find_reach(struct reach *r, const struct queue *q)
{
    struct forward_target target;
    char name[STORED_NAME_BYTES + 1];
    if (!forward_target_get(metadata_slice(q->metadata), &target))
        return;
    r->has_key = target.has_key;
    filter_view_init(&r->view, (struct message_source){.subject = target.key});
    if (forward_target_is_by_key(&target))
        add_by_key(r, q);
    else
        add_reached(r, state_queue_by_name(r->state, forward_target_name(&target, name)));
    for (uint32_t i = 0; i < r->found->count; i++)
        if (r->found->all[i]->topic != NULL)
            follow_bindings(r, r->found->all[i]);
    r->found->is_partial |= r->bindings >= BINDINGS_MAX || r->view.steps >= FILTER_STEPS_MAX;
    q->state->work_steps += r->view.steps;
    filter_view_fini(&r->view);
}

void
forwarded_find_destinations(const struct state *s,
                            const struct queue *q,
                            struct forwarded_destinations *ret)
{
    uint32_t kept = 0;
    ret->count = 0;
    ret->is_partial = false;
    find_reach(&(struct reach){.state = s, .found = ret}, q);
    for (uint32_t i = 0; i < ret->count; i++)
        if (ret->all[i]->topic == NULL && ret->all[i] != q)
            ret->all[kept++] = ret->all[i];
    ret->count = kept;
}

bool
forwarded_is_last_stop(const struct state *s, const struct queue *q)
{
    return !queue_forwards(q) && !queue_is_dead_target(s, q) && senders_have_dead_letters_for(s, q);
}

bool
forwarded_is_retry_queue(const struct queue *q)
{
    return q->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT && queue_forwards(q);
}

bool
forwarded_is_work_queue(const struct queue *q)
{
    return ledger_removed(q, REMOVED_ACKED) > 0 || queue_forwards(q);
}

bool
forwarded_is_failure(const struct message *m)
{
    const struct dead_origin origin = origin_of(m);
    return origin.name.size > 0 &&
           (origin.reason != DEAD_EXPIRED || !forwarded_is_work_queue(m->queue));
}

bool
forwarded_may_return(struct broker *b,
                     struct credential credential,
                     uint8_t reasons,
                     const struct message *m)
{
    const struct queue *origin = origin_queue(m);
    return origin != NULL && (forwarded_is_failure(m) || (reasons & 1u << DEAD_EXPIRED) != 0) &&
           authz_allow_other(b, credential, origin, ACCESS_MANAGE | ACCESS_PUBLISH);
}
