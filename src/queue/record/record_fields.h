/* Defines the record types and their fields. This header contains only plain data, so
 * src/rpc may include it. Other code includes queue/record/record.h. */
#ifndef HF_QUEUE_RECORD_FIELDS_H
#define HF_QUEUE_RECORD_FIELDS_H

#include "base/limits.h"
#include "base/uuid.h"
#include "queue/backlog/backlog_fields.h"
#include "queue/event_fields.h"
#include "queue/message/ledger_fields.h"
#include "queue/message/message_fields.h"
#include "queue/settings.h"
#include "queue/tenant/credential.h"
#include "queue/tenant/login.h"
#include "queue/tenant/quota_fields.h"
#include "queue/topic/topic_fields.h"
#include "queue/trash/trash_fields.h"

enum record_type {
#define RECORD(TYPE, number, since, name, SUBJECT) RECORD_##TYPE = (number),
#include "queue/record/records.def"
#undef RECORD
    RECORD_TYPE_COUNT
};

/* The progress of a queue's move to another cluster (queue/fence.h). */
enum fence_phase {
    FENCE_NONE,
    /* The queue delivers no messages, but accepts publishes and acknowledgements. */
    FENCE_DRAINING,
    FENCE_CLOSED, /* Clients cannot use the queue while it is being copied. */
    /* The queue's copy in the target cluster is verified, and clients may already be using
     * that copy. The move can no longer be aborted. */
    FENCE_COMMITTED,
    FENCE_MOVED, /* The queue is an empty placeholder for the one that has moved. */
};

struct queue_fence {
    uint8_t phase;      /* An enum fence_phase. */
    struct uuid move;   /* The id of the move, which all queues of the move share. */
    struct uuid target; /* The id of the target cluster. */
};

/* The fields of PRODUCER_SET. PRODUCER_DELETE uses only `id`. */
struct record_producer {
    struct uuid id;
    uint64_t generation;
    uint64_t used_ms;
    uint64_t forgotten;
    uint64_t account; /* Used only if the record creates the producer. */
};

/* The fields of TIME_OFFSET, which say how much too early timestamps may be. Normally all are 0. */
struct time_offset {
    uint64_t ms;            /* How far cluster time may stay behind the clocks (replica/clock.h). */
    uint64_t stepped_ms;    /* The sum of all steps that have removed an offset. */
    uint64_t stepped_to_ms; /* The cluster time after the last such step. */
};

/* The fields of BACKUP_STATUS (broker/core/backup_status.h). The times are cluster times. */
struct backup_status {
    uint64_t last_ms;     /* The start of the last good full backup, or 0 if there was none. */
    uint64_t max_age_ms;  /* The age at which a backup is overdue, or 0 if none is expected. */
    uint64_t expected_ms; /* Since when backups are expected, or 0. */
};

/* The fields of IMPORT_MESSAGE (queue/import.h). */
struct record_import {
    /* The message's position in the delivery order, and the number of the queue that
     * dead-lettered it. Both override the values that are encoded in `stored`. */
    uint64_t order;
    uint64_t source_queue;
    /* The backlog segment id that is needed to verify the checksum in `stored`. */
    uint64_t segment;
    struct slice stored; /* One stored message (queue/backlog/stored_message.h). */
};

/* The fields of IMPORT_PUBLISHED. The record describes a publish from before the
 * import, so that the imported queue recognizes a retry of that publish. */
struct record_published {
    struct uuid id; /* The id of the published message. */
    uint64_t received_ms;
    uint64_t producer;  /* The number of the producer (queue/message/producer.h). */
    uint64_t seq;       /* The producer's sequence number for the publish, or 0. */
    uint64_t account;   /* The account that is charged for `dedup`. An export omits it. */
    struct slice dedup; /* The deduplication id, or empty. */
};

/* The fields of TOPIC_POSITION. last_ms and since_ms set the fields of the same names
 * in struct topic (queue/topic/topic.h). */
struct record_topic_position {
    uint64_t sequence; /* The sequence number of the topic's next message. */
    uint64_t last_ms;
    uint64_t since_ms;
};

struct record_queue_create {
    struct slice name;
    enum queue_tier tier;
    uint64_t settings[SETTING_COUNT];
    struct login_secret logins[ROLE_COUNT];
    /* The id of the tenant that owns the queue (queue/tenant/tenant.h), or empty if it has no
     * owner. */
    struct slice owner;
    struct slice metadata; /* The initial map (queue/metadata_fields.h). */
};

