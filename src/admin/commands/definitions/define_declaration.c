/* Converts JSON to the request that a client's declaration would produce. */
#include "admin/commands/definitions/define_declaration.h"

#include "base/text/printable.h"
#include "base/text/text.h"
#include "broker/admin/metadata.h"
#include "broker/api/declare.h"
#include "broker/tenant/grants.h"
#include "diagnostics/declared.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"
#include "rpc/exchange.h"

bool
item_parse_text(const struct json_node *node,
                uint8_t buffer[ORIGINAL_NAME_BYTES],
                struct slice *ret_text)
{
    const struct json_node *encoded = json_tree_get(node, "base64");
    struct bytes raw = {0};
    *ret_text = slice_from_text(node->text);
    if (encoded->type != JSON_STRING)
        return node->type == JSON_STRING && ret_text->size <= ORIGINAL_NAME_BYTES;
    bool is_valid = base64_decode(slice_from_text(encoded->text), &raw) == ST_OK &&
                    raw.size <= ORIGINAL_NAME_BYTES;
    if (is_valid && raw.size > 0)
        *ret_text = slice_of(memcpy(buffer, raw.data, raw.size), raw.size);
    bytes_fini(&raw);
    return is_valid;
}

bool
item_read_host(struct item *item,
               const struct json_node *object,
               const char *const *members,
               struct slice *ret_host)
{
    const struct json_node *host = json_tree_get(object, "vhost");
    for (uint32_t i = 0; !item->is_foreign && i < object->count; i++) {
        const char *const *known = members;
        while (*known != NULL && strcmp(*known, object->children[i].key) != 0)
            known++;
        if (*known == NULL)
            return item_fail(item, EXIT_USAGE, "unknown member '%s': see holdfast-definitions(5)",
                             strlen(object->children[i].key) < 64 ? object->children[i].key
                                                                  : "...");
    }
    return ((host->type == JSON_STRING || !json_tree_has(object, "vhost")) &&
            virtual_host_parse(slice_from_text(host->text), ret_host)) ||
           item_fail(item, EXIT_USAGE, "%s", VIRTUAL_HOST_RULE);
}

static struct argument
argument_of(const struct json_node *node, uint8_t buffer[ORIGINAL_NAME_BYTES])
{
    struct argument a = {.type = ARGUMENT_OTHER, .number = node->type == JSON_TRUE};
    if (node->type == JSON_TRUE || node->type == JSON_FALSE)
        a.type = ARGUMENT_BOOLEAN;
    else if (item_parse_text(node, buffer, &a.text))
        a.type = ARGUMENT_TEXT;
    else if (node->type == JSON_NUMBER && json_plain_integer(a.text, &a.number) == ST_OK)
        a.type = ARGUMENT_INTEGER;
    return a;
}

static bool
read_flag(struct item *item, const char *name, bool *ret_flag)
{
    enum json_type type = item_at(item, "declaration", name)->type;
    *ret_flag = type == JSON_TRUE;
    return *ret_flag || type == JSON_FALSE || type == JSON_NULL ||
           item_fail(item, EXIT_USAGE, "the value must be true or false");
}

/* Lists an unknown argument of a foreign item, and fails any other item. */
static bool
ignore_argument(struct item *item, const char *name)
{
    int size = (int)utf8_prefix(slice_from_text(name), 64).size;
    if (!item->is_foreign)
        return item_fail(item, EXIT_USAGE, "unknown argument '%.*s'", size, name);
    /* RabbitMQ ignores custom arguments too, and its others concern storage or placement. */
    item->affects_messages |= strcmp(name, "x-message-deduplication") == 0;
    if (item->ignored.size < OPTIONS_ERROR_BYTES)
        bytes_printf(&item->ignored, "%s %.*s", item->ignored.size > 0 ? "," : "Holdfast ignores",
                     size, name);
    return true;
}

