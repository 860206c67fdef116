/* Selects the policies of an object, and combines their keys with its arguments. */
#include "broker/lifecycle/policy_match.h"

#include "base/text/pattern.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"
#include "queue/topic/routing_fields.h"
#include "queue/work_steps.h"
#include "rpc/declaration.h"
#include "rpc/policy_keys.h"

#include <stdio.h>
#include <string.h>

/* The steps of pattern_search() after which no further pattern is tried for an object. */
#define SEARCH_STEPS_MAX 400000
/* The work of one such step, and of editing each byte of a map. */
#define SEARCH_STEP_COST 4
#define MAP_BYTE_STEPS   16

struct match {
    struct state *state;
    struct slice host, name;
    enum policy_target target;
    uint64_t search_steps;
    const struct stored_policy *best[POLICY_KINDS];
    const struct stored_policy *skipped;
    const char *reason; /* Why that policy is skipped. */
};

/* --- Selection --- */

/* A definition that this release would not accept comes from a forged backup. */
static bool
fits(const struct stored_policy *p, enum policy_target target)
{
    static const unsigned targets[POLICY_SCOPES] = {
        [APPLY_TO_ALL] = TARGET_QUEUES | TARGET_EXCHANGE,
        [APPLY_TO_QUEUES] = TARGET_QUEUES,
        [APPLY_TO_CLASSIC] = TARGET_CLASSIC,
        [APPLY_TO_QUORUM] = TARGET_QUORUM,
        [APPLY_TO_EXCHANGES] = TARGET_EXCHANGE,
    };
    if (!(targets[p->fields.apply_to] & target) ||
        (p->fields.kind == POLICY_OF_OPERATOR && target == TARGET_EXCHANGE))
        return false;
    for (uint32_t i = 0; i < p->definition.count; i++) {
        const struct json_node *member = &p->definition.children[i];
        if (policy_key_check(member) != NULL || (policy_key_find(member->key)->excluded & target))
            return false;
    }
    return true;
}

/* The first name wins a tie. */
static bool
precedes(const struct stored_policy *p, const struct stored_policy *other)
{
    if (other == NULL || p->fields.priority != other->fields.priority)
        return other == NULL || p->fields.priority > other->fields.priority;
    return slice_compare(p->fields.name, other->fields.name) < 0;
}

static enum pattern_result
search(struct state *s, const struct stored_policy *p, struct slice name, uint64_t *total_steps)
{
    uint64_t steps = 0;
    policy_parse(s, p);
    enum pattern_result result = p->pattern == NULL || *total_steps > SEARCH_STEPS_MAX
                                     ? PATTERN_UNKNOWN
                                     : pattern_search(p->pattern, name, &steps);
    *total_steps += steps;
    s->work_steps += WORK_DECISION_STEPS + SEARCH_STEP_COST * steps;
    return result;
}

static void
consider(struct match *m, const struct stored_policy *p)
{
    if (!precedes(p, m->best[p->fields.kind]))
        return;
    enum pattern_result result = search(m->state, p, m->name, &m->search_steps);
    if (result == PATTERN_DIFFERS || !fits(p, m->target))
        return;
    if (result == PATTERN_MATCHES) {
        m->best[p->fields.kind] = p;
    } else if (precedes(p, m->skipped)) {
        m->skipped = p;
        m->reason = "its pattern has no result for this name";
    }
}

static void
select_policies(struct match *m, struct policy_change change)
{
    for (const struct stored_policy *p = NULL; (p = policy_next_of(m->state, m->host, p)) != NULL;)
        if (p != change.old)
            consider(m, p);
    if (change.now != NULL && slice_equal(change.now->fields.host, m->host))
        consider(m, change.now);
    if (m->skipped != NULL && !precedes(m->skipped, m->best[m->skipped->fields.kind]))
        m->skipped = NULL;
}

