/* The sections "policies" and "operator_policies", whose parents are hosts, and the section "vhosts". */
#include "admin/commands/definitions/define_declaration.h"
#include "admin/commands/policy.h"
#include "base/text/plural.h"
#include "broker/core/work.h"
#include "broker/lifecycle/policies.h"
#include "broker/lifecycle/policy_match.h"
#include "diagnostics/policies.h"
#include "queue/metadata.h"
#include "queue/senders.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PRIORITY_BYTES 16

/* --- Export --- */

static void
put_row_cb(struct command *command, struct json_writer *w, const struct record_policy *f)
{
    bool is_host = f->kind == POLICY_OF_HOST;
    json_object_begin(w, NULL);
    json_put_text(w, "parent", is_host ? f->name : virtual_host_text(f->host));
    json_put_text(w, "name", is_host ? virtual_host_text(f->host) : f->name);
    json_put_bool(w, "removable", caller_may_change_policy(command, f));
    json_object_begin(w, "definition");
    if (f->has_slash)
        json_put_string(w, "name", policy_spell_host(command_state(command), f->host, true).text);
    policy_put_definition(w, f);
    json_object_end(w);
    json_object_end(w);
}

static enum policy_kind
kind_of(const struct section *section)
{
    return section == &SECTION_HOSTS      ? POLICY_OF_HOST
           : section == &SECTION_POLICIES ? POLICY_OF_USER
                                          : POLICY_OF_OPERATOR;
}

static void
page_cb(const struct section *section, struct command *command)
{
    struct json_writer w = command_begin_json(command);
    command_put_policies(command, &w, "rows", 1u << kind_of(section), put_row_cb);
    json_object_end(&w);
}

/* --- Changes --- */

/* --prune would take a second spelling of a host for another one. */
static bool
read_identity(struct item *item, struct record_policy *f)
{
    const char *host = f->kind == POLICY_OF_HOST ? item->name : item->parent;
    f->name = slice_from_text(f->kind == POLICY_OF_HOST ? "" : item->name);
    if (!command_read_host(item->command, host, &f->host))
        return false;
    return item->is_foreign || slice_equal_text(virtual_host_text(f->host), host) ||
           item_fail(item, EXIT_USAGE, "write a vhost as \"/\", or without a slash");
}

static const char *
text_of(const struct item *item, const char *member)
{
    const struct json_node *node = json_tree_get(item->definition, member);
    return node->type != JSON_NULL ? node->text : NULL;
}

static void
get_fields(const struct record_policy *f, char priority[PRIORITY_BYTES], struct field *ret)
{
    (void)snprintf(priority, PRIORITY_BYTES, "%d", (int)f->priority);
    ret[0] = (struct field){"pattern", f->pattern};
    ret[1] = (struct field){"apply-to", slice_from_text(policy_scope_name(f->apply_to))};
    ret[2] = (struct field){"priority", slice_from_text(priority)};
    ret[3] = (struct field){"definition", f->definition};
    ret[4] = (struct field){NULL, {0}};
}

/* Returns true if the change leaves the policy's queues, rank and routes as they are. */
static bool
keeps_route(struct state *s, const struct stored_policy *old, const struct stored_policy *now)
{
    static const char *const keys[] = {"dead-letter-exchange", "dead-letter-routing-key",
                                       "dead-letter-strategy", METADATA_ALTERNATE};
    if (old == NULL || now == NULL || !slice_equal(old->fields.pattern, now->fields.pattern) ||
        old->fields.priority != now->fields.priority ||
        old->fields.apply_to != now->fields.apply_to)
        return false;
    policy_parse(s, old);
    policy_parse(s, now);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const struct json_node *a = json_tree_get(&old->definition, keys[i]);
        const struct json_node *b = json_tree_get(&now->definition, keys[i]);
        if (a->type != b->type || strcmp(a->text, b->text) != 0)
            return false;
    }
    return true;
}

/* Returns true if q has a policy and a route that the change could affect. That is a dead-letter route,
 * or an alternate exchange that delayed messages may need. */
static bool
risks_route(const struct queue *q, const struct stored_policy *old, const struct stored_policy *now)
{
    const struct slice map = metadata_slice(q->metadata);
    return (metadata_has(map, METADATA_POLICY_NAME) ||
            metadata_has(map, METADATA_OPERATOR_POLICY_NAME)) &&
           (q->topic != NULL ? metadata_has(map, METADATA_ALTERNATE_TOPIC) : queue_forwards(q)) &&
           !keeps_route(q->state, old, now) &&
           (q->topic == NULL || senders_count_delayed_quickly(q->state, q) > 0);
}

/* A dry run compares each change with the stored state, so it does not know what several changes do
 * together. Warns about the first object that the old or the new pattern may match, and that has
 * messages or a route that the change could affect.
 * policies_warn() has just visited the same objects within one turn, which bounds the work. */
