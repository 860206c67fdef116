/* Creates and frees a state. The lookup functions are in lookup.c. */
#include "queue/state.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/events.h"
#include "queue/index.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/message/dedup.h"
#include "queue/message/handle_index.h"
#include "queue/message/outcomes.h"
#include "queue/policy.h"
#include "queue/record/format_version.h"
#include "queue/senders.h"
#include "queue/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"
#include "queue/undo.h"

#include <assert.h>

struct state *
state_new(void)
{
    struct state *s = mem_calloc(1, sizeof *s);
    list_init(&s->queues);
    tree_init(&s->numbers, queue_compare_numbers);
    map_init(&s->by_name);
    map_init(&s->by_number);
    tree_init(&s->task_queues, queue_compare_task_queues);
    tree_init(&s->names, queue_compare_names);
    tree_init(&s->dead_sources, queue_compare_dead_targets);
    for (enum subset subset = 0; subset < SUBSETS; subset++)
        list_init(&s->subsets[subset]);
    senders_init(s);
    handle_index_init(s);
    subscriptions_init(s);
    schedules_init(s);
    tenants_init(s);
    trash_init(s);
    map_init(&s->shared_settings);
    access_init(s);
    policies_init(s);
    accounts_init(&s->accounts);
    s->events = events_new();
    outcomes_set_budget(s, 0);
    s->next_queue = 1;
    list_init(&s->unscanned);
    list_init(&s->scanning);
    s->format_version = FORMAT_VERSION_FIRST;
    return s;
}

/* Returns the queue or bin that is freed next, or NULL. */
static struct queue *
next_to_free(const struct state *s)
{
    return list_is_empty(&s->queues) ? trash_bin_from(s, 0)
                                     : CONTAINER_OF(s->queues.head.prev, struct queue, in_state);
}

/* Frees a queue, and returns the number of subscriptions that this has visited. */
static uint32_t
free_queue(struct state *s, struct queue *q)
{
    uint32_t count = q->topic != NULL ? q->topic->subscription_count : q->subscription_count;
    index_remove_queue(s, q);
    queue_unpin(s, q);
    return count;
}

void
state_free(struct state *s)
{
    if (s == NULL)
        return;
    assert(s->snapshot == NULL && "a snapshot is still in progress");
    s->queue_cb = NULL;
    if (s->undo_log != NULL && !undo_log_is_empty(s->undo_log)) {
        state_drop_volatile(s);
        undo_log_rollback(s);
    }
    for (struct queue *q; (q = next_to_free(s)) != NULL;)
        (void)free_queue(s, q);
    assert(s->handles.count == 0);
    job_index_free_step(s, UINT64_MAX);
    subscriptions_free_step(s, UINT64_MAX);
    map_fini(&s->by_name);
    map_fini(&s->by_number);
    bytes_fini(&s->changed_topics);
    map_fini(&s->shared_settings);
    access_fini(s);
    policies_fini(s);
    tenants_fini(s);
    events_free(s->events);
    heap_fini(&s->outcomes.victims);
    bytes_fini(&s->outcomes.erasures);
    accounts_fini(&s->accounts);
    message_pool_fini(&s->pool);
    mem_free(s);
}

bool
state_free_step(struct state *s, uint32_t objects)
{
    assert(s->snapshot == NULL && s->undo_log == NULL);
    s->queue_cb = NULL; /* The queues live on in the state that has replaced s. */
    for (struct queue *q; objects > 0 && (q = next_to_free(s)) != NULL; objects--) {
        struct tree_node *first = tree_first(q->messages.count > 0 ? &q->messages : &q->dead);
        if (first != NULL)
            message_remove(s, CONTAINER_OF(first, struct message, in_ids), REMOVED_DELETED);
        else if (q->dedups.count > 0)
            dedups_forget(s, q, 1);
        else if (s->dropped_jobs != NULL)
            job_index_free_step(s, 1);
        else if (q->jobs != NULL)
            job_index_drop(s, q);
        else
            objects -= (uint32_t)min_u64(free_queue(s, q), objects - 1);
    }
    subscriptions_free_step(s, (uint64_t)objects * SUBSCRIPTION_COST_BYTES);
    if (objects == 0 || s->dropped_subscriptions != NULL)
        return false;
    state_free(s);
    return true;
}
