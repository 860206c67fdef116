/* Defines the errors that a client receives in a close, a detach or a rejected outcome
 * (AMQP 1.0, sections 2.8.14 to 2.8.18). */
#ifndef HF_PROTOCOL_AMQP_ERROR_H
#define HF_PROTOCOL_AMQP_ERROR_H

#include "rpc/rpc.h"

#include <stddef.h>

/* An AMQP error condition and its description. Both strings are static, except in an
 * error from amqp_filters_check() or amqp_error_of_reply(), whose text
 * can be in the caller's buffer. */
struct amqp_error {
    const char *condition; /* NULL if there is no error. */
    const char *text;
};

#define AMQP_NO_ERROR                  ((struct amqp_error){NULL, NULL})
#define AMQP_ERROR_OF(condition, text) ((struct amqp_error){"amqp:" condition, text})

/* Returns the AMQP error for a failure code from rpc/error.h. */
struct amqp_error amqp_error_of(unsigned code);
/* Returns the AMQP error for a failed request. Its text may be stored in `buffer`. */
struct amqp_error amqp_error_of_reply(const struct reply *reply, char buffer[FAILURE_TEXT_BYTES]);

#endif
