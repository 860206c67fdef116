/* Checks topics and subscriptions.
 *
 *   topic-filter     A consumer receives only messages that match its filter, and no
 *                    replay of another subscription.
 *   topic-order      A message has the same id, sequence number and time everywhere. New
 *                    and replayed messages of a key each arrive in order.
 *   topic-no-gap     No message is skipped, and no deleted message is delivered again.
 *   topic-one-queue  A message is either in the subscription or in its dead-letter queue.
 *   topic-key-order  A message waits for earlier messages of its key, and all
 *                    subscriptions are drained at the end.
 *   topic-retention  A full disk never drops a segment that a subscription or replay has yet
 *                    to read.
 *
 * A subscription may lack only the messages that were trimmed before it was created. */
#include "tests/sim/topics.h"

#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "rpc/error.h"
#include "tests/sim/segments.h"

#include <inttypes.h>

/* Returns true if the message may have been trimmed before the subscription was created. The
 * time of a message is 0 until a consumer has received it. */
static bool
is_before_start(const struct news *news, enum news_role role, uint64_t number)
{
    return news->messages[number].received_ms < news->start_ms[role];
}

static bool
is_wanted(const struct news *news, enum news_role role, bool is_replayed, uint64_t number)
{
    uint64_t at_ms = news->messages[number].received_ms;
    if (is_replayed && (role != NEWS_ODD || at_ms < news->from_ms || at_ms >= news->before_ms))
        return false;
    return role != NEWS_ODD || number % 2 == 1;
}

/* Checks that no earlier message with the same key was skipped. */
static void
check_no_gap(struct sim *s, enum news_role role, bool is_replayed, uint64_t number)
{
    uint64_t last = s->news->streams[role][is_replayed][number % NEWS_KEYS].last;
    for (; number > last + NEWS_KEYS; number -= NEWS_KEYS)
        if (is_wanted(s->news, role, is_replayed, number - NEWS_KEYS) &&
            (is_replayed || !is_before_start(s->news, role, number - NEWS_KEYS)))
            sim_violation(s, "topic-no-gap: %s did not receive %st%" PRIu64, news_name(role),
                          is_replayed ? "the replayed " : "", number - NEWS_KEYS);
}

/* Checks the sequence number, id and time of m, and returns the sequence number. */
static uint64_t
check_same(struct sim *s, const struct api_message *m)
{
    uint64_t number = get_u64(m->body->data);
    if (number > NEWS_MESSAGES || envelope_of(m->body, &m->fields).sequence != number)
        sim_violation(s, "topic-order: t%" PRIu64 " has another sequence number", number);
    if (s->news->messages[number].received_ms == 0) {
        s->news->messages[number].received_ms = m->fields.received_ms;
        s->news->messages[number].id = m->handle.id;
    }
    if (s->news->messages[number].received_ms != m->fields.received_ms ||
        uuid_compare(&s->news->messages[number].id, &m->handle.id) != 0)
        sim_violation(s, "topic-order: t%" PRIu64 " has another id or time", number);
    return number;
}

struct news_stream *
topics_seen(struct sim *s, enum news_role role, const struct api_message *m)
{
    uint64_t number = check_same(s, m);
    bool is_replayed = m->fields.is_replayed;
    const char *name = news_name(role);
    struct news_stream *stream = &s->news->streams[role][is_replayed][number % NEWS_KEYS];
    sim_log_client(s, "%s has t%" PRIu64 "%s", name, number, is_replayed ? ", replayed" : "");
    s->counts.of_topics++;
    s->counts.replayed += is_replayed;
    if (!is_wanted(s->news, role, is_replayed, number))
        sim_violation(s, "topic-filter: t%" PRIu64 " is not for %s", number, name);
    if (number == stream->last && stream->is_deleted)
        sim_violation(s, "topic-no-gap: %s has deleted t%" PRIu64 " and gets it again", name,
                      number);
    if (number == stream->last)
        return stream;
    if (role != NEWS_LATE) { /* Dead-lettering and redrives change the order. */
        if (number < stream->last)
            sim_violation(s, "topic-order: %s gets t%" PRIu64 " behind t%" PRIu64, name, number,
                          stream->last);
        if (stream->last != 0 && !stream->may_be_deleted)
            sim_violation(s, "topic-key-order: %s gets t%" PRIu64 " and has not finished t%" PRIu64,
                          name, number, stream->last);
        check_no_gap(s, role, is_replayed, number);
    }
    *stream = (struct news_stream){.last = number};
    return stream;
}

