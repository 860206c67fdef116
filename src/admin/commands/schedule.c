/* Implements the schedule commands.
 *
 * The publish permission on the target lets an access key create schedules and control its own.
 * Another owner's schedule also needs the permission to see or to change the target's settings. */
#include "admin/commands/schedule.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/expect.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "base/mem.h"
#include "base/reserved_name.h"
#include "base/text/calendar.h"
#include "base/text/cron.h"
#include "base/text/text.h"
#include "broker/core/work.h"
#include "broker/jobs/occurrence.h"
#include "broker/jobs/schedule_message.h"
#include "broker/jobs/schedules.h"
#include "broker/tenant/change_rate.h"
#include "command/attributes.h"
#include "diagnostics/declared.h"
#include "queue/metadata_fields.h"

#include <inttypes.h>
#include <string.h>

#define UPCOMING_DEFAULT 5
#define EVERY_MAX_SECS   (UINT64_C(366) * 86400)
#define NO_QUEUE_WARNING "No binding or subscription matches the message, so it reaches no queue."

static struct slice
name_of(const struct command *command)
{
    return slice_from_text(command->args[0]);
}

/* --- Lookups and permissions. After a result of NULL or false, the command has failed. --- */

static struct slice
caller_id(const struct command *command)
{
    const struct access_key *key = command->caller;
    return key == NULL ? slice_from_text("") : slice_of(key->id, key->id_size);
}

static bool
is_own(const struct command *command, const struct schedule *x)
{
    return slice_equal(x->fields.owner, caller_id(command)) &&
           caller_has(command, ACCESS_PUBLISH, x->queue->name);
}

static bool
is_operator(const struct command *command)
{
    return caller_has(command, ACCESS_ADMIN, ALL_NAMES);
}

static bool
is_revoked(const struct command *command, const struct schedule *x)
{
    return !schedules_allow_owner(command_broker(command), x->queue, x->fields.owner);
}

static bool
require_publish(struct command *command, const char *target)
{
    return is_operator(command) || caller_require(command, ACCESS_PUBLISH, target);
}

static bool
names_target(const struct command *command)
{
    return command->options.queue != NULL || command->options.topic != NULL;
}

static const struct queue *
find_target(struct command *command, uint8_t permissions)
{
    const struct options *o = &command->options;
    if ((o->queue == NULL) == (o->topic == NULL)) {
        command_fail(command, EXIT_USAGE, "specify the target with either --queue or --topic");
        return NULL;
    }
    command->queue_permissions = permissions;
    return o->queue != NULL ? command_find(command, KIND_QUEUE, o->queue)
                            : command_find(command, KIND_TOPIC, o->topic);
}

/* Returns the next schedule with the command's name that the caller may see, or NULL. */
static const struct schedule *
next_visible(const struct command *command, uint64_t after_queue)
{
    const struct state *s = command_state(command);
    const struct schedule *x = schedule_named(s, name_of(command), after_queue);
    while (x != NULL && !is_own(command, x) &&
           !caller_has(command, ACCESS_TO_SEE, x->queue->name)) {
        work_charge(command_broker(command), WORK_DECISION_STEPS);
        x = schedule_named(s, name_of(command), x->queue->number);
    }
    return x;
}

/* Returns the command's schedule. A caller that does not own it needs one of `permissions`. */
static const struct schedule *
find_schedule(struct command *command, uint8_t permissions)
{
    const struct schedule *x;
    const struct schedule *other = NULL;
    if (names_target(command)) {
        const struct queue *q = find_target(command, ACCESS_PUBLISH | ACCESS_TO_SEE);
        if (q == NULL)
            return NULL;
        if ((x = schedule_find(q, name_of(command))) == NULL) {
            command_fail(
                command, EXIT_NOT_FOUND, "%s has no schedule '%.128s'%s", q->name, command->args[0],
                next_visible(command, 0) != NULL
                    ? ": --queue and --topic select a schedule, and cannot change its target"
                    : "");
            return NULL;
        }
    } else if ((x = next_visible(command, 0)) != NULL) {
        other = next_visible(command, x->queue->number);
    }
    if (x == NULL)
        command_fail(command, EXIT_NOT_FOUND, "there is no schedule '%.128s'", command->args[0]);
    else if (other != NULL)
        command_fail(command, EXIT_USAGE,
                     "both %s and %s have a schedule '%s': add --queue or --topic", x->queue->name,
                     other->queue->name, command->args[0]);
    else if ((is_own(command, x) || caller_require(command, permissions, x->queue->name)) &&
             (command->allows_frozen || !command_refuse_frozen(command, x->queue)))
        return x;
    return NULL;
}

