/* Refuses a command whose dry run is outdated. The member `outdated` of that reply tells
 * holdfastctl and the console to ask again. */
#include "admin/commands/as_of.h"

#include "admin/args.h"
#include "base/json/json.h"

static bool
fail_outdated(struct command *command, const char *cause, const char *text)
{
    struct json_writer w = command_begin_json(command);
    command->exit = EXIT_REFUSED;
    json_put_string(&w, "error", text);
    json_put_u64(&w, "exit", command->exit);
    json_put_string(&w, "outdated", cause);
    json_object_end(&w);
    bytes_put_text(&command->text, text);
    command_done(command);
    return false;
}

bool
command_read_as_of(struct command *command, const struct queue *q, struct as_of *ret_as_of)
{
    const struct options *o = &command->options;
    if (o->is_dry_run || !as_of_parse(slice_from_text(o->as_of), ret_as_of)) {
        command_fail(command, EXIT_USAGE,
                     "--as-of takes the member as_of from the JSON reply of an earlier --dry-run, "
                     "and cannot be combined with --dry-run");
        return false;
    }
    if (ret_as_of->queue != (q == NULL ? 0 : q->number))
        return fail_outdated(command, "queue",
                             "nothing was changed, because the messages were counted in another "
                             "queue, which may have had the same name");
    if (q != NULL && !o->is_forced && !as_of_is_current(command_broker(command), q, ret_as_of))
        return fail_outdated(command, "setup",
                             "nothing was changed, because the leader or the queue's setup has "
                             "changed since the messages were counted");
    return true;
}

bool
command_may_delete_as_of(struct command *command, const struct queue *q)
{
    struct as_of as_of;
    if (command->options.as_of == NULL)
        return true;
    if (!command_read_as_of(command, q, &as_of))
        return false;
    return command->options.is_forced || !as_of_has_arrivals(command_state(command), q, &as_of) ||
           command_fail_arrivals(command);
}

bool
command_fail_arrivals(struct command *command)
{
    return fail_outdated(command, "messages",
                         "nothing was deleted, because more messages have arrived since they were "
                         "counted");
}

void
command_put_as_of(struct json_writer *w, const struct as_of *as_of)
{
    struct bytes text = {0};
    as_of_format(as_of, &text);
    json_put_text(w, "as_of", slice_of(text.data, text.size));
    bytes_fini(&text);
}
