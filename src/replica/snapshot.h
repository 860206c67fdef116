/* Imaging: a replica's part in snapshots: when one is wanted, the image that is being
 * taken while the state goes on, and the image that a state is made of. */
#ifndef HF_REPLICA_SNAPSHOT_H
#define HF_REPLICA_SNAPSHOT_H

#include "queue/format_version.h"
#include "queue/snapshot_write.h"
#include "raft/rlog.h"

struct snapshotter {
    struct snapshot *snapshot; /* being taken, or NULL */
    uint64_t min_bytes;        /* of log since the last snapshot */
    uint64_t index;            /* of the image */
    uint64_t bytes;            /* of the image, or of the last one */
    uint64_t snapshots_total;  /* encoded whole */
    bool is_wanted;            /* waits until the state is what is committed */

    struct snapshot_loader *loader; /* a snapshot that is being loaded, or NULL */
    uint64_t load_index;
    uint64_t load_offset;
    char needs[FORMAT_VERSION_TEXT_BYTES]; /* after ST_VERSION: to read it */
};

/* min_bytes 0: the default of 64 MiB. */
void snapshotter_init(struct snapshotter *m, uint64_t min_bytes);
/* The log has grown by more than max(min_bytes, the last image). */
bool snapshotter_is_due(const struct snapshotter *m, const struct rlog *rlog);
/* state is at the log's last applied entry (asserted). False: not now. */
bool snapshotter_begin(struct snapshotter *m, struct rlog *rlog, struct state *state);
/* A bounded step; true when the image was handed to the log whole. */
bool snapshotter_step(struct snapshotter *m, struct rlog *rlog, bool may_finish);
void snapshotter_cancel(struct snapshotter *m, struct rlog *rlog);
/* From restore_cb on: a new state out of the newest snapshot, at index, piece by piece.
 * Ends in anything but ST_AGAIN; one that was begun before is forgotten. */
void snapshotter_begin_load(struct snapshotter *m, struct rlog *rlog, uint64_t index);
enum status snapshotter_load_step(struct snapshotter *m,
                                  struct rlog *rlog,
                                  struct state **ret_state) MUST_USE;
void snapshotter_cancel_load(struct snapshotter *m);

#endif
