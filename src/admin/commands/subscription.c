/* Implements the commands that act on a subscription and not on its queue: bind, unbind, list,
 * show, pause and resume.
 *
 * A command names a subscription by its queue, and adds --topic if the queue has several. The
 * commands create, declare and delete also create or delete the queue (create.c, queue.c), and
 * set also changes the queue's settings (settings.c). holdfast-topics(7) lists the permissions. */
#include "admin/commands/subscription.h"

#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/commands/task.h"
#include "admin/commands/topic.h"
#include "admin/page.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "broker/core/dead_letters.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/topics.h"
#include "broker/tenant/filter_pace.h"
#include "diagnostics/declared.h"
#include "queue/senders.h"

#include <string.h>

#define DAY_MS            86400000
/* The text of a reply shows this much of a filter policy. The JSON of a show command has all of
 * it. */
#define POLICY_TEXT_BYTES 4096

static const char *
topic_name_of(const struct subscription *sub)
{
    return name_plain_text(sub->topic->name);
}

/* --- Lookups --- */

/* Returns `sub` if the caller may see it, or else the next such subscription of the same queue.
 * Returns NULL if there is none. */
static const struct subscription *
skip_hidden(const struct command *command, const struct subscription *sub)
{
    while (sub != NULL && !caller_may_see_subscription(command, sub))
        sub = subscription_next_of(sub);
    return sub;
}

const struct subscription *
command_first_subscription(const struct command *command, const char *queue)
{
    return skip_hidden(command,
                       subscription_first_of(command_state(command), slice_from_text(queue)));
}

static const struct subscription *
next_visible(const struct command *command, const struct subscription *sub)
{
    return skip_hidden(command, subscription_next_of(sub));
}

/* Returns the subscription of the queue to the named topic, or NULL. Checks no permission. */
static const struct subscription *
find_pair(const struct command *command, const char *queue, const char *topic_name)
{
    const struct queue *topic =
        state_topic_by_name(command_state(command), slice_from_text(topic_name));
    return topic != NULL ? subscription_find(topic, slice_from_text(queue)) : NULL;
}

static const struct subscription *
find_with_topic(struct command *command, const char *queue, const char *topic)
{
    char buffer[STORED_NAME_BYTES + 1];
    if (!caller_has(command, ACCESS_TO_SEE, command_stored_name(KIND_TOPIC, topic, buffer)) &&
        !caller_require(command, ACCESS_TO_SEE, queue))
        return NULL;
    const struct subscription *sub = find_pair(command, queue, topic);
    if (sub == NULL)
        command_refuse(command, FAILURE_NO_SUBSCRIPTION,
                       "there is no subscription of the queue '%s' to the topic '%s'", queue,
                       topic);
    return sub;
}

static const struct subscription *
find_only(struct command *command, const char *queue)
{
    const struct subscription *sub = command_first_subscription(command, queue);
    const struct subscription *other = sub != NULL ? next_visible(command, sub) : NULL;
    if (other != NULL) {
        command_fail(command, EXIT_USAGE,
                     "the queue %s is bound to several topics, such as %s and %s: "
                     "select one with --topic",
                     queue, topic_name_of(sub), topic_name_of(other));
        return NULL;
    }
    if (sub == NULL && caller_require(command, ACCESS_TO_SEE, queue))
        command_refuse(command, FAILURE_NO_SUBSCRIPTION,
                       "there is no subscription '%s': no queue of that name is bound to a topic",
                       queue);
    return sub;
}

const struct subscription *
command_find_subscription(struct command *command, const char *queue)
{
    const char *topic = command->options.topic;
    const struct subscription *sub =
        topic != NULL ? find_with_topic(command, queue, topic) : find_only(command, queue);
    if (sub != NULL && !command->allows_frozen && command_refuse_frozen(command, sub->topic))
        return NULL;
    return sub;
}

/* --- Options --- */

bool
command_has_filter(const struct command *command)
{
    const struct options *o = &command->options;
    return o->kinds != NULL || o->prefix != NULL || o->policy != NULL || o->policy_scope != NULL ||
           o->selector != NULL;
}

static struct slice
given_or(const char *given, struct slice otherwise)
{
    return given != NULL ? slice_from_text(given) : otherwise;
}

