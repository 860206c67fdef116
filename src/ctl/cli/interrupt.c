/* The signal handler sets a flag. It is installed without SA_RESTART, so it interrupts
 * blocking calls. */
#include "ctl/cli/interrupt.h"

#include "base/now.h"
#include "client/holdfast.h"

#include <signal.h>
#include <stddef.h>

/* timeout(1) signals its command and then the whole process group, so one request can arrive twice. */
#define ECHO_MS 250

static volatile sig_atomic_t has_come;
static _Atomic uint64_t first_ms[NSIG]; /* When each signal first arrived, or 0. */
static struct holdfast *_Atomic to_stop;

static void
end_cb(int number)
{
    uint64_t now_ms = now_monotonic_ms();
    uint64_t before_ms = first_ms[number];
    if (before_ms == 0) {
        first_ms[number] = now_ms;
        has_come = 1;
        holdfast_stop(to_stop);
    } else if (now_ms > before_ms + ECHO_MS) {
        (void)signal(number, SIG_DFL);
        (void)raise(number);
    }
}

void
interrupt_catch(void)
{
    struct sigaction action = {.sa_handler = end_cb};
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
}

void
interrupt_set_client(struct holdfast *client)
{
    to_stop = client;
}

bool
interrupt_is_pending(void)
{
    return has_come != 0;
}
