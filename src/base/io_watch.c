/* Times file operations without locks. An operation publishes its duration before it clears its
 * start, and a check reads them in the opposite order, so no operation is missed. */
#include "base/io_watch.h"

#include "base/minmax.h"

#include <stdatomic.h>

/* One read adds at most a third of a run, because it may include a pause of the process. */
#define READ_MAX_MS (IO_WATCH_RUN_MS / 3 + 1)

void
io_watch_begin(struct io_watch *w, uint64_t now_ms)
{
    atomic_store(&w->since_ms, now_ms);
}

void
io_watch_end(struct io_watch *w, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - atomic_load(&w->since_ms);
    if (took_ms > atomic_load(&w->longest_ms))
        atomic_store(&w->longest_ms, took_ms);
    atomic_store(&w->since_ms, 0);
}

void
io_watch_end_read(struct io_watch *w, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - atomic_load(&w->since_ms);
    io_watch_end(w, now_ms);
    if (took_ms >= IO_WATCH_READ_MS)
        w->reads_ms += min_u64(took_ms, READ_MAX_MS);
    else
        w->reads_ms = excess_u64(w->reads_ms, IO_WATCH_READ_MS);
    if (w->reads_ms < IO_WATCH_RUN_MS)
        return;
    atomic_store(&w->run_ms, w->reads_ms);
    w->reads_ms = 0;
}

uint64_t
io_watch_check(struct io_watch *w, uint64_t now_ms)
{
    uint64_t max_ms = w->running_ms + min_u64(excess_u64(now_ms, w->checked_ms), IO_WATCH_GAP_MS);
    uint64_t since_ms = atomic_load(&w->since_ms);
    uint64_t ended_ms = min_u64(atomic_exchange(&w->longest_ms, 0), max_ms);
    w->checked_ms = now_ms;
    w->running_ms = since_ms == 0 ? 0 : min_u64(excess_u64(now_ms, since_ms), max_ms);
    return max_u64(w->running_ms, ended_ms);
}

uint64_t
io_watch_take_run(struct io_watch *w)
{
    return atomic_exchange(&w->run_ms, 0);
}

uint64_t
io_watch_check_own(struct io_watch *w)
{
    return atomic_exchange(&w->longest_ms, 0);
}
