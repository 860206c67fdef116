/* Chooses the queue in which a command looks for forwarded dead letters. */
#include "admin/commands/messages/forwarded.h"

#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "base/json/json.h"
#include "broker/backlog/scan.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/forwarded_tally.h"
#include "diagnostics/report.h"
#include "queue/message/origin.h"
#include "queue/work_steps.h"

/* Sends the error reply that lists a command for each destination, and frees the command. */
static void
refuse_choice(struct command *command,
              const struct queue *q,
              const struct forwarded_destinations *to)
{
    struct bytes list = {0};
    bool has_others = to->is_partial;
    for (uint32_t i = 0; i < to->count; i++) {
        if (!caller_has(command, ACCESS_TO_SEE, to->all[i]->name))
            has_others = true;
        else if (to->all[i] != q)
            bytes_printf(&list, "%s'dlq redrive %s --all --filter origin=%s'",
                         list.size > 0 ? " or " : "", to->all[i]->name, q->name);
    }
    if (has_others)
        bytes_printf(&list, "%s'dlq redrive QUEUE --all --filter origin=%s'",
                     list.size > 0 ? " or " : "", q->name);
    command_fail(command, EXIT_REFUSED,
                 "the dead-letter exchange of %s %s, so its messages there can be copies, retries "
                 "or due work. Check them with 'msg search', and name the queue that holds them "
                 "and their origin: %.*s",
                 q->name,
                 to->count > 1 || to->is_partial ? "can lead to several queues"
                                                 : "leads to a queue that forwards them again",
                 (int)list.size, (const char *)list.data);
    bytes_fini(&list);
}

bool
command_find_forwarded(struct command *command,
                       const struct queue *q,
                       uint8_t permissions,
                       struct forwarded_scope *ret)
{
    bool has_own = queue_dead_letters(q->state, q) > 0 && !forward_is_flowing(q);
    bool is_holder = command_filters_origin(command) || (!has_own && forwarded_is_last_stop(q));
    *ret = (struct forwarded_scope){is_holder ? q : NULL, ""};
    if (is_holder || has_own)
        return true;
    const struct forwarded_destinations to = forwarded_find_destinations(q);
    if (!to.is_partial && (to.count == 0 || (to.count == 1 && to.all[0] == q)))
        return true;
    *ret = (struct forwarded_scope){forwarded_find_holder(q), q->name};
    if (ret->holder == NULL)
        refuse_choice(command, q, &to);
    else if (!caller_has(command, permissions, ret->holder->name))
        command_refuse(command, FAILURE_DENIED,
                       "the dead letters of %s are in the destination of its dead-letter exchange: "
                       "the command needs the same permission on that queue",
                       q->name);
    else
        return caller_require(command, permissions, ret->holder->name);
    return false;
}

static enum status
find_in(struct broker *b,
        struct forwarded_scope scope,
        const struct uuid *id,
        unsigned flags,
        struct message **ret_message)
{
    struct message *m = NULL;
    enum status st = scan_find(b, scope.holder, id, FIND_LIVE | flags, &m);
    if (st != ST_OK)
        return st;
    if (!origin_matches(m, slice_from_text(scope.origin))) {
        scan_release(b, m);
        return ST_NOTFOUND;
    }
    *ret_message = m;
    return ST_OK;
}

static enum status
find_message(const struct command *command,
             const struct queue *q,
             const struct uuid *id,
             unsigned flags,
             struct message **ret_message)
{
    struct broker *b = command_broker(command);
    const struct queue *holder = forwarded_find_holder(q);
    enum status st = find_in(b, (struct forwarded_scope){q, ""}, id, flags, ret_message);
    if (st == ST_NOTFOUND && holder != NULL && caller_has(command, ACCESS_MANAGE, holder->name))
        st = find_in(b, (struct forwarded_scope){holder, q->name}, id, flags, ret_message);
    return st;
}

/* Checks that m can return to its origin. On failure, releases m, sends an error reply, frees the
 * command and returns false. */
static bool
admit_return(struct command *command, struct message *m)
{
    struct broker *b = command_broker(command);
    const struct queue *origin = origin_queue(m);
    const char *obstacle = origin == NULL                ? "its origin no longer exists"
                           : m->is_damaged               ? "its body is corrupt"
                           : m->state != MESSAGE_WAITING ? "it is in flight"
                                                         : NULL;
    unsigned code = obstacle != NULL ? 0
                    : !forwarded_may_return(b, command->grant.credential, true, m)
                        ? FAILURE_DENIED
                        : trim_check_keeps(origin->settings, origin);
    if (obstacle == NULL && code == 0)
        return true;
    scan_release(b, m);
    if (obstacle != NULL)
        command_fail(command, EXIT_REFUSED, "cannot redrive the message: %s", obstacle);
    else if (code == FAILURE_DENIED)
        command_refuse(command, code,
                       "this command requires the publish or manage permission on '%s'",
                       origin->name);
    else
        command_fail_code(command, code);
    return false;
}

