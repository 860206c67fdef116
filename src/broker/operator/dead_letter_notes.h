/* Tells an operator about the dead letters that the dlq commands do not find
 * (broker/core/dead_letters.h).
 *
 * A queue leaves dead letters behind if its dead-letter-queue changes, or a restore gives it a
 * new number. Its metadata then lists the queue that has them, so that the commands can say so. */
#ifndef HF_BROKER_DEAD_LETTER_NOTES_H
#define HF_BROKER_DEAD_LETTER_NOTES_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct bytes;
struct json_writer;
struct queue;
struct state;

/* Records that the dlq commands no longer find the dead letters that q now has in dlq, which may be
 * NULL. Call it after dead-letter-queue has changed, or after q was restored. Leader only. */
void dead_letters_leave(struct broker *b, const struct queue *q, const struct queue *dlq);

/* If q may have left dead letters in another queue, writes the members "left_in" and "note" to the
 * open object of w, appends `prefix` and the note to `text`, and returns true. w and `text` may be
 * NULL. Reads nothing from disk, so it also reports a queue that is too large to check. If w is
 * given, forwarded dead letters (broker/delivery/forwarded.h) get a note without "left_in". */
bool dead_letters_report_left(const struct state *s,
                              const struct queue *q,
                              struct json_writer *w,
                              const char *prefix,
                              struct bytes *text);
/* Writes a note as dead_letters_report_left() does, about other messages in NAME.dlq.
 * It infers them if `found`, the number of dead letters that a scan has found, is below
 * dead_letters_count(). */
void dead_letters_report_others(const struct state *s,
                                const struct queue *q,
                                uint64_t found,
                                struct json_writer *w,
                                const char *prefix,
                                struct bytes *text);

#endif
