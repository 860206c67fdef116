/* Encodes and decodes the archive frames between nodes, without side effects. All input
 * is untrusted. man/holdfast-files.5 has the byte tables. */
#ifndef HF_ARCHIVE_FRAME_H
#define HF_ARCHIVE_FRAME_H

#include "archive/job.h"

/* The frame kind that distinguishes archive frames from other traffic between nodes. It
 * is above CLUSTER_FRAME_USER. */
#define ARCHIVE_FRAME       69
#define ARCHIVE_CHUNK_BYTES LIMIT_SNAPSHOT_CHUNK

enum archive_frame_type {
    ARCHIVE_FRAME_REPORT = 1,
    /* Requests a chunk of the segment with this size and checksum. */
    ARCHIVE_FRAME_WANT = 2,
    /* The replies to a chunk request. CHUNK carries the data, and NONE means that the
     * peer cannot supply it. */
    ARCHIVE_FRAME_CHUNK = 3,
    ARCHIVE_FRAME_NONE = 4,
    /* Requests a chunk of whatever copy of the segment the peer has, even if that copy
     * is incomplete or corrupt. */
    ARCHIVE_FRAME_WANT_ANY = 5,
};

struct archive_frame {
    enum archive_frame_type type;
    /* The sender's archive status. An ARCHIVE_FRAME_REPORT frame uses only this
     * field. */
    struct archive_report report;
    /* The manifest entry of the segment that is requested or sent. Its last_ms is not
     * transmitted. */
    struct listed_segment segment;
    uint32_t offset; /* The chunk's offset, which is below the segment's size. */
    /* For ARCHIVE_FRAME_CHUNK: the borrowed data, which is nonempty and within the
     * segment. */
    struct slice chunk;
};

/* Returns the encoded frame body, which the caller owns. */
struct blob *archive_frame_encode(const struct archive_frame *frame);
/* Decodes an archive frame. ret_frame->chunk points into `body`. Returns ST_INVALID
 * unless `body` is exactly one valid frame. */
enum status archive_frame_decode(struct slice body,
                                 struct archive_frame *ret_frame) MUST_USE;

#endif
