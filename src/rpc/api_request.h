/* Defines API requests, which name their queue and need no login session. The SQS and
 * SMQ APIs and remote administration use them.
 *
 * An API request goes to the core thread as an RPC message. The same message returns
 * exactly once with its reply filled in, unless the connection is closed instead
 * (gateway/gateway.h). The sender has already checked the permissions (rpc/access.h).
 * The core thread is independent of protocols, so enum api_flag selects the behaviour
 * where protocols differ.
 *
 * A received message is leased. No other consumer receives it until the deadline, even
 * if its consumer disconnects. A receipt handle consists of the message id and the
 * lease number. Each new lease has a higher number, so a handle does not affect a later
 * delivery unless the request has API_ACCEPTS_OLD_HANDLE. */
#ifndef HF_RPC_API_REQUEST_H
#define HF_RPC_API_REQUEST_H

#include "queue/metadata_fields.h"
#include "rpc/access.h"
#include "rpc/rpc.h"

#define API_ENTRIES    16 /* The maximum number of messages or handles per request. */
#define API_NAME_BYTES LIMIT_QUEUE_NAME_BYTES
#define API_LIST_COUNT 1000
#define API_TOPIC_PAGE 100 /* The page size of TOPIC_LIST and SUBSCRIPTION_LIST. */
#define API_TASKS      10

enum api_operation {
    /* Operations on messages: */
    API_SEND,
    API_RECEIVE, /* Leases messages, and optionally waits for them. */
    API_PEEK,    /* Reads messages without changing them. */
    API_DELETE,  /* Deletes messages by receipt handle. */
    /* Sets each lease to end after the number of seconds in api_request.handle_secs. */
    API_EXTEND,
    /* Operations on queues: */
    API_QUEUE_CREATE,
    API_QUEUE_SET,
    API_QUEUE_GET,
    API_QUEUE_DELETE,
    API_QUEUE_LIST,
    API_QUEUE_SOURCES, /* Lists the queues that use this dead-letter queue. */
    API_PURGE,
    /* Operations on tasks that move messages to another queue or back to their source
     * queue: */
    API_MOVE_START,
    API_MOVE_LIST,
    API_MOVE_CANCEL,
    /* Operations on a queue or topic, depending on the stored name (rpc/declaration.h): */
    API_DECLARE,
    API_UNDECLARE, /* Deletes the queue or topic if it exists. */
    /* Operations on topics. They use the same fields as the operations on queues, and `queue`
     * holds the stored name of the topic (base/topic_name.h). */
    API_TOPIC_CREATE,
    API_TOPIC_SET,
    API_TOPIC_GET,
    API_TOPIC_DELETE,
    API_TOPIC_LIST,
    /* Operations on the subscriptions of the topic that `queue` names. Their argument is
     * api_request.subscription. */
    API_SUBSCRIPTION_CREATE,
    API_SUBSCRIPTION_SET,
    API_SUBSCRIPTION_GET,
    API_SUBSCRIPTION_DELETE,
    API_SUBSCRIPTION_LIST, /* Lists the subscriptions of all topics if `queue` is empty. */
    /* Operations on one binding of the exchange that `queue` names. api_request.subscription holds
     * their argument (rpc/exchange.h). */
    API_BIND,
    API_UNBIND,
};

