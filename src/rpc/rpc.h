/* Defines the RPC messages that network threads and the core thread exchange. They are
 * plain data and independent of protocols. src/protocol converts between them and the
 * bytes of each protocol.
 *
 * A network thread sends a struct request for each client request, and a struct signal
 * for connection events. The core thread returns each request exactly once with its
 * reply filled in. It also sends the unsolicited messages listed in enum rpc_kind, such
 * as deliveries. The thread that removes a message from a mailbox owns it and frees it
 * with rpc_free().
 *
 * A client has an id that its node never reuses. The leader identifies a client by that
 * id and by rpc_msg.origin, the number that it has given to the gateway of the client's
 * node.
 *
 * The values of enum rpc_kind are part of the peer protocol and the log format
 * (rpc/encoding.h). */
#ifndef HF_RPC_RPC_H
#define HF_RPC_RPC_H

#include "base/blob.h"
#include "base/container/list.h"
#include "base/container/mailbox.h"
#include "base/limits.h"
#include "queue/record/record_fields.h"
#include "queue/topic/envelope.h"
#include "rpc/access.h"
#include "rpc/end_reason.h"
#include "rpc/error.h"
#include "rpc/identity.h"
#include "rpc/link_options.h"
#include "rpc/message_history.h"
#include "rpc/node_fields.h"

enum rpc_kind {
    /* Requests to the core thread that return with their reply (struct request): */
    RPC_LOGIN,
    RPC_PUBLISH,
    RPC_SETTLE,   /* An ack or nack. */
    RPC_CAPACITY, /* A capacity update, or the credit of an AMQP link. */
    RPC_LOGOUT,
    RPC_ADMIN,
    RPC_TRANSACTION, /* Atomic sends and settlements (rpc/transaction.h). */
    RPC_BATCH,       /* Several publishes or acks (rpc/client_batch.h). */
    RPC_REFUSED,     /* An unrecognized request. request.code has the error. */
    /* A request without a login session (struct api_request, rpc/api_request.h). */
    RPC_API_REQUEST,
    RPC_ADMIN_REQUEST, /* A request from the admin port (rpc/admin_request.h). */
    /* Signals to the core thread (struct signal): */
    /* The connection has ended. Sent only if the client sent RPC_LOGIN or a transaction, or
     * has a pending API request. */
    RPC_CLOSED,
    /* Reports that the connection has written more deliveries to its client, so the
     * broker may send more. Also reports a change of signal.is_unresponsive. */
    RPC_PROGRESS,
    /* Messages to a network thread: */
    RPC_DELIVERY, /* A message for a consumer (struct delivery). */
    /* An in-flight message was taken from its consumer (struct revocation). */
    RPC_REVOCATION,
    RPC_PUSH, /* Live statistics or a notification (struct push). */
    /* An AMQP link has received all available messages (struct drained). */
    RPC_DRAINED,
    /* Checks that the client responds, and closes it otherwise. No fields. */
    RPC_PROBE,
    /* Ends the client for rpc_msg.end_reason. No other fields. */
    RPC_CLOSE,
    /* From a gateway to the leader: */
    RPC_REATTACH, /* See struct reattach (rpc/reattach.h). */
};

/* Returns true for client requests and API requests, which get exactly one reply. */
static inline bool
rpc_is_request(enum rpc_kind kind)
{
    return kind <= RPC_API_REQUEST;
}

struct rpc_msg {
    /* Must be first, so that a struct mail can be cast to an RPC message. */
    struct mail mail;
    /* A list node that the message's current owner may use, for example to keep it in a
     * list of pending requests. */
    struct list_node in_queue;
    uint64_t conn; /* The client id. */
    enum rpc_kind kind : 8;
    enum end_reason end_reason : 4; /* For RPC_CLOSE. */
    /* For a pending request, its gateway's score for the leaders that failed while they had the
     * request (gateway/retry_limit.c). */
    unsigned failure_score : 3;
    /* If set, the request has no effect and fails with FAILURE_CHAIN_BROKEN unless the chain of its
     * connection is intact (broker/core/connection.h). */
    unsigned is_chained : 1;
    /* On the leader, the number by which the broker knows the gateway of the client's
     * node (broker/gateways.h). */
    uint16_t origin;
    /* For a request, the sequence number assigned by its gateway. For a presettled
     * delivery, and for any delivery that has reached its AMQP link, the delivery's
     * sequence number for that client. */
    uint32_t seq;
};

