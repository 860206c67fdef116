/* Reads the lists of a virtual host from RabbitMQ's management API, one row at a time. */
#ifndef HF_CTL_COMMANDS_MIGRATE_RABBIT_LISTS_H
#define HF_CTL_COMMANDS_MIGRATE_RABBIT_LISTS_H

#include "base/json/json_tree.h"
#include "ctl/transport/foreign_broker.h"

/* In the path of a list, %s stands for the virtual host. */
#define RABBIT_EXCHANGES   "/api/exchanges/%s"
#define RABBIT_CONNECTIONS "/api/vhosts/%s/connections"

/* Receives a row and its member "name". */
typedef void rabbit_row_cb(void *ctx, const char *name, const struct json_object *row);

/* Calls row_cb for each row of a list. On failure, prints an error and returns the exit code. */
enum ctl_exit rabbit_list_read(const struct options *o,
                               const struct foreign_broker *b,
                               const char *path,
                               rabbit_row_cb *row_cb,
                               void *ctx) MUST_USE;

/* Works like rabbit_list_read() for any JSON value. The caller frees the zeroed *ret_tree in any case. */
enum ctl_exit rabbit_tree_read(const struct options *o,
                               const struct foreign_broker *b,
                               const char *path,
                               struct json_node *ret_tree) MUST_USE;

/* Calls row_cb several times for each queue, because none of the API's lists is sufficient. The first row
 * can be several seconds old. The later ones are current, but lack the sizes. Each policy that applies
 * to the queue is in at least one row. */
enum ctl_exit rabbit_queues_read(const struct options *o,
                                 const struct foreign_broker *b,
                                 rabbit_row_cb *row_cb,
                                 void *ctx) MUST_USE;

/* Returns true if the policies can be read and equal those in `known`, which it replaces with them. Call
 * it under ctl_silence(). */
bool rabbit_policies_are_unchanged(const struct options *o,
                                   const struct foreign_broker *b,
                                   struct bytes *known);

/* Returns the raw value of the member `key` of the object `member` in a row. Its data is NULL if there
 * is none. */
struct slice rabbit_row_find(const struct json_object *row, const char *member, const char *key);

/* Returns true if a queue has the argument x-KEY, or a policy with KEY. */
bool rabbit_row_has_setting(const struct json_object *row, const char *key);

/* Returns the lower of the numbers in the argument x-KEY and the policy's KEY, or UINT64_MAX. */
uint64_t rabbit_row_limit(const struct json_object *row, const char *key);

#endif
