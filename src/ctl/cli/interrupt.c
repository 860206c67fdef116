/* The signal handler sets a flag. It is installed without SA_RESTART, so it interrupts
 * blocking calls. */
#include "ctl/cli/interrupt.h"

#include "client/holdfast.h"

#include <signal.h>
#include <stddef.h>

static volatile sig_atomic_t has_come;
static struct holdfast *_Atomic to_stop;

static void
end_cb(int number)
{
    has_come = 1;
    holdfast_stop(to_stop);
    (void)signal(number, SIG_DFL);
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
