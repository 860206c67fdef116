/* Failures: all that a request can be refused with. One line each: its name here, the
 * number that clients get, what they can do about it, and the text for people.
 *
 * Programs look at the number: it never changes its meaning, and a new failure gets a
 * new one. The words may change. When several things are wrong with a request, the
 * lowest number is told. Protocols with error codes of their own find them by the kind;
 * holdfast-protocol(7) has the list for those who write clients. */
#ifndef HF_RPC_ERROR_H
#define HF_RPC_ERROR_H

#include <stdint.h>

/* What a client can do. */
enum failure_kind {
    FAILURE_KIND_REQUEST,  /* mend the request: as it is, it will always be refused */
    FAILURE_KIND_LOGIN,    /* log in with another name, password or role */
    FAILURE_KIND_ABSENT,   /* go on without: what it named is not there (any more) */
    FAILURE_KIND_CONFLICT, /* ask for something else: not with this message, not now */
    FAILURE_KIND_FULL,     /* send it again when others have taken messages */
    FAILURE_KIND_SERVER,   /* send it again later: nothing is wrong with it */
    FAILURE_KIND_DONE,     /* nothing: it was done, and less safely than it should be */
};

/* clang-format off */
#define FAILURES(X)                                                                    \
    /* Connecting and logging in */                                                    \
    X(FAILURE_JSON, 100, REQUEST, "Invalid json.")                                     \
    X(FAILURE_CONTEXT, 101, REQUEST, "Invalid context.")                               \
    X(FAILURE_LOGIN_BINARY, 102, REQUEST,                                              \
      "Login message must be of type text, not binary.")                               \
    X(FAILURE_USERNAME, 103, LOGIN, "Invalid username.")                               \
    X(FAILURE_PASSWORD, 104, LOGIN, "Invalid password.")                               \
    X(FAILURE_ROLE, 105, LOGIN, "Invalid role.")                                       \
    X(FAILURE_QUEUE_TYPE, 106, LOGIN, "Invalid queue type.")                           \
    X(FAILURE_LOGIN, 107, LOGIN,                                                       \
      "Authentication failed. Invalid combination of username, password and role.")    \
    X(FAILURE_ADMIN_COPY, 108, REQUEST,                                                \
      "Admin login is only allowed for distribute type queue.")                        \
    X(FAILURE_SESSION, 109, CONFLICT, "Invalid session id.")                           \
    X(FAILURE_REPLAY, 110, REQUEST, "Invalid \"replay\".")                             \
    /* Publishing */                                                                   \
    X(FAILURE_BODY, 200, REQUEST, "Invalid message body.")                             \
    X(FAILURE_TYPE, 201, REQUEST, "Invalid message type.")                             \
    X(FAILURE_BASE64, 202, REQUEST,                                                    \
      "Body must be base64 encoded for binary messages.")                              \
    X(FAILURE_DELAY, 203, REQUEST, "Invalid delay.")                                   \
    X(FAILURE_DURABILITY, 204, REQUEST, "Invalid durability.")                         \
    X(FAILURE_KEY, 205, REQUEST, "Invalid publisher key.")                             \
    X(FAILURE_NO_BODY, 206, REQUEST,                                                   \
      "Cannot publish: a JSON object must have a body field. To send JSON as the "     \
      "message, put it in body as a string.")                                          \
    X(FAILURE_COPY_DELAY, 207, REQUEST,                                                \
      "Delay is only allowed for distribute type queue.")                              \
    X(FAILURE_COPY_DURABILITY, 208, REQUEST,                                           \
      "Durability is only allowed for distribute type queue.")                         \
    X(FAILURE_COPY_KEY, 209, REQUEST,                                                  \
      "Publisher key is only allowed for distribute type queue.")                      \
    X(FAILURE_QUEUE_FULL, 210, FULL, "Max allowed message count exceeded.")            \
    X(FAILURE_QUEUE_MEMORY, 211, FULL, "Max allowed message memory exceeded.")         \
    X(FAILURE_PRIORITY, 212, REQUEST, "Invalid priority.")                             \
    X(FAILURE_COPY_PRIORITY, 213, REQUEST,                                             \
      "Priority is only allowed for distribute type queue.")                           \
    X(FAILURE_ATTRIBUTES, 214, REQUEST, "Invalid attributes.")                         \
    X(FAILURE_TTL, 215, REQUEST, "Invalid ttl.")                                       \
    X(FAILURE_DEDUP, 216, REQUEST, "Invalid dedupid.")                                 \
    X(FAILURE_LABELS, 217, REQUEST, "Invalid kind or topic.")                          \
    /* Subscribers */                                                                  \
    X(FAILURE_CAPACITY, 300, REQUEST, "Invalid capacity.")                             \
    X(FAILURE_NO_MESSAGE, 301, ABSENT, "Invalid message id.")                          \
    X(FAILURE_ACK, 302, REQUEST, "Invalid ack.")                                       \
    X(FAILURE_LOGOUT, 303, REQUEST, "Invalid logout.")                                 \
    X(FAILURE_NOT_EXPECTED, 304, REQUEST,                                              \
      "Invalid message. Expecting ack or logout or capacity update.")                  \
    X(FAILURE_NACK, 305, CONFLICT,                                                     \
      "Cannot nack: a message with durability 0 is not on the disk, so it cannot "     \
      "go to the dead letter queue. Ack it instead.")                                  \
    X(FAILURE_COPY_SUBSCRIBER, 306, REQUEST,                                           \
      "No incoming messages are allowed after successful login for copy queue "        \
      "subscribers.")                                                                  \
    X(FAILURE_RETRY, 307, REQUEST, "Invalid retry.")                                   \
    X(FAILURE_REASON, 308, REQUEST, "Invalid reason.")                                 \
    /* Administrators */                                                               \
    X(FAILURE_COMMAND, 400, REQUEST, "Invalid command (cmd).")                         \
    X(FAILURE_SUBSCRIBE, 401, REQUEST,                                                 \
      "Invalid subscription period. Must be zero, or between 30 and 900 "              \
      "(inclusive).")                                                                  \
    X(FAILURE_SUBSCRIBED, 402, CONFLICT,                                               \
      "A subscription is already active. Cancel it first by using value 0 for "        \
      "subscribe.")                                                                    \
    X(FAILURE_NOT_SUBSCRIBED, 403, CONFLICT, "No active subscription to cancel.")      \
    X(FAILURE_YEAR, 404, REQUEST, "Invalid year.")                                     \
    X(FAILURE_MONTH, 405, REQUEST, "Invalid month.")                                   \
    X(FAILURE_DAY, 406, REQUEST, "Invalid day.")                                       \
    X(FAILURE_NO_DATA, 407, REQUEST, "Invalid date, don't have data before that.")     \
    X(FAILURE_FLAG, 408, REQUEST, "Invalid average or totals.")                        \
    X(FAILURE_PAGE, 409, REQUEST, "Exactly one of before/after must be specified.")    \
    X(FAILURE_BEFORE, 410, REQUEST, "Invalid before.")                                 \
    X(FAILURE_AFTER, 411, REQUEST, "Invalid after.")                                   \
    X(FAILURE_COUNT, 412, REQUEST, "Invalid message count.")                           \
    X(FAILURE_MOVE, 413, CONFLICT,                                                     \
      "Cannot move: a message with durability 0 is not on the disk, so it cannot "     \
      "go to the dead letter queue. Use delmsg instead.")                              \
    X(FAILURE_SETTING, 414, REQUEST, "Invalid setting.")                               \
    X(FAILURE_READ_ONLY, 415, REQUEST, "Read only parameter specified.")               \
    X(FAILURE_NO_SETTING, 416, ABSENT,                                                 \
      "No valid parameter with write permission specified.")                           \
    X(FAILURE_STATE, 417, REQUEST, "Invalid place. Must be waiting, all or dlq.")      \
    X(FAILURE_FILTER, 418, REQUEST,                                                    \
      "Invalid filter (reason, publisherkey, older or dryrun).")                       \
    X(FAILURE_DAMAGED, 420, CONFLICT,                                                  \
      "Cannot redrive: the body of the message is damaged.")                           \
    /* The queue's own trouble */                                                      \
    X(FAILURE_INTERNAL, 500, SERVER, "Internal error.")                                \
    X(FAILURE_NO_MEMORY, 501, SERVER, "Out of memory.")                                \
    X(FAILURE_NO_DISK_SPACE, 502, SERVER,                                                    \
      "No room on the disks of the nodes. Send it again when their operator has "      \
      "made some.")                                                                    \
    X(FAILURE_LOGINS, 503, SERVER,                                                     \
      "Too many logins wait for their answer. Connect again in a while.")              \
    X(FAILURE_UNKNOWN, 504, SERVER, "Unknown failure.")                                \
    X(FAILURE_NOT_SAVED, 505, SERVER,                                                  \
      "Could not save the settings. Nothing has changed.")                             \
    X(FAILURE_SAVE_NOT_SYNCED, 506, DONE,                                              \
      "Settings changed, but the save may not survive a machine crash.")               \
    X(FAILURE_NOT_SYNCED, 507, DONE,                                                   \
      "Sync to file failed. This operation has eventual durability.")                  \
    /* Links and calls alone: their protocols have names of their own for them */      \
    X(FAILURE_NO_QUEUE, 600, ABSENT, "There is no such queue.")                        \
    X(FAILURE_QUEUE_DIFFERS, 601, CONFLICT,                                            \
      "The queue is there, with other settings.")                                      \
    X(FAILURE_QUEUES, 602, CONFLICT, "There are as many queues as there may be.")      \
    X(FAILURE_NO_TARGET, 603, ABSENT,                                                  \
      "The queue that messages should go to is not there, or is this one.")            \
    X(FAILURE_NO_LEASE, 604, CONFLICT,                                                 \
      "The message is there, but not under this lease.")                               \
    X(FAILURE_BODY_SIZE, 605, REQUEST,                                                 \
      "The message is longer than the queue's max-message-bytes.")                     \
    X(FAILURE_LEASES, 606, CONFLICT,                                                   \
      "As many messages of the queue are under a lease as may be.")                    \
    X(FAILURE_NO_TASK, 607, ABSENT, "There is no such run, or it has ended.")           \
    X(FAILURE_TASK_RUNNING, 608, CONFLICT, "A run from this queue is under way already.")      \
    X(FAILURE_GONE, 609, ABSENT, "The queue has no such message.")                     \
    X(FAILURE_NO_DEDUP, 610, REQUEST,                                                  \
      "The message needs a dedupid: the queue makes none of bodies.")                  \
    X(FAILURE_PURGED, 611, CONFLICT,                                                   \
      "The queue was purged less than a minute ago.")                                  \
    X(FAILURE_NO_SOURCE, 612, CONFLICT, "No queue's dead letters come here.")          \
    /* Why a run has failed */                                                         \
    X(FAILURE_NO_SOURCE_QUEUE, 613, ABSENT,                                                  \
      "Some messages stayed: they are no dead letters, or their queue is gone.")       \
    X(FAILURE_TARGET_FULL, 614, CONFLICT,                                              \
      "The queue that messages should go to was full for five minutes.")              \
    X(FAILURE_REQUEST_SIZE, 615, REQUEST,                                              \
      "Cannot send: the request needs more than 7.5 MiB in the log. Send fewer or "    \
      "smaller messages per request.")                                                 \
    /* Links */                                                                        \
    X(FAILURE_MAX_TASKS, 620, FULL, "The queue has as many clients as max-tasks allows.")  \
    X(FAILURE_NAME, 621, REQUEST,                                                      \
      "The name of a queue is 1 to 120 of A-Z a-z 0-9 - _ and the period.")           \
    /* Topics */                                                                       \
    X(FAILURE_NO_TOPIC, 630, ABSENT, "There is no such topic.")                        \
    X(FAILURE_NO_SUBSCRIPTION, 631, ABSENT, "There is no such subscription.")          \
    X(FAILURE_IS_TOPIC, 632, REQUEST,                                                  \
      "This is a topic, which holds no messages. Use one of its subscriptions.")       \
    X(FAILURE_NAME_TAKEN, 633, CONFLICT,                                               \
      "A queue, topic or subscription has this name already.")                         \
    X(FAILURE_TOPIC_FILTER, 634, REQUEST, "Invalid filter (kinds or prefix).")         \
    X(FAILURE_SUBSCRIPTIONS, 635, CONFLICT,                                            \
      "The topic has as many subscriptions as there may be.")                          \
    X(FAILURE_RANGE, 636, REQUEST,                                                     \
      "The range begins before the archive, in the future, or after its own end.")     \
    X(FAILURE_PAUSED, 637, CONFLICT, "The subscription is paused. Resume it first.")   \
    X(FAILURE_DAY_LIMIT, 638, CONFLICT,                                                \
      "The subscription has had as many such runs today (UTC) as it may.")             \
    X(FAILURE_IN_USE, 639, CONFLICT,                                                   \
      "A subscription needs this as it is. Delete the subscription first.")            \
    X(FAILURE_ARCHIVE_GONE, 640, ABSENT,                                               \
      "The archive has dropped messages that the replay had not come to.")             \
    X(FAILURE_ARCHIVE_READ, 641, SERVER,                                               \
      "The archive could not be read for five minutes.")                               \
    X(FAILURE_LONG_SEARCH, 642, CONFLICT,                                              \
      "Too few of the oldest 50,000 dead letters fit. Redrive all that fit instead.")  \
    /* The audit log and notices */                                                    \
    X(FAILURE_EVENT_QUERY, 650, REQUEST,                                               \
      "Invalid after, count, name, from_ms, to_ms or subscribe.")                      \
    X(FAILURE_LISTENERS, 651, FULL, "Too many connections listen for notices.")        \
    X(FAILURE_TOPIC_ADDRESS, 655, ABSENT,                                              \
      "This is a topic: send to topics/NAME, receive from one of its subscriptions.")  \
    X(FAILURE_DLQ_PERMISSION, 656, LOGIN,                                                   \
      "The access key lacks the right. The dead letters of a subscription are "        \
      "read with inspect, and taken with manage.")                                     \
    /* Commands of two words, and access keys of administrators */                     \
    X(FAILURE_DENIED, 660, LOGIN, "The login does not have the right to do this.")     \
    X(FAILURE_ARGUMENT, 661, REQUEST, "A field of the command is missing or wrong.")   \
    X(FAILURE_NOT_NOW, 662, CONFLICT, "Not possible as things are.")                   \
    X(FAILURE_NEEDS_TASK, 663, REQUEST,                                                    \
      "The dead letters of a subscription are redriven by the command dlq redrive.")
/* clang-format on */

#define FAILURE_LINE(name, number, kind, text) name = number,
enum failure { FAILURES(FAILURE_LINE) };
#undef FAILURE_LINE

/* All numbers are from the first and below the end, with room for others. */
#define FAILURE_FIRST 100
#define FAILURE_END   700

/* Of a number that has no line here, as one of a newer server: those of
 * FAILURE_UNKNOWN. */
enum failure_kind failure_kind(unsigned code);
const char *failure_text(unsigned code); /* static, without parameters */

#endif
