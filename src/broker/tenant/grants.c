/* Compares the grantors of bindings and dead-letter-queue settings with the current access keys. */
#include "broker/tenant/grants.h"

#include "broker/admin/metadata.h"
#include "broker/admin/operate.h"
#include "broker/internal.h"
#include "broker/tenant/authz.h"
#include "broker/topic/topics.h"
#include "queue/tenant/tenant.h"

struct slice
grants_current_grantor(const struct broker *b)
{
    struct slice id = slice_of(b->actor.name, b->actor.name_size);
    /* A key that was deleted while its command waited may have no tenant, but it is not the
     * operator. */
    bool has_grantor = b->actor.kind == ACTOR_KEY &&
                       (operate_creator(b) != NULL || tenant_find(b->state, id) == NULL);
    return has_grantor ? id : slice_from_text("");
}

/* --- Bindings --- */

static bool
may_bind(struct broker *b, struct slice grantor, const struct subscription *sub)
{
    struct slice fallback = sub->fields.options.fallback;
    return grantor.size == 0 ||
           (authz_key_allows(b, grantor, sub->topic->name, ACCESS_TO_SET) &&
            authz_key_allows(b, grantor, subscription_queue_name(sub), ACCESS_TO_SET) &&
            (fallback.size == 0 ||
             authz_key_allows(b, grantor, (const char *)fallback.data, ACCESS_PUBLISH)));
}

static bool
needs_change(struct broker *b, const struct subscription *sub)
{
    return may_bind(b, sub->fields.grantor, sub) ? sub->fields.position.is_suspended
                                                 : !sub->fields.position.is_paused;
}

void
grants_enforce_binding(struct broker *b, const struct subscription *sub)
{
    if (needs_change(b, sub))
        topics_set_suspended(b, sub, !sub->fields.position.is_suspended);
}

bool
broker_adopt_binding(struct broker *b, const struct subscription **sub)
{
    if (may_bind(b, (*sub)->fields.grantor, *sub))
        return true;
    /* A queue password never covers both the topic and the queue. */
    if (b->actor.kind == ACTOR_LOGIN || b->actor.kind == ACTOR_ANONYMOUS ||
        !may_bind(b, grants_current_grantor(b), *sub))
        return false;
    *sub = topics_set_grantor(b, *sub, grants_current_grantor(b));
    grants_enforce_binding(b, *sub);
    return true;
}

/* --- Dead-letter queues --- */

void
grants_adopt_dead_target(struct broker *b, const struct queue *q)
{
    struct dead_grant grant = {.is_suspended = false};
    if (q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 && !queue_owns_dlq(q))
        grant.grantor = grants_current_grantor(b);
    broker_metadata_set_grant(b, q, grant);
    grants_enforce_dead_target(b, q);
}

void
grants_enforce_dead_target(struct broker *b, const struct queue *q)
{
    struct dead_grant grant = metadata_dead_grant(metadata_slice(q->metadata));
    const struct queue *to = queue_dead_target(b->state, q);
    bool is_denied = grant.grantor.size > 0 && to != NULL &&
                     !authz_key_allows(b, grant.grantor, to->name, ACCESS_PUBLISH);
    if (is_denied != grant.is_suspended)
        broker_metadata_set_grant(b, q, (struct dead_grant){grant.grantor, is_denied});
}

/* A repeated call starts with the first binding again. The visits are charged last, so that they
 * cannot use up every turn before a binding has changed. */
bool
grants_enforce(struct broker *b, const struct queue *q)
{
    const struct topic *t = q->topic;
    if (t == NULL ? q->settings[SETTING_DEAD_LETTER_QUEUE] == 0 || q->metadata == NULL
                  : t->subscription_count == 0)
        return true;
    if (!work_may_continue(b))
        return false;
    if (t == NULL) {
        grants_enforce_dead_target(b, q);
        return true;
    }
    uint32_t i = 0;
    for (; i < t->subscription_count && work_may_continue(b); i++)
        grants_enforce_binding(b, t->subscriptions[i]);
    work_charge(b, WORK_VISIT_STEPS * i);
    return i == t->subscription_count;
}
