/* Divides the memory limit into these budgets:
 *
 *   Budget            Share  At 1 GiB  At 8 GiB  Purpose
 *   messages          2/5    410 MiB   3.2 GiB   doubles during a snapshot install
 *   pending output    1/8    128 MiB   128 MiB   output that clients have not read
 *   pending requests  1/32   32 MiB    32 MiB    requests that await their reply
 *   preauth           1/32   32 MiB    32 MiB    input before authentication
 *
 * The last three budgets are capped. With more than four network threads, the caps
 * for pending output and pending requests grow in proportion to the thread count. Several tenants
 * together can use twice the budget for pending requests (net/budget.h).
 * The connections themselves may use a quarter of the limit, which is far more than
 * they normally need, and so may their TLS handshakes. The remainder is for the log, the peer
 * links and allocator overhead. */
#include "config/memory_budget.h"

#include "base/mem.h"
#include "base/minmax.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#define PRESSURE_EIGHTHS 7 /* See memory_has_pressure(). */

#define MIB              ((uint64_t)1 << 20)
#define PATH_BYTES       4096
#define LINE_BYTES       8192
#define NONE             UINT64_MAX
/* A version 1 cgroup reports "no limit" as a value at or above this threshold. */
#define LIMIT_MAX        ((uint64_t)1 << 60)
/* The address space that never becomes resident: program text, stacks and free space in
 * allocator arenas. */
#define ADDRESS_OVERHEAD (384 * MIB)
/* The caps on pending output and pending requests, per network thread. A node with
 * fewer than PARTS_MIN threads gets the caps of PARTS_MIN threads. */
#define OUTPUT_MAX       (32 * MIB)
#define PENDING_MAX      (8 * MIB)
#define PARTS_MIN        4
/* A node gets one network thread by default for each THREAD_BYTES of its memory limit. Whatever
 * its share, a thread must admit whole messages, so large uploads can take about 100 MiB on each. */
#define THREAD_BYTES     (512 * MIB)
/* Every message also passes through the core thread, so more threads are unlikely to help. */
#define AUTO_THREADS_MAX 8
#define CONNECTION_BYTES (20 << 10) /* The memory of an idle TLS connection. */
#define HANDSHAKE_BYTES  (64 << 10) /* The memory of a connection during its TLS handshake. */
#define PREAUTH_MAX      (32 * MIB)
/* While the node loads its state, it may allocate this much between two memory checks,
 * plus a sixteenth of the memory limit for the growth of hash tables. */
#define LOAD_STEP_BYTES  (16 * MIB)
/* The range of the ratio between the memory of a state and its size on disk. The ratio is
 * lowest for large messages and highest for empty ones. */
#define EXPANSION_MIN    1.25
#define EXPANSION_MAX    5.0

/* --- cgroups --- */

/* Reads the number in the file dir/memory.NAME. Returns NONE if the file is missing or
 * specifies no limit. */
static uint64_t
read_limit(const char *dir, const char *name)
{
    char path[PATH_BYTES + 64];
    char text[64];
    (void)snprintf(path, sizeof path, "%s/memory.%s", dir, name);
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return NONE;
    bool is_read = fgets(text, sizeof text, f) != NULL;
    (void)fclose(f);
    if (!is_read || text[0] < '0' || text[0] > '9')
        return NONE;
    uint64_t limit = strtoull(text, NULL, 10);
    return limit < LIMIT_MAX ? limit : NONE;
}

/* Returns the lowest limit of a cgroup and its ancestors, up to the mount point of the
 * hierarchy. */
static uint64_t
walk_up(const char *mount, const char *group)
{
    char dir[PATH_BYTES];
    uint64_t limit = NONE;
    size_t top = strlen(mount);
    int size = snprintf(dir, sizeof dir, "%s%s", mount, group);
    if (size < 0 || (size_t)size >= sizeof dir)
        return NONE;
    for (;;) { /* Each iteration removes one path component. */
        limit = min_u64(limit, read_limit(dir, "max"));
        limit = min_u64(limit, read_limit(dir, "high"));
        limit = min_u64(limit, read_limit(dir, "limit_in_bytes"));
        char *slash = strrchr(dir, '/');
        if (slash == NULL || slash < dir + top)
            return limit;
        *slash = '\0';
    }
}

/* Returns true if the comma-separated list contains token. */
static bool
has_token(const char *list, const char *token)
{
    size_t size = strlen(token);
    for (const char *at = strstr(list, token); at != NULL; at = strstr(at + 1, token)) {
        char after = at[size];
        if ((at == list || at[-1] == ',') && (after == '\0' || after == ',' || after == '\n'))
            return true;
    }
    return false;
}

/* Finds the process's cgroup in the unified hierarchy or in the version 1 memory
 * hierarchy. The lines of the cgroup file have the form "number:controllers:/group". */
