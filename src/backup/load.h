/* Backup: what its files share: a backup as a state. For src/backup/verify*.c alone. */
#ifndef HF_BACKUP_LOAD_H
#define HF_BACKUP_LOAD_H

#include "backup/format.h"
#include "backup/verify.h"
#include "base/exit_code.h"
#include "queue/snapshot_write.h"

#include <stdio.h>

struct loaded_backup {
    struct backup_info info;
    struct backup_counts counts;
    struct state *state;
    uint64_t file_bytes;
    FILE *file; /* stays open: a restore gives up root before it copies segments */
    struct bytes carried; /* where in it they are (segments.c) */
};

/* Over all queues. */
struct backup_totals {
    uint64_t messages;
    uint64_t held;
    uint64_t dead;
    uint64_t saved_sessions;
};

static inline const char *
backup_name(const struct backup_options *o)
{
    return o->name != NULL ? o->name : o->file;
}

/* Says why on stderr and, with --json, as the document; returns code. */
int backup_fail(const struct backup_options *o, int code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* 0 with a checked state in ret_loaded, which is the caller's to unload; or what to exit
 * with: it was said. */
int backup_load(const struct backup_options *o, struct loaded_backup *ret_loaded);
void backup_unload(struct loaded_backup *l);
/* Takes out all queues but the one that was asked for, and the access keys, which are the
 * cluster's. A subscription keeps its topic and its dead letters. As above. */
int backup_keep_queue(const struct backup_options *o, struct loaded_backup *l);
/* The state's image, piece by piece, until put says something else than 0. */
int backup_each_chunk(struct state *s,
                      int (*put)(void *ctx, struct slice chunk),
                      void *ctx);
/* What is in it, as the document. origin may be NULL. */
void backup_print_json(const struct backup_options *o,
                       const struct loaded_backup *l,
                       const char *origin);
struct backup_totals backup_count(const struct state *s);
void backup_hex(const uint8_t *bytes, size_t size, char *out);

/* segments.c. Reads what follows the backup's end; 0, or as above. */
int backup_read_segments(const struct backup_options *o, struct loaded_backup *l);
/* How much of a topic's archive a restore would have. */
uint64_t backup_archive_bytes(const struct loaded_backup *l, const struct queue *q);
/* Writes those files into the data directory, and takes the rest out of the catalogues. */
int backup_restore_segments(const struct backup_options *o, struct loaded_backup *l);

#endif