/* --- Replies --- */

static const char *
state_name(const struct schedule_progress *p)
{
    return p->is_paused ? "paused" : p->failure != 0 ? "failing" : "active";
}

/* Returns true if the summary has NO_QUEUE_WARNING. */
static bool
put_summary(struct broker *b, struct json_writer *w, const struct schedule *x)
{
    const struct schedule_definition *d = &x->fields.definition;
    const struct schedule_progress *p = &x->fields.progress;
    json_put_text(w, "name", x->fields.name);
    json_put_string(w, "queue", x->queue->name);
    declared_put_alias(w, "original_name", x->queue);
    json_put_string(w, "state", state_name(p));
    if (d->every_secs > 0) {
        json_put_u64(w, "every_secs", d->every_secs);
    } else {
        json_put_text(w, "cron", d->cron);
        json_put_text(w, "time_zone", d->zone);
    }
    json_put_string(w, "overlap", d->skips_overlap ? "skip" : "allow");
    if (x->fields.owner.size > 0)
        json_put_text(w, "owner", x->fields.owner);
    if (!p->is_paused && p->next_ms != SCHEDULE_NEVER_MS)
        json_put_u64(w, "next_ms", p->next_ms);
    if (p->published > 0) {
        json_put_u64(w, "last_ms", uuid7_ms(&p->last_id));
        json_put_string(w, "last_id", command_id(&p->last_id).text);
    }
    json_put_u64(w, "published", p->published);
    json_put_u64(w, "skipped", p->skipped);
    if (p->failure != 0)
        json_put_string(w, "failure", schedules_failure_text(p->failure));
    bool warns = schedules_reach_no_queue(b, x);
    if (warns)
        json_put_string(w, "warning", NO_QUEUE_WARNING);
    return warns;
}

/* Appends a line of text unless the value is empty. Escapes the value if it has control characters. */
static void
put_line(struct bytes *out, const char *label, struct slice value)
{
    if (value.size == 0)
        return;
    bytes_printf(out, "\n%-11s", label);
    if (metadata_is_tag_text(value, value.size))
        bytes_put_slice(out, value);
    else
        json_escape(out, value);
}

static void
describe(struct bytes *out, const struct schedule *x)
{
    const struct schedule_definition *d = &x->fields.definition;
    const struct schedule_progress *p = &x->fields.progress;
    bytes_printf(out, "schedule %.*s of %s is %s", (int)x->fields.name.size,
                 (const char *)x->fields.name.data, x->queue->name, state_name(p));
    if (p->failure != 0)
        put_line(out, "failure", slice_from_text(schedules_failure_text(p->failure)));
    if (d->every_secs > 0)
        put_line(out, "every", slice_from_text(quantity_format(d->every_secs, UNIT_SECS).text));
    put_line(out, "cron", d->cron);
    put_line(out, "time-zone", d->zone);
    put_line(out, "overlap", slice_from_text(d->skips_overlap ? "skip" : "allow"));
    put_line(out, "owner", x->fields.owner);
    bytes_printf(out, "\npublished  %" PRIu64 "\nskipped    %" PRIu64, p->published, p->skipped);
    put_line(out, "last id", slice_from_text(p->published > 0 ? command_id(&p->last_id).text : ""));
}

static void
put_message(struct command *command, struct json_writer *w, const struct schedule_definition *d)
{
    const char *const names[] = {"body", "key", "kind", "subject"};
    const struct slice values[] = {d->body, d->key, d->kind, d->subject};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (i == 0 || values[i].size > 0)
            json_put_text(w, names[i], values[i]);
        put_line(&command->text, names[i], values[i]);
    }
    if (d->attributes.size > 0)
        json_put_raw(w, "attributes", d->attributes);
    put_line(&command->text, "attributes", d->attributes);
}

