/* Logs the changes of policies and their effects. */
#include "broker/lifecycle/policies.h"

#include "base/text/plural.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/policy_match.h"
#include "broker/operator/deletion_warning.h"
#include "broker/tenant/change_rate.h"
#include "queue/forward_fields.h"
#include "queue/message/drops.h"
#include "queue/message/earlier_ttl.h"
#include "queue/metadata.h"
#include "queue/name_defaults.h"
#include "queue/senders.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"
#include "rpc/policy_keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define RETRY_MS         1000 /* The wait for memory. */
#define ENDANGERED_BYTES (64u << 10)
#define WARNED_NAMES     3

/* --- The policy behind a drop --- */

/* Returns the name of the policy from which q has the value of this key, which may be empty. */
static struct slice
source_of(const struct queue *q, const char *key)
{
    const struct slice map = metadata_slice(q->metadata);
    const struct slice attribute =
        slice_from_text(declaration_attribute_name(policy_key_find(key)->argument));
    const struct slice user = metadata_attribute(map, METADATA_POLICY_NAME);
    const struct slice limiter = metadata_attribute(map, METADATA_OPERATOR_POLICY_NAME);
    struct slice value, declared;
    if (!metadata_find(map, METADATA_ATTRIBUTE, attribute, &value) ||
        (declaration_find(map, METADATA_ATTRIBUTE, attribute, &declared) &&
         slice_equal(value, declared)) ||
        policies_replacing_setting(q, attribute) != NULL)
        return slice_of(NULL, 0);
    const struct stored_policy *p =
        policy_find(q->state, POLICY_OF_OPERATOR, virtual_host_of(q->name), limiter);
    if (p != NULL)
        policy_parse(q->state, p);
    bool is_limited = p != NULL && json_tree_has(&p->definition, key) &&
                      slice_equal_text(value, json_tree_get(&p->definition, key)->text);
    return is_limited || user.size == 0 ? limiter : user;
}

const char *
policies_replacing_setting(const struct queue *q, struct slice attribute)
{
    uint64_t values[SETTING_COUNT];
    enum setting_id id;
    if (!declaration_affects_messages(attribute, &id) || id == SETTING_COUNT ||
        id == SETTING_DELETE_UNUSED_SECS)
        return NULL;
    memcpy(values, q->settings, sizeof values);
    declare_apply_defaults(metadata_slice(q->metadata), false, values);
    return values[id] != q->settings[id] ? setting_info(id)->name : NULL;
}

struct slice
policies_name_dropping(const struct queue *q, struct drops drops)
{
    static const struct {
        enum drop_rule rule;
        const char *key;
    } keys[] = {
        {DROP_MESSAGE_TTL, "message-ttl"},         {DROP_MAX_LENGTH, "max-length"},
        {DROP_MAX_LENGTH, "max-length-bytes"},     {DROP_MAX_DELIVERIES, "delivery-limit"},
        {DROP_DEAD_ROUTE, "dead-letter-exchange"},
    };
    struct slice name = metadata_attribute(metadata_slice(q->metadata), METADATA_DROPPED_BY);
    uint64_t noted_ms;
    if (decimal_parse(split_next(&name, ' '), UINT64_MAX, &noted_ms) && drops.last_ms <= noted_ms)
        return name;
    name = slice_of(NULL, 0);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0] && name.size == 0; i++)
        if (drops.rules >> keys[i].rule & 1)
            name = source_of(q, keys[i].key);
    return name;
}

/* --- One object --- */

static void
get_defaults(const struct broker *b, const struct queue *q, struct blob *map, uint64_t *ret_values)
{
    memcpy(ret_values, b->queue_settings, sizeof b->queue_settings);
    name_defaults_apply(slice_from_text(q->name), ret_values);
    declare_apply_defaults(metadata_slice(map), q->topic != NULL, ret_values);
}

/* Returns true if q rejects publishes by an operator's choice. The length limit of a policy implies
 * drop-head, which must not replace that choice unless the policy names it. */
