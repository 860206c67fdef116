/* Defines all errors with which a request can fail. Each error has a constant, the
 * numeric code that clients receive, the format version that introduced it, a kind
 * (enum failure_kind) and a human-readable text. holdfast-protocol(7) lists the errors for
 * authors of clients.
 *
 * Programs depend on a code, so its meaning never changes and a new error gets a new
 * code. The texts may change unless the base protocol defines them. A code that is added after the
 * first format version lies in the range of its kind (FAILURE_RANGES), so a node of an older
 * release can pass it on and treat it correctly. It therefore needs no raised format version.
 *
 * If a request has several errors, the lowest code is reported. A protocol with its own
 * error codes, such as AMQP, derives them from the kind. */
#ifndef HF_RPC_ERROR_H
#define HF_RPC_ERROR_H

#include <stdbool.h>
#include <stdint.h>

/* Classifies errors by how a client should react. */
enum failure_kind {
    FAILURE_KIND_REQUEST,  /* Fix the request, which will otherwise always fail. */
    FAILURE_KIND_LOGIN,    /* Log in with different credentials or another role. */
    FAILURE_KIND_ABSENT,   /* The named object does not exist. */
    FAILURE_KIND_CONFLICT, /* The request conflicts with the current state. */
    FAILURE_KIND_FULL,     /* Retry after consumers have freed capacity. */
    FAILURE_KIND_SERVER,   /* The request is valid. Retry later. */
    /* The operation succeeded with reduced durability. Do not retry. */
    FAILURE_KIND_DONE,
};

/* clang-format off */
#define QUOTA_TEXT(quota, remedy)                                                      \
    "Quota exceeded: " quota ". " remedy ", or ask an operator to raise the quota "    \
    "with 'holdfastctl key set KEY " quota "=N'."