/* Appends the local time of an occurrence to the text if the schedule's zone is not UTC. */
static void
put_local_time(struct command *command, const struct schedule_definition *d, uint64_t at_ms)
{
    struct broker *b = command_broker(command);
    if (d->every_secs > 0 || slice_equal(d->zone, slice_from_text(OCCURRENCE_UTC)) ||
        !occurrence_has_zone(b, d))
        return;
    int64_t secs = (int64_t)(at_ms / 1000) + occurrence_offset_secs(b, d, at_ms);
    if (secs < 0)
        return;
    struct calendar_time t = calendar_time_of((uint64_t)secs);
    bytes_printf(&command->text, "  (%04u-%02u-%02u %02u:%02u:%02u local time)", t.year, t.month,
                 t.day, t.hour, t.minute, t.second);
}

/* Lists the occurrences after from_ms, or the next ones if that is 0. The list of a rare expression
 * can end early, at the end of the turn. */
static void
put_upcoming(struct command *command,
             struct json_writer *w,
             const struct schedule_fields *f,
             uint64_t from_ms)
{
    struct broker *b = command_broker(command);
    uint64_t count =
        command->options.given[OPTION_COUNT] ? command->options.count : UPCOMING_DEFAULT;
    uint64_t at_ms = from_ms != 0            ? occurrence_after(b, f, from_ms)
                     : f->progress.is_paused ? SCHEDULE_NEVER_MS
                                             : f->progress.next_ms;
    json_array_begin(w, "upcoming");
    for (uint64_t i = 1; at_ms != SCHEDULE_NEVER_MS; i++) {
        struct value_text time = command_time(at_ms);
        json_put_string(w, NULL, time.text);
        put_line(&command->text, i == 1 ? "next" : "", slice_from_text(time.text));
        put_local_time(command, &f->definition, at_ms);
        if (i == count || !work_may_continue(b))
            break;
        at_ms = occurrence_after(b, f, max_u64(at_ms, from_ms != 0 ? 0 : schedules_now_ms(b, f)));
    }
    json_array_end(w);
}

/* Writes the reply, but leaves its JSON object open. */
static void
begin_reply(struct command *command, struct json_writer *w, const struct queue *q, uint64_t from_ms)
{
    const struct schedule *x = schedule_find(q, name_of(command));
    *w = command_begin_json(command);
    bool warns = put_summary(command_broker(command), w, x);
    describe(&command->text, x);
    put_line(&command->text, "warning", slice_from_text(warns ? NO_QUEUE_WARNING : ""));
    if (is_own(command, x) || caller_has(command, ACCESS_TO_READ, q->name))
        put_message(command, w, &x->fields.definition);
    put_upcoming(command, w, &x->fields, from_ms);
}

static void
reply(struct command *command, const struct queue *q)
{
    struct json_writer w;
    begin_reply(command, &w, q, 0);
    json_object_end(&w);
    command_reply(command);
}

/* --- Definitions. After a result of false, the command has failed. --- */

static void
override(struct slice *field, const char *option)
{
    if (option != NULL)
        *field = slice_from_text(option);
}

static bool
read_timing(struct command *command, struct schedule_definition *d)
{
    const struct options *o = &command->options;
    uint64_t secs = o->cron != NULL ? 0 : d->every_secs;
    bool has_cron = o->cron != NULL || (o->every == NULL && d->cron.size > 0);
    if (o->every != NULL && (!quantity_parse(slice_from_text(o->every), UNIT_SECS, &secs) ||
                             secs == 0 || secs > EVERY_MAX_SECS)) {
        command_fail(command, EXIT_USAGE, "invalid interval '%.64s': --every takes %s", o->every,
                     quantity_describe(1, EVERY_MAX_SECS, UNIT_SECS).text);
        return false;
    }
    if (has_cron == (secs > 0) || (!has_cron && o->time_zone != NULL)) {
        command_fail(command, EXIT_USAGE,
                     "a schedule needs either --every, or --cron with an optional --time-zone");
        return false;
    }
    d->every_secs = (uint32_t)secs;
    if (!has_cron)
        d->cron = d->zone = slice_from_text("");
    else if (d->zone.size == 0)
        d->zone = slice_from_text(OCCURRENCE_UTC);
    override(&d->cron, o->cron);
    override(&d->zone, o->time_zone);
    return true;
}

