/* Reads and writes the headers in which a forwarded dead letter carries its history: x-death,
 * x-first-death-* and x-last-death-*.
 *
 * x-death has one table for each pair of queue and reason, newest first. Any thread. */
#ifndef HF_ENCODING_AMQP091_DEATH_H
#define HF_ENCODING_AMQP091_DEATH_H

#include "encoding/amqp091_block.h"

#define AMQP091_DEATHS   64 /* The maximum number of tables in x-death. */
#define AMQP091_REJECTED "rejected"

struct amqp091_death {
    struct slice queue;
    struct slice reason;
    uint64_t unix_secs;
};

/* The queues of a trail (protocol/content/forwarding.h), newest first. A rejection empties it. */
struct amqp091_trail {
    unsigned count;
    struct slice queues[AMQP091_DEATHS];
};

/* Appends the table entries that record a further death of a message, for amqp091_properties_put().
 * Ignores an x-death that a publisher wrote, and omits the oldest table if there are too many.
 * *ret_trail borrows from the arguments. Returns false if the trail is too long to be recorded. */
bool amqp091_put_death(struct bytes *out,
                       const struct amqp091_block *message,
                       const struct amqp091_death *death,
                       struct amqp091_trail *ret_trail) MUST_USE;

/* Replaces the exchange and the routing key of a forwarded message with those in the newest table
 * of x-death. Changes nothing if a publisher wrote that header. */
void amqp091_restore_address(struct amqp091_block *message);

#endif
