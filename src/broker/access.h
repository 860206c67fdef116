/* Access keys: what an operator decides about them, and the set of them that network
 * threads look requests up in (rpc/access.h). */
#ifndef HF_BROKER_ACCESS_H
#define HF_BROKER_ACCESS_H

#include "queue/access.h"
#include "rpc/access.h"

struct broker;

/* Fills a key that is all zero. */
void access_fill_key(struct access_key *key, const struct record_access *fields);
/* All keys of a state, on any node: one reference. */
struct access_keys *access_keys_of(const struct state *s)
    __attribute__((returns_nonnull));

/* A new key, or other fields of the one with its id. ST_NOTLEADER, ST_INVALID (the id,
 * the secret or the rules), ST_RANGE (as many as there may be), ST_CORRUPT (its record
 * would not decode).
 * ret_batch: committed when broker_committed_batch() reaches it. */
enum status broker_set_access(struct broker *b,
                              const struct record_access *access,
                              uint64_t *ret_batch) MUST_USE;
/* ST_NOTLEADER, ST_NOTFOUND. */
enum status
broker_delete_access(struct broker *b, struct slice id, uint64_t *ret_batch) MUST_USE;

/* Whether a door's verdict denies it, for the kind of queue that q is. q may be NULL. */
bool access_denies(const struct state *s,
                   const struct queue *q,
                   const struct access_verdict *verdict);

#endif