enum api_flag {
    /* If set, the receipt handle of an expired lease is still accepted if no other
     * consumer has received the message since. This does not apply if the queue's
     * key-mode is ordered. */
    API_ACCEPTS_OVERDUE = 1 << 0,
    /* For EXTEND. The lease gets a new number, which invalidates the old handle. */
    API_RENEWS = 1 << 1,
    /* For SEND. If any message is invalid, for example with FAILURE_BODY_SIZE, no
     * message is accepted and the request fails with that code. */
    API_IS_ATOMIC = 1 << 2,
    /* For RECEIVE. The broker sets this flag if the client may inspect a subscription's
     * dead-letter queue but not consume from it. The messages are then returned without
     * being leased, and their receipt handles are invalid. */
    API_BROWSES = 1 << 3,
    /* For EXTEND, set only by api_new_release(). The request lists the receipt handles
     * of a RECEIVE reply that never reached its client. Their leases end and do not
     * count as deliveries. This is the only API request without a reply. */
    API_UNDELIVERED = 1 << 4,
    /* For DELETE. If set, the receipt handle of an expired lease or of an earlier
     * delivery also deletes the message. broker/stateless/api_settle.c lists the exceptions. */
    API_ACCEPTS_OLD_HANDLE = 1 << 5,
    /* For PURGE. In-flight messages stay, dead letters are deleted too if their forwarding has
     * stalled, and the purge can be repeated at once. */
    API_SPARES_IN_FLIGHT = 1 << 6,
    /* For DECLARE: */
    API_IS_PASSIVE = 1 << 7, /* Nothing is created or compared. */
    API_MAY_CREATE = 1 << 8, /* Creation does not need the admin permission. */
    API_MUST_EXIST = 1 << 9, /* Creation fails with FAILURE_RESERVED_NAME. */
    /* The broker appends random digits to the name, and returns the original name in `names`. */
    API_GENERATES_NAME = 1 << 10,
    /* For UNDECLARE: */
    API_IF_UNUSED = 1 << 11,
    API_IF_EMPTY = 1 << 12,
};

struct api_receipt_handle {
    struct uuid id;
    uint32_t lease;
};

/* A message to send. Its outcome is in the element of api_request.results with the same
 * index. */
struct api_send {
    /* The message. The request owns the reference publish.body, a blob that contains
     * the body (as the contents of a JSON string), the message key and the attributes.
     * api_request_new() selects the default priority, durability and delay. */
    struct publish_fields publish;
    /* True if the deduplication id was derived from the body. Only queues with
     * content-dedup accept such an id. */
    bool is_body_dedup;
};

/* A received or peeked message. */
struct api_message {
    struct api_receipt_handle handle;
    /* An owned reference to the body, message key, attributes and envelope, in that
     * order. */
    struct blob *body;
    struct message_fields fields;
    uint32_t deliveries; /* The delivery count, including this delivery. */
    /* A number that increases with each message that the queue accepts. */
    uint64_t sequence;
    /* The time of the first delivery. 0 for a peeked message that was never
     * delivered. */
    uint64_t first_ms;
    uint64_t until_ms; /* The end of the lease. */
    char source_queue[API_NAME_BYTES +
                      1]; /* The source queue of a message in a dead-letter queue. */
    struct dead_letter_info dead_letter;
};

struct api_setting {
    enum setting_id id;
    /* For CREATE. If set, the value is only a default for a new queue, and the request
     * does not fail if an existing queue has a different value. */
    bool is_default;
    uint64_t value;
};

/* The settings and current message counts of a queue. */
struct api_queue {
    uint64_t settings[SETTING_COUNT];
    /* The name of the dead-letter queue, or empty if dead letters stay in this
     * queue. */
    char dead_letter_queue[API_NAME_BYTES + 1];
    uint64_t created_ms;
    uint64_t changed_ms; /* The time of the last settings change. */
    uint64_t waiting;    /* The ready messages, plus queue_lag(). */
    uint64_t delayed;
    uint64_t in_flight;
    uint64_t dead;             /* The dead letters stored in this queue itself. */
    uint64_t archive_since_ms; /* For a topic, the time from which its archive is complete. */
    uint32_t subscriptions;    /* For a topic, the number of its subscriptions. */
};

struct api_result {
    uint16_t code; /* The error code for this message or receipt handle, or 0. */
    struct uuid id;
    /* For SEND, a number that increases with each message that the queue accepts. 0 for
     * a topic. */
    uint64_t sequence;
    uint64_t until_ms;  /* The end of the delay for SEND, or of the lease for EXTEND. */
    uint32_t lease;     /* The new lease number, for EXTEND with API_RENEWS. */
    uint32_t max_bytes; /* The queue's max-message-bytes, if `code` is FAILURE_BODY_SIZE. */
};

/* An API request and its reply. In a RECEIVE request, the arrays `handles`, `handle_secs`,
 * `settings`, `target`, `prefix`, `after` and `results` are not allocated and are NULL. This saves
 * memory, because thousands of long polls may be waiting. */
