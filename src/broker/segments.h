/* Defines how the leader reads segment files. The broker does no I/O, so it only
 * requests reads. Its caller owns the files and completes the reads. Core thread
 * only. */
#ifndef HF_BROKER_SEGMENTS_H
#define HF_BROKER_SEGMENTS_H

#include "base/blob.h"

#define SEGMENT_READS 64 /* The maximum number of concurrent reads. */

struct broker;

enum store_kind {
    STORE_ARCHIVE, /* The past messages of topics (queue/topic/topic.h). */
    STORE_BACKLOG, /* The paged-out messages of queues (queue/backlog/backlog.h). */
    STORE_KINDS
};

/* A request for committed bytes of one segment. The range may end inside a message. */
struct segment_read {
    uint64_t id;
    enum store_kind store;
    uint64_t queue; /* The number of the topic or queue. */
    /* The id of a backlog segment, or the byte position in the topic's archive at which
     * an archive segment starts. */
    uint64_t segment;
    uint32_t offset;
    uint32_t size_bytes;
    /* If set, the previous read returned corrupt data, so the file must be verified and
     * repaired first. */
    bool is_suspect;
};

/* Stores the next read that the broker needs in ret_read, or returns false if there is
 * none. Call it at the end of an iteration, and complete each read exactly once with
 * broker_segment_was_read(). */
bool broker_take_segment_read(struct broker *b, struct segment_read *ret_read);

/* Completes the read with this id, and takes ownership of `bytes`, which must have the
 * requested size. Pass NULL if this node does not have the data now. The broker then
 * retries later.
 *
 * This function may be called at any time, even for a read of an earlier leader epoch
 * or during a leadership transfer. The broker uses the data no earlier than the next
 * broker_tick(). */
void broker_segment_was_read(struct broker *b, uint64_t id, struct blob *bytes);

#endif
