/* Implements AMQP 0-9-1 as a struct protocol. The code is deterministic. */
#ifndef HF_PROTOCOL_AMQP091_AMQP091_H
#define HF_PROTOCOL_AMQP091_AMQP091_H

#include "protocol/protocol.h"

/* Returns the protocol table, for amqp_options.older_version. It has no listener of its own, and
 * uses the thread context of AMQP 1.0. */
const struct protocol *amqp091_protocol(void);

#endif