static bool
keeps_rejecting(const struct queue *q, struct slice map)
{
    const struct slice old = metadata_slice(q->metadata);
    return q->settings[SETTING_ON_OVERFLOW] == ON_OVERFLOW_REJECT &&
           !metadata_has(map, DECLARATION_OVERFLOW) &&
           (metadata_has(old, METADATA_KEEPS_REJECTING) ||
            (trim_has_length_limit(q) && !metadata_has(old, DECLARATION_OVERFLOW)));
}

/* Notes the policy behind q's recent drops, because the change may remove or replace it. */
static void
note_dropping_policy(const struct broker *b, const struct queue *q, struct bytes *map)
{
    const struct drops drops = drops_current(q, b->clock.time_ms);
    struct bytes text = {0};
    bytes_printf(&text, "%" PRIu64 " ", drops.last_ms);
    bytes_put_slice(&text, policies_name_dropping(q, drops));
    metadata_edit(map,
                  &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text(METADATA_DROPPED_BY),
                                           slice_of(text.data, text.size)},
                  drops.count == 0);
    bytes_fini(&text);
}

void
policies_note_dropping(struct broker *b, const struct queue *q)
{
    struct bytes map = {0};
    if (policies_name_dropping(q, drops_current(q, b->clock.time_ms)).size == 0)
        return;
    bytes_put_slice(&map, metadata_slice(q->metadata));
    note_dropping_policy(b, q, &map);
    broker_metadata_set_attribute(
        b, q, METADATA_DROPPED_BY,
        metadata_attribute(slice_of(map.data, map.size), METADATA_DROPPED_BY));
    bytes_fini(&map);
}

/* Adds what q must remember of its current values to the planned metadata. Returns false if that
 * does not fit. */
static bool
remember_past(const struct broker *b, const struct queue *q, struct policy_effect *effect)
{
    const uint64_t ttl_ms = effect->settings[SETTING_MESSAGE_TTL_MS];
    struct bytes map = {0};
    bytes_put_slice(&map, blob_slice(effect->metadata));
    if (ttl_ms != q->settings[SETTING_MESSAGE_TTL_MS] &&
        !deletion_awaits_policies(q, blob_slice(effect->metadata)))
        earlier_ttl_add(q, ttl_ms, b->clock.time_ms, &map);
    note_dropping_policy(b, q, &map);
    blob_put(effect->metadata);
    const struct slice result = slice_of(map.data, map.size);
    effect->metadata = metadata_is_valid(result) ? blob_copy(result) : NULL;
    bytes_fini(&map);
    return effect->metadata != NULL;
}

/* A setting follows only if its default changes, so an operator's value survives other changes. */
static bool
plan(struct broker *b,
     const struct queue *q,
     struct slice map,
     struct policy_change change,
     struct policy_effect *ret)
{
    const struct policy_subject subject = {slice_from_text(q->name), map,
                                           q->settings[SETTING_DEAD_LETTER_QUEUE] != 0};
    uint64_t before[SETTING_COUNT];
    struct bytes matched = {0};
    if (policy_match(b->state, subject, change, &matched))
        map = slice_of(matched.data, matched.size);
    ret->metadata = slice_equal(map, metadata_slice(q->metadata)) ? NULL : blob_copy(map);
    bytes_fini(&matched);
    if (ret->metadata == NULL)
        return false;
    work_charge(b, 8 * WORK_DECISION_STEPS);
    get_defaults(b, q, q->metadata, before);
    get_defaults(b, q, ret->metadata, ret->settings);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (ret->settings[id] == before[id])
            ret->settings[id] = q->settings[id];
    if (keeps_rejecting(q, blob_slice(ret->metadata)))
        ret->settings[SETTING_ON_OVERFLOW] = ON_OVERFLOW_REJECT;
    if (!remember_past(b, q, ret))
        return false;
    ret->warning = deletion_warning(q, ret->settings, ret->metadata);
    return true;
}

bool
policies_plan(struct broker *b, const struct queue *q, struct slice map, struct policy_effect *ret)
{
    return plan(b, q, map, (struct policy_change){NULL, NULL}, ret);
}

