/* Times the phases of each iteration. An iteration ends with libuv's poll phase. */
#include "node/iteration_watch.h"

#include "base/minmax.h"
#include "broker/core/work.h"
#include "broker/tenant/quota.h"
#include "node/node.h"

#include <time.h>

#define MS_NS       UINT64_C(1000000)
#define MINUTE_NS   (60000 * MS_NS)
#define BUSY_NS     (50 * MS_NS)
#define SLOW_NS     (250 * MS_NS)
/* For this long after a log event, only an iteration that takes twice as long is logged. */
#define QUIET_NS    (10000 * MS_NS)
/* Reading the CPU time needs a system call, so a reading is reused for this long. */
#define CPU_READ_NS (10 * MS_NS)

static uint64_t
thread_cpu_ns(void)
{
    struct timespec t = {0, 0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000 * MS_NS + (uint64_t)t.tv_nsec;
}

static void
end_phase(struct iteration_watch *w, const char *name, uint64_t idle_ns)
{
    uint64_t now_ns = uv_hrtime();
    uint64_t busy_ns = w->phase_began_ns == 0 ? 0 : excess_u64(now_ns - w->phase_began_ns, idle_ns);
    w->phase_began_ns = now_ns;
    w->busy_ns += busy_ns;
    if (busy_ns >= w->slowest_ns) {
        w->slowest_ns = busy_ns;
        w->slowest_phase = name;
    }
}

void
iteration_watch_end_phase(struct iteration_watch *w, const char *name)
{
    end_phase(w, name, 0);
}

static struct tenant_name
name_of_account(const struct state *s, uint64_t account)
{
    LIST_FOREACH (node, &s->tenants) {
        const struct tenant *t = CONTAINER_OF(node, struct tenant, in_tenants);
        if (t->account == account && t != s->trash.tenant)
            return quota_tenant_name(s, t);
    }
    return (struct tenant_name){""};
}

static void
log_slow(struct node *n, const struct work_report *work, uint64_t now_ns)
{
    struct iteration_watch *w = &n->iteration_watch;
    if (now_ns < w->logged_at_ns + QUIET_NS && w->busy_ns < 2 * w->logged_ns)
        return;
    w->logged_at_ns = now_ns;
    w->logged_ns = w->busy_ns;
    struct tenant_name tenant = name_of_account(replica_state(n->replica), work->largest.account);
    log_event(LOG_WARN, "loop.slow",
              "ms=%llu cpu_ms=%llu phase=%s steps=%llu work=%s work_steps=%llu tenant=%s",
              (unsigned long long)(w->busy_ns / MS_NS),
              (unsigned long long)((thread_cpu_ns() - w->cpu_ns) / MS_NS), w->slowest_phase,
              (unsigned long long)work->steps, work->largest.name,
              (unsigned long long)work->largest_steps, log_quote(tenant.text));
}

void
iteration_watch_begin(struct node *n)
{
    struct iteration_watch *w = &n->iteration_watch;
    struct work_report work = work_report(replica_broker(n->replica));
    uint64_t idle_ns = uv_metrics_idle_time(&n->loop);
    end_phase(w, "peers-and-disk", idle_ns - w->idle_ns);
    uint64_t now_ns = w->phase_began_ns;
    if (w->minute != now_ns / MINUTE_NS) {
        w->minute = now_ns / MINUTE_NS;
        w->longest_ns[1] = w->longest_ns[0];
        w->longest_ns[0] = 0;
    }
    w->longest_ns[0] = max_u64(w->longest_ns[0], w->busy_ns);
    w->max_steps = max_u64(w->max_steps, work.steps);
    /* The CPU time distinguishes work, which can recur, from a suspension. */
    if (w->busy_ns >= BUSY_NS && thread_cpu_ns() - w->cpu_ns >= 2 * CPU_READ_NS)
        rlog_report_busy(replica_rlog(n->replica), w->busy_ns / MS_NS);
    if (w->busy_ns >= SLOW_NS)
        log_slow(n, &work, now_ns);
    if (now_ns >= w->cpu_read_ns + CPU_READ_NS) {
        w->cpu_read_ns = now_ns;
        w->cpu_ns = thread_cpu_ns();
    }
    w->idle_ns = idle_ns;
    w->busy_ns = w->slowest_ns = 0;
}

uint64_t
iteration_watch_longest_us(const struct iteration_watch *w)
{
    return max_u64(w->longest_ns[0], w->longest_ns[1]) / 1000;
}
