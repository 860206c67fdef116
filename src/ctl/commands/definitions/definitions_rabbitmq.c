/* Rewrites RabbitMQ's lists as sections, and lists the entries that have no equivalent. */
#include "ctl/commands/definitions/definitions_rabbitmq.h"

#include "base/text/virtual_host.h"
#include "ctl/commands/definitions/definitions_policy.h"
#include "ctl/commands/definitions/definitions_users.h"

#include <stdio.h>

static const struct foreign_list {
    const char *name;
    const char *kind;
    const char *section; /* NULL if the entries are skipped. */
    const char *reason;
} LISTS[] = {
    {"queues", "queue", "queues", NULL},
    {"exchanges", "exchange", "topics", NULL},
    {"bindings", "binding", "bindings", NULL},
    {"topic_permissions", "topic permission", NULL, "permissions do not depend on routing keys"},
    {"parameters", "parameter", NULL, "shovels, federation and limits of vhosts are not supported"},
    {"global_parameters", "global parameter", NULL, "Holdfast has no equivalent"},
    {NULL, NULL, NULL, "Holdfast has no equivalent"},
};

void
definitions_skip(struct definitions *file,
                 enum skip_effect effect,
                 const char *kind,
                 const struct json_node *entry,
                 const char *reason)
{
    static const char *const parts[][2] = {{"name", ""},
                                           {"user", ""},
                                           {"source", ""},
                                           {"destination", " -> "},
                                           {"routing_key", " with key "},
                                           {"vhost", " in vhost "}};
    file->serious_skips += effect == SKIP_AFFECTS_MESSAGES;
    bytes_put_u8(&file->skipped, (uint8_t)effect);
    bytes_put(&file->skipped, kind, strlen(kind) + 1);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (json_tree_has(entry, parts[i][0]))
            bytes_printf(&file->skipped, "%s'%s'", parts[i][1],
                         json_tree_get(entry, parts[i][0])->text);
    bytes_printf(&file->skipped, "%c%s%c", 0, reason, 0);
}

const char *
definitions_host_of(const struct definitions *file, const struct json_node *entry)
{
    if (json_tree_has(entry, "vhost"))
        return json_tree_get(entry, "vhost")->text;
    return json_tree_has(&file->root, "original_vhost_name")
               ? json_tree_get(&file->root, "original_vhost_name")->text
               : "/";
}

/* Returns the default queue type that an entry of "vhosts", or the export of a single host, states.
 * Returns NULL if there is none. */
static const char *
default_type_in(const struct json_node *host)
{
    const struct json_node *metadata = json_tree_get(host, "metadata");
    const char *key = "default_queue_type";
    const char *type = json_tree_get(json_tree_has(metadata, key) ? metadata : host, key)->text;
    return strcmp(type, "classic") == 0 || strcmp(type, "quorum") == 0 ||
                   strcmp(type, "stream") == 0
               ? type
               : NULL;
}

/* Returns the type that a queue without one gets from the file, whose hosts a dry run has not stored.
 * Returns NULL if there is none. */
static const char *
default_type_of(const struct definitions *file, const struct json_node *entry)
{
    const struct json_node *hosts = json_tree_get(&file->root, "vhosts");
    if (json_tree_has(entry, "type") || json_tree_get(entry, "durable")->type == JSON_FALSE ||
        json_tree_get(entry, "auto_delete")->type == JSON_TRUE)
        return NULL;
    for (uint32_t i = 0; i < hosts->count; i++)
        if (strcmp(json_tree_get(&hosts->children[i], "name")->text,
                   definitions_host_of(file, entry)) == 0)
            return default_type_in(&hosts->children[i]);
    return default_type_in(&file->root);
}

