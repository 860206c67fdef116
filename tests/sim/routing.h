/* Simulates exchanges and the forwarding of dead letters. Nothing consumes the messages.
 *
 * One client declares, deletes, binds and unbinds the exchanges x0 to x2 and the queues r0 to r2 at
 * random, and publishes to those exchanges. It also publishes to this fixed chain, in which ~>
 * stands for expiry or the length limit:
 *
 *   x-in -> x-split -> r-journal
 *                   -> r-delay ~> x-hop -> r-hop ~> x-out -> r-done   keys 0 and 1; sometimes full
 *                                                         -> r-delay  key 1; a cycle
 *
 * Messages with key 2 have no destination, and remain dead letters in r-hop. */
#ifndef HF_SIM_ROUTING_H
#define HF_SIM_ROUTING_H

#include "tests/sim/sim.h"

#define ROUTED_MESSAGES  1024
#define ROUTED_EXCHANGES 3
#define ROUTED_QUEUES    3
#define ROUTED_KEYS      3 /* The key of a message is its number modulo this. */
#define ROUTED_PATTERNS  5

/* The routing keys, followed by two patterns. */
extern const char *const ROUTED_KEY_TEXTS[ROUTED_PATTERNS];

struct routed {
    uint32_t sent;
    uint64_t heard_us;
    bool is_waiting; /* True while a change of the topology has no reply. */
    bool is_confirmed[ROUTED_MESSAGES];
    bool is_refused[ROUTED_MESSAGES];
    bool is_in_chain[ROUTED_MESSAGES];
    struct bytes changes;   /* The binds and unbinds of all leaders. */
    struct bytes publishes; /* The expected queues of the publishes of all leaders. */
};

/* client_routing.c */
void routed_wake(struct sim *s, struct sim_client *c);
void routed_got(struct sim *s, const struct rpc_msg *rpc);

/* checker_routing.c. These functions do nothing if the run has no exchanges. */
void routed_check_balance(struct sim *s, const struct state *state);
void routed_finish(struct sim *s, const struct state *state);
void routed_close(struct sim *s);

#endif
