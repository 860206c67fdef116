/* The listening sockets and the acceptor, which runs on one network thread. */
#ifndef HF_NET_LISTEN_H
#define HF_NET_LISTEN_H

#include "net/worker.h"

#define LISTEN_MAX 64 /* The maximum number of addresses, summed over all listeners. */

struct acceptor;

/* Binds the addresses of all listeners. Returns ST_RANGE if there are more than
 * LISTEN_MAX, or an error of socket_listen(). No socket stays open on failure. */
enum status acceptor_new(const struct net_listener *listeners,
                         size_t count,
                         struct acceptor **ret_acceptor) MUST_USE;
/* Starts accepting on w's event loop. New connections are assigned to all threads
 * round-robin. Call it on w's thread or before that thread starts. Returns ST_IO if a
 * socket cannot be registered. */
enum status acceptor_start(struct acceptor *a, struct worker *w) MUST_USE;
/* Closes the listening sockets. Call it on the acceptor's thread or after that thread
 * has ended. */
void acceptor_stop(struct acceptor *a);

/* Stops and frees the acceptor. Accepts NULL. */
void acceptor_free(struct acceptor *a);

/* Returns the port of the address with this index, or 0 if there is none. */
uint16_t acceptor_port(const struct acceptor *a, size_t index);

/* Makes the kernel refuse connections until acceptor_resume(). A client then tries the next address
 * of a DNS name, which it would not do if its connection were accepted and closed. */
void acceptor_refuse(struct acceptor *a);

/* Listens again after acceptor_refuse(), unless acceptor_stop() was called. */
void acceptor_resume(struct acceptor *a);

#endif
