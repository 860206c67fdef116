/* Implements `definitions export`, `diff` and `apply` (decision "definitions").
 *
 * diff and apply first let the leader check every definition and every deletion in a dry run. If
 * that finds no error, apply stores what differs, and then deletes. Each object changes on its own,
 * so a repeated command completes an interrupted one. */
#include "base/limits.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "base/user/secret.h"
#include "ctl/cli/handlers.h"
#include "ctl/commands/definitions/definitions_rabbitmq.h"
#include "ctl/commands/definitions/definitions_remote.h"
#include "ctl/commands/definitions/export_rabbitmq.h"
#include "ctl/transport/access_key.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#define ERRORS_MAX        20
#define SECRET_FILE_BYTES 65536

struct run {
    const struct options *o;
    const char *path;
    bool is_diff;
    struct definitions_remote remote;
    struct definitions file;
    struct definitions live; /* The outline of the cluster. The selected objects are deleted. */
    bool has_operator;       /* True if the file leaves a usable key with admin on all names. */
    bool has_changed_keys;
    bool has_changed_policies;
    bool has_withheld_policies;
    bool has_new_queues; /* True if the file creates a queue or topic. */
    bool may_delete;     /* True if a change may delete messages. */
    enum ctl_exit code;  /* The exit code of the first error. */
    size_t error_count;
    size_t change_count;
    struct bytes report; /* The changes as text, or as JSON with --json. */
    struct json_writer w;
};

static bool
is_true(const struct json_node *object, const char *key)
{
    return json_tree_get(object, key)->type == JSON_TRUE;
}

/* --- Reports --- */

/* Prints an error about an object. `path` is NULL or lists the members that lead to the value. */
static void fail_at(struct run *r,
                    const struct definition *d,
                    const struct json_node *path,
                    enum ctl_exit code,
                    const char *format,
                    ...) PRINTF_LIKE(5, 6);

static void
fail_at(struct run *r,
        const struct definition *d,
        const struct json_node *path,
        enum ctl_exit code,
        const char *format,
        ...)
{
    const struct json_node *node = definitions_find(&r->file, d);
    char rule[1024], line[16] = "";
    struct bytes where = {0}, shown = {0};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(rule, sizeof rule, format, args);
    va_end(args);
    definition_put_path(d, &where);
    for (uint32_t i = 0; node != NULL && path != NULL && i < path->count; i++) {
        bytes_printf(&where, ".%s", path->children[i].text);
        if (json_tree_has(node, path->children[i].text))
            node = json_tree_get(node, path->children[i].text);
    }
    if (node != NULL && !r->file.is_foreign)
        (void)snprintf(line, sizeof line, ":%u", node->line);
    printable_put_inline(&shown, utf8_prefix(slice_of(where.data, where.size), 400));
    if (r->error_count++ < ERRORS_MAX)
        (void)ctl_fail(r->o, code, "%s%s: %.*s: %s", r->path, line, (int)shown.size,
                       (const char *)shown.data, rule);
    if (r->code == CTL_DONE)
        r->code = code;
    bytes_fini(&where);
    bytes_fini(&shown);
}

static void
put_value(struct bytes *out, const char *before, const struct json_node *value)
{
    bytes_put_text(out, before);
    printable_put_inline(out, slice_from_text(value->text[0] != '\0' ? value->text : "(not set)"));
}

