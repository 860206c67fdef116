/* Handles API requests that create, change, describe, delete and list subscriptions.
 *
 * A request for an existing subscription names it by its topic and its id, so only the leader
 * knows the queue. The permissions are therefore checked here, with request->viewer:
 *
 *   create or replay                manage or admin on the topic and on the queue
 *   change the filter               manage or admin on the topic
 *   change the delivery form        manage or admin on the queue
 *   change the fallback queue       both of the above, and publish on the fallback queue
 *   delete                          manage or admin on the topic or on the queue, but manage
 *                                   on the queue suffices only if SNS created the subscription
 *   describe or list                monitor, inspect, manage or admin on the topic, or any permission
 *                                   on the queue
 *
 * The texts that SNS returns but the broker does not use are kept in the subscription's notes,
 * as an encoded struct api_subscription. */
#include "broker/stateless/api.h"

#include "base/topic_name.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/name_walk.h"
#include "broker/lifecycle/rewind.h"
#include "broker/lifecycle/topics.h"
#include "broker/tenant/access.h"
#include "broker/tenant/filter_pace.h"
#include "rpc/api_subscription.h"

/* Returns true if the client has any of the permissions in `needed` on the named queue or
 * topic, which need not exist. */
static bool
allows(const struct broker *b, const struct api_request *request, struct slice name, uint8_t needed)
{
    struct access_verdict verdict;
    return request->viewer == NULL ||
           (access_check(request->viewer, name, needed, &verdict) &&
            !access_denies(b->state, state_queue_by_name(b->state, name), &verdict));
}

static bool
allows_topic(const struct broker *b,
             const struct api_request *request,
             const struct queue *topic,
             uint8_t needed)
{
    return allows(b, request, slice_from_text(topic->name), needed);
}

static bool
is_policy(const struct subscription_options *options)
{
    return options->language == FILTER_SNS_ATTRIBUTES || options->language == FILTER_SNS_BODY;
}

static enum api_replay_status
replay_status_of(const struct subscription *sub)
{
    const struct subscription_position *position = &sub->fields.position;
    if (position->rewind.has_gap)
        return API_REPLAY_FAILED;
    if (position->rewind.has_ended || !position_is_replaying(position))
        return API_REPLAY_COMPLETED;
    return position->is_paused || sub->queue == NULL ? API_REPLAY_PENDING : API_REPLAY_RUNNING;
}

/* Returns the description of a subscription, which borrows from the subscription. */
static struct api_subscription
description_of(const struct subscription *sub)
{
    const struct subscription_options *options = &sub->fields.options;
    struct reader notes = reader_of(options->notes);
    struct api_subscription s;
    (void)api_subscription_next(&notes, &s);
    s.id = sub->fields.id;
    s.topic = name_plain(slice_from_text(sub->topic->name));
    s.queue = sub->fields.queue;
    s.is_raw = options->form != FORM_SNS;
    s.fallback = options->fallback;
    s.replay_status = (uint8_t)replay_status_of(sub);
    if (is_policy(options)) {
        s.policy = options->filter;
        s.filters_body = options->language == FILTER_SNS_BODY;
    }
    return s;
}

/* Stores the reason why the filter in `options` is invalid in the reply. */
static void
explain_filter(const struct broker *b,
               const struct subscription_options *options,
               struct api_request *request)
{
    struct filter_error error = {.text = ""};
    predicate_free(filter_pace_compile(b, options->language, options->filter, &error));
    bytes_put_text(&request->names, error.text);
}

/* Creates a subscription if `sub` is NULL, and otherwise changes it. `wanted` is the complete
 * description of the result, and wanted->sets names the properties that change. */
