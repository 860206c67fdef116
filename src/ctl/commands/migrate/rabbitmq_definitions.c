/* Selects the host's entries from /api/definitions, which only an administrator may read. For another
 * user, it builds the same lists from those of the host, and the file then has no users. */
#include "ctl/commands/migrate/rabbitmq_definitions.h"

#include "ctl/cli/output.h"
#include "ctl/commands/definitions/export_rabbitmq.h"

#include <string.h>

struct reading {
    const struct options *o;
    const struct foreign_broker *b;
    struct json_writer w;
};

/* The lists of a host, with the members that define an entry. */
static const struct host_list {
    const char *path;
    const char *name;
    const char *members[8];
} HOST_LISTS[] = {
    {"queues", "queues", {"vhost", "name", "type", "durable", "auto_delete", "arguments"}},
    {"exchanges",
     "exchanges",
     {"vhost", "name", "type", "durable", "auto_delete", "internal", "arguments"}},
    {"bindings",
     "bindings",
     {"vhost", "source", "destination", "destination_type", "routing_key", "arguments"}},
    {"policies", "policies", {"vhost", "name", "pattern", "apply-to", "priority", "definition"}},
    {"operator-policies", "parameters", {"pattern", "apply-to", "priority", "definition"}},
};
#define HOST_LIST_COUNT (sizeof HOST_LISTS / sizeof HOST_LISTS[0])

/* Reads /api/PATH, or /api/PATH/VHOST. The caller frees the zeroed *ret_tree in any case. */
static enum ctl_exit
get(const struct reading *r, const char *path, bool is_of_host, struct json_node *ret_tree)
{
    struct bytes url = {}, body = {.is_secret = true};
    struct json_tree_error error;
    bytes_printf(&url, "/api/%s%s", path, is_of_host ? "/" : "");
    foreign_broker_put_escaped(&url, is_of_host ? r->b->vhost : "");
    bytes_printf(&url, "%s%c", is_of_host ? "?disable_stats=true" : "", 0);
    enum ctl_exit code = foreign_broker_get(r->o, r->b, (const char *)url.data, &body);
    if (code == CTL_DONE && json_tree_parse(slice_of(body.data, body.size), DEFINITIONS_VALUES_MAX,
                                            ret_tree, &error) != ST_OK)
        code = ctl_fail(r->o, CTL_FAILED, "cannot parse %s/api/%s: %s. Check --management",
                        r->b->management, path, error.text);
    bytes_fini(&url);
    bytes_fini(&body);
    return code;
}

static bool
has_text(const struct json_node *entry, const char *member, const char *text)
{
    return strcmp(json_tree_get(entry, member)->text, text) == 0;
}

/* Writes the list "vhosts" with the entry of this host. */
static enum ctl_exit
put_host(struct reading *r, const struct json_node *hosts)
{
    for (uint32_t i = 0; i < hosts->count; i++) {
        if (!has_text(&hosts->children[i], "name", r->b->vhost))
            continue;
        json_array_begin(&r->w, "vhosts");
        json_object_begin(&r->w, nullptr);
        for (const char *const *member =
                 (const char *const[]){"name", "metadata", "default_queue_type", "limits", nullptr};
             *member != nullptr; member++)
            if (json_tree_has(&hosts->children[i], *member))
                json_put_tree(&r->w, *member, json_tree_get(&hosts->children[i], *member));
        json_object_end(&r->w);
        json_array_end(&r->w);
        if (hosts->count > 1)
            ctl_note(r->o,
                     "the file has only the virtual host '%s': repeat the command for each other "
                     "host that should move",
                     r->b->vhost);
        return CTL_DONE;
    }
    return ctl_fail(r->o, CTL_NOT_FOUND, "%s shows the user '%s' no virtual host '%s'",
                    r->b->management, r->b->user, r->b->vhost);
}

/* --- An administrator --- */

static bool
is_host_user(const struct reading *r, const struct json_node *all, const char *name)
{
    const struct json_node *permissions = json_tree_get(all, "permissions");
    for (uint32_t i = 0; i < permissions->count; i++)
        if (has_text(&permissions->children[i], "user", name) &&
            has_text(&permissions->children[i], "vhost", r->b->vhost))
            return true;
    return false;
}

