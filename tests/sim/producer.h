/* The state of a simulated publisher that has a producer id (client_producer.c). */
#ifndef HF_SIM_PRODUCER_H
#define HF_SIM_PRODUCER_H

#include "tests/sim/sim.h"

#define PRODUCER_PENDING 8 /* The largest window of a simulated publisher. */

struct known;
struct op;

struct producer_client {
    bool is_used;
    /* True if a login was abandoned. It may still reach the leader, which then closes the
     * client's current connection. */
    bool has_abandoned_login;
    struct uuid id;    /* Zero before the first login reply. */
    uint64_t login_us; /* When the connection of the last successful login was opened. */
    /* The publishes after replied_seq up to last_seq have no reply yet. */
    uint64_t replied_seq;
    uint64_t last_seq;
    /* Their messages, indexed by sequence number modulo PRODUCER_PENDING. */
    struct known *pending[PRODUCER_PENDING];
};

/* Gives a new durable publish the client's next sequence number. */
void producer_number(struct sim_client *c, struct op *op, struct request *r);
/* Handles a reply that has reached the client. After a login, it retries the publishes
 * that have no reply. */
void
producer_reply(struct sim *s, struct sim_client *c, const struct op *op, const struct request *r);
/* Returns true if the client's login may have to create a producer. */
bool producer_may_be_new(struct sim *s, const struct sim_client *c);
/* Checks the rejection of a publish with a sequence number. Returns true if its code is
 * specific to producers, so that the caller need not check it further. */
bool producer_check_rejection(struct sim *s, const struct op *op, unsigned code);

#endif