static enum failure
store(struct broker *b,
      const struct queue *topic,
      const struct subscription *sub,
      const struct api_subscription *wanted,
      struct api_request *request)
{
    struct subscription_options options = {.form = FORM_SNS, .outlives_queue = true};
    struct bytes notes = {0};
    if ((wanted->sets & API_SETS_FALLBACK) != 0 && wanted->fallback.size > 0) {
        if (!allows(b, request, wanted->fallback, ACCESS_PUBLISH))
            return FAILURE_DENIED;
        if (name_is_fifo(wanted->queue) && !name_is_fifo(wanted->fallback))
            return FAILURE_NO_TARGET;
    }
    if (sub != NULL)
        options = sub->fields.options;
    if (!wanted->is_raw || options.form == FORM_SNS)
        options.form = wanted->is_raw ? FORM_RAW : FORM_SNS;
    if ((wanted->sets & API_SETS_POLICY) != 0 || is_policy(&options)) {
        options.filter = wanted->policy;
        options.language = wanted->policy.size == 0 ? FILTER_NONE
                           : wanted->filters_body   ? FILTER_SNS_BODY
                                                    : FILTER_SNS_ATTRIBUTES;
    }
    api_subscription_put(&notes, &(struct api_subscription){
                                     .filters_body = wanted->filters_body,
                                     .endpoint = wanted->endpoint,
                                     .redrive_policy = wanted->redrive_policy,
                                     .principal = wanted->principal,
                                     .replay_policy = wanted->replay_policy,
                                 });
    options.fallback = wanted->fallback;
    options.notes = slice_of(notes.data, notes.size);
    enum failure code = sub == NULL ? broker_bind(b, topic, wanted->queue, &options, 0)
                                    : broker_set_subscription(b, sub, &options);
    if (code == FAILURE_TOPIC_FILTER)
        explain_filter(b, &options, request);
    bytes_fini(&notes);
    return code;
}

/* Works like store(), and starts or cancels the replay that `wanted` sets in the same log entry. */
static enum failure
store_with_replay(struct broker *b,
                  const struct queue *topic,
                  const struct subscription *sub,
                  const struct api_subscription *wanted,
                  struct api_request *request)
{
    if ((wanted->sets & API_SETS_REPLAY) == 0)
        return store(b, topic, sub, wanted, request);
    bool starts = wanted->replay_policy.size > 0;
    bool is_new = sub == NULL;
    if (starts && !topics_has_archive_policy(topic))
        return FAILURE_SETTING;
    enum failure code = starts ? rewind_check(b, topic, wanted->queue, wanted->replay_from_ms) : 0;
    if (code != FAILURE_NONE)
        return code;
    batch_pin(b);
    code = store(b, topic, sub, wanted, request);
    /* A change invalidates `sub` and the texts that `wanted` borrows from it. */
    sub =
        is_new ? subscription_find(topic, wanted->queue) : subscription_find_id(topic, &wanted->id);
    if (code == FAILURE_NONE && starts)
        rewind_start(b, sub, wanted->replay_from_ms, wanted->replay_until_ms);
    else if (code == FAILURE_NONE)
        rewind_cancel(b, sub);
    batch_unpin(b);
    return code;
}

/* Returns true if `given` sets a property to another value than it has in `current`. */
static bool
differs(const struct api_subscription *current, const struct api_subscription *given)
{
    return ((given->sets & API_SETS_RAW) != 0 && given->is_raw != current->is_raw) ||
           ((given->sets & API_SETS_SCOPE) != 0 && given->filters_body != current->filters_body) ||
           ((given->sets & API_SETS_POLICY) != 0 && !slice_equal(given->policy, current->policy)) ||
           ((given->sets & API_SETS_REPLAY) != 0 &&
            !slice_equal(given->replay_policy, current->replay_policy)) ||
           ((given->sets & API_SETS_FALLBACK) != 0 &&
            !slice_equal(given->fallback, current->fallback));
}

static enum failure
create(struct broker *b,
       const struct queue *topic,
       const struct api_subscription *given,
       struct api_request *request)
{
    struct slice topic_name = api_queue_name(request);
    if (!allows(b, request, topic_name, ACCESS_TO_SET) ||
        !allows(b, request, given->queue, ACCESS_TO_SET))
        return FAILURE_DENIED;
    if (topic == NULL)
        return FAILURE_NO_TOPIC;
    if (topic_is_exchange(topic))
        return FAILURE_IS_EXCHANGE;
    request->is_new = subscription_find(topic, given->queue) == NULL;
    enum failure code = request->is_new ? store_with_replay(b, topic, NULL, given, request) : 0;
    if (code != FAILURE_NONE)
        return code;
    struct api_subscription current = description_of(subscription_find(topic, given->queue));
    if (differs(&current, given))
        return FAILURE_BOUND;
    api_subscription_put(&request->names, &(struct api_subscription){.id = current.id});
    grants_repeat_binding(b, subscription_find(topic, given->queue));
    return FAILURE_NONE;
}

