/* Selects the rows of a page, and converts its position from and to text. */
#include "admin/page.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "broker/core/work.h"
#include "queue/metadata_fields.h"
#include "queue/topic/subscription.h"

#include <inttypes.h>
#include <stdlib.h>

#define PAGE_STEPS (WORK_TURN_STEPS / 2)

static bool
read_position(const char *text, bool is_of_topics, struct page_position *ret_position)
{
    size_t size = strcspn(text, ",");
    char *end = NULL;
    *ret_position = (struct page_position){.name = slice_of(text, size), .part = NAME_LAST_PART};
    if (text[size] == '\0')
        return true;
    ret_position->part = strtoull(text + size + 1, &end, 10);
    if (*end == ',')
        ret_position->other = slice_from_text(end + 1);
    return end > text + size + 1 &&
           (*end == '\0' || (*end == ',' && is_of_topics) || name_is_topic(ret_position->other));
}

static void
put_next(struct page *p)
{
    struct bytes text = {0};
    bytes_put_slice(&text, p->is_of_topics ? name_plain(p->last.name) : p->last.name);
    if (p->last.part != NAME_LAST_PART || p->last.other.size > 0)
        bytes_printf(&text, ",%" PRIu64 "%s", p->last.part, p->last.other.size > 0 ? "," : "");
    bytes_put_slice(&text, p->last.other);
    json_put_text(&p->w, "next", slice_of(text.data, text.size));
    bytes_fini(&text);
}

bool
page_add(struct page *p, uint64_t part)
{
    const struct command *c = p->command;
    if (part <= p->listed_part)
        return false;
    if (p->rows == PAGE_ROWS_MAX || c->json.size + c->text.size >= PAGE_BYTES ||
        (c->options.given[OPTION_COUNT] && p->rows == c->options.count)) {
        p->has_more = true;
        return false;
    }
    p->rows++;
    p->last = p->current;
    p->last.part = part;
    return true;
}

/* Records that everything up to the position is listed. Ends the page there if it has used up its
 * work. Every page therefore advances. */
static void
pass(struct page *p, struct page_position position)
{
    if (p->has_more)
        return;
    p->last = position;
    p->has_more = work_turn_steps(command_broker(p->command)) >= p->end_steps;
}

void
page_skip(struct page *p, uint64_t part)
{
    pass(p, (struct page_position){p->current.other, p->current.name, part});
}

/* Returns true if the entry passes --name-prefix. These names have no index, so a page examines the
 * entries one by one. */
static bool
has_name_prefix(const struct page *p, const struct name_entry *e)
{
    const char *prefix = p->command->options.name_prefix;
    if (prefix == NULL)
        return true;
    work_charge(command_broker(p->command), WORK_VISIT_STEPS);
    const struct queue *q = p->index == NAMES_OF_KEYS ? NULL
                            : p->index == NAMES_OF_SUBSCRIPTIONS
                                ? subscription_receiver(e->subscription)
                                : e->queue;
    return slice_begins_with(e->name, prefix) || slice_begins_with(name_plain(e->name), prefix) ||
           slice_begins_with(virtual_host_split(e->name).name, prefix) ||
           (q != NULL && slice_begins_with(
                             metadata_original_name(metadata_slice(q->metadata), e->name), prefix));
}

static void
visit(struct page *p, struct slice topic, const struct name_entry *e)
{
    if (!has_name_prefix(p, e))
        return;
    bool is_resumed = slice_equal(topic, p->after.other) && slice_equal(e->name, p->after.name);
    p->current = (struct page_position){topic, e->name, e->part};
    p->listed_part = is_resumed ? p->after.part : 0;
    p->rows_cb(p, e);
}

