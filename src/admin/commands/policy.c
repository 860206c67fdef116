/* Implements the commands for policies and virtual hosts. A change is applied at once. holdfastctl
 * gets the warning from a dry run, and then asks for confirmation. */
#include "admin/commands/policy.h"

#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/json/json_depth.h"
#include "base/log.h"
#include "base/text/pattern.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "broker/core/work.h"
#include "broker/lifecycle/policies.h"
#include "diagnostics/declared.h"
#include "diagnostics/policies.h"
#include "node/parts.h"
#include "rpc/policy_keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SHOWN_KEY_BYTES 64
#define SHOWN_MATCHES   100

/* --- Permissions --- */

/* Writes a name that only a rule for all queues, or for all topics, of the host matches. */
static const char *
every_name(struct slice host, bool of_topics, char out[STORED_NAME_BYTES + 1])
{
    (void)snprintf(out, STORED_NAME_BYTES + 1, "%s%.*s%c*", of_topics ? TOPIC_NAME_PREFIX : "",
                   (int)host.size, (const char *)host.data, VIRTUAL_HOST_SEPARATOR);
    return out;
}

bool
caller_has_host(const struct command *command, uint8_t permissions, struct slice host)
{
    char name[STORED_NAME_BYTES + 1];
    return caller_has(command, permissions, every_name(host, false, name)) &&
           caller_has(command, permissions, every_name(host, true, name));
}

static bool
require_host(struct command *command, uint8_t permissions, struct slice host)
{
    char name[STORED_NAME_BYTES + 1];
    return caller_require(command, permissions, every_name(host, false, name)) &&
           caller_require(command, permissions, every_name(host, true, name));
}

/* An operator policy limits the administrators of its host, so they cannot change it. */
static bool
require_admin(struct command *command, const struct record_policy *f)
{
    return f->kind == POLICY_OF_OPERATOR ? caller_require(command, ACCESS_ADMIN, ALL_NAMES)
                                         : require_host(command, ACCESS_ADMIN, f->host);
}

bool
caller_may_change_policy(const struct command *command, const struct record_policy *f)
{
    return f->kind == POLICY_OF_OPERATOR ? caller_has(command, ACCESS_ADMIN, ALL_NAMES)
                                         : caller_has_host(command, ACCESS_ADMIN, f->host);
}

/* A policy's route needs what a declaration's does (broker/lifecycle/grants.h), for any source in the
 * host. A routing key can redirect the dead letters of any declared exchange. */
static bool
require_routes(struct command *command, struct slice host, const struct json_node *definition)
{
    bool has_route = json_tree_has(definition, "dead-letter-exchange") ||
                     json_tree_has(definition, "dead-letter-routing-key") ||
                     json_tree_has(definition, "alternate-exchange");
    return !has_route || caller_has(command, ACCESS_ADMIN, ALL_NAMES) ||
           (require_host(command, ACCESS_CONSUME, host) &&
            require_host(command, ACCESS_PUBLISH, host));
}

bool
command_admit_policy(struct command *command,
                     const struct record_policy *fields,
                     const struct json_node *definition)
{
    if (!require_admin(command, fields) ||
        (definition != NULL && !require_routes(command, fields->host, definition)))
        return false;
    if (fields->definition.size == 0 || policies_have_space(command_state(command), fields))
        return true;
    command_fail(command, EXIT_REFUSED,
                 "a host can have %d policies with %u bytes of patterns, and the cluster %d "
                 "policies and hosts: delete or merge some",
                 HOST_POLICIES_MAX, HOST_PATTERN_BYTES, POLICIES_MAX);
    return false;
}

/* --- Reading --- */

static bool
fail_usage(struct command *command, const char *rule)
{
    command_fail(command, EXIT_USAGE, "%s", rule);
    return false;
}

bool
command_read_host(struct command *command, const char *text, struct slice *ret_host)
{
    return virtual_host_parse(slice_from_text(text), ret_host) ||
           fail_usage(command, VIRTUAL_HOST_RULE);
}

/* A definition from a file was parsed with the limits of that file. */
static bool
has_few_values(struct slice definition)
{
    struct json_tree_error error;
    struct json_node tree;
    enum status status = json_tree_parse(definition, POLICY_VALUES_MAX, &tree, &error);
    json_tree_fini(&tree);
    return status == ST_OK;
}

