/* Runs bulk operations in steps. Each step scans at most LIMIT_BULK_MESSAGES messages
 * and produces one record, so it does not block the leader or a follower for long.
 *
 * Each record is atomic, but the command is not. If leadership is lost between two
 * records, the command ends and the earlier records remain applied. Messages that
 * arrive during the operation have higher ids than its range and are not affected.
 *
 * Every dry run counts with a new struct as_of, and returns it for --as-of. */
#include "admin/commands/messages/bulk.h"

#include "admin/authz.h"
#include "admin/commands/as_of.h"
#include "admin/commands/messages/forwarded.h"
#include "admin/commands/trash/outlook.h"
#include "admin/commands/trash/selection.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "base/text/quantity.h"
#include "broker/core/internal.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/operate.h"
#include "broker/trash/purge_bins.h"
#include "protocol/content/description.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/trash/trash.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct bulk_context {
    struct bin_search in_trash; /* A final purge continues in the queue's bins. */
    struct removal removal;
    struct bulk bulk;
    struct bulk_result result; /* The result of the last step. */
    uint64_t done;
    uint64_t taken;
    uint64_t skipped; /* These two are from the result of the first step. */
    uint64_t lag;
    uint32_t records;
    /* How many more messages --count allows. Ignored if is_all is set. */
    uint32_t left;
    bool is_all;
    bool is_dry;
    bool may_expire;
    bool has_begun;
    char queue[STORED_NAME_BYTES + 1];
    char origin[STORED_NAME_BYTES + 1]; /* bulk.origin may point to it. */
    uint64_t number;                    /* The queue's number. */
    struct as_of as_of;                 /* bulk.as_of may point to it. */
    struct filter_storage storage;
};

static bool
read_reason(struct bulk *bulk, const char *value)
{
    for (uint8_t i = DEAD_NACK; i < DEAD_REASONS; i++) {
        if (strcmp(msg_history_dead_reason_name(i), value) == 0) {
            bulk->reasons |= (uint8_t)(1u << i);
            return true;
        }
    }
    return false;
}

static bool
read_older(struct bulk *bulk, const char *value, uint64_t now_ms)
{
    uint64_t secs = 0;
    if (!quantity_parse(slice_from_text(value), UNIT_SECS, &secs) || secs == 0 ||
        secs > RECORD_TIME_LIMIT / 1000)
        return false;
    bulk->before_ms = 1000 * secs < now_ms ? now_ms - 1000 * secs : 1;
    return true;
}

/* Stores a condition of struct message_match. Returns false if it is too long or already set. */
static bool
read_condition(uint8_t out[LIMIT_MATCH_BYTES], uint16_t *size, const char *value)
{
    const struct slice text = slice_from_text(value);
    if (*size > 0 || text.size > LIMIT_MATCH_BYTES)
        return false;
    memcpy(out, text.data, text.size);
    *size = (uint16_t)text.size;
    return true;
}

enum term {
    TERM_KEY,
    TERM_MATCH,
    TERM_ATTRIBUTE,
    TERM_ROUTING_KEY,
    TERM_STATE,
    TERM_ORIGIN,
    TERM_REASON,
    TERM_OLDER,
    TERM_COUNT,
};

static const struct {
    const char *prefix;
    const char *rule; /* The error for an invalid value, or NULL if any value is valid. */
    size_t max_bytes; /* 0 if only the rule limits the value. */
} TERMS[TERM_COUNT] = {
    [TERM_KEY] = {"key=", NULL, LIMIT_KEY_BYTES},
    [TERM_MATCH] = {"match=", "it cannot be combined with --match", LIMIT_MATCH_BYTES},
    [TERM_ATTRIBUTE] = {"attribute=", "use NAME=VALUE", LIMIT_MATCH_BYTES},
    [TERM_ROUTING_KEY] = {ROUTING_KEY_NAME "=", "it cannot be combined with attribute=",
                          LIMIT_MATCH_BYTES - sizeof ROUTING_KEY_NAME},
    [TERM_STATE] = {"state=", "use state=delayed|retrying", 0},
    [TERM_ORIGIN] = {"origin=", NULL, 0},
    [TERM_REASON] = {"reason=",
                     "the reason must be nack, moved, damaged, attempts, expired or maxlen", 0},
    [TERM_OLDER] = {"older=", "use a positive number of seconds, or a duration such as 1h", 0},
};

