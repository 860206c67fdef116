/* Converts the delivery time or the delay that a client of either AMQP version names. Any thread. */
#ifndef HF_PROTOCOL_AMQP_DELAY_H
#define HF_PROTOCOL_AMQP_DELAY_H

#include "encoding/amqp_value.h"
#include "protocol/amqp/error.h"
#include "rpc/rpc.h"

/* A message annotation in AMQP 1.0, and a header in 0-9-1. */
#define AMQP_DELIVERY_TIME_NAME "x-opt-delivery-time"

#define AMQP_NO_DEFERRAL_ERROR                                                                     \
    AMQP_ERROR_OF(                                                                                 \
        "not-implemented",                                                                         \
        "Deferral tokens are not supported. Return the message with only " AMQP_DELIVERY_TIME_NAME \
        ".")

/* Computes the time from from_ms until `time`, which is in milliseconds. A time in the past gives 0.
 * Returns false if `time` is not an integer, or is more than max_secs away. */
bool amqp_delay_read(const struct amqp_value *time,
                     uint64_t from_ms,
                     uint64_t max_secs,
                     uint64_t *ret_delay_ms) MUST_USE;

/* Delays a message until `time`, unless it already has a longer delay. The queue's delay-secs then
 * no longer applies. Returns false like amqp_delay_read(), with the limit LIMIT_SCHEDULE_SECS. */
bool amqp_delay_apply(const struct amqp_value *time,
                      uint64_t from_ms,
                      struct publish_fields *publish) MUST_USE;

#endif
