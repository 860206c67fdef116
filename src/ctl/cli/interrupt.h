/* Interrupt: a signal that asks to end, for commands that end with a word to the queue.
 * The first one is noted, the second ends the program. */
#ifndef HF_CTL_CLI_INTERRUPT_H
#define HF_CTL_CLI_INTERRUPT_H

#include <stdbool.h>

struct holdfast;

void interrupt_catch(void); /* SIGINT, SIGTERM and SIGHUP from now on */
bool interrupt_came(void);
/* The signal also stops this client; NULL: none any more. */
void interrupt_stops(struct holdfast *client);

#endif
