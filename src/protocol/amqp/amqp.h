/* Implements AMQP 1.0 as a struct protocol. See holdfast-amqp(7). The code is
 * deterministic: the caller supplies the wall clock and the access keys through
 * callbacks. */
#ifndef HF_PROTOCOL_AMQP_AMQP_H
#define HF_PROTOCOL_AMQP_AMQP_H

#include "protocol/protocol.h"
#include "rpc/access.h"

struct amqp_options {
    /* If true, clients must authenticate. If false, anonymous clients may use every
     * queue. */
    bool needs_login;
    bool may_create;          /* If true, attaching to a missing queue creates it. */
    uint32_t idle_ms;         /* The idle-time-out that is sent to clients. Must not be 0. */
    const char *cluster_name; /* Borrowed. AMQP 0-9-1 reports it unless it is NULL. */
    /* All network threads call these callbacks. */
    uint64_t (*wall_ms_cb)(void *context);
    /* Returns a reference to the current access keys. */
    struct access_keys *(*keys_cb)(void *context);
    void *context;
    /* The protocol for clients that send the header of a version before 1.0, or NULL. */
    const struct protocol *older_version;
};

/* Returns the AMQP protocol table. Its thread_new() expects a struct amqp_options. */
const struct protocol *amqp_protocol(void);

#endif
