/* Authorizes admin commands. holdfast-admin(7) and holdfast-topics(7) list the required
 * permissions.
 *
 * A caller is represented as an access key, regardless of the transport. Permissions
 * apply to names and are checked before a name is looked up, so an error does not
 * reveal to an unauthorized caller whether the name exists. Core thread only. */
#ifndef HF_ADMIN_AUTHZ_H
#define HF_ADMIN_AUTHZ_H

#include "admin/socket.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "rpc/access.h"

/* Pass this in place of a queue name to check for a permission on all queues. It is not
 * a valid queue name, so only an access rule with the pattern "*" matches it. */
#define ALL_NAMES "*"

/* Authenticates the command's access key, if it has one, and checks the cluster-wide
 * permissions that the command requires. Sets command->queue_permissions.
 * On failure,
 * sends an error reply, frees the command and returns false. */
bool caller_admit(struct command *command, const struct command_permission *needed) MUST_USE;
/* Returns true if the command's caller has at least one of the given permissions on the
 * given queue name. */
bool caller_has(const struct command *command, uint8_t permissions, const char *name);
/* Returns true if the command has arrived on a WebSocket control connection, as those of the client
 * libraries do. */
bool caller_uses_control_connection(const struct command *command);
/* Returns false if the caller's access ends at some time, which a queue password would outlast. */
bool caller_may_get_passwords(const struct command *command);
/* Returns login_secret.issuer for a password that the command generates. */
uint32_t caller_issuer(const struct command *command);
/* Returns true if the caller may see q. Permission to see a topic includes the dedicated
 * queues that the topic controls (caller_controlling_topic()), but no other queue. */
bool caller_may_see(const struct command *command, const struct queue *q);
/* Returns true if the caller has permission to see the subscription's topic or its queue. */
bool caller_may_see_subscription(const struct command *command, const struct subscription *sub);
/* Returns true if the caller may see a task of q. Permission to see a topic includes the
 * replays from that topic, but not those from other topics. */
bool caller_may_see_task(const struct command *command,
                         const struct queue *q,
                         const struct queue_task *task);
/* Returns the stored name ("topics/NAME") of a topic that controls q, or NULL if no
 * topic does. The name is borrowed from the topic.
 *
 * A topic controls a dedicated queue (queue/topic/subscription.h) that an admin command has
 * bound to it. To set that queue's daily limits or to delete the queue, a caller can
 * use permissions on the controlling topics, but needs them on all of these topics. If
 * the caller has none of `permissions` on one of them, the function returns that topic,
 * so that a permission check on the result fails. */
const char *
caller_controlling_topic(const struct command *command, const struct queue *q, uint8_t permissions);
/* Checks permissions like caller_has(), and records the check in command->grant so that
 * caller_recheck() can repeat it. If the check fails, replies with FAILURE_DENIED,
 * frees the command and returns false. */
bool caller_require(struct command *command, uint8_t permissions, const char *name) MUST_USE;

/* Works like caller_require() for the shared dead-letter queue of q
 * (broker/core/dead_letters.h). Returns true if q has none. */
bool
caller_require_shared(struct command *command, uint8_t permissions, const struct queue *q) MUST_USE;

/* Returns the tenant that is charged for the command (queue/tenant/tenant.h), without adding a
 * reference. Returns NULL for the operator, or if the caller's access key no longer exists. */
struct tenant *command_tenant(const struct command *command);

/* Returns true if a command may continue. Its credential must still be valid on this
 * node, and must still pass every permission check that caller_require() has recorded
 * in `grant`. */
bool grant_is_valid(const struct node *n, const struct grant *grant);
/* Repeats the authorization of a command that has been waiting, because its credential
 * or permissions may have been revoked meanwhile. Call it before each further step that
 * has an effect or is expensive. On failure, sends an error reply, frees the command
 * and returns false. */
bool caller_recheck(struct command *command) MUST_USE;

/* Returns true if q has a shared dead-letter queue whose messages the caller may read. */
bool caller_may_read_shared(const struct command *command, const struct queue *q);

#endif
