/* Tracks the broker's clients from their login request until they close. */
#ifndef HF_BROKER_CLIENT_H
#define HF_BROKER_CLIENT_H

#include "rpc/reattach.h"

struct broker;
struct client;
struct leader_queue;

#define QUEUE_TYPE_COUNT 2

/* The clients of one queue. */
struct client_queue {
    struct list all;              /* All clients of this queue, in any phase. */
    struct list shares;           /* See broker/tenant/client_share.h. */
    struct list copy_subscribers; /* Logged-in copy subscribers. */
    /* The unsent bytes of presettled (at-most-once) deliveries to all of the queue's
     * clients. They count towards the queue's memory limit. */
    uint64_t presettled_bytes;
    uint32_t open_count;   /* The number of logged-in clients, which max-tasks limits. */
    uint32_t unresponsive; /* The number of clients with is_unresponsive. */
    uint32_t logged_in[QUEUE_TYPE_COUNT][ROLE_COUNT];
};

/* Returns the client with this id, or NULL. Ids are unique only within a node, so
 * `origin` gives the number of that node's gateway (broker/gateways.h). */
struct client *client_find(struct broker *b, uint16_t origin, uint64_t id);
/* Returns one number that identifies the client during its password check. It combines
 * the client id with the origin number of the client's gateway. The origin is stored in
 * the high bits of the id, which normally hold the client's index within its
 * connection. That index is always 0 for a client with a password. */
uint64_t client_verify_number(const struct client *c);

/* Returns the client with this client_verify_number() if it still waits for its
 * password check, or NULL. */
struct client *client_find_verifying(struct broker *b, uint64_t number);
/* Creates a client in phase CLIENT_VERIFYING for the sender of the RPC message `from`.
 * Copies its role and counters from reattach_state. */
struct client *client_new(struct broker *b,
                          struct leader_queue *lq,
                          const struct rpc_msg *from,
                          const struct reattach_state *reattach_state);
/* Creates a client for a login request, takes ownership of the request and queues the
 * password check. For an AMQP link, the client is open immediately and the caller keeps
 * the request. */
struct client *client_log_in(struct broker *b, struct leader_queue *lq, struct request *login);
/* Sets the client's credential, and the tenant that follows from it. If a login request
 * is pending, also stores both in its login token. The client must be in phase
 * CLIENT_VERIFYING. */
void client_set_credential(struct broker *b, struct client *c, struct credential credential);
/* Marks the client as logged in and adds it to the queue's counts. */
void client_open(struct client *c);
/* Records whether a consumer misses its heartbeats. The caller must call consumer_update(). */
void client_set_unresponsive(struct client *c, bool is_unresponsive);
/* Sets the number of bytes in the client's presettled (at-most-once) deliveries that
 * are not sent yet. Also updates the totals of its queue and of the broker, which count
 * towards the memory limits. */
void client_set_presettled_bytes(struct broker *b, struct client *c, uint64_t bytes);
/* Ends the session of a client whose credential no longer permits its role, and frees the client.
 * Its connection or AMQP link is closed when the revocation is committed. */
void client_revoke(struct broker *b, struct client *c);
/* Saves or ends the session of a client whose connection has closed, and frees the
 * client. frames_sent is the number of deliveries that were sent. The caller must call
 * dispatch(). */
void client_gone(struct broker *b, struct client *c, uint64_t frames_sent);
/* Frees the client and its login request, cancels its timer and updates the counts. The
 * client must have no consumer. */
void client_free(struct broker *b, struct client *c);

/* Initializes the lists of a queue that is starting. */
void client_queue_init(struct leader_queue *lq);

/* Returns true if the queue has no client. */
bool client_queue_is_idle(const struct leader_queue *lq);

#endif
