/* Converts JSON to the request that a client's declaration would produce. */
#include "admin/commands/definitions/define_declaration.h"

#include "base/json/json_depth.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/grants.h"
#include "broker/operator/metadata.h"
#include "diagnostics/declared.h"
#include "queue/policy.h"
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
item_check_members(struct item *item, const struct json_node *object, const char *const *members)
{
    for (uint32_t i = 0; !item->is_foreign && i < object->count; i++) {
        const char *const *known = members;
        while (*known != NULL && strcmp(*known, object->children[i].key) != 0)
            known++;
        if (*known == NULL)
            return item_fail(item, EXIT_USAGE, "unknown member '%s': see holdfast-definitions(5)",
                             strlen(object->children[i].key) < 64 ? object->children[i].key
                                                                  : "...");
    }
    return true;
}

bool
item_read_host(struct item *item,
               const struct json_node *object,
               const char *const *members,
               struct slice *ret_host)
{
    const struct json_node *host = json_tree_get(object, "vhost");
    if (!item_check_members(item, object, members))
        return false;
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
check_argument(struct item *item, struct argument_error error)
{
    (void)item_at(item, "declaration", NULL);
    return error.name == NULL || item_fail(item, EXIT_USAGE, "%s %s", error.name, error.rule);
}

struct reading {
    struct slice host;
    struct slice name;
    const struct queue *old; /* NULL if the object is new. */
    struct api_request *request;
};

/* If a file from RabbitMQ does not say, a new object is durable, and an existing one stays as it is. */
static bool
read_durable(struct item *item, const struct reading *in, bool *ret_flag)
{
    if (!item->is_foreign || item_at(item, "declaration", METADATA_DURABLE)->type != JSON_NULL)
        return read_flag(item, METADATA_DURABLE, ret_flag);
    *ret_flag = in->old == NULL || !declared_exists(in->old) ||
                metadata_has(metadata_slice(in->old->metadata), METADATA_DURABLE);
    return true;
}

static bool
read_queue(struct item *item, const struct reading *in)
{
    /* An export does not show whether the clients state the type or rely on a default. */
    struct queue_declaration d = {.has_any_type = item->is_foreign};
    uint8_t buffers[QUEUE_ARGUMENTS + 2][ORIGINAL_NAME_BYTES];
    size_t used = 0;
    const struct json_node *type = item_at(item, "declaration", "type");
    const struct json_node *arguments = item_at(item, "declaration", "arguments");
    if (slice_begins_with(in->name, GENERATED_NAME_PREFIX))
        in->request->flags = 0;
    bool has_type = type->type == JSON_STRING || json_tree_has(arguments, QUEUE_TYPE_ARGUMENT);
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
        else if (!ignore_argument(item, m->key))
            return false;
    }
    if (!read_durable(item, in, &d.is_durable) ||
        !read_flag(item, METADATA_AUTO_DELETE, &d.is_auto_delete))
        return false;
    if (item->is_foreign && !has_type && d.is_durable && !d.is_auto_delete &&
        policy_defaults_to_quorum(item->state, in->host))
        (void)declaration_add_argument(
            &d, slice_from_text(QUEUE_TYPE_ARGUMENT),
            (struct argument){ARGUMENT_TEXT, .text = slice_from_text("quorum")});
    return check_argument(item, declaration_put_queue(in->request, &d));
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
        else if (!ignore_argument(item, m->key))
            return false;
    }
    if (!read_durable(item, in, &d.is_durable) ||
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
    return !broker_metadata_differs(old, changes_of(in->request), &entry) ||
           fail_change(item, entry.name);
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
prepare(struct item *item, const char *stored, const struct api_request *r, struct bytes *ret_map)
{
    const struct json_node *settings = json_tree_get(item->definition, "settings");
    bool has_target = json_tree_get(settings, "dead-letter-queue")->text[0] != '\0';
    struct bytes text = {0};
    json_tree_print(item_at(item, "declaration", NULL), false, &text);
    item_compare(item, NULL, "declaration", slice_from_text(""), slice_of(text.data, text.size));
    bytes_fini(&text);
    return item_check_code(item, declare_prepare(item->broker, r, has_target, ret_map)) &&
           check_forwarding(item, stored, ret_map);
}

/* A client that started before the import has declared a classic queue where it relied on RabbitMQ's
 * default type. Stores the metadata of `old` as a quorum queue in ret_map if the file says so. */
static bool
prepare_quorum(struct item *item,
               const struct queue *old,
               const struct api_request *r,
               struct bytes *ret_map)
{
    struct bytes wanted = {0}, changes = {0};
    const struct slice type = slice_from_text(QUEUE_TYPE_ARGUMENT),
                       quorum = slice_from_text("quorum");
    bool is_needed =
        broker_metadata_edit(changes_of(r), &wanted) == 0 &&
        slice_equal(metadata_attribute(slice_of(wanted.data, wanted.size), QUEUE_TYPE_ARGUMENT),
                    quorum) &&
        !slice_equal(metadata_attribute(metadata_slice(old->metadata), QUEUE_TYPE_ARGUMENT),
                     quorum);
    bytes_fini(&wanted);
    if (!is_needed)
        return true;
    item_compare(item, "declaration", "type", slice_from_text("classic"), quorum);
    metadata_put_change(&changes, METADATA_REMOVE, METADATA_ATTRIBUTE, type, quorum);
    declaration_put_default_quorum(&changes);
    bool is_done = caller_require(item->command, ACCESS_ADMIN, old->name) &&
                   item_check_code(
                       item, broker_metadata_prepare(
                                 item->broker, old, slice_of(changes.data, changes.size), ret_map));
    bytes_fini(&changes);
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

/* An export of RabbitMQ has the unknown arguments among the others. */
static bool
read_ignored(struct item *item, struct api_request *r)
{
    const struct json_node *arguments =
        item_at(item, "declaration", item->is_foreign ? "arguments" : "ignored_arguments");
    if (arguments->type != JSON_OBJECT && arguments->type != JSON_NULL)
        return item_fail(item, EXIT_USAGE, "the value must be an object");
    bool is_done = declaration_put_ignored_members(r, arguments) || item->is_foreign ||
                   item_fail(item, EXIT_USAGE, "the value must have at most %u bytes and %d levels",
                             IGNORED_VALUES_BYTES, JSON_EMBEDDED_DEPTH);
    if (is_done)
        (void)item_at(item, "declaration", NULL);
    return is_done;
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
           read_ignored(item, in->request) && check_name(item, stored, in->request);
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
                                   "ignored_arguments",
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
    struct reading in = {host, name, old, NULL};
    bool is_done = read_request(item, stored, &in);
    if (is_done && old == NULL)
        is_done = prepare(item, stored, in.request, ret_map);
    else if (is_done)
        is_done = compare_declared(item, old, &in) &&
                  (item->is_foreign && declared_exists(old)
                       ? prepare_quorum(item, old, in.request, ret_map)
                       : compare_effect(item, old, in.request));
    if (in.request != NULL)
        rpc_free(&in.request->rpc);
    return is_done;
}
