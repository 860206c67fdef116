/* Implements topics and the manifests of their archives.
 *
 * A topic is a struct queue without messages. It has a queue's name, credentials,
 * settings and deduplication ids. A publish to a topic is one PUBLISH record. Every
 * node copies the message to the queue of each subscription that is live and has no filter
 * (queue/topic/subscription.h). Only the leader evaluates filters. If any filter matches, a MATCHES
 * record directly before the PUBLISH record lists the subscriptions with such a filter.
 *
 * The archive is a byte stream that consists of those PUBLISH records, exactly as they
 * appear in the log. A position is a byte offset in that stream. The stream is stored
 * in segments of one file each. A new segment starts when the last one reaches
 * ARCHIVE_SEGMENT_BYTES, and at each full hour. Each record contains its own location
 * in the archive.
 *
 * The manifest is the list of a topic's segments with their sizes and checksums. The
 * replicated state contains the manifest but not the archived bytes, and every node can
 * verify its files against it. A TOPIC_TRIM record removes the oldest segments from the
 * manifest. */
#ifndef HF_QUEUE_TOPIC_H
#define HF_QUEUE_TOPIC_H

#include "queue/state.h"

/* The size at which a new archive segment starts. A segment's last message may extend
 * beyond it. */
#define ARCHIVE_SEGMENT_BYTES (16u << 20)

struct binding_index;
struct subscription;

struct archive_segment {
    /* Where the segment starts in the topic's archive. start.position also identifies
     * the segment. */
    struct cursor start;
    uint64_t first_ms; /* The acceptance times of the first and last message. */
    uint64_t last_ms;
    /* The number of messages, at least 1. Their sequence numbers are consecutive. */
    uint32_t count;
    uint32_t size_bytes;
    uint32_t crc;        /* The CRC-32C of the entire segment. */
    uint32_t delay_secs; /* The longest publish delay of its messages, rounded up. */
    /* The bytes that each account has in the segment (queue/tenant/account.h). The topic owns the
     * table. */
    struct charges *charges;
};

#define TOPIC_UNFILTERED UINT16_MAX

struct topic {
    struct topic_routing routing; /* Derived from the metadata. */
    /* The subscriptions, ordered by the name of their queue. The topic owns them. */
    struct tree subscriptions;
    struct binding_index *bindings; /* The bindings of all subscriptions, or NULL. */
    /* The subscriptions that can read the topic's messages later, in the same order. These are all
     * subscriptions of an ordinary topic, and none of an exchange, which can have very many. */
    struct subscription **readers;
    /* For each element of `readers`, its bit number in `matches` if it has a filter, and
     * otherwise TOPIC_UNFILTERED. With this array, a publish can skip a subscription that does not
     * match without loading it from memory. */
    uint16_t *filter_slots;
    /* The contents of a ROUTE record, until its PUBLISH record is applied. Otherwise NULL. */
    struct blob *route;
    bool is_changed;   /* True if the topic is in state->changed_topics. */
    bool may_have_lag; /* False if no subscription has been behind. Not replicated. */
    uint32_t subscription_count;
    uint32_t reader_count;
    uint32_t reader_capacity;
    /* The archive position and sequence number that the next message will get. */
    struct cursor end;
    uint64_t last_ms; /* The acceptance time of the last message. It never decreases. */
    /* The archive has every message accepted at or after this time. */
    uint64_t since_ms;
    /* The manifest, which is the list of the archive's segments, is segments[first] to
     * segments[count - 1]. The elements before `first` were trimmed by log entries that
     * have not yet committed, and are kept for a rollback. */
    struct archive_segment *segments;
    uint32_t first;
    uint32_t count;
    uint32_t capacity;
    /* The bitmap of a MATCHES record, until the PUBLISH record that follows it in the same log
     * entry is applied. Otherwise all zero. */
    uint8_t matches[MATCHES_BYTES];
    uint64_t account; /* The account of the topic's tenant, which pays for the manifest. */
};

/* --- Lookups. A returned segment is valid until the next operation on its topic --- */

/* Returns true if q, which may be NULL, is a topic that routes by bindings. */
static inline bool
topic_is_exchange(const struct queue *q)
{
    return q != NULL && q->topic != NULL && q->topic->routing.type != ROUTING_NONE;
}

/* Returns true if q only stores the settings of a default exchange. Lists of topics omit it. */
bool topic_is_default_exchange(const struct queue *q);

/* Returns the segment that contains this byte position, or NULL. */
const struct archive_segment *topic_segment_at(const struct topic *t, uint64_t position);
/* Returns the start of the first segment with a message accepted at or after from_ms,
 * or t->end if there is none. A from_ms of 0 yields the start of the archive. */
struct cursor topic_seek(const struct topic *t, uint64_t from_ms);
/* Returns true if the topic q has METADATA_HAS_REVOKED_ROUTE. */
bool topic_has_revoked_route(const struct queue *q);
/* Returns a cursor for the first archived message with at least this sequence number, or t->end if
 * there is none. The cursor's position is the start of the message's segment, so its reader must
 * skip the records with lower sequence numbers. */
struct cursor topic_seek_sequence(const struct topic *t, uint64_t sequence);
/* Returns the time from which the topic q can replay every message. It is later than since_ms while
 * segments outlast archive-days, because those are only for the subscriptions that are behind. */
