/* Counts rejected publishes per queue and reason, and collects them for the node's log.
 *
 * The broker performs no I/O, so it only adds each rejection to a small table. The node takes
 * that table at intervals and logs one line per row. Core thread only. */
#ifndef HF_BROKER_REJECTIONS_H
#define HF_BROKER_REJECTIONS_H

#include "queue/model.h"

#define REJECTION_ROWS 16

struct broker;

/* The rejected publishes since the last call of broker_take_rejections(). */
struct rejections {
    uint32_t row_count;
    struct rejection_row {
        uint64_t queue; /* The queue number. The queue may have been deleted since. */
        unsigned code;  /* The error code (rpc/error.h). */
        uint64_t messages;
    } rows[REJECTION_ROWS];
    uint64_t unlisted; /* The rejected messages for which no row was free. */
};

/* Records that `messages` messages for q were rejected with an error code. */
void rejections_add(struct broker *b, struct queue *q, unsigned code, unsigned messages);

/* Moves the collected rejections to ret_rejections. Returns false, and leaves ret_rejections
 * unchanged, if there are none. */
bool broker_take_rejections(struct broker *b, struct rejections *ret_rejections);

/* Returns the reason under which an error code is counted. */
enum rejection_reason rejection_reason_of(unsigned code);

/* Returns the static name of a reason, as used in the log and in metric labels. */
const char *rejection_reason_name(enum rejection_reason reason);

#endif
