/* Encodes and decodes the frames between the segment stores of different nodes, without
 * side effects. All input is untrusted. man/holdfast-files.5 has the byte tables. */
#ifndef HF_STORE_FRAME_H
#define HF_STORE_FRAME_H

#include "store/job.h"

/* The frame kinds that distinguish each store's frames from other traffic between nodes.
 * They are above CLUSTER_FRAME_USER. */
#define ARCHIVE_FRAME           69
#define BACKLOG_FRAME           72
#define STORE_CHUNK_BYTES       LIMIT_SNAPSHOT_CHUNK
/* The most requests that a standby sends ahead of the replies. */
#define STORE_PREFETCH_REQUESTS 256

enum store_frame_type {
    STORE_FRAME_REPORT = 1,
    /* Requests a chunk of the segment with this size and checksum. */
    STORE_FRAME_WANT = 2,
    /* The replies to a chunk request. CHUNK carries the data, and NONE means that the
     * peer has no intact copy. */
    STORE_FRAME_CHUNK = 3,
    STORE_FRAME_NONE = 4,
    /* Requests a chunk of whatever copy of the segment the peer has, even if that copy
     * is incomplete or corrupt. */
    STORE_FRAME_WANT_ANY = 5,
    /* The peer has neither a file nor a manifest entry for the requested backlog
     * segment. It sends this reply instead of NONE or NO_COPY. If the segment existed
     * at or before the log index in the frame, a committed record has removed it. */
    STORE_FRAME_GONE = 6,
    /* The negative reply to WANT_ANY. It differs from NONE, so that a late reply to a WANT
     * cannot hide a partial copy. */
    STORE_FRAME_NO_COPY = 7,
};

struct store_frame {
    enum store_frame_type type;
    /* The status of the sender's store. A STORE_FRAME_REPORT frame uses only this
     * field. */
    struct store_report report;
    /* The manifest entry of the segment that is requested or sent. Its times are not
     * transmitted. */
    struct listed_segment segment;
    uint32_t offset; /* The chunk's offset, which is below the segment's size. */
    /* For STORE_FRAME_CHUNK: the borrowed data, which is nonempty and within the
     * segment. */
    struct slice chunk;
    /* For STORE_FRAME_GONE: a log index that the sender has applied. The receiver uses
     * it to tell whether the segment was removed or the sender is only lagging. */
    uint64_t index;
};

/* Returns the encoded frame body, which the caller owns. */
struct blob *store_frame_encode(const struct store_frame *frame);
/* Decodes a frame. ret_frame->chunk points into `body`. Returns ST_INVALID
 * unless `body` is exactly one valid frame. */
enum status store_frame_decode(struct slice body, struct store_frame *ret_frame) MUST_USE;

#endif
