/* Calls: what programs ask that are not connected to a queue, but name it in each
 * request: the pull API's protocols, and administration from afar.
 *
 * A call goes to the core as a parcel and comes back as the same parcel, with its reply
 * filled in, exactly once, or its connection is closed instead (gateway/gateway.h).
 * Who may make it was checked where it was made (rpc/access.h). The core knows no
 * protocol; where protocols want different things, the call says so (enum api_flag).
 *
 * A message that was received stands under a lease: until its deadline nobody else gets
 * it, whether its holder is connected or not. A handle is the message's id and the
 * lease's number; each new lease of a message has a higher one, so a handle does not
 * affect a later delivery unless the request has API_ACCEPTS_OLD_HANDLE. */
#ifndef HF_RPC_API_REQUEST_H
#define HF_RPC_API_REQUEST_H

#include "rpc/access.h"
#include "rpc/rpc.h"

#define API_ENTRIES     16 /* messages or handles of one call */
#define API_NAME_BYTES  LIMIT_QUEUE_NAME_BYTES
#define API_DEDUP_BYTES 128
#define API_LIST_COUNT  1000
#define API_TASKS       10

enum api_operation {
    /* of messages */
    API_SEND,
    API_RECEIVE, /* with a lease; waits for messages if it is told to */
    API_PEEK,    /* nothing changes */
    API_DELETE,  /* by handle */
    API_EXTEND,  /* by handle: the lease ends so many seconds from now */
    /* of queues */
    API_QUEUE_CREATE,
    API_QUEUE_SET,
    API_QUEUE_GET,
    API_QUEUE_DELETE,
    API_QUEUE_LIST,
    API_QUEUE_SOURCES, /* those whose dead letters come here */
    API_PURGE,
    /* of runs: moving what a queue holds to another one, or to where it came from */
    API_MOVE_START,
    API_MOVE_LIST,
    API_MOVE_CANCEL,
};

enum api_flag {
    /* A lease that is over still counts while nobody else received the message, unless
     * the queue keeps keys in order. */
    API_ACCEPTS_OVERDUE = 1 << 0,
    /* EXTEND: the lease gets a new number, the old handle is void. */
    API_RENEWS = 1 << 1,
    /* SEND: if one message is wrong by itself (FAILURE_BODY_SIZE and the like), none is
     * taken, and the call has its code. */
    API_IS_ATOMIC = 1 << 2,
    /* RECEIVE, set by the core for who may only inspect: no leases, and void handles. */
    API_BROWSES = 1 << 3,
    /* EXTEND, set only by api_new_release(): no client has seen these handles. The leases
     * end, and do not count as deliveries. This is the only call that gets no reply. */
    API_UNDELIVERED = 1 << 4,
    /* DELETE: the handle of an expired lease or of an earlier delivery also deletes the
     * message. broker/api_settle.c lists the exceptions. */
    API_ACCEPTS_OLD_HANDLE = 1 << 5,
};

struct api_receipt_handle {
    struct uuid id;
    uint32_t lease;
};

/* A message to send. In the reply: its place in code, id, sequence. */
struct api_send {
    /* body: its reference goes with the call: the inside of a JSON string, as of all
     * protocols, then the key, then the attributes. Its durability does not count: the
     * queue's default-durability does. */
    struct publish_fields publish;
    uint32_t attributes_size;
    uint8_t attributes_kind; /* enum attributes_kind */
    uint8_t priority;        /* 1 (first) to 16; 0: not given */
    bool has_delay;          /* else the queue's delay-secs */
    /* The dedupid was made of the body: only queues with content-dedup take it. */
    bool is_body_dedup;
    uint8_t dedup_size;
    char dedup[API_DEDUP_BYTES]; /* dedupid; none: dedup_size 0 */
    /* The size as its protocol counts it, for the queue's max-message-bytes. */
    uint32_t counted_bytes;
};

/* A message as it was received or peeked. Its body is a reference. */
struct api_message {
    struct api_receipt_handle handle;
    struct blob *body; /* as in struct message: body, key, attributes, envelope */
    struct message_fields fields;
    uint32_t deliveries; /* with this one */
    uint64_t sequence;   /* its order in the queue: grows with each message accepted */
    uint64_t first_ms;   /* of its first delivery; 0: there was none (peek) */
    uint64_t until_ms;   /* the lease's deadline */
    char source_queue[API_NAME_BYTES +
                      1]; /* a dead letter that was moved: where it died */
    struct dead_letter_info dead_letter;
};

struct api_setting {
    enum setting_id id;
    /* CREATE: only for a queue that is made now; one that is there may have another. */
    bool is_default;
    uint64_t value;
};

