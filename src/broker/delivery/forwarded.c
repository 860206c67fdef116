/* Walks from a queue's dead-letter exchange to its destinations, and samples their messages. */
#include "broker/delivery/forwarded.h"

#include "broker/delivery/forward.h"
#include "broker/tenant/authz.h"
#include "queue/forward_fields.h"
#include "queue/message/ledger.h"
#include "queue/message/origin.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/work_steps.h"
#include "rpc/access.h"

/* The limits of one search. A queue without messages does not count as reached. */
#define REACHED_MAX       256
#define BINDINGS_MAX      10000
#define QUEUE_SAMPLE_MAX  5000
#define SEARCH_SAMPLE_MAX 20000

/* The topics and queues to which a dead-letter exchange can lead, in the order of discovery. */
struct reach {
    const struct state *state;
    bool has_key;
    struct filter_view view; /* With has_key, a message that has the dead-letter routing key. */
    uint32_t bindings;
    uint32_t count;
    const struct queue *all[REACHED_MAX];
};

/* q may be NULL. */
static void
add_reached(struct reach *r, const struct queue *q)
{
    if (q == NULL || r->count == REACHED_MAX ||
        (q->topic == NULL && q->counts.messages == q->counts.dead))
        return;
    q->state->work_steps += WORK_VISIT_STEPS;
    for (uint32_t i = 0; i < r->count; i++)
        if (r->all[i] == q)
            return;
    r->all[r->count++] = q;
}

static void
follow_bindings(struct reach *r, const struct queue *q)
{
    const struct topic *t = q->topic;
    bool is_by_key =
        r->has_key && (t->routing.type == ROUTING_DIRECT || t->routing.type == ROUTING_PATTERN);
    for (uint32_t i = 0; i < t->subscription_count && r->bindings < BINDINGS_MAX &&
                         r->view.steps < FILTER_STEPS_MAX;
         i++, r->bindings++) {
        struct subscription *sub = t->subscriptions[i];
        q->state->work_steps += WORK_VISIT_STEPS;
        if (!is_by_key || predicate_matches(subscription_predicate(sub), &r->view))
            add_reached(
                r, state_queue_by_name(r->state, slice_from_text(subscription_queue_name(sub))));
    }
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
    for (uint32_t i = 0; i < r->count; i++)
        if (r->all[i]->topic != NULL)
            follow_bindings(r, r->all[i]);
    q->state->work_steps += r->view.steps;
    filter_view_fini(&r->view);
}

/* Returns true if the messages that expire in `from` seem to be work for `to`. A delay queue never
 * gets an ack. Its destination does, or continues a retry loop. `from` is NULL if it was deleted,
 * which frameworks do with an idle delay queue. */
static bool
is_delay_route(const struct queue *from, const struct queue *to)
{
    return (from == NULL || ledger_removed(from, REMOVED_ACKED) == 0) &&
           (ledger_removed(to, REMOVED_ACKED) > 0 || queue_forwards(to));
}

/* Counts the dead letters of `origin` among the newest messages of q. Examines at most *left
 * messages, and subtracts their number from it. Sets *has_delayed if it leaves some out. */
static struct forwarded_holder
sample_holder(const struct queue *q, const struct queue *origin, uint64_t *left, bool *has_delayed)
{
    struct forwarded_holder holder = {.queue = q};
    const struct slice name = slice_from_text(origin->name);
    uint64_t examined = 0;
    for (const struct tree_node *n = tree_last(&q->messages);
         n != NULL && examined < min_u64(*left, QUEUE_SAMPLE_MAX); n = tree_prev(n), examined++) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (!origin_matches(m, name))
            continue;
        if (forwarded_is_failure(m))
            holder.count++;
        else
            *has_delayed = true;
    }
    holder.is_exact = examined == q->counts.messages - q->counts.dead;
    /* Only a queue that has delivered messages can have failures among the unexamined ones. */
    if (!holder.is_exact && holder.count == 0 && origin->totals.delivered == 0 &&
        is_delay_route(origin, q))
        holder.is_exact = *has_delayed = true;
    q->state->work_steps += WORK_VISIT_STEPS * examined;
    *left -= examined;
    return holder;
}

struct forwarded_holders
forwarded_find_holders(const struct state *s, const struct queue *q)
{
    struct reach reach = {.state = s};
    struct forwarded_holders found = {.count = 0};
    struct forwarded_holders possible = {.count = 0};
    uint64_t left = SEARCH_SAMPLE_MAX;
    find_reach(&reach, q);
    for (uint32_t i = 0; i < reach.count; i++) {
        if (reach.all[i]->topic != NULL || reach.all[i] == q)
            continue;
        const struct forwarded_holder holder =
            sample_holder(reach.all[i], q, &left, &found.has_delayed);
        struct forwarded_holders *list = holder.count > 0 ? &found : &possible;
        if ((holder.count > 0 || !holder.is_exact) && list->count < FORWARDED_HOLDERS_MAX)
            list->all[list->count++] = holder;
    }
    for (unsigned i = 0; i < possible.count && found.count < FORWARDED_HOLDERS_MAX; i++)
        found.all[found.count++] = possible.all[i];
    return found;
}

bool
forwarded_may_exist(const struct queue *q)
{
    return queue_forwards(q) && ledger_removed(q, REMOVED_MOVED) > 0;
}

struct forwarded_holder
forwarded_count(const struct state *s, const struct queue *q)
{
    struct forwarded_holder sum = {.is_exact = true};
    if (!forwarded_may_exist(q))
        return sum;
    const struct forwarded_holders holders = forwarded_find_holders(s, q);
    for (const struct forwarded_holder *h = holders.all; h < holders.all + holders.count; h++) {
        if (forward_is_delay_queue(h->queue))
            continue;
        sum.is_exact = sum.is_exact && h->is_exact && sum.count == 0;
        sum.count = max_u64(sum.count, h->count);
    }
    return sum;
}

bool
forwarded_is_failure(const struct message *m)
{
    const struct dead_origin origin = origin_of(m);
    return origin.name.size > 0 &&
           (origin.reason != DEAD_EXPIRED || !is_delay_route(origin_queue(m), m->queue));
}

bool
forwarded_is_holder(const struct state *s, const struct queue *q)
{
    const struct tree_node *n = tree_last(&q->messages);
    for (uint32_t i = 0; n != NULL && i < QUEUE_SAMPLE_MAX; n = tree_prev(n), i++) {
        q->state->work_steps += WORK_VISIT_STEPS;
        if (forwarded_is_failure(CONTAINER_OF(n, struct message, in_ids)))
            return true;
    }
    /* The messages on disk are unknown, so the bindings decide. */
    return q->counts.paged > q->counts.paged_dead && ledger_removed(q, REMOVED_ACKED) == 0 &&
           !queue_forwards(q) && !queue_is_dead_target(s, q) && senders_have_dead_letters_for(s, q);
}

bool
forwarded_may_return(struct broker *b, struct credential credential, const struct message *m)
{
    const struct queue *origin = origin_queue(m);
    return origin != NULL &&
           authz_allow_other(b, credential, origin, ACCESS_MANAGE | ACCESS_PUBLISH);
}
