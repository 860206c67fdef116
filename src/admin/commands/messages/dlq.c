/* Implements the dlq commands, which group, redrive or purge dead letters. */
#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "admin/commands/messages/forwarded.h"
#include "admin/commands/table.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/printable.h"
#include "broker/backlog/scan.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/operator/dead_letter_notes.h"
#include "diagnostics/reasons.h"
#include "queue/jobs/job_index.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/origin.h"

#include <stdio.h>

/* `dlq groups` stops after this many dead letters or after this time. */
#define GROUPS_SCANNED_MAX   100000
#define GROUPS_SCAN_MS       4000
#define GROUPS_STEP_MESSAGES 5000
#define GROUPS_LISTED        50

/* Checks that the command can cover all dead letters of q. On failure, sends an error reply,
 * frees the command and returns false. */
static bool
admit(struct command *command, const struct queue *q, uint8_t permissions)
{
    const struct state *s = command_state(command);
    const struct queue *dlq = queue_dead_target(s, q);
    if (!caller_require_shared(command, permissions, q))
        return false;
    if (dead_letters_are_foreign(s, q))
        command_fail_code(command, FAILURE_IS_DLQ);
    else if (permissions == ACCESS_MANAGE && dlq != NULL && queue_is_frozen(dlq))
        command_fail_code(command, FAILURE_MOVING);
    else
        return true;
    return false;
}

/* Redrives one message of a dead-letter queue. Every such redrive is a task, so that a
 * subscription's paused state and limits apply. */
static void
redrive_one_as_task(struct command *command, const struct queue *q, struct message *m)
{
    struct broker *b = command_broker(command);
    const struct task_spec spec = {.kind = TASK_REDRIVE,
                                   .credential = command->grant.credential,
                                   .max = 1,
                                   .only = m,
                                   .forbids_expiry = !command->options.accepts_expiry};
    /* Both a command that has read from the disk and a new task count against
     * max-admin-operations, so the command releases its charge first. */
    admin_op_end(b, &command->charge);
    command_reply_start(command, q, &spec, broker_start_task(b, q, &spec));
}

/* Checks that the dead letter m can return to q. On failure, releases m, sends an error reply,
 * frees the command and returns false. */
static bool
admit_one(struct command *command, const struct queue *q, struct message *m)
{
    const struct queue *holder = m->queue;
    bool is_damaged = m->is_damaged;
    bool is_in_flight = holder != q && m->state != MESSAGE_WAITING;
    unsigned code = job_index_is_taken(q, m) ? FAILURE_JOB_TAKEN : trim_check_keeps(q->settings, q);
    if (code == 0 && !is_damaged && !is_in_flight)
        return true;
    scan_release(command_broker(command), m);
    if (code != 0)
        command_fail_code(command, code);
    else if (is_damaged)
        command_fail(command, EXIT_REFUSED, "cannot redrive the message: its body is corrupt");
    else
        command_fail(command, EXIT_REFUSED,
                     "the message is not waiting in %s: check its state with 'msg "
                     "history' on that queue",
                     holder->name);
    return false;
}

static void
redrive_one(struct command *command, const struct queue *q)
{
    const struct options *o = &command->options;
    struct uuid id;
    uint64_t batch = 0;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not a valid message id", command->args[0]);
        return;
    }
    struct broker *b = command_broker(command);
    struct message *m = NULL;
    enum status st =
        scan_find(b, q, &id, FIND_DEAD | FIND_SHARED | (o->is_dry_run ? 0 : FIND_PAGE_IN), &m);
    if (!command_has_scanned(command, st, command_run))
        return;
    if (st == ST_NOTFOUND) {
        command_redrive_forwarded(command, q, &id);
        return;
    }
    if (!admit_one(command, q, m))
        return;
    if (m->queue != q && !o->is_dry_run) {
        redrive_one_as_task(command, q, m);
        return;
    }
    scan_release(b, m);
    if (o->is_dry_run)
        batch = broker_barrier(b);
    else
        st = broker_redrive(b, slice_from_text(q->name), &id, !o->accepts_expiry, &batch);
    if (st == ST_CONFLICT) {
        command_fail_code(command, FAILURE_MAY_EXPIRE);
        return;
    }
    if (st == ST_RANGE) {
        command_refuse(command, FAILURE_LENGTH_LIMIT,
                       "cannot redrive the message: the queue has no space within max-length or "
                       "max-length-bytes");
        return;
    }
    if (st != ST_OK) {
        command_fail_status(command, st, "there is no such message in the DLQ");
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "redriven", 1);
    json_put_bool(&w, "dry_run", o->is_dry_run);
    json_object_end(&w);
    bytes_printf(&command->text, "%s %s in queue %s",
                 o->is_dry_run ? "would be redriven:" : "redriven:", command->args[0], q->name);
    command_wait_batch(command, batch);
}

