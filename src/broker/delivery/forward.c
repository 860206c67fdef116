/* Forwards dead letters. */
#include "broker/delivery/forward.h"

#include "broker/internal.h"

bool
forward_is_permitted(struct broker *b, struct slice map)
{
    (void)b;
    (void)map;
    return true;
}
void
forward_adopt(struct broker *b, const struct queue *q, bool is_new)
{
    (void)b;
    (void)q;
    (void)is_new;
}
void
forward_retry(struct broker *b, struct leader_queue *lq)
{
    (void)b;
    (void)lq;
}
void
forward_step(struct broker *b, struct leader_queue *lq)
{
    (void)b;
    (void)lq;
}
