/* The image's format, as snapshot_write.c writes and snapshot_read.c reads it. For src/queue
 * alone; the byte tables are in man/holdfast-files.5. */
#ifndef HF_QUEUE_SNAPSHOT_FORMAT_H
#define HF_QUEUE_SNAPSHOT_FORMAT_H

#include "base/limits.h"

#include <stdint.h>

#define IMAGE_MAGIC       "HFQSTATE"
#define IMAGE_MAGIC_BYTES 8

#define IMAGE_HEADER_BYTES       48
#define IMAGE_FRAME_HEAD_BYTES   5 /* u8 type, u32 size of what follows */
#define IMAGE_MESSAGE_HEAD_BYTES 80
#define IMAGE_FRAME_BYTES_MAX    (LIMIT_ENTRY_BYTES + 1024)

/* Frames appear in this order: access keys; each queue with its previous logins, tasks,
 * sessions and statistics; all messages in any order, mixed with dedupids; the trailer.
 * A message's history and delivery information follow the message. */
enum image_frame {
    IMAGE_QUEUE = 1,
    IMAGE_SESSION = 2,
    IMAGE_HISTORY = 3,
    IMAGE_MESSAGE = 4,
    IMAGE_TRAILER = 5,
    IMAGE_TRAIL = 7,
    IMAGE_KEPT_LOGIN = 8,
    IMAGE_GIVEN = 9,
    IMAGE_ACCESS = 10,
    IMAGE_DEDUP = 11,
    IMAGE_RUN = 12,
    IMAGE_TOPIC = 13, /* these three right after their queue */
    IMAGE_SEGMENT = 14,
    IMAGE_SUBSCRIPTION = 15,
    IMAGE_COPY = 16,    /* a message whose fields and blob an earlier one has */
    IMAGE_EVENT = 18,   /* after the access keys */
    IMAGE_NOTICED = 19, /* after the kept logins */
};

struct image_counts {
    uint64_t queues;
    uint64_t sessions;
    uint64_t blocks;
    uint64_t messages;
};

#endif
