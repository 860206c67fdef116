/* Runs the archive store of a data directory on its own thread. That thread shares only
 * two mailboxes with the core thread, and sleeps until the first job arrives. */
#ifndef HF_ARCHIVE_DISK_THREAD_H
#define HF_ARCHIVE_DISK_THREAD_H

#include "archive/job.h"

struct archive_thread;

/* Starts the thread. Borrows data_dir until the thread is closed. wakeup_cb is called
 * on the archive thread when completed jobs are available. Returns ST_NOMEM if the
 * thread or its eventfd cannot be created. */
enum status archive_thread_open(const char *data_dir,
                                void (*wakeup_cb)(void *ctx),
                                void *ctx,
                                struct archive_thread **ret_thread) MUST_USE;
/* Waits for all posted jobs except a pending sync, stops the thread and frees t, which
 * may be NULL. */
void archive_thread_close(struct archive_thread *t);

/* Returns the interface through which the core thread exchanges jobs with t. */
struct archive_worker archive_thread_worker(struct archive_thread *t);

#endif
