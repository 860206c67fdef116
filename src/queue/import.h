/* Defines the import stream, which carries one queue or topic into a running cluster.
 * backup/export.h produces the stream, and broker/operator/import.h consumes it.
 *
 * The stream is a sequence of frames, each with a u8 type, the u32 size of its contents, and
 * those contents. The first frame is the header. The leader does not keep the header, so the contents
 * of every other frame start with their own format version. A frame refers to other queues by name, because
 * queue numbers differ between clusters. man/holdfast-files.5 has the byte tables.
 *
 * The decoders treat their input as untrusted. Any thread may encode and decode. */
#ifndef HF_QUEUE_IMPORT_H
#define HF_QUEUE_IMPORT_H

#include "queue/backlog/stored_message.h"

#define IMPORT_FRAME_HEADER_BYTES 5
/* The maximum size of a frame's contents. The record for such a frame fits in a log entry. */
#define IMPORT_FRAME_MAX_BYTES    (LIMIT_MESSAGE_BYTES + (1280u << 10))
/* The queue number that an import stores for a reference to a queue that does not exist
 * in the target cluster. No real queue has this number. */
#define IMPORT_MISSING_QUEUE      QUEUE_NUMBER_LIMIT

enum import_frame_type {
    IMPORT_HEADER = 1,
    IMPORT_MESSAGE = 2,  /* A waiting message or a dead letter. */
    IMPORT_PRODUCER = 3, /* A producer without its in-flight window. */
    /* Data for recognizing a retried publish. It is a deduplication id, or one of a
     * producer's recent sequence numbers (queue/message/producer.h). */
    IMPORT_PUBLISHED = 4,
    IMPORT_POSITION = 5, /* The topic's next sequence number and its times. */
    IMPORT_ARCHIVED = 6, /* The next message in the topic's archive. */
    IMPORT_BINDING = 7,  /* A subscription that involves the imported queue or topic. */
    /* Names a queue that sent its dead letters to the imported queue. */
    IMPORT_DEAD_SOURCE = 8,
    /* A message that the next IMPORT_BINDING or IMPORT_REPLAY has yet to read from its topic. */
    IMPORT_UNREAD = 9,
    IMPORT_REPLAY = 10, /* A running replay of the imported queue. */
    IMPORT_SCHEDULE = 11,
    IMPORT_OUTCOMES = 12, /* A chunk of outcomes (queue/message/outcomes.h). */
};

/* Says how the message of an IMPORT_UNREAD frame would have reached its queue. */
enum import_unread {
    UNREAD_LAG,
    UNREAD_HELD,   /* The rewind of the subscription ends before the message. */
    UNREAD_REPLAY, /* Through a replay task. */
};

/* Describes a subscription's topic at the time of the backup. */
struct import_topic {
    /* When the topic was first created. Unlike created_ms, a restore or move preserves it. */
    uint64_t origin_ms;
    uint64_t created_ms;
    uint64_t end_sequence; /* The sequence number of its next message. */
    uint64_t last_ms;      /* The time of its last message. */
    /* A subscription to an unrelated topic of the same name starts at this time, unless it is 0. */
    uint64_t backup_ms;
};

/* The definition of an imported queue or topic. The slices are borrowed. */
struct import_queue {
    /* create.logins has the current credentials. The dead-letter-queue setting in
     * `create` is ignored. The field dead_letter_queue below identifies that queue by
     * name instead. */
    struct record_queue_create create;
    struct previous_login previous_logins[ROLE_COUNT];
    struct slice dead_letter_queue; /* The name of that queue, or empty. */
    struct slice metadata;
    bool is_paused;
    /* The number of IMPORT_MESSAGE, IMPORT_UNREAD and IMPORT_ARCHIVED frames for this queue or
     * topic. */
    uint64_t messages;
    uint64_t removed[REMOVAL_REASONS]; /* The removals in the queue's ledger. */
};

/* The offsets of cluster time that have ended, but have left early timestamps in a topic's archive.
 * Both fields are 0 if there are none. */
struct import_past_offset {
    uint64_t ms;        /* Their sum. */
    uint64_t before_ms; /* They only affect messages that were accepted before this time. */
};

struct import_header {
    uint32_t format_version; /* The format version of the exported state. */
    /* Identifies the data from which the stream was exported, so that an interrupted
     * import resumes only with the same stream. Two streams with the same header must
     * be identical byte for byte. */
    struct slice source;
    uint64_t origin_ms;      /* For a topic, see struct import_topic. */
    uint64_t time_ms;        /* The cluster time of the exported state. */
    uint64_t time_offset_ms; /* How far that time may have been behind the clocks. */
    struct import_past_offset past_offset;
    /* 2 for a dedicated queue (queue/topic/subscription.h), whose NAME.dlq is then the second
     * element of `queues`. Otherwise 1. */
    uint8_t count;
    struct import_queue queues[2];
};

