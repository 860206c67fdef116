/* Commands: the noun run; and the noun replay, which is the same for replays alone. Each
 * answers at once with the run as it is; holdfastctl waits by asking again. No answer says
 * who started a run: who has only the topic sees them too. */
#include "admin/commands/task.h"

#include "admin/authz.h"
#include "admin/commands/table.h"

#include <string.h>

/* A replay takes as long as its dry run took to read the archive, or as its rate says.
 * What its consumers add is not known. */
static uint64_t
estimate_ms(const struct queue_run *run)
{
    uint64_t read_ms =
        run->ended_ms > run->started_ms ? run->ended_ms - run->started_ms : 0;
    uint64_t rate_ms = run->rate == 0 ? 0 : 1000 * run->moved / run->rate;
    return rate_ms > read_ms ? rate_ms : read_ms;
}

static void
put_replay(struct bytes *text,
           struct json_writer *w,
           const struct queue *q,
           const struct queue_run *run)
{
    char from[COMMAND_TIME_BYTES], to[COMMAND_TIME_BYTES];
    bool is_dry = run->kind == RUN_DRY_REPLAY;
    command_time(run->from_ms, from);
    command_time(run->before_ms, to);
    json_put_u64(w, "from_ms", run->from_ms);
    json_put_u64(w, "to_ms", run->before_ms);
    if (run->key_size > 0)
        json_put_text(w, "key", slice_of(run->key, run->key_size));
    if (run->state != RUN_FINISHED)
        bytes_printf(text, " of at most %llu", (unsigned long long)run->total);
    bytes_printf(text, " messages %sreplayed to %s, from %s to %s",
                 is_dry ? "would be " : "", q->name, from, to);
    if (!is_dry || run->state != RUN_FINISHED)
        return;
    json_put_u64(w, "estimate_ms", estimate_ms(run));
    bytes_printf(text, "; that takes at least %.1f s", (double)estimate_ms(run) / 1000);
}

void
command_put_run(struct command *command,
                struct json_writer *w,
                const char *key,
                const struct queue *q,
                const struct queue_run *run)
{
    struct bytes *text = &command->text;
    char id[UUID_TEXT_SIZE + 1] = "";
    uuid_format(&run->id, id);
    json_object_begin(w, key);
    json_put_string(w, "task", id);
    json_put_string(w, "queue", q->name);
    json_put_string(w, "kind", run_kind_name(run->kind));
    json_put_string(w, "state", run_state_name(run->state));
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
    bytes_printf(text, "%srun %s %s: %llu", text->size > 0 ? "\n" : "", id,
                 run_state_name(run->state), (unsigned long long)run->moved);
    if (run_is_replay(run->kind))
        put_replay(text, w, q, run);
    else
        bytes_printf(text, " of %llu messages of queue %s %s%s%s",
                     (unsigned long long)run->total, q->name,
                     run->kind == RUN_REDRIVE ? "redriven" : "moved",
                     run->target != 0 ? " to " : "", run->target_name);
    const char *waits_for =
        broker_run_waits_for(replica_broker(command->node->replica), q, run);
    if (waits_for != NULL) {
        json_put_string(w, "waits_for", waits_for);
        bytes_printf(text, ". It waits for %s", waits_for);
    }
    json_object_end(w);
    if (run->state == RUN_FAILED)
        bytes_printf(text, ". %s", failure_text(run->failure));
}

static void
answer(struct command *command, const struct queue *q, const struct queue_run *run)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    command_put_run(command, &w, NULL, q, run);
    command_answer(command);
}

void
command_answer_start(struct command *command,
                     const struct queue *q,
                     const struct run_spec *spec,
                     unsigned code)
{
    if (code == 0)
        answer(command, q, run_by_age(q, 0));
    else if (code == FAILURE_RUNS)
        command_refuse(command, code,
                       "a %s of queue %s is running already: see 'task list'",
                       run_kind_name(spec->kind), q->name);
    else if (code == FAILURE_NO_TARGET)
        command_refuse(command, code, "--to: there is no other queue '%.*s'",
                       (int)spec->target.size, (const char *)spec->target.data);
    else if (code == FAILURE_DAY_LIMIT)
        command_refuse(
            command, code,
            "%s has had all the runs that max-%ss-per-day allows: the next "
            "day begins at 00:00 UTC",
            q->name,
            run_kind_name(spec->kind == RUN_REPLAY ? RUN_REPLAY : RUN_REDRIVE));
    else
        command_fail_code(command, code);
}

static bool
is_of_noun(const struct command *command, const struct queue_run *run)
{
    return run_is_replay(run->kind) || strcmp(command->argv[0], "task") == 0;
}

/* The queue of the run that the command names. NULL: the command has failed and is
 * gone. */
static const struct queue *
find_run(struct command *command, struct uuid *ret_id)
{
    const struct state *s = replica_state(command->node->replica);
    if (!command_read_id(command->argv[2], ret_id)) {
        command_fail(command, EXIT_USAGE,
                     "'%s' is not the id of a run: see 'task list'", command->argv[2]);
        return NULL;
    }
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        const struct queue_run *run = run_by_id(q, ret_id);
        if (run != NULL && is_of_noun(command, run) && caller_sees(command, q))
            return q;
    }
    command_refuse(command, FAILURE_NO_RUN,
                   "there is no such %s: a queue keeps its last %d runs",
                   command->argv[0], RUNS_KEPT);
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
    if (q == NULL || !caller_needs(command, ACCESS_MANAGE, q->name))
        return;
    if (broker_cancel_run(replica_broker(command->node->replica), q, &id) == 0)
        answer(command, q, run_by_id(q, &id));
    else
        command_fail(command, EXIT_REFUSED, "the run has ended already: %s",
                     run_state_name(run_by_id(q, &id)->state));
}

/* An answer has LIMIT_CONTROL_LINE_BYTES: where it grows long, only those that run. */
static void
list_of_queue(struct command *command, struct json_writer *w, const struct queue *q)
{
    const struct queue_run *run;
    for (uint32_t age = 0; (run = run_by_age(q, age)) != NULL; age++) {
        size_t most = LIMIT_CONTROL_LINE_BYTES / (run->state == RUN_RUNNING ? 3 : 6);
        if (command->json.size < most && is_of_noun(command, run))
            command_put_run(command, w, NULL, q, run);
    }
}

static void
run_run_list(struct command *command)
{
    command_list(command, COMMAND_QUEUE, "tasks", list_of_queue);
}

static void
run_replay_list(struct command *command)
{
    command_list(command, COMMAND_SUBSCRIPTION, "tasks", list_of_queue);
}

const struct command_info COMMANDS_RUN[] = {
    {"task", "list", COMMAND_BY_RIGHT, 0, 2, run_run_list, "task list [--queue NAME]"},
    {"task", "show", COMMAND_BY_RIGHT, 1, 1, run_run_show, "task show ID"},
    {"task", "cancel", COMMAND_BY_RIGHT, 1, 1, run_run_cancel, "task cancel ID"},
    {"replay", "list", COMMAND_BY_RIGHT, 0, 2, run_replay_list,
     "replay list [--subscription NAME]"},
    {"replay", "show", COMMAND_BY_RIGHT, 1, 1, run_run_show, "replay show ID"},
    {"replay", "cancel", COMMAND_BY_RIGHT, 1, 1, run_run_cancel, "replay cancel ID"},
    {.noun = NULL},
};
