/* Builds the API requests that declare exchanges and change their bindings
 * (broker/lifecycle/exchanges.h). Protocols and admin commands share this module. All names are
 * original names (base/text/virtual_host.h), and all slices are borrowed. Any thread. */
#ifndef HF_RPC_EXCHANGE_H
#define HF_RPC_EXCHANGE_H

#include "queue/topic/routing_fields.h"
#include "rpc/declaration.h"

struct exchange_declaration {
    struct slice host;
    struct slice type;
    bool is_durable;
    bool is_auto_delete;
    bool is_internal;
    struct argument alternate;    /* The argument METADATA_ALTERNATE. */
    struct argument delayed_type; /* The argument METADATA_DELAYED_TYPE. */
};

/* Adds the attributes of an exchange to a request from declaration_new(), unless the type or an
 * argument is invalid. */
struct argument_error declaration_put_exchange(struct api_request *r,
                                               const struct exchange_declaration *d) MUST_USE;

/* Returns the first attribute in which d differs from the standard exchange `name`, or NULL. */
const char *declaration_standard_difference(struct slice name,
                                            const struct exchange_declaration *d);

struct binding_spec {
    struct slice host;
    struct slice source;
    struct slice destination;
    bool is_to_exchange; /* False if the destination is a queue. */
    struct slice key;
    struct slice arguments; /* A table (encoding/amqp091_table.h). */
};

/* Returns a new API_BIND or API_UNBIND request, or NULL if memory is exhausted. */
struct api_request *binding_request_new(enum api_operation operation,
                                        uint64_t conn,
                                        const struct binding_spec *spec) MUST_USE;
/* Decodes the argument of such a request. Returns false if it is malformed. */
bool binding_request_read(const struct api_request *r, struct binding_spec *ret_spec) MUST_USE;

#endif
