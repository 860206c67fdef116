/* The simulated clients of AMQP links (broker/client/link.h) and their checks. For the links
 * between nodes, see link.c. */
#ifndef HF_SIM_LINKS_H
#define HF_SIM_LINKS_H

#include "tests/sim/conn.h"

#define LINKS_QUEUE      "links" /* The first attach creates this queue. */
#define LINKS_DELIVERIES 5       /* The initial delivery limit of that queue. */
#define LINKS_TTL_MS     700     /* The time to live of every fourth message. */
#define LINKS_HELD       8

struct api_request;
struct sim_client;
struct sim_epoch;

/* A delivery that a consumer has not settled yet. */
struct link_delivery {
    uint64_t number; /* The number of the message. */
    uint32_t seq;    /* See settle_fields.delivery_seq. */
};

/* The state of client_windows.c. */
struct window_link {
    uint32_t size;
    uint16_t options;  /* LINK_IS_PASSIVE, LINK_IS_EXCLUSIVE or 0. */
    bool is_waiting;   /* True during a drain, and from a cancel request on. */
    bool is_cancelled; /* True from the reply to that request on. */
};

/* A client's view of its single link. */
struct link_client {
    bool is_producer;
    bool is_presettled;
    bool has_selector;
    uint32_t exclusions;      /* The messages that the link has declared undeliverable. */
    bool has_temporary_queue; /* True for the client of client_temporary.c. */
    uint64_t unsure;          /* The message whose publish has no reply yet, or 0. */
    /* The total number of deliveries that the client has allowed so far. It never
     * decreases. */
    uint64_t limit;
    uint64_t heard_us;
    uint64_t hangs_until_us; /* The consumer settles no message before this time. */
    struct link_delivery held[LINKS_HELD];
    uint32_t held_count;
    /* For a connection that declares an exclusive queue: */
    bool is_declarer;
    bool has_declared;
    uint64_t declarations;
    struct window_link window;
};

/* A message sent on a link. Its number, which starts at 1, is also its body, its
 * deduplication id and the context of its requests. */
struct linked {
    struct uuid id;
    uint64_t consumer;       /* The connection that has the message in flight, or 0. */
    uint64_t consumer_epoch; /* The leader epoch of that delivery. */
    /* True if the consumer's node has passed the delivery to the client. */
    bool has_passed;
    uint64_t counts_seen; /* One bit for each delivery count that a client has seen. */
    uint64_t excluded;    /* The last connection that has declared it undeliverable, or 0. */
    bool is_confirmed;
    /* True if the message may be missing, because a client tried to remove it or it has
     * a time to live. */
    bool may_be_gone;
    bool is_gone;
    bool is_rejected; /* If set, the message may remain as a dead letter. */
    /* True if the message was legitimately stored twice, so a delivery may be of either
     * copy. */
    bool has_duplicate;
};

/* client_links.c */
void links_wake(struct sim *s, struct sim_client *c);

/* Handles an RPC message that has reached a link client. */
void links_got(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc);

/* client_temporary.c */
void temporary_wake(struct sim *s, struct sim_client *c);

/* Checks the reply to a declaration. */
void temporary_got(struct sim *s, struct sim_client *c, const struct api_request *reply);

/* Checks that the final state has no temporary queue. */
void temporary_finish(struct sim *s, const struct state *state);

/* checker_links.c */

/* Returns true if this seed uses presettled links. */
bool links_may_presettle(const struct sim *s);

/* Registers a new message and returns its number. */
uint64_t links_new(struct sim *s);

/* Returns the message with this number. An unknown number is a violation. */
struct linked *links_message(struct sim *s, uint64_t number);
/* Checks an RPC message that a broker sends to a connected client. */
void links_reported(struct sim *s, const struct sim_conn *conn, const struct rpc_msg *rpc);
/* Records that the delivery of this message has timed out. Its client may never learn that. */
void links_timed_out(struct sim *s, const struct uuid *id);
/* Checks a delivery when it leaves the client's node. */
void links_passed(struct sim *s, const struct sim_conn *conn, const struct delivery *d);
/* Checks a delivery when it reaches the client application. */
void links_seen(struct sim *s, const struct delivery *d);

/* Checks the final state of the links' queue. */
void links_finish(struct sim *s, const struct state *state);

/* checker_dispatch.c */

struct message;
struct record_return;

/* Returns true if the links' queue gets an ack timeout with this seed. */
bool dispatch_has_ack_timeout(const struct sim *s);

/* Acts as an operator, who changes the settings of the links' queue and pauses and resumes
 * queues. */
void dispatch_operate(struct sim *s);

/* Checks a waiting message that a record is about to assign or lease. */
void dispatch_check_delivery(struct sim *s, const struct message *m);

/* Ends the excuses of a hung connection if a serving leader assigns a message to its consumer, and
 * that is no longer stalled. The consumer must have a client. */
struct consumer;
void
dispatch_note_assignment(struct sim *s, const struct state *state, const struct consumer *consumer);

/* Checks a RETURN record with the timestamp now_ms before it is applied. */
void dispatch_check_return(struct sim *s,
                           const struct message *m,
                           const struct record_return *back,
                           uint64_t now_ms);

/* Checks that the epoch's leader has no overdue message in flight. */
void
dispatch_check_overdue(struct sim *s, const struct state *state, const struct sim_epoch *epoch);

/* checker_selective.c */

#define LINKS_SELECTOR "JMSXGroupID IS NULL OR JMSXGroupID <> 'b'"

struct session;

/* Returns true if the links use groups, selectors and undeliverable-here with this seed. */
bool selective_is_simulated(const struct sim *s);

/* Returns the group of the message with this number, which is empty if it has none. */
const char *selective_group_of(const struct sim *s, uint64_t number);

/* Returns true if a client may declare the message with this number undeliverable. */
bool selective_may_exclude(const struct sim *s, uint64_t number);

/* Returns true if m may be delivered before the earlier waiting message `other`. */
bool
selective_may_overtake(const struct sim *s, const struct message *m, const struct message *other);

/* Checks a waiting message that the leader is about to assign to the session `to`. */
void selective_check_assignment(struct sim *s, const struct message *m, const struct session *to);

/* Checks a delivery of the message with this number that a broker sends to a client. */
void selective_check_delivery(struct sim *s, const struct sim_conn *conn, uint64_t number);

/* client_windows.c */

struct reattach_state;

/* Returns true if the consuming links behave like those of AMQP 0-9-1 with this seed. */
bool windows_are_simulated(const struct sim *s);
/* Chooses the behavior of a new link, and returns its options. */
uint16_t windows_begin(struct sim *s, struct link_client *l);
/* Takes the next step of a connected consumer. */
void windows_consume(struct sim *s, struct sim_client *c);
/* Checks an RPC message before links_got() handles it. */
void windows_got(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc);
/* Checks that the leader may assign a message to this session. */
void windows_check_assignment(struct sim *s, const struct session *to);
/* Applies the mutants that lose a part of a link's state in a failover. */
void windows_mutate(struct reattach_state *state);

#endif