static bool
find_group(const char *proc, bool is_unified, char group[PATH_BYTES])
{
    char path[PATH_BYTES];
    char line[LINE_BYTES];
    bool is_found = false;
    (void)snprintf(path, sizeof path, "%s/cgroup", proc);
    FILE *f = fopen(path, "re");
    while (f != NULL && !is_found && fgets(line, sizeof line, f) != NULL) {
        char *list = strchr(line, ':');
        char *name = list == NULL ? NULL : strchr(++list, ':');
        if (name == NULL)
            continue;
        *name++ = '\0';
        name[strcspn(name, "\n")] = '\0';
        is_found = is_unified ? list[0] == '\0' : has_token(list, "memory");
        if (is_found)
            (void)snprintf(group, PATH_BYTES, "%s", strcmp(name, "/") == 0 ? "" : name);
    }
    if (f != NULL)
        (void)fclose(f);
    return is_found;
}

/* Returns the memory limit for one line of mountinfo, or NONE if the mount is not a
 * cgroup hierarchy with the memory controller. The line has the form "id parent device
 * root point options .. - type source options" (see proc(5)). */
static uint64_t
limit_of_mount(const char *proc, char *line)
{
    char root[PATH_BYTES];
    char point[PATH_BYTES];
    char type[32];
    char options[1024];
    char group[PATH_BYTES];
    const char *rest = strstr(line, " - ");
    if (rest == NULL || sscanf(line, "%*s %*s %*s %4095s %4095s", root, point) != 2 ||
        sscanf(rest, " - %31s %*s %1023s", type, options) != 2)
        return NONE;
    bool is_unified = strcmp(type, "cgroup2") == 0;
    if (!is_unified && (strcmp(type, "cgroup") != 0 || !has_token(options, "memory")))
        return NONE;
    if (!find_group(proc, is_unified, group))
        return NONE;
    /* A container mounts only a subtree of the hierarchy, whose root can be the
     * process's own cgroup. */
    size_t size = strcmp(root, "/") == 0 ? 0 : strlen(root);
    bool is_below = strncmp(group, root, size) == 0 && (group[size] == '/' || group[size] == '\0');
    return walk_up(point, is_below ? group + size : "");
}

uint64_t
memory_cgroup_limit(const char *proc)
{
    char path[PATH_BYTES];
    char line[LINE_BYTES];
    uint64_t limit = NONE;
    (void)snprintf(path, sizeof path, "%s/mountinfo", proc);
    FILE *f = fopen(path, "re");
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        limit = min_u64(limit, limit_of_mount(proc, line));
    if (f != NULL)
        (void)fclose(f);
    return limit;
}

/* --- all limits --- */

static void
consider(struct memory *m, uint64_t limit, uint64_t configured, const char *name)
{
    if (limit >= m->limit_bytes)
        return;
    m->configured_bytes = configured;
    m->limit_bytes = limit;
    m->limited_by = name;
}

