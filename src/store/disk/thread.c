/* Runs a store's thread, which handles its jobs, performs one step of background work
 * and then sleeps. */
#include "store/disk/thread.h"

#include "base/container/list.h"
#include "base/io_watch.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/process/thread.h"
#include "store/disk/dir.h"
#include "store/store.h"

#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* How long the core thread sleeps between checks while it waits for a job to
 * complete. */
#define WAIT_MS 1

struct store_thread {
    const char *data_dir;
    enum store_kind kind;
    pthread_t thread;
    int wake_fd;
    struct mailbox jobs;
    struct mailbox done;
    struct io_watch watch;
    atomic_bool is_stopping;
    void (*wakeup_cb)(void *ctx);
    void *wakeup_ctx;
};

/* Posts a job and returns true if the mailbox was empty. */
static bool
put(struct mailbox *box, struct store_job *job)
{
    struct mail_list list = {0};
    mail_list_add(&list, &job->mail);
    return mailbox_put(box, &list);
}

static void
return_cb(void *ctx, struct store_job *job)
{
    struct store_thread *t = ctx;
    if (put(&t->done, job))
        t->wakeup_cb(t->wakeup_ctx);
}

static void
event_cb(void *ctx, const char *event, const char *fields)
{
    enum log_level level = LOG_WARN;
    (void)ctx;
    if (strcmp(strchr(event, '.'), ".lost") == 0)
        level = LOG_ERROR;
    else if (strcmp(strchr(event, '.'), ".fetched") == 0)
        level = LOG_INFO;
    log_limited(level, event, "%s", fields);
}

static void
sleep_until(struct store_thread *t, uint64_t at_ms)
{
    struct pollfd fd = {.fd = t->wake_fd, .events = POLLIN};
    eventfd_t count;
    uint64_t now = now_monotonic_ms();
    if (at_ms > now && poll(&fd, 1, at_ms - now > INT32_MAX ? -1 : (int)(at_ms - now)) > 0)
        (void)eventfd_read(t->wake_fd, &count);
}

static void *
run(void *ctx)
{
    struct store_thread *t = ctx;
    const struct store_files files = store_dir_timed(t->data_dir, t->kind, &t->watch);
    const struct segment_store_callbacks callbacks = {return_cb, event_cb, t};
    struct segment_store *k = NULL;
    for (bool is_last = false; !is_last;) {
        sleep_until(t, k == NULL ? UINT64_MAX : segment_store_step(k, now_monotonic_ms()));
        is_last = atomic_load(&t->is_stopping);
        struct mail *mail = mailbox_take(&t->jobs);
        if (k == NULL && mail != NULL)
            k = segment_store_new(&files, &callbacks);
        for (struct mail *next; mail != NULL; mail = next) {
            next = mail->next;
            segment_store_handle(k, CONTAINER_OF(mail, struct store_job, mail), now_monotonic_ms());
        }
    }
    segment_store_free(k);
    return NULL;
}

static bool
start(struct store_thread *t)
{
    const char *name = t->kind == STORE_ARCHIVE ? "hf-archive" : "hf-backlog";
    int result = thread_create(name, 0, run, t, &t->thread);
    if (result != 0)
        log_event(LOG_ERROR, "node.no_thread", "name=store detail=%s", log_quote(strerror(result)));
    return result == 0;
}

enum status
store_thread_open(const char *data_dir,
                  enum store_kind kind,
                  void (*wakeup_cb)(void *ctx),
                  void *ctx,
                  struct store_thread **ret_thread)
{
    struct store_thread *t = mem_calloc(1, sizeof *t);
    t->data_dir = data_dir;
    t->kind = kind;
    t->wakeup_cb = wakeup_cb;
    t->wakeup_ctx = ctx;
    mailbox_init(&t->jobs);
    mailbox_init(&t->done);
    t->wake_fd = eventfd(0, EFD_CLOEXEC);
    if (t->wake_fd >= 0 && start(t)) {
        *ret_thread = t;
        return ST_OK;
    }
    log_event(LOG_ERROR, store_dir_failed_event(kind), "doing=start detail=%s consequence=exiting",
              log_quote("cannot create the store's thread or its eventfd"));
    if (t->wake_fd >= 0)
        (void)close(t->wake_fd);
    mem_free(t);
    return ST_NOMEM;
}

void
store_thread_close(struct store_thread *t)
{
    if (t == NULL)
        return;
    atomic_store(&t->is_stopping, true);
    (void)eventfd_write(t->wake_fd, 1);
    (void)pthread_join(t->thread, NULL);
    (void)close(t->wake_fd);
    store_jobs_free(mailbox_take(&t->done));
    mem_free(t);
}

static void
post(void *ctx, struct store_job *job)
{
    struct store_thread *t = ctx;
    if (put(&t->jobs, job))
        (void)eventfd_write(t->wake_fd, 1);
}

static struct mail *
collect_done(void *ctx, bool is_waiting)
{
    struct store_thread *t = ctx;
    if (is_waiting)
        (void)poll(NULL, 0, WAIT_MS);
    return mailbox_take(&t->done);
}

struct store_worker
store_thread_worker(struct store_thread *t)
{
    return (struct store_worker){post, collect_done, t, store_dir_exists(t->data_dir, t->kind)};
}

struct io_watch *
store_thread_watch(struct store_thread *t)
{
    return &t->watch;
}
