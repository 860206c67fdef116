/* Defines the metadata that a message has in addition to its id. It is immutable, except that
 * message_move() can shorten the delay of a copy from a topic.
 *
 * Publish requests, records, snapshots, struct message and admin replies all copy
 * struct message_fields as a unit. A new field therefore needs only three changes, all
 * in this file: the struct, its default and LATE_FIELDS. Mutable fields, such as the
 * state, order and delivery count, are in struct message_position (queue/index.h). */
#ifndef HF_QUEUE_MESSAGE_FIELDS_H
#define HF_QUEUE_MESSAGE_FIELDS_H

#include "base/limits.h"
#include "base/text/job_id.h"
#include "base/uuid.h"
#include "encoding/kinds.h"
#include "queue/record/format_version.h"
#include "queue/tenant/account.h"

#include <stdbool.h>

#define MESSAGE_PRIORITIES 16

/* The form in which a subscription delivers the messages of its topic
 * (queue/topic/subscription.h). */
enum delivery_form {
    /* The message as it was published, with its id, sequence number and labels. A message
     * that does not come from a topic also has this form. */
    FORM_NATIVE,
    FORM_RAW, /* The body and attributes under a new id, as in SNS raw delivery. */
    FORM_SNS, /* An SNS notification in JSON, under a new id. */
    FORM_COUNT
};

/* The meaning of message_fields.ttl_ms. */
enum ttl_kind {
    TTL_TOTAL, /* It runs from received_ms, and also ends a delivery. 0 means no limit. */
    /* It runs from the end of the publish delay, and only a waiting message expires. The field has
     * the time plus 1, so that the time can be 0. */
    TTL_WAIT,
    TTL_WAIT_SECS, /* Like TTL_WAIT for a longer time. The field has that time in seconds. */
};

/* The meaning of message_fields.rank, which keeps the publisher's priority for later queues. */
enum rank_kind {
    RANK_UNUSED,    /* message_fields.priority is still the publisher's priority. */
    RANK_PRIORITY,  /* The publisher's priority from 1 (highest) to 16 (lowest). */
    RANK_ASCENDING, /* A priority from 0 (lowest) to 255, as in AMQP 0-9-1. */
};

#define TTL_NONE        UINT64_MAX
#define WAIT_TTL_MAX_MS UINT64_C(315360000000) /* Ten years. */

/* This struct has no padding, so that it can be compared with memcmp() and uses little
 * memory per message. */
struct message_fields {
    uint64_t received_ms; /* The cluster time at which the message was accepted. */
    uint64_t account;     /* The publisher's account (queue/tenant/account.h). */
    uint32_t delay_secs;  /* The publish delay in seconds, counted from received_ms. */
    /* The milliseconds of the delay in addition to delay_secs, 0 to 999. */
    uint16_t delay_rest_ms;
    uint8_t form : 2;        /* An enum delivery_form. */
    uint8_t is_replayed : 1; /* 1 if a replay read the message from the archive. */
    uint8_t ttl_kind : 3;    /* An enum ttl_kind. */
    uint8_t rank_kind : 2;   /* An enum rank_kind. */
    /* The size of the stored form of the job id (base/text/job_id.h), or 0 if there is none. */
    uint8_t job_size;
    uint32_t ttl_ms; /* 0 if there is no time to live. See message_fields_ttl_ms(). */
    uint32_t body_size;
    uint32_t body_crc; /* The CRC-32C of the body. */
    uint32_t attributes_size;
    uint8_t key_size; /* The size of the message key, or 0 if there is none. */
    uint8_t type;     /* An enum body_type. */
    /* 0 (only in the leader's memory), 1 (replicated) or 2 (replicated and fsynced). */
    uint8_t durability;
    uint8_t priority;        /* The level in the current queue, 1 (highest) to 16 (lowest). */
    uint8_t attributes_kind; /* An enum attributes_kind. */
    uint8_t rank;            /* See enum rank_kind. */
    /* The size of the topic envelope (queue/topic/envelope.h), or 0 if this is not a topic
     * message. */
    uint16_t envelope_size;
};

_Static_assert(sizeof(struct message_fields) == 48, "message_fields has no padding");

/* Returns the fields of a publish that specifies no options. */
static inline struct message_fields
message_fields_default(void)
{
    return (struct message_fields){.type = BODY_TEXT, .durability = 1, .priority = 8};
}

/* The optional fields of records and snapshots, as X(field number, since, name, min, max) in
 * ascending order of number. `since` is the format version that introduced the field. A field is encoded and included in the digest only if it
 * differs from its default, so an unused field takes no space. */
