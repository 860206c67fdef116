/* Implements the commands through which holdfastctl imports a queue or topic into a
 * running cluster (broker/operator/import.h). holdfastctl sends the serialized queue or topic to
 * the leader in chunks, as base64 arguments. */
#include "broker/operator/import.h"

#include "admin/args.h"
#include "admin/commands/table.h"
#include "base/text/text.h"

/* Replies with the import's progress, or with the error `code` if that is not 0. Frees
 * p->notes. */
static void
reply(struct command *command, unsigned code, struct import_progress *p)
{
    if (code != 0) {
        bytes_fini(&p->notes);
        if (code == FAILURE_NO_TASK)
            command_refuse(command, code, "the import was cancelled, or its queue was deleted");
        else
            command_refuse(command, code, "%s", failure_text(code));
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "task", command_id(&p->task).text);
    json_put_string(&w, "queue", p->queue->name);
    json_put_bool(&w, "finished", p->is_finished);
    json_put_u64(&w, "messages", p->messages);
    json_put_u64(&w, "total", p->total);
    json_put_u64(&w, "remaining_archived", import_task_of(p->queue)->remaining[REMAINING_ARCHIVED]);
    json_put_u64(&w, "offset", p->offset);
    json_put_u64(&w, "next_offset", p->next_offset);
    if (p->waits_for == FAILURE_NOT_NOW)
        json_put_string(&w, "waits_for",
                        "A topic to which the queue subscribes is still being restored. "
                        "Finish or cancel that restore (see 'task list').");
    else if (p->needs_topic)
        json_put_string(&w, "waits_for",
                        "There is no memory for the messages that the queue has yet to read from a "
                        "missing topic. Restore the topic first (see 'topic restore').");
    else if (p->waits_for != 0)
        json_put_string(&w, "waits_for", failure_text(p->waits_for));
    json_object_end(&w);
    if (utf8_is_valid(slice_of(p->notes.data, p->notes.size)))
        bytes_put(&command->text, p->notes.data, p->notes.size);
    bytes_fini(&p->notes);
    command_reply(command);
}

void
handle_import_begin(struct command *command)
{
    struct import_progress progress = {0};
    struct bytes header = {.is_secret = true};
    struct uuid move;
    bool has_move = command->arg_count > 1;
    unsigned code = FAILURE_ARGUMENT;
    if ((!has_move || command_read_id(command->args[1], &move)) &&
        base64_decode(slice_from_text(command->args[0]), &header) == ST_OK)
        code = broker_import_begin(command_broker(command), slice_of(header.data, header.size),
                                   has_move ? &move : NULL, &progress);
    bytes_fini(&header);
    reply(command, code, &progress);
}

void
handle_import_write(struct command *command)
{
    struct import_progress progress = {0};
    struct bytes data = {0};
    struct uuid id;
    unsigned code = FAILURE_ARGUMENT;
    if (command_read_id(command->args[0], &id) &&
        base64_decode(slice_from_text(command->args[2]), &data) == ST_OK)
        code = broker_import_write(command_broker(command), &id, command_integer(command->args[1]),
                                   slice_of(data.data, data.size), &progress);
    bytes_fini(&data);
    reply(command, code, &progress);
}

void
handle_import_finish(struct command *command)
{
    struct import_progress progress = {0};
    struct uuid id;
    unsigned code = FAILURE_ARGUMENT;
    if (command_read_id(command->args[0], &id))
        code = broker_import_finish(command_broker(command), &id, command_integer(command->args[1]),
                                    &progress);
    reply(command, code, &progress);
}
