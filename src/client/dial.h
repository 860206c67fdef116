/* Parses the URLs of queues and admin ports, and opens sockets. */
#ifndef HF_CLIENT_DIAL_H
#define HF_CLIENT_DIAL_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/topic_name.h"

#include <sys/socket.h>

#define DIAL_URLS_MAX 512 /* The size limit of a comma-separated URL list. */

struct dial_address {
    char host[256]; /* An IPv6 address has no brackets here. */
    char port[8];
    /* Empty if the host name selects the queue. */
    char queue[STORED_NAME_BYTES + 1];
    bool is_https; /* True for an admin port. */
};

/* Parses wss://HOST[:PORT][/[QUEUE]] or https://HOST[:PORT][/]. Returns NULL on
 * success, or a static error message. */
const char *dial_parse(struct slice url, struct dial_address *ret_address) MUST_USE;
/* Finds the next URL in a list that is separated by commas or white space, and advances
 * *at past it. Returns false at the end of the list. */
bool dial_next_url(const char **at, struct slice *ret_url);
/* Returns true if the first URL in the list begins with https://. */
bool dial_is_https(const char *urls);
/* Starts a non-blocking connect and returns the socket, or -1 with errno set. */
int dial_begin(const struct sockaddr *address, socklen_t size);
/* Waits for poll() events on fd. Returns false on an error or when the monotonic
 * deadline_ms is reached. */
bool dial_wait(int fd, short events, uint64_t deadline_ms);

#endif
