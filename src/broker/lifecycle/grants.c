/* Compares routes with the rules of access keys. */
#include "broker/lifecycle/grants.h"

#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/metadata.h"
#include "broker/tenant/access.h"
#include "broker/tenant/authz.h"
#include "queue/forward_fields.h"
#include "queue/jobs/schedule.h"
#include "queue/message/capacity.h"
#include "queue/metadata.h"
#include "queue/tenant/tenant.h"
#include "rpc/declaration.h"

#include <stdio.h>
#include <string.h>

/* --- The rules --- */

static struct slice
id_of(const struct access_key *key)
{
    return slice_of(key->id, key->id_size);
}

/* The queues that an operator's key creates have no owner. */
static bool
has_created(const struct access_key *key, const struct queue *q)
{
    return q != NULL && q->topic == NULL &&
           (key->quotas.is_exempt || slice_equal_text(id_of(key), q->tenant->id));
}

enum grant_level
grants_key_of_binding(const struct state *s,
                      const struct access_key *key,
                      const char *from,
                      const char *to)
{
    const struct queue *topic = state_queue_by_name(s, slice_from_text(from));
    if (topic != NULL && !topic_is_exchange(topic))
        return access_allows(s, key, from, ACCESS_TO_SET) &&
                       access_allows(s, key, to, ACCESS_TO_SET)
                   ? GRANT_CREATE
                   : GRANT_NONE;
    if (!access_allows(s, key, from, ACCESS_CONSUME) ||
        !access_allows(s, key, to, ACCESS_PUBLISH | ACCESS_CONSUME))
        return GRANT_NONE;
    return access_allows(s, key, to, ACCESS_PUBLISH) ||
                   has_created(key, state_queue_by_name(s, slice_from_text(to)))
               ? GRANT_CREATE
               : GRANT_REPEAT;
}

static enum grant_level
subscription_level(const struct state *s,
                   const struct access_key *key,
                   const struct subscription *sub)
{
    struct slice fallback = sub->fields.options.fallback;
    if (fallback.size > 0 && !access_allows(s, key, (const char *)fallback.data, ACCESS_PUBLISH))
        return GRANT_NONE;
    return grants_key_of_binding(s, key, sub->topic->name, subscription_queue_name(sub));
}

struct target {
    const char *kind;  /* NULL if there is no target. */
    uint8_t on_source; /* The permissions, of which the creator needs one on the source. */
    char name[STORED_NAME_BYTES + 1];
};

/* If each message names its own queue, the name of the target stands for all queues of the virtual
 * host. It ends with a character that no rule contains, so only a rule for all of them matches. */
static struct target
effective_target(const char *from, struct slice map)
{
    struct target t = {.on_source = ACCESS_CONSUME};
    struct forward_target forward;
    struct slice alternate = metadata_attribute(map, METADATA_ALTERNATE_TOPIC);
    if (alternate.size > 0) {
        t.kind = "alternate exchange";
        (void)name_of_topic(alternate, t.name);
    } else if (forward_target_get(from, map, &forward)) {
        t.kind = "dead-letter exchange";
        if (forward.exchange.size > 0 || forward.has_key)
            (void)forward_target_name(&forward, t.name);
        else
            (void)virtual_host_join(forward.host, slice_from_text("(any queue)"), false, t.name);
    }
    return t;
}

/* The route of a policy was authorized with the policy, so only the declared one counts. */
static struct target
exchange_target(const char *from, struct slice map)
{
    struct bytes declared = {0};
    if (!metadata_has(map, METADATA_POLICY_NAME) &&
        !metadata_has(map, METADATA_OPERATOR_POLICY_NAME))
        return effective_target(from, map);
    declaration_strip(map, &declared);
    const struct target t = effective_target(from, slice_of(declared.data, declared.size));
    bytes_fini(&declared);
    return t;
}