/* Replaces the filter in `options`. A part of the filter for which the command has no option
 * keeps its value, unless the command changes the filter's language. Returns a static error
 * text if the options contradict each other, and otherwise NULL. */
static const char *
merge_filter(const struct options *o, struct subscription_options *options, struct bytes *storage)
{
    const struct filter_parts old = filter_parts_of(options);
    if (o->selector != NULL) {
        if (o->kinds != NULL || o->prefix != NULL || o->policy != NULL || o->policy_scope != NULL)
            return "a selector cannot be combined with --kinds, --prefix or a filter "
                   "policy";
        options->language = FILTER_JMS_SELECTOR;
        options->filter = slice_from_text(o->selector);
    } else if (o->kinds != NULL || o->prefix != NULL) {
        struct slice kinds = given_or(o->kinds, old.kinds);
        struct slice prefix = given_or(o->prefix, old.prefix);
        if (o->policy != NULL || o->policy_scope != NULL)
            return "a filter policy cannot be combined with --kinds or --prefix";
        if (kinds.size + prefix.size > 0)
            filter_labels_put(kinds, prefix, storage);
        options->language = FILTER_LABELS;
        options->filter = slice_of(storage->data, storage->size);
    } else {
        const char *scope = o->policy_scope != NULL ? o->policy_scope : old.policy_scope;
        if (o->policy == NULL && old.policy.size == 0)
            return "--policy-scope requires a filter policy: specify it with --policy";
        options->language = strcmp(scope, "body") == 0 ? FILTER_SNS_BODY : FILTER_SNS_ATTRIBUTES;
        options->filter = given_or(o->policy, old.policy);
    }
    if (options->filter.size == 0)
        options->language = FILTER_NONE;
    return NULL;
}

/* Compiles the filter to validate it. On failure, sends an error reply, frees the command and
 * returns false. */
static bool
check_filter(struct command *command, const struct subscription_options *options)
{
    struct filter_error error;
    if (options->language == FILTER_NONE || options->language == FILTER_BINDINGS)
        return true;
    struct predicate *predicate =
        filter_pace_compile(command_broker(command), options->language, options->filter, &error);
    bool is_valid = predicate != NULL;
    predicate_free(predicate);
    if (!is_valid && options->language == FILTER_LABELS)
        command_refuse(command, FAILURE_TOPIC_FILTER,
                       "invalid filter: each kind must have 1 to %d characters, the list "
                       "of kinds at most %d, and the prefix at most %d; use printable "
                       "ASCII except space, comma, quote and backslash",
                       LIMIT_KIND_BYTES, LIMIT_KINDS_BYTES, LIMIT_PATH_BYTES);
    else if (!is_valid && options->language == FILTER_JMS_SELECTOR)
        command_refuse(command, FAILURE_TOPIC_FILTER, "invalid filter: %s", error.text);
    else if (!is_valid)
        command_refuse(command, FAILURE_TOPIC_FILTER, "invalid filter policy: %s", error.text);
    return is_valid;
}

bool
command_read_subscription_options(struct command *command,
                                  struct subscription_options *options,
                                  struct bytes *storage)
{
    const struct options *o = &command->options;
    for (enum delivery_form form = FORM_NATIVE; o->form != NULL && form <= FORM_SNS; form++)
        if (strcmp(o->form, delivery_form_name(form)) == 0)
            options->form = (uint8_t)form;
    if (!command_has_filter(command))
        return true;
    const char *error = merge_filter(o, options, storage);
    if (error != NULL)
        command_fail(command, EXIT_USAGE, "%s", error);
    return error == NULL && check_filter(command, options);
}

const struct queue *
command_read_topic(struct command *command, uint64_t *ret_from_ms)
{
    const struct options *o = &command->options;
    char buffer[STORED_NAME_BYTES + 1];
    if (!caller_require(command, ACCESS_TO_SET,
                        command_stored_name(KIND_TOPIC, o->topic, buffer)) ||
        !command_read_time(command, o->from, ret_from_ms))
        return NULL;
    return command_find(command, KIND_TOPIC, o->topic);
}

void
command_compare_option(struct command *command,
                       struct json_writer *w,
                       const char *name,
                       const char *requested,
                       struct slice actual)
{
    if (requested == NULL || slice_equal(slice_from_text(requested), actual))
        return;
    actual = utf8_prefix(actual, POLICY_TEXT_BYTES);
    json_put_text(w, name, actual);
    bytes_printf(&command->text, "\n%-28s remains '%.*s'", name, (int)actual.size,
                 (const char *)actual.data);
}

