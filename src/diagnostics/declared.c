/* Reads declarations back from the metadata. */
#include "diagnostics/declared.h"

#include "base/json/json_depth.h"
#include "base/text/printable.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "broker/delivery/session.h"
#include "protocol/content/content.h"
#include "queue/policy.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#define ARGUMENTS_SHOWN_BYTES 1024
#define CONSUMERS_SCANNED     10000

static const char *const FLAGS[] = {METADATA_DURABLE, METADATA_EXCLUSIVE, METADATA_AUTO_DELETE,
                                    METADATA_INTERNAL, NULL};

bool
declared_exists(const struct queue *q)
{
    return q != NULL && metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED);
}

bool
declared_is_temporary(const struct queue *q)
{
    return q->is_transient && q->topic == NULL;
}

struct slice
declared_name(const struct queue *q)
{
    return metadata_original_name(metadata_slice(q->metadata), slice_from_text(q->name));
}

static struct slice
host_text(const struct queue *q)
{
    return virtual_host_text(virtual_host_of(q->name));
}

void
declared_put_text(struct json_writer *w, const char *key, struct slice text)
{
    if (text.size == 0 || (utf8_is_valid(text) && memchr(text.data, 0, text.size) == NULL)) {
        json_put_text(w, key, text);
        return;
    }
    json_put_raw(w, key, slice_from_text("{\"base64\":\""));
    base64_encode(text, bytes_extend(w->out, base64_encoded_size(text.size)));
    bytes_put_text(w->out, "\"}");
}

static void
put_attribute(struct json_writer *w, struct slice map, const char *name)
{
    struct slice value;
    if (metadata_find(map, METADATA_ATTRIBUTE, slice_from_text(name), &value))
        declared_put_text(w, name, value);
}

/* Unless `type` is NULL, it replaces the queue type of the map. */
static void
put_arguments(struct json_writer *w, struct slice map, const char *type)
{
    put_attribute(w, map, METADATA_ALTERNATE);
    put_attribute(w, map, METADATA_DELAYED_TYPE);
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++) {
        struct argument a;
        const char *name = declaration_read_argument(map, i, &a);
        if (type != NULL && strcmp(name, QUEUE_TYPE_ARGUMENT) == 0)
            json_put_string(w, name, type);
        else if (a.type == ARGUMENT_INTEGER)
            json_put_i64(w, name, a.number);
        else if (a.type == ARGUMENT_BOOLEAN)
            json_put_bool(w, name, a.number != 0);
        else if (a.type == ARGUMENT_TEXT)
            declared_put_text(w, name, a.text);
    }
}

/* Writes the unknown arguments as members. They are parsed, because a backup can be forged. */
static void
put_ignored_values(struct json_writer *w, struct slice map)
{
    const struct slice text = metadata_attribute(map, IGNORED_VALUES_ATTRIBUTE);
    struct json_tree_error error;
    struct json_node all;
    if (text.size == 0)
        return;
    if (json_tree_parse(text, IGNORED_VALUES_MAX, &all, &error) == ST_OK &&
        json_is_embeddable(&all))
        for (uint32_t i = 0; i < all.count; i++)
            json_put_tree(w, all.children[i].key, &all.children[i]);
    json_tree_fini(&all);
}

/* Writes the known arguments that clients declare, as members. */
static void
put_declared_arguments(struct json_writer *w, struct slice map, const char *type)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    struct bytes declared = {0};
    while (metadata_next(&r, &entry) && entry.kind == METADATA_ATTRIBUTE)
        if (declaration_find(map, entry.kind, entry.name, &entry.value))
            metadata_put(&declared, &entry);
    put_arguments(w, slice_of(declared.data, declared.size), type);
    bytes_fini(&declared);
}

static bool
is_quorum(struct slice map)
{
    return slice_equal_text(metadata_attribute(map, QUEUE_TYPE_ARGUMENT), "quorum");
}

static bool
matches_any_type(struct slice map)
{
    struct slice type;
    return declaration_find(map, METADATA_ATTRIBUTE, slice_from_text(QUEUE_TYPE_ARGUMENT), &type) &&
           slice_equal_text(type, QUEUE_TYPE_ANY);
}

void
declared_put(struct json_writer *w, const struct queue *q)
{
    struct slice map = metadata_slice(q->metadata);
    if (!declared_exists(q))
        return;
    json_object_begin(w, "declaration");
    json_put_text(w, "vhost", host_text(q));
    declared_put_text(w, "name", declared_name(q));
    put_attribute(w, map, METADATA_ROUTING_TYPE);
    for (const char *const *flag = FLAGS; *flag != NULL; flag++)
        if (metadata_has(map, *flag))
            json_put_bool(w, *flag, true);
    /* The type is stated if neither the arguments nor the host's default give it. */
    if (is_quorum(map)
            ? matches_any_type(map)
            : q->topic == NULL && policy_defaults_to_quorum(q->state, virtual_host_of(q->name)))
        json_put_string(w, "type", is_quorum(map) ? "quorum" : "classic");
    json_object_begin(w, "arguments");
    put_declared_arguments(w, map, NULL);
    json_object_end(w);
    if (metadata_has(map, IGNORED_VALUES_ATTRIBUTE)) {
        json_object_begin(w, "ignored_arguments");
        put_ignored_values(w, map);
        json_object_end(w);
    }
    json_object_end(w);
}

/* --- Views --- */