static void
put_details(struct json_writer *w, const struct json_node *host)
{
    const struct json_node *metadata = json_tree_get(host, "metadata");
    const struct json_node *description = json_tree_get(metadata, "description");
    const struct json_node *tags = json_tree_get(metadata, "tags");
    if (description->text[0] == '\0' && tags->count == 0)
        return;
    json_object_begin(w, "details");
    if (description->text[0] != '\0')
        json_put_string(w, "description", description->text);
    if (tags->count > 0)
        json_put_tree(w, "tags", tags);
    json_object_end(w);
}

/* `entry` is an element of "vhosts", or the export of a single host. */
static void
put_host(struct definitions *file,
         struct json_writer *w,
         const char *name,
         const struct json_node *entry)
{
    struct slice host;
    if (json_tree_get(entry, "limits")->count > 0)
        definitions_skip(file, SKIP_IS_HARMLESS, "limits of vhost", entry,
                         "use the quotas of an access key");
    if (!virtual_host_parse(slice_from_text(name), &host)) {
        definitions_skip(file, SKIP_IS_HARMLESS, "vhost", entry, VIRTUAL_HOST_RULE);
        return;
    }
    json_object_begin(w, (const char *)virtual_host_text(host).data);
    json_put_string(w, "name", name);
    if (default_type_in(entry) != NULL)
        json_put_string(w, "default_queue_type", default_type_in(entry));
    put_details(w, entry);
    json_object_end(w);
}

static void
put_hosts(struct definitions *file, struct json_writer *w)
{
    const struct json_node *hosts = json_tree_get(&file->root, "vhosts");
    json_object_begin(w, "vhosts");
    for (uint32_t i = 0; i < hosts->count; i++)
        put_host(file, w, json_tree_get(&hosts->children[i], "name")->text, &hosts->children[i]);
    if (hosts->count == 0 && default_type_in(&file->root) != NULL)
        put_host(file, w, definitions_host_of(file, &file->root), &file->root);
    json_object_end(w);
}

/* Returns a shallow copy of the entry, whose children are in the empty buffer. The export of a
 * single host names that host only once, so this function adds it under the borrowed key. */
static struct json_node
with_host(const struct json_node *root, struct json_node entry, char *key, struct bytes *buffer)
{
    struct json_node host = *json_tree_get(root, "original_vhost_name");
    if (host.type != JSON_STRING || entry.type != JSON_OBJECT || json_tree_has(&entry, key))
        return entry;
    host.key = key;
    /* Members are sorted, and no known member follows this one. */
    for (uint32_t i = 0; i < entry.count && strcmp(entry.children[i].key, key) < 0; i++)
        bytes_put(buffer, &entry.children[i], sizeof host);
    bytes_put(buffer, &host, sizeof host);
    entry.children = (void *)buffer->data;
    entry.count = (uint32_t)(buffer->size / sizeof host);
    return entry;
}

/* Copies the members of an entry. RabbitMQ also accepts an empty array for no arguments. */
static void
put_members(struct json_writer *w, const struct json_node *entry)
{
    for (uint32_t i = 0; entry->type == JSON_OBJECT && i < entry->count; i++) {
        const struct json_node *m = &entry->children[i];
        if (strcmp(m->key, "arguments") != 0 || m->type != JSON_ARRAY || m->count > 0)
            json_put_tree(w, m->key, m);
    }
}

static void
put_declaration(const struct definitions *file,
                struct json_writer *w,
                const struct json_node *entry,
                bool is_queue)
{
    json_object_begin(w, "declaration");
    put_members(w, entry);
    if (is_queue && default_type_of(file, entry) != NULL)
        json_put_string(w, "type", default_type_of(file, entry));
    json_object_end(w);
}

