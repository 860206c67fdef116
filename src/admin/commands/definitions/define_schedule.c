/* The section "schedules". The parent of an item is the stored name of its target. The owner of a
 * schedule is not in the file, and follows the rules of `schedule set`. */
#include "admin/commands/definitions/item.h"
#include "admin/commands/schedule.h"
#include "broker/core/work.h"
#include "broker/jobs/occurrence.h"
#include "broker/jobs/schedule_message.h"
#include "broker/jobs/schedules.h"

struct schedule_members {
    struct field list[9]; /* The body comes first. */
};

/* The result borrows from d and from `every`. */
static struct schedule_members
fields_of(const struct schedule_definition *d, struct quantity_text *every)
{
    *every = quantity_format(d->every_secs, UNIT_SECS);
    return (struct schedule_members){{
        {"body", d->body},
        {"cron", d->cron},
        {"every", slice_from_text(d->every_secs > 0 ? every->text : "")},
        {"key", d->key},
        {"kind", d->kind},
        {"overlap", slice_from_text(d->skips_overlap ? "skip" : "")},
        {"subject", d->subject},
        {"time-zone", slice_equal_text(d->zone, OCCURRENCE_UTC) ? slice_from_text("") : d->zone},
    }};
}

static void
put_row(struct page *p, const struct schedule *x)
{
    struct quantity_text every;
    const struct schedule_members fields = fields_of(&x->fields.definition, &every);
    item_row_begin(p, x->queue->name, x->fields.name,
                   caller_has(p->command, ACCESS_ADMIN, x->queue->name));
    json_object_begin(&p->w, "definition");
    json_put_text(&p->w, "body", x->fields.definition.body); /* It is required even if empty. */
    if (x->fields.definition.attributes.size > 0)
        json_put_raw(&p->w, "attributes", x->fields.definition.attributes);
    item_put_fields(&p->w, fields.list + 1);
    json_object_end(&p->w);
    json_object_end(&p->w);
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const struct schedule *x = schedule_after(e->queue, p->listed_part);
    for (; x != NULL && !p->has_more; x = schedule_after(e->queue, x->number)) {
        work_charge(command_broker(p->command), WORK_DECISION_STEPS);
        if (!caller_may_read_schedule(p->command, x) || e->queue->fence.phase == FENCE_MOVED)
            page_skip(p, x->number);
        else if (page_add(p, x->number))
            put_row(p, x);
    }
}

static const struct schedule *
find(const struct item *item)
{
    const struct queue *q = state_queue_by_name(item->state, slice_from_text(item->parent));
    return q != NULL ? schedule_find(q, slice_from_text(item->name)) : NULL;
}

/* The advice does not depend on whether the topic exists, which the caller may not know. */
static bool
find_target(struct item *item, struct item_target *ret_target)
{
    struct slice name = slice_from_text(item->parent);
    if (name_is_topic(name) || json_tree_has(item->planned, item->parent) ||
        state_queue_by_name(item->state, name) != NULL)
        return item_find_target(item, item->parent, ret_target);
    (void)item_fail(item, EXIT_NOT_FOUND,
                    "there is no queue '%.80s': define it in the file, or write "
                    "'" TOPIC_NAME_PREFIX "%.80s' for a topic",
                    item->parent, item->parent);
    return false;
}

static void
compare(struct item *item, const struct schedule *old, const struct schedule_definition *d)
{
    const struct schedule_definition none = {0};
    struct quantity_text texts[2];
    const struct schedule_members from =
        fields_of(old != NULL ? &old->fields.definition : &none, &texts[0]);
    const struct schedule_members to = fields_of(d, &texts[1]);
    item->is_changed = item->is_new = old == NULL;
    item_compare(item, NULL, "attributes",
                 old != NULL ? old->fields.definition.attributes : none.attributes, d->attributes);
    item_compare_fields(item, from.list, to.list);
    if (old != NULL && !schedules_allow_owner(item->broker, old->queue, old->fields.owner))
        item_compare(item, NULL, "owner", slice_from_text("(a key without permission)"),
                     slice_from_text("(the caller)"));
}

/* Passes the member "attributes" to the item's command, which owns the text. */
static void
pass_attributes(struct item *item)
{
    struct command *command = item->command;
    struct bytes json = {0};
    if (!json_tree_has(item->definition, "attributes"))
        return;
    json_tree_print(json_tree_get(item->definition, "attributes"), false, &json);
    bytes_put_u8(&json, 0);
    command->options.attributes = command->argv[command->argc++] = (char *)json.data;
}

/* A message that stays the same is valid even if max-message-bytes has been lowered since. */
static bool
read_schedule(struct item *item,
              const struct schedule *old,
              struct item_target *target,
              struct schedule_definition *ret_definition)
{
    uint64_t max_bytes = setting_effective(target->settings, SETTING_MAX_MESSAGE_BYTES);
    target->settings[SETTING_MAX_MESSAGE_BYTES] = UINT64_MAX;
    pass_attributes(item);
    if (!command_read_schedule(item->command, item->parent, target->kind, target->settings,
                               ret_definition))
        return false;
    bool is_same = old != NULL && slice_equal(old->fields.definition.body, ret_definition->body) &&
                   slice_equal(old->fields.definition.attributes, ret_definition->attributes);
    return is_same || schedule_message_counted_bytes(ret_definition) <= max_bytes ||
           item_check_code(item, FAILURE_BODY_SIZE);
}

static bool
define_cb(struct item *item)
{
    struct command *command = item->command;
    const struct schedule *old = find(item);
    struct schedule_definition d;
    struct item_target target;
    if (!item_read(item, "schedule", "declare", (const char *const[]){"attributes*", NULL}) ||
        !caller_require(command, ACCESS_TO_SEE, item->parent) ||
        (old != NULL && !caller_may_read_schedule(command, old) &&
         !caller_require(command, ACCESS_TO_READ, item->parent)) ||
        !find_target(item, &target) || !read_schedule(item, old, &target, &d))
        return false;
    compare(item, old, &d);
    if (!item->is_changed)
        return true;
    return caller_require_schedule(command, item->parent, old) &&
           item_check_open(item, target.queue) &&
           (item->is_dry_run ? command_check_timing(command, &d)
                             : command_define_schedule(command, target.queue, old, &d));
}

static bool
remove_cb(struct item *item)
{
    const struct schedule *x = find(item);
    if (!caller_require(item->command, ACCESS_ADMIN, item->parent) ||
        (x != NULL && !item_check_open(item, x->queue)))
        return false;
    item->is_changed = x != NULL;
    if (x != NULL && !item->is_dry_run)
        schedules_change(item->broker, x->queue, EVENT_SCHEDULE_DELETE, &x->fields);
    return true;
}

const struct section SECTION_SCHEDULES = {"schedules",
                                          {.index = NAMES_OF_SCHEDULE_QUEUES, .rows_cb = rows_cb},
                                          define_cb,
                                          remove_cb,
                                          NULL};
