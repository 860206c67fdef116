/* Door: AMQP 1.0 as a protocol that the sockets can speak (holdfast-amqp(7)). Pure: what
 * it needs of the machine comes from the program. */
#ifndef HF_PROTOCOL_AMQP_AMQP_H
#define HF_PROTOCOL_AMQP_AMQP_H

#include "protocol/protocol.h"
#include "rpc/access.h"

struct amqp_options {
    bool needs_login; /* else a client without one may use every queue */
    bool may_create;  /* queues, by attaching to them */
    uint32_t idle_ms; /* the idle-time-out that clients are told; not 0 */
    /* The program's, called on all network threads: */
    uint64_t (*wall_ms_cb)(void *context);
    struct access_keys *(*keys_cb)(void *context); /* a reference to the newest set */
    void *context;
};

/* Its options are a struct amqp_options. */
const struct protocol *amqp_protocol(void);

#endif
