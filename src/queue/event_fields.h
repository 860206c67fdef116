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

/* The event actions, as X(constant, name, lists). Records store an action's position in
 * this table, so add new actions only at the end. */
/* clang-format off */
#define EVENT_ACTIONS(X) \
    X(EVENT_FORMAT_VERSION, "cluster.format_version", EVENTS_AUDIT) \
    X(EVENT_KEY_CREATE, "key.create", EVENTS_AUDIT) \
    X(EVENT_KEY_SET, "key.set", EVENTS_AUDIT) \
    X(EVENT_KEY_ROTATE, "key.rotate", EVENTS_AUDIT) \
    X(EVENT_KEY_DELETE, "key.delete", EVENTS_AUDIT) \
    X(EVENT_QUEUE_CREATE, "queue.create", EVENTS_AUDIT) \
    X(EVENT_QUEUE_DELETE, "queue.delete", EVENTS_AUDIT) \
    X(EVENT_TOPIC_CREATE, "topic.create", EVENTS_AUDIT) \
    X(EVENT_TOPIC_DELETE, "topic.delete", EVENTS_AUDIT) \
    X(EVENT_SUBSCRIPTION_CREATE, "subscription.create", EVENTS_AUDIT) \
    X(EVENT_SUBSCRIPTION_DELETE, "subscription.delete", EVENTS_AUDIT) \
    X(EVENT_FILTER, "subscription.filter", EVENTS_AUDIT) \
    X(EVENT_PAUSE, "subscription.pause", EVENTS_AUDIT) \
    X(EVENT_RESUME, "subscription.resume", EVENTS_AUDIT) \
    X(EVENT_LOGIN, "login.rotate", EVENTS_AUDIT) \
    X(EVENT_SETTINGS, "settings.set", EVENTS_AUDIT) \
    X(EVENT_PURGE, "msg.purge", EVENTS_AUDIT) \
    X(EVENT_DLQ_PURGE, "dlq.purge", EVENTS_AUDIT) \
    X(EVENT_REDRIVE, "dlq.redrive", EVENTS_AUDIT) \
    X(EVENT_TASK_START, "task.start", EVENTS_AUDIT) \
    X(EVENT_TASK_END, "task.end", EVENTS_AUDIT | EVENTS_NOTIFICATIONS) \
    X(EVENT_TRIMMED, "archive.trimmed", EVENTS_AUDIT | EVENTS_NOTIFICATIONS) \
    X(EVENT_DEAD_LETTERS, "dlq.grown", EVENTS_NOTIFICATIONS) \
    X(EVENT_MISSED, "subscription.missed", EVENTS_NOTIFICATIONS) \
    X(EVENT_DROP, "archive.drop", EVENTS_AUDIT) \
    X(EVENT_BACKLOG_DROP, "backlog.drop", EVENTS_AUDIT) \
    X(EVENT_QUEUE_PAUSE, "queue.pause", EVENTS_AUDIT) \
    X(EVENT_QUEUE_RESUME, "queue.resume", EVENTS_AUDIT) \
    X(EVENT_BACKUP, "backup.download", EVENTS_AUDIT) \
    X(EVENT_ARCHIVE_DOWNLOAD, "archive.download", EVENTS_AUDIT) \
    X(EVENT_INVITE, "cluster.invite", EVENTS_AUDIT) \
    X(EVENT_MEMBER_ADD, "cluster.add", EVENTS_AUDIT) \
    X(EVENT_MEMBER_REMOVE, "cluster.remove", EVENTS_AUDIT) \
    X(EVENT_METADATA, "metadata.set", EVENTS_AUDIT) \
    X(EVENT_QUEUE_FENCE, "queue.fence", EVENTS_AUDIT) \
    X(EVENT_KEY_EXPORT, "key.export", EVENTS_AUDIT) \
    X(EVENT_DELETE, "msg.delete", EVENTS_AUDIT) \
    X(EVENT_SKIP, "subscription.skip", EVENTS_AUDIT) \
    X(EVENT_EXPIRED, "msg.expired", EVENTS_NOTIFICATIONS) \
    X(EVENT_STEP_TIME, "cluster.step_time", EVENTS_AUDIT) \
    X(EVENT_LEADER, "cluster.leader", EVENTS_NOTIFICATIONS) \
    X(EVENT_SCHEDULE_CREATE, "schedule.create", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_SET, "schedule.set", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_PAUSE, "schedule.pause", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_RESUME, "schedule.resume", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_RUN, "schedule.run", EVENTS_AUDIT) \
    X(EVENT_SCHEDULE_DELETE, "schedule.delete", EVENTS_AUDIT) \
    X(EVENT_PROMOTE, "msg.promote", EVENTS_AUDIT) \
    X(EVENT_BACKUP_EXPECT, "backup.expect", EVENTS_AUDIT) \
    X(EVENT_READ, "msg.read", EVENTS_AUDIT)

enum event_action {
#define X(constant, name, lists) constant,
    EVENT_ACTIONS(X)
#undef X
    EVENT_ACTION_COUNT
};
/* clang-format on */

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
