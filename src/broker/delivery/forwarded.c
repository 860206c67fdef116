/* Walks from a queue's dead-letter exchange to its destinations. */
#include "broker/delivery/forwarded.h"

#include "broker/tenant/authz.h"
#include "filter/binding_index.h"
#include "queue/forward_fields.h"
#include "queue/message/origin.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/work_steps.h"
#include "rpc/access.h"

#define BINDINGS_MAX 1000 /* One search follows at most this many bindings. */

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
    if (q == NULL)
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
    r->found->is_partial |= ++r->bindings > BINDINGS_MAX;
    return !r->found->is_partial;
}

static void
follow_bindings(struct reach *r, const struct queue *q)
{
    const struct topic *t = q->topic;
    const struct subscription *sub = NULL;
    if (r->has_key && (t->routing.type == ROUTING_DIRECT || t->routing.type == ROUTING_PATTERN))
        binding_index_search(t->bindings, &r->view, follow_cb, r);
    else
        while (!r->found->is_partial && (sub = topic_subscription_next(t, sub)) != NULL)
            (void)follow_cb(r, &sub->fields.queue);
    if (t->routing.alternate.size > 0)
        add_reached(r, state_queue_by_name(r->state, t->routing.alternate));
}

static void
find_reach(struct reach *r, const struct queue *q)
{
    struct forward_target target;
    char name[STORED_NAME_BYTES + 1];
    if (!forward_target_get(q->name, metadata_slice(q->metadata), &target))
        return;
    r->has_key = target.has_key;
    filter_view_init(&r->view, (struct message_source){.subject = target.key});
    if (forward_target_is_by_key(&target))
        r->found->is_partial = true;
    else
        add_reached(r, state_queue_by_name(r->state, forward_target_name(&target, name)));
    for (uint32_t i = 0; i < r->found->count; i++)
        if (r->found->all[i]->topic != NULL)
            follow_bindings(r, r->found->all[i]);
    r->found->is_partial |= r->view.steps >= FILTER_STEPS_MAX;
    q->state->work_steps += r->view.steps;
    filter_view_fini(&r->view);
}

struct forwarded_destinations
forwarded_find_destinations(const struct queue *q)
{
    struct forwarded_destinations found = {.count = 0};
    uint32_t kept = 0;
    find_reach(&(struct reach){.state = q->state, .found = &found}, q);
    for (uint32_t i = 0; i < found.count; i++)
        if (found.all[i]->topic == NULL)
            found.all[kept++] = found.all[i];
    found.count = kept;
    return found;
}

const struct queue *
forwarded_find_holder(const struct queue *q)
{
    const struct forwarded_destinations to = forwarded_find_destinations(q);
    return to.count == 1 && !to.is_partial && !queue_forwards(to.all[0]) ? to.all[0] : NULL;
}

bool
forwarded_is_last_stop(const struct queue *q)
{
    return q->topic == NULL && !queue_forwards(q) && !queue_is_dead_target(q->state, q) &&
           senders_have_dead_letters_for(q->state, q);
}

bool
forwarded_is_failure(const struct message *m)
{
    return (FORWARDED_FAILURES >> origin_of(m).reason & 1) != 0 && !queue_forwards(m->queue);
}

bool
forwarded_may_return(struct broker *b,
                     struct credential credential,
                     bool names_origin,
                     const struct message *m)
{
    const struct queue *origin = origin_queue(m);
    return origin != NULL && (names_origin || forwarded_find_holder(origin) == m->queue) &&
           authz_allow_other(b, credential, origin, ACCESS_MANAGE | ACCESS_PUBLISH);
}
