/* Keeper: makes a node's archive files what the committed catalogue (queue/topic.h) says.
 *
 * It writes the messages of committed entries where their records say, compares files
 * with the catalogue, fetches from the other nodes what is missing, and removes what has
 * been dropped. It keeps nothing on the disk but the segments: after a crash the snapshot
 * has the catalogue, and the log has every byte that was not synced.
 *
 *              there is a doubt            the checksum is wrong
 *      WHOLE -------------------> SUSPECT -----------------------> MISSING
 *        ^                           |                              |   | all copies
 *        +----- it is right ---------+                              |   v lack a part
 *        +----- it is fetched, or an operator has put it back ------+- LOST
 *
 * A file that is too short, or was removed for room, is MISSING at once. A segment is
 * written to in every state.
 *
 * Invariants:
 *  K1 A byte is read for the broker only if this process has written it, or has compared
 *     its segment with the catalogue. A LOST segment is read as it is: nothing better
 *     exists, and each message has checksums of its own.
 *  K2 A sync is answered when all that the log gave before is durable, or dropped from
 *     the catalogue, or given up for room.
 *  K3 Bytes that are in a file already are not written again.
 *
 * Pure: time comes with the calls, and files are behind archive/files.h. One thread. */
#ifndef HF_ARCHIVE_STORE_H
#define HF_ARCHIVE_STORE_H

#include "archive/job.h"

struct archive_store;

struct archive_store_callbacks {
    void (*return_cb)(void *ctx, struct archive_job *job); /* for the core; takes it */
    /* Something worth a line in the log. */
    void (*event_cb)(void *ctx, const char *event, const char *fields);
    void *ctx;
};

/* Lists the files, and reads none. */
struct archive_store *
archive_store_new(const struct archive_files *files,
                  const struct archive_store_callbacks *callbacks);
void archive_store_free(struct archive_store *k); /* NULL is fine */

/* Takes the job. now_ms is monotonic, and not 0. */
void
archive_store_handle(struct archive_store *k, struct archive_job *job, uint64_t now_ms);
/* A step of its own work, a few files at most. Gives the time of the next one, unless a
 * job comes first; UINT64_MAX: there is none. */
uint64_t archive_store_step(struct archive_store *k, uint64_t now_ms);

#endif
