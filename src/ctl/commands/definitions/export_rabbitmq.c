/* RabbitMQ stops an import at the first entry that it refuses, so this module leaves out each argument
 * and policy key that RabbitMQ lacks. The settings of a queue without a declaration become a policy,
 * because arguments would make its clients' declarations fail. */
#include "ctl/commands/definitions/export_rabbitmq.h"

#include "base/text/printable.h"
#include "base/text/virtual_host.h"
#include "ctl/cli/output.h"

#include <stdio.h>
#include <string.h>

#define QUEUE_POLICY_PRIORITY 1000000

/* The arguments that RabbitMQ accepts for only one queue type. */
static const char *const TYPED_ARGUMENTS[][2] = {
    {"x-max-priority", "classic"},
    {"x-queue-mode", "classic"},
    {"x-queue-version", "classic"},
    {"x-queue-master-locator", "classic"},
    {"x-delivery-limit", "quorum"},
    {"x-dead-letter-strategy", "quorum"},
    {"x-max-in-memory-length", "quorum"},
    {"x-max-in-memory-bytes", "quorum"},
    {"x-quorum-initial-group-size", "quorum"},
    {"x-quorum-target-group-size", "quorum"},
    {"x-max-age", "stream"},
    {"x-initial-cluster-size", "stream"},
    {"x-stream-max-segment-size-bytes", "stream"},
    {"x-stream-filter-size-bytes", "stream"},
    {},
};

/* The settings that a policy can express, with their keys. */
static const char *const SETTING_KEYS[][2] = {
    {"message-ttl-ms", "message-ttl"},
    {"max-length", "max-length"},
    {"max-length-bytes", "max-length-bytes"},
    {},
};

struct exporter {
    const struct options *o;
    const struct definitions *live;
    struct json_writer w;
};

/* Returns the second column of the row that begins with `name`, or nullptr. */
static const char *
look_up(const char *const (*table)[2], const char *name)
{
    while ((*table)[0] != nullptr && strcmp((*table)[0], name) != 0)
        table++;
    return (*table)[1];
}

static void
note(const struct exporter *e, const struct definition *d, const char *text, const char *name)
{
    struct bytes line = {}, shown = {};
    definition_put_path(d, &line);
    bytes_printf(&line, ": %s%s", text, name);
    printable_put_inline(&shown, slice_of(line.data, line.size));
    ctl_note(e->o, "%.*s", (int)shown.size, (const char *)shown.data);
    bytes_fini(&line);
    bytes_fini(&shown);
}

static bool
is_in(const struct definition *d, const char *section)
{
    return strcmp(d->section->name, section) == 0;
}

/* --- Hosts --- */

struct host {
    char text[VIRTUAL_HOST_BYTES + 1]; /* It is "/" for the default host. */
};

static struct host
host_of(const struct definition *d)
{
    struct host host;
    struct slice name = virtual_host_of(d->node->key);
    if (is_in(d, "vhosts") || is_in(d, "bindings") || d->section->stage == STAGE_POLICIES)
        name = slice_from_text(is_in(d, "vhosts")     ? d->node->key
                               : is_in(d, "bindings") ? json_tree_get(d->node, "vhost")->text
                                                      : d->parent);
    name = virtual_host_text(name);
    (void)snprintf(host.text, sizeof host.text, "%.*s", (int)name.size, (const char *)name.data);
    return host;
}

static const struct json_node *
find_host(const struct exporter *e, const struct host *host)
{
    return json_tree_get(json_tree_get(&e->live->root, "vhosts"), host->text);
}

/* RabbitMQ distinguishes /shop from shop, so this writes the spelling with which the host was created. */
static void
put_host_name(struct exporter *e, const char *key, const struct definition *d)
{
    const struct host host = host_of(d);
    const char *spelling = json_tree_get(find_host(e, &host), "name")->text;
    json_put_string(&e->w, key, spelling[0] != '\0' ? spelling : host.text);
}

static const char *
default_type_of(const struct exporter *e, const struct definition *d)
{
    const struct host host = host_of(d);
    const char *type = json_tree_get(find_host(e, &host), "default_queue_type")->text;
    return type[0] != '\0' ? type : "classic";
}

static void
put_host(struct exporter *e, const struct definition *d)
{
    const struct host host = host_of(d);
    const struct json_node *details = json_tree_get(find_host(e, &host), "details");
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "name", d);
    json_object_begin(&e->w, "metadata");
    json_put_string(&e->w, "default_queue_type", default_type_of(e, d));
    for (uint32_t i = 0; i < details->count; i++)
        json_put_tree(&e->w, details->children[i].key, &details->children[i]);
    json_object_end(&e->w);
    json_object_end(&e->w);
}