void
policies_store(struct broker *b, const struct queue *q, const struct policy_effect *effect)
{
    struct record settings = {.type = RECORD_SETTINGS_SET, .queue = q->number};
    struct record_settings_set *set = &settings.settings;
    struct leader_queue *lq = leader_queue_use(q);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        if (effect->settings[id] == q->settings[id])
            continue;
        set->items[set->count].id = id;
        set->items[set->count++].value = effect->settings[id];
    }
    batch_pin(b);
    batch_apply(b, NULL, true,
                &(struct record){.type = RECORD_METADATA_SET,
                                 .queue = q->number,
                                 .metadata = blob_slice(effect->metadata)});
    if (set->count > 0)
        batch_apply(b, NULL, true, &settings);
    batch_set_config(b);
    audit_policy_effect(b, q, set, effect->warning);
    batch_unpin(b);
    if (effect->warning != NULL && b->policies.endangered.size < ENDANGERED_BYTES)
        bytes_printf(&b->policies.endangered, "%s%c%s%c", q->name, 0, effect->warning, 0);
    leader_queue_settings_changed(b, lq);
    expiry_schedule(b, lq);
    lifetime_note_use(b, lq);
    lifetime_check_soon(b, lq);
    if (q->counts.dead > 0)
        forward_all(b, lq);
    dispatch_soon(b, lq);
}

/* A policy can be what frees a full node, so it may use the reserve. */
void
policies_apply(struct broker *b, const struct queue *q)
{
    const struct slice map = metadata_slice(q->metadata);
    struct policy_effect effect;
    if (q->fence.phase == FENCE_MOVED || !policies_plan(b, q, map, &effect))
        return;
    if (queue_is_frozen(q) || excess_u64(effect.metadata->size, map.size) >
                                  memory_available(b, MEMORY_DELETE, q->tenant->account, NULL))
        timer_advance(b, queue_timer(leader_queue_use(q), TIMER_RECHECK),
                      b->clock.time_ms + RETRY_MS);
    else
        policies_store(b, q, &effect);
    blob_put(effect.metadata);
}

void
policies_take_endangered(struct broker *b, struct bytes *ret_list)
{
    *ret_list = b->policies.endangered;
    b->policies.endangered = (struct bytes){0};
}

/* --- The pass --- */

static bool
is_in_host(const struct queue *q, struct slice host)
{
    return slice_equal(virtual_host_of(q->name), host);
}

bool
policies_are_pending(const struct broker *b)
{
    return timer_is_set(&b->policies.timer);
}

void
policies_step(struct broker *b)
{
    struct policy_pass *pass = &b->policies;
    pass->needs_another &= pass->next != 0;
    const struct queue *q = state_queue_resume(b->state, pass->next);
    broker_set_actor(b, &pass->actor);
    for (; q != NULL && work_may_continue(b); q = state_queue_after(b->state, q)) {
        work_charge(b, WORK_VISIT_STEPS + metadata_slice(q->metadata).size / WORK_STEP_BYTES);
        if (pass->is_for_all || is_in_host(q, slice_from_text(pass->host)))
            policies_apply(b, q);
    }
    broker_set_actor(b, NULL);
    pass->next = q != NULL ? q->number : 0;
    if (q != NULL || pass->needs_another)
        timer_set(b, &pass->timer, b->clock.time_ms);
}

void
policies_begin(struct broker *b)
{
    b->policies = (struct policy_pass){.timer.kind = TIMER_POLICIES, .is_for_all = true};
    policies_step(b);
}

void
policies_end(struct broker *b)
{
    timer_cancel(b, &b->policies.timer);
    bytes_fini(&b->policies.endangered);
}

static bool
is_same_actor(const struct actor *a, const struct actor *b)
{
    return a->kind == b->kind && strcmp(a->person, b->person) == 0 &&
           slice_equal(slice_of(a->name, a->name_size), slice_of(b->name, b->name_size));
}

