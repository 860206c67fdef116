/* Stores undo records in a growable ring buffer, and commits or rolls them back.
 *
 * Operations append records, a commit removes the oldest records, and a rollback
 * removes the newest. The ring holds only the changes of the few uncommitted entries.
 *
 * The base is the value of state->applied and state->timestamp_ms before the oldest
 * record. It is saved when a record is added to an empty ring, and advances with each
 * committed mark. */
#include "queue/undo.h"

#include "base/mem.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/events.h"
#include "queue/index.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/move.h"
#include "queue/message/outcomes.h"
#include "queue/metadata.h"
#include "queue/policy.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/stats_history.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/undo_records.h"
#include "queue/work_steps.h"

#include <assert.h>
#include <string.h>

#define RING_MIN 256u

struct undo_log {
    struct undo_record *ring;
    /* The number of undo records that the ring buffer can hold, which is a power of two
     * or 0. */
    size_t capacity;
    size_t first;
    size_t count;
    uint64_t base_index;
    uint64_t base_timestamp_ms;
};

struct undo_log *
undo_log_new(void)
{
    return mem_calloc(1, sizeof(struct undo_log));
}

void
undo_log_free(struct undo_log *j)
{
    if (j == NULL)
        return;
    assert(j->count == 0);
    mem_free(j->ring);
    mem_free(j);
}

bool
undo_log_is_empty(const struct undo_log *j)
{
    return j->count == 0;
}

static struct undo_record *
at(const struct undo_log *j, size_t position)
{
    assert(position < j->count);
    return &j->ring[(j->first + position) & (j->capacity - 1)];
}

static void
grow(struct undo_log *j)
{
    size_t capacity = j->capacity == 0 ? RING_MIN : j->capacity * 2;
    struct undo_record *ring = mem_alloc(capacity * sizeof *ring);
    for (size_t i = 0; i < j->count; i++)
        ring[i] = *at(j, i);
    mem_free(j->ring);
    j->ring = ring;
    j->capacity = capacity;
    j->first = 0;
}

struct undo_record *
undo_log_add(struct state *s, enum undo_kind kind)
{
    struct undo_log *j = s->undo_log;
    s->work_steps += WORK_CHANGE_STEPS;
    if (j == NULL)
        return NULL;
    if (j->count == 0) {
        j->base_index = s->applied;
        j->base_timestamp_ms = s->timestamp_ms;
    }
    if (j->count == j->capacity)
        grow(j);
    j->count++;
    struct undo_record *undo = at(j, j->count - 1);
    memset(undo, 0, sizeof *undo);
    undo->kind = kind;
    return undo;
}

void
undo_log_save(struct state *s, void *field, size_t size_bytes)
{
    struct undo_record *undo = undo_log_add(s, UNDO_VALUE);
    if (undo == NULL)
        return;
    undo->value.field = field;
    undo->value.size_bytes = size_bytes;
    memcpy(undo->value.old, field, size_bytes);
}

/* Returns the number of undo records up to and including the last mark at or below `index`. */
static size_t
count_committed(const struct undo_log *j, uint64_t index)
{
    size_t committed = 0;
    for (size_t i = 0; i < j->count; i++) {
        const struct undo_record *undo = at(j, i);
        if (undo->kind != UNDO_MARK)
            continue;
        if (undo->mark.index > index)
            break;
        committed = i + 1;
    }
    return committed;
}

void
undo_log_mark(struct state *s, uint64_t index, uint64_t timestamp_ms)
{
    const struct undo_log *j = s->undo_log;
    assert(j != NULL);
    assert(index >= s->applied && timestamp_ms >= s->timestamp_ms);
    const struct undo_record *newest = j->count == 0 ? NULL : at(j, j->count - 1);
    bool is_marked = newest != NULL && newest->kind == UNDO_MARK && newest->mark.index == index &&
                     newest->mark.timestamp_ms == timestamp_ms;
    if (is_marked)
        return;
    struct undo_record *undo = undo_log_add(s, UNDO_MARK);
    undo->mark.index = index;
    undo->mark.timestamp_ms = timestamp_ms;
    s->applied = index;
    s->timestamp_ms = timestamp_ms;
}

/* --- Commit and rollback --- */