/* The bits of a client id below RPC_CLIENT_SHIFT are the connection id. The higher bits
 * are the client's index within the connection, which is 0 for the first and usually
 * only client. Bit 63 is set in the ids of operator commands. */
#define RPC_CLIENT_SHIFT 44
/* The maximum number of clients per connection. */
#define RPC_CLIENTS      (UINT32_C(1) << 19)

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

/* The action on the connection after a reply has been sent. */
enum after_reply {
    AFTER_NOTHING,
    AFTER_CLOSE,  /* Closes TLS without a WebSocket close frame. */
    AFTER_LOGOUT, /* Sends a close frame with code 1000. */
};

/* What happens to a message that reaches no queue (broker/publish/unroutable.h). */
enum if_unroutable {
    UNROUTABLE_DROP,   /* It is kept only for a deleted queue. */
    UNROUTABLE_KEEP,   /* It is also kept if its exchange names its receivers. */
    UNROUTABLE_RETURN, /* It is never kept, because its publisher is told. */
};

/* The message that a client sends in a publish request, with a login, or in the admin
 * command addmsg. The acceptance time, body size and body CRC in `fields` are zero
 * until the broker sets them. */
struct publish_fields {
    struct blob *body; /* The body, message key, attributes and job id, or NULL. */
    struct message_fields fields;
    /* The size of the deduplication id that publish_dedup() returns. */
    uint8_t dedup_size;
    /* kind_size and path_size are the sizes of the kind and subject that
     * publish_labels() returns. */
    uint8_t kind_size;
    uint8_t path_size;
    /* True if the client's kind or subject label was invalid. A topic then rejects the
     * message. A queue ignores labels. */
    bool has_bad_labels;
    /* If set, the broker replaces fields.durability with the queue's
     * default-durability. */
    bool uses_default_durability;
    /* If set, the broker replaces fields.delay_secs with the queue's delay-secs. */
    bool uses_default_delay;
    /* If set, the broker accepts the message even if it expires before its delay ends. */
    bool allows_late_delay;
    /* If set, the message may overdraw a rate quota, because its sender cannot be told to retry.
     * The reply says how long the sender must wait (broker/tenant/publish_rate.h). */
    bool may_overdraw;
    /* The size that the queue's max-message-bytes limits, as the client's protocol
     * defines it. 0 if the broker does not apply that limit to the client, and UINT32_MAX if the
     * protocol has discarded the message without learning its size. */
    uint32_t counted_bytes;
    /* True in a space check, whose counted_bytes add to the size of `body` for the limits on memory and
     * disk space. Only the broker sets it. */
    bool lacks_body;
    /* If set, the message replaces a pending job with its job id, instead of being dropped. */
    bool replaces_job;
    /* True if the message comes from a holding queue, so that no exchange delays it again. Only the
     * broker sets it. */
    bool is_released : 1;
    /* True if the job that the message replaces is in flight. Only the broker sets it. */
    bool replaces_started_job : 1;
    uint8_t if_unroutable; /* An enum if_unroutable. Only the broker sets it. */
    /* The delivery time in ms since 1970, from which the broker computes the delay, or 0. */
    uint64_t deliver_at_ms;
    /* Lets the broker recognize a retried publish. The client supplies `seq`, the
     * sequence number of this publish, and `forgotten`, the sequence number up to which
     * it has received all replies. The broker fills in the number that identifies the
     * producer. */
    struct producer_sequence producer;
};

