/* Implements the dlq commands, which redrive or purge dead letters. */
#include "admin/authz.h"
#include "admin/commands/bulk.h"
#include "admin/commands/table.h"
#include "base/json.h"
#include "broker/scan.h"
#include "queue/bulk.h"

/* Redrives one dead letter of a subscription. Every such redrive is a task, so that the
 * subscription's paused state and limits apply. */
static void
redrive_one_as_task(struct command *command, const struct queue *q, struct message *m)
{
    struct broker *b = replica_broker(command->node->replica);
    const struct task_spec spec = {.kind = TASK_REDRIVE, .max = 1, .only = m};
    if (m->state != MESSAGE_WAITING)
        command_fail(command, EXIT_REFUSED,
                     "the message is not waiting in %s: check its state with 'msg "
                     "history' on that queue",
                     m->queue->name);
    else
        command_reply_start(command, q, &spec, broker_start_task(b, q, &spec));
}

static void
redrive_one(struct command *command, const struct queue *q)
{
    const struct options *o = &command->options;
    struct uuid id;
    uint64_t batch = 0;
    struct json_writer w;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not a valid message id",
                     command->args[0]);
        return;
    }
    struct broker *b = replica_broker(command->node->replica);
    struct message *m = NULL;
    enum status st =
        scan_find(b, q, &id, o->is_dry_run ? FIND_DEAD : FIND_DEAD | FIND_PAGE_IN, &m);
    if (!command_has_scanned(command, st, command_run))
        return;
    bool is_there = st == ST_OK;
    if (is_there && m->queue != q && !o->is_dry_run) {
        redrive_one_as_task(command, q, m);
        return;
    }
    scan_release(b, m);
    if (is_there && o->is_dry_run)
        batch = broker_barrier(b);
    else if (is_there)
        st = broker_redrive(b, slice_from_text(q->name), &id, &batch);
    if (st == ST_CORRUPT) {
        command_fail(command, EXIT_REFUSED,
                     "cannot redrive the message: its body is corrupt");
        return;
    }
    if (st != ST_OK) {
        command_fail_status(command, st, "there is no such message in the DLQ");
        return;
    }
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "redriven", 1);
    json_put_bool(&w, "dry_run", o->is_dry_run);
    json_object_end(&w);
    bytes_printf(&command->text, "%s %s in queue %s",
                 o->is_dry_run ? "would be redriven:" : "redriven:", command->args[0],
                 q->name);
    command_wait_batch(command, batch);
}

void
handle_dlq_redrive(struct command *command)
{
    const struct options *o = &command->options;
    if ((command->args[0] != NULL) + o->is_all + (o->count > 0) != 1 ||
        (command->args[0] != NULL && o->filter != NULL)) {
        command_fail(command, EXIT_USAGE,
                     "specify exactly one of ID, --all and --count; --filter requires "
                     "--all or --count");
        return;
    }
    const struct queue *q = command_find_queue(command);
    if (q == NULL || !caller_require(command, ACCESS_MANAGE, q->name))
        return;
    bool needs_task = o->rate != 0 || o->has_no_wait;
    bool has_text = command_filter_text(o->filter) != NULL;
    if (needs_task && !o->is_all)
        command_fail(command, EXIT_USAGE, "--rate and --no-wait require --all");
    else if (q->topic != NULL)
        command_fail_code(command, FAILURE_IS_TOPIC);
    else if (command_kind_of(command, q) == KIND_DLQ)
        command_fail(command, EXIT_USAGE,
                     "%s is the dead-letter queue of a subscription: specify the "
                     "subscription instead",
                     q->name);
    else if (q->subscription != NULL && o->count > TASK_STEP_MESSAGES)
        command_fail(
            command, EXIT_USAGE,
            "--count must be at most %d for a subscription: use --all for more",
            TASK_STEP_MESSAGES);
    else if (has_text && needs_task)
        command_fail(command, EXIT_USAGE,
                     "--rate and --no-wait cannot be combined with text=");
    else if (has_text && q->subscription != NULL && o->is_all && !o->is_dry_run)
        command_fail(command, EXIT_USAGE,
                     "for a subscription, text= requires a --count of at most %d",
                     TASK_STEP_MESSAGES);
    else if (command->args[0] != NULL)
        redrive_one(command, q);
    else if (((o->is_all && !has_text) || q->subscription != NULL) && !o->is_dry_run)
        command_bulk_task(command, TASK_REDRIVE);
    else
        command_bulk(command, true, BULK_STATE_DEAD);
}

void
handle_dlq_purge(struct command *command)
{
    command_bulk(command, false, BULK_STATE_DEAD);
}
