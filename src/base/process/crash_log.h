/* Logs a fatal signal with a backtrace, because a core file would contain bodies and secrets.
 *
 *   event=process.crashed signal=SIGSEGV thread=hf-backlog version=0.1.0 build_id=5f77...
 *       backtrace="0x1a2b3c 0x1a2f10 libc.so.6+0x891f4"                  (all in one line)
 *
 * The backtrace has only code addresses, innermost first. They are offsets into the program or
 * the named library, which addr2line translates with the debug symbols of that build. */
#ifndef HF_BASE_PROCESS_CRASH_LOG_H
#define HF_BASE_PROCESS_CRASH_LOG_H

#include <signal.h>

/* Installs the signal handler. Call it on the main thread, before another thread starts. After the
 * log line, the same signal still ends the process. Does nothing if the program has a sanitizer,
 * which writes its own report. */
void crash_log_init(void);

/* Gives the calling thread a stack for the handler, so that a stack overflow is logged too. Does
 * nothing if the thread has one. thread_create() calls it, but the threads of libraries need it. */
void crash_log_prepare_thread(void);

/* Call this before logging the reason for an abort(). Flushes the log, makes the calling thread
 * write to it directly, and ends the process with SIGABRT after a short time, even if that write blocks. */
void crash_log_prepare_abort(void);

/* Fills ret_set with all signals except those that the handler must receive. */
void crash_log_blockable_signals(sigset_t *ret_set);

#endif