static void
warn_of_combination(struct item *item, const struct record_policy *f)
{
    const struct stored_policy *old = policy_find(item->state, f->kind, f->host, f->name);
    struct stored_policy *now = f->definition.size > 0 ? policy_new(f) : NULL;
    for (const struct queue *q = NULL;
         (q = policies_next_candidate(item->state, f->host, q)) != NULL;) {
        work_charge(item->broker, WORK_VISIT_STEPS);
        if (!metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED) ||
            !slice_equal(virtual_host_of(q->name), f->host) ||
            !(policy_may_match(now, q) || policy_may_match(old, q)))
            continue;
        const bool has_route = risks_route(q, old, now);
        if (!has_route && (q->topic != NULL || !item_has_messages(item, q)))
            continue;
        bytes_printf(&item->policy_warning,
                     "in %s, and in any other matching %s, this change may %sdelete messages "
                     "together with the other changes of the file",
                     q->name, q->topic != NULL ? "exchange" : "queue",
                     q->topic != NULL ? "remove the alternate exchange and "
                     : has_route      ? "remove the dead-letter route or "
                                      : "");
        break;
    }
    policy_free(now);
}

/* Checks that the change takes no route from delayed messages. A dry run does not see the file's earlier
 * changes. It therefore omits the check after one that may replace the route, and lets holdfastctl judge
 * a missing target. */
static bool
check_delayed(struct item *item, const struct record_policy *f)
{
    const bool is_deletion = f->definition.size == 0;
    if (f->kind == POLICY_OF_HOST || item_tally(item, TALLY_REROUTES, 0) > 0)
        return true;
    const struct stranding s = policies_find_stranded(item->broker, f);
    (void)item_tally(item, TALLY_REROUTES, s.may_affect_delayed);
    if (s.queue == NULL)
        return true;
    bytes_printf(&item->refusal,
                 "cannot %s the policy, because %s would lose its %s, and %" PRIu64
                 " message%s in a delayed exchange or delay queue may need it: keep the route "
                 "in the file, or first create, bind and apply its replacement. "
                 "'policy %s' omits this check",
                 is_deletion ? "delete" : "store", s.queue->name,
                 s.queue->topic != NULL ? "alternate exchange" : "dead-letter route", s.count,
                 plural(s.count), is_deletion ? "delete" : "set");
    bytes_put_text(&item->unless, s.missing);
    return (item->is_dry_run && !is_deletion) ||
           item_fail(item, EXIT_REFUSED, "%.*s", (int)item->refusal.size,
                     (const char *)item->refusal.data);
}

static bool
store(struct item *item, const struct record_policy *f, const struct json_node *definition)
{
    if (!item->is_changed)
        return true;
    if (!command_admit_policy(item->command, f, definition) || !check_delayed(item, f))
        return false;
    if (!item->is_dry_run)
        return item_check_code(item, policies_set(item->broker, f));
    if (f->kind == POLICY_OF_HOST)
        return true;
    policies_warn(item->broker, f, &item->policy_warning);
    if (item_tally(item, TALLY_EFFECTS, 1) > 1 && item->policy_warning.size == 0)
        warn_of_combination(item, f);
    return true;
}

static void
note_match_cb(void *ctx, const struct queue *q)
{
    (void)q;
    *(bool *)ctx = true;
}

/* Returns true if this key of a definition can make a queue forward or delete its waiting messages. */
static bool
removes_messages(const struct json_node *definition, const char *key)
{
    if (slice_begins_with(slice_from_text(key), "max-length"))
        return strcmp(json_tree_get(definition, "overflow")->text, "reject-publish") != 0;
    return strcmp(key, "message-ttl") == 0 || strcmp(key, "expires") == 0;
}

static void
compare(struct item *item, const struct stored_policy *old, const struct record_policy *f)
{
    char priorities[2][PRIORITY_BYTES];
    struct field from[5] = {{0}}, to[5];
    if (old != NULL)
        get_fields(&old->fields, priorities[0], from);
    get_fields(f, priorities[1], to);
    item_compare_fields(item, from, to);
}

/* Implements "early" in sections.c. The item is unchanged if the policy must wait for its own stage. */
static bool
store_early(struct item *item, struct record_policy f, const struct json_node *definition)
{
    struct bytes text = {0};
    struct json_writer w;
    bool has_match = false, has_omission = false;
    if (!command_admit_policy(item->command, &f, definition))
        return false;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    for (uint32_t i = 0; i < definition->count; i++)
        if (removes_messages(definition, definition->children[i].key))
            has_omission = true;
        else
            json_put_tree(&w, definition->children[i].key, &definition->children[i]);
    json_object_end(&w);
    f.definition = slice_of(text.data, text.size);
    item->is_changed = item->is_new && !slice_equal_text(f.definition, "{}") &&
                       policies_visit_matches(item->broker, &f, note_match_cb, &has_match) &&
                       !has_match;
    if (item->is_changed)
        compare(item, NULL, &f);
    item->is_unfinished = item->is_changed && has_omission;
    bool is_done = !item->is_changed || item_check_code(item, policies_set(item->broker, &f));
    bytes_fini(&text);
    return is_done;
}

