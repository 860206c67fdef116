/* Parcels: what passes between the network threads and the core. Plain data, no
 * protocol: src/protocol makes requests of what clients send, and bytes of replies.
 *
 * Network thread to core: struct request (one for each client request, answered exactly
 * once) and struct signal. Core to network thread: the same struct request, now with
 * its reply filled in, and deliveries, notices, pushes and closes. Whoever takes a
 * parcel out of a mailbox owns it and frees it with rpc_free().
 *
 * A client is named by a number that its node never uses twice, and at the leader also by
 * its origin. The numbers of the kinds are on the wire and in the log (rpc/encoding.h). */
#ifndef HF_RPC_RPC_H
#define HF_RPC_RPC_H

#include "base/blob.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/mailbox.h"
#include "queue/envelope.h"
#include "queue/record_fields.h"
#include "rpc/access.h"
#include "rpc/error.h"
#include "rpc/message_history.h"

enum rpc_kind {
    /* network thread to core, and back as its reply: struct request */
    RPC_LOGIN,
    RPC_PUBLISH,
    RPC_SETTLE,   /* ack and nack */
    RPC_CAPACITY, /* of a link: its credit */
    RPC_LOGOUT,
    RPC_ADMIN,
    RPC_REFUSED, /* a request that is nothing of these: code says why */
    /* the same way, but of who is not logged in: struct call (rpc/api_request.h) */
    RPC_API_REQUEST,
    RPC_ADMIN_REQUEST, /* the same, of the admin port: struct admin_request (rpc/admin_request.h) */
    /* network thread to core: struct signal */
    RPC_CLOSED,   /* the connection has ended; only for those that sent a LOGIN, or a
                      * CALL that is not answered */
    RPC_PROGRESS, /* bytes were taken by the connection's socket */
    /* core to network thread */
    RPC_DELIVERY,   /* struct delivery: a message for a subscriber */
    RPC_REVOCATION, /* struct revocation: an administrator took a held message */
    RPC_PUSH,       /* struct push: live statistics, or a notice of broker/events.h */
    RPC_DRAINED,    /* struct drained: a link was given all that there is */
    RPC_PROBE,      /* struct rpc_msg alone: a client that does not answer is closed */
    RPC_CLOSE,      /* struct rpc_msg alone: close without a word and without a code */
    /* a node's gateway to the leader */
    RPC_REATTACH, /* struct attach (rpc/reattach.h) */
};

/* A request or a call: it is answered exactly once. */
static inline bool
rpc_is_request(enum rpc_kind kind)
{
    return kind <= RPC_API_REQUEST;
}

struct rpc_msg {
    struct mail mail;          /* first: a mail is a parcel */
    struct list_node in_queue; /* owner's use while it waits (broker) */
    uint64_t conn;             /* the client's number */
    enum rpc_kind kind : 8;
    uint16_t origin; /* at the leader: by which gateway it came (broker/gateways.h) */
    /* Of what is asked: its gateway counts them. Of a delivery that is taken: the how
     * manyth of its client it is. */
    uint32_t seq;
};

/* A client's number: below RPC_CLIENT_SHIFT that of its connection, above it which
 * of the connection's clients it is, with 0 for the first and mostly only one. Bit 63
 * is set in the numbers of operators' commands. */
#define RPC_CLIENT_SHIFT 44
#define RPC_CLIENTS      (UINT32_C(1) << 19) /* on one connection */

static inline uint64_t
rpc_connection(uint64_t number)
{
    return number & ((UINT64_C(1) << RPC_CLIENT_SHIFT) - 1);
}

static inline uint32_t
rpc_client(uint64_t number)
{
    return (uint32_t)(number >> RPC_CLIENT_SHIFT) & (RPC_CLIENTS - 1);
}

static inline uint64_t
rpc_client_id(uint64_t connection, uint32_t client)
{
    return connection | (uint64_t)client << RPC_CLIENT_SHIFT;
}

enum queue_type {
    QUEUE_DISTRIBUTE,
    QUEUE_COPY,
};

/* What to do with the connection after a reply has left. */
enum after_reply {
    AFTER_NOTHING,
    AFTER_CLOSE,  /* TLS close, no close frame ("no close code") */
    AFTER_LOGOUT, /* close frame 1000 */
};

/* A publish, also in a login and in addmsg. What the broker fills in is zero: the time,
 * and the body's size and CRC. */
struct publish_fields {
    struct blob *body; /* body, then key, then attributes; or NULL */
    struct message_fields fields;
    uint8_t dedup_size; /* see publish_dedup() */
    uint8_t kind_size;  /* see publish_labels() */
    uint8_t path_size;
    bool has_bad_labels; /* a topic refuses it; to a queue labels mean nothing */
};