static struct target
target_of(const struct state *s, const struct queue *q)
{
    if (q->settings[SETTING_DEAD_LETTER_QUEUE] == 0 || queue_owns_dlq(q))
        return exchange_target(q->name, metadata_slice(q->metadata));
    const struct queue *to = queue_dead_target(s, q);
    struct target t = {"dead-letter queue", .on_source = ACCESS_TO_SET};
    (void)snprintf(t.name, sizeof t.name, "%s", to != NULL ? to->name : "(a deleted queue)");
    return t;
}

static bool
allows_target(const struct state *s,
              const struct access_key *key,
              const char *from,
              const struct target *t)
{
    return key->quotas.is_exempt || (access_allows(s, key, from, t->on_source) &&
                                     access_allows(s, key, t->name, ACCESS_PUBLISH));
}

const char *
grants_target_kind(const struct queue *q)
{
    return target_of(q->state, q).kind;
}

bool
grants_key_allows_target(const struct state *s, const struct access_key *key, const struct queue *q)
{
    const struct target t = target_of(s, q);
    return allows_target(s, key, q->name, &t);
}

/* --- The current actor --- */

struct slice
grants_creator(const struct broker *b)
{
    return slice_of(b->actor.name, b->actor.kind == ACTOR_KEY ? b->actor.name_size : 0);
}

enum grant_level
grants_of_binding(struct broker *b, const char *topic, const char *destination)
{
    if (b->actor.kind != ACTOR_KEY)
        return GRANT_CREATE;
    const struct access_key *key = authz_find_key(b, grants_creator(b));
    return key == NULL ? GRANT_NONE : grants_key_of_binding(b->state, key, topic, destination);
}

static bool
actor_allows_target(struct broker *b, const char *from, const struct target *t)
{
    if (b->actor.kind != ACTOR_KEY)
        return true;
    const struct access_key *key = authz_find_key(b, grants_creator(b));
    return key != NULL && allows_target(b->state, key, from, t);
}

bool
grants_allow_forwarding(struct broker *b, struct slice name, struct slice map)
{
    char from[STORED_NAME_BYTES + 1] = "";
    memcpy(from, name.data, name.size);
    const struct target t = exchange_target(from, map);
    return t.kind == NULL || actor_allows_target(b, from, &t);
}

void
grants_record_target(struct broker *b, const struct queue *q)
{
    bool has_target = target_of(b->state, q).kind != NULL;
    broker_metadata_set_attribute(b, q, METADATA_ROUTE_CREATOR,
                                  has_target ? grants_creator(b) : slice_from_text(""));
}

static struct slice
creator_of_target(const struct queue *q)
{
    return metadata_attribute(metadata_slice(q->metadata), METADATA_ROUTE_CREATOR);
}

/* Returns true if a repetition by the current actor can change this creator. */
static bool
may_replace(const struct broker *b, struct slice creator)
{
    return (b->actor.kind == ACTOR_KEY || b->actor.kind == ACTOR_USER) &&
           !slice_equal(creator, grants_creator(b));
}

static bool
is_being_moved(const struct subscription *sub)
{
    const struct queue *to = subscription_receiver(sub);
    return queue_is_frozen(sub->topic) || (to != NULL && queue_is_frozen(to));
}

void
grants_repeat_target(struct broker *b, const struct queue *q)
{
    const struct target t = target_of(b->state, q);
    if (t.kind != NULL && may_replace(b, creator_of_target(q)) && !queue_is_frozen(q) &&
        actor_allows_target(b, q->name, &t))
        grants_record_target(b, q);
}

void
grants_repeat_binding(struct broker *b, const struct subscription *sub)
{
    if (!may_replace(b, sub->fields.creator) || is_being_moved(sub) || sub->is_subscriber)
        return;
    const struct access_key *key = authz_find_key(b, grants_creator(b));
    if (b->actor.kind == ACTOR_USER ||
        (key != NULL &&
         (key->quotas.is_exempt || subscription_level(b->state, key, sub) != GRANT_NONE)))
        topics_set_creator(b, sub, grants_creator(b));
}

