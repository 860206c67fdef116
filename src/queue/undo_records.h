/* Notes: what the verbs write into the journal. For src/queue alone.
 *
 * A note says how one thing was before, so that undoing is putting back. Notes are
 * undone strictly newest first, so each finds the state exactly as it left it. */
#ifndef HF_QUEUE_UNDO_RECORDS_H
#define HF_QUEUE_UNDO_RECORDS_H

#include "queue/access.h"
#include "queue/dedup.h"
#include "queue/index.h"
#include "queue/message_history.h"
#include "queue/undo.h"

enum undo_kind {
    UNDO_MARK,         /* an entry ends here */
    UNDO_MESSAGE,      /* was elsewhere, or nowhere */
    UNDO_SESSION,      /* had other fields */
    UNDO_SESSION_NEW,  /* was not there */
    UNDO_SESSION_GONE, /* was there */
    UNDO_QUEUE_NEW,
    UNDO_QUEUE_GONE,
    UNDO_EVENT_NEW,
    UNDO_EVENT_GONE,
    UNDO_NOTIFIED,
    UNDO_LOGIN,
    UNDO_SETTING,
    UNDO_ROW,  /* a history had one row less */
    UNDO_TRIM, /* a history had more days */
    UNDO_EPOCH,
    UNDO_FORMAT_VERSION,
    UNDO_MSG_HISTORY,  /* a message had one event less */
    UNDO_TEXT,         /* its trail had another text, or none */
    UNDO_ACCESS,       /* an access key was another one, or none */
    UNDO_DEDUP,        /* a dedupid was there, or was not */
    UNDO_TASKS,        /* a queue had other runs */
    UNDO_TOPIC,        /* had one message less, or more segments */
    UNDO_SUBSCRIPTION, /* had other fields */
};

struct undo_record {
    enum undo_kind kind;
    union {
        struct {
            uint64_t index;
            uint64_t timestamp_ms;
        } mark;
        struct {
            struct message *message;
            struct message_position old;
            bool is_gone; /* it went to MESSAGE_NONE: freed at commit */
        } message;
        struct {
            struct session *session;
            struct session_fields old;
        } session; /* UNDO_SESSION; _NEW and _GONE use the pointer */
        struct {
            struct session *session;
            uint64_t old_next;
        } session_new;
        struct {
            struct queue *queue;
            uint32_t old_next;
        } queue; /* _NEW, _GONE */
        struct {
            struct queue *queue;
            struct previous_login *old; /* owned: [0] the login, [1] what was kept */
            enum login_role role;
        } login;
        struct {
            struct queue *queue;
            enum setting_id id;
            uint64_t old;
            uint64_t old_changed_ms;
        } setting;
        struct {
            struct stats_history *history;
            struct stats_history *cut; /* UNDO_TRIM: owned */
        } history;
        struct {
            uint64_t old_leader;
            uint64_t old_floor_ms;
        } epoch;
        struct {
            uint32_t old;
        } format_version;
        struct stored_event *event; /* _NEW; _GONE: owned */
        struct {
            struct queue *queue;
            struct notified old;
        } notified;
        struct {
            struct stored_access *old; /* owned */
            struct stored_access *now; /* in the state */
        } access;
        struct {
            struct queue *queue;
            struct dedup *dedup; /* owned unless is_new */
            bool is_new;
        } dedup;
        struct {
            struct queue *queue;
            struct task_list *old; /* owned */
        } tasks;
        struct {
            struct topic *topic;
            struct cursor end;
            uint64_t last_ms;
            uint64_t since_ms;
            uint32_t crc;     /* of the last segment */
            uint32_t dropped; /* segments */
        } topic;
        struct {
            struct subscription_fields *fields;
            struct subscription_fields *old; /* owned */
        } subscription;
        struct {
            struct message *message;
            struct msg_history_event lost;
            bool has_lost;
        } msg_history;
        struct {
            struct message *message;
            struct blob *old; /* owned */
        } text;
    };
};

/* A zeroed note at the end, to be filled; NULL when the state has no journal. Valid
 * until the next one. */
struct undo_record *undo_log_add(struct state *s, enum undo_kind kind);
/* The oldest, the newest (NULL when empty), and taking them off. */
struct undo_record *undo_log_oldest(struct undo_log *j);
struct undo_record *undo_log_newest(struct undo_log *j);
void undo_log_drop_oldest(struct undo_log *j);
void undo_log_drop_newest(struct undo_log *j);
/* How many notes there are up to and including the last mark at or below index. */
size_t undo_log_committed(const struct undo_log *j, uint64_t index);
/* Where the state was before the oldest note. */
void undo_log_base(const struct undo_log *j,
                   uint64_t *ret_index,
                   uint64_t *ret_timestamp_ms);
void undo_log_set_base(struct undo_log *j, uint64_t index, uint64_t timestamp_ms);

#endif