/* What a successful publish has done. The confirms of a batch contain these numbers. */
enum publish_outcome {
    PUBLISH_STORED,
    PUBLISH_DUPLICATE, /* The message was dropped because of its deduplication id. */
    PUBLISH_JOB_CREATED,
    PUBLISH_JOB_KEPT, /* The message was dropped, because a waiting job has its id. */
    PUBLISH_JOB_REPLACED,
    PUBLISH_JOB_IN_FLIGHT, /* The message was dropped, because an in-flight job has its id. */
    PUBLISH_JOB_REPLACED_STARTED, /* The replaced job was in flight. Since format version 2. */
    PUBLISH_OUTCOMES
};

/* The components of a message. All except the body may be empty. */
struct publish_parts {
    struct slice body;
    struct slice key;        /* At most LIMIT_KEY_BYTES. */
    struct slice attributes; /* The caller sets fields.attributes_kind. */
    struct slice job;        /* From job_id_store(). */
    struct slice dedup;      /* At most DEDUP_BYTES. */
    struct labels labels;    /* Not yet validated. */
};

/* A label value that always fails validation. A protocol uses it if the client sent a
 * message kind or subject that is not a string. */
#define LABEL_BAD slice_of(" ", 1)

/* Copies the message components in `parts` into a new blob, publish->body, and
 * records their sizes in *publish, except the body size. Returns false if memory is
 * exhausted. */
bool publish_set_parts(struct publish_fields *publish, const struct publish_parts *parts) MUST_USE;

/* Returns the stored form of the job id, which may be empty. */
static inline struct slice
publish_job_id(const struct publish_fields *publish)
{
    uint8_t size = publish->fields.job_size;
    return slice_of(publish->body->data + publish->body->size - size, size);
}

/* Returns the deduplication id, which may be empty. It is in the same allocation as
 * publish->body, after the bytes that the blob's size covers, because it is not part of
 * the stored message. */
static inline struct slice
publish_dedup(const struct publish_fields *publish)
{
    return slice_of(publish->body->data + publish->body->size, publish->dedup_size);
}

/* Returns the message's labels, which are the kind and subject that subscriptions
 * filter on. They are stored directly after the deduplication id. */
static inline struct labels
publish_labels(const struct publish_fields *publish)
{
    const uint8_t *at = slice_end(publish_dedup(publish));
    return (struct labels){slice_of(at, publish->kind_size),
                           slice_of(at + publish->kind_size, publish->path_size)};
}

/* The ways in which a consumer can settle a message. */
enum outcome {
    OUTCOME_REJECT, /* Dead-letters or discards the message, according to on-reject. */
    OUTCOME_ACK,
    OUTCOME_RELEASE, /* Requeues the message at the back of the queue. */
    /* The consumer shut down while it was processing the message. The message returns to
     * its old position. The delivery is not a failure (broker/delivery/retry.h). */
    OUTCOME_INTERRUPTED,
    /* The consumer failed to process the message. The delivery counts towards max-deliveries.
     * The message returns to its old position, unless the queue has a retry
     * delay. */
    OUTCOME_FAILED,
    OUTCOME_SNOOZE, /* Postpones the message by retry_ms. The delivery does not count. */
    /* The protocol could not send the message, or the consumer has not started to process
     * it. The message returns to its old position, and the delivery does not count. */
    OUTCOME_UNSEEN,
};

struct settle_fields {
    struct uuid id;
    bool has_id;
    /* If set, for OUTCOME_RELEASE, retry_ms overrides the queue's retry delay. Always set
     * for OUTCOME_SNOOZE. */
    bool has_retry;
    /* If set, the message is not delivered to this AMQP link again. */
    bool is_undeliverable_here;
    /* If set, a transaction skips this settlement if the message was certainly deleted while this
     * consumer had it. */
    bool may_be_deleted;
    /* True if the protocol does not pass the reply on to the client (broker/delivery/settle.c). */
    bool is_unconfirmed;
    /* If set, OUTCOME_SNOOZE also stops the queue's deliveries. reply.number is then 1 if it has
     * done so, which needs format version 2. */
    bool holds_queue;
    enum outcome outcome;
    uint64_t retry_ms;
    struct blob *reason; /* The consumer's failure reason from reason_new(), or NULL. */
    /* The sequence number of the delivery that an AMQP link settles. The deliveries to a
     * link are numbered from 1, modulo 2^32. If it is 0, the request applies to whichever
     * delivery of the message the consumer has. */
    uint32_t delivery_seq;
};

