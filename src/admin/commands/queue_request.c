/* Runs the admin requests of the base protocol as admin commands, with the same
 * request and reply formats as over WebSocket. A user of the control socket is an
 * administrator of every queue. An access key is limited to the queues on which it
 * has permissions. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "broker/client/admin.h"
#include "broker/core/dead_letters.h"
#include "broker/core/events.h"
#include "broker/core/internal.h"
#include "broker/tenant/authz.h"
#include "protocol/websocket/request.h"

#include <string.h>

/* Parses an admin request. text must be valid UTF-8, as all command arguments are.
 * Returns NULL if memory is exhausted. */
static struct request *
parse(struct slice text)
{
    struct request_source source = {.role = ROLE_ADMIN, .type = QUEUE_DISTRIBUTE};
    struct request_parser *parser = request_parser_new();
    struct request *r = request_parse(parser, &source, true, text);
    request_parser_free(parser);
    return r;
}

/* Returns a set of permissions, any one of which allows the request. */
static uint8_t
permissions_for(const struct request *r)
{
    return r->rpc.kind == RPC_ADMIN ? authz_needed_for(r->admin->command) : ACCESS_TO_SEE;
}

/* Finds the queue and checks the request's size against its limit. On failure, sends an
 * error reply, frees the command and returns NULL. */
static const struct queue *
find_queue(struct command *command, size_t size)
{
    const struct queue *q = command_find_queue(command);
    if (q == NULL || size <= q->settings[SETTING_MAX_WS_MSG_LEN])
        return q;
    command_fail(command, EXIT_USAGE, "the request exceeds %llu bytes (max-ws-msg-len of queue %s)",
                 (unsigned long long)q->settings[SETTING_MAX_WS_MSG_LEN], q->name);
    return NULL;
}

/* Checks the caller's permission on the shared dead-letter queue of q. Without it, a history
 * request is limited to q. On failure, sends an error reply, frees the command and returns
 * false. */
static bool
admit_shared(struct command *command, const struct queue *q, struct request *r)
{
    const struct queue *dlq = dead_letters_shared_queue(command_state(command), q);
    if (dlq == NULL || r->rpc.kind != RPC_ADMIN)
        return true;
    if (r->admin->command == ADMIN_HISTORY && !caller_has(command, permissions_for(r), dlq->name))
        r->admin->is_detailed = false;
    return !authz_covers_shared(r->admin) || caller_require(command, permissions_for(r), dlq->name);
}

void
handle_admin_request(struct command *command)
{
    struct slice text = slice_from_text(command->args[0]);
    struct request *r = parse(text);
    if (r == NULL) {
        command_fail_status(command, ST_NOMEM, "");
        return;
    }
    command->queue_permissions = permissions_for(r);
    command->allows_bins =
        r->rpc.kind == RPC_ADMIN && !caller_uses_control_connection(command) &&
        (r->admin->command == ADMIN_GETMSGS || r->admin->command == ADMIN_GETMSG ||
         r->admin->command == ADMIN_HISTORY);
    const struct queue *q = find_queue(command, text.size);
    if (q == NULL || !admit_shared(command, q, r)) {
        rpc_free(&r->rpc);
        return;
    }
    if (r->rpc.kind == RPC_ADMIN) /* See authz_allow_parked(). */
        r->admin->credential = command->grant.credential;
    r->rpc.conn = command_wait_reply(command);
    enum status st = broker_admin_request(command_broker(command), slice_from_text(q->name), r);
    if (st != ST_OK)
        command_fail_status(command, st, "there is no such queue");
}

/* Handles the audit and notifications requests for the entire cluster. */
void
handle_admin_events(struct command *command)
{
    struct broker *b = command_broker(command);
    struct request *r = parse(slice_from_text(command->args[0]));
    if (r == NULL) {
        command_fail_status(command, ST_NOMEM, "");
        return;
    }
    if (r->code != 0 || r->rpc.kind != RPC_ADMIN || r->admin->events.list == 0) {
        command_fail(command, EXIT_USAGE, "%s",
                     failure_text(r->code != 0 ? r->code : FAILURE_COMMAND));
    } else {
        struct json_writer w = command_begin_json(command);
        broker_read_events(
            b, &r->admin->events,
            &(struct viewer){.is_operator = command->caller == NULL, .key = command->caller}, &w);
        json_object_end(&w);
        command_wait_batch(command, broker_barrier(b));
    }
    rpc_free(&r->rpc);
}
