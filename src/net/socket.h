/* Socket helpers for parsing addresses, listening and setting options. Thread-safe. */
#ifndef HF_NET_SOCKET_H
#define HF_NET_SOCKET_H

#include "base/status.h"
#include "base/text/ip.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

/* A client is unreachable if its host has sent no packet for this long although its receive window
 * is open. */
#define SOCKET_REACH_MS 60000

struct socket_address {
    struct sockaddr_storage storage;
    socklen_t size;
};

/* Splits "127.0.0.1:9443", "[::1]:9443" or "name:9443" into a host without brackets and
 * a port. Returns ST_INVALID if either part is missing or too long. */
enum status socket_split(const char *text, char ret_host[128], char ret_port[8]) MUST_USE;
/* Resolves a host and port to at most max addresses. If is_numeric is true, host must
 * be an IP address. Otherwise the call may block on a name lookup. Returns ST_NOTFOUND
 * on failure. */
enum status socket_resolve(const char *host,
                           const char *port,
                           bool is_numeric,
                           struct socket_address *ret_addresses,
                           size_t max,
                           size_t *ret_count) MUST_USE;
/* Creates a non-blocking listening socket for the numeric address and port in `text`,
 * and stores it in *ret_fd. A failure is logged. Returns ST_EXISTS if the port is in
 * use, ST_INVALID if `text` is malformed, and ST_IO for any other failure. */
enum status socket_listen(const char *text, int *ret_fd) MUST_USE;
/* Sets the TCP options of a client socket: no delay, keepalive and a limit on unsent data. */
void socket_tune(int fd);

/* Sets TCP_CORK. A corked socket holds back a partial TCP segment until it is uncorked. */
void socket_cork(int fd, bool is_corked);
/* Returns the monotonic time in ms at which the socket last received data, or the
 * current time if that is unknown. */
uint64_t socket_last_received_ms(int fd);
/* Returns how many more ms of silence make the peer of a tuned socket unreachable, or 0 if it is
 * unreachable now. The result can fall to SOCKET_REACH_MS at any time, when a closed window opens. */
uint64_t socket_reach_left_ms(int fd);
/* Returns the number of received bytes that wait in the kernel, or 0 if that is unknown. */
size_t socket_unread_bytes(int fd);
/* Returns the number of written bytes that the kernel has yet to send, or 0 if that is unknown. */
size_t socket_unsent_bytes(int fd);
/* Returns the number of written bytes that the peer has yet to acknowledge, including the unsent
 * ones, or 0 if that is unknown. */
size_t socket_unacked_bytes(int fd);
/* Sets whether closing the socket, or the end of the process, resets the connection and discards the
 * unacknowledged output. */
void socket_set_reset(int fd, bool resets);
/* Resets the connection now. The descriptor stays open, and writes to it fail. */
void socket_reset(int fd);
/* Returns the IP address and port of a socket address. */
struct ip_address socket_ip(const struct sockaddr_storage *address);
/* Returns the local port of a socket, or 0 if it is not bound. */
uint16_t socket_port(int fd);

/* Makes a listening socket that was shut down listen on its port again. Returns false with errno
 * set if another process has taken the port. */
bool socket_listen_again(int fd);

#endif