/* Returns the term of a NAME=VALUE pair, or TERM_COUNT if the pair has no value or does not apply to
 * the messages of `bulk`. */
static enum term
find_term(const struct bulk *bulk, const char *pair)
{
    bool is_dead = bulk->states == BULK_STATE_DEAD || bulk->operation == BULK_REDRIVE_FORWARDED;
    enum term term = 0;
    while (term < TERM_COUNT && strncmp(pair, TERMS[term].prefix, strlen(TERMS[term].prefix)) != 0)
        term++;
    bool applies = term == TERM_STATE    ? bulk->operation == BULK_PROMOTION
                   : term == TERM_ORIGIN ? bulk->operation == BULK_REDRIVE_FORWARDED
                   : term == TERM_REASON || term == TERM_OLDER ? is_dead
                                                               : term != TERM_COUNT;
    return applies && pair[strlen(TERMS[term].prefix)] != '\0' ? term : TERM_COUNT;
}

/* Stores the value of a term, which `bulk` may then refer to. Returns false if it is invalid. */
static bool
read_term(struct bulk *bulk, enum term term, const char *value, uint64_t now_ms)
{
    switch (term) {
    case TERM_KEY:
        bulk->key = slice_from_text(value);
        return true;
    case TERM_MATCH:
        return read_condition(bulk->match.text, &bulk->match.text_size, value);
    case TERM_ATTRIBUTE:
        return strchr(value + 1, '=') != NULL &&
               read_condition(bulk->match.attribute, &bulk->match.attribute_size, value);
    case TERM_ROUTING_KEY: /* The whole pair is the condition. */
        return read_condition(bulk->match.attribute, &bulk->match.attribute_size,
                              value - sizeof ROUTING_KEY_NAME);
    case TERM_STATE:
        bulk->scope = strcmp(value, "delayed") == 0 ? PROMOTE_DELAYED : PROMOTE_RETRYING;
        return bulk->scope == PROMOTE_DELAYED || strcmp(value, "retrying") == 0;
    case TERM_ORIGIN:
        bulk->origin = slice_from_text(strcmp(value, "*") == 0 ? "" : value);
        return true;
    case TERM_REASON:
        return read_reason(bulk, value);
    case TERM_OLDER:
        return read_older(bulk, value, now_ms);
    case TERM_COUNT:
        break;
    }
    return false;
}

static const char *
allowed_terms(const struct bulk *bulk)
{
    if (bulk->states == BULK_STATE_DEAD)
        return "reason=nack|moved|damaged|attempts|expired|maxlen, "
               "older=DURATION, " FILTER_COMMON_TERMS " and text=TEXT, where text= must be last";
    if (bulk->operation == BULK_REDRIVE_FORWARDED)
        return "origin=QUEUE, reason=nack|attempts|expired|maxlen, "
               "older=DURATION, " FILTER_COMMON_TERMS;
    if (bulk->operation == BULK_PROMOTION)
        return "state=delayed|retrying, " FILTER_COMMON_TERMS
               " and text=TEXT, where text= must be last";
    return FILTER_COMMON_TERMS;
}

/* Parses one NAME=VALUE pair of --filter. `seen` has a bit for each earlier term. On failure, sends
 * an error reply, frees the command and returns false. */
static bool
read_filter(struct command *command, struct bulk *bulk, const char *pair, unsigned *seen)
{
    enum term term = find_term(bulk, pair);
    if (term == TERM_COUNT) {
        command_fail(command, EXIT_USAGE, "--filter '%s': use a comma-separated list of %s", pair,
                     allowed_terms(bulk));
        return false;
    }
    /* Two reasons are needed to tell the failures among forwarded messages from due work. */
    bool may_repeat = term == TERM_REASON && bulk->operation == BULK_REDRIVE_FORWARDED;
    if ((*seen & 1u << term) != 0 && !may_repeat) {
        command_fail(command, EXIT_USAGE, "--filter contains %s twice", TERMS[term].prefix);
        return false;
    }
    *seen |= 1u << term;
    const char *value = pair + strlen(TERMS[term].prefix);
    if (TERMS[term].max_bytes != 0 && strlen(value) > TERMS[term].max_bytes) {
        command_fail(command, EXIT_USAGE, "--filter %s takes at most %zu bytes", TERMS[term].prefix,
                     TERMS[term].max_bytes);
        return false;
    }
    uint64_t now_ms = bulk->as_of != NULL ? bulk->as_of->before_ms - 1 : command_now_ms(command);
    if (read_term(bulk, term, value, now_ms))
        return true;
    command_fail(command, EXIT_USAGE, "--filter %s: %s", pair, TERMS[term].rule);
    return false;
}

