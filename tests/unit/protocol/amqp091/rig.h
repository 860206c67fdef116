/* Speaks AMQP 0-9-1 through the AMQP fixture, which has a real broker with the queue "demo". */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP091_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP091_RIG_H

#include "protocol/amqp091/codec.h"
#include "tests/unit/protocol/amqp/rig.h"

#define LITERAL(text) ((struct slice){(const uint8_t *)(text), sizeof(text) - 1})
/* Calls rig091_send(), for example as SEND(r, 1, BASIC_ACK, .delivery_tag = 1). */
#define SEND(r, channel, ...)                                                                      \
    rig091_send(r, channel, &(struct amqp091_method){.id = AMQP091_##__VA_ARGS__})

/* Calls rig_init() and sends the protocol header. */
void rig091_init(struct rig *r, bool needs_login);
/* Logs in as "id" with all capabilities, opens the channels 1 and 2, and discards the output. */
void rig091_open(struct rig *r, uint16_t heartbeat_secs);

/* The following two functions append to the input, which the next rig_step() parses. */

/* Appends a method. */
void rig091_send(struct rig *r, uint16_t channel, const struct amqp091_method *m);
/* Appends a mandatory publish without properties. */
void rig091_publish(
    struct rig *r, uint16_t channel, const char *exchange, const char *key, const char *body);

/* Calls rig_run(), removes the output and describes it, for example as "1:basic.ack(3+)
 * 2:channel.close(404)". The number is the reply code or the delivery tag, and + is `multiple`. A
 * short body is quoted. Asserts that all frames are valid. The result is valid until the next call. */
const char *rig091_output(struct rig *r);
/* Works like rig091_output(), but lets the broker commit only this many times. */
const char *rig091_output_after(struct rig *r, unsigned commits);

#endif
