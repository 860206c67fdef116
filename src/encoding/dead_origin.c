/* Only the block of AMQP 0-9-1 has an origin, because only exchanges forward dead letters. */
#include "encoding/dead_origin.h"

#include "encoding/amqp091_block.h"

struct dead_origin
dead_origin_read(struct slice attributes)
{
    const struct amqp091_block block = amqp091_block_read(attributes);
    return (struct dead_origin){block.origin, block.reason};
}