static void
report_change(struct run *r, const struct definition *d, const struct json_node *result)
{
    const struct json_node *changes = json_tree_get(result, "changes");
    const char *action =
        json_tree_has(result, "action") ? json_tree_get(result, "action")->text : "delete";
    const char *name = d->id != NULL ? d->id : d->node->key;
    r->change_count++;
    if (r->o->is_json) {
        json_object_begin(&r->w, NULL);
        json_put_string(&r->w, "action", action);
        json_put_string(&r->w, "kind", d->section->noun);
        if (d->section->has_parents)
            json_put_string(&r->w, "of", d->parent);
        json_put_string(&r->w, "name", name);
        json_put_tree(&r->w, "members", changes);
        json_object_end(&r->w);
        return;
    }
    bytes_printf(&r->report, "%s %s ", action, d->section->noun);
    printable_put_inline(&r->report, slice_from_text(name));
    bytes_printf(&r->report, "%s%s\n", d->section->has_parents ? " of " : "", d->parent);
    for (uint32_t i = 0; i < changes->count; i++) {
        const struct json_node *c = &changes->children[i];
        bytes_printf(&r->report, "  %s", json_tree_get(c, "group")->text);
        put_value(&r->report, json_tree_has(c, "group") ? "." : "", json_tree_get(c, "member"));
        if (json_tree_has(c, "from"))
            put_value(&r->report, ": ", json_tree_get(c, "from"));
        put_value(&r->report, json_tree_has(c, "from") ? " -> " : ": ", json_tree_get(c, "to"));
        bytes_put_u8(&r->report, '\n');
    }
}

/* Reports the policies that the run has stored only in part. */
static void
report_unfinished(struct run *r)
{
    for (struct definition *d = r->file.items; d < r->file.items + r->file.count; d++) {
        struct json_tree_error error;
        struct json_node result = {.count = 0};
        if (d->partial.size > 0 && !d->is_reported &&
            json_tree_parse(slice_of(d->partial.data, d->partial.size), DEFINITIONS_VALUES_MAX,
                            &result, &error) == ST_OK)
            report_change(r, d, &result);
        json_tree_fini(&result);
    }
}

struct skip {
    bool affects_messages;
    struct slice parts[3]; /* The kind, the name and the reason. */
};

/* Reads the skip at *at, and advances that offset. Returns false at the end. */
static bool
next_skip(const struct run *r, size_t *at, struct skip *ret_skip)
{
    if (*at == r->file.skipped.size)
        return false;
    ret_skip->affects_messages = r->file.skipped.data[(*at)++] == SKIP_AFFECTS_MESSAGES;
    for (size_t i = 0; i < sizeof ret_skip->parts / sizeof ret_skip->parts[0]; i++) {
        ret_skip->parts[i] = slice_from_text((const char *)r->file.skipped.data + *at);
        *at += ret_skip->parts[i].size + 1;
    }
    return true;
}

/* server/definitions.c recognizes such a line by its first word. */
static void
describe_skip(struct bytes *out, const struct skip *skip)
{
    static const char *const before[] = {"skip ", " ", ": "};
    for (size_t i = 0; i < sizeof before / sizeof before[0]; i++) {
        bytes_put_text(out, before[i]);
        printable_put_inline(out, skip->parts[i]);
    }
    bytes_put_text(out, skip->affects_messages ? " (affects messages)" : "");
}

static void
report_skipped(struct run *r)
{
    struct skip skip;
    for (size_t at = 0; next_skip(r, &at, &skip);) {
        if (!r->o->is_json) {
            describe_skip(&r->report, &skip);
            bytes_put_u8(&r->report, '\n');
            continue;
        }
        json_object_begin(&r->w, NULL);
        json_put_text(&r->w, "kind", skip.parts[0]);
        json_put_text(&r->w, "name", skip.parts[1]);
        json_put_text(&r->w, "reason", skip.parts[2]);
        json_put_bool(&r->w, "affects_messages", skip.affects_messages);
        json_object_end(&r->w);
    }
}