uint64_t topic_replayable_since_ms(const struct queue *q, uint64_t now_ms);

/* Returns the total size of the segments in the manifest. */
uint64_t topic_archive_bytes(const struct topic *t);
/* Returns the archive location for the topic's next message if it is accepted at
 * received_ms. is_archived is false if the topic has no archive. */
struct archive_location topic_next_location(const struct queue *q, uint64_t received_ms);
/* Works like topic_next_location(), with max_bytes in place of the setting archive-max-bytes. */
struct archive_location
topic_next_location_within(const struct topic *t, uint64_t max_bytes, uint64_t received_ms);

/* Decodes the next archived message and advances *bytes. ret_publish borrows from the
 * input. Does not verify the body, so use record_publish_is_intact(). Any thread.
 *
 * Returns ST_AGAIN if the record is incomplete, and ST_CORRUPT if it is not an archived
 * PUBLISH record or its header is corrupt. On failure, *bytes is unchanged. */
enum status topic_read_message(struct slice *bytes, struct record_publish *ret_publish) MUST_USE;

/* Returns true if a topic's PUBLISH record is a placeholder for a record that an operator
 * has skipped (queue/record/record_skip.h). A placeholder occupies the sequence number and the
 * archive bytes of that record, but it is not a message and is never delivered. */
static inline bool
topic_is_placeholder(const struct record_publish *publish)
{
    return uuid_is_zero(&publish->id);
}

struct archived_record {
    uint64_t topic;
    struct archive_location location;
    struct slice encoded; /* Borrowed from the entry. */
};

/* Finds the log entry's next record that belongs in an archive, with minimal decoding,
 * and stores it in ret_record. The entry must already have been applied to a state.
 * Returns false if there is no such record. Any thread. */
bool entry_next_archived(struct entry_reader *r, struct archived_record *ret_record);

/* --- State operations --- */

/* Turns a newly created queue into a topic. */
void topic_create(struct state *s, struct queue *q);
/* Applies a MATCHES record. The caller must then call topic_publish(). */
void topic_set_matches(struct topic *t, struct slice matches);
/* Applies a ROUTE record. The caller must then call topic_publish(). */
void topic_set_route(struct topic *t, struct slice route);
/* Applies a publish to a topic. Updates the size and checksum of the last archive
 * segment in the manifest, and copies the message to the matching subscriptions.
 * publish->encoded must be set. Calls waits_cb, which may be NULL, for each copy. */
void topic_publish(struct state *s,
                   struct queue *q,
                   const struct record_publish *publish,
                   void (*waits_cb)(void *ctx, struct message *m),
                   void *ctx);
/* Returns true if `position` may be passed to topic_set_position(). If the topic has
 * archived messages or subscriptions, its sequence number and last_ms must not
 * decrease. t may be NULL. */
bool topic_position_fits(const struct topic *t, const struct record_topic_position *position);
/* Applies a TOPIC_POSITION record. */
void
topic_set_position(struct state *s, struct topic *t, const struct record_topic_position *position);
/* Removes the oldest count segments from the manifest. count is 1 to the number of
 * segments. */
void topic_trim(struct state *s, struct queue *q, uint32_t count);

/* --- Internal to src/queue. man/holdfast-files.5 defines the encodings --- */

/* Corrects the manifest after a message with a corrupt body (queue/record/salvage.h) was just
 * archived, so that the segment checksum matches the original body. */
void topic_record_damage(struct topic *t, const struct record_publish *publish);

/* Derives q->topic->routing from the current metadata of the topic q. */
void topic_load_routing(struct queue *q);

/* Frees the topic of a queue that is being freed. t may be NULL. */
void topic_free(struct state *s, struct topic *t);

struct undo_record;

/* Makes the change in an UNDO_TOPIC undo record final, by discarding the trimmed
 * segments that were kept for a rollback. */
void topic_commit_undo(const struct undo_record *undo);

/* Rolls back an UNDO_TOPIC record. */
void topic_undo(const struct undo_record *undo);

/* Appends the contents of a SNAPSHOT_TOPIC frame. */
void snapshot_topic_put(struct bytes *out, const struct topic *t);

/* Appends the contents of a SNAPSHOT_SEGMENT frame. */
void snapshot_segment_put(struct bytes *out, const struct archive_segment *segment);
/* Loads a topic frame into q, the most recently loaded queue. Returns ST_CORRUPT if q
 * is NULL or not an empty plain queue, or if the frame is invalid. */
enum status snapshot_topic_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;

/* Decodes a segment frame up to its charges. Sets r->bad if the input is truncated. */
struct archive_segment snapshot_segment_get_fields(struct reader *r);

/* Appends a segment to the manifest of q, the most recently loaded queue. Returns
 * ST_CORRUPT if q is not a topic, or if the segment is invalid or not contiguous. */
enum status snapshot_segment_get(struct queue *q, struct reader *r) MUST_USE;

/* Mixes the topic and its manifest into the hash h and returns the result. */
uint64_t digest_topic(uint64_t h, const struct topic *t);

/* Records for the next listing (store/listing.h) that the manifest of the topic q has changed, or
 * that q was deleted. */
void topic_note_change(struct queue *q);

#endif
