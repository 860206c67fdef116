/* Logs the changes of policies and their effects. */
#include "broker/manage/policies.h"

#include "base/text/plural.h"
#include "broker/admin/deletion_warning.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/forward.h"
#include "broker/manage/declare.h"
#include "broker/manage/expiry_step.h"
#include "broker/manage/policy_match.h"
#include "broker/tenant/change_rate.h"
#include "queue/name_defaults.h"

#include <stdio.h>
#include <string.h>

#define RETRY_MS         1000 /* The wait for memory. */
#define ENDANGERED_BYTES (64u << 10)
#define WARNED_NAMES     3

/* --- One object --- */

static void
get_defaults(const struct broker *b, const struct queue *q, struct blob *map, uint64_t *ret_values)
{
    memcpy(ret_values, b->queue_settings, sizeof b->queue_settings);
    name_defaults_apply(slice_from_text(q->name), ret_values);
    declare_apply_defaults(metadata_slice(map), q->topic != NULL, ret_values);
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
    enum failure code =
        change_rate_admit(b, NULL, f->name.size + f->pattern.size + f->definition.size);
    if (code != FAILURE_NONE)
        return code;
    (void)change_apply(b, &(struct record){.type = RECORD_POLICY_SET, .policy = *f});
    if (f->kind != POLICY_OF_HOST)
        request_pass(b, f->host);
    return FAILURE_NONE;
}

static const char *
warning_for(struct broker *b, const struct queue *q, struct slice host, struct policy_change change)
{
    struct policy_effect effect;
    if (q->topic != NULL || (q->counts.messages == 0 && q->subscription_count == 0))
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
    char prefix[STORED_NAME_BYTES + 1];
    struct stored_policy *now = f->definition.size > 0 ? policy_new(f) : NULL;
    const struct policy_change change = {policy_find(b->state, f->kind, f->host, f->name), now};
    const uint64_t end_steps = work_turn_steps(b) + WORK_TURN_STEPS;
    unsigned count = 0;
    (void)virtual_host_join(f->host, slice_from_text(""), false, prefix);
    const struct queue *q = state_queue_from(b->state, slice_from_text(prefix), false);
    for (; q != NULL && slice_begins_with(slice_from_text(q->name), prefix);
         q = state_queue_next(q)) {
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
