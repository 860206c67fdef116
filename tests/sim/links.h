/* The queue of links in the simulation (broker/link.h): its clients and what they may be
 * told. Not the links between nodes: those are link.c. */
#ifndef HF_SIM_LINKS_H
#define HF_SIM_LINKS_H

#include "conn.h"

#define LINKS_QUEUE      "links" /* it comes into being by being used */
#define LINKS_DELIVERIES 5       /* as such a queue has it */
#define LINKS_TTL_MS     700     /* of every fourth message */
#define LINKS_HELD       8

struct sim_client;

/* What such a client knows of its one link. */
struct link_client {
    bool is_producer;
    bool is_presettled;
    uint64_t unsure; /* a message whose publish had no answer, or 0 */
    uint64_t limit;  /* of its credit; it never falls */
    uint64_t heard_us;
    uint64_t held[LINKS_HELD];
    uint32_t held_count;
};

/* A message. Its number, from 1 on, is its body, its dedupid and its requests' context. */
struct linked {
    struct uuid id;
    uint64_t consumer; /* the connection that was sent it and has said nothing, or 0 */
    uint64_t consumer_epoch; /* in which it was sent */
    bool has_passed;         /* its node has given it to that client */
    uint32_t
        counts_seen; /* a bit for each count of deliveries that a client has seen */
    bool is_confirmed;
    bool may_be_gone; /* somebody tried to finish it, or it has a time to live */
    bool is_gone;
    bool has_twin; /* stored again, as it may be: what is told of it may be either's */
};

/* client_links.c */
void links_wake(struct sim *s, struct sim_client *c);
void links_got(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc);

/* checker_links.c */
bool links_may_take(const struct sim *s); /* in this world */
uint64_t links_new(struct sim *s);
struct linked *links_message(struct sim *s, uint64_t number);
/* A parcel leaves a broker for a client that listens. */
void
links_reported(struct sim *s, const struct sim_conn *conn, const struct rpc_msg *rpc);
/* A delivery leaves the client's node. */
void links_passed(struct sim *s, const struct sim_conn *conn, const struct delivery *d);
/* A delivery has reached the client's program. */
void links_seen(struct sim *s, const struct delivery *d);
void links_finish(struct sim *s, const struct state *state);

#endif
