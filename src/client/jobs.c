/* Implements the calls for pending jobs and schedules. Each is one command on a control connection. */
#include "base/text/text.h"
#include "base/uuid.h"
#include "client/control.h"
#include "client/fields.h"

#include <openssl/rand.h>
#include <time.h>

/* A command and its result. After the first error, the command is not sent. */
struct call {
    const char *cmd;
    const char *name; /* The job id or the name of the schedule. */
    struct bytes request;
    struct json_writer w;
    struct bytes reply;
    struct fields result; /* Borrows from `reply`. */
    struct holdfast_error error;
};

static void
put_optional(struct call *c, const char *key, const char *text)
{
    if (text != NULL && utf8_is_valid(slice_from_text(text)))
        json_put_string(&c->w, key, text);
    else if (text != NULL)
        (void)client_fail(&c->error, HOLDFAST_INVALID, "%s must be UTF-8 text", key);
}

static void
call_init(struct call *c, const char *cmd, const char *queue, const char *key, const char *name)
{
    *c = (struct call){.cmd = cmd, .name = name != NULL ? name : ""};
    json_write_begin(&c->w, &c->request);
    json_object_begin(&c->w, NULL);
    json_put_string(&c->w, "cmd", cmd);
    put_optional(c, "queue", queue);
    put_optional(c, key, c->name);
    (void)client_check_queue(queue != NULL ? queue : "", &c->error);
}

/* Sends the command. Returns true if it has succeeded and c->result is set. */
static bool
call_send(struct holdfast *client, struct call *c)
{
    json_object_end(&c->w);
    return c->error.code == 0 &&
           control_run_command(client, slice_of(c->request.data, c->request.size), &c->reply,
                               &c->error) == 0 &&
           fields_parse(&c->result, slice_of(c->reply.data, c->reply.size));
}

/* Frees the buffers, and returns 0 or the call's error code. */
static int
call_fini(struct call *c, struct holdfast_error *error)
{
    bytes_fini(&c->request);
    bytes_fini(&c->reply);
    if (c->error.code == 0)
        return 0;
    return client_fail(error, c->error.code, "%s %.128s: %s", c->cmd, c->name, c->error.reason);
}

static bool
has_state(const struct call *c, const char *state)
{
    const struct slice *actual = fields_find(&c->result, "state", JSON_STRING);
    return actual != NULL && slice_equal(*actual, slice_from_text(state));
}

/* --- Jobs --- */

int
holdfast_get_job(struct holdfast *client,
                 const char *queue,
                 const char *job_id,
                 struct holdfast_job *ret_job,
                 struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "job show", queue, "job", job_id);
    if (call_send(client, &c) && ret_job != NULL) {
        *ret_job = (struct holdfast_job){
            .state = has_state(&c, "finished")    ? HOLDFAST_STATE_FINISHED
                     : has_state(&c, "in_flight") ? HOLDFAST_STATE_IN_FLIGHT
                     : has_state(&c, "retrying")  ? HOLDFAST_STATE_RETRYING
                     : has_state(&c, "delayed")   ? HOLDFAST_STATE_DELAYED
                                                  : HOLDFAST_STATE_WAITING,
            .ready_at_ms = fields_number(&c.result, "ready_ms"),
            .finished_at_ms = fields_number(&c.result, "finished_ms"),
            .attempts = (uint32_t)fields_number(&c.result, "attempts"),
            .duration_ms = (uint32_t)fields_number(&c.result, "duration_ms"),
        };
        (void)fields_copy(&c.result, "id", ret_job->id, sizeof ret_job->id);
        (void)fields_copy(&c.result, "outcome", ret_job->outcome, sizeof ret_job->outcome);
        (void)fields_copy(&c.result, "consumer", ret_job->consumer, sizeof ret_job->consumer);
        (void)fields_copy(&c.result, "last_error", ret_job->last_error, sizeof ret_job->last_error);
    }
    return call_fini(&c, error);
}

/* Sends and finishes a call that changes a job. The request id lets the server recognize a retry,
 * which could otherwise change a newer job with the same id. */
static int
change_job(struct holdfast *client, struct call *c, struct holdfast_error *error)
{
    struct uuid id = {0};
    char text[UUID_TEXT_SIZE];
    if (RAND_bytes((unsigned char *)&id, sizeof id) != 1)
        (void)client_fail(&c->error, HOLDFAST_SYSTEM, "cannot obtain random bytes");
    uuid_format(&id, text);
    json_put_text(&c->w, "request-id", slice_of(text, sizeof text));
    (void)call_send(client, c);
    return call_fini(c, error);
}

int
holdfast_cancel_job(struct holdfast *client,
                    const char *queue,
                    const char *job_id,
                    struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "job cancel", queue, "job", job_id);
    return change_job(client, &c, error);
}

int
holdfast_cancel_job_in_flight(struct holdfast *client,
                              const char *queue,
                              const char *job_id,
                              struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "job cancel", queue, "job", job_id);
    json_put_bool(&c.w, "in-flight", true);
    return change_job(client, &c, error);
}