void
declared_put_arguments(struct json_writer *w, const struct queue *q)
{
    struct slice map = metadata_slice(q != NULL ? q->metadata : NULL);
    const char *type = is_quorum(map) ? "quorum" : "classic";
    json_object_begin(w, "arguments");
    put_declared_arguments(w, map, q != NULL && q->topic == NULL ? type : NULL);
    put_ignored_values(w, map);
    json_object_end(w);
}

void
declared_put_summary(struct json_writer *w, const struct queue *q)
{
    struct slice map = metadata_slice(q->metadata);
    if (declared_is_temporary(q))
        json_put_bool(w, "temporary", true);
    if (declared_exists(q) || virtual_host_of(q->name).size > 0)
        json_put_text(w, "vhost", host_text(q));
    if (!declared_exists(q))
        return;
    json_put_text(w, "original_name", declared_name(q));
    if (!topic_is_exchange(q))
        return;
    json_put_text(w, "exchange_type", metadata_attribute(map, METADATA_ROUTING_TYPE));
    json_put_u64(w, "unroutable", q->totals.unroutable);
}

static bool
has_alias(const struct queue *q)
{
    return q != NULL && !slice_equal_text(declared_name(q), name_plain_text(q->name));
}

void
declared_put_alias(struct json_writer *w, const char *key, const struct queue *q)
{
    if (has_alias(q))
        json_put_text(w, key, declared_name(q));
}

static void
put_quoted(struct bytes *out, const char *before, struct slice text)
{
    bytes_printf(out, "%s'", before);
    printable_put_inline(out, text);
    bytes_put_u8(out, '\'');
}

void
declared_describe_alias(struct bytes *out, const struct queue *q)
{
    if (!has_alias(q))
        return;
    put_quoted(out, " (", declared_name(q));
    bytes_put_u8(out, ')');
}

static void
describe_arguments(struct bytes *out, struct slice map)
{
    struct bytes arguments = {0};
    struct json_writer w;
    json_write_begin(&w, &arguments);
    json_object_begin(&w, NULL);
    put_declared_arguments(&w, map, NULL);
    json_object_end(&w);
    if (arguments.size > strlen("{}")) {
        bytes_put_text(out, "\narguments ");
        printable_put_inline(out, slice_of(arguments.data, arguments.size));
    }
    bytes_fini(&arguments);
}

void
declared_describe(struct bytes *out, const struct queue *q)
{
    struct slice map = metadata_slice(q->metadata);
    if (!declared_exists(q))
        return;
    put_quoted(out, "\ndeclared as ", declared_name(q));
    put_quoted(out, " in vhost ", host_text(q));
    if (topic_is_exchange(q))
        put_quoted(out, ", exchange of type ", metadata_attribute(map, METADATA_ROUTING_TYPE));
    for (const char *const *flag = FLAGS; *flag != NULL; flag++)
        if (metadata_has(map, *flag))
            bytes_printf(out, ", %s", *flag);
    describe_arguments(out, map);
    if (matches_any_type(map))
        bytes_printf(out,
                     "\nthe type %s comes from an import or the host's default, so clients may "
                     "declare either type or none",
                     is_quorum(map) ? "quorum" : "classic");
}

/* --- Ignored arguments --- */

static void
report_names(
    struct json_writer *w, const char *key, struct bytes *out, const char *owner, struct slice list)
{
    if (list.size == 0)
        return;
    bytes_printf(out, "\nignored arguments of %s: ", owner);
    printable_put_inline(out, list);
    json_array_begin(w, key);
    while (list.size > 0)
        json_put_text(w, NULL, split_next(&list, ' '));
    json_array_end(w);
}

void
declared_report_ignored(struct json_writer *w, struct bytes *out, const struct queue *q)
{
    char list[IGNORED_BYTES + 1] = "";
    const struct tree_node *n = tree_first(&q->session_order);
    for (unsigned i = 0; n != NULL && i < CONSUMERS_SCANNED; i++, n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        for (struct slice rest = slice_from_text(session_identity(x)->ignored); rest.size > 0;)
            identity_add_name(list, sizeof list, split_next(&rest, ' '));
    }
    report_names(w, "ignored_arguments", out, "declarations",
                 metadata_attribute(metadata_slice(q->metadata), IGNORED_ATTRIBUTE));
    report_names(w, "ignored_consumer_arguments", out, "consumers", slice_from_text(list));
}

/* --- Bindings --- */

void
declared_format_arguments(struct bytes *out, struct slice table)
{
    content_put_table(out, table);
}

static void
describe_binding(struct bytes *out, struct binding binding)
{
    struct bytes json = {0};
    put_quoted(out, out->size > 0 ? ", " : "", binding.key);
    if (binding.arguments.size > ARGUMENTS_SHOWN_BYTES) {
        bytes_printf(out, " with %zu bytes of arguments", binding.arguments.size);
    } else if (binding.arguments.size > 0) {
        bytes_put_u8(&json, ' ');
        content_put_table(&json, binding.arguments);
        printable_put_inline(out, slice_of(json.data, json.size));
    }
    bytes_fini(&json);
}

void
declared_describe_bindings(struct bytes *out, struct slice filter, size_t max_bytes)
{
    struct slice rest = bindings_list(filter);
    struct bytes line = {0};
    struct binding binding;
    while (line.size <= max_bytes && bindings_next(&rest, &binding))
        describe_binding(&line, binding);
    bytes_put_slice(out, utf8_prefix(slice_of(line.data, line.size), max_bytes));
    if (line.size > max_bytes)
        bytes_put_text(out, "...");
    bytes_fini(&line);
}