void
topics_check_delivery(struct sim *s, const struct message *m)
{
    for (struct tree_node *n = tree_first(&m->queue->messages); n != NULL; n = tree_next(n)) {
        const struct message *other = CONTAINER_OF(n, struct message, in_ids);
        if (other->order < m->order && slice_equal(message_key(other), message_key(m)))
            sim_violation(s, "topic-key-order: t%" PRIu64 " overtakes t%" PRIu64,
                          get_u64(m->body->data), get_u64(other->body->data));
    }
}

static void
count_copies(const struct queue *q, uint8_t *copies)
{
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;)
        copies[get_u64(m->body->data) % (NEWS_MESSAGES + 1)]++;
}

/* The limits of the topic "news" never trim its archive, so every trim is for disk space. */
static void
check_retention(struct sim *s, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    const struct subscription_position *fields = &sub->fields.position;
    const struct queue_task *replay = task_running(q, TASK_REPLAY);
    uint64_t first = topic_seek(sub->topic->topic, 0).sequence;
    if (fields->missed > 0 || (fields->is_behind && fields->cursor.sequence < first) ||
        (replay != NULL && replay->cursor.sequence < first))
        sim_violation(s, "topic-retention: %s needs messages before t%" PRIu64, q->name, first);
}

void
topics_check_state(struct sim *s, const struct sim_node *n)
{
    const struct state *state = replica_state(n->replica);
    uint8_t copies[NEWS_MESSAGES + 1] = {0};
    for (enum news_role role = 0; role < NEWS_SUBSCRIPTIONS; role++)
        if (news_queue(state, role) != NULL)
            check_retention(s, queue_only_subscription(state, news_queue(state, role)));
    const struct queue *q = news_queue(state, NEWS_LATE);
    if (q == NULL)
        return;
    count_copies(q, copies);
    count_copies(queue_dead_target(state, q), copies);
    /* A deposed leader can accept a later message without the ones that its successor
     * has confirmed. Its sequence numbers then differ from the message numbers, until
     * it rolls that uncommitted publish back. */
    bool is_deposed = n->epoch != 0 && n->epoch < s->epoch_count;
    const struct subscription *sub = queue_only_subscription(state, q);
    uint64_t end = sub->topic->topic->end.sequence - subscription_lag(sub);
    for (uint64_t number = 1; number < end && number <= NEWS_MESSAGES; number++)
        if (copies[number] > 1 ||
            (copies[number] == 0 && !s->news->messages[number].may_be_deleted && !is_deposed &&
             !is_before_start(s->news, NEWS_LATE, number)))
            sim_violation(s, "topic-one-queue: t%" PRIu64 " is in %u queues", number,
                          copies[number]);
}

/* A redrive of a limited number of messages does not wait for memory. */
static bool
has_met_full_memory(const struct sim *s, const struct queue_task *task)
{
    return task->state == TASK_FAILED && task->max != 0 && task->failure == FAILURE_NO_MEMORY &&
           s->memory_short_us != 0;
}

void
topics_finish(struct sim *s, const struct state *state)
{
    for (enum news_role role = 0; role < NEWS_SUBSCRIPTIONS; role++) {
        const struct queue *q = news_queue(state, role);
        if (q == NULL)
            continue;
        const struct queue_task *task = task_by_age(q, 0);
        const struct subscription *sub = queue_only_subscription(state, q);
        if (q->counts.messages > 0 || sub->fields.position.is_behind)
            sim_violation(s,
                          "topic-key-order: in the end %s has %" PRIu64 " messages, and is %" PRIu64
                          " behind",
                          q->name, q->counts.messages, subscription_lag(sub));
        if (task != NULL && task->state != TASK_FINISHED && !has_met_full_memory(s, task))
            sim_violation(s, "topic-no-gap: the task of %s has not finished", q->name);
        for (uint64_t i = 1; role != NEWS_LATE && i <= NEWS_KEYS; i++) {
            check_no_gap(s, role, false, s->news->confirmed + i);
            check_no_gap(s, role, task != NULL, s->news->confirmed + i);
        }
    }
}
