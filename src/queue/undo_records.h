/* Defines the undo records that state operations add to the undo log. Internal to
 * src/queue.
 *
 * An undo record stores the previous value of one object. Records are undone strictly
 * newest first, so each record is undone in exactly the state that its operation
 * produced. */
#ifndef HF_QUEUE_UNDO_RECORDS_H
#define HF_QUEUE_UNDO_RECORDS_H

#include "queue/backlog/backlog.h"
#include "queue/index.h"
#include "queue/message/dedup.h"
#include "queue/message/message_history.h"
#include "queue/message/producer.h"
#include "queue/tenant/access.h"
#include "queue/undo.h"

/* The size of the largest field that UNDO_SAVE() accepts. */
#define UNDO_VALUE_BYTES 96

enum undo_kind {
    UNDO_MARK,         /* A log entry ends here. */
    UNDO_VALUE,        /* A field changed that owns nothing and is in no index. */
    UNDO_MESSAGE,      /* A message was created, moved or removed. */
    UNDO_SESSION,      /* A session's fields changed. */
    UNDO_SESSION_NEW,  /* A session was created. */
    UNDO_SESSION_GONE, /* A session was deleted. */
    UNDO_SESSION_NAME,
    UNDO_PAGED_OUTCOME,
    UNDO_OUTCOMES, /* Outcomes were imported. */
    UNDO_QUEUE_NEW,
    UNDO_QUEUE_GONE,
    UNDO_EVENT_NEW,
    UNDO_EVENT_GONE,
    UNDO_LOGIN,
    UNDO_SETTING,
    UNDO_FENCE,
    UNDO_METADATA,
    UNDO_DEFINITION,   /* A bin's definition was edited. It uses the fields of UNDO_METADATA. */
    UNDO_ROW,          /* A stats history row was added. */
    UNDO_TRIM,         /* Stats history rows were sealed or trimmed. */
    UNDO_MSG_HISTORY,  /* An event was added to a message history. */
    UNDO_TEXT,         /* A message's failure reason changed. */
    UNDO_ACCESS,       /* An access key was created, replaced or deleted. */
    UNDO_POLICY,       /* A policy was created, replaced or deleted. */
    UNDO_DEDUP,        /* A deduplication id was added or removed. */
    UNDO_JOB,          /* The entry for a job id was created, replaced or deleted. */
    UNDO_WITHDRAWN,    /* A withdrawn job was added, replaced or ended. */
    UNDO_PRODUCER,     /* A producer was created, updated or deleted. */
    UNDO_TASKS,        /* A queue's task list was replaced. */
    UNDO_SCHEDULE,     /* A schedule was created, replaced or deleted. */
    UNDO_TOPIC,        /* A topic received a message or was trimmed. */
    UNDO_SUBSCRIPTION, /* A subscription was created, replaced or deleted. */
    UNDO_BACKLOG,      /* A segment's manifest entry was created, replaced or removed. */
    UNDO_PAGED_GONE,   /* A paged-out message was deleted. */
};

enum producer_change {
    PRODUCER_CREATED,
    PRODUCER_UPDATED,
    PRODUCER_DELETED,
};

