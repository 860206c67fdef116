/* Handles the methods for exchanges and bindings. Each becomes at most one API request
 * (rpc/exchange.h), whose permissions the leader checks. */
#ifndef HF_PROTOCOL_AMQP091_EXCHANGE_H
#define HF_PROTOCOL_AMQP091_EXCHANGE_H

#include "protocol/amqp091/internal.h"

/* Handles exchange.declare. */
void amqp091_on_exchange_declare(struct amqp091_channel *ch, const struct amqp091_method *m);
/* Handles exchange.delete. */
void amqp091_on_exchange_delete(struct amqp091_channel *ch, const struct amqp091_method *m);
/* Handles queue.bind, queue.unbind, exchange.bind and exchange.unbind. */
void amqp091_on_binding(struct amqp091_channel *ch, const struct amqp091_method *m);

#endif