/* --- The search --- */

static struct dependent *
add_row(struct grants_search *search,
        const char *kind,
        struct slice source,
        const char *destination)
{
    if (search->listed_count == GRANTS_LISTED_MAX)
        return NULL;
    struct dependent *d = &search->listed[search->listed_count++];
    *d = (struct dependent){.kind = kind};
    memcpy(d->source, source.data, min_u64(source.size, STORED_NAME_BYTES));
    (void)snprintf(d->destination, sizeof d->destination, "%s", destination);
    return d;
}

static void
add_route(struct grants_search *search,
          const char *kind,
          const struct queue *from,
          const char *to,
          bool is_removed)
{
    struct dependent *d = add_row(search, kind, slice_from_text(from->name), to);
    if (d != NULL)
        d->is_removed = is_removed;
    search->removed += is_removed;
    search->kept += !is_removed;
}

/* A key without rules is deleted, and loses even the routes that an earlier change has kept. */
static bool
loses_subscription(const struct state *s,
                   const struct grants_search *search,
                   const struct subscription *sub)
{
    if (!slice_equal(sub->fields.creator, id_of(&search->before)) || search->after.quotas.is_exempt)
        return false;
    return search->after.rule_count == 0 ||
           subscription_level(s, &search->after, sub) <
               (search->before.quotas.is_exempt ? GRANT_CREATE
                                                : subscription_level(s, &search->before, sub));
}

static void
mark_revoked(struct broker *b, const struct queue *q)
{
    broker_metadata_set_attribute(b, q, METADATA_HAS_REVOKED_ROUTE, slice_from_text("true"));
}

/* Returns false if the turn has ended first. */
static bool
search_subscriptions(struct broker *b, struct grants_search *search, const struct topic *t)
{
    const struct subscription *next =
        topic_subscription_from(t, slice_from_text(search->next_destination), false);
    while (next != NULL) {
        const struct subscription *sub = next;
        next = topic_subscription_next(t, sub);
        bool is_lost = loses_subscription(b->state, search, sub);
        bool removes = is_lost && search->removes && !is_being_moved(sub);
        if (removes || (is_lost && search->lists_rest))
            add_route(search, "subscription", sub->topic, subscription_queue_name(sub), removes);
        if (removes) {
            mark_revoked(b, sub->topic);
            broker_unbind(b, sub);
        }
        work_charge(b, removes ? WORK_DECISION_STEPS : WORK_VISIT_STEPS);
        if (next != NULL && !work_may_continue(b)) {
            memcpy(search->next_destination, next->fields.queue.data, next->fields.queue.size + 1);
            return false;
        }
    }
    search->next_destination[0] = '\0';
    return true;
}

static void
remove_attribute(struct bytes *map, const char *name)
{
    char declared[METADATA_NAME_BYTES];
    (void)snprintf(declared, sizeof declared, METADATA_DECLARED_PREFIX "%s", name);
    metadata_edit(map, &(struct metadata_entry){METADATA_ATTRIBUTE, .name = slice_from_text(name)},
                  true);
    metadata_edit(
        map, &(struct metadata_entry){METADATA_ATTRIBUTE, .name = slice_from_text(declared)}, true);
}

static void
add_setting(struct record_settings_set *set, enum setting_id id, uint64_t value)
{
    set->items[set->count].id = id;
    set->items[set->count++].value = value;
}

/* Turns off the limits that would delete what the dead-letter exchange of q has forwarded so far. */
static void
keep_forwarded(const struct queue *q, struct bytes *map, struct record_settings_set *set)
{
    remove_attribute(map, METADATA_EXPIRES_MS);
    remove_attribute(map, DECLARATION_MESSAGE_TTL);
    remove_attribute(map, DECLARATION_OVERFLOW);
    metadata_edit(map,
                  &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text(METADATA_STOPS_TTL),
                                           slice_from_text("true")},
                  false);
    add_setting(set, SETTING_MESSAGE_TTL_MS, SETTING_NO_LIMIT);
    if (queue_drops_head(q))
        add_setting(set, SETTING_ON_OVERFLOW, ON_OVERFLOW_REJECT);
}

