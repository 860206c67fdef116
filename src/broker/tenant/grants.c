/* Compares the grantors of bindings and dead-letter-queue settings with the current access keys. */
#include "broker/tenant/grants.h"

#include "broker/admin/audit.h"
#include "broker/admin/metadata.h"
#include "broker/admin/operate.h"
#include "broker/client/jms_subscriber.h"
#include "broker/delivery/forward.h"
#include "broker/internal.h"
#include "broker/tenant/authz.h"
#include "broker/topic/topics.h"
#include "queue/forward_fields.h"
#include "queue/jobs/schedule.h"
#include "queue/record/record_check.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"

#include <string.h>

/* The maximum number of keys that may add bindings between one exchange and one destination. */
#define GRANTORS_MAX 60

_Static_assert((LIMIT_ACCESS_ID_BYTES + 2) * GRANTORS_MAX <= LIMIT_SUBSCRIPTION_NOTES_BYTES,
               "the grantors must fit in the notes of a subscription");

struct slice
grants_current_grantor(struct broker *b)
{
    struct slice id = slice_of(b->actor.name, b->actor.name_size);
    if (b->actor.kind != ACTOR_KEY)
        return slice_from_text("");
    /* A key that was deleted while its command waited may have no tenant, but it is not the
     * operator. */
    if (operate_creator(b) != NULL || tenant_find(b->state, id) == NULL)
        return id;
    b->grantor[0] = GRANTOR_OPERATOR_MARK;
    memcpy(b->grantor + 1, id.data, id.size);
    return slice_of(b->grantor, 1 + id.size);
}

/* Returns the grantor, without its operator's mark if its key has been demoted. A missing key keeps
 * the mark, unless its deletion would then end a suspension. */
static struct slice
apply_demotion(const struct broker *b, struct slice grantor, bool is_suspended)
{
    if (!grantor_is_operator(grantor))
        return grantor;
    const struct stored_access *key = access_find(b->state, grantor_key_id(grantor));
    bool is_demoted = key != NULL ? !key->fields.quotas.is_exempt : is_suspended;
    return is_demoted ? grantor_key_id(grantor) : grantor;
}

static bool
needs_permissions(struct slice grantor)
{
    return grantor.size > 0 && !grantor_is_operator(grantor);
}

/* --- Bindings --- */

bool
grants_allow_binding(struct broker *b,
                     struct slice key_id,
                     const char *topic,
                     const char *destination)
{
    const struct queue *q = state_queue_by_name(b->state, slice_from_text(topic));
    bool is_ordinary = q != NULL && !topic_is_exchange(q);
    return authz_key_allows(b, key_id, topic, is_ordinary ? ACCESS_TO_SET : ACCESS_CONSUME) &&
           authz_key_allows(b, key_id, destination,
                            is_ordinary ? ACCESS_TO_SET : ACCESS_PUBLISH | ACCESS_CONSUME);
}

static bool
may_bind(struct broker *b, struct slice grantor, const struct subscription *sub)
{
    struct slice fallback = sub->fields.options.fallback;
    grantor = apply_demotion(b, grantor, sub->fields.position.is_suspended);
    return !needs_permissions(grantor) ||
           (grants_allow_binding(b, grantor, sub->topic->name, subscription_queue_name(sub)) &&
            (fallback.size == 0 ||
             authz_key_allows(b, grantor, (const char *)fallback.data, ACCESS_PUBLISH)));
}

/* Stores the grantors of a subscription in `ret`, and returns their number. The first may be empty.
 * In an exchange, the subscription's notes list the others, each after a 1-byte size. */
static unsigned
list_grantors(const struct subscription *sub, struct slice ret[GRANTORS_MAX])
{
    struct reader r = reader_of(sub->fields.options.notes);
    unsigned count = 1;
    ret[0] = sub->fields.grantor;
    while (reader_left(&r) > 0 && !r.bad && topic_is_exchange(sub->topic) && count < GRANTORS_MAX) {
        ret[count] = read_slice(&r, read_u8(&r));
        count += record_is_access_id(grantor_key_id(ret[count]));
    }
    return count;
}