static void
put_hosts(struct exporter *e)
{
    struct bytes seen = {};
    json_array_begin(&e->w, "vhosts");
    for (const struct definition *d = e->live->items; d < e->live->items + e->live->count; d++) {
        char entry[sizeof(struct host) + 2];
        (void)snprintf(entry, sizeof entry, "<%s>", host_of(d).text);
        if (is_in(d, "keys") || is_in(d, "schedules") ||
            slice_contains(slice_of(seen.data, seen.size), slice_from_text(entry)))
            continue;
        bytes_put_text(&seen, entry);
        put_host(e, d);
    }
    json_array_end(&e->w);
    bytes_fini(&seen);
}

/* --- Queues and exchanges --- */

/* `type` is the queue's type, or nullptr for an exchange. */
static void
put_arguments(struct exporter *e, const struct definition *d, const char *type)
{
    const struct json_node *declaration = json_tree_get(d->node, "declaration");
    const struct json_node *lists[] = {json_tree_get(declaration, "arguments"),
                                       json_tree_get(declaration, "ignored_arguments")};
    json_object_begin(&e->w, "arguments");
    if (type != nullptr)
        json_put_string(&e->w, "x-queue-type", type);
    for (size_t n = 0; n < sizeof lists / sizeof lists[0]; n++) {
        for (uint32_t i = 0; i < lists[n]->count; i++) {
            const struct json_node *m = &lists[n]->children[i];
            const char *only = type != nullptr ? look_up(TYPED_ARGUMENTS, m->key) : nullptr;
            if ((only != nullptr && strcmp(only, type) != 0) || json_tree_has(m, "base64"))
                note(e, d, "omitted, because RabbitMQ would refuse it: the argument ", m->key);
            else if (strcmp(m->key, "x-queue-type") != 0)
                json_put_tree(&e->w, m->key, m);
        }
    }
    json_object_end(&e->w);
}

static const char *
queue_type_of(const struct exporter *e, const struct definition *d)
{
    const struct json_node *declaration = json_tree_get(d->node, "declaration");
    const char *argument =
        json_tree_get(json_tree_get(declaration, "arguments"), "x-queue-type")->text;
    if (json_tree_has(declaration, "type"))
        return json_tree_get(declaration, "type")->text;
    if (strcmp(argument, "any") == 0)
        return "classic";
    return argument[0] != '\0' ? argument : default_type_of(e, d);
}

static const char *
original_name_of(const struct exporter *e, const char *stored)
{
    const struct json_node *q = json_tree_get(json_tree_get(&e->live->root, "queues"), stored);
    return json_tree_has(q, "declaration")
               ? json_tree_get(json_tree_get(q, "declaration"), "name")->text
               : (const char *)virtual_host_split(slice_from_text(stored)).name.data;
}

/* Returns true if put_queue_policy() expresses this setting of a queue. */
static bool
is_in_policy(const struct definition *d, const struct json_node *setting)
{
    if (!is_in(d, "queues") || json_tree_has(d->node, "declaration"))
        return false;
    if (strcmp(setting->key, "dead-letter-queue") == 0)
        return setting->text[0] != '\0' &&
               slice_equal(virtual_host_of(setting->text), virtual_host_of(d->node->key));
    return strcmp(setting->key, "on-overflow") == 0 ||
           (look_up(SETTING_KEYS, setting->key) != nullptr && setting->type == JSON_NUMBER);
}

static void
note_settings(const struct exporter *e, const struct definition *d)
{
    const struct json_node *settings = json_tree_get(d->node, "settings");
    for (uint32_t i = 0; i < settings->count; i++)
        if (!is_in_policy(d, &settings->children[i]))
            note(e, d, "omitted: the setting ", settings->children[i].key);
    if (json_tree_has(d->node, "tags"))
        note(e, d, "omitted: the tags", "");
}

static void
put_flag(struct exporter *e, const struct json_node *declaration, const char *name, bool is_forced)
{
    json_put_bool(&e->w, name, is_forced || json_tree_get(declaration, name)->type == JSON_TRUE);
}

static void
put_queue(struct exporter *e, const struct definition *d, const char *name)
{
    const struct json_node *declaration = json_tree_get(d->node, "declaration");
    const char *type = queue_type_of(e, d);
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "vhost", d);
    json_put_string(&e->w, "name", name);
    put_flag(e, declaration, "durable",
             declaration->type != JSON_OBJECT || strcmp(type, "quorum") == 0);
    json_put_bool(&e->w, "auto_delete", false);
    put_arguments(e, d, type);
    json_object_end(&e->w);
}

