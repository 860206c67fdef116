/* Lets simulated publishers and subscribers send batches (rpc/client_batch.h).
 *
 * A client creates one operation and one request for each publish or ack, as usual, and the
 * requests are then merged into a batch. The checks see each entry of a batch as the single request
 * or reply that it replaces, so every check of publishes and acks also applies to batches. */
#ifndef HF_SIM_BATCHES_H
#define HF_SIM_BATCHES_H

#include "rpc/client_batch.h"
#include "tests/sim/sim.h"

#define SIM_BATCH_ENTRIES 8

/* The requests that a client has collected for its next batch. */
struct sim_batch {
    struct request *requests[SIM_BATCH_ENTRIES];
    uint32_t count;
};

/* Storage for a single request whose context is the number of an operation. */
union sim_single {
    struct request request;
    uint8_t bytes[sizeof(struct request) + sizeof(uint64_t)];
};

/* Returns true if the client sends its publishes or acks in batches. */
bool batches_are_used(const struct sim *s, const struct sim_client *c);

/* Adds a publish or an ack to the client's next batch, or sends it at once if the client does not
 * use batches. Takes ownership of r. The client must call batches_flush() before it sends anything
 * else. */
void batches_add(struct sim *s, struct sim_client *c, struct request *r);

/* Sends the requests that batches_add() has collected, if any. */
void batches_flush(struct sim *s, struct sim_client *c);

/* Returns the number of entries if r is a batch, and otherwise 1. */
uint32_t batches_count(const struct request *r);

/* Returns entry i of the batch r as a single request with its reply, or r itself if it is not a
 * batch. The result uses `storage` and borrows from r. */
const struct request *
batches_single(const struct request *r, uint32_t i, union sim_single *storage);

#endif
