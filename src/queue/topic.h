/* Topics: a name that publishers send to, and the catalogue of its archive.
 *
 * A topic is a struct queue that holds no message: it has a queue's name, logins,
 * settings and dedupids. A publish to it is one PUBLISH record, and every node gives the
 * message to each subscription that is not behind and whose filter lets it pass.
 *
 * The archive is a stream of bytes: those PUBLISH records exactly as they stand in the
 * log, one after the other. A position counts these bytes since the topic was made. The
 * stream is cut into segments, at ARCHIVE_SEGMENT_BYTES and at each full hour.
 *
 * The state has the catalogue, and not the bytes. So every node knows the size and the
 * checksum of each file that it should have, and each record says where it belongs.
 * Whole segments leave the catalogue, the oldest first, by a record of the leader. */
#ifndef HF_QUEUE_TOPIC_H
#define HF_QUEUE_TOPIC_H

#include "queue/state.h"

#define ARCHIVE_SEGMENT_BYTES (16u << 20) /* the last message may go beyond */

struct archive_segment {
    struct cursor start; /* its position is its name */
    uint64_t first_ms;   /* when its first and its last message were accepted */
    uint64_t last_ms;
    uint32_t
        count; /* of messages, at least one; their sequence numbers follow by one */
    uint32_t size_bytes;
    uint32_t crc; /* CRC-32C of all its bytes */
};

struct topic {
    struct list subscriptions; /* struct subscription, in no order */
    uint32_t subscription_count;
    struct cursor end; /* where the next message goes */
    uint64_t last_ms;  /* when the last one was accepted: times never fall */
    uint64_t since_ms; /* all that was accepted from then on is in the archive */
    /* The catalogue is segments[first] to segments[count - 1], without gaps. Before
     * first: those that a leader has dropped in entries that are not yet committed. */
    struct archive_segment *segments;
    uint32_t first;
    uint32_t count;
    uint32_t capacity;
};

/* Look-ups; a segment is borrowed until the next verb on its topic. */

/* The segment that has the byte at this position, or NULL. */
const struct archive_segment *topic_segment_at(const struct topic *t,
                                               uint64_t position);
/* The start of the first segment with a message accepted at that time or later; t->end
 * when there is none. With 0: where the archive begins. */
struct cursor topic_seek(const struct topic *t, uint64_t from_ms);
uint64_t topic_archive_bytes(const struct topic *t);
/* Where the next message goes when it is accepted at that time. */
struct archive_location topic_next_location(const struct queue *q,
                                            uint64_t received_ms);

/* Takes the next message from bytes of an archive; ret_publish borrows from them.
 * ST_AGAIN: they end before it does. ST_CORRUPT: it is none, or its head is damaged;
 * for the body ask record_publish_is_intact(). A failure leaves bytes as they are. Any
 * thread. */
enum status topic_read_message(struct slice *bytes,
                               struct record_publish *ret_publish) MUST_USE;

struct archived_record {
    uint32_t topic;
    struct archive_location location;
    struct slice encoded; /* borrowed from the entry */
};

/* Instead of entry_next(), for an entry that a state has taken: the next record that goes
 * into an archive; false: there is none. It decodes no more than it must. Any thread. */
bool entry_next_archived(struct entry_reader *r, struct archived_record *ret_record);

/* --- Verbs --- */

/* A queue that has just been made becomes a topic. */
void topic_create(struct state *s, struct queue *q);
/* publish->encoded must be set. waits_cb: is told of each copy; or NULL. */
void topic_publish(struct state *s,
                   struct queue *q,
                   const struct record_publish *publish,
                   void (*waits_cb)(void *ctx, struct message *m),
                   void *ctx);
/* The oldest so many segments leave the catalogue. */
void topic_trim(struct state *s, struct queue *q, uint32_t count);

/* --- For src/queue alone; the bytes are in man/holdfast-files.5 --- */

/* The body of the message that was just archived is damaged (queue/salvage.h): the
 * catalogue gets the checksum of what was published. */
void topic_record_damage(struct topic *t, const struct record_publish *publish);
struct undo_record;
void topic_forget(const struct undo_record *undo);
void topic_undo(const struct undo_record *undo);
void snapshot_topic_put(struct bytes *out, const struct topic *t);
void snapshot_segment_put(struct bytes *out, const struct archive_segment *segment);
/* Both are of the queue that was read last, which may be NULL. */
enum status
snapshot_topic_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;
enum status snapshot_segment_get(struct queue *q, struct reader *r) MUST_USE;
uint64_t digest_topic(uint64_t h, const struct topic *t);

#endif
