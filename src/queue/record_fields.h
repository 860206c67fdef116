/* The types of records and the fields of each: plain data, for src/rpc too. All
 * others include queue/record.h. */
#ifndef HF_QUEUE_RECORD_FIELDS_H
#define HF_QUEUE_RECORD_FIELDS_H

#include "base/limits.h"
#include "base/uuid.h"
#include "queue/event_fields.h"
#include "queue/login.h"
#include "queue/message_fields.h"
#include "queue/settings.h"
#include "queue/topic_fields.h"

enum record_type {
    RECORD_NOOP = 1,  /* nothing; also moves the clock */
    RECORD_EPOCH = 2, /* a new leader: sessions are saved or ended */
    RECORD_QUEUE_CREATE = 3,
    RECORD_QUEUE_DELETE = 4,
    RECORD_LOGIN_SET = 5,
    RECORD_SETTINGS_SET = 6,
    RECORD_PUBLISH = 7,
    RECORD_ASSIGN = 8,       /* a waiting message goes to a session */
    RECORD_ACK = 9,          /* a held message is done */
    RECORD_NACK = 10,        /* a held message goes to the DLQ */
    RECORD_DELETE = 11,      /* waiting, held or delayed, by an administrator */
    RECORD_MOVE_TO_DLQ = 12, /* waiting, held or delayed, by an administrator */
    RECORD_DLQ_DELETE = 13,
    RECORD_SESSION_OPEN = 14,
    RECORD_SESSION_RESUME = 15,
    RECORD_SESSION_CAPACITY = 16,
    RECORD_SESSION_SAVE = 17,
    RECORD_SESSION_END = 18,      /* what it held goes to the back of the queue */
    RECORD_SESSION_RECEIVED = 19, /* first delivery of durability 0 */
    RECORD_STATS_ROW = 20,
    RECORD_USAGE_ROW = 21,
    RECORD_RELEASE = 22,        /* one held message back to the waiting ones */
    RECORD_REDRIVE = 23,        /* a dead letter back to the waiting ones, same id */
    RECORD_HISTORY_TRIM = 24,   /* rows of days before one are dropped */
    RECORD_FORMAT_VERSION = 25, /* what the cluster may write from here on */
    RECORD_REDRIVE_SOME = 26,   /* dead letters back among the waiting ones */
    RECORD_PURGE = 27,          /* waiting, held or dead ones are removed */
    RECORD_SESSION_CLOSE = 28,  /* as SESSION_END, by an operator */
    RECORD_LEASE = 29,          /* a waiting message is held until a time */
    RECORD_EXTEND = 30,         /* until another time */
    RECORD_LEASES_OVER = 31,    /* the times of some are up: they come back */
    RECORD_RETURN = 32,         /* one that is held or leased comes back */
    RECORD_LINK_OPEN = 33,      /* as SESSION_OPEN, of a link */
    RECORD_REASON = 34,         /* why a message failed, in its holder's words */
    RECORD_DEDUPS_FORGET = 37,  /* the oldest dedupids of a queue */
    RECORD_ACCESS_SET = 40,     /* an access key, new or with other fields */
    RECORD_ACCESS_DELETE = 41,
    RECORD_TASK_SET = 43,     /* a run starts or ends */
    RECORD_TASK_STEP = 44,    /* it moves some messages */
    RECORD_TOPIC_CREATE = 45, /* a queue made in this entry is a topic */
    RECORD_TOPIC_TRIM = 46,   /* its archive drops the oldest segments */
    RECORD_SUBSCRIPTION_SET =
        47,            /* a queue made in this entry is one; or one changes */
    RECORD_FEED = 48,  /* it gets messages from the archive */
    RECORD_EVENT = 50, /* a line of the audit log, or a notice */
    RECORD_LOGGED_REPLIES =
        51, /* answers, for the node of those who asked; no change */
    RECORD_SESSION_REATTACH = 52, /* saved no longer: its connection is still there */
    RECORD_TYPE_COUNT
};

struct record_queue_create {
    struct slice name;
    enum queue_tier tier;
    uint64_t settings[SETTING_COUNT];
    struct login_secret logins[ROLE_COUNT];
};

#define RECORD_LOGIN_KEEPS 0x80 /* beside the role: keep_until_ms follows */

struct record_login_set {
    enum login_role role;
    struct login_secret login;
    uint64_t keep_until_ms; /* the one before is good until then; 0: no more */
};

enum dead_reason {
    DEAD_NACK = 1,
    DEAD_MOVED = 2,
    DEAD_DAMAGED = 3,
    DEAD_ATTEMPTS = 4, /* given max-deliveries times */
};
#define DEAD_REASONS 5 /* with 0, which none has */

struct record_settings_set {
    uint32_t count;
    struct {
        enum setting_id id;
        uint64_t value;
    } items[SETTING_COUNT];
};

