/* Implements the task commands, and the replay commands that do the same for replays
 * only. Each command returns the task's current state without waiting for it to end,
 * and holdfastctl polls. Replies omit the user that started a task, because callers
 * with permissions only on the topic can see them too. */
#include "admin/commands/task.h"

#include "admin/authz.h"
#include "admin/commands/messages/forwarded.h"
#include "admin/commands/messages/msg.h"
#include "admin/commands/subscription.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/text/plural.h"
#include "broker/core/internal.h"
#include "broker/delivery/trim.h"
#include "queue/trash/trash.h"

#include <string.h>

#define EXPIRY_WARNING "a time to live deletes the messages that no consumer takes in time"

/* Estimates a replay's duration from its dry run. The result is the time needed to read
 * the archive or the time that the rate limit implies, whichever is longer. Delays
 * caused by consumers are not included. */
static uint64_t
estimate_ms(const struct queue_task *task)
{
    uint64_t read_ms = task->ended_ms > task->started_ms ? task->ended_ms - task->started_ms : 0;
    uint64_t rate_ms = task->rate == 0 ? 0 : 1000 * task->moved / task->rate;
    return rate_ms > read_ms ? rate_ms : read_ms;
}

void
command_warn_of_expiry(struct command *command, struct json_writer *w)
{
    const char *warning = trash_is_enabled(command_state(command)) ? EXPIRY_WARNING
                              " (the trash keeps them, except with expect-drops=yes)"
                                                                   : EXPIRY_WARNING;
    json_put_string(w, "warning", warning);
    bytes_printf(&command->text, "\nwarning: %s, so the command requires --yes", warning);
}

static void
put_replay(struct command *command,
           struct json_writer *w,
           const struct queue *q,
           const struct queue_task *task)
{
    const struct queue *topic = state_queue(command_state(command), task->topic);
    struct bytes *text = &command->text;
    bool is_dry = task->kind == TASK_DRY_REPLAY;
    if (topic != NULL)
        json_put_string(w, "topic", name_plain_text(topic->name));
    json_put_u64(w, "from_ms", task->from_ms);
    json_put_u64(w, "to_ms", task->before_ms);
    const uint8_t needed = ACCESS_TO_READ | ACCESS_ADMIN;
    if (task->key_size > 0 && (caller_has(command, needed, q->name) ||
                               (topic != NULL && caller_has(command, needed, topic->name))))
        json_put_text(w, "key", slice_of(task->key, task->key_size));
    if (task->state != TASK_FINISHED)
        bytes_printf(text, " of at most %llu", (unsigned long long)task->total);
    bytes_printf(text, " message%s %sreplayed to %s, from %s to %s",
                 plural(task->state == TASK_FINISHED ? task->moved : task->total),
                 is_dry ? "would be " : "", q->name, command_time(task->from_ms).text,
                 command_time(task->before_ms).text);
    if (!is_dry || task->state != TASK_FINISHED)
        return;
    json_put_u64(w, "estimate_ms", estimate_ms(task));
    bytes_printf(text, "; estimated time: at least %.1f s", (double)estimate_ms(task) / 1000);
    if (trim_may_expire(q, NULL))
        command_warn_of_expiry(command, w);
}

/* Reports the messages that a redrive, move or promotion has merged or left behind. */
static void
put_outcome(struct bytes *text, struct json_writer *w, const struct queue_task *task)
{
    static const struct {
        const char *member;
        const char *label;
    } kinds[REMAINING_KINDS] = {
        [REMAINING_WAITING] = {"remaining_waiting",
                               "waiting (newer, not selected, of durability 0, or with the job "
                               "id of a pending job in the destination)"},
        [REMAINING_IN_FLIGHT] = {"remaining_in_flight", "in flight"},
        [REMAINING_DEAD] = {"remaining_dead", "dead"},
        [REMAINING_ARCHIVED] = {"remaining_archived", "not yet read from a topic's archive"},
    };
    uint64_t sum = 0;
    json_put_u64(w, "merged", task->merged);
    if (task->merged > 0)
        bytes_printf(text, ", of which %llu merged with a copy that was already there",
                     (unsigned long long)task->merged);
    /* A redrive that has ended early has not seen all of its dead letters. */
    if (task->kind == TASK_MOVE || task->kind == TASK_RESTORE ? task->state == TASK_RUNNING
                                                              : task->state != TASK_FINISHED)
        return;
    for (unsigned i = 0; i < REMAINING_KINDS; i++) {
        if (task->remaining[i] == 0)
            continue;
        json_put_u64(w, kinds[i].member, task->remaining[i]);
        bytes_printf(text, "%s %llu %s", sum == 0 ? "; remaining:" : ",",
                     (unsigned long long)task->remaining[i],
                     task->kind == TASK_RESTORE ? "in the trash (not selected, " UNRESTORED_TEXT ")"
                                                : kinds[i].label);
        if (i == REMAINING_DEAD && task_returns_forwarded(task))
            bytes_put_text(text, " " UNRETURNED_TEXT);
        else if (i == REMAINING_DEAD && task->kind == TASK_REDRIVE)
            bytes_put_text(text, " (corrupt, duplicated, or with the job id of a pending job)");
        sum += task->remaining[i];
    }
    json_put_u64(w, "remaining", sum);
}

