/* Finds the causes for which the ready messages of a queue wait, and words each with its way out.
 * `queue explain` and the problems about a backlog print these texts. Core thread only. */
#ifndef HF_DIAGNOSTICS_WAITS_H
#define HF_DIAGNOSTICS_WAITS_H

#include "base/json/json.h"
#include "diagnostics/sample.h"

struct withdrawn_job;

/* Lists every cause with its name: first those that stop the queue, then those of single messages
 * and keys, and then those of the consumers. */
#define WAIT_CAUSES(X)                                                                             \
    X(WAIT_PAUSED, "paused")                                                                       \
    X(WAIT_MOVING, "moving")                                                                       \
    X(WAIT_HELD, "held")                                                                           \
    X(WAIT_UNREADABLE, "unreadable")                                                               \
    X(WAIT_UNRESPONSIVE, "unresponsive")                                                           \
    X(WAIT_RATE, "delivery-rate")                                                                  \
    X(WAIT_WITHDRAWN, "withdrawn-job")                                                             \
    X(WAIT_KEY_WITHDRAWN, "key-withdrawn-job")                                                     \
    X(WAIT_KEY_DELAYED, "key-delayed")                                                             \
    X(WAIT_KEY_RETRYING, "key-retrying")                                                           \
    X(WAIT_KEY_RATE, "key-delivery-rate")                                                          \
    X(WAIT_LOOK_AHEAD, "look-ahead")                                                               \
    X(WAIT_SELECTOR, "selector")                                                                   \
    X(WAIT_MEMORY, "memory")                                                                       \
    X(WAIT_STALLED, "stalled-consumer")                                                            \
    X(WAIT_ISOLATION, "isolation")                                                                 \
    X(WAIT_KEY_BUSY, "key-in-flight")                                                              \
    X(WAIT_STANDBY, "standby")                                                                     \
    X(WAIT_NO_CONSUMER, "no-consumer")                                                             \
    X(WAIT_CAPACITY, "capacity")

enum wait_cause {
#define X(constant, name) constant,
    WAIT_CAUSES(X)
#undef X
        WAIT_CAUSE_COUNT
};

/* The result of waits_find(). It is valid until the replicated state changes. */
struct waits {
    const struct queue_sample *sample;
    const struct queue *queue;
    uint64_t now_ms;
    uint32_t causes; /* One bit for each enum wait_cause. */
    /* The message that the way out concerns, or NULL if there is none or it is paged out. */
    const struct message *examples[WAIT_CAUSE_COUNT];
    const struct withdrawn_job *key_job; /* The example of WAIT_KEY_WITHDRAWN. */
};

/* Finds the causes from a sample of q and from a bounded number of its messages and consumers. If q
 * is NULL or this node does not lead, finds only those that the sample shows. */
void waits_find(const struct queue_sample *sample,
                const struct queue *q,
                uint64_t now_ms,
                struct waits *ret_waits);

static inline bool
waits_have(const struct waits *waits, enum wait_cause cause)
{
    return (waits->causes >> cause & 1) != 0;
}

/* Returns the static name of a cause. */
const char *wait_cause_name(enum wait_cause cause);

/* Appends the description of a cause that `waits` has to `text`, and its way out to `next`. `name`
 * is the queue's name. Message ids appear only if may_read is true. */
void waits_describe(const struct waits *waits,
                    enum wait_cause cause,
                    const char *name,
                    bool may_read,
                    struct bytes *text,
                    struct bytes *next);

/* Writes the member waits_for, which describes the withdrawn job for which a job of q waits. */
void waits_put_predecessor(struct json_writer *w,
                           const struct queue *q,
                           const struct withdrawn_job *job);

/* Appends the same facts as a phrase that begins with "message". */
void
waits_print_predecessor(struct bytes *out, const struct queue *q, const struct withdrawn_job *job);

#endif
