/* Starts and joins a network thread. */
#ifndef HF_NET_THREAD_H
#define HF_NET_THREAD_H

#include "net/listen.h"

/* Starts the thread of w, which worker_init() must have initialized. If acceptor is not
 * NULL, this thread also accepts connections. Returns ST_IO on failure. */
enum status thread_start(struct worker *w, struct acceptor *acceptor) MUST_USE;
/* Waits for the thread to end. Post CONTROL_STOP first. */
void thread_join(struct worker *w);

#endif