/* In an encoded LOGIN_SET record, this bit of the role byte is set if the record
 * includes keep_until_ms. */
#define RECORD_LOGIN_KEEPS 0x80

struct record_login_set {
    enum login_role role;
    struct login_secret login;
    /* The expiry of the old credentials. 0 revokes them immediately. */
    uint64_t keep_until_ms;
};

enum dead_reason {
    DEAD_NACK = 1,
    DEAD_MOVED = 2,
    DEAD_DAMAGED = 3,
    DEAD_ATTEMPTS = 4,   /* The message reached max-deliveries. */
    DEAD_EXPIRED = 5,    /* Its time to live ended. */
    DEAD_MAX_LENGTH = 6, /* Its queue exceeded max-length or max-length-bytes. */
};
/* The size of an array indexed by enum dead_reason, including the unused value 0. */
#define DEAD_REASONS 7

struct record_settings_set {
    uint32_t count;
    struct {
        enum setting_id id;
        uint64_t value;
    } items[SETTING_COUNT];
};

#define CONSUMER_NAME_BYTES 128

struct record_session {
    /* The session number, which is unique in the queue. Sessions with lower numbers are
     * offered messages first. */
    uint64_t session;
    struct uuid id; /* For OPEN and RESUME, the new session id. */
    /* For OPEN, RESUME and CAPACITY, the maximum number of unacknowledged messages. */
    uint32_t capacity;
    struct credential credential; /* For OPEN and RESUME, the client's credential. */
    struct slice name;            /* For OPEN and RESUME, the client's name. May be empty. */
    /* For END and CLOSE, the order number (message.order) of the first requeued
     * message. Further messages get consecutive numbers in delivery order. */
    uint64_t order;
};

/* The reason for which a MOVE_TO_DLQ record dead-letters a message. */
enum move_cause {
    MOVE_REQUESTED, /* An administrator asked for it. */
    MOVE_DAMAGED,   /* The leader found the body corrupt. */
    MOVE_EXHAUSTED, /* See message_is_exhausted(). */
    MOVE_REJECTED,  /* A consumer rejected it, and METADATA_DROPS_REJECTED does not apply. */
    MOVE_EXPIRED,
    MOVE_MAX_LENGTH,
    MOVE_CAUSE_COUNT
};

struct record_message {
    struct uuid id;
    union {
        uint64_t session;  /* For ASSIGN, the number of the receiving session. */
        uint64_t ready_ms; /* For RESCHEDULE. */
    };
    /* For NACK and MOVE_TO_DLQ, the message's order number in the dead-letter queue, or
     * 0 if dead letters stay in their own queue. */
    uint64_t dead_order;
    /* For DLQ_DELETE, 1 if the message was forwarded and counts for the notification dlq.grown. */
    uint64_t is_unattended;
    uint8_t cause;   /* For MOVE_TO_DLQ, an enum move_cause. */
    uint8_t removal; /* For DELETE and DLQ_DELETE, an enum removal_reason. */
    /* For ACK and DELETE, the name of a consumer that has no session. May be empty. */
    struct slice consumer;
};

struct record_lease {
    struct uuid id;
    /* The lease number, which distinguishes successive leases of the same message. */
    uint32_t lease;
    uint64_t until_ms;            /* The end of the lease. */
    struct credential credential; /* The credential of the client that asked for it. */
    /* For LEASE, combines a hash of the client's id for the receive request with the message's
     * position in the reply, so that a repeated request gets the same reply
     * (broker/consumer/receive_attempts.h). 0 if the request has no such id. */
    uint64_t attempt;
};

/* The fields of a LEASES_OVER record, which requeues the `count` durable messages whose
 * leases end first. The requeued messages get consecutive order numbers from `order`.
 * Messages that move to the dead-letter queue instead get theirs from dead_order. */
struct record_leases_over {
    uint32_t count;
    uint64_t order;
    uint64_t dead_order;
};

