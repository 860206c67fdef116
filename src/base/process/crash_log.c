/* Handles a fatal signal: collects the backtrace with glibc's backtrace(), logs it, and raises the
 * signal again with its default action.
 *
 * The handler allocates no memory, because the heap may be corrupt. It can still block on a full
 * log pipe or on a lock of the C library. The other threads keep running meanwhile, so an alarm
 * ends the process after DEADLINE_SECS. */
#include "base/process/crash_log.h"

#include "base/log.h"
#include "base/log_relay.h"
#include "base/process/fault_signals.h"
#include "base/version.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define DEADLINE_SECS      2
#define FRAMES_MAX         64
#define FRAME_TEXT_BYTES   48
#define BUILD_ID_MAX_BYTES 32
#define STACK_BYTES        (64u << 10)

#if defined(__x86_64__)
#define PROGRAM_COUNTER(context) ((context)->uc_mcontext.gregs[REG_RIP])
#elif defined(__aarch64__)
#define PROGRAM_COUNTER(context) ((context)->uc_mcontext.pc)
#endif

static const int SIGNALS[] = {SIGABRT, FAULT_SIGNALS};
#define SIGNAL_COUNT (sizeof SIGNALS / sizeof SIGNALS[0])

static struct {
    char build_id[2 * BUILD_ID_MAX_BYTES + 1];
    uintptr_t base;       /* The address at which the program is loaded. */
    uintptr_t code_bytes; /* The distance from base to the end of the program's code. */
    _Atomic pid_t thread; /* The first thread that has crashed, or 0. It sets the other fields. */
    _Atomic int signal;   /* Also set by crash_log_prepare_abort(). */
    void *frames[FRAMES_MAX];
    uintptr_t fault; /* The address of the instruction that was interrupted, or 0 if unknown. */
} crash;

static _Thread_local char signal_stack[STACK_BYTES];

/* Records the addresses and the build id of the first object, which is the program. */
static int
inspect_program_cb(struct dl_phdr_info *program, size_t size, void *ctx)
{
    (void)size;
    (void)ctx;
    crash.base = program->dlpi_addr;
    for (size_t i = 0; i < program->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &program->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X) != 0)
            crash.code_bytes = segment->p_vaddr + segment->p_memsz;
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): The loader reports addresses as integers. */
        const uint8_t *notes = (const uint8_t *)(program->dlpi_addr + segment->p_vaddr);
        size_t padding = segment->p_align == 8 ? 7 : 3;
        ElfW(Nhdr) note;
        for (size_t at = 0; segment->p_type == PT_NOTE && at + sizeof note <= segment->p_memsz;) {
            memcpy(&note, notes + at, sizeof note);
            at = (at + sizeof note + note.n_namesz + padding) & ~padding;
            if (note.n_type == NT_GNU_BUILD_ID && note.n_descsz <= BUILD_ID_MAX_BYTES)
                for (size_t j = 0; j < note.n_descsz; j++)
                    (void)snprintf(crash.build_id + 2 * j, 3, "%02x", notes[at + j]);
            at = (at + note.n_descsz + padding) & ~padding;
        }
    }
    return 1;
}

/* Stands for the target of a call through an invalid function pointer. */
static void
invalid_function(void)
{
}

static void
collect_frames(const siginfo_t *info, ucontext_t *context)
{
#ifdef PROGRAM_COUNTER
    __auto_type original = PROGRAM_COUNTER(context);
    /* The unwinder would fault too if it read the code at an invalid address. */
    if (info->si_signo == SIGSEGV && info->si_code > 0 &&
        (uintptr_t)info->si_addr == (uintptr_t)original)
        PROGRAM_COUNTER(context) = (__typeof__(original))invalid_function;
    crash.fault = (uintptr_t)PROGRAM_COUNTER(context);
    (void)backtrace(crash.frames, FRAMES_MAX);
    PROGRAM_COUNTER(context) = original;
#else
    (void)info;
    (void)context;
    (void)invalid_function;
    (void)backtrace(crash.frames, FRAMES_MAX);
#endif
}

/* Formats a frame and a space. An address outside all code is omitted, because it may be data from
 * a corrupt stack. */
