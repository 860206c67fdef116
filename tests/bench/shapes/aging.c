/* An LD_PRELOAD library that gives holdfastd a past. It does not affect other programs.
 *
 * The main thread's wall clock starts SHAPE_AGE_DAYS in the past. Once the file SHAPE_AGE_FILE
 * exists, that thread's clocks skip five minutes whenever it is idle. When they reach the present,
 * the library deletes the file. */
#define _GNU_SOURCE 1
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define STEP_SECS 300
#define IDLE_MS   20 /* A wait with a shorter timeout means that the thread still has work. */

static long age_secs, skipped_secs;
static __thread bool is_aging;

static long
number_of(const char *name)
{
    return getenv(name) == NULL ? 0 : strtol(getenv(name), NULL, 10);
}

__attribute__((constructor)) static void
init(void)
{
    if (strcmp(program_invocation_short_name, "holdfastd") != 0)
        return;
    age_secs = number_of("SHAPE_AGE_DAYS") * 86400;
    is_aging = age_secs > 0;
}

int
clock_gettime(clockid_t clock, struct timespec *t)
{
    static int (*next)(clockid_t, struct timespec *);
    if (next == NULL)
        next = dlsym(RTLD_NEXT, "clock_gettime");
    int result = next(clock, t);
    if (is_aging)
        t->tv_sec += skipped_secs - (clock == CLOCK_REALTIME ? age_secs : 0);
    return result;
}

int
epoll_pwait(int fd, struct epoll_event *events, int max, int timeout_ms, const sigset_t *mask)
{
    bool skips = is_aging && skipped_secs < age_secs && timeout_ms >= IDLE_MS &&
                 (skipped_secs > 0 || access(getenv("SHAPE_AGE_FILE"), F_OK) == 0);
    int count = (int)syscall(SYS_epoll_pwait, fd, events, max, skips ? 0 : timeout_ms, mask, 8);
    if (skips && count == 0 && (skipped_secs += STEP_SECS) >= age_secs)
        unlink(getenv("SHAPE_AGE_FILE"));
    return count;
}

int
epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    return epoll_pwait(fd, events, max, timeout_ms, NULL);
}
