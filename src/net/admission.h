/* Admission: how many connections clients may hold, and who of those that have not
 * logged in has to go when another comes.
 *
 * A connection enters when it is accepted and leaves when it has logged in or ended.
 * Nobody who comes is refused for those that only wait: when there is no room, one of
 * them is asked to go. That is the oldest of the address (IPv6: one /64) that holds
 * most of them, so who floods pays for it, and others do not notice. Each phase of an
 * address counts for itself, so that those who do not get on do not push out a client
 * at the same address that does. And each has ADMISSION_GRACE_MS: who comes sooner waits
 * in the backlog, or clients that come again at once would leave nobody time to log in.
 *
 * Logged in or not, all of them together have max_sockets descriptors. What the node
 * needs for its log, its peers and its operator is not among these.
 *
 * Any thread, but what is said to be for the owner: the thread that the connection was
 * given to. */
#ifndef HF_NET_ADMISSION_H
#define HF_NET_ADMISSION_H

#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "rpc/rpc.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>

#define ADMISSION_GRACE_MS 100

/* How a thread hears that admission_run_evictions() has work for it. */
typedef void admission_notify_cb(void *ctx, unsigned thread);
/* Its connection has to end now. */
typedef void admission_evict_cb(void *ctx);

enum admission_phase {
    ADMISSION_SILENT,
    ADMISSION_RECEIVED,       /* it has said something */
    ADMISSION_VALIDATED,      /* and that made sense */
    ADMISSION_AWAITING_LOGIN, /* what comes next is its login */
    ADMISSION_PHASES
};

struct admission {
    pthread_mutex_t lock; /* by_key, by_count, asked and all that is in them */
    struct map by_key;
    struct heap by_count;   /* who has most first */
    struct list *evictions; /* for each thread: entries that have to go */
    admission_notify_cb *notify_cb;
    void *ctx;
    _Atomic uint64_t count;         /* entries */
    _Atomic uint64_t sockets;       /* descriptors, of those that have logged in too */
    _Atomic uint64_t evicted_total; /* since the start */
    uint64_t max_count;
    uint64_t max_sockets;
    uint32_t max_per_address;
};

struct admission_options {
    unsigned threads;
    uint64_t max_sockets;
    admission_notify_cb *notify_cb; /* from any thread, with the lock held */
    void *ctx;
};

struct admission_entry;

void admission_init(struct admission *a, const struct admission_options *options);
void admission_fini(struct admission *a); /* everybody has left */

/* A connection that was accepted for a thread; its socket counts from here on. NULL: no
 * memory, or all that are there have logged in. Else to be given to admission_leave()
 * once. */
struct admission_entry *admission_enter(struct admission *a,
                                        const struct sockaddr_storage *from,
                                        unsigned thread,
                                        uint64_t now_ms);
/* Owner: evict_cb is called by admission_run_evictions() if the connection has to go. False:
 * it has to go at once, and evict_cb will not be called. */
bool
admission_own(struct admission_entry *entry, admission_evict_cb *evict_cb, void *ctx);
/* It got on. False: no memory, and nothing has changed. */
bool admission_advance(struct admission *a,
                       struct admission_entry *entry,
                       enum admission_phase phase);
/* What an address is known by, for others who count by address. entry must not be NULL.
 */
void admission_copy_key(const struct admission_entry *entry,
                        uint8_t out[LOGIN_SOURCE_BYTES]);
/* entry NULL is fine. */
void admission_leave(struct admission *a, struct admission_entry *entry);
/* Calls evict_cb for those of a thread that have to go, from that thread. */
void admission_run_evictions(struct admission *a, unsigned thread);

/* Closes the socket that admission_enter() counted. */
void admission_close(struct admission *a, int fd);
/* For how long nobody is to be accepted: until those that were asked to go have done
 * it, and the next one has had its time. */
uint64_t admission_wait_ms(struct admission *a, uint64_t now_ms);

#endif