static bool
fail_override(struct item *item, const char *name)
{
    return item_fail(item, EXIT_USAGE, "the argument '%.*s' cannot be overridden",
                     (int)utf8_prefix(slice_from_text(name), 64).size, name);
}

static bool
check_argument(struct item *item, struct argument_error error)
{
    (void)item_at(item, "declaration", NULL);
    return error.name == NULL || item_fail(item, EXIT_USAGE, "%s %s", error.name, error.rule);
}

/* The result of reading a declaration, with or without its overrides. */
struct reading {
    struct slice host;
    struct slice name;
    const struct json_node *overrides; /* NULL to read what the clients declare. */
    struct api_request *request;
};

static bool
read_queue(struct item *item, const struct reading *in)
{
    /* An export does not show whether the clients state the type or rely on a default. */
    struct queue_declaration d = {.host = in->host, .has_any_type = item->is_foreign};
    uint8_t buffers[2 * QUEUE_ARGUMENTS + 2][ORIGINAL_NAME_BYTES];
    size_t used = 0;
    const struct json_node *type = item_at(item, "declaration", "type");
    const struct json_node *arguments = item_at(item, "declaration", "arguments");
    if (slice_begins_with(in->name, GENERATED_NAME_PREFIX))
        in->request->flags = 0;
    /* RabbitMQ 3 exports the name of an Erlang module, which adds nothing to x-queue-type. */
    if (type->type == JSON_STRING && !slice_begins_with(slice_from_text(type->text), "rabbit_"))
        (void)declaration_add_argument(&d, slice_from_text(QUEUE_TYPE_ARGUMENT),
                                       argument_of(type, buffers[used++]));
    for (uint32_t i = 0; i < arguments->count; i++) {
        const struct json_node *m = &arguments->children[i];
        if (strcmp(m->key, QUEUE_TYPE_ARGUMENT) == 0 && strcmp(m->text, QUEUE_TYPE_ANY) == 0)
            d.has_any_type = true;
        else if (declaration_add_argument(&d, slice_from_text(m->key),
                                          argument_of(m, buffers[used])))
            used++;
        else if (in->overrides == NULL && !ignore_argument(item, m->key))
            return false;
    }
    for (uint32_t i = 0; in->overrides != NULL && i < in->overrides->count; i++) {
        const struct json_node *m = &in->overrides->children[i];
        bool is_type = strcmp(m->key, QUEUE_TYPE_ARGUMENT) == 0;
        d.has_any_type &= !is_type;
        /* An override cannot remove an attribute, and the type classic has none. */
        if ((is_type && strcmp(m->text, "classic") == 0) ||
            !declaration_add_argument(&d, slice_from_text(m->key), argument_of(m, buffers[used++])))
            return fail_override(item, m->key);
    }
    return read_flag(item, METADATA_DURABLE, &d.is_durable) &&
           read_flag(item, METADATA_AUTO_DELETE, &d.is_auto_delete) &&
           check_argument(item, declaration_put_queue(in->request, &d));
}

static bool
read_exchange(struct item *item, const struct reading *in)
{
    struct exchange_declaration d = {
        .host = in->host, .type = slice_from_text(item_at(item, "declaration", "type")->text)};
    uint8_t buffers[2][ORIGINAL_NAME_BYTES];
    const struct json_node *arguments = item_at(item, "declaration", "arguments");
    for (uint32_t i = 0; i < arguments->count; i++) {
        const struct json_node *m = &arguments->children[i];
        if (strcmp(m->key, METADATA_ALTERNATE) == 0)
            d.alternate = argument_of(m, buffers[0]);
        else if (strcmp(m->key, METADATA_DELAYED_TYPE) == 0)
            d.delayed_type = argument_of(m, buffers[1]);
        else if (in->overrides == NULL && !ignore_argument(item, m->key))
            return false;
    }
    for (uint32_t i = 0; in->overrides != NULL && i < in->overrides->count; i++) {
        if (strcmp(in->overrides->children[i].key, METADATA_ALTERNATE) != 0)
            return fail_override(item, in->overrides->children[i].key);
        d.alternate = argument_of(&in->overrides->children[i], buffers[0]);
    }
    if (!read_flag(item, METADATA_DURABLE, &d.is_durable) ||
        !read_flag(item, METADATA_AUTO_DELETE, &d.is_auto_delete) ||
        !read_flag(item, METADATA_INTERNAL, &d.is_internal))
        return false;
    if (routing_standard_type(in->name) != ROUTING_NONE &&
        declaration_standard_difference(in->name, &d) == NULL)
        in->request->flags = 0;
    return check_argument(item, declaration_put_exchange(in->request, &d));
}