/* Commits one undo record by freeing the objects that it retained for a rollback. */
static void
forget(struct state *s, const struct undo_record *undo)
{
    switch (undo->kind) {
    case UNDO_MARK:
        s->undo_log->base_index = undo->mark.index;
        s->undo_log->base_timestamp_ms = undo->mark.timestamp_ms;
        break;
    case UNDO_MESSAGE:
        if (undo->message.is_gone)
            message_free(s, undo->message.message);
        break;
    case UNDO_SESSION_GONE:
        mem_free(undo->session.session);
        break;
    case UNDO_SESSION_NAME:
        blob_put(undo->session_name.old);
        break;
    case UNDO_QUEUE_GONE:
        backlog_report_deleted(s, undo->queue.queue);
        queue_unpin(s, undo->queue.queue);
        break;
    case UNDO_BACKLOG:
        backlog_commit_undo(s, undo);
        break;
    case UNDO_EVENT_GONE:
        mem_free(undo->event);
        break;
    case UNDO_LOGIN:
        mem_free(undo->login.old);
        break;
    case UNDO_ACCESS:
        access_free(s, undo->access.old);
        break;
    case UNDO_POLICY:
        policy_free(undo->policy.old);
        break;
    case UNDO_TEXT:
    case UNDO_METADATA:
    case UNDO_DEFINITION:
        blob_put(undo->kind == UNDO_TEXT ? undo->text.old : undo->metadata.old);
        break;
    case UNDO_DEDUP:
        mem_free(undo->dedup.is_new ? NULL : undo->dedup.dedup);
        break;
    case UNDO_JOB:
        mem_free(undo->job.old);
        break;
    case UNDO_WITHDRAWN:
        mem_free(undo->withdrawn.old);
        break;
    case UNDO_PRODUCER:
        producer_commit_undo(undo);
        break;
    case UNDO_TASKS:
        mem_free(undo->tasks.old);
        break;
    case UNDO_SCHEDULE:
        schedule_free(undo->schedule.old);
        break;
    case UNDO_TOPIC:
        topic_commit_undo(undo);
        break;
    case UNDO_SUBSCRIPTION:
        subscription_free(s, undo->subscription.old);
        break;
    case UNDO_TRIM:
        stats_history_free(undo->history.history);
        break;
    case UNDO_VALUE:
    case UNDO_SESSION:
    case UNDO_SESSION_NEW:
    case UNDO_PAGED_OUTCOME:
    case UNDO_OUTCOMES:
    case UNDO_QUEUE_NEW:
    case UNDO_EVENT_NEW:
    case UNDO_PAGED_GONE:
    case UNDO_SETTING:
    case UNDO_FENCE:
    case UNDO_ROW:
    case UNDO_MSG_HISTORY:
        break;
    }
}

static void
undo_message(struct state *s, struct message *m, const struct message_position *old)
{
    if (m->state == MESSAGE_UNACKED)
        m->consumer->next_unacked = m->unacked_order;
    index_move_message(m, old);
    if (old->state == MESSAGE_NONE)
        message_free(s, m);
}

static void
undo_session_new(struct session *x, uint64_t old_next)
{
    index_remove_session(x);
    x->queue->next_session = old_next;
    mem_free(x);
}

static void
undo_queue_new(struct state *s, struct queue *q, uint64_t old_next)
{
    index_remove_queue(s, q);
    s->next_queue = old_next;
    queue_unpin(s, q);
}

static void
undo_queue_gone(struct state *s, struct queue *q)
{
    index_add_queue(s, q);
    queue_unpin(s, q); /* Releases the undo record's reference to the queue. */
}

static void
undo_dedup(struct state *s, struct queue *q, struct dedup *d, bool is_new)
{
    if (!is_new) {
        dedup_insert(s, q, d);
        return;
    }
    dedup_remove(s, q, d);
    mem_free(d);
}