/* The resulting attributes borrow from command->context. */
static bool
read_attributes(struct command *command, struct schedule_definition *d)
{
    char error[OPTIONS_ERROR_BYTES];
    struct bytes json = {0};
    bool is_valid = options_put_attributes(&command->options, d->attributes, &json, error);
    mem_free(command->context);
    command->context = json.data;
    d->attributes = slice_of(json.data, json.size);
    work_charge(command_broker(command), json.size / 4 * WORK_VISIT_STEPS);
    const char *reserved = schedule_message_reserved_attribute(d);
    if (!is_valid)
        command_fail(command, EXIT_USAGE, "%s", error);
    else if (json.size > SCHEDULE_ATTRIBUTES_MAX_BYTES)
        command_fail(command, EXIT_USAGE,
                     "the attributes have %zu bytes as JSON, but the limit is %d", json.size,
                     SCHEDULE_ATTRIBUTES_MAX_BYTES);
    else if (reserved != NULL)
        command_fail(command, EXIT_USAGE,
                     "the schedule sets the attribute '%s' itself: choose another name", reserved);
    else
        return true;
    return false;
}

/* Applies the command's options to a definition. */
static bool
read_definition(struct command *command, const uint64_t *settings, struct schedule_definition *d)
{
    const struct options *o = &command->options;
    override(&d->body, o->body);
    override(&d->key, o->key);
    override(&d->kind, o->kind);
    override(&d->subject, o->subject);
    if (o->overlap != NULL)
        d->skips_overlap = strcmp(o->overlap, "skip") == 0;
    if (!read_attributes(command, d))
        return false;
    if (schedule_message_counted_bytes(d) > setting_effective(settings, SETTING_MAX_MESSAGE_BYTES))
        command_fail_code(command, FAILURE_BODY_SIZE);
    else if (!labels_are_valid(&(struct labels){.kind = d->kind, .subject = d->subject}))
        command_fail_code(command, FAILURE_LABELS);
    else if (!metadata_is_tag_text(d->key, d->key.size))
        command_fail(command, EXIT_USAGE, "--key must not contain control characters");
    else
        return read_timing(command, d);
    return false;
}

/* Returns false if the leader lacks even a zone that every version of tzdata has. */
static bool
has_zone_data(const struct command *command)
{
    const struct schedule_definition d = {.zone = slice_from_text("Etc/UTC")};
    return occurrence_has_zone(command_broker(command), &d);
}

static bool
check_cron(struct command *command, const struct schedule_definition *d)
{
    struct bytes error = {0};
    struct cron cron;
    struct slice zone = utf8_prefix(d->zone, ZONE_NAME_MAX_BYTES);
    if (d->every_secs == 0 && cron_parse(d->cron, &cron, &error) != ST_OK)
        command_fail(command, EXIT_USAGE, "%.*s", (int)error.size, (const char *)error.data);
    else if (occurrence_has_zone(command_broker(command), d))
        return true;
    else if (has_zone_data(command))
        command_fail(command, EXIT_USAGE,
                     "unknown time zone '%.*s': use the name of a zone in the leader's tzdata, "
                     "such as Europe/Berlin or UTC. For an older name such as US/Eastern, install "
                     "the package tzdata-legacy on all nodes",
                     (int)zone.size, (const char *)zone.data);
    else
        command_fail(command, EXIT_USAGE,
                     "cannot load the time zone '%.*s', because the leader has no time zone data: "
                     "install the package tzdata on all nodes, with tzdata-legacy where it exists, "
                     "or use UTC",
                     (int)zone.size, (const char *)zone.data);
    bytes_fini(&error);
    return false;
}