/* Refuses an apply whose skips affect messages, unless the operator has accepted them. */
static void
check_skips(struct run *r)
{
    struct skip skip;
    size_t count = r->file.serious_skips;
    if (r->code != CTL_DONE || count == 0 || r->o->skips_unsupported)
        return;
    if (r->is_diff) {
        ctl_note(r->o, "apply needs --skip-unsupported for the skips that affect messages");
        return;
    }
    for (size_t at = 0; r->error_count < ERRORS_MAX && next_skip(r, &at, &skip);) {
        struct bytes line = {0};
        if (!skip.affects_messages)
            continue;
        describe_skip(&line, &skip);
        ctl_note(r->o, "%.*s", (int)line.size, (const char *)line.data);
        r->error_count++;
        bytes_fini(&line);
    }
    r->code = ctl_fail(r->o, CTL_REFUSED,
                       "%s: %zu skip%s would change what happens to messages: review the output of "
                       "'definitions diff', and correct the file or add --skip-unsupported",
                       r->path, count, plural(count));
}

static void
print_report(struct run *r)
{
    if (r->o->is_json && (r->file.is_foreign || r->file.is_startup)) {
        json_array_end(&r->w);
        json_array_begin(&r->w, "skipped");
    }
    report_skipped(r);
    if (r->o->is_json) {
        json_array_end(&r->w);
        if (r->code != CTL_DONE) {
            json_put_string(&r->w, "error", r->o->state->error);
            json_put_u64(&r->w, "exit", r->code);
        }
        json_object_end(&r->w);
    } else if (r->change_count == 0) {
        bytes_put_text(&r->report, "no changes");
    } else {
        bytes_printf(&r->report, "%zu change%s %s", r->change_count, plural(r->change_count),
                     r->is_diff ? "to apply" : "applied");
    }
    ctl_reply(r->o, slice_of(r->report.data, r->report.size),
              slice_of(r->report.data, r->report.size));
}

/* --- Reading the file --- */

/* Accepts a bare secret, or any form of --key-file for the same key. The leader judges the secret,
 * because only it knows whether the key already has it. */
static void
take_secret(struct run *r, struct definition *d, struct slice contents)
{
    struct admin_key key;
    struct slice text = secret_unwrap(contents);
    bool has_id = admin_key_parse(contents, &key);
    /* A bare secret may contain a colon, unless it then looks like another key of the file. */
    if (has_id && slice_begins_with(text, key.id) && text.data[strlen(key.id)] == ':' &&
        !slice_contains(contents, slice_from_text("HOLDFAST_ACCESS_KEY=")) &&
        definitions_find_item(&r->file, "keys", key.id) == NULL)
        has_id = false;
    if (has_id)
        text = slice_from_text(key.secret);
    if (has_id && strcmp(key.id, d->node->key) != 0)
        fail_at(r, d, NULL, CTL_USAGE,
                "the secret has the form ID:SECRET, but with the id of another key");
    else if (text.size == 0 || !utf8_is_valid(text))
        fail_at(r, d, NULL, CTL_USAGE, "the secret is empty or is not text");
    else
        d->secret = memcpy(mem_calloc(1, text.size + 1), text.data, text.size);
    explicit_bzero(&key, sizeof key);
}

/* A relative path starts at the directory of the definitions file. */
static void
read_secret_file(struct run *r, struct definition *d, const char *name)
{
    const char *slash = name[0] == '/' ? NULL : strrchr(r->path, '/');
    struct bytes path = {0}, text = {.is_secret = true};
    bytes_printf(&path, "%.*s%s%c", slash != NULL ? (int)(slash + 1 - r->path) : 0, r->path, name,
                 0);
    enum status st = text_file_read((const char *)path.data, SECRET_FILE_BYTES, &text);
    if (st == ST_OK)
        take_secret(r, d, slice_of(text.data, text.size));
    else /* The directory that precedes a relative name is no sign that the name is a path. */
        fail_at(r, d, NULL, CTL_USAGE, "cannot read the secret-file %s: %s",
                st == ST_IO && errno != EACCES ? secret_shown_path(name) : (const char *)path.data,
                text_file_error(st));
    bytes_fini(&path);
    bytes_fini(&text);
}

