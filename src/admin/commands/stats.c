/* Implements "stats history". The command chooses its queues in one pass over all queues, and then
 * reads them one after another. Both parts take as many turns of the work budget as they need.
 *
 * Like the other commands for statistics (diagnostics.c), it does not wait for a barrier. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "base/mem.h"
#include "broker/core/work.h"
#include "broker/operator/stats_series.h"
#include "diagnostics/declared.h"
#include "diagnostics/ranking.h"

#include <inttypes.h>
#include <string.h>

#define MINUTE_SECS 60
#define HOUR_SECS   (60 * MINUTE_SECS)
#define DAY_SECS    (24 * HOUR_SECS)

static const struct range {
    const char *name;
    uint32_t secs;
    uint32_t step_secs;
} RANGES[] = {
    {"day", DAY_SECS, 5 * MINUTE_SECS}, /* The default. */
    {"hour", HOUR_SECS, 5 * MINUTE_SECS},
    {"week", 7 * DAY_SECS, 30 * MINUTE_SECS},
    {"month", 30 * DAY_SECS, 2 * HOUR_SECS},
};

static const struct {
    const char *name;
    const char *heading;
} VALUES[SERIES_VALUES] = {
    {"backlog", "BACKLOG"},     {"consumers", "CONSUMERS"}, {"dead", "DEAD"},
    {"published", "PUBLISHED"}, {"finished", "FINISHED"},   {"failed", "FAILED"},
};

struct history {
    const struct range *range;
    uint64_t at_ms;
    uint64_t next_queue; /* The number at which the choice continues, or UINT64_MAX after it. */
    struct ranking chosen;
    uint64_t used_count; /* The queues that may have a value other than 0. */
    uint32_t read_count;
    struct stats_series series;
};

static void
history_fini_cb(void *context)
{
    stats_series_fini(&((struct history *)context)->series);
}

static struct history *
history_of(struct command *command)
{
    if (command->context != NULL)
        return command->context;
    struct history *h = mem_calloc(1, sizeof *h);
    h->range = &RANGES[0];
    for (size_t i = 0; command->options.range != NULL && i < sizeof RANGES / sizeof *RANGES; i++)
        if (strcmp(command->options.range, RANGES[i].name) == 0)
            h->range = &RANGES[i];
    h->at_ms = command_now_ms(command);
    h->chosen.max = RANKING_MAX;
    stats_series_init(&h->series, command_broker(command), h->range->secs, h->range->step_secs);
    command->context = h;
    command->context_fini_cb = history_fini_cb;
    return h;
}

/* Returns true if q belongs to the sum. A subscription already counts its NAME.dlq. */
static bool
is_summed(const struct command *command, const struct queue *q)
{
    const struct queue *owner = queue_of_dlq(command_state(command), q);
    return q->topic == NULL && caller_may_see(command, q) &&
           (owner == NULL || !caller_may_see(command, owner)) &&
           (command->options.vhost == NULL ||
            slice_equal(virtual_host_of(q->name), command_host(command)));
}

/* Ranks a queue by all messages that it has ever had, because those of the range are on disk. Unused
 * queues come last, and temporary queues just before them. */
static void
offer(struct history *h, const struct queue *q)
{
    bool is_used = !stats_series_is_empty_for(&h->series, q);
    uint64_t score =
        declared_is_temporary(q) ? 1 : 2 + q->ledger.entered + q->volatile_ledger.entered;
    h->used_count += is_used;
    ranking_offer(&h->chosen, (struct ranked){.score = is_used ? score : 0, .queue = q->number});
}

/* Continues the pass over all queues. Returns true if it is complete. */
static bool
choose_queues(const struct command *command, struct history *h)
{
    const struct state *s = command_state(command);
    const struct broker *b = command_broker(command);
    const struct queue *q = state_queue_resume(s, h->next_queue);
    for (; q != NULL && work_may_continue(b); q = state_queue_after(s, q)) {
        if (is_summed(command, q))
            offer(h, q);
        work_charge(b, WORK_DECISION_STEPS);
    }
    h->next_queue = q != NULL ? q->number : UINT64_MAX;
    return q == NULL;
}

static enum status
read_queues(const struct broker *b, struct history *h)
{
    for (; h->read_count < h->chosen.count; h->read_count++) {
        enum status status = work_may_continue(b)
                                 ? stats_series_add(&h->series, h->chosen.top[h->read_count].queue)
                                 : ST_AGAIN;
        if (status != ST_OK)
            return status;
    }
    return ST_OK;
}

/* --- The reply --- */

static uint64_t
total_of(const struct stats_series *series, enum series_value value)
{
    uint64_t total = 0;
    for (uint32_t i = 0; i < series->step_count; i++)
        total += series->steps[i].values[value];
    return total;
}

