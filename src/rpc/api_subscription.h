/* Defines how an API request or its reply describes a subscription, in the terms of SNS.
 * api_request.subscription and api_request.names hold such descriptions in encoded form.
 * Any thread may call the functions. */
#ifndef HF_RPC_API_SUBSCRIPTION_H
#define HF_RPC_API_SUBSCRIPTION_H

#include "base/bytes.h"
#include "base/uuid.h"

/* The properties of a subscription that a request can set. */
enum api_subscription_property {
    API_SETS_RAW = 1 << 0,
    API_SETS_SCOPE = 1 << 1,
    API_SETS_POLICY = 1 << 2,
    API_SETS_FALLBACK = 1 << 3, /* Covers `fallback` and redrive_policy. */
    API_SETS_REPLAY = 1 << 4,   /* Covers replay_policy and its two times. */
};

enum api_replay_status {
    API_REPLAY_PENDING,
    API_REPLAY_RUNNING,
    API_REPLAY_COMPLETED,
    API_REPLAY_FAILED,
};

/* The slices are borrowed. */
struct api_subscription {
    uint8_t sets; /* In a request, a mask of enum api_subscription_property. */
    bool is_raw;  /* False if the queue receives SNS notifications. */
    /* True if the filter policy applies to the message body, and false if it applies to
     * the message attributes. */
    bool filters_body;
    struct uuid id;
    struct slice topic;  /* The plain name of the topic (base/topic_name.h). */
    struct slice queue;  /* The name of the queue. */
    struct slice policy; /* The SNS filter policy, or empty. */
    /* The queue that receives the messages while `queue` does not exist, or empty. */
    struct slice fallback;
    /* The broker stores and returns the next three fields without interpreting them. They are empty
     * if the subscription was not created through SNS. */
    struct slice endpoint;       /* The ARN of `queue`, as the client wrote it. */
    struct slice redrive_policy; /* The JSON text in which the client named `fallback`. */
    struct slice principal;      /* The id of the access key that subscribed. */
    /* The JSON text in which the client asked for a rewind (broker/lifecycle/rewind.h), or empty. The
     * remaining fields are valid only with such a text. */
    struct slice replay_policy;
    uint64_t replay_from_ms;  /* Only in a request. */
    uint64_t replay_until_ms; /* Only in a request. 0 if the replay has no end. */
    uint8_t replay_status;    /* In a reply, an enum api_replay_status. */
};

/* Appends the encoded description. */
void api_subscription_put(struct bytes *out, const struct api_subscription *s);

/* Decodes the next description, which borrows from the input. Returns false and stores a
 * zeroed description if the input has ended or is malformed. */
bool api_subscription_next(struct reader *r, struct api_subscription *ret_subscription);

#endif
