/* Reads process statistics and budgets file descriptors.
 *
 * The usual soft limit of 1024 descriptors protects programs that call select(). No
 * library in holdfastd does, so the process can use the hard limit.
 *
 * Only the number of client connections is outside the node's control. Every other use
 * has its own bound, so a fixed reserve is always sufficient:
 * - 64 each for the control socket and the metrics listener
 * - 32 for peer connections that have not completed their handshake
 * - 2 for the links to each peer
 * - about 30 for files, regardless of the size of the log */
#include "metrics/process.h"

#include "base/limits.h"
#include "base/log.h"
#include "config/memory_budget.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define STAT_BYTES      1024
#define US_PER_SECOND   1000000
#define MS_PER_SECOND   1000
/* Fields are numbered from 0, starting after the process name. */
#define FIELD_UTIME     11
#define FIELD_STIME     12
#define FIELD_THREADS   17
#define FIELD_START     19
#define FIELDS          20
/* The length of the ") " that follows the process name in /proc/self/stat. */
#define START_OF_FIELDS 2
/* The cap on the descriptor limit. Some containers have a hard limit that is a thousand
 * times higher. */
#define DESCRIPTORS_MAX (1u << 20)
#define DESCRIPTORS_LOW 8192
#define FDS_PER_THREAD  4 /* The descriptors that a network thread needs for itself. */

/* Parses the fields of /proc/self/stat that follow the process name, which can contain
 * any character. Returns the number of fields read. */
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
    while (count < FIELDS && *at != '\0') {
        uint64_t v = 0;
        for (; *at != '\0' && *at != ' '; at++)
            if (*at >= '0' && *at <= '9')
                v = v * 10 + (uint64_t)(*at - '0');
        fields[count++] = v;
        at += *at == ' ';
    }
    return count;
}

/* Returns the machine's boot time in UNIX milliseconds. */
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
    return count < 3 ? 0 : count - 3; /* Exclude ".", ".." and the descriptor of dir. */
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
    if (limit.rlim_cur < DESCRIPTORS_LOW)
        log_event(LOG_WARN, "fd_limit.low", "limit=%llu clients=%llu consequence=%s",
                  (unsigned long long)limit.rlim_cur,
                  (unsigned long long)process_client_descriptors(1),
                  log_quote("clients beyond this number are rejected; raise the hard "
                            "limit on open files"));
}

uint64_t
process_client_descriptors(uint64_t network_threads)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return LIMIT_RESERVED_DESCRIPTORS;
    uint64_t reserved = LIMIT_RESERVED_DESCRIPTORS + FDS_PER_THREAD * network_threads;
    return limit.rlim_cur > 2 * reserved ? limit.rlim_cur - reserved : limit.rlim_cur / 2;
}

uint64_t
process_max_fds(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY ? limit.rlim_cur
                                                                                    : 0;
}

uint64_t
process_reported_fds(void)
{
    struct stat st;
    return stat("/proc/self/fd", &st) == 0 ? (uint64_t)st.st_size : 0;
}

void
process_read(struct process_status *ret_status)
{
    uint64_t fields[FIELDS] = {0};
    uint64_t ticks = (uint64_t)sysconf(_SC_CLK_TCK);
    struct memory_use memory = memory_use_now();
    memset(ret_status, 0, sizeof *ret_status);
    ret_status->resident_bytes = memory.resident_bytes;
    ret_status->virtual_bytes = memory.address_bytes;
    if (read_fields(fields) == FIELDS && ticks > 0) {
        ret_status->cpu_us = (fields[FIELD_UTIME] + fields[FIELD_STIME]) * US_PER_SECOND / ticks;
        ret_status->threads = fields[FIELD_THREADS];
        ret_status->start_ms = boot_ms() + fields[FIELD_START] * MS_PER_SECOND / ticks;
    }
    ret_status->open_fds = count_fds();
    ret_status->max_fds = process_max_fds();
}
