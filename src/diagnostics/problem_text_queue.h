/* Describes the problems of queues, topics and subscriptions for problem_text.c. */
#ifndef HF_DIAGNOSTICS_PROBLEM_TEXT_QUEUE_H
#define HF_DIAGNOSTICS_PROBLEM_TEXT_QUEUE_H

#include "diagnostics/problem_text.h"

/* Writes the text for a problem of `of->queue` to `s`, which must be empty. */
void problem_text_queue(struct problem_text *s,
                        enum problem_kind kind,
                        const struct problem_subject *of);

#endif