static struct slice
changes_of(const struct api_request *r)
{
    return slice_of(r->changes.data, r->changes.size);
}

static bool
fail_change(struct item *item, struct slice attribute)
{
    struct slice name = declaration_argument_name(attribute);
    return item_fail(item, EXIT_REFUSED,
                     "%.*s differs and cannot be changed: specify the current value, or delete "
                     "'%s' first",
                     (int)name.size, (const char *)name.data, item->name);
}

/* Checks that an existing object matches the clients of the declaration. */
static bool
compare_declared(struct item *item, const struct queue *old, const struct reading *in)
{
    struct metadata_entry entry;
    if (!declared_exists(old))
        return (item->is_foreign && old->topic == NULL) ||
               item_fail(item, EXIT_REFUSED, "'%s' exists without a declaration: delete it first",
                         item->name);
    if (!broker_metadata_differs(old, changes_of(in->request), &entry))
        return true;
    /* An object that was restored into another host keeps its target. These entries come last. */
    if (slice_equal(in->host, metadata_host(metadata_slice(old->metadata))) &&
        (slice_equal_text(entry.name, METADATA_FORWARD_PREFIX) ||
         slice_equal_text(entry.name, METADATA_ALTERNATE_TOPIC)))
        return true;
    return fail_change(item, entry.name);
}

/* Checks that an existing object has the values that must take effect. A foreign item never changes
 * an operator's queue, so its settings count too, and a difference is a skip. */
static bool
compare_effect(struct item *item, const struct queue *old, const struct api_request *r)
{
    struct bytes current = {0};
    struct slice attribute;
    if (!declare_find_unmet(old, r, item->is_foreign, &attribute, &current))
        return true;
    if (item->is_foreign) {
        struct slice name = declaration_argument_name(attribute);
        item->affects_messages = true;
        bytes_clear(&item->ignored);
        bytes_printf(&item->ignored, "it exists with another %.*s (", (int)name.size,
                     (const char *)name.data);
        printable_put_inline(&item->ignored, slice_of(current.data, current.size));
        bytes_put_text(&item->ignored, "): change its setting, or delete it first");
    }
    bytes_fini(&current);
    return item->is_foreign || fail_change(item, attribute);
}

static bool
check_forwarding(struct item *item, const char *stored, const struct bytes *map)
{
    if (grants_allow_forwarding(item->broker, slice_from_text(stored),
                                slice_of(map->data, map->size)))
        return true;
    command_refuse(item->command, FAILURE_DENIED,
                   "the key needs consume on this object, and publish on its dead-letter or "
                   "alternate exchange");
    return false;
}

static bool
prepare(struct item *item, const char *stored, struct slice changes, struct bytes *ret_map)
{
    const struct json_node *declaration = item_at(item, "declaration", NULL);
    struct bytes text = {0};
    json_tree_print(declaration, false, &text);
    item_compare(item, NULL, "declaration", slice_from_text(""), slice_of(text.data, text.size));
    bytes_fini(&text);
    return item_check_code(item,
                           broker_metadata_prepare_declared(item->broker, changes, ret_map)) &&
           check_forwarding(item, stored, ret_map);
}