/* A caller that cannot see the host must not learn whether a definition equals the stored one. */
static const struct stored_policy *
find_old(struct item *item, const struct record_policy *f)
{
    const struct stored_policy *old = policy_find(item->state, f->kind, f->host, f->name);
    item->is_new = old == NULL || !caller_has_host(item->command, ACCESS_TO_SEE, f->host);
    return item->is_new ? NULL : old;
}

static bool
define_policy(struct item *item, struct record_policy *f, struct bytes *storage)
{
    static const char *const members[] = {"pattern", "apply-to", "priority", "definition", NULL};
    const struct policy_input in = {text_of(item, "pattern"), text_of(item, "apply-to"),
                                    text_of(item, "priority"),
                                    json_tree_get(item->definition, "definition")};
    if (!item_check_members(item, item->definition, members))
        return false;
    if (json_tree_get(item->definition, "pattern")->type != JSON_STRING)
        return item_fail(item, EXIT_USAGE, "the member \"pattern\" must be a string");
    if (!command_read_policy(item->command, &in, f, storage, &item->note))
        return false;
    if (item->is_foreign) /* holdfastctl lists these keys as skips. */
        bytes_clear(&item->note);
    const struct stored_policy *old = find_old(item, f);
    if (item->is_early && !item->is_dry_run)
        return store_early(item, *f, in.definition);
    item->is_new |= item->is_created;
    compare(item, item->is_created ? NULL : old, f);
    return store(item, f, in.definition);
}

/* Reads the member "name", which has the spelling for a new host. A stored host keeps its own. */
static bool
read_spelling(struct item *item, const struct stored_policy *old, struct record_policy *f)
{
    const char *name = text_of(item, "name");
    struct slice host;
    f->has_slash =
        old != NULL ? old->fields.has_slash : name != NULL && name[0] == '/' && f->host.size > 0;
    if (name == NULL)
        return true;
    if (!virtual_host_parse(slice_from_text(name), &host) || !slice_equal(host, f->host))
        return item_fail(item, EXIT_USAGE,
                         "\"name\" must be the vhost's name, with or without a slash");
    return host.size == 0 || f->has_slash == (name[0] == '/') ||
           item_fail(item, EXIT_REFUSED,
                     "the vhost '%s' exists, and '%s' is another spelling of it",
                     policy_spell_host(item->state, host, false).text, name);
}

/* RabbitMQ's export names all its hosts, which is no reason to need a permission on them. */
static bool
define_host(struct item *item, struct record_policy *f, struct bytes *storage)
{
    static const char *const members[] = {"default_queue_type", "details", "name", NULL};
    const struct json_node *details = json_tree_get(item->definition, members[1]);
    const char *type = text_of(item, members[0]);
    if (!item_check_members(item, item->definition, members))
        return false;
    if (type != NULL && strcmp(type, "classic") != 0 && strcmp(type, "quorum") != 0)
        return item_fail(item, EXIT_USAGE, "\"default_queue_type\" must be classic or quorum");
    const struct stored_policy *old = find_old(item, f);
    const bool is_optional = item->is_foreign && (type == NULL || strcmp(type, "quorum") != 0);
    if (type == NULL && item->is_foreign && old != NULL)
        type = policy_defaults_to_quorum(item->state, f->host) ? "quorum" : "classic";
    f->definition = slice_from_text(type != NULL ? type : "classic");
    if (!read_spelling(item, old, f))
        return false;
    if (is_optional && !caller_has_host(item->command, ACCESS_ADMIN, f->host))
        return true;
    item_compare(item, NULL, members[0], old != NULL ? old->fields.definition : slice_from_text(""),
                 f->definition);
    if (details->type == JSON_NULL && old != NULL)
        bytes_put_slice(storage, old->fields.details);
    else if (details->type != JSON_NULL && !command_read_details(item->command, details, storage))
        return false;
    f->details = slice_of(storage->data, storage->size);
    item_compare(item, NULL, members[1], old != NULL ? old->fields.details : slice_from_text(""),
                 f->details);
    return store(item, f, NULL);
}

static bool
define_cb(struct item *item)
{
    struct record_policy f = {.kind = (uint8_t)kind_of(item->section)};
    struct bytes storage = {0};
    bool is_done =
        read_identity(item, &f) && (f.kind == POLICY_OF_HOST ? define_host(item, &f, &storage)
                                                             : define_policy(item, &f, &storage));
    bytes_fini(&storage);
    return is_done;
}

static bool
remove_cb(struct item *item)
{
    struct record_policy f = {.kind = (uint8_t)kind_of(item->section)};
    if (!read_identity(item, &f))
        return false;
    item->is_changed = find_old(item, &f) != NULL;
    return store(item, &f, NULL);
}

const struct section SECTION_HOSTS = {"vhosts", .define_cb = define_cb, remove_cb, page_cb};
const struct section SECTION_POLICIES = {"policies", .define_cb = define_cb, remove_cb, page_cb};
const struct section SECTION_OPERATOR_POLICIES = {"operator_policies", .define_cb = define_cb,
                                                  remove_cb, page_cb};
