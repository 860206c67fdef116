/* Suggests a correction for a mistyped command, option or setting. */
#ifndef HF_BASE_NEAREST_H
#define HF_BASE_NEAREST_H

#include "base/bytes.h"

#define NEAREST_WORD_MAX 32

/* The best match among the candidates considered so far. */
struct nearest {
    struct slice typed;
    char best[NEAREST_WORD_MAX + 1]; /* Empty if no candidate is close enough. */
    size_t distance;
};

/* Starts a search for the word that is closest to `typed`, the user's input. Borrows
 * `typed`. */
void nearest_begin(struct nearest *n, struct slice typed);

/* Copies the candidate `word` to n->best if it is close enough to the user's input and
 * closer than all earlier candidates. */
void nearest_consider(struct nearest *n, struct slice word);

#endif
