/* Creates a deleted queue or topic again from the definition in its bin (queue/trash/definition.h).
 *
 * The first step creates the queue. Each step then restores some parts, and removes them from the bin
 * in the same log entry. A repeated restore therefore continues where an earlier leader has stopped.
 *
 * A part is left out if somebody has changed its place since, or if it could not be created now. It
 * stays in the bin for a later restore if the obstacle can pass, such as a quota, the restoring key's
 * permissions, or another end that is in the trash too.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_TRASH_RECREATE_H
#define HF_BROKER_TRASH_RECREATE_H

#include "queue/trash/definition.h"
#include "rpc/access.h"
#include "rpc/error.h"

#define LEFT_OUT_LISTED_MAX 100

struct broker;

struct left_out {
    const char *kind; /* A static text such as "binding". */
    char name[2 * STORED_NAME_BYTES + sizeof " -> "];
    const char *reason; /* A static text. */
};

/* The progress of one command. It must be zeroed at first. */
struct recreation {
    const struct access_key *caller; /* The restoring key, or NULL for the operator. */
    uint32_t kept; /* The number of the parts that were examined and stay in the bin. */
    uint64_t left_out_count;
    struct left_out left_out[LEFT_OUT_LISTED_MAX]; /* The first ones. */
};

/* Returns 0 if the limits and quotas allow the queue of a bin that awaits its restore. Otherwise
 * returns an error of broker_create_topic(). */
enum failure recreate_check(struct broker *b, const struct queue *bin) MUST_USE;

/* Runs the next step. If the bin awaits its restore, recreate_check() must have passed in this turn.
 * The caller must have called batch_pin(). Returns true if no step remains. */
bool recreate_step(struct broker *b, const struct queue *bin, struct recreation *r) MUST_USE;

/* Lists the whole definition as left out, because its name exists again. */
void recreate_skip(const struct queue *bin, struct recreation *r);

#endif