#define LATE_FIELDS(X)                                                                             \
    X(1, 1, priority, 1, MESSAGE_PRIORITIES)                                                       \
    X(2, 1, attributes_kind, 0, ATTRIBUTES_KIND_MAX)                                               \
    X(3, 1, delay_rest_ms, 0, 999)                                                                 \
    X(4, 1, ttl_ms, 0, UINT32_MAX)                                                                 \
    X(5, 1, is_replayed, 0, 1)                                                                     \
    X(6, 1, account, 0, ACCOUNT_ID_MAX)                                                            \
    X(7, 1, form, 0, FORM_COUNT - 1)                                                               \
    X(8, 1, ttl_kind, 0, TTL_WAIT_SECS)                                                            \
    X(9, 1, rank, 0, UINT8_MAX)                                                                    \
    X(10, 1, rank_kind, 0, RANK_ASCENDING)

/* The bits that an optional field with this maximum can use. */
#define LATE_MASK(max) (UINT64_MAX >> __builtin_clzll(max))

/* Returns the message's own time to live, or TTL_NONE. */
static inline uint64_t
message_fields_ttl_ms(const struct message_fields *f)
{
    if (f->ttl_ms == 0)
        return TTL_NONE;
    return f->ttl_kind == TTL_WAIT_SECS ? (uint64_t)1000 * f->ttl_ms
                                        : f->ttl_ms - (f->ttl_kind == TTL_WAIT);
}

/* Sets a time to live of 0 to WAIT_TTL_MAX_MS that applies only while the message waits. */
void message_fields_set_wait_ttl(struct message_fields *f, uint64_t ttl_ms);

/* Sets the publisher's priority on the scale from 0 (lowest) to 255. */
void message_fields_set_rank(struct message_fields *f, uint8_t rank);

/* Returns the publisher's priority on the scale from 1 (highest) to 16, whatever the level is. */
uint8_t message_fields_published_priority(const struct message_fields *f);

/* Returns the level that the message gets when it enters a queue with this max-priority. The result
 * depends only on the publisher's priority, and not on the queues that the message has been in. */
uint8_t message_fields_level(const struct message_fields *f, uint64_t max_priority);

/* Sets f->priority to a level from 1 to MESSAGE_PRIORITIES, and keeps the publisher's priority. */
void message_fields_set_level(struct message_fields *f, uint8_t level);

/* Returns the earliest time at which the message may be delivered. */
static inline uint64_t
message_fields_ready_ms(const struct message_fields *f)
{
    return f->received_ms + (uint64_t)1000 * f->delay_secs + f->delay_rest_ms;
}

/* Lengthens the publish delay to delay_ms if it is shorter. */
static inline void
message_fields_raise_delay(struct message_fields *f, uint32_t delay_ms)
{
    if (f->received_ms + delay_ms <= message_fields_ready_ms(f))
        return;
    f->delay_secs = delay_ms / 1000;
    f->delay_rest_ms = (uint16_t)(delay_ms % 1000);
}

static inline uint64_t
message_fields_blob_bytes(const struct message_fields *f)
{
    return (uint64_t)f->body_size + f->key_size + f->attributes_size + f->job_size +
           f->envelope_size;
}

/* Returns true if every field is within its range. */
bool message_fields_are_valid(const struct message_fields *f);

/* Returns the lowest format version that has all optional fields that f uses. */
static inline unsigned
message_fields_version(const struct message_fields *f)
{
    unsigned version = FORMAT_VERSION_FIRST;
#define X(number, since, name, min, max)                                                           \
    if ((since) > version && f->name != message_fields_default().name)                             \
        version = (since);
    LATE_FIELDS(X)
#undef X
    return version;
}

#define DEDUP_BYTES 128 /* The maximum size of a deduplication id. */

/* The position of a publish among those of its producer (queue/message/producer.h). */
struct producer_sequence {
    uint64_t producer; /* The producer's number. */
    uint64_t seq;      /* The sequence number, or 0 if the publish has none. */
    /* The producer's publishes up to and including this sequence number are removed
     * from its in-flight window. Normally the client already has their replies and will
     * not retry them. The leader may raise the number if the windows reach their memory
     * limit. */
    uint64_t forgotten;
};

/* Returns true if a message with the fields f may have this sequence number. */
static inline bool
producer_sequence_is_valid(const struct producer_sequence *sequence, const struct message_fields *f)
{
    return sequence->forgotten < sequence->seq && sequence->seq <= LIMIT_PRODUCER_SEQ &&
           f->durability > 0;
}