/* The state of a comparison between the overrides of an existing object and those of the file. */
struct update {
    struct slice old;
    struct slice wanted; /* The metadata that the object would get if it were new. */
    struct bytes changes;
    bool has_policy; /* True if one of the file's policies matches the object. */
};

static void
update_attribute(struct item *item, struct update *u, struct slice name)
{
    struct slice from, to, argument = declaration_argument_name(name);
    enum setting_id id;
    char member[METADATA_NAME_BYTES + 1];
    bool had = metadata_find(u->old, METADATA_ATTRIBUTE, name, &from);
    bool has = metadata_find(u->wanted, METADATA_ATTRIBUTE, name, &to);
    if (had == has && slice_equal(from, to))
        return;
    metadata_put_change(&u->changes, has ? METADATA_SET : METADATA_REMOVE, METADATA_ATTRIBUTE, name,
                        to);
    *(char *)mempcpy(member, argument.data, argument.size) = '\0';
    if (declaration_affects_messages(name, &id) || slice_equal_text(name, QUEUE_TYPE_ARGUMENT))
        item_compare(item, "overrides", member,
                     had && from.size == 0 ? slice_from_text("\"\"") : from,
                     has && to.size == 0 ? slice_from_text("\"\"") : to);
}

/* Updates each attribute that the file overrides or, if is_removal is set, that only the object does.
 * A quorum queue keeps its type. Returns true if there was a removal. */
static bool
update_overrides(struct item *item, struct update *u, bool is_removal)
{
    struct reader r = reader_of(is_removal ? u->old : u->wanted);
    struct metadata_entry entry;
    bool is_quorum = slice_equal_text(metadata_attribute(u->old, QUEUE_TYPE_ARGUMENT), "quorum");
    bool has_removal = false;
    while (metadata_next(&r, &entry) && entry.kind == METADATA_ATTRIBUTE) {
        struct slice name = entry.name, value;
        if (!slice_skip_prefix(&name, METADATA_DECLARED_PREFIX))
            continue;
        if ((is_quorum && slice_equal_text(name, QUEUE_TYPE_ARGUMENT)) ||
            (is_removal && metadata_find(u->wanted, entry.kind, entry.name, &value)))
            continue;
        has_removal |= is_removal;
        if (is_removal && !u->has_policy)
            continue;
        update_attribute(item, u, name);
        update_attribute(item, u, entry.name);
    }
    return has_removal;
}

/* Stores the metadata of `old` with the file's overrides in ret_map, if they differ. As in RabbitMQ,
 * a file without a policy for the object does not remove an earlier one. */
static bool
prepare_update(struct item *item,
               const struct queue *old,
               const struct api_request *r,
               struct bytes *ret_map)
{
    struct bytes wanted = {0};
    struct reader changes = reader_of(changes_of(r));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&changes, &change, &entry))
        metadata_edit(&wanted, &entry, change == METADATA_REMOVE);
    struct update u = {metadata_slice(old->metadata), .wanted = slice_of(wanted.data, wanted.size)};
    u.has_policy = json_tree_has(item_at(item, "declaration", NULL), "has_policy");
    bool is_done = true;
    if (old->settings[SETTING_DEAD_LETTER_QUEUE] != 0 &&
        forward_target_get(u.wanted, &(struct forward_target){0})) {
        item->affects_messages = true;
        bytes_printf(&item->ignored,
                     "%sits dead-letter-queue excludes a dead-letter exchange: remove that setting",
                     item->ignored.size > 0 ? ", and " : "");
    } else {
        (void)update_overrides(item, &u, false);
        if (update_overrides(item, &u, true) && !u.has_policy)
            bytes_printf(&item->ignored, "%sit keeps the policy of an earlier import",
                         item->ignored.size > 0 ? ", and " : "");
    }
    if (u.changes.size > 0)
        is_done = caller_require(item->command, ACCESS_ADMIN, old->name) &&
                  item_check_code(item, broker_metadata_prepare(
                                            item->broker, old,
                                            slice_of(u.changes.data, u.changes.size), ret_map)) &&
                  check_forwarding(item, old->name, ret_map);
    item->is_changed |= u.changes.size > 0;
    bytes_fini(&u.changes);
    bytes_fini(&wanted);
    return is_done;
}

