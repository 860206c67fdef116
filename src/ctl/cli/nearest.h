/* Nearest: what somebody may have meant who mistyped a word. */
#ifndef HF_CTL_CLI_NEAREST_H
#define HF_CTL_CLI_NEAREST_H

#include "base/bytes.h"

#define NEAREST_WORD_MAX 32

/* Looks at one word after the other and keeps the best. */
struct nearest {
    struct slice typed;
    char best[NEAREST_WORD_MAX + 1]; /* empty: none is near */
    size_t distance;
};

void nearest_begin(struct nearest *n, struct slice typed);
void nearest_consider(struct nearest *n, struct slice word);

#endif
