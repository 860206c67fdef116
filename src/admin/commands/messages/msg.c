/* Implements msg purge, move, promote, history and outcomes. Reading and adding messages uses the
 * admin requests of the base protocol, which queue_request.c handles. */
#include "admin/commands/messages/msg.h"

#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "admin/commands/messages/finished.h"
#include "admin/commands/table.h"
#include "base/json/json.h"
#include "base/minmax.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "broker/backlog/scan.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/core/work.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/publish/admission.h"
#include "queue/message/bulk.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/message/requeue.h"

#include <stdio.h>
#include <string.h>

#define OUTCOMES_COUNT          20
#define OUTCOMES_COUNT_MAX      1000
#define OUTCOMES_JSON_MAX_BYTES (256u << 10)

void
handle_msg_purge(struct command *command)
{
    command_bulk(command, BULK_PURGE,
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
    message_history_write_event(w, e);
    bytes_printf(&command->text, "\n%-24s  %s", e->at_ms != 0 ? command_time(e->at_ms).text : "-",
                 e->name);
    if (e->reason[0] != '\0')
        bytes_printf(&command->text, " (%s)", readable(e->reason));
    if (e->session != 0)
        bytes_printf(&command->text, ", consumer %llu", (unsigned long long)e->session);
}

void
command_put_outcome(struct command *command, struct json_writer *w, const struct message_outcome *o)
{
    const char *const keys[OUTCOME_TEXTS] = {"consumer", "last_error",
                                             o->has_job_id ? "job_id" : "publisher_id"};
    const char *const labels[OUTCOME_TEXTS] = {
        "consumer", "last error:", o->has_job_id ? "job id" : "publisher's id"};
    json_put_string(w, "outcome", outcome_name(o));
    bytes_put_text(&command->text, outcome_name(o));
    if (o->dead_reason != 0) {
        json_put_string(w, "reason", msg_history_dead_reason_name(o->dead_reason));
        bytes_printf(&command->text, " (%s)", msg_history_dead_reason_name(o->dead_reason));
    }
    json_put_u64(w, "finished_ms", o->at_ms);
    json_put_u64(w, "attempts", o->attempts);
    bytes_printf(&command->text, ", attempts %u", o->attempts);
    if (o->duration_ms != OUTCOMES_NO_DURATION) {
        json_put_u64(w, "duration_ms", o->duration_ms);
        bytes_printf(&command->text, ", duration %u ms", o->duration_ms);
    }
    for (enum outcome_text which = 0; which < OUTCOME_TEXTS; which++) {
        if (o->texts[which].size == 0)
            continue;
        json_put_text(w, keys[which], o->texts[which]);
        bytes_printf(&command->text, ", %s ", labels[which]);
        printable_put_inline(&command->text, o->texts[which]);
    }
}

void
command_put_outcome_line(struct command *command,
                         struct json_writer *w,
                         const char *queue,
                         const struct message_outcome *o)
{
    struct value_text id = command_id(&o->id);
    bytes_printf(&command->text, "%s  %s  ", command_time(o->at_ms).text, id.text);
    json_object_begin(w, NULL);
    json_put_string(w, "id", id.text);
    if (queue != NULL) {
        json_put_string(w, "queue", queue);
        bytes_printf(&command->text, "queue %s: ", queue);
    }
    command_put_outcome(command, w, o);
    json_object_end(w);
    bytes_put_u8(&command->text, '\n');
}

/* `outcome` may be NULL. */
static void
put_history_report(struct command *command,
                   const struct queue *q,
                   const struct history_report *history_report,
                   const struct message_outcome *outcome)
{
    struct value_text id = command_id(&history_report->id);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", id.text);
    json_put_string(&w, "state", history_report->state);
    json_put_u64(&w, "deliveries", history_report->deliveries);
    json_put_u64(&w, "dropped", history_report->dropped);
    json_array_begin(&w, "events");
    bytes_printf(&command->text, "message %s in queue %s: %s, deliveries %u", id.text, q->name,
                 readable(history_report->state), history_report->deliveries);
    for (uint32_t i = 0; i < history_report->count; i++) {
        put_event(command, &w, &history_report->events[i]);
        if (history_report->dropped > 0 && i == last_before_gap(history_report))
            bytes_printf(&command->text, "\n%-24s  (%u event%s not retained)", "...",
                         history_report->dropped, plural(history_report->dropped));
    }
    json_array_end(&w);
    if (history_report->lease_until_ms != 0) {
        json_put_u64(&w, "lease_until_ms", history_report->lease_until_ms);
        bytes_printf(&command->text, "\n%-24s  the lease will end",
                     command_time(history_report->lease_until_ms).text);
    }
    if (outcome != NULL) {
        bytes_put_text(&command->text, "\noutcome: ");
        command_put_outcome(command, &w, outcome);
    }
    if (history_report->text_size > 0) {
        json_put_text(&w, "text", slice_of(history_report->text, history_report->text_size));
        bytes_put_text(&command->text, "\nlast reason given: ");
        printable_put_inline(&command->text,
                             slice_of(history_report->text, history_report->text_size));
    }
    json_object_end(&w);
}

static struct history_report
report_of_finished(const struct message_outcome *o)
{
    struct history_report r = {.id = o->id, .state = "finished", .deliveries = o->attempts};
    if (o->duration_ms != OUTCOMES_NO_DURATION)
        r.events[r.count++] = (struct history_report_event){
            excess_u64(o->at_ms, o->duration_ms), 0, msg_history_name(MSG_HISTORY_DELIVERED), ""};
    r.events[r.count++] = (struct history_report_event){o->at_ms, 0, "finished", ""};
    return r;
}

void
horizon_add(struct horizon *horizon, const struct queue *q)
{
    const uint64_t *removed = q->ledger.removed;
    uint64_t since_ms = outcomes_horizon_ms(q);
    horizon->may_omit |= removed[REMOVED_DELETED] + removed[REMOVED_EXPIRED] +
                             removed[REMOVED_EXPIRED_UNDELIVERED] + removed[REMOVED_OVERFLOWED] >
                         0;
    if (horizon->oldest_ms == 0 || since_ms < horizon->oldest_ms)
        horizon->oldest_ms = since_ms;
    if (since_ms > q->created_ms && since_ms > horizon->evicted_ms) {
        horizon->evicted_ms = since_ms;
        memcpy(horizon->evicted_queue, q->name, strlen(q->name) + 1);
    }
}

uint64_t
horizon_ms(const struct horizon *horizon)
{
    return max_u64(horizon->oldest_ms, horizon->evicted_ms);
}

struct horizon_text
horizon_describe(const struct horizon *horizon)
{
    struct horizon_text ret;
    char shortest[160] = "";
    if (horizon->evicted_ms > horizon->oldest_ms)
        (void)snprintf(shortest, sizeof shortest, " (in queue %.80s, and further in some others)",
                       horizon->evicted_queue);
    (void)snprintf(
        ret.text, sizeof ret.text, "the records of finished messages reach back to %.32s%s%s",
        command_time(horizon_ms(horizon)).text, shortest,
        horizon->may_omit ? ", but can omit messages that were purged or expired on disk" : "");
    return ret;
}

/* Replies with the history of q's message with this id. Returns false, and leaves the command to the
 * caller, if q has neither the message nor its outcome. */
static bool
show_history(struct command *command, const struct queue *q, const struct uuid *id)
{
    struct broker *b = command_broker(command);
    struct history_report history_report;
    struct message *m = NULL;
    unsigned flags = FIND_LIVE | FIND_DEAD;
    if (caller_may_read_shared(command, q))
        flags |= FIND_SHARED;
    if (!command_has_scanned(command, scan_find(b, q, id, flags, &m), command_run))
        return true;
    struct message_outcome outcome;
    bool has_outcome =
        (m == NULL || m->state == MESSAGE_DEAD || m->queue != q) && outcomes_find(q, id, &outcome);
    if (m != NULL) {
        message_history_report(q, m, broker_cluster_time_ms(b), &history_report);
        scan_release(b, m);
    } else if (has_outcome) {
        history_report = report_of_finished(&outcome);
    } else {
        return false;
    }
    put_history_report(command, q, &history_report, has_outcome ? &outcome : NULL);
    /* Wait for a barrier, a batch that commits only if this node is still the
     * leader. */
    command_wait_batch(command, broker_barrier(b));
    return true;
}

void
handle_msg_history(struct command *command)
{
    struct uuid id;
    bool is_message_id = command_read_id(command->args[0], &id);
    bool has_queue = command->options.queue != NULL ||
                     (is_message_id && command->context == NULL && command_has_only_queue(command));
    command->allows_bins = !caller_uses_control_connection(command);
    const struct queue *q = has_queue ? command_find_queue(command) : NULL;
    if (has_queue && (q == NULL || (is_message_id && show_history(command, q, &id))))
        return;
    command_find_finished(command, q);
}

/* Returns true if --outcome is absent or valid. Otherwise sends an error reply and frees the
 * command. */
static bool
check_outcome_option(struct command *command)
{
    const char *wanted = command->options.outcome;
    struct bytes names = {0};
    bool is_valid = wanted == NULL || strcmp(wanted, "dead") == 0;
    for (struct message_outcome o = {.removal = 0}; !is_valid && o.removal < OUTCOME_REMOVALS;
         o.removal++) {
        is_valid = strcmp(wanted, outcome_name(&o)) == 0;
        bytes_printf(&names, ", %s", outcome_name(&o));
    }
    if (!is_valid)
        command_fail(command, EXIT_USAGE, "'%s' is not an outcome: use one of dead%.*s", wanted,
                     (int)names.size, (const char *)names.data);
    bytes_fini(&names);
    return is_valid;
}

/* Lists the newest outcomes that match. Returns true if there are more. */
static bool
put_outcomes(struct command *command, struct json_writer *w, const struct queue *q)
{
    const struct options *options = &command->options;
    uint64_t left =
        options->count == 0 ? OUTCOMES_COUNT : min_u64(options->count, OUTCOMES_COUNT_MAX);
    struct outcome_walk walk = {.queue = q};
    struct message_outcome o;
    while (outcomes_next(&walk, &o)) {
        if (options->outcome != NULL && strcmp(options->outcome, outcome_name(&o)) != 0)
            continue;
        if (left == 0 || command->json.size > OUTCOMES_JSON_MAX_BYTES)
            return true;
        left--;
        command_put_outcome_line(command, w, NULL, &o);
    }
    return false;
}

void
handle_msg_outcomes(struct command *command)
{
    const struct queue *q = check_outcome_option(command) ? command_find_queue(command) : NULL;
    if (q == NULL)
        return;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_array_begin(&w, "outcomes");
    bool has_more = put_outcomes(command, &w, q);
    json_array_end(&w);
    json_put_bool(&w, "has_more", has_more);
    json_put_u64(&w, "horizon_ms", outcomes_horizon_ms(q));
    json_object_end(&w);
    bytes_printf(&command->text, "%sthe records reach back to %s",
                 has_more ? "older outcomes are not shown: " : "",
                 command_time(outcomes_horizon_ms(q)).text);
    work_charge(command_broker(command), command->json.size);
    command_reply_query(command);
}

/* No key may publish to a holding queue, but a key that can restore one may move messages to it. */
static bool
require_target(struct command *command, const char *name)
{
    return name_is_holding(slice_from_text(name)) ? caller_require(command, ACCESS_ADMIN, ALL_NAMES)
                                                  : caller_require(command, ACCESS_PUBLISH, name);
}

void
handle_msg_move(struct command *command)
{
    const struct options *o = &command->options;
    if (o->to != NULL && !require_target(command, o->to))
        return;
    if (!o->is_dry_run)
        command_bulk_task(command, TASK_MOVE);
    else if (o->to != NULL)
        command_bulk_dry_move(command);
    else
        command_fail(command, EXIT_USAGE,
                     "--dry-run requires --to. To count the dead letters that would return to a "
                     "source queue, use 'dlq redrive SOURCE --all --dry-run'");
}

void
command_put_hold(struct command *command, struct json_writer *w, const struct queue *q)
{
    uint64_t until_ms = broker_held_until_ms(command_broker(command), q);
    if (until_ms == 0)
        return;
    json_put_u64(w, "held_until_ms", until_ms);
    bytes_printf(&command->text,
                 "\nnote: a snooze holds the queue until %s: to deliver now, run 'queue resume %s'",
                 command_time(until_ms).text, q->name);
}

/* A lease has no consumer to end, and the messages that wait for its key need not be successors. */
static void
end_withdrawn_lease(struct command *command, const struct queue *q, const struct uuid *id)
{
    struct broker *b = command_broker(command);
    batch_pin(b);
    withdrawn_jobs_end(b, leader_queue_use(q), withdrawn_find(q, 0, id));
    audit_message(b, q, EVENT_PROMOTE, id);
    batch_unpin(b);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "promoted", 0);
    bytes_printf(&command->text, "the withdrawn message %s of queue %s no longer counts as running",
                 command->args[0], q->name);
    command_put_hold(command, &w, q);
    json_object_end(&w);
    command_reply(command);
}

