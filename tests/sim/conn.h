/* Simulated client connections. Any node can serve a connection, also across leader
 * changes. Both directions preserve order. Either end may close the connection, and the
 * other end learns of that later. */
#ifndef HF_SIM_CONN_H
#define HF_SIM_CONN_H

#include "tests/sim/sim.h"

struct sim_conn {
    uint64_t number; /* Never reused. */
    uint32_t client;
    /* The second broker client of this connection (sim_conn_open_link()), or NULL. */
    struct sim_conn *link;
    uint32_t node; /* The node that serves the connection. */
    /* The node whose state the checker used to check the connection's last reply or
     * delivery. */
    uint32_t leader;
    /* The number of the last leader epoch in which a broker handled the connection. */
    uint64_t epoch;
    bool is_client_open;   /* True if the client considers the connection open. */
    bool is_server_open;   /* True if the node considers the connection open. */
    bool is_stuck;         /* If set, no more data passes in either direction. */
    bool may_be_abandoned; /* True if a request was pending while two leaders failed. */
    bool is_timed_out;     /* If set, the RPC_CLOSED reports a consumer timeout. */
    /* True if a login was sent. The broker must then get an RPC_CLOSED at the end. */
    bool has_login;
    bool is_logged_in; /* True once the node has passed on a successful reply to the login. */
    uint64_t up_free_us;
    uint64_t down_free_us;
    uint64_t signal_free_us;
    uint64_t emitted; /* The number of deliveries that left the node. */
    uint64_t emitted_bytes;
    uint64_t received; /* The number of deliveries that the client received. */
    uint64_t received_bytes;
    /* The number of deliveries that were reported to the broker as sent. */
    uint64_t reported;
    uint64_t reported_bytes;
    uint64_t learned_us; /* When the broker learned of the disconnect, or 0. */
    uint64_t probed_us;  /* When a broker last requested a liveness probe, or 0. */
    uint64_t ended_us;   /* When the node closed the connection, or 0. */
    /* checker_liveness.c times one pending request of the connection at a time. */
    uint64_t requests, answers; /* The numbers of requests sent and of replies received. */
    uint64_t timed_request;     /* The value of `requests` after the timed request. */
    uint64_t timed_us;          /* When the timed request was sent. */
    uint64_t poll_us;           /* The time for which the timed request may wait for messages. */
    uint64_t search_end_us;     /* When a leader's time to search for it ends, or 0. */
    /* The remaining fields are for checker_outputs.c and checker_failover.c. */
    /* The outputs (replies and deliveries) in transit that the leader may also store in
     * the Raft log, so that they survive a failover. */
    struct list replies;
    /* The outputs in transit that are never stored in the Raft log. */
    struct list pushes;
    enum login_role role;
    uint64_t opened_us;
    uint64_t epoch_us; /* When the leader of `epoch` first handled the connection. */
    /* When any broker first considered the connection closed, or 0. */
    uint64_t doubt_us;
    /* The last leader epoch from which the node passed an output to the client. */
    uint64_t heard_epoch;
    /* The last epoch in which the gateway reattached the client to a new leader. */
    uint64_t attached_epoch;
    uint64_t closed_epoch; /* The last epoch whose broker closed the connection. */
    struct known *owed;    /* The last message whose delivery was lost in a failover. */
    uint64_t owed_epoch;   /* The epoch of that delivery. */
    /* The sequence number of the connection's first copy publish in copy_epoch. */
    uint64_t first_copy;
    /* The last epoch whose leader received a copy publish from the connection. */
    uint64_t copy_epoch;
    bool is_ending; /* True if the broker has asked the node to close the connection. */
    /* True if a leader has dropped the gateway through which the connection's node
     * forwards its clients' requests. */
    bool was_dropped;
    bool has_hung;    /* True from an ack timeout in a single-active queue until it works again. */
    bool was_ended;   /* True if an operator has ended the connection's consumer. */
    bool is_from_log; /* True if the output being checked was recovered from the log. */
};

/* Connects the client to a random node. Returns NULL if the node refuses. */
struct sim_conn *sim_conn_open(struct sim *s, uint32_t client);

/* Adds a second broker client with the index 1 to the connection c, as an AMQP link is. It is
 * simulated as a connection of its own to the same node, which also ends if the gateway closes
 * c. */
struct sim_conn *sim_conn_open_link(struct sim *s, struct sim_conn *c, uint32_t client);

/* Returns NULL if no connection has this number. */
struct sim_conn *sim_conn_find(const struct sim *s, uint64_t number);
/* Returns true if both ends are open and data passes. Once the result is false, it
 * stays false. */
bool sim_conn_is_open(const struct sim_conn *c);
/* Records that the current broker considers the connection closed. */
void sim_conn_learned(struct sim *s, struct sim_conn *c);
/* Sends a request to the node. Takes ownership of rpc. */
void sim_conn_send(struct sim *s, struct sim_conn *c, struct rpc_msg *rpc);
/* Closes the client's end. */
void sim_conn_drop(struct sim *s, struct sim_conn *c);
/* Records that an RPC message has reached the client. Returns false if the message must
 * be dropped because the connection is closed or stuck. */
bool sim_conn_arrive(struct sim_conn *c, const struct rpc_msg *rpc);

#endif
