/* Implements queue names, with which the console shows original names in place of hashed ones
 * (base/text/virtual_host.h). A hash never changes its meaning, so any node can reply. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "base/text/split.h"
#include "diagnostics/declared.h"

#define NAMES_MAX 100

/* Returns true if the caller may see the queue or topic, or a subscription that names it. */
static bool
is_known(const struct command *command, const char *stored)
{
    if (caller_has(command, ACCESS_ANY, stored))
        return true;
    const struct subscription *sub =
        subscription_first_of(command_state(command), slice_from_text(stored));
    while (sub != NULL && !caller_may_see_subscription(command, sub))
        sub = subscription_next_of(sub);
    return sub != NULL;
}

void
handle_queue_names(struct command *command)
{
    struct slice rest = slice_from_text(command->args[0]);
    struct json_writer w = command_begin_json(command);
    json_object_begin(&w, "names");
    for (unsigned i = 0; i < NAMES_MAX && rest.size > 0; i++) {
        const struct slice name = split_next(&rest, ' ');
        const struct hosted_name parts = virtual_host_split(name);
        char stored[STORED_NAME_BYTES + 1];
        /* A reply often names a topic without its prefix. */
        for (unsigned is_topic = name_is_topic(name); is_topic < 2; is_topic++) {
            const struct slice original =
                declared_find_alias(command_state(command),
                                    virtual_host_join(parts.host, parts.name, is_topic, stored));
            if (original.size > 0 && is_known(command, stored)) {
                json_put_text(&w, name_is_topic(name) ? stored : name_plain_text(stored), original);
                break;
            }
        }
    }
    json_object_end(&w);
    json_object_end(&w);
    command_done(command);
}
