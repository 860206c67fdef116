/* A new thread inherits the signal mask of its creator, so the creator blocks the signals briefly.
 * The arguments stay on the creator's stack, because a call of free() would give every new thread a
 * malloc arena. */
#include "base/process/thread.h"

#include "base/process/crash_log.h"

#include <semaphore.h>

struct start {
    const char *name;
    void *(*run_cb)(void *ctx);
    void *ctx;
    sem_t copied; /* The new thread posts it when it no longer uses this struct. */
};

static void *
start_cb(void *argument)
{
    struct start *start = argument;
    void *(*run_cb)(void *ctx) = start->run_cb;
    void *ctx = start->ctx;
    (void)pthread_setname_np(pthread_self(), start->name);
    (void)sem_post(&start->copied);
    crash_log_prepare_thread();
    return run_cb(ctx);
}

int
thread_create(
    const char *name, size_t stack_bytes, void *(*run_cb)(void *), void *ctx, pthread_t *ret_thread)
{
    struct start start = {.name = name, .run_cb = run_cb, .ctx = ctx};
    pthread_attr_t attributes;
    sigset_t blocked;
    sigset_t before;
    (void)sem_init(&start.copied, 0, 0);
    (void)pthread_attr_init(&attributes);
    if (stack_bytes > 0)
        (void)pthread_attr_setstacksize(&attributes, stack_bytes);
    crash_log_blockable_signals(&blocked);
    (void)pthread_sigmask(SIG_SETMASK, &blocked, &before);
    int error = pthread_create(ret_thread, &attributes, start_cb, &start);
    while (error == 0 && sem_wait(&start.copied) != 0)
        continue;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    (void)sem_destroy(&start.copied);
    return error;
}