struct record_session {
    uint64_t session;  /* session number = place in the line, unique in the queue */
    struct uuid id;    /* OPEN, RESUME: the (new) session id */
    uint32_t capacity; /* OPEN, RESUME, CAPACITY */
    uint64_t order;    /* END: order of the first message given back; the next ones
                          follow by one, in the order they were held */
    uint64_t
        dead_order; /* END: the same of those that go where the queue's dead letters
                            go; 0: these stay with the queue */
};

struct record_message {
    struct uuid id;
    uint64_t session; /* ASSIGN: to whom */
    uint64_t order;   /* RELEASE, REDRIVE: the new order; ready = the entry's stamp */
    uint64_t dead_order; /* NACK, MOVE_TO_DLQ: as in struct record_session */
};

struct record_lease {
    struct uuid id;
    uint32_t lease;    /* its number */
    uint64_t until_ms; /* when it ends */
};

/* Orders are as in struct record_session. */
struct record_leases_over {
    uint32_t count;
    uint64_t order;
    uint64_t dead_order;
};

struct record_return {
    struct uuid id;
    uint64_t ready_ms; /* when it may be given again; 0: the queue's settings say */
    uint64_t order;
    uint64_t dead_order;
    uint8_t is_unseen; /* it was sent to nobody: 1 */
};

struct record_reason {
    struct uuid id;
    struct slice text; /* 1 to LIMIT_REASON_BYTES of UTF-8 */
};

/* broker/reply_log.h. */
struct record_logged_replies {
    uint64_t gateway;
    struct slice items;
};

/* An access key. */
struct record_access {
    struct slice id;         /* ACCESS_DELETE: this alone */
    struct slice secrets[2]; /* the second one: the one before, or empty */
    uint64_t until_ms;       /* it is good until then; 0: there is none */
    struct slice rules;      /* text for access_rules_parse() */
};

/* Which messages: queue/bulk.h. */
struct record_bulk {
    struct uuid first; /* ids from here ... */
    struct uuid last;  /* ... to here, both with them */
    uint32_t count;    /* so many fit */
    uint8_t
        states; /* BULK_STATE_DEAD, or BULK_STATE_WAITING and BULK_STATE_IN_FLIGHT or one of them */
    uint8_t reasons;    /* of dead ones: a bit for each dead_reason; 0 any */
    bool is_redrive;    /* the type is REDRIVE_SOME */
    uint64_t before_ms; /* of dead ones: died before; 0 any */
    struct slice key;   /* publisherkey; empty: any */
    uint64_t order; /* REDRIVE_SOME: of the first one; the next ones follow by one */
};

enum task_kind {
    TASK_REDRIVE, /* the queue's own dead letters, or those in NAME.dlq, wait again */
    TASK_MOVE,    /* what waits goes to another queue */
    /* Only for subscriptions: */
    TASK_REPLAY,     /* messages come again from the archive */
    TASK_DRY_REPLAY, /* the same are only counted */
    TASK_KINDS
};

enum task_state {
    TASK_RUNNING,
    TASK_FINISHED,
    TASK_CANCELLED,
    TASK_FAILED,
};

/* A run (queue/task.h): in its record, in the state, and for whoever asks. */
struct queue_task {
    struct uuid id;
    enum task_kind kind;
    enum task_state state;
    uint16_t failure; /* TASK_FAILED: of rpc/error.h; else 0 */
    uint32_t rate;    /* messages a second at most; 0: no limit */
    uint64_t started_ms;
    uint64_t ended_ms; /* 0 while it runs */
    uint64_t moved;
    /* Dead or ready at its start, whatever their key and reason. A replay: the messages
     * of the segments that it reads, and when it has finished the same as moved. */
    uint64_t total;
    uint64_t
        before_ms;    /* it takes those that died, were ready or were accepted before */
    uint64_t from_ms; /* a replay: and that were accepted then or later */
    struct cursor cursor; /* a replay: how far it has come */
    uint8_t reasons;      /* these three as in struct record_bulk */
    uint8_t key_size;
    uint8_t key[LIMIT_KEY_BYTES];
    uint32_t target; /* TASK_MOVE: a queue's number; 0: each to where it died */
    char
        target_name[LIMIT_QUEUE_NAME_BYTES + 1]; /* to be shown, also when it is gone */
};

struct record_task_step {
    struct uuid id;     /* of the run */
    struct slice moves; /* of each message its id and its new order */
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

struct record_stats_row {
    uint64_t at_secs;
    uint64_t columns[STATS_COLUMNS];
};

#define USAGE_COLUMNS 5 /* net sent, net received, storage written, read, held */
struct record_usage_row {
    uint64_t at_secs;
    uint64_t columns[USAGE_COLUMNS];
    uint8_t has_ipv4;
};

#endif