static void
read_secret(struct run *r, struct definition *d)
{
    bool has_file = json_tree_has(d->node, "secret-file"),
         has_variable = json_tree_has(d->node, "secret-env");
    const char *variable = json_tree_get(d->node, "secret-env")->text;
    const char *value = getenv(variable);
    if (has_file && has_variable)
        fail_at(r, d, NULL, CTL_USAGE, "use either secret-file or secret-env");
    else if (has_file)
        read_secret_file(r, d, json_tree_get(d->node, "secret-file")->text);
    else if (has_variable && r->is_diff && (value == NULL || value[0] == '\0'))
        ctl_note(r->o, "keys.%s: the secret was not compared, because the variable %s has no value",
                 d->node->key, secret_shown_variable(variable));
    else if (has_variable && value == NULL)
        fail_at(r, d, NULL, CTL_USAGE, "the variable %s of secret-env is not set",
                secret_shown_variable(variable));
    else if (has_variable)
        take_secret(r, d, slice_from_text(value));
    struct slice names = slice_from_text(r->o->reinstate != NULL ? r->o->reinstate : "");
    while (names.size > 0)
        d->is_reinstated |= slice_equal_text(split_next(&names, ','), d->node->key);
}

static void
read_file(struct run *r)
{
    struct bytes text = {0};
    struct json_tree_error error;
    enum status st = text_file_read(strcmp(r->path, "-") == 0 ? "/dev/stdin" : r->path,
                                    DEFINITIONS_MAX_BYTES, &text);
    if (st != ST_OK)
        r->code = ctl_fail(r->o, st == ST_IO && errno == ENOENT ? CTL_NOT_FOUND : CTL_USAGE,
                           "%s: %s", r->path, text_file_error(st));
    else if (!definitions_parse(slice_of(text.data, text.size), &r->file, &error))
        r->code = ctl_fail(r->o, CTL_USAGE, "%s:%u: %s", r->path, error.line, error.text);
    else if (r->file.is_foreign && r->o->is_prune)
        r->code = ctl_fail(r->o, CTL_USAGE,
                           "%s: --prune would delete the access keys, which a file from RabbitMQ "
                           "lacks: apply it without --prune, and edit a new export",
                           r->path);
    bytes_fini(&text);
    for (size_t i = 0; i < r->file.count; i++) {
        r->file.items[i].is_selected = true;
        if (r->file.items[i].section->has_secrets)
            read_secret(r, &r->file.items[i]);
    }
    r->file.is_startup = r->o->is_startup;
}

/* --- Passes --- */

/* Lists what the dry run of a foreign object has found to be unsupported. Returns true if that is the
 * whole object. A conflict with the cluster or a missing permission remains an error. */
static bool
skip_unsupported(struct run *r, struct definition *d, const struct json_node *result)
{
    const struct json_node *failure = json_tree_get(result, "failure");
    const struct references refs = definition_references(d);
    const struct json_node *entry =
        json_tree_has(d->node, "declaration") ? json_tree_get(d->node, "declaration") : d->node;
    bool is_exchange = d->section->stage == STAGE_TOPICS, is_user = d->section->has_secrets;
    long code = strtol(json_tree_get(failure, "exit")->text, NULL, 10);
    const char *reason = code == CTL_USAGE ? json_tree_get(failure, "error")->text : NULL;
    if (code == CTL_NOT_FOUND)
        reason = "its source or destination is missing (RabbitMQ exports no internal exchanges)";
    for (size_t i = 0; d->section->is_list && i < refs.count; i++) {
        const char *name = name_plain_text(refs.names[i]);
        const struct definition *end =
            definitions_find_item(&r->file, name != refs.names[i] ? "topics" : "queues", name);
        if (end != NULL && end->is_excluded)
            reason = "its source or destination is skipped";
    }
    d->is_excluded = reason != NULL;
    /* RabbitMQ's exchanges for logs and traces matter only through their bindings. */
    bool is_own =
        is_exchange &&
        slice_begins_with(slice_from_text(json_tree_get(entry, "name")->text), "amq.rabbitmq.");
    if (d->is_excluded)
        definitions_skip(&r->file, is_own || is_user ? SKIP_IS_HARMLESS : SKIP_AFFECTS_MESSAGES,
                         is_exchange ? "exchange"
                         : is_user   ? "user"
                                     : d->section->noun,
                         entry, reason);
    else if (json_tree_has(result, "ignored"))
        definitions_skip(&r->file,
                         is_true(result, "affects_messages") ? SKIP_AFFECTS_MESSAGES
                                                             : SKIP_IS_HARMLESS,
                         is_exchange ? "arguments of exchange" : "arguments of queue", entry,
                         json_tree_get(result, "ignored")->text);
    return d->is_excluded;
}