static void
format_frame(const char *frame, char ret_text[FRAME_TEXT_BYTES])
{
    Dl_info library;
    /* A return address follows the call, and can belong to the next source line. */
    uintptr_t address = (uintptr_t)frame - ((uintptr_t)frame != crash.fault);
    /* dladdr() knows no address of a statically linked program. */
    if (address - crash.base < crash.code_bytes)
        (void)snprintf(ret_text, FRAME_TEXT_BYTES, "%#zx ", address - crash.base);
    else if (dladdr(frame, &library) != 0)
        (void)snprintf(ret_text, FRAME_TEXT_BYTES, "%.24s+%#zx ", basename(library.dli_fname),
                       address - (uintptr_t)library.dli_fbase);
    else
        (void)snprintf(ret_text, FRAME_TEXT_BYTES, "? ");
}

static void
log_crash(void)
{
    char text[FRAMES_MAX * FRAME_TEXT_BYTES];
    char thread[16] = "";
    size_t size = 0;
    for (size_t i = 0; i < FRAMES_MAX && crash.frames[i] != NULL; i++) {
        if ((uintptr_t)crash.frames[i] == crash.fault && i <= 3)
            size = 0; /* The preceding frames are those of the handler. */
        format_frame(crash.frames[i], text + size);
        size += strlen(text + size);
    }
    text[size > 0 ? size - 1 : 0] = '\0';
    (void)prctl(PR_GET_NAME, thread);
    log_relay_bypass();
    log_event(LOG_ERROR, "process.crashed",
              "signal=SIG%s thread=%s version=%s build_id=%s backtrace=\"%s\"",
              sigabbrev_np(crash.signal), log_quote(thread), log_quote(version_text()),
              log_quote(crash.build_id), text);
}

static void
end_process_cb(int number)
{
    (void)number;
    (void)signal(crash.signal, SIG_DFL);
    (void)raise(crash.signal);
    _exit(128 + crash.signal); /* The first process of a container ignores its own signals. */
}

static void
start_deadline(void)
{
    sigset_t set;
    (void)signal(SIGALRM, end_process_cb);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGALRM);
    (void)pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    (void)alarm(DEADLINE_SECS);
}

/* If a corrupt stack makes the unwinder fault, this handler runs again on the same thread, and logs
 * the frames that were found until then. */
static void
crash_cb(int number, siginfo_t *info, void *context)
{
    pid_t first = 0;
    if (atomic_compare_exchange_strong(&crash.thread, &first, gettid())) {
        crash.signal = number;
        start_deadline();
        collect_frames(info, context);
    }
    while (first != 0 && first != gettid()) /* The first thread or its alarm ends the process. */
        (void)pause();
    log_crash();
    end_process_cb(number);
}

void
crash_log_init(void)
{
    const struct sigaction action = {.sa_sigaction = crash_cb,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    void *frame;
    if (dlsym(RTLD_DEFAULT, "__sanitizer_set_report_path") != NULL)
        return;
    /* These calls load the unwinder and the time zone, which allocates memory only once. */
    (void)backtrace(&frame, 1);
    tzset();
    (void)dl_iterate_phdr(inspect_program_cb, NULL);
    crash_log_prepare_thread();
    for (size_t i = 0; i < SIGNAL_COUNT; i++)
        (void)sigaction(SIGNALS[i], &action, NULL);
}

void
crash_log_prepare_thread(void)
{
    stack_t stack;
    if (sigaltstack(NULL, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0)
        return;
    stack = (stack_t){.ss_sp = signal_stack, .ss_size = sizeof signal_stack};
    (void)sigaltstack(&stack, NULL);
}

void
crash_log_prepare_abort(void)
{
    int none = 0;
    if (atomic_compare_exchange_strong(&crash.signal, &none, SIGABRT))
        start_deadline();
    log_relay_bypass();
}

void
crash_log_blockable_signals(sigset_t *ret_set)
{
    (void)sigfillset(ret_set);
    for (size_t i = 0; i < SIGNAL_COUNT; i++)
        (void)sigdelset(ret_set, SIGNALS[i]);
}
