/* Sentences: a problem in words for people. They do not name the queue or node that has
 * it, which stands before them as a label, and never name another queue. */
#ifndef HF_DIAGNOSTICS_PROBLEM_TEXT_H
#define HF_DIAGNOSTICS_PROBLEM_TEXT_H

#include "diagnostics/problems.h"

/* What has a problem: the cluster, or with node or queue one of those. */
struct problem_subject {
    uint64_t now_ms;
    const struct cluster_sample *cluster;
    const struct node_sample *node;
    const struct queue_sample *queue;
    const struct state *state;
    const struct queue *readable; /* that queue, if keys and reasons may be told */
};

struct problem_text {
    struct bytes text;  /* what is wrong, with a number */
    struct bytes cause; /* why, as far as the server knows, or what it means */
    const char *next;   /* what to do; static */
};

void problem_text_init(struct problem_text *s,
                       enum problem_kind kind,
                       const struct problem_subject *of);
void problem_text_fini(struct problem_text *s);
/* For a terminal, after the label: for how long it has been so, then a line for each. */
void
problem_text_print(const struct problem_text *s, uint64_t age_ms, struct bytes *out);

#endif
