/* Implements the two commands with which holdfastctl exports and applies definitions. The node
 * keeps no state between them, so each request can be repeated after a failover.
 *
 * `definitions page SECTION` returns rows with "parent", "name", "definition" and "removable", which
 * is true if --prune may delete the object for this caller. A key has "operator" if it can log in
 * with the admin permission on all names. For a caller without that permission, the page of keys
 * is empty and has "partial".
 *
 * `definitions batch` takes {"items":[...],"tally":[...]}. An item has "section", "first" if it is
 * the first of its parent, and the inputs of struct item. Without "definition", it is a deletion.
 * The reply has the new tally, and "results" for as many items as fit in one turn. A real run
 * ends at the first error. In a dry run, the result of a new subscription has "bindings", the number
 * of subscriptions that its queue has after adding only this one. A key with "startup" is not stored
 * if that may undo a revocation, and its result then has "warning".
 *
 * The deletion of a topic has "subscribers", the stored names of the receivers that the caller has seen.
 * A real run fails if the topic has another one.
 *
 * In a dry run, a policy has "refusal" if the real run will fail with that text, "unless" the file
 * creates the queue or topic of that name.
 *
 * Two members give new queues their policies from the first message on (decision "definitions"). A
 * policy with "early" is stored only if it is new and matches no object, and without the keys that
 * remove waiting messages. A new queue with "early" gets METADATA_AWAITS_POLICIES. Its results have
 * "unfinished" until it is sent with "created", which removes that attribute. */
#include "admin/command.h"
#include "admin/commands/definitions/item.h"
#include "admin/commands/key_change.h"
#include "admin/commands/policy.h"
#include "admin/commands/table.h"
#include "broker/core/work.h"
#include "broker/lifecycle/policies.h"

#include <string.h>

#define BATCH_VALUES_MAX 32768
#define REPLY_BYTES      (LIMIT_CONTROL_LINE_BYTES / 4)
#define BYTE_STEPS       4
#define ITEM_STEPS       (8 * WORK_DECISION_STEPS)

static const struct section *const SECTIONS[] = {
    &SECTION_BINDINGS,  &SECTION_KEYS,          &SECTION_QUEUES,
    &SECTION_SCHEDULES, &SECTION_SUBSCRIPTIONS, &SECTION_TOPICS,
    &SECTION_HOSTS,     &SECTION_POLICIES,      &SECTION_OPERATOR_POLICIES};

/* On failure, sends an error reply, frees the command and returns NULL. */
static const struct section *
find_section(struct command *command, const char *name)
{
    for (size_t i = 0; i < sizeof SECTIONS / sizeof SECTIONS[0]; i++)
        if (strcmp(name, SECTIONS[i]->name) == 0)
            return SECTIONS[i];
    command_fail(command, EXIT_USAGE, "the leader has no section '%.64s': upgrade all nodes first",
                 name);
    return NULL;
}

void
handle_definitions_page(struct command *command)
{
    const struct section *section = find_section(command, command->args[0]);
    if (section == NULL)
        return;
    struct page p = section->page;
    p.command = command;
    if (section->page_cb != NULL)
        section->page_cb(section, command);
    else if (p.index == NAMES_OF_KEYS && !caller_has(command, ACCESS_ADMIN, ALL_NAMES))
        bytes_put_text(&command->json, "{\"rows\":[],\"partial\":true}");
    else if (page_write(&p, "rows"))
        json_object_end(&p.w);
    else
        return;
    command_reply(command);
}

/* Completes the result of an item. */
static void
item_done_cb(void *ctx, struct command *command)
{
    struct item *item = ctx;
    struct json_writer *w = item->w;
    json_array_end(w);
    if (command->exit != EXIT_DONE) {
        json_put_raw(w, "failure", command_json(command));
        json_array_begin(w, "path");
        for (size_t i = 0; i < 2 && item->path[i] != NULL; i++)
            json_put_string(w, NULL, item->path[i]);
        json_array_end(w);
    } else if (item->is_changed) {
        json_put_string(w, "action",
                        item->definition->type != JSON_OBJECT ? "delete"
                        : item->is_new                        ? "create"
                                                              : "change");
    }
    if (item->note.size > 0)
        json_put_text(w, "note", slice_of(item->note.data, item->note.size));
    if (item->warning != NULL)
        json_put_string(w, "warning", item->warning);
    if (item->policy_warning.size > 0)
        json_put_text(w, "warning", slice_of(item->policy_warning.data, item->policy_warning.size));
    if (item->id.size > 0)
        json_put_text(w, "id", slice_of(item->id.data, item->id.size));
    if (item->refusal.size > 0)
        json_put_text(w, "refusal", slice_of(item->refusal.data, item->refusal.size));
    if (item->unless.size > 0)
        json_put_text(w, "unless", slice_of(item->unless.data, item->unless.size));
    if (item->is_unfinished)
        json_put_bool(w, "unfinished", true);
    if (item->ignored.size > 0)
        json_put_text(w, "ignored", slice_of(item->ignored.data, item->ignored.size));
    if (item->affects_messages)
        json_put_bool(w, "affects_messages", true);
    bytes_fini(&item->note);
    bytes_fini(&item->policy_warning);
    bytes_fini(&item->id);
    bytes_fini(&item->refusal);
    bytes_fini(&item->unless);
    bytes_fini(&item->ignored);
    if (item->bindings > 0)
        json_put_u64(w, "bindings", item->bindings);
    if (item->is_operator)
        json_put_bool(w, "operator", true);
    json_object_end(w);
}

enum item_result { ITEM_FAILED, ITEM_WITHHELD, ITEM_DONE };

