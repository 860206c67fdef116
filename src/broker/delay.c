/* Delays: all marked messages that are due lie after the cluster time of the turn
 * before (or after the place where ripening was cut short), so each is passed over
 * once. */
#include "broker/delay.h"

#include "broker/internal.h"
#include "broker/timer.h"

#include <assert.h>

/* When the next delay ends. */
static void
schedule(struct broker *b, struct part *part)
{
    uint64_t next_ms = UINT64_MAX;
    if (part->is_ripening)
        next_ms = b->clock.time_ms;
    else if (part->delayed > 0)
        next_ms = waiting_next_ms(part->queue, b->clock.time_ms);
    if (next_ms != UINT64_MAX)
        timer_set(b, &part->timers[TIMER_DELAY], next_ms);
    else
        timer_cancel(b, &part->timers[TIMER_DELAY]);
}

void
delay_message_waits(struct broker *b, struct part *part, struct message *m)
{
    assert(m->place == PLACE_WAITING && m->sent_mark == 0);
    if (m->ready_ms <= b->clock.time_ms)
        return;
    m->sent_mark = MARK_DELAYED;
    part->delayed++;
    struct timer *timer = &part->timers[TIMER_DELAY];
    if (!heap_is_linked(&timer->node) || timer->node.at > m->ready_ms)
        timer_set(b, timer, m->ready_ms);
}

void
delay_message_leaves(struct part *part, struct message *m)
{
    if (m->place != PLACE_WAITING || m->sent_mark != MARK_DELAYED)
        return;
    assert(part->delayed > 0);
    m->sent_mark = 0;
    part->delayed--;
}

/* One walk ends where it was to end when it began; what has become ready since is the
 * next one's. */
void
delays_ripen(struct broker *b, struct part *part)
{
    struct waiting_walk *walk = &part->ripe;
    if (!part->is_ripening)
        *walk = waiting_walk(b->clock.before_ms, b->clock.time_ms);
    struct message *m = waiting_walk_resume(part->queue, walk);
    unsigned left = TURN_RIPE;
    for (; left > 0 && (m != NULL || walk->until_ms < b->clock.time_ms); left--) {
        if (m == NULL) {
            *walk = waiting_walk(walk->until_ms, b->clock.time_ms);
            m = waiting_walk_resume(part->queue, walk);
            continue;
        }
        delay_message_leaves(part, m);
        m = waiting_walk_next(walk, m);
    }
    part->is_ripening = m != NULL || walk->until_ms < b->clock.time_ms;
    schedule(b, part);
}

void
delays_begin(struct broker *b, struct part *part)
{
    struct waiting_walk walk = waiting_walk(b->clock.time_ms, UINT64_MAX);
    struct message *m = waiting_walk_resume(part->queue, &walk);
    for (; m != NULL; m = waiting_walk_next(&walk, m)) {
        m->sent_mark = 0;
        delay_message_waits(b, part, m);
    }
}

/* Messages stay when the term ends; their marks must not. */
void
delays_end(struct broker *b, struct part *part)
{
    uint64_t from_ms = part->is_ripening ? part->ripe.after_ms : b->clock.time_ms;
    struct waiting_walk walk = waiting_walk(from_ms, UINT64_MAX);
    struct message *m = waiting_walk_resume(part->queue, &walk);
    for (; m != NULL && part->delayed > 0; m = waiting_walk_next(&walk, m))
        delay_message_leaves(part, m);
    assert(part->delayed == 0);
}
