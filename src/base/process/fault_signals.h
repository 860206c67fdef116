/* Lists the signals that an instruction of the receiving thread can cause. If such a signal is
 * blocked, the kernel ends the process without calling its handler. */
#ifndef HF_BASE_PROCESS_FAULT_SIGNALS_H
#define HF_BASE_PROCESS_FAULT_SIGNALS_H

#include <signal.h>

/* The elements of an array initializer. */
#define FAULT_SIGNALS SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP

#endif
