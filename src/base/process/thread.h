/* Starts the threads of the server. */
#ifndef HF_BASE_PROCESS_THREAD_H
#define HF_BASE_PROCESS_THREAD_H

#include <pthread.h>

/* The stack of a thread that calls little code. The default stack would take 8 MiB of a limit on
 * the process's data. */
#define THREAD_SMALL_STACK_BYTES (320u << 10)

/* Starts a thread that calls run_cb(ctx). The name has at most 15 bytes. If stack_bytes is 0, the
 * stack has the default size. Returns 0 or an errno value.
 *
 * The thread receives only the signals of a crash (base/process/crash_log.h). The main thread handles all
 * others, and SIGPIPE cannot kill the process. */
int thread_create(const char *name,
                  size_t stack_bytes,
                  void *(*run_cb)(void *ctx),
                  void *ctx,
                  pthread_t *ret_thread);

#endif
