/* Turns the tree of a definitions file into a list of objects. */
#include "ctl/commands/definitions/definitions_file.h"

#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "ctl/commands/definitions/definitions_rabbitmq.h"

#include <stdio.h>

#define DLQ_SUFFIX ".dlq"

static void
refer(struct references *r, const char *prefix, const char *name)
{
    char *stored = r->names[r->count];
    bool is_new = name[0] != '\0' && snprintf(stored, sizeof r->names[0], "%s%s", prefix, name) <=
                                         (int)STORED_NAME_BYTES;
    for (size_t i = 0; is_new && i < r->count; i++)
        is_new = strcmp(r->names[i], stored) != 0;
    r->count += is_new;
}

bool
definitions_store_name(const struct json_node *entry,
                       const struct json_node *name,
                       bool is_topic,
                       char out[STORED_NAME_BYTES + 1])
{
    struct bytes raw = {0};
    struct slice host;
    bytes_put_text(&raw, name->text);
    bool is_valid =
        base64_decode(slice_from_text(json_tree_get(name, "base64")->text), &raw) == ST_OK &&
        raw.size > 0 && raw.size <= ORIGINAL_NAME_BYTES &&
        virtual_host_parse(slice_from_text(json_tree_get(entry, "vhost")->text), &host);
    if (is_valid)
        (void)virtual_host_store_name(host, slice_of(raw.data, raw.size), is_topic, out);
    bytes_fini(&raw);
    return is_valid;
}

static void
refer_original(struct references *r,
               const struct json_node *entry,
               const struct json_node *name,
               bool is_topic)
{
    char stored[STORED_NAME_BYTES + 1];
    if (definitions_store_name(entry, name, is_topic, stored))
        refer(r, "", stored);
}

/* Refers to the queue or exchange that an argument of the declaration names. */
static void
refer_argument(struct references *r, const struct definition *d, const char *name, bool is_topic)
{
    const struct json_node *entry = json_tree_get(d->node, "declaration");
    refer_original(r, entry, json_tree_get(json_tree_get(entry, "arguments"), name), is_topic);
}

/* Returns the dead-letter queue in the settings, or else in the attribute RedrivePolicy. The result
 * borrows from `queue` or `buffer`. */
static const char *
dead_target_of(const struct json_node *queue, char buffer[STORED_NAME_BYTES + 1])
{
    const struct json_node *settings = json_tree_get(queue, "settings");
    const char *text = json_tree_get(json_tree_get(queue, "attributes"), "RedrivePolicy")->text;
    struct json_tree_error error;
    struct json_node policy;
    if (text[0] == '\0' || json_tree_has(settings, "dead-letter-queue"))
        return json_tree_get(settings, "dead-letter-queue")->text;
    const char *colon =
        json_tree_parse(slice_from_text(text), strlen(text), &policy, &error) == ST_OK
            ? strrchr(json_tree_get(&policy, "deadLetterTargetArn")->text, ':')
            : NULL;
    bool is_other = colon != NULL && strcmp(colon + 1, queue->key) != 0;
    (void)snprintf(buffer, STORED_NAME_BYTES + 1, "%s", is_other ? colon + 1 : "");
    json_tree_fini(&policy);
    return buffer;
}

static void
queue_references_cb(const struct definition *d, struct references *r)
{
    char target[STORED_NAME_BYTES + 1];
    refer(r, "", d->owner != NULL ? d->owner->key : "");
    refer(r, "", dead_target_of(d->node, target));
    size_t count = r->count;
    refer_argument(r, d, "x-dead-letter-exchange", true);
    if (r->count == count)
        refer_argument(r, d, "x-dead-letter-routing-key", false);
}

static void
topic_references_cb(const struct definition *d, struct references *r)
{
    refer_argument(r, d, "alternate-exchange", true);
}

static void
binding_references_cb(const struct definition *d, struct references *r)
{
    refer_original(r, d->node, json_tree_get(d->node, "source"), true);
    refer_original(r, d->node, json_tree_get(d->node, "destination"),
                   strcmp(json_tree_get(d->node, "destination_type")->text, "exchange") == 0);
}

