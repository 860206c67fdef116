/* The archives, as the leader uses them: it asks for bytes, and decides what is dropped.
 * The files are the caller's; queue/topic.h says what is in them. Core thread. */
#ifndef HF_BROKER_ARCHIVE_H
#define HF_BROKER_ARCHIVE_H

#include "base/blob.h"

#define ARCHIVE_READS      8            /* at once at most */
#define ARCHIVE_READ_BYTES (256u << 10) /* more only for one message that is longer */

struct broker;

/* Bytes of one segment, all of committed entries. They begin with a message, and may end
 * inside one. */
struct archive_read {
    uint64_t id;
    uint32_t topic;   /* its number */
    uint64_t segment; /* the position of its start */
    uint32_t offset;
    uint32_t size_bytes;
    bool is_suspect; /* what was given for it last time was damaged: check the file */
};

/* The next read to be done, at the end of a turn; false: none. Each is answered once. */
bool broker_take_archive_read(struct broker *b, struct archive_read *ret_read);
/* Takes the bytes, all that were asked for. NULL: this node does not have them now, and
 * the broker asks again in a while. May be called at any time, also for a read of an
 * earlier term or in a hand-over: nothing is decided before the next broker_tick(). */
void broker_archive_was_read(struct broker *b, uint64_t id, struct blob *bytes);

/* The disks are filling up: drops the oldest segments of all topics, at least so many
 * bytes if there are as many, but 256 segments at most. Gives how many bytes it were. For
 * a broker that leads. */
uint64_t broker_trim_archives(struct broker *b, uint64_t size_bytes);
/* An operator gives up the oldest so many segments of the topic of that number, which has
 * them. For a broker that leads. */
void broker_drop_segments(struct broker *b, uint32_t topic, uint32_t count);

#endif
