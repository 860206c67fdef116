/* Reads the members of a definition, and reports its changes. */
#include "admin/commands/definitions/item.h"

#include "base/mem.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define SHOWN_BYTES LIMIT_ACCESS_RULES_BYTES /* A change shows this much of a value. */

bool
item_is_exported(const struct queue *q)
{
    return !name_is_reserved(slice_from_text(q->name)) && !q->is_transient &&
           q->fence.phase != FENCE_MOVED;
}

void
item_row_begin(struct page *p, const char *parent, struct slice name, bool is_removable)
{
    json_object_begin(&p->w, NULL);
    json_put_string(&p->w, "parent", parent);
    json_put_text(&p->w, "name", name);
    json_put_bool(&p->w, "removable", is_removable);
}

void
item_put_fields(struct json_writer *w, const struct field *fields)
{
    for (const struct field *f = fields; f->name != NULL; f++)
        if (f->value.size > 0)
            json_put_text(w, f->name, f->value);
}

const struct json_node *
item_at(struct item *item, const char *member, const char *inner)
{
    const struct json_node *node = item->definition;
    item->path[0] = member;
    item->path[1] = inner;
    for (size_t i = 0; i < 2 && item->path[i] != NULL; i++)
        node = json_tree_get(node, item->path[i]);
    return node;
}