/* A lease has no consumer to end. As with "consumer end", its delivery uses no attempt.
 *
 * Has the errors of broker_promote(), and returns ST_TIMEOUT if m would expire at once. */
static enum status
end_lease(struct broker *b, struct message *m)
{
    const struct addition added = {.size = {.waiting = 1, .waiting_bytes = message_length_bytes(m)},
                                   .ignores_delayed = true};
    const enum failure code =
        admission_check_limits(b, leader_queue_use(m->queue), ADMIT_OPERATOR, &added);
    struct message waiting = *m;
    waiting.state = MESSAGE_WAITING;
    if (code != FAILURE_NONE)
        return code == FAILURE_TARGET_EXPIRES ? ST_DENIED : ST_RANGE;
    if (message_is_expired(&waiting, b->clock.time_ms) && !queue_forwards(m->queue))
        return ST_TIMEOUT;
    batch_pin(b);
    audit_message(b, m->queue, EVENT_PROMOTE, &m->id);
    (void)requeue_at_position(b, m, message_is_blocked(m) ? RETURN_INTERRUPTED : RETURN_EXCUSED,
                              MSG_HISTORY_CLOSED);
    batch_unpin(b);
    return ST_OK;
}

/* A message that is ready or in flight is not an error, because its delay can end at any moment. */
static void
promote_one(struct command *command, const struct queue *q)
{
    struct broker *b = command_broker(command);
    struct message *m = NULL;
    struct uuid id;
    if (!command_read_id(command->args[0], &id)) {
        command_fail(command, EXIT_USAGE,
                     "'%.128s' is not a valid message id: if it is a job id, 'job show' gives the "
                     "message id",
                     command->args[0]);
        return;
    }
    if (!command_has_scanned(command, scan_find(b, q, &id, FIND_LIVE | FIND_PAGE_IN, &m),
                             command_run))
        return;
    if (m == NULL && withdrawn_find(q, 0, &id) != NULL) {
        end_withdrawn_lease(command, q, &id);
        return;
    }
    if (m == NULL) {
        command_fail(command, EXIT_NOT_FOUND,
                     "there is no pending message %s in queue %s: see 'msg history'",
                     command->args[0], q->name);
        return;
    }
    bool ends_lease = m->state == MESSAGE_LEASED && command->options.is_forced;
    enum status st = ends_lease ? end_lease(b, m) : broker_promote(b, m);
    if (st == ST_DENIED) {
        command_fail_code(command, FAILURE_TARGET_EXPIRES);
        return;
    }
    if (st == ST_RANGE) {
        command_refuse(command, FAILURE_LENGTH_LIMIT,
                       "cannot promote the message: the queue has no space within max-length or "
                       "max-length-bytes");
        return;
    }
    if (st == ST_TIMEOUT) {
        command_fail(command, EXIT_REFUSED,
                     "cannot end the lease: the message has reached its time to live or retention, "
                     "so the queue would delete it, whereas its consumer can still finish it");
        return;
    }
    bool is_promoted = st == ST_OK;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "promoted", is_promoted);
    bytes_printf(&command->text, "message %s of queue %s %s", command->args[0], q->name,
                 is_promoted ? "promoted" : "is already ready or in flight");
    command_put_hold(command, &w, q);
    json_object_end(&w);
    command_reply(command);
}

void
handle_msg_promote(struct command *command)
{
    const struct options *o = &command->options;
    if ((command->args[0] != NULL) == o->is_all ||
        (!o->is_all && (o->filter != NULL || o->rate != 0 || o->is_dry_run || o->as_of != NULL))) {
        command_fail(
            command, EXIT_USAGE,
            "specify either ID or --all; --filter, --rate, --dry-run and --as-of require --all");
        return;
    }
    if (o->is_all && o->is_forced) {
        command_fail(command, EXIT_USAGE, "--force ends one lease, so it requires an ID");
        return;
    }
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    if (q->topic != NULL)
        command_fail_code(command, FAILURE_IS_TOPIC);
    else if (queue_is_frozen(q))
        command_fail_code(command, FAILURE_MOVING);
    else if (o->is_all)
        command_bulk_task(command, TASK_PROMOTE);
    else
        promote_one(command, q);
}