static void
put_queue_cb(struct exporter *e, const struct definition *d)
{
    char dlq[STORED_NAME_BYTES + sizeof ".dlq"];
    const char *name = original_name_of(e, d->node->key);
    if (name[0] == '\0' || slice_begins_with(slice_from_text(name), RABBITMQ_OWN_PREFIX)) {
        note(e, d, "omitted, because RabbitMQ would refuse its name", "");
        return;
    }
    put_queue(e, d, name);
    note_settings(e, d);
    (void)snprintf(dlq, sizeof dlq, "%s.dlq", d->node->key);
    if (json_tree_has(d->node, "dedicated") &&
        definitions_find_item(e->live, "queues", dlq) == nullptr)
        put_queue(e, d, original_name_of(e, dlq));
}

static void
put_exchange_cb(struct exporter *e, const struct definition *d)
{
    const struct json_node *declaration = json_tree_get(d->node, "declaration");
    const char *name = json_tree_get(declaration, "name")->text;
    const char *type = json_tree_get(declaration, "type")->text;
    if (name[0] == '\0') {
        note(e, d, "omitted, because it is no exchange that RabbitMQ can import", "");
        return;
    }
    note_settings(e, d);
    if (slice_begins_with(slice_from_text(name), RABBITMQ_OWN_PREFIX))
        return;
    if (slice_begins_with(slice_from_text(type), "x-"))
        note(e, d, "before the import, enable RabbitMQ's plugin for the type ", type);
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "vhost", d);
    json_put_string(&e->w, "name", name);
    json_put_string(&e->w, "type", type);
    put_flag(e, declaration, "durable", false);
    put_flag(e, declaration, "auto_delete", false);
    put_flag(e, declaration, "internal", false);
    put_arguments(e, d, nullptr);
    json_object_end(&e->w);
}

static void
put_binding_cb(struct exporter *e, const struct definition *d)
{
    static const char *const members[] = {"source", "destination", "destination_type",
                                          "routing_key", nullptr};
    const struct json_node *arguments = json_tree_get(d->node, "arguments");
    bool is_text = arguments->type != JSON_STRING;
    for (const char *const *member = members; *member != nullptr; member++)
        is_text &= json_tree_get(d->node, *member)->type == JSON_STRING;
    if (!is_text) {
        note(e, d, "omitted, because JSON cannot express it: let its application bind it", "");
        return;
    }
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "vhost", d);
    for (const char *const *member = members; *member != nullptr; member++)
        json_put_tree(&e->w, *member, json_tree_get(d->node, *member));
    json_object_begin(&e->w, "arguments");
    for (uint32_t i = 0; i < arguments->count; i++)
        json_put_tree(&e->w, arguments->children[i].key, &arguments->children[i]);
    json_object_end(&e->w);
    json_object_end(&e->w);
}

/* --- Policies --- */

/* RabbitMQ refuses an empty definition, but such a policy still hides those of a lower priority. */
static void
end_definition(struct exporter *e, bool is_empty)
{
    if (is_empty)
        json_put_u64(&e->w, "queue-version", 2);
    json_object_end(&e->w);
}

static void
put_policy_members(struct exporter *e, const struct definition *d)
{
    const struct json_node *definition = json_tree_get(d->node, "definition");
    const char *kinds = json_tree_get(d->node, "apply-to")->text;
    const char *priority = json_tree_get(d->node, "priority")->text;
    bool is_empty = true;
    json_put_tree(&e->w, "pattern", json_tree_get(d->node, "pattern"));
    json_put_string(&e->w, "apply-to", kinds[0] != '\0' ? kinds : "all");
    json_put_raw(&e->w, "priority", slice_from_text(priority[0] != '\0' ? priority : "0"));
    json_object_begin(&e->w, "definition");
    for (uint32_t i = 0; i < definition->count; i++) {
        const struct json_node *m = &definition->children[i];
        const struct slice key = slice_from_text(m->key);
        if (slice_begins_with(key, "ha-") || slice_begins_with(key, "delayed-retry-")) {
            note(e, d, "omitted, because RabbitMQ would refuse it: the key ", m->key);
        } else {
            json_put_tree(&e->w, m->key, m);
            is_empty = false;
        }
    }
    end_definition(e, is_empty);
}

static void
put_policy_cb(struct exporter *e, const struct definition *d)
{
    const bool is_parameter = is_in(d, "operator_policies");
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "vhost", d);
    json_put_string(&e->w, "name", d->node->key);
    if (is_parameter) {
        json_put_string(&e->w, "component", "operator_policy");
        json_object_begin(&e->w, "value");
    }
    put_policy_members(e, d);
    if (is_parameter)
        json_object_end(&e->w);
    json_object_end(&e->w);
}