static bool
read_keys(struct command *command, const struct json_node *definition, struct bytes *note)
{
    if (definition->type != JSON_OBJECT)
        return fail_usage(command,
                          "the definition must be a JSON object, such as {\"max-length\":1000}");
    for (uint32_t i = 0; i < definition->count; i++) {
        const struct json_node *member = &definition->children[i];
        const char *rule = policy_key_check(member);
        if (rule != NULL) {
            command_fail(command, EXIT_USAGE, "the policy key '%.*s' %s: see holdfast-policies(7)",
                         (int)utf8_prefix(slice_from_text(member->key), SHOWN_KEY_BYTES).size,
                         member->key, rule);
            return false;
        }
        if (policy_key_find(member->key)->argument == NULL)
            bytes_printf(note, "%s %s", note->size > 0 ? "," : "Holdfast ignores", member->key);
    }
    return true;
}

bool
command_read_policy(struct command *command,
                    const struct policy_input *in,
                    struct record_policy *f,
                    struct bytes *storage,
                    struct bytes *note)
{
    int64_t priority = 0;
    if (!read_keys(command, in->definition, note))
        return false;
    while (in->apply_to != NULL && strcmp(in->apply_to, policy_scope_name(f->apply_to)) != 0)
        if (++f->apply_to == POLICY_SCOPES)
            return fail_usage(command, "apply-to must be all, queues, classic_queues, "
                                       "quorum_queues, streams or exchanges");
    if (in->priority != NULL &&
        (json_plain_integer(slice_from_text(in->priority), &priority) != ST_OK ||
         priority < INT32_MIN || priority > INT32_MAX))
        return fail_usage(command, "the priority must be an integer of 32 bits");
    json_tree_print(in->definition, false, storage);
    f->priority = (int32_t)priority;
    f->pattern = slice_from_text(in->pattern);
    f->definition = slice_of(storage->data, storage->size);
    if (!policy_is_valid(f) || !has_few_values(f->definition)) {
        command_fail(command, EXIT_USAGE,
                     "a policy must be UTF-8, with a name of 1 to %d bytes, a pattern of at most "
                     "%d and a definition of at most %d bytes and %d values",
                     POLICY_NAME_BYTES, POLICY_PATTERN_BYTES, POLICY_DEFINITION_BYTES,
                     POLICY_VALUES_MAX);
        return false;
    }
    struct pattern *pattern = pattern_new(in->pattern);
    bool is_valid = pattern != NULL;
    pattern_free(pattern);
    work_charge(command_broker(command), WORK_VISIT_STEPS * f->pattern.size);
    return is_valid || fail_usage(command, "the pattern is not a valid regular expression, or "
                                           "repeats its groups too often");
}

/* --- Changes --- */

static void
await_pass_cb(struct command *command)
{
    bool is_pending = policies_are_pending(command_broker(command));
    if (is_pending && node_now_ms() + CONTROL_DEADLINE_MS / 2 < command->deadline_ms) {
        command_reply(command);
        return;
    }
    if (is_pending) {
        command->json.size--;
        bytes_printf(&command->json, "%s\"pending\":true}", command->json.size > 1 ? "," : "");
        bytes_put_text(&command->text, "\nthe leader is still applying the change to some objects");
    }
    command->then_cb = NULL;
    command_reply(command);
}

void
command_reply_after_policies(struct command *command)
{
    command->then_cb = policies_are_pending(command_broker(command)) ? await_pass_cb : NULL;
    command_reply(command);
}

static void
put_remark(struct command *command,
           struct json_writer *w,
           const char *key,
           const struct bytes *text)
{
    if (text->size == 0)
        return;
    json_put_text(w, key, slice_of(text->data, text->size));
    bytes_printf(&command->text, "\n%s: %.*s", key, (int)text->size, (const char *)text->data);
}

struct matches {
    struct json_writer *w;
    struct bytes lines;
    uint64_t count;
};