/* What a message is made of. All but the body may be empty. */
struct publish_parts {
    struct slice body;
    struct slice key;        /* at most LIMIT_KEY_BYTES */
    struct slice attributes; /* the caller sets their kind */
    struct slice dedup;      /* at most DEDUP_BYTES */
    struct labels labels;    /* unchecked */
};

/* Stands for a label that a client gave as something else than text. */
#define LABEL_BAD slice_of(" ", 1)

/* Copies them into a new publish->body, and sets their sizes. False: no memory. */
bool publish_set_parts(struct publish_fields *publish,
                       const struct publish_parts *parts) MUST_USE;

/* Its dedupid, or empty. It lies beyond the blob's size, for no message keeps it. */
static inline struct slice
publish_dedup(const struct publish_fields *publish)
{
    return slice_of(publish->body->data + publish->body->size, publish->dedup_size);
}

/* They lie after the dedupid. */
static inline struct labels
publish_labels(const struct publish_fields *publish)
{
    const uint8_t *at = slice_end(publish_dedup(publish));
    return (struct labels){slice_of(at, publish->kind_size),
                           slice_of(at + publish->kind_size, publish->path_size)};
}

/* What a holder makes of a message. */
enum outcome {
    OUTCOME_REJECT, /* a dead letter, or gone: on-reject */
    OUTCOME_ACK,
    OUTCOME_RELEASE, /* it waits again, last in the line */
    OUTCOME_UNSEEN,  /* its door could not send it: it waits again as if never given */
};

struct settle_fields {
    struct uuid id;
    bool has_id;
    bool has_retry; /* RELEASE: else the queue's retry delay counts */
    enum outcome outcome;
    uint32_t retry_ms;
    struct blob *reason; /* of reason_new(), or NULL */
};

/* A client's words as one line that is safe on a terminal: cut to LIMIT_REASON_BYTES,
 * with blanks for control characters. NULL: empty, no UTF-8, or no memory. */
struct blob *reason_new(struct slice text) MUST_USE;

/* How many messages a link may be given. */
struct credit_fields {
    uint64_t limit; /* deliveries since it began */
    /* Not 0: what cannot be used now is void, and a struct drained with this number
     * says when that is so. */
    uint64_t drain;
};

enum admin_command {
    ADMIN_GETLIVESTATS,
    ADMIN_GETSTATS,
    ADMIN_GETUSAGE,
    ADMIN_GETMSGS,
    ADMIN_GETMSG,
    ADMIN_ADDMSG,
    ADMIN_DELMSG,
    ADMIN_MOVETODLQ,
    ADMIN_GETDLQMSGS,
    ADMIN_GETDLQMSG,
    ADMIN_DELDLQMSG,
    ADMIN_GETCFG,
    ADMIN_SETCFG,
    /* beyond the manual: */
    ADMIN_REDRIVE,
    ADMIN_PURGE,
    ADMIN_HISTORY,
    ADMIN_AUDIT,
    ADMIN_NOTIFICATIONS,
    ADMIN_REMOTE, /* of two words: one of holdfastctl's (admin/json_request.h) */
};

enum bulk_scope {
    BULK_WAITING,
    BULK_ALL, /* held ones too */
    BULK_DLQ,
};

/* Which messages a redrive or purge is about. */
struct admin_bulk {
    enum bulk_scope scope;
    bool is_one; /* redrive: the message id, and nothing else here */
    bool is_dry;
    bool has_after;
    uint8_t reasons;  /* bits, as in queue/bulk.h; 0 any */
    uint8_t key_size; /* 0 any */
    uint8_t key[LIMIT_KEY_BYTES];
    uint32_t older_secs; /* dead for so long; 0 any */
    struct uuid after;
};

struct access_key;

/* A command of holdfastctl that an administrator gives. */
struct admin_remote {
    struct blob *request; /* the JSON object as it came */
    /* The broker adds who asks (malloc'ed), and where: */
    struct access_key *caller;
    struct actor actor;
    char queue[LIMIT_QUEUE_NAME_BYTES + 1];
    /* The node adds the answer, which may have passwords: */
    struct blob *result; /* a JSON object */
    struct blob *text;   /* for people, or NULL; of a failure: its reason */
};

struct admin_fields {
    enum admin_command command;
    bool has_subscribe;
    uint32_t subscribe_secs; /* 0, or 30 to 900 */
    bool flag;               /* average, totals; NOTICES: subscribe */
    bool has_date;    /* year, month and day are well formed (checked calendar) */
    uint64_t day;     /* days since 1970 */
    bool is_before;   /* page: before (else after) */
    bool is_open;     /* page: the empty string: from the start or the end */
    bool is_detailed; /* page of dead letters: why and when, and filters (bulk) */
    bool has_id;      /* id is a UUID (of a page or a message) */
    struct uuid id;
    uint32_t count;
    struct publish_fields publish;
    struct record_settings_set settings;
    struct admin_bulk bulk; /* REDRIVE, PURGE: with count at most; filters of a list */
    struct event_query events; /* AUDIT, NOTICES */
    struct bytes members;      /* of the reply, REPLY_MEMBERS */
    struct admin_remote remote;
};