/* Returns a new blob with a client's failure reason as one line that is safe to print
 * on a terminal. Truncates the text to LIMIT_REASON_BYTES and replaces control
 * characters with spaces. Returns NULL if the text is empty or not UTF-8, or if memory
 * is exhausted. */
struct blob *reason_new(struct slice text) MUST_USE;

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
    /* Extensions to the base protocol: */
    ADMIN_REDRIVE,
    ADMIN_PURGE,
    ADMIN_HISTORY,
    ADMIN_AUDIT,
    ADMIN_NOTIFICATIONS,
};

enum bulk_scope {
    BULK_WAITING,
    BULK_ALL, /* Waiting and in-flight messages. */
    BULK_DLQ,
};

/* Selects the messages of a redrive or purge. */
struct admin_bulk {
    enum bulk_scope scope;
    /* If set, only the message admin_fields.id is redriven, and the other fields here
     * are ignored. */
    bool is_one;
    bool is_dry;
    bool has_after;
    uint8_t reasons;  /* A bit mask of enum dead_reason. 0 matches any reason. */
    uint8_t key_size; /* The size of the message key to match. 0 matches any key. */
    uint8_t key[LIMIT_KEY_BYTES];
    uint32_t older_secs; /* The minimum time since dead-lettering, or 0. */
    struct message_match match;
    struct uuid after;
};

struct client_batch;
struct transaction;

struct admin_fields {
    enum admin_command command;
    bool has_subscribe;
    /* The interval at which to push live statistics, 30 to 900, or 0 to stop. */
    uint32_t subscribe_secs;
    /* The request's boolean option: "average" for getstats, "totals" for getusage, or
     * "subscribe" for notifications. */
    bool flag;
    /* True if the request's year, month and day form a valid calendar date. */
    bool has_date;
    uint64_t day; /* Days since 1970. */
    /* If set, the requested page of messages is before `id` instead of after it. */
    bool is_before;
    /* True if the request's "before" or "after" field was an empty string. An empty
     * "before" requests the last page of messages, and an empty "after" requests the
     * first. */
    bool is_open;
    /* If set, a page of dead letters includes reasons and times, and the filters in
     * `bulk` apply. A request for dead letters then also covers a shared dead-letter
     * queue (broker/core/dead_letters.h). */
    bool is_detailed;
    bool has_names; /* If set, a page of messages includes the name of each one. */
    /* True if the request's message id or page boundary is a valid UUID, which is then
     * in `id`. */
    bool has_id;
    struct uuid id;
    uint32_t count;
    /* While the broker lists messages for this request, it records here how many it has
     * examined and the id after which it will continue. These two fields are not
     * encoded. */
    uint32_t examined;
    struct uuid cursor;
    struct publish_fields publish;
    /* The start of the name for which the parser has refused an addmsg, or empty. It is not encoded. */
    char unknown_field[32];
    struct record_settings_set settings;
    /* The filters for REDRIVE, PURGE and listings. The field `count` above limits the
     * number of messages. */
    struct admin_bulk bulk;
    struct event_query events; /* For ADMIN_AUDIT and ADMIN_NOTIFICATIONS. */
    struct bytes members;      /* The JSON members of a REPLY_MEMBERS reply. */
    /* The caller of broker_admin_request(), for authz_allow_parked(). It is not encoded. */
    struct credential credential;
    struct actor_address address; /* For the audit log. */
};

/* A client address consists of a family byte (4, 6, or 0 if unknown) and the IPv4
 * address or the first 64 bits of the IPv6 address. */
#define LOGIN_SOURCE_BYTES 9

/* The login of an AMQP link, which is a client that names its queue and has no
 * password. The AMQP protocol code has already checked the permissions. A link may send
 * requests before the login reply arrives, and they fail with FAILURE_NO_QUEUE if the
 * login is rejected. broker/client/link.h describes delivery to links. */
