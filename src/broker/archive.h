/* Defines how the leader uses topic archives, which store a topic's past messages in
 * segment files (queue/topic.h). The broker does no I/O, so it only requests reads and
 * decides which segments to drop. Its caller owns the files. Core thread only. */
#ifndef HF_BROKER_ARCHIVE_H
#define HF_BROKER_ARCHIVE_H

#include "base/blob.h"

#define ARCHIVE_READS      8 /* The maximum number of concurrent reads. */
/* The maximum size of one read, unless a single message is larger. */
#define ARCHIVE_READ_BYTES (256u << 10)

struct broker;

/* A request for committed bytes of one segment. The range starts at a message boundary
 * and may end inside a message. */
struct archive_read {
    uint64_t id;
    uint32_t topic; /* The queue id of the topic. */
    /* Identifies the segment by the byte position in the topic's archive at which it
     * starts. */
    uint64_t segment;
    uint32_t offset;
    uint32_t size_bytes;
    /* If set, the previous read returned corrupt data, so the file must be verified
     * first. */
    bool is_suspect;
};

/* Stores the next archive read that the broker needs in ret_read, or returns false if
 * there is none. Call it at the end of an iteration, and complete each read once with
 * broker_archive_was_read(). */
bool broker_take_archive_read(struct broker *b, struct archive_read *ret_read);
/* Completes the archive read with this id, and takes ownership of `bytes`, which must
 * have the requested size. Pass NULL if this node does not have the data now. The
 * broker then retries later.
 *
 * This function may be called at any time, even for a read of an earlier leader epoch
 * or during a leadership transfer. The broker uses the data no earlier than the next
 * broker_tick(). */
void broker_archive_was_read(struct broker *b, uint64_t id, struct blob *bytes);

/* Frees disk space by dropping the oldest archive segments across all topics. Stops
 * once it has dropped at least size_bytes bytes or 256 segments, or if no segment is
 * left. Returns the number of bytes dropped. Leader only. */
uint64_t broker_trim_archives(struct broker *b, uint64_t size_bytes);
/* Drops the oldest count segments of a topic at an operator's request. The topic must
 * have at least that many. Leader only. */
void broker_drop_segments(struct broker *b, uint32_t topic, uint32_t count);

#endif
