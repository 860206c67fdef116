/* The mutants of topics. All nodes break a rule in the same way, so the comparison of
 * states cannot detect it and checker_topics.c must. mutant_wrap.c explains the
 * wrapping. */
#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/topic/backfill.h"
#include "broker/topic/spool.h"
#include "queue/undo_records.h"
#include "replica/archiving.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/mutant/mutant.h"

WRAPPED(predicate_matches);
WRAPPED(queue_replay);
WRAPPED(backfill_replay);
WRAPPED(subscriptions_deliver);
WRAPPED(subscription_defaults);
WRAPPED(topic_undo);
WRAPPED(topic_needed_from_except);
WRAPPED(archiving_eviction);

bool
__wrap_predicate_matches(const struct predicate *p, struct filter_view *view)
{
    return mutant_breaks(BROKEN_FILTER) || __real_predicate_matches(p, view);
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

struct backfill_result
__wrap_backfill_replay(struct broker *b,
                       struct backfill *f,
                       const struct queue_task *task,
                       uint32_t max)
{
    struct queue_task changed = *task;
    bool is_taken_over = f->batch == 0 && task->moved > 0;
    if (is_taken_over && mutant_breaks(BROKEN_REWIND))
        changed.cursor = topic_seek(state_queue(b->state, f->topic)->topic, task->from_ms);
    if (is_taken_over && mutant_breaks(BROKEN_SHORT))
        return (struct backfill_result){.is_done = true};
    return __real_backfill_replay(b, f, &changed, max);
}

/* The mutant lets a paused subscription receive new messages directly. */
void
__wrap_subscriptions_deliver(struct state *s,
                             const struct queue *topic,
                             const struct record_publish *publish,
                             void (*waits_cb)(void *ctx, struct message *m),
                             void *ctx)
{
    const struct topic *t = topic->topic;
    struct record_publish changed = *publish;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        struct subscription *sub = t->readers[i];
        if (!sub->fields.position.is_paused || sub->queue == NULL ||
            !mutant_breaks(BROKEN_OVERTAKE))
            continue;
        sub->fields.position.is_behind = false;
        if (changed.order < sub->queue->next_order)
            changed.order = sub->queue->next_order;
    }
    __real_subscriptions_deliver(s, topic, &changed, waits_cb, ctx);
    for (uint32_t i = 0; i < t->reader_count; i++)
        if (t->readers[i]->fields.position.is_paused)
            t->readers[i]->fields.position.is_behind = true;
}

void
__wrap_subscription_defaults(uint64_t *settings)
{
    __real_subscription_defaults(settings);
    if (mutant_breaks(BROKEN_HISTORY_REPORT))
        settings[SETTING_KEY_MODE] = KEY_MODE_NONE;
}

void
__wrap_topic_undo(const struct undo_record *note)
{
    struct undo_record changed = *note;
    changed.topic.crc += mutant_breaks(BROKEN_MANIFEST);
    changed.topic.account += mutant_breaks(BROKEN_ACCOUNT_UNDO);
    __real_topic_undo(&changed);
}

uint64_t
__wrap_topic_needed_from_except(const struct topic *t,
                                bool (*skips_cb)(void *ctx, const struct subscription *sub),
                                void *ctx)
{
    return mutant_breaks(BROKEN_TRIM_NEEDED) ? TOPIC_NOT_NEEDED
                                             : __real_topic_needed_from_except(t, skips_cb, ctx);
}

enum store_eviction
__wrap_archiving_eviction(const struct replica *r)
{
    return mutant_breaks(BROKEN_EVICT_NEEDED) ? EVICT_ANY : __real_archiving_eviction(r);
}

WRAPPED(spool_archive_max_bytes);

uint64_t
__wrap_spool_archive_max_bytes(const struct broker *b, const struct queue *topic)
{
    return mutant_breaks(BROKEN_SPOOL) ? topic->settings[SETTING_ARCHIVE_MAX_BYTES]
                                       : __real_spool_archive_max_bytes(b, topic);
}