/* A user comes with its permissions in all hosts, because a later import never changes its key. */
static void
put_selection(struct reading *r, const struct json_node *all)
{
    static const char *const lists[][2] = {
        {"queues"},
        {"exchanges"},
        {"bindings"},
        {"policies"},
        {"parameters"},
        {"users", "name"},
        {"permissions", "user"},
        {"topic_permissions", "user"},
    };
    for (size_t n = 0; n < sizeof lists / sizeof lists[0]; n++) {
        const struct json_node *list = json_tree_get(all, lists[n][0]);
        json_array_begin(&r->w, lists[n][0]);
        for (uint32_t i = 0; i < list->count; i++) {
            const struct json_node *entry = &list->children[i];
            if (lists[n][1] != nullptr
                    ? is_host_user(r, all, json_tree_get(entry, lists[n][1])->text)
                    : has_text(entry, "vhost", r->b->vhost))
                json_put_tree(&r->w, nullptr, entry);
        }
        json_array_end(&r->w);
    }
}

/* --- Another user --- */

/* Returns true if RabbitMQ's own export would have this entry of a host's list. */
static bool
is_defined(const struct host_list *l, const struct json_node *entry, const struct json_node *queues)
{
    const struct slice name = slice_from_text(json_tree_get(entry, "name")->text);
    if (strcmp(l->name, "exchanges") == 0)
        return name.size > 0 && !slice_begins_with(name, RABBITMQ_OWN_PREFIX);
    if (strcmp(l->name, "bindings") != 0)
        return json_tree_get(entry, "exclusive")->type != JSON_TRUE;
    if (has_text(entry, "source", ""))
        return false;
    for (uint32_t i = 0; has_text(entry, "destination_type", "queue") && i < queues->count; i++)
        if (has_text(&queues->children[i], "name", json_tree_get(entry, "destination")->text))
            return json_tree_get(&queues->children[i], "exclusive")->type != JSON_TRUE;
    return !has_text(entry, "destination_type", "queue");
}

static void
put_entry(struct reading *r, const struct host_list *l, const struct json_node *entry)
{
    const bool is_parameter = strcmp(l->name, "parameters") == 0;
    json_object_begin(&r->w, nullptr);
    if (is_parameter) {
        json_put_string(&r->w, "vhost", r->b->vhost);
        json_put_tree(&r->w, "name", json_tree_get(entry, "name"));
        json_put_string(&r->w, "component", "operator_policy");
        json_object_begin(&r->w, "value");
    }
    for (const char *const *member = l->members; *member != nullptr; member++)
        if (json_tree_has(entry, *member))
            json_put_tree(&r->w, *member, json_tree_get(entry, *member));
    if (is_parameter)
        json_object_end(&r->w);
    json_object_end(&r->w);
}

static enum ctl_exit
put_host_lists(struct reading *r)
{
    struct json_node hosts = {}, lists[HOST_LIST_COUNT] = {};
    enum ctl_exit code = get(r, "vhosts", false, &hosts);
    if (code == CTL_DONE)
        code = put_host(r, &hosts);
    for (size_t n = 0; code == CTL_DONE && n < HOST_LIST_COUNT; n++) {
        code = get(r, HOST_LISTS[n].path, true, &lists[n]);
        json_array_begin(&r->w, HOST_LISTS[n].name);
        for (uint32_t i = 0; i < lists[n].count; i++)
            if (is_defined(&HOST_LISTS[n], &lists[n].children[i], &lists[0]))
                put_entry(r, &HOST_LISTS[n], &lists[n].children[i]);
        json_array_end(&r->w);
    }
    if (code == CTL_DONE)
        ctl_note(r->o,
                 "the file has no users, shovels or federation, because the user '%s' lacks the "
                 "tag administrator",
                 r->b->user);
    for (size_t n = 0; n < HOST_LIST_COUNT; n++)
        json_tree_fini(&lists[n]);
    json_tree_fini(&hosts);
    return code;
}

enum ctl_exit
rabbitmq_print_definitions(const struct options *o, const struct foreign_broker *b)
{
    struct reading r = {o, b, .w = {}};
    struct json_node all = {};
    struct bytes json = {.is_secret = true};
    json_write_begin(&r.w, &json);
    json_object_begin(&r.w, nullptr);
    ctl_silence(o, true);
    enum ctl_exit code = get(&r, "definitions", false, &all);
    ctl_silence(o, false);
    if (code == CTL_DENIED || code == CTL_NOT_FOUND)
        code = put_host_lists(&r);
    else if (code != CTL_DONE)
        code = ctl_fail(o, code, "%s", o->state->silenced);
    else if ((code = put_host(&r, json_tree_get(&all, "vhosts"))) == CTL_DONE) {
        if (json_tree_has(&all, "rabbit_version"))
            json_put_tree(&r.w, "rabbit_version", json_tree_get(&all, "rabbit_version"));
        put_selection(&r, &all);
        ctl_note(o, "the file has the password hashes of the host's users, so keep it private");
    }
    json_object_end(&r.w);
    if (code == CTL_DONE)
        code = export_rabbitmq_print(o, slice_of(json.data, json.size));
    json_tree_fini(&all);
    bytes_fini(&json);
    return code;
}
