/* Finds the closest word by Damerau-Levenshtein distance, which counts deletions,
 * insertions, substitutions and swaps of adjacent letters. */
#include "base/text/nearest.h"

#include "base/minmax.h"

#include <string.h>

static size_t
distance(struct slice a, struct slice b)
{
    size_t rows[NEAREST_WORD_MAX + 1][NEAREST_WORD_MAX + 1];
    for (size_t i = 0; i <= a.size; i++)
        rows[i][0] = i;
    for (size_t j = 0; j <= b.size; j++)
        rows[0][j] = j;
    for (size_t i = 1; i <= a.size; i++)
        for (size_t j = 1; j <= b.size; j++) {
            size_t other = a.data[i - 1] != b.data[j - 1];
            rows[i][j] =
                min_u64(min_u64(rows[i - 1][j], rows[i][j - 1]) + 1, rows[i - 1][j - 1] + other);
            if (i > 1 && j > 1 && a.data[i - 1] == b.data[j - 2] &&
                a.data[i - 2] == b.data[j - 1] && rows[i - 2][j - 2] < rows[i][j])
                rows[i][j] = rows[i - 2][j - 2] + 1;
        }
    return rows[a.size][b.size];
}

void
nearest_begin(struct nearest *n, struct slice typed)
{
    /* Allow one typo in a short word and two in a long word. */
    size_t typos = typed.size < 8 ? 1 : 2;
    *n = (struct nearest){.typed = typed, .distance = typos};
}

void
nearest_consider(struct nearest *n, struct slice word)
{
    if (word.size > NEAREST_WORD_MAX || n->typed.size > NEAREST_WORD_MAX || n->typed.size == 0)
        return;
    bool is_begin = n->typed.size >= 3 && word.size >= n->typed.size &&
                    memcmp(word.data, n->typed.data, n->typed.size) == 0;
    size_t far = is_begin ? 1 : distance(n->typed, word);
    if (far >= n->distance + (n->best[0] == '\0'))
        return;
    memcpy(n->best, word.data, word.size);
    n->best[word.size] = '\0';
    n->distance = far;
}
