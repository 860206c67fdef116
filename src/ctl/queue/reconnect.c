/* Reconnect: the pauses double; a wrong login ends it at once, all else may pass. */
#include "ctl/queue/reconnect.h"

#include "base/now.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/interrupt.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#define PAUSE_MS        100 /* doubled with each try */
#define PAUSE_MOST_MS   2000
#define PAUSE_RESUME_MS 500 /* until the server has looked after the old connection */
#define TRY_SECS        10

void
reconnect_begin(struct reconnect *r, const struct options *o, const char *why)
{
    *r = (struct reconnect){
        .o = o,
        .begun_ms = now_monotonic_ms(),
        .pause_ms = PAUSE_MS,
        .code = CTL_UNREACHABLE,
    };
    (void)snprintf(r->why, sizeof r->why, "%s", why);
    if (o->reconnect_secs != 0)
        ctl_note(o, "the connection broke: %s; connecting again, for %llu s at most",
                 why, (unsigned long long)o->reconnect_secs);
}

static uint64_t
left_ms(const struct reconnect *r)
{
    uint64_t end_ms = r->begun_ms + 1000 * r->o->reconnect_secs;
    uint64_t now = now_monotonic_ms();
    return now < end_ms ? end_ms - now : 0;
}

bool
reconnect_try(struct reconnect *r,
              const char *role,
              const char *extra,
              struct wsclient **ret_client)
{
    struct options o = *r->o;
    uint64_t left_secs = left_ms(r) / 1000 + 1;
    if (left_ms(r) == 0)
        return false;
    o.timeout_secs = left_secs < TRY_SECS ? left_secs : TRY_SECS;
    ctl_hush(&o, true);
    r->code = login_connect(&o, role, extra, &r->reply, ret_client);
    ctl_hush(&o, false);
    if (r->code == CTL_DONE) {
        ctl_note(&o, "connected again");
        return true;
    }
    (void)snprintf(r->why, sizeof r->why, "%s", o.state->hushed);
    return false;
}

/* A wrong login stays wrong; all else may be because the cluster is not whole. */
static bool
may_pass(enum ctl_exit code)
{
    return code == CTL_UNREACHABLE || code == CTL_NO_LEADER || code == CTL_TIMEOUT ||
           code == CTL_REFUSED;
}

bool
reconnect_wait(struct reconnect *r)
{
    uint64_t pause_ms =
        r->reply.code == FAILURE_SESSION ? PAUSE_RESUME_MS : r->pause_ms;
    if (may_pass(r->code) && left_ms(r) > pause_ms && !interrupt_came()) {
        r->pause_ms = 2 * pause_ms < PAUSE_MOST_MS ? 2 * pause_ms : PAUSE_MOST_MS;
        (void)poll(NULL, 0, (int)pause_ms); /* a signal ends it */
        return true;
    }
    if (interrupt_came())
        (void)ctl_fail(r->o, r->code, "ended while there was no connection: %s",
                       r->why);
    else if (r->o->reconnect_secs == 0)
        (void)ctl_fail(r->o, r->code, "the connection broke: %s", r->why);
    else if (may_pass(r->code))
        (void)ctl_fail(r->o, r->code, "no connection for %llu s (--reconnect): %s",
                       (unsigned long long)r->o->reconnect_secs, r->why);
    else
        (void)ctl_fail(r->o, r->code, "cannot connect again: %s", r->why);
    return false;
}

bool
reconnect_again(struct reconnect *r, const char *why)
{
    r->code = CTL_UNREACHABLE; /* the last try was a good one */
    (void)snprintf(r->why, sizeof r->why, "%s", why);
    return reconnect_wait(r);
}