static void
reply_dry(struct command *command, const struct queue *holder, const struct queue *origin)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", holder->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "redriven", 1);
    json_put_bool(&w, "forwarded", true);
    json_put_bool(&w, "dry_run", true);
    json_object_end(&w);
    bytes_printf(&command->text, "would be redriven: %s in queue %s, to %s", command->args[0],
                 holder->name, origin->name);
    command_reply_query(command);
}

void
command_redrive_forwarded(struct command *command, const struct queue *q, const struct uuid *id)
{
    struct broker *b = command_broker(command);
    bool is_dry = command->options.is_dry_run;
    struct message *m = NULL;
    enum status st = find_message(command, q, id, is_dry ? 0 : FIND_PAGE_IN, &m);
    if (!command_has_scanned(command, st, command_run))
        return;
    if (st == ST_NOTFOUND && dead_letters_are_foreign(q->state, q))
        command_fail_code(command, FAILURE_IS_DLQ);
    else if (st != ST_OK)
        command_fail_status(command, st,
                            queue_forwards(q)
                                ? "there is no such message in the DLQ: if it was forwarded, "
                                  "specify the queue that holds it"
                                : "there is no such message in the DLQ");
    if (st != ST_OK || !admit_return(command, m))
        return;
    const struct queue *holder = m->queue;
    const struct queue *origin = origin_queue(m);
    if (is_dry) {
        scan_release(b, m);
        reply_dry(command, holder, origin);
        return;
    }
    const struct task_spec spec = {.kind = TASK_REDRIVE,
                                   .credential = command->grant.credential,
                                   .target = slice_from_text(origin->name),
                                   .reasons = (uint8_t)(1u << origin_of(m).reason),
                                   .max = 1,
                                   .forbids_expiry = !command->options.accepts_expiry,
                                   .only = m};
    admin_op_end(b, &command->charge); /* The task counts against max-admin-operations instead. */
    command_reply_start(command, holder, &spec, broker_start_task(b, holder, &spec));
}

static void
put_holders(struct json_writer *w, const struct forwarded_holder *h)
{
    json_array_begin(w, "dead_letters_in");
    json_object_begin(w, NULL);
    json_put_string(w, "queue", h->queue->name);
    json_put_u64(w, "count", h->count);
    json_put_bool(w, "exact", h->is_exact);
    json_object_end(w);
    json_array_end(w);
}

void
command_put_holder(const struct command *command,
                   struct json_writer *w,
                   struct bytes *text,
                   const struct queue *q)
{
    struct forwarded_tally tally;
    forwarded_tally_init(&tally, q->state, WORK_TURN_STEPS);
    const struct forwarded_holder h = forwarded_tally_count(&tally, q);
    forwarded_tally_fini(&tally);
    /* A setting names a shared dead-letter queue to everybody who may see q. */
    if (dead_letters_shared_queue(q->state, q) != NULL)
        report_forwarded(w, &h);
    else if (h.queue != NULL && caller_has(command, ACCESS_TO_SEE, h.queue->name))
        put_holders(w, &h);
    else
        return;
    if (text != NULL && (h.count > 0 || !h.is_exact))
        bytes_printf(text, "\ndead letters in the queue %s: %s%llu; see 'dlq groups %s'",
                     h.queue->name, h.is_exact ? "" : "at least ", (unsigned long long)h.count,
                     q->name);
}

void
command_put_redrive_note(struct command *command,
                         struct json_writer *w,
                         const struct queue *q,
                         bool is_forwarded,
                         bool has_found_nothing)
{
    if ((!is_forwarded && dead_letters_report_left(q->state, q, w, "; ", &command->text)) ||
        !has_found_nothing)
        return;
    struct bytes note = {0};
    bytes_printf(&note, "no dead letter matched. 'dlq groups %s' counts those in that queue, ",
                 q->name);
    if (is_forwarded && q->counts.messages > 0)
        bytes_printf(&note,
                     "and 'msg search %s --filter origin=*' lists all forwarded messages. Expired "
                     "ones can be due work, and return only with '--filter origin=ORIGIN' on that "
                     "queue. A header x-death that a publisher wrote is ignored: move such "
                     "messages with 'msg move --to'",
                     q->name);
    else
        bytes_put_text(&note, "'queue show' says where a queue's failed messages go, and 'queue "
                              "list' shows which queues have dead letters");
    json_put_text(w, "note", slice_of(note.data, note.size));
    bytes_printf(&command->text, "; %.*s", (int)note.size, (const char *)note.data);
    bytes_fini(&note);
}