static bool
check_name(struct item *item, const char *stored, const struct api_request *r)
{
    struct slice wanted = name_plain(slice_of(r->queue, r->queue_size));
    if (r->flags & API_MUST_EXIST)
        return item_fail(item, EXIT_USAGE, "the prefix '" STANDARD_NAME_PREFIX "' is reserved");
    return slice_equal_text(wanted, name_plain_text(stored)) ||
           item_fail(item, EXIT_USAGE,
                     "a definition with this vhost and name must be called '%.*s'",
                     (int)wanted.size, (const char *)wanted.data);
}

/* Sets in->request, which the caller frees unless it is NULL. */
static bool
read_request(struct item *item, const char *stored, struct reading *in)
{
    bool is_topic = name_is_topic(slice_from_text(stored));
    in->request = declaration_new(API_DECLARE, 0, in->host, in->name, is_topic);
    if (in->request == NULL)
        return item_check_code(item, FAILURE_NO_MEMORY);
    return (is_topic ? read_exchange(item, in) : read_queue(item, in)) &&
           check_name(item, stored, in->request);
}

bool
item_read_declaration(struct item *item,
                      const char *stored,
                      const struct queue *old,
                      struct bytes *ret_map)
{
    bool is_topic = name_is_topic(slice_from_text(stored));
    const char *const members[] = {"vhost",
                                   "name",
                                   "type",
                                   "arguments",
                                   "overrides",
                                   METADATA_DURABLE,
                                   METADATA_AUTO_DELETE,
                                   is_topic ? METADATA_INTERNAL : NULL,
                                   NULL};
    uint8_t buffer[ORIGINAL_NAME_BYTES];
    struct slice host = {0}, name;
    if (!json_tree_has(item->definition, "declaration"))
        return true;
    const struct json_node *declaration = item_at(item, "declaration", NULL);
    enum json_type arguments = json_tree_get(declaration, "arguments")->type;
    if (json_tree_has(item->definition, "dedicated"))
        return item_fail(item, EXIT_USAGE, "a dedicated queue cannot have a declaration");
    if (!item_read_host(item, declaration, members, &host))
        return false;
    if (!item_parse_text(json_tree_get(declaration, "name"), buffer, &name) || name.size == 0 ||
        !utf8_is_valid(name))
        return item_fail(item, EXIT_USAGE, "\"name\" must have 1 to 255 bytes of UTF-8");
    if (arguments != JSON_OBJECT && arguments != JSON_NULL)
        return item_fail(item, EXIT_USAGE, "\"arguments\" must be an object");
    struct reading declared = {host, name, NULL, NULL};
    struct reading actual = {host, name, json_tree_get(declaration, "overrides"), NULL};
    if (actual.overrides->type != JSON_OBJECT && actual.overrides->type != JSON_NULL)
        return item_fail(item, EXIT_USAGE, "\"overrides\" must be an object");
    bool is_done = read_request(item, stored, &declared) && read_request(item, stored, &actual);
    if (is_done)
        declaration_put_declared(actual.request, declared.request);
    if (is_done && old == NULL)
        is_done = prepare(item, stored, changes_of(actual.request), ret_map);
    else if (is_done)
        is_done = compare_declared(item, old, &declared) &&
                  (item->is_foreign && declared_exists(old)
                       ? prepare_update(item, old, actual.request, ret_map)
                       : compare_effect(item, old, actual.request));
    if (declared.request != NULL)
        rpc_free(&declared.request->rpc);
    if (actual.request != NULL)
        rpc_free(&actual.request->rpc);
    return is_done;
}
