/* Implements "stats history". The command reads its queues one after another, in as many turns of the
 * work budget as it needs.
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
    uint64_t next_queue; /* The number at which the search continues, or UINT64_MAX after it. */
    uint64_t reading;    /* The number of the queue that is being read, or 0. */
    struct ranking busiest;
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
    h->busiest.max = RANKING_MAX;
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

/* Makes q the next queue to read. The reply names the queues that have ever had the most messages,
 * with temporary queues last. */
static void
choose(struct history *h, const struct queue *q)
{
    uint64_t score =
        declared_is_temporary(q) ? 0 : 1 + q->ledger.entered + q->volatile_ledger.entered;
    ranking_offer(&h->busiest, (struct ranked){.score = score, .queue = q->number});
    h->reading = q->number;
}

static enum status
read_queues(const struct command *command, struct history *h)
{
    const struct broker *b = command_broker(command);
    while (work_may_continue(b)) {
        enum status status = h->reading != 0 ? stats_series_add(&h->series, h->reading) : ST_OK;
        if (status != ST_OK)
            return status;
        h->reading = 0;
        const struct queue *q = state_queue_resume(command_state(command), h->next_queue);
        if (q == NULL)
            return ST_OK;
        h->next_queue = q->number + 1;
        if (is_summed(command, q))
            choose(h, q);
        work_charge(b, WORK_DECISION_STEPS);
    }
    return ST_AGAIN;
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
            if (series->steps[i].is_gap)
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
    while (i < series->step_count && series->steps[i].is_gap)
        i++;
    for (; i < series->step_count; i++) {
        const struct value_text time =
            command_time(1000 * (series->from_secs + i * series->step_secs));
        bytes_printf(out, "\n%.10s %.5s", time.text, time.text + sizeof "2026-11-30");
        for (enum series_value value = 0; value < SERIES_VALUES; value++) {
            if (series->steps[i].is_gap)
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
put_outages(struct json_writer *w, const struct stats_series *series)
{
    json_array_begin(w, "outages");
    for (uint32_t i = 0; i < series->outage_count; i++) {
        json_object_begin(w, NULL);
        json_put_u64(w, "from_ms", series->outages[i].from_ms);
        json_put_u64(w, "to_ms", series->outages[i].to_ms);
        json_object_end(w);
    }
    json_array_end(w);
}

static void
print_outages(struct bytes *out, const struct stats_series *series)
{
    for (uint32_t i = 0; i < series->outage_count; i++)
        bytes_printf(out, "\nthe cluster had no leader from %s to %s",
                     command_time(series->outages[i].from_ms).text,
                     command_time(series->outages[i].to_ms).text);
}

static void
reply(struct command *command, struct history *h)
{
    stats_series_sum_up(&h->series);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "range", h->range->name);
    json_put_u64(&w, "at_ms", h->at_ms);
    json_put_u64(&w, "from_ms", 1000 * h->series.from_secs);
    json_put_u64(&w, "step_ms", 1000 * h->series.step_secs);
    json_array_begin(&w, "queues");
    for (uint32_t i = 0; i < h->busiest.count; i++) {
        const struct queue *q = state_queue(command_state(command), h->busiest.top[i].queue);
        if (q != NULL && !caller_may_see(command, q)) { /* A permission was revoked meanwhile. */
            command_fail_code(command, FAILURE_DENIED);
            return;
        }
        if (q != NULL)
            json_put_string(&w, NULL, q->name);
    }
    json_array_end(&w);
    json_put_u64(&w, "queue_count", h->busiest.offered);
    json_put_bool(&w, "complete", true);
    put_values(&w, &h->series);
    put_outages(&w, &h->series);
    json_object_end(&w);
    print_values(&command->text, &h->series);
    print_outages(&command->text, &h->series);
    if (command->options.queue == NULL)
        bytes_printf(&command->text, "\nthis is the sum of all queues (%" PRIu64 ")",
                     h->busiest.offered);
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
    choose(h, q);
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
    const uint64_t before = h->next_queue;
    enum status status = read_queues(command, h);
    if (h->next_queue != before) /* A sum over many queues may take longer than one deadline. */
        command_extend(command);
    if (status == ST_CLOSED)
        command_fail(command, EXIT_NO_LEADER, "the leader has just changed: try again");
    else if (status == ST_AGAIN && !work_may_continue(b))
        command_yield(command);
    else if (command_has_scanned(command, status, command_run))
        reply(command, h);
}
