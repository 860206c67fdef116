/* Sockets: what src/net is for a protocol, without any socket: to test one alone. The
 * broker is whoever calls: what the protocol asks is in to_core. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SOCKETS_H
#define HF_TESTS_UNIT_PROTOCOL_SOCKETS_H

#include "protocol/protocol.h"

struct sockets {
    const struct protocol *protocol;
    struct stream stream;
    struct stream_tick turn;
    struct bytes rest; /* what the protocol has not taken */
    struct bytes spare;
    _Atomic uint32_t max_message_bytes;
    struct login login; /* of all its clients */
    uint32_t logins;
    bool is_full;           /* no room for copies */
    struct slice peer_name; /* in the client's certificate */
};

/* There is one queue: "demo", number 7. */
void
sockets_open(struct sockets *s, const struct protocol *protocol, const void *options);
void sockets_close(struct sockets *s);
/* Bytes from the client. False: it has ended. */
bool sockets_take(struct sockets *s, struct slice data);
/* What was asked next; owned by the caller, who fills in its reply. NULL: nothing. */
struct request *sockets_next(struct sockets *s);
/* From the broker; takes it. */
void sockets_give(struct sockets *s, struct rpc_msg *rpc);
/* All that was said since the last call goes into out. */
void sockets_read(struct sockets *s, struct bytes *out);

#endif