/* Returns a grantor that lacks a permission, or an empty slice. */
static struct slice
denied_grantor(struct broker *b, const struct subscription *sub)
{
    struct slice all[GRANTORS_MAX];
    for (unsigned i = 0, count = list_grantors(sub, all); i < count; i++)
        if (!may_bind(b, all[i], sub))
            return all[i];
    return slice_from_text("");
}

static bool
is_granted(struct broker *b, const struct subscription *sub)
{
    return denied_grantor(b, sub).size == 0;
}

/* Sets the first grantor, which reports name. In an exchange, the others remain and get their
 * demotions, except for deleted operator keys and, in a takeover, those that lack a permission.
 * Invalidates `sub` and returns its replacement. */
static const struct subscription *
store_grantors(struct broker *b,
               const struct subscription *sub,
               struct slice first,
               bool is_takeover)
{
    struct slice all[GRANTORS_MAX];
    struct bytes others = {0};
    unsigned count = topic_is_exchange(sub->topic) ? list_grantors(sub, all) : 0;
    for (unsigned i = 0; i < count; i++) {
        struct slice g = apply_demotion(b, all[i], false);
        if (g.size == 0 || slice_equal(g, first) || (is_takeover && !may_bind(b, g, sub)) ||
            (grantor_is_operator(g) && access_find(b->state, grantor_key_id(g)) == NULL))
            continue;
        bytes_put_u8(&others, (uint8_t)g.size);
        bytes_put_slice(&others, g);
    }
    struct slice notes = count > 0 ? slice_of(others.data, others.size) : sub->fields.options.notes;
    if (!slice_equal(first, sub->fields.grantor) ||
        !slice_equal(notes, sub->fields.options.notes)) {
        work_charge(b, WORK_DECISION_STEPS + sub->fields.options.filter.size / WORK_STEP_BYTES);
        sub = topics_set_grantor(b, sub, first, notes);
    }
    bytes_fini(&others);
    return sub;
}

static bool
has_grantor(const struct subscription *sub, struct slice grantor)
{
    struct slice all[GRANTORS_MAX];
    for (unsigned i = list_grantors(sub, all); i > 0; i--)
        if (slice_equal(all[i - 1], grantor))
            return true;
    return false;
}

unsigned
grants_join_binding(struct broker *b, const struct subscription **sub)
{
    struct slice all[GRANTORS_MAX];
    struct slice grantor = grants_current_grantor(b);
    if (grantor.size == 0 || !topic_is_exchange((*sub)->topic) || has_grantor(*sub, grantor))
        return 0;
    /* A takeover removes the revoked grantors, which makes room. */
    if (list_grantors(*sub, all) == GRANTORS_MAX)
        return !is_granted(b, *sub) && broker_adopt_binding(b, sub) ? 0 : FAILURE_BINDINGS;
    *sub = store_grantors(b, *sub, grantor, false);
    return 0;
}

static bool
needs_change(struct broker *b, const struct subscription *sub)
{
    return is_granted(b, sub) ? sub->fields.position.is_suspended : !sub->fields.position.is_paused;
}

void
grants_enforce_binding(struct broker *b, const struct subscription *sub)
{
    if (needs_change(b, sub))
        topics_set_suspended(b, sub, !sub->fields.position.is_suspended);
}

/* Stores the demotion of the binding's grantor, so that it outlasts the deletion of the key.
 * Invalidates `sub` and returns its replacement. */
static const struct subscription *
store_demotion(struct broker *b, const struct subscription *sub)
{
    struct slice first = sub->fields.grantor;
    if (sub->fields.options.notes.size > 0 && topic_is_exchange(sub->topic) && !is_granted(b, sub))
        first = denied_grantor(b, sub);
    return store_grantors(b, sub, apply_demotion(b, first, sub->fields.position.is_suspended),
                          false);
}

bool
grants_deny(struct broker *b, const struct subscription *sub)
{
    return (sub->fields.position.is_paused && !is_granted(b, sub)) || subscriber_is_denied(b, sub);
}

