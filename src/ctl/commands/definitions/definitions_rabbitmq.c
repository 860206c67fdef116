/* Rewrites RabbitMQ's lists as sections, and lists the entries that have no equivalent. */
#include "ctl/commands/definitions/definitions_rabbitmq.h"

#include "base/text/virtual_host.h"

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
    {"users", "user", NULL, "create an access key with 'key create'"},
    {"permissions", "permission", NULL, "give the access key a rule with --allow"},
    {"topic_permissions", "topic permission", NULL, "permissions do not depend on routing keys"},
    {"policies", "policy", NULL, "use arguments in the declarations, or 'queue set'"},
    {"parameters", "parameter", NULL,
     "shovels, federation and operator policies are not supported"},
    {"global_parameters", "global parameter", NULL, "Holdfast has no equivalent"},
    {NULL, NULL, NULL, "Holdfast has no equivalent"},
};

void
definitions_skip(struct definitions *file,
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
    bytes_put(&file->skipped, kind, strlen(kind) + 1);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (json_tree_has(entry, parts[i][0]))
            bytes_printf(&file->skipped, "%s'%s'", parts[i][1],
                         json_tree_get(entry, parts[i][0])->text);
    bytes_printf(&file->skipped, "%c%s%c", 0, reason, 0);
}

/* A virtual host needs no creation, but it has no properties either. */
static void
check_host(struct definitions *file, const struct json_node *entry)
{
    struct slice host;
    if (!virtual_host_parse(slice_from_text(json_tree_get(entry, "name")->text), &host))
        definitions_skip(file, "vhost", entry, VIRTUAL_HOST_RULE);
    if (json_tree_get(entry, "limits")->count > 0)
        definitions_skip(file, "limits of vhost", entry, "use the quotas of an access key");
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

static void
put_section(struct definitions *file,
            struct json_writer *w,
            const struct foreign_list *l,
            const struct json_node *list)
{
    char key[] = "vhost";
    bool is_list = strcmp(l->section, "bindings") == 0;
    (is_list ? json_array_begin : json_object_begin)(w, l->section);
    for (uint32_t i = 0; i < list->count; i++) {
        struct bytes members = {0};
        const struct json_node copy = with_host(&file->root, list->children[i], key, &members);
        const struct json_node *entry = &copy;
        char stored[STORED_NAME_BYTES + 1];
        if (!definitions_store_name(entry, json_tree_get(entry, is_list ? "source" : "name"),
                                    strcmp(l->section, "queues") != 0, stored)) {
            definitions_skip(file, l->kind, entry, "its name or its vhost is not valid");
        } else if (is_list) {
            json_put_tree(w, NULL, entry);
        } else {
            json_object_begin(w, name_plain_text(stored));
            json_put_tree(w, "declaration", entry);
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
    while (l->name != NULL && strcmp(l->name, list->key) != 0)
        l++;
    if (l->section != NULL)
        put_section(file, w, l, list);
    for (uint32_t i = 0; l->section == NULL && i < list->count; i++)
        if (strcmp(list->key, "vhosts") == 0)
            check_host(file, &list->children[i]);
        else if (strcmp(list->key, "metadata") != 0)
            definitions_skip(file, l->kind != NULL ? l->kind : list->key, &list->children[i],
                             l->reason);
}

/* A handwritten file may lack the version. A list of queues alone is taken for a mistake in
 * Holdfast's format, unless its entries have a host. */
static bool
is_export(const struct json_node *root)
{
    const struct json_node *queues = json_tree_get(root, "queues");
    if (json_tree_has(root, "rabbit_version") || json_tree_has(root, "rabbitmq_version"))
        return true;
    if (queues->type == JSON_ARRAY && queues->count > 0 && json_tree_has(queues->children, "vhost"))
        return true;
    return queues->type != JSON_OBJECT && (json_tree_get(root, "exchanges")->type == JSON_ARRAY ||
                                           json_tree_get(root, "vhosts")->type == JSON_ARRAY);
}

bool
definitions_convert_rabbitmq(struct definitions *file, struct json_tree_error *ret_error)
{
    struct bytes text = {0};
    struct json_writer w;
    file->is_foreign = is_export(&file->root);
    if (!file->is_foreign)
        return true;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    for (uint32_t i = 0; i < file->root.count; i++)
        convert_list(file, &w, &file->root.children[i]);
    json_object_end(&w);
    json_tree_fini(&file->root);
    enum status st = json_tree_parse(slice_of(text.data, text.size), DEFINITIONS_VALUES_MAX,
                                     &file->root, ret_error);
    bytes_fini(&text);
    char *line = strstr(ret_error->text, ": line ");
    if (line != NULL)
        (void)snprintf(line, sizeof ret_error->text - (size_t)(line - ret_error->text),
                       ": a vhost is a name prefix, so rename one of the two entries");
    return st == ST_OK;
}