bool
item_fail(struct item *item, enum control_exit exit, const char *format, ...)
{
    char text[OPTIONS_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    command_fail(item->command, exit, "%s", text);
    return false;
}

bool
item_check_code(struct item *item, unsigned code)
{
    if (code != 0)
        command_fail_code(item->command, code);
    return code == 0;
}

bool
item_check_open(struct item *item, const struct queue *q)
{
    return q == NULL || !command_refuse_frozen(item->command, q);
}

bool
item_has_messages(const struct item *item, const struct queue *q)
{
    return q->counts.messages + queue_lag(item->state, q) > 0 ||
           senders_count_delayed_quickly(item->state, q) > 0;
}

bool
item_check_delayed(struct item *item, uint64_t count, const char *noun, const char *command)
{
    return count == 0 ||
           item_fail(item, EXIT_REFUSED,
                     "--prune cannot delete the %s, because %" PRIu64 " message%s in a delayed "
                     "exchange or delay queue may need it: keep it in the file, or use '%s'",
                     noun, count, plural(count), command);
}

/* --- Members --- */

/* Returns true if the option describes the object itself, and not its name or how to create it.
 * Attributes are an object, which their section reads. */
static bool
is_member(const struct command_def *def, enum option_id id, struct parameter *ret_option)
{
    return id != OPTION_QUEUE && id != OPTION_TOPIC && id != OPTION_VHOST && id != OPTION_FROM &&
           id != OPTION_FORCE && id != OPTION_ATTRIBUTE && id != OPTION_ATTRIBUTES &&
           command_option(def, id, SCOPE_SERVER, ret_option);
}

static bool
fail_unknown(struct item *item, const struct command_def *def, const char *const *others)
{
    struct bytes names = {0};
    for (enum option_id id = 0; id < OPTION_IDS; id++)
        if (is_member(def, id, NULL))
            bytes_printf(&names, ", %s", option_info(id)->name);
    for (; *others != NULL; others++)
        bytes_printf(&names, ", %.*s", (int)strcspn(*others, "{?*"), *others);
    bytes_put_u8(&names, 0);
    (void)item_fail(item, EXIT_USAGE, "unknown member: the members are%s",
                    (const char *)names.data + 1);
    bytes_fini(&names);
    return false;
}

static bool
check_scalar(struct item *item, const struct json_node *node)
{
    bool is_boolean = node->type == JSON_TRUE || node->type == JSON_FALSE;
    return node->type == JSON_STRING || node->type == JSON_NUMBER ||
           item_fail(item, EXIT_USAGE, "the value must be a string or a number%s",
                     is_boolean ? ": for true or false, write \"yes\" or \"no\"" : "");
}

static bool
check_type(struct item *item, const struct json_node *m, char suffix)
{
    if (suffix == '\0')
        return check_scalar(item, m);
    if (suffix == '?')
        return m->type == JSON_TRUE || m->type == JSON_FALSE ||
               item_fail(item, EXIT_USAGE, "the value must be true or false");
    if (m->type != JSON_OBJECT)
        return item_fail(item, EXIT_USAGE, "the value must be an object");
    for (uint32_t i = 0; suffix != '*' && i < m->count; i++)
        if (!check_scalar(item, item_at(item, m->key, m->children[i].key)))
            return false;
    return true;
}

static bool
read_member(struct item *item,
            const struct command_def *def,
            const char *const *others,
            const struct json_node *m)
{
    for (const char *const *other = others; *other != NULL; other++) {
        size_t size = strcspn(*other, "{?*");
        if (slice_equal_text(slice_of(*other, size), m->key))
            return check_type(item, m, (*other)[size]);
    }
    const struct parameter *known = option_find(slice_from_text(m->key), SCOPE_SERVER);
    struct parameter option;
    if (known == NULL || !is_member(def, known->id, &option))
        return fail_unknown(item, def, others);
    char error[OPTIONS_ERROR_BYTES], flag[64];
    char *words[] = {flag, m->text};
    size_t count;
    (void)snprintf(flag, sizeof flag, "--%s", option.name);
    return check_scalar(item, m) &&
           ((parameter_check(&option, m->text, error) &&
             options_read(&item->command->options, SCOPE_SERVER, 2, words, words, &count, error)) ||
            item_fail(item, EXIT_USAGE, "%s", error + strspn(error, "-")));
}

bool
item_read(struct item *item, const char *noun, const char *verb, const char *const *others)
{
    const struct command_def *def = command_def_find(noun, verb);
    struct command *command = item->command;
    command->argv[command->argc++] = mem_copy_text(noun);
    command->argv[command->argc++] = mem_copy_text(verb);
    command->args[command->arg_count++] = command->argv[command->argc++] =
        mem_copy_text(item->name);
    for (uint32_t i = 0; i < item->definition->count; i++)
        if (!read_member(item, def, others, item_at(item, item->definition->children[i].key, NULL)))
            return false;
    (void)item_at(item, NULL, NULL);
    for (const struct parameter *p = def->parameters; p->kind != PARAMETER_END; p++)
        if (p->kind == PARAMETER_OPTION && p->is_required && is_member(def, p->id, NULL) &&
            !command->options.given[p->id])
            return item_fail(item, EXIT_USAGE, "the member \"%s\" is required",
                             option_info(p->id)->name);
    return true;
}

void
item_set_argument(struct item *item, const struct json_node *member)
{
    struct command *command = item->command;
    struct bytes word = {0};
    bytes_printf(&word, "%s=%s", member->key, member->text);
    bytes_put_u8(&word, 0);
    if (command->arg_count == 2)
        mem_free(command->argv[--command->argc]);
    command->args[1] = command->argv[command->argc++] = (char *)word.data;
    command->arg_count = 2;
}

/* --- Changes --- */

void
item_compare(
    struct item *item, const char *group, const char *member, struct slice from, struct slice to)
{
    if (slice_equal(from, to))
        return;
    item->is_changed = true;
    json_object_begin(item->w, NULL);
    if (group != NULL)
        json_put_string(item->w, "group", group);
    json_put_string(item->w, "member", member);
    if (!item->is_new)
        json_put_text(item->w, "from", utf8_prefix(from, SHOWN_BYTES));
    json_put_text(item->w, "to", utf8_prefix(to, SHOWN_BYTES));
    json_object_end(item->w);
}

void
item_compare_fields(struct item *item, const struct field *from, const struct field *to)
{
    for (size_t i = 0; to[i].name != NULL; i++)
        item_compare(item, NULL, to[i].name, from[i].value, to[i].value);
}

uint32_t
item_tally(struct item *item, enum tally_id id, uint32_t count)
{
    return item->is_dry_run ? item->tally[id] += count : count;
}