/* Drops the occurrences up to now, and computes the next one. */
static bool
start_from_now(struct command *command, struct schedule_fields *f)
{
    const struct schedule_definition *d = &f->definition;
    struct broker *b = command_broker(command);
    if (!check_cron(command, d))
        return false;
    f->progress.done_ms = schedules_now_ms(b, f);
    f->progress.next_ms = occurrence_after(b, f, f->progress.done_ms);
    if (f->progress.next_ms != SCHEDULE_NEVER_MS)
        return true;
    command_fail(command, EXIT_USAGE,
                 "the cron expression '%.*s' never occurs in the time zone %.*s: it must match a "
                 "local time that exists within %d years",
                 (int)min_u64(d->cron.size, 256), (const char *)d->cron.data, (int)d->zone.size,
                 (const char *)d->zone.data, CRON_SEARCH_YEARS);
    return false;
}

static bool
has_same_timing(const struct schedule_definition *a, const struct schedule_definition *b)
{
    return a->every_secs == b->every_secs && slice_equal(a->cron, b->cron) &&
           slice_equal(a->zone, b->zone);
}

static bool
is_same_definition(const struct schedule_definition *a, const struct schedule_definition *b)
{
    return has_same_timing(a, b) && a->skips_overlap == b->skips_overlap &&
           slice_equal(a->body, b->body) && slice_equal(a->key, b->key) &&
           slice_equal(a->kind, b->kind) && slice_equal(a->subject, b->subject) &&
           slice_equal(a->attributes, b->attributes);
}

static bool
store(struct command *command,
      const struct queue *q,
      enum event_action action,
      struct schedule_fields *f)
{
    struct broker *b = command_broker(command);
    f->progress.failure = 0;
    unsigned code =
        schedule_is_valid(RECORD_SCHEDULE_SET, f) ? schedules_admit(b, q, f) : FAILURE_ARGUMENT;
    if (code == 0)
        code = change_rate_admit(b, q, schedule_cost_bytes(f));
    if (code == 0)
        schedules_change(b, q, action, f);
    else
        command_fail_code(command, code);
    return code == 0;
}

static bool
define(struct command *command,
       const struct queue *q,
       const struct schedule *old,
       const struct schedule_definition *d,
       struct slice owner)
{
    struct schedule_fields f = {.name = name_of(command), .owner = owner, .definition = *d};
    if (old != NULL)
        f.progress = old->fields.progress;
    if (old == NULL || !has_same_timing(d, &old->fields.definition)) {
        f.progress.next_ms = command_now_ms(command);
        if (!start_from_now(command, &f))
            return false;
    }
    return store(command, q, old == NULL ? EVENT_SCHEDULE_CREATE : EVENT_SCHEDULE_SET, &f);
}

bool
command_define_schedule(struct command *command,
                        const struct queue *q,
                        const struct schedule *old,
                        const struct schedule_definition *d)
{
    bool keeps_owner = old != NULL && is_operator(command) && !is_revoked(command, old);
    return define(command, q, old, d, keeps_owner ? old->fields.owner : caller_id(command));
}

bool
command_read_schedule(struct command *command,
                      const char *target,
                      enum queue_kind kind,
                      const uint64_t *settings,
                      struct schedule_definition *ret_definition)
{
    *ret_definition = (struct schedule_definition){0};
    if (!schedule_name_is_valid(name_of(command)))
        command_fail(command, EXIT_USAGE,
                     "invalid schedule name '%.128s': use 1 to %d letters, digits, hyphens, "
                     "underscores or periods",
                     command->args[0], SCHEDULE_NAME_MAX_BYTES);
    else if (kind == KIND_DLQ || name_is_reserved(slice_from_text(target)))
        command_fail(
            command, EXIT_REFUSED,
            "%s cannot have a schedule, because it belongs to a subscription or an AMQP client",
            target);
    else
        return read_definition(command, settings, ret_definition);
    return false;
}

/* Reads the arguments of create and declare, and returns the target or NULL. */
static const struct queue *
read_new(struct command *command, struct schedule_definition *ret_definition)
{
    const struct queue *q = find_target(command, ACCESS_PUBLISH | ACCESS_TO_SEE);
    if (q == NULL || !require_publish(command, q->name) ||
        !command_read_schedule(command, q->name, command_kind_of(command, q), q->settings,
                               ret_definition))
        return NULL;
    return q;
}