bool
policy_may_match(const struct stored_policy *p, const struct queue *q)
{
    struct slice name =
        metadata_original_name(metadata_slice(q->metadata), slice_from_text(q->name));
    return p != NULL && search(q->state, p, name, &(uint64_t){0}) != PATTERN_DIFFERS;
}

static enum policy_target
target_of(struct slice stored_name, struct slice map)
{
    bool is_quorum = declaration_is_quorum(map);
    return name_is_topic(stored_name) ? TARGET_EXCHANGE
           : is_quorum                ? TARGET_QUORUM
                                      : TARGET_CLASSIC;
}

/* The last two kinds of object have deliberately lost the limits that delete messages. */
static bool
follows_policies(struct slice map)
{
    return metadata_has(map, METADATA_IS_DECLARED) && !metadata_has(map, METADATA_IS_COPY) &&
           !metadata_has(map, METADATA_STOPS_TTL);
}

bool
policy_selects(const struct stored_policy *p, const struct queue *q)
{
    const struct slice map = metadata_slice(q->metadata), stored = slice_from_text(q->name);
    return follows_policies(map) &&
           search(q->state, p, metadata_original_name(map, stored), &(uint64_t){0}) ==
               PATTERN_MATCHES &&
           fits(p, target_of(stored, map));
}

/* --- Values --- */

/* The data of an absent value is NULL. */
static struct slice
value_in(const struct stored_policy *p, const char *key)
{
    return p != NULL && json_tree_has(&p->definition, key)
               ? slice_from_text(json_tree_get(&p->definition, key)->text)
               : slice_of(NULL, 0);
}

/* A negative number is no limit. */
static uint64_t
limit_of(struct slice text)
{
    int64_t number;
    return json_plain_integer(text, &number) == ST_OK ? (uint64_t)number : UINT64_MAX;
}

/* Returns the value that applies. Unless the key is a limit, that is the preferred one if it exists. */
static struct slice
combine(const struct policy_key *key, struct slice preferred, struct slice other)
{
    if (preferred.data == NULL || other.data == NULL)
        return preferred.data == NULL ? other : preferred;
    return key->is_limit && limit_of(other) < limit_of(preferred) ? other : preferred;
}

static void
set_attribute(struct bytes *map, const char *name, struct slice value)
{
    metadata_edit(map, &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text(name), value},
                  false);
}

static struct slice
own_value(const struct bytes *map, const char *attribute)
{
    struct slice value;
    (void)metadata_find(slice_of(map->data, map->size), METADATA_ATTRIBUTE,
                        slice_from_text(attribute), &value);
    return value;
}

static void
override(struct bytes *map, const char *attribute, struct slice value)
{
    char name[METADATA_NAME_BYTES];
    struct bytes declared = {0};
    struct slice own = own_value(map, attribute);
    if (own.data != NULL)
        bytes_printf(&declared, "=%.*s", (int)own.size, (const char *)own.data);
    (void)snprintf(name, sizeof name, METADATA_DECLARED_PREFIX "%s", attribute);
    set_attribute(map, name, slice_of(declared.data, declared.size));
    set_attribute(map, attribute, value);
    bytes_fini(&declared);
}

/* Adds the attribute that places a policy's alternate exchange in its host, as a declaration does. */
static void
locate_exchange(const struct match *m, struct bytes *map, const char *attribute, struct slice name)
{
    char text[STORED_NAME_BYTES + 1];
    if (strcmp(attribute, METADATA_ALTERNATE) == 0 && name.size > 0)
        override(map, METADATA_ALTERNATE_TOPIC, virtual_host_store_name(m->host, name, true, text));
}