/* A frame after the header. The slices are borrowed. */
struct import_frame {
    enum import_frame_type type;
    /* For IMPORT_MESSAGE, the name of the queue whose dead letter the message is, or empty. For
     * IMPORT_DEAD_SOURCE, the queue's name. For a frame with a `topic`, its stored name. For
     * IMPORT_PRODUCER and IMPORT_PUBLISHED, empty unless the frame belongs to NAME.dlq. */
    struct slice name;
    /* The next three fields are for IMPORT_UNREAD, IMPORT_BINDING and IMPORT_REPLAY. */
    struct import_topic topic;
    /* The sequence number of the message, or of the next one for the subscription or replay. */
    uint64_t sequence;
    /* The number of unread messages that the topic had already dropped. For IMPORT_UNREAD, only
     * those before this message count. */
    uint64_t missed;
    uint8_t unread; /* For IMPORT_UNREAD, an enum import_unread. */
    union {
        struct {
            uint8_t queue; /* The index of the message's queue in import_header.queues. */
            /* The backlog segment id that is needed to verify the checksum in
             * `stored`. */
            uint64_t segment;
            struct stored_message stored; /* Encoding uses only stored.encoded. */
        } message;
        struct record_producer producer;
        struct slice outcomes;
        struct record_published published;
        struct record_topic_position position;
        struct record_publish archived; /* Encoding uses only archived.encoded. */
        /* For IMPORT_BINDING, the subscription. binding.position.cursor is ignored. */
        struct subscription_fields binding;
        struct queue_task replay;
        struct schedule_fields schedule;
    };
};

/* Appends the header frame, and sets out->version for the frames that follow. */
void import_header_put(struct bytes *out, const struct import_header *header);

/* Decodes exactly one header frame into ret_header, which borrows from `frame`. Returns ST_VERSION
 * if the stream needs a newer version of Holdfast, and ST_CORRUPT if the frame is invalid. */
enum status import_header_get(struct slice frame, struct import_header *ret_header) MUST_USE;

/* Appends a frame. */
void import_frame_put(struct bytes *out, const struct import_frame *frame);

/* Decodes the frame at the start of *bytes and advances *bytes past it. ret_frame borrows from the
 * input. Returns ST_AGAIN if the frame is incomplete, and ST_CORRUPT if it is invalid or a checksum
 * is wrong. Returns ST_VERSION if its format version is above max_version. On failure, *bytes is
 * unchanged. */
enum status import_frame_next(struct slice *bytes,
                              uint32_t max_version,
                              struct import_frame *ret_frame) MUST_USE;

/* Returns the task of the import that created q, or NULL. */
const struct queue_task *import_task_of(const struct queue *q);

/* Returns an imported time plus task->shift_ms. A time of 0 means "none" and stays 0. */
uint64_t import_shifted_ms(const struct queue_task *task, uint64_t time_ms);

/* Returns the earliest timestamp that a topic's message can have if it was accepted at or after
 * time_ms. An imported archive keeps its timestamps, which may be too early by shift_ms and
 * by its past offset. */
uint64_t import_earliest_archived_ms(const struct queue *topic, uint64_t time_ms);

/* Returns the past offset of a topic, which comes from steps of cluster time and from its
 * import. */
struct import_past_offset import_past_offset_of(const struct state *s, const struct queue *topic);

/* Returns import_topic.origin_ms for a topic. */
uint64_t import_origin_ms(const struct queue *topic);

/* --- State operations --- */

/* Applies an IMPORT_MESSAGE record and returns the new message, which is charged to the
 * queue's tenant. If q already has a message with the same id, the new message gets
 * another id or is discarded as a duplicate, as backlog_page_in() describes. Returns
 * NULL if it is discarded. */
struct message *
import_message(struct state *s, struct queue *q, const struct record_import *fields);

/* Applies an IMPORT_PUBLISHED record, so that q recognizes a retry of that publish. If
 * fields->dedup is not empty, q must not already store a deduplication id for the
 * message with the id fields->id. */
void import_published(struct state *s, struct queue *q, const struct record_published *fields);

/* --- Internal to src/queue --- */

struct record_codec;

/* Encodes or decodes the fields of an IMPORT_MESSAGE, IMPORT_PUBLISHED or TOPIC_POSITION record,
 * according to record->type. */
void import_record_code(struct record_codec c, struct record *record);

/* Returns true if the fields of an IMPORT_MESSAGE, IMPORT_PUBLISHED or TOPIC_POSITION record
 * are within their ranges. */
bool import_record_is_valid(const struct record *record);

#endif