static enum item_result
run_item(const struct command *batch,
         const struct json_node *request,
         uint32_t *tally,
         struct json_writer *w)
{
    struct item item = {
        .broker = command_broker(batch),
        .state = command_state(batch),
        .name = json_tree_get(request, "name")->text,
        .parent = json_tree_get(request, "parent")->text,
        .secret = json_tree_get(request, "secret")->text,
        .definition = json_tree_get(request, "definition"),
        .planned = json_tree_get(request, "planned"),
        .has_dlq_item = json_tree_has(request, "dlq"),
        .is_dry_run = batch->options.is_dry_run,
        .is_reinstated = json_tree_has(request, "reinstate"),
        .is_startup = json_tree_has(request, "startup"),
        .is_foreign = json_tree_has(request, "foreign"),
        .is_early = json_tree_has(request, "early"),
        .is_created = json_tree_has(request, "created"),
        .exported = json_tree_get(request, "exported"),
        .subscribers = json_tree_get(request, "subscribers"),
        .key_change = batch->context,
        .tally = tally,
        .w = w,
    };
    item.command = command_new(batch->node, item_done_cb, &item);
    item.command->caller = batch->caller;
    item.command->actor = batch->actor;
    if (json_tree_has(request, "first"))
        tally[TALLY_SIBLINGS] = 0;
    work_charge(item.broker, ITEM_STEPS);
    json_object_begin(w, NULL);
    json_array_begin(w, "changes");
    const struct section *section = item.section =
        find_section(item.command, json_tree_get(request, "section")->text);
    if (section == NULL || !(item.definition->type == JSON_OBJECT ? section->define_cb(&item)
                                                                  : section->remove_cb(&item)))
        return ITEM_FAILED;
    command_done(item.command);
    return item.is_withheld ? ITEM_WITHHELD : ITEM_DONE;
}

static bool
is_key(const struct command *batch, const struct json_node *request)
{
    return strcmp(json_tree_get(request, "section")->text, SECTION_KEYS.name) == 0 &&
           caller_has(batch, ACCESS_ADMIN, ALL_NAMES);
}

/* Calls key_change_prepare() for the item of a key. That search can need several turns. */
static bool
prepare_key(struct command *batch, const struct json_node *request)
{
    const struct json_node *definition = json_tree_get(request, "definition");
    struct slice rules = slice_from_text(json_tree_get(definition, "allow")->text);
    return key_change_prepare(batch, slice_from_text(json_tree_get(request, "name")->text),
                              definition->type == JSON_OBJECT ? &rules : NULL) != NULL;
}

static void
reply_after_key_cb(struct command *command)
{
    struct bytes list = {0};
    if (!key_change_has_unseen(command->context)) {
        command_reply(command);
        return;
    }
    key_change_print(command->context, &list);
    bytes_clear(&command->json);
    command_fail(command, EXIT_REFUSED,
                 "a key has been changed, but has just created routes that its new rules do not "
                 "permit: review them, and repeat the command%.*s",
                 (int)list.size, (const char *)list.data);
    bytes_fini(&list);
}

static void
run_batch(struct command *command, const struct json_node *request)
{
    const struct json_node *items = json_tree_get(request, "items");
    const struct json_node *earlier = json_tree_get(request, "tally");
    uint32_t tally[TALLY_COUNT] = {0};
    bool awaits_key = false;
    /* A batch waits only for a change of policies that it has begun itself. */
    bool was_pending = policies_are_pending(command_broker(command));
    for (uint32_t i = 0; i < TALLY_COUNT && i < earlier->count; i++)
        tally[i] = (uint32_t)min_u64(command_integer(earlier->children[i].text), LIMIT_QUEUES);
    struct json_writer w = command_begin_json(command);
    json_array_begin(&w, "results");
    for (uint32_t i = 0; i < items->count && command->json.size < REPLY_BYTES; i++) {
        const struct json_node *item = &items->children[i];
        bool has_key = is_key(command, item);
        if (has_key && !prepare_key(command, item)) {
            if (i > 0)
                break; /* The next batch begins with this item. */
            command_yield(command);
            return;
        }
        enum item_result result = run_item(command, item, tally, &w);
        awaits_key = has_key && result == ITEM_DONE &&
                     (!key_change_search_again(command) || key_change_has_unseen(command->context));
        if (awaits_key || (result == ITEM_FAILED && !command->options.is_dry_run) ||
            !work_may_continue(command_broker(command)))
            break;
    }
    json_array_end(&w);
    json_array_begin(&w, "tally");
    for (size_t i = 0; i < TALLY_COUNT; i++)
        json_put_u64(&w, NULL, tally[i]);
    json_array_end(&w);
    json_object_end(&w);
    if (awaits_key)
        key_change_finish(command, reply_after_key_cb);
    else if (!was_pending)
        command_reply_after_policies(command);
    else
        command_reply(command);
}

void
handle_definitions_batch(struct command *command)
{
    struct slice text = slice_from_text(command->args[0]);
    struct json_tree_error error;
    struct json_node request;
    struct broker *b = command_broker(command);
    /* Even a large request leaves half a turn, so that prepare_key() advances. */
    work_charge(b, min_u64(BYTE_STEPS * text.size, WORK_TURN_STEPS / 2));
    if (json_tree_parse(text, BATCH_VALUES_MAX, &request, &error) != ST_OK)
        command_fail(command, EXIT_USAGE, "malformed definitions: %s", error.text);
    else if (command->options.is_unbind && command->options.keeps_routes)
        command_fail(command, EXIT_USAGE, KEY_CHANGE_BOTH_OPTIONS);
    else
        run_batch(command, &request);
    work_charge(b, excess_u64(BYTE_STEPS * text.size, WORK_TURN_STEPS / 2));
    json_tree_fini(&request);
}