static void
put_match_cb(void *ctx, const struct queue *q)
{
    struct matches *all = ctx;
    if (all->count++ >= SHOWN_MATCHES)
        return;
    json_object_begin(all->w, NULL);
    declared_put_text(all->w, "name", declared_name(q));
    json_put_string(all->w, "stored_name", q->name);
    json_put_string(all->w, "kind", q->topic != NULL ? "exchange" : "queue");
    json_put_u64(all->w, "messages", q->counts.messages);
    policy_put_names(all->w, q);
    json_object_end(all->w);
    bytes_printf(&all->lines, "\n  %s ", q->topic != NULL ? "exchange" : "queue");
    printable_put_inline(&all->lines, declared_name(q));
    if (q->topic == NULL)
        bytes_printf(&all->lines, ", %" PRIu64 " message%s", q->counts.messages,
                     plural(q->counts.messages));
    policy_describe_names(&all->lines, ", now with the ", q);
}

static void
put_matches(struct command *command, struct json_writer *w, const struct record_policy *f)
{
    struct matches all = {.w = w};
    json_array_begin(w, "matches");
    bool is_complete = policies_visit_matches(command_broker(command), f, put_match_cb, &all);
    json_array_end(w);
    json_put_u64(w, "match_count", all.count);
    json_put_bool(w, "complete", is_complete);
    bytes_printf(&command->text, "\nit matches %s%" PRIu64 " object%s%s",
                 is_complete ? "" : "at least ", all.count, plural(all.count),
                 all.count > SHOWN_MATCHES ? ", including:"
                 : all.count > 0           ? ":"
                                           : "");
    bytes_put(&command->text, all.lines.data, all.lines.size);
    bytes_fini(&all.lines);
}

static void
fail_missing(struct command *command, const struct record_policy *f)
{
    const struct slice host = virtual_host_text(f->host);
    command_fail(command, EXIT_NOT_FOUND,
                 "there is no such policy in vhost '%.*s': see 'policy list'", (int)host.size,
                 (const char *)host.data);
}

/* Stores or deletes a policy that has passed command_admit_policy(), and replies. */
static void
change_policy(struct command *command, const struct record_policy *f, const struct bytes *note)
{
    struct broker *b = command_broker(command);
    const struct slice host = virtual_host_text(f->host);
    bool exists = policy_find(command_state(command), f->kind, f->host, f->name) != NULL;
    struct bytes warning = {0};
    if (!exists && f->definition.size == 0) {
        fail_missing(command, f);
        return;
    }
    policies_warn(b, f, &warning);
    struct json_writer w = command_begin_json(command);
    if (f->definition.size > 0)
        json_put_bool(&w, "created", !exists);
    bytes_put_text(&command->text, "the policy '");
    printable_put_inline(&command->text, f->name);
    bytes_printf(&command->text, "' in vhost '%.*s' %s %s", (int)host.size, (const char *)host.data,
                 command->options.is_dry_run ? "would be" : "is",
                 f->definition.size == 0 ? "deleted"
                 : exists                ? "replaced"
                                         : "created");
    if (command->options.is_dry_run)
        put_matches(command, &w, f);
    put_remark(command, &w, "note", note);
    put_remark(command, &w, "warning", &warning);
    json_object_end(&w);
    bytes_fini(&warning);
    unsigned code = command->options.is_dry_run ? 0 : policies_set(b, f);
    if (code != 0)
        command_fail_code(command, code);
    else if (command->options.is_dry_run)
        command_reply(command);
    else
        command_reply_after_policies(command);
}

static struct record_policy
identity_of(struct command *command)
{
    return (struct record_policy){
        command->options.is_operator ? POLICY_OF_OPERATOR : POLICY_OF_USER,
        .host = command_host(command), .name = slice_from_text(command->args[0])};
}

void
handle_policy_set(struct command *command)
{
    struct json_tree_error error;
    struct json_node definition = {0};
    struct bytes storage = {0}, note = {0};
    struct record_policy f = identity_of(command);
    const struct policy_input in = {command->args[1], command->options.apply_to,
                                    command->options.policy_priority, &definition};
    if (!require_admin(command, &f))
        return;
    if (json_tree_parse(slice_from_text(text_file_skip_bom(command->args[2])),
                        POLICY_DEFINITION_BYTES, &definition, &error) != ST_OK)
        command_fail(command, EXIT_USAGE, "the definition is not valid JSON: %s", error.text);
    else if (definition.type == JSON_OBJECT && definition.count == 0)
        command_fail(command, EXIT_USAGE, "the definition needs at least one key");
    else if (command_read_policy(command, &in, &f, &storage, &note) &&
             command_admit_policy(command, &f, &definition))
        change_policy(command, &f, &note);
    json_tree_fini(&definition);
    bytes_fini(&storage);
    bytes_fini(&note);
}

