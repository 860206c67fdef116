/* Turns changes of bindings into changes of subscriptions. */
#include "broker/topic/exchanges.h"

#include "broker/internal.h"

struct queue *
exchange_alternate(struct broker *b, const struct queue *q)
{
    struct queue *to = state_queue_by_name(b->state, q->topic->routing.alternate);
    return topic_is_exchange(to) ? to : NULL;
}
