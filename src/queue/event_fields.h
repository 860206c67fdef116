/* Defines the fields of an event (queue/events.h). This header contains only plain
 * data, so src/rpc may include it. */
#ifndef HF_QUEUE_EVENT_FIELDS_H
#define HF_QUEUE_EVENT_FIELDS_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/topic_name.h"

enum actor_kind {
    ACTOR_CLUSTER,   /* The cluster acted without a request. */
    ACTOR_USER,      /* An operating system user on a node. */
    ACTOR_LOGIN,     /* A client with a queue's admin credentials. */
    ACTOR_KEY,       /* A client with an access key. */
    ACTOR_ANONYMOUS, /* An AMQP client on a listener without authentication. */
    ACTOR_KINDS
};

enum actor_via { VIA_NONE, VIA_CONTROL, VIA_WSS, VIA_SQS, VIA_SMQ, VIA_AMQP, VIA_COUNT };

#define ACTOR_ADDRESS_BYTES 47

/* A client's IP address without the port, or empty if the action did not come from the network. */
struct actor_address {
    uint8_t size;
    uint8_t text[ACTOR_ADDRESS_BYTES];
};

/* Identifies the originator of an action and the interface that it used. A zeroed
 * struct means the cluster itself. */
struct actor {
    uint8_t kind; /* An enum actor_kind. */
    uint8_t via;  /* An enum actor_via. */
    uint8_t name_size;
    uint8_t name[LIMIT_USERNAME_BYTES];
    struct actor_address address;
    /* The person who uses the access key (admin/sign_in.h), or "". Only admin commands have one, so
     * RPC requests do not encode it. */
    char person[LIMIT_USERNAME_BYTES + 1];
};

/* Fills in an actor without an address. Truncates a name that is too long, and replaces spaces and all
 * bytes that are not printable ASCII with '?'. */
static inline void
actor_set(struct actor *actor, enum actor_kind kind, enum actor_via via, struct slice name)
{
    size_t size = name.size < sizeof actor->name ? name.size : sizeof actor->name;
    actor->kind = (uint8_t)kind;
    actor->via = (uint8_t)via;
    actor->address.size = 0;
    actor->person[0] = '\0';
    actor->name_size = (uint8_t)size;
    for (size_t i = 0; i < size; i++)
        actor->name[i] = name.data[i] > ' ' && name.data[i] <= '~' ? name.data[i] : '?';
}

/* Returns text as an address, truncated if it is too long. */
static inline struct actor_address
actor_address_of(struct slice text)
{
    struct actor_address address = {0};
    for (; address.size < text.size && address.size < sizeof address.text; address.size++)
        address.text[address.size] = text.data[address.size];
    return address;
}

/* The lists in which an event can appear: the audit log, the notifications, or both. */
enum events_list {
    EVENTS_AUDIT = 1,
    EVENTS_NOTIFICATIONS = 2,
};

/* The event actions, as X(constant, since, name, lists). `since` is the format version that
 * introduced the action. Records store an action's position in this table, so add new actions only
 * at the end. */