bool
command_filters_origin(const struct command *command)
{
    const char *origin = option_find_term(command->options.filter, TERMS[TERM_ORIGIN].prefix);
    const char *text = option_filter_text(command->options.filter);
    return origin != NULL && (text == NULL || origin < text);
}

bool
command_read_bulk_filter(struct command *command, struct bulk *bulk, struct filter_storage *storage)
{
    const char *filter = command->options.filter;
    const char *match = command->options.match;
    if (match != NULL && !read_condition(bulk->match.text, &bulk->match.text_size, match)) {
        command_fail(command, EXIT_USAGE, "--match takes at most %d bytes", LIMIT_MATCH_BYTES);
        return false;
    }
    if (filter == NULL)
        return true;
    if (strlen(filter) >= sizeof storage->terms) {
        command_fail(command, EXIT_USAGE, "--filter takes at most %zu bytes",
                     sizeof storage->terms - 1);
        return false;
    }
    memcpy(storage->terms, filter, strlen(filter) + 1);
    bool has_texts = bulk->states == BULK_STATE_DEAD || bulk->operation == BULK_PROMOTION;
    const char *text = has_texts ? option_filter_text(storage->terms) : NULL;
    if (text != NULL) {
        storage->text = slice_from_text(text + strlen(FILTER_TEXT));
        bulk->text = &storage->text;
    }
    unsigned seen = 0;
    for (const char *at = storage->terms; at != NULL && at != text;) {
        char *pair = storage->terms + (at - storage->terms);
        at = option_read_term(at, pair);
        if (!read_filter(command, bulk, pair, &seen))
            return false;
    }
    return true;
}

static void
reply(struct command *command, const struct bulk_context *context)
{
    bool is_forwarded = context->bulk.operation == BULK_REDRIVE_FORWARDED;
    bool is_promotion = context->bulk.operation == BULK_PROMOTION;
    bool is_redrive = context->bulk.operation == BULK_REDRIVE || is_forwarded;
    const char *verb = is_redrive ? "redriven" : is_promotion ? "promoted" : "purged";
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", context->queue);
    json_put_u64(&w, verb, context->done);
    json_put_u64(&w, "records", context->records);
    json_put_bool(&w, "dry_run", context->is_dry);
    if (context->is_dry)
        command_put_as_of(&w, &context->as_of);
    if (is_forwarded)
        json_put_bool(&w, "forwarded", true);
    bytes_printf(&command->text, "%s%s: %llu message%s in queue %s",
                 context->is_dry ? "would be " : "", verb, (unsigned long long)context->done,
                 context->done == 1 ? "" : "s", context->queue);
    if (context->in_trash.count > 0) {
        json_put_u64(&w, "in_trash", context->in_trash.count);
        bytes_printf(&command->text, ", and %llu in its trash",
                     (unsigned long long)context->in_trash.count);
    }
    if (context->skipped > 0) {
        json_put_u64(&w, "skipped", context->skipped);
        bytes_printf(&command->text, ", and %llu not yet read from a topic's archive",
                     (unsigned long long)context->skipped);
    }
    if (context->taken > 0) {
        json_put_u64(&w, "remaining", context->taken);
        bytes_printf(&command->text, "; remaining: %llu dead %s",
                     (unsigned long long)context->taken,
                     is_forwarded ? UNRETURNED_TEXT : "with the job id of a pending job");
    }
    if (context->lag > 0) {
        json_put_u64(&w, "remaining_archived", context->lag);
        bytes_printf(&command->text, "; %s %llu not yet read from a topic's archive",
                     is_promotion ? "also the delayed ones among" : "remaining:",
                     (unsigned long long)context->lag);
    }
    const struct state *s = command_state(command);
    const struct queue *q = state_queue_by_name(s, slice_from_text(context->queue));
    if (q != NULL && is_redrive)
        command_put_redrive_note(command, &w, q, is_forwarded, context->done + context->taken == 0);
    else if (q != NULL && context->bulk.states == BULK_STATE_DEAD)
        dead_letters_report_left(s, q, &w, "; ", &command->text);
    if (!is_redrive && !is_promotion)
        command_put_outlook(command, &w, &context->removal, context->done + context->in_trash.count,
                            context->skipped);
    if (context->is_dry && context->may_expire)
        command_warn_of_expiry(command, &w);
    json_object_end(&w);
    command_done(command);
}

