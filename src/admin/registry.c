/* Finds admin commands by noun and verb, validates them and runs them. */
#include "admin/registry.h"

#include "admin/authz.h"
#include "base/mem.h"
#include "base/text/virtual_host.h"
#include "command/names.h"

#include <string.h>

const struct command_def *
command_definition(const struct command *command)
{
    return command->argc < 2 ? NULL : command_def_find(command->argv[0], command->argv[1]);
}

enum command_routing
command_routing(const struct command *command)
{
    const struct command_def *def = command_definition(command);
    return def == NULL ? COMMAND_HERE : def->routing;
}

bool
command_parse(struct command *command, const struct command_def *def)
{
    char error[OPTIONS_ERROR_BYTES];
    /* A command that runs again would otherwise append each list option to itself. */
    memset(&command->options, 0, sizeof command->options);
    if (options_read(&command->options, SCOPE_SERVER, command->argc - 2, command->argv + 2,
                     command->args, &command->arg_count, error) &&
        command_check(def, SCOPE_SERVER, &command->options, command->arg_count, command->args,
                      error) &&
        command_place_names(def, SCOPE_SERVER, &command->options, command->arg_count, command->args,
                            error))
        return true;
    command_fail(command, EXIT_USAGE, "%s", error);
    return false;
}

/* --- Original names --- */

/* Returns the object whose original name, after the prefix of its host, is `name`. Returns NULL if
 * there is none, or if the caller must not learn of it. */
static const struct queue *
find_original(const struct command *command, const char *name, bool is_topic)
{
    char stored[STORED_NAME_BYTES + 1];
    struct hosted_name parts = virtual_host_split(slice_from_text(name));
    if (parts.host.size == 0 || name_is_topic(slice_from_text(name)) ||
        parts.host.size > VIRTUAL_HOST_BYTES)
        parts = (struct hosted_name){slice_from_text(""), slice_from_text(name)};
    if (parts.name.size > ORIGINAL_NAME_BYTES)
        return NULL;
    const struct queue *q = state_queue_by_name(
        command_state(command), virtual_host_store_name(parts.host, parts.name, is_topic, stored));
    return q != NULL && caller_has(command, ACCESS_ANY, q->name) ? q : NULL;
}

/* If `name`, which may be NULL, is an original name, replaces it in argv and returns the stored
 * name. Otherwise returns NULL. An existing stored name always means itself. */
static char *
replace_original(struct command *command, const char *name, bool is_topic)
{
    const struct state *s = command_state(command);
    if (name == NULL ||
        (is_topic ? state_topic_by_name : state_queue_by_name)(s, slice_from_text(name)) != NULL)
        return NULL;
    const struct queue *q = find_original(command, name, is_topic);
    if (q == NULL && name_is_topic(slice_from_text(name)))
        q = find_original(command, name_plain_text(name), true);
    for (size_t i = 2; q != NULL && i < command->argc; i++) {
        char *word = command->argv[i];
        struct bytes replaced = {0};
        if (strchr(word, '\0') != strchr(name, '\0'))
            continue;
        int offset = (int)(name - word); /* The word can be --queue=NAME. */
        bytes_printf(&replaced, "%.*s%s%c", offset, word,
                     is_topic ? name_plain_text(q->name) : q->name, 0);
        mem_free(word);
        command->argv[i] = (char *)replaced.data;
        return command->argv[i] + offset;
    }
    return NULL;
}

/* Lets the handlers and their permission checks see only stored names. holdfastctl uses the names
 * of its internal commands in files and on other clusters too, so they stay as they are. */
static void
replace_original_names(struct command *command, const struct command_def *def)
{
    struct options *o = &command->options;
    const char **options[] = {&o->queue, &o->subscription, &o->topic};
    bool is_topic = strcmp(def->noun, "topic") == 0;
    char *stored;
    if (def->is_argv_only)
        return;
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++)
        if ((stored = replace_original(command, *options[i], options[i] == &o->topic)) != NULL)
            *options[i] = stored;
    if ((is_topic || strcmp(def->noun, "queue") == 0 || strcmp(def->noun, "subscription") == 0) &&
        command->arg_count > 0 &&
        (stored = replace_original(command, command->args[0], is_topic)) != NULL)
        command->args[0] = stored;
}

/* The keyring follows the state only once per iteration. Until then, a revoked key could still make
 * changes, such as a route that the search of `key delete` has already passed. */
static bool
awaits_keyring(const struct command *command, const struct command_def *def)
{
    const struct node *n = command->node;
    return command->caller != NULL && def->routing == COMMAND_AT_LEADER &&
           n->keyring.version != replica_state(n->replica)->access_version;
}

void
command_run(struct command *command)
{
    const struct command_def *def = command_definition(command);
    /* The libraries keep their control connections, and follow a move only after an error. */
    command->allows_frozen =
        def != NULL && def->allows_frozen && !caller_uses_control_connection(command);
    if (def == NULL) {
        command_fail(command, EXIT_USAGE, "there is no command '%s %s'",
                     command->argc > 0 ? command->argv[0] : "",
                     command->argc > 1 ? command->argv[1] : "");
    } else if (awaits_keyring(command, def)) {
        command_yield(command);
    } else if (caller_admit(command, &def->permission) && command_parse(command, def)) {
        replace_original_names(command, def);
        command->node->command_handlers->bindings[def - COMMANDS].run_cb(command);
    }
}

/* "unavailable" lets the client try another node, unless the leader may have run the command. */
static void
refuse_as_removed(struct command *command)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    bytes_printf(&command->text,
                 "this node, node %llu, has been removed from the cluster: run the command on a "
                 "member",
                 (unsigned long long)command->node->config->node_id);
    command->exit = EXIT_REFUSED;
    json_put_text(&w, "error", slice_of(command->text.data, command->text.size));
    json_put_u64(&w, "exit", command->exit);
    if (command->peer == 0)
        json_put_string(&w, "unavailable", "this node was removed from the cluster");
    json_object_end(&w);
    command_done(command);
}

void
command_reply_removed(struct command *command)
{
    if (command->node->is_split)
        command_fail(command, EXIT_REFUSED,
                     "this node has a different history than its cluster: run the command on "
                     "another node, and see TWO HISTORIES in holdfast-cluster(7)");
    else if (!command->node->command_handlers->reply_removed_cb(command))
        refuse_as_removed(command);
}
