/* Passes the attributes of a definition to SQS or SNS, and compares the result with the metadata. */
#include "admin/commands/definitions/define_attributes.h"

#include "base/mem.h"
#include "broker/operator/metadata.h"
#include "protocol/sns/conversion.h"

#include <ctype.h>
#include <string.h>

#define MEMBER "attributes"

static void
copy_result(struct api_request *request, struct converted_attributes *out)
{
    for (uint32_t i = 0; i < request->setting_count; i++) {
        out->settings.items[i].id = request->settings[i].id;
        out->settings.items[i].value = request->settings[i].value;
    }
    out->settings.count = request->setting_count;
    memcpy(out->dead_letter_queue, request->target, request->target_size);
    bytes_put_slice(&out->changes, api_changes(request));
}

/* Appends the reason to `error` and returns false if the attributes are invalid. */
static bool
convert(const char *stored,
        bool is_new,
        const struct json_node *attributes,
        struct converted_attributes *out,
        struct bytes *error)
{
    const struct slice name = slice_from_text(stored);
    const bool is_topic = name_is_topic(name);
    const enum api_operation on_topic = is_new ? API_TOPIC_CREATE : API_TOPIC_SET;
    struct api_request *request =
        name.size > STORED_NAME_BYTES
            ? NULL
            : api_request_new(is_topic ? on_topic : API_QUEUE_CREATE, 0, name, 0);
    if (request == NULL) {
        bytes_put_text(
            error, failure_text(name.size > STORED_NAME_BYTES ? FAILURE_NAME : FAILURE_NO_MEMORY));
        return false;
    }
    struct aws_attribute *list = mem_calloc(attributes->count + 1, sizeof *list);
    for (uint32_t i = 0; i < attributes->count; i++)
        list[i] = (struct aws_attribute){slice_from_text(attributes->children[i].key),
                                         slice_from_text(attributes->children[i].text)};
    bool is_valid = (is_topic ? sns_convert_attributes
                              : sqs_convert_attributes)(list, attributes->count, request, error);
    if (is_valid)
        copy_result(request, out);
    mem_free(list);
    rpc_free(&request->rpc);
    return is_valid;
}

bool
item_read_attributes(struct item *item,
                     const char *stored,
                     const struct queue *old,
                     struct converted_attributes *ret_converted)
{
    if (!json_tree_has(item->definition, MEMBER))
        return true;
    const struct json_node *attributes = item_at(item, MEMBER, NULL);
    if (json_tree_has(item->definition, "declaration") ||
        json_tree_get(item->definition, "dedicated")->type == JSON_TRUE ||
        (old != NULL && metadata_has(metadata_slice(old->metadata), METADATA_IS_DECLARED)))
        return item_fail(item, EXIT_USAGE,
                         "an object that is dedicated or has a declaration cannot have attributes: "
                         "use \"settings\"");
    for (uint32_t i = 0; i < attributes->count; i++) {
        enum json_type type = item_at(item, MEMBER, attributes->children[i].key)->type;
        if (type == JSON_OBJECT || type == JSON_ARRAY || type == JSON_NULL)
            return item_fail(item, EXIT_USAGE,
                             "the value must be a string, and so must the JSON of a policy");
    }
    struct bytes error = {0};
    bool is_valid =
        convert(stored, old == NULL, item_at(item, MEMBER, NULL), ret_converted, &error) ||
        item_fail(item, EXIT_USAGE, "%.*s", (int)error.size, (const char *)error.data);
    bytes_fini(&error);
    if (is_valid)
        (void)item_at(item, NULL, NULL);
    return is_valid;
}

void
attributes_apply_settings(const struct converted_attributes *converted, uint64_t *values)
{
    for (uint32_t i = 0; i < converted->settings.count; i++)
        values[converted->settings.items[i].id] = converted->settings.items[i].value;
}

void
attributes_apply_planned(const char *stored, const struct json_node *planned, uint64_t *values)
{
    struct converted_attributes converted = {};
    struct bytes error = {0};
    if (json_tree_has(planned, MEMBER) &&
        convert(stored, true, json_tree_get(planned, MEMBER), &converted, &error))
        attributes_apply_settings(&converted, values);
    bytes_fini(&converted.changes);
    bytes_fini(&error);
}

/* Reports the attributes of `to` that differ in `from`, or with only_removed those that only `from`
 * has. The names of the markers that only the node reads begin in lower case. */
static void
compare(struct item *item, struct slice from, struct slice to, bool only_removed)
{
    struct reader r = reader_of(only_removed ? from : to);
    struct metadata_entry entry;
    while (metadata_next(&r, &entry)) {
        char name[METADATA_NAME_BYTES + 1];
        *(char *)mempcpy(name, entry.name.data, entry.name.size) = '\0';
        if (entry.kind == METADATA_ATTRIBUTE && isupper((uint8_t)name[0]) &&
            !(only_removed && metadata_has(to, name)))
            item_compare(item, MEMBER, name, metadata_attribute(from, name),
                         metadata_attribute(to, name));
    }
}

bool
item_plan_attributes(struct item *item,
                     const struct queue *old,
                     const struct converted_attributes *converted,
                     struct bytes *changes)
{
    const struct slice edits = slice_of(converted->changes.data, converted->changes.size);
    const struct slice from = metadata_slice(old != NULL ? old->metadata : NULL);
    struct bytes map = {0};
    if (edits.size == 0)
        return true;
    bytes_put_slice(&map, from);
    (void)item_at(item, MEMBER, NULL);
    bool is_done = item_check_code(item, broker_metadata_edit(edits, &map));
    const struct slice to = slice_of(map.data, map.size);
    if (is_done && !slice_equal(from, to)) {
        compare(item, from, to, false);
        compare(item, from, to, true);
        bytes_put_slice(changes, edits);
        /* An ArchivePolicy protects a topic from DeleteTopic, and SNS needs this permission too. */
        is_done = old == NULL ||
                  slice_equal(metadata_attribute(from, METADATA_ARCHIVE_POLICY),
                              metadata_attribute(to, METADATA_ARCHIVE_POLICY)) ||
                  caller_require(item->command, ACCESS_ADMIN, old->name);
    }
    bytes_fini(&map);
    return is_done;
}
