/* Simulated client connections. Any node can serve a connection, also across leader
 * changes. Both directions preserve order. Either end may close the connection, and the
 * other end learns of that later. */
#ifndef HF_SIM_CONN_H
#define HF_SIM_CONN_H

#include "sim.h"

struct sim_conn {
    uint64_t number; /* never used again */
    uint32_t client;
    uint32_t node;       /* that serves it */
    uint32_t leader;     /* whose state its last word is judged by */
    uint64_t epoch;      /* the last one that has had to do with it */
    bool is_client_open; /* the client has not let go, and does not know better */
    bool is_server_open; /* the node has not let go, and does not know better */
    bool is_stuck;       /* nothing passes any more */
    bool has_login;      /* a LOGIN was sent: the broker is owed a CLOSED */
    uint64_t up_free_us;
    uint64_t down_free_us;
    uint64_t signal_free_us;
    uint64_t emitted; /* deliveries that left the node */
    uint64_t emitted_bytes;
    uint64_t received; /* of these, by the client */
    uint64_t received_bytes;
    uint64_t reported; /* the node's socket took so many, it was told */
    uint64_t reported_bytes;
    uint64_t learned_us; /* when the broker was told of its end, 0 = not yet */
    uint64_t ended_us;   /* when the node ended it, 0 = it did not */
    /* checker_words.c and checker_stay.c */
    struct list replies; /* words on their way: those that can have receipts, */
    struct list news;    /* and the others */
    enum login_role role;
    uint64_t opened_us;
    uint64_t epoch_us;       /* since when it is of that reign */
    uint64_t doubt_us;       /* when any broker first took it for ended, 0 = none has */
    uint64_t heard_epoch;    /* the last one of which a word has passed, */
    uint64_t attached_epoch; /* that it was attached to, */
    uint64_t closed_epoch;   /* and whose broker has closed it */
    struct known *owed;      /* the last message that was lost on its way, */
    uint64_t owed_epoch;     /* and in which reign */
    uint64_t first_copy;     /* the number of its first copy that a leader was asked, */
    uint64_t copy_epoch;     /* and the last reign that was asked any */
    bool is_ending;          /* its node has been told to close it */
    bool was_given_up;       /* with its node, by a leader */
    bool is_from_log;        /* the word that is being judged was never let out */
};

/* By a random node. NULL: refused. */
struct sim_conn *sim_conn_open(struct sim *s, uint32_t client);
struct sim_conn *sim_conn_find(const struct sim *s, uint64_t number); /* or NULL */
/* Both ends have it, and something passes. Once false, always false. */
bool sim_conn_listens(const struct sim_conn *c);
/* The broker of its reign takes it for ended. */
void sim_conn_learned(struct sim *s, struct sim_conn *c);
/* A request on its way up; takes it. */
void sim_conn_send(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc);
/* The client lets go. */
void sim_conn_drop(struct sim *s, struct sim_conn *c);
/* A parcel has arrived at the client. False: it had let go, or nothing passes. */
bool sim_conn_arrive(struct sim_conn *c, const struct rpc_msg *rpc);

#endif
