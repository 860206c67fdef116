/* A simulated operator that gives the queue "scheduled" a schedule with an interval of one second
 * (broker/jobs/schedules.h) in a quarter of the runs. Nothing consumes the messages.
 *
 *   schedule-once  Exactly one message stands for each occurrence before the schedule's next one.
 *   schedule-time  No message precedes an occurrence for which it stands.
 *   schedule-runs  After the faults, the schedule catches up or reports a failure. */
#include "base/mem.h"
#include "base/text/calendar.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/operator/operate.h"
#include "tests/sim/segments.h"

#include <stdlib.h>
#include <string.h>

#define NAME       "scheduled"
#define EVERY_MS   1000
#define TIME_BYTES 24

/* The occurrences from first_ms up to, but excluding, end_ms. */
struct span {
    uint64_t first_ms;
    uint64_t end_ms;
};

static const struct queue *
find_queue(const struct sim_node *n)
{
    return state_queue_by_name(replica_state(n->replica), slice_from_text(NAME));
}

/* Returns the time in an attribute, or 0 if the message lacks it. */
static uint64_t
attribute_ms(const struct message *m, const char *name)
{
    struct slice all = message_attributes(m);
    const char *at = memmem(all.data, all.size, name, strlen(name));
    char text[TIME_BYTES + 1] = "";
    uint64_t ms;
    if (at != NULL)
        memcpy(text, at + strlen(name) + strlen("\":\""), TIME_BYTES);
    return calendar_parse(text, 0, &ms) == ST_OK ? ms : 0;
}

static int
compare_spans(const void *a, const void *b)
{
    return compare_u64(((const struct span *)a)->first_ms, ((const struct span *)b)->first_ms);
}

static void
check_messages(struct sim *s, const struct schedule *x)
{
    struct span *spans = mem_calloc(x->queue->counts.messages + 1, sizeof *spans);
    struct message_walk walk = walk_begin(x->queue, WALK_ALL);
    size_t count = 0;
    bool is_early = false;
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        uint64_t first_ms = attribute_ms(m, "scheduled_time");
        uint64_t last_ms = max_u64(first_ms, attribute_ms(m, "missed_until"));
        is_early |= m->fields.received_ms < last_ms;
        spans[count++] =
            (struct span){first_ms, last_ms - (last_ms - first_ms) % EVERY_MS + EVERY_MS};
    }
    qsort(spans, count, sizeof *spans, compare_spans);
    uint64_t expected_ms = x->queue->created_ms + EVERY_MS;
    size_t i = 0;
    for (; i < count && spans[i].first_ms == expected_ms; i++)
        expected_ms = spans[i].end_ms;
    mem_free(spans);
    if (is_early)
        sim_violation(s, "schedule-time: a message precedes its occurrence");
    if (i < count || expected_ms != x->fields.progress.next_ms)
        sim_violation(
            s, "schedule-once: an occurrence is missing or repeated after %zu of %zu messages", i,
            count);
}

void
sim_scheduler_finish(struct sim *s, const struct sim_node *leader)
{
    const struct queue *q = find_queue(leader);
    const struct schedule *x = q == NULL ? NULL : schedule_after(q, 0);
    if (x == NULL)
        return;
    check_messages(s, x);
    if (!x->fields.progress.is_paused)
        sim_violation(s, "schedule-runs: the schedule has not caught up");
}

/* The mutants "schedule-skip" and "schedule-repeat". They log their change, so the nodes agree. */
WRAPPED(schedules_step);

void
__wrap_schedules_step(struct broker *b, struct leader_queue *lq)
{
    struct schedule_fields f = schedule_after(lq->queue, 0)->fields;
    bool is_inherited = f.progress.published > 0 && f.progress.done_ms < f.progress.next_ms &&
                        f.progress.next_ms < b->queues.lead_ms;
    if (is_inherited &&
        (mutant_breaks(BROKEN_SCHEDULE_SKIP) || mutant_breaks(BROKEN_SCHEDULE_REPEAT))) {
        f.progress.next_ms = mutant_breaks(BROKEN_SCHEDULE_SKIP)
                                 ? occurrence_after(b, &f, b->clock.time_ms)
                                 : f.progress.next_ms - EVERY_MS;
        schedules_change(b, lq->queue, EVENT_SCHEDULE_SET, &f);
    }
    __real_schedules_step(b, lq);
}

/* Creates the queue or its schedule. A rejection is retried in the next event. */
static void
create(struct broker *b, const struct queue *q)
{
    struct queue_spec spec = {.name = slice_from_text(NAME), .tier = TIER_STANDARD};
    struct schedule_fields f = {.name = spec.name,
                                .definition = {.every_secs = EVERY_MS / 1000, .body = spec.name}};
    uint64_t batch;
    if (q == NULL) {
        settings_defaults(TIER_STANDARD, spec.settings);
        spec.settings[SETTING_RETENTION_SECS] = 0;
        (void)!broker_create_queue(b, &spec, &batch);
    } else if (schedules_admit(b, q, &f) == 0) {
        f.progress.next_ms = q->created_ms + EVERY_MS;
        schedules_change(b, q, EVENT_SCHEDULE_CREATE, &f);
    }
}

void
sim_scheduler_event(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    if (s->now_us < s->options.duration_ms * 1000 + SIM_LEAVE_US)
        sim_push(s, s->now_us + 130000, &(struct sim_event){.type = EVENT_SCHEDULER});
    if (n == NULL || n->is_dying || !replica_accepts_commands(n->replica) || !s->has_queue)
        return;
    struct broker *b = replica_broker(n->replica);
    const struct queue *q = find_queue(n);
    const struct schedule *x = q == NULL ? NULL : schedule_after(q, 0);
    /* The end of a run must be quiet, and a plan that forces a lower durability wants no fsyncs. */
    bool must_stop = s->is_healed || sim_durability(s, 2) != 2;
    if (x != NULL) {
        struct schedule_fields f = x->fields;
        check_messages(s, x);
        if (!must_stop || f.progress.is_paused ||
            (f.progress.next_ms <= b->clock.time_ms && f.progress.failure == 0))
            return;
        f.progress.is_paused = true;
        schedules_change(b, q, EVENT_SCHEDULE_PAUSE, &f);
    } else if (!must_stop) {
        create(b, q);
    }
    sim_node_wake(s, n);
}

void
sim_scheduler_open(struct sim *s)
{
    if (s->options.world % 4 == 1)
        sim_push(s, 500000, &(struct sim_event){.type = EVENT_SCHEDULER});
}