static void
subscription_references_cb(const struct definition *d, struct references *r)
{
    refer(r, TOPIC_NAME_PREFIX, d->parent);
    refer(r, "", d->node->key);
    refer(r, "", json_tree_get(d->node, "fallback")->text);
}

static void
schedule_references_cb(const struct definition *d, struct references *r)
{
    refer(r, "", d->parent);
}

const struct file_section FILE_SECTIONS[] = {
    {"keys", "key", STAGE_KEYS, .has_secrets = true},
    {"topics", "topic", STAGE_TOPICS, .is_deleted_first = true,
     .references_cb = topic_references_cb},
    {"queues", "queue", STAGE_QUEUES, .is_deleted_first = true,
     .references_cb = queue_references_cb},
    {"subscriptions", "subscription", STAGE_SUBSCRIPTIONS, .has_parents = true,
     .references_cb = subscription_references_cb},
    {"bindings", "binding", STAGE_NEW_SUBSCRIPTIONS, .is_optional = true, .is_list = true,
     .references_cb = binding_references_cb},
    {"schedules", "schedule", STAGE_SCHEDULES, .has_parents = true,
     .references_cb = schedule_references_cb},
    {"vhosts", "vhost", STAGE_HOSTS, .is_optional = true},
    {"policies", "policy", STAGE_POLICIES, .has_parents = true, .is_optional = true},
    {"operator_policies", "operator policy", STAGE_POLICIES, .has_parents = true,
     .is_optional = true},
    {.name = NULL},
};

struct references
definition_references(const struct definition *d)
{
    struct references r = {.count = 0};
    if (d->section->references_cb != NULL)
        d->section->references_cb(d, &r);
    return r;
}

/* --- Lookups --- */

static const struct json_node *
member_or_null(const struct json_node *object, const char *key)
{
    return json_tree_has(object, key) ? json_tree_get(object, key) : NULL;
}

const struct json_node *
definitions_find(const struct definitions *file, const struct definition *d)
{
    const struct json_node *group = json_tree_get(&file->root, d->section->name);
    if (group->type == JSON_ARRAY) /* Only the array's own objects have no name. */
        return d->node->key[0] == '\0' ? d->node : NULL;
    return member_or_null(d->section->has_parents ? json_tree_get(group, d->parent) : group,
                          d->node->key);
}

