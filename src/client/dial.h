/* Dial: the URLs of a queue or of an admin port, and sockets. */
#ifndef HF_CLIENT_DIAL_H
#define HF_CLIENT_DIAL_H

#include "base/bytes.h"
#include "base/limits.h"

#include <sys/socket.h>

#define DIAL_URLS_MAX 512 /* bytes of all URLs of a queue, with commas between */

struct dial_address {
    char host[256]; /* without the brackets of an IPv6 address */
    char port[8];
    char queue[LIMIT_QUEUE_NAME_BYTES + 1]; /* empty: the host names it */
    bool is_https;                          /* an admin port */
};

/* wss://HOST[:PORT][/[QUEUE]] or https://HOST[:PORT][/]. NULL: it is one; else what is
 * wrong with it, for people. */
const char *dial_parse(struct slice url, struct dial_address *ret_address) MUST_USE;
/* The next URL of a list with commas or spaces between; *at is moved past it. False:
 * there is none. */
bool dial_next_url(const char **at, struct slice *ret_url);
/* The first URL of such a list begins with https://. */
bool dial_is_https(const char *urls);
/* Begins to connect, without blocking. -1: errno says why not. */
int dial_begin(const struct sockaddr *address, socklen_t size);
/* Waits for poll()'s events; false at the deadline (monotonic). */
bool dial_wait(int fd, short events, uint64_t deadline_ms);

#endif
