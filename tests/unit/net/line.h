/* Line: a protocol of few lines, beside WebSocket, to show what one has to write, and
 * that src/net knows neither. Without TLS a person can speak it:
 *
 *   SUB queue   one more subscriber on this connection     ok N, or no N
 *   PUB text    answered before the next line is read      ok
 *   GET N       N blocks of dots, as the socket takes them
 *   END N       subscriber N goes
 *               a message for subscriber N                 N text
 *
 * A client that begins with LINE_TLS goes on in TLS. */
#ifndef TEST_NET_LINE_H
#define TEST_NET_LINE_H

#include "protocol/protocol.h"

#define LINE_TLS         "STARTTLS"
#define LINE_BLOCK_BYTES 100000

const struct protocol *line_protocol(void);

#endif
