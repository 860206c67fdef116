/* Splits an AMQP message into its sections (AMQP 1.0, section 3.2). May be used on any
 * thread. */
#ifndef HF_ENCODING_AMQP_SECTIONS_H
#define HF_ENCODING_AMQP_SECTIONS_H

#include "encoding/amqp_value.h"

/* The sections that the server inspects, borrowed from the message. A missing section
 * is a null value. */
struct amqp_sections {
    struct amqp_value header;
    /* The message annotations, not the delivery annotations. */
    struct amqp_value annotations;
    struct amqp_value properties;
    struct amqp_value application_properties;
    /* The first body section: AMQP_DATA, AMQP_SEQUENCE or AMQP_VALUE. */
    struct amqp_value body;
};

/* Parses the sections of a message. Returns false if the message is malformed. The
 * direct items of list and map sections are checked to be complete values. Nested
 * values and the contents of the body are not validated. */
bool amqp_sections_read(struct slice message, struct amqp_sections *ret) MUST_USE;

/* The names of the attributes that stand for two fields of the properties section in the other
 * protocols, and the index of the first field. The content-type follows it. */
#define AMQP_CORRELATION_ID_NAME  "correlation-id"
#define AMQP_CONTENT_TYPE_NAME    "content-type"
#define AMQP_CORRELATION_ID_FIELD 5

#define AMQP_DEDUP_ID_NAME "x-opt-dedup-id" /* A message annotation. */

#define AMQP_DEFAULT_PRIORITY 4
/* A queue priority is this number minus the AMQP priority. The scales run in opposite
 * directions: the highest AMQP priority and the lowest queue priority are delivered
 * first. */
#define AMQP_PRIORITY_SUM     12

/* Returns the AMQP priority for a queue priority. */
static inline uint8_t
amqp_priority_of(uint8_t queue_priority)
{
    return queue_priority < AMQP_PRIORITY_SUM ? (uint8_t)(AMQP_PRIORITY_SUM - queue_priority) : 0;
}

/* Returns the queue priority for an AMQP priority. */
static inline uint8_t
amqp_queue_priority(uint8_t priority)
{
    return priority < AMQP_PRIORITY_SUM ? (uint8_t)(AMQP_PRIORITY_SUM - priority) : 1;
}

#endif