void
command_compare_subscription(struct command *command,
                             struct json_writer *w,
                             const struct subscription *sub)
{
    const struct options *o = &command->options;
    const struct filter_parts parts = filter_parts_of(&sub->fields.options);
    command_compare_option(command, w, "kinds", o->kinds, parts.kinds);
    command_compare_option(command, w, "prefix", o->prefix, parts.prefix);
    command_compare_option(command, w, "policy", o->policy, parts.policy);
    command_compare_option(command, w, "selector", o->selector, parts.selector);
    command_compare_option(command, w, "policy-scope", o->policy_scope,
                           slice_from_text(parts.policy_scope));
    command_compare_option(command, w, "form", o->form,
                           slice_from_text(delivery_form_name(sub->fields.options.form)));
}

/* --- Descriptions --- */

/* Appends a filter policy or selector as one line. Control characters become spaces, because a
 * client wrote the policy and the text is printed on a terminal. */
static void
put_policy_line(struct bytes *text, struct slice policy, size_t max_bytes)
{
    struct slice shown = utf8_prefix(policy, max_bytes);
    for (size_t i = 0; i < shown.size; i++)
        bytes_put_u8(text, shown.data[i] < ' ' || shown.data[i] == 0x7f ? ' ' : shown.data[i]);
    if (shown.size < policy.size)
        bytes_put_text(text, "...");
}

static void
describe_options(struct bytes *text,
                 const struct subscription_options *options,
                 size_t policy_bytes)
{
    const struct filter_parts parts = filter_parts_of(options);
    struct slice kinds = parts.kinds.size > 0 ? parts.kinds : slice_from_text("(all)");
    struct slice prefix = parts.prefix.size > 0 ? parts.prefix : slice_from_text("(none)");
    if (options->language == FILTER_BINDINGS) {
        bytes_put_text(text, "routing keys ");
        declared_describe_bindings(text, options->filter, policy_bytes);
        return;
    }
    bytes_printf(text, "form %s, ", delivery_form_name(options->form));
    if (parts.selector.size > 0) {
        bytes_put_text(text, "selector ");
        put_policy_line(text, parts.selector, policy_bytes);
        return;
    }
    if (parts.policy.size == 0) {
        bytes_printf(text, "kinds %.*s, prefix %.*s", (int)kinds.size, (const char *)kinds.data,
                     (int)prefix.size, (const char *)prefix.data);
        return;
    }
    bytes_printf(text, "policy on the %s ", parts.policy_scope);
    put_policy_line(text, parts.policy, policy_bytes);
}

void
command_describe_options(struct command *command, const struct subscription_options *options)
{
    describe_options(&command->text, options, POLICY_TEXT_BYTES);
}

/* Appends a line that names the subscription's queue if is_of_topic is set, and otherwise its topic.
 * A second line has the state, unless the topic is an exchange, whose bindings are always live. */
static void
describe(struct bytes *text, const struct subscription *sub, bool is_of_topic, size_t policy_bytes)
{
    struct slice fallback = sub->fields.options.fallback;
    const struct queue *end = is_of_topic ? subscription_receiver(sub) : sub->topic;
    bytes_printf(text, "\n%s%s %s",
                 !topic_is_exchange(sub->topic) ? ""
                 : is_of_topic                  ? "binding to "
                                                : "binding from ",
                 topic_is_exchange(end) ? "exchange"
                 : is_of_topic          ? "queue"
                                        : "topic",
                 is_of_topic ? name_plain_text(subscription_queue_name(sub)) : topic_name_of(sub));
    declared_describe_alias(text, end);
    bytes_put_text(text, ", ");
    describe_options(text, &sub->fields.options, policy_bytes);
    if (topic_is_exchange(sub->topic))
        return;
    bytes_printf(text, "\n  %s: lag %llu, missed %llu", subscription_state_name(sub),
                 (unsigned long long)subscription_lag(sub),
                 (unsigned long long)sub->fields.position.missed);
    if (fallback.size > 0)
        bytes_printf(text, ", fallback queue %.*s", (int)fallback.size,
                     (const char *)fallback.data);
    if (subscription_receiver(sub) == NULL)
        bytes_put_text(text, "; the queue does not exist");
}

