/* Clients: connections that the broker knows, from their LOGIN to their end. */
#ifndef HF_BROKER_CLIENT_H
#define HF_BROKER_CLIENT_H

#include "rpc/reattach.h"

struct broker;
struct client;
struct leader_queue;

/* NULL when it is not known (or no longer). */
struct client *client_find(struct broker *b, uint16_t origin, uint64_t id);
/* A client whose password is checked has one number for both: it is the first of its
 * connection, so there is room for the origin. */
uint64_t client_verify_number(const struct client *c);
struct client *client_find_verifying(struct broker *b, uint64_t number);
/* A new one that is not open yet: the sender of that parcel, where it stands. */
struct client *client_new(struct broker *b,
                          struct leader_queue *lq,
                          const struct rpc_msg *from,
                          const struct reattach_state *reattach_state);
/* The same for a login, which it verifies; takes the request. A link is open at once, and
 * the request stays the caller's. */
struct client *
client_log_in(struct broker *b, struct leader_queue *lq, struct request *login);
/* Logged in: counts. */
void client_open(struct client *c);
/* Sets its presettled_bytes, and the sums of them. */
void client_set_presettled_bytes(struct broker *b, struct client *c, uint64_t bytes);
/* Its connection has ended, with so many deliveries sent: its session is saved or ends, and it
 * is forgotten. The caller dispatches. */
void client_gone(struct broker *b, struct client *c, uint64_t frames_sent);
/* Forgets it: counts, timers, the login's request. Its seat must be gone. */
void client_free(struct broker *b, struct client *c);

#endif
