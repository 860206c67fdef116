/* Reads this process's resource usage and manages its file descriptor limit. */
#ifndef HF_METRICS_PROCESS_H
#define HF_METRICS_PROCESS_H

#include <stdint.h>

/* A field is 0 if its value could not be read. */
struct process_status {
    uint64_t resident_bytes;
    uint64_t virtual_bytes;
    uint64_t cpu_us; /* User plus system time. */
    uint64_t open_fds;
    uint64_t max_fds;
    uint64_t threads;
    uint64_t start_ms; /* UNIX time. It follows the wall clock, so two readings can differ. */
};

/* Raises the soft limit on open files to the hard limit, but not beyond 2^20. Logs a
 * warning if the result is low. Call it at startup before creating threads. */
void process_raise_fd_limit(void);
/* Returns the number of file descriptors that client connections may use. The rest are
 * reserved for the log, snapshots, peer links, admin connections and the network
 * threads. */
uint64_t process_client_descriptors(uint64_t network_threads);

/* Returns the limit on open files, or 0 if there is none. */
uint64_t process_max_fds(void);
/* Returns the number of open files without listing them, which would take too long on the core
 * thread. Returns 0 before Linux 6.2, which does not report the number. */
uint64_t process_reported_fds(void);

/* Reads the process's resource usage from /proc. Any thread can call it. */
void process_read(struct process_status *ret_status);

#endif
