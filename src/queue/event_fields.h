/* The fields of an event (queue/events.h): plain data, for src/rpc too. */
#ifndef HF_QUEUE_EVENT_FIELDS_H
#define HF_QUEUE_EVENT_FIELDS_H

#include "base/bytes.h"
#include "base/limits.h"

enum actor_kind {
    ACTOR_CLUSTER,   /* nobody asked for it */
    ACTOR_USER,      /* of a node's machine */
    ACTOR_LOGIN,     /* a queue's administrator */
    ACTOR_KEY,       /* an access key */
    ACTOR_ANONYMOUS, /* a client of AMQP, where that needs no key */
    ACTOR_KINDS
};

enum actor_via {
    VIA_NONE,
    VIA_CONTROL,
    VIA_WSS,
    VIA_SQS,
    VIA_SMQ,
    VIA_AMQP,
    VIA_COUNT
};

/* Who did something, and by which way in. All zero: the cluster itself. */
struct actor {
    uint8_t kind; /* enum actor_kind */
    uint8_t via;  /* enum actor_via */
    uint8_t name_size;
    uint8_t name[LIMIT_USERNAME_BYTES];
};

/* Cuts a longer name, and puts '?' for all but printable ASCII. */
static inline void
actor_set(struct actor *actor,
          enum actor_kind kind,
          enum actor_via via,
          struct slice name)
{
    size_t size = name.size < sizeof actor->name ? name.size : sizeof actor->name;
    actor->kind = (uint8_t)kind;
    actor->via = (uint8_t)via;
    actor->name_size = (uint8_t)size;
    for (size_t i = 0; i < size; i++)
        actor->name[i] = name.data[i] > ' ' && name.data[i] <= '~' ? name.data[i] : '?';
}

/* The two lists that events are read as. */
enum events_list {
    EVENTS_AUDIT = 1,
    EVENTS_NOTIFICATIONS = 2,
};

/* X(constant, name, lists). Records have the place in this table: add at its end. */
/* clang-format off */
#define EVENT_ACTIONS(X) \
    X(EVENT_FORMAT_VERSION, "cluster.format_version", EVENTS_AUDIT) \
    X(EVENT_KEY_CREATE, "key.create", EVENTS_AUDIT) \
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
    X(EVENT_DROP, "archive.drop", EVENTS_AUDIT)

enum event_action {
#define X(constant, name, lists) constant,
    EVENT_ACTIONS(X)
#undef X
    EVENT_ACTION_COUNT
};
/* clang-format on */

#define EVENT_DETAILS_BYTES 4096

/* Names and numbers are as they were then: the queue may be gone. */
struct record_event {
    uint64_t at_ms;
    uint8_t action;     /* enum event_action */
    uint8_t actor_kind; /* these three as in struct actor */
    uint8_t via;
    struct slice actor;
    uint32_t queue;    /* its number; 0: it is about an access key or the cluster */
    uint32_t topic;    /* of a subscription; else 0 */
    struct slice name; /* of the queue or key */
    struct slice topic_name;
    struct slice details; /* members of a JSON object, without its braces */
};

#define EVENTS_PAGE_COUNT 1000
#define EVENTS_PAGE_BYTES (64u << 10) /* its last event may go beyond */

/* Which events somebody asks for. */
struct event_query {
    enum events_list list;
    uint32_t count;    /* at most so many: 1 to EVENTS_PAGE_COUNT */
    uint64_t after;    /* those with a higher number; UINT64_MAX: than the newest has */
    uint64_t from_ms;  /* from <= time < to */
    uint64_t to_ms;    /* 0: no end */
    uint8_t name_size; /* 0: all */
    char name[LIMIT_QUEUE_NAME_BYTES]; /* of a topic: its subscriptions too */
};

#endif
