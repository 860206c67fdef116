/* Runs one segment store of a data directory on its own thread. That thread shares only
 * two mailboxes and an io_watch with the core thread, and sleeps until the first job arrives. */
#ifndef HF_STORE_DISK_THREAD_H
#define HF_STORE_DISK_THREAD_H

#include "store/job.h"

struct store_thread;

/* Starts the thread. Borrows data_dir until the thread is closed. wakeup_cb is called
 * on the store's thread when completed jobs are available. Returns ST_NOMEM if the
 * thread or its eventfd cannot be created. */
enum status store_thread_open(const char *data_dir,
                              enum store_kind kind,
                              void (*wakeup_cb)(void *ctx),
                              void *ctx,
                              struct store_thread **ret_thread) MUST_USE;
/* Waits for all posted jobs except a pending STORE_JOB_SYNC, stops
 * the thread and frees t, which may be NULL. */
void store_thread_close(struct store_thread *t);

/* Returns the interface through which the core thread exchanges jobs with t. */
struct store_worker store_thread_worker(struct store_thread *t);

/* Returns the watch that times the store's file operations. */
struct io_watch *store_thread_watch(struct store_thread *t);

#endif
