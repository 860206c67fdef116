/* Reads and writes the source or target of a link (sections 3.5.3 and 3.5.4), and the
 * capabilities in termini and performatives. All functions may be called on any thread. */
#ifndef HF_PROTOCOL_AMQP_TERMINUS_H
#define HF_PROTOCOL_AMQP_TERMINUS_H

#include "protocol/amqp/filters.h"

/* The capabilities that the server knows, as X(constant, symbol). */
#define AMQP_CAPABILITIES(X)                                                                       \
    X(QUEUE, "queue")                                                                              \
    X(TOPIC, "topic")                                                                              \
    X(TEMPORARY_QUEUE, "temporary-queue")                                                          \
    X(TEMPORARY_TOPIC, "temporary-topic")                                                          \
    X(SHARED, "shared")                                                                            \
    X(GLOBAL, "global")                                                                            \
    X(SHARED_SUBS, "SHARED-SUBS")                                                                  \
    X(SOLE_CONNECTION, "sole-connection-for-container")                                            \
    X(LOCAL_TRANSACTIONS, "amqp:local-transactions")                                               \
    X(MULTI_TXNS_PER_SSN, "amqp:multi-txns-per-ssn")                                               \
    X(MULTI_SSNS_PER_TXN, "amqp:multi-ssns-per-txn")                                               \
    X(ANONYMOUS_RELAY, "ANONYMOUS-RELAY")                                                          \
    X(DELAYED_DELIVERY, "DELAYED_DELIVERY")

#define AMQP_CAPABILITY_INDEX(name, symbol) AMQP_CAPABILITY_INDEX_##name,
enum { AMQP_CAPABILITIES(AMQP_CAPABILITY_INDEX) AMQP_CAPABILITY_COUNT };
#undef AMQP_CAPABILITY_INDEX

/* A set of capabilities is a mask of these bits, for example AMQP_CAP_TOPIC. */
#define AMQP_CAPABILITY_BIT(name, symbol) AMQP_CAP_##name = 1 << AMQP_CAPABILITY_INDEX_##name,
enum { AMQP_CAPABILITIES(AMQP_CAPABILITY_BIT) };
#undef AMQP_CAPABILITY_BIT

/* A parsed source or target. Its values are borrowed from the frame, and a field that the
 * client has omitted is zero or null. */
struct amqp_terminus {
    /* AMQP_SOURCE, AMQP_TARGET or AMQP_COORDINATOR, or AMQP_UNDESCRIBED if the client sent
     * no terminus. The fields of a coordinator are not parsed. */
    uint8_t descriptor;
    bool is_malformed;    /* True if a field has the wrong type. */
    struct slice address; /* Empty if the address is null. */
    uint32_t durable;
    struct amqp_value expiry_policy;
    uint32_t timeout_secs;
    bool is_dynamic;
    struct amqp_value dynamic_properties;
    uint32_t capabilities; /* Unknown capabilities are left out. */
    /* Only a source has the remaining fields. */
    struct amqp_value distribution_mode;
    struct amqp_filters filters;
    struct amqp_value default_outcome;
    struct amqp_value outcomes;
};

/* Parses the source or target field of an attach performative. */
struct amqp_terminus amqp_terminus_read(const struct amqp_value *value, bool is_source);

/* Appends a source, target or coordinator, according to terminus->descriptor. Each struct
 * amqp_value is copied from its member `encoded`, unless its type is AMQP_NULL. */
void amqp_put_terminus(struct bytes *out, const struct amqp_terminus *terminus);

/* Returns the mask of the known capabilities in a symbol or an array of symbols. Returns 0
 * for any other value. */
uint32_t amqp_capabilities_read(const struct amqp_value *value);

/* Appends the capabilities in a mask as an array of symbols, or a null if the mask is 0. */
void amqp_put_capabilities(struct bytes *out, uint32_t capabilities);

#endif
