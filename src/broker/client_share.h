/* Divides a queue's limit on clients (max-tasks) between the tenants that share the queue.
 *
 * The queue's own tenant may use the whole limit. Every other tenant with an automatic quota may
 * use nine tenths of what the others have left, and always one client. Leader only. */
#ifndef HF_BROKER_CLIENT_SHARE_H
#define HF_BROKER_CLIENT_SHARE_H

#include "queue/quota_fields.h"

struct client;
struct leader_queue;
struct tenant;

/* Returns 0 if the tenant may have another client on a queue that is below max-tasks. Otherwise
 * counts a rejection for `quota` and returns its error code. If that quota of the tenant is not
 * automatic, only max-tasks applies. */
unsigned client_share_admit(const struct leader_queue *lq,
                            struct tenant *t,
                            enum quota_id quota);

/* Counts a client that has logged in. */
void client_share_add(struct client *c);

/* Stops counting the client. Does nothing if it is not counted. */
void client_share_remove(struct client *c);

#endif
