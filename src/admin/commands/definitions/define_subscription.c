/* The section "subscriptions". The parent of an item is the topic, and its name is the queue. A
 * change keeps the subscription's position and its pause. */
#include "admin/commands/definitions/item.h"
#include "admin/commands/settings.h"
#include "admin/commands/subscription.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "queue/senders.h"

#include <inttypes.h>

#define OUTLIVES "outlives-queue"

struct option_fields {
    struct field list[8];
};

static struct option_fields
fields_of(const struct subscription_options *o)
{
    const struct filter_parts parts = filter_parts_of(o);
    return (struct option_fields){{
        {"fallback", o->fallback},
        {"form", slice_from_text(o->form != FORM_NATIVE ? delivery_form_name(o->form) : "")},
        {"kinds", parts.kinds},
        {"policy", parts.policy},
        {"policy-scope", slice_from_text(o->language == FILTER_SNS_BODY ? parts.policy_scope : "")},
        {"prefix", parts.prefix},
        {"selector", parts.selector},
    }};
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const struct subscription *sub = e->subscription;
    const struct option_fields fields = fields_of(&sub->fields.options);
    if (name_is_reserved(e->name) || sub->fields.options.language == FILTER_BINDINGS ||
        sub->topic->is_transient || (sub->queue != NULL && sub->queue->is_transient) ||
        sub->topic->fence.phase == FENCE_MOVED || !caller_may_see_subscription(p->command, sub) ||
        !page_add(p, e->part))
        return;
    item_row_begin(p, name_plain_text(sub->topic->name), e->name,
                   caller_has(p->command, ACCESS_ADMIN, subscription_queue_name(sub)));
    json_object_begin(&p->w, "definition");
    item_put_fields(&p->w, fields.list);
    if (sub->fields.options.outlives_queue)
        json_put_bool(&p->w, OUTLIVES, true);
    json_object_end(&p->w);
    json_object_end(&p->w);
}

static const struct subscription *
find(const struct item *item)
{
    const struct queue *topic = state_topic_by_name(item->state, slice_from_text(item->parent));
    return topic != NULL ? subscription_find(topic, slice_from_text(item->name)) : NULL;
}

static bool
check_queue_name(struct item *item, const char *name)
{
    return (operate_is_queue_name(slice_from_text(name)) &&
            !name_is_reserved(slice_from_text(name))) ||
           item_fail(item, EXIT_USAGE, "'%.200s' is not a valid name for a subscribed queue", name);
}

/* Checks the queues of a subscription that changes. `old` may be NULL. */
static bool
check_queues(struct item *item,
             const struct subscription *old,
             const struct subscription_options *o)
{
    const char *fallback = json_tree_get(item->definition, "fallback")->text;
    struct item_target target = {.queue =
                                     state_queue_by_name(item->state, slice_from_text(item->name))};
    bool is_missing = target.queue == NULL && !json_tree_has(item->planned, item->name);
    if (!check_queue_name(item, item->name) ||
        !caller_require(item->command, ACCESS_TO_SET, item->name) ||
        (!(is_missing && o->outlives_queue) && !item_find_target(item, item->name, &target)) ||
        !item_check_open(item, target.queue))
        return false;
    if (target.kind == KIND_DLQ)
        return item_fail(item, EXIT_USAGE,
                         "the dead-letter queue of a dedicated queue cannot be bound to a topic");
    /* These changes decide whether the topic controls the queue (caller_controlling_topic()). */
    if (target.kind == KIND_SUBSCRIPTION &&
        (old == NULL || old->fields.options.outlives_queue != o->outlives_queue) &&
        !caller_require(item->command, ACCESS_ADMIN, item->name))
        return false;
    return fallback[0] == '\0' ||
           (check_queue_name(item, fallback) &&
            caller_require(item->command, ACCESS_PUBLISH, fallback) &&
            item_check_open(item, state_queue_by_name(item->state, o->fallback)));
}