static void
reply_dry_move(struct command *command, const struct bulk_context *context)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", context->queue);
    json_put_string(&w, "to", command->options.to);
    json_put_u64(&w, "moved", context->done);
    json_put_u64(&w, "remaining", context->taken);
    json_put_bool(&w, "dry_run", true);
    command_put_as_of(&w, &context->as_of);
    bytes_printf(&command->text, "would be moved: %llu message%s of queue %s to %s",
                 (unsigned long long)context->done, plural(context->done), context->queue,
                 command->options.to);
    if (context->taken > 0)
        bytes_printf(&command->text,
                     "; remaining: %llu of durability 0, corrupt, or with the job id of a pending "
                     "job in the destination",
                     (unsigned long long)context->taken);
    if (context->may_expire)
        command_warn_of_expiry(command, &w);
    json_object_end(&w);
    command_done(command);
}

static void
reply_cb(struct command *command)
{
    reply(command, command->context);
}

static void step(struct command *command);

/* Called when a step has been committed. Replies or starts the next step. */
static void
step_done_cb(struct command *command)
{
    struct bulk_context *context = command->context;
    const struct bulk_result *result = &context->result;
    if (!context->bulk.has_after) {
        context->skipped = result->skipped;
        context->lag = result->lag;
    }
    context->done += result->count;
    context->taken += result->taken;
    context->may_expire |= result->may_expire;
    context->records += result->count > 0;
    context->left -= (uint32_t)result->count;
    if (!result->has_more || (!context->is_all && context->left == 0)) {
        if (context->is_dry && !context->is_all && context->left == 0)
            context->as_of.last = scan_copy_bound(&result->last_match, true);
        if (context->bulk.operation == BULK_MOVE)
            reply_dry_move(command, context);
        else if (context->in_trash.done_cb != NULL)
            command_search_bins(command);
        else
            reply(command, context);
        return;
    }
    context->bulk.after = result->seen;
    context->bulk.last = result->last;
    context->bulk.has_after = context->bulk.has_last = true;
    step(command);
}

static bool
is_undoable_purge(const struct bulk_context *context)
{
    return !context->is_dry && context->bulk.operation != BULK_REDRIVE &&
           context->removal.cause == TRASH_PURGED;
}

static void
step(struct command *command)
{
    struct bulk_context *context = command->context;
    const struct queue *q = state_queue(command_state(command), context->number);
    if (q == NULL) {
        command_fail_status(command, ST_NOTFOUND, "the queue no longer exists");
        return;
    }
    if (context->is_dry && !as_of_has_passed(command_broker(command), &context->as_of)) {
        command->then_cb = step;
        command_reply(command);
        return;
    }
    /* The queue can get another dead-letter queue between two steps. */
    if (context->bulk.states == BULK_STATE_DEAD &&
        !caller_require_shared(command, ACCESS_MANAGE, q))
        return;
    context->bulk.max = context->is_all ? 0 : context->left;
    if (is_undoable_purge(context) && !context->has_begun) {
        purge_bins_close(command_broker(command), q);
        context->removal.next_bin = command_state(command)->trash.next_number;
    }
    context->has_begun = true;
    enum status st = broker_bulk(command_broker(command), slice_from_text(context->queue),
                                 &context->bulk, context->is_dry, &context->result);
    if (!context->is_dry && context->done > 0 &&
        (st == ST_NOMEM || st == ST_IO || st == ST_TIMEOUT)) {
        command_refuse(command, scan_failure(st), "the %s has stopped after %llu message%s. %s",
                       context->bulk.operation == BULK_PURGE ? "purge" : "redrive",
                       (unsigned long long)context->done, plural(context->done),
                       failure_text(scan_failure(st)));
        return;
    }
    if (!command_has_scanned(command, st, step))
        return;
    if (st == ST_DENIED) {
        command_fail_code(command, FAILURE_TARGET_EXPIRES);
        return;
    }
    if (st == ST_CONFLICT) {
        command_refuse(command, FAILURE_MAY_EXPIRE,
                       "the redrive has stopped after %llu messages. %s",
                       (unsigned long long)context->done, failure_text(FAILURE_MAY_EXPIRE));
        return;
    }
    if (st == ST_RANGE) {
        command_refuse(
            command, FAILURE_LENGTH_LIMIT,
            "the queue has no space within max-length or max-length-bytes after %llu redriven "
            "messages: repeat the command later, or use --all, which waits for space",
            (unsigned long long)context->done);
        return;
    }
    if (st != ST_OK) {
        command_fail_status(command, st, "the queue no longer exists");
        return;
    }
    if (is_undoable_purge(context) &&
        (!context->result.has_more ||
         (!context->is_all && context->result.count == context->left))) {
        purge_bins_close(command_broker(command), q);
        context->result.batch = broker_barrier(command_broker(command));
    }
    command->then_cb = step_done_cb;
    command_extend(command);
    command_wait_batch(command, context->result.batch);
}

