/* Formats a subscription as JSON. The admin commands and the console's reports share this
 * format, which is the schema "Subscription" of the admin API. */
#ifndef HF_DIAGNOSTICS_SUBSCRIPTIONS_H
#define HF_DIAGNOSTICS_SUBSCRIPTIONS_H

#include "base/json/json.h"
#include "queue/topic/subscription.h"

/* The maximum number of subscriptions in the description of one queue or topic. */
#define SUBSCRIPTIONS_LISTED 200
/* In a list of subscriptions, each filter policy or selector is truncated to this size. */
#define POLICY_LISTED_BYTES  512

/* A subscription's filter, split into the options of the admin commands. The parts that the
 * filter's language does not have are empty. */
struct filter_parts {
    struct slice kinds;
    struct slice prefix;
    struct slice selector;
    struct slice policy;
    const char *policy_scope; /* The static string "attributes" or "body". */
};

/* Splits the filter in `options`. The result borrows from the filter's text. */
struct filter_parts filter_parts_of(const struct subscription_options *options);

/* Writes the filter and the delivery form as members of the open object. Truncates a filter
 * policy to policy_bytes. */
void subscription_put_options(struct json_writer *w,
                              const struct subscription_options *options,
                              size_t policy_bytes);
/* Writes the names, state, options and counters of a subscription as members of the open object.
 * Truncates a filter policy to policy_bytes. */
void subscription_put(struct json_writer *w, const struct subscription *sub, size_t policy_bytes);

/* Returns the number of subscriptions to the topic whose queue does not exist.
 * O(subscriptions of the topic). */
uint32_t topic_missing_queues(const struct topic *t);

#endif