/* Writes a subscription as a JSON object. The object includes the counters of the queue if the
 * caller may see that queue. */
static void
put_row(const struct command *command, struct json_writer *w, const struct subscription *sub)
{
    json_object_begin(w, NULL);
    subscription_put(w, sub, POLICY_LISTED_BYTES);
    if (sub->queue != NULL && caller_may_see(command, sub->queue)) {
        json_put_u64(w, "messages", sub->queue->counts.messages);
        json_put_u64(w, "dead_letter", dead_letters_count(command_state(command), sub->queue));
    }
    json_object_end(w);
}

/* Closes the JSON array "bindings" of a show command and adds `count`, the total number
 * of subscriptions. If the array omits some of them, the text says how many. */
static void
end_bindings(struct command *command, struct json_writer *w, uint32_t count)
{
    json_array_end(w);
    json_put_u64(w, "binding_count", count);
    if (count > SUBSCRIPTIONS_LISTED)
        bytes_printf(&command->text, "\nand %u more: see 'subscription list'",
                     count - SUBSCRIPTIONS_LISTED);
}

void
command_show_subscribers(struct command *command, struct json_writer *w, const struct queue *q)
{
    const struct topic *t = q->topic;
    json_array_begin(w, "bindings");
    const struct subscription *sub = NULL;
    for (int i = 0; i < SUBSCRIPTIONS_LISTED && (sub = topic_subscription_next(t, sub)) != NULL;
         i++) {
        put_row(command, w, sub);
        describe(&command->text, sub, true, POLICY_LISTED_BYTES);
    }
    end_bindings(command, w, t->subscription_count);
}

/* Adds the newest task of one kind that the caller may see. If `only` is not NULL, replays of
 * other subscriptions are skipped. */
static void
show_latest(struct command *command,
            struct json_writer *w,
            const struct queue *q,
            const struct subscription *only,
            enum task_kind kind)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++) {
        if (task->kind != kind || !caller_may_see_task(command, q, task) ||
            (only != NULL && kind == TASK_REPLAY && task->topic != only->topic->number))
            continue;
        command_put_task(command, w, task_kind_name(kind), q, task);
        return;
    }
}

static void
show_tasks(struct command *command,
           struct json_writer *w,
           const struct queue *q,
           const struct subscription *only)
{
    bool is_today = q->daily_tasks.day == command_now_ms(command) / DAY_MS;
    uint32_t replays = is_today ? q->daily_tasks.replays : 0;
    uint32_t redrives = is_today ? q->daily_tasks.redrives : 0;
    json_put_u64(w, "replays_today", replays);
    bytes_printf(&command->text, "\ntoday (UTC): replays %u", replays);
    if (queue_owns_dlq(q)) { /* The redrives of other queues have no limit, and are not counted. */
        json_put_u64(w, "redrives_today", redrives);
        bytes_printf(&command->text, ", redrives %u", redrives);
    }
    show_latest(command, w, q, only, TASK_REPLAY);
    show_latest(command, w, q, only, TASK_REDRIVE);
}

void
command_show_subscriptions(struct command *command,
                           struct json_writer *w,
                           const struct queue *q,
                           const struct subscription *only)
{
    const struct subscription *sub = command_first_subscription(command, q->name);
    uint32_t count = 0;
    if (only == NULL && sub != NULL && next_visible(command, sub) == NULL)
        only = sub;
    if (only != NULL) {
        subscription_put(w, only, FILTER_TEXT_BYTES);
        describe(&command->text, only, false, POLICY_TEXT_BYTES);
    }
    json_array_begin(w, "bindings");
    for (; sub != NULL; sub = next_visible(command, sub)) {
        if ((only != NULL && sub != only) || count++ >= SUBSCRIPTIONS_LISTED)
            continue;
        put_row(command, w, sub);
        if (only == NULL)
            describe(&command->text, sub, false, POLICY_LISTED_BYTES);
    }
    end_bindings(command, w, count);
    show_tasks(command, w, q, only);
}

