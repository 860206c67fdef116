/* Facts: read from counters and from the ends of trees; no message is walked over. */
#include "diagnostics/sample.h"

#include "broker/dead_letters.h"
#include "queue/message_history.h"
#include "queue/subscription.h"
#include "queue/task.h"
#include "queue/waiting.h"

static void
read_runs(struct queue_facts *f, const struct queue *q, uint64_t now_ms)
{
    const struct queue_run *run;
    f->run_ms = f->run_failed_ms = 0;
    for (uint32_t age = 0; (run = run_by_age(q, age)) != NULL; age++) {
        uint64_t last_ms = run->state == RUN_RUNNING ? now_ms : run->ended_ms;
        bool is_newest = f->run_ms == 0;
        if (run->kind == RUN_DRY_REPLAY)
            continue;
        if (is_newest && run->state == RUN_FAILED) {
            f->run_failed_ms = run->ended_ms;
            f->run_moved = run->moved;
            f->run_failure = run->failure;
        }
        if (last_ms > f->run_ms)
            f->run_ms = last_ms;
    }
}

void
facts_read_queue(struct queue_facts *f,
                 const struct state *s,
                 const struct broker *b,
                 const struct queue *q,
                 uint64_t now_ms)
{
    const struct message *first = waiting_first(q);
    uint64_t key_mode = q->settings[SETTING_KEY_MODE];
    struct queue_live live;
    broker_queue_live(b, q, &live);
    f->delayed = live.columns[STATS_DELAYED];
    f->waiting = q->waiting.count - f->delayed;
    f->held = q->counts.held;
    f->dead = dead_letters_count(s, q);
    f->dead_elsewhere =
        q->subscription == NULL ? queue_dead_letters(s, q) - f->dead : 0;
    f->oldest_age_ms = facts_age_ms(waiting_next_ms(q, 0), now_ms);
    f->consumers = live.columns[STATS_SUBSCRIBERS];
    f->consumers_with_room = live.with_room;
    f->polls = live.polls;
    f->messages_percent = 100 * q->counts.messages / q->settings[SETTING_MAX_MESSAGES];
    f->memory_percent =
        100 * q->counts.memory_bytes / q->settings[SETTING_MAX_MESSAGES_MEMORY];
    f->has_strays = first != NULL && first->given.origin != 0;
    f->has_key_limit = key_mode == KEY_MODE_ORDERED || key_mode == KEY_MODE_LIMIT;
    read_runs(f, q, now_ms);
    if (q->subscription == NULL)
        return;
    f->is_paused = q->subscription->fields.is_paused;
    f->lag = subscription_lag(q->subscription);
    f->missed = q->subscription->fields.missed;
    f->missed_ms = q->noticed.missed_ms;
}

uint64_t
facts_held_since_ms(const struct session *x)
{
    if (x->held_count == 0)
        return 0;
    const struct message *m =
        CONTAINER_OF(list_first(&x->held), struct message, in_held);
    if (m->trail == NULL)
        return m->deliveries == 1 ? m->given.first_ms : 0;
    const struct trail_event *newest = &m->trail->events[m->trail->count - 1];
    return newest->kind == TRAIL_HELD ? newest->at_ms : 0;
}
