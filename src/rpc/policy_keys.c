/* Lists the keys of policies, and checks their values. */
#include "rpc/policy_keys.h"

#include "rpc/declaration.h"

#include <string.h>

/* clang-format off */
const struct policy_key POLICY_KEYS[] = {
    {"alternate-exchange", .argument = "alternate-exchange"},
    {"dead-letter-exchange", .argument = "x-dead-letter-exchange"},
    {"dead-letter-routing-key", .argument = "x-dead-letter-routing-key"},
    {"dead-letter-strategy", "x-dead-letter-strategy", .excluded = TARGET_CLASSIC},
    {"overflow", .argument = "x-overflow"},
    {"delayed-retry-type", .argument = "x-delayed-retry-type"},
    {"delayed-retry-min", .argument = "x-delayed-retry-min"},
    {"delayed-retry-max", .argument = "x-delayed-retry-max"},
    {"consumer-timeout", "x-consumer-timeout", .is_limit = true},
    {"delivery-limit", "x-delivery-limit", .is_limit = true, .excluded = TARGET_CLASSIC},
    {"expires", "x-expires", .is_limit = true},
    {"max-length", "x-max-length", .is_limit = true},
    {"max-length-bytes", "x-max-length-bytes", .is_limit = true},
    {"message-ttl", "x-message-ttl", .is_limit = true},
    {"max-in-memory-bytes", .excluded = TARGET_CLASSIC},
    {"max-in-memory-length", .excluded = TARGET_CLASSIC},
    {"target-group-size", .excluded = TARGET_CLASSIC},
    {"ha-mode", .excluded = TARGET_QUORUM},
    {"ha-params", .excluded = TARGET_QUORUM},
    {"ha-promote-on-failure", .excluded = TARGET_QUORUM},
    {"ha-promote-on-shutdown", .excluded = TARGET_QUORUM},
    {"ha-sync-mode", .excluded = TARGET_QUORUM},
    {"queue-master-locator", .excluded = TARGET_QUORUM},
    {"queue-mode", .excluded = TARGET_QUORUM},
    {"initial-cluster-size", .excluded = TARGET_QUEUES},
    {"max-age", .excluded = TARGET_QUEUES},
    {"stream-max-segment-size-bytes", .excluded = TARGET_QUEUES},
    {.name = "ha-sync-batch-size"},
    {.name = "queue-leader-locator"},
    {.name = "queue-version"},
    {.name = "stream-filter-size-bytes"},
    {.name = NULL},
};
/* clang-format on */

const struct policy_key *
policy_key_find(const char *name)
{
    for (const struct policy_key *key = POLICY_KEYS; key->name != NULL; key++)
        if (strcmp(key->name, name) == 0)
            return key;
    return NULL;
}

/* RabbitMQ accepts only the keys that it knows, so any other key belongs to a plugin. */
const char *
policy_key_check(const struct json_node *member)
{
    const struct policy_key *key = policy_key_find(member->key);
    struct argument a = {member->type == JSON_STRING ? ARGUMENT_TEXT : ARGUMENT_OTHER,
                         .text = slice_from_text(member->text)};
    if (key == NULL)
        return "is not supported";
    if (member->type == JSON_NUMBER && json_plain_integer(a.text, &a.number) == ST_OK)
        a.type = ARGUMENT_INTEGER;
    return key->argument != NULL ? declaration_check_argument(key->argument, a) : NULL;
}
