/* Ends the activity of a credential that is revoked.
 *
 * Sessions, leases and tasks survive a failover, so their credentials are replicated, and a new
 * leader completes any enforcement that its predecessor had begun. Core thread of the leader
 * only. */
#ifndef HF_BROKER_AUTHZ_ENFORCE_H
#define HF_BROKER_AUTHZ_ENFORCE_H

#include <stdint.h>

struct broker;
struct leader_queue;

/* The progress of a revocation in one queue. */
struct authz_queue {
    /* The position in the queue's leases at which authz_enforce_leases() continues. It
     * consists of the expiry time of a lease and the order number of its message. */
    uint64_t until_ms;
    uint64_t order;
};

/* Ends the clients, long polls, purge, tasks, sessions and leases of the queue that their
 * credentials no longer permit, and requeues their messages. If there are many sessions or
 * leases, timers end the rest. Returns the number of clients that it has closed. */
uint32_t authz_enforce(struct broker *b, struct leader_queue *lq);
/* Continues to end the queue's revoked leases when TIMER_RECHECK fires. */
void authz_enforce_leases(struct broker *b, struct leader_queue *lq);
/* Works like authz_enforce_leases(), but begins again with the first lease. Also checks the owners
 * of the schedules. */
void authz_enforce_stored(struct broker *b, struct leader_queue *lq);
/* Calls authz_enforce() for every active queue, and begins a pass over the others. If very many are
 * active, their schedules and leases are left to that pass too. Call it when an
 * access key has changed, when TIMER_SECRET fires, and when this node starts leading. The time is
 * linear in the number of active queues, clients, long polls and sessions. */
void authz_keys_changed(struct broker *b);
/* Works like authz_keys_changed() for a new key. That revokes nothing, so the pass is enough. */
void authz_key_added(struct broker *b);

#endif
