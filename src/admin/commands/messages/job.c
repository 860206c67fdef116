/* Implements job show, job cancel and job reschedule. A failure also waits for a commit, because
 * an application may act on the news that its job is gone or has started. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/expect.h"
#include "admin/commands/messages/msg.h"
#include "admin/commands/table.h"
#include "base/mem.h"
#include "base/text/calendar.h"
#include "broker/operator/operate.h"
#include "broker/publish/pending.h"
#include "diagnostics/waits.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/withdrawn.h"

/* Returns the command's queue and the stored job id, which is in `buffer`. On failure, sends an
 * error reply, frees the command and returns NULL. */
static const struct queue *
read_job(struct command *command, uint8_t buffer[JOB_STORED_BYTES], struct slice *ret_job_id)
{
    *ret_job_id = job_id_store(slice_from_text(command->args[0]), buffer);
    if (ret_job_id->size > 0)
        return command_find_queue(command);
    command_fail(command, EXIT_USAGE,
                 "invalid job id: use 1 to %d bytes without control characters", JOB_ID_BYTES);
    return NULL;
}

static void
refuse_absent_cb(struct command *command)
{
    command_refuse(command, FAILURE_NO_JOB, "the queue has no pending job '%s'", command->args[0]);
}

static void
refuse_unknown_cb(struct command *command)
{
    const struct horizon_text *horizon = command->context;
    command_refuse(command, FAILURE_NO_JOB,
                   "the queue has no pending job '%s' and no outcome for it: %s", command->args[0],
                   horizon->text);
}

static void
refuse_in_flight_cb(struct command *command)
{
    command_refuse(command, FAILURE_JOB_IN_FLIGHT,
                   "job '%s' is already in flight, so it was not changed", command->args[0]);
}

static void
refuse_cancel_cb(struct command *command)
{
    command_refuse(
        command, FAILURE_JOB_IN_FLIGHT,
        "job '%s' is already in flight, so it was not changed: add --in-flight to stop it",
        command->args[0]);
}

/* Writes a reply in which `field` has `value`. Omits the message of an absent job, and a ready time
 * of 0. `predecessor` is the withdrawn job for which the job waits, or NULL. */
static void
put_job(struct command *command,
        const struct queue *q,
        const struct pending_job *job,
        const struct withdrawn_job *predecessor,
        const char *field,
        const char *value)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "job", command->args[0]);
    json_put_string(&w, field, value);
    bool is_stopped = job->state == JOB_IN_FLIGHT && command->options.is_in_flight;
    if (is_stopped)
        json_put_bool(&w, "started", true);
    bytes_printf(&command->text, "job %s in queue %s: %s", command->args[0], q->name,
                 is_stopped                    ? "cancelled in flight"
                 : job->state == JOB_IN_FLIGHT ? "in flight"
                                               : value);
    if (job->ready_ms != 0) {
        json_put_u64(&w, "ready_ms", job->ready_ms);
        bytes_printf(&command->text, ", due %s", command_time(job->ready_ms).text);
    }
    if (job->state != JOB_ABSENT) {
        struct value_text id = command_id(&job->id);
        json_put_string(&w, "id", id.text);
        bytes_printf(&command->text, ", message %s", id.text);
    }
    if (predecessor != NULL) {
        waits_put_predecessor(&w, q, predecessor);
        bytes_put_text(&command->text, "\nit waits for ");
        waits_print_predecessor(&command->text, q, predecessor);
        bytes_printf(&command->text, "\nto start it anyway, run 'msg promote %s --queue %s'",
                     command_id(&job->id).text, q->name);
    }
    json_object_end(&w);
}

/* A publisher may not see the consumer or the error, which can quote another publisher's body. */
static void
put_finished(struct command *command, const struct queue *q, struct message_outcome o)
{
    o.texts[OUTCOME_TEXT_PUBLISHER_ID].size = 0;
    if (!caller_has(command, ACCESS_TO_READ, q->name))
        o.texts[OUTCOME_TEXT_CONSUMER].size = o.texts[OUTCOME_TEXT_ERROR].size = 0;
    struct value_text id = command_id(&o.id);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", q->name);
    json_put_string(&w, "job", command->args[0]);
    json_put_string(&w, "state", "finished");
    json_put_string(&w, "id", id.text);
    bytes_printf(&command->text,
                 "job %s in queue %s: finished %s, message %s\noutcome: ", command->args[0],
                 q->name, command_time(o.at_ms).text, id.text);
    command_put_outcome(command, &w, &o);
    json_object_end(&w);
}