bool
broker_adopt_binding(struct broker *b, const struct subscription **sub)
{
    if (is_granted(b, *sub))
        return true;
    /* A queue password never covers both the topic and the queue. */
    if (b->actor.kind == ACTOR_LOGIN || b->actor.kind == ACTOR_ANONYMOUS ||
        !may_bind(b, grants_current_grantor(b), *sub))
        return false;
    *sub = store_grantors(b, *sub, grants_current_grantor(b), true);
    grants_enforce_binding(b, *sub);
    return true;
}

/* --- Dead-letter queues and exchanges --- */

bool
grants_allow_publish(struct broker *b, struct dead_grant grant, const char *name)
{
    struct slice grantor = apply_demotion(b, grant.grantor, grant.is_suspended);
    return !needs_permissions(grantor) || authz_key_allows(b, grantor, name, ACCESS_PUBLISH);
}

bool
grants_would_expose(struct broker *b, struct dead_grant grant, const char *from, const char *to)
{
    /* NOLINTNEXTLINE(misc-redundant-expression) */
    const uint8_t reads = ACCESS_CONSUME | ACCESS_TO_READ | ACCESS_TO_SET;
    struct slice grantor = apply_demotion(b, grant.grantor, grant.is_suspended);
    return needs_permissions(grantor) && !authz_key_allows(b, grantor, from, reads) &&
           authz_key_allows(b, grantor, to, reads);
}

/* Returns true if q has a dead-letter exchange or an alternate exchange. */
static bool
names_exchange(const struct queue *q)
{
    return q->topic != NULL ? q->topic->routing.alternate.size > 0 : queue_forwards(q);
}

static bool
may_divert(struct broker *b, struct slice grantor, const char *from, const char *to)
{
    return authz_key_allows(b, grantor, to, ACCESS_PUBLISH) &&
           !grants_would_expose(b, (struct dead_grant){grantor, false}, from, to);
}

/* Returns false if the metadata of `from` has such an exchange that the grantor may not use. If each
 * message names its own queue, that is checked later, and the grantor must be able to declare. */
static bool
may_forward(struct broker *b, struct slice grantor, struct slice map, const char *from)
{
    struct forward_target target;
    char name[STORED_NAME_BYTES + 1];
    struct slice alternate = metadata_attribute(map, METADATA_ALTERNATE_TOPIC);
    if (!needs_permissions(grantor))
        return true;
    if (alternate.size > 0)
        return name_of_topic(alternate, name).size > 0 && may_divert(b, grantor, from, name);
    if (!forward_target_get(map, &target))
        return true;
    if (target.exchange.size == 0 && !target.has_key)
        return authz_key_allows(b, grantor, from, ACCESS_PUBLISH | ACCESS_CONSUME);
    (void)forward_target_name(&target, name);
    return may_divert(b, grantor, from, name);
}

bool
grants_allow_forwarding(struct broker *b, struct slice name, struct slice map)
{
    char from[STORED_NAME_BYTES + 1] = "";
    memcpy(from, name.data, name.size);
    return may_forward(b, grants_current_grantor(b), map, from);
}

void
grants_adopt_forwarding(struct broker *b, const struct queue *q)
{
    if (!names_exchange(q))
        return;
    grants_refresh_dead_target(b, q);
    if (!queue_dead_target_is_suspended(q) || b->actor.kind == ACTOR_ANONYMOUS ||
        !may_forward(b, grants_current_grantor(b), metadata_slice(q->metadata), q->name))
        return;
    grants_adopt_dead_target(b, q);
    forward_all(b, leader_queue_of(q));
}

void
grants_adopt_dead_target(struct broker *b, const struct queue *q)
{
    struct dead_grant grant = {.is_suspended = false};
    if ((q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 && !queue_owns_dlq(q)) || names_exchange(q))
        grant.grantor = grants_current_grantor(b);
    broker_metadata_set_grant(b, q, grant);
    grants_enforce_dead_target(b, q);
}