void
page_visit_subscriptions(struct page *p, const struct topic *t, page_subscription_cb *cb, void *ctx)
{
    const struct page_position own = p->current;
    const struct slice after =
        slice_equal(own.name, p->after.name) ? p->after.other : slice_from_text("");
    const struct subscription *sub =
        topic_subscription_from(t, after, p->after.part == NAME_LAST_PART);
    for (; sub != NULL && !p->has_more; sub = topic_subscription_next(t, sub)) {
        p->current.other = sub->fields.queue;
        p->listed_part = slice_equal(sub->fields.queue, after) ? p->after.part : 0;
        work_charge(command_broker(p->command), WORK_DECISION_STEPS);
        cb(p, sub, ctx);
        page_skip(p, NAME_LAST_PART);
    }
    p->current = own;
}

static struct name_walk
walk_of(const struct page *p, enum name_index index, struct slice prefix)
{
    return (struct name_walk){.broker = command_broker(p->command),
                              .index = index,
                              .prefix = prefix,
                              .viewer = index == NAMES_OF_KEYS ? NULL : p->command->caller,
                              .permissions = ACCESS_TO_SEE | p->more_permissions,
                              .at = {.name = p->after.name, .part = p->after.part}};
}

/* Returns the host to which the page is restricted, or NULL. */
static const struct slice *
only_host(const struct page *p)
{
    return p->command->options.vhost != NULL ? &p->host : NULL;
}

static void
list_by_name(struct page *p)
{
    struct name_walk walk = walk_of(p, p->index, p->prefix);
    walk.only_host = only_host(p);
    if (p->after.other.size > 0)
        walk.at.part = 0; /* The page continues among the subscriptions of that topic. */
    while (!p->has_more && name_walk_next(&walk)) {
        visit(p, slice_of(NULL, 0), &walk.at);
        pass(p, p->current);
    }
}

/* Lists the entries of one name, which the handler has authorized. */
static void
list_only_queue(struct page *p)
{
    struct name_walk walk = walk_of(p, p->index, slice_from_text(p->only_queue));
    walk.viewer = NULL;
    while (!p->has_more && name_has_prefix(walk.prefix, p->prefix) && name_walk_next(&walk) &&
           slice_equal(walk.at.name, walk.prefix))
        visit(p, slice_of(NULL, 0), &walk.at);
}

/* Returns true if the subscription's entry is listed neither by name nor under another topic. */
static bool
is_listed_under_topic(const struct page *p, const struct subscription *sub)
{
    if (caller_has(p->command, ACCESS_TO_SEE, subscription_queue_name(sub)))
        return false;
    if (p->index == NAMES_OF_SUBSCRIPTIONS)
        return true;
    const struct subscription *first =
        subscription_first_of(command_state(p->command), sub->fields.queue);
    while (first != sub && !caller_has(p->command, ACCESS_TO_SEE, first->topic->name))
        first = subscription_next_of(first);
    return first == sub && sub->queue != NULL;
}

/* Lists the entries of a topic's subscriptions. `topic` is the topic's name in positions. */
static void
list_of_topic(struct page *p, const struct topic *t, struct slice topic)
{
    const struct subscription *sub = topic_subscription_from(t, p->prefix, false);
    if (slice_equal(topic, p->after.other) && slice_compare(p->after.name, p->prefix) >= 0)
        sub = topic_subscription_from(t, p->after.name, p->after.part == NAME_LAST_PART);
    for (; sub != NULL && !p->has_more; sub = topic_subscription_next(t, sub)) {
        struct name_entry e = {.name = sub->fields.queue, .part = NAME_LAST_PART};
        if (!name_has_prefix(e.name, p->prefix))
            break;
        if (p->index == NAMES_OF_SUBSCRIPTIONS)
            e.subscription = sub;
        else
            e.queue = sub->queue;
        if ((only_host(p) == NULL || slice_equal(virtual_host_split(e.name).host, p->host)) &&
            (p->only_topic != NULL || is_listed_under_topic(p, sub)))
            visit(p, topic, &e);
        pass(p, (struct page_position){topic, e.name, e.part});
    }
}