/* A queue as it is: values of all settings, and counts at this moment. */
struct api_queue {
    uint64_t settings[SETTING_COUNT];
    char dead_letter_queue[API_NAME_BYTES + 1]; /* "": they stay */
    uint64_t created_ms;
    uint64_t changed_ms; /* its settings */
    uint64_t waiting;    /* ready to be given */
    uint64_t delayed;
    uint64_t in_flight;
    uint64_t dead; /* its own dead letters, that stay with it */
};

struct api_result {
    uint16_t code; /* of this entry alone */
    struct uuid id;
    uint64_t sequence; /* 0: it went to a topic */
    uint64_t until_ms; /* SEND: a delay's end; EXTEND: the lease's */
    uint32_t lease;    /* EXTEND with API_RENEWS: the new one */
};

/* handles, handle_secs, settings and results are NULL for RECEIVE: thousands of those may
 * wait. */
struct api_request {
    struct rpc_msg rpc; /* kind RPC_API_REQUEST; conn: who gets the reply */
    enum api_operation operation;
    uint8_t flags;      /* enum api_flag */
    uint8_t entries;    /* in use, of send, handles and results */
    uint8_t queue_size; /* all but LIST */
    char queue[API_NAME_BYTES];
    struct actor actor; /* for the audit log; calls about messages need none */
    struct access_verdict verdict;

    /* RECEIVE, PEEK: at most entries messages. */
    bool has_wait;  /* else the queue's wait-secs */
    bool has_lease; /* RECEIVE: else the queue's lease-secs */
    uint32_t wait_secs;
    uint32_t lease_secs;
    uint64_t
        asked_ms; /* its gateway's own: a poll that is asked again waits for the rest */

    /* SEND */
    struct api_send *send;
    /* DELETE, EXTEND */
    struct api_receipt_handle *handles; /* API_ENTRIES, as the next */
    uint32_t *handle_secs;              /* EXTEND: 0 gives it back at once */

    /* CREATE, SET */
    struct api_setting *settings; /* room for SETTING_COUNT */
    uint8_t setting_count;
    bool has_dead_letter_queue;
    uint8_t target_size; /* dead-letter-queue ("" takes it off); MOVE_START: where to */
    char target[API_NAME_BYTES];

    /* LIST, SOURCES: names with this beginning, after that one. */
    uint8_t prefix_size;
    uint8_t after_size;
    char prefix[API_NAME_BYTES];
    char after[API_NAME_BYTES];
    uint32_t count; /* LIST, SOURCES, MOVE_LIST: at most */
    /* LIST, SOURCES: only queues on which this key has a right; NULL: all. Owned. */
    struct access_key *viewer;
    /* MOVE_START, MOVE_CANCEL */
    uint32_t rate;
    struct uuid task;

    /* --- The reply --- */
    uint16_t code;                /* 0, or why nothing was done (rpc/error.h) */
    bool is_new;                  /* CREATE: the queue was not there before */
    struct api_result *results;   /* API_ENTRIES */
    struct api_message *messages; /* RECEIVE, PEEK: message_count; owned */
    uint32_t message_count;
    struct api_queue *info; /* GET; owned */
    /* LIST, SOURCES: names, each u8 size and its bytes; has_more: there are others. */
    struct bytes names;
    bool has_more;
    /* LIST: the newest first; START and CANCEL: that one. task_count; owned. */
    struct queue_task *tasks;
    uint32_t task_count;
};

/* All zero, but what it is and for whom; SEND with room for entries. NULL: no memory.
 * queue: at most API_NAME_BYTES; entries: at most API_ENTRIES. rpc_free() frees it
 * with all that it owns. */
struct api_request *api_request_new(enum api_operation verb,
                                    uint64_t conn,
                                    struct slice queue,
                                    uint8_t entries) MUST_USE;
/* Creates the request that releases the messages in a RECEIVE reply (API_UNDELIVERED). The
 * caller must know that the reply has not reached its client, and must not send it afterwards.
 *
 * reply is borrowed and may be any parcel. Any thread. Returns NULL if reply contains no leased
 * message, or if there is no memory. In the second case the leases run to their end. */
struct api_request *api_new_release(const struct rpc_msg *reply) MUST_USE;
/* Returns true if api_new_release() has created the parcel. */
bool api_is_release(const struct rpc_msg *rpc);
/* Says who has signed it. call may be NULL. */
void api_request_set_actor(struct api_request *api_request,
                           const struct access_key *key,
                           enum actor_via via);
/* For rpc_copy() and rpc_clear_reply(). */
struct api_request *api_request_copy(const struct api_request *from) MUST_USE;
void api_request_clear_reply(struct api_request *api_request);
/* Frees all but the call itself: rpc_free() calls it. */
void api_request_fini(struct api_request *api_request);
/* The size of the messages that it has received, or peeked at. */
size_t api_request_received_bytes(const struct api_request *api_request);

#endif
