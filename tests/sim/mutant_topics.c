/* The mutants of topics, made as those of mutant_wrap.c are. All nodes break the rule alike, so
 * that checker_topics.c has to find it, and not the comparison of their states. */
#include "broker/internal.h"
#include "broker/topics.h"
#include "mutant.h"
#include "queue/undo_records.h"

WRAPPED(filter_passes);
WRAPPED(queue_replay);
WRAPPED(feeder_replay);
WRAPPED(subscription_takes);
WRAPPED(subscription_defaults);
WRAPPED(topic_undo);

bool
__wrap_filter_passes(const struct filter *filter, const struct labels *labels)
{
    return mutant_breaks(BROKEN_FILTER) || __real_filter_passes(filter, labels);
}

struct message *
__wrap_queue_replay(struct state *s,
                    struct queue *q,
                    const struct record_publish *publish,
                    struct blob *body,
                    uint64_t now_ms)
{
    struct record_publish changed = *publish;
    if (mutant_breaks(BROKEN_RESTAMP))
        changed.fields.received_ms = now_ms;
    return __real_queue_replay(s, q, &changed, body, now_ms);
}

struct feed_result
__wrap_feeder_replay(struct broker *b,
                     struct feeder *f,
                     const struct queue_run *run,
                     uint32_t most)
{
    struct queue_run changed = *run;
    bool is_taken_over = f->batch == 0 && run->moved > 0;
    if (is_taken_over && mutant_breaks(BROKEN_REWIND))
        changed.cursor =
            topic_seek(f->part->queue->subscription->topic->topic, run->from_ms);
    if (is_taken_over && mutant_breaks(BROKEN_SHORT))
        return (struct feed_result){.is_done = true};
    return __real_feeder_replay(b, f, &changed, most);
}

bool
__wrap_subscription_takes(const struct subscription *sub, const struct labels *labels)
{
    return (sub->fields.is_paused && mutant_breaks(BROKEN_OVERTAKE)) ||
           __real_subscription_takes(sub, labels);
}

void
__wrap_subscription_defaults(uint64_t *settings)
{
    __real_subscription_defaults(settings);
    if (mutant_breaks(BROKEN_STORY))
        settings[SETTING_KEY_MODE] = KEY_MODE_NONE;
}

void
__wrap_topic_undo(const struct note *note)
{
    struct note changed = *note;
    changed.topic.crc += mutant_breaks(BROKEN_CATALOGUE);
    __real_topic_undo(&changed);
}
