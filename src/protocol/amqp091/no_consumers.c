/* Stands in for the consumers until the next commits add them. */
#include "protocol/amqp091/internal.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"
void
amqp091_consumers_deliver(struct amqp091_client *c, struct rpc_msg *rpc)
{
}
bool
amqp091_consumers_send(struct amqp091_channel *ch)
{
    return true;
}
void
amqp091_consumers_flush(struct amqp091 *a)
{
}
void
amqp091_consumers_free(struct amqp091_channel *ch)
{
}
unsigned
amqp091_consumers_prepare(struct amqp091_channel *ch, struct transaction *t)
{
    return 0;
}
void
amqp091_consumers_conclude(struct amqp091_channel *ch, bool is_committed)
{
}
struct slice
amqp091_reply_address(const struct amqp091_channel *ch)
{
    return slice_of(NULL, 0);
}