#define FAILURES(X)                                                                    \
    /* Connecting and logging in */                                                    \
    X(FAILURE_JSON, 100, 1, REQUEST, "Invalid json.")                                  \
    X(FAILURE_CONTEXT, 101, 1, REQUEST, "Invalid context.")                            \
    X(FAILURE_LOGIN_BINARY, 102, 1, REQUEST,                                           \
      "Login message must be of type text, not binary.")                               \
    X(FAILURE_USERNAME, 103, 1, LOGIN, "Invalid username.")                            \
    X(FAILURE_PASSWORD, 104, 1, LOGIN, "Invalid password.")                            \
    X(FAILURE_ROLE, 105, 1, LOGIN, "Invalid role.")                                    \
    X(FAILURE_QUEUE_TYPE, 106, 1, LOGIN, "Invalid queue type.")                        \
    X(FAILURE_LOGIN, 107, 1, LOGIN,                                                    \
      "Authentication failed. Invalid combination of username, password and role.")    \
    X(FAILURE_ADMIN_COPY, 108, 1, REQUEST,                                             \
      "Admin login is only allowed for distribute type queue.")                        \
    X(FAILURE_SESSION, 109, 1, CONFLICT, "Invalid session id.")                        \
    X(FAILURE_REPLAY, 110, 1, REQUEST, "Invalid \"replay\".")                          \
    X(FAILURE_PRODUCER, 111, 1, REQUEST,                                               \
      "Invalid producerid. Must be an empty string or the id from an earlier "         \
      "login, and is not allowed with a body or in copy mode.")                        \
    /* Publishing */                                                                   \
    X(FAILURE_BODY, 200, 1, REQUEST, "Invalid message body.")                          \
    X(FAILURE_TYPE, 201, 1, REQUEST, "Invalid message type.")                          \
    X(FAILURE_BASE64, 202, 1, REQUEST,                                                 \
      "Body must be base64 encoded for binary messages.")                              \
    X(FAILURE_DELAY, 203, 1, REQUEST, "Invalid delay.")                                \
    X(FAILURE_DURABILITY, 204, 1, REQUEST, "Invalid durability.")                      \
    X(FAILURE_KEY, 205, 1, REQUEST, "Invalid publisher key.")                          \
    X(FAILURE_NO_BODY, 206, 1, REQUEST,                                                \
      "Cannot publish: a JSON object must have a body field. To send JSON as the "     \
      "message, put it in body as a string.")                                          \
    X(FAILURE_COPY_DELAY, 207, 1, REQUEST,                                             \
      "Delay is only allowed for distribute type queue.")                              \
    X(FAILURE_COPY_DURABILITY, 208, 1, REQUEST,                                        \
      "Durability is only allowed for distribute type queue.")                         \
    X(FAILURE_COPY_KEY, 209, 1, REQUEST,                                               \
      "Publisher key is only allowed for distribute type queue.")                      \
    X(FAILURE_QUEUE_FULL, 210, 1, FULL, "Max allowed message count exceeded.")         \
    X(FAILURE_QUEUE_MEMORY, 211, 1, FULL, "Max allowed message memory exceeded.")      \
    X(FAILURE_PRIORITY, 212, 1, REQUEST,                                               \
      "Invalid priority. Must be an integer from 1 to 16.")                            \
    X(FAILURE_COPY_PRIORITY, 213, 1, REQUEST,                                          \
      "Priority is only allowed for distribute type queue.")                           \
    X(FAILURE_ATTRIBUTES, 214, 1, REQUEST,                                             \
      "Invalid attributes. Must be an object with non-empty names and string "         \
      "values.")                                                                       \
    X(FAILURE_TTL, 215, 1, REQUEST,                                                    \
      "Invalid ttl. Must be an integer from 1 to 4294967, and is not allowed in "      \
      "copy mode.")                                                                    \
    X(FAILURE_DEDUP, 216, 1, REQUEST,                                                  \
      "Invalid dedupid. Must be a string of 1 to 128 bytes, and is not allowed with "  \
      "durability 0 or in copy mode.")                                                 \
    X(FAILURE_LABELS, 217, 1, REQUEST,                                                 \
      "Invalid kind or topic. Use printable ASCII without spaces, commas, double "     \
      "quotes or backslashes, at most 64 bytes for kind and 255 for topic.")           \
    X(FAILURE_SEQUENCE, 218, 1, REQUEST,                                               \
      "Invalid producerseq or producerack. They require a login with producerid "      \
      "and durability 1 or 2, and producerack must be below producerseq.")             \
    X(FAILURE_OUTCOME_FORGOTTEN, 219, 1, CONFLICT,                                     \
      "Cannot check the retry: the queue no longer remembers this producerseq. "       \
      "The message may or may not have been stored earlier.")                          \
    X(FAILURE_OVERTAKEN, 220, 1, FULL,                                                 \
      "The message was not stored, and a later message of this producer was. "         \
      "Publish it again as a new message.")                                            \
    X(FAILURE_DELAY_RETENTION, 221, 1, REQUEST,                                        \
      "Cannot publish: the delay must be shorter than the retention-secs of the "      \
      "queue.")                                                                        \
    X(FAILURE_DELAY_TTL, 222, 1, REQUEST,                                              \
      "Cannot publish: the delay must be shorter than the message's time to live.")    \
    X(FAILURE_DELIVER_AT, 223, 1, REQUEST,                                             \
      "Invalid deliverat. Must be an integer of milliseconds since 1970, and is not "  \
      "allowed with delay or in copy mode.")                                           \
    X(FAILURE_TIME_RANGE, 224, 1, REQUEST,                                             \
      "The delivery time must be between the year 2000 and 100 years from now.")       \
    X(FAILURE_JOB_ID, 225, 1, REQUEST,                                                 \
      "Invalid jobid or replace. A job id has 1 to 128 bytes without control "         \
      "characters, and is not allowed with durability 0, in copy mode, in a "          \
      "transaction or for a topic. replace must be a boolean and needs a job id.")     \
    X(FAILURE_NO_JOB, 226, 1, ABSENT, "The queue has no pending job with this id.")    \
    X(FAILURE_JOB_IN_FLIGHT, 227, 1, CONFLICT,                                         \
      "The job is already in flight, so it was not changed.")                          \
    X(FAILURE_JOB_TAKEN, 228, 1, CONFLICT,                                             \
      "The dead letter was not redriven, because a pending job has its job id. "       \
      "Cancel that job or wait until it has finished.")                                \
    X(FAILURE_EXCLUSIVE_CONSUMER, 230, 1, CONFLICT,                                    \
      "The queue is in exclusive use. An exclusive consumer must be its only "         \
      "consumer, and is not allowed with dispatch=single-active.")                     \
    X(FAILURE_PAGE_IN, 231, 1, SERVER,                                                 \
      "The queue's next message is on disk, and the leader lacks the memory for it "   \
      "or cannot read it. Acknowledge other messages, or try again later.")            \
    X(FAILURE_EXCLUSIVE_QUEUE, 233, 1, LOGIN,                                          \
      "The queue is exclusive to another connection, or was declared with another "    \
      "value of the flag exclusive. Use another name.")                                \
    X(FAILURE_RESERVED_NAME, 234, 1, LOGIN,                                            \
      "A new name must not start with \"amq.\". Use another name.")                    \
    X(FAILURE_HAS_CONSUMERS, 235, 1, CONFLICT,                                         \
      "The queue has consumers, or the topic has bindings, so it was not deleted.")    \
    X(FAILURE_NOT_EMPTY, 236, 1, CONFLICT, "The queue has messages, so it was not deleted.")\
    X(FAILURE_AUTO_CREATE, 237, 1, LOGIN,                                              \
      "The queue or topic does not exist, and auto-create is off. Ask an operator "    \
      "to create it, or use an access key with the admin permission.")                 \
    X(FAILURE_IS_EXCHANGE, 238, 1, CONFLICT,                                           \
      "This topic is an exchange. It has only AMQP 0-9-1 bindings, and no archive.")   \
    X(FAILURE_NOT_EXCHANGE, 239, 1, CONFLICT,                                          \
      "A topic that was not declared as an exchange can be bound only to queues.")     \
    X(FAILURE_BINDING, 240, 1, REQUEST,                                                \
      "Invalid binding. Its arguments are too large or have an unknown x-match.")      \
    X(FAILURE_BINDINGS, 241, 1, CONFLICT,                                              \
      "A destination may have 512 KiB of bindings per exchange, and 32 MiB of memory for all.") \
    X(FAILURE_TOPIC_INTERNAL, 242, 1, REQUEST,                                         \
      "Cannot publish: the exchange is internal. Publish to an exchange that is "      \
      "bound to it.")                                                                  \
    X(FAILURE_ROUTE_SIZE, 243, 1, REQUEST,                                             \
      "Bindings may lead one message to at most 4,000 queues. Remove some of them.")   \
    X(FAILURE_LENGTH_LIMIT, 245, 1, FULL,                                              \
      "Cannot publish: the queue has reached its max-length or max-length-bytes.")     \
    X(FAILURE_MESSAGE_MEMORY, 246, 1, REQUEST,                                         \
      "The message is too large for the node's memory. Above 1 MiB, each node needs "  \
      "80 times the message's size, which is 1.25 GiB for 16 MiB.")                    \
    X(FAILURE_MESSAGE_DISK, 247, 1, REQUEST,                                           \
      "The message is too large for the node's disk. Above 1 MiB, each node needs a "  \
      "file system of 64 times the message's size, which is 1 GiB for 16 MiB.")        \
    /* Subscribers */                                                                  \
    X(FAILURE_CAPACITY, 300, 1, REQUEST, "Invalid capacity.")                          \
    X(FAILURE_NO_MESSAGE, 301, 1, ABSENT, "Invalid message id.")                       \
    X(FAILURE_ACK, 302, 1, REQUEST, "Invalid ack.")                                    \
    X(FAILURE_LOGOUT, 303, 1, REQUEST, "Invalid logout.")                              \
    X(FAILURE_NOT_EXPECTED, 304, 1, REQUEST,                                           \
      "Invalid message. Expecting ack or logout or capacity update.")                  \
    X(FAILURE_NACK, 305, 1, CONFLICT,                                                  \
      "Cannot nack: a message with durability 0 is not on the disk, so it cannot "     \
      "go to the dead letter queue. Ack it instead.")                                  \
    X(FAILURE_COPY_SUBSCRIBER, 306, 1, REQUEST,                                        \
      "No incoming messages are allowed after successful login for copy queue "        \
      "subscribers.")                                                                  \
    X(FAILURE_RETRY, 307, 1, REQUEST,                                                  \
      "Invalid retry. Must be true or an integer from 0 to 604800 (31536000 in "       \
      "extended mode). snooze must be such an integer. hold, requeue and unseen must " \
      "be booleans, and hold needs a snooze.")                          \
    X(FAILURE_REASON, 308, 1, REQUEST, "Invalid reason. Must be a string.")            \
    X(FAILURE_ACKS, 309, 1, REQUEST, \
      "Invalid acks. Must be an array of one or more message ids.") \
    X(FAILURE_PUBLISH_LIST, 310, 1, REQUEST, \
      "Invalid publish. Must be an array of objects that name their queue or topic " \
      "in the field to.") \
    /* Administrators */                                                               \
    X(FAILURE_COMMAND, 400, 1, REQUEST, "Invalid command (cmd).")                      \
    X(FAILURE_SUBSCRIBE, 401, 1, REQUEST,                                              \
      "Invalid subscription period. Must be zero, or between 30 and 900 "              \
      "(inclusive).")                                                                  \
    X(FAILURE_SUBSCRIBED, 402, 1, CONFLICT,                                            \
      "A subscription is already active. Cancel it first by using value 0 for "        \
      "subscribe.")                                                                    \
    X(FAILURE_NOT_SUBSCRIBED, 403, 1, CONFLICT, "No active subscription to cancel.")   \
    X(FAILURE_YEAR, 404, 1, REQUEST, "Invalid year.")                                  \
    X(FAILURE_MONTH, 405, 1, REQUEST, "Invalid month.")                                \
    X(FAILURE_DAY, 406, 1, REQUEST, "Invalid day.")                                    \
    X(FAILURE_NO_DATA, 407, 1, REQUEST, "Invalid date, don't have data before that.")  \
    X(FAILURE_FLAG, 408, 1, REQUEST, "Invalid average or totals.")                     \
    X(FAILURE_PAGE, 409, 1, REQUEST, "Exactly one of before/after must be specified.") \
    X(FAILURE_BEFORE, 410, 1, REQUEST, "Invalid before.")                              \
    X(FAILURE_AFTER, 411, 1, REQUEST, "Invalid after.")                                \
    X(FAILURE_COUNT, 412, 1, REQUEST, "Invalid message count.")                        \
    X(FAILURE_MOVE, 413, 1, CONFLICT,                                                  \
      "Cannot move: a message with durability 0 is not on the disk, so it cannot "     \
      "go to the dead letter queue. Use delmsg instead.")                              \
    X(FAILURE_SETTING, 414, 1, REQUEST, "Invalid setting.")                            \
    X(FAILURE_READ_ONLY, 415, 1, REQUEST, "Read only parameter specified.")            \
    X(FAILURE_NO_SETTING, 416, 1, ABSENT,                                              \
      "No valid parameter with write permission specified.")                           \
    X(FAILURE_STATE, 417, 1, REQUEST, "Invalid state. Must be waiting, all or dlq.")   \
    X(FAILURE_FILTER, 418, 1, REQUEST,                                                 \
      "Invalid filter (reason, publisherkey, older, match, attribute or dryrun).")     \
    X(FAILURE_DAMAGED, 420, 1, CONFLICT, "Cannot redrive: the message body is corrupt.")  \
    /* Server errors */                                                                \
    X(FAILURE_INTERNAL, 500, 1, SERVER, "Internal error.")                             \
    X(FAILURE_NO_MEMORY, 501, 1, SERVER, "Out of memory.")                             \
    X(FAILURE_NO_DISK_SPACE, 502, 1, SERVER,                                           \
      "The cluster is out of disk space, or this queue, topic or access key has used " \
      "its share of it. Retry after its messages were consumed or an operator has freed space.")                                                                    \
    X(FAILURE_LOGINS, 503, 1, SERVER, "Too many logins are pending. Reconnect later.") \
    X(FAILURE_UNKNOWN, 504, 1, SERVER, "Unknown failure.")                             \
    X(FAILURE_NOT_SAVED, 505, 1, SERVER,                                               \
      "Could not save the settings. Nothing has changed.")                             \
    X(FAILURE_SAVE_NOT_SYNCED, 506, 1, DONE,                                           \
      "Settings changed, but the save may not survive a machine crash.")               \
    X(FAILURE_NOT_SYNCED, 507, 1, DONE,                                                \
      "Sync to file failed. This operation has eventual durability.")                  \
    X(FAILURE_MOVING, 508, 1, SERVER,                                                  \
      "The queue is being moved or restored, or has moved to another cluster. "        \
      "Resolve its host name again and reconnect.")                                    \
    /* AMQP links and API requests, whose protocols have their own error names */      \
    X(FAILURE_NO_QUEUE, 600, 1, ABSENT, "There is no such queue.")                     \
    X(FAILURE_QUEUE_DIFFERS, 601, 1, CONFLICT,                                         \
      "The queue already exists with different settings.")                             \
    X(FAILURE_QUEUES, 602, 1, CONFLICT,                                                \
      "The cluster or this tenant has no room for more queues. Delete unused ones.")   \
    X(FAILURE_NO_TARGET, 603, 1, ABSENT,                                               \
      "The target queue does not exist or is the same as the source queue.")           \
    X(FAILURE_NO_LEASE, 604, 1, CONFLICT,                                              \
      "The message exists, but this lease has expired or was replaced.")               \
    X(FAILURE_BODY_SIZE, 605, 1, REQUEST,                                              \
      "The message exceeds the queue's max-message-bytes.")                            \
    X(FAILURE_LEASES, 606, 1, CONFLICT,                                                \
      "The queue has reached its maximum number of leased messages.")                  \
    X(FAILURE_NO_TASK, 607, 1, ABSENT, "There is no such task, or it has already ended.") \
    X(FAILURE_TASK_RUNNING, 608, 1, CONFLICT,                                          \
      "A task of this kind is already running on this queue.")                         \
    X(FAILURE_GONE, 609, 1, ABSENT, "The queue has no such message.")                  \
    X(FAILURE_NO_DEDUP, 610, 1, REQUEST,                                               \
      "The message needs a deduplication id, because content-dedup is off for the "    \
      "queue.")                                                                        \
    X(FAILURE_PURGED, 611, 1, CONFLICT,                                                \
      "The queue was purged less than a minute ago.")                                  \
    X(FAILURE_NO_SOURCE, 612, 1, CONFLICT,                                             \
      "This queue is not the dead-letter queue of any queue.")                         \
    /* Task failures */                                                                \
    X(FAILURE_NO_SOURCE_QUEUE, 613, 1, ABSENT,                                         \
      "Some messages were not moved, because they are not dead letters, they were "    \
      "forwarded by a dead-letter exchange, or their source queue was deleted.")       \
    X(FAILURE_TARGET_FULL, 614, 1, CONFLICT,                                           \
      "The target queue was full for five minutes.")                                   \
    X(FAILURE_REQUEST_SIZE, 615, 1, REQUEST,                                           \
      "Cannot send: the request needs more than 17.5 MiB in the log. Send fewer or "   \
      "smaller messages per request.")                                                 \
    /* Transactions */ \
    X(FAILURE_TRANSACTION_SIZE, 616, 1, REQUEST, \
      "Cannot commit: a transaction is limited to 17 MiB, 10,000 sends, 10,000 acks, " \
      "1,000 destinations and 100,000 copies for subscriptions. Commit more often.") \
    X(FAILURE_DELIVERY_ENDED, 617, 1, CONFLICT, \
      "Cannot commit: a message that the transaction settles is no longer in flight " \
      "to this consumer. Nothing was sent or settled.") \
    X(FAILURE_CHAIN_BROKEN, 618, 1, SERVER,                                            \
      "The publish was not tried, because an earlier one may have failed.")            \
    X(FAILURE_TARGET_EXPIRES, 619, 1, CONFLICT,                                        \
      "The target queue has a message-ttl-ms or a length limit of 0, so it cannot "    \
      "keep the messages. Raise that setting with queue set first.")                   \
    /* Links */                                                                        \
    X(FAILURE_MAX_TASKS, 620, 1, FULL,                                                 \
      "The queue has reached its client limit (max-tasks).")                           \
    X(FAILURE_NAME, 621, 1, REQUEST,                                                   \
      "A queue name must have 1 to 120 letters, digits, hyphens, underscores or "      \
      "periods. A topic name can have up to 256.")                                                                      \
    /* Redrives, moves and replays */                                                  \
    X(FAILURE_MAY_EXPIRE, 629, 1, CONFLICT,                                            \
      "A time to live would remove the messages that no consumer takes in time. It is " \
      "the target queue's message-ttl-ms or the message's own. Accept that with --yes.") \
    /* Topics */                                                                       \
    X(FAILURE_NO_TOPIC, 630, 1, ABSENT, "There is no such topic.")                     \
    X(FAILURE_NO_SUBSCRIPTION, 631, 1, ABSENT, "There is no such subscription.")       \
    X(FAILURE_IS_TOPIC, 632, 1, REQUEST,                                               \
      "This is a topic, which holds no messages. Use one of its subscriptions.")       \
    X(FAILURE_NAME_TAKEN, 633, 1, CONFLICT,                                            \
      "A queue, topic or subscription with this name already exists.")                 \
    X(FAILURE_TOPIC_FILTER, 634, 1, REQUEST, "The filter is invalid.")      \
    X(FAILURE_SUBSCRIPTIONS, 635, 1, CONFLICT,                                         \
      "The topic, queue or cluster has reached its maximum number of subscriptions.")  \
    X(FAILURE_RANGE, 636, 1, REQUEST,                                                  \
      "The time range must not start before the archive, in the future, or after "     \
      "its own end.")                                                                  \
    X(FAILURE_PAUSED, 637, 1, CONFLICT,                                                \
      "The subscription is paused. Resume it first.")                       \
    X(FAILURE_DAY_LIMIT, 638, 1, CONFLICT,                                             \
      "The subscription has reached its daily (UTC) limit for tasks of this kind.")    \
    X(FAILURE_IN_USE, 639, 1, CONFLICT,                                                \
      "A subscription depends on this topic or queue. Delete the subscription "        \
      "first.")                                                                        \
    X(FAILURE_ARCHIVE_GONE, 640, 1, ABSENT,                                            \
      "Messages were trimmed from the archive before the replay reached them.")        \
    X(FAILURE_ARCHIVE_READ, 641, 1, SERVER,                                            \
      "The archive could not be read for five minutes.")                               \
    X(FAILURE_LONG_SEARCH, 642, 1, CONFLICT,                                           \
      "Too few of the oldest 50,000 dead letters match the filter. Redrive all "       \
      "matching messages instead of a count.")                                         \
    X(FAILURE_BACKLOG_SEARCH, 643, 1, SERVER,                                          \
      "The search of the queue's messages on disk took too long. Try again.")          \
    X(FAILURE_BACKLOG_READ, 644, 1, SERVER,                                            \
      "A file with messages of the queue is missing or corrupt.")                      \
    X(FAILURE_BOUND, 645, 1, CONFLICT, \
      "A subscription of this queue to this topic already exists.") \
    X(FAILURE_FILTER_WORK, 646, 1, REQUEST, \
      "Evaluating the filters of the topic's subscriptions on this message exceeds the " \
      "work limit. Send a smaller message, or simplify the filters.") \
    X(FAILURE_FILTER_RATE, 647, 1, FULL,                                               \
      "Recent messages caused too much work for subscription filters. Publish more "   \
      "slowly, or simplify the filters.") \
    X(FAILURE_SELECTORS, 648, 1, FULL, \
      "The long selectors of this access key have used their share of the memory. Close some " \
      "of its consumers, or use a selector of at most 256 bytes.")                                              \
    /* The audit log and notifications */                                              \
    X(FAILURE_MEMORY_SHARE, 649, 1, FULL, \
      "This access key has used its share of the node's memory. Acknowledge the messages " \
      "that are in flight, or consume or purge messages, and try again.") \
    X(FAILURE_EVENT_QUERY, 650, 1, REQUEST,                                            \
      "Invalid after, count, name, from_ms, to_ms or subscribe.")                      \
    X(FAILURE_LISTENERS, 651, 1, FULL,                                                 \
      "Too many connections are subscribed to notifications.")                         \
    X(FAILURE_TOPIC_ADDRESS, 655, 1, ABSENT,                                           \
      "This is a topic. Send to topics/NAME, and receive from one of its "             \
      "subscriptions.")                                                                \
    X(FAILURE_DLQ_PERMISSION, 656, 1, LOGIN,                                           \
      "The access key lacks the required permission. Reading a subscription's dead "   \
      "letters requires inspect, and consuming them requires manage.")                 \
    X(FAILURE_IS_DLQ, 657, 1, CONFLICT,                                                \
      "This queue stores the dead letters of other queues. Specify the source queue, " \
      "or use the msg commands.")                                                      \
    X(FAILURE_CHANGE_RATE, 658, 1, FULL,                                               \
      "Changes to tags, policies and filters are limited to 1 MB per second for each " \
      "access key. Try again in a second.")                                            \
    X(FAILURE_THROUGHPUT_LIMIT, 659, 1, CONFLICT,                                      \
      "FifoThroughputLimit can be perMessageGroupId only while DeduplicationScope is " \
      "messageGroup.")                                                                 \
    /* Remote admin commands and admin logins with access keys */                      \
    X(FAILURE_DENIED, 660, 1, LOGIN,                                                   \
      "This login does not have permission to run the command.")                       \
    X(FAILURE_ARGUMENT, 661, 1, REQUEST, "A field of the command is missing or invalid.") \
    X(FAILURE_NOT_NOW, 662, 1, CONFLICT,                                               \
      "The command is not possible in the current state.")                             \
    X(FAILURE_NEEDS_TASK, 663, 1, REQUEST,                                             \
      "The queue has a dead-letter queue. Use the command dlq redrive on the admin "   \
      "port.")                                                                         \
    /* Tags and stored attributes */                                                   \
    X(FAILURE_TAG, 664, 1, REQUEST,                                                    \
      "A tag's name must have 1 to 128 characters and its value at most 256, without " \
      "control characters.")                                                           \
    X(FAILURE_TAGS, 665, 1, CONFLICT, "A queue or topic can have at most 50 tags.")    \
    X(FAILURE_METADATA_SIZE, 666, 1, CONFLICT,                                         \
      "The tags and policies of a queue or topic can have at most 96 KiB in total.")   \
    X(FAILURE_STATEMENT_EXISTS, 667, 1, CONFLICT,                                      \
      "The policy already has a statement with this label.")                           \
    X(FAILURE_NO_STATEMENT, 668, 1, ABSENT,                                            \
      "The policy has no statement with this label.")                                  \
    X(FAILURE_REDRIVE_DENIED, 669, 1, CONFLICT,                                        \
      "The RedriveAllowPolicy of the dead-letter queue does not allow this queue to "  \
      "use it, or that dead-letter queue belongs to a subscription.")                  \
    /* Quotas, in the order of enum quota_id (queue/tenant/quota_fields.h) */                 \
    X(FAILURE_QUOTA_CONNECTIONS, 670, 1, FULL,                                         \
      QUOTA_TEXT("max-connections", "Close unused connections"))                       \
    X(FAILURE_QUOTA_LINKS, 671, 1, FULL,                                               \
      QUOTA_TEXT("max-links", "Detach unused links"))                                  \
    X(FAILURE_QUOTA_LONG_POLLS, 672, 1, FULL,                                          \
      QUOTA_TEXT("max-long-polls", "Send fewer concurrent receive requests"))          \
    X(FAILURE_QUOTA_QUEUES, 673, 1, FULL,                                              \
      QUOTA_TEXT("max-queues", "Delete unused queues or topics"))                      \
    X(FAILURE_QUOTA_STORED_BYTES, 674, 1, FULL,                                        \
      QUOTA_TEXT("max-stored-bytes", "Consume or purge messages"))                     \
    X(FAILURE_QUOTA_PUBLISH_RATE, 675, 1, FULL,                                        \
      QUOTA_TEXT("max-publish-rate", "Publish more slowly"))                           \
    X(FAILURE_QUOTA_PUBLISH_BYTES_RATE, 676, 1, FULL,                                  \
      QUOTA_TEXT("max-publish-bytes-rate", "Publish more slowly"))                     \
    X(FAILURE_QUOTA_ADMIN_OPS, 677, 1, FULL,                                          \
      QUOTA_TEXT("max-admin-operations", "Wait for earlier commands to finish"))            \
    /* Imports */ \
    X(FAILURE_IMPORT_DATA, 679, 1, REQUEST, \
      "The imported data is invalid or incomplete. Delete the incomplete queue or " \
      "topic, and check the backup with 'holdfastctl backup verify'.") \
    X(FAILURE_IMPORT_VERSION, 680, 1, CONFLICT, \
      "The backup has a higher format version than this cluster. Upgrade the " \
      "cluster and raise its format version first.") \
    X(FAILURE_IMPORT_TIME, 681, 1, CONFLICT, \
      "The backup contains times that are more than an hour ahead of this cluster. " \
      "Correct the clocks, and run the command again.") \
    X(FAILURE_RESTORING, 682, 1, CONFLICT, \
      "The queue or topic is being restored. Attach again when 'holdfastctl task " \
      "list' shows that its import has finished.") \
    X(FAILURE_FORMAT_VERSION, 683, 1, CONFLICT,                                        \
      "The request needs a higher format version. Upgrade all nodes, and then raise "  \
      "the version with 'holdfastctl cluster format-version N'.")                      \
    /* Temporary queues, topic subscribers and client ids of AMQP */                   \
    X(FAILURE_CLIENT_ID, 690, 1, REQUEST,                                              \
      "Another connection with this access key has the same container id (the JMS "    \
      "client id). Close that connection, or choose another id.")                      \
    X(FAILURE_NOT_OWNER, 691, 1, LOGIN,                                                \
      "This queue, topic or subscription belongs to an AMQP client, which alone may "  \
      "use or change it in this way. A temporary topic has no durable subscribers.")   \
    X(FAILURE_SUBSCRIBER_ACTIVE, 692, 1, CONFLICT,                                     \
      "The subscription has another consumer. Close that consumer before you change "  \
      "or delete the subscription.")

