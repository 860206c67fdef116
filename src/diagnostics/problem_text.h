/* Describes a problem in human-readable text.
 *
 * The text names the affected queue only in commands, because callers display the name of the
 * queue or node as a label before it. A queue's problem never names any other queue. */
#ifndef HF_DIAGNOSTICS_PROBLEM_TEXT_H
#define HF_DIAGNOSTICS_PROBLEM_TEXT_H

#include "broker/delivery/cutoffs.h"
#include "diagnostics/problems.h"

#define PROBLEM_GROWING_QUEUES 3

/* The object that has the problem. This is the node or the queue if one of them is set,
 * and otherwise the cluster. */
struct problem_subject {
    uint64_t now_ms;
    const struct cluster_sample *cluster;
    const struct node_sample *node;
    const struct queue_sample *queue;
    const char *name; /* The queue's name, or NULL if `queue` is NULL. */
    const struct state *state;
    /* The session with the queue's oldest in-flight message (queue->slowest_session),
     * or NULL if that session has ended. */
    const struct session *slowest;
    /* The affected queue if the caller may read its message keys and dead-letter
     * reasons, and NULL otherwise. */
    const struct queue *readable;
    struct cutoffs cutoffs;            /* The result of cutoffs_current() for the queue. */
    const struct rejection *rejection; /* The result of broker_rejection() for the queue. */
    const struct oversized *oversized; /* The result of broker_oversized() for the queue. */
    /* If the problem concerns a node's disk, this array lists the queues whose files
     * grow fastest. In unused elements, `name` is NULL. */
    struct growing_queue {
        const char *name;
        uint64_t bytes_per_minute;
    } growing[PROBLEM_GROWING_QUEUES];
};

struct problem_text {
    struct bytes text;  /* The symptom, usually with a measurement. */
    struct bytes cause; /* The likely cause or the consequence. */
    struct bytes next;  /* The recommended action. */
};

/* Builds the text for a problem. The caller releases it with problem_text_fini(). */
void
problem_text_init(struct problem_text *s, enum problem_kind kind, const struct problem_subject *of);

/* Frees the buffers of a problem text. */
void problem_text_fini(struct problem_text *s);
/* Appends a problem to `out` as text for a terminal. `out` must already end with the
 * label that names the affected queue or node. The text is the problem's age, followed
 * by one line each for the symptom, the cause and the action. */
void problem_text_print(const struct problem_text *s, uint64_t age_ms, struct bytes *out);

/* Appends to `out` why a node that started without data is not ready, and what the
 * operator should do. `peer` is the member that `wait` refers to. */
void problem_text_wait(enum node_wait wait, uint64_t peer, struct bytes *out);

#endif