/* A family byte (4, 6, or 0 when it is not known), then the IPv4 address, or the first
 * 64 bits of the IPv6 one. */
#define LOGIN_SOURCE_BYTES 9

/* A link is a client that names its queue and has no password: its door has checked
 * what it may do. Its requests need not wait for the login's reply; those after a
 * refusal get FAILURE_NO_QUEUE. broker/link.h says how it is given messages. */
struct link_fields {
    uint8_t name_size; /* 0: this is no link */
    char name[LIMIT_QUEUE_NAME_BYTES];
    struct actor actor;
    bool is_topic;      /* the client takes it for one */
    bool may_create;    /* the queue, if it is not there */
    bool is_presettled; /* a subscriber's messages are gone when they are given */
    struct access_verdict verdict;
};

/* What a client that has logged in is known by when it is attached to the next leader. */
struct login_token {
    uint32_t queue;
    uint64_t
        login_fingerprint; /* of its queue's password; 0: it is a link, or has an access key */
};

struct login_fields {
    struct link_fields link;            /* then only role counts beside it */
    uint32_t queue;                     /* queue number, known from the host name */
    uint8_t source[LOGIN_SOURCE_BYTES]; /* the client's address */
    enum queue_type type;
    enum login_role role;
    uint8_t username_size;
    uint8_t password_size;
    char username[LIMIT_USERNAME_BYTES];
    char password[LIMIT_PASSWORD_BYTES]; /* wiped as soon as it is verified */
    bool has_capacity;
    uint32_t capacity;
    bool has_session;
    bool has_session_id; /* session is a UUID; without it: FAILURE_SESSION */
    struct uuid session;
    bool replay;
    struct publish_fields publish;  /* publish in the login: body not NULL */
    struct login_token login_token; /* of the reply */
};

enum reply_shape {
    REPLY_STATUS,      /* {"status":"Success."} */
    REPLY_ID,          /* {"id":..,"status":"Success."} */
    REPLY_SESSION,     /* {"status":"Success.","sessionid":..} */
    REPLY_SUBSCRIBERS, /* {"status":"Success.","subscribers":N} */
    REPLY_LOGOUT,      /* {"status":"Logout Success."} */
    REPLY_LIVESTATS,   /* {"status":"Success.","csv":"9 numbers"} */
    REPLY_LIST,        /* {"status":"Success.","csv":"rows"} of getmsgs, getdlqmsgs */
    REPLY_MESSAGE,     /* {"status":"Success.","id":..,"msg":{..},"len":..,..} */
    REPLY_CONFIG,      /* {"status":"Success.","name":["w",value],..} */
    REPLY_STATS,       /* {"status":"Success.","csv":"rows"} of getstats */
    REPLY_USAGE,       /* the same of getusage */
    REPLY_BULK,        /* {"status":"Success.","count":N,"more":..,"last":..} */
    REPLY_RESULT,      /* {"status":"Success.","result":{..}} */
    REPLY_MESSAGE_HISTORY, /* {"status":"Success.","id":..,..,"csv":"rows"} */
    REPLY_MEMBERS, /* {"status":"Success.",..} with JSON that the broker wrote */
};

/* One message as administrators see it. In REPLY_MESSAGE body is a reference. */
struct message_view {
    struct uuid id;
    struct blob *body; /* body and key as in struct message; NULL in lists */
    struct message_fields fields;
    bool is_damaged;
    const char *dead_reason; /* of dead letters in lists; static */
    struct blob *dead_text;  /* what their last holder said; a reference, or NULL */
    uint64_t dead_ms;
    struct dead_letter_info dead_letter; /* REPLY_MESSAGE */
};

struct stats_row_view {
    uint64_t at_secs;
    uint64_t columns[9];
    uint8_t has_ipv4;
};

struct reply {
    uint16_t code; /* 0: success, and shape counts; else of rpc/error.h */
    enum reply_shape shape;
    enum after_reply after;
    struct uuid id;  /* REPLY_ID, REPLY_MESSAGE; a subscriber's login: its session */
    uint64_t number; /* subscribers; a link's login: max-message-bytes; of
                        notices, when it listens from now on: the last one's, and 1;
                        FAILURE_NO_DATA: ms of the first data; _FLAG, _COUNT: not 0
                        when the field was there, but wrong (set when parsed) */
    /* FAILURE_SETTING, FAILURE_READ_ONLY; SETTING_COUNT: messages-memory-used */
    enum setting_id setting;
    uint64_t live[STATS_COLUMNS];
    uint32_t row_count; /* of rows or history: malloc'ed, freed with the request */
    struct message_view *rows; /* REPLY_LIST; REPLY_MESSAGE: one */
    struct stats_row_view *history;
    uint64_t *config; /* SETTING_BASE_COUNT values and the memory used; malloc'ed */
    struct history_report *history_report; /* REPLY_MESSAGE_HISTORY; malloc'ed */
    /* REPLY_BULK: number of them, and after id there may be others; REPLY_LIST: the
     * same when it is detailed. */
    bool has_more;
    bool is_detailed; /* REPLY_LIST: dead letters with why and when */
};

