/* Counts expensive admin work against the quota max-admin-operations.
 *
 * An operation is admin work that can last longer than one event loop iteration: a task, a purge or
 * redrive in steps, a search of messages, or a scan of archive files. It is charged to the tenant
 * that requested it, on the node that runs it. The operator has no operations, because the operator
 * has no quota and never waits behind tenants for scan windows or archive reads.
 *
 * An operation refers to its tenant by id and not by pointer, because a snapshot can replace the
 * state while a follower runs an operation. Core thread only. These functions also work on a
 * follower. */
#ifndef HF_BROKER_ADMIN_OPS_H
#define HF_BROKER_ADMIN_OPS_H

#include "queue/tenant/tenant.h"
#include "rpc/error.h"

/* The number of operations that the tenants with automatic quotas share on each node. */
#define ADMIN_OPS_SHARED 256

struct broker;

/* Records which tenant is charged for an admin operation. The struct is zeroed before the operation
 * begins, and stays zeroed if the operator runs the operation. */
struct admin_op {
    uint64_t owner; /* The value of admin_op_owner() for the tenant. */
    /* Copies of tenant.queue and tenant.id, which are used to find the tenant when the
     * operation ends. */
    uint64_t queue;
    char id[LIMIT_ACCESS_ID_BYTES + 1];
};

/* Returns the tenant to charge for an operation that the broker's current actor
 * (broker/core/audit.h) runs on the queue q. q may be NULL. An operation that the cluster itself
 * starts is charged to q's tenant.
 *
 * Returns NULL if the actor is the operator. The operator is the control socket, or an
 * access key that has the admin permission on "*" and no explicit max-admin-operations. */
struct tenant *admin_op_tenant(const struct broker *b, const struct queue *q);

/* Returns the tenant to charge for a task that was started with this credential,
 * or NULL if the operator started the task. */
struct tenant *admin_op_task_tenant(const struct broker *b, struct credential credential);

/* Returns a number that identifies t for the fair scheduling of operations, or 0 if t is NULL. */
uint64_t admin_op_owner(const struct tenant *t);

/* Returns 0 if t may begin another operation. Otherwise counts the rejection and returns
 * FAILURE_QUOTA_ADMIN_OPS. t may be NULL. */
enum failure admin_op_admit(const struct broker *b, struct tenant *t) MUST_USE;

/* Charges an operation that has not begun to t, without checking the quota. t may be NULL. */
void admin_op_begin(struct broker *b, struct admin_op *op, struct tenant *t);

/* Ends an operation and zeroes it. Does nothing if the operation is already zeroed. */
void admin_op_end(struct broker *b, struct admin_op *op);

#endif
