/* Recovers the readable messages of a corrupt backlog segment, so that an operator can delete
 * the rest.
 *
 * The leader reads the segment in the background, skips the parts that are corrupt on every
 * node, and pages in all other messages. It deletes nothing by itself. The caller polls the
 * progress, and then either finishes or cancels the recovery. A broker runs at most one
 * recovery, which is cancelled when its leadership ends. Core thread only. */
#ifndef HF_BROKER_SEGMENT_RECOVERY_H
#define HF_BROKER_SEGMENT_RECOVERY_H

#include <stdint.h>

struct broker;

struct recovery_progress {
    uint64_t queue; /* The queue number. */
    uint64_t segment;
    enum recovery_stage {
        RECOVERY_READING,
        RECOVERY_DONE, /* Only corrupt messages remain in the segment, if any. */
        /* The store cannot supply the rest of the file. The caller must decide whether that
         * is permanent. */
        RECOVERY_UNAVAILABLE,
    } stage;
    uint64_t recovered; /* The number of messages that were paged in. */
};

/* Starts to recover an existing segment of the queue with this number. The broker must be
 * leading and must have no recovery. */
void broker_recovery_start(struct broker *b, uint64_t queue, uint64_t segment);

/* Returns the progress of the recovery, or NULL if there is none. The result is valid until
 * the recovery ends. */
const struct recovery_progress *broker_recovery_progress(const struct broker *b);

/* Ends the recovery, deletes the messages that remain in the segment, and adds an audit event
 * for the current actor. Returns the number of deleted messages. The queue must still exist. */
uint64_t broker_recovery_finish(struct broker *b);

/* Ends the recovery, if there is one. Recovered messages stay in their queue. */
void broker_recovery_cancel(struct broker *b);

/* Pages in the next chunk when TIMER_RECOVERY fires. Private to src/broker. */
void recovery_step(struct broker *b);

#endif
