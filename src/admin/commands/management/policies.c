/* Shows and changes policies and stored hosts for RabbitMQ's management API. A change runs the
 * command "policy" or "vhost", which checks the permissions and the values. */
#include "diagnostics/policies.h"

#include "admin/commands/management/view.h"
#include "admin/commands/policy.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "broker/core/work.h"

#include <stdio.h>

/* --- Lists --- */

static enum policy_kind
kind_of(const struct view *v)
{
    return v->is_of_operator ? POLICY_OF_OPERATOR : POLICY_OF_USER;
}

/* An empty list would hide a missing permission from a script. */
static bool
require_host(struct view *v)
{
    return caller_has_host(v->command, ACCESS_TO_SEE, v->host) ||
           view_fail(v, EXIT_DENIED,
                     "the request requires the monitor permission on every name of this vhost");
}

/* VIEW_LISTED counts the visited policies, of which there are at most POLICIES_MAX. */
void
view_policies(struct view *v)
{
    uint64_t *listed = &v->at.numbers[VIEW_LISTED];
    const struct stored_policy *p = policy_next(v->state, NULL);
    if (v->has_host && !require_host(v))
        return;
    for (uint64_t i = 0; i < *listed && p != NULL; i++)
        p = policy_next(v->state, p);
    for (; p != NULL && !v->has_more; p = policy_next(v->state, p)) {
        const struct record_policy *f = &p->fields;
        work_charge(v->broker, WORK_VISIT_STEPS);
        if (f->kind == kind_of(v) && (!v->has_host || slice_equal(f->host, v->host)) &&
            caller_has_host(v->command, ACCESS_TO_SEE, f->host) && view_begin_row(v, f->name)) {
            policy_put_members(&v->w, f, view_spell_host(v, f->host));
            view_end_object(v);
        }
        (*listed)++;
        v->has_more = view_must_stop(v);
    }
    view_end_list(v);
}

void
view_policy(struct view *v)
{
    const struct stored_policy *p = policy_find(v->state, kind_of(v), v->host, v->args[0]);
    if (!require_host(v))
        return;
    if (p == NULL) {
        view_fail(v, EXIT_NOT_FOUND, "the vhost has no policy with this name");
        return;
    }
    view_begin_object(v);
    policy_put_members(&v->w, &p->fields, view_spell_host(v, v->host));
    view_end_object(v);
}

/* --- Changes --- */

/* The variables of the path as arguments of a command. */
struct names {
    char host[VIRTUAL_HOST_BYTES + 2];
    char policy[ORIGINAL_NAME_BYTES + 1];
};

static struct names
names_of(struct view *v)
{
    struct names n;
    struct slice name = v->args[0];
    (void)snprintf(n.host, sizeof n.host, "%s%.*s", v->has_slash ? "/" : "", (int)v->host.size,
                   (const char *)v->host.data);
    (void)snprintf(n.policy, sizeof n.policy, "%.*s", (int)name.size, (const char *)name.data);
    if (strlen(n.policy) != name.size || !utf8_is_valid(name))
        view_fail(v, EXIT_USAGE, "the name of a policy must be UTF-8 without a NUL byte");
    return n;
}

/* Runs the command unless the request has failed. In the view's second run, replies with its result. */
static void
change(struct view *v, const char *const *argv)
{
    struct json_object reply;
    if (v->result == NULL && v->exit == EXIT_DONE)
        view_call(v, argv);
    if (v->result == NULL || !view_has_succeeded(v))
        return;
    json_object_init(&reply);
    (void)json_parse(&reply, slice_of(v->result->json.data, v->result->json.size));
    const struct json_member *created = json_find(&reply, "created");
    v->is_detached = true;
    view_reply_status(v->command, created != NULL && created->type == JSON_TRUE ? 201 : 204, "");
    json_object_fini(&reply);
}

/* Runs "policy VERB" for the policy in the path. `options` and `args` end with NULL. */
static void
change_policy(struct view *v, const char *verb, const char *const *options, const char *const *args)
{
    const struct names names = names_of(v);
    const char *argv[CONTROL_ARGS_MAX] = {"policy", verb, "--vhost", names.host};
    size_t count = 4;
    if (v->is_of_operator)
        argv[count++] = "--operator";
    while (*options != NULL)
        argv[count++] = *options++;
    argv[count++] = "--";
    argv[count++] = names.policy;
    while (*args != NULL)
        argv[count++] = *args++;
    change(v, argv);
}

