/* The simulated clients of queues that are bound to topics, and their checks.
 *
 * One client publishes to three topics, sends directly to two queues, and acts as the operator. The
 * operator binds the queues to the topics with random filters and delivery forms. It also changes,
 * pauses, replays and deletes the subscriptions, and deletes queues and a topic. Three consumers
 * alternate between pauses, in which the queues page messages out, and draining.
 *
 * A message's number determines its labels, attributes and body. For each publish that a leader
 * accepts, the checker computes from that number which queues must get a copy. */
#ifndef HF_SIM_BINDINGS_H
#define HF_SIM_BINDINGS_H

#include "queue/topic/subscription.h"
#include "rpc/api_request.h"
#include "tests/sim/sim.h"

#define BOUND_PUBLISHES 2000
#define BOUND_CREATOR   "binder" /* The access key that creates some of the bindings. */
#define BOUND_KEYS      4

struct sim_client;

enum bound_queue {
    /* These two queues take direct sends and share BOUND_DEAD. The second is often full. */
    BOUND_LARGE,
    BOUND_SMALL,
    /* These two queues are deleted and created again. The first has the key mode `ordered`. */
    BOUND_ORDERED,
    BOUND_BRIEF,
    BOUND_FALLBACK, /* The fallback queue of the subscriptions that outlive their queues. */
    BOUND_DEAD,     /* A dead-letter queue without consumers. */
    BOUND_QUEUES,
};

/* The first two topics have the same names as the first two queues. */
enum bound_topic {
    BOUND_ARCHIVED,
    BOUND_UNARCHIVED,
    BOUND_DELETED, /* A topic that is deleted and created again. */
    BOUND_TOPICS,
};

/* The maximum number of copies that one publish owes to one queue. BOUND_FALLBACK can get the
 * copies of two subscriptions. */
#define BOUND_COPIES 2

/* The copies of one publish in one queue. */
struct bound_copies {
    uint8_t owed;  /* The number of copies that the queue must get. */
    uint8_t forms; /* A bit for the enum delivery_form of each of those copies. */
    /* True if a later action of the operator allows the queue to get any number of copies. */
    bool is_excused;
    uint8_t count; /* The number of elements of `seen` in use. */
    struct bound_copy {
        struct uuid id;
        /* True if a consumer has sent a delete, or if the copy is dead-lettered at the end. */
        bool is_finished;
        /* The time at which a consumer received the confirmation of a delete, or 0. */
        uint64_t deleted_us;
        uint32_t deleted_lease; /* The lease number in the handle of that delete. */
    } seen[BOUND_COPIES];
};

/* A direct send, or a publish that some leader has accepted and may have rolled back. */
struct bound_publish {
    uint32_t number;
    uint64_t topic; /* The topic's queue number, or 0 for a direct send. */
    enum bound_topic name;
    uint64_t sequence;
    struct uuid id; /* Zero for a direct send. */
    /* True if the publisher has a confirmation, or a consumer has received a copy. */
    bool is_committed;
    struct bound_copies copies[BOUND_QUEUES];
};

struct bound_client {
    bool is_publisher;
    uint64_t conn; /* The connection with a pending request, or 0. */
    uint64_t asked_us;
    enum bound_queue queue; /* The queue of the last receive request. */
    uint32_t first_sent;    /* The number of the first message in the pending send. */
    uint8_t handle_count;
    struct api_receipt_handle handles[API_ENTRIES];
    /* The checker's record of the message of each handle, or NULL if there is none. */
    struct bound_copy *held[API_ENTRIES];
};

struct bound {
    uint32_t last_number;
    bool is_draining;
    uint64_t phase_ends_us;
    uint32_t count; /* The number of elements of `publishes` in use. */
    struct bound_publish publishes[BOUND_PUBLISHES];
};

/* client_bindings.c */
const char *bound_name(enum bound_queue queue);
const char *bound_topic_name(enum bound_topic topic);

/* Returns true if the filter that the operator uses for this language selects the message. */
bool bound_matches(enum filter_language language, uint32_t number);

/* Returns the number of the message with this body. */
uint32_t bound_number(struct slice body);
void bound_wake(struct sim *s, struct sim_client *c);

/* Handles a reply that has reached a client of the bound queues. */
void bound_got(struct sim *s, struct sim_client *c, const struct api_request *reply);

/* checker_bindings.c */
/* Returns the enum bound_queue with this name, or BOUND_QUEUES if there is none. */
enum bound_queue bound_queue_named(const char *name);

/* Records a direct send before the publisher sends it. */
void bound_sending(struct sim *s, uint32_t number, enum bound_queue queue);

/* Records that the publisher has received a confirmation with this message id. */
void bound_confirmed(struct sim *s, uint32_t number, const struct uuid *id);

/* Checks a message that a consumer has received for a request that it sent at asked_us. Returns the
 * record of that copy, or NULL if the copy is not tracked. */
struct bound_copy *
bound_seen(struct sim *s, enum bound_queue queue, const struct api_message *m, uint64_t asked_us);

/* Stops requiring or forbidding copies, through this subscription, of its topic's messages from
 * the given sequence number on. */
void bound_excuse_from(struct sim *s, const struct subscription *sub, uint64_t sequence);

/* Stops requiring or forbidding copies of all earlier messages in the queue. */
void bound_excuse_queue(struct sim *s, enum bound_queue queue);

/* Checks that the queues are drained and that no owed copy is missing. */
void bound_finish(struct sim *s, const struct state *state);

#endif