void
command_put_task(struct command *command,
                 struct json_writer *w,
                 const char *key,
                 const struct queue *q,
                 const struct queue_task *task)
{
    struct bytes *text = &command->text;
    struct value_text id = command_id(&task->id);
    json_object_begin(w, key);
    json_put_string(w, "task", id.text);
    json_put_string(w, "queue", q->name);
    json_put_string(w, "kind", task_kind_name(task->kind));
    json_put_string(w, "state", task_state_name(task->state));
    json_put_u64(w, "moved", task->moved);
    json_put_u64(w, "total", task->total);
    json_put_u64(w, "started_ms", task->started_ms);
    if (task->state != TASK_RUNNING)
        json_put_u64(w, "ended_ms", task->ended_ms);
    /* Repeat the count as "redriven", because every reply of `dlq redrive` has that
     * field. */
    if (task->kind == TASK_REDRIVE)
        json_put_u64(w, "redriven", task->moved);
    if (task_returns_forwarded(task))
        json_put_bool(w, "forwarded", true);
    if (task->kind == TASK_PROMOTE)
        json_put_u64(w, "promoted", task->moved);
    if (task->rate != 0)
        json_put_u64(w, "rate", task->rate);
    bool has_target = task->target != 0 && task->target != q->number;
    if (has_target)
        json_put_string(w, "to", task->target_name);
    if (task->kind == TASK_RESTORE)
        json_put_string(w, "source", task->target_name);
    if (task->state == TASK_FAILED)
        json_put_string(w, "failure", failure_text(task->failure));
    bytes_printf(text, "%stask %s %s: %llu", text->size > 0 ? "\n" : "", id.text,
                 task_state_name(task->state), (unsigned long long)task->moved);
    if (task_is_replay(task->kind))
        put_replay(command, w, q, task);
    else if (task->kind == TASK_RESTORE)
        bytes_printf(text, " of %llu message%s of %s restored to queue %s",
                     (unsigned long long)task->total, plural(task->total), task->target_name,
                     q->name);
    else if (task->kind == TASK_IMPORT)
        bytes_printf(text, " of %llu message%s imported into %s", (unsigned long long)task->total,
                     plural(task->total), q->name);
    else
        bytes_printf(text, " of %llu message%s of queue %s %s%s%s", (unsigned long long)task->total,
                     plural(task->total), q->name,
                     task->kind == TASK_REDRIVE   ? "redriven"
                     : task->kind == TASK_PROMOTE ? "promoted"
                                                  : "moved",
                     has_target ? " to " : "", has_target ? task->target_name : "");
    if (!task_has_cursor(task->kind))
        put_outcome(text, w, task);
    if (task->kind == TASK_REDRIVE && task->state == TASK_FINISHED && task == task_by_age(q, 0))
        command_put_redrive_note(command, w, q, task_returns_forwarded(task),
                                 task->moved + task->remaining[REMAINING_DEAD] +
                                         task->remaining[REMAINING_IN_FLIGHT] ==
                                     0);
    const char *waits_for = broker_task_waits_for(command_broker(command), q, task);
    if (waits_for != NULL) {
        json_put_string(w, "waits_for", waits_for);
        bytes_printf(text, ". It is waiting for %s", waits_for);
    }
    if (task->kind == TASK_PROMOTE && task == task_by_age(q, 0))
        command_put_hold(command, w, q);
    json_object_end(w);
    if (task->state == TASK_FAILED)
        bytes_printf(text, ". %s", failure_text(task->failure));
}

/* Explains how to move the messages without a source queue if the task may have skipped some. */
static void
put_orphan_hint(struct command *command, const struct queue *q, const struct queue_task *task)
{
    if (task->failure == FAILURE_NO_SOURCE_QUEUE)
        bytes_printf(
            &command->text,
            " A restored queue can count as a new one. Move them with 'msg move "
            "--queue %s --to QUEUE', or return forwarded ones with 'dlq redrive %s --all'.",
            q->name, q->name);
}

static void
reply(struct command *command, const struct queue *q, const struct queue_task *task)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    command_put_task(command, &w, NULL, q, task);
    put_orphan_hint(command, q, task);
    command_reply(command);
}