/* The ranges of later codes, as X(kind, first code, last code, text). A node that does not know a
 * code reports it with this text. The client libraries have their own codes from 900 to 919. */
#define FAILURE_RANGES(X)                                                              \
    X(REQUEST, 700, 799, "The request is invalid.")                                    \
    X(LOGIN, 800, 819, "These credentials do not permit the request.")                 \
    X(ABSENT, 820, 849, "The request names an object that does not exist.")            \
    X(CONFLICT, 850, 899, "The request conflicts with the current state.")             \
    X(FULL, 920, 959, "A limit has been reached. Retry later.")                        \
    X(SERVER, FAILURE_LATER_SERVER_FIRST, 999,                                         \
      "The server cannot handle the request now. Retry later.")
/* clang-format on */

#define FAILURE_LINE(name, number, since, kind, text) name = number,
enum failure { FAILURE_NONE = 0, FAILURES(FAILURE_LINE) };
#undef FAILURE_LINE

/* All codes are at least FAILURE_FIRST and below FAILURE_END, in every release. */
#define FAILURE_FIRST              100
#define FAILURE_LATER_FIRST        700
#define FAILURE_LATER_SERVER_FIRST 960
#define FAILURE_END                1000

#define FAILURE_QUOTA_FIRST FAILURE_QUOTA_CONNECTIONS
#define FAILURE_QUOTA_LAST  FAILURE_QUOTA_ADMIN_OPS