static void
apply_key(const struct match *m, const struct policy_key *key, struct bytes *map)
{
    struct slice value = combine(key, value_in(m->best[POLICY_OF_OPERATOR], key->name),
                                 value_in(m->best[POLICY_OF_USER], key->name));
    if (value.data == NULL)
        return;
    const char *attribute = declaration_attribute_name(key->argument);
    if ((strcmp(attribute, METADATA_ALTERNATE) == 0) != (m->target == TARGET_EXCHANGE) ||
        (strcmp(attribute, METADATA_FORWARD_KEY) == 0 &&
         own_value(map, METADATA_FORWARD_EXCHANGE).data == NULL))
        return;
    struct slice own = own_value(map, attribute);
    bool is_preferred = m->target == TARGET_QUORUM && strcmp(attribute, DECLARATION_OVERFLOW) == 0;
    value = is_preferred ? value : combine(key, own, value);
    if (own.data != NULL && slice_equal(value, own))
        return;
    override(map, attribute, value);
    locate_exchange(m, map, attribute, value);
}

/* The limits of such a policy would delete the messages that they were meant to forward. */
static void
skip_forwarding(struct match *m)
{
    for (enum policy_kind kind = POLICY_OF_USER; kind < POLICY_KINDS; kind++) {
        if (value_in(m->best[kind], "dead-letter-exchange").data == NULL)
            continue;
        m->skipped = m->best[kind];
        m->reason = "a queue with a dead-letter-queue cannot have a dead-letter exchange";
        m->best[kind] = NULL;
    }
}

static void
put_results(const struct match *m, struct bytes *map)
{
    char text[POLICY_NAME_BYTES + 128];
    for (const struct policy_key *key = POLICY_KEYS; key->argument != NULL; key++)
        apply_key(m, key, map);
    if (m->best[POLICY_OF_USER] != NULL)
        set_attribute(map, METADATA_POLICY_NAME, m->best[POLICY_OF_USER]->fields.name);
    if (m->best[POLICY_OF_OPERATOR] != NULL)
        set_attribute(map, METADATA_OPERATOR_POLICY_NAME, m->best[POLICY_OF_OPERATOR]->fields.name);
    if (m->skipped == NULL)
        return;
    (void)snprintf(text, sizeof text, "the policy '%s' is skipped, because %s",
                   (const char *)m->skipped->fields.name.data, m->reason);
    set_attribute(map, METADATA_SKIPPED_POLICY, slice_from_text(text));
}

/* Returns true if the object has brought a policy from elsewhere, and no policy takes its place. */
static bool
keeps_overrides(const struct match *m, struct slice map)
{
    enum policy_kind kind =
        metadata_has(map, METADATA_POLICY_NAME) ? POLICY_OF_USER : POLICY_OF_OPERATOR;
    return m->best[kind] == NULL && metadata_has(map, METADATA_KEEPS_POLICY);
}

bool
policy_match(struct state *s,
             struct policy_subject subject,
             struct policy_change change,
             struct bytes *ret_map)
{
    const struct slice map = subject.map;
    if (!follows_policies(map))
        return false;
    struct match m = {s, virtual_host_split(subject.stored_name).host,
                      metadata_original_name(map, subject.stored_name),
                      .target = target_of(subject.stored_name, map)};
    if (m.host.size > VIRTUAL_HOST_BYTES)
        return false;
    select_policies(&m, change);
    if (subject.has_dead_letter_queue)
        skip_forwarding(&m);
    if (keeps_overrides(&m, map) ||
        (m.best[POLICY_OF_USER] == NULL && m.best[POLICY_OF_OPERATOR] == NULL &&
         m.skipped == NULL && !metadata_has(map, METADATA_POLICY_NAME) &&
         !metadata_has(map, METADATA_OPERATOR_POLICY_NAME) &&
         !metadata_has(map, METADATA_SKIPPED_POLICY)))
        return false;
    declaration_strip(map, ret_map);
    put_results(&m, ret_map);
    s->work_steps += MAP_BYTE_STEPS * ret_map->size;
    const struct slice result = slice_of(ret_map->data, ret_map->size);
    return !slice_equal(result, map) && metadata_is_valid(result);
}