bool
command_check_timing(struct command *command, const struct schedule_definition *d)
{
    struct schedule_fields f = {.definition = *d, .progress.next_ms = command_now_ms(command)};
    return start_from_now(command, &f);
}

bool
caller_may_read_schedule(const struct command *command, const struct schedule *x)
{
    return is_own(command, x) || is_operator(command) ||
           caller_has(command, ACCESS_TO_READ, x->queue->name);
}

bool
caller_require_schedule(struct command *command, const char *target, const struct schedule *old)
{
    return require_publish(command, target) &&
           (old == NULL || is_revoked(command, old) || is_own(command, old) ||
            caller_require(command, ACCESS_TO_SET, target));
}

/* --- Handlers --- */

void
handle_schedule_create(struct command *command)
{
    struct schedule_definition d;
    const struct queue *q = read_new(command, &d);
    if (q == NULL)
        return;
    if (schedule_find(q, name_of(command)) != NULL)
        command_fail(command, EXIT_EXISTS,
                     "the schedule '%s' of %s already exists: change it with 'schedule set'",
                     command->args[0], q->name);
    else if (command_define_schedule(command, q, NULL, &d))
        reply(command, q);
}

void
handle_schedule_declare(struct command *command)
{
    struct schedule_definition d;
    struct json_writer w;
    const struct queue *q = read_new(command, &d);
    if (q == NULL)
        return;
    const struct schedule *old = schedule_find(q, name_of(command));
    bool is_new = old == NULL;
    bool is_own_already = !is_new && slice_equal(old->fields.owner, caller_id(command));
    bool differs = !is_new && !is_same_definition(&d, &old->fields.definition);
    if (differs && !caller_require_schedule(command, q->name, old))
        return;
    if ((!is_own_already || differs) && !define(command, q, old, &d, caller_id(command)))
        return;
    begin_reply(command, &w, q, 0);
    json_put_bool(&w, "created", is_new);
    json_put_bool(&w, "changed", differs);
    json_object_end(&w);
    command_reply(command);
}

static bool
has_attributes(const struct schedule_definition *d, const char *json)
{
    char error[OPTIONS_ERROR_BYTES];
    struct bytes sorted = {0};
    const bool is_same = options_put_attributes(&(struct options){.attributes = json},
                                                (struct slice){}, &sorted, error) &&
                         slice_equal(slice_of(sorted.data, sorted.size), d->attributes);
    bytes_fini(&sorted);
    return is_same;
}

static bool
expected_value_cb(const struct command *command,
                  const void *object,
                  struct slice name,
                  const char *expected,
                  struct bytes *out)
{
    const struct schedule *x = object;
    const struct schedule_definition *d = &x->fields.definition;
    const struct quantity_text every = quantity_format(d->every_secs, UNIT_SECS);
    const bool may_read = is_own(command, x) || caller_has(command, ACCESS_TO_READ, x->queue->name);
    uint64_t secs = 0;
    const bool has_interval =
        quantity_parse(slice_from_text(expected), UNIT_SECS, &secs) && secs == d->every_secs;
    const struct {
        const char *name;
        struct slice text;
        bool is_readable;
    } values[] = {
        {"every",
         slice_from_text(has_interval        ? expected
                         : d->every_secs > 0 ? every.text
                                             : ""),
         true},
        {"cron", d->cron, true},
        {"time-zone", d->zone, true},
        {"overlap", slice_from_text(d->skips_overlap ? "skip" : "allow"), true},
        {"body", d->body, may_read},
        {"key", d->key, may_read},
        {"kind", d->kind, may_read},
        {"subject", d->subject, may_read},
        {"attributes", has_attributes(d, expected) ? slice_from_text(expected) : d->attributes,
         may_read},
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        if (slice_equal_text(name, values[i].name) && values[i].is_readable) {
            bytes_put_slice(out, values[i].text);
            return true;
        }
    }
    return false;
}

