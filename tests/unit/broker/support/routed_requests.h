/* Builds the requests of an AMQP 0-9-1 client in the default virtual host, for the tests of
 * forwarding and for the simulator. The caller sets the connection. */
#ifndef HF_TESTS_BROKER_ROUTED_REQUESTS_H
#define HF_TESTS_BROKER_ROUTED_REQUESTS_H

#include "rpc/exchange.h"
#include "rpc/transaction.h"

/* Returns the declaration of a queue. Its dead-letter exchange and routing key may be NULL. */
struct api_request *routed_queue(const char *name, const char *exchange, const char *key);
/* Returns the declaration of an exchange. `alternate` may be NULL. */
struct api_request *routed_exchange(const char *name, const char *type, const char *alternate);
/* Returns a binding. A destination that starts with 'x' is an exchange. */
struct binding_spec routed_binding(const char *source, const char *destination, const char *key);
/* Returns an anonymous publish of a persistent message. */
struct transaction *
routed_publish(const char *exchange, const char *key, struct slice body, struct slice headers);

#endif
