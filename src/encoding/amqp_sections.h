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

#endif