void
command_reply_start(struct command *command,
                    const struct queue *q,
                    const struct task_spec *spec,
                    unsigned code)
{
    /* A redrive with a count may already have failed at its first message. */
    if (code == 0 && task_by_age(q, 0)->failure == FAILURE_MAY_EXPIRE &&
        task_by_age(q, 0)->moved == 0)
        code = FAILURE_MAY_EXPIRE;
    if (code == 0)
        reply(command, q, task_by_age(q, 0));
    else if (code == FAILURE_TASK_RUNNING)
        command_refuse(command, code, "a %s of queue %s is already running: see 'task list'",
                       spec->kind == TASK_PROMOTE ? "promotion" : task_kind_name(spec->kind),
                       q->name);
    else if (code == FAILURE_NO_TARGET && spec->kind == TASK_REDRIVE)
        command_refuse(command, code,
                       "origin=: there is no queue '%.*s', so its dead letters stay in %s",
                       (int)spec->target.size, (const char *)spec->target.data, q->name);
    else if (code == FAILURE_NO_TARGET)
        command_refuse(command, code, "--to: there is no other queue '%.*s'",
                       (int)spec->target.size, (const char *)spec->target.data);
    else if (code == FAILURE_DAY_LIMIT)
        command_refuse(
            command, code, "%s has reached its max-%ss-per-day limit, which resets at 00:00 UTC",
            q->name, task_kind_name(spec->kind == TASK_REPLAY ? TASK_REPLAY : TASK_REDRIVE));
    else
        command_fail_code(command, code);
}

/* Returns the queue of the task that the command names, and the task's id in ret_id. On
 * failure, sends an error reply, frees the command and returns NULL. */
static const struct queue *
find_task(struct command *command, struct uuid *ret_id)
{
    struct name_walk walk = {.broker = command_broker(command), .index = NAMES_OF_TASK_QUEUES};
    if (!command_read_id(command->args[0], ret_id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not a valid task id: see 'task list'",
                     command->args[0]);
        return NULL;
    }
    while (name_walk_next(&walk)) {
        const struct queue *q = walk.at.queue;
        const struct queue_task *task = task_by_id(q, ret_id);
        if (task != NULL && caller_may_see_task(command, q, task))
            return q;
    }
    command_refuse(command, FAILURE_NO_TASK,
                   "there is no such task: a queue retains only its last %d tasks", TASKS_RETAINED);
    return NULL;
}

void
handle_task_show(struct command *command)
{
    struct uuid id;
    const struct queue *q = find_task(command, &id);
    if (q != NULL)
        reply(command, q, task_by_id(q, &id));
}

/* Cancels a running import by deleting the imported queue. Because of that deletion, the
 * caller needs the admin permission. */
static void
cancel_import(struct command *command, const struct queue *q, struct queue_task task)
{
    struct broker *b = command_broker(command);
    const struct queue *owner = queue_of_dlq(command_state(command), q);
    const char *name = owner != NULL ? owner->name : q->name;
    struct json_writer w;
    uint64_t batch = 0;
    if (!caller_require(command, ACCESS_ADMIN, name))
        return;
    task.state = TASK_CANCELLED;
    task.ended_ms = broker_cluster_time_ms(b);
    json_write_begin(&w, &command->json);
    command_put_task(command, &w, NULL, q, &task);
    bytes_printf(&command->text, ". %s is deleted", name);
    enum status st = broker_delete_queue(b, slice_from_text(name), &batch);
    if (st == ST_OK)
        command_reply(command);
    else
        command_fail_status(command, st, "there is no such queue");
}

void
handle_task_cancel(struct command *command)
{
    struct uuid id;
    const struct queue *q = find_task(command, &id);
    if (q == NULL || !caller_require(command, ACCESS_MANAGE, q->name))
        return;
    if (task_by_id(q, &id) == task_running(q, TASK_IMPORT))
        cancel_import(command, q, *task_by_id(q, &id));
    else if (broker_cancel_task(command_broker(command), q, &id) == 0)
        reply(command, q, task_by_id(q, &id));
    else
        command_fail(command, EXIT_REFUSED, "the task has already ended: %s",
                     task_state_name(task_by_id(q, &id)->state));
}

static void
list_of_queue(struct page *p, const struct name_entry *e)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(e->queue, age)) != NULL; age++)
        if (caller_may_see_task(p->command, e->queue, task) && page_add(p, age + 1))
            command_put_task(p->command, &p->w, NULL, e->queue, task);
}

/* The owner of a topic sees the replays from that topic even in a queue that is otherwise hidden. */
void
handle_task_list(struct command *command)
{
    const struct options *o = &command->options;
    const char *name = o->subscription != NULL ? o->subscription : o->queue;
    struct page p = {.command = command,
                     .index = NAMES_OF_TASK_QUEUES,
                     .follows_topics = true,
                     .only_queue = name,
                     .rows_cb = list_of_queue};
    if (name != NULL && command_first_subscription(command, name) == NULL) {
        const struct queue *q =
            command_find(command, o->subscription != NULL ? KIND_SUBSCRIPTION : KIND_QUEUE, name);
        if (q == NULL)
            return;
        p.only_queue = q->name;
    }
    page_reply(&p, "tasks");
}
