/* The checker compares the replies and deliveries that clients receive with the
 * behaviour of the cluster.
 *
 * It checks an RPC message at the virtual time when a broker sends it to a connected
 * client (outputs.h). From then on, the message is a promise that the cluster must
 * keep. In MODE_KILLS, promises about durability 1 and 2 are binding. In MODE_CHAOS, a
 * machine crash may undo entries that were written but not fsynced. Only messages of
 * durability 2 are binding there, and a session's in-flight messages are not.
 *
 * The client checks have the same names as in the drills: no-loss, no-phantom,
 * published-once, body-intact, no-redelivery, settled-once, stays-in-flight, one-consumer,
 * capacity, replay-complete, resume-works, id-order, fresh-reads, fields-intact,
 * d0-not-rejected, not-early and order (of replies and of deliveries).
 *
 * The node checks verify the invariants of each node, that all nodes have the same
 * history and state, and that counters match a recount. */
#ifndef HF_SIM_CHECKER_H
#define HF_SIM_CHECKER_H

#include "tests/sim/sim.h"

struct op;
struct checker;

enum gone {
    GONE_NOT,
    GONE_ACK,
    GONE_NACK,
    GONE_DELETED,
    GONE_MOVED,
};

/* A message that a client has published or has tried to publish. The checker identifies
 * it by `key`, which is a serial number and is unrelated to the message key. */
struct known {
    /* The node in the checker's map by message id, used if has_id is true. */
    struct map_node in_ids;
    /* One struct holding for each session whose client believes that it has this
     * message in flight. */
    struct list holdings;
    uint64_t key;
    /* The serial number from which the body is derived. It equals `key`, except that a
     * duplicate has the number of the original. */
    uint64_t body_key;
    struct uuid id;
    /* The highest id that was confirmed before this message was sent. */
    struct uuid floor;
    uint64_t sent_us;
    uint64_t reported_us; /* When the publish was confirmed, or 0. */
    uint64_t epoch;       /* The leader epoch of that confirmation. */
    /* When an ack, nack, delete or move of the message was confirmed. */
    uint64_t gone_us;
    uint64_t dlq_deleted_us;
    /* The session, time, connection and leader epoch of the last delivery. */
    uint64_t last_session;
    uint64_t last_us;
    uint64_t last_conn;
    uint64_t last_epoch;
    uint64_t got_conn; /* The connection that has the message in flight, or 0. */
    /* The last connection that was sent a revocation of the message. */
    uint64_t revoked_conn;
    uint32_t publish_requests;    /* The number of publish requests that reached a broker. */
    uint32_t duplicates;          /* The number of duplicates that those requests created. */
    struct message_fields fields; /* The fields with which the message was published. */
    /* The number of acks, nacks, deletes and moves that were sent and not rejected. */
    uint32_t tries;
    uint32_t dead_tries; /* How many of `tries` would dead-letter the message. */
    bool was_returned;   /* True if a consumer has sent a nack that requeues it. */
    uint32_t retries_sent;
    uint32_t retries_confirmed;
    uint32_t admin_tries; /* How many of `tries` came from administrators. */
    /* The number of attempts to delete the message from the dead-letter queue. */
    uint32_t dlq_tries;
    enum gone gone : 8;
    bool has_id;
    bool is_uncertain; /* True if a redrive of the message has an unknown outcome. */
    /* The time at which the checker learned that the message was redriven, or 0. */
    uint64_t redriven_us;
    bool is_seen;    /* True if the scan of the final state has found the message. */
    bool is_refused; /* True if the publish was rejected for lack of disk space. */
};

/* A consumer session as its client sees it, across all resumes. */
struct known_session {
    struct list held;
    uint32_t held_count;
    uint32_t bound;    /* The current limit on in-flight messages. */
    uint64_t bound_us; /* When that limit was requested. */
    uint32_t max;      /* The highest capacity that it has had. */
    uint32_t doubts;   /* The number of consecutive resume attempts that got no reply. */
    uint64_t number;
    struct uuid id;
    /* The newest session id, which may still be on its way to the client. */
    struct uuid next_id;
    /* The connection of the last resume attempt that got no reply, and the last leader
     * epoch in which that attempt may have taken effect. */
    uint64_t doubt_conn;
    uint64_t doubt_epoch;
    uint64_t conn;     /* The connection on which the client last logged in. */
    bool is_known;     /* True if the client has received the session id. */
    bool has_received; /* True if the session was sent a durable message. */
};