struct api_request {
    /* The common RPC header. Its kind is RPC_API_REQUEST, and the reply goes to the
     * connection rpc.conn. */
    struct rpc_msg rpc;
    enum api_operation operation;
    uint16_t flags;  /* A mask of enum api_flag. */
    uint8_t entries; /* The number of elements used in send, handles and results. */
    /* The size of the name in `queue`. Every operation except LIST names a queue or topic. */
    uint16_t queue_size;
    char queue[STORED_NAME_BYTES];
    uint32_t key;        /* The number of the access key that signed the request, or KEY_NONE. */
    struct actor actor;  /* For the audit log. Operations on messages need no actor. */
    uint32_t generation; /* The generation of the secret that signed the request. */
    struct access_verdict verdict;
    struct client_identity identity; /* See api_has_identity(). */

    /* For RECEIVE and PEEK, which return at most `entries` messages: */
    bool has_wait;  /* If false, the queue's wait-secs applies. */
    bool has_lease; /* If false, the queue's lease-secs applies. */
    uint32_t wait_secs;
    uint32_t lease_secs;
    /* A hash of the client's id for this RECEIVE request, or 0. A repeated request with the same
     * hash gets the same messages and handles (broker/consumer/receive_attempts.h). */
    uint64_t attempt;
    /* Private to the gateway. The start time of a long poll, so that a retry waits only
     * for the remaining time. */
    uint64_t poll_started_ms;
    struct flow_ticket ticket;

    /* For SEND: */
    struct api_send *send;
    /* For DELETE and EXTEND: */
    /* handles and handle_secs have API_ENTRIES elements. */
    struct api_receipt_handle *handles;
    uint32_t *handle_secs; /* For EXTEND. 0 requeues the message immediately. */

    /* For CREATE and SET: */
    struct api_setting *settings; /* Has capacity for SETTING_COUNT elements. */
    uint8_t setting_count;
    /* The changes to the tags and stored attributes. Append them with
     * metadata_put_change(). Owned. */
    struct bytes changes;
    /* If set, the reply to GET includes `metadata`, and the reply to LIST includes `info`. */
    bool wants_metadata;
    bool has_dead_letter_queue;
    /* `target` names the dead-letter queue to set (empty to clear it), or the
     * destination queue for MOVE_START. */
    uint8_t target_size;
    char *target; /* Has capacity for API_NAME_BYTES. */

    /* LIST and SOURCES return names that start with prefix and sort after `after`. */
    uint16_t prefix_size;
    uint16_t after_size;
    char *prefix; /* prefix and after have capacity for STORED_NAME_BYTES. */
    char *after;
    uint32_t count; /* The maximum number of results for LIST, SOURCES and MOVE_LIST. */
    /* Restricts LIST and SOURCES to the queues on which this key has a permission.
     * Owned. NULL lists all queues. TOPIC_LIST and the operations on subscriptions also use this
     * key's permissions. */
    struct access_key *viewer;
    /* For the operations on subscriptions, one encoded struct api_subscription
     * (rpc/api_subscription.h). Owned. SET, GET and DELETE find the subscription by its id. For
     * LIST, the topic and queue in this struct identify the last subscription of the previous
     * page. */
    struct bytes subscription;
    /* For MOVE_START and MOVE_CANCEL: */
    uint32_t rate;
    struct uuid task;

