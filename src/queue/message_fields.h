/* Message fields: what a message carries from its publish to its end, beside its id.
 *
 * Whoever has a message has this struct and passes it on whole: a client's publish, the
 * record, the image, struct message, what administrators see. So a new field is written
 * here, in three places: the struct, its default, and LATE_FIELDS; nobody else has to know
 * of it to keep it. What a move changes (place, order, deliveries) is not here: struct
 * message_position in queue/index.h. */
#ifndef HF_QUEUE_MESSAGE_FIELDS_H
#define HF_QUEUE_MESSAGE_FIELDS_H

#include "base/uuid.h"

#include <stdbool.h>

#define MESSAGE_PRIORITIES 16

/* How the bytes of a body are to be read. */
enum body_type {
    BODY_TEXT = 1,   /* the inside of a JSON string */
    BODY_BINARY = 2, /* base64 */
    BODY_AMQP = 3,   /* all sections of an AMQP 1.0 message, as they came */
};

/* In whose encoding the attributes of a message are. BODY_AMQP has its own inside. */
enum attributes_kind {
    ATTRIBUTES_NONE,
    ATTRIBUTES_JSON, /* WebSocket: an object of strings */
    ATTRIBUTES_SQS,
};

/* Without padding: it may be compared as bytes, and there may be a million. */
struct message_fields {
    uint64_t received_ms;   /* cluster time */
    uint32_t delay_secs;    /* it is ready so long after that, */
    uint32_t delay_rest_ms; /* and this: below 1000 */
    uint32_t ttl_ms;        /* it expires so long after received_ms; 0: never */
    uint32_t body_size;
    uint32_t body_crc; /* CRC-32C of it */
    uint32_t attributes_size;
    uint8_t key_size;        /* of the publisherkey; 0: none */
    uint8_t type;            /* enum body_type */
    uint8_t durability;      /* 0 to 2 */
    uint8_t priority;        /* 1 goes first, 16 last */
    uint8_t attributes_kind; /* enum attributes_kind; 0: none */
    uint8_t is_replayed;     /* a replay has brought it from the archive: 1 */
    uint16_t envelope_size;  /* queue/envelope.h; 0: it is of no topic */
};

_Static_assert(sizeof(struct message_fields) == 40, "message_fields has no padding");

/* Those of a publish that says nothing of them. */
static inline struct message_fields
message_fields_default(void)
{
    return (struct message_fields){.type = BODY_TEXT, .durability = 1, .priority = 8};
}

/* Fields that came after the first tables of records and images: X(number there, name,
 * least, most), by ascending number. They are written, and count in the digest, where
 * they differ from the default: a message without costs nothing. */
#define LATE_FIELDS(X)                                                                 \
    X(1, priority, 1, MESSAGE_PRIORITIES)                                              \
    X(2, attributes_kind, 0, 3)                                                        \
    X(3, delay_rest_ms, 0, 999)                                                        \
    X(4, ttl_ms, 0, UINT32_MAX)                                                        \
    X(5, is_replayed, 0, 1)

/* When it may be given for the first time. */
static inline uint64_t
message_fields_ready_ms(const struct message_fields *f)
{
    return f->received_ms + (uint64_t)1000 * f->delay_secs + f->delay_rest_ms;
}

static inline uint64_t
message_fields_blob_bytes(const struct message_fields *f)
{
    return (uint64_t)f->body_size + f->key_size + f->attributes_size + f->envelope_size;
}

/* Every field is in its range. */
bool message_fields_are_valid(const struct message_fields *f);

#define DEDUP_BYTES 128 /* a dedupid at most */

/* Where the record of a publish to a topic goes in the archive (queue/topic.h). */
struct archive_location {
    bool is_archived;
    uint32_t offset;  /* in the segment */
    uint64_t segment; /* the position of its start */
};

/* The record of a publish; of one of durability 0 only when a leader that hands over
 * passes it on. */
struct record_publish {
    struct uuid id;
    uint64_t order; /* place among messages ready in the same ms; unique */
    struct message_fields fields;
    struct slice key;        /* borrowed, as long as the fields say */
    struct slice body;       /* the same */
    struct slice attributes; /* the same */
    struct slice dedup;      /* the same id again is the same message; empty: none */
    struct slice envelope;   /* borrowed; of a topic's message */
    struct archive_location location;
    struct slice encoded; /* after decoding: the whole record, from its type on */
};

/* Sets key and body, and what the fields say of them; all other parts are empty. */
void record_publish_set_body(struct record_publish *publish,
                             struct slice key,
                             struct slice body);
void record_publish_set_attributes(struct record_publish *publish,
                                   uint8_t kind,
                                   struct slice attributes);
/* Whether the body is the one that was published (CRC-32C). Encoding asserts it,
 * decoding does not ask: a damaged body can still be named. */
bool record_publish_is_intact(const struct record_publish *publish);

/* The rest is for src/queue alone. The byte tables are in man/holdfast-files.5. */

struct message;
struct message_position;

/* fields_at: where the record's queue number begins, which the checksum covers too. */
void record_publish_put(struct bytes *out,
                        size_t fields_at,
                        const struct record_publish *publish);
/* fields: where the record's queue number begins. ST_VERSION: a field that only a newer
 * program knows. */
enum status record_publish_get(struct reader *r,
                               const uint8_t *fields,
                               struct record_publish *ret_publish) MUST_USE;

/* The place alone, without looking at checksums. False: it has none. */
bool record_publish_find_location(struct slice fields,
                                  struct archive_location *ret_place);

/* A message in an image but for its body and key, which stand after it. */
void snapshot_message_put(struct bytes *out, const struct message *m);

struct snapshot_message {
    uint32_t queue;
    uint64_t consumer; /* number of the session that holds it, or 0 */
    uint8_t state;
    struct slice body_and_key;
    struct slice envelope;
    struct slice attributes;
};

/* Fills in the id and fields of m, and the spot without holder and place; ST_CORRUPT:
 * what no leader writes. Whether it fits the queue is not asked. */
enum status snapshot_message_get(struct reader *r,
                                 struct message *m,
                                 struct message_position *ret_position,
                                 struct snapshot_message *ret_rest) MUST_USE;

/* What is known of a message's deliveries, beside how many there were: a frame of its
 * own after it, of those that have any of it. */
bool message_was_delivered(const struct message *m);
void snapshot_delivery_put(struct bytes *out, const struct message *m);
void snapshot_delivery_get(struct reader *r, struct message *m);

/* One durable message, with its place. */
uint64_t digest_message(const struct message *m);

#endif