static void
list_by_topic(struct page *p)
{
    struct name_walk walk = walk_of(p, NAMES_OF_QUEUES, slice_from_text(TOPIC_NAME_PREFIX));
    walk.at = (struct name_entry){.name = p->after.other};
    while (!p->has_more && name_walk_next(&walk)) {
        if (!slice_equal(walk.at.name, p->after.other))
            pass(p, (struct page_position){.other = walk.at.name});
        list_of_topic(p, walk.at.queue->topic, walk.at.name);
    }
}

static void
list(struct page *p)
{
    if (p->only_queue != NULL) {
        list_only_queue(p);
    } else if (p->only_topic != NULL) {
        list_of_topic(p, p->only_topic->topic, slice_of(NULL, 0));
    } else {
        if (p->after.other.size == 0 || p->is_of_topics)
            list_by_name(p);
        if (p->follows_topics && !caller_has(p->command, ACCESS_TO_SEE, ALL_NAMES))
            list_by_topic(p);
    }
}

/* Returns the stored form of a name or prefix. It gets the prefix of `host`, unless it is empty or
 * has a host. The result borrows from `name` or `buffer`. */
static struct slice
stored_form(const struct page *p, struct slice host, struct slice name, struct bytes *buffer)
{
    char prefix[STORED_NAME_BYTES + 1];
    if (name.size == 0 || virtual_host_split(name).host.size > 0)
        host.size = 0;
    if (host.size == 0 && !p->is_of_topics)
        return name;
    bytes_put_slice(buffer, virtual_host_join(host, slice_from_text(""),
                                              p->is_of_topics || name_is_topic(name), prefix));
    bytes_put_slice(buffer, name_plain(name));
    return slice_of(buffer->data, buffer->size);
}

bool
page_write(struct page *p, const char *array)
{
    const struct options *o = &p->command->options;
    struct bytes prefix = {0}, after = {0};
    if (!read_position(o->after != NULL ? o->after : "", p->is_of_topics, &p->after)) {
        command_fail(p->command, EXIT_USAGE,
                     "--after must be a name, or the \"next\" value of the previous page");
        return false;
    }
    p->host = command_host(p->command);
    p->prefix =
        stored_form(p, p->host, slice_from_text(o->prefix != NULL ? o->prefix : ""), &prefix);
    /* A position among the subscriptions of a topic can be a name of the default host. */
    bool is_in_host = p->only_topic == NULL && (p->after.other.size == 0 || p->is_of_topics);
    p->after.name =
        stored_form(p, is_in_host ? p->host : slice_from_text(""), p->after.name, &after);
    p->end_steps = work_turn_steps(command_broker(p->command)) + PAGE_STEPS;
    json_write_begin(&p->w, &p->command->json);
    json_object_begin(&p->w, NULL);
    json_array_begin(&p->w, array);
    list(p);
    json_array_end(&p->w);
    if (p->has_more)
        put_next(p);
    bytes_fini(&prefix);
    bytes_fini(&after);
    return true;
}

bool
page_is_empty_list(const struct page *p)
{
    return p->rows == 0 && !p->has_more && p->command->options.after == NULL &&
           p->command->options.prefix == NULL && p->command->options.name_prefix == NULL &&
           p->command->options.vhost == NULL;
}

void
page_reply(struct page *p, const char *array)
{
    if (!page_write(p, array))
        return;
    json_object_end(&p->w);
    if (page_is_empty_list(p))
        bytes_printf(&p->command->text, "there are no %ss",
                     command_resolve_noun(p->command->argv[0], p->command->argv[1]));
    command_reply_query(p->command);
}

void
page_reply_for_queues(struct page *p, const char *array)
{
    const char *name = p->command->options.queue;
    if (name != NULL) {
        const struct queue *q = command_find(p->command, KIND_QUEUE, name);
        if (q == NULL)
            return;
        p->only_queue = q->name;
    }
    page_reply(p, array);
}