/* A running pass is completed first, so that frequent changes cannot starve the last queues. */
static void
request_pass(struct broker *b, struct slice host)
{
    struct policy_pass *pass = &b->policies;
    if (!policies_are_pending(b)) {
        (void)snprintf(pass->host, sizeof pass->host, "%.*s", (int)host.size,
                       (const char *)host.data);
        pass->is_for_all = false;
        pass->actor = b->actor;
        timer_set_due(b, &pass->timer);
    }
    pass->needs_another = true;
    pass->is_for_all |= !slice_equal_text(host, pass->host);
    if (!is_same_actor(&pass->actor, &b->actor))
        pass->actor.kind = ACTOR_CLUSTER;
}

/* --- Changes --- */

bool
policies_have_space(const struct state *s, const struct record_policy *f)
{
    const struct stored_policy *old = policy_find(s, f->kind, f->host, f->name);
    size_t count = f->kind != POLICY_OF_HOST, pattern_bytes = f->pattern.size;
    for (const struct stored_policy *p = NULL; (p = policy_next_of(s, f->host, p)) != NULL;) {
        count += p != old;
        pattern_bytes += p != old ? p->fields.pattern.size : 0;
    }
    return s->policies.count + (old == NULL) <= POLICIES_MAX && count <= HOST_POLICIES_MAX &&
           pattern_bytes <= HOST_PATTERN_BYTES;
}

enum failure
policies_set(struct broker *b, const struct record_policy *f)
{
    enum failure code = change_rate_admit(
        b, NULL, f->name.size + f->pattern.size + f->details.size + f->definition.size);
    if (code != FAILURE_NONE)
        return code;
    (void)change_apply(b, &(struct record){.type = RECORD_POLICY_SET, .policy = *f});
    if (f->kind != POLICY_OF_HOST)
        request_pass(b, f->host);
    return FAILURE_NONE;
}

const struct queue *
policies_next_candidate(const struct state *s, struct slice host, const struct queue *after)
{
    /* The empty prefix of the default host also covers its exchanges. */
    const bool has_two_ranges = host.size > 0;
    for (int is_topic = has_two_ranges && after != NULL && after->topic != NULL;
         is_topic <= has_two_ranges; is_topic++, after = NULL) {
        char prefix[STORED_NAME_BYTES + 1];
        const struct slice first = virtual_host_join(host, slice_from_text(""), is_topic, prefix);
        const struct queue *q =
            after != NULL ? state_queue_next(after) : state_queue_from(s, first, false);
        if (q != NULL && slice_begins_with(slice_from_text(q->name), prefix))
            return q;
    }
    return NULL;
}

/* Returns false if no policy can endanger a message in q. This test is cheaper than a plan. */
static bool
may_lose_messages(const struct queue *q)
{
    if (q->topic != NULL)
        return q->topic->routing.alternate.size > 0;
    return q->counts.messages > 0 || q->subscription_count > 0 || queue_forwards(q) ||
           senders_next_forwarder(q->state, q, NULL) != NULL ||
           senders_next_by_key(q->state, NULL) != NULL;
}

static const char *
warning_for(struct broker *b, const struct queue *q, struct slice host, struct policy_change change)
{
    struct policy_effect effect;
    if (!may_lose_messages(q))
        return NULL;
    work_charge(b, metadata_slice(q->metadata).size / WORK_STEP_BYTES);
    if (!is_in_host(q, host) ||
        !(policy_may_match(change.now, q) || policy_may_match(change.old, q)) ||
        !plan(b, q, metadata_slice(q->metadata), change, &effect))
        return NULL;
    blob_put(effect.metadata);
    return effect.warning;
}

void
policies_warn(struct broker *b, const struct record_policy *f, struct bytes *out)
{
    struct stored_policy *now = f->definition.size > 0 ? policy_new(f) : NULL;
    const struct policy_change change = {policy_find(b->state, f->kind, f->host, f->name), now};
    const uint64_t end_steps = work_turn_steps(b) + WORK_TURN_STEPS;
    unsigned count = 0;
    const struct queue *q = NULL;
    while ((q = policies_next_candidate(b->state, f->host, q)) != NULL) {
        if (work_turn_steps(b) >= end_steps)
            break;
        work_charge(b, WORK_VISIT_STEPS);
        const char *warning = warning_for(b, q, f->host, change);
        if (warning != NULL && count++ < WARNED_NAMES)
            bytes_printf(out, "%sin %s, %s", count > 1 ? "; " : "", q->name, warning);
    }
    if (count > WARNED_NAMES)
        bytes_printf(out, "; %u more queue%s may lose messages", count - WARNED_NAMES,
                     plural(count - WARNED_NAMES));
    if (q != NULL && work_turn_steps(b) >= end_steps)
        bytes_printf(out,
                     "%sthe host has too many queues to check them all, and they may lose messages",
                     count > 0 ? "; " : "");
    policy_free(now);
}

