/* Writes failed assertions and libevent's messages to the log in the normal log format.
 * Only holdfastd links this module. */
#ifndef HF_SERVER_CRASH_H
#define HF_SERVER_CRASH_H

/* Installs the libevent callbacks. Call it before starting any thread. */
void crash_init(void);

#endif
