/* Starts and ends rewinds. Their whole state is in the subscription's position, so a new leader
 * continues them like any other catch-up. */
#include "broker/lifecycle/rewind.h"

#include "broker/core/internal.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/task.h"
#include "broker/topic/backfill.h"

enum failure
rewind_check(const struct broker *b,
             const struct queue *topic,
             struct slice queue,
             uint64_t from_ms)
{
    const struct queue *q = state_queue_by_name(b->state, queue);
    if (topic->settings[SETTING_ARCHIVE_MAX_BYTES] == 0 || !topic_reaches_back(b, topic, from_ms))
        return FAILURE_RANGE;
    if (q == NULL)
        return FAILURE_NONE;
    enum failure code = trim_check_keeps(q->settings, q);
    return code != FAILURE_NONE ? code : task_admit_replay(b, q);
}

/* Returns the position before the first message that is new to the subscription. */
static struct subscription_position
without_rewind(const struct subscription *sub)
{
    struct subscription_position position = sub->fields.position;
    if (position_is_replaying(&position))
        position.cursor = position.rewind.origin;
    else if (!position.is_behind)
        position.cursor = sub->topic->topic->end;
    position.is_paused = position.is_paused && !position.rewind.has_ended;
    position.from_ms = 0;
    position.rewind = (struct subscription_rewind){.is_set = false};
    return position;
}

static void
seek(struct broker *b, const struct subscription *sub, const struct subscription_position *position)
{
    catch_up_drop(b, sub); /* Its pending read is for the old cursor. */
    subscription_move(b, sub, position, true);
}

void
rewind_start(struct broker *b, const struct subscription *sub, uint64_t from_ms, uint64_t until_ms)
{
    const struct topic *t = sub->topic->topic;
    struct subscription_position position = without_rewind(sub);
    from_ms = topic_start_ms(b, sub->topic, from_ms);
    struct cursor start = topic_seek(t, from_ms);
    /* The owner of a subscription that has ended chooses where it resumes. In any other case, the
     * subscription must still get the messages by which it lags. */
    if (sub->fields.position.rewind.has_ended && until_ms == 0)
        position.cursor = t->end;
    position.rewind = (struct subscription_rewind){
        .is_set = true, .origin = position.cursor, .until_ms = until_ms};
    if (start.sequence < position.cursor.sequence)
        position.cursor = start;
    position.is_behind = true;
    position.from_ms = min_u64(from_ms, b->clock.time_ms);
    batch_pin(b);
    seek(b, sub, &position);
    if (sub->queue != NULL)
        task_count_replay(b, sub->queue);
    batch_unpin(b);
}

void
rewind_cancel(struct broker *b, const struct subscription *sub)
{
    struct subscription_position position = without_rewind(sub);
    if (sub->fields.position.rewind.is_set)
        seek(b, sub, &position);
}

void
rewind_end(struct broker *b, const struct subscription *sub)
{
    batch_pin(b);
    broker_set_paused(b, sub, true);
    struct subscription_position position = sub->fields.position;
    position.rewind.has_ended = true;
    subscription_move(b, sub, &position, true);
    batch_unpin(b);
}