struct link_fields {
    /* The size of `name`, or 0 if the client is not an AMQP link. */
    uint16_t name_size;
    char name[STORED_NAME_BYTES]; /* The stored name of the queue or topic. */
    struct actor actor;
    uint32_t key;        /* The number of the client's access key, or KEY_ANONYMOUS. */
    uint32_t generation; /* See struct credential. */
    bool may_create;     /* If set, the queue is created if it does not exist. */
    /* If set, the queue is created even if a topic has the same plain name. */
    bool may_share_topic_name;
    /* If set, messages are removed when they are delivered, without an ack. */
    bool is_presettled;
    uint16_t options; /* A mask of enum link_option (rpc/link_options.h). */
    struct access_verdict verdict;
    /* The text of a consumer's JMS selector, or NULL. The request owns this reference. */
    struct blob *selector;
};

/* The proof of an earlier login, which a gateway presents when it reattaches the client
 * to a new leader. */
struct login_token {
    uint64_t queue;
    /* The number of the client's access key, KEY_ANONYMOUS, or KEY_NONE for a queue password. */
    uint32_t key;
    uint32_t generation; /* See struct credential. */
    /* The tenant that the client is charged to. For a queue password, it is the key number of the
     * queue's owner, or else TENANT_OF_QUEUE plus the queue number. Otherwise it equals `key`. */
    uint64_t tenant;
    /* The number and generation of a publisher's producer (broker/core/producer.h). The
     * generation is 0 if the client has no producer. */
    uint64_t producer;
    uint64_t producer_generation;
    /* True if the loss of its clients can delete the queue. */
    bool has_lifetime;
};

/* The queue settings that the reply to a login in extended mode reports. The reply to a consuming
 * link has only max_capacity. */
struct login_settings {
    uint32_t max_message_bytes;
    uint32_t consumer_timeout_secs;
    uint32_t max_capacity;
    uint32_t ack_timeout_secs;
};

struct login_fields {
    /* The parameters for attaching an AMQP link. Of the other fields, such a login uses
     * only `node`, `identity` and `role`. */
    struct link_fields link;
    struct node_fields node;
    struct client_identity identity;    /* Only used for a consumer. */
    uint64_t queue;                     /* The queue number, derived from the host name. */
    uint8_t source[LOGIN_SOURCE_BYTES]; /* The client's address. */
    enum queue_type type;
    enum login_role role;
    uint8_t username_size;
    uint8_t password_size;
    char username[LIMIT_USERNAME_BYTES];
    char password[LIMIT_PASSWORD_BYTES]; /* Wiped as soon as it is verified. */
    bool has_capacity;
    uint32_t capacity;
    bool has_session;
    /* True if the client's session id is a valid UUID, which is then in `session`.
     * Otherwise a resume fails with FAILURE_SESSION. */
    bool has_session_id;
    struct uuid session;
    bool replay;
    bool has_producer;       /* True if a publisher opens or resumes a producer. */
    struct uuid producer_id; /* The producer to resume, or zero to open a new one. */
    /* A message sent with the login, if body is not NULL. */
    struct publish_fields publish;
    /* Set by the broker after a successful login, for reattaching the client after a
     * failover. */
    struct login_token login_token;
    /* True if a publisher or subscriber asks for the WebSocket protocol's extended mode.
     * The broker then fills in `settings` when the login succeeds. */
    bool is_extended;
    struct login_settings settings;
    /* True if the client enables batches. This field and the next are not encoded. */
    bool has_batches;
    bool has_unconfirmed_acks; /* True if a subscriber's ack batches need not wait for an fsync. */
    bool
        confirms_started; /* True if a batch may contain PUBLISH_JOB_REPLACED_STARTED. Not encoded. */
    /* Set by the gateway if the leader may treat a batch unlike single requests. Not encoded. */
    bool forbids_combining;
};