/* clang-format off */
#define EVENT_ACTIONS(X) \
    X(EVENT_FORMAT_VERSION, 1, "cluster.format_version", EVENTS_AUDIT) \
    X(EVENT_KEY_CREATE, 1, "key.create", EVENTS_AUDIT) \
    X(EVENT_KEY_SET, 1, "key.set", EVENTS_AUDIT) \
    X(EVENT_KEY_ROTATE, 1, "key.rotate", EVENTS_AUDIT) \
    X(EVENT_KEY_DELETE, 1, "key.delete", EVENTS_AUDIT) \
    X(EVENT_QUEUE_CREATE, 1, "queue.create", EVENTS_AUDIT) \
    X(EVENT_QUEUE_DELETE, 1, "queue.delete", EVENTS_AUDIT) \
    X(EVENT_TOPIC_CREATE, 1, "topic.create", EVENTS_AUDIT) \
    X(EVENT_TOPIC_DELETE, 1, "topic.delete", EVENTS_AUDIT) \
    X(EVENT_SUBSCRIPTION_CREATE, 1, "subscription.create", EVENTS_AUDIT) \
    X(EVENT_SUBSCRIPTION_DELETE, 1, "subscription.delete", EVENTS_AUDIT) \
    X(EVENT_FILTER, 1, "subscription.filter", EVENTS_AUDIT) \
    X(EVENT_PAUSE, 1, "subscription.pause", EVENTS_AUDIT) \
    X(EVENT_RESUME, 1, "subscription.resume", EVENTS_AUDIT) \
    X(EVENT_LOGIN, 1, "login.rotate", EVENTS_AUDIT) \
    X(EVENT_SETTINGS, 1, "settings.set", EVENTS_AUDIT) \
    X(EVENT_PURGE, 1, "msg.purge", EVENTS_AUDIT) \
    X(EVENT_DLQ_PURGE, 1, "dlq.purge", EVENTS_AUDIT) \
    X(EVENT_REDRIVE, 1, "dlq.redrive", EVENTS_AUDIT) \
    X(EVENT_TASK_START, 1, "task.start", EVENTS_AUDIT) \
    X(EVENT_TASK_END, 1, "task.end", EVENTS_AUDIT | EVENTS_NOTIFICATIONS) \
    X(EVENT_TRIMMED, 1, "archive.trimmed", EVENTS_AUDIT | EVENTS_NOTIFICATIONS) \
    X(EVENT_DEAD_LETTERS, 1, "dlq.grown", EVENTS_NOTIFICATIONS) \
    X(EVENT_MISSED, 1, "subscription.missed", EVENTS_NOTIFICATIONS) \
    X(EVENT_DROP, 1, "archive.drop", EVENTS_AUDIT) \
    X(EVENT_BACKLOG_DROP, 1, "backlog.drop", EVENTS_AUDIT) \
    X(EVENT_QUEUE_PAUSE, 1, "queue.pause", EVENTS_AUDIT) \
    X(EVENT_QUEUE_RESUME, 1, "queue.resume", EVENTS_AUDIT) \
    X(EVENT_BACKUP, 1, "backup.download", EVENTS_AUDIT) \
    X(EVENT_ARCHIVE_DOWNLOAD, 1, "archive.download", EVENTS_AUDIT) \
    X(EVENT_INVITE, 1, "cluster.invite", EVENTS_AUDIT) \
    X(EVENT_MEMBER_ADD, 1, "cluster.add", EVENTS_AUDIT) \
    X(EVENT_MEMBER_REMOVE, 1, "cluster.remove", EVENTS_AUDIT) \
    X(EVENT_METADATA, 1, "metadata.set", EVENTS_AUDIT) \
    X(EVENT_QUEUE_FENCE, 1, "queue.fence", EVENTS_AUDIT) \
    X(EVENT_KEY_EXPORT, 1, "key.export", EVENTS_AUDIT) \
    X(EVENT_DELETE, 1, "msg.delete", EVENTS_AUDIT) \
    X(EVENT_SKIP, 1, "subscription.skip", EVENTS_AUDIT) \
    X(EVENT_EXPIRED, 1, "msg.expired", EVENTS_NOTIFICATIONS) \
    X(EVENT_STEP_TIME, 1, "cluster.step_time", EVENTS_AUDIT) \
    X(EVENT_LEADER, 1, "cluster.leader", EVENTS_NOTIFICATIONS) \
    X(EVENT_SCHEDULE_CREATE, 1, "schedule.create", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_SET, 1, "schedule.set", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_PAUSE, 1, "schedule.pause", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_RESUME, 1, "schedule.resume", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_RUN, 1, "schedule.run", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_DELETE, 1, "schedule.delete", EVENTS_AUDIT) \
    X(EVENT_PROMOTE, 1, "msg.promote", EVENTS_AUDIT) \
    X(EVENT_BACKUP_EXPECT, 1, "backup.expect", EVENTS_AUDIT) \
    X(EVENT_READ, 1, "msg.read", EVENTS_AUDIT) \
    X(EVENT_POLICY_SET, 1, "policy.set", EVENTS_AUDIT) \
    X(EVENT_POLICY_DELETE, 1, "policy.delete", EVENTS_AUDIT) \
    X(EVENT_POLICY_APPLY, 1, "policy.apply", EVENTS_AUDIT) \
    X(EVENT_HOST_SET, 1, "vhost.set", EVENTS_AUDIT) \
    X(EVENT_HOST_DELETE, 1, "vhost.delete", EVENTS_AUDIT) \
    X(EVENT_QUEUE_ENDED, 2, "queue.ended", EVENTS_NOTIFICATIONS) \
    X(EVENT_TRASH_DELETE, 2, "trash.delete", EVENTS_AUDIT) \
    X(EVENT_CONSUMER_END, 2, "consumer.end", EVENTS_AUDIT) \
    X(EVENT_STEP_DOWN, 2, "cluster.step_down", EVENTS_AUDIT) \
    X(EVENT_RESCHEDULE, 2, "msg.reschedule", EVENTS_AUDIT) \
    X(EVENT_BACKUP_RECORD, 2, "backup.record", EVENTS_AUDIT) \
    X(EVENT_CONNECTION_CLOSE, 2, "connection.close", EVENTS_AUDIT) \
    X(EVENT_TRASH_EVICT, 3, "trash.evict", EVENTS_AUDIT) \
    X(EVENT_UNROUTABLE, 3, "msg.unroutable", EVENTS_NOTIFICATIONS) \
    X(EVENT_CLUSTER_RESTORE, 3, "cluster.restore", EVENTS_AUDIT) \
    X(EVENT_CLUSTER_RECOVER, 3, "cluster.recover", EVENTS_AUDIT)

