/* Stores the policies and the defaults of virtual hosts in the replicated state (decision "policies").
 *
 * Storing a policy changes no queue. The leader evaluates it and logs the results
 * (broker/lifecycle/policies.h), so followers never parse a pattern or a definition. Core thread
 * only. */
#ifndef HF_QUEUE_POLICY_H
#define HF_QUEUE_POLICY_H

#include "base/json/json_tree.h"
#include "queue/state.h"

/* The JSON values of a definition. This bounds the memory of its parsed form. */
#define POLICY_VALUES_MAX 64

/* An immutable policy. The slices of `fields` point into `bytes`, and each is followed by a NUL. */
struct stored_policy {
    struct tree_node in_policies;
    struct record_policy fields;
    /* The parsed forms, which policy_parse() fills in. Not replicated. */
    bool is_parsed;
    struct pattern *pattern; /* NULL if the pattern is not valid. */
    struct json_node definition;
    uint8_t bytes[];
};

/* Returns the policy with this identity, or NULL. */
const struct stored_policy *
policy_find(const struct state *s, enum policy_kind kind, struct slice host, struct slice name);
/* Returns the first policy whose host, kind and name sort after those of `key`, or NULL. */
const struct stored_policy *policy_after(const struct state *s, const struct record_policy *key);
/* Returns the policy that follows `after`, or the first if that is NULL. Returns NULL at the end. */
const struct stored_policy *policy_next(const struct state *s, const struct stored_policy *after);
/* Works like policy_next() for the policies and operator policies of one host. */
const struct stored_policy *
policy_next_of(const struct state *s, struct slice host, const struct stored_policy *after);
/* Returns true if the default queue type of the host is quorum. */
bool policy_defaults_to_quorum(const struct state *s, struct slice host);

/* Returns a copy of valid fields that is not part of the state. */
struct stored_policy *policy_new(const struct record_policy *fields);
/* Frees such a copy, which may be NULL. */
void policy_free(struct stored_policy *p);
/* Fills in p->pattern and p->definition, unless that has been done. Charges the work to s. */
void policy_parse(struct state *s, const struct stored_policy *p);
/* Returns true if a record may have these fields. Does not parse the pattern or the definition. */
bool policy_is_valid(const struct record_policy *fields);

/* --- Internal to src/queue --- */

void policies_init(struct state *s);
void policies_fini(struct state *s);
/* Applies a POLICY_SET record. */
void policy_set(struct state *s, const struct record_policy *fields);
/* Puts `old` in the place of `now`, and frees that. Either may be NULL. */
void policy_undo(struct state *s, struct stored_policy *old, struct stored_policy *now);
void policy_encode(struct bytes *out, const struct record_policy *fields);
/* Decodes the output of policy_encode() without validating it. The fields borrow from the input. */
void policy_decode(struct reader *r, struct record_policy *ret_fields);
/* Loads a SNAPSHOT_POLICY frame. Returns ST_CORRUPT if it is invalid. */
enum status snapshot_policy_get(struct state *s, struct reader *r) MUST_USE;

#endif