struct holding {
    struct list_node in_session;
    struct list_node in_message;
    struct known *message;
    struct known_session *session;
    uint64_t epoch;
    uint64_t stolen_us; /* When the message was delivered to another session, or 0. */
    /* The connection on which a resume must redeliver the message, or 0. */
    uint64_t replay_conn;
};

struct checker *checker_new(void);
void checker_free(struct checker *k);

/* --- Clients --- */

/* Registers a new message. The checker chooses the fields that describe the body and
 * the message key. */
struct known *
checker_publish(struct checker *k, struct sim *s, const struct message_fields *fields);

/* Fills in a publish request with the fields and the body of m. */
void checker_fill(const struct known *m, struct publish_fields *publish);

/* Returns the message with this serial number, which must exist. */
struct known *checker_known(struct checker *k, uint64_t key);
/* Returns a random recent message for an admin operation, or NULL. */
struct known *checker_pick(struct checker *k, struct sim *s, bool is_dead);
/* Records that a redrive of the message was committed. */
void checker_redriven(struct sim *s, struct known *m);
/* Records that a client is about to send the request that `op` describes. */
void checker_try(struct checker *k, const struct op *op);
/* Records that an RPC message has reached a broker. is_late is true if the client's node already
 * follows another leader. */
void checker_on_request(struct checker *k, struct sim *s, const struct rpc_msg *rpc, bool is_late);
/* Records that a reply that the checker has already seen was lost when its leader
 * failed, so the request will be retried. */
void checker_on_retry(struct sim *s, const struct sim_conn *conn, const struct op *op);
/* Records that a client's pending request will never get a reply. */
void checker_unknown(struct checker *k, struct sim_client *c, const struct op *op);
/* Checks an RPC message that a broker sends to a connected client. */
void checker_emitted(struct checker *k,
                     struct sim *s,
                     const struct sim_conn *conn,
                     const struct rpc_msg *rpc);

/* --- Sessions and their in-flight messages: checker_sessions.c --- */
struct known_session *
checker_new_session(struct checker *k, const struct uuid *id, uint32_t capacity);

/* Forgets the client's session, if it has one. */
void checker_end_session(struct checker *k, struct sim_client *c);

/* Records that the login reply, with the session id, has reached the client. */
void checker_logged_in(struct known_session *session);

/* Records a confirmed capacity change. */
void checker_set_capacity(const struct sim *s, struct known_session *session, const struct op *op);

/* Returns the record of m being in flight for the session, or NULL. */
struct holding *checker_holding(const struct known_session *session, const struct known *m);

/* Returns true if the session must still have the message in flight. */
bool checker_is_held(const struct holding *h, const struct sim_conn *conn);

/* Removes a message from its session's in-flight list. */
void checker_release(struct holding *h);

/* Adds m to the in-flight list of the client's session. */
void checker_hold(struct checker *k, struct sim_client *c, struct known *m);
/* Records that a delivery has reached the client. Returns the message, or NULL if the
 * client does not have it in flight. */
struct known *
checker_got(struct checker *k, struct sim *s, struct sim_client *c, const struct delivery *d);

/* Records that a revocation, which takes an in-flight message away from its consumer,
 * has reached the client. */
void checker_revoked(struct checker *k, struct sim_client *c, const struct revocation *n);
/* Checks that no message of the session had gone to another consumer by sent_us
 * (one-consumer). Call it when a request that the session sent at sent_us has
 * succeeded, which proves that the session still existed then. */
void checker_prove(struct sim *s, const struct known_session *session, uint64_t sent_us);

/* Checks a login that has resumed a consumer session, and records which in-flight
 * messages the broker must redeliver. */
void checker_resumed(struct checker *k,
                     struct sim *s,
                     const struct sim_conn *conn,
                     const struct op *op,
                     const struct uuid *id);

/* Checks that the cluster was allowed to reject a client's attempt to resume its
 * consumer session. */
void checker_not_resumed(struct checker *k,
                         struct sim *s,
                         const struct sim_conn *conn,
                         const struct op *op);
/* Checks that a resumed session was sent all its redeliveries before the reply to any
 * later request. */
void checker_replayed(struct sim *s, const struct sim_conn *conn);

/* Starts to check the order of all deliveries in this process (checker_order.c). */
void checker_watch_order(struct sim *s);
/* Returns true if the waiting message a must be delivered before b, provided that both are
 * ready. If the queue has a key mode, this applies only to messages with the same key. */
bool order_precedes(const struct queue *q, const struct message *a, const struct message *b);
/* Returns the running simulation, for the checks in linker wrappers. */
struct sim *checker_world(void);

