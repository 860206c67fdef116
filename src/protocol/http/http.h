/* Door: HTTP as a protocol that the sockets can speak. Pure: what it needs of the
 * machine comes from the program. */
#ifndef HF_PROTOCOL_HTTP_HTTP_H
#define HF_PROTOCOL_HTTP_HTTP_H

#include "protocol/http/context.h"
#include "protocol/protocol.h"

struct http_options {
    const struct http_handler *const *handlers; /* see http_context_init() */
    size_t handler_count;
    const char *cors_origin; /* NULL: off */
    bool has_tls;
    /* The program's, called on all network threads: */
    uint64_t (*wall_ms_cb)(void *context);
    uint64_t (*random_cb)(void *context);
    struct access_keys *(*keys_cb)(void *context); /* a reference to the newest set */
    void *context;
    /* Takes what is for the core. NULL: that goes to the broker. */
    void (*put_cb)(void *put_context, struct mail_list *rpcs);
    void *put_context;
};

/* Its options are a struct http_options. */
const struct protocol *http_protocol(void);

#endif