/* The reason for which a RETURN record requeues a message. */
enum return_cause {
    /* An SQS, SMQ or AMQP consumer returned the message. */
    RETURN_RELEASED,
    /* No consumer has started to process the message, so the delivery does not count. */
    RETURN_UNSEEN,
    /* A WebSocket consumer asked for a retry, or an AMQP consumer reported a failed delivery.
     * Both count towards max-deliveries=auto. */
    RETURN_RETRY,
    /* The consumer shut down while it was processing the message, which is not a failure. */
    RETURN_INTERRUPTED,
    /* The consumer was lost while it had no other message (broker/delivery/isolation.h). */
    RETURN_SOLO_LOSS,
    /* The consumer was lost while it had other messages too, any of which may be the cause. */
    RETURN_SHARED_LOSS,
    /* The next consumer sees a higher delivery count, but the delivery does not count towards
     * max-deliveries. The node of an AMQP consumer shut down or failed, a client library shut down,
     * the target of a transaction was full or unavailable, or the message may only have been
     * prefetched by a consumer with CLOSE_RESTORES. */
    RETURN_EXCUSED,
    /* The consumer has postponed the message, so the delivery does not count. */
    RETURN_SNOOZED,
    RETURN_CAUSES
};

struct record_return {
    struct uuid id;
    /* The earliest time of redelivery, or 0 to use the queue's retry delay. */
    uint64_t ready_ms;
    uint64_t order;
    uint64_t dead_order;
    uint8_t cause; /* An enum return_cause. */
    /* The enum msg_history_kind to record, or 0 for MSG_HISTORY_RELEASED. */
    uint8_t history_kind;
};

struct record_reason {
    struct uuid id;
    /* The consumer's explanation of why it failed to process the message, 1 to
     * LIMIT_REASON_BYTES of UTF-8. */
    struct slice text;
};

/* The encoded replies to the requests that one node's gateway forwarded to the
 * leader. They are stored in the log so that they survive a leader change
 * (broker/core/reply_log.h). */
struct record_logged_replies {
    uint64_t gateway;
    struct slice items;
};

/* An access key. */
struct record_access {
    struct slice id; /* The key's id. ACCESS_DELETE uses no other field. */
    /* The current secret, and the previous secret or an empty slice. */
    struct slice secrets[2];
    uint64_t until_ms; /* The expiry of the previous secret, or 0 if there is none. */
    /* The generation of the current secret, which starts at 1 and increases with each
     * rotation. The previous secret has the generation before it. */
    uint32_t generation;
    /* The key's permission rules as text, for access_rules_parse(). */
    struct slice rules;
    struct quotas quotas;
    /* These three are UNIX times, so they include the offset of cluster time. */
    uint64_t created_ms;
    uint64_t used_ms;    /* The last recorded use (replica/key_use.h), or 0. */
    uint64_t expires_ms; /* 0 if the key does not expire. */
    /* The digest of the definition that was last applied to the key, or 0. It covers no secret. */
    uint64_t definition;
    /* The key's number. Records do not contain it. It is assigned when the record that
     * creates the key is applied. */
    uint32_t number;
};

/* The selection rule of a bulk operation (queue/message/bulk.h). */
struct record_bulk {
    struct uuid first; /* The start of the id range, inclusive. */
    struct uuid last;  /* The end of the id range, inclusive. */
    uint32_t count;    /* The number of matching messages. */
    /* Either BULK_STATE_DEAD, or one or both of BULK_STATE_WAITING and
     * BULK_STATE_IN_FLIGHT. */
    uint8_t states;
    /* Matches dead letters with one of these reasons, as a bit mask of enum
     * dead_reason. 0 matches any reason. */
    uint8_t reasons;
    bool is_redrive; /* True if the record type is REDRIVE. */
    uint8_t removal; /* For PURGE, an enum removal_reason. */
    /* Matches messages dead-lettered before this time. 0 matches any time. */
    uint64_t before_ms;
    struct slice key; /* The message key. An empty slice matches any key. */
    /* For REDRIVE, the order number of the first requeued message. The others get
     * consecutive numbers. */
    uint64_t order;
};

enum task_kind {
    /* Requeues the queue's dead letters. For a dedicated queue, they are in the separate
     * queue NAME.dlq. */
    TASK_REDRIVE,
    TASK_MOVE, /* Moves waiting messages to another queue. */
    /* Only for queues that have a subscription: */
    TASK_REPLAY, /* Delivers archived messages again. */
    /* Counts the messages that a replay would deliver, without delivering them. */
    TASK_DRY_REPLAY,
    /* Fills a new queue or topic with data that a client sends (broker/operator/import.h). */
    TASK_IMPORT,
    TASK_PROMOTE, /* Ends the delays of waiting messages. */
    TASK_RESTORE, /* Moves messages from the trash to the task's queue. */
    TASK_KINDS
};

/* The messages that a promotion selects. */
enum promote_scope {
    PROMOTE_ANY,
    PROMOTE_DELAYED, /* Only messages that have no counted delivery. */
    PROMOTE_RETRYING,
    PROMOTE_SCOPES
};