struct undo_record {
    enum undo_kind kind;
    union {
        struct {
            uint64_t index;
            uint64_t timestamp_ms;
        } mark;
        struct {
            void *field;
            size_t size_bytes;
            uint8_t old[UNDO_VALUE_BYTES];
        } value;
        struct {
            struct message *message;
            struct message_position old;
            /* True if the message was removed. The commit then frees it. */
            bool is_gone;
            bool is_counted; /* True if the change is counted in a ledger. */
            bool has_outcome;
            uint8_t removal; /* If the message left a queue, an enum removal_reason. */
        } message;
        struct {
            struct session *session;
            struct session_fields old;
            /* For UNDO_SESSION. UNDO_SESSION_GONE uses only the session pointer and not
         * `old`. */
        } session;
        struct {
            struct session *session;
            uint64_t old_next;
        } session_new;
        struct {
            struct session *session;
            struct blob *old; /* The undo record owns it. */
        } session_name;
        struct {
            struct queue *queue;
            uint32_t count;
        } outcomes;
        struct {
            struct queue *queue;
            uint64_t old_next;
        } queue; /* For UNDO_QUEUE_NEW and UNDO_QUEUE_GONE. */
        struct {
            struct queue *queue;
            /* The role's credentials before the change, in an array that the undo
             * record owns. Element 0 was the current credentials, and element 1 the
             * previous ones that were in their grace period. */
            struct previous_login *old;
            enum login_role role;
        } login;
        struct {
            struct queue *queue;
            enum setting_id id;
            uint64_t old;
            uint64_t old_changed_ms;
        } setting;
        struct {
            struct queue *queue;
            struct queue_fence old;
        } fence;
        struct {
            struct queue *queue;
            struct blob *old; /* The previous map, which the undo record owns, or NULL. */
            uint64_t old_changed_ms;
        } metadata;
        struct {
            struct stats_history *history;
            /* For UNDO_TRIM, the queue's field that pointed to `history`, which the undo record now
             * owns. */
            struct stats_history **field;
        } history;
        /* The added or removed event. The undo record borrows it for UNDO_EVENT_NEW and
         * owns it for UNDO_EVENT_GONE. */
        struct stored_event *event;
        struct {
            /* The replaced or deleted key, which the undo record owns. May be NULL. */
            struct stored_access *old;
            /* The new key, which the state owns. May be NULL. */
            struct stored_access *now;
        } access;
        struct {
            struct stored_policy *old; /* Owned by the undo record. May be NULL. */
            struct stored_policy *now; /* Owned by the state. May be NULL. */
        } policy;
        struct {
            struct queue *queue;
            /* The added or removed entry. The undo record owns it unless is_new is
             * set. */
            struct dedup *dedup;
            bool is_new;
        } dedup;
        struct {
            struct queue *queue;
            struct job_entry *old; /* The undo record owns this entry. May be NULL. */
            struct job_entry *now; /* The state owns this entry. May be NULL. */
        } job;
        struct {
            struct queue *queue;
            struct withdrawn_job *old; /* The undo record owns this entry. May be NULL. */
            struct withdrawn_job *now; /* The state owns this entry. May be NULL. */
        } withdrawn;
        struct {
            struct queue *queue;
            /* The undo record owns the producer if `change` is PRODUCER_DELETED. */
            struct producer *producer;
            struct producer_fields old;
            uint32_t first; /* The start of the in-flight window after the change. */
            enum producer_change change;
        } producer;
        struct {
            struct queue *queue;
            /* The previous task list, which the undo record owns. */
            struct task_list *old;
        } tasks;
        struct {
            struct schedule *old; /* Owned by the undo record. May be NULL. */
            struct schedule *now; /* Owned by the state. May be NULL. */
        } schedule;
        struct {
            struct topic *topic;
            struct accounts *accounts;
            uint64_t account; /* The account of the message that was archived. */
            struct cursor end;
            uint64_t last_ms;
            uint64_t since_ms;
            /* The values that the topic's last archive segment had before the change. */
            uint32_t crc;
            uint32_t delay_secs;
            uint32_t dropped; /* The number of trimmed segments. */
        } topic;
        struct {
            /* The replaced or deleted subscription, which the undo record owns. May be NULL. */
            struct subscription *old;
            /* The new subscription, which the state owns. May be NULL. */
            struct subscription *now;
        } subscription;
        struct {
            struct queue *queue;
            /* The previous and the new manifest entry, and the bytes that were appended to
             * the segment. Each may be NULL, and the undo record owns a reference to each. */
            struct backlog_segment *old;
            struct backlog_segment *now;
            struct blob *appended;
            bool keeps_file; /* True if a bin has adopted the removed entry. */
        } backlog;
        struct {
            struct queue *queue;
            struct backlog_segment *segment;
            uint32_t number;
            struct backlog_counts old_left;
        } paged_gone;
        struct {
            struct message *message;
            struct msg_history_event lost;
            bool is_replaced;
        } msg_history;
        struct {
            struct message *message;
            /* The previous failure reason, whose reference the undo record owns. */
            struct blob *old;
        } text;
    };
};

/* Appends a zeroed undo record and returns it for the caller to fill in. The pointer is
 * valid until the next call. Returns NULL if the state has no undo log. */
struct undo_record *undo_log_add(struct state *s, enum undo_kind kind);

/* Gives a bin this definition without an undo record, and returns the previous one. Either may be
 * NULL. The references change their owners. */
struct blob *bin_swap_definition(struct queue *bin, struct blob *definition) MUST_USE;

/* Adds an UNDO_VALUE record for a field that is about to change. */
#define UNDO_SAVE(s, field)                                                                        \
    do {                                                                                           \
        _Static_assert(sizeof(field) <= UNDO_VALUE_BYTES, "the field fits in an undo record");     \
        undo_log_save(s, &(field), sizeof(field));                                                 \
    } while (0)
/* Implements UNDO_SAVE(). */
void undo_log_save(struct state *s, void *field, size_t size_bytes);

#endif