static void
undo_one(struct state *s, const struct undo_record *undo)
{
    switch (undo->kind) {
    case UNDO_MARK:
        break;
    case UNDO_VALUE:
        memcpy(undo->value.field, undo->value.old, undo->value.size_bytes);
        break;
    case UNDO_MESSAGE:
        if (undo->message.is_counted)
            message_uncount(undo);
        if (undo->message.has_outcome)
            outcomes_undo_add(undo->message.old.queue);
        undo_message(s, undo->message.message, &undo->message.old);
        break;
    case UNDO_SESSION:
        session_set_fields(undo->session.session, &undo->session.old);
        break;
    case UNDO_SESSION_NEW:
        undo_session_new(undo->session_new.session, undo->session_new.old_next);
        break;
    case UNDO_SESSION_GONE:
        index_add_session(undo->session.session);
        break;
    case UNDO_SESSION_NAME:
        session_set_name(undo->session_name.session, blob_slice(undo->session_name.old));
        blob_put(undo->session_name.old);
        break;
    case UNDO_PAGED_OUTCOME:
        outcomes_undo_add(undo->outcomes.queue);
        break;
    case UNDO_OUTCOMES:
        outcomes_undo_import(undo->outcomes.queue, undo->outcomes.count);
        break;
    case UNDO_QUEUE_NEW:
        undo_queue_new(s, undo->queue.queue, undo->queue.old_next);
        break;
    case UNDO_QUEUE_GONE:
        undo_queue_gone(s, undo->queue.queue);
        break;
    case UNDO_EVENT_NEW:
    case UNDO_EVENT_GONE:
        events_undo(s, undo);
        break;
    case UNDO_LOGIN:
        queue_store_login(undo->login.queue, undo->login.role, &undo->login.old[0].login);
        queue_store_previous_login(undo->login.queue, undo->login.role, &undo->login.old[1]);
        mem_free(undo->login.old);
        s->queue_cache_version++;
        break;
    case UNDO_SETTING:
        index_set_setting(s, undo->setting.queue, undo->setting.id, undo->setting.old);
        undo->setting.queue->changed_ms = undo->setting.old_changed_ms;
        s->queue_cache_version++;
        break;
    case UNDO_FENCE:
        undo->fence.queue->fence = undo->fence.old;
        subset_add(undo->fence.queue, SUBSET_MOVING);
        break;
    case UNDO_METADATA:
        blob_put(metadata_swap(s, undo->metadata.queue, undo->metadata.old));
        undo->metadata.queue->changed_ms = undo->metadata.old_changed_ms;
        break;
    case UNDO_DEFINITION:
        blob_put(bin_swap_definition(undo->metadata.queue, undo->metadata.old));
        break;
    case UNDO_ROW:
        stats_history_remove_last(undo->history.history);
        break;
    case UNDO_TRIM:
        stats_history_free(*undo->history.field);
        *undo->history.field = undo->history.history;
        break;
    case UNDO_ACCESS:
        access_undo(s, undo->access.old, undo->access.now);
        break;
    case UNDO_POLICY:
        policy_undo(s, undo->policy.old, undo->policy.now);
        break;
    case UNDO_DEDUP:
        undo_dedup(s, undo->dedup.queue, undo->dedup.dedup, undo->dedup.is_new);
        break;
    case UNDO_JOB:
        job_index_undo(s, undo);
        break;
    case UNDO_WITHDRAWN:
        withdrawn_undo(undo);
        break;
    case UNDO_PRODUCER:
        producer_undo(s, undo);
        break;
    case UNDO_TASKS:
        mem_free(undo->tasks.queue->tasks);
        undo->tasks.queue->tasks = undo->tasks.old;
        index_update_tasks(s, undo->tasks.queue);
        break;
    case UNDO_SCHEDULE:
        schedule_undo(undo->schedule.old, undo->schedule.now);
        break;
    case UNDO_TOPIC:
        topic_undo(undo);
        break;
    case UNDO_BACKLOG:
        backlog_undo(s, undo);
        break;
    case UNDO_PAGED_GONE:
        backlog_undo_delete(s, undo);
        break;
    case UNDO_SUBSCRIPTION:
        subscription_undo(s, undo);
        break;
    case UNDO_TEXT:
        msg_history_undo_text(s, undo->text.message, undo->text.old);
        break;
    case UNDO_MSG_HISTORY:
        msg_history_undo(undo->msg_history.message, &undo->msg_history.lost,
                         undo->msg_history.is_replaced);
        break;
    }
}

void
undo_log_commit(struct state *s, uint64_t index)
{
    struct undo_log *j = s->undo_log;
    assert(j != NULL);
    for (size_t left = count_committed(j, index); left > 0; left--) {
        forget(s, at(j, 0));
        j->first = (j->first + 1) & (j->capacity - 1);
        j->count--;
    }
}

void
undo_log_rollback(struct state *s)
{
    struct undo_log *j = s->undo_log;
    assert(j != NULL);
    assert(subset_next(s, SUBSET_VOLATILE, NULL) == NULL &&
           "durability-0 messages must be dropped before a rollback");
    if (undo_log_is_empty(j))
        return;
    if (s->snapshot != NULL)
        snapshot_before_rollback(s->snapshot);
    while (j->count > 0) {
        struct undo_record undo = *at(j, j->count - 1);
        j->count--;
        undo_one(s, &undo);
    }
    (void)index_sort_unacked(s);
    s->applied = j->base_index;
    s->timestamp_ms = j->base_timestamp_ms;
}
