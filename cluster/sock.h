/* Wraps the socket system calls that links and the listener share. All sockets are
 * non-blocking and close-on-exec. Errors are returned as errno values, so that callers
 * can distinguish a refused connection from an unreachable host. */
#ifndef HF_CLUSTER_SOCK_H
#define HF_CLUSTER_SOCK_H

#include "base/status.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

/* A connection fails if sent data is unacknowledged for this long. */
#define SOCK_USER_TIMEOUT_MS 3000

/* Starts to connect and returns 0 or an errno value. The caller owns the socket, which
 * becomes writable when the attempt ends. */
int sock_connect(const struct sockaddr_storage *addr, int *ret_fd) MUST_USE;
/* Creates a listening socket, which the caller owns, and returns 0 or an errno value.
 * If is_dual is set, an IPv6 socket also accepts IPv4. */
int sock_listen(const struct sockaddr_storage *addr, int is_dual, int *ret_fd) MUST_USE;
/* Accepts a connection, which the caller owns. Returns 0, EAGAIN if none is waiting, or
 * another errno value of accept(). */
int sock_accept(int listener, struct sockaddr_storage *ret_addr, int *ret_fd) MUST_USE;

/* While is_corked is true, makes the kernel send only full TCP segments. Setting it to
 * false sends the remaining bytes immediately. */
void sock_cork(int fd, bool is_corked);
/* Returns and clears the pending error of a socket, or returns 0 if there is none. */
int sock_error(int fd);
/* Returns the number of written bytes that the peer's kernel has not acknowledged, or 0
 * on error. */
size_t sock_unacknowledged(int fd);

#endif
