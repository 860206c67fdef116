/* Checks and stores policies and hosts, for their commands and for definitions. If a function here
 * returns false, it has sent an error reply and freed the command. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_POLICY_H
#define HF_ADMIN_COMMANDS_POLICY_H

#include "admin/args.h"
#include "queue/policy.h"

/* Returns true if the caller has one of the permissions on every name of the host. Never fails. */
bool caller_has_host(const struct command *command, uint8_t permissions, struct slice host);
/* Returns true if the caller may set or delete this policy or stored host. */
bool caller_may_change_policy(const struct command *command, const struct record_policy *f);

/* Parses the name of a host, which may be NULL for the default one. ret_host borrows from it. */
bool command_read_host(struct command *command, const char *text, struct slice *ret_host) MUST_USE;

/* A policy as a request states it. A NULL text stands for its default. */
struct policy_input {
    const char *pattern;
    const char *apply_to;
    const char *priority;
    const struct json_node *definition;
};

/* Validates a policy, and completes `fields`, which has its identity. The result borrows from the input
 * and from `storage`, which the caller frees. Appends the keys without effect to `note`. */
bool command_read_policy(struct command *command,
                         const struct policy_input *in,
                         struct record_policy *fields,
                         struct bytes *storage,
                         struct bytes *note) MUST_USE;

/* Checks the permissions and limits for storing or deleting a policy or a host. `definition` is that
 * of a policy that is to be stored, and otherwise NULL. */
bool command_admit_policy(struct command *command,
                          const struct record_policy *fields,
                          const struct json_node *definition) MUST_USE;

/* Works like command_reply(), but first waits for a few seconds until all objects have the values of
 * the policies. If they do not, adds "pending" to the reply's JSON object. */
void command_reply_after_policies(struct command *command);

/* Writes one page of the policies or hosts that the caller may see, as the member `array` of the open
 * JSON object, followed by "next". `kinds` has a bit for each enum policy_kind. Never fails. */
void command_put_policies(struct command *command,
                          struct json_writer *w,
                          const char *array,
                          unsigned kinds,
                          void (*row_cb)(struct command *,
                                         struct json_writer *,
                                         const struct record_policy *));

/* Stores the details of a host as text in the empty buffer `out`, which stays empty if they have no
 * member. If they are invalid, sends an error reply, frees the command and returns false. */
bool
command_read_details(struct command *command, const struct json_node *details, struct bytes *out);

#endif