/* Skips a change that may delete messages or undo a revocation. Nobody confirms it at a node's
 * start, and that node's file may be older than the last apply. */
static void
withhold(struct run *r, struct definition *d, const char *warning)
{
    bytes_printf(&r->file.skipped,
                 "%c%s%c%s%s%s%c%s: only 'definitions apply' makes such a change%c",
                 SKIP_IS_HARMLESS, d->section->noun, 0, d->node->key,
                 d->section->has_parents ? " of " : "", d->parent, 0, warning, 0);
    d->is_withheld = true;
    r->has_withheld_policies |= d->section->stage == STAGE_POLICIES;
}

/* Names the object in each line, because the notes of many objects follow each other. */
static void
print_notes(const struct run *r, const struct definition *d, struct slice notes)
{
    while (notes.size > 0) {
        const struct slice line = split_next(&notes, '\n');
        ctl_note(r->o, "%s.%s: %.*s", d->section->name, d->node->key, (int)line.size,
                 (const char *)line.data);
    }
}

static bool
result_cb(const struct definitions_pass *pass, struct definition *d, const struct json_node *result)
{
    struct run *r = pass->ctx;
    const struct json_node *failure = json_tree_get(result, "failure");
    if (pass->file->is_foreign && pass->is_dry_run && skip_unsupported(r, d, result))
        return true;
    if (d->id == NULL && json_tree_has(result, "id"))
        d->id = mem_copy_text(json_tree_get(result, "id")->text);
    if (failure->type == JSON_OBJECT) {
        long code = strtol(json_tree_get(failure, "exit")->text, NULL, 10);
        fail_at(r, d, json_tree_get(result, "path"), code != 0 ? (enum ctl_exit)code : CTL_FAILED,
                "%s", json_tree_get(failure, "error")->text);
        return pass->is_dry_run && r->error_count < ERRORS_MAX;
    }
    const char *unless = json_tree_get(result, "unless")->text;
    if (json_tree_has(result, "refusal") && !r->o->is_startup &&
        !definitions_mention(&r->file, unless)) {
        fail_at(r, d, NULL, CTL_REFUSED, "%s", json_tree_get(result, "refusal")->text);
        return r->error_count < ERRORS_MAX;
    }
    d->is_unfinished = is_true(result, "unfinished");
    if (pass->is_dry_run)
        print_notes(r, d, slice_from_text(json_tree_get(result, "note")->text));
    /* The leader also withholds a key that was revoked after the dry run. */
    if ((pass->is_dry_run || d->section->has_secrets) && json_tree_has(result, "warning")) {
        if (r->o->is_startup) {
            withhold(r, d, json_tree_get(result, "warning")->text);
            return true;
        }
        r->may_delete = true;
        ctl_note(r->o, "%s.%s: %s", d->section->name, d->node->key,
                 json_tree_get(result, "warning")->text);
    }
    r->has_operator |= is_true(result, "operator");
    /* A binding or schedule that the dry run has found can have gone with its queue or topic. */
    if (!json_tree_has(result, "action") && !(pass->is_deletion && d->is_changed))
        return true;
    d->is_changed = true;
    if (pass->is_dry_run && !pass->is_deletion) {
        d->is_new = strcmp(json_tree_get(result, "action")->text, "create") == 0;
        d->stage = definition_stage(&r->file, d, d->is_new);
        r->has_new_queues |=
            d->is_new && (d->section->stage == STAGE_QUEUES || d->section->stage == STAGE_TOPICS);
    }
    d->bindings = (uint32_t)strtoul(json_tree_get(result, "bindings")->text, NULL, 10);
    r->has_changed_keys |= d->section->has_secrets;
    r->has_changed_policies |= d->section->stage == STAGE_POLICIES;
    if (d->is_unfinished && d->section->stage == STAGE_POLICIES) {
        json_tree_print(result, false, &d->partial);
    } else if (pass->is_dry_run == r->is_diff && !d->is_reported) {
        d->is_reported = true;
        report_change(r, d, result);
    }
    return true;
}