void
handle_subscription_show(struct command *command)
{
    const struct subscription *sub = command_find_subscription(command, command->args[0]);
    if (sub == NULL)
        return;
    if (sub->queue != NULL && caller_may_see(command, sub->queue)) {
        command_reply_show(command, sub->queue, sub);
        return;
    }
    struct json_writer w = command_begin_json(command);
    subscription_put(&w, sub, FILTER_TEXT_BYTES);
    json_object_end(&w);
    bytes_printf(&command->text, "subscription %s", subscription_queue_name(sub));
    describe(&command->text, sub, false, POLICY_TEXT_BYTES);
    command_reply_query(command);
}

/* --- list --- */

static void
list_one(struct page *p, const struct name_entry *e)
{
    const struct subscription *sub = e->subscription;
    if ((p->only_topic == NULL || sub->topic == p->only_topic) &&
        caller_may_see_subscription(p->command, sub) && page_add(p, e->part))
        put_row(p->command, &p->w, sub);
}

void
handle_subscription_list(struct command *command)
{
    const struct options *o = &command->options;
    const struct queue *topic = NULL;
    if (o->topic != NULL && (topic = command_find(command, KIND_TOPIC, o->topic)) == NULL)
        return;
    /* A subscription can exist without its queue, so a missing queue is an error only
     * if the caller sees no subscription for that queue name. */
    if (topic == NULL && o->queue != NULL &&
        command_first_subscription(command, o->queue) == NULL) {
        const struct queue *q = command_find(command, KIND_QUEUE, o->queue);
        if (q == NULL)
            return;
        if (q->topic != NULL) {
            command_fail(command, EXIT_USAGE, "'%s' is a topic: use --topic %s", o->queue,
                         name_plain_text(q->name));
            return;
        }
    }
    struct page p = {.command = command,
                     .index = NAMES_OF_SUBSCRIPTIONS,
                     .follows_topics = true,
                     .only_queue = o->queue,
                     .only_topic = topic,
                     .rows_cb = list_one};
    page_reply(&p, "subscriptions");
}

/* --- Changes --- */

static void
reply_already_bound(struct command *command, const struct subscription *sub)
{
    bytes_printf(&command->text,
                 "queue %s is already bound to topic %s, and the subscription is unchanged",
                 subscription_queue_name(sub), topic_name_of(sub));
    struct json_writer w = command_begin_json(command);
    json_put_bool(&w, "created", false);
    json_object_begin(&w, "differences");
    command_compare_subscription(command, &w, sub);
    json_object_end(&w);
    json_object_end(&w);
    command_reply(command);
}

/* Returns the queue that the bind command names if the caller may bind it. On failure, sends an
 * error reply, frees the command and returns NULL. */
static const struct queue *
find_bindable(struct command *command)
{
    const char *name = command->args[0];
    const struct queue *q = state_queue_by_name(command_state(command), slice_from_text(name));
    if (!caller_require(command, ACCESS_TO_SET, name))
        return NULL;
    if (q == NULL || q->topic != NULL)
        command_refuse(command, FAILURE_NO_QUEUE,
                       "there is no queue '%s': create it first, or use 'subscription create'",
                       name);
    else if (command_kind_of(command, q) == KIND_DLQ)
        command_fail(command, EXIT_USAGE,
                     "%s is the dead-letter queue of a subscription, and cannot be "
                     "bound to a topic",
                     name);
    /* Binding a dedicated queue gives the topic's administrators control over the queue
     * (caller_controlling_topic()), so only an administrator of the queue may bind
     * it. */
    else if (!queue_is_topic_controlled(q) || caller_require(command, ACCESS_ADMIN, name))
        return q;
    return NULL;
}

static void
bind_queue(struct command *command, struct bytes *storage)
{
    struct subscription_options options = {.form = FORM_NATIVE};
    uint64_t from_ms = 0;
    const struct queue *q = find_bindable(command);
    const struct queue *topic = q != NULL ? command_read_topic(command, &from_ms) : NULL;
    if (topic == NULL || !command_read_subscription_options(command, &options, storage))
        return;
    bool may_expire = from_ms != 0 && !command->options.accepts_expiry &&
                      trim_may_expire(q, NULL) && trim_check_keeps(q->settings, q) == 0;
    unsigned code = may_expire ? FAILURE_MAY_EXPIRE
                               : broker_bind(command_broker(command), topic,
                                             slice_from_text(q->name), &options, from_ms);
    if (code == FAILURE_RANGE) {
        command_refuse_range(command, topic, from_ms, 0);
    } else if (code == FAILURE_IS_EXCHANGE) {
        command_refuse(command, code, "%s is an exchange: use 'binding create'",
                       name_plain_text(topic->name));
    } else if (code != 0) {
        command_fail_code(command, code);
    } else {
        bytes_put_text(&command->json, "{\"created\":true,\"differences\":{}}");
        bytes_printf(&command->text, "queue %s is bound to topic %s", q->name,
                     name_plain_text(topic->name));
        command_reply(command);
    }
}

