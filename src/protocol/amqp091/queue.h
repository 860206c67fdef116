/* Handles the methods that declare, delete and purge queues. Each becomes one API request
 * (rpc/declaration.h), whose permissions the leader checks. */
#ifndef HF_PROTOCOL_AMQP091_QUEUE_H
#define HF_PROTOCOL_AMQP091_QUEUE_H

#include "protocol/amqp091/internal.h"

/* Handles queue.declare. */
void amqp091_on_queue_declare(struct amqp091_channel *ch, const struct amqp091_method *m);
/* Handles queue.delete and queue.purge. */
void amqp091_on_queue_removal(struct amqp091_channel *ch, const struct amqp091_method *m);

/* Works like amqp091_refuse() for a failed API_DECLARE, and names any attribute that differs. */
void amqp091_refuse_declaration(struct amqp091_channel *ch,
                                const struct api_request *r,
                                const char *kind,
                                struct slice name);
/* Logs the unknown arguments of a declaration if its reply r shows that one of them is new to the
 * queue or exchange. */
void amqp091_log_ignored(struct amqp091_channel *ch, const struct api_request *r);

/* Adds the values of the unknown arguments in a field table to the declaration r, for the management
 * API. Adds none if they are too large, because they have no effect. */
void amqp091_put_ignored_values(struct api_request *r, struct slice arguments, bool is_exchange);

#endif
