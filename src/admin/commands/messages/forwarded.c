/* Finds the queue in which a command must look for forwarded dead letters. */
#include "admin/commands/messages/forwarded.h"

#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "base/json/json.h"
#include "broker/backlog/scan.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "queue/message/origin.h"

/* Removes the holders on which the caller has none of the permissions. */
static struct forwarded_holders
permitted(const struct command *command, struct forwarded_holders holders, uint8_t permissions)
{
    unsigned count = 0;
    for (unsigned i = 0; i < holders.count; i++)
        if (caller_has(command, permissions, holders.all[i].queue->name))
            holders.all[count++] = holders.all[i];
    holders.count = count;
    return holders;
}

/* Each holder can have a copy of the same message, so only the operator can choose among them. */
static void
fail_ambiguous(struct command *command, const struct queue *q, const struct forwarded_holders *h)
{
    struct bytes names = {0};
    for (unsigned i = 0; i < h->count; i++)
        bytes_printf(&names, "%s%s", i > 0 ? ", " : "", h->all[i].queue->name);
    command_fail(command, EXIT_REFUSED,
                 "the dead-letter exchange of %s leads to several queues, which can hold copies of "
                 "the same message: use 'dlq groups QUEUE' or 'dlq redrive QUEUE --filter "
                 "origin=%s' with one of %.*s",
                 q->name, q->name, (int)names.size, (const char *)names.data);
    bytes_fini(&names);
}

bool
command_find_forwarded(struct command *command,
                       const struct queue *q,
                       uint8_t permissions,
                       struct forwarded_scope *ret)
{
    const struct state *s = replica_state(command->node->replica);
    *ret = (struct forwarded_scope){command_filters_origin(command) ? q : NULL, ""};
    if (ret->holder != NULL || (queue_dead_letters(s, q) > 0 && !forward_is_flowing(q)))
        return true;
    const struct forwarded_holders all = forwarded_find_holders(s, q);
    const struct forwarded_holders holders = permitted(command, all, permissions);
    bool is_certain = all.count > 0 && all.all[0].count > 0;
    if (!is_certain && forwarded_is_holder(s, q)) {
        ret->holder = q;
        return true;
    }
    if (is_certain && (holders.count == 0 || holders.all[0].count == 0)) {
        command_refuse(command, FAILURE_DENIED,
                       "the dead letters of %s are in a destination of its dead-letter exchange: "
                       "the command needs the same permission on that queue",
                       q->name);
        return false;
    }
    if (holders.count > 1) {
        fail_ambiguous(command, q, &holders);
        return false;
    }
    if (holders.count == 0)
        return true;
    *ret = (struct forwarded_scope){holders.all[0].queue, q->name};
    return caller_require(command, permissions, ret->holder->name);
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
    struct broker *b = replica_broker(command->node->replica);
    const struct forwarded_holders holders = permitted(
        command, forwarded_find_holders(replica_state(command->node->replica), q), ACCESS_MANAGE);
    enum status st = find_in(b, (struct forwarded_scope){q, ""}, id, flags, ret_message);
    for (unsigned i = 0; i < holders.count && st == ST_NOTFOUND; i++)
        st = find_in(b, (struct forwarded_scope){holders.all[i].queue, q->name}, id, flags,
                     ret_message);
    return st;
}

/* Checks that m can return to its origin. On failure, releases m, sends an error reply, frees the
 * command and returns false. */
static bool
admit_return(struct command *command, struct message *m)
{
    struct broker *b = replica_broker(command->node->replica);
    const struct queue *origin = origin_queue(m);
    const char *obstacle = origin == NULL                ? "its origin no longer exists"
                           : m->is_damaged               ? "its body is corrupt"
                           : m->state != MESSAGE_WAITING ? "it is in flight"
                                                         : NULL;
    unsigned code = obstacle != NULL ? 0
                    : !forwarded_may_return(b, command->grant.credential, m)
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
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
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
    struct broker *b = replica_broker(command->node->replica);
    bool is_dry = command->options.is_dry_run;
    struct message *m = NULL;
    enum status st = find_message(command, q, id, is_dry ? 0 : FIND_PAGE_IN, &m);
    if (!command_has_scanned(command, st, command_run))
        return;
    if (st != ST_OK) {
        command_fail_status(command, st, "there is no such message in the DLQ");
        return;
    }
    if (!admit_return(command, m))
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
                                   .max = 1,
                                   .only = m};
    admin_op_end(b, &command->charge); /* The task counts against max-admin-operations instead. */
    command_reply_start(command, holder, &spec, broker_start_task(b, holder, &spec));
}

void
command_put_holders(const struct command *command,
                    struct json_writer *w,
                    struct bytes *text,
                    const struct queue *q)
{
    const struct forwarded_holders holders = permitted(
        command, forwarded_find_holders(replica_state(command->node->replica), q), ACCESS_TO_SEE);
    if (holders.count == 0)
        return;
    json_array_begin(w, "dead_letters_in");
    for (const struct forwarded_holder *h = holders.all; h < holders.all + holders.count; h++) {
        json_object_begin(w, NULL);
        json_put_string(w, "queue", h->queue->name);
        json_put_u64(w, "count", h->count);
        json_put_bool(w, "exact", h->is_exact);
        if (forward_is_delay_queue(h->queue))
            json_put_bool(w, "delay_queue", true);
        json_object_end(w);
        if (text != NULL)
            bytes_printf(text, "\ndead letters in the queue %s: %s%llu; see 'dlq groups %s'",
                         h->queue->name, h->is_exact ? "" : "at least ",
                         (unsigned long long)h->count,
                         holders.count == 1 ? q->name : h->queue->name);
    }
    json_array_end(w);
}
