/* Reads and edits the JSON policies that are stored in the metadata of queues and topics. The
 * leader edits a policy, so that concurrent edits cannot overwrite each other. All functions are
 * pure, and they accept any UTF-8 text. */
#ifndef HF_BROKER_ACCESS_POLICY_H
#define HF_BROKER_ACCESS_POLICY_H

#include "base/bytes.h"
#include "rpc/error.h"

/* Adds a statement to an access policy or removes one, and appends the new policy to `out`.
 * `statement` is the JSON object to add, and `sid` is its Sid. If `statement` is empty, the
 * statement with that Sid is removed. Appends nothing if no statement remains.
 *
 * Returns 0, FAILURE_STATEMENT_EXISTS if the Sid to add is in use, FAILURE_NO_STATEMENT if the Sid
 * to remove is not, or FAILURE_ARGUMENT if the policy to extend is not a JSON object. The contents
 * of `out` are undefined after an error. */
enum failure policy_edit(struct slice policy,
                         struct slice sid,
                         struct slice statement,
                         struct bytes *out) MUST_USE;

/* Returns true if the RedriveAllowPolicy of a queue lets the queue named `source` use it as a
 * dead-letter queue. An empty policy allows every queue. The region and the account in an ARN are
 * ignored, because a cluster has one set of queues. */
bool policy_allows_source(struct slice policy, struct slice source);

#endif
