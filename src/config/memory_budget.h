/* Memory: how much of it this process may use, and what it is divided into.
 *
 * The limit is the least of what the machine has, the memory cgroups that the process
 * is in (version 1 and 2, up to the root) and the limits on its address space and data.
 * A machine's other processes are not looked at: who wants room for them sets a limit.
 */
#ifndef HF_CONFIG_MEMORY_BUDGET_H
#define HF_CONFIG_MEMORY_BUDGET_H

#include "net/net.h"

struct memory {
    uint64_t limit_bytes;
    /* "machine", "cgroup", "address-space" or "data"; a literal. */
    const char *limited_by;
    uint64_t address_bytes;  /* the limit on addresses alone, or UINT64_MAX */
    uint64_t messages_bytes; /* of all queues, on every node */
    uint64_t connections;    /* of clients */
    struct net_memory net;
};

/* proc: "/proc/self"; threads: for clients. */
void memory_find(const char *proc, uint32_t threads, struct memory *ret_memory);
/* Of the cgroups alone; UINT64_MAX: none. */
uint64_t memory_cgroup_limit(const char *proc);

/* Of this process now: what is in memory, and its addresses. 0, 0: not known. */
struct memory_use {
    uint64_t resident_bytes;
    uint64_t address_bytes;
};
struct memory_use memory_use_now(void);
/* Nearly all of it is in use. had_pressure: it was when looked at before, and must have
 * fallen some way. */
bool memory_has_pressure(const struct memory *m,
                         const struct memory_use *use,
                         bool had_pressure);

#endif