enum reply_shape {
    REPLY_STATUS,          /* {"status":"Success."} */
    REPLY_ID,              /* {"id":..,"status":"Success."} */
    REPLY_SESSION,         /* {"status":"Success.","sessionid":..} */
    REPLY_PRODUCER,        /* {"status":"Success.","producerid":..} */
    REPLY_SUBSCRIBERS,     /* {"status":"Success.","subscribers":N} */
    REPLY_LOGOUT,          /* {"status":"Logout Success."} */
    REPLY_LIVESTATS,       /* {"status":"Success.","csv":"9 numbers"} */
    REPLY_LIST,            /* {"status":"Success.","csv":"rows"} of getmsgs, getdlqmsgs */
    REPLY_MESSAGE,         /* {"status":"Success.","id":..,"msg":{..},"len":..,..} */
    REPLY_CONFIG,          /* {"status":"Success.","name":["w",value],..} */
    REPLY_STATS,           /* {"status":"Success.","csv":"rows"} of getstats */
    REPLY_USAGE,           /* Like REPLY_STATS, for getusage. */
    REPLY_BULK,            /* {"status":"Success.","count":N,"more":..,"last":..} */
    REPLY_MESSAGE_HISTORY, /* {"status":"Success.","id":..,..,"csv":"rows"} */
    REPLY_MEMBERS,         /* {"status":"Success.",..} with JSON that the broker wrote */
};

/* A message in an admin reply. */
struct message_view {
    struct uuid id;
    /* An owned reference to the body, message key, attributes and envelope. NULL in a
     * listing of messages. */
    struct blob *body;
    struct message_fields fields;
    bool is_damaged;
    /* In a listing of dead letters, the static name of the reason for
     * dead-lettering. */
    const char *dead_reason;
    /* An owned reference to the consumer's last failure reason, or NULL. */
    struct blob *dead_text;
    struct blob *name; /* An owned reference to the name of the task or type, or NULL. */
    uint64_t dead_ms;
    struct dead_letter_info dead_letter; /* For REPLY_MESSAGE. */
};

struct stats_row_view {
    uint64_t at_secs;
    uint64_t columns[9];
    uint8_t has_ipv4;
};

struct reply {
    /* An error from rpc/error.h, or 0 for success. shape applies only on success. */
    uint16_t code;
    enum reply_shape shape;
    enum after_reply after;
    union {
        /* The message id for REPLY_ID and REPLY_MESSAGE, the session id for
     * REPLY_SESSION, or the producer id for REPLY_PRODUCER. */
        struct uuid id;
        struct late_delay late; /* If failure_is_late_delay(code). */
    };
    /* The meaning depends on the reply:
     *
     * - REPLY_ID: the enum publish_outcome of a publish, and otherwise 0.
     * - REPLY_SESSION: 1 plus the number of messages that a resume with replay resends, or 0.
     * - REPLY_SUBSCRIBERS: the number of consumers.
     * - A successful publish with may_overdraw: see request_rate_wait_ms().
     * - The login of an AMQP link: the maximum size of a message with all its sections.
     * - The start of a subscription to notifications: the last event number plus 1.
     * - FAILURE_JSON: 1 if the request was a malformed binary batch, and otherwise 0.
     * - FAILURE_COMMAND: 1 if the command belongs to the admin port, and otherwise 0.
     * - FAILURE_NO_DATA: the time of the earliest data in ms.
     * - FAILURE_FLAG and FAILURE_COUNT: set by the parser, and not 0 if the field was
     *   present but invalid. */
    uint64_t number;
    /* The offending setting for FAILURE_SETTING and FAILURE_READ_ONLY. The value
     * SETTING_COUNT means messages-memory-used, which clients see as a read-only
     * setting but which has no setting id. */
    enum setting_id setting;
    uint64_t live[STATS_COLUMNS];
    /* The number of elements in `rows` or `history`. The request owns both arrays. */
    uint32_t row_count;
    struct message_view *rows; /* For REPLY_LIST, or one element for REPLY_MESSAGE. */
    struct stats_row_view *history;
    /* For REPLY_CONFIG, an owned array of SETTING_BASE_COUNT setting values followed by
     * the queue's memory use. */
    uint64_t *config;
    struct history_report *history_report; /* For REPLY_MESSAGE_HISTORY. Owned. */
    uint64_t lag; /* For REPLY_BULK, the messages that a purge has left in archives. */
    /* For REPLY_BULK, and for a REPLY_LIST with is_detailed or has_names set, true if more messages
     * may match after the message `id`. A REPLY_BULK also has the number of affected
     * messages in `number`. */
    bool has_more;
    /* If set, a REPLY_LIST of dead letters includes reasons and times. */
    bool is_detailed;
    bool has_names;
};