static enum failure
change(struct broker *b,
       const struct subscription *sub,
       const struct api_subscription *given,
       struct api_request *request)
{
    struct api_subscription wanted = description_of(sub);
    if ((given->sets != API_SETS_RAW && !allows_topic(b, request, sub->topic, ACCESS_TO_SET)) ||
        ((given->sets & (API_SETS_RAW | API_SETS_FALLBACK | API_SETS_REPLAY)) != 0 &&
         !allows(b, request, wanted.queue, ACCESS_TO_SET)))
        return FAILURE_DENIED;
    /* Client frameworks set the same attributes at every start, so log nothing if
     * nothing changes. A filter in another language, such as a selector, is an exception.
     * It appears as an empty filter policy in `wanted`, but setting an empty policy
     * must remove it. Setting the same replay policy starts the replay again. */
    bool replaces_filter = (given->sets & API_SETS_POLICY) != 0 &&
                           sub->fields.options.language != FILTER_NONE &&
                           !is_policy(&sub->fields.options);
    if (!differs(&wanted, given) && (given->sets & API_SETS_FALLBACK) == 0 &&
        given->replay_policy.size == 0 && !replaces_filter)
        return FAILURE_NONE;
    wanted.sets = given->sets;
    if ((given->sets & API_SETS_RAW) != 0)
        wanted.is_raw = given->is_raw;
    if ((given->sets & API_SETS_SCOPE) != 0)
        wanted.filters_body = given->filters_body;
    if ((given->sets & API_SETS_POLICY) != 0)
        wanted.policy = given->policy;
    if ((given->sets & API_SETS_FALLBACK) != 0) {
        wanted.fallback = given->fallback;
        wanted.redrive_policy = given->redrive_policy;
    }
    if ((given->sets & API_SETS_REPLAY) != 0) {
        wanted.replay_policy = given->replay_policy;
        wanted.replay_from_ms = given->replay_from_ms;
        wanted.replay_until_ms = given->replay_until_ms;
    }
    return store_with_replay(b, sub->topic, sub, &wanted, request);
}

static enum failure
unsubscribe(struct broker *b, const struct subscription *sub, struct api_request *request)
{
    /* If an admin command created the subscription, deleting it requires the same
     * permission as `subscription unbind`. Otherwise a client that may only manage a
     * dedicated queue could remove that queue from the control of the topic's
     * administrators. */
    uint8_t on_queue = sub->fields.options.outlives_queue ? ACCESS_TO_SET : ACCESS_ADMIN;
    if (!allows_topic(b, request, sub->topic, ACCESS_TO_SET) &&
        !allows(b, request, sub->fields.queue, on_queue))
        return FAILURE_DENIED;
    broker_unbind(b, sub);
    return FAILURE_NONE;
}

static enum failure
describe(const struct broker *b, const struct subscription *sub, struct api_request *request)
{
    if (!allows_topic(b, request, sub->topic, ACCESS_TO_SEE) &&
        !allows(b, request, sub->fields.queue, ACCESS_ANY))
        return FAILURE_DENIED;
    struct api_subscription description = description_of(sub);
    api_subscription_put(&request->names, &description);
    return FAILURE_NONE;
}

static void
add_row(const struct subscription *sub, uint32_t *left, struct api_request *request)
{
    request->has_more = *left == 0;
    if (request->has_more)
        return;
    (*left)--;
    struct api_subscription row = description_of(sub);
    row.policy = row.redrive_policy = row.replay_policy = slice_of(NULL, 0);
    api_subscription_put(&request->names, &row);
}

/* Adds the subscriptions of one topic whose queue names sort after `after` to the reply. *left
 * is the number of subscriptions that still fit in the page. */
static void
list_topic(const struct broker *b,
           const struct queue *topic,
           struct slice after,
           uint32_t *left,
           struct api_request *request)
{
    const struct topic *t = topic->topic;
    if (topic_is_exchange(topic))
        return; /* SNS has no way to describe bindings. */
    bool sees_all = allows_topic(b, request, topic, ACCESS_TO_SEE);
    for (const struct subscription *sub = topic_subscription_from(t, after, true); sub != NULL;
         sub = topic_subscription_next(t, sub)) {
        work_charge(b, WORK_VISIT_STEPS);
        if (sees_all || allows(b, request, sub->fields.queue, ACCESS_ANY))
            add_row(sub, left, request);
        if (request->has_more)
            return;
    }
}

/* Ends the page if the turn is over, and then returns true. The last row is `position`, which lacks
 * either the topic or the queue. The client must be allowed to see its other name. */
static bool
pause_list(const struct broker *b, struct api_subscription position, struct api_request *request)
{
    request->has_more = !work_may_continue(b);
    if (request->has_more)
        api_subscription_put(&request->names, &position);
    return request->has_more;
}