static void
put_values(struct json_writer *w, const struct stats_series *series)
{
    json_object_begin(w, "steps");
    for (enum series_value value = 0; value < SERIES_VALUES; value++) {
        json_array_begin(w, VALUES[value].name);
        for (uint32_t i = 0; i < series->step_count; i++) {
            if (stats_series_is_gap(&series->steps[i]))
                json_put_raw(w, NULL, slice_from_text("null"));
            else
                json_put_u64(w, NULL, series->steps[i].values[value]);
        }
        json_array_end(w);
    }
    json_object_end(w);
    json_object_begin(w, "totals");
    for (enum series_value value = SERIES_LEVELS; value < SERIES_VALUES; value++)
        json_put_u64(w, VALUES[value].name, total_of(series, value));
    json_object_end(w);
}

/* Prints a line for each step from the first recorded one on, and a line of totals. */
static void
print_values(struct bytes *out, const struct stats_series *series)
{
    uint32_t i = 0;
    bytes_printf(out, "%-16s", "FROM (UTC)");
    for (enum series_value value = 0; value < SERIES_VALUES; value++)
        bytes_printf(out, " %9s", VALUES[value].heading);
    while (i < series->step_count && stats_series_is_gap(&series->steps[i]))
        i++;
    for (; i < series->step_count; i++) {
        const struct value_text time =
            command_time(1000 * (series->from_secs + i * series->step_secs));
        bytes_printf(out, "\n%.10s %.5s", time.text, time.text + sizeof "2026-11-30");
        for (enum series_value value = 0; value < SERIES_VALUES; value++) {
            if (stats_series_is_gap(&series->steps[i]))
                bytes_printf(out, " %9s", "-");
            else
                bytes_printf(out, " %9" PRIu64, series->steps[i].values[value]);
        }
    }
    bytes_printf(out, "\n%-46s", "total");
    for (enum series_value value = SERIES_LEVELS; value < SERIES_VALUES; value++)
        bytes_printf(out, " %9" PRIu64, total_of(series, value));
}

static void
print_scope(struct bytes *out, const struct history *h)
{
    if (h->used_count > h->chosen.count)
        bytes_printf(out,
                     "\nthis is the sum of the %" PRIu32 " busiest of %" PRIu64
                     " queues, which --json names",
                     h->chosen.count, h->chosen.offered);
    else
        bytes_printf(out, "\nthis is the sum of all queues (%" PRIu64 ")", h->chosen.offered);
}

static void
reply(struct command *command, const struct history *h)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "range", h->range->name);
    json_put_u64(&w, "at_ms", h->at_ms);
    json_put_u64(&w, "from_ms", 1000 * h->series.from_secs);
    json_put_u64(&w, "step_ms", 1000 * h->series.step_secs);
    json_array_begin(&w, "queues");
    for (uint32_t i = 0; i < h->chosen.count; i++) {
        const struct queue *q = state_queue(command_state(command), h->chosen.top[i].queue);
        if (q != NULL && !caller_may_see(command, q)) { /* A permission was revoked meanwhile. */
            command_fail_code(command, FAILURE_DENIED);
            return;
        }
        if (q != NULL)
            json_put_string(&w, NULL, q->name);
    }
    json_array_end(&w);
    json_put_u64(&w, "queue_count", h->chosen.offered);
    json_put_bool(&w, "complete", h->used_count <= h->chosen.count);
    put_values(&w, &h->series);
    json_object_end(&w);
    print_values(&command->text, &h->series);
    if (command->options.queue == NULL)
        print_scope(&command->text, h);
    work_charge(command_broker(command), h->series.step_count * 4 * WORK_DECISION_STEPS);
    command_done(command);
}

/* Chooses the queue that the command names. On failure, frees the command and returns false. */
static bool
choose_named(struct command *command, struct history *h)
{
    const struct queue *q = command_find(command, KIND_QUEUE, command->options.queue);
    if (q == NULL)
        return false;
    if (q->topic != NULL) {
        command_fail_code(command, FAILURE_IS_TOPIC);
        return false;
    }
    offer(h, q);
    h->next_queue = UINT64_MAX;
    return true;
}

void
handle_stats_history(struct command *command)
{
    const struct broker *b = command_broker(command);
    struct history *h = history_of(command);
    if (command->options.queue != NULL && h->next_queue == 0 && !choose_named(command, h))
        return;
    enum status status = choose_queues(command, h) ? read_queues(b, h) : ST_AGAIN;
    if (status == ST_CLOSED)
        command_fail(command, EXIT_NO_LEADER, "the leader has just changed: try again");
    else if (status == ST_AGAIN && !work_may_continue(b))
        command_yield(command);
    else if (command_has_scanned(command, status, command_run))
        reply(command, h);
}