static void
put_section(struct definitions *file,
            struct json_writer *w,
            const struct foreign_list *l,
            const struct json_node *list)
{
    char key[] = "vhost";
    bool is_queue = strcmp(l->section, "queues") == 0;
    bool is_list = strcmp(l->section, "bindings") == 0;
    (is_list ? json_array_begin : json_object_begin)(w, l->section);
    for (uint32_t i = 0; i < list->count; i++) {
        struct bytes members = {0};
        const struct json_node copy = with_host(&file->root, list->children[i], key, &members);
        const struct json_node *entry = &copy;
        char stored[STORED_NAME_BYTES + 1];
        if (!definitions_store_name(entry, json_tree_get(entry, is_list ? "source" : "name"),
                                    !is_queue, stored)) {
            definitions_skip(file, SKIP_AFFECTS_MESSAGES, l->kind, entry,
                             "its name or its vhost is not valid");
        } else if (is_list) {
            json_object_begin(w, NULL);
            put_members(w, entry);
            json_object_end(w);
        } else {
            json_object_begin(w, name_plain_text(stored));
            put_declaration(file, w, entry, is_queue);
            json_object_end(w);
        }
        bytes_fini(&members);
    }
    (is_list ? json_array_end : json_object_end)(w);
}

static void
convert_list(struct definitions *file, struct json_writer *w, const struct json_node *list)
{
    const struct foreign_list *l = LISTS;
    bool has_parameters = strcmp(list->key, "parameters") == 0;
    if (strcmp(list->key, "metadata") == 0 || strcmp(list->key, "policies") == 0 ||
        strcmp(list->key, "vhosts") == 0 || strcmp(list->key, "users") == 0 ||
        strcmp(list->key, "permissions") == 0)
        return;
    while (l->name != NULL && strcmp(l->name, list->key) != 0)
        l++;
    if (l->section != NULL)
        put_section(file, w, l, list);
    for (uint32_t i = 0; l->section == NULL && i < list->count; i++) {
        const struct json_node *entry = &list->children[i];
        bool moves_messages =
            has_parameters && strcmp(json_tree_get(entry, "component")->text, "vhost-limits") != 0;
        if (!has_parameters || !definitions_is_operator_policy(entry))
            definitions_skip(file, moves_messages ? SKIP_AFFECTS_MESSAGES : SKIP_IS_HARMLESS,
                             l->kind != NULL ? l->kind : list->key, entry, l->reason);
    }
}

/* A handwritten file may lack the version. A list of queues alone is taken for a mistake in
 * Holdfast's format, unless its entries have a host. */
static bool
is_export(const struct json_node *root)
{
    static const char *const own_lists[] = {"exchanges", "vhosts", "policies", "users", NULL};
    const struct json_node *queues = json_tree_get(root, "queues");
    if (json_tree_has(root, "rabbit_version") || json_tree_has(root, "rabbitmq_version"))
        return true;
    if (queues->type == JSON_ARRAY && queues->count > 0 && json_tree_has(queues->children, "vhost"))
        return true;
    for (const char *const *list = own_lists; *list != NULL; list++)
        if (json_tree_get(root, *list)->type == JSON_ARRAY)
            return queues->type != JSON_OBJECT;
    return false;
}

bool
definitions_convert_rabbitmq(struct definitions *file, struct json_tree_error *ret_error)
{
    struct bytes text = {.is_secret = true};
    struct json_writer w;
    file->is_foreign = is_export(&file->root);
    if (!file->is_foreign)
        return true;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    for (uint32_t i = 0; i < file->root.count; i++)
        convert_list(file, &w, &file->root.children[i]);
    put_hosts(file, &w);
    definitions_put_users(file, &w);
    definitions_put_policies(file, &w);
    json_object_end(&w);
    json_tree_fini(&file->root);
    enum status st = json_tree_parse(slice_of(text.data, text.size), DEFINITIONS_VALUES_MAX,
                                     &file->root, ret_error);
    bytes_fini(&text);
    char *line = strstr(ret_error->text, ": line ");
    if (line != NULL)
        (void)snprintf(line, sizeof ret_error->text - (size_t)(line - ret_error->text),
                       ": /NAME and NAME are the same vhost, so rename one of the two entries");
    return st == ST_OK;
}