/* Sends the selected objects of r->file, or deletes those of r->live. Does nothing after an error. */
static void
run_pass(struct run *r, struct definitions *file, bool is_dry_run)
{
    const struct definitions_pass pass = {file, file == &r->live, is_dry_run, result_cb, r};
    enum ctl_exit code = r->code == CTL_DONE ? definitions_send(&r->remote, &pass) : r->code;
    if (r->code == CTL_DONE)
        r->code = code;
}

/* Returns true if a node's start leaves this key of the file as it is. */
static bool
is_skipped(const struct run *r, const struct json_node *key)
{
    for (size_t i = 0; i < r->file.count; i++)
        if (r->file.items[i].node == key)
            return r->file.items[i].is_withheld;
    return false;
}

/* Marks the list entries of the cluster that the file has too. */
static void
exclude_listed(struct run *r)
{
    for (size_t i = 0; i < r->file.count; i++) {
        const struct definition *d = &r->file.items[i];
        struct definition *live =
            d->id != NULL ? definitions_find_item(&r->live, d->section->name, d->id) : NULL;
        if (live != NULL)
            live->is_excluded = true;
    }
}

/* Selects what --prune deletes. If the cluster has an operator's key, one must remain. */
static void
select_deletions(struct run *r)
{
    const struct definition *demoted = NULL;
    bool keeps_operator = r->has_operator;
    size_t extra = 0;
    for (size_t i = 0; i < r->live.count; i++) {
        struct definition *d = &r->live.items[i];
        bool is_operator = is_true(d->node, "operator");
        bool is_removable = is_true(d->node, "removable");
        const struct json_node *defined = definitions_find(&r->file, d);
        if (defined != NULL) {
            keeps_operator |= is_operator && is_skipped(r, defined);
            demoted = is_operator ? d : demoted;
        } else if (is_operator && !(is_removable && r->has_operator)) {
            keeps_operator = true;
            if (r->o->is_prune)
                ctl_note(r->o, "--prune keeps the key %s, because %s", d->node->key,
                         is_removable ? "the file has no usable key with the admin permission on *"
                                      : "this command uses it");
        } else if (is_removable && !d->is_excluded) {
            d->is_selected = d->is_pruned = r->o->is_prune;
            extra++;
        }
    }
    if (demoted != NULL && !keeps_operator)
        fail_at(r, demoted, NULL, CTL_REFUSED,
                "no usable key with the admin permission on * would remain: define another one "
                "with a secret, or use 'key set'");
    if (r->is_diff && !r->o->is_prune && extra > 0)
        ctl_note(r->o,
                 "the cluster also has %zu object%s that the file does not define: add --prune to "
                 "include deletions",
                 extra, plural(extra));
}

/* Checks that the file depends on nothing that --prune deletes. */
static void
check_references(struct run *r, const struct definition *d)
{
    const struct references refs = definition_references(d);
    for (size_t i = 0; i < refs.count; i++) {
        const struct json_node *live = definitions_find_queue(&r->live, refs.names[i]);
        if (live != NULL && is_true(live, "removable") &&
            definitions_find_queue(&r->file, refs.names[i]) == NULL)
            fail_at(r, d, NULL, CTL_USAGE,
                    "this %s needs '%s', which --prune would delete: define it in the file",
                    d->section->noun, refs.names[i]);
    }
}

