/* Process: the usual soft limit of 1024 is for programs that call select(); no
 * library here does, so the hard limit is what counts. Clients are the only ones whose
 * number others decide. All else is bounded by itself (the control socket and the ops
 * listener by 64 each, what knocks at the cluster's by 32, links by two for each peer,
 * files by about 30 however large the log is), so what is kept back from clients is
 * always there for it. */
#include "metrics/process.h"

#include "base/limits.h"
#include "base/log.h"
#include "config/memory_budget.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define STAT_BYTES      1024
#define US_PER_SECOND   1000000
#define MS_PER_SECOND   1000
#define FIELD_UTIME     11 /* after the name in parentheses and the state */
#define FIELD_STIME     12
#define FIELD_THREADS   17
#define FIELD_START     19
#define FIELDS          20
#define START_OF_FIELDS 2 /* ") " */
/* Some containers allow a thousand times as many. */
#define DESCRIPTORS_MAX (1u << 20)
#define DESCRIPTORS_FEW 8192
#define A_THREAD        4 /* a network thread's own */

/* The numbers of /proc/self/stat after the name, which may hold anything. */
static int
read_fields(uint64_t fields[FIELDS])
{
    char text[STAT_BYTES];
    FILE *f = fopen("/proc/self/stat", "re");
    size_t size = f == NULL ? 0 : fread(text, 1, sizeof text - 1, f);
    if (f != NULL)
        (void)fclose(f);
    text[size] = '\0';
    const char *at = strrchr(text, ')');
    if (at == NULL)
        return 0;
    int count = 0;
    at += START_OF_FIELDS;
    while (count < FIELDS && *at != '\0') { /* bound: the text */
        uint64_t v = 0;
        for (; *at != '\0' && *at != ' '; at++)
            if (*at >= '0' && *at <= '9')
                v = v * 10 + (uint64_t)(*at - '0');
        fields[count++] = v;
        at += *at == ' ';
    }
    return count;
}

/* UNIX time of the machine's start. */
static uint64_t
boot_ms(void)
{
    struct timespec now = {0};
    struct timespec up = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)clock_gettime(CLOCK_BOOTTIME, &up);
    int64_t ms = ((int64_t)now.tv_sec - up.tv_sec) * MS_PER_SECOND +
                 (now.tv_nsec - up.tv_nsec) / (US_PER_SECOND);
    return ms < 0 ? 0 : (uint64_t)ms;
}

static uint64_t
count_fds(void)
{
    uint64_t count = 0;
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL)
        return 0;
    while (readdir(dir) != NULL)
        count++;
    (void)closedir(dir);
    return count < 3 ? 0 : count - 3; /* ., .. and the directory itself */
}

void
process_raise_fd_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    rlim_t wanted = limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max : DESCRIPTORS_MAX;
    if (limit.rlim_cur < wanted) {
        limit.rlim_cur = wanted;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    if (limit.rlim_cur < DESCRIPTORS_FEW)
        log_event(LOG_WARN, "fd_limit.low", "limit=%llu clients=%llu consequence=%s",
                  (unsigned long long)limit.rlim_cur,
                  (unsigned long long)process_client_descriptors(1),
                  log_quote("more clients than that are turned away; raise the hard "
                            "limit on open files"));
}

uint64_t
process_client_descriptors(uint64_t network_threads)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return LIMIT_RESERVED_DESCRIPTORS;
    uint64_t reserved = LIMIT_RESERVED_DESCRIPTORS + A_THREAD * network_threads;
    return limit.rlim_cur > 2 * reserved ? limit.rlim_cur - reserved
                                         : limit.rlim_cur / 2;
}

void
process_read(struct process_status *ret_status)
{
    uint64_t fields[FIELDS] = {0};
    struct rlimit limit = {0};
    uint64_t ticks = (uint64_t)sysconf(_SC_CLK_TCK);
    struct memory_use memory = memory_use_now();
    memset(ret_status, 0, sizeof *ret_status);
    ret_status->resident_bytes = memory.resident_bytes;
    ret_status->virtual_bytes = memory.address_bytes;
    if (read_fields(fields) == FIELDS && ticks > 0) {
        ret_status->cpu_us =
            (fields[FIELD_UTIME] + fields[FIELD_STIME]) * US_PER_SECOND / ticks;
        ret_status->threads = fields[FIELD_THREADS];
        ret_status->start_ms = boot_ms() + fields[FIELD_START] * MS_PER_SECOND / ticks;
    }
    ret_status->open_fds = count_fds();
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY)
        ret_status->max_fds = limit.rlim_cur;
}
