/* Passes log lines to a writer thread. Callers only append to the buffer, so the thread can write
 * its first line without holding the lock. */
#include "base/log_relay.h"

#include "base/mem.h"
#include "base/now.h"
#include "base/process/thread.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

struct log_relay {
    int fd;
    pthread_t thread;
    pthread_mutex_t lock; /* Protects the fields below. */
    pthread_cond_t changed;
    bool is_stopping;
    bool is_behind; /* True from a caller's timeout until the buffer is empty. */
    uint64_t written_bytes;
    size_t size;
    char text[LOG_RELAY_BYTES];
};

static void *
run(void *ctx)
{
    struct log_relay *r = ctx;
    pthread_mutex_lock(&r->lock);
    while (r->size > 0 || !r->is_stopping) {
        if (r->size == 0) {
            r->is_behind = false;
            pthread_cond_wait(&r->changed, &r->lock);
            continue;
        }
        size_t size = (size_t)((char *)memchr(r->text, '\n', r->size) - r->text) + 1;
        pthread_mutex_unlock(&r->lock);
        (void)!write(r->fd, r->text, size);
        pthread_mutex_lock(&r->lock);
        r->written_bytes += size;
        r->size -= size;
        memmove(r->text, r->text + size, r->size);
        pthread_cond_broadcast(&r->changed);
    }
    pthread_mutex_unlock(&r->lock);
    return NULL;
}

struct log_relay *
log_relay_new(int fd)
{
    struct log_relay *r = mem_calloc(1, sizeof *r);
    r->fd = fd;
    (void)pthread_mutex_init(&r->lock, NULL);
    (void)pthread_cond_init(&r->changed, NULL);
    int error = thread_create("hf-log", THREAD_SMALL_STACK_BYTES, run, r, &r->thread);
    if (error == 0)
        return r;
    mem_free(r);
    errno = error;
    return NULL;
}

void
log_relay_free(struct log_relay *r)
{
    pthread_mutex_lock(&r->lock);
    r->is_stopping = true;
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
    (void)pthread_join(r->thread, NULL);
    (void)pthread_cond_destroy(&r->changed);
    (void)pthread_mutex_destroy(&r->lock);
    mem_free(r);
}

void
log_relay_write(struct log_relay *r, struct slice line)
{
    uint64_t until_ms = now_monotonic_ms() + LOG_RELAY_WAIT_MS;
    const struct timespec until = {(time_t)(until_ms / 1000), (long)(until_ms % 1000) * 1000000};
    pthread_mutex_lock(&r->lock);
    if (line.size <= sizeof r->text - r->size) {
        memcpy(r->text + r->size, line.data, line.size);
        r->size += line.size;
        pthread_cond_broadcast(&r->changed);
    }
    uint64_t end = r->written_bytes + r->size;
    while (r->written_bytes < end && !r->is_behind)
        if (pthread_cond_clockwait(&r->changed, &r->lock, CLOCK_MONOTONIC, &until) != 0)
            r->is_behind = r->size > 0;
    pthread_mutex_unlock(&r->lock);
}
