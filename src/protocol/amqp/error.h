/* Errors: what a client is told in a close, a detach or a rejected outcome (AMQP 1.0,
 * sections 2.8.14 to 2.8.18). */
#ifndef HF_PROTOCOL_AMQP_ERROR_H
#define HF_PROTOCOL_AMQP_ERROR_H

#include <stddef.h>

/* Both static. */
struct amqp_error {
    const char *condition; /* NULL: there is none */
    const char *text;
};

#define AMQP_NO_ERROR                  ((struct amqp_error){NULL, NULL})
#define AMQP_ERROR_OF(condition, text) ((struct amqp_error){"amqp:" condition, text})

/* Of a code of rpc/error.h. */
struct amqp_error amqp_error_of(unsigned code);

#endif