static int
compare_bindings_cb(const void *left, const void *right)
{
    const struct definition *a = left, *b = right;
    int order = strcmp(a->node->key, b->node->key);
    return order != 0 ? order : strcmp(a->parent, b->parent);
}

/* Adds up the new subscriptions of each queue, which the leader sees only by topic. */
static void
check_bindings(struct run *r)
{
    struct bytes copies = {0};
    for (size_t i = 0; i < r->file.count; i++)
        if (r->file.items[i].bindings > 0)
            bytes_put(&copies, &r->file.items[i], sizeof r->file.items[i]);
    struct definition *added = (void *)copies.data;
    size_t count = copies.size / sizeof *added;
    if (count > 0)
        qsort(added, count, sizeof *added, compare_bindings_cb);
    for (size_t i = 0, first = 0; i < count; i++) {
        if (strcmp(added[i].node->key, added[first].node->key) != 0)
            first = i;
        if (added[i].bindings + (i - first) > LIMIT_QUEUE_SUBSCRIPTIONS)
            fail_at(r, &added[i], NULL, CTL_REFUSED,
                    "a queue can have at most %d subscriptions: use another queue, or unbind some "
                    "first",
                    LIMIT_QUEUE_SUBSCRIPTIONS);
    }
    bytes_fini(&copies);
}

static void
check(struct run *r)
{
    run_pass(r, &r->file, true);
    check_bindings(r);
    if (r->file.is_foreign)
        return;
    if (r->code == CTL_DONE && (r->is_diff || r->o->is_prune || r->has_changed_keys))
        r->code = definitions_fetch(&r->remote, true, &r->live);
    if (r->code != CTL_DONE)
        return;
    exclude_listed(r);
    select_deletions(r);
    for (size_t i = 0; r->o->is_prune && i < r->file.count; i++)
        check_references(r, &r->file.items[i]);
    run_pass(r, &r->live, true);
}

/* Returns true if d changes the key that runs the command, which is the only one not removable. */
static bool
is_own_key(const struct run *r, const struct definition *d)
{
    const struct json_node *live =
        d->section->has_secrets && d->is_changed ? definitions_find(&r->live, d) : NULL;
    return live != NULL && !is_true(live, "removable");
}

/* Stores the changed objects of one stage. An unchanged key is sent too, so that the leader records
 * its definition as applied. */
static void
store(struct run *r, enum stage stage)
{
    bool is_early = stage == STAGE_EARLY_POLICIES && r->has_new_queues;
    for (size_t i = 0; i < r->file.count; i++) {
        struct definition *d = &r->file.items[i];
        bool is_due = is_early ? d->stage == STAGE_POLICIES && d->is_new : d->stage == stage;
        d->is_selected = (d->is_changed || d->section->has_secrets) && !d->is_withheld &&
                         !d->is_excluded && is_due && !is_own_key(r, d);
        if (d->section->stage == STAGE_POLICIES)
            d->flag = is_early ? "early" : d->is_unfinished ? "created" : NULL;
        else if (d->section->stage == STAGE_QUEUES)
            d->flag = r->has_changed_policies ? "early" : NULL;
    }
    run_pass(r, &r->file, false);
    if (stage == STAGE_CYCLES) /* All targets exist only now. */
        run_pass(r, &r->file, false);
}

static void
prune(struct run *r)
{
    if (r->o->is_prune)
        definitions_note_subscribers(&r->live);
    for (int pass = 0; pass < 2; pass++) {
        for (struct definition *d = r->live.items; d < r->live.items + r->live.count; d++)
            d->is_selected = d->is_pruned && d->section->is_deleted_first == (pass == 0);
        run_pass(r, &r->live, false);
    }
}

