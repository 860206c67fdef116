/* Declares the suites of tests/unit/test-websocket and their shared helper. */
#ifndef HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_SUITES_H
#define HF_TESTS_UNIT_PROTOCOL_WEBSOCKET_SUITES_H

#include "protocol/websocket/request.h"
#include "rpc/rpc.h"
#include "tests/unit/helpers.h"

Suite *suite_http_host(void);
Suite *suite_http(void);
Suite *suite_extensions(void);
Suite *suite_extended_mode(void);
Suite *suite_batch(void);
Suite *suite_deflate(void);
Suite *suite_delivery(void);
Suite *suite_protocol(void);
Suite *suite_frame_write(void);
Suite *suite_reason(void);
Suite *suite_reply(void);
Suite *suite_request_admin(void);
Suite *suite_request_login(void);
Suite *suite_request_memory(void);
Suite *suite_request_publish(void);
Suite *suite_request_subscriber(void);
Suite *suite_frame(void);
Suite *suite_frame_limits(void);

/* Appends a masked client frame. header is the frame's first byte, with the FIN bit,
 * the RSV bits and the opcode. */
static inline void
put_client_frame(struct bytes *out, unsigned header, struct slice payload)
{
    static const uint8_t mask[4] = {0x37, 0xfa, 0x21, 0x3d};
    bytes_put_u8(out, (uint8_t)header);
    if (payload.size < 126) {
        bytes_put_u8(out, (uint8_t)(0x80 | payload.size));
    } else if (payload.size <= 0xffff) {
        bytes_put_u8(out, 0x80 | 126);
        bytes_put_u16be(out, (uint16_t)payload.size);
    } else {
        bytes_put_u8(out, 0x80 | 127);
        bytes_put_u64be(out, payload.size);
    }
    bytes_put(out, mask, sizeof(mask));
    for (size_t i = 0; i < payload.size; i++)
        bytes_put_u8(out, payload.data[i] ^ mask[i % 4]);
}

#endif