void
handle_policy_delete(struct command *command)
{
    const struct record_policy f = identity_of(command);
    if (require_admin(command, &f))
        change_policy(command, &f, &(struct bytes){0});
}

void
policy_tick(struct node *n)
{
    struct bytes list;
    policies_take_endangered(replica_broker(n->replica), &list);
    for (size_t at = 0; at < list.size;) {
        const char *queue = (const char *)list.data + at;
        const char *warning = queue + strlen(queue) + 1;
        log_limited(LOG_WARN, "policy.may_delete", "queue=%s reason=%s", queue, log_quote(warning));
        at += strlen(queue) + strlen(warning) + 2;
    }
    bytes_fini(&list);
}

/* --- Hosts --- */

bool
command_read_details(struct command *command, const struct json_node *details, struct bytes *out)
{
    if (details->count > 0)
        json_tree_print(details, false, out);
    if (json_is_embeddable(details) && out->size <= HOST_DETAILS_BYTES)
        return true;
    command_fail(command, EXIT_USAGE,
                 "the details of a vhost, such as its description, must be a JSON object of at "
                 "most %d bytes and %d levels",
                 HOST_DETAILS_BYTES, JSON_EMBEDDED_DEPTH);
    return false;
}

/* `type` is NULL to keep the stored type, and empty to delete the host. `details` is NULL to keep
 * the stored ones. */
static void
change_host(struct command *command, const char *type, const struct bytes *details)
{
    struct record_policy f = {POLICY_OF_HOST, .name = slice_from_text("")};
    uint8_t kept[HOST_DETAILS_BYTES]; /* The change frees the stored details. */
    if (!command_read_host(command, command->args[0], &f.host))
        return;
    const struct stored_policy *old = policy_find(command_state(command), f.kind, f.host, f.name);
    bool is_new = old == NULL;
    f.has_slash = is_new ? f.host.size > 0 && command->args[0][0] == '/' : old->fields.has_slash;
    if (type == NULL)
        type = policy_defaults_to_quorum(command_state(command), f.host) ? "quorum" : "classic";
    f.definition = slice_from_text(type);
    if (details != NULL)
        f.details = slice_of(details->data, details->size);
    else if (!is_new)
        f.details = slice_of(memcpy(kept, old->fields.details.data, old->fields.details.size),
                             old->fields.details.size);
    if (!command_admit_policy(command, &f, NULL))
        return;
    if (is_new && type[0] == '\0') {
        command_fail(command, EXIT_NOT_FOUND, "the vhost '%s' is not stored", command->args[0]);
        return;
    }
    unsigned code = is_new || !slice_equal(old->fields.definition, f.definition) ||
                            !slice_equal(old->fields.details, f.details)
                        ? policies_set(command_broker(command), &f)
                        : 0;
    if (code != 0) {
        command_fail_code(command, code);
        return;
    }
    if (type[0] != '\0')
        bytes_printf(&command->json, "{\"created\":%s}", is_new ? "true" : "false");
    bytes_printf(&command->text, "new queues in vhost '%s' have the default type %s",
                 command->args[0], type[0] != '\0' ? type : "classic");
    command_reply(command);
}

void
handle_vhost_set(struct command *command)
{
    const struct options *o = &command->options;
    struct json_tree_error error;
    struct json_node tree = {0};
    struct bytes details = {0};
    if (o->details != NULL &&
        json_tree_parse(slice_from_text(o->details), HOST_DETAILS_BYTES, &tree, &error) != ST_OK)
        command_fail(command, EXIT_USAGE, "the details are not valid JSON: %s", error.text);
    else if (o->details == NULL || command_read_details(command, &tree, &details))
        change_host(command, o->default_queue_type, o->details != NULL ? &details : NULL);
    json_tree_fini(&tree);
    bytes_fini(&details);
}

void
handle_vhost_delete(struct command *command)
{
    change_host(command, "", &(struct bytes){0});
}

/* --- Lists --- */

/* A position is "HOST,KIND,NAME". A mere host stands for its own entry. */
static struct record_policy
read_position(const char *text)
{
    struct record_policy key = {.host = slice_of(text, strcspn(text, ","))};
    const char *rest = text + key.host.size;
    if (strlen(rest) > 2) {
        key.kind = (uint8_t)(rest[1] - '0');
        key.name = slice_from_text(rest + 3);
    }
    return key;
}

