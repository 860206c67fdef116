/* Determines how much memory this process may use and divides it into budgets.
 *
 * The limit is the minimum of the machine's RAM, the limits of the process's memory
 * cgroups (version 1 or 2, including ancestors), and its resource limits on address
 * space and data. Other processes on the machine are not considered. An operator who
 * needs memory for them must set one of these limits. */
#ifndef HF_CONFIG_MEMORY_BUDGET_H
#define HF_CONFIG_MEMORY_BUDGET_H

#include "net/net.h"

struct memory {
    uint64_t limit_bytes;
    /* The source of the limit, as a static string: "machine", "cgroup", "address-space"
     * or "data". */
    const char *limited_by;
    /* The limit as the operator has set it in the source that limited_by names. For
     * RLIMIT_AS and RLIMIT_DATA, this value is above limit_bytes, because those limits
     * also count address space that is never resident. */
    uint64_t configured_bytes;
    bool has_resource_limit; /* True if RLIMIT_AS or RLIMIT_DATA is set. */
    uint64_t address_bytes;  /* RLIMIT_AS, or UINT64_MAX if it is unlimited. */
    uint64_t messages_bytes; /* The budget for the messages of all queues. */
    uint64_t connections;    /* The maximum number of client connections. */
    uint32_t network_threads;
    struct net_memory net;
};

/* Computes the memory limit and the budgets. proc is "/proc/self" except in tests.
 * threads is the number of network threads, or 0 for memory_default_threads(). */
void memory_budget_compute(const char *proc, uint32_t threads, struct memory *ret_memory);
/* Returns the default number of network threads, which is at least 1. */
uint32_t memory_default_threads(uint64_t limit_bytes, uint64_t cores);
/* Returns the lowest cgroup memory limit of the process in bytes, or UINT64_MAX if
 * there is none. */
uint64_t memory_cgroup_limit(const char *proc);

/* The resident and virtual memory size of this process. */
struct memory_use {
    uint64_t resident_bytes;
    uint64_t address_bytes;
};

/* Returns the current memory use of this process. Both values are 0 if they cannot be
 * read. */
struct memory_use memory_use_now(void);
/* Returns the resident size at which memory pressure begins under this memory limit. */
uint64_t memory_pressure_bytes(uint64_t limit_bytes);
/* Returns true if the resident size exceeds 7/8 of the memory limit, or the virtual
 * size exceeds 15/16 of the address space limit. had_pressure is the previous result.
 * If it is true, the thresholds are 6/8 and 14/16, which prevents flapping. */
bool memory_has_pressure(const struct memory *m, const struct memory_use *use, bool had_pressure);

/* Returns true if the process has enough free memory to continue loading its snapshot
 * or log. If RLIMIT_AS or RLIMIT_DATA is set, this function makes a trial
 * allocation. */
bool memory_can_load(const struct memory *m, const struct memory_use *use);
/* Estimates the value of m->configured_bytes with which the node can finish a load and
 * then run without memory pressure. The process's RSS has grown from base_bytes to
 * resident_bytes while done_bytes of data were loaded, and left_bytes remain. */
uint64_t memory_needed_bytes(const struct memory *m,
                             uint64_t base_bytes,
                             uint64_t resident_bytes,
                             uint64_t done_bytes,
                             uint64_t left_bytes);
/* Returns a static text that names the setting that determines the limit. */
const char *memory_limit_name(const struct memory *m);

#endif