static uint64_t
resource_limit(int resource)
{
    struct rlimit limit;
    if (getrlimit((__rlimit_resource_t)resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return NONE;
    return limit.rlim_cur;
}

static uint64_t
without_overhead(uint64_t addresses)
{
    if (addresses == NONE)
        return NONE;
    return addresses > 2 * ADDRESS_OVERHEAD ? addresses - ADDRESS_OVERHEAD : addresses / 2;
}

/* Only the file meminfo shows the limit of an LXC container, but a sandbox can hide that file. */
static uint64_t
machine_bytes(const char *proc)
{
    char path[PATH_BYTES];
    char line[LINE_BYTES];
    struct sysinfo info;
    uint64_t bytes = sysinfo(&info) == 0 ? (uint64_t)info.totalram * info.mem_unit : 1024 * MIB;
    (void)snprintf(path, sizeof path, "%s/../meminfo", proc);
    FILE *f = fopen(path, "re");
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (strncmp(line, "MemTotal:", strlen("MemTotal:")) == 0)
            bytes = 1024 * strtoull(line + strlen("MemTotal:"), NULL, 10);
    if (f != NULL)
        (void)fclose(f);
    return bytes;
}

uint32_t
memory_default_threads(uint64_t limit_bytes, uint64_t cores)
{
    return (uint32_t)clamp_u64(min_u64(cores / 2, limit_bytes / THREAD_BYTES), 1, AUTO_THREADS_MAX);
}

void
memory_budget_compute(const char *proc, uint32_t threads, struct memory *ret_memory)
{
    uint64_t machine = machine_bytes(proc);
    uint64_t cgroup = memory_cgroup_limit(proc);
    uint64_t data = resource_limit(RLIMIT_DATA);
    struct memory m = {.limit_bytes = NONE, .address_bytes = resource_limit(RLIMIT_AS)};
    m.has_resource_limit = data != NONE || m.address_bytes != NONE;
    consider(&m, machine, machine, "machine");
    consider(&m, cgroup, cgroup, "cgroup");
    consider(&m, without_overhead(data), data, "data");
    consider(&m, without_overhead(m.address_bytes), m.address_bytes, "address-space");
    m.network_threads =
        threads != 0 ? threads : memory_default_threads(m.limit_bytes, (uint64_t)get_nprocs());
    uint64_t parts = max_u64(m.network_threads, PARTS_MIN);
    m.messages_bytes = m.limit_bytes / 5 * 2;
    m.connections = m.limit_bytes / 4 / CONNECTION_BYTES;
    m.net = (struct net_memory){
        .pending_output_bytes = min_u64(m.limit_bytes / 8, parts * OUTPUT_MAX),
        .unsent_body_bytes = m.limit_bytes / 16,
        .pending_request_bytes = min_u64(m.limit_bytes / 32, parts * PENDING_MAX),
        .preauth_bytes = min_u64(m.limit_bytes / 32, PREAUTH_MAX),
        .handshakes = m.limit_bytes / 4 / HANDSHAKE_BYTES,
    };
    *ret_memory = m;
}

/* Returns the descriptor of the kernel's memory figures, or -1. The file stays open, which is
 * cheaper and also works when no descriptor is free. */
static int
open_statm(void)
{
    static atomic_int statm_fd = -1;
    int old = atomic_load(&statm_fd);
    if (old >= 0)
        return old;
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || atomic_compare_exchange_strong(&statm_fd, &old, fd))
        return fd;
    (void)close(fd);
    return old;
}

struct memory_use
memory_use_now(void)
{
    unsigned long long pages[2] = {0, 0};
    char text[64] = "";
    bool is_read = pread(open_statm(), text, sizeof text - 1, 0) > 0 &&
                   sscanf(text, "%llu %llu", &pages[0], &pages[1]) == 2;
    uint64_t page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
    if (!is_read)
        return (struct memory_use){0, 0};
    return (struct memory_use){pages[1] * page_bytes, pages[0] * page_bytes};
}

uint64_t
memory_pressure_bytes(uint64_t limit_bytes)
{
    return limit_bytes / 8 * PRESSURE_EIGHTHS;
}

bool
memory_has_pressure(const struct memory *m, const struct memory_use *use, bool had_pressure)
{
    uint64_t eighths = had_pressure ? PRESSURE_EIGHTHS - 1 : PRESSURE_EIGHTHS;
    return use->resident_bytes > m->limit_bytes / 8 * eighths ||
           use->address_bytes > m->address_bytes / 16 * (eighths + 8);
}

/* --- loading the state --- */

/* If the process exceeds its cgroup's limit or the machine's memory, the kernel kills
 * it without failing an allocation first. This function therefore checks the resident
 * set size (RSS). RLIMIT_AS and RLIMIT_DATA make allocations fail instead, so a trial
 * allocation checks those limits. */
bool
memory_can_load(const struct memory *m, const struct memory_use *use)
{
    if (use->resident_bytes > m->configured_bytes / 16 * 15)
        return false;
    if (!m->has_resource_limit)
        return true;
    void *trial = mem_try_alloc(LOAD_STEP_BYTES + m->limit_bytes / 16);
    bool has_space = trial != NULL;
    mem_free(trial);
    return has_space;
}

uint64_t
memory_needed_bytes(const struct memory *m,
                    uint64_t base_bytes,
                    uint64_t resident_bytes,
                    uint64_t done_bytes,
                    uint64_t left_bytes)
{
    double expansion = EXPANSION_MAX;
    if (done_bytes >= MIB)
        expansion =
            (double)(resident_bytes - min_u64(base_bytes, resident_bytes)) / (double)done_bytes;
    if (expansion < EXPANSION_MIN)
        expansion = EXPANSION_MIN;
    if (expansion > EXPANSION_MAX)
        expansion = EXPANSION_MAX;
    /* Memory pressure ends at three quarters of the limit. */
    uint64_t needed = (resident_bytes + (uint64_t)(expansion * (double)left_bytes)) / 3 * 4;
    if (m->configured_bytes > m->limit_bytes)
        needed += min_u64(needed, ADDRESS_OVERHEAD);
    /* The node has run short of memory with the current limit, so recommend at least
     * 25% more, even if the estimate is lower. */
    uint64_t least = m->configured_bytes / 4 * 5;
    return ((needed > least ? needed : least) + MIB - 1) / MIB * MIB;
}

const char *
memory_limit_name(const struct memory *m)
{
    if (strcmp(m->limited_by, "cgroup") == 0)
        return "the cgroup's memory limit (MemoryMax= and MemoryHigh=, or the "
               "container's "
               "limit)";
    if (strcmp(m->limited_by, "data") == 0)
        return "the data limit (LimitDATA= or ulimit -d)";
    if (strcmp(m->limited_by, "address-space") == 0)
        return "the address space limit (LimitAS= or ulimit -v)";
    return "the machine's memory";
}