void
view_set_policy(struct view *v)
{
    const struct json_node *priority = json_tree_get(&v->fields, "priority");
    const struct json_node *definition = json_tree_get(&v->fields, "definition");
    const char *pattern = view_read_text(v, "pattern", NULL);
    const char *apply_to = view_read_text(v, "apply-to", v->is_of_operator ? "queues" : "all");
    struct bytes text = {0};
    if (pattern == NULL || definition->type != JSON_OBJECT)
        view_fail(v, EXIT_USAGE, "a policy needs a 'pattern' and the object 'definition'");
    if (priority->type != JSON_NULL && priority->type != JSON_NUMBER)
        view_fail(v, EXIT_USAGE, "'priority' must be a number");
    json_tree_print(definition, false, &text);
    bytes_put_u8(&text, 0);
    change_policy(v, "set",
                  (const char *[]){"--apply-to", apply_to, "--priority",
                                   priority->type == JSON_NUMBER ? priority->text : "0", NULL},
                  (const char *[]){pattern, (const char *)text.data, NULL});
    bytes_fini(&text);
}

void
view_delete_policy(struct view *v)
{
    change_policy(v, "delete", (const char *[]){NULL}, (const char *[]){NULL});
}

/* The tags are a list, or a text with commas between them. */
static void
put_tags(struct view *v, struct json_writer *w)
{
    const struct json_node *tags = json_tree_get(&v->fields, "tags");
    struct slice rest =
        slice_from_text(tags->type == JSON_ARRAY ? "" : view_read_text(v, "tags", ""));
    if (tags->count == 0 && rest.size == 0)
        return;
    json_array_begin(w, "tags");
    for (uint32_t i = 0; i < tags->count; i++)
        json_put_tree(w, NULL, &tags->children[i]);
    while (rest.size > 0) {
        struct slice tag = split_next(&rest, ',');
        while (slice_skip_prefix(&tag, " "))
            continue;
        json_put_text(w, NULL, tag);
    }
    json_array_end(w);
}

/* Writes the members of the body that have no effect, as a C string. */
static void
format_details(struct view *v, struct bytes *out)
{
    const char *description = view_read_text(v, "description", "");
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    if (description[0] != '\0')
        json_put_string(&w, "description", description);
    put_tags(v, &w);
    if (view_read_flag(v, "tracing"))
        json_put_bool(&w, "tracing", true);
    json_object_end(&w);
    bytes_put_u8(out, 0);
}

/* As in RabbitMQ, a request without a type resets it. Some clients write that as "undefined". */
void
view_set_host(struct view *v)
{
    const struct names names = names_of(v);
    const char *type = view_read_text(v, "default_queue_type", "");
    if (type[0] == '\0' || strcmp(type, "undefined") == 0)
        type = "classic";
    const struct host_spelling created = view_spell_host(v, v->host);
    if (v->result == NULL && strcmp(created.text, names.host) != 0)
        view_fail(v, EXIT_REFUSED,
                  "the vhost '%s' exists, and '%s' is another spelling of it: choose another name",
                  created.text, names.host);
    struct bytes details = {0};
    format_details(v, &details);
    change(v, (const char *[]){"vhost", "set", "--default-queue-type", type, "--details",
                               (const char *)details.data, "--", names.host, NULL});
    bytes_fini(&details);
}

/* RabbitMQ would delete everything in the host. The clients of other protocols can use its queues
 * too, so the script must delete the objects itself. */
void
view_delete_host(struct view *v)
{
    const struct names names = names_of(v);
    bool has_objects = false;
    if (v->result == NULL && !view_search_host(v, &has_objects))
        return;
    if (v->result == NULL && (has_objects || policy_next_of(v->state, v->host, NULL) != NULL))
        view_fail(v, EXIT_REFUSED,
                  "the vhost is not empty: first delete its queues, exchanges and policies");
    change(v, (const char *[]){"vhost", "delete", "--", names.host, NULL});
}