/* Checks the content of a reply (checker_replies.c). */
void checker_reported(struct checker *k,
                      struct sim *s,
                      const struct sim_conn *conn,
                      const struct request *r);

/* Returns true if the cluster must keep its promises about m, given m's durability and
 * the mode of the run (MODE_KILLS or MODE_CHAOS). */
bool checker_is_sure(const struct sim *s, const struct known *m);
/* Records permanently that m has the given message id, and returns m. If m already has
 * another id, the message was stored twice, and the function returns the duplicate with
 * the given id. A duplicate is allowed only if the leader has no record of the first
 * publish. */
struct known *checker_bind(struct checker *k,
                           struct sim *s,
                           struct sim_node *leader,
                           struct known *m,
                           const struct uuid *id);

/* Returns the message with this id, or NULL. */
struct known *checker_by_id(const struct checker *k, const struct uuid *id);

/* Checks that the body is the one that was published. */
void checker_body(struct sim *s, const struct known *m, const struct blob *body);
/* Checks that the body and all fields are as they were published. */
void checker_message(struct sim *s,
                     const struct known *m,
                     const struct blob *body,
                     const struct message_fields *fields);

/* Returns the message that a body identifies. An unknown body is a violation. */
struct known *checker_by_body(struct checker *k, struct sim *s, const struct blob *body);

/* Records that a publish was confirmed with this id. */
void checker_publish_reported(struct checker *k,
                              struct sim *s,
                              struct known *m,
                              const struct sim_conn *conn,
                              const struct uuid *id);
struct checker_config {
    /* The last confirmed value of SETTING_STATS_FREQUENCY_SECS, the queue setting that
     * the simulated administrators change, or 0. */
    uint32_t value;
    /* The number of requests to change that setting that have no reply yet. */
    uint32_t open;
};
struct checker_config *checker_config(struct checker *k);

/* Returns a new number by which the checker identifies a consumer session. */
uint64_t checker_next_session(struct checker *k);

/* --- The log: oracle.c --- */

struct oracle;
struct oracle *oracle_new(void);
void oracle_free(struct oracle *o);
/* Forgets the votes of a deleted node, because its id can be reused. */
void oracle_forget(struct oracle *o, const struct sim_node *n);
/* Checks a frame when a node sends it, even if the frame is then lost. */
void oracle_sent(struct oracle *o,
                 struct sim *s,
                 const struct sim_node *n,
                 uint64_t to,
                 const struct rlog_frame *frame);
/* Checks the entries that the node has applied since the last call. */
void
oracle_applied(struct oracle *o, struct sim *s, struct sim_node *n, const struct rlog_status *log);

/* Checks that the node uses the newest membership on its disk. */
void oracle_members(struct sim *s, const struct sim_node *n);

/* Checks that a new leader has every committed entry. */
void oracle_elected(const struct oracle *o, struct sim *s, const struct sim_node *n);

/* Returns true if the entry is committed, and no machine crash is known to have undone
 * it. */
bool oracle_is_committed(const struct oracle *o, struct log_position position);

/* Returns true if the entry is committed and a quorum has fsynced it. */
bool oracle_is_synced(const struct oracle *o, struct log_position position);

/* Returns the highest log index that any node has applied. */
uint64_t oracle_entries(const struct oracle *o);
/* Finds the last committed membership. Returns its index, or 0 if no node has applied one. */
uint64_t oracle_committed_members(const struct oracle *o, struct rlog_members *ret_members);

/* --- Nodes: checker_state.c --- */

struct histories; /* The applied hash and the state digest at each index. */
struct histories *histories_new(void);
void histories_free(struct histories *h);
struct histories *checker_histories(struct checker *k);

/* Checks one node's invariants, and compares its history with that of the others. */
void checker_node(struct checker *k, struct sim *s, struct sim_node *n);
/* Checks that a leader may send output. It must not have just been paused or have lost
 * contact with its quorum (checker_failover.c). */
void checker_fencing(struct sim *s, struct sim_node *n);
/* Runs checker_node() on all running nodes and schedules the next check. */
void checker_all_nodes(struct checker *k, struct sim *s);
/* Compares the node's state with that of other nodes at the same index. The state must
 * contain only committed changes. */
void checker_digest(struct checker *k, struct sim *s, struct sim_node *n);
/* Returns true if all nodes have applied the same entries and nothing is pending. */
bool checker_is_quiet(struct sim *s);

/* Checks the final state against all promises made to clients. */
void checker_finish(struct checker *k, struct sim *s);
/* Returns the number of messages that clients tried to publish. Their serial numbers
 * start at 1. */
uint64_t checker_count(const struct checker *k);

#endif