static void
redrive_many(struct command *command, const struct queue *q)
{
    const struct options *o = &command->options;
    struct forwarded_scope scope;
    if (!command_find_forwarded(command, q, ACCESS_MANAGE, &scope))
        return;
    bool is_task = scope.holder != NULL || queue_dead_target(command_state(command), q) != NULL;
    if (is_task && o->count > TASK_STEP_MESSAGES)
        command_fail(command, EXIT_USAGE,
                     "--count must be at most %d for dead letters in another queue: use --all "
                     "for more",
                     TASK_STEP_MESSAGES);
    else if (scope.holder != NULL)
        command_bulk_forwarded(command, scope.holder, scope.origin);
    else if (!admit(command, q, ACCESS_MANAGE))
        return;
    else if ((o->is_all || is_task) && !o->is_dry_run)
        command_bulk_task(command, TASK_REDRIVE);
    else
        command_bulk(command, BULK_REDRIVE, BULK_STATE_DEAD);
}

void
handle_dlq_redrive(struct command *command)
{
    const struct options *o = &command->options;
    if ((command->args[0] != NULL) + o->is_all + (o->count > 0) != 1 ||
        (command->args[0] != NULL && (o->filter != NULL || o->as_of != NULL))) {
        command_fail(command, EXIT_USAGE,
                     "specify exactly one of ID, --all and --count; --filter and --as-of require "
                     "--all or --count");
        return;
    }
    const struct queue *q = command_find_queue(command);
    if (q == NULL || !caller_require(command, ACCESS_MANAGE, q->name))
        return;
    bool needs_task = o->rate != 0 || o->has_no_wait;
    if (needs_task && !o->is_all)
        command_fail(command, EXIT_USAGE, "--rate and --no-wait require --all");
    else if (q->topic != NULL)
        command_fail_code(command, FAILURE_IS_TOPIC);
    else if (command_kind_of(command, q) == KIND_DLQ)
        command_fail(command, EXIT_USAGE,
                     "%s is the dead-letter queue of a subscription: specify the "
                     "subscription instead",
                     q->name);
    else if (command->args[0] == NULL)
        redrive_many(command, q);
    else if (dead_letters_are_foreign(q->state, q) || admit(command, q, ACCESS_MANAGE))
        redrive_one(command, q);
}

void
handle_dlq_purge(struct command *command)
{
    const struct queue *q = command_find_queue(command);
    if (q != NULL && admit(command, q, ACCESS_MANAGE))
        command_bulk(command, BULK_PURGE, BULK_STATE_DEAD);
}

/* --- Groups --- */

struct groups_context {
    uint64_t queue;    /* The queue's number. */
    uint64_t until_ms; /* When the scan stops, on the node's monotonic clock. */
    /* If set, the scan covers the forwarded dead letters in the queue, as in struct forwarded_scope. */
    bool is_forwarded;
    char origin[STORED_NAME_BYTES + 1];
    uint32_t examined;
    uint32_t step_end; /* The current call of groups_step() ends when `examined` reaches this. */
    bool has_seen;
    struct uuid seen; /* The last id that an earlier step has visited. */
    struct reasons reasons;
};

static enum scan_action
add_to_group_cb(void *ctx, struct message *m)
{
    struct groups_context *context = ctx;
    if (context->examined == context->step_end)
        return SCAN_STOP;
    context->examined++;
    if (!context->is_forwarded ||
        (forwarded_is_failure(m) && origin_matches(m, slice_from_text(context->origin))))
        reasons_add(&context->reasons, m);
    else if (context->reasons.total > 0)
        context->reasons.total--;
    return SCAN_CONTINUE;
}

