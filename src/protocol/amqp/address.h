/* Resolves an AMQP address to a queue or topic and to the options of links that use the
 * address. All functions may be called on any thread. */
#ifndef HF_PROTOCOL_AMQP_ADDRESS_H
#define HF_PROTOCOL_AMQP_ADDRESS_H

#include "base/bytes.h"
#include "protocol/amqp/error.h"
#include "rpc/link_options.h"
#include "rpc/rpc.h"

struct amqp_address {
    uint16_t options; /* A mask of enum link_option. */
    bool is_topic;
    uint16_t name_size;
    char name[STORED_NAME_BYTES]; /* The stored name of the queue or topic. */
};

/* Parses an address into *ret_address. wants_topic is true if the client has declared that
 * it means a topic, which only affects an address without a prefix. Returns an error if
 * the address has no known form or its name is invalid. ret_address->options is set in
 * either case. */
struct amqp_error
amqp_address_parse(struct slice text, bool wants_topic, struct amqp_address *ret_address);

static inline struct slice
amqp_address_name(const struct amqp_address *address)
{
    return slice_of(address->name, address->name_size);
}

#endif
