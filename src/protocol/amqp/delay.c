/* Checks a client's time, and stores it as a delay. */
#include "protocol/amqp/delay.h"

#include "base/minmax.h"

bool
amqp_delay_read(const struct amqp_value *time,
                uint64_t from_ms,
                uint64_t max_secs,
                uint64_t *ret_delay_ms)
{
    bool is_negative = time->type == AMQP_SIGNED && (int64_t)time->number < 0;
    *ret_delay_ms = is_negative ? 0 : excess_u64(time->number, from_ms);
    return (time->type == AMQP_SIGNED || time->type == AMQP_UNSIGNED) &&
           *ret_delay_ms / 1000 <= max_secs;
}

bool
amqp_delay_apply(const struct amqp_value *time, uint64_t from_ms, struct publish_fields *publish)
{
    struct message_fields *f = &publish->fields;
    uint64_t delay_ms;
    if (!amqp_delay_read(time, from_ms, LIMIT_SCHEDULE_SECS, &delay_ms))
        return false;
    delay_ms = max_u64(delay_ms, UINT64_C(1000) * f->delay_secs + f->delay_rest_ms);
    publish->uses_default_delay = false;
    f->delay_secs = (uint32_t)(delay_ms / 1000);
    f->delay_rest_ms = (uint16_t)(delay_ms % 1000);
    return true;
}