enum task_state {
    TASK_RUNNING,
    TASK_FINISHED,
    TASK_CANCELLED,
    TASK_FAILED,
};

/* The state with which an import positions subscriptions (broker/operator/import_position.h). */
struct task_import {
    /* For a topic, its origin (struct import_topic) and the time of its last imported message. */
    uint64_t origin_ms;
    uint64_t last_ms;
    uint64_t past_offset_ms; /* For a topic, import_past_offset.ms. It is 0 if before_ms is 0. */
    /* For a queue, `sequence` and `missed` of the first IMPORT_UNREAD frame that was skipped for
     * the next subscription or replay in the stream. Both are 0 if none was skipped. */
    uint64_t skipped_from;
    uint64_t missed;
    bool is_move; /* True for a move from another cluster, and false for a restore. */
};

/* The bins that a restore empties, oldest first. Bins between the two numbers that have another
 * source are skipped. */
struct task_restore {
    uint64_t bin; /* The number of the bin that the steps now take from. It may no longer exist. */
    uint64_t last_bin;
    uint64_t source_hash; /* The bin_source_hash() of the bins. */
    bool includes_dlq;    /* If set, the bins of the source's NAME.dlq fill the task's NAME.dlq. */
    uint32_t orderer;     /* Unless it is 0, the restore takes only the bins with this orderer. */
    bool goes_first;      /* See queue_awaits_undo(). */
    bool has_gap;         /* True if a part of a lag had left its archive. */
};

#define TASK_AS_OF_SINCE 2

/* The format version from which a withdrawn job counts as running. */
#define WITHDRAWN_SINCE 3

/* The fields of struct as_of (broker/operator/as_of.h) that a task needs after a failover. All are 0 if
 * the task has no as_of, and in format version 1. */
struct task_as_of {
    uint64_t before_ms;
    uint64_t order;
    struct uuid last;
};

/* The kinds of messages that a redrive or move can leave behind. */
enum task_remainder {
    REMAINING_WAITING,
    REMAINING_IN_FLIGHT,
    REMAINING_DEAD,
    REMAINING_ARCHIVED, /* Not yet read from a topic's archive, before any filter. */
    REMAINING_KINDS
};

/* The conditions on a message's contents, which only the leader evaluates (broker/operator/match.h).
 * A size of 0 disables a condition. */
struct message_match {
    uint16_t text_size;
    uint16_t attribute_size;
    uint8_t text[LIMIT_MATCH_BYTES];      /* A text that occurs in the message. */
    uint8_t attribute[LIMIT_MATCH_BYTES]; /* An exact attribute, as NAME=VALUE. */
};

/* Returns true if there is a condition. */
static inline bool
message_match_is_set(const struct message_match *match)
{
    return match->text_size > 0 || match->attribute_size > 0;
}

/* A task, which is a background redrive, move or replay (queue/task.h). Log records,
 * the replicated state and replies to clients all use this struct. */
