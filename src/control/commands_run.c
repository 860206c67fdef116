/* Commands: the noun run, and the start of a run for the commands that make one. Each
 * answers at once with the run as it is; holdfastctl waits by asking again. */
#include "control/commands_bulk.h"

static const char *const KINDS[] = {[RUN_REDRIVE] = "redrive", [RUN_MOVE] = "move"};
static const char *const STATES[] = {
    [RUN_RUNNING] = "running",
    [RUN_FINISHED] = "finished",
    [RUN_CANCELLED] = "cancelled",
    [RUN_FAILED] = "failed",
};

static void
put_run(struct command *command,
        struct json_writer *w,
        const struct queue *q,
        const struct queue_run *run)
{
    struct bytes *text = &command->text;
    char id[UUID_TEXT_SIZE + 1] = "";
    uuid_format(&run->id, id);
    json_object_begin(w, NULL);
    json_put_string(w, "run", id);
    json_put_string(w, "queue", q->name);
    json_put_string(w, "kind", KINDS[run->kind]);
    json_put_string(w, "state", STATES[run->state]);
    json_put_u64(w, "moved", run->moved);
    json_put_u64(w, "total", run->total);
    json_put_u64(w, "started_ms", run->started_ms);
    if (run->state != RUN_RUNNING)
        json_put_u64(w, "ended_ms", run->ended_ms);
    if (run->kind == RUN_REDRIVE) /* as in every other answer of dlq redrive */
        json_put_u64(w, "redriven", run->moved);
    if (run->rate != 0)
        json_put_u64(w, "rate", run->rate);
    if (run->target != 0)
        json_put_string(w, "to", run->target_name);
    if (run->state == RUN_FAILED)
        json_put_string(w, "failure", failure_text(run->failure));
    json_object_end(w);
    bytes_printf(text, "%srun %s %s: %llu of %llu messages of queue %s %s%s%s",
                 text->size > 0 ? "\n" : "", id, STATES[run->state],
                 (unsigned long long)run->moved, (unsigned long long)run->total,
                 q->name, run->kind == RUN_REDRIVE ? "redriven" : "moved",
                 run->target != 0 ? " to " : "", run->target_name);
    if (run->state == RUN_FAILED)
        bytes_printf(text, ". %s", failure_text(run->failure));
}

static void
answer(struct command *command, const struct queue *q, const struct queue_run *run)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    put_run(command, &w, q, run);
    command_wait_batch(command, broker_barrier(replica_broker(command->node->replica)));
}

void
command_start_run(struct command *command,
                  const struct queue *q,
                  const struct run_spec *spec)
{
    unsigned code = broker_start_run(replica_broker(command->node->replica), q, spec);
    if (code == 0)
        answer(command, q, run_by_age(q, 0));
    else if (code == FAILURE_RUNS)
        command_fail(command, EXIT_REFUSED,
                     "a %s of queue %s is running already: see 'run list'",
                     KINDS[spec->kind], q->name);
    else if (code == FAILURE_NO_TARGET)
        command_fail(command, EXIT_NOT_FOUND, "--to: there is no other queue '%.*s'",
                     (int)spec->target.size, (const char *)spec->target.data);
    else
        command_fail_status(command, code == FAILURE_LEVEL ? ST_VERSION : ST_FULL, "");
}

/* The queue of the run that the command names. NULL: the command has failed and is
 * gone. */
static const struct queue *
find_run(struct command *command, struct uuid *ret_id)
{
    const struct state *s = replica_state(command->node->replica);
    if (!command_read_id(command->argv[2], ret_id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not the id of a run: see 'run list'",
                     command->argv[2]);
        return NULL;
    }
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (run_by_id(q, ret_id) != NULL)
            return q;
    }
    command_fail(command, EXIT_NOT_FOUND,
                 "there is no such run: a queue keeps its last %d", RUNS_KEPT);
    return NULL;
}

static void
run_run_show(struct command *command)
{
    struct uuid id;
    const struct queue *q = find_run(command, &id);
    if (q != NULL)
        answer(command, q, run_by_id(q, &id));
}

static void
run_run_cancel(struct command *command)
{
    struct uuid id;
    const struct queue *q = find_run(command, &id);
    if (q == NULL)
        return;
    if (broker_cancel_run(replica_broker(command->node->replica), q, &id) == 0)
        answer(command, q, run_by_id(q, &id));
    else
        command_fail(command, EXIT_REFUSED, "the run has ended already: %s",
                     STATES[run_by_id(q, &id)->state]);
}

/* An answer has LIMIT_CONTROL_LINE_BYTES: where it grows long, only those that run. */
static void
list_of_queue(struct command *command, struct json_writer *w, const struct queue *q)
{
    const struct queue_run *run;
    for (uint32_t age = 0; (run = run_by_age(q, age)) != NULL; age++) {
        size_t most = LIMIT_CONTROL_LINE_BYTES / (run->state == RUN_RUNNING ? 3 : 6);
        if (command->json.size < most)
            put_run(command, w, q, run);
    }
}

static void
run_run_list(struct command *command)
{
    command_list(command, "runs", list_of_queue);
}

const struct command_info COMMANDS_RUN[] = {
    {"run", "list", COMMAND_AT_LEADER, 0, 2, run_run_list, "run list [--queue NAME]"},
    {"run", "show", COMMAND_AT_LEADER, 1, 1, run_run_show, "run show ID"},
    {"run", "cancel", COMMAND_AT_LEADER, 1, 1, run_run_cancel, "run cancel ID"},
    {.noun = NULL},
};