/* A network thread's record of a request's place in its flow (net/flows.h). It is not encoded. */
struct flow_ticket {
    uint64_t flow;     /* The key of the flow. */
    uint64_t position; /* The flow's sent bytes including this request, or 0 if not counted. */
    /* The low bits of the queue's number. A protocol sets this if one connection can log in to
     * several queues. */
    uint32_t queue;
    bool has_waited;    /* True if the request had to wait for a window. */
    bool is_short_poll; /* True if a receive with the queue's wait is not expected to wait. */
};

/* A client request and its reply. A client may attach a JSON value, called the context,
 * which the reply echoes. It is stored at the end of the same allocation. */
struct request {
    struct rpc_msg rpc;
    /* The lowest error code found so far, or 0. The broker may find a lower code. */
    uint16_t code;
    /* If set, the connection closes after the reply, for example after invalid JSON. */
    bool ends;
    /* True for an RPC_REFUSED that replaces another request (gateway/undecodable.c). */
    bool is_substitute;
    uint16_t context_size;
    /* The bytes that the network thread has charged to its memory budget for this
     * request. */
    uint32_t charged_bytes;
    /* The estimated size of the reply, which the network thread uses to limit its
     * pending output. */
    uint32_t expected_bytes;
    /* The distance from this request's sequence number (rpc.seq) back to that of the
     * client's oldest request without a reply. The leader concludes from it that the
     * gateway has the replies to all requests before that one. */
    uint32_t oldest_pending_delta;
    struct flow_ticket ticket;
    /* The parser fills in the member that corresponds to rpc.kind. */
    union {
        /* Owned. Allocated separately because it is large and rare. */
        struct login_fields *login;
        struct publish_fields publish;
        struct settle_fields settle;
        uint32_t capacity;
        struct credit_fields credit;
        /* Allocated separately, and owned by the request. */
        struct admin_fields *admin;
        struct transaction *transaction; /* Owned. See transaction_request_new(). */
        struct client_batch *batch;      /* Owned. See client_batch_request_new(). */
    };
    struct reply reply;
    /* The JSON text of the context as received. context_size is 0 if there is none. */
    uint8_t context[];
};

/* Allocates a zeroed request with a copy of context, which has at most UINT16_MAX
 * bytes. For RPC_LOGIN and RPC_ADMIN, also allocates the zeroed login or admin fields.
 * Returns NULL if memory is exhausted. */
struct request *request_new(enum rpc_kind kind, uint64_t conn, struct slice context) MUST_USE;

struct signal {
    struct rpc_msg rpc;
    /* The total number of deliveries whose complete frame was passed to TLS, and the
     * sum of their charge_bytes. Replies and other frames are not counted. */
    uint64_t frames_sent, bytes_sent;
    /* For RPC_CLOSED, true if the node closed the connection because the client was
     * silent for consumer-timeout-secs. The client's session then cannot be resumed. */
    bool is_timed_out;
    /* For RPC_CLOSED, true if an AMQP client ended the link with a detach, end or close
     * frame, or if an AMQP 0-9-1 link ended while its connection was open. */
    bool is_orderly;
    /* For RPC_CLOSED, true if the node ended an AMQP link for a reason that is not the
     * client's fault, such as a shutdown. */
    bool is_node_loss;
    /* For RPC_PROGRESS, true while the client misses its heartbeats (net/conn/conn_silence.c). */
    bool is_unresponsive;
    uint8_t cutoff; /* For RPC_CLOSED, the enum cutoff for which the node ended the connection. */
};

#define DELIVERY_EXTRA_BYTES 128

