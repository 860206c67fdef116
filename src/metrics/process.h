/* Process: what the kernel knows of this process. */
#ifndef HF_METRICS_PROCESS_H
#define HF_METRICS_PROCESS_H

#include <stdint.h>

/* What could not be read is 0. */
struct process_status {
    uint64_t resident_bytes;
    uint64_t virtual_bytes;
    uint64_t cpu_us; /* user and system */
    uint64_t open_fds;
    uint64_t max_fds;
    uint64_t threads;
    uint64_t start_ms; /* UNIX time */
};

/* Allows this process all descriptors that the system lets it have (the hard limit),
 * and logs it when they are few. At the start, before threads. */
void process_raise_fd_limit(void);
/* How many of them clients may hold; the rest is for the log, snapshots, the other
 * nodes, the operator, and what the network threads need for themselves. */
uint64_t process_client_descriptors(uint64_t network_threads);

/* Any thread; reads files under /proc. */
void process_read(struct process_status *ret_status);

#endif