void
handle_job_show(struct command *command)
{
    static const char *const states[] = {[JOB_WAITING] = "waiting",
                                         [JOB_DELAYED] = "delayed",
                                         [JOB_RETRYING] = "retrying",
                                         [JOB_IN_FLIGHT] = "in_flight"};
    struct broker *b = command_broker(command);
    uint8_t stored[JOB_STORED_BYTES];
    struct slice job_id;
    struct message_outcome outcome;
    const struct queue *q = read_job(command, stored, &job_id);
    if (q == NULL)
        return;
    struct pending_job job = pending_job_find(b, q, stored);
    if (job.state != JOB_ABSENT) {
        put_job(command, q, &job, job.state == JOB_IN_FLIGHT ? NULL : withdrawn_find_job(q, stored),
                "state", states[job.state]);
    } else if (job_index_find_outcome(q, job_id, &outcome)) {
        put_finished(command, q, outcome);
    } else {
        struct horizon horizon = {0};
        horizon_add(&horizon, q);
        const struct horizon_text text = horizon_describe(&horizon);
        command->context = mem_copy(&text, sizeof text);
        command->then_cb = refuse_unknown_cb;
    }
    command_wait_batch(command, broker_barrier(b));
}

/* Returns true if the caller is a publisher that uses a library or cannot manage the queue. Such
 * callers cancel so many jobs that they would displace all other events from the audit log. */
static bool
is_application(const struct command *command, const struct queue *q)
{
    return caller_has(command, ACCESS_PUBLISH, q->name) &&
           (caller_uses_control_connection(command) ||
            !caller_has(command, ACCESS_MANAGE, q->name));
}

/* A job that is due has the time "now", but also keeps the time for which it was scheduled. */
static bool
expected_value_cb(const struct command *command,
                  const void *object,
                  struct slice name,
                  const char *expected,
                  struct bytes *out)
{
    const struct pending_job *job = object;
    const struct value_text at = command_time(job->ready_ms);
    if (slice_equal_text(name, "id"))
        bytes_put_text(out, command_id(&job->id).text);
    else if (!slice_equal_text(name, "at"))
        return false;
    else if (job->ready_ms > command_now_ms(command) ||
             slice_equal_text(slice_from_text(expected), at.text))
        bytes_put_text(out, at.text);
    else
        bytes_put_text(out, "now");
    return true;
}

/* A repeated request would not meet its own expectation. An absent job has an error of its own. */
static bool
meets_expectation(struct command *command, const struct queue *q, const uint8_t *stored)
{
    if (command->options.expect == NULL)
        return true;
    if (command->options.request_id != NULL) {
        command_fail(command, EXIT_USAGE, "expect cannot be combined with request-id");
        return false;
    }
    const struct pending_job job = pending_job_find(command_broker(command), q, stored);
    return job.state == JOB_ABSENT || command_meets_expectation(command, expected_value_cb, &job);
}

/* Reschedules the job to at_ms, or cancels it if at_ms is 0. */
static void
change_job(struct command *command, uint64_t at_ms)
{
    struct broker *b = command_broker(command);
    char text[FAILURE_TEXT_BYTES];
    uint8_t stored[JOB_STORED_BYTES];
    struct job_change change = {.at_ms = at_ms, .cancels_in_flight = command->options.is_in_flight};
    const struct queue *q = read_job(command, stored, &change.job_id);
    if (q == NULL || !meets_expectation(command, q, stored))
        return;
    if (command->options.request_id != NULL)
        change.request_id = slice_from_text(command->options.request_id);
    change.is_audited = !is_application(command, q);
    enum status status = pending_job_change(b, q, &change);
    if (!command_has_scanned(command, status, command_run))
        return;
    unsigned code = status == ST_OK ? change.code : FAILURE_NO_MEMORY;
    if (code == FAILURE_NO_JOB || code == FAILURE_JOB_IN_FLIGHT) {
        command->then_cb = code == FAILURE_NO_JOB ? refuse_absent_cb
                           : at_ms == 0           ? refuse_cancel_cb
                                                  : refuse_in_flight_cb;
    } else if (code != 0) {
        command_refuse(command, code, "%s", failure_describe(code, &change.late, text));
        return;
    } else {
        if (at_ms == 0)
            change.job.ready_ms = 0;
        put_job(command, q, &change.job, NULL, "result", at_ms == 0 ? "cancelled" : "rescheduled");
    }
    command_wait_batch(command, broker_barrier(b));
}

void
handle_job_cancel(struct command *command)
{
    change_job(command, 0);
}

void
handle_job_reschedule(struct command *command)
{
    const struct options *o = &command->options;
    uint64_t at_ms = command_now_ms(command) + 1000 * o->delay_secs;
    if (o->given[OPTION_AT] == o->given[OPTION_DELAY])
        command_fail(command, EXIT_USAGE, "job reschedule needs either --at or --delay");
    else if (o->at != NULL && calendar_parse(o->at, at_ms, &at_ms) != ST_OK)
        command_fail(command, EXIT_USAGE,
                     "invalid time '%.64s': --at takes a date that exists and a time with a zone, "
                     "such as 2027-11-09T10:00Z. For a duration, use --delay",
                     o->at);
    else if (o->at == NULL || command_read_time(command, o->at, &at_ms))
        change_job(command, at_ms);
}
