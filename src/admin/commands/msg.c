/* Implements msg purge, msg move, msg promote and msg history. Reading and adding messages uses
 * the admin requests of the base protocol, which queue_request.c handles. */
#include "admin/authz.h"
#include "admin/commands/bulk.h"
#include "admin/commands/table.h"
#include "base/json/json.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "broker/admin/message_history.h"
#include "broker/backlog/scan.h"
#include "broker/delivery/dead_letters.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"

#include <string.h>

void
handle_msg_purge(struct command *command)
{
    command_bulk(command, false,
                 command->options.is_all ? BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT
                                         : BULK_STATE_WAITING);
}

/* Returns the text form of a state or reason, given its name in the JSON reply. */
static const char *
readable(const char *name)
{
    if (strcmp(name, "in_flight") == 0)
        return "in flight";
    return strcmp(name, msg_history_reason(MSG_HISTORY_RELEASED)) == 0 ? "retry" : name;
}

/* Returns the index of the event after which a full history has dropped events. The stored events
 * follow the acceptance and the first delivery, and never begin with a delivery. */
static uint32_t
last_before_gap(const struct history_report *history_report)
{
    const char *delivered = msg_history_name(MSG_HISTORY_DELIVERED);
    return MSG_HISTORY_FIRST + (strcmp(history_report->events[1].name, delivered) == 0 ? 1u : 0u);
}

static void
put_event(struct command *command, struct json_writer *w, const struct history_report_event *e)
{
    char time[COMMAND_TIME_BYTES] = "-";
    if (e->at_ms != 0)
        command_time(e->at_ms, time);
    message_history_write_event(w, e);
    bytes_printf(&command->text, "\n%-24s  %s", time, e->name);
    if (e->reason[0] != '\0')
        bytes_printf(&command->text, " (%s)", readable(e->reason));
    if (e->session != 0)
        bytes_printf(&command->text, ", consumer %llu", (unsigned long long)e->session);
}

static void
put_history_report(struct command *command,
                   const struct queue *q,
                   const struct history_report *history_report)
{
    char id[UUID_TEXT_SIZE + 1] = {0};
    struct json_writer w;
    uuid_format(&history_report->id, id);
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", id);
    json_put_string(&w, "state", history_report->state);
    json_put_u64(&w, "deliveries", history_report->deliveries);
    json_put_u64(&w, "dropped", history_report->dropped);
    json_array_begin(&w, "events");
    bytes_printf(&command->text, "message %s in queue %s: %s, deliveries %u", id, q->name,
                 readable(history_report->state), history_report->deliveries);
    for (uint32_t i = 0; i < history_report->count; i++) {
        put_event(command, &w, &history_report->events[i]);
        if (history_report->dropped > 0 && i == last_before_gap(history_report))
            bytes_printf(&command->text, "\n%-24s  (%u event%s not retained)", "...",
                         history_report->dropped, plural(history_report->dropped));
    }
    json_array_end(&w);
    if (history_report->lease_until_ms != 0) {
        char time[COMMAND_TIME_BYTES];
        command_time(history_report->lease_until_ms, time);
        json_put_u64(&w, "lease_until_ms", history_report->lease_until_ms);
        bytes_printf(&command->text, "\n%-24s  the lease will end", time);
    }
    if (history_report->text_size > 0) {
        json_put_text(&w, "text", slice_of(history_report->text, history_report->text_size));
        bytes_put_text(&command->text, "\nlast reason given: ");
        printable_put_inline(&command->text,
                             slice_of(history_report->text, history_report->text_size));
    }
    json_object_end(&w);
}

void
handle_msg_history(struct command *command)
{
    struct broker *b = replica_broker(command->node->replica);
    struct uuid id;
    struct history_report history_report;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not a valid message id", command->args[0]);
        return;
    }
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    struct message *m = NULL;
    unsigned flags = FIND_LIVE | FIND_DEAD;
    if (caller_may_read_shared(command, q))
        flags |= FIND_SHARED;
    if (!command_has_scanned(command, scan_find(b, q, &id, flags, &m), command_run))
        return;
    if (m == NULL) {
        command_fail(command, EXIT_NOT_FOUND, "there is no message %s in queue %s",
                     command->args[0], q->name);
        return;
    }
    message_history_report(q, m, broker_cluster_time_ms(b), &history_report);
    scan_release(b, m);
    put_history_report(command, q, &history_report);
    /* Wait for a barrier, a batch that commits only if this node is still the
     * leader. */
    command_wait_batch(command, broker_barrier(b));
}

void
handle_msg_move(struct command *command)
{
    if (command->options.to == NULL || caller_require(command, ACCESS_PUBLISH, command->options.to))
        command_bulk_task(command, TASK_MOVE);
}

/* A message that is ready or in flight is not an error, because its delay can end at any moment. */
static void
promote_one(struct command *command, const struct queue *q)
{
    struct broker *b = replica_broker(command->node->replica);
    struct message *m = NULL;
    struct uuid id;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE, "'%s' is not a valid message id", command->args[0]);
        return;
    }
    if (!command_has_scanned(command, scan_find(b, q, &id, FIND_LIVE | FIND_PAGE_IN, &m),
                             command_run))
        return;
    if (m == NULL) {
        command_fail(command, EXIT_NOT_FOUND,
                     "there is no pending message %s in queue %s: see 'msg history'",
                     command->args[0], q->name);
        return;
    }
    bool is_promoted = broker_promote(b, m);
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "promoted", is_promoted);
    json_object_end(&w);
    bytes_printf(&command->text, "message %s of queue %s %s", command->args[0], q->name,
                 is_promoted ? "promoted" : "is already ready or in flight");
    command_reply(command);
}

void
handle_msg_promote(struct command *command)
{
    const struct options *o = &command->options;
    if ((command->args[0] != NULL) == o->is_all ||
        (!o->is_all && (o->filter != NULL || o->rate != 0))) {
        command_fail(command, EXIT_USAGE,
                     "specify either ID or --all; --filter and --rate require --all");
        return;
    }
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    if (q->topic != NULL)
        command_fail_code(command, FAILURE_IS_TOPIC);
    else if (queue_is_fenced(q))
        command_fail_code(command, FAILURE_MOVING);
    else if (o->is_all)
        command_bulk_task(command, TASK_PROMOTE);
    else
        promote_one(command, q);
}