/* Creates the context and parses --filter and --as-of. On failure, sends an error reply, frees the
 * command and returns NULL. */
static struct bulk_context *
context_new(struct command *command, const struct queue *q, struct bulk bulk)
{
    const struct options *o = &command->options;
    struct bulk_context *context = mem_calloc(1, sizeof *context);
    command->context = context; /* The command frees the context. */
    context->bulk = bulk;
    context->bulk.forbids_expiry = !o->accepts_expiry;
    if (bulk.origin.size > 0)
        context->bulk.origin.data = memcpy(context->origin, bulk.origin.data, bulk.origin.size);
    context->is_all = o->count == 0;
    context->left = (uint32_t)o->count;
    context->is_dry = o->is_dry_run;
    (void)snprintf(context->queue, sizeof context->queue, "%s", q->name);
    context->number = q->number;
    context->may_expire = bulk.operation == BULK_PROMOTION && trim_may_expire(q, NULL);
    if (o->as_of != NULL && !command_read_as_of(command, q, &context->as_of))
        return NULL;
    if (o->is_dry_run)
        as_of_take(command_broker(command), q, &context->as_of);
    if (o->as_of != NULL || o->is_dry_run)
        context->bulk.as_of = &context->as_of;
    if (!command_read_bulk_filter(command, &context->bulk, &context->storage))
        return NULL;
    if (bulk.operation != BULK_REDRIVE_FORWARDED ||
        (command_filters_origin(command) && context->bulk.origin.size > 0))
        return context;
    if ((context->bulk.reasons & ~FORWARDED_FAILURES) != 0) {
        command_fail(
            command, EXIT_REFUSED,
            "a forwarded message with this reason can be due work. Name the queue that "
            "holds it and its origin: 'dlq redrive %s --all --filter origin=%s,reason=REASON'",
            q->name, bulk.origin.size > 0 ? context->origin : "ORIGIN");
        return NULL;
    }
    if (context->bulk.reasons == 0)
        context->bulk.reasons = FORWARDED_FAILURES;
    return context;
}

/* The queue that has a dead letter decides whether it enters the trash. That matters if either q or
 * its dead-letter queue is temporary. */
static struct removal
plan_purge(const struct command *command,
           const struct queue *q,
           uint8_t states,
           enum trash_cause cause)
{
    const struct queue *dlq = queue_dead_target(command_state(command), q);
    if (states != BULK_STATE_DEAD || dlq == NULL ||
        queue_is_disposable(q) == queue_is_disposable(dlq))
        return command_plan_removal(command, q, cause);
    if (q->counts.dead == 0)
        return command_plan_removal(command, dlq, cause);
    if (queue_is_disposable(q) && dlq->counts.messages == 0)
        return command_plan_removal(command, q, cause);
    struct removal removal = command_plan_removal(command, queue_is_disposable(q) ? dlq : q, cause);
    removal.exception = queue_is_disposable(q) ? "Those that are still in the temporary queue"
                                               : "Those in the temporary dead-letter queue";
    return removal;
}

