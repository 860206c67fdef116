/* Sentences: a problem in words for people. They do not name the queue or node that has
 * it, which stands before them as a label, and never name another queue. */
#ifndef HF_DIAGNOSTICS_PROBLEM_TEXT_H
#define HF_DIAGNOSTICS_PROBLEM_TEXT_H

#include "diagnostics/problems.h"

/* What has a problem: the cluster, or with node or queue one of those. */
struct subject {
    uint64_t now_ms;
    const struct cluster_facts *cluster;
    const struct node_facts *node;
    const struct queue_facts *queue;
    const struct state *state;
    const struct queue *readable; /* that queue, if keys and reasons may be told */
};

struct sentences {
    struct bytes text;  /* what is wrong, with a number */
    struct bytes cause; /* why, as far as the server knows, or what it means */
    const char *next;   /* what to do; static */
};

void
sentences_init(struct sentences *s, enum problem_kind kind, const struct subject *of);
void sentences_fini(struct sentences *s);
/* For a terminal, after the label: for how long it has been so, then a line for each. */
void sentences_print(const struct sentences *s, uint64_t age_ms, struct bytes *out);

#endif
