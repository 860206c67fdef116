/* Remembers the definitions of deleted queues, and creates a queue again at its restore. The rules are
 * those of "Undo a purge or deletion" in docs/operations/trash.md.
 *
 * The model follows the undo of a plain or declared queue whose other ends exist. */
#include "tests/model/spec/state.h"

#include <string.h>

struct definition {
    bool is_kept;
    uint64_t deleted_ms;
    struct object object;
    struct binding bindings[COUNT_OF(model.bindings)];
    struct schedule schedules[COUNT_OF(model.schedules)];
    uint32_t sources; /* The queues that had it as their dead-letter queue. */
};

static struct definition definitions[OBJECT_MAX];

static struct definition *
definition_of(const struct object *o)
{
    return &definitions[o - model.objects];
}

void
undo_remember(const struct object *o)
{
    struct definition *d = definition_of(o);
    *d = (struct definition){.object = *o};
    bool is_durable = !o->is_declared;
    EACH_COPY (c, o)
        is_durable |= !c->content.is_volatile;
    d->is_kept = model.has_trash && is_durable && !script_is_topic(o->name) &&
                 !script_is_subscriber(o->name) && o->owner == NULL && !o->is_copy &&
                 o->exclusive_to == 0 && !o->has_lost_destination && !model.has_shortage &&
                 !model.has_memory_limit;
    d->deleted_ms = model.now_ms;
    EACH_IN (b, model.bindings)
        if (b->to == o) {
            d->bindings[b - model.bindings] = *b;
            d->is_kept &= b->creator == NULL || b->creator->exists; /* It has outlived its key. */
        }
    EACH_IN (s, model.schedules)
        if (s->target == o)
            d->schedules[s - model.schedules] = *s;
    EACH_OBJECT (q)
        d->sources |= q->exists && q != o && q->dead_letter_queue == o ? q->bit : 0;
    EACH_OBJECT (q) /* Its dead letters in other queues know it only while its bin exists. */
        EACH_COPY (c, q)
            d->is_kept &= q == o || c->source != o;
}

void
undo_forget(const struct object *o)
{
    EACH_OBJECT (q)
        definition_of(q)->is_kept &= o != NULL && q != o;
}

static bool
is_unchanged(const struct key *creator)
{
    return creator == NULL || (creator->exists && !creator->is_changed);
}

bool
undo_is_followed(const struct object *o)
{
    const struct definition *d = definition_of(o);
    const struct object *dlq = d->object.dead_letter_queue;
    if (!d->is_kept || o->exists || !is_unchanged(d->object.target_creator) ||
        (dlq != NULL && dlq != o && (!dlq->exists || dlq->owner != NULL || may_end_itself(dlq))))
        return false;
    EACH_OBJECT (q)
        if ((d->sources & q->bit) &&
            (!q->exists || may_end_itself(q) || !is_unchanged(q->target_creator)))
            return false;
    for (const struct binding *b = d->bindings; b < d->bindings + COUNT_OF(d->bindings); b++)
        if (b->from != NULL &&
            (b->from->name[0] == 't' || !b->from->exists || b->from->is_auto_delete ||
             b->from->created_ms >= d->deleted_ms ||
             (b->creator != NULL && b->creator->exists && b->creator->is_changed)))
            return false;
    return true;
}

/* A binding of a deleted key is left out. */
static void
restore_bindings(const struct definition *d)
{
    struct binding *free = model.bindings;
    for (const struct binding *b = d->bindings; b < d->bindings + COUNT_OF(d->bindings); b++) {
        if (b->from == NULL || !is_unchanged(b->creator))
            continue;
        for (; free->from != NULL; free++)
            REQUIRE(free + 1 < model.bindings + COUNT_OF(model.bindings), "Script",
                    "it has too many bindings");
        *free = *b;
    }
}

/* A schedule does not catch up. It takes a last free element, because the generator controls the first. */
static void
restore_schedules(const struct definition *d)
{
    struct schedule *free = &model.schedules[COUNT_OF(model.schedules) - 1];
    for (const struct schedule *s = d->schedules; s < d->schedules + COUNT_OF(d->schedules); s++) {
        if (s->target == NULL)
            continue;
        for (; free->target != NULL; free--)
            REQUIRE(free > model.schedules, "Script", "it has too many schedules");
        *free = *s;
        while (free->next_ms + ROUNDING_MS < model.now_ms)
            free->next_ms += free->every_ms;
    }
}

