/* AMQP sections: the parts of a message (AMQP 1.0, section 3.2). Pure; any thread. */
#ifndef HF_PROTOCOL_CONTENT_AMQP_SECTIONS_H
#define HF_PROTOCOL_CONTENT_AMQP_SECTIONS_H

#include "protocol/content/amqp_value.h"

/* Those that a server looks at, borrowed from the message; nulls where there is none. */
struct amqp_sections {
    struct amqp_value header;
    struct amqp_value annotations; /* of the message, not of the delivery */
    struct amqp_value properties;
    struct amqp_value application_properties;
    struct amqp_value body; /* the first: its descriptor is DATA, SEQUENCE or VALUE */
};

/* False: it is no message. The items of lists and maps are checked to be values; what is
 * inside of these, and of the body, is the business of who reads them. */
bool amqp_sections_read(struct slice message, struct amqp_sections *ret) MUST_USE;

#endif