/* Binding is a declaration: an application can repeat it at each start, with an access key that
 * only consumes from the queue. */
void
handle_subscription_bind(struct command *command)
{
    const char *name = command->args[0];
    const struct subscription *sub = find_pair(command, name, command->options.topic);
    struct bytes storage = {0};
    if (sub != NULL && caller_has(command, ACCESS_ANY, name)) {
        grants_repeat_binding(command_broker(command), sub);
        reply_already_bound(command, sub);
    } else {
        bind_queue(command, &storage);
    }
    bytes_fini(&storage);
}

void
handle_subscription_unbind(struct command *command)
{
    const struct subscription *sub = command_find_subscription(command, command->args[0]);
    if (sub == NULL)
        return;
    if (!(caller_has(command, ACCESS_TO_SET, sub->topic->name)
              ? caller_require(command, ACCESS_TO_SET, sub->topic->name)
              : caller_require(command, ACCESS_ADMIN, subscription_queue_name(sub))))
        return;
    bytes_printf(&command->text, "%s %s is unbound from %s %s",
                 topic_is_exchange(subscription_receiver(sub)) ? "exchange" : "queue",
                 name_plain_text(subscription_queue_name(sub)),
                 topic_is_exchange(sub->topic) ? "exchange" : "topic", topic_name_of(sub));
    struct json_writer w = command_begin_json(command);
    command_put_deleted(command, &w, 0, subscription_lag(sub),
                        senders_count_delayed_through(sub, sub->fields.options.filter));
    json_object_end(&w);
    broker_unbind(command_broker(command), sub);
    command_reply(command);
}

void
command_put_deleted(struct command *command,
                    struct json_writer *w,
                    uint64_t messages,
                    uint64_t lag,
                    uint64_t delayed)
{
    json_put_u64(w, "messages", messages);
    json_put_u64(w, "lag", lag);
    if (delayed > 0)
        json_put_u64(w, "exchange_delayed", delayed);
    if (messages > 0)
        bytes_printf(&command->text, " with %llu message%s", (unsigned long long)messages,
                     plural(messages));
    if (lag > 0)
        bytes_printf(&command->text,
                     "; not delivered: %llu message%s not yet read from a topic's archive",
                     (unsigned long long)lag, plural(lag));
    if (delayed > 0)
        bytes_printf(&command->text,
                     "; %llu message%s in a delayed exchange or delay queue may now reach no queue",
                     (unsigned long long)delayed, plural(delayed));
}

/* Pauses or resumes a subscription. Both require a permission on the topic, because the
 * topic's owner revokes a subscription by pausing it. */
void
handle_pause_or_resume(struct command *command)
{
    const struct subscription *sub = command_find_subscription(command, command->args[0]);
    struct json_writer w;
    if (sub == NULL || !caller_require(command, ACCESS_TO_SET, sub->topic->name))
        return;
    bool is_pause = strcmp(command->argv[1], "pause") == 0;
    if (topic_is_exchange(sub->topic)) {
        command_refuse(command, FAILURE_IS_EXCHANGE,
                       "cannot %s %s, because %s is an exchange, which keeps no messages for a "
                       "binding: use 'queue %s' for the queues behind it, or 'subscription unbind'",
                       command->argv[1], subscription_queue_name(sub), topic_name_of(sub),
                       command->argv[1]);
        return;
    }
    broker_set_paused(command_broker(command), sub, is_pause);
    json_write_begin(&w, &command->json);
    put_row(command, &w, sub);
    bytes_printf(&command->text, "subscription %s is %s; its lag behind topic %s is %llu",
                 subscription_queue_name(sub), is_pause ? "paused" : "resumed", topic_name_of(sub),
                 (unsigned long long)subscription_lag(sub));
    command_reply(command);
}
