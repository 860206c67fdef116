/* Frames about archives between nodes. The bytes are in man/holdfast-files.5. Pure; every
 * byte may come from an enemy. */
#ifndef HF_ARCHIVE_FRAME_H
#define HF_ARCHIVE_FRAME_H

#include "archive/job.h"

#define ARCHIVE_FRAME       69 /* one of the cluster's user kinds */
#define ARCHIVE_CHUNK_BYTES LIMIT_SNAPSHOT_CHUNK

enum archive_frame_type {
    ARCHIVE_FRAME_REPORT = 1,
    ARCHIVE_FRAME_WANT = 2,  /* a piece of the segment of that size and checksum */
    ARCHIVE_FRAME_CHUNK = 3, /* the answers to it */
    ARCHIVE_FRAME_NONE = 4,
    ARCHIVE_FRAME_WANT_ANY = 5, /* as WANT, of a copy that need not be whole */
};

struct archive_frame {
    enum archive_frame_type type;
    struct archive_report report;  /* REPORT has this alone */
    struct listed_segment segment; /* without its time */
    uint32_t offset;               /* below its size */
    struct slice chunk;            /* PIECE: borrowed; not empty, within the segment */
};

struct blob *archive_frame_encode(const struct archive_frame *frame);
/* ST_INVALID: it is not exactly one frame. */
enum status archive_frame_decode(struct slice body,
                                 struct archive_frame *ret_frame) MUST_USE;

#endif
