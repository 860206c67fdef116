/* Extensions: the offers in Sec-WebSocket-Extensions (RFC 6455 section 9.1), of which
 * only permessage-deflate (RFC 7692 section 7.1) can be taken. Private to handshake.c. Pure.
 */
#ifndef HF_PROTOCOL_WEBSOCKET_EXTENSIONS_H
#define HF_PROTOCOL_WEBSOCKET_EXTENSIONS_H

#include "base/bytes.h"

struct deflate_offer {
    bool is_taken;
    bool has_server_bits; /* server_max_window_bits stood in the offer */
    uint8_t server_bits;  /* 9..15 */
};

/* One header's value. The first offer that we can take goes to *offer, unless one is
 * there already (from an earlier header). A value that breaks the grammar offers
 * nothing at all. */
void extensions_read(struct slice value, struct deflate_offer *offer);

#endif