/* Returns the error code for an exceeded quota, which is an enum quota_id. */
static inline unsigned
failure_of_quota(unsigned quota)
{
    return FAILURE_QUOTA_FIRST + quota;
}

/* Returns true if the code reports an exceeded quota. */
static inline bool
failure_is_quota(unsigned code)
{
    return code >= FAILURE_QUOTA_FIRST && code <= FAILURE_QUOTA_LAST;
}

/* Returns true if the code reports that a tenant has exceeded a limit on a rate. */
static inline bool
failure_is_rate(unsigned code)
{
    return code == FAILURE_QUOTA_PUBLISH_RATE || code == FAILURE_QUOTA_PUBLISH_BYTES_RATE ||
           code == FAILURE_FILTER_RATE || code == FAILURE_CHANGE_RATE;
}

/* Returns true if the code reports that memory, disk space or a quota is exhausted for now. */
static inline bool
failure_is_shortage(unsigned code)
{
    return failure_is_rate(code) || code == FAILURE_NO_MEMORY || code == FAILURE_MEMORY_SHARE ||
           code == FAILURE_QUEUE_MEMORY || code == FAILURE_NO_DISK_SPACE ||
           code == FAILURE_QUOTA_STORED_BYTES;
}

/* Returns true if the code reports that a single message is too large. */
static inline bool
failure_is_oversized(unsigned code)
{
    return code == FAILURE_BODY_SIZE || code == FAILURE_MESSAGE_MEMORY ||
           code == FAILURE_MESSAGE_DISK;
}

/* A delay that does not end before its message expires. */
struct late_delay {
    uint64_t delay_ms;    /* For FAILURE_TIME_RANGE, this counts from 1970. */
    uint64_t lifetime_ms; /* The retention period or the time to live. */
};

/* Returns true if a struct late_delay accompanies the code. */
static inline bool
failure_is_late_delay(unsigned code)
{
    return code == FAILURE_DELAY_RETENTION || code == FAILURE_DELAY_TTL ||
           code == FAILURE_TIME_RANGE;
}

#define FAILURE_TEXT_BYTES 256

/* Returns the text of an error with its values. The result is static or is stored in `buffer`.
 * Reads *late only if failure_is_late_delay(code). */
const char *
failure_describe(unsigned code, const struct late_delay *late, char buffer[FAILURE_TEXT_BYTES]);

/* Returns the kind of an error. An unknown code has the kind of its range in FAILURE_RANGES,
 * and is otherwise treated as FAILURE_UNKNOWN. */
enum failure_kind failure_kind(unsigned code);

/* Returns the static text of an error. An unknown code is treated as in failure_kind(). */
const char *failure_text(unsigned code);

#endif