enum event_action {
#define X(constant, since, name, lists) constant,
    EVENT_ACTIONS(X)
#undef X
    EVENT_ACTION_COUNT
};
/* clang-format on */

/* Returns the format version that introduced an action. */
static inline unsigned
event_action_since(enum event_action action)
{
#define X(constant, since, name, lists) since,
    static const uint8_t versions[EVENT_ACTION_COUNT] = {EVENT_ACTIONS(X)};
#undef X
    return versions[action];
}

#define EVENT_DETAILS_BYTES 4096

/* An event. Its names and ids are those at the time of the event, so the queue may no
 * longer exist. */
struct record_event {
    uint64_t at_ms;
    uint8_t action;     /* An enum event_action. */
    uint8_t actor_kind; /* actor_kind, via and actor correspond to struct actor. */
    uint8_t via;
    struct slice actor;
    struct slice person;
    struct slice address; /* See struct actor_address. */
    /* The queue id, or 0 for an event about an access key or the cluster. */
    uint64_t queue;
    uint64_t topic;    /* The topic id if the queue is a subscription, otherwise 0. */
    struct slice name; /* The stored name of the queue or topic, or the id of the access key. */
    struct slice topic_name;
    /* The action's details, as the members of a JSON object without the braces. */
    struct slice details;
};

#define EVENTS_PAGE_COUNT 1000
/* The reply to an event query gets no further events once it reaches this size. Its
 * last event may take it over this size. */
#define EVENTS_PAGE_BYTES (64u << 10)

/* Selects the events that a query returns. */
struct event_query {
    enum events_list list;
    uint32_t count; /* The maximum number of events, 1 to EVENTS_PAGE_COUNT. */
    /* Selects the events whose number is above this value. UINT64_MAX means the number
     * of the newest event, so that only future events match. */
    uint64_t after;
    uint64_t from_ms; /* The start of the time range, inclusive. */
    uint64_t to_ms;   /* The end of the time range, exclusive. 0 means no limit. */
    /* The size of `name`. If it is 0, events are not filtered by name. */
    uint16_t name_size;
    /* Selects the events about the queue, topic or access key with this name. The stored name of a
     * topic selects no queue or access key. A topic's name also selects its subscriptions. */
    char name[STORED_NAME_BYTES];
};

#endif