/* Returns true if `map` gives q a route that names an existing exchange or queue other than q. If it
 * names a missing one, stores that name in ret_missing. */
static bool
has_route_target(const struct queue *q, struct slice map, char ret_missing[STORED_NAME_BYTES + 1])
{
    char buffer[STORED_NAME_BYTES + 1];
    struct forward_target t;
    struct slice name = slice_from_text("");
    if (q->topic != NULL && metadata_has(map, METADATA_ALTERNATE_TOPIC))
        name = metadata_attribute(map, METADATA_ALTERNATE_TOPIC);
    else if (q->topic == NULL && forward_target_get(q->name, map, &t) &&
             !forward_target_is_by_key(&t))
        name = forward_target_name(&t, buffer);
    const struct queue *target = state_queue_by_name(q->state, name);
    if (target == NULL)
        (void)snprintf(ret_missing, STORED_NAME_BYTES + 1, "%.*s", (int)name.size,
                       (const char *)name.data);
    return target != NULL && target != q;
}

static bool
takes_route(struct broker *b,
            const struct queue *q,
            struct policy_change change,
            char ret_missing[STORED_NAME_BYTES + 1])
{
    struct policy_effect effect;
    if (!plan(b, q, metadata_slice(q->metadata), change, &effect))
        return false;
    const struct slice map = blob_slice(effect.metadata);
    const bool is_taken = deletion_endangers_route(q, map) &&
                          (change.now == NULL || !has_route_target(q, map, ret_missing));
    blob_put(effect.metadata);
    return is_taken;
}

struct stranding
policies_find_stranded(struct broker *b, const struct record_policy *f)
{
    struct stored_policy *now = f->definition.size > 0 ? policy_new(f) : NULL;
    const struct policy_change change = {policy_find(b->state, f->kind, f->host, f->name), now};
    const uint64_t end_steps = work_turn_steps(b) + WORK_TURN_STEPS;
    const struct queue *q = NULL;
    struct stranding found = {.queue = NULL};
    while (found.queue == NULL && work_turn_steps(b) < end_steps &&
           (q = policies_next_candidate(b->state, f->host, q)) != NULL) {
        work_charge(b, WORK_VISIT_STEPS);
        if (!(q->topic != NULL ? q->topic->routing.alternate.size > 0
                               : forward_is_delay_queue(q)) ||
            !is_in_host(q, f->host) ||
            !(policy_may_match(change.now, q) || policy_may_match(change.old, q)))
            continue;
        found.count = senders_count_delayed_leaving(b->state, q);
        found.may_affect_delayed |= found.count > 0;
        found.queue = found.count > 0 && takes_route(b, q, change, found.missing) ? q : NULL;
    }
    found.may_affect_delayed |= work_turn_steps(b) >= end_steps;
    policy_free(now);
    return found;
}

bool
policies_visit_matches(struct broker *b,
                       const struct record_policy *f,
                       void (*match_cb)(void *ctx, const struct queue *q),
                       void *ctx)
{
    struct stored_policy *now = f->definition.size > 0 ? policy_new(f) : NULL;
    const struct stored_policy *p =
        now != NULL ? now : policy_find(b->state, f->kind, f->host, f->name);
    const uint64_t end_steps = work_turn_steps(b) + WORK_TURN_STEPS;
    const struct queue *q = NULL;
    while ((q = policies_next_candidate(b->state, f->host, q)) != NULL &&
           work_turn_steps(b) < end_steps) {
        work_charge(b, WORK_VISIT_STEPS);
        if (is_in_host(q, f->host) && policy_selects(p, q))
            match_cb(ctx, q);
    }
    policy_free(now);
    return q == NULL;
}
