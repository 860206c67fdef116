/* Plays one script in this process, and has the model judge it. A failure ends the process. */
#ifndef HF_TESTS_MODEL_PLAY_H
#define HF_TESTS_MODEL_PLAY_H

#include "tests/model/script.h"

#define SCRIPT_LINES 600

/* A script and its outcome. It is in shared memory, so that it outlasts a crash of the player. */
struct run {
    char lines[SCRIPT_LINES][LINE_BYTES];
    unsigned count;
    unsigned played;  /* The lines that were played, including those that end the run. */
    const char *kind; /* The format of the failure's message, or NULL. */
    char failure[1024];
};

/* Plays the run's lines. If seed is not 0, it first generates each of them. Then it empties all
 * queues with healthy consumers, and deletes them. Exits with status 1 after a failure. */
_Noreturn void play(struct run *run, uint64_t seed);

/* Formats a line, adds it to the script and plays it. */
void play_new_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Returns the number of lines that the script has so far. */
unsigned play_line_count(void);

#endif
