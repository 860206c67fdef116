/* Encodes and decodes stored messages, which are the contents of a backlog segment's file
 * (queue/backlog/backlog.h). A file contains stored messages and nothing else.
 *
 *   offset size
 *   0      4    size of the stored message, including this header
 *   4      4    byte offset of the stored message in the file
 *   8      4    number of the message in the segment, counted from 0
 *   12     4    CRC-32C of the segment id and of all bytes except this field and the body
 *   16     2    size of the history, or 0
 *   18     1    size of the delivery details, or 0
 *   19     ...  history, delivery details and message, encoded as in a snapshot
 *
 * The body has its own checksum, so a message with a corrupt body can still be identified.
 * The header's checksum ties a message to its place in one segment, so a reader can trust a
 * single message without verifying the whole file.
 *
 * Every node must write the same bytes, and a file states no format version. A later version can
 * therefore add only what is absent while unused: a row in LATE_FIELDS, or a field at the end of the
 * delivery details. */
#ifndef HF_QUEUE_STORED_MESSAGE_H
#define HF_QUEUE_STORED_MESSAGE_H

#include "queue/state.h"

#define STORED_HEADER_BYTES 19

/* A decoded stored message. All slices borrow from the decoder's input. */
struct stored_message {
    struct slice encoded; /* The entire stored message. */
    uint64_t queue;       /* The queue number. */
    uint32_t offset;
    uint32_t number;
    /* The message's id, fields, state, order, times and delivery details. Its pointers are
     * NULL, so use stored_message_load() to get a message that other functions accept. */
    struct message message;
    struct slice body;
    struct slice key;
    struct slice attributes;
    struct slice job;
    struct slice envelope;
    struct slice history; /* The encoded history, or an empty slice. */
};

/* Returns an upper bound on the bytes that m occupies as a stored message. The bound is
 * at most a few dozen bytes too high for a message without a history. */
size_t stored_message_size(const struct message *m);

/* Appends m, a durable waiting message or dead letter, as the message with this number and
 * file offset in the given segment. Returns the offset in `out` at which the body starts. */
size_t stored_message_put(
    struct bytes *out, const struct message *m, uint64_t segment, uint32_t offset, uint32_t number);

/* Decodes the stored message at the start of *bytes, which come from the given segment, and
 * advances *bytes past it. Does not verify the body, so use stored_message_is_intact(). The
 * caller should also compare ret_stored->offset with the offset that it read. Any thread.
 *
 * Returns ST_AGAIN if the message is incomplete. If at least 4 bytes are present, they are then
 * its size, which is within the format's limit. Returns ST_CORRUPT if anything except the body
 * is corrupt. On failure, *bytes is unchanged. */
enum status stored_message_next(struct slice *bytes,
                                uint64_t segment,
                                struct stored_message *ret_stored) MUST_USE;

/* Decodes `encoded`, which must be exactly one stored message, like stored_message_next(). Also
 * accepts a message that is too large to be paged out. Returns ST_CORRUPT on failure. */
enum status stored_message_decode(struct slice encoded,
                                  uint64_t segment,
                                  struct stored_message *ret_stored) MUST_USE;

/* Returns true if the body matches its CRC-32C. Any thread. */
bool stored_message_is_intact(const struct stored_message *stored);

/* The messages that have left a segment: those with a number below `front`, and those whose bit is
 * set in `gone`, which is the bitmap of struct backlog_segment. */
struct departed_messages {
    uint32_t front;
    struct slice gone;
};

/* Overwrites each departed message in `data` with a blank, which is an intact stored message of the
 * same size, id and sort order that has only filler as its contents. `data` must start with a message
 * of the given segment. Its CRC-32C does not change, so the file still matches its manifest entry.
 *
 * Returns the total size of the complete messages in `data`, and leaves the rest unchanged. Returns 0
 * if a header is corrupt. Any thread. */
size_t stored_messages_blank(uint8_t *data,
                             size_t size,
                             uint64_t segment,
                             struct departed_messages departed) MUST_USE;

/* Returns a copy of a stored message of q as a struct message with its body and history, for
 * inspection. The copy is in none of the queue's indexes. The caller must free it with
 * stored_message_unload() and must not pass it to a state operation. Core thread only. */
struct message *
stored_message_load(struct state *s, struct queue *q, const struct stored_message *stored);

/* Frees a message from stored_message_load(). m may be NULL. */
void stored_message_unload(struct state *s, struct message *m);

#endif
