/* The thread that runs the keeper of a data directory's archives. It shares nothing with
 * the core but two mailboxes, and sleeps until the first job. */
#ifndef HF_ARCHIVE_DISK_THREAD_H
#define HF_ARCHIVE_DISK_THREAD_H

#include "archive/job.h"

struct archive_thread;

/* Borrows data_dir. wakeup_cb is called on that thread when jobs have come back. ST_NOMEM:
 * there is no thread to be had. */
enum status archive_thread_open(const char *data_dir,
                                void (*wakeup_cb)(void *ctx),
                                void *ctx,
                                struct archive_thread **ret_thread) MUST_USE;
/* Waits for the jobs that were posted, but for a sync. NULL is fine. */
void archive_thread_close(struct archive_thread *t);
struct archive_worker archive_thread_worker(struct archive_thread *t);

#endif
