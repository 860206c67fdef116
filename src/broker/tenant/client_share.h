/* Divides a queue's limit on clients (max-tasks) among the tenants that use the queue.
 * The queue's own tenant may use the whole limit. Any other tenant with an automatic
 * quota may use nine tenths of the client slots that the remaining tenants do not use,
 * and at least one slot. Leader only. */
#ifndef HF_BROKER_CLIENT_SHARE_H
#define HF_BROKER_CLIENT_SHARE_H

#include "queue/tenant/quota_fields.h"
#include "rpc/error.h"

struct broker;
struct client;
struct leader_queue;
struct tenant;

/* Returns 0 if the tenant may add a client to the queue. Otherwise counts a rejection
 * for `quota` and returns that quota's error code. The caller checks max-tasks itself.
 * Always returns 0 if the tenant's `quota` is a number or unlimited. */
enum failure client_share_admit(const struct broker *b,
                                const struct leader_queue *lq,
                                struct tenant *t,
                                enum quota_id quota);

/* Counts a client that has logged in. */
void client_share_add(struct client *c);

/* Stops counting the client. Does nothing if it is not counted. */
void client_share_remove(struct client *c);

#endif