void
grants_enforce_dead_target(struct broker *b, const struct queue *q)
{
    struct dead_grant grant = metadata_dead_grant(metadata_slice(q->metadata));
    const struct queue *to = queue_dead_target(b->state, q);
    struct slice grantor = apply_demotion(b, grant.grantor, grant.is_suspended);
    bool is_denied = to != NULL ? !grants_allow_publish(b, grant, to->name)
                                : !may_forward(b, grantor, metadata_slice(q->metadata), q->name);
    if (grant.is_suspended && !is_denied)
        forward_all(b, leader_queue_of(q));
    if (is_denied != grant.is_suspended || grantor.size != grant.grantor.size)
        broker_metadata_set_grant(b, q, (struct dead_grant){grantor, is_denied});
}

/* A repeated call starts with the first binding again. The visits are charged last, so that they
 * cannot use up every turn before a binding has changed. */
bool
grants_enforce(struct broker *b, const struct queue *q)
{
    const struct topic *t = q->topic;
    if (!grants_exist(q))
        return true;
    if (!work_may_continue(b))
        return false;
    if (t == NULL || names_exchange(q))
        grants_enforce_dead_target(b, q);
    if (t == NULL)
        return true;
    uint32_t i = 0;
    for (; i < t->subscription_count && work_may_continue(b); i++)
        grants_enforce_binding(b, store_demotion(b, t->subscriptions[i]));
    work_charge(b, WORK_VISIT_STEPS * i);
    return i == t->subscription_count;
}

bool
grants_exist(const struct queue *q)
{
    return q->topic == NULL ? q->metadata != NULL &&
                                  (q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 || queue_forwards(q))
                            : q->topic->subscription_count > 0 || names_exchange(q);
}

const char *
grants_find_dependent(struct broker *b, const struct queue *q, struct slice id)
{
    uint32_t count = q->topic != NULL ? q->topic->subscription_count : 0;
    work_charge(b, WORK_DECISION_STEPS + WORK_VISIT_STEPS * count);
    for (uint32_t i = 0; i < count; i++)
        if (has_grantor(q->topic->subscriptions[i], id))
            return "a subscription";
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number)) {
        work_charge(b, WORK_VISIT_STEPS);
        if (slice_equal(x->fields.owner, id))
            return "a schedule";
    }
    if (grants_exist(q) &&
        slice_equal(metadata_dead_grant(metadata_slice(q->metadata)).grantor, id))
        return q->topic != NULL ? "the alternate exchange" : "the dead-letter target";
    return NULL;
}

/* --- Uses that precede the enforcement --- */

bool
grants_may_be_stale(const struct broker *b, const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    return lq == NULL || timer_is_set(&b->queues.pass) ||
           timer_is_set(queue_timer_peek(lq, TIMER_REVOKE));
}

bool
grants_await_suspension(struct broker *b, const struct subscription *sub)
{
    return !sub->fields.position.is_paused && grants_may_be_stale(b, sub->topic) &&
           !is_granted(b, sub);
}

bool
grants_deny_alternate(struct broker *b, const struct queue *q)
{
    if (!grants_may_be_stale(b, q))
        return q->topic->routing.is_alternate_suspended;
    struct slice map = metadata_slice(q->metadata);
    struct dead_grant grant = metadata_dead_grant(map);
    return !may_forward(b, apply_demotion(b, grant.grantor, grant.is_suspended), map, q->name);
}

void
grants_refresh_dead_target(struct broker *b, const struct queue *q)
{
    if (q->metadata == NULL || !grants_may_be_stale(b, q) || !grants_exist(q))
        return;
    const struct actor actor = b->actor;
    broker_set_actor(b, NULL); /* The current client has not made this change. */
    grants_enforce_dead_target(b, q);
    broker_set_actor(b, &actor);
}

void
grants_store_demotions(struct broker *b)
{
    if (!b->queues.may_have_demotions)
        return;
    b->queues.may_have_demotions = false;
    LIST_FOREACH (node, &b->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (!grants_exist(q) || !grants_may_be_stale(b, q))
            continue;
        uint32_t count = q->topic != NULL ? q->topic->subscription_count : 0;
        work_charge(b, WORK_VISIT_STEPS * (1 + count));
        for (uint32_t i = 0; i < count; i++)
            (void)store_demotion(b, q->topic->subscriptions[i]);
        if (grantor_is_operator(metadata_dead_grant(metadata_slice(q->metadata)).grantor))
            grants_enforce_dead_target(b, q);
    }
}