/* Resets everything except the definition. */
static struct object
without_history(const struct object *old)
{
    struct object o = {
        .bit = old->bit,
        .exists = true,
        .created_ms = model.now_ms,
        .used_ms = model.now_ms,
        .is_paused = old->is_paused,
        .creator = old->creator != NULL && old->creator->exists ? old->creator : NULL,
        .dead_letter_queue = old->dead_letter_queue,
        .allowed_source = old->allowed_source,
        .stops_ttl = old->stops_ttl,
        .exchange = old->exchange,
        .target_creator = old->target_creator,
        .is_declared = old->is_declared,
        .has_delivery_limit = old->has_delivery_limit,
        .is_auto_delete = old->is_auto_delete,
        .declared = old->declared,
        .effective = old->effective,
        .is_quorum = old->is_quorum,
        .keeps_rejecting = old->keeps_rejecting,
        .has_lost_route = old->has_lost_route,
        .keeps_policy = old->keeps_policy,
        .has_used_keys = old->has_used_keys,
    };
    memcpy(o.name, old->name, sizeof o.name);
    memcpy(o.settings, old->settings, sizeof o.settings);
    memcpy(o.dead_letter_key, old->dead_letter_key, sizeof o.dead_letter_key);
    memcpy(o.policies, old->policies, sizeof o.policies);
    return o;
}

static bool
allows_source(const struct object *dlq, const struct object *source)
{
    return dlq->allowed_source == NULL || dlq->allowed_source == source;
}

void
undo_create(struct object *o)
{
    struct definition *d = definition_of(o);
    REQUIRE(undo_is_followed(o), "Script", "the model does not follow the undo of %s", o->name);
    d->is_kept = false;
    *o = without_history(&d->object);
    restore_bindings(d);
    restore_schedules(d);
    if (o->dead_letter_queue != NULL && o->dead_letter_queue != o &&
        !allows_source(o->dead_letter_queue, o))
        remove_target(o);
    EACH_OBJECT (q) /* A source that has got another setting since keeps that. */
        if ((d->sources & q->bit) && q->has_lost_destination && q->lost_destination == o &&
            allows_source(o, q)) {
            q->dead_letter_queue = o;
            q->has_lost_destination = false;
        }
    policies_follow(o);
    o->awaits_undo = o->settings[KEY_MODE] == ORDERED;
}

/* --- The order of an ordered queue --- */

bool
undo_must_wait(struct object *q)
{
    q->may_end_wait |= is_limited(q) || q->settings[MAX_MESSAGES] < SERIAL_MAX ||
                       MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES]) < UNLIMITED ||
                       model.now_ms < model.disrupted_until_ms;
    EACH_IN (k, model.keys) /* A restore charges each message to its publisher. */
        q->may_end_wait |= k->has_quota;
    return q->awaits_undo && q->tasks[DO_RESTORE].is_running && !q->may_end_wait;
}

void
undo_check_arrival(const struct copy *c, const struct observation *o)
{
    REQUIRE(!o->goes_first || c->queue->awaits_undo, "Faithful",
            "message %u has entered %s ahead of the others without an undo", o->serial,
            c->queue->name);
    REQUIRE(o->goes_first || !c->goes_first, "Faithful",
            "the undo has put message %u behind the newer ones of %s", o->serial, c->queue->name);
    REQUIRE(!o->goes_first || c->cause != PUBLISHED, "Faithful",
            "the new message %u has entered %s among those of its undo", o->serial, c->queue->name);
}

void
undo_check_delivery(const struct copy *c)
{
    REQUIRE(!undo_must_wait(c->queue), "Faithful",
            "%s has delivered message %u before the end of its undo", c->queue->name,
            c->content.m->serial);
}

void
undo_end_line(void)
{
    EACH_OBJECT (q) {
        q->awaits_undo &= q->tasks[DO_RESTORE].is_running;
        (void)undo_must_wait(q);
    }
}
