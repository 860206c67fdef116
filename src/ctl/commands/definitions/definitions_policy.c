/* Follows the rules of RabbitMQ 4.2. An object gets the matching policy with the highest priority, and
 * a queue also the best operator policy. Each key of the two is combined, and then combined with the
 * object's own argument. */
#include "ctl/commands/definitions/definitions_policy.h"

#include "base/mem.h"
#include "base/text/pattern.h"
#include "ctl/commands/definitions/definitions_rabbitmq.h"

#include <stdlib.h>

enum target {
    CLASSIC = 1 << 0,
    QUORUM = 1 << 1,
    EXCHANGE = 1 << 2,
    QUEUES = CLASSIC | QUORUM,
};

struct policy {
    const struct json_node *entry; /* Has the name and the host. */
    const struct json_node *definition;
    struct pattern *pattern;
    long long priority;
    unsigned targets; /* A mask of enum target. */
    bool is_operator;
    bool is_reported; /* True if its pattern is listed as a skip. */
};

/* clang-format off */
static const struct policy_key {
    const char *name;
    const char *argument; /* NULL if the key does not change what happens to messages. */
    bool is_limit;        /* True if the lowest number applies. */
    unsigned excluded;    /* The queues that match no policy with this key. */
} KEYS[] = {
    {"alternate-exchange", .argument = "alternate-exchange"},
    {"dead-letter-exchange", .argument = "x-dead-letter-exchange"},
    {"dead-letter-routing-key", .argument = "x-dead-letter-routing-key"},
    {"overflow", .argument = "x-overflow"},
    {"consumer-timeout", "x-consumer-timeout", .is_limit = true},
    {"delivery-limit", "x-delivery-limit", .is_limit = true, .excluded = CLASSIC},
    {"expires", "x-expires", .is_limit = true},
    {"max-length", "x-max-length", .is_limit = true},
    {"max-length-bytes", "x-max-length-bytes", .is_limit = true},
    {"message-ttl", "x-message-ttl", .is_limit = true},
    {"dead-letter-strategy", .excluded = CLASSIC},
    {"max-in-memory-bytes", .excluded = CLASSIC},
    {"max-in-memory-length", .excluded = CLASSIC},
    {"target-group-size", .excluded = CLASSIC},
    {"ha-mode", .excluded = QUORUM},
    {"ha-params", .excluded = QUORUM},
    {"ha-promote-on-failure", .excluded = QUORUM},
    {"ha-promote-on-shutdown", .excluded = QUORUM},
    {"ha-sync-mode", .excluded = QUORUM},
    {"queue-master-locator", .excluded = QUORUM},
    {"queue-mode", .excluded = QUORUM},
    {"initial-cluster-size", .excluded = QUEUES},
    {"max-age", .excluded = QUEUES},
    {"stream-max-segment-size-bytes", .excluded = QUEUES},
    {.name = "ha-sync-batch-size"},
    {.name = "queue-leader-locator"},
    {.name = "queue-version"},
    {.name = "stream-filter-size-bytes"},
    {.name = NULL},
};

static const struct {
    const char *name;
    unsigned targets;
} APPLY_TO[] = {
    {"", QUEUES | EXCHANGE}, {"all", QUEUES | EXCHANGE}, {"queues", QUEUES}, {"exchanges", EXCHANGE},
    {"classic_queues", CLASSIC}, {"quorum_queues", QUORUM}, {"streams", 0},
};
/* clang-format on */

static const char *
kind_of(const struct policy *policy)
{
    return policy->is_operator ? "operator policy" : "policy";
}

static enum pattern_result
search(struct policies *p, struct policy *policy, const char *name)
{
    enum pattern_result result = pattern_search(policy->pattern, slice_from_text(name), NULL);
    if (result == PATTERN_UNKNOWN && !policy->is_reported)
        definitions_skip(p->file, SKIP_AFFECTS_MESSAGES, kind_of(policy), policy->entry,
                         "Holdfast cannot evaluate its pattern for every name: simplify it");
    policy->is_reported |= result == PATTERN_UNKNOWN;
    return result;
}

