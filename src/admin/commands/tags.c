/* Implements the tag and untag commands for queues and topics, and formats their metadata
 * (queue/metadata_fields.h). */
#include "admin/commands/tags.h"

#include "admin/authz.h"
#include "admin/commands/table.h"
#include "broker/operator/metadata.h"
#include "diagnostics/declared.h"

#include <string.h>

/* The text output truncates a longer attribute. The JSON output is complete. */
#define VALUE_SHOWN_BYTES 200

/* The attributes that promise access control or encryption on AWS. Holdfast only stores them. */
static const char *const without_effect[] = {
    METADATA_POLICY, "KmsMasterKeyId", "KmsDataKeyReusePeriodSeconds", "SqsManagedSseEnabled"};
#define WITHOUT_EFFECT_COUNT (sizeof without_effect / sizeof without_effect[0])

/* Returns true if replies show this tag or attribute. Attributes with an empty value or
 * a lower-case first letter in their name are hidden, because protocols use them
 * internally. RedrivePolicy is hidden because the queue's settings show the same
 * information. */
static bool
is_shown(const struct metadata_entry *entry)
{
    return entry->kind == METADATA_TAG ||
           (entry->name.data[0] < 'a' && entry->value.size > 0 &&
            !slice_equal(entry->name, slice_from_text("RedrivePolicy")));
}

static void
put_entries(struct json_writer *w,
            const char *member,
            const struct queue *q,
            enum metadata_kind kind)
{
    struct reader r = reader_of(metadata_slice(q->metadata));
    struct metadata_entry entry;
    struct bytes key = {0};
    json_object_begin(w, member);
    while (metadata_next(&r, &entry)) {
        if (entry.kind != kind || !is_shown(&entry))
            continue;
        bytes_clear(&key);
        bytes_put_slice(&key, entry.name);
        bytes_put_u8(&key, 0);
        json_put_text(w, (const char *)key.data, entry.value);
    }
    json_object_end(w);
    bytes_fini(&key);
}

static bool
has_attribute(const struct queue *q, const char *name)
{
    struct slice value = metadata_attribute(metadata_slice(q->metadata), name);
    return value.size > 0 && !slice_equal_text(value, "false");
}

void
command_put_without_effect(struct json_writer *w, const struct queue *q)
{
    json_array_begin(w, "attributes_without_effect");
    for (size_t i = 0; i < WITHOUT_EFFECT_COUNT; i++)
        if (has_attribute(q, without_effect[i]))
            json_put_string(w, NULL, without_effect[i]);
    json_array_end(w);
}

void
command_put_metadata(struct json_writer *w, const struct queue *q)
{
    declared_put(w, q);
    put_entries(w, "tags", q, METADATA_TAG);
    put_entries(w, "attributes", q, METADATA_ATTRIBUTE);
    command_put_without_effect(w, q);
}

/* Appends the start of a UTF-8 value, with a space for each control character. */
static void
put_abbreviated(struct bytes *out, struct slice value)
{
    size_t i = 0;
    for (; i < value.size && (i < VALUE_SHOWN_BYTES || (value.data[i] & 0xc0) == 0x80); i++)
        bytes_put_u8(out, value.data[i] < ' ' ? ' ' : value.data[i]);
    if (i < value.size)
        bytes_put_text(out, "...");
}

void
command_describe_metadata(struct command *command, const struct queue *q)
{
    struct bytes *text = &command->text;
    struct reader r = reader_of(metadata_slice(q->metadata));
    struct metadata_entry entry;
    while (metadata_next(&r, &entry)) {
        if (!is_shown(&entry))
            continue;
        bytes_put_text(text, entry.kind == METADATA_TAG ? "\ntag " : "\nattribute ");
        bytes_put_slice(text, entry.name);
        bytes_put_u8(text, '=');
        if (entry.kind == METADATA_TAG)
            bytes_put_slice(text, entry.value);
        else
            put_abbreviated(text, entry.value);
    }
    command_describe_without_effect(text, "\n", q);
}

void
command_describe_without_effect(struct bytes *text, const char *before, const struct queue *q)
{
    unsigned count = 0;
    for (size_t i = 0; i < WITHOUT_EFFECT_COUNT; i++)
        if (has_attribute(q, without_effect[i]))
            bytes_printf(text, "%s%s", count++ == 0 ? before : ", ", without_effect[i]);
    if (count > 0)
        bytes_printf(text,
                     " %s stored but %s no effect: only access keys and passwords "
                     "control access, and Holdfast does not encrypt stored messages",
                     count == 1 ? "is" : "are", count == 1 ? "has" : "have");
}

/* Converts the arguments after the name to a list of changes. Returns the first argument that is
 * not a valid tag, or NULL. */
static const char *
read_changes(const struct command *command, struct bytes *changes)
{
    bool is_removal = strcmp(command->argv[1], "untag") == 0;
    for (size_t i = 1; i < command->arg_count; i++) {
        const char *argument = command->args[i];
        const char *end = is_removal ? strchr(argument, '\0') : strchr(argument, '=');
        if (end == NULL)
            return argument;
        struct slice name = slice_of(argument, (size_t)(end - argument));
        struct slice value = slice_from_text(is_removal ? "" : end + 1);
        if (!metadata_is_tag(name, value))
            return argument;
        metadata_put_change(changes, is_removal ? METADATA_REMOVE : METADATA_SET, METADATA_TAG,
                            name, value);
    }
    return NULL;
}

static void
reply_with_tags(struct command *command, const struct queue *q)
{
    struct json_writer w = command_begin_json(command);
    put_entries(&w, "tags", q, METADATA_TAG);
    json_object_end(&w);
    bytes_printf(&command->text, "the tags of %s are updated", command->args[0]);
    command_reply(command);
}

void
handle_tag_or_untag(struct command *command)
{
    struct broker *b = command_broker(command);
    const struct queue *q = command_find(command, command_noun_kind(command), command->args[0]);
    struct bytes changes = {0};
    struct bytes map = {0};
    unsigned code = 0;
    if (q == NULL || !caller_require(command, ACCESS_TO_SET, q->name))
        return;
    const char *invalid = read_changes(command, &changes);
    if (invalid != NULL) {
        command_refuse(command, FAILURE_TAG, "'%.64s' is not a valid %s. %s", invalid,
                       command->argv[1][0] == 'u' ? "tag name" : "TAG=VALUE pair",
                       failure_text(FAILURE_TAG));
    } else if ((code = broker_metadata_prepare(b, q, slice_of(changes.data, changes.size), &map)) !=
               0) {
        command_fail_code(command, code);
    } else {
        (void)broker_metadata_store(b, q, slice_of(map.data, map.size));
        reply_with_tags(command, q);
    }
    bytes_fini(&changes);
    bytes_fini(&map);
}
