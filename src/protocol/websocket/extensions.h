/* Parses the offers in a Sec-WebSocket-Extensions header (RFC 6455 section 9.1). Only
 * permessage-deflate (RFC 7692 section 7.1) is supported. Private to handshake.c. */
#ifndef HF_PROTOCOL_WEBSOCKET_EXTENSIONS_H
#define HF_PROTOCOL_WEBSOCKET_EXTENSIONS_H

#include "base/bytes.h"

struct deflate_offer {
    bool is_accepted;
    bool has_server_bits; /* True if the offer included server_max_window_bits. */
    uint8_t server_bits;  /* 9 to 15. */
};

/* Parses the value of one header and stores the first acceptable offer in *offer,
 * unless an earlier header already supplied an offer. A value with a syntax error is
 * ignored entirely. */
void extensions_read(struct slice value, struct deflate_offer *offer);

#endif
