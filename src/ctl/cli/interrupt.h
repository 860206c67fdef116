/* Handles termination signals for commands that must log out before they exit. The
 * first signal sets a flag, and a second signal of the same kind terminates the
 * program, unless it follows the first at once. */
#ifndef HF_CTL_CLI_INTERRUPT_H
#define HF_CTL_CLI_INTERRUPT_H

#include <stdbool.h>

struct holdfast;

void interrupt_catch(void); /* Installs the handler for SIGINT, SIGTERM and SIGHUP. */

/* Returns true if a termination signal has arrived. */
bool interrupt_is_pending(void);
/* Makes the signal handler also call holdfast_stop() on client. Pass NULL to unregister
 * the client. */
void interrupt_set_client(struct holdfast *client);

#endif