struct delivery {
    struct rpc_msg rpc;
    struct uuid id;
    bool has_id; /* False for a message in copy mode. */
    /* If set, this struct is the first member of a struct dead_delivery. */
    bool has_dead_letter;
    /* True if the message has already been removed from its queue, so that no ack is
     * expected. */
    bool is_presettled;
    /* True if the message has returned to the queue from an earlier delivery, as the
     * consumer's policy defines it (broker/core/consumer_policy.h). */
    bool was_acquired;
    bool shows_count; /* If was_acquired, true unless max-deliveries is auto. */
    /* is_browsed marks a copy for an AMQP queue browser (broker/delivery/browser.h).
     * is_presettled is then also set, although the message stays in its queue. `position` records
     * how far the browser has read. is_returned is true if the receiver must call
     * amqp091_restore_address(), because an operator has returned the message to its origin. */
    bool is_browsed, is_returned;
    struct uuid position;
    /* An owned reference to the body, message key, attributes and envelope, in that
     * order. */
    struct blob *body;
    struct message_fields fields;
    /* How often the message has been delivered, including this delivery. 0 if the count
     * is not to be shown to the client. */
    uint32_t deliveries;
    /* The number of bytes that this delivery adds to the client's unsent output for
     * flow control: the size of `body` plus DELIVERY_EXTRA_BYTES. The network thread
     * reports the same number as sent when it passes the frame to TLS. */
    uint32_t charge_bytes;
};

/* Returns the size of the message body if a WebSocket connection must convert it, and otherwise 0.
 * wants_raw is true if the connection sends bodies as raw bytes, and false if it sends them in
 * JSON. */
static inline size_t
delivery_foreign_bytes(const struct delivery *d, bool wants_raw)
{
    return d->fields.type == BODY_AMQP || body_is_raw(d->fields.type) != wants_raw
               ? d->fields.body_size
               : 0;
}

/* The delivery of a dead letter. This is a separate struct because allocations above
 * 120 bytes are slower, which would affect every delivery. */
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

/* The reason for which a message is no longer in flight to its consumer. */
enum revocation_cause {
    REVOKED_DELETED,
    REVOKED_MOVED,     /* The message was dead-lettered. */
    REVOKED_TIMED_OUT, /* The queue's ack-timeout-secs has elapsed. */
};

struct revocation {
    struct rpc_msg rpc;
    struct uuid id;
    enum revocation_cause cause;
    /* If set, the message is a withdrawn job, which counts as running until it is settled. */
    bool awaits_settlement;
};

struct drained {
    struct rpc_msg rpc;
    /* The credit_fields.drain value of the drain request that has completed. */
    uint64_t drain;
    /* If not 0, the error code that tells a browser or a passive link why its queue cannot be
     * read. */
    uint16_t code;
    uint64_t ready_count; /* For a passive link, the ready messages that remain in the queue. */
};

struct push {
    struct rpc_msg rpc;
    uint64_t live[STATS_COLUMNS];
    /* A notification as a JSON object. If it is empty, the push contains live
     * statistics. */
    struct bytes event;
    uint64_t event_number;
};

/* Returns a copy of a request or API request that has no reply yet. The copy shares the
 * message bodies by reference, and the caller owns it. */
struct rpc_msg *rpc_copy(const struct rpc_msg *asked) MUST_USE;
/* Frees the memory that a request's reply owns, so that the request can receive another
 * reply. */
void rpc_clear_reply(struct rpc_msg *asked);
/* Frees any RPC message and everything that it owns, and wipes passwords. rpc may be
 * NULL. Any thread. */
void rpc_free(struct rpc_msg *rpc);
/* Frees all RPC messages in a list and leaves the list empty. */
void rpc_list_free(struct mail_list *chain);
/* Appends all messages of `more` to `to`, and leaves `more` empty. O(1). */
void rpc_list_move(struct mail_list *to, struct mail_list *more);
/* Returns how long the sender of a completed request must wait before it publishes again.
 *
 * The result is 0 unless a publish with may_overdraw has exhausted a rate quota. */
static inline uint64_t
request_rate_wait_ms(const struct request *r)
{
    bool is_publish = r->rpc.kind == RPC_PUBLISH || r->rpc.kind == RPC_TRANSACTION;
    return is_publish && r->reply.shape == REPLY_STATUS && r->reply.code == 0 ? r->reply.number : 0;
}

#endif
