/* Defines the snapshot format for snapshot_write.c and snapshot_read.c. Internal to
 * src/queue. man/holdfast-files.5 has the byte tables. */
#ifndef HF_QUEUE_SNAPSHOT_FORMAT_H
#define HF_QUEUE_SNAPSHOT_FORMAT_H

#include "base/limits.h"
#include "queue/message/message_fields.h"

#include <stdint.h>

#define SNAPSHOT_MAGIC       "HFQSTATE"
#define SNAPSHOT_MAGIC_BYTES 8

#define SNAPSHOT_HEADER_BYTES         48
/* The size of a frame's header, which is a u8 type and the u32 size of the contents. */
#define SNAPSHOT_FRAME_HEADER_BYTES   5
#define SNAPSHOT_MESSAGE_HEADER_BYTES 80
#define SNAPSHOT_FRAME_BYTES_MAX      (LIMIT_ENTRY_BYTES + 1024)

/* The types of the frames that make up a snapshot. Frames appear in this order:
 *
 * 1. The access keys and the policies.
 * 2. All other objects in any order, except that a queue precedes its objects and a session
 *    precedes its messages. The frames with a queue's own fields (queue/snapshot/snapshot_write.h)
 *    directly follow that queue. A message's history and delivery details follow that message.
 * 3. The trailer. */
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
    /* TOPIC and SEGMENT frames directly follow the frame of their topic. */
    SNAPSHOT_TOPIC = 13,
    SNAPSHOT_SEGMENT = 14,
    SNAPSHOT_SUBSCRIPTION = 15,
    /* A subscription's copy of a topic message, which shares its blob with a
     * copy earlier in the snapshot. */
    SNAPSHOT_COPY = 16,
    /* An audit event or a notification. Those of one series are in order. */
    SNAPSHOT_EVENT = 18,
    /* What the notifications about a queue have already reported (struct notified).
     * This frame follows the queue's previous credentials. */
    SNAPSHOT_NOTIFIED = 19,
    SNAPSHOT_BACKLOG = 20, /* The manifest entry of one backlog segment. */
    /* A producer with its in-flight window. */
    SNAPSHOT_PRODUCER = 21,
    /* Contains the number that the next access key to be created will get. This frame
     * precedes the access keys, and is omitted if no access key has ever existed. */
    SNAPSHOT_NEXT_KEY = 22,
    SNAPSHOT_DEDICATED = 24,   /* Marks the preceding queue as a dedicated queue. */
    SNAPSHOT_DAILY_TASKS = 25, /* The daily counts of the preceding queue's tasks. */
    SNAPSHOT_METADATA = 26,    /* The tags and stored attributes of the preceding queue. */
    SNAPSHOT_JOB = 29,         /* An entry of the index of job ids. */
    SNAPSHOT_FENCE = 30,       /* The fence of the preceding queue. */
    SNAPSHOT_TIME_OFFSET = 31, /* Contains state.time_offset, and is omitted if that is 0. */
    SNAPSHOT_SCHEDULE = 32,    /* A schedule of any earlier queue. */
    SNAPSHOT_OUTCOMES = 40,    /* A chunk of outcomes. Those of one queue are in order. */
    SNAPSHOT_HORIZON = 41,     /* Contains state.outcomes.horizon_ms, unless that is 0. */
    SNAPSHOT_BACKUP = 42,      /* Contains state.backup, unless that is 0. */
    SNAPSHOT_REVOKED = 43,     /* Contains the ring state.revoked, unless that is empty. */
    SNAPSHOT_POLICY = 44,
    /* Contains the number of the next bin. It precedes the bins, and is omitted if there never was one. */
    SNAPSHOT_NEXT_BIN = 45,
    SNAPSHOT_BIN = 46,          /* A bin of the trash, in place of SNAPSHOT_QUEUE. */
    SNAPSHOT_EXTREMES = 50,     /* The extremes of the preceding queue (queue/stats_extremes.h). */
    SNAPSHOT_WITHDRAWN = 55,    /* A withdrawn job of the preceding queue. */
    SNAPSHOT_TRASH_STATUS = 56, /* Contains state.trash.status, unless that is 0. */
};

/* The tables that a SNAPSHOT_HISTORY frame can contain. */
enum snapshot_table { SNAPSHOT_STATS, SNAPSHOT_USAGE, SNAPSHOT_WIDE_STATS };

struct snapshot_counts {
    uint64_t queues;
    uint64_t sessions;
    uint64_t blocks;
    uint64_t messages;
};

/* Copies the fields that describe a message's blob, which a SNAPSHOT_COPY frame omits. */
static inline void
snapshot_set_blob_fields(struct message_fields *to, const struct message_fields *from)
{
    to->body_size = from->body_size;
    to->body_crc = from->body_crc;
    to->key_size = from->key_size;
    to->attributes_size = from->attributes_size;
    to->attributes_kind = from->attributes_kind;
    to->job_size = from->job_size;
    to->envelope_size = from->envelope_size;
}

#endif