struct queue_task {
    struct uuid id;
    enum task_kind kind;
    enum task_state state;
    uint16_t failure;             /* For TASK_FAILED, a code from rpc/error.h. Otherwise 0. */
    uint32_t rate;                /* The maximum messages per second, or 0 for no limit. */
    struct credential credential; /* The credential that started the task. */
    uint64_t started_ms;
    uint64_t ended_ms; /* 0 while the task is running. */
    uint64_t moved;
    /* How many of the moved messages were merged with a copy of the same topic message
     * in their destination. */
    uint64_t merged;
    /* Set when the task ends. A move counts all that is still in its queue. A redrive
     * counts the dead letters that it has selected but could not return. */
    uint64_t remaining[REMAINING_KINDS];
    /* The expected number of messages, for showing the task's progress.
     *
     * For a redrive or move, it is the number of dead letters or waiting messages at the
     * start, ignoring the key and reason filters. For a replay, it is the number of
     * messages in the archive segments to read, and equals `moved` once the replay has
     * finished. */
    uint64_t total;
    /* The task selects only messages from before this time. A redrive compares the time
     * of dead-lettering, a move the arrival time, and a replay the time at which the
     * message was accepted. A promotion compares the start of the delay.
     * For an import, this is import_past_offset.before_ms. */
    uint64_t before_ms;
    union {
        /* For a replay, messages that were accepted before this time are skipped. */
        uint64_t from_ms;
        /* An import adds this to the imported times, to undo the offset of the source's cluster
         * time. */
        uint64_t shift_ms;
    };
    /* For a replay, the position reached in the topic's archive. For an import,
     * cursor.position is the offset reached in the import stream (queue/import.h), and
     * cursor.sequence is a hash that identifies that stream. */
    struct cursor cursor;
    uint64_t topic; /* For a replay, the queue number of the topic. Otherwise 0. */
    /* `reasons` and `key` select messages by dead-letter reason and message key, as in
     * struct record_bulk. */
    uint8_t reasons;
    uint8_t key_size;
    uint8_t key[LIMIT_KEY_BYTES];
    uint8_t scope; /* For TASK_PROMOTE, an enum promote_scope. */
    /* For a redrive or move, the maximum number of messages, or 0 for no limit. */
    uint32_t max;
    /* If set, a redrive or move fails before a message for which trim_may_expire() is true. */
    bool forbids_expiry;
    struct message_match match;
    /* If has_text is set, the task selects only messages whose last failure reason
     * from a consumer is `text`, which may be empty. */
    bool has_text;
    uint16_t text_size;
    union {
        uint8_t text[LIMIT_REASON_BYTES];
        struct task_import import; /* For TASK_IMPORT. */
    };
    /* For TASK_MOVE, the target queue's number. If it is 0, each message moves back to
     * the queue that dead-lettered it. For TASK_REDRIVE, see task_returns_forwarded(). */
    uint64_t target;
    /* The target's name for display, even after the queue is deleted. A restore has the name of its
     * bins' source here. */
    char target_name[LIMIT_QUEUE_NAME_BYTES + 1];
    struct task_restore restore;
    struct task_as_of as_of;
};

struct record_task_step {
    struct uuid id;     /* The task id. */
    struct slice moves; /* The encoded id and new order number of each moved message. */
};

enum stats_column {
    STATS_MESSAGES,
    STATS_PUBLISHERS,
    STATS_SUBSCRIBERS,
    STATS_SAVED_SESSIONS,
    STATS_ADMINS,
    STATS_IN_FLIGHT,
    STATS_DEAD,
    STATS_DELAYED,
    STATS_DURABLE,
    STATS_COLUMNS,
};

/* What a row counts for the time since the previous row. */
enum stats_count {
    STATS_PUBLISHED, /* Messages that have entered the queue (queue/message/ledger.h). */
    STATS_FINISHED,  /* Acknowledged messages. */
    STATS_FAILED,    /* Failed deliveries (broker/core/failures.h). */
    STATS_COUNTS,
};

/* The values whose extremes a row records. */
enum stats_level {
    STATS_LEVEL_BACKLOG, /* The highest number of messages other than dead letters, plus the lag. */
    STATS_LEVEL_CONSUMERS, /* The lowest number. */
    STATS_LEVEL_DEAD,      /* The highest number. */
    STATS_LEVELS,
};

/* A stored row has these columns after those of enum stats_column, which getstats reports. */
enum {
    STATS_LAG = STATS_COLUMNS,
    STATS_POLLS, /* From here on, an idle row has zeros except for STATS_INTERVAL. */
    STATS_FIRST_COUNT,
    STATS_INTERVAL = STATS_FIRST_COUNT + STATS_COUNTS,
    STATS_STORED_COLUMNS,
    /* A history gets the columns of the swings with the first row in which one is not 0. */
    STATS_FIRST_SWING = STATS_STORED_COLUMNS,
    STATS_WIDE_COLUMNS = STATS_FIRST_SWING + STATS_LEVELS,
};

/* The extremes of a queue since its last row. */
struct stats_extremes {
    uint64_t max_backlog;
    uint64_t max_dead;
    uint64_t lost_consumers; /* By how many the consumers have been below those of that row. */
};

struct record_stats_row {
    uint64_t at_secs;
    uint64_t columns[STATS_COLUMNS];
    uint64_t lag;   /* The messages that wait for the queue in the archives of its topics. */
    uint64_t polls; /* The consumers that are not logged in, such as those of SQS and SMQ. */
    /* The counts since the creation of the queue. The stored row has their increase. */
    uint64_t totals[STATS_COUNTS];
    /* How far the extreme of each level since the previous row is from its value in this row. */
    uint64_t swings[STATS_LEVELS];
};

/* The columns of a usage row count bytes: sent and received on the network, and
 * written, read and in use in storage. */
#define USAGE_COLUMNS 5
struct record_usage_row {
    uint64_t at_secs;
    uint64_t columns[USAGE_COLUMNS];
    uint8_t has_ipv4;
};

#endif
