/* A minimal line-based protocol. It shows the functions that a protocol must implement,
 * and it checks that src/net does not depend on WebSocket. Without TLS, you can type
 * the commands by hand:
 *
 *   Command     Effect                                   Reply
 *   SUB queue   Adds subscriber N to this connection.    "ok N" or "no N"
 *   PUB text    Publishes text. The next line is not     "ok"
 *               parsed until the reply arrives.
 *   TRY N       Like PUB, for the retry of N bytes.      "ok"
 *   GET N       Requests N blocks of dots.               The blocks, as fast as
 *                                                        the socket accepts them
 *   CPU N       Occupies the thread for N ms.            The iteration's time
 *   HBT on      Enables heartbeats.                      "alive" for each one
 *   END N       Logs out subscriber N.                   None
 *
 * A message for subscriber N arrives as the line "N text". If the client's first bytes
 * are LINE_TLS, the connection continues with TLS. */
#ifndef TEST_NET_LINE_H
#define TEST_NET_LINE_H

#include "protocol/protocol.h"

#define LINE_TLS         "STARTTLS"
#define LINE_BLOCK_BYTES 100000

/* Returns the protocol's function table. */
const struct protocol *line_protocol(void);

#endif