void
handle_schedule_set(struct command *command)
{
    const struct schedule *x = find_schedule(command, ACCESS_TO_SET);
    if (x == NULL || !command_meets_expectation(command, expected_value_cb, x))
        return;
    const struct queue *q = x->queue;
    struct schedule_definition d = x->fields.definition;
    if (require_publish(command, q->name) && read_definition(command, q->settings, &d) &&
        command_define_schedule(command, q, x, &d))
        reply(command, q);
}

void
handle_schedule_pause(struct command *command)
{
    const struct schedule *x = find_schedule(command, ACCESS_TO_SET);
    if (x == NULL)
        return;
    const struct queue *q = x->queue;
    struct schedule_fields f = x->fields;
    f.progress.is_paused = true;
    f.progress.failure = 0;
    if (!x->fields.progress.is_paused)
        schedules_change(command_broker(command), q, EVENT_SCHEDULE_PAUSE, &f);
    reply(command, q);
}

void
handle_schedule_resume(struct command *command)
{
    const struct schedule *x = find_schedule(command, ACCESS_TO_SET);
    if (x == NULL || !require_publish(command, x->queue->name))
        return;
    const struct queue *q = x->queue;
    struct schedule_fields f = x->fields;
    bool was_paused = f.progress.is_paused;
    bool takes_over = is_revoked(command, x);
    f.progress.is_paused = false;
    if (takes_over)
        f.owner = caller_id(command);
    if (was_paused && !start_from_now(command, &f))
        return;
    if ((!was_paused && !takes_over) || store(command, q, EVENT_SCHEDULE_RESUME, &f))
        reply(command, q);
}

void
handle_schedule_run(struct command *command)
{
    const struct schedule *x = find_schedule(command, ACCESS_TO_SET);
    if (x == NULL || !require_publish(command, x->queue->name))
        return;
    const struct queue *q = x->queue;
    unsigned code = schedules_run_now(command_broker(command), x, caller_id(command));
    if (code != 0) {
        command_fail_code(command, code);
        return;
    }
    bytes_printf(&command->text, "published one message to %s\n", q->name);
    reply(command, q);
}

void
handle_schedule_delete(struct command *command)
{
    const struct schedule *x = find_schedule(command, ACCESS_TO_SET);
    if (x == NULL)
        return;
    bytes_printf(&command->json, "{\"deleted\":\"%s\"}", command->args[0]);
    bytes_printf(&command->text, "schedule %s of %s is deleted", command->args[0], x->queue->name);
    schedules_change(command_broker(command), x->queue, EVENT_SCHEDULE_DELETE, &x->fields);
    command_reply(command);
}

void
handle_schedule_show(struct command *command)
{
    struct json_writer w;
    uint64_t from_ms;
    const struct schedule *x = find_schedule(command, ACCESS_TO_SEE);
    if (x == NULL || !command_read_time(command, command->options.from, &from_ms))
        return;
    begin_reply(command, &w, x->queue, from_ms);
    json_object_end(&w);
    command_reply_query(command);
}

static void
list_of_queue(struct page *p, const struct name_entry *e)
{
    bool sees_all = caller_has(p->command, ACCESS_TO_SEE, e->queue->name);
    const struct schedule *x = schedule_after(e->queue, p->listed_part);
    for (; x != NULL && !p->has_more; x = schedule_after(e->queue, x->number)) {
        work_charge(command_broker(p->command), WORK_DECISION_STEPS);
        if (!sees_all && !is_own(p->command, x)) {
            page_skip(p, x->number);
        } else if (page_add(p, x->number)) {
            json_object_begin(&p->w, NULL);
            (void)put_summary(command_broker(p->command), &p->w, x);
            json_object_end(&p->w);
            if (x->queue->topic != NULL) /* The search for its queues can use up the page's work. */
                page_skip(p, x->number);
        }
    }
}

void
handle_schedule_list(struct command *command)
{
    struct page p = {.command = command,
                     .index = NAMES_OF_SCHEDULE_QUEUES,
                     .more_permissions = ACCESS_PUBLISH,
                     .rows_cb = list_of_queue};
    if (names_target(command)) {
        const struct queue *q = find_target(command, ACCESS_PUBLISH | ACCESS_TO_SEE);
        if (q == NULL)
            return;
        p.only_queue = q->name;
    }
    page_reply(&p, "schedules");
}