/* --- Reading --- */

static void
skip_keys(struct policies *p,
          const struct policy *policy,
          enum skip_effect effect,
          struct bytes *names)
{
    if (names->size > 0) {
        bytes_put_u8(names, 0);
        definitions_skip(p->file, effect,
                         policy->is_operator ? "keys of operator policy" : "keys of policy",
                         policy->entry, (const char *)names->data);
    }
    bytes_fini(names);
}

/* RabbitMQ accepts only the keys that it knows, so any other key belongs to a plugin. */
static void
read_keys(struct policies *p, struct policy *policy)
{
    struct bytes harmless = {0}, unknown = {0};
    bool has_arguments = false;
    for (uint32_t i = 0; i < policy->definition->count; i++) {
        const char *name = policy->definition->children[i].key;
        const struct policy_key *key = KEYS;
        while (key->name != NULL && strcmp(key->name, name) != 0)
            key++;
        struct bytes *list = key->name != NULL ? &harmless : &unknown;
        if (key->argument == NULL)
            bytes_printf(list, "%s %s", list->size > 0 ? "," : "Holdfast ignores", name);
        has_arguments |= key->argument != NULL;
        policy->targets &= ~key->excluded;
    }
    skip_keys(p, policy, SKIP_IS_HARMLESS, &harmless);
    skip_keys(p, policy, SKIP_AFFECTS_MESSAGES, &unknown);
    if (has_arguments && json_tree_get(&p->file->root, "queues")->count == 0 &&
        json_tree_get(&p->file->root, "exchanges")->count == 0)
        definitions_skip(p->file, SKIP_AFFECTS_MESSAGES, kind_of(policy), policy->entry,
                         "it applies only to this file, which has no queues or exchanges");
    else if (has_arguments)
        definitions_skip(
            p->file, SKIP_IS_HARMLESS,
            policy->is_operator ? "later use of operator policy" : "later use of policy",
            policy->entry,
            "it applies only to this file, and later queues and exchanges get no policy");
}

static void
add_policy(struct policies *p, const struct json_node *entry, bool is_operator)
{
    const struct json_node *body = is_operator ? json_tree_get(entry, "value") : entry;
    struct policy policy = {.entry = entry,
                            .definition = json_tree_get(body, "definition"),
                            .priority = strtoll(json_tree_get(body, "priority")->text, NULL, 10),
                            .is_operator = is_operator};
    size_t i = 0, count = sizeof APPLY_TO / sizeof APPLY_TO[0];
    while (i < count && strcmp(APPLY_TO[i].name, json_tree_get(body, "apply-to")->text) != 0)
        i++;
    if (i == count || policy.definition->type != JSON_OBJECT ||
        json_tree_get(body, "pattern")->type != JSON_STRING ||
        (policy.pattern = pattern_new(json_tree_get(body, "pattern")->text)) == NULL) {
        definitions_skip(p->file, SKIP_AFFECTS_MESSAGES, kind_of(&policy), entry,
                         "its pattern, definition or apply-to is not valid");
        return;
    }
    policy.targets = APPLY_TO[i].targets;
    read_keys(p, &policy);
    p->items[p->count++] = policy;
}

bool
policies_is_parameter(const struct json_node *entry)
{
    return strcmp(json_tree_get(entry, "component")->text, "operator_policy") == 0;
}

void
policies_init(struct policies *p, struct definitions *file)
{
    const struct json_node *policies = json_tree_get(&file->root, "policies");
    const struct json_node *parameters = json_tree_get(&file->root, "parameters");
    *p =
        (struct policies){file, .items = mem_calloc((size_t)policies->count + parameters->count + 1,
                                                    sizeof *p->items)};
    for (uint32_t i = 0; i < policies->count; i++)
        add_policy(p, &policies->children[i], false);
    for (uint32_t i = 0; i < parameters->count; i++)
        if (policies_is_parameter(&parameters->children[i]))
            add_policy(p, &parameters->children[i], true);
}