int
holdfast_reschedule_job(struct holdfast *client,
                        const char *queue,
                        const char *job_id,
                        uint64_t deliver_at_ms,
                        struct holdfast_error *error)
{
    struct call c;
    struct bytes at = {0};
    struct tm t = {0};
    time_t secs = (time_t)(deliver_at_ms / 1000);
    (void)gmtime_r(&secs, &t); /* The server rejects a time that is out of range. */
    bytes_printf(&at, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ", t.tm_year + 1900, t.tm_mon + 1,
                 t.tm_mday, t.tm_hour, t.tm_min, t.tm_sec, (int)(deliver_at_ms % 1000));
    call_init(&c, "job reschedule", queue, "job", job_id);
    json_put_text(&c.w, "at", slice_of(at.data, at.size));
    bytes_fini(&at);
    return change_job(client, &c, error);
}

int
holdfast_reschedule_job_after(struct holdfast *client,
                              const char *queue,
                              const char *job_id,
                              uint32_t delay_secs,
                              struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "job reschedule", queue, "job", job_id);
    json_put_u64(&c.w, "delay", delay_secs);
    return change_job(client, &c, error);
}

/* --- Schedules --- */

static void
put_attributes(struct call *c, const struct holdfast_schedule *schedule)
{
    json_object_begin(&c->w, "attributes");
    for (size_t i = 0; i < schedule->attribute_count; i++) {
        const struct holdfast_attribute *a = &schedule->attributes[i];
        if (a->name != NULL && a->value != NULL && utf8_is_valid(slice_from_text(a->name)))
            put_optional(c, a->name, a->value);
        else
            (void)client_fail(&c->error, HOLDFAST_INVALID,
                              "an attribute needs a name and a value in UTF-8");
    }
    json_object_end(&c->w);
}

/* Sends and finishes a call for a schedule. ret_status may be NULL. */
static int
call_schedule(struct holdfast *client,
              struct call *c,
              struct holdfast_schedule_status *ret_status,
              struct holdfast_error *error)
{
    const struct fields *f = &c->result;
    if (call_send(client, c) && ret_status != NULL) {
        *ret_status = (struct holdfast_schedule_status){
            .state = has_state(c, "paused")    ? HOLDFAST_SCHEDULE_PAUSED
                     : has_state(c, "failing") ? HOLDFAST_SCHEDULE_FAILING
                                               : HOLDFAST_SCHEDULE_ACTIVE,
            .next_at_ms = fields_number(f, "next_ms"),
            .last_at_ms = fields_number(f, "last_ms"),
            .published = fields_number(f, "published"),
            .skipped = fields_number(f, "skipped"),
            .is_created = fields_find(f, "created", JSON_TRUE) != NULL,
            .is_changed = fields_find(f, "changed", JSON_TRUE) != NULL,
        };
        (void)fields_copy(f, "last_id", ret_status->last_id, sizeof ret_status->last_id);
        (void)fields_copy(f, "failure", ret_status->failure, sizeof ret_status->failure);
    }
    return call_fini(c, error);
}

int
holdfast_declare_schedule(struct holdfast *client,
                          const char *target,
                          const char *name,
                          const struct holdfast_schedule *schedule,
                          struct holdfast_schedule_status *ret_status,
                          struct holdfast_error *error)
{
    struct call c;
    if (schedule == NULL || schedule->text == NULL)
        return client_fail(error, HOLDFAST_INVALID, "a schedule requires a body in the field text");
    if (CLIENT_CHECK_RESERVED(holdfast_schedule, schedule, error) != 0)
        return HOLDFAST_INVALID;
    call_init(&c, "schedule declare", target, "name", name);
    put_optional(&c, "cron", schedule->cron);
    put_optional(&c, "time-zone", schedule->time_zone);
    if (schedule->every_secs != 0)
        json_put_u64(&c.w, "every", schedule->every_secs);
    put_optional(&c, "overlap", schedule->skips_overlap ? "skip" : NULL);
    put_optional(&c, "body", schedule->text);
    put_optional(&c, "key", schedule->key);
    put_optional(&c, "kind", schedule->kind);
    put_optional(&c, "subject", schedule->subject);
    if (schedule->attribute_count > 0)
        put_attributes(&c, schedule);
    return call_schedule(client, &c, ret_status, error);
}

int
holdfast_get_schedule(struct holdfast *client,
                      const char *target,
                      const char *name,
                      struct holdfast_schedule_status *ret_status,
                      struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "schedule show", target, "name", name);
    return call_schedule(client, &c, ret_status, error);
}

int
holdfast_pause_schedule(struct holdfast *client,
                        const char *target,
                        const char *name,
                        struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "schedule pause", target, "name", name);
    return call_schedule(client, &c, NULL, error);
}

int
holdfast_resume_schedule(struct holdfast *client,
                         const char *target,
                         const char *name,
                         struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "schedule resume", target, "name", name);
    return call_schedule(client, &c, NULL, error);
}

int
holdfast_delete_schedule(struct holdfast *client,
                         const char *target,
                         const char *name,
                         struct holdfast_error *error)
{
    struct call c;
    call_init(&c, "schedule delete", target, "name", name);
    return call_schedule(client, &c, NULL, error);
}