static void
print_groups(struct bytes *out, const struct queue *q, const struct groups_context *context)
{
    const struct reasons *reasons = &context->reasons;
    uint32_t listed = 0;
    if (reasons->total == 0) {
        bytes_put_text(out, "there are no dead letters");
        return;
    }
    bytes_printf(out, "  count  reason    %s\n", context->is_forwarded ? "origin" : "text");
    for (uint32_t i = 0; i < reasons->count && i < GROUPS_LISTED; i++) {
        const struct reason_group *g = &reasons->groups[i];
        bytes_printf(out, "%7u  %-8s  ", g->count, msg_history_dead_reason_name(g->reason));
        printable_put_inline(out, context->is_forwarded ? slice_from_text(g->origin)
                                                        : slice_of(g->text, g->text_size));
        bytes_put_text(out, g->is_origin_gone ? " (no such queue)\n" : "\n");
        listed += g->count;
    }
    if (listed < reasons->scanned)
        bytes_printf(out, "%7u  with other %s\n", reasons->scanned - listed,
                     context->is_forwarded ? "origins" : "texts");
    if (reasons->scanned < reasons->total)
        bytes_printf(out,
                     "the counts are partial: they cover the newest %u of up to %llu "
                     "dead letters\n",
                     reasons->scanned, (unsigned long long)reasons->total);
    if (context->is_forwarded)
        bytes_printf(
            out,
            "a dead-letter exchange has forwarded them to the queue %s\n"
            "list a group with: holdfastctl msg search %s --filter origin=ORIGIN,reason=REASON\n"
            "return it with: holdfastctl dlq redrive %s --all --filter origin=ORIGIN,reason=REASON",
            q->name, q->name, q->name);
    else
        bytes_printf(out, "list a group with: holdfastctl dlq list --queue %s --filter 'text=TEXT'",
                     q->name);
}

/* Replies with the groups. is_complete is true if the scan has reached the oldest dead letter. */
static void
reply_groups(struct command *command, const struct queue *q, bool is_complete)
{
    struct groups_context *context = command->context;
    const struct state *s = command_state(command);
    struct reasons *reasons = &context->reasons;
    bool has_found_fewer = is_complete && reasons->scanned < reasons->total;
    /* Dead letters can come and go during the scan. */
    if (is_complete || reasons->total < reasons->scanned)
        reasons->total = reasons->scanned;
    reasons_sort(reasons);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    reasons_put(&w, reasons, GROUPS_LISTED);
    print_groups(&command->text, q, context);
    if (context->is_forwarded)
        json_put_bool(&w, "forwarded", true);
    else if (!dead_letters_report_left(s, q, &w, "\n", &command->text) && has_found_fewer)
        dead_letters_report_others(s, q, reasons->scanned, &w, "\n", &command->text);
    json_object_end(&w);
    command->then_cb = NULL;
    command_reply_query(command);
}

/* Scans the next GROUPS_STEP_MESSAGES dead letters, newest first. The command then
 * waits for a log barrier before it continues, so that other work can run in between. */
static void
groups_step(struct command *command)
{
    struct groups_context *context = command->context;
    const struct state *s = command_state(command);
    struct broker *b = command_broker(command);
    const struct queue *q = state_queue(s, context->queue);
    struct scan_progress progress;
    if (q == NULL) {
        command_fail_status(command, ST_NOTFOUND, "the queue no longer exists");
        return;
    }
    if (node_now_ms() >= context->until_ms || context->examined >= GROUPS_SCANNED_MAX ||
        command_is_abandoned(command)) {
        reply_groups(command, q, false);
        return;
    }
    if (!context->is_forwarded && !caller_require_shared(command, ACCESS_TO_READ, q))
        return;
    struct scan_range range =
        context->is_forwarded ? scan_range_of(s, q, false) : scan_range_of_all_dead(s, q);
    range.is_backward = true;
    range.after = context->has_seen ? &context->seen : NULL;
    context->step_end =
        (uint32_t)min_u64(context->examined + GROUPS_STEP_MESSAGES, GROUPS_SCANNED_MAX);
    enum status st = scan_range(b, &range, add_to_group_cb, context, &progress);
    if (st == ST_TIMEOUT || (st == ST_OK && progress.is_end)) {
        reply_groups(command, q, st == ST_OK);
        return;
    }
    if (!command_has_scanned(command, st, groups_step))
        return;
    context->seen = progress.seen;
    context->has_seen = true;
    command->then_cb = groups_step;
    command_wait_batch(command, broker_barrier(b));
}

void
handle_dlq_groups(struct command *command)
{
    const struct queue *q = command_find_queue(command);
    struct forwarded_scope scope;
    if (q == NULL || !command_find_forwarded(command, q, ACCESS_TO_READ, &scope) ||
        (scope.holder == NULL && !admit(command, q, ACCESS_TO_READ)) || !command_begin_op(command))
        return;
    struct groups_context *context = mem_calloc(1, sizeof *context);
    command->context = context; /* The command frees the context. */
    context->is_forwarded = scope.holder != NULL;
    (void)snprintf(context->origin, sizeof context->origin, "%s", scope.origin);
    q = context->is_forwarded ? scope.holder : q;
    context->queue = q->number;
    context->until_ms = node_now_ms() + GROUPS_SCAN_MS;
    context->reasons.total = context->is_forwarded ? q->counts.messages - q->counts.dead
                                                   : queue_dead_letters(command_state(command), q);
    groups_step(command);
}
