/* Validates, encodes and decodes cluster configurations (member lists), without side
 * effects.
 *
 * The encoding is the Raft library's own format, version 1, because the library reads
 * configurations directly from log entries. Every configuration passes the strict
 * decoder of this module before the library sees it, because the library's decoder
 * reads past the end of malformed input. */
#ifndef HF_RAFT_MEMBERS_H
#define HF_RAFT_MEMBERS_H

#include "raft/rlog.h"

#include <raft.h>

/* Validates a configuration. Returns ST_INVALID unless it has 1 to RLOG_MEMBERS_MAX
 * members with ascending nonzero ids and distinct, nonempty addresses. */
enum status rlog_members_check(const struct rlog_members *m) MUST_USE;

/* Sorts the members by id. */
void rlog_members_sort(struct rlog_members *m);
/* Appends the encoding of m, which must be valid, to out. */
void rlog_members_encode(const struct rlog_members *m, struct bytes *out);
/* Decodes a configuration. Returns ST_INVALID unless s is exactly one valid
 * encoding. */
enum status rlog_members_decode(struct slice s, struct rlog_members *ret_members) MUST_USE;
/* Returns the member with this id, or NULL. */
const struct rlog_member *rlog_members_find(const struct rlog_members *m, uint64_t id);

/* Returns the number of voters. */
uint32_t rlog_members_voters(const struct rlog_members *m);

/* Returns true if id is the only voter. */
bool rlog_members_is_sole_voter(const struct rlog_members *m, uint64_t id);
/* Returns true if the voters still form a majority without the node `id`. */
bool rlog_members_can_spare(const struct rlog_members *m, uint64_t id);

/* Returns the highest value that a majority of the voters has reached, or 0 if there is no voter.
 * `values` has one element for each voter. */
uint64_t rlog_majority_value(const uint64_t *values, uint32_t count);

/* Returns true if a and b have the same ids, roles and addresses in the same order. */
bool rlog_members_equal(const struct rlog_members *a, const struct rlog_members *b);

/* Converts m to the Raft library's struct raft_configuration. The caller must close the
 * result with raft_configuration_close() or pass its ownership to the library. */
void rlog_members_to_raft(const struct rlog_members *m,
                          struct raft_configuration *ret_configuration);

#endif
