/* Finds and describes the problem "messages-dropped" of an exchange or a deleted queue, whose subject is
 * a bin of unroutable messages. The monitor does not sample bins, because their notes have all facts.
 * Core thread only. */
#ifndef HF_DIAGNOSTICS_UNROUTABLE_H
#define HF_DIAGNOSTICS_UNROUTABLE_H

#include "diagnostics/problem_text.h"

/* Returns the first bin with this problem that follows `after`, which may be NULL. Returns NULL at the
 * end. Each source has at most one such bin. */
const struct queue *
unroutable_next_problem(const struct state *s, const struct queue *after, uint64_t now_ms);

/* Returns the number of bins with this problem. */
uint32_t unroutable_count_problems(const struct state *s, uint64_t now_ms);

/* Returns the stored name of the bin's exchange or deleted queue, and the start of its problem. */
const char *unroutable_subject(const struct queue *bin, uint64_t *ret_since_ms);

/* Works like problem_text_init(). The text has the routing key only if is_readable is true. */
void unroutable_text_init(struct problem_text *s,
                          const struct queue *bin,
                          bool is_readable,
                          uint64_t now_ms);

#endif