static void
put_position(struct json_writer *w, const struct record_policy *f)
{
    struct bytes text = {0};
    bytes_printf(&text, "%s,%d,%s", (const char *)f->host.data, f->kind,
                 (const char *)f->name.data);
    json_put_text(w, "next", slice_of(text.data, text.size));
    bytes_fini(&text);
}

static bool
is_listed(const struct command *command, const struct record_policy *f, unsigned kinds)
{
    const struct options *o = &command->options;
    return (kinds >> f->kind & 1) &&
           (o->vhost == NULL || slice_equal(command_host(command), f->host)) &&
           (o->prefix == NULL ||
            slice_begins_with(f->kind == POLICY_OF_HOST ? f->host : f->name, o->prefix)) &&
           caller_has_host(command, ACCESS_TO_SEE, f->host);
}

void
command_put_policies(struct command *command,
                     struct json_writer *w,
                     const char *array,
                     unsigned kinds,
                     void (*row_cb)(struct command *,
                                    struct json_writer *,
                                    const struct record_policy *))
{
    const struct options *o = &command->options;
    const struct state *s = command_state(command);
    const struct record_policy after = read_position(o->after != NULL ? o->after : "");
    const struct stored_policy *p =
        o->after != NULL ? policy_after(s, &after) : policy_next(s, NULL);
    const struct stored_policy *last = NULL;
    uint64_t left = o->given[OPTION_COUNT] ? min_u64(o->count, PAGE_ROWS_MAX) : PAGE_ROWS_MAX;
    json_array_begin(w, array);
    for (; p != NULL; p = policy_next(s, p)) { /* bound: POLICIES_MAX */
        if (!is_listed(command, &p->fields, kinds))
            continue;
        if (last != NULL && (left == 0 || command->json.size >= PAGE_BYTES))
            break;
        row_cb(command, w, &p->fields);
        last = p;
        left--;
    }
    json_array_end(w);
    if (p != NULL)
        put_position(w, &last->fields);
}

static void
put_policy(struct command *command,
           struct json_writer *w,
           const char *key,
           const struct record_policy *f)
{
    json_object_begin(w, key);
    policy_put_members(w, f, policy_spell_host(command_state(command), f->host, false));
    if (f->kind == POLICY_OF_OPERATOR)
        json_put_bool(w, "operator", true);
    json_object_end(w);
}

static void
put_row_cb(struct command *command, struct json_writer *w, const struct record_policy *f)
{
    put_policy(command, w, NULL, f);
}

void
handle_policy_show(struct command *command)
{
    const struct record_policy f = identity_of(command);
    if (!require_host(command, ACCESS_TO_SEE, f.host))
        return;
    const struct stored_policy *p = policy_find(command_state(command), f.kind, f.host, f.name);
    if (p == NULL) {
        fail_missing(command, &f);
        return;
    }
    struct json_writer w = command_begin_json(command);
    put_policy(command, &w, "policy", &p->fields);
    bytes_put_text(&command->text, "pattern ");
    printable_put_inline(&command->text, p->fields.pattern);
    bytes_printf(&command->text, "\napply-to %s\npriority %d\ndefinition ",
                 policy_scope_name(p->fields.apply_to), (int)p->fields.priority);
    printable_put_inline(&command->text, p->fields.definition);
    put_matches(command, &w, &f);
    json_object_end(&w);
    command_reply_query(command);
}

static void
reply_list(struct command *command, const char *array, unsigned kinds)
{
    struct json_writer w = command_begin_json(command);
    const size_t empty_bytes = command->json.size + strlen(array) + strlen("\"\":[]");
    command_put_policies(command, &w, array, kinds, put_row_cb);
    if (command->json.size == empty_bytes)
        bytes_printf(&command->text, "no %s were found", array);
    json_object_end(&w);
    command_reply_query(command);
}

void
handle_policy_list(struct command *command)
{
    reply_list(command, "policies", 1u << POLICY_OF_USER | 1u << POLICY_OF_OPERATOR);
}

void
handle_vhost_list(struct command *command)
{
    reply_list(command, "vhosts", 1u << POLICY_OF_HOST);
}
