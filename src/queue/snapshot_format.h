/* The image's format, as snapshot_write.c writes and snapshot_read.c reads it. For src/queue
 * alone; the byte tables are in man/holdfast-files.5. */
#ifndef HF_QUEUE_SNAPSHOT_FORMAT_H
#define HF_QUEUE_SNAPSHOT_FORMAT_H

#include "base/limits.h"

#include <stdint.h>

#define SNAPSHOT_MAGIC       "HFQSTATE"
#define SNAPSHOT_MAGIC_BYTES 8

#define SNAPSHOT_HEADER_BYTES         48
#define SNAPSHOT_FRAME_HEADER_BYTES   5 /* u8 type, u32 size of what follows */
#define SNAPSHOT_MESSAGE_HEADER_BYTES 80
#define SNAPSHOT_FRAME_BYTES_MAX      (LIMIT_ENTRY_BYTES + 1024)

/* Frames appear in this order: access keys; each queue with its previous logins, tasks,
 * sessions and statistics; all messages in any order, mixed with dedupids; the trailer.
 * A message's history and delivery information follow the message. */
enum snapshot_frame {
    SNAPSHOT_QUEUE = 1,
    SNAPSHOT_SESSION = 2,
    SNAPSHOT_HISTORY = 3,
    SNAPSHOT_MESSAGE = 4,
    SNAPSHOT_TRAILER = 5,
    SNAPSHOT_MSG_HISTORY = 7,
    SNAPSHOT_PREVIOUS_LOGIN = 8,
    SNAPSHOT_DELIVERY = 9,
    SNAPSHOT_ACCESS = 10,
    SNAPSHOT_DEDUP = 11,
    SNAPSHOT_TASK = 12,
    SNAPSHOT_TOPIC = 13, /* these three right after their queue */
    SNAPSHOT_SEGMENT = 14,
    SNAPSHOT_SUBSCRIPTION = 15,
    SNAPSHOT_COPY = 16,     /* a message whose fields and blob an earlier one has */
    SNAPSHOT_EVENT = 18,    /* after the access keys */
    SNAPSHOT_NOTIFIED = 19, /* after the kept logins */
};

struct snapshot_counts {
    uint64_t queues;
    uint64_t sessions;
    uint64_t blocks;
    uint64_t messages;
};

#endif