/* Lists the subscriptions of the visible topics, starting in the one with the stored name `from`. */
static void
list_by_topics(const struct broker *b,
               struct slice from,
               struct slice after,
               uint32_t *left,
               struct api_request *request)
{
    struct name_walk walk = {.broker = b,
                             .prefix = slice_from_text(TOPIC_NAME_PREFIX),
                             .viewer = request->viewer,
                             .permissions = ACCESS_TO_SEE,
                             .at = {.name = from}};
    while (!request->has_more && name_walk_next(&walk)) {
        const struct api_subscription position = {.topic = name_plain(walk.at.name)};
        work_charge(b, WORK_VISIT_STEPS);
        if (slice_equal(walk.at.name, from))
            list_topic(b, walk.at.queue, after, left, request);
        else if (!pause_list(b, position, request))
            list_topic(b, walk.at.queue, slice_of(NULL, 0), left, request);
    }
}

/* Lists the subscriptions of visible queues to hidden topics. */
static void
list_by_queues(const struct broker *b,
               struct name_entry after,
               uint32_t *left,
               struct api_request *request)
{
    struct name_walk walk = {.broker = b,
                             .index = NAMES_OF_SUBSCRIPTIONS,
                             .viewer = request->viewer,
                             .permissions = ACCESS_ANY,
                             .omits_topics = true,
                             .at = after};
    while (request->viewer != NULL && !request->has_more && name_walk_next(&walk)) {
        const struct subscription *sub = walk.at.subscription;
        work_charge(b, WORK_VISIT_STEPS);
        if (!slice_equal(walk.at.name, after.name) &&
            pause_list(b, (struct api_subscription){.queue = walk.at.name}, request))
            return;
        after = walk.at;
        if (!topic_is_exchange(sub->topic) &&
            !allows_topic(b, request, sub->topic, ACCESS_TO_SEE) &&
            allows(b, request, sub->fields.queue, ACCESS_ANY))
            add_row(sub, left, request);
    }
}

/* Replies with the page that follows the subscription `after`. Lists the subscriptions of all
 * topics if the request names no topic. */
static enum failure
list(const struct broker *b,
     const struct queue *topic,
     const struct api_subscription *after,
     struct api_request *request)
{
    uint32_t left = API_TOPIC_PAGE;
    if (request->queue_size > 0) {
        /* Without this check, the reply would tell any client whether the topic exists. */
        if (!allows(b, request, api_queue_name(request), ACCESS_ANY))
            return FAILURE_DENIED;
        if (topic == NULL)
            return FAILURE_NO_TOPIC;
        list_topic(b, topic, after->queue, &left, request);
        return FAILURE_NONE;
    }
    char stored[STORED_NAME_BYTES + 1];
    struct slice from = name_of_topic(after->topic, stored);
    struct name_entry at = {.part = 0};
    if (after->queue.size == 0 ||
        (after->topic.size > 0 && allows(b, request, from, ACCESS_TO_SEE))) {
        list_by_topics(b, from, after->queue, &left, request);
    } else {
        /* If that subscription is gone, its queue is listed again. A forged position must not reveal
         * whether a hidden topic exists. */
        const struct queue *last = state_topic_by_name(b->state, after->topic);
        at.name = after->queue;
        if (!topic_is_exchange(last) && subscription_find(last, after->queue) != NULL)
            at.part = last->number;
    }
    list_by_queues(b, at, &left, request);
    return FAILURE_NONE;
}

static enum failure
execute(struct broker *b, const struct queue *topic, struct api_request *request)
{
    struct api_subscription given;
    struct reader r = reader_of(slice_of(request->subscription.data, request->subscription.size));
    if (!api_subscription_next(&r, &given))
        return FAILURE_ARGUMENT;
    if (request->operation == API_SUBSCRIPTION_CREATE)
        return create(b, topic, &given, request);
    if (request->operation == API_SUBSCRIPTION_LIST)
        return list(b, topic, &given, request);
    const struct subscription *sub =
        topic_is_exchange(topic) ? NULL : subscription_find_id(topic, &given.id);
    if (sub == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    if (request->operation == API_SUBSCRIPTION_SET)
        return change(b, sub, &given, request);
    if (request->operation == API_SUBSCRIPTION_GET)
        return describe(b, sub, request);
    return unsubscribe(b, sub, request);
}

void
api_subscription(struct broker *b, const struct queue *topic, struct api_request *request)
{
    enum failure code =
        request->operation >= API_BIND ? exchange_execute(b, request) : execute(b, topic, request);
    api_finish(b, request, code, api_definition_batch(b, request));
}