struct definition *
definitions_find_item(const struct definitions *file, const char *section, const char *name)
{
    const struct file_section *s = FILE_SECTIONS;
    while (strcmp(s->name, section) != 0)
        s++;
    for (size_t low = 0, high = file->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        struct definition *d = &file->items[middle];
        int order = d->section != s ? (int)(d->section - s) : strcmp(d->node->key, name);
        if (order == 0)
            return d;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* Returns the dedicated queue whose dead-letter queue has this name, or NULL. */
static const struct json_node *
find_owner(const struct json_node *queues, const char *name)
{
    const char *suffix = strrchr(name, '.');
    char owner[STORED_NAME_BYTES];
    if (suffix == NULL || strcmp(suffix, DLQ_SUFFIX) != 0)
        return NULL;
    (void)snprintf(owner, sizeof owner, "%.*s", (int)(suffix - name), name);
    const struct json_node *q = json_tree_get(queues, owner);
    return json_tree_get(q, "dedicated")->type == JSON_TRUE ? q : NULL;
}

const struct json_node *
definitions_find_queue(const struct definitions *file, const char *stored)
{
    const struct json_node *queues = json_tree_get(&file->root, "queues");
    if (name_is_topic(slice_from_text(stored)))
        return member_or_null(json_tree_get(&file->root, "topics"), name_plain_text(stored));
    const struct json_node *owner = find_owner(queues, stored);
    return owner != NULL ? owner : member_or_null(queues, stored);
}

bool
definitions_mention(const struct definitions *file, const char *stored)
{
    for (size_t i = 0; i < file->count; i++) {
        const struct references r = definition_references(&file->items[i]);
        for (size_t n = 0; n < r.count; n++)
            if (strcmp(r.names[n], stored) == 0)
                return true;
    }
    return definitions_find_queue(file, stored) != NULL;
}

/* The bindings between the same two ends are neighbours, because their ids begin with these ends. */
void
definitions_note_subscribers(struct definitions *live)
{
    struct references last = {};
    for (const struct definition *d = live->items; d < live->items + live->count; d++) {
        const bool is_binding = d->section->references_cb == binding_references_cb;
        if (!is_binding && d->section->references_cb != subscription_references_cb)
            continue;
        struct definition full = *d;
        full.node = is_binding ? json_tree_get(d->node, "definition") : d->node;
        const struct references r = definition_references(&full);
        const char *from = r.names[0], *to = r.names[r.count > 1];
        if (strcmp(from, last.names[0]) == 0 && strcmp(to, last.names[last.count > 1]) == 0)
            continue;
        last = r;
        struct definition *topic = definitions_find_item(live, "topics", name_plain_text(from));
        const struct definition *queue = definitions_find_item(live, "queues", to);
        if (topic != NULL && !(is_binding && queue != NULL && queue->is_pruned))
            bytes_put(&topic->subscribers, to, strlen(to) + 1);
    }
}

enum stage
definition_stage(const struct definitions *file, const struct definition *d, bool is_new)
{
    const struct json_node *queues = json_tree_get(&file->root, "queues");
    enum stage stage = d->section->stage;
    char target[STORED_NAME_BYTES + 1];
    if (stage != STAGE_QUEUES)
        return stage == STAGE_SUBSCRIPTIONS && is_new ? STAGE_NEW_SUBSCRIPTIONS : stage;
    for (const char *name = d->node->key; stage < STAGE_CYCLES; stage++) {
        const struct json_node *owner = find_owner(queues, name);
        name = owner != NULL ? owner->key : dead_target_of(json_tree_get(queues, name), target);
        if (name[0] == '\0')
            break;
    }
    return stage;
}

/* Returns true if d is a dedicated queue, and the file defines its NAME.dlq. */
static bool
has_dlq_item(const struct definitions *file, const struct definition *d)
{
    const struct json_node *queues = json_tree_get(&file->root, "queues");
    char name[STORED_NAME_BYTES + sizeof DLQ_SUFFIX];
    (void)snprintf(name, sizeof name, "%s" DLQ_SUFFIX, d->node->key);
    return json_tree_has(queues, name) && find_owner(queues, name) == d->node;
}

/* --- Parsing --- */

static bool
fail(struct json_tree_error *error, const struct json_node *node, const char *rule)
{
    error->line = node->line;
    (void)snprintf(error->text, sizeof error->text, "%.*s%s%s",
                   (int)utf8_prefix(slice_from_text(node->key), 128).size, node->key,
                   node->key[0] != '\0' ? ": " : "", rule);
    return false;
}

/* Checks that the node and its members are objects. A list may also be an array. */
static bool
check_objects(const struct json_node *node, bool is_list, struct json_tree_error *error)
{
    const struct json_node *wrong =
        node->type == JSON_OBJECT || (is_list && node->type == JSON_ARRAY) ? NULL : node;
    for (uint32_t i = 0; wrong == NULL && i < node->count; i++)
        if (node->children[i].type != JSON_OBJECT)
            wrong = &node->children[i];
    return wrong == NULL || fail(error, wrong, "the value must be an object, such as {}");
}

static bool
check_section(const struct json_node *node, struct json_tree_error *error)
{
    struct bytes rule = {0};
    const struct file_section *s = FILE_SECTIONS;
    for (; s->name != NULL && strcmp(s->name, node->key) != 0; s++)
        bytes_printf(&rule, "%s %s", s == FILE_SECTIONS ? "unknown section: the sections are" : ",",
                     s->name);
    bytes_put_u8(&rule, 0);
    bool is_valid = s->name != NULL ? check_objects(node, s->is_list, error)
                                    : fail(error, node, (const char *)rule.data);
    for (uint32_t i = 0; is_valid && s->has_parents && i < node->count; i++)
        is_valid = check_objects(&node->children[i], false, error);
    bytes_fini(&rule);
    return is_valid;
}

static void
add_group(struct bytes *items, const struct file_section *s, const struct json_node *group)
{
    for (uint32_t i = 0; i < group->count; i++) {
        const struct definition d = {s, s->has_parents ? group->key : "", &group->children[i],
                                     .owner = find_owner(group, group->children[i].key),
                                     .is_first = i == 0};
        bytes_put(items, &d, sizeof d);
    }
}

bool
definitions_parse(struct slice text, struct definitions *file, struct json_tree_error *ret_error)
{
    struct bytes items = {0};
    if (json_tree_parse(text, DEFINITIONS_VALUES_MAX, &file->root, ret_error) != ST_OK)
        return false;
    if (file->root.type != JSON_OBJECT)
        return fail(ret_error, &file->root, "the file must contain a JSON object");
    if (!definitions_convert_rabbitmq(file, ret_error))
        return false;
    for (uint32_t i = 0; i < file->root.count; i++)
        if (!check_section(&file->root.children[i], ret_error))
            return false;
    for (const struct file_section *s = FILE_SECTIONS; s->name != NULL; s++) {
        const struct json_node *section = json_tree_get(&file->root, s->name);
        for (uint32_t i = 0; i < (s->has_parents ? section->count : 1); i++)
            add_group(&items, s, s->has_parents ? &section->children[i] : section);
    }
    file->items = (void *)items.data;
    file->count = items.size / sizeof *file->items;
    return true;
}

void
definitions_fini(struct definitions *file)
{
    for (size_t i = 0; i < file->count; i++) {
        mem_free_secret(file->items[i].secret);
        mem_free(file->items[i].id);
        bytes_fini(&file->items[i].partial);
        bytes_fini(&file->items[i].subscribers);
    }
    bytes_fini(&file->skipped);
    mem_free(file->items);
    json_tree_fini(&file->root);
}

/* --- Output --- */

void
definition_put_path(const struct definition *d, struct bytes *out)
{
    if (d->section->is_list && d->node->key[0] == '\0')
        bytes_printf(out, "%s.%s -> %s", d->section->name, json_tree_get(d->node, "source")->text,
                     json_tree_get(d->node, "destination")->text);
    else
        bytes_printf(out, "%s.%s%s%s", d->section->name, d->parent,
                     d->section->has_parents ? "." : "", d->node->key);
}

static void
put_planned(const struct definitions *file, const struct definition *d, struct json_writer *w)
{
    const struct references r = definition_references(d);
    json_object_begin(w, "planned");
    for (size_t i = 0; i < r.count; i++) {
        const struct json_node *q = definitions_find_queue(file, r.names[i]);
        if (q != NULL && strcmp(q->key, name_plain_text(r.names[i])) == 0)
            json_put_tree(w, r.names[i], q);
        else if (q != NULL)
            json_put_raw(w, r.names[i], slice_from_text("null"));
    }
    json_object_end(w);
}

void
definition_put_item(const struct definitions *file,
                    const struct definition *d,
                    struct json_writer *w)
{
    json_object_begin(w, NULL);
    json_put_string(w, "section", d->section->name);
    json_put_string(w, "parent", d->parent);
    json_put_string(w, "name", d->section->is_list ? "" : d->node->key);
    if (d->is_first)
        json_put_bool(w, "first", true);
    if (d->secret != NULL)
        json_put_string(w, "secret", d->secret);
    if (d->is_reinstated)
        json_put_bool(w, "reinstate", true);
    if (file != NULL) {
        json_put_tree(w, "definition", d->node);
        put_planned(file, d, w);
        if (has_dlq_item(file, d))
            json_put_bool(w, "dlq", true);
        if (file->is_foreign)
            json_put_bool(w, "foreign", true);
        if (file->is_startup)
            json_put_bool(w, "startup", true);
        if (d->flag != NULL)
            json_put_bool(w, d->flag, true);
    } else if (d->section->is_list) {
        json_put_tree(w, "exported", json_tree_get(d->node, "definition"));
    } else if (d->subscribers.size > 0) {
        const char *names = (const char *)d->subscribers.data;
        json_array_begin(w, "subscribers");
        for (size_t at = 0; at < d->subscribers.size; at += strlen(names + at) + 1)
            json_put_string(w, NULL, names + at);
        json_array_end(w);
    }
    json_object_end(w);
}