static void
apply(struct run *r)
{
    for (enum stage stage = 0; stage < STAGE_COUNT; stage++)
        store(r, stage);
    prune(r);
    /* Takes over the schedules of changed keys, restores the file's routes after --unbind, and
     * restores the file's settings where a policy has replaced them. Also finishes the new queues.
     * Those of an earlier run may still need a policy that a node's start has skipped. */
    for (size_t i = 0; i < r->file.count; i++) {
        struct definition *d = &r->file.items[i];
        d->flag = d->is_unfinished && (d->is_new || !r->has_withheld_policies) ? "created" : NULL;
        d->is_selected =
            !d->is_withheld &&
            ((r->has_changed_keys && definition_references(d).count > 0) ||
             (r->has_changed_policies && json_tree_has(d->node, "settings")) || d->flag != NULL);
    }
    run_pass(r, &r->file, false);
    /* The caller's key comes last, because the dry run has assumed its old permissions. */
    for (size_t i = 0; i < r->file.count; i++)
        r->file.items[i].is_selected = is_own_key(r, &r->file.items[i]);
    run_pass(r, &r->file, false);
    report_unfinished(r);
    if (r->code != CTL_DONE)
        ctl_note(r->o, "the file may be partly applied: remove the cause and repeat the command");
}

static enum ctl_exit
diff_or_apply(const struct options *o, const char *path, bool is_diff)
{
    struct run r = {.o = o, .path = path, .is_diff = is_diff, .remote.options = *o};
    json_write_begin(&r.w, &r.report);
    if (o->is_json) {
        json_object_begin(&r.w, NULL);
        json_array_begin(&r.w, "changes");
    }
    read_file(&r);
    check(&r);
    check_skips(&r);
    if (!is_diff && r.code == CTL_DONE && r.may_delete && ctl_can_ask(o) &&
        !ctl_confirm(o, "Apply changes that may delete messages?"))
        r.code = CTL_USAGE;
    if (!is_diff && r.code == CTL_DONE)
        apply(&r);
    else if (!is_diff)
        ctl_note(o, "nothing was changed");
    if (r.code == CTL_DONE || (!is_diff && r.change_count > 0))
        print_report(&r);
    definitions_fini(&r.file);
    definitions_fini(&r.live);
    json_tree_fini(&r.remote.reply);
    bytes_fini(&r.report);
    return r.code == CTL_DONE && is_diff && r.change_count > 0 ? CTL_FAILED : r.code;
}

/* --- Handlers --- */

enum ctl_exit
ctl_definitions_diff(const struct options *o, char **argv)
{
    return diff_or_apply(o, argv[0], true);
}

enum ctl_exit
ctl_definitions_apply(const struct options *o, char **argv)
{
    return diff_or_apply(o, argv[0], false);
}

enum ctl_exit
ctl_definitions_export(const struct options *o, char **argv)
{
    struct definitions_remote remote = {.options = *o};
    struct definitions live = {.count = 0};
    struct bytes text = {0};
    (void)argv;
    enum ctl_exit code = definitions_fetch(&remote, false, &live);
    if (code == CTL_DONE && o->format != NULL && strcmp(o->format, "rabbitmq") == 0) {
        code = export_rabbitmq(o, &live);
        if (remote.is_partial)
            ctl_note(o, "warning: the export omits the objects that this key may not read");
    } else if (code == CTL_DONE) {
        json_tree_print(&live.root, !o->is_json, &text);
        struct slice document = slice_of(text.data, text.size - (text.data[text.size - 1] == '\n'));
        ctl_reply(o, document, document);
        if (remote.is_partial)
            ctl_note(o,
                     "warning: without the admin permission on *, the export omits all keys, and "
                     "the schedules and other objects that this key may not read: 'apply --prune' "
                     "with a stronger key would delete them");
    }
    definitions_fini(&live);
    bytes_fini(&text);
    return code;
}