/* The location of a topic's PUBLISH record in the archive (queue/topic/topic.h). */
struct archive_location {
    bool is_archived;
    uint32_t offset; /* The byte offset within the segment. */
    /* The byte offset in the topic's archive at which the segment starts. */
    uint64_t segment;
};

/* The fields of a PUBLISH record. All slices are borrowed. A durability-0 message is
 * not replicated, so it has no record. */
struct record_publish {
    struct uuid id;
    uint64_t order; /* A unique number that orders messages with the same ready time. */
    struct message_fields fields;
    /* The sizes of `key`, `body` and `attributes` must match those in `fields`. */
    struct slice key;
    struct slice body;
    struct slice attributes;
    struct slice job;      /* The stored form of the job id, or empty. */
    struct slice dedup;    /* The deduplication id, or empty. */
    struct slice envelope; /* Empty unless this is a topic message. */
    struct archive_location location;
    struct producer_sequence producer;
    /* The number of the queue of which the message was a dead letter in another broker, or 0. Since
     * format version 3. */
    uint64_t dead_source;
    /* The entire encoded record, starting at its type byte. The decoder sets this
     * field. */
    struct slice encoded;
};

/* Sets the message key and body with their sizes and the body's CRC. Clears the
 * attributes, job id, deduplication id, envelope, archive location, sequence number and
 * dead-letter source. */
void record_publish_set_body(struct record_publish *publish, struct slice key, struct slice body);

/* Sets the attributes of a publish, and records their size and their encoding `kind`
 * (an enum attributes_kind). Borrows `attributes`. */
void record_publish_set_attributes(struct record_publish *publish,
                                   uint8_t kind,
                                   struct slice attributes);
/* Returns true if the body matches its CRC-32C. The decoder does not check this, so
 * that a message with a corrupt body can still be identified. */
bool record_publish_is_intact(const struct record_publish *publish);

/* --- Internal to src/queue. man/holdfast-files.5 defines the encodings --- */

struct message;
struct message_position;

/* Appends the fields of a PUBLISH record to `out`. The record's queue number is already
 * in `out` at the offset fields_at, and the checksum covers it too. */
void record_publish_put(struct bytes *out, size_t fields_at, const struct record_publish *publish);
/* Decodes the fields of a PUBLISH record into ret_publish, which borrows from the
 * input. `fields` points to the record's queue number, where the checksummed bytes
 * begin. Returns ST_VERSION for an unknown optional field, and ST_CORRUPT for an
 * invalid value or header checksum. */
enum status record_publish_get(struct reader *r,
                               const uint8_t *fields,
                               struct record_publish *ret_publish) MUST_USE;

/* Extracts only the archive location from a PUBLISH record, without verifying
 * checksums. Returns false if the record has no location. */
bool record_publish_find_location(struct slice fields, struct archive_location *ret_location);

/* Appends a message's snapshot frame except for the body and message key, which the
 * caller writes next. */
void snapshot_message_put(struct bytes *out, const struct message *m);

struct snapshot_message {
    uint64_t queue;
    /* The number of the session that the message is delivered to, or 0. */
    uint64_t consumer;
    uint8_t state;
    struct slice body_and_key;
    struct slice job;
    struct slice envelope;
    struct slice attributes;
};

/* Decodes a message's snapshot frame. Stores the id and immutable fields in m, and the
 * mutable fields in ret_position, except for the queue, consumer and state. Those three
 * and the message's contents go into ret_rest, which borrows from the input. Does not
 * check the message against its queue.
 *
 * Returns ST_CORRUPT for an invalid value, and ST_VERSION for an unknown optional
 * field. */
enum status snapshot_message_get(struct reader *r,
                                 struct message *m,
                                 struct message_position *ret_position,
                                 struct snapshot_message *ret_rest) MUST_USE;

/* Returns true if any field of m->delivery is set. In a snapshot, such a message is
 * followed by a SNAPSHOT_DELIVERY frame. */
bool message_was_delivered(const struct message *m);

/* Appends the contents of the message's SNAPSHOT_DELIVERY frame. */
void snapshot_delivery_put(struct bytes *out, const struct message *m);

/* Decodes a SNAPSHOT_DELIVERY frame into m->delivery. Sets r->bad if the frame is
 * invalid. */
void snapshot_delivery_get(struct reader *r, struct message *m);

/* Returns the digest of a durable message, including its state, other mutable fields
 * and history. */
uint64_t digest_message(const struct message *m);

#endif