    /* --- The reply --- */
    uint16_t code; /* 0, or the reason why the entire request failed (rpc/error.h). */
    bool is_new;   /* For CREATE, true if the queue did not exist before. */
    /* For DECLARE, the numbers of ready messages and of consumers. For UNDECLARE and PURGE,
     * ready_count is the number of deleted messages. */
    uint64_t ready_count;
    uint32_t consumer_count;
    /* The outcome for each message or receipt handle. Has API_ENTRIES elements. */
    struct api_result *results;
    /* For RECEIVE and PEEK, the returned messages. The request owns the array, which
     * has message_count elements. */
    struct api_message *messages;
    uint32_t message_count;
    /* For RECEIVE, true if further messages are ready and no poll waits for a new one. It is a hint
     * for net/flows.h. */
    bool has_backlog;
    /* For GET, the description of the queue. For LIST with wants_metadata, an array of
     * listed_count descriptions in the order of `names`. Owned. */
    struct api_queue *info;
    uint32_t listed_count;
    /* For GET, an owned reference to the encoded tags and stored attributes. It is NULL if
     * there are none, so read it with metadata_slice(). */
    struct blob *metadata;
    /* If CREATE fails with FAILURE_QUEUE_DIFFERS, the first setting that differs. If the
     * metadata differs instead, this is SETTING_COUNT, and `metadata` is a map with the first
     * entry that differs. */
    enum setting_id differing_setting;
    /* For LIST and SOURCES, the names, each preceded by its u8 size. has_more is true
     * if further names match.
     *
     * TOPIC_LIST returns plain names with u32 sizes. SUBSCRIPTION_CREATE, SUBSCRIPTION_GET and
     * SUBSCRIPTION_LIST return encoded descriptions of subscriptions. After FAILURE_TOPIC_FILTER,
     * the buffer holds the reason as text. */
    struct bytes names;
    bool has_more;
    /* An owned array of task_count tasks. MOVE_LIST returns the newest first.
     * MOVE_START and MOVE_CANCEL return the affected task. */
    struct queue_task *tasks;
    uint32_t task_count;
};

/* Allocates an API request with the given operation, connection, queue name and number
 * of entries. Its other fields are zero. For SEND, also allocates `entries` elements of
 * `send`. The name has at most STORED_NAME_BYTES, and `entries` is at most API_ENTRIES.
 * Free the request with rpc_free(). Returns NULL if memory is exhausted. */
struct api_request *api_request_new(enum api_operation verb,
                                    uint64_t conn,
                                    struct slice queue,
                                    uint8_t entries) MUST_USE;
/* Creates a request with the flag API_UNDELIVERED, which requeues the messages that a
 * RECEIVE reply has leased. The caller must know that the reply has not reached its
 * client, and must not send it afterwards. `reply` is borrowed and may be any RPC
 * message. Any thread.
 *
 * Returns NULL if `reply` contains no leased message, or if its request has an attempt id, because
 * a repetition of that request may have delivered the same leases. Also returns NULL if memory is
 * exhausted, in which case the leases expire normally. */
struct api_request *api_new_release(const struct rpc_msg *reply) MUST_USE;
/* Returns true if api_new_release() created the RPC message. */
bool api_is_release(const struct rpc_msg *rpc);

/* Returns true if the request can start, extend or end a lease. Only such a request carries the
 * identity of its client. */
static inline bool
api_has_identity(const struct api_request *api_request)
{
    return api_request->operation == API_RECEIVE || api_request->operation == API_EXTEND ||
           api_request->operation == API_DELETE;
}

/* Returns the name of the queue or topic that the request concerns. */
static inline struct slice
api_queue_name(const struct api_request *api_request)
{
    return slice_of(api_request->queue, api_request->queue_size);
}

/* Returns the changes of metadata that the request asks for. */
static inline struct slice
api_changes(const struct api_request *api_request)
{
    return slice_of(api_request->changes.data, api_request->changes.size);
}

/* Returns true for API_DECLARE and API_UNDECLARE. */
static inline bool
api_is_declaration(const struct api_request *api_request)
{
    return api_request->operation == API_DECLARE || api_request->operation == API_UNDECLARE;
}

/* Returns the credential that signed the request. */
static inline struct credential
api_credential(const struct api_request *api_request)
{
    return (struct credential){api_request->key, api_request->generation};
}

/* Stores in the request which access key signed it and through which protocol it
 * arrived. The audit log and the consumer's identity (rpc/identity.h) use this
 * information. Does nothing if api_request is NULL. */
void api_request_set_actor(struct api_request *api_request,
                           const struct access_key *key,
                           enum actor_via via);
/* Implements rpc_copy() for an API request, which must not have a reply yet. */
struct api_request *api_request_copy(const struct api_request *from) MUST_USE;

/* Implements rpc_clear_reply() for an API request. */
void api_request_clear_reply(struct api_request *api_request);
/* Frees everything that the request owns, but not the struct itself. rpc_free() calls
 * this. */
void api_request_fini(struct api_request *api_request);
/* Returns the total blob size of the messages to send. */
size_t api_request_sent_bytes(const struct api_request *request);
/* Returns the total blob size of the received or peeked messages. */
size_t api_request_received_bytes(const struct api_request *api_request);

#endif
