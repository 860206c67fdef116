/* Defines the fields of a stored policy (queue/policy.h). This header contains only plain data. */
#ifndef HF_QUEUE_POLICY_FIELDS_H
#define HF_QUEUE_POLICY_FIELDS_H

#include "base/bytes.h"

#define POLICIES_MAX            4096 /* In the cluster, including the stored hosts. */
#define POLICY_NAME_BYTES       255
#define POLICY_PATTERN_BYTES    512
#define POLICY_DEFINITION_BYTES 2048
#define HOST_DETAILS_BYTES      4096

enum policy_kind {
    /* The defaults of a virtual host. The name and the pattern are empty, and the definition is the
     * default queue type. */
    POLICY_OF_HOST,
    POLICY_OF_USER,
    POLICY_OF_OPERATOR,
    POLICY_KINDS
};

/* The values of apply-to, in the order of enum policy_scope. */
#define POLICY_SCOPE_NAMES                                                                         \
    "all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges"

enum policy_scope {
    APPLY_TO_ALL,
    APPLY_TO_QUEUES,
    APPLY_TO_CLASSIC,
    APPLY_TO_QUORUM,
    APPLY_TO_STREAMS,
    APPLY_TO_EXCHANGES,
    POLICY_SCOPES
};

/* The host, the kind and the name identify a policy. All texts are UTF-8 without NUL. */
struct record_policy {
    uint8_t kind;     /* An enum policy_kind. */
    uint8_t apply_to; /* An enum policy_scope. */
    int32_t priority;
    struct slice host; /* Empty for the default host. */
    struct slice name;
    struct slice pattern;
    /* For a host, a JSON object with the members that the management API only reports back, such as
     * "description". It may be empty. */
    struct slice details;
    struct slice definition; /* A JSON object. If it is empty, the record deletes the policy. */
    uint8_t has_slash;       /* 1 for a host that was created as "/NAME", and otherwise 0. */
};

#endif