void
policies_fini(struct policies *p)
{
    for (size_t i = 0; i < p->count; i++)
        pattern_free(p->items[i].pattern);
    mem_free(p->items);
}

/* --- Applying --- */

/* Returns the definition of the best policy, or an empty node. The first one wins a tie. */
static const struct json_node *
find_definition(struct policies *p,
                const struct json_node *entry,
                enum target target,
                bool is_operator)
{
    const char *host = definitions_host_of(p->file, entry);
    const struct policy *best = NULL;
    for (struct policy *policy = p->items; policy < p->items + p->count; policy++)
        if (policy->is_operator == is_operator && (policy->targets & target) &&
            (best == NULL || policy->priority > best->priority) &&
            strcmp(definitions_host_of(p->file, policy->entry), host) == 0 &&
            search(p, policy, json_tree_get(entry, "name")->text) == PATTERN_MATCHES)
            best = policy;
    return best != NULL ? best->definition : json_tree_get(&(struct json_node){.count = 0}, "");
}

/* Returns the value that applies. Unless the key is a limit, that is the preferred one if it exists.
 * A negative number is no limit. */
static const struct json_node *
combine(const struct policy_key *key,
        const struct json_node *preferred,
        const struct json_node *other)
{
    if (preferred->type == JSON_NULL || other->type == JSON_NULL)
        return preferred->type == JSON_NULL ? other : preferred;
    bool is_lower = key->is_limit && (uint64_t)strtoll(other->text, NULL, 10) <
                                         (uint64_t)strtoll(preferred->text, NULL, 10);
    return is_lower ? other : preferred;
}

/* A quorum queue does not know reject-publish-dlx, and uses its default. For a classic queue, the
 * closest behaviour deletes no stored message. */
static const char *
replace_overflow(struct policies *p, const struct json_node *entry, enum target target)
{
    if (target == QUORUM)
        return "drop-head";
    definitions_skip(p->file, SKIP_AFFECTS_MESSAGES, "policy of queue", entry,
                     "the overflow reject-publish-dlx becomes reject-publish");
    return "reject-publish";
}

void
policies_put_overrides(struct policies *p,
                       const struct json_node *entry,
                       const char *queue_type,
                       struct json_writer *w)
{
    enum target target = queue_type == NULL                  ? EXCHANGE
                         : strcmp(queue_type, "quorum") == 0 ? QUORUM
                                                             : CLASSIC;
    const struct json_node *arguments = json_tree_get(entry, "arguments");
    const struct json_node *policy = find_definition(p, entry, target, false);
    const struct json_node *limits = find_definition(p, entry, target, true);
    bool forwards = json_tree_has(arguments, "x-dead-letter-exchange") ||
                    json_tree_has(policy, "dead-letter-exchange");
    if (policy->count + limits->count > 0)
        json_put_bool(w, "has_policy", true);
    json_object_begin(w, "overrides");
    /* A stream then fails the leader's check. */
    if (queue_type != NULL && strcmp(queue_type, "classic") != 0)
        json_put_string(w, "x-queue-type", queue_type);
    for (const struct policy_key *key = KEYS; key->argument != NULL; key++) {
        bool is_overflow = strcmp(key->name, "overflow") == 0;
        const struct json_node *own = json_tree_get(arguments, key->argument);
        const struct json_node *value =
            combine(key, json_tree_get(limits, key->name), json_tree_get(policy, key->name));
        value =
            is_overflow && target == QUORUM ? combine(key, value, own) : combine(key, own, value);
        if (value == own || value->type == JSON_NULL ||
            (strcmp(key->name, "alternate-exchange") == 0) != (target == EXCHANGE) ||
            (strcmp(key->name, "dead-letter-routing-key") == 0 && !forwards))
            continue;
        if (is_overflow && strcmp(value->text, "reject-publish-dlx") == 0)
            json_put_string(w, key->argument, replace_overflow(p, entry, target));
        else
            json_put_tree(w, key->argument, value);
    }
    json_object_end(w);
}