void
grants_remove_target(struct broker *b, const struct queue *q)
{
    static const char *const attributes[] = {METADATA_FORWARD_EXCHANGE, METADATA_FORWARD_KEY,
                                             METADATA_ALTERNATE, METADATA_ALTERNATE_TOPIC};
    static const enum setting_id policies[] = {SETTING_ON_REJECT, SETTING_ON_EXHAUSTED};
    struct record_settings_set set = {1, {{SETTING_DEAD_LETTER_QUEUE, 0}}};
    struct bytes map = {0};
    uint64_t batch;
    bytes_put_slice(&map, metadata_slice(q->metadata));
    for (size_t i = 0; i < sizeof attributes / sizeof attributes[0]; i++)
        remove_attribute(&map, attributes[i]);
    for (size_t i = 0; i < sizeof policies / sizeof policies[0]; i++)
        if (q->settings[policies[i]] == POLICY_AUTO)
            add_setting(&set, policies[i], POLICY_DEAD_LETTER);
    if (queue_forwards(q))
        keep_forwarded(q, &map, &set);
    batch_pin(b);
    (void)broker_metadata_store(b, q, slice_of(map.data, map.size));
    if (q->topic == NULL)
        (void)!broker_set_settings(b, slice_from_text(q->name), &set, &batch);
    else
        mark_revoked(b, q);
    grants_record_target(b, q);
    batch_unpin(b);
    policies_apply(b, q);
    work_charge(b, WORK_DECISION_STEPS + map.size / WORK_STEP_BYTES);
    bytes_fini(&map);
}

static void
search_target(struct broker *b, struct grants_search *search, const struct queue *q)
{
    if (!slice_equal(creator_of_target(q), id_of(&search->before)))
        return;
    const struct target t = target_of(b->state, q);
    if (t.kind == NULL ||
        (search->after.rule_count > 0 && (allows_target(b->state, &search->after, q->name, &t) ||
                                          !allows_target(b->state, &search->before, q->name, &t))))
        return;
    bool removes = search->removes && !queue_is_frozen(q);
    if (removes || search->lists_rest)
        add_route(search, t.kind, q, t.name, removes);
    if (removes)
        grants_remove_target(b, q);
}

static void
search_schedules(struct broker *b, struct grants_search *search, const struct queue *q)
{
    const struct access_key *key = &search->after;
    if (q->schedules == NULL || !search->lists_rest || key->quotas.is_exempt ||
        access_allows(b->state, key, q->name, ACCESS_PUBLISH))
        return;
    for (const struct schedule *x = schedule_after(q, 0); x != NULL;
         x = schedule_after(q, x->number)) {
        work_charge(b, WORK_VISIT_STEPS);
        if (!slice_equal(x->fields.owner, id_of(key)))
            continue;
        struct dependent *d = add_row(search, "schedule", x->fields.name, q->name);
        if (d != NULL)
            d->is_schedule = true;
        search->schedules++;
    }
}

bool
grants_search_step(struct broker *b, struct grants_search *search)
{
    const struct queue *q = state_queue_resume(b->state, search->next);
    if (q == NULL || q->number != search->next)
        search->next_destination[0] = '\0';
    while (q != NULL && (q->topic == NULL || search_subscriptions(b, search, q->topic))) {
        work_charge(b, WORK_DECISION_STEPS);
        search_target(b, search, q);
        search_schedules(b, search, q);
        q = state_queue_after(b->state, q);
        if (!work_may_continue(b))
            break;
    }
    search->next = q != NULL ? q->number : 0;
    return q == NULL;
}