/* The policy also keeps the host's other policies from a queue that they have never matched. */
static void
put_queue_policy_cb(struct exporter *e, const struct definition *d)
{
    const struct json_node *settings = json_tree_get(d->node, "settings");
    const char *name = original_name_of(e, d->node->key);
    char text[STORED_NAME_BYTES + 16];
    bool is_needed = json_tree_has(json_tree_get(&e->live->root, "policies"), host_of(d).text);
    for (uint32_t i = 0; i < settings->count; i++)
        is_needed |= is_in_policy(d, &settings->children[i]);
    if (!is_needed || json_tree_has(d->node, "declaration"))
        return;
    json_object_begin(&e->w, nullptr);
    put_host_name(e, "vhost", d);
    (void)snprintf(text, sizeof text, "settings of %s", name);
    json_put_string(&e->w, "name", text);
    (void)snprintf(text, sizeof text, "^\\Q%s\\E$", name);
    json_put_string(&e->w, "pattern", text);
    json_put_string(&e->w, "apply-to", "queues");
    json_put_u64(&e->w, "priority", QUEUE_POLICY_PRIORITY);
    json_object_begin(&e->w, "definition");
    json_put_string(&e->w, "overflow",
                    strcmp(json_tree_get(settings, "on-overflow")->text, "drop-head") == 0
                        ? "drop-head"
                        : "reject-publish");
    for (const struct json_node *m = settings->children; m < settings->children + settings->count;
         m++) {
        if (!is_in_policy(d, m))
            continue;
        if (look_up(SETTING_KEYS, m->key) != nullptr) {
            json_put_tree(&e->w, look_up(SETTING_KEYS, m->key), m);
        } else if (strcmp(m->key, "dead-letter-queue") == 0) {
            json_put_string(&e->w, "dead-letter-exchange", "");
            json_put_string(&e->w, "dead-letter-routing-key", original_name_of(e, m->text));
        }
    }
    json_object_end(&e->w);
    json_object_end(&e->w);
}

/* --- The file --- */

static void
note_omitted_cb(struct exporter *e, const struct definition *d)
{
    note(e, d,
         is_in(d, "keys") ? "omitted: create a user for it" : "omitted: RabbitMQ has no equivalent",
         "");
}

static void
each(struct exporter *e,
     const char *section,
     void (*object_cb)(struct exporter *e, const struct definition *d))
{
    for (size_t i = 0; i < e->live->count; i++)
        if (is_in(&e->live->items[i], section))
            object_cb(e, &e->live->items[i]);
}

enum ctl_exit
export_rabbitmq_print(const struct options *o, struct slice json)
{
    struct json_tree_error error;
    struct json_node root;
    struct bytes text = {.is_secret = true};
    enum ctl_exit code = CTL_DONE;
    if (json_tree_parse(json, DEFINITIONS_VALUES_MAX, &root, &error) == ST_OK) {
        json_tree_print(&root, true, &text);
        ctl_reply(o, json, slice_of(text.data, text.size - 1));
    } else {
        code = ctl_fail(o, CTL_FAILED, "cannot print the definitions: %s", error.text);
    }
    json_tree_fini(&root);
    bytes_fini(&text);
    return code;
}

enum ctl_exit
export_rabbitmq(const struct options *o, const struct definitions *live)
{
    static const struct {
        const char *list, *section;
        void (*object_cb)(struct exporter *e, const struct definition *d);
    } lists[] = {
        {"queues", "queues", put_queue_cb},
        {"exchanges", "topics", put_exchange_cb},
        {"bindings", "bindings", put_binding_cb},
        {"parameters", "operator_policies", put_policy_cb},
    };
    struct exporter e = {o, live, .w = {}};
    struct bytes json = {};
    json_write_begin(&e.w, &json);
    json_object_begin(&e.w, nullptr);
    json_put_string(&e.w, "rabbit_version", "4.2.0");
    put_hosts(&e);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        json_array_begin(&e.w, lists[i].list);
        each(&e, lists[i].section, lists[i].object_cb);
        json_array_end(&e.w);
    }
    json_array_begin(&e.w, "policies");
    each(&e, "policies", put_policy_cb);
    each(&e, "queues", put_queue_policy_cb);
    json_array_end(&e.w);
    json_object_end(&e.w);
    each(&e, "keys", note_omitted_cb);
    each(&e, "subscriptions", note_omitted_cb);
    each(&e, "schedules", note_omitted_cb);
    enum ctl_exit code = export_rabbitmq_print(o, slice_of(json.data, json.size));
    bytes_fini(&json);
    return code;
}