void
command_bulk(struct command *command, enum bulk_operation operation, uint8_t states)
{
    const struct queue *q = command_find_queue(command);
    struct bulk_context *context =
        q == NULL
            ? NULL
            : context_new(command, q, (struct bulk){.operation = operation, .states = states});
    if (context == NULL || !command_begin_op(command))
        return;
    bool is_final = bulk_is_final(&context->bulk);
    if (is_final && operation == BULK_PURGE && task_running(q, TASK_RESTORE) != NULL) {
        command_refuse(command, FAILURE_TASK_RUNNING,
                       "a restore could bring matching messages back from the trash: wait for it, "
                       "or cancel it with 'task cancel'");
        return;
    }
    context->removal = plan_purge(command, q, states, is_final ? TRASH_FINAL : TRASH_PURGED);
    if (is_final && operation == BULK_PURGE && context->is_all)
        context->in_trash = (struct bin_search){bins_of_purge(command_state(command), q, states),
                                                context->bulk, .done_cb = reply_cb};
    step(command);
}

void
command_bulk_dry_move(struct command *command)
{
    const char *name = command->options.to;
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    const struct queue *to = state_queue_by_name(command_state(command), slice_from_text(name));
    const struct task_spec spec = {.kind = TASK_MOVE, .target = slice_from_text(name)};
    if (to == NULL || to == q || to->topic != NULL)
        command_reply_start(command, q, &spec, FAILURE_NO_TARGET);
    else if (context_new(command, q,
                         (struct bulk){.operation = BULK_MOVE,
                                       .states = BULK_STATE_WAITING,
                                       .target = to->number}) != NULL &&
             command_begin_op(command))
        step(command);
}

static void
start_task(struct command *command, const struct queue *q, enum task_kind kind, struct bulk bulk)
{
    const struct options *o = &command->options;
    struct broker *b = command_broker(command);
    if (kind == TASK_REDRIVE && o->count > 0 &&
        !command_has_scanned(command,
                             broker_prepare_redrive(b, q, bulk.operation == BULK_REDRIVE_FORWARDED),
                             command_run))
        return;
    const struct bulk_context *context = context_new(command, q, bulk);
    if (context == NULL)
        return;
    struct task_spec spec = {
        .kind = kind,
        .credential = command->grant.credential,
        .rate = (uint32_t)o->rate,
        .target = slice_from_text(o->to != NULL ? o->to : ""),
        .key = context->bulk.key,
        .reasons = context->bulk.reasons,
        .scope = context->bulk.scope,
        .before_ms = context->bulk.before_ms,
        .max = (uint32_t)o->count,
        .text = context->bulk.text,
        .match = context->bulk.match,
        .as_of = context->bulk.as_of,
        .forbids_expiry = !o->accepts_expiry,
    };
    if (bulk.operation == BULK_REDRIVE_FORWARDED)
        spec.target =
            context->bulk.origin.size > 0 ? context->bulk.origin : slice_from_text(q->name);
    /* A command that had to read from the disk counts against max-admin-operations. The new
     * task counts too, so release the command's charge first. */
    admin_op_end(b, &command->charge);
    command_reply_start(command, q, &spec, broker_start_task(b, q, &spec));
}

static void
start_or_count(struct command *command,
               const struct queue *q,
               enum task_kind kind,
               struct bulk bulk)
{
    if (!command->options.is_dry_run)
        start_task(command, q, kind, bulk);
    else if (context_new(command, q, bulk) != NULL && command_begin_op(command))
        step(command);
}

void
command_bulk_task(struct command *command, enum task_kind kind)
{
    const struct bulk bulk = {.operation = kind == TASK_REDRIVE ? BULK_REDRIVE
                                           : kind == TASK_MOVE  ? BULK_MOVE
                                                                : BULK_PROMOTION,
                              .states =
                                  kind == TASK_REDRIVE ? BULK_STATE_DEAD : BULK_STATE_WAITING};
    const struct queue *q = command_find_queue(command);
    if (q != NULL)
        start_or_count(command, q, kind, bulk);
}

void
command_bulk_forwarded(struct command *command, const struct queue *holder, const char *origin)
{
    const struct bulk bulk = {.operation = BULK_REDRIVE_FORWARDED,
                              .states = BULK_STATE_WAITING,
                              .origin = slice_from_text(origin),
                              .credential = command->grant.credential};
    start_or_count(command, holder, TASK_REDRIVE, bulk);
}
