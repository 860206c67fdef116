/* Turns an arbitrary decoded record into one that a leader could have written.
 *
 * A leader guarantees preconditions before it writes a record. For example, the queue
 * exists, the message is waiting, and the numbers that order a queue's messages
 * increase. Where possible, this module establishes the preconditions by mapping
 * references to existing objects. Unconstrained values stay unchanged. */
#ifndef HF_TESTS_RECORDS_FIT_H
#define HF_TESTS_RECORDS_FIT_H

#include "queue/state.h"
#include "queue/task.h"
#include "queue/topic/envelope.h"

struct fit {
    struct state *state;
    uint64_t row_secs;             /* The time of the last statistics row. */
    uint8_t move[TASK_MOVE_BYTES]; /* Storage for the last task step. */
    /* Storage for the last topic publish. */
    uint8_t envelope[ENVELOPE_HEADER_BYTES + 1];
    /* An entry with the last topic publish. The caller frees it. */
    struct bytes published;
};

/* Maps an id to one of 16 values, so that records refer to the same messages. */
void fit_id(struct uuid *id);
/* Adjusts the record so that it can be applied to fit->state. Returns false if no
 * leader could write it in this state. The record does not own its slices. */
bool fit_record(struct fit *fit, struct record *record);

#endif
