/* Converts a message of another broker to the form in which its protocol would have stored it. Core
 * thread only. */
#ifndef HF_ADMIN_COMMANDS_MIGRATE_MESSAGE_H
#define HF_ADMIN_COMMANDS_MIGRATE_MESSAGE_H

#include "encoding/moved_message.h"
#include "protocol/http/hash.h"
#include "rpc/rpc.h"

/* Serves the messages of one request. Zero it, and then set `host`. */
struct migrate_converter {
    struct slice host; /* The virtual host of the queues that x-death names. */
    bool has_hasher;
    struct hasher hasher;
    struct bytes scratch;
    struct bytes block;
};

/* Fills in the zeroed *ret, whose body the caller then owns. Returns ST_NOMEM, or ST_INVALID if the
 * message breaks a rule of its protocol. */
enum status migrate_convert(struct migrate_converter *c,
                            const struct moved_message *m,
                            struct publish_fields *ret) MUST_USE;

/* Frees the converter's buffers. */
void migrate_converter_fini(struct migrate_converter *c);

#endif