/* A client's request and, on the way back, its reply. One allocation with its context
 * after it. */
struct request {
    struct rpc_msg rpc;
    /* What was found wrong already (the lowest code), 0 = nothing. The broker may know
     * a lower one. */
    uint16_t code;
    bool ends; /* the connection closes after the reply (no JSON, and the like) */
    uint16_t context_size;
    uint32_t charged_bytes;  /* network thread's own accounts: of what was read, */
    uint32_t expected_bytes; /* and of the reply to come */
    uint32_t
        back; /* its client's oldest unanswered request has parcel.number less this */
    /* filled by parse, used by kind */
    union {
        struct login_fields *login; /* malloc'ed: it is large and rare */
        struct publish_fields publish;
        struct settle_fields settle;
        uint32_t capacity;
        struct credit_fields credit;
        struct admin_fields *admin; /* malloc'ed */
    };
    struct reply reply;
    uint8_t context[]; /* the context's JSON text as it came; context_size 0 = none */
};

/* A request with room for its context; NULL when out of memory. All zero but the
 * context. kind LOGIN and ADMIN get their fields allocated, zeroed. */
struct request *
request_new(enum rpc_kind kind, uint64_t conn, struct slice context) MUST_USE;

static inline bool
request_is_remote(const struct request *r)
{
    return r->rpc.kind == RPC_ADMIN && r->admin->command == ADMIN_REMOTE;
}

struct signal {
    struct rpc_msg rpc;
    /* CLOSED, PROGRESS: deliveries whose whole frame was handed to TLS so far, and the
     * sum of their charge_bytes (see struct delivery). Replies and other frames do not
     * count. */
    uint64_t frames_sent;
    uint64_t bytes_sent;
};

#define DELIVERY_EXTRA_BYTES 128

struct delivery {
    struct rpc_msg rpc;
    struct uuid id;
    bool has_id;          /* false: a copy queue's message */
    bool has_dead_letter; /* it begins a struct dead_delivery */
    bool is_presettled;   /* its queue does not have it any more */
    struct blob *body;    /* a reference; as in struct message */
    struct message_fields fields;
    uint32_t deliveries; /* with this one; 0: the client is not told */
    /* What the account of unsent bytes is charged: the blob's size + DELIVERY_EXTRA_BYTES. The network
     * thread reports the same number as sent when the frame is handed to TLS. */
    uint32_t charge_bytes;
};

/* How much of its body is in the encoding of one door, which the others have to convert. */
static inline size_t
delivery_foreign_bytes(const struct delivery *d)
{
    return d->fields.type == BODY_AMQP ? d->fields.body_size : 0;
}

/* Of a dead letter. A struct of its own, because allocating and freeing more than 120
 * bytes would cost every delivery more. */
struct dead_delivery {
    struct delivery delivery;
    struct dead_letter_info dead_letter;
};

static inline const struct dead_letter_info *
delivery_dead_letter(const struct delivery *d)
{
    static const struct dead_letter_info none;
    return d->has_dead_letter ? &((const struct dead_delivery *)d)->dead_letter : &none;
}

struct revocation {
    struct rpc_msg rpc;
    struct uuid id;
    bool is_moved; /* movedtodlq, else deleted */
};

struct drained {
    struct rpc_msg rpc;
    uint64_t drain; /* of struct credit_fields */
};

struct push {
    struct rpc_msg rpc;
    uint64_t live[STATS_COLUMNS];
    struct bytes event; /* not empty: a notice as a JSON object, instead */
    uint64_t event_number;
};

/* Another request or call that asks the same, and shares its bodies. It has no answer yet. */
struct rpc_msg *rpc_copy(const struct rpc_msg *asked) MUST_USE;
/* Frees what its answer owns, so that it can be given another. */
void rpc_clear_reply(struct rpc_msg *asked);
/* Frees any parcel with all it owns; wipes passwords. NULL is fine. Any thread. */
void rpc_free(struct rpc_msg *rpc);
/* Frees all parcels of a chain, and leaves it empty. */
void rpc_list_free(struct mail_list *chain);
/* Puts more after to, and leaves more empty. O(1). */
void rpc_list_move(struct mail_list *to, struct mail_list *more);

#endif
