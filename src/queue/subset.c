/* Defines the property of each subset, and maintains the lists. */
#include "queue/subset.h"

#include "queue/state.h"
#include "queue/topic/topic.h"

static bool
has_property(const struct queue *q, enum subset subset)
{
    switch (subset) {
    case SUBSET_SESSIONS:
        return q->session_order.count > 0;
    case SUBSET_PRODUCERS:
        return q->producers.count > 0;
    case SUBSET_MOVING:
        return q->fence.phase != FENCE_NONE;
    case SUBSET_VOLATILE:
        return q->volatile_ledger.entered > 0 || q->counts.messages > q->counts.durable;
    case SUBSET_ARCHIVES: /* This includes trimmed segments that a rollback can restore. */
        return q->topic != NULL && q->topic->count > 0;
    case SUBSET_BACKLOGS:
        return q->segments.count > 0 && q->bin == NULL;
    case SUBSETS:
        break;
    }
    return false;
}

void
subset_add(struct queue *q, enum subset subset)
{
    if (!list_is_linked(&q->in_subsets[subset]) && q->state != NULL && !q->is_deleted)
        list_push_back(&q->state->subsets[subset], &q->in_subsets[subset]);
}

void
subset_update(struct queue *q, enum subset subset)
{
    if (!q->is_deleted && has_property(q, subset))
        subset_add(q, subset);
    else if (list_is_linked(&q->in_subsets[subset]))
        list_remove(&q->in_subsets[subset]);
}

struct queue *
subset_next(const struct state *s, enum subset subset, const struct queue *after)
{
    const struct list_node *head = &s->subsets[subset].head;
    const struct list_node *previous = after == NULL ? head : &after->in_subsets[subset];
    while (previous->next != head) {
        struct queue *q = CONTAINER_OF(previous->next - subset, struct queue, in_subsets);
        if (has_property(q, subset))
            return q;
        subset_update(q, subset);
    }
    return NULL;
}

void
subset_rotate(struct queue *q, enum subset subset)
{
    struct list_node *head = &q->state->subsets[subset].head;
    list_remove(head);
    list_insert_before(&q->in_subsets[subset], head);
}

bool
subsets_are_complete(const struct queue *q)
{
    for (enum subset subset = 0; subset < SUBSETS; subset++)
        if (has_property(q, subset) && !list_is_linked(&q->in_subsets[subset]))
            return false;
    return true;
}
