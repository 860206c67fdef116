/* Formats policies, and what they have given to a queue or exchange. All texts come from clients. */
#ifndef HF_DIAGNOSTICS_POLICIES_H
#define HF_DIAGNOSTICS_POLICIES_H

#include "base/text/virtual_host.h"
#include "queue/policy.h"

struct host_spelling {
    char text[VIRTUAL_HOST_BYTES + 2];
};

/* Returns the name of a host as it was created, such as "/", "shop" or "/shop". If the host is not
 * stored, has_slash selects the spelling. */
struct host_spelling policy_spell_host(const struct state *s, struct slice host, bool has_slash);
/* Returns the static name of a value of apply-to. */
const char *policy_scope_name(enum policy_scope scope);

/* Parses the details of a host. The tree has no members if there are none, or if they are malformed.
 * The caller must call json_tree_fini(). */
void policy_parse_details(const struct record_policy *f, struct json_node *ret_details);
/* Writes the members that RabbitMQ has for a policy or a host, without those that identify it. */
void policy_put_definition(struct json_writer *w, const struct record_policy *f);
/* Works like policy_put_definition(), and also writes the name and the host. */
void
policy_put_members(struct json_writer *w, const struct record_policy *f, struct host_spelling host);

/* Writes "policy" and "operator_policy" of the management API if q has such policies. */
void policy_put_applied(struct json_writer *w, const struct queue *q);
/* Writes "effective_policy_definition", which has the combined keys of those policies. */
void policy_put_effective(struct json_writer *w, const struct queue *q);
/* Writes "user_policy" and "operator_policy" if q has such policies. */
void policy_put_names(struct json_writer *w, const struct queue *q);
/* Appends `before` and the names of q's policies, unless it has none. */
void policy_describe_names(struct bytes *out, const char *before, const struct queue *q);
/* Reports the policies of q and the source of each value, as members and as lines of text. */
void policy_report(struct json_writer *w, struct bytes *out, const struct queue *q);

#endif