/* Checks and makes a change. */
static bool
change(struct item *item, const struct subscription *old, const struct subscription_options *o)
{
    char buffer[STORED_NAME_BYTES + 1];
    const char *stored = command_stored_name(KIND_TOPIC, item->parent, buffer);
    struct item_target topic;
    if (!caller_require(item->command, ACCESS_TO_SET, stored) ||
        !item_find_target(item, stored, &topic) || !item_check_open(item, topic.queue) ||
        !check_queues(item, old, o))
        return false;
    if (item_routing_type(item, stored) != ROUTING_NONE ||
        (old != NULL && old->fields.options.language == FILTER_BINDINGS))
        return item_fail(item, EXIT_USAGE,
                         "the topic is an exchange, or has bindings to this queue: use the section "
                         "\"bindings\"");
    uint32_t count = topic.queue != NULL ? topic.queue->topic->reader_count : 0;
    if (old == NULL && count + item_tally(item, TALLY_SIBLINGS, 1) > LIMIT_SUBSCRIPTIONS)
        return item_check_code(item, FAILURE_SUBSCRIPTIONS);
    if (item->is_dry_run && old == NULL)
        item->bindings = topics_count_subscriptions(item->state, slice_from_text(item->name)) + 1;
    if (item->is_dry_run)
        return old != NULL ||
               item_check_code(
                   item, topics_admit_bindings(item->broker, item_tally(item, TALLY_QUEUES, 1)));
    if (old == NULL)
        return item_check_code(
            item, broker_bind(item->broker, topic.queue, slice_from_text(item->name), o, 0));
    return item_check_code(item, broker_set_subscription(item->broker, old, o));
}

static void
compare(struct item *item, const struct subscription *old, const struct subscription_options *o)
{
    const struct subscription_options was =
        old != NULL ? old->fields.options : (struct subscription_options){.form = FORM_NATIVE};
    const struct option_fields from = fields_of(&was), to = fields_of(o);
    item->is_changed = item->is_new = old == NULL;
    item->is_changed |= was.language == FILTER_BINDINGS;
    item_compare_fields(item, from.list, to.list);
    item_compare(item, NULL, OUTLIVES, slice_from_text(was.outlives_queue ? "true" : "false"),
                 slice_from_text(o->outlives_queue ? "true" : "false"));
}

static bool
define_cb(struct item *item)
{
    static const char *const members[] = {"fallback", OUTLIVES "?", NULL};
    const struct subscription *old = find(item);
    struct slice topic = slice_from_text(item->parent);
    struct bytes filter = {0};
    struct subscription_options options = {
        .form = FORM_NATIVE,
        .outlives_queue = json_tree_get(item->definition, OUTLIVES)->type == JSON_TRUE,
        .fallback = slice_from_text(json_tree_get(item->definition, "fallback")->text),
        .notes = old != NULL ? old->fields.options.notes : slice_of(NULL, 0),
    };
    if (name_is_topic(topic) || name_is_reserved(topic))
        return item_fail(item, EXIT_USAGE,
                         "the topic's name must not begin with '" TOPIC_NAME_PREFIX
                         "' or '" RESERVED_PREFIX "'");
    bool is_done = item_read(item, "subscription", "bind", members) &&
                   ((old != NULL && caller_may_see_subscription(item->command, old)) ||
                    caller_require(item->command, ACCESS_TO_SEE, item->name)) &&
                   command_read_subscription_options(item->command, &options, &filter);
    if (is_done) {
        compare(item, old, &options);
        item->warning = old != NULL ? command_filter_warning(old, &options) : NULL;
        is_done = !item->is_changed || change(item, old, &options);
    }
    bytes_fini(&filter);
    return is_done;
}

bool
item_check_unbind(struct item *item, const struct subscription *sub, struct slice filter)
{
    if (!item_check_open(item, sub->topic) || !item_check_open(item, subscription_receiver(sub)))
        return false;
    if (subscription_lag(sub) > 0)
        return item_fail(
            item, EXIT_REFUSED,
            "--prune deletes no subscription that has messages, and this one has a lag of %" PRIu64
            ": keep it in the file, or use 'subscription unbind'",
            subscription_lag(sub));
    return item_check_delayed(item, senders_count_delayed_through(sub, filter), "binding",
                              "binding delete");
}

static bool
remove_cb(struct item *item)
{
    const struct subscription *sub = find(item);
    if (!caller_require(item->command, ACCESS_ADMIN, item->name))
        return false;
    if (sub == NULL)
        return true;
    if (!item_check_unbind(item, sub, sub->fields.options.filter))
        return false;
    item->is_changed = true;
    if (!item->is_dry_run)
        broker_unbind(item->broker, sub);
    return true;
}

const struct section SECTION_SUBSCRIPTIONS = {
    "subscriptions",
    {.index = NAMES_OF_SUBSCRIPTIONS, .follows_topics = true, .rows_cb = rows_cb},
    define_cb,
    remove_cb,
    NULL};
